//! Traces of stale reads, for message diagrams. A trace has a read, the write that it missed, and the messages of both.

use super::trace_event::{LastReceived, TraceEvent};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, Operation, StoreEvent};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::Method;
use tidemark_metrics::cause::{Attribution, RepairMechanism};
use tidemark_metrics::measured::Causes;
use tidemark_metrics::messages::{Message, MessageId, MessageTracker};
use tidemark_stats::lookup::memory;
use tidemark_stats::packed::PackedDuration;

/// A stale read with the write that it missed and the messages of both: all that its message diagram shows.
#[derive(Clone, Debug, PartialEq)]
pub struct StaleReadTrace {
    /// Why the read was stale.
    pub blame: Attribution,
    /// The newest write that the read missed.
    pub write: Operation,
    /// The read.
    pub read: Operation,
    /// The messages of the write and the read, and the repairs that brought the versions that the read returned, in the order of sending.
    pub messages: Vec<TraceMessage>,
    /// The periods in which replicas held the missed write, up to the end of the read.
    pub held: Vec<StoredPeriod>,
    /// The hints that carried the missed write, up to the end of the read.
    pub hints: Vec<KeptHint>,
    /// What happened to machines up to the end of the read.
    pub changes: Vec<(Duration, NodeId, MachineChange)>,
}

/// A period in which a replica held the write.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredPeriod {
    /// The replica.
    pub node: NodeId,
    /// When the replica stored the write.
    pub from: Duration,
    /// When the replica lost the write, because it stored something else or its machine died. `None` if it still held the write at the end
    /// of the read.
    pub until: Option<Duration>,
}

/// A hint that carried the write.
#[derive(Clone, Debug, PartialEq)]
pub struct KeptHint {
    /// The replica that the hint was for.
    pub replica: NodeId,
    /// Which node kept the hint, and when.
    pub period: StoredPeriod,
}

/// A message in the trace of a stale read.
#[derive(Clone, Debug, PartialEq)]
pub struct TraceMessage {
    /// The operation that the message serves: the missed write or the read. For a repair, it is another operation or none.
    pub operation: OperationId,
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The kind of request or reply.
    pub method: Method,
    /// When the message was sent.
    pub sent: Duration,
    /// The message's sequence number among those with the same sender, receiver and method.
    pub k: u64,
    /// When the message arrived, which may be after the end of the read. `None` if it was lost or the receiver was down.
    pub arrived: Option<Duration>,
    /// For a client's request: when the response left the node.
    pub answered: Option<Duration>,
}

/// Builds the trace of the first stale read of each of the most frequent causes. Reuses the traces that are already `known`.
///
/// `events` must return the run's events in the order of their times. It is called only if a trace is missing, and the events are read only
/// as far as needed.
///
/// # Errors
/// Any error of `events`.
pub fn completed_traces<I, E>(
    causes: &Causes,
    mut known: Vec<StaleReadTrace>,
    events: impl FnOnce() -> Result<I, E>,
) -> Result<Vec<StaleReadTrace>, E>
where
    I: Iterator<Item = Result<Event, E>>,
{
    let mut rows: Vec<_> = causes.rows.iter().collect();
    rows.sort_by_key(|row| Reverse(row.reads));
    let builders = rows.into_iter().filter_map(|row| {
        let blame = Attribution {
            cause: row.cause,
            fault: row.fault.clone(),
        };
        Some(TraceBuilder::new(
            blame,
            *row.witnesses.first()?,
            row.missed?,
        ))
    });
    let mut builders: Vec<TraceBuilder> = builders.take(MAX_TRACES).collect();
    let wanted_reads: Vec<OperationId> = builders.iter().map(|builder| builder.read_id).collect();

    builders.retain(|builder| known.iter().all(|trace| trace.read.id != builder.read_id));
    if !builders.is_empty() {
        build(&mut builders, events()?)?;
        known.extend(builders.into_iter().filter_map(TraceBuilder::finish));
    }

    let take_trace = |read| {
        let index = known.iter().position(|trace| trace.read.id == read)?;
        Some(known.swap_remove(index))
    };
    Ok(wanted_reads.into_iter().filter_map(take_trace).collect())
}

