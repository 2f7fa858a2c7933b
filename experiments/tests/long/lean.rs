//! A lean run, whose plan has `figures = "reported"`, gives the values and the verdict of a full run, and no value for what it left out.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use tempfile::TempDir;
use tidemark_core::event::DetailLevel;
use tidemark_harness::backend::RunContext;
use tidemark_metrics::measured::FigureSelection;
use tidemark_metrics::observe::{RunFacts, observe};
use tidemark_metrics::rows::rows;
use tidemark_plan_language::load;
use tidemark_runner::record::RunFolder;
use tidemark_sim::{EventCount, simulate};
use tidemark_test_support::output::{printed, tidemark};

/// If this fails, a figure depends on events or on a metric that its definition does not name.
#[test]
fn every_figure_that_is_asked_for_alone_has_its_full_value() {
    let faults = r#"fault=[{ at = "1200ms", for = "600ms", partition = { isolate = "n3" } },
        { at = "1500ms", for = "500ms", loss = 0.1 }, { at = "2s", crash = "n1", restart_after = "300ms" }]"#;
    let short = [
        "duration=3s",
        "settle=1s",
        "client.rate=200",
        "workload.keys=10",
        faults,
    ];
    for variant in ["client.retries=1", "versioning={ kind = 'last-write' }"] {
        let sets: Vec<_> = short
            .iter()
            .chain([&variant])
            .map(ToString::to_string)
            .collect();
        let (name, plan) = load("quickstart", "sim", &sets).unwrap();
        let out = tempfile::tempdir().unwrap();
        let created = RunFolder::create(out.path(), &name, "sim", &plan, Vec::new(), String::new());
        let (folder, record) = created.unwrap();
        let facts = folder.facts(&record).unwrap();
        let run = RunContext {
            plan,
            progress: Arc::default(),
        };
        let mut events = Vec::new();
        simulate(&run, &mut EventCount::default(), &mut |event| {
            events.push(event)
        })
        .unwrap();
        let full_rows = rows(&observe(&facts, events.clone()).figures);

        let mut selections = Vec::new();
        for row in &full_rows {
            let names = [row.metric.clone()];
            let selection = FigureSelection::new(&names, &[], DetailLevel::None, DetailLevel::All);
            assert!(selection.includes(&row.metric));
            if !selections.contains(&selection) {
                selections.push(selection);
            }
        }
        assert!(
            selections.len() > 20,
            "the figures hardly differ in what they need"
        );

        for selection in selections {
            let lean_facts = RunFacts {
                detail: selection.detail(),
                selection: Some(selection.clone()),
                ..facts.clone()
            };
            let lean_rows = rows(&observe(&lean_facts, events.clone()).figures);
            let (computed, left_out): (Vec<_>, Vec<_>) = lean_rows
                .iter()
                .partition(|row| selection.includes(&row.metric));
            let expected: Vec<_> = full_rows
                .iter()
                .filter(|row| selection.includes(&row.metric))
                .collect();
            for (row, expected_row) in computed.iter().zip(&expected) {
                assert_eq!(row, expected_row, "{selection:?}");
            }
            assert_eq!(computed.len(), expected.len(), "{selection:?}");
            assert!(left_out.iter().all(|row| row.value.is_none()));
        }
    }
}

/// If this fails, `figures = "reported"` changes the answer to a plan's question.
#[test]
fn built_in_plans_give_the_figures_and_the_verdict_of_a_full_run() {
    let cases: [(&[&str], &str, i32); 4] = [
        (
            &[
                "quickstart",
                "--set=duration=8s",
                "--set=fault[0].for=1s",
                "--goal=stale <= 0.01%",
            ],
            "stale",
            9,
        ),
        (
            &[
                "systems/riak",
                "--set=client.rate=50",
                "--goal=lost_writes <= 50%",
            ],
            "lost_writes",
            0,
        ),
        (
            &["anomalies/false-not-found", "--seeds=1"],
            "false_not_found",
            0,
        ),
        (
            &["anomalies/tombstone-resurrection", "--seeds=1"],
            "resurrected",
            0,
        ),
    ];
    for (arguments, figure, exit_code) in cases {
        let [full, lean] = Results::full_and_lean(arguments);
        assert_eq!(full.exit_code, Some(exit_code), "{}", full.output);
        lean.assert_agrees_with(&full);
        assert!(lean.has_value(figure), "{arguments:?}");
        assert!(full.has_value("keys_linearizable"));
        assert!(!lean.has_value("keys_linearizable"), "{arguments:?}");
    }
}

