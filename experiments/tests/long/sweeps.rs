//! Plans with `[vary]`: their cells, their errors, what their runs leave behind, and that the base matrix differs as theory says.

#![expect(
    clippy::unwrap_used,
    reason = "a test: what cannot be unwrapped fails it"
)]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;
use tidemark_core::event::Milestone;
use tidemark_harness::backend::Progress;
use tidemark_harness::run_dir::HistoryRetention;
use tidemark_metrics::sweep::{RunsByCell, SweepFigures};
use tidemark_plan_language::{Sweep, UnresolvedPlan, load};
use tidemark_runner::record::RunFolder;
use tidemark_runner::record::sweep::{SweepFolder, SweepManifest};
use tidemark_runner::sweep::execute;

/// The sweep of a plan that extends the quickstart.
fn read(vary: &str, sets: &[&str]) -> anyhow::Result<Sweep> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("mine.toml");
    fs::write(&file, format!("extends = \"quickstart\"\n{vary}")).unwrap();
    let sets: Vec<_> = sets.iter().map(|set| (*set).to_owned()).collect();
    let sweep = UnresolvedPlan::read(file.to_str().unwrap(), &sets)?.sweep("sim")?;
    assert!(sweep.varies(), "{vary}");
    Ok(sweep)
}

fn refused(vary: &str, sets: &[&str]) -> String {
    let error = read(vary, sets).err();
    format!("{:#}", error.unwrap_or_else(|| panic!("accepted: {vary}")))
}

#[test]
fn every_combination_of_cases_is_a_cell_in_the_order_of_the_plan() {
    let sweep = read(
        r#"
        [vary]
        "replication.r" = [1, 2]
        seed = { from = 5, count = 3 }
        [vary.weather]
        "fair" = {}
        "a foul day" = { "client.rate" = 50, network = [{ name = "legs", latency = { constant = "9ms" } }] }
        "#,
        &[],
    )
    .unwrap();
    assert_eq!(sweep.seeds, [5, 6, 7]);
    let axes: Vec<_> = sweep.axes.iter().map(|axis| axis.name.as_str()).collect();
    assert_eq!(axes, ["replication.r", "weather"]);
    let cells: Vec<_> = sweep
        .cells
        .iter()
        .map(|cell| (cell.label.as_str(), cell.slug.as_str(), cell.cases.clone()))
        .collect();
    assert_eq!(
        cells,
        [
            ("r = 1 · fair", "r-1-fair", vec![0, 0]),
            ("r = 1 · a foul day", "r-1-a-foul-day", vec![0, 1]),
            ("r = 2 · fair", "r-2-fair", vec![1, 0]),
            ("r = 2 · a foul day", "r-2-a-foul-day", vec![1, 1]),
        ]
    );
    let plan = sweep.cells[3].seeded(6);
    assert_eq!((plan.seed, plan.client.rate), (6, 50.0));
    assert_eq!(plan.replication.options["r"], 2);
    assert_eq!(plan.network[0].name.as_deref(), Some("legs"));
    assert_eq!(sweep.cells[0].plan.client.rate, sweep.plan.client.rate);
}

/// If this fails, a plan runs cells only because the plan that it extends has them.
#[test]
fn a_plan_drops_a_case_of_the_plan_that_it_extends() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("mine.toml");
    let text = "extends = \"quorums\"\n[vary.replicas]\n\"N = 3\" = false";
    fs::write(&file, text).unwrap();
    let sweep = of_plan(file.to_str().unwrap(), &[]);
    let cells: Vec<_> = sweep.cells.iter().map(|cell| cell.label.as_str()).collect();
    assert_eq!(cells, ["r = 1", "r = 2"]);
    // Without any of its cases, an axis is gone.
    let none = "extends = \"quorums\"\n[vary.replicas]\n\"N = 3\" = false\n\"N = 4\" = false";
    let other = folder.path().join("other.toml");
    fs::write(&other, none).unwrap();
    assert_eq!(of_plan(other.to_str().unwrap(), &[]).axes.len(), 1);
    let plans = sweep.cells.iter().map(|cell| &cell.plan);
    assert!(
        plans
            .into_iter()
            .all(|plan| plan.replication.options["n"] == 4)
    );
}

