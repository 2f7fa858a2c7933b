//! Makes a failing plan smaller, as long as it fails in the same way: until nothing can be removed from it, or too much was tried.
//!
//! Reference: A. Zeller, R. Hildebrandt, Simplifying and isolating failure-inducing input, IEEE TSE 28(2), 2002. As there, half of a list is
//! tried first, then smaller parts. Departs from it: parts are only removed, never tried alone.

mod faults;
mod prelude;
mod script;

use super::candidate::CandidatePlan;
use super::plan_schema::FAULT;
use super::random::span;
use faults::time;
use script::scripts;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tidemark_core::span::Span;
use tidemark_support::diagnostic::path::{Path, PathSegment};
use xxhash_rust::xxh3::xxh3_64;

/// Returns the smallest plan that was found to fail as this one does.
pub(super) fn shrink(
    candidate: &CandidatePlan,
    fails: impl Fn(&CandidatePlan) -> bool,
) -> CandidatePlan {
    let mut shrinking = Shrinker {
        smallest: candidate.clone(),
        fails,
        tried: BTreeSet::new(),
    };
    shrinking.write_script();
    shrinking.skip_prelude();
    // Removing a key can change all random draws, so that comes last.
    for is_last in [false, true] {
        let mut before = None;
        while before.replace(shrinking.smallest.clone()).as_ref() != Some(&shrinking.smallest) {
            shrinking.write_script();
            shrinking.shorten_lists();
            shrinking.halve_sizes();
            if is_last {
                shrinking.simplify_steps();
                shrinking.remove_keys();
            } else {
                shrinking.narrow_rules();
            }
            shrinking.merge_faults();
        }
    }
    shrinking.smallest
}

struct Shrinker<F> {
    smallest: CandidatePlan,
    fails: F,
    /// The hashes of the plans that were tried. None is tried twice, so changes cannot go in circles.
    tried: BTreeSet<u64>,
}

impl<F: Fn(&CandidatePlan) -> bool> Shrinker<F> {
    /// Keeps a change if the plan still fails. Returns whether it does.
    fn change(&mut self, change: impl FnOnce(&mut CandidatePlan)) -> bool {
        let mut next = self.smallest.clone();
        change(&mut next);
        if next == self.smallest
            || self.tried.len() == MOST_TRIES
            || !self.tried.insert(xxh3_64(next.0.to_string().as_bytes()))
        {
            return false;
        }
        let fails = (self.fails)(&next);
        if fails {
            self.smallest = next;
        }
        fails
    }

    fn write_script(&mut self) {
        // Steps that repeat are written out, so that each operation can be removed.
        let steps = self.smallest.0.pointer(STEPS).and_then(Value::as_array);
        if steps.is_some_and(|steps| steps.iter().all(|it| it.get("times").is_none())) {
            return;
        }
        for script in scripts(&self.smallest) {
            if self.change(|next| *next = script) {
                return;
            }
        }
    }

    /// Removes faults, network rules, repairs, and steps of a script.
    fn shorten_lists(&mut self) {
        self.shorten_list("/fault");
        self.shorten_list(STEPS);
        self.list_occurrences();
        self.end_early();
        for list in ["/fault", "/repair"] {
            self.shorten_list(list);
        }
        // Without latency, all messages of an operation have the same time, which hides their order.
        if self
            .smallest
            .0
            .pointer("/network/0/latency/constant")
            .is_none()
            || self.smallest.0.pointer("/network/1").is_some()
        {
            self.shorten_list("/network");
        }
        for index in 0..self.smallest.0[FAULT].as_array().map_or(0, Vec::len) {
            self.shorten_fault(index);
        }
    }

    fn shorten_list(&mut self, pointer: &str) {
        if let Some(Value::Array(mut list)) = self.smallest.0.pointer(pointer).cloned() {
            minimize(&mut list, |rest| {
                self.change(|next| {
                    *next.0.pointer_mut(pointer).expect("it was there") = rest.into()
                })
            });
        }
    }

