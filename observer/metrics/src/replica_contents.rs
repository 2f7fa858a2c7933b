//! What each replica holds of each key, according to its latest report. A restarted node holds nothing until it reports again.

use crate::judge::StalenessJudge;
use bytes::Bytes;
use smallvec::SmallVec;
use tidemark_core::event::{Event, MachineChange};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_stats::lookup::FastMap;

#[derive(Default)]
pub(crate) struct ReplicaContents {
    keys: Vec<KeyReplicas>,
    places: FastMap<Bytes, usize>,
    /// The number of the last event's key, unless that has none yet.
    current: Option<usize>,
    before: SmallVec<[OperationId; 1]>,
    inventory: Option<FinalReads>,
}

/// Reads of every key from every node, in place of reports by the nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FinalReads {
    Complete,
    /// Some node did not answer at the end.
    Incomplete,
}

pub(crate) struct KeyReplicas {
    /// The replicas, from the key's preference list; empty if they are not known.
    pub(crate) replicas: SmallVec<[NodeId; 3]>,
    held: SmallVec<[ReplicaState; 3]>,
    gone: SmallVec<[OperationId; 1]>,
}

pub(crate) struct ReplicaState {
    node: NodeId,
    pub(crate) digest: u64,
    pub(crate) versions: SmallVec<[OperationId; 1]>,
}

impl ReplicaContents {
    /// Updates the state. The judge must have seen the event already.
    pub(crate) fn observe(&mut self, event: &Event, judge: &StalenessJudge) {
        match event {
            Event::Placed { key, nodes } => {
                self.key(key).replicas = SmallVec::from_slice(nodes);
            }
            Event::Returned(operation) => self.current = self.places.get(&operation.key).copied(),
            Event::Stored(stored) => {
                let is_inventory = stored.method == Method::Get;
                if is_inventory {
                    self.inventory.get_or_insert(FinalReads::Complete);
                    if stored.versions == [OperationId::NONE] {
                        self.inventory = Some(FinalReads::Incomplete);
                        self.current = self.places.get(&stored.key).copied();
                        if let Some(index) = self.current {
                            self.keys[index]
                                .held
                                .retain(|held| held.node != stored.node);
                        }
                        return;
                    }
                }
                let key = self.key(&stored.key);
                if is_inventory && !key.replicas.contains(&stored.node) {
                    key.replicas.push(stored.node);
                }
                let is_back = |gone| stored.versions.iter().any(|id| has(judge, *id, gone));
                key.gone.retain(|gone| !is_back(*gone));
                let held = &mut key.held;
                let index = held.iter().position(|held| held.node == stored.node);
                let before = index.map(|index| held.remove(index).versions);
                if !stored.versions.is_empty() {
                    held.push(ReplicaState {
                        node: stored.node,
                        digest: stored.digest,
                        versions: SmallVec::from_slice(&stored.versions),
                    });
                }
                self.before = before.unwrap_or_default();
            }
            _ => {
                if let Some(node) = restarted(event) {
                    self.keys.iter_mut().for_each(|key| key.forget(node, judge));
                }
            }
        }
    }

    /// The versions that the node of the last `Stored` event held of that key before it.
    pub(crate) fn before(&self) -> &[OperationId] {
        &self.before
    }

    /// Whether every key could be read from every node at the end; `None` if the nodes reported what they hold themselves.
    pub(crate) fn inventory(&self) -> Option<FinalReads> {
        self.inventory
    }

    /// Every key that was stored or whose replicas are known.
    pub(crate) fn keys(&self) -> &[KeyReplicas] {
        &self.keys
    }

    /// The key that the last event placed, stored or returned, and its index in [`Self::keys`], if it is among them.
    pub(crate) fn current(&self) -> Option<(usize, &KeyReplicas)> {
        self.current.map(|index| (index, &self.keys[index]))
    }

    /// That key, if its replicas are known.
    pub(crate) fn placed(&self) -> Option<&KeyReplicas> {
        let (_, key) = self.current()?;
        Some(key).filter(|key| !key.replicas.is_empty())
    }

