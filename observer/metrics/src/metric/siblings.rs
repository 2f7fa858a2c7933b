//! Siblings per read: how many versions the load's answered reads returned.

use super::{Metric, Phased, Run, Seen};
use crate::figures::SiblingCount;
use crate::tally::{Shares, Tally, shares};
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Siblings {
    versions: BTreeMap<u64, u64>,
    several: Phased<Tally>,
}

pub(crate) struct Versions {
    pub(crate) counts: Vec<SiblingCount>,
    pub(crate) several: Shares,
}

impl Metric for Siblings {
    type Figures = Versions;

    fn observe(&mut self, seen: &Seen<'_>) {
        if let Some((read, place)) = seen.answered_read() {
            let versions = read.versions.len() as u64;
            *self.versions.entry(versions).or_default() += 1;
            self.several.at(place.phase).add(place.block, versions > 1);
        }
    }

    fn report(&self, run: &Run<'_>) -> Versions {
        let counts = self.versions.iter();
        let counts = counts.map(|(&versions, &reads)| SiblingCount { versions, reads });
        Versions {
            counts: counts.collect(),
            several: shares(&self.several.all(run), run.seed, "siblings"),
        }
    }
}
