//! Chooses the steps of a run that explain its witnesses.

use super::messages::messages;
use super::trace::{Delivery, RunTrace, StepKind, TraceStep, result};
use crate::explain::named;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, Outcome};
use tidemark_core::id::OperationId;
use tidemark_history::{Key, VariantName};

/// Returns them in order, and how many others there were in that time.
pub(super) fn steps(run: &RunTrace<'_>) -> (Vec<TraceStep>, u64) {
    let ((first, last), shown) = (run.window(), run.shown());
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
    steps.extend(local.filter(|it| (first..=last).contains(&it.at)));
    // Without latency, a whole chain of causes and effects has one time. Only the order of the events tells them apart.
    steps.sort_by_key(|step| (step.at, step.position, step.kind));
    let begun = BTreeMap::from_iter(
        shown
            .iter()
            .map(|operation| (operation.id, operation.invoked)),
    );
    let all = steps.len();
    steps.retain(|it| {
        it.operations.is_empty() || it.operations.iter().any(|id| begun.contains_key(id))
    });
    let mut ranks = Vec::from_iter(
        ranks(&steps)
            .into_iter()
            .zip(0..)
            .filter_map(|(rank, place)| Some((rank?, place))),
    );
    ranks.sort_unstable();
    let kept = BTreeSet::from_iter(ranks.into_iter().take(MOST_STEPS).map(|it| it.1));
    let mut places = 0..;
    steps.retain(|_| places.next().is_some_and(|it| kept.contains(&it)));
    let keys = BTreeSet::from_iter(run.operations().map(|it| &it.key));
    for step in &mut steps {
        let is_call = matches!(step.kind, StepKind::Request | StepKind::Answer);
        step.is_witness = is_call && step.operations.iter().any(|it| run.witnesses.contains(it));
        // In a plugin's values, a key is a list of bytes, and an operation may be a number.
        for key in keys.iter().take(MOST_STEPS) {
            step.words = step
                .words
                .replace(&format!("{:?}", &key[..]), &Key(key).to_string());
        }
        for id in begun.keys() {
            step.words = step.words.replace(&id.bits().to_string(), &id.to_string());
        }
    }
    let omitted = (all - steps.len()) as u64;
    (steps, omitted)
}

/// How well each step can be spared, and how far it is from a call or a fault. `None` for a message that only repeats an earlier one.
fn ranks(steps: &[TraceStep]) -> Vec<Option<(u8, Duration)>> {
    let is_landmark = |it: &TraceStep| !matches!(it.kind, StepKind::Note | StepKind::Message);
    let landmarks = BTreeSet::from_iter(steps.iter().filter(|it| is_landmark(it)).map(|it| it.at));
    let effects = BTreeSet::from_iter(
        steps
            .iter()
            .filter(|it| it.kind != StepKind::Message)
            .map(|it| (it.node, Some(it.at))),
    );
    let mut told = BTreeSet::<(_, _, _, _)>::new();
    let ranks = steps.iter().map(|it| {
        if it.kind == StepKind::Fault {
            told.retain(|(node, ..)| *node != it.node);
        }
        let is_new = it
            .receivers
            .iter()
            .filter(|to| told.insert((it.node, to.node, to.arrival.is_some(), &it.words)))
            .count()
            > 0;
        let has_effect = effects.contains(&(it.node, Some(it.at)))
            || it
                .receivers
                .iter()
                .any(|to| effects.contains(&(to.node, to.arrival)));
        let rank = match () {
            () if is_landmark(it) => 0,
            () if has_effect || is_new && !it.operations.is_empty() => 1,
            () if is_new => 2,
            () => return None,
        };
        let nearest = landmarks
            .range(..it.at)
            .next_back()
            .into_iter()
            .chain(landmarks.range(it.at..).next());
        Some((
            rank,
            nearest
                .map(|at| at.abs_diff(it.at))
                .min()
                .unwrap_or_default(),
        ))
    });
    ranks.collect()
}

fn local_step(run: &RunTrace<'_>, event: &Event) -> Option<TraceStep> {
    let step =
        |node, kind, operation, words| TraceStep::new(event.at(), node, kind, operation, words);
    Some(match event {
        Event::Stored(it) if !run.has_store_notes => step(
            it.node,
            StepKind::Note,
            it.operation,
            format!("stores {} = {}", Key(&it.key), named(&it.versions)),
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
        Event::Returned(it) if it.outcome == Outcome::Unknown => step(
            it.id.issuer(),
            StepKind::Answer,
            it.id,
            format!("gives up {}", it.id),
        ),
        Event::Returned(it) => TraceStep {
            receivers: vec![Delivery {
                node: it.id.issuer(),
                arrival: Some(it.returned),
                is_late: false,
            }],
            ..step(
                it.asked,
                StepKind::Answer,
                it.id,
                format!("{} {}", it.id, result(it)),
            )
        },
        _ => return None,
    })
}

const MOST_STEPS: usize = 120;
