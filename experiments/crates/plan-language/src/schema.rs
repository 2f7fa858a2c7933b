//! The JSON Schema of a plan, which is also the source of error messages, of comments in `plan show` and of completion in editors.
//!
//! The `whole` schema is slow to build, because it has every kind of strategy, rule and fault. So it is also offered in parts: a
//! `partial` schema without those, and the schema of each `table` that the partial schema leaves out.

pub(crate) mod form;
pub(crate) mod schema_check;
pub(crate) mod sweep_schema;
pub(crate) mod validation;

use super::Plan;
use super::backends::BACKENDS;
use crate::faults::machine::MachineFault;
use crate::faults::members::MemberChange;
use crate::faults::roles::with_stand_ins;
use crate::keys::DEFAULT_KINDS;
use crate::workload;
use schemars::generate::SchemaSettings;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};
use std::sync::LazyLock;
use tidemark_console::diagnostic::error::PlanError;
use tidemark_core::registry::{Entry, current_name, former_name};
use tidemark_network::{PlanSection, RuleSpec};
use tidemark_replica::{
    deletion, membership, partitioner, repair, replication, selection, storage, versioning,
};
use tidemark_store_interface::system;

/// The schema of a complete plan, after the plans that it extends have been merged into it.
pub(super) fn whole() -> &'static Value {
    static WHOLE: LazyLock<Value> = LazyLock::new(|| plan_schema(new_generator()));
    &WHOLE
}

/// Like [`whole`], but the keys for strategies, network rules and faults accept any value. See [`is_left_out`].
pub(super) fn partial() -> &'static Value {
    static PARTIAL: LazyLock<Value> = LazyLock::new(|| {
        // The functions that describe those keys get only the generator, so a marker in its definitions tells them to accept any value.
        let mut generator = new_generator();
        let definitions = generator.definitions_mut();
        definitions.insert(LEFT_OUT.to_owned(), true.into());
        plan_schema(generator)
    });
    &PARTIAL
}

/// True if the [`partial`] schema accepts any value for this top-level key, as it does for strategies, network rules and faults.
pub(super) fn is_left_out(key: &str) -> bool {
    partial()["properties"][key].get(LEFT_OUT).is_some()
}

/// Returns the schema of one strategy, network rule or fault, which the [`partial`] schema does not check. `key` is the table's top-level
/// key in the plan. `kind` names the strategy, and is `None` for a rule or a fault. Returns `None` if the key has no such tables.
pub(super) fn table(key: &str, kind: Option<&str>) -> Option<Value> {
    let generator = &mut new_generator();
    let mut schema = match (key, kind) {
        ("system", Some(kind)) => one_kind(system::entries(), kind, generator)?,
        ("replication", Some(kind)) => one_kind(replication::SEAM.entries(), kind, generator)?,
        ("selection", Some(kind)) => one_kind(selection::SEAM.entries(), kind, generator)?,
        ("partitioner", Some(kind)) => one_kind(partitioner::ENTRIES, kind, generator)?,
        ("versioning", Some(kind)) => one_kind(versioning::SEAM.entries(), kind, generator)?,
        ("membership", Some(kind)) => one_kind(membership::ENTRIES, kind, generator)?,
        ("deletion", Some(kind)) => one_kind(deletion::ENTRIES, kind, generator)?,
        ("storage", Some(kind)) => one_kind(storage::ENTRIES, kind, generator)?,
        ("workload", Some(kind)) => one_kind(workload::ENTRIES, kind, generator)?,
        ("repair", Some(kind)) => one_kind(repair::SEAM.entries(), kind, generator)?,
        ("network", None) => one_of(rule_branches(generator)),
        ("fault", None) => one_of(fault_branches(generator)),
        _ => return None,
    };
    // Rules refer to a definition that `sim` brings into the plan's schema, so the table needs the partial schema's definitions too.
    let mut definitions = partial()["$defs"].as_object()?.clone();
    definitions.extend(std::mem::take(generator.definitions_mut()));
    schema["$defs"] = definitions.into();
    remove_nulls(&mut schema);
    Some(schema)
}

