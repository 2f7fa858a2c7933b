//! Records manual calls in the process of the fault proxy.
//!
//! No fault kills the proxy, so a call does not wait for the observer, and its latency is the one that the client sees.

use super::context_mark::unmark_context;
use super::record::{CallRecord, ValueForm};
use crate::Protocol;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::event::{Event, VantagePoint};
use tidemark_core::id::{Actor, NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_core::tap::CallTap;
use tidemark_replica::limits::Limits;
use tidemark_replica::request::{Reply, Request};
use tokio::sync::watch;
use tonic::Code;

/// What the fault proxy must know to record the calls to Tidemark's own nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecorderSettings {
    /// The limits of the nodes.
    pub limits: Limits,
    /// The front ends that its TCP links lead to.
    pub protocols: Vec<Protocol>,
    /// For a proxy that was started by hand, and so cannot know the lives of nodes: its own life, which names its operations. Its times
    /// count from 0 on CLOCK_MONOTONIC.
    pub own_life: Option<u32>,
}

/// Names and records the manual calls that pass the fault proxy. An operation is named after the node that was asked.
pub struct ProxyRecorder {
    pub(in crate::api) settings: RecorderSettings,
    note: Box<dyn Fn(Event) + Send + Sync>,
    epoch_ns: AtomicU64,
    /// Each node's life, and how many operations of that life were named.
    names: Mutex<BTreeMap<NodeId, (u32, u32)>>,
    /// Every open call has a receiver.
    open: watch::Sender<()>,
}

/// A call that is recorded when this is dropped. Unless it has learned otherwise, the connection to the node has failed.
pub(super) struct OpenCall {
    pub(super) record: CallRecord,
    method: Method,
    recorder: Arc<ProxyRecorder>,
    _open: watch::Receiver<()>,
}

impl ProxyRecorder {
    /// How many numbers of each life the nodes of a run leave to its proxy.
    pub const RESERVED: u32 = 1_000_000_000;

    /// Creates a recorder that passes its events to `note`, which must not block.
    pub fn new(settings: RecorderSettings, note: impl Fn(Event) + Send + Sync + 'static) -> Self {
        Self {
            settings,
            note: Box::new(note),
            epoch_ns: AtomicU64::new(0),
            names: Mutex::default(),
            open: watch::Sender::default(),
        }
    }

    /// Waits until every call that has begun is recorded.
    pub async fn drain(&self) {
        self.open.closed().await;
    }

    pub(in crate::api) fn set_epoch(&self, epoch_ns: u64) {
        if self.settings.own_life.is_none() {
            self.epoch_ns.store(epoch_ns, Ordering::Relaxed);
        }
    }

    pub(in crate::api) fn begin_life(&self, node: NodeId) {
        if self.settings.own_life.is_none() {
            let mut names = self.names();
            let (life, named) = names.entry(node).or_default();
            (*life, *named) = (*life + 1, 0);
        }
    }

    /// Begins a call whose request is message `k` from a client.
    pub(in crate::api) fn begin_grpc(
        self: &Arc<Self>,
        (from, to): (NodeId, NodeId),
        k: u64,
        request: Request,
    ) -> Box<dyn CallTap> {
        let call = self.begin(to, request, ValueForm::Raw);
        let (operation, method) = (call.operation(), call.method);
        (self.note)(Event::Sent {
            at: call.record.operation.invoked,
            operation,
            from,
            to,
            method,
            k,
        });
        Box::new(call)
    }

    pub(super) fn begin(
        self: &Arc<Self>,
        node: NodeId,
        mut request: Request,
        form: ValueForm,
    ) -> OpenCall {
        request.operation = self.name(node);
        let mut record =
            CallRecord::begin(&mut request, node, self.now(), form, &self.settings.limits);
        record.on_error(Code::Unavailable);
        record.invoked().into_iter().for_each(&self.note);
        OpenCall {
            record,
            method: request.method(),
            recorder: Arc::clone(self),
            _open: self.open.subscribe(),
        }
    }

    fn name(&self, node: NodeId) -> OperationId {
        let first = self
            .settings
            .own_life
            .map_or((1, 0), |life| (life, LEFT_TO_NODES));
        let mut names = self.names();
        let (life, named) = names.entry(node).or_insert(first);
        *named += 1;
        OperationId::by_hand(Actor::new(node, *life, 1), *named)
    }

    fn now(&self) -> Duration {
        Clock::since(self.epoch_ns.load(Ordering::Relaxed)).elapsed()
    }

    fn names(&self) -> MutexGuard<'_, BTreeMap<NodeId, (u32, u32)>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CallTap for OpenCall {
    fn operation(&self) -> OperationId {
        self.record.operation.id
    }

    fn end(mut self: Box<Self>, result: Result<Bytes, Code>) {
        let decode = |reply| Reply::decode(self.method, reply).map_err(|_| Code::Internal);
        match result.and_then(decode) {
            Ok(mut reply) => {
                if let Some(answer) = reply.answer_mut() {
                    unmark_context(&mut answer.context);
                }
                self.record.on_reply(&reply);
            }
            Err(code) => self.record.on_error(code),
        }
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        let operation = self.record.end(self.recorder.now(), VantagePoint::Proxy);
        (self.recorder.note)(Event::Returned(Box::new(operation)));
    }
}

/// A proxy and a node that are started by hand in the same second have the same life, so they share its 2^24 numbers.
const LEFT_TO_NODES: u32 = 10_000_000;
