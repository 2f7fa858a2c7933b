//! Replication lag: time from a write's completion until the first, second, … of its key's replicas held it.
//!
//! The lag is 0 for a replica that held the write earlier. Replicas that got a newer write first, and lags above a minute, do not count.

use super::{Metric, ObservedEvent, RunContext};
use crate::measured::{MaybeMeasured, ReplicationLag as Figures};
use smallvec::SmallVec;
use tidemark_core::event::{DetailLevel, Event, OperationKind, Outcome};
use tidemark_core::id::NodeId;
use tidemark_stats::by_operation::RecentOperations;
use tidemark_stats::lookup::grown;
use tidemark_stats::packed::PackedDuration;
use tidemark_stats::spread::{Distribution, MS};

#[derive(Default)]
pub(crate) struct Lag {
    knows_placement: bool,
    writes: RecentOperations<WriteProgress>,
    /// The number of measured writes that were acknowledged.
    complete: u64,
    /// The lag until the first, second, … replica held a write.
    lags: Vec<Distribution>,
}

/// When a write was acknowledged, and which replicas have stored it, in order of arrival.
#[derive(Default)]
struct WriteProgress {
    complete: Option<PackedDuration>,
    holders: SmallVec<[NodeId; 3]>,
}

impl Metric for Lag {
    type Figures = MaybeMeasured<Vec<Figures>>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        match seen.event {
            Event::Placed { .. } => self.knows_placement = true,
            Event::Stored(stored) => {
                let placed = seen.holdings.placed();
                if !placed.is_some_and(|key| key.replicas.contains(&stored.node)) {
                    return;
                }
                for operation in &stored.versions {
                    let write = self.writes.touch(stored.at, seen.memory, *operation);
                    if !write.holders.contains(&stored.node) {
                        if let Some(complete) = write.complete {
                            let lags = grown(&mut self.lags, write.holders.len());
                            lags.add_time(stored.at.saturating_sub(complete.time()));
                        }
                        write.holders.push(stored.node);
                    }
                }
            }
            Event::Returned(operation)
                if operation.kind != OperationKind::Get
                    && operation.outcome == Outcome::Ok
                    && seen.load().is_some() =>
            {
                self.complete += 1;
                if !self.knows_placement {
                    return;
                }
                let write = self
                    .writes
                    .touch(operation.returned, seen.memory, operation.id);
                write.complete = Some(PackedDuration::of(operation.returned));

                // The replicas that held the write before its acknowledgement have no lag.
                for index in 0..write.holders.len() {
                    grown(&mut self.lags, index).add(0);
                }
            }
            _ => {}
        }
    }

    fn report(&self, run: &RunContext<'_>) -> Self::Figures {
        if let Some(reason) = run.lacks(DetailLevel::Arrivals) {
            return MaybeMeasured::Missing(reason);
        }
        let lags = self.lags.iter().zip(1..).filter_map(|(lags, replica)| {
            Some(Figures {
                replica,
                of: self.complete,
                ms: lags.spread(MS)?,
            })
        });
        MaybeMeasured::Known(lags.collect())
    }
}
