//! The vector clock of a key, which also serves as a client's context.
//!
//! A clock is a set of dots ([`crate::versioning::dot_set`]), one for each write that it has seen. It can also record when each actor last
//! wrote (for pruning) and which operations were applied recently (to detect retries).
//!
//! Clocks are stored and sent as bytes, and are compared in that form. The dots come first. If the clock has *dates*, they follow, sorted
//! by actor, and then their number (8 bytes, big-endian). The remembered operations come last ([`crate::versioning::remembered`]). A clock
//! that release 0.1.5 or an earlier one has stored lists its operations one by one, among the dates.
//!
//! Reference: DeCandia et al., Dynamo, SOSP 2007, §4.4 (a timestamp beside each pair, the oldest pair is removed);
//! Riak KV, `vclock.erl`, `prune`.

use crate::properties::RetryMemory;
use crate::versioning::dot_set::{self, Dot};
use crate::versioning::remembered::{self, IdRange, IdRanges};
use bytes::Bytes;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;
use tidemark_core::id::{Actor, OperationId, Role};
use tidemark_core::span::Span;
use tidemark_core::time::Timestamp;

/// A vector clock: the set of writes that a key or a client has seen.
///
/// Clocks are partially ordered. `a >= b` if `a` has seen every write that `b` has seen, and two clocks are *concurrent* if neither has
/// seen all writes of the other. Only the writes (*dots*) count in comparisons, not the timestamps that a clock may also hold. A clock
/// borrows stored bytes without decoding them.
#[derive(Clone, Debug, Default)]
pub(crate) struct VectorClock<'a> {
    bytes: Cow<'a, [u8]>,
}

impl<'a> VectorClock<'a> {
    /// Views bytes as a clock. Bytes from a peer or a client must pass [`VectorClock::is_valid`] before they are compared or merged.
    pub(crate) fn from_bytes(bytes: &'a [u8]) -> Self {
        Self {
            bytes: Cow::Borrowed(bytes),
        }
    }

    /// The whole encoded clock, including the timestamps of its actors and operations.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The encoded clock as a context for a client. The bytes are copied only if they were borrowed.
    pub(crate) fn into_bytes(self) -> Bytes {
        self.bytes.into_owned().into()
    }

    /// The encoded set of writes that the clock has seen, without the timestamps that follow it.
    pub(crate) fn dots(&self) -> &[u8] {
        self.parts().dots
    }

    /// True if the bytes are a well-formed clock.
    pub(crate) fn is_valid(&self) -> bool {
        let ClockParts { dots, dates, .. } = self.parts();
        let ids = || dates.iter().map(|record| decode_date(record).0);
        let is_known = |id| is_operation(id) || dot_set::last(dots, Actor::from_bits(id)) > 0;
        dot_set::is_valid(dots)
            && ids().is_sorted_by(|id, next_id| id < next_id)
            && ids().all(is_known)
    }

    /// True if the clock has seen the write with this dot.
    pub(crate) fn contains(&self, dot: Dot) -> bool {
        dot_set::contains(self.dots(), dot)
    }

    /// The greatest counter of `actor`; 0 if the clock has seen none of its writes.
    pub(crate) fn counter(&self, actor: Actor) -> u32 {
        dot_set::last(self.dots(), actor)
    }

    /// Each actor with its greatest counter, sorted by actor. These are Dynamo's (node, counter) pairs.
    pub(crate) fn counters(&self) -> Vec<(Actor, u64)> {
        dot_set::describe(self.dots())
    }

    /// True if the clock remembers that `operation` was applied.
    pub(crate) fn remembers(&self, operation: OperationId) -> bool {
        let id = operation.bits();
        is_operation(id) && self.operations().any(|range| range.contains(id))
    }

