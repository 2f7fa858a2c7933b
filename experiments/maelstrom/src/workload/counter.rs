//! What `g-counter` and `pn-counter` share: clients add small numbers, and read the sum.

use super::{ClientStep, NodeReply, Workload, unread};
use crate::history::{CheckResult, Operation, TestPhase, Violation};
use crate::settings::{Rng, Settings};
use crate::staleness::ReadObservations;
use rand::RngExt as _;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use tidemark_core::event::Outcome;
use tidemark_stats::words::counted;

pub(super) struct Counter {
    nodes: Vec<String>,
    lowest_delta: i64,
    /// What any subset of the deltas so far lies between.
    bounds: (i64, i64),
    /// The acknowledged adds, in the order of their answers.
    acknowledged: Vec<usize>,
    /// The reads with their results.
    reads: Vec<(usize, i64)>,
    /// The sums that are right at the end, from the first read after the load on.
    sums: Option<BTreeSet<i64>>,
    /// The workers that have read a right sum since the load.
    complete: BTreeSet<usize>,
    /// The workers that have their final read.
    done: BTreeSet<usize>,
}

impl Counter {
    pub(super) fn new(settings: &Settings, lowest_delta: i64) -> Self {
        Self {
            nodes: settings.nodes.clone(),
            lowest_delta,
            bounds: (0, 0),
            acknowledged: Vec::new(),
            reads: Vec::new(),
            sums: None,
            complete: BTreeSet::new(),
            done: BTreeSet::new(),
        }
    }

    /// For each read, how many of the acknowledged adds it can have had, counted from the first. A sum does not say which adds are in
    /// it, so this is the most that it allows.
    fn horizons(&self, history: &[Operation]) -> Vec<usize> {
        let widen = |(low, high): (i64, i64), delta: i64| (low + delta.min(0), high + delta.max(0));
        // The sums of the negative and of the positive deltas: of all requests up to each one, and of the acknowledged adds.
        let running = |deltas: &mut dyn Iterator<Item = i64>| {
            let sums = deltas.scan((0, 0), |sums, delta| {
                *sums = widen(*sums, delta);
                Some(*sums)
            });
            Vec::from_iter(std::iter::once((0, 0)).chain(sums))
        };
        let possible = |it: &Operation| {
            if it.outcome == Outcome::Failed {
                0
            } else {
                delta(it)
            }
        };
        let sent = running(&mut history.iter().map(possible));
        let acknowledged = running(&mut self.acknowledged.iter().map(|id| delta(&history[*id])));
        let horizon = |(id, value): &(usize, i64)| {
            let end = history[*id].end;
            let (low, high) = sent[history.partition_point(|it| it.start < end)];
            let before = self
                .acknowledged
                .partition_point(|add| history[*add].end < end);
            let allowed =
                |(down, up): &(i64, i64)| -> RangeInclusive<i64> { low + up..=high + down };
            let count =
                acknowledged[..=before].partition_point(|sums| allowed(sums).contains(value));
            count.saturating_sub(1)
        };
        self.reads.iter().map(horizon).collect()
    }
}

