//! What a node holds, as events and for its administrator.

use super::Replica;
use crate::request::MembershipStatus;
use crate::versioning::{Versions, digest, operations};
use bytes::Bytes;
use std::time::Duration;
use tidemark_core::event::{Event, StoreEvent};
use tidemark_core::id::OperationId;
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::Method;
use tidemark_core::wire::{RollReply, WaitingHints};

impl Replica {
    /// Adds this node's hints and partitions to its list of members.
    #[must_use]
    pub fn roll(&self, members: MembershipStatus) -> RollReply {
        let hints = self.local_store.hints.replicas();
        let hints = hints.map(|(target, count)| WaitingHints {
            target: target.to_string(),
            count: count as u64,
        });
        RollReply {
            hints: hints.collect(),
            partitions: self.replication.partitions(),
            ..members.into()
        }
    }

    /// Joins two copies of a key, as this node's versioning does.
    #[must_use]
    pub fn merged(&self, one: &Versions, other: &Versions) -> Versions {
        self.local_store.versioning.sync(one, other)
    }

    /// One event per stored key, and one that counts the hints. At startup, these tell the history what actually survived.
    pub fn inventory(&self, at: Duration) -> impl Iterator<Item = Event> + '_ {
        let mut page = Vec::new().into_iter();
        let mut last: Option<Bytes> = None;
        let keys = std::iter::from_fn(move || {
            if page.len() == 0 {
                let keys = self
                    .local_store
                    .storage
                    .keys(0..=u64::MAX, last.as_ref(), PAGE);
                page = keys.into_iter();
            }
            last = page.next();
            last.clone()
        });
        let stored = keys.filter_map(move |key| {
            let versions = self.local_store.storage.load(&key).ok()?;
            let (node, operation, method) = (self.id, OperationId::NONE, Method::FetchReply);
            Some(Event::Stored(Box::new(StoreEvent {
                at,
                node,
                operation,
                method,
                digest: digest(&versions),
                versions: operations(&versions),
                key,
            })))
        });
        let hints = &self.local_store.hints;
        let restored = (hints.limits().is_some() && self.life > 1).then(|| MaintenanceEvent {
            at,
            node: self.id,
            kind: MaintenanceKind::HintsRestored,
            peer: None,
            operation: OperationId::NONE,
            key: Bytes::new(),
            count: hints.len() as u64,
            bytes: 0,
        });
        stored.chain(restored.map(|it| Event::Upkeep(Box::new(it))))
    }
}

/// How many keys an inventory reads from storage at a time.
const PAGE: usize = 1_024;
