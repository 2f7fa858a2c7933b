//! The figures of the clients' requests: how many succeeded, how long they took, and why the others failed.

use super::{Catalog, GOODPUT, READ_LATENCY, WRITE_LATENCY};
use crate::cause::{FailureCause, FailureReason};
use crate::definition::Direction::{HigherIsBetter, LowerIsBetter, Neutral, SizeOf};
use crate::definition::Quantity::{Count, Milliseconds, PerSecond, Points, Share};
use crate::definition::{
    Basis, Events, Exemption, FigureDefinition as Figure, Flaw, Numbering, OptionalMetric, Subject,
    TimelineExtent,
};
use tidemark_core::event::DetailLevel;
use tidemark_verdict::{Chance, ObservationKind};

pub(super) fn define(catalog: &mut Catalog) {
    for rate in RATES {
        catalog.add(rate.per_phase().over_time(TimelineExtent::Load));
    }
    for availability in AVAILABILITIES {
        catalog.add(availability.per_phase().over_time(TimelineExtent::Load));
    }
    for side in SIDES {
        catalog.add(side.numbered_by(Numbering::Side));
    }
    for latency in LATENCIES {
        catalog.add_histogram(latency.per_phase());
    }
    for cause in FailureCause::ALL {
        let label = format!("failures by cause: {}", cause.words()).leak();
        catalog.add(
            Figure::new(
                cause.figure().leak(),
                label,
                Subject::Requests,
                Count,
                LowerIsBetter,
                FAILURES,
            )
            .exempt(&[Exemption::NODE_REPORTS]),
        );
    }
    let label = "failures whose cause is only likely";
    catalog.add(
        Figure::new(
            FailureReason::LIKELY,
            label,
            Subject::Requests,
            Count,
            LowerIsBetter,
            FAILURES,
        )
        .exempt(&[Exemption::NODE_REPORTS]),
    );
}

#[rustfmt::skip]
const RATES: [Figure<'static>; 4] = [
    Figure::new(GOODPUT, "goodput", Subject::Throughput, PerSecond, HigherIsBetter, LOAD)
        .means("operations that succeeded before their client gave up; the same as the served load"),
    Figure::new("offered_load", "offered load", Subject::Requests, PerSecond, Neutral, LOAD)
        .means("operations that the workload asked for; a scan counts as one, and so does a write with the read before it"),
    Figure::new("served_load", "served load", Subject::Throughput, PerSecond, HigherIsBetter, LOAD)
        .means("the part of the offered load that succeeded, at the time of its last answer"),
    Figure::new("attempts_per_second", "attempts per second", Subject::Requests, PerSecond, Neutral, LOAD)
        .means("requests that clients sent, with retries, at the time when their operation began"),
];

#[rustfmt::skip]
const AVAILABILITIES: [Figure<'static>; 3] = [
    Figure::new("availability", "availability", Subject::Availability, Share, HigherIsBetter, OUTCOMES)
        .per_site()
        .means("the share of operations that succeeded"),
    Figure::new("reads_available", "successful reads", Subject::Availability, Share, HigherIsBetter, READ_OUTCOMES),
    Figure::new("writes_available", "successful writes", Subject::Availability, Share, HigherIsBetter, WRITE_OUTCOMES),
];

#[rustfmt::skip]
const SIDES: [Figure<'static>; 6] = [
    Figure::new("side_N_available", "available on side N", Subject::Availability, Share, HigherIsBetter, OUTCOMES),
    Figure::new("side_N_undetected_available", "available before detection on side N", Subject::Availability, Share, HigherIsBetter, OUTCOMES),
    Figure::new("side_N_detected_available", "available after detection on side N", Subject::Availability, Share, HigherIsBetter, OUTCOMES),
    Figure::new("side_N_placed", "expected availability on side N", Subject::Requests, Share, HigherIsBetter, LOAD),
    Figure::new("side_N_excess", "available on side N, minus expected", Subject::Requests, Points, Neutral, OUTCOMES),
    Figure::new("side_N_undetected_excess", "measured minus expected availability on side N, before detection", Subject::Requests, Points, Neutral, OUTCOMES),
];

