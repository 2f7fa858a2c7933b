//! The hash trees of a node, one for each replica set that it belongs to, kept in sync with its storage.
//!
//! Reference: DeCandia et al., Dynamo, SOSP 2007, §4.7. Departs from it: a tree covers all keys with the same replicas instead of a
//! range of the ring, so that it works with any partitioner.

use super::merkle::{LeafHash, Shape, Tree};
use crate::context::Context;
use crate::news::Change;
use crate::partitioner::PreferenceList;
use crate::storage::place;
use crate::versioning::Versions;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_proto::id::{NodeId, OperationId};

/// The first N nodes of a key, sorted by id.
pub(super) type ReplicaSet = PreferenceList;

/// The trees of one node.
pub(super) struct Forest {
    shape: Shape,
    leaf_hash: LeafHash,
    /// The number of the roll that the trees were built for. They are rebuilt when it changes.
    roll: Option<u64>,
    trees: BTreeMap<ReplicaSet, Tree>,
    /// The tree of any set that has no stored keys.
    empty: Tree,
    scanned: Scanned,
    /// Keys that are left out of the trees because their stored copy is damaged.
    damaged: BTreeSet<Bytes>,
}

/// The stored keys of some leaves, in order of place.
#[derive(Clone, Debug, Default)]
pub(super) struct Page {
    /// The leaves, in order.
    pub leaves: Vec<u32>,
    /// Their keys, each with its versions.
    pub held: Vec<(Bytes, Versions)>,
    /// The last key that was scanned, if more follow.
    pub through: Option<Bytes>,
}

/// The progress of the storage scan, which goes in order of place.
enum Scanned {
    Nothing,
    Through(Bytes),
    Everything,
}

impl Forest {
    /// An empty forest that has not scanned any keys yet.
    #[must_use]
    pub(super) fn new(shape: Shape, leaf_hash: LeafHash) -> Self {
        Self {
            shape,
            leaf_hash,
            roll: None,
            trees: BTreeMap::new(),
            empty: Tree::new(shape, leaf_hash),
            scanned: Scanned::Nothing,
            damaged: BTreeSet::new(),
        }
    }

    /// The shape of its trees.
    #[must_use]
    pub(super) fn shape(&self) -> Shape {
        self.shape
    }

    /// Whether the trees cover all stored keys.
    #[must_use]
    pub(super) fn is_complete(&self) -> bool {
        matches!(self.scanned, Scanned::Everything)
    }

    /// Starts rebuilding the trees if the roll has changed.
    pub(super) fn look_around(&mut self, context: &Context<'_>) {
        let roll = Some(context.view.roll().number);
        if self.roll != roll {
            self.roll = roll;
            self.damaged.clear();
            self.begin_anew();
        }
    }

    /// Marks a key as damaged. If the trees still include it, they are rebuilt so that the next comparison finds it missing.
    pub(super) fn lose(&mut self, key: &Bytes) {
        if self.damaged.insert(key.clone()) {
            self.begin_anew();
        }
    }

    fn begin_anew(&mut self) {
        self.trees.clear();
        self.scanned = Scanned::Nothing;
    }

    /// Scans up to `limit` more keys.
    pub(super) fn scan(&mut self, context: &mut Context<'_>, limit: usize) {
        let after = match &self.scanned {
            Scanned::Nothing => None,
            Scanned::Through(key) => Some(key),
            Scanned::Everything => return,
        };
        let keys = context.storage.keys(0..=u64::MAX, after, limit);
        for key in &keys {
            match context.load(key, OperationId::NONE) {
                Ok(held) => self.plant(context, key, &Versions::new(), &held),
                Err(_) => drop(self.damaged.insert(key.clone())),
            }
        }
        self.scanned = match keys.last() {
            Some(last) if keys.len() == limit => Scanned::Through(last.clone()),
            Some(_) | None => Scanned::Everything,
        };
    }

    /// Applies a change to the trees. Keys that the scan has not reached are skipped, because it will see their new versions.
    pub(super) fn follow(&mut self, context: &Context<'_>, change: &Change) {
        let is_scanned = match &self.scanned {
            Scanned::Nothing => false,
            Scanned::Through(last) => place_of(&change.key) <= place_of(last),
            Scanned::Everything => true,
        };
        self.damaged.remove(&change.key);
        if is_scanned {
            self.plant(context, &change.key, &change.before, &change.after);
        }
    }

    /// The replica sets that this node shares with `node` and has a tree for.
    pub(super) fn shared_with(&self, node: NodeId) -> impl Iterator<Item = &ReplicaSet> {
        self.trees.keys().filter(move |set| set.contains(&node))
    }

    /// The hash of a node of a set's tree.
    #[must_use]
    pub(super) fn hash(&self, set: &ReplicaSet, level: u32, node: u32) -> u64 {
        let tree = self.trees.get(set).unwrap_or(&self.empty);
        tree.hash(level, node)
    }

    /// A set's stored keys in these leaves, starting after `after`. A page has at most `limit` leaves and `limit` keys.
    #[must_use]
    pub(super) fn page(
        &self,
        context: &mut Context<'_>,
        set: &ReplicaSet,
        leaves: impl Iterator<Item = u32>,
        after: Option<&Bytes>,
        limit: usize,
    ) -> Page {
        let mut page = Page::default();
        let mut after = after.cloned();
        let mut left = limit * MOST_LOOKED_AT;
        for leaf in leaves.take(limit) {
            page.leaves.push(leaf);
            let places = self.shape.places(leaf);
            loop {
                let keys = context.storage.keys(places.clone(), after.as_ref(), limit);
                let is_end = keys.len() < limit;
                for key in keys {
                    if left == 0 || page.held.len() == limit {
                        page.through = after;
                        return page;
                    }
                    left -= 1;
                    if replicas(context, &key) == *set {
                        let held = context.load(&key, OperationId::NONE).unwrap_or_default();
                        if !held.is_empty() {
                            page.held.push((key.clone(), held));
                        }
                    }
                    after = Some(key);
                }
                if is_end {
                    break;
                }
            }
        }
        page
    }

    fn plant(&mut self, context: &Context<'_>, key: &Bytes, before: &Versions, after: &Versions) {
        let set = replicas(context, key);
        if set.contains(&context.id) {
            let (shape, leaf_hash) = (self.shape, self.leaf_hash);
            let tree = self.trees.entry(set);
            tree.or_insert_with(|| Tree::new(shape, leaf_hash))
                .change(key, before, after);
        }
    }
}

/// The nodes that should hold a key.
#[must_use]
pub(super) fn replicas(context: &Context<'_>, key: &[u8]) -> ReplicaSet {
    let mut set = context.view.preference(key, context.replicas);
    set.sort_unstable();
    set
}

/// A key's position in the order that [`Storage::keys`](crate::storage::Storage::keys) uses.
#[must_use]
pub(super) fn place_of(key: &Bytes) -> (u64, &Bytes) {
    (place(key), key)
}

/// The maximum number of keys scanned per slot in a page. A leaf's range also contains keys of other sets.
const MOST_LOOKED_AT: usize = 16;