/// If this fails, reports name and compare what is the same in all cells, or call a case just “off”.
#[test]
fn cells_are_named_after_what_tells_them_apart() {
    let vary = r#"
        [vary]
        "replication.w" = [1]
        [vary.repair]
        "on" = {}
        "off" = { repair = [] }
    "#;
    let sweep = read(vary, &[]).unwrap();
    let axes: Vec<_> = sweep.axes.iter().map(|axis| axis.name.as_str()).collect();
    assert_eq!(axes, ["repair"]);
    let cells = sweep.cells.iter();
    let cells: Vec<_> = cells
        .map(|cell| (cell.label.as_str(), cell.cases.as_slice()))
        .collect();
    assert_eq!(
        cells,
        [("repair = on", &[0][..]), ("repair = off", &[1][..])]
    );
    assert!(
        sweep
            .cells
            .iter()
            .all(|cell| cell.plan.replication.options["w"] == 1)
    );
}

#[test]
fn seeds_are_counted_from_the_plan_s_own_or_listed() {
    let seeds = |vary: &str, sets: &[&str]| read(vary, sets).unwrap().seeds;
    assert_eq!(seeds("vary.seed = { count = 2 }", &[]), [7, 8]);
    assert_eq!(
        seeds("vary.seed = { count = 2 }", &["seed=100"]),
        [100, 101]
    );
    assert_eq!(seeds("vary.seed = [9, 3]", &[]), [9, 3]);
    assert_eq!(seeds("vary.\"replication.r\" = [1, 2]", &[]), [7]);
}

