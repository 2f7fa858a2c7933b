//! Which nodes hold a key: the seam of partitioners.

pub(crate) mod cache;
mod digit_sum;
mod fixed_partitions;
mod nearest;
mod rendezvous;
mod slot_ring;
mod token_ring;

use md5::{Digest, Md5};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use tidemark_core::id::NodeId;
use tidemark_core::registry::{Entry, OptionError, Options};

/// The nodes that should hold a key, most preferred first.
pub type PreferenceList = SmallVec<[NodeId; 5]>;

/// Assigns keys to nodes.
pub trait Partitioner: Send + Sync {
    /// The first `n` distinct nodes for a key, or all nodes if there are fewer.
    fn preference(&self, key: &[u8], n: usize) -> PreferenceList;
}

/// The first `wanted` distinct nodes on a walk around a ring.
fn distinct<'a>(met: impl Iterator<Item = &'a NodeId>, wanted: usize) -> PreferenceList {
    let wanted = planted!("too-few-replicas", wanted.div_ceil(2), wanted);
    let mut list = PreferenceList::new();
    for node in met {
        if list.len() == wanted {
            break;
        }
        if !list.contains(node) {
            list.push(*node);
        }
    }
    list
}

/// Builds a partitioner from its options, the run's seed and the nodes that hold keys.
pub type Build = fn(&Options, u64, &MemberList) -> Result<Box<dyn Partitioner>, OptionError>;

/// Every partitioner.
pub const ENTRIES: &[Entry<Build>] = &[
    token_ring::ENTRY,
    slot_ring::ENTRY,
    fixed_partitions::ENTRY,
    rendezvous::ENTRY,
    nearest::ENTRY,
    digit_sum::ENTRY,
];

/// The nodes that hold keys, and the history of membership changes. The history lets every node compute the same partitioner, and lets that
/// partitioner move as few keys as it can on a change. The history is serialized, and what does not follow from it: evictions and overrides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<RosterEntry>", into = "Vec<RosterEntry>")]
pub struct MemberList {
    nodes: Vec<NodeId>,
    /// For each node, the id that determines its place.
    places: Vec<NodeId>,
    history: Vec<MembershipChange>,
    /// The nodes that were or are being removed as dead, and have not joined since.
    evicted: BTreeSet<NodeId>,
    pub(crate) overrides: Overrides,
}

/// What operators have decided against the normal course of membership changes. It has no effect on where keys belong.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Overrides {
    /// The nodes that the change under way does not wait for.
    pub(crate) without: BTreeSet<NodeId>,
    /// The changes that were cancelled, and have not begun again.
    pub(crate) cancelled: BTreeSet<MembershipChange>,
    /// Whether a node drops a key only once all its holders have it. The first override sets this for good: from then on, any node may
    /// have the only copy of a write that belongs elsewhere, and that node may be away for any number of changes.
    pub(crate) offers_strays: bool,
}

/// An element of a serialized roster.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum RosterEntry {
    Change(MembershipChange),
    Evicted { evicted: NodeId },
    Overrides { overrides: Overrides },
}

impl MemberList {
    /// The roster of a cluster's initial nodes.
    #[must_use]
    pub fn of(nodes: impl IntoIterator<Item = NodeId>) -> Self {
        // The same as joining one by one, which takes quadratic time.
        let mut seen = BTreeSet::new();
        let nodes: Vec<_> = nodes
            .into_iter()
            .filter(|node| seen.insert(*node))
            .collect();
        Self {
            history: nodes.iter().copied().map(MembershipChange::Join).collect(),
            places: nodes.clone(),
            nodes,
            evicted: BTreeSet::new(),
            overrides: Overrides::default(),
        }
    }

    /// The nodes that join again by themselves, unlike those that were told to leave.
    pub(crate) fn evicted(&self) -> &BTreeSet<NodeId> {
        &self.evicted
    }

