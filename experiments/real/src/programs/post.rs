//! Sends messages through the fault model, which may delay or lose them.

use super::message::text;
use super::{Delivery, Happening, World};
use serde_json::Value;
use std::time::Duration;
use tidemark_netfuzz::{Fate, LaneId};
use tidemark_node::request::{Code, Refusal, Reply, Request};
use tidemark_proto::event::{Detail, Direction, Event};
use tidemark_proto::id::{NodeId, OperationId};
use tidemark_store::call::intercepted;

/// A client's request that was not answered yet.
#[derive(Clone, Copy)]
pub(super) struct OpenCall {
    pub(super) node: NodeId,
    pub(super) client: NodeId,
    /// The type of the request.
    pub(super) kind: &'static str,
    operation: OperationId,
    /// The lane of the answer.
    answers: LaneId,
    /// The request's number on its lane.
    k: u64,
}

impl World<'_> {
    pub(super) fn request(
        &mut self,
        attempt: u64,
        client: NodeId,
        node: NodeId,
        request: &Request,
    ) -> anyhow::Result<()> {
        let Some(body) = self.dialect.ask(attempt, request) else {
            let reason = "lin-kv has no deletes";
            self.answer(
                attempt,
                Duration::ZERO,
                refused(Code::FailedPrecondition, reason),
            );
            return Ok(());
        };
        let method = path(&body);
        let asks = self.network.lane(client, node, &method, Direction::Request);
        let answers = self
            .network
            .lane(client, node, &method, Direction::Response);
        let k = self.count(asks);
        let fields = body.as_object().into_iter().flat_map(|body| body.values());
        let size = fields.map(|value| value.to_string().len()).sum();
        let fate = self.fate(asks, k, size);
        if let Some(refusal) = intercepted(&fate) {
            self.answer(attempt, Duration::ZERO, Reply::Refused(refusal));
            return Ok(());
        }
        let call = OpenCall {
            node,
            client,
            kind: if body["type"] == "read" {
                "read"
            } else {
                "write"
            },
            operation: request.operation,
            answers,
            k,
        };
        self.calls.insert(attempt, call);
        self.deliver(&fate, &client.to_string(), node, &body);
        self.keep((client, node), Some(call.operation), &body, delay(&fate))
    }

    /// Sends a message from a node. The receiver answers `src`.
    pub(super) fn send(
        &mut self,
        (from, src): (NodeId, &str),
        to: NodeId,
        body: &Value,
        size: usize,
    ) -> anyhow::Result<()> {
        let fate = if from == to {
            Fate::delivered()
        } else {
            let lane = self.network.lane(from, to, &path(body), Direction::Request);
            let k = self.count(lane);
            self.fate(lane, k, size)
        };
        self.deliver(&fate, src, to, body);
        self.keep((from, to), None, body, delay(&fate))
    }

    /// A node answers a client. Only the first answer counts.
    pub(super) fn reply(
        &mut self,
        (node, to): (NodeId, NodeId),
        body: &Value,
        line: &str,
    ) -> anyhow::Result<()> {
        let attempt = body.get("in_reply_to").and_then(|id| id.as_u64());
        let Some((attempt, call)) = attempt.and_then(|id| Some((id, self.calls.remove(&id)?)))
        else {
            self.suspect((node, to), body, line);
            return Ok(());
        };
        self.examine(node, &call, body, line)?;
        let fate = self.fate(call.answers, call.k, line.len());
        if let Some(refusal) = intercepted(&fate) {
            self.answer(attempt, Duration::ZERO, Reply::Refused(refusal));
            return Ok(());
        }
        if let Some(delay) = delay(&fate) {
            self.answer(attempt, delay, self.dialect.reply(node, body));
        }
        self.keep(
            (node, call.client),
            Some(call.operation),
            body,
            delay(&fate),
        )
    }

    /// Tells a client at once that the node it asked is down. It does not learn that of a node to which its request was forwarded.
    pub(super) fn bounce(&mut self, delivery: &Delivery) {
        let attempt = delivery.body.get("msg_id").and_then(|id| id.as_u64());
        let is_client = |from: &str| {
            from.parse::<NodeId>()
                .is_ok_and(|id| self.plan.clients().contains(&id))
        };
        let is_asked = |attempt: &u64| {
            let call = self.calls.get(attempt);
            call.is_some_and(|call| call.node == delivery.to) && is_client(&delivery.from)
        };
        if let Some(attempt) = attempt.filter(is_asked) {
            self.give_up(attempt);
        }
    }

    pub(super) fn give_up(&mut self, attempt: u64) {
        if self.calls.remove(&attempt).is_some() {
            let reply = refused(Code::Unavailable, "the node is down");
            self.answer(attempt, Duration::ZERO, reply);
        }
    }

    fn answer(&mut self, attempt: u64, delay: Duration, reply: Reply) {
        let reply = Box::new(reply);
        let answer = Happening::Answer { attempt, reply };
        self.queue.push(self.now + delay, answer);
    }

    /// Delivers the copies that arrive intact. A network drops others, since their checksums are wrong.
    fn deliver(&mut self, fate: &Fate, from: &str, to: NodeId, body: &Value) {
        for copy in fate.copies.iter().filter(|copy| copy.corruption.is_none()) {
            let delivery = Delivery {
                from: from.to_owned(),
                to,
                body: body.clone(),
            };
            self.queue
                .push(self.now + copy.delay, Happening::Deliver(delivery));
        }
    }

    fn count(&mut self, lane: LaneId) -> u64 {
        let sent = self.sent.entry(lane).or_default();
        *sent += 1;
        *sent
    }

    fn fate(&mut self, lane: LaneId, k: u64, size: usize) -> Fate {
        let fate = self.network.fate(self.now, lane, k, size, 0);
        self.lost += u64::from(fate.copies.is_empty());
        if self.plan.events >= Detail::Faults && self.network.is_faulty(fate.touched_by) {
            let achieved = fate.copies.first().map(|copy| copy.delay);
            let passage = self
                .network
                .passage(self.now, lane, k, size, &fate, achieved);
            (self.note)(Event::Fate(Box::new(passage)));
        }
        fate
    }
}

/// The delay of the first copy that arrives intact.
fn delay(fate: &Fate) -> Option<Duration> {
    let intact = fate.copies.iter().find(|copy| copy.corruption.is_none());
    intact.map(|copy| copy.delay)
}

fn refused(code: Code, reason: impl Into<std::borrow::Cow<'static, str>>) -> Reply {
    Reply::Refused(Refusal::new(code, reason))
}

/// The type of a message, as rules know methods that are not Tidemark's own: `/read`.
fn path(body: &Value) -> String {
    format!("/{}", text(body, "type"))
}
