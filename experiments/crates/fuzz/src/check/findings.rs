//! Runs a plan, and judges every promise that applies to it.

use super::check_context::{check_promise, check_promises};
use super::check_result::{CheckResult, CheckResults, not_settled, outside_conditions};
use super::determinism::{EventHash, check_determinism};
use super::network::round_trip;
use super::quiescence::Quiescence;
use super::tombstones::grace_cycle;
use crate::PlanMutation;
use crate::check::promises_made::promises_made;
use crate::check::row;
use crate::run::trial_run::{TrialRun, catch_panic, is_thorough};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::Event;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::registry::Promise;
use tidemark_core::span::Span;
use tidemark_plan_language::Plan;
use tidemark_verdict::{Coverage, NotJudgedReason, ReasonKind};

/// The results of running and checking one plan.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) promises: CheckResults,
    /// Counts of what happened in the run. If a promise held, these counts are the evidence that the run put it to the test.
    pub(crate) coverage: Coverage,
    /// The kinds of the faults that began.
    pub(crate) fault_kinds: BTreeSet<String>,
    /// The kinds of maintenance events in the run, such as suspecting a peer or dropping a hint.
    pub(crate) maintenance_kinds: BTreeSet<MaintenanceKind>,
    /// True if a leader was succeeded by another node.
    pub(crate) has_leader_changed: bool,
}

impl Findings {
    /// The broken promises, each with an example.
    pub(crate) fn broken(&self) -> BTreeMap<Promise, String> {
        let results = self.promises.iter();
        results
            .filter_map(|(promise, result)| Some((*promise, result.broken.clone()?)))
            .collect()
    }
}

/// Which plans run a second time, to show that the simulator is deterministic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeterminismCheck {
    /// Every plan runs twice. If the hash of an earlier run is given, that run is one of the two.
    Always(Option<EventHash>),
    /// Only the plans whose seed is picked for a [thorough check](is_thorough) run twice.
    Sample,
    /// No plan runs twice.
    Never,
}

/// Simulates a plan, and checks all its promises. A panic, or a run that does not end, is reported as a broken promise.
pub(crate) fn run_and_check(
    plan: &Plan,
    mutation: PlanMutation,
    repeat: DeterminismCheck,
) -> Findings {
    check_run(plan, None, mutation, repeat)
}

/// Like [`run_and_check`], but if the plan has been simulated already, that run can be given as `recorded`.
pub(crate) fn check_run(
    plan: &Plan,
    recorded: Option<TrialRun<'_>>,
    mutation: PlanMutation,
    repeat: DeterminismCheck,
) -> Findings {
    let check = || {
        let trial = recorded.map_or_else(|| TrialRun::run(plan, mutation), Ok)?;
        check_with_longer_quiet_phases(trial, mutation, repeat)
    };
    let (guarantee, example) = match catch_panic(check) {
        Ok(Ok(findings)) => return findings,
        Ok(Err(reason)) => (Promise::RunEnds, reason),
        Err(panic) => (Promise::NoPanic, panic),
    };
    let mut promises = cut_short_results(plan, &[Promise::NoPanic]);
    promises.insert(guarantee, CheckResult::broken(example));
    Findings {
        promises,
        ..Findings::default()
    }
}

/// Simulates a plan, and describes how it breaks one promise; `None` if it does not. Where possible, this skips the checks and the longer
/// runs that only other promises need.
pub(crate) fn violation(plan: &Plan, mutation: PlanMutation, promise: Promise) -> Option<String> {
    let is_of_simulator = matches!(
        promise,
        Promise::RunEnds | Promise::NoPanic | Promise::Deterministic
    );
    if row(promise).takes_time || plan.time_scale != 1.0 || is_of_simulator {
        return run_and_check(plan, mutation, DeterminismCheck::Sample)
            .promises
            .remove(&promise)?
            .broken;
    }
    catch_panic(|| check_promise(&TrialRun::run(plan, mutation).ok()?, promise)?.broken).ok()?
}

