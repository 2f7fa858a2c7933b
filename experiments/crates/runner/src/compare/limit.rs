//! Limits on how much a figure may change between results: `stale > +1pt`, `availability < -0.5pt`, `read latency p99 >
//! +10%`.

use std::collections::BTreeMap;
use std::str::FromStr;
use tidemark_metrics::definition;
use tidemark_metrics::definition::Unit;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::oracle::{Oracle, Verdict};
use tidemark_metrics::sweep::goal::{PassWithoutInterval, pass_without_interval, seeds_to_narrow};
use tidemark_metrics::sweep::precision::Tolerance;
use tidemark_metrics::sweep::{Difference, RunSummary};
use tidemark_plan_language::{MetricName, change};
use tidemark_report::claims::property;
use tidemark_report::goals::{self, DataSource, GoalRuns, MissingEvidence, more_seeds};
use tidemark_report::uncertainty::Change;
use tidemark_stats::inequality::{Bound, Inequality, Sign};
use tidemark_stats::words::{SPACE, number};
use tidemark_verdict::{Chances, Claim, Coverage, NotJudgedReason, ReasonKind, Status};

/// A limit on how much a figure may change from the first result to another. A change beyond it fails the comparison.
#[derive(Clone, Debug, PartialEq)]
pub struct RegressionLimit {
    text: String,
    figure: String,
    /// Whether a change above the bound fails, rather than one below it.
    is_upper: bool,
    bound: LimitKind,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum LimitKind {
    /// A difference in the figure's own unit; for a share, 1 percentage point is 0.01.
    Difference(f64),
    /// A multiple of the first result's figure.
    Ratio(f64),
}

/// What one of two compared results shows about the limited figure.
pub(super) struct Side<'a> {
    pub(super) measured: &'a Estimate,
    pub(super) runs: &'a BTreeMap<u64, RunSummary>,
    pub(super) coverage: &'a Coverage,
    pub(super) chances: Chances,
    pub(super) missing: MissingEvidence<'a>,
}

impl RegressionLimit {
    /// The name of the limited figure.
    #[must_use]
    pub fn figure(&self) -> &String {
        &self.figure
    }

    /// The entry for this limit in a verdict, with the status "not judged".
    pub(super) fn unjudged_claim(&self, reason: NotJudgedReason) -> Claim {
        self.claim_with(Status::NotJudged(reason))
    }

    /// Judges the limit on the change from the first result to another, and returns its entry for the verdict.
    pub(super) fn claim(&self, change: &Difference, first: &Side<'_>, other: &Side<'_>) -> Claim {
        if self.cannot_be_broken() {
            let cause = "no change of the figure could break this limit";
            let remedy = "set a tighter limit";
            return self.unjudged_claim(NotJudgedReason::new(
                ReasonKind::NoOpportunity,
                cause,
                remedy,
            ));
        }
        if let Some(status) = self.status_as_goal(change, first, other) {
            return self.claim_with(status);
        }
        let described = self.change(change).clause(first.measured, other.measured);
        let mut claim = self.claim_with(match self.judge(change) {
            Verdict::Fails => Status::broken(described),
            Verdict::Holds => {
                // The limit counts as tested only if both results had situations in which the figure could have got worse.
                let mut chances = match first.chances.gap() {
                    Some(_) => first.chances.clone(),
                    None => other.chances.clone(),
                };
                if let Some(reason) = self.doubt(change, first, other) {
                    chances.withdraw(None, reason);
                }
                Status::held(described, chances)
            }
            Verdict::Unknown if change.difference.value.is_none() => {
                Status::NotJudged(other.missing.main_reason().unwrap_or_else(no_value))
            }
            Verdict::Unknown => {
                let doubt = if self.change(change).interval().is_some() {
                    "The true change may be on either side of the limit"
                } else {
                    "These runs are too few to tell that from chance"
                };
                let cause = format!("{described}. {doubt}");
                let (estimate, bound) = self.compared(change);
                let remedy = more_seeds("both", seeds_to_narrow(estimate, bound));
                Status::not_judged(ReasonKind::TooUncertain, cause, remedy)
            }
        });
        let size = self.compared(change).0.value.unwrap_or(0.0);
        claim.judged.excess = if self.is_upper { size } else { -size };
        // The evidence of a broken limit has both values and the interval.
        let has_held = matches!(claim.status, Status::Held { .. });
        claim.judged.text = has_held.then(|| self.change(change).size());
        claim
    }

