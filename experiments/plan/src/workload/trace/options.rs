//! What a plan says about a trace, and what a first pass finds in it.

use crate::request::LengthDistribution;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::{Display, Formatter};
use tidemark_stats::words::{count, counted};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TraceOptions {
    /// A table with time, operation and key, one of Twitter's cache traces, or a run's `ops.csv`; relative to the plan's folder.
    pub(super) file: String,
    /// How many times faster than it was recorded the trace runs.
    #[serde(default = "one")]
    #[schemars(range(min = 1e-6, max = 1e9))]
    pub(super) speed: f64,
    /// The share of the keys to keep, each with all its operations. Every seed keeps the same keys.
    #[serde(default = "one")]
    #[schemars(extend("exclusiveMinimum" = 0, "maximum" = 1))]
    pub(super) sample: f64,
    /// How many rows to read; by default all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) rows: Option<u64>,
    /// Whether rows of the same whole second are spread evenly over it; by default only in Twitter's traces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) spread: Option<bool>,
    /// Whether a bad row or an unknown operation is left out and counted, instead of being an error.
    #[serde(default)]
    pub(super) skip_bad_rows: bool,
    /// The file's own names for time, operation, key, size or client, like `{ key = "lbn" }`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) columns: BTreeMap<String, String>,
    /// The file's own words for get, put or delete, like `{ lookup = "get" }`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) operations: BTreeMap<String, String>,
    /// Length of a value in bytes, where the trace has no size.
    #[serde(default = "default_value_bytes")]
    pub(super) value_bytes: LengthDistribution,
    /// Filled in automatically with the file's hash and counts. A result repeats only while its file has this hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<BTreeMap<String, serde_json::Value>>")]
    pub(super) found: Option<TraceSummary>,
}

/// What the first pass over a trace has found. It is stored in the resolved plan.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TraceSummary {
    pub(super) file: String,
    pub(super) sha256: String,
    pub(super) gets: u64,
    pub(super) puts: u64,
    pub(crate) deletes: u64,
    /// The number of puts that stand for a conditional write, an increment or the like.
    pub(super) simplified: u64,
    pub(crate) keys: u64,
    /// The sum of the value sizes at each key's first use; `None` if the trace has no column of sizes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bytes: Option<u64>,
    /// The number of keys that must exist before the trace begins.
    pub(super) initial_keys: u64,
    /// The number of rows that `sample` leaves out.
    pub(super) not_sampled: u64,
    pub(super) bad_rows: u64,
    /// The line number and the error of the first bad row.
    pub(super) first_bad_row: String,
    pub(crate) longest_key: u64,
    pub(crate) longest_value: u64,
    pub(super) first_ns: i64,
    pub(super) last_ns: i64,
    /// The largest time by which a row is earlier than a row above it.
    pub(super) disorder_ns: i64,
    /// True if the rows of each whole second are spread evenly over that second.
    pub(super) is_spread: bool,
    /// True if the trace is the `ops.csv` of a run, so that its times count from the start of that run.
    pub(super) is_history: bool,
}

impl TraceSummary {
    pub(crate) fn operations(&self) -> u64 {
        self.gets + self.puts + self.deletes
    }
}

impl Display for TraceSummary {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let [gets, puts, deletes, keys] = [
            (self.gets, "gets"),
            (self.puts, "puts"),
            (self.deletes, "deletes"),
            (self.keys, "keys"),
        ]
        .map(|(number, noun)| counted(number, noun));
        let name = self.file.rsplit('/').next().unwrap_or_default();
        write!(
            f,
            "The trace {name} (SHA-256 {}) gives {gets}, {puts} and {deletes} of {keys}.",
            self.sha256
        )?;
        let others = [
            (self.initial_keys, "Keys that exist at the start"),
            (self.simplified, "Other writes, replayed as puts"),
            (self.not_sampled, "Rows outside the sample"),
            (self.bad_rows, "Bad rows, left out"),
        ];
        for (number, what) in others.into_iter().filter(|(number, _)| *number > 0) {
            write!(f, " {what}: {}.", count(number))?;
        }
        if self.bytes.is_none() {
            write!(
                f,
                " It has no column “size”, so value_bytes applies; workload.columns.size names another."
            )?;
        }
        match self.bad_rows {
            0 => Ok(()),
            _ => write!(f, " The first bad row is on line {}.", self.first_bad_row),
        }
    }
}

fn one() -> f64 {
    1.0
}

fn default_value_bytes() -> LengthDistribution {
    LengthDistribution::constant(100)
}
