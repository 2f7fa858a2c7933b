//! One plain example of each way in which the observer could break a law, with the right values. `long/observer_laws.rs` searches for
//! others.

use crate::workbench::{Row, Workbench, number};
use tidemark_test_support::output::spaced;

/// If this fails, a goal on failovers is met although the last one never ended.
#[test]
fn a_failover_that_has_not_ended_counts_with_its_length_so_far() {
    let bench = Workbench::with_plan(
        "duration = '12s'
        warmup = '3s'
        settle = '1s'
        repair = []
        cluster.nodes = 3
        replication = { kind = 'harpoon', n = 3, election = '1s' }
        storage.kind = 'lsm'
        client = { rate = 30, update = 'blind', failover = true }
        fault = [{ name = 'first', at = '4s', crash = 'leader' }, { name = 'second', at = '8s', crash = 'leader' }]",
    );
    let said = spaced(&bench.says("run plan.toml --goal failover_max_ms<=3s", 9));
    assert!(said.contains("still had no leader at the end"), "{said}");
    assert!(bench.figure("whole", "failover_max_ms") < 3_000.0);
}

/// If this fails, the calm between the repetitions of a fault counts as time under that fault.
#[test]
fn a_repeating_fault_s_phase_leaves_out_the_calm() {
    let bench = Workbench::with_plan(
        "duration = '9s'
        storage.kind = 'lsm'
        replication = { r = 2, w = 2 }
        client = { rate = 150, update = 'blind', route = 'random' }
        fault = [{ name = 'down', at = '2s', every = '2s', crash = 'any-two', restart_after = '500ms' }]
        goal = [{ metric = 'availability during faults', at_least = 0.8 }]",
    );
    bench.says("run plan.toml", 9);

    let is_during_crash = |row: &Row| {
        let since_first = number(row, "invoked_ns") / 1e9 - 2.0;
        since_first >= 0.0 && since_first % 2.0 < 0.5
    };
    let during = Vec::from_iter(bench.table("ops.csv").into_iter().filter(is_during_crash));
    let served = during.iter().filter(|row| row["outcome"] == "ok").count();
    let expected = served as f64 / during.len() as f64;
    assert!((bench.figure("down", "availability") - expected).abs() < 1e-9);
    assert!(bench.figure("between", "availability") > 0.99);
}

/// If this fails, a closed loop meets a goal on fast reads, because its slow writes make long stalls look usual.
#[test]
fn slow_writes_hide_no_stall_of_a_closed_loop() {
    let bench = Workbench::with_plan(
        "duration = '10s'
        cluster = { nodes = 6, sites = ['us-east-1', 'ap-southeast-2'] }
        replication = { n = { per_site = 3 }, r = 'local-quorum', w = 'each-quorum', timeout = '1s' }
        client = { count = 6, arrivals = 'closed', update = 'blind', timeout = '2s' }
        workload.reads = 0.9
        network = [{ links = 'peers', regions = 'aws-21' }]
        fault = [{ at = '3s', every = '1500ms', for = '300ms', pause = 'all' }]",
    );
    let said = spaced(&bench.says("run plan.toml --goal latency_get_ok_p99_ms<=20ms", 10));
    assert!(said.contains("closed loop did not send"), "{said}");
}

/// If this fails, a closed loop meets a goal on fast reads, because the stalls fit within its usual waits for writes.
#[test]
fn a_stall_within_slow_writes_shows_in_the_number_of_requests() {
    let bench = Workbench::with_plan(
        "duration = '10s'
        client = { count = 3, arrivals = 'closed', think = '200us', update = 'blind' }
        workload.reads = 0.95
        network = [{ links = 'clients', methods = ['Put'], latency = { uniform = { from = '50ms', to = '200ms' } } }]
        fault = [{ at = '3s', every = '1s', for = '60ms', pause = 'all' }]",
    );
    let said = bench.says("run plan.toml --goal latency_get_ok_p99_ms<=35ms", 10);
    assert!(spaced(&said).contains("closed loop did not send"), "{said}");
}

