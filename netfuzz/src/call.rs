//! One call through the proxy: applies the fate of its request, then that of its response.
//!
//! A request or response with a single message is handled here. One with several messages is handed to a [`Pump`].

use super::body::{BodyKind, OpenRequest, Outbox, OutgoingBody, severed};
use super::crossing::Crossing;
use super::hold::{Hold, resend};
use super::injector::FateReporter;
use super::link::{Link, MessageCounter};
use super::message::{BodyStart, Message, MessageReader, StreamError, corrupted, exhausted};
use super::stream::{Interruption, MessageNumbering, Pump};
use super::tap::TappedCall;
use super::traffic::{CallKind, classify, is_grpc, is_own, sequence_number};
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
use tidemark_core::http2::expired;
use tidemark_core::id::NodeId;
use tidemark_core::status::{status, unreached};
use tidemark_core::tap::{AWAIT_CLOSED, AWAIT_OPEN};
use tidemark_network::fate::{Fate, InjectedStatus};
use tokio::sync::{mpsc, oneshot};
use tonic::Code;

/// The receiver's response, or why there is none.
type UpstreamResult = Result<Response<RecvStream>, Failure>;
/// The response for the caller, or the error that ends its call instead.
type ProxyResult = Result<Response<OutgoingBody>, StreamError>;

/// One caller's connection to the listener of a link.
pub(super) struct ClientConnection {
    pub(super) link: Arc<Link>,
    /// The connection's memory limits, which cover both the requests and the responses of its calls.
    pub(super) connection: Arc<Connection>,
    /// The proxy's own connection to the receiver, for this caller alone.
    pub(super) upstream: Upstream,
    pub(super) crossing: Arc<Crossing>,
}

/// A request that has arrived at the proxy.
pub(super) struct IncomingRequest {
    /// The request's head: its method, URI and headers. It is boxed, because every future that it passes through would otherwise hold a
    /// copy.
    parts: Box<Parts>,
    body: RecvStream,
}

impl From<Request<RecvStream>> for IncomingRequest {
    fn from(request: Request<RecvStream>) -> Self {
        let (parts, body) = request.into_parts();
        Self {
            parts: Box::new(parts),
            body,
        }
    }
}

/// Handles one call from start to end: forwards the request, and sends the caller the response or the error that replaces it.
pub(super) async fn answer(
    caller: Arc<ClientConnection>,
    request: IncomingRequest,
    mut responder: SendResponse<Bytes>,
) {
    let path = request.parts.uri.path();
    if [AWAIT_OPEN, AWAIT_CLOSED].contains(&path) {
        return Box::pin(caller.link.nodes.answer_when(path == AWAIT_OPEN, responder)).await;
    }
    let mut call = caller.connection.begin();
    let mut tapped = None;
    let kind = if is_grpc(&request.parts.headers) {
        BodyKind::GrpcResponse
    } else {
        BodyKind::Other
    };
    let result = match &call {
        Err(full) => Some(Err(StreamError::Refused(FrameError::Full(*full)))),
        Ok(_) => {
            let mut forwarding = pin!(forward(&caller, request, kind, &mut tapped));
            tokio::select! {
                biased;
                result = &mut forwarding => Some(result),
                // The caller gave up, or is gone.
                _ = poll_fn(|context| responder.poll_reset(context)) => None,
            }
        }
    };
    let Some(result) = result else {
        if let Some(tapped) = tapped {
            tapped.on_cancel();
        }
        return;
    };

    // From here on, the call does not count as cancelled. Its memory stays reserved until the response has been sent.
    let permit = call.as_mut().ok().map(|call| call.answer(0));
    let (parts, mut body) = match result {
        Ok(response) => response.into_parts(),
        Err(StreamError::Refused(refused)) => exhausted(&refused).into_http().into_parts(),
        Err(StreamError::Severed) => severed().into_http().into_parts(),
        Err(StreamError::Reset(reason)) => {
            responder.send_reset(reason);
            if let Some(tapped) = tapped {
                tapped.on_reset(reason);
            }
            return;
        }
    };
    if let (
        OutgoingBody::Whole {
            frame: Some(frame), ..
        },
        Some(Ok(permit)),
    ) = (&mut body, permit)
    {
        *frame = permit.keep(std::mem::take(frame));
    }

    // Sending consumes the headers, in which the tap may have to look up the status.
    let tapped = tapped.map(|tapped| (tapped, parts.headers.clone()));
    let sent = responder.send_response(Response::from_parts(parts, ()), body.is_empty());
    match tapped {
        Some((tapped, headers)) if sent.is_ok() => tapped.on_response(&headers, &body),
        Some((tapped, _)) => tapped.on_cancel(),
        None => {}
    }
    match sent {
        Ok(stream) if !body.is_empty() => body.send(stream, kind),
        Ok(_) => {}
        Err(error) => tracing::debug!(%error, "the caller went away before the response"),
    }
}

