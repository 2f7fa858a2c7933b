//! The main figures of a run, as the rows of the small table that opens its summary and its report.
//!
//! Every row explains its own number, so that a reader needs no legend. Rows about things that did not happen, such as hints or
//! membership changes, are left out.

mod multi_key;
mod service;
mod upkeep;

use tidemark_metrics::catalog::LOST_WRITES;
use tidemark_metrics::measured::{Figures, LEFT_OUT};
use tidemark_metrics::metric::multi_key::{FRACTURED, NON_SNAPSHOT, PARTIAL};
use tidemark_metrics::oracle::RUNNING;
use tidemark_metrics::sweep::doubt::{Doubts, with_sign};

/// What a row of the table is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Topic {
    Throughput,
    Availability,
    StaleReads,
    TStaleness,
    TVisibility,
    CatchUp,
    LostWrites,
    ReadLatency,
    WriteLatency,
    DeleteLatency,
    Siblings,
    /// The single row that stands for all session guarantees when they were not checked.
    SessionGuarantees,
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
    Causality,
    Convergence,
    Hints,
    MembershipChanges,
    CrashDetection,
    FalseAlarms,
    PartialSuccesses,
    FracturedReads,
    NonSnapshotReads,
    MultiKeyReadLatency,
    MultiKeyWriteLatency,
}

impl Topic {
    /// The name of the row.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Throughput => "throughput",
            Self::Availability => "availability",
            Self::StaleReads => "stale reads",
            Self::TStaleness => "t-staleness",
            Self::TVisibility => "t-visibility",
            Self::CatchUp => "time to catch up",
            Self::LostWrites => "lost writes",
            Self::ReadLatency => "read latency",
            Self::WriteLatency => "write latency",
            Self::DeleteLatency => "delete latency",
            Self::Siblings => "siblings",
            Self::SessionGuarantees => "session guarantees",
            Self::ReadYourWrites => "read-your-writes",
            Self::MonotonicReads => "monotonic reads",
            Self::MonotonicWrites => "monotonic writes",
            Self::WritesFollowReads => "writes follow reads",
            Self::Causality => "causality",
            Self::Convergence => "convergence",
            Self::Hints => "hints",
            Self::MembershipChanges => "membership",
            Self::CrashDetection => "crash detection",
            Self::FalseAlarms => "false alarms",
            Self::PartialSuccesses => "partial successes",
            Self::FracturedReads => "fractured reads",
            Self::NonSnapshotReads => "non-snapshot reads",
            Self::MultiKeyReadLatency => "multi-key read latency",
            Self::MultiKeyWriteLatency => "multi-key write latency",
        }
    }

    /// The figure whose doubt marks the row's value. `None` if the row has no such number, or marks its numbers itself.
    const fn figure(self) -> Option<&'static str> {
        Some(match self {
            Self::Availability => "availability",
            Self::StaleReads => "stale",
            Self::LostWrites => LOST_WRITES,
            Self::CrashDetection => "time_to_detect_p50_ms",
            Self::Siblings => "siblings",
            Self::Hints => "hints_kept",
            Self::FalseAlarms => "false_positives_per_minute",
            Self::PartialSuccesses => PARTIAL,
            Self::FracturedReads => FRACTURED,
            Self::NonSnapshotReads => NON_SNAPSHOT,
            _ => return None,
        })
    }
}

/// One row in the table of a run's main figures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MainFigure {
    pub(crate) topic: Topic,
    /// The figure itself, in a few characters, such as "4.1%" or "none".
    pub(crate) value: String,
    /// What the value counts, and then further facts about it. Each is a line of its own.
    pub(crate) details: Vec<String>,
    /// True if data is gone or replicas stay apart, which a reader must not overlook.
    pub(crate) is_alarming: bool,
}

impl MainFigure {
    fn new(topic: Topic, value: impl Into<String>, detail: impl Into<String>) -> Self {
        Self {
            topic,
            value: value.into(),
            details: vec![detail.into()],
            is_alarming: false,
        }
    }
}

/// The rows of a run's table of [`main_figures`]. If the clients run in a closed loop, a row for the throughput comes first.
pub(crate) fn main_figures_of_run(
    figures: &Figures,
    doubts: &Doubts,
    is_closed_loop: bool,
) -> Vec<MainFigure> {
    let mut rows = Vec::new();
    if is_closed_loop {
        rows.extend(service::throughput(figures, doubts));
    }
    rows.extend(main_figures(figures, doubts));
    rows
}

