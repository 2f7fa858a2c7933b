//! The figures of what became of acknowledged writes: whether the store kept them, and when reads found them.

use super::freshness::STALE_READ;
use super::{Catalog, LOST_WRITES};
use crate::definition::Direction::{HigherIsBetter, LowerIsBetter, Neutral, SizeOf};
use crate::definition::Quantity::{Count, Milliseconds, Share};
use crate::definition::{Basis, Events, Exemption, FigureDefinition as Figure, Flaw, Subject};
use tidemark_verdict::{Chance, ObservationKind};

pub(super) fn define(catalog: &mut Catalog) {
    for figure in ANOMALIES.into_iter().chain(OTHERS) {
        catalog.add(figure);
    }
    for time in TIMES {
        catalog.add_distribution(time);
    }
}

#[rustfmt::skip]
const ANOMALIES: [Figure<'static>; 5] = [
    Figure::new(LOST_WRITES, "lost acknowledged writes", Subject::LostWrites, Share, LowerIsBetter, SURVIVAL)
        .exempt(&[Exemption::CAN_BEGIN_LATER])
        .means("writes that no node holds at the end, not even in a hint, and that no later write replaced; an append replaces nothing"),
    Figure::new("lost_with_storage", "writes lost with a node's storage", Subject::Anomaly, Share, LowerIsBetter, SURVIVAL)
        .exempt(&[Exemption::CAN_BEGIN_LATER, Exemption::NODE_REPORTS]),
    Figure::new("lost_updates", "lost updates", Subject::Anomaly, Share, LowerIsBetter, UPDATES),
    Figure::new("writes_stale", "writes that a read missed", Subject::Anomaly, Count, LowerIsBetter, LATER_READS),
    Figure::new("writes_lost", "writes that the last reads missed", Subject::Anomaly, Count, LowerIsBetter, LAST_READS),
];

#[rustfmt::skip]
const OTHERS: [Figure<'static>; 3] = [
    Figure::new("overwritten_unseen", "writes overwritten by clients that had not seen them", Subject::Writes, Share, LowerIsBetter, SURVIVAL)
        .exempt(&[Exemption::CAN_BEGIN_LATER, Exemption::NODE_REPORTS]),
    Figure::new("writes_stable", "writes that no read missed", Subject::Reads, Count, HigherIsBetter, LATER_READS),
    Figure::new("writes_never_read", "writes never read", Subject::Writes, Count, Neutral, ACKNOWLEDGEMENTS),
];

#[rustfmt::skip]
const TIMES: [Figure<'static>; 3] = [
    Figure::new("stable_latency", "time until a write is stable", Subject::Reads, Milliseconds, LowerIsBetter, WINDOWS),
    Figure::new("lost_latency", "time until a write is lost", Subject::Anomaly, Milliseconds, SizeOf(LOST_WRITE), LAST_READS),
    Figure::new("inconsistency_window", "inconsistency window", Subject::Reads, Milliseconds, SizeOf(STALE_READ), WINDOWS),
];

const LOST_WRITE: Flaw = Flaw {
    indicator: "writes_lost",
    flawless_value: 0.0,
    absence: "no write was lost",
};

/// The basis of figures about whether the nodes still hold the acknowledged writes at the end of the run.
pub(crate) const SURVIVAL: &Basis = &Basis {
    evidence: Chance::ReadBackWrite,
    events: Events::ARRIVALS,
    missing: &[
        ObservationKind::WriteSurvival,
        ObservationKind::FinalContents,
    ],
};
/// The events and observations needed for figures about whether the last read of each key found the acknowledged writes. A later write can
/// hide a loss from that read.
pub(crate) const LAST_READS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[
        ObservationKind::ReadFreshness,
        ObservationKind::LastRead,
        ObservationKind::WriteSurvival,
    ],
};
/// The events and observations needed for figures about whether any later read missed a write.
const LATER_READS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[ObservationKind::ReadFreshness],
};
const UPDATES: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[ObservationKind::ReadFreshness, ObservationKind::LostUpdate],
};
/// The events and observations needed for figures about inconsistency windows: for how long reads kept missing a write.
const WINDOWS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[
        ObservationKind::ReadFreshness,
        ObservationKind::InconsistencyWindow,
    ],
};
const ACKNOWLEDGEMENTS: &Basis = &Basis {
    evidence: Chance::AcknowledgedWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[],
};
