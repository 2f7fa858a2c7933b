//! How long repair must be watched if tombstones have a grace period: equal replicas differ again when one of them collects.

use super::check_result::{CheckResult, unsettled};
use super::features::time;
use super::trial_run::TrialRun;
use std::collections::BTreeSet;
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, OperationKind};
use tidemark_core::span::Span;
use tidemark_plan::Plan;

/// The grace period, with the two scans that begin and end it. `None` if there is none, or if it outlasts the run.
pub(super) fn grace_cycle(plan: &Plan) -> Option<Duration> {
    let pace = plan.deletion.options.get("pace")?;
    let Span(scan) = pace.get("every")?.as_str()?.parse().ok()?;
    let grace = time(&plan.deletion, "after")?;
    (grace <= plan.duration.0 + plan.settle.0).then(|| grace + 2 * scan)
}

/// Qualifies the finding that repair was quiet for the time `watched`, if tombstones still wait for their collection.
pub(super) fn qualify(record: &mut CheckResult, trial: &TrialRun<'_>, watched: Duration) {
    if trial.plan.deletion.kind != "grace" || !has_tombstones_at_end(trial) {
        return;
    }
    match grace_cycle(trial.plan) {
        Some(cycle) if cycle < watched => {}
        Some(_) => {
            let cause =
                "tombstones are left, and repair was quiet for less than their grace period";
            record.obstacle.get_or_insert_with(|| unsettled(cause));
        }
        None => record.caveat = Some("before the grace period of any tombstone ended".to_owned()),
    }
}

fn has_tombstones_at_end(trial: &TrialRun<'_>) -> bool {
    let (mut puts, mut held) = (BTreeSet::new(), BTreeSet::new());
    for event in &trial.events {
        match event {
            Event::Invoked(write) if write.kind == OperationKind::Put => {
                puts.insert(write.id);
            }
            Event::Stored(it)
                if it.versions.is_empty() || it.versions.iter().any(|id| puts.contains(id)) =>
            {
                held.remove(&(it.node, &it.key));
            }
            Event::Stored(it) => {
                held.insert((it.node, &it.key));
            }
            Event::Machine {
                node,
                change: MachineChange::Restarted | MachineChange::RestartedEmpty,
                ..
            } => held.retain(|(holder, _)| holder != node),
            _ => {}
        }
    }
    !held.is_empty()
}
