//! Which writes of a key are forgotten, and what is left of them.

use super::{KeyWrites, Write, WriteState};
use smallvec::SmallVec;
use std::collections::VecDeque;
use tidemark_core::event::OperationKind;
use tidemark_core::id::OperationId;
use tidemark_stats::packed::PackedDuration;

impl KeyWrites {
    /// Moves the oldest write to the kept ones. Forgets it, and one that was kept before, if superseded. Returns the forgotten writes.
    pub(in crate::judge) fn retire(&mut self) -> SmallVec<[OperationId; 2]> {
        let mut forgotten = SmallVec::new();
        if let Some(write) = self.recent.pop_front() {
            self.kept.insert(self.past.base, Box::new(write));
            if self.recent.is_empty() {
                self.recent = VecDeque::new();
            }
            self.past.base += 1;
            forgotten.extend(self.forget(self.past.base - 1));
        }
        let doubted = self.kept.range(self.doubted..).next();
        let doubted = doubted.or_else(|| self.kept.first_key_value());
        if let Some(index) = doubted.map(|(index, _)| *index) {
            self.doubted = index + 1;
            forgotten.extend(self.forget(index));
        }
        forgotten
    }

    /// Forgets a kept write if no read can miss it alone.
    fn forget(&mut self, index: u32) -> Option<OperationId> {
        let write = self.kept.get(&index)?;
        let is_deleted = write.kind == OperationKind::Put
            && self.open_deletes == 0
            && self.deleted.contains(index);
        let is_over = self.superseded.contains(index) || is_deleted;
        let is_void = write.state == WriteState::Failed && write.seen.is_none();
        if !is_over && !is_void || write.state == WriteState::Open {
            return None;
        }
        if let WriteState::Complete(finish) = write.state {
            let until = self.complete_until(finish);
            let place = (0..until)
                .rev()
                .find(|place| self.complete[*place].1 == index);
            place.and_then(|place| self.complete.remove(place));
        }
        let write = self.kept.remove(&index)?;
        let past = &mut self.past;
        match write.state {
            WriteState::Complete(finish) => past.complete((finish, write.id)),
            WriteState::Open | WriteState::Failed | WriteState::Unknown => {
                past.unfinished = past.unfinished.max(Some(PackedDuration::of(write.begun)));
            }
        }
        let lasting = match write.state {
            WriteState::Complete(finish) if write.kind == OperationKind::Put => Some(finish),
            WriteState::Complete(_)
            | WriteState::Open
            | WriteState::Failed
            | WriteState::Unknown => None,
        };
        if is_deleted || lasting.is_none() && write.seen.is_none() {
            past.idle.add(index);
        } else {
            past.seen = past.seen.into_iter().chain(write.seen_at()).min();
            lasting
                .into_iter()
                .for_each(|finish| past.lasting.add(finish));
        }
        self.forget_delete(&write, index);
        Some(write.id)
    }

    fn forget_delete(&mut self, write: &Write, index: u32) {
        let place = self.place_of_delete(index);
        let Some(delete) = place.and_then(|place| self.deletes.remove(place)) else {
            return;
        };
        self.past.deleted.extend(&delete.deletes);
        let is_known = !delete.is_blind || write.ancestors.end() > 0;
        if is_known && matches!(write.state, WriteState::Complete(_)) {
            let surely = self.past.surely_deleted.get_or_insert_default();
            surely.extend(&write.ancestors);
        }
    }
}
