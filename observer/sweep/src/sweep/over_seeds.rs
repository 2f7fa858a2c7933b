//! Computes a figure over the seeds of one or several cells, with its interval.

use super::Sample;
use super::pool::Pool;
use std::collections::BTreeMap;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::figure::{Figure, OverSeeds};
use tidemark_stats::jackknife::Replicates;

/// For each seed, the runs of all cells that are taken together.
pub(super) type Group<'a> = Vec<Vec<&'a Sample>>;

/// The figure of one cell, with an interval that stays within the bounds of its unit.
pub(super) fn estimate(metric: &Figure<'_>, cell: &BTreeMap<u64, Sample>) -> Estimate {
    let [group] = groups([metric], [&[cell]]);
    let found = replicates(metric, &group);
    let mut estimate = Estimate {
        runs: cell.len() as u64,
        ..told(metric, found.as_ref(), &group)
    };
    let (least, most) = metric.unit.bounds();
    for end in [&mut estimate.low, &mut estimate.high] {
        *end = end.map(|end| end.clamp(least, most));
    }
    estimate
}

/// Groups the runs of each set of cells by seed, keeping only seeds for which every cell has every metric.
pub(super) fn groups<'a, const M: usize, const N: usize>(
    metrics: [&Figure<'_>; M],
    sets: [&[&'a BTreeMap<u64, Sample>]; N],
) -> [Group<'a>; N] {
    let counts = |seed: &u64| {
        let mut cells = sets.iter().flat_map(|cells| cells.iter());
        cells.all(|cell| {
            let sample = cell.get(seed);
            sample.is_some_and(|sample| metrics.iter().all(|metric| has(metric, sample)))
        })
    };
    let first = sets.iter().flat_map(|cells| cells.iter()).next();
    let seeds: Vec<u64> = first
        .into_iter()
        .flat_map(|cell| cell.keys().copied())
        .filter(counts)
        .collect();
    sets.map(|cells| {
        seeds
            .iter()
            .map(|seed| cells.iter().filter_map(|cell| cell.get(seed)).collect())
            .collect()
    })
}

/// Whether a run counts for a figure. For a quantile it always does: a run without stale reads just adds nothing to t-staleness.
fn has(metric: &Figure<'_>, sample: &Sample) -> bool {
    match metric.over_seeds {
        OverSeeds::Mean | OverSeeds::FreshAt(_) | OverSeeds::FreshAfter(_) => {
            sample.value(metric).0.is_some()
        }
        OverSeeds::Quantile(..) => true,
    }
}

/// The figure over all seeds and without each of them. `None` if there are no values.
pub(super) fn replicates(metric: &Figure<'_>, group: &Group<'_>) -> Option<Replicates> {
    let seeds: Vec<_> = (0..group.len()).collect();
    Pool::new(metric, group.iter()).replicates(&seeds)
}

pub(super) fn told(metric: &Figure<'_>, found: Option<&Replicates>, group: &Group<'_>) -> Estimate {
    let interval = found.and_then(Replicates::interval);
    let runs = group.iter().flatten();
    let count = match metric.over_seeds {
        OverSeeds::Mean | OverSeeds::FreshAt(_) | OverSeeds::FreshAfter(_) => {
            runs.map(|run| run.value(metric).1).sum()
        }
        OverSeeds::Quantile(name, _) => runs
            .filter_map(|run| run.histogram(name))
            .map(|histogram| histogram.len())
            .sum(),
    };
    Estimate {
        metric: metric.name.to_owned(),
        value: found.map(|found| found.all),
        low: interval.map(|interval| interval.0),
        high: interval.map(|interval| interval.1),
        seeds: group.len() as u64,
        runs: group.len() as u64,
        count,
    }
}
