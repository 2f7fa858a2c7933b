//! Builds a timeline while a run goes on. Which keys are the stalest is known only at the end, so every key has bins until then.

use super::{Bin, MOST_KEYS, Timeline, name};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::Operation;
use tidemark_metrics::metric::MOST_KEPT;
use tidemark_stats::lookup::FastMap;

/// Builds what [`Timeline::read`] would read afterwards.
pub struct RunningTimeline {
    timeline: Timeline,
    keys: FastMap<Bytes, KeyBins>,
    bins: usize,
    stale: usize,
}

struct KeyBins {
    /// How many keys were used before it.
    number: usize,
    stale: u64,
    bins: BTreeMap<u64, Bin>,
}

impl RunningTimeline {
    /// Starts the timeline of a run that will last for `length`.
    #[must_use]
    pub fn new(length: Duration) -> Self {
        Self {
            timeline: Timeline::lasting(length),
            keys: FastMap::default(),
            bins: 0,
            stale: 0,
        }
    }

    /// Counts an operation that has returned.
    pub fn add(&mut self, operation: &Operation, is_stale: bool) {
        if !operation.purpose.is_measured() || self.timeline.is_cut || self.is_full() {
            return;
        }
        self.timeline.count(operation.invoked, operation, is_stale);
        self.stale += usize::from(is_stale);
        self.timeline.is_cut = self.stale >= MOST_KEPT;
        let number = self.keys.len();
        let key = self.keys.entry(operation.key.clone()).or_insert(KeyBins {
            number,
            stale: 0,
            bins: BTreeMap::new(),
        });
        key.stale += u64::from(is_stale);
        let before = key.bins.len();
        let bin = self.timeline.number(operation.invoked);
        // Nearly always it is the last bin, which needs no search.
        match key.bins.last_entry().filter(|last| *last.key() == bin) {
            Some(last) => last.into_mut().add(operation, is_stale),
            None => key.bins.entry(bin).or_default().add(operation, is_stale),
        }
        self.bins += key.bins.len() - before;
        if self.keys.len() > KEYS_IN_MEMORY || self.is_full() {
            (self.keys, self.bins) = (FastMap::default(), usize::MAX);
        }
    }

    /// The timeline; `None` if the run had too many keys.
    #[must_use]
    pub fn end(mut self) -> Option<Timeline> {
        if self.is_full() {
            return None;
        }
        let keys = self.keys.into_iter();
        let mut keys: Vec<_> = keys.map(|(key, own)| (name(&key), own)).collect();
        keys.sort_by_cached_key(|(name, own)| {
            let name = (own.stale > 0).then(|| name.clone());
            (Reverse(own.stale), name, own.number)
        });
        let keys = keys.into_iter().take(MOST_KEYS);
        self.timeline.keys = keys.map(|(name, own)| (name, own.bins)).collect();
        Some(self.timeline.shortened())
    }

    fn is_full(&self) -> bool {
        self.bins > BINS_IN_MEMORY
    }
}

/// Each of these limits comes to about 60 MB.
const KEYS_IN_MEMORY: usize = 1 << 16;
const BINS_IN_MEMORY: usize = 1 << 19;
