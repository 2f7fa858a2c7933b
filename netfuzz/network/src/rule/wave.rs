//! Makes latencies rise and fall over time: multiplies the delays that earlier rules have added, by a factor that depends only on the time.

use super::{Build, BuildResult, LinkState, Rule, RuleContext};
use crate::draw::MessageRng;
use crate::fate::Fate;
use crate::packet::Packet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::f64::consts::TAU;
use std::time::Duration;
use tidemark_core::registry::{Entry, OptionError, Options, parse, resolve, schema};
use tidemark_core::span::Span;

#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Wave {
    /// How the delay multiplier changes over one period.
    shape: Waveform,
    /// How long one wave takes. The first begins with the run.
    period: Span,
    /// The delay multiplier at the wave's peak; must be above 0. At the bottom it is 1, so that delays stay as they are.
    peak: f64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Waveform {
    /// Normal delays for the first half of each period, peak delays for the second.
    Step,
    /// Delays change smoothly from normal to peak and back.
    Sine,
    /// Delays ramp linearly from normal to peak, then jump back.
    Sawtooth,
}

impl Wave {
    /// Returns the factor by which delays are multiplied at this time: from 1 to `peak`.
    fn factor(&self, at: Duration) -> f64 {
        let period = self.period.0.as_nanos().max(1);
        // Both the position within the period and the height of the wave go from 0 to 1.
        let phase = (at.as_nanos() % period) as f64 / period as f64;
        let height = match self.shape {
            Waveform::Step if phase >= 0.5 => 1.0,
            Waveform::Step => 0.0,
            Waveform::Sine => (1.0 - libm::cos(TAU * phase)) / 2.0,
            Waveform::Sawtooth => phase,
        };
        1.0 + (self.peak - 1.0) * height
    }
}

impl Rule for Wave {
    fn about(&self) -> String {
        let Self { period, peak, .. } = self;
        format!("delays cycle between 1 and {peak} times normal every {period}")
    }

    fn effect_on_messages(&self) -> Option<String> {
        let Self { period, peak, .. } = self;
        Some(format!(
            "have delays that swing between 1 and {peak} times the usual, every {period}"
        ))
    }

    fn apply(
        &self,
        packet: &Packet,
        _rng: &mut MessageRng,
        _link_state: &mut LinkState,
        fate: &mut Fate,
    ) -> bool {
        let factor = self.factor(packet.at);
        let mut touched = false;
        for copy in &mut fate.copies {
            let delay = Span(copy.delay).scaled(factor).0;
            touched |= delay != copy.delay;
            copy.delay = delay;
        }
        touched
    }
}

fn build(options: &Options, context: RuleContext<'_>) -> BuildResult {
    let unscaled: Wave = parse(options)?;
    if unscaled.period.0.is_zero() {
        return Err(OptionError::of(
            "period",
            "period is 0s, but must be above 0",
        ));
    }
    if !(unscaled.peak > 0.0 && unscaled.peak.is_finite()) {
        let reason = format!("peak is {}, but must be above 0", unscaled.peak);
        return Err(OptionError::of("peak", reason));
    }
    Ok(Box::new(Wave {
        period: unscaled.period.scaled(context.spec.time_scale),
        ..unscaled
    }))
}

pub(super) const ENTRY: Entry<Build> = Entry {
    name: "wave",
    about: "makes latencies rise and fall over time: multiplies the delays of earlier rules",
    promises: &[],
    resolve: resolve::<Wave>,
    schema: schema::<Wave>,
    build: Build {
        shorthand: None,
        not_for_tcp: None,
        rule: build,
    },
};

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected factors were computed by hand, for a wave of 8 s with a peak of 3, after 0, 2, 4, 6 and 8 s.
    #[test]
    fn each_shape_goes_from_one_to_its_peak() {
        for (shape, expected) in [
            (Waveform::Step, [1.0, 1.0, 3.0, 3.0, 1.0]),
            (Waveform::Sine, [1.0, 2.0, 3.0, 2.0, 1.0]),
            (Waveform::Sawtooth, [1.0, 1.5, 2.0, 2.5, 1.0]),
        ] {
            let wave = Wave {
                shape,
                period: Span(Duration::from_secs(8)),
                peak: 3.0,
            };
            for (number, expected) in expected.into_iter().enumerate() {
                let at = Duration::from_secs(2 * number as u64);
                let factor = wave.factor(at);
                assert!(
                    (factor - expected).abs() < 1e-9,
                    "{shape:?} at {at:?}: {factor}"
                );
            }
        }
    }
}
