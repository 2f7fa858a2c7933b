//! Partitions that are ranges of keys: their splits, their scans and their storage.

use crate::harness;
use crate::log::net::{Net, n};
use bytes::Bytes;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Method;
use tidemark_core::rank::KeyRank;
use tidemark_replica::config::simulated_storage;
use tidemark_replica::random::{below, stream};
use tidemark_replica::replica::Replica;
use tidemark_replica::request::{
    Reply, Request, RequestKind, Scan, ScanFrom, ScanPage, ScanValues, StatusCode,
};

/// If this fails, a scan misses, repeats or invents a key, or returns an old value, while its partitions split and move.
#[test]
fn scans_return_exactly_their_range_while_partitions_split() {
    for reads in ["read-index", "lease", "leader"] {
        let options =
            json!({ "reads": reads, "split_keys": 6, "split_rate": 150, "max_partitions": 12 });
        let (mut net, mut rng) = (ranges(5, options), stream(1, reads, n(1)));
        let mut model = BTreeMap::new();
        for round in 0..200 {
            let mut draw = |count| below(&mut rng, count);
            let (node, written) = (n(1 + draw(7) as u16), key(draw(10 + round / 4)));
            if draw(5) == 0 {
                let delete = harness::delete(net.operation(), &written, Bytes::new());
                let call_id = net.ask(node, delete);
                assert!(matches!(net.answer(call_id), Reply::Written(_)));
                model.remove(&written);
            } else {
                assert!(net.put(node, &written, &round.to_string()));
                model.insert(written, round.to_string());
            }
            let prefix = [String::new(), key(draw(60))[..PREFIX.len() + 2].to_owned()];
            let (prefix, from) = (&prefix[draw(2)], key(draw(30)));
            let until = (draw(3) > 0).then(|| key(draw(70)));
            let is_wanted = |key: &String| {
                key.starts_with(prefix) && *key >= from && until.as_ref().is_none_or(|it| key < it)
            };
            let expected = model.clone().into_iter().filter(|(key, _)| is_wanted(key));
            let (node, limit) = (n(1 + draw(7) as u16), [0, 1, 4][draw(3)]);
            assert_eq!(
                entries(&pages(
                    &mut net,
                    node,
                    (prefix, &from, until.as_deref()),
                    limit
                )),
                Vec::from_iter(expected),
                "{reads}, round {round}"
            );
        }
        assert!(firsts(&net).len() >= 8, "{reads}: {:?}", firsts(&net));
    }
}

/// If this fails, a scan that waits at a leader while its keys split off is answered with what that leader has left.
#[test]
fn a_page_that_is_under_way_during_a_split_is_right() {
    let mut net = filled(3, json!({ "split_rate": 500, "max_partitions": 8 }), 40);
    let ask = |net: &mut Net, first| net.ask(n(1), scan("", &key(first), None, 3));
    let mut asked = Vec::new();
    for first in (0..40).cycle().take(1_200) {
        asked.push((first, ask(&mut net, first)));
        net.run(u64::from(first % 3 == 0));
    }
    for (first, call_id) in asked {
        let Reply::Scanned(page) = net.answer(call_id) else {
            panic!("{:?}", net.reply(call_id));
        };
        let end = first + page.entries.len();
        let next = (end < 40).then(|| ScanFrom::Key {
            from: key(end).into(),
            until: None,
        });
        assert_eq!(page.next, next);
        assert!(
            end > first && entries(&[page]) == stored(first..end),
            "from {first}"
        );
    }
    assert!(firsts(&net).len() >= 4, "{:?}", firsts(&net));
}

/// If this fails, a scan depends on what the node that is asked knows of the partitions.
#[test]
fn a_node_that_has_missed_every_split_scans_all_keys() {
    let mut net = ranges(5, json!({ "split_keys": 10 }));
    net.drops = Box::new(|it| it.to == n(7));
    (0..60).for_each(|number| assert!(net.put(n(1), &key(number), "v")));
    net.run(2_000);
    assert!(firsts(&net).len() >= 6, "{:?}", firsts(&net));
    // It hears only the answers to its own requests.
    let mut asked = BTreeSet::new();
    net.drops = Box::new(move |it| {
        if it.from == n(7) {
            asked.insert(it.to);
        }
        it.to == n(7) && !asked.remove(&it.from)
    });
    assert_eq!(
        entries(&pages(&mut net, n(7), ("", &key(25), None), 0)),
        stored(25..60)
    );
}

