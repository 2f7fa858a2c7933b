//! Finds why an operation failed, by following its last attempt from the client to the replicas.
//!
//! A fault is blamed only if it touched the operation. The messages of a replicated log, and those of other stores, belong to no single
//! operation. There, the cause is only a likely one, which `inference` finds.

use super::attempt::{Attempt, Disturbance, Hop, Transit, is_reply};
use super::evidence::{Evidence, PARTITION};
use super::failure::{FailureCause, FailureReason, is_timeout};
use super::fate::MessageFate;
use super::inference::{OperationScope, StrayMessages, likely};
use super::layout::{ClusterLayout, link};
use super::machines::Period;
use crate::messages::InFlightMessages;
use tidemark_core::event::{
    DeliveryOutcome, Event, FaultSpan, MachineChange, MessageRecord, Operation, OperationKind,
};
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Method;
use tidemark_stats::lookup::ExpiringMap;

/// What is known of the operations in flight.
pub struct FailureEvidence {
    /// It is shown only machines, faults and placements.
    cluster: Evidence,
    messages: InFlightMessages,
    attempts: ExpiringMap<OperationId, Attempt>,
    strays: StrayMessages,
    /// Whether nodes report when they handle each other's messages.
    has_receipts: bool,
    /// The operations that failed at the latest instant. A history has what ended them, such as a reset, after them.
    latest: Vec<Operation>,
}

impl FailureEvidence {
    /// Starts empty, for a run whose times were stretched by `time_scale`.
    #[must_use]
    pub fn new(time_scale: f64, layout: ClusterLayout) -> Self {
        Self {
            cluster: Evidence::with_layout(time_scale, layout),
            messages: InFlightMessages::default(),
            attempts: ExpiringMap::default(),
            strays: StrayMessages::default(),
            has_receipts: false,
            latest: Vec::new(),
        }
    }

    /// Takes in the next event. Once time has moved on, returns the failures of the instant before, with their reasons.
    pub fn observe(&mut self, event: &Event) -> Vec<(OperationId, FailureReason)> {
        let message = self.messages.observe(event, self.cluster.memory);
        self.observe_of(event, message.operation)
    }

    /// The same for a caller that knows which operation a fate belongs to.
    pub(crate) fn observe_of(
        &mut self,
        event: &Event,
        of: Option<OperationId>,
    ) -> Vec<(OperationId, FailureReason)> {
        let mut failures = Vec::new();
        if self
            .latest
            .last()
            .is_some_and(|it| it.returned < event.at())
        {
            failures = self.pending();
            for operation in self.latest.drain(..) {
                self.attempts.remove(&operation.id);
            }
        }
        match event {
            Event::Sent {
                at,
                operation,
                from,
                to,
                method,
                ..
            } => {
                let message = Transit {
                    sent: *at,
                    from: *from,
                    to: *to,
                };
                self.on_sent(*operation, message, *method);
            }
            Event::Received {
                at,
                operation,
                from,
                to,
                method,
            } => {
                self.has_receipts = true;
                if Hop::of(*from, *method).is_some()
                    && let Some(attempt) = self.attempts.get_mut(operation)
                {
                    attempt.on_handled(*at, *from, *to);
                }
            }
            Event::Fate(record) if record.is_closing() => self.cluster.losses.observe(record),
            Event::Fate(record)
                if record.faulty || record.verdict != DeliveryOutcome::Delivered =>
            {
                self.on_disturbance(record, of)
            }
            Event::Fault(_) | Event::Machine { .. } => self.cluster.observe(event),
            Event::Placed { .. } if self.cluster.layout.replicas.is_none() => {
                self.cluster.observe(event)
            }
            Event::Upkeep(upkeep)
                if matches!(
                    upkeep.kind,
                    MaintenanceKind::RemovalBegan
                        | MaintenanceKind::Reshaped
                        | MaintenanceKind::MembersChanged
                ) =>
            {
                self.cluster.observe(event);
            }
            Event::Returned(operation) if operation.is_served() => {
                self.attempts.remove(&operation.id);
            }
            Event::Returned(operation) => self.latest.push((**operation).clone()),
            _ => {}
        }
        failures
    }

