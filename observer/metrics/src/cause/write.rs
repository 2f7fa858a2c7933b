//! What is remembered of one write: its messages and its hints.

use super::fate::MessageFate;
use smallvec::SmallVec;
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_stats::packed::PackedDuration;

/// A write, and what became of it at each node.
#[derive(Default)]
pub(super) struct WriteTrace {
    pub(super) begun: Duration,
    /// The nodes that were asked to coordinate it.
    pub(super) asked: SmallVec<[NodeId; 4]>,
    /// The first node that sent it to a replica.
    pub(super) sender: Option<NodeId>,
    pub(super) legs: SmallVec<[WriteAtNode; 3]>,
    pub(super) hints: Vec<Hint>,
}

impl WriteTrace {
    /// The nodes that may have coordinated it. A call by hand has no message that names the node asked.
    pub(super) fn coordinators(&self) -> impl Iterator<Item = NodeId> {
        self.asked.iter().copied().chain(self.sender)
    }

    pub(super) fn leg(&mut self, to: NodeId) -> &mut WriteAtNode {
        let index = self.legs.iter().position(|leg| leg.to == to);
        let index = index.unwrap_or_else(|| {
            self.legs.push(WriteAtNode {
                to,
                is_relayed: false,
                way: None,
                received: None,
                held: None,
            });
            self.legs.len() - 1
        });
        &mut self.legs[index]
    }
}

/// What became of a write at one node.
pub(super) struct WriteAtNode {
    pub(super) to: NodeId,
    /// Whether a relay sent it, and not a coordinator.
    pub(super) is_relayed: bool,
    pub(super) way: Option<MessageFate>,
    pub(super) received: Option<PackedDuration>,
    /// When the node first held the write, however it got there.
    pub(super) held: Option<PackedDuration>,
}

/// A hint for one node, kept by another.
pub(super) struct Hint {
    pub(super) of: NodeId,
    pub(super) kept: Duration,
    pub(super) dropped: Option<Duration>,
}
