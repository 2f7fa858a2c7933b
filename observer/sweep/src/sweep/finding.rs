//! What the runs show about a difference between two cases, in one cell and across cells.
//!
//! A figure is *different* if the 95% interval that the table shows excludes "no change". A share is *equivalent* if both
//! one-sided tests say so. Otherwise *no difference was detected*, or there were too few runs for an interval.

use super::words::{SEVERAL, said, shown_ratio};
use super::{Difference, SweepFigures};
use tidemark_metrics::estimate::Estimate;

/// What the runs show about a difference between two cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// The difference is larger than chance explains.
    Different,
    /// The figure is the same with every seed.
    Same,
    /// The difference is smaller than its margin.
    Equivalent,
    /// No difference was detected; more seeds could tell.
    Undecided,
    /// There are too few runs for an interval.
    Alone,
    /// One of the cases has no value: nothing was measured, or a quantile was never reached.
    Unmeasured,
}

impl Finding {
    pub(super) fn of(found: &Difference) -> Self {
        let (shown, no_change) = shown(found);
        match (shown.low, shown.high) {
            _ if shown.value.is_none() => Self::Unmeasured,
            _ if excludes(shown, no_change) => Self::Different,
            (Some(low), Some(high)) if low == high => Self::Same,
            (None, _) | (_, None) => Self::Alone,
            _ if found.is_equivalent() => Self::Equivalent,
            _ => Self::Undecided,
        }
    }
}

/// A difference pooled over the cases of the other axes, with the same difference in each of their cells.
pub struct Across<'a> {
    pub(super) pooled: &'a Difference,
    /// The cells that have a value. Empty if the sweep has one axis.
    cells: Vec<&'a Difference>,
}

impl<'a> Across<'a> {
    #[doc(hidden)]
    pub fn new(figures: &'a SweepFigures, pooled: &'a Difference) -> Self {
        let cells = figures.differences.iter().filter(|found| {
            found.difference.metric == pooled.difference.metric
                && (&found.axis, &found.case) == (&pooled.axis, &pooled.case)
                && found.among.is_some()
                && found.difference.value.is_some()
        });
        let cells = cells.collect();
        Self { pooled, cells }
    }

    /// Whether a cell contradicts the pooled difference.
    pub fn disagrees(&self) -> bool {
        let pooled = self.pooled;
        let mut cells = self.cells.iter();
        if Finding::of(pooled) != Finding::Different {
            return cells
                .any(|cell| Finding::of(cell) == Finding::Different && !is_near(cell, 1.0));
        }
        let ratio = shown_ratio(pooled).and_then(|ratio| ratio.value);
        let mut cells = cells.filter(|cell| !ratio.is_some_and(|ratio| is_near(cell, ratio)));
        // Cells that are all equivalent differ by too little to matter.
        !pooled.is_equivalent()
            && cells.any(|cell| {
                let ratios = shown_ratio(cell).zip(shown_ratio(pooled));
                let (cell, pooled) = ratios.unwrap_or((&cell.difference, &pooled.difference));
                pooled.value.is_some_and(|value| excludes(cell, value))
            })
    }

    /// The finding for all cells, if they do not disagree.
    pub(super) fn finding(&self) -> Finding {
        let is_same = |cell: &&Difference| Finding::of(cell) == Finding::Same;
        match Finding::of(self.pooled) {
            Finding::Same if self.cells.iter().all(is_same) => Finding::Same,
            Finding::Same if self.pooled.is_equivalent() => Finding::Equivalent,
            Finding::Same => Finding::Undecided,
            finding => finding,
        }
    }

    /// The cells with the lowest and the highest difference: "from 2 × [1.8, 2.2] (a) to 12 × [11, 13] (b)".
    pub(super) fn range(&self) -> String {
        let has_ratios = self.cells.iter().all(|cell| shown_ratio(cell).is_some());
        let size = |cell: &Difference| match has_ratios {
            true => shown(cell).0.value.unwrap_or_default(),
            false => cell.difference.value.unwrap_or_default(),
        };
        let order = |one: &&Difference, other: &&Difference| size(one).total_cmp(&size(other));
        let named = |cell: &Difference| {
            let among = cell.among.as_deref().unwrap_or_default();
            format!("{} ({among})", said(cell))
        };
        let cells = || self.cells.iter().copied();
        match cells().min_by(order).zip(cells().max_by(order)) {
            Some((only, _)) if self.cells.len() == 1 => named(only),
            Some((low, high)) => format!("from {} to {}", named(low), named(high)),
            None => said(self.pooled),
        }
    }

    /// The range of the cells, to follow a pooled figure, if they are far apart. Otherwise empty.
    pub(super) fn spread(&self) -> String {
        let ratios = || self.cells.iter().filter_map(|it| it.ratio.as_ref()?.value);
        let lowest = ratios().fold(f64::INFINITY, f64::min);
        match ratios().any(|ratio| ratio >= SEVERAL * lowest) {
            true => format!(" (by cell {})", self.range()),
            false => String::new(),
        }
    }

    /// The size of a difference that was not detected, to follow the figure's name, if it may be large. Otherwise empty.
    pub(super) fn doubt(&self) -> String {
        let mut all = self.cells.iter().chain([&self.pooled]);
        match all.any(|found| found.ratio.is_some() && is_large(found)) {
            true => format!(" ({})", self.range()),
            false => String::new(),
        }
    }
}

/// How many times the larger of two figures exceeds the smaller; infinite if one of them is 0.
pub(super) fn factor(found: &Difference) -> f64 {
    let ratio = found.ratio.as_ref().and_then(|ratio| ratio.value);
    ratio.map_or(f64::INFINITY, |ratio| ratio.max(1.0 / ratio))
}

pub(super) fn is_large(found: &Difference) -> bool {
    factor(found) >= SEVERAL
}

/// The estimate that tables show, and the value that means no change.
fn shown(found: &Difference) -> (&Estimate, f64) {
    shown_ratio(found).map_or((&found.difference, 0.0), |ratio| (ratio, 1.0))
}

/// Whether a cell's ratio is so close to another that tables hardly tell them apart. Its interval may be narrower still.
fn is_near(cell: &Difference, other: f64) -> bool {
    let ratio = shown_ratio(cell).and_then(|ratio| ratio.value);
    ratio.is_some_and(|ratio| (ratio - other).abs() < VISIBLE * other)
}

fn excludes(estimate: &Estimate, value: f64) -> bool {
    let slack = ROUNDING * value.abs();
    let ends = estimate.low.zip(estimate.high);
    ends.is_some_and(|(low, high)| low > value + slack || high < value - slack)
}

/// The smallest relative difference between two ratios that counts as a disagreement.
const VISIBLE: f64 = 0.005;
/// Relative tolerance for floating-point errors in sums.
const ROUNDING: f64 = 1e-9;
