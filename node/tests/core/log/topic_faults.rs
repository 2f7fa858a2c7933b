//! Random appends and reads, while nodes crash, disks fill, snapshots arrive, hosts change and partitions split.

use crate::log::net::{Net, n};
use crate::log::topics::{offset_of, stored_records};
use bytes::Bytes;
use rand_xoshiro::Xoshiro256PlusPlus;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_replica::random::{below, stream};
use tidemark_replica::request::{CallId, Reply, StatusCode, TopicRead};

/// If this fails, a topic loses or repeats a record, two clients disagree about an offset, or a node has too few or too many records.
#[test]
fn no_fault_loses_or_repeats_a_record() {
    let mut snapshots = 0;
    let mut reshapings = 0;
    for seed in 0..24 {
        let mut run = Run::complete(seed, "consensus");
        assert_eq!(run.check(), Ok(()), "seed {seed}");
        snapshots += run
            .net
            .maintenance_events(MaintenanceKind::SnapshotSent)
            .len();
        reshapings += run.net.maintenance_events(MaintenanceKind::Reshaped).len();
    }
    assert!(
        snapshots > 50 && reshapings > 50,
        "too few chances: {snapshots} snapshots, {reshapings} splits and changes of hosts"
    );
}

/// If this fails, the test above would not notice a lost record.
#[test]
fn an_asynchronous_topic_loses_acknowledged_records() {
    assert!((0..24).any(|seed| Run::complete(seed, "asynchronous").check().is_err()));
}

struct Run {
    net: Net,
    rng: Xoshiro256PlusPlus,
    /// How many records each topic keeps.
    retention: u64,
    calls: Vec<Call>,
}

struct Call {
    id: CallId,
    topic: usize,
    /// The record of an append, which no other append has; `None` for a read.
    record: Option<Bytes>,
}

impl Run {
    /// Runs the load with its faults, and then lets the cluster recover.
    fn complete(seed: u64, mode: &str) -> Self {
        let mut rng = stream(seed, "topics", n(1));
        let kind = ["raft", "harpoon"][below(&mut rng, 2)];
        let reads = ["any", "any", "read-index", "lease", "leader"][below(&mut rng, 5)];
        let partition_by = ["range", "hash"][below(&mut rng, 2)];
        let batch = [1, 3, 20][below(&mut rng, 3)];
        let retention = [5, 1_000][below(&mut rng, 2)];
        let options = json!({
            "kind": kind, "n": HOSTS, "reads": reads, "partition_by": partition_by, "keep": 3, "batch": batch, "reassign_after": "30ms",
            "election": "20ms", "heartbeat": "5ms", "timeout": "100ms", "split_keys": 2, "max_partitions": 3,
            "collections": [{ "prefix": "", "kind": "topic", "mode": mode, "retention": { "records": retention } }],
        });
        let mut run = Self {
            net: Net::seeded(seed, NODES, options),
            rng,
            retention,
            calls: Vec::new(),
        };
        for step in 0..STEPS {
            if step % 80 == 0 {
                run.end_faults();
                run.begin_fault();
            }
            // Topics are added over time, so that partitions split during the load.
            let topic = below(&mut run.rng, 1 + step * TOPICS / STEPS);
            let node = run.any_node();
            let record = (step % 2 == 0).then(|| step.to_string());
            let id = match &record {
                Some(record) => run.net.begin_put(node, &topic.to_string(), record),
                None => run.begin_read(node, topic),
            };
            run.calls.push(Call {
                id,
                topic,
                record: record.map(Bytes::from),
            });
            run.net.run(1);
        }
        run.end_faults();
        run.net.run(1_000);

        // A node that was sent only the beginning of a snapshot waits for the rest until it restarts.
        for node in 1..=NODES {
            run.net.cluster.crash(n(node));
            run.net.cluster.restart(n(node));
        }
        run.net.run(1_000);
        run
    }

    fn begin_fault(&mut self) {
        let node = self.any_node();
        match below(&mut self.rng, 5) {
            0 => {
                self.net.cluster.crash(node);
                self.net.cluster.restart(node);
            }
            1 => self.net.cluster.disk(node).limit(Some(0)),
            2 => {
                let mut rng = self.rng.clone();
                self.net.drops = Box::new(move |_| below(&mut rng, 4) == 0);
            }
            _ => self.net.cut_off(&[node.number()]),
        }
    }

    fn end_faults(&mut self) {
        self.net.heal();
        for node in 1..=NODES {
            self.net.cluster.disk(n(node)).limit(None);
        }
    }

    fn any_node(&mut self) -> NodeId {
        n(1 + below(&mut self.rng, NODES.into()) as u16)
    }

    fn begin_read(&mut self, node: NodeId, topic: usize) -> CallId {
        self.net
            .ask(node, TopicRead::default().request(topic.to_string().into()))
    }

    /// Compares the final topics with all replies, and with the disks.
    fn check(&mut self) -> Result<(), String> {
        let mut kept = 0;
        for topic in 0..TOPICS {
            let id = self.begin_read(n(1), topic);
            self.calls.push(Call {
                id,
                topic,
                record: None,
            });
            let Reply::Records(page) = self.net.answer(id) else {
                panic!("topic {topic} cannot be read");
            };
            let seen = self.seen_records(topic)?;
            if seen.range(page.end_offset..).next().is_some() {
                return Err(format!("topic {topic} has lost its last records"));
            }
            if BTreeSet::from_iter(seen.values()).len() < seen.len() {
                return Err(format!("topic {topic} has a record twice"));
            }
            assert_eq!(
                page.records.len() as u64,
                page.end_offset.min(self.retention)
            );
            kept += page.records.len();
        }
        let stored: usize = (1..=NODES)
            .map(|node| stored_records(&mut self.net, n(node)))
            .sum();
        if stored != HOSTS * kept {
            return Err(format!("the disks have {stored} copies of {kept} records"));
        }
        Ok(())
    }

    /// The records of a topic that were acknowledged or read, by offset. Fails if two replies disagree.
    fn seen_records(&self, topic: usize) -> Result<BTreeMap<u64, Bytes>, String> {
        let mut seen = BTreeMap::new();
        let mut note = |offset: u64, record: &Bytes| match seen.insert(offset, record.clone()) {
            Some(other) if other != record => Err(format!(
                "offset {offset} of topic {topic} has {record:?} and {other:?}"
            )),
            Some(_) | None => Ok(()),
        };
        for call in self.calls.iter().filter(|call| call.topic == topic) {
            match (self.net.reply(call.id), &call.record) {
                (Some(Reply::Records(page)), _) => {
                    for record in &page.records {
                        note(record.offset, &record.value)?;
                    }
                }
                (Some(Reply::Refused(refusal)), _) => {
                    assert_ne!(refusal.code, StatusCode::DataLoss, "{refusal:?}")
                }
                (Some(reply), Some(record)) => {
                    note(offset_of(reply).expect("an append has an offset"), record)?
                }
                // The node that was asked has crashed.
                _ => {}
            }
        }
        Ok(seen)
    }
}

const NODES: u16 = 4;
const HOSTS: usize = 3;
const TOPICS: usize = 6;
/// The length of the load, in milliseconds.
const STEPS: usize = 800;
