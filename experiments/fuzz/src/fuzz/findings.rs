//! Runs a plan, and finds the promises that it breaks.

use super::changes::{SPLIT, changes, stays_split};
use super::history::Ancestry;
use super::judged::Seen;
use super::promised::{comes_to_rest, garbles_calls, loses_writes, outlasts_sweeps, promised};
use super::replicas::Replicas;
use super::rest::Rest;
use super::trial::Trial;
use super::{Plant, kept_levels, logs, placing, settled};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use tidemark_plan::plan::Plan;
use tidemark_proto::event::Event;
use tidemark_proto::id::OperationId;
use tidemark_proto::registry::Promise;
use tidemark_proto::span::Span;
use tidemark_proto::upkeep::Chore;

/// What a run showed.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) promises: Records,
    /// What nodes did for the cluster, such as suspecting a peer or dropping a hint.
    pub(super) chores: BTreeSet<Chore>,
}

/// The promises that a run could have broken, in words.
pub(super) type Records = BTreeMap<&'static str, Record>;

/// How often a promise could have been broken, and how it was broken first.
#[derive(Default)]
pub(super) struct Record {
    pub(super) chances: u64,
    pub(super) broken: Option<String>,
    /// Why the promise could not be checked.
    pub(super) skipped: Option<&'static str>,
}

impl Record {
    pub(super) fn add(&mut self, broken: impl FnOnce() -> Option<String>) {
        self.chances += 1;
        if self.broken.is_none() {
            self.broken = broken();
        }
    }

    fn broken(told: String) -> Self {
        Self {
            chances: 1,
            broken: Some(told),
            skipped: None,
        }
    }
}

/// Runs a plan and checks it.
pub(super) fn find(plan: &Plan, plant: Plant) -> Findings {
    let (promise, example) = match caught(|| patiently(plan, plant)) {
        Ok(Ok(findings)) => return findings,
        Ok(Err(reason)) => (ENDS, reason),
        Err(panic) => (NO_PANIC, panic),
    };
    Findings {
        promises: [(promise, Record::broken(example))].into(),
        chores: BTreeSet::new(),
    }
}

/// Returns the message of a panic as an error.
pub(super) fn caught<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        text.unwrap_or("a panic without a message").to_owned()
    })
}

/// Checks a plan. What takes time counts as broken only if longer quiet phases do not mend it: one ten times as long, one of a minute,
/// and, if replicas are still catching up then, one ten times as long again.
fn patiently(plan: &Plan, plant: Plant) -> Result<Findings, String> {
    let (mut findings, mut rest) = once(plan, plant)?;
    let may_mend = |name: &str, record: &Record| record.broken.is_some() && takes_time(name);
    let mut longer = plan.clone();
    for attempt in 0..3 {
        let mut records = findings.promises.iter();
        if !records.any(|(name, record)| may_mend(name, record)) {
            break;
        }
        longer.settle = Span(match longer.settle.0 {
            settle if attempt == 0 => settle * 10,
            settle if settle < MINUTE => MINUTE,
            settle if rest == Rest::CatchingUp => settle * 10,
            _ => break,
        });
        // A run that does not end mends nothing.
        let Ok((mut later, later_rest)) = once(&longer, plant) else {
            break;
        };
        rest = later_rest;
        for (name, record) in &mut findings.promises {
            if may_mend(name, record) {
                let later = later.promises.remove(name).unwrap_or_default();
                (record.broken, record.skipped) = (later.broken, later.skipped);
            }
        }
    }
    for (name, record) in &mut findings.promises {
        if rest == Rest::Delayed && may_mend(name, record) {
            (record.broken, record.skipped) = (None, Some(DELAYED));
        }
    }
    Ok(findings)
}

pub(super) fn takes_time(name: &str) -> bool {
    let promises = [
        Promise::DeliversHints,
        Promise::Converges,
        Promise::DetectsCrashes,
    ];
    name == CHANGES || promises.iter().any(|promise| promise.text() == name)
}

fn once(plan: &Plan, plant: Plant) -> Result<(Findings, Rest), String> {
    let scaled = (plan.time_scale != 1.0).then(|| plan.clone().scaled());
    let mut trial = Trial::run(plan, plant)?;
    trial.plan = scaled.as_ref().unwrap_or(plan);
    let mut promises = records(&trial);
    if trial.is_thorough() {
        let again = Trial::run(plan, plant)?;
        let mut record = Record::default();
        record.add(|| {
            let mut both = trial.events.iter().zip(&again.events);
            let first = both.find(|(one, other)| one != other);
            let told = first.map(|(one, other)| format!("first {one:?}, then {other:?}"));
            let is_longer = trial.events.len() != again.events.len();
            told.or_else(|| is_longer.then(|| "one run has more events".to_owned()))
        });
        promises.insert(REPEATS, record);
    }
    let mut chores = BTreeSet::new();
    for event in &trial.events {
        if let Event::Upkeep(upkeep) = event {
            chores.insert(upkeep.chore);
        }
    }
    Ok((Findings { promises, chores }, Rest::of(&trial)))
}

