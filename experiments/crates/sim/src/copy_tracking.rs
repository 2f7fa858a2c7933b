//! Keeps the [`CopyLog`] of a simulation up to date.

use super::Simulation;
use super::copies::{BatchId, Confirmation, CopyChange, CopyLocation, CopyLog};
use super::world::World;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;
use tidemark_plan_language::faults::machine::FaultEffect;
use tidemark_replica::local_store::KeyCopy;
use tidemark_replica::local_store::hints::HintStore;
use tidemark_replica::replica::Replica;
use tidemark_replica::request::Request;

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

    /// Logs a message if it carries a write, offers keys, or confirms that copies have arrived.
    #[inline]
    pub(super) fn log_message(&mut self, from: NodeId, to: NodeId, message: &Message) {
        let Some(log) = &mut self.copy_log else {
            return;
        };
        let batch_id = |sender, receiver, number| BatchId {
            sender,
            receiver,
            number,
        };
        let confirmed_keys = match message {
            Message::Store(store) => {
                let sent = log.history(&store.key).sent.entry(message.operation());
                sent.or_insert_with(|| store.versions.clone());
                return;
            }
            Message::Move(batch) => {
                let offered = log.offered_keys.entry(batch_id(from, to, batch.request));
                offered
                    .or_default()
                    .extend(batch.keys.iter().map(|entry| entry.key.clone()));
                return;
            }
            Message::MoveReply(reply) => {
                let offered = log.offered_keys.get(&batch_id(to, from, reply.request));
                let offered = offered.into_iter().flatten();
                offered
                    .filter(|key| !reply.wanted.contains(key))
                    .cloned()
                    .collect()
            }
            Message::HandoffReply(reply) => vec![reply.key.clone()],
            _ => return,
        };
        let sender = &self.machines[self.lanes.index_of(from)];
        for key in confirmed_keys {
            log.history(&key).confirmations.push(Confirmation {
                at: self.now,
                from,
                to,
                method: message.method(),
                config_number: sender.replica.as_ref().map(Replica::config_number),
            });
        }
    }

    /// Logs the keys and the operations of a call that a client sends.
    #[inline]
    pub(super) fn log_call(&mut self, attempt: u64, request: &Request) {
        let Some(log) = &mut self.copy_log else {
            return;
        };
        for Request { key, operation, .. } in request.parts() {
            log.operations_of_calls.insert((attempt, *operation));
            log.keys_of_operations.insert(*operation, key.clone());
            if log.corrupted_names.contains(operation) {
                log.mark_corrupted(key, self.now);
            }
        }
    }

    /// Logs that a call has arrived as `request`, with a flipped bit. It may now name another key, or carry the id of another operation,
    /// even a later one. The store then takes that operation for a retry of this call, so its key is touched too.
    pub(super) fn log_corrupted_request(&mut self, attempt: u64, request: &Request) {
        self.log_corrupted_call(attempt);
        let Some(log) = &mut self.copy_log else {
            return;
        };
        for Request { key, operation, .. } in request.parts() {
            log.corrupted_names.insert(*operation);
            let key_of_operation = log.keys_of_operations.get(operation).cloned();
            for key in key_of_operation.iter().chain([key]) {
                log.mark_corrupted(key, self.now);
            }
        }
    }

    /// Logs that a bit has flipped in the request or the reply of a call.
    pub(super) fn log_corrupted_call(&mut self, attempt: u64) {
        if let Some(log) = &mut self.copy_log {
            let first = OperationId::from_bits(0);
            let parts = log
                .operations_of_calls
                .range((attempt, first)..(attempt + 1, first));
            let keys = parts.map(|(_, operation)| log.keys_of_operations[operation].clone());
            for key in Vec::from_iter(keys) {
                log.mark_corrupted(&key, self.now);
            }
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
