//! Estimates how many seeds would decide a goal whose interval still includes its bound.
//!
//! The estimate aims at an interval half as wide as the distance between the figure and the bound, because the figure will move too. A
//! few seeds often understate how much seeds differ, so their spread is taken to be larger than it was measured.

use crate::pool::{ENOUGH_RUNS, PoolingMethod};
use crate::sample::RunSummary;
use std::collections::BTreeMap;
use tidemark_metrics::definition::{FigureDefinition, Unit};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::oracle::Oracle;
use tidemark_stats::jackknife::student;
use tidemark_stats::score::UNSEEN_EVENTS;
use tidemark_stats::spread::{MS, ONE};

/// About how many seeds would decide the goal. `None` if the figure is too close to the bound for any practical number.
///
/// If missing observations have raised the percentile that must be within the limit, `percentile` is the raised one, and is used in
/// place of the figure's own.
#[must_use]
pub fn seeds_to_decide(
    goal: &Oracle,
    measured: &Estimate,
    percentile: Option<f64>,
    runs: &BTreeMap<u64, RunSummary>,
) -> Option<u64> {
    let figure = FigureDefinition::named(&goal.metric)?;
    let value = measured.value?;
    let seeds = runs.len().max(1) as f64;
    let bounds = goal.at_least.into_iter().chain(goal.at_most);
    let bound =
        bounds.min_by(|one, other| (one - value).abs().total_cmp(&(other - value).abs()))?;

    // Twice the observations that it takes to judge the figure at all.
    let fewest_observations = (1..).find(|count| !figure.is_thin(*count))?;
    let for_observations =
        2.0 * fewest_observations as f64 * seeds / (measured.count as f64).max(1.0);
    if needs_no_interval(goal, &figure, value, runs) {
        return rounded_up(for_observations.max(seeds + 1.0));
    }

    let mut at_least = for_observations.max(2.0 * seeds).max(MIN_SEEDS);
    let sample = match PoolingMethod::of(&figure, runs.values()) {
        PoolingMethod::Quantile(own) => {
            SeedSample::of_shares_above(&figure, bound, percentile.unwrap_or(own), runs)
        }
        PoolingMethod::Mean | PoolingMethod::Maximum => {
            // The interval of an averaged percentile may stay open below this number of seeds.
            if figure.percentile().is_some() {
                at_least = at_least.max(ENOUGH_RUNS as f64);
            }
            SeedSample::of_values(&figure, measured, (value - bound).abs(), runs)
        }
    };
    rounded_up(sample.seeds_needed(seeds)?.max(at_least))
}

/// About how many seeds would bring the interval of a difference between two results clear of `bound`. `None` if the difference is too
/// close to the bound for any practical number.
#[must_use]
pub fn seeds_to_narrow(difference: &Estimate, bound: f64) -> Option<u64> {
    let value = difference.value?;
    let seeds = difference.seeds.max(1) as f64;
    let at_least = (2.0 * seeds).max(2.0 * MIN_SEEDS);
    let end = if bound > value {
        difference.high
    } else {
        difference.low
    };
    let Some(end) = end.filter(|end| end.is_finite()) else {
        // The interval of a percentile closes once enough values lie above it.
        let percentile = FigureDefinition::named(&difference.metric)?.percentile();
        let share_above = 1.0 - percentile.unwrap_or(0.0);
        let above_per_seed = share_above * difference.count as f64 / seeds;
        return rounded_up((4.0 * UNSEEN_EVENTS / above_per_seed).max(at_least));
    };
    let half_width = (end - value).abs();
    let deviation = match difference.seeds as usize {
        0 | 1 => half_width,
        count => half_width * seeds.sqrt() / student(count - 1) * caution(count),
    };
    let sample = SeedSample {
        deviation,
        distance: (bound - value).abs(),
        events_per_unit: 0.0,
    };
    rounded_up(sample.seeds_needed(seeds)?.max(at_least))
}

