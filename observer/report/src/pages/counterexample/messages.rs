//! Follows each message of a run from its sender to its receiver.

use super::trace::{Delivery, RunTrace, StepKind, TraceStep, request};
use crate::pages::diagram::words;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{DeliveryOutcome, Direction, Event};
use tidemark_core::id::Role;

/// A step for each message, or for each broadcast, that was sent in this time.
pub(super) fn messages(run: &RunTrace<'_>, (first, last): (Duration, Duration)) -> Vec<TraceStep> {
    let contents = BTreeMap::from_iter(
        run.contents
            .iter()
            .map(|((from, to, method, k), text)| ((*from, *to, method.name(), *k), text)),
    );
    let operations = BTreeMap::from_iter(run.operations().map(|it| (it.id, it)));
    let (mut fates, mut places, mut sent) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    let mut receipts = BTreeMap::<_, Vec<Duration>>::new();
    let mut positions = Vec::new();
    for (position, event) in run.events.iter().enumerate() {
        match *event {
            Event::Fate(ref it) if it.direction == Direction::Request => {
                _ = fates.insert((it.from, it.to, &*it.method, it.k), it)
            }
            Event::Received {
                at,
                operation,
                from,
                to,
                method,
            } => receipts
                .entry((from, to, method.name(), operation))
                .or_default()
                .push(at),
            // A message that carries several writes has an event for each, and its own operation comes last.
            Event::Sent {
                at,
                operation,
                from,
                to,
                method,
                k,
            } => {
                let name = (from, to, method.name(), k);
                let place = *places.entry(name).or_insert(sent.len());
                if place == sent.len() {
                    sent.push((at, name, method, Vec::new()));
                    positions.push(position);
                }
                sent[place].3.insert(0, operation);
            }
            _ => {}
        }
    }
    // Those that arrive as planned come first, so that a copy or a held message does not take their receipts.
    let mut arrivals = vec![Vec::new(); sent.len()];
    for is_exact in [true, false] {
        for ((at, name, _, served), found) in sent.iter().zip(&mut arrivals) {
            let copies = match fates.get(name).map(|it| it.verdict) {
                None | Some(DeliveryOutcome::Delivered) => 1,
                Some(DeliveryOutcome::Duplicated) => 2,
                Some(
                    DeliveryOutcome::Lost | DeliveryOutcome::Answered | DeliveryOutcome::Reset,
                ) => 0,
            };
            let due = fates
                .get(name)
                .map_or(*at, |it| at.saturating_add(it.intended));
            if name.0.role() == Role::Client {
                found.resize(copies, due);
            }
            let left = receipts
                .entry((name.0, name.1, name.2, served[0]))
                .or_default();
            let place =
                left.partition_point(|it| *it < if is_exact || copies == 1 { due } else { *at });
            if found.len() < copies && left.get(place).is_some_and(|it| !is_exact || *it == due) {
                found.push(left.remove(place));
            }
        }
    }
    let calm = fates
        .values()
        .filter(|it| !it.faulty)
        .map(|it| it.intended)
        .max()
        .unwrap_or_default();
    let mut steps: Vec<TraceStep> = Vec::new();
    for (((at, name, method, served), found), position) in
        sent.into_iter().zip(arrivals).zip(positions)
    {
        if !(first..=last).contains(&at) {
            continue;
        }
        let (kind, text) = match (operations.get(&served[0]), contents.get(&name)) {
            (Some(it), _) if name.0.role() == Role::Client => (
                StepKind::Request,
                request(it)
                    + &it
                        .context_from
                        .map_or_else(String::new, |it| format!(" with the context of {it}")),
            ),
            (_, Some(text)) => (StepKind::Message, (*text).clone()),
            _ if served[0].is_none() => (StepKind::Message, words(method).to_owned()),
            _ => (
                StepKind::Message,
                format!("{} {}", words(method), served[0]),
            ),
        };
        let mut step = (steps.pop_if(|it| (it.at, it.node, &it.words) == (at, name.0, &text)))
            .unwrap_or_else(|| TraceStep {
                position,
                ..TraceStep::new(at, name.0, kind, served[0], text)
            });
        step.operations.extend(&served[1..]);
        let copies = found
            .iter()
            .copied()
            .map(Some)
            .chain(found.is_empty().then_some(None));
        step.receivers.extend(copies.map(|arrival| Delivery {
            node: name.1,
            arrival,
            is_late: arrival > Some(at + calm + SLACK),
        }));
        steps.push(step);
    }
    steps
}

const SLACK: Duration = Duration::from_micros(500);
