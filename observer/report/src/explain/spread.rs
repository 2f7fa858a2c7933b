//! Follows a write to every node that stores it, whichever mechanism carries it there.
//!
//! The messages of a repair belong to a read or to no operation, and may carry a later write. So this file looks at what the nodes store,
//! and not at their messages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, Operation, StoreEvent};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_metrics::cause::RepairMechanism;
use tidemark_metrics::judge::StalenessJudge;

/// When and how each node got one write.
pub(super) struct WriteSpread<'a> {
    write: &'a Operation,
    /// Has seen the whole run, and so knows which later writes replace `write`.
    judge: &'a StalenessJudge,
    /// The key's replicas, according to its latest placement.
    replicas: Vec<NodeId>,
    /// A node that lacks the write has no entry.
    holders: BTreeMap<NodeId, StoredForm>,
    changes: Vec<Change>,
    /// The versions of the key that each node has stored since it last started.
    versions: BTreeMap<NodeId, Vec<OperationId>>,
    /// The versions that some node has stored in place of the write, or in place of another of these. The judge does not know them all:
    /// a client's context does not name the tombstones that it covers.
    successors: BTreeSet<OperationId>,
}

/// The form in which a node has a write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StoredForm {
    Itself,
    /// The node has stored another version in its place. What happens at the node afterwards is that version's story.
    Replaced,
}

/// A node got or lost the write.
struct Change {
    at: Duration,
    node: NodeId,
    kind: ChangeKind,
}

enum ChangeKind {
    Arrival(Arrival),
    LostInRestart,
    /// The node removed the key, because it moved away or its tombstone was collected.
    Removed,
}

/// How a write reached a node.
struct Arrival {
    /// The write itself, or a later one that replaces it.
    version: OperationId,
    sender: Option<NodeId>,
    /// `None` if the history does not tell.
    mechanism: Option<RepairMechanism>,
    /// The operation whose message made the node store the version, such as the read of a read repair.
    trigger: OperationId,
}

impl<'a> WriteSpread<'a> {
    pub(super) fn new(write: &'a Operation, judge: &'a StalenessJudge) -> Self {
        Self {
            write,
            judge,
            replicas: Vec::new(),
            holders: BTreeMap::new(),
            changes: Vec::new(),
            versions: BTreeMap::new(),
            successors: BTreeSet::new(),
        }
    }

    /// Notes the key's replicas and the restarts of nodes. What nodes store goes to [`Self::store`].
    pub(super) fn observe(&mut self, event: &Event) {
        match event {
            Event::Placed { key, nodes } if *key == self.write.key => {
                self.replicas.clone_from(nodes);
            }
            // A restarted node holds nothing until it reports what has survived.
            Event::Machine {
                at,
                node,
                change: MachineChange::Restarted | MachineChange::RestartedEmpty,
            } => {
                self.versions.remove(node);
                if self.holders.get(node) == Some(&StoredForm::Itself) {
                    self.holders.remove(node);
                    self.record(*at, *node, ChangeKind::LostInRestart);
                }
            }
            _ => {}
        }
    }

    /// Notes what a node has stored of the write's key. Returns `true` if that gave the node the write, which it lacked before.
    pub(super) fn store(&mut self, stored: &StoreEvent, sender: Option<NodeId>) -> bool {
        self.note_successor(stored);
        let StoreEvent { at, node, .. } = *stored;
        let has_itself = stored.versions.contains(&self.write.id);
        match self.holders.get(&node) {
            None => return self.arrive(stored, sender),
            Some(StoredForm::Itself) if stored.versions.is_empty() => {
                self.holders.remove(&node);
                self.record(at, node, ChangeKind::Removed);
            }
            Some(StoredForm::Itself) if !has_itself => {
                self.holders.insert(node, StoredForm::Replaced);
            }
            Some(StoredForm::Itself | StoredForm::Replaced) => {}
        }
        false
    }

