//! Computes the results of a run while it happens, without its files.

use super::{Observation, Observed, RunFacts};
use crate::judge::Lookahead;
use std::cmp::Ordering;
use std::time::Duration;
use tidemark_history::history::rank;
use tidemark_proto::event::Event;

/// Observes a run that reports its events in order of time, as the simulator does. The results are the same as those of
/// [`observe_files`](super::observe_files).
pub struct Live {
    /// `None` after an event that came too late.
    observation: Option<Observation>,
    /// The time of the latest event.
    now: Duration,
    /// All events at that time. They are observed in the order that they have in files.
    waiting: Vec<Event>,
    ahead: Lookahead,
}

impl Live {
    /// Starts without any events.
    #[must_use]
    pub fn new(facts: RunFacts) -> Self {
        Self {
            observation: Some(Observation::new(facts)),
            now: Duration::ZERO,
            waiting: Vec::new(),
            ahead: Lookahead::default(),
        }
    }

    /// Takes in the next event.
    pub fn observe(&mut self, event: Event) {
        let Some(observation) = &mut self.observation else {
            return;
        };
        match event.at().cmp(&self.now) {
            // It has no time. It only has to come before the first write of its key.
            Ordering::Less if matches!(event, Event::Placed { .. }) => observation.observe(&event),
            Ordering::Less => self.observation = None,
            Ordering::Equal => self.waiting.push(event),
            Ordering::Greater => {
                settle(observation, &mut self.ahead, &mut self.waiting);
                self.now = event.at();
                self.waiting.push(event);
            }
        }
    }

    /// Returns the results. Returns `None` if an event came too late, such as the end of a membership change, which is reported
    /// with the time of its start. Files can put such events in order.
    #[must_use]
    pub fn report(mut self) -> Option<Observed> {
        let mut observation = self.observation?;
        settle(&mut observation, &mut self.ahead, &mut self.waiting);
        self.ahead.end();
        catch_up(&mut observation, &mut self.ahead);
        Some(observation.report())
    }
}

/// Observes the events of one moment.
fn settle(observation: &mut Observation, ahead: &mut Lookahead, moment: &mut Vec<Event>) {
    moment.sort_by_key(rank);
    for event in moment.drain(..) {
        ahead.push(event);
        catch_up(observation, ahead);
    }
}

fn catch_up(observation: &mut Observation, ahead: &mut Lookahead) {
    while let Some(event) = ahead.pop(&mut observation.judge) {
        observation.observe(&event);
    }
}
