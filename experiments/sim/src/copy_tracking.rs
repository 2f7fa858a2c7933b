//! Keeps the [`CopyLog`] of a simulation up to date.

use super::Simulation;
use super::copies::{Confirmation, CopyChange, CopyLocation, CopyLog};
use super::world::World;
use tidemark_core::id::NodeId;
use tidemark_core::message::Message;
use tidemark_plan_language::faults::machine::FaultEffect;
use tidemark_replica::local_store::KeyCopy;
use tidemark_replica::local_store::hints::HintStore;
use tidemark_replica::replica::Replica;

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
                    message: message.clone(),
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
