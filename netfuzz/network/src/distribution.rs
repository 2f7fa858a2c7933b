//! Distributions of delays as plans write them: by parameters, percentiles or measured samples, and mixtures of these.
//!
//! All but the gamma distribution are drawn by inversion, and not with `rand_distr`. A message then keeps its quantile if a sweep varies
//! the distribution, so cells differ less by chance. Inversion also needs only `libm`, whose last bits are the same on every platform.
//!
//! Reference: L. Devroye, "Non-Uniform Random Variate Generation", 1986, §II.2 (inversion).

mod gamma;
mod normal;
mod percentiles;
pub mod samples;
mod solve;

pub use percentiles::Percentiles;

use crate::draw::MessageRng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use solve::solve;
use std::fmt;
use std::time::Duration;
use tidemark_core::registry::OptionError;
use tidemark_core::span::Span;

/// A distribution of durations: a [`DistributionSpec`] with valid parameters.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "DistributionSpec", into = "DistributionSpec")]
#[schemars(description = "A random duration.")]
pub struct Distribution(DistributionSpec);

/// A distribution as written in a plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum DistributionSpec {
    /// Always the same value.
    Constant(Span),
    /// Uniform between two bounds.
    Uniform {
        /// The lower bound.
        from: Span,
        /// The upper bound; not below `from`.
        to: Span,
    },
    /// Exponential (memoryless), with this mean.
    Exponential(Span),
    /// Pareto: the tail follows a power law.
    Pareto {
        /// The smallest value; above 0.
        scale: Span,
        /// The tail's exponent α, above 0. There is no mean for α ≤ 1, and no variance for α ≤ 2.
        shape: f64,
    },
    /// Lognormal: the logarithm is normally distributed.
    Lognormal {
        /// The median; above 0.
        median: Span,
        /// The standard deviation of the natural logarithm, above 0.
        sigma: f64,
    },
    /// Normal, truncated at 0: negative values are resampled, so the actual mean is higher unless `deviation` is small.
    Normal {
        /// The mean before truncation.
        mean: Span,
        /// The standard deviation before truncation; above 0.
        deviation: Span,
    },
    /// Weibull: exponential for a shape of 1, with a heavier tail below 1 and a lighter one above.
    Weibull {
        /// The scale, above 0: 63.2% of all values are shorter than this.
        scale: Span,
        /// The exponent k, above 0.
        shape: f64,
    },
    /// Gamma: the sum of `shape` exponentials with mean `scale`.
    Gamma {
        /// The mean of each exponential; above 0.
        scale: Span,
        /// The number of exponentials, above 0 and at most 1,000; can be a fraction.
        shape: f64,
    },
    /// Measured percentiles, like `{ p50 = "1ms", p99 = "20ms" }`; lognormal between and beyond them.
    Percentiles(Percentiles),
    /// Measured latencies, each equally likely.
    Samples(
        #[serde(with = "samples")]
        #[schemars(with = "samples::Samples")]
        Vec<Span>,
    ),
    /// One of several distributions, chosen at random.
    Mixture(Vec<MixtureComponent>),
}

/// One of the distributions in a mixture.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Part")]
pub struct MixtureComponent {
    /// The probability of this distribution, 0 to 1; the weights of a mixture sum to 1.
    pub weight: f64,
    /// The distribution, written in the same table as the weight.
    #[serde(flatten)]
    pub distribution: Distribution,
}

impl Distribution {
    /// Draws one value.
    #[must_use]
    pub fn sample(&self, rng: &mut MessageRng) -> Duration {
        match &self.0 {
            DistributionSpec::Constant(value) => value.0,
            DistributionSpec::Gamma { scale, shape } => {
                duration(scale.as_f64() * gamma::sample(*shape, rng))
            }
            DistributionSpec::Mixture(components) => {
                // Each component takes a part of the unit interval that is as wide as its weight.
                let mut remaining = rng.unit();
                for component in components {
                    remaining -= component.weight;
                    if remaining <= 0.0 {
                        return component.distribution.sample(rng);
                    }
                }
                // The weights may sum to slightly less than 1.
                components.last().map_or(Duration::ZERO, |component| {
                    component.distribution.sample(rng)
                })
            }
            // All other distributions are sampled by inversion.
            _ => duration(self.exceeded_by(rng.unit())),
        }
    }

