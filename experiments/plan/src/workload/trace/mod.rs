//! Replays recorded operations. The memory that it takes grows with the keys of a trace, and not with its rows.

mod layout;
mod options;
mod reader;
mod scan;

pub use layout::{ManualRequest, TraceRow};
pub use scan::TraceScan;

use super::{Build, PlannedOperation, Workload};
use crate::request::LengthDistribution;
use options::{TraceOptions, TraceSummary};
use rand_xoshiro::Xoshiro256PlusPlus;
use reader::TraceReader;
use scan::{SECOND_NS, scan};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;
use tidemark_core::registry::{Entry, OptionError, Options, parse, schema};
use tidemark_core::span::Span;

pub(super) const ENTRY: Entry<Build> = Entry {
    name: "trace",
    about: "replays a table of operations, one of Twitter's cache traces, or a run's ops.csv",
    promises: &[],
    resolve,
    schema: schema::<TraceOptions>,
    // It opens no file, so that a result opens without its trace.
    build: |options| {
        let options: TraceOptions = parse(options)?;
        Ok(Box::new(Trace {
            found: options.found.clone().unwrap_or_default(),
            options,
        }))
    },
};

#[derive(Clone)]
pub struct Trace {
    options: TraceOptions,
    found: TraceSummary,
}

/// A row, with its time in the run and the index of its client, if it names one.
pub struct TraceOperation {
    pub at: Duration,
    pub client: Option<usize>,
    pub row: TraceRow,
}

impl Trace {
    #[must_use]
    pub fn summary(&self) -> &TraceSummary {
        &self.found
    }

    /// Its keys. Fails if the file has changed since the plan was read.
    pub fn scan(&self) -> anyhow::Result<Arc<TraceScan>> {
        scan(&self.options).map_err(anyhow::Error::msg)
    }

    /// When its last operation begins at the latest, in a plan that is not scaled.
    pub(crate) fn end(&self, warmup: Duration, time_scale: f64) -> Duration {
        self.time_of(
            self.found.last_ns + i64::from(self.found.is_spread) * (SECOND_NS - 1),
            (Span(warmup).scaled(time_scale).0, time_scale),
        )
        .div_f64(time_scale.max(1e-9))
    }

    /// Its operations in order of time. A thread reads ahead, so that a real run does not wait for the disk.
    ///
    /// # Panics
    /// The iterator does if the file can no longer be read.
    #[expect(
        clippy::disallowed_methods,
        reason = "the order of the rows does not depend on the thread"
    )]
    pub fn replay(
        &self,
        warmup: Duration,
        time_scale: f64,
    ) -> impl Iterator<Item = TraceOperation> + Send + use<> {
        let (trace, (sender, receiver)) = (self.clone(), sync_channel(4));
        std::thread::spawn(move || {
            let ended = trace.read((warmup, time_scale), &mut |batch| {
                sender.send(Ok(batch)).is_ok()
            });
            _ = sender.send(ended.map(|()| Vec::new()));
        });
        receiver.into_iter().flat_map(|batch| {
            batch.unwrap_or_else(|reason| panic!("the trace changed during the run: {reason}"))
        })
    }

    /// Hands on batches for as long as `take` wants them. A row waits until no earlier one can follow.
    fn read(
        &self,
        pace: (Duration, f64),
        take: &mut dyn FnMut(Vec<TraceOperation>) -> bool,
    ) -> Result<(), String> {
        let (mut reader, mut waiting) = (
            TraceReader::open(&self.options)?,
            BTreeMap::<i64, Vec<TraceRow>>::new(),
        );
        let (mut clients, mut batch, mut reached) = (BTreeMap::new(), Vec::new(), i64::MIN);
        while reached < i64::MAX {
            match reader.next()? {
                Some(row) if row.is_preload => {}
                Some(row) => {
                    reached = reached.max(row.time_ns.saturating_sub(self.found.disorder_ns));
                    waiting.entry(row.time_ns).or_default().push(row);
                }
                None => reached = i64::MAX,
            }
            while let Some(rows) = waiting
                .first_entry()
                .filter(|it| *it.key() < reached)
                .map(|it| it.remove())
            {
                let gap = i64::from(self.found.is_spread) * SECOND_NS / rows.len() as i64;
                for (mut row, index) in rows.into_iter().zip(0..) {
                    let next = clients.len();
                    let client = row.client.take().map(|name| match name.parse::<usize>() {
                        Ok(number @ 1..) if self.found.is_history => number - 1,
                        _ => *clients.entry(name).or_insert(next),
                    });
                    batch.push(TraceOperation {
                        at: self.time_of(row.time_ns + index * gap, pace),
                        client,
                        row,
                    });
                }
            }
            if (batch.len() >= BATCH || reached == i64::MAX) && !take(std::mem::take(&mut batch)) {
                break;
            }
        }
        Ok(())
    }

    /// A trace begins when the warm-up ends. The operations of a run keep their times, so that they meet the same faults.
    fn time_of(&self, ns: i64, (warmup, time_scale): (Duration, f64)) -> Duration {
        let (origin, scale) = match self.found.is_history {
            true => (self.found.first_ns.min(warmup.as_nanos() as i64), 1.0),
            false => (self.found.first_ns, time_scale),
        };
        warmup + Duration::from_nanos(((ns - origin) as f64 * scale / self.options.speed) as u64)
    }
}

impl Workload for Trace {
    fn records(&self) -> u64 {
        self.found.initial_keys
    }

    fn next(&mut self, _: &mut Xoshiro256PlusPlus) -> Option<PlannedOperation> {
        None
    }

    fn trace(&self) -> Option<&Self> {
        Some(self)
    }

    fn value_bytes(&self) -> &LengthDistribution {
        &self.options.value_bytes
    }
}

fn resolve(options: &Options) -> Result<Options, OptionError> {
    let mut options: TraceOptions = parse(options)?;
    let roles = layout::COLUMNS.map(|it| it.0);
    if let Some(role) = options
        .columns
        .keys()
        .find(|it| !roles.contains(&it.as_str()))
    {
        return Err(OptionError::of(
            "columns",
            format!("columns has {role:?}; choose among: {}", roles.join(", ")),
        ));
    }
    if let Some(kind) = options
        .operations
        .values()
        .find(|it| !["get", "put", "delete"].contains(&it.as_str()))
    {
        return Err(OptionError::of(
            "operations",
            format!("operations has the value {kind:?}; choose get, put or delete"),
        ));
    }
    // `results/latest` will soon mean the replay itself.
    if let Ok(path) = std::fs::canonicalize(&options.file) {
        options.file = path.display().to_string();
    }
    options.found = Some(
        scan(&options)
            .map_err(|reason| OptionError::of("file", reason))?
            .summary
            .clone(),
    );
    serde_json::to_value(options)
        .and_then(serde_json::from_value)
        .map_err(|error| OptionError::new(error.to_string()))
}

const BATCH: usize = 1_024;
