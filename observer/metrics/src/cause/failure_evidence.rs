//! Finds why an operation failed, by following its last attempt from the client to the replicas.
//!
//! The messages of a replicated log, and those of other stores, belong to no single operation. There, the cause is only a likely one.

use super::evidence::{Evidence, PARTITION};
use super::failure::{FailureCause, FailureReason};
use super::fate::MessageFate;
use crate::messages::InFlightMessages;
use smallvec::SmallVec;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{DeliveryOutcome, Event, MachineChange, MessageRecord, Operation};
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_core::message::Method;
use tidemark_stats::lookup::ExpiringMap;

/// What is known of the operations in flight.
pub struct FailureEvidence {
    /// It is shown only machines and faults.
    cluster: Evidence,
    messages: InFlightMessages,
    attempts: ExpiringMap<OperationId, Attempt>,
    /// The last disturbed message of no known operation, by its link from a client (`None` between nodes) and whether it was lost.
    strays: BTreeMap<(Option<(NodeId, NodeId)>, bool), Disturbance>,
    /// The operations that failed at the latest instant. A history has what ended them, such as a reset, after them.
    latest: Vec<Operation>,
}

#[derive(Default)]
struct Attempt {
    /// When the client sent it, if that is known.
    sent: Option<Duration>,
    /// The nodes that were sent a request, and have sent no reply.
    awaited: SmallVec<[(NodeId, Hop); 4]>,
    has_asked_replicas: bool,
    disturbances: Vec<Disturbance>,
}

/// A step of a request, and of its reply.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hop {
    FromClient,
    ToCoordinator,
    ToReplica,
}

/// A message that did not arrive, or that a fault touched.
struct Disturbance {
    at: Duration,
    to: NodeId,
    hop: Hop,
    verdict: DeliveryOutcome,
    fate: MessageFate,
}

