//! Which of two operations was over when the other began.

use std::collections::VecDeque;
use std::time::Duration;
use tidemark_core::event::Operation;
use tidemark_core::id::OperationId;
use tidemark_stats::packed::PackedDuration;

/// The start or the end of an operation. The ID is included because it orders the operations of one client at equal times.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment {
    pub(crate) at: Duration,
    pub(crate) operation: OperationId,
}

impl Moment {
    /// A moment after the whole run.
    pub(super) const NEVER: Self = Self::new(Duration::MAX, OperationId::NONE);

    pub(crate) const fn new(at: Duration, operation: OperationId) -> Self {
        Self { at, operation }
    }

    pub(crate) fn start_of(operation: &Operation) -> Self {
        Self::new(operation.invoked, operation.id)
    }

    pub(crate) fn end_of(operation: &Operation) -> Self {
        Self::new(operation.returned, operation.id)
    }
}

/// A [`Moment`] in less memory, for values that are stored with every write.
#[derive(Clone, Copy)]
pub(super) struct PackedMoment {
    at: PackedDuration,
    operation: OperationId,
}

impl PackedMoment {
    pub(super) fn of(moment: Moment) -> Self {
        Self {
            at: PackedDuration::of(moment.at),
            operation: moment.operation,
        }
    }

    pub(super) fn unpacked(self) -> Moment {
        Moment::new(self.at.time(), self.operation)
    }
}

/// When a write was acknowledged, and its index among the writes of its key.
pub(super) struct Completion {
    pub(super) at: Duration,
    pub(super) index: u32,
}

/// True if one operation had finished when another began. At equal times, only operations of the same client are ordered.
#[inline]
pub(crate) fn precedes(finished: Moment, begun: Moment) -> bool {
    if finished.at != begun.at {
        return finished.at < begun.at;
    }
    finished.operation.issuer() == begun.operation.issuer()
        && finished.operation.sequence() < begun.operation.sequence()
}

/// Counts the writes that were acknowledged at or before `time`. `finishes` must be sorted by time.
pub(super) fn finished_until(finishes: &VecDeque<Completion>, time: Duration) -> usize {
    // This is nearly always all but the last few, so look at those first, in steps that double.
    let is_later = |index: usize| finishes[index].at > time;
    let mut until = finishes.len();
    let mut step = 1;
    while step <= until && is_later(until - step) {
        until -= step;
        step *= 2;
    }

    // The boundary lies within the last step, where a binary search finds it.
    let mut from = until.saturating_sub(step);
    while from < until {
        let middle = from.midpoint(until);
        if is_later(middle) {
            until = middle;
        } else {
            from = middle + 1;
        }
    }
    until
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a read is judged by later writes, or not by all complete ones.
    #[test]
    fn as_many_have_finished_as_finish_no_later() {
        let finishes: VecDeque<_> = [1, 2, 2, 5, 5, 5, 9, 10, 11, 30]
            .map(|at| Completion {
                at: Duration::from_millis(at),
                index: 0,
            })
            .into();
        for at in 0..32 {
            let at = Duration::from_millis(at);
            let expected = finishes.iter().filter(|finish| finish.at <= at).count();
            assert_eq!(finished_until(&finishes, at), expected, "{at:?}");
        }
    }
}