/// The results for a run that did not reach its end: the promises of its plan and those in `extra_promises`, all as not judged.
pub(crate) fn cut_short_results(plan: &Plan, extra_promises: &[Promise]) -> CheckResults {
    let trial = TrialRun::of(plan, Vec::new());
    let obstacle = NotJudgedReason::new(
        ReasonKind::CutShort,
        "the run was cut short",
        "let it run to its end",
    );
    let promises = promises_made(&trial)
        .into_iter()
        .chain(extra_promises.iter().copied());
    let applicable = promises.filter(|promise| (row(*promise).applies_if)(&trial));
    let not_judged = |promise: Promise| (promise, CheckResult::not_judged(obstacle.clone()));
    applicable.map(not_judged).collect()
}

/// Checks the promises of a simulated run. If a promise that only has to hold eventually is broken, the plan runs again with more time to
/// settle at the end. The promise counts as broken only if that does not help. The error says why a repetition did not end.
fn check_with_longer_quiet_phases(
    trial: TrialRun<'_>,
    mutation: PlanMutation,
    repeat: DeterminismCheck,
) -> Result<Findings, String> {
    let plan = trial.plan;
    let CheckedRun {
        mut findings,
        mut quiescence,
    } = check_once(trial, mutation, repeat)?;
    let mut longer = plan.clone();
    for attempt in 0..MAX_LONGER_RUNS {
        if !findings
            .promises
            .iter()
            .any(|(promise, result)| may_need_more_time(*promise, result))
        {
            break;
        }
        let Some(settle) = next_quiet_phase(plan, longer.settle.0, attempt, quiescence) else {
            break;
        };
        longer.settle = Span(settle);
        // If the longer run does not end, the results so far stand.
        let later = TrialRun::run(&longer, mutation)
            .and_then(|trial| check_once(trial, mutation, DeterminismCheck::Never));
        let Ok(mut later) = later else {
            break;
        };
        quiescence = later.quiescence;
        for (promise, result) in &mut findings.promises {
            if may_need_more_time(*promise, result) {
                *result = later
                    .findings
                    .promises
                    .remove(promise)
                    .unwrap_or_else(CheckResult::held);
                result.caveat = Some(format!("with settle = \"{}\"", longer.settle));
            }
        }
    }

    for (promise, result) in &mut findings.promises {
        if row(*promise).takes_time && quiescence == Quiescence::Delayed {
            *result = std::mem::take(result).excused_by(|| Some(not_settled(DELAYED)));
        }
        if *promise == Promise::Available {
            *result = std::mem::take(result).excused_by(|| fails_without_faults(plan, mutation));
        }
    }
    Ok(findings)
}

/// True if a promise is broken or not judged, but that may change if the cluster gets more time to settle at the end of the run.
fn may_need_more_time(promise: Promise, result: &CheckResult) -> bool {
    let has_not_settled = result
        .obstacle
        .as_ref()
        .is_some_and(|obstacle| obstacle.reason == ReasonKind::NotSettled);
    row(promise).takes_time && (result.broken.is_some() || has_not_settled)
}

/// Chooses how long the cluster may settle at the end of the next run. The previous run allowed `settle`. Returns `None` if more time would
/// not help.
///
/// The first repetition (`attempt` 0) gets ten times `settle`, and at least five grace periods of tombstones. Later repetitions get at
/// least a minute. Beyond a minute, the time grows tenfold again only if replicas were still catching up, or the network is very slow.
fn next_quiet_phase(
    plan: &Plan,
    settle: Duration,
    attempt: usize,
    quiescence: Quiescence,
) -> Option<Duration> {
    if attempt == 0 {
        Some((settle * 10).max(grace_cycle(plan).unwrap_or_default() * 5))
    } else if settle < MINUTE {
        Some(MINUTE)
    } else if quiescence == Quiescence::CatchingUp || settle < round_trip(plan, 0.99) * ROUND_TRIPS
    {
        Some(settle * 10)
    } else {
        None
    }
}

/// Runs a plan without its faults, to see whether requests fail even then. If they do, the plan's limits or quorums are the cause, and this
/// returns a reason not to count failed requests as a broken promise.
fn fails_without_faults(plan: &Plan, mutation: PlanMutation) -> Option<NotJudgedReason> {
    let mut control = plan.clone();
    control.fault.clear();
    let failure = TrialRun::run(&control, mutation)
        .ok()?
        .final_state?
        .failure?;
    let cause = format!(
        "requests fail with {} even without the faults",
        failure.status
    );
    Some(outside_conditions(
        cause,
        "choose limits, quorums and timeouts with which they succeed",
    ))
}

