//! Checks figures against a plan's oracles, which theory predicts before the run, and its goals, which the user sets.
//!
//! An oracle's value holds if the figure's 95% interval contains it. An oracle's bound holds if the whole interval satisfies it,
//! and is undecided if the interval is open. With fresh seeds, one interval
//! in twenty misses a correct value, and at least one of k oracles fails with probability 1 − 0.95^k. Plans therefore fix their
//! seeds; to double-check a verdict, use other seeds or more of them.
//!
//! A goal is met if the whole interval satisfies it, and missed if the whole interval violates it. Otherwise, or with too few
//! observations, the run cannot tell; a longer run or more seeds could.
//!
//! This module looks at the figure alone. The verdict on a goal also takes into account what the figure could not observe, and whether the
//! run had chances to miss the goal.

use crate::definition::{FigureDefinition, Unit};
use crate::estimate::Estimate;
use serde::{Deserialize, Serialize};
use tidemark_stats::inequality::{Bound, Sign, severity};
use tidemark_stats::interval::wilson;

pub use tidemark_stats::inequality::Verdict;

/// The value or the bounds that one figure should have in one cell (configuration). They are a theory's prediction or a user's goal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Oracle {
    /// The cell's label; `None` if there is only one cell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cell: Option<String>,
    /// The figure's name, as [`FigureDefinition::named`] knows it.
    pub metric: String,
    /// The expected value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<f64>,
    /// The lowest value that the figure may have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_least: Option<f64>,
    /// The highest value that the figure may have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_most: Option<f64>,
    /// Whether a figure that equals `at_least` or `at_most` is out of bounds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub strict: bool,
    /// The formula behind the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub formula: Option<String>,
    /// Whether this is expected of the control experiment: the same plan with the cause of the effect removed.
    #[serde(default)]
    pub ablated: bool,
    /// Whether this is a goal set by the user rather than a prediction of theory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub goal: bool,
}

/// The result of checking a measured figure against a theory's prediction or a user's goal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OracleResult {
    /// The expectation.
    pub oracle: Oracle,
    /// The measured figure.
    pub measured: Estimate,
    /// Whether the figure meets the expectation.
    pub verdict: Verdict,
}

impl OracleResult {
    /// How far the measured value is beyond its bounds. Negative if it is within them.
    #[must_use]
    pub fn excess(&self) -> f64 {
        let value = self.measured.value;
        let above = (value.zip(self.oracle.at_most)).map(|(value, max)| value - max);
        let below = (value.zip(self.oracle.at_least)).map(|(value, min)| min - value);
        above.into_iter().chain(below).fold(f64::MIN, f64::max)
    }
}

impl Oracle {
    /// Checks a measured figure and its confidence interval against this prediction or goal.
    #[must_use]
    pub fn judge(&self, measured: &Estimate) -> Verdict {
        let Some(figure) = measured.value else {
            return Verdict::Unknown;
        };
        // No number of runs bounds a maximum from above, so it is judged as it was seen.
        let definition = FigureDefinition::named(&self.metric);
        let is_maximum = definition.is_some_and(|definition| definition.percentile() == Some(1.0));
        let unit = definition.map_or(Unit::Count, |definition| definition.unit);
        let interval = if is_maximum {
            None
        } else {
            measured.low.zip(measured.high)
        };
        let range = interval.unwrap_or((figure, figure));

        if !self.goal
            && let Some(expected) = self.value
        {
            let is_possible = |sign| self.bound(sign, expected).judge(range) != Verdict::Fails;
            return if is_possible(Sign::AT_LEAST) && is_possible(Sign::AT_MOST) {
                Verdict::Holds
            } else if interval.is_none() {
                // Without an interval, the difference may be noise.
                Verdict::Unknown
            } else {
                Verdict::Fails
            };
        }

        // No interval can prove "never" or "always", so a goal at the very edge of the unit's range is compared with the figure itself.
        let (unit_min, unit_max) = unit.bounds();
        let is_at_edge = |bound: &Bound| {
            let edge = if bound.sign.is_upper {
                unit_min
            } else {
                unit_max
            };
            self.goal && bound.limit == edge
        };
        let judge = |bound: Bound| match is_at_edge(&bound) {
            true => bound.judge((figure, figure)),
            false => bound.judge(range),
        };
        let verdict = self.bounds().map(judge).max_by_key(severity);

        // One case refutes "never" or "always", however few the observations are.
        let mut edges = self.bounds().filter(is_at_edge);
        let is_refuted = unit == Unit::Share && edges.any(|bound| !bound.holds(figure));
        match verdict.unwrap_or(Verdict::Holds) {
            _ if self.goal && self.is_thin(measured) && !is_refuted => Verdict::Unknown,
            Verdict::Unknown if !self.goal && range.1.is_finite() => Verdict::Fails,
            verdict => verdict,
        }
    }

