//! Which choices meet the goals, and which of them is the fastest and the cheapest.
//!
//! A choice meets a goal if it does so under every condition that the goal is about. Choices are ranked under the first
//! condition. Later conditions have faults, in which a choice saves time and bytes by failing.

use super::{BETWEEN_SITES, COST, ChoiceTable, Condition, axis};
use crate::words::expected;
use crate::{RunSummary, RunsByCell, SweepFigures};
use std::collections::BTreeMap;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::figure::{DURING, FigureDefinition};
use tidemark_metrics::oracle::{Oracle, OracleResult, Verdict};

/// A goal, with the worst result of each choice.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Requirement<'a> {
    /// The goal in words, with the cases that it is limited to.
    pub words: String,
    /// For each choice, its worst condition; `None` if the goal is not about this choice.
    pub worst: Vec<Option<&'a OracleResult>>,
}

/// How a choice does on all its goals together.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct GoalStatus<'a> {
    /// The place of the choice.
    pub choice: usize,
    pub verdict: Verdict,
    /// Bytes per operation under the first condition; `None` if they were not recorded.
    pub cost: Option<&'a Estimate>,
}

impl<'a> ChoiceTable<'a> {
    /// Each goal once, in the order of the plan.
    #[must_use]
    pub fn requirements(&self) -> Vec<Requirement<'a>> {
        let mut goals: Vec<Oracle> = Vec::new();
        for checked in self.figures.oracles.iter().filter(|it| it.oracle.goal) {
            let goal = anywhere(&checked.oracle);
            if !goals.contains(&goal) {
                goals.push(goal);
            }
        }
        goals.iter().map(|goal| self.requirement(goal)).collect()
    }

    /// The choices that have goals, the cheapest first.
    #[must_use]
    pub fn standings(&self) -> Vec<GoalStatus<'a>> {
        let requirements = self.requirements();
        let standings = (0..self.names.len()).filter_map(|choice| {
            let worst = requirements.iter().filter_map(|goal| goal.worst[choice]);
            Some(GoalStatus {
                choice,
                verdict: worst.map(|it| it.verdict).max_by_key(|it| severity(*it))?,
                cost: self.estimate(choice, &self.conditions[0], COST),
            })
        });
        let mut standings: Vec<_> = standings.collect();
        let cost = |it: &GoalStatus<'_>| it.cost.and_then(|it| it.value).unwrap_or(f64::INFINITY);
        standings.sort_by(|one, other| cost(one).total_cmp(&cost(other)));
        standings
    }

    pub(super) fn recommendation(&self, standings: &[GoalStatus<'_>]) -> Vec<String> {
        let with = |verdict| {
            let found = standings.iter().filter(|it| it.verdict == verdict);
            let mut found: Vec<_> = found.map(|it| it.choice).collect();
            found.sort_unstable();
            found
        };
        let (met, open) = (with(Verdict::Holds), with(Verdict::Unknown));
        let (meets, meet) = match open.is_empty() {
            true => ("meets", "meet"),
            false => ("was shown to meet", "were shown to meet"),
        };
        let names = self.quoted(&met);
        let mut sentences = match met.len() {
            0 => vec![format!("No choice {meets} all goals.")],
            1 => vec![format!("Only {names} {meets} all goals.")],
            _ => {
                let mut costs = self.cheapest(&met);
                if costs.is_empty() {
                    costs.push("Their bytes were not recorded.".to_owned());
                }
                let aside = self.conditions[0].aside();
                let opening = format!("{names} {meet} all goals, and compare as follows{aside}.");
                [vec![opening], self.fastest(&met), costs].concat()
            }
        };
        if !open.is_empty() {
            sentences.push(format!(
                "The runs are inconclusive for {}.",
                self.quoted(&open)
            ));
        }
        sentences
    }

    /// The figures by which choices are ranked, as far as they were measured: read latency, write latency and bytes.
    #[must_use]
    pub fn prices(&self) -> Vec<FigureDefinition<'a>> {
        let bytes = [COST, BETWEEN_SITES]
            .into_iter()
            .filter_map(FigureDefinition::named);
        let all = self.latencies().into_iter().chain(bytes);
        all.filter(|it| self.figures.has(it.name)).collect()
    }

    fn requirement(&self, goal: &Oracle) -> Requirement<'a> {
        let figures = self.figures;
        let all = figures.oracles.iter();
        let all: Vec<_> = all.filter(|it| anywhere(&it.oracle) == *goal).collect();
        let under = |choice: usize, condition: &Condition<'_>| {
            let label = &figures.facts.cells[condition.cells[choice]].label;
            let mut all = all.iter().copied();
            all.find(|it| it.oracle.cell.as_ref() == Some(label))
        };
        let choices = 0..self.names.len();
        let worst = choices.clone().map(|choice| {
            let own = self.conditions.iter().filter_map(|it| under(choice, it));
            own.max_by(|one, other| {
                let by_verdict = severity(one.verdict).cmp(&severity(other.verdict));
                by_verdict.then(excess(one).total_cmp(&excess(other)))
            })
        });
        let is_covered = |it: &&Condition<'_>| choices.clone().any(|of| under(of, it).is_some());
        let covered: Vec<_> = self.conditions.iter().filter(is_covered).collect();
        Requirement {
            words: expected(goal) + &self.scope(&covered),
            worst: worst.collect(),
        }
    }

    /// Names these conditions by the cases that they share, or one by one. Empty if they are all.
    fn scope(&self, covered: &[&Condition<'_>]) -> String {
        let Some(first) = covered
            .first()
            .filter(|_| covered.len() < self.conditions.len())
        else {
            return String::new();
        };
        let shared = first.cases.iter().copied();
        let shared: Vec<_> = shared
            .filter(|case| covered.iter().all(|it| it.cases.contains(case)))
            .collect();
        let has_them = |it: &&Condition<'_>| shared.iter().all(|case| it.cases.contains(case));
        if self.conditions.iter().filter(has_them).count() == covered.len() {
            return format!(" when {}", shared.join(" · "));
        }
        let labels: Vec<_> = covered.iter().map(|it| it.label()).collect();
        format!(" when {}", labels.join(" or "))
    }
}