    /// Returns the time in nanoseconds that a `share` of all values exceeds: the inverse of the survival function. `share` is above 0
    /// and at most 1.
    #[must_use]
    pub fn exceeded_by(&self, share: f64) -> f64 {
        match &self.0 {
            DistributionSpec::Constant(value) => value.as_f64(),
            DistributionSpec::Uniform { from, to } => {
                to.as_f64() - (to.as_f64() - from.as_f64()) * share
            }
            DistributionSpec::Exponential(mean) => -mean.as_f64() * libm::log(share),
            DistributionSpec::Pareto { scale, shape } => {
                scale.as_f64() * libm::pow(share, -1.0 / shape)
            }
            DistributionSpec::Lognormal { median, sigma } => {
                median.as_f64() * libm::exp(sigma * normal::exceeded_by(share))
            }
            DistributionSpec::Normal { mean, deviation } => {
                // The distribution is truncated at 0, so `share` refers only to the positive part of the full normal distribution.
                let positive_share = normal::share_above(-mean.as_f64() / deviation.as_f64());
                let value = mean.as_f64()
                    + deviation.as_f64() * normal::exceeded_by(share * positive_share);
                value.max(0.0)
            }
            DistributionSpec::Weibull { scale, shape } => {
                scale.as_f64() * libm::pow(-libm::log(share), 1.0 / shape)
            }
            DistributionSpec::Gamma { scale, shape } => {
                // There is no closed form. Find an upper bound by doubling, and then solve numerically.
                let mut high = scale.as_f64() * (shape + 1.0);
                while self.share_above(high) > share {
                    high *= 2.0;
                }
                solve(|ns| self.share_above(ns), share, 0.0, high)
            }
            DistributionSpec::Percentiles(percentiles) => percentiles.exceeded_by(share),
            DistributionSpec::Samples(sorted) => {
                let longer = (share * sorted.len() as f64).ceil() as usize;
                sorted[sorted.len() - longer.clamp(1, sorted.len())].as_f64()
            }
            DistributionSpec::Mixture(components) => {
                // The mixture's quantile lies between the lowest and the highest quantile of its components.
                let mut low = f64::INFINITY;
                let mut high = 0.0_f64;
                for component in components {
                    let quantile = component.distribution.exceeded_by(share);
                    low = low.min(quantile);
                    high = high.max(quantile);
                }
                solve(|ns| self.share_above(ns), share, low, high)
            }
        }
    }

