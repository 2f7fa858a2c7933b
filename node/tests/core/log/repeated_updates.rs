//! Atomic requests that update one value many times, for which the leader keeps the value decoded.

use crate::log::multi_key::call;
use crate::log::net::{Net, n};
use bytes::Bytes;
use rand::{RngExt as _, SeedableRng as _};
use rand_xoshiro::Xoshiro256PlusPlus;
use serde_json::json;
use std::time::Duration;
use tidemark_replica::request::{
    ExpiryCondition, ListEnd, ListUpdate, MapUpdate, Request, SetUpdate, Update,
};

/// If this fails, updates within one request give other results or other bytes than separate updates do.
#[test]
fn updates_in_one_request_equal_separate_updates() {
    for seed in 0..300 {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let key = COLLECTIONS[seed as usize % COLLECTIONS.len()];
        let [mut whole, mut separate] = [(); 2].map(|()| Net::new(1, json!({})));

        // The later requests begin with the value that the earlier ones have left.
        let mut requests = Vec::new();
        for _ in 0..3 {
            let parts: Vec<_> = (0..15)
                .map(|_| whole.update(key, random_update(key, &mut rng)))
                .collect();
            let separate_calls: Vec<_> = parts
                .iter()
                .map(|part| separate.ask(n(1), part.clone()))
                .collect();
            requests.push((whole.ask(n(1), Request::multi_key(parts)), separate_calls));
        }
        for (whole_call, separate_calls) in requests {
            let expected: Vec<_> = separate_calls
                .into_iter()
                .map(|call_id| separate.answer(call_id))
                .collect();
            assert_eq!(
                whole.answer(whole_call).into_parts(expected.len()),
                expected,
                "seed {seed}"
            );
        }
        assert_eq!(
            whole.cluster.held(n(1), key)[0].value,
            separate.cluster.held(n(1), key)[0].value,
            "seed {seed}"
        );
    }
}

/// If this fails, the limit on work refuses a transaction that the manual allows, or does not count updates of a decoded collection.
#[test]
fn the_limit_on_work_is_as_the_manual_says() {
    let members = || (0..1_000).map(|number| Bytes::from(number.to_string()));
    let hash = Update::Map(MapUpdate::Put(members().zip(members()).collect()));
    let list = Update::List(ListUpdate::Push(ListEnd::Back, members().collect()));
    let repeat = |fill: &Update, update: Update, count: usize| {
        let mut net = Net::new(1, json!({}));
        let fill = net.update("key", fill.clone());
        assert_eq!(call(&mut net, 1, &fill), "1000");
        let parts = (0..count).map(|_| net.update("key", update.clone()));
        let request = Request::multi_key(parts.collect());
        call(&mut net, 1, &request)
    };
    let increment = Update::Map(MapUpdate::Increment("7".into(), 1));
    assert!(repeat(&hash, increment, 10_000).ends_with(" 10006 10007"));
    let without_effect = Update::Map(MapUpdate::PutIfAbsent("7".into(), "x".into()));
    assert!(repeat(&hash, without_effect, 10_000).starts_with("atomic: 0 0"));
    let expire = Update::Expire(Duration::from_secs(60));
    assert!(repeat(&hash, expire, 10_000).starts_with("atomic: 0 0"));

    let replace = Update::List(ListUpdate::Put(7, "x".into()));
    assert!(repeat(&list, replace.clone(), 2_000).starts_with("atomic: 1 1"));
    assert_eq!(repeat(&list, replace, 2_200), "RESOURCE_EXHAUSTED");
}

/// If this fails, the leader works up to its limit before it refuses a request, or refuses one whose value becomes small in time.
#[test]
fn too_much_work_is_refused_before_it_is_done() {
    let attempt = |middle: Update| {
        let mut net = Net::new(1, json!({}));
        let fill = net.update("key", Update::Append(vec![0; 900_000].into()));
        call(&mut net, 1, &fill);
        let append = |bytes| Update::Append(vec![0; bytes].into());
        let updates = [vec![append(1), append(1), middle], vec![append(1); 100]].concat();
        let parts = updates.into_iter().map(|update| net.update("key", update));
        let request = Request::multi_key(parts.collect());
        call(&mut net, 1, &request)
    };
    // If the third part ran, it would be refused for making the value too long.
    assert_eq!(
        attempt(Update::Append(vec![0; 900_000].into())),
        "RESOURCE_EXHAUSTED"
    );
    assert!(attempt(Update::Delete).ends_with(" 99 100"));
}

/// If this fails, the longest request cannot fill one list, or can make it longer than a value may be.
#[test]
fn additions_are_limited_by_the_length_of_a_value() {
    let mut net = Net::new(1, json!({}));
    for (element_bytes, ending) in [(100, "INVALID_ARGUMENT"), (10, " 9999 10000")] {
        let push = Update::List(ListUpdate::Push(
            ListEnd::Back,
            vec![vec![0; element_bytes].into()],
        ));
        let request = Request::multi_key(
            (0..10_000)
                .map(|_| net.update("list", push.clone()))
                .collect(),
        );
        assert!(call(&mut net, 1, &request).ends_with(ending));
    }
}

/// An update that usually fits this type of collection. There are few elements, so that the collection is often emptied.
fn random_update(collection: &str, rng: &mut Xoshiro256PlusPlus) -> Update {
    let count = rng.random_range(1..3);
    let mut any_element = || Bytes::from(["1", "2", "text"][rng.random_range(0..3)]);
    let elements: Vec<_> = (0..count).map(|_| any_element()).collect();
    let [name, value] = [any_element(), any_element()];
    let end = [ListEnd::Front, ListEnd::Back][rng.random_range(0..2)];
    let index = rng.random_range(-2..3);
    match (collection, rng.random_range(0..20)) {
        (_, 0) => random_update(COLLECTIONS[rng.random_range(0..COLLECTIONS.len())], rng),
        (_, 1) => Update::Persist,
        (_, 2) => {
            let [if_unset, if_sooner, if_same, if_later] = rng.random();
            let condition = ExpiryCondition {
                if_unset,
                if_sooner,
                if_same,
                if_later,
            };
            Update::ExpireIf(Duration::from_secs(100 * rng.random_range(0..5)), condition)
        }
        (_, 3..5) => Update::Expire(Duration::from_secs(100 * rng.random_range(0..5))),
        ("set", 5..12) => Update::Set(SetUpdate::Add(elements)),
        ("set", 12..18) => Update::Set(SetUpdate::Remove(elements)),
        ("set", _) => Update::Set(SetUpdate::Pop(count)),
        ("map", 5..8) => {
            let fields = elements.into_iter().map(|name| (name, value.clone()));
            Update::Map(MapUpdate::Put(fields.collect()))
        }
        ("map", 8..11) => Update::Map(MapUpdate::PutIfAbsent(name, value)),
        ("map", 11..15) => Update::Map(MapUpdate::Increment(name, index)),
        ("map", _) => Update::Map(MapUpdate::Remove(elements)),
        ("list", 5..12) => Update::List(ListUpdate::Push(end, elements)),
        ("list", 12..14) => Update::List(ListUpdate::Pop(end, count)),
        ("list", 14..16) => Update::List(ListUpdate::Put(index, value)),
        ("list", 16..18) => Update::List(ListUpdate::Remove(index, value)),
        ("histogram", kind) => Update::Command {
            name: ["histogram.record", "histogram.percentiles"][kind % 2].to_owned(),
            arguments: elements,
        },
        (_, _) => Update::List(ListUpdate::Trim(index, 2)),
    }
}

const COLLECTIONS: [&str; 4] = ["set", "map", "list", "histogram"];
