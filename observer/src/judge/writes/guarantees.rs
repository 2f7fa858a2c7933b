//! The session guarantees that an answer keeps or breaks.
//!
//! Reference: D. Terry et al., “Session guarantees for weakly consistent replicated data”, PDIS 1994; F. Freitas et al.,
//! “Characterizing the consistency of online services”, DSN 2016, for the part of them that a reader can see.

use super::{AbsentWrites, KeyWrites, UncoveredWrites, Write, combined, staleness};
use crate::judge::order::{Moment, precedes};
use crate::judge::session::{Session, VersionRead};
use crate::judge::{ConflictModel, Staleness};
use smallvec::SmallVec;
use tidemark_core::id::OperationId;
use tidemark_stats::ranges::Ranges;

/// Whether a read kept each session guarantee. A field is `None` if the read could not have broken that guarantee.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionGuarantees {
    /// Whether the read kept read-your-writes. `None` unless the session had an acknowledged write of the key before the read.
    pub read_your_writes: Option<GuaranteeResult>,
    /// Read-your-writes, judged as if the store kept only one value per key.
    pub read_your_writes_single_value: Option<GuaranteeResult>,
    /// Whether the read kept monotonic reads. `None` unless the session had read a version of the key before.
    pub monotonic_reads: Option<GuaranteeResult>,
    /// Monotonic reads, judged as if the store kept only one value per key.
    pub monotonic_reads_single_value: Option<GuaranteeResult>,
    /// Whether the read kept monotonic writes. `None` unless it returned a write that followed an acknowledged write of the key in the
    /// writer's session.
    pub monotonic_writes: Option<GuaranteeResult>,
    /// Whether the read kept writes-follow-reads. `None` unless it returned a write that followed a read of a version of the key in the
    /// writer's session.
    pub writes_follow_reads: Option<GuaranteeResult>,
}

/// Whether a read kept a guarantee that it could have broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GuaranteeResult {
    /// The read missed no write that the guarantee requires.
    Kept,
    /// The read missed writes that the guarantee requires. The value says how many, and for how long.
    Broken(Staleness),
}

impl GuaranteeResult {
    fn new(missing: Option<Staleness>) -> Self {
        missing.map_or(Self::Kept, Self::Broken)
    }
}

/// A successful read, with everything that is needed to check its session guarantees.
pub(super) struct CompletedRead<'a> {
    /// All writes of the read's key.
    pub(super) writes: &'a KeyWrites,
    pub(super) begun: Moment,
    /// The indices of the writes that the read returned.
    pub(super) returned: &'a [u32],
    pub(super) uncovered: &'a UncoveredWrites<'a>,
    /// The writes that were complete when the read began, and that the answer neither has nor supersedes.
    pub(super) absent: &'a AbsentWrites,
    /// When each returned version had taken effect. If the store keeps one value per key, a write that began after all these moments is
    /// newer than the answer.
    pub(super) answer_ends: &'a [Moment],
}

