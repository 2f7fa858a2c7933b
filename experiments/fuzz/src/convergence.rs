//! Checks what must hold once all nodes have been up for a while without load: repairs and beliefs.

use super::check_result::{CheckResult, outside, unsettled};
use super::damage::{DamagedCopies, undetected_damage};
use super::features::{says, time};
use super::hints::slow_hints;
use super::network::{loses_messages, round_trip};
use super::placement::{last_members, placements};
use super::replica_checks::ReplicaContents;
use super::tombstones;
use super::trial_run::TrialRun;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{
    DeliveryOutcome, Event, MachineChange, Operation, OperationKind, Outcome, StoreEvent,
};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Method;
use tidemark_core::span::Span;
use tidemark_plan::Plan;
use tidemark_stats::words::counted;
use tidemark_verdict::NotJudgedReason;

/// Checks that all replicas are equal, and that repairs no longer send keys.
pub(super) fn convergence(trial: &TrialRun<'_>, replicas: &ReplicaContents<'_>) -> CheckResult {
    let mut record = CheckResult::default();
    let (mut quiet, end) = (
        quiet(trial.plan),
        trial.plan.duration.0 + trial.plan.settle.0,
    );
    let mut hinted: BTreeMap<OperationId, &Bytes> = BTreeMap::new();
    // Who was sent a key, and which one if it was a hint.
    let mut repairs: Vec<(NodeId, Option<&Bytes>)> = Vec::new();
    let mut swept = 0;
    // Each state that a replica has had. While repairs lead to new ones, they are slow but not in vain.
    let mut states: BTreeSet<(NodeId, &Bytes, u64)> = BTreeSet::new();
    let state = |it: &StoreEvent| match it.method {
        Method::Collect => it.operation.bits(),
        _ => it.digest,
    };
    for event in &trial.events {
        match event {
            // A write that was under way for so long makes replicas differ once more.
            Event::Received {
                at,
                method: Method::Store,
                ..
            } if *at > self::quiet(trial.plan) => {
                return CheckResult::not_judged(unsettled(LATE_WRITE));
            }
            Event::Stored(it) if states.insert((it.node, &it.key, state(it))) => {
                let settled = it.at + end.saturating_sub(it.at) / 2;
                if it.at > trial.plan.duration.0 && settled > quiet {
                    quiet = settled;
                    repairs.clear();
                    swept = 0;
                }
            }
            Event::Upkeep(upkeep) if upkeep.kind == MaintenanceKind::HintKept => {
                hinted.insert(upkeep.operation, &upkeep.key);
            }
            // The node that answers a sweep sends its keys inside the sweep's messages.
            Event::Upkeep(it) if it.kind == MaintenanceKind::SweepSent && it.at > quiet => {
                swept += it.count;
            }
            Event::Sent {
                at,
                operation,
                to,
                method: Method::Repair | Method::Handoff,
                ..
            } if *at > quiet => repairs.push((*to, hinted.get(operation).copied())),
            _ => {}
        }
    }
    // A damaged copy counts as missing: repairs must replace it, unless no replica has a whole one.
    let damaged = DamagedCopies::at_end(trial);
    for (key, nodes) in placements(trial, replicas) {
        let digests = nodes.iter().map(|node| {
            let digest = replicas.digest(*node, key);
            digest.filter(|_| !damaged.contains(*node, key))
        });
        let digests: BTreeSet<_> = digests.collect();
        if digests.iter().all(Option::is_none) && nodes.iter().any(|it| damaged.contains(*it, key))
        {
            let cause = format!(
                "no replica has an intact copy of {}",
                String::from_utf8_lossy(key)
            );
            record.obstacle = Some(outside(
                cause,
                "spare one replica of each key from `bit_rot`",
            ));
            continue;
        }
        if digests.len() > 1 {
            record.subject.get_or_insert((key.clone(), None));
        }
        record.add(|| {
            let key = String::from_utf8_lossy(key);
            (digests.len() > 1).then(|| format!("the replicas of {key} still differ at the end"))
        });
    }
    // A replica whose copy is damaged refuses hints, so they are sent again and again.
    repairs.retain(|(to, hinted)| !hinted.is_some_and(|key| damaged.contains(*to, key)));
    // Hints that are delivered slowly may still be on their way after a sweep has made the replicas equal.
    if !repairs.is_empty() && slow_hints(trial).is_some() {
        repairs.retain(|(_, hinted)| hinted.is_none());
    }
    let sent = swept.max(repairs.len() as u64);
    if sent > 0 && record.broken.is_none() {
        let keys = counted(sent, "keys");
        let evidence = format!("all replicas are equal, but repairs sent {keys} after {quiet:?}");
        record.broken = Some(evidence);
    }
    record.obstacle = record.obstacle.or_else(|| undetected_damage(trial));
    tombstones::qualify(&mut record, trial, end.saturating_sub(quiet));
    record
}

