//! A goal counts what its figure could not see, a flawless run meets a limit on the flaw, and a printed remedy decides a goal.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::workbench::{Row, Workbench, number};
use serde_json::Value;
use tidemark_test_support::output::text_of;
use tidemark_test_support::tidemark;

/// If this fails, a store passes a goal on latency by answering so slowly that its clients give up.
#[test]
fn an_operation_that_timed_out_took_at_least_its_timeout() {
    let bench = strict_with_fault("links = 'peers', latency.constant = '2s'");
    for (goal, code) in [
        ("read latency p99 <= 50ms", 9),
        ("write latency p99 <= 50ms", 9),
        ("read latency mean <= 50ms", 9),
        ("read latency p50 during faults <= 50ms", 9),
        // The reads gave up before this limit, so they may or may not have exceeded it.
        ("read latency max <= 3s", 10),
        ("read latency p99 during quiet <= 2s", 0),
        // A failed read is never stale.
        ("stale <= 0%", 0),
    ] {
        for seeds in ["", "--seeds 3"] {
            let claim = judge(&bench, &format!("--goal '{goal}' {seeds}"), code);
            let names_timeouts = claim.to_string().contains("that timed out");
            assert!(
                code == 0 || names_timeouts || claim["status"] == "broken",
                "{claim}"
            );
        }
    }

    // A refusal is an answer. It counts against availability, and not against latency.
    let refusing = strict_with_fault("links = 'clients', refuse = 1");
    judge(&refusing, "--goal 'read latency p99 <= 50ms'", 0);
    judge(&refusing, "--goal 'availability >= 99%'", 9);
}

/// If this fails, timeouts count for more or for less than the slowest reads. The expected median comes from `ops.csv`.
#[test]
fn a_few_timeouts_move_the_median_by_their_number() {
    let bench = strict_with_fault("links = 'clients', direction = 'request', loss = 0.3");
    bench.says("run plan.toml", 0);
    let is_measured_read = |row: &&Row| row["kind"] == "get" && row["purpose"] != "preload";
    let operations = bench.table("ops.csv");
    let mut latencies_ms = Vec::new();
    for read in operations.iter().filter(is_measured_read) {
        latencies_ms.push((number(read, "returned_ns") - number(read, "intended_ns")) / 1e6);
    }
    latencies_ms.sort_by(f64::total_cmp);
    let true_median = latencies_ms[latencies_ms.len().div_ceil(2) - 1];
    let reported_median = bench.figure("whole", "latency_get_ok_p50_ms");
    assert!(true_median > 1.05 * reported_median, "{true_median}");

    for (factor, code) in [(1.02, 0), (0.98, 9)] {
        let limit = factor * true_median;
        judge(
            &bench,
            &format!("--goal 'read latency p50 <= {limit:.3}ms'"),
            code,
        );
    }
}

/// If this fails, a comparison takes timeouts for an improvement of latency.
#[test]
fn a_limit_counts_the_timeouts_of_the_newer_result() {
    let bench = strict_with_fault("links = 'peers', latency.constant = '1ms'");
    let slow = "--set fault[0].latency.constant=2s";
    for (name, sets) in [("fast", ""), ("slow", slow), ("again", slow)] {
        bench.says(&format!("run plan.toml --seeds 6 --out {name} {sets}"), 0);
    }
    let compare = |first: &str, second: &str, code| {
        let limit = "latency_get_ok_p90_ms>+20ms";
        bench.says(
            &format!("compare {first}/latest {second}/latest --fail-on {limit}"),
            code,
        )
    };
    let said = compare("fast", "slow", 9);
    let words = Vec::from_iter(said.split_whitespace()).join(" ");
    assert!(words.contains("cases); with such cases"), "{said}");
    compare("slow", "fast", 0);
    compare("slow", "again", 0);

    // A result without failures has no outages, so the figure has no value there.
    for (first, second, code) in [("fast", "slow", 9), ("slow", "fast", 0)] {
        let limit = "outage_max_ms>+100ms";
        bench.says(
            &format!("compare {first}/latest {second}/latest --fail-on {limit}"),
            code,
        );
    }
    bench.says(
        "compare fast/latest slow/latest --fail-on t_staleness_p99_ms>+10%",
        0,
    );

    let backwards = bench.says(
        "compare fast/latest slow/latest --fail-on availability>-1pt",
        2,
    );
    assert!(
        backwards.contains("write 'availability < -1pt'"),
        "{backwards}"
    );
    bench.says(
        "compare fast/latest slow/latest --fail-on availability<-100pt",
        10,
    );
}

