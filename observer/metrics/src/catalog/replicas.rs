//! The figures of the replicas: when writes reached them, for how long they differed, and what repaired them.

use super::Catalog;
use super::cluster::{MESSAGES, STORED};
use crate::definition::Direction::{LowerIsBetter, Neutral, SizeOf};
use crate::definition::Quantity::{Bytes, Count, Level, Milliseconds, Seconds, Share};
use crate::definition::{
    Basis, EACH_REPLICA, Events, Exemption, FigureDefinition as Figure, Flaw, Numbering, Subject,
    TimelineExtent,
};
use tidemark_verdict::{Chance, ObservationKind};

pub(super) fn define(catalog: &mut Catalog) {
    for figure in CONVERGENCE.into_iter().chain(REPAIR) {
        catalog.add(figure);
    }
    for (stem, mechanism) in MECHANISMS {
        let mut add = |what, label: String, quantity, basis| {
            let name = format!("{stem}_repair_{what}").leak();
            catalog.add(Figure::new(
                name,
                label.leak(),
                Subject::Replicas,
                quantity,
                Neutral,
                basis,
            ));
        };
        add("bytes", format!("{mechanism} bytes"), Bytes, MESSAGES);
        add("messages", format!("{mechanism} messages"), Count, MESSAGES);
        add(
            "mended",
            format!("copies mended by {mechanism}"),
            Count,
            STORED,
        );
    }
    catalog.add_histogram(REMOTE_VISIBILITY);
    for time in TIMES {
        catalog.add_distribution(time);
    }
}

#[rustfmt::skip]
const CONVERGENCE: [Figure<'static>; 8] = [
    Figure::new("keys_diverged", "diverged keys", Subject::Replicas, Level, LowerIsBetter, CONTENTS)
        .exempt(&[Exemption::NODE_REPORTS])
        .over_time(TimelineExtent::Run).per_phase(),
    Figure::new("keys_diverged_at_heal", "keys whose replicas differ when the load ends", Subject::Replicas, Count, LowerIsBetter, CONTENTS)
        .exempt(&[Exemption::NODE_REPORTS]),
    Figure::new("keys_diverged_at_end", "keys whose replicas differ at the end", Subject::Replicas, Count, LowerIsBetter, CONTENTS)
        .exempt(&[Exemption::STATE_AT_END]),
    Figure::new("converged_after_heal_s", "time to converge after the load", Subject::Replicas, Seconds, LowerIsBetter, AFTER_LOAD)
        .exempt(&[Exemption::CAN_BEGIN_LATER]),
    Figure::new("converged_after_partition_s", "time to converge after the partition", Subject::Replicas, Seconds, LowerIsBetter, AFTER_PARTITION)
        .exempt(&[Exemption::NODE_REPORTS])
        .means("how long all diverged keys took to converge after the last partition healed; later divergence is ignored"),
    Figure::new("content_divergence_open", "content divergences left at the end", Subject::Replicas, Count, LowerIsBetter, CONTENTS)
        .exempt(&[Exemption::STATE_AT_END, Exemption::NODE_REPORTS]),
    Figure::new("order_divergence_open", "order divergences left at the end", Subject::Replicas, Count, LowerIsBetter, CONTENTS)
        .exempt(&[Exemption::STATE_AT_END, Exemption::NODE_REPORTS]),
    Figure::new(REMOTE_NEVER_VISIBLE, "writes never visible in another site", Subject::Replicas, Share, LowerIsBetter, REMOTE_ARRIVALS)
        .exempt(&[Exemption::STATE_AT_END])
        .means("share of acknowledged writes that had not reached another site when the run ended, counted once for each other site; a later loss there does not count"),
];

#[rustfmt::skip]
const REPAIR: [Figure<'static>; 12] = [
    Figure::new("repairs_at_idle", "needless repair messages when idle", Subject::Replicas, Count, LowerIsBetter, MESSAGES)
        .exempt(&[Exemption::GROWS, Exemption::NODE_REPORTS]),
    Figure::new("sweep_keys_compared", "keys compared by anti-entropy, whole run", Subject::Replicas, Count, Neutral, STORED),
    Figure::new("sweep_keys_compared_after_heal", "keys compared by anti-entropy", Subject::Replicas, Count, Neutral, STORED),
    Figure::new("hints_waiting", "waiting hints", Subject::Replicas, Level, Neutral, STORED)
        .over_time(TimelineExtent::Run).per_phase(),
    Figure::new("hints_kept", "hints kept", Subject::Replicas, Count, Neutral, STORED),
    Figure::new("hints_delivered", "hints delivered", Subject::Replicas, Count, Neutral, STORED),
    Figure::new("hints_dropped", "hints dropped", Subject::Replicas, Count, LowerIsBetter, STORED)
        .exempt(&[Exemption::GROWS, Exemption::NODE_REPORTS]),
    Figure::new("hints_expired", "hints expired", Subject::Replicas, Count, LowerIsBetter, STORED)
        .exempt(&[Exemption::GROWS, Exemption::NODE_REPORTS]),
    Figure::new("hints_outstanding", "hints left at the end", Subject::Replicas, Count, LowerIsBetter, STORED)
        .exempt(&[Exemption::STATE_AT_END]),
    Figure::new("hints_merged", "hints merged into earlier ones", Subject::Replicas, Count, Neutral, STORED),
    Figure::new("hints_passed_on", "hints passed on or readdressed", Subject::Replicas, Count, Neutral, STORED),
    Figure::new("hints_lost", "hints lost with a node's storage", Subject::Replicas, Count, LowerIsBetter, STORED)
        .exempt(&[Exemption::GROWS, Exemption::NODE_REPORTS]),
];