/// Checks the keys and values of a single fault, as those of a plan's first `[[fault]]` are checked.
#[must_use]
pub fn check_fault(table: &Map<String, Value>) -> Vec<PlanError> {
    let schema = json!({
        "type": "object",
        "properties": { "fault": whole()["properties"]["fault"] },
        "$defs": whole()["$defs"],
    });
    let plan = json!({ "fault": [table] });
    validation::check(&schema, &with_stand_ins(&plan))
}

/// The schema of a plan file, which may extend another plan and only say what differs.
#[must_use]
pub fn file() -> Value {
    let mut schema = whole().clone();
    let mut required = schema["required"].take();
    if let Some(required) = required.as_array_mut() {
        required.retain(|key| DEFAULT_KINDS.iter().all(|(seam, _)| key != seam));
    }
    let Some(root) = schema.as_object_mut() else {
        return schema;
    };
    root.shift_remove("required");
    root.insert("title".to_owned(), "a Tidemark plan".into());
    let complete = json!({ "required": required });
    root.insert(
        "anyOf".to_owned(),
        json!([{ "required": ["extends"] }, complete]),
    );
    let keys = root.get_mut("properties").and_then(Value::as_object_mut);
    let keys = keys.expect("a plan has keys");
    for table in keys.values_mut() {
        // A table may inherit required keys from the plan that it extends. A list replaces the inherited one, so its items must be
        // complete.
        let is_list = table.get("items").is_some();
        if !is_list {
            make_keys_optional(table);
        }
    }
    keys.insert("extends".to_owned(), extends());
    keys.insert(
        crate::keys::BACKEND.to_owned(),
        crate::schema::sweep_schema::backend(),
    );
    keys.insert("on".to_owned(), on());
    keys.insert("vary".to_owned(), vary());
    keys.insert(
        crate::keys::ORACLE.to_owned(),
        crate::schema::sweep_schema::oracles(crate::schema::sweep_schema::figures()),
    );
    keys.insert(
        crate::keys::GOAL.to_owned(),
        crate::schema::sweep_schema::goals_as_written(),
    );
    keys.insert(
        crate::keys::REPORT.to_owned(),
        crate::schema::sweep_schema::reports(),
    );
    keys.insert(
        crate::keys::PLOT.to_owned(),
        crate::schema::sweep_schema::plots(),
    );
    schema
}

fn new_generator() -> SchemaGenerator {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.inline_subschemas = true;
    });
    settings.into_generator()
}

fn plan_schema(generator: SchemaGenerator) -> Value {
    let mut schema = generator.into_root_schema_for::<Plan>().to_value();
    remove_nulls(&mut schema);
    schema
}

/// A schema that accepts any value, if `generator` is building the [`partial`] schema; `None` if it is not.
fn placeholder(generator: &SchemaGenerator) -> Option<Schema> {
    let is_for_partial = generator.definitions().contains_key(LEFT_OUT);
    is_for_partial.then(|| json_schema!({ LEFT_OUT: true }))
}

/// The schema of a strategy's table, as [`seam`] builds it, but only for this `kind`; `None` if there is no such strategy.
fn one_kind<B>(entries: &[Entry<B>], kind: &str, generator: &mut SchemaGenerator) -> Option<Value> {
    let name = current_name(kind);
    let entry = entries.iter().find(|entry| entry.name == name)?;
    Some(seam(std::slice::from_ref(entry), generator).to_value())
}

