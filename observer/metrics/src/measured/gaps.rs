//! Events that are missing from a run's history.

use serde::{Deserialize, Serialize};

/// The gaps in the events of one source: a node, the proxy, the runner, or the observer itself while it was down.
/// Times are seconds since the run's epoch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GapFigures {
    /// The source whose events are missing: `n3~1`, `netfuzz` or `runner`; a file if some of its rows are unreadable;
    /// `observer` if it was down; `n3` if the node was killed, perhaps with unreported events.
    pub source: String,
    /// Number of gaps.
    pub times: u64,
    /// When the first gap began.
    pub from_s: f64,
    /// When the last gap ended.
    pub until_s: f64,
    /// Number of events known to be missing.
    pub missing: u64,
}