impl FailureEvidence {
    /// Starts empty, for a run whose times were stretched by `time_scale`.
    #[must_use]
    pub fn new(time_scale: f64) -> Self {
        Self {
            cluster: Evidence::new(time_scale),
            messages: InFlightMessages::default(),
            attempts: ExpiringMap::default(),
            strays: BTreeMap::new(),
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
            } => self.on_sent(*at, *operation, (*from, *to), *method),
            Event::Fate(record) if record.is_closing() => {}
            Event::Fate(record)
                if record.faulty || record.verdict != DeliveryOutcome::Delivered =>
            {
                self.on_disturbance(record, of)
            }
            Event::Fault(_) | Event::Machine { .. } => self.cluster.observe(event),
            Event::Returned(operation) if operation.is_served() => {
                self.attempts.remove(&operation.id);
            }
            Event::Returned(operation) => self.latest.push((**operation).clone()),
            _ => {}
        }
        failures
    }

    fn on_sent(
        &mut self,
        at: Duration,
        operation: OperationId,
        (from, to): (NodeId, NodeId),
        method: Method,
    ) {
        let Some(hop) = Hop::of(from, method) else {
            return;
        };
        let is_reply = matches!(
            method,
            Method::ForwardReply | Method::StoreReply | Method::FetchReply
        );
        // A call to a front end has no message from its client.
        let is_first =
            !is_reply && from == operation.issuer() && self.attempts.get(&operation).is_none();
        if hop == Hop::FromClient || is_first {
            let sent = (hop == Hop::FromClient).then_some(at);
            self.attempts.insert(
                at,
                self.cluster.memory,
                operation,
                Attempt {
                    sent,
                    ..Attempt::default()
                },
            );
        }
        match self.attempts.get_mut(&operation) {
            Some(attempt) if is_reply => attempt.awaited.retain(|it| *it != (from, hop)),
            Some(attempt) if hop != Hop::FromClient => {
                if hop == Hop::ToCoordinator {
                    // Replicas that were asked before only served to find a coordinator.
                    attempt.awaited.clear();
                    attempt.disturbances.retain(|it| it.hop != Hop::ToReplica);
                }
                attempt.awaited.push((to, hop));
                attempt.has_asked_replicas = hop == Hop::ToReplica;
            }
            Some(_) | None => {}
        }
    }

    fn on_disturbance(&mut self, record: &MessageRecord, of: Option<OperationId>) {
        let link = (record.from.role() == Role::Client).then_some((record.from, record.to));
        let hop = Method::named(&record.method).and_then(|method| Hop::of(record.from, method));
        let disturbance = Disturbance {
            at: record.at,
            to: record.to,
            hop: hop
                .or(link.map(|_| Hop::FromClient))
                .unwrap_or(Hop::ToReplica),
            verdict: record.verdict,
            fate: MessageFate::of_last_rule(record, &self.cluster.faults),
        };
        let Some(operation) = hop.and(of) else {
            self.strays
                .insert((link, disturbance.fate.is_lost()), disturbance);
            return;
        };
        if let Some(attempt) = self.attempts.get_mut(&operation) {
            attempt.disturbances.push(disturbance);
        }
    }

    /// The failures that [`Self::observe`] has not returned yet.
    #[must_use]
    pub fn pending(&self) -> Vec<(OperationId, FailureReason)> {
        let mut failures: Vec<(OperationId, FailureReason)> = Vec::new();
        for operation in &self.latest {
            let reason = match (self.attempts.get(&operation.id), failures.last()) {
                (Some(attempt), _) => self.explain(operation, attempt),
                // A write that was never sent fails with the read before it, and the reads of a scan fail together.
                (None, Some((id, reason))) if id.issuer() == operation.id.issuer() => {
                    reason.clone()
                }
                (None, _) => self.explain(operation, &Attempt::default()),
            };
            failures.push((operation.id, reason));
        }
        failures
    }

    /// The operation's own events come first, then what else happened at that time.
    fn explain(&self, operation: &Operation, attempt: &Attempt) -> FailureReason {
        let period = (
            attempt.sent.unwrap_or(operation.invoked),
            operation.returned,
        );
        let only_if = |holds: bool, cause| holds.then(|| FailureReason::new(cause, None));
        // This status means too few replicas, or an update that does not fit the value.
        let is_unfit = operation.status == "FAILED_PRECONDITION";
        let is_update = operation.context_from == Some(operation.id);
        let is_refusal = REFUSALS.contains(&&*operation.status) || is_unfit && is_update;
        let is_timeout = TIMEOUTS.contains(&&*operation.status);
        let client = Some(operation.id.issuer()).filter(|it| it.role() == Role::Client);
        let link = Some((client.unwrap_or(NodeId::client(1)), operation.asked));
        let is_traced =
            attempt.sent.is_some() || attempt.has_asked_replicas || operation.manual.is_some();
        let own_delay = attempt
            .disturbances
            .iter()
            .rfind(|it| is_timeout && !it.fate.is_lost() && it.matters(period));
        let between_nodes = |is_lost| {
            self.stray(None, is_lost, period)
                .filter(|_| !attempt.has_asked_replicas && !is_unfit)
        };
        let half = self.cluster.machines.len().div_ceil(2);
        (self.stopped(operation.asked, Hop::FromClient, period))
            .or_else(|| self.on_hop(Hop::FromClient, attempt, period))
            .or_else(|| {
                self.crashing(period)
                    .filter(|_| operation.status == "UNAVAILABLE")
            })
            .or_else(|| only_if(is_refusal, FailureCause::Refused))
            .or_else(|| self.stray(link, true, period))
            .or_else(|| self.stray(link, false, period).filter(|_| !is_unfit))
            .or_else(|| self.on_hop(Hop::ToReplica, attempt, period))
            .or_else(|| self.on_hop(Hop::ToCoordinator, attempt, period))
            .or_else(|| own_delay.map(|it| self.reason(it)))
            .or_else(|| self.out_of_reach(half, period))
            .or_else(|| between_nodes(true))
            .or_else(|| between_nodes(false))
            .or_else(|| self.out_of_reach(1, period))
            .or_else(|| only_if(is_unfit, FailureCause::Refused))
            .or_else(|| only_if(is_timeout && is_traced, FailureCause::TooSlow))
            .unwrap_or(FailureReason::new(FailureCause::Unexplained, None))
    }

    /// What kept the requests or replies of one hop from arriving in time.
    fn on_hop(&self, hop: Hop, attempt: &Attempt, period: Period) -> Option<FailureReason> {
        let awaited = attempt.awaited.iter().filter(|(_, its)| *its == hop);
        let stopped = awaited.filter_map(|(node, _)| self.stopped(*node, hop, period));
        let missing = attempt.disturbances.iter().filter(|it| {
            it.hop == hop
                && it.fate.is_missing(period.1)
                && self.stopped(it.to, hop, period).is_none()
        });
        stopped
            .chain(missing.map(|it| self.reason(it)))
            .reduce(|one, other| match one.cause == other.cause {
                true => one,
                false => FailureReason::new(FailureCause::Several, None),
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

    /// A crash breaks the node's connections at once, so its calls may end before the machine's change is recorded.
    fn crashing(&self, (from, until): Period) -> Option<FailureReason> {
        let kills = |kind: &str| {
            MachineChange::ALL
                .iter()
                .any(|it| it.is_death() && it.fault() == Some(kind))
        };
        let mut faults = self.cluster.faults.iter();
        let fault = faults.rfind(|it| (from..=until).contains(&it.from) && kills(&it.kind))?;
        let mut changes = self.cluster.machines.values().filter_map(|it| it.last());
        let is_recorded = changes.any(|(at, change)| change.is_death() && *at >= fault.from);
        (!is_recorded).then(|| FailureReason::new(FailureCause::NodeDown, Some(fault.name.clone())))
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

    fn stray(
        &self,
        link: Option<(NodeId, NodeId)>,
        is_lost: bool,
        period: Period,
    ) -> Option<FailureReason> {
        let message = self
            .strays
            .get(&(link, is_lost))
            .filter(|it| it.matters(period))?;
        Some(FailureReason {
            is_likely: true,
            ..self.reason(message)
        })
    }

    /// Blames a partition, or at least this many nodes that were down or paused.
    fn out_of_reach(&self, least: usize, period: Period) -> Option<FailureReason> {
        let nodes = self.cluster.machines.keys();
        let mut stopped = nodes.filter_map(|node| self.cluster.stopped(*node, period));
        let fault = match self
            .cluster
            .partition(period.0)
            .or_else(|| self.cluster.partition(period.1))
        {
            None => stopped.nth(least.saturating_sub(1))?.fault,
            cut => cut,
        };
        Some(FailureReason {
            cause: FailureCause::NoQuorum,
            fault,
            is_likely: true,
        })
    }
}

impl Disturbance {
    /// Whether it was lost in the period, or delayed for so long that four such messages would fill it: two round trips.
    fn matters(&self, (from, until): Period) -> bool {
        self.at >= from
            && self
                .fate
                .is_missing(self.at + until.saturating_sub(from) / 4)
    }
}

impl Hop {
    fn of(from: NodeId, method: Method) -> Option<Self> {
        match method {
            _ if from.role() == Role::Client => Some(Self::FromClient),
            Method::Forward | Method::ForwardReply => Some(Self::ToCoordinator),
            Method::Store | Method::StoreReply | Method::Fetch | Method::FetchReply => {
                Some(Self::ToReplica)
            }
            _ => None,
        }
    }

    fn out_of_reach(self) -> FailureCause {
        match self {
            Self::FromClient => FailureCause::NodeCutOff,
            Self::ToCoordinator => FailureCause::NoCoordinator,
            Self::ToReplica => FailureCause::NoQuorum,
        }
    }
}

/// When an attempt began and ended.
type Period = (Duration, Duration);

/// The statuses that a node gives whatever the state of the others.
const REFUSALS: [&str; 4] = [
    "ABORTED",
    "RESOURCE_EXHAUSTED",
    "DATA_LOSS",
    "INVALID_ARGUMENT",
];
const TIMEOUTS: [&str; 2] = ["DEADLINE_EXCEEDED", "CANCELLED"];
