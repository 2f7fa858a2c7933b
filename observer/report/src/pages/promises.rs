//! The results of checking a run against the promises of its strategies, for programs that run such checks themselves.

use super::counterexample::{Counterexample, RunTrace};
use crate::claims;
use tidemark_core::event::Event;
use tidemark_metrics::oracle::PromiseCheck;
use tidemark_verdict::{ClaimSource, Verdict};

/// The promises that a run was checked against.
#[derive(Default)]
pub struct PromiseResults {
    /// One check for each promise that the run could have broken.
    pub checks: Vec<PromiseCheck>,
    /// The first events of the run, to show in a counterexample. Empty if all promises were kept.
    pub timeline: Timeline,
}

/// Formats the checks for a terminal: one line each, with the reason for each check that did not pass.
#[must_use]
pub fn text(checks: &[PromiseCheck]) -> String {
    let mut verdict = Verdict::default();
    for check in checks {
        verdict.judge(ClaimSource::Promise, claims::promise(check));
    }
    verdict.full_text()
}

/// The events at the start of a run.
#[derive(Default)]
pub struct Timeline {
    events: Vec<Event>,
    operations: usize,
}

impl Timeline {
    /// True if the timeline has as many events as a diagram can show.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.operations >= 20 || self.events.len() >= 100_000
    }

    /// Adds the next event of the run.
    pub fn observe(&mut self, event: &Event) {
        self.operations += usize::from(matches!(event, Event::Returned(_)));
        self.events.push(event.clone());
    }

    /// Builds a counterexample that shows all events of this timeline.
    #[must_use]
    pub fn counterexample(&self) -> Counterexample {
        Counterexample::of(&RunTrace {
            events: &self.events,
            ..RunTrace::default()
        })
    }
}