/// The schema of a strategy's table: its `kind`, and the options of that kind.
fn seam<B>(entries: &[Entry<B>], generator: &mut SchemaGenerator) -> Schema {
    if let Some(placeholder) = placeholder(generator) {
        return placeholder;
    }
    let mut branch = |entry: &Entry<B>, name: &str| {
        let mut options = embed((entry.schema)(), generator);
        let kind = json!({ "const": name, "description": entry.about });
        let mut keys = Map::from_iter([("kind".to_owned(), kind)]);
        if let Some(Value::Object(option_keys)) = options.remove("properties") {
            keys.extend(option_keys);
        }
        let mut required = vec![json!("kind")];
        if let Some(Value::Array(required_options)) = options.remove("required") {
            required.extend(required_options);
        }
        json!({
            "type": "object",
            "description": entry.about,
            "properties": keys,
            "required": required,
            "additionalProperties": false,
        })
    };
    let mut branches = Vec::new();
    for entry in entries {
        branches.push(branch(entry, entry.name));
        if let Some(mut former) = former_name(entry.name).map(|name| branch(entry, name)) {
            former["deprecated"] = true.into();
            branches.push(former);
        }
    }
    json_schema!({ "oneOf": branches })
}

/// Prepares a standalone schema for use inside the plan's schema, and moves its definitions to the generator.
fn embed(mut schema: Schema, generator: &mut SchemaGenerator) -> Schema {
    if let Some(Value::Object(definitions)) = schema.remove("$defs") {
        generator.definitions_mut().extend(definitions);
    }
    schema.remove("title");
    schema.remove("$schema");
    schema
}

pub(super) fn system(generator: &mut SchemaGenerator) -> Schema {
    seam(system::entries(), generator)
}

pub(super) fn replication(generator: &mut SchemaGenerator) -> Schema {
    seam(replication::SEAM.entries(), generator)
}

pub(super) fn selection(generator: &mut SchemaGenerator) -> Schema {
    seam(selection::SEAM.entries(), generator)
}

pub(super) fn partitioner(generator: &mut SchemaGenerator) -> Schema {
    seam(partitioner::ENTRIES, generator)
}

pub(super) fn versioning(generator: &mut SchemaGenerator) -> Schema {
    seam(versioning::SEAM.entries(), generator)
}

pub(super) fn membership(generator: &mut SchemaGenerator) -> Schema {
    seam(membership::ENTRIES, generator)
}

pub(super) fn deletion(generator: &mut SchemaGenerator) -> Schema {
    seam(deletion::ENTRIES, generator)
}

pub(super) fn storage(generator: &mut SchemaGenerator) -> Schema {
    seam(storage::ENTRIES, generator)
}

pub(super) fn workload(generator: &mut SchemaGenerator) -> Schema {
    seam(workload::ENTRIES, generator)
}

pub(super) fn repair(generator: &mut SchemaGenerator) -> Schema {
    placeholder(generator).unwrap_or_else(|| list(vec![seam(repair::SEAM.entries(), generator)]))
}

pub(super) fn network(generator: &mut SchemaGenerator) -> Schema {
    placeholder(generator).unwrap_or_else(|| list(rule_branches(generator)))
}

pub(super) fn fault(generator: &mut SchemaGenerator) -> Schema {
    placeholder(generator).unwrap_or_else(|| list(fault_branches(generator)))
}

/// The schema of each kind of `[[network]]` table.
fn rule_branches(generator: &mut SchemaGenerator) -> Vec<Schema> {
    let rules = RuleSpec::schemas(PlanSection::Network).into_iter();
    rules.map(|rule| embed(rule, generator)).collect()
}

/// The schema of each kind of `[[fault]]` table.
fn fault_branches(generator: &mut SchemaGenerator) -> Vec<Schema> {
    let rules = RuleSpec::schemas(PlanSection::Fault).into_iter();
    let faults = rules.chain(MachineFault::schemas());
    let faults = faults.chain(MemberChange::schemas());
    faults.map(|fault| embed(fault, generator)).collect()
}

/// The schema of a value that matches one of `branches`.
fn one_of(branches: Vec<Schema>) -> Value {
    // The macro `json!` would copy the branches.
    let branches: Value = branches.into_iter().map(Schema::to_value).collect();
    Value::Object(Map::from_iter([("oneOf".to_owned(), branches)]))
}

/// The schema of a list in which each item matches one of `branches`.
fn list(branches: Vec<Schema>) -> Schema {
    json_schema!({ "type": "array", "items": { "oneOf": branches }, "default": [] })
}

