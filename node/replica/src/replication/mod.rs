//! How a write reaches its replicas and a read finds them: the seam of replication strategies.

pub(crate) mod admission;
pub(crate) mod answer;
mod bounded;
mod causal;
pub(crate) mod duplicates;
mod fire_and_forget;
mod harpoon;
pub mod log;
mod outcomes;
pub(crate) mod pending_requests;
pub mod quorum;
mod raft;
pub(crate) mod requester;
mod sloppy;
pub mod stream;
mod strict;

use crate::context::Context;
use crate::identity::NodeIdentity;
use crate::request::{CallId, Request};
use crate::selection::Selection;
use crate::versioning::Versioning;
use crate::view::{ClusterView, PeerStatus};
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::message::Message;
use tidemark_core::registry::{Entry, OpenSeam, OptionError, Options};
use tidemark_core::wire::PartitionHosts;

/// A way of coordinating requests.
pub trait Replication: Send {
    /// Called once, with the cluster's initial members.
    fn start(&mut self, _founders: &[NodeId]) {}

    /// N: how many nodes hold a key.
    fn replicas(&self) -> usize;

    /// How versions are ordered, if the strategy decides that itself.
    fn versioning(&self) -> Option<Box<dyn Versioning>> {
        None
    }

    /// Whether the strategy has moved its keys for the current membership change; `None` if it does not move keys itself.
    fn has_moved(&self, _view: &ClusterView) -> Option<bool> {
        None
    }

    /// Those of the `missing` members without which the strategy cannot move its keys, if it moves them itself.
    fn blockers(&self, _view: &ClusterView, _missing: &[NodeId]) -> Vec<NodeId> {
        Vec::new()
    }

    /// The hosts of each partition, if the strategy chooses them itself.
    fn partitions(&self) -> Vec<PartitionHosts> {
        Vec::new()
    }

    /// Whether the members can never change.
    fn has_fixed_members(&self) -> bool {
        false
    }

    /// Where the strategy keeps its replica selection; `None` if it has no use for one.
    fn selection(&mut self) -> Option<&mut Option<Box<dyn Selection>>> {
        None
    }

    /// Whether the node can answer scans and watches from what the replicas store.
    fn has_feed(&self) -> bool {
        true
    }

    /// Whether this is a scan that the strategy serves itself, because it knows where the keys are.
    fn serves_scan(&self, _request: &Request) -> bool {
        false
    }

    /// Whether the strategy handles `Fetch` and `Repair` messages itself.
    fn repairs_keys(&self) -> bool {
        false
    }

    /// Whether replies to clients must wait for this node's pending writes.
    fn waits_for_disk(&self) -> bool {
        true
    }

    /// Whether all messages to peers must wait for this node's pending writes, even those that claim no durability.
    fn messages_wait_for_disk(&self) -> bool {
        false
    }

    /// Called when all writes so far are as durable as the storage's options demand.
    fn synced(&mut self) {}

    /// The number of requests in flight.
    fn in_flight(&self) -> usize;

    /// The lowest configuration number under which an in-flight write started; `None` if no write is in flight.
    fn oldest_write(&self) -> Option<u64>;

    /// How many nodes a membership change may leave behind without losing writes or causing stale reads. These nodes must be too few to
    /// form a write quorum on their own, or a read quorum if quorums overlap.
    fn may_leave_behind(&self) -> usize;

    /// Handles a client's request.
    fn request(&mut self, context: &mut Context<'_>, call_id: CallId, request: Request);

    /// Handles a peer's response or a forwarded request. The replica's side of the protocol is handled elsewhere.
    fn message(&mut self, context: &mut Context<'_>, from: NodeId, message: Message);

    /// Called when this node changes its belief about another.
    fn believed(&mut self, _context: &mut Context<'_>, _node: NodeId, _belief: PeerStatus) {}

    /// Handles the alarms that are due.
    fn timeout(&mut self, context: &mut Context<'_>);

    /// When the next alarm is due.
    fn next_timeout(&self) -> Option<Duration>;
}

/// Builds a strategy from its options.
pub type Build = fn(&Options, NodeIdentity) -> Result<Box<dyn Replication>, OptionError>;

/// A strategy that does I/O, and so lives in another crate. The crate `tidemark` registers it when it is linked.
pub struct LinkedEntry(pub Entry<Build>);

inventory::collect!(LinkedEntry);

/// With the linked entry, and those that the program has registered.
pub static SEAM: OpenSeam<Build> = OpenSeam::new(|| {
    let linked = inventory::iter::<LinkedEntry>.into_iter().map(|it| it.0);
    ENTRIES.iter().copied().chain(linked).collect()
});

/// Every replication strategy of this crate.
pub const ENTRIES: &[Entry<Build>] = &[
    strict::ENTRY,
    sloppy::ENTRY,
    fire_and_forget::ENTRY,
    causal::ENTRY,
    bounded::ENTRY,
    raft::ENTRY,
    harpoon::ENTRY,
];
