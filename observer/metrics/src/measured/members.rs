//! Figures of membership changes.

use super::MaybeMeasured;
use serde::{Deserialize, Serialize};
use tidemark_stats::rate::Rate;

/// A membership change: how long it took, and how many keys moved.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MemberChange {
    /// The change's name in the plan.
    pub name: String,
    /// `join`, `leave` or `replace`.
    pub kind: String,
    /// The nodes concerned, and why the change was not completed if it was not.
    pub about: String,
    /// When the change was requested, in seconds since the run's epoch.
    pub from_s: f64,
    /// When the change was over, so that all nodes use the new member list for reads and writes.
    pub until_s: f64,
    /// Whether the change was completed.
    pub is_complete: bool,
    /// Number of members before the change.
    pub members: u64,
    /// The share of all copies of keys that moved: they are on a node that had no copy of that key before the change.
    pub moved: MaybeMeasured<Rate>,
    /// The smallest share of copies that the change must move, if keys are spread as evenly as weights and zones allow.
    pub ideal: f64,
    /// Keys that nodes handed over; a key that is sent twice counts twice.
    pub sent_keys: u64,
    /// Size of the keys and values handed over.
    pub sent_bytes: u64,
}

impl MemberChange {
    /// Returns how long the change took, in seconds.
    #[must_use]
    pub fn took_s(&self) -> f64 {
        self.until_s - self.from_s
    }

    /// Returns the share of copies that moved, divided by the smallest share that had to move (`ideal`). `None` if the first is unknown or
    /// the second is 0.
    #[must_use]
    pub fn over_ideal(&self) -> Option<f64> {
        let share = self.moved.known()?.share?;
        (self.ideal > 0.0).then_some(share / self.ideal)
    }
}