impl CompletedRead<'_> {
    /// Checks all session guarantees for this read. `view` says whether the store keeps siblings or only one value per key.
    pub(super) fn guarantees(&self, view: ConflictModel) -> SessionGuarantees {
        let guarantees = self.guarantees_with_siblings();
        match view {
            ConflictModel::Siblings => guarantees,
            // In this view, a write that finished before a returned one began is never newer, so the last two cannot be broken.
            ConflictModel::OneValue => SessionGuarantees {
                read_your_writes: guarantees.read_your_writes_single_value,
                monotonic_reads: guarantees.monotonic_reads_single_value,
                monotonic_writes: guarantees.monotonic_writes.map(|_| GuaranteeResult::Kept),
                writes_follow_reads: guarantees
                    .writes_follow_reads
                    .map(|_| GuaranteeResult::Kept),
                ..guarantees
            },
        }
    }

    /// Checks all session guarantees for a store that keeps siblings.
    fn guarantees_with_siblings(&self) -> SessionGuarantees {
        let session = self.writes.session(self.begun.operation);
        let has_written = session.is_some_and(|session| session.has_written_before(self.begun));
        let session_with_reads = session.filter(|session| session.has_read_before(self.begun));
        SessionGuarantees {
            read_your_writes: has_written.then(|| self.read_your_writes(self.absent.finishes())),
            read_your_writes_single_value: has_written.then(|| {
                let newer = self.writes.newer_than_answer(self.begun, self.answer_ends);
                self.read_your_writes(newer.map(Write::finish))
            }),
            monotonic_reads: session_with_reads.map(|session| self.monotonic_reads(session)),
            monotonic_reads_single_value: session_with_reads
                .map(|session| self.monotonic_reads_single_value(session)),
            monotonic_writes: self.monotonic_writes(),
            writes_follow_reads: self.writes_follow_reads(),
        }
    }

    /// Read-your-writes is broken if one of the `missed` writes, which are given by their finishes, comes from the reader's own session.
    fn read_your_writes(&self, missed: impl Iterator<Item = Moment>) -> GuaranteeResult {
        let own_writes =
            missed.filter(|write| is_same_session(write.operation, self.begun.operation));
        GuaranteeResult::new(staleness(self.begun.at, own_writes))
    }

    /// Monotonic reads is broken if the answer neither has nor supersedes a version that the session had read before.
    fn monotonic_reads(&self, session: &Session) -> GuaranteeResult {
        let read_before = session.versions_read_outside(&self.uncovered.covered, self.begun);
        GuaranteeResult::new(self.staleness_against(read_before))
    }

    /// Checks monotonic reads for a store with one value per key. The guarantee is broken if the session had earlier read a version that is
    /// newer than every version that this read returned.
    fn monotonic_reads_single_value(&self, session: &Session) -> GuaranteeResult {
        // A version that was read before the returned writes had finished cannot be newer than they are.
        let last_end = self.answer_ends.iter().map(|end| end.at).max();
        let mut total = None;
        for version in session.versions_read_since(last_end.unwrap_or_default(), self.begun) {
            let is_newer = self.writes.get(version.index).is_some_and(|write| {
                !write.has_failed() && write.began_after_all(self.answer_ends)
            });
            if is_newer {
                let t = self.begun.at.saturating_sub(version.known_at);
                total = combined(total, Some(Staleness { t, k: 1 }));
            }
        }
        GuaranteeResult::new(total)
    }

    /// Monotonic writes is broken if the read returns a write, but misses an earlier write of the same session. `None` if no returned write
    /// has such a predecessor.
    fn monotonic_writes(&self) -> Option<GuaranteeResult> {
        let has_predecessor = |write: &&Write| {
            self.writes
                .session(write.id)
                .is_some_and(|session| session.has_written_before(write.start()))
        };
        let successors: SmallVec<[&Write; 4]> =
            self.returned_writes().filter(has_predecessor).collect();
        if successors.is_empty() {
            return None;
        }
        let missed_predecessors = self.absent.finishes().filter(|missed| {
            successors.iter().any(|successor| {
                is_same_session(successor.id, missed.operation)
                    && precedes(*missed, successor.start())
            })
        });
        Some(GuaranteeResult::new(staleness(
            self.begun.at,
            missed_predecessors,
        )))
    }

    /// Writes-follow-reads is broken if the read returns a write, but misses a version that the writer had read before. `None` if no
    /// returned write came after a read.
    fn writes_follow_reads(&self) -> Option<GuaranteeResult> {
        let mut writes_after_reads = self
            .returned_writes()
            .filter(|write| write.follows_reads)
            .peekable();
        writes_after_reads.peek()?;

        // The answer covers the ancestors of a returned write, so only the other versions that its writer had read can be missing.
        let read_by_writers = writes_after_reads.flat_map(|write| {
            let indices = write
                .read_but_not_superseded
                .iter()
                .flat_map(|indices| indices.iter());
            indices.map(|index| VersionRead {
                index: *index,
                known_at: write.begun,
            })
        });
        Some(GuaranteeResult::new(
            self.staleness_against(read_by_writers),
        ))
    }

    /// Measures how stale the read's answer is, compared with the `required` versions. k counts the required versions and their ancestors
    /// that the answer lacks. t is the time from when the earliest lacking required version was known until the read began. `None` if the
    /// answer lacks no required version.
    fn staleness_against(&self, required: impl Iterator<Item = VersionRead>) -> Option<Staleness> {
        let mut first_known = None;
        let mut lacking = Ranges::default();
        for VersionRead { index, known_at } in required {
            let write = self.writes.get(index);
            // A failed write did not happen, so it cannot be missing.
            if self.uncovered.covered.contains(index) || write.is_some_and(Write::has_failed) {
                continue;
            }
            first_known = Some(first_known.map_or(known_at, |first| known_at.min(first)));
            lacking.add(index);
            if let Some(write) = write {
                lacking.extend(&write.ancestors);
            }
        }
        let first_known = first_known?;

        let missing = self
            .uncovered
            .writes
            .iter()
            .filter(|write| lacking.contains(write.index) && !write.has_failed());
        Some(Staleness {
            t: self.begun.at.saturating_sub(first_known),
            // `uncovered` lists only remembered writes, but at least one version is known to be missing.
            k: (missing.count() as u64).max(1),
        })
    }

    /// The writes that the read returned, except those that are no longer kept in memory.
    fn returned_writes(&self) -> impl Iterator<Item = &Write> {
        self.returned
            .iter()
            .filter_map(|index| self.writes.get(*index))
    }
}

fn is_same_session(first: OperationId, second: OperationId) -> bool {
    first.issuer() == second.issuer()
}