/// Checks that every member believes every other to be up. Two detectors may err for a short time. φ expects heartbeats to be more
/// regular than gossip makes them. And gossip to some random peers can leave a node without news for longer than any timeout.
pub(super) fn beliefs(trial: &TrialRun<'_>) -> CheckResult {
    let detector = trial.plan.membership.options.get("detector");
    let is_phi = detector.is_some_and(|detector| detector.get("phi").is_some());
    let fanout = trial
        .plan
        .membership
        .options
        .get("fanout")
        .and_then(|it| it.as_u64());
    let is_random = fanout.is_some_and(|fanout| fanout + 1 < trial.plan.members().len() as u64);
    let latest = if is_phi || is_random {
        quiet(trial.plan)
    } else {
        Duration::MAX
    };
    let mut beliefs: BTreeMap<(NodeId, NodeId), (MaintenanceKind, Duration)> = BTreeMap::new();
    for event in &trial.events {
        match event {
            Event::Upkeep(upkeep) => {
                let is_belief = [
                    MaintenanceKind::BelievesUp,
                    MaintenanceKind::Suspects,
                    MaintenanceKind::BelievesDown,
                ];
                if let Some(peer) = upkeep.peer.filter(|_| is_belief.contains(&upkeep.kind)) {
                    beliefs.insert((upkeep.node, peer), (upkeep.kind, upkeep.at));
                }
            }
            Event::Machine {
                node,
                change: MachineChange::Restarted | MachineChange::RestartedEmpty,
                ..
            } => {
                beliefs.retain(|(watcher, _), _| watcher != node);
            }
            _ => {}
        }
    }
    let members = last_members(trial.plan);
    let is_member = |node: &NodeId| members.nodes().contains(node);
    beliefs.retain(|(watcher, peer), _| is_member(watcher) && is_member(peer));
    let mut record = CheckResult::default();
    for ((watcher, peer), (belief, since)) in beliefs {
        let is_wrong = belief != MaintenanceKind::BelievesUp && since <= latest;
        let evidence =
            || format!("{peer} is up, but {watcher} still suspects it or considers it down");
        record.add(|| is_wrong.then(evidence));
    }
    record
}

/// Why a failure detector may take a node for down although no fault is left.
pub(super) fn misleads_detector(plan: &Plan) -> Option<NotJudgedReason> {
    let options = &plan.membership.options;
    if options
        .get("forget_when_isolated")
        .is_some_and(|it| *it == true)
    {
        let cause = "a node that was cut off may have forgotten the others";
        return Some(outside(
            cause,
            "set membership.forget_when_isolated = false",
        ));
    }
    let (period, delay) = (time(&plan.membership, "period")?, round_trip(plan, 0.99));
    let timeout = options
        .get("detector")
        .and_then(|it| it.get("dead_after")?.as_str()?.parse().ok());
    // An indirect probe takes two round trips, and must end within a period.
    let is_hasty = timeout.map_or(delay.saturating_mul(4) > period, |Span(timeout)| {
        timeout <= period.saturating_add(delay)
    });
    let cause = "signs of life can take longer than the failure detector waits";
    loses_messages(plan).or_else(|| is_hasty.then(|| outside(cause, "give the detector more time")))
}

