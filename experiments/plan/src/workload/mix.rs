//! A mix of operations on records of any popularity: the engine of most workloads.

use crate::request::{Length, Popularity, RecordNames, unit};
use crate::workload::{Intent, Workload};
use bytes::Bytes;
use rand_xoshiro::Xoshiro256PlusPlus;
use std::collections::BTreeSet;

/// A mix of operations on records.
pub struct Mix {
    /// The number of records, which grows with each insert.
    pub records: u64,
    /// How keys are named.
    pub names: RecordNames,
    /// How popular each is.
    pub popularity: Box<dyn Popularity>,
    /// How often each operation occurs.
    pub shares: Shares,
    /// The number of records that a scan reads.
    pub scan_length: Length,
    /// The keys of all records in key order, if scans read ranges. Otherwise they read consecutive records.
    pub ordered: Option<BTreeSet<Bytes>>,
    /// The length of a value in bytes.
    pub value_bytes: Length,
}

/// The share of each operation. All shares sum to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Shares {
    /// Reads a record.
    pub read: f64,
    /// Writes a record, as `client.update` says.
    pub update: f64,
    /// Writes a new record.
    pub insert: f64,
    /// Reads consecutive records.
    pub scan: f64,
    /// Reads a record, then writes it.
    pub read_modify_write: f64,
    /// Deletes a record, as `client.update` says.
    pub delete: f64,
}

impl Mix {
    pub(crate) fn reads_and_updates(
        records: u64,
        popularity: Box<dyn Popularity>,
        reads: f64,
        value_bytes: Length,
    ) -> Self {
        Self::reads_updates_and_deletes(records, popularity, (reads, 0.0), value_bytes)
    }

    /// A mix with the shares of reads and of deletes; all other operations are updates. The number of records is fixed.
    pub(crate) fn reads_updates_and_deletes(
        records: u64,
        popularity: Box<dyn Popularity>,
        (reads, deletes): (f64, f64),
        value_bytes: Length,
    ) -> Self {
        Self {
            records,
            names: RecordNames::Plain,
            popularity,
            shares: Shares {
                read: reads,
                update: 1.0 - reads - deletes,
                delete: deletes,
                ..Shares::default()
            },
            scan_length: Length::constant(1),
            ordered: None,
            value_bytes,
        }
    }
}

impl Workload for Mix {
    fn records(&self) -> u64 {
        self.records
    }

    fn preload(&self) -> Vec<Bytes> {
        (0..self.records)
            .map(|record| self.names.key(record))
            .collect()
    }

    /// The record is drawn before the operation, so that mixes which differ only in their shares ask for the same records.
    fn next(&mut self, chance: &mut Xoshiro256PlusPlus) -> Option<Intent> {
        let record = self.popularity.choose(self.records, chance);
        let key = |record| self.names.key(record);
        Some(match self.shares.choose(unit(chance)) {
            Operation::Read => Intent::Read(key(record)),
            Operation::Update => Intent::Update(key(record)),
            Operation::Delete => Intent::Delete(key(record)),
            Operation::ReadModifyWrite => Intent::ReadModifyWrite(key(record)),
            Operation::Scan => {
                let length = self.scan_length.draw(chance);
                match &mut self.ordered {
                    Some(keys) => {
                        keys.extend((keys.len() as u64..self.records).map(key));
                        Intent::Range(
                            keys.range(key(record)..)
                                .take(length as usize)
                                .cloned()
                                .collect(),
                        )
                    }
                    None => Intent::Scan(
                        (record..self.records.min(record + length))
                            .map(key)
                            .collect(),
                    ),
                }
            }
            // The record counts from now on, acknowledged or not, so that requests do not depend on replies.
            Operation::Insert => {
                let new = key(self.records);
                self.records += 1;
                Intent::Insert(new)
            }
        })
    }

    fn value_bytes(&self) -> &Length {
        &self.value_bytes
    }
}

#[derive(Clone, Copy)]
enum Operation {
    Read,
    Update,
    Insert,
    Scan,
    ReadModifyWrite,
    Delete,
}

impl Shares {
    fn choose(&self, point: f64) -> Operation {
        let shares = [
            (self.read, Operation::Read),
            (self.update, Operation::Update),
            (self.insert, Operation::Insert),
            (self.scan, Operation::Scan),
            (self.read_modify_write, Operation::ReadModifyWrite),
            (self.delete, Operation::Delete),
        ];
        let (mut sum, mut last) = (0.0, Operation::Read);
        for (share, operation) in shares.into_iter().filter(|(share, _)| *share > 0.0) {
            sum += share;
            last = operation;
            if point < sum {
                break;
            }
        }
        last
    }
}