/// If this fails, a lean run judges reads without knowing what a delete that timed out has removed.
#[test]
fn a_lean_run_is_repeated_if_a_delete_gets_no_answer() {
    let [full, lean] = Results::full_and_lean(&[
        "quickstart",
        "--set=duration=3s",
        "--verbose",
        "--set=workload.deletes=0.2",
        "--set=client.update=blind",
        r#"--set=fault=[{ at = "1s", for = "1s", loss = 0.3 }]"#,
    ]);
    lean.assert_agrees_with(&full);
    assert_eq!(lean.json("metrics.json")["run"]["detail"], "arrivals");
    assert!(
        lean.output.contains("session guarantees unknown"),
        "{}",
        lean.output
    );
    assert_eq!(lean.json("metrics.json").get("guarantees"), None);
    // Other seeds may need no repetition, so a figure that only this run could give must stay without a value.
    assert!(full.has_value("lost_writes") && !lean.has_value("lost_writes"));
}

/// If this fails, someone who asks a lean result for another figure gets an empty table or a 0, and no advice.
#[test]
fn a_figure_that_was_left_out_is_simulated_again_on_request() {
    let arguments = [&SHORT[..], &["--set=figures=reported", "--seeds=2"]].concat();
    let sweep = Results::of(&arguments);
    let ask = |words: &[&str]| printed(sweep.root.path(), words);

    assert_eq!(
        ask(&["observe", "results/latest", "--report=availability"]).0,
        Some(0)
    );
    let mut advice = String::new();
    for request in [
        &["observe", "results/latest", "--report=lost_writes"][..],
        &["observe", "results/latest", "--goal=lost_writes <= 0"],
        &[
            "plot",
            "results/latest",
            "--y=lost_writes",
            "--out=lost.svg",
        ],
    ] {
        let (exit_code, text) = ask(request);
        assert_eq!(exit_code, Some(2), "{text}");
        assert!(text.contains("has no value for lost_writes"), "{text}");
        advice = text;
    }

    let command = shlex::split(advice.trim().lines().last().unwrap()).unwrap();
    // How the program is named depends on how it was started.
    let plan = command
        .iter()
        .position(|word| word == "quickstart")
        .unwrap();
    let words: Vec<_> = command[plan - 1..].iter().map(String::as_str).collect();
    assert_eq!(ask(&words).0, Some(0));
    assert!(sweep.has_value("lost_writes"));
}

/// If this fails, the history or the replay of a lean run lacks the events that explain its stale reads.
#[test]
fn a_lean_run_can_still_be_explained() {
    let explained = |flags: &[&str]| {
        let run = Results::of(&[&SHORT[..], flags].concat());
        let (exit_code, text) = tidemark(run.root.path(), &["why", "results/latest"]);
        assert_eq!(exit_code, Some(0), "{text}");
        text
    };
    let of_full_run = explained(&[]);
    assert_eq!(explained(&["--set=figures=reported"]), of_full_run);
    assert_eq!(
        explained(&["--set=figures=reported", "--no-history"]),
        of_full_run
    );
}

/// The results of one `tidemark run` in the simulator.
struct Results {
    root: TempDir,
    exit_code: Option<i32>,
    output: String,
}

impl Results {
    fn of(arguments: &[&str]) -> Self {
        let root = tempfile::tempdir().unwrap();
        let (exit_code, output) = tidemark(
            root.path(),
            &[&["run", "--backend=sim"], arguments].concat(),
        );
        Self {
            root,
            exit_code,
            output,
        }
    }

    fn full_and_lean(arguments: &[&str]) -> [Self; 2] {
        ["--set=figures=all", "--set=figures=reported"]
            .map(|scope| Self::of(&[arguments, &["--no-history", scope]].concat()))
    }

    fn assert_agrees_with(&self, full: &Self) {
        assert_eq!(self.exit_code, full.exit_code, "{}", self.output);
        assert_eq!(self.json("verdict.json"), full.json("verdict.json"));
        let full_rows = full.rows_with_values();
        let rows = self.rows_with_values();
        assert!(rows.len() > 20 && rows.len() < full_rows.len());
        for row in rows {
            assert!(
                full_rows.contains(&row),
                "a full run has no such row: {row:?}"
            );
        }
    }

    fn has_value(&self, figure: &str) -> bool {
        self.rows_with_values()
            .iter()
            .any(|row| row["metric"] == figure)
    }

    /// The rows of `summary.csv` that have a value, as maps from the column's name to the cell.
    fn rows_with_values(&self) -> Vec<BTreeMap<String, String>> {
        let mut reader = csv::Reader::from_path(self.path("summary.csv")).unwrap();
        let rows = reader
            .deserialize::<BTreeMap<String, String>>()
            .map(Result::unwrap);
        rows.filter(|row| !row["value"].is_empty()).collect()
    }

    fn json(&self, name: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path(name)).unwrap()).unwrap()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join("results/latest").join(name)
    }
}

/// A short run with a partition.
const SHORT: [&str; 4] = [
    "quickstart",
    "--set=duration=3s",
    "--set=client.rate=200",
    r#"--set=fault=[{ at = "1500ms", for = "1s", partition = { isolate = "n3" } }]"#,
];
