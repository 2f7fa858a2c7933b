//! The reference of plan keys is generated from the plan's JSON Schema, and from the list of strategies.

use super::links::anchor;
use super::{escaped, printed, quote, table, top};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use tidemark::list::{Guarantee, seams};

/// If this fails, the manual describes other keys, types, defaults or strategies than plans have.
#[test]
fn every_key_is_listed() {
    let schema: Value = serde_json::from_str(&printed(&top(), "plan schema")).unwrap();
    let (tables, plain): (Vec<_>, Vec<_>) = keys(&schema).partition(|(_, key)| is_table(key));
    let plain = plain.into_iter().flat_map(|(name, key)| rows(name, key));
    let mut sections = vec![("Top level".to_owned(), key_table(plain))];
    let (defaults, network) = (smallest_plan(), kinds(&schema["properties"]["network"]));
    for (name, key) in tables {
        let mut text = format!("{}\n\n", about(key));
        let kinds = kinds(key);
        text += &match name {
            "network" => rules(&kinds, &[]),
            "fault" => rules(&kinds, &network),
            _ if kinds.is_empty() => key_table(fields("", key)),
            _ => strategies(name, &kinds, defaults.get(name)),
        };
        let heading = match key.get("items") {
            Some(_) => format!("`[[{name}]]`"),
            None => format!("`[{name}]`"),
        };
        sections.push((heading, text));
    }
    for shared in &SHARED {
        let rows = forms(example(&schema["properties"], shared).unwrap());
        let text = table(["form", "type", "default", "meaning"], rows);
        sections.push((shared.heading.to_owned(), text));
    }
    let contents = sections.iter().map(|(heading, _)| link(heading, heading));
    let mut text = contents.collect::<Vec<_>>().join(" · ") + "\n\n";
    for (heading, section) in sections {
        text += &format!("## {heading}\n\n{section}");
    }
    quote("docs/reference/plan-keys.md", "keys", &text);
}

/// A key, its type, its default and its meaning.
type Row = [String; 4];

/// One choice for a table: a strategy, a rule or a fault.
struct Kind<'a> {
    name: &'a str,
    schema: &'a Value,
}

impl Kind<'_> {
    /// The rows of each of its keys, except the one that chooses it.
    fn options(&self) -> Vec<Vec<Row>> {
        let is_choice = |name: &str| name == "kind" || (name == self.name && self.is_rule());
        let options = keys(self.schema).filter(|(name, _)| !is_choice(name));
        options.map(|(name, key)| rows(name, key)).collect()
    }

    /// Whether a key with its name chooses it, and not `kind`.
    fn is_rule(&self) -> bool {
        self.schema["properties"].get("kind").is_none()
    }
}

/// A type that many keys have, and that the page describes once.
struct Shared {
    name: &'static str,
    heading: &'static str,
    /// A form that only this type has.
    mark: &'static str,
}

/// A table of keys. If several have the same choices, only the first lists them.
fn key_table(rows: impl IntoIterator<Item = Row>) -> String {
    let mut first_keys: BTreeMap<String, String> = BTreeMap::new();
    let rows = rows.into_iter().map(|[name, kind, default, mut meaning]| {
        if let Some((own, choices)) = meaning.split_once("<br>") {
            let first = first_keys.entry(choices.to_owned()).or_insert(name.clone());
            if *first != name {
                meaning = format!("{own} The choices are those of {first}.");
            }
        }
        let meaning = meaning.trim_start_matches("<br>").trim_start().to_owned();
        [name, kind, default, meaning]
    });
    table(HEAD, rows)
}

