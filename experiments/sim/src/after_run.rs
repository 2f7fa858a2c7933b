//! Lets a world go on after the end of its run, to see whether requests succeed again.

use super::event::SimEvent;
use super::world::World;
use bytes::Bytes;
use std::time::Duration;
use tidemark_core::event::{Event, Operation};
use tidemark_core::id::NodeId;

impl World {
    /// See [`Simulation::wait`](super::Simulation::wait).
    pub(super) fn wait(&mut self, time: Duration) {
        let until = self.now + time;
        // An alarm that the clients have not set does nothing.
        self.queue.push(until, SimEvent::Clients);
        self.go_while(|world| world.now < until);
    }

    /// See [`Simulation::take_events`](super::Simulation::take_events).
    pub(super) fn take_events(&mut self, count: usize) {
        let mut left = 0..count;
        self.go_while(|_| left.next().is_some());
    }

    /// See [`Simulation::read_and_write`](super::Simulation::read_and_write).
    pub(super) fn read_and_write(&mut self, client: NodeId, key: Bytes) -> Vec<Operation> {
        let mut actions = std::mem::take(&mut self.actions);
        self.clients
            .read_and_write(self.now, client, key, &mut actions);
        self.apply_actions(actions);
        self.go_while(|world| world.clients.next_due().is_some())
    }

    /// Goes on after the end of the run. Returns the operations that end meanwhile, and drops all other events.
    fn go_while(&mut self, mut goes_on: impl FnMut(&Self) -> bool) -> Vec<Operation> {
        let mut operations = Vec::new();
        for _ in 0..self.options.happenings {
            let Some((at, due_event)) = goes_on(self).then(|| self.queue.pop()).flatten() else {
                break;
            };
            self.now = at;
            self.on_event(due_event);
            operations.extend(self.events.drain(..).filter_map(|event| match event {
                Event::Returned(operation) => Some(*operation),
                _ => None,
            }));
        }
        operations
    }
}
