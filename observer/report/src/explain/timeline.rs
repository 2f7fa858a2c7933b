//! The timeline of an operation: what happened, in order of time and, within one instant, of cause and effect.

use super::order::{Step, TimelineLine, in_causal_order};
use super::repeats::{Repeats, ShownMessage};
use super::spread::WriteSpread;
use super::trace_event::LastReceived;
use super::wording::{describe_hint_or_tombstone, describe_holding, describe_read_result, ms};
use super::{FoundOperation, staleness};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{
    DeliveryOutcome as Fate, Direction, Event, FaultSpan, Invocation, MachineChange, MessageRecord,
    Operation, OperationKind, Outcome, StoreEvent,
};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::Method;
use tidemark_history::{Key, Values, VariantName};
use tidemark_metrics::messages::{Message, MessageId, MessageTracker};
use tidemark_stats::lookup::memory;

/// Collects the lines of an operation's timeline during the second pass over the run's events.
pub(super) struct TimelineBuilder<'a> {
    subject: &'a FoundOperation,
    lines: Vec<TimelineLine>,
    messages: MessageTracker,
    /// The messages that have a line. Whether and when the message arrived is appended to that line later.
    shown: BTreeMap<MessageId, ShownMessage>,
    /// The nodes that the operation's coordinator asked and that have not answered.
    unanswered: BTreeSet<NodeId>,
    /// The versions of the key that each node holds.
    holdings: BTreeMap<NodeId, Vec<OperationId>>,
    last_received: LastReceived,
    /// The nodes that had the missed write before the operation returned.
    reached: BTreeSet<NodeId>,
    /// For each node that got a version that the operation returned: that version, and the node that sent it.
    senders: BTreeMap<NodeId, (OperationId, NodeId)>,
    faults: Vec<FaultSpan>,
    /// The nodes that are down at the time of the last event.
    down: BTreeSet<NodeId>,
    /// The latest time that the run has reached.
    until: Duration,
    /// Which of two operations have returned so far: the one that is being explained, and the write that it missed.
    returned: BTreeSet<OperationId>,
    /// Set if the operation is a write that can be followed to its replicas.
    spread: Option<WriteSpread<'a>>,
}

impl<'a> TimelineBuilder<'a> {
    pub(super) fn new(subject: &'a FoundOperation, spread: Option<WriteSpread<'a>>) -> Self {
        Self {
            subject,
            lines: Vec::new(),
            messages: MessageTracker::new(memory(1.0)),
            shown: BTreeMap::new(),
            unanswered: BTreeSet::new(),
            holdings: BTreeMap::new(),
            last_received: LastReceived::default(),
            reached: BTreeSet::new(),
            senders: BTreeMap::new(),
            faults: Vec::new(),
            down: BTreeSet::new(),
            until: Duration::ZERO,
            returned: BTreeSet::new(),
            spread,
        }
    }

    /// If `node` lost the missed write and then got an old version back: returns that version, and the replica that it came from, which
    /// never had the missed write.
    pub(super) fn revived(&self, node: NodeId) -> Option<(OperationId, NodeId)> {
        let (version, mut from) = *self.senders.get(&node)?;
        // The version may have passed through other nodes that had lost the write too, so follow the senders back. The loop is bounded in
        // case they form a cycle.
        for _ in &self.senders {
            if !self.reached.contains(&from) {
                // A coordinator that is no replica only passed it on.
                return self.holdings.contains_key(&from).then_some((version, from));
            }
            let (_, previous_sender) = self.senders.get(&from)?;
            from = *previous_sender;
        }
        None
    }

    /// Finds the timeline's lines that can be left out, because their messages only repeat a write and change nothing.
    pub(super) fn repeats(&self) -> Repeats {
        Repeats::among(&self.shown)
    }

    /// Says when and how each node got the write that is being explained. Empty for a read.
    pub(super) fn spread(&self) -> String {
        (self.spread.as_ref()).map_or_else(String::new, WriteSpread::text)
    }