    /// The least clock that is `>=` both clocks. Each actor keeps its later timestamp. `memory` limits how many operations are
    /// remembered, and for how long.
    #[must_use]
    pub(crate) fn merge(
        &self,
        other: &VectorClock<'_>,
        memory: RetryMemory,
    ) -> VectorClock<'static> {
        let mut dates = self.dates();
        for (actor, date) in other.dates() {
            let latest = dates.entry(actor).or_default();
            *latest = date.max(*latest);
        }
        let operations = self.operations().chain(other.operations());
        let dots = dot_set::join(self.dots(), other.dots());
        encode(dots, &dates, &remembered::join(operations, memory))
    }

    /// A copy of the clock with one more dot. If `written_at` is given, it is recorded as the time of the actor's last write.
    #[must_use]
    pub(crate) fn with_dot(&self, dot: Dot, written_at: Option<Timestamp>) -> VectorClock<'static> {
        let mut dates = self.dates();
        if let Some(Timestamp(date)) = written_at {
            dates.insert(dot.actor.bits(), date);
        }
        let operations = IdRanges::from_iter(self.operations());
        encode(dot_set::with(self.dots(), dot), &dates, &operations)
    }

    /// A copy of the clock that also remembers the operations with these ids, if a client issued them. Only a client keeps the id of a
    /// request when it sends it again.
    #[must_use]
    pub(crate) fn with_operations(
        &self,
        ids: RangeInclusive<u64>,
        applied_at: Timestamp,
        memory: RetryMemory,
    ) -> VectorClock<'static> {
        let added = is_operation(*ids.end()).then(|| IdRange::new(ids, applied_at));
        let operations = remembered::join(self.operations().chain(added), memory);
        encode(self.dots().to_vec(), &self.dates(), &operations)
    }

    /// Prunes the actors that exceed the size or age limit, oldest first, except those in `keep`. An actor without a timestamp counts as
    /// oldest. `None` if there is nothing to prune.
    #[must_use]
    pub(crate) fn pruned(
        &self,
        limits: PruningLimits,
        now: Timestamp,
        keep: &[Actor],
    ) -> Option<VectorClock<'static>> {
        let counters = self.counters();
        let mut actor_count = counters.len();
        let mut dates = self.dates();
        let date_of = |actor: Actor| dates.get(&actor.bits()).copied().unwrap_or(0);
        let mut oldest_first: Vec<(u64, Actor)> = counters
            .into_iter()
            .map(|(actor, _)| (date_of(actor), actor))
            .collect();
        oldest_first.retain(|(_, actor)| !keep.contains(actor));
        oldest_first.sort_unstable();

        let mut pruned_actors = Vec::new();
        for (date, actor) in oldest_first {
            let age = now.0.saturating_sub(date);
            let is_protected = actor_count <= limits.small || age < limits.young;
            let is_within_limits = actor_count <= limits.big && age <= limits.old;
            // The remaining actors are no older, so they stay too.
            if is_protected || is_within_limits {
                break;
            }
            pruned_actors.push(actor);
            actor_count -= 1;
        }
        if pruned_actors.is_empty() {
            return None;
        }
        for actor in &pruned_actors {
            dates.remove(&actor.bits());
        }
        let dots = dot_set::without(self.dots(), &pruned_actors);
        Some(encode(
            dots,
            &dates,
            &IdRanges::from_iter(self.operations()),
        ))
    }

    fn parts(&self) -> ClockParts<'_> {
        let (rest, operations) = remembered::split(&self.bytes);
        let (dots, dates) = split_dates(rest).unwrap_or((rest, &[]));
        ClockParts {
            dots,
            dates: dates.as_chunks().0,
            operations,
        }
    }

    /// When each actor last wrote, by the actor's bits.
    fn dates(&self) -> BTreeMap<u64, u64> {
        let dates = self.parts().dates.iter().map(decode_date);
        dates.filter(|(id, _)| !is_operation(*id)).collect()
    }

    fn operations(&self) -> impl Iterator<Item = IdRange> {
        let parts = self.parts();
        let dates = parts.dates.iter().map(decode_date);
        let listed = dates.filter(|(id, _)| is_operation(*id));
        let listed = listed.map(|(id, date)| IdRange::new(id..=id, Timestamp(date)));
        remembered::decode(parts.operations).chain(listed)
    }
}

