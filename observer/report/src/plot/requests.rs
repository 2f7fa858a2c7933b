//! The latency of each request of a test over time, with its errors and the faults.

use super::chart::{Axis, Block, Chart, DataPoint, Form, Series, coordinates};
use super::scale::Scale;
use super::style::{SMALL_DOT, Style};
use tidemark_metrics::sweep::over_time::NamedSpan;

/// What [`render_requests`](super::render_requests) draws. Times are in seconds.
#[derive(Default)]
pub struct Requests {
    /// Three lists of requests: served, answered with an error, and timed out. Each request is (start in s, latency in ms).
    pub by_outcome: [Vec<(f64, f64)>; 3],
    /// When each fault began and ended.
    pub faults: Vec<(f64, f64)>,
}

/// A dot for each request, coloured by its outcome, with the faults shaded. `None` without requests.
pub(super) fn chart(requests: &Requests) -> Option<Chart> {
    let starts = requests.by_outcome.iter().flatten().map(|(at_s, _)| *at_s);
    let x = Scale::linear(0.0, starts.reduce(f64::max)?.max(1.0));
    let outcomes = requests
        .by_outcome
        .iter()
        .zip(["served", "error", "timeout"])
        .enumerate();
    let series = outcomes
        .filter(|(_, (requests, _))| !requests.is_empty())
        .map(|(index, (requests, name))| {
            let sample = requests.iter().step_by(requests.len().div_ceil(MAX_POINTS));
            let points = sample.map(|(at_s, ms)| DataPoint::new(*at_s, ms.max(SHORTEST_MS)));
            Series::new(
                Style::of(index).with_marker(SMALL_DOT),
                Form::Points,
                points,
            )
            .named(name)
        });
    let series = Vec::from_iter(series);
    let partitions = requests.faults.iter().map(|&(from_s, until_s)| NamedSpan {
        name: "partition".to_owned(),
        from_s,
        until_s,
        is_fault: true,
    });
    let y = Axis::new(
        "latency",
        "ms",
        Scale::log_of(&coordinates(&series, |point| point.y)),
    );
    let block = Block::new(Axis::new("time since the start", "s", x), y, series);
    Some(Chart::new(
        "Latency of each request",
        vec![block.shaded(partitions.collect())],
    ))
}

/// Shorter latencies are drawn as this one, because the axis is logarithmic.
const SHORTEST_MS: f64 = 0.01;
/// The maximum number of points drawn for each outcome. Of more requests, an even sample is drawn.
const MAX_POINTS: usize = 2_000;
