//! Renders a plan as text: as TOML with all defaults, as TOML with a comment on each key, or as a summary in three lines.

pub use crate::estimate::faults::{fault_spans, faults};

use super::store::{machine_fault_types, storage};
use crate::faults::machine::{Injection, injections};
use crate::faults::members::steps;
use crate::schema::validation;
use crate::source::sources;
use crate::{Plan, schema};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use tidemark_core::span::Span;
use tidemark_replica::replication::quorum::QuorumOptions;
use tidemark_store_interface::system::OWN;
use toml::Table;
use toml_edit::Key;

/// The plan as TOML, with every default filled in.
pub fn to_toml(plan: &Plan) -> anyhow::Result<String> {
    Ok(render_toml(&value(plan)?, &BTreeMap::new()))
}

/// The plan as TOML, with every default filled in and a comment on each key. Keys that are off or absent are commented out. `aside` has the
/// keys for the whole experiment, such as `vary` and `goal`.
pub fn explained(plan: &Plan, aside: &Table) -> anyhow::Result<String> {
    let value = value(plan)?;
    let plan = render_toml(&value, &validation::meanings(schema::whole(), &value));
    let mut text = String::new();
    if let Some(backend) = aside.get("backend") {
        write_line(
            &mut text,
            &format!("backend = {backend}"),
            Some(&BACKEND_COMMENT.to_owned()),
        );
    }
    if let Some(report) = aside.get("report") {
        let report = format!("report = {report}");
        write_line(&mut text, &report, Some(&REPORT_COMMENT.to_owned()));
    }
    let mut rest = String::new();
    let tables = [
        ("vary", VARY_COMMENT),
        ("goal", GOAL_COMMENT),
        ("oracle", ORACLE_COMMENT),
        ("plot", PLOT_COMMENT),
    ];
    for (key, about) in tables {
        if let Some(value) = aside.get(key) {
            let table = Table::from_iter([(key.to_owned(), value.clone())]);
            match values_and_tables(&table)? {
                (values, tables) if values.is_empty() => write!(rest, "\n{about}\n{tables}")?,
                (values, _) => text += &values,
            }
        }
    }
    Ok(text + &plan + &rest)
}

/// Renders a table as TOML in two parts: its plain values, such as `goal = []`, and its tables. TOML needs the plain values before any
/// table header.
pub(crate) fn values_and_tables(table: &Table) -> anyhow::Result<(String, String)> {
    let has_header = |value: &toml::Value| match value.as_array() {
        Some(items) => !items.is_empty() && items.iter().all(toml::Value::is_table),
        None => value.is_table(),
    };
    let (tables, values): (Table, Table) =
        (table.clone().into_iter()).partition(|(_, value)| has_header(value));
    Ok((toml::to_string(&values)?, toml::to_string_pretty(&tables)?))
}

/// Summarises the plans of a sweep in three lines: the cluster and its load, the network, and the faults. A setting that differs between
/// the plans is shown with all its values, like `N = 3 | 4`.
#[must_use]
pub fn outline(name: &str, plans: &[&Plan]) -> String {
    format!(
        "{name}: {}, then {} of quiet\nnetwork: {}\nfaults: {}\n",
        setup(plans),
        distinct_values(plans, &|plan| plan.settle.to_string()),
        distinct_values(plans, &network_conditions),
        distinct_values(plans, &fault_times)
    )
}

/// Applies `part` to each plan, and joins the distinct non-empty results with ` | `.
fn distinct_values(plans: &[&Plan], part: &dyn Fn(&Plan) -> String) -> String {
    let mut parts: Vec<String> = Vec::new();
    for part in plans.iter().map(|plan| part(plan)) {
        if !part.is_empty() && !parts.contains(&part) {
            parts.push(part);
        }
    }
    parts.join(" | ")
}

