//! The deletes of a key, and what they may have deleted.

use super::{KeyWrites, Write};
use crate::judge::order::{Moment, precedes};
use std::time::Duration;
use tidemark_core::event::{Operation, Outcome};
use tidemark_core::id::OperationId;
use tidemark_stats::ranges::Ranges;

pub(super) struct Delete {
    pub(super) index: u32,
    pub(super) is_blind: bool,
    /// Whether it has no context, and an attempt may take effect after it has returned.
    pub(super) may_be_late: bool,
    pub(super) deletes: Ranges,
}

impl KeyWrites {
    pub(super) fn begin_delete(&mut self, delete: Delete) {
        self.open_deletes += 1;
        self.excuses.get_or_insert_default();
        self.open_blind_deletes += u32::from(delete.is_blind);
        self.has_delete_with_context |= !delete.is_blind;
        self.deleted.extend(&delete.deletes);
        self.deletes.push_back(delete);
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

    /// Whether a read returned something that was deleted before; `None` if nothing was deleted.
    pub(super) fn resurrected(&self, read: Moment, returned: &[u32]) -> Option<bool> {
        if !self.has_delete_with_context {
            return None;
        }
        let is_over = |delete: &&Delete| {
            let write = self.get(delete.index);
            !delete.is_blind && write.is_some_and(|write| precedes(write.finish(), read))
        };
        let recent = self
            .deletes
            .iter()
            .filter(is_over)
            .map(|delete| &delete.deletes);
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
