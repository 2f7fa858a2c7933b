//! Chain replication in which every node serves reads (CRAQ), with mistakes that the option `bug` switches on.
//! It assumes that disks keep their data.
//!
//! Reference: Terrace and Freedman, Object Storage on CRAQ, USENIX ATC 2009, §2.3.
//!
//! Departs from it: the chain is fixed, so writes wait while any node is away. Links lose and reorder messages, so nodes
//! send again, and a version that overtakes older ones commits them too.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark::strategy::{
    Bytes, NodeId, OperationId, Promise, Protocol, ProtocolNode, Request, StrategyOptions, Version,
};

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Bug {
    #[default]
    None,
    /// Only the head saves dirty versions, so another node takes a key for clean after a restart.
    DirtyInMemory,
    /// An acknowledgement marks the key as clean, even if it has a newer dirty version.
    AckCleansAll,
    /// The tail treats a deleted key as one that was never written, so a late write brings it back.
    DeleteForgetsNumber,
    /// A restart of the head erases which writes are done, so a retry takes effect again.
    RetriesForgotten,
    /// The tail's answer serves all waiting reads of its key, also those that began after the query.
    QueryShared,
    /// After a restart, the head counts on from the clean version, and overlooks the dirty ones.
    NumberReused,
    /// A read returns the clean version if three queries get no answer.
    FallbackToClean,
}

/// CRAQ: writes pass down a chain, and any node reads
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Options {
    /// The mistake.
    #[schemars(extend("x-fuzz" = false))]
    bug: Bug,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            bug: crate::default_bug(),
        }
    }
}

impl StrategyOptions for Options {}

/// An incarnation and a number.
type QueryId = (u32, u64);

#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    Write(Bytes, Version<u64>),
    Ack(Bytes, u64),
    Query(QueryId, Bytes),
    Answer(QueryId, Bytes, u64),
}

#[derive(Default)]
pub(crate) struct Craq {
    bug: Bug,
    predecessor: Option<NodeId>,
    successor: Option<NodeId>,
    /// Versions that the tail may not have yet. The clean version is the stored one.
    dirty: BTreeMap<Bytes, BTreeMap<u64, Version<u64>>>,
    /// At the head, the last number of each key, and the number of each write.
    counters: BTreeMap<Bytes, u64>,
    numbers: BTreeMap<OperationId, u64>,
    writes: Vec<(Request<Craq>, u64)>,
    last_query: u64,
    /// Reads of dirty keys, with how many queries each has sent.
    reads: BTreeMap<QueryId, (Request<Craq>, u32)>,
}

type Node<'a> = ProtocolNode<'a, Craq>;
const RESEND: Duration = Duration::from_millis(100);
const MAX_QUERIES: u32 = 30;
/// The timer for dirty versions. Any other is the number of a query.
const DIRTY: u64 = 0;

impl Protocol for Craq {
    type Options = Options;
    type Message = Message;
    type Clock = u64;
    type Token = ();

    fn promises(_: &Options) -> Vec<Promise> {
        vec![Promise::Linearizable, Promise::Converges]
    }

    fn start(options: Options, node: &mut Node<'_>) -> Self {
        let (id, chain) = (node.id(), node.nodes());
        let mut this = Self {
            bug: options.bug,
            predecessor: chain.windows(2).find(|it| it[1] == id).map(|it| it[0]),
            successor: chain.windows(2).find(|it| it[0] == id).map(|it| it[1]),
            ..Self::default()
        };
        if this.bug != Bug::RetriesForgotten {
            this.numbers = node.saved("done/").into_iter().map(|it| it.1).collect();
        }
        for (_, (key, version)) in node.saved::<(Bytes, Version<u64>)>("dirty/") {
            if this.bug != Bug::NumberReused {
                let counter = this.counters.entry(key.clone()).or_default();
                *counter = version.clock.max(*counter);
            }
            this.numbers.insert(version.write, version.clock);
            this.dirty
                .entry(key)
                .or_default()
                .insert(version.clock, version);
        }
        node.set_timer(RESEND, DIRTY);
        this
    }

    fn on_request(&mut self, node: &mut Node<'_>, request: Request<Self>) {
        let (key, head) = (request.key.clone(), node.nodes()[0]);
        if request.is_read() {
            if !self.dirty.contains_key(&key) {
                return reply_clean(node, &request);
            }
            self.last_query += 1;
            let id = (node.incarnation(), self.last_query);
            self.reads.insert(id, (request, 0));
            return self.query(node, id);
        }
        if node.id() != head {
            return node.forward(request, head);
        }
        if !self.numbers.contains_key(&request.id) {
            self.begin(node, &request);
        }
        let number = self.numbers[&request.id];
        if number <= clean_number(node, &key) {
            return node.reply(&request, &[request.version(number)]);
        }
        self.writes.push((request, number));
    }