pub(super) fn records(trial: &Trial<'_>) -> Records {
    let plan = trial.plan;
    let ancestry = Ancestry::of(&trial.events);
    let memory = plan.config().versioning.options.get("retries").cloned();
    let memory = memory.and_then(|memory| serde_json::from_value(memory).ok());
    let mut replicas = Replicas::follow(&trial.events, &ancestry, memory);
    let seen = Seen::of(trial, &ancestry, &replicas);
    let (mut stale, mut lost) = (Some(seen.stale), Some(seen.lost));
    let mut records = placing::records(trial);
    records.append(&mut replicas.records);
    let mut findings = Records::new();
    for promise in promised(trial) {
        if replicas.has_forgotten && NEED_MEMORY.contains(&promise) {
            findings.entry(promise.text()).or_default().skipped = Some(FORGOTTEN);
            continue;
        }
        let record = match promise {
            Promise::PlacesEveryKey
            | Promise::EveryNodeOwns
            | Promise::MovesFewOwners
            | Promise::MovesFewReplicas
            | Promise::ReplacesInPlace
            | Promise::KeepsConcurrent
            | Promise::SupersedesWhatWasRead
            | Promise::NoSiblings
            | Promise::DeletesForGood
            | Promise::SurvivesCrash => records.remove(&promise),
            Promise::FreshWhenQuorumsOverlap => stale.take(),
            Promise::KeepsAcknowledged => lost.take(),
            // Tested by the promises that rest on it.
            Promise::AgreesInAnyOrder => None,
            Promise::RepairsWhatIsRead => Some(settled::reads(trial, &replicas)),
            Promise::DeliversHints => Some(settled::hints(trial)),
            Promise::Converges => {
                let mut record = settled::convergence(trial, &replicas);
                record.skipped = record
                    .broken
                    .take_if(|_| outlasts_sweeps(plan))
                    .map(|_| HASTY);
                Some(record)
            }
            Promise::DetectsCrashes => Some(settled::beliefs(trial)),
            Promise::Linearizable => Some(logs::linearizable(trial)),
            Promise::NoDeposedReads => Some(logs::deposed_reads(trial)),
            Promise::OneLog => Some(logs::one_log(trial)),
        };
        findings.extend(record.map(|record| (promise.text(), record)));
    }
    if !garbles_calls(plan) {
        findings.extend(seen.never);
    }
    findings.extend(kept_levels::records(trial, replicas.has_forgotten));
    findings.insert(RETURNS, returns(&trial.events));
    if comes_to_rest(plan) && (plan.log().is_none() || !loses_writes(trial)) {
        findings.insert(CHANGES, changes(trial));
    }
    for promise in [Promise::DeliversHints, Promise::Converges] {
        let broken = findings
            .get_mut(promise.text())
            .filter(|it| it.broken.is_some());
        if let Some(record) = broken.filter(|_| stays_split(trial)) {
            (record.broken, record.skipped) = (None, Some(SPLIT));
        }
    }
    for (_, record) in findings.iter_mut().filter(|(name, _)| takes_time(name)) {
        if record.broken.is_some() && logs::loses_leaders(trial) {
            (record.broken, record.skipped) = (None, Some(UNSTABLE));
        }
    }
    findings
}

/// Checks that each operation returns, and no more than once.
fn returns(events: &[Event]) -> Record {
    let mut record = Record::default();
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
    let told = open.map(|open| format!("{open} never returned"));
    record.broken = record.broken.or(told);
    record
}

/// What the store promises only as long as it recognizes every retry. A key remembers a limited number of writes for a limited time. If
/// a copy of a forgotten write arrives, the store applies the write again.
const NEED_MEMORY: [Promise; 4] = [
    Promise::DeletesForGood,
    Promise::SupersedesWhatWasRead,
    Promise::FreshWhenQuorumsOverlap,
    Promise::KeepsAcknowledged,
];

const FORGOTTEN: &str = "a retry arrived after the store had forgotten the original write; raise the limits in `versioning.retries`";

const UNSTABLE: &str = "lost or late heartbeats keep deposing leaders, and a log needs a stable one to catch up; raise `election`";
const DELAYED: &str = "messages that a fault delayed still arrive when the cluster should have settled; raise `settle`";
const HASTY: &str =
    "a round trip takes longer than a sweep waits for its answers; raise the sweep's `timeout`";

const MINUTE: Duration = Duration::from_secs(60);

pub(super) const ENDS: &str = "every run ends";
const NO_PANIC: &str = "no node panics";
const RETURNS: &str = "every operation returns once";
const CHANGES: &str = "every membership change completes";
const REPEATS: &str = "the same seed gives the same run";

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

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
            let findings = find(&plan.unwrap(), |_| {}).promises;
            let broken = findings.values().find_map(|record| record.broken.as_ref());
            assert_eq!(broken, None, "most: {most}");
            let text = Promise::DeletesForGood.text();
            assert_eq!(
                findings[text].skipped.is_none(),
                is_promised,
                "most: {most}"
            );
        }
    }
}
