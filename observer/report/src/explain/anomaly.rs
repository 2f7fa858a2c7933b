//! Describes a read that was fractured or was not a causal snapshot, and draws its two keys side by side for the terminal.

use super::wording::named;
use crate::causes::anomaly_cause;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_metrics::cause::{AnomalyCause, AnomalyTrace, KeyTrace};
use tidemark_metrics::multi_key::ReadAnomaly;

/// Says what the read returned for the two keys, and why that does not fit together.
pub(crate) fn describe_anomaly(anomaly: ReadAnomaly, trace: &AnomalyTrace) -> String {
    let AnomalyTrace { seen, missed, .. } = trace;
    let link = match anomaly {
        ReadAnomaly::Fractured => {
            format!("The same write put {} into {}", missed.write, missed.key)
        }
        ReadAnomaly::NonSnapshot => {
            format!("That write depends on {} of {}", missed.write, missed.key)
        }
    };
    format!(
        "The read returned {} for {}. {link}, but for that key the read returned {}.",
        seen.write,
        seen.key,
        abridged_versions(missed)
    )
}

/// The cause and its fault, as a clause that can follow "because".
pub(crate) fn describe_anomaly_cause(trace: &AnomalyTrace) -> String {
    let cause = anomaly_cause(trace.cause);
    match &trace.fault {
        Some(fault) => format!("{cause} (“{fault}”)"),
        None => cause.to_owned(),
    }
}

/// Draws a column for each of the two keys, with time downwards.
pub(super) fn side_by_side(trace: &AnomalyTrace) -> String {
    let seen = steps(trace, &trace.seen, "");
    let mark = if trace.cause == AnomalyCause::ConcurrentWrites {
        "  ← concurrent"
    } else {
        "  ← older"
    };
    let missed = steps(trace, &trace.missed, mark);
    let widths = seen
        .values()
        .chain([&trace.seen.key])
        .map(|text| text.chars().count());
    let width = widths.max().unwrap_or_default();
    let line = |time: &str, left: &str, right: &str| {
        format!("{time:>16}  {left:width$}  │  {right}")
            .trim_end()
            .to_owned()
            + "\n"
    };

    let mut rows: Vec<_> = seen.keys().chain(missed.keys()).collect();
    rows.sort();
    rows.dedup();
    let mut text = line("", &trace.seen.key, &trace.missed.key);
    for row in rows {
        let [left, right] =
            [&seen, &missed].map(|column| column.get(row).map_or("", String::as_str));
        text += &line(&format!("{:.6} s", row.at.as_secs_f64()), left, right);
    }
    text
}

/// The place of a step in the drawing. Both keys share a row if they take the same step at the same time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Row {
    at: Duration,
    order: usize,
}

/// The steps of the write and the read of one key, by their row in the drawing, as far as the history shows them. `mark` is appended to the
/// step in which the read returns.
fn steps(trace: &AnomalyTrace, key: &KeyTrace, mark: &str) -> BTreeMap<Row, String> {
    let KeyTrace {
        write,
        read,
        replica,
        ..
    } = key;
    let in_usual_order = [
        (Some(key.write_invoked), format!("write {write} begins")),
        (key.stored, format!("{replica} stores {write}")),
        (key.acknowledged, format!("{write} is acknowledged")),
        (Some(trace.read_invoked), format!("read {read} begins")),
        (key.looked_up, format!("{replica} looks up the key")),
        (
            Some(trace.read_returned),
            format!("{read} returns {}{mark}", abridged_versions(key)),
        ),
    ];
    let steps = in_usual_order.into_iter().enumerate();
    steps
        .filter_map(|(order, (at, text))| Some((Row { at: at?, order }, text)))
        .collect()
}

/// The versions that the read returned, or their number if they would not fit in a column.
fn abridged_versions(key: &KeyTrace) -> String {
    match key.returned.len() {
        0..=2 => named(&key.returned).replace(' ', " and "),
        siblings if key.returned.contains(&key.write) => {
            format!("{} and {} siblings", key.write, siblings - 1)
        }
        siblings => format!("{siblings} other versions"),
    }
}
