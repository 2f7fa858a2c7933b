//! The cursor against a model of logs that split, with replies that are late, lost or duplicated.

use crate::harness::tries;
use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::{any, proptest};
use std::collections::BTreeMap;
use tidemark_core::id::OperationId;
use tidemark_replica::feed::cursor::{Cursor, PartitionPoll, StartPosition};
use tidemark_replica::request::{Change, ChangePage, Refusal, StatusCode};

proptest! {
    #![proptest_config(tries())]

    /// If this fails, a subscriber skips, repeats or reorders the changes of a key, or cannot resume from a printed position.
    #[test]
    fn every_key_is_delivered_in_order_without_gaps(
        is_from_start in any::<bool>(),
        steps in vec((0..12_u8, any::<u8>()), 0..300),
    ) {
        let start = if is_from_start { StartPosition::First } else { StartPosition::Now };
        let mut run = Run::new(start);
        for (step, choice) in steps {
            run.step(step, usize::from(choice));
        }
        run.drain();
        let written = run.written;
        let begun = if is_from_start { [0; KEYS] } else { run.written_when_begun.unwrap() };
        for key in 0..KEYS {
            let delivered = &run.delivered[key];
            let first = written[key] - delivered.len() as u64;
            assert!(first <= begun[key], "key {key} begins at {first}");
            assert_eq!(*delivered, Vec::from_iter(first + 1..=written[key]), "key {key}");
        }
    }
}

/// If this fails, a mistyped position silently subscribes to something else.
#[test]
fn text_that_is_no_position_is_refused() {
    for text in [
        "0", "0:", "0:1,", "0:1,0:2", "0:-1", "0:1+", "0:1+2", "0:+c1.2", "first",
    ] {
        let error = text.parse::<StartPosition>().unwrap_err().to_string();
        assert!(error.contains(text) && error.contains("0:17"), "{error}");
    }
}

struct Run {
    cursor: Cursor,
    /// The entries of each partition by index: a write of a key with its number, or a split.
    logs: Vec<BTreeMap<u64, Entry>>,
    /// The last index of each partition.
    ends: Vec<u64>,
    owners: [usize; KEYS],
    written: [u64; KEYS],
    written_when_begun: Option<[u64; KEYS]>,
    delivered: [Vec<u64>; KEYS],
    /// Polls on their way to a log, or with the reply on their way back.
    polls: Vec<(PartitionPoll, Option<ChangePage>)>,
}

#[derive(Clone, Copy)]
enum Entry {
    Write(usize, u64),
    Split(u64),
}

impl Run {
    fn new(start: StartPosition) -> Self {
        Self {
            cursor: Cursor::new(start),
            logs: vec![BTreeMap::new(); 2],
            ends: vec![0; 2],
            owners: std::array::from_fn(|key| key % 2),
            written: [0; KEYS],
            written_when_begun: None,
            delivered: Default::default(),
            polls: Vec::new(),
        }
    }

    fn step(&mut self, step: u8, choice: usize) {
        let polls = self.cursor.polls().into_iter();
        self.polls.extend(polls.map(|poll| (poll, None)));
        let (key, which) = (choice % KEYS, choice % self.polls.len());
        match step {
            0..=2 => {
                self.written[key] += 1;
                self.append(self.owners[key], Entry::Write(key, self.written[key]));
            }
            3 if self.logs.len() < 6 => {
                let (parent, child) = (self.owners[key], self.logs.len());
                self.append(parent, Entry::Split(child as u64));
                self.logs.push(BTreeMap::new());
                self.ends.push(self.ends[parent]);
                self.owners[key] = child;
            }
            4 => {
                let refusal = Refusal::new(StatusCode::Unavailable, "no leader");
                let (poll, _) = self.polls.remove(which);
                self.cursor.refused(poll, &refusal).unwrap();
            }
            5 => self.advance(which, choice % 3),
            _ => self.advance(which, usize::MAX),
        }
    }

    fn drain(&mut self) {
        (0..2_000).for_each(|_| self.step(u8::MAX, 0));
    }

    fn append(&mut self, partition: usize, entry: Entry) {
        self.ends[partition] += 1;
        self.logs[partition].insert(self.ends[partition], entry);
    }

    /// Delivers a poll or its reply. The subscriber takes only `taken` changes of a reply, and then resumes after the last one it took.
    fn advance(&mut self, which: usize, taken: usize) {
        let (poll, reply) = self.polls.remove(which);
        let Some(reply) = reply else {
            return self.polls.push((poll, Some(self.read(poll))));
        };
        let mut changes = Vec::new();
        self.cursor
            .answered(poll, reply.clone(), |change, position| {
                changes.push((change, position.to_string()));
            });
        if self.cursor.position().is_some() {
            self.written_when_begun.get_or_insert(self.written);
            self.cursor
                .answered(poll, reply, |change, _| panic!("{change:?} again"));
        }
        for (count, (change, position)) in changes.into_iter().enumerate() {
            self.delivered[usize::from(change.key[0])].push(change.operation.bits());
            if count == taken {
                self.cursor = Cursor::new(position.parse().unwrap());
                return self.polls.clear();
            }
        }
    }

    fn read(&self, poll: PartitionPoll) -> ChangePage {
        let partition = poll.partition as usize;
        let mut reply = ChangePage {
            through: poll.after.unwrap_or(self.ends[partition]),
            partitions: (0..poll.after.map_or(self.logs.len() as u64, |_| 2)).collect(),
            ..ChangePage::default()
        };
        for (&index, entry) in self.logs[partition].range(reply.through + 1..).take(3) {
            reply.through = index;
            match *entry {
                Entry::Write(key, number) => reply.changes.push(Change {
                    offset: None,
                    index,
                    key: Bytes::from(vec![key as u8]),
                    value: None,
                    operation: OperationId::from_bits(number),
                }),
                Entry::Split(child) => {
                    reply.split = Some(child);
                    break;
                }
            }
        }
        reply
    }
}

const KEYS: usize = 6;
