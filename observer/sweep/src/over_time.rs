//! A figure of a cell over time. Each point is estimated as the figure of a whole run is.

pub use super::course::NamedSpan;

use super::over_seeds::{RunsBySeed, estimate};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::figure::FigureDefinition;

/// A figure in one bin of time, in the plan's seconds.
pub struct TimePoint {
    pub from_s: f64,
    pub until_s: f64,
    pub estimate: Estimate,
}

/// Runs with other bins than the first are left out. Only a sweep that another version has begun has such runs.
#[must_use]
pub fn points(figure: &FigureDefinition<'_>, runs: &RunsBySeed) -> Vec<TimePoint> {
    let Some(first) = runs.values().next().map(|it| &it.course) else {
        return Vec::new();
    };
    let alike = || {
        let bins =
            |it: &tidemark_metrics::timeline::Timeline| (it.format, (it.step_s * 1e6).round());
        runs.iter()
            .filter(move |it| bins(&it.1.course.timeline) == bins(&first.timeline))
    };
    let point = |bin| {
        let (from, until) = first.timeline.span(figure, bin)?;
        let runs = alike()
            .filter_map(|(seed, run)| Some((*seed, run.in_bin(figure, bin)?)))
            .collect();
        Some(TimePoint {
            from_s: from / first.scale,
            until_s: until / first.scale,
            estimate: estimate(figure, &runs),
        })
    };
    (0..first.timeline.bins()).filter_map(point).collect()
}

/// The faults and named spans of a cell's first run, and whether other runs have them at noticeably other times.
#[must_use]
pub fn spans(runs: &RunsBySeed) -> (Vec<NamedSpan>, bool) {
    let Some(first) = runs.values().next().map(|it| &it.course) else {
        return (Vec::new(), false);
    };
    let is_near = |(one, other): (&NamedSpan, &NamedSpan)| {
        (one.from_s - other.from_s)
            .abs()
            .max((one.until_s - other.until_s).abs())
            < first.timeline.step_s / first.scale
    };
    let is_alike = |spans: &[NamedSpan]| {
        spans.len() == first.spans.len() && spans.iter().zip(&first.spans).all(is_near)
    };
    (
        first.spans.clone(),
        runs.values().any(|it| !is_alike(&it.course.spans)),
    )
}
