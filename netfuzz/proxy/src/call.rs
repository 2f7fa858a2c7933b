//! One call: applies the fate of its request, then that of its response.

use super::body::OutgoingBody;
use super::link::{Link, MessageCounter};
use super::message::{BodyStart, Message, MessageReader, StreamError, corrupted};
use super::stream::{Interruption, MessageNumbering, Pump};
use super::tap::TappedCall;
use super::traffic::{CallKind, classify};
use super::upstream::{Failure, Upstream};
use crate::timer;
use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, RecvStream};
use http::request::Parts;
use http::{HeaderMap, Request, Response, StatusCode};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::connection::Connection;
use tidemark_core::event::{DeliveryOutcome, Direction};
use tidemark_core::frames::FrameError;
use tidemark_core::id::NodeId;
use tidemark_core::status::{status, unanswered, unreached};
use tidemark_network::fate::{Fate, InjectedStatus};
use tokio::sync::{mpsc, oneshot};
use tonic::{Code, Status};

type UpstreamResult = Result<Response<RecvStream>, Failure>;
type ProxyResult = Result<Response<OutgoingBody>, StreamError>;

/// A connection to a link.
pub(super) struct ClientConnection {
    pub(super) link: Arc<Link>,
    /// Its limits cover both messages of a call.
    pub(super) connection: Arc<Connection>,
    /// Its connection to the receiver.
    pub(super) upstream: Upstream,
}

/// A request. Its head is in a box, because every future that it passes through would otherwise hold a copy.
pub(super) struct IncomingRequest(Box<Parts>, RecvStream);

impl From<Request<RecvStream>> for IncomingRequest {
    fn from(request: Request<RecvStream>) -> Self {
        let (parts, body) = request.into_parts();
        Self(Box::new(parts), body)
    }
}

pub(super) async fn answer(
    caller: Arc<ClientConnection>,
    asked: IncomingRequest,
    mut answer: SendResponse<Bytes>,
) {
    let mut call = caller.connection.begin();
    let mut tapped = None;
    let answered = match &call {
        Err(full) => Some(Err(StreamError::Refused(FrameError::Full(*full)))),
        Ok(_) => {
            let mut passed = pin!(pass(&caller, asked, &mut tapped));
            tokio::select! {
                biased;
                answered = &mut passed => Some(answered),
                // The caller gave up, or is gone.
                _ = poll_fn(|context| answer.poll_reset(context)) => None,
            }
        }
    };
    let Some(answered) = answered else {
        return tapped.map_or((), TappedCall::on_cancel);
    };
    let share = call.as_mut().ok().map(|call| call.answer(0));
    let (parts, mut body) = match answered {
        Ok(response) => response.into_parts(),
        Err(StreamError::Refused(refused)) => exhausted(&refused).into_http().into_parts(),
        Err(StreamError::Reset(reason)) => {
            answer.send_reset(reason);
            return tapped.map_or((), |tapped| tapped.on_reset(reason));
        }
    };
    if let (OutgoingBody::Whole(Some(frame), _), Some(Ok(share))) = (&mut body, share) {
        *frame = share.keep(std::mem::take(frame));
    }
    let tapped = tapped.map(|tapped| (tapped, parts.headers.clone()));
    let sent = answer.send_response(Response::from_parts(parts, ()), body.is_empty());
    match tapped {
        Some((tapped, headers)) if sent.is_ok() => tapped.on_response(&headers, &body),
        Some((tapped, _)) => tapped.on_cancel(),
        None => {}
    }
    match sent {
        Ok(stream) if !body.is_empty() => body.send(stream),
        Ok(_) => {}
        Err(error) => tracing::debug!(%error, "the caller went away before the response"),
    }
}

async fn pass(
    caller: &Arc<ClientConnection>,
    IncomingRequest(mut parts, body): IncomingRequest,
    tapped: &mut Option<TappedCall>,
) -> ProxyResult {
    let (link, sender) = (&*caller.link, &caller.connection);
    let classified = classify(parts.uri.path()).filter(|_| is_grpc(&parts.headers));
    let Some((shape, method)) = classified.map(|(shape, name)| (shape, link.method(name))) else {
        return match (caller.upstream)
            .send(parts, OutgoingBody::untouched(body, sender))
            .await
        {
            Ok(response) => Ok(response.map(|body| OutgoingBody::untouched(body, sender))),
            Err(failure) => refused(failure, link.to),
        };
    };
    let mut call = Call {
        shape,
        given: number(&parts.headers),
        method,
        link,
        caller,
    };
    let mut reader = call.reader(body);
    let opening = match shape {
        CallKind::Unary => reader.open(None).await?,
        CallKind::Peer => BodyStart::Begun(Vec::new()),
        CallKind::Unknown => reader.open(Some(call.patience(Direction::Request))).await?,
    };
    let message = match opening {
        BodyStart::Whole(message, _) => message,
        BodyStart::Begun(seen) => return Box::pin(call.many(parts, reader, seen)).await,
    };
    drop(reader);
    let Some(mut message) = message else {
        // gRPC ends such a request with an empty piece of data, not with its headers.
        let body = OutgoingBody::Whole(Some(Bytes::new()), None);
        return call.respond(caller.upstream.send(parts, body).await).await;
    };
    *tapped = call.tap(&mut parts.headers, &mut message);
    let arrival = message.arrival;
    let exchange = pin!(async {
        match call.single(parts, message).await {
            Ok(response) => call.respond(response).await,
            Err(answered) => answered,
        }
    });
    let Some(patience) = tapped.as_ref().and_then(|tapped| tapped.patience) else {
        return exchange.await;
    };
    // A client may or may not take a reply after its deadline. If it gets none, its outcome is certain.
    let deadline = arrival.saturating_add(patience);
    let left = deadline.saturating_sub(timer::now());
    match Box::pin(tokio::time::timeout(left, exchange)).await {
        Ok(answered) if timer::now() < deadline => answered,
        Ok(_) | Err(_) => {
            Ok(unanswered(Code::DeadlineExceeded, "no answer came in time").into_http())
        }
    }
}

