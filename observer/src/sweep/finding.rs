//! What the runs show about a difference between two cells.

use super::Difference;
use crate::definition::{ComparisonStyle, FigureDefinition};
use crate::estimate::Estimate;

impl Difference {
    /// Whether the difference between the compared figures is significant: its 95% interval excludes 0.
    pub fn is_detected(&self) -> bool {
        self.margins() > 1.0
    }

    /// The mark of a significant difference: ▲ for a rise, and ▼ for a fall.
    pub fn arrow(&self) -> &'static str {
        if self.difference.value > Some(0.0) {
            "▲"
        } else {
            "▼"
        }
    }

    /// The ratio of the two figures, if tables and sentences show it in place of their difference; otherwise `None`.
    ///
    /// The difference is shown in three cases: it suits the figure better, it has a confidence interval while the ratio has none, or the
    /// two intervals disagree on whether the change is significant.
    pub fn shown_ratio(&self) -> Option<&Estimate> {
        let ratio = self.ratio.as_ref()?;
        let suits_figure =
            FigureDefinition::named(&ratio.metric)?.compared != ComparisonStyle::Difference;
        let is_as_precise = ratio.low.is_some() || self.difference.low.is_none();
        let agrees = (margins(ratio, f64::ln) > 1.0) == self.is_detected();
        (suits_figure && is_as_precise && agrees).then_some(ratio)
    }

    /// The size of the difference, divided by how far its confidence interval reaches towards 0. Above 1, the interval excludes 0.
    pub(super) fn margins(&self) -> f64 {
        margins(&self.difference, |value| value)
    }

    /// The larger of the two figures divided by the smaller; infinite if only one of them is 0.
    pub fn factor(&self) -> f64 {
        match self.ratio.as_ref().and_then(|ratio| ratio.value) {
            Some(ratio) => ratio.max(1.0 / ratio),
            None if self.difference.value.is_some_and(|value| value != 0.0) => f64::INFINITY,
            None => 1.0,
        }
    }

    pub(super) fn is_large(&self) -> bool {
        self.factor() >= LARGE
    }
}

/// Measures how clear a change is: its size, divided by how far its confidence interval reaches towards 0. Returns 0 if there is no
/// interval. `scale` first maps the estimate so that 0 means no change, as the logarithm does for a ratio.
fn margins(estimate: &Estimate, scale: fn(f64) -> f64) -> f64 {
    let [Some(value), Some(low), Some(high)] = [estimate.value, estimate.low, estimate.high] else {
        return 0.0;
    };
    match scale(value) {
        value if value.abs() < ROUNDING => 0.0,
        value if value > 0.0 => value / (value - scale(low)).max(0.0),
        value => -value / (scale(high) - value).max(0.0),
    }
}

/// A difference is large if one figure is this many times the other.
const LARGE: f64 = 1.5;
/// Tolerance for floating-point errors in sums.
const ROUNDING: f64 = 1e-9;
