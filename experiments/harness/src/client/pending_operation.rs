//! One operation in flight: its request, its result so far, and what follows it.

use super::value::{value_of, writer_of};
use bytes::Bytes;
use std::borrow::Cow;
use std::time::Duration;
use tidemark_core::event::{Operation, OperationKind, Outcome, Purpose};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_plan::workload::ConditionalWrite;
use tidemark_replica::request::{
    Answer, ReadQuorumOptions, Refusal, Request, RequestKind, RequestOptions, ReturnSiblings,
    Update, WriteQuorumOptions,
};
use xxhash_rust::xxh3::xxh3_64;

pub(super) struct PendingOperation {
    pub(super) operation: Operation,
    pub(super) request: Request,
    /// The tokens that its request has joined.
    pub(super) tokens: Vec<Bytes>,
    /// The token of its reply.
    pub(super) token: Bytes,
    pub(super) then: FollowUp,
    pub(super) value_bytes: Option<u64>,
    /// The node to ask; `None` to follow the route.
    pub(super) node: Option<NodeId>,
    /// The nodes for the retries that are still to come.
    pub(super) retry_at: Vec<NodeId>,
    pub(super) deadline: Duration,
    pub(super) sent: u32,
    /// How many of these attempts were failovers.
    pub(super) failovers: u32,
    /// For a scan: the reads that are recorded besides the first.
    pub(super) others: Vec<(OperationId, Bytes)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FollowUp {
    Nothing,
    /// A put or a delete, for which this read was made.
    Write(OperationKind),
    /// A change that is based on the value that this read returns.
    Change(ConditionalWrite),
    /// A read of the same key, this long after the write.
    Read(Duration),
}

#[derive(Clone)]
pub(super) struct LastRead {
    pub(super) context: Bytes,
    pub(super) from: OperationId,
    /// The string that was read, if a change may be based on it.
    pub(super) value: Option<Bytes>,
}

#[derive(Clone)]
pub(super) struct OperationStart {
    pub(super) id: OperationId,
    pub(super) key: Bytes,
    pub(super) purpose: Purpose,
    pub(super) intended: Duration,
    pub(super) invoked: Duration,
    pub(super) then: FollowUp,
    /// The size of the value to write, now or after this read; `None` to draw one.
    pub(super) value_bytes: Option<u64>,
}

impl OperationStart {
    /// The beginning of an operation that has no follow-up operation.
    pub(super) fn of(operation: &Operation) -> Self {
        Self {
            id: operation.id,
            key: operation.key.clone(),
            purpose: operation.purpose,
            intended: operation.intended,
            invoked: operation.invoked,
            then: FollowUp::Nothing,
            value_bytes: None,
        }
    }
}

impl PendingOperation {
    pub(super) fn get(beginning: OperationStart, needs: ReadQuorumOptions) -> Self {
        Self::new(beginning, OperationKind::Get, RequestKind::Get { needs })
    }

    /// A read of only what the asked node holds itself.
    pub(super) fn probe(beginning: OperationStart) -> Self {
        Self::new(beginning, OperationKind::Get, RequestKind::Probe)
    }

    /// A delete of the versions in `seen`; if `None`, of those that the coordinator finds.
    pub(super) fn delete(
        beginning: OperationStart,
        seen: Option<LastRead>,
        needs: WriteQuorumOptions,
    ) -> Self {
        let context_from = seen.as_ref().map(|seen| seen.from);
        let call = RequestKind::Delete {
            context: seen.map(|seen| seen.context),
            read_quorum: None,
            needs,
        };
        let mut flight = Self::new(beginning, OperationKind::Delete, call);
        flight.operation.context_from = context_from;
        flight
    }

    pub(super) fn put(
        beginning: OperationStart,
        seen: Option<LastRead>,
        value_bytes: u64,
        needs: WriteQuorumOptions,
    ) -> Self {
        let value = value_of(
            beginning.id,
            usize::try_from(value_bytes).unwrap_or(usize::MAX),
        );
        Self::put_value(beginning, seen, value, needs)
    }

    pub(super) fn put_value(
        beginning: OperationStart,
        seen: Option<LastRead>,
        value: Bytes,
        needs: WriteQuorumOptions,
    ) -> Self {
        let bytes = u32::try_from(value.len()).unwrap_or(u32::MAX);
        let context_from = seen.as_ref().map(|seen| seen.from);
        let call = RequestKind::Put {
            checksum: Some(xxh3_64(&value)),
            value,
            context: seen.map_or_else(Bytes::new, |seen| seen.context),
            needs,
            siblings: ReturnSiblings::Omitted,
        };
        let mut flight = Self::new(beginning, OperationKind::Put, call);
        flight.operation.context_from = context_from;
        flight.operation.value_bytes = bytes;
        flight
    }

