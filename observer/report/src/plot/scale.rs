//! Maps values to positions along an axis, and chooses ticks whose labels fit.
//!
//! The range and the spacing depend mainly on the values, not on their intervals, because an interval may be open or very wide.
//!
//! Unless the user chooses a scale, these rules apply:
//!
//! - The axis of a varied setting is logarithmic if that spaces its values more evenly.
//! - The axis of a figure is logarithmic if its positive values span a factor of 10, and a third of them lie below a fifth of the largest.
//!   If one value is 0, the factor must be 30. A negative value, or a percentage above 60%, keeps the axis linear.
//! - A figure's linear axis starts at 0, unless all its values and intervals lie above 60% of the largest value.

use tidemark_metrics::definition::Unit;
use tidemark_metrics::sweep::doubt::Bias;
use tidemark_metrics::sweep::plot::AxisScale;
use tidemark_stats::words::count;

/// Maps values to fractions of an axis's length.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Scale {
    kind: Kind,
    /// The smallest and the largest value on the axis. If a logarithmic axis shows 0 before a break, that 0 does not count.
    ends: (f64, f64),
    /// The values that a sweep gives to the setting on this axis. They are used as ticks if their labels fit.
    cases: Vec<f64>,
    /// Whether ticks must be integers.
    is_whole: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Kind {
    Linear,
    /// A logarithmic axis. If `has_zero` is true, 0 has a place of its own before a break in the axis.
    Log {
        has_zero: bool,
    },
    /// Percentages, spaced so that 0%, 90%, 99% and 99.9% are equally far apart.
    Tail,
    /// The values 0, 1, 2 … stand for these categories.
    Categories(Vec<String>),
}

/// A value in the unit of the plot.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Datum {
    pub(super) value: f64,
    /// The 95% interval, if the plot shows one. An open side is infinite.
    pub(super) interval: Option<(f64, f64)>,
    pub(super) seeds: u64,
    /// How the value may be wrong, if it is in doubt.
    pub(super) bias: Option<Bias>,
}

impl Datum {
    /// A share and the ends of its interval, each from 0 to 1, in percent.
    pub(super) fn percent(share: f64, (low, high): (f64, f64)) -> Self {
        Self {
            interval: Some((100.0 * low, 100.0 * high)),
            ..Self::from(100.0 * share)
        }
    }

    /// True if the interval has no bound on one side.
    pub(super) fn is_open(&self) -> bool {
        self.interval
            .is_some_and(|(low, high)| low.is_infinite() || high.is_infinite())
    }
}

impl From<f64> for Datum {
    fn from(value: f64) -> Self {
        Self {
            value,
            ..Self::default()
        }
    }
}

/// A tick: its position as a fraction of the axis, and its label.
pub(super) type Tick = (f64, String);

impl Scale {
    /// Chooses the scale for a figure from its data. Without a `spacing`, it is logarithmic if the values are far apart.
    pub(super) fn of_figure(data: &[Datum], unit: Unit, spacing: Option<AxisScale>) -> Self {
        let values: Vec<_> = data.iter().map(|datum| datum.value).collect();
        let intervals = data.iter().filter_map(|datum| datum.interval);
        let ends = intervals.flat_map(|(low, high)| [low, high]);
        let ends = ends.filter(|end| end.is_finite());
        let (min, max) = range(values.iter().copied()).unwrap_or_default();
        // A logarithm would squeeze the shares near 100%, which are the ones that matter for availability.
        let is_wide = is_wide(&values) && (unit != Unit::Share || max <= 60.0);
        if is_log(spacing, is_wide)
            && let Some(log) = Self::log(&values)
        {
            let (log_from, log_until) = log.ends;
            let near = log_from / LOG_REACH..=log_until * LOG_REACH;
            let ends = ends.filter(|end| near.contains(end));
            let ends = range(ends.chain([log_from, log_until])).unwrap_or(log.ends);
            return Self { ends, ..log };
        }

        // Make room only for the ends of intervals that are near the values.
        let size = max.abs().max(min.abs());
        let near = min - (max - min).max(size / 3.0)..=max + size;
        let ends = ends.filter(|end| size == 0.0 || near.contains(end));
        let (from, until) = range(ends.chain([min, max])).unwrap_or_default();
        // The axis starts at 0, unless that would leave most of it empty.
        let is_far_from_zero = from > 0.6 * until && until - from > 1e-6 * until;
        if is_far_from_zero {
            Self::linear(from, until)
        } else {
            Self::linear(from.min(0.0), until.max(0.0))
        }
    }

