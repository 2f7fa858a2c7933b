//! Combines the figures of many runs: intervals over seeds, differences between cells, and predictions beside measurements.
//!
//! It reads no events, and draws nothing.
//!
//! Begin with [`SweepFigures`].
//!
//! A *sweep* runs a plan with varied settings. An *axis* is what it varies, a *case* is one value of an axis, and a *cell* is one
//! combination of cases, which runs with several seeds.
//!
//! The unit of observation is the seed. Shares are averaged over seeds; for quantiles, distributions are merged first. Seeds
//! that two cells share make their difference more precise, because the effects of the seed itself cancel out.

pub mod choice;
mod contrast;
mod course;
mod cumulative;
pub mod doubt;
mod finding;
pub mod goal;
mod leading;
mod oracles;
mod over_seeds;
pub mod over_time;
pub mod overlay;
mod parity;
pub mod plot;
mod pool;
pub mod precision;
mod price;
mod relabel;
pub mod rows;
mod sample;
pub mod shown;
mod steps;
pub mod words;
mod zeros;

pub use leading::CLOSED_LOOP_REPORT;
pub use oracles::check_in_plan_time;
pub use over_seeds::estimate;
pub use parity::parity;
pub use price::FreshnessCost;
pub use sample::RunSummary;

pub use cumulative::cumulative;
pub use zeros::with_zeros;

use crate::definition::{FigureDefinition, Unit, Visibility};
use crate::estimate::Estimate;
use crate::metric::multi_key;
use crate::oracle::{Oracle, OracleResult};
use crate::sweep::overlay::{PREDICT, PredictionOverlay};
use contrast::Contrast;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use tidemark_stats::equivalence::Equivalence;

/// The description of a sweep, known before it runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SweepFacts {
    /// The plan's name.
    pub plan: String,
    /// The question that the plan asks.
    pub question: String,
    /// The back-end, or a list such as `sim and real`.
    pub backend: String,
    /// The variables of the sweep.
    pub axes: Vec<Axis>,
    /// The seeds that every cell runs with. A cell that reached the plan's precision early has only the first few of them.
    pub seeds: Vec<u64>,
    /// All combinations of cases. The last axis changes fastest.
    pub cells: Vec<Cell>,
    /// What theory expects of the cells, and the user's goals.
    pub oracles: Vec<Oracle>,
    /// The figures that the plan asks for by name.
    pub report: Vec<String>,
    /// True if the cells are separate results that are only compared here, and were not run as one sweep. A cell with a single run then
    /// uses that run's own confidence intervals.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub independent: bool,
    /// True if the last axis is the back-end. The prediction may be one of its cases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_backend: bool,
}

/// A variable of the sweep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Axis {
    /// The name of the axis, such as `replication.w`.
    pub name: String,
    /// The values of the axis. The first is the baseline that the others are compared with.
    pub cases: Vec<String>,
}

/// A combination of one case from each axis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell {
    /// The names of the cell's cases, joined into one text.
    pub label: String,
    /// The cell's name in file paths.
    pub slug: String,
    /// The index of the cell's case on each axis.
    pub cases: Vec<usize>,
}

/// The runs of each cell, by seed.
pub type RunsByCell = Vec<BTreeMap<u64, RunSummary>>;

/// All figures of a sweep, as stored in its `metrics.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SweepFigures {
    /// The description of the sweep.
    #[serde(flatten)]
    pub facts: SweepFacts,
    /// The number of complete runs of each cell.
    pub runs: Vec<u64>,
    /// The figures of each cell, in the order of [`SweepFacts::metrics`].
    pub figures: Vec<Vec<Estimate>>,
    /// How the figures of each case differ from those of the first case of the same axis.
    pub differences: Vec<Difference>,
    /// The extra messages and bytes that each case spends on having fewer stale reads than the first case of its axis.
    pub prices: Vec<FreshnessCost>,
    /// The values that theory expects and the user's goals, each with the measured figure that it was checked against.
    #[serde(rename = "checked")]
    pub oracles: Vec<OracleResult>,
    /// Compares the back-ends in each cell: it holds the prediction, and what each back-end measured with the first seed. Empty unless the
    /// sweep varies the back-end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overlays: Vec<PredictionOverlay>,
}

