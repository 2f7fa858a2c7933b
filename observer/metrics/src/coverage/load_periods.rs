//! When the load was running, and so whether it met a real part of each lasting fault.
//!
//! A few requests at the very start of a fault hardly show in any figure. So a lasting fault tests a figure only if requests of the
//! figure's kind kept coming for a quarter of the fault, or for a whole second.

use std::ops::Range;
use std::time::Duration;
use tidemark_core::event::{FaultSpan, Operation, OperationKind};
use tidemark_verdict::Chance;

/// The periods in which the measured load sent each class of requests.
#[derive(Default)]
pub(super) struct LoadPeriods {
    /// True if a request also counts for the time in which it was open. A client that waits in a closed loop is still part of the load.
    counts_waiting: bool,
    /// Indexed by [`RequestClass`]. The periods are sorted, and separated by pauses.
    periods: [Vec<Range<Duration>>; RequestClass::ALL.len()],
}

/// The requests that must meet a fault, so that it tests a certain kind of chance.
#[derive(Clone, Copy)]
pub(super) enum RequestClass {
    Any,
    Reads,
    /// Puts and deletes.
    Writes,
    Deletes,
    MultiKey,
    MultiKeyReads,
    MultiKeyWrites,
}

impl LoadPeriods {
    pub(super) fn new(is_closed_loop: bool) -> Self {
        Self {
            counts_waiting: is_closed_loop,
            ..Self::default()
        }
    }

    /// Adds a request of the measured load that has returned.
    pub(super) fn add(&mut self, request: &Operation) {
        let end = if self.counts_waiting {
            request.returned
        } else {
            request.invoked
        };
        for class in RequestClass::ALL {
            if class.includes(request) {
                insert(&mut self.periods[class as usize], request.invoked..end);
            }
        }
    }

    /// True if these requests met too little of the fault to test it. `faults_end` is when the plan's `duration` was over, and
    /// `time_scale` is the factor by which the run stretched the plan's times.
    pub(super) fn barely_meet(
        &self,
        class: RequestClass,
        fault: &FaultSpan,
        faults_end: Duration,
        time_scale: f64,
    ) -> bool {
        let (from, until) = fault.extent();
        // A fault that begins this late is short only because the run ends, and the load cannot have met much of it.
        if faults_end.saturating_sub(from) < LATEST_START.mul_f64(time_scale) {
            return true;
        }
        let span = from..until.min(faults_end);
        let length = span.end.saturating_sub(from);
        if length < SHORTEST_LASTING.mul_f64(time_scale) {
            return false;
        }
        let enough = ALWAYS_ENOUGH.mul_f64(time_scale);
        let met = self.running_time(class, &span, enough.min(length / 2));
        met < enough.min(length / 4)
    }

    /// For how long within `span` these requests kept coming, with pauses of at most `longest_pause`.
    fn running_time(
        &self,
        class: RequestClass,
        span: &Range<Duration>,
        longest_pause: Duration,
    ) -> Duration {
        let periods = &self.periods[class as usize];
        let mut time = Duration::ZERO;
        for (index, period) in periods.iter().enumerate() {
            let end = match periods.get(index + 1) {
                Some(next) if next.start - period.end <= longest_pause => next.start,
                Some(_) | None => period.end,
            };
            time += end
                .min(span.end)
                .saturating_sub(period.start.max(span.start));
        }
        time
    }
}

impl RequestClass {
    const ALL: [Self; 7] = [
        Self::Any,
        Self::Reads,
        Self::Writes,
        Self::Deletes,
        Self::MultiKey,
        Self::MultiKeyReads,
        Self::MultiKeyWrites,
    ];