/// If this fails, later writes hide that a leader has lost acknowledged writes, or a correct log is suspected of that.
#[test]
fn a_write_that_was_overwritten_after_its_loss_still_counts() {
    let bench = Workbench::with_plan("");
    let plan = "extends = 'quickstart'\nbackend = 'sim'\nduration = '9s'\nwarmup = '2s'\ncluster.nodes = 3\nrepair = []\nstorage.kind = 'lsm'\n\
        replication = { kind = 'raft', n = 3 }\nclient = { rate = 150, update = 'blind' }\nworkload.keys = 10";
    bench.write("plan.toml", plan);
    let faults = [
        "{ at = '3s', for = '3s', partition.isolate = 'n1' }",
        "{ at = '3s', crash = 'all', restart_after = '500ms' }",
        "{ at = '3s', wipe = 'n1', restart_after = '500ms' }",
    ];
    let options = |fault: &str, sets: &str| {
        format!("--set \"fault=[{fault}]\" --goal 'lost_writes <= 0' {sets}")
    };
    for fault in faults {
        judge(&bench, &options(fault, "--set replication.reads=any"), 0);
    }

    let hasty = options(faults[0], "--set replication.wait=false");
    let said = run(&bench, &hasty, 9);
    assert_eq!(bench.figure("whole", "lost_writes"), 0.0);
    let words = Vec::from_iter(said.split_whitespace()).join(" ");
    assert!(words.contains("reads show that writes such as"), "{said}");
    assert!(words.contains(" or more of "), "{said}");

    // Without reads, nothing proves the loss. The remedy lets the figure itself see it.
    let doubtful = format!("{hasty} --set workload.reads=0.0");
    let claim = judge(&bench, &doubtful, 10);
    judge(&bench, &format!("{hasty} {}", options_in_remedy(&claim)), 9);
    assert!(bench.figure("whole", "lost_writes") > 0.0);
}

/// If this fails, concurrent writes that last-write-wins rightly drops are taken for losses, or a wiped store passes.
#[test]
fn a_write_that_some_node_held_until_it_was_replaced_is_not_doubtful() {
    let bench = strict_with_fault("partition.isolate = 'n3'");
    let options = "--set versioning.kind=last-write --set workload.keys=10 --set replication.r=1 --set replication.w=1 \
        --set client.update=blind --goal 'lost_writes <= 0'";
    judge(&bench, options, 0);
    let wipe = "--set \"fault=[{ at = '2s', wipe = 'all', restart_after = '100ms' }]\"";
    judge(&bench, &format!("{options} {wipe}"), 9);
}

/// If this fails, keys that nobody looked at pass for kept.
#[test]
fn a_key_that_nobody_checked_may_be_gone() {
    let bench = strict_with_fault("links = 'peers', latency.constant = '1ms'");
    judge(&bench, "--goal 'writes_lost <= 0'", 0);
    let claim = judge(&bench, "--goal 'writes_lost <= 0' --set events=faults", 10);
    assert!(
        claim["remedy"].as_str().unwrap().contains("arrivals"),
        "{claim}"
    );

    let wipe = "--set \"fault=[{ at = '2s', wipe = 'n1', restart_after = '100ms' }]\" --goal 'lost_writes <= 0'";
    judge(&bench, &format!("{wipe} --set sim.bulk_load=true"), 0);
    judge(&bench, &format!("{wipe} --set sim.bulk_load=false"), 0);
}