/// How a figure differs between a case and the first case of its axis.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Difference {
    /// The name of the axis whose cases are compared.
    pub axis: String,
    /// The case that is compared with the baseline.
    pub case: String,
    /// The baseline: the first case of the axis.
    pub against: String,
    /// The cases of the other axes, which are the same on both sides. `None` if the comparison pools all cases of the other axes.
    pub among: Option<String>,
    /// The case's figure minus that of the first case.
    pub difference: Estimate,
    /// The test of whether two shares are equivalent within [`MARGIN`], or within a smaller margin near 0% or 100%; `None` for figures that
    /// are not shares. If the comparison pools several cells, the shares must be equivalent in each of them.
    pub equivalence: Option<Equivalence>,
    /// The case's figure divided by that of the first case; `None` if either is 0.
    pub ratio: Option<Estimate>,
}

/// For an axis whose name starts with one of these plan keys, the figures that such a sweep is mainly about.
const TOPICS: [(&str, &[&str]); 4] = [
    ("storage.sync", &["lost_writes"]),
    (
        "membership",
        &["time_to_detect_p50_ms", "false_positives_per_minute"],
    ),
    ("versioning", &["siblings_at_end_mean", "siblings"]),
    ("repair", &["messages_per_operation"]),
];

impl Cell {
    /// The number of axes on which this cell differs from the baseline.
    pub(crate) fn distance(&self) -> usize {
        self.cases.iter().filter(|case| **case > 0).count()
    }
}

impl SweepFacts {
    /// True if the sweep compares stored results, each of which has its own seeds.
    pub(crate) fn compares_results(&self) -> bool {
        self.independent && !self.by_backend
    }

    /// The cells to compare for one case of an axis, as [index of a cell with that case, index of the same cell with the axis's first
    /// case].
    pub(crate) fn pairs(&self, axis: usize, case: usize) -> Vec<[usize; 2]> {
        let cells = self.cells.iter().enumerate();
        let pairs = cells.filter(|(_, cell)| cell.cases[axis] == case);
        let pairs = pairs.filter_map(|(index, cell)| {
            let mut cases = cell.cases.clone();
            cases[axis] = 0;
            Some([
                index,
                self.cells.iter().position(|other| other.cases == cases)?,
            ])
        });
        pairs.collect()
    }

    /// The figures that are of special interest because of what the sweep varies, such as lost writes if it varies `storage.sync`.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &'static str> {
        let axes = self.axes.iter().map(|axis| axis.name.as_str());
        let topics = axes.filter_map(|axis| {
            let topic = TOPICS.iter().find(|(path, _)| axis.starts_with(path));
            topic.map(|(_, figures)| *figures)
        });
        topics.flatten().copied()
    }

    /// The figures that the plan asks about. These are the ones that its `report` names or, if it names none, the ones for which it has a
    /// goal or an expected value.
    #[must_use]
    pub fn asked(&self) -> Vec<FigureDefinition<'_>> {
        let mut asked: Vec<FigureDefinition<'_>> = Vec::new();
        let oracles = self.oracles.iter();
        let names: Vec<_> = match self.report.as_slice() {
            [] => oracles.map(|oracle| &oracle.metric).collect(),
            names => names.iter().collect(),
        };
        for metric in names
            .into_iter()
            .filter_map(|name| FigureDefinition::named(name))
        {
            if !asked.contains(&metric) {
                asked.push(metric);
            }
        }
        asked
    }

    /// The figures that a summary must show: those of [`Self::asked`], and those of the goals.
    #[must_use]
    pub fn asked_with_goals(&self) -> Vec<FigureDefinition<'_>> {
        let mut figures = self.asked();
        let goals = self.oracles.iter().filter(|oracle| oracle.goal);
        for figure in goals.filter_map(|goal| FigureDefinition::named(&goal.metric)) {
            if !figures.contains(&figure) {
                figures.push(figure);
            }
        }
        figures
    }

    /// All figures that the sweep computes: [`FigureDefinition::all`], and any others that the plan names in its oracles, goals or
    /// `report`, such as the share of fresh reads at a given age.
    #[must_use]
    pub fn metrics(&self) -> Vec<FigureDefinition<'_>> {
        let mut metrics = FigureDefinition::all().copied().collect::<Vec<_>>();
        let oracles = self.oracles.iter().map(|oracle| &oracle.metric);
        for metric in oracles
            .chain(&self.report)
            .filter_map(|name| FigureDefinition::named(name))
        {
            if !metrics.contains(&metric) {
                metrics.push(metric);
            }
        }
        metrics
    }

    /// The expected values and goals that apply to the cell called `label`. They are returned without the cell's name, so that they fit a
    /// run of that cell alone.
    #[must_use]
    pub fn oracles_of(&self, label: &str) -> Vec<Oracle> {
        let is_of = |oracle: &&Oracle| oracle.cell.as_ref().is_none_or(|of| of == label);
        let alone = |oracle: &Oracle| Oracle {
            cell: None,
            ..oracle.clone()
        };
        self.oracles.iter().filter(is_of).map(alone).collect()
    }
}

