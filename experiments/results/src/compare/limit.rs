//! Limits on how much a figure may change between results: `stale > +1pt`, `availability < -0.5pt`, `read latency p99 >
//! +10%`.

use super::Comparison;
use std::fmt;
use std::str::FromStr;
use tidemark_metrics::figure;
use tidemark_metrics::figure::Unit;
use tidemark_metrics::oracle::Verdict;
use tidemark_plan::{MetricName, change};
use tidemark_report::claims::property;
use tidemark_sweep::precision::Tolerance;
use tidemark_sweep::{Difference, words};
use tidemark_verdict::{Chances, Claim, NotJudgedReason, ReasonKind, Status};

/// A change that fails a comparison.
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

/// A limit beside the change that was measured.
pub struct LimitResult<'a> {
    limit: &'a RegressionLimit,
    title: &'a str,
    change: &'a Difference,
    /// Whether the change is within the limit.
    pub verdict: Verdict,
}

impl RegressionLimit {
    /// The name of the limited figure.
    #[must_use]
    pub fn figure(&self) -> &String {
        &self.figure
    }

    /// Checks the limit for each result but the first, cell by cell.
    pub fn check<'a>(
        &'a self,
        comparison: &'a Comparison,
    ) -> impl Iterator<Item = LimitResult<'a>> {
        comparison.cells.iter().flat_map(move |cell| {
            let changes = cell.differences.iter();
            let changes = changes.filter(|found| found.difference.metric == self.figure);
            changes.map(move |change| LimitResult {
                limit: self,
                title: &cell.facts.plan,
                change,
                verdict: self.judge(change),
            })
        })
    }

    /// The limit as a claim about this change, or about one that is not known.
    pub(super) fn claim(&self, change: Result<(&Difference, Chances), NotJudgedReason>) -> Claim {
        let status = change.map_or_else(Status::NotJudged, |(change, chances)| {
            let told = self.describe(change);
            match self.judge(change) {
                Verdict::Holds => Status::held(told, chances),
                Verdict::Fails => Status::broken(told),
                Verdict::Unknown if change.difference.value.is_none() => {
                    Status::NotJudged(no_value())
                }
                Verdict::Unknown => {
                    let cause = format!("the change may be on either side of the limit: {told}");
                    Status::not_judged(ReasonKind::TooUncertain, cause, "run both with more seeds")
                }
            }
        });
        Claim::new(&self.text, property(&self.figure, false), status)
    }

    fn describe(&self, change: &Difference) -> String {
        let about =
            figure::FigureDefinition::named(&self.figure).map_or_else(String::new, |it| it.about());
        match self.bound {
            LimitKind::Difference(_) => {
                format!("{about} {}", words::difference(&change.difference))
            }
            LimitKind::Ratio(_) => words::phrase(change),
        }
    }

    /// A change fails if its whole 95% interval is beyond the limit, and passes if none of it is.
    fn judge(&self, change: &Difference) -> Verdict {
        let (change, bound) = match (self.bound, &change.ratio) {
            (LimitKind::Difference(bound), _) => (&change.difference, bound),
            (LimitKind::Ratio(bound), Some(ratio)) => (ratio, bound),
            // Both figures are 0. No number of runs could show more.
            (LimitKind::Ratio(_), None) if change.difference.value == Some(0.0) => {
                return Verdict::Holds;
            }
            // One of the two figures is 0, so there is no ratio: any change exceeds any percentage.
            (LimitKind::Ratio(_), None) => (&change.difference, 0.0),
        };
        let Some((low, high)) = change.low.zip(change.high) else {
            return Verdict::Unknown;
        };
        let (best, worst, bound) = if self.is_upper {
            (low, high, bound)
        } else {
            (-high, -low, -bound)
        };
        match () {
            () if best > bound => Verdict::Fails,
            () if worst <= bound => Verdict::Holds,
            () => Verdict::Unknown,
        }
    }
}

impl FromStr for RegressionLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let sign = text.find(['>', '<']);
        let Some((name, bound)) = sign.map(|index| (&text[..index], text[index + 1..].trim()))
        else {
            return Err(format!("{text:?} has neither > nor <; {LIKE}"));
        };
        let figure: MetricName = name.parse()?;
        let unit = figure::FigureDefinition::named(figure.name())
            .map_or(Unit::Share, |figure| figure.unit);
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
        let bound = read().ok_or_else(|| {
            let name = figure.name();
            format!("{bound:?} is not a valid change in {name}; {LIKE}")
        })?;
        Ok(Self {
            text: text.trim().to_owned(),
            figure: figure.name().to_owned(),
            is_upper: text.contains('>'),
            bound,
        })
    }
}

impl fmt::Display for LimitResult<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mark, verdict) = match self.verdict {
            Verdict::Holds => ("✓", "is kept"),
            Verdict::Fails => ("✗", "is broken"),
            Verdict::Unknown => ("?", "cannot be judged"),
        };
        let (text, title, case) = (&self.limit.text, self.title, &self.change.case);
        write!(
            f,
            "{mark} {text} {verdict}: {title}, “{case}”: {}",
            self.limit.describe(self.change)
        )
    }
}

/// Why a limit is not judged on a figure that a result lacks.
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
    use tidemark_metrics::estimate::Estimate;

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
            ("stale < -1pt", Verdict::Holds),
            ("stale < +2.6pt", Verdict::Fails),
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
