//! The figures of what reads returned: stale reads and their causes, freshness by age, session guarantees, linearizability and siblings.

use super::{Catalog, T_STAR};
use crate::cause::{Cause, RepairMechanism};
use crate::definition::Direction::{HigherIsBetter, LowerIsBetter, Neutral, SizeOf};
use crate::definition::Quantity::{Count, Milliseconds, Share};
use crate::definition::{
    Aggregation, Basis, Events, Exemption, FRESH_AFTER, FRESH_AT, FigureDefinition as Figure, Flaw,
    OptionalMetric, STATISTICS, Statistic, Subject, TimelineExtent,
};
use tidemark_core::event::DetailLevel;
use tidemark_core::registry::former_name;
use tidemark_history::VariantName;
use tidemark_verdict::{Chance, ObservationKind};

pub(super) fn define(catalog: &mut Catalog) {
    for figure in SINGLES {
        catalog.add(figure);
    }
    for staleness in STALENESS {
        catalog.add_histogram(staleness.per_phase());
    }
    for score in ATOMICITY_SCORES {
        catalog.add_distribution(score);
    }
    define_visibility(catalog);
    define_guarantees(catalog);
    define_causes(catalog);
}

/// Defines a figure such as `fresh_at_50ms` or `fresh_after_50ms` from its name: the share of reads that are fresh that long after a write.
/// `None` if `name` does not have this form.
pub(super) fn with_age(name: &str) -> Option<Figure<'_>> {
    let figure = if let Some(age) = name.strip_prefix(FRESH_AFTER) {
        let meaning = "share of fresh reads, among reads that began at least this long after the newest write completed";
        Figure {
            over_seeds: Aggregation::FreshAfter(age.parse().ok()?),
            ..Figure::new(
                FRESH_AFTER,
                "fresh after",
                Subject::Freshness,
                Share,
                HigherIsBetter,
                AGES_OF_READS,
            )
            .means(meaning)
        }
    } else {
        let age = name.strip_prefix(FRESH_AT)?;
        let meaning = "the share of reads that see a write this long after it completes";
        Figure {
            over_seeds: Aggregation::FreshAt(age.parse().ok()?),
            ..Figure::new(
                FRESH_AT,
                "fresh at",
                Subject::Freshness,
                Share,
                HigherIsBetter,
                ARRIVAL_TIMES,
            )
            .means(meaning)
        }
    };
    Some(Figure { name, ..figure })
}

/// Defines the t-visibilities: the times after a write from which a certain share of reads sees that write.
fn define_visibility(catalog: &mut Catalog) {
    // The maximum is left out, because no run can show the time from which all reads see a write. So is the mean, which depends on it.
    for statistic in STATISTICS {
        let Some(percentile) = statistic.percentile.filter(|_| statistic != Statistic::MAX) else {
            continue;
        };
        let visibility = |stem, label: String, basis| {
            let figure = Figure::new(
                stem,
                label.leak(),
                Subject::Visibility,
                Milliseconds,
                LowerIsBetter,
                basis,
            )
            .means("how long until a write is visible to this share of reads");
            Figure {
                name: figure.name_of(statistic.name).leak(),
                statistic: Some(statistic),
                ..figure
            }
        };
        let label = format!("t-visibility {}", statistic.label);
        catalog.add(visibility(
            "visible_by_reads",
            format!("{label}, by reads"),
            AGES_OF_READS,
        ));
        catalog.add(Figure {
            over_seeds: Aggregation::Quantile(T_STAR, percentile),
            ..visibility("visible", label, ARRIVAL_TIMES)
        });
    }
}

