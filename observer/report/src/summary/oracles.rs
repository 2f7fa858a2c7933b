//! Goals and what theory expects, next to what was measured, for the terminal.

use super::ended;
use super::grouped::{Group, GroupedTable, Row};
use crate::claims::of_goals;
use crate::goals::{DataSource, GoalRuns};
use crate::style::{BOLD, COLUMNS, ColourMode, YELLOW};
use crate::uncertainty::{INTERVAL, interval, value_of_runs};
use std::collections::BTreeMap;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::oracle::{Oracle, OracleResult, Verdict, WITHOUT_CAUSE};
use tidemark_stats::words::none;
use tidemark_sweep::words::{value, verdict_of};
use tidemark_verdict::{ClaimEntry, ClaimLine, LineRole, Outcome};

/// Returns the lines of each goal, then a table of the oracles of theory; nothing if there are none.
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

/// Formats the claims of a verdict that `is_shown` accepts. Each block has a heading, and an empty line before it.
#[must_use]
pub fn claims(
    verdict: &tidemark_verdict::Verdict,
    is_shown: impl Fn(&ClaimEntry) -> bool,
    style: ColourMode,
) -> String {
    // The marks ✓, ✗ and ? begin their lines, so that they stand out from the indented tables, and so that scripts can find them.
    let painted = |ClaimLine { role, text }| match role {
        LineRole::Heading => style.paint(BOLD, &text),
        LineRole::Result(Outcome::Held) | LineRole::Gap | LineRole::Detail => text,
        LineRole::Result(_) => style.paint(YELLOW, &text),
    };
    let lines = verdict.layout(is_shown, COLUMNS - 2);
    ended(&Vec::from_iter(lines.into_iter().map(painted)))
}

/// A table of the oracles of theory, after an empty line and a heading. Empty if there are none.
#[must_use]
pub fn theory(checked: &[OracleResult], style: ColourMode) -> String {
    let mut groups: Vec<Group> = Vec::new();
    for one in checked.iter().filter(|one| !one.oracle.goal) {
        // The cells of a sweep stand below their figure. A single run has no cells, so its rows are named after the figures.
        let (title, name) = match place(&one.oracle) {
            place if place.is_empty() => (place, subject(&one.oracle)),
            place => (subject(&one.oracle), place),
        };
        let row = Row {
            name,
            cells: vec![
                prediction(one),
                value_of_runs(&one.measured),
                interval(&one.measured).unwrap_or_else(none),
                verdict_of(one),
            ],
            is_marked: one.verdict != Verdict::Holds,
        };
        match groups.iter_mut().find(|group| group.title == title) {
            Some(group) => group.rows.push(row),
            None => groups.push(Group {
                title,
                rows: vec![row],
            }),
        }
    }
    if groups.is_empty() {
        return String::new();
    }
    let heads = ["predicted", "measured", INTERVAL, "result"];
    let table = GroupedTable {
        heads: heads.map(str::to_owned).into(),
        groups,
    };
    let heading = "  What theory predicts (the plan's oracles), and what was measured";
    let mut lines = vec![String::new(), style.paint(BOLD, heading)];
    lines.extend(table.lines(style));
    ended(&lines)
}

/// The cell that an oracle is about. Empty if there is only one.
fn place(oracle: &Oracle) -> String {
    let ablated = oracle.ablated.then_some(WITHOUT_CAUSE);
    Vec::from_iter(oracle.cell.as_deref().into_iter().chain(ablated)).join(" ")
}

/// The figure that an oracle is about, and its formula if it has one.
fn subject(oracle: &Oracle) -> String {
    let figure = FigureDefinition::named(&oracle.metric);
    let name = figure.map_or_else(|| oracle.metric.clone(), |figure| figure.about());
    match &oracle.formula {
        Some(formula) => format!("{name} = {formula}"),
        None => name,
    }
}

/// The value or the bounds that an oracle predicts.
fn prediction(one: &OracleResult) -> String {
    let in_unit = |number| {
        value(&Estimate {
            value: Some(number),
            ..one.measured.clone()
        })
    };
    let oracle = &one.oracle;
    let bounds = match (oracle.at_least.map(in_unit), oracle.at_most.map(in_unit)) {
        (Some(lowest), Some(highest)) => Some(format!("{lowest} to {highest}")),
        (Some(lowest), None) => Some(format!("≥ {lowest}")),
        (None, Some(highest)) => Some(format!("≤ {highest}")),
        (None, None) => None,
    };
    Vec::from_iter(oracle.value.map(in_unit).into_iter().chain(bounds)).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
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
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        let expected =
            "stale reads = 1/10 clustered · no fault (cause removed) 10.0% 10.0% 1.39% to 24.2%";
        assert!(words.contains(expected), "{text}");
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
            "Missed goals\n✗ clustered · no fault: stale reads ≤ 0%: missed\n  The measured value is 10.0% (95% confidence interval: ",
            "Goals met\n✓ clustered · no fault: stale reads ≤ 25.0%: met\n",
            "≤ 10.0%: not judged\n  The measured value is 10.0%, but the true value may be on either side of the goal",
            "not judged\n  The figure has no value.\n  To decide it, ",
        ] {
            assert!(text.contains(part), "{part:?} is not in {text}");
        }
        assert_eq!(text.matches("\n? ").count(), 3, "{text}");
    }
}