/// If this fails, a closed loop meets a goal on how long failures take, without the requests that it did not send during a stall.
#[test]
fn a_closed_loop_hides_no_slow_failures() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        cluster.nodes = 3
        replication = { kind = 'strict', r = 2, w = 2, timeout = '100ms' }
        client = { count = 6, arrivals = 'closed', think = '20ms', update = 'blind', timeout = '2s' }
        fault = [{ at = '1700ms', every = '600ms', for = '400ms', pause = 'all' }]",
    );
    let said = bench.says("run plan.toml --goal latency_get_failed_mean_ms<=500ms", 10);
    assert!(spaced(&said).contains("closed loop did not send"), "{said}");
}

/// If this fails, a stall goes unnoticed because it has held up only write-backs, which no figure counts.
#[test]
fn a_closed_loop_also_waits_for_its_write_backs() {
    let bench = Workbench::with_plan(
        "duration = '12s'
        client = { count = 3, arrivals = 'closed', think = '200us', update = 'blind', reconcile = 'write-back' }
        workload = { keys = 1, reads = 0.8 }
        network = [{ links = 'clients', methods = ['Put'], latency.constant = '80ms' }]
        fault = [{ at = '3s', for = '300ms', pause = 'all' }]",
    );
    let said = bench.says("run plan.toml --goal latency_get_ok_p99_ms<=20ms", 10);
    assert!(spaced(&said).contains("closed loop did not send"), "{said}");
}

/// If this fails, short stalls are assumed to fail no request, although the clients' attempts have timed out in them.
#[test]
fn retries_show_that_a_short_stall_can_fail_requests() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        client = { count = 6, arrivals = 'closed', think = '5ms', update = 'blind', retries = 1, timeout = '40ms' }
        fault = [{ at = '1700ms', every = '300ms', for = '60ms', pause = 'all' }]",
    );
    let said = bench.says("run plan.toml --goal availability>=99%", 10);
    assert!(spaced(&said).contains("closed loop did not send"), "{said}");
    bench.says(
        "run plan.toml --goal availability>=99% --set client.timeout=1s",
        0,
    );
    bench.says("run plan.toml --goal latency_get_ok_max_ms<=200ms", 0);
}

/// If this fails, a node that keeps its old keys after a join still counts as their replica, or a moved copy counts as a further one.
#[test]
fn the_replicas_of_a_key_change_when_a_join_ends() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        settle = '1s'
        cluster = { nodes = 3, spares = 1 }
        client = { rate = 100, update = 'blind' }
        workload.keys = 5
        handover.keep = '10s'
        fault = [{ at = '2s', join = 'n4' }]",
    );
    bench.says("run plan.toml --goal keys_diverged_at_end<=0", 0);
    let rows = bench.table("summary.csv");
    let writes_with = |replica: u8| {
        let name = format!("replication_lag_{replica}_max_ms");
        let row = rows.iter().find(|row| row["metric"] == name);
        row.map_or(0.0, |row| number(row, "count"))
    };
    assert!(writes_with(3) > 0.9 * writes_with(1));
    assert_eq!(writes_with(4), 0.0);
}

/// If this fails, `why` calls a live replica down, although only the node that should have relayed the write to it was.
#[test]
fn why_names_a_dead_relay() {
    let bench = Workbench::with_plan("");
    bench.write(
        "plan.toml",
        "extends = 'systems/cassandra'
        backend = 'sim'
        duration = '6s'
        cluster = { nodes = 6, sites = ['us-east-1', 'eu-west-1'] }
        replication = { n = { per_site = 3 }, r = 'local-quorum', w = 'local-quorum' }
        client = { count = 2, rate = 0 }
        network = [{ links = 'peers', regions = 'aws-21' }]
        fault = [{ at = '2s', crash = 'n3' }]
        [workload]
        kind = 'script'
        keys = 30
        value_bytes = 16
        step = [{ at = '3s', client = 'c2', do = 'put', node = 'n2' }, { at = '4s', client = 'c1', do = 'get', node = 'n1' }]",
    );
    bench.says("run plan.toml", 0);
    let read = &bench.table("stale.csv")[0]["operation"];
    let said = bench.says(&format!("why results/latest {read}"), 0);
    let line = said.lines().find(|line| line.starts_with("n1 answered"));
    assert!(
        line.is_some_and(|line| line.contains("its relay n3")),
        "{said}"
    );
}