#[test]
fn the_command_line_changes_every_cell_and_what_varies() {
    let vary = "[vary]\n\"replication.r\" = [1, 2]\nseed = { count = 2 }";
    let sweep = read(vary, &["client.rate=99", "vary.seed.count=3"]).unwrap();
    assert!(sweep.cells.iter().all(|cell| cell.plan.client.rate == 99.0));
    assert_eq!(sweep.seeds.len(), 3);
    let sets = [r#"vary={"replication.w"=[1,2]}"#.to_owned()];
    let added = of_plan("strict", &sets);
    assert_eq!(added.cells.len(), 2);
}

fn of_plan(plan: &str, sets: &[String]) -> Sweep {
    UnresolvedPlan::read(plan, sets)
        .unwrap()
        .sweep("sim")
        .unwrap()
}

#[test]
fn a_plan_that_varies_nothing_is_no_sweep_and_names_no_back_end() {
    assert!(!of_plan("quickstart", &[]).varies());
    let named = |plan: &str, sets: &[String]| {
        let carriers = UnresolvedPlan::read(plan, sets)?.backends()?;
        let names = carriers.iter().map(|carrier| carrier.name);
        anyhow::Ok(names.collect::<Vec<_>>())
    };
    assert_eq!(named("quickstart", &[]).unwrap(), [""; 0]);
    assert_eq!(named("base-matrix", &[]).unwrap(), ["sim"]);
    let set = ["backend=real".to_owned()];
    assert_eq!(named("base-matrix", &set).unwrap(), ["real"]);
    let error = named("base-matrix", &["backend=moon".to_owned()]).unwrap_err();
    assert!(format!("{error:#}").contains("\"moon\""), "{error:#}");
}

#[test]
fn the_base_matrix_is_two_by_four() {
    let matrix = of_plan("base-matrix", &[]);
    let axes: Vec<_> = matrix.axes.iter().map(|axis| axis.cases.len()).collect();
    assert_eq!(axes, [2, 4]);
    assert!(matrix.seeds.len() >= 10, "too few for an interval");
    let (_, alone) = load("base-matrix", "sim", &[]).unwrap();
    let value = |plan| serde_json::to_value(plan).unwrap();
    assert_eq!(value(&matrix.plan), value(&alone));
    assert_eq!(value(&matrix.cells[0].plan), value(&alone));
}

#[test]
fn what_cannot_vary_is_refused_with_its_place() {
    for (vary, sets, parts) in [
        (
            "vary.\"client.rte\" = [1, 2]",
            &[][..],
            &["“rte = 1”", "unknown key client.rte", "rate"][..],
        ),
        (
            "vary.load.high = { \"client.rate\" = -1 }",
            &[],
            &["the cell “high”", "client.rate is -1"],
        ),
        (
            "vary.a.b = { seed.x = 1 }",
            &[],
            &["vary.a", "changes seed", "vary.seed"],
        ),
        (
            "vary.replication.r = [1, 2]",
            &[],
            &["vary.replication.r is a list", "\"replication.r\" = [1, 2]"],
        ),
        ("vary.load.high = 3", &[], &["vary.load.high is 3"]),
        ("vary.load = 3", &[], &["vary.load is 3", "list"]),
        ("vary.load = []", &[], &["vary.load has no cases"]),
        ("vary = 3", &[], &["vary is 3", "table of axes"]),
        ("vary.seed = { from = 1 }", &[], &["vary.seed", "count"]),
        ("vary.seed = { count = 0 }", &[], &["no seed"]),
        ("vary.seed = [1, 1]", &[], &["has 1 twice"]),
        ("vary.seed = [-1]", &[], &["vary.seed is [-1]"]),
        (
            "vary.seed = { count = 200001 }",
            &[],
            &["vary.seed.count is 200001", "at most 200000"],
        ),
        (
            "vary.seed = [1, 2]",
            &["seed=3"],
            &["seed=3", "vary.seed conflicts with --set"],
        ),
        (
            "vary.seed = [1, 2]",
            &["seed = 3"],
            &["seed = 3", "vary.seed conflicts with --set"],
        ),
        (
            "vary.\"replication.r\" = [1, 2]",
            &["replication.r=1"],
            &["“r = 1” and “r = 2” are the same plan", "overrides it"],
        ),
        (
            "vary.size = { small = {}, large = { \"cluster.nodes\" = 6 } }\nvary.\"cluster\" = [{ nodes = 4 }]",
            &[],
            &["sets cluster.nodes to 4, but vary.size.large.\"cluster.nodes\" sets it to 6"],
        ),
        (
            "[vary]\nseed = { count = 100001 }\n\"replication.r\" = [1, 2]",
            &[],
            &["200002 runs", "2 cells", "at most 200000"],
        ),
    ] {
        let error = refused(vary, sets);
        for part in parts {
            assert!(error.contains(part), "{vary}: no {part:?} in {error}");
        }
    }
    let many: Vec<_> = (1..=17).map(|i| i.to_string()).collect();
    let many = many.join(", ");
    let error = refused(
        &format!("[vary]\n\"client.rate\" = [{many}]\n\"client.count\" = [{many}]"),
        &[],
    );
    assert!(error.contains("289 cells"), "{error}");
}

#[test]
fn a_sweep_prints_as_a_plan_that_is_the_same() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("base-matrix.toml");
    let matrix = of_plan("base-matrix", &[]);
    fs::write(&file, matrix.to_toml().unwrap()).unwrap();
    let again = of_plan(file.to_str().unwrap(), &[]);
    assert_eq!(again.facts(), matrix.facts());
    for (again, cell) in again.cells.iter().zip(&matrix.cells) {
        let value = |plan| serde_json::to_value(plan).unwrap();
        assert_eq!(value(&again.plan), value(&cell.plan), "{}", cell.label);
    }
    assert_eq!(
        matrix.cell("spread-crashes").unwrap().label,
        "spread · crashes"
    );
    assert_eq!(
        matrix.cell("spread · crashes").unwrap().slug,
        "spread-crashes"
    );
    let error = matrix.cell("spread").unwrap_err().to_string();
    assert!(error.contains("clustered-more-latency"), "{error}");
}

struct Carried {
    _out: TempDir,
    folder: SweepFolder,
    record: SweepManifest,
    samples: RunsByCell,
    ended: anyhow::Result<Milestone>,
}

impl Carried {
    fn out(
        sweep: &Sweep,
        jobs: usize,
        history: HistoryRetention,
        before: impl Fn(&SweepFolder, &Progress),
    ) -> Self {
        let out = tempfile::tempdir().unwrap();
        let (folder, record) =
            SweepFolder::create(out.path(), sweep, history, "again".to_owned()).unwrap();
        let progress = Arc::new(Progress::default());
        before(&folder, &progress);
        let replay = |cell: &tidemark_plan_language::Cell, seed| format!("{} {seed}", cell.slug);
        let jobs = tidemark_runner::sweep::Parallelism::simulated(jobs);
        let (samples, ended) = execute(sweep, (&folder, &record), jobs, &progress, &replay);
        Self {
            _out: out,
            folder,
            record,
            samples,
            ended,
        }
    }

