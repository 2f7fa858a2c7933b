//! What one session knows of a key. A session belongs to one issuer of operations: a client, or a node if they are issued by hand.

use super::order::{Moment, precedes};
use smallvec::SmallVec;
use std::time::Duration;
use tidemark_stats::lookup::lacking;
use tidemark_stats::ranges::Ranges;

#[derive(Default)]
pub(super) struct Session {
    /// The first end of an acknowledged write of its own.
    pub(super) wrote: Option<Moment>,
    found: SmallVec<[Found; 1]>,
}

/// A version that one of its reads has returned.
struct Found {
    index: u32,
    read: Moment,
    /// When a later read returned something that supersedes it instead.
    replaced: Option<Duration>,
}

impl Session {
    /// The versions that it had read before an operation of its own began, and when it first read each.
    pub(super) fn found_before(&self, began: Moment) -> impl Iterator<Item = (u32, Duration)> {
        let found = self.found.iter();
        found
            .filter(move |found| precedes(found.read, began))
            .map(|found| (found.index, found.read.0))
    }

    /// Records what a read returned. `covered` also has everything that this supersedes.
    pub(super) fn read(&mut self, read: Moment, returned: &[u32], covered: &Ranges) {
        for found in &mut self.found {
            if covered.contains(found.index) && !returned.contains(&found.index) {
                found.replaced.get_or_insert(read.0);
            }
        }
        // Only operations that began before the replacement still need the version: later ones that miss it miss the replacement too.
        self.found.retain(|found| {
            found
                .replaced
                .is_none_or(|at| at + LONGEST_OPERATION >= read.0)
        });
        let known: SmallVec<[u32; 8]> = self.found.iter().map(|found| found.index).collect();
        for index in lacking(returned, &known) {
            self.found.push(Found {
                index,
                read,
                replaced: None,
            });
        }
        let excess = self.found.len().saturating_sub(MOST_FOUND);
        self.found.drain(..excess);
    }
}

/// How long a replaced version is remembered. The guarantees of a longer operation may be judged without it.
const LONGEST_OPERATION: Duration = Duration::from_secs(60);
/// The most versions of a key that a session remembers having read.
const MOST_FOUND: usize = 64;