/// If this fails, a write that waits in a hint at the end of the run is called lost.
#[test]
fn a_write_in_a_hint_is_not_lost() {
    let bench = Workbench::with_plan("");
    bench.write(
        "plan.toml",
        "extends = 'systems/dynamo-2007'
        backend = 'sim'
        duration = '6s'
        settle = '100ms'
        replication = { r = 1, w = 1, coordinator = 'any' }
        client.rate = 100
        fault = [{ at = '2s', for = '4s', partition = { isolate = 'n4' } }]",
    );
    bench.says("run plan.toml", 0);
    assert!(bench.figure("whole", "hints_outstanding") > 0.0);
    assert_eq!(bench.row("whole", "lost_writes")["value"].parse(), Ok(0.0));
}

/// If this fails, a goal on lost updates is met while concurrent increments overwrite each other.
#[test]
fn lost_updates_are_not_judged_while_increments_vanish() {
    let bench = increments(5);
    let said = spaced(&bench.says("run plan.toml --goal lost_updates<=1%", 10));
    assert!(said.contains("set the goal on `lost_increments`"), "{said}");
    assert!(bench.figure("whole", "lost_increments") > 0.1);
}

/// If this fails, the reads of the counters after the load, or the quiet time before them, count as load.
#[test]
fn the_throughput_of_increments_is_that_of_their_load() {
    for keys in [20, 500] {
        let bench = increments(keys);
        bench.says("run plan.toml", 0);
        let throughput = bench.figure("whole", "served_load");
        assert!((175.0..225.0).contains(&throughput), "{keys}: {throughput}");
    }
}

/// If this fails, the table of phases says that there was no fault in a phase of the plan's own that lies within a crash.
#[test]
fn a_phase_within_a_fault_says_so() {
    let bench = Workbench::with_plan(
        "duration = '5s'
        client.rate = 50
        fault = [{ at = '2s', crash = 'n2', restart_after = '2s' }]
        phase = [{ name = 'before', at = '1s', for = '1s' }, { name = 'inside', at = '2500ms', for = '1s' }]",
    );
    let said = spaced(&bench.says("run plan.toml", 0));
    assert!(said.contains("before (also counted above) "), "{said}");
    assert!(said.contains("inside (also counted above) "), "{said}");
}

/// If this fails, a goal is met under a slowdown or a network rule that changed no message.
#[test]
fn a_fault_or_rule_without_any_effect_is_no_evidence() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        fault = []
        cluster.gateways = 1
        replication.coordinator = 'gateway'
        client.rate = 100
        sim = { service = '0s', service_by_method = { Get = '300us', Put = '500us' } }
        goal = [{ metric = 'latency_get_ok_p90_ms', at_most = 100 }]",
    );
    bench.says("run plan.toml", 0);
    for (setting, words) in [
        (
            "fault=[{at='2s',slow={node='n2',factor=1000}}]",
            "n2 handled no message",
        ),
        (
            "network=[{methods=['Append'],loss=0.5}]",
            "message matched the network rule",
        ),
    ] {
        let said = spaced(&bench.says(&format!("run plan.toml --set {setting}"), 10));
        assert!(said.contains(words), "{said}");
    }
}

/// If this fails, a crash or a wipe spares a node because it is slow.
#[test]
fn a_slow_node_is_struck_like_any_other() {
    for (fault, goal) in [
        (
            "{ at = '3s', wipe = 'all', restart_after = '500ms' }",
            "lost_writes<=0",
        ),
        (
            "{ at = '2s', every = '1s', crash = 'n1', restart_after = '500ms' }",
            "availability>=99%",
        ),
    ] {
        let bench = Workbench::with_plan(&format!(
            "duration = '5s'
            sim.service = '100us'
            cluster.nodes = 3
            client.rate = 100
            workload.keys = 300
            fault = [{{ at = '1500ms', slow = {{ node = 'n1', factor = 2 }} }}, {fault}]"
        ));
        bench.says(&format!("run plan.toml --goal {goal}"), 9);
    }
}

