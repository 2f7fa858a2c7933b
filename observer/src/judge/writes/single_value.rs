//! The single-value view: a write is newer than another if it began after the other had finished.

use super::{AnswerVersions, KeyWrites, Write, WriteState};
use crate::judge::order::{Moment, PackedMoment, precedes};
use smallvec::SmallVec;
use tidemark_core::event::Outcome;
use tidemark_core::id::OperationId;

impl Write {
    /// The time by which the write had certainly taken effect: its acknowledgement or, without one, the end of the first read that returned
    /// it. Writes that begin after this are newer.
    pub(in crate::judge) fn end(&self) -> Moment {
        self.witness().unwrap_or_else(|| self.finish())
    }

    /// For a write that gets no acknowledgement: the end of the first read that returned it, which proves that the write had taken
    /// effect by then. `None` for any other write, and if no read has returned it.
    pub(in crate::judge) fn witness(&self) -> Option<Moment> {
        let is_unacknowledged = match self.state {
            WriteState::Open => self.foreseen.is_some_and(|outcome| outcome != Outcome::Ok),
            WriteState::Complete(_) => false,
            WriteState::Failed | WriteState::Unknown => true,
        };
        if is_unacknowledged {
            self.seen.map(PackedMoment::unpacked)
        } else {
            None
        }
    }

    /// True if this write began after every moment in `ends`, which are the ends of other operations.
    pub(in crate::judge) fn began_after_all(&self, ends: &[Moment]) -> bool {
        ends.iter().all(|end| precedes(*end, self.start()))
    }
}

impl KeyWrites {
    /// True if the staleness check needs to know in advance how the write with this index will end. That is so if the write is in flight, a
    /// read has returned it, and another write began after that read. The other write counts as newer only if the first gets no
    /// acknowledgement.
    pub(in crate::judge) fn needs_outcome(&self, index: u32) -> bool {
        self.get(index).is_some_and(|write| {
            let has_successor = |seen| self.recent.back().is_none_or(|last| last.begun >= seen);
            write.state == WriteState::Open
                && write.foreseen.is_none()
                && write.seen_at().is_some_and(has_successor)
        })
    }

    /// Records in advance how a write that is still in flight will end.
    pub(in crate::judge) fn foresee(&mut self, index: u32, outcome: Outcome) {
        if let Some(write) = self.get_mut(index) {
            write.foreseen = Some(outcome);
        }
    }

    /// Records that the client has sent a write more than once.
    pub(in crate::judge) fn note_retry(&mut self, index: u32) {
        if let Some(write) = self.get_mut(index) {
            write.is_retried = true;
        }
    }

    /// Returns when each version in an answer had taken effect. A write that began after all these moments is newer than the answer.
    pub(super) fn answer_ends(&self, answer: &AnswerVersions<'_>) -> SmallVec<[Moment; 2]> {
        // A read that found nothing may have met the last delete. A delete in flight may have taken effect after any write.
        if answer.versions.is_empty() && !answer.has_forgotten {
            let delete_end = if self.open_deletes > 0 {
                Some(Moment::NEVER)
            } else {
                self.last_delete
            };
            return delete_end.into_iter().collect();
        }

        let remembered = answer.versions.iter().filter_map(|index| self.get(*index));
        let mut ends: SmallVec<_> = remembered.map(Write::end).collect();
        if answer.has_forgotten {
            // A forgotten write finished no later than the last of them, unless it may be one that never finished.
            ends.push(
                match (self.past.last_finish, self.past.last_unacknowledged_start) {
                    (Some(last), None) => Moment::new(last.at, OperationId::NONE),
                    _ => Moment::NEVER,
                },
            );
        }
        ends
    }

    /// The writes that were complete before `read` began, and that began after all of `answer_ends`. These are the writes that the read
    /// misses in a store with one value per key.
    pub(in crate::judge) fn newer_than_answer<'a>(
        &'a self,
        read: Moment,
        answer_ends: &'a [Moment],
    ) -> impl Iterator<Item = &'a Write> {
        // The writes come newest first, so the search can stop at the first one that finished before a returned version did.
        self.complete_before(read)
            .take_while(|write| answer_ends.iter().all(|end| end.at <= write.finish().at))
            .filter(|write| write.began_after_all(answer_ends))
    }

    /// The writes that began after all of `answer_ends`, whatever their outcome, newest first.
    pub(super) fn begun_after<'a>(
        &'a self,
        answer_ends: &'a [Moment],
    ) -> impl Iterator<Item = &'a Write> {
        let kept = self.kept.values().rev().map(|write| &**write);
        let newest_first = self.recent.iter().rev().chain(kept);
        newest_first
            .take_while(|write| answer_ends.iter().all(|end| end.at <= write.begun))
            .filter(|write| write.began_after_all(answer_ends))
    }

    /// The writes that were complete before a read, newest first.
    pub(super) fn complete_before(&self, read: Moment) -> impl Iterator<Item = &Write> {
        let complete = self.complete.range(..self.complete_until(read.at)).rev();
        complete
            .filter_map(|completion| self.get(completion.index))
            .filter(move |write| precedes(write.finish(), read))
    }
}
