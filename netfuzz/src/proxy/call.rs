//! One call: applies the fate of its request, then that of its response.

use super::body::Outgoing;
use super::judge::Ticket;
use super::link::{Counted, Link};
use super::message::{Broken, Message, Opening, Reader, corrupted};
use super::stream::{Interruption, Numbers, Pump};
use super::traffic::{Shape, classify};
use super::upstream::{Failure, Upstream};
use crate::fate::{Answer, Fate};
use crate::timer;
use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, RecvStream};
use http::request::Parts;
use http::{HeaderMap, Request, Response, StatusCode};
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;
use tidemark_proto::connection::Connection;
use tidemark_proto::event::{Direction, Verdict};
use tidemark_proto::frames::Refused;
use tidemark_proto::id::NodeId;
use tidemark_proto::status::{status, unreached};
use tokio::sync::{mpsc, oneshot};
use tonic::{Code, Status};

type Answered = Result<Response<Outgoing>, Broken>;

pub(super) async fn answer(
    link: Arc<Link>,
    sender: Arc<Connection>,
    upstream: Arc<Upstream>,
    request: Request<RecvStream>,
    mut answer: SendResponse<Bytes>,
) {
    let mut call = sender.begin();
    let passed = async {
        match &call {
            Ok(_) => pass(link, &sender, upstream, request).await,
            Err(full) => Err(Broken::Refused(Refused::Full(*full))),
        }
    };
    let answered = tokio::select! {
        biased;
        answered = passed => answered,
        // The caller gave up, or is gone.
        _ = poll_fn(|context| answer.poll_reset(context)) => return,
    };
    let share = call.as_mut().ok().map(|call| call.answer(0));
    let (parts, mut body) = match answered {
        Ok(response) => response.into_parts(),
        Err(Broken::Refused(refused)) => exhausted(&refused).into_http().into_parts(),
        Err(Broken::Reset(reason)) => return answer.send_reset(reason),
    };
    if let (Outgoing::Whole(Some(frame), _), Some(Ok(share))) = (&mut body, share) {
        *frame = share.keep(std::mem::take(frame));
    }
    match answer.send_response(Response::from_parts(parts, ()), body.is_empty()) {
        Ok(stream) if !body.is_empty() => body.send(stream),
        Ok(_) => {}
        Err(error) => tracing::debug!(%error, "the caller went away before the response"),
    }
}

async fn pass(
    link: Arc<Link>,
    sender: &Arc<Connection>,
    upstream: Arc<Upstream>,
    request: Request<RecvStream>,
) -> Answered {
    let (parts, body) = request.into_parts();
    let classified = classify(parts.uri.path()).filter(|_| is_grpc(&parts.headers));
    let Some((shape, method)) = classified.map(|(shape, name)| (shape, link.method(name))) else {
        let request = Request::from_parts(parts, Outgoing::untouched(body, sender));
        return match upstream.send(request).await {
            Ok(response) => Ok(response.map(|body| Outgoing::untouched(body, sender))),
            Err(failure) => refused(failure, link.to),
        };
    };
    let call = Call {
        shape,
        given: number(&parts.headers),
        method,
        link,
        sender,
        upstream,
    };
    let mut reader = call.reader(body);
    let opening = match shape {
        Shape::Unary => reader.open(None).await?,
        Shape::Peer => Opening::Begun(Vec::new()),
        Shape::Unknown => reader.open(Some(call.patience(Direction::Request))).await?,
    };
    match opening {
        Opening::Whole(Some(message), _) => call.single(parts, message).await,
        Opening::Whole(None, _) => {
            // gRPC ends such a request with an empty piece of data, not with its headers.
            let request = Request::from_parts(parts, Outgoing::Whole(Some(Bytes::new()), None));
            let response = call.upstream.send(request).await;
            call.respond(response).await
        }
        Opening::Begun(seen) => call.many(parts, reader, seen).await,
    }
}

struct Call<'a> {
    link: Arc<Link>,
    /// The caller's connection, whose limits cover both messages of the call.
    sender: &'a Arc<Connection>,
    /// The caller's connection to the receiver.
    upstream: Arc<Upstream>,
    shape: Shape,
    /// The number that the caller gave its first message.
    given: Option<u64>,
    method: Arc<Counted>,
}