    /// Drops the lines with the indices `left_out`, adds the faults that were in force and the nodes that never answered, and sorts all
    /// lines.
    pub(super) fn in_order(
        mut self,
        left_out: &BTreeSet<usize>,
    ) -> impl Iterator<Item = String> + use<> {
        let mut indices = 0..;
        self.lines.retain(|_| {
            indices
                .next()
                .is_some_and(|index| !left_out.contains(&index))
        });
        for span in std::mem::take(&mut self.faults) {
            if self.overlaps(&span) {
                let name = &span.name;
                let about = &span.about;
                let begins = format!("the fault “{name}” begins ({}: {about})", span.kind);
                self.add_line(span.from, (None, Step::Surroundings), begins);
                // A fault in force when the run ended has only a planned end.
                if span.until <= self.until {
                    let ends = format!("the fault “{name}” ends");
                    self.add_line(span.until, (None, Step::Surroundings), ends);
                }
            }
        }
        let Operation { id, returned, .. } = self.subject.operation;
        // Nodes report about once a second, so an answer may not be known yet.
        let is_known = self.until > returned + REPORTED_WITHIN;
        let unanswered = self.unanswered.into_iter().filter(move |_| is_known);
        let unanswered =
            unanswered.map(move |node| format!("{:>14}  {id}  no answer from {node}", ""));
        in_causal_order(self.lines, id)
            .into_iter()
            .chain(unanswered)
    }

    /// True if `node` answered the operation, or was asked and did not serve it.
    fn is_involved(&self, node: NodeId) -> bool {
        let operation = &self.subject.operation;
        operation.answered.contains(&node) || !operation.is_served() && operation.asked == node
    }

    /// Adds a line to the timeline. `operation` is the one that the step belongs to, if any.
    fn add_line(
        &mut self,
        at: Duration,
        (operation, step): (Option<OperationId>, Step),
        what: impl AsRef<str>,
    ) {
        self.lines.push(TimelineLine {
            at,
            operation,
            step,
            text: format!("{:>12.6} s  {}", at.as_secs_f64(), what.as_ref()),
        });
    }

    /// Processes the next event of the run, and adds a line to the timeline if the event helps to explain the operation.
    pub(super) fn observe(&mut self, event: &Event) {
        self.advance_to(time_reached(event));
        self.track_machines(event);
        self.last_received.observe(event);
        if let Some(spread) = &mut self.spread {
            spread.observe(event);
        }
        if let Some(message) = self.messages.observe(event).cloned() {
            return self.observe_message(event, &message);
        }
        match event {
            Event::Invoked(invocation) if self.subject.is_about(invocation.id) => {
                self.begin(invocation)
            }
            Event::Returned(operation) if self.subject.is_about(operation.id) => {
                self.end(operation)
            }
            Event::Stored(stored) if stored.key == self.subject.operation.key => self.store(stored),
            Event::Refused {
                at,
                node,
                operation,
                reason,
            } if self.subject.is_about(*operation) => {
                let what = format!("{operation}  {node} refuses: {reason}");
                self.add_line(*at, (Some(*operation), Step::Other), what);
            }
            Event::Upkeep(upkeep)
                if upkeep.kind == MaintenanceKind::MessageExpired
                    && self.subject.is_about(upkeep.operation) =>
            {
                let (operation, node, age_ms) = (upkeep.operation, upkeep.node, upkeep.count);
                let what =
                    format!("{operation}  {node} drops a message that seems {age_ms} ms old");
                self.add_line(upkeep.at, (Some(operation), Step::Other), what);
            }
            Event::Upkeep(upkeep) if self.subject.is_about(upkeep.operation) => {
                self.add_maintenance_line(upkeep)
            }
            Event::Fault(span) => {
                // A second report says when the fault has ended.
                if self.faults.iter().any(|other| other.is_same(span)) {
                    self.until = self.until.max(span.until);
                    self.faults.retain(|other| !other.is_same(span));
                }
                self.faults.push((**span).clone());
            }
            Event::Machine { at, node, change }
                if self.is_involved(*node) && *change != MachineChange::Started =>
            {
                let what = format!("{node} {}", change.words());
                self.add_line(*at, (None, Step::Surroundings), what);
            }
            _ => {}
        }
    }

