//! The entry points for clients and peers, and the request handling that all client services share.

mod clients;
mod feed;
pub(super) mod front;
pub(super) mod grpc;
mod http2;
mod key;
mod manual;
mod messages;
pub(super) mod peer;
pub(super) mod redis;
pub(super) mod rest;
mod sizes;
mod tap;

pub use manual::{ProxyRecorder, RecorderSettings};

use super::Reporter;
use super::driver::Inbox;
use manual::{NodeRecorder, ValueForm};
use std::sync::Arc;
use tidemark_core::connection::CallPermit;
use tidemark_core::id::OperationId;
use tidemark_core::message::Method;
use tidemark_core::tap::OPERATION_HEADER;
use tidemark_core::wire::RollReply;
use tidemark_replica::limits::Limits;
use tidemark_replica::membership_order::MembershipOrder;
use tidemark_replica::request::{Refusal, Reply, Request, StatusCode};
use tokio::runtime::Handle;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock, oneshot};
use tonic::codegen::http::HeaderMap;

/// Admits client requests until it is closed.
#[derive(Clone)]
pub(super) struct RequestGate {
    inbox: Inbox,
    by_hand: Arc<NodeRecorder>,
    /// Requests in flight hold read locks. A pending write lock keeps new requests out.
    gate: Arc<RwLock<()>>,
}

impl RequestGate {
    pub(super) fn new(
        inbox: Inbox,
        reporter: Reporter,
        life: u32,
        reserved: u32,
        limits: Limits,
    ) -> Self {
        Self {
            inbox,
            by_hand: Arc::new(NodeRecorder::new(reporter, life, reserved, limits)),
            gate: Arc::default(),
        }
    }

    /// Sends a request to the node and waits for the reply. A request without an operation id is a manual one: if events are being
    /// recorded, it gets its id and is recorded here.
    async fn ask(&self, mut request: Request, form: ValueForm, room: Option<CallPermit>) -> Reply {
        if is_manual_scan(&request) && self.by_hand.is_heard() {
            let began = self.by_hand.now();
            let mut reply = self.pass(request, room).await;
            if let Reply::Scanned(page) = &mut reply {
                self.by_hand.record_scan(began, page).await;
            }
            return reply;
        }
        if !is_manual(&request) {
            // A client that names its own operations may still have a context from a recorded one.
            manual::unmark(&mut request);
            return self.pass(request, room).await;
        }
        if !self.by_hand.is_heard() {
            manual::unmark(&mut request);
            return self.pass(request, room).await;
        }
        let reception = self.clone();
        // A separate task, so that the outcome is recorded even if the caller cancels.
        let asked = tokio::spawn(async move {
            let record = reception.by_hand.begin(&mut request, form).await;
            let mut reply = reception.pass(request, room).await;
            reception.by_hand.end(record, &mut reply).await;
            reply
        });
        asked.await.unwrap_or_else(|_| unavailable(STOPPED))
    }

    /// Like `ask`, for a manual call that the proxy records as this operation.
    async fn ask_as(
        &self,
        operation: OperationId,
        mut request: Request,
        room: Option<CallPermit>,
    ) -> Reply {
        request.operation = operation;
        manual::unmark(&mut request);
        let mut reply = self.pass(request, room).await;
        manual::mark_reply(&mut reply, operation);
        reply
    }

    async fn pass(&self, request: Request, room: Option<CallPermit>) -> Reply {
        let Ok(_inside) = self.gate.try_read() else {
            return unavailable(SHUTTING_DOWN);
        };
        match self.inbox.ask(request) {
            Ok(reply) => PendingCall { reply, room }.reply().await,
            Err(refusal) => Reply::Refused(refusal),
        }
    }

    /// Asks the node for the member list, or for a membership change.
    async fn request_members(
        &self,
        order: Option<MembershipOrder>,
    ) -> Result<Box<RollReply>, Refusal> {
        let Ok(_inside) = self.gate.try_read() else {
            return Err(Refusal::new(StatusCode::Unavailable, SHUTTING_DOWN));
        };
        let told = self.inbox.request_members(order)?.await;
        told.unwrap_or_else(|_| Err(Refusal::new(StatusCode::Unavailable, STOPPED)))
    }

    /// Stops admitting requests and waits for those in flight. The reception stays closed while the guard lives.
    pub(super) async fn close(&self) -> OwnedRwLockWriteGuard<()> {
        Arc::clone(&self.gate).write_owned().await
    }
}

/// A request in progress. If the caller cancels, the work continues, so its memory stays reserved.
struct PendingCall {
    reply: oneshot::Receiver<Reply>,
    room: Option<CallPermit>,
}

impl PendingCall {
    async fn reply(mut self) -> Reply {
        let reply = (&mut self.reply).await;
        self.room = None;
        reply.unwrap_or_else(|_| unavailable(STOPPED))
    }
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        if let Some(room) = self.room.take()
            && let Ok(runtime) = Handle::try_current()
        {
            let reply = std::mem::replace(&mut self.reply, oneshot::channel().1);
            runtime.spawn(async move {
                let _ = reply.await;
                drop(room);
            });
        }
    }
}

/// Whether the testbed has to name and record a request.
fn is_manual(request: &Request) -> bool {
    request.operation.is_none() && !matches!(request.method(), Method::Changes | Method::Scan)
}

/// Whether the request is a scan that no client of the run made. Its keys are known only from its reply, so the node records it, not the proxy.
fn is_manual_scan(request: &Request) -> bool {
    request.operation.is_none() && request.method() == Method::Scan
}

/// The id of a call that the proxy records.
fn named_by_proxy(headers: &HeaderMap) -> Option<OperationId> {
    let bits = headers.get(OPERATION_HEADER)?.to_str().ok()?.parse().ok()?;
    Some(OperationId::from_bits(bits)).filter(|id| id.is_known() && !id.is_none())
}

fn unavailable(message: &'static str) -> Reply {
    let refusal = Refusal::new(StatusCode::Unavailable, message);
    Reply::Refused(refusal)
}

const SHUTTING_DOWN: &str = "the node is shutting down";
const STOPPED: &str = "the node stopped before it could reply";
