//! The transport of Cassandra's model: TCP links, messages that expire, the buffer of hints, and the retry of its clients.

use crate::simulation::{load_operations, plan};
use crate::workbench::{Workbench, number};
use std::ops::Range;
use tidemark_core::event::{Operation, OperationKind};
use tidemark_plan_language::load;
use tidemark_test_support::output::spaced;

/// If this fails, a plan's own network takes TCP from the model, TCP cannot be turned off, or real processes lack it.
#[test]
fn the_links_are_tcp_whatever_the_network() {
    let redials = |name, backend, setting: &str| {
        let network = load(name, backend, &[setting.to_owned()])
            .unwrap()
            .1
            .spec()
            .network;
        let rules = network.iter().filter(|rule| rule.kind == "tcp");
        Vec::from_iter(rules.map(|rule| rule.options["redial"].to_string()))
    };
    for name in ["cassandra", PRESET] {
        assert_eq!(redials(name, "sim", "network=[]"), [r#"["0s","1s"]"#]);
        let own_rule = "network=[{ tcp = { redial = ['7s'] } }]";
        assert_eq!(redials(name, "sim", own_rule), [r#"["7s"]"#]);
        assert!(redials(name, "sim", "sim.tcp=false").is_empty());
    }
    assert_eq!(redials(PRESET, "real", "seed=1"), [r#"["0s","1s"]"#]);
    let error = plan(PRESET, &["sim.tcp.redial=['0s']"]).unwrap_err();
    assert!(error.to_string().contains("sim.tcp.redial"), "{error}");
}

/// If this fails, lost packets fail requests, which they do not in Cassandra.
#[test]
fn lost_packets_cost_no_availability() {
    let operations =
        at_quorum(&["fault=[{ at = '15s', for = '30s', links = 'peers', loss = 0.1 }]"]);
    assert!(availability(&operations, 15..45) > 0.99);
}

/// If this fails, a connection stays silent long after a cut, because TCP backs off without end.
#[test]
fn a_connection_is_dialled_anew_after_a_long_cut() {
    let after_cut = |give_up| {
        let cut = "fault=[{ at = '15s', for = '35s', partition = { isolate = 'n3' } }]";
        availability(&at_quorum(&[cut, give_up]), 54..60)
    };
    assert!(after_cut("sim.tcp.give_up=30s") > 0.99);
    assert!(after_cut("sim.tcp.give_up=0s") < 0.8);
}

/// The servers had 88.7% while the clock of n2 was 3 s behind, and 86.3% in the 20 s afterwards.
///
/// If this fails, the model no longer explains what a wrong clock does to Cassandra, or why that outlasts the fault.
#[test]
fn a_clock_that_is_behind_costs_what_it_cost_the_servers() {
    let clock = "fault=[{ at = '20s', for = '45s', clock = { node = 'n2', offset = '-3s' } }]";
    let runs = Vec::from_iter(
        (1..=10).map(|seed| at_quorum(&[clock, "duration=85s", &format!("seed={seed}")])),
    );
    for (seconds, recorded) in [(20..65, 0.8871), (65..85, 0.8631)] {
        let shares = Vec::from_iter(runs.iter().map(|run| availability(run, seconds.clone())));
        assert!(
            shares.iter().any(|share| *share < recorded + 0.02),
            "{shares:?}"
        );
        assert!(
            shares.iter().any(|share| *share > recorded - 0.02),
            "{shares:?}"
        );
    }
    let mut failures = runs
        .iter()
        .flatten()
        .filter(|operation| !operation.is_served());
    assert!(failures.all(|operation| operation.asked.to_string() == "n2"));
    // On the servers, the last read repairs before the recovery succeeded after 2.4 s, at the third replica.
    assert!(runs.iter().flatten().any(|read| {
        let took = read.returned - read.invoked;
        read.kind == OperationKind::Get && read.is_served() && took.as_secs() == 2
    }));

    let prompt = at_quorum(&[clock, "duration=85s", "replication.expiry.clock_period=0s"]);
    assert!(availability(&prompt, 65..85) > 0.999);
}

/// If this fails, a clock fails requests that it does not fail in Cassandra.
#[test]
fn other_wrong_clocks_cost_no_availability() {
    for (offset, by) in [
        ("-1s", "sender-clock"),
        ("3s", "sender-clock"),
        ("-20m", "sender-clock"),
        ("-3s", "queue"),
    ] {
        let operations = at_quorum(&[
            &format!("fault=[{{ at = '1s', clock = {{ node = 'n2', offset = '{offset}' }} }}]"),
            &format!("replication.expiry.by={by}"),
        ]);
        assert!(availability(&operations, 12..60) > 0.999, "{offset} {by}");
    }
}

/// If this fails, the report blames the network, or nothing, for a message that a wrong clock made a replica drop.
#[test]
fn the_report_blames_the_clock() {
    let bench = Workbench::with_plan("");
    bench.write(
        "plan.toml",
        "extends = 'cassandra'\nduration = '45s'\nsystem.write = 'quorum'\nworkload.reads = 0.5\n\
         fault = [{ at = '1s', clock = { node = 'n2', offset = '-3s' } }]",
    );
    let said = spaced(&bench.says("run plan.toml --backend sim", 0));
    assert!(
        said.contains("failed because a wrong clock made a message look expired"),
        "{said}"
    );
    assert_eq!(said.matches("failed because").count(), 1, "{said}");

    bench.says(
        "run plan.toml --backend sim --set fault[0].clock.offset=3s",
        0,
    );
    assert!(bench.figure("whole", "stale") > 0.05);
    assert!(bench.figure("whole", "cause_skewed_clock") > 0.9);
}

/// If this fails, a node goes on with work that nobody waits for, and never recovers from a burst.
#[test]
fn the_model_recovers_from_overload() {
    let after_burst = |by| {
        let burst = "client.stages=[{ duration = '0s', target = 600 }, { duration = '10s', target = 600 }, { duration = '0s', target = 100 }]";
        availability(&at_quorum(&[burst, "sim.service=4ms", by]), 45..55)
    };
    assert!(after_burst("replication.expiry.by=sender-clock") > 0.99);
    assert!(after_burst("replication.expiry.by=nothing") < 0.5);
}

/// If this fails, a request that has waited for too long is still handled.
#[test]
fn a_request_waits_only_so_long() {
    let is_any_refused = |limit| {
        let operations = at_quorum(&[
            "sim.service=100ms",
            "duration=20s",
            "workload.keys=5",
            limit,
        ]);
        operations
            .iter()
            .any(|operation| operation.status == "RESOURCE_EXHAUSTED")
    };
    assert!(is_any_refused("replication.expiry.requests=1s"));
    assert!(!is_any_refused("replication.expiry.requests=0s"));
}

/// If this fails, a crash loses no buffered hint, or also those that had been flushed.
#[test]
fn a_crash_loses_the_hints_in_the_buffer() {
    let bench = Workbench::with_plan("");
    bench.write("plan.toml",
        "extends = 'systems/cassandra'\nduration = '30s'\nsettle = '1s'\ncluster.nodes = 3\nclient = { count = 3, rate = 60 }\n\
         workload.keys = 1000\nsim.start_time = '0s'\n\
         fault = [{ at = '2s', crash = 'n3' }, { at = '25s', crash = 'n1', restart_after = '1s' }]",
    );
    let restored = |flush| -> f64 {
        bench.says(
            &format!("run plan.toml --backend sim --set repair[1].flush={flush}"),
            0,
        );
        let upkeep = bench.table("upkeep.csv");
        let rows = upkeep
            .iter()
            .filter(|row| row["chore"] == "hints-restored" && row["node"] == "n1");
        rows.map(|row| number(row, "count")).sum()
    };
    let (buffered, all) = (restored("10s"), restored("0s"));
    assert!(
        all / 2.0 < buffered && buffered < all,
        "{buffered} of {all}"
    );
}

/// If this fails, a node that has just started waits for a peer that was dead all along.
#[test]
fn a_restarted_node_takes_a_dead_peer_for_down() {
    let statuses = |first_contact| {
        let faults = "fault=[{ at = '13s', crash = 'n3' }, { at = '14s', crash = 'n1', restart_after = '1s' }]";
        let operations = at_quorum(&[
            faults,
            "replication.w=all",
            "sim.start_time=0s",
            first_contact,
        ]);
        let writes = operations.into_iter().filter(|write| {
            write.kind == OperationKind::Put
                && write.asked.to_string() == "n1"
                && write.invoked.as_secs() == 25
        });
        Vec::from_iter(writes.map(|write| write.status))
    };
    assert_eq!(
        statuses("membership.first_contact=8s")[0],
        "FAILED_PRECONDITION"
    );
    assert_eq!(
        statuses("membership.first_contact=0s")[0],
        "DEADLINE_EXCEEDED"
    );
}

/// If this fails, clients do not try the next node after "unavailable", try more than one, or do so without failover.
#[test]
fn unavailable_is_retried_once_and_only_with_failover() {
    let cut = "fault=[{ at = '13s', for = '47s', partition = { isolate = 'n3' } }]";
    let once_noticed =
        |settings: &[&str]| availability(&at_quorum(&[&[cut], settings].concat()), 40..58);
    assert!(once_noticed(&["client.failover=true"]) > 0.999);
    assert!(once_noticed(&["client.failover=true", "client.retry_unavailable=false"]) < 0.75);
    assert!(once_noticed(&[]) < 0.75);

    let hopeless = at_quorum(&[cut, "client.failover=true", "replication.w=all"]);
    assert_eq!(
        hopeless.iter().map(|operation| operation.attempts).max(),
        Some(2)
    );
}

/// If this fails, the settings in `CHANGELOG.md` no longer give the preset of release 20e958d2, whose program gave these figures.
#[test]
fn the_manual_restores_the_former_preset() {
    let manual = include_str!("../../../CHANGELOG.md");
    let (_, section) = manual.split_once("## 0.1.5").unwrap();
    let row = section
        .lines()
        .find(|row| row.starts_with("| want the preset `systems/cassandra`"))
        .unwrap();
    let settings = row.split('`').filter(|part| part.contains(" = "));
    let settings = Vec::from_iter(settings.map(|setting| setting.replace(' ', "")));
    let mut settings = Vec::from_iter(settings.iter().map(String::as_str));
    settings.extend(["client.rate=50", "duration=60s", EVERY_FAULT]);
    // These come from the changelog.
    settings.extend(["sim.service=0s", "network[1].latency.constant=0s"]);

    let operations = load_operations(PRESET, &settings);
    let served = operations.iter().filter(|operation| operation.is_served());
    let total_ns: u128 = operations
        .iter()
        .map(|operation| (operation.returned - operation.invoked).as_nanos())
        .sum();
    assert_eq!((served.count(), total_ns), (2_302, 1_941_596_966_336));
}

/// The operations of three nodes at QUORUM, under the load of the study: a client stays with each node, from 12 s to 60 s.
fn at_quorum(settings: &[&str]) -> Vec<Operation> {
    let study = [
        "warmup=12s",
        "duration=60s",
        "settle=6s",
        "cluster.nodes=3",
        "client={ count = 3, rate = 60, route = 'sticky', failover = false }",
        "workload.keys=200",
        "network=[{ links = 'peers', latency = { constant = '2ms' } }]",
        "fault=[]",
    ];
    load_operations(PRESET, &[&study, settings].concat())
}

/// The share of the operations that succeeded, of those that began in these seconds.
fn availability(operations: &[Operation], seconds: Range<u64>) -> f64 {
    let begun = operations
        .iter()
        .filter(|operation| seconds.contains(&operation.invoked.as_secs()));
    let served = begun.clone().filter(|operation| operation.is_served());
    served.count() as f64 / begun.count() as f64
}

const PRESET: &str = "systems/cassandra";
/// Faults that touch each part of the transport.
const EVERY_FAULT: &str = "fault=[{ at = '2s', for = '25s', partition = { isolate = 'n3' } }, { at = '5s', crash = 'n1', restart_after = '1s' }, \
    { at = '30s', for = '20s', clock = { node = 'n2', offset = '-3s' } }, { at = '40s', for = '10s', links = 'peers', loss = 0.1 }]";