/// The section of the table `seam`, which has a `kind`. `default` is that table in a plan that leaves it out.
fn strategies(seam: &str, kinds: &[Kind<'_>], default: Option<&toml::Value>) -> String {
    let (_, rows) = seams().into_iter().find(|(name, _)| *name == seam).unwrap();
    let described = rows
        .iter()
        .map(|(name, about, _)| [format!("`{name}`"), escaped(about)]);
    let mut text = table(["kind", "what it is"], described);
    if let Some(kind) = default.and_then(|table| table.get("kind")?.as_str()) {
        text += &format!("The default is `{kind}`.\n\n");
    }
    text + &guarantees(&rows) + &options(kinds, &[])
}

/// A table with each guarantee of some strategies once; nothing if they give none.
fn guarantees(strategies: &[tidemark::list::Row]) -> String {
    let mut all: Vec<&Guarantee> = Vec::new();
    for guarantee in strategies.iter().flat_map(|(_, _, own)| own) {
        if !all.contains(&guarantee) {
            all.push(guarantee);
        }
    }
    if all.is_empty() {
        return String::new();
    }
    let rows = all.into_iter().map(|guarantee| {
        let giving = strategies
            .iter()
            .filter(|(_, _, own)| own.contains(guarantee));
        let kinds = listed(giving.map(|(name, _, _)| *name));
        let (promise, conditions) = guarantee;
        let sentence = tidemark_fuzz::row(*promise).sentence.to_owned();
        [kinds, sentence, conditions.clone()]
    });
    table(["kind", "guarantee", "conditions"], rows)
}

/// The section of a list of rules or faults. It does not repeat the keys of the kinds in `known`.
fn rules(kinds: &[Kind<'_>], known: &[Kind<'_>]) -> String {
    let is_new = |kind: &&Kind<'_>| known.iter().all(|other| other.name != kind.name);
    let choices = kinds.iter().filter(is_new);
    let choices = choices.flat_map(|kind| rows(kind.name, &kind.schema["properties"][kind.name]));
    let lead = match known {
        [] => "Each table has one of these keys:",
        _ => {
            "Each table is a rule with the keys of [`[[network]]`](#network), or has one of these keys:"
        }
    };
    format!("{lead}\n\n{}{}", key_table(choices), options(kinds, known))
}

/// Tables of options: one for each set of kinds that share some.
fn options(kinds: &[Kind<'_>], known: &[Kind<'_>]) -> String {
    let known: Vec<_> = known.iter().flat_map(Kind::options).collect();
    let all: Vec<_> = kinds.iter().map(|it| (it.name, it.options())).collect();
    let mut groups: Vec<(Vec<&str>, Vec<Vec<Row>>)> = Vec::new();
    for key in all.iter().flat_map(|(_, keys)| keys) {
        let having = all.iter().filter(|(_, keys)| keys.contains(key));
        let names: Vec<_> = having.map(|(name, _)| *name).collect();
        match groups.iter_mut().find(|(others, _)| *others == names) {
            _ if known.contains(key) => {}
            Some((_, keys)) if keys.contains(key) => {}
            Some((_, keys)) => keys.push(key.clone()),
            None => groups.push((names, vec![key.clone()])),
        }
    }
    let tables = groups.into_iter().map(|(names, keys)| {
        let names = if names.len() == kinds.len() {
            "every kind".to_owned()
        } else {
            listed(names)
        };
        format!("**Keys of {names}**\n\n{}", key_table(keys.concat()))
    });
    tables.collect()
}

/// The row of a key, followed by those of the keys below it.
fn rows(name: &str, key: &Value) -> Vec<Row> {
    let mut meaning = about(key);
    let mut below = Vec::new();
    if shared(key.get("items").unwrap_or(key)).is_none() {
        for form in branches(key.get("items").unwrap_or(key)) {
            if let (Some(value), Some(_)) = (form.get("const"), form.get("description")) {
                meaning += &format!("<br>`{}`: {}", toml(value), about(form));
            }
        }
        below = fields(&format!("{name}."), key);
    }
    // The default of a table is left out if its keys have their own.
    let is_below = !below.is_empty() && below.iter().all(|[_, _, default, _]| !default.is_empty());
    let default = key.get("default").filter(|_| !is_below);
    let default = default.map(|value| format!("`{}`", toml(value)));
    let (name, default) = (format!("`{name}`"), default.unwrap_or_default());
    [vec![[name, type_of(key), default, meaning]], below].concat()
}

/// The rows of the keys in a table, or in the tables of a list.
fn fields(prefix: &str, table: &Value) -> Vec<Row> {
    let mut all = Vec::new();
    for form in branches(table) {
        let form = form.get("items").unwrap_or(form);
        let others = form.get("additionalProperties");
        let others = others.filter(|others| others.get("description").is_some());
        let keys = keys(form).chain(others.map(|others| ("<name>", others)));
        all.extend(keys.flat_map(|(name, key)| rows(&format!("{prefix}{name}"), key)));
    }
    all
}

/// The rows of the forms of a shared type.
fn forms(schema: &Value) -> Vec<Row> {
    let forms = branches(schema).into_iter().flat_map(|form| {
        let Some((name, key)) = keys(form).next() else {
            let value = form.get("const").map(|value| format!("`{}`", toml(value)));
            let (value, kind) = match value {
                Some(value) => (value, "string".to_owned()),
                None => ("a plain value".to_owned(), type_of(form)),
            };
            return vec![[value, kind, String::new(), about(form)]];
        };
        let mut rows = rows(name, key);
        rows[0][3] = about(form);
        rows
    });
    forms.collect()
}

/// The first key in a schema that has a shared type.
fn example<'a>(schema: &'a Value, wanted: &Shared) -> Option<&'a Value> {
    if shared(schema) == Some(link(wanted.name, wanted.heading)) {
        return Some(schema);
    }
    let fields = schema.as_object().into_iter().flat_map(|it| it.values());
    let mut parts = fields.chain(schema.as_array().into_iter().flatten());
    parts.find_map(|part| example(part, wanted))
}