/// Passes events to the builders until all are complete.
fn build<E>(
    builders: &mut [TraceBuilder],
    events: impl Iterator<Item = Result<Event, E>>,
) -> Result<(), E> {
    let mut messages = MessageTracker::new(memory(1.0));
    let mut last_received = LastReceived::default();
    for event in events {
        let event = event?;
        let at = event.at();
        let condensed = TraceEvent::of(&event, messages.observe(&event), &mut last_received);
        for builder in builders
            .iter_mut()
            .filter(|builder| !builder.is_complete(at))
        {
            if let Some(condensed) = &condensed {
                builder.observe(condensed);
            } else if let Event::Returned(read) = &event {
                builder.observe_read(read);
            }
        }
        if builders.iter().all(|builder| builder.is_complete(at)) {
            break;
        }
    }
    Ok(())
}

/// Collects the events that belong in the trace of one stale read.
pub(super) struct TraceBuilder {
    blame: Attribution,
    write_id: OperationId,
    read_id: OperationId,
    write: Option<Operation>,
    read: Option<Operation>,
    messages: Vec<TraceMessage>,
    /// The key of the missed write. `None` until an event shows that a replica has stored that write.
    key: Option<Bytes>,
    held: Vec<StoredPeriod>,
    hints: Vec<KeptHint>,
    /// For each node: the repair message that brought it its current versions of the key, and those versions.
    repairs: BTreeMap<NodeId, (TraceMessage, Vec<OperationId>)>,
    changes: Vec<(Duration, NodeId, MachineChange)>,
}

impl TraceBuilder {
    pub(super) fn new(blame: Attribution, read: OperationId, write: OperationId) -> Self {
        Self {
            blame,
            write_id: write,
            read_id: read,
            write: None,
            read: None,
            messages: Vec::new(),
            key: None,
            held: Vec::new(),
            hints: Vec::new(),
            repairs: BTreeMap::new(),
            changes: Vec::new(),
        }
    }

    /// True if events after `at` can no longer change the trace.
    pub(super) fn is_complete(&self, at: Duration) -> bool {
        let read = self.read.as_ref();
        read.is_some_and(|read| at > read.returned + FATE_TIMEOUT)
    }

    /// Records a read that has returned, if it is the stale one.
    pub(super) fn observe_read(&mut self, read: &Operation) {
        if read.id == self.read_id {
            self.read.get_or_insert_with(|| read.clone());
        }
    }

    /// Processes the next event of the run, and records it if it concerns the write, the read or their key.
    pub(super) fn observe(&mut self, event: &TraceEvent) {
        match event {
            TraceEvent::Fate(message) => self.add_message(message),
            TraceEvent::Answered { at, request } => {
                let MessageId {
                    from,
                    to,
                    method,
                    k,
                } = *request;
                let is_request = |message: &&mut TraceMessage| {
                    (message.from, message.to, message.method, message.k) == (from, to, method, k)
                };
                if let Some(message) = self.messages.iter_mut().find(is_request) {
                    message.answered = Some(at.time());
                }
            }
            // After the read, only the fates of its messages are missing.
            _ if self.read.is_some() => {}
            TraceEvent::WriteReturned(write) if write.id == self.write_id => {
                self.write = Some((**write).clone());
            }
            TraceEvent::Stored { stored, .. } if stored.versions.contains(&self.write_id) => {
                self.key.get_or_insert_with(|| stored.key.clone());
                self.repairs.remove(&stored.node);
                self.start_period(stored);
            }
            TraceEvent::Stored { stored, sender } if self.key.as_ref() == Some(&stored.key) => {
                self.end_period(stored.node, stored.at);
                self.repair(stored, *sender);
            }
            TraceEvent::Machine { at, node, change } => {
                self.changes.push((at.time(), *node, *change));
                if change.is_death() {
                    self.end_period(*node, at.time());
                }
                if matches!(change, MachineChange::Wiped | MachineChange::RestartedEmpty) {
                    self.end_hints(at.time(), |hint| hint.period.node == *node);
                }
            }
            TraceEvent::Hint(event) if event.operation == self.write_id => self.on_hint(event),
            TraceEvent::WriteReturned(_) | TraceEvent::Stored { .. } | TraceEvent::Hint(_) => {}
        }
    }

