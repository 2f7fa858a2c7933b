//! The plots of a sweep that users can shape: curves, dot plots, trade-offs and cumulative distributions.
//!
//! An [`AxisMapping`] gives each axis a role, a [`PlotView`] sorts the cells accordingly, and [`charts::chart`] turns the view into a
//! chart.
//!
//! After the plan's own plots, a sweep draws these default plots:
//!
//! - `throughput`: latency against throughput, if the sweep has closed-loop clients and at least three values of `client.count`.
//! - `overview`: a dot plot in which only the first two axes vary, if the full plot is a dot plot of three or more axes.
//! - `cells`: the figures of the plan's `report`, for every cell.
//! - `recovery`: stale reads, diverged keys, waiting hints and traffic over time, if the sweep has an axis named `repair`.
//! - `t-staleness`, `read-latency` and `write-latency`: the distribution in each cell. A sweep with a prediction has no such plots of
//!   latency.
//!
//! Reference: Wickham 2010, A layered grammar of graphics, §3.

mod cdf;
mod charts;
mod data;
mod panels;
mod tail;
mod throughput;
mod timings;
mod view;
mod words;

use super::chart::Chart;
use super::layout::{Layout, lay_out};
use super::sheet::Drawing;
use super::{CHOICES, Plot, ReportSection, WIDTH, render_fixed, render_predicted};
use tidemark_metrics::sweep::plot::{
    AxisMapping, Distribution, Geometry, PlotError, PlotOptions, TIME, axis_named,
};
use tidemark_metrics::sweep::{RunsByCell, SweepFacts, SweepFigures};
use view::PlotView;

/// Draws all plots of a sweep in the order of its report: those of its plan, then the default ones, as far as they have something to
/// show. Distributions need the `samples`.
#[must_use]
pub fn render_report(
    figures: &SweepFigures,
    samples: &RunsByCell,
    planned: &[PlotOptions],
) -> Vec<Plot> {
    let view = |options| PlotView::new(figures, samples, options).ok();
    let planned: Vec<_> = planned.iter().filter_map(view).collect();
    let mut plots: Vec<_> = planned.iter().map(of_plan).collect();
    let mut predicted = render_predicted(figures).into_iter();
    let first = predicted.next().map(|plot| Plot {
        chapter: ReportSection::Results,
        ..plot
    });
    let has_prediction = first.is_some();
    let mut defaults: Vec<_> = first
        .into_iter()
        .chain(render_fixed(figures, samples, &PlotOptions::default()))
        .collect();
    let has_choices = defaults.iter().any(|plot| plot.name == CHOICES);
    let options = default_options(&figures.facts, samples);

    // Leave out default plots that would repeat a fixed or a planned one.
    let views = options.iter().filter_map(view).filter(|view| {
        let is_in_fixed = match view.options.distribution {
            None => has_choices && !view.is_over_throughput(),
            Some(Distribution::ReadLatency | Distribution::WriteLatency) => has_prediction,
            Some(_) => false,
        };
        let is_replaced =
            view.is_over_throughput() && planned.iter().any(PlotView::is_over_throughput);
        let is_repeated =
            is_in_fixed || is_replaced || planned.iter().any(|plan| plan.covers(view));
        !is_repeated && view.has_values() && is_legible(view)
    });
    defaults.extend(views.map(|view| for_report(&view, &charts::chart(&view))));
    for plot in defaults.into_iter().chain(predicted) {
        if plots.iter().all(|other| other.name != plot.name) {
            plots.push(plot);
        }
    }
    plots
}

/// Draws one plot of a sweep with its data. The sweep must have computed the figures that the options name.
///
/// # Errors
/// The options do not fit the sweep, or no cell has a value to show.
pub fn render_chosen(
    figures: &SweepFigures,
    samples: &RunsByCell,
    options: &PlotOptions,
) -> Result<Plot, PlotError> {
    let view = PlotView::new(figures, samples, options)?;
    timings::require_histograms(&view, samples)?;
    view.require_values()?;
    tail::require_observations(&view)?;
    // A sweep of choices has a fixed plot of its own. Any other sweep, or options that this plot cannot follow, get the general layout.
    let plot = of_choices(&view, samples)
        .unwrap_or_else(|| Plot::of_layout(name(&view), on_paper(charts::chart(&view), options)));
    let csv = Some(data::csv(&view));
    Ok(Plot { csv, ..plot })
}

/// Draws the plot that compares a sweep's alternatives, which the plan varies under the name `choice`. `None` if the sweep has no such
/// axis, or if the options ask for something that this plot's fixed layout cannot give.
fn of_choices(view: &PlotView<'_>, samples: &RunsByCell) -> Option<Plot> {
    // The fixed layout supports only these three options.
    let mut others = view.options.clone();
    others.y = Vec::new();
    others.title = None;
    others.grey = false;
    if others != PlotOptions::default() {
        return None;
    }
    render_fixed(view.figures, samples, view.options).filter(|plot| plot.name == CHOICES)
}