/// For each repair mechanism: the stem of its figures' names, and its label.
const MECHANISMS: [(&str, &str); 4] = [
    ("read", "read repair"),
    ("hint", "hinted handoff"),
    ("sweep", "anti-entropy"),
    ("pull", "pull repair"),
];

#[rustfmt::skip]
const REMOTE_VISIBILITY: Figure<'static> = Figure::new(REMOTE_VISIBLE, "remote visibility", Subject::Visibility, Milliseconds, LowerIsBetter, REMOTE_ARRIVAL_TIMES)
    .means("time from a write's acknowledgement until a replica in another site holds it or a newer write; no value if too many writes never get there");

#[rustfmt::skip]
const TIMES: [Figure<'static>; 3] = [
    Figure::new("replication_lag_N", "lag of replica N", Subject::Replicas, Milliseconds, LowerIsBetter, LAGS)
        .exempt(&[Exemption::NODE_REPORTS])
        .numbered_by(Numbering::Replica)
        .means("time from a write's completion until this many replicas hold it"),
    Figure::new("content_divergence", "content divergence", Subject::Replicas, Milliseconds, SizeOf(DIVERGED_CONTENTS), CONTENT_DIVERGENCES)
        .exempt(&[Exemption::CAN_BEGIN_LATER, Exemption::NODE_REPORTS]),
    Figure::new("order_divergence", "order divergence", Subject::Replicas, Milliseconds, SizeOf(DIVERGED_ORDERS), ORDER_DIVERGENCES)
        .exempt(&[Exemption::CAN_BEGIN_LATER, Exemption::NODE_REPORTS]),
];

/// The name in `histograms.hlog` of the times until writes are visible in another site.
pub(crate) const REMOTE_VISIBLE: &str = "remote_visible";
/// The name of the share of writes that another site still lacks when the run ends.
pub(crate) const REMOTE_NEVER_VISIBLE: &str = "remote_never_visible";

const DIVERGED_CONTENTS: Flaw = Flaw {
    indicator: "content_divergence_open",
    flawless_value: 0.0,
    absence: "no replicas diverged",
};
const DIVERGED_ORDERS: Flaw = Flaw {
    indicator: "order_divergence_open",
    flawless_value: 0.0,
    absence: "no replicas diverged",
};

/// The basis of figures computed from what the replicas hold.
const CONTENTS: &Basis = &Basis {
    evidence: Chance::StoredKey,
    events: Events::ARRIVALS,
    missing: &[ObservationKind::FinalContents],
};
const AFTER_LOAD: &Basis = &Basis {
    evidence: Chance::StoredKey,
    events: Events::ARRIVALS,
    missing: &[
        ObservationKind::FinalContents,
        ObservationKind::ConvergenceAfterLoad,
    ],
};
const AFTER_PARTITION: &Basis = &Basis {
    evidence: Chance::StoredKey,
    events: Events::ARRIVALS,
    missing: &[
        ObservationKind::FinalContents,
        ObservationKind::ConvergenceAfterPartition,
    ],
};
const CONTENT_DIVERGENCES: &Basis = &Basis {
    evidence: Chance::StoredKey,
    events: Events::ARRIVALS,
    missing: &[
        ObservationKind::FinalContents,
        ObservationKind::ContentDivergence,
    ],
};
const ORDER_DIVERGENCES: &Basis = &Basis {
    evidence: Chance::StoredKey,
    events: Events::ARRIVALS,
    missing: &[
        ObservationKind::FinalContents,
        ObservationKind::OrderDivergence,
    ],
};
const LAGS: &Basis = &Basis {
    evidence: Chance::AcknowledgedWrite,
    events: Events::ARRIVALS,
    missing: &[EACH_REPLICA],
};
/// The basis of figures about when writes reached other sites. A write that never arrives counts as infinitely late, not as a missing
/// observation.
const REMOTE_ARRIVAL_TIMES: &Basis = &Basis {
    evidence: Chance::AcknowledgedWrite,
    events: Events::ARRIVALS,
    missing: &[ObservationKind::RemoteArrival],
};
const REMOTE_ARRIVALS: &Basis = &Basis {
    evidence: Chance::AcknowledgedWrite,
    events: Events::ARRIVALS,
    missing: &[],
};
