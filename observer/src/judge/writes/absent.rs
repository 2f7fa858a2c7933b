//! The writes that the answer of a read does not have.
//!
//! During a partition, a read may miss thousands of writes. So all that is needed of them is copied into dense lists, in one pass.

use super::Write;
use crate::judge::order::Moment;
use std::time::Duration;
use tidemark_core::id::OperationId;

/// The writes that the answer of a read does not have.
#[derive(Default)]
pub(in crate::judge) struct AbsentWrites {
    /// The writes that the answer neither has nor supersedes, even those that were not complete.
    pub(in crate::judge) lacked: Vec<OperationId>,
    /// The complete writes that make the read stale, each with the time of its completion.
    pub(in crate::judge) missed: Vec<(OperationId, Duration)>,
    /// One entry for each of `missed`.
    pub(in crate::judge) details: Vec<MissDetails>,
    /// The one of `missed` that was complete last.
    pub(in crate::judge) newest: Option<(OperationId, Duration)>,
}

/// More about a write that a read has missed.
#[derive(Clone, Copy)]
pub(crate) struct MissDetails {
    /// The write's index among the writes of its key.
    pub(crate) index: u32,
    /// True if the write is an update, and the answer has an update that it does not supersede.
    pub(crate) is_displaced_update: bool,
}

impl AbsentWrites {
    pub(in crate::judge) fn clear_missed(&mut self) {
        self.missed.clear();
        self.details.clear();
        self.newest = None;
    }

    /// Adds a complete write that makes the read stale. `updates` are the returned writes that supersede another.
    #[inline]
    pub(super) fn add_missed(&mut self, write: &Write, updates: &[&Write]) {
        let finish = write.finish().at;
        self.missed.push((write.id, finish));
        if self.newest.is_none_or(|(_, newest)| newest <= finish) {
            self.newest = Some((write.id, finish));
        }

        // No write supersedes one that began after its end. That spares nearly all searches among the ancestors during a partition.
        let is_concurrent =
            |update: &&Write| finish < update.begun || !write.may_supersede(update.index);
        self.details.push(MissDetails {
            index: write.index,
            is_displaced_update: write.has_ancestors() && updates.iter().any(is_concurrent),
        });
    }

    /// The acknowledgements of the missed writes.
    pub(super) fn finishes(&self) -> impl Iterator<Item = Moment> {
        (self.missed.iter()).map(|(write, finish)| Moment::new(*finish, *write))
    }
}
