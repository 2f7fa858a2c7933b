//! Builds a timeline while a run goes on. Which keys are the stalest is known only at the end, so every key has bins until then.

use super::{Bin, MAX_KEYS, Timeline, name};
use bytes::Bytes;
use std::cmp::Reverse;
use std::time::Duration;
use tidemark_core::event::Operation;
use tidemark_metrics::metric::MAX_TRACKED;
use tidemark_stats::lookup::FastMap;

/// Builds, during a run, the same timeline that [`Timeline::read`] would read from its files afterwards.
pub struct RunningTimeline {
    timeline: Timeline,
    keys: FastMap<Bytes, KeyBins>,
    /// The number of time intervals (bins) with counts, summed over all keys. `usize::MAX` once a memory limit was exceeded.
    bins: usize,
    /// The number of stale reads so far.
    stale: usize,
}

/// The counts of one key for each interval of time (bin), and the key's number of stale reads.
struct KeyBins {
    /// The key's position in the order of first use.
    number: usize,
    stale: u64,
    /// The bins with their numbers, in rising order.
    bins: Vec<(u64, Bin)>,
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
        self.timeline.count(operation.intended, operation, is_stale);
        self.stale += usize::from(is_stale);
        self.timeline.is_cut = self.stale >= MAX_TRACKED;
        let number = self.keys.len();
        let key = self.keys.entry(operation.key.clone()).or_insert(KeyBins {
            number,
            stale: 0,
            bins: Vec::new(),
        });
        key.stale += u64::from(is_stale);
        // Operations return nearly in the order in which they began, so the search begins at the end.
        let bin = self.timeline.number(operation.intended);
        let earlier = key.bins.iter().rposition(|(number, _)| *number < bin);
        let index = earlier.map_or(0, |index| index + 1);
        if key.bins.get(index).is_none_or(|(number, _)| *number != bin) {
            key.bins.insert(index, (bin, Bin::default()));
            self.bins += 1;
        }
        key.bins[index].1.add(operation, is_stale);

        // Give up and free the memory. `end` then returns `None`.
        if self.keys.len() > KEYS_IN_MEMORY || self.is_full() {
            self.keys = FastMap::default();
            self.bins = usize::MAX;
        }
    }

    /// Returns the finished timeline. `None` if the run had too many keys or bins to keep in memory.
    #[must_use]
    pub fn end(mut self) -> Option<Timeline> {
        if self.is_full() {
            return None;
        }
        let keys = self.keys.into_iter();
        let mut keys: Vec<_> = keys.map(|(key, key_bins)| (name(&key), key_bins)).collect();

        // The same order as in `Timeline::of`: by stale reads and name, and keys without stale reads by first use.
        keys.sort_by_cached_key(|(name, key_bins)| {
            let name = (key_bins.stale > 0).then(|| name.clone());
            (Reverse(key_bins.stale), name, key_bins.number)
        });
        let keys = keys.into_iter().take(MAX_KEYS);
        let keys = keys.map(|(name, key_bins)| (name, key_bins.bins.into_iter().collect()));
        self.timeline.keys = keys.collect();
        Some(self.timeline.shortened())
    }

    /// True if a memory limit was exceeded, so that the timeline was given up.
    fn is_full(&self) -> bool {
        self.bins > BINS_IN_MEMORY
    }
}

/// The most keys that a timeline keeps in memory. This limit and the one on time intervals (`BINS_IN_MEMORY`) each allow about 60 MB.
const KEYS_IN_MEMORY: usize = 1 << 16;
const BINS_IN_MEMORY: usize = 1 << 19;
