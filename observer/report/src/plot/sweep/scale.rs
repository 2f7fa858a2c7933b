//! Maps values to places along an axis, and chooses ticks whose labels fit. Values decide on the range and the spacing, because an
//! interval may be open or very wide.

use super::view::Datum;
use tidemark_metrics::figure::Unit;
use tidemark_stats::words::count;
use tidemark_sweep::plot::AxisScale;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Scale {
    kind: Kind,
    /// The smallest and the largest value that it has room for, not counting a separate 0.
    ends: (f64, f64),
    /// The values of the cases, which are the best ticks if they fit.
    cases: Vec<f64>,
    /// Whether ticks must be integers.
    is_whole: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Kind {
    Linear,
    /// 0 has a place of its own before a break in the axis, if any value is 0.
    Log {
        has_zero: bool,
    },
    /// The values 0, 1, 2 … stand for these categories.
    Categories(Vec<String>),
}

/// A tick, at a share of the axis.
pub(super) type Tick = (f64, String);

impl Scale {
    /// The scale of a figure, whose values are in the unit of the plot.
    pub(super) fn of_figure(data: &[Datum], unit: Unit, spacing: Option<AxisScale>) -> Self {
        let values: Vec<_> = data.iter().map(|datum| datum.value).collect();
        let intervals = data.iter().filter_map(|datum| datum.interval);
        let ends = intervals.flat_map(|(low, high)| [low, high]);
        let ends = ends.filter(|end| end.is_finite());
        let (least, most) = range(values.iter().copied()).unwrap_or_default();
        // A logarithm would squeeze the shares near 100%, which are the ones that matter for availability.
        let is_wide = is_wide(&values) && (unit != Unit::Share || most <= 60.0);
        if let Some(log) = Self::log(&values).filter(|_| is_log(spacing, is_wide)) {
            let near = log.ends.0 / LOG_REACH..=log.ends.1 * LOG_REACH;
            let ends = ends.filter(|end| near.contains(end));
            let ends = range(ends.chain([log.ends.0, log.ends.1])).unwrap_or(log.ends);
            return Self { ends, ..log };
        }
        let size = most.abs().max(least.abs());
        let near = least - (most - least).max(size / 3.0)..=most + size;
        let ends = ends.filter(|end| size == 0.0 || near.contains(end));
        let (from, until) = range(ends.chain([least, most])).unwrap_or_default();
        // The axis starts at 0, unless that would leave most of it empty.
        let is_far_from_zero = from > 0.6 * until && until - from > 1e-6 * until;
        match is_far_from_zero {
            true => Self::linear(from, until),
            false => Self::linear(from.min(0.0), until.max(0.0)),
        }
    }

    /// The scale of an axis of the sweep. It is logarithmic if that spaces the cases more evenly.
    pub(super) fn of_cases(values: &[f64], spacing: Option<AxisScale>) -> Self {
        let mut cases = values.to_vec();
        cases.sort_by(f64::total_cmp);
        cases.dedup();
        let (least, most) = range(values.iter().copied()).unwrap_or_default();
        let linear = Self::linear(least, most);
        let widest_gap = |scale: &Self| {
            let gaps = cases.windows(2);
            let gaps = gaps.map(|pair| scale.share(pair[1]) - scale.share(pair[0]));
            gaps.fold(0.0, f64::max)
        };
        let log = Self::log(values).filter(|log| {
            let orders = if least > 0.0 { 8.0 } else { 20.0 };
            let is_even = widest_gap(log) < 0.9 * widest_gap(&linear);
            is_log(spacing, log.ends.1 >= orders * log.ends.0 && is_even)
        });
        let is_even = widest_gap(&linear) * (cases.len() as f64 - 1.0) < 1.0;
        Self {
            is_whole: values.iter().all(|value| value.fract() == 0.0),
            cases: Some(cases)
                .filter(|_| log.is_some() || is_even)
                .unwrap_or_default(),
            ..log.unwrap_or(linear)
        }
    }

    pub(super) fn of_categories(names: Vec<String>) -> Self {
        Self::new((-0.5, names.len() as f64 - 0.5), Kind::Categories(names))
    }

    pub(super) fn linear(from: f64, until: f64) -> Self {
        let until = if until > from { until } else { from + 1.0 };
        Self::new((from, until), Kind::Linear)
    }

    /// `None` if a value is negative, or if none is positive.
    pub(super) fn log(values: &[f64]) -> Option<Self> {
        let (least, most) = range(values.iter().copied().filter(|value| *value > 0.0))?;
        let ends = match most > least {
            true => (least, most),
            false => (least / 2.0, most * 2.0),
        };
        let has_zero = values.contains(&0.0);
        let is_possible = values.iter().all(|value| *value >= 0.0);
        is_possible.then(|| Self::new(ends, Kind::Log { has_zero }))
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
            Kind::Linear | Kind::Log { .. } => None,
        }
    }

    /// The share of the axis at which it breaks between 0 and the logarithms.
    pub(super) fn gap(&self) -> Option<f64> {
        (self.kind == Kind::Log { has_zero: true }).then_some(BREAK)
    }

    /// The place of a value, from 0 to 1 if it is on the axis. It is below 0 or above 1, maybe infinite, if it is not.
    pub(super) fn share(&self, value: f64) -> f64 {
        let (from, until) = self.ends;
        let between = |share: f64, start: f64| start + share * (1.0 - PADDING - start);
        let log = (value.max(0.0) / from).ln() / (until / from).ln();
        match self.kind {
            Kind::Categories(_) => (value - from) / (until - from),
            Kind::Linear => between((value - from) / (until - from), PADDING),
            Kind::Log { has_zero: false } => between(log, PADDING),
            Kind::Log { has_zero: true } if value <= 0.0 => PADDING,
            Kind::Log { has_zero: true } => between(log, 2.0 * BREAK - PADDING).max(BREAK),
        }
    }

    /// The most ticks for which `gap`, the smallest distance between two labels, is at least `wanted`. An axis that would get fewer
    /// than three ticks may have them closer.
    pub(super) fn ticks(&self, wanted: f64, gap: impl Fn(&[Tick]) -> f64) -> Vec<Tick> {
        let labelled = |values: &[f64]| -> Vec<Tick> {
            let zero = self
                .gap()
                .map(|_| 0.0)
                .filter(|zero| !values.contains(zero));
            let first = self.gap().map_or(0.0, |gap| gap + 0.02);
            let is_on = |it: &f64| *it == 0.0 || (first..=1.0).contains(&self.share(*it));
            let values = zero.into_iter().chain(values.iter().copied().filter(is_on));
            values.map(|it| (self.share(it), label(it))).collect()
        };
        let cases = labelled(&self.cases);
        if !self.cases.is_empty() && gap(&cases) >= TIGHT {
            return cases;
        }
        let mut closer = Vec::new();
        for ticks in self.candidates().iter().map(|values| labelled(values)) {
            let zeros = usize::from(self.gap().is_some());
            let fewest = 3 + zeros;
            if gap(&ticks[zeros..]) >= wanted && gap(&ticks) >= TIGHT {
                let is_sparse = ticks.len() < fewest && closer.len() > ticks.len();
                return if is_sparse { closer } else { ticks };
            }
            if gap(&ticks) >= TIGHT {
                closer = ticks;
            }
        }
        closer
    }

    /// Sets of round values, the densest first.
    fn candidates(&self) -> Vec<Vec<f64>> {
        let (from, until) = self.ends;
        let mut sets = Vec::new();
        if !self.is_log() || until < 6.0 * from {
            let margin = PADDING * (until - from);
            let power = 10_f64.powf(((until - from) / 12.0).log10().floor());
            let steps = [1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0].map(|it| it * power);
            let is_fit = |step: &f64| (until - from) / step <= 12.0;
            for step in steps.into_iter().filter(is_fit) {
                let first = ((from - margin) / step).ceil() as i64;
                let last = ((until + margin) / step).floor() as i64;
                sets.push((first..=last).map(|it| it as f64 * step).collect());
            }
        } else {
            let powers = || from.log10().floor() as i32 - 1..=until.log10().ceil() as i32;
            for factors in [&[1.0, 2.0, 5.0][..], &[1.0, 3.0]] {
                let decade = |power| factors.iter().map(move |it| it * 10_f64.powi(power));
                sets.push(powers().flat_map(decade).collect());
            }
            for every in 1..=6 {
                let powers = powers().filter(|power| power % every == 0);
                sets.push(powers.map(|power| 10_f64.powi(power)).collect());
            }
        }
        let is_whole = |value: &f64| (value - value.round()).abs() < 1e-9;
        for set in sets.iter_mut().filter(|_| self.is_whole) {
            Vec::retain(set, is_whole);
        }
        sets
    }
}

