//! Checks the promises of the consistency levels, if a run meets their conditions.

use super::causality::{Scope, causality};
use super::findings::{Record, Records};
use super::promised::{deletes, garbles_calls, has, loses_storage, loses_writes};
use super::trial::Trial;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_metrics::judge::{Guarantee, Judge, Lookahead, View};
use tidemark_node::promises::{LevelPromise, level_promises};
use tidemark_node::sites::Sites;
use tidemark_plan::plan::client::Route;
use tidemark_plan::workload;
use tidemark_proto::event::{Event, Kind, Operation};
use tidemark_proto::span::Span;

/// `has_forgotten` is whether the store applied a retry again because it no longer remembered the write.
pub(super) fn records(trial: &Trial<'_>, has_forgotten: bool) -> Records {
    let plan = trial.plan;
    let mut records = Records::new();
    for promise in level_promises(&plan.config(), deletes(trial)) {
        let record = match obstacle(trial, promise, has_forgotten) {
            Some(reason) => Record {
                skipped: Some(reason),
                ..Record::default()
            },
            None => record(trial, promise),
        };
        records.insert(promise.text(), record);
    }
    records
}

/// The condition of a promise that the run does not meet.
fn obstacle(trial: &Trial<'_>, promise: LevelPromise, has_forgotten: bool) -> Option<&'static str> {
    let plan = trial.plan;
    let quorums = plan.replication.quorums();
    let is_session = promise == LevelPromise::Session;
    let keys: BTreeSet<_> = operations(trial).map(|it| &it.key).collect();
    let is_lost = match promise {
        // A replica whose copy is damaged forgets its counter, and may give a second write the same dot.
        LevelPromise::Session if quorums.is_some() => has(plan, &["bit_rot"]),
        LevelPromise::Session | LevelPromise::Bounded if plan.log().is_some() => {
            loses_writes(trial)
        }
        _ => loses_storage(trial),
    };
    let rules = plan.spec();
    let is_repeated = operations(trial).any(|it| it.kind != Kind::Get && it.attempts > 1)
        || (rules.network.iter().chain(&rules.fault)).any(|rule| rule.kind == "duplicate");
    let workload = workload::of(&plan.workload).ok();
    let steps = workload.as_ref().and_then(|it| it.script()).map(|script| {
        let mut steps = script.steps().iter().enumerate();
        steps.any(|(place, it)| it.local || it.quorum.is_some() || script.level(place).is_some())
    });
    let obstacles = [
        (
            garbles_calls(plan),
            "a rule flips bits in the calls of clients",
        ),
        (
            steps == Some(true),
            "steps of the script have their own quorums",
        ),
        (is_lost, "a node lost its storage"),
        (
            has_forgotten && quorums.is_some(),
            "a retry arrived after the store had forgotten the original write",
        ),
        (
            promise == LevelPromise::Bounded && has(plan, &["clock"]),
            "a clock is wrong",
        ),
        (
            is_session
                && quorums
                    .as_ref()
                    .is_some_and(|it| keys.len() > it.session_keys()),
            "clients use more keys than a token holds; raise `session_keys`",
        ),
        (
            is_session && quorums.is_some() && plan.view() == View::OneValue && is_repeated,
            "a write may have been stamped twice",
        ),
    ];
    obstacles
        .into_iter()
        .find(|(is_there, _)| *is_there)
        .map(|(_, reason)| reason)
}

fn record(trial: &Trial<'_>, promise: LevelPromise) -> Record {
    let plan = trial.plan;
    match promise {
        LevelPromise::Causal => causality(&trial.events, Scope::AllKeys),
        LevelPromise::StaysAvailable => stays_available(trial),
        // The judge orders the writes of such a store by real time, which a session does not promise.
        LevelPromise::Session if plan.view() == View::OneValue => {
            causality(&trial.events, Scope::EachKey)
        }
        LevelPromise::Session => judged(trial, |judge, read| {
            let it = judge.guarantees();
            let all = [
                (it.read_your_writes, "read your writes"),
                (it.monotonic_reads, "monotonic reads"),
                (it.monotonic_writes, "monotonic writes"),
                (it.writes_follow_reads, "writes follow reads"),
            ];
            let (_, name) = all
                .into_iter()
                .find(|(it, _)| matches!(it, Some(Guarantee::Broken(_))))?;
            Some(format!("{} broke {name}", read.id))
        }),
        LevelPromise::Bounded => {
            let bound = plan.replication.options["max_staleness"].as_str();
            let Span(bound) = bound
                .and_then(|it| it.parse().ok())
                .expect("the promise has a bound");
            let all: BTreeMap<_, _> = operations(trial).map(|it| (it.id, it)).collect();
            judged(trial, |judge, read| {
                let ends = read
                    .versions
                    .iter()
                    .filter_map(|it| Some(all.get(it)?.returned));
                let tied_until = ends
                    .max()
                    .filter(|_| plan.log().is_none())
                    .map(|end| end + TIE);
                let is_tied = |write| {
                    all.get(write)
                        .is_some_and(|it| Some(it.invoked) < tied_until)
                };
                let (write, at) = judge
                    .missed()
                    .iter()
                    .find(|(write, at)| *at + bound < read.invoked && !is_tied(write))?;
                Some(format!(
                    "{} missed {write}, which had completed {} before",
                    read.id,
                    Span(read.invoked - *at)
                ))
            })
        }
        _ => {
            let sites = Sites::new(plan.cluster.sites.clone());
            let site = |it: &Operation| it.coordinator.map(|node| sites.name(node));
            let written: BTreeMap<_, _> = operations(trial).map(|it| (it.id, site(it))).collect();
            judged(trial, |judge, read| {
                let counts = |write| {
                    promise == LevelPromise::FreshInEverySite
                        || written.get(write) == Some(&site(read))
                };
                let (write, _) = judge.missed().iter().find(|(write, _)| counts(write))?;
                Some(format!("{} missed the completed write {write}", read.id))
            })
        }
    }
}

/// Checks that no request runs out of time while it waits for its session, if clients stay with their nodes.
fn stays_available(trial: &Trial<'_>) -> Record {
    let (plan, mut record) = (trial.plan, Record::default());
    if plan.client.route != Route::Sticky
        || plan.client.move_after.is_some()
        || plan.workload.kind == "script"
    {
        return record;
    }
    record.chances = operations(trial).count() as u64;
    record.broken = trial.events.iter().find_map(|event| match event {
        Event::Refused {
            operation, reason, ..
        } if reason.starts_with("the session has seen") => {
            Some(format!("{operation} failed: {reason}"))
        }
        _ => None,
    });
    record
}

/// Checks every read that the judge has a verdict on.
fn judged(trial: &Trial<'_>, broken: impl Fn(&Judge, &Operation) -> Option<String>) -> Record {
    let (mut judge, mut record) = (Judge::new(trial.plan.view()), Record::default());
    let (mut events, mut ahead) = (trial.events.iter(), Lookahead::default());
    while let Some(event) = ahead.next(&mut judge, &mut events) {
        if let (Some(_), Event::Returned(read)) = (judge.observe(event), event) {
            record.add(|| broken(&judge, read));
        }
    }
    record
}

fn operations<'a>(trial: &'a Trial<'_>) -> impl Iterator<Item = &'a Operation> {
    trial.events.iter().filter_map(|event| match event {
        Event::Returned(operation) => Some(&**operation),
        _ => None,
    })
}

/// Timestamps do not order writes that are closer than this: several writes in one instant are stamped a nanosecond apart.
const TIE: Duration = Duration::from_nanos(100);
