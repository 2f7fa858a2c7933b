//! Scans return exactly the acknowledged keys, or say why they cannot.

use crate::feed::{ask, request, text};
use crate::harness::{Cluster, Shape, choice_of, config, delete, get, put, tries};
use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any, proptest};
use proptest::sample::select;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::wire::StoredVersion;
use tidemark_replica::request::{
    Refusal, Reply, RequestKind, Scan, ScanFrom, ScanValues, StatusCode, Update, WriteQuorumOptions,
};
use tidemark_replica::storage::place;

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..tries() })]

    /// If this fails, a scan misses or repeats a key, returns a deleted one or a stale value, or breaks its order.
    #[test]
    fn pages_add_up_to_the_acknowledged_keys_while_replicas_differ_and_one_is_down(
        versioning in select(vec!["vector", "dotted", "last-write"]),
        writes in vec(("[a-c]{1,3}", any::<bool>(), 1..=5_u16), 0..60),
        (prefix, from, until) in ("[a-c]?", "[a-c]{0,2}", proptest::option::of("[a-d]{1,2}")),
        (limit, page_bytes, down) in (0..6_u32, 1..200_u32, 1..=6_u16),
    ) {
        let mut config = config(SHAPE, json!({}), &[]);
        (config.versioning, config.storage) = (choice_of(versioning), choice_of("model"));
        config.limits.feed.page_bytes = page_bytes;
        let mut cluster = Cluster::new(config);
        let mut expected = BTreeMap::new();
        for (number, (key, is_put, absent)) in (1_u64..).zip(writes) {
            // The absent node never gets this write. The index is built halfway through the test, and must track later writes.
            if number == 20 {
                scanned(&mut cluster, "", in_key_order("", None), 1, None).unwrap();
            }
            cluster.wait(Duration::from_millis(1));
            cluster.crash(NodeId::node(absent));
            let operation = |offset| OperationId::new(NodeId::client(1), 2 * number + offset);
            let Reply::Got(read) = ask(&mut cluster, GATEWAY, get(operation(0), &key, None)) else {
                panic!("the read is refused");
            };
            let write = match is_put {
                true => put(operation(1), &key, &number.to_string(), read.context),
                false => delete(operation(1), &key, read.context),
            };
            assert!(matches!(ask(&mut cluster, GATEWAY, write), Reply::Written(_)));
            expected.insert(key, is_put.then(|| number.to_string()));
            cluster.restart(NodeId::node(absent));
        }
        cluster.crash(NodeId::node(down));
        let live = expected.into_iter().filter_map(|(key, value)| Some((key, value?)));
        let mut live: Vec<_> = live.filter(|(key, _)| key.starts_with(&prefix)).collect();

        let mut within = live.clone();
        within.retain(|(key, _)| *key >= from && until.as_ref().is_none_or(|until| key < until));
        let order = in_key_order(&from, until.as_deref());
        assert_eq!(scanned(&mut cluster, &prefix, order, limit, None), Ok(within));
        live.sort_by_key(|(key, _)| place(key.as_bytes()));
        assert_eq!(scanned(&mut cluster, &prefix, ScanFrom::Hash(0), limit, None), Ok(live));
    }
}

/// If this fails, a scan silently leaves out the keys of nodes that are down, or fails although it could cover them.
#[test]
fn a_scan_fails_exactly_if_more_than_n_minus_r_nodes_are_missing() {
    for (down, r) in (0..=3).flat_map(|down| (1..=3).map(move |r| (down, r))) {
        let mut cluster = filled(30);
        for node in 1..=down {
            cluster.crash(NodeId::node(node));
        }
        match scanned(&mut cluster, "", ScanFrom::Hash(0), 0, Some(r)) {
            Ok(keys) => assert!(u32::from(down) + r <= 3 && keys.len() == 30, "{down} {r}"),
            Err(refusal) => {
                assert!(u32::from(down) + r > 3, "{down} {r}: {refusal:?}");
                assert_eq!(refusal.code, StatusCode::DeadlineExceeded);
                assert!(refusal.message.contains(": n1"), "{refusal:?}");
            }
        }
    }
}

/// If this fails, a scan lists a key that a read reports as absent.
#[test]
fn an_expired_value_is_hidden() {
    let mut cluster = filled(3);
    let (update, needs) = (
        Update::Expire(Duration::from_secs(5)),
        WriteQuorumOptions::default(),
    );
    ask(
        &mut cluster,
        GATEWAY,
        request("k1", RequestKind::Update { update, needs }),
    );
    for expected in [&["k0", "k1", "k2"][..], &["k0", "k2"]] {
        let keys = scanned(&mut cluster, "", in_key_order("", None), 0, None).unwrap();
        assert_eq!(
            Vec::from_iter(keys.iter().map(|(key, _)| key.as_str())),
            expected
        );
        cluster.wait(Duration::from_secs(6));
    }
}

