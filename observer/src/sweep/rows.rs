//! The figures of a sweep as rows of its CSV files.

use super::over_seeds::{RunsBySeed, estimate};
use super::{RunSummary, RunsByCell, SweepFacts, SweepFigures};
use crate::definition::FigureDefinition;
use crate::estimate::Estimate;
use crate::oracle::{OracleResult, Verdict};
use serde::Serialize;
use std::collections::BTreeSet;
use tidemark_stats::lookup::FastSet;

/// A row of `cells.csv`: one figure of one run.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[expect(missing_docs, reason = "the fields are named for what they hold")]
pub struct RunRow<'a> {
    pub cell: &'a str,
    pub seed: u64,
    pub metric: &'a str,
    pub value: Option<f64>,
    pub count: u64,
}

/// A row of `summary.csv`: one figure of one cell, over its seeds.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[expect(missing_docs, reason = "the fields are named for what they hold")]
pub struct CellRow<'a> {
    pub cell: &'a str,
    pub metric: &'a str,
    pub value: Option<f64>,
    pub low: Option<f64>,
    pub high: Option<f64>,
    pub seeds: u64,
    pub count: u64,
}

/// A row of `differences.csv`: how a figure differs between a case and the first case of its axis.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[expect(missing_docs, reason = "the fields are named for what they hold")]
pub struct DifferenceRow<'a> {
    pub axis: &'a str,
    pub case: &'a str,
    pub against: &'a str,
    /// The cases of the other axes; empty if all of them are taken together.
    pub among: &'a str,
    pub metric: &'a str,
    pub difference: Option<f64>,
    pub difference_low: Option<f64>,
    pub difference_high: Option<f64>,
    pub ratio: Option<f64>,
    pub ratio_low: Option<f64>,
    pub ratio_high: Option<f64>,
    pub seeds: u64,
    /// Whether the two compared values differ by less than `margin`, according to two one-sided tests at 5%. Set only for figures that are
    /// shares.
    pub equivalent: Option<bool>,
    pub margin: Option<f64>,
}

/// A row of `oracles.csv`: an oracle or goal, and the figure it was checked against.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[expect(missing_docs, reason = "the fields are named for what they hold")]
pub struct OracleRow<'a> {
    pub cell: &'a str,
    pub metric: &'a str,
    pub formula: &'a str,
    pub expected: Option<f64>,
    pub at_least: Option<f64>,
    pub at_most: Option<f64>,
    pub measured: Option<f64>,
    pub low: Option<f64>,
    pub high: Option<f64>,
    pub verdict: Verdict,
    pub ablated: bool,
    pub goal: bool,
    pub strict: bool,
}

/// One row for each cell, seed and metric.
pub fn runs<'a>(
    facts: &'a SweepFacts,
    samples: &'a RunsByCell,
) -> impl Iterator<Item = RunRow<'a>> {
    let metrics = facts.metrics();
    let cells = facts.cells.iter().zip(samples);
    let runs = cells.flat_map(|(cell, samples)| {
        samples
            .iter()
            .map(move |(seed, sample)| (cell, *seed, sample))
    });
    runs.flat_map(move |(cell, seed, sample)| {
        metrics.clone().into_iter().map(move |metric| {
            let (value, count) = sample.value(&metric);
            RunRow {
                cell: &cell.label,
                seed,
                metric: metric.name,
                value,
                count,
            }
        })
    })
}

/// One row for each cell and metric.
pub fn cells(figures: &SweepFigures) -> impl Iterator<Item = CellRow<'_>> {
    estimates(&figures.facts, &figures.figures)
}

/// One row for each estimate of each cell.
pub fn estimates<'a>(
    facts: &'a SweepFacts,
    by_cell: &'a [Vec<Estimate>],
) -> impl Iterator<Item = CellRow<'a>> {
    let cells = facts.cells.iter().zip(by_cell);
    cells.flat_map(|(cell, estimates)| {
        estimates.iter().map(move |estimate| CellRow {
            cell: &cell.label,
            metric: &estimate.metric,
            value: estimate.value,
            low: estimate.low,
            high: estimate.high,
            seeds: estimate.seeds,
            count: estimate.count,
        })
    })
}

/// Estimates, for each cell, the figures that its runs recorded but that the sweep does not compute by default. This covers figures of the
/// whole run, and figures of the time during faults.
#[must_use]
pub fn other_figures(facts: &SweepFacts, samples: &RunsByCell) -> Vec<Vec<Estimate>> {
    let computed: BTreeSet<_> = facts.metrics().iter().map(|figure| figure.name).collect();
    let of_cell = |cell: &RunsBySeed| {
        let names: FastSet<_> = cell.values().flat_map(RunSummary::names).collect();
        let names = BTreeSet::from_iter(names);
        let figures = names
            .difference(&computed)
            .filter_map(|name| FigureDefinition::named(name));
        figures.map(|figure| estimate(&figure, cell)).collect()
    };
    samples.iter().map(of_cell).collect()
}

/// One row for each comparison and metric.
pub fn differences(figures: &SweepFigures) -> impl Iterator<Item = DifferenceRow<'_>> {
    figures.differences.iter().map(|effect| {
        let ratio = effect.ratio.as_ref();
        DifferenceRow {
            axis: &effect.axis,
            case: &effect.case,
            against: &effect.against,
            among: effect.among.as_deref().unwrap_or_default(),
            metric: &effect.difference.metric,
            difference: effect.difference.value,
            difference_low: effect.difference.low,
            difference_high: effect.difference.high,
            ratio: ratio.and_then(|ratio| ratio.value),
            ratio_low: ratio.and_then(|ratio| ratio.low),
            ratio_high: ratio.and_then(|ratio| ratio.high),
            seeds: effect.difference.seeds,
            equivalent: effect.equivalence.map(|test| test.is_equivalent),
            margin: effect.equivalence.map(|test| test.margin),
        }
    })
}

/// One row for each oracle.
pub fn oracles(checked: &[OracleResult]) -> impl Iterator<Item = OracleRow<'_>> {
    checked.iter().map(|result| OracleRow {
        cell: result.oracle.cell.as_deref().unwrap_or_default(),
        metric: &result.oracle.metric,
        formula: result.oracle.formula.as_deref().unwrap_or_default(),
        expected: result.oracle.value,
        at_least: result.oracle.at_least,
        at_most: result.oracle.at_most,
        measured: result.measured.value,
        low: result.measured.low,
        high: result.measured.high,
        verdict: result.verdict,
        ablated: result.oracle.ablated,
        goal: result.oracle.goal,
        strict: result.oracle.strict,
    })
}
