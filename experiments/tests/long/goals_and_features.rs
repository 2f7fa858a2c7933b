//! A goal holds with every feature: several keys, closed loops, scans and topics. Expected values are counted from the history's files.

use crate::goals::{judge, run};
use crate::workbench::{Row, Workbench, number};
use std::collections::BTreeSet;
use tidemark_metrics::judge::ConflictModel;
use tidemark_metrics::observe::{RunFacts, observe};
use tidemark_plan_language::load;
use tidemark_runner::layout::store_traits;
use tidemark_verdict::ObservationKind;

/// If this fails, requests of one kind test a fault for the figures of another kind, which had stopped before it.
#[test]
fn only_the_requests_of_a_figure_test_its_faults() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        warmup = '0s'
        client.count = 3
        fault = [{ at = '2s', for = '1s', partition.isolate = 'n3' }]
        workload = { kind = 'script', keys = 1, value_bytes = 10, step = [
            { at = '500ms', client = 'c1', do = 'put', keys = ['a', 'b'], times = 100, every = '10ms' },
            { at = '500ms', client = 'c2', do = 'get', keys = ['a', 'b'], times = 155, every = '10ms' },
            { at = '500ms', client = 'c3', do = 'get', key = 'a', times = 300, every = '10ms' },
        ] }",
    );
    for (goal, code, words) in [
        ("reads_available >= 50%", 0, "reads at"),
        ("writes_available >= 50%", 10, "no writes during or after"),
        (
            "multi_key_availability >= 50%",
            10,
            "too little of the fault",
        ),
        (
            "multi-key read latency p50 <= 500ms",
            10,
            "too little of the fault",
        ),
        (
            "multi-key write latency p50 <= 500ms",
            10,
            "during or after",
        ),
        ("fractured_reads <= 50%", 10, "met no write"),
        ("lost_writes <= 50%", 0, "checked writes"),
    ] {
        let said = run(
            &bench,
            &format!("--no-history --verbose --goal '{goal}'"),
            code,
        );
        assert!(said.contains(words), "{goal}: {said}");
    }
}

/// If this fails, reads that could not have shown an anomaly count as evidence against it, or a seed without chances spoils a sweep.
#[test]
fn a_rare_anomaly_needs_30_chances_with_all_seeds_together() {
    let bench = Workbench::with_plan(
        "duration = '5s'
        warmup = '2s'
        settle = '1s'
        figures = 'reported'
        fault = []
        repair = []
        cluster.nodes = 3
        replication = { kind = 'raft', n = 3 }
        client = { rate = 200, update = 'blind' }
        workload = { keys = 200, keys_per_read = 2, keys_per_write = 2 }",
    );
    let goal = "--goal 'fractured_reads <= 0%'";
    let few = judge(&bench, &format!("{goal} --seeds 3"), 10);
    assert!(
        few["cause"]
            .as_str()
            .unwrap()
            .contains("could have been fractured"),
        "{few}"
    );

    let many = judge(&bench, &format!("{goal} --seeds 40"), 0);
    let runs = std::fs::read_dir(bench.0.path().join("results/latest/runs")).unwrap();
    let chances = runs.map(|run| {
        let figures = std::fs::read(run.unwrap().path().join("metrics.json")).unwrap();
        let figures: serde_json::Value = serde_json::from_slice(&figures).unwrap();
        figures["multi_key"]["anomalies"][0]["chances"]
            .as_u64()
            .unwrap()
    });
    let chances = Vec::from_iter(chances);
    assert!(chances.contains(&0), "{chances:?}");
    assert_eq!(many["chances"]["count"], chances.iter().sum::<u64>());

    // No write fails without a fault, and few reads can miss a cause if clients hardly read.
    judge(&bench, "--goal 'failed_seen <= 0%'", 10);
    judge(&bench, "--goal 'effect_before_cause <= 0%'", 0);
    let inserts = "--set 'workload={ kind = \"ycsb\", records = 1, read = 0.005, update = 0, insert = 0.995 }'";
    let claim = judge(
        &bench,
        &format!("--goal 'effect_before_cause <= 0%' {inserts} --seeds 15"),
        10,
    );
    assert!(
        claim["cause"]
            .as_str()
            .unwrap()
            .contains("could have missed a cause"),
        "{claim}"
    );

    // The whole run has enough chances, but a short phase has not.
    let short_phase =
        "--set workload.keys=12 --set 'phase=[{ name = \"short\", at = \"3s\", for = \"500ms\" }]'";
    judge(&bench, &format!("{short_phase} {goal}"), 0);
    let goal = "--goal 'fractured_reads during short <= 0%'";
    let claim = judge(&bench, &format!("{short_phase} {goal}"), 10);
    assert!(
        claim["cause"]
            .as_str()
            .unwrap()
            .contains("could have been fractured"),
        "{claim}"
    );
}

