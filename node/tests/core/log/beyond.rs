//! What the log strategies add to the Raft paper: pre-vote, leases, partitions and collections.

use crate::harness::Parcel;
use crate::log::net::{Net, n};
use bytes::Bytes;
use serde_json::{Value, json};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Message;
use tidemark_core::time::Timestamp;
use tidemark_core::wire::log_entry::Body;
use tidemark_replica::datatype::{self, Value as Typed};
use tidemark_replica::request::{Reply, Update};

/// If this fails, a follower that is cut off only from the leader cannot depose it in plain Raft, or can with pre-vote or leases.
#[test]
fn only_plain_raft_lets_one_follower_depose_the_leader() {
    let changes = elections().map(|options| {
        let mut net = Net::new(5, options);
        net.drops = Box::new(|it| [(n(1), n(2)), (n(2), n(1))].contains(&(it.from, it.to)));
        net.run(3_000);
        net.heal();
        net.run(1_000);
        net.leaders().len() > 1
    });
    assert_eq!(changes, [true, false, false]);
}

/// If this fails, a Harpoon leader that has lost its majority blocks the others for ever, as a Raft leader with pre-vote does.
#[test]
fn a_leader_that_reaches_a_minority_abdicates_only_in_harpoon() {
    let [_, pre_vote, harpoon] = elections();
    let works = [pre_vote, harpoon].map(|options| {
        let mut net = Net::new(5, options);
        // n1 reaches only n2. Without n2, the others have no majority, because n5 is down.
        net.cluster.crash(n(5));
        net.drops =
            Box::new(|it| [it.from, it.to].contains(&n(1)) && ![it.from, it.to].contains(&n(2)));
        net.run(3_000);
        net.put(n(3), "k", "v")
    });
    assert_eq!(works, [false, true]);
}

/// If this fails, a read mode costs more or less than it should.
#[test]
fn reads_cost_an_entry_a_round_of_messages_or_nothing() {
    let costs = ["leader", "read-index", "lease", "any"].map(|reads| {
        let mut net = Net::new(3, json!({ "reads": reads }));
        let (entries, began) = (net.log(n(1)).len(), net.cluster.elapsed);
        assert_eq!(net.get(n(1), "k"), "-");
        (
            net.log(n(1)).len() - entries,
            (net.cluster.elapsed - began).as_millis(),
        )
    });
    assert_eq!(costs, [(1, 2), (0, 2), (0, 0), (0, 0)]);
}

/// If this fails, the options that trade safety for speed change nothing.
#[test]
fn without_waiting_writes_can_be_lost_and_any_host_may_read_stale_values() {
    let collection = json!({ "collections": [{ "prefix": "k", "mode": "asynchronous" }] });
    for options in [json!({ "wait": false, "reads": "any" }), collection] {
        let mut net = Net::new(3, options);
        assert!(net.put(n(1), "k", "old"));
        net.run(10);
        net.cut_off(&[1]);
        assert!(net.put(n(1), "k", "lost"));
        let leader = net.next_leader();
        assert_eq!(net.get(leader, "k"), "old");
        assert!(net.put(leader, "k", "new"));
        assert_eq!(net.get(n(1), "k"), "old");
    }
}

/// If this fails, `batch` and `pipeline` do not limit the entries in flight to a follower.
#[test]
fn entries_travel_in_batches_and_several_batches_at_once() {
    for (pipeline, sizes) in [(1, &[1][..]), (3, &[1, 4, 4]), (16, &[1, 4, 4, 4, 4, 3])] {
        let mut net = Net::new(3, json!({ "batch": 4, "pipeline": pipeline }));
        net.delivered.clear();
        net.drops = Box::new(|it| it.to == n(1));
        (0..20).for_each(|key| _ = net.begin_put(n(1), &key.to_string(), "v"));
        net.run(5);
        let sent = net.delivered.iter().filter_map(|it| match &it.message {
            Message::Append(append) if it.to == n(2) => Some(append.entries.len()),
            _ => None,
        });
        assert_eq!(sent.collect::<Vec<_>>(), sizes);
    }
}

