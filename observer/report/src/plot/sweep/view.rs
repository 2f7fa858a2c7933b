//! Selects the cells that a plot shows, and assigns each to a series, a panel and a place.
//!
//! A *place* is a position along the plot: a row of a dot plot, or a case of the axis that runs along x.

use super::throughput::default_latencies;
use crate::doubts;
use crate::plot::scale::Datum;
use std::collections::BTreeSet;
use tidemark_core::event::DetailLevel;
use tidemark_metrics::definition::{Aggregation, FigureDefinition, Subject, Unit};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::sweep::SweepFacts;
use tidemark_metrics::sweep::doubt::Doubts;
use tidemark_metrics::sweep::over_time::{self, NamedSpan, TimePoint};
use tidemark_metrics::sweep::plot::{
    AxisMapping, Geometry, MAX_SERIES, NumericAxis, PlotError, PlotOptions, case_title,
};
use tidemark_metrics::sweep::words::backend_in_words;
use tidemark_metrics::sweep::{Axis, RunsByCell, SweepFigures, cumulative, estimate};
use tidemark_metrics::timeline;

/// The data of one plot, arranged for drawing.
pub(super) struct PlotView<'a> {
    pub(super) figures: &'a SweepFigures,
    pub(super) options: &'a PlotOptions,
    pub(super) mapping: AxisMapping,
    /// The figure on the x axis, if the plot shows a trade-off between figures.
    pub(super) x: Option<FigureDefinition<'a>>,
    /// The figures on the y axes. Empty if the plot shows a cumulative distribution instead.
    pub(super) y: Vec<FigureDefinition<'a>>,
    /// The title of each series. Likewise, `panels` has the title of each panel, and `places` the title of each row of a dot plot, or of
    /// each position along another plot. If the sweep's axes do not divide the plot in one of these ways, that list has one empty title.
    pub(super) series: Vec<String>,
    pub(super) panels: Vec<String>,
    pub(super) places: Vec<String>,
    pub(super) cells: Vec<CellPosition>,
    /// True if cases with similar names, such as "mine, 20ms" and "mine, 1s", were joined into series; see [`PlotView::grouped`].
    pub(super) is_grouped: bool,
}

/// Where a cell of the sweep appears in a plot, with the data that only some plots need.
pub(super) struct CellPosition {
    /// The cell's index in the sweep.
    pub(super) cell: usize,
    pub(super) series: usize,
    pub(super) panel: usize,
    /// The cell's position within its series. In a dot plot, this is its row. Other plots run along one axis of the sweep, and this is the
    /// index of the cell's value among the shown values of that axis.
    pub(super) place: usize,
    /// The cell's figures on both axes, over the whole time of its runs.
    estimates: Vec<Estimate>,
    /// The doubts about those figures.
    pub(super) doubts: Doubts,
    /// The cell's [`cumulative`] distribution, as pairs of a value and the number of observations up to it. Empty unless the plot shows
    /// one.
    pub(super) steps: Vec<(f64, u64)>,
    /// In a plot over time: the points of each figure.
    pub(super) over_time: Vec<Vec<TimePoint>>,
    /// In a plot over time: the faults and named phases to shade.
    pub(super) spans: Vec<NamedSpan>,
    /// True if the shaded faults and phases (`spans`) occur at different times with different seeds.
    pub(super) has_random_spans: bool,
}

impl CellPosition {
    /// The cell's estimate of one of the plot's figures.
    pub(super) fn estimate(&self, figure: &FigureDefinition<'_>) -> Option<&Estimate> {
        self.estimates
            .iter()
            .find(|estimate| estimate.metric == figure.name)
    }

    /// The number of observations in the cell's distribution.
    pub(super) fn observations(&self) -> u64 {
        self.steps.last().map_or(0, |(_, count)| *count)
    }
}

