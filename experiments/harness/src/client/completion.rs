//! What clients do when an attempt ends: record it, retry it, or start the operation that follows it.

use super::change::{chosen, updated};
use super::pending_operation::{
    FollowUp, OperationStart, PendingOperation, never_written, succeeded,
};
use super::value::total_of;
use super::{ClientAction, Clients, ScheduledTask, returned};
use std::time::Duration;
use tidemark_core::event::{Operation, OperationKind, Purpose};
use tidemark_plan::client::{ContextPolicy, SiblingReconciliation};
use tidemark_replica::request::{
    Answer, Refusal, Reply, RequestKind, ReturnSiblings, StatusCode, WriteQuorumOptions,
};

impl Clients {
    pub(super) fn conclude(
        &mut self,
        now: Duration,
        mut flight: Box<PendingOperation>,
        reply: Reply,
        actions: &mut Vec<ClientAction>,
    ) {
        // In a history, an operation that returns no later than its client begins another one was over first. This one was not, and
        // the other lacks its token.
        let (id, has_token) = (flight.operation.id, !flight.token.is_empty());
        if let Some((begun, later)) = self.session(id.issuer()).latest
            && (begun == now || begun > now && has_token)
            && later.sequence() > id.sequence()
        {
            let task = ScheduledTask::Conclude(flight, Box::new(reply));
            return self.plan(begun + Duration::from_nanos(1), task);
        }
        self.keep_token(&mut flight);
        if let Some(failover) = &mut self.router.failover {
            let (client, node) = (id.issuer(), flight.operation.asked);
            match &reply {
                Reply::Refused(it)
                    if it.code == StatusCode::Unavailable || now >= flight.deadline =>
                {
                    failover.on_unreachable(now, client, node)
                }
                _ => failover.on_answer(client, node),
            }
        }
        match reply {
            Reply::Got(answer) | Reply::Written(answer) => {
                self.succeed(now, *flight, answer, actions);
            }
            Reply::Updated(reply) => actions.push(returned(updated(now, *flight, &reply))),
            Reply::Scanned(page) => self.scanned(now, &flight, page, actions),
            Reply::Changes(_) | Reply::Watched(_) => {
                let refusal =
                    Refusal::new(StatusCode::Unavailable, "the reply is for another method");
                self.fail(now, flight, &refusal, actions);
            }
            Reply::Refused(refusal) => self.fail(now, flight, &refusal, actions),
        }
    }

    fn succeed(
        &mut self,
        now: Duration,
        flight: PendingOperation,
        answer: Answer,
        actions: &mut Vec<ClientAction>,
    ) {
        let (then, value_bytes) = (flight.then, flight.value_bytes);
        let is_total = flight.operation.kind == OperationKind::Get && self.workload.counts();
        let is_needed =
            is_total || matches!(then, FollowUp::Change(_)) || self.workload.script().is_some();
        let value = is_needed.then(|| chosen(&answer)).flatten();
        let wants_siblings = matches!(
            flight.request.call,
            RequestKind::Put {
                siblings: ReturnSiblings::Returned,
                ..
            }
        );
        let siblings = Vec::from_iter(
            answer
                .versions
                .iter()
                .filter(|_| wants_siblings)
                .map(|it| it.operation),
        );
        let (mut operation, mut seen) = succeeded(flight.operation, now, answer);
        operation.versions.extend(siblings);
        if is_total {
            operation.count = value.as_deref().map_or(Some(0), total_of);
        }
        seen.value = value;
        if let Some(trace) = &mut self.trace {
            trace.remember(&seen);
        }
        let (client, key) = (operation.id.issuer(), operation.key.clone());
        let intended = operation.intended;
        let has_siblings =
            operation.kind == OperationKind::Get && operation.versions.len() > 1 && !is_total;
        let is_remembered = self.options.update == ContextPolicy::Remembered
            || operation.purpose == Purpose::Preload && self.workload.lead() > Duration::ZERO
            || self.workload.script().is_some();
        let is_of_load = operation.purpose == Purpose::Load;
        let follow_up = is_of_load.then(|| self.workload.follow_up(operation.kind, &key));
        actions.push(returned(operation));
        match then {
            FollowUp::Write(kind) => {
                // The workload asked for the write, so its latency includes the read before it.
                let write = self.beginning(now, intended, client, key);
                self.write(
                    OperationStart {
                        value_bytes,
                        ..write
                    },
                    kind,
                    Some(seen),
                    actions,
                );
            }
            FollowUp::Change(change) => {
                let write = self.beginning(now, intended, client, key);
                let flight =
                    self.changing(write, change, Some(seen), WriteQuorumOptions::default());
                self.begin(flight, actions);
            }
            FollowUp::Read(wait) => self.plan(now + wait, ScheduledTask::ProbeRead { client, key }),
            FollowUp::Nothing
                if has_siblings && self.options.reconcile == SiblingReconciliation::WriteBack =>
            {
                let write = self.beginning(now, now, client, key);
                let purpose = Purpose::Reconcile;
                let needs = WriteQuorumOptions::default();
                self.put(
                    OperationStart { purpose, ..write },
                    Some(seen),
                    needs,
                    actions,
                );
            }
            FollowUp::Nothing if is_remembered => {
                self.session(client).seen.insert(key, seen);
            }
            FollowUp::Nothing => {}
        }
        if let Some(intent) = follow_up.flatten() {
            self.pursue((now, now), client, intent, actions);
        }
    }

    fn fail(
        &mut self,
        now: Duration,
        mut flight: Box<PendingOperation>,
        refusal: &Refusal,
        actions: &mut Vec<ClientAction>,
    ) {
        flight.refused(refusal);
        let is_passing = refusal.code.leaves_unknown() && !flight.is_update()
            || refusal.code == StatusCode::ResourceExhausted;
        let may_move = flight.node.is_none() && flight.failovers < self.failovers;
        if is_passing && may_move && refusal.code == StatusCode::Unavailable {
            flight.failovers += 1;
            return self.send(now, flight, actions);
        }
        if is_passing && flight.sent - flight.failovers <= self.options.retries {
            if !flight.retry_at.is_empty() {
                flight.node = Some(flight.retry_at.remove(0));
            }
            self.plan(now + self.options.backoff.0, ScheduledTask::Retry(flight));
            return;
        }
        let operation = Operation {
            returned: now,
            ..flight.operation.clone()
        };
        let kind = match flight.then {
            FollowUp::Write(kind) => Some(kind),
            FollowUp::Change(change) => Some(change.kind()),
            FollowUp::Read(_) | FollowUp::Nothing => None,
        };
        let never = kind.map(|kind| {
            let id = self.next_operation(operation.id.issuer());
            never_written(id, kind, &operation)
        });
        let operations = flight.operations(operation).into_iter();
        actions.extend(operations.chain(never).map(returned));
    }
}