/// Adapts the goals of a sweep of choices to cells that cannot have their figure.
///
/// A goal about a phase or a side of a partition does not apply to cells without that fault, if that choice has it elsewhere.
pub(crate) fn adapt(figures: &mut SweepFigures, samples: &RunsByCell) {
    if axis(&figures.facts).is_none() {
        return;
    }
    let runs = |goal: &Oracle| {
        let mut cells = figures.facts.cells.iter().zip(samples);
        let found = cells.find(|(cell, _)| goal.cell.as_ref() == Some(&cell.label));
        found.map(|(_, runs)| runs).filter(|runs| !runs.is_empty())
    };
    let has_fault = |goal: &Oracle| runs(goal).map(|runs| has_fault(&goal.metric, runs));
    let choice = |goal: &Oracle| {
        let cell = figures
            .facts
            .cells
            .iter()
            .find(|cell| goal.cell.as_ref() == Some(&cell.label));
        cell?.cases.get(axis(&figures.facts)?).copied()
    };
    let is_idle = |goal: &Oracle| {
        let mut alike = figures.facts.oracles.iter();
        has_fault(goal) == Some(false)
            && alike.any(|it| {
                anywhere(it) == anywhere(goal)
                    && choice(it) == choice(goal)
                    && has_fault(it) == Some(true)
            })
    };
    let mut checked = std::mem::take(&mut figures.oracles);
    checked.retain(|it| !(it.oracle.goal && is_idle(&it.oracle)));
    figures.oracles = checked;
}

/// Whether any run has the fault that a figure is about; true if it is about none.
fn has_fault(metric: &str, runs: &BTreeMap<u64, RunSummary>) -> bool {
    let mut runs = runs.values();
    match metric.split_once(DURING) {
        Some((_, phase)) => runs.any(|run| run.has_phase(phase)),
        None if metric.starts_with("side_") => {
            runs.any(|run| SIDES.iter().any(|side| run.known(side).1 > 0))
        }
        None => true,
    }
}

