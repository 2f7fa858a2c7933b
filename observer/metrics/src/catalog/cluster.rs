//! The figures of the cluster itself: its traffic, its failure detection, its changes of members, and the quality of its history.

use super::Catalog;
use crate::definition::Direction::{HigherIsBetter, LowerIsBetter, Neutral, SizeOf};
use crate::definition::Quantity::{
    Bytes, Count, Milliseconds, PerMinute, PerSecond, Ratio, Seconds, Share,
};
use crate::definition::{
    Basis, Events, Exemption, FigureDefinition as Figure, Flaw, Subject, TimelineExtent,
};
use tidemark_verdict::{Chance, ObservationKind};

pub(super) fn define(catalog: &mut Catalog) {
    for traffic in TRAFFIC {
        catalog.add(traffic.per_phase());
    }
    for figure in DETECTION {
        catalog.add(figure.exempt(&[Exemption::NODE_REPORTS]));
    }
    for figure in MEMBERS.into_iter().chain(HISTORY) {
        catalog.add(figure);
    }
    for time in POOLED_TIMES {
        catalog.add_histogram(time.exempt(&[Exemption::NODE_REPORTS]));
    }
    for time in DETECTION_TIMES {
        catalog.add_distribution(time.exempt(&[Exemption::NODE_REPORTS]));
    }
    for leg in ["W", "A", "R", "S"] {
        let stem = format!("leg_{}", leg.to_lowercase()).leak();
        let label = format!("delay of leg {leg}").leak();
        catalog.add_distribution(
            Figure::new(
                stem,
                label,
                Subject::Cluster,
                Milliseconds,
                LowerIsBetter,
                MESSAGES,
            )
            .exempt(&[Exemption::ALL_MESSAGES, Exemption::NODE_REPORTS]),
        );
    }
}

#[rustfmt::skip]
const TRAFFIC: [Figure<'static>; 5] = [
    Figure::new("messages", "messages", Subject::Cluster, Count, LowerIsBetter, MESSAGES)
        .exempt(&[Exemption::GROWS]),
    Figure::new("messages_per_second", "messages per second", Subject::Cluster, PerSecond, LowerIsBetter, MESSAGES)
        .over_time(TimelineExtent::Run),
    Figure::new("bytes_per_second", "bytes per second", Subject::Cluster, PerSecond, LowerIsBetter, MESSAGES)
        .over_time(TimelineExtent::Run),
    Figure::new("messages_touched", "messages touched by a fault", Subject::Cluster, Count, Neutral, NODE_REPORTS),
    Figure::new("operations_touched", "operations touched by a fault", Subject::Requests, Count, Neutral, MESSAGES_OF_REQUESTS),
];

#[rustfmt::skip]
const DETECTION: [Figure<'static>; 5] = [
    Figure::new("crashes_detected", "crashes detected", Subject::Cluster, Share, HigherIsBetter, NODE_REPORTS),
    Figure::new("false_positives_per_minute", "false positives per minute", Subject::Cluster, PerMinute, LowerIsBetter, NODE_REPORTS)
        .means("how often a node declared another down although it was up"),
    Figure::new("false_suspicions_per_minute", "false suspicions per minute", Subject::Cluster, PerMinute, LowerIsBetter, NODE_REPORTS),
    Figure::new("false_probes_per_minute", "failed probes of nodes that are up, per minute", Subject::Cluster, PerMinute, LowerIsBetter, NODE_REPORTS),
    Figure::new("time_to_failed_probe_whole_s", "time to the first failed probe, in whole seconds", Subject::Recovery, Seconds, LowerIsBetter, FAILED_PROBES),
];

#[rustfmt::skip]
const POOLED_TIMES: [Figure<'static>; 2] = [
    Figure::new("time_to_detect", "detection time", Subject::Recovery, Milliseconds, LowerIsBetter, DETECTIONS)
        .means("time from a node's crash until another node marks it down"),
    Figure::new("false_positive", "false positive duration", Subject::Recovery, Milliseconds, SizeOf(FALSE_POSITIVE), FALSE_POSITIVES)
        .means("for how long a running node stayed marked down; the time until a restart is noticed does not count"),
];

