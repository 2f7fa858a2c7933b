//! Makes the faults of a failing plan fewer, narrower and less random.

use super::Shrinker;
use crate::candidate::CandidatePlan;
use crate::plan_schema::FAULT;
use crate::random::span;
use crate::trial_run::TrialRun;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tidemark_core::event::{Event, MessageRecord};
use tidemark_core::span::Span;
use tidemark_plan::machine::injections;

impl<F: Fn(&CandidatePlan) -> bool> Shrinker<F> {
    pub(super) fn faults(&self) -> Vec<Value> {
        self.smallest.0[FAULT]
            .as_array()
            .cloned()
            .unwrap_or_default()
    }

    fn change_fault(&mut self, index: usize, changes: &Value) -> bool {
        self.change(|next| patch(&mut next.0[FAULT][index], changes))
    }

    /// Gives each occurrence of a machine fault an entry of its own, with the nodes that it struck.
    pub(super) fn list_occurrences(&mut self) {
        let all = self
            .smallest
            .plan()
            .map(|it| injections(&it))
            .unwrap_or_default();
        let mut faults = Vec::new();
        for fault in self.faults() {
            let own = Vec::from_iter(
                all.iter()
                    .filter(|it| fault["name"] == it.span.name && it.effect.stops_process()),
            );
            faults.extend(own.is_empty().then(|| fault.clone()));
            for (it, number) in own.iter().zip(1..) {
                let name = if own.len() > 1 {
                    format!("{}.{number}", it.span.name)
                } else {
                    it.span.name.clone()
                };
                let mut one = fault.clone();
                patch(
                    &mut one,
                    &json!({ "name": name, &it.span.kind: it.nodes, "every": null, "jitter": null, "until": null }),
                );
                set_period(&mut one, it.span.from, it.span.until);
                faults.push(one);
            }
        }
        if faults != self.faults() {
            self.change(|next| next.0[FAULT] = faults.into());
        }
    }

    /// Ends the load soon after the last step of the script.
    pub(super) fn end_early(&mut self) {
        let steps = self.smallest.0["workload"]["step"]
            .as_array()
            .into_iter()
            .flatten();
        let Some(last) = steps.filter_map(|it| time(&it["at"])).max() else {
            return;
        };
        for more in [1_000, 200, 20] {
            let end = Duration::from_millis(last.as_millis() as u64 + more);
            if Some(end) >= time(&self.smallest.0["duration"]) {
                continue;
            }
            let mut faults = self.faults();
            faults.retain(|it| time(&it["at"]) < Some(end));
            for fault in &mut faults {
                if let Some((from, until)) = period(fault) {
                    set_period(fault, from, until.min(end));
                }
            }
            self.change(|next| {
                (next.0["duration"], next.0[FAULT]) = (json!(Span(end)), faults.into())
            });
        }
    }

    /// Lets one fault do the work of two: for the time of both, and with the links, methods or nodes of both.
    pub(super) fn merge_faults(&mut self) {
        let count = self.faults().len();
        for gone in (0..count).rev().filter(|_| count <= MOST_MERGED) {
            let faults = self.faults();
            for (kept, is_wider) in (0..faults.len())
                .filter(|it| *it != gone)
                .flat_map(|it| [(it, false), (it, true)])
            {
                let (mut rest, other) = (faults.clone(), &faults[gone]);
                let Some((own, its)) = period(&rest[kept]).zip(period(other)) else {
                    continue;
                };
                set_period(&mut rest[kept], own.0.min(its.0), own.1.max(its.1));
                for key in LISTS.into_iter().filter(|_| is_wider) {
                    if let (Some(Value::Array(list)), Value::Array(more)) =
                        (rest[kept].get_mut(key), &other[key])
                    {
                        list.retain(|it| !more.contains(it));
                        list.extend(more.clone());
                    }
                }
                rest.remove(gone);
                if self.change(|next| next.0[FAULT] = rest.into()) {
                    break;
                }
            }
        }
    }

