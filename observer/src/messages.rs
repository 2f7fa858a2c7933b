//! Follows a message from its sender through the network to its receiver. Each of the three reports an event with the message's number.

use smallvec::SmallVec;
use std::time::Duration;
use tidemark_core::event::{DeliveryOutcome, Direction, Event};
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_core::message::Method;
use tidemark_stats::lookup::ExpiringMap;
use tidemark_stats::packed::PackedDuration;

/// Tells for each event which message it is about, and what has happened to that message so far.
pub struct MessageTracker {
    /// How long a message is followed, at least.
    memory: Duration,
    /// The messages that were sent, and about which more events may come.
    in_flight: ExpiringMap<MessageId, Message>,
    /// The message of the latest event, if it is in `in_flight`.
    latest: Option<MessageId>,
    /// True if no further event can be about `latest`. It is dropped at the next event.
    is_latest_over: bool,
    /// The message of the latest event, if its sender did not report it.
    unreported: Option<Message>,
}

/// What is known of a message. The response to a client's request counts as a further event of that request.
#[derive(Clone)]
pub struct Message {
    /// Which message it is.
    pub id: MessageId,
    /// When it was sent; `None` if its sender did not report that.
    pub sent: Option<PackedDuration>,
    /// The operations that its sender says it carries. The last is the one that it was sent for.
    pub operations: SmallVec<[OperationId; 1]>,
    /// What the network did with it; `None` until that is reported.
    pub verdict: Option<DeliveryOutcome>,
    /// When the network delivers its first copy, if it does.
    pub arrival: Option<PackedDuration>,
    /// When its receiver began to handle each copy. Nodes do not report that for the requests of clients.
    pub received: SmallVec<[PackedDuration; 1]>,
}

/// Identifies a message in the events of its sender, of the network and of its receiver.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The kind of request or reply.
    pub method: Method,
    /// The message's number among those with the same sender, receiver and method.
    pub k: u64,
}

impl MessageTracker {
    /// Starts without any messages. A message may be forgotten once `memory` has passed since it was sent.
    #[must_use]
    pub fn new(memory: Duration) -> Self {
        Self {
            memory,
            in_flight: ExpiringMap::default(),
            latest: None,
            is_latest_over: false,
            unreported: None,
        }
    }

    /// Processes the next event of the run, and returns [`Self::latest`].
    pub fn observe(&mut self, event: &Event) -> Option<&Message> {
        if let Some(latest) = self.latest.take().filter(|_| self.is_latest_over) {
            self.in_flight.remove(&latest);
        }
        self.unreported = None;

        let id = MessageId::of(event)?;
        let known = match event {
            Event::Sent { at, .. } => {
                let new = || Message::unreported(id);
                Some(self.in_flight.touch(*at, self.memory, id, new))
            }
            _ => self.in_flight.get_mut(&id),
        };
        let Some(message) = known.filter(|known| known.is_subject_of(event)) else {
            return Some(self.unreported.insert(Message::unreported(id)));
        };
        message.add(event);
        self.latest = Some(id);
        self.is_latest_over = is_response(event) || message.is_complete();
        Some(message)
    }

    /// The message that the latest event is about; `None` if it is about none, or about one of another store.
    #[must_use]
    pub fn latest(&self) -> Option<&Message> {
        let followed = self.latest.and_then(|id| self.in_flight.get(&id));
        followed.or(self.unreported.as_ref())
    }
}

impl Message {
    /// The operation that the message was sent for; `None` if its sender did not report it.
    #[must_use]
    pub fn operation(&self) -> Option<OperationId> {
        self.operations.last().copied()
    }

    fn unreported(id: MessageId) -> Self {
        Self {
            id,
            sent: None,
            operations: SmallVec::new(),
            verdict: None,
            arrival: None,
            received: SmallVec::new(),
        }
    }

    /// False if an event with this message's number is about another message.
    fn is_subject_of(&self, event: &Event) -> bool {
        match event {
            // A node's message has one fate. A client's request may be tried again.
            Event::Fate(_) => {
                self.verdict.is_none() || self.id.is_from_client() || is_response(event)
            }
            Event::Received { operation, .. } => self.operation() == Some(*operation),
            _ => true,
        }
    }

    /// Adds what an event says about this message.
    fn add(&mut self, event: &Event) {
        match event {
            Event::Sent { at, operation, .. } => {
                // A message has an event for each of its operations, all at one time. A restarted node uses its numbers again, but later.
                let sent = PackedDuration::of(*at);
                if self.sent.is_some_and(|earlier| earlier != sent) {
                    *self = Self::unreported(self.id);
                }
                self.sent = Some(sent);
                self.operations.push(*operation);
            }
            Event::Fate(record) if !is_response(event) => {
                self.verdict = Some(record.verdict);
                self.arrival = record.arrival().map(PackedDuration::of);
            }
            Event::Received { at, .. } => self.received.push(PackedDuration::of(*at)),
            _ => {}
        }
    }

    /// True if no further event can be about this message. The history does not say how many copies a duplicated message has.
    fn is_complete(&self) -> bool {
        let is_single = (self.verdict).is_some_and(|fate| fate != DeliveryOutcome::Duplicated);
        is_single && !self.received.is_empty() && !self.id.is_from_client()
    }
}

impl MessageId {
    /// The message that an event is about; `None` if it is about none, or if the method is not one of Tidemark's.
    #[must_use]
    #[rustfmt::skip]
    pub fn of(event: &Event) -> Option<Self> {
        match *event {
            Event::Sent { from, to, method, k, .. } | Event::Received { from, to, method, k, .. } => Some(Self { from, to, method, k }),
            Event::Fate(ref fate) => Some(Self { from: fate.from, to: fate.to, method: Method::named(&fate.method)?, k: fate.k }),
            _ => None,
        }
    }

    /// True if the message is a client's request.
    #[must_use]
    pub fn is_from_client(self) -> bool {
        self.from.role() == Role::Client
    }
}

/// True if the event is the fate of a response to a client.
fn is_response(event: &Event) -> bool {
    matches!(event, Event::Fate(record) if record.direction == Direction::Response)
}
