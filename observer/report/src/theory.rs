//! What theory predicts (a plan's oracles), beside what was measured.

use crate::document::{Block, Document, Tone};
use crate::table::{Row, Table};
use crate::uncertainty::{INTERVAL, interval, value_of_runs};
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::oracle::{Oracle, OracleResult, Verdict, WITHOUT_CAUSE};
use tidemark_metrics::sweep::doubt::{Doubt, with_sign};
use tidemark_metrics::sweep::words::{value, verdict_of};
use tidemark_stats::words::{counted, none};

/// Finds the doubt about the value that an oracle is compared with.
type DoubtLookup<'a> = &'a dyn Fn(&Oracle) -> Option<&'a Doubt>;

/// The report's chapter on the oracles, which are the values that theory predicts. Empty without oracles.
pub(crate) fn chapter(checked: &[OracleResult], doubt_of: DoubtLookup<'_>) -> Document<'static> {
    let mut document = Document::default();
    if let Some(table) = table(checked.iter(), doubt_of) {
        document.add(Block::Table(table));
        document.say(Tone::Note, [RULES]);
    }
    document
}

/// Builds the section of a summary that compares theoretical predictions with measurements. If they are more than `most_rows`, it has only
/// those that were not confirmed. It is empty if there are no predictions.
pub(crate) fn section(
    checked: &[OracleResult],
    most_rows: usize,
    doubt_of: DoubtLookup<'_>,
) -> Document<'static> {
    let oracles = Vec::from_iter(checked.iter().filter(|result| !result.oracle.goal));
    let total = oracles.len();
    let held = oracles
        .iter()
        .filter(|result| result.verdict == Verdict::Holds)
        .count();
    let mut shown = oracles;
    shown.retain(|result| total <= most_rows || result.verdict != Verdict::Holds);

    let mut document = Document::default();
    if let Some(table) = table(shown.into_iter(), doubt_of) {
        document.add(Block::Heading(HEADING.to_owned()));
        document.add(Block::Table(table));
    }
    let all = counted(total as u64, "expectations");
    document.say(
        Tone::Plain,
        (total > 1).then(|| format!("Theory: {held} of {all} held.")),
    );
    document
}

/// Builds the table that compares theoretical predictions with measurements, and highlights the predictions that are not confirmed. The
/// user's goals in `checked` are left out.
fn table<'a>(
    checked: impl Iterator<Item = &'a OracleResult>,
    doubt_of: DoubtLookup<'_>,
) -> Option<Table> {
    let mut groups: Vec<(String, Vec<Row>)> = Vec::new();
    for one in checked.filter(|one| !one.oracle.goal) {
        // The cells of a sweep stand below their figure. A single run has no cells, so its rows are named after the figures.
        let (title, name) = match place(&one.oracle) {
            place if place.is_empty() => (place, subject(&one.oracle)),
            place => (subject(&one.oracle), place),
        };
        let values = [
            prediction(one),
            with_sign(doubt_of(&one.oracle), value_of_runs(&one.measured)),
            interval(&one.measured).unwrap_or_else(none),
            verdict_of(one),
        ];
        let row = Row::named(&name, values).highlighted_if(one.verdict != Verdict::Holds);
        match groups.iter_mut().find(|(known, _)| *known == title) {
            Some((_, rows)) => rows.push(row),
            None => groups.push((title, vec![row])),
        }
    }
    let mut table = Table::new(["", "predicted", "measured", INTERVAL, "result"], []);
    for (title, rows) in groups {
        table.add_group(&title, rows);
    }
    (!table.rows.is_empty()).then_some(table)
}

/// The cell that an oracle is about. Empty if there is only one.
fn place(oracle: &Oracle) -> String {
    let ablated = oracle.ablated.then_some(WITHOUT_CAUSE);
    Vec::from_iter(oracle.cell.as_deref().into_iter().chain(ablated)).join(" ")
}

/// The figure that an oracle is about, and its formula if it has one.
fn subject(oracle: &Oracle) -> String {
    let figure = FigureDefinition::named(&oracle.metric);
    let name = figure.map_or_else(|| oracle.metric.clone(), |figure| figure.about());
    match &oracle.formula {
        Some(formula) => format!("{name} = {formula}"),
        None => name,
    }
}

/// The value or the bounds that an oracle predicts.
fn prediction(one: &OracleResult) -> String {
    let in_unit = |number| {
        value(&Estimate {
            value: Some(number),
            ..one.measured.clone()
        })
    };
    let oracle = &one.oracle;
    let bounds = match (oracle.at_least, oracle.at_most) {
        (Some(lowest), Some(highest)) if !oracle.strict => {
            vec![format!("{} to {}", in_unit(lowest), in_unit(highest))]
        }
        _ => (oracle.bounds())
            .map(|bound| format!("{} {}", bound.sign.symbol(), in_unit(bound.limit)))
            .collect(),
    };
    Vec::from_iter(oracle.value.map(in_unit).into_iter().chain(bounds)).join(", ")
}

const HEADING: &str = "What theory predicts (the plan's oracles), and what was measured";
const RULES: &str = "A predicted value holds if it lies in the 95% interval. A predicted bound holds if the whole interval satisfies it. By \
    chance, one interval in twenty misses a correct value.";