#[rustfmt::skip]
const DETECTION_TIMES: [Figure<'static>; 3] = [
    Figure::new("time_to_detect_first", "time until the first node detects a crash", Subject::Recovery, Milliseconds, LowerIsBetter, FIRST_DETECTIONS),
    Figure::new("time_to_detect_all", "time until all nodes detect a crash", Subject::Recovery, Milliseconds, LowerIsBetter, DETECTIONS),
    Figure::new("time_to_failed_probe", "time to the first failed probe", Subject::Recovery, Milliseconds, LowerIsBetter, FAILED_PROBES),
];

#[rustfmt::skip]
const MEMBERS: [Figure<'static>; 7] = [
    Figure::new("member_changes", "completed membership changes", Subject::Cluster, Count, Neutral, OWN_REPORTS),
    Figure::new("member_change_s_max", "longest membership change", Subject::Recovery, Seconds, LowerIsBetter, MEMBERSHIP_CHANGES),
    Figure::new("copies_moved", "copies moved, per copy stored", Subject::Cluster, Ratio, LowerIsBetter, STORED)
        .exempt(&[Exemption::GROWS, Exemption::NODE_REPORTS]),
    Figure::new("copies_moved_ideal", "fewest copies to move, per copy stored", Subject::Cluster, Ratio, Neutral, STORED),
    Figure::new("copies_moved_over_ideal", "copies moved, as a multiple of the fewest", Subject::Cluster, Ratio, LowerIsBetter, STORED)
        .exempt(&[Exemption::GROWS, Exemption::NODE_REPORTS]),
    Figure::new("handed_over_keys", "keys handed over", Subject::Cluster, Count, Neutral, NODE_REPORTS),
    Figure::new("handed_over_bytes", "bytes handed over", Subject::Cluster, Bytes, Neutral, NODE_REPORTS),
];

#[rustfmt::skip]
const HISTORY: [Figure<'static>; 3] = [
    Figure::new("events_missing", "events missing from the history", Subject::Cluster, Count, LowerIsBetter, OWN_REPORTS),
    Figure::new("clock_error_ms", "clock error between clients", Subject::Cluster, Milliseconds, LowerIsBetter, OWN_REPORTS),
    Figure::new("clock_bound_ms", "largest bound on a clock's error", Subject::Cluster, Milliseconds, LowerIsBetter, OWN_REPORTS),
];

const FALSE_POSITIVE: Flaw = Flaw {
    indicator: "false_positives_per_minute",
    flawless_value: 0.0,
    absence: "no running node was declared down",
};

/// The basis of figures that need no optional events, such as those of planned membership changes and of a strategy's counters.
pub(super) const OWN_REPORTS: &Basis = &Basis {
    evidence: Chance::Event,
    events: Events::OPERATIONS,
    missing: &[],
};
/// Marks a figure as computed from the events about faults, and about what nodes believe of each other.
pub(crate) const NODE_REPORTS: &Basis = &Basis {
    evidence: Chance::Event,
    events: Events::FAULTS,
    missing: &[],
};
/// The basis of figures about how long each node took to detect each crash.
const DETECTIONS: &Basis = &Basis {
    evidence: Chance::Event,
    events: Events::FAULTS,
    missing: &[ObservationKind::CrashDetection],
};
const FIRST_DETECTIONS: &Basis = &Basis {
    evidence: Chance::Event,
    events: Events::FAULTS,
    missing: &[ObservationKind::FirstCrashDetection],
};
const FAILED_PROBES: &Basis = &Basis {
    evidence: Chance::Event,
    events: Events::FAULTS,
    missing: &[ObservationKind::FailedProbe],
};
const FALSE_POSITIVES: &Basis = &Basis {
    evidence: Chance::Event,
    events: Events::FAULTS,
    missing: &[ObservationKind::FalsePositive],
};
const MEMBERSHIP_CHANGES: &Basis = &Basis {
    evidence: Chance::Event,
    events: Events::OPERATIONS,
    missing: &[ObservationKind::MembershipChange],
};
/// The basis of figures computed from what replicas store, and from what their repairs do.
pub(crate) const STORED: &Basis = &Basis {
    evidence: Chance::Event,
    events: Events::ARRIVALS,
    missing: &[],
};
/// Marks a figure as computed from all messages, whatever their purpose.
pub(crate) const MESSAGES: &Basis = &Basis {
    evidence: Chance::Event,
    events: Events::ALL,
    missing: &[],
};
/// Marks a figure as computed from the messages that client requests cause.
pub(crate) const MESSAGES_OF_REQUESTS: &Basis = &Basis {
    evidence: Chance::Request,
    events: Events::ALL,
    missing: &[],
};
