//! Messages about logs and streams that have valid checksums, but make no sense.

use crate::log::net::{Net, n};
use rand::Rng as _;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::message::{Message, Method};
use tidemark_replica::input::Input;
use tidemark_replica::random::{below, stream};
use xxhash_rust::xxh3::xxh3_64;

/// If this fails, a peer can crash a node, at once or at its next start.
#[test]
fn a_message_that_means_nothing_ends_no_node() {
    assert_eq!(garble(&options()).len(), 8);
    let mut ranges = options();
    ranges["partition_by"] = "range".into();
    assert_eq!(garble(&ranges).len(), 8);
    let mut topics = options();
    topics["collections"] =
        json!([{ "prefix": "", "kind": "topic", "retention": { "age": "10ms" } }]);
    assert_eq!(garble(&topics).len(), 8);
    let each = json!({ "a": 1, "b": 1 });
    let causal = json!({ "kind": "causal", "n": each, "sites": ["a", "b"], "period": "1ms", "retry": "10ms", "timeout": "50ms" });
    assert_eq!(garble(&causal).len(), 4);
}

/// Sends changed messages to clusters with these options. Returns the kinds that were heard.
fn garble(options: &serde_json::Value) -> BTreeSet<Method> {
    let mut said: BTreeMap<Method, Vec<Message>> = BTreeMap::new();
    for parcel in busy(options).delivered {
        let messages = said.entry(parcel.message.method()).or_default();
        messages.push(parcel.message);
    }
    let said: Vec<_> = said.into_iter().collect();
    let mut heard = BTreeSet::new();
    for seed in 0..40 {
        let (mut net, mut rng) = (Net::new(3, options.clone()), stream(seed, "nonsense", n(1)));
        for round in 0..200 {
            let (method, messages) = &said[below(&mut rng, said.len())];
            let mut envelope = messages[below(&mut rng, messages.len())].seal();
            let mut body = envelope.body.to_vec();
            let at = below(&mut rng, body.len());
            match rng.next_u32() % 4 {
                0 => drop(body.splice(at..=at, LARGEST)),
                1 => body[at] = (rng.next_u32() % 8) as u8,
                2 => body[at] ^= 1 << (rng.next_u32() % 8),
                _ => {}
            }
            (envelope.checksum, envelope.body) = (xxh3_64(&body), body.into());
            let [from, to] = [(); 2].map(|()| n(1 + below(&mut rng, 4) as u16));
            if let Ok(message) = Message::open(*method, envelope) {
                heard.insert(*method);
                net.handle(to, Input::Message(from, message));
            }
            if round % 10 == 0 {
                net.cluster.crash(from);
                net.cluster.restart(from);
                net.begin_put(to, &round.to_string(), "v");
                let request = net.multi_put(&["a", "b"], "w");
                net.ask(to, request);
            }
            net.run(1);
        }
    }
    heard
}

/// A cluster that has been through cuts. With a log, it has elected leaders, split, and sent snapshots.
fn busy(options: &serde_json::Value) -> Net {
    let mut net = Net::new(3, options.clone());
    for key in 0..40 {
        net.cut_off(&[1 + key / 14]);
        net.put(n(1 + key % 4), &key.to_string(), "v");
        let keys = [key.to_string(), format!("{key}b")];
        for request in [net.multi_put(&keys, "w"), net.multi_get(&keys)] {
            net.ask(n(1 + key % 4), request);
        }
    }
    net
}

fn options() -> serde_json::Value {
    json!({
        "election": "20ms", "heartbeat": "10ms", "timeout": "50ms", "keep": 2, "batch": 2,
        "split_keys": 8, "reassign_after": "40ms",
    })
}

/// The largest number on the wire.
const LARGEST: [u8; 10] = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