#[rustfmt::skip]
const LATENCIES: [Figure<'static>; 9] = [
    Figure::new(READ_LATENCY, "read latency", Subject::Latency, Milliseconds, LowerIsBetter, READ_TIMES)
        .over_time(TimelineExtent::Load).per_site().means(OF_SUCCESSES),
    Figure::new("latency_get_failed", "failed read latency", Subject::Latency, Milliseconds, SizeOf(FAILURE), FAILED_READ_TIMES),
    Figure::new("latency_get_unknown", "unknown read latency", Subject::Latency, Milliseconds, SizeOf(FAILURE), FAILED_READ_TIMES)
        .exempt(&[Exemption::STATE_AT_END]),
    Figure::new(WRITE_LATENCY, "write latency", Subject::Latency, Milliseconds, LowerIsBetter, WRITE_TIMES)
        .over_time(TimelineExtent::Load).per_site().means(OF_SUCCESSES),
    Figure::new("latency_put_failed", "failed write latency", Subject::Latency, Milliseconds, SizeOf(FAILURE), FAILED_WRITE_TIMES),
    Figure::new("latency_put_unknown", "unknown write latency", Subject::Latency, Milliseconds, SizeOf(FAILURE), FAILED_WRITE_TIMES)
        .exempt(&[Exemption::STATE_AT_END]),
    Figure::new("latency_delete_ok", "delete latency", Subject::Latency, Milliseconds, LowerIsBetter, DELETE_TIMES)
        .over_time(TimelineExtent::Load).means(OF_SUCCESSES),
    Figure::new("latency_delete_failed", "failed delete latency", Subject::Latency, Milliseconds, SizeOf(FAILURE), FAILED_WRITE_TIMES),
    Figure::new("latency_delete_unknown", "unknown delete latency", Subject::Latency, Milliseconds, SizeOf(FAILURE), FAILED_WRITE_TIMES)
        .exempt(&[Exemption::STATE_AT_END]),
];

const OF_SUCCESSES: &str =
    "latency of successful operations, measured from their scheduled start and pooled across seeds";

pub(crate) const FAILURE: Flaw = Flaw {
    indicator: "availability",
    flawless_value: 1.0,
    absence: "no operation failed",
};

/// What the figures about the clients' load are computed from: the requests that clients sent.
pub(crate) const LOAD: &Basis = &Basis {
    evidence: Chance::Request,
    events: Events::OPERATIONS,
    missing: &[ObservationKind::Request],
};
/// The requests of which a run cannot say whether they would have succeeded.
pub(super) const UNKNOWN_OUTCOMES: &[ObservationKind] = &[
    ObservationKind::Request,
    ObservationKind::UnsentRequest,
    ObservationKind::OpenOperation,
    ObservationKind::InvalidRequest,
];
/// What the figures about the success of requests are computed from, and which missing observations could change them.
pub(crate) const OUTCOMES: &Basis = &Basis {
    evidence: Chance::Request,
    events: Events::OPERATIONS,
    missing: UNKNOWN_OUTCOMES,
};
const READ_OUTCOMES: &Basis = &Basis {
    evidence: Chance::ReadRequest,
    events: Events::OPERATIONS,
    missing: UNKNOWN_OUTCOMES,
};
const WRITE_OUTCOMES: &Basis = &Basis {
    evidence: Chance::WriteRequest,
    events: Events::OPERATIONS,
    missing: UNKNOWN_OUTCOMES,
};
/// What the figures about the causes of failed requests are computed from. A run that records fewer events counts the same failures, but is
/// less certain of their causes.
const FAILURES: &Basis = &Basis {
    evidence: Chance::Request,
    events: Events {
        least: DetailLevel::None,
        exact: DetailLevel::All,
        metric: Some(OptionalMetric::Failures),
    },
    missing: UNKNOWN_OUTCOMES,
};
const READ_TIMES: &Basis = &Basis {
    evidence: Chance::AnsweredRead,
    events: Events::OPERATIONS,
    missing: &[
        ObservationKind::Request,
        ObservationKind::ReadLatency,
        ObservationKind::MultiKeyReadLatency,
        ObservationKind::UnsentRequest,
    ],
};
const WRITE_TIMES: &Basis = &Basis {
    evidence: Chance::AcknowledgedWrite,
    events: Events::OPERATIONS,
    missing: &[
        ObservationKind::Request,
        ObservationKind::WriteLatency,
        ObservationKind::MultiKeyWriteLatency,
        ObservationKind::UnsentRequest,
    ],
};
const DELETE_TIMES: &Basis = &Basis {
    evidence: Chance::AcknowledgedDelete,
    events: Events::OPERATIONS,
    missing: &[
        ObservationKind::Request,
        ObservationKind::DeleteLatency,
        ObservationKind::UnsentRequest,
    ],
};
const FAILED_READ_TIMES: &Basis = &Basis {
    evidence: Chance::ReadRequest,
    events: Events::OPERATIONS,
    missing: UNKNOWN_OUTCOMES,
};
const FAILED_WRITE_TIMES: &Basis = &Basis {
    evidence: Chance::WriteRequest,
    events: Events::OPERATIONS,
    missing: UNKNOWN_OUTCOMES,
};
