//! The latency of each request of a test over time, with its errors and the faults.

use super::axis::{linear, logarithmic};
use super::sheet::{Drawing, FAULT, Font, SERIES, TextAnchor};

/// What [`render_requests`](super::render_requests) draws. Times are in seconds.
#[derive(Default)]
pub struct Requests {
    /// Three lists of requests: served, answered with an error, and timed out. Each request is (start in s, latency in ms).
    pub by_outcome: [Vec<(f64, f64)>; 3],
    /// When each fault began and ended.
    pub faults: Vec<(f64, f64)>,
}

/// Draws a dot for each request, coloured by its outcome, with the faults shaded.
pub(super) fn draw(sheet: &mut Drawing, requests: &Requests) {
    let all_requests = || requests.by_outcome.iter().flatten();
    let end = all_requests().map(|(at, _)| *at).fold(1.0, f64::max);
    let latencies = || all_requests().map(|(_, ms)| ms.max(SHORTEST_MS));
    let fastest = latencies().fold(f64::MAX, f64::min);
    let slowest = latencies().fold(0.0, f64::max);
    let x = linear(
        0.0,
        end,
        sheet.ticks(),
        "seconds since the start; partitions are shaded",
    );
    let y = logarithmic(fastest / 2.0, slowest * 2.0, "ms until the answer");
    let frame = sheet.frame("Latency of each request", (64.0, 76.0), &x, &y);
    for (from, until) in requests.faults.iter().filter(|(from, _)| *from < end) {
        let left = frame.x(*from);
        let right = frame.x(until.min(end));
        sheet.bar((left, frame.top), (right, frame.bottom), FAULT, 0.18);
    }
    let series = requests
        .by_outcome
        .iter()
        .zip(["served", "error", "timeout"])
        .zip(SERIES);
    for (row, ((points, name), colour)) in series
        .filter(|((points, _), _)| !points.is_empty())
        .enumerate()
    {
        for (at, ms) in points.iter().step_by(points.len().div_ceil(MAX_POINTS)) {
            sheet.dot(frame.at((*at, ms.max(SHORTEST_MS).log10())), colour, 2.0);
        }
        let at = (frame.right + 10.0, frame.top + 12.0 + 18.0 * row as f64);
        sheet.text(at, name, TextAnchor::Start, Font::label(colour));
    }
}

/// Shorter latencies are drawn as this one, because the axis is logarithmic.
const SHORTEST_MS: f64 = 0.01;
/// The maximum number of points drawn for each outcome. Of more requests, an even sample is drawn.
const MAX_POINTS: usize = 2_000;
