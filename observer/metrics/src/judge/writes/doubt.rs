//! Tracks which writes an update may have superseded.
//!
//! An update reads its context at the store, so only its answer says what it superseded. Without an answer, it may have superseded every
//! write that began before a read first returned the update. This uncertainty is its *doubt*, and a write that supersedes the update
//! inherits it. Doubt can excuse a read, but never makes one stale.

use super::{AnswerVersions, KeyWrites, WriteState};
use crate::judge::ConflictModel;
use crate::judge::order::Moment;
use tidemark_core::event::{Operation, Outcome};
use tidemark_stats::packed::PackedDuration;
use tidemark_stats::ranges::Ranges;

impl KeyWrites {
    /// Records what an update had read. Call it before [`KeyWrites::end`].
    pub(in crate::judge) fn resolve_update(
        &mut self,
        index: u32,
        read: &AnswerVersions<'_>,
        update: &Operation,
    ) {
        // Another store's reply has neither a context nor a list of versions. With one value, an update that found nothing may have
        // followed a delete, and must not count as a lost update then.
        let is_list_complete = update.context_bytes > 0 && self.view == ConflictModel::Siblings;
        let (ancestors, doubt) = match update.outcome {
            Outcome::Ok if read.versions.is_empty() && !read.has_forgotten && !is_list_complete => {
                (Ranges::default(), index)
            }
            Outcome::Ok if !read.has_forgotten => {
                let mut ancestors = self.ancestors(read.versions);
                self.close_gaps(&mut ancestors, index);
                (ancestors, self.doubt(read.versions))
            }
            // Its request may still be on its way.
            Outcome::Unknown if self.get(index).is_some_and(|write| write.seen.is_none()) => return,
            Outcome::Ok | Outcome::Failed | Outcome::Unknown => {
                (Ranges::default(), self.next_index())
            }
        };
        if let Some(write) = self.get_mut(index).filter(|write| write.doubt == OPEN) {
            (write.ancestors, write.doubt) = (ancestors, doubt);
        }
    }

    /// Records that a read returned a write. If that write is an unanswered update, it cannot supersede writes that begin after this point.
    pub(super) fn see(&mut self, index: u32, read: Moment) {
        let next = self.next_index();
        if let Some(write) = self.get_mut(index) {
            write
                .seen
                .get_or_insert((PackedDuration::of(read.0), read.1));
            if matches!(write.state, WriteState::Unknown) {
                write.doubt = write.doubt.min(next);
            }
        }
    }

    /// Returns an index such that these versions may have superseded every write below it.
    pub(super) fn doubt(&self, versions: &[u32]) -> u32 {
        let writes = versions.iter().filter_map(|version| self.get(*version));
        let doubt = writes.map(|write| write.doubt).max();
        doubt.unwrap_or_default().min(self.next_index())
    }

    /// These versions and everything that they may have superseded.
    pub(super) fn covered(&self, versions: &[u32]) -> Ranges {
        let mut covered = self.ancestors(versions);
        covered.extend(&Ranges::below(self.doubt(versions)));
        covered
    }

    /// These versions and all their known ancestors.
    pub(super) fn ancestors(&self, versions: &[u32]) -> Ranges {
        let mut covered = Ranges::default();
        for version in versions {
            match self.get(*version) {
                Some(write) => covered.extend(&write.ancestors),
                // Doubt counts in the store's favour.
                None => covered.extend(&Ranges::below(*version)),
            }
            covered.add(*version);
        }
        covered
    }

    /// Keeps the ranges of a write's ancestors few, because every operation copies them.
    ///
    /// Failed writes count as ancestors, since nothing asks about them. In a store that keeps one value, every overwritten rival would
    /// leave a gap for good. Once there are many, all writes that are [`LINEAGE`] older than the newest ancestor count as ancestors.
    pub(super) fn close_gaps(&mut self, ancestors: &mut Ranges, index: u32) {
        let end = ancestors.end().min(index);
        ancestors.extend_below(&self.failed, end);
        if self.view == ConflictModel::Siblings || ancestors.len() <= LINEAGE as usize {
            return;
        }
        let until = end.saturating_sub(LINEAGE);
        ancestors.extend(&Ranges::below(until));
        for index in self.closed..until {
            if let Some(write) = self.get_mut(index) {
                write.is_late =
                    write.seen.is_none() && !matches!(write.state, WriteState::Complete(_));
            }
        }
        self.closed = self.closed.max(until);
    }
}

/// These versions without their ancestors.
pub(super) fn only(versions: &[u32]) -> Ranges {
    let mut set = Ranges::default();
    for version in versions {
        set.add(*version);
    }
    set
}

/// The doubt of an update that may not have taken effect yet.
pub(super) const OPEN: u32 = u32::MAX;
const LINEAGE: u32 = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::writes::WriteContext;
    use std::time::Duration;
    use tidemark_core::event::{Invocation, OperationKind, Purpose};
    use tidemark_core::id::{NodeId, OperationId};

    fn write(
        writes: &mut KeyWrites,
        kind: OperationKind,
        versions: &[u32],
        outcome: Outcome,
    ) -> u32 {
        let (number, client) = (u64::from(writes.next_index()), NodeId::client(1));
        let at = Duration::from_millis(number);
        let invocation = Invocation {
            id: OperationId::new(client, 2 * number + 2),
            purpose: Purpose::Load,
            kind,
            key: "x".into(),
            intended: at,
            invoked: at,
            context_from: Some(OperationId::new(client, 2 * number + 1)),
        };
        let index = writes.begin(&invocation, &WriteContext::Known(versions.into()));
        writes.end(index, at, outcome);
        index
    }

    /// A chain of 1,000 updates with odd indices. Each has a rival that ends like this and is never read.
    fn chain(view: ConflictModel, rival: Outcome) -> (KeyWrites, Vec<u32>) {
        let (mut writes, mut read) = (KeyWrites::new(view), vec![]);
        for _ in 0..1_000 {
            write(&mut writes, OperationKind::Put, &read, rival);
            read = vec![write(&mut writes, OperationKind::Put, &read, Outcome::Ok)];
        }
        (writes, read)
    }

    /// If this fails, judging a long run takes quadratic time, or a lost sibling is overlooked.
    #[test]
    fn only_a_store_with_siblings_keeps_every_gap() {
        for rival in [Outcome::Ok, Outcome::Unknown] {
            let (writes, read) = chain(ConflictModel::OneValue, rival);
            assert!(writes.ancestors(&read).len() <= 65);
            let (writes, read) = chain(ConflictModel::Siblings, rival);
            assert_eq!(writes.ancestors(&read).len(), 1_000);
        }
    }

    /// If this fails, a write that was slow to arrive is taken for a deleted one that came back.
    #[test]
    fn a_write_without_an_answer_may_take_effect_after_a_delete() {
        let (mut writes, read) = chain(ConflictModel::OneValue, Outcome::Unknown);
        write(&mut writes, OperationKind::Delete, &read, Outcome::Ok);
        let later = (Duration::from_secs(9), OperationId::NONE);
        assert_eq!(writes.resurrected(later, &[0], &[]), Some(false));
        assert_eq!(writes.resurrected(later, &[1], &[]), Some(true));
    }
}
