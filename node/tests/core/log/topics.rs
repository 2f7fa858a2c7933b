//! Topics: offsets, reads, retention, and what an append costs.

use crate::harness;
use crate::log::net::{Net, n};
use bytes::Bytes;
use serde_json::{Value, json};
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::message::Message;
use tidemark_replica::feed::cursor::PartitionPoll;
use tidemark_replica::partitioner::MembershipChange;
use tidemark_replica::request::{
    Condition, ConditionalPut, Expiry, Reply, Request, TopicRead, Update,
};

/// If this fails, offsets have gaps, two topics share records, or a read begins or ends in the wrong place.
#[test]
fn records_are_read_from_any_offset() {
    let mut net = cluster(json!({}), Value::Null);
    assert_eq!(read(&mut net, None, 0), "0..0:");
    for (offset, value) in (0..).zip(["a", "", "c"]) {
        assert!(net.put(n(1), "t/events2", "other"));
        assert_eq!(append(&mut net, value), Some(offset));
    }
    assert_eq!(read(&mut net, None, 0), "0..3: 0=a 1= 2=c");
    assert_eq!(read(&mut net, Some(1), 1), "0..3: 1=");
    assert_eq!(read(&mut net, Some(u64::MAX), 0), "0..3:");
    assert_eq!(net.get(n(2), KEY), "c");
}

/// If this fails, a key that is no topic looks like an empty one, or an update changes a record.
#[test]
fn other_keys_and_updates_are_refused() {
    let mut net = cluster(json!({}), Value::Null);
    let reply = net.call(n(2), TopicRead::default().request("cart".into()));
    assert_eq!(
        describe(&reply),
        r#""cart" is not a topic; the keys of topics begin with "t/""#
    );
    for update in [Update::Append("x".into()), Update::Take] {
        let request = net.update(KEY, update);
        assert!(describe(&net.call(n(2), request)).ends_with("allows only get, put and delete"));
    }
    let typed = Update::Put(ConditionalPut {
        value: Bytes::from_static(b"\xfftidemark"),
        condition: Condition::Always,
        expiry: Expiry::Never,
    });
    let request = net.update(KEY, typed);
    assert!(describe(&net.call(n(2), request)).contains("marks a data type"));
    assert_eq!(append(&mut net, "a"), Some(0));
}

/// If this fails, a client that repeats an append under its ID gets two records.
#[test]
fn a_retry_at_a_new_leader_returns_the_same_offset() {
    let mut net = cluster(json!({}), Value::Null);
    let put = harness::put(net.operation(), KEY, "a", Bytes::new());
    assert_eq!(offset_of(&net.call(n(2), put.clone())), Some(0));
    net.cluster.crash(net.leader());
    let leader = net.next_leader();
    assert_eq!(offset_of(&net.call(leader, put)), Some(0));
    assert_eq!(read(&mut net, None, 0), "0..1: 0=a");
}

/// If this fails, a delete leaves records on a disk, offsets are used twice, or a reader skips removed records without being told.
#[test]
fn a_delete_removes_the_records_but_keeps_their_offsets() {
    let mut net = cluster(json!({}), Value::Null);
    append_many(&mut net, 50);
    let delete = harness::delete(net.operation(), KEY, Bytes::new());
    assert_eq!(offset_of(&net.call(n(2), delete)), None);
    assert_eq!(net.get(n(2), KEY), "-");
    assert_eq!(append(&mut net, "new"), Some(50));
    assert!(read(&mut net, Some(49), 0).ends_with("the topic now begins at offset 50"));
    net.until("the records are erased", |net| {
        (1..=3).all(|host| stored_records(net, n(host)) == 1)
    });
}

/// If this fails, a topic with a retention grows without limit.
#[test]
fn retention_keeps_a_number_of_records() {
    let mut net = cluster(json!({}), json!({ "records": 2 }));
    append_many(&mut net, 20);
    assert_eq!(read(&mut net, None, 0), "18..20: 18=18 19=19");
    assert_eq!(stored_records(&mut net, n(1)), 2);
}

/// If this fails, an idle topic keeps old records, young ones are removed, or a follower goes by its own clock.
#[test]
fn retention_removes_old_records_except_the_newest() {
    let mut net = cluster(json!({}), json!({ "age": "2s" }));
    net.cluster.ahead.insert(n(3), Duration::from_secs(60));
    append_many(&mut net, 10);
    net.run(1_500);
    append(&mut net, "young");
    append(&mut net, "newest");
    assert_eq!(stored_records(&mut net, n(1)), 12);
    net.run(1_500);
    assert_eq!(read(&mut net, None, 0), "10..12: 10=young 11=newest");
    assert_eq!(stored_records(&mut net, n(3)), 2);
    net.run(1_500);
    assert_eq!(read(&mut net, None, 0), "11..12: 11=newest");
}

/// If this fails, the cleaning never gets beyond what fits into its first step.
#[test]
fn retention_reaches_many_topics_and_long_ones() {
    let mut net = cluster(json!({ "n": 1 }), json!({ "age": "1s" }));
    for number in 0..200 {
        assert!(net.put(n(1), &format!("t/{}", number / 2), "x"));
    }
    for _ in 0..5_000 {
        assert!(net.put(n(1), "t/0", "x"));
    }
    net.run(10_000);
    assert_eq!(stored_records(&mut net, n(1)), 100);
}