impl Workload for Counter {
    fn gap(&self, history: &[Operation]) -> Option<&'static str> {
        let served = BTreeSet::from_iter(
            self.acknowledged
                .iter()
                .map(|id| delta(&history[*id]).signum()),
        );
        if served.iter().all(|sign| *sign == 0) {
            return Some("no add that changes the sum succeeded");
        }
        let refused = history
            .iter()
            .map(|it| delta(it).signum())
            .find(|sign| *sign != 0 && !served.contains(sign))?;
        Some(if refused < 0 {
            "no decrement succeeded"
        } else {
            "no increment succeeded"
        })
    }

    fn step(&mut self, _: usize, random: &mut Rng) -> ClientStep {
        // As in Maelstrom, a counter that only grows draws again after a negative number.
        let delta = std::iter::repeat_with(|| {
            random
                .random::<bool>()
                .then(|| random.random_range(-5..5_i64))
        })
        .find(|delta| delta.is_none_or(|delta| delta >= self.lowest_delta));
        let Some(delta) = delta.flatten() else {
            return ClientStep::Send(json!({ "type": "read" }));
        };
        self.bounds = (self.bounds.0 + delta.min(0), self.bounds.1 + delta.max(0));
        ClientStep::Send(json!({ "delta": delta, "type": "add" }))
    }

    fn on_reply(
        &mut self,
        history: &[Operation],
        answer: &NodeReply<'_>,
    ) -> Result<Option<Value>, Violation> {
        let operation = &history[answer.id];
        if operation.kind() == "add" {
            self.acknowledged.push(answer.id);
            return Ok(None);
        }
        let value = answer.field("value", "an integer", Value::as_i64)?;
        let (low, high) = self.bounds;
        if !(low..=high).contains(&value) {
            let sentence = format!(
                "The deltas so far allow only {low} to {high}. Is one of them counted twice?"
            );
            let adds = (0..history.len())
                .rev()
                .filter(|id| delta(&history[*id]) != 0);
            return Err(Violation::new(sentence, adds.take(3).chain([answer.id])));
        }
        self.reads.push((answer.id, value));
        if matches!(operation.stage, TestPhase::Probe | TestPhase::Final)
            && self
                .sums
                .get_or_insert_with(|| sums(history))
                .contains(&value)
        {
            self.complete.insert(operation.worker);
        }
        if operation.stage == TestPhase::Final {
            self.done.insert(operation.worker);
        }
        Ok(None)
    }

    fn judge(&self, history: &[Operation]) -> CheckResult {
        let sums = sums(history);
        let finals = self
            .reads
            .iter()
            .filter(|(id, _)| history[*id].stage == TestPhase::Final);
        let Some(&(id, value)) = finals.clone().find(|(_, value)| !sums.contains(value)) else {
            return unread(history, &self.nodes);
        };
        let sum: i64 = self
            .acknowledged
            .iter()
            .map(|id| delta(&history[*id]))
            .sum();
        let unknown = history
            .iter()
            .filter(|it| it.outcome == Outcome::Unknown && delta(it) != 0)
            .count();
        let allowed = match (unknown, sums.first().zip(sums.last())) {
            (1.., Some((low, high))) => format!(
                " With {} whose outcome is unknown, some sums from {low} to {high} are right too.",
                counted(unknown as u64, "adds")
            ),
            _ => String::new(),
        };
        let right = finals.clone().find(|(_, value)| sums.contains(value));
        let node = history[id].node;
        let (elsewhere, earlier) = match right {
            Some((other, value)) => (
                format!(
                    "{} returns {value}, so {} has missed updates or reads stale state.",
                    self.nodes[history[*other].node], self.nodes[node]
                ),
                Vec::new(),
            ),
            None => {
                // What went wrong for good came after the last read that was up to date.
                let horizons = self.horizons(history);
                let is_fresh = |index: &usize| {
                    let start = history[self.reads[*index].0].start;
                    history[self.reads[*index].0].stage == TestPhase::Load
                        && self
                            .acknowledged
                            .get(horizons[*index])
                            .is_none_or(|next| history[*next].end > start)
                };
                let fresh = (0..self.reads.len()).rfind(is_fresh);
                let next = self.acknowledged[fresh.map_or(0, |index| horizons[index])..]
                    .iter()
                    .copied();
                let next = next.filter(|id| delta(&history[*id]) != 0).take(3);
                let since = fresh.map_or(
                    "",
                    |_| " The first read below is the last that can have been up to date.",
                );
                (
                    format!("No node has the right sum.{since}"),
                    next.chain(fresh.map(|index| self.reads[index].0)).collect(),
                )
            }
        };
        let sentence = format!(
            "At the end, {} returns {value}, but the acknowledged deltas add up to {sum}.{allowed} {elsewhere}",
            self.nodes[node]
        );
        let last = self
            .acknowledged
            .iter()
            .rfind(|id| delta(&history[**id]) != 0)
            .filter(|_| right.is_some());
        let shown = earlier
            .into_iter()
            .chain(last.copied())
            .chain(right.map(|(id, _)| *id))
            .chain([id]);
        CheckResult::Wrong(Violation::new(sentence, shown).eventual())
    }

    fn notes(&self) -> Vec<String> {
        vec!["A sum does not say which adds are in it, so reads may be staler than these figures say.".to_owned()]
    }

    fn sightings(&self, history: &[Operation]) -> Option<ReadObservations<'_>> {
        let horizons = self.horizons(history);
        Some(ReadObservations {
            writes: self
                .acknowledged
                .iter()
                .map(|id| (*id, history[*id].end))
                .collect(),
            reads: self.reads.iter().map(|(id, _)| *id).collect(),
            has: Box::new(move |read, write| write < horizons[read]),
        })
    }

    fn has_final_steps(&self) -> bool {
        true
    }

    fn probe(&self, worker: usize) -> Option<Value> {
        (!self.complete.contains(&worker)).then(|| json!({ "type": "read" }))
    }

    fn final_step(&mut self, worker: usize) -> Option<ClientStep> {
        (!self.done.contains(&worker)).then(|| ClientStep::Send(json!({ "type": "read" })))
    }

    fn keeps_client(&self, _: &Operation) -> bool {
        false
    }
}

