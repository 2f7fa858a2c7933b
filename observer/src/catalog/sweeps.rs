//! Which figures every sweep computes besides those of the plain metrics, in which order, and how its report shows them.

use crate::definition::ComparisonStyle::{self, Difference, Level, Number};
use crate::definition::{FigureDefinition, Visibility};

/// A figure in the tables of every sweep.
pub(super) struct Column {
    pub(super) name: &'static str,
    shown: Visibility,
    compared: ComparisonStyle,
}

impl Column {
    /// Returns a copy of `figure` with the settings of this table column: when a report shows the figure, and how its values are
    /// compared.
    pub(super) fn show<'a>(&self, figure: FigureDefinition<'a>) -> FigureDefinition<'a> {
        FigureDefinition {
            shown: self.shown,
            compared: self.compared,
            ..figure
        }
    }
}

const fn always(name: &'static str, compared: ComparisonStyle) -> Column {
    Column {
        name,
        shown: Visibility::Always,
        compared,
    }
}

const fn if_asked(name: &'static str, compared: ComparisonStyle) -> Column {
    Column {
        name,
        shown: Visibility::IfAsked,
        compared,
    }
}

pub(super) const COLUMNS: &[Column] = &[
    always("goodput", Level),
    if_asked("offered_load", Level),
    if_asked("served_load", Level),
    if_asked("attempts_per_second", Level),
    always("availability", Difference),
    always("stale", Number),
    always("t_staleness_p99_ms", Level),
    always("fresh_at_0ms", Difference),
    always("latency_get_ok_p50_ms", Level),
    always("latency_get_ok_p99_ms", Level),
    always("latency_put_ok_p50_ms", Level),
    always("latency_put_ok_p99_ms", Level),
    always("siblings", Number),
    always("lost_writes", Number),
    always("time_to_detect_p50_ms", Level),
    always("false_positives_per_minute", Level),
    always("false_positive_p50_ms", Level),
    if_asked("fresh_at_10ms", Difference),
    if_asked("fresh_at_100ms", Difference),
    if_asked("fresh_at_1s", Difference),
    if_asked("visible_p50_ms", Level),
    if_asked("visible_p90_ms", Level),
    if_asked("visible_p99_ms", Level),
    if_asked("visible_p999_ms", Level),
    if_asked("remote_visible_p50_ms", Level),
    if_asked("remote_visible_p99_ms", Level),
    if_asked("remote_never_visible", Difference),
    if_asked("read_your_writes_broken", Difference),
    if_asked("monotonic_reads_broken", Difference),
    if_asked("monotonic_writes_broken", Difference),
    if_asked("writes_follow_reads_broken", Difference),
    if_asked("gamma_positive", Difference),
    if_asked("reads_available", Difference),
    if_asked("writes_available", Difference),
    if_asked("lost_updates", Difference),
    if_asked("lost_with_storage", Difference),
    if_asked("overwritten_unseen", Difference),
    if_asked("unjudged_reads", Difference),
    if_asked("hints_kept", Difference),
    if_asked("hints_delivered", Difference),
    if_asked("hints_dropped", Difference),
    if_asked("keys_diverged_at_end", Difference),
    if_asked("sweep_keys_compared_after_heal", Difference),
    if_asked("time_to_failed_probe_whole_s", Difference),
    if_asked("false_probes_per_minute", Difference),
    always("side_1_available", Difference),
    always("side_2_available", Difference),
    always("side_1_placed", Difference),
    always("side_2_placed", Difference),
    if_asked("side_1_excess", Difference),
    if_asked("side_2_excess", Difference),
    if_asked("side_1_undetected_excess", Difference),
    if_asked("side_2_undetected_excess", Difference),
    if_asked("side_1_detected_available", Difference),
    if_asked("side_2_detected_available", Difference),
    if_asked("siblings_after", Difference),
    if_asked("converged_after_partition_s", Difference),
    if_asked("fractured_reads", Number),
    if_asked("non_snapshot_reads", Number),
    if_asked("unjudged_multi_key_reads", Number),
    if_asked("multi_key_availability", Difference),
    if_asked("multi_key_partial", Number),
    if_asked("latency_multi_get_ok_p50_ms", Level),
    if_asked("latency_multi_get_ok_p99_ms", Level),
    if_asked("latency_multi_put_ok_p50_ms", Level),
    if_asked("latency_multi_put_ok_p99_ms", Level),
];
