//! What metrics and reports can ask the judge: its findings about the last read, and how writes relate to each other.

use super::writes::Write;
use super::{
    ConflictModel, EmptyReadExplanation, LostWrite, MissDetails, SessionGuarantees, StalenessJudge,
    WriteStatus,
};
use bytes::Bytes;
use std::time::Duration;
use tidemark_core::event::MultiKeyId;
use tidemark_core::id::OperationId;

impl StalenessJudge {
    /// Returns the status of the operation `id` as a write of `key`.
    #[must_use]
    pub fn known(&self, key: &Bytes, id: OperationId) -> WriteStatus {
        let key = self.key_numbers.get(key).copied();
        match self.answers.get(id).zip(key) {
            Some((answer, key)) if answer.key == key && answer.is_write => {
                let write = self.writes_of(key).get(answer.own_index());
                write.map_or(WriteStatus::Forgotten, |write| write.status())
            }
            // The operation is known, but is a read or belongs to another key.
            Some(_) => WriteStatus::Nothing,
            None if self.is_forgotten(id) || self.may_be_unrecorded(id) => WriteStatus::Forgotten,
            None => WriteStatus::Nothing,
        }
    }

    /// For a write that was not acknowledged: the first read that returned it, which proves that it took effect.
    pub fn witness(&self, id: OperationId) -> Option<OperationId> {
        let read = self.remembered_write(id)?.witness()?;
        Some(read.operation)
    }

    /// What the store is assumed to do with concurrent writes: keep all as siblings, or keep only one. This decides what a read must
    /// return.
    pub fn view(&self) -> ConflictModel {
        self.view
    }

    /// The session guarantees that the last event kept or broke. Empty unless that event was a successful, measured read.
    #[must_use]
    pub fn guarantees(&self) -> SessionGuarantees {
        self.guarantees
    }

    /// If the last event was a stale read: the writes that it missed, each with the time of its completion. Otherwise empty.
    #[must_use]
    pub fn missed(&self) -> &[(OperationId, Duration)] {
        &self.absent.missed
    }

    /// The one of the [missed](Self::missed) writes that was complete last.
    #[must_use]
    pub fn newest_missed(&self) -> Option<(OperationId, Duration)> {
        self.absent.newest
    }

    /// One entry for each of the [missed](Self::missed) writes.
    pub(crate) fn miss_details(&self) -> &[MissDetails] {
        &self.absent.details
    }

    /// Says whether the last checked read found nothing, and can be explained only by assuming that a timed-out delete took effect. This
    /// can happen only if the store keeps one value per key.
    pub fn last_excuse(&self) -> EmptyReadExplanation {
        match self.view {
            ConflictModel::Siblings => EmptyReadExplanation::Needless,
            ConflictModel::OneValue => self.excuse,
        }
    }

    /// The writes that the last read neither returned nor superseded, complete or not, oldest first. `None` if the read returned a version
    /// whose write is not in the history.
    pub(crate) fn lacked(&self) -> Option<&[OperationId]> {
        (!self.read_unknown_version).then_some(&self.absent.lacked)
    }

    /// True if the write `newer` supersedes the write `older`, according to the contexts that clients used. Also true if it may have done
    /// so, as an update without a reply may.
    #[must_use]
    pub fn supersedes(&self, newer: OperationId, older: OperationId) -> bool {
        let (Some(newer), Some(older)) =
            (self.answers.get_write(newer), self.answers.get_write(older))
        else {
            return false;
        };
        let older_index = older.own_index();
        newer.key == older.key
            && newer.own_index() != older_index
            && self
                .writes_of(newer.key)
                .get(newer.own_index())
                .is_some_and(|write| write.may_supersede(older_index))
    }

    /// True if the operation is a blind delete: neither its context nor its reply says what it removed. It may have removed any version
    /// that its coordinator found.
    pub(crate) fn is_blind_delete(&self, id: OperationId) -> bool {
        self.answers
            .get_write(id)
            .is_some_and(|write| self.writes_of(write.key).is_blind_delete(write.own_index()))
    }

    /// True if the operation is a write that supersedes at least one other write.
    #[must_use]
    pub fn is_update(&self, id: OperationId) -> bool {
        self.remembered_write(id).is_some_and(Write::has_ancestors)
    }

