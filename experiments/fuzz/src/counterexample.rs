//! Finds the few operations that show a broken promise: it removes others from the history, as long as the check still says the same.

use super::PlanMutation;
use super::check_context::record;
use super::findings::violation;
use super::guarantee::Guarantee;
use super::shrink::minimize;
use super::trial_run::{TrialRun, caught};
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::event::{DeliveryOutcome, DetailLevel, Event, Operation, OperationKind};
use tidemark_core::id::OperationId;
use tidemark_core::message::Method;
use tidemark_metrics::judge::ConflictModel;
use tidemark_plan::Plan;
use tidemark_report::pages::counterexample::{Counterexample, RunTrace};
use tidemark_sim::Remarks;
use tidemark_verdict::Chance;

/// Parses the statements of broken claims, and picks the promise to explain. Safety properties come first, because a short run can show
/// their violation.
pub fn clearest<'a>(statements: impl Iterator<Item = &'a str>) -> Option<Guarantee> {
    Guarantee::clearest(statements.filter_map(Guarantee::from_text))
}

/// Simulates a plan that breaks a promise, and explains how.
#[must_use]
pub fn explain(plan: &Plan, plant: PlanMutation, promise: Guarantee) -> Counterexample {
    let plan = Plan {
        events: DetailLevel::All,
        ..plan.clone()
    };
    let mut remarks = Remarks::default();
    let events = TrialRun::trace(&plan, plant, Some(&mut remarks)).events;
    let mut found = of_trial(
        &TrialRun::of(&plan.clone().scaled(), events),
        &remarks,
        promise,
    );
    found.violation = violation(&plan, plant, promise).unwrap_or(found.violation);
    found
}

/// The same for the history of a run on real processes.
#[must_use]
pub fn explain_history(plan: &Plan, events: Vec<Event>, promise: Guarantee) -> Counterexample {
    of_trial(
        &TrialRun::of(&plan.clone().scaled(), events),
        &Remarks::default(),
        promise,
    )
}

fn of_trial(trial: &TrialRun<'_>, remarks: &Remarks, promise: Guarantee) -> Counterexample {
    let result = caught(|| record(trial, promise))
        .ok()
        .flatten()
        .unwrap_or_default();
    let mut run = RunTrace {
        events: &trial.events,
        notes: &remarks.notes,
        note_positions: &remarks.note_positions,
        contents: &remarks.contents,
        has_store_notes: trial.plan.replication.is_protocol() && !remarks.notes.is_empty(),
        ..RunTrace::default()
    };
    if let Some((subject, write)) = &result.subject {
        for event in &trial.events {
            match event {
                Event::Placed { key, nodes } if key == subject => nodes
                    .iter()
                    .for_each(|it| _ = run.final_holdings.entry(*it).or_default()),
                Event::Stored(it) if it.key == subject => {
                    _ = run.final_holdings.insert(it.node, it.versions.clone())
                }
                _ => {}
            }
        }
        run.witnesses = run
            .final_holdings
            .values()
            .flatten()
            .chain(write)
            .copied()
            .collect();
    } else if let (Some(example), Chance::ReadAfterWrite | Chance::ReturnedValue) =
        (&result.broken, result.kind)
    {
        run.witnesses = witnesses(trial, promise, example);
        run.is_contradiction = !run.witnesses.is_empty();
    }
    let mut found = Counterexample::of(&run);
    (found.promise, found.violation) = (promise.to_string(), result.broken.unwrap_or_default());
    found
}

/// Empty if the operations alone do not show the violation.
fn witnesses(trial: &TrialRun<'_>, promise: Guarantee, example: &str) -> BTreeSet<OperationId> {
    let all = BTreeMap::from_iter(trial.operations().map(|it| (it.id, it)));
    let events = Vec::from_iter(trial.events.iter().filter(|event| match event {
        Event::Sent { method, .. } | Event::Received { method, .. } => *method == Method::Forward,
        Event::Fate(it) => it.verdict == DeliveryOutcome::Duplicated,
        Event::Stored(_) => false,
        _ => true,
    }));
    let mut budget = MOST_CHECKED;
    let mut shows = |some: &[&Operation]| {
        let kept = with_sources(some, &all, trial.plan.view());
        let part = events.iter().filter(|event| match event {
            Event::Invoked(it) => kept.contains(&it.id),
            Event::Returned(it) => kept.contains(&it.id),
            _ => true,
        });
        budget = budget.saturating_sub(kept.len());
        let check = || {
            record(
                &TrialRun::of(trial.plan, part.copied().cloned().collect()),
                promise,
            )?
            .broken
        };
        budget > 0 && caught(check).is_ok_and(|it| it.as_deref() == Some(example))
    };
    let mut operations = Vec::from_iter(trial.operations());
    if !shows(&operations) {
        return BTreeSet::new();
    }
    minimize(&mut operations, &mut shows);
    // A read may have stayed only for the write that it brings along.
    operations = with_sources(&operations, &all, trial.plan.view())
        .iter()
        .map(|id| all[id])
        .collect();
    operations.sort_by_key(|it| it.kind == OperationKind::Get);
    for index in (0..operations.len()).rev().take(20) {
        let gone = operations.remove(index);
        if !shows(&operations) {
            operations.insert(index, gone);
        }
    }
    with_sources(&operations, &all, trial.plan.view())
}

/// Adds every write that could explain a result. Without those, any part of a history might look wrong.
fn with_sources<'a>(
    some: &[&'a Operation],
    all: &BTreeMap<OperationId, &'a Operation>,
    view: ConflictModel,
) -> BTreeSet<OperationId> {
    let (mut kept, mut open, mut searched) = (BTreeSet::new(), some.to_vec(), BTreeMap::new());
    while let Some(operation) = open.pop() {
        if !kept.insert(operation.id) {
            continue;
        }
        let context = operation
            .context_from
            .filter(|_| view == ConflictModel::Siblings);
        open.extend(
            operation
                .versions
                .iter()
                .chain(&context)
                .filter_map(|id| all.get(id)),
        );
        let is_update = operation.context_from == Some(operation.id);
        let may_meet_delete = operation.is_replica_read()
            && (operation.versions.is_empty() || view == ConflictModel::Siblings);
        let until = searched.entry((&operation.key, is_update)).or_default();
        if (is_update || may_meet_delete) && *until < Some(operation.returned) {
            *until = Some(operation.returned);
            let earlier = all
                .values()
                .filter(|it| it.key == operation.key && it.invoked <= operation.returned);
            open.extend(earlier.filter(|it| {
                it.kind == OperationKind::Delete || is_update && it.kind == OperationKind::Put
            }));
        }
    }
    kept
}

/// The operations in all parts that are tried. It bounds the work on a long history to some seconds.
const MOST_CHECKED: usize = 1_000_000;
