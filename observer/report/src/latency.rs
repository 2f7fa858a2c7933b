//! The remarks that keep a latency from misleading: how many failed operations it leaves out.

use tidemark_metrics::definition::{FigureDefinition, Subject};
use tidemark_metrics::sweep::SweepFigures;
use tidemark_metrics::sweep::shown::ShownFigures;
use tidemark_stats::words::percent;
use tidemark_verdict::Chance;

/// The share of operations that failed, given the share that succeeded. `None` if it is below 1%, and so too small to distort a p99.
pub(crate) fn notable_failures(availability: Option<f64>) -> Option<f64> {
    let failed = availability.map(|succeeded| 1.0 - succeeded);
    failed.filter(|failed| *failed >= NOTABLE)
}

/// A remark like "(78% failed)" to show beside a cell's value of `figure`. The share is that of the reads beside a latency of reads, and
/// that of the writes beside one of writes. Empty unless `figure` is the first such latency among the `shown` figures, and the share is at
/// least 1%. Also empty if the availability is shown anyway.
pub(crate) fn failures_beside(
    figures: &SweepFigures,
    cell: usize,
    figure: &FigureDefinition<'_>,
    shown: &[FigureDefinition<'_>],
) -> String {
    let successes = successes_of(figure);
    let first_alike = shown
        .iter()
        .filter(is_latency)
        .find(|other| successes_of(other) == successes);
    let failed = failures(figures, cell, successes);
    let shows_failures = (shown.iter()).any(|other| other.subject() == Subject::Availability);
    let Some(failed) = failed.filter(|_| first_alike == Some(figure) && !shows_failures) else {
        return String::new();
    };
    // The share is that of the whole run, even if the latency is only that of a phase or a site.
    match figure.phase().or(figure.site()) {
        Some(_) => format!("({} failed overall)", percent(failed)),
        None => format!("({} failed)", percent(failed)),
    }
}

/// Returns the sentences that explain the latencies in a table of these cells and the `shown` figures, for its legend.
pub(crate) fn legend(
    figures: &ShownFigures<'_>,
    cells: &[usize],
    shown: &[FigureDefinition<'_>],
) -> Vec<String> {
    let cells = || cells.iter().copied();
    let mut sentences = Vec::new();
    let latencies = shown.iter().filter(is_latency);
    let has_failures =
        |latency| cells().any(|cell| failures(figures, cell, successes_of(latency)).is_some());
    // The legend of a doubt says what its figure leaves out.
    let is_in_doubt = |latency: &FigureDefinition<'_>| {
        cells().any(|cell| figures.doubt(cell, latency.name).is_some())
    };
    if latencies.clone().any(has_failures) && !latencies.clone().any(is_in_doubt) {
        sentences.push("A latency leaves out the reads or writes that failed.".to_owned());
    }
    sentences
}

/// The share of operations that failed in a cell, if it is notable. `successes` names the figure for the share that succeeded.
fn failures(figures: &SweepFigures, cell: usize, successes: &str) -> Option<f64> {
    notable_failures(figures.figure(cell, successes)?.value)
}

/// The name of the figure for the share of successes among the operations that a latency is about.
fn successes_of(latency: &FigureDefinition<'_>) -> &'static str {
    match latency.chance() {
        Chance::AnsweredRead | Chance::AnsweredMultiKeyRead | Chance::ReadRequest => READS,
        _ => WRITES,
    }
}

fn is_latency(figure: &&FigureDefinition<'_>) -> bool {
    figure.subject() == Subject::Latency
}

const READS: &str = "reads_available";
const WRITES: &str = "writes_available";
/// A latency gets a remark about failed operations if at least this share of operations failed. Latencies leave failed operations out, so
/// with 1% of failures the p99 says nothing about the slowest 1%.
const NOTABLE: f64 = 0.01;
