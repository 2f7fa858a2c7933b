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

/// Identifies a query to the tail: the sender's incarnation, and the query's number in that incarnation.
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
    /// At the head, the last version number that each key was given.
    counters: BTreeMap<Bytes, u64>,
    /// At the head, the version number of each write, so that a retry does not take effect again.
    numbers: BTreeMap<OperationId, u64>,
    /// At the head, the writes that wait for the tail, each with its version number.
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
        let id = node.id();
        let chain = node.nodes();
        let mut this = Self {
            bug: options.bug,
            predecessor: chain
                .windows(2)
                .find(|pair| pair[1] == id)
                .map(|pair| pair[0]),
            successor: chain
                .windows(2)
                .find(|pair| pair[0] == id)
                .map(|pair| pair[1]),
            ..Self::default()
        };
        if this.bug != Bug::RetriesForgotten {
            this.numbers = node
                .saved("done/")
                .into_iter()
                .map(|(_, write_and_number)| write_and_number)
                .collect();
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
        let key = request.key.clone();
        let head = node.nodes()[0];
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
            self.begin_write(node, &request);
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
    /// At the head, gives a new write the next version number of its key, and starts it down the chain.
    fn begin_write(&mut self, node: &mut Node<'_>, request: &Request<Self>) {
        let counter = self.counters.entry(request.key.clone()).or_default();
        *counter = clean_number(node, &request.key).max(*counter) + 1;
        let version = request.version(*counter);
        self.numbers.insert(request.id, version.clock);
        self.write(node, request.key.clone(), version);
    }

    /// Handles a version on its way down the chain. The tail stores and acknowledges it; any other node keeps it as dirty and passes it on.
    fn write(&mut self, node: &mut Node<'_>, key: Bytes, version: Version<u64>) {
        let forgets = self.bug == Bug::DeleteForgetsNumber && self.successor.is_none();
        let stored = node.load(&key).pop();
        let clean = stored.filter(|stored| stored.value.is_some() || !forgets);
        if let Some(clean) = clean.filter(|clean| clean.clock >= version.clock) {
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

    /// Learns that the tail has stored the version with this number. That version becomes the clean one, and older dirty ones are dropped.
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

    /// Passes an acknowledgement up the chain. The head instead replies to the key's writes up to this version number.
    fn acknowledge(&mut self, node: &mut Node<'_>, key: &Bytes, number: u64) {
        if let Some(to) = self.predecessor {
            return node.send(to, &Message::Ack(key.clone(), number));
        }
        self.writes.retain(|(request, write_number)| {
            let done = request.key == *key && *write_number <= number;
            if done {
                node.reply(request, &[request.version(*write_number)]);
            }
            !done
        });
    }

    /// Asks the tail which version is committed, for a read of a dirty key. The read is dropped after `MAX_QUERIES` queries.
    fn query(&mut self, node: &mut Node<'_>, id: QueryId) {
        let Some((request, sent)) = self.reads.remove(&id) else {
            return;
        };
        if self.bug == Bug::FallbackToClean && sent == 3 {
            reply_clean(node, &request);
        } else if sent < MAX_QUERIES {
            let tail = node.nodes().pop().expect("a chain has a node");
            node.send(tail, &Message::Query(id, request.key.clone()));
            let (_, query_number) = id;
            node.set_timer(RESEND, query_number);
            self.reads.insert(id, (request, sent + 1));
        }
    }
}

/// The number of the key's clean version on this node; 0 if there is none.
fn clean_number(node: &mut Node<'_>, key: &Bytes) -> u64 {
    node.load(key).pop().map_or(0, |version| version.clock)
}

fn reply_clean(node: &mut Node<'_>, request: &Request<Craq>) {
    let versions = node.load(&request.key);
    node.reply(request, &versions);
}
