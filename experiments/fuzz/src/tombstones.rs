//! How long repair must be watched if tombstones have a grace period: equal replicas differ again when one of them collects.

use super::check_result::{CheckResult, outside, unsettled};
use super::features::time;
use super::trial_run::TrialRun;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, OperationKind};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Method;
use tidemark_core::span::Span;
use tidemark_plan::Plan;
use tidemark_verdict::NotJudgedReason;

/// The grace period, with the two scans that begin and end it. `None` if there is none, or if it outlasts the run.
pub(super) fn grace_cycle(plan: &Plan) -> Option<Duration> {
    let pace = plan.deletion.options.get("pace")?;
    let Span(scan) = pace.get("every")?.as_str()?.parse().ok()?;
    let grace = time(&plan.deletion, "after")?;
    (grace <= plan.duration.0 + plan.settle.0).then(|| grace + 2 * scan)
}

/// Qualifies the finding that repair was quiet for the time `watched`, if tombstones circulate or still wait for collection.
pub(super) fn qualify(record: &mut CheckResult, trial: &TrialRun<'_>, watched: Duration) {
    if trial.plan.deletion.kind != "grace" {
        return;
    }
    record.broken = circulation(trial).or(record.broken.take());
    if !has_tombstones_at_end(trial) {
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

/// Whether more tombstones were collected than a node remembers.
pub(super) fn forgets_tombstones(trial: &TrialRun<'_>) -> Option<NotJudgedReason> {
    let limit = trial.plan.deletion.options.get("remember")?.as_u64()?;
    let collected = trial.events.iter().filter_map(|event| match event {
        Event::Upkeep(it) if it.kind == MaintenanceKind::Collected => Some(it.operation),
        _ => None,
    });
    let cause = "nodes forget which tombstones they have collected, and take them back";
    (collected.collect::<BTreeSet<_>>().len() as u64 > limit)
        .then(|| outside(cause, "raise `deletion.remember`"))
}

/// Describes the first tombstone that repair brings back twice to a node that has collected it. Such a circle may end by chance, so a
/// longer run would hide it.
fn circulation(trial: &TrialRun<'_>) -> Option<String> {
    // For each copy: its last digest, whether that was collected, and how often it came back.
    let mut copies: BTreeMap<_, (u64, bool, u32)> = BTreeMap::new();
    for event in &trial.events {
        match event {
            Event::Stored(it) => {
                let copy = copies.entry((it.node, &it.key)).or_default();
                *copy = match (it.method, *copy) {
                    (Method::Collect, (digest, _, returns)) => (digest, true, returns),
                    (Method::Repair, (digest, true, returns)) if digest == it.digest => {
                        (digest, false, returns + 1)
                    }
                    _ => (it.digest, false, 0),
                };
                if copy.2 == 2 {
                    let (node, key) = (it.node, String::from_utf8_lossy(&it.key));
                    return Some(format!(
                        "{node} collected the tombstone of {key} twice, and repair brought it back each time"
                    ));
                }
            }
            Event::Machine { node, change, .. } if change.is_death() => {
                copies.retain(|(holder, _), _| holder != node)
            }
            _ => {}
        }
    }
    None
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
