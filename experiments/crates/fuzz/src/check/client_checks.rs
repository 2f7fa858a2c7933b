//! Checks the promises about what clients see. It uses the same [`StalenessJudge`] that computes the figures of reports.

use super::check_result::{CheckResult, ViolatedKey};
use super::history::Ancestry;
use super::message_faults::reaches_coordinator_across_restart;
use super::replica_checks::ReplicaChecks;
use super::write_order::is_replaced;
use crate::run::trial_run::TrialRun;
use std::collections::BTreeSet;
use tidemark_core::event::{Event, Operation};
use tidemark_core::id::OperationId;
use tidemark_metrics::judge::{Lookahead, StalenessJudge, Verdict, WriteStatus};

/// Feeds the events of a run to a new `StalenessJudge`, which finds stale reads and lost writes, and returns it. Calls `on_read` for each
/// read that it classifies.
pub(crate) fn run_judge(
    trial: &TrialRun<'_>,
    mut on_read: impl FnMut(&StalenessJudge, &Operation, Verdict),
) -> StalenessJudge {
    let mut judge = StalenessJudge::new(trial.plan.view());
    let mut events = trial.events.iter();
    let mut lookahead = Lookahead::default();
    while let Some(event) = lookahead.next(&mut judge, &mut events) {
        if let (Some(verdict), Event::Returned(read)) = (judge.observe(event), event) {
            on_read(&judge, read, verdict);
        }
    }
    judge
}

/// A judge that has seen all events of the run.
fn final_judge<'a>(trial: &'a TrialRun<'_>) -> &'a StalenessJudge {
    (trial.final_judge).get_or_init(|| run_judge(trial, |_, _, _| {}))
}

/// Checks that no read missed a write that had completed before the read began.
pub(crate) fn check_no_stale_reads(trial: &TrialRun<'_>) -> CheckResult {
    let mut result = CheckResult::default();
    run_judge(trial, |judge, read, verdict| {
        if let Verdict::Judged(judgement) = verdict {
            result.add_check_of(read.id, || {
                let missed = judge.missed().first().map(|(missed, _)| *missed);
                let missed = missed.unwrap_or(judgement.newest);
                let evidence =
                    || format!("the read {} missed the completed write {missed}", read.id);
                judgement.staleness.is_some().then(evidence)
            });
        }
    });
    result
}

/// Checks that at the end of the run, some node holds each acknowledged write or a write that supersedes it.
pub(crate) fn check_no_lost_writes(
    trial: &TrialRun<'_>,
    replicas: &ReplicaChecks<'_>,
) -> CheckResult {
    let judge = final_judge(trial);
    let mut result = CheckResult {
        chances: judge.acknowledged(),
        ..CheckResult::default()
    };
    for key in judge.keys() {
        let copies = replicas.contents.live_copies(key);
        let stored_versions = Vec::from_iter(copies.flat_map(|copy| &copy.versions).copied());
        let (missing_writes, _) = judge.lost(key, &stored_versions);
        for write in missing_writes.into_iter().map(|missing| missing.write) {
            // The staleness judge orders writes by real time. A plugin with another order may have been right to drop the write.
            match is_replaced(trial, write, &stored_versions) {
                Ok(true) => {}
                Err(obstacle) => result.obstacle = Some(obstacle),
                Ok(false) => {
                    result.subject = Some(ViolatedKey {
                        key: key.clone(),
                        missing_write: Some(write),
                    });
                    let key = String::from_utf8_lossy(key);
                    result.broken = Some(format!(
                        "the write {write} of the key {key} was acknowledged, but at the end no node holds it"
                    ));
                    return result;
                }
            }
        }
    }
    result
}

/// Checks that no read returned a value that was never written.
pub(crate) fn check_no_invented_values(trial: &TrialRun<'_>) -> CheckResult {
    let judge = final_judge(trial);
    check_reads_never_return(
        trial,
        "which no client wrote to that key",
        |read, version| judge.known(&read.key, version) == WriteStatus::Nothing,
    )
}

/// Checks that no read returned a write that began only after the read had returned.
pub(crate) fn check_no_future_values(trial: &TrialRun<'_>, ancestry: &Ancestry) -> CheckResult {
    check_reads_never_return(
        trial,
        "a write that began after the read had ended",
        |read, version| {
            ancestry
                .begun(version)
                .is_some_and(|begun| begun > read.returned)
        },
    )
}

/// Checks that no read returned a write that failed. A write is exempt if its coordinator received copies of it both before and after a
/// restart, because the coordinator may then have refused one copy and carried out the other.
pub(crate) fn check_no_failed_values(trial: &TrialRun<'_>) -> CheckResult {
    let judge = final_judge(trial);
    check_reads_never_return(
        trial,
        "a write that the store had refused",
        |read, version| {
            judge.known(&read.key, version) == WriteStatus::Failed
                && !reaches_coordinator_across_restart(&trial.events, version)
        },
    )
}

/// Checks that each operation returns, and no more than once.
pub(crate) fn check_returns_once(events: &[Event]) -> CheckResult {
    let mut result = CheckResult::default();
    let mut begun = BTreeSet::new();
    let mut ended: BTreeSet<OperationId> = BTreeSet::new();
    for event in events {
        match event {
            Event::Invoked(write) => {
                let is_new = begun.insert(write.id);
                result.add_check(|| {
                    (!is_new).then(|| format!("the operation {} began twice", write.id))
                });
            }
            Event::Returned(operation) => {
                let is_first = ended.insert(operation.id);
                result.add_check(|| {
                    (!is_first).then(|| format!("the operation {} returned twice", operation.id))
                });
            }
            _ => {}
        }
    }
    let unanswered = begun.difference(&ended).next();
    let evidence =
        unanswered.map(|unanswered| format!("the operation {unanswered} never returned"));
    result.broken = result.broken.or(evidence);
    result
}

/// Checks that no successful read returned a version for which `is_wrong` is true. `flaw` is a clause that says what is wrong with such a
/// version.
fn check_reads_never_return(
    trial: &TrialRun<'_>,
    flaw: &str,
    is_wrong: impl Fn(&Operation, OperationId) -> bool,
) -> CheckResult {
    let mut result = CheckResult::default();
    for read in trial
        .operations()
        .filter(|operation| operation.is_replica_read())
    {
        result.add_check_of(read.id, || {
            let version = read
                .versions
                .iter()
                .find(|version| is_wrong(read, **version))?;
            Some(format!(
                "the read {} returned the value of {version}, {flaw}",
                read.id
            ))
        });
    }
    result.explain_if_no_chances(
        "no read succeeded",
        "end the faults earlier, or raise the timeouts",
    )
}
