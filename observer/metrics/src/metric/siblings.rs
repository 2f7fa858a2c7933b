//! Siblings per read: how many versions the load's answered reads returned.

use super::{Metric, ObservedEvent, PerPhase, RunContext};
use crate::measured::SiblingCount;
use crate::tally::{BlockCounts, RatesByPhase, shares};
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Siblings {
    /// The number of reads, by the number of versions that they returned.
    versions: BTreeMap<u64, u64>,
    /// The reads that returned more than one version, among all reads.
    several: PerPhase<BlockCounts>,
}

pub(crate) struct SiblingCounts {
    pub(crate) counts: Vec<SiblingCount>,
    pub(crate) several: RatesByPhase,
}

impl Metric for Siblings {
    type Figures = SiblingCounts;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        if let Some((read, place)) = seen.answered_read() {
            let versions = read.versions.len() as u64;
            *self.versions.entry(versions).or_default() += 1;
            self.several.at(place.phase).add(place.block, versions > 1);
        }
    }

    fn report(&self, run: &RunContext<'_>) -> SiblingCounts {
        let counts = self.versions.iter();
        let counts = counts.map(|(&versions, &reads)| SiblingCount { versions, reads });
        SiblingCounts {
            counts: counts.collect(),
            several: shares(&self.several.all(run), run.seed, "siblings"),
        }
    }
}
