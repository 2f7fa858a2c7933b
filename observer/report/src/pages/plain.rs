//! Tables for the figures that need no layout of their own in a run's report.

use super::tables::{self, with_legend, wordy};
use crate::table::{Row, Table};
use crate::values::RunValues;
use maud::{Markup, html};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::definition::{FigureDefinition, Subject, Unit};
use tidemark_metrics::lookup;
use tidemark_metrics::measured::{Figures, Value};
use tidemark_metrics::metric::ReportSection;
use tidemark_metrics::metric::cost::BETWEEN_NODES;
use tidemark_metrics::metric::effect_before_cause::EFFECT_BEFORE_CAUSE;
use tidemark_metrics::metric::multi_key::{READ_LATENCY, WRITE_LATENCY};
use tidemark_metrics::sweep::words::said_in;
use tidemark_stats::words::{count, none, percent, sentence};

/// The figures of a section that were measured, each with its meaning below its name. Empty if there are none.
pub(super) fn table(values: RunValues<'_>, section: ReportSection) -> Markup {
    let figures = values.figures;
    let has_own_layout = [READ_LATENCY, WRITE_LATENCY];
    let definitions = lookup::in_section(section)
        .filter(|figure| !has_own_layout.contains(&figure.stem()))
        // Only beside requests with several keys does the traffic of nodes deserve a row of its own.
        .filter(|figure| figure.name != BETWEEN_NODES || figures.multi_key.is_some());
    let rows = definitions.filter_map(|figure| {
        let value = figures
            .value(figure.name)
            .filter(|value| value.count() > 0)?;
        let mut row = Row::new(cells(values, figure, value));
        if !figure.meaning.is_empty() {
            row.cells[0].remark = sentence(figure.meaning);
        }
        Some(row)
    });
    let mut table = Table::new(HEADS, rows);
    let examples = table.rows.iter_mut().filter_map(|row| row.cells.pop());
    let examples = examples.map(|cell| cell.text).collect();
    table.add_column("examples", examples);
    html! { @if !table.rows.is_empty() { div.words.meanings { (with_legend(&table)) } } }
}

/// Tables of the load and the traffic in each phase, and of the figures that a strategy reports itself.
pub(super) fn rates(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let shown = rates_with_phases(figures);
    let heads =
        std::iter::once("phase".to_owned()).chain(shown.iter().map(FigureDefinition::about));
    let rows = figures.spans().map(|phase| {
        let cells = shown.iter().map(|figure| {
            let name = phase.figure(figure.name);
            values.signed(&name, format_value(figure, figures.number(&name)))
        });
        std::iter::once(phase.label()).chain(cells)
    });
    let timings = strategy_rows(values);
    html! {
        @if !shown.is_empty() {
            (tables::table(heads, rows))
            p.note { "In the loads, a scan counts as one operation. So do a write and the read before it, but they are two attempts." }
        }
        @if !timings.is_empty() { (wordy(HEADS, timings)) }
    }
}

/// The figures for the table of load and traffic in each phase of the run. Of the figures that a strategy defines itself, only counts are
/// included.
fn rates_with_phases(figures: &Figures) -> Vec<FigureDefinition<'_>> {
    let names = figures.values.iter().map(|named| named.name.as_str());
    let counters = names
        .filter_map(FigureDefinition::named)
        .filter(|figure| figure.is_counter() && figure.is_total() && figure.has_phases());
    let measured = RATES
        .into_iter()
        .filter(|name| figures.value(name).is_some());
    measured
        .filter_map(FigureDefinition::named)
        .chain(counters)
        .collect()
}

/// A table row, without examples, for each figure that a strategy reported for the whole run.
fn strategy_rows(values: RunValues<'_>) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for named in values.figures.values.iter() {
        if let Some(figure) = FigureDefinition::named(&named.name)
            && figure.subject() == Subject::Strategy
            && !figure.is_counter()
            && figure.phase().is_none()
            && let Some(value) = named.value.known()
        {
            rows.push(cells(values, &figure, value)[..HEADS.len()].to_vec());
        }
    }
    rows
}

/// The table of anomalies. If a read saw an effect before its cause, the command that explains that read follows the table.
pub(super) fn anomalies(values: RunValues<'_>, manifest: &Manifest) -> Markup {
    let example = values
        .figures
        .examples(EFFECT_BEFORE_CAUSE)
        .first()
        .and_then(|id| id.parse().ok());
    html! {
        (table(values, ReportSection::Oddities))
        @if let Some(read) = example {
            p { "To see the chain behind an effect that was seen before its cause, run " code { (manifest.why(read)) } "." }
        }
    }
}

/// The table row of one figure: its name, its value, the number of observations, and examples.
fn cells(values: RunValues<'_>, figure: &FigureDefinition<'_>, value: &Value) -> [String; 4] {
    let name = figure.name;
    let of = count(value.count());
    let (formatted, of, examples) = match value {
        Value::Share { rate, examples } => {
            let of = format!("{} of {of}", count(rate.count));
            (values.rate(name), of, examples.join(", "))
        }
        Value::Mean { .. } | Value::Number { .. } => {
            let number = format_value(figure, value.number());
            (values.signed(name, number), of, String::new())
        }
        Value::Spread(_) => {
            let both = |[mean, .., max]: [String; 6]| format!("mean {mean}, max {max}");
            (
                values.statistics(name).map_or_else(none, both),
                of,
                String::new(),
            )
        }
    };
    [figure.about(), formatted, of, examples]
}

/// Formats a value in the unit of its figure. Empty if there is no value.
fn format_value(figure: &FigureDefinition<'_>, value: Option<f64>) -> String {
    let format: fn(f64) -> String = match figure.unit {
        Unit::Share => percent,
        unit => said_in(unit),
    };
    value.map(format).unwrap_or_default()
}

/// The figures of load and traffic. The goodput would only repeat the served load.
const RATES: [&str; 7] = [
    "offered_load",
    "served_load",
    "attempts_per_second",
    "messages_per_second",
    "bytes_per_second",
    "keys_diverged",
    "hints_waiting",
];
const HEADS: [&str; 3] = ["", "value", "observations"];
