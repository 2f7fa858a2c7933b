//! Tries a fault at every message of a membership change, on the real code in the simulator, and judges each run with the fuzzer's checks.
//!
//! The tests try a seeded sample. With the environment variable `EVERY_MOMENT=all`, they try everything.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod scenario;
mod trial;

use rand::RngExt as _;
use scenario::{Change, Scenario, Store};
use std::sync::Mutex;
use tidemark_core::id::NodeId;
use tidemark_plan_language::Plan;
use tidemark_replica::random::stream;
use tidemark_test_support::side_by_side;
use trial::{Fault, Strike, Trial};

/// If this fails, one fault at some moment of a change loses a write, makes a read stale, or leaves a member within the change.
#[test]
fn a_change_survives_one_fault_at_any_message() {
    let search = Search::default();
    side_by_side(&Scenario::all(), |scenario| {
        let plan = scenario.plan();
        let messages = search.run(scenario, &plan, &[]);
        assert!(messages >= 10, "{scenario:?} has only {messages} messages");
        for strike in sample(strikes(0..messages), 6, &format!("{scenario:?}")) {
            search.run(scenario, &plan, &[strike]);
        }
    });
    search.finish();
}

/// If this fails, two faults during a replacement do what one cannot.
#[test]
fn a_replacement_survives_two_faults_at_any_messages() {
    let scenario = Scenario {
        store: Store::Quorums,
        has_zones: true,
        has_detector: true,
        starts_with_member_down: false,
        change: Change::Replace(NodeId::node(3)),
    };
    let plan = scenario.plan();
    let search = Search::default();
    let messages = search.run(&scenario, &plan, &[]);
    side_by_side(&sample(strikes(0..messages), 15, "first faults"), |first| {
        // The first fault decides which messages follow.
        let messages = search.run(&scenario, &plan, &[*first]);
        for second in sample(
            strikes(first.message + 1..messages),
            8,
            &format!("{first:?}"),
        ) {
            search.run(&scenario, &plan, &[*first, second]);
        }
    });
    search.finish();
}

/// For each run so far, what went wrong in it.
#[derive(Default)]
struct Search(Mutex<Vec<Option<String>>>);

impl Search {
    /// Makes one run, and returns the number of messages of its change.
    fn run(&self, scenario: &Scenario, plan: &Plan, strikes: &[Strike]) -> usize {
        let trial = Trial::run(scenario, plan, strikes);
        let finding = format!("{scenario:?}, {:?}: {:?}", trial.struck, trial.findings);
        let mut runs = self.0.lock().unwrap();
        // The full search takes an hour, so it shows its findings and its progress at once.
        if !trial.findings.is_empty() {
            println!("{finding}");
        }
        runs.push((!trial.findings.is_empty()).then_some(finding));
        if runs.len().is_multiple_of(5_000) {
            println!("{} runs so far", runs.len());
        }
        trial.messages
    }

    fn finish(self) {
        let runs = self.0.into_inner().unwrap();
        let findings = Vec::from_iter(runs.iter().flatten().cloned());
        println!("{} runs, {} findings", runs.len(), findings.len());
        assert!(findings.is_empty(), "{}", findings.join("\n"));
    }
}

/// Every fault at each of these messages.
fn strikes(messages: std::ops::Range<usize>) -> Vec<Strike> {
    messages
        .flat_map(|message| Fault::ALL.map(|fault| Strike { message, fault }))
        .collect()
}

/// Picks up to `count` of the strikes in random order, always the same ones for a `name`.
fn sample(mut strikes: Vec<Strike>, count: usize, name: &str) -> Vec<Strike> {
    let mut rng = stream(1, name, NodeId::node(1));
    strikes.sort_by_cached_key(|_| rng.random::<u64>());
    match std::env::var("EVERY_MOMENT") {
        Ok(value) => assert_eq!(value, "all", "EVERY_MOMENT has no other value"),
        Err(_) => strikes.truncate(count),
    }
    strikes
}
