//! The part of a key transfer that concerns only *strays*: keys that a node stores but does not own.
//!
//! The transfer scans the keys up to twice. The first scan passes over holders that do not answer, so that one dead node keeps no write
//! from the others. The keys of such holders stay, and the second scan waits for them.

use super::batch::stored_digest;
use super::cleanup::drop_keys;
use crate::context::Context;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::id::NodeId;

/// The strays that wait for the acknowledgements of their holders.
#[derive(Default)]
pub(super) struct OfferedStrays {
    /// The strays of the current page, each with the digest of its versions when it was first offered.
    digests: BTreeMap<Bytes, u64>,
    /// The holders that the first scan passes over.
    postponed: BTreeSet<NodeId>,
    is_second_scan: bool,
}

impl OfferedStrays {
    /// Notes that a key is about to be offered, and removes the postponed holders from its `recipients`.
    pub(super) fn offer(
        &mut self,
        context: &mut Context<'_>,
        key: &Bytes,
        recipients: &mut Vec<NodeId>,
    ) {
        let holder_count = recipients.len();
        recipients.retain(|node| !self.postponed.contains(node));
        if holder_count > 0 && recipients.len() == holder_count {
            self.digests
                .insert(key.clone(), stored_digest(context, key));
        }
    }

    /// Passes over a holder that has not acknowledged these keys. Returns `false` if the transfer must wait for it.
    pub(super) fn postpone(&mut self, holder: NodeId, keys: &[Bytes]) -> bool {
        if self.is_second_scan {
            return false;
        }
        self.postponed.insert(holder);
        for key in keys {
            self.digests.remove(key);
        }
        true
    }

    /// Called at the end of a scan. Returns `true` if another must follow.
    pub(super) fn end_scan(&mut self) -> bool {
        self.is_second_scan = !std::mem::take(&mut self.postponed).is_empty();
        self.is_second_scan
    }

    /// Drops the strays of a page that all its recipients have acknowledged. Keeps and returns those that have changed since their offer,
    /// because the holders may lack their new versions.
    pub(super) fn drop_acknowledged(&mut self, context: &mut Context<'_>) -> Vec<Bytes> {
        let mut unchanged = Vec::new();
        let mut changed = Vec::new();
        for (key, digest) in std::mem::take(&mut self.digests) {
            if stored_digest(context, &key) == digest {
                unchanged.push(key);
            } else {
                changed.push(key);
            }
        }
        drop_keys(context, unchanged);
        changed
    }
}
