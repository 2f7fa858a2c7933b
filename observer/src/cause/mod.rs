//! Why a replica that answered a read lacked the write that the read missed, and what brought it the write later.
//!
//! The evidence joins operation ids, message numbers, message fates and node events: the write's messages to the replica, what
//! the network did with them, and what happened to the machine. If several causes apply to a replica, the first in the order of
//! [`Cause::ALL`] is named, so the plan's faults come before everyday network delays. The same order chooses among the replicas
//! that answered a read.
//!
//! A cause can be confirmed in the simulator: with the same seed but without this cause the read is fresh; without any other
//! cause it is still stale.

mod anomaly;
mod attempt;
mod beliefs;
mod blame;
mod connection;
mod evidence;
mod failure;
mod failure_evidence;
mod fate;
mod inference;
mod layout;
mod log;
mod machine_log;
mod machines;
mod period;
mod reach;
mod relay;

mod stream;
mod unsent;
mod write;

pub use anomaly::{AnomalyCause, AnomalyTrace, KeyTrace};
pub use evidence::Evidence;
pub(crate) use failure::is_timeout;
pub use failure::{FailureCause, FailureReason};
pub use failure_evidence::FailureEvidence;
pub use layout::{
    ClusterLayout, IdealMove, LinkLookup, QuorumSizes, RelayLayout, ReplicaLookup, ServerStart,
};

use serde::{Deserialize, Serialize};
use tidemark_core::event::StoreEvent;
use tidemark_core::message::Method;
use tidemark_history::VariantName;

/// Why a replica lacked a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// A partition stopped the write's message, or had closed the connection that the message needed.
    Cut,
    /// The replica's machine was down when the message arrived, or when the write began and no message was sent to it.
    Down,
    /// The replica's machine was paused when the message arrived.
    Paused,
    /// The replica had the write, but its machine died and restarted without it. In a store other than Tidemark's, the machine that died
    /// may instead belong to a node from which the replica copies its state.
    RestartedWithout,
    /// The replica received the write but does not hold it, and a clock had been skewed. The write lost to another by its timestamp, or
    /// its message seemed to have expired.
    SkewedClock,
    /// The network lost the message.
    Dropped,
    /// A fault delayed the message, or slowed down the replica at which it waited.
    Delayed,
    /// The hint that carried the write was dropped or expired.
    HintDropped,
    /// The hint that carries the write had not been delivered yet.
    HintPending,
    /// The node that answered is not one of the key's replicas, but a fallback for one of them.
    Fallback,
    /// The tombstone of the missed delete had been collected.
    Collected,
    /// The replica lacked several writes for different reasons, so removing one cause would not have been enough.
    Several,
    /// The message was still in flight without any fault delaying it, or was waiting at the replica to be handled.
    InFlight,
    /// No recorded event explains why the replica lacked the write.
    Unmatched,
}

impl Cause {
    /// Every cause, in the order in which they take precedence.
    pub const ALL: [Self; 14] = [
        Self::Cut,
        Self::Down,
        Self::Paused,
        Self::RestartedWithout,
        Self::SkewedClock,
        Self::Dropped,
        Self::Delayed,
        Self::HintDropped,
        Self::HintPending,
        Self::Fallback,
        Self::Collected,
        Self::Several,
        Self::InFlight,
        Self::Unmatched,
    ];

    /// The cause in words, such as `cut by a partition`.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Cut => "cut by a partition",
            Self::Down => "replica down",
            Self::Paused => "replica paused",
            Self::RestartedWithout => "lost in a restart",
            Self::SkewedClock => "skewed clock",
            Self::Dropped => "dropped",
            Self::Delayed => "delayed by a fault",
            Self::HintDropped => "hint dropped",
            Self::HintPending => "hint pending",
            Self::Fallback => "fallback answered",
            Self::Collected => "tombstone collected",
            Self::Several => "several causes",
            Self::InFlight => "still in flight",
            Self::Unmatched => "unmatched",
        }
    }

    /// The name of the figure for the share of stale reads that have this cause.
    #[must_use]
    pub fn figure(self) -> String {
        format!("cause_{}", VariantName(&self)).replace('-', "_")
    }
}

