//! Compares the answer of one read with the writes of its key. This is where a read is found to be stale.

use super::excuses::Excuse;
use super::guarantees::{CompletedRead, SessionGuarantees};
use super::{
    AbsentWrites, AnswerVersions, EmptyReadExplanation, KeyWrites, UncoveredWrites, Write,
    WriteState, combined, staleness,
};
use crate::judge::order::{Moment, precedes};
use crate::judge::past::{MissedWrites, UncoveredPast};
use crate::judge::{ConflictModel, Judgement, Staleness};
use smallvec::SmallVec;
use std::time::Duration;
use tidemark_core::event::Operation;
use tidemark_stats::packed::PackedDuration;

/// The result of comparing a read with the writes of its key.
pub(in crate::judge) struct ReadFindings {
    /// Whether the read was stale, and by how much. `None` if no write had been acknowledged when the read began.
    pub(in crate::judge) judgement: Option<Judgement>,
    pub(in crate::judge) guarantees: SessionGuarantees,
}

impl KeyWrites {
    /// Judges a read that returned `answer`, and adds the writes that it lacks to `absent`.
    pub(in crate::judge) fn judge(
        &self,
        read: &Operation,
        answer: &AnswerVersions<'_>,
        excuse: &Excuse,
        absent: &mut AbsentWrites,
    ) -> ReadFindings {
        let start = Moment::start_of(read);
        let answer_ends = self.answer_ends(answer);
        let uncovered = self.uncovered_by_read(answer);
        let returned = answer.versions.iter().filter_map(|index| self.get(*index));
        let updates: SmallVec<[&Write; 2]> =
            returned.filter(|write| write.has_ancestors()).collect();
        // These are the writes that a store with siblings misses. If it keeps one value, there are none.
        for write in self.lacked(&uncovered, answer.versions) {
            absent.lacked.push(write.id);
            if write.is_complete() && precedes(write.finish(), start) {
                absent.add_missed(write, &updates);
            }
        }

        // A session may have read a write that is not complete, so guarantees can break even if the read cannot be stale.
        let completed_read = CompletedRead {
            writes: self,
            begun: start,
            returned: answer.versions,
            uncovered: &uncovered,
            absent,
            answer_ends: &answer_ends,
        };
        let guarantees = completed_read.guarantees(self.view);
        let Some(newest) = self.last_completion_before(start) else {
            return ReadFindings {
                judgement: None,
                guarantees,
            };
        };

        // Judge the read as if the store kept one value per key. An empty answer is taken to be as new as the last delete. But a delete
        // that timed out can explain only one empty answer, so it does not count if an earlier read already needed it.
        let newer_than = match excuse.explanation {
            EmptyReadExplanation::UsedUp => &excuse.delete_ends,
            EmptyReadExplanation::Needless
            | EmptyReadExplanation::Granted
            | EmptyReadExplanation::Forgotten => &answer_ends,
        };
        let newer: SmallVec<[&Write; 4]> = self.newer_than_answer(start, newer_than).collect();
        let misses_all_forgotten = answer_ends.is_empty();
        let single_value = self.total_staleness(
            start,
            newer.iter().map(|write| write.finish()),
            misses_all_forgotten.then_some(self.past.complete),
        );

        // Judge the read as if the store kept siblings.
        let misses_all_forgotten = uncovered.past == UncoveredPast::Everything;
        let multi_value = self.total_staleness(
            start,
            absent.finishes(),
            misses_all_forgotten.then_some(self.past.lasting),
        );

        let staleness = match self.view {
            ConflictModel::Siblings => multi_value,
            ConflictModel::OneValue => {
                for write in &newer {
                    absent.add_missed(write, &updates);
                }
                single_value
            }
        };

        let depends_on_forgotten_writes = answer.has_forgotten
            || self.past.was_returned
            || uncovered.past == UncoveredPast::Part
            || self.is_older_than_forgotten_write(&answer_ends)
            || self.may_have_forgotten_deletion(answer.versions)
            || excuse.explanation == EmptyReadExplanation::Forgotten
            || self.forgot_writes_during(start);
        let judgement = Judgement {
            newest: newest.operation,
            age: start.at - newest.at,
            concurrent: self.has_write_overlapping(start),
            staleness,
            single_value,
            multi_value,
            resurrected: self.resurrected(start, answer.versions, &newer),
            gone: self.lacks_version_seen_before(start, &uncovered, &answer_ends),
            unacknowledged: self.returns_unacknowledged_write(start, answer.versions),
            is_at_least: depends_on_forgotten_writes,
        };
        ReadFindings {
            judgement: Some(judgement),
            guarantees,
        }
    }

