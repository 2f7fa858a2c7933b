//! How far keys were from linearizable.

use serde::{Deserialize, Serialize};
use tidemark_stats::rate::{DistributionSummary, Rate};

/// Atomicity scores: Γ of values, Δ and k of keys. A key has scores if no read returned siblings or an unexplained value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Atomicity {
    /// Keys that have scores.
    pub keys: u64,
    /// Keys that are linearizable.
    pub linearizable: u64,
    /// Keys for which every read returned one of the two latest values: k is 1 or 2.
    pub two_atomic: u64,
    /// The share of values whose Γ is positive. A Γ within the error of the clients' clocks counts as 0.
    pub positive: Rate,
    /// The distribution of Γ over the values whose Γ is positive: how far operations must be stretched in time to make them linearizable.
    pub gamma_ms: Option<DistributionSummary>,
    /// The distribution of Δ over the keys: how much earlier reads would have to start for the key to be linearizable.
    pub delta_ms: Option<DistributionSummary>,
    /// The distribution of k over the keys: every read returned one of the k latest values. For some keys, k is a lower bound.
    pub k: Option<DistributionSummary>,
    /// Keys for which only a lower bound of k is known.
    pub k_at_least: u64,
    /// Names the value with the greatest Γ, in the form `of <write> of <key>`.
    pub worst: Option<String>,
    /// Keys without scores because a read returned siblings.
    pub with_siblings: u64,
    /// Keys without scores because no write explains what a read returned. They are not linearizable.
    pub unexplained: u64,
    /// The number of values whose Γ is only a lower bound, because they were forgotten before all overlapping operations had returned.
    pub at_least: u64,
    /// Reads that returned a value too old to be remembered. The scores do not include them.
    pub late: u64,
}

impl Atomicity {
    /// Returns the share of linearizable keys among the keys for which this is known.
    #[must_use]
    pub fn linearizable_share(&self) -> Option<f64> {
        let known = self.keys + self.unexplained;
        (known > 0).then(|| self.linearizable as f64 / known as f64)
    }

    /// Returns the share of keys with k = 1 or k = 2, among the keys that have scores.
    #[must_use]
    pub fn two_atomic_share(&self) -> Option<f64> {
        (self.keys > 0).then(|| self.two_atomic as f64 / self.keys as f64)
    }
}