    /// Judges an upper limit when the difference between the two results is of no use. It turns the limit into a bound on the value of
    /// `other`, and checks that bound.
    ///
    /// This applies in two cases. In the first, a result has no value because the measured problem never occurred. For example, a run
    /// without stale reads has no age of stale reads. In the second, `other` lacks observations that are known to break the limit. Returns
    /// `None` in every other case.
    fn status_as_goal(
        &self,
        change: &Difference,
        first: &Side<'_>,
        other: &Side<'_>,
    ) -> Option<Status> {
        if !self.is_upper {
            return None;
        }
        let goal_from = |baseline: f64| Oracle {
            metric: self.figure.clone(),
            at_most: Some(match self.bound {
                LimitKind::Difference(bound) => baseline + bound,
                LimitKind::Ratio(bound) => baseline * bound,
            }),
            goal: true,
            ..Oracle::default()
        };
        let is_flawless = |side: &Side<'_>| {
            let pass = pass_without_interval(&goal_from(0.0), side.measured, side.runs);
            matches!(pass, Some(PassWithoutInterval::Flawless(_)))
                && side.missing.count() == Some(0)
        };
        let lacks_a_flaw =
            is_flawless(first) || first.measured.value.is_some() && is_flawless(other);
        if lacks_a_flaw && first.chances.gap().is_none() {
            let goal = goal_from(first.measured.value.unwrap_or(0.0));
            // No result can meet a bound below zero.
            if goal.at_most < Some(0.0) {
                return None;
            }
            let data = GoalRuns {
                runs: other.runs,
                source: DataSource::Seeds,
            };
            let mut checked = goal.check(Some(other.measured.clone()));
            return Some(goals::status(&mut checked, other.coverage, data));
        }

