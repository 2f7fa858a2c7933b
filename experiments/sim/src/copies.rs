//! Follows every copy of every key, on disks and in hints, so that the fuzzer can tell what became of a write.
//!
//! The history of a run is not enough for that. It has no clocks, does not list the versions in a hint, and does not say what a fault
//! has destroyed.

use super::Simulation;
use super::world::World;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, Operation, OperationKind, Outcome};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::{Message, Method};
use tidemark_plan_language::faults::machine::FaultEffect;
use tidemark_replica::local_store::KeyCopy;
use tidemark_replica::local_store::hints::HintStore;
use tidemark_replica::replica::Replica;
use tidemark_replica::versioning::Versions;

/// What has happened to the copies of all keys that were written.
#[derive(Default)]
pub struct CopyLog {
    /// The history of each key.
    pub keys: BTreeMap<Bytes, KeyHistory>,
    /// The replies with which nodes have taken on keys or hints from other nodes.
    pub confirmations: Vec<Confirmation>,
    /// When each node that was wiped first lost its disk.
    pub wiped_at: BTreeMap<NodeId, Duration>,
}

/// What has happened to the copies of one key.
#[derive(Default)]
pub struct KeyHistory {
    /// Every change to a copy, in order.
    pub changes: Vec<CopyChange>,
    /// What each copy holds after the last change.
    pub copies: BTreeMap<CopyLocation, Versions>,
    /// The writes that were acknowledged to their clients.
    pub acknowledged: Vec<Operation>,
    /// The versions that the coordinator of each write first sent to a replica. They may never have arrived.
    pub sent: BTreeMap<OperationId, Versions>,
    /// The events in which a hint expired, or found no room.
    pub discarded_hints: Vec<MaintenanceEvent>,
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

/// A reply to a batch of moving keys, or to a hint. Its receiver may drop its own copies because of it.
pub struct Confirmation {
    /// When the reply was sent.
    pub at: Duration,
    /// The node that has taken on the copies.
    pub from: NodeId,
    /// The node that had sent them.
    pub to: NodeId,
    /// `MoveReply` or `HandoffReply`.
    pub method: Method,
    /// The number of the membership configuration of `from`.
    pub config_number: Option<u64>,
}

impl Simulation {
    /// Starts to follow the copies of all keys that are written from now on.
    pub fn collect_copies(&mut self) {
        self.world.copy_log = Some(Box::default());
        for node in 0..self.world.machines.len() {
            self.world.log_written_copies(node);
        }
    }

    /// Returns what has happened to the copies since [`Self::collect_copies`].
    pub fn take_copies(&mut self) -> CopyLog {
        // What counts in the end is what the disks hold, and not what the nodes have meant to write.
        for node in 0..self.world.machines.len() {
            self.world.audit_disk(node, None);
        }
        let log = self.world.copy_log.as_deref_mut();
        log.map(std::mem::take).unwrap_or_default()
    }
}

impl CopyLog {
    /// Keeps an event if it acknowledges a write, wipes a disk, or discards a hint.
    pub(super) fn observe(&mut self, event: &Event) {
        match event {
            Event::Returned(write)
                if write.kind != OperationKind::Get && write.outcome == Outcome::Ok =>
            {
                self.history(&write.key)
                    .acknowledged
                    .push((**write).clone());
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

    fn history(&mut self, key: &Bytes) -> &mut KeyHistory {
        self.keys.entry(key.clone()).or_default()
    }
}

impl KeyHistory {
    /// Adds a change, unless the copy already has its versions.
    fn apply(&mut self, change: CopyChange) {
        let copy = self.copies.entry(change.location).or_default();
        if *copy != change.versions {
            copy.clone_from(&change.versions);
            self.changes.push(change);
        }
    }
}

impl World {
    /// Logs the copies that a node has written since the last call. A node that has just started begins to report them with this call.
    #[inline]
    pub(super) fn log_written_copies(&mut self, node: usize) {
        let Some(log) = &mut self.copy_log else {
            return;
        };
        let machine = &mut self.machines[node];
        let Some(replica) = &mut machine.replica else {
            return;
        };
        for KeyCopy {
            key,
            hint_for,
            versions,
        } in replica.take_written_copies()
        {
            log.history(&key).apply(CopyChange {
                at: self.now,
                location: CopyLocation {
                    node: machine.id,
                    hint_for,
                },
                versions,
                fault: None,
                config_number: Some(replica.config_number()),
            });
        }
    }

    /// Logs a message if it carries a write, or confirms that copies have arrived.
    #[inline]
    pub(super) fn log_message(&mut self, from: NodeId, to: NodeId, message: &Message) {
        let Some(log) = &mut self.copy_log else {
            return;
        };
        match message {
            Message::Store(store) => {
                let sent = log.history(&store.key).sent.entry(message.operation());
                sent.or_insert_with(|| store.versions.clone());
            }
            Message::MoveReply(_) | Message::HandoffReply(_) => {
                let sender = &self.machines[self.lanes.index_of(from)];
                log.confirmations.push(Confirmation {
                    at: self.now,
                    from,
                    to,
                    method: message.method(),
                    config_number: sender.replica.as_ref().map(Replica::config_number),
                });
            }
            _ => {}
        }
    }

    /// Reads a node's disk, and logs every difference from what the node has written, as the work of `fault`.
    pub(super) fn audit_disk(&mut self, node: usize, fault: Option<FaultEffect>) {
        let machine = &self.machines[node];
        let (Some(log), Some(disk)) = (&mut self.copy_log, machine.disk()) else {
            return;
        };
        let hints = HintStore::new(None, disk);
        for (key, history) in &mut log.keys {
            let mut locations = Vec::from_iter(history.copies.keys().copied());
            locations.retain(|location| location.node == machine.id);
            for location in locations {
                let versions = match location.hint_for {
                    None => disk.load(key).ok(),
                    Some(replica) => hints.get(replica, key).map(|hint| hint.versions.clone()),
                };
                history.apply(CopyChange {
                    at: self.now,
                    location,
                    versions: versions.unwrap_or_default(),
                    fault,
                    config_number: machine.replica.as_ref().map(Replica::config_number),
                });
            }
        }
    }
}