    /// Returns the share of values that are longer than `ns` nanoseconds: the survival function.
    fn share_above(&self, ns: f64) -> f64 {
        let all_or_none = |is_longer: bool| if is_longer { 1.0 } else { 0.0 };
        match &self.0 {
            DistributionSpec::Constant(value) => all_or_none(ns < value.as_f64()),
            DistributionSpec::Uniform { from, to } if from == to => all_or_none(ns < from.as_f64()),
            DistributionSpec::Uniform { from, to } => {
                ((to.as_f64() - ns) / (to.as_f64() - from.as_f64())).clamp(0.0, 1.0)
            }
            DistributionSpec::Exponential(mean) if mean.0.is_zero() => 0.0,
            DistributionSpec::Exponential(mean) => libm::exp(-ns / mean.as_f64()),
            DistributionSpec::Pareto { scale, .. } if ns <= scale.as_f64() => 1.0,
            DistributionSpec::Pareto { scale, shape } => libm::pow(scale.as_f64() / ns, *shape),
            DistributionSpec::Lognormal { median, sigma } => {
                normal::share_above(libm::log(ns / median.as_f64()) / sigma)
            }
            DistributionSpec::Normal { mean, deviation } => {
                // The distribution is truncated at 0, so the tail is relative to the positive part.
                let untruncated =
                    |ns| normal::share_above((ns - mean.as_f64()) / deviation.as_f64());
                untruncated(ns) / untruncated(0.0)
            }
            DistributionSpec::Weibull { scale, shape } => {
                libm::exp(-libm::pow(ns / scale.as_f64(), *shape))
            }
            DistributionSpec::Gamma { scale, shape } => {
                gamma::share_above(*shape, ns / scale.as_f64())
            }
            DistributionSpec::Percentiles(percentiles) => percentiles.share_above(ns),
            DistributionSpec::Samples(sorted) => {
                let shorter = sorted.partition_point(|sample| sample.as_f64() <= ns);
                1.0 - shorter as f64 / sorted.len() as f64
            }
            DistributionSpec::Mixture(components) => components
                .iter()
                .map(|component| component.weight * component.distribution.share_above(ns))
                .sum(),
        }
    }

    /// Returns the probability that a value is at most `time`.
    #[must_use]
    pub fn cdf(&self, time: Duration) -> f64 {
        1.0 - self.share_above(Span(time).as_f64())
    }

    /// Returns the `p`-quantile; `p` is at least 0 and below 1.
    #[must_use]
    pub fn quantile(&self, p: f64) -> Duration {
        duration(self.exceeded_by(1.0 - p))
    }

    /// Returns the highest given percentile (0 to 100) and its time, or `None` if the distribution is not given by
    /// percentiles. Values beyond it are extrapolated.
    #[must_use]
    pub fn highest_percentile(&self) -> Option<(f64, Span)> {
        match &self.0 {
            DistributionSpec::Percentiles(percentiles) => Some(percentiles.highest()),
            _ => None,
        }
    }

    /// Returns the distribution with every value multiplied by `factor`.
    #[must_use]
    pub fn scaled(&self, factor: f64) -> Self {
        let scale_span = |span: &mut Span| *span = span.scaled(factor);
        let mut spec = self.0.clone();
        match &mut spec {
            DistributionSpec::Constant(span)
            | DistributionSpec::Exponential(span)
            | DistributionSpec::Pareto { scale: span, .. }
            | DistributionSpec::Lognormal { median: span, .. }
            | DistributionSpec::Weibull { scale: span, .. }
            | DistributionSpec::Gamma { scale: span, .. } => scale_span(span),
            DistributionSpec::Uniform { from, to } => [from, to].into_iter().for_each(scale_span),
            DistributionSpec::Normal { mean, deviation } => {
                scale_span(mean);
                scale_span(deviation);
            }
            DistributionSpec::Percentiles(percentiles) => *percentiles = percentiles.scaled(factor),
            DistributionSpec::Samples(samples) => samples.iter_mut().for_each(scale_span),
            DistributionSpec::Mixture(components) => {
                for component in components {
                    component.distribution = component.distribution.scaled(factor);
                }
            }
        }
        Self(spec)
    }
}