/// Defines, for each session guarantee, how many reads and sessions broke it, and how stale those reads were.
fn define_guarantees(catalog: &mut Catalog) {
    for (stem, guarantee) in GUARANTEES {
        let figure = |suffix, label: String, subject, quantity, direction| {
            let name = format!("{stem}_{suffix}").leak();
            Figure::new(name, label.leak(), subject, quantity, direction, SESSIONS)
        };
        let violations = format!("{guarantee} violations");
        let reads = figure(
            "broken",
            violations.clone(),
            Subject::Anomaly,
            Share,
            LowerIsBetter,
        );
        let sessions = figure(
            "sessions_broken",
            format!("sessions with {violations}"),
            Subject::Anomaly,
            Count,
            LowerIsBetter,
        );
        catalog.add(reads);
        catalog.add(sessions);

        let flaw = Flaw {
            indicator: reads.name,
            flawless_value: 0.0,
            absence: "no read broke the guarantee",
        };
        for (letter, quantity) in [("t", Milliseconds), ("k", Count)] {
            let label = format!("{letter}-staleness of {violations}");
            let staleness = figure(letter, label, Subject::Staleness, quantity, SizeOf(flaw));
            catalog.add_distribution(staleness);
        }
    }
}

/// Defines the shares of stale reads by their cause, and by the mechanism that later brought the missed write.
fn define_causes(catalog: &mut Catalog) {
    for cause in Cause::ALL {
        let name = format!("cause_{}", VariantName(&cause)).replace('-', "_");
        let label = format!("stale reads by cause: {}", cause.words());
        catalog.add(
            Figure::new(
                name.leak(),
                label.leak(),
                Subject::Reads,
                Share,
                SizeOf(STALE_READ),
                CAUSES,
            )
            .exempt(&[Exemption::NODE_REPORTS]),
        );
    }
    for cure in RepairMechanism::ALL {
        let name = format!("cure_{}", VariantName(&cure)).replace('-', "_");
        // Plans may name a figure by its label, so the label keeps the mechanism's former name.
        let mechanism = former_name(cure.words()).unwrap_or(cure.words());
        let label = format!("stale reads by cure: {mechanism}");
        catalog.add(Figure::new(
            name.leak(),
            label.leak(),
            Subject::Reads,
            Share,
            Neutral,
            CAUSES,
        ));
    }
}

#[rustfmt::skip]
const SINGLES: [Figure<'static>; 11] = [
    Figure::new("stale", "stale reads", Subject::Staleness, Share, LowerIsBetter, JUDGED_READS)
        .over_time(TimelineExtent::Load)
        .per_phase()
        .per_site()
        .means("share of reads that missed an already completed write; reads of unwritten keys are excluded"),
    Figure::new("stale_single_value", "stale reads (single-value check)", Subject::Staleness, Share, LowerIsBetter, JUDGED_READS)
        .per_phase(),
    Figure::new("concurrent_reads", "reads that overlapped a write", Subject::Reads, Count, Neutral, ANSWERED_READS).per_phase(),
    Figure::new("unjudged_reads", "reads that could not be judged", Subject::Reads, Count, LowerIsBetter, ANSWERED_READS),
    Figure::new("fresh_by_reads_at_0ms", "fresh at 0, by reads", Subject::Freshness, Share, HigherIsBetter, AGES_OF_READS),
    Figure::new("gamma_positive", "values that break linearizability", Subject::Anomaly, Share, LowerIsBetter, VALUE_ATOMICITY),
    Figure::new("keys_linearizable", "linearizable keys", Subject::Anomaly, Share, HigherIsBetter, KEY_ATOMICITY),
    Figure::new("keys_two_atomic", "2-atomic keys", Subject::Reads, Share, HigherIsBetter, KEY_ATOMICITY),
    Figure::new("siblings", "reads with siblings", Subject::Siblings, Share, LowerIsBetter, RETURNED_VALUES)
        .over_time(TimelineExtent::Load)
        .per_phase()
        .means("the share of reads that returned several concurrent versions"),
    Figure::new("siblings_after", "reads with siblings after the partition", Subject::Siblings, Share, LowerIsBetter, RETURNED_VALUES),
    Figure::new("duplicates", "writes returned twice by one read", Subject::Anomaly, Count, LowerIsBetter, RETURNED_WRITES),
];

