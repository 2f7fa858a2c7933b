//! Lost updates: an acknowledged write that had seen an earlier one is lost, and in its place is another that had not seen it.
//!
//! An *update* is a write that supersedes something. An acknowledged update is lost if the last read of its key missed it, in
//! the sense of [`super::lifecycle`], and returned another update that neither supersedes it nor is superseded by it.
//!
//! That cannot see an update that a concurrent one has replaced for good, as in a store that keeps one value. No read misses such an
//! update. These are missing observations, so that a goal on lost updates does not pass.
//!
//! Reference: H. Berenson et al., “A critique of ANSI SQL isolation levels”, SIGMOD 1995, §4.1 (P4).

use super::RunContext;
use super::lifecycle::{Lifecycle, example_names};
use super::lost_increments::LostIncrements;
use crate::judge::{ConflictModel, StalenessJudge};
use crate::tally::whole_share;
use tidemark_core::event::Operation;
use tidemark_core::id::OperationId;
use tidemark_stats::lookup::grown;
use tidemark_stats::rate::Rate;
use tidemark_verdict::{MissingObservations, ObservationKind};

/// Returns the share of updates that were lost (`None` if there were no updates), and the names of the first few lost ones.
pub(crate) fn lost_updates(
    writes: &Lifecycle,
    run: &RunContext<'_>,
) -> (Option<Rate>, Vec<String>) {
    let mut updates = writes.updates.clone();
    let mut lost = Vec::new();
    for (id, write) in writes.missed() {
        if write.is_lost_update && writes.is_lost(write) {
            updates.mark(run.block(write.finish));
            lost.push(id);
        }
    }
    let rate = whole_share(&[updates], run.seed, "lost updates");
    ((rate.of > 0).then_some(rate), example_names(lost))
}

/// Counts the updates that have no lasting effect, whether or not a read misses them.
#[derive(Default)]
pub(super) struct OverwrittenUpdates {
    /// The update of each key that was acknowledged last, by the key's number.
    latest: Vec<Option<OperationId>>,
    /// The pairs of concurrent updates in a store that keeps only one of them.
    pairs: u64,
    /// The totals of counters show exactly how many increments were lost, in any store.
    pub(super) increments: LostIncrements,
}

impl OverwrittenUpdates {
    /// Compares an acknowledged write with the update before it.
    pub(super) fn add(&mut self, write: &Operation, key: usize, judge: &StalenessJudge) {
        let is_increment = write.count.is_some();
        if is_increment || judge.view() != ConflictModel::OneValue || !judge.is_update(write.id) {
            return;
        }
        if let Some(earlier) = grown(&mut self.latest, key).replace(write.id) {
            let is_known = judge.start_of_write(earlier).is_some();
            let are_ordered =
                judge.supersedes(write.id, earlier) || judge.supersedes(earlier, write.id);
            self.pairs += u64::from(is_known && !are_ordered);
        }
    }

    /// The overwritten updates, less the `counted` ones that the figure has.
    pub(super) fn beyond(&self, counted: u64) -> Option<MissingObservations> {
        let cause = "the figure sees only the updates that the last read of their key missed, but concurrent updates replaced each other before";
        let remedy = "set the goal on `lost_increments`, with the workload `increments`";
        let count = (self.pairs + self.increments.count()).saturating_sub(counted);
        (count > 0)
            .then(|| MissingObservations::new(ObservationKind::LostUpdate, count, cause, remedy))
    }
}
