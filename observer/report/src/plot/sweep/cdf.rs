//! The cumulative distribution of a time in each cell, with the observations of all seeds together.

use super::curves::ASPECT;
use super::facets::{Facets, Panel, PlotAxis};
use super::page::Page;
use super::scale::{Scale, is_log};
use super::view::PlotView;
use super::words;
use crate::plot::sheet::Point;
use tidemark_sweep::plot::Distribution;

/// Draws the cumulative distribution of each cell as a staircase with a few markers.
pub(super) fn draw(page: &mut Page<'_>, distribution: Distribution) {
    let view = page.view;
    let (time, observations) = words::of_distribution(distribution);
    let scale = scale(view);
    let label = view.options.x_label.clone();
    let x = PlotAxis {
        label: label.unwrap_or_else(|| words::label(time, "ms", &scale)),
        scale,
    };
    let label = view.options.y_label.first().cloned();
    let y = [PlotAxis {
        scale: Scale::linear(0.0, 100.0),
        label: label.unwrap_or_else(|| format!("cumulative share of {observations}\u{a0}(%)")),
    }];
    Facets::new(page, &x, &y, ASPECT).draw(page, |page, panel| {
        let cells = || view.cells.iter().filter(|cell| cell.panel == panel.number);
        for placed in cells() {
            let line = staircase(panel, &placed.steps);
            page.style(placed.series).line(&mut page.sheet, &line);
        }
        for placed in cells() {
            // Each series has its markers at other heights, so that equal curves do not hide each other.
            let offset = (placed.series as f64 + 0.5) / view.series.len() as f64;
            let markers = (panel.size.1 / 14.0 / view.series.len() as f64).clamp(1.0, 4.0) as u32;
            for number in 0..markers {
                let share = (f64::from(number) + offset) / f64::from(markers);
                if let Some(ms) = quantile(&placed.steps, share) {
                    let at = panel.point(ms, 100.0 * share);
                    page.style(placed.series).marker(&mut page.sheet, at);
                }
            }
        }
    });
}

/// Chooses the time axis: logarithmic by default if some cell's median is far below the longest time.
///
/// A logarithmic axis leaves out the shortest 1% of each cell's times, which could stretch it by orders of magnitude.
fn scale(view: &PlotView<'_>) -> Scale {
    let mut ends = Vec::new();
    let mut medians = Vec::new();
    for steps in view.cells.iter().map(|placed| &placed.steps) {
        let Some((longest, total)) = steps.last() else {
            continue;
        };
        let zeros = steps.first().filter(|(ms, _)| *ms == 0.0);
        let zeros = zeros.map_or(0.0, |(_, count)| *count as f64 / *total as f64);
        if zeros >= SHORTEST {
            ends.push(0.0);
        }
        ends.extend(
            quantile(steps, zeros + SHORTEST)
                .into_iter()
                .chain([*longest]),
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

/// The time below which `share` of the observations lie. `steps` has pairs of (ms, number of observations up to that time).
fn quantile(steps: &[(f64, u64)], share: f64) -> Option<f64> {
    let rank = share * steps.last()?.1 as f64;
    let passed = steps.partition_point(|(_, up_to)| (*up_to as f64) < rank);
    steps.get(passed).map(|(ms, _)| *ms)
}

/// The points of a cumulative curve, from pairs of (ms, observations up to that time). Steps that are too small to see are joined by
/// straight lines.
fn staircase(panel: &Panel<'_>, steps: &[(f64, u64)]) -> Vec<Point> {
    let (Some((shortest, _)), Some((_, total))) = (steps.first(), steps.last()) else {
        return Vec::new();
    };
    let mut last = panel.point(*shortest, 0.0);
    let mut line = vec![last];
    let mut level = last.1;
    for (ms, up_to) in steps {
        let (x, y) = panel.point(*ms, 100.0 * *up_to as f64 / *total as f64);
        let is_step = level - y >= FINEST;
        if is_step {
            line.push((x, level));
        }
        if is_step || up_to == total || (x - last.0).hypot(y - last.1) >= 2.0 * FINEST {
            last = (x, y);
            line.push(last);
        }
        level = y;
    }
    line.dedup();
    line
}

/// The share of the shortest times that a logarithmic axis leaves out.
const SHORTEST: f64 = 0.01;
/// The smallest step that is drawn as a step, in logical pixels.
const FINEST: f64 = 1.5;
