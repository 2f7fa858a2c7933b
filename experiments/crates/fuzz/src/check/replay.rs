//! Checks a finished run, simulated or real, against the promises of its plan.

use super::check_context::check_promises;
use super::check_result::{CheckResult, CheckResults, not_settled};
use super::consistency_levels::uses_version_order;
use super::evidence::RunEvidence;
use super::findings::{DeterminismCheck, check_run, cut_short_results};
use crate::check::promise_row::in_report_order;
use crate::check::row;
use crate::run::trial_run::{TrialRun, is_checked};
use serde::{Deserialize, Serialize};
use tidemark_core::event::{DetailLevel, Event, Milestone};
use tidemark_core::registry::Promise;
use tidemark_plan_language::Plan;
use tidemark_verdict::{Claim, Coverage, NotJudgedReason, ReasonKind};

/// What a run showed about one promise.
#[derive(Serialize, Deserialize)]
pub struct CheckedPromise {
    pub name: Promise,
    /// How often the promise was checked.
    pub chances: u64,
    /// The result, before it is adjusted for unplanned events of the run, such as a process that died.
    pub claim: Claim,
    /// True if the promise was not judged, although the run seems to break it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_contradicted: bool,
}

/// Checks a run on real processes against every promise that applies to it. If its `history` does not reach the end of the run, no promise
/// is judged.
pub fn claims_of_history<E>(
    plan: &Plan,
    coverage: &Coverage,
    history: impl Iterator<Item = Result<Event, E>>,
) -> Result<Vec<CheckedPromise>, E> {
    let mut events = Vec::new();
    let mut has_ended = false;
    for event in history {
        let event = event?;
        if let Event::Milestone { milestone, .. } = event {
            has_ended |= milestone == Milestone::Ended;
        }
        if is_checked(&event) {
            events.push(event);
        }
    }
    if !has_ended {
        return Ok(pending_claims(plan));
    }
    let results = check_real_run(&TrialRun::of(&plan.clone().scaled(), events));
    Ok(reported(results, coverage))
}

/// Checks a simulated run that has reached its end against every promise that applies to it. Unless `evidence` has a recording of the run, it
/// is simulated again, because the checks also examine the cluster afterwards.
pub fn claims_of_simulation(
    plan: &Plan,
    coverage: &Coverage,
    evidence: Option<RunEvidence>,
) -> Vec<CheckedPromise> {
    let plan = Plan {
        events: DetailLevel::All,
        ..plan.clone()
    };
    let (hash, recorded) = match evidence {
        Some(RunEvidence::Hash(hash)) => (Some(hash), None),
        Some(RunEvidence::Recording(recording)) => (None, recording.into_trial(&plan)),
        None => (None, None),
    };
    let repeat = match plan.check_promises {
        Some(true) => DeterminismCheck::Always(hash),
        Some(false) | None => DeterminismCheck::Never,
    };
    reported(
        check_run(&plan, recorded, &|_| {}, repeat).promises,
        coverage,
    )
}

/// Lists the promises of a plan whose run has not ended, each with the status "not judged".
pub fn pending_claims(plan: &Plan) -> Vec<CheckedPromise> {
    reported(cut_short_results(plan, &[]), &Coverage::default())
}

/// Turns the results of checks into claims. `coverage` counts the situations in the run that could have broken them.
fn reported(results: CheckResults, coverage: &Coverage) -> Vec<CheckedPromise> {
    let checked = in_report_order(results).into_iter().map(|(name, result)| {
        let status = result.status(coverage.of(result.kind));
        CheckedPromise {
            name,
            chances: result.chances,
            claim: row(name).claim(status),
            is_contradicted: false,
        }
    });
    checked.collect()
}

/// Checks the promises of a run on real processes. Unlike a simulation, such a run may lack events in its history, and cannot be given more
/// time to settle.
fn check_real_run(trial: &TrialRun<'_>) -> CheckResults {
    let missing_events = missing_events(trial);
    let mut results = check_promises(trial);
    for (promise, result) in &mut results {
        let may_lack_chances = result.chances == 0 && trial.plan.events != DetailLevel::All;
        // Without a record of what replicas store, a check that needs the order of versions would miss most violations.
        let lacks_version_order = result.broken.is_none()
            && matches!(trial.plan.events, DetailLevel::None | DetailLevel::Faults)
            && uses_version_order(trial.plan, *promise);
        if let Some(obstacle) = &missing_events
            && (row(*promise).needs_every_event || may_lack_chances || lacks_version_order)
        {
            *result = CheckResult::not_judged(obstacle.clone());
        } else if row(*promise).takes_time
            && let Some(example) = result.broken.take()
        {
            // The simulator would retry with a longer quiet phase before it calls a liveness promise broken, but a real run cannot be
            // extended.
            result.obstacle = Some(not_settled(format!(
                "{example}, but the store may need more time"
            )));
        }
    }
    results
}

/// Returns a reason not to judge the promise if the history of a run on real processes may lack events.
fn missing_events(trial: &TrialRun<'_>) -> Option<NotJudgedReason> {
    let obstacle =
        |cause: &str, remedy: &str| NotJudgedReason::new(ReasonKind::MissingEvents, cause, remedy);
    if trial.plan.events != DetailLevel::All {
        return Some(obstacle(
            "the plan does not record every event",
            "set events = \"all\"",
        ));
    }
    let cause = trial.events.iter().find_map(|event| match event {
        Event::Gap(_) => Some("some events are missing from the history"),
        Event::Machine { change, .. } if change.is_death() => {
            Some("a node was killed, so its last events may be missing")
        }
        _ => None,
    })?;
    Some(obstacle(cause, "use --backend sim"))
}
