//! Runs a plan, and judges every promise that applies to it.

use super::PlanMutation;
use super::applicable_promises::promised;
use super::check_context::{record, records};
use super::check_result::{CheckResult, CheckResults, outside, unsettled};
use super::guarantee::Guarantee;
use super::network::round_trip;
use super::quiescence::Quiescence;
use super::tombstones::grace_cycle;
use super::trial_run::{TrialRun, caught};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::Event;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::span::Span;
use tidemark_plan::Plan;
use tidemark_replica::promises::LevelPromise;
use tidemark_verdict::{Coverage, NotJudgedReason, ReasonKind};

/// What a run showed.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) promises: CheckResults,
    pub(super) coverage: Coverage,
    /// The kinds of the faults that began.
    pub(super) fault_kinds: BTreeSet<String>,
    /// What nodes did for the cluster, such as suspecting a peer or dropping a hint.
    pub(super) maintenance_kinds: BTreeSet<MaintenanceKind>,
}

impl Findings {
    /// The broken promises, each with an example.
    pub(super) fn broken(&self) -> BTreeMap<Guarantee, String> {
        let all = self.promises.iter();
        all.filter_map(|(promise, record)| Some((*promise, record.broken.clone()?)))
            .collect()
    }
}

/// Replaces each broken promise by its sentence, which is how the public interface names promises.
pub(super) fn by_sentence(broken: BTreeMap<Guarantee, String>) -> BTreeMap<&'static str, String> {
    broken
        .into_iter()
        .map(|(promise, example)| (promise.text(), example))
        .collect()
}

/// Which plans run a second time, to show that the simulator is deterministic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DeterminismCheck {
    Always,
    /// Only those whose trials are [thorough](Trial::is_thorough).
    Sample,
}

/// Runs a plan and checks it.
pub(super) fn find(plan: &Plan, plant: PlanMutation, repeat: DeterminismCheck) -> Findings {
    let (guarantee, example) = match caught(|| patiently(plan, plant, repeat)) {
        Ok(Ok(findings)) => return findings,
        Ok(Err(reason)) => (Guarantee::RunEnds, reason),
        Err(panic) => (Guarantee::NoPanic, panic),
    };
    let mut promises = cut_short(plan, &[Guarantee::NoPanic]);
    promises.insert(guarantee, CheckResult::broken(example));
    Findings {
        promises,
        ..Findings::default()
    }
}

/// How a plan breaks one promise. It spares the checks and the longer runs that only other promises need.
pub(super) fn violation(plan: &Plan, plant: PlanMutation, promise: Guarantee) -> Option<String> {
    let is_of_simulator = matches!(
        promise,
        Guarantee::RunEnds | Guarantee::NoPanic | Guarantee::Deterministic
    );
    if promise.takes_time() || plan.time_scale != 1.0 || is_of_simulator {
        return find(plan, plant, DeterminismCheck::Sample)
            .promises
            .remove(&promise)?
            .broken;
    }
    caught(|| record(&TrialRun::run(plan, plant).ok()?, promise)?.broken).ok()?
}

/// The records of a run that did not reach its end: the promises of its plan and `more`, none of them judged.
pub(super) fn cut_short(plan: &Plan, more: &[Guarantee]) -> CheckResults {
    let trial = TrialRun::of(plan, Vec::new());
    let obstacle = NotJudgedReason::new(
        ReasonKind::CutShort,
        "the run was cut short",
        "let it run to its end",
    );
    let all = promised(&trial).into_iter().chain(more.iter().copied());
    let applicable = all.filter(|guarantee| guarantee.applies(&trial));
    let record = |promise: Guarantee| (promise, CheckResult::not_judged(obstacle.clone()));
    applicable.map(record).collect()
}

