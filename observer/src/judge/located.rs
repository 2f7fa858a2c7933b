//! Tells whether a version brings a write to a replica. Both are looked up beforehand, because a replica that is cut off awaits many writes,
//! and each of them is compared with every version that the replica stores.

use super::order::{Moment, precedes};
use super::writes::Write;
use super::{ConflictModel, StalenessJudge};
use tidemark_core::id::OperationId;

/// A write that has been looked up. One that was acknowledged by then stays valid, and so can be kept.
#[derive(Clone, Copy)]
pub(crate) struct LocatedWrite {
    pub(crate) id: OperationId,
    /// `None` if the write is not remembered.
    position: Option<Position>,
}

/// A version that has been looked up.
pub(crate) struct LocatedVersion<'a> {
    judge: &'a StalenessJudge,
    id: OperationId,
    /// The write that made the version; `None` if it is not remembered.
    write: Option<(Position, &'a Write)>,
    /// True if the version replaces every write that was complete before it began. That is so only if the store keeps one value per key, or
    /// if the version is a delete without a known context. Otherwise the two are siblings.
    replaces_earlier_writes: bool,
}

impl LocatedVersion<'_> {
    /// True if a replica that holds this version no longer lacks `write`, because the version is that write or has replaced it.
    #[inline]
    pub(crate) fn brings(&self, write: &LocatedWrite) -> bool {
        if self.id == write.id {
            return true;
        }
        let (Some((own, version)), Some(other)) = (&self.write, &write.position) else {
            return false;
        };
        let replaces = version.may_supersede(other.index)
            || (self.replaces_earlier_writes && precedes(other.end, version.start()));
        // The write may have been forgotten since it was looked up.
        replaces && own.key == other.key && self.judge.key_of_write(write.id).is_some()
    }
}

impl StalenessJudge {
    /// True if a replica that holds `version` no longer lacks `write`, because `version` is that write or has replaced it.
    #[must_use]
    pub fn brings(&self, version: OperationId, write: OperationId) -> bool {
        version == write || (self.locate_version(version)).brings(&self.locate_write(write))
    }

    pub(crate) fn locate_write(&self, id: OperationId) -> LocatedWrite {
        LocatedWrite {
            id,
            position: self.locate(id).map(|(position, _)| position),
        }
    }

    pub(crate) fn locate_version(&self, id: OperationId) -> LocatedVersion<'_> {
        LocatedVersion {
            judge: self,
            id,
            write: self.locate(id),
            replaces_earlier_writes: self.view == ConflictModel::OneValue
                || self.is_blind_delete(id),
        }
    }

    fn locate(&self, id: OperationId) -> Option<(Position, &Write)> {
        let answer = self.answers.get_write(id)?;
        let (key, index) = (answer.key, answer.own_index());
        let write = self.writes_of(key).get(index)?;
        let end = write.end();
        Some((Position { key, index, end }, write))
    }
}

/// Where a write stands among the writes of its key.
#[derive(Clone, Copy)]
struct Position {
    key: u32,
    index: u32,
    /// The time by which the write had certainly taken effect.
    end: Moment,
}
