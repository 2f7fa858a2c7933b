//! Lost writes: acknowledged writes that no node holds at the end, and that neither a held write nor a delete supersedes.
//!
//! A node holds what it last reported; after a restart, what it reports from then on. It also holds the writes in its hints.
//! Superseding follows [`crate::judge`], in
//! the view that fits the store. A delete is lost only if what it deleted is held. Writes are often lost together, so the share's
//! interval resamples blocks of the time in which writes began. Writes beyond the judge's horizon count in the first block.
//!
//! An append supersedes nothing, so it is lost unless a node holds its [record](crate::appends).
//!
//! A write was *lost with a node's storage* if the last copy of it, or of what superseded it, was on a node that restarted without
//! it: wiped, or crashed before it was on disk. Any other was *overwritten unseen* if a write that had not seen it took its place.

use super::{Metric, ObservedEvent, RunContext};
use crate::measured::{LostWrites as Figures, MaybeMeasured};
use crate::replica_contents::includes;
use crate::tally::{BlockCounts, whole_share};
use tidemark_core::event::{Event, OperationKind, Outcome, SET_PREFIX};

#[derive(Default)]
pub(crate) struct LostWrites {
    acknowledged: BlockCounts,
}

impl Metric for LostWrites {
    type Figures = MaybeMeasured<Figures>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        if let Event::Returned(write) = seen.event
            && write.kind != OperationKind::Get
            && write.outcome == Outcome::Ok
        {
            let block = seen.phases.block(write.invoked);
            self.acknowledged.add(block, false);
        }
    }

    fn report(&self, run: &RunContext<'_>) -> MaybeMeasured<Figures> {
        let is_foreign = run.holdings.inventory().is_some();
        // A node that cannot be read does not matter if the others hold every write.
        let is_kept = |key| run.judge.lost(key, &run.holdings.versions(key)) == (Vec::new(), 0);
        let are_all_kept = || is_foreign && run.judge.keys().all(is_kept);
        if let Some(reason) = run.lacks_holdings()
            && !are_all_kept()
        {
            return MaybeMeasured::Missing(reason);
        }
        let mut all_lost = self.acknowledged.clone();
        let mut overwritten = self.acknowledged.clone();
        let mut with_storage = self.acknowledged.clone();
        let mut mark = |block, went_with_storage, is_overwritten| {
            all_lost.mark(block);
            if went_with_storage {
                with_storage.mark(block);
            } else if is_overwritten {
                overwritten.mark(block);
            }
        };
        let mut examples = Vec::new();
        let mut overwritten_examples = Vec::new();
        for key in run.judge.keys() {
            let held = run.holdings.surviving(key);
            let gone = run.holdings.gone(key);
            let (lost, forgotten) = run.lost_writes(key);
            // It is unknown when forgotten writes began, so they count in the first block.
            for _ in 0..forgotten {
                mark(0, !gone.is_empty(), !held.is_empty());
            }

            // The elements of a set do not overwrite each other.
            let is_set = is_foreign && key.starts_with(SET_PREFIX.as_bytes());
            for mut lost in lost {
                lost.overwritten &= !is_set;
                let went_with_storage = run.appended.was_stored(key, lost.write)
                    || gone
                        .iter()
                        .any(|last| includes(run.judge, *last, lost.write));
                mark(run.block(lost.begun), went_with_storage, lost.overwritten);
                let name = format!("{} of {}", lost.write, String::from_utf8_lossy(key));
                if lost.overwritten && !went_with_storage && overwritten_examples.len() < EXAMPLES {
                    overwritten_examples.push(name.clone());
                }
                if examples.len() < EXAMPLES {
                    examples.push(name);
                }
            }
        }
        MaybeMeasured::Known(Figures {
            lost: whole_share(&[all_lost], run.seed, "lost writes"),
            with_storage: whole_share(&[with_storage], run.seed, "lost with storage"),
            overwritten: whole_share(&[overwritten], run.seed, "overwritten"),
            examples,
            overwritten_examples,
        })
    }
}

const EXAMPLES: usize = 10;