#[rustfmt::skip]
const STALENESS: [Figure<'static>; 2] = [
    Figure::new("t_staleness", "t-staleness", Subject::Staleness, Milliseconds, SizeOf(STALE_READ), JUDGED_READS)
        .over_time(TimelineExtent::Load)
        .means("time from the completion of the oldest missed write to the start of the stale read"),
    Figure::new("k_staleness", "k-staleness", Subject::Staleness, Count, SizeOf(STALE_READ), JUDGED_READS)
        .means("how many completed writes a stale read missed"),
];

#[rustfmt::skip]
const ATOMICITY_SCORES: [Figure<'static>; 3] = [
    Figure::new("gamma", "Γ", Subject::Reads, Milliseconds, SizeOf(NOT_LINEARIZABLE), VALUE_ATOMICITY),
    Figure::new("delta", "Δ", Subject::Reads, Milliseconds, SizeOf(NOT_LINEARIZABLE), KEY_ATOMICITY),
    Figure::new("k_atomicity", "k-atomicity", Subject::Reads, Count, LowerIsBetter, KEY_ATOMICITY),
];

/// For each session guarantee: the stem of its figures' names, and its label.
#[rustfmt::skip]
const GUARANTEES: [(&str, &str); 6] = [
    ("read_your_writes", "read-your-writes"),
    ("monotonic_reads", "monotonic-reads"),
    ("monotonic_writes", "monotonic-writes"),
    ("writes_follow_reads", "writes-follow-reads"),
    ("read_your_writes_single_value", "single-value read-your-writes"),
    ("monotonic_reads_single_value", "single-value monotonic-reads"),
];

pub(super) const STALE_READ: Flaw = Flaw {
    indicator: "stale",
    flawless_value: 0.0,
    absence: "no read was stale",
};
const NOT_LINEARIZABLE: Flaw = Flaw {
    indicator: "keys_linearizable",
    flawless_value: 1.0,
    absence: "every key was linearizable",
};

/// What the figures about stale reads are computed from: a verdict for each read on whether it missed a write.
pub(crate) const JUDGED_READS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::OPERATIONS,
    missing: &[
        ObservationKind::ReadFreshness,
        ObservationKind::StaleClosingRead,
    ],
};
/// The basis of figures computed from all reads that got an answer, whether fresh or stale.
const ANSWERED_READS: &Basis = &Basis {
    evidence: Chance::AnsweredRead,
    events: Events::OPERATIONS,
    missing: &[],
};
/// Declares that a figure is computed from the values that reads returned.
pub(crate) const RETURNED_VALUES: &Basis = &Basis {
    evidence: Chance::ReturnedValue,
    events: Events::OPERATIONS,
    missing: &[],
};
const RETURNED_WRITES: &Basis = &Basis {
    evidence: Chance::ReturnedValue,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[],
};
/// Declares that a figure is computed from whether each read was fresh, and from the age of its key's newest write.
const AGES_OF_READS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::operations_for(OptionalMetric::Freshness),
    missing: JUDGED_READS.missing,
};
/// Declares that a figure is computed from the times at which writes and reads arrived at the replicas. If a run did not record those
/// times, the figure is estimated from `AGES_OF_READS`.
const ARRIVAL_TIMES: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events {
        least: DetailLevel::None,
        exact: DetailLevel::All,
        metric: Some(OptionalMetric::Freshness),
    },
    missing: &[
        ObservationKind::ReadFreshness,
        ObservationKind::Arrival,
        ObservationKind::OpenArrival,
    ],
};
const SESSIONS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::operations_for(OptionalMetric::Sessions),
    missing: JUDGED_READS.missing,
};
const KEY_ATOMICITY: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::operations_for(OptionalMetric::Atomicity),
    missing: &[
        ObservationKind::ReadFreshness,
        ObservationKind::KeyLinearizability,
    ],
};
const VALUE_ATOMICITY: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::operations_for(OptionalMetric::Atomicity),
    missing: &[
        ObservationKind::ReadFreshness,
        ObservationKind::ValueLinearizability,
    ],
};
const CAUSES: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events {
        least: DetailLevel::All,
        exact: DetailLevel::All,
        metric: Some(OptionalMetric::Causes),
    },
    missing: &[ObservationKind::ReadFreshness],
};
