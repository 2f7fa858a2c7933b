//! An axis that suits the values of a figure. It is logarithmic if they are far apart, and then has a place of its own for 0.

use crate::plot::axis::linear;
use tidemark_metrics::definition::{FigureDefinition, Subject, Unit};
use tidemark_metrics::estimate::Estimate;
use tidemark_stats::words::number;

/// Maps the values of one figure to pixels along an axis.
pub(super) struct Scale {
    /// The factor that converts values to the unit that is shown, such as 100 for percent.
    factor: f64,
    /// The shown values at both ends; their logarithms if the axis is logarithmic.
    ends: (f64, f64),
    /// The pixels at both ends.
    span: (f64, f64),
    is_logarithmic: bool,
    /// The pixel at which 0 is drawn, apart from a logarithmic axis. `None` if the axis is linear or no value is 0.
    zero: Option<f64>,
}

impl Scale {
    /// Chooses an axis that suits `values`. `span` has the pixels of the axis's low and high end.
    pub(super) fn new(figure: &FigureDefinition<'_>, values: &[f64], span: (f64, f64)) -> Self {
        let factor = match figure.unit {
            Unit::Share | Unit::Points => 100.0,
            Unit::Milliseconds
            | Unit::Seconds
            | Unit::PerMinute
            | Unit::PerSecond
            | Unit::Count => 1.0,
        };
        let shown = || {
            values
                .iter()
                .map(|value| value * factor)
                .filter(|value| value.is_finite())
        };
        let min = shown().fold(0.0, f64::min);
        let max = shown().fold(0.0, f64::max);
        let smallest = shown().filter(|value| *value > 0.0).fold(max, f64::min);
        let is_availability = figure.subject() == Subject::Availability;
        let is_logarithmic = min == 0.0 && max > FAR_APART * smallest && !is_availability;
        let has_zero = is_logarithmic && shown().any(|value| value == 0.0);
        let (low_pixel, high_pixel) = span;
        let gap = ZERO_GAP.copysign(high_pixel - low_pixel);
        Self {
            factor,
            ends: if is_logarithmic {
                (smallest.log10() - MARGIN, max.log10() + MARGIN)
            } else if is_availability {
                (0.0, 100.0)
            } else if max > min {
                (min, max + 0.1 * (max - min))
            } else {
                (0.0, 1.0)
            },
            span: (low_pixel + if has_zero { gap } else { 0.0 }, high_pixel),
            is_logarithmic,
            zero: has_zero.then_some(low_pixel),
        }
    }

    /// The pixel of a value.
    pub(super) fn at(&self, value: f64) -> f64 {
        match self.zero {
            Some(zero) if value <= 0.0 => zero,
            Some(_) | None => self.on_axis(value),
        }
    }

    /// The pixels of both ends of an estimate's interval, clamped to the axis. `None` if the interval is unknown or a single point.
    pub(super) fn interval(&self, estimate: &Estimate) -> Option<(f64, f64)> {
        let (low, high) = estimate
            .low
            .zip(estimate.high)
            .filter(|(low, high)| low < high)?;
        Some((self.at(low), self.at(high)))
    }

    /// The pixel and the name of each tick.
    pub(super) fn ticks(&self) -> Vec<(f64, String)> {
        let (from, until) = self.ends;
        let length = (self.span.1 - self.span.0).abs();
        if !self.is_logarithmic {
            let ticks = linear(from, until, (length / 36.0).min(6.0), "").ticks;
            let named = |(at, _): (f64, String)| {
                if at < 0.0 {
                    (self.pixel(at), format!("−{}", number(-at)))
                } else {
                    (self.pixel(at), number(at.abs()))
                }
            };
            return ticks.into_iter().map(named).collect();
        }

        // Ticks need `TICK_GAP` pixels between them. Depending on the room, add ticks at 2 and 5, or skip some powers of ten.
        let powers_apart = TICK_GAP * (until - from) / length;
        let factors: &[f64] = match powers_apart {
            ..0.43 => &[1.0, 2.0, 5.0],
            _ => &[1.0],
        };
        let powers = (from.floor() as i32..=until.floor() as i32).rev();
        // A single tick does not show the scale.
        let step = powers_apart.ceil().min(until.floor() - from.ceil());
        let powers = powers.step_by(step.max(1.0) as usize);
        let ticks = powers.flat_map(|power| {
            factors.iter().map(move |factor| {
                let value = factor * 10_f64.powi(power);
                match usize::try_from(-power) {
                    Ok(decimals) => (value.log10(), format!("{value:.decimals$}")),
                    Err(_) => (value.log10(), number(value)),
                }
            })
        });
        let ticks = ticks.filter(|(at, _)| (from..=until).contains(at));
        let ticks = ticks.map(|(at, name)| (self.pixel(at), name));
        let zero = self.zero.map(|at| (at, "0".to_owned()));
        ticks.chain(zero).collect()
    }

    /// The parts of the axis line. A gap sets 0 apart from a logarithmic axis.
    pub(super) fn stretches(&self) -> Vec<(f64, f64)> {
        let zero = self.zero.map(|at| (at - 6.0, at + 6.0));
        zero.into_iter().chain([self.span]).collect()
    }

    /// The pixel of a value on the axis itself, ignoring the separate place for 0.
    fn on_axis(&self, value: f64) -> f64 {
        let shown = value * self.factor;
        self.pixel(if self.is_logarithmic {
            shown.max(f64::MIN_POSITIVE).log10()
        } else {
            shown
        })
    }

    /// Converts a position on the axis (a shown value, or its logarithm) to a pixel.
    fn pixel(&self, at: f64) -> f64 {
        let (low, high) = self.ends;
        let (low_pixel, high_pixel) = self.span;
        let share = (at - low) / (high - low);
        low_pixel + share.clamp(0.0, 1.0) * (high_pixel - low_pixel)
    }
}

/// The label of a figure, with the unit of its axis.
pub(super) fn heading(figure: &FigureDefinition<'_>) -> String {
    let unit = match figure.unit {
        Unit::Share => ",\u{a0}%",
        Unit::Points => ", points",
        Unit::Milliseconds => ",\u{a0}ms",
        Unit::Seconds => ",\u{a0}s",
        Unit::PerSecond => ", per second",
        Unit::PerMinute | Unit::Count => "",
    };
    figure.about().replace("side ", "side\u{a0}") + unit
}

/// An axis is logarithmic if its largest value is more than this many times its smallest positive value.
const FAR_APART: f64 = 12.0;
/// The room beyond the values on a logarithmic axis, in powers of ten.
const MARGIN: f64 = 0.25;
/// The pixels between 0 and a logarithmic axis.
const ZERO_GAP: f64 = 28.0;
/// The minimum distance in pixels between two powers of ten that both have a tick.
const TICK_GAP: f64 = 38.0;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_testing::sweeps;

    /// If this fails, an open interval leaves its panel, or the interval of a share of 0 does not begin at its marker.
    #[test]
    fn an_interval_from_0_with_an_open_end_spans_the_axis() {
        let stale = FigureDefinition::named("stale").unwrap();
        let estimate = sweeps::figures().figure(0, "stale").unwrap().clone();
        let estimate = estimate.within(Some((0.0, f64::INFINITY)));
        for values in [[0.0, 0.1, 0.2], [0.0, 0.001, 0.2]] {
            let scale = Scale::new(&stale, &values, (10.0, 200.0));
            assert_eq!(scale.interval(&estimate), Some((10.0, 200.0)));
        }
    }
}