        if self.judge(change) == Verdict::Fails {
            return None;
        }
        let highest_baseline =
            first.measured.high.or(first.measured.value)? + first.missing.possible_rise();
        let evidence = other.missing.breach(&goal_from(highest_baseline))?;
        Some(Status::broken(evidence))
    }

    fn claim_with(&self, status: Status) -> Claim {
        Claim::new(&self.text, property(&self.figure, false), status).paraphrased(self.demand())
    }

    /// Says what the limit demands, such as "… must not rise by more than 10%". The limit as the user wrote it states the change that
    /// fails, which people tend to misread as the change that is allowed.
    fn demand(&self) -> String {
        let figure = definition::FigureDefinition::named(&self.figure);
        let name = figure.map_or_else(|| self.figure.clone(), |figure| figure.about());
        let unit = figure.map_or(Unit::Count, |figure| figure.unit);
        let (change, unit) = match (self.bound, unit) {
            (LimitKind::Ratio(ratio), _) => (100.0 * (ratio - 1.0), "%".to_owned()),
            (LimitKind::Difference(size), Unit::Share | Unit::Points) => {
                let is_one = number(100.0 * size.abs()) == "1";
                let plural = if is_one { "" } else { "s" };
                (100.0 * size, format!(" percentage point{plural}"))
            }
            (LimitKind::Difference(size), Unit::Milliseconds) => (size, format!("{SPACE}ms")),
            (LimitKind::Difference(size), Unit::Seconds) => (size, format!("{SPACE}s")),
            (LimitKind::Difference(size), Unit::PerMinute) => (size, " a minute".to_owned()),
            (LimitKind::Difference(size), Unit::PerSecond) => (size, " a second".to_owned()),
            (LimitKind::Difference(size), Unit::Count) => (size, String::new()),
        };
        // The user's number stays as it was typed, without the errors of floating-point arithmetic.
        let size = format!("{}{unit}", (change.abs() * 1e9).round() / 1e9);
        match (self.is_upper, change) {
            (true, 0.0) => format!("{name} must not rise"),
            (true, 0.0..) => format!("{name} must not rise by more than {size}"),
            (true, _) => format!("{name} must fall by at least {size}"),
            (false, 0.0) => format!("{name} must not fall"),
            (false, 0.0..) => format!("{name} must rise by at least {size}"),
            (false, _) => format!("{name} must not fall by more than {size}"),
        }
    }

    /// Returns the measured change in the form that suits the limit. That is a ratio if the limit is a ratio and the measured ratio is
    /// known. Otherwise it is a difference.
    fn change<'a>(&self, change: &'a Difference) -> Change<'a> {
        match (self.bound, &change.ratio) {
            (LimitKind::Ratio(_), Some(ratio)) => Change::Relative(ratio),
            (LimitKind::Ratio(_), None) | (LimitKind::Difference(_), _) => {
                Change::Absolute(&change.difference)
            }
        }
    }

    /// True if no result could break this limit, because the limit allows the largest change that the figure can have.
    fn cannot_be_broken(&self) -> bool {
        let figure = definition::FigureDefinition::named(&self.figure);
        let (lowest, highest) = figure.map_or(Unit::Count, |figure| figure.unit).bounds();
        match self.bound {
            LimitKind::Difference(bound) if self.is_upper => bound >= highest - lowest,
            LimitKind::Difference(bound) => bound <= lowest - highest,
            LimitKind::Ratio(bound) => !self.is_upper && bound <= 0.0 && lowest == 0.0,
        }
    }

    /// Says why the limit cannot be judged even though the observed figures are within it. This happens if missing observations could break
    /// the limit. Returns `None` if they could not.
    fn doubt(
        &self,
        change: &Difference,
        first: &Side<'_>,
        other: &Side<'_>,
    ) -> Option<NotJudgedReason> {
        // If both results are the same runs, they also lack the same observations.
        let difference = &change.difference;
        let is_same = [difference.low, difference.high] == [Some(0.0); 2]
            && first.missing.count().is_some()
            && first.missing.count() == other.missing.count();
        // Move each figure as far towards the limit as its missing observations allow.
        let (first_shift, other_shift) = if self.is_upper {
            (
                -first.missing.possible_fall(),
                other.missing.possible_rise(),
            )
        } else {
            (
                first.missing.possible_rise(),
                -other.missing.possible_fall(),
            )
        };
        if is_same || first_shift == 0.0 && other_shift == 0.0 {
            return None;
        }

        let mut worst = change.clone();
        map_ends(&mut worst.difference, |end| end + other_shift - first_shift);
        if let Some(ratio) = &mut worst.ratio {
            let factor = |side: &Side<'_>, shift: f64| {
                (1.0 + shift / side.measured.value.unwrap_or(0.0)).max(0.0)
            };
            map_ends(ratio, |end| {
                end * factor(other, other_shift) / factor(first, first_shift)
            });
        }
        if self.judge(&worst) == Verdict::Holds {
            return None;
        }
        let side = if other_shift == 0.0 { first } else { other };
        side.missing.main_reason()
    }

    /// Returns the estimate to compare with the limit (the difference or the ratio of the two figures), and the bound to compare it
    /// with.
    fn compared<'a>(&self, change: &'a Difference) -> (&'a Estimate, f64) {
        match (self.bound, &change.ratio) {
            (LimitKind::Difference(bound), _) => (&change.difference, bound),
            (LimitKind::Ratio(bound), Some(ratio)) => (ratio, bound),
            // One of the two figures is 0, so there is no ratio: any change exceeds any percentage.
            (LimitKind::Ratio(_), None) => (&change.difference, 0.0),
        }
    }

    /// Judges a measured change by its 95% interval. The limit fails if the whole interval is beyond it, and holds if no part is. Otherwise
    /// the verdict is unknown.
    #[must_use]
    pub fn judge(&self, change: &Difference) -> Verdict {
        // Both figures are 0. No number of runs could show more.
        let is_relative = matches!(self.bound, LimitKind::Ratio(_));
        if is_relative && change.ratio.is_none() && change.difference.value == Some(0.0) {
            return Verdict::Holds;
        }
        let ratio = change.ratio.as_ref().and_then(|ratio| ratio.value);
        let (change, limit) = self.compared(change);
        // A ratio is as precise as the two figures are, but a difference only as the larger of them.
        let size = match (change.value, ratio) {
            (Some(difference), Some(ratio)) if !is_relative => {
                difference * ratio.max(1.0) / (ratio - 1.0)
            }
            _ => limit,
        };
        let figure = definition::FigureDefinition::named(&self.figure);
        let error = figure.map_or(0.0, |figure| figure.rounding_error(size));
        // The user names the changes that fail, so one that equals the limit passes.
        let sign = Sign {
            is_upper: self.is_upper,
            is_strict: false,
        };
        let interval = change.low.zip(change.high);
        interval.map_or(Verdict::Unknown, |range| {
            Bound::new(sign, limit).allowing(error).judge(range)
        })
    }
}

