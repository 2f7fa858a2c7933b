//! The events of a run that can belong to the story of one operation. A long run has millions of events, and a story needs few of them.

use super::FoundOperation;
use super::timeline::time_reached;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::Event;
use tidemark_core::id::NodeId;
use tidemark_history::Selection;
use tidemark_metrics::messages::MessageId;

/// What happened to an operation's key and to the cluster, and the messages of the operation and of the write that it missed.
#[derive(Default)]
pub(super) struct Excerpt {
    pub(super) events: Vec<Event>,
    /// The latest time that the whole run has reached.
    pub(super) until: Duration,
    /// The messages that carry the operation or the write that it missed.
    messages: BTreeSet<MessageId>,
    /// For each node, the event of the last message that it received, unless that is in `events`. It is needed only if the node then
    /// stores the key, to tell who sent the version.
    last_received: BTreeMap<NodeId, Event>,
}

impl Excerpt {
    /// Reads the events of a run to its end, since the story may go on until then: a hint is delivered late, or a replica restarts.
    pub(super) fn of<I: Iterator<Item = Result<Event, E>>, E>(
        subject: &FoundOperation,
        events: impl FnOnce(&Selection) -> Result<I, E>,
    ) -> Result<Self, E> {
        let own = &subject.operation;
        // This must include every event that `add` keeps.
        let selection = Selection::About {
            key: own.key.clone(),
            operations: [&[own.id], subject.missed.as_slice(), &own.versions].concat(),
        };
        let mut excerpt = Self::default();
        for event in events(&selection)? {
            excerpt.add(subject, event?);
        }
        Ok(excerpt)
    }

    fn add(&mut self, subject: &FoundOperation, event: Event) {
        self.until = self.until.max(time_reached(&event));
        if let Event::Sent { operation, .. } = event
            && subject.is_about(operation)
        {
            self.messages.extend(MessageId::of(&event));
        }
        let is_needed = self.needs(subject, &event);
        match &event {
            Event::Received { to, .. } if is_needed => {
                self.last_received.remove(to);
            }
            Event::Received { to, .. } => {
                self.last_received.insert(*to, event.clone());
            }
            Event::Stored(stored) if is_needed => {
                self.events.extend(self.last_received.remove(&stored.node));
            }
            _ => {}
        }
        if is_needed {
            self.events.push(event);
        }
    }

    fn needs(&self, subject: &FoundOperation, event: &Event) -> bool {
        let own = &subject.operation;
        let is_followed = |message: MessageId| self.messages.contains(&message);
        match event {
            Event::Invoked(write) => write.key == own.key,
            // A wrong store may return the version of another key.
            Event::Returned(other) => other.key == own.key || own.versions.contains(&other.id),
            Event::Placed { key, .. } => *key == own.key,
            Event::Stored(stored) => stored.key == own.key,
            Event::Sent { operation, .. } | Event::Received { operation, .. } => {
                subject.is_about(*operation) || MessageId::of(event).is_some_and(is_followed)
            }
            // Faults in the traffic of another store show that causes can only be inferred.
            Event::Fate(record) => MessageId::of(event).map_or(record.faulty, is_followed),
            Event::Refused { operation, .. } => subject.is_about(*operation),
            Event::Upkeep(upkeep) => subject.is_about(upkeep.operation),
            Event::Fault(_) | Event::Machine { .. } | Event::Milestone { .. } | Event::Gap(_) => {
                true
            }
        }
    }
}
