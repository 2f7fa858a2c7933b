//! Checks that hints reach their replicas, and that a node that has left takes none with it.

use super::check_result::{CheckResult, unsettled};
use super::damage::DamagedCopies;
use super::features::{departures, takes_hints};
use super::trial_run::TrialRun;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::event::{Event, FaultSpan, MachineChange};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_stats::words::counted;
use tidemark_verdict::NotJudgedReason;

/// Whether nodes deliver hints too slowly for the quiet phase.
pub(super) fn slow_hints(trial: &TrialRun<'_>) -> Option<NotJudgedReason> {
    let plan = trial.plan;
    let repair = plan.repair.iter().find(|repair| repair.kind == "hint")?;
    let rate = repair.options.get("rate")?.as_f64()?;
    let kept = trial.events.iter().filter_map(|event| match event {
        Event::Upkeep(upkeep) if upkeep.kind == MaintenanceKind::HintKept => Some(upkeep.count),
        _ => None,
    });
    // Some hints are lost on their way and sent several times.
    let is_slow = 4.0 * kept.max()? as f64 > rate * plan.settle.0.as_secs_f64();
    is_slow
        .then(|| unsettled("the `rate` of hints is too low to deliver them all in the quiet phase"))
}

/// Checks that every hint was delivered or has expired. A replica whose copy is damaged refuses hints, so those may be left.
/// Only deliveries count as checks.
pub(super) fn hints(trial: &TrialRun<'_>) -> CheckResult {
    let mut record = CheckResult::default();
    // The hints that a machine fault may have taken, and how many hints each node has reported since its last fault.
    let (mut doubtful, mut left) = (BTreeSet::new(), BTreeMap::new());
    let mut kept: BTreeSet<(NodeId, Option<NodeId>, &Bytes)> = BTreeSet::new();
    for event in &trial.events {
        match event {
            Event::Upkeep(upkeep) => {
                let hint = (upkeep.node, upkeep.peer, &upkeep.key);
                match upkeep.kind {
                    MaintenanceKind::HintKept => {
                        kept.insert(hint);
                    }
                    kind if ENDS.contains(&kind) => {
                        record.chances += u64::from(kind == MaintenanceKind::HintDelivered);
                        kept.remove(&hint);
                    }
                    MaintenanceKind::HintDropped => {}
                    _ => continue,
                }
                doubtful.remove(&hint);
                left.insert(upkeep.node, upkeep.count);
            }
            Event::Machine { node, change, .. } if takes_hints(trial.plan, *change) => {
                doubtful.extend(kept.extract_if(.., |(keeper, ..)| keeper == node));
                left.remove(node);
            }
            _ => {}
        }
    }
    let damaged = DamagedCopies::at_end(trial);
    for (keeper, replica, key) in kept.iter().chain(&doubtful) {
        if replica.is_some_and(|replica| damaged.contains(replica, key))
            && let Some(count) = left.get_mut(keeper)
        {
            *count = count.saturating_sub(1);
        }
    }
    let left = left.into_iter().find(|(_, count)| *count > 0);
    let left = left.map(|(node, count)| format!("{node} still keeps {}", counted(count, "hints")));
    let undelivered = kept.into_iter().find_map(|(keeper, replica, key)| {
        let replica = replica.filter(|replica| !damaged.contains(*replica, key))?;
        let key = String::from_utf8_lossy(key);
        Some(format!(
            "{keeper} never delivered its hint for {key} to {replica}"
        ))
    });
    record.broken = undelivered.or(left);
    record.chances += u64::from(record.broken.is_some());
    if !doubtful.is_empty() {
        let lost = counted(doubtful.len() as u64, "hints");
        record.caveat = Some(format!("not counting {lost} lost with a node's storage"));
    }
    let is_kept =
        |event: &Event| matches!(event, Event::Upkeep(it) if it.kind == MaintenanceKind::HintKept);
    match trial.events.iter().any(is_kept) {
        true => record.needing(
            "every hint was lost with a node's storage, expired, or had no replica to go to",
            "spare the disks of the nodes that keep hints, or raise `max_age`",
        ),
        false => record.needing(
            "no node kept a hint",
            "make a replica unreachable for longer than it takes to notice that",
        ),
    }
}

/// Describes the first hint that is lost if each node is switched off and erased as soon as its leave is complete.
pub(super) fn abandoned_hint(trial: &TrialRun<'_>) -> Option<String> {
    departures(trial).find_map(|(node, leave)| {
        let (replica, key) = kept_after(trial, node, leave).pop_first()?;
        let key = String::from_utf8_lossy(key);
        Some(format!(
            "the leave of {node} was complete while it still kept a hint of {key} for {replica}"
        ))
    })
}