impl PartialEq for VectorClock<'_> {
    fn eq(&self, other: &Self) -> bool {
        // Equal sets of dots have equal bytes.
        self.dots() == other.dots()
    }
}

impl PartialOrd for VectorClock<'_> {
    /// The causal order of two clocks; `None` if they are concurrent.
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        match (self.le(other), self.ge(other)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Less),
            (false, true) => Some(Ordering::Greater),
            (false, false) => None,
        }
    }

    /// True if this clock has seen every write that `other` has seen. This takes one pass over the dots, and `partial_cmp` takes two.
    fn ge(&self, other: &Self) -> bool {
        dot_set::covers(self.dots(), other.dots())
    }

    fn le(&self, other: &Self) -> bool {
        other.ge(self)
    }
}

impl Default for RetryMemory {
    fn default() -> Self {
        Self {
            within: Span(Duration::from_secs(10)),
            most: 256,
        }
    }
}

/// The size and age limits for pruning a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PruningLimits {
    /// A clock with at most this many actors is never pruned.
    pub(crate) small: usize,
    /// A clock with more actors than this loses its oldest ones.
    pub(crate) big: usize,
    /// Pruning keeps an actor in the clock if the actor wrote within this many nanoseconds.
    pub(crate) young: u64,
    /// An actor that has not written for more than this many nanoseconds is pruned.
    pub(crate) old: u64,
}

/// The parts of an encoded clock.
struct ClockParts<'a> {
    dots: &'a [u8],
    dates: &'a [[u8; DATE_BYTES]],
    operations: &'a [u8],
}

/// Splits the encoded dots and dates of a clock; `None` if it has no dates.
fn split_dates(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (body, footer) = bytes.split_last_chunk::<FOOTER_BYTES>()?;
    // Runs of dots have the same size as dates. So the length leaves room for a footer only if the clock has dates.
    let count = usize::try_from(u64::from_be_bytes(*footer)).ok()?;
    if !body.len().is_multiple_of(DATE_BYTES) || count == 0 {
        return None;
    }
    Some(body.split_at(body.len().checked_sub(count.checked_mul(DATE_BYTES)?)?))
}

/// The id and the wall time of an encoded date.
fn decode_date(date: &[u8; DATE_BYTES]) -> (u64, u64) {
    let both = u128::from_be_bytes(*date);
    ((both >> 64) as u64, both as u64)
}

/// True if an id belongs to a client's operation. Clients are never actors.
fn is_operation(id: u64) -> bool {
    OperationId::from_bits(id).issuer().role() == Role::Client
}

/// Builds a clock from an encoded set of dots, the timestamps of its actors, and the operations that it remembers.
fn encode(
    dots: Vec<u8>,
    dates: &BTreeMap<u64, u64>,
    operations: &[IdRange],
) -> VectorClock<'static> {
    let mut bytes = dots;
    for (actor, date) in dates {
        bytes.extend(actor.to_be_bytes());
        bytes.extend(date.to_be_bytes());
    }
    if !dates.is_empty() {
        bytes.extend((dates.len() as u64).to_be_bytes());
    }
    remembered::append(&mut bytes, operations);
    VectorClock {
        bytes: Cow::Owned(bytes),
    }
}