impl Distribution {
    /// Describes the distribution for a reader who does not know the notation of plans, such as "10ms on average (exponential)".
    #[must_use]
    pub fn in_words(&self) -> String {
        match &self.0 {
            DistributionSpec::Uniform { from, to } => format!("{from} to {to} (uniform)"),
            DistributionSpec::Exponential(mean) => format!("{mean} on average (exponential)"),
            DistributionSpec::Lognormal { median, sigma } => {
                format!("{median} at the median (lognormal, σ = {sigma})")
            }
            DistributionSpec::Normal { mean, deviation } => {
                format!("{mean} ± {deviation} (normal)")
            }
            DistributionSpec::Mixture(components) if components.len() <= MAX_NAMED_COMPONENTS => {
                format!("the mixture {self}")
            }
            DistributionSpec::Mixture(components) => {
                format!("a mixture of {} distributions", components.len())
            }
            DistributionSpec::Pareto { scale, shape } => {
                format!("{scale} or more (Pareto, shape {shape})")
            }
            DistributionSpec::Weibull { scale, shape } => {
                format!("a random time (Weibull, scale {scale}, shape {shape})")
            }
            DistributionSpec::Gamma { scale, shape } => {
                format!("a random time (gamma, scale {scale}, shape {shape})")
            }
            DistributionSpec::Percentiles(percentiles) => format!("a random time ({percentiles})"),
            DistributionSpec::Samples(sorted) => {
                let (shortest, longest) = (sorted[0], sorted[sorted.len() - 1]);
                format!("{shortest} to {longest} ({} samples)", sorted.len())
            }
            DistributionSpec::Constant(time) => time.to_string(),
        }
    }
}

impl fmt::Display for Distribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            DistributionSpec::Constant(value) => value.fmt(f),
            DistributionSpec::Uniform { from, to } => write!(f, "uniform({from}, {to})"),
            DistributionSpec::Exponential(mean) => write!(f, "exponential({mean})"),
            DistributionSpec::Pareto { scale, shape } => write!(f, "pareto({scale}, {shape})"),
            DistributionSpec::Lognormal { median, sigma } => {
                write!(f, "lognormal({median}, {sigma})")
            }
            DistributionSpec::Normal { mean, deviation } => {
                write!(f, "normal({mean}, {deviation})")
            }
            DistributionSpec::Weibull { scale, shape } => write!(f, "weibull({scale}, {shape})"),
            DistributionSpec::Gamma { scale, shape } => write!(f, "gamma({scale}, {shape})"),
            DistributionSpec::Percentiles(percentiles) => write!(f, "percentiles({percentiles})"),
            DistributionSpec::Samples(sorted) => {
                let shortest = sorted[0];
                let longest = sorted[sorted.len() - 1];
                write!(f, "{} samples({shortest} to {longest})", sorted.len())
            }
            DistributionSpec::Mixture(components) => {
                for (index, component) in components.iter().enumerate() {
                    let plus = if index == 0 { "" } else { " + " };
                    write!(f, "{plus}{} {}", component.weight, component.distribution)?;
                }
                Ok(())
            }
        }
    }
}

impl TryFrom<DistributionSpec> for Distribution {
    type Error = OptionError;

    fn try_from(mut spec: DistributionSpec) -> Result<Self, OptionError> {
        // Serde passes on only the text of an error, so the text starts with the name of the wrong option.
        let refuse = |reason| Err(OptionError::new(reason));
        match &mut spec {
            DistributionSpec::Constant(_)
            | DistributionSpec::Exponential(_)
            | DistributionSpec::Percentiles(_) => {}
            DistributionSpec::Uniform { from, to } => {
                if from > to {
                    return refuse(format!("uniform.from is {from}, but uniform.to is {to}"));
                }
            }
            DistributionSpec::Pareto { scale, shape } => {
                check_above_zero("pareto.scale", *scale)?;
                check_parameter("pareto.shape", *shape, f64::MAX)?;
            }
            DistributionSpec::Lognormal { median, sigma } => {
                check_above_zero("lognormal.median", *median)?;
                check_parameter("lognormal.sigma", *sigma, f64::MAX)?;
            }
            DistributionSpec::Normal { deviation, .. } => {
                check_above_zero("normal.deviation", *deviation)?
            }
            DistributionSpec::Weibull { scale, shape } => {
                check_above_zero("weibull.scale", *scale)?;
                check_parameter("weibull.shape", *shape, f64::MAX)?;
            }
            DistributionSpec::Gamma { scale, shape } => {
                check_above_zero("gamma.scale", *scale)?;
                check_parameter("gamma.shape", *shape, MAX_GAMMA_SHAPE)?;
            }
            DistributionSpec::Samples(samples) => {
                if samples.is_empty() {
                    return refuse("samples has no latency; give one or more".to_owned());
                }
                samples.sort_unstable();
            }
            DistributionSpec::Mixture(components) => {
                let mut weights = components
                    .iter()
                    .map(|component| component.weight)
                    .enumerate();
                if let Some((i, weight)) = weights.find(|(_, weight)| !(0.0..=1.0).contains(weight))
                {
                    return refuse(format!(
                        "mixture[{i}].weight is {weight}, but must be from 0 to 1"
                    ));
                }
                let sum: f64 = components.iter().map(|component| component.weight).sum();
                if (sum - 1.0).abs() > 1e-6 {
                    return refuse(format!(
                        "mixture has weights that sum to {}, but must sum to 1",
                        (sum * 1e9).round() / 1e9
                    ));
                }
            }
        }
        Ok(Self(spec))
    }
}