impl SweepFigures {
    /// Computes all figures from the runs of the cells.
    #[must_use]
    pub fn new(facts: SweepFacts, samples: &RunsByCell) -> Self {
        let samples = &*with_zeros(samples);
        Self {
            differences: differences(&facts, samples),
            prices: price::prices(&facts, samples),
            ..Self::of_cells(facts, samples)
        }
    }

    /// Like [`Self::new`], but compares no cells: there are no differences and no prices. `samples` must come from [`with_zeros`].
    #[must_use]
    pub fn of_cells(facts: SweepFacts, samples: &RunsByCell) -> Self {
        let metrics = facts.metrics();
        let figures = samples.iter().map(|cell| {
            let estimates = metrics.iter().map(|metric| {
                let over_seeds = estimate(metric, cell);

                // A single run has no interval over seeds. If the cells were run separately, use its own.
                match cell.values().next() {
                    Some(run) if facts.independent && cell.len() == 1 => {
                        over_seeds.within(run.interval(metric))
                    }
                    _ => over_seeds,
                }
            });
            estimates.collect()
        });
        let mut sweep = Self {
            runs: samples.iter().map(|cell| cell.len() as u64).collect(),
            figures: figures.collect(),
            differences: Vec::new(),
            prices: Vec::new(),
            oracles: Vec::new(),
            overlays: Vec::new(),
            facts,
        };
        sweep.oracles = oracles::check(&sweep, samples);
        choice::adapt(&mut sweep, samples);
        sweep
    }

    /// How the measured back-ends, such as the simulator and real processes, differ in each cell. Only figures that the plan asks about and
    /// that are shares, such as the share of stale reads, are included.
    pub fn between_backends(&self) -> impl Iterator<Item = &Difference> {
        let axis = if self.facts.by_backend {
            self.facts.axes.last()
        } else {
            None
        };
        let is_cell = move |effect: &&Difference| {
            let is_one = effect.among.is_some() || self.facts.axes.len() == 1;
            is_one && axis.is_some_and(|axis| axis.name == effect.axis)
        };
        let asked = self.facts.asked();
        let is_share = move |effect: &&Difference| {
            let mut shares = asked.iter().filter(|figure| figure.unit == Unit::Share);
            effect.against != PREDICT
                && shares.any(|figure| figure.name == effect.difference.metric)
        };
        self.differences.iter().filter(is_cell).filter(is_share)
    }

    /// Whether any cell has a value for this figure.
    #[must_use]
    pub fn has(&self, metric: &str) -> bool {
        let cells = 0..self.facts.cells.len();
        let mut estimates = cells.filter_map(|cell| self.figure(cell, metric));
        estimates.any(|estimate| estimate.value.is_some())
    }