    /// Records a message whose fate is known, if it was sent for the write or the read before the read returned.
    fn add_message(&mut self, message: &Message) {
        let is_in_time =
            |sent: &Duration| self.read.as_ref().is_none_or(|read| *sent < read.returned);
        let Some(sent) = message.sent.map(PackedDuration::time).filter(is_in_time) else {
            return;
        };
        for &operation in &message.operations {
            if self.is_traced(operation) {
                self.messages.push(TraceMessage {
                    operation,
                    from: message.id.from,
                    to: message.id.to,
                    method: message.id.method,
                    sent,
                    k: message.id.k,
                    arrived: message.arrival.map(PackedDuration::time),
                    answered: None,
                });
            }
        }
    }

    /// True for the missed write and for the read.
    fn is_traced(&self, operation: OperationId) -> bool {
        operation == self.write_id || operation == self.read_id
    }

    /// Records that a replica holds the missed write.
    fn start_period(&mut self, stored: &StoreEvent) {
        let mut held = self.held.iter_mut().rev();
        match held.find(|held| held.node == stored.node) {
            Some(StoredPeriod { until: None, .. }) => {}
            // A restarted node reports what its storage kept.
            Some(held) if stored.method == Method::FetchReply => held.until = None,
            _ => self.held.push(StoredPeriod {
                node: stored.node,
                from: stored.at,
                until: None,
            }),
        }
    }

    /// Records that a replica no longer holds the missed write.
    fn end_period(&mut self, node: NodeId, at: Duration) {
        for period in &mut self.held {
            if period.node == node {
                period.until = period.until.or(Some(at));
            }
        }
    }

    /// Records that a node keeps the missed write as a hint, or no longer does.
    fn on_hint(&mut self, event: &MaintenanceEvent) {
        let Some(replica) = event.peer else { return };
        if event.kind != MaintenanceKind::HintKept {
            return self.end_hints(event.at, |hint| {
                hint.period.node == event.node && hint.replica == replica
            });
        }
        let period = StoredPeriod {
            node: event.node,
            from: event.at,
            until: None,
        };
        self.hints.push(KeptHint { replica, period });
    }

    /// Records that some hints are no longer kept.
    fn end_hints(&mut self, at: Duration, is_gone: impl Fn(&KeptHint) -> bool) {
        for hint in self.hints.iter_mut().filter(|hint| is_gone(hint)) {
            hint.period.until.get_or_insert(at);
        }
    }

    /// Records the message by which a node got versions of the key other than the missed write, if that message was a repair.
    fn repair(&mut self, stored: &StoreEvent, sender: Option<NodeId>) {
        self.repairs.remove(&stored.node);
        let is_repair = RepairMechanism::of_arrival(stored, true)
            .is_some_and(|cure| cure != RepairMechanism::Write);

        // The messages of the write and the read are in `messages` already.
        if is_repair
            && !self.is_traced(stored.operation)
            && let Some(from) = sender
        {
            let message = TraceMessage {
                operation: stored.operation,
                from,
                to: stored.node,
                method: stored.method,
                sent: stored.at,
                k: 0,
                arrived: Some(stored.at),
                answered: None,
            };
            let repair = (message, stored.versions.clone());
            self.repairs.insert(stored.node, repair);
        }
    }

