//! What a plan and its run have that the conditions of promises depend on: deletes, faults, and what those take from a disk.

use super::trial_run::TrialRun;
use std::time::Duration;
use tidemark_core::event::{Event, FaultSpan, MachineChange, OperationKind};
use tidemark_core::id::NodeId;
use tidemark_core::registry::Promise;
use tidemark_core::span::Span;
use tidemark_plan::{Fault, Plan, workload};
use tidemark_replica::config::StrategyChoice;
use tidemark_replica::promises::promises;

/// Whether keys are deleted. A write that is rolled back is deleted too.
pub(super) fn deletes(trial: &TrialRun<'_>) -> bool {
    let is_delete = |event: &Event| matches!(event, Event::Invoked(write) if write.kind == OperationKind::Delete);
    says(&trial.plan.replication, "failed_write", "roll-back")
        || workload::deletes(&trial.plan.workload)
        || trial.events.iter().any(is_delete)
}

/// The leaves that were completed, each with its node.
pub(super) fn departures<'a>(
    trial: &'a TrialRun<'_>,
) -> impl Iterator<Item = (NodeId, &'a FaultSpan)> {
    trial.events.iter().filter_map(|event| match event {
        Event::Fault(span) if span.kind == "leave" && span.until != FaultSpan::OPEN => {
            (!span.targets.has_failed).then_some((*span.targets.nodes.first()?, &**span))
        }
        _ => None,
    })
}

/// Whether a machine fault can take hints that a node had noted, because they had not reached its disk.
pub(super) fn takes_hints(plan: &Plan, change: MachineChange) -> bool {
    match change {
        MachineChange::RestartedEmpty => true,
        MachineChange::Crashed => syncs_late(plan) || says(&plan.storage, "sync", "off"),
        MachineChange::LostPower => syncs_late(plan) || !says(&plan.storage, "sync", "batch"),
        _ => false,
    }
}

/// Whether syncs take time. Then a write may be noted before it is synced.
pub(super) fn syncs_late(plan: &Plan) -> bool {
    plan.sim.sync_latency.is_some() || has(plan, &["slow_sync"])
}

/// The machine faults after which a node lacks some writes that it had counted as durable.
pub(super) fn destructive_changes(plan: &Plan) -> Vec<MachineChange> {
    let survives = promises(&plan.config(), false).contains(&Promise::SurvivesCrash);
    let sync = |value| says(&plan.storage, "sync", value);
    let changes = [
        (MachineChange::Wiped, true),
        (MachineChange::Crashed, !survives || sync("off")),
        (MachineChange::LostPower, !survives || !sync("batch")),
    ];
    let destructive = changes.into_iter().filter(|(_, loses)| *loses);
    destructive.map(|(change, _)| change).collect()
}

/// Whether the plan has a machine fault of one of these kinds.
pub(super) fn has(plan: &Plan, kinds: &[&str]) -> bool {
    plan.fault.iter().any(|fault| match fault {
        Fault::Machine(fault) => kinds.contains(&fault.kind.name()),
        Fault::Members(_) | Fault::Rule(_) | Fault::ByRole(_) => false,
    })
}

/// Whether convergence, if it is promised, is the work of a strategy from another crate.
pub(super) fn converges_by_plugin(plan: &Plan) -> bool {
    let mut choices = plan.repair.iter().chain([&plan.replication]);
    plan.repair.iter().all(|it| it.kind != "anti-entropy")
        && choices.any(|it| it.declaration().is_some())
}

pub(super) fn says(choice: &StrategyChoice, option: &str, value: &str) -> bool {
    choice.options.get(option).is_some_and(|is| is == value)
}

/// An option that is a time; `None` if the strategy has no such option.
pub(super) fn time(choice: &StrategyChoice, option: &str) -> Option<Duration> {
    let Span(time) = choice.options.get(option)?.as_str()?.parse().ok()?;
    Some(time)
}
