//! Lists the keys under some leaves of a hash tree, a page at a time.

use crate::context::Context;
use crate::local_store::forest::ReplicaSet;
use crate::versioning::Versions;
use bytes::Bytes;
use tidemark_core::id::OperationId;

/// The stored keys under some leaves of a hash tree, in the order of their hashes.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyPage {
    /// The leaves that the page covers, in order. The last one may be covered only in part.
    pub leaves: Vec<u32>,
    /// The keys under those leaves.
    pub keys: Vec<StoredKey>,
    /// The last key that was scanned, if the page ends inside a leaf.
    pub through: Option<Bytes>,
}

/// A key with this node's versions of it.
#[derive(Clone, Debug)]
pub(super) struct StoredKey {
    pub key: Bytes,
    pub versions: Versions,
}

/// Reads the stored keys of a replica set under these leaves, starting after `after`. A page has at most `limit` leaves and `limit` keys.
#[must_use]
pub(super) fn read_page(
    context: &mut Context<'_>,
    set: &ReplicaSet,
    leaves: impl Iterator<Item = u32>,
    after: Option<&Bytes>,
    limit: usize,
) -> KeyPage {
    let mut page = KeyPage::default();
    let mut cursor = after.cloned();
    let mut scan_budget = limit * MAX_SCANNED_PER_KEY;
    for leaf in leaves.take(limit) {
        page.leaves.push(leaf);
        let hash_range = context.local_store.forest().shape().places(leaf);
        loop {
            let keys = context
                .local_store
                .storage
                .keys(hash_range.clone(), cursor.as_ref(), limit);
            let is_end_of_leaf = keys.len() < limit;
            for key in keys {
                if scan_budget == 0 || page.keys.len() == limit {
                    page.through = cursor;
                    return page;
                }
                scan_budget -= 1;
                if replica_set_of(context, &key) == *set {
                    // A damaged copy is left out. The key then counts as missing, and the peer sends its copy.
                    let versions = context.load(&key, OperationId::NONE).unwrap_or_default();
                    if !versions.is_empty() {
                        page.keys.push(StoredKey {
                            key: key.clone(),
                            versions,
                        });
                    }
                }
                cursor = Some(key);
            }
            if is_end_of_leaf {
                break;
            }
        }
    }
    page
}

/// The nodes that should hold a key.
pub(super) fn replica_set_of(context: &Context<'_>, key: &[u8]) -> ReplicaSet {
    context.local_store.forest().replicas(context.view, key)
}

/// How many keys are scanned at most for each key that fits into a page. A leaf's range also contains keys of other replica sets.
const MAX_SCANNED_PER_KEY: usize = 16;