    pub(super) fn update(
        beginning: OperationStart,
        update: Update,
        needs: WriteQuorumOptions,
    ) -> Self {
        let (kind, context_from) = update.recorded_as(beginning.id);
        let mut flight = Self::new(beginning, kind, RequestKind::Update { update, needs });
        flight.operation.context_from = context_from;
        flight
    }

    /// Whether sending the request again could apply it twice. Only the coordinator of an update recognizes its duplicates.
    pub(super) fn is_update(&self) -> bool {
        matches!(self.request.call, RequestKind::Update { .. })
    }

    /// All operations to record for this flight: `first`, and for a scan a copy of it for each other key.
    pub(super) fn operations(&self, first: Operation) -> Vec<Operation> {
        let other = |(id, key): &(OperationId, Bytes)| Operation {
            id: *id,
            key: key.clone(),
            ..first.clone()
        };
        let mut all: Vec<_> = self.others.iter().map(other).collect();
        all.insert(0, first);
        all
    }

    /// Records a refused attempt. If an earlier attempt of a write may have taken effect, the outcome stays unknown.
    pub(super) fn refused(&mut self, refusal: &Refusal) {
        let operation = &mut self.operation;
        let was_sent_before = operation.status != "OK";
        let may_have_happened = refusal.code.leaves_unknown()
            || was_sent_before && operation.outcome == Outcome::Unknown;
        operation.status = Cow::Borrowed(refusal.code.name());
        operation.outcome = if operation.kind != OperationKind::Get && may_have_happened {
            Outcome::Unknown
        } else {
            Outcome::Failed
        };
    }

    pub(super) fn abandoned(&self, now: Duration) -> Vec<Operation> {
        self.operations(Operation {
            outcome: Outcome::Unknown,
            status: Cow::Borrowed("CANCELLED"),
            returned: now,
            ..self.operation.clone()
        })
    }

    pub(super) fn new(beginning: OperationStart, kind: OperationKind, call: RequestKind) -> Self {
        let OperationStart {
            id,
            key,
            purpose,
            intended,
            invoked,
            then,
            value_bytes,
        } = beginning;
        Self {
            request: Request {
                operation: id,
                key: key.clone(),
                timeout: None,
                may_repeat: false,
                call,
                options: RequestOptions::default(),
            },
            tokens: Vec::new(),
            token: Bytes::new(),
            then,
            value_bytes,
            node: None,
            retry_at: Vec::new(),
            deadline: Duration::ZERO,
            sent: 0,
            failovers: 0,
            others: Vec::new(),
            operation: Operation {
                id,
                purpose,
                kind,
                key,
                intended,
                invoked,
                returned: invoked,
                outcome: Outcome::Unknown,
                status: Cow::Borrowed("OK"),
                asked: id.issuer(),
                coordinator: None,
                answered: Vec::new(),
                versions: Vec::new(),
                context_from: None,
                clock: Vec::new(),
                context_bytes: 0,
                value_bytes: 0,
                attempts: 0,
                count: None,
                manual: None,
            },
        }
    }
}

/// Completes an operation with its answer.
pub(super) fn succeeded(
    mut operation: Operation,
    now: Duration,
    answer: Answer,
) -> (Operation, LastRead) {
    operation.returned = now;
    operation.outcome = Outcome::Ok;
    operation.status = Cow::Borrowed(answer.status());
    operation.coordinator = answer.coordinator;
    operation.answered = answer.answered;
    operation.context_bytes = u32::try_from(answer.context.len()).unwrap_or(u32::MAX);
    operation.clock = answer.clock;
    if operation.kind == OperationKind::Get {
        let bytes = answer
            .versions
            .iter()
            .map(|version| version.value.len())
            .sum::<usize>();
        operation.value_bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let writers = answer
            .versions
            .iter()
            .map(|version| writer_of(&version.value).unwrap_or(version.operation));
        operation.versions = writers.chain(answer.lapsed).collect();
    } else {
        operation.versions = answer.covered_writes;
    }
    let seen = LastRead {
        context: answer.context,
        from: operation.id,
        value: None,
    };
    (operation, seen)
}

/// The write that should have followed a failed read. It counts as failed, though it was never sent.
pub(super) fn never_written(id: OperationId, kind: OperationKind, read: &Operation) -> Operation {
    Operation {
        id,
        purpose: Purpose::Load,
        kind,
        invoked: read.returned,
        outcome: Outcome::Failed,
        attempts: 0,
        count: None,
        ..read.clone()
    }
}
