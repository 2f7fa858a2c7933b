//! A summary answers the user's question: it shows what was asked for, says why, and ends with the verdict.

use crate::workbench::Workbench;
use tidemark_test_support::output::spaced;

/// If this fails, a failed sweep ends with a tick, or a cell has no cause, or the printed command explains no stale read of that cause.
#[test]
fn a_sweep_says_why_and_ends_with_its_missed_goal() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        client.rate = 200
        workload.keys = 20
        goal = ['stale <= 3%', { metric = 'read latency p50', at_most = '50ms' }]
        [vary]
        seed.count = 3
        [vary.weather]
        calm = { fault = [] }
        cut = { fault = [{ at = '1s', for = '2s', partition = { isolate = 'n3' } }] }",
    );
    let said = bench.says("run plan.toml", 9);
    let marked = Vec::from_iter(said.lines().filter(|line| line.starts_with(['✓', '✗'])));
    assert!(
        marked[0].starts_with("✓ read latency p50 ≤ 50 ms: met in 2 of 2 cells"),
        "{said}"
    );
    assert!(
        marked[1].contains("missed in 1 of 2 cells; the worst is “cut”"),
        "{said}"
    );
    assert_eq!(marked.len(), 2, "{said}");
    for (cell, cause) in [
        ("  calm ", "write in flight"),
        ("  cut ", "cut by a partition"),
    ] {
        let row = said.lines().find(|line| line.starts_with(cell)).unwrap();
        assert!(row.contains(cause), "{said}");
    }

    // The counts in the sentence are those of the runs' own files.
    let runs = std::fs::read_dir(bench.0.path().join("results/latest/runs")).unwrap();
    let runs = runs.map(|entry| entry.unwrap().path());
    let stale_reads = runs.filter(|run| {
        run.file_name()
            .unwrap()
            .to_str()
            .unwrap()
            .starts_with("cut-")
    });
    let stale_reads = stale_reads.map(|run| {
        let metrics = std::fs::read_to_string(run.join("metrics.json")).unwrap();
        let metrics: serde_json::Value = serde_json::from_str(&metrics).unwrap();
        let rows = metrics["causes"]["known"]["rows"]
            .as_array()
            .unwrap()
            .iter();
        rows.map(|row| row["reads"].as_u64().unwrap()).sum::<u64>()
    });
    let sentence = format!(
        "{} stale reads happened because a partition",
        stale_reads.sum::<u64>()
    );
    assert!(
        spaced(&said).replace(',', "").contains(&sentence),
        "{sentence}: {said}"
    );

    let explain = said
        .lines()
        .find(|line| line.starts_with("explain "))
        .unwrap();
    let story = bench.says(&explain[explain.find("why ").unwrap()..], 0);
    assert!(story.contains("partition"), "{story}");
    let report =
        std::fs::read_to_string(bench.0.path().join("results/latest/report.html")).unwrap();
    assert!(report.contains("because the write was still on its way"));
}

/// If this fails, the only bad phase of a long run is left out, or a latency that timeouts rule is shown as a few milliseconds.
#[test]
fn a_long_table_keeps_its_worst_phase() {
    let bench = Workbench::with_plan(
        "duration = '7s'
        replication = { r = 2, w = 2 }
        client = { rate = 100, failover = true }
        fault = [
            { at = '1500ms', stop = 'n1', restart_after = '500ms' },
            { at = '2500ms', stop = 'n2', restart_after = '500ms' },
            { at = '3500ms', stop = 'n3', restart_after = '500ms' },
            { at = '4500ms', stop = 'n4', restart_after = '500ms' },
            { at = '5500ms', stop = ['n5', 'n1'], restart_after = '1s', name = 'twin' },
        ]",
    );
    let said = bench.says("run plan.toml --no-history", 0);
    let worst = format!("{:.1}%", 100.0 * bench.figure("twin", "availability"));
    let row = said
        .lines()
        .find(|line| line.starts_with("  twin "))
        .unwrap();
    assert!(row.contains(&worst) && row.ends_with(" timeout"), "{said}");
    assert!(said.contains("--verbose shows 3 more rows"), "{said}");
}

