//! A figure over any selection of seeds, with its 95% interval.
//!
//! The interval of a percentile holds the times at which the interval of the distribution function includes that percentile.
//!
//! Reference: R. S. Woodruff, “Confidence intervals for medians and other position measures”, Journal of the American Statistical
//! Association 47 (1952); C. A. Francisco, W. A. Fuller, “Quantile estimation with a complex survey design”, Annals of Statistics 19
//! (1991), for taking the variance at each time anew.

use super::RunSummary;
use super::steps::CumulativeBuckets;
use tidemark_metrics::figure::{Aggregation, FigureDefinition, Unit};
use tidemark_stats::jackknife::{Replicates, student};
use tidemark_stats::score::{Domain, UNSEEN_EVENTS};
use tidemark_stats::spread::{MS, NEVER, ONE};

/// What the seeds contribute to a figure.
pub(super) enum SeedContributions {
    /// The mean of each seed's runs.
    Means {
        means: Vec<f64>,
        /// For each seed, how many events would add 1 to its mean; 0 if the figure counts no events.
        exposures: Vec<f64>,
        domain: Domain,
        /// Whether it is a percentile that a few runs cannot bound.
        is_erratic: bool,
    },
    /// The largest value of each seed's runs.
    Maxima(Vec<f64>),
    /// The seeds' distributions.
    Distributions {
        quantile: f64,
        /// The size of the figure's unit in the histograms.
        unit: f64,
        all: CumulativeBuckets,
        by_seed: Vec<CumulativeBuckets>,
    },
}

/// A figure over some seeds.
pub(super) struct Statistic {
    pub(super) value: f64,
    /// The interval that follows from the differences between seeds; `None` if there is only one.
    pub(super) sampling: Option<(f64, f64)>,
    /// The interval that follows from events that the seeds may have missed.
    pub(super) unseen: (f64, f64),
    /// How far each seed pulls the figure up, in any unit.
    pub(super) influence: Vec<f64>,
}

impl Statistic {
    pub(super) fn interval(&self) -> Option<(f64, f64)> {
        let (low, high) = self.sampling?;
        Some((low.min(self.unseen.0), high.max(self.unseen.1)))
    }
}

impl SeedContributions {
    /// Takes the runs of each seed. All seeds have the same number of runs.
    pub(super) fn new(
        figure: &FigureDefinition<'_>,
        method: PoolingMethod,
        seeds: &[&[&RunSummary]],
    ) -> Self {
        let each = |of: &dyn Fn(&[&RunSummary]) -> f64| seeds.iter().map(|runs| of(runs)).collect();
        let value = |run: &&RunSummary| run.value(figure).0;
        match method {
            PoolingMethod::Mean => Self::Means {
                means: each(&|runs| runs.iter().filter_map(value).sum::<f64>() / runs.len() as f64),
                exposures: each(&|runs| runs.iter().map(|run| run.exposure(figure)).sum()),
                is_erratic: is_erratic(figure, &seeds.concat()),
                domain: match figure.unit.bounds() {
                    (0.0, 1.0) => Domain::Share,
                    _ if ["load_balance", "key_balance"].contains(&figure.name) => Domain::Share,
                    (0.0, _) => Domain::Positive,
                    _ => Domain::Signed,
                },
            },
            PoolingMethod::Maximum => Self::Maxima(each(&|runs| {
                runs.iter().filter_map(value).fold(f64::NAN, f64::max)
            })),
            PoolingMethod::Quantile(quantile) => {
                let merged = |runs: &&[&RunSummary]| {
                    CumulativeBuckets::merged(runs.iter().flat_map(|run| run.distributions(figure)))
                };
                let by_seed: Vec<_> = seeds.iter().map(merged).collect();
                Self::Distributions {
                    quantile,
                    unit: if figure.unit == Unit::Count { ONE } else { MS },
                    all: CumulativeBuckets::merged(by_seed.iter()),
                    by_seed,
                }
            }
        }
    }

    /// The figure over these seeds. Not finite if they have no values, or if the quantile was never reached.
    pub(super) fn value(&self, seeds: &[usize]) -> f64 {
        match self {
            Self::Means { means, .. } => sum(means, seeds) / seeds.len() as f64,
            Self::Maxima(maxima) => seeds.iter().map(|it| maxima[*it]).fold(f64::NAN, f64::max),
            Self::Distributions {
                quantile,
                unit,
                all,
                by_seed,
            } => {
                let up_to = |time| seeds.iter().map(|seed| by_seed[*seed].up_to(time)).sum();
                let found = all.quantile(*quantile, up_to);
                found.map_or(f64::NAN, |time| in_unit(time, *unit))
            }
        }
    }

