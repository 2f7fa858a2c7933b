//! Distributions in constant memory, to three significant digits.

use crate::rate::Spread;
use hdrhistogram::Histogram;
use std::time::Duration;
use tidemark_proto::time::nanoseconds;

#[derive(Clone, Debug)]
pub struct Distribution {
    histogram: Histogram<u64>,
}

impl Default for Distribution {
    fn default() -> Self {
        Self {
            histogram: Histogram::new(DIGITS).expect("three digits are within the limits"),
        }
    }
}

impl Distribution {
    pub fn add(&mut self, value: u64) {
        self.histogram
            .record(value)
            .expect("a histogram that resizes takes every value");
    }

    pub fn add_many(&mut self, value: u64, times: u64) {
        self.histogram
            .record_n(value, times)
            .expect("a histogram that resizes takes every value");
    }

    pub fn add_time(&mut self, time: Duration) {
        self.add(nanoseconds(time));
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.histogram
            .add(&other.histogram)
            .expect("a histogram that resizes takes every value");
    }

    pub fn merged<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut all = Self::default();
        for part in parts {
            all.merge(part);
        }
        all
    }

    pub fn count(&self) -> u64 {
        self.histogram.len()
    }

    pub fn histogram(&self) -> &Histogram<u64> {
        &self.histogram
    }

    /// A quantile in multiples of `unit`.
    pub fn quantile(&self, quantile: f64, unit: f64) -> f64 {
        self.histogram.value_at_quantile(quantile) as f64 / unit
    }

    /// The quantiles at rising `shares`, as [`Self::quantile`] gives them, in one pass.
    pub fn quantiles(&self, shares: impl IntoIterator<Item = f64>, unit: f64) -> Vec<f64> {
        let mut steps = self.histogram.iter_recorded();
        let (mut reached, mut value) = (0, 0);
        let at = |share: f64| {
            let rank = ((share.min(1.0) * self.count() as f64).ceil() as u64).max(1);
            while reached < rank
                && let Some(step) = steps.next()
            {
                reached += step.count_at_value();
                value = step.value_iterated_to();
            }
            match share == 0.0 {
                true => self.histogram.lowest_equivalent(value) as f64 / unit,
                false => value as f64 / unit,
            }
        };
        shares.into_iter().map(at).collect()
    }

    /// Summarises the distribution in multiples of `unit`. `None` if it is empty.
    pub fn spread(&self, unit: f64) -> Option<Spread> {
        (self.count() > 0).then(|| Spread {
            count: self.count(),
            mean: self.histogram.mean() / unit,
            p50: self.quantile(0.5, unit),
            p90: self.quantile(0.9, unit),
            p99: self.quantile(0.99, unit),
            p999: self.quantile(0.999, unit),
            max: self.quantile(1.0, unit),
        })
    }
}

/// The exact quantile of sorted numbers. There must be at least one.
pub fn quantile(sorted: &[u64], quantile: f64) -> u64 {
    let rank = (quantile * sorted.len() as f64).ceil() as usize;
    sorted[rank.clamp(1, sorted.len()) - 1]
}

/// Summarises sorted numbers in multiples of `unit`. `None` if there are none.
pub fn spread(sorted: &[u64], unit: f64) -> Option<Spread> {
    let last = sorted.last()?;
    let at = |share| quantile(sorted, share) as f64 / unit;
    Some(Spread {
        count: sorted.len() as u64,
        mean: sorted.iter().map(|value| *value as f64).sum::<f64>() / sorted.len() as f64 / unit,
        p50: at(0.5),
        p90: at(0.9),
        p99: at(0.99),
        p999: at(0.999),
        max: *last as f64 / unit,
    })
}

/// The time in nanoseconds (39 hours) that stands for "never". Histograms with a larger one need more memory.
pub const NEVER: u64 = 1 << 47;
/// Nanoseconds in a millisecond.
pub const MS: f64 = 1e6;
pub const ONE: f64 = 1.0;
const DIGITS: u8 = 3;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn many_quantiles_are_those_asked_one_by_one(values in vec(0_u64..50_000, 1..60)) {
            let mut distribution = Distribution::default();
            values.into_iter().for_each(|value| distribution.add(value));
            let shares = (0..=20).map(|part| f64::from(part) / 20.0);
            let each: Vec<_> = shares.clone().map(|it| distribution.quantile(it, MS)).collect();
            prop_assert_eq!(distribution.quantiles(shares, MS), each);
        }
    }
}
