//! What the runs show about a difference between two cells.

use super::Difference;
use super::words::{SEVERAL, shown_ratio};

impl Difference {
    /// Whether the 95% interval that tables show excludes “no change”.
    #[doc(hidden)]
    pub fn is_detected(&self) -> bool {
        self.margins() > 1.0
    }

    /// How far the difference is from “no change”, divided by how far its interval reaches in that direction. Above 1, the interval
    /// excludes “no change”. 0 without an interval.
    pub(super) fn margins(&self) -> f64 {
        let (shown, scale): (_, fn(f64) -> f64) = match shown_ratio(self) {
            Some(ratio) => (ratio, f64::ln),
            None => (&self.difference, |value| value),
        };
        let [Some(value), Some(low), Some(high)] = [shown.value, shown.low, shown.high] else {
            return 0.0;
        };
        match scale(value) {
            value if value.abs() < ROUNDING => 0.0,
            value if value > 0.0 => value / (value - scale(low)).max(0.0),
            value => -value / (scale(high) - value).max(0.0),
        }
    }

    /// The larger of the two figures divided by the smaller; infinite if only one of them is 0.
    pub(super) fn factor(&self) -> f64 {
        match self.ratio.as_ref().and_then(|ratio| ratio.value) {
            Some(ratio) => ratio.max(1.0 / ratio),
            None if self.difference.value.is_some_and(|value| value != 0.0) => f64::INFINITY,
            None => 1.0,
        }
    }

    pub(super) fn is_large(&self) -> bool {
        self.factor() >= SEVERAL
    }
}

/// Tolerance for floating-point errors in sums.
const ROUNDING: f64 = 1e-9;
