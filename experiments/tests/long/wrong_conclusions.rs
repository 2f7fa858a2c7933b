//! Ordinary plans whose verdict or summary could lead a reader to a wrong conclusion.

use crate::workbench::Workbench;
use tidemark_stats::words::number;
use tidemark_test_support::output::spaced;

/// If this fails, a time that equals its limit misses it because a histogram has rounded it, or a time clearly above the limit passes.
#[test]
fn a_latency_that_equals_its_limit_meets_it() {
    let bench = Workbench::with_plan(
        "duration = '2s'
        fault = []
        cluster.nodes = 3
        sim.service = '0s'
        network = [{ links = 'clients', latency.constant = '5ms' }]",
    );
    let goals = ["max_ms<=", "p50_ms<=", "mean_ms<=", "mean_ms>="];
    let goals = goals.map(|goal| format!("--goal latency_get_ok_{goal}10ms"));
    for how in ["", "--seeds 2", "--seeds 2 --set time_scale=0.3"] {
        bench.says(&format!("run plan.toml {how} {}", goals.join(" ")), 0);
    }
    bench.says("run plan.toml --goal latency_get_ok_max_ms<=9.98ms", 9);

    bench.says("run plan.toml --seeds 2 --out fast", 0);
    bench.says(
        "run plan.toml --seeds 2 --out slow --set network[0].latency.constant=7.5ms",
        0,
    );
    for (rise, code) in [("5ms", 0), ("50%", 0), ("4.97ms", 9), ("49.7%", 9)] {
        let limit = format!("--fail-on latency_get_ok_p50_ms>+{rise}");
        bench.says(&format!("compare fast/latest slow/latest {limit}"), code);
    }
}

/// If this fails, `time_scale` changes whether a goal is met, or one seed and two seeds disagree.
#[test]
fn a_goal_is_about_the_plan_s_time_with_any_number_of_seeds() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        time_scale = 0.25
        fault = []
        client.rate = 400
        replication.r = 2",
    );
    for (goal, code) in [
        ("latency_get_ok_p50_ms<=2ms", 9),
        ("latency_get_ok_p50_ms<=8ms", 0),
        ("throughput>=800", 9),
    ] {
        let said = bench.says(&format!("run plan.toml --goal {goal}"), code);
        assert!(said.contains("with time_scale = 0.25 undone"), "{said}");
        bench.says(&format!("run plan.toml --goal {goal} --seeds 3"), code);
    }
}

/// If this fails, a choice is recommended although its goal was never checked under a condition that has the goal's fault.
#[test]
fn a_choice_skips_only_the_conditions_that_lack_the_fault() {
    let cut = "{ name = 'cut', at = '1500ms', for = '1s', partition.isolate = 'n3' }";
    let loss = "{ name = 'loss', at = '1200ms', for = '1800ms', loss = 0.3 }";
    for (faults, code) in [(loss.to_owned(), 0), (format!("{cut}, {loss}"), 10)] {
        for phase in ["cut", "after cut"] {
            let bench = Workbench::with_plan(&format!(
                "duration = '4s'
                client.rate = 100
                fault = []
                goal = [{{ metric = 'availability during {phase}', at_least = 0.3 }}]
                vary.choice = {{ repair = {{}}, none.repair = [] }}
                vary.weather = {{ dry.fault = [{cut}], wet.fault = [{faults}] }}"
            ));
            bench.says("run plan.toml", code);
        }
    }
}

/// If this fails, a predicted latency meets a goal, although the model leaves out a wait that the plan has.
#[test]
fn a_prediction_passes_no_latency_that_it_covers_only_in_part() {
    let bench = Workbench::with_plan(
        "fault = []
        cluster.nodes = 3
        replication = { r = 2, w = 2 }
        versioning.kind = 'last-write'
        network = [{ links = 'peers', latency.exponential = '2ms' }]
        client.update = 'blind'",
    );
    let goals = "--goal latency_get_ok_p50_ms<=1s --goal latency_put_ok_p50_ms<=1s";
    for (change, unjudged) in [("client.update=read-first", 1), ("cluster.nodes=5", 2)] {
        let line = format!("run plan.toml --backend predict {goals} --set {change}");
        let said = spaced(&bench.says(&line, 10));
        assert!(said.contains("the prediction leaves out a part"), "{said}");
        assert_eq!(said.matches(": not judged").count(), unjudged, "{said}");
    }
}

/// If this fails, a write that lacked only its relay is said to have had too few replicas in reach, or the other way round.
#[test]
fn a_failed_write_names_its_relay_only_if_that_made_the_difference() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        cluster = { nodes = 6, sites = ['east', 'west'] }
        replication = { n = { per_site = 3 }, r = 'local-quorum', w = 'each-quorum', relay_writes = true }
        client = { count = 1, rate = 40, update = 'blind' }
        fault = [{ at = '1500ms', crash = 'n2' }]",
    );
    for (how, is_relay) in [
        ("--set replication.w=all", false),
        ("--set fault[0].crash=['n2','n4']", false),
        ("--set replication.w=4", true),
        ("--seeds 2", true),
        ("", true),
    ] {
        let said = spaced(&bench.says(&format!("run plan.toml {how}"), 0));
        let causes = ["because the relay", "because too few replicas"];
        assert_eq!(
            causes.map(|cause| said.contains(cause)),
            [is_relay, !is_relay],
            "{said}"
        );
    }
    let operations = bench.table("ops.csv");
    let failed = operations
        .iter()
        .find(|row| row["outcome"] != "ok")
        .unwrap();
    let why = bench.says(&format!("why results/latest {}", failed["operation"]), 0);
    assert!(why.contains("was to relay the write"), "{why}");
}