impl Datum {
    /// Converts an estimate to the unit of the plot. `None` if it has no finite value.
    pub(in crate::plot) fn of(
        estimate: &Estimate,
        figure: &FigureDefinition<'_>,
        options: &PlotOptions,
    ) -> Option<Self> {
        let factor = factor(figure.unit);
        let interval = estimate.low.zip(estimate.high);
        // The interval of a maximum always runs from its value to infinity, which tells a reader nothing.
        let is_shown = options.shows_intervals() && !is_maximum(figure);
        let interval = interval.filter(|(low, high)| is_shown && low <= high);
        Some(Self {
            value: estimate.value.filter(|value| value.is_finite())? * factor,
            interval: interval.map(|(low, high)| (low * factor, high * factor)),
            seeds: estimate.seeds,
            bias: None,
        })
    }
}

impl<'a> PlotView<'a> {
    /// Arranges the cells of a sweep as the options ask. Fails if the options do not fit the sweep.
    pub(super) fn new(
        figures: &'a SweepFigures,
        samples: &RunsByCell,
        options: &'a PlotOptions,
    ) -> Result<Self, PlotError> {
        let axes = &figures.facts.axes;
        let mapping = AxisMapping::new(options, axes)?;
        let (along, x) = match &mapping.geometry {
            Geometry::Curves(axis, _) | Geometry::Points(axis) => (vec![*axis], None),
            Geometry::Dots(rows) => (rows.clone(), None),
            Geometry::TradeOff { along, .. } => (
                along.iter().copied().collect(),
                options.x.as_deref().and_then(FigureDefinition::named),
            ),
            Geometry::Cdf(_) | Geometry::Time => (Vec::new(), None),
        };
        let y = y_figures(figures, samples, options, &mapping.geometry, x);
        if options.distribution.is_none() && ![0, y.len()].contains(&options.y_label.len()) {
            let count = y.len();
            let reason = format!("must be given once for each figure, and the plot has {count}");
            return Err(PlotError::new("y_label", reason));
        }
        let roles = [&mapping.series, &mapping.panels, &along];
        let cells = figures.facts.cells.iter().enumerate();
        let cells = cells.filter_map(|(cell, definition)| {
            // Skip the cell if any of its cases is not shown.
            let kept = definition.cases.iter().zip(&mapping.kept);
            let kept = kept.map(|(case, kept)| kept.iter().position(|shown| shown == case));
            let kept: Vec<_> = kept.collect::<Option<_>>()?;

            // The cases of a role's axes are the digits of one index, in the same order as in `titles`.
            let [series, panel, index] = roles.map(|role| {
                let next = |before, axis: &usize| before * mapping.kept[*axis].len() + kept[*axis];
                role.iter().fold(0, next)
            });
            let runs = options.distribution.zip(samples.get(cell));
            let steps = runs.map(|(times, runs)| cumulative(runs, times));
            let runs = if mapping.geometry == Geometry::Time {
                samples.get(cell)
            } else {
                None
            };
            let (spans, has_random_spans) = runs.map(over_time::spans).unwrap_or_default();

            // A default plot may show a figure that the sweep has not computed, because its plan does not ask for it.
            let estimates = x.iter().chain(&y).filter_map(|figure| {
                let computed = figures.figure(cell, figure.name).cloned();
                computed.or_else(|| Some(estimate(figure, samples.get(cell)?)))
            });
            let estimates = Vec::from_iter(estimates);
            let doubts = samples
                .get(cell)
                .map(|runs| doubts::of_cell(&estimates, runs));
            Some(CellPosition {
                estimates,
                doubts: doubts.unwrap_or_default(),
                over_time: y
                    .iter()
                    .filter_map(|figure| Some(over_time::points(figure, runs?)))
                    .collect(),
                spans,
                has_random_spans,
                cell,
                series,
                panel,
                place: index,
                steps: steps.unwrap_or_default(),
            })
        });
        let cells = cells.collect();
        let [series, panels, places] = roles.map(|role| titles(&figures.facts, &mapping, role));
        let view = Self {
            figures,
            options,
            mapping,
            x,
            y,
            series,
            panels,
            places,
            cells,
            is_grouped: false,
        };

        view.check_time_steps()?;
        Ok(view.grouped())
    }