    /// Builds the trace. `None` if the write or the read never returned.
    pub(super) fn finish(self) -> Option<StaleReadTrace> {
        let write = self.write?;
        let read = self.read?;

        // Show only the repairs that brought a version that the read returned.
        let repairs = self.repairs.into_values();
        let repairs = repairs.filter(|(_, versions)| {
            let mut versions = versions.iter();
            versions.any(|version| read.versions.contains(version))
        });
        let mut messages = self.messages;
        messages.extend(repairs.map(|(message, _)| message));
        for message in &mut messages {
            // The network delivers to a machine that is down, too.
            let to = message.to;
            message.arrived = message
                .arrived
                .filter(|at| !is_down(&self.changes, to, *at));
        }
        messages.sort_by_key(|message| message.sent);
        Some(StaleReadTrace {
            blame: self.blame,
            write,
            read,
            messages,
            held: self.held,
            hints: self.hints,
            changes: self.changes,
        })
    }
}

/// True if the last death or restart of `node` up to the time `at` was a death.
fn is_down(changes: &[(Duration, NodeId, MachineChange)], node: NodeId, at: Duration) -> bool {
    use MachineChange::{Restarted, RestartedEmpty};
    let mut changes = changes
        .iter()
        .filter(|(since, of, _)| *of == node && *since <= at);
    let last = changes
        .rfind(|(_, _, change)| change.is_death() || matches!(change, Restarted | RestartedEmpty));
    last.is_some_and(|(_, _, change)| change.is_death())
}

/// How many causes get a trace, at most.
const MAX_TRACES: usize = 4;
/// How long after the read to wait for the network to report the delivery or loss of the trace's messages.
const FATE_TIMEOUT: Duration = Duration::from_secs(1);

/// A hand-made stale read, for tests.
#[cfg(test)]
pub(crate) mod made {
    use super::*;
    use tidemark_core::event::{
        DeliveryOutcome, Direction, MessageRecord, OperationKind, Outcome, Purpose,
    };
    use tidemark_metrics::cause::Cause;
    use tidemark_metrics::measured::CauseRow;

    pub(super) fn causes() -> Causes {
        let [write, read] = ids();
        Causes {
            reads: 1,
            is_likely: false,
            rows: vec![CauseRow {
                cause: Cause::Cut,
                fault: Some("cut & <b>".to_owned()),
                reads: 1,
                cures: Vec::new(),
                witnesses: vec![read],
                missed: Some(write),
            }],
        }
    }

    /// `c1` writes through `n1`, whose message to `n2` is lost while the one to `n3` arrives. Then `c2` reads from `n2`.
    pub(crate) fn events() -> Vec<Event> {
        let [write, read] = ids();
        let sent = |at, operation, from, to, method| Event::Sent {
            at: ms(at),
            operation,
            from,
            to,
            method,
            k: 1,
        };
        let fate = |at, from, to, method: Method, verdict| {
            Event::Fate(Box::new(MessageRecord {
                at: ms(at),
                from,
                to,
                method: method.name().into(),
                direction: Direction::Request,
                k: 1,
                size: 9,
                verdict,
                intended: ms(1),
                achieved: None,
                rules: "".into(),
                faulty: false,
            }))
        };
        let [n1, n2, n3] = [1, 2, 3].map(NodeId::node);
        vec![
            sent(1, write, write.issuer(), n1, Method::Put),
            fate(
                1,
                write.issuer(),
                n1,
                Method::Put,
                DeliveryOutcome::Delivered,
            ),
            sent(3, write, n1, n2, Method::Store),
            fate(3, n1, n2, Method::Store, DeliveryOutcome::Lost),
            sent(4, write, n1, n3, Method::Store),
            fate(4, n1, n3, Method::Store, DeliveryOutcome::Delivered),
            Event::Stored(Box::new(StoreEvent {
                at: ms(5),
                node: n3,
                operation: write,
                method: Method::Store,
                key: "k".into(),
                digest: 1,
                versions: vec![write],
            })),
            Event::Returned(Box::new(operation(write, OperationKind::Put, (1, 6), n1))),
            sent(50, read, read.issuer(), n2, Method::Get),
            fate(
                50,
                read.issuer(),
                n2,
                Method::Get,
                DeliveryOutcome::Delivered,
            ),
            Event::Returned(Box::new(operation(read, OperationKind::Get, (50, 52), n2))),
        ]
    }

