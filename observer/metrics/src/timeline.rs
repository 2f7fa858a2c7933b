//! A run's figures over time, as `timeline.json` has them: counts and histograms in bins, so that seeds can be pooled.

use crate::figure::{Aggregation, FigureDefinition, Unit, own};
use crate::figures::Figures;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Timeline {
    pub format: u32,
    /// Bin i lies between i and i + 1 steps after the run began.
    pub step_s: f64,
    /// When the measured load began and ended, and when the run ended.
    pub from_s: f64,
    pub until_s: f64,
    pub ended_s: f64,
    /// By figure, for each bin: a sum, and the number of observations. A level is summed over time, in microseconds.
    pub sums: BTreeMap<String, Vec<[u64; 2]>>,
    /// By distribution, for each bin: the buckets that are not empty, each with its count. See [`bucket`].
    pub histograms: BTreeMap<String, Vec<Vec<(u16, u32)>>>,
}

impl Timeline {
    /// What the figures of a run without the file know.
    #[must_use]
    pub fn of_figures(figures: &Figures) -> Self {
        let step_s = figures
            .over_time
            .first()
            .map_or(1.0, |it| it.until_s - it.from_s);
        let (from_s, until_s) = (figures.run.from_s, figures.run.until_s);
        let mut timeline = Self {
            step_s,
            from_s,
            until_s,
            ended_s: until_s,
            ..Self::default()
        };
        for bin in &figures.over_time {
            for (name, rate) in [
                ("stale", bin.stale),
                ("availability", bin.availability),
                ("goodput", bin.availability),
            ] {
                timeline
                    .sums
                    .entry(name.to_owned())
                    .or_default()
                    .push([rate.count, rate.of]);
            }
        }
        timeline
    }

    #[must_use]
    pub fn bins(&self) -> usize {
        self.sums.values().map(Vec::len).max().unwrap_or(0)
    }

    /// The part of a bin in which a figure is measured; `None` if that is less than a fifth of it.
    #[must_use]
    pub fn span(&self, figure: &FigureDefinition<'_>, bin: usize) -> Option<(f64, f64)> {
        let origin = if self.format == 0 { self.from_s } else { 0.0 };
        let goes_on = OF_CLUSTER.contains(&figure.name) || own::is_own(figure.name);
        let [from, until] = [bin, bin + 1].map(|it| origin + it as f64 * self.step_s);
        let (from, until) = (
            from.max(self.from_s),
            until.min(if goes_on { self.ended_s } else { self.until_s }),
        );
        (until - from > 0.19 * self.step_s).then_some((from, until))
    }

    /// The value of a figure that is no percentile, and its number of observations.
    #[must_use]
    pub fn value(&self, figure: &FigureDefinition<'_>, bin: usize) -> Option<(f64, u64)> {
        let (from, until) = self.span(figure, bin)?;
        let name = figure.name.trim_end_matches(own::PER_SECOND);
        let [sum, of] = self.sums.get(name)?.get(bin).copied().unwrap_or_default();
        Some((quotient(figure, [sum, of], until - from)?, of))
    }

    /// The times behind a percentile, in nanoseconds and in rising order, each with its count.
    pub fn times(&self, tag: &str, bin: usize) -> impl Iterator<Item = (u64, u64)> {
        let buckets = self.histograms.get(tag).and_then(|it| it.get(bin));
        buckets
            .into_iter()
            .flatten()
            .map(|(bucket, count)| (middle(*bucket), u64::from(*count)))
    }
}

/// The value of a figure with these sums in a span of time.
pub(crate) fn quotient(
    figure: &FigureDefinition<'_>,
    [sum, of]: [u64; 2],
    length_s: f64,
) -> Option<f64> {
    let divisor = match figure.unit {
        Unit::PerSecond => length_s,
        Unit::Milliseconds => of as f64 * 1e6,
        Unit::Count if own::is_own(figure.name) => 1.0,
        Unit::Count => length_s * 1e6,
        _ => of as f64,
    };
    (divisor > 0.0).then(|| sum as f64 / divisor)
}

/// Whether a figure can be drawn over time.
#[must_use]
pub fn has(figure: &FigureDefinition<'_>) -> bool {
    let stem = match figure.over_seeds {
        Aggregation::Quantile(tag, _) => tag,
        _ => figure.name.trim_end_matches("_mean_ms"),
    };
    let is_whole = figure.phase().is_none() && figure.site().is_none();
    is_whole && (own::is_own(stem) || [&OF_LOAD[..], &OF_CLUSTER, &TIMES].concat().contains(&stem))
}

/// The bucket of a time in nanoseconds. Each power of two has 64, so the middle of a bucket is less than 1% off.
#[must_use]
pub fn bucket(ns: u64) -> u16 {
    let shift = (u64::BITS - ns.leading_zeros()).saturating_sub(7);
    (u64::from(shift) * 64 + (ns >> shift)) as u16
}

fn middle(bucket: u16) -> u64 {
    let shift = u64::from(bucket / 64).saturating_sub(1).min(57);
    (u64::from(bucket) - shift * 64).min(127) << shift | (1 << shift) >> 1
}

pub const FILE: &str = "timeline.json";
pub const FORMAT: u32 = 1;
/// With more, bins are joined.
pub const MOST_BINS: usize = 2_000;
/// Figures of operations, which count in the bin in which they began.
pub const OF_LOAD: [&str; 9] = [
    "stale",
    "availability",
    "reads_available",
    "writes_available",
    "siblings",
    "goodput",
    "offered_load",
    "served_load",
    "attempts_per_second",
];
/// Figures that go on while the run settles.
pub const OF_CLUSTER: [&str; 4] = [
    "messages_per_second",
    "bytes_per_second",
    "keys_diverged",
    "hints_waiting",
];
pub(crate) const TIMES: [&str; 4] = [
    "latency_get_ok",
    "latency_put_ok",
    "latency_delete_ok",
    "t_staleness",
];

#[cfg(test)]
mod tests {
    use super::{bucket, middle};

    #[test]
    fn a_bucket_is_within_a_hundredth_of_its_times() {
        for ns in (0..5_000)
            .chain((12..64).flat_map(|it| [1 << it, (1 << it) - 1]))
            .chain([u64::MAX])
        {
            assert!(middle(bucket(ns)).abs_diff(ns) <= ns / 100, "{ns}");
        }
    }
}