    /// The indices of the panels that are drawn. Panels without data are left out: those without a cell or, in a plot of a distribution,
    /// without a curve. If no panel has data, all are drawn.
    pub(super) fn shown_panels(&self) -> Vec<usize> {
        let has_data =
            |cell: &&CellPosition| self.options.distribution.is_none() || !cell.steps.is_empty();
        let filled = BTreeSet::from_iter(self.cells.iter().filter(has_data).map(|cell| cell.panel));
        let all = 0..self.panels.len();
        all.filter(|panel| filled.is_empty() || filled.contains(panel))
            .collect()
    }

    /// Refuses to plot a strategy's counter over time if the cells use different time steps, because their counts would not be comparable.
    fn check_time_steps(&self) -> Result<(), PlotError> {
        let is_count = |figure: &&FigureDefinition<'_>| figure.is_counter() && figure.is_total();
        if let Some(count) = self.y.iter().find(is_count)
            && self
                .time_steps()
                .is_some_and(|(shortest, longest)| shortest < longest)
        {
            let name = count.name;
            let reason = format!(
                "has {name}, but the cells count it in different steps of time; choose {name}.per_second, or set time_step in the plan"
            );
            return Err(PlotError::new("y", reason));
        }
        Ok(())
    }

    /// The shortest and the longest time step among the cells, in seconds. `None` unless the plot is over time.
    pub(super) fn time_steps(&self) -> Option<(f64, f64)> {
        let steps = self.cells.iter().filter_map(|cell| {
            let lengths = cell
                .over_time
                .iter()
                .flatten()
                .map(|point| point.until_s - point.from_s);
            Some((lengths.reduce(f64::max)? * 1e6).round() / 1e6)
        });
        steps.clone().reduce(f64::min).zip(steps.reduce(f64::max))
    }

    /// Joins cases into one series if their names agree up to a comma, such as "mine, 20ms" and "mine, 1s". Stores with different options
    /// can then be curves in one plot. Does nothing if the values of the sweep's axis are numbers.
    fn grouped(mut self) -> Self {
        let (Geometry::TradeOff {
            along: Some(along), ..
        }
        | Geometry::Points(along)) = self.mapping.geometry
        else {
            return self;
        };
        let parts = self
            .places
            .iter()
            .map(|name| name.split_once(", ").unwrap_or((name, "")));
        let mut groups = Vec::new();
        let mut of_place = Vec::new();
        let mut places = Vec::new();
        for (group, rest) in parts {
            if !groups.iter().any(|known| known == group) {
                groups.push(group.to_owned());
            }
            of_place.extend(groups.iter().position(|known| known == group));
            places.push(rest.to_owned());
        }
        let has_roles =
            !self.mapping.series.is_empty() || NumericAxis::of(&self.axes()[along]).is_some();
        if has_roles || groups.len() == places.len() || groups.len() > MAX_SERIES {
            return self;
        }

        // If the parts after the comma are numbers, the points become curves over those numbers.
        if self.mapping.geometry == Geometry::Points(along) {
            let cases = Vec::from_iter(BTreeSet::from_iter(places.clone()));
            let axis = Axis {
                name: self.axes()[along].name.clone(),
                cases,
            };
            let Some(mut numbers) = NumericAxis::of(&axis) else {
                return self;
            };
            let mut values = vec![0.0; self.axes()[along].cases.len()];
            for (case, place) in self.mapping.kept[along].iter().zip(&places) {
                values[*case] = numbers.values[axis.cases.partition_point(|case| case < place)];
            }
            numbers.values = values;
            self.mapping.geometry = Geometry::Curves(along, numbers);
        }
        for cell in &mut self.cells {
            cell.series = of_place[cell.place];
        }
        self.series = groups;
        self.places = places;
        self.is_grouped = true;
        self
    }