/// If this fails, an atomic request keeps only its last append, as it keeps only the last value of an ordinary key.
#[test]
fn each_append_of_an_atomic_request_is_a_record_and_a_change() {
    let mut net = cluster(json!({}), Value::Null);
    let puts = ["a", "b"].map(|value| harness::put(net.operation(), KEY, value, Bytes::new()));
    let Reply::MultiKey(reply) = net.call(n(2), Request::multi_key(puts.into())) else {
        panic!("the request was refused");
    };
    assert_eq!(
        Vec::from_iter(reply.parts.iter().map(offset_of)),
        [Some(0), Some(1)]
    );
    assert_eq!(read(&mut net, None, 0), "0..2: 0=a 1=b");

    let poll = PartitionPoll {
        partition: 0,
        after: Some(0),
    };
    let Reply::Changes(page) = net.call(n(2), poll.request(&Bytes::new(), 0)) else {
        panic!("the poll was refused");
    };
    let changes = page
        .changes
        .into_iter()
        .map(|change| change.offset.zip(change.value));
    assert_eq!(
        Vec::from_iter(changes),
        [Some((0, "a".into())), Some((1, "b".into()))]
    );
}

/// If this fails, a subscriber polls without a pause, or stays for ever with a leader that was deposed.
#[test]
fn a_waiting_read_ends_with_a_record_or_with_proof_that_there_is_none() {
    let mut net = cluster(json!({}), Value::Null);
    let wait_for = |offset| {
        TopicRead {
            offset: Some(offset),
            limit: 0,
            waits: true,
        }
        .request(KEY.into())
    };
    let call_id = net.ask(n(2), wait_for(0));
    net.run(30);
    assert_eq!(net.reply(call_id), None);
    append(&mut net, "a");
    assert_eq!(net.reply(call_id).map(describe).unwrap(), "0..1: 0=a");
    assert_eq!(describe(&net.call(n(1), wait_for(1))), "0..1:");
    net.cut_off(&[1]);
    assert!(describe(&net.call(n(1), wait_for(1))).contains("did not answer"));
}

/// If this fails, an append costs more as the topic grows. The kind `log` shows that the test would notice.
#[test]
fn an_append_sends_only_its_record() {
    let growth = |kind: &str| {
        let mut net = Net::new(
            3,
            json!({ "collections": [{ "prefix": "t/", "kind": kind }] }),
        );
        let mut bytes_of_ten_appends = || -> usize {
            net.delivered.clear();
            for _ in 0..10 {
                assert!(net.put(n(1), KEY, &"x".repeat(1_000)));
            }
            net.delivered
                .iter()
                .map(|parcel| parcel.message.seal().body.len())
                .sum()
        };
        let rounds = [(); 10].map(|()| bytes_of_ten_appends());
        rounds[9] as f64 / rounds[0] as f64
    };
    assert!(growth("topic") < 1.1);
    assert!(growth("log") > 10.0);
}

/// If this fails, a host that was away for a moment gets a whole topic again, or ends up without some of its records.
#[test]
fn a_snapshot_skips_the_records_that_its_receiver_has() {
    let mut net = cluster(
        json!({ "keep": 2, "batch": 4, "pre_vote": true }),
        Value::Null,
    );
    append_many(&mut net, 200);
    net.cut_off(&[3]);
    net.run(2_000);
    append_many(&mut net, 30);
    net.heal();
    net.until("n3 has caught up", |net| stored_records(net, n(3)) == 230);
    let mut sent = 0;
    for parcel in &net.delivered {
        if let Message::Snapshot(page) = &parcel.message {
            sent += page.topics.iter().flat_map(|topic| &topic.records).count();
        }
    }
    assert!((25..60).contains(&sent), "{sent}");
}

/// If this fails, a topic does not move with its partition, or stays on the disk of a former host.
#[test]
fn a_topic_moves_to_a_new_host() {
    let mut net = cluster(
        json!({ "n": 1, "keep": 2, "batch": 1 }),
        json!({ "records": 3 }),
    );
    append_many(&mut net, 20);
    net.request_members(MembershipChange::Leave(n(1)));
    assert_eq!(append(&mut net, "new"), Some(20));
    assert_eq!(read(&mut net, None, 0), "18..21: 18=18 19=19 20=new");
    net.until("n1 has erased its copy", |net| {
        stored_records(net, n(1)) == 0
    });
}

/// The offset that a reply acknowledges.
pub(crate) fn offset_of(reply: &Reply) -> Option<u64> {
    reply.answer()?.offset
}

/// The number of records of all topics on a node's disk.
pub(crate) fn stored_records(net: &mut Net, node: NodeId) -> usize {
    net.cluster
        .disk(node)
        .records(b"topic record ", None, usize::MAX)
        .len()
}

fn cluster(mut options: Value, retention: Value) -> Net {
    options["collections"] = json!([{ "prefix": "t/", "kind": "topic", "retention": retention }]);
    Net::new(3, options)
}

fn append(net: &mut Net, value: &str) -> Option<u64> {
    let call_id = net.begin_put(n(2), KEY, value);
    offset_of(&net.answer(call_id))
}

fn append_many(net: &mut Net, count: u64) {
    for number in 0..count {
        assert!(append(net, &number.to_string()).is_some());
    }
}

fn read(net: &mut Net, offset: Option<u64>, limit: u32) -> String {
    let read = TopicRead {
        offset,
        limit,
        waits: false,
    };
    describe(&net.call(n(2), read.request(KEY.into())))
}

/// A page as its topic's bounds and its records, like `0..2: 0=a 1=b`, or the message of a refusal.
fn describe(reply: &Reply) -> String {
    match reply {
        Reply::Records(page) => {
            let records = page.records.iter().map(|record| {
                format!(
                    " {}={}",
                    record.offset,
                    String::from_utf8_lossy(&record.value)
                )
            });
            format!(
                "{}..{}:{}",
                page.first_offset,
                page.end_offset,
                String::from_iter(records)
            )
        }
        Reply::Refused(refusal) => refusal.message.to_string(),
        other => panic!("a read returned {other:?}"),
    }
}

const KEY: &str = "t/events";