/// The hints that a node took as a member and still keeps at the end of its leave. Empty if it was believed to be down, because a
/// leave may remove a dead node.
fn kept_after<'a>(
    trial: &'a TrialRun<'_>,
    node: NodeId,
    leave: &FaultSpan,
) -> BTreeSet<(NodeId, &'a Bytes)> {
    let (mut kept, mut doubters, mut is_member) = (BTreeSet::new(), BTreeSet::new(), true);
    for event in trial.events.iter().filter(|it| it.at() <= leave.until) {
        match event {
            Event::Upkeep(it) if it.node == node => {
                let hint = (it.peer.unwrap_or(node), &it.key);
                if it.kind == MaintenanceKind::HintKept && is_member {
                    kept.insert(hint);
                } else if ENDS.contains(&it.kind) {
                    kept.remove(&hint);
                } else if it.kind == MaintenanceKind::LeftCluster && it.at >= leave.from {
                    is_member = false;
                }
            }
            Event::Upkeep(it) if it.peer == Some(node) => {
                if it.kind == MaintenanceKind::BelievesDown {
                    doubters.insert(it.node);
                } else if it.kind == MaintenanceKind::BelievesUp && it.at < leave.from {
                    doubters.remove(&it.node);
                }
            }
            Event::Machine {
                node: struck,
                change,
                ..
            } if *struck == node
                && (*change == MachineChange::Wiped || takes_hints(trial.plan, *change)) =>
            {
                kept.clear()
            }
            _ => {}
        }
    }
    // With W = 1, no change goes on without a member.
    if !doubters.is_empty() && trial.plan.quorums().is_none_or(|it| it.w != 1) {
        kept.clear();
    }
    kept
}

/// The ways in which a node gives up a hint.
const ENDS: [MaintenanceKind; 3] = [
    MaintenanceKind::HintDelivered,
    MaintenanceKind::HintPassedOn,
    MaintenanceKind::HintExpired,
];

#[cfg(test)]
mod tests {
    use super::*;
    use MaintenanceKind::{HintKept, LeftCluster, MembersChanged};
    use serde_json::json;
    use std::time::Duration;
    use tidemark_core::event::FaultTargets;
    use tidemark_core::id::OperationId;
    use tidemark_core::maintenance::MaintenanceEvent;
    use tidemark_plan::Plan;

    /// If this fails, the check takes the end of a leave from the configuration's number, which conflicts and overrides shift.
    #[test]
    fn a_hint_is_abandoned_only_if_a_member_took_it() {
        let plan = Plan::simulated(json!({
            "question": "Does a leave take hints with it?", "seed": 1, "duration": "2s",
            "cluster": { "nodes": 3 },
            "replication": { "kind": "sloppy", "n": 2, "r": 1, "w": 1 },
            "workload": { "kind": "uniform", "keys": 3, "reads": 0.5, "value_bytes": 1 },
            "client": { "count": 1, "rate": 50.0 },
        }));
        let plan = plan.unwrap();
        let leaver = NodeId::node(3);
        let leave = Event::Fault(Box::new(FaultSpan {
            name: "n3 leaves".to_owned(),
            kind: "leave".to_owned(),
            from: Duration::ZERO,
            until: Duration::from_secs(1),
            about: leaver.to_string(),
            series: None,
            targets: FaultTargets {
                nodes: vec![leaver],
                has_failed: false,
            },
        }));
        let event = |(kind, count): (MaintenanceKind, u64)| {
            Event::Upkeep(Box::new(MaintenanceEvent {
                at: Duration::ZERO,
                node: leaver,
                kind,
                peer: Some(NodeId::node(1)),
                operation: OperationId::NONE,
                key: "cart".into(),
                count,
                bytes: 0,
            }))
        };
        // After one conflict, the leave is settling at 5 and complete at 7.
        let as_member = [
            (MembersChanged, 5),
            (HintKept, 1),
            (MembersChanged, 7),
            (LeftCluster, 7),
        ];
        let afterwards = [
            (MembersChanged, 5),
            (MembersChanged, 7),
            (LeftCluster, 7),
            (HintKept, 1),
        ];
        for (steps, is_abandoned) in [(as_member, true), (afterwards, false)] {
            let events = steps.into_iter().map(event).chain([leave.clone()]);
            let trial = TrialRun::of(&plan, events.collect());
            assert_eq!(abandoned_hint(&trial).is_some(), is_abandoned, "{steps:?}");
        }
    }
}
