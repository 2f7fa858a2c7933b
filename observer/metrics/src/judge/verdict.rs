//! What the judge says about reads and writes.

use std::time::Duration;
use tidemark_core::id::OperationId;

/// The verdict on a read's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No write of the key was complete when the read started, so it could not have been stale.
    NothingWritten,
    /// It was not judged, because the history lacks what the verdict depends on: for example, it returned a version whose write is
    /// unknown.
    Unmatched,
    /// It could have been stale.
    Judged(Judgement),
}

/// Whether a read was stale, and by how much.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Judgement {
    /// The newest write of the key that was complete when the read started.
    pub newest: OperationId,
    /// How long that write had been complete.
    pub age: Duration,
    /// Whether a write of the key overlapped the read, so that it may or may not be in the answer.
    pub concurrent: bool,
    /// Staleness in the view that fits the store; `None` if the read was fresh.
    pub staleness: Option<Staleness>,
    /// Staleness in the single-value view; `None` if the read was fresh.
    pub single_value: Option<Staleness>,
    /// Staleness in the multi-value view; `None` if the read was fresh, or if the store keeps one value.
    pub multi_value: Option<Staleness>,
    /// Whether it returned something that an earlier delete had removed. `None` if there was no delete of which that is known.
    pub resurrected: Option<bool>,
    /// Whether it lacks something that an earlier read had returned and that nothing has superseded or may have deleted. `None`
    /// if there was no earlier read.
    pub gone: Option<bool>,
    /// Whether it returned a write that failed or may have failed. `None` if no such write had ended when the read started.
    pub unacknowledged: Option<bool>,
    /// Whether it may be even staler, because something it depends on is beyond the horizon.
    pub is_at_least: bool,
}

/// How stale a read was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Staleness {
    /// How long the first write that it missed had been complete.
    pub t: Duration,
    /// The number of complete writes that it missed.
    pub k: u64,
}

/// An acknowledged write that is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostWrite {
    /// The write.
    pub write: OperationId,
    /// When it began.
    pub begun: Duration,
    /// Whether a write that had not seen it took its place.
    pub overwritten: bool,
}
