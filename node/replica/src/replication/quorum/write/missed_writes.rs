//! What a coordinator does about a write that not all replicas acknowledged: it keeps hints, or rolls the write back.
//!
//! Reference: Apache Cassandra, `hints.adoc`, and `StorageProxy.shouldHint` for the window.

use super::{PendingWrite, UnstampedWrite, stamp};
use crate::context::Context;
use crate::replication::quorum::NOBODY_WAITS;
use crate::replication::quorum::counters::VersionCounters;
use crate::replication::quorum::relay::RelayAssignments;
use crate::versioning::{StampedWrite, Versions};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::{Message, Method};
use tidemark_core::wire;

/// For each replica that does not answer, when the first write began that it missed.
#[derive(Default)]
pub(in crate::replication::quorum) struct Outages(BTreeMap<NodeId, Duration>);

impl Outages {
    /// A replica has answered.
    pub(in crate::replication::quorum) fn end(&mut self, replica: NodeId) {
        self.0.remove(&replica);
    }

    /// Whether a write that a replica missed is within the window for hints.
    fn is_recent(&mut self, context: &Context<'_>, replica: NodeId, began: Duration) -> bool {
        let Some(window) = context.hint_window else {
            return true;
        };
        if context.view.is_up(replica) && context.local_store.hints.of(replica).next().is_none() {
            self.end(replica);
        }
        let since = self.0.entry(replica).or_insert(began);
        *since = began.min(*since);
        began - *since <= window
    }
}

impl PendingWrite {
    /// Keeps a hint for every replica that has not acknowledged, unless the client was told that the write did not happen.
    pub(in crate::replication::quorum) fn keep_hints(
        self,
        context: &mut Context<'_>,
        outages: &mut Outages,
    ) {
        let header = &self.header;
        if self.unable.len() == header.targets.len() && !self.has_former_target {
            return;
        }
        let asked = header
            .targets
            .iter()
            .chain(&header.left_out)
            .chain(&header.shared);
        let silent = asked.filter(|target| !self.acknowledged.contains(&target.node));
        let silent = silent.map(|target| target.stands_for.unwrap_or(target.node));
        let is_done = self.is_done(context);
        for replica in silent.chain(header.unserved().filter(|_| is_done)) {
            if outages.is_recent(context, replica, self.began) {
                self.keep_hint(context, replica);
                continue;
            }
            let count = context.local_store.hints.len() as u64;
            context.note_maintenance(MaintenanceKind::HintDropped, replica, |note| {
                (note.operation, note.key, note.count) =
                    (header.operation, header.key.clone(), count);
            });
        }
    }

    /// Keeps one hint. In the last step of its leave, a node sends new hints to another member at once, or its clients could keep it
    /// from ever leaving. The quorum of the write does not depend on them.
    fn keep_hint(&self, context: &mut Context<'_>, replica: NodeId) {
        let (key, operation) = (&self.header.key, self.header.operation);
        if !context.is_departing() || self.members_version() < context.view.members_config().number
        {
            // A hint over the limit is reported and dropped.
            let _ = context.keep_hint(replica, key, &self.sent, operation);
            return;
        }
        let takers = context.view.hint_takers(replica, key, context.replicas);
        let taker = takers.into_iter().find(|node| *node != replica);
        let handoff = wire::Handoff {
            key: key.clone(),
            versions: self.sent.clone(),
            operation: operation.bits(),
            hint_for: taker.map(|_| replica.bits().into()),
        };
        context.send(taker.unwrap_or(replica), Message::Handoff(handoff));
    }

    /// Supersedes the write with a tombstone on the targets that acknowledged it. The rollback is a separate operation.
    pub(in crate::replication::quorum) fn roll_back(
        mut self,
        context: &mut Context<'_>,
        counters: &mut VersionCounters,
        operation: OperationId,
    ) {
        (self.header.operation, self.header.may_repeat) = (operation, false);
        let after = (context.local_store.versioning).time_after(&self.sent, context.now.wall);
        self.header.timestamp =
            (self.header.timestamp.is_some() || self.header.session.is_some()).then_some(after);
        let tombstone = UnstampedWrite {
            value: None,
            seen: &self.covered,
            read: Versions::new(),
        };
        let stamped = stamp(context, counters, &self.header, tombstone);
        let StampedWrite { held, sent, .. } = match stamped {
            Ok(stamped) => stamped,
            Err(refusal) => return context.refuse(operation, refusal.message),
        };
        (self.sent, self.method) = (sent, Method::Delete);
        let here = self.header.index_of(context.id);
        let here = here.filter(|_| self.acknowledged.contains(&context.id));
        // If the tombstone cannot be stored locally, the error is reported and the write stays: a dot must not be used twice.
        if here.is_some_and(|index| self.hold(context, index, held).is_err()) {
            return;
        }
        for node in std::mem::take(&mut self.acknowledged) {
            let index = self.header.index_of(node).filter(|_| node != context.id);
            if let Some(index) = index {
                self.store(context, NOBODY_WAITS, index, &RelayAssignments::new());
            }
        }
    }
}
