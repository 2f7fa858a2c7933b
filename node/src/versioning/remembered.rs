//! The operations that a key's clock remembers, so that a copy of a write does not take effect again.
//!
//! They are kept as *ranges* of operation ids. A write brings a range that ends with its own id, and reaches back to just after its
//! client's previous write of the key. Ranges that touch are joined, so a key has about one for each of its recent writers.
//!
//! **Invariant: a write of the key lies in a range of a clock only if that clock has seen the write, and stays in it until it expires.**
//! The other ids of a range belong to reads and to other keys, so no clock of this key is ever asked for them. A write that the clock has
//! not seen, because it is concurrent, late or lost, leaves a gap between two ranges. Joining thus forgets no write and invents none. It
//! needs no knowledge of which requests are still in flight, which nobody has if the network can duplicate them.
//!
//! A range expires with its latest write. So a clock may remember a write for longer than it must, and two replicas can differ in such
//! writes until they next exchange the key.
//!
//! Reference: Lee et al., Implementing linearizability at large scale and low latency (RIFL), SOSP 2015, §3, which stores completion
//! records with the object. Unlike in RIFL, a record expires after a set time, not when its client releases it.

use crate::properties::RetryMemory;
use prost::encoding::{decode_varint, encode_varint};
use smallvec::SmallVec;
use std::cmp::Reverse;
use std::ops::RangeInclusive;
use tidemark_core::time::{Timestamp, nanoseconds};

/// Consecutive ids of one client's operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IdRange {
    first: u64,
    last: u64,
    /// When the latest of them was applied, in ticks since 1970.
    tick: u64,
}

/// The ranges of one clock.
pub(super) type IdRanges = SmallVec<[IdRange; 32]>;

impl IdRange {
    pub(super) fn new(ids: RangeInclusive<u64>, Timestamp(applied_ns): Timestamp) -> Self {
        Self {
            first: *ids.start(),
            last: *ids.end(),
            tick: applied_ns / TICK_NS,
        }
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        (self.first..=self.last).contains(&id)
    }
}

/// Joins the ranges that touch, and drops those that exceed the limits of `memory`. Returns them sorted.
pub(super) fn join(ranges: impl Iterator<Item = IdRange>, memory: RetryMemory) -> IdRanges {
    let mut ranges = IdRanges::from_iter(ranges);

    // Ages count from the newest range, not from the node's time, so that all replicas forget alike. Expiry comes first: a replica must
    // not revive a range that the write's coordinator has dropped.
    let newest = ranges.iter().map(|range| range.tick).max().unwrap_or(0);
    let max_age = nanoseconds(memory.within.0).div_ceil(TICK_NS);
    ranges.retain(|range| newest - range.tick <= max_age);

    ranges.sort();
    ranges.dedup_by(|next, kept| {
        let touches = next.first <= kept.last.saturating_add(1);
        if touches {
            kept.last = kept.last.max(next.last);
            kept.tick = kept.tick.max(next.tick);
        }
        touches
    });

    if ranges.len() > memory.most as usize {
        ranges.sort_by_key(|range| Reverse((range.tick, range.last)));
        ranges.truncate(memory.most as usize);
        ranges.sort();
    }
    ranges
}

/// Appends ranges to an encoded clock, which has an even length. With ranges, its length is odd.
///
/// The newest tick comes first. Each range has its client, its first number, its length and its age. All of these are varints. Then come
/// a zero if one is needed to make the length odd, and that length (4 bytes, big-endian).
pub(super) fn append(clock: &mut Vec<u8>, ranges: &[IdRange]) {
    let Some(newest) = ranges.iter().map(|range| range.tick).max() else {
        return;
    };
    let start = clock.len();
    clock.reserve(USUAL_RANGE_BYTES * (ranges.len() + 2));
    encode_varint(newest, clock);
    for range in ranges {
        encode_varint((range.first ^ CLIENT_BIT) >> NUMBER_BITS, clock);
        encode_varint(range.first % (1 << NUMBER_BITS), clock);
        encode_varint(range.last - range.first, clock);
        encode_varint(newest - range.tick, clock);
    }
    if clock.len().is_multiple_of(2) {
        clock.push(0);
    }
    let length = (clock.len() - start) as u32;
    clock.extend(length.to_be_bytes());
}