fn type_of(key: &Value) -> String {
    if let Some(shared) = shared(key) {
        return shared;
    }
    let mut types = Vec::new();
    for form in branches(key) {
        let name = match (form["format"].as_str(), form["type"].as_str()) {
            _ if form["const"].is_string() => "choice".to_owned(),
            _ if form.get("enum").is_some() => {
                let values = form["enum"].as_array().unwrap().iter();
                let values: Vec<_> = values.map(|value| format!("`{}`", toml(value))).collect();
                values.join(", ")
            }
            _ if is_duration(form) => "duration".to_owned(),
            (Some(format @ ("participant" | "link")), _) => format.to_owned(),
            (_, Some("array")) => match type_of(&form["items"]) {
                item if item.contains(" or ") => format!("list of ({item})"),
                item => format!("list of {item}"),
            },
            (_, Some("object")) => "table".to_owned(),
            (_, Some(name @ ("integer" | "number"))) => format!("{name}{}", range(form)),
            (_, Some(name)) => name.to_owned(),
            (_, None) => "value".to_owned(),
        };
        if !types.contains(&name) {
            types.push(name);
        }
    }
    types.join(" or ")
}

fn is_duration(key: &Value) -> bool {
    let pattern = key["pattern"].as_str();
    pattern.is_some_and(|pattern| pattern.contains("|ms|s|m|h)"))
}

/// The bounds of a number, except for those of its type in Rust.
fn range(number: &Value) -> String {
    let maximum = number.get("maximum").filter(|most| **most != u16::MAX);
    let minimum = number.get("minimum");
    match (minimum, number.get("exclusiveMinimum"), maximum) {
        (Some(least), _, Some(most)) => format!(", {least} to {most}"),
        (Some(least), _, None) if *least != 0 => format!(" ≥ {least}"),
        (None, Some(above), Some(most)) => format!(" > {above}, up to {most}"),
        (None, Some(above), None) => format!(" > {above}"),
        _ => String::new(),
    }
}