    fn done(sweep: &Sweep, jobs: usize, history: HistoryRetention) -> Self {
        let carried = Self::out(sweep, jobs, history, |_, _| {});
        assert_eq!(*carried.ended.as_ref().unwrap(), Milestone::Ended);
        carried
    }

    fn analyse(&self) -> SweepFigures {
        self.folder.analyse(&self.record, &self.samples).unwrap()
    }

    /// The files that depend on the runs alone.
    fn files(&self) -> BTreeMap<&'static str, Vec<u8>> {
        let names = [
            "cells.csv",
            "summary.csv",
            "differences.csv",
            "metrics.json",
            "plots/cells.svg",
        ];
        names
            .map(|name| (name, fs::read(self.folder.path().join(name)).unwrap()))
            .into()
    }
}

fn small() -> Sweep {
    let plan = "
        duration = \"3s\"
        settle = \"1s\"
        fault = []
        [vary]
        \"replication.r\" = [1, 2]
        \"client.rate\" = [100, 300]
        seed = { count = 3 }
    ";
    read(plan, &[]).unwrap()
}

#[test]
fn what_a_sweep_comes_to_depends_neither_on_threads_nor_on_whether_histories_stay() {
    let one = Carried::done(&small(), 1, HistoryRetention::Kept);
    let two = Carried::done(&small(), 2, HistoryRetention::Removed);
    let (figures, _) = (one.analyse(), two.analyse());
    assert_eq!(figures.runs, [3; 4]);
    assert!(one.files() == two.files(), "the files differ");

    // Figures can be recomputed from histories or, where there are none, from what each run left behind.
    for carried in [&one, &two] {
        let before = carried.files();
        let (folder, record) = SweepFolder::open(carried.folder.path()).unwrap();
        let samples = folder.samples(&record).unwrap();
        assert!(samples == carried.samples, "other runs were found");
        folder.analyse(&record, &samples).unwrap();
        assert!(carried.files() == before, "the figures changed");
    }

    let run = |carried: &Carried| carried.folder.path().join("runs/r-1-rate-100-7");
    let (kept, record) = RunFolder::open(&run(&one)).unwrap();
    kept.analyse(&record).unwrap();
    assert!(kept.path().join("report.html").exists());
    let (removed, record) = RunFolder::open(&run(&two)).unwrap();
    let error = format!("{:#}", removed.analyse(&record).unwrap_err());
    assert!(
        error.contains("was not kept; to recreate it, run:\nr-1-rate-100 7"),
        "{error}"
    );
}

#[test]
fn a_sweep_that_is_cut_short_says_what_is_complete_and_a_failure_names_its_run() {
    let stopped = Carried::out(&small(), 2, HistoryRetention::Removed, |_, progress| {
        progress.stop()
    });
    assert_eq!(*stopped.ended.as_ref().unwrap(), Milestone::Interrupted);
    assert_eq!(stopped.analyse().runs, [0; 4]);

    let block = |folder: &SweepFolder, _: &Progress| {
        fs::write(folder.path().join("runs"), "no folder").unwrap()
    };
    let failed = Carried::out(&small(), 1, HistoryRetention::Removed, block);
    let error = format!("{:#}", failed.ended.as_ref().unwrap_err());
    assert!(
        error.starts_with("the cell “r = 1 · rate = 100” with seed 7: "),
        "{error}"
    );
    assert_eq!(failed.analyse().runs, [0; 4]);
}

#[test]
fn a_sweep_answers_the_question_of_its_plan() {
    let sets = ["vary.seed.count=2", "report=['siblings_at_end_mean']"];
    let plan = of_plan("anomalies/sibling-explosion", &sets.map(str::to_owned));
    let carried = Carried::done(&plan, 2, HistoryRetention::Removed);
    let figures = carried.analyse();
    assert_eq!(figures.leading()[0].name, "siblings_at_end_mean");
    let plot = fs::read_to_string(carried.folder.path().join("plots/cells.svg")).unwrap();
    assert!(plot.contains("siblings at the end"));
    assert!(!plot.contains("latency"));
}