/// Splits an encoded clock into what it was before [`append`], and the encoded ranges.
pub(super) fn split(clock: &[u8]) -> (&[u8], &[u8]) {
    if !clock.len().is_multiple_of(2)
        && let Some((body, length)) = clock.split_last_chunk()
        && let Some(start) = body.len().checked_sub(u32::from_be_bytes(*length) as usize)
    {
        return body.split_at(start);
    }
    (clock, &[])
}

/// Decodes the ranges that [`split`] has found, as far as they are whole.
pub(super) fn decode(mut encoded: &[u8]) -> impl Iterator<Item = IdRange> {
    let mut next = move || (!encoded.is_empty()).then(|| decode_varint(&mut encoded).ok())?;
    let newest = next();
    std::iter::from_fn(move || {
        let newest = newest?;
        let first = ((next()? << NUMBER_BITS) | next()?) ^ CLIENT_BIT;
        Some(IdRange {
            first,
            last: first.checked_add(next()?)?,
            tick: newest.checked_sub(next()?)?,
        })
    })
}

/// The size of most encoded ranges, at most.
const USUAL_RANGE_BYTES: usize = 8;
/// The unit in which ranges are dated: 100 ms, so that an age of up to 12 s takes one byte.
const TICK_NS: u64 = 100_000_000;
/// The bit that is set in the id of every client's operation.
const CLIENT_BIT: u64 = 1 << 63;
/// The bits of an id that count a client's operations. The next one marks the record of an update.
const NUMBER_BITS: u32 = 47;

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tidemark_core::span::Span;

    fn range(first: u64, last: u64, second: u64) -> IdRange {
        let client = CLIENT_BIT | (1 << 48);
        IdRange::new(
            client + first..=client + last,
            Timestamp(second * 1_000_000_000),
        )
    }

    /// If this fails, a write that the clock has not seen is dropped as a copy, or clocks grow with every write.
    #[test]
    fn ranges_are_joined_only_where_they_touch() {
        let ranges = [
            range(9, 12, 3),
            range(1, 4, 1),
            range(5, 7, 2),
            range(1, 4, 1),
        ];
        let joined = join(ranges.into_iter(), RetryMemory::default()).to_vec();
        assert_eq!(joined, [range(1, 7, 2), range(9, 12, 3)]);
    }

    /// If this fails, clocks grow without bound, or forget a write that a client may still retry.
    #[test]
    fn the_oldest_ranges_leave_by_age_and_by_count() {
        let left = |within_s, most| {
            let within = Span(Duration::from_secs(within_s));
            let ranges = [range(1, 1, 30), range(3, 3, 10), range(5, 5, 20)];
            join(ranges.into_iter(), RetryMemory { within, most }).to_vec()
        };
        let latest = [range(1, 1, 30), range(5, 5, 20)];
        assert_eq!(left(20, 3).len(), 3);
        assert_eq!(left(19, 3), latest);
        assert_eq!(left(20, 2), latest);
    }

    /// If this fails, stored clocks are misread after an upgrade.
    #[test]
    fn ranges_are_appended_as_varints_with_their_length() {
        let ranges = [range(1, 4, 1), range(9, 12, 3)];
        let mut clock = vec![7, 7];
        append(&mut clock, &ranges);
        assert_eq!(clock, [7, 7, 30, 2, 1, 3, 20, 2, 9, 3, 0, 0, 0, 0, 9]);
        let (rest, encoded) = split(&clock);
        assert_eq!(rest, [7, 7]);
        assert_eq!(Vec::from_iter(decode(encoded)), ranges);
    }
}