/// The schema of the key `extends`.
fn extends() -> Value {
    json!({
        "type": "string",
        "description": "The base plan to inherit from: a built-in plan's name, or a file in the \
         same folder. Tables are merged, lists are replaced.",
    })
}

/// The schema of the tables `[on.<back-end>]`.
fn on() -> Value {
    let about = "Settings to override for this back-end, like \"client.rate\" = 2000.";
    let table = |(name, _): (&str, &str)| {
        (
            name.to_owned(),
            json!({ "type": "object", "description": about }),
        )
    };
    json!({
        "type": "object",
        "description": "Changes for one back-end only.",
        "properties": Map::from_iter(BACKENDS.map(table)),
        "additionalProperties": false,
    })
}

/// The schema of the table `[vary]`.
fn vary() -> Value {
    let seed = json!({ "type": "integer", "minimum": 0 });
    let text = json!({ "type": "string" });
    let precision = json!({ "anyOf": [text, { "type": "object", "additionalProperties": text }] });
    json!({
        "type": "object",
        "description": "A sweep runs every combination of the varied settings, once per seed.",
        "properties": { "seed": {
            "description": "The seeds: { from = 1, count = 20 }, { precision = \"10%\", max = 200 } or a list.",
            "anyOf": [{ "type": "array", "items": seed }, {
                "type": "object",
                "properties": { "from": seed, "count": seed, "precision": precision, "max": seed },
                "additionalProperties": false,
            }],
        }, "choice": {
            "description": "The alternatives to choose among: a table of named cases, or a list of the axes whose combinations they are.",
            "anyOf": [{ "type": "object" }, { "type": "array", "items": text }],
        } },
        "additionalProperties": {
            "description": "One dimension of the sweep. List values for one setting, or define named cases. Each case is a table of \
             paths and values. To leave out an inherited case, \
             set it to false.",
            "anyOf": [
                { "type": "array", "minItems": 1 },
                {
                    "type": "object",
                    "additionalProperties": { "anyOf": [{ "type": "object" }, { "const": false }] },
                },
            ],
        },
    })
}

/// Makes every key of a table's schema optional, also in its alternatives.
fn make_keys_optional(schema: &mut Value) {
    if let Some(fields) = schema.as_object_mut() {
        fields.shift_remove("required");
        // Without required keys, several alternatives can match at once, which `oneOf` would forbid.
        if let Some(branches) = fields.shift_remove("oneOf") {
            fields.insert("anyOf".to_owned(), branches);
        }
    }
    for branch in schema
        .get_mut("anyOf")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        make_keys_optional(branch);
    }
}

/// Removes null from a schema, because TOML has no null: an optional key is simply left out.
fn remove_nulls(schema: &mut Value) {
    let is_null = |branch: &Value| branch["type"] == "null" || branch.is_null();
    match schema {
        Value::Object(fields) => {
            if fields.get("default").is_some_and(Value::is_null) {
                fields.shift_remove("default");
            }
            if let Some(Value::Array(types)) = fields.get_mut("type") {
                types.retain(|name| name != "null");
                if let [only] = &types[..] {
                    let only = only.clone();
                    fields.insert("type".to_owned(), only);
                }
            }
            for key in ["anyOf", "enum"] {
                if let Some(Value::Array(branches)) = fields.get_mut(key) {
                    branches.retain(|branch| !is_null(branch));
                }
            }
            if let Some(Value::Array(branches)) = fields.get("anyOf")
                && let [Value::Object(only)] = &branches[..]
            {
                let only = only.clone();
                fields.shift_remove("anyOf");
                for (key, value) in only {
                    fields.entry(key).or_insert(value);
                }
            }
            for field in fields.values_mut() {
                remove_nulls(field);
            }
        }
        Value::Array(items) => {
            for item in items {
                remove_nulls(item);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// The name of a marker with two uses. In a JSON schema, it tags each key that the [`partial`] schema does not check. Among the definitions
/// of a schema generator, it signals that the generator is building the partial schema.
const LEFT_OUT: &str = "x-left-out";
