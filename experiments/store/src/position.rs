//! How far a server has come in the streams of writes that it replicates.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// For each stream of writes, the numbers that a server has. An LSN, an offset or a revision is one range, and a set of GTIDs several.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicationPosition(BTreeMap<String, Vec<Range<u64>>>);

/// What a server has answered when it was asked for its position.
#[derive(Clone, Debug, Default)]
pub struct PositionReading {
    /// See [`ServerStatus::identity`](super::ServerStatus::identity).
    pub identity: Arc<str>,
    /// Empty if it gets none of the primary's writes.
    pub position: ReplicationPosition,
    /// Counts the application's writes, but not the store's own upkeep. `None` if the store has no such count.
    pub commits: Option<u64>,
    /// Changes if the server may have gained or lost the role of the primary.
    pub term: String,
}

impl ReplicationPosition {
    /// Everything in a stream up to this number.
    pub fn at(stream: &str, last: u64) -> Self {
        Self::from_iter([(stream.to_owned(), 0..last.saturating_add(1))])
    }

    /// How many numbers it has.
    pub fn count(&self) -> u64 {
        let ranges = self.0.values().flatten();
        ranges.fold(0, |sum, it| {
            sum.saturating_add(it.end.saturating_sub(it.start))
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// What it has, and `other` lacks.
    pub(super) fn beyond(&self, other: &Self) -> Self {
        let mut parts = Vec::new();
        for (stream, ranges) in &self.0 {
            for mut range in ranges.iter().cloned() {
                for cut in other.0.get(stream).into_iter().flatten() {
                    parts.push((stream, range.start..range.end.min(cut.start)));
                    range.start = range.start.max(cut.end);
                }
                parts.push((stream, range));
            }
        }
        let parts = parts.into_iter().filter(|(_, range)| !range.is_empty());
        parts
            .map(|(stream, range)| (stream.clone(), range))
            .collect()
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        other.beyond(self).is_empty()
    }
}

impl FromIterator<(String, Range<u64>)> for ReplicationPosition {
    fn from_iter<I: IntoIterator<Item = (String, Range<u64>)>>(parts: I) -> Self {
        let mut streams = BTreeMap::<_, Vec<_>>::new();
        for (stream, range) in parts {
            streams.entry(stream).or_default().push(range);
        }
        for ranges in streams.values_mut() {
            ranges.sort_by_key(|range: &Range<u64>| range.start);
        }
        Self(streams)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a replica with a gap, or with another primary's numbers, seems to have a write.
    #[test]
    fn positions_behave_as_sets() {
        let of = |bits: u64| -> ReplicationPosition {
            let starts = (0..6).filter(|it| bits >> it & 1 == 1 && (bits << 1) >> it & 1 == 0);
            let run = |start: u64| start..start + u64::from((bits >> start).trailing_ones());
            starts.map(|it| ("a".to_owned(), run(it))).collect()
        };
        for (one, other) in (0..64).flat_map(|one| (0..64).map(move |other| (one, other))) {
            assert_eq!(of(one).beyond(&of(other)), of(one & !other));
            assert_eq!(of(one).contains(&of(other)), other & !one == 0);
        }
        assert!(!ReplicationPosition::at("b", 9).contains(&ReplicationPosition::at("a", 1)));
    }
}
