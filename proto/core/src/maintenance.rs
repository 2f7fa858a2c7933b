//! Upkeep: what nodes do for the cluster rather than for a client.

use crate::detail::DetailLevel;
use crate::id::{NodeId, OperationId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A maintenance task that a node did.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct MaintenanceEvent {
    /// When it was done.
    pub at: Duration,
    /// The node.
    pub node: NodeId,
    /// The maintenance task.
    pub kind: MaintenanceKind,
    /// The other node involved, if there is one.
    pub peer: Option<NodeId>,
    /// The operation involved, or [`OperationId::NONE`].
    pub operation: OperationId,
    /// The key involved; empty if there is none.
    pub key: Bytes,
    /// A count, whose meaning depends on the maintenance task.
    pub count: u64,
    /// The bytes of keys and values involved.
    pub bytes: u64,
}

/// Something that a node does for the cluster rather than for a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MaintenanceKind {
    /// It believes that the peer is up. Also noted when it starts to watch the peer.
    BelievesUp,
    /// It suspects that the peer is down.
    Suspects,
    /// It believes that the peer is down.
    BelievesDown,
    /// The peer did not answer its probe in time.
    ProbeFailed,
    /// It keeps a write of the key as a hint for the peer. For all maintenance tasks about hints, `count` is how many hints it keeps afterwards.
    HintKept,
    /// A hint reached the peer.
    HintDelivered,
    /// A hint was dropped because it was too old.
    HintExpired,
    /// A hint was not kept because there was no room for it.
    HintDropped,
    /// It compared its keys with the peer's; `count` is how many keys were compared one by one.
    Swept,
    /// It sent `count` keys to bring the peer up to date.
    SweepSent,
    /// It handed over `count` keys to the peer, which now holds them.
    HandedOver,
    /// It removed `count` keys that now belong to other nodes.
    GaveUp,
    /// It fetched `count` keys from the peer that it should hold.
    Pulled,
    /// It removed the key's tombstone for good.
    Collected,
    /// It adopted a new configuration of the members; `count` is the configuration's number. In a ring that heals itself, the key is
    /// the configuration as the node stores it.
    MembersChanged,
    /// It became the leader of a partition, which the key names; `count` is the term.
    Elected,
    /// As the leader, it committed a change of the partition's hosts or a split; `count` is the number of hosts.
    Reshaped,
    /// As the leader, it brought the peer up to index `count` with a snapshot.
    SnapshotSent,
    /// The peer, a leader, replaced the committed entry at index `count`. This happens only if hosts lose their storage.
    CommitUndone,
    /// A hint for the peer was readdressed to the key's current replicas, or went to another member because this node leaves.
    HintPassedOn,
    /// It found `count` hints in its storage when it started.
    HintsRestored,
    /// Its strategy added `count` to the counter that the key names.
    Counted,
    /// Its strategy added `count` nanoseconds to the timings that the key names.
    Timed,
    /// As the registrar, it began to remove the peer, which it takes for dead; `count` is the configuration's number.
    RemovalBegan,
    /// As the registrar, it began to let the peer join again after its removal; `count` is the configuration's number.
    RejoinBegan,
    /// It went on with a membership change without the peer, which it takes for dead, although quorums may then fail to overlap.
    PeerSkipped,
    /// It adopted a configuration in which it is no longer a member; `count` is the configuration's number.
    LeftCluster,
}

/// Whether a strategy may call a counter or a timing so.
#[must_use]
pub fn is_figure_name(name: &str) -> bool {
    (1..=40).contains(&name.len())
        && name
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'_')
}

impl MaintenanceKind {
    /// All maintenance tasks.
    pub const ALL: [Self; 27] = [
        Self::BelievesUp,
        Self::Suspects,
        Self::BelievesDown,
        Self::ProbeFailed,
        Self::HintKept,
        Self::HintDelivered,
        Self::HintExpired,
        Self::HintDropped,
        Self::Swept,
        Self::SweepSent,
        Self::HandedOver,
        Self::GaveUp,
        Self::Pulled,
        Self::Collected,
        Self::MembersChanged,
        Self::Elected,
        Self::Reshaped,
        Self::SnapshotSent,
        Self::CommitUndone,
        Self::HintPassedOn,
        Self::HintsRestored,
        Self::Counted,
        Self::Timed,
        Self::RemovalBegan,
        Self::RejoinBegan,
        Self::PeerSkipped,
        Self::LeftCluster,
    ];

    /// Returns the lowest level of detail at which the maintenance task is kept. Tasks about single writes or keys need [`DetailLevel::Arrivals`].
    pub(crate) fn detail(self) -> DetailLevel {
        match self {
            Self::BelievesUp
            | Self::Suspects
            | Self::BelievesDown
            | Self::ProbeFailed
            | Self::Swept
            | Self::SweepSent
            | Self::HandedOver
            | Self::GaveUp
            | Self::Pulled
            | Self::MembersChanged
            | Self::RemovalBegan
            | Self::RejoinBegan
            | Self::PeerSkipped
            | Self::LeftCluster
            | Self::Elected
            | Self::Reshaped
            | Self::SnapshotSent
            | Self::CommitUndone => DetailLevel::Faults,
            Self::HintKept
            | Self::HintDelivered
            | Self::HintExpired
            | Self::HintDropped
            | Self::HintPassedOn
            | Self::HintsRestored
            | Self::Collected => DetailLevel::Arrivals,
            Self::Counted | Self::Timed => DetailLevel::None,
        }
    }
}