    pub(crate) fn evict(&mut self, node: NodeId) {
        self.evicted.insert(node);
    }

    /// The roster after one more change. A change without effect is not recorded, such as adding a member again, or removing or replacing a
    /// non-member.
    #[must_use]
    pub fn after(&self, change: MembershipChange) -> Self {
        let mut next = self.clone();
        next.extend([change]);
        next
    }

    /// The nodes in the order they joined. A replacement takes the old node's position.
    #[must_use]
    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// The nodes in the order of [`MemberList::nodes`], each with the id that determines its place: its own id, or that of the node whose place
    /// it took.
    pub fn places(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.nodes.iter().copied().zip(self.places.iter().copied())
    }

    /// Every change, starting with the first node's join.
    #[must_use]
    pub fn history(&self) -> &[MembershipChange] {
        &self.history
    }

    /// Picks the place for a joining node, normally its own id. If an earlier replacement still holds that place, tries the holder's id,
    /// and so on. The loop terminates because places are unique and the joining node holds none.
    fn free_place(&self, node: NodeId) -> NodeId {
        let mut name = node;
        while let Some((holder, _)) = self.places().find(|(_, place)| *place == name) {
            name = holder;
        }
        name
    }
}

impl Extend<MembershipChange> for MemberList {
    fn extend<T: IntoIterator<Item = MembershipChange>>(&mut self, changes: T) {
        for change in changes {
            let index = |node| self.nodes.iter().position(|other| *other == node);
            match change {
                MembershipChange::Join(node) if index(node).is_none() => {
                    self.places.push(self.free_place(node));
                    self.nodes.push(node);
                    self.evicted.remove(&node);
                }
                MembershipChange::Leave(node) if let Some(index) = index(node) => {
                    self.places.remove(index);
                    self.nodes.remove(index);
                }
                MembershipChange::Replace { old, new }
                    if let (Some(index), None) = (index(old), index(new)) =>
                {
                    self.nodes[index] = new;
                    self.evicted.remove(&new);
                }
                MembershipChange::Join(_)
                | MembershipChange::Leave(_)
                | MembershipChange::Replace { .. } => continue,
            }
            self.history.push(change);
        }
    }
}

impl FromIterator<MembershipChange> for MemberList {
    fn from_iter<T: IntoIterator<Item = MembershipChange>>(changes: T) -> Self {
        let mut roster = Self::default();
        roster.extend(changes);
        roster
    }
}

impl From<Vec<MembershipChange>> for MemberList {
    fn from(history: Vec<MembershipChange>) -> Self {
        history.into_iter().collect()
    }
}

impl From<MemberList> for Vec<MembershipChange> {
    fn from(roster: MemberList) -> Self {
        roster.history
    }
}

impl From<Vec<RosterEntry>> for MemberList {
    fn from(entries: Vec<RosterEntry>) -> Self {
        let mut roster = Self::default();
        for entry in entries {
            match entry {
                RosterEntry::Change(change) => roster.extend([change]),
                RosterEntry::Evicted { evicted } => roster.evict(evicted),
                RosterEntry::Overrides { overrides } => roster.overrides = overrides,
            }
        }
        roster
    }
}

impl From<MemberList> for Vec<RosterEntry> {
    fn from(roster: MemberList) -> Self {
        let evicted = roster.evicted.into_iter();
        let evicted = evicted.map(|evicted| RosterEntry::Evicted { evicted });
        let changes = roster.history.into_iter().map(RosterEntry::Change);
        // Without overrides, earlier releases can read the list.
        let overrides = Some(roster.overrides)
            .filter(|overrides| *overrides != Overrides::default())
            .map(|overrides| RosterEntry::Overrides { overrides });
        changes.chain(evicted).chain(overrides).collect()
    }
}

