//! The events at which faults are aimed. A trial run finds their times, so the result is an ordinary plan.

use super::trial_run::TrialRun;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, OperationKind};
use tidemark_core::id::{NodeId, Role};
use tidemark_core::span::Span;
use tidemark_plan::Plan;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trigger {
    Store,
    Acknowledgement,
    /// Of a message with this method.
    Send(&'static str),
}

/// When and where an event happened.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub(super) at: Duration,
    pub(super) node: NodeId,
    /// The node to which it sent a message; otherwise the node itself.
    pub(super) peer: NodeId,
}

pub(super) type TriggerTimes = BTreeMap<Trigger, Vec<Moment>>;

/// Whether a store with this [`startup`] waits for timers, as it does to elect a leader. It needs as long to get over a fault.
pub(super) fn is_slow(startup: Duration) -> bool {
    startup >= Duration::from_millis(100)
}

/// How long a calm cluster takes to acknowledge its first write; zero if it never does.
pub(super) fn startup(plan: &Plan) -> Duration {
    let mut plan = Plan {
        fault: Vec::new(),
        network: Vec::new(),
        settle: Span::default(),
        warmup: Span::default(),
        ..plan.clone()
    };
    plan.client.timeout = Span(Duration::from_secs(1));
    let first = [50, 1_500, 6_000].into_iter().find_map(|ms| {
        let step =
            json!([{ "at": "0s", "client": "c1", "do": "put", "times": ms / 50, "every": "50ms" }]);
        plan.workload = serde_json::from_value(
            json!({ "kind": "script", "keys": 1, "value_bytes": 1, "step": step }),
        )
        .ok()?;
        plan.duration = Span(Duration::from_millis(ms));
        TrialRun::trace(&plan, &|_| {}, None)
            .operations()
            .find(|it| it.is_served())
            .map(|it| it.returned)
    });
    first.unwrap_or_default()
}

/// Runs a plan with these faults in place of its own.
pub(super) fn find(plan: &Plan, faults: &[Value]) -> TriggerTimes {
    let fault = faults
        .iter()
        .filter_map(|it| serde_json::from_value(it.clone()).ok())
        .collect();
    let plan = Plan {
        fault,
        settle: Span::default(),
        ..plan.clone()
    };
    let mut moments = BTreeMap::<_, Vec<_>>::new();
    for event in TrialRun::trace(&plan, &|_| {}, None).events {
        let (trigger, node) = match &event {
            Event::Stored(it) => (Trigger::Store, it.node),
            Event::Returned(it) if it.kind != OperationKind::Get && it.is_served() => {
                (Trigger::Acknowledgement, it.asked)
            }
            Event::Sent { from, method, .. } if from.role() == Role::Node => {
                (Trigger::Send(method.name()), *from)
            }
            _ => continue,
        };
        let peer = match event {
            Event::Sent { to, .. } if to.role() == Role::Node => to,
            _ => node,
        };
        moments.entry(trigger).or_default().push(Moment {
            at: event.at(),
            node,
            peer,
        });
    }
    moments
}

/// Messages that were sent before such a restart arrive after it.
pub(super) const QUICK_RESTART: Duration = Duration::from_micros(500);