    /// The lower and the upper bound, as far as they are set.
    pub fn bounds(&self) -> impl Iterator<Item = Bound> {
        let sign = |is_upper| Sign {
            is_upper,
            is_strict: self.strict,
        };
        let limits = [(sign(false), self.at_least), (sign(true), self.at_most)];
        (limits.into_iter()).filter_map(|(sign, limit)| Some(self.bound(sign, limit?)))
    }

    /// A bound on this figure. A value that may have equalled the limit before it was rounded counts as equal to it.
    fn bound(&self, sign: Sign, limit: f64) -> Bound {
        let figure = FigureDefinition::named(&self.metric);
        Bound::new(sign, limit).allowing(figure.map_or(0.0, |figure| figure.rounding_error(limit)))
    }

    /// True if the expected bound is "at most 0" or "at least 1". For a share, that means "never" or "always", so one exception breaks it.
    pub fn forbids_exceptions(&self) -> bool {
        self.at_most == Some(0.0) || self.at_least == Some(1.0)
    }

    /// Whether there are too few observations to judge a goal.
    pub fn is_thin(&self, measured: &Estimate) -> bool {
        FigureDefinition::named(&self.metric).is_some_and(|metric| metric.is_thin(measured.count))
    }

    /// Judges whether a measured figure meets this expectation, and returns the verdict together with both. `measured` is `None` if the
    /// figure is missing.
    pub fn check(&self, measured: Option<Estimate>) -> OracleResult {
        let mut measured = measured.unwrap_or_else(|| Estimate {
            metric: self.metric.clone(),
            value: None,
            low: None,
            high: None,
            seeds: 0,
            runs: 0,
            count: 0,
        });
        let is_share =
            FigureDefinition::named(&self.metric).is_some_and(|metric| metric.unit == Unit::Share);
        if self.goal && is_share && measured.low == measured.high {
            // One seed gives no interval. Wilson's interval takes the number of observations into account.
            let interval = measured
                .value
                .map(|share| wilson(share, measured.count as f64));
            (measured.low, measured.high) = interval.unzip();
        }
        OracleResult {
            verdict: self.judge(&measured),
            oracle: self.clone(),
            measured,
        }
    }
}

/// The back-end's name in the results of `tidemark measure`.
pub const RUNNING: &str = "running";
/// The words in a cell's label that mark an ablation: the same plan without the cause of the effect.
pub const WITHOUT_CAUSE: &str = "(cause removed)";

#[cfg(test)]
mod tests {
    use super::*;

    fn oracle(value: Option<f64>, at_least: Option<f64>, at_most: Option<f64>) -> Oracle {
        Oracle {
            cell: Some("spread · no fault".to_owned()),
            metric: "stale".to_owned(),
            value,
            at_least,
            at_most,
            ..Oracle::default()
        }
    }

    fn estimate(value: f64, interval: Option<(f64, f64)>) -> Estimate {
        Estimate {
            metric: "stale".to_owned(),
            value: Some(value),
            low: interval.map(|(low, _)| low),
            high: interval.map(|(_, high)| high),
            seeds: 3,
            runs: 3,
            count: 300,
        }
    }

    #[test]
    fn one_case_among_few_refutes_never_and_always_but_proves_neither() {
        for (at_least, at_most, share, expected) in [
            (None, Some(0.0), 0.1, Verdict::Fails),
            (None, Some(0.0), 0.0, Verdict::Unknown),
            (None, Some(0.01), 0.1, Verdict::Unknown),
            (Some(1.0), None, 0.9, Verdict::Fails),
            (Some(1.0), None, 1.0, Verdict::Unknown),
        ] {
            let mut goal = oracle(None, at_least, at_most);
            goal.goal = true;
            let mut few = estimate(share, None);
            few.count = 10;
            assert_eq!(goal.check(Some(few)).verdict, expected, "{share}");
        }
    }