fn anywhere(goal: &Oracle) -> Oracle {
    Oracle {
        cell: None,
        ..goal.clone()
    }
}

fn severity(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Holds => 0,
        Verdict::Unknown => 1,
        Verdict::Fails => 2,
    }
}

/// How far the figure is beyond its bounds; below 0 if it is within them.
fn excess(checked: &OracleResult) -> f64 {
    let (goal, found) = (&checked.oracle, checked.measured.value);
    let above = found.zip(goal.at_most).map(|(found, most)| found - most);
    let below = found.zip(goal.at_least).map(|(found, least)| least - found);
    above.into_iter().chain(below).fold(f64::MIN, f64::max)
}

const SIDES: [&str; 2] = ["side_1_available", "side_2_available"];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweeps;

    fn said(goals: &[(&str, Option<f64>, Option<f64>)]) -> String {
        let goals = goals.iter().map(|(metric, at_least, at_most)| Oracle {
            metric: (*metric).to_owned(),
            at_least: *at_least,
            at_most: *at_most,
            ..Oracle::default()
        });
        let figures = sweeps::choices(goals.collect());
        let choices = ChoiceTable::of(&figures).expect("it has the axis");
        choices.headline().join(" ").replace('\u{a0}', " ")
    }

    /// If this fails, a report recommends a choice that misses a goal, or a dearer one than needed.
    #[test]
    fn the_best_choices_that_meet_every_goal_are_named() {
        let fresh = ("stale", None, Some(0.0));
        let up = ("availability during cut", Some(0.9), None);
        assert_eq!(
            said(&[fresh]),
            "“<dear>” and “fresh” meet all goals, and compare as follows under “calm”. “fresh” has the lowest read latency p50 \
             (50 ms). “<dear>” has the lowest write latency p50 (10 ms). “fresh” is the cheapest: it sends the fewest bytes per \
             operation (500). “<dear>” sends the fewest bytes between sites per operation (100)."
        );
        assert!(said(&[up]).contains("“cheap” is the cheapest"));
        assert_eq!(said(&[fresh, up]), "Only “<dear>” meets all goals.");
        let small = ("bytes_per_operation", None, Some(600.0));
        assert_eq!(said(&[fresh, up, small]), "No choice meets all goals.");
    }

    /// If this fails, a report without goals calls fresh reads slow although a choice makes writes pay instead.
    #[test]
    fn without_goals_write_latency_stands_beside_read_latency() {
        let said = said(&[]);
        for part in [
            "Under “calm”, read latency p50 ranged from 10 ms (“cheap”) to 90 ms (“<dear>”). Write latency p50 ranged from 10 ms (“<dear>”)",
            "“fresh” reads fastest (50 ms, with writes at 50 ms), and",
            "“<dear>” writes fastest (10 ms, with reads at 90 ms).",
        ] {
            assert!(said.contains(part), "{part:?} is not in {said}");
        }
    }

    /// If this fails, a choice is called the best although the runs cannot tell it from another.
    #[test]
    fn a_lead_within_the_intervals_may_be_chance() {
        let mut figures = sweeps::choices(Vec::new());
        for found in figures.figures[2].iter_mut().filter(|it| it.metric == COST) {
            (found.low, found.high) = (Some(0.0), Some(f64::INFINITY));
        }
        let said = ChoiceTable::of(&figures).unwrap().headline().join(" ");
        assert!(
            said.contains("(100); its lead over “fresh” may be chance."),
            "{said}"
        );
    }

    /// If this fails, a goal that could not be judged counts as met or as missed, or a choice is blamed for having no stale read.
    #[test]
    fn a_goal_without_a_value_is_met_only_if_nothing_could_miss_it() {
        let nowhere = ("availability during a storm", Some(0.9), None);
        assert!(said(&[nowhere]).starts_with("No choice was shown to meet all goals."));
        let said = said(&[("t_staleness_p99_ms", None, Some(5.0))]);
        assert!(
            said.starts_with("“<dear>” and “fresh” were shown to meet"),
            "{said}"
        );
        assert!(said.ends_with("inconclusive for “cheap”."), "{said}");
    }
}