    /// The requests that must meet a fault for this kind of chance. `None` if the chances are not about requests: a write from before a
    /// fault can be lost in it, and replicas can diverge, even if no client is active.
    pub(super) fn of(kind: Chance) -> Option<Self> {
        let class = match kind {
            Chance::Event | Chance::ReadBackWrite | Chance::StoredKey => return None,
            // What a read returns also tests a fault that only the writes before it have met.
            Chance::Request
            | Chance::ReadAfterWrite
            | Chance::ReturnedValue
            | Chance::ReadOfKnownCause
            | Chance::ReadAfterFailedWrite => Self::Any,
            Chance::MultiKeyRequest
            | Chance::ReadOfMultiKeyWrite
            | Chance::ReadOfDependentWrite => Self::MultiKey,
            Chance::ReadRequest | Chance::AnsweredRead => Self::Reads,
            Chance::WriteRequest | Chance::AcknowledgedWrite => Self::Writes,
            Chance::AcknowledgedDelete => Self::Deletes,
            Chance::AnsweredMultiKeyRead => Self::MultiKeyReads,
            Chance::AcknowledgedMultiKeyWrite => Self::MultiKeyWrites,
        };
        Some(class)
    }

    fn includes(self, request: &Operation) -> bool {
        let is_read = request.kind == OperationKind::Get;
        let has_several_keys = request.part_of.is_some();
        match self {
            Self::Any => true,
            Self::Reads => is_read,
            Self::Writes => !is_read,
            Self::Deletes => request.kind == OperationKind::Delete,
            Self::MultiKey => has_several_keys,
            Self::MultiKeyReads => has_several_keys && is_read,
            Self::MultiKeyWrites => has_several_keys && !is_read,
        }
    }
}

/// Adds a period to a sorted list, and joins it with those that it nearly touches. Requests return out of order, so it may belong anywhere.
fn insert(periods: &mut Vec<Range<Duration>>, new: Range<Duration>) {
    let first = periods.partition_point(|period| period.end + NEGLIGIBLE_PAUSE < new.start);
    let end = periods.partition_point(|period| period.start <= new.end + NEGLIGIBLE_PAUSE);
    if first == end {
        return periods.insert(first, new);
    }
    periods[first] = periods[first].start.min(new.start)..periods[end - 1].end.max(new.end);
    periods.drain(first + 1..end);
}

/// A shorter fault is an event rather than a state, so that any request after its start tests it.
const SHORTEST_LASTING: Duration = Duration::from_millis(100);
/// A fault must begin at least this long before all faults end.
const LATEST_START: Duration = Duration::from_millis(250);
/// Meeting this much of a fault is enough, however long the fault is. It is also the longest pause that counts as part of the load.
const ALWAYS_ENOUGH: Duration = Duration::from_secs(1);
/// A pause of at most this length counts as part of the load for every lasting fault, so it need not be stored.
const NEGLIGIBLE_PAUSE: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a goal passes with a load that hardly met its fault, or a thin but steady load cannot test a fault.
    #[test]
    fn a_lasting_fault_needs_a_quarter_of_its_time_or_a_second() {
        let ms = Duration::from_millis;
        let every = |step, span: Range<u64>| Vec::from_iter(span.step_by(step));
        let with_pause = |until, from| [every(10, 0..until), every(10, from..60_000)].concat();
        for (requests, fault, is_tested) in [
            (every(10, 0..3_400), 3_000..5_000, false),
            (every(10, 0..3_600), 3_000..5_000, true),
            (every(10, 4_600..9_000), 3_000..5_000, false),
            (every(10, 0..3_900), 3_000..50_000, false),
            (every(10, 0..4_100), 3_000..50_000, true),
            (every(900, 0..9_000), 3_000..5_000, true),
            (with_pause(3_050, 3_750), 3_000..3_800, false),
            (with_pause(2_900, 3_200), 3_000..3_050, true),
            (every(10, 0..60_000), 59_900..60_000, false),
        ] {
            let mut load = LoadPeriods::default();
            // Every second request returns late.
            let (early, late): (Vec<_>, Vec<_>) = requests.iter().partition(|at| *at % 20 == 0);
            for at in early.into_iter().chain(late) {
                insert(
                    &mut load.periods[RequestClass::Any as usize],
                    ms(at)..ms(at),
                );
            }
            let span = FaultSpan {
                name: "cut".to_owned(),
                kind: "partition".to_owned(),
                from: ms(fault.start),
                until: ms(fault.end),
                about: String::new(),
                series: None,
                targets: Default::default(),
            };
            let barely = load.barely_meet(RequestClass::Any, &span, ms(60_000), 1.0);
            assert_eq!(!barely, is_tested, "{fault:?}, until {:?}", requests.last());
        }
    }
}