    pub(crate) fn trace() -> StaleReadTrace {
        let events = || Ok::<_, ()>(events().into_iter().map(Ok));
        let mut traces =
            completed_traces(&causes(), Vec::new(), events).expect("there is no error");
        traces.pop().expect("there is a stale read")
    }

    fn operation(
        id: OperationId,
        kind: OperationKind,
        (from, until): (u64, u64),
        asked: NodeId,
    ) -> Operation {
        Operation {
            id,
            purpose: Purpose::Load,
            kind,
            key: "k".into(),
            intended: ms(from),
            invoked: ms(from),
            returned: ms(until),
            outcome: Outcome::Ok,
            status: "OK".into(),
            asked,
            coordinator: Some(asked),
            answered: vec![asked],
            versions: Vec::new(),
            context_from: None,
            clock: Vec::new(),
            clock_gaps: Vec::new(),
            context_bytes: 0,
            value_bytes: 0,
            attempts: 1,
            count: None,
            manual: None,
            part_of: None,
        }
    }

    /// The IDs of the write and the read.
    fn ids() -> [OperationId; 2] {
        [1, 2].map(|client| OperationId::new(NodeId::client(client), 7))
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_core::event::{DeliveryOutcome, Direction, MessageRecord, Milestone};

    #[test]
    fn a_stale_read_is_shown_with_its_write_and_events_are_read_no_further() {
        let later = Event::Milestone {
            at: ms(53) + FATE_TIMEOUT,
            milestone: Milestone::Healed,
        };
        let events = made::events().into_iter().map(Ok);
        let events = events.chain([Ok(later), Err("read too far")]);
        let traces = completed_traces(&made::causes(), Vec::new(), || Ok(events))
            .expect("it stops soon after the read");
        let [trace] = &traces[..] else {
            panic!("{traces:?}");
        };
        let arrived = trace.messages.iter().map(|message| message.arrived);
        let arrived: Vec<_> = arrived.map(|at| at.map(|at| at.as_millis())).collect();
        assert_eq!(arrived, [Some(2), None, Some(5), Some(51)]);
        let held = trace.held.iter().map(|held| held.node);
        assert_eq!(held.collect::<Vec<_>>(), [NodeId::node(3)]);
    }

    /// If this fails, the report shows that a replica holds a write that it lost in a crash, or lacks one that it kept.
    #[test]
    fn a_crash_ends_the_time_in_which_a_replica_holds_the_write_unless_it_restarts_with_it() {
        let n3 = NodeId::node(3);
        let machine = |at, change| Event::Machine {
            at: ms(at),
            node: n3,
            change,
        };
        let held = |later: &[Event]| {
            let mut events = made::events();
            events.splice(8..8, later.iter().cloned());
            let held = only(events).held.into_iter();
            held.map(|held| (held.from.as_millis(), held.until.map(|at| at.as_millis())))
                .collect::<Vec<_>>()
        };
        let report = |at, method| {
            let mut events = made::events().into_iter();
            let stored = events.find_map(|event| match event {
                Event::Stored(stored) => Some(stored),
                _ => None,
            });
            let mut stored = stored.expect("n3 stores the write");
            (stored.at, stored.method) = (ms(at), method);
            Event::Stored(stored)
        };
        let crashed = machine(10, MachineChange::Crashed);
        let restarted = machine(20, MachineChange::RestartedEmpty);
        assert_eq!(held(&[crashed.clone(), restarted.clone()]), [(5, Some(10))]);
        let repaired = [crashed.clone(), restarted, report(30, Method::Repair)];
        assert_eq!(held(&repaired), [(5, Some(10)), (30, None)]);
        let restarted = machine(20, MachineChange::Restarted);
        let kept = [crashed, restarted, report(20, Method::FetchReply)];
        assert_eq!(held(&kept), [(5, None)]);
    }

    /// If this fails, the report shows that replicas still hold a delete that they have forgotten, or not how the old value came back.
    #[test]
    fn a_deleted_value_comes_back_by_a_repair_from_the_replica_that_was_down() {
        let [n2, n3] = [2, 3].map(NodeId::node);
        let old = OperationId::new(NodeId::client(1), 1);
        let stored = |at, node, method, versions: &[OperationId]| {
            Event::Stored(Box::new(StoreEvent {
                at: ms(at),
                node,
                operation: OperationId::NONE,
                method,
                key: "k".into(),
                digest: 1,
                versions: versions.to_vec(),
            }))
        };
        let mut events = made::events();
        let Some(Event::Returned(read)) = events.last_mut() else {
            panic!("the read ends last");
        };
        read.versions = vec![old];
        let received = Event::Received {
            at: ms(20),
            operation: OperationId::NONE,
            from: n3,
            to: n2,
            method: Method::Repair,
            k: 1,
        };
        let later = [
            stored(10, n3, Method::Collect, &[]),
            received,
            stored(20, n2, Method::Repair, &[old]),
        ];
        events.splice(8..8, later);
        let crashed = Event::Machine {
            at: ms(2),
            node: n3,
            change: MachineChange::Crashed,
        };
        events.insert(0, crashed);
        let trace = only(events);
        assert_eq!(trace.held[0].until, Some(ms(10)));
        let mut messages = trace.messages.iter();
        let repair = messages.find(|message| message.from == n3);
        let repair = repair.map(|message| (message.to, message.method, message.arrived));
        assert_eq!(repair, Some((n2, Method::Repair, Some(ms(20)))));
        let mut to_n3 = trace.messages.iter().filter(|message| message.to == n3);
        assert!(
            to_n3.all(|message| message.arrived.is_none()),
            "n3 was down"
        );
    }

    /// If this fails, the report calls messages lost that arrived after the read had been answered.
    #[test]
    fn the_fate_of_a_message_counts_even_if_it_is_known_only_after_the_read() {
        let [n1, n2] = [1, 2].map(NodeId::node);
        let mut events = made::events();
        let Some(Event::Returned(read)) = events.last() else {
            panic!("the read ends last");
        };
        let sent = Event::Sent {
            at: ms(51),
            operation: read.id,
            from: n2,
            to: n1,
            method: Method::Fetch,
            k: 1,
        };
        events.insert(events.len() - 1, sent);
        let fetch = |events: Vec<Event>| {
            let mut messages = only(events).messages.into_iter();
            let fetch = messages.find(|message| message.method == Method::Fetch);
            fetch.map(|message| message.arrived)
        };
        assert_eq!(fetch(events.clone()), None, "its fate is not known");
        let fate = |verdict| {
            Event::Fate(Box::new(MessageRecord {
                at: ms(53),
                from: n2,
                to: n1,
                method: Method::Fetch.name().into(),
                direction: Direction::Request,
                k: 1,
                size: 9,
                verdict,
                intended: ms(4),
                achieved: None,
                rules: "".into(),
                faulty: false,
            }))
        };
        let with = |verdict| [&events[..], &[fate(verdict)]].concat();
        assert_eq!(fetch(with(DeliveryOutcome::Delivered)), Some(Some(ms(57))));
        assert_eq!(fetch(with(DeliveryOutcome::Lost)), Some(None));
    }

    /// The only trace that these events give.
    fn only(events: Vec<Event>) -> StaleReadTrace {
        let events = events.into_iter().map(Ok::<_, ()>);
        let mut traces = completed_traces(&made::causes(), Vec::new(), || Ok(events))
            .expect("there is no error");
        traces.pop().expect("there is a stale read")
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }
}
