//! Checks that read repair makes the replicas of a key equal.
//!
//! Only the final contents of the replicas are compared. So the check uses the last read of each key, and only if that read heard from all
//! replicas and nothing else happened to the key afterwards.

use super::check_result::CheckResult;
use super::placement::final_placements;
use super::replica_checks::ReplicaChecks;
use crate::run::trial_run::TrialRun;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{
    DeliveryOutcome, Event, MachineChange, Operation, OperationKind, Outcome,
};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Method;
use tidemark_replica::replication::quorum::ReadSet;
use tidemark_stats::lookup::FastMap;

/// The last successful read of a key, and what happened to the key since that read began.
struct LastRead<'a> {
    read: &'a Operation,
    /// The nodes whose versions reached the coordinator in time to be repaired. The coordinator is one of them.
    answered: BTreeSet<NodeId>,
    /// True if the read needed one attempt, and nothing but read repair changed the key since the read began.
    is_undisturbed: bool,
    /// True if a replica has removed the key.
    was_removed: bool,
    /// The number of repairs of the key that were sent and have not arrived.
    repairs_in_flight: i64,
}

/// Checks that a key is equal on all its replicas after a read that all of them answered, if nothing happened to the key afterwards.
pub(crate) fn check_read_repair(trial: &TrialRun<'_>, replicas: &ReplicaChecks<'_>) -> CheckResult {
    let placements = final_placements(trial, replicas);
    let disturbances = last_disturbances(&trial.events);
    let mut result = CheckResult::default();
    for (key, last) in last_reads(trial) {
        let nodes = placements.get(key).map_or(&[][..], Vec::as_slice);
        let involved = nodes.iter().chain(&last.read.coordinator);
        let last_disturbance = involved.filter_map(|node| disturbances.get(node)).max();
        let could_repair = last.is_undisturbed
            && last.repairs_in_flight <= 0
            && last_disturbance < Some(&last.read.invoked);
        let all_answered = nodes.iter().all(|node| last.answered.contains(node));
        if nodes.is_empty() || !could_repair || !all_answered {
            continue;
        }
        let digests: BTreeSet<_> = nodes
            .iter()
            .map(|node| replicas.digest(*node, key))
            .collect();
        result.add_check(|| {
            let read = last.read.id;
            let key = String::from_utf8_lossy(key);
            (digests.len() > 1)
                .then(|| format!("all replicas of {key} answered {read}, and still differ"))
        });
    }
    result
}

/// For each node, the last time at which it died, had its disk damaged, refused a message, missed a repair, or took a step of
/// a membership change. Before such a step, a key may have had other replicas.
fn last_disturbances(events: &[Event]) -> BTreeMap<NodeId, Duration> {
    let mut disturbances: BTreeMap<NodeId, Duration> = BTreeMap::new();
    for event in events {
        let (node, at) = match event {
            Event::Machine { at, node, change }
                if change.is_death() || *change == MachineChange::BitsFlipped =>
            {
                (*node, *at)
            }
            Event::Refused { at, node, .. } => (*node, *at),
            Event::Upkeep(step)
                if matches!(
                    step.kind,
                    MaintenanceKind::MembersChanged | MaintenanceKind::MessageExpired
                ) =>
            {
                (step.node, step.at)
            }
            Event::Fate(message)
                if message.method == Method::Repair.name()
                    && message.verdict == DeliveryOutcome::Lost =>
            {
                (message.to, message.at)
            }
            _ => continue,
        };
        let latest = disturbances.entry(node).or_default();
        *latest = at.max(*latest);
    }
    disturbances
}

/// Finds the last successful read of each key, and follows what happened to the key around that read.
fn last_reads<'a>(trial: &'a TrialRun<'_>) -> BTreeMap<&'a Bytes, LastRead<'a>> {
    let mut last_reads = FastMap::default();
    let mut key_of_read: FastMap<OperationId, &Bytes> = FastMap::default();
    for read in trial.operations() {
        if read.kind == OperationKind::Get && read.outcome == Outcome::Ok {
            key_of_read.insert(read.id, &read.key);
            let last = LastRead {
                read,
                answered: read.coordinator.into_iter().collect(),
                is_undisturbed: read.attempts == 1,
                was_removed: false,
                repairs_in_flight: 0,
            };
            last_reads.insert(&read.key, last);
        }
    }

    let timeout = trial
        .plan
        .quorums()
        .map_or(Duration::MAX, |quorums| quorums.timeout_of_gets());
    let uses_digests =
        (trial.plan.quorums()).is_some_and(|quorums| quorums.read_set == ReadSet::Digest);
    for event in &trial.events {
        let key = match event {
            Event::Stored(stored) => Some(&stored.key),
            Event::Invoked(write) => Some(&write.key),
            Event::Sent { operation, .. } | Event::Received { operation, .. } => {
                key_of_read.get(operation).copied()
            }
            _ => None,
        };
        if let Some(last) = key.and_then(|key| last_reads.get_mut(key)) {
            last.observe(event, timeout, uses_digests);
        }
    }
    BTreeMap::from_iter(last_reads)
}

impl LastRead<'_> {
    /// Takes note of an event that concerns the read's key. `timeout` is how long the coordinator waits for replicas, and `uses_digests` is
    /// true if it asks some replicas only for a digest.
    fn observe(&mut self, event: &Event, timeout: Duration, uses_digests: bool) {
        let read = self.read;
        match event {
            Event::Stored(stored) => {
                self.was_removed |= stored.versions.is_empty();
                // Without a tombstone, the late repair of an earlier read brings a deleted key back.
                let is_harmless = stored.method == Method::Repair
                    && (stored.operation == read.id || !self.was_removed);
                self.is_undisturbed &= is_harmless || stored.at < read.invoked;
            }
            Event::Invoked(write) => self.is_undisturbed &= write.invoked < read.invoked,
            Event::Sent {
                method: Method::Repair,
                ..
            } => self.repairs_in_flight += 1,
            Event::Received {
                method: Method::Repair,
                ..
            } => self.repairs_in_flight -= 1,
            // A digest has no versions in it. If a replica is then asked for its versions, only that second answer counts.
            Event::Sent {
                operation,
                to,
                method: Method::Fetch,
                ..
            } if *operation == read.id && read.coordinator != Some(*to) => {
                self.answered.remove(to);
            }
            Event::Received {
                at,
                operation,
                from,
                to,
                method: Method::FetchReply,
                ..
            } if *operation == read.id && read.coordinator == Some(*to) => {
                let is_in_time = *at < read.invoked.saturating_add(timeout);
                // As in Cassandra, a digest that comes after the reply to the client starts no repair.
                let may_start_repair = !uses_digests || read.answered.contains(from);
                if is_in_time && may_start_repair {
                    self.answered.insert(*from);
                }
            }
            _ => {}
        }
    }
}
