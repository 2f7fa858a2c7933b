//! Writers and a subscriber in a seeded cluster that replicates a log, while leaders are cut off, nodes crash and partitions split.
//!
//! The subscriber is judged only by what the writers were told, never by the log.

use crate::harness::{Cluster, Shape, choice_of, config, delete, put};
use bytes::Bytes;
use rand_xoshiro::Xoshiro256PlusPlus;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::DetailLevel;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_replica::feed::cursor::{Cursor, PartitionPoll, StartPosition};
use tidemark_replica::input::Output;
use tidemark_replica::random::{below, stream};
use tidemark_replica::request::{CallId, Change, Reply};

/// What happened in a run.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) acknowledged: u64,
    /// Writes whose outcome the writer never learned.
    pub(crate) unknown: u64,
    pub(crate) delivered: u64,
    pub(crate) crashes: u64,
    /// How often a key's write was acknowledged by a different coordinator than its previous write.
    pub(crate) leader_changes: u64,
    pub(crate) resumptions: u64,
    pub(crate) partitions: usize,
}

/// Runs until `count` writes are acknowledged. Panics if a change is missing, repeated, invented or out of order.
/// `log` has the kind of replication and its `partition_by`.
pub(crate) fn run(log: (&str, &str), seed: u64, count: u64) -> Tally {
    let mut run = Run::new(log, seed);
    let mut progress = (0, Duration::ZERO);
    let mut missing = 1;
    while missing > 0 {
        let is_writing = run.tally.acknowledged < count;
        if is_writing {
            run.disturb();
            run.write(count);
        } else {
            run.recover();
        }
        run.tick();
        let done = run.tally.acknowledged + run.tally.delivered;
        if done > progress.0 {
            progress = (done, run.cluster.elapsed);
        }
        let is_stuck = run.cluster.elapsed - progress.1 > Duration::from_secs(30);
        assert!(
            !is_stuck,
            "seed {seed}: {} acknowledged changes never arrive; {:?}",
            run.owed, run.tally
        );
        missing = run.owed + u64::from(is_writing) + run.writing.len() as u64;
    }
    run.tally.partitions = run.cursor.position().map_or(0, |it| it.partitions());
    run.tally
}

struct Run {
    cluster: Cluster,
    rng: Xoshiro256PlusPlus,
    tally: Tally,
    /// Every write so far. Write 1 is first.
    writes: Vec<Write>,
    /// The writes in flight: their number, and the node that was asked.
    writing: BTreeMap<CallId, (usize, NodeId)>,
    /// How many acknowledged writes have not been delivered.
    owed: u64,
    keys: Vec<Key>,
    /// The node that acknowledged the last write.
    leader: NodeId,
    fault: Option<Fault>,
    next_fault: Duration,
    cursor: Cursor,
    /// The node that the subscriber asks, and its open polls.
    home: NodeId,
    polls: BTreeMap<CallId, PartitionPoll>,
}

struct Write {
    key: usize,
    /// How many writes had begun when this one was acknowledged. It must be delivered before any write of its key that began later.
    acknowledged: Option<usize>,
    is_failed: bool,
    is_delivered: bool,
}

#[derive(Clone, Default)]
struct Key {
    /// The highest number of a delivered write.
    newest: usize,
    leader: Option<NodeId>,
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    Crashed(NodeId),
    CutOff(NodeId),
}

impl Run {
    fn new((kind, by): (&str, &str), seed: u64) -> Self {
        let mut config = config(SHAPE, json!({}), &[]);
        let replication = json!({
            "kind": kind, "n": SHAPE.n, "split_keys": KEYS / 4, "keep": 50_000,
            "partition_by": by, "partitions": if by == "hash" { 2 } else { 1 },
        });
        config.replication = serde_json::from_value(replication).expect("it is a choice");
        (config.seed, config.storage, config.detail) =
            (seed, choice_of("model"), DetailLevel::None);
        Self {
            cluster: Cluster::new(config),
            rng: stream(seed, "subscription", NodeId::client(1)),
            tally: Tally::default(),
            writes: Vec::new(),
            writing: BTreeMap::new(),
            owed: 0,
            keys: vec![Key::default(); KEYS],
            leader: NodeId::node(1),
            fault: None,
            next_fault: Duration::from_secs(1),
            cursor: Cursor::new(StartPosition::First),
            home: NodeId::node(1),
            polls: BTreeMap::new(),
        }
    }

    /// Ends the current fault or begins the next one, if that is due. Most faults hit a leader.
    fn disturb(&mut self) {
        if self.cluster.elapsed < self.next_fault {
            return;
        }
        let length = Duration::from_millis(200 + below(&mut self.rng, 1_000) as u64);
        self.next_fault = self.cluster.elapsed + length;
        if self.fault.is_some() {
            return self.recover();
        }
        let node = [self.leader, self.leader, self.home][below(&mut self.rng, 3)];
        if below(&mut self.rng, 3) == 0 {
            self.fault = Some(Fault::CutOff(node));
            return;
        }
        self.fault = Some(Fault::Crashed(node));
        self.cluster.crash(node);
        self.tally.crashes += 1;
        let lost = self.writing.extract_if(.., |_, (_, asked)| *asked == node);
        self.tally.unknown += lost.count() as u64;
        if node == self.home {
            self.resume(self.cursor.position().map(ToString::to_string));
        }
    }

    fn recover(&mut self) {
        if let Some(Fault::Crashed(node)) = self.fault.take() {
            self.cluster.restart(node);
        }
    }