    fn on_sent(&mut self, operation: OperationId, message: Transit, method: Method) {
        if operation.is_none() {
            return;
        }
        let begins_attempt = match Hop::of(message.from, method) {
            Some(Hop::FromClient) => true,
            // A call to a front end has no message from its client.
            Some(Hop::ToCoordinator | Hop::ToReplica) => {
                !is_reply(method)
                    && message.from == operation.issuer()
                    && self.attempts.get(&operation).is_none()
            }
            None => false,
        };
        if begins_attempt {
            self.attempts.insert(
                message.sent,
                self.cluster.memory,
                operation,
                Attempt::default(),
            );
        }
        if let Some(attempt) = self.attempts.get_mut(&operation) {
            attempt.on_sent(message, method);
        }
    }

    fn on_disturbance(&mut self, record: &MessageRecord, of: Option<OperationId>) {
        self.cluster.losses.observe(record);
        let method = Method::named(&record.method);
        let hop = method.and_then(|method| Hop::of(record.from, method));
        let hop_by_sender = if record.from.role() == Role::Client {
            Hop::FromClient
        } else {
            Hop::ToReplica
        };
        let disturbance = Disturbance {
            at: record.at,
            from: record.from,
            to: record.to,
            hop: hop.unwrap_or(hop_by_sender),
            verdict: record.verdict,
            fate: MessageFate::of(record, &self.cluster.faults),
        };
        let Some(operation) = hop.and(of) else {
            return self.strays.add(disturbance, method);
        };
        if let Some(attempt) = self.attempts.get_mut(&operation) {
            attempt.disturbances.push(disturbance);
        }
    }

    /// The failures that [`Self::observe`] has not returned yet.
    #[must_use]
    pub fn pending(&self) -> Vec<(OperationId, FailureReason)> {
        let mut failures = Vec::new();
        // A write that was never sent fails with the read before it, and the reads of a scan fail together.
        let fail_together = |one: &Operation, next: &Operation| {
            one.id.issuer() == next.id.issuer()
                && self.attempts.get(&next.id).is_none()
                && (next.attempts == 0 || next.intended == one.intended)
        };
        for group in self.latest.chunk_by(fail_together) {
            let untraced = Attempt {
                is_scan: group
                    .get(1)
                    .is_some_and(|next| next.kind == OperationKind::Get),
                ..Attempt::default()
            };
            let attempt = self.attempts.get(&group[0].id).unwrap_or(&untraced);
            let reason = self.explain(&group[0], attempt);
            failures.extend(group.iter().map(|operation| (operation.id, reason.clone())));
        }
        failures
    }

    /// Follows the request from its client to the replicas. The operation's own events come first, then what else happened at that time.
    fn explain(&self, operation: &Operation, attempt: &Attempt) -> FailureReason {
        let period = (
            attempt.sent.unwrap_or(operation.invoked),
            operation.returned,
        );
        let scope = OperationScope::new(&self.cluster, operation, attempt, period);
        self.at_the_asked_node(operation, attempt, period)
            .or_else(|| self.behind_the_asked_node(operation, attempt, period))
            .or_else(|| self.inferred(operation, attempt, &scope, period))
            .unwrap_or_else(|| without_a_fault(operation, attempt, &scope))
    }

    /// What went wrong at the node that the client asked, or on the way to it.
    fn at_the_asked_node(
        &self,
        operation: &Operation,
        attempt: &Attempt,
        period: Period,
    ) -> Option<FailureReason> {
        let client = client_of(operation);
        let crashed = || {
            let fault = self.crashing(operation, &[operation.asked], period)?;
            Some(FailureReason::new(FailureCause::NodeDown, Some(fault)))
        };
        let is_update = operation.context_from == Some(operation.id);
        let is_refusal = REFUSALS.contains(&&*operation.status) || is_unfit(operation) && is_update;
        let stray = |is_lost| {
            let message = self.strays.between(client, operation.asked, is_lost);
            message
                .filter(|message| message.matters(period))
                .map(|message| self.likely_reason(message))
        };
        // Without any recorded messages, only the plan shows such a cut.
        let cut_off = || {
            let cut = self
                .cluster
                .cut_between(&[client], &[operation.asked], period)?;
            let is_hidden = attempt.sent.is_none() && !self.cluster.layout.records_faulty_messages;
            is_hidden.then(|| likely(FailureCause::NodeCutOff, Some(cut)))
        };
        self.stopped(operation.asked, Hop::FromClient, period)
            .or_else(|| self.on_hop(Hop::FromClient, attempt, period))
            .or_else(crashed)
            .or_else(|| is_refusal.then(|| FailureReason::new(FailureCause::Refused, None)))
            .or_else(|| stray(true))
            .or_else(|| stray(false).filter(|_| !is_unfit(operation)))
            .or_else(cut_off)
    }

