//! What a user's simulated run collects for the checks of its promises, so that they need one simulation less.

use super::determinism::{EventHash, is_in_every_trial};
use super::message_faults::rules_with;
use crate::run::trial_run::{
    FinalState, LONG_DELAY, TrialRun, ample_events, catch_panic, collect_for_checks, is_thorough,
};
use tidemark_core::event::Event;
use tidemark_network::rule::RuleEffect;
use tidemark_plan_language::Plan;
use tidemark_sim::{EventCount, Simulation};

/// What a run collects for the checks of its promises. The run must report all events.
pub enum RunEvidence {
    /// The check of determinism needs a second simulation anyway. That one serves all other checks too, once the run has freed its memory.
    Hash(EventHash),
    /// The run itself is checked.
    Recording(Box<RunRecording>),
}

/// The events of a run that the checks look at, and the state of its cluster afterwards.
pub struct RunRecording {
    has_all_messages: bool,
    events: Vec<Event>,
    final_state: Option<FinalState>,
}

impl RunEvidence {
    /// Begins to collect for a run of `plan`; `None` if the run has nothing that the checks could use.
    #[must_use]
    pub fn new(plan: &Plan) -> Option<Self> {
        if plan.check_promises == Some(true) {
            return Some(Self::Hash(EventHash::new(plan)));
        }
        // Built-in replication is checked with its invariants switched on, and they must not stop the user's run. And events do not tell
        // which messages were corrupted, so only the simulator can select those.
        let is_recorded = plan.checks_promises()
            && plan.replication.is_protocol()
            && rules_with(plan, &RuleEffect::Corrupts).is_empty();
        is_recorded.then(|| {
            Self::Recording(Box::new(RunRecording {
                has_all_messages: is_thorough(plan),
                events: Vec::new(),
                final_state: None,
            }))
        })
    }

    /// Prepares the run's simulation, before any time has passed.
    pub fn begin(&self, plan: &Plan, simulation: &mut Simulation) {
        if let Self::Recording(_) = self {
            collect_for_checks(plan, simulation);
        }
    }

    /// Adds the next events of the run.
    pub fn add(&mut self, events: &[Event]) {
        match self {
            Self::Hash(hash) => hash.add(events),
            Self::Recording(recording) => {
                let is_kept = |event: &&Event| {
                    recording.has_all_messages
                        || is_in_every_trial(event)
                        || matches!(event, Event::Fate(message) if message.intended > LONG_DELAY)
                };
                recording
                    .events
                    .extend(events.iter().filter(is_kept).cloned());
            }
        }
    }

    /// Examines the cluster of a run that has reached its end after `count` steps. If a node panics meanwhile, or the run took more steps
    /// than the checks allow, the recording is given up. The checks then simulate the run again, and report that.
    pub fn end(&mut self, plan: &Plan, mut simulation: Simulation, count: EventCount) {
        let Self::Recording(recording) = self else {
            return;
        };
        let trial = TrialRun::of(plan, std::mem::take(&mut recording.events));
        let limit = ample_events(plan);
        simulation.limit_events(limit);
        if count.happenings < limit
            && let Ok(trial) = catch_panic(|| trial.examined(&mut simulation))
        {
            recording.events = trial.events;
            recording.final_state = trial.final_state;
        }
    }
}

impl RunRecording {
    /// The run as the checks see it; `None` if its cluster was not examined.
    pub(super) fn into_trial(self, plan: &Plan) -> Option<TrialRun<'_>> {
        Some(TrialRun {
            final_state: Some(self.final_state?),
            ..TrialRun::of(plan, self.events)
        })
    }
}