    /// True if the sweep appears to study load, because its cells differ greatly in goodput (successful operations per second). Always
    /// false if the sweep includes a theoretical prediction.
    #[must_use]
    pub fn is_about_load(&self) -> bool {
        let cells = 0..self.facts.cells.len();
        let goodput = cells.filter_map(|cell| self.figure(cell, "goodput")?.value);
        let (lowest, highest) = goodput
            .fold((f64::INFINITY, 0.0_f64), |(lowest, highest), value| {
                (lowest.min(value), highest.max(value))
            });
        self.overlays.is_empty() && lowest * LOADS_APART < highest
    }

    /// True if reports should show this figure: some cell has a value for it, and it is either always shown or relevant to this sweep.
    #[must_use]
    pub fn shows(&self, metric: &FigureDefinition<'_>) -> bool {
        let oracles = self.facts.oracles.iter().map(|oracle| &oracle.metric);
        let mut names = oracles.chain(&self.facts.report);
        let is_asked_for = metric.shown == Visibility::Always
            && !self.is_about_an_idle_detector(metric)
            || multi_key::is_shown_if_measured(metric)
            || names.any(|name| name == metric.name)
            || self.facts.topics().any(|name| name == metric.name)
            || ["offered_load", "served_load"].contains(&metric.name) && self.is_about_load();
        is_asked_for && self.has(metric.name)
    }

    /// True if `metric` is the failure detector's rate of false positives, and no node was ever declared down in this sweep. That usually
    /// means that the sweep has no failure detector.
    fn is_about_an_idle_detector(&self, metric: &FigureDefinition<'_>) -> bool {
        let mut estimates =
            (0..self.facts.cells.len()).filter_map(|cell| self.figure(cell, metric.name));
        metric.name == "false_positives_per_minute"
            && estimates.all(|estimate| estimate.count == 0)
            && !self.has("time_to_detect_p50_ms")
    }

    /// The goals that were judged in the cell with this index.
    pub fn goals_of(&self, cell: usize) -> impl Iterator<Item = &OracleResult> {
        let label = &self.facts.cells[cell].label;
        self.oracles.iter().filter(move |checked| {
            checked.oracle.goal && checked.oracle.cell.as_ref().is_none_or(|of| of == label)
        })
    }

    /// Finds the cell in which a figure is worst. A tie goes to the cell that differs from the baseline on the fewest axes.
    #[must_use]
    pub fn worst_cell(&self, figure: &FigureDefinition<'_>) -> Option<usize> {
        let mut cells = Vec::from_iter(0..self.facts.cells.len());
        cells.sort_by_key(|cell| Reverse(self.facts.cells[*cell].distance()));
        let badness = |cell| Some((cell, figure.badness(self.figure(cell, figure.name)?.value?)));
        let worst =
            (cells.into_iter().filter_map(badness)).max_by(|one, other| one.1.total_cmp(&other.1));
        worst.map(|(cell, _)| cell)
    }

    /// How `metric` differs between a cell and the one that has the first case of `axis` instead. `None` if that is the cell itself, or if
    /// the difference has no value.
    #[must_use]
    pub fn difference(&self, cell: usize, axis: usize, metric: &str) -> Option<&Difference> {
        let facts = &self.facts;
        let cell = &facts.cells[cell];
        let Axis { name, cases } = &facts.axes[axis];
        let condition = (facts.axes.len() > 1).then(|| among(facts, axis, cell));
        let found = self.differences.iter().find(|found| {
            found.difference.metric == metric
                && (&found.axis, &found.case) == (name, &cases[cell.cases[axis]])
                && found.among == condition
        });
        found.filter(|found| found.difference.value.is_some())
    }

    /// The estimate of `metric` in the cell with this index, if it was computed.
    #[must_use]
    pub fn figure(&self, cell: usize, metric: &str) -> Option<&Estimate> {
        self.figures
            .get(cell)?
            .iter()
            .find(|estimate| estimate.metric == metric)
    }
}

impl Difference {
    /// True if the two shares were shown to be equivalent.
    pub fn is_equivalent(&self) -> bool {
        self.equivalence
            .is_some_and(|equivalence| equivalence.is_equivalent)
    }
}