/// If this fails, a backlog that is served later counts as throughput, or a scan or the read before a write counts more than once.
#[test]
fn throughput_is_what_was_asked_for_and_done_in_time() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        warmup = '1s'
        admission.policy = 'open'
        client = { rate = 100, timeout = '5s' }
        replication.timeout = '5s'
        fault = [{ name = 'freeze', at = '2s', for = '800ms', pause = 'all' }, { name = 'last', at = '3500ms', pause = 'all' }]",
    );
    let scans = |by| {
        format!(
            "{{ kind = \"ycsb\", preset = \"e\", records = 30, scan_length = 10, scan_by = \"{by}\" }}"
        )
    };
    for workload in [
        "{ kind = \"uniform\", keys = 10, reads = 0.5, value_bytes = 10 }",
        "{ kind = \"uniform\", keys = 10, reads = 0.5, value_bytes = 10, keys_per_read = 3, keys_per_write = 2 }",
        &scans("range"),
        &scans("reads"),
    ] {
        let options =
            format!("--set 'workload={workload}' --goal 'served_load during freeze >= 50'");
        run(&bench, &options, 9);

        // All operations of one request have the same client and the same intended start.
        let request = |row: &Row| {
            let (client, _) = row["operation"].split_once('.').unwrap();
            (client.to_owned(), row["intended_ns"].clone())
        };
        let operations = bench.table("ops.csv");
        let load = || operations.iter().filter(|row| row["purpose"] == "load");
        let offered = BTreeSet::from_iter(load().map(request));
        let is_late = |row: &&Row| row["outcome"] != "ok" || number(row, "returned_ns") >= 4e9;
        let late = BTreeSet::from_iter(load().filter(is_late).map(request));
        assert!(
            late.len() > 30 && offered.len().abs_diff(300) < 60,
            "{workload}"
        );

        let served = (offered.len() - late.len()) as f64;
        for (figure, count) in [
            ("offered_load", offered.len() as f64),
            ("served_load", served),
            ("goodput", served),
        ] {
            assert_eq!(
                bench.figure("whole", figure),
                count / 3.0,
                "{workload}: {figure}"
            );
        }
    }
}

/// If this fails, a closed loop hides an outage from a goal, or a saturated store cannot meet any.
#[test]
fn requests_that_blocked_clients_did_not_send_are_missing() {
    let bench = Workbench::with_plan(
        "duration = '8s'
        settle = '2s'
        replication = { r = 2, w = 2 }
        client = { count = 16, arrivals = 'closed', think = '20ms' }
        fault = [{ at = '3s', for = '2s', pause = 'all' }]",
    );
    let saturated =
        "--set 'fault=[]' --set client.think=0s --set 'sim.service={ exponential = \"1ms\" }'";
    let one_node = "--set 'fault[0].pause=n2' --set client.route=sticky";
    let brief = "--set 'fault[0].for=60ms'";
    let always_faulty = "--set 'fault=[{ at = \"1s\", for = \"7s\", latency.constant = \"1ms\" }, { at = \"2s\", every = \"1s\", for = \"400ms\", pause = \"all\" }]'";
    let long_tail = "--set 'fault=[]' --set 'network=[{ links = \"clients\", latency.mixture = [{ weight = 0.997, constant = \"1ms\" }, { weight = 0.003, constant = \"200ms\" }] }]'";
    for (options, goal, code) in [
        (always_faulty, "read latency p90 <= 50ms", 10),
        ("", "availability >= 99%", 10),
        ("", "read latency p99 <= 50ms", 10),
        ("--seeds 3", "write latency p90 <= 50ms", 10),
        (one_node, "availability >= 97%", 10),
        // These hold whatever had become of the unsent requests.
        ("", "availability >= 50%", 0),
        ("", "read latency p50 <= 50ms", 0),
        ("", "availability during quiet >= 95%", 0),
        (brief, "availability >= 99.5%", 0),
        (brief, "read latency max <= 500ms", 0),
        (brief, "read latency mean <= 20ms", 0),
        (long_tail, "availability >= 99.5%", 0),
        (saturated, "availability >= 100%", 0),
        (saturated, "read latency p99 <= 500ms", 0),
    ] {
        let claim = judge(
            &bench,
            &format!("--no-history {options} --goal '{goal}'"),
            code,
        );
        assert!(
            code == 0 || claim["remedy"].as_str().unwrap().contains("open loop"),
            "{claim}"
        );
    }

    // The unsent requests are about as many as a run without the fault has more.
    let operations = |options| {
        run(&bench, &format!("--no-history {options}"), 0);
        number(&bench.row("whole", "availability"), "count")
    };
    let fewer = operations("--set 'fault=[]'") - operations("");
    let claim = judge(&bench, "--no-history --goal 'availability >= 99%'", 10);
    let (before, _) = claim["cause"]
        .as_str()
        .unwrap()
        .split_once(" cases)")
        .unwrap();
    let unsent: f64 = before
        .rsplit('(')
        .next()
        .unwrap()
        .replace(',', "")
        .parse()
        .unwrap();
    assert!((unsent / fewer - 1.0).abs() < 0.05, "{unsent} and {fewer}");
}

