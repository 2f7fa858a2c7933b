//! Sweeps with an axis named `choice`. Its cases are alternatives, of which the user picks one. The other axes are the conditions that the
//! chosen alternative must cope with.

mod best;
mod goals;

pub use goals::GoalStatus;
pub(super) use goals::adapt;

use super::doubt::{Doubt, Doubts};
use super::words::listed;
use super::{SweepFacts, SweepFigures};
use crate::catalog::{READ_LATENCY, WRITE_LATENCY};
use crate::definition::FigureDefinition;
use crate::estimate::Estimate;
use std::collections::BTreeMap;

/// The cells of a sweep that compares alternatives, arranged as a table. A *choice* is one value of the axis named `choice`, and a
/// *condition* is one combination of the values of the other axes.
#[derive(Clone, Debug)]
pub struct ChoiceTable<'a> {
    pub figures: &'a SweepFigures,
    /// The names of the alternatives that the sweep compares, in the order of the plan.
    pub names: &'a [String],
    /// The conditions under which the alternatives are compared: the combinations of the sweep's other settings. There is at least one, and
    /// the first is the baseline.
    pub conditions: Vec<Condition<'a>>,
    /// The doubts of each cell. Empty if they are not known.
    pub(crate) doubts: &'a [Doubts],
}

/// One condition under which a sweep compares its alternatives. The axis `choice` lists the alternatives, and a condition is one value from
/// each of the other axes.
#[derive(Clone, Debug)]
pub struct Condition<'a> {
    /// The name of the value that each axis other than `choice` has in this condition. Empty if `choice` is the sweep's only axis.
    pub cases: Vec<&'a str>,
    /// For each choice, the index of its cell under this condition.
    cells: Vec<usize>,
}

impl<'a> ChoiceTable<'a> {
    /// Arranges a sweep's cells by choice and condition. `None` if the sweep has no axis named `choice`, lacks cells, or compares back-ends
    /// or stored results.
    #[must_use]
    pub fn of(figures: &'a SweepFigures) -> Option<Self> {
        let facts = &figures.facts;
        let axis = axis(facts)?;
        let mut by_cases: BTreeMap<Vec<usize>, Condition<'a>> = BTreeMap::new();
        for (index, cell) in facts.cells.iter().enumerate() {
            let others = cell.cases.iter().copied().enumerate();
            let others = others.filter(|(other, _)| *other != axis);
            let key = others.clone().map(|(_, case)| case).collect();
            let names = others.map(|(other, case)| facts.axes[other].cases[case].as_str());
            let condition = by_cases.entry(key).or_insert_with(|| Condition {
                cases: names.collect(),
                cells: Vec::new(),
            });
            condition.cells.push(index);
        }
        let names = facts.axes[axis].cases.as_slice();
        let conditions: Vec<_> = by_cases.into_values().collect();
        let is_whole = conditions
            .iter()
            .all(|condition| condition.cells.len() == names.len());
        (is_whole && !conditions.is_empty()).then_some(Self {
            figures,
            names,
            conditions,
            doubts: &[],
        })
    }