/// If this fails, a run without a flaw is not judged, however many seeds it gets.
#[test]
fn a_flawless_run_meets_a_limit_on_the_flaw() {
    let bench = strict_with_fault("links = 'peers', loss = 0.01");
    for (goal, evidence) in [
        ("t-staleness p99 <= 100ms", "no read was stale"),
        ("k-staleness max during faults <= 1", "no read was stale"),
        (
            "read_your_writes_t_p50_ms <= 1ms",
            "no read broke the guarantee",
        ),
        ("outage_max_ms <= 1s", "no operation failed"),
        ("stale <= 0%", "the measured value is exactly 0%"),
        ("availability >= 100%", "the measured value is exactly 100%"),
    ] {
        for seeds in ["", "--seeds 2"] {
            // This is the control of a sweep over the loss: it asks for no fault, so it needs no evidence of one.
            let options = format!("--set fault[0].loss=0.0 --goal '{goal}' {seeds}");
            let claim = judge(&bench, &options, 0);
            assert!(
                claim["evidence"].as_str().unwrap().starts_with(evidence),
                "{claim}"
            );
        }
    }
    judge(
        &bench,
        "--vary fault[0].loss=0,0.01 --seeds 2 --goal 'stale <= 0%'",
        0,
    );

    // Without reads, there was no chance of a stale one.
    let writes_only =
        "--set workload.reads=0.0 --set client.update=blind --set versioning.kind=last-write";
    judge(
        &bench,
        &format!("{writes_only} --goal 't-staleness p99 <= 100ms'"),
        10,
    );
    // Any other bound still needs its interval.
    judge(&bench, "--goal 'stale <= 0.01%'", 10);
}

/// If this fails, more evidence for a goal turns a pass into a doubt.
#[test]
fn a_second_seed_does_not_undo_a_pass() {
    let bench = strict_with_fault("links = 'peers', latency.constant = '1ms'");
    for goal in [
        "write latency p99 <= 500ms",
        "replication_lag_3_p99_ms <= 500ms",
    ] {
        for seeds in ["", "--seeds 2", "--seeds 3"] {
            judge(&bench, &format!("--goal '{goal}' {seeds}"), 0);
        }
    }
}

/// If this fails, a goal passes that nothing in the run could have broken.
#[test]
fn a_goal_that_tests_nothing_is_not_a_pass() {
    let bench = strict_with_fault("partition.isolate = 'n3'");
    let weak = "--set replication.r=1 --set replication.w=1";
    let reads_only = "--set 'workload={ kind = \"ycsb\", preset = \"c\", records = 50 }'";
    let join = "--set cluster.spares=1 --set workload.keys=1000 --set \"fault=[{ at = '3s', join = 'n6' }]\" --set 'handover={ batch = 10, rate = 10 }'";
    for (options, goal, cause) in [
        (weak, "stale <= 1", "no value of the figure could miss"),
        (
            weak,
            "availability >= 0%",
            "no value of the figure could miss",
        ),
        (weak, "t-staleness max <= 60s", "too briefly"),
        (weak, "t-staleness max during faults <= 60s", "too briefly"),
        (
            reads_only,
            "converged_after_heal_s <= 1s",
            "no write was acknowledged",
        ),
        (reads_only, "stale <= 0%", "no write was acknowledged"),
        (
            reads_only,
            "stale during faults <= 0%",
            "no write was acknowledged",
        ),
        (join, "lost_writes <= 0", "did not complete"),
        (join, "stale <= 0", "did not complete"),
    ] {
        let claim = judge(&bench, &format!("{options} --goal '{goal}'"), 10);
        assert!(claim["cause"].as_str().unwrap().contains(cause), "{claim}");
    }

    // The remedies: a change that completes, and a fault that can take old writes away.
    judge(
        &bench,
        &format!("{join} --set handover.rate=5000 --goal 'stale <= 0'"),
        0,
    );
    let crash = "--set \"fault=[{ at = '2s', crash = 'n1', restart_after = '1s' }]\"";
    judge(
        &bench,
        &format!("{reads_only} {crash} --goal 'stale <= 0'"),
        0,
    );
}

/// If this fails, people who do as they are told still get no verdict.
#[test]
fn the_seeds_of_a_remedy_decide_the_goal() {
    let bench = strict_with_fault("links = 'peers', latency.constant = '1ms'");
    let weak = "--set replication.r=1 --set replication.w=1 --set workload.keys=5";
    for (options, goal, code) in [
        // Too few observations, for "never" and for a percentile.
        ("--set client.rate=5", "stale <= 0%", 0),
        ("--set client.rate=20", "write latency p99 <= 500ms", 0),
        // An interval that includes the goal: of one run, of a few seeds, and one that is open.
        ("", "availability >= 99.7%", 0),
        (&format!("{weak} --seeds 2"), "stale <= 3%", 0),
        (&format!("{weak} --seeds 2"), "stale <= 0.7%", 9),
        ("--seeds 2", "write latency p99 <= 12ms", 9),
    ] {
        let goal = format!("--goal '{goal}'");
        let claim = judge(&bench, &format!("{options} {goal}"), 10);
        let first_options = options.trim_end_matches("--seeds 2");
        let advised = options_in_remedy(&claim);
        judge(&bench, &format!("{first_options} {goal} {advised}"), code);
    }
}