/// Compares every case with the first of its axis, in every figure: first pooled over the other axes, and then cell by cell.
fn differences(facts: &SweepFacts, samples: &RunsByCell) -> Vec<Difference> {
    let metrics = facts.metrics();
    let mut differences = Vec::new();
    for (index, axis) in facts.axes.iter().enumerate() {
        for (case, name) in axis.cases.iter().enumerate().skip(1) {
            let pairs = facts.pairs(index, case);
            if pairs.is_empty() {
                continue;
            }

            // With a single axis, the pooled comparison is already that of one pair of cells.
            let mut comparisons = vec![(None, &pairs[..])];
            if facts.axes.len() > 1 {
                for pair in &pairs {
                    let [cell, _] = *pair;
                    let condition = among(facts, index, &facts.cells[cell]);
                    comparisons.push((Some(condition), std::slice::from_ref(pair)));
                }
            }

            let begin = differences.len();
            for (among, pairs) in comparisons {
                let sides =
                    [0, 1].map(|side| pairs.iter().map(|pair| &samples[pair[side]]).collect());
                let contrast = Contrast::new(sides, facts.independent);
                differences.extend(metrics.iter().map(|metric| {
                    let (difference, equivalence, ratio) = contrast.of(metric);
                    Difference {
                        equivalence,
                        axis: axis.name.clone(),
                        case: name.clone(),
                        against: axis.cases[0].clone(),
                        among: among.clone(),
                        difference,
                        ratio,
                    }
                }));
            }

            // The pooled cells are equivalent only if each pair of cells is.
            let (pooled, each) = differences[begin..].split_at_mut(metrics.len());
            for (index, single) in each.iter().enumerate() {
                if let Some(pooled) = &mut pooled[index % metrics.len()].equivalence {
                    pooled.is_equivalent &= single.is_equivalent();
                }
            }
        }
    }
    differences
}

/// The names of a cell's cases on all axes except the one with the index `except`.
fn among(facts: &SweepFacts, except: usize, cell: &Cell) -> String {
    let cases = facts.axes.iter().zip(&cell.cases).enumerate();
    let others = cases
        .filter(|(index, _)| *index != except)
        .map(|(_, (axis, case))| axis.cases[*case].as_str());
    let others: Vec<_> = others.collect();
    others.join(" · ")
}

/// The largest difference at which two shares are still equivalent.
///
/// If their mean is below 15% or above 85%, the margin is instead a fifth of the mean's distance from 0% or 100%.
pub const MARGIN: f64 = 0.03;
/// Sets how much two shares near 0% or 100% may differ and still be equivalent: by this fraction of their distance to that end.
const RELATIVE_MARGIN: f64 = 0.2;
/// A sweep is taken to study load if its best cell has more than this many times the goodput of its worst cell.
const LOADS_APART: f64 = 2.0;

#[cfg(test)]
mod tests {
    use super::*;

    fn check(estimate: &Estimate, expected: [f64; 3]) {
        let found =
            [estimate.value, estimate.low, estimate.high].map(|end| end.expect("it is known"));
        for (found, expected) in found.into_iter().zip(expected) {
            assert!((found - expected).abs() < 1e-4, "{estimate:?}");
        }
    }

