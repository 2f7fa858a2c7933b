//! `tidemark compare` on runs that differ, and on runs that do not.

#![expect(
    clippy::unwrap_used,
    reason = "a test: what cannot be unwrapped fails it"
)]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::Arc;
use std::{fs, thread};
use tidemark_harness::backend::{Progress, RunContext};
use tidemark_metrics::hlog;
use tidemark_metrics::observe::{RunFacts, observe};
use tidemark_metrics::sweep::{Axis, Cell, Difference, RunSummary, SweepFacts, SweepFigures};
use tidemark_plan_language::load;
use tidemark_sim::{EventCount, simulate};

/// If this fails, chance is reported as a difference more often than the intervals promise.
#[test]
fn one_plan_with_other_seeds_differs_from_itself_as_often_as_chance_allows() {
    let (seeds, sizes) = (320, &[4, 10, 40]);
    let workers = thread::available_parallelism().map_or(1, usize::from) as u64;
    let runs: BTreeMap<u64, RunSummary> = thread::scope(|scope| {
        let share = |worker: u64| {
            move || {
                let seeds = (1 + worker..=seeds).step_by(workers as usize);
                seeds.map(run).collect::<Vec<_>>()
            }
        };
        let shares: Vec<_> = (0..workers)
            .map(|worker| scope.spawn(share(worker)))
            .collect();
        let shares = shares.into_iter();
        shares.flat_map(|share| share.join().unwrap()).collect()
    });
    for &size in sizes {
        let (mut found, mut all) = (0, 0);
        let sides: Vec<_> = (1..=seeds).collect();
        for pair in sides.chunks_exact(2 * size) {
            let sides = [&pair[..size], &pair[size..]];
            let sides = sides.map(|seeds| {
                seeds
                    .iter()
                    .map(|seed| (*seed, runs[seed].clone()))
                    .collect()
            });
            for difference in compared(sides.to_vec()) {
                let ends = difference.difference.low.zip(difference.difference.high);
                if let Some((low, high)) = ends.filter(|(low, high)| low != high) {
                    all += 1;
                    found += u32::from(low > 0.0 || high < 0.0);
                }
            }
        }
        let share = f64::from(found) / f64::from(all);
        println!(
            "{size} runs against {size}: {found} of {all} figures differ ({:.1}%)",
            100.0 * share
        );
        // Figures of one run are correlated, so that they are less evidence than their number suggests.
        let most = 0.05 + 4.0 * (0.05 * 0.95 / (f64::from(all) / 3.0)).sqrt();
        assert!(
            all >= 20 && share <= most,
            "{share} of {all}, at most {most}"
        );
    }
}

fn run(seed: u64) -> (u64, RunSummary) {
    let sets = SHORT.iter().map(ToString::to_string);
    let sets: Vec<_> = sets.chain([format!("seed={seed}")]).collect();
    let (name, plan) = load("quickstart", "sim", &sets).unwrap();
    let facts = RunFacts {
        plan: name,
        backend: "sim".to_owned(),
        seed,
        detail: plan.events,
        view: plan.view(),
        ..RunFacts::default()
    };
    let run = RunContext {
        plan: plan.scaled(),
        progress: Arc::new(Progress::default()),
    };
    let mut events = Vec::new();
    simulate(&run, &mut EventCount::default(), &mut |event| {
        events.push(event)
    })
    .unwrap();
    let observed = observe(&facts, events);
    let mut files = observed.files.iter();
    let (_, log) = files.find(|(name, _)| name == hlog::FILE).unwrap();
    (
        seed,
        RunSummary::of_run(&observed.figures, log, 1.0).unwrap(),
    )
}

/// How the second side differs from the first in `FIGURES`.
fn compared(sides: Vec<BTreeMap<u64, RunSummary>>) -> Vec<Difference> {
    let cells = ["a", "b"]
        .into_iter()
        .enumerate()
        .map(|(index, label)| Cell {
            label: label.to_owned(),
            slug: label.to_owned(),
            cases: vec![index],
        });
    let facts = SweepFacts {
        plan: "quickstart".to_owned(),
        question: String::new(),
        backend: "sim".to_owned(),
        axes: vec![Axis {
            name: "result".to_owned(),
            cases: ["a", "b"].map(str::to_owned).to_vec(),
        }],
        seeds: sides.iter().flat_map(|side| side.keys().copied()).collect(),
        cells: cells.collect(),
        oracles: Vec::new(),
        report: Vec::new(),
        independent: true,
        by_backend: false,
    };
    let figures = SweepFigures::new(facts, &sides);
    let differences = figures.differences.into_iter();
    differences
        .filter(|found| FIGURES.contains(&found.difference.metric.as_str()))
        .collect()
}

