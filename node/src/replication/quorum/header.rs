//! The state common to in-flight reads and writes: targets, deadline and requester.

use super::route::{Route, Side, Target, Targets};
use super::votes::Votes;
use crate::context::Context;
use crate::partitioner::PreferenceList;
use crate::request::{Code, Refusal, Reply, Ticket};
use bytes::Bytes;
use std::time::Duration;
use tidemark_proto::id::{NodeId, OperationId};
use tidemark_proto::message::Message;
use tidemark_proto::wire;

/// The state common to in-flight reads and writes.
#[derive(Clone)]
pub(super) struct Header {
    pub(super) operation: OperationId,
    /// Whether the client may retry the request.
    pub(super) may_repeat: bool,
    pub(super) key: Bytes,
    /// The key's own replicas.
    pub(super) replicas: PreferenceList,
    /// The nodes to ask.
    pub(super) targets: Targets,
    /// The roll number under which the request started.
    pub(super) roll: u64,
    pub(super) deadline: Duration,
    /// Where to send the reply; `None` once it has been sent.
    pub(super) requester: Option<Requester>,
}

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
        match self {
            Self::Client(ticket) => context.reply(ticket, reply),
            Self::Peer(node, request) => {
                let reply = wire::ForwardReply {
                    request,
                    operation: operation.bits(),
                    result: Some(reply.into()),
                };
                context.send(node, Message::ForwardReply(Box::new(reply)));
            }
        }
    }
}

impl Header {
    /// The index of `node` among the targets.
    pub(super) fn place_of(&self, node: NodeId) -> Option<usize> {
        self.targets.iter().position(|target| target.node == node)
    }

    /// Checks that there are enough targets to reach the quorum.
    pub(super) fn check_reach(&self, need: Votes) -> Result<(), Refusal> {
        let (can, n) = (self.reach_without(&[]), self.replicas.len());
        let message = if can.all < need.all {
            format!(
                "only {} eligible nodes are up, and {} are needed",
                can.all, need.all
            )
        } else if can.primary < need.primary {
            let (can, need) = (can.primary, need.primary);
            format!("{can} of the key's own {n} replicas are up, {need} needed")
        } else {
            return Ok(());
        };
        Err(Refusal::new(Code::FailedPrecondition, message))
    }

    /// How long to wait for more answers than are required: `time`, capped at half the time left until the deadline.
    pub(super) fn patience(&self, context: &Context<'_>, time: Duration) -> Duration {
        time.min(self.deadline.saturating_sub(context.now.elapsed) / 2)
    }

    /// Adds the key's replicas on the other side of a membership change to the targets.
    pub(super) fn join(&mut self, there: &[NodeId]) {
        for target in &mut self.targets {
            if !there.contains(&target.node) {
                target.side = Side::Here;
            }
        }
        let more = there.iter().filter(|node| self.place_of(**node).is_none());
        let more: Targets = more
            .map(|node| Target {
                side: Side::There,
                ..Target::replica(*node)
            })
            .collect();
        self.targets.extend(more);
    }

    /// The votes if every target answers except those in `unable`.
    pub(super) fn reach_without(&self, unable: &[NodeId]) -> Votes {
        let can = |target: &&Target| !unable.contains(&target.node);
        self.targets.iter().filter(can).copied().collect()
    }

    /// Refuses the request, if it is still unanswered, because too few replicas responded in time.
    pub(super) fn refuse_overdue(
        &mut self,
        context: &mut Context<'_>,
        heard: Votes,
        need: Votes,
        verb: &str,
    ) {
        let (n, all) = (self.targets.len(), heard.all);
        let mut message = format!("{all} of {n} replicas {verb} in time, {} needed", need.all);
        for (heard, need, who) in [
            (heard.primary, need.primary, "of the key's own replicas"),
            (heard.durable, need.durable, "durably"),
            (
                heard.there,
                need.there,
                "in the key's second replica set (membership is changing)",
            ),
        ] {
            if heard < need {
                message += &format!("; {heard} {who}, {need} needed");
            }
        }
        self.refuse(context, Refusal::new(Code::DeadlineExceeded, message));
    }

    /// Refuses the request, if it is still unanswered, because replica errors have put the quorum out of reach.
    pub(super) fn refuse_unable(
        &mut self,
        context: &mut Context<'_>,
        Refusal { code, message }: Refusal,
        heard: Votes,
        need: Votes,
        verb: &str,
    ) {
        let (n, heard, needed) = (self.targets.len(), heard.all, need.all);
        let message = format!("{message}; {heard} of {n} replicas {verb}, {needed} needed");
        self.refuse(context, Refusal::new(code, message));
    }

    pub(super) fn refuse(&mut self, context: &mut Context<'_>, refusal: Refusal) {
        if let Some(requester) = self.requester.take() {
            requester.answer(context, self.operation, Reply::Refused(refusal));
        }
    }

    /// Replaces `down` with the first node of `route` that is not yet a target, and returns its index.
    pub(super) fn replace(&mut self, down: NodeId, route: &Route) -> Option<usize> {
        let place = self.place_of(down)?;
        let is_new = |target: &&Target| self.place_of(target.node).is_none();
        let mut new = *route.targets.iter().find(is_new)?;
        // A route covers only the side of a membership change that serves reads.
        if self.targets[place].side == Side::There {
            return None;
        }
        if self.targets.iter().any(|target| target.side != Side::Both) {
            new.side = Side::Here;
        }
        self.targets[place] = new;
        Some(place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a write during a membership change is acknowledged before enough of the key's new replicas hold it.
    #[test]
    fn a_replacement_does_not_count_for_the_other_side_of_a_change() {
        let [n1, n2, n3, n4] = [1, 2, 3, 4].map(NodeId::node);
        let route = |nodes: [NodeId; 2]| Route::to_all(nodes.into_iter().collect());
        let Route { replicas, targets } = route([n1, n2]);
        let mut header = Header {
            operation: OperationId::NONE,
            may_repeat: false,
            key: Bytes::new(),
            replicas,
            targets,
            roll: 1,
            deadline: Duration::ZERO,
            requester: None,
        };
        header.join(&[n1, n3]);
        assert_eq!(header.replace(n3, &route([n1, n4])), None);
        assert_eq!(header.replace(n2, &route([n1, n4])), Some(1));
        let votes = header.reach_without(&[n3]);
        assert_eq!((votes.all, votes.there), (2, 1));
    }
}