    pub(super) fn axes(&self) -> &'a [Axis] {
        &self.figures.facts.axes
    }

    /// Returns the numeric values of the varied setting with the index `along`. A trade-off plot joins its points in their order. `None` if
    /// there is no such setting, or if its values are not numbers.
    pub(super) fn numbers_along(&self, along: Option<usize>) -> Option<NumericAxis> {
        NumericAxis::of(&self.axes()[along?])
    }

    /// The title that the options set, or else the plan's name.
    pub(super) fn title(&self) -> String {
        let plan = || self.figures.facts.plan.clone();
        self.options.title.clone().unwrap_or_else(plan)
    }

    /// The value of a figure in a cell. `None` if it has no finite value.
    pub(super) fn datum(
        &self,
        placed: &CellPosition,
        figure: &FigureDefinition<'_>,
    ) -> Option<Datum> {
        let measured = placed.estimate(figure)?;
        let doubt = placed.doubts.get(figure.name);
        let shown = doubt.map(|doubt| doubt.shown(measured));
        Some(Datum {
            bias: doubt.map(|doubt| doubt.bias),
            ..Datum::of(shown.as_ref().unwrap_or(measured), figure, self.options)?
        })
    }

    pub(super) fn is_over_throughput(&self) -> bool {
        self.mapping.geometry.is_over_throughput()
    }

    pub(super) fn is_over_time(&self) -> bool {
        self.mapping.geometry == Geometry::Time
    }

    /// The data of a figure in a cell: a series of points in a plot over time, and otherwise at most one.
    pub(super) fn points(
        &self,
        placed: &CellPosition,
        figure: &FigureDefinition<'_>,
    ) -> Vec<Datum> {
        match self
            .y
            .iter()
            .zip(&placed.over_time)
            .find(|(shown, _)| *shown == figure)
        {
            Some((_, points)) => points
                .iter()
                .filter_map(|point| Datum::of(&point.estimate, figure, self.options))
                .collect(),
            None => self.datum(placed, figure).into_iter().collect(),
        }
    }

    /// The values of a figure in all cells of the plot.
    pub(super) fn data(&self, figure: &FigureDefinition<'_>) -> Vec<Datum> {
        let cells = self.cells.iter();
        cells.flat_map(|cell| self.points(cell, figure)).collect()
    }

    /// The cells of one series in one panel.
    pub(super) fn line(&self, panel: usize, series: usize) -> Vec<&CellPosition> {
        let cells = self.cells.iter();
        cells
            .filter(|cell| (cell.panel, cell.series) == (panel, series))
            .collect()
    }

    /// True if any cell has something to draw.
    pub(super) fn has_values(&self) -> bool {
        let mut cells = self.cells.iter();
        cells.any(|cell| !cell.steps.is_empty())
            || self.y.iter().any(|figure| !self.data(figure).is_empty())
    }

    /// Returns an error if a figure or distribution that the options name has no value in any cell, or if the whole plot would be empty.
    pub(super) fn require_values(&self) -> Result<(), PlotError> {
        let empty = |key, name: &str| {
            let cells = if self.options.only.is_empty() {
                "no cell"
            } else {
                "none of the chosen cells"
            };
            let mut reason = format!("is {name:?}, but {cells} has a value for it");
            if self.is_over_time()
                && let Some(figure) = FigureDefinition::named(name)
            {
                let events = crate::goals::events_setting(figure.detail());
                reason += &match figure.detail() {
                    _ if figure.subject() == Subject::Strategy => {
                        "; summary.csv has the names of the strategy's figures".to_owned()
                    }
                    DetailLevel::None => {
                        format!(" over time, or the runs have no {}", timeline::FILE)
                    }
                    _ => format!(
                        " over time; it needs {events}, and runs that have a {}",
                        timeline::FILE
                    ),
                };
            }
            Err(PlotError::new(key, reason))
        };
        // A default figure may be empty, because the user did not ask for it.
        let asked = if self.options.y.is_empty() {
            &[]
        } else {
            self.y.as_slice()
        };
        let x = self.x.iter().map(|figure| ("x", figure));
        let mut named = x.chain(asked.iter().map(|figure| ("y", figure)));
        if let Some((key, figure)) = named.find(|(_, figure)| self.data(figure).is_empty()) {
            return empty(key, figure.name);
        }
        match self.options.distribution {
            _ if self.has_values() => Ok(()),
            Some(distribution) => empty("distribution", distribution.name()),
            None => {
                let reason = "is needed, because no cell has a value for the default figures";
                Err(PlotError::new("y", reason.to_owned()))
            }
        }
    }

    /// True if this plot shows every figure that `other` shows, with the same layout.
    pub(super) fn covers(&self, other: &Self) -> bool {
        self.mapping == other.mapping && other.y.iter().all(|figure| self.y.contains(figure))
    }
}