/// The findings of one run, and how far its cluster had settled.
struct CheckedRun {
    findings: Findings,
    quiescence: Quiescence,
}

/// Checks the promises of a simulated run exactly as it is. `repeat` says whether to simulate it again as a check of determinism. The error
/// says why that repetition did not end.
fn check_once(
    trial: TrialRun<'_>,
    mutation: PlanMutation,
    repeat: DeterminismCheck,
) -> Result<CheckedRun, String> {
    let plan = trial.plan;
    // The events have scaled times, so the checks need the scaled plan.
    let scaled = (plan.time_scale != 1.0).then(|| plan.clone().scaled());
    let trial = TrialRun {
        plan: scaled.as_ref().unwrap_or(plan),
        ..trial
    };

    let mut promises = check_promises(&trial);
    promises.insert(Promise::NoPanic, CheckResult::held());
    let compare_with = |earlier| check_determinism(plan, mutation, &trial, earlier);
    let determinism = match repeat {
        DeterminismCheck::Always(earlier) => Some(compare_with(earlier)?),
        DeterminismCheck::Sample if is_thorough(plan) => Some(compare_with(None)?),
        DeterminismCheck::Sample | DeterminismCheck::Never => None,
    };
    promises.extend(determinism.map(|result| (Promise::Deterministic, result)));

    let mut maintenance_kinds = BTreeSet::new();
    let mut fault_kinds = BTreeSet::new();
    let mut first_leaders = BTreeMap::new();
    let mut has_leader_changed = false;
    for event in &trial.events {
        if let Event::Upkeep(upkeep) = event {
            has_leader_changed |= upkeep.kind == MaintenanceKind::Elected
                && *first_leaders.entry(&upkeep.key).or_insert(upkeep.node) != upkeep.node;
            maintenance_kinds.insert(upkeep.kind);
        } else if let Event::Fault(span) = event {
            fault_kinds.insert(span.kind.clone());
        }
    }
    let findings = Findings {
        promises,
        maintenance_kinds,
        has_leader_changed,
        fault_kinds,
        coverage: tidemark_metrics::coverage::of_events(&trial.events),
    };
    Ok(CheckedRun {
        findings,
        quiescence: Quiescence::of(&trial),
    })
}

const DELAYED: &str =
    "messages that a fault delayed still arrive when the cluster should have settled";
/// The maximum number of times that a plan is run again to give the cluster more time to settle.
const MAX_LONGER_RUNS: usize = 3;
/// The cluster should get at least this many network round trips to settle at the end of a run. A membership change takes fewer.
const ROUND_TRIPS: u32 = 30;
const MINUTE: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// If this fails, a retry that the store cannot recognize any more counts as a broken promise, or other plans are not checked.
    #[test]
    fn writes_may_come_back_only_once_their_key_has_forgotten_them() {
        for (most, is_promised) in [(0, false), (1_000, true)] {
            let plan = Plan::simulated(json!({
                "question": "What do late copies of writes do?",
                "seed": 1,
                "duration": "2s",
                "warmup": "0s",
                "settle": "2s",
                "cluster": { "nodes": 1 },
                "replication": { "kind": "strict", "n": 1, "r": 1, "w": 1 },
                "versioning": { "kind": "dotted", "retries": { "most": most } },
                "workload": { "kind": "uniform", "keys": 1, "reads": 0.2, "value_bytes": 1 },
                "client": { "count": 1, "rate": 50.0, "timeout": "100ms", "retries": 3 },
                "fault": [{
                    "at": "500ms",
                    "for": "500ms",
                    "reorder": { "probability": 0.2, "by": "1s" },
                }],
            }));
            let findings =
                run_and_check(&plan.unwrap(), &|_| {}, DeterminismCheck::Sample).promises;
            let broken = findings.values().find_map(|result| result.broken.as_ref());
            assert_eq!(broken, None, "most: {most}");
            let promise = Promise::SupersedesWhatWasRead;
            assert_eq!(
                findings[&promise].obstacle.is_none(),
                is_promised,
                "most: {most}"
            );
        }
    }
}