struct Call<'a> {
    link: &'a Link,
    caller: &'a Arc<ClientConnection>,
    shape: CallKind,
    /// The number that the caller gave its first message.
    given: Option<u64>,
    method: Arc<MessageCounter>,
}

impl Call<'_> {
    /// Begins to record a call. The clients of a run number their calls, and record them themselves.
    fn tap(&mut self, headers: &mut HeaderMap, message: &mut Message) -> Option<TappedCall> {
        let is_manual = self.given.is_none() && self.shape == CallKind::Unary;
        let tap = self
            .link
            .tap()
            .filter(|_| is_manual && !message.frame.is_packed())?;
        // The response gets the same number, by which the observer finds its operation.
        let k = *self.given.insert(self.method.next(Direction::Request));
        let ends = (self.link.from, self.link.to);
        let tap = Arc::clone(tap).on_call(ends, &self.method.name, k, message.frame.payload())?;
        // The history must have the start of the call before the fate of its request.
        message.arrival = timer::now();
        Some(TappedCall::new(tap, message.arrival, headers))
    }

    /// Sends a request of one message. Fails with what the caller gets instead, if a rule ends the call.
    async fn single(
        &self,
        parts: Box<Parts>,
        message: Message,
    ) -> Result<UpstreamResult, ProxyResult> {
        let k = self.numbers(Direction::Request).next();
        let judge = &self.link.judge;
        let (fate, call_id) = judge.judge(&mut self.method.lane(Direction::Request), k, &message);
        if !passes(&fate) {
            drop(call_id);
            return Err(Box::pin(self.intercept(&fate)).await);
        }
        let frame = message.frame.keep();
        if let [copy] = &fate.copies[..]
            && copy.delay.is_zero()
        {
            call_id.delivered(timer::now());
            let body = OutgoingBody::Whole(Some(corrupted(frame, copy.corruption)), None);
            return Ok(self.caller.upstream.send(parts, body).await);
        }
        let mut call_id = Some(call_id);
        let (sender, mut answers) = mpsc::channel(1);
        for copy in fate.copies {
            let body = OutgoingBody::Whole(Some(corrupted(frame.clone(), copy.corruption)), None);
            let (parts, caller) = (parts.clone(), self.caller.clone());
            let (sender, call_id) = (sender.clone(), call_id.take());
            // In its own task, so that a message in flight arrives even if the caller gives up.
            tokio::spawn(async move {
                let judge = &caller.link.judge;
                judge.delay(message.arrival, copy.delay).await;
                let abandoned = sender.is_closed();
                if let Some(call_id) = call_id {
                    call_id.delivered(timer::now());
                }
                let response = caller.upstream.send(parts, body);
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
        Ok(answers.recv().await.unwrap_or_else(|| Err(Failure::gone())))
    }

    async fn many(
        &self,
        parts: Box<Parts>,
        reader: MessageReader,
        seen: Vec<Message>,
    ) -> ProxyResult {
        let numbers = self.numbers(Direction::Request);
        let lane = self.link.lane(&self.method, Direction::Request);
        let (interrupt, interrupted) = oneshot::channel();
        let (pump, outbox) = Pump::new(self.link, self.shape, lane, numbers, Some(interrupt));
        tokio::spawn(pump.run(reader, seen));
        let sent = outbox.clone();
        let body = OutgoingBody::released(outbox);
        let (mut sender, answer) = oneshot::channel();
        let caller = self.caller.clone();
        // In its own task, so that a message in flight arrives even if the caller gives up.
        tokio::spawn(async move {
            tokio::select! {
                response = caller.upstream.send(parts, body) => drop(sender.send(response)),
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

    async fn respond(&self, response: UpstreamResult) -> ProxyResult {
        let (parts, body) = match response {
            Ok(response) => response.into_parts(),
            Err(failure) => return refused(failure, self.link.to),
        };
        if parts.status != StatusCode::OK {
            // It comes from an HTTP server that does not speak gRPC.
            return Ok(Response::from_parts(
                parts,
                OutgoingBody::untouched(body, &self.caller.connection),
            ));
        }
        let judge = &self.link.judge;
        let mut reader = self.reader(body);
        let opening = match self.shape {
            CallKind::Unary => reader.open(None).await,
            CallKind::Unknown => reader.open(Some(self.patience(Direction::Response))).await,
            // The final status of a stream does not count as a message.
            CallKind::Peer => {
                return Ok(Response::from_parts(
                    parts,
                    reader.untouched(&self.caller.connection),
                ));
            }
        };
        let mut numbers = self.numbers(Direction::Response);
        let (message, trailers) = match opening {
            // RESOURCE_EXHAUSTED would mean that the request was not carried out.
            Err(StreamError::Refused(refused)) if !self.method.reads() => {
                let message = format!("netfuzz: the response was not passed on: {refused}");
                return Ok(status(Code::Unavailable, message).into_http());
            }
            Err(broken) => return Err(broken),
            Ok(BodyStart::Whole(message, trailers)) => (message, trailers),
            Ok(BodyStart::Begun(seen)) => {
                let lane = self.link.lane(&self.method, Direction::Response);
                let (pump, outbox) = Pump::new(self.link, self.shape, lane, numbers, None);
                tokio::spawn(pump.run(reader, seen));
                let body = OutgoingBody::released(outbox);
                return Ok(Response::from_parts(parts, body));
            }
        };
        // A bare status, without a message, is delayed and lost like any other response.
        let message = message.unwrap_or_else(Message::none);
        let k = numbers.next();
        let (fate, call_id) = judge.judge(&mut self.method.lane(Direction::Response), k, &message);
        if !passes(&fate) {
            drop(call_id);
            return Box::pin(self.intercept(&fate)).await;
        }
        // A call has only one response, so further copies are dropped.
        let copy = &fate.copies[0];
        judge.delay(message.arrival, copy.delay).await;
        call_id.delivered(timer::now());
        let frame = Some(corrupted(message.frame.keep(), copy.corruption));
        let body = OutgoingBody::Whole(frame.filter(|frame| !frame.is_empty()), trailers);
        Ok(Response::from_parts(parts, body))
    }

    /// How long to wait for the next message before treating a call of unknown shape as a stream.
    fn patience(&self, direction: Direction) -> Duration {
        match self.method.has_streamed(direction) {
            true => Duration::ZERO,
            false => PATIENCE,
        }
    }

    fn reader(&self, body: RecvStream) -> MessageReader {
        MessageReader::new(
            body,
            &self.caller.connection,
            self.link.judge.limits.message_bytes,
        )
    }

    /// A response has the number of its call. Without one, messages are counted per direction.
    fn numbers(&self, direction: Direction) -> MessageNumbering {
        match self.given {
            Some(first) => MessageNumbering::Given(first),
            None => MessageNumbering::Counted(self.method.clone(), direction),
        }
    }

    /// Returns what the caller gets in place of a message that does not pass.
    async fn intercept(&self, fate: &Fate) -> ProxyResult {
        match (fate.verdict(), &fate.answer) {
            (DeliveryOutcome::Answered, Some(answer)) => return Ok(intercepted(answer)),
            // Usually, the caller gives up first.
            (DeliveryOutcome::Lost, _) => tokio::time::sleep(self.link.judge.limits.hang).await,
            (
                DeliveryOutcome::Answered
                | DeliveryOutcome::Reset
                | DeliveryOutcome::Delivered
                | DeliveryOutcome::Duplicated,
                _,
            ) => {}
        }
        Err(Reason::CANCEL.into())
    }
}

/// Whether a copy of the message passes.
fn passes(fate: &Fate) -> bool {
    match fate.verdict() {
        DeliveryOutcome::Delivered | DeliveryOutcome::Duplicated => true,
        DeliveryOutcome::Answered | DeliveryOutcome::Reset | DeliveryOutcome::Lost => false,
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

fn refused(failure: Failure, to: NodeId) -> ProxyResult {
    match failure {
        Failure::Unreachable(why) => Ok(unreached(format!(
            "{to} cannot be reached behind the fault proxy: {why}"
        ))
        .into_http()),
        Failure::Reset(reason) => Err(reason.into()),
    }
}

fn intercepted(answer: &InjectedStatus) -> Response<OutgoingBody> {
    let code = i32::try_from(answer.code).map_or(Code::Unknown, Code::from_i32);
    status(code, answer.message.clone()).into_http()
}

pub(super) fn exhausted(refused: &FrameError) -> Status {
    Status::resource_exhausted(format!("netfuzz: {refused}"))
}

/// How long to wait if no call of the method has been a stream so far.
const PATIENCE: Duration = Duration::from_millis(20);