/// True if the figure is the largest observation of all seeds.
pub(super) fn is_maximum(figure: &FigureDefinition<'_>) -> bool {
    matches!(figure.over_seeds, Aggregation::Quantile(_, 1.0))
}

/// The factor from a unit in `summary.csv` to the unit of a plot.
pub(super) fn factor(unit: Unit) -> f64 {
    match unit {
        Unit::Share | Unit::Points => 100.0,
        Unit::Milliseconds | Unit::Seconds | Unit::PerSecond | Unit::PerMinute | Unit::Count => 1.0,
    }
}

/// The figures for the y axes: those that the options name, or else the default ones. Empty if the plot shows a cumulative distribution
/// instead.
fn y_figures<'a>(
    figures: &'a SweepFigures,
    samples: &RunsByCell,
    options: &'a PlotOptions,
    geometry: &Geometry,
    x: Option<FigureDefinition<'a>>,
) -> Vec<FigureDefinition<'a>> {
    let mut y: Vec<_> = options
        .y
        .iter()
        .filter_map(|name| FigureDefinition::named(name))
        .collect();
    if y.is_empty() && geometry.is_over_throughput() {
        return default_latencies(&figures.facts, samples);
    }
    if y.is_empty() && options.distribution.is_none() {
        y = usual(figures, x);
        if *geometry == Geometry::Time {
            y.retain(timeline::has);
            if y.is_empty() {
                y.extend(FigureDefinition::named("stale"));
            }
        }
    }
    y
}

/// The figures to plot if the options name none: those that the plan asks about, or else default ones that some cell has. Never includes
/// `x`.
fn usual<'a>(
    figures: &'a SweepFigures,
    x: Option<FigureDefinition<'a>>,
) -> Vec<FigureDefinition<'a>> {
    let mut usual = figures.facts.asked();
    usual.retain(|figure| Some(*figure) != x);
    if usual.is_empty() {
        let names = if figures.is_about_load() { LOAD } else { USUAL };
        let names = names
            .iter()
            .filter(|name| figures.has(name) && x.is_none_or(|x| x.name != **name));
        usual.extend(
            names.filter_map(|name| -> Option<FigureDefinition<'_>> {
                FigureDefinition::named(name)
            }),
        );
    }
    usual
}

/// Returns a title for each combination of the shown values of some of the sweep's axes. `role` lists the indices of those axes. The last
/// axis changes fastest.
fn titles(facts: &SweepFacts, mapping: &AxisMapping, role: &[usize]) -> Vec<String> {
    let axes = &facts.axes;
    let title_of = |axis: usize, case: usize| {
        let title = case_title(axes, axis, case);
        // The name of a back-end, such as `namespaces`, means nothing to somebody who sees only the plot.
        if facts.by_backend && axis + 1 == axes.len() {
            backend_in_words(&title).to_owned()
        } else {
            title
        }
    };
    role.iter().fold(vec![String::new()], |before, axis| {
        let each = before.iter().flat_map(|before| {
            let cases = mapping.kept[*axis].iter();
            cases.map(move |case| match (&**before, title_of(*axis, *case)) {
                ("", title) => title,
                (_, title) => format!("{before} · {title}"),
            })
        });
        each.collect()
    })
}

/// The figures that a plot shows by default. A sweep about load shows those of the constant `LOAD` instead.
const USUAL: &[&str] = &["stale", "latency_get_ok_p99_ms"];
const LOAD: &[&str] = &["goodput", "latency_get_ok_p99_ms", "latency_put_ok_p99_ms"];
