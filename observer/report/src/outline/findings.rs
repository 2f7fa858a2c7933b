//! What a summary says beside its table: the causes of what it shows, lost data, and the cautions about its values.

use crate::causes::{Harm, events_in};
use crate::latency::notable_failures;
use crate::{doubts, losses};
use std::collections::BTreeMap;
use tidemark_metrics::catalog::LOST_WRITES;
use tidemark_metrics::definition::{FigureDefinition, FigureName, Subject, Unit};
use tidemark_metrics::sweep::RunSummary;
use tidemark_metrics::sweep::doubt::{Doubt, Doubts, as_judged};
use tidemark_stats::words::{count, counted, percent, sentence};

/// The runs of one cell, or a single run, with the doubts about their figures.
#[derive(Clone, Copy)]
pub(crate) struct CellRuns<'a> {
    /// The cell's name; empty if there is no other.
    pub(crate) label: &'a str,
    pub(crate) runs: &'a BTreeMap<u64, RunSummary>,
    pub(crate) doubts: &'a Doubts,
}

impl CellRuns<'_> {
    /// True if the causes of this harm belong beside the `shown` figures: they explain one of them, or so many operations failed that
    /// the figures cover only the survivors.
    pub(crate) fn needs_causes(&self, harm: Harm, shown: &[FigureDefinition<'_>]) -> bool {
        let is_shown = shown
            .iter()
            .any(|figure| Harm::behind(figure) == Some(harm));
        is_shown || harm == Harm::Failures && self.notable_failures(shown).is_some()
    }

    /// The sentence on the main causes of a harm; `None` if it did not occur, or is not [needed](Self::needs_causes).
    pub(crate) fn causes(&self, harm: Harm, shown: &[FigureDefinition<'_>]) -> Option<String> {
        if !self.needs_causes(harm, shown) {
            return None;
        }
        // Without the availability, nothing else tells that the figures cover only a part of the operations.
        let is_hidden = harm == Harm::Failures
            && shown
                .iter()
                .all(|figure| figure.subject() != Subject::Availability);
        let failed = self.notable_failures(shown).filter(|_| is_hidden);
        let share = failed.map(|failed| format!("availability was only {}", percent(1.0 - failed)));
        let parts = Vec::from_iter(
            share
                .into_iter()
                .chain(harm.causes(harm.scope_among(shown), self.runs).statement()),
        );
        (!parts.is_empty()).then(|| self.placed(&parts.join("; ")))
    }

    /// The number of times that a figure's event occurred in all runs, and the number of its observations.
    fn total(&self, name: &str) -> (u64, u64) {
        let figure = FigureDefinition::named(name);
        let observations = |run: &RunSummary| figure.map_or(0, |figure| run.value(&figure).1);
        let runs = || self.runs.values();
        let events = runs().map(|run| events_in(run, name)).sum();
        (events, runs().map(observations).sum())
    }

    /// The number of lost writes, with those that reads have proved.
    fn lost_writes(&self) -> u64 {
        let (lost, all) = self.total(LOST_WRITES);
        let doubt = self.doubts.get(LOST_WRITES);
        doubt.map_or(lost, |doubt| losses::at_least(lost, all, doubt))
    }

    /// The share of operations that failed in the site and the phase of the `shown` figures, if it is notable.
    fn notable_failures(&self, shown: &[FigureDefinition<'_>]) -> Option<f64> {
        let scope = Harm::Failures.scope_among(shown);
        let scope = FigureName::parse(scope.map_or("", |figure| figure.name));
        let (served, all) = self.total(
            &FigureName {
                figure: AVAILABILITY,
                ..scope
            }
            .to_string(),
        );
        notable_failures((all > 0).then(|| served as f64 / all as f64))
    }

    /// Makes a sentence of a statement about this cell.
    fn placed(&self, statement: &str) -> String {
        match self.label {
            "" => sentence(statement),
            label => format!("In “{label}”, {statement}."),
        }
    }
}

/// Sentences on lost data, and on anomalies that no correct store shows. Each is about the one of the `cells` that had most cases.
pub(crate) fn of_damage(cells: &[CellRuns<'_>]) -> Vec<String> {
    let mut sentences = Vec::new();
    let worst = cells.iter().rev().max_by_key(|cell| cell.lost_writes());
    if let Some(cell) = worst.filter(|cell| cell.lost_writes() > 0) {
        let (counted_at_end, all) = cell.total(LOST_WRITES);
        let lost = cell.lost_writes();
        let least = if lost > counted_at_end {
            " or more"
        } else {
            ""
        };
        let verb = if lost == 1 { "was" } else { "were" };
        let all = counted(all, "acknowledged writes");
        sentences.push(cell.placed(&format!("{}{least} of {all} {verb} lost", count(lost))));
        sentences.extend(Harm::LostWrites.causes(None, cell.runs).sentence());
    }

    let is_damage = |figure: &&FigureDefinition<'_>| figure.is_wrong || figure.name == "lost_keys";
    for figure in FigureDefinition::known().filter(is_damage) {
        let worst = cells
            .iter()
            .rev()
            .max_by_key(|cell| cell.total(figure.name).0);
        if let Some(cell) = worst
            && let (found @ 1.., all) = cell.total(figure.name)
        {
            let base = if figure.unit == Unit::Share {
                format!(" of {}", count(all))
            } else {
                String::new()
            };
            let text = format!("{}: {}{base}", figure.about(), count(found));
            sentences.push(cell.placed(&text));
        }
    }
    sentences
}

/// Collects the values of a table, so that the summary explains exactly the signs that it shows.
#[derive(Default)]
pub(crate) struct ShownValues<'a> {
    signed: Vec<(FigureDefinition<'a>, &'a Doubt)>,
}

impl<'a> ShownValues<'a> {
    /// Returns the text of a `value` as a goal on it would be judged, and notes its doubt.
    pub(crate) fn show(
        &mut self,
        figure: FigureDefinition<'a>,
        doubt: Option<&'a Doubt>,
        value: String,
    ) -> String {
        let signed = doubt.filter(|doubt| doubt.with_timeouts.is_none());
        self.signed.extend(signed.map(|doubt| (figure, doubt)));
        as_judged(doubt, value)
    }

    /// A sentence for each sign that a value has.
    pub(crate) fn legend(&self) -> Vec<String> {
        doubts::legend(self.signed.iter().map(|(figure, doubt)| (figure, *doubt)))
    }
}

/// How bad a value is as it is shown: a latency with timeouts is worse than any without.
pub(crate) fn badness(figure: &FigureDefinition<'_>, doubt: Option<&Doubt>, value: f64) -> f64 {
    figure.badness(doubt.map_or(value, |doubt| doubt.judged(value)))
}

const AVAILABILITY: &str = "availability";