    /// Chooses the scale for a numeric axis of the sweep. Without a `spacing`, it is logarithmic if that spaces the cases more evenly.
    pub(super) fn of_cases(values: &[f64], spacing: Option<AxisScale>) -> Self {
        let mut cases = values.to_vec();
        cases.sort_by(f64::total_cmp);
        cases.dedup();
        let (min, max) = range(values.iter().copied()).unwrap_or_default();
        let linear = Self::linear(min, max);
        let widest_gap = |scale: &Self| {
            let gaps = cases.windows(2);
            let gaps = gaps.map(|pair| scale.share(pair[1]) - scale.share(pair[0]));
            gaps.fold(0.0, f64::max)
        };
        let log = Self::log(values).filter(|log| {
            let min_ratio = if min > 0.0 { 8.0 } else { 20.0 };
            let is_even = widest_gap(log) < 0.9 * widest_gap(&linear);
            is_log(spacing, log.ends.1 >= min_ratio * log.ends.0 && is_even)
        });
        let is_even = widest_gap(&linear) * (cases.len() as f64 - 1.0) < 1.0;
        Self {
            is_whole: values.iter().all(|value| value.fract() == 0.0),
            cases: if log.is_some() || is_even {
                cases
            } else {
                Vec::new()
            },
            ..log.unwrap_or(linear)
        }
    }

    /// A scale with an equally wide slot for each name. The value of a category is its index.
    pub(super) fn of_categories(names: Vec<String>) -> Self {
        Self::new((-0.5, names.len() as f64 - 0.5), Kind::Categories(names))
    }

    /// A linear scale from `from` to `until`. An empty range is widened to 1.
    pub(super) fn linear(from: f64, until: f64) -> Self {
        let until = if until > from { until } else { from + 1.0 };
        Self::new((from, until), Kind::Linear)
    }

    /// A logarithmic scale that covers these values. `None` if a value is negative, or if none is positive.
    pub(super) fn log(values: &[f64]) -> Option<Self> {
        let (min, max) = range(values.iter().copied().filter(|value| *value > 0.0))?;
        let ends = if max > min {
            (min, max)
        } else {
            (min / 2.0, max * 2.0)
        };
        let has_zero = values.contains(&0.0);
        let is_possible = values.iter().all(|value| *value >= 0.0);
        is_possible.then(|| Self::new(ends, Kind::Log { has_zero }))
    }

    /// A logarithmic scale that covers these data, or a linear one from 0 if they have no logarithm.
    pub(super) fn log_of(data: &[Datum]) -> Self {
        Self::of_figure(data, Unit::Count, Some(AxisScale::Log))
    }

    /// A linear scale that suits these percentages. If they are all 100%, it shows the last point below that.
    pub(super) fn of_percentages(data: &[Datum]) -> Self {
        let lowest = |datum: &Datum| datum.interval.map_or(datum.value, |(low, _)| low);
        Self::linear(data.iter().map(lowest).fold(99.0, f64::min), 100.0)
    }

    /// A linear scale from 0 that covers these data and their intervals, and reaches at least `least`.
    pub(super) fn from_zero(data: &[Datum], least: f64) -> Self {
        let highest = |datum: &Datum| datum.interval.map_or(datum.value, |(_, high)| high);
        Self::linear(0.0, data.iter().map(highest).fold(least, f64::max))
    }

    /// The scale of a tail plot, from 0% to `highest_percent`, which must be below 100%.
    pub(super) fn of_tail(highest_percent: f64) -> Self {
        Self::new((0.0, highest_percent), Kind::Tail)
    }

