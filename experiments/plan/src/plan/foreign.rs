//! Checks what a plan asks of a store that is not Tidemark's own.

use super::check::at;
use super::client::{Route, Update};
use super::machine::Harm;
use super::{Fault, Plan};
use serde::Serialize;
use tidemark_proto::event::Detail;
use tidemark_store::system::{Nodes, OWN, build};
use tidemark_support::diagnostic::error::PlanError;

/// What cannot be done to the plan's store, whatever the back-end.
pub(super) fn check(plan: &Plan) -> Vec<PlanError> {
    let kind = &plan.system.kind;
    let Ok(Some(store)) = build(&plan.system) else {
        return Vec::new();
    };
    let has_messages = matches!(store.nodes, Nodes::Programs(_));
    let refuse = |path: &str, reason: String| {
        let reason = format!("{path} {reason}");
        PlanError::new(at(path), reason).also(at("system"))
    };
    let mut errors = Vec::new();
    let (most, names) = match &store.nodes {
        Nodes::Servers(system) if system.arrivals().is_some() => {
            (Detail::Arrivals, "\"arrivals\", \"faults\" or \"none\"")
        }
        Nodes::Servers(_) | Nodes::Programs(_) => (Detail::Faults, "\"faults\" or \"none\""),
    };
    if plan.events > most {
        let events = written(&plan.events);
        let reason =
            format!("is {events}, but {kind} does not report that level of detail; choose {names}");
        errors.push(refuse("events", reason));
    }
    let has_gateways = plan.cluster.gateways > 0;
    if has_gateways && store.gateways.is_none() {
        let reason = format!("is {}, but {kind} has no gateways", plan.cluster.gateways);
        errors.push(refuse("cluster.gateways", reason));
    }
    if !plan.front.protocols.is_empty() {
        let reason = format!("is not empty, but {kind} speaks only its own protocol");
        errors.push(refuse("front.protocols", reason));
    }
    if plan.cluster.spares > 0 {
        let reason = format!("is {}, but {kind} has no spare nodes", plan.cluster.spares);
        errors.push(refuse("cluster.spares", reason));
    }
    if let (true, Route::Primary, Some(gateways)) =
        (has_gateways, plan.client.route, store.gateways)
    {
        let reason = format!(
            "is \"primary\", but clients of {kind} go through its {gateways}; choose \"sticky\""
        );
        errors.push(refuse("client.route", reason));
    }
    if store.has_primary && !has_gateways && plan.client.route != Route::Primary {
        let route = written(&plan.client.route);
        let reason = format!("is {route}, but only n1 of {kind} takes writes; choose \"primary\"");
        errors.push(refuse("client.route", reason));
    }
    if plan.client.update != Update::Blind {
        let update = written(&plan.client.update);
        let reason = format!("is {update}, but {kind} has no contexts; choose \"blind\"");
        errors.push(refuse("client.update", reason));
    }
    for (place, fault) in plan.fault.iter().enumerate() {
        let path = format!("fault[{place}]");
        let reason = match fault {
            Fault::Members(_) => Some(format!(
                "changes the members, which {kind} does not support here"
            )),
            Fault::Machine(fault) => match &fault.harm {
                Harm::Crash(_) | Harm::Wipe(_) | Harm::PowerLoss(_) => None,
                Harm::Pause(_) if store.can_pause => None,
                Harm::Pause(_)
                | Harm::Clock(_)
                | Harm::SlowSync(_)
                | Harm::DiskFull(_)
                | Harm::BitRot(_) => {
                    let pause = if store.can_pause { ", pause" } else { "" };
                    Some(format!(
                        "is not supported for {kind}; choose one of: crash, wipe{pause}"
                    ))
                }
            },
            Fault::Rule(_) => None,
        };
        errors.extend(reason.map(|reason| refuse(&path, reason)));
    }
    let network = plan.network.iter().enumerate();
    let network = network.map(|(place, rule)| (format!("network[{place}]"), rule));
    let faults = plan
        .fault
        .iter()
        .enumerate()
        .filter_map(|(place, fault)| match fault {
            Fault::Rule(rule) => Some((format!("fault[{place}]"), &**rule)),
            Fault::Machine(_) | Fault::Members(_) => None,
        });
    for (path, rule) in network.chain(faults) {
        let reason = if has_messages {
            let why = "needs to know which request each reply answers, but";
            (rule.kind == "round-trip").then(|| {
                format!("{why} nodes of {kind} do not provide that information; choose latency")
            })
        } else {
            let why = if rule.selector.methods.is_some() {
                Some("requests cannot be told apart; leave out methods")
            } else {
                rule.not_for_tcp()
            };
            why.map(|why| format!("cannot be applied to the TCP connections of {kind}: {why}"))
        };
        errors.extend(reason.map(|reason| refuse(&path, reason)));
    }
    errors
}

/// A value as a plan has it.
fn written(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

pub(super) fn in_backend(plan: &Plan, backend: &str) -> Option<PlanError> {
    let kind = &plan.system.kind;
    let store = build(&plan.system).ok().flatten();
    let needs_real = store.is_some_and(|store| matches!(store.nodes, Nodes::Servers(_)));
    (needs_real && backend != "real").then(|| {
        let reason = format!("system.kind is {kind:?}, but the back-end {backend} runs only {OWN:?} and \"maelstrom\"; choose the back-end \"real\"");
        PlanError::new(at("system.kind"), reason)
    })
}
