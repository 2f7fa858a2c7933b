//! Everything that a strategy may see and touch while it handles one input.

use crate::admission::{AdmissionControl, RequestOutcome};
use crate::durability::SyncPolicy;
use crate::input::Output;
use crate::limits::Limits;
use crate::local_store::hints::OverflowPolicy;
use crate::local_store::{AppliedWrite, LocalStore};
use crate::membership_config::{MembershipConfig, ROLL};
use crate::notification::{FinishedRead, Notification};
use crate::refusals::damaged_copy;
use crate::request::{CallId, Refusal, Reply, StatusCode};
use crate::storage::{CorruptData, DiskFull};
use crate::versioning::{Tombstone, Versions, operations};
use crate::versioning::{bytes_of, digest};
use crate::view::{ClusterView, PeerStatus};
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::VecDeque;
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event, StoreEvent};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::{Message, Method};
use tidemark_core::time::Now;
use tidemark_core::wire;
use tidemark_core::wire::collect::Step;

/// A node's components and outbox, borrowed while it handles one input.
pub struct Context<'a> {
    /// The time on this node's clocks, used for decisions and timers.
    pub now: Now,
    /// The time on the run's clock, used for events.
    pub(crate) at: Duration,
    /// This node.
    pub id: NodeId,
    /// The node's current life, counted from 1. Every start begins a new life.
    pub life: u32,
    /// Limits on its tables and queues.
    pub limits: &'a Limits,
    /// Its admission control.
    pub admission: &'a mut AdmissionControl,
    /// Its view of the cluster.
    pub view: &'a mut ClusterView,
    /// The data that it holds.
    pub local_store: &'a mut LocalStore,
    /// How many client requests it is coordinating. Only set for alarms and repair messages.
    pub in_flight: usize,
    /// The level of detail that is recorded.
    pub(crate) detail: DetailLevel,
    pub(crate) outputs: &'a mut Vec<Output>,
    /// News that the strategies have not received yet.
    pub(crate) news: &'a mut VecDeque<Notification>,
    /// For how long an outage gets hints from coordinators; `None` if there is no limit.
    pub(crate) hint_window: Option<Duration>,
    /// Whether a read must repair stale replicas before it replies.
    pub blocks_reads: bool,
    /// Whether deleted keys leave a tombstone.
    pub(crate) keeps_tombstones: bool,
    /// N: how many nodes hold a key.
    pub(crate) replicas: usize,
    /// During a membership change: the lowest configuration number among this node's writes in flight.
    pub(crate) oldest_write: Option<u64>,
    /// During a membership change: whether the strategy has finished moving keys, if it moves them itself.
    pub(crate) has_moved: bool,
    /// How many members may be believed down without blocking a membership change.
    pub(crate) may_leave_behind: usize,
}

