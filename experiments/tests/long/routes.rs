//! Which nodes clients ask: by their route, in their site, and while the members change.

use crate::simulation::{load_operations, plan};
use crate::workbench::Workbench;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Operation, Outcome};
use tidemark_core::id::NodeId;
use tidemark_plan_language::client::RoutingPolicy;
use tidemark_replica::config::{partitioner, partitioner_of};
use tidemark_replica::partitioner::{MemberList, MembershipChange};
use tidemark_test_support::output::spaced;

/// With N = 3 and R = W = 1, a replica answers its clients at once, and other replicas get a write after the latency D. A node that is no
/// replica takes longer than that, so it causes no stale read and returns none. A read at a replica is therefore stale if the last write at
/// a replica is younger than D, and went to another one. If a share p of the requests goes to replicas, and a key is written at the rate λ,
/// that has the probability p · (1 − e^(−λpD)) · P(another replica).
///
/// If this fails, a route sends requests to other nodes than the manual says.
#[test]
fn the_stale_reads_of_each_route_agree_with_a_formula() {
    let bench = Workbench::with_plan(
        "duration = '9s'
        events = 'none'
        sim.service = '0s'
        fault = []
        repair = []
        network = [{ links = 'peers', latency = { constant = '10ms' } }]
        replication = { kind = 'strict', n = 3, r = 1, w = 1 }
        versioning.kind = 'last-write'
        client = { count = 15, rate = 1000, update = 'blind' }
        workload = { kind = 'uniform', keys = 10, reads = 0.5 }",
    );
    let writes_within_latency = 50.0 * 0.01_f64;
    for (route, nodes, to_replicas, to_another) in [
        ("sticky", 5, 0.6, 2.0 / 3.0),
        ("random", 5, 0.6, 2.0 / 3.0),
        ("round-robin", 5, 0.6, 2.0 / 3.0),
        ("random-replica", 5, 1.0, 2.0 / 3.0),
        ("token-aware", 5, 1.0, 0.0),
        ("primary", 3, 1.0, 1.0),
    ] {
        let settings = format!("--set client.route={route} --set cluster.nodes={nodes}");
        bench.says(&format!("run plan.toml {settings}"), 0);
        let expected =
            to_replicas * (1.0 - (-writes_within_latency * to_replicas).exp()) * to_another;
        // Four standard errors of 4,000 independent reads.
        let tolerance = 4.0 * (expected * (1.0 - expected) / 4_000.0).sqrt();
        let stale = bench.figure("whole", "stale");
        assert!(
            (stale - expected).abs() <= tolerance,
            "{route}: {stale}, not {expected}"
        );
    }
}

/// If this fails, nodes that have joined get no requests, so that a larger cluster seems useless.
#[test]
fn a_saturated_cluster_that_has_doubled_serves_as_much_as_a_large_one() {
    let served = |settings: &[&str]| {
        let saturated = [
            "duration='8s'",
            "partitioner.tokens=256",
            "client={ count = 24, arrivals = 'closed' }",
            "workload.keys=100",
            "network=[{ links = 'peers', latency = { constant = '200us' } }]",
            "sim.service='1ms'",
        ];
        let operations = load_operations(CASSANDRA, &[&saturated, settings].concat());
        // Under this load, the three joins take about four seconds.
        let successes = after(6, &operations).filter(|operation| operation.outcome == Outcome::Ok);
        successes.count() as f64
    };
    let growth = [
        "cluster={ nodes = 3, spares = 3 }",
        "fault=[{ at = '1s', join = ['n4', 'n5', 'n6'] }]",
    ];
    let large = served(&["cluster.nodes=6", "fault=[]"]);
    let grown = served(&growth) / large;
    assert!((0.9..1.1).contains(&grown), "{grown}");
    let with_first_list = served(&[&growth[..], &["client.discovery=false"]].concat()) / large;
    assert!(with_first_list < 0.7, "{with_first_list}");
}