    /// Processes an event about a message, if the message belongs to the explained operation or to the write that it missed.
    fn observe_message(&mut self, event: &Event, message: &Message) {
        let MessageId {
            from, to, method, ..
        } = message.id;
        let subject = self.subject.operation.id;
        match *event {
            Event::Sent { at, operation, .. } if self.subject.is_about(operation) => {
                let shown = ShownMessage {
                    line: self.lines.len(),
                    reactions: Vec::new(),
                    sent: at,
                    arrival: None,
                    matters: !self.returned.contains(&operation),
                };
                self.shown.insert(message.id, shown);
                if operation == subject && matches!(method, Method::Fetch | Method::Store) {
                    self.unanswered.insert(to);
                }
                let what = format!("{operation}  {from} → {to}  {method}");
                self.add_line(at, (Some(operation), Step::Send(message.id)), what);
            }
            Event::Fate(ref record) if record.direction == Direction::Response => {
                let is_remarkable = record.faulty || record.verdict != Fate::Delivered;
                if is_remarkable && message.operations.contains(&subject) {
                    let fate = self.describe_fate(record);
                    let what = format!("{subject}  {to} → {from}  the reply {fate}");
                    self.add_line(record.at, (Some(subject), Step::Other), what);
                }
            }
            Event::Fate(ref record)
                if message
                    .operations
                    .iter()
                    .any(|id| self.subject.is_about(*id)) =>
            {
                let fate = self.describe_fate(record);
                if let Some(shown) = self.shown.get_mut(&message.id) {
                    shown.arrival = record.arrival().filter(|_| !self.down.contains(&to));
                    shown.matters |= record.faulty || record.verdict == Fate::Duplicated;
                    self.lines[shown.line].text += &format!(" {fate}");
                }
            }
            Event::Received { at, operation, .. } if self.subject.is_about(operation) => {
                if method.answers().is_some() && operation == subject {
                    self.unanswered.remove(&from);
                }
                if let Some(shown) = self.shown.get_mut(&message.id) {
                    shown.reactions.push(self.lines.len());
                }
                let what = format!("{operation}  {to} handles {method} from {from}");
                self.add_line(at, (Some(operation), Step::Receive(message.id)), what);
            }
            _ => {}
        }
    }

    /// Records how far the run has progressed.
    pub(super) fn advance_to(&mut self, reached: Duration) {
        self.until = self.until.max(reached);
    }

    /// Records which nodes are down, and which have lost their data.
    fn track_machines(&mut self, event: &Event) {
        if let Event::Machine { node, change, .. } = event {
            if change.is_death() {
                self.down.insert(*node);
            } else {
                self.down.remove(node);
            }
            if *change == MachineChange::RestartedEmpty {
                self.holdings.remove(node);
            }
        }
    }

    /// Adds a line for what happened to a hint or a tombstone. Other background work gets no line.
    fn add_maintenance_line(&mut self, upkeep: &MaintenanceEvent) {
        let of = upkeep
            .peer
            .map_or_else(String::new, |of| format!(" for {of}"));
        let Some(what) = describe_hint_or_tombstone(upkeep.kind) else {
            return;
        };
        let node = upkeep.node;
        let operation = upkeep.operation;
        let what = format!("{operation}  {node} {what}{of}");
        let step = match upkeep.kind {
            MaintenanceKind::HintKept | MaintenanceKind::HintDropped => Step::Hint(node),
            _ => Step::Other,
        };
        self.add_line(upkeep.at, (Some(operation), step), what);
    }

    /// Adds the line with which a write begins.
    fn begin(&mut self, invocation: &Invocation) {
        let Invocation { id, kind, key, .. } = invocation;
        let key = Key(key);
        let context = match invocation.context_from {
            None => "without a context".to_owned(),
            Some(from) if from.is_none() => "with a context of unknown origin".to_owned(),
            Some(from) if from == *id => "as an update that reads the key itself".to_owned(),
            Some(from) => format!("with the context of {from}"),
        };
        let what = format!("{id}  {} of {key} begins, {context}", VariantName(kind));
        self.add_line(invocation.invoked, (Some(*id), Step::Begin), what);
    }

    /// Adds the line with which an operation ends.
    fn end(&mut self, operation: &Operation) {
        let Operation {
            id,
            kind,
            key,
            asked,
            status,
            ..
        } = operation;

        self.returned.insert(*id);

        // A read has no event of its own for its beginning.
        if *kind == OperationKind::Get {
            let key = Key(key);
            let what = format!("{id}  get of {key} begins, at {asked}");
            self.add_line(operation.invoked, (Some(*id), Step::Begin), what);
        }
        let by = operation
            .coordinator
            .map_or_else(String::new, |by| format!(" by {by}"));
        let what = match (operation.outcome, kind) {
            (Outcome::Ok, OperationKind::Get) => {
                format!("is answered{by}: {}", describe_read_result(operation))
            }
            (Outcome::Ok, _) => format!("is acknowledged{by}"),
            (Outcome::Failed, _) => format!("fails: {status}"),
            (Outcome::Unknown, _) => format!("ends with an unknown outcome: {status}"),
        };
        let value = match operation.values() {
            [] => String::new(),
            values => format!(" ({})", Values(values).quoted()),
        };
        let what = format!("{id}  {} {what}{value}", VariantName(kind));
        self.add_line(operation.returned, (Some(*id), Step::End), what);
    }