/// If this fails, a script does not notice that a figure got worse, or cannot tell what changed.
#[test]
fn a_limit_decides_the_exit_code_and_json_has_every_figure() {
    let folder = tempfile::tempdir().unwrap();
    let [one, two] = ["1", "2"].map(|r| {
        let r = format!("replication.r={r}");
        let mut words = vec!["run", "quickstart", "--backend", "sim", "--set", &r];
        words.extend(SHORT.iter().flat_map(|set| ["--set", set]));
        let output = tidemark(folder.path(), &words);
        assert!(output.status.success(), "{}", said(&output));
        let latest = fs::canonicalize(folder.path().join("results/latest")).unwrap();
        latest.display().to_string()
    });
    let compare = |more: &[&str]| tidemark(folder.path(), &[&["compare"], more].concat());
    let found = compare(&[&one, &two]);
    let text = said(&found);
    assert!(text.contains("\nchanged: replication.r: 1 → 2"), "{text}");
    let of_stale_reads = text.lines().find(|line| line.starts_with("  stale reads"));
    assert!(
        of_stale_reads.is_some_and(|row| row.contains('▼')),
        "{text}"
    );
    for (results, limit, code) in [
        ([&one, &two], "stale > +1pt", 0),
        ([&two, &one], "stale > +1pt", 9),
        ([&one, &two], "read latency p99 > +10%", 10),
    ] {
        let found = compare(&[results[0], results[1], "--fail-on", limit]);
        assert_eq!(found.status.code(), Some(code), "{limit}: {}", said(&found));
    }
    let found = compare(&[&one, &two, "--json"]);
    let json: serde_json::Value = serde_json::from_slice(&found.stdout).unwrap();
    assert_eq!(
        json["plans"]["replication.r"],
        serde_json::json!(["1", "2"])
    );
    assert_eq!(json["cells"][0]["cells"][1]["label"], "r = 2");

    // A run of a sweep is compared by the figures that the sweep is about.
    let mut words = vec!["run", "quickstart", "--backend", "sim"];
    words.extend(["--report", "siblings", "--vary", "replication.r=1,2"]);
    words.extend(SHORT.iter().flat_map(|set| ["--set", set]));
    let output = tidemark(folder.path(), &words);
    assert!(output.status.success(), "{}", said(&output));
    let found = compare(&["results/latest/runs/r-1-7", &two, "--json"]);
    let json: serde_json::Value = serde_json::from_slice(&found.stdout).unwrap();
    assert_eq!(json["cells"][0]["report"], serde_json::json!(["siblings"]));

    let figure = folder.path().join("figure.pdf");
    let drawn = tidemark(folder.path(), &["plot", &one, "--out", "figure.pdf"]);
    assert!(drawn.status.success(), "{}", said(&drawn));
    assert!(fs::read(figure).unwrap().starts_with(b"%PDF-"));
    let words = ["plot", &one, "--metric", "clock-distance", "--out", "c.svg"];
    let drawn = tidemark(folder.path(), &words);
    assert!(drawn.status.success(), "{}", said(&drawn));
    let page = fs::read_to_string(format!("{one}/report.html")).unwrap();
    assert!(page.contains("Clock distance over time"));
    let wrong = tidemark(
        folder.path(),
        &["plot", &one, "--metric", "stail", "--out", "figure.pdf"],
    );
    let error = said(&wrong);
    assert!(
        error.contains("the run has these plots: staleness, "),
        "{error}"
    );
    let nowhere = PathBuf::from("results/nowhere").display().to_string();
    let wrong = compare(&[&one, &nowhere]);
    assert_eq!(wrong.status.code(), Some(4), "{}", said(&wrong));
    assert!(said(&wrong).contains("results/nowhere is not the folder of a run"));
}

fn tidemark(folder: &Path, arguments: &[&str]) -> Output {
    let mut command = tidemark_test_support::tidemark();
    command
        .args(arguments)
        .current_dir(folder)
        .output()
        .unwrap()
}

fn said(output: &Output) -> String {
    tidemark_test_support::output::text_of(output).replace('\u{a0}', " ")
}

/// A run that takes a tenth of a second to simulate, with a fault.
const SHORT: &[&str] = &[
    "duration=8s",
    "warmup=1s",
    "settle=2s",
    "fault[0].at=3s",
    "fault[0].for=2s",
];
/// One figure of each kind: shares, quantiles, and a mean.
const FIGURES: [&str; 7] = [
    "stale",
    "availability",
    "siblings",
    "fresh_at_0ms",
    "t_staleness_p99_ms",
    "latency_get_ok_p99_ms",
    "messages_per_operation",
];
