//! Chooses the steps of a run that explain its witnesses (the operations that show a violation).

use super::messages::messages;
use super::trace::{Delivery, RunTrace, StepKind, TraceStep, result};
use crate::explain::named;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, Outcome};
use tidemark_core::id::OperationId;
use tidemark_history::{Key, VariantName};

/// Returns the steps to show, in order, and the number of other steps in the same time that were left out.
pub(super) fn steps(run: &RunTrace<'_>) -> (Vec<TraceStep>, u64) {
    let (first, last) = run.window();
    let shown = run.shown();
    let notes = run.notes.iter().zip(run.note_positions);
    let notes = notes.map(|((at, node, operation, text), position)| TraceStep {
        position: *position,
        ..TraceStep::new(*at, *node, StepKind::Note, *operation, text.clone())
    });
    let events = run.events.iter().enumerate();
    let local = events.filter_map(|(position, event)| {
        Some(TraceStep {
            position,
            ..local_step(run, event)?
        })
    });
    let local = notes.chain(local);
    let mut steps = messages(run, (first, last));
    steps.extend(local.filter(|step| (first..=last).contains(&step.at)));
    // Without latency, a whole chain of causes and effects has one time. Only the order of the events tells them apart.
    steps.sort_by_key(|step| (step.at, step.position, step.kind));
    let begun = BTreeMap::from_iter(
        shown
            .iter()
            .map(|operation| (operation.id, operation.invoked)),
    );
    let total = steps.len();

    // Drop the steps that serve only operations that are not shown.
    steps.retain(|step| {
        step.operations.is_empty() || step.operations.iter().any(|id| begun.contains_key(id))
    });

    keep_most_important(&mut steps);

    let keys = BTreeSet::from_iter(run.operations().map(|operation| &operation.key));
    for step in &mut steps {
        let is_call = matches!(step.kind, StepKind::Request | StepKind::Answer);
        step.is_witness = is_call && step.operations.iter().any(|id| run.witnesses.contains(id));
        // In a plugin's values, a key is a list of bytes, and an operation may be a number.
        for key in keys.iter().take(MAX_STEPS) {
            step.words = step
                .words
                .replace(&format!("{:?}", &key[..]), &Key(key).to_string());
        }
        for id in begun.keys() {
            step.words = step.words.replace(&id.bits().to_string(), &id.to_string());
        }
    }
    let omitted = (total - steps.len()) as u64;
    (steps, omitted)
}

/// Drops repetitions, and all but the [`MAX_STEPS`] most important steps. The rest keep their order.
fn keep_most_important(steps: &mut Vec<TraceStep>) {
    let mut ranks = Vec::from_iter(
        ranks(steps)
            .into_iter()
            .zip(0..)
            .filter_map(|(rank, place)| Some((rank?, place))),
    );
    ranks.sort_unstable();
    let kept = BTreeSet::from_iter(ranks.into_iter().take(MAX_STEPS).map(|(_, place)| place));
    let mut places = 0..;
    steps.retain(|_| places.next().is_some_and(|place| kept.contains(&place)));
}

/// Ranks each step by importance (lower is more important), and then by its distance in time from the nearest request, answer or fault.
/// `None` for a message that only repeats an earlier one and has no effect.
fn ranks(steps: &[TraceStep]) -> Vec<Option<(u8, Duration)>> {
    let is_landmark = |step: &TraceStep| !matches!(step.kind, StepKind::Note | StepKind::Message);
    let landmarks = BTreeSet::from_iter(
        steps
            .iter()
            .filter(|step| is_landmark(step))
            .map(|step| step.at),
    );
    let effects = BTreeSet::from_iter(
        steps
            .iter()
            .filter(|step| step.kind != StepKind::Message)
            .map(|step| (step.node, Some(step.at))),
    );
    let mut seen = BTreeSet::<(_, _, _, _)>::new();
    let ranks = steps.iter().map(|step| {
        // After a fault at a node, its messages count as new again.
        if step.kind == StepKind::Fault {
            seen.retain(|(node, ..)| *node != step.node);
        }
        let mut is_new = false;
        for to in &step.receivers {
            is_new |= seen.insert((step.node, to.node, to.arrival.is_some(), &step.words));
        }
        let has_effect = effects.contains(&(step.node, Some(step.at)))
            || step
                .receivers
                .iter()
                .any(|to| effects.contains(&(to.node, to.arrival)));
        let rank = if is_landmark(step) {
            0
        } else if has_effect || is_new && !step.operations.is_empty() {
            1
        } else if is_new {
            2
        } else {
            return None;
        };
        let nearest = landmarks
            .range(..step.at)
            .next_back()
            .into_iter()
            .chain(landmarks.range(step.at..).next());
        Some((
            rank,
            nearest
                .map(|at| at.abs_diff(step.at))
                .min()
                .unwrap_or_default(),
        ))
    });
    ranks.collect()
}

/// Turns an event other than a message between nodes into a step: a store, a refusal, a machine fault or an operation's end.
fn local_step(run: &RunTrace<'_>, event: &Event) -> Option<TraceStep> {
    let step =
        |node, kind, operation, words| TraceStep::new(event.at(), node, kind, operation, words);
    Some(match event {
        Event::Stored(stored) if !run.has_store_notes => step(
            stored.node,
            StepKind::Note,
            stored.operation,
            format!("stores {} = {}", Key(&stored.key), named(&stored.versions)),
        ),
        Event::Refused {
            node,
            operation,
            reason,
            ..
        } => step(
            *node,
            StepKind::Note,
            *operation,
            format!("refuses: {reason}"),
        ),
        Event::Machine { node, change, .. } if *change != MachineChange::Started => step(
            *node,
            StepKind::Fault,
            OperationId::NONE,
            VariantName(change).to_string().replace('-', " "),
        ),
        Event::Returned(operation) if operation.outcome == Outcome::Unknown => step(
            operation.id.issuer(),
            StepKind::Answer,
            operation.id,
            format!("gives up {}", operation.id),
        ),
        Event::Returned(operation) => TraceStep {
            receivers: vec![Delivery {
                node: operation.id.issuer(),
                arrival: Some(operation.returned),
                is_late: false,
            }],
            ..step(
                operation.asked,
                StepKind::Answer,
                operation.id,
                format!("{} {}", operation.id, result(operation)),
            )
        },
        _ => return None,
    })
}

/// The maximum number of steps in a counterexample.
const MAX_STEPS: usize = 120;