/// If this fails, nodes host or lead more than their share of the partitions.
#[test]
fn each_partition_has_its_own_hosts_and_leader() {
    let mut net = Net::new(5, json!({ "n": 3, "partitions": 10 }));
    for node in (1..=5).map(n) {
        let led = net
            .leaders()
            .into_iter()
            .filter(|(leader, _)| *leader == node);
        assert_eq!(led.count(), 2, "{node}");
    }
    for key in (0..40).map(|key| key.to_string()) {
        assert!(net.put(n(1), &key, "v"));
        net.run(5);
        let mut hosts: Vec<_> = net
            .cluster
            .replicas(&key, 3)
            .iter()
            .map(|it| it.number())
            .collect();
        hosts.sort_unstable();
        assert_eq!(net.holders(&key), hosts);
    }
}

/// If this fails, a partition does not survive hosts that fail one after the other, or does not return to them.
#[test]
fn a_partition_with_too_few_hosts_is_reassigned() {
    let mut net = Net::new(5, json!({ "n": 3, "reassign_after": "1s" }));
    assert!(net.put(n(1), "k", "v"));
    for node in [1, 2] {
        net.cluster.crash(n(node));
        net.run(5_000);
    }
    assert_eq!(net.get(n(3), "k"), "v");
    assert_eq!(net.holders("k"), [1, 2, 3, 4, 5]);
    [1, 2]
        .into_iter()
        .for_each(|node| _ = net.cluster.restart(n(node)));
    net.run(8_000);
    assert_eq!(net.holders("k"), [1, 2, 3]);
}

/// If this fails, a host that was away can win the votes of former hosts that have dropped their copies, and lead a second log.
#[test]
fn former_hosts_cannot_elect_a_leader_of_their_own() {
    let mut net = Net::new(6, json!({ "n": 3, "reassign_after": "1s" }));
    net.cluster.crash(n(1));
    net.run(5_000);
    net.cut_off(&[2]);
    net.run(5_000);
    // n2 learns that it was removed, and gives up its copy.
    net.drops = Box::new(|it| it.to == n(2) && !matches!(it.message, Message::Leader(_)));
    net.until("n2 has no log", |net| net.log(n(2)).is_empty());
    let elections = net.leaders().len();
    net.cut_off(&[1, 2]);
    net.cluster.restart(n(1));
    net.run(3_000);
    assert_eq!(net.leaders().len(), elections);
}

/// If this fails, large or busy partitions stay whole, or a split loses keys.
#[test]
fn large_and_busy_partitions_split() {
    let rules = [
        json!({ "split_keys": 20 }),
        json!({ "split_rate": 100, "max_partitions": 4 }),
    ];
    for (options, expected) in rules.into_iter().zip([5..=9, 4..=5]) {
        let mut net = Net::new(3, options.clone());
        for round in 0..10 {
            (0..100).for_each(|key| assert!(net.put(n(2), &key.to_string(), &round.to_string())));
        }
        net.run(2_000);
        let partitions = 1 + net.maintenance_events(MaintenanceKind::Reshaped).len();
        assert!(expected.contains(&partitions), "{options}: {partitions}");
        (0..100).for_each(|key| assert_eq!(net.get(n(4), &key.to_string()), "9"));
    }
}

/// If this fails, two clients can both win a compare-and-set.
#[test]
fn of_concurrent_compare_and_sets_exactly_one_applies() {
    let mut net = Net::new(3, json!({}));
    let call_ids = [1, 2, 3, 4].map(|node| {
        let request = net.update("k", Update::compare_and_set(None, node.to_string().into()));
        net.ask(n(node), request)
    });
    let outcomes = call_ids.map(|call_id| match net.answer(call_id) {
        Reply::Updated(updated) => (updated.outcome.applied, updated.outcome.values),
        other => panic!("{other:?}"),
    });
    let lost = (false, vec![Bytes::from("1")]);
    assert_eq!(outcomes, [(true, vec![]), lost.clone(), lost.clone(), lost]);
}

/// If this fails, a put behaves the same in every kind of collection.
#[test]
fn a_put_replaces_appends_or_creates() {
    let collections = [
        json!({ "prefix": "l", "kind": "log" }),
        json!({ "prefix": "o", "kind": "object" }),
    ];
    let mut net = Net::new(3, json!({ "collections": collections }));
    let second = ["k", "l", "o"].map(|key| net.put(n(2), key, "a") && net.put(n(2), key, "b"));
    assert_eq!(second, [true, true, false]);
    assert_eq!([net.get(n(3), "k"), net.get(n(3), "o")], ["b", "a"]);
    let list = net
        .cluster
        .held(n(1), "l")
        .remove(0)
        .value
        .expect("it is no tombstone");
    let list = datatype::read([&list], Timestamp(0)).remove(0).value;
    assert_eq!(list, Typed::List(vec!["a".into(), "b".into()]));
}