    /// What a node holds of that key.
    pub(crate) fn held(&self, node: NodeId) -> &[OperationId] {
        let held = self.current().and_then(|(_, key)| key.held(node));
        held.map_or(&[], |held| &held.versions)
    }

    /// The versions that the other nodes hold of that key.
    pub(crate) fn versions_elsewhere(&self, node: NodeId) -> impl Iterator<Item = OperationId> {
        let states = self.current().into_iter().flat_map(|(_, key)| &key.held);
        let others = states.filter(move |state| state.node != node);
        others.flat_map(|state| state.versions.iter().copied())
    }

    /// Versions lost in a restart: no other node held them or a version that supersedes them, and they have not come back.
    pub(crate) fn gone(&self, key: &Bytes) -> &[OperationId] {
        let place = self.places.get(key);
        place.map_or(&[], |index| &self.keys[*index].gone)
    }

    /// The versions that all nodes together hold of a key, with duplicates.
    pub(crate) fn versions(&self, key: &Bytes) -> Vec<OperationId> {
        let place = self.places.get(key);
        let held = place.map_or(&[][..], |index| &self.keys[*index].held);
        let versions = held.iter().flat_map(|held| held.versions.iter());
        versions.copied().collect()
    }

    /// What each replica holds of a key.
    pub(crate) fn by_replica(&self, key: &Bytes) -> impl Iterator<Item = (NodeId, &[OperationId])> {
        self.places.get(key).into_iter().flat_map(|index| {
            let key = &self.keys[*index];
            (key.replicas.iter())
                .map(|node| (*node, key.held(*node).map_or(&[][..], |it| &it.versions)))
        })
    }

    fn key(&mut self, key: &Bytes) -> &mut KeyReplicas {
        let index = match self.places.get(key) {
            Some(index) => *index,
            None => {
                self.keys.push(KeyReplicas {
                    replicas: SmallVec::new(),
                    held: SmallVec::new(),
                    gone: SmallVec::new(),
                });
                self.places.insert(key.clone(), self.keys.len() - 1);
                self.keys.len() - 1
            }
        };
        self.current = Some(index);
        &mut self.keys[index]
    }
}

impl KeyReplicas {
    pub(crate) fn held(&self, node: NodeId) -> Option<&ReplicaState> {
        self.held.iter().find(|held| held.node == node)
    }

    /// Removes what a restarted node held, and remembers which versions were lost with it.
    fn forget(&mut self, node: NodeId, judge: &StalenessJudge) {
        let Some(index) = self.held.iter().position(|held| held.node == node) else {
            return;
        };
        let versions = self.held.remove(index).versions;
        let left = || self.held.iter().flat_map(|held| &held.versions);
        let is_last = |version: &OperationId| !left().any(|other| has(judge, *other, *version));
        self.gone.extend(versions.into_iter().filter(is_last));
    }

    pub(crate) fn holders(&self) -> impl ExactSizeIterator<Item = NodeId> {
        self.held.iter().map(|held| held.node)
    }

    /// Whether all replicas hold the same versions with the same clocks, or all hold nothing.
    pub(crate) fn is_equal_everywhere(&self) -> bool {
        let digest = |node: &NodeId| self.held(*node).map(|held| held.digest);
        let mut digests = self.replicas.iter().map(digest);
        let first = digests.next();
        digests.all(|digest| Some(digest) == first)
    }
}

/// Whether `version` includes `other`: they are the same, or `version` supersedes it.
pub(crate) fn has(judge: &StalenessJudge, version: OperationId, other: OperationId) -> bool {
    version == other || judge.supersedes(version, other)
}

pub(crate) fn restarted(event: &Event) -> Option<NodeId> {
    match event {
        Event::Machine {
            node,
            change: MachineChange::Restarted | MachineChange::RestartedEmpty,
            ..
        } => Some(*node),
        _ => None,
    }
}
