//! Sibling lifetime: from the first read that returned several versions of a key until the next one that returned at most one.
//!
//! It ends when a read shows that the siblings were replaced. Siblings that the last read of a key still returned do not count.
//!
//! Reference: G. DeCandia et al., “Dynamo”, SOSP 2007, §6.3, which counts divergent versions but not how long they last.

use super::{EventClass, Metric, MetricDefinition, ObservedEvent, ReportSection, RunContext};
use crate::catalog::freshness::RETURNED_VALUES;
use crate::definition::{Direction, FigureDefinition, Flaw, Quantity, Subject};
use crate::measured::Value;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_stats::spread::{Distribution, MS};

pub(super) const DEFINITION: MetricDefinition = MetricDefinition {
    section: ReportSection::Versions,
    figures: &[FigureDefinition::new(
        "sibling_lifetime_mean_ms",
        "sibling lifetime",
        Subject::Siblings,
        Quantity::Milliseconds,
        Direction::SizeOf(SIBLINGS),
        RETURNED_VALUES,
    )
    .mean_of("sibling_lifetime")
    .means("how long reads of a key kept returning siblings")],
    wants: &[EventClass::Reads],
    start: || Box::new(SiblingLifetime::default()),
};

const SIBLINGS: Flaw = Flaw {
    indicator: "siblings",
    flawless_value: 0.0,
    absence: "no read had siblings",
};

#[derive(Default)]
struct SiblingLifetime {
    /// For each key whose last read returned siblings: the time since which every read of the key has returned siblings.
    since: BTreeMap<Bytes, Duration>,
    lifetimes: Distribution,
}

impl Metric for SiblingLifetime {
    type Figures = Vec<Value>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        let Some((read, _)) = seen.answered_read() else {
            return;
        };
        if read.versions.len() > 1 {
            if !self.since.contains_key(&read.key) {
                self.since.insert(read.key.clone(), read.returned);
            }
        } else if !self.since.is_empty()
            && let Some(since) = self.since.remove(&read.key)
        {
            self.lifetimes.add_time(read.returned.saturating_sub(since));
        }
    }

    fn report(&self, _: &RunContext<'_>) -> Vec<Value> {
        vec![Value::Spread(self.lifetimes.spread(MS))]
    }

    fn times(&self) -> Option<Distribution> {
        Some(self.lifetimes.clone())
    }
}
