//! Latency percentiles of successful operations, on an axis that shows the tail.

use super::chart::{Axis, Block, Chart, DataPoint, Form, Series, coordinates};
use super::scale::Scale;
use super::style::Style;
use tidemark_core::event::Outcome;
use tidemark_metrics::measured::Figures;
use tidemark_stats::rate::FEW;
use tidemark_stats::words::kind;

/// A line for each kind of operation that succeeded often enough. `None` if there is no such kind.
pub(super) fn chart(figures: &Figures) -> Option<Chart> {
    let mut series = Vec::new();
    for curve in &figures.latency {
        let observations = figures.observations(&curve.mean());
        if curve.outcome == Outcome::Ok && curve.percentiles.len() > 1 && observations >= FEW {
            // Percentiles that are too high for the number of observations are left out.
            let points = points(&curve.percentiles, 1.0 - 1.0 / observations as f64);
            series.push(
                Series::new(Style::of(series.len()), Form::Line, points).named(kind(curve.kind)),
            );
        }
    }
    let title = "Latency of reads and writes";
    (!series.is_empty()).then(|| {
        Chart::new(
            title,
            vec![block("latency from the intended start", series)],
        )
    })
}

/// A panel for series of latencies by percentile.
pub(super) fn block(title: &str, series: Vec<Series>) -> Block {
    let percentiles = coordinates(&series, |point| point.x);
    let highest = percentiles
        .iter()
        .map(|percentile| percentile.value)
        .fold(90.0, f64::max);
    let x = Axis::new(
        "percentile of successful operations",
        "",
        Scale::of_tail(highest),
    );
    let y = Scale::log_of(&coordinates(&series, |point| point.y));
    Block::new(x, Axis::new(title, "ms", y), series)
}

/// Converts pairs of (share, ms) to points, up to the share `highest`.
pub(super) fn points(percentiles: &[(f64, f64)], highest: f64) -> impl Iterator<Item = DataPoint> {
    let shown = percentiles
        .iter()
        .filter(move |(share, _)| *share <= highest);
    shown.map(|(share, ms)| DataPoint::new(100.0 * share, ms.max(SHORTEST_MS)))
}

/// Shorter latencies are drawn as this one, because the axis is logarithmic.
pub(super) const SHORTEST_MS: f64 = 0.001;
