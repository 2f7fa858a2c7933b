//! Upgrades a run's `metrics.json` of formats 1 to 5, which has most figures in fields of their own, and only some in `values`.
//!
//! The run's `summary.csv` has them all by name. Only examples, details and the reasons why figures are missing come from those fields.

use super::unversioned::stored_rows;
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use tidemark_metrics::definition::{DURING, FigureDefinition, FigureName, STATISTICS, Unit};
use tidemark_metrics::measured::{
    DERIVED_GOODPUT, IntervalKind, MaybeMeasured, NamedValue, SummaryRow, Value, WHOLE,
};
use tidemark_stats::rate::{DistributionSummary, IntervalMethod, Rate};

/// False if the `text` of a run's `metrics.json` is seen to need no upgrade without being parsed.
pub(crate) fn may_have_earlier_figures(text: &str) -> bool {
    // All earlier releases wrote this field.
    text.contains("\"lifecycle\"")
}

/// Gives `values` every figure of the run in `folder`.
pub(super) fn upgrade(folder: &Path, figures: &mut Json) -> anyhow::Result<()> {
    if figures.get("lifecycle").is_none() {
        return Ok(());
    }
    let Ok(mut values) = serde_json::from_value::<Vec<NamedValue>>(figures["values"].clone())
    else {
        return Ok(());
    };
    let rows = stored_rows(folder)?;
    let by_name = BTreeMap::from_iter(
        rows.iter()
            .map(|row| (name_in(&row.metric, &row.phase), row)),
    );
    // The table has a 0 for some things that never happened, where `values` has no number.
    values.retain(|named| {
        let has_number = named.value.known().and_then(Value::number).is_some();
        has_number || (by_name.get(&named.name)).is_none_or(|row| row.value.is_none())
    });
    let mut names = BTreeSet::from_iter(values.iter().map(|named| named.name.clone()));
    let mut add = |name: String, value| {
        if names.insert(name.clone()) {
            values.push(NamedValue { name, value });
        }
    };

    for (field, name) in REASONS {
        if let Some(Json::String(reason)) = figures.pointer(&format!("{field}/missing")) {
            add(name.to_owned(), MaybeMeasured::Missing(reason.clone()));
        }
    }
    for row in &rows {
        let name = name_in(&row.metric, &row.phase);
        if let Some(value) = value_of(&name, row, &by_name) {
            let examples = examples(figures, &name);
            add(name, MaybeMeasured::Known(value.with_examples(examples)));
        }
    }
    for (name, count) in details(figures) {
        add(
            name,
            MaybeMeasured::Known(Value::number_of(Some(count as f64), count)),
        );
    }

    let parts = values.iter().map(|named| FigureName::parse(&named.name));
    let of_clients = parts.filter(|name| name.figure == "availability" && name.phase.is_none());
    figures["clients"] = of_clients.filter_map(|name| name.site).collect();
    figures["values"] = json!(values);
    if let Some(curves) = figures["latency"].as_array_mut() {
        curves.retain(|curve| curve["phase"] == WHOLE);
    }
    Ok(())
}

/// The value that begins in this row. `None` for a row that only continues a distribution, or that is no figure.
fn value_of(name: &str, row: &SummaryRow, rows: &BTreeMap<String, &SummaryRow>) -> Option<Value> {
    let figure = FigureDefinition::named(name)?;
    let statistics =
        STATISTICS.map(|statistic| rows.get(&figure.with_statistic(statistic)?)?.value);
    if let [
        Some(mean),
        Some(p50),
        Some(p90),
        Some(p99),
        Some(p999),
        Some(max),
    ] = statistics
    {
        let count = row.count;
        let spread = DistributionSummary {
            count,
            mean,
            p50,
            p90,
            p99,
            p999,
            max,
        };
        return figure
            .percentile()
            .is_none()
            .then_some(Value::Spread(Some(spread)));
    }
    let interval = row.low.zip(row.high);
    if figure.unit != Unit::Share || interval.is_none() && row.count > 0 {
        return Some(Value::Number {
            value: row.value,
            count: row.count,
            interval,
            examples: Vec::new(),
        });
    }
    let (low, high) = interval.unwrap_or((0.0, 1.0));
    Some(Value::from(Rate {
        count: (row.value.unwrap_or_default() * row.count as f64).round() as u64,
        of: row.count,
        share: row.value,
        low,
        high,
        effective: row.effective.unwrap_or(row.count as f64),
        method: match (row.value, row.interval) {
            (None, _) => IntervalMethod::Nothing,
            (_, Some(IntervalKind::BlockBootstrap)) => IntervalMethod::BlockBootstrap,
            _ => IntervalMethod::Wilson,
        },
    }))
}

