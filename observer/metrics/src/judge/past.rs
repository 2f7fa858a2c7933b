//! What is left of a key's forgotten writes: enough for every read that supersedes all of them, or none.

use super::order::{Moment, precedes};
use std::cmp::Ordering;
use std::time::Duration;
use tidemark_stats::packed::PackedDuration;
use tidemark_stats::ranges::Ranges;

/// The forgotten writes of a key. They began before all remembered writes but the kept ones.
#[derive(Default)]
pub(super) struct ForgottenWrites {
    /// The first write that has never been considered for forgetting.
    pub(super) base: u32,
    /// The forgotten writes that no read can miss: deletes, deleted writes, and unacknowledged ones that no read returned.
    pub(super) idle: Ranges,
    /// The acknowledged ones, including deletes.
    pub(super) complete: MissedWrites,
    /// The acknowledged puts that were not deleted.
    pub(super) lasting: MissedWrites,
    /// The last finish of an acknowledged one.
    pub(super) last: Option<Moment>,
    /// The last beginning of one that was not acknowledged.
    pub(super) unfinished: Option<PackedDuration>,
    /// Whether writes of several sessions finished at that time.
    is_tied: bool,
    /// When a read first returned one that is not idle.
    pub(super) seen: Option<Duration>,
    /// Whether a read has returned a forgotten write, so that it is unknown what it saw.
    pub(super) is_asked_for: bool,
    /// Everything that forgotten deletes may have deleted.
    pub(super) deleted: Ranges,
    /// What acknowledged deletes have certainly deleted.
    pub(super) surely_deleted: Option<Ranges>,
}

/// Writes that a read misses together.
#[derive(Clone, Copy, Default)]
pub(super) struct MissedWrites {
    pub(super) count: u64,
    /// The first of their finishes.
    pub(super) first: Option<Duration>,
}

impl MissedWrites {
    pub(super) fn add(&mut self, finish: Duration) {
        self.count += 1;
        self.first = Some(self.first.map_or(finish, |first| first.min(finish)));
    }
}

/// How much of the past some versions do not supersede.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UncoveredPast {
    Nothing,
    Everything,
    /// Some of it, but nobody can tell how much.
    Part,
}

impl ForgottenWrites {
    /// Adds an acknowledged write.
    pub(super) fn complete(&mut self, finish: Moment) {
        self.complete.add(finish.0);
        let last = self.last.unwrap_or(finish);
        self.is_tied = match finish.0.cmp(&last.0) {
            Ordering::Less => self.is_tied,
            Ordering::Equal => self.is_tied || finish.1.issuer() != last.1.issuer(),
            Ordering::Greater => false,
        };
        self.last = Some(last.max(finish));
    }

    /// Whether every acknowledged write was complete before a read began.
    pub(super) fn is_before(&self, read: Moment) -> bool {
        self.last.is_none_or(|last| match self.is_tied {
            true => last.0 < read.0,
            false => precedes(last, read),
        })
    }

    /// How much of the past is not in `covered`. `kept` are old writes that are still remembered.
    pub(super) fn gap(&self, covered: &Ranges, kept: impl Iterator<Item = u32>) -> UncoveredPast {
        let inside = u64::from(covered.count_below(self.base));
        let outside = u64::from(self.base) - inside;
        if outside == 0 {
            return UncoveredPast::Nothing;
        }
        let (mut kept_inside, mut kept_outside) = (0, 0);
        for index in kept {
            match covered.contains(index) {
                true => kept_inside += 1,
                false => kept_outside += 1,
            }
        }
        if outside == kept_outside {
            return UncoveredPast::Nothing;
        }
        let idle_inside = self.idle.common(covered);
        let idle_outside = u64::from(self.idle.count_below(self.base)) - idle_inside;
        if outside == kept_outside + idle_outside {
            UncoveredPast::Nothing
        } else if inside == kept_inside + idle_inside {
            UncoveredPast::Everything
        } else {
            UncoveredPast::Part
        }
    }
}
