//! A plan as text: as TOML with all defaults, with the meaning of each key, as a template for a new plan, and in three lines.

use super::machine::{Injection, injections};
use super::members::steps;
use super::{Plan, schema, validation};
use crate::sources;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use tidemark_core::span::Span;
use tidemark_replica::replication::quorum::QuorumOptions;
use tidemark_store::system::OWN;
use toml::Table;
use toml_edit::Key;

/// The plan as TOML, with every default filled in.
pub fn to_toml(plan: &Plan) -> anyhow::Result<String> {
    Ok(written(&value(plan)?, &BTreeMap::new()))
}

/// The plan as TOML, with every default filled in and the meaning of each key. `aside` has the keys that are not part of a
/// run.
pub fn explained(plan: &Plan, aside: &Table) -> anyhow::Result<String> {
    let value = value(plan)?;
    let plan = written(&value, &validation::meanings(schema::whole(), &value));
    let mut text = String::new();
    if let Some(backend) = aside.get("backend") {
        line(
            &mut text,
            &format!("backend = {backend}"),
            Some(&CARRIED_OUT.to_owned()),
        );
    }
    if let Some(report) = aside.get("report") {
        let report = format!("report = {report}");
        line(&mut text, &report, Some(&REPORTED.to_owned()));
    }
    let mut rest = String::new();
    let tables = [
        ("vary", VARIED),
        ("goal", REQUIRED),
        ("oracle", EXPECTED),
        ("plot", PLOTTED),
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

/// A table as TOML in two parts. The first has values such as `goal = []`, which must stand before the first table of a plan.
pub(super) fn values_and_tables(table: &Table) -> anyhow::Result<(String, String)> {
    let has_header = |value: &toml::Value| match value.as_array() {
        Some(items) => !items.is_empty() && items.iter().all(toml::Value::is_table),
        None => value.is_table(),
    };
    let (tables, values): (Table, Table) =
        (table.clone().into_iter()).partition(|(_, value)| has_header(value));
    Ok((toml::to_string(&values)?, toml::to_string_pretty(&tables)?))
}

/// The names of a plan's faults and membership changes.
pub fn faults(plan: &Plan) -> Vec<String> {
    let plan = &*plan.with_stand_ins();
    let injections = injections(plan)
        .into_iter()
        .map(|injection| injection.span.name);
    let spans = tidemark_network::Network::new(plan.seed, &plan.spec()).map(|it| it.fault_spans());
    let rules = spans.into_iter().flatten().map(|span| span.name);
    let steps = steps(plan).into_iter().map(|step| step.name);
    injections.chain(rules).chain(steps).collect()
}

/// The plans of a sweep in three lines: the cluster and its load, the network, and the faults. What differs between them has all of its
/// values, like `N = 3 | 4`.
#[must_use]
pub fn outline(name: &str, plans: &[&Plan]) -> String {
    format!(
        "{name}: {}, then {} of quiet\nnetwork: {}\nfaults: {}\n",
        setup(plans),
        each(plans, &|plan| plan.settle.to_string()),
        each(plans, &conditions),
        each(plans, &times)
    )
}

/// The different values that the plans have for one part.
fn each(plans: &[&Plan], part: &dyn Fn(&Plan) -> String) -> String {
    let mut parts: Vec<String> = Vec::new();
    for part in plans.iter().map(|plan| part(plan)) {
        if !part.is_empty() && !parts.contains(&part) {
            parts.push(part);
        }
    }
    parts.join(" | ")
}

/// The cluster and its load in one line; empty without plans.
#[must_use]
pub fn setup(plans: &[&Plan]) -> String {
    if plans.is_empty() {
        return String::new();
    }
    let each = |part: &dyn Fn(&Plan) -> String| each(plans, part);
    let gateways = match each(&|plan| plan.cluster.gateways.to_string()).as_str() {
        "0" => String::new(),
        "1" => ", 1 gateway".to_owned(),
        count => format!(", {count} gateways"),
    };
    let quorum = |name: &str, of: fn(&QuorumOptions) -> String| {
        let size = each(&|plan| {
            let quorums = plan.replication.quorums().map(|quorums| of(&quorums));
            let of_log = plan
                .log()
                .filter(|_| name == "N")
                .map(|log| log.n.to_string());
            of_log
                .or(quorums)
                .filter(|_| plan.system.kind == OWN)
                .unwrap_or_default()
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
    let rate = each(&|plan| match plan.client.rate {
        _ if plan.workload.kind == "trace" => String::new(),
        _ if !plan.client.stages.is_empty() => format!("up to {}", plan.client.rates().peak()),
        0.0 => String::new(),
        rate => rate.to_string(),
    });
    let arrivals = match rate.as_str() {
        "" => String::new(),
        rate => format!("{rate} arrivals/s, "),
    };
    let store = each(&|plan| match plan.system.kind == OWN {
        true => match plan.log() {
            None if plan.replication.quorums().is_some() => {
                format!("{} quorum", plan.replication.kind)
            }
            Some(_) | None => plan.replication.kind.clone(),
        },
        false => plan.system.kind.clone(),
    });
    format!(
        "{} nodes{gateways}, {store}{}; {} clients, {arrivals}{} workload; {}",
        each(&|plan| plan.cluster.nodes.to_string()),
        quorums.concat(),
        each(&|plan| plan.client.count.to_string()),
        each(&|plan| plan.workload.kind.clone()),
        each(&|plan| plan.duration.to_string()),
    )
}

/// The faults of a plan with their times.
fn times(plan: &Plan) -> String {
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
        Some(format!(
            "“{name}” {} to {}",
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
fn conditions(plan: &Plan) -> String {
    let rules = plan.network.iter().map(|rule| match &rule.name {
        Some(name) => format!("“{name}” ({})", rule.kind),
        None => rule.kind.clone(),
    });
    match &rules.collect::<Vec<_>>()[..] {
        [] => "no latency, no loss".to_owned(),
        rules => rules.join(", "),
    }
}

pub(super) fn value(plan: &Plan) -> anyhow::Result<Value> {
    let mut value = serde_json::to_value(plan)?;
    if let Value::Object(replication) = &mut value["replication"]
        && plan.replication.kind == sources::KIND
    {
        replication.shift_remove(sources::KEY);
    }
    drop_nulls(&mut value);
    Ok(value)
}

/// TOML has no null: absent values are left out.
fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// A plan as TOML with the meaning of its paths: first its plain values, then its tables and lists of tables.
fn written(plan: &Value, meanings: &BTreeMap<String, String>) -> String {
    let fields = plan.as_object();
    let fields = || fields.into_iter().flatten();
    let mut text = String::new();
    let mut tables = String::new();
    for (key, value) in fields() {
        match value {
            Value::Object(table) => {
                line(&mut tables, &format!("\n[{key}]"), meanings.get(key));
                lines(&mut tables, key, table, meanings);
            }
            Value::Array(items) if items.iter().any(Value::is_object) => {
                for (index, item) in items.iter().enumerate() {
                    line(&mut tables, &format!("\n[[{key}]]"), meanings.get(key));
                    let path = format!("{key}[{index}]");
                    lines(
                        &mut tables,
                        &path,
                        item.as_object().unwrap_or(&Map::new()),
                        meanings,
                    );
                }
            }
            _ => line(
                &mut text,
                &format!("{key} = {}", inline(value)),
                meanings.get(key),
            ),
        }
    }
    text + &tables
}

fn lines(
    text: &mut String,
    path: &str,
    table: &Map<String, Value>,
    meanings: &BTreeMap<String, String>,
) {
    for (key, value) in table {
        let meaning = meanings.get(&format!("{path}.{key}"));
        line(
            text,
            &format!("{} = {}", Key::new(key), inline(value)),
            meaning,
        );
    }
}

fn line(text: &mut String, code: &str, meaning: Option<&String>) {
    let width = COLUMN + code.len() - code.trim_start_matches('\n').len();
    match meaning {
        Some(meaning) => writeln!(text, "{code:<width$} # {meaning}"),
        None => writeln!(text, "{code}"),
    }
    .expect("memory takes every write");
}

fn inline(value: &Value) -> String {
    match value {
        Value::String(text) => toml_edit::Value::from(text).to_string(),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(inline).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Object(fields) if fields.is_empty() => "{}".to_owned(),
        Value::Object(fields) => {
            let pair =
                |(key, value): (&String, &Value)| format!("{} = {}", Key::new(key), inline(value));
            let pairs: Vec<_> = fields.iter().map(pair).collect();
            format!("{{ {} }}", pairs.join(", "))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

const CARRIED_OUT: &str = "The back-end that runs the plan";
const REPORTED: &str = "The metrics that a sweep compares";
const REQUIRED: &str = "# Goals. A run that misses one ends with exit code 9";
const VARIED: &str = "# What varies: every combination of cases, with each seed";
const EXPECTED: &str = "# Theoretical predictions. The report says whether they hold";
const PLOTTED: &str = "# Plots. The first one opens the report";
/// The column where comments begin.
const COLUMN: usize = 33;
