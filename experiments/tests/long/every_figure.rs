//! Goals on all figures at once, so that a new figure is covered without anyone's remembering it.
//!
//! Each workload is simulated once, with one fault. Its history is then observed whole, and as if the load had ended early.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::simulation::plan;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event};
use tidemark_harness::backend::RunContext;
use tidemark_metrics::definition::{DURING, FAULTS, FigureDefinition, Subject};
use tidemark_metrics::hlog;
use tidemark_metrics::measured::{FigureSelection, SummaryRow, WHOLE};
use tidemark_metrics::observe::{RunFacts, observe};
use tidemark_metrics::oracle::Oracle;
use tidemark_metrics::rows::{during_faults, rows};
use tidemark_report::{claims, coverage};
use tidemark_runner::record::RunFolder;
use tidemark_sim::{EventCount, simulate};
use tidemark_verdict::{Chance, ClaimEntry, Status};

/// If this fails, a goal passes although no request met the only fault, or a lean run judges it otherwise than a full one.
#[test]
fn a_goal_on_any_figure_needs_the_load_to_meet_the_fault_in_lean_and_full_runs() {
    let folder = tempfile::tempdir().unwrap();
    let trace = folder.path().join("trace.csv");
    let row = |index: usize| {
        format!(
            "{},{},k{}\n",
            5 * index,
            ["get", "put"][index % 2],
            index % 7
        )
    };
    let rows = String::from_iter((0..400).map(row));
    std::fs::write(&trace, format!("time,operation,key\n{rows}")).unwrap();
    let trace = format!("workload={{ kind = 'trace', file = {trace:?}, time_unit = 'ms' }}");

    let workloads: [(&str, &[&str]); 10] = [
        (
            "open loop",
            &["workload.deletes=0.15", "cluster.sites=['eu', 'us']"],
        ),
        (
            "closed loop",
            &["client={ count = 4, arrivals = 'closed', think = '15ms' }"],
        ),
        ("trace", &[&trace]),
        (
            "refused writes",
            &["client.update=blind", "sim.service={ exponential = '4ms' }"],
        ),
        (
            "slow node",
            &[
                "sim.service=200us",
                "fault=[{ at = '2s', for = '600ms', slow = { node = 'n1', factor = 30 } }]",
            ],
        ),
        (
            "crashed leader",
            &[
                TOPIC,
                "repair=[]",
                "storage.kind=lsm",
                "client.update=blind",
                "fault=[{ at = '2s', restart_after = '600ms', crash = 'leader' }]",
            ],
        ),
        (
            "several keys",
            &["workload.keys_per_read=2", "workload.keys_per_write=2"],
        ),
        (
            "increments",
            &["workload={ kind = 'increments', keys = 5, by = 'register', quiet = '100ms' }"],
        ),
        (
            "scans",
            &["workload={ kind = 'ycsb', preset = 'e', records = 10, scan_length = 3 }"],
        ),
        (
            "topic",
            &[
                TOPIC,
                "repair=[]",
                "client.update=blind",
                "fault=[{ at = '2s', for = '600ms', partition.isolate = 'n1' }]",
            ],
        ),
    ];
    let mut kinds_that_passed = BTreeSet::new();
    for (workload, settings) in workloads {
        let run = SimulatedRun::of(settings);
        let goals = run.lenient_goals();

        // With the whole load, most goals pass. So the other checks do not succeed just because nothing ever passes.
        let full = judge(&run.facts, &run.events, &goals);
        let passed = passed_figures(&goals, &full);
        assert!(passed.len() > 80, "{workload}: only {}", passed.len());
        kinds_that_passed.extend(passed.iter().map(FigureDefinition::chance));
        run.check_lean_runs(&goals, &full, workload);

        for load_end in [FAULT_START - MARGIN, FAULT_START + MARGIN] {
            let claims = judge(&run.facts, &run.with_load_until(load_end), &goals);
            let mut passed = passed_figures(&goals, &claims);
            passed.retain(is_about_requests);
            let names = Vec::from_iter(passed.iter().map(|figure| figure.name));
            assert!(
                names.is_empty(),
                "{workload}, until {load_end:?}: {names:?}"
            );
        }
    }
    let all_kinds = BTreeSet::from_iter(FigureDefinition::known().map(FigureDefinition::chance));
    assert_eq!(
        kinds_that_passed, all_kinds,
        "no workload tests some kinds of chances"
    );
}

/// True unless the figure is about the nodes themselves, about lost writes or about convergence. The subject is checked too, so that a
/// figure cannot escape this test by naming the wrong evidence.
fn is_about_requests(figure: &FigureDefinition<'_>) -> bool {
    let needs_no_load = [Chance::Event, Chance::ReadBackWrite, Chance::StoredKey];
    let may_need_no_load = [
        Subject::Anomaly,
        Subject::Siblings,
        Subject::Strategy,
        Subject::LostWrites,
        Subject::Writes,
        Subject::Replicas,
        Subject::Recovery,
        Subject::Cluster,
    ];
    !needs_no_load.contains(&figure.chance()) || !may_need_no_load.contains(&figure.subject())
}

struct SimulatedRun {
    facts: RunFacts,
    events: Vec<Event>,
}

