//! A distribution of times, reduced to the buckets that are not empty. A sweep holds several for each of its runs.

use std::ops::Range;
use tidemark_stats::spread::{Distribution, MS, NEVER, bucket_end};

/// A cumulative distribution: for each non-empty bucket in ascending order, its upper end in nanoseconds and the number of observations up
/// to that end.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct CumulativeBuckets(Vec<(u64, u64)>);

impl CumulativeBuckets {
    /// Divides all times by `scale`, except those that stand for "never".
    pub(super) fn shortened(mut self, scale: f64) -> Self {
        for (end, _) in self.0.iter_mut().filter(|(end, _)| *end < NEVER) {
            *end = ((*end as f64 / scale) as u64).min(NEVER - 1);
        }
        self
    }

    /// Merges several distributions into one.
    pub(super) fn merged<'a>(distributions: impl Iterator<Item = &'a Self>) -> Self {
        let distributions = Vec::from_iter(distributions);
        if let [only] = distributions[..] {
            return only.clone();
        }
        let mut counts = Vec::with_capacity(distributions.iter().map(|steps| steps.places()).sum());
        for steps in distributions {
            counts.extend(steps.counts());
        }
        // The stable sort finds the runs that are sorted already, and only merges them.
        counts.sort_by_key(|(end, _)| *end);
        let buckets = counts.chunk_by(|(end, _), (next_end, _)| end == next_end);
        Self::summed(buckets.map(|bucket| {
            let (end, _) = bucket[0];
            (end, bucket.iter().map(|(_, count)| count).sum())
        }))
    }

    /// Counts each of these `times` once.
    pub(super) fn of(times: impl Iterator<Item = u64>) -> Self {
        let distribution = Distribution::from_iter(times.map(|time| (time, 1)));
        Self::summed(distribution.buckets().into_iter())
    }

    /// The number of observations.
    pub(super) fn len(&self) -> u64 {
        self.0.last().map_or(0, |(_, up_to)| *up_to)
    }

    /// The number of observations in the buckets that end at this time or earlier.
    pub(super) fn up_to(&self, time: u64) -> u64 {
        let passed = self.0.partition_point(|(end, _)| *end <= time);
        self.0[..passed].last().map_or(0, |(_, up_to)| *up_to)
    }

    /// The number of observations up to the end of the bucket that contains `time`, as an HDR histogram would count them.
    pub(super) fn through(&self, time: u64) -> u64 {
        self.up_to(bucket_end(time))
    }

    /// The number of buckets.
    pub(super) fn places(&self) -> usize {
        self.0.len()
    }

    /// The upper end of the bucket with this index.
    pub(super) fn end(&self, index: usize) -> Option<u64> {
        self.0.get(index).map(|(end, _)| *end)
    }

    /// Binary search in the index range `places` for the first bucket whose upper end passes the test. Returns the end of the range if none
    /// does.
    pub(super) fn first_place(&self, places: Range<usize>, passes: impl Fn(u64) -> bool) -> usize {
        places.start + self.0[places].partition_point(|(end, _)| !passes(*end))
    }

    /// A quantile in milliseconds; 0 without observations.
    pub(super) fn at(&self, quantile: f64) -> f64 {
        self.quantile(quantile, |time| self.up_to(time))
            .unwrap_or(0) as f64
            / MS
    }

    /// Returns a quantile, in nanoseconds, of a subset of these observations; `None` if the subset is empty. The function `up_to` defines
    /// the subset: given a time, it returns how many of the subset's observations are at most that time.
    pub(super) fn quantile(&self, quantile: f64, up_to: impl Fn(u64) -> u64) -> Option<u64> {
        let total = up_to(u64::MAX);
        if total == 0 {
            return None;
        }
        let rank = ((quantile * total as f64).ceil() as u64).clamp(1, total);
        let (end, _) = self.0[self.0.partition_point(|(end, _)| up_to(*end) < rank)];
        Some(end)
    }

    /// Builds the distribution from pairs of (upper end, number of observations in that bucket), in ascending order.
    pub(super) fn summed(counts: impl Iterator<Item = (u64, u64)>) -> Self {
        let sums = counts.scan(0, |sum, (end, count)| {
            *sum += count;
            Some((end, *sum))
        });
        let mut steps: Vec<_> = sums.collect();
        steps.shrink_to_fit();
        Self(steps)
    }

    /// Each bucket as (upper end, number of observations in that bucket alone).
    fn counts(&self) -> impl Iterator<Item = (u64, u64)> {
        let steps = self.0.iter();
        steps.scan(0, |before, (end, up_to)| {
            Some((*end, up_to - std::mem::replace(before, *up_to)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hdrhistogram::Histogram;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        /// If this fails, sweeps report other percentiles than the histograms of their runs.
        #[test]
        fn merged_steps_answer_as_a_histogram_does(
            runs in vec(vec((0..40_u32, 0..4_096_u64), 1..30), 1..4),
            quantile in 0.001..1.0_f64,
            (shift, digits) in (0..40_u32, 0..4_096_u64),
        ) {
            let histogram = |times: &[(u32, u64)]| {
                let mut histogram = Histogram::<u64>::new(3).unwrap();
                for (shift, digits) in times {
                    histogram.record(digits << shift).unwrap();
                }
                histogram
            };
            let each: Vec<_> = runs.iter().map(|run| CumulativeBuckets::of(run.iter().map(|(shift, digits)| digits << shift))).collect();
            let steps = CumulativeBuckets::merged(each.iter());
            let all = histogram(&runs.concat());
            prop_assert_eq!(steps.at(quantile), all.value_at_quantile(quantile) as f64 / MS);
            for time in runs.concat().iter().chain([&(shift, digits)]).map(|(shift, digits)| digits << shift) {
                prop_assert_eq!(steps.through(time), all.count_between(0, time));
            }
        }
    }
}