/// Whether a linear axis would crowd a third of the values near 0.
pub(super) fn is_wide(values: &[f64]) -> bool {
    let positive: Vec<_> = values.iter().copied().filter(|it| *it > 0.0).collect();
    let (least, most) = range(positive.iter().copied()).unwrap_or_default();
    let orders = if values.contains(&0.0) { 30.0 } else { 10.0 };
    let crowded = positive.iter().filter(|it| **it < most / 5.0).count();
    most >= orders * least && 3 * crowded >= positive.len()
}

pub(super) fn is_log(spacing: Option<AxisScale>, by_default: bool) -> bool {
    spacing.map_or(by_default, |spacing| spacing == AxisScale::Log)
}

fn range(values: impl Iterator<Item = f64>) -> Option<(f64, f64)> {
    let each = values.map(|value| (value, value));
    each.reduce(|(least, most), (value, _)| (least.min(value), most.max(value)))
}

/// A number with all the digits that it needs.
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
const BREAK: f64 = 0.11;
/// A logarithmic axis makes room for intervals up to this factor beyond the values.
const LOG_REACH: f64 = 4.0;
/// The smallest gap between two labels, in logical pixels.
const TIGHT: f64 = 5.0;

#[cfg(test)]
mod tests {
    use super::*;

    /// The labels on an axis of 400 pixels, each of which is 20 wide.
    fn labels(scale: &Scale) -> String {
        let gap = |ticks: &[Tick]| {
            let gaps = ticks
                .windows(2)
                .map(|it| (it[1].0 - it[0].0) * 400.0 - 20.0);
            gaps.fold(f64::INFINITY, f64::min)
        };
        let labels: Vec<_> = scale.ticks(40.0, gap).into_iter().map(|it| it.1).collect();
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
