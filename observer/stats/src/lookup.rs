//! Hash maps with a fixed hasher, for lookups only: nothing may depend on their order.

use foldhash::fast::FixedState;
use smallvec::SmallVec;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::time::Duration;
use tidemark_core::span::Span;

/// A hash map with a fast, fixed hasher. Nothing may depend on its order.
pub type FastMap<K, V> = HashMap<K, V, FixedState>;
/// A hash set with a fast, fixed hasher. Nothing may depend on its order.
pub type FastSet<T> = HashSet<T, FixedState>;

/// The elements of `some` that are not in `others`, without duplicates, in their original order.
pub fn lacking<T: Copy + Eq + Hash>(some: &[T], others: &[T]) -> SmallVec<[T; 4]> {
    let mut missing = SmallVec::new();
    if some.len().saturating_mul(some.len() + others.len()) <= MAX_LINEAR_COMPARISONS {
        for element in some {
            if !others.contains(element) && !missing.contains(element) {
                missing.push(*element);
            }
        }
        return missing;
    }
    let mut known: FastSet<T> = others.iter().copied().collect();
    for element in some {
        if known.insert(*element) {
            missing.push(*element);
        }
    }
    missing
}

/// A map that forgets old entries. [`memory`] says how long a run keeps them.
pub struct ExpiringMap<K, V> {
    /// Each value, with the time at which it was inserted.
    entries: FastMap<K, (Duration, V)>,
    /// The number of entries at which old ones are dropped next.
    cleanup_at: usize,
}

impl<K, V> Default for ExpiringMap<K, V> {
    fn default() -> Self {
        Self {
            entries: FastMap::default(),
            cleanup_at: MIN_CLEANUP_SIZE,
        }
    }
}

impl<K: Eq + Hash, V> ExpiringMap<K, V> {
    /// Inserts or replaces a value. From time to time this also drops entries older than `memory`.
    pub fn insert(&mut self, now: Duration, memory: Duration, key: K, value: V) {
        self.entries.insert(key, (now, value));
        self.drop_old_entries(now, memory);
    }

    /// Returns a value for changing, and counts it as inserted `now`. If the key has none, the result of `new` is inserted first.
    pub fn touch(
        &mut self,
        now: Duration,
        memory: Duration,
        key: K,
        new: impl FnOnce() -> V,
    ) -> &mut V {
        self.drop_old_entries(now, memory);
        let (at, value) = self.entries.entry(key).or_insert_with(|| (now, new()));
        *at = now;
        value
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|(_, value)| value)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key).map(|(_, value)| value)
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.entries.remove(key).map(|(_, value)| value)
    }

    fn drop_old_entries(&mut self, now: Duration, memory: Duration) {
        if self.entries.len() >= self.cleanup_at {
            self.entries.retain(|_, (at, _)| *at + memory >= now);
            self.cleanup_at = MIN_CLEANUP_SIZE.max(2 * self.entries.len());
        }
    }
}

/// Returns the element at `index`. If the vector is too short, it is first extended with default values.
pub fn grown<T: Default>(values: &mut Vec<T>, index: usize) -> &mut T {
    if values.len() <= index {
        values.resize_with(index + 1, T::default);
    }
    &mut values[index]
}

/// How long a run's tables keep their entries: one minute, multiplied by the plan's `time_scale` if that is above 1.
pub fn memory(time_scale: f64) -> Duration {
    MINUTE.scaled(time_scale.max(1.0)).0
}

const MINUTE: Span = Span(Duration::from_secs(60));
/// A table is searched for expired entries only once it has at least this many entries.
pub(crate) const MIN_CLEANUP_SIZE: usize = 1 << 16;
/// Up to this many comparisons, a linear search is faster than building a set.
const MAX_LINEAR_COMPARISONS: usize = 1 << 8;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn what_others_lack_is_the_same_for_few_and_for_many(
            some in vec(0_u8..60, 0..40),
            others in vec(0_u8..60, 0..40),
        ) {
            let mut expected = Vec::new();
            for element in &some {
                if !others.contains(element) && !expected.contains(element) {
                    expected.push(*element);
                }
            }
            prop_assert_eq!(lacking(&some, &others).to_vec(), expected);
        }
    }
}