/// True if the goal would be judged by its value, once there are enough observations.
fn needs_no_interval(
    goal: &Oracle,
    figure: &FigureDefinition<'_>,
    value: f64,
    runs: &BTreeMap<u64, RunSummary>,
) -> bool {
    let is_far_below = goal.at_least.is_none() && goal.at_most >= Some(4.0 * value);
    let observations = runs.values().map(|run| run.count(figure)).sum();
    figure.is_thin(observations)
        && if figure.unit == Unit::Share {
            goal.forbids_exceptions()
        } else {
            is_far_below
        }
}

/// What the seeds so far tell about a mean that is compared with a bound.
struct SeedSample {
    /// A cautious estimate of the standard deviation between seeds.
    deviation: f64,
    /// The distance between the mean and the bound.
    distance: f64,
    /// The number of events that would add 1 to the value of one seed, such as the number of reads for a share of reads. 0 if the mean
    /// counts no events.
    events_per_unit: f64,
}

impl SeedSample {
    /// Builds the sample for a figure that is averaged over seeds, from the value of each seed.
    fn of_values(
        figure: &FigureDefinition<'_>,
        measured: &Estimate,
        distance: f64,
        runs: &BTreeMap<u64, RunSummary>,
    ) -> Self {
        let values: Vec<f64> = runs
            .values()
            .filter_map(|run| run.value(figure).0)
            .collect();
        let exposure: f64 = runs.values().map(|run| run.exposure(figure)).sum();
        let events_per_unit = exposure / runs.len().max(1) as f64;
        let mut deviation = deviation(&values);
        if let ([value], Some(low), Some(high)) = (&values[..], measured.low, measured.high) {
            // The interval of one run leaves out how seeds differ, so its half-width is taken for one deviation instead of two.
            deviation = (high - value).max(value - low);
        }
        if figure.unit == Unit::Share {
            let share = measured.value.unwrap_or_default();
            deviation = deviation.max(deviation_of_bursts(share, events_per_unit));
        }
        Self {
            deviation,
            distance,
            events_per_unit,
        }
    }

    /// Builds the sample for a percentile of all runs together, from each seed's share of values above `bound`. This works because a
    /// p99 is within its bound exactly if at most 1% of the values are above that bound.
    fn of_shares_above(
        figure: &FigureDefinition<'_>,
        bound: f64,
        percentile: f64,
        runs: &BTreeMap<u64, RunSummary>,
    ) -> Self {
        let unit = if figure.unit == Unit::Count { ONE } else { MS };
        let mut shares = Vec::new();
        let mut all_above = 0;
        let mut all = 0;
        for run in runs.values() {
            let count: u64 = run.distributions(figure).map(|times| times.len()).sum();
            let distributions = run.distributions(figure);
            let within: u64 = distributions
                .map(|times| times.up_to((bound * unit) as u64))
                .sum();
            if count > 0 {
                shares.push((count - within) as f64 / count as f64);
            }
            all_above += count - within;
            all += count;
        }
        let share_above = all_above as f64 / all as f64;
        let events_per_unit = all as f64 / runs.len() as f64;
        Self {
            deviation: deviation(&shares).max(deviation_of_bursts(share_above, events_per_unit)),
            distance: (share_above - (1.0 - percentile)).abs(),
            events_per_unit,
        }
    }

    /// The fewest seeds with which the interval would reach at most halfway from the mean to the bound. `seeds_so_far` is the number of
    /// seeds in this sample.
    fn seeds_needed(&self, seeds_so_far: f64) -> Option<f64> {
        // A mean of few seeds may lie at the bound just by chance. The true one is then probably further away.
        let standard_error = self.deviation / seeds_so_far.sqrt();
        let distance = self.distance.max(standard_error / 2.0);
        let is_enough = |seeds: &usize| {
            let count = *seeds as f64;
            let sampling = student(seeds - 1) * self.deviation / count.sqrt();
            // Every interval also leaves room for events that all seeds may have missed.
            let unseen = if self.events_per_unit > 0.0 {
                UNSEEN_EVENTS / (count * self.events_per_unit)
            } else {
                0.0
            };
            sampling.max(unseen) <= distance / 2.0
        };
        (2..=MAX_SEEDS).find(is_enough).map(|seeds| seeds as f64)
    }
}

