//! The figures of a sweep as people see them, with their [doubts](crate::sweep::doubt) applied.

use crate::sweep::choice::ChoiceTable;
use crate::sweep::doubt::{Bias, Doubt, Doubts};
use crate::sweep::{Difference, SweepFigures, among};
use std::ops::Deref;

/// The figures of a sweep as tables and plots show them. A value includes its proved losses, and a difference that a doubt could reverse
/// has no value.
#[derive(Clone, Debug)]
pub struct ShownFigures<'a> {
    figures: SweepFigures,
    /// The doubts of each cell. Empty if they are not known.
    doubts: &'a [Doubts],
}

impl<'a> ShownFigures<'a> {
    /// Applies the `doubts` of each cell to the `measured` figures.
    #[must_use]
    pub fn new(measured: &SweepFigures, doubts: &'a [Doubts]) -> Self {
        let mut figures = measured.clone();
        for ((cell, estimates), doubts) in
            (measured.facts.cells.iter().zip(&mut figures.figures)).zip(doubts)
        {
            let of_goals = (figures.oracles.iter_mut())
                .filter(|checked| checked.oracle.goal)
                .filter(|checked| checked.oracle.cell.as_ref() == Some(&cell.label));
            let of_goals = of_goals.map(|checked| &mut checked.measured);
            for estimate in estimates.iter_mut().chain(of_goals) {
                if let Some(doubt) = doubts.get(&estimate.metric) {
                    *estimate = doubt.shown(estimate);
                }
            }
        }
        for found in &mut figures.differences {
            withdraw_if_in_doubt(found, measured, doubts);
        }
        Self { figures, doubts }
    }

    /// The doubt about a figure in the cell with this index.
    #[must_use]
    pub fn doubt(&self, cell: usize, metric: &str) -> Option<&'a Doubt> {
        self.doubts_of(cell).get(metric)
    }

    /// All doubts about the cell with this index.
    #[must_use]
    pub fn doubts_of(&self, cell: usize) -> &'a Doubts {
        static NONE: Doubts = Doubts::new();
        self.doubts.get(cell).unwrap_or(&NONE)
    }

    /// Like [`ChoiceTable::of`], with the doubts.
    #[must_use]
    pub fn choices(&self) -> Option<ChoiceTable<'_>> {
        let mut choices = ChoiceTable::of(self)?;
        choices.doubts = self.doubts;
        Some(choices)
    }
}

impl Deref for ShownFigures<'_> {
    type Target = SweepFigures;

    fn deref(&self) -> &SweepFigures {
        &self.figures
    }
}

/// Clears a difference if a doubt about either side could reverse it. A side that is in doubt is never equivalent to the other.
fn withdraw_if_in_doubt(found: &mut Difference, sweep: &SweepFigures, doubts: &[Doubts]) {
    let metric = &found.difference.metric.clone();
    if doubts.iter().all(|of_cell| !of_cell.contains_key(metric)) {
        return;
    }
    let size = found.difference.value.unwrap_or(0.0);
    for pair in compared_cells(found, sweep) {
        for (cell, lead) in pair.into_iter().zip([size, -size]) {
            let Some(doubt) = doubts[cell].get(metric) else {
                continue;
            };
            found.equivalence = None;
            // How far this side would have to move, in the direction of its doubt, to reach the other side.
            let gap = match doubt.bias {
                Bias::TooLow => -lead,
                Bias::TooHigh => lead,
                Bias::EitherWay => lead.abs(),
            };
            if doubt.at_least.is_some() || (0.0..=doubt.reach).contains(&gap) {
                let difference = &mut found.difference;
                (difference.value, difference.low, difference.high) = (None, None, None);
                found.ratio = None;
            }
        }
    }
}

/// The cells that a difference compares, as [index of the case, index of its baseline].
fn compared_cells(found: &Difference, sweep: &SweepFigures) -> Vec<[usize; 2]> {
    let facts = &sweep.facts;
    let mut pairs = Vec::new();
    if let Some(axis) = facts.axes.iter().position(|axis| axis.name == found.axis)
        && let Some(case) = (facts.axes[axis].cases.iter()).position(|case| *case == found.case)
    {
        pairs = facts.pairs(axis, case);
        if let Some(condition) = &found.among {
            pairs.retain(|[cell, _]| among(facts, axis, &facts.cells[*cell]) == *condition);
        }
    }
    pairs
}
