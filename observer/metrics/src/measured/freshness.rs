//! How likely a read is fresh, by the age of the write before it: measured from reads, and again from arrivals at replicas.

use super::MaybeMeasured;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tidemark_stats::rate::{AgeBin, DistributionSummary, Rate};

/// The probability that a read is fresh, as a function of its *age*. The age is the time from the end of the key's newest complete write to
/// the start of the read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Freshness {
    /// The curve by age, youngest first; bins without reads are left out.
    pub curve: Vec<AgeBin>,
    /// The share of fresh reads among those that began less than `ZERO_AGE_MS` after the newest write had completed.
    pub at_zero: Rate,
    /// For each age, the share of fresh reads among those at about that age: from 0.8 to 1.25 times it.
    #[serde(default)]
    pub fresh_at: BTreeMap<String, Rate>,
    /// For each age, the share of fresh reads among those at that age or a greater one.
    #[serde(default)]
    pub fresh_after: BTreeMap<String, Rate>,
    /// How long after a write a read must start to be fresh with a probability of at least `p`, for p = 0.5, 0.9, 0.99 and 0.999.
    pub t_visibility: Vec<TVisibility>,
    /// A second estimate of freshness, computed from when writes and reads arrived at replicas.
    pub arrivals: MaybeMeasured<Arrivals>,
}

/// How long after a write has completed a read must start to be fresh with probability `p`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TVisibility {
    /// The probability that a read is fresh.
    pub p: f64,
    /// The time after a write from which reads are fresh with probability `p`, estimated from what reads returned.
    pub from_reads_ms: MaybeMeasured<f64>,
    /// The time after a write from which reads are fresh with probability `p`, estimated from when writes and reads arrived at replicas.
    pub from_arrivals_ms: MaybeMeasured<f64>,
    /// The 95% confidence interval of `from_arrivals_ms`, by order statistics; `None` if it has no upper end.
    #[serde(default)]
    pub from_arrivals_interval_ms: Option<(f64, f64)>,
}

/// t*: how long after a write completes a read must start to be fresh, according to when both arrived at replicas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Arrivals {
    /// The number of pairs of a write and the first read of its key after it.
    pub pairs: u64,
    /// The number of write–read pairs in which the write never reached any replica that answered the read.
    pub never: u64,
    /// The number of pairs of a write and the first read after it that are left out. For these, it is unknown when the write or the
    /// read reached the replicas that answered. For example, a replica was killed before it could report the arrival.
    pub unmatched: u64,
    /// The share of writes whose next read would have been fresh even if it had started right after the write completed.
    pub at_zero: Rate,
    /// For each of several times after a write, the probability that a read which starts then is fresh. It is estimated from when writes
    /// and reads arrived at replicas.
    #[serde(default)]
    pub fresh_at: BTreeMap<String, Rate>,
    /// The distribution of t* in milliseconds: how long after a write its next read would have had to start to be fresh. Writes that never
    /// reached a replica that answered the read are left out.
    pub t_star_ms: DistributionSummary,
    /// The quantiles 0, 1/1000, …, 1 of t* in milliseconds: how long after a write a read must start to be fresh. The list ends early if
    /// some writes never arrived.
    #[serde(default)]
    pub quantiles_ms: Vec<f64>,
    /// Points (t in ms, probability that a read is fresh if it starts t after a write), at the edges of the freshness curve's bins.
    pub curve: Vec<(f64, f64)>,
}

/// A read that begins less than this many milliseconds after a write counts as beginning right after it.
pub const ZERO_AGE_MS: f64 = 0.1;