/// 0 for a read.
fn delta(operation: &Operation) -> i64 {
    operation.request["delta"].as_i64().unwrap_or_default()
}

/// The sum of the acknowledged deltas and of any of those whose outcome is unknown.
fn sums(history: &[Operation]) -> BTreeSet<i64> {
    let with = |outcome| {
        history
            .iter()
            .filter(move |it| it.outcome == outcome)
            .map(delta)
    };
    let mut sums = BTreeSet::from([with(Outcome::Ok).sum()]);
    for delta in with(Outcome::Unknown).filter(|delta| *delta != 0) {
        sums.extend(Vec::from_iter(sums.iter().map(|sum| sum + delta)));
    }
    sums
}

#[cfg(test)]
mod tests {
    use super::super::script::{Line, play, shown};
    use super::*;

    fn lines(values: [i64; 2]) -> Vec<Line> {
        let add = |at: u64, delta: i64, answer| {
            (
                0,
                (at, at + 1),
                json!({ "type": "add", "delta": delta }),
                answer,
            )
        };
        let read = |at: u64, value: i64| {
            (
                1,
                (at, at + 1),
                json!({ "type": "read" }),
                json!({ "value": value }),
            )
        };
        vec![
            add(0, 3, json!({})),
            add(2, 4, json!({})),
            read(4, values[0]),
            add(6, -2, Value::Null),
            add(8, 1, json!(11)),
            read(1_000, values[1]),
        ]
    }

    fn counter() -> Counter {
        Counter {
            bounds: (-2, 8),
            ..Counter::new(&Settings::example(), -5)
        }
    }

    /// If this fails, an add that timed out must count, or one that was refused may.
    #[test]
    fn the_final_sum_has_every_acknowledged_add_and_any_that_timed_out() {
        let right = (-2..=8)
            .filter(|value| play(&mut counter(), lines([7, *value])).1 == CheckResult::Right);
        assert_eq!(Vec::from_iter(right), [5, 7]);
        assert_eq!(
            shown(&play(&mut counter(), lines([9, 7])).1, "counted twice"),
            [0, 1, 2]
        );
    }

    #[test]
    fn a_read_has_as_many_adds_as_its_sum_allows() {
        for (value, horizon) in [(0, 0), (3, 1), (4, 1), (7, 2)] {
            let mut counter = counter();
            let (history, _) = play(&mut counter, lines([value, 5]));
            assert_eq!(counter.horizons(&history), [horizon, 2], "{value}");
        }
    }
}