    /// Extends a linear scale down to 0, and beyond its largest value, so that a label fits there. Other scales stay as they are.
    pub(super) fn widened(self) -> Self {
        let (from, until) = self.ends;
        if self.kind == Kind::Linear {
            Self::linear(from.min(0.0), until * LABEL_ROOM)
        } else {
            self
        }
    }

    fn new(ends: (f64, f64), kind: Kind) -> Self {
        Self {
            kind,
            ends,
            cases: Vec::new(),
            is_whole: false,
        }
    }

    pub(super) fn is_log(&self) -> bool {
        matches!(self.kind, Kind::Log { .. })
    }

    pub(super) fn categories(&self) -> Option<&[String]> {
        match &self.kind {
            Kind::Categories(names) => Some(names),
            Kind::Linear | Kind::Log { .. } | Kind::Tail => None,
        }
    }

    /// The position of the break between 0 and the logarithmic part, as a fraction of the axis. `None` if there is no break.
    pub(super) fn gap(&self) -> Option<f64> {
        (self.kind == Kind::Log { has_zero: true }).then_some(BREAK)
    }

    /// The position of a value as a fraction of the axis. For a value beyond the axis, it is below 0 or above 1, and may be infinite.
    pub(super) fn share(&self, value: f64) -> f64 {
        let (from, until) = self.ends;
        let between = |share: f64, start: f64| start + share * (1.0 - PADDING - start);
        let log = (value.max(0.0) / from).ln() / (until / from).ln();
        match self.kind {
            Kind::Categories(_) => (value - from) / (until - from),
            Kind::Linear => between((value - from) / (until - from), PADDING),
            Kind::Tail => between(nines(value) / nines(until), PADDING),
            Kind::Log { has_zero: false } => between(log, PADDING),
            Kind::Log { has_zero: true } if value <= 0.0 => PADDING,
            Kind::Log { has_zero: true } => between(log, 2.0 * BREAK - PADDING).max(BREAK),
        }
    }

    /// True if the axis has no place for this value: it lies beyond an end, or in the break after 0.
    pub(super) fn cuts_off(&self, value: f64) -> bool {
        let share = self.share(value);
        !(0.0..=1.0).contains(&share) || Some(share) == self.gap()
    }

    /// Chooses the densest set of round ticks whose labels are at least `wanted` pixels apart. `gap` measures the smallest distance between
    /// the labels of a set.
    ///
    /// If that would leave fewer than three ticks, the labels may be closer.
    pub(super) fn ticks(&self, wanted: f64, gap: impl Fn(&[Tick]) -> f64) -> Vec<Tick> {
        let unit = if self.kind == Kind::Tail { "%" } else { "" };
        let labelled = |values: &[f64]| -> Vec<Tick> {
            let zero = self
                .gap()
                .map(|_| 0.0)
                .filter(|zero| !values.contains(zero));
            let first = self.gap().map_or(0.0, |gap| gap + 0.02);
            let is_on = |value: &f64| *value == 0.0 || (first..=1.0).contains(&self.share(*value));
            let values = zero.into_iter().chain(values.iter().copied().filter(is_on));
            values
                .map(|value| (self.share(value), label(value) + unit))
                .collect()
        };

        // Readers look up each nine of a tail, so it gets all ticks that fit.
        let wanted = if self.kind == Kind::Tail {
            MIN_LABEL_GAP
        } else {
            wanted
        };
        let cases = labelled(&self.cases);
        if !self.cases.is_empty() && gap(&cases) >= MIN_LABEL_GAP {
            return cases;
        }
        let mut closer = Vec::new();
        for ticks in self.candidates().iter().map(|values| labelled(values)) {
            let zeros = usize::from(self.gap().is_some());
            let fewest = 3 + zeros;
            if gap(&ticks[zeros..]) >= wanted && gap(&ticks) >= MIN_LABEL_GAP {
                let is_sparse = ticks.len() < fewest && closer.len() > ticks.len();
                return if is_sparse { closer } else { ticks };
            }
            if gap(&ticks) >= MIN_LABEL_GAP {
                closer = ticks;
            }
        }
        closer
    }