/// If this fails, the seeds that `compare` asks for do not decide its limit.
#[test]
fn the_seeds_of_a_remedy_decide_the_limit() {
    let bench = strict_with_fault("links = 'peers', latency.constant = '1ms'");
    let compare = |seeds: &str, code| {
        bench.says(&format!("run plan.toml --out one {seeds}"), 0);
        bench.says(
            &format!("run plan.toml --out other --set replication.w=3 {seeds}"),
            0,
        );
        let limit = "latency_get_ok_p50_ms>+15%";
        bench.says(
            &format!("compare one/latest other/latest --fail-on {limit}"),
            code,
        )
    };
    let said = compare("", 10);
    let (_, advised) = said.split_once("--seeds ").expect(&said);
    let seeds = advised.split('.').next().unwrap();
    compare(&format!("--seeds {seeds}"), 0);
}

/// If this fails, a remedy that changes the plan does not decide its goal.
#[test]
fn the_settings_of_a_remedy_decide_the_goal() {
    let bench = strict_with_fault("links = 'peers', latency.constant = '2s'");
    let far = "--set fault=[] --set 'network=[{ links = \"clients\", latency.constant = \"700ms\" }]' --set client.timeout=4s --set settle=1s";
    let dead = "--set \"fault=[{ at = '3500ms', crash = 'n3' }]\"";
    for (options, goal, remedy, sets, code) in [
        (
            "",
            "read latency max <= 3s",
            "longer than the goal's limit",
            "--set client.timeout=4s --set replication.timeout=3500ms --set settle=5s",
            0,
        ),
        (
            far,
            "read latency max <= 3s",
            "make `settle` longer",
            "--set settle=5s",
            0,
        ),
        (
            dead,
            "outage_max_ms <= 2s",
            "end the faults well before",
            "--set fault[0].restart_after=500ms --set duration=7s",
            0,
        ),
    ] {
        let claim = judge(&bench, &format!("{options} --goal '{goal}'"), 10);
        assert!(
            claim["remedy"].as_str().unwrap().contains(remedy),
            "{claim}"
        );
        judge(&bench, &format!("{options} --goal '{goal}' {sets}"), code);
    }
}

/// Has a short plan with R = W = 2, and this fault from 2 s to 3 s.
fn strict_with_fault(fault: &str) -> Workbench {
    Workbench::with_plan(&format!(
        "duration = '4s'\nsettle = '2s'\nreplication = {{ r = 2, w = 2 }}\nclient.rate = 150\n\
         sim.service = '0s'\nnetwork = [{{ name = 'peer legs', links = 'peers', latency.exponential = '2ms' }}]\n\
         fault = [{{ at = '2s', for = '1s', {fault} }}]"
    ))
}

/// Runs the plan, which must end with this code, and returns all output with single spaces.
#[track_caller]
pub(crate) fn run(bench: &Workbench, options: &str, code: i32) -> String {
    let mut command = tidemark();
    command.args(["run", "plan.toml"]).current_dir(&bench.0);
    let output = command
        .args(shlex::split(options).unwrap())
        .output()
        .unwrap();
    let said = text_of(&output);
    assert_eq!(output.status.code(), Some(code), "{options}\n{said}");
    Vec::from_iter(said.split_whitespace()).join(" ")
}

/// Like [`run`], but returns the first claim of `verdict.json`.
#[track_caller]
pub(crate) fn judge(bench: &Workbench, options: &str, code: i32) -> Value {
    run(bench, options, code);
    let verdict = std::fs::read(bench.0.path().join("results/latest/verdict.json")).unwrap();
    serde_json::from_slice::<Value>(&verdict).unwrap()["claims"][0].take()
}

/// The command-line options with which the remedy of a claim ends.
#[track_caller]
fn options_in_remedy(claim: &Value) -> &str {
    let remedy = claim["remedy"].as_str().unwrap();
    &remedy[remedy.find("--").expect(remedy)..]
}