/// The size of a date: an id, and a wall time in nanoseconds. Each takes 8 bytes, big-endian.
const DATE_BYTES: usize = 16;
/// The size in bytes of the footer of a clock with timestamps. The footer holds the number of timestamp records.
const FOOTER_BYTES: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_core::id::NodeId;

    const LIMITS: PruningLimits = PruningLimits {
        small: 1,
        big: 3,
        young: 10,
        old: 50,
    };

    fn actor(number: u16) -> Actor {
        Actor::new(NodeId::node(number), 1, 1)
    }

    fn dot(number: u16, counter: u32) -> Dot {
        Dot {
            actor: actor(number),
            counter,
        }
    }

    /// A clock in which each of these actors wrote once, at these times.
    fn clock(dates: &[(u16, u64)]) -> VectorClock<'static> {
        dates
            .iter()
            .fold(VectorClock::default(), |clock, (number, at)| {
                clock.with_dot(dot(*number, 1), Some(Timestamp(*at)))
            })
    }

    /// A clock without dates that has seen these (node, counter) dots.
    fn undated(dots: &[(u16, u32)]) -> VectorClock<'static> {
        dots.iter()
            .fold(VectorClock::default(), |clock, (number, counter)| {
                clock.with_dot(dot(*number, *counter), None)
            })
    }

    /// Dynamo, Figure 3. If this fails, a concurrent version counts as an ancestor and is dropped, or an ancestor stays as a sibling.
    #[test]
    fn clocks_are_ordered_as_in_the_dynamo_paper() {
        let d1 = undated(&[(1, 1)]);
        let d2 = d1.with_dot(dot(1, 2), None);
        let d3 = d2.with_dot(dot(2, 1), None);
        let d4 = d2.with_dot(dot(3, 1), None);
        let d5 = d3
            .merge(&d4, RetryMemory::default())
            .with_dot(dot(1, 3), None);
        assert!(VectorClock::default() < d1 && d1 < d2 && d2 < d3 && d2 < d4);
        assert_eq!(d3.partial_cmp(&d4), None);
        assert!(d5 > d3 && d5 > d4);
        assert_eq!(d5.counters(), [(actor(1), 3), (actor(2), 1), (actor(3), 1)]);
    }

    /// If this fails, a write through a coordinator that is not a replica supersedes an earlier write that its client had not read.
    #[test]
    fn a_later_dot_does_not_cover_the_gap_before_it() {
        let first = undated(&[(1, 1)]);
        let second = undated(&[(1, 2)]);
        assert_eq!(second.counter(actor(1)), 2);
        assert!(!second.contains(dot(1, 1)));
        assert_eq!(first.partial_cmp(&second), None);
    }

    /// If this fails, a context counts as outdated only because its dates differ from those of the stored clock.
    #[test]
    fn dates_do_not_count_in_comparisons() {
        let dated = clock(&[(1, 5)]);
        let plain = undated(&[(1, 1)]);
        assert_ne!(dated.as_bytes(), plain.as_bytes());
        assert_eq!(dated, plain);
        assert_eq!(dated.partial_cmp(&plain), Some(Ordering::Equal));
    }

    /// If this fails, the comparison operators contradict each other, or a merge loses or invents a write.
    #[test]
    fn a_merge_is_the_least_upper_bound() {
        let all_dots = [(1, 1), (1, 2), (1, 3), (2, 1)];
        // Bit i of a mask says whether the clock has seen the i-th dot.
        let of_mask = |mask: u8| {
            let indices = (0..all_dots.len()).filter(|index| mask & (1 << index) != 0);
            undated(&indices.map(|index| all_dots[index]).collect::<Vec<_>>())
        };
        for left_mask in 0..16 {
            for right_mask in 0..16 {
                let left = of_mask(left_mask);
                let right = of_mask(right_mask);
                let union = left_mask | right_mask;
                assert_eq!(left.merge(&right, RetryMemory::default()), of_mask(union));
                assert_eq!(left >= right, union == left_mask);
                assert_eq!(left <= right, union == right_mask);
                assert_eq!(left < right, union == right_mask && left_mask != right_mask);
            }
        }
    }

    /// If this fails, stored clocks and the contexts that clients hold are misread after an upgrade.
    #[test]
    fn the_encoding_is_dots_then_dates_then_their_count() {
        let id = actor(1).bits().to_be_bytes();
        let run = [0, 0, 0, 1, 0, 0, 0, 1];
        let expected = [id, run, id, 5_u64.to_be_bytes(), 1_u64.to_be_bytes()].concat();
        assert_eq!(clock(&[(1, 5)]).into_bytes(), expected);
    }

    /// If this fails, a clock keeps actors that Riak drops, or loses some that it keeps.
    #[test]
    fn the_oldest_leave_by_size_and_age_as_in_riak() {
        let check = |dates: &[(u16, u64)], keep: &[u16], left: &[u16]| {
            let clock = clock(dates);
            let keep: Vec<_> = keep.iter().map(|number| actor(*number)).collect();
            let pruned = clock.pruned(LIMITS, Timestamp(100), &keep);
            assert_eq!(pruned.is_none(), dates.len() == left.len());
            let pruned = pruned.unwrap_or(clock);
            assert!(pruned.is_valid());
            let actors = pruned.counters().into_iter();
            let actors: Vec<_> = actors.map(|(actor, _)| actor.node().number()).collect();
            assert_eq!(actors, left, "{dates:?}");
        };
        // Small, young, and within both bounds.
        check(&[(1, 0)], &[], &[1]);
        check(&[(1, 91), (2, 92), (3, 93), (4, 94)], &[], &[1, 2, 3, 4]);
        check(&[(1, 60), (2, 70), (3, 80)], &[], &[1, 2, 3]);
        // Too many, too old, and both. Ties in age are broken by actor order.
        check(&[(1, 80), (2, 60), (3, 70), (4, 75)], &[], &[1, 3, 4]);
        check(&[(1, 10), (2, 60), (3, 20)], &[], &[2]);
        check(&[(1, 60), (2, 60), (3, 60), (4, 60)], &[], &[2, 3, 4]);
        check(&[(1, 60), (2, 60), (3, 60), (4, 60)], &[1], &[1, 3, 4]);
    }

    /// If this fails, replicas that exchange clocks end up with different dates.
    #[test]
    fn joining_keeps_the_later_date() {
        let left = clock(&[(1, 5), (2, 9)]);
        let right = clock(&[(1, 7), (3, 1)]);
        let merge = |a: &VectorClock<'_>, b: &VectorClock<'_>| {
            a.merge(b, RetryMemory::default()).into_bytes()
        };
        assert_eq!(
            merge(&left, &right),
            clock(&[(1, 7), (2, 9), (3, 1)]).as_bytes()
        );
        assert_eq!(merge(&left, &right), merge(&right, &left));
        assert_eq!(merge(&left, &VectorClock::default()), left.as_bytes());
    }

    /// If this fails, a retry after an upgrade takes effect again.
    #[test]
    fn operations_among_the_dates_are_remembered() {
        let operation = |number| OperationId::new(NodeId::client(1), number);
        let dates = BTreeMap::from([1, 3].map(|number| (operation(number).bits(), 5)));
        let stored = encode(undated(&[(1, 2)]).dots().to_vec(), &dates, &[]);
        let merged = stored.merge(&clock(&[(2, 9)]), RetryMemory::default());
        for clock in [stored, merged] {
            assert!(clock.is_valid());
            let remembered = [1, 2, 3].map(|number| clock.remembers(operation(number)));
            assert_eq!(remembered, [true, false, true]);
        }
    }

    /// If this fails, malformed input is accepted as dates, and later comparisons misread it.
    #[test]
    fn other_bytes_are_no_dated_clock() {
        let is_valid = |bytes: &[u8]| VectorClock::from_bytes(bytes).is_valid();
        let sound = clock(&[(1, 5), (2, 9)]).into_bytes();
        let length = sound.len();
        let undated = VectorClock::from_bytes(&sound).dots().to_vec();
        let stranger = BTreeMap::from([(actor(3).bits(), 1)]);
        let date_of_nobody = encode(undated.clone(), &stranger, &[]).as_bytes().to_vec();
        let no_date = [&undated[..], &[0; FOOTER_BYTES]].concat();
        let backwards = [
            &undated[..],
            &sound[length - FOOTER_BYTES - DATE_BYTES..length - FOOTER_BYTES],
            &sound[length - FOOTER_BYTES - 2 * DATE_BYTES..length - FOOTER_BYTES - DATE_BYTES],
            &sound[length - FOOTER_BYTES..],
        ]
        .concat();
        let endless = [&undated[..], &[0xff; FOOTER_BYTES]].concat();
        assert!(is_valid(&sound) && is_valid(&undated) && is_valid(&[]));
        for clock in [date_of_nobody, no_date, backwards, endless] {
            assert!(!is_valid(&clock), "{clock:?}");
        }
        assert!(!is_valid(&sound[..length - 1]));
    }
}
