//! Message lateness: how much later than intended the fault proxy delivered messages.
//!
//! The simulator is never late. On real processes, a machine that is too busy delays messages, nodes and clients alike, so high
//! lateness means that latencies say more about the machine than about the store.

use super::{Definition, Metric, Run, Section, Seen, Wants};
use crate::figure::{Figure, Unit};
use crate::figures::Value;
use tidemark_proto::event::{Detail, Event, Verdict};
use tidemark_stats::spread::{Distribution, MS};

pub(super) const DEFINITION: Definition = Definition {
    section: Section::Cost,
    figures: &[
        Figure::plain(LATENESS, "message lateness", Unit::Milliseconds)
            .means("how late messages were delivered because the machine was busy"),
    ],
    needs: Detail::All,
    wants: Wants::Everything,
    start: || Box::new(Lateness::default()),
};

#[derive(Default)]
struct Lateness {
    late: Distribution,
}

impl Metric for Lateness {
    type Figures = Vec<Value>;

    fn observe(&mut self, seen: &Seen<'_>) {
        if let Event::Fate(passage) = seen.event
            && passage.verdict == Verdict::Delivered
            && let Some(achieved) = passage.achieved
        {
            self.late
                .add_time(achieved.saturating_sub(passage.intended));
        }
    }

    fn report(&self, _: &Run<'_>) -> Vec<Value> {
        vec![Value::Spread(self.late.spread(MS))]
    }
}

/// The figure's name.
pub const LATENESS: &str = "lateness_mean_ms";