/// Checks a plan. What takes time counts as broken only if longer quiet phases do not mend it: one ten times as long, one of a minute,
/// and, if replicas are still catching up then or the network is very slow, one ten times as long again.
/// Each lasts several grace periods of tombstones.
fn patiently(
    plan: &Plan,
    plant: PlanMutation,
    repeat: DeterminismCheck,
) -> Result<Findings, String> {
    let (mut findings, mut rest) = once(plan, plant, Some(repeat))?;
    let may_recover = |promise: &Guarantee, record: &CheckResult| {
        let is_early = record
            .obstacle
            .as_ref()
            .is_some_and(|it| it.reason == ReasonKind::NotSettled);
        promise.takes_time() && (record.broken.is_some() || is_early)
    };
    let mut longer = plan.clone();
    for attempt in 0..3 {
        let mut records = findings.promises.iter();
        if !records.any(|(promise, record)| may_recover(promise, record)) {
            break;
        }
        longer.settle = Span(match longer.settle.0 {
            settle if attempt == 0 => (settle * 10).max(grace_cycle(plan).unwrap_or_default() * 5),
            settle if settle < MINUTE => MINUTE,
            settle
                if rest == Quiescence::CatchingUp
                    || settle < round_trip(plan, 0.99) * ROUND_TRIPS =>
            {
                settle * 10
            }
            _ => break,
        });
        // A run that does not end mends nothing.
        let Ok((mut later, later_rest)) = once(&longer, plant, None) else {
            break;
        };
        rest = later_rest;
        for (promise, record) in &mut findings.promises {
            if may_recover(promise, record) {
                *record = later
                    .promises
                    .remove(promise)
                    .unwrap_or_else(CheckResult::held);
                record.caveat = Some(format!("with settle = \"{}\"", longer.settle));
            }
        }
    }
    let recovers = Guarantee::OfLevel(LevelPromise::Recovers);
    for (promise, record) in findings
        .promises
        .iter_mut()
        .filter(|(promise, _)| promise.takes_time())
    {
        *record = std::mem::take(record)
            .unless(|| (rest == Quiescence::Delayed).then(|| unsettled(DELAYED)))
            .unless(|| (*promise == recovers).then(|| fails_without_faults(plan, plant))?);
    }
    Ok(findings)
}

/// Runs a plan without its faults. If requests fail then too, its limits or quorums are the cause.
fn fails_without_faults(plan: &Plan, plant: PlanMutation) -> Option<NotJudgedReason> {
    let mut control = plan.clone();
    control.fault.clear();
    let failure = TrialRun::run(&control, plant).ok()?.aftermath?.failure?;
    let cause = format!(
        "requests fail with {} even without the faults",
        failure.status
    );
    Some(outside(
        cause,
        "choose limits, quorums and timeouts with which they succeed",
    ))
}

/// Runs a plan and checks it. With `repeat`, it may run twice.
fn once(
    plan: &Plan,
    plant: PlanMutation,
    repeat: Option<DeterminismCheck>,
) -> Result<(Findings, Quiescence), String> {
    let scaled = (plan.time_scale != 1.0).then(|| plan.clone().scaled());
    let mut trial = TrialRun::run(plan, plant)?;
    trial.plan = scaled.as_ref().unwrap_or(plan);
    let mut promises = records(&trial);
    promises.insert(Guarantee::NoPanic, CheckResult::held());
    if repeat.is_some_and(|repeat| repeat == DeterminismCheck::Always || trial.is_thorough()) {
        let again = TrialRun::run(plan, plant)?;
        let mut record = CheckResult::default();
        record.add(|| {
            let mut both = trial.events.iter().zip(&again.events);
            let first = both.find(|(one, other)| one != other);
            let evidence = first.map(|(one, other)| format!("first {one:?}, then {other:?}"));
            let is_longer = trial.events.len() != again.events.len();
            evidence.or_else(|| is_longer.then(|| "one run has more events".to_owned()))
        });
        promises.insert(Guarantee::Deterministic, record);
    }
    let (mut maintenance_kinds, mut fault_kinds) = (BTreeSet::new(), BTreeSet::new());
    for event in &trial.events {
        if let Event::Upkeep(upkeep) = event {
            maintenance_kinds.insert(upkeep.kind);
        } else if let Event::Fault(span) = event {
            fault_kinds.insert(span.kind.clone());
        }
    }
    Ok((
        Findings {
            promises,
            maintenance_kinds,
            fault_kinds,
            coverage: tidemark_metrics::coverage::of_events(&trial.events),
        },
        Quiescence::of(&trial),
    ))
}

const DELAYED: &str =
    "messages that a fault delayed still arrive when the cluster should have settled";
/// More than a membership change takes.
const ROUND_TRIPS: u32 = 30;
const MINUTE: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use tidemark_core::registry::Promise;

    /// If this fails, a retry that the store cannot recognize any more counts as a broken promise, or other plans are not checked.
    #[test]
    fn writes_may_come_back_only_once_their_key_has_forgotten_them() {
        for (most, is_promised) in [(5, false), (1_000, true)] {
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
            let findings = find(&plan.unwrap(), &|_| {}, DeterminismCheck::Sample).promises;
            let broken = findings.values().find_map(|record| record.broken.as_ref());
            assert_eq!(broken, None, "most: {most}");
            let promise = Guarantee::OfStrategy(Promise::SupersedesWhatWasRead);
            assert_eq!(
                findings[&promise].obstacle.is_none(),
                is_promised,
                "most: {most}"
            );
        }
    }
}
