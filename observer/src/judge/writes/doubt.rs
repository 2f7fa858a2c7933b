//! Tracks which writes an update may have superseded.
//!
//! An update reads its context at the store, so only its answer says what it superseded. Without an answer, it may have superseded every
//! write that began before a read first returned the update. This uncertainty is its *doubt*, and a write that supersedes the update
//! inherits it. Doubt can excuse a read, but never makes one stale.

use super::{State, Told, Writes};
use crate::ranges::Ranges;
use std::time::Duration;
use tidemark_proto::event::Outcome;

impl Writes {
    /// Records what an update had read. Call it before [`Writes::end`].
    pub(in crate::judge) fn resolve(&mut self, index: u32, read: &Told<'_>, outcome: Outcome) {
        let (ancestors, doubt) = match outcome {
            // An update that found nothing may have followed a tombstone that was already collected.
            Outcome::Ok if read.versions.is_empty() && !read.has_forgotten => {
                (Ranges::default(), index)
            }
            Outcome::Ok if !read.has_forgotten => {
                let mut ancestors = self.ancestors(read.versions);
                ancestors.extend_below(&self.failed, ancestors.end().min(index));
                (ancestors, self.doubt(read.versions))
            }
            // Its request may still be on its way.
            Outcome::Unknown if self.get(index).is_some_and(|write| write.seen.is_none()) => return,
            Outcome::Ok | Outcome::Failed | Outcome::Unknown => {
                (Ranges::default(), self.next_index())
            }
        };
        if let Some(write) = self.get_mut(index).filter(|write| write.doubt == OPEN) {
            (write.ancestors, write.doubt) = (ancestors, doubt);
        }
    }

    /// Records that a read returned a write. If that write is an unanswered update, it cannot supersede writes that begin after this point.
    pub(super) fn see(&mut self, index: u32, at: Duration) {
        let next = self.next_index();
        if let Some(write) = self.get_mut(index) {
            write.seen.get_or_insert(at);
            if matches!(write.state, State::Unknown) {
                write.doubt = write.doubt.min(next);
            }
        }
    }

    /// Returns an index such that these versions may have superseded every write below it.
    pub(super) fn doubt(&self, versions: &[u32]) -> u32 {
        let writes = versions.iter().filter_map(|version| self.get(*version));
        let doubt = writes.map(|write| write.doubt).max();
        doubt.unwrap_or_default().min(self.next_index())
    }

    /// These versions and everything that they may have superseded.
    pub(super) fn covered(&self, versions: &[u32]) -> Ranges {
        let mut covered = self.ancestors(versions);
        covered.extend(&Ranges::below(self.doubt(versions)));
        covered
    }

    /// These versions and all their known ancestors.
    pub(super) fn ancestors(&self, versions: &[u32]) -> Ranges {
        let mut covered = Ranges::default();
        for version in versions {
            match self.get(*version) {
                Some(write) => covered.extend(&write.ancestors),
                // Doubt counts in the store's favour.
                None => covered.extend(&Ranges::below(*version)),
            }
            covered.add(*version);
        }
        covered
    }
}

/// The doubt of an update that may not have taken effect yet.
pub(super) const OPEN: u32 = u32::MAX;
