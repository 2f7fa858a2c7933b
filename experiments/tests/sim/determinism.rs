//! The simulator is a function of plan and seed: a run has the same bytes every time, in every build.

use std::fs;
use std::sync::Arc;
use tidemark_core::event::{DetailLevel, Event, Milestone};
use tidemark_core::registry::{Options, Promise, find};
use tidemark_fuzz::{RandomPlan, RunEvidence, claims_of_simulation};
use tidemark_harness::backend::{Progress, RunContext};
use tidemark_history::{FILES, TableWriter};
use tidemark_metrics::observe::{OnlineObserver, RunFacts, observe_files};
use tidemark_plan_language::{Plan, load};
use tidemark_runner::backends::ENTRIES;
use tidemark_runner::record::RunFolder;
use tidemark_runner::record::simulated::NeededResults;
use tidemark_sim::{EventCount, simulate};
use tidemark_verdict::{Coverage, Status};
use xxhash_rust::xxh3::Xxh3;

/// The events of a run, and the bytes of its tables.
struct Trace {
    events: Vec<Event>,
    tables: [Vec<u8>; 5],
    happenings: u64,
}

impl Trace {
    fn of(plan: &Plan) -> Self {
        let run = RunContext {
            plan: plan.clone().scaled(),
            progress: Arc::new(Progress::default()),
        };
        let (mut events, mut tables) = (Vec::new(), <[Vec<u8>; 5]>::default());
        let mut pace = EventCount::default();
        let mut writer = TableWriter::new(tables.each_mut()).expect("memory takes every write");
        let ended = simulate(&run, &mut pace, &mut |event| {
            writer.write(&event).expect("memory takes every write");
            events.push(event);
        });
        writer.flush().expect("memory takes every write");
        drop(writer);
        assert_eq!(ended.expect("the plan was resolved"), Milestone::Ended);
        Self {
            events,
            tables,
            happenings: pace.happenings,
        }
    }

    fn hash(&self) -> u64 {
        let mut hash = Xxh3::new();
        for table in &self.tables {
            hash.update(&table.len().to_le_bytes());
            hash.update(table);
        }
        hash.digest()
    }
}

#[test]
fn the_same_seed_is_the_same_run_byte_for_byte_and_another_seed_another_run() {
    let seeded = |seed: &str| {
        Trace::of(&plan(
            "quickstart",
            &["duration=8s", "fault[0].for=1s", seed],
        ))
    };
    let (first, again, other) = (seeded("seed=7"), seeded("seed=7"), seeded("seed=8"));
    for (table, (one, two)) in first.tables.iter().zip(&again.tables).enumerate() {
        assert!(one == two, "table {table} differs from run to run");
    }
    for table in 0..3 {
        let same = first.tables[table] == other.tables[table];
        assert!(!same, "table {table} does not depend on the seed");
    }
}

#[test]
fn debug_and_release_agree_on_every_byte() {
    let trace = Trace::of(&plan("quickstart", GOLDEN_PLAN));
    let hash = trace.hash();
    assert_eq!(
        hash, GOLDEN,
        "the run's events are no longer those of the last commit, or this profile computes others ({} happenings); \
         if every profile gives {hash:#x} and the change is meant, write it down as GOLDEN",
        trace.happenings
    );
}

#[test]
fn the_files_of_a_run_tell_the_observer_the_same_as_its_events() {
    // The second plan writes new keys until its end, longer than files are read ahead.
    let probes: &[&str] = &["duration=15s", "client.rate=100"];
    for (name, sets) in [("quickstart", GOLDEN_PLAN), ("visibility", probes)] {
        let plan = plan(name, sets);
        let trace = Trace::of(&plan);
        let files = trace.tables.each_ref().map(Vec::as_slice);
        let from_files = observe_files(&facts(&plan), files).expect("the tables are whole");
        let mut live = OnlineObserver::new(facts(&plan));
        trace
            .events
            .into_iter()
            .for_each(|event| live.observe(event));
        assert!(
            live.report() == Some(from_files),
            "{name}: tidemark observe would not give the figures of the run"
        );
    }
}

