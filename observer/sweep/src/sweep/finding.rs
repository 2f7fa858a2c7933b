//! What the runs show about a difference between two cases, in one cell and across cells.
//!
//! A figure is *different* if the 95% interval that the table shows excludes "no change". A share is *equivalent* if both
//! one-sided tests say so. Otherwise *no difference was detected*, or there were too few runs for an interval.

use super::words::{SEVERAL, difference, said, shown_ratio};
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
        let common = shown_ratio(pooled).and_then(|ratio| ratio.value);
        let agrees = |cell: &Difference, common: f64| match shown_ratio(cell) {
            Some(_) => is_near(cell, common),
            // A ratio without an interval can only be compared roughly.
            None => ratio(cell).is_some_and(|own| (own / common).max(common / own) < SEVERAL),
        };
        let mut cells = cells.filter(|cell| !common.is_some_and(|common| agrees(cell, common)));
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

    /// Whether the pooled difference lies outside those of all cells. A quantile of all cells together can, and then describes none.
    #[doc(hidden)]
    pub fn is_outside(&self) -> bool {
        let size = self.size();
        let pooled = size(self.pooled);
        let slack = VISIBLE * pooled.abs();
        let all = |is_beyond: &dyn Fn(f64) -> bool| self.cells.iter().all(|it| is_beyond(size(it)));
        self.cells.len() > 1
            && (all(&|cell| cell < pooled - slack) || all(&|cell| cell > pooled + slack))
    }

    /// The cells with the lowest and the highest difference, in one unit: "from 2 × [1.8, 2.2] (a) to 12 × [11, 13] (b)".
    pub(super) fn range(&self) -> String {
        let size = self.size();
        let order = |one: &&Difference, other: &&Difference| size(one).total_cmp(&size(other));
        let named = |cell: &Difference| {
            let among = cell.among.as_deref().unwrap_or_default();
            match self.has_ratios() {
                true => format!("{} ({among})", said(cell)),
                false => format!("{} ({among})", difference(&cell.difference)),
            }
        };
        let cells = || self.cells.iter().copied();
        match cells().min_by(order).zip(cells().max_by(order)) {
            Some((only, _)) if self.cells.len() == 1 => named(only),
            Some((low, high)) => format!("from {} to {}", named(low), named(high)),
            None => said(self.pooled),
        }
    }

    /// The range of the cells, to follow a pooled figure, if they are far apart or it does not stand for them. Otherwise empty.
    pub(super) fn spread(&self) -> String {
        let size = self.size();
        let sizes = || self.cells.iter().map(|cell| size(cell).abs());
        let lowest = sizes().fold(f64::INFINITY, f64::min);
        let is_wide = sizes().any(|size| size > 0.0 && size >= SEVERAL * lowest);
        let change = |found: &Difference| found.difference.value.unwrap_or_default();
        let mut others = self.cells.iter().filter(|cell| !is_near(cell, 1.0));
        let has_opposite = others.any(|cell| change(cell) * change(self.pooled) < 0.0);
        match is_wide || has_opposite || self.is_outside() {
            true => format!(" (by cell {})", self.range()),
            false => String::new(),
        }
    }

    /// The size of a difference that was not detected, to follow the figure's name, if it may be large. Otherwise empty.
    pub(super) fn doubt(&self) -> String {
        match self
            .cells
            .iter()
            .chain([&self.pooled])
            .any(|found| is_large(found))
        {
            true => format!(" ({})", self.range()),
            false => String::new(),
        }
    }

    fn has_ratios(&self) -> bool {
        self.cells.iter().all(|cell| shown_ratio(cell).is_some())
    }

    /// What cells are ordered by: their ratios if all have one, or else their differences.
    fn size(&self) -> fn(&Difference) -> f64 {
        match self.has_ratios() {
            true => |found| ratio(found).unwrap_or(1.0),
            false => |found| found.difference.value.unwrap_or_default(),
        }
    }
}

fn ratio(found: &Difference) -> Option<f64> {
    found.ratio.as_ref()?.value
}

/// How many times the larger of two figures exceeds the smaller; infinite if only one of them is 0.
pub(super) fn factor(found: &Difference) -> f64 {
    match ratio(found) {
        Some(ratio) => ratio.max(1.0 / ratio),
        None if found.difference.value.is_some_and(|value| value != 0.0) => f64::INFINITY,
        None => 1.0,
    }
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
