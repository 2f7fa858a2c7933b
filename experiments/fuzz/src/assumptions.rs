//! The assumptions of a protocol: drawn plans go to their edge, and a run beyond them breaks no promise.

use super::check_result::outside;
use super::plan_schema::{FAULT, NETWORK};
use super::trial_run::TrialRun;
use serde_json::{Value, json};
use tidemark_core::event::{DeliveryOutcome, Event};
use tidemark_core::skew::{Offset, Skew};
use tidemark_core::span::Span;
use tidemark_plan::Plan;
use tidemark_plan::machine::{FaultEffect, injections};
use tidemark_replica::declaration::Assumption;
use tidemark_verdict::NotJudgedReason;

pub(super) fn of(plan: &Plan) -> Vec<Assumption> {
    plan.replication
        .declaration()
        .unwrap_or_default()
        .assumptions
}

/// Changes a drawn plan so that it meets an assumption. Wrong clocks become as wrong as they may be.
pub(super) fn impose(assumption: Assumption, plan: &mut Value) {
    let mut retain = |keeps: &dyn Fn(&mut Value) -> bool| {
        for list in [NETWORK, FAULT] {
            if let Some(Value::Array(faults)) = plan.get_mut(list) {
                faults.retain_mut(keeps);
            }
        }
    };
    match assumption {
        Assumption::NoRetries => plan["client"]["retries"] = 0.into(),
        Assumption::NoDuplicates => retain(&|it| it.get("duplicate").is_none()),
        Assumption::NoCrashes => retain(&|it| {
            ["crash", "power_loss", "wipe"]
                .iter()
                .all(|kind| it.get(kind).is_none())
        }),
        Assumption::MaxDrift(most) => retain(&|it| {
            it.pointer_mut("/clock/steady_drift").is_none_or(|drift| {
                *drift = most.copysign(drift.as_f64().unwrap_or(1.0)).into();
                most > 0.0
            })
        }),
        Assumption::MaxClockOffset(most) => retain(&|it| {
            it.get_mut("clock").filter(|it| it.get("steady_drift").is_none()).is_none_or(|clock| {
                let is_behind = clock["offset"].as_str().is_some_and(|it| it.starts_with('-'));
                *clock = json!({ "node": clock["node"], "offset": format!("{}{most}", if is_behind { "-" } else { "" }) });
                !most.0.is_zero()
            })
        }),
        Assumption::MinNodes(least) => {
            plan["cluster"]["nodes"] = plan["cluster"]["nodes"]
                .as_u64()
                .max(Some(least.into()))
                .into()
        }
        _ => {}
    }
}

/// The first assumption that a run did not meet.
pub(super) fn breach(trial: &TrialRun<'_>) -> Option<NotJudgedReason> {
    let has = |is_so: fn(&Event) -> bool| trial.events.iter().any(is_so);
    let skews = || {
        injections(trial.plan)
            .into_iter()
            .filter_map(|it| match it.effect {
                FaultEffect::Skew(skew) => {
                    Some((skew, (it.span.until - it.span.from).as_secs_f64()))
                }
                _ => None,
            })
    };
    of(trial.plan).into_iter().find_map(|assumption| {
        let (is_breached, cause, remedy) = match assumption {
            Assumption::NoRetries => (
                trial.operations().any(|it| it.attempts > 1),
                "a client sent a request again",
                "leave out client.retries and client.failover",
            ),
            Assumption::NoDuplicates => (
                has(
                    |it| matches!(it, Event::Fate(it) if it.verdict == DeliveryOutcome::Duplicated),
                ),
                "a message was duplicated",
                "leave out the rule `duplicate`",
            ),
            Assumption::NoCrashes => (
                has(|it| matches!(it, Event::Machine { change, .. } if change.is_death())),
                "a node crashed",
                "leave out that fault",
            ),
            Assumption::MaxDrift(most) => (
                skews().any(|it| matches!(it.0, Skew::SteadyDrift(drift) if drift.abs() > most)),
                "timers drifted too far",
                "lower `steady_drift`",
            ),
            Assumption::MaxClockOffset(Span(most)) => (
                skews().any(|(skew, seconds)| match skew {
                    Skew::Offset(Offset(ns)) | Skew::Strobe { by: Offset(ns), .. } => {
                        u128::from(ns.unsigned_abs()) > most.as_nanos()
                    }
                    Skew::Drift { rate, .. } => rate.abs() * seconds > most.as_secs_f64(),
                    Skew::None | Skew::SteadyDrift(_) => false,
                }),
                "a wall clock was too far off",
                "make the fault `clock` smaller",
            ),
            Assumption::MinNodes(least) => (
                trial.plan.cluster.nodes < least,
                "the cluster is too small",
                "raise cluster.nodes",
            ),
            _ => return None,
        };
        is_breached.then(|| {
            outside(
                format!("the run is outside the protocol's assumptions: {cause}"),
                remedy,
            )
        })
    })
}
