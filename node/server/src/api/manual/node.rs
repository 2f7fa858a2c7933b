//! Records the manual calls that no proxy records.
//!
//! The node's times replace the client's. An operation begins after its request arrives and ends before its answer leaves, so the
//! interval is narrower than the client's, and staleness is judged at the node.
//!
//! A node may be killed at any moment, losing its buffered events. A write therefore waits until its start event would survive a crash, and
//! an answer waits likewise for the return event. The history then includes everything that a client or another node has seen. If the
//! observer is unavailable, operations wait for [`RECORDING_TIMEOUT`] and then continue.

use super::context_mark::{mark, mark_reply};
use super::record::{CallRecord, ValueForm};
use crate::Reporter;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tidemark_core::event::{Event, VantagePoint};
use tidemark_core::id::{Actor, OperationId};
use tidemark_replica::limits::Limits;
use tidemark_replica::request::{Answer, Reply, Request, RequestKind, ScanPage};
use tokio::time::timeout;

/// Assigns ids to one node's manual operations and records them.
pub(in crate::api) struct NodeRecorder {
    reporter: Reporter,
    /// This node and its current life (incarnation). The ids of the operations that it records are built from both.
    life: Actor,
    limits: Limits,
    /// The number of the latest operation that got an id.
    last_number: AtomicU32,
}

impl NodeRecorder {
    /// Creates the recorder for one life (incarnation) of a node. The first `reserved` operation numbers are left to the fault proxy.
    pub(in crate::api) fn new(
        reporter: Reporter,
        life: u32,
        reserved: u32,
        limits: Limits,
    ) -> Self {
        Self {
            life: Actor::new(reporter.id, life, 1),
            reporter,
            limits,
            last_number: AtomicU32::new(reserved),
        }
    }

    /// True if the node's events are being recorded.
    pub(in crate::api) fn is_recording(&self) -> bool {
        self.reporter.note.is_some()
    }

    /// Assigns an operation id to the request, and records its start.
    pub(in crate::api) async fn begin(&self, request: &mut Request, form: ValueForm) -> CallRecord {
        request.operation = self.next_operation();
        let now = self.reporter.clock.elapsed();
        let record = CallRecord::begin(request, self.reporter.id, now, form, &self.limits);
        if let Some(invoked) = record.invoked() {
            self.settle(invoked).await;
        }
        record
    }

    /// Records an operation's outcome, and marks the reply's context with the operation's id.
    pub(in crate::api) async fn end(&self, mut record: CallRecord, reply: &mut Reply) {
        record.on_reply(reply);
        let operation = record.end(self.reporter.clock.elapsed(), VantagePoint::Node);
        mark_reply(reply, operation.id);
        self.settle(Event::Returned(Box::new(operation))).await;
    }

    /// The time since the run's epoch.
    pub(in crate::api) fn now(&self) -> Duration {
        self.reporter.clock.elapsed()
    }

    /// Records a scan's page as one read for each key that has a context, and marks these contexts. The history can then tell what a write
    /// with such a context supersedes.
    pub(in crate::api) async fn record_scan(&self, began: Duration, page: &mut ScanPage) {
        let returned = self.now();
        let mut reads = Vec::new();
        for entry in &mut page.entries {
            if entry.answer.context.is_empty() {
                continue;
            }
            let mut read = Request {
                operation: self.next_operation(),
                key: entry.key.clone(),
                timeout: None,
                may_repeat: false,
                call: RequestKind::Get {
                    needs: Default::default(),
                },
                options: Default::default(),
            };
            let mut record = CallRecord::begin(
                &mut read,
                self.reporter.id,
                began,
                ValueForm::Raw,
                &self.limits,
            );
            record.on_reply(&Reply::Got(Answer {
                answered: page.answered.clone(),
                coordinator: Some(self.reporter.id),
                ..entry.answer.clone()
            }));
            mark(&mut entry.answer.context, read.operation);
            reads.push(Event::Returned(Box::new(
                record.end(returned, VantagePoint::Node),
            )));
        }
        // Events are written in order, so waiting for the last is enough.
        if let Some(last) = reads.pop() {
            for read in reads {
                self.reporter.note(read);
            }
            self.settle(last).await;
        }
    }

    /// The id for the next manual operation. It uses the same scheme as the replica does for requests without an id.
    fn next_operation(&self) -> OperationId {
        let number = 1 + self.last_number.fetch_add(1, Ordering::Relaxed);
        OperationId::by_hand(self.life, number)
    }

    /// Records an event and waits until it would survive a crash of this process.
    async fn settle(&self, event: Event) {
        if let Some(sink) = &self.reporter.note {
            // The store works without an observer: if the node dies meanwhile, the history has a gap.
            let _ = timeout(RECORDING_TIMEOUT, sink.settle(event)).await;
        }
    }
}

/// How long an operation waits for an event to be recorded. Long enough for a crashed observer to restart.
const RECORDING_TIMEOUT: Duration = Duration::from_millis(500);