/// Forwards a request according to its fate, and returns the response for the caller. Sets `tapped` if the call is recorded.
async fn forward(
    caller: &Arc<ClientConnection>,
    IncomingRequest { mut parts, body }: IncomingRequest,
    response_kind: BodyKind,
    tapped: &mut Option<TappedCall>,
) -> ProxyResult {
    let link = &caller.link;
    if !caller.crossing.is_exempt() && is_own(parts.uri.path(), &parts.headers) {
        caller.crossing.exempt();
    }
    let classified = match response_kind {
        BodyKind::GrpcResponse => classify(parts.uri.path()),
        BodyKind::Other => None,
    };
    let Some((kind, method_name)) = classified else {
        // No rule sees the messages of health checks, of Tidemark's control traffic, or of anything that is not gRPC.
        let body = OutgoingBody::untouched(body, &caller.connection);
        return match caller.upstream.send(parts, body).await {
            Ok(response) => {
                Ok(response.map(|body| OutgoingBody::untouched(body, &caller.connection)))
            }
            Err(failure) => failure_response(failure, link.to),
        };
    };
    let mut call = Call {
        kind,
        first_number: sequence_number(&parts.headers),
        method: link.method(method_name),
        link,
        caller,
    };
    // Find out whether the request is a single message or a stream. The block keeps the reader out of the rest of this future.
    let message = {
        let mut reader = call.reader(body);
        let start = match kind {
            CallKind::Unary => reader.read_start(None).await?,
            CallKind::Peer => BodyStart::Begun(Vec::new()),
            CallKind::Unknown => {
                let max_wait = call.stream_detection_wait(Direction::Request);
                reader.read_start(Some(max_wait)).await?
            }
        };
        match start {
            BodyStart::Whole { message, .. } => message,
            BodyStart::Begun(messages) => {
                return Box::pin(call.forward_stream(parts, reader, messages)).await;
            }
        }
    };
    let Some(mut message) = message else {
        // A request without a message must end with an empty DATA frame. Strict servers refuse one that ends with its headers.
        let body = OutgoingBody::Whole {
            frame: Some(Bytes::new()),
            trailers: None,
        };
        let response = caller.upstream.send(parts, body).await;
        return call.forward_response(response).await;
    };
    *tapped = call.start_recording(parts.uri.path(), &mut parts.headers, &mut message);
    let arrival = message.arrival;
    let exchange = pin!(async {
        let response = match call.forward_single(parts, message).await {
            Ok(response) => response,
            Err(injected) => return injected,
        };
        call.forward_response(response).await
    });
    let Some(time_limit) = tapped.as_ref().and_then(|tapped| tapped.time_limit) else {
        return exchange.await;
    };
    // A client may or may not accept a reply that arrives after its deadline. The proxy withholds such a reply, so that it knows
    // which outcome to record.
    let deadline = arrival.saturating_add(time_limit);
    let remaining = deadline.saturating_sub(timer::now());
    match Box::pin(tokio::time::timeout(remaining, exchange)).await {
        Ok(result) if timer::now() < deadline => result,
        Ok(_) | Err(_) => Ok(expired().into_http()),
    }
}