    /// Numbers the operations from 1, takes the script's own key, and rounds the times.
    fn simplify_steps(&mut self) {
        let mut change_all = |change: &dyn Fn(&mut serde_json::Map<String, Value>)| {
            self.change(|next| {
                let steps = next
                    .0
                    .pointer_mut(STEPS)
                    .and_then(Value::as_array_mut)
                    .into_iter()
                    .flatten();
                steps.filter_map(Value::as_object_mut).for_each(change)
            })
        };
        for key in ["number", "key", "retry_at"] {
            change_all(&|step| _ = step.shift_remove(key));
        }
        for unit in [100, 1_000] {
            change_all(&|step| {
                step["at"] = json!(
                    time(&step["at"])
                        .map(|at| Span(Duration::from_micros(at.as_micros() as u64 / unit * unit)))
                )
            });
        }
    }

    /// Shortens the run, and makes load and cluster smaller.
    fn halve_sizes(&mut self) {
        for size in SIZES {
            let path: Path = size.parse().expect("it is written like a path");
            let mut is_smaller = true;
            while is_smaller {
                is_smaller = self.change(|next| {
                    if let Some(value) = next.at(path.steps()) {
                        halve(value);
                    }
                });
            }
        }
    }

    /// Removes whole tables, then keys, then what is inside of these. Defaults take their place.
    fn remove_keys(&mut self) {
        let mut level = vec![Path::default()];
        while !level.is_empty() {
            let mut below = Vec::new();
            for path in level {
                let value = self.smallest.at(path.steps()).cloned().unwrap_or_default();
                match value {
                    Value::Object(table) => below.extend(table.keys().map(|key| path.key(key))),
                    // Lists have been shortened already.
                    Value::Array(list) => below.extend((0..list.len()).map(|at| path.index(at))),
                    _ => {}
                }
            }
            for path in &below {
                if let Some(PathSegment::Key(key)) = path.steps().last()
                    && !KEPT.contains(&key.as_str())
                {
                    self.change(|next| next.take_out(path));
                }
            }
            level = below;
        }
    }
}

/// Removes as many items as it can while the rest is still `enough`.
pub(super) fn minimize<T: Clone>(items: &mut Vec<T>, mut enough: impl FnMut(&[T]) -> bool) {
    let mut size = items.len();
    while size > 0 {
        // From the end, so that what is removed does not move what is still to be tried.
        let mut end = items.len();
        while end > 0 {
            let start = end.saturating_sub(size);
            let rest = [&items[..start], &items[end..]].concat();
            if enough(&rest) {
                *items = rest;
            }
            end = start;
        }
        size = size.min(items.len() + 1) / 2;
    }
}

fn halve(value: &mut Value) {
    let half: Option<Value> = match &*value {
        Value::String(time) => time.parse().ok().map(|Span(time)| span(time / 2).into()),
        Value::Number(number) => match number.as_u64() {
            Some(count) => Some(count.div_ceil(2).into()),
            None => number.as_f64().map(|rate| (rate / 2.0).ceil().into()),
        },
        _ => None,
    };
    if let Some(half) = half {
        *value = half;
    }
}

