//! A log of every copy of every key, on disks and in hints, so that the fuzzer can tell what became of a write.
//!
//! The history of a run is not enough for that. It has no clocks, does not list the versions in a hint, and does not say what a fault
//! has destroyed.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, OperationKind, Outcome, Purpose};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::Method;
use tidemark_plan_language::faults::machine::FaultEffect;
use tidemark_replica::versioning::Versions;

/// What has happened to the copies of all keys that were written.
#[derive(Default)]
pub struct CopyLog {
    /// The history of each key.
    pub keys: BTreeMap<Bytes, KeyHistory>,
    /// When each node that was wiped first lost its disk.
    pub wiped_at: BTreeMap<NodeId, Duration>,
    /// The operations that each call of a client has carried, after the number of its attempt.
    pub(super) operations_of_calls: BTreeSet<(u64, OperationId)>,
    /// The key of each operation that a client has sent.
    pub(super) keys_of_operations: BTreeMap<OperationId, Bytes>,
    /// The ids of operations with which corrupted calls have arrived.
    pub(super) corrupted_names: BTreeSet<OperationId>,
    /// The keys that each batch has offered. A reply names only the batch.
    pub(super) offered_keys: BTreeMap<BatchId, BTreeSet<Bytes>>,
}

/// Identifies a batch of moving keys.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BatchId {
    pub(super) sender: NodeId,
    pub(super) receiver: NodeId,
    pub(super) number: u64,
}

/// What has happened to the copies of one key.
#[derive(Default)]
pub struct KeyHistory {
    /// Every change to a copy, in order.
    pub changes: Vec<CopyChange>,
    /// What each copy holds after the last change.
    pub copies: BTreeMap<CopyLocation, Versions>,
    /// The writes that were acknowledged to their clients.
    pub acknowledged: Vec<AcknowledgedWrite>,
    /// The versions that the coordinator of each write first sent to a replica. They may never have arrived.
    pub sent: BTreeMap<OperationId, Versions>,
    /// The replies with which nodes have taken on the key from other nodes.
    pub confirmations: Vec<Confirmation>,
    /// When a call with a flipped bit first touched this key: it was sent for the key, or arrived with the key or with the id of one of its
    /// operations. The checks excuse nothing else for such a bit.
    pub first_corrupted_call: Option<Duration>,
    /// The events in which a hint expired, or found no room.
    pub discarded_hints: Vec<MaintenanceEvent>,
}

/// A write that was acknowledged to its client.
pub struct AcknowledgedWrite {
    /// The operation's ID.
    pub id: OperationId,
    /// Why the client issued the write.
    pub purpose: Purpose,
    /// True for an update or a delete, which may succeed without storing anything.
    pub may_change_nothing: bool,
    /// When the write began.
    pub invoked: Duration,
    /// When the acknowledgement arrived.
    pub returned: Duration,
}

/// Where a copy of a key is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CopyLocation {
    /// The node whose disk has the copy.
    pub node: NodeId,
    /// The replica that the hint is for; `None` for the node's own copy.
    pub hint_for: Option<NodeId>,
}

/// A change to one copy of a key.
#[derive(Debug)]
pub struct CopyChange {
    /// When the copy changed.
    pub at: Duration,
    /// Which copy changed.
    pub location: CopyLocation,
    /// The versions afterwards; empty if the copy is gone or damaged.
    pub versions: Versions,
    /// The fault that changed the copy; `None` if the node itself did.
    pub fault: Option<FaultEffect>,
    /// The number of the node's membership configuration; `None` if the node is down.
    pub config_number: Option<u64>,
}

/// A reply that confirms a moving key or a hint. Its receiver may drop its own copy because of it.
pub struct Confirmation {
    /// When the reply was sent.
    pub at: Duration,
    /// The node that has taken on the copy.
    pub from: NodeId,
    /// The node that had sent it.
    pub to: NodeId,
    /// `MoveReply` or `HandoffReply`.
    pub method: Method,
    /// The number of the membership configuration of `from`.
    pub config_number: Option<u64>,
}

impl CopyLog {
    /// Keeps an event if it acknowledges a write, wipes a disk, or discards a hint.
    pub(super) fn observe(&mut self, event: &Event) {
        match event {
            Event::Returned(write)
                if write.kind != OperationKind::Get && write.outcome == Outcome::Ok =>
            {
                let is_update = write.context_from == Some(write.id);
                self.history(&write.key)
                    .acknowledged
                    .push(AcknowledgedWrite {
                        id: write.id,
                        purpose: write.purpose,
                        may_change_nothing: is_update || write.kind == OperationKind::Delete,
                        invoked: write.invoked,
                        returned: write.returned,
                    });
            }
            Event::Machine {
                at,
                node,
                change: MachineChange::Wiped,
            } => {
                self.wiped_at.entry(*node).or_insert(*at);
            }
            Event::Upkeep(upkeep)
                if matches!(
                    upkeep.kind,
                    MaintenanceKind::HintExpired | MaintenanceKind::HintDropped
                ) =>
            {
                self.history(&upkeep.key)
                    .discarded_hints
                    .push((**upkeep).clone());
            }
            _ => {}
        }
    }

    pub(super) fn mark_corrupted(&mut self, key: &Bytes, at: Duration) {
        self.history(key).first_corrupted_call.get_or_insert(at);
    }

    pub(super) fn history(&mut self, key: &Bytes) -> &mut KeyHistory {
        self.keys.entry(key.clone()).or_default()
    }
}

impl KeyHistory {
    /// Adds a change, unless the copy already has its versions.
    pub(super) fn apply(&mut self, change: CopyChange) {
        let copy = self.copies.entry(change.location).or_default();
        if *copy != change.versions {
            copy.clone_from(&change.versions);
            self.changes.push(change);
        }
    }
}
