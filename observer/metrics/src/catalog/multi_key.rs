//! The figures that only runs with reads or writes of several keys have.

use super::Catalog;
use super::requests::UNKNOWN_OUTCOMES;
use crate::definition::Direction::{HigherIsBetter, LowerIsBetter};
use crate::definition::Quantity::{Milliseconds, Share};
use crate::definition::{
    Basis, Events, FigureDefinition as Figure, OptionalMetric, Subject, TimelineExtent,
};
use crate::multi_key::ReadAnomaly;
use tidemark_verdict::{Chance, ObservationKind};

impl ReadAnomaly {
    /// The name of the figure that reports what share of reads have this anomaly.
    #[must_use]
    pub const fn figure(self) -> &'static str {
        match self {
            Self::Fractured => FRACTURED,
            Self::NonSnapshot => NON_SNAPSHOT,
        }
    }

    /// The kind of read that could have had this anomaly. If a plan sets a goal for the anomaly, that goal is judged only if the run had
    /// such reads.
    #[must_use]
    pub const fn chance(self) -> Chance {
        match self {
            Self::Fractured => ATOMICITY.evidence,
            Self::NonSnapshot => SNAPSHOTS.evidence,
        }
    }
}

/// True if the report of a sweep shows this figure whenever it has a value.
#[must_use]
pub fn is_shown_if_measured(figure: &Figure<'_>) -> bool {
    let shown = [
        FRACTURED,
        NON_SNAPSHOT,
        AVAILABILITY,
        PARTIAL,
        READ_LATENCY,
        WRITE_LATENCY,
    ];
    shown.contains(&figure.stem())
}

pub(super) fn define(catalog: &mut Catalog) {
    for share in SHARES {
        catalog.add(share.per_phase());
    }
    for latency in LATENCIES {
        let meaning = "latency of the multi-key operations that succeeded for all keys, from their scheduled start";
        catalog.add_histogram(latency.means(meaning).per_phase());
    }
}

/// The definitions of the multi-key figures that are shares, such as the share of fractured reads.
#[rustfmt::skip]
pub const SHARES: [Figure<'static>; 5] = [
    Figure::new(FRACTURED, "fractured reads", Subject::Anomaly, Share, LowerIsBetter, ATOMICITY)
        .over_time(TimelineExtent::Load)
        .means("share of answered multi-key reads that returned one key from a write, and an older version for another key of that write"),
    Figure::new(NON_SNAPSHOT, "non-snapshot reads", Subject::Anomaly, Share, LowerIsBetter, SNAPSHOTS)
        .over_time(TimelineExtent::Load)
        .means("share of answered multi-key reads that returned a version, but missed a write of another key on which that version depends"),
    Figure::new(UNJUDGED, "unjudged multi-key reads", Subject::Reads, Share, LowerIsBetter, ANSWERED_READS)
        .means("share of answered multi-key reads that the fractured or the non-snapshot reads leave out, because writes are unknown or no longer in memory"),
    Figure::new(AVAILABILITY, "multi-key availability", Subject::Availability, Share, HigherIsBetter, OUTCOMES)
        .means("share of multi-key operations that succeeded for all their keys"),
    Figure::new(PARTIAL, "partial successes", Subject::Requests, Share, LowerIsBetter, OUTCOMES)
        .means("share of multi-key operations that succeeded for some of their keys, but not for all"),
];

#[rustfmt::skip]
const LATENCIES: [Figure<'static>; 2] = [
    Figure::new(READ_LATENCY, "multi-key read latency", Subject::Latency, Milliseconds, LowerIsBetter, READ_TIMES),
    Figure::new(WRITE_LATENCY, "multi-key write latency", Subject::Latency, Milliseconds, LowerIsBetter, WRITE_TIMES),
];

const ATOMICITY: &Basis = &Basis {
    evidence: Chance::ReadOfMultiKeyWrite,
    events: Events::operations_for(OptionalMetric::MultiKeyReads),
    missing: &[ObservationKind::ReadAtomicity],
};
const SNAPSHOTS: &Basis = &Basis {
    evidence: Chance::ReadOfDependentWrite,
    events: Events::operations_for(OptionalMetric::MultiKeyReads),
    missing: &[ObservationKind::CausalSnapshot],
};
const ANSWERED_READS: &Basis = &Basis {
    evidence: Chance::AnsweredMultiKeyRead,
    events: Events::operations_for(OptionalMetric::MultiKeyReads),
    missing: &[],
};
const OUTCOMES: &Basis = &Basis {
    evidence: Chance::MultiKeyRequest,
    events: Events::OPERATIONS,
    missing: UNKNOWN_OUTCOMES,
};
const READ_TIMES: &Basis = &Basis {
    evidence: Chance::AnsweredMultiKeyRead,
    events: Events::OPERATIONS,
    missing: &[
        ObservationKind::Request,
        ObservationKind::MultiKeyReadLatency,
        ObservationKind::UnsentRequest,
    ],
};
const WRITE_TIMES: &Basis = &Basis {
    evidence: Chance::AcknowledgedMultiKeyWrite,
    events: Events::OPERATIONS,
    missing: &[
        ObservationKind::Request,
        ObservationKind::MultiKeyWriteLatency,
        ObservationKind::UnsentRequest,
    ],
};

pub const FRACTURED: &str = "fractured_reads";
pub const NON_SNAPSHOT: &str = "non_snapshot_reads";
pub const UNJUDGED: &str = "unjudged_multi_key_reads";
pub const AVAILABILITY: &str = "multi_key_availability";
pub const PARTIAL: &str = "multi_key_partial";
/// The distribution of the latencies of reads that succeeded for all their keys.
pub const READ_LATENCY: &str = "latency_multi_get_ok";
/// The distribution of the latencies of writes that succeeded for all their keys.
pub const WRITE_LATENCY: &str = "latency_multi_put_ok";
/// A note for the summary of a run. It explains how reads and writes of several keys are counted.
pub const HOW_KEYS_COUNT: &str = "A read or write of several keys counts as one operation, which succeeds only if all its keys do. Stale \
     reads, lost writes, siblings and session guarantees count each key.";