    /// Says what the network did with a message.
    fn describe_fate(&self, message_record: &MessageRecord) -> String {
        let took = |time: Option<Duration>| {
            time.map_or_else(String::new, |time| format!(" after {}", ms(time)))
        };
        let is_down = message_record.direction == Direction::Request
            && self.down.contains(&message_record.to);
        let fate = match message_record.verdict {
            Fate::Delivered if is_down => format!("does not arrive: {} is down", message_record.to),
            Fate::Delivered => format!("arrives{}", took(message_record.achieved)),
            Fate::Duplicated => format!("arrives more than once{}", took(message_record.achieved)),
            Fate::Lost => "is lost".to_owned(),
            Fate::Answered => "is answered by the fault proxy".to_owned(),
            Fate::Reset => "is reset".to_owned(),
        };
        let is_fault = |rule: &&str| self.faults.iter().any(|fault| fault.name == **rule);
        let mut rules = message_record.rules.split('+');
        let rules: Vec<_> = match message_record.verdict {
            // No network rule applies after a loss, so the last rule lost the message.
            Fate::Lost | Fate::Answered | Fate::Reset => rules.next_back().into_iter().collect(),
            Fate::Delivered | Fate::Duplicated => rules.filter(is_fault).collect(),
        };
        match &*rules.join(", ") {
            "" => fate,
            rules => format!("{fate} ({rules})"),
        }
    }

    /// Tracks which versions of the key a node holds. Adds a line if the explained operation or the write that it missed caused the change,
    /// or if a replica that answered got that write or a version that the operation returned. When a write is explained, every repair that
    /// brings it gets a line. So does a read that found a version, for the sake of stores that report nothing themselves.
    fn store(&mut self, stored: &StoreEvent) {
        let StoreEvent {
            at,
            node,
            method,
            versions,
            ..
        } = stored;
        let FoundOperation {
            operation, missed, ..
        } = self.subject;
        let before = self.holdings.insert(*node, versions.clone());
        let before = before.unwrap_or_default();
        let from = self.last_received.sender(stored);
        let brings_missed_write = missed.is_some_and(|missed| versions.contains(&missed));
        let mut returned = versions.iter();
        let returned = returned
            .find(|version| operation.versions.contains(version) && !before.contains(version));

        // Until the operation returns, track where its versions came from, which `revived` needs.
        if *at <= operation.returned {
            if brings_missed_write {
                self.reached.insert(*node);
            }
            let kept = |(version, _): &(OperationId, NodeId)| versions.contains(version);
            let sender = self.senders.remove(node).filter(kept);
            let sender = returned.copied().zip(from).or(sender);
            if let Some(sender) = sender {
                self.senders.insert(*node, sender);
            }
        }
        let is_found = *method == Method::Get
            && operation.kind != OperationKind::Get
            && *versions != [OperationId::NONE];
        let is_news = (brings_missed_write || returned.is_some()) && self.is_involved(*node);
        let is_arrival = (self.spread.as_mut()).is_some_and(|spread| spread.store(stored, from));
        let has_line = is_found || is_news || is_arrival || self.subject.is_about(stored.operation);
        let cause = self.last_received.cause(stored);
        if let Some(shown) = cause.and_then(|cause| self.shown.get_mut(&cause)) {
            shown.reactions.extend(has_line.then_some(self.lines.len()));
            shown.matters |= before != *versions;
        }
        if !has_line {
            return;
        }
        let what = describe_holding(stored, before, from);
        let step = Step::Store(*node, *method);
        self.add_line(*at, (Some(stored.operation), step), what);
    }

    /// True if the fault was in force between (shortly before) the first missed write and the end of the operation.
    fn overlaps(&self, span: &FaultSpan) -> bool {
        let operation = &self.subject.operation;
        let t = staleness(self.subject.verdict).map_or(Duration::ZERO, |stale| stale.t);
        let since = operation.invoked.saturating_sub(t + LEAD);
        span.from <= operation.returned && since <= span.until
    }
}

/// The time that the run has certainly reached, going by this event; 0 if the event does not tell.
pub(super) fn time_reached(event: &Event) -> Duration {
    match event {
        Event::Returned(_) | Event::Stored(_) | Event::Milestone { .. } => event.at(),
        _ => Duration::ZERO,
    }
}

/// Nodes are assumed to report their answers to an operation within this time after it has returned. Before then, the timeline does not say
/// that a node gave no answer.
const REPORTED_WITHIN: Duration = Duration::from_secs(2);
/// A fault is still mentioned if it ended at most this long before the explained events began.
const LEAD: Duration = Duration::from_millis(100);