impl Call<'_> {
    async fn single(self, parts: Parts, message: Message) -> Answered {
        let k = self.numbers(Direction::Request).next();
        let mut lane = self.link.lane(&self.method, Direction::Request);
        let judge = &self.link.judge;
        let (fate, ticket) = judge.judge(&mut lane, k, &message);
        let ticket = match self.unless_intercepted(&fate, ticket).await {
            Ok(ticket) => ticket,
            Err(answered) => return answered,
        };
        let frame = message.frame.keep();
        if let [copy] = &fate.copies[..]
            && copy.delay.is_zero()
        {
            ticket.delivered(timer::now());
            let frame = corrupted(&frame, copy.corruption);
            let request = Request::from_parts(parts, Outgoing::Whole(Some(frame), None));
            let response = self.upstream.send(request).await;
            return self.respond(response).await;
        }
        let mut ticket = Some(ticket);
        let (sender, mut answers) = mpsc::channel(1);
        for copy in fate.copies {
            let frame = corrupted(&frame, copy.corruption);
            let request = Request::from_parts(parts.clone(), Outgoing::Whole(Some(frame), None));
            let (judge, upstream) = (self.link.judge.clone(), self.upstream.clone());
            let (sender, ticket) = (sender.clone(), ticket.take());
            // In its own task, so that a message in flight arrives even if the caller gives up.
            tokio::spawn(async move {
                judge.delay(message.arrival, copy.delay).await;
                let abandoned = sender.is_closed();
                if let Some(ticket) = ticket {
                    ticket.delivered(timer::now());
                }
                let response = upstream.send(request);
                if abandoned {
                    // Nobody waits for the response, but the receiver gets time to act on the request.
                    drop(tokio::time::timeout(judge.limits.hang, response).await);
                    return;
                }
                tokio::select! {
                    response = response => drop(sender.send(response).await),
                    () = sender.closed() => {}
                }
            });
        }
        drop(sender);
        let response = answers.recv().await.unwrap_or_else(|| Err(Failure::gone()));
        self.respond(response).await
    }

    async fn many(self, parts: Parts, reader: Reader, seen: Vec<Message>) -> Answered {
        let numbers = self.numbers(Direction::Request);
        let lane = self.link.lane(&self.method, Direction::Request);
        let (interrupt, interrupted) = oneshot::channel();
        let (pump, outbox) = Pump::new(&self.link, lane, numbers, Some(interrupt));
        tokio::spawn(pump.run(reader, seen));
        let sent = outbox.clone();
        let request = Request::from_parts(parts, Outgoing::released(outbox));
        let (mut sender, answer) = oneshot::channel();
        let upstream = self.upstream.clone();
        // In its own task, so that a message in flight arrives even if the caller gives up.
        tokio::spawn(async move {
            tokio::select! {
                response = upstream.send(request) => drop(sender.send(response)),
                // After the last message, the receiver learns that the caller gave up.
                () = async { sender.closed().await; sent.closed().await } => {}
            }
        });
        tokio::select! {
            biased;
            Ok(interruption) = interrupted => match interruption {
                Interruption::Reset => Err(Reason::CANCEL.into()),
                Interruption::Answer(answer) => Ok(intercepted(&answer)),
            },
            response = answer => {
                self.respond(response.unwrap_or_else(|_| Err(Failure::gone()))).await
            }
        }
    }

    async fn respond(self, response: Result<Response<RecvStream>, Failure>) -> Answered {
        let (parts, body) = match response {
            Ok(response) => response.into_parts(),
            Err(failure) => return refused(failure, self.link.to),
        };
        if parts.status != StatusCode::OK {
            // It comes from an HTTP server that does not speak gRPC.
            return Ok(Response::from_parts(
                parts,
                Outgoing::untouched(body, self.sender),
            ));
        }
        let judge = &self.link.judge;
        let mut reader = self.reader(body);
        let opening = match self.shape {
            Shape::Unary => reader.open(None).await,
            Shape::Unknown => reader.open(Some(self.patience(Direction::Response))).await,
            // The final status of a stream does not count as a message.
            Shape::Peer => return Ok(Response::from_parts(parts, reader.untouched(self.sender))),
        };
        let mut numbers = self.numbers(Direction::Response);
        let mut lane = self.link.lane(&self.method, Direction::Response);
        let (message, trailers) = match opening {
            // RESOURCE_EXHAUSTED would mean that the request was not carried out.
            Err(Broken::Refused(refused)) if !self.method.reads() => {
                let message = format!("netfuzz: the response was not passed on: {refused}");
                return Ok(status(Code::Unavailable, message).into_http());
            }
            Err(broken) => return Err(broken),
            Ok(Opening::Whole(message, trailers)) => (message, trailers),
            Ok(Opening::Begun(seen)) => {
                let (pump, outbox) = Pump::new(&self.link, lane, numbers, None);
                tokio::spawn(pump.run(reader, seen));
                let body = Outgoing::released(outbox);
                return Ok(Response::from_parts(parts, body));
            }
        };
        // A bare status, without a message, is delayed and lost like any other response.
        let message = message.unwrap_or_else(Message::none);
        let (fate, ticket) = judge.judge(&mut lane, numbers.next(), &message);
        let ticket = match self.unless_intercepted(&fate, ticket).await {
            Ok(ticket) => ticket,
            Err(answered) => return answered,
        };
        // A call has only one response, so further copies are dropped.
        let copy = &fate.copies[0];
        judge.delay(message.arrival, copy.delay).await;
        ticket.delivered(timer::now());
        let frame = Some(corrupted(&message.frame.keep(), copy.corruption));
        let body = Outgoing::Whole(frame.filter(|frame| !frame.is_empty()), trailers);
        Ok(Response::from_parts(parts, body))
    }

    /// How long to wait for the next message before treating a call of unknown shape as a stream.
    fn patience(&self, direction: Direction) -> Duration {
        match self.method.has_streamed(direction) {
            true => Duration::ZERO,
            false => PATIENCE,
        }
    }

    fn reader(&self, body: RecvStream) -> Reader {
        Reader::new(body, self.sender, self.link.judge.limits.message_bytes)
    }

    /// A response has the number of its call. Without one, messages are counted per direction.
    fn numbers(&self, direction: Direction) -> Numbers {
        match self.given {
            Some(first) => Numbers::Given(first),
            None => Numbers::Counted(self.method.clone(), direction),
        }
    }

    /// Returns the ticket if a copy of the message passes, otherwise what the caller gets instead.
    async fn unless_intercepted(&self, fate: &Fate, ticket: Ticket) -> Result<Ticket, Answered> {
        match (fate.verdict(), &fate.answer) {
            (Verdict::Delivered | Verdict::Duplicated, _) => return Ok(ticket),
            (Verdict::Answered, Some(answer)) => return Err(Ok(intercepted(answer))),
            (Verdict::Answered | Verdict::Reset, _) => drop(ticket),
            (Verdict::Lost, _) => {
                drop(ticket);
                // Usually, the caller gives up first.
                tokio::time::sleep(self.link.judge.limits.hang).await;
            }
        }
        Err(Err(Reason::CANCEL.into()))
    }
}