    /// Lists where the write went, in order of time, and then the replicas that never stored it. Empty if nothing is known.
    pub(super) fn text(&self) -> String {
        let write = self.write.id;
        let changes = self.changes.iter().map(|change| change.sentence(write));
        let is_unreached = |node: &&NodeId| self.changes.iter().all(|change| change.node != **node);
        let unreached = self.replicas.iter().filter(is_unreached);
        let unreached =
            unreached.map(|node| format!("{node} is a replica, but has not reported storing it"));
        let lines: Vec<_> = changes.chain(unreached).collect();
        if lines.is_empty() {
            return String::new();
        }
        format!("\nWhere the write went:\n  {}\n", lines.join("\n  "))
    }

    /// If a node has replaced the write or one of its successors with a single new version, that version is a successor too.
    fn note_successor(&mut self, stored: &StoreEvent) {
        let before = self.versions.insert(stored.node, stored.versions.clone());
        let before = before.unwrap_or_default();
        let is_replaced = before.iter().any(|version| {
            let is_followed = *version == self.write.id || self.successors.contains(version);
            is_followed && !stored.versions.contains(version)
        });
        let new = (stored.versions.iter()).filter(|version| !before.contains(version));
        if is_replaced && let [successor] = Vec::from_iter(new)[..] {
            self.successors.insert(*successor);
        }
    }

    /// True if a node that holds `version` no longer needs the write.
    fn is_replaced_by(&self, version: OperationId) -> bool {
        self.successors.contains(&version) || self.judge.brings(version, self.write.id)
    }

    /// Handles what a node stores while it lacks the write. Returns `true` if the write has arrived.
    fn arrive(&mut self, stored: &StoreEvent, sender: Option<NodeId>) -> bool {
        let write = self.write.id;
        let has_itself = stored.versions.contains(&write);
        let mut versions = stored.versions.iter().copied();
        let (version, holding) = if has_itself {
            (write, StoredForm::Itself)
        } else if let Some(later) = versions.find(|version| self.is_replaced_by(*version)) {
            (later, StoredForm::Replaced)
        } else {
            return false;
        };
        self.holders.insert(stored.node, holding);

        // A restarted node lists its keys under the method `FetchReply`. If the write is among them, the restart has not lost it.
        let is_own = |change: &Change| change.node == stored.node;
        if stored.method == Method::FetchReply
            && let Some(last) = self.changes.iter().rposition(is_own)
            && matches!(self.changes[last].kind, ChangeKind::LostInRestart)
        {
            self.changes.remove(last);
            return false;
        }
        let arrival = Arrival {
            version,
            sender,
            mechanism: RepairMechanism::of_arrival(stored, has_itself),
            trigger: stored.operation,
        };
        self.record(stored.at, stored.node, ChangeKind::Arrival(arrival));
        true
    }

    fn record(&mut self, at: Duration, node: NodeId, kind: ChangeKind) {
        self.changes.push(Change { at, node, kind });
    }
}

impl Change {
    fn sentence(&self, write: OperationId) -> String {
        let node = self.node;
        let at = format!("{:.6} s", self.at.as_secs_f64());
        let arrival = match &self.kind {
            ChangeKind::LostInRestart => return format!("{node} restarted without it at {at}"),
            ChangeKind::Removed => return format!("{node} removed the key at {at}"),
            ChangeKind::Arrival(arrival) => arrival,
        };
        let what = if arrival.version == write {
            "it".to_owned()
        } else {
            format!("{}, which replaces it,", arrival.version)
        };
        let from = (arrival.sender).map_or_else(String::new, |sender| format!(" from {sender}"));
        let how = match arrival.mechanism {
            None => String::new(),
            Some(RepairMechanism::ReadRepair) => format!(" (read repair by {})", arrival.trigger),
            Some(mechanism) => format!(" ({})", mechanism.words()),
        };
        format!("{node} got {what}{from} at {at}{how}")
    }
}
