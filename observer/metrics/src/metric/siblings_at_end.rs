//! Siblings at the end: how many versions the last answered read of each key returned.
//!
//! Unlike a share of reads, this tells siblings that were merged from those that stay or grow.

use super::{Definition, Metric, Run, Section, Seen, Wants};
use crate::figure::{Figure, Unit};
use crate::figures::Value;
use bytes::Bytes;
use tidemark_proto::event::Detail;
use tidemark_stats::lookup::Lookup;
use tidemark_stats::spread::{Distribution, ONE};

pub(super) const DEFINITION: Definition = Definition {
    section: Section::Versions,
    figures: &[
        Figure::plain("siblings_at_end_mean", "siblings at the end", Unit::Count)
            .means("how many versions the last read of a key returned"),
    ],
    needs: Detail::None,
    wants: Wants::Reads,
    start: || Box::new(SiblingsAtEnd::default()),
};

#[derive(Default)]
struct SiblingsAtEnd {
    places: Lookup<Bytes, usize>,
    last: Vec<u64>,
}

impl Metric for SiblingsAtEnd {
    type Figures = Vec<Value>;

    fn observe(&mut self, seen: &Seen<'_>) {
        let Some((read, _)) = seen.answered_read() else {
            return;
        };
        let versions = read.versions.len() as u64;
        if let Some(place) = self.places.get(&read.key) {
            self.last[*place] = versions;
            return;
        }
        self.places.insert(read.key.clone(), self.last.len());
        self.last.push(versions);
    }

    fn report(&self, _: &Run<'_>) -> Vec<Value> {
        let mut versions = Distribution::default();
        self.last.iter().for_each(|last| versions.add(*last));
        vec![Value::Spread(versions.spread(ONE))]
    }
}
