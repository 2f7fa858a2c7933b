//! A hash of a run's events, which tells whether a replay has repeated them.

use std::hash::{Hash as _, Hasher};
use tidemark_proto::event::{Detail, Event};
use xxhash_rust::xxh3::Xxh3Default;

/// The hash of all events so far. It does not depend on how they were split into batches.
#[derive(Default)]
pub struct Fingerprint {
    hash: Xxh3Default,
    fields: Fields,
}

impl Fingerprint {
    /// Adds those of the events that a run with this level of detail keeps.
    pub fn add(&mut self, events: &[Event], detail: Detail) {
        self.fields.0.clear();
        for event in events {
            if detail == Detail::All || event.detail() <= detail {
                event.hash(&mut self.fields);
            }
        }
        self.hash.update(&self.fields.0);
    }

    /// The hash, in hex.
    #[must_use]
    pub fn text(&self) -> String {
        format!("{:016x}", self.hash.digest())
    }
}

/// Collects the fields of events, since XXH3 is fast only on long inputs.
#[derive(Default)]
struct Fields(Vec<u8>);

impl Hasher for Fields {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// The variant of an enum.
    #[inline]
    fn write_isize(&mut self, variant: isize) {
        self.0.push(variant as u8);
    }

    fn finish(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&self.0)
    }
}
