//! Finds the highest rate at which 99% of a store's calls take less than a limit, and measures latency at half of that rate.

use crate::load::{Load, Measurement, Pace};
use crate::store::{Store, Work};
use crate::system::System;
use std::sync::Arc;
use std::time::Duration;

/// The highest rate at which a store met the latency limit.
pub(crate) struct Capacity {
    pub(crate) rate: f64,
    /// Calls in flight at that rate.
    pub(crate) in_flight: usize,
    /// The measurement in an open loop at half of `rate`; `None` if no rate met the limit.
    pub(crate) at_half: Option<Measurement>,
}

pub(crate) struct Search {
    /// The limit for the 99th percentile of latency.
    pub(crate) limit: Duration,
    /// How long each step of the search drives the store.
    pub(crate) time: Duration,
}

impl Search {
    /// Finds the store's capacity. The search doubles the number of calls in flight until latency exceeds the limit, and then bisects. If
    /// even the first step exceeds the limit, it halves the number instead.
    pub(crate) async fn capacity(
        &self,
        work: Work,
        store: &Arc<Store>,
        system: &System,
    ) -> anyhow::Result<Capacity> {
        let mut best = Capacity {
            rate: 0.0,
            in_flight: 0,
            at_half: None,
        };
        let mut lowest_failing = usize::MAX;
        let mut highest_passing = 0;
        let mut in_flight = FIRST_IN_FLIGHT;
        for _ in 0..MAX_STEPS {
            let measurement = self
                .step(work, Pace::InFlight(in_flight), store, system)
                .await?;
            let is_good = measurement.p99 < self.limit;
            if is_good && measurement.rate > best.rate {
                best.rate = measurement.rate;
                best.in_flight = in_flight;
            }
            if is_good {
                highest_passing = in_flight;
            } else {
                lowest_failing = in_flight;
            }
            in_flight = match (highest_passing, lowest_failing) {
                (good, usize::MAX) => good * 2,
                (0, bad) => bad / 2,
                (good, bad) => good.midpoint(bad),
            };
            let is_close = lowest_failing.saturating_sub(highest_passing)
                <= highest_passing / TOLERANCE_DIVISOR;
            if in_flight == 0 || in_flight > store.keys() || is_close {
                break;
            }
        }
        if best.rate > 0.0 {
            let half = Pace::PerSecond(best.rate / 2.0);
            best.at_half = Some(self.step(work, half, store, system).await?);
        }
        Ok(best)
    }

    /// Drives the store at one pace. Fails only if no call succeeds.
    async fn step(
        &self,
        work: Work,
        pace: Pace,
        store: &Arc<Store>,
        system: &System,
    ) -> anyhow::Result<Measurement> {
        let time = self.time;
        let load = Load { work, pace, time };
        let measurement = load.drive(store, system).await?;
        match measurement.error {
            Some(error) if measurement.rate == 0.0 => Err(error.context("no call succeeded")),
            _ => Ok(measurement),
        }
    }
}

const FIRST_IN_FLIGHT: usize = 32;
const MAX_STEPS: usize = 10;
/// The search ends when its bounds are within an eighth of each other.
const TOLERANCE_DIVISOR: usize = 8;