/// If this fails, a goal is met although its figure leaves out the keys, the clients or the time in which the store went wrong.
#[test]
fn what_a_figure_leaves_out_is_no_evidence() {
    let counters = "workload = { kind = 'increments', keys = 30, by = 'counter', quiet = '2s' }";
    let raft = "repair = []\nreplication = { kind = 'raft', n = 3 }";
    let detector = "membership = { kind = 'heartbeat', period = '100ms', detector = { dead_after = '400ms' } }";
    for (settings, faults, goal, code, words) in [
        (
            "workload.keys = 3\nreplication = { r = 2, w = 2 }\nclient.update = 'blind'",
            "",
            "keys_linearizable>=100%",
            10,
            "a read returned siblings",
        ),
        (
            counters,
            "{ at = '2500ms', crash = 'n2' }",
            "lost_increments<=0",
            10,
            "no read of their counter succeeded",
        ),
        (
            "client = { count = 6, arrivals = 'closed', think = '40ms', timeout = '3s' }",
            "{ at = '2500ms', until = '5s', partition = { isolate = 'n1', clients = true } }",
            "outage_max_ms<=1s",
            9,
            "outages that lasted until the end",
        ),
        (
            "repair = []\nstorage.kind = 'model'\nreplication.n = 1",
            "{ at = '3s', bit_rot = 'all' }",
            "lost_writes<=0",
            9,
            "lost with a node's storage",
        ),
        (
            detector,
            "{ at = '1500ms', for = '3s', partition.one_way = ['n1 -> n3', 'n2 -> n3'] }, { at = '4s', crash = 'n3' }",
            "false_positive_max_ms<=1s",
            9,
            "false positive duration",
        ),
        (
            detector,
            "{ at = '100ms', for = '4s', partition.isolate = 'n3' }",
            "false_positive_max_ms<=1s",
            9,
            "false positive duration",
        ),
        (
            &format!("{raft}\nwarmup = '2s'"),
            "{ at = '3s', crash = 'all' }",
            "leader_changes_per_minute<=0",
            9,
            "leader changes",
        ),
    ] {
        let bench = Workbench::with_plan(&format!(
            "duration = '5s'\ncluster.nodes = 3\nfault = [{faults}]\n{settings}"
        ));
        let load = if settings.contains("closed") {
            ""
        } else {
            "--set client.rate=120"
        };
        let said = spaced(&bench.says(
            &format!("run plan.toml {load} --verbose --goal {goal}"),
            code,
        ));
        assert!(said.contains(words), "{said}");
    }
}

/// If this fails, a goal on one site or on a phase of the plan's own is met, although none of its requests met the fault.
#[test]
fn a_site_or_a_phase_needs_requests_of_its_own_under_a_fault() {
    // The client in the west is done long before the fault, and the one in the east reads again only if `last_read` says so.
    let plan = |last_read: &str, figure: &str| {
        Workbench::with_plan(&format!(
            "duration = '7s'
            cluster = {{ nodes = 4, sites = ['east', 'west'] }}
            client = {{ count = 2, rate = 0 }}
            fault = [{{ at = '4s', crash = 'west', restart_after = '2s' }}]
            phase = [{{ name = 'late', at = '2s' }}]
            goal = [{{ metric = '{figure}', at_least = 0.9 }}]
            [workload]
            kind = 'script'
            keys = 100
            over = '2s'
            value_bytes = 8
            step = [{{ at = '1s', client = 'c1', do = 'put' }}, {{ at = '1200ms', client = 'c2', do = 'get' }}, {last_read}]"
        ))
    };
    let last_read = "{ at = '4s', client = 'c1', do = 'get' }";
    plan(last_read, "availability in east").says("run plan.toml", 0);
    let said = spaced(&plan(last_read, "availability in west").says("run plan.toml", 10));
    assert!(
        said.contains("the clients in west met too little"),
        "{said}"
    );

    plan(last_read, "availability during late").says("run plan.toml", 0);
    plan("", "availability during late").says("run plan.toml", 10);
}

