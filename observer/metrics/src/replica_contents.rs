//! What each replica holds of each key, according to its latest report. A restarted node holds nothing until it reports again.

mod hints;

use crate::judge::StalenessJudge;
use bytes::Bytes;
use hints::WaitingHints;
use smallvec::SmallVec;
use tidemark_core::event::{Event, MachineChange, Operation, StoreEvent};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_stats::lookup::FastMap;

/// The versions that each node holds of each key. Several methods refer to the *current* key, which is that of the last event.
#[derive(Default)]
pub(crate) struct ReplicaContents {
    keys: Vec<KeyReplicas>,
    /// The index of each key in `keys`.
    indices: FastMap<Bytes, usize>,
    /// The index in `keys` of the last event's key. `None` if that key has never been stored and its replicas are not known.
    current: Option<usize>,
    /// What the node of the last `Stored` event held of its key before that event.
    before: SmallVec<[OperationId; 1]>,
    inventory: Option<FinalReads>,
    hints: WaitingHints,
}

/// The outcome of reading every key from every node, which is done for stores whose nodes do not report what they hold.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FinalReads {
    Complete,
    /// Some node did not answer at the end.
    Incomplete,
}

/// The replicas of one key, and what each node holds of it.
pub(crate) struct KeyReplicas {
    /// The replicas, from the key's preference list; empty if they are not known.
    pub(crate) replicas: SmallVec<[NodeId; 3]>,
    /// The nodes that hold any version of the key, whether or not they are its replicas.
    held: SmallVec<[ReplicaState; 3]>,
    /// The versions whose last copy was lost in a restart.
    gone: SmallVec<[OperationId; 1]>,
}

/// What one node holds of one key.
pub(crate) struct ReplicaState {
    node: NodeId,
    /// A hash of the versions and their clocks.
    pub(crate) digest: u64,
    pub(crate) versions: SmallVec<[OperationId; 1]>,
    /// True if bits have flipped on the node's disk since it stored these versions, and no read has returned them since. A node does not
    /// report which keys are damaged.
    may_be_damaged: bool,
}

impl ReplicaContents {
    /// Updates what the nodes hold after this event. The caller must pass the event to `judge` first.
    pub(crate) fn observe(&mut self, event: &Event, judge: &StalenessJudge) {
        self.hints.observe(event, judge);
        match event {
            Event::Placed { key, nodes } => {
                self.key(key).replicas = SmallVec::from_slice(nodes);
            }
            Event::Returned(operation) => self.on_return(operation),
            Event::Machine {
                node,
                change: MachineChange::BitsFlipped,
                ..
            } => {
                let copies = self.keys.iter_mut().flat_map(|key| &mut key.held);
                for copy in copies.filter(|copy| copy.node == *node) {
                    copy.may_be_damaged = true;
                }
            }
            Event::Stored(stored) => self.on_stored(stored, judge),
            _ => {
                if let Some(node) = restarted(event) {
                    for key in &mut self.keys {
                        key.forget(node, judge);
                    }
                }
            }
        }
    }

    /// Makes the operation's key the current one. A read that returns what a node holds shows that some copy of it is whole.
    fn on_return(&mut self, operation: &Operation) {
        self.current = self.indices.get(&operation.key).copied();
        let Some(index) = self.current else { return };
        for copy in &mut self.keys[index].held {
            copy.may_be_damaged = copy.may_be_damaged
                && !copy
                    .versions
                    .iter()
                    .all(|version| operation.versions.contains(version));
        }
    }

    /// Replaces what a node holds of a key with what it has reported, or with what a read of that node has found.
    fn on_stored(&mut self, stored: &StoreEvent, judge: &StalenessJudge) {
        let is_inventory = stored.method == Method::Get;
        if is_inventory {
            self.inventory.get_or_insert(FinalReads::Complete);

            // This marks a node that did not answer, so what it holds is unknown.
            if stored.versions == [OperationId::NONE] {
                self.inventory = Some(FinalReads::Incomplete);
                self.current = self.indices.get(&stored.key).copied();
                if let Some(index) = self.current {
                    self.keys[index]
                        .held
                        .retain(|state| state.node != stored.node);
                }
                return;
            }
        }

        let key = self.key(&stored.key);
        if is_inventory && !key.replicas.contains(&stored.node) {
            key.replicas.push(stored.node);
        }
        let is_back = |gone| stored.versions.iter().any(|id| includes(judge, *id, gone));
        key.gone.retain(|gone| !is_back(*gone));

        let index = key.held.iter().position(|state| state.node == stored.node);
        let before = index.map(|index| key.held.remove(index).versions);
        if !stored.versions.is_empty() {
            key.held.push(ReplicaState {
                node: stored.node,
                digest: stored.digest,
                versions: SmallVec::from_slice(&stored.versions),
                may_be_damaged: false,
            });
        }
        self.before = before.unwrap_or_default();
    }

    /// The versions that the last `Stored` event replaced: what its node held of its key before.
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

    /// The key that the last event was about, with its index in [`Self::keys`]. `None` if that key has never been stored and its replicas
    /// are not known.
    pub(crate) fn current(&self) -> Option<(usize, &KeyReplicas)> {
        self.current.map(|index| (index, &self.keys[index]))
    }

