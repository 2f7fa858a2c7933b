//! What summaries and other first screens must show, and must not say.

use crate::workbench::{Workbench, number};
use tidemark_test_support::output::spaced;

/// If this fails, a plan can make the terminal of whoever runs it obey escape codes.
#[test]
fn a_question_cannot_steer_the_terminal() {
    let bench = Workbench::with_plan(&format!("question = \"Is it \\u001b[31mred?\"\n{SHORT}"));
    for line in ["run plan.toml", "run plan.toml --set vary.seed.count=2"] {
        let said = bench.says(line, 0);
        assert!(
            said.contains("[31mred?") && !said.contains('\u{1b}'),
            "{said}"
        );
    }
}

/// If this fails, the numbers of the first screen do not add up.
#[test]
fn a_run_explains_its_count_of_operations() {
    let bench = Workbench::with_plan(SHORT);
    let said = spaced(&bench.says("run plan.toml --set network=[] --verbose", 0));
    let counted = &bench.row("whole", "availability")["count"];
    let reason = format!("the figures count {counted}, because the read before a write counts too");
    assert!(said.contains(&reason), "{said}");
}

/// If this fails, the latency of a few survivors passes for that of a cell.
#[test]
fn a_lean_sweep_shows_failures_beside_the_latency() {
    let bench = Workbench::with_plan(
        "duration = '1500ms'
        settle = '100ms'
        events = 'none'
        figures = 'reported'
        fault = []
        report = ['write latency p99']
        client.update = 'blind'
        versioning.kind = 'last-write'
        workload = { keys = 20, reads = 0.0 }
        sim.service = '1ms'
        vary.'client.rate' = [100, 3000]",
    );
    let said = bench.says("run plan.toml", 0);
    let rows = said.lines().filter(|line| line.starts_with("  rate = "));
    assert_eq!(
        Vec::from_iter(rows.map(|row| row.ends_with("% failed)"))),
        [false, true],
        "{said}"
    );

    // Without a latency in the table, a sentence tells of the failures.
    let said = bench.says("observe --report stale", 0);
    assert!(
        said.contains("In “rate = 3000”, ") && said.contains("availability was only "),
        "{said}"
    );
}

/// If this fails, a summary credits hints that no node keeps.
#[test]
fn a_summary_suggests_no_cause_that_does_not_exist() {
    let bench = Workbench::with_plan(
        "duration = '8s'
        client.rate = 100
        report = ['stale']
        replication = { kind = 'sloppy', n = 3, r = 1, w = 1 }
        repair = [{ kind = 'hint' }]
        fault = [{ at = '1s', crash = 'n2' }]",
    );
    let said = spaced(&bench.says("run plan.toml --vary settle=1s,2s", 0));
    assert!(said.contains("hinted handoff (idle"), "{said}");
    for keeper in [
        "membership={kind='swim',period='100ms',rtt='30ms'}",
        "replication.missed_write=hint",
    ] {
        let said = bench.says(&format!("run plan.toml --set {keeper}"), 0);
        assert!(!said.contains("hinted handoff (idle"), "{said}");
        assert!(bench.figure("whole", "hints_kept") > 0.0);
    }
}

/// If this fails, the preset refuses requests that Cassandra would let wait, or a run sheds load without saying so.
#[test]
fn cassandra_lets_a_closed_loop_wait() {
    let bench = Workbench::with_plan("");
    bench.write(
        "busy.toml",
        "extends = 'systems/cassandra'
        backend = 'sim'
        duration = '1400ms'
        settle = '3s'
        events = 'none'
        fault = []
        cluster.nodes = 3
        client = { count = 200, arrivals = 'closed' }
        sim.service = '1ms'",
    );
    assert!(!bench.says("run busy.toml", 0).contains("refused"));
    assert!(bench.figure("whole", "availability") > 0.999);
    let said = bench.says("run busy.toml --set admission.policy=controlled-delay", 0);
    assert!(spaced(&said).contains("refused"), "{said}");
}