/// A key's last read, and what happened since it began.
struct LastRead<'a> {
    read: &'a Operation,
    answered: BTreeSet<NodeId>,
    /// Whether only this read's repairs changed the key.
    is_alone: bool,
    /// Whether a replica has removed the key.
    was_removed: bool,
    /// The repairs that were sent and have not arrived.
    under_way: i64,
}

/// Checks that a key is equal on all its replicas after a read that all of them answered, if nothing happened to it afterwards.
pub(super) fn reads(trial: &TrialRun<'_>, replicas: &ReplicaContents<'_>) -> CheckResult {
    let timeout = time(&trial.plan.replication, "timeout").unwrap_or(Duration::MAX);
    let mut last: BTreeMap<&Bytes, LastRead<'_>> = BTreeMap::new();
    let mut keys: BTreeMap<OperationId, &Bytes> = BTreeMap::new();
    let placed = placements(trial, replicas);
    // When each node last died, had its disk damaged, refused a message, or missed a repair.
    let mut disturbances: BTreeMap<NodeId, Duration> = BTreeMap::new();
    let mut disturb = |node, at: Duration| {
        let last = disturbances.entry(node).or_default();
        *last = at.max(*last);
    };
    for event in &trial.events {
        match event {
            Event::Returned(read)
                if read.kind == OperationKind::Get && read.outcome == Outcome::Ok =>
            {
                keys.insert(read.id, &read.key);
                last.insert(
                    &read.key,
                    LastRead {
                        read,
                        answered: read.coordinator.into_iter().collect(),
                        is_alone: read.attempts == 1,
                        was_removed: false,
                        under_way: 0,
                    },
                );
            }
            Event::Machine { at, node, change }
                if change.is_death() || *change == MachineChange::BitsFlipped =>
            {
                disturb(*node, *at)
            }
            Event::Refused { at, node, .. } => disturb(*node, *at),
            Event::Fate(message_record)
                if message_record.method == Method::Repair.name()
                    && message_record.verdict == DeliveryOutcome::Lost =>
            {
                disturb(message_record.to, message_record.at);
            }
            _ => {}
        }
    }
    for event in &trial.events {
        let of = |operation: &OperationId| keys.get(operation).copied();
        match event {
            Event::Stored(stored) => {
                if let Some(last) = last.get_mut(&stored.key) {
                    last.was_removed |= stored.versions.is_empty();
                    // Without a tombstone, the late repair of an earlier read brings a deleted key back.
                    let is_harmless = stored.method == Method::Repair
                        && (stored.operation == last.read.id || !last.was_removed);
                    last.is_alone &= is_harmless || stored.at < last.read.invoked;
                }
            }
            Event::Invoked(write) => {
                if let Some(last) = last.get_mut(&write.key) {
                    last.is_alone &= write.invoked < last.read.invoked;
                }
            }
            Event::Sent {
                operation,
                method: Method::Repair,
                ..
            } => {
                if let Some(last) = of(operation).and_then(|key| last.get_mut(key)) {
                    last.under_way += 1;
                }
            }
            Event::Received {
                operation,
                method: Method::Repair,
                ..
            } => {
                if let Some(last) = of(operation).and_then(|key| last.get_mut(key)) {
                    last.under_way -= 1;
                }
            }
            // A digest has no versions in it. If a replica is then asked for them, only that answer counts.
            Event::Sent {
                operation,
                to,
                method: Method::Fetch,
                ..
            } => {
                if let Some(last) = of(operation).and_then(|key| last.get_mut(key))
                    && last.read.id == *operation
                    && last.read.coordinator != Some(*to)
                {
                    last.answered.remove(to);
                }
            }
            Event::Received {
                at,
                operation,
                from,
                to,
                method: Method::FetchReply,
            } => {
                if let Some(last) = of(operation).and_then(|key| last.get_mut(key))
                    && last.read.id == *operation
                    && last.read.coordinator == Some(*to)
                    && *at < last.read.invoked.saturating_add(timeout)
                    // As in Cassandra, a digest that comes after the reply starts no repair.
                    && (last.read.answered.contains(from) || !says(&trial.plan.replication, "read_set", "digest"))
                {
                    last.answered.insert(*from);
                }
            }
            _ => {}
        }
    }
    let mut record = CheckResult::default();
    for (key, last) in last {
        let nodes = placed.get(key).map_or(&[][..], Vec::as_slice);
        let involved = nodes.iter().chain(&last.read.coordinator);
        let disturbed = involved.filter_map(|node| disturbances.get(node)).max();
        let is_quiet = last.is_alone && last.under_way <= 0 && disturbed < Some(&last.read.invoked);
        let has_all = nodes.iter().all(|node| last.answered.contains(node));
        if nodes.is_empty() || !is_quiet || !has_all {
            continue;
        }
        let digests = nodes.iter().map(|node| replicas.digest(*node, key));
        let digests: BTreeSet<_> = digests.collect();
        record.add(|| {
            let (read, key) = (last.read.id, String::from_utf8_lossy(key));
            let evidence = || format!("all replicas of {key} answered {read}, and still differ");
            (digests.len() > 1).then(evidence)
        });
    }
    record
}

