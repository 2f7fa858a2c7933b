//! What clients ask: the seam of workloads. The clients themselves decide when they ask, and which node.

mod clustered;
mod script;
mod uniform;
mod visibility_probe;
mod ycsb;
mod zipf;

pub use script::{Deed, Script, Source, Step};

use crate::plan::Plan;
use crate::request::{Length, MOST_RECORDS};
use bytes::Bytes;
use rand_xoshiro::Xoshiro256PlusPlus;
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use tidemark_node::config::Choice;
use tidemark_proto::registry::{Entry, OptionError, Options, find};
use tidemark_proto::span::Span;

/// Chooses what clients ask.
pub trait Workload: Send {
    /// The number of keys written before the load begins.
    fn records(&self) -> u64 {
        0
    }

    /// The keys written before the load begins.
    fn preload(&self) -> Vec<Bytes> {
        Vec::new()
    }

    /// What the next arrival asks; `None` if there are no arrivals, but a script.
    fn next(&mut self, chance: &mut Xoshiro256PlusPlus) -> Option<Intent>;

    /// The script that replaces arrivals.
    fn script(&self) -> Option<&Script> {
        None
    }

    /// How long an arrival begins before the operation that it measures.
    fn lead(&self) -> Duration {
        Duration::ZERO
    }

    /// The options that must be shorter than the run.
    fn times(&self) -> Vec<(&'static str, Span)> {
        Vec::new()
    }

    /// The length of written values in bytes. A value is longer if the name of its operation needs more space.
    fn value_bytes(&self) -> &Length;
}

/// What an arrival asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Intent {
    /// Read a key.
    Read(Bytes),
    /// Write a key, as `client.update` says.
    Update(Bytes),
    /// Delete a key, as `client.update` says.
    Delete(Bytes),
    /// Read a key, then write it with the context of the read.
    ReadModifyWrite(Bytes),
    /// Write a new key.
    Insert(Bytes),
    /// Read several keys at once, each separately.
    Scan(Vec<Bytes>),
    /// Read keys that are neighbours in key order, with one scan.
    Range(Vec<Bytes>),
    /// Write a new key, write it again after the lead, and once that is acknowledged, wait and read it.
    Probe {
        /// The key.
        key: Bytes,
        /// How long to wait.
        wait: Duration,
    },
}

/// Builds a workload from its options.
pub type Build = fn(&Options) -> Result<Box<dyn Workload>, OptionError>;

/// Every workload.
pub const ENTRIES: &[Entry<Build>] = &[
    uniform::ENTRY,
    zipf::ENTRY,
    clustered::ENTRY,
    ycsb::ENTRY,
    visibility_probe::ENTRY,
    script::ENTRY,
];

/// Builds the workload of a plan.
pub fn build(plan: &Plan) -> Result<Box<dyn Workload>, OptionError> {
    let entry = find("workload", ENTRIES, &plan.workload.kind)
        .map_err(|error| OptionError::of("kind", error.to_string()))?;
    (entry.build)(&plan.workload.options)
}

/// The settings in a workload's file that are ignored, one sentence each.
#[must_use]
pub fn unhonoured(workload: &Choice) -> Vec<&str> {
    let listed = workload.options.get("unhonoured").and_then(Value::as_array);
    listed
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect()
}

/// Resolves the path of a workload's file relative to the plan's folder.
pub fn place_file(plan: &Path, table: &mut toml::Table) {
    let workload = table
        .get_mut("workload")
        .and_then(toml::Value::as_table_mut);
    if let Some(toml::Value::String(file)) = workload.and_then(|workload| workload.get_mut("file"))
    {
        *file = plan.with_file_name(&*file).to_string_lossy().into_owned();
    }
}

fn check_records(name: &str, records: u64) -> Result<(), OptionError> {
    if (1..=MOST_RECORDS).contains(&records) {
        return Ok(());
    }
    let reason = format!("{name} is {records}, but must be from 1 to {MOST_RECORDS}");
    Err(OptionError::of(name, reason))
}

fn check_share(name: &str, share: f64) -> Result<(), OptionError> {
    if (0.0..=1.0).contains(&share) {
        return Ok(());
    }
    let reason = format!("{name} is {share}, but a share is from 0 to 1");
    Err(OptionError::of(name, reason))
}