/// If this fails, a mark and `differences.csv` disagree about whether chance can explain a difference.
#[test]
fn a_row_is_marked_exactly_if_the_interval_of_its_difference_excludes_0() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        settle = '1s'
        figures = 'reported'
        client = { rate = 200, route = 'random' }
        workload.keys = 20
        fault = [{ at = '2s', for = '1s', loss = 0.05, links = 'peers' }]
        report = ['stale']
        vary.'fault[0].loss' = [0.05, 0.1, 0.15, 0.2, 0.3, 0.4]",
    );
    let said = bench.says("run plan.toml --seeds 2 --seed 1", 0);
    let mut differences = bench.table("differences.csv");
    differences.retain(|row| row["metric"] == "stale");
    assert_eq!(differences.len(), 5);
    for row in differences {
        let start = format!("  {} ", row["case"]);
        let line = said.lines().find(|line| line.starts_with(&start)).unwrap();
        let excludes_0 =
            number(&row, "difference_low") > 0.0 || number(&row, "difference_high") < 0.0;
        assert_eq!(line.contains(['▲', '▼']), excludes_0, "{row:?}\n{said}");
    }
}

/// If this fails, the run without a fault is called "with fault", so that the fault seems to help.
#[test]
fn a_comparison_calls_the_run_with_an_empty_list_the_one_without() {
    let bench = Workbench::with_plan(SHORT);
    bench.says("run plan.toml --out full", 0);
    bench.says("run plan.toml --out none --set network=[]", 0);
    let said = bench.says("compare none/latest full/latest", 0);
    assert!(said.contains("compared with “without network"), "{said}");
}

/// If this fails, a user cannot find a setting whose default is off.
#[test]
fn a_shown_plan_names_the_settings_that_it_leaves_out() {
    let said = Workbench::with_plan("").says("plan show systems/dynamo-2007", 0);
    for key in ["missed_write", "forward_writes", "think", "figures"] {
        assert!(said.contains(&format!("\n# {key} = ")), "{key}: {said}");
    }
}

/// If this fails, `plan check` promises little memory to a run that needs gigabytes.
#[test]
fn a_check_promises_nothing_that_it_cannot_estimate() {
    let bench = Workbench::with_plan(
        "duration = '3s'\nfault = []\nworkload = { kind = 'trace', file = 'trace.csv', spread = false }",
    );
    let repeated_row = "0,set,a,3000\n".to_owned();
    let equal_rows = "0,set,a,1\n".repeat(3000);
    let other_keys = String::from_iter((0..3000).map(|key| format!("0,set,k{key},1\n")));
    for (rows, has_siblings) in [
        (repeated_row, true),
        (equal_rows, true),
        (other_keys, false),
    ] {
        bench.write(
            "trace.csv",
            format!("time,op,key,op_count\n{rows}1,get,a,1\n"),
        );
        let said = bench.says("plan check plan.toml", 0);
        assert_eq!(said.contains("a run needs about"), !has_siblings, "{said}");
    }
}

/// If this fails, a job on Kubernetes is killed for using the memory that `plan check` has predicted.
#[test]
fn a_job_asks_for_the_memory_of_its_runs() {
    let bench = Workbench::with_plan("sim.bulk_load = true\nvary.seed.count = 2");
    let submit = "submit --to kubernetes --image tidemark --print";
    assert!(
        bench
            .says(&format!("{submit} run plan.toml"), 0)
            .contains("memory: \"1024Mi\"")
    );
    let job = bench.says(
        &format!("{submit} run plan.toml --set workload.keys=2000000"),
        0,
    );
    let (_, after) = job.split_once("memory: \"").unwrap();
    let mebibytes: u32 = after.split_once("Mi").unwrap().0.parse().unwrap();
    assert!((1_900..2_100).contains(&mebibytes), "{mebibytes}");
}