    /// `None` if these seeds give the figure no value.
    pub(super) fn statistic(&self, seeds: &[usize]) -> Option<Statistic> {
        let value = Some(self.value(seeds)).filter(|value| value.is_finite())?;
        let mut found = Statistic {
            value,
            sampling: None,
            unseen: (value, value),
            influence: vec![0.0; seeds.len()],
        };
        match self {
            Self::Means {
                means,
                exposures,
                domain,
                is_erratic,
            } => {
                found.influence = seeds.iter().map(|seed| means[*seed] - value).collect();
                let margin = margin(&self.replicates(seeds));
                found.sampling = margin.map(|margin| domain.interval(value, margin));
                if *is_erratic && seeds.len() < ENOUGH_RUNS {
                    found.sampling = found.sampling.map(|(low, _)| (low, f64::INFINITY));
                }
                let exposure = sum(exposures, seeds);
                if exposure > 0.0 {
                    found.unseen = domain.allowing(value, UNSEEN_EVENTS / exposure);
                }
            }
            // Further seeds can only raise a maximum.
            Self::Maxima(_) => found.sampling = (seeds.len() > 1).then_some((value, f64::INFINITY)),
            Self::Distributions {
                quantile,
                unit,
                all,
                by_seed,
            } if seeds.len() > 1 => {
                let own: Vec<_> = seeds.iter().map(|seed| &by_seed[*seed]).collect();
                let share = |time| share_up_to(&own, time);
                let count: u64 = own.iter().map(|steps| steps.len()).sum();
                let at = all.first_place(0..all.places(), |time| share(time).all >= *quantile);
                let invert = |interval: &dyn Fn(Replicates) -> (f64, f64)| {
                    let reaches = |time| interval(share(time)).1 >= *quantile;
                    let exceeds = |time| interval(share(time)).0 >= *quantile;
                    let high = all.end(all.first_place(at..all.places(), exceeds));
                    let low = all.end(all.first_place(0..at, reaches));
                    // Values below all that were seen may make up the percentile.
                    let low = low.filter(|_| !reaches(0)).unwrap_or(0);
                    let high = high.map_or(f64::INFINITY, |time| in_unit(time, *unit));
                    (in_unit(low, *unit).min(value), high.max(value))
                };
                found.sampling = Some(invert(&|share| match margin(&share) {
                    Some(margin) => Domain::Share.interval(share.all, margin),
                    // One seed has all the values.
                    None => (0.0, 1.0),
                }));
                let allowance = UNSEEN_EVENTS / count as f64;
                found.unseen = invert(&|share| Domain::Share.allowing(share.all, allowance));
                let share = share(all.end(at).unwrap_or(u64::MAX));
                found.influence = share.without.iter().map(|it| it - share.all).collect();
            }
            Self::Distributions { .. } => {}
        }
        Some(found)
    }

    /// The mean over `seeds`, and without each of them. Other figures have no replicates.
    pub(super) fn replicates(&self, seeds: &[usize]) -> Replicates {
        let mut without = Vec::new();
        if let Self::Means { means, .. } = self {
            let (sum, others) = (sum(means, seeds), seeds.len() as f64 - 1.0);
            without.extend(seeds.iter().map(|seed| (sum - means[*seed]) / others));
        }
        let all = self.value(seeds);
        Replicates { all, without }
    }

    /// Whether two lists of seeds have the same distributions, one by one.
    pub(super) fn has_equal_distributions(&self, [one, other]: &[Vec<usize>; 2]) -> bool {
        let Self::Distributions { by_seed, .. } = self else {
            return false;
        };
        let mut pairs = one.iter().zip(other);
        one.len() == other.len() && pairs.all(|(one, other)| by_seed[*one] == by_seed[*other])
    }
}

/// How runs are combined into one value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum PoolingMethod {
    Mean,
    Maximum,
    Quantile(f64),
}

impl PoolingMethod {
    /// A percentile is averaged if a run has it without its histogram, as for the phases of an earlier release's runs.
    pub(super) fn of<'a>(
        figure: &FigureDefinition<'_>,
        mut runs: impl Iterator<Item = &'a RunSummary>,
    ) -> Self {
        let lacks_histogram = |run: &RunSummary| {
            run.value(figure).0.is_some() && run.distributions(figure).all(|it| it.len() == 0)
        };
        match figure.over_seeds {
            Aggregation::Quantile(_, 1.0) => Self::Maximum,
            Aggregation::Quantile(..) if runs.any(lacks_histogram) => Self::Mean,
            Aggregation::Quantile(_, quantile) => Self::Quantile(quantile),
            Aggregation::Mean | Aggregation::FreshAt(_) | Aggregation::FreshAfter(_) => Self::Mean,
        }
    }
}

/// Whether an averaged percentile may be far larger in a rare run: in some run it is 0, or has few values above it. Latencies are
/// nearly independent of each other, so those of all runs count together.
fn is_erratic(figure: &FigureDefinition<'_>, runs: &[&RunSummary]) -> bool {
    figure.percentile().is_some_and(|percentile| {
        let above = |run: &&RunSummary| run.value(figure).1 as f64 * (1.0 - percentile);
        match figure.name.starts_with("latency_") {
            true => runs.iter().map(above).sum::<f64>() < UNSEEN_EVENTS,
            false => runs
                .iter()
                .any(|run| above(run) < UNSEEN_EVENTS || run.value(figure).0 == Some(0.0)),
        }
    })
}

/// So many runs include one of a kind that makes up a tenth of all, in 95% of the tries.
pub(super) const ENOUGH_RUNS: usize = 30;

/// The share of all values that are at most this time, with all seeds and without each of them.
fn share_up_to(seeds: &[&CumulativeBuckets], time: u64) -> Replicates {
    let counts = seeds.iter().map(|steps| (steps.up_to(time), steps.len()));
    let counts: Vec<_> = counts.collect();
    let sums = counts
        .iter()
        .fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
    let without = |(part, all): &(u64, u64)| (sums.0 - part) as f64 / (sums.1 - all) as f64;
    Replicates {
        all: without(&(0, 0)),
        without: counts.iter().map(without).collect(),
    }
}

/// The half-width of Student's interval.
fn margin(replicates: &Replicates) -> Option<f64> {
    let (freedom, error) = replicates.error()?;
    Some(student(freedom) * error)
}

fn sum(values: &[f64], seeds: &[usize]) -> f64 {
    seeds.iter().map(|seed| values[*seed]).sum()
}

fn in_unit(time: u64, unit: f64) -> f64 {
    match time {
        NEVER.. => f64::INFINITY,
        time => time as f64 / unit,
    }
}
