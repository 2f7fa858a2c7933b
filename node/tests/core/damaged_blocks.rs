//! Background work on a node that cannot list all its keys, because a block of its storage is damaged.

use crate::harness::{Cluster, Shape, choice_of, config, put};
use bytes::Bytes;
use serde_json::json;
use std::ops::RangeInclusive;
use std::time::Duration;
use tidemark_core::event::Event;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_replica::config::Config;
use tidemark_replica::input::Output;

/// If this fails, a hash tree goes on claiming the keys of a block that has become unreadable, so that nothing repairs or reports them.
#[test]
fn anti_entropy_reports_a_damaged_block_and_restores_its_keys() {
    let mut cluster = Cluster::new(repaired_by("anti-entropy"));
    write_keys(&mut cluster);
    run(&mut cluster);
    cluster.disk(DAMAGED).damage_block(BLOCK);
    assert!(!has_all_keys(&cluster, DAMAGED));
    assert!(run(&mut cluster).iter().any(reports_gap));
    for node in cluster.ids() {
        assert!(has_all_keys(&cluster, node), "{node}");
    }
}

/// If this fails, a pull ends without the keys that the successor could not list, although another replica has them.
#[test]
fn a_pull_asks_all_replicas_if_the_successor_has_a_damaged_block() {
    let mut cluster = Cluster::new(repaired_by("pull"));
    let absent = NodeId::node(3);
    cluster.crash(absent);
    write_keys(&mut cluster);
    run(&mut cluster);
    cluster.disk(DAMAGED).damage_block(BLOCK);
    cluster.restart(absent);
    assert!(run(&mut cluster).iter().any(reports_gap));
    assert!(has_all_keys(&cluster, absent));
}

/// If this fails, the host of a log keeps quiet about a damaged block that no request touches.
#[test]
fn the_scrubber_of_a_log_reports_a_damaged_block() {
    let mut config = config(SHAPE, json!({}), &[]);
    config.storage = choice_of("model");
    config.replication = serde_json::from_value(json!({ "kind": "raft", "n": 3 })).unwrap();
    let mut cluster = Cluster::new(config);
    cluster.disk(DAMAGED).damage_block(BLOCK);
    assert!(run(&mut cluster).iter().any(reports_gap));
}

fn repaired_by(repair: &str) -> Config {
    let mut config = config(SHAPE, json!({}), &[repair]);
    config.storage = choice_of("model");
    config
}

fn write_keys(cluster: &mut Cluster) {
    for (number, key) in (1..).zip(keys()) {
        let operation = OperationId::new(NodeId::client(1), number);
        cluster.ask(DAMAGED, put(operation, &key, "v", Bytes::new()));
        cluster.settle();
    }
}

/// Lets a simulated minute pass, and returns the outputs of all nodes.
fn run(cluster: &mut Cluster) -> Vec<Output> {
    let mut outputs = Vec::new();
    for _ in 0..1_200 {
        let timers = cluster.wait(Duration::from_millis(50));
        outputs.extend(timers.into_iter().flat_map(|(_, outputs)| outputs));
        outputs.extend(cluster.settle());
    }
    outputs
}

fn has_all_keys(cluster: &Cluster, node: NodeId) -> bool {
    keys().all(|key| {
        cluster
            .held_or_damaged(node, &key)
            .is_ok_and(|versions| !versions.is_empty())
    })
}

fn reports_gap(output: &Output) -> bool {
    matches!(output, Output::Note(Event::Refused { reason, .. }) if reason.contains("n1 cannot list all its keys"))
}

fn keys() -> impl Iterator<Item = String> {
    (0..40).map(|number| format!("k{number}"))
}

const SHAPE: Shape = Shape {
    nodes: 3,
    gateways: 0,
    n: 3,
    r: 2,
    w: 2,
};
const DAMAGED: NodeId = NodeId::node(1);
const BLOCK: RangeInclusive<u64> = u64::MAX / 4..=u64::MAX / 2;