/// If this fails, a scan asks nodes that have none of its keys, or splits do not follow the order of the keys.
#[test]
fn a_scan_asks_only_the_partitions_of_its_range() {
    let mut net = filled(5, json!({ "split_keys": 10, "reads": "lease" }), 60);
    net.run(2_000);
    let firsts = firsts(&net);
    for (from, until) in [(0, 1), (0, 60), (17, 19), (20, 45), (59, 60)] {
        net.delivered.clear();
        let (first, end) = (key(from), key(until));
        let pages = pages(&mut net, n(7), ("", &first, Some(&end)), 0);
        assert_eq!(entries(&pages), stored(from..until));
        let spanned = 1 + firsts
            .iter()
            .filter(|it| first < **it && **it < end)
            .count();
        let sent = |method| {
            net.delivered
                .iter()
                .filter(|it| it.message.method() == method)
                .count()
        };
        assert_eq!(
            [pages.len(), sent(Method::Forward), sent(Method::Range)],
            [spanned, spanned, 0]
        );
        assert!(pages.iter().all(|page| page.entries.len() <= 10));
    }
}

/// If this fails, ranges stay on the first hosts, a split or a move loses a key or leaves it behind, or a restart forgets their order.
#[test]
fn ranges_spread_over_the_members_with_all_their_keys() {
    let mut net = filled(6, json!({ "split_keys": 40, "keep": 2, "batch": 3 }), 200);
    net.run(3_000);
    let mut used = BTreeSet::new();
    for key in (0..200).map(key) {
        let holders = net.holders(&key);
        assert_eq!(holders.len(), 3, "{key}: {holders:?}");
        used.extend(holders);
    }
    assert_eq!(used.len(), 6);
    for node in (1..=6).map(n) {
        net.cluster.crash(node);
        net.cluster.restart(node);
        let disk = net.cluster.disk(node);
        let listed = disk.records(b"range k ", None, usize::MAX).len();
        assert_eq!(
            listed,
            disk.keys(0..=u64::MAX, None, usize::MAX).len(),
            "{node}"
        );
    }
    assert_eq!(
        entries(&pages(&mut net, n(2), ("", "", None), 0)),
        stored(0..200)
    );
}

/// If this fails, a scan leaves a damaged key out without saying so, or the key stays damaged.
#[test]
fn a_scan_fails_at_a_damaged_key_until_it_is_restored() {
    let mut net = filled(3, json!({}), 5);
    assert!(net.cluster.disk(n(1)).damage(key(2).as_bytes(), 7));
    let call_id = net.ask(n(2), scan("", "", None, 0));
    assert!(matches!(net.answer(call_id), Reply::Refused(it) if it.code == StatusCode::DataLoss));
    assert_eq!(
        entries(&pages(&mut net, n(2), ("", "", None), 0)),
        stored(0..5)
    );
}

/// If this fails, a follower that lacks a session's write answers it, or refuses it the keys of other ranges too.
#[test]
fn a_session_token_holds_for_the_range_of_its_write() {
    let options = json!({ "split_keys": 10, "reads": "any", "session": "fail" });
    let mut net = filled(3, options, 20);
    net.run(500);
    net.drops = Box::new(|it| it.to == n(3));
    let put = net.begin_put(n(1), &key(19), "new");
    let token = net.answer(put).take_session();
    let is_served = [0, 19].map(|number| {
        let mut get = harness::get(net.operation(), &key(number), None);
        get.options.session = token.clone();
        let call_id = net.ask(n(3), get);
        matches!(net.answer(call_id), Reply::Got(_))
    });
    assert_eq!(is_served, [true, false]);
}