/// Checks that the duration in the option `name` is above 0.
fn check_above_zero(name: &str, span: Span) -> Result<(), OptionError> {
    if span.0.is_zero() {
        return Err(OptionError::new(format!(
            "{name} is 0s, but must be above 0"
        )));
    }
    Ok(())
}

/// Checks that the number in the option `name` is above 0 and at most `max`. A `max` of `f64::MAX` means no upper limit.
fn check_parameter(name: &str, number: f64, max: f64) -> Result<(), OptionError> {
    if number > 0.0 && number <= max {
        return Ok(());
    }
    let limit = if max < f64::MAX {
        format!(" and at most {max}")
    } else {
        String::new()
    };
    Err(OptionError::new(format!(
        "{name} is {number}, but must be above 0{limit}"
    )))
}

impl From<Distribution> for DistributionSpec {
    fn from(distribution: Distribution) -> Self {
        distribution.0
    }
}

/// Converts nanoseconds to a duration. The fraction is dropped, and values beyond 584 years are capped.
fn duration(ns: f64) -> Duration {
    Duration::from_nanos(ns as u64)
}

/// The largest shape that a gamma distribution may have. Above it, the distribution is nearly normal, and slow to compute.
const MAX_GAMMA_SHAPE: f64 = 1_000.0;
/// A description names the components of a mixture that has at most this many.
const MAX_NAMED_COMPONENTS: usize = 3;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::draw::LaneSeed;
    use rand_distr::{Exp, LogNormal, Normal, Pareto, Uniform, Weibull};
    use rand_xoshiro::Xoshiro256PlusPlus;
    use rand_xoshiro::rand_core::SeedableRng as _;
    use serde_json::{Value, json};
    use tidemark_core::event::Direction;
    use tidemark_core::id::NodeId;

    fn samples(distribution: &Distribution, count: u64) -> Vec<Duration> {
        let from = NodeId::node(1);
        let to = NodeId::node(2);
        let lane = LaneSeed::new(1, "ks", from, to, "Store", Direction::Request);
        let mut samples: Vec<_> = (0..count)
            .map(|k| distribution.sample(&mut MessageRng::new(lane, k)))
            .collect();
        samples.sort_unstable();
        samples
    }

    fn kolmogorov_smirnov(distribution: &Distribution, sorted: &[Duration]) -> f64 {
        let n = sorted.len() as f64;
        let distance = |(i, x): (usize, &Duration)| {
            let theory = distribution.cdf(*x);
            (theory - i as f64 / n)
                .abs()
                .max(((i + 1) as f64 / n - theory).abs())
        };
        sorted.iter().enumerate().map(distance).fold(0.0, f64::max)
    }

    fn read(value: &Value) -> Distribution {
        serde_json::from_value(value.clone()).unwrap_or_else(|error| panic!("{value}: {error}"))
    }

    fn linkedin_ssd() -> Value {
        json!({ "mixture": [
            { "weight": 0.9122, "pareto": { "scale": "235us", "shape": 10.0 } },
            { "weight": 0.0878, "exponential": "602.41us" },
        ] })
    }

    fn forms() -> [Value; 12] {
        [
            json!({ "lognormal": { "median": "2ms", "sigma": 0.8 } }),
            json!({ "normal": { "mean": "2ms", "deviation": "1.5ms" } }),
            json!({ "weibull": { "scale": "3ms", "shape": 0.7 } }),
            json!({ "gamma": { "scale": "1ms", "shape": 0.6 } }),
            json!({ "gamma": { "scale": "1ms", "shape": 3.5 } }),
            json!({ "percentiles": { "p50": "1ms", "p99": "20ms" } }),
            json!({ "percentiles": { "p50": "1ms", "p90": "2ms", "p99.9": "50ms" } }),
            json!({ "uniform": { "from": "1ms", "to": "3ms" } }),
            json!({ "exponential": "5ms" }),
            json!({ "pareto": { "scale": "1.05ms", "shape": 1.51 } }),
            linkedin_ssd(),
            json!({ "mixture": [
                { "weight": 0.38, "pareto": { "scale": "1.05ms", "shape": 1.51 } },
                { "weight": 0.62, "exponential": "5.46ms" },
            ] }),
        ]
    }

    #[test]
    fn samples_follow_their_law() {
        for form in forms() {
            let distribution = read(&form);
            let distance = kolmogorov_smirnov(&distribution, &samples(&distribution, 100_000));
            assert!(
                distance < 0.006,
                "{form}: Kolmogorov-Smirnov distance {distance}"
            );
        }
    }

    /// Draws 50,000 times with `rand_distr`, in milliseconds, and sorts them. Negative values are drawn again, as a plan's `normal` says.
    fn library_samples(law: impl rand_distr::Distribution<f64>) -> Vec<Duration> {
        let drawn = law.sample_iter(Xoshiro256PlusPlus::seed_from_u64(1));
        let times = drawn.filter(|ms| *ms >= 0.0).map(|ms| duration(ms * 1e6));
        let mut sorted: Vec<_> = times.take(50_000).collect();
        sorted.sort_unstable();
        sorted
    }

    /// If this fails, a sampler that works by inversion draws from another distribution than the library's of the same name.
    #[test]
    fn inversion_gives_the_distributions_of_the_library() {
        for (form, theirs) in [
            (
                json!({ "uniform": { "from": "1ms", "to": "3ms" } }),
                library_samples(Uniform::new(1.0, 3.0).unwrap()),
            ),
            (
                json!({ "exponential": "5ms" }),
                library_samples(Exp::new(0.2).unwrap()),
            ),
            (
                json!({ "pareto": { "scale": "1.05ms", "shape": 1.51 } }),
                library_samples(Pareto::new(1.05, 1.51).unwrap()),
            ),
            (
                json!({ "lognormal": { "median": "2ms", "sigma": 0.8 } }),
                library_samples(LogNormal::new(libm::log(2.0), 0.8).unwrap()),
            ),
            (
                json!({ "normal": { "mean": "2ms", "deviation": "1.5ms" } }),
                library_samples(Normal::new(2.0, 1.5).unwrap()),
            ),
            (
                json!({ "weibull": { "scale": "3ms", "shape": 0.7 } }),
                library_samples(Weibull::new(3.0, 0.7).unwrap()),
            ),
        ] {
            let ours = samples(&read(&form), theirs.len() as u64);
            let gap_at = |(rank, time): (usize, &Duration)| {
                rank.abs_diff(theirs.partition_point(|their_time| their_time < time))
            };
            let widest_gap = ours.iter().enumerate().map(gap_at).max().unwrap();
            // Two samples of one distribution exceed this Kolmogorov-Smirnov distance once in 10,000 trials.
            let distance = widest_gap as f64 / ours.len() as f64;
            assert!(distance < 0.014, "{form}: distance {distance}");
        }
    }

    /// If this fails, a report's set-up does not say which distributions a mixture has, or lists dozens of them.
    #[test]
    fn a_short_mixture_is_described_by_its_components() {
        assert_eq!(
            read(&linkedin_ssd()).in_words(),
            "the mixture 0.9122 pareto(235us, 10) + 0.0878 exponential(602.41us)"
        );
        let components = vec![json!({ "weight": 0.25, "constant": "1ms" }); 4];
        let long = read(&json!({ "mixture": components }));
        assert_eq!(long.in_words(), "a mixture of 4 distributions");
    }

    #[test]
    fn quantiles_agree_with_samples() {
        for form in forms() {
            let distribution = read(&form);
            let sorted = samples(&distribution, 100_000);
            for p in [0.1, 0.5, 0.9] {
                let theory = distribution.quantile(p);
                let seen = sorted[(p * 1e5) as usize];
                let ratio = seen.as_secs_f64() / theory.as_secs_f64();
                assert!(
                    (ratio - 1.0).abs() < 0.05,
                    "{form}: {p}-quantile {seen:?}, not {theory:?}"
                );
            }
        }
    }

    /// If this fails, a parameter does not mean what its description says. The expected means and 90th percentiles come from
    /// closed forms or, for the truncated normal, from integration.
    #[test]
    fn parameters_mean_what_they_say() {
        for (form, mean, exceeded) in [
            // 2 exp(0.8² / 2), and 2 exp(0.8 · 1.281552)
            (
                json!({ "lognormal": { "median": "2ms", "sigma": 0.8 } }),
                2.754_256,
                5.575_536,
            ),
            // 3 Γ(1 + 1 / 0.7), and 3 (ln 10)^(1 / 0.7)
            (
                json!({ "weibull": { "scale": "3ms", "shape": 0.7 } }),
                3.797_471,
                9.875_799,
            ),
            // For two exponentials: (1 + x) exp(-x) = 0.1
            (
                json!({ "gamma": { "scale": "1ms", "shape": 2.0 } }),
                2.0,
                3.889_720,
            ),
            (
                json!({ "normal": { "mean": "2ms", "deviation": "1.5ms" } }),
                2.270_707,
                4.003_044,
            ),
            // sigma = ln 20 / 2.326348: exp(sigma² / 2), and exp(1.281552 sigma)
            (
                json!({ "percentiles": { "p50": "1ms", "p99": "20ms" } }),
                2.291_342,
                5.208_572,
            ),
        ] {
            let distribution = read(&form);
            let sum: Duration = samples(&distribution, 400_000).iter().sum();
            let actual = sum.as_secs_f64() * 1e3 / 400_000.0;
            assert!(
                (actual / mean - 1.0).abs() < 0.015,
                "{form}: mean {actual}, not {mean}"
            );
            let actual = distribution.exceeded_by(0.1) / 1e6;
            assert!(
                (actual / exceeded - 1.0).abs() < 1e-5,
                "{form}: {actual}, not {exceeded}"
            );
        }
    }

    /// If this fails, a distribution does not have the percentiles that it was given.
    #[test]
    fn every_given_percentile_is_kept() {
        let given = json!({ "p50": "1ms", "p90": "2ms", "p99": "9ms", "p99.9": "50ms" });
        let distribution = read(&json!({ "percentiles": given }));
        for (p, ms) in [(0.5, 1.0), (0.9, 2.0), (0.99, 9.0), (0.999, 50.0)] {
            let actual = distribution.exceeded_by(1.0 - p) / 1e6;
            assert!((actual / ms - 1.0).abs() < 1e-6, "{p}: {actual}");
        }
        let highest = distribution.highest_percentile().unwrap();
        assert_eq!(highest, (99.9, "50ms".parse().unwrap()));
    }

    #[test]
    fn measured_samples_are_drawn_as_they_are() {
        let measured = read(&json!({ "samples": ["3ms", "1ms", "1ms", "9ms"] }));
        let seen = samples(&measured, 10_000);
        let count = |ms| {
            seen.iter()
                .filter(|sample| **sample == Duration::from_millis(ms))
                .count()
        };
        assert_eq!(count(1) + count(3) + count(9), 10_000);
        assert!(count(1).abs_diff(5_000) < 200, "{}", count(1));
        assert!(count(9).abs_diff(2_500) < 200, "{}", count(9));
        assert_eq!(measured.to_string(), "4 samples(1ms to 9ms)");
    }

    #[test]
    fn a_scaled_distribution_is_the_same_draw_made_longer() {
        for form in forms() {
            let distribution = read(&form);
            let short = samples(&distribution, 1000);
            let long = samples(&distribution.scaled(10.0), 1000);
            for (short, long) in short.into_iter().zip(long) {
                let off = long.as_nanos().abs_diff(short.as_nanos() * 10);
                assert!(off <= 20, "{form}: {short:?} became {long:?}");
            }
        }
    }

    #[test]
    fn every_form_is_read_as_it_is_written() {
        for form in forms().into_iter().chain([json!({ "constant": "2ms" })]) {
            let distribution = read(&form);
            assert_eq!(serde_json::to_value(&distribution).unwrap(), form);
        }
        assert_eq!(
            samples(&read(&json!({ "constant": "2ms" })), 2),
            [Duration::from_millis(2); 2]
        );
    }

    #[test]
    fn what_is_no_distribution_is_refused_by_name() {
        for (form, part) in [
            (
                json!({ "poisson": "5ms" }),
                "expected one of `constant`, `uniform`",
            ),
            (
                json!({ "uniform": { "from": "3ms", "to": "1ms" } }),
                "uniform.from is 3ms",
            ),
            (
                json!({ "uniform": { "from": "3ms", "to": "4ms", "by": 1 } }),
                "by",
            ),
            (
                json!({ "pareto": { "scale": "0s", "shape": 1.0 } }),
                "pareto.scale",
            ),
            (
                json!({ "pareto": { "scale": "1s", "shape": 0.0 } }),
                "pareto.shape is 0",
            ),
            (
                json!({ "gamma": { "scale": "1ms", "shape": 1001.0 } }),
                "gamma.shape is 1001, but must be above 0 and at most 1000",
            ),
            (
                json!({ "normal": { "mean": "1ms", "deviation": "0s" } }),
                "normal.deviation is 0s",
            ),
            (json!({ "samples": [] }), "samples has no latency"),
            (
                json!({ "percentiles": { "p99": "1ms" } }),
                "give two or more",
            ),
            (
                json!({ "percentiles": { "p50": "2ms", "p99": "1ms" } }),
                "p99 is 1ms, but p50 is 2ms",
            ),
            (
                json!({ "percentiles": { "p50": "2ms", "p100": "9ms" } }),
                "\"p100\" is not a percentile",
            ),
            (
                json!({ "percentiles": { "p50": "0s", "p99": "9ms" } }),
                "p50 is 0s",
            ),
            (json!({ "mixture": [] }), "sum to"),
            (
                json!({ "mixture": [{ "weight": 0.5, "constant": "1ms" }] }),
                "sum to 0.5",
            ),
            (
                json!({ "mixture": [{ "weight": 2.0, "constant": "1ms" }] }),
                "mixture[0].weight is 2",
            ),
            (
                json!({ "mixture": [{ "weight": 1.0, "constant": "1ms", "exponential": "1ms" }] }),
                "exponential",
            ),
        ] {
            let error = serde_json::from_value::<Distribution>(form.clone())
                .expect_err("refused")
                .to_string();
            assert!(error.contains(part), "{form}: {error}");
        }
    }
}