impl Context<'_> {
    /// The same context, for a shorter time.
    pub(crate) fn reborrow(&mut self) -> Context<'_> {
        Context {
            admission: self.admission,
            view: self.view,
            local_store: self.local_store,
            outputs: self.outputs,
            news: self.news,
            ..*self
        }
    }

    /// Sends a message to another node.
    pub fn send(&mut self, to: NodeId, message: Message) {
        self.outputs.push(Output::Send(to, message));
    }

    /// Answers a client.
    pub fn reply(&mut self, call_id: CallId, reply: Reply) {
        self.admission.answered(match reply {
            Reply::Refused(_) => RequestOutcome::Refused,
            Reply::Got(_)
            | Reply::Written(_)
            | Reply::Updated(_)
            | Reply::Changes(_)
            | Reply::Scanned(_)
            | Reply::Watched(_) => RequestOutcome::Ok,
        });
        self.outputs.push(Output::Reply(call_id, reply));
    }

    /// Records that something was refused or ignored.
    pub fn refuse(&mut self, operation: OperationId, reason: impl Into<Cow<'static, str>>) {
        let (at, node) = (self.at, self.id);
        self.outputs.push(Output::Note(Event::Refused {
            at,
            node,
            operation,
            reason: reason.into(),
        }));
    }

    /// Records that no component of this node handles a message.
    pub(crate) fn ignore(&mut self, message: &Message) {
        let reason = format!("this node does not handle {} messages", message.method());
        self.refuse(message.operation(), reason);
    }

    /// Records a maintenance task. The event has no key and no operation unless `change` sets them.
    pub fn note_maintenance(
        &mut self,
        kind: MaintenanceKind,
        peer: NodeId,
        change: impl FnOnce(&mut MaintenanceEvent),
    ) {
        let mut upkeep = MaintenanceEvent {
            at: self.at,
            node: self.id,
            kind,
            peer: Some(peer),
            operation: OperationId::NONE,
            key: Bytes::new(),
            count: 0,
            bytes: 0,
        };
        change(&mut upkeep);
        self.outputs
            .push(Output::Note(Event::Upkeep(Box::new(upkeep))));
    }

    /// Adopts a configuration and persists it. Returns `false` if the configuration is invalid, the partitioner rejects it or the disk is full.
    pub(crate) fn request_members(&mut self, members_config: MembershipConfig) -> bool {
        let (number, bytes) = (
            members_config.number,
            Bytes::from(members_config.to_bytes()),
        );
        let before = self.view.members_config().clone();
        let was_member = before.roster.nodes().contains(&self.id);
        // Validate before writing: the next life starts with the configuration that is on disk.
        let taken = self.view.request_members(members_config).and_then(|()| {
            let written = self
                .local_store
                .storage
                .write_record(ROLL, Some(bytes.clone()));
            written.map_err(|full| {
                let back = self.view.request_members(before);
                back.expect("it went by that roll");
                full.to_string()
            })
        });
        if let Err(reason) = taken {
            let reason = format!("membership view {number} is refused: {reason}");
            self.refuse(OperationId::NONE, reason);
            return false;
        }
        // No plan says who the members of a ring are that heals itself.
        let (id, key) = (self.id, self.view.heals.then_some(bytes));
        self.note_maintenance(MaintenanceKind::MembersChanged, id, |upkeep| {
            (upkeep.count, upkeep.key) = (number, key.unwrap_or_default());
        });
        if was_member && !self.view.members_config().roster.nodes().contains(&id) {
            self.note_maintenance(MaintenanceKind::LeftCluster, id, |event| {
                event.count = number
            });
        }
        self.news.push_back(Notification::Enrolled);
        true
    }

    /// Updates this node's belief about another node.
    pub fn believe(&mut self, node: NodeId, belief: PeerStatus) {
        if self.view.believe(node, belief) {
            let kind = match belief {
                PeerStatus::Up => MaintenanceKind::BelievesUp,
                PeerStatus::Suspected => MaintenanceKind::Suspects,
                PeerStatus::Down => MaintenanceKind::BelievesDown,
            };
            self.note_maintenance(kind, node, |_| {});
            self.news.push_back(Notification::Believed(node, belief));
        }
    }

    /// Records which nodes should hold a key.
    pub fn place(&mut self, key: &Bytes, replicas: &[NodeId]) {
        if self.detail < DetailLevel::Arrivals {
            return;
        }
        let (key, nodes) = (key.clone(), replicas.to_vec());
        self.outputs
            .push(Output::Note(Event::Placed { key, nodes }));
    }

    /// Whether writes are on disk by the time they are acknowledged.
    #[must_use]
    pub fn is_durable(&self) -> bool {
        self.local_store.storage.durability().sync == SyncPolicy::Batch
    }

    /// Passes a finished read to the repair and deletion strategies.
    pub fn finish_read(&mut self, read: FinishedRead) {
        self.news.push_back(Notification::ReadFinished(read));
    }

    /// Loads this node's versions of a key.
    ///
    /// # Errors
    /// The stored copy is damaged. The error is also recorded.
    pub fn load(&mut self, key: &[u8], operation: OperationId) -> Result<Versions, Refusal> {
        let held = self.local_store.load(key);
        held.map_err(|CorruptData| self.damaged(key, operation))
    }

    /// Records that the stored copy of a key is damaged, and returns the refusal that says so.
    pub(crate) fn damaged(&mut self, key: &[u8], operation: OperationId) -> Refusal {
        let message = damaged_copy(self.id, key);
        self.refuse(operation, message.clone());
        Refusal::new(StatusCode::DataLoss, message)
    }

    /// Returns `true` if a peer's versions can be joined with this node's. Otherwise, records the reason.
    pub(crate) fn accepts(&mut self, versions: &Versions, operation: OperationId) -> bool {
        let accepts = self.local_store.versioning.accepts_versions(versions);
        if !accepts {
            let reason = "a peer's versions come from another versioning strategy";
            self.refuse(operation, reason);
        }
        accepts
    }

    /// Returns `true` if reads look for a key on a node, now or after the membership change that is under way.
    #[must_use]
    pub fn is_holder(&self, node: NodeId, key: &[u8]) -> bool {
        let (_, after) = self.view.holders(key, self.replicas);
        let is_after = after.is_some_and(|after| after.contains(&node));
        is_after || self.view.preference(key, self.replicas).contains(&node)
    }

    /// Whether this node must give up its hints, because it is about to leave the cluster.
    pub(crate) fn is_departing(&self) -> bool {
        self.view.members_config().departing() == Some(self.id) && !planted!("leave-abandons-hints")
    }

    /// The versions that this node returns for a key: its own, joined with its hints if it is not a replica of the key.
    ///
    /// # Errors
    /// As [`Context::load`].
    pub fn known(&mut self, key: &[u8], operation: OperationId) -> Result<Versions, Refusal> {
        let held = self.load(key, operation)?;
        let is_replica = || self.view.preference(key, self.replicas).contains(&self.id);
        if self.local_store.hints.is_empty() || is_replica() {
            return Ok(held);
        }
        Ok(self.local_store.with_hints(key, held))
    }

    /// Stores versions on behalf of `replica`, as a hint. They are stored as this node's own if it is that replica, or if no repair
    /// strategy delivers hints.
    ///
    /// # Errors
    /// As [`Context::keep_hint`] and [`Context::hold`].
    pub fn stand_in(
        &mut self,
        replica: NodeId,
        key: &Bytes,
        versions: &Versions,
        operation: OperationId,
    ) -> Result<(), Refusal> {
        if replica == self.id || self.local_store.hints.limits().is_none() {
            return self.hold(key, versions, operation, Method::Store);
        }
        self.keep_hint(replica, key, versions, operation)
    }

    /// Keeps versions of a key as a hint until `replica` is reachable.
    ///
    /// # Errors
    /// There is no room for the hint, or no repair strategy delivers hints. The reason is recorded.
    pub fn keep_hint(
        &mut self,
        replica: NodeId,
        key: &Bytes,
        versions: &Versions,
        operation: OperationId,
    ) -> Result<(), Refusal> {
        let Some(limits) = self.local_store.hints.limits() else {
            let message = format!(
                "{} keeps no hints: no repair is configured to deliver them",
                self.id
            );
            return self.refusal(operation, StatusCode::FailedPrecondition, message);
        };
        let now = self.now.elapsed;
        let hint = self
            .local_store
            .hint(now, replica, key, versions, operation);
        let bytes = bytes_of(key, &hint.versions);
        let has_room = self.local_store.hints.has_room(replica, key, &hint);
        if !has_room && limits.overflow == OverflowPolicy::Refuse {
            let (hints, most) = (self.local_store.hints.len(), limits.bytes);
            let message = format!(
                "{} has no room for another hint: it keeps {hints}, and the limits are {} hints and {most} bytes",
                self.id, limits.hints
            );
            return self.refusal(operation, StatusCode::ResourceExhausted, message);
        }
        let mut kind = MaintenanceKind::HintDropped;
        if has_room {
            if let Err(DiskFull) = self.local_store.keep_hint(replica, key, hint) {
                return self.refusal(operation, StatusCode::ResourceExhausted, self.is_full());
            }
            self.news.push_back(Notification::HintKept(replica));
            kind = MaintenanceKind::HintKept;
        }
        let count = self.local_store.hints.len() as u64;
        self.note_maintenance(kind, replica, |note| {
            note.operation = operation;
            note.key = key.clone();
            note.count = count;
            note.bytes = bytes;
        });
        Ok(())
    }

    /// Joins incoming versions with the stored ones, and stores the result. Only a repair or a hand-over may overwrite a damaged copy,
    /// because other writers have not recovered the lost versions from peers.
    ///
    /// # Errors
    /// The versions cannot be stored. The reason is recorded.
    pub fn hold(
        &mut self,
        key: &Bytes,
        versions: &Versions,
        operation: OperationId,
        by: Method,
    ) -> Result<(), Refusal> {
        if let Some(tombstone) = self.local_store.collected_before(key, versions) {
            // The replicas that still hold it would offer it again and again.
            let replicas = self.view.preference(key, self.replicas);
            self.send_collect(&tombstone, &replicas, Step::Remove);
            return Ok(());
        }
        let joined = match self.local_store.join(self.now, key, versions, by) {
            Ok(Some(joined)) => joined,
            Ok(None) => return Ok(()),
            Err(CorruptData) => {
                let refusal = self.damaged(key, operation);
                if !matches!(by, Method::Repair | Method::Move) {
                    return Err(refusal);
                }
                versions.clone()
            }
        };
        self.replace(key, joined, operation, by)
    }

    /// Overwrites the stored versions of a key.
    ///
    /// # Errors
    /// As [`Context::hold`].
    pub fn replace(
        &mut self,
        key: &Bytes,
        versions: Versions,
        operation: OperationId,
        by: Method,
    ) -> Result<(), Refusal> {
        let stored = (self.detail >= DetailLevel::Arrivals).then(|| {
            Event::Stored(Box::new(StoreEvent {
                at: self.at,
                node: self.id,
                operation,
                method: by,
                key: key.clone(),
                digest: digest(&versions),
                versions: operations(&versions),
            }))
        });
        let removed = !self.keeps_tombstones && Tombstone::of(key, &versions).is_some();
        let written = self.local_store.written.is_some().then(|| AppliedWrite {
            key: key.clone(),
            versions: versions.clone(),
            operation,
            by,
        });
        if let Err(DiskFull) = self.local_store.store(self.view, key, versions) {
            return self.refusal(operation, StatusCode::ResourceExhausted, self.is_full());
        }
        self.outputs.extend(stored.map(Output::Note));
        if let Some(all) = &mut self.local_store.written {
            all.extend(written);
        }
        if removed {
            return self.collect(key, operation);
        }
        Ok(())
    }

    /// Removes a deleted key for good. `operation` is the delete that wrote its tombstone.
    ///
    /// # Errors
    /// As [`Context::hold`].
    pub fn collect(&mut self, key: &Bytes, operation: OperationId) -> Result<(), Refusal> {
        self.replace(key, Versions::new(), operation, Method::Collect)?;
        self.note_maintenance(MaintenanceKind::Collected, self.id, |upkeep| {
            upkeep.peer = None;
            upkeep.key = key.clone();
            upkeep.operation = operation;
            upkeep.count = 1;
        });
        Ok(())
    }

    /// Sends a step in the collection of a tombstone to these nodes, except this one.
    pub(crate) fn send_collect(&mut self, tombstone: &Tombstone, nodes: &[NodeId], step: Step) {
        let here = self.id;
        for node in nodes.iter().filter(|node| **node != here) {
            let collect = wire::Collect {
                key: tombstone.key.clone(),
                digest: tombstone.digest,
                step: step.into(),
            };
            self.send(*node, Message::Collect(collect));
        }
    }

    fn is_full(&self) -> String {
        format!("the disk of {} is full", self.id)
    }

    /// Records a refusal and returns it as an error.
    fn refusal(
        &mut self,
        operation: OperationId,
        code: StatusCode,
        message: String,
    ) -> Result<(), Refusal> {
        self.refuse(operation, message.clone());
        Err(Refusal::new(code, message))
    }
}
