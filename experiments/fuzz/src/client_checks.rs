//! Checks what clients saw, with the judge that also computes the figures of reports.

use super::check_result::CheckResult;
use super::exclusions::reaches_two_lives;
use super::history::Ancestry;
use super::replica_checks::ReplicaContents;
use super::trial_run::TrialRun;
use super::write_order::is_replaced;
use std::collections::BTreeSet;
use tidemark_core::event::{Event, Operation};
use tidemark_core::id::OperationId;
use tidemark_metrics::judge::{Lookahead, StalenessJudge, Verdict, WriteStatus};

/// Shows the judge a run, and calls `on_read` with each read that it has a verdict on.
pub(super) fn observe(
    trial: &TrialRun<'_>,
    mut on_read: impl FnMut(&StalenessJudge, &Operation, Verdict),
) -> StalenessJudge {
    let mut judge = StalenessJudge::new(trial.plan.view());
    let (mut events, mut ahead) = (trial.events.iter(), Lookahead::default());
    while let Some(event) = ahead.next(&mut judge, &mut events) {
        if let (Some(verdict), Event::Returned(read)) = (judge.observe(event), event) {
            on_read(&judge, read, verdict);
        }
    }
    judge
}

/// Checks that no read missed a complete write.
pub(super) fn stale(trial: &TrialRun<'_>) -> CheckResult {
    let mut record = CheckResult::default();
    observe(trial, |judge, read, verdict| {
        if let Verdict::Judged(judgement) = verdict {
            record.add(|| {
                let missed = judge.missed().first().map(|(missed, _)| *missed);
                let missed = missed.unwrap_or(judgement.newest);
                let evidence = || format!("{} missed the completed write {missed}", read.id);
                judgement.staleness.is_some().then(evidence)
            });
        }
    });
    record
}

/// Checks that some node holds every acknowledged write at the end, or one that supersedes it.
pub(super) fn lost(trial: &TrialRun<'_>, replicas: &ReplicaContents<'_>) -> CheckResult {
    let judge = observe(trial, |_, _, _| {});
    let (mut obstacle, mut subject) = (None, None);
    let broken = judge.keys().find_map(|key| {
        let held = replicas.versions(key);
        let mut gone = judge.lost(key, &held).0.into_iter();
        let lost = gone.find(|it| match is_replaced(trial, it.write, &held) {
            Ok(is_replaced) => !is_replaced,
            Err(doubt) => {
                obstacle = Some(doubt);
                false
            }
        });
        let write = lost?.write;
        subject = Some((key.clone(), Some(write)));
        let key = String::from_utf8_lossy(key);
        Some(format!(
            "no node holds {write} of {key}, which was acknowledged"
        ))
    });
    CheckResult {
        chances: judge.acknowledged(),
        broken,
        obstacle,
        subject,
        ..CheckResult::default()
    }
}

/// Checks that no read returned a value that was never written.
pub(super) fn invented(trial: &TrialRun<'_>) -> CheckResult {
    let judge = observe(trial, |_, _, _| {});
    never_returned(trial, |read, version| {
        judge.known(&read.key, version) == WriteStatus::Nothing
    })
}

/// Checks that no read returned a write that began after it.
pub(super) fn from_future(trial: &TrialRun<'_>, ancestry: &Ancestry) -> CheckResult {
    never_returned(trial, |read, version| {
        ancestry
            .begun(version)
            .is_some_and(|begun| begun > read.returned)
    })
}

/// Checks that no read returned a write that failed.
pub(super) fn failed(trial: &TrialRun<'_>) -> CheckResult {
    let judge = observe(trial, |_, _, _| {});
    never_returned(trial, |read, version| {
        judge.known(&read.key, version) == WriteStatus::Failed
            && !reaches_two_lives(&trial.events, version)
    })
}

/// Checks that each operation returns, and no more than once.
pub(super) fn returns(events: &[Event]) -> CheckResult {
    let mut record = CheckResult::default();
    let mut begun = BTreeSet::new();
    let mut ended: BTreeSet<OperationId> = BTreeSet::new();
    for event in events {
        match event {
            Event::Invoked(write) => {
                let is_new = begun.insert(write.id);
                record.add(|| (!is_new).then(|| format!("{} began twice", write.id)));
            }
            Event::Returned(operation) => {
                let is_first = ended.insert(operation.id);
                record.add(|| (!is_first).then(|| format!("{} returned twice", operation.id)));
            }
            _ => {}
        }
    }
    let open = begun.difference(&ended).next();
    let evidence = open.map(|open| format!("{open} never returned"));
    record.broken = record.broken.or(evidence);
    record
}

fn never_returned(
    trial: &TrialRun<'_>,
    is_wrong: impl Fn(&Operation, OperationId) -> bool,
) -> CheckResult {
    let mut record = CheckResult::default();
    let is_answer = |it: &&Operation| it.is_replica_read();
    for read in trial.operations().filter(is_answer) {
        record.add(|| {
            let version = read
                .versions
                .iter()
                .find(|version| is_wrong(read, **version))?;
            Some(format!("{} returned {version}", read.id))
        });
    }
    record.needing(
        "no read succeeded",
        "end the faults earlier, or raise the timeouts",
    )
}
