//! The figures of the spans of time that a plan names. Each has its own metrics, because it may overlap faults and other spans.

use super::parts::phase;
use crate::figures::{Figures, MaybeMeasured, WHOLE};
use crate::hlog;
use crate::metric::availability::Availability;
use crate::metric::exposure::PhaseExposure;
use crate::metric::latency::Latency;
use crate::metric::siblings::Siblings;
use crate::metric::staleness::Staleness;
use crate::metric::{Metric as _, ObservedEvent, RunContext};
use crate::phases::{PhaseAndBlock, Window};
use tidemark_stats::spread::Distribution;

pub(super) struct WindowObservers(Vec<(Window, (Availability, Staleness, Siblings, Latency))>);

impl WindowObservers {
    pub(super) fn new(windows: &[Window]) -> Self {
        Self(
            windows
                .iter()
                .map(|it| (it.clone(), Default::default()))
                .collect(),
        )
    }

    pub(super) fn observe(&mut self, seen: &ObservedEvent<'_>) {
        for (window, (availability, staleness, siblings, latency)) in &mut self.0 {
            if let Some((_, place)) = seen.load().filter(|it| window.span.contains(&it.0.invoked)) {
                let seen = ObservedEvent {
                    place: Some(PhaseAndBlock { phase: 0, ..place }),
                    ..*seen
                };
                availability.observe(&seen);
                staleness.observe(&seen);
                siblings.observe(&seen);
                latency.observe(&seen);
            }
        }
    }

    /// Adds their figures, and returns their distributions.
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
        for (index, (window, (availability, staleness, siblings, latency))) in
            self.0.iter().enumerate()
        {
            let phases = [window.phase(run.end)];
            let run = RunContext {
                phases: &phases,
                ..*run
            };
            let (served, mut stale) = (
                availability.report(&run).whole,
                staleness.report(&run).whole,
            );
            stale.behind = None;
            figures.windows.push(phase(
                &phases[0],
                &served,
                &stale,
                siblings.report(&run).several.whole,
                &exposure,
            ));
            figures.latency.extend(
                latency
                    .report(&run)
                    .into_iter()
                    .filter(|it| it.phase != WHOLE),
            );
            let own = [latency.distributions(&run), staleness.distributions(&run)].concat();
            distributions.extend(
                own.into_iter()
                    .map(|(tag, times)| (hlog::window_tag(&tag, index), times)),
            );
        }
        distributions
    }
}
