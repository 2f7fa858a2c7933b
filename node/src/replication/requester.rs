//! Who waits for a reply: a client of this node, or a node that has forwarded its client's request.

use crate::context::Context;
use crate::request::{Code, Refusal, Reply, Ticket, replied, token_in};
use bytes::Bytes;
use tidemark_proto::id::{NodeId, OperationId};
use tidemark_proto::message::Message;
use tidemark_proto::wire;

/// The participant that waits for the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Requester {
    /// A client of this node.
    Client(Ticket),
    /// A node that forwarded its client's request, and its number for that request.
    Peer(NodeId, u64),
}

impl Requester {
    pub(super) fn answer(self, context: &mut Context<'_>, operation: OperationId, reply: Reply) {
        self.answer_in_session(context, operation, reply, Bytes::new());
    }

    /// Answers with the token for the session's next request. An empty token is none.
    pub(super) fn answer_in_session(
        self,
        context: &mut Context<'_>,
        operation: OperationId,
        reply: Reply,
        token: Bytes,
    ) {
        match self {
            Self::Client(ticket) => context.reply_in_session(ticket, reply, token),
            Self::Peer(node, request) => {
                let mut result = reply.into();
                if let Some(place) = token_in(&mut result) {
                    *place = token;
                }
                let reply = wire::ForwardReply {
                    request,
                    operation: operation.bits(),
                    result: Some(result),
                };
                context.send(node, Message::ForwardReply(Box::new(reply)));
            }
        }
    }

    /// Records a refusal, and answers with it.
    pub(super) fn refuse(
        self,
        context: &mut Context<'_>,
        operation: OperationId,
        refusal: Refusal,
    ) {
        context.refuse(operation, refusal.message.clone());
        self.answer(context, operation, Reply::Refused(refusal));
    }
}

/// The reply to a forwarded request, and its session token.
pub(super) fn returned(result: Option<wire::forward_reply::Result>) -> (Reply, Bytes) {
    let empty = || Refusal::new(Code::Unavailable, "the coordinator's reply is empty");
    result.map_or_else(|| (Reply::Refused(empty()), Bytes::new()), replied)
}

/// The reply to a client whose forwarded request got no answer.
pub(super) fn unanswered() -> Reply {
    let message = "the coordinator that the request was forwarded to did not answer in time";
    Reply::Refused(Refusal::new(Code::DeadlineExceeded, message))
}
