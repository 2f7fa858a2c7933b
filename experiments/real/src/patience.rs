//! Waits for another process, without counting the time in which this machine did not let it run.

use crate::monitor::{LONGEST_STALL, core_wait};
use crate::process_tree::status;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;
use tidemark_core::clock::Clock;

/// A clock that stands still while this process does, and while the awaited process is stopped or waits for a core.
pub(crate) struct PatientClock {
    clock: Clock,
    last_tick: Duration,
    /// The awaited process, and how long it had waited for a core at the last tick.
    awaited: Option<(u32, Duration)>,
    stopped: Duration,
    /// The time that was not counted.
    pub(crate) stalled: Duration,
}

impl PatientClock {
    pub(crate) fn start() -> Self {
        Self {
            clock: Clock::start(),
            last_tick: Duration::ZERO,
            awaited: None,
            stopped: Duration::ZERO,
            stalled: Duration::ZERO,
        }
    }

    /// The time that was counted up to the last tick.
    pub(crate) fn elapsed(&self) -> Duration {
        self.last_tick.saturating_sub(self.stalled)
    }

    /// Advances the clock. A long pause between two calls is a stall.
    pub(crate) fn tick(&mut self, awaited: impl FnOnce() -> Option<u32>) {
        let passed = self.clock.elapsed().saturating_sub(self.last_tick);
        if passed < SLICE {
            return;
        }
        self.last_tick += passed;
        let now = awaited().map(|id| (id, core_wait(id).unwrap_or_default()));
        let is_stopped = |id| status(id).is_some_and(|(state, _)| state == 'T');
        self.stalled += match (std::mem::replace(&mut self.awaited, now), now) {
            _ if passed >= SLICE + LONGEST_STALL => passed.saturating_sub(SLICE),
            (_, Some((id, _))) if self.stopped < LONGEST_STOP && is_stopped(id) => {
                self.stopped += passed;
                passed
            }
            (Some((same, before)), Some((id, wait))) if same == id => {
                wait.saturating_sub(before).min(passed)
            }
            _ => Duration::ZERO,
        };
    }
}

/// Waits in slices, so that a stall uses up only one of them. Returns `None` once the time is up.
pub(crate) async fn patiently<T>(within: Duration, work: impl Future<Output = T>) -> Option<T> {
    let mut work = std::pin::pin!(work);
    for _ in 0..=within.as_millis() / SLICE.as_millis() {
        if let Ok(done) = tokio::time::timeout(SLICE, &mut work).await {
            return Some(done);
        }
    }
    None
}

/// Like [`patiently`], for a channel.
pub(crate) fn receive_patiently<T>(
    within: Duration,
    channel: &Receiver<T>,
) -> Result<T, RecvTimeoutError> {
    let mut tries =
        (0..=within.as_millis() / SLICE.as_millis()).map(|_| channel.recv_timeout(SLICE));
    let done = tries.find(|it| !matches!(it, Err(RecvTimeoutError::Timeout)));
    done.unwrap_or(Err(RecvTimeoutError::Timeout))
}

const SLICE: Duration = Duration::from_millis(100);
/// A process may have stopped itself for good.
const LONGEST_STOP: Duration = Duration::from_secs(120);
