//! Replaces a random load with a script of the same operations, which can then be removed one by one.

use crate::candidate::CandidatePlan;
use crate::trial_run::TrialRun;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind, Purpose};
use tidemark_core::id::Role;
use tidemark_core::span::Span;
use tidemark_core::time::nanoseconds;

/// The plan with a script in place of its load, in three ways: in whole milliseconds, at the exact times, and with a time of its own for
/// each step.
pub(super) fn scripts(candidate: &CandidatePlan) -> Vec<CandidatePlan> {
    let Ok(plan) = candidate.plan() else {
        return Vec::new();
    };
    let trial = TrialRun::trace(&plan, &|_| {}, None);
    let script = |unit: Option<Duration>| {
        let mut script = candidate.clone();
        script.0["workload"] =
            json!({ "kind": "script", "keys": 1, "value_bytes": 1, "step": steps(&trial, unit) });
        script.take_out(&"client.rate".parse().expect("it is written like a path"));
        script
    };
    [
        Some(Duration::from_millis(1)),
        None,
        Some(Duration::from_nanos(1)),
    ]
    .map(script)
    .into()
}

/// With a `unit`, each step has a multiple of it to itself. Reads then come a little earlier than they did, and writes a little later, so
/// that a write has the context of the read before it.
fn steps(trial: &TrialRun<'_>, unit: Option<Duration>) -> Vec<Value> {
    let mut asked = BTreeMap::<_, Vec<_>>::new();
    for event in &trial.events {
        if let Event::Sent {
            operation,
            from,
            to,
            ..
        } = event
            && from.role() == Role::Client
        {
            asked.entry(*operation).or_default().push(*to);
        }
    }
    let mut last = 0;
    let step = |it: &Operation| {
        let is_write = it.kind != OperationKind::Get;
        let at = unit.map(nanoseconds).map_or(it.invoked, |unit| {
            last = (nanoseconds(it.invoked) / unit + u64::from(is_write)).max(last + 1);
            Duration::from_nanos(last * unit)
        });
        let (node, retries) = asked
            .get(&it.id)
            .and_then(|it| it.split_first())
            .unwrap_or((&it.asked, &[]));
        let mut step = json!({
            "at": Span(at), "client": it.id.issuer(), "number": it.id.sequence(), "do": it.kind, "key": String::from_utf8_lossy(&it.key), "node": node,
        });
        if is_write && it.context_from.is_none() {
            step["context"] = "none".into();
        }
        if !retries.is_empty() {
            step["retry_at"] = json!(retries);
        }
        step
    };
    operations(trial).into_iter().map(step).collect()
}

/// The operations that a script can repeat, in order of time.
pub(super) fn operations<'a>(trial: &'a TrialRun<'_>) -> Vec<&'a Operation> {
    let is_of_load = |it: &&Operation| {
        it.attempts > 0 && it.purpose != Purpose::Reconcile && it.invoked < trial.plan.duration.0
    };
    let mut all = Vec::from_iter(trial.operations().filter(is_of_load));
    all.sort_by_key(|it| (it.invoked, it.id));
    all
}