/// If this fails, clients ask a node that is no member, ignore a new one, or use an outdated ring.
#[test]
fn every_route_follows_a_join_a_leave_and_a_replacement() {
    let changes = [
        "cluster={ nodes = 5, spares = 2 }",
        "duration='5s'",
        "fault=[{ at = '1s', join = 'n6' }, { at = '1s', leave = 'n1' }, { at = '1s', replace = { node = 'n2', by = 'n7' } }]",
    ];
    let mut members = MemberList::of((1..=5).map(NodeId::node));
    members
        .extend(["+n6", "-n1", "n2>n7"].map(|change| change.parse::<MembershipChange>().unwrap()));
    let ring = partitioner_of(&plan("quickstart", &changes).unwrap().config(), &members).unwrap();
    for route in [
        "sticky",
        "random",
        "round-robin",
        "token-aware",
        "random-replica",
        "primary",
    ] {
        let setting = format!("client.route={route}");
        let operations = load_operations("quickstart", &[&changes[..], &[&setting]].concat());
        assert_eq!(
            asked(after(4, &operations)),
            members.nodes().iter().copied().collect(),
            "{route}"
        );
        for operation in after(4, &operations) {
            let first_node = 1 + (operation.id.issuer().number() - 1) % 5;
            let replicas = ring.preference(&operation.key, 3);
            match route {
                "sticky" if first_node > 2 => assert_eq!(operation.asked.number(), first_node),
                "token-aware" => assert_eq!(operation.asked, replicas[0]),
                "random-replica" => assert!(replicas.contains(&operation.asked)),
                _ => {}
            }
        }

        let fixed = [&changes[..], &[&setting, "client.discovery=false"]].concat();
        let operations = load_operations("quickstart", &fixed);
        assert_eq!(
            asked(after(4, &operations)),
            (1..=5).map(NodeId::node).collect(),
            "{route}"
        );
    }
}

/// If this fails, clients keep asking a node that the ring has removed by itself, or never go back to it, or do so only if events are kept.
#[test]
fn clients_follow_a_ring_that_heals_itself() {
    let operations = load_operations(
        "quickstart",
        &[
            "duration='14s'",
            "events='none'",
            "client={ rate = 50, route = 'random' }",
            "membership={ kind = 'swim', period = '100ms', rtt = '40ms', remove_after = '500ms' }",
            "fault=[{ at = '1s', crash = 'n3', restart_after = '7s' }]",
        ],
    );
    let n3 = NodeId::node(3);
    let while_removed = after(6, &operations).filter(|operation| operation.invoked.as_secs() < 8);
    assert_eq!(asked(while_removed), [1, 2, 4, 5].map(NodeId::node).into());
    assert!(asked(after(12, &operations)).contains(&n3));
}

/// If this fails, a summary says that clients ask replicas, and hides that they do not know the replicas of new partitions.
#[test]
fn a_route_by_key_is_warned_of_if_partitions_can_split() {
    let bench = Workbench::with_plan(
        "repair = []
        replication = { kind = 'raft', n = 3, split_keys = 15 }",
    );
    for (route, is_warned) in [("random-replica", true), ("sticky", false)] {
        let said = bench.says(
            &format!("plan check plan.toml --set client.route={route}"),
            0,
        );
        assert_eq!(
            spaced(&said).contains("a partition splits"),
            is_warned,
            "{said}"
        );
    }
}

/// If this fails, a client crosses to another site although its own has a live node, or stays although it has none.
#[test]
fn clients_leave_their_site_only_if_all_of_it_is_down() {
    for route in ["sticky", "token-aware", "random-replica"] {
        let route = format!("client.route={route}");
        let with_crash = |targets: &str| {
            let fault = format!("fault=[{{ at = '1500ms', crash = {targets} }}]");
            load_operations(CASSANDRA, &[&TWO_SITES[..], &[&route, &fault]].concat())
        };
        // In the second case, only n11 is left in its site.
        for targets in ["'us/b'", "['us/a', 'us/b', 'n5']"] {
            let operations = with_crash(targets);
            assert_eq!(
                operations
                    .iter()
                    .filter(|operation| !is_local(operation))
                    .count(),
                0,
                "{route}"
            );
            if targets == "'us/b'" {
                assert!(after(2, &operations).all(|operation| operation.outcome == Outcome::Ok));
            }
        }
        let operations = with_crash("'us'");
        let is_served_in_europe = |operation: &Operation| {
            operation.outcome == Outcome::Ok && operation.asked.number().is_multiple_of(2)
        };
        assert!(after(2, &operations).all(is_served_in_europe), "{route}");
        assert!(after(2, &operations).any(|operation| !is_local(operation)));
    }
}