/// If this fails, the summary does not show how a fault or a new member changed the throughput.
#[test]
fn phases_show_their_throughput_if_members_change_or_the_loop_is_closed() {
    let cut = "fault = [{ at = '1500ms', for = '500ms', partition.isolate = 'n3' }]";
    for plan in [
        "cluster.spares = 1\nfault = [{ at = '1500ms', join = 'n6' }]",
        &format!("client = {{ count = 2, arrivals = 'closed' }}\n{cut}"),
    ] {
        let bench = Workbench::with_plan(&format!("duration = '3s'\n{plan}"));
        let said = spaced(&bench.says("run plan.toml", 0));
        let served = number(bench.figure("quiet", "served_load"));
        assert!(said.contains("served"), "{said}");
        assert!(
            said.contains(&format!("before the faults {served}/s ")),
            "{said}"
        );
    }
}

/// If this fails, a rate is printed as a bare number, which reads as a count.
#[test]
fn a_rate_is_printed_with_its_unit() {
    let bench = Workbench::with_plan(
        "duration = '5s'
        warmup = '2s'
        repair = []
        cluster.nodes = 3
        storage.kind = 'lsm'
        replication = { kind = 'raft', n = 3 }
        client = { rate = 20, update = 'blind' }
        fault = [{ at = '2500ms', crash = 'leader' }]
        report = ['leader changes']
        goal = [{ metric = 'leader changes', at_most = 0 }]",
    );
    let said = spaced(&bench.says("run plan.toml", 9));
    assert!(
        said.contains("≤ 0/min") && said.contains("missed (20/min)"),
        "{said}"
    );
    let page = std::fs::read_to_string(bench.0.path().join("results/latest/report.html"));
    assert!(page.unwrap().contains("<td>20/min"));
    let said = spaced(&bench.says("run plan.toml --set goal=[] --seeds 2", 0));
    assert!(said.contains("leader changes 20/min"), "{said}");
}

/// If this fails, a result is headed by a question about faults that it does not have, or a plan loses a question that still fits.
#[test]
fn an_inherited_question_goes_with_the_faults_that_it_is_about() {
    let crash = "[{at='2s',crash='n1'}]";
    for (plan, changes, question) in [
        (
            "",
            "--set replication.r=2 --set fault[0].at=2s",
            "How stale",
        ),
        ("fault = []", "", "\""),
        (&format!("vary.trouble.crash.fault = {crash}"), "", "\""),
        ("", &format!("--set fault={crash}"), "\""),
        ("", "--set fault[0]={at='2s',crash='n1'}", "\""),
        ("", "--set question=Why? --set fault=[]", "Why?"),
        (
            "question = 'Why?'\nfault = []",
            &format!("--set fault={crash}"),
            "Why?",
        ),
    ] {
        let said = Workbench::with_plan(plan).says(&format!("plan show plan.toml {changes}"), 0);
        let expected = format!("question = \"{question}");
        assert!(
            spaced(&said).contains(&expected),
            "{plan} {changes}: {said}"
        );
    }
}

/// If this fails, the calm seems to fail requests, because its row includes a span that the plan has named.
#[test]
fn a_named_span_says_that_the_phases_count_it_too() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        fault = []
        phase = [{ name = 'spike', at = '2s', for = '1s' }]",
    );
    let said = spaced(&bench.says("run plan.toml", 0));
    assert!(said.contains("spike (also counted above)"), "{said}");
}

/// If this fails, a node seems to be back and unrepaired, or a log seems to wait for its commits.
#[test]
fn the_set_up_names_a_long_start_and_writes_without_a_commit() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        repair = []
        cluster.nodes = 3
        storage.kind = 'lsm'
        replication = { kind = 'raft', n = 3, wait = false }
        client.rate = 20
        sim.start_time = '17s'
        fault = [{ at = '2s', crash = 'n2', restart_after = '500ms' }]",
    );
    let said = spaced(&bench.says("run plan.toml", 0));
    for words in [
        "down until 2.5 s, or 19.5 s if simulated",
        "writes do not wait for their commit",
    ] {
        assert!(said.contains(words), "{words}: {said}");
    }
}

/// If this fails, a short run seems to have far more false alarms than it had.
#[test]
fn false_alarms_are_counted() {
    let bench = Workbench::with_plan(
        "duration = '5s'
        cluster.nodes = 3
        client.rate = 20
        membership = { kind = 'heartbeat', period = '100ms', detector.dead_after = '500ms' }
        fault = [{ at = '2s', for = '2s', partition.isolate = 'n1' }]",
    );
    // n1 gives up on two nodes, and they on it, within 4 s of load.
    let said = spaced(&bench.says("run plan.toml --verbose", 0));
    let row = "false alarms 4 in which a node took a running node for down: 60 a minute";
    assert!(said.contains(row), "{said}");
}

/// If this fails, a failure is called unexplained, although the history shows why replicas refused the request.
#[test]
fn a_replica_s_refusal_explains_a_failure() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        client = { rate = 200, discovery = false }
        replication = { r = 2, w = 2 }
        cluster.spares = 1
        network = [{ links = ['n* -> n3'], methods = ['Members'], latency = { constant = '5s' } }]
        fault = [{ at = '1500ms', replace = { node = 'n3', by = 'n6' } }]",
    );
    let said = spaced(&bench.says("run plan.toml", 0));
    let cause = "failed probably because a node refused: “n3 uses membership view 0";
    assert!(said.contains(cause), "{said}");
    assert_eq!(bench.figure("whole", "failures_unexplained"), 0.0);
}