/// If this fails, two runs that differ in the setting that decides describe the same set-up, or `observe` forgets what was asked.
#[test]
fn the_setup_has_what_the_user_has_changed() {
    let bench = Workbench::with_plan(
        "duration = '2s'
        fault = []
        report = ['siblings']
        client = { rate = 50, count = 15 }
        storage = { kind = 'lsm', sync = 'interval', interval = '1s' }",
    );
    let said = bench.says("run plan.toml --set client.failover=true", 0);
    for part in [
        "storage.sync = interval",
        "storage.interval = 1s",
        "client.failover = true",
        "reads with siblings",
    ] {
        assert!(spaced(&said).contains(part), "{part}: {said}");
    }
    // The count of clients is that of `quickstart`, and nobody asked about the rest.
    for part in ["client.count", "availability", "stale"] {
        assert!(!said.contains(part), "{part}: {said}");
    }
    let before_paths = |text: &str| text.split("report  ").next().unwrap().to_owned();
    assert_eq!(before_paths(&bench.says("observe", 0)), before_paths(&said));
}

/// If this fails, refusals are blamed on a limit that was never reached.
#[test]
fn a_refusal_has_the_reason_that_the_node_gave() {
    let bench = Workbench::with_plan(
        "duration = '5s'
        settle = '10s'
        fault = []
        cluster.nodes = 1
        replication = { n = 1, timeout = '60s', expiry = { by = 'queue', requests = '1s' } }
        workload = { keys = 1, reads = 1 }
        client = { rate = 20, arrivals = 'fixed', timeout = '9s' }
        sim.service_by_method = { Get = '100ms' }
        admission.policy = 'open'",
    );
    for line in ["run plan.toml", "run plan.toml --seeds 2"] {
        let said = spaced(&bench.says(line, 0));
        assert!(
            said.contains("waited for longer than expiry.requests") && !said.contains("limits."),
            "{said}"
        );
    }
}

/// If this fails, the combinations of several axes cannot be chosen among, or a choice's worst condition has no name.
#[test]
fn several_axes_can_be_choices() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        client.rate = 100
        goal = 'stale <= 0'
        fault = [{ at = '1s', for = '2s', partition = { isolate = 'n3' } }]
        [vary]
        seed.count = 2
        choice = ['replication.r', 'replication.w']
        'replication.r' = [1, 2]
        'replication.w' = [1, 2]
        network = { calm = { fault = [] }, cut = {} }",
    );
    let said = bench.says("run plan.toml", 0);
    assert!(said.contains("“r = 2 · w = 2”)\n"), "{said}");
    let row = said
        .lines()
        .find(|line| line.starts_with("  r = 1 · w = 1"))
        .unwrap();
    assert!(row.contains('✗') && row.contains("(cut)"), "{said}");

    let said = bench.says(
        "plan check plan.toml --set vary.choice=['replication.n']",
        3,
    );
    assert!(said.contains("no further axis of that name"), "{said}");
}

/// If this fails, a user needs a round of `plan check` for each mistake, or is told of mistakes that only follow from others.
#[test]
fn a_check_reports_all_independent_mistakes_at_once() {
    let bench = Workbench::with_plan(
        "report = ['clock distance']
        goal = ['error rate < 1%']
        replication.r = 4
        client.rat = 5
        fault = [
            { at = '1s', for = '1s', links = 'n1 <-> n9', loss = 0.1 },
            { at = '2s', crash = 'n1' },
            { at = '3s', links = 'peers', loss = 0.1 },
        ]",
    );
    let said = bench.says("plan check plan.toml", 3);
    for part in [
        "report[0]",
        "'availability > 99%'",
        "replication.r",
        "client.rat",
        "fault[0]",
        "fault[2]",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    assert_eq!(
        said.lines()
            .filter(|line| line.starts_with("plan.toml:"))
            .count(),
        6,
        "{said}"
    );
}

/// If this fails, a summary explains a mark that its table does not have, or a mistyped cell is not taken for a wrong command line.
#[test]
fn a_choice_that_misses_a_goal_needs_no_legend_for_its_undecided_cells() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        client.rate = 200
        workload.keys = 20
        goal = ['stale <= 0.9%']
        [vary]
        seed.count = 3
        [vary.choice]
        one = {}
        fewer = { 'client.count' = 14 }
        [vary.weather]
        calm = { fault = [] }
        cut = { fault = [{ at = '1s', for = '2s', partition = { isolate = 'n3' } }] }",
    );
    let said = bench.says("run plan.toml", 9);
    let results = Vec::from_iter(
        bench
            .table("oracles.csv")
            .into_iter()
            .map(|row| row["verdict"].clone()),
    );
    assert!(results.contains(&"unknown".to_owned()), "{results:?}");
    assert!(!said.contains("?:"), "{said}");
    bench.says("run plan.toml --cell one", 2);
}
