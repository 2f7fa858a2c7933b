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
    let calm = Plan {
        fault: Vec::new(),
        network: Vec::new(),
        settle: Span::default(),
        warmup: Span::default(),
        ..plan.clone()
    };
    let first = [50, 1_500, 6_000].into_iter().find_map(|ms| {
        let step =
            json!({ "at": "0s", "client": "c1", "do": "put", "times": ms / 50, "every": "50ms" });
        let mut plan = with_script(&calm, &[step], Duration::from_millis(ms));
        plan.client.retries = calm.client.retries;
        TrialRun::trace(&plan, &|_| {}, None)
            .operations()
            .find(|it| it.is_served())
            .map(|it| it.returned)
    });
    first.unwrap_or_default()
}

/// How long the others take to acknowledge a write once the busiest node is cut off, or the `startup` if that is longer or they never do.
pub(super) fn failover(plan: &Plan, startup: Duration) -> Duration {
    let put = |at: Duration, node: &NodeId| json!({ "at": Span(at), "client": "c1", "do": "put", "node": node });
    let (nodes, cut_at) = (plan.nodes(), startup + Duration::from_millis(200));
    let steps = Vec::from_iter(nodes.iter().map(|node| put(startup, node)));
    let calm = find(&with_script(plan, &steps, cut_at), &[]);
    let sent = |node: &&NodeId| {
        calm.values()
            .flatten()
            .filter(|it| it.node == **node && it.peer != it.node)
            .count()
    };
    let busiest = nodes.iter().max_by_key(sent).expect("a cluster has a node");
    let others = Vec::from_iter(nodes.iter().filter(|it| *it != busiest));
    // One early write may need just that node, even if the store has no leader.
    let delays = [5, 10, 15, 100, 200, 350, 550, 800, 1_200, 2_000].map(Duration::from_millis);
    let steps = Vec::from_iter(
        delays
            .iter()
            .zip(others.iter().cycle())
            .map(|(delay, node)| put(cut_at + *delay, node)),
    );
    if steps.is_empty() {
        return startup;
    }
    let length = Duration::from_millis(2_200);
    let cut = json!({ "at": Span(cut_at), "for": Span(length), "partition": { "groups": [[busiest], others] } });
    let moments = find(&with_script(plan, &steps, cut_at + length), &[cut]);
    let first = moments
        .get(&Trigger::Acknowledgement)
        .and_then(|it| it.first());
    let first = first.map(|it| it.at.saturating_sub(cut_at));
    startup.max(first.filter(|it| *it < length).unwrap_or_default())
}

/// The workload with these steps.
pub(super) fn script(steps: &[Value]) -> Value {
    json!({ "kind": "script", "keys": 1, "value_bytes": 1, "step": steps })
}

/// The plan with only these steps as its load. Clients wait for a second, and do not retry.
pub(super) fn with_script(plan: &Plan, steps: &[Value], duration: Duration) -> Plan {
    let mut plan = Plan {
        workload: serde_json::from_value(script(steps)).expect("it has a kind"),
        duration: Span(duration),
        ..plan.clone()
    };
    (plan.client.retries, plan.client.timeout) = (0, Span(Duration::from_secs(1)));
    plan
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