/// If this fails, every run reads its whole history again.
#[test]
fn a_run_has_its_figures_without_its_files() {
    let out = tempfile::tempdir().expect("there is room for a folder");
    let plan = plan(
        "quickstart",
        &["duration=8s", "fault[0].for=1s", "events=arrivals"],
    );
    let again = "again".to_owned();
    let begun = RunFolder::create(out.path(), "short", "sim", &plan, Vec::new(), again);
    let (folder, record) = begun.expect("there is room for a run");
    let run = RunContext {
        plan: plan.scaled(),
        progress: Arc::new(Progress::default()),
    };
    let backend = find("back-end", ENTRIES, "sim").expect("it is a back-end");
    let executed =
        (backend.build)(&Options::new()).execute(&run, &folder, &record, NeededResults::Report);
    let executed = executed.expect("the plan is sound");
    assert_eq!(executed.ended, Milestone::Ended);

    let (opened, _) = RunFolder::open(folder.path()).expect("it has a manifest");
    let (from_files, _) = opened.analyse(&record).expect("it has a history");
    for name in FILES {
        fs::remove_file(folder.path().join(name)).expect("it was written");
    }
    let analysis = folder.conclude(&record, executed.computed);
    let figures = analysis.expect("it needs no history").figures;
    assert!(figures == from_files, "the history tells something else");
}

/// If this fails, a deterministic store is called random because the checks record fewer messages than a run does, or a run passes although
/// its repetitions differ from it.
#[test]
fn a_run_counts_as_deterministic_exactly_if_the_checks_repeat_its_events() {
    // The checks of one seed in 16 record every message.
    for random in (13..=18).filter_map(|seed| RandomPlan::new(seed, None)) {
        let plan = Plan {
            events: DetailLevel::All,
            check_promises: Some(true),
            ..random.plan
        };
        let is_broken = |events: &[Event]| {
            let mut hash = RunEvidence::new(&plan).unwrap();
            hash.add(events);
            let mut claims = claims_of_simulation(&plan, &Coverage::default(), Some(hash));
            claims.retain(|checked| checked.name == Promise::Deterministic);
            matches!(claims[0].claim.status, Status::Broken { .. })
        };
        let mut events = Trace::of(&plan).events;
        assert!(!is_broken(&events), "seed {}", plan.seed);

        let is_return = |event: &Event| matches!(event, Event::Returned(_));
        events.remove(events.iter().rposition(is_return).unwrap());
        assert!(is_broken(&events), "seed {}", plan.seed);
    }
}

fn plan(name: &str, sets: &[&str]) -> Plan {
    let sets: Vec<String> = sets.iter().map(ToString::to_string).collect();
    let (_, plan) = load(name, "sim", &sets).unwrap_or_else(|error| panic!("{sets:?}: {error:#}"));
    plan
}

fn facts(plan: &Plan) -> RunFacts {
    RunFacts {
        plan: "quickstart".to_owned(),
        backend: "sim".to_owned(),
        seed: plan.seed,
        detail: plan.events,
        ..RunFacts::default()
    }
}

/// Uses everything that can make a run differ: every delay is random, messages are lost, and a machine restarts.
const GOLDEN_PLAN: &[&str] = &[
    "seed=42",
    "duration=8s",
    "time_scale=1.5",
    "storage.kind=model",
    "sim.service={ exponential = '100us' }",
    "network=[{ latency = { mixture = [{ weight = 0.9, pareto = { scale = '235us', shape = 10.0 } }, \
     { weight = 0.1, exponential = '2ms' }] } }, { loss = 0.01 }]",
    "fault=[{ at = '2s', for = '3s', partition = { isolate = 'n3' } }, \
     { at = '3s', crash = 'n1', restart_after = '2s' }]",
];
const GOLDEN: u64 = 0x3079_5ab6_0b20_2f7e;