/// If this fails, a damaged key reads as absent or stale on the hosts that get it in a snapshot.
#[test]
fn damage_stays_visible_until_the_key_is_written() {
    let mut net = Net::new(3, json!({ "keep": 1, "reads": "any" }));
    assert!(net.put(n(1), "k", "old"));
    net.run(10);
    net.cluster.crash(n(3));
    net.run(400);
    ["k", "a", "b", "c"]
        .into_iter()
        .for_each(|key| assert!(net.put(n(1), key, "new")));
    assert!(net.cluster.disk(n(1)).damage(b"k", 7));
    net.cluster.restart(n(3));
    net.run(200);
    assert_eq!(net.get(n(3), "k"), "DATA_LOSS");
    // For all that n3 knows, its value is the last copy of a write.
    assert_eq!(net.held(n(3), "k").as_deref(), Some("old"));
    assert!(net.put(n(1), "k", "newer"));
    net.run(10);
    assert_eq!([net.get(n(1), "k"), net.get(n(3), "k")], ["newer"; 2]);
}

/// If this fails, a host that lags in a partition replaces damaged keys that have split off from it with old values.
#[test]
fn a_lagging_parent_leaves_the_damaged_keys_of_its_child_alone() {
    let mut net = Net::new(
        3,
        json!({ "split_keys": 20, "max_partitions": 2, "reads": "any", "pre_vote": true }),
    );
    net.drops = Box::new(|it| it.to == n(3) && is_append_of_first(it));
    let keys: Vec<_> = (0..30).map(|key| key.to_string()).collect();
    for value in ["old", "new"] {
        keys.iter()
            .for_each(|key| assert!(net.put(n(1), key, value)));
        net.run(2_000);
    }
    let moved: Vec<_> = keys
        .iter()
        .filter(|key| net.held(n(3), key).is_some())
        .collect();
    assert!((5..25).contains(&moved.len()), "{moved:?}");
    for key in &moved {
        assert!(net.cluster.disk(n(3)).damage(key.as_bytes(), 7));
    }
    net.heal();
    net.run(1_000);
    for key in moved {
        assert_eq!(net.get(n(3), key), "new");
    }
}

/// If this fails, hosts can skip a split by a snapshot. The new partition then exists on one node, and goes down with it.
#[test]
fn a_split_stays_in_the_log_until_the_new_partition_has_committed() {
    let mut net = Net::new(
        3,
        json!({ "split_keys": 20, "max_partitions": 2, "keep": 1 }),
    );
    net.drops = Box::new(|it| matches!(&it.message, Message::Vote(vote) if vote.partition > 0));
    (0..30).for_each(|key| assert!(net.put(n(1), &key.to_string(), "v")));
    net.until("a split", |net| {
        !net.maintenance_events(MaintenanceKind::Reshaped).is_empty()
    });
    let has_split = |net: &mut Net| {
        // About half of the keys are still in the first partition.
        (0..30).for_each(|key| _ = net.begin_put(n(1), &key.to_string(), "v"));
        net.run(100);
        let mut log = net.log(n(1)).into_iter();
        log.any(|entry| matches!(entry.body, Some(Body::Shape(_))))
    };
    assert!(has_split(&mut net));
    net.heal();
    net.run(2_000);
    assert!(!has_split(&mut net));
}

fn is_append_of_first(parcel: &Parcel) -> bool {
    matches!(&parcel.message, Message::Append(append) if append.partition == 0)
}

/// If this fails, a leader that cannot apply a committed entry blocks all reads, although the other hosts are healthy.
#[test]
fn a_leader_whose_disk_fills_steps_down() {
    let mut net = Net::new(3, json!({}));
    net.begin_put(n(1), "k", "v");
    net.cluster.disk(n(1)).limit(Some(0));
    net.run(1_500);
    assert_eq!(net.get(n(2), "k"), "v");
}

/// Raft, Raft with pre-vote, and Harpoon.
fn elections() -> [Value; 3] {
    [
        json!({}),
        json!({ "pre_vote": true }),
        json!({ "kind": "harpoon" }),
    ]
}
