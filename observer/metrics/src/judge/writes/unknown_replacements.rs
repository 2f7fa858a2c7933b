//! Finds the reads whose verdict depends on what a write superseded, where the history does not say.

use super::{KeyWrites, Write, WriteState};
use crate::judge::order::{Moment, precedes};
use crate::judge::{ConflictModel, UnjudgedReason};
use tidemark_core::event::OperationKind;
use tidemark_core::id::OperationId;

/// A write whose context is of unknown origin. Later ones are greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UnknownContext {
    pub(super) index: u32,
    pub(super) id: OperationId,
}

impl KeyWrites {
    /// For a read that is not provably stale: returns why it is not provably fresh either, or `None` if it is.
    pub(in crate::judge) fn unknown_replacement(
        &self,
        read: Moment,
        returned: &[u32],
    ) -> Option<UnjudgedReason> {
        self.returned_but_possibly_deleted(read, returned)
            .or_else(|| {
                let newer = self.unknown_context?.id;
                let mut absent = self.absent_but_possibly_replaced(returned);
                let older = absent.find(|write| precedes(write.finish(), read))?.id;
                Some(UnjudgedReason::UnknownReplacement { older, newer })
            })
    }

    /// Records that a write superseded a version whose write is not in the history, and which may itself have superseded any earlier
    /// one. Call it before [`KeyWrites::end`].
    pub(in crate::judge) fn note_unknown_ancestor(&mut self, index: u32) {
        let next = self.next_index();
        if let Some(write) = self.get_mut(index) {
            write.doubt = write.doubt.max(next);
            write.has_unknown_context = true;
        }
    }

    /// Whether a write with a context of unknown origin matters for this key.
    pub(in crate::judge) fn has_unknown_context(&self) -> bool {
        self.view == ConflictModel::Siblings && self.unknown_context.is_some()
    }

    /// Whether a put is lost unless a write with a context of unknown origin superseded it, if only these versions are held.
    pub(in crate::judge) fn may_have_lost(&self, held: &[u32]) -> bool {
        self.absent_but_possibly_replaced(held).next().is_some()
    }

    /// The read is stale if a complete delete removed one of the versions that it returned, and fresh if the delete did not find it.
    fn returned_but_possibly_deleted(
        &self,
        read: Moment,
        returned: &[u32],
    ) -> Option<UnjudgedReason> {
        // This test spares nearly all reads the search through the deletes.
        let may_be_deleted =
            |version: &u32| self.deleted.contains(*version) && !self.failed.contains(*version);
        let mut suspects = returned.iter().copied().filter(may_be_deleted);
        suspects.find_map(|version| {
            let covered = self.covered(returned);
            let candidates = self.deletes.iter().rev().filter(|delete| {
                delete.deletes.contains(version) && !covered.contains(delete.index)
            });
            let mut deletes = candidates.filter_map(|delete| self.get(delete.index));
            let delete = deletes.find(|delete| precedes(delete.finish(), read))?;
            Some(UnjudgedReason::UnknownReplacement {
                older: self.get(version)?.id,
                newer: delete.id,
            })
        })
    }

    /// The acknowledged puts that are neither among these versions nor known to be superseded, but that began before a write with a
    /// context of unknown origin. The versions lack such a put unless that write superseded it.
    fn absent_but_possibly_replaced(&self, versions: &[u32]) -> impl Iterator<Item = &Write> {
        let end = self.unknown_context.map_or(0, |write| write.index);
        let covered = self.ancestors(versions);
        let kept = self.kept.range(..end).map(|(index, _)| *index);
        let kept = kept.filter(|index| !self.superseded.contains(*index));
        let recent = self.superseded.gaps(self.past.base.min(end), end);
        let absent = kept
            .chain(recent)
            .filter(move |index| !covered.contains(*index));
        absent.filter_map(|index| self.get(index)).filter(|write| {
            write.kind == OperationKind::Put && matches!(write.state, WriteState::Complete(_))
        })
    }
}
