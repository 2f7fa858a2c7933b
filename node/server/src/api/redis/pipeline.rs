//! The requests that one Redis connection has in progress. They overlap only if the client cannot tell: a write waits for earlier
//! requests for its key, and a read waits for earlier writes.

use super::action::{ReplyBuilder, StoreRequest};
use super::frame::{Error, Frame};
use crate::api::front::{FrontEndHandle, PendingReply};
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::Arc;
use tidemark_core::event::Operation;
use xxhash_rust::xxh3::xxh3_64;

pub(super) struct Pipeline {
    front: Arc<FrontEndHandle>,
    /// The oldest comes first.
    running: VecDeque<PendingCommand>,
    /// The records for the proxy of the requests that have ended since the last reply.
    records: Vec<Operation>,
    /// The length of all values in `records`.
    recorded_bytes: usize,
}

struct PendingCommand {
    /// The hash of its key. A collision only makes a request wait.
    key: u64,
    pending: PendingReply,
    shape: ReplyBuilder,
}

impl Pipeline {
    pub(super) fn new(front: Arc<FrontEndHandle>) -> Self {
        let running = VecDeque::new();
        Self {
            front,
            running,
            records: Vec::new(),
            recorded_bytes: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// Whether the step may begin now.
    pub(super) fn admits(&self, step: &StoreRequest) -> bool {
        let key = xxh3_64(&step.request.key);
        let is_independent = |other: &PendingCommand| {
            other.key != key || other.shape.is_read() && step.shape.is_read()
        };
        self.running.len() < self.front.options.pipeline.max(1) as usize
            && self.running.iter().all(is_independent)
    }

    pub(super) fn begin(&mut self, StoreRequest { request, shape }: StoreRequest) {
        self.running.push_back(PendingCommand {
            key: xxh3_64(&request.key),
            pending: self.front.begin(request),
            shape,
        });
    }

    /// Waits for the oldest request, and returns its reply.
    pub(super) async fn next(&mut self) -> Option<Frame> {
        let PendingCommand { pending, shape, .. } = self.running.pop_front()?;
        let (reply, record) = pending.reply().await;
        if let Some(record) = record {
            self.keep_record(record);
        }
        Some(shape.frame(reply, &self.front))
    }

    /// Returns the records that belong to the next reply.
    pub(super) fn take_records(&mut self) -> Vec<Operation> {
        self.recorded_bytes = 0;
        std::mem::take(&mut self.records)
    }

    /// Truncates the record's values once its command has used up [`MOST_RECORDED_BYTES`].
    fn keep_record(&mut self, mut record: Operation) {
        for value in record.manual.iter_mut().flat_map(|call| &mut call.values) {
            let room = MOST_RECORDED_BYTES - self.recorded_bytes;
            if value.bytes.len() > room {
                // A copy, so that the longer buffer is freed.
                value.bytes = Bytes::copy_from_slice(&value.bytes[..room]);
                value.is_cut = true;
            }
            self.recorded_bytes += value.bytes.len();
        }
        self.records.push(record);
    }

    /// Runs the steps of one command in an empty pipeline, and returns their replies. It begins no more steps after an error.
    pub(super) async fn each(&mut self, steps: Vec<StoreRequest>) -> Result<Vec<Frame>, Error> {
        let (mut frames, mut bytes) = (Vec::new(), 0);
        let mut steps = steps.into_iter().peekable();
        let error = loop {
            while let Some(step) = steps.next_if(|step| self.admits(step)) {
                self.begin(step);
            }
            match self.next().await {
                None => return Ok(frames),
                Some(Frame::Error(error)) => break error,
                Some(frame) => {
                    bytes += frame.bytes();
                    frames.push(frame);
                }
            }
            if let Err(error) = fits(bytes, &self.front) {
                break error;
            }
        };
        while self.next().await.is_some() {}
        Err(error)
    }
}

/// Refuses a reply that is larger than what a connection may hold.
pub(super) fn fits(bytes: usize, front: &FrontEndHandle) -> Result<(), Error> {
    let most = front.limits.connections.bytes;
    if bytes <= most as usize {
        return Ok(());
    }
    Err(format!(
        "ERR the reply exceeds limits.connections.bytes, which is {most}; ask for less at once"
    )
    .into())
}

/// The most bytes of values that are recorded for one command. Its records go to the proxy before its reply does, and a command like
/// `EXISTS` can read far more than it returns.
const MOST_RECORDED_BYTES: usize = 1 << 20;