/// If this fails, a damaged key silently disappears from scans.
#[test]
fn a_damaged_copy_counts_as_a_missing_replica() {
    let mut cluster = filled(5);
    for (damaged, node) in (1..).zip(cluster.replicas("k3", 3)) {
        assert!(cluster.disk(node).damage(b"k3", 0));
        let keys = scanned(&mut cluster, "", in_key_order("", None), 0, Some(1));
        let expected = if damaged < 3 {
            Ok(5)
        } else {
            Err(StatusCode::DataLoss)
        };
        assert_eq!(keys.map(|it| it.len()).map_err(|it| it.code), expected);
    }
}

/// If this fails, a node with many keys cannot be scanned, or its index grows beyond the limit.
#[test]
fn the_index_is_built_in_steps_up_to_its_limit() {
    for most in [10_000, 9_999] {
        let shape = Shape {
            nodes: 1,
            n: 1,
            r: 1,
            w: 1,
            ..SHAPE
        };
        let mut config = config(shape, json!({}), &[]);
        config.limits.feed.indexed_keys = most;
        let (mut cluster, node) = (Cluster::new(config), NodeId::node(1));
        let operation = OperationId::new(NodeId::client(1), 1);
        ask(&mut cluster, node, put(operation, "k0", "v", Bytes::new()));
        let versions: Vec<StoredVersion> = cluster.held(node, "k0");
        for key in (1..10_000).map(|number| Bytes::from(format!("k{number}"))) {
            cluster.disk(node).store(&key, versions.clone()).unwrap();
        }
        match scanned(&mut cluster, "k1", in_key_order("", None), 0, None) {
            Ok(keys) => assert_eq!((most, keys.len()), (10_000, 1_111)),
            Err(refusal) => assert!(refusal.message.contains("indexed_keys = 9999")),
        }
    }
}

/// If this fails, a node that cannot list all its keys counts towards a scan's quorum, or fails a scan that the others can serve.
#[test]
fn a_node_with_a_damaged_block_counts_as_missing() {
    for order in [ScanFrom::Hash(0), in_key_order("", None)] {
        let mut cluster = filled(40);
        cluster
            .disk(NodeId::node(1))
            .damage_block(u64::MAX / 4..=u64::MAX / 2);
        let entries = scanned(&mut cluster, "", order.clone(), 7, Some(2)).unwrap();
        assert_eq!(entries.len(), 40);
        let refusal = scanned(&mut cluster, "", order, 7, Some(3)).unwrap_err();
        assert!(
            refusal.message.contains("n1 cannot list all its keys"),
            "{refusal:?}"
        );
    }
}

fn filled(keys: u64) -> Cluster {
    let mut config = config(SHAPE, json!({}), &[]);
    config.storage = choice_of("model");
    let mut cluster = Cluster::new(config);
    for number in 0..keys {
        let operation = OperationId::new(NodeId::client(1), 1 + number);
        let write = put(operation, &format!("k{number}"), "v", Bytes::new());
        ask(&mut cluster, GATEWAY, write);
    }
    cluster
}

fn in_key_order(from: &str, until: Option<&str>) -> ScanFrom {
    ScanFrom::Key {
        from: from.to_owned().into(),
        until: until.map(|until| until.to_owned().into()),
    }
}

/// The keys and values of all pages.
fn scanned(
    cluster: &mut Cluster,
    prefix: &str,
    first: ScanFrom,
    limit: u32,
    quorum: Option<u32>,
) -> Result<Vec<(String, String)>, Refusal> {
    let (mut next, mut all) = (Some(first), Vec::new());
    while let Some(from) = next {
        let values = ScanValues::Returned;
        let scan = RequestKind::Scan(Scan {
            from,
            limit,
            values,
            quorum,
        });
        let page = match ask(cluster, GATEWAY, request(prefix, scan)) {
            Reply::Scanned(page) => page,
            Reply::Refused(refusal) => return Err(refusal),
            other => panic!("{other:?}"),
        };
        assert!(limit == 0 || page.entries.len() <= limit as usize);
        for entry in page.entries {
            let values = entry
                .answer
                .versions
                .iter()
                .map(|version| text(&version.value));
            all.push((text(&entry.key), values.collect::<Vec<_>>().join(" | ")));
        }
        next = page.next;
    }
    Ok(all)
}

const SHAPE: Shape = Shape {
    nodes: 5,
    gateways: 1,
    n: 3,
    r: 2,
    w: 2,
};
const GATEWAY: NodeId = NodeId::gateway(1);