/// The cluster and its load in one line; empty without plans.
fn setup(plans: &[&Plan]) -> String {
    if plans.is_empty() {
        return String::new();
    }
    let each = |part: &dyn Fn(&Plan) -> String| distinct_values(plans, part);
    let gateways = match each(&|plan| plan.cluster.gateways.to_string()).as_str() {
        "0" => String::new(),
        "1" => ", 1 gateway".to_owned(),
        count => format!(", {count} gateways"),
    };
    let quorum = |name: &str, size_of: fn(&QuorumOptions) -> String| {
        let size = each(&|plan| {
            if plan.system.kind != OWN {
                return String::new();
            }
            match plan.log() {
                Some(log) if name == "N" => log.n.to_string(),
                Some(_) | None => plan
                    .replication
                    .quorums()
                    .map_or_else(String::new, |options| size_of(&options)),
            }
        });
        match size.as_str() {
            "" => String::new(),
            size => format!(", {name} = {size}"),
        }
    };
    let quorums = [
        quorum("N", |options| options.quorums.n.to_string()),
        quorum("R", |options| options.names()[0].clone()),
        quorum("W", |options| options.names()[1].clone()),
    ];
    let rate = each(&arrival_rate);
    let arrivals = match rate.as_str() {
        _ if plans.iter().all(|plan| plan.client.is_closed_loop()) => "closed loop, ".to_owned(),
        "" => String::new(),
        rate => format!("{rate} arrivals/s, "),
    };
    let store = each(&store_name);
    let storage =
        match each(&|plan| storage(plan, machine_fault_types(plan)).unwrap_or_default()).as_str() {
            "" => String::new(),
            storage => format!(", {storage}"),
        };
    format!(
        "{} nodes{gateways}, {store}{}{storage}; {} clients, {arrivals}{} workload; {}",
        each(&|plan| plan.cluster.nodes.to_string()),
        quorums.concat(),
        each(&|plan| plan
            .client
            .by_group()
            .iter()
            .map(|options| options.count)
            .sum::<u16>()
            .to_string()),
        each(&|plan| plan.workload.kind.clone()),
        each(&|plan| plan.duration.to_string()),
    )
}

/// The plan's arrival rate per second, like `500` or `up to 800`, or `closed-loop`. Empty for a trace, and if the rate is 0.
fn arrival_rate(plan: &Plan) -> String {
    if plan.workload.kind == "trace" {
        String::new()
    } else if plan.client.is_closed_loop() {
        "closed-loop".to_owned()
    } else if !plan.client.stages.is_empty() {
        format!("up to {}", plan.client.rates().peak())
    } else if plan.client.rates().peak() == 0.0 {
        String::new()
    } else {
        plan.client.rates().peak().to_string()
    }
}

/// The name of another store, or for Tidemark's own nodes the replication strategy, like `sloppy quorum`.
fn store_name(plan: &Plan) -> String {
    if plan.system.kind != OWN {
        plan.system.kind.clone()
    } else if plan.log().is_none() && plan.replication.quorums().is_some() {
        format!("{} quorum", plan.replication.kind)
    } else {
        plan.replication.kind.clone()
    }
}

/// The faults of a plan with their times.
fn fault_times(plan: &Plan) -> String {
    let plan = &*plan.with_stand_ins();
    let mut faults: Vec<String> = (injections(plan).iter())
        .map(|Injection { span, .. }| {
            let (from, until) = span.extent();
            format!("“{}” {} to {}", span.name, Span(from), Span(until))
        })
        .collect();
    // List a repeated fault once.
    let mut listed = BTreeSet::new();
    faults.retain(|fault| listed.insert(fault.clone()));
    faults.extend(plan.spec().fault.iter().filter_map(|rule| {
        let period = rule.period?;
        let name = rule.name.as_deref().unwrap_or(&rule.kind);
        let every = match (rule.repetition, rule.selector.every) {
            (Some(repetition), _) => format!(" (every {})", repetition.every),
            (None, Some(n)) => format!(" (once, for 1 message in {n})"),
            (None, None) => String::new(),
        };
        Some(format!(
            "“{name}” {} to {}{every}",
            Span(period.from),
            Span(period.until)
        ))
    }));
    faults.extend(steps(plan).into_iter().map(|step| {
        let at = Span(step.at);
        format!("“{}” from {at}", step.name)
    }));
    if faults.is_empty() {
        faults.push("none".to_owned());
    }
    faults.join(", ")
}

/// The network conditions of a plan outside faults.
fn network_conditions(plan: &Plan) -> String {
    let rules = plan.network.iter().map(|rule| match &rule.name {
        Some(name) => format!("“{name}” ({})", rule.kind),
        None => rule.kind.clone(),
    });
    match &rules.collect::<Vec<_>>()[..] {
        [] => "no latency, no loss".to_owned(),
        rules => rules.join(", "),
    }
}