    /// Limits each rule to the time, links and methods of the messages that matter, and then takes the chance out of it.
    pub(super) fn narrow_rules(&mut self) {
        for (index, rule) in self.faults().iter().enumerate() {
            let Some(kind) = ["loss", "latency", "duplicate"]
                .into_iter()
                .find(|it| rule.get(it).and(rule.get("name")).is_some())
            else {
                continue;
            };
            self.narrow_period(index);
            let hits = self.hits(index);
            let links =
                BTreeSet::from_iter(hits.iter().map(|it| format!("{} -> {}", it.from, it.to)));
            self.change_fault(index, &json!({ "links": links, "methods": BTreeSet::from_iter(hits.iter().map(|it| &it.method)) }));
            self.shorten_fault(index);
            self.narrow_period(index);
            let certain = if kind == "duplicate" { kind } else { "loss" };
            if self.change_fault(
                index,
                &json!({ "probability": null, "latency": null, certain: 1 }),
            ) || kind != "latency"
                || rule[kind].get("constant").is_some()
            {
                continue;
            }
            let hits = self.hits(index);
            hits.iter().take(4).any(|it| {
                self.change_fault(
                    index,
                    &json!({ "probability": null, kind: { "constant": span(it.intended) } }),
                )
            });
        }
    }

    fn narrow_period(&mut self, index: usize) {
        let Some((from, until)) = period(&self.smallest.0[FAULT][index]) else {
            return;
        };
        let moments = Vec::from_iter(BTreeSet::from_iter(
            self.hits(index).iter().map(|it| it.at.as_millis() as u64),
        ));
        let mut is_enough = |first: u64, last: u64| {
            let (from, until) = (
                from.max(Duration::from_millis(first)),
                until.min(Duration::from_millis(last + 1)),
            );
            period(&self.smallest.0[FAULT][index]) == Some((from, until))
                || self.change(|next| set_period(&mut next.0[FAULT][index], from, until))
        };
        let last = moments.partition_point(|last| !is_enough(0, *last));
        if let Some(end) = moments.get(last) {
            _ = moments[..=last].partition_point(|first| is_enough(*first, *end));
        }
    }

    /// Removes links, methods and nodes from a fault.
    pub(super) fn shorten_fault(&mut self, index: usize) {
        for key in LISTS {
            self.shorten_list(&format!("/{FAULT}/{index}/{key}"));
        }
    }

    /// The messages that a rule with a name hits.
    fn hits(&self, index: usize) -> Vec<MessageRecord> {
        let (name, plan) = (&self.smallest.0[FAULT][index]["name"], self.smallest.plan());
        let events = plan
            .map(|it| TrialRun::trace(&it, &|_| {}, None).events)
            .unwrap_or_default();
        let hits = events.into_iter().filter_map(|event| match event {
            Event::Fate(it) if it.rules.split('+').any(|it| name == it) => Some(*it),
            _ => None,
        });
        hits.collect()
    }
}

/// Sets keys of a table, and removes those whose new value is null.
fn patch(table: &mut Value, changes: &Value) {
    if let (Value::Object(table), Value::Object(changes)) = (table, changes) {
        table.extend(changes.clone());
        table.retain(|_, value| !value.is_null());
    }
}

pub(super) fn time(value: &Value) -> Option<Duration> {
    value.as_str()?.parse().ok().map(|Span(time)| time)
}

pub(super) fn period(fault: &Value) -> Option<(Duration, Duration)> {
    let at = time(&fault["at"])?;
    Some((at, at + LENGTHS.iter().find_map(|key| time(&fault[key]))?))
}

pub(super) fn set_period(fault: &mut Value, from: Duration, until: Duration) {
    fault["at"] = json!(Span(from));
    if let Some(key) = LENGTHS.iter().find(|key| fault.get(key).is_some()) {
        fault[key] = json!(Span(until.saturating_sub(from)));
    }
}

const LENGTHS: [&str; 2] = ["for", "restart_after"];
const LISTS: [&str; 5] = ["methods", "links", "crash", "power_loss", "pause"];
/// Every pair is tried.
const MOST_MERGED: usize = 10;
