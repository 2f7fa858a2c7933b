//! A figure over any selection of seeds.

use super::Sample;
use super::steps::Steps;
use tidemark_metrics::figure::{Figure, OverSeeds};
use tidemark_stats::jackknife::Replicates;
use tidemark_stats::spread::{MS, NEVER};

/// What the seeds contribute to a figure.
pub(super) enum Pool {
    /// The mean of each seed's runs.
    Means(Vec<f64>),
    /// The seeds' distributions.
    Times {
        quantile: f64,
        all: Steps,
        by_seed: Vec<Steps>,
    },
}

impl Pool {
    /// Takes the runs of each seed. All seeds have the same number of runs.
    pub(super) fn new<'a>(
        figure: &Figure<'_>,
        seeds: impl Iterator<Item = &'a Vec<&'a Sample>>,
    ) -> Self {
        let OverSeeds::Quantile(name, quantile) = figure.over_seeds else {
            let mean = |runs: &Vec<&Sample>| {
                let values = runs.iter().filter_map(|run| run.value(figure).0);
                values.sum::<f64>() / runs.len() as f64
            };
            return Self::Means(seeds.map(mean).collect());
        };
        let merged =
            |runs: &Vec<&Sample>| Steps::merged(runs.iter().filter_map(|run| run.histogram(name)));
        let by_seed: Vec<_> = seeds.map(merged).collect();
        Self::Times {
            quantile,
            all: Steps::merged(by_seed.iter()),
            by_seed,
        }
    }

    /// The figure over these seeds. Not finite if they have no values, or if the quantile was never reached.
    pub(super) fn value(&self, seeds: &[usize]) -> f64 {
        match self {
            Self::Means(means) => sum(means, seeds) / seeds.len() as f64,
            Self::Times {
                quantile,
                all,
                by_seed,
            } => {
                let up_to = |time| seeds.iter().map(|seed| by_seed[*seed].up_to(time)).sum();
                milliseconds(all.quantile(*quantile, up_to))
            }
        }
    }

    /// The figure over `seeds`, and without each of them. `None` if it has no value.
    pub(super) fn replicates(&self, seeds: &[usize]) -> Option<Replicates> {
        let all = Some(self.value(seeds)).filter(|all| all.is_finite())?;
        // Each seed is subtracted from the total. Adding up all others instead would take quadratic time.
        let without = match self {
            Self::Means(means) => {
                let (sum, others) = (sum(means, seeds), seeds.len() as f64 - 1.0);
                let without = seeds.iter().map(|seed| (sum - means[*seed]) / others);
                without.collect()
            }
            Self::Times {
                quantile, by_seed, ..
            } => {
                let each = || seeds.iter().map(|seed| &by_seed[*seed]);
                let total = Steps::merged(each());
                let without = |own: &Steps| {
                    total.quantile(*quantile, |time| total.up_to(time) - own.up_to(time))
                };
                each().map(without).map(milliseconds).collect()
            }
        };
        Some(Replicates { all, without })
    }
}

fn sum(means: &[f64], seeds: &[usize]) -> f64 {
    seeds.iter().map(|seed| means[*seed]).sum()
}

fn milliseconds(time: Option<u64>) -> f64 {
    match time {
        None => f64::NAN,
        Some(NEVER..) => f64::INFINITY,
        Some(time) => time as f64 / MS,
    }
}
