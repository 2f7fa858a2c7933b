//! Checks that each membership change is completed, and judges the drill with nodes that never come back.

use super::check_result::{CheckResult, outside};
use super::convergence::misleads_detector;
use super::features::takes_hints;
use super::healing::wholeness;
use super::network::{loses_messages, round_trip};
use super::trial_run::TrialRun;
use std::collections::BTreeSet;
use tidemark_core::event::{Event, FaultSpan, MachineChange};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_verdict::NotJudgedReason;

pub(super) fn changes(trial: &TrialRun<'_>) -> CheckResult {
    let mut changes: Vec<&FaultSpan> = Vec::new();
    for event in &trial.events {
        if let Event::Fault(span) = event
            && span.is_change_of_members()
        {
            // The last report counts.
            changes.retain(|other| !other.is_same(span));
            changes.push(span);
        }
    }
    let mut record = wholeness(trial).unless(|| {
        let index = usize::from(!changes.is_empty());
        misleads_detector(trial.plan).or_else(|| hindrance(trial, index))
    });
    for (index, change) in changes.into_iter().enumerate() {
        let is_complete = !change.targets.has_failed;
        if !is_complete && let Some(obstacle) = hindrance(trial, index) {
            record.obstacle = Some(obstacle);
            continue;
        }
        record.add(|| (!is_complete).then(|| format!("{}: {}", change.name, change.about)));
    }
    record.needing("no membership change began", "begin it earlier")
}

/// Adds the drill to the record of the changes. It counts only if nothing but its dead nodes hindered it: `obstacle` says what else did.
pub(super) fn with_drill(
    trial: &TrialRun<'_>,
    mut record: CheckResult,
    obstacle: impl FnOnce() -> Option<NotJudgedReason>,
) -> CheckResult {
    let Some(drill) = trial
        .aftermath
        .as_ref()
        .and_then(|aftermath| aftermath.drill.as_ref())
    else {
        return record;
    };
    let failure = drill.as_ref().err();
    let excuse = || {
        (loses_messages(trial.plan))
            .or_else(|| misleads_detector(trial.plan))
            .or_else(|| hindrance(trial, 0))
            .or_else(obstacle)
    };
    if failure.is_none() || excuse().is_none() {
        record.add(|| failure.cloned());
    }
    record
}

/// Why the change with this index cannot complete in the quiet phase.
fn hindrance(trial: &TrialRun<'_>, index: usize) -> Option<NotJudgedReason> {
    let (cause, remedy) = if index > 0 && forgets_members(trial) {
        (
            FORGOTTEN,
            "set storage = { kind = \"lsm\" }, and wipe fewer nodes",
        )
    } else if let Some(obstacle) = stays_split(trial) {
        return Some(obstacle);
    } else if !has_time_to_move(trial) {
        (THROTTLED, "raise `handover.rate` or `settle`")
    } else if !has_time_to_append(trial) {
        (NARROW, "raise them, or `settle`")
    } else {
        return None;
    };
    Some(outside(cause, remedy))
}

/// Whether nodes stop trying to reach those that they have forgotten, and one still believes another to be down at the end.
pub(super) fn stays_split(trial: &TrialRun<'_>) -> Option<NotJudgedReason> {
    let mut down = BTreeSet::new();
    for event in &trial.events {
        match event {
            Event::Upkeep(it) if it.kind == MaintenanceKind::BelievesDown => {
                down.insert((it.node, it.peer))
            }
            Event::Upkeep(it) if it.kind == MaintenanceKind::BelievesUp => {
                down.remove(&(it.node, it.peer))
            }
            _ => false,
        };
    }
    let forgets = trial.plan.membership.options.get("forget_when_isolated");
    let is_split = forgets.is_some_and(|it| *it == true) && !down.is_empty();
    is_split.then(|| outside(SPLIT, "set membership.forget_when_isolated = false"))
}

/// Whether `handover.rate` lets a node offer every key several times in the quiet phase.
fn has_time_to_move(trial: &TrialRun<'_>) -> bool {
    let keys = trial.events.iter().filter_map(|event| match event {
        Event::Invoked(write) => Some(&write.key),
        _ => None,
    });
    let (keys, plan) = (keys.collect::<BTreeSet<_>>().len() as f64, trial.plan);
    4.0 * keys <= f64::from(plan.handover.rate) * plan.settle.0.as_secs_f64()
}

/// Whether a log can send a new host an entry for every operation twice over in the quiet phase. It sends `batch` × `pipeline` entries
/// in a round trip.
fn has_time_to_append(trial: &TrialRun<'_>) -> bool {
    let operations = trial
        .events
        .iter()
        .filter(|event| matches!(event, Event::Returned(_)));
    let (entries, plan) = (operations.count() as f64, trial.plan);
    plan.log().is_none_or(|log| {
        let round_trips = entries / (f64::from(log.batch) * f64::from(log.pipeline));
        2.0 * round_trips * round_trip(plan, 0.9).as_secs_f64() <= plan.settle.0.as_secs_f64()
    })
}

/// Whether at some time every node that knew of a change had lost its data. The cluster then returns to its first members.
fn forgets_members(trial: &TrialRun<'_>) -> bool {
    let mut knowing = BTreeSet::new();
    trial
        .events
        .iter()
        .enumerate()
        .any(|(index, event)| match event {
            Event::Upkeep(upkeep) if upkeep.kind == MaintenanceKind::MembersChanged => {
                knowing.insert(upkeep.node);
                false
            }
            Event::Machine { node, change, .. } if change.is_death() => {
                let next = trial.events[index + 1..]
                    .iter()
                    .find_map(|event| match event {
                        Event::Machine {
                            node: other,
                            change:
                                change @ (MachineChange::Restarted | MachineChange::RestartedEmpty),
                            ..
                        } if other == node => Some(*change),
                        _ => None,
                    });
                let is_lost = [Some(*change), next]
                    .into_iter()
                    .flatten()
                    .any(|change| takes_hints(trial.plan, change));
                is_lost && knowing.remove(node) && knowing.is_empty()
            }
            _ => false,
        })
}

const SPLIT: &str =
    "with forget_when_isolated, nodes that were cut off from each other never meet again";
const THROTTLED: &str = "handover.rate is too low to move all keys before the run ends";
const NARROW: &str =
    "replication.batch and pipeline are too small to send a new host the log before the run ends";
const FORGOTTEN: &str = "every node that knew of an earlier change lost its data, so the cluster returned to its first members";