    /// The sets of round values that could serve as ticks, the densest first.
    fn candidates(&self) -> Vec<Vec<f64>> {
        let (from, until) = self.ends;
        if self.kind == Kind::Tail {
            return tail_ticks(until);
        }
        let mut sets = Vec::new();

        // A logarithmic axis over a short range has too few powers of ten, so it gets linear steps too.
        if !self.is_log() || until < 6.0 * from {
            let margin = PADDING * (until - from);
            let power = 10_f64.powf(((until - from) / 12.0).log10().floor());
            let steps =
                [1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0].map(|factor| factor * power);
            let is_fit = |step: &f64| (until - from) / step <= 12.0;
            for step in steps.into_iter().filter(is_fit) {
                let first = ((from - margin) / step).ceil() as i64;
                let last = ((until + margin) / step).floor() as i64;
                sets.push((first..=last).map(|tick| tick as f64 * step).collect());
            }
        } else {
            let powers = || from.log10().floor() as i32 - 1..=until.log10().ceil() as i32;
            for factors in [&[1.0, 2.0, 5.0][..], &[1.0, 3.0]] {
                let decade = |power| {
                    factors
                        .iter()
                        .map(move |factor| factor * 10_f64.powi(power))
                };
                sets.push(powers().flat_map(decade).collect());
            }
            for every in 1..=6 {
                let powers = powers().filter(|power| power % every == 0);
                sets.push(powers.map(|power| 10_f64.powi(power)).collect());
            }
        }
        let is_whole = |value: &f64| (value - value.round()).abs() < 1e-9;
        if self.is_whole {
            for set in &mut sets {
                Vec::retain(set, is_whole);
            }
        }
        sets
    }
}

/// True if the values span so wide a range that a linear axis would crowd a third of them near 0.
pub(super) fn is_wide(values: &[f64]) -> bool {
    let positive: Vec<_> = values
        .iter()
        .copied()
        .filter(|value| *value > 0.0)
        .collect();
    let (min, max) = range(positive.iter().copied()).unwrap_or_default();
    let min_ratio = if values.contains(&0.0) { 30.0 } else { 10.0 };
    let crowded = positive.iter().filter(|value| **value < max / 5.0).count();
    max >= min_ratio * min && 3 * crowded >= positive.len()
}

/// True if the user chose a logarithmic scale, or chose none and `by_default` is true.
pub(super) fn is_log(spacing: Option<AxisScale>, by_default: bool) -> bool {
    spacing.map_or(by_default, |spacing| spacing == AxisScale::Log)
}

/// The number of nines in a percentage: 2 for 99%.
fn nines(percent: f64) -> f64 {
    -(1.0 - percent / 100.0).log10()
}

/// The possible sets of ticks, the densest first, for an axis of percentiles (90%, 99%, 99.9% …) that ends at `highest_percent`.
fn tail_ticks(highest_percent: f64) -> Vec<Vec<f64>> {
    // A tail that ends at exactly 99.9% must not lose that tick to rounding.
    let most_nines = (nines(highest_percent) + 1e-9) as i32;
    let every = |step: usize| -> Vec<f64> {
        let powers = (0..=most_nines).step_by(step);
        powers
            .map(|power| 100.0 - 100.0 / 10_f64.powi(power))
            .collect()
    };
    let mut with_median = every(1);
    with_median.insert(1, 50.0);
    vec![with_median, every(1), every(2), every(3)]
}

/// The minimum and the maximum. `None` without values.
fn range(values: impl Iterator<Item = f64>) -> Option<(f64, f64)> {
    let each = values.map(|value| (value, value));
    each.reduce(|(min, max), (value, _)| (min.min(value), max.max(value)))
}

