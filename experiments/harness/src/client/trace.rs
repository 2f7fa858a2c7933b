//! How clients replay a trace. Only its next row is planned.

use super::pending_operation::{LastRead, OperationStart, PendingOperation};
use super::{ClientAction, Clients, ScheduledTask};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::OperationKind;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_plan::Plan;
use tidemark_plan::workload::trace::{ManualRequest, Trace, TraceOperation, TraceScan};
use tidemark_replica::request::{
    ReadQuorumOptions, RequestKind, ReturnSiblings, WriteQuorumOptions,
};

pub(super) struct TraceReplay {
    pub(super) scan: Arc<TraceScan>,
    operations: Box<dyn Iterator<Item = TraceOperation> + Send>,
    coordinators: Vec<NodeId>,
    /// For operations that were made by hand: what was recorded of each one in flight, and the answers by recorded name.
    recorded_as: BTreeMap<OperationId, ManualRequest>,
    answers: BTreeMap<OperationId, LastRead>,
}

impl TraceReplay {
    pub(super) fn new(trace: &Trace, plan: &Plan) -> anyhow::Result<Self> {
        Ok(Self {
            scan: trace.scan()?,
            operations: Box::new(trace.replay(plan.warmup.0, plan.time_scale)),
            coordinators: plan.coordinators(),
            recorded_as: BTreeMap::new(),
            answers: BTreeMap::new(),
        })
    }

    pub(super) fn remember(&mut self, answer: &LastRead) {
        self.answers.extend(
            self.recorded_as
                .remove(&answer.from)
                .map(|it| (it.id, answer.clone())),
        );
    }
}

impl Clients {
    pub(super) fn plan_trace(&mut self) {
        if let Some(next) = self.trace.as_mut().and_then(|it| it.operations.next()) {
            self.plan(next.at, ScheduledTask::TraceRow(Box::new(next)));
        }
    }

    /// Whether an operation is still under way that had ended when a person began this one.
    fn must_wait(&self, next: ManualRequest) -> bool {
        let waiting = self.tasks.values().filter_map(|task| match task {
            ScheduledTask::Retry(flight) | ScheduledTask::Conclude(flight, _) => Some(flight),
            _ => None,
        });
        let mut open = self
            .flights
            .values()
            .chain(waiting)
            .filter_map(|it| self.trace.as_ref()?.recorded_as.get(&it.operation.id));
        open.any(|it| it.span_ns[1] <= next.span_ns[0])
    }

    pub(super) fn replay(
        &mut self,
        now: Duration,
        TraceOperation { at, client, row }: TraceOperation,
        actions: &mut Vec<ClientAction>,
    ) {
        if row.by_hand.is_some_and(|it| self.must_wait(it)) {
            return self.plan(
                now + POLL,
                ScheduledTask::TraceRow(Box::new(TraceOperation { at, client, row })),
            );
        }
        self.plan_trace();
        let named = client
            .map(|index| NodeId::client(1 + (index % usize::from(self.options.count)) as u16));
        let client = named.unwrap_or_else(|| self.random_client());
        let is_initial = self
            .trace
            .as_ref()
            .and_then(|it| it.scan.keys.get(&row.key))
            .is_some_and(|it| it.is_initial);
        if !is_initial && self.begun.insert(row.key.clone()) {
            actions.push(self.placed(&row.key));
        }
        let start = OperationStart {
            value_bytes: row.value_bytes,
            ..self.beginning(now, at, client, row.key)
        };
        let Some((manual, trace)) = row.by_hand.zip(self.trace.as_mut()) else {
            return match row.kind {
                OperationKind::Get => self.get(start, actions),
                kind => self.update(start, kind, actions),
            };
        };
        trace.recorded_as.insert(start.id, manual);
        if manual.context_from == Some(manual.id) {
            return self.update(start, row.kind, actions);
        }
        let node = Some(manual.node).filter(|it| trace.coordinators.contains(it));
        let (seen, needs) = (
            manual
                .context_from
                .and_then(|it| trace.answers.get(&it))
                .cloned(),
            WriteQuorumOptions::default(),
        );
        let mut flight = match row.kind {
            OperationKind::Get => PendingOperation::get(start, ReadQuorumOptions::default()),
            OperationKind::Put => {
                PendingOperation::put(start, seen, row.value_bytes.unwrap_or(0), needs)
            }
            OperationKind::Delete => PendingOperation::delete(start, seen, needs),
        };
        if let RequestKind::Put { siblings, .. } = &mut flight.request.call
            && manual.saw_siblings
        {
            *siblings = ReturnSiblings::Returned;
        }
        self.begin(PendingOperation { node, ..flight }, actions);
    }
}

const POLL: Duration = Duration::from_millis(1);
