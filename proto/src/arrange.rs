//! A stable sort for code that runs rarely.
//!
//! The standard library compiles its sort again for every call, which adds a tenth of a second each to the first build. This one is
//! compiled once, and is slower.

use std::cmp::Ordering;

/// Stable sorting of slices.
pub trait Arrange<T> {
    /// Like [`slice::sort_by`].
    fn arrange_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`].
    fn arrange_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.arrange_by(|one, other| key(one).cmp(&key(other)));
    }
}

impl<T> Arrange<T> for [T] {
    fn arrange_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let swaps = swaps(self.len(), &|one, other| compare(&self[one], &self[other]));
        for (to, from) in swaps.into_iter().enumerate() {
            self.swap(to, from);
        }
    }
}

/// For each index in turn, the index to swap it with.
fn swaps(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut from: Vec<usize> = (0..length).collect();
    from.sort_by(|one, other| compare(*one, *other));
    for to in 0..length {
        // An earlier swap has moved this item.
        while from[to] < to {
            from[to] = from[from[to]];
        }
    }
    from
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_order_is_that_of_the_standard_sort(mut items: Vec<u8>) {
            let mut sorted = items.clone();
            sorted.sort_by_key(|item| item % 16);
            items.arrange_by_key(|item| item % 16);
            prop_assert_eq!(items, sorted);
        }
    }
}