fn examples(figures: &Json, name: &str) -> Vec<String> {
    let field = match name {
        "lost_writes" => &figures["lost_writes"]["known"]["examples"],
        "overwritten_unseen" => &figures["lost_writes"]["known"]["overwritten_examples"],
        "writes_lost" => &figures["lifecycle"]["witnesses"],
        "lost_updates" => &figures["lifecycle"]["lost_update_witnesses"],
        "gamma_positive" => &json!([figures["atomicity"]["known"]["worst"]]),
        _ => {
            let is_broken =
                |guarantee: &&Json| name.strip_suffix("_broken") == guarantee["name"].as_str();
            let guarantee = list(&figures["guarantees"]).find(is_broken);
            guarantee.map_or(&Json::Null, |guarantee| &guarantee["witnesses"])
        }
    };
    Vec::from_iter(list(field).filter_map(Json::as_str).map(str::to_owned))
}

/// The counts that reports use besides the figures.
fn details(figures: &Json) -> BTreeMap<String, u64> {
    let counts =
        DETAILS.map(|(field, name)| Some((name.to_owned(), figures.pointer(field)?.as_u64()?)));
    let mut details = BTreeMap::from_iter(counts.into_iter().flatten());
    for span in list(&figures["phases"])
        .chain(list(&figures["windows"]))
        .chain([&figures["whole"]])
    {
        let name = name_in(
            "unknown_outcomes",
            span["name"].as_str().unwrap_or_default(),
        );
        details.extend(span["unknown"].as_u64().map(|count| (name, count)));
    }
    if !list(&figures["rates"]).any(|rate| rate["metric"] == "goodput") {
        details.insert(DERIVED_GOODPUT.to_owned(), 1);
    }
    details
}

fn name_in(figure: &str, phase: &str) -> String {
    match phase {
        WHOLE => figure.to_owned(),
        phase => format!("{figure}{DURING}{phase}"),
    }
}

fn list(field: &Json) -> impl Iterator<Item = &Json> {
    field.as_array().into_iter().flatten()
}

/// The fields that may say why they are missing, each with a figure that reports ask for that reason.
const REASONS: [(&str, &str); 6] = [
    ("/lost_writes", "lost_writes"),
    ("/convergence", "keys_diverged_at_heal"),
    ("/divergence", "content_divergence_open"),
    ("/detection", "crashes_detected"),
    ("/repairs_at_idle", "repairs_at_idle"),
    ("/whole/operations_touched", "operations_touched"),
];
/// The fields that hold details, with their names.
const DETAILS: [(&str, &str); 7] = [
    ("/atomicity/known/with_siblings", "keys_with_siblings"),
    (
        "/atomicity/known/unexplained",
        "keys_with_unexplained_values",
    ),
    ("/atomicity/known/k_at_least", "keys_whose_k_may_be_higher"),
    (
        "/atomicity/known/at_least",
        "values_whose_gamma_may_be_higher",
    ),
    ("/atomicity/known/late", "reads_of_forgotten_values"),
    ("/detection/known/crashes", "watched_crashes"),
    ("/replication_lag/known/0/of", "replicated_writes"),
];
