//! The figures of the spans of time that a plan names. Each has its own metrics, because it may overlap faults and other spans.

use super::parts::phase;
use crate::definition::FigureName;
use crate::hlog;
use crate::measured::{Figures, MaybeMeasured, WHOLE};
use crate::metric::availability::Availability;
use crate::metric::exposure::PhaseExposure;
use crate::metric::latency::Latency;
use crate::metric::multi_key::MultiKeyOperations;
use crate::metric::siblings::Siblings;
use crate::metric::staleness::Staleness;
use crate::metric::{Metric as _, ObservedEvent, RunContext};
use crate::phases::{PhaseAndBlock, Window};
use tidemark_stats::spread::Distribution;

/// The metrics of every window, which is a span of time that the plan has named.
pub(super) struct WindowObservers {
    observers: Vec<WindowObserver>,
}

/// The metrics of one window. They see only the operations that began in it, and treat it as the only phase of a run.
struct WindowObserver {
    window: Window,
    availability: Availability,
    staleness: Staleness,
    siblings: Siblings,
    latency: Latency,
    multi_key: MultiKeyOperations,
}

impl WindowObservers {
    pub(super) fn new(windows: &[Window]) -> Self {
        let observers = windows.iter().map(|window| WindowObserver {
            window: window.clone(),
            availability: Availability::default(),
            staleness: Staleness::default(),
            siblings: Siblings::default(),
            latency: Latency::default(),
            multi_key: MultiKeyOperations::default(),
        });
        Self {
            observers: observers.collect(),
        }
    }

    /// Passes a measured operation to the metrics of every window in which it began.
    pub(super) fn observe(&mut self, seen: &ObservedEvent<'_>) {
        for observer in &mut self.observers {
            if let Some((operation, place)) = seen.load()
                && observer.window.span.contains(&operation.invoked)
            {
                let seen = ObservedEvent {
                    place: Some(PhaseAndBlock { phase: 0, ..place }),
                    ..*seen
                };
                observer.availability.observe(&seen);
                observer.staleness.observe(&seen);
                observer.siblings.observe(&seen);
                observer.latency.observe(&seen);
                observer.multi_key.observe(&seen);
            }
        }
    }

    /// Adds the figures of every window to `figures`, and returns the windows' distributions with their tags.
    pub(super) fn report(
        &self,
        run: &RunContext<'_>,
        figures: &mut Figures,
    ) -> Vec<(String, Distribution)> {
        let missing =
            || MaybeMeasured::Missing("it is counted only for the phases of faults".to_owned());
        let exposure = PhaseExposure {
            messages: missing(),
            messages_touched: missing(),
            operations_touched: missing(),
        };
        let mut distributions = Vec::new();
        for (index, observer) in self.observers.iter().enumerate() {
            let window = observer.window.phase(run.end, run.faults);
            let run = RunContext {
                phases: std::slice::from_ref(&window),
                ..*run
            };

            let served = observer.availability.report(&run).whole;
            let siblings = observer.siblings.report(&run).several.whole;
            let mut stale = observer.staleness.report(&run).whole;
            // Catching up is measured against the phase before, and a window has none.
            stale.behind = None;
            figures
                .windows
                .push(phase(&window, &served, &stale, siblings, &exposure));

            // The rows for the whole run would only repeat those of the window.
            let latencies = observer.latency.report(&run).into_iter();
            figures
                .latency
                .extend(latencies.filter(|row| row.phase != WHOLE));
            let values = observer.multi_key.report(&run).into_iter();
            figures
                .values
                .extend(values.filter(|value| FigureName::parse(&value.name).phase.is_some()));

            let tagged = [
                observer.latency.distributions(&run),
                observer.staleness.distributions(&run),
                observer.multi_key.distributions(&run),
            ];
            for (tag, times) in tagged.into_iter().flatten() {
                distributions.push((hlog::window_tag(&tag, index), times));
            }
        }
        distributions
    }
}