    /// What the operation's own messages between nodes show.
    fn behind_the_asked_node(
        &self,
        operation: &Operation,
        attempt: &Attempt,
        period: Period,
    ) -> Option<FailureReason> {
        let is_timeout = is_timeout(operation);
        let is_queued = is_timeout && self.is_queued(attempt, period);
        let had_quorum = is_timeout && self.had_quorum_in_reach(operation, attempt, period);

        // A replica that was out of reach does not matter if enough others were only slow.
        let at_replicas = self
            .on_hop(Hop::ToReplica, attempt, period)
            .filter(|_| !(had_quorum && is_queued));
        let delayed = || {
            let mut messages = attempt.disturbances.iter();
            let message = messages
                .rfind(|message| is_timeout && !message.fate.is_lost() && message.matters(period));
            message.map(|message| self.reason(message))
        };
        at_replicas
            .or_else(|| self.on_hop(Hop::ToCoordinator, attempt, period))
            .or_else(delayed)
            .or_else(|| {
                (is_queued || had_quorum).then(|| FailureReason::new(FailureCause::TooSlow, None))
            })
    }

    /// The fault among the operation's nodes that is most likely to blame.
    fn inferred(
        &self,
        operation: &Operation,
        attempt: &Attempt,
        scope: &OperationScope<'_>,
        period: Period,
    ) -> Option<FailureReason> {
        // If replicas were asked, the messages that matter are the operation's own.
        let waits_for_strays = attempt.coordinator.is_none() && !is_unfit(operation);
        let stray = |is_lost| {
            let message = scope
                .stray(&self.strays, is_lost)
                .filter(|_| waits_for_strays);
            message.map(|message| self.likely_reason(message))
        };
        let crashed = || {
            let fault = self.crashing(operation, scope.nodes(), period)?;
            Some(likely(FailureCause::NoQuorum, Some(fault)))
        };
        scope
            .cut()
            .or_else(|| scope.stopped(scope.nodes().len().div_ceil(2)))
            .or_else(crashed)
            .or_else(|| stray(true))
            .or_else(|| stray(false))
            .or_else(|| scope.stopped(1))
    }

    /// Whether the attempt was waiting for a node to get round to a message that nothing had stopped, and such waits took much of its time.
    fn is_queued(&self, attempt: &Attempt, period: Period) -> bool {
        let (from, until) = period;
        let is_undisturbed = |message: &&Transit| {
            let mut missing = attempt.missing(until);
            !missing.any(|missing| link(missing.from, missing.to) == link(message.from, message.to))
                && self.cluster.is_in_reach(message.from, message.to, period)
        };
        let waiting = attempt.unhandled.iter().filter(is_undisturbed);
        let longest = waiting
            .map(|message| until.saturating_sub(message.sent))
            .max();
        let long = until.saturating_sub(from) / MOST_STEPS;
        self.has_receipts && longest.is_some_and(|wait| wait.max(attempt.longest_wait) >= long)
    }

    /// Whether the coordinator asked enough of the key's replicas that no fault kept from answering. False if that is not known.
    fn had_quorum_in_reach(
        &self,
        operation: &Operation,
        attempt: &Attempt,
        period: Period,
    ) -> bool {
        let quorums = self.cluster.layout.quorums.filter(|_| !attempt.is_scan);
        let needed = quorums.and_then(|quorums| quorums.needed_by(operation));
        let (Some(needed), Some(coordinator)) = (needed, attempt.coordinator) else {
            return false;
        };
        let is_in_reach = |replica: &NodeId| {
            let own_link = link(coordinator, *replica);
            let mut missing = attempt.missing(operation.returned);
            (*replica == coordinator || attempt.receivers.contains(replica))
                && !missing.any(|message| link(message.from, message.to) == own_link)
                && self.cluster.is_in_reach(coordinator, *replica, period)
        };
        let replicas = self.cluster.replicas_of(&operation.key).unwrap_or_default();
        replicas.into_iter().filter(is_in_reach).count() >= needed
    }

