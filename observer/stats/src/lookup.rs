//! Hash maps with a fixed hasher, for lookups only: nothing may depend on their order.

use foldhash::fast::FixedState;
use smallvec::SmallVec;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::time::Duration;
use tidemark_core::span::Span;

pub type FastMap<K, V> = HashMap<K, V, FixedState>;
pub type FastSet<T> = HashSet<T, FixedState>;

/// The elements of `some` that are not in `others`, without duplicates, in their original order.
pub fn lacking<T: Copy + Eq + Hash>(some: &[T], others: &[T]) -> SmallVec<[T; 4]> {
    let mut found = SmallVec::new();
    if some.len().saturating_mul(some.len() + others.len()) <= FEW {
        for one in some {
            if !others.contains(one) && !found.contains(one) {
                found.push(*one);
            }
        }
        return found;
    }
    let mut known: FastSet<T> = others.iter().copied().collect();
    found.extend(some.iter().copied().filter(|one| known.insert(*one)));
    found
}

/// A map that forgets entries older than a run's [`memory`].
pub struct ExpiringMap<K, V> {
    entries: FastMap<K, (Duration, V)>,
    sweep_at: usize,
}

impl<K, V> Default for ExpiringMap<K, V> {
    fn default() -> Self {
        Self {
            entries: FastMap::default(),
            sweep_at: LEAST_SWEEP,
        }
    }
}

impl<K: Eq + Hash, V> ExpiringMap<K, V> {
    /// Inserts or replaces a value. From time to time this also drops entries older than `memory`.
    pub fn insert(&mut self, now: Duration, memory: Duration, key: K, value: V) {
        self.entries.insert(key, (now, value));
        if self.entries.len() >= self.sweep_at {
            self.entries.retain(|_, (at, _)| *at + memory >= now);
            self.sweep_at = LEAST_SWEEP.max(2 * self.entries.len());
        }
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
}

/// The element at an index. The vector grows to have it.
pub fn grown<T: Default>(values: &mut Vec<T>, index: usize) -> &mut T {
    if values.len() <= index {
        values.resize_with(index + 1, T::default);
    }
    &mut values[index]
}

/// How long a run remembers entries: one minute of the plan's time, but at least one minute of its own.
pub fn memory(time_scale: f64) -> Duration {
    MINUTE.scaled(time_scale.max(1.0)).0
}

const MINUTE: Span = Span(Duration::from_secs(60));
pub(crate) const LEAST_SWEEP: usize = 1 << 16;
/// Up to this many comparisons, a linear search is faster than building a set.
const FEW: usize = 1 << 8;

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
            for one in &some {
                if !others.contains(one) && !expected.contains(one) {
                    expected.push(*one);
                }
            }
            prop_assert_eq!(lacking(&some, &others).to_vec(), expected);
        }
    }
}