fn number(headers: &HeaderMap) -> Option<u64> {
    headers.get("tidemark-k")?.to_str().ok()?.parse().ok()
}

/// Returns `true` for `application/grpc` and its variants, such as `application/grpc+proto`, but not for gRPC-Web.
fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(http::header::CONTENT_TYPE);
    let rest = kind.and_then(|kind| kind.as_bytes().strip_prefix(b"application/grpc"));
    rest.is_some_and(|rest| matches!(rest.first(), None | Some(b'+' | b';')))
}

fn refused(failure: Failure, to: NodeId) -> Answered {
    match failure {
        Failure::Unreachable(why) => Ok(unreached(format!(
            "{to} cannot be reached behind the fault proxy: {why}"
        ))
        .into_http()),
        Failure::Reset(reason) => Err(reason.into()),
    }
}

fn intercepted(answer: &Answer) -> Response<Outgoing> {
    let code = i32::try_from(answer.code).map_or(Code::Unknown, Code::from_i32);
    status(code, answer.message.clone()).into_http()
}

pub(super) fn exhausted(refused: &Refused) -> Status {
    Status::resource_exhausted(format!("netfuzz: {refused}"))
}

/// How long to wait if no call of the method has been a stream so far.
const PATIENCE: Duration = Duration::from_millis(20);