/// These keys stay. After a shorter quiet phase, replicas may differ only because it was too short. The others say what happens.
const KEPT: [&str; 11] = [
    "settle",
    "network",
    "links",
    "methods",
    "node",
    "key",
    "for",
    "restart_after",
    "do",
    "client",
    "warmup",
];
const STEPS: &str = "/workload/step";
const SIZES: [&str; 13] = [
    "client.rate",
    "duration",
    "warmup",
    "client.count",
    "cluster.nodes",
    "cluster.spares",
    "cluster.gateways",
    "replication.n",
    "replication.r",
    "replication.w",
    "workload.keys",
    "workload.records",
    "workload.value_bytes",
];
const MOST_TRIES: usize = 10_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial_run::TrialRun;
    use bytes::Bytes;
    use tidemark_core::event::{Operation, OperationKind};
    use tidemark_core::id::{NodeId, OperationId};

    /// If this fails, plans that were found are larger than they need to be, or do not fail any more.
    #[test]
    fn only_what_the_failure_needs_is_left() {
        let faults: Vec<_> = (0..9)
            .map(|number| json!({ "at": "1s", "crash": format!("n{number}") }))
            .collect();
        let plan = CandidatePlan(json!({
            "seed": 3,
            "settle": "20s",
            "client": { "rate": 50.0, "route": "random" },
            "repair": [{ "kind": "read" }],
            "fault": faults,
        }));
        let fails = |plan: &CandidatePlan| {
            let has = |node: &str| {
                let faults = plan.0["fault"].as_array();
                faults.is_some_and(|faults| faults.iter().any(|fault| fault["crash"] == node))
            };
            let rate = plan.0["client"]["rate"].as_f64();
            has("n2") && has("n7") && rate.is_some_and(|rate| rate >= 10.0)
        };
        let expected = json!({
            "settle": "20s",
            "client": { "rate": 13.0 },
            "fault": [{ "crash": "n2" }, { "crash": "n7" }],
        });
        assert_eq!(shrink(&plan, fails).0, expected);
    }

    /// If this fails, a script does not do what the load did, and plans keep their random load.
    #[test]
    fn a_script_repeats_what_the_load_did() {
        for (seed, update) in [(1, "read-first"), (2, "remembered"), (3, "blind")] {
            let load = load(seed, update);
            let expected = done(&load);
            let scripts = scripts(&load);
            // At the exact times, a write begins before the answer to its read has come.
            for script in scripts
                .iter()
                .step_by(if update == "read-first" { 2 } else { 1 })
            {
                assert_eq!(done(script), expected, "{}", script.text());
            }
            assert_eq!(scripts.len(), 3);
        }
    }

    /// If this fails, a reader has to find the operation that matters among all those of a random load.
    #[test]
    fn only_the_operation_that_matters_is_left_of_a_load() {
        let is_read = |step: &Value| step["do"] == "get";
        let fails = |plan: &CandidatePlan| {
            let steps = plan.0["workload"]["step"].as_array();
            plan.plan().is_ok() && steps.is_none_or(|steps| steps.iter().any(is_read))
        };
        let smallest = shrink(&load(1, "blind"), fails);
        let steps = smallest.0["workload"]["step"].as_array();
        let is_small = steps.is_some_and(|steps| steps.len() == 1 && is_read(&steps[0]));
        assert!(is_small, "{}", smallest.text());
    }

    fn load(seed: u64, update: &str) -> CandidatePlan {
        CandidatePlan(json!({
            "question": "What do clients do?",
            "seed": seed,
            "duration": "2s",
            "cluster": { "nodes": 3 },
            "replication": { "kind": "strict", "n": 2, "r": 1, "w": 1 },
            "network": [{ "latency": { "constant": "1ms" } }],
            "workload": { "kind": "uniform", "keys": 2, "reads": 0.5, "value_bytes": 1 },
            "client": { "count": 3, "rate": 20.0, "arrivals": "fixed", "update": update },
        }))
    }

    /// Each operation with its key, kind and node, and whether it has a context.
    fn done(candidate: &CandidatePlan) -> Vec<(OperationId, Bytes, OperationKind, NodeId, bool)> {
        let plan = candidate.plan().unwrap();
        let trial = TrialRun::run(&plan, &|_| {}).unwrap();
        let facts = |it: &Operation| {
            (
                it.id,
                it.key.clone(),
                it.kind,
                it.asked,
                it.context_from.is_some(),
            )
        };
        script::operations(&trial).into_iter().map(facts).collect()
    }
}
