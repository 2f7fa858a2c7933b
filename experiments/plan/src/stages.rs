//! A rate of arrivals that changes, in stages as k6's executor `ramping-arrival-rate` has them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tidemark_core::span::Span;

/// A time in which the rate moves evenly to a target.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LoadStage {
    /// How long the change takes; "0s" for a step.
    pub duration: Span,
    /// The arrivals per second at its end.
    #[schemars(range(min = 0, max = 10_000_000))]
    pub target: f64,
}

/// The rate over the time since the load began. After the last stage, it stays.
#[derive(Clone)]
pub struct RateCurve {
    /// The corners of the curve: seconds, the rate, and the arrivals until then.
    corners: Vec<(f64, f64, f64)>,
}

impl RateCurve {
    #[must_use]
    pub fn new(first: f64, stages: &[LoadStage]) -> Self {
        let mut corners = vec![(0.0, first, 0.0)];
        for stage in stages {
            let ((at, rate, arrivals), length) =
                (corners[corners.len() - 1], stage.duration.0.as_secs_f64());
            corners.push((
                at + length,
                stage.target,
                arrivals + length * f64::midpoint(rate, stage.target),
            ));
        }
        Self { corners }
    }

    #[must_use]
    pub fn peak(&self) -> f64 {
        self.corners.iter().map(|it| it.1).fold(0.0, f64::max)
    }

    /// The arrivals that are expected in a load of this length, which includes all stages.
    #[must_use]
    pub fn arrivals(&self, length_s: f64) -> f64 {
        let (at, rate, arrivals) = self.corners[self.corners.len() - 1];
        arrivals + rate * (length_s - at)
    }

    /// When this many arrivals are expected to have come; `None` if never.
    #[must_use]
    pub fn time_of(&self, arrivals: f64) -> Option<Duration> {
        let next = self.corners.partition_point(|it| it.2 < arrivals).max(1);
        let (at, rate, before) = self.corners[next - 1];
        let (slope, left) = (
            self.corners
                .get(next)
                .map_or(0.0, |it| (it.1 - rate) / (it.0 - at)),
            arrivals - before,
        );
        // Solves rate · t + slope · t² / 2 = left, in the form that also holds for a slope of 0.
        Duration::try_from_secs_f64(
            at + 2.0 * left / (rate + (rate * rate + 2.0 * slope * left).max(0.0).sqrt()),
        )
        .ok()
    }
}