/// If this fails, a membership change that never began is reported as a phase, with the operations of another.
#[test]
fn a_change_that_never_began_has_no_phase() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        settle = '100ms'
        cluster = { nodes = 4, spares = 1 }
        client.rate = 50
        fault = [
            { name = 'down', at = '1200ms', crash = 'n2' },
            { name = 'first', at = '2s', leave = 'n4' },
            { name = 'second', at = '3s', join = 'n5' },
        ]",
    );
    let said = spaced(&bench.says("run plan.toml", 0));
    assert!(said.contains("“second” did not complete"), "{said}");
    assert!(
        said.contains("down + first") && !said.contains("+ second"),
        "{said}"
    );
}

/// If this fails, the summary of a sweep is silent about the writes that one of its cells has lost.
#[test]
fn a_sweep_s_summary_shows_lost_writes() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        replication = { r = 2, w = 2 }
        client.rate = 200
        workload.keys = 20
        fault = [{ at = '1s', clock = { node = 'n2', offset = '1s' } }]
        [vary]
        seed = { count = 2 }
        'versioning.kind' = ['vector', 'last-write']",
    );
    let said = spaced(&bench.says("run plan.toml", 0));
    assert!(said.contains("lost acknowledged writes"), "{said}");
}

/// If this fails, the set-up leaves out a setting that decides what clients see.
#[test]
fn the_set_up_names_what_differs_from_the_defaults() {
    let bench = Workbench::with_plan(
        "duration = '2s'
        fault = []
        cluster.gateways = 1
        replication.coordinator = 'gateway'
        client = { rate = 20, route = 'random', retries = 1 }
        sim.service = '100us'",
    );
    let said = spaced(&bench.says("run plan.toml --verbose", 0));
    for words in [
        "gateways coordinate",
        "clients ask random nodes",
        "one retry",
        "simulated nodes take",
    ] {
        assert!(said.contains(words), "{words}: {said}");
    }
}

/// Clients increment counters by a get and a put, 200 times a second, on a store in which the last write wins.
fn increments(keys: u32) -> Workbench {
    Workbench::with_plan(&format!(
        "duration = '6s'
        fault = []
        replication = {{ r = 2, w = 2 }}
        versioning.kind = 'last-write'
        client = {{ rate = 200, route = 'random' }}
        workload = {{ kind = 'increments', keys = {keys}, by = 'register' }}
        network = [{{ links = 'all', latency = {{ exponential = '5ms' }} }}]"
    ))
}

/// If this fails, a write counts as visible for good, although its only replica has lost it and reads miss it.
#[test]
fn a_write_that_its_replica_loses_is_not_called_visible() {
    let bench = Workbench::with_plan(
        "duration = '2s'
        warmup = '0s'
        events = 'all'
        repair = []
        cluster.nodes = 1
        storage.kind = 'lsm'
        replication = { n = 1, r = 1, w = 1 }
        versioning.kind = 'last-write'
        network = []
        client = { rate = 200, update = 'blind' }
        workload = { kind = 'uniform', keys = 10, reads = 0.5 }
        fault = [{ at = '1s', wipe = 'n1', restart_after = '100ms' }]",
    );
    let said = spaced(&bench.says("run plan.toml --goal visible_p99_ms<=100ms", 10));
    assert!(said.contains("replicas lost writes in a restart"), "{said}");
    bench.says("run plan.toml --goal visible_p50_ms<=100ms", 0);
}

/// If this fails, a store seems available although it refuses every write.
#[test]
fn requests_that_are_refused_as_invalid_are_reported() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        fault = []
        limits.value_bytes = 2
        workload = { kind = 'increments', keys = 2, reads = 0.5, by = 'counter', quiet = '200ms' }",
    );
    let said = spaced(&bench.says("run plan.toml", 0));
    assert!(said.contains("the store refused as invalid"), "{said}");
    bench.says("run plan.toml --goal availability>=0.9", 10);
}