    /// A random node that is running.
    fn any_node(&mut self) -> NodeId {
        let mut nodes = self.cluster.ids();
        nodes.retain(|node| self.fault != Some(Fault::Crashed(*node)));
        nodes[below(&mut self.rng, nodes.len())]
    }

    /// Subscribes again at any node, knowing nothing but a printed position.
    fn resume(&mut self, position: Option<String>) {
        let start = position.as_deref().unwrap_or("start").parse();
        self.cursor = Cursor::new(start.expect("it was printed by a cursor"));
        self.polls.clear();
        self.home = self.any_node();
        self.tally.resumptions += 1;
    }

    fn write(&mut self, count: u64) {
        // Short runs write slowly, so that they also see several faults.
        for _ in 0..(count / 2_000).clamp(1, 10) {
            if self.writing.len() >= 500 {
                return;
            }
            let (key, node) = (below(&mut self.rng, KEYS), self.any_node());
            self.writes.push(Write {
                key,
                acknowledged: None,
                is_failed: false,
                is_delivered: false,
            });
            let number = self.writes.len();
            let operation = OperationId::new(NodeId::client(1), number as u64);
            let request = match value(number) {
                Some(value) => put(operation, &name(key), &value, Bytes::new()),
                None => delete(operation, &name(key), Bytes::new()),
            };
            let (call_id, outputs) = self.cluster.ask(node, request);
            self.writing.insert(call_id, (number, node));
            self.hear(outputs);
        }
    }

    /// Polls, delivers the pending messages in random order with 1% loss, and lets time pass.
    fn tick(&mut self) {
        for poll in self.cursor.polls() {
            let resumptions = self.tally.resumptions;
            let (call_id, outputs) = self
                .cluster
                .ask(self.home, poll.request(&Bytes::new(), 200));
            self.polls.insert(call_id, poll);
            self.hear(outputs);
            if self.tally.resumptions > resumptions {
                break;
            }
        }
        for pending in (1..=self.cluster.bag.len()).rev() {
            let index = below(&mut self.rng, pending.min(3));
            let parcel = &self.cluster.bag[index];
            let is_cut = |node| self.fault == Some(Fault::CutOff(node));
            if is_cut(parcel.from) || is_cut(parcel.to) || below(&mut self.rng, 100) == 0 {
                self.cluster.bag.remove(index);
            } else {
                let outputs = self.cluster.deliver(index);
                self.hear(outputs);
            }
        }
        for (_, outputs) in self.cluster.wait(Duration::from_millis(4)) {
            self.hear(outputs);
        }
    }

    fn hear(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            let Output::Reply(call_id, reply) = output else {
                continue;
            };
            if let Some((number, _)) = self.writing.remove(&call_id) {
                self.written(number, &reply);
            } else if let Some(poll) = self.polls.remove(&call_id) {
                self.polled(poll, reply);
            }
        }
    }

    fn written(&mut self, number: usize, reply: &Reply) {
        let begun = self.writes.len();
        let write = &mut self.writes[number - 1];
        match reply {
            Reply::Written(answer) => {
                write.acknowledged = Some(begun);
                self.tally.acknowledged += 1;
                self.owed += u64::from(!write.is_delivered);
                self.leader = answer.coordinator.expect("an answer names its coordinator");
                // Count only one key, so that each change of leader counts at most once.
                let before = self.keys[write.key].leader.replace(self.leader);
                let has_changed = before.is_some_and(|before| before != self.leader);
                self.tally.leader_changes += u64::from(has_changed && write.key == 0);
            }
            Reply::Refused(refusal) if refusal.code.leaves_unknown() => self.tally.unknown += 1,
            _ => {
                assert!(
                    !write.is_delivered,
                    "write {number} was delivered, but got {reply:?}"
                );
                write.is_failed = true;
            }
        }
    }

    fn polled(&mut self, poll: PartitionPoll, reply: Reply) {
        let mut changes = Vec::new();
        match reply {
            Reply::Changes(reply) => self.cursor.answered(poll, *reply, |change, position| {
                changes.push((change, position.to_string()));
            }),
            Reply::Refused(refusal) => {
                let refused = self.cursor.refused(poll, &refusal);
                refused.expect("the subscription can go on");
            }
            other => panic!("{other:?} does not answer a poll"),
        }
        for (change, position) in changes {
            self.judge(&change);
            // The subscriber dies in the middle of a reply.
            if below(&mut self.rng, 400) == 0 {
                return self.resume(Some(position));
            }
        }
    }

    fn judge(&mut self, change: &Change) {
        let number = change.operation.sequence() as usize;
        let write = &mut self.writes[number - 1];
        assert_eq!(change.key, name(write.key), "write {number}");
        assert_eq!(
            change.value,
            value(number).map(Bytes::from),
            "write {number}"
        );
        assert!(!write.is_delivered, "write {number} is delivered twice");
        assert!(!write.is_failed, "write {number} failed, but is delivered");
        let key = &mut self.keys[write.key];
        assert!(
            write.acknowledged.is_none_or(|begun| key.newest <= begun),
            "write {number} is delivered after write {}, which began after it was acknowledged",
            key.newest
        );
        key.newest = key.newest.max(number);
        write.is_delivered = true;
        self.owed -= u64::from(write.acknowledged.is_some());
        self.tally.delivered += 1;
    }
}

fn name(key: usize) -> String {
    format!("key{key}")
}

/// The value of a write; `None` for a delete.
fn value(number: usize) -> Option<String> {
    (!number.is_multiple_of(10)).then(|| number.to_string())
}

const SHAPE: Shape = Shape {
    nodes: 5,
    gateways: 0,
    n: 3,
    r: 2,
    w: 2,
};
const KEYS: usize = 64;