/// A gRPC call to which the rules apply.
struct Call<'a> {
    link: &'a Arc<Link>,
    caller: &'a Arc<ClientConnection>,
    kind: CallKind,
    /// The sequence number that the caller gave its first message; `None` if the proxy has to count the messages itself.
    first_number: Option<u64>,
    method: Arc<MessageCounter>,
}

impl Call<'_> {
    /// Starts to record a unary call from an outside client, such as a user's own program. The run's own clients record their calls
    /// themselves. Returns `None` for any other call, or if the link has no recorder.
    fn start_recording(
        &mut self,
        path: &str,
        headers: &mut HeaderMap,
        message: &mut Message,
    ) -> Option<TappedCall> {
        let tap = self.link.tap()?;
        // The run's own clients number their calls, and record them themselves.
        let is_manual = self.first_number.is_none() && self.kind == CallKind::Unary;
        // The tap cannot read a compressed message.
        if !is_manual || message.frame.is_packed() {
            return None;
        }
        // The response gets the same number, by which the observer finds its operation.
        let k = *self
            .first_number
            .insert(self.method.next(Direction::Request));
        let ends = (self.link.from, self.link.to);
        let tap = Arc::clone(tap).on_call(ends, path, k, message.frame.payload())?;
        // The history must have the start of the call before the fate of its request.
        message.arrival = timer::now();
        Some(TappedCall::new(tap, message.arrival, headers))
    }

    /// Forwards a request of one message according to its fate, and returns the receiver's response. If a rule loses the request or ends
    /// the call, the error holds what the caller gets instead.
    async fn forward_single(
        &self,
        parts: Box<Parts>,
        mut message: Message,
    ) -> Result<UpstreamResult, ProxyResult> {
        let k = self.numbering(Direction::Request).next();
        let (fate, reporter) = self.decide(Direction::Request, k, &mut message).await;
        if !is_delivered(&fate) {
            // Dropping the reporter records the fate now, and not only when the call ends.
            drop(reporter);
            return Err(Box::pin(self.fail_call(&fate)).await);
        }
        let hold = Hold::new(self.link, k, &message, fate.touched_by);
        let frame = message.frame.keep();
        // The common case, one copy without a delay, needs no task of its own.
        if let [copy] = &fate.copies[..]
            && copy.delay.is_zero()
        {
            reporter.delivered(timer::now());
            let body = OutgoingBody::Whole {
                frame: Some(corrupted(frame, copy.corruption)),
                trailers: None,
            };
            return Ok(self.caller.upstream.send(parts, body).await);
        }
        // Each copy is a call of its own to the receiver. The caller gets the first response.
        let mut reporter = Some(reporter);
        let (sender, mut responses) = mpsc::channel(1);
        for copy in fate.copies {
            let body = OutgoingBody::Whole {
                frame: Some(corrupted(frame.clone(), copy.corruption)),
                trailers: None,
            };
            let parts = parts.clone();
            let caller = self.caller.clone();
            let sender = sender.clone();
            let reporter = reporter.take();
            let hold = hold.lasting(copy.delay);
            let mut lane = self.method.lane(Direction::Request).clone();
            // The copy travels in its own task, so that it arrives even if the caller gives up.
            tokio::spawn(async move {
                let injector = &caller.link.injector;
                hold.elapse(&caller.link, &mut lane).await;
                let abandoned = sender.is_closed();
                if let Some(reporter) = reporter {
                    reporter.delivered(timer::now());
                }
                let response = caller.upstream.send(parts, body);
                if abandoned {
                    // Nobody waits for the response, but the receiver gets time to act on the request.
                    drop(tokio::time::timeout(injector.limits.hang, response).await);
                    return;
                }
                tokio::select! {
                    response = response => drop(sender.send(response).await),
                    () = sender.closed() => {}
                }
            });
        }
        drop(sender);
        Ok(responses
            .recv()
            .await
            .unwrap_or_else(|| Err(Failure::gone())))
    }

    /// Forwards a request that is a stream, and returns the response for the caller. `messages` were read from it already.
    async fn forward_stream(
        &self,
        parts: Box<Parts>,
        reader: MessageReader,
        messages: Vec<Message>,
    ) -> ProxyResult {
        let (interrupt, interrupted) = oneshot::channel();
        let (pump, outbox) = self.pump(Direction::Request, Some(interrupt));
        tokio::spawn(pump.run(reader, messages));
        let request_outbox = outbox.clone();
        let request = OpenRequest(outbox.clone());
        let body = OutgoingBody::streamed(outbox);
        let (mut sender, upstream_response) = oneshot::channel();
        let caller = self.caller.clone();
        // The request is sent in its own task, so that messages in flight arrive even if the caller gives up.
        tokio::spawn(async move {
            tokio::select! {
                response = caller.upstream.send(parts, body) => drop(sender.send(response)),
                // If the caller gives up, wait for the last message to leave. Ending this task then resets the call.
                () = async { sender.closed().await; request_outbox.closed().await } => {}
            }
        });
        tokio::select! {
            biased;
            Ok(interruption) = interrupted => match interruption {
                Interruption::Reset => Err(Reason::CANCEL.into()),
                Interruption::Answer(answer) => Ok(status_response(&answer)),
            },
            response = upstream_response => {
                let response = response.unwrap_or_else(|_| Err(Failure::gone()));
                let mut response = self.forward_response(response).await?;
                response.body_mut().outlast(request);
                Ok(response)
            }
        }
    }

    /// Applies the fate of the receiver's response, and returns what the caller gets.
    async fn forward_response(&self, response: UpstreamResult) -> ProxyResult {
        let (parts, body) = match response {
            Ok(response) => response.into_parts(),
            Err(failure) => return failure_response(failure, self.link.to),
        };
        if parts.status != StatusCode::OK {
            // This is an error page of an HTTP server, and has no gRPC messages.
            return Ok(Response::from_parts(
                parts,
                OutgoingBody::untouched(body, &self.caller.connection),
            ));
        }
        // Find out whether the response is a single message or a stream.
        let mut reader = self.reader(body);
        let start = match self.kind {
            CallKind::Unary => reader.read_start(None).await,
            CallKind::Unknown => {
                let max_wait = self.stream_detection_wait(Direction::Response);
                reader.read_start(Some(max_wait)).await
            }
            // A stream between nodes is answered only by a final status, which does not count as a message.
            CallKind::Peer => {
                return Ok(Response::from_parts(
                    parts,
                    reader.untouched(&self.caller.connection),
                ));
            }
        };
        let (message, trailers) = match start {
            // RESOURCE_EXHAUSTED would tell the caller that its write was not carried out, but it may have been.
            Err(StreamError::Refused(refused)) if !self.method.is_read() => {
                let message = format!("netfuzz: the response was not passed on: {refused}");
                return Ok(status(Code::Unavailable, message).into_http());
            }
            Err(error) => return Err(error),
            Ok(BodyStart::Whole { message, trailers }) => (message, trailers),
            Ok(BodyStart::Begun(messages)) => {
                let (pump, outbox) = self.pump(Direction::Response, None);
                tokio::spawn(pump.run(reader, messages));
                let body = OutgoingBody::streamed(outbox);
                return Ok(Response::from_parts(parts, body));
            }
        };
        // A bare status, without a message, is delayed and lost like any other response.
        let mut message = message.unwrap_or_else(Message::empty);
        let k = self.numbering(Direction::Response).next();
        let (fate, reporter) = self.decide(Direction::Response, k, &mut message).await;
        if !is_delivered(&fate) {
            // Dropping the reporter records the fate now, and not only when the call ends.
            drop(reporter);
            return Box::pin(self.fail_call(&fate)).await;
        }
        // A call has only one response, so further copies are dropped.
        let copy = &fate.copies[0];
        if !copy.delay.is_zero() {
            let hold = Hold::new(self.link, k, &message, fate.touched_by).lasting(copy.delay);
            let mut lane = self.method.lane(Direction::Response).clone();
            Box::pin(hold.elapse(self.link, &mut lane)).await;
        }
        reporter.delivered(timer::now());
        let frame = corrupted(message.frame.keep(), copy.corruption);
        let frame = if frame.is_empty() { None } else { Some(frame) };
        let body = OutgoingBody::Whole { frame, trailers };
        Ok(Response::from_parts(parts, body))
    }

    /// Decides the fate of a request or response that is a single message, and has the number `k`.
    async fn decide(
        &self,
        direction: Direction,
        k: u64,
        message: &mut Message,
    ) -> (Fate, FateReporter) {
        let injector = &self.link.injector;
        let decision = injector.decide_message(&mut self.method.lane(direction), k, message);
        if decision.0.verdict() != DeliveryOutcome::Lost {
            return decision;
        }
        let mut lane = self.method.lane(direction).clone();
        Box::pin(resend(
            self.link,
            &self.caller.crossing,
            &mut lane,
            k,
            message,
            decision,
        ))
        .await
    }

    /// Creates the pump for a request or response that is a stream, and its outbox.
    fn pump(
        &self,
        direction: Direction,
        interrupt: Option<oneshot::Sender<Interruption>>,
    ) -> (Pump, Arc<Outbox>) {
        let lane = self.link.lane(&self.method, direction);
        let numbering = self.numbering(direction);
        Pump::new(
            self.link,
            &self.caller.crossing,
            self.kind,
            lane,
            numbering,
            interrupt,
        )
    }

    /// Returns how long the proxy waits for the next message or the end of a body. If neither comes, it treats the call as a stream.
    fn stream_detection_wait(&self, direction: Direction) -> Duration {
        let is_calm = || {
            (self.link.injector)
                .with_lane(&mut self.method.lane(direction), |network, id, epoch| {
                    network.is_calm(timer::now().saturating_sub(epoch), id)
                })
        };
        // If the method is known to stream, or no rule is in force, waiting would only delay the first message.
        if self.method.has_streamed(direction) || is_calm() {
            Duration::ZERO
        } else {
            STREAM_DETECTION_WAIT
        }
    }

    /// Creates a reader for the messages of a request or response, within the memory limits of the caller's connection.
    fn reader(&self, body: RecvStream) -> MessageReader {
        MessageReader::new(
            body,
            &self.caller.connection,
            self.link.injector.limits.message_bytes,
        )
    }

    /// Returns the source of sequence numbers for one direction of this call. If the caller gave a number, both directions start from it.
    /// Otherwise the proxy counts the messages of the method in each direction.
    fn numbering(&self, direction: Direction) -> MessageNumbering {
        match self.first_number {
            Some(first) => MessageNumbering::Given(first),
            None => MessageNumbering::Counted(self.method.clone(), direction),
        }
    }

    /// Ends a call whose message is not delivered: with the injected status, or with a reset. If the message was lost, the call hangs first.
    async fn fail_call(&self, fate: &Fate) -> ProxyResult {
        match (fate.verdict(), &fate.answer) {
            (DeliveryOutcome::Answered, Some(answer)) => return Ok(status_response(answer)),
            // A lost message gives no sign, so the call hangs. Usually, the caller gives up before the reset.
            (DeliveryOutcome::Lost, _) => tokio::time::sleep(self.link.injector.limits.hang).await,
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

/// Returns `true` if at least one copy of the message reaches its receiver.
fn is_delivered(fate: &Fate) -> bool {
    !fate.ends_call() && !fate.copies.is_empty()
}

/// Returns what the caller gets if the receiver `to` cannot be reached, or has reset the call.
fn failure_response(failure: Failure, to: NodeId) -> ProxyResult {
    match failure {
        Failure::Unreachable(why) => Ok(unreached(format!(
            "{to} cannot be reached behind the fault proxy: {why}"
        ))
        .into_http()),
        Failure::Reset(reason) => Err(reason.into()),
    }
}

/// Returns a response that consists only of the status that a rule injected.
fn status_response(answer: &InjectedStatus) -> Response<OutgoingBody> {
    let code = i32::try_from(answer.code).map_or(Code::Unknown, Code::from_i32);
    status(code, answer.message.clone()).into_http()
}

/// How long the proxy waits for a body to end before it treats the body as a stream, if no call of the method has streamed so far.
const STREAM_DETECTION_WAIT: Duration = Duration::from_millis(20);