/// If this fails, a route by key does something else than the manual says in a site that has no replica of the key.
#[test]
fn in_a_site_without_a_replica_only_token_aware_clients_go_abroad() {
    let settings = [
        &TWO_SITES[..],
        &[
            "fault=[]",
            "replication={ n = { per_site = 0, us = 3 }, r = 2, w = 2 }",
        ],
    ]
    .concat();
    assert!(load_operations(CASSANDRA, &settings).iter().all(is_local));

    let settings = [&settings[..], &["client.route=token-aware"]].concat();
    let ring = partitioner(&plan(CASSANDRA, &settings).unwrap().config()).unwrap();
    for operation in load_operations(CASSANDRA, &settings) {
        assert_eq!(operation.asked, ring.preference(&operation.key, 1)[0]);
    }
}

/// If this fails, one replica gets more requests than the others, perhaps because it takes over all those of a dead one.
#[test]
fn random_replicas_share_the_requests_evenly() {
    for (fault, live_replicas) in [("[]", 3), ("[{ at = '1s', crash = 'n1' }]", 2)] {
        let fault = format!("fault={fault}");
        let one_key = [
            "cluster.nodes=3",
            "workload.keys=1",
            "duration='4s'",
            "client.rate=1000",
            &fault,
        ];
        let operations = load_operations(CASSANDRA, &one_key);
        let mut requests = BTreeMap::<NodeId, f64>::new();
        for operation in after(2, &operations) {
            *requests.entry(operation.asked).or_default() += 1.0;
        }
        assert_eq!(requests.len(), live_replicas);
        let even = requests.values().sum::<f64>() / live_replicas as f64;
        assert!(
            requests
                .values()
                .all(|count| (count / even - 1.0).abs() < 0.12),
            "{requests:?}"
        );
    }
}

/// If this fails, a plan that extends Cassandra's preset no longer runs, or a route that the user has named is silently replaced.
#[test]
fn an_inherited_route_gives_way_to_gateways_and_moving_clients() {
    assert_eq!(
        plan(CASSANDRA, &[]).unwrap().client.route,
        RoutingPolicy::RandomReplica
    );
    for setting in ["cluster.gateways=2", "client.move_after=5"] {
        assert_eq!(
            plan(CASSANDRA, &[setting]).unwrap().client.route,
            RoutingPolicy::Sticky
        );
        let error = plan(CASSANDRA, &[setting, "client.route=random-replica"]).unwrap_err();
        assert!(error.to_string().contains("client.route"), "{error}");
    }
}

/// If this fails, a cluster that grows seems useless, and nothing says that its clients are the reason.
#[test]
fn the_summary_says_if_clients_ignore_new_members() {
    let bench = Workbench::with_plan(
        "duration = '2s'
        client.rate = 20
        cluster.spares = 1
        fault = [{ at = '1s', join = 'n6' }]",
    );
    for (settings, phrase) in [
        ("", "clients keep their node when others join"),
        (
            "--set client.discovery=false",
            "clients know only the first members",
        ),
    ] {
        let summary = spaced(&bench.says(&format!("run plan.toml --verbose {settings}"), 0));
        assert!(summary.contains(phrase), "{summary}");
    }
}

/// The operations that began after this many seconds.
fn after(seconds: u64, operations: &[Operation]) -> impl Iterator<Item = &Operation> {
    let start = Duration::from_secs(seconds);
    operations
        .iter()
        .filter(move |operation| operation.invoked >= start)
}

fn asked<'a>(operations: impl Iterator<Item = &'a Operation>) -> BTreeSet<NodeId> {
    operations.map(|operation| operation.asked).collect()
}

/// True if the client asked a node of its own site, in a cluster with two sites.
fn is_local(operation: &Operation) -> bool {
    operation.id.issuer().number() % 2 == operation.asked.number() % 2
}

const CASSANDRA: &str = "systems/cassandra";
const TWO_SITES: [&str; 4] = [
    "duration='3s'",
    "cluster={ nodes = 12, sites = ['us', 'eu'], zones = ['a', 'b', 'c'] }",
    "replication={ n = { per_site = 3 }, r = 'local-quorum', w = 'local-quorum' }",
    "client={ count = 12, rate = 200 }",
];