/// Formats a tick's value without trailing zeros, with M or G for large numbers.
fn label(value: f64) -> String {
    let (size, unit) = match value.abs() {
        size if size >= 1e9 => (size / 1e9, "G"),
        size if size >= 1e6 => (size / 1e6, "M"),
        size => (size, ""),
    };
    let text = format!("{size:.9}");
    let (whole, decimals) = text.split_once('.').unwrap_or((&text, ""));
    let decimals = format!(".{decimals}");
    format!(
        "{}{}{}{unit}",
        if value < 0.0 { "−" } else { "" },
        count(whole.parse().unwrap_or_default()),
        decimals.trim_end_matches('0').trim_end_matches('.'),
    )
}

/// The share of an axis that stays empty at each end.
const PADDING: f64 = 0.04;
/// The position of the break between 0 and a logarithmic scale, as a fraction of the axis.
const BREAK: f64 = 0.11;
/// A logarithmic axis is extended to show the end of a confidence interval only if that end is within this factor of the plotted values'
/// range.
const LOG_REACH: f64 = 4.0;
/// The factor by which a scale is extended to make room for the label of its last point.
const LABEL_ROOM: f64 = 1.1;
/// The smallest gap between two labels, in logical pixels.
const MIN_LABEL_GAP: f64 = 5.0;

#[cfg(test)]
mod tests {
    use super::*;

    /// The tick labels of a scale on an axis of 400 pixels, if each label is 20 pixels wide.
    fn labels(scale: &Scale) -> String {
        let gap = |ticks: &[Tick]| {
            let gaps = ticks
                .windows(2)
                .map(|pair| (pair[1].0 - pair[0].0) * 400.0 - 20.0);
            gaps.fold(f64::INFINITY, f64::min)
        };
        let labels: Vec<_> = scale
            .ticks(40.0, gap)
            .into_iter()
            .map(|(_, label)| label)
            .collect();
        labels.join(" ")
    }

    #[test]
    fn cases_are_on_a_log_scale_if_that_spaces_them_more_evenly() {
        for (cases, is_log, ticks) in [
            (&[1.0, 2.0, 5.0, 10.0, 40.0][..], true, "1 2 5 10 40"),
            (&[0.0, 0.1, 1.0, 10.0], true, "0 0.1 1 10"),
            (&[0.0, 5.0, 10.0, 20.0, 30.0], false, "0 5 10 15 20 25 30"),
            (&[0.0, 1.0, 2.0], false, "0 1 2"),
            (&[3.0, 1.0, 4.0], false, "1 2 3 4"),
        ] {
            let scale = Scale::of_cases(cases, None);
            assert_eq!((scale.is_log(), &*labels(&scale)), (is_log, ticks));
        }
        assert!(Scale::of_cases(&[1.0, 2.0, 3.0], Some(AxisScale::Log)).is_log());
        assert!(!Scale::of_cases(&[1.0, 10.0, 100.0], Some(AxisScale::Linear)).is_log());
    }

    /// If this fails, one cell with little data squeezes all others into a corner.
    #[test]
    fn wide_and_open_intervals_change_neither_range_nor_spacing() {
        let scale = |values: &[f64], interval| {
            let datum = |value: &f64| Datum {
                value: *value,
                interval,
                seeds: 5,
                bias: None,
            };
            let data: Vec<_> = values.iter().map(datum).collect();
            Scale::of_figure(&data, Unit::Milliseconds, None)
        };
        for (values, ticks) in [
            (&[2.0, 30.0, 900.0][..], "3 10 30 100 300 1,000"),
            (&[0.0, 1.0, 10.0, 100.0], "0 1 3 10 30 100"),
            (&[20.0, 50.0], "0 10 20 30 40 50"),
            (&[99.5, 100.0], "99.5 99.6 99.7 99.8 99.9 100"),
            (&[], "0 0.2 0.4 0.6 0.8 1"),
        ] {
            let plain = scale(values, None);
            assert_eq!(labels(&plain), ticks);
            assert_eq!(scale(values, Some((0.0, f64::INFINITY))), plain);
            assert_eq!(scale(values, Some((0.0, 1e6))), plain);
            assert!(plain.share(f64::INFINITY) > 1.0);
        }
    }
}
