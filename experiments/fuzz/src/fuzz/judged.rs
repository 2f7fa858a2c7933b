//! Checks what clients saw, with the judge that also computes the figures of reports.

use super::findings::{Record, Records};
use super::history::Ancestry;
use super::promised::loses_writes;
use super::replicas::Replicas;
use super::trial::Trial;
use std::collections::BTreeSet;
use tidemark_metrics::judge::{Judge, Known, Lookahead, Verdict};
use tidemark_proto::event::{Event, Kind, Outcome};
use tidemark_proto::id::OperationId;
use tidemark_proto::message::Method;

/// What clients saw of a run.
pub(super) struct Seen {
    /// Reads that missed a complete write.
    pub(super) stale: Record,
    /// Acknowledged writes that no node holds at the end.
    pub(super) lost: Record,
    /// What no read may ever return, whatever the strategies promise.
    pub(super) never: Records,
}

impl Seen {
    pub(super) fn of(trial: &Trial<'_>, ancestry: &Ancestry, replicas: &Replicas<'_>) -> Self {
        let mut judge = Judge::new(trial.plan.view());
        let mut stale = Record::default();
        let (mut events, mut ahead) = (trial.events.iter(), Lookahead::default());
        while let Some(event) = ahead.next(&mut judge, &mut events) {
            if let (Some(Verdict::Judged(judgement)), Event::Returned(read)) =
                (judge.observe(event), event)
            {
                stale.add(|| {
                    let missed = judge.missed().first().map(|(missed, _)| *missed);
                    let missed = missed.unwrap_or(judgement.newest);
                    let told = || format!("{} missed the completed write {missed}", read.id);
                    judgement.staleness.is_some().then(told)
                });
            }
        }
        let mut lost = Record::default();
        for key in judge.keys() {
            let (gone, _) = judge.lost(key, &replicas.versions(key));
            let told = gone.first().map(|gone| {
                let key = String::from_utf8_lossy(key);
                format!(
                    "no node holds {} of {key}, which was acknowledged",
                    gone.write
                )
            });
            lost.broken = lost.broken.or(told);
        }
        lost.chances = judge.acknowledged();
        Self {
            stale,
            lost,
            never: never(trial, ancestry, &judge),
        }
    }
}

fn never(trial: &Trial<'_>, ancestry: &Ancestry, judge: &Judge) -> Records {
    let [mut invented, mut early, mut failed] = [(); 3].map(|()| Record::default());
    // A log refuses all copies of a write only as long as it remembers the first one.
    let may_forget = trial.plan.log().is_some() && loses_writes(trial);
    for event in &trial.events {
        let Event::Returned(read) = event else {
            continue;
        };
        if read.kind != Kind::Get || read.outcome != Outcome::Ok {
            continue;
        }
        let returned = |is_wrong: &dyn Fn(OperationId) -> bool| {
            let mut versions = read.versions.iter();
            let version = versions.find(|version| is_wrong(**version))?;
            Some(format!("{} returned {version}", read.id))
        };
        let is_early = |version| {
            let begun = ancestry.begun(version);
            begun.is_some_and(|begun| begun > read.returned)
        };
        invented.add(|| returned(&|version| judge.known(&read.key, version) == Known::Nothing));
        let has_failed = |version| {
            judge.known(&read.key, version) == Known::Failed
                && !reaches_two_lives(&trial.events, version)
        };
        if !may_forget {
            failed.add(|| returned(&has_failed));
        }
        early.add(|| returned(&is_early));
    }
    [(INVENTED, invented), (EARLY, early), (FAILED, failed)].into()
}

/// Whether a coordinator got copies of a forwarded write before and after it restarted. Without a write to disk for every refusal, it
/// cannot know that it carries out one copy and refuses the other.
fn reaches_two_lives(events: &[Event], write: OperationId) -> bool {
    let (mut reached, mut forgetful) = (BTreeSet::new(), BTreeSet::new());
    events.iter().any(|event| match event {
        Event::Received {
            operation,
            to,
            method: Method::Forward,
            ..
        } if *operation == write => {
            reached.insert(*to);
            forgetful.contains(to)
        }
        Event::Machine { node, change, .. } if change.is_death() && reached.contains(node) => {
            forgetful.insert(*node);
            false
        }
        _ => false,
    })
}

const INVENTED: &str = "reads return only what was written";
const EARLY: &str = "no read returns a value from a future write";
const FAILED: &str = "no read returns a write that failed, unless a copy of it reaches a coordinator that has restarted, or a host of a log loses its storage";
