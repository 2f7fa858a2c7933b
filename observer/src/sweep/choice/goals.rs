//! Which choices meet the goals. A choice meets a goal if it does so under every condition that the goal applies to.

use super::{COST, ChoiceTable, axis};
use crate::definition::FigureDefinition;
use crate::oracle::{Oracle, OracleResult, Verdict};
use crate::sweep::{RunSummary, RunsByCell, SweepFigures};
use std::collections::BTreeMap;
use tidemark_stats::inequality::severity;

/// How well one choice meets all its goals together.
#[derive(Clone, Copy, Debug)]
pub struct GoalStatus {
    /// The index of the choice.
    pub choice: usize,
    /// The worst verdict among the goals of this choice.
    pub verdict: Verdict,
}

impl<'a> ChoiceTable<'a> {
    /// The goals of one choice, each with the index of the condition under which it was judged.
    pub fn goals_of(&self, choice: usize) -> impl Iterator<Item = (usize, &'a OracleResult)> {
        let figures = self.figures;
        let conditions = self.conditions.iter().enumerate();
        conditions.flat_map(move |(index, condition)| {
            let goals = figures.goals_of(condition.cell(choice));
            goals.map(move |goal| (index, goal))
        })
    }

    /// How well each choice meets its goals, the one with the fewest bytes per operation first. Choices without goals are left out.
    #[must_use]
    pub fn standings(&self) -> Vec<GoalStatus> {
        let standings = (0..self.names.len()).filter_map(|choice| {
            let verdicts = self.goals_of(choice).map(|(_, goal)| goal.verdict);
            let verdict = verdicts.max_by_key(severity)?;
            Some(GoalStatus { choice, verdict })
        });
        let mut standings: Vec<_> = standings.collect();
        let cost = |standing: &GoalStatus| {
            let bytes = self.estimate(standing.choice, &self.conditions[0], COST);
            bytes.and_then(|bytes| bytes.value).unwrap_or(f64::INFINITY)
        };
        standings.sort_by(|left, right| cost(left).total_cmp(&cost(right)));
        standings
    }

    /// The choices whose worst goal has this verdict, the cheapest first.
    #[must_use]
    pub fn with_verdict(&self, verdict: Verdict) -> Vec<usize> {
        let standings = self.standings().into_iter();
        let matching = standings.filter(|standing| standing.verdict == verdict);
        matching.map(|standing| standing.choice).collect()
    }
}

/// Drops the results of goals that cannot apply to their cell. This affects only a sweep that compares alternatives on an axis `choice`.
///
/// A goal may be about a phase of a fault, or a side of a partition. It does not apply to a cell without that fault, provided that the same
/// alternative has the fault in another cell.
pub(crate) fn adapt(figures: &mut SweepFigures, samples: &RunsByCell) {
    let Some(axis) = axis(&figures.facts) else {
        return;
    };
    let cells = &figures.facts.cells;
    let cell = |goal: &Oracle| {
        cells
            .iter()
            .position(|cell| goal.cell.as_ref() == Some(&cell.label))
    };
    let runs = |goal: &Oracle| samples.get(cell(goal)?).filter(|runs| !runs.is_empty());
    let has_fault = |goal: &Oracle| runs(goal).map(|runs| has_fault(&goal.metric, runs));
    let choice = |goal: &Oracle| cells[cell(goal)?].cases.get(axis).copied();
    let is_idle = |goal: &Oracle| {
        let mut alike = figures.facts.oracles.iter();
        has_fault(goal) == Some(false)
            && alike.any(|other| {
                anywhere(other) == anywhere(goal)
                    && choice(other) == choice(goal)
                    && has_fault(other) == Some(true)
            })
    };
    let mut checked = std::mem::take(&mut figures.oracles);
    checked.retain(|result| !(result.oracle.goal && is_idle(&result.oracle)));
    figures.oracles = checked;
}

/// True if any of the runs has the fault that `metric` is about, or if the metric is about no fault.
fn has_fault(metric: &str, runs: &BTreeMap<u64, RunSummary>) -> bool {
    let mut runs = runs.values();
    let Some(figure) = FigureDefinition::named(metric) else {
        return true;
    };
    match figure.phase() {
        Some(phase) => runs.any(|run| run.has_phase(phase) || run.has_faults_of(phase)),
        None if figure.is_of_side() => {
            runs.any(|run| SIDES.iter().any(|side| run.known(side).1 > 0))
        }
        None => true,
    }
}

/// A copy of the goal without its cell, for comparing the goals of different cells.
fn anywhere(goal: &Oracle) -> Oracle {
    Oracle {
        cell: None,
        ..goal.clone()
    }
}

const SIDES: [&str; 2] = ["side_1_available", "side_2_available"];