    /// The write with this ID; `None` if the operation is a read, unknown or forgotten.
    pub(super) fn remembered_write(&self, id: OperationId) -> Option<&Write> {
        let answer = self.answers.get_write(id)?;
        self.writes_of(answer.key).get(answer.own_index())
    }

    /// The multi-key write to which this write belongs. `None` for a single-key write, and for a write that is too old to be remembered.
    #[must_use]
    pub fn whole_of(&self, write: OperationId) -> Option<MultiKeyId> {
        Some(self.remembered_write(write)?.part?.whole(write))
    }

    /// The index of this write's key in `keys`; `None` if the write is not remembered.
    pub(crate) fn key_of_write(&self, write: OperationId) -> Option<u32> {
        Some(self.answers.get_write(write)?.key)
    }

    /// When a remembered write began.
    pub(crate) fn start_of_write(&self, write: OperationId) -> Option<Duration> {
        Some(self.remembered_write(write)?.begun)
    }

    /// When a remembered write was acknowledged; `None` if it has not been.
    pub(crate) fn acknowledgement_of(&self, write: OperationId) -> Option<Duration> {
        let finish = self.remembered_write(write)?.finish().at;
        (finish < Duration::MAX).then_some(finish)
    }

    /// True if this operation may have existed, but is too old to be remembered.
    pub(crate) fn is_beyond_horizon(&self, id: OperationId) -> bool {
        self.answers.is_forgotten(id)
    }

    /// The keys of all operations, in order of first use.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.keys.iter().map(|key| &key.name)
    }

    /// The index of a key in [`StalenessJudge::keys`].
    pub fn number(&self, key: &Bytes) -> Option<usize> {
        self.key_numbers.get(key).map(|number| *number as usize)
    }

    /// True if this operation may have existed, but is too old to be remembered or lies in a gap of the history.
    pub(crate) fn is_forgotten(&self, id: OperationId) -> bool {
        self.answers.is_forgotten(id) || self.answers.may_be_in_gap(id)
    }

    /// True if some operations were sent by hand. Such an operation is named after the node that was asked, not after a client.
    #[must_use]
    pub fn is_by_hand(&self) -> bool {
        self.is_by_hand
    }

    /// The number of writes that began and have not returned.
    #[must_use]
    pub fn unfinished(&self) -> u64 {
        self.keys.iter().map(|key| key.writes.open()).sum()
    }

    /// The number of acknowledged writes.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        self.keys.iter().map(|key| key.writes.acknowledged()).sum()
    }

    /// How often the staleness check needed an old operation that it had already dropped from memory. It may need the source of a write's
    /// context, the start of a write that returned, or the writes before a very long read.
    #[must_use]
    pub fn forgotten(&self) -> u64 {
        self.forgotten
    }

    /// Returns the acknowledged writes of a key that are lost if the store holds only the versions `held`, and the number of further lost
    /// writes that are too old to be named. A write is not lost if a held version or a delete has superseded it.
    ///
    /// Reports no loss if `held` contains an unknown write, or if a write of the key is missing from the history.
    #[must_use]
    pub fn lost(&self, key: &Bytes, held: &[OperationId]) -> (Vec<LostWrite>, u64) {
        let Some(key) = self.key_numbers.get(key).copied() else {
            return (Vec::new(), 0);
        };
        let held = self.resolve_versions(key, held);
        if held.has_unmatched || self.unrecorded_write(key).is_some() {
            return (Vec::new(), 0);
        }
        let losses = self.writes_of(key).losses(&held.answer_versions());
        (losses.remembered, losses.forgotten)
    }

    /// Whether `first` and `second` are writes of one key, and `first` had finished before `second` began. `None` if either is too old to
    /// be remembered.
    #[must_use]
    pub fn precedes(&self, first: OperationId, second: OperationId) -> Option<bool> {
        let (Some(first), Some(second)) = (self.answers.get(first), self.answers.get(second))
        else {
            let is_forgotten =
                self.answers.is_forgotten(first) || self.answers.is_forgotten(second);
            return if is_forgotten { None } else { Some(false) };
        };
        if first.key != second.key || !first.is_write || !second.is_write {
            return Some(false);
        }
        self.writes_of(first.key)
            .precedes(first.own_index(), second.own_index())
    }
}