/// If this fails, a later append hides a lost record, or a record that the store has kept or has removed on purpose counts as lost.
#[test]
fn a_record_that_is_gone_is_a_lost_write() {
    let bench = Workbench::with_plan(
        "duration = '6s'
        repair = []
        cluster.nodes = 3
        storage.kind = 'lsm'
        replication = { kind = 'raft', n = 3, collections = [{ prefix = 'k', kind = 'topic' }] }
        client = { rate = 100, update = 'blind', route = 'random' }
        workload.keys = 3
        fault = [{ at = '2s', for = '2s', partition.isolate = 'n1' }]",
    );
    for kind in ["topic", "log"] {
        let collection = format!(
            "--set 'replication.collections=[{{ prefix = \"k\", kind = \"{kind}\", mode = \"asynchronous\" }}]'"
        );
        judge(
            &bench,
            &format!("{collection} --goal 'lost_writes <= 0'"),
            9,
        );
        // n2 stays with the majority, so it applies every record that is kept.
        let events = bench.table("events.csv");
        let applied = events
            .iter()
            .filter(|row| row["node"] == "n2" && row["event"] == "stored");
        let applied = BTreeSet::from_iter(applied.map(|row| &row["operation"]));
        let mut writes = bench.table("ops.csv");
        writes.retain(|row| row["kind"] == "put" && row["outcome"] == "ok");
        let lost = writes
            .iter()
            .filter(|row| !applied.contains(&row["operation"]))
            .count();
        writes.retain(|row| row["purpose"] == "load");
        assert_eq!(
            bench.figure("whole", "lost_writes"),
            lost as f64 / writes.len() as f64,
            "{kind}"
        );
        judge(
            &bench,
            &format!("{collection} --goal 'writes_lost <= 0'"),
            10,
        );
    }

    // Everything from before a wipe is gone, although each topic has later records.
    let wipe = "--set 'fault=[{ at = \"3s\", wipe = \"all\", restart_after = \"200ms\" }]'";
    judge(
        &bench,
        &format!("{wipe} --goal 'lost_with_storage <= 5%'"),
        9,
    );

    let crashes = "--set 'fault=[{ at = \"1500ms\", every = \"1s\", until = \"5s\", crash = \"some\", restart_after = \"400ms\" }]'";
    for options in [
        "",
        "--set workload.deletes=0.1",
        "--set 'replication.collections[0].retention={ records = 5 }' --set replication.keep=10",
        "--set client.retries=2 --set client.timeout=200ms",
    ] {
        judge(
            &bench,
            &format!("{crashes} {options} --seeds 3 --goal 'lost_writes <= 0'"),
            0,
        );
    }
}

/// If this fails, the figure that counts losses by reads passes where the one that counts them by replicas does not.
#[test]
fn a_later_write_hides_no_loss_from_either_figure() {
    let bench = Workbench::with_plan(
        "duration = '6s'
        repair = []
        cluster.nodes = 3
        replication = { kind = 'raft', n = 3, wait = false }
        client = { rate = 100, update = 'blind', route = 'random' }
        workload.keys = 5
        fault = [{ at = '2s', for = '2s', partition.isolate = 'n1' }]",
    );
    judge(&bench, "--goal 'lost_writes <= 0'", 9);
    judge(&bench, "--goal 'writes_lost <= 0'", 10);
    judge(
        &bench,
        "--goal 'writes_lost <= 0' --set replication.wait=true",
        0,
    );
}

