//! Checks that the same seed gives the same run.

use super::check_result::CheckResult;
use crate::PlanMutation;
use crate::run::trial_run::{TrialRun, is_checked, is_thorough};
use foldhash::quality::FixedState;
use std::hash::BuildHasher as _;
use tidemark_core::event::{DeliveryOutcome, Event};
use tidemark_plan_language::Plan;

/// A hash of the events of a simulation. With it, a run that has been simulated already counts as one of the two that the check compares.
/// It is valid only in the process that computed it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct EventHash {
    /// False if the hash skips the messages that a simulation for the checks may leave out.
    has_all_messages: bool,
    hash: u64,
}

impl EventHash {
    /// Begins the hash for a simulation of `plan` that records all events.
    #[must_use]
    pub fn new(plan: &Plan) -> Self {
        Self {
            has_all_messages: is_thorough(plan),
            hash: 0,
        }
    }

    /// Adds the next events of the simulation.
    pub fn add(&mut self, events: &[Event]) {
        for event in events {
            if self.has_all_messages || is_in_every_trial(event) {
                self.hash = FixedState::default().hash_one((self.hash, event));
            }
        }
    }
}

/// Compares `trial`, a simulation of `plan`, with another: the one that has the hash `earlier`, or else a new one. The error says why the
/// new one did not end.
pub(crate) fn check_determinism(
    plan: &Plan,
    mutation: PlanMutation,
    trial: &TrialRun<'_>,
    earlier: Option<EventHash>,
) -> Result<CheckResult, String> {
    let is_repeated = earlier.map(|earlier| {
        let mut hash = EventHash::new(plan);
        hash.add(&trial.events);
        hash == earlier
    });
    if is_repeated == Some(true) {
        return Ok(CheckResult::held());
    }
    // A hash does not tell which events differ, so a further simulation has to show an example.
    let again = TrialRun::run_unexamined(plan, mutation)?;
    let example = first_difference(&trial.events, &again.events).or_else(|| {
        (is_repeated == Some(false))
            .then(|| "the run had other events than two repetitions of it".to_owned())
    });
    let mut result = CheckResult::default();
    result.add_check(|| example);
    Ok(result)
}

/// Describes the first difference between the events of two runs; `None` if they are equal.
fn first_difference(first_run: &[Event], second_run: &[Event]) -> Option<String> {
    let mut pairs = first_run.iter().zip(second_run);
    if let Some((first, second)) = pairs.find(|(first, second)| first != second) {
        return Some(format!("first {first:?}, then {second:?}"));
    }
    (first_run.len() != second_run.len()).then(|| "one run has more events".to_owned())
}

/// True if a simulation for the checks records this event even if it leaves out most messages.
pub(super) fn is_in_every_trial(event: &Event) -> bool {
    match event {
        Event::Fate(message) => matches!(
            message.verdict,
            DeliveryOutcome::Lost | DeliveryOutcome::Duplicated
        ),
        _ => is_checked(event),
    }
}