#[test]
fn a_goal_without_a_cell_is_one_for_every_cell() {
    let plan = "
        report = [\"fresh_at_50ms\"]
        [vary]
        \"replication.r\" = [1, 2]
        [[goal]]
        metric = \"stale\"
        at_most = 0.01
        [[goal]]
        cell = \"r = 2\"
        metric = \"availability\"
        at_least = 0.9
    ";
    let sweep = read(plan, &[]).unwrap();
    let cells: Vec<_> = sweep
        .oracles
        .iter()
        .map(|goal| goal.cell.as_deref())
        .collect();
    assert_eq!(cells, [Some("r = 1"), Some("r = 2"), Some("r = 2")]);
    assert!(sweep.oracles.iter().all(|goal| goal.goal));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("again.toml");
    fs::write(&file, sweep.to_toml().unwrap()).unwrap();
    let again = of_plan(file.to_str().unwrap(), &[]);
    assert_eq!(again.facts().oracles, sweep.oracles);
    assert_eq!(again.report, ["fresh_at_50ms"]);
}

/// If this fails, a report prices the load as if it were a setting, or no longer prices a setting.
#[test]
fn only_settings_have_a_price() {
    let plan = "
        [vary]
        \"replication.r\" = [1, 3]
        \"workload.keys\" = [2, 20]
    ";
    let sets = ["duration=3s", "fault=[]"];
    let carried = Carried::done(&read(plan, &sets).unwrap(), 2, HistoryRetention::Removed);
    let prices = carried.analyse().prices;
    let axes: Vec<_> = prices.iter().map(|price| price.axis.as_str()).collect();
    assert_eq!(axes, ["replication.r"]);
}

/// If this fails, hints or anti-entropy no longer do what the plan's comments say, or its report does not show it.
#[test]
fn the_dynamo_shows_what_hints_and_anti_entropy_contribute() {
    let sets = [
        "vary.seed.count=1",
        "vary.keys.clustered=false",
        "vary.trouble.more latency=false",
    ];
    let dynamo = of_plan("dynamo", &sets.map(str::to_owned));
    let figures = Carried::done(&dynamo, 2, HistoryRetention::Removed).analyse();
    let stale = |trouble: &str, repair: &str| {
        let label = format!("{trouble} · {repair}");
        let cell = dynamo.cells.iter().position(|cell| cell.label == label);
        let stale = figures.figure(cell.unwrap(), "stale");
        stale.unwrap().value.unwrap()
    };
    let without = |repair, trouble| stale(trouble, repair) / stale(trouble, "full repair");
    assert_eq!(without("no hints", "no fault"), 1.0);
    assert_eq!(without("no hints", "dropped messages"), 1.0);
    assert!(without("no hints", "crashes") > 2.0);
    assert!(without("no anti-entropy", "dropped messages") > 1.1);
    assert!(figures.has("clock_distance_l1_mean"));
    for cell in 0..dynamo.cells.len() {
        assert!(
            figures.figure(cell, "availability").unwrap().value > Some(0.99),
            "{}",
            dynamo.cells[cell].label
        );
    }
}

/// If this fails, a cell of the matrix no longer does what the plan's comments say. The margins are wide, so few seeds are enough.
#[test]
fn the_base_matrix_differs_as_theory_says() {
    let matrix = of_plan("base-matrix", &["vary.seed.count=2".to_owned()]);
    let figures = Carried::done(&matrix, 2, HistoryRetention::Removed).analyse();
    let at = |keys: &str, trouble: &str, metric: &str| {
        let label = format!("{keys} · {trouble}");
        let cell = matrix
            .cells
            .iter()
            .position(|cell| cell.label == label)
            .unwrap();
        figures.figure(cell, metric).unwrap().value.unwrap()
    };
    let (stale, late) = ("stale", "latency_get_ok_p99_ms");
    let (age, available) = ("t_staleness_p99_ms", "availability");
    let troubles = ["no fault", "more latency", "crashes", "dropped messages"];
    for trouble in troubles {
        let ratio = at("clustered", trouble, stale) / at("spread", trouble, stale);
        assert!(
            ratio > 1.2,
            "{trouble}: clustered keys are stale only {ratio} times as often"
        );
        let ratio = at("clustered", trouble, late) / at("spread", trouble, late);
        assert!(
            (0.8..1.25).contains(&ratio),
            "{trouble}: the keys change latency {ratio} times"
        );
    }
    for keys in ["spread", "clustered"] {
        let times =
            |trouble: &str, metric: &str| at(keys, trouble, metric) / at(keys, "no fault", metric);
        for trouble in &troubles[1..] {
            let [stale, age] = [stale, age].map(|metric| times(trouble, metric));
            let least = if *trouble == "crashes" { 1.0 } else { 1.5 };
            assert!(
                stale > least,
                "{keys}, {trouble}: stale only {stale} times as often"
            );
            assert!(
                age > 2.0,
                "{keys}, {trouble}: stale by only {age} times as much"
            );
        }
        // Latency between nodes is four times as high, but not that of clients.
        let slower = times("more latency", late);
        assert!(
            (2.0..4.5).contains(&slower),
            "{keys}: {slower} times as slow"
        );
        for trouble in ["crashes", "dropped messages"] {
            let (age, slower) = (times(trouble, age), times(trouble, late));
            assert!(
                age > 20.0,
                "{keys}, {trouble}: stale by only {age} times as much"
            );
            assert!(slower < 1.6, "{keys}, {trouble}: {slower} times as slow");
        }
        // Three of five nodes are down for 2 s of 19 s each, and their clients with them.
        let lost = 1.0 - at(keys, "crashes", available);
        assert!(
            (0.03..0.1).contains(&lost),
            "{keys}: crashes cost {lost} of availability"
        );
        for trouble in ["no fault", "more latency"] {
            assert_eq!(at(keys, trouble, available), 1.0, "{keys}, {trouble}");
        }
        assert!(at(keys, "dropped messages", available) > 0.99, "{keys}");
        for trouble in troubles {
            assert_eq!(at(keys, trouble, "lost_writes"), 0.0, "{keys}, {trouble}");
        }
    }
}

/// If this fails, old results cannot be found, or pruning removes something that is still needed.
#[test]
fn the_newest_result_has_a_name_and_old_histories_can_go() {
    let out = tempfile::tempdir().unwrap();
    let tidemark = |words: &[&str]| {
        let mut command = tidemark_test_support::tidemark();
        let output = command.args(words).arg("--out").arg(out.path()).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{words:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let run = |seed: &str| {
        let short = ["--set", "duration=3s", "--set", "fault=[]"];
        let words = ["run", "quickstart", "--backend", "sim", "--seed", seed];
        tidemark(&[&words[..], &short].concat());
        fs::canonicalize(out.path().join("latest")).unwrap()
    };
    let runs = ["1", "2"].map(run);
    assert_ne!(runs[0], runs[1]);
    assert!(tidemark(&["results", "list"]).lines().count() == 2);

    let history = |run: &Path| run.join("ops.csv").exists() || run.join("history.edn").exists();
    tidemark(&["results", "prune", "--keep", "1", "--dry-run"]);
    assert!(runs.iter().all(|run| history(run)));
    tidemark(&["results", "prune", "--keep", "1"]);
    assert_eq!(runs.each_ref().map(|run| history(run)), [false, true]);
    assert!(runs.iter().all(|run| run.join("report.html").exists()));
}

/// If this fails, `why` sends users of a sweep from one error to the next, or a run that is repeated gets a folder whose name a shell
/// splits.
#[test]
fn a_run_of_a_sweep_can_be_explained_and_repeated() {
    let out = tempfile::tempdir().unwrap();
    let tidemark = |words: &[&str]| {
        let mut command = tidemark_test_support::tidemark();
        let output = command.args(words).arg("--out").arg(out.path()).output();
        let output = output.unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        (output.status.success(), error)
    };
    let sweep = ["run", "quickstart", "--backend", "sim", "--seed", "7"];
    let short = ["--set", "duration=3s", "--set", "fault=[]"];
    let vary = ["--vary", "replication.r=1,2"];
    let (is_ok, error) = tidemark(&[&sweep[..], &short, &vary].concat());
    assert!(is_ok, "{error}");
    let folder = fs::canonicalize(out.path().join("latest")).unwrap();
    let (is_ok, error) = tidemark(&["why", folder.to_str().unwrap()]);
    assert!(is_ok && error.contains("runs/r-1-7"), "{error}");
    let run = folder.join("runs/r-1-7");
    let (is_ok, error) = tidemark(&["run", run.to_str().unwrap()]);
    assert!(is_ok, "{error}");
    assert!(out.path().join("quickstart-r-1").is_dir());
}
