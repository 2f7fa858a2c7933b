//! Goals and what theory expects, next to what was measured, for the terminal.

use super::ended;
use crate::claims::of_goals;
use crate::goals::{DataSource, GoalRuns};
use crate::style::{BOLD, COLUMNS, ColourMode, DIM, YELLOW, clipped};
use std::collections::BTreeMap;
use tidemark_metrics::oracle::{OracleResult, Verdict, WITHOUT_CAUSE};
use tidemark_sweep::words::{estimate, expected, verdict_of};
use tidemark_verdict::{ClaimEntry, Outcome};

/// Returns the lines of each goal, then two for each oracle of theory; nothing if there are none.
#[must_use]
pub fn oracles(checked: &[OracleResult], style: ColourMode) -> String {
    let mut goals = tidemark_verdict::Verdict::default();
    let data = GoalRuns {
        runs: &BTreeMap::new(),
        source: DataSource::Seeds,
    };
    for one in checked {
        let cell = one.oracle.cell.as_deref().unwrap_or_default();
        goals.include(
            cell,
            of_goals(
                crate::coverage::of_estimates(),
                [&mut one.clone()],
                data,
                &[],
            ),
        );
    }
    claims(&goals, |_| true, style) + &theory(checked, style)
}

/// Formats the claims that were broken or not judged, which a summary shows before its figures.
#[must_use]
pub fn open_claims(verdict: &tidemark_verdict::Verdict, style: ColourMode) -> String {
    claims(verdict, |claim| claim.outcome() != Outcome::Held, style)
}

/// Formats the claims that held, which a summary shows after its figures.
#[must_use]
pub fn held_claims(verdict: &tidemark_verdict::Verdict, style: ColourMode) -> String {
    claims(verdict, |claim| claim.outcome() == Outcome::Held, style)
}

/// Formats the claims of a verdict that `is_shown` accepts. They are grouped by topic, with an empty line before each group.
#[must_use]
pub fn claims(
    verdict: &tidemark_verdict::Verdict,
    is_shown: impl Fn(&ClaimEntry) -> bool,
    style: ColourMode,
) -> String {
    let painted = |line: String| match line.chars().next() {
        Some('✗' | '?') => style.paint(YELLOW, &line),
        Some('✓' | ' ') | None => line,
        Some(_) => style.paint(BOLD, &line),
    };
    ended(&Vec::from_iter(
        verdict.lines(is_shown).into_iter().map(painted),
    ))
}

/// Two lines for each oracle of theory, after an empty line and a heading.
#[must_use]
pub fn theory(checked: &[OracleResult], style: ColourMode) -> String {
    let oracles = checked.iter().filter(|one| !one.oracle.goal);
    let mut lines: Vec<_> = oracles.flat_map(|one| describe(one, style)).collect();
    if !lines.is_empty() {
        lines.splice(
            ..0,
            [String::new(), style.paint(BOLD, "what theory expects")],
        );
    }
    ended(&lines)
}

fn describe(one: &OracleResult, style: ColourMode) -> [String; 2] {
    let cell = one.oracle.cell.as_deref();
    let ablated = one.oracle.ablated.then_some(WITHOUT_CAUSE);
    let place: Vec<_> = cell.into_iter().chain(ablated).collect();
    let colon = if place.is_empty() { "" } else { ": " };
    let about = format!("{}{colon}{}", place.join(" "), expected(&one.oracle));
    let line = format!("    {:<40} {}", estimate(&one.measured), verdict_of(one));
    let line = match one.verdict {
        Verdict::Holds => line,
        Verdict::Fails | Verdict::Unknown => style.paint(YELLOW, &line),
    };
    [style.paint(DIM, &clipped(&about, COLUMNS)), line]
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_metrics::oracle::Oracle;
    use tidemark_sweep::SweepFigures;
    use tidemark_testing::sweeps;

    /// If this fails, the terminal does not say whether an oracle holds.
    #[test]
    fn each_oracle_stands_with_what_was_measured() {
        let mut facts = sweeps::facts();
        facts.oracles = vec![Oracle {
            cell: Some("clustered · no fault".to_owned()),
            metric: "stale".to_owned(),
            value: Some(0.1),
            formula: Some("1/10".to_owned()),
            ablated: true,
            ..Oracle::default()
        }];
        let figures = SweepFigures::new(facts, &sweeps::samples());
        let text = oracles(&figures.oracles, ColourMode::Plain);
        let expected = "clustered · no fault (cause removed): stale reads = 1/10 = 10.0%\n    10.0% [1.39, 24.2]";
        assert!(text.contains(expected), "{text}");
        assert!(text.ends_with(" holds\n"), "{text}");
        assert_eq!(oracles(&[], ColourMode::Plain), "");
    }

    /// If this fails, users cannot see whether a goal is met, or a missed goal counts as met.
    #[test]
    fn each_goal_is_met_missed_or_neither() {
        let goal = |metric: &str, at_most| Oracle {
            cell: Some("clustered · no fault".to_owned()),
            metric: metric.to_owned(),
            at_most: Some(at_most),
            goal: true,
            ..Oracle::default()
        };
        let mut facts = sweeps::facts();
        facts.oracles = vec![
            goal("stale", 0.25),
            goal("stale", 0.0),
            goal("stale", 0.1),
            goal("siblings", 0.1),
            // Twelve reads are too few for a p99.
            goal("latency_get_ok_p99_ms", 9.0),
        ];
        let figures = SweepFigures::new(facts, &sweeps::samples());
        let text = oracles(&figures.oracles, ColourMode::Plain);
        for part in [
            "✓ clustered · no fault: stale reads ≤ 25.0%: met (",
            "✗ clustered · no fault: stale reads ≤ 0%: missed (",
            "≤ 10.0%: not judged\n  The interval includes the goal: ",
            "not judged\n  The figure has no value.\n  To decide it, ",
        ] {
            assert!(text.contains(part), "{part:?} is not in {text}");
        }
        assert_eq!(text.matches("\n? ").count(), 3, "{text}");
    }
}