    /// The figures to show: those that the plan asks about, or else the usual ones. Bytes are always included, and each read latency is
    /// followed by the matching write latency.
    #[must_use]
    pub fn columns(&self) -> Vec<FigureDefinition<'a>> {
        let mut columns = self.figures.facts.asked();
        if self.figures.facts.report.is_empty() {
            columns.splice(..0, USUAL.into_iter().filter_map(FigureDefinition::named));
        }
        columns.extend(
            [COST, BETWEEN_SITES]
                .into_iter()
                .filter_map(FigureDefinition::named),
        );
        let with_twin = |figure: FigureDefinition<'a>| {
            let is_twin = |other: &FigureDefinition<'_>| {
                (figure.stem(), other.stem()) == (READ_LATENCY, WRITE_LATENCY)
                    && figure.statistic() == other.statistic()
                    && figure.phase().or(figure.site()).is_none()
            };
            let twin = FigureDefinition::all().copied().find(is_twin);
            std::iter::once(figure).chain(twin)
        };
        let mut shown: Vec<FigureDefinition<'a>> = Vec::new();
        for figure in columns.into_iter().flat_map(with_twin) {
            if self.figures.has(figure.name) && !shown.contains(&figure) {
                shown.push(figure);
            }
        }
        shown
    }

    /// The figure of a choice under a condition; `None` if it has no value.
    #[must_use]
    pub fn estimate(
        &self,
        choice: usize,
        condition: &Condition<'_>,
        metric: &str,
    ) -> Option<&'a Estimate> {
        let estimate = self.figures.figure(condition.cells[choice], metric);
        estimate.filter(|estimate| estimate.value.is_some())
    }

    /// The doubt about the figure of a choice under a condition.
    #[must_use]
    pub fn doubt(
        &self,
        choice: usize,
        condition: &Condition<'_>,
        metric: &str,
    ) -> Option<&'a Doubt> {
        self.doubts.get(condition.cells[choice])?.get(metric)
    }

    /// The condition under which a figure is worst for a choice, or the first of them if several are equally bad. Only those count
    /// whose index `is_candidate` accepts. `None` if none of them has a value.
    #[must_use]
    pub fn worst_condition(
        &self,
        choice: usize,
        figure: &FigureDefinition<'_>,
        is_candidate: impl Fn(usize) -> bool,
    ) -> Option<&Condition<'a>> {
        let badness = |condition| {
            let value = self.estimate(choice, condition, figure.name)?.value?;
            let doubt = self.doubt(choice, condition, figure.name);
            let value = doubt.map_or(value, |doubt| doubt.judged(value));
            Some((condition, figure.badness(value)))
        };
        let candidates = (0..self.conditions.len())
            .rev()
            .filter(|index| is_candidate(*index));
        let conditions = candidates.filter_map(|index| badness(&self.conditions[index]));
        let (worst, _) = conditions.max_by(|(_, one), (_, other)| one.total_cmp(other))?;
        Some(worst)
    }
}

impl Condition<'_> {
    /// The index of the sweep's cell that runs the alternative number `choice` under this condition.
    #[must_use]
    pub fn cell(&self, choice: usize) -> usize {
        self.cells[choice]
    }

    /// The condition's name: its value on each axis of the sweep, joined as in the name of a cell.
    #[must_use]
    pub fn label(&self) -> String {
        self.cases.join(" · ")
    }

    /// A phrase that names this condition at the end of a sentence, like " under “crashes”". Empty if `choice` is the sweep's only axis.
    fn aside(&self) -> String {
        if self.cases.is_empty() {
            String::new()
        } else {
            format!(" under “{}”", self.label())
        }
    }
}

/// The figures by which the choices of a sweep are ranked, whether or not its plan names them. Empty if the sweep has no choices.
#[must_use]
pub fn ranking_figures(facts: &SweepFacts) -> &'static [&'static str] {
    if axis(facts).is_some() {
        &[COST, BETWEEN_SITES]
    } else {
        &[]
    }
}

/// The index of the axis named `choice`. `None` without one, or if the sweep compares back-ends or stored results.
fn axis(facts: &SweepFacts) -> Option<usize> {
    if facts.independent || facts.by_backend {
        return None;
    }
    facts.axes.iter().position(|axis| axis.name == AXIS)
}

/// The name of the axis whose cases are choices.
pub const AXIS: &str = "choice";
/// The figure that says which choice is cheaper.
const COST: &str = "bytes_per_operation";
const BETWEEN_SITES: &str = "bytes_between_sites_per_operation";
const USUAL: [&str; 5] = [
    "latency_get_ok_p50_ms",
    "latency_put_ok_p50_ms",
    "stale",
    "t_staleness_p99_ms",
    "availability",
];
