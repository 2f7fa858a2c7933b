//! The cumulative distribution of a time in each cell, with the observations of all seeds together. A tail plot is the same
//! curve on a logarithmic scale of shares.

use super::panels::panels;
use super::tail::{Step, shown_steps};
use super::view::PlotView;
use super::words;
use crate::plot::chart::{Axis, Block, DataPoint, Form, Series};
use crate::plot::scale::{Scale, is_log};
use tidemark_metrics::sweep::plot::Distribution;

/// The cumulative distribution of each cell, as stairs with a few markers.
pub(super) fn block(view: &PlotView<'_>, distribution: Distribution) -> Block {
    let (time, observations) = words::of_distribution(distribution);
    let scale = if view.options.is_tail() {
        tail_scale(view)
    } else {
        scale(view)
    };
    let unit = match distribution {
        Distribution::KStaleness | Distribution::ClockDistance => "writes",
        _ if distribution.is_of_times() => "ms",
        _ => "",
    };
    let mut panels = panels(view, Form::Stairs, |cells| {
        let steps = Vec::from_iter(cells.iter().flat_map(|cell| shown_steps(view, cell)));
        let foot = steps.first().map(|step| DataPoint::new(step.time_ms, 0.0));
        let steps = steps
            .iter()
            .map(|step| DataPoint::new(step.time_ms, 100.0 * step.share));
        foot.into_iter().chain(steps).map(Some).collect()
    });
    for panel in &mut panels {
        let stairs = panel.series.iter().enumerate();
        let markers =
            Vec::from_iter(stairs.map(|(index, stairs)| markers(view, &scale, stairs, index)));
        panel.series.extend(markers);
    }
    Block {
        x: Axis::new(&time, unit, scale).relabelled(view.options.x_label.as_ref()),
        y: share_axis(view, observations).relabelled(view.options.y_label.first()),
        panels,
    }
}

/// A few points on the stairs of the series with this index. Each series has them at other heights, so that equal curves do not hide each
/// other.
fn markers(view: &PlotView<'_>, x: &Scale, stairs: &Series, index: usize) -> Series {
    let steps = || stairs.points.iter().flatten();
    let highest = steps().next_back().map_or(0.0, |step| step.y.value / 100.0);
    let count = (MARKERS_PER_PANEL / view.series.len()).clamp(1, 4);
    let offset = (index as f64 + 0.5) / view.series.len() as f64;
    let points = (0..count).map(|number| {
        let height = (number as f64 + offset) / count as f64;
        let share = if view.options.is_tail() {
            1.0 - (1.0 - highest).powf(height)
        } else {
            height
        };
        let step = steps().find(|step| step.y.value >= 100.0 * share)?;
        (x.share(step.x.value) >= 0.0).then(|| DataPoint::new(step.x, 100.0 * share))
    });
    Series::new(stairs.style, Form::Points, points)
}

/// Builds the axis of the cumulative share of the `observations`. In a tail plot, it ends where the highest curve does.
fn share_axis(view: &PlotView<'_>, observations: &str) -> Axis {
    if !view.options.is_tail() {
        let title = format!("cumulative share of {observations}");
        return Axis::new(&title, "%", Scale::linear(0.0, 100.0));
    }
    let ends = view
        .cells
        .iter()
        .filter_map(|placed| shown_steps(view, placed).pop());
    let highest = ends.map(|step| step.share).fold(0.5, f64::max);
    Axis::new("cumulative share", "", Scale::of_tail(100.0 * highest))
}

/// Chooses the time axis: logarithmic by default if some cell's median is far below the longest time.
///
/// A logarithmic axis leaves out the shortest 1% of each cell's times, which could stretch it by orders of magnitude.
fn scale(view: &PlotView<'_>) -> Scale {
    let mut ends = Vec::new();
    let mut medians = Vec::new();
    for placed in &view.cells {
        let steps = &shown_steps(view, placed);
        let Some(last) = steps.last() else {
            continue;
        };
        let zeros = share_of_zeros(steps);
        if zeros >= SHORTEST {
            ends.push(0.0);
        }
        ends.extend(
            quantile(steps, zeros + SHORTEST)
                .into_iter()
                .chain([last.time_ms]),
        );
        medians.extend(quantile(steps, f64::midpoint(zeros, 1.0)));
    }
    let longest = ends.iter().copied().fold(0.0, f64::max);
    let is_skewed = medians.iter().any(|median| 8.0 * median < longest);
    match Scale::log(&ends) {
        Some(log) if is_log(view.options.x_scale, is_skewed) => log,
        _ => Scale::linear(0.0, longest),
    }
}

/// Chooses the time axis of a tail plot: logarithmic by default if a linear one would press 90% of some cell's times against its start.
///
/// A logarithmic axis starts at the lowest median, so that the tails get most of the room.
fn tail_scale(view: &PlotView<'_>) -> Scale {
    let curves: Vec<_> = view
        .cells
        .iter()
        .map(|placed| shown_steps(view, placed))
        .collect();
    let mut times = Vec::new();
    for steps in &curves {
        // Times of 0 do not count for the median, because the shortest of the other times would then stretch the axis.
        let zeros = share_of_zeros(steps);
        if zeros >= 0.5 {
            times.push(0.0);
        }
        let middle = f64::midpoint(zeros, 1.0);
        let upper_half = steps
            .iter()
            .filter(|step| step.share >= middle)
            .chain(steps.last());
        times.extend(upper_half.map(|step| step.time_ms));
    }
    let longest = times.iter().copied().fold(0.0, f64::max);
    let is_skewed = curves
        .iter()
        .filter_map(|steps| quantile(steps, 0.9))
        .any(|p90| 10.0 * p90 < longest);
    match Scale::log(&times) {
        Some(log) if is_log(view.options.x_scale, is_skewed) => log,
        _ => Scale::linear(0.0, longest),
    }
}

/// The share of the observations that took no time.
fn share_of_zeros(steps: &[Step]) -> f64 {
    let first = steps.first().filter(|step| step.time_ms == 0.0);
    first.map_or(0.0, |step| step.share)
}

/// The time below which `share` of the observations lie. `None` if the curve ends below that share.
fn quantile(steps: &[Step], share: f64) -> Option<f64> {
    let passed = steps.partition_point(|step| step.share < share);
    steps.get(passed).map(|step| step.time_ms)
}

/// The share of the shortest times that a logarithmic axis leaves out.
const SHORTEST: f64 = 0.01;
/// About how many markers the curves of one panel have together.
const MARKERS_PER_PANEL: usize = 12;
