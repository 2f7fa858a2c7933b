//! What is known about a write.

use super::StalenessJudge;
use bytes::Bytes;
use tidemark_core::id::OperationId;

/// What is known about a possible write of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteStatus {
    /// It has not returned.
    Open,
    /// It was acknowledged.
    Acknowledged,
    /// It failed.
    Failed,
    /// It may or may not have taken effect.
    Unknown,
    /// It may have been a write of the key, but is beyond the horizon, in a gap, or was not recorded.
    Forgotten,
    /// No such write has been seen.
    Nothing,
}

impl StalenessJudge {
    /// Returns what is known about a possible write of `key`.
    #[must_use]
    pub fn known(&self, key: &Bytes, id: OperationId) -> WriteStatus {
        let place = self.places.get(key).copied();
        match self.answers.get(id).zip(place) {
            Some((answer, index)) if answer.place == index && answer.is_write => {
                let write = self.keys[index as usize].1.get(answer.versions[0]);
                write.map_or(WriteStatus::Forgotten, |write| write.known())
            }
            Some(_) => WriteStatus::Nothing,
            None if self.is_forgotten(id) || self.may_be_unrecorded(id) => WriteStatus::Forgotten,
            None => WriteStatus::Nothing,
        }
    }

    /// If a write was not acknowledged: the read by whose end it had taken effect.
    pub fn witness(&self, id: OperationId) -> Option<OperationId> {
        let answer = self.answers.get(id).filter(|answer| answer.is_write)?;
        let write = self.keys[answer.place as usize].1.get(answer.versions[0])?;
        write.witness().map(|(_, read)| read)
    }
}
