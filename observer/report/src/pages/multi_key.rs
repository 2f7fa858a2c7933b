//! The chapters on reads and writes of several keys. They are empty for a run without such operations.

use super::anomaly_diagram::diagram;
use super::plain;
use super::tables::{distributions, marked, wordy};
use crate::causes::anomaly_cause;
use crate::explain::{describe_anomaly, describe_anomaly_cause};
use crate::values::RunValues;
use maud::{Markup, html};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::measured::{AnomalyCauseRow, Figures};
use tidemark_metrics::metric::ReportSection;
use tidemark_metrics::metric::multi_key::{
    AVAILABILITY, FRACTURED, NON_SNAPSHOT, PARTIAL, READ_LATENCY, WRITE_LATENCY,
};
use tidemark_metrics::multi_key::ReadAnomaly;
use tidemark_stats::words::{count, none, percent};

/// The chapter on multi-key operations. It shows how often they succeeded or had anomalies, with examples, the same shares for each phase,
/// and the latencies.
pub(super) fn section(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    if figures.multi_key.is_none() {
        return html! {};
    }
    let latencies = [(READ_LATENCY, "reads"), (WRITE_LATENCY, "writes")].map(|(stem, nouns)| {
        let label = format!("{nouns} that succeeded for all keys");
        (label, format!("{stem}_mean_ms"))
    });
    html! {
        (plain::table(values, ReportSection::MultiKey))
        p.note { "A read that failed for some keys is judged by the others, if there are at least two." }
        @if figures.phases.len() + figures.windows.len() > 1 { (by_phase(values)) }
        (distributions(values, latencies))
    }
}

/// The causes of one anomaly, with a diagram for each common one. Empty if no read had the anomaly.
pub(super) fn causes(figures: &Figures, anomaly: ReadAnomaly, manifest: &Manifest) -> Markup {
    let reads = figures
        .rate(anomaly.figure())
        .map_or(0, |reads| reads.count);
    let mut anomalies = figures
        .multi_key
        .iter()
        .flat_map(|multi_key| &multi_key.anomalies);
    let Some(details) = anomalies
        .find(|details| details.anomaly == anomaly)
        .filter(|_| reads > 0)
    else {
        return html! {};
    };
    if let Some(reason) = figures.causes.missing() {
        return html! { p.muted { "Not known: " (reason) "." } };
    }
    let cells = |row: &AnomalyCauseRow| {
        [
            format!("because {}", anomaly_cause(row.example.cause)),
            row.example.fault.clone().unwrap_or_else(none),
            percent(row.reads as f64 / reads as f64),
            count(row.reads),
            row.example.missed.read.to_string(),
        ]
    };
    html! {
        (wordy(["cause", "fault to blame", "share of these reads", "reads", "example"], details.causes.iter().map(cells)))
        p.note {
            "“The write” is the one that the read lacked. A read that lacked several counts once. Each diagram shows two keys of one read, \
             with one replica for each, and leaves out the coordinators. Time runs downwards, and is not to scale. A line is thick and \
             blue once its replica has stored the write. ✕ marks a write that did not get through."
        }
        div.scenes {
            @for AnomalyCauseRow { example, .. } in details.causes.iter().take(MAX_DIAGRAMS) {
                figure {
                    figcaption { strong { "Because " (describe_anomaly_cause(example)) } ". " (describe_anomaly(anomaly, example)) }
                    (diagram(example))
                    pre { code { (manifest.why(example.missed.read)) } }
                }
            }
        }
    }
}

fn by_phase(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let columns = [FRACTURED, NON_SNAPSHOT, AVAILABILITY, PARTIAL];
    let labels = columns
        .into_iter()
        .filter_map(FigureDefinition::named)
        .map(|figure| figure.about());
    let rows = figures.phases.iter().chain(&figures.windows).map(|phase| {
        let shares = columns.map(|name| values.rate(&phase.figure(name)));
        (phase.fault, std::iter::once(phase.label()).chain(shares))
    });
    marked(std::iter::once("phase".to_owned()).chain(labels), rows)
}

/// How many causes of an anomaly get a diagram. Two fit side by side.
const MAX_DIAGRAMS: usize = 2;
