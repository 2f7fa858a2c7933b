//! The inputs and outputs of a node.

use crate::membership_order::MembershipOrder;
use crate::partitioner::MembershipChange;
use crate::request::{CallId, MembershipStatus, Refusal, Reply, Request};
use tidemark_core::event::Event;
use tidemark_core::id::NodeId;
use tidemark_core::message::Message;

/// An input to a node.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// A client's request. The ticket identifies its open call.
    Request(CallId, Request),
    /// A message from another node.
    Message(NodeId, Message),
    /// A request to list or change the members.
    Enrol(CallId, Option<MembershipChange>),
    /// Like [`Input::Enrol`], for any order of an operator.
    Order(CallId, MembershipOrder),
    /// The alarm that [`Replica::next_timeout`](crate::replica::Replica::next_timeout) asked for is due.
    Timeout,
}

impl Input {
    /// Whether the node may store something when it handles this. In a batch, such inputs come last: the outputs of the
    /// others need not wait for the disk.
    #[must_use]
    pub fn may_store(&self) -> bool {
        match self {
            Self::Request(_, request) => request.method().may_store(),
            Self::Message(_, message) => message.method().may_store(),
            Self::Enrol(..) | Self::Order(..) | Self::Timeout => true,
        }
    }
}

/// An output of a node.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// A reply to the client that holds the ticket.
    Reply(CallId, Reply),
    /// The reply to [`Input::Enrol`] or [`Input::Order`].
    Enrolled(CallId, Result<Box<MembershipStatus>, Refusal>),
    /// A message to another node.
    Send(NodeId, Message),
    /// An event for the history.
    Note(Event),
}
