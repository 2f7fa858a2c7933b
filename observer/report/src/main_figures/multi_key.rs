//! The main figures of a run with reads or writes of several keys.

use super::service::{interval, latency_row, share_row};
use super::{MainFigure, Topic};
use crate::causes;
use crate::values::RunValues;
use tidemark_core::event::{OperationKind, Outcome};
use tidemark_metrics::measured::{AnomalyFigures, Figures, LEFT_OUT};
use tidemark_metrics::metric::multi_key::{FRACTURED, PARTIAL, READ_LATENCY, WRITE_LATENCY};
use tidemark_metrics::multi_key::ReadAnomaly;
use tidemark_metrics::sweep::doubt::Doubts;
use tidemark_stats::words::counted;

/// The row for multi-key operations that succeeded for only some of their keys. `None` if there were none.
pub(super) fn partial_successes(figures: &Figures) -> Option<MainFigure> {
    let partial = figures.rate(PARTIAL).filter(|partial| partial.count > 0)?;
    Some(share_row(
        Topic::PartialSuccesses,
        partial,
        "multi-key operations",
        "failed for only some keys",
    ))
}

/// A row for fractured reads, and one for the reads that were not a causal snapshot.
pub(super) fn anomalies(figures: &Figures) -> Vec<MainFigure> {
    let Some(multi_key) = &figures.multi_key else {
        return Vec::new();
    };
    let selection = figures.selection.as_ref();
    if selection.is_some_and(|selection| !selection.includes(FRACTURED)) {
        return vec![MainFigure::new(Topic::FracturedReads, "unknown", LEFT_OUT)];
    }
    let anomalies = multi_key.anomalies.iter();
    anomalies
        .map(|details| anomaly_row(figures, details))
        .collect()
}

/// The report's rows for the latencies of multi-key reads and writes. A row is left out if all reads, or all writes, had several keys,
/// because it would then repeat the ordinary row for read or write latency.
pub(super) fn latencies(figures: &Figures, doubts: &Doubts) -> impl Iterator<Item = MainFigure> {
    let kinds = [
        (OperationKind::Get, READ_LATENCY, Topic::MultiKeyReadLatency),
        (
            OperationKind::Put,
            WRITE_LATENCY,
            Topic::MultiKeyWriteLatency,
        ),
    ];
    kinds.into_iter().filter_map(|(kind, distribution, topic)| {
        let mean = format!("{distribution}_mean_ms");
        let mut all = figures
            .latency
            .iter()
            .filter(|all| all.kind == kind && all.outcome == Outcome::Ok);
        let has_others =
            all.any(|all| figures.observations(&all.mean()) > figures.observations(&mean));
        latency_row(topic, &mean, RunValues { figures, doubts }).filter(|_| has_others)
    })
}

fn anomaly_row(figures: &Figures, details: &AnomalyFigures) -> MainFigure {
    let (topic, what) = match details.anomaly {
        ReadAnomaly::Fractured => (Topic::FracturedReads, "saw only a part of a write"),
        ReadAnomaly::NonSnapshot => (Topic::NonSnapshotReads, "saw a write without its cause"),
    };
    let Some(reads) = figures.rate(details.anomaly.figure()) else {
        return MainFigure::new(topic, "unknown", "no multi-key read could be judged");
    };
    if details.chances == 0 {
        return MainFigure::new(topic, "untested", causes::no_chance_of(details.anomaly));
    }
    let mut row = share_row(topic, reads, "multi-key reads", what);
    row.details.extend(causes::of_anomalies(&details.causes));
    // With many keys, few reads meet two keys of one write, and a small share then says little about the store.
    if details.anomaly == ReadAnomaly::Fractured && details.chances < reads.of {
        row.details.push(format!(
            "{} could have been fractured",
            counted(details.chances, "reads")
        ));
    }
    row.details.extend(interval(reads));
    row
}