    #[test]
    fn a_value_holds_within_the_interval_and_nowhere_else() {
        use Verdict::{Fails, Holds, Unknown};
        let measured = estimate(0.5, Some((0.4, 0.6)));
        for (value, verdict) in [(0.4, Holds), (0.6, Holds), (0.39, Fails), (0.61, Fails)] {
            assert_eq!(oracle(Some(value), None, None).judge(&measured), verdict);
        }
        let agreed = estimate(0.3, Some((0.1 + 0.2, 0.1 + 0.2)));
        assert_eq!(oracle(Some(0.3), None, None).judge(&agreed), Holds);
        assert_eq!(oracle(Some(0.300_1), None, None).judge(&agreed), Fails);
        let alone = estimate(0.5, None);
        assert_eq!(oracle(Some(0.5), None, None).judge(&alone), Holds);
        assert_eq!(oracle(Some(0.4), None, None).judge(&alone), Unknown);
    }

    #[test]
    fn a_bound_holds_for_the_whole_interval() {
        use Verdict::{Fails, Holds, Unknown};
        let measured = estimate(0.5, Some((0.4, 0.6)));
        let check = |at_least, at_most, verdict| {
            assert_eq!(oracle(None, at_least, at_most).judge(&measured), verdict);
        };
        check(Some(0.4), None, Holds);
        check(Some(0.45), None, Fails);
        check(None, Some(0.6), Holds);
        check(None, Some(0.55), Fails);
        check(Some(0.3), Some(0.7), Holds);
        check(Some(0.3), Some(0.5), Fails);
        let nothing = Estimate {
            value: None,
            ..estimate(0.0, None)
        };
        assert_eq!(oracle(None, Some(0.0), None).judge(&nothing), Unknown);
    }

    #[test]
    fn a_goal_is_met_or_missed_only_by_the_whole_interval() {
        use Verdict::{Fails, Holds, Unknown};
        let measured = estimate(0.5, Some((0.4, 0.6)));
        let check = |at_least, at_most, measured: &Estimate, verdict| {
            let goal = Oracle {
                goal: true,
                ..oracle(None, at_least, at_most)
            };
            assert_eq!(goal.judge(measured), verdict, "{goal:?}");
        };
        check(None, Some(0.6), &measured, Holds);
        check(None, Some(0.55), &measured, Unknown);
        check(None, Some(0.45), &measured, Unknown);
        check(None, Some(0.39), &measured, Fails);
        check(Some(0.4), None, &measured, Holds);
        check(Some(0.61), None, &measured, Fails);
        check(Some(0.3), Some(0.35), &measured, Fails);
        check(Some(0.7), Some(0.8), &measured, Fails);
        check(Some(0.45), Some(0.55), &measured, Unknown);
        check(None, Some(0.39), &estimate(0.5, None), Fails);
        // "Never" and "always" cannot be proved, only refuted.
        check(None, Some(0.0), &estimate(0.0, Some((0.0, 0.01))), Holds);
        check(None, Some(0.0), &estimate(0.01, Some((0.0, 0.02))), Fails);
        check(Some(1.0), None, &estimate(1.0, Some((0.99, 1.0))), Holds);
        // 29 reads are too few to judge a share.
        let thin = Estimate {
            count: 29,
            ..estimate(0.0, Some((0.0, 0.0)))
        };
        check(None, Some(0.1), &thin, Unknown);
        // 99 operations are too few for a 99th percentile.
        let latency = |count, verdict| {
            let goal = Oracle {
                goal: true,
                metric: "latency_get_ok_p99_ms".to_owned(),
                at_most: Some(20.0),
                ..Oracle::default()
            };
            let measured = Estimate {
                count,
                ..estimate(7.0, None)
            };
            assert_eq!(goal.judge(&measured), verdict, "{count}");
        };
        latency(99, Unknown);
        latency(100, Holds);
    }
}