    /// The replicas of the key that the latest event was about, and what they hold. `None` if its replicas are not known.
    pub(crate) fn placed(&self) -> Option<&KeyReplicas> {
        let (_, key) = self.current()?;
        Some(key).filter(|key| !key.replicas.is_empty())
    }

    /// The versions that a node holds of the last event's key.
    pub(crate) fn held(&self, node: NodeId) -> &[OperationId] {
        let held = self.current().and_then(|(_, key)| key.held(node));
        held.map_or(&[], |held| &held.versions)
    }

    /// The versions that all nodes except `node` hold of the last event's key.
    pub(crate) fn versions_elsewhere(&self, node: NodeId) -> impl Iterator<Item = OperationId> {
        let states = self.current().into_iter().flat_map(|(_, key)| &key.held);
        let others = states.filter(move |state| state.node != node);
        others.flat_map(|state| state.versions.iter().copied())
    }

    /// Versions lost in a restart: no other node held them or a version that supersedes them, and they have not come back.
    pub(crate) fn gone(&self, key: &Bytes) -> &[OperationId] {
        let place = self.indices.get(key);
        place.map_or(&[], |index| &self.keys[*index].gone)
    }

    /// The versions that all nodes together hold of a key, with duplicates.
    pub(crate) fn versions(&self, key: &Bytes) -> Vec<OperationId> {
        let place = self.indices.get(key);
        let held = place.map_or(&[][..], |index| &self.keys[*index].held);
        let versions = held.iter().flat_map(|held| held.versions.iter());
        versions.copied().collect()
    }

    /// Like [`Self::versions`], but also with the writes that wait in hints. A write that none of these supersedes is lost.
    pub(crate) fn surviving(&self, key: &Bytes) -> Vec<OperationId> {
        let mut versions = self.versions(key);
        versions.extend(self.hinted(key));
        versions
    }

    /// The writes of a key that wait in hints.
    pub(crate) fn hinted(&self, key: &Bytes) -> impl Iterator<Item = OperationId> {
        self.hints.writes(key)
    }

    /// The number of acknowledged writes that only hints hold, of which it is unknown whether they have survived a restart.
    pub(crate) fn writes_in_doubtful_hints(&self, judge: &StalenessJudge) -> u64 {
        let in_doubt = |key| {
            let mut certain = self.versions(key);
            certain.extend(self.hints.certain_writes(key));
            let [at_worst, at_best] =
                [certain, self.surviving(key)].map(|held| judge.lost(key, &held).0.len());
            at_worst.saturating_sub(at_best) as u64
        };
        self.hints.doubtful_keys().map(in_doubt).sum()
    }

    /// The number of acknowledged writes of which every copy may have been damaged by flipped bits.
    pub(crate) fn writes_in_doubtful_copies(&self, judge: &StalenessJudge) -> u64 {
        let mut count = 0;
        for (key, index) in &self.indices {
            let copies = &self.keys[*index].held;
            if copies.iter().any(|copy| copy.may_be_damaged) {
                let whole = copies.iter().filter(|copy| !copy.may_be_damaged);
                let versions = whole.flat_map(|copy| copy.versions.iter().copied());
                let certain = Vec::from_iter(versions.chain(self.hinted(key)));
                let [at_worst, at_best] =
                    [certain, self.surviving(key)].map(|held| judge.lost(key, &held).0.len());
                count += at_worst.saturating_sub(at_best) as u64;
            }
        }
        count
    }

    /// What each replica holds of a key.
    pub(crate) fn by_replica(&self, key: &Bytes) -> impl Iterator<Item = (NodeId, &[OperationId])> {
        self.indices.get(key).into_iter().flat_map(|index| {
            let key = &self.keys[*index];
            (key.replicas.iter()).map(|node| {
                (
                    *node,
                    key.held(*node).map_or(&[][..], |state| &state.versions),
                )
            })
        })
    }

    /// Makes this key the current one and returns its state, which is created if necessary.
    fn key(&mut self, key: &Bytes) -> &mut KeyReplicas {
        let index = match self.indices.get(key) {
            Some(index) => *index,
            None => {
                self.keys.push(KeyReplicas {
                    replicas: SmallVec::new(),
                    held: SmallVec::new(),
                    gone: SmallVec::new(),
                });
                self.indices.insert(key.clone(), self.keys.len() - 1);
                self.keys.len() - 1
            }
        };
        self.current = Some(index);
        &mut self.keys[index]
    }
}

impl KeyReplicas {
    /// What a node holds of this key; `None` if it holds nothing.
    pub(crate) fn held(&self, node: NodeId) -> Option<&ReplicaState> {
        self.held.iter().find(|held| held.node == node)
    }

    /// Removes what a restarted node held, and remembers which versions were lost with it.
    fn forget(&mut self, node: NodeId, judge: &StalenessJudge) {
        let Some(index) = self.held.iter().position(|held| held.node == node) else {
            return;
        };
        let versions = self.held.remove(index).versions;
        let remaining = || self.held.iter().flat_map(|held| &held.versions);
        let was_last_copy =
            |version: &OperationId| !remaining().any(|other| includes(judge, *other, *version));
        self.gone.extend(versions.into_iter().filter(was_last_copy));
    }

    /// The nodes that hold any version of this key.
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
pub(crate) fn includes(judge: &StalenessJudge, version: OperationId, other: OperationId) -> bool {
    version == other || judge.supersedes(version, other)
}

/// The node that restarts in this event, if the event is a restart.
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
