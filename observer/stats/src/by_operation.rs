//! Tables by operation id. An issuer numbers its operations in order, so the recent ones lie side by side in memory.

use crate::lookup::{FastMap, MIN_CLEANUP_SIZE};
use std::collections::hash_map::Entry;
use std::time::Duration;
use tidemark_core::id::OperationId;
use tidemark_core::time::nanoseconds;

/// A map from operations to values.
pub struct ByOperation<V> {
    /// Each page covers [`PAGE`] consecutive ids. It has each id's position in `slots`, counted from 1, or 0 if the id has no value.
    pages: FastMap<u64, [u32; PAGE]>,
    slots: Vec<Option<V>>,
    /// The positions of the empty slots, counted from 1.
    free: Vec<u32>,
}

impl<V> Default for ByOperation<V> {
    fn default() -> Self {
        Self {
            pages: FastMap::default(),
            slots: Vec::new(),
            free: Vec::new(),
        }
    }
}

impl<V> ByOperation<V> {
    /// The number of values.
    pub fn count(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    pub fn get(&self, id: OperationId) -> Option<&V> {
        self.slots[self.slot(id)?].as_ref()
    }

    pub fn get_mut(&mut self, id: OperationId) -> Option<&mut V> {
        let slot = self.slot(id)?;
        self.slots[slot].as_mut()
    }

    /// The value of an operation. If the operation has none, the result of `new` is inserted first.
    pub fn get_or_insert_with(&mut self, id: OperationId, new: impl FnOnce() -> V) -> &mut V {
        let (page, offset) = split(id);
        let index = &mut self.pages.entry(page).or_default()[offset];
        if *index == 0 {
            *index = self.free.pop().unwrap_or_else(|| {
                self.slots.push(None);
                u32::try_from(self.slots.len()).expect("fewer than 2^32 operations at once")
            });
        }
        self.slots[*index as usize - 1].get_or_insert_with(new)
    }

    /// Removes the value of an operation and returns it. A page that becomes empty is freed.
    pub fn remove(&mut self, id: OperationId) -> Option<V> {
        let (page, offset) = split(id);
        let Entry::Occupied(mut page) = self.pages.entry(page) else {
            return None;
        };
        let index = std::mem::take(&mut page.get_mut()[offset]);
        let value = self.slots[(index as usize).checked_sub(1)?].take()?;
        if *page.get() == [0; PAGE] {
            page.remove();
        }
        self.free.push(index);
        Some(value)
    }

    /// Keeps only the values for which `is_kept` holds.
    pub fn retain(&mut self, is_kept: impl Fn(&V) -> bool) {
        for slot in &mut self.slots {
            slot.take_if(|value| !is_kept(value));
        }
        self.pages.retain(|_, page| {
            for index in page.iter_mut().filter(|index| **index > 0) {
                if self.slots[*index as usize - 1].is_none() {
                    *index = 0;
                }
            }
            *page != [0; PAGE]
        });
        // Backwards, so that the free slots are filled from the front.
        let places = (1..=self.slots.len() as u32).rev();
        self.free.clear();
        self.free
            .extend(places.filter(|index| self.slots[*index as usize - 1].is_none()));
    }

    /// The index in `slots` of an operation's value, if it has one.
    fn slot(&self, id: OperationId) -> Option<usize> {
        let (page, offset) = split(id);
        (self.pages.get(&page)?[offset] as usize).checked_sub(1)
    }
}

/// A map from operations to values that forgets those that were not changed within a run's [`memory`](crate::lookup::memory).
pub struct RecentOperations<V> {
    /// Each value, with the time of its last change in nanoseconds.
    entries: ByOperation<(u64, V)>,
    /// The number of entries at which old ones are dropped next.
    cleanup_at: usize,
}

impl<V> Default for RecentOperations<V> {
    fn default() -> Self {
        Self {
            entries: ByOperation::default(),
            cleanup_at: MIN_CLEANUP_SIZE,
        }
    }
}

impl<V: Default> RecentOperations<V> {
    /// Returns an operation's value for changing, inserting a default if needed, and notes `now` as the time of its last change. From
    /// time to time this also drops entries older than `memory`.
    pub fn touch(&mut self, now: Duration, memory: Duration, id: OperationId) -> &mut V {
        if self.entries.count() >= self.cleanup_at {
            let oldest = nanoseconds(now.saturating_sub(memory));
            self.entries.retain(|(at, _)| *at >= oldest);
            self.cleanup_at = MIN_CLEANUP_SIZE.max(2 * self.entries.count());
        }
        let (at, value) = self.entries.get_or_insert_with(id, Default::default);
        *at = nanoseconds(now);
        value
    }

    pub fn get(&self, id: OperationId) -> Option<&V> {
        self.entries.get(id).map(|(_, value)| value)
    }

    pub fn remove(&mut self, id: OperationId) -> Option<V> {
        self.entries.remove(id).map(|(_, value)| value)
    }
}

/// Splits an id into the number of its page and its offset within that page.
#[inline]
fn split(id: OperationId) -> (u64, usize) {
    (id.bits() / PAGE as u64, (id.bits() % PAGE as u64) as usize)
}

/// The number of consecutive ids in a page.
const PAGE: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn it_holds_what_an_ordered_map_holds(steps in vec((0_u8..8, 0_u64..3, 0_u64..40), 0..300)) {
            let mut table = ByOperation::default();
            let mut map = BTreeMap::new();
            for ((step, issuer, sequence), value) in steps.into_iter().zip(0_u32..) {
                let id = OperationId::from_bits(issuer << 48 | sequence);
                match step {
                    0 => {
                        table.retain(|value| value % 3 > 0);
                        map.retain(|_, value| *value % 3 > 0);
                    }
                    1 | 2 => prop_assert_eq!(table.remove(id), map.remove(&id)),
                    3 => prop_assert_eq!(table.get_mut(id), map.get_mut(&id)),
                    _ => prop_assert_eq!(
                        table.get_or_insert_with(id, || value),
                        map.entry(id).or_insert(value)
                    ),
                }
                prop_assert_eq!(table.count(), map.len());
            }
            for (id, value) in map {
                prop_assert_eq!(table.get(id), Some(&value));
                table.remove(id);
            }
            prop_assert!(table.pages.is_empty(), "an empty table keeps pages");
        }
    }

    /// If this fails, memory grows with the length of a run, or a metric forgets what it still needs.
    #[test]
    fn only_old_operations_are_forgotten() {
        let mut recent = RecentOperations::<()>::default();
        let last = 5 * MIN_CLEANUP_SIZE as u64;
        for number in 1..=last {
            let now = Duration::from_millis(number);
            let id = OperationId::from_bits(number);
            recent.touch(now, Duration::from_secs(1), id);
            let oldest = number.saturating_sub(1_000).max(1);
            assert!(recent.get(OperationId::from_bits(oldest)).is_some());
        }
        assert!(recent.entries.slots.len() <= MIN_CLEANUP_SIZE);
    }
}
