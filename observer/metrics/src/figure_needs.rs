//! What a figure needs of a run: the chances that put a bound on it to the test, and the events that it is computed from.

use crate::figure::FigureDefinition;
use crate::metric::DEFINITIONS;
use tidemark_core::event::DetailLevel;
use tidemark_verdict::Chance;

#[doc(hidden)]
impl FigureDefinition<'_> {
    /// What gives a goal or a limit on it a chance to break. The figure of a phase counts its own observations.
    pub fn chance(&self) -> Chance {
        self.look_up(CHANCES)
            .filter(|_| self.phase().is_none())
            .unwrap_or_default()
    }

    /// The level of `events` without which Tidemark's own nodes give it no value.
    pub fn detail(&self) -> DetailLevel {
        // A distribution is listed by its mean.
        let is_own = |it: &FigureDefinition<'_>| {
            self.name
                .starts_with(it.name.split("_mean").next().unwrap_or_default())
        };
        let plain = DEFINITIONS
            .iter()
            .find(|it| it.figures.iter().any(is_own))
            .map(|it| it.needs);
        self.look_up(DETAILS).or(plain).unwrap_or(DetailLevel::None)
    }

    fn look_up<T: Copy>(&self, table: &[(T, &str)]) -> Option<T> {
        let has_it = |stems: &str| stems.split(' ').any(|stem| self.name.starts_with(stem));
        Some(table.iter().find(|it| has_it(it.1))?.0)
    }
}

/// By the beginnings of names. The first match counts.
const CHANCES: &[(Chance, &str)] = &[
    (
        Chance::Request,
        "availability reads_available writes_available goodput offered_ served_ attempts_ outage_ failures_",
    ),
    (
        Chance::AnsweredRead,
        "latency_get_ok_ requests_per_read nodes_per_scan",
    ),
    (
        Chance::AcknowledgedWrite,
        "latency_put_ok_ latency_delete_ok_ replication_lag_ remote_ hot_partition_writes",
    ),
    (
        Chance::ReadAfterWrite,
        "stale t_stale k_ fresh_ visible_ read_your_ monotonic_ writes_follow_ writes_lost writes_sta gamma_ delta_ cause_ \
         keys_linearizable keys_two_atomic resurrected effect_before_ false_not_found lost_updates lost_increments \
         inconsistency_ stable_",
    ),
    (
        Chance::StoredKey,
        "keys_diverged converged_ siblings_at_end content_div order_div",
    ),
    (
        Chance::ReturnedValue,
        "siblings thin_air from_the_future failed_seen unacknowledged_seen seen_then_gone duplicates",
    ),
    (
        Chance::ReadBackWrite,
        "lost_writes lost_with_storage overwritten_unseen",
    ),
];

const DETAILS: &[(DetailLevel, &str)] = &[
    (
        DetailLevel::Faults,
        "messages_touched crashes_detected time_to_ false_positive false_suspicions false_probes handed_over_",
    ),
    (
        DetailLevel::Arrivals,
        "lost_writes lost_with_storage overwritten_unseen keys_diverged converged_ content_div order_div replication_lag_ remote_ \
         copies_moved hints_ sweep_keys_ read_repair_mended hint_repair_mended sweep_repair_mended pull_repair_mended",
    ),
    (
        DetailLevel::All,
        "messages bytes_ operations_touched repairs_at_idle leg_ cause_ cure_ read_repair_ hint_repair_ sweep_repair_ pull_repair_",
    ),
];