/// A cause, and the plan's fault behind it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Attribution {
    /// Why the replica lacked the write.
    pub cause: Cause,
    /// The plan's name for the fault; `None` if no fault is behind the cause.
    pub fault: Option<String>,
}

impl Attribution {
    /// No explanation was found.
    pub const UNMATCHED: Self = Self {
        cause: Cause::Unmatched,
        fault: None,
    };

    /// Combines the reasons why a replica lacked two writes. If the reasons are equal or name the same fault, the result is the one that
    /// takes precedence. Otherwise it is [`Cause::Several`].
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (&self.fault, &other.fault) {
            (Some(fault), Some(other_fault)) if fault == other_fault => self.min(other),
            _ if self == other => self,
            _ => Self {
                cause: Cause::Several,
                fault: None,
            },
        }
    }
}

/// What brought a missed write to the replica that lacked it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RepairMechanism {
    /// The message that originally carried the missed write reached the replica after all, so no repair was needed.
    Write,
    /// The replica stored a later write, which supersedes the missed one.
    LaterWrite,
    /// Read repair sent the missed write to the replica.
    ReadRepair,
    /// Hinted handoff delivered the write.
    Hint,
    /// Anti-entropy copied the write from another replica.
    #[serde(rename = "sweep")]
    AntiEntropy,
    /// The replica got the write in a transfer of keys: they were handed over to it, or it pulled them from another node.
    HandOver,
    /// The replica still lacked the write when the run ended.
    Nothing,
}

impl RepairMechanism {
    /// Every mechanism.
    pub const ALL: [Self; 7] = [
        Self::Write,
        Self::LaterWrite,
        Self::ReadRepair,
        Self::Hint,
        Self::AntiEntropy,
        Self::HandOver,
        Self::Nothing,
    ];

    /// The mechanism in words, such as `read repair`.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Write => "the write itself",
            Self::LaterWrite => "a later write",
            Self::ReadRepair => "read repair",
            Self::Hint => "hint",
            Self::AntiEntropy => "anti-entropy",
            Self::HandOver => "hand-over",
            Self::Nothing => "nothing",
        }
    }

    /// Returns the mechanism by which a replica came to store a missed write. `is_itself` is true if the replica stored that very
    /// write, and false if it stored one that supersedes it. `None` if the event brought the replica nothing new.
    #[must_use]
    pub fn of_arrival(stored: &StoreEvent, is_itself: bool) -> Option<Self> {
        match stored.method {
            Method::Store | Method::Put | Method::Delete | Method::Forward | Method::Append
                if is_itself =>
            {
                Some(Self::Write)
            }
            Method::Store | Method::Put | Method::Delete | Method::Forward | Method::Append => {
                Some(Self::LaterWrite)
            }
            // What a plugin's repair stores belongs to no operation.
            Method::Custom(_) if stored.operation.is_none() => Some(Self::AntiEntropy),
            Method::Custom(_) if is_itself => Some(Self::Write),
            Method::Custom(_) => Some(Self::LaterWrite),
            // A repair that names no read comes from anti-entropy.
            Method::Repair if stored.operation.is_none() => Some(Self::AntiEntropy),
            Method::Repair => Some(Self::ReadRepair),
            Method::Handoff => Some(Self::Hint),
            Method::AntiEntropy => Some(Self::AntiEntropy),
            Method::Move | Method::BulkReply | Method::Snapshot => Some(Self::HandOver),
            Method::Get
            | Method::Update
            | Method::Changes
            | Method::Scan
            | Method::Watch
            | Method::Subscribe
            | Method::Range
            | Method::RangeReply
            | Method::Interest
            | Method::Notice
            | Method::StoreReply
            | Method::Fetch
            | Method::FetchReply
            | Method::ForwardReply
            | Method::HandoffReply
            | Method::Gossip
            | Method::Bulk
            | Method::MoveReply
            | Method::AppendReply
            | Method::Vote
            | Method::VoteReply
            | Method::Leader
            | Method::Collect
            | Method::Members
            | Method::MembersReply => None,
        }
    }
}
