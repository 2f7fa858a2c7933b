//! Figures of the session guarantees.

use serde::{Deserialize, Serialize};
use tidemark_stats::rate::{DistributionSummary, Rate};

/// How often one session guarantee was broken.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GuaranteeFigures {
    /// The guarantee's name, such as `read_your_writes` or `monotonic_reads`. It has the suffix `_single_value` if reads were judged as
    /// if the store kept only one value per key.
    pub name: String,
    /// Reads that broke the guarantee, among the reads that could have.
    pub broken: Rate,
    /// How long the session had known the missing write, for each read that broke the guarantee.
    pub t_ms: Option<DistributionSummary>,
    /// How many writes were missing, for each read that broke the guarantee.
    pub k: Option<DistributionSummary>,
    /// Sessions with a read that could have broken the guarantee.
    pub sessions: u64,
    /// Sessions with a read that broke the guarantee.
    pub sessions_broken: u64,
    /// The sessions with the most reads that broke the guarantee, at most three.
    pub worst: Vec<SessionShare>,
    /// The first reads that broke the guarantee, at most five.
    pub witnesses: Vec<String>,
}

/// How many of one session's reads broke a guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionShare {
    /// The client, or the node if operations were issued by hand.
    pub session: String,
    /// Reads that broke the guarantee.
    pub broken: u64,
    /// Reads that could have broken the guarantee.
    pub of: u64,
}