/// If this fails, a node misreads data that was partitioned in another way, or a plan's initial partitions are ignored.
#[test]
fn what_does_not_fit_ranges_is_refused() {
    let [by_hash, by_range] =
        ["hash", "range"].map(|by| filled(3, json!({ "partition_by": by }), 1));
    let configs = [&by_hash, &by_range].map(|net| net.cluster.config.clone());
    let mut quorums = configs[0].clone();
    quorums.replication =
        serde_json::from_value(json!({ "kind": "strict", "n": 1, "r": 1, "w": 1 }))
            .expect("it is a choice");
    let mut nets = [by_hash, by_range];
    let (with, without) = (
        "was written with replication.partition_by",
        "was written without that",
    );
    for (written, config, expected) in [
        (0, &configs[1], without),
        (1, &configs[0], with),
        (1, &quorums, with),
    ] {
        let mut copy = simulated_storage(config, n(1)).expect("it builds");
        for (name, value) in nets[written]
            .cluster
            .disk(n(1))
            .records(b"", None, usize::MAX)
        {
            copy.write_record(&name, Some(value)).expect("it has room");
        }
        let error = Replica::new(config, n(1), 2, copy)
            .err()
            .expect("it is refused");
        assert!(error.to_string().contains(expected), "{error}");
    }
    let mut config = configs[1].clone();
    config
        .replication
        .options
        .insert("partitions".into(), 2.into());
    let empty = simulated_storage(&config, n(1)).expect("it builds");
    let error = Replica::new(&config, n(1), 1, empty)
        .err()
        .expect("it is refused");
    assert!(error.to_string().contains("partitions is 2"), "{error}");
}

/// A cluster with three hosts for each range, and short elections, so that ranges split often.
fn ranges(nodes: u16, mut options: Value) -> Net {
    let usual = json!({ "partition_by": "range", "n": 3, "election": "40ms", "heartbeat": "15ms" });
    for (name, value) in usual.as_object().expect("it is a table") {
        if options.get(name).is_none() {
            options[name] = value.clone();
        }
    }
    Net::new(nodes, options)
}

fn filled(nodes: u16, options: Value, keys: usize) -> Net {
    let mut net = ranges(nodes, options);
    (0..keys).for_each(|number| assert!(net.put(n(1), &key(number), "v")));
    net
}

fn key(number: usize) -> String {
    format!("{PREFIX}{number:03}")
}

/// What `filled` has stored under these numbers.
fn stored(numbers: std::ops::Range<usize>) -> Vec<(String, String)> {
    numbers
        .map(|number| (key(number), "v".to_owned()))
        .collect()
}

/// The first key of each partition that has had a leader.
fn firsts(net: &Net) -> BTreeSet<String> {
    let elections = net.maintenance_events(MaintenanceKind::Elected).into_iter();
    let first = |label| match KeyRank::from_label(label) {
        Some(KeyRank::Key(key)) => text(&key),
        other => panic!("{other:?} is no range"),
    };
    elections.map(|it| first(&it.key)).collect()
}

fn scan(prefix: &str, from: &str, until: Option<&str>, limit: u32) -> Request {
    let (from, until) = (from.to_owned().into(), until.map(|it| it.to_owned().into()));
    let scan = Scan {
        from: ScanFrom::Key { from, until },
        limit,
        values: ScanValues::Returned,
        quorum: None,
    };
    Request {
        call: RequestKind::Scan(scan),
        ..harness::get(OperationId::NONE, prefix, None)
    }
}

/// All pages of a scan. Each request after the first has only what the page before it says.
fn pages(
    net: &mut Net,
    node: NodeId,
    (prefix, from, until): (&str, &str, Option<&str>),
    limit: u32,
) -> Vec<ScanPage> {
    let (mut request, mut pages) = (scan(prefix, from, until, limit), Vec::new());
    loop {
        let call_id = net.ask(node, request.clone());
        let Reply::Scanned(page) = net.answer(call_id) else {
            panic!("{:?}", net.reply(call_id));
        };
        assert!(limit == 0 || page.entries.len() <= limit as usize);
        assert!(pages.len() < 100, "the scan does not end");
        let next = page.next.clone();
        pages.push(page);
        match (next, &mut request.call) {
            (Some(next), RequestKind::Scan(scan)) => scan.from = next,
            _ => return pages,
        }
    }
}

fn entries(pages: &[ScanPage]) -> Vec<(String, String)> {
    let all = pages.iter().flat_map(|page| &page.entries);
    all.map(|it| (text(&it.key), text(&it.answer.versions[0].value)))
        .collect()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Longer than a hash, so that the first bytes of keys cannot tell them apart.
const PREFIX: &str = "customers/eu/";