impl SimulatedRun {
    fn of(settings: &[&str]) -> Self {
        let plan = plan("quickstart", &[&SHORT[..], settings].concat()).unwrap();
        let out = tempfile::tempdir().unwrap();
        let created =
            RunFolder::create(out.path(), "test", "sim", &plan, Vec::new(), String::new());
        let (folder, record) = created.unwrap();
        let run = RunContext {
            plan,
            progress: Arc::default(),
        };
        let mut events = Vec::new();
        simulate(&run, &mut EventCount::default(), &mut |event| {
            events.push(event)
        })
        .unwrap();
        Self {
            facts: folder.facts(&record).unwrap(),
            events,
        }
    }

    /// For each figure that has a value in the whole run or during the fault: a goal that this value easily meets.
    fn lenient_goals(&self) -> Vec<Oracle> {
        let figures = observe(&self.facts, self.events.clone()).figures;
        let mut all = rows(&figures);
        all.extend(during_faults(&all, &figures));
        let goal = |row: &SummaryRow| {
            let metric = match row.phase.as_str() {
                WHOLE => row.metric.clone(),
                FAULTS => format!("{}{DURING}{FAULTS}", row.metric),
                _ => return None,
            };
            FigureDefinition::named(&metric)?;
            let value = row.value?;
            Some(Oracle {
                metric,
                at_least: (value > 0.0).then_some(value / 1e3),
                at_most: (value <= 0.0).then_some(0.5),
                goal: true,
                ..Oracle::default()
            })
        };
        all.iter().filter_map(goal).collect()
    }

    /// Checks that each goal gets the claim of the `full` run from a lean run that computes only what this goal needs.
    fn check_lean_runs(&self, goals: &[Oracle], full: &[ClaimEntry], workload: &str) {
        let selection_for = |goal: &Oracle| {
            FigureSelection::new(
                &[],
                std::slice::from_ref(goal),
                DetailLevel::None,
                DetailLevel::All,
            )
        };
        let selections = Vec::from_iter(goals.iter().map(selection_for));
        for (first, selection) in selections.iter().enumerate() {
            // The goals that need the same are judged together.
            if selections[..first].contains(selection) {
                continue;
            }
            let indices = Vec::from_iter(
                (first..goals.len()).filter(|index| selections[*index] == *selection),
            );
            let own_goals = Vec::from_iter(indices.iter().map(|index| goals[*index].clone()));
            let facts = RunFacts {
                detail: selection.detail(),
                selection: Some(selection.clone()),
                ..self.facts.clone()
            };
            for (index, lean) in indices.iter().zip(judge(&facts, &self.events, &own_goals)) {
                // A lean run may know fewer causes.
                let mut full = full[*index].clone();
                full.claim
                    .judged
                    .causes
                    .clone_from(&lean.claim.judged.causes);
                assert_eq!(lean, full, "{workload}");
            }
        }
    }

    /// The history without the operations that had not returned by `end`.
    fn with_load_until(&self, end: Duration) -> Vec<Event> {
        let is_kept = |event: &&Event| match event {
            Event::Invoked(invocation) => invocation.invoked < end,
            Event::Returned(operation) => operation.returned < end,
            _ => true,
        };
        self.events.iter().filter(is_kept).cloned().collect()
    }
}

/// The claim for each of the goals, in their order.
fn judge(facts: &RunFacts, events: &[Event], goals: &[Oracle]) -> Vec<ClaimEntry> {
    let facts = RunFacts {
        oracles: goals.to_vec(),
        ..facts.clone()
    };
    let mut results = observe(&facts, events.iter().cloned());
    let (_, histograms) = results
        .files
        .iter()
        .find(|(name, _)| name == hlog::FILE)
        .unwrap();
    let figures = &mut results.figures;
    let blank = coverage::begin(Some(figures), coverage::incidents(figures), &[]);
    let claims = claims::of_run(blank, figures, histograms, 1.0)
        .claims()
        .to_vec();
    assert_eq!(claims.len(), goals.len());
    claims
}

fn passed_figures<'a>(goals: &'a [Oracle], claims: &[ClaimEntry]) -> Vec<FigureDefinition<'a>> {
    let passed = goals
        .iter()
        .zip(claims)
        .filter(|(_, entry)| matches!(entry.claim.status, Status::Held { .. }));
    passed
        .map(|(goal, _)| FigureDefinition::named(&goal.metric).unwrap())
        .collect()
}

const SHORT: [&str; 7] = [
    "duration=3s",
    "warmup=1s",
    "settle=2s",
    "client.rate=200",
    "workload.keys=8",
    "repair=[{ kind = 'read' }, { kind = 'anti-entropy', period = '300ms' }]",
    "fault=[{ at = '2s', for = '600ms', partition = { groups = [['n1', 'n2'], ['n3', 'n4', 'n5']] } }]",
];
const TOPIC: &str =
    "replication={ kind = 'raft', n = 3, collections = [{ prefix = 'k', kind = 'topic' }] }";
const FAULT_START: Duration = Duration::from_secs(2);
/// How long before or after the start of the fault the load ends.
const MARGIN: Duration = Duration::from_millis(40);