/// The middle of the quiet phase. By then, nodes have had time to settle.
pub(super) fn quiet(plan: &Plan) -> Duration {
    plan.duration.0 + plan.settle.0 / 2
}

const LATE_WRITE: &str = "a write was still under way in the second half of the quiet phase";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hints::hints;
    use crate::history::Ancestry;
    use crate::{PlanMutation, broken};
    use serde_json::{Value, json};
    use tidemark_core::maintenance::MaintenanceEvent;
    use tidemark_core::registry::Promise;
    use tidemark_replica::refusals::damaged_copy;

    /// If this fails, the search reports keys of which no whole copy is left, or misses damage that a repair should have replaced.
    #[test]
    fn damage_must_be_repaired_while_a_copy_is_whole() {
        let as_it_is: PlanMutation = &|_| {};
        let without_repairs: PlanMutation = &|plan: &mut Plan| plan.repair.clear();
        for (struck, plant, is_broken) in [
            (json!("all"), as_it_is, false),
            (json!(["n1"]), as_it_is, false),
            (json!(["n1"]), without_repairs, true),
        ] {
            for seed in 1..=4 {
                let faults = json!([
                    { "at": "500ms", "for": "10ms", "every": "20ms", "bit_rot": struck },
                ]);
                let plan = plan(seed, &json!({ "kind": "fixed" }), &faults);
                let is_found = broken(&plan, plant).contains_key(Promise::Converges.text());
                assert_eq!(is_found, is_broken, "{struck}, seed {seed}");
            }
        }
    }

    /// If this fails, the search reports hints that a replica must refuse, or misses others.
    #[test]
    fn hints_may_be_left_and_sent_again_only_for_damaged_copies() {
        let kept = upkeep(MaintenanceKind::HintKept, Duration::ZERO);
        let sent = Event::Sent {
            at: Duration::from_secs(20),
            operation: OperationId::NONE,
            from: NodeId::node(1),
            to: N2,
            method: Method::Handoff,
            k: 1,
        };
        let refused = Event::Refused {
            at: Duration::ZERO,
            node: N2,
            operation: OperationId::NONE,
            reason: damaged_copy(N2, b"k").into(),
        };
        let replaced = Event::Stored(Box::new(StoreEvent {
            at: Duration::ZERO,
            node: N2,
            operation: OperationId::NONE,
            method: Method::Repair,
            key: Bytes::from_static(b"k"),
            digest: 1,
            versions: vec![OperationId::new(NodeId::client(1), 1)],
        }));
        for (events, is_broken) in [
            (vec![kept.clone(), sent.clone()], true),
            (vec![kept.clone(), sent.clone(), refused.clone()], false),
            (vec![kept, sent, refused, replaced], true),
        ] {
            let plan = plan(1, &json!({ "kind": "fixed" }), &json!([]));
            let ancestry = Ancestry::of(&events);
            let replicas = ReplicaContents::follow(&events, &ancestry, None);
            let trial = TrialRun::of(&plan, events);
            for record in [hints(&trial), convergence(&trial, &replicas)] {
                assert_eq!(record.broken.is_some(), is_broken, "{:?}", record.broken);
            }
        }
    }

    /// If this fails, the search reports hints that a power loss took, or misses hints that it cannot have taken.
    #[test]
    fn a_power_loss_takes_only_hints_that_were_not_synced() {
        for (sync, is_broken) in [("interval", false), ("batch", true)] {
            let mut plan = plan(1, &json!({ "kind": "fixed" }), &json!([]));
            let storage = json!({ "kind": "model", "sync": sync });
            plan.storage = serde_json::from_value(storage).unwrap();
            let power_loss = Event::Machine {
                at: Duration::ZERO,
                node: NodeId::node(1),
                change: MachineChange::LostPower,
            };
            let record = hints(&TrialRun::of(
                &plan,
                vec![
                    upkeep(MaintenanceKind::HintKept, Duration::ZERO),
                    power_loss,
                ],
            ));
            assert_eq!(record.broken.is_some(), is_broken, "sync: {sync}");
        }
    }

    /// If this fails, the search reports errors of the φ detector that the next heartbeat corrects, or misses those that last.
    #[test]
    fn only_the_phi_detector_may_err_and_not_for_long() {
        for (detector, since, is_broken) in [
            (json!({ "phi": {} }), 21, false),
            (json!({ "phi": {} }), 5, true),
            (json!({ "dead_after": "5s" }), 21, true),
        ] {
            let membership = json!({ "kind": "heartbeat", "detector": detector });
            let plan = plan(1, &membership, &json!([]));
            let down = upkeep(MaintenanceKind::BelievesDown, Duration::from_secs(since));
            let record = beliefs(&TrialRun::of(&plan, vec![down]));
            assert_eq!(record.broken.is_some(), is_broken, "{detector}, {since} s");
        }
    }

    /// Two nodes that hold three keys, with 2 s of load and 20 s of quiet.
    fn plan(seed: u64, membership: &Value, faults: &Value) -> Plan {
        let plan = Plan::simulated(json!({
            "question": "What is left at the end?",
            "seed": seed,
            "duration": "2s",
            "warmup": "0s",
            "settle": "20s",
            "cluster": { "nodes": 2 },
            "replication": { "kind": "strict", "n": 2, "r": 1, "w": 1 },
            "repair": [{ "kind": "anti-entropy" }],
            "membership": membership,
            "workload": { "kind": "uniform", "keys": 3, "reads": 0.5, "value_bytes": 1 },
            "client": { "count": 1, "rate": 50.0 },
            "fault": faults,
        }));
        plan.unwrap()
    }

    /// What n1 does for n2.
    fn upkeep(kind: MaintenanceKind, at: Duration) -> Event {
        Event::Upkeep(Box::new(MaintenanceEvent {
            at,
            node: NodeId::node(1),
            kind,
            peer: Some(N2),
            operation: OperationId::NONE,
            key: Bytes::from_static(b"k"),
            count: 1,
            bytes: 1,
        }))
    }

    const N2: NodeId = NodeId::node(2);
}