/// A link to the description of a key's type; `None` if it has none of its own.
fn shared(key: &Value) -> Option<String> {
    let forms = branches(key);
    let has = |mark: &str| {
        let is_marked = |form: &&Value| form["const"] == mark || form["required"][0] == mark;
        forms.iter().any(is_marked) || key["$ref"] == format!("#/$defs/{mark}")
    };
    if has("goodput") {
        return Some("[figure](figures.md)".to_owned());
    }
    // A part of a mixture is a distribution with a weight, and the fields of a length have a length.
    let [distribution, length, _] = &SHARED;
    let nested = [("weight", distribution), ("Length", length)];
    let mut marks = SHARED.iter().map(|it| (it.mark, it)).chain(nested);
    let (_, shared) = marks.find(|(mark, _)| has(mark) || key["required"][0] == *mark)?;
    let link = link(shared.name, shared.heading);
    // Only some keys take a plain duration in place of a distribution.
    if forms.iter().any(|form| is_duration(form)) {
        return Some(format!("duration or {link}"));
    }
    Some(link)
}

/// The kinds that a table or the tables of a list can have; none for a plain table.
fn kinds(table: &Value) -> Vec<Kind<'_>> {
    let forms = branches(table.get("items").unwrap_or(table));
    if forms.len() == 1 {
        return Vec::new();
    }
    let kinds = forms.into_iter().map(|schema| {
        let name = schema["properties"]["kind"]["const"].as_str();
        let name = name.or(schema["required"][0].as_str()).unwrap();
        Kind { name, schema }
    });
    kinds.collect()
}

fn is_table(key: &Value) -> bool {
    let forms = branches(key.get("items").unwrap_or(key));
    (forms.iter()).all(|form| form["type"] == "object" || form["type"][0] == "object")
}

/// The forms that a value can take: the leaves of `oneOf` and `anyOf`.
fn branches(schema: &Value) -> Vec<&Value> {
    match schema["oneOf"].as_array().or(schema["anyOf"].as_array()) {
        Some(forms) => forms.iter().flat_map(branches).collect(),
        None if schema["deprecated"] == true => Vec::new(),
        None => vec![schema],
    }
}

fn keys(table: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let keys = table["properties"].as_object().into_iter().flatten();
    keys.map(|(name, key)| (name.as_str(), key))
}

/// The description as a sentence.
fn about(schema: &Value) -> String {
    let text = escaped(schema["description"].as_str().unwrap_or_default());
    let mut letters = text.trim_end_matches('.').chars();
    match letters.next() {
        Some(first) if first.is_ascii() && !text.ends_with('…') => {
            format!("{}{}.", first.to_uppercase(), letters.as_str())
        }
        Some(_) => text,
        None => String::new(),
    }
}

fn toml(value: &Value) -> String {
    toml::Value::try_from(value).unwrap().to_string()
}

fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<_> = names.into_iter().map(|name| format!("`{name}`")).collect();
    names.join(", ")
}

fn link(text: &str, heading: &str) -> String {
    format!("[{text}](#{})", anchor(heading))
}

/// The tables that the program adds to a plan with only the required keys. The schema lacks their default kinds.
fn smallest_plan() -> toml::Table {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("smallest.toml"), SMALLEST).unwrap();
    let shown = printed(folder.path(), "plan show smallest.toml");
    let (mut whole, own): (toml::Table, toml::Table) =
        (shown.parse().unwrap(), SMALLEST.parse().unwrap());
    whole.retain(|name, _| !own.contains_key(name));
    whole
}

const HEAD: [&str; 4] = ["key", "type", "default", "meaning"];
const SHARED: [Shared; 3] = [
    Shared {
        name: "distribution",
        heading: "Distributions",
        mark: "pareto",
    },
    Shared {
        name: "length",
        heading: "Lengths",
        mark: "fields",
    },
    Shared {
        name: "machines",
        heading: "Machines",
        mark: "any-two",
    },
];
const SMALLEST: &str = r#"
question    = "Which kinds does a plan get by default?"
seed        = 1
duration    = "2s"
cluster     = { nodes = 1 }
replication = { kind = "strict", n = 1, r = 1, w = 1 }
client      = { count = 1, rate = 1 }
workload    = { kind = "uniform", keys = 1, reads = 0.5, value_bytes = 1 }
"#;