    /// Returns when a write of this key was last acknowledged before `start`. This includes old writes of which only a summary is kept.
    fn last_completion_before(&self, start: Moment) -> Option<Moment> {
        let remembered = self.complete_before(start).next().map(Write::finish);
        if self.past.is_before(start) {
            remembered.max(self.past.last_finish)
        } else {
            remembered
        }
    }

    /// Computes the staleness of a read that began at `start`; `None` if it missed no write. `remembered` has the finishes of the recent
    /// writes that it missed. `forgotten` sums up the old missed writes, whose details are no longer kept.
    fn total_staleness(
        &self,
        start: Moment,
        remembered: impl Iterator<Item = Moment>,
        forgotten: Option<MissedWrites>,
    ) -> Option<Staleness> {
        let of_remembered = staleness(start.at, remembered);

        // Forgotten writes can only be counted together, so they count only if all were complete before the read.
        if let Some(MissedWrites {
            count,
            first: Some(first),
        }) = forgotten
            && self.past.is_before(start)
        {
            let of_forgotten = Staleness {
                t: start.at.saturating_sub(first),
                k: count,
            };
            return combined(of_remembered, Some(of_forgotten));
        }
        of_remembered
    }

    /// True if every returned version is older than some write whose details are no longer kept. The read may then have missed such old
    /// writes too.
    pub(super) fn is_older_than_forgotten_write(&self, answer_ends: &[Moment]) -> bool {
        let last_finish = self.past.last_finish.map(|finish| finish.at);
        let last_start = self
            .past
            .last_unacknowledged_start
            .map(PackedDuration::time);
        last_finish.max(last_start).is_some_and(|last| {
            !answer_ends.is_empty() && answer_ends.iter().all(|end| end.at <= last)
        })
    }

    /// True if a write overlapped the read that began at `start` and returns now.
    fn has_write_overlapping(&self, start: Moment) -> bool {
        self.open > 0 || self.last_return.is_some_and(|last| !precedes(last, start))
    }

    /// Whether the read that began at `start` lacks a version that an earlier read of any client had returned. `None` if there was no
    /// earlier read.
    fn lacks_version_seen_before(
        &self,
        start: Moment,
        uncovered: &UncoveredWrites<'_>,
        answer_ends: &[Moment],
    ) -> Option<bool> {
        if !precedes(self.first_read?, start) {
            return None;
        }
        let is_before_read = |seen_at: Option<Duration>| seen_at.is_some_and(|at| at < start.at);
        let (lacks_remembered, lacks_all_forgotten) = match self.view {
            ConflictModel::Siblings => (
                uncovered
                    .writes
                    .iter()
                    .any(|write| is_before_read(write.seen_at())),
                uncovered.past == UncoveredPast::Everything,
            ),
            ConflictModel::OneValue => (
                self.begun_after(answer_ends)
                    .any(|write| is_before_read(write.seen_at())),
                answer_ends.is_empty(),
            ),
        };
        Some(lacks_remembered || (lacks_all_forgotten && is_before_read(self.past.first_seen)))
    }

    /// Whether a read returned a write that failed or has an unknown outcome. `None` if the read had no chance to do so, because no write
    /// of the key had ended in that way before the read's `start`.
    fn returns_unacknowledged_write(&self, start: Moment, returned: &[u32]) -> Option<bool> {
        if !precedes(self.first_unacknowledged?, start) {
            return None;
        }
        let mut writes = returned.iter().filter_map(|index| self.get(*index));
        Some(writes.any(|write| matches!(write.state, WriteState::Failed | WriteState::Unknown)))
    }
}