/// The plan as a JSON value that TOML can express: without nulls, and without the sources of a Python protocol.
pub(crate) fn value(plan: &Plan) -> anyhow::Result<Value> {
    let mut value = serde_json::to_value(plan)?;
    if let Value::Object(replication) = &mut value["replication"]
        && plan.replication.kind == sources::KIND
    {
        replication.shift_remove(sources::KEY);
    }
    drop_nulls(&mut value);
    Ok(value)
}

/// Removes every field that is null, because TOML has no null.
fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            for field in fields.values_mut() {
                drop_nulls(field);
            }
        }
        Value::Array(items) => {
            for item in items {
                drop_nulls(item);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Renders a plan as TOML: first its plain values, then its tables and lists of tables. `meanings` has the comment for each path.
fn render_toml(plan: &Value, meanings: &BTreeMap<String, String>) -> String {
    let fields = plan.as_object();
    let fields = || fields.into_iter().flatten();
    let mut text = String::new();
    let mut tables = String::new();
    for (key, value) in fields() {
        match value {
            Value::Object(table) => {
                write_line(&mut tables, &format!("\n[{key}]"), meanings.get(key));
                write_keys(&mut tables, key, table, meanings);
            }
            Value::Array(items) if items.iter().any(Value::is_object) => {
                for (index, item) in items.iter().enumerate() {
                    write_line(&mut tables, &format!("\n[[{key}]]"), meanings.get(key));
                    let path = format!("{key}[{index}]");
                    write_keys(
                        &mut tables,
                        &path,
                        item.as_object().unwrap_or(&Map::new()),
                        meanings,
                    );
                }
            }
            _ => write_line(
                &mut text,
                &format!("{key} = {}", inline_toml(value)),
                meanings.get(key),
            ),
        }
    }
    write_unset_keys(&mut text, "", |key| plan.get(key).is_some(), meanings);
    text + &tables
}

/// Appends a line for each key of the table at `path`.
fn write_keys(
    text: &mut String,
    path: &str,
    table: &Map<String, Value>,
    meanings: &BTreeMap<String, String>,
) {
    for (key, value) in table {
        let meaning = meanings.get(&format!("{path}.{key}"));
        write_line(
            text,
            &format!("{} = {}", Key::new(key), inline_toml(value)),
            meaning,
        );
    }
    write_unset_keys(
        text,
        &format!("{path}."),
        |key| table.contains_key(key),
        meanings,
    );
}

/// Appends a comment for each key that a table may have, but does not. `prefix` begins the paths of the table's keys.
fn write_unset_keys(
    text: &mut String,
    prefix: &str,
    is_set: impl Fn(&str) -> bool,
    meanings: &BTreeMap<String, String>,
) {
    for (path, meaning) in meanings {
        if let Some(key) = path.strip_prefix(prefix)
            && !key.contains(['.', '['])
            && !is_set(key)
        {
            write_line(text, &format!("# {key} = …"), Some(meaning));
        }
    }
}

/// Appends a line of TOML, with `meaning` as an aligned comment. Line breaks at the start of `code` do not count towards the alignment.
fn write_line(text: &mut String, code: &str, meaning: Option<&String>) {
    let width = COMMENT_COLUMN + code.len() - code.trim_start_matches('\n').len();
    match meaning {
        Some(meaning) => writeln!(text, "{code:<width$} # {meaning}"),
        None => writeln!(text, "{code}"),
    }
    .expect("memory takes every write");
}

/// Renders a value as TOML on one line.
fn inline_toml(value: &Value) -> String {
    match value {
        Value::String(text) => toml_edit::Value::from(text).to_string(),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(inline_toml).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Object(fields) if fields.is_empty() => "{}".to_owned(),
        Value::Object(fields) => {
            let pair = |(key, value): (&String, &Value)| {
                format!("{} = {}", Key::new(key), inline_toml(value))
            };
            let pairs: Vec<_> = fields.iter().map(pair).collect();
            format!("{{ {} }}", pairs.join(", "))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

const BACKEND_COMMENT: &str = "The back-end that runs the plan";
const REPORT_COMMENT: &str = "The metrics that a sweep compares";
const GOAL_COMMENT: &str = "# Goals. A run that misses one ends with exit code 9";
const VARY_COMMENT: &str = "# What varies: every combination of cases, with each seed";
const ORACLE_COMMENT: &str = "# Theoretical predictions. The report says whether they hold";
const PLOT_COMMENT: &str = "# Plots. The first one opens the report";
/// The column where comments begin.
const COMMENT_COLUMN: usize = 33;
