//! Operations over time, in bins that a browser can add up: the data of the plots that you can hover over and zoom into.

mod running;

pub use running::RunningTimeline;

use bytes::Bytes;
use serde::{Serialize, Serializer};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::time::Duration;
use tidemark_core::event::Operation;
use tidemark_core::id::OperationId;
use tidemark_history::{HistoryError, Key, OperationReader};
use tidemark_metrics::metric::MOST_KEPT;

/// The script that draws a [`Timeline`].
pub const SCRIPT: &str = include_str!("timeline.js");

/// Bins of equal width, by their number from the run's epoch on.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Timeline {
    width_s: f64,
    all: BTreeMap<u64, Bin>,
    /// The bins of some keys, those with the most stale reads first.
    keys: Vec<(String, BTreeMap<u64, Bin>)>,
    /// Whether it ends early, because `stale.csv` was full.
    #[serde(skip)]
    pub(crate) is_cut: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Bin {
    operations: u64,
    served: u64,
    /// Successful reads, and how many of them were stale or returned siblings.
    reads: u64,
    stale: u64,
    siblings: u64,
    /// The sum and the maximum of the latencies of served operations, in microseconds. Unlike percentiles, they can be joined.
    sum_us: u64,
    most_us: u64,
}

impl Timeline {
    /// Starts without operations.
    #[must_use]
    pub fn new(width: Duration) -> Self {
        Self {
            width_s: width.as_secs_f64(),
            ..Self::default()
        }
    }

    /// The timeline of a run that lasted for `length`, from its `ops.csv` and `stale.csv`. An operation counts when it began.
    pub fn read(
        operations: impl Read,
        stale: impl Read,
        length: Duration,
    ) -> Result<Self, HistoryError> {
        let mut table = OperationReader::new(operations)?;
        let rows = std::iter::from_fn(|| table.next().transpose());
        let readable = rows.filter_map(|row| row.map(|row| Some(row.ok()?.1)).transpose());
        Self::of(readable, stale, length)
    }

    /// Like [`Self::read`], from the operations themselves.
    #[doc(hidden)]
    pub fn of<E>(
        mut operations: impl Iterator<Item = Result<Operation, E>>,
        stale: impl Read,
        length: Duration,
    ) -> Result<Self, E> {
        let (mut reads, mut counts) = (BTreeSet::new(), BTreeMap::<String, u64>::new());
        for row in csv::Reader::from_reader(stale)
            .records()
            .map_while(Result::ok)
        {
            reads.extend(row[0].parse::<OperationId>());
            let key = Key::parse(row.get(1).unwrap_or_default());
            *counts.entry(name(&key.unwrap_or_default())).or_default() += 1;
        }
        let mut stalest: Vec<_> = counts.into_iter().collect();
        stalest.sort_by_key(|(_, count)| Reverse(*count));
        let mut timeline = Self::lasting(length);
        let keys = stalest.into_iter().take(MOST_KEYS);
        timeline
            .keys
            .extend(keys.map(|(key, _)| (key, BTreeMap::new())));
        let mut places: BTreeMap<String, usize> = timeline
            .keys
            .iter()
            .map(|it| it.0.clone())
            .zip(0..)
            .collect();
        timeline.is_cut = reads.len() >= MOST_KEPT;
        while let Some(operation) = operations.next().transpose()?
            && !(timeline.is_cut && reads.is_empty())
        {
            if !operation.purpose.is_measured() {
                continue;
            }
            let (is_stale, name) = (reads.remove(&operation.id), name(&operation.key));
            timeline.count(operation.invoked, &operation, is_stale);
            if places.len() < MOST_KEYS && !places.contains_key(&name) {
                places.insert(name.clone(), places.len());
                timeline.keys.push((name.clone(), BTreeMap::new()));
            }
            if let Some(index) = places.get(&name) {
                let bin = timeline.number(operation.invoked);
                timeline.keys[*index]
                    .1
                    .entry(bin)
                    .or_default()
                    .add(&operation, is_stale);
            }
        }
        Ok(timeline.shortened())
    }

    fn lasting(length: Duration) -> Self {
        Self::new((length / BINS).max(Duration::from_micros(1)))
    }

    /// Keeps only as many keys as a report has room for.
    fn shortened(mut self) -> Self {
        let mut bins = 0;
        self.keys.retain(|(_, own)| {
            bins += own.len();
            bins <= MOST_BINS_OF_KEYS
        });
        self
    }

    /// Counts an operation at a time.
    #[doc(hidden)]
    pub fn count(&mut self, at: Duration, operation: &Operation, is_stale: bool) {
        let bin = self.number(at);
        self.all.entry(bin).or_default().add(operation, is_stale);
    }

    /// Drops the bins before a time.
    pub fn forget(&mut self, before: Duration) {
        self.all = self.all.split_off(&self.number(before));
    }

    /// The keys that have bins of their own.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().map(|(key, _)| key.as_str())
    }

    /// Whether it has no operations.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    fn number(&self, at: Duration) -> u64 {
        (at.as_secs_f64() / self.width_s) as u64
    }
}

impl Bin {
    fn add(&mut self, operation: &Operation, is_stale: bool) {
        self.operations += 1;
        if operation.is_served() {
            let latency = operation
                .returned
                .saturating_sub(operation.intended)
                .as_micros() as u64;
            self.served += 1;
            self.sum_us += latency;
            self.most_us = self.most_us.max(latency);
        }
        if operation.is_replica_read() {
            self.reads += 1;
            self.stale += u64::from(is_stale);
            self.siblings += u64::from(operation.versions.len() > 1);
        }
    }
}

/// An array, in the order of the fields.
impl Serialize for Bin {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        [
            self.operations,
            self.served,
            self.reads,
            self.stale,
            self.siblings,
            self.sum_us,
            self.most_us,
        ]
        .serialize(serializer)
    }
}

fn name(key: &Bytes) -> String {
    Key(key).to_string()
}

const BINS: u32 = 600;
const MOST_KEYS: usize = 200;
/// Each takes about 35 bytes of the report.
const MOST_BINS_OF_KEYS: usize = 40_000;
