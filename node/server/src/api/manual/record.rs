//! Builds the history's record of a manual call from its request and its reply.

use super::context_mark::unmark;
use bytes::Bytes;
use std::time::Duration;
use tidemark_core::event::{
    Event, ManualCall, Operation, OperationKind, Outcome, Purpose, RecordedValue, VantagePoint,
};
use tidemark_core::id::NodeId;
use tidemark_core::status::CODE_NAMES;
use tidemark_core::time::Timestamp;
use tidemark_replica::datatype::{self, Value};
use tidemark_replica::limits::Limits;
use tidemark_replica::request::{Reply, Request, RequestKind, Update};
use tonic::Code;

/// The record of a call that has begun.
pub(in crate::api) struct CallRecord {
    pub(super) operation: Operation,
    pub(super) values: Vec<RecordedValue>,
    form: ValueForm,
    limit_bytes: u32,
    /// Whether it is a delete whose context is present but empty, so that it supersedes nothing.
    deletes_nothing: bool,
}

/// How a client sees values.
#[derive(Clone, Copy)]
pub(in crate::api) enum ValueForm {
    /// As they are stored, through gRPC.
    Raw,
    /// Without their data type and expiry, through a front end. Collections are not recorded.
    Plain,
}

impl CallRecord {
    /// Begins the record of a request that has its id, and removes the mark from its context.
    pub(in crate::api) fn begin(
        request: &mut Request,
        asked: NodeId,
        now: Duration,
        form: ValueForm,
        limits: &Limits,
    ) -> Self {
        let source = unmark(request);
        let ((kind, context_from), values) = match &request.call {
            RequestKind::Get { .. }
            | RequestKind::Probe
            | RequestKind::Changes { .. }
            | RequestKind::Scan(_)
            | RequestKind::Watch(_) => ((OperationKind::Get, None), Vec::new()),
            RequestKind::Put { value, .. } => {
                ((OperationKind::Put, source), form.of(vec![value.clone()]))
            }
            RequestKind::Delete { .. } => ((OperationKind::Delete, source), Vec::new()),
            RequestKind::Update { update, .. } => (
                update.recorded_as(request.operation),
                Vec::from_iter(assigned(update)),
            ),
        };
        // A key beyond the limit is refused, however long it is.
        let key = &request.key[..request.key.len().min(limits.key_bytes as usize + 1)];
        let mut record = Self {
            operation: Operation {
                id: request.operation,
                purpose: Purpose::Load,
                kind,
                key: Bytes::copy_from_slice(key),
                intended: now,
                invoked: now,
                returned: now,
                outcome: Outcome::Unknown,
                status: "OK".into(),
                asked,
                coordinator: None,
                answered: Vec::new(),
                versions: Vec::new(),
                context_from,
                clock: Vec::new(),
                context_bytes: 0,
                value_bytes: 0,
                attempts: 1,
                count: None,
                manual: None,
            },
            values: Vec::new(),
            form,
            limit_bytes: limits.recorded_value_bytes,
            deletes_nothing: matches!(
                &request.call,
                RequestKind::Delete { context: Some(context), .. } if context.is_empty()
            ),
        };
        record.set_values(&values);
        record
    }

    /// The event for the start of a write.
    pub(super) fn invoked(&self) -> Option<Event> {
        let is_write = self.operation.kind != OperationKind::Get;
        is_write.then(|| Event::Invoked(Box::new(self.operation.invocation())))
    }

    /// Takes in a reply whose context has no mark.
    pub(in crate::api) fn on_reply(&mut self, reply: &Reply) {
        let operation = &mut self.operation;
        match reply {
            Reply::Got(answer) | Reply::Written(answer) => {
                (operation.outcome, operation.status) = (Outcome::Ok, answer.status().into());
                operation.coordinator = answer.coordinator;
                operation.answered = answer.answered.clone();
                let versions = answer.versions.iter();
                operation.versions = versions.clone().map(|version| version.operation).collect();
                operation.versions.extend(&answer.lapsed);
                operation.versions.extend(&answer.covered_writes);
                // An empty context has no source, so the row would look like that of a delete that removes whatever it finds.
                if self.deletes_nothing {
                    operation.versions = vec![operation.id];
                }
                operation.clock = answer.clock.clone();
                operation.context_bytes = length(answer.context.len());
                if operation.kind == OperationKind::Get {
                    self.set_values(
                        &self
                            .form
                            .of(versions.clone().map(|it| it.value.clone()).collect()),
                    );
                    self.operation.value_bytes = length(versions.map(|it| it.value.len()).sum());
                }
            }
            Reply::Updated(updated) => updated.record(operation),
            Reply::Changes(_) | Reply::Scanned(_) | Reply::Watched(_) => {
                operation.outcome = Outcome::Ok
            }
            Reply::Refused(refusal) => self.on_error(Code::from_i32(refusal.code as i32)),
        }
    }

    /// Takes in the status of a call without a reply.
    pub(super) fn on_error(&mut self, code: Code) {
        let had_no_effect =
            self.operation.kind == OperationKind::Get || WITHOUT_EFFECT.contains(&code);
        self.operation.outcome = if had_no_effect {
            Outcome::Failed
        } else {
            Outcome::Unknown
        };
        self.operation.status = CODE_NAMES[code as usize].into();
    }

    /// Sets the value of a write from its first bytes. It had `bytes` so far, and more will follow unless it `is_whole`.
    pub(in crate::api) fn set_value(&mut self, start: &[u8], bytes: usize, is_whole: bool) {
        self.set_values(&[Bytes::copy_from_slice(start)]);
        self.operation.value_bytes = length(bytes);
        for value in &mut self.values {
            value.is_cut = !is_whole || bytes > value.bytes.len();
        }
    }

    /// The operation, if it returns now.
    pub(in crate::api) fn end(&self, now: Duration, timed_by: VantagePoint) -> Operation {
        let values = self.values.clone();
        Operation {
            returned: now,
            manual: Some(Box::new(ManualCall { timed_by, values })),
            ..self.operation.clone()
        }
    }

    fn set_values(&mut self, values: &[Bytes]) {
        self.operation.value_bytes = length(values.iter().map(Bytes::len).sum());
        self.values = RecordedValue::list(values, self.limit_bytes);
    }
}

impl ValueForm {
    fn of(self, stored: Vec<Bytes>) -> Vec<Bytes> {
        let string = |value| match value {
            Value::String(string) => Some(string),
            Value::Set(_) | Value::Map(_) | Value::List(_) => None,
        };
        match self {
            Self::Raw => stored,
            // The coordinator has already dropped expired values.
            Self::Plain => (datatype::read(&stored, Timestamp(0)).into_iter())
                .filter_map(|held| string(held.value))
                .collect(),
        }
    }
}

/// The value that an update gives its key, if that does not depend on the old one.
fn assigned(update: &Update) -> Option<Bytes> {
    match update {
        Update::Put(put) | Update::Swap(put) => Some(put.value.clone()),
        Update::Register(value) => Some(value.clone()),
        _ => None,
    }
}

fn length(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

/// The statuses with which a node says that it has written nothing.
const WITHOUT_EFFECT: [Code; 5] = [
    Code::InvalidArgument,
    Code::ResourceExhausted,
    Code::FailedPrecondition,
    Code::Unimplemented,
    Code::DataLoss,
];
