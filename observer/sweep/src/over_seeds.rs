//! Computes a figure over the seeds of one or several cells, with its interval.

use super::RunSummary;
use super::pool::{PoolingMethod, SeedContributions};
use std::collections::BTreeMap;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::figure::{FigureDefinition, own};

/// The runs of a cell, by seed.
pub(super) type RunsBySeed = BTreeMap<u64, RunSummary>;

/// The runs of cells that are taken together, for each seed that all of them have.
pub(super) struct PooledRuns<'a> {
    /// The seeds that count for the figure, in ascending order.
    pub(super) seeds: Vec<u64>,
    runs: Vec<Vec<&'a RunSummary>>,
    /// The number of seeds whose runs are complete.
    complete: u64,
}

impl<'a> PooledRuns<'a> {
    /// A mean leaves out the seeds without a value. For a percentile all count: a run without stale reads adds nothing to t-staleness.
    pub(super) fn new(
        figure: &FigureDefinition<'_>,
        method: PoolingMethod,
        cells: &[&'a RunsBySeed],
    ) -> Self {
        let seeds = cells.first().into_iter().flat_map(|cell| cell.keys());
        let complete = seeds.filter_map(|seed| {
            let runs: Option<Vec<_>> = cells.iter().map(|cell| cell.get(seed)).collect();
            Some((*seed, runs?))
        });
        let mut all: Vec<_> = complete.collect();
        let complete = all.len() as u64;
        let has_value = |run: &&RunSummary| run.value(figure).0.is_some();
        // A counter that some runs have is 0 in the others.
        let is_counter = figure.name.starts_with(own::COUNTER)
            && all.iter().any(|it| it.1.iter().any(has_value));
        all.retain(|(_, runs)| {
            is_counter || method != PoolingMethod::Mean || runs.iter().all(has_value)
        });
        let (seeds, runs) = all.into_iter().unzip();
        Self {
            seeds,
            runs,
            complete,
        }
    }

    /// The runs of each seed.
    pub(super) fn runs(&self) -> impl Iterator<Item = &[&'a RunSummary]> {
        self.runs.iter().map(Vec::as_slice)
    }

    /// An estimate from these runs.
    pub(super) fn estimate(
        &self,
        figure: &FigureDefinition<'_>,
        value: Option<f64>,
        interval: Option<(f64, f64)>,
    ) -> Estimate {
        let (low, high) = interval.unzip();
        Estimate {
            metric: figure.name.to_owned(),
            value,
            low,
            high,
            seeds: self.seeds.len() as u64,
            runs: self.complete,
            count: self.runs().flatten().map(|run| run.count(figure)).sum(),
        }
    }
}

/// The figure of one cell.
#[must_use]
pub fn estimate(figure: &FigureDefinition<'_>, cell: &BTreeMap<u64, RunSummary>) -> Estimate {
    let method = PoolingMethod::of(figure, cell.values());
    let group = PooledRuns::new(figure, method, &[cell]);
    let runs: Vec<_> = group.runs().collect();
    let seeds: Vec<_> = (0..runs.len()).collect();
    let found = SeedContributions::new(figure, method, &runs).statistic(&seeds);
    let interval = found.as_ref().and_then(|found| found.interval());
    group.estimate(figure, found.map(|found| found.value), interval)
}