    fn on_message(&mut self, node: &mut Node<'_>, from: NodeId, message: Message) {
        match message {
            Message::Write(key, version) => self.write(node, key, version),
            Message::Ack(key, number) => self.commit(node, &key, number),
            Message::Query(id, key) => {
                let number = clean_number(node, &key);
                node.send(from, &Message::Answer(id, key, number));
            }
            Message::Answer(id, key, number) => {
                self.commit(node, &key, number);
                let shared = self.bug == Bug::QueryShared && self.reads.contains_key(&id);
                self.reads.retain(|query, (request, _)| {
                    let answered = request.key == key && (*query == id || shared);
                    if answered {
                        reply_clean(node, request);
                    }
                    !answered
                });
            }
        }
    }

    fn on_timer(&mut self, node: &mut Node<'_>, timer: u64) {
        if timer != DIRTY {
            let id = (node.incarnation(), timer);
            return self.query(node, id);
        }
        for (key, versions) in &self.dirty {
            if let Some((to, newest)) = self.successor.zip(versions.values().next_back()) {
                node.send(to, &Message::Write(key.clone(), newest.clone()));
            }
        }
        node.set_timer(RESEND, DIRTY);
    }
}

impl Craq {
    fn begin(&mut self, node: &mut Node<'_>, request: &Request<Self>) {
        let counter = self.counters.entry(request.key.clone()).or_default();
        *counter = clean_number(node, &request.key).max(*counter) + 1;
        let version = request.version(*counter);
        self.numbers.insert(request.id, version.clock);
        self.write(node, request.key.clone(), version);
    }

    fn write(&mut self, node: &mut Node<'_>, key: Bytes, version: Version<u64>) {
        let forgets = self.bug == Bug::DeleteForgetsNumber && self.successor.is_none();
        let stored = node.load(&key).pop();
        let clean = stored.filter(|it| it.value.is_some() || !forgets);
        if let Some(clean) = clean.filter(|it| it.clock >= version.clock) {
            return self.acknowledge(node, &key, clean.clock);
        }
        let Some(successor) = self.successor else {
            node.store(&key, std::slice::from_ref(&version));
            return self.acknowledge(node, &key, version.clock);
        };
        let versions = self.dirty.entry(key.clone()).or_default();
        if versions.contains_key(&version.clock) {
            return;
        }
        versions.insert(version.clock, version.clone());
        if self.bug != Bug::DirtyInMemory || self.predecessor.is_none() {
            node.save(&format!("dirty/{}", version.write), &(&key, &version));
        }
        node.send(successor, &Message::Write(key, version));
    }

    /// Learns that the tail has stored this version.
    fn commit(&mut self, node: &mut Node<'_>, key: &Bytes, number: u64) {
        let Some(versions) = self.dirty.get_mut(key) else {
            return;
        };
        let clean = clean_number(node, key);
        match versions.get(&number) {
            _ if number <= clean => {}
            Some(version) => node.store(key, std::slice::from_ref(version)),
            None => return,
        }
        let number = match versions.last_key_value() {
            Some((last, version)) if self.bug == Bug::AckCleansAll && number > clean => {
                node.store(key, std::slice::from_ref(version));
                *last
            }
            _ => number,
        };
        let newer = versions.split_off(&(number + 1));
        for Version { write, clock, .. } in std::mem::replace(versions, newer).into_values() {
            if self.predecessor.is_none() {
                node.save(&format!("done/{write}"), &(write, clock));
            }
            node.forget(&format!("dirty/{write}"));
        }
        if versions.is_empty() {
            self.dirty.remove(key);
        }
        if number > clean {
            self.acknowledge(node, key, number);
        }
    }

    fn acknowledge(&mut self, node: &mut Node<'_>, key: &Bytes, number: u64) {
        if let Some(to) = self.predecessor {
            return node.send(to, &Message::Ack(key.clone(), number));
        }
        self.writes.retain(|(request, own)| {
            let done = request.key == *key && *own <= number;
            if done {
                node.reply(request, &[request.version(*own)]);
            }
            !done
        });
    }

    fn query(&mut self, node: &mut Node<'_>, id: QueryId) {
        let Some((request, sent)) = self.reads.remove(&id) else {
            return;
        };
        if self.bug == Bug::FallbackToClean && sent == 3 {
            reply_clean(node, &request);
        } else if sent < MAX_QUERIES {
            let tail = node.nodes().pop().expect("a chain has a node");
            node.send(tail, &Message::Query(id, request.key.clone()));
            node.set_timer(RESEND, id.1);
            self.reads.insert(id, (request, sent + 1));
        }
    }
}

fn clean_number(node: &mut Node<'_>, key: &Bytes) -> u64 {
    node.load(key).pop().map_or(0, |it| it.clock)
}

fn reply_clean(node: &mut Node<'_>, request: &Request<Craq>) {
    let found = node.load(&request.key);
    node.reply(request, &found);
}
