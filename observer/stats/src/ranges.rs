//! A set of indices stored as ranges: compact for a write's ancestors, which are nearly all indices up to some point.

use smallvec::SmallVec;

/// A set of indices, stored as ranges of consecutive ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ranges {
    /// Half-open ranges, sorted and neither overlapping nor adjacent.
    ranges: SmallVec<[(u32, u32); 2]>,
}

impl Ranges {
    /// The set of all indices in `0..end`.
    pub fn below(end: u32) -> Self {
        let mut set = Self::default();
        set.add_range(0, end);
        set
    }

    #[inline]
    pub fn contains(&self, index: u32) -> bool {
        let after = self.ranges.partition_point(|(from, _)| *from <= index);
        self.ranges[..after]
            .last()
            .is_some_and(|(_, until)| index < *until)
    }

    /// The number of ranges.
    #[expect(clippy::len_without_is_empty, reason = "nothing asks that")]
    #[inline]
    pub fn len(&self) -> usize {
        self.ranges.len()
    }

    /// One more than the largest index; 0 if the set is empty.
    pub fn end(&self) -> u32 {
        self.ranges.last().map_or(0, |(_, until)| *until)
    }

    pub fn add(&mut self, index: u32) {
        self.add_range(index, index + 1);
    }

    /// Adds all indices of `other`.
    pub fn extend(&mut self, other: &Self) {
        if self.ranges.is_empty() {
            return self.ranges.extend_from_slice(&other.ranges);
        }
        // The sets are usually the ancestors of writes, which mostly differ only at their ends. Skip the ranges that both begin with.
        let pairs = self.ranges.iter().zip(&other.ranges);
        let shared = pairs.take_while(|(range, other)| range == other).count();
        for (from, until) in &other.ranges[shared..] {
            self.add_range(*from, *until);
        }
    }

    /// Adds the indices of `other` that are below `end`.
    pub fn extend_below(&mut self, other: &Self, end: u32) {
        // Skips the ranges of `other` that the set has already, since they may be many.
        let mut position = 0;
        loop {
            let begun = self.ranges.partition_point(|(from, _)| *from <= position);
            position = position.max(self.ranges[..begun].last().map_or(0, |(_, until)| *until));
            let next = other
                .ranges
                .partition_point(|(_, until)| *until <= position);
            match other.ranges.get(next) {
                Some((from, until)) if position.max(*from) < end => {
                    position = (*until).min(end);
                    self.add_range(*from, position);
                }
                Some(_) | None => return,
            }
        }
    }

    /// The number of indices in the set that are below `end`.
    pub fn count_below(&self, end: u32) -> u32 {
        let below = self.ranges.iter().take_while(|(from, _)| *from < end);
        below.map(|(from, until)| (*until).min(end) - from).sum()
    }

    /// The number of indices in the set.
    pub fn count(&self) -> u64 {
        self.count_below(u32::MAX).into()
    }

    /// The indices of the set that are not in `other`.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        let mut ranges = SmallVec::new();
        for &(mut from, until) in &self.ranges {
            let first = other.ranges.partition_point(|(_, end)| *end <= from);
            let overlapping = other.ranges[first..].iter();
            for &(start, end) in overlapping.take_while(|(start, _)| *start < until) {
                if from < start {
                    ranges.push((from, start));
                }
                from = end;
            }
            if from < until {
                ranges.push((from, until));
            }
        }
        Self { ranges }
    }

    /// The number of indices that are in both sets.
    pub fn common(&self, other: &Self) -> u64 {
        let overlap = |(from, until): &(u32, u32)| {
            u64::from(other.count_below(*until) - other.count_below(*from))
        };
        self.ranges.iter().map(overlap).sum()
    }

    /// The indices in `begin..end` that are not in the set, in rising order.
    pub fn gaps(&self, begin: u32, end: u32) -> impl Iterator<Item = u32> {
        let reaches = move |(_, until): &&(u32, u32)| *until >= begin;
        let ranges = move || self.ranges.iter().filter(reaches);

        // A gap begins at `begin` or where a range ends, and lasts until the next range or `end`.
        let starts = std::iter::once(begin).chain(ranges().map(|(_, until)| *until));
        let ends = ranges().map(|(from, _)| *from);
        starts
            .zip(ends.chain(std::iter::once(end)))
            .flat_map(move |(from, until)| from..until.min(end))
    }

    /// Adds the indices in `from..until`, and merges the ranges that they overlap or touch.
    pub fn add_range(&mut self, from: u32, until: u32) {
        if from >= until {
            return;
        }
        let first = self.ranges.partition_point(|(_, end)| *end < from);
        let last = self.ranges.partition_point(|(start, _)| *start <= until);
        if first == last {
            self.ranges.insert(first, (from, until));
            return;
        }
        let (first_from, _) = self.ranges[first];
        let (_, last_until) = self.ranges[last - 1];
        self.ranges[first] = (first_from.min(from), last_until.max(until));
        self.ranges.drain(first + 1..last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn is_a_set(sets in vec(vec((0_u32..40, 0_u32..6), 0..6), 0..4), begin in 0_u32..50, end in 0_u32..50) {
            let mut set = Ranges::default();
            let mut model = BTreeSet::new();
            for ranges in sets {
                let mut other = Ranges::default();
                for (from, length) in ranges {
                    other.add_range(from, from + length);
                    model.extend(from..from + length);
                }
                set.extend(&other);
            }
            for index in 0..50 {
                prop_assert_eq!(set.contains(index), model.contains(&index));
            }
            let gaps: Vec<u32> = (0..end).filter(|index| !model.contains(index)).collect();
            prop_assert_eq!(set.gaps(0, end).collect::<Vec<_>>(), &gaps[..]);
            let later: Vec<u32> = gaps.iter().copied().filter(|gap| *gap >= begin).collect();
            prop_assert_eq!(set.gaps(begin, end).collect::<Vec<_>>(), later);
            prop_assert_eq!(set.count_below(end) as usize, model.range(..end).count());
            let mut below = Ranges::below(begin);
            below.extend_below(&set, end);
            let expected: BTreeSet<u32> = (0..begin).chain(model.range(..end).copied()).collect();
            prop_assert_eq!((0..60).filter(|index| below.contains(*index)).collect::<BTreeSet<_>>(), expected);
            let common = model.iter().filter(|index| (begin..end.max(begin)).contains(*index));
            let mut span = Ranges::default();
            span.add_range(begin, end.max(begin));
            prop_assert_eq!(span.common(&set), common.count() as u64);
            for (left, right) in [(&set, &span), (&span, &set)] {
                let mut rest = Ranges::default();
                (0..60).filter(|index| left.contains(*index) && !right.contains(*index)).for_each(|index| rest.add(index));
                prop_assert_eq!(left.without(right), rest);
            }
            prop_assert!(set.ranges.windows(2).all(|pair| pair[0].1 < pair[1].0));
        }
    }
}
