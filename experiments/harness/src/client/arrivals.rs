//! When operations begin: in an open loop, which never waits for earlier operations.

use rand::Rng;
use rand_xoshiro::Xoshiro256PlusPlus;
use std::time::Duration;
use tidemark_plan::client::{ArrivalProcess, ClientOptions};
use tidemark_plan::stages::RateCurve;

#[derive(Clone)]
pub(super) struct ArrivalTimes {
    spacing: ArrivalProcess,
    /// Arrivals per second.
    rate: f64,
    /// With stages: their rates, when they begin, and how many arrivals they expect until the last one.
    stages: Option<(RateCurve, Duration, f64)>,
    /// Every arrival is before this time.
    end: Duration,
    chance: Xoshiro256PlusPlus,
}

impl ArrivalTimes {
    pub(super) fn new(
        options: &ClientOptions,
        first: Duration,
        end: Duration,
        chance: Xoshiro256PlusPlus,
    ) -> Self {
        Self {
            spacing: options.arrivals,
            rate: options.rate,
            stages: (!options.stages.is_empty()).then(|| (options.rates(), first, 0.0)),
            end,
            chance,
        }
    }

    /// The next arrival after `last`; `None` if there are no more.
    pub(super) fn after(&mut self, last: Duration) -> Option<Duration> {
        let gap = match self.spacing {
            ArrivalProcess::Fixed => 1.0,
            ArrivalProcess::Poisson => exponential(&mut self.chance),
        };
        let next = match &mut self.stages {
            Some((rates, first, arrivals)) => {
                *arrivals += gap.max(f64::EPSILON);
                first.checked_add(rates.time_of(*arrivals)?)?.max(last)
            }
            None => last + Duration::from_nanos((gap / self.rate * 1e9).round() as u64),
        };
        (next < self.end).then_some(next)
    }
}

/// Draws from the exponential distribution with mean 1.
pub(super) fn exponential(chance: &mut Xoshiro256PlusPlus) -> f64 {
    // Above 0, so that the logarithm is finite.
    let unit = ((chance.next_u64() >> 11) + 1) as f64 / (1u64 << 53) as f64;
    -libm::log(unit)
}
