//! The deletes of a key, and what they may have deleted.

use super::{AnswerVersions, KeyWrites, Write, WriteState, doubt};
use crate::judge::ConflictModel;
use crate::judge::order::{Moment, precedes};
use std::time::Duration;
use tidemark_core::event::{Operation, OperationKind, Outcome};
use tidemark_core::id::OperationId;
use tidemark_stats::ranges::Ranges;

/// A delete that may have taken effect. What it has certainly removed are the ancestors of its [`Write`].
pub(super) struct Delete {
    pub(super) index: u32,
    /// Whether it may remove any write that begins before it returns, because neither its context nor its reply says which.
    pub(super) is_blind: bool,
    /// Whether it is blind, and an attempt may take effect after it has returned.
    pub(super) may_be_late: bool,
    /// Everything that it may have removed.
    pub(super) deletes: Ranges,
}

impl KeyWrites {
    pub(super) fn begin_delete(&mut self, delete: Delete) {
        self.open_deletes += 1;
        self.excuses.get_or_insert_default();
        self.open_blind_deletes += u32::from(delete.is_blind);
        self.has_known_delete |= !delete.is_blind || delete.deletes.end() > 0;
        self.deleted.extend(&delete.deletes);
        self.deletes.push_back(delete);
    }

    /// Records the versions that a delete without a context found, according to its reply. Unless that list `is_exact`, the delete
    /// stays blind. Call it before [`KeyWrites::end`].
    pub(in crate::judge) fn resolve_delete(
        &mut self,
        index: u32,
        found: &AnswerVersions<'_>,
        is_exact: bool,
    ) {
        let is_open = self
            .get(index)
            .is_some_and(|write| write.state == WriteState::Open);
        let Some(place) = self.place_of_delete(index).filter(|_| is_open) else {
            return;
        };
        let mut ancestors = if found.has_forgotten {
            doubt::only(found.versions)
        } else {
            self.ancestors(found.versions)
        };
        self.close_gaps(&mut ancestors, index);
        let doubt = self.doubt(found.versions);
        self.has_known_delete = true;

        if is_exact {
            let delete = &mut self.deletes[place];
            self.open_blind_deletes -= u32::from(delete.is_blind);
            delete.is_blind = false;
            delete.deletes = ancestors.clone();
            delete.deletes.extend(&Ranges::below(doubt));
            self.deleted.extend(&delete.deletes);
        }
        if let Some(write) = self.get_mut(index) {
            write.ancestors = ancestors;
            write.doubt = doubt;
        }
    }

    pub(in crate::judge) fn is_blind_delete(&self, index: u32) -> bool {
        (self.place_of_delete(index)).is_some_and(|place| self.deletes[place].is_blind)
    }

    pub(super) fn end_delete(&mut self, index: u32, outcome: Outcome) {
        let before = self.next_index();
        let place = self.place_of_delete(index);
        let place = place.expect("an open delete is among the deletes");
        self.open_deletes -= 1;
        self.open_blind_deletes -= u32::from(self.deletes[place].is_blind);
        let finish = self.get(index).map(Write::finish);
        let excuses = self.excuses.get_or_insert_default();
        excuses.end(finish, outcome, self.open_deletes);
        if outcome == Outcome::Failed {
            self.deletes.remove(place);
            self.deleted = self.past.deleted.clone();
            for delete in &self.deletes {
                self.deleted.extend(&delete.deletes);
            }
            return;
        }
        self.last_delete = self.last_delete.max(finish);
        if outcome == Outcome::Ok {
            self.first_delete = self.first_delete.or(finish);
        }
        if self.deletes[place].is_blind {
            self.deletes[place].deletes = Ranges::below(before);
            self.deleted.extend(&self.deletes[place].deletes);
        }
    }

    /// Takes in a write that has returned. Returns whether it is a delete without a context of which an attempt got no answer.
    pub(in crate::judge) fn expect_late_delete(&mut self, index: u32, write: &Operation) -> bool {
        let is_unanswered = write.outcome == Outcome::Unknown || write.attempts > 1;
        self.place_of_delete(index).is_some_and(|place| {
            let delete = &mut self.deletes[place];
            delete.may_be_late = delete.is_blind && is_unanswered;
            delete.may_be_late
        })
    }

    /// Takes in that a node has stored a write. A late attempt of a delete without a context may have found all that has begun since.
    pub(in crate::judge) fn delete_late(&mut self, index: u32) {
        let before = self.next_index();
        if let Some(place) = self.place_of_delete(index)
            && self.deletes[place].may_be_late
        {
            self.deletes[place].deletes = Ranges::below(before);
            self.deleted.extend(&self.deletes[place].deletes);
        }
    }

    pub(super) fn place_of_delete(&self, index: u32) -> Option<usize> {
        self.deletes
            .binary_search_by_key(&index, |delete| delete.index)
            .ok()
    }

    /// Allows for an unrecorded delete of everything that has begun, which may take effect at any time from now on.
    pub(in crate::judge) fn excuse(&mut self) {
        let all = Ranges::below(self.next_index());
        self.deleted.extend(&all);
        self.past.deleted.extend(&all);
        self.last_delete = Some((Duration::MAX, OperationId::NONE));
        self.excuses.get_or_insert_default().acknowledged = self.last_delete;
    }

    /// Whether a read returned something that was deleted before; `None` if nothing is known to have been deleted. `newer` are the
    /// writes that it misses in the single-value view.
    pub(super) fn resurrected(
        &self,
        read: Moment,
        returned: &[u32],
        newer: &[&Write],
    ) -> Option<bool> {
        let by_ancestry = self.returns_ancestor_of_delete(read, returned);
        let follows_delete = self
            .first_delete
            .is_some_and(|finish| precedes(finish, read));
        if self.view == ConflictModel::Siblings || !follows_delete {
            return by_ancestry;
        }
        // With one value, a delete also removes every write that had finished before it began, whatever its context.
        let misses_delete = newer
            .iter()
            .any(|write| write.kind == OperationKind::Delete);
        Some(by_ancestry == Some(true) || misses_delete && !returned.is_empty())
    }

    /// Whether a read returned an ancestor of a delete that was complete; `None` if there is no such delete whose ancestors are known.
    fn returns_ancestor_of_delete(&self, read: Moment, returned: &[u32]) -> Option<bool> {
        if !self.has_known_delete {
            return None;
        }
        let recent = self.deletes.iter().filter_map(|delete| {
            let write = self.get(delete.index)?;
            let is_known = !delete.is_blind || write.ancestors.end() > 0;
            (is_known && precedes(write.finish(), read)).then_some(&write.ancestors)
        });
        let deletes = || recent.clone().chain(&self.past.surely_deleted);
        deletes().next()?;
        // The first test spares nearly all reads the search through the deletes.
        let is_back = |version: &u32| {
            self.deleted.contains(*version)
                && !self.get(*version).is_some_and(|write| write.is_late)
                && deletes().any(|deleted| deleted.contains(*version))
        };
        Some(returned.iter().any(is_back))
    }
}