/// The rows of the table, the most important first. Empty for a run without operations.
pub(crate) fn main_figures(figures: &Figures, doubts: &Doubts) -> Vec<MainFigure> {
    if figures.operations() == 0 {
        return Vec::new();
    }
    let mut rows = vec![service::availability(figures)];
    rows.extend(multi_key::partial_successes(figures));
    rows.extend(multi_key::anomalies(figures));
    rows.extend(service::stale_reads(figures));
    rows.extend(service::t_staleness(figures, doubts));
    rows.extend(service::t_visibility(figures, doubts));
    rows.extend(service::time_to_catch_up(figures));
    // A measurement of a running store never looks at what the replicas hold, so lost writes and convergence would always be unknown.
    let sees_replicas = figures.run.backend != RUNNING;
    if sees_replicas {
        rows.extend(upkeep::lost_writes(figures, doubts));
    }
    rows.extend(service::latencies(figures, doubts));
    rows.extend(multi_key::latencies(figures, doubts));
    rows.extend(service::siblings(figures));
    rows.extend(service::broken_guarantees(figures));
    // Only broken guarantees get a row, so without this one a reader would take them all to have held.
    if figures.selection.is_some() && figures.guarantees.is_empty() {
        rows.push(MainFigure::new(
            Topic::SessionGuarantees,
            "unknown",
            LEFT_OUT,
        ));
    }
    rows.extend(service::effects_before_causes(figures));
    if sees_replicas {
        rows.extend(upkeep::convergence(figures));
    }
    rows.extend(upkeep::hints(figures));
    rows.extend(upkeep::membership_changes(figures));
    rows.extend(upkeep::crash_detection(figures));
    rows.extend(upkeep::false_alarms(figures));
    for row in &mut rows {
        if let Some(doubt) = row.topic.figure().and_then(|name| doubts.get(name)) {
            row.value = match &*row.value {
                NONE => "none seen".to_owned(),
                value => with_sign(Some(doubt), value.to_owned()),
            };
        }
    }
    rows
}

/// The value of a row that has counted nothing.
const NONE: &str = "none";

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_metrics::measured::{MaybeMeasured, Value};
    use tidemark_stats::words::SPACE;
    use tidemark_test_support::figures as sample;
    use tidemark_test_support::figures::{figures, rate};

    fn row(figures: &Figures, topic: Topic) -> Option<MainFigure> {
        let mut rows = main_figures(figures, &crate::doubts::of_figures(figures, "")).into_iter();
        rows.find(|row| row.topic == topic)
    }

    fn text(figures: &Figures, topic: Topic) -> String {
        let row = row(figures, topic).unwrap();
        format!("{} | {}", row.value, row.details.join(" | ")).replace(SPACE, " ")
    }

    /// If this fails, a share stands without its base, or "none" without a bound.
    #[test]
    fn stale_reads_come_with_their_base_and_their_interval() {
        let mut figures = figures();
        sample::set(&mut figures, "stale", rate(0, 20_000));
        figures.causes = MaybeMeasured::Missing(String::new());
        assert_eq!(
            text(&figures, Topic::StaleReads),
            "none | of 20,000 reads missed a completed write | 95% confidence interval of the share: 0% to 0.005%"
        );
        sample::set(&mut figures, "stale", rate(3, 12));
        assert_eq!(
            text(&figures, Topic::StaleReads),
            "3 of 12 | reads missed a completed write"
        );
    }

    /// If this fails, a figure that nothing could measure looks like a good result.
    #[test]
    fn what_was_not_measured_is_not_shown_as_none() {
        let mut figures = figures();
        sample::set(&mut figures, "stale", rate(0, 0));
        for name in [
            "lost_writes",
            "keys_diverged_at_heal",
            "keys_diverged_at_end",
        ] {
            sample::set_missing(&mut figures, name, "events were not kept");
        }
        for topic in [Topic::StaleReads, Topic::LostWrites, Topic::Convergence] {
            assert_eq!(row(&figures, topic).unwrap().value, "unknown", "{topic:?}");
        }
    }

    /// If this fails, reads count as caught up although the load ended right after the last stale one.
    #[test]
    fn reads_have_caught_up_only_if_the_load_went_on() {
        let mut figures = figures();
        assert!(text(&figures, Topic::CatchUp).starts_with("6.2 s |"));
        figures.phases[2].caught_up_s = Some(7.9);
        assert_eq!(row(&figures, Topic::CatchUp).unwrap().value, "unknown");
    }

    /// If this fails, lost data looks like any other figure.
    #[test]
    fn lost_writes_and_replicas_that_stay_apart_are_marked() {
        let mut figures = figures();
        assert!(
            main_figures(&figures, &Doubts::new())
                .iter()
                .all(|row| !row.is_alarming)
        );
        sample::set(&mut figures, "lost_writes", rate(4, 900));
        sample::set(&mut figures, "lost_with_storage", rate(1, 900));
        sample::set(&mut figures, "overwritten_unseen", rate(3, 900));
        sample::set(
            &mut figures,
            "keys_diverged_at_end",
            Value::number_of(Some(2.0), 100),
        );
        assert_eq!(
            text(&figures, Topic::LostWrites),
            "4 | of 900 acknowledged writes | 3 overwritten by a client that had not seen them | 1 lost with a node's storage"
        );
        assert_eq!(
            text(&figures, Topic::Convergence),
            "no | the replicas of 2 of 100 keys still differed at the end"
        );
        for topic in [Topic::LostWrites, Topic::Convergence] {
            assert!(row(&figures, topic).unwrap().is_alarming, "{topic:?}");
        }
    }
}
