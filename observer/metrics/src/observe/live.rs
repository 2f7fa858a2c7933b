//! Computes the results of a run while it happens, without its files.

use super::{RunFacts, RunObserver, RunResults};
use crate::judge::Lookahead;
use std::cmp::Ordering;
use std::time::Duration;
use tidemark_core::event::{Event, Operation};
use tidemark_history::{RANKS, rank};

/// Observes a run that reports its events in order of time, as the simulator does. The results are the same as those of
/// [`observe_files`](super::observe_files).
pub struct OnlineObserver {
    /// `None` once an event has come out of order, after which there are no results.
    observer: Option<RunObserver>,
    /// The time of the latest event.
    now: Duration,
    /// The events of the instant `now`, grouped by their rank, which is their order within an instant. They are held back so that they
    /// are observed in the order that they have in files.
    waiting: [Vec<Event>; RANKS],
    lookahead: Lookahead,
}

/// A callback for every operation that returns. The flag is true if the operation is a stale read with a row in `stale.csv`.
pub type ReturnCallback<'a> = &'a mut dyn FnMut(&Operation, bool);

impl OnlineObserver {
    /// Starts without any events.
    #[must_use]
    pub fn new(facts: RunFacts) -> Self {
        Self {
            observer: Some(RunObserver::new(facts)),
            now: Duration::ZERO,
            waiting: Default::default(),
            lookahead: Lookahead::default(),
        }
    }

    /// Records the next event of the run.
    pub fn observe(&mut self, event: Event) {
        self.on_event(event, &mut |_, _| {});
    }

    /// Processes and removes all `events`, and calls `on_return` for each operation whose return has been observed.
    pub fn observe_all(&mut self, events: &mut Vec<Event>, on_return: ReturnCallback<'_>) {
        for event in events.drain(..) {
            self.on_event(event, on_return);
        }
    }

    /// Returns the results, or `None` if an event arrived after later ones had been processed. The end of a membership change does that,
    /// because it carries the time of its start. The caller must then compute the results from the history's files.
    #[must_use]
    pub fn report(self) -> Option<RunResults> {
        self.report_with(&mut |_, _| {})
    }

    /// Like [`Self::report`], but calls `on_return` for the operations that were still held back.
    pub fn report_with(mut self, on_return: ReturnCallback<'_>) -> Option<RunResults> {
        self.flush_instant(on_return);
        let observer = self.observer.as_mut()?;
        self.lookahead.end();
        drain_lookahead(observer, &mut self.lookahead, on_return);
        Some(observer.report())
    }

    /// Holds an event back until its instant is over. Gives up if the event is earlier than the one before.
    #[inline]
    fn on_event(&mut self, event: Event, on_return: ReturnCallback<'_>) {
        let Some(observer) = &mut self.observer else {
            return;
        };
        let at = event.at();
        match at.cmp(&self.now) {
            // A placement has no time. It only has to come before the first write of its key.
            Ordering::Less if matches!(event, Event::Placed { .. }) => {
                return observer.observe(&event);
            }
            Ordering::Less => {
                self.observer = None;
                return;
            }
            Ordering::Equal => {}
            Ordering::Greater => {
                self.flush_instant(on_return);
                self.now = at;
            }
        }
        self.waiting[usize::from(rank(&event))].push(event);
    }

    /// Observes the waiting events of the instant that has ended.
    fn flush_instant(&mut self, on_return: ReturnCallback<'_>) {
        let Some(observer) = &mut self.observer else {
            return;
        };
        for events in self.waiting.iter_mut().filter(|events| !events.is_empty()) {
            for event in events.drain(..) {
                if self.lookahead.lets_pass(&observer.judge, &event) {
                    deliver(observer, &event, on_return);
                } else {
                    self.lookahead.push(event);
                    drain_lookahead(observer, &mut self.lookahead, on_return);
                }
            }
        }
    }
}

/// Observes every event that the lookahead no longer needs to hold back.
fn drain_lookahead(
    observer: &mut RunObserver,
    lookahead: &mut Lookahead,
    on_return: ReturnCallback<'_>,
) {
    while let Some(event) = lookahead.pop(&mut observer.judge) {
        deliver(observer, &event, on_return);
    }
}

/// Passes one event to the observer, and calls `on_return` if it is the return of an operation.
fn deliver(observer: &mut RunObserver, event: &Event, on_return: ReturnCallback<'_>) {
    observer.observe(event);
    if let Event::Returned(operation) = event {
        on_return(operation, observer.stale_reads.ends_with(operation.id));
    }
}
