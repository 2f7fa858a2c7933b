//! Sends messages over the simulated network, which may delay or lose them.

use super::MessageFilter;
use super::calls::OpenCall;
use super::connections::Endpoints;
use super::event::SimEvent;
use super::world::World;
use bytes::Bytes;
use prost::Message as _;
use std::iter::repeat_n;
use std::time::Duration;
use tidemark_core::event::{DeliveryOutcome, DetailLevel, Event};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::{Message, Method};
use tidemark_core::wire;
use tidemark_network::{Corruption, Fate, LaneId};
use tidemark_replica::input::Input;
use tidemark_replica::request::{CallId, Refusal, Reply, Request, RequestKind, StatusCode};
use tidemark_store::call::intercepted;

impl World {
    pub(super) fn request(&mut self, attempt: u64, client: NodeId, node: NodeId, request: Request) {
        let token = request.options.session.len();
        let method = request.method();
        let (lane, k) = self.lanes.next(&mut self.network, client, node, method);
        self.note_sent(request.operation, (client, node, method), k);
        let content = || request.key.len() + value_size(&request.call) + token;
        let encoded = || body_of(request.clone()).map_or(0, |body| body.len()) + token;
        let fate = self.fate((lane, k), 0, None, content, encoded);
        if let Some(refusal) = intercepted(&fate) {
            let reply = Box::new(Reply::Refused(refusal));
            self.queue
                .push(self.now, SimEvent::Answer { attempt, reply });
            return;
        }
        let call = OpenCall {
            attempt,
            client,
            node: self.lanes.member(node),
            method,
            k,
        };
        let requests = repeat_n(request, fate.copies.len());
        for (copy, request) in fate.copies.iter().zip(requests) {
            let event = SimEvent::Ask {
                call,
                request: Box::new(request),
                corruption: copy.corruption,
            };
            self.queue.push(self.now + copy.delay, event);
        }
    }

    pub(super) fn ask(&mut self, call: OpenCall, request: Request, corruption: Option<Corruption>) {
        if !self.machines[call.node].is_up() {
            self.unavailable(call);
            return;
        }
        let call_id = self.calls.open(call);
        let request = match corruption {
            None => request,
            Some(corruption) => match corrupted(request, corruption) {
                Ok(request) => request,
                Err(refusal) => return self.reply(call_id, Reply::Refused(refusal)),
            },
        };
        let input = Input::Request(call_id, request);
        let machine = &mut self.machines[call.node];
        // A real node refuses only after the wait; here it is known beforehand. The cost of refusing is not counted.
        if machine.paused.is_none() && !machine.admit(self.now, &input, &mut self.outputs) {
            return self.dispatch_outputs(call.node);
        }
        self.enqueue_input(call.node, input, None);
    }

    pub(super) fn unavailable(&mut self, call: OpenCall) {
        let reply = Refusal::new(StatusCode::Unavailable, "the node is down");
        let reply = Box::new(Reply::Refused(reply));
        self.queue.push(
            self.now,
            SimEvent::Answer {
                attempt: call.attempt,
                reply,
            },
        );
    }

    pub(super) fn send(&mut self, from: NodeId, to: NodeId, mut message: Message) {
        let method = message.method();
        let (lane, k) = self.lanes.next(&mut self.network, from, to, method);
        let operation = message.operation();
        self.collect_content(from, to, k, &message);
        for write in message.take_further_writes() {
            self.note_sent(write, (from, to, method), k);
        }
        self.note_sent(operation, (from, to, method), k);
        let (content, encoded) = (|| message.size(), || message.seal().encoded_len());
        let to = self.lanes.member(to);
        let is_tcp = self.connections.is_some() && self.network.tcp(lane).is_some();
        let connection = is_tcp.then(|| (self.lanes.member(from), to));
        let fate = self.fate((lane, k), message.request(), connection, content, encoded);
        if let Some(ends) = connection {
            return self.send_over_tcp(ends, (lane, k), message, &fate);
        }
        if let [copy] = &fate.copies[..]
            && copy.corruption.is_none()
        {
            let arrives = SimEvent::Arrive { from, to, message };
            return self.queue.push(self.now + copy.delay, arrives);
        }
        let messages = repeat_n(message, fate.copies.len());
        for (copy, mut message) in fate.copies.iter().zip(messages) {
            if let Some(corruption) = copy.corruption {
                let mut envelope = message.seal();
                let mut body = envelope.body.to_vec();
                corruption.apply(&mut body);
                envelope.body = body.into();
                match Message::open(method, envelope) {
                    Ok(read) => message = read,
                    Err(corrupt) => {
                        let node = self.machines[to].id;
                        let at = self.now + copy.delay;
                        let reason = corrupt.to_string().into();
                        let refused = Event::Refused {
                            at,
                            node,
                            operation,
                            reason,
                        };
                        self.queue.push(at, SimEvent::Note(Box::new(refused)));
                        continue;
                    }
                }
            }
            self.queue.push(
                self.now + copy.delay,
                SimEvent::Arrive { from, to, message },
            );
        }
    }