impl FromStr for RegressionLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Inequality {
            figure: name,
            sign,
            bound,
        } = Inequality::parse(text)
            .filter(|limit| limit.sign.is_strict)
            .ok_or_else(|| format!("the sign of {text:?} is neither > nor <; {LIKE}"))?;
        let figure: MetricName = name.parse()?;
        let definition = definition::FigureDefinition::named(figure.name());
        let unit = definition.map_or(Unit::Share, |figure| figure.unit);
        let read = || {
            let (factor, size) = match bound.strip_prefix('+') {
                Some(size) => (1.0, size),
                None => (-1.0, bound.strip_prefix(['-', '−'])?),
            };
            Some(match change(size, unit)? {
                Tolerance::Relative(share) => LimitKind::Ratio(1.0 + factor * share),
                Tolerance::Absolute(size) => LimitKind::Difference(factor * size),
            })
        };
        let kind = read().ok_or_else(|| {
            let name = figure.name();
            format!("{bound:?} is not a valid change in {name}; {LIKE}")
        })?;
        if definition.and_then(|figure| figure.is_better_when_higher()) == Some(!sign.is_upper) {
            let (worse, right_sign) = if sign.is_upper {
                ("rises", "> +")
            } else {
                ("falls", "< -")
            };
            let size = bound.trim_start_matches(['+', '-', '−']);
            return Err(format!(
                "it would pass however far the figure {worse}; a limit names the change that fails, so write '{name} {right_sign}{size}'"
            ));
        }
        Ok(Self {
            text: text.trim().to_owned(),
            figure: figure.name().to_owned(),
            is_upper: !sign.is_upper,
            bound: kind,
        })
    }
}

/// Changes the value of an estimate and both ends of its interval.
fn map_ends(estimate: &mut Estimate, change: impl Fn(f64) -> f64) {
    for end in [&mut estimate.value, &mut estimate.low, &mut estimate.high] {
        *end = end.map(&change);
    }
}

/// The reason to give for not judging a limit if a result has no value for its figure.
pub(super) fn no_value() -> NotJudgedReason {
    let remedy =
        "check that both plans have the operations, the phase and the events that it needs";
    NotJudgedReason::new(
        ReasonKind::NoOpportunity,
        "a result has no value for the figure",
        remedy,
    )
}