/// The options of the plots that the report of a sweep has by default, each with its name.
#[must_use]
pub fn default_options(facts: &SweepFacts, samples: &RunsByCell) -> Vec<PlotOptions> {
    let named = |name: &str| PlotOptions {
        name: Some(name.to_owned()),
        ..PlotOptions::default()
    };
    let distributions = Distribution::ALL.map(|distribution| {
        let mut options = named(distribution.name());
        options.distribution = Some(distribution);
        options
    });
    let overview = overview(facts, named(OVERVIEW));
    let throughput = throughput::default_options(facts, samples, named("throughput"));
    let all = throughput.into_iter().chain(overview).chain([named(CELLS)]);
    all.chain(recovery(facts, samples, named("recovery")))
        .chain(distributions)
        .collect()
}

/// The options of a short overview plot, which varies only the sweep's first two settings (axes), and keeps each later one at its first
/// value. `None` unless the sweep is drawn as a dot plot of three or more axes, which is too tall for a first screen.
fn overview(facts: &SweepFacts, mut options: PlotOptions) -> Option<PlotOptions> {
    let mapping = AxisMapping::new(&options, &facts.axes).ok()?;
    let plan_axes = facts.axes.len() - usize::from(facts.by_backend);
    let later = facts.axes.get(2..plan_axes)?.iter();
    options.only = later
        .map(|axis| format!("{}={}", axis.name, axis.cases[0]))
        .collect();
    let is_needed = matches!(mapping.geometry, Geometry::Dots(_)) && !options.only.is_empty();
    is_needed.then_some(options)
}

/// The options of a plot over time that shows how each repair strategy recovers from a fault. It uses the first cell that has a fault.
/// `None` unless the sweep has an axis named `repair`.
fn recovery(
    facts: &SweepFacts,
    samples: &RunsByCell,
    mut options: PlotOptions,
) -> Option<PlotOptions> {
    let repair = axis_named(&facts.axes, "repair").ok()?;
    let has_fault = |runs| {
        let (spans, _) = tidemark_metrics::sweep::over_time::spans(runs);
        spans.iter().any(|span| span.is_fault)
    };
    let cell = &facts.cells[samples.iter().position(has_fault)?];
    let others = facts
        .axes
        .iter()
        .zip(&cell.cases)
        .enumerate()
        .filter(|(axis, _)| *axis != repair);
    options.only = others
        .map(|(_, (axis, case))| format!("{}={}", axis.name, axis.cases[*case]))
        .collect();
    options.y = [
        "stale",
        "keys_diverged",
        "hints_waiting",
        "bytes_per_second",
    ]
    .map(str::to_owned)
    .into();
    // Lean runs may have left some of these figures out.
    let runs = samples.iter().flat_map(|cell| cell.values());
    for selection in runs.filter_map(|run| run.selection()) {
        options.y.retain(|name| selection.includes(name));
    }
    options.x = Some(TIME.to_owned());
    Some(options)
}

/// Draws the plots of a plan.
#[must_use]
pub fn render_planned(
    figures: &SweepFigures,
    samples: &RunsByCell,
    planned: &[PlotOptions],
) -> Vec<Plot> {
    planned
        .iter()
        .filter_map(|options| Some(of_plan(&PlotView::new(figures, samples, options).ok()?)))
        .collect()
}

/// True if a default plot is small enough to be read.
fn is_legible(view: &PlotView<'_>) -> bool {
    match view.mapping.geometry {
        Geometry::Dots(_) => view.cells.len() <= MAX_DOTS,
        _ => view.panels.len() <= MAX_PANELS,
    }
}

/// Draws a view for the HTML report, in a wide and a narrow version.
fn for_report(view: &PlotView<'_>, chart: &Chart) -> Plot {
    Plot {
        chapter: match view.options.distribution {
            Some(_) => ReportSection::Distributions,
            None => ReportSection::Results,
        },
        // The steps of a distribution take megabytes, and `summary.csv` has its percentiles.
        csv: (view.options.distribution.is_none()).then(|| data::csv(view)),
        ..Plot::in_two_widths(name(view), chart)
    }
}

/// Draws a plot that the plan describes. Only its PDF has the width that the plan sets, because a screen would enlarge a plot that is as
/// narrow as a column.
fn of_plan(view: &PlotView<'_>) -> Plot {
    let chart = charts::chart(view);
    let plot = for_report(view, &chart);
    Plot {
        chapter: ReportSection::Results,
        paper: Some(on_paper(chart, view.options).sheet),
        csv: Some(data::csv(view)),
        ..plot
    }
}

/// Lays a chart out for print. If the options set a width, the plot is for a paper and has no default title, since the caption takes its
/// place.
fn on_paper(mut chart: Chart, options: &PlotOptions) -> Layout {
    let Some(width) = options.width else {
        return lay_out(&chart, Drawing::new(WIDTH));
    };
    chart.title = options.title.clone().unwrap_or_default();
    lay_out(&chart, Drawing::printed(width.mm))
}

fn name<'a>(view: &PlotView<'a>) -> &'a str {
    view.options.name.as_deref().unwrap_or(CELLS)
}

const CELLS: &str = "cells";
const OVERVIEW: &str = "overview";
const MAX_DOTS: usize = 64;
const MAX_PANELS: usize = 32;

#[cfg(test)]
mod tests;