    pub(super) fn reply(&mut self, call_id: CallId, mut reply: Reply) {
        let Some(call) = self.calls.close(call_id) else {
            return;
        };
        let node = self.machines[call.node].id;
        let token = reply.take_session();
        let lane = self
            .lanes
            .response(&mut self.network, call.client, node, call.method);
        let content = || match &reply {
            Reply::Got(answer) | Reply::Written(answer) => {
                answer.versions.iter().map(|v| v.value.len()).sum::<usize>() + answer.context.len()
            }
            Reply::Updated(_) | Reply::Changes(_) | Reply::Scanned(_) | Reply::Watched(_) => {
                reply.clone().encode().len()
            }
            Reply::Refused(refusal) => refusal.message.len(),
        };
        let encoded = || reply.clone().encode().len() + token.len();
        let fate = self.fate((lane, call.k), 0, None, || content() + token.len(), encoded);
        let (delay, reply) = match (intercepted(&fate), fate.copies.first()) {
            (Some(refusal), _) => (Duration::ZERO, Reply::Refused(refusal)),
            (None, Some(copy)) => (copy.delay, garbled(call.method, reply, copy.corruption)),
            (None, None) => return,
        };
        let (attempt, reply) = (call.attempt, Box::new(reply.with_session(token)));
        self.queue
            .push(self.now + delay, SimEvent::Answer { attempt, reply });
    }

    pub(super) fn reports(&self, method: Method) -> bool {
        match self.messages {
            MessageFilter::All => true,
            MessageFilter::Few { is_reported, .. } => is_reported(method),
        }
    }

    fn note_sent(
        &mut self,
        operation: OperationId,
        (from, to, method): (NodeId, NodeId, Method),
        k: u64,
    ) {
        if self.reports(method) {
            self.note(Event::Sent {
                at: self.now,
                operation,
                from,
                to,
                method,
                k,
            });
        }
    }

    /// Decides the fate of a message. Rules that count bytes see its `encoded` size, as on a socket. Otherwise, the size of its `content`
    /// is enough for the record, and takes less time to find out.
    fn fate(
        &mut self,
        (lane, k): (LaneId, u64),
        request: u64,
        connection: Option<Endpoints>,
        content: impl FnOnce() -> usize,
        encoded: impl FnOnce() -> usize,
    ) -> Fate {
        let counted = self.network.counts_bytes(lane).then(encoded);
        let size = counted.unwrap_or_default();
        let mut fate = self.network.fate(self.now, lane, k, size, request);
        if let Some(ends) = connection {
            self.stall_without_acknowledgements(ends, &mut fate);
        }
        let is_kept = self.detail >= DetailLevel::All
            || self.detail >= DetailLevel::Faults && self.network.is_faulty(fate.touched_by);
        let is_reported = match self.messages {
            MessageFilter::All => true,
            MessageFilter::Few { late, .. } => {
                matches!(
                    fate.verdict(),
                    DeliveryOutcome::Lost | DeliveryOutcome::Duplicated
                ) || fate.delay() > late
                    || fate.copies.iter().any(|copy| copy.corruption.is_some())
            }
        };
        if is_kept && is_reported {
            let size = counted.unwrap_or_else(content);
            let achieved = fate.copies.first().map(|copy| copy.delay);
            let message_record = self
                .network
                .passage(self.now, lane, k, size, &fate, achieved);
            self.note(Event::Fate(Box::new(message_record)));
        }
        fate
    }
}

/// Returns what a node reads if a request arrives with a flipped bit.
fn corrupted(request: Request, corruption: Corruption) -> Result<Request, Refusal> {
    let (method, options) = (request.method(), request.options.clone());
    let mut message = body_of(request)?;
    corruption.apply(&mut message);
    let request = Request::decode(method, message.into())?;
    Ok(Request { options, ..request })
}

/// Encodes a request without its options. The model counts only the session token of these, and corrupts none.
fn body_of(mut request: Request) -> Result<Vec<u8>, Refusal> {
    std::mem::take(&mut request.options);
    request.encode()
}

/// Returns what a client reads of a reply. It may not be able to read a corrupted one.
fn garbled(method: Method, reply: Reply, corruption: Option<Corruption>) -> Reply {
    let Some(corruption) = corruption.filter(|_| !matches!(reply, Reply::Refused(_))) else {
        return reply;
    };
    let mut message = reply.encode();
    corruption.apply(&mut message);
    Reply::decode(method, message.into()).unwrap_or_else(|refusal| {
        Reply::Refused(Refusal::new(StatusCode::Unavailable, refusal.message))
    })
}

fn value_size(call: &RequestKind) -> usize {
    match call {
        RequestKind::Get { .. }
        | RequestKind::Probe
        | RequestKind::Changes { .. }
        | RequestKind::Scan(_)
        | RequestKind::Watch(_) => 0,
        RequestKind::Update { update, .. } => wire::Update::from(update.clone()).encoded_len(),
        RequestKind::Put { value, context, .. } => value.len() + context.len(),
        RequestKind::Delete { context, .. } => context.as_ref().map_or(0, Bytes::len),
    }
}
