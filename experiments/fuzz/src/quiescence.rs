//! Whether a cluster has come to rest by the middle of its quiet phase.

use super::convergence::quiet;
use super::network::round_trip;
use super::trial_run::TrialRun;
use tidemark_core::event::{Event, OperationKind};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Quiescence {
    Reached,
    /// Replicas still store keys, or a stream may still have writes to send.
    CatchingUp,
    /// A message that a fault delayed still arrives. The store cannot know of it before.
    Delayed,
}

impl Quiescence {
    pub(super) fn of(trial: &TrialRun<'_>) -> Self {
        let quiet = quiet(trial.plan);
        let late = quiet..trial.plan.duration.0 + trial.plan.settle.0;
        let signs = trial.events.iter().map(|event| match event {
            Event::Stored(it) if it.at > quiet => Self::CatchingUp,
            Event::Fate(it) if it.faulty && late.contains(&it.at.saturating_add(it.intended)) => {
                Self::Delayed
            }
            _ => Self::Reached,
        });
        let backlog = may_have_backlog(trial).then_some(Self::CatchingUp);
        signs.chain(backlog).max().unwrap_or(Self::Reached)
    }
}

/// A stream may need two round trips for each batch. A write that is already superseded changes no replica, so no event shows the progress.
fn may_have_backlog(trial: &TrialRun<'_>) -> bool {
    let plan = trial.plan;
    let has_streams = matches!(plan.replication.kind.as_str(), "causal" | "bounded");
    let batch = plan
        .replication
        .options
        .get("batch")
        .and_then(|it| it.as_f64());
    batch.filter(|_| has_streams).is_some_and(|batch| {
        let writes = trial.events.iter().map(|event| match event {
            Event::Returned(it) if it.kind != OperationKind::Get => f64::from(it.attempts),
            _ => 0.0,
        });
        let batches = writes.sum::<f64>() / batch;
        2.0 * batches * round_trip(plan, 0.9).as_secs_f64() > plan.settle.0.as_secs_f64()
    })
}