/// The standard deviation of the seeds' values, enlarged for how few they are; 0 for a single one.
fn deviation(values: &[f64]) -> f64 {
    if values.len() < 2 {
        return 0.0;
    }
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
    (squares / (count - 1.0)).sqrt() * caution(values.len())
}

/// The factor by which the true standard deviation may plausibly exceed the one measured with this many seeds: 3 for two seeds, and
/// 1.5 for five. That is about the upper end of the deviation's 80% interval.
fn caution(seeds: usize) -> f64 {
    1.0 + 2.0 / (seeds - 1) as f64
}

/// The standard deviation of a share of this many observations, if its events come in bursts of three.
fn deviation_of_bursts(share: f64, observations: f64) -> f64 {
    (3.0 * share * (1.0 - share) / observations.max(1.0)).sqrt()
}

/// Rounds up to a number that does not pretend to be exact. `None` if it is beyond [`MAX_SEEDS`].
fn rounded_up(seeds: f64) -> Option<u64> {
    let step = match seeds {
        ..=10.0 => 1.0,
        ..=50.0 => 5.0,
        ..=200.0 => 10.0,
        _ => 50.0,
    };
    (seeds <= MAX_SEEDS as f64).then(|| ((seeds / step).ceil() * step) as u64)
}

/// The minimum number of seeds to recommend. With fewer, Student's interval is too wide to be of use.
const MIN_SEEDS: f64 = 5.0;
/// The maximum number of seeds to recommend. If a goal needs more, it is better to move its bound.
const MAX_SEEDS: usize = 2_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::over_seeds::estimate;
    use tidemark_metrics::oracle::Verdict;

    /// Seeds whose shares of stale reads are normal around `mean`, with a deviation of a fifth of it.
    fn seeds(mean: f64, numbers: std::ops::Range<u64>) -> BTreeMap<u64, RunSummary> {
        let uniform = |number: u64| {
            let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
            (mixed ^ mixed >> 31) as f64 / u64::MAX as f64
        };
        let run = |seed: u64| {
            let normal = (0..12).map(|part| uniform(12 * seed + part)).sum::<f64>() - 6.0;
            let share = mean * (1.0 + normal / 5.0);
            (seed, RunSummary::made(&[("stale", share)], &[]))
        };
        numbers.map(run).collect()
    }

    /// If this fails, people who run as many seeds as they were told mostly still get no verdict.
    #[test]
    fn the_estimated_seeds_mostly_decide_the_goal() {
        let figure = FigureDefinition::named("stale").unwrap();
        let goal = Oracle {
            metric: "stale".to_owned(),
            at_most: Some(0.05),
            goal: true,
            ..Oracle::default()
        };
        let mut advised = 0;
        let mut decided = 0;
        for trial in 0..100 {
            let mean = [0.04, 0.062][trial as usize % 2];
            let first = trial * 10_000;
            let few = seeds(mean, first..first + 3);
            let measured = estimate(&figure, &few);
            if goal.judge(&measured) == Verdict::Unknown
                && let Some(count) = seeds_to_decide(&goal, &measured, None, &few)
            {
                let more = estimate(&figure, &seeds(mean, first..first + count));
                advised += 1;
                decided += u32::from(goal.judge(&more) != Verdict::Unknown);
            }
        }
        assert!(advised >= 50, "{advised}");
        assert!(100 * decided >= 90 * advised, "{decided} of {advised}");
    }
}