    fn difference<'a>(
        figures: &'a SweepFigures,
        case: &str,
        among: Option<&str>,
        metric: &str,
    ) -> &'a Difference {
        let mut found = figures.differences.iter();
        let is_wanted = |found: &&Difference| {
            found.case == case
                && found.among.as_deref() == among
                && found.difference.metric == metric
        };
        found.find(is_wanted).expect("it was compared")
    }

    /// The figure of one cell whose runs have these distributions of t-staleness.
    fn percentile(name: &str, runs: &[Vec<u64>]) -> Estimate {
        let run = |(seed, times): (u64, &Vec<u64>)| {
            (seed, RunSummary::made(&[], &[("t_staleness", times)]))
        };
        estimate(
            &FigureDefinition::named(name).unwrap(),
            &(1..).zip(runs).map(run).collect(),
        )
    }

    #[test]
    fn a_share_is_the_mean_over_seeds_with_a_score_interval() {
        let figures = crate::sweeps::figures();
        // By hand: the margin is 4.3027 · 0.02 / √3 = 0.0497, so Wilson's interval with z² / n = 0.0497² / (0.04 · 0.96) is [0.0122,
        // 0.1234]. Student's would begin below 0, so the lower end is 0.0122² / 0.04.
        check(figures.figure(0, "stale").unwrap(), [0.04, 0.0037, 0.1234]);
        assert_eq!(figures.figure(0, "stale").unwrap().count, 30_000);
        assert_eq!(figures.figure(0, "siblings").unwrap().value, None);
    }

    /// If this fails, an event that no seed happened to show passes for impossible.
    #[test]
    fn seeds_that_agree_leave_room_for_what_they_did_not_see() {
        let figures = crate::sweeps::figures();
        let unseen = 11.0 / 30_000.0;
        check(
            figures.figure(0, "lost_writes").unwrap(),
            [0.0, 0.0, unseen],
        );
        check(
            figures.figure(0, "availability").unwrap(),
            [1.0, 1.0 - unseen, 1.0],
        );
    }

    #[test]
    fn a_percentile_is_taken_of_the_merged_distributions_and_not_averaged() {
        let runs = [vec![1; 300], vec![3; 100]];
        let at = |name| percentile(name, &runs).value.unwrap();
        assert!((at("t_staleness_p50_ms") - 1.0).abs() < 0.01);
        assert!((at("t_staleness_p99_ms") - 3.0).abs() < 0.01);
    }

    /// If this fails, the maximum of 50 values passes for a precise p99.
    #[test]
    fn a_percentile_that_the_values_cannot_bound_has_an_open_side() {
        let few = vec![(1..=10).collect::<Vec<u64>>(); 5];
        let found = percentile("t_staleness_p99_ms", &few);
        assert_eq!((found.high, found.count), (Some(f64::INFINITY), 50));
        // By hand: 11 of 5,000 values are 0.22%, so a tail of 0.7% cannot be one of 1%, but one of 0.8% can.
        let many = vec![(1..=1_000).collect::<Vec<u64>>(); 5];
        let found = percentile("t_staleness_p99_ms", &many);
        let ends = [found.low, found.high].map(|end| end.unwrap().round());
        assert_eq!(ends, [989.0, 993.0], "{found:?}");
        // However many values one seed has, they do not tell how seeds differ.
        let alone = percentile("t_staleness_p50_ms", &[many[0].clone(), Vec::new()]);
        assert_eq!((alone.low, alone.high), (Some(0.0), Some(f64::INFINITY)));
    }

    /// If this fails, a goal for the maximum is judged by the mean of the runs' maxima.
    #[test]
    fn a_maximum_is_that_of_all_runs() {
        let name = "t_staleness_max_ms";
        let runs =
            [(1, 5.0), (2, 90.0)].map(|(seed, ms)| (seed, RunSummary::made(&[(name, ms)], &[])));
        let found = estimate(&FigureDefinition::named(name).unwrap(), &runs.into());
        assert_eq!(
            [found.value, found.low, found.high],
            [90.0, 90.0, f64::INFINITY].map(Some)
        );
    }

    #[test]
    fn each_case_is_compared_with_the_first_of_its_axis_in_each_cell_and_in_all() {
        let figures = crate::sweeps::figures();
        for among in [Some("no fault"), None] {
            let found = difference(&figures, "clustered", among, "stale");
            assert!((found.difference.value.unwrap() - 0.06).abs() < 1e-9);
            assert!((found.ratio.as_ref().unwrap().value.unwrap() - 2.5).abs() < 1e-9);
        }
        let lost = difference(&figures, "clustered", None, "lost_writes");
        assert_eq!((lost.difference.value, &lost.ratio), (Some(0.0), &None));
        // Each of the two axes has one comparison over all cells, and one for each case of the other axis.
        assert_eq!(
            figures.differences.len(),
            2 * 3 * FigureDefinition::all().count()
        );
    }
}
