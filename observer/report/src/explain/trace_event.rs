//! The parts of a run's events that the trace of a stale read needs. They are small, so that a run can keep many of them in memory.

use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Direction, Event, MachineChange, Operation, OperationKind, StoreEvent};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::Method;
use tidemark_metrics::messages::{Message, MessageId};
use tidemark_stats::packed::PackedDuration;

/// An event that may be needed to explain a stale read. The event in which the stale read itself returns is not one of these.
pub(super) enum TraceEvent {
    /// The network has decided whether and when a request, or a message between nodes, arrives.
    Fate(Message),
    /// The response to a client's request has left the node.
    Answered {
        at: PackedDuration,
        request: MessageId,
    },
    WriteReturned(Box<Operation>),
    /// A replica has stored a key. `sender` is the node whose message made it do so, if that is known.
    Stored {
        stored: Box<StoreEvent>,
        sender: Option<NodeId>,
    },
    /// A node has kept a write as a hint, or no longer keeps it.
    Hint(Box<MaintenanceEvent>),
    Machine {
        at: PackedDuration,
        node: NodeId,
        change: MachineChange,
    },
}

impl TraceEvent {
    /// Condenses the next event of a run; `None` if it cannot help to explain a stale read. `message` is the one that the event is about.
    /// `last_received` tracks each node's last message, so pass the same one to every call.
    pub(super) fn of(
        event: &Event,
        message: Option<&Message>,
        last_received: &mut LastReceived,
    ) -> Option<Self> {
        match event {
            Event::Fate(record) => Some(match record.direction {
                Direction::Request => Self::Fate(message?.clone()),
                Direction::Response => Self::Answered {
                    at: PackedDuration::of(record.at),
                    request: message?.id,
                },
            }),
            Event::Received { .. } => {
                last_received.observe(event);
                None
            }
            Event::Returned(operation) if operation.kind != OperationKind::Get => {
                Some(Self::WriteReturned(operation.clone()))
            }
            Event::Stored(stored) => Some(Self::Stored {
                stored: stored.clone(),
                sender: last_received.sender(stored),
            }),
            Event::Upkeep(upkeep) => match upkeep.kind {
                MaintenanceKind::HintKept
                | MaintenanceKind::HintDelivered
                | MaintenanceKind::HintExpired
                | MaintenanceKind::HintPassedOn => Some(Self::Hint(upkeep.clone())),
                _ => None,
            },
            Event::Machine { at, node, change } => Some(Self::Machine {
                at: PackedDuration::of(*at),
                node: *node,
                change: *change,
            }),
            _ => None,
        }
    }
}

/// The last message that each node received, and when.
#[derive(Default)]
pub struct LastReceived(BTreeMap<NodeId, (Duration, MessageId)>);

impl LastReceived {
    /// Processes the next event of the run.
    pub fn observe(&mut self, event: &Event) {
        if let Event::Received { at, .. } = event
            && let Some(message) = MessageId::of(event)
        {
            self.0.insert(message.to, (*at, message));
        }
    }

    /// The node whose message caused this store event. `None` if the sender is unknown or is a client.
    #[must_use]
    pub fn sender(&self, stored: &StoreEvent) -> Option<NodeId> {
        self.cause(stored).map(|message| message.from)
    }

    /// The message from another node that caused this store event, if that is known.
    pub(super) fn cause(&self, stored: &StoreEvent) -> Option<MessageId> {
        let (at, message) = *self.0.get(&stored.node)?;
        // A store event belongs to the last message received only if both have the same time and method.
        // The exception is a node that has begun an exchange of anti-entropy: it stores the peer's answer as a repair.
        let is_pulled = message.method == Method::AntiEntropy && stored.method == Method::Repair;
        let is_cause = at == stored.at && (message.method == stored.method || is_pulled);
        (is_cause && !message.is_from_client()).then_some(message)
    }
}