const LIKE: &str = "write a limit like 'stale > +1pt', 'latency_get_ok_p99_ms > +5ms' or 'read \
    latency p99 > +10%'";

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, CI fails by chance, or lets a regression pass.
    #[test]
    fn a_limit_is_broken_if_the_whole_interval_is_beyond_it() {
        let estimate = |low: f64, high: f64| Estimate {
            metric: "stale".to_owned(),
            value: Some(f64::midpoint(low, high)),
            low: Some(low),
            high: Some(high),
            seeds: 20,
            runs: 20,
            count: 20_000,
        };
        let change = |difference, ratio| Difference {
            axis: "result".to_owned(),
            case: "b".to_owned(),
            against: "a".to_owned(),
            among: None,
            difference,
            equivalence: None,
            ratio: Some(ratio),
        };
        let found = change(estimate(0.015, 0.025), estimate(1.05, 1.25));
        for (limit, expected) in [
            ("stale > +1pt", Verdict::Fails),
            ("stale > +2pt", Verdict::Unknown),
            ("stale reads > +3pt", Verdict::Holds),
            ("stale > +30%", Verdict::Holds),
            ("stale > +4%", Verdict::Fails),
            ("availability < -1pt", Verdict::Holds),
            ("availability < +2.6pt", Verdict::Fails),
        ] {
            let limit: RegressionLimit = limit.parse().unwrap();
            assert_eq!(limit.judge(&found), expected, "{limit:?}");
        }
        // The first result's figure is 0.
        let mut new = change(estimate(0.01, 0.02), estimate(1.0, 1.0));
        new.ratio = None;
        let limit: RegressionLimit = "stale > +50%".parse().unwrap();
        assert_eq!(limit.judge(&new), Verdict::Fails);
        let unsure = Estimate {
            low: None,
            ..estimate(0.1, 0.2)
        };
        let limit: RegressionLimit = "stale > +1pt".parse().unwrap();
        assert_eq!(
            limit.judge(&change(unsure.clone(), unsure)),
            Verdict::Unknown
        );
    }

    /// If this fails, a limit that was written backwards reads like the one that the user meant.
    #[test]
    fn a_limit_says_in_words_what_it_demands() {
        for (text, words) in [
            (
                "availability < -1pt",
                "availability must not fall by more than 1 percentage point",
            ),
            (
                "availability < +0.5pt",
                "availability must rise by at least 0.5 percentage points",
            ),
            ("stale > +10%", "stale reads must not rise by more than 10%"),
            ("stale > -50%", "stale reads must fall by at least 50%"),
            (
                "read latency p99 > +5ms",
                "read latency p99 must not rise by more than 5 ms",
            ),
        ] {
            let limit: RegressionLimit = text.parse().unwrap();
            assert_eq!(limit.demand().replace(SPACE, " "), words);
        }
    }

    /// If this fails, a limit that lets every regression pass is accepted, or a sound one is refused.
    #[test]
    fn a_limit_that_points_the_wrong_way_is_refused() {
        for (text, meant) in [
            ("availability > -1pt", Some("'availability < -1pt'")),
            ("availability > +1pt", Some("'availability < -1pt'")),
            (
                "stale during faults < -1pt",
                Some("'stale during faults > +1pt'"),
            ),
            ("goodput > +10%", Some("'goodput < -10%'")),
            ("read latency p99 < +10%", Some("'read latency p99 > +10%'")),
            ("lost_writes < +1pt", Some("'lost_writes > +1pt'")),
            ("availability < -1pt", None),
            ("stale > +1pt", None),
            // This one demands an improvement.
            ("stale > -50%", None),
            ("hints_delivered < -10%", None),
        ] {
            let error = text.parse::<RegressionLimit>().err();
            assert_eq!(error.is_some(), meant.is_some(), "{text}");
            let error = error.unwrap_or_default();
            assert!(error.ends_with(meant.unwrap_or_default()), "{error}");
        }
    }

    #[test]
    fn a_limit_that_cannot_be_read_says_how_to_write_one() {
        for (text, part) in [
            ("stale +1pt", "neither > nor <"),
            ("stale > 1pt", "\"1pt\" is not a valid change in stale"),
            ("stal > +1pt", "did you mean stale?"),
            (
                "latency_get_ok_p99_ms > +5",
                "is not a valid change in latency_get_ok_p99_ms",
            ),
            ("stale > +1ms", "is not a valid change in stale"),
        ] {
            let error = text.parse::<RegressionLimit>().unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}