/// A membership change, written as `+n4`, `-n4` or `n4>n7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MembershipChange {
    /// A node joins.
    Join(NodeId),
    /// A node leaves for good.
    Leave(NodeId),
    /// A node takes the place of another, which is gone for good.
    Replace {
        /// The node that is replaced.
        old: NodeId,
        /// The replacement.
        new: NodeId,
    },
}

/// The text is not a valid membership change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a membership change; write it like +n4, -n4 or n4>n7")]
pub struct ChangeError {
    text: String,
}

impl fmt::Display for MembershipChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Join(node) => write!(f, "+{node}"),
            Self::Leave(node) => write!(f, "-{node}"),
            Self::Replace { old, new } => write!(f, "{old}>{new}"),
        }
    }
}

impl FromStr for MembershipChange {
    type Err = ChangeError;

    fn from_str(text: &str) -> Result<Self, ChangeError> {
        let node = |name: &str| name.parse().ok();
        let change = match (text.split_at_checked(1), text.split_once('>')) {
            (Some(("+", name)), _) => node(name).map(Self::Join),
            (Some(("-", name)), _) => node(name).map(Self::Leave),
            (_, Some((old, new))) => node(old)
                .zip(node(new))
                .map(|(old, new)| Self::Replace { old, new }),
            _ => None,
        };
        change.ok_or_else(|| ChangeError {
            text: text.to_owned(),
        })
    }
}

impl Serialize for MembershipChange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for MembershipChange {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Cow::<'de, str>::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

/// MD5 of a key or name, as a position on a ring of 2^128.
///
/// Reference: DeCandia et al., Dynamo, SOSP 2007, §4.1.
fn position(name: &[u8]) -> u128 {
    u128::from_be_bytes(Md5::digest(name).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn roster(text: &str) -> MemberList {
        let changes = text.split(' ').map(|change| change.parse().unwrap());
        changes.collect()
    }

    fn names(nodes: impl IntoIterator<Item = NodeId>) -> String {
        let names: Vec<_> = nodes.into_iter().map(|node| node.to_string()).collect();
        names.join(" ")
    }

    /// If this fails, nodes that saw the same changes have different rosters, or two nodes share a place.
    #[test]
    fn a_roster_is_what_its_changes_made_of_it() {
        let check = |text: &str, nodes: &str, places: &str| {
            let roster = roster(text);
            assert_eq!(names(roster.nodes().iter().copied()), nodes, "{text}");
            assert_eq!(names(roster.places().map(|(_, p)| p)), places, "{text}");
            let text = serde_json::to_string(&roster).unwrap();
            assert_eq!(serde_json::from_str::<MemberList>(&text).unwrap(), roster);
        };
        check("+n1 +n2 +n3", "n1 n2 n3", "n1 n2 n3");
        check("+n1 +n2 +n3 -n1 +n1", "n2 n3 n1", "n2 n3 n1");
        check("+n1 +n2 n1>n4", "n4 n2", "n1 n2");
        check("+n1 +n2 n1>n4 +n1", "n4 n2 n1", "n1 n2 n4");
        check("+n1 +n2 n1>n4 +n1 n1>n5 +n1", "n4 n2 n5 n1", "n1 n2 n4 n5");
        check("+n1 n1>n2 n2>n3 -n3 +n3", "n3", "n3");
    }

    /// If this fails, changes without effect make the roster grow.
    #[test]
    fn what_changes_nothing_leaves_no_trace() {
        let roster = roster("+n1 +n2");
        for change in ["+n1", "-n3", "n3>n4", "n1>n2", "n1>n1"] {
            assert_eq!(roster.after(change.parse().unwrap()), roster, "{change}");
        }
        let nodes = [1, 2].map(NodeId::node);
        assert_eq!(MemberList::of(nodes), roster);
    }

    #[test]
    fn other_text_is_no_change() {
        for text in ["", "n1", "+", "+x1", "-", "n1>", ">n1", "n1>n2>n3", "é"] {
            assert!(text.parse::<MembershipChange>().is_err(), "{text:?}");
        }
    }
}