/// If this fails, a goal passes without a word about a collection that the load never used.
#[test]
fn the_verdict_names_each_untouched_collection() {
    let bench = Workbench::with_plan(
        "duration = '2s'
        fault = []
        repair = []
        client = { rate = 100, update = 'blind' }
        workload.keys = 5
        replication = { kind = 'raft', n = 3, collections = [{ prefix = 'orders/', kind = 'topic' }, { prefix = 'k1' }, { prefix = 'z' }] }",
    );
    for seeds in ["", "--seeds 2"] {
        let said = run(&bench, &format!("{seeds} --goal 'lost_writes <= 0'"), 0);
        assert!(said.contains("collections “orders/”, “z”, so"), "{said}");
    }
}

/// If this fails, the remedy for reads that retried deletes leave unjudged does not decide the goal.
#[test]
fn the_remedy_for_retried_deletes_works() {
    let bench = Workbench::with_plan(
        "duration = '8s'
        settle = '2s'
        replication = { r = 2, w = 2 }
        client = { rate = 300, update = 'blind', retries = 2, timeout = '200ms' }
        workload = { keys = 10, deletes = 0.2 }
        fault = [{ at = '2s', for = '3s', loss = 0.15 }]",
    );
    let goal = "--seed 1 --no-history --goal 'stale <= 0%'";
    let claim = judge(&bench, goal, 10);
    for setting in ["client.retries = 0", "client.update = \"read-first\""] {
        assert!(
            claim["remedy"].as_str().unwrap().contains(setting),
            "{claim}"
        );
        judge(
            &bench,
            &format!("{goal} --set '{}'", setting.replace(' ', "")),
            0,
        );
    }
}

/// If this fails, two single runs whose faults differ only by chance break a limit, or no single runs can be tested.
#[test]
fn single_runs_with_random_episodes_are_not_tested() {
    for (fault, code) in [
        ("for = '1s', burst-loss = { share = 0.2, burst = 20 }", 10),
        (
            "every = '300ms', crash = 'any', restart_after = '100ms'",
            10,
        ),
        (
            "jitter = '500ms', crash = 'n3', restart_after = '500ms'",
            10,
        ),
        ("for = '1s', partition.split = 'random-halves'", 10),
        ("for = '1s', partition.isolate = 'n3'", 9),
    ] {
        let bench = Workbench::with_plan(&format!(
            "duration = '4s'\nsettle = '1s'\nfigures = 'reported'\nworkload.keys = 10\nfault = [{{ at = '2s', {fault} }}]"
        ));
        run(&bench, "--no-history --out strong --set replication.r=3", 0);
        run(&bench, "--no-history --out weak", 0);
        let said = bench.says(
            "compare strong/latest weak/latest --fail-on stale>+0%",
            code,
        );
        assert_eq!(said.contains('▲'), code == 9, "{said}");
        assert!(code == 9 || said.contains("--seeds 10"), "{said}");
    }
}

/// If this fails, a store whose replicas merge their writes is suspected of losing some, only because a replica was behind.
#[test]
fn a_replica_that_is_behind_suggests_a_loss_only_if_it_could_roll_back() {
    let sets = [
        "duration=5s",
        "versioning.kind=last-write",
        "fault=[{ at = '2s', for = '2s', partition.isolate = 'n3' }]",
    ];
    let (_, plan) = load("quickstart", "sim", &sets.map(str::to_owned)).unwrap();
    let events = crate::elastic::events(&plan);
    for has_merging_servers in [false, true] {
        let mut facts = RunFacts {
            view: ConflictModel::OneValue,
            detail: plan.events,
            store: Some(store_traits(&plan)),
            ..RunFacts::default()
        };
        // The observer believes what the built-in nodes report, and goes by reads for any other store.
        facts.store.as_mut().unwrap().is_protocol = true;
        facts.layout.has_merging_servers = has_merging_servers;
        let coverage = observe(&facts, events.clone()).figures.coverage.unwrap();
        let mut kinds = coverage.missing.iter().map(|missing| missing.kind);
        let is_suspected = kinds.any(|kind| kind == ObservationKind::WriteSurvival);
        assert_eq!(is_suspected, !has_merging_servers);
    }
}
