//! Finds the writes that a read's answer neither returns nor supersedes. In a store with siblings, these are the writes that it can miss.

use super::{AnswerVersions, KeyWrites, Write};
use crate::judge::past::UncoveredPast;
use crate::judge::{ConflictModel, WriteIndices};
use tidemark_core::event::OperationKind;
use tidemark_stats::ranges::Ranges;

/// The writes of a key that an answer does not account for: it neither returns nor supersedes them, and no delete may have removed them.
pub(in crate::judge) struct UncoveredWrites<'a> {
    /// The writes that a read's answer accounts for: it returns them or may supersede them, or a delete may have removed them.
    pub(in crate::judge) covered: Ranges,
    /// The writes that a read's answer does not account for, oldest first. Writes that are too old to be remembered are left out.
    pub(in crate::judge) writes: Vec<&'a Write>,
    /// Whether a read's answer fails to account for none, some or all of the writes that are too old to be remembered.
    pub(super) past: UncoveredPast,
}

impl KeyWrites {
    /// Finds the writes that an answer neither returns nor supersedes, and that no delete may have removed.
    pub(super) fn uncovered(&self, answer: &AnswerVersions<'_>) -> UncoveredWrites<'_> {
        let mut covered = self.covered_by_answer(answer);
        covered.extend(&self.deleted);
        // An open delete without a context may delete anything. A store that keeps one value is not judged by ancestry.
        if self.open_blind_deletes > 0 || self.view == ConflictModel::OneValue {
            covered.extend(&Ranges::below(self.next_index()));
        }
        let kept = self.kept.values().map(|write| &**write);
        let mut writes = Vec::from_iter(kept.filter(|write| !covered.contains(write.index)));
        let gaps = covered.gaps(self.past.base, self.next_index());
        gaps.for_each(|index| writes.extend(self.get(index)));
        UncoveredWrites {
            writes,
            past: self.past.uncovered_by(&covered, self.kept.keys().copied()),
            covered,
        }
    }

    /// The writes that a read has missed if it returned `versions`: those that its answer [lacks](Self::lacked), and that were
    /// acknowledged.
    pub(in crate::judge) fn missed<'a>(
        &'a self,
        uncovered: &'a UncoveredWrites<'a>,
        versions: &'a [u32],
    ) -> impl Iterator<Item = &'a Write> {
        let lacked = self.lacked(uncovered, versions);
        lacked.filter(|write| write.is_complete())
    }

    /// The writes that a read visibly lacks if it returned `versions`. These are the writes in `uncovered`, but a delete counts only if it
    /// removed one of `versions`. Otherwise a missing delete cannot be seen, because an answer never shows a tombstone.
    pub(super) fn lacked<'a>(
        &'a self,
        uncovered: &'a UncoveredWrites<'a>,
        versions: &'a [u32],
    ) -> impl Iterator<Item = &'a Write> {
        let removed_a_returned_version = |delete: &Write| {
            versions.iter().any(|version| {
                !self.failed.contains(*version) && delete.ancestors.contains(*version)
            })
        };
        let writes = uncovered.writes.iter().copied();
        writes.filter(move |write| {
            write.kind != OperationKind::Delete || removed_a_returned_version(write)
        })
    }

    /// Finds the writes that a read's answer does not account for. [`KeyWrites::uncovered`] leaves out every write that a delete may have
    /// removed. This function includes such a write if it superseded one of the returned versions.
    ///
    /// A replica that had received that write, or a delete that covers it, would have dropped the version. So the read has missed the
    /// write, whether or not the delete happened.
    pub(super) fn uncovered_by_read(&self, answer: &AnswerVersions<'_>) -> UncoveredWrites<'_> {
        let mut uncovered = self.uncovered(answer);
        let has_deletes = self.excuses.is_some();
        if !has_deletes || self.view == ConflictModel::OneValue {
            return uncovered;
        }

        // Only a returned version that some acknowledged write has superseded can show such a miss.
        let is_outdated =
            |version: &u32| self.superseded.contains(*version) && !self.failed.contains(*version);
        let outdated: WriteIndices = answer
            .versions
            .iter()
            .copied()
            .filter(is_outdated)
            .collect();
        let Some(oldest) = outdated.iter().min() else {
            return uncovered;
        };

        // Starting here keeps the search short, however many writes of the key were deleted before.
        let first = self.first_possible_successor(*oldest);
        let in_answer = self.covered_by_answer(answer);
        let kept = self.kept.range(first..).map(|(index, _)| *index);
        let kept = kept.filter(|index| !in_answer.contains(*index));
        let recent = in_answer.gaps(first.max(self.past.base), self.next_index());
        let excused = kept
            .chain(recent)
            .filter(|index| uncovered.covered.contains(*index));
        let successors = excused.filter_map(|index| {
            let write = self.get(index)?;
            let is_successor = write.is_complete()
                && !write.has_assumed_ancestors
                && outdated
                    .iter()
                    .any(|version| write.ancestors.contains(*version));
            is_successor.then_some(write)
        });
        uncovered.writes.extend(successors);
        uncovered.writes.sort_unstable_by_key(|write| write.index);
        uncovered
    }

    /// Whether one of these versions may have been superseded by a delete, or by a deleted write, that is too old to be remembered.
    pub(super) fn may_have_forgotten_deletion(&self, versions: &[u32]) -> bool {
        let may_have_forgotten_successor = |version: &u32| {
            self.first_possible_successor(*version) < self.past.base
                && (self.superseded.contains(*version) || self.deleted.contains(*version))
        };
        self.excuses.is_some() && versions.iter().any(may_have_forgotten_successor)
    }

    /// Where to start looking for acknowledged writes that superseded `version`: none has a lower index. A key's writes are indexed in the
    /// order in which they began.
    fn first_possible_successor(&self, version: u32) -> u32 {
        version.saturating_sub(self.longest_lead)
    }

    /// The writes that an operation's answer accounts for: the versions that it returned, and all writes that those may have superseded.
    pub(super) fn covered_by_answer(&self, answer: &AnswerVersions<'_>) -> Ranges {
        let mut covered = self.possibly_covered(answer.versions);
        if answer.has_forgotten {
            covered.extend(&Ranges::below(self.past.base));
        }
        covered
    }
}