    /// What kept the requests or replies of one hop from arriving in time.
    fn on_hop(&self, hop: Hop, attempt: &Attempt, period: Period) -> Option<FailureReason> {
        let awaited = attempt.awaited.iter().filter(|(_, its)| *its == hop);
        let stopped = awaited.filter_map(|(node, _)| self.stopped(*node, hop, period));
        let missing = attempt.missing(period.1).filter(|message| {
            message.hop == hop && self.stopped(message.to, hop, period).is_none()
        });
        let reasons = stopped.chain(missing.map(|message| self.reason(message)));
        reasons.reduce(|one, other| {
            if one.cause == other.cause {
                one
            } else {
                FailureReason::new(FailureCause::Several, None)
            }
        })
    }

    fn stopped(&self, node: NodeId, hop: Hop, period: Period) -> Option<FailureReason> {
        let cause = match hop {
            Hop::FromClient => FailureCause::NodeDown,
            Hop::ToCoordinator | Hop::ToReplica => hop.out_of_reach(),
        };
        Some(FailureReason::new(
            cause,
            self.cluster.stopped(node, period)?.fault,
        ))
    }

    /// The name of a fault that is killing one of these nodes. A crash breaks the node's connections at once, so its calls may end
    /// before the machine's change is recorded.
    fn crashing(
        &self,
        operation: &Operation,
        nodes: &[NodeId],
        (from, until): Period,
    ) -> Option<String> {
        if operation.status != "UNAVAILABLE" {
            return None;
        }
        let is_dying = |fault: &FaultSpan, node: NodeId| {
            let mut changes = self.cluster.machines.get(&node).into_iter().flatten();
            fault.concerns(node)
                && !changes.any(|(at, change)| change.is_death() && *at >= fault.from)
        };
        let kills_one = |fault: &&FaultSpan| {
            let mut changes = MachineChange::ALL.iter();
            (from..=until).contains(&fault.from)
                && changes.any(|change| change.is_death() && change.fault() == Some(&fault.kind))
                && nodes.iter().any(|node| is_dying(fault, *node))
        };
        Some(self.cluster.faults.iter().rfind(kills_one)?.name.clone())
    }

    fn reason(&self, message: &Disturbance) -> FailureReason {
        let fault = message
            .fate
            .fault
            .map(|index| &self.cluster.faults[index as usize]);
        let cause = match message.verdict {
            DeliveryOutcome::Delivered | DeliveryOutcome::Duplicated => FailureCause::TooSlow,
            _ if fault.is_some_and(|fault| fault.kind == PARTITION) => message.hop.out_of_reach(),
            DeliveryOutcome::Lost => FailureCause::MessageLost,
            DeliveryOutcome::Answered | DeliveryOutcome::Reset => FailureCause::CallRejected,
        };
        FailureReason::new(cause, fault.map(|fault| fault.name.clone()))
    }

    fn likely_reason(&self, message: &Disturbance) -> FailureReason {
        let FailureReason { cause, fault, .. } = self.reason(message);
        likely(cause, fault)
    }
}

/// The cause of a failure that no fault is known to have touched.
fn without_a_fault(
    operation: &Operation,
    attempt: &Attempt,
    scope: &OperationScope<'_>,
) -> FailureReason {
    let is_traced =
        attempt.sent.is_some() || attempt.coordinator.is_some() || operation.manual.is_some();
    if is_unfit(operation) {
        FailureReason::new(FailureCause::Refused, None)
    } else if is_timeout(operation) && is_traced {
        FailureReason::new(FailureCause::TooSlow, None)
    } else if is_timeout(operation) && scope.hides_no_disturbance(client_of(operation)) {
        likely(FailureCause::TooSlow, None)
    } else {
        FailureReason::new(FailureCause::Unexplained, None)
    }
}

/// Calls by hand are named after a node, and use the links of the first client.
fn client_of(operation: &Operation) -> NodeId {
    let issuer = Some(operation.id.issuer()).filter(|issuer| issuer.role() == Role::Client);
    issuer.unwrap_or(NodeId::client(1))
}

/// This status means too few replicas, or an update that does not fit the value.
fn is_unfit(operation: &Operation) -> bool {
    operation.status == "FAILED_PRECONDITION"
}

/// The most messages of an attempt that follow one another: the request, a forward, and two rounds with the replicas, all with replies.
/// If they fill the attempt's time, at least one of them takes this part of it.
const MOST_STEPS: u32 = 8;
/// The statuses that a node gives whatever the state of the others.
const REFUSALS: [&str; 4] = [
    "ABORTED",
    "RESOURCE_EXHAUSTED",
    "DATA_LOSS",
    "INVALID_ARGUMENT",
];
