//! Snapshots from a leader that cannot list all its keys, because a block of its storage is damaged.

use super::net::{Net, n};
use serde_json::{Value, json};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Message;

/// If this fails, a snapshot takes keys away from a healthy follower, or the follower never catches up although a host has intact copies.
#[test]
fn a_follower_gets_all_keys_although_the_leader_has_a_damaged_block() {
    for (kind, by, nodes, damaged) in [
        ("raft", "hash", 3, 1),
        ("harpoon", "hash", 3, 1),
        ("raft", "range", 3, 1),
        ("raft", "hash", 5, 3),
    ] {
        let options = json!({ "kind": kind, "partition_by": by, "keep": 4, "batch": 8 });
        let mut net = with_last_node_behind(nodes, damaged, options);
        net.until("the follower has every key", |net| {
            keys().all(|key| net.held(n(nodes), &key).is_some())
        });
        assert!(net.put(n(nodes), "later", "v"), "{kind} by {by}");
    }
}

/// If this fails, a snapshot that no host can complete counts as complete, floods the network, or keeps the other hosts from serving.
#[test]
fn without_an_intact_host_the_follower_waits_and_the_others_serve() {
    for by in ["hash", "range"] {
        let mut net =
            with_last_node_behind(3, 2, json!({ "partition_by": by, "keep": 4, "batch": 8 }));
        net.run(5_000);
        assert!(
            net.maintenance_events(MaintenanceKind::SnapshotSent)
                .is_empty()
        );
        let pages = net
            .delivered
            .iter()
            .filter(|parcel| matches!(parcel.message, Message::Snapshot(_)));
        assert!(pages.count() < 500);
        assert!(net.leaders().len() < 10, "{:?}", net.leaders());
        assert!(net.put(n(3), "later", "v"));
    }
}

/// A cluster whose last node has just returned, and needs a snapshot. The first `damaged` nodes have a damaged block, and n1 leads.
fn with_last_node_behind(nodes: u16, damaged: u16, options: Value) -> Net {
    let mut net = Net::new(nodes, options);
    net.cluster.crash(n(nodes));
    // The leader compacts its log only once it has stopped waiting for the absent node.
    net.run(2_000);
    for key in keys() {
        assert!(net.put(n(1), &key, "v"));
    }
    net.run(10);
    assert_eq!(net.leader(), n(1));
    for node in (1..=damaged).map(n) {
        net.cluster
            .disk(node)
            .damage_block(u64::MAX / 4..=u64::MAX / 2);
    }
    net.cluster.restart(n(nodes));
    net
}

fn keys() -> impl Iterator<Item = String> {
    (0..40).map(|number| format!("k{number}"))
}