/// If this fails, a large sweep on Kubernetes fills its volume, and its remaining shards fail.
#[test]
fn a_job_asks_for_a_volume_that_holds_its_results() {
    let bench = Workbench::with_plan("");
    let gibibytes = |options: &str| {
        let submit = "submit --to kubernetes --image tidemark --print run base-matrix";
        let job = bench.says(&format!("{submit} {options}"), 0);
        let (_, after) = job.split_once("storage: \"").unwrap();
        after.split_once("Gi").unwrap().0.parse::<u32>().unwrap()
    };
    assert_eq!(gibibytes("--seeds 2"), 20);
    // 80,000 runs take 28 GiB. With their histories, 2,400 runs take about twice as much.
    assert!((40..80).contains(&gibibytes("--seeds 10000")));
    assert!((80..160).contains(&gibibytes("--seeds 300 --keep")));
}

/// If this fails, the plans scroll off the screen, a topic runs past its edge, or an entry belongs to no topic.
#[test]
fn the_topics_of_the_list_fit_the_terminal_and_have_every_entry() {
    let bench = Workbench::with_plan("");
    let plans = bench.says("list", 0);
    assert!(plans.lines().count() < 100, "{plans}");
    let topics = [
        "strategies",
        "faults",
        "workloads",
        "stores",
        "histories",
        "figures",
    ];
    let all_topics = plans
        + &topics
            .map(|topic| bench.says(&format!("list {topic}"), 0))
            .concat();
    for line in all_topics.lines() {
        assert!(line.chars().count() <= 100, "{line}");
    }
    for line in bench
        .says("list all", 0)
        .lines()
        .filter(|line| line.starts_with("  "))
    {
        let name = line.split_whitespace().next().unwrap();
        assert!(all_topics.contains(name), "{line}");
    }
}

const SHORT: &str = "duration = '2s'\nfault = []\nclient.rate = 50";

/// If this fails, the interval of a run allows that a short planned fault did nothing, although the run has seen its harm.
#[test]
fn a_short_fault_is_not_taken_for_chance() {
    let bench = Workbench::with_plan(
        "duration = '5s'
        client.rate = 200
        storage = { kind = 'lsm', sync = 'interval', interval = '1s' }
        workload.keys = 2000
        fault = [{ at = '3400ms', power_loss = 'all', restart_after = '100ms' }]",
    );
    bench.says("run plan.toml --no-history --goal lost_writes<=1%", 9);
    for figure in ["lost_writes", "lost_with_storage", "availability"] {
        let row = bench.row("whole", figure);
        let [low, value, high] = ["low", "value", "high"].map(|column| number(&row, column));
        assert!(value / 5.0 < low && high < 1.0, "{row:?}");
    }
}

/// If this fails, a value is called a bound although the true value lies on its other side.
#[test]
fn a_doubt_about_open_operations_points_towards_the_truth() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        fault = []
        client = { rate = 50, timeout = '10s' }
        replication = { r = 2, w = 2, timeout = '10s' }
        network = [{ links = 'peers', latency = { constant = '500ms' } }]",
    );
    // Open operations can only raise the availability, so they do not endanger a lower limit.
    bench.says(
        "run plan.toml --no-history --set settle=500ms --goal availability>=20%",
        0,
    );
    let cut_short = bench.table("summary.csv");
    for (figure, doubt) in [
        ("availability", "too-low"),
        ("reads_available", "too-low"),
        ("writes_available", "either-way"),
        ("latency_put_unknown_mean_ms", "either-way"),
    ] {
        assert_eq!(bench.row("whole", figure)["doubt"], doubt, "{figure}");
    }

    bench.says("run plan.toml --no-history --set settle=8s", 0);
    assert_eq!(bench.figure("whole", "availability"), 1.0);
    let complete = bench.table("summary.csv");
    for row in cut_short
        .iter()
        .filter(|row| row["doubt"].starts_with("too-"))
    {
        let mut same = complete.iter().filter(|other| !other["value"].is_empty());
        let Some(truth) =
            same.find(|other| other["metric"] == row["metric"] && other["phase"] == row["phase"])
        else {
            continue;
        };
        let (value, truth) = (number(row, "value"), number(truth, "value"));
        let is_bound = if row["doubt"] == "too-low" {
            truth >= 0.99 * value
        } else {
            truth <= 1.01 * value
        };
        assert!(is_bound, "{row:?}, but it is {truth}");
    }
}
