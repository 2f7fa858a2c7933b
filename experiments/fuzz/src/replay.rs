//! Checks a finished run, simulated or real, against the promises of its plan.

use super::check_context::records;
use super::check_result::{CheckResult, CheckResults, unsettled};
use super::findings::{DeterminismCheck, cut_short, find};
use super::guarantee::Guarantee;
use super::trial_run::{TrialRun, is_checked};
use tidemark_core::event::{DetailLevel, Event, Milestone};
use tidemark_core::registry::Promise;
use tidemark_plan::Plan;
use tidemark_verdict::{Claim, Coverage, NotJudgedReason, ReasonKind};

/// Returns a claim for every promise that applies to the run, with how often it was checked. A simulated run is repeated for it.
pub fn claims<E>(
    plan: &Plan,
    backend: &str,
    coverage: &Coverage,
    history: impl Iterator<Item = Result<Event, E>>,
) -> Result<Vec<(Claim, u64)>, E> {
    let claim = |(promise, record): (Guarantee, CheckResult)| {
        (
            Claim::new(
                promise.text(),
                promise.claim_kind(),
                record.status(coverage.of(record.kind)),
            ),
            record.chances,
        )
    };
    Ok(replay(plan, backend, history)?
        .into_iter()
        .map(claim)
        .collect())
}

/// The promises of a plan whose run has not ended yet.
pub fn pending_claims(plan: &Plan) -> impl Iterator<Item = Claim> {
    let records = cut_short(plan, &[]).into_iter();
    records.map(|(promise, record)| {
        Claim::new(
            promise.text(),
            promise.claim_kind(),
            record.status(Default::default()),
        )
    })
}

fn replay<E>(
    plan: &Plan,
    backend: &str,
    history: impl Iterator<Item = Result<Event, E>>,
) -> Result<CheckResults, E> {
    let is_simulated = backend == "sim";
    let (mut events, mut has_ended) = (Vec::new(), false);
    for event in history {
        let event = event?;
        if let Event::Milestone { milestone, .. } = event {
            has_ended |= milestone == Milestone::Ended;
        }
        if !is_simulated && is_checked(&event) {
            events.push(event);
        }
    }
    if !has_ended {
        return Ok(cut_short(plan, &[]));
    }
    let mut plan = plan.clone();
    if is_simulated {
        // Files do not keep the order of simultaneous events, which the checks need. The simulator repeats it.
        plan.events = DetailLevel::All;
        return Ok(find(&plan, &|_| {}, DeterminismCheck::Always).promises);
    }
    Ok(of_real_run(&TrialRun::of(&plan.scaled(), events)))
}

fn of_real_run(trial: &TrialRun<'_>) -> CheckResults {
    let missing = match trial.plan.events {
        DetailLevel::All => trial.events.iter().find_map(|event| match event {
            Event::Gap(_) => Some((
                "some events are missing from the history",
                "use --backend sim",
            )),
            Event::Machine { change, .. } if change.is_death() => Some((
                "a node was killed, so its last events may be missing",
                "use --backend sim",
            )),
            _ => None,
        }),
        _ => Some((
            "the plan does not record every event",
            "set events = \"all\"",
        )),
    };
    let missing = missing
        .map(|(cause, remedy)| NotJudgedReason::new(ReasonKind::MissingEvents, cause, remedy));
    let mut records = records(trial);
    for (promise, record) in &mut records {
        let needs_all = needs_every_event(*promise);
        let is_empty = record.chances == 0 && trial.plan.events != DetailLevel::All;
        if let Some(obstacle) = missing.as_ref().filter(|_| needs_all || is_empty) {
            *record = CheckResult::not_judged(obstacle.clone());
        } else if let Some(example) = record.broken.take_if(|_| promise.takes_time()) {
            record.obstacle = Some(unsettled(format!(
                "{example}, but the store may need more time"
            )));
        }
    }
    records
}

/// True if a promise seems broken when some of a node's events are missing from the history.
fn needs_every_event(promise: Guarantee) -> bool {
    matches!(
        promise,
        Guarantee::ReplicasAgree
            | Guarantee::OfStrategy(
                Promise::AgreesInAnyOrder
                    | Promise::NoDeposedReads
                    | Promise::SurvivesCrash
                    | Promise::KeepsAcknowledged
                    | Promise::RepairsWhatIsRead
                    | Promise::DeliversHints
                    | Promise::Converges
                    | Promise::DetectsCrashes
            )
    )
}
