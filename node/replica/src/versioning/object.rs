//! The encoding of siblings that share one clock: each version stores its own dot, followed by the shared clock.
//!
//! If a replica has seen a dot but no longer holds its version, that version was superseded. Joining objects is therefore exact in any
//! order. A coordinator that is not a replica issues isolated dots, so its writes cover only their contexts. Remembered operations work
//! like dots: they identify a retry even if another coordinator has stamped it again.
//!
//! Reference: Preguiça et al., Dotted version vectors, 2012, §4.2; Almeida et al., Scalable and accurate causality
//! tracking for eventually consistent stores, DAIS 2014, §4.

use crate::versioning::dated_set::{RetryMemory, dots};
use crate::versioning::dot_set::Dot;
use crate::versioning::versions::is_written_by;
use crate::versioning::{NewWrite, StampedWrite, Versions, WriteActor, dated_set, dot_set};
use bytes::Bytes;
use std::cmp::{Reverse, min_by_key};
use tidemark_core::id::{Actor, OperationId};
use tidemark_core::time::Timestamp;
use tidemark_core::wire::StoredVersion;

/// The clock that all versions of an object share; empty if there are no versions.
pub(crate) fn clock_of(versions: &[StoredVersion]) -> &[u8] {
    versions
        .first()
        .and_then(|version| version.clock.get(Dot::LENGTH..))
        .unwrap_or_default()
}

/// The shared clock, as a context for a client.
pub(crate) fn context_of(versions: &[StoredVersion]) -> Bytes {
    versions
        .first()
        .map_or_else(Bytes::new, |version| version.clock.slice(Dot::LENGTH..))
}

/// The dots that an object has seen.
pub(crate) fn mark(versions: &[StoredVersion]) -> Bytes {
    Bytes::copy_from_slice(dots(clock_of(versions)))
}

/// The dots of both marks.
pub(crate) fn join_marks(a: &[u8], b: &[u8]) -> Option<Bytes> {
    (dot_set::is_valid(a) && dot_set::is_valid(b)).then(|| dot_set::join(a, b).into())
}

/// The dot that stamped a version.
pub(crate) fn dot_of(version: &StoredVersion) -> Dot {
    Dot::from_bytes(&version.clock)
        .expect("stored versions open with their dot: checked on arrival")
}

/// The dot for a new write. A replica continues from its highest counter in the stored clock and the client's context.
pub(crate) fn next_dot(held: &[u8], write: &NewWrite<'_>) -> Dot {
    match write.stamp {
        WriteActor::Replica(actor) => {
            let last = |clock| dot_set::last(dots(clock), actor);
            let counter = 1 + last(held).max(last(write.context));
            Dot { actor, counter }
        }
        WriteActor::Outside(actor, counter) => Dot { actor, counter },
    }
}

/// Builds an object from the `kept` versions and the new write, all sharing `clock`.
pub(crate) fn with_written<'a>(
    kept: impl Iterator<Item = &'a StoredVersion>,
    dot: Dot,
    write: NewWrite<'_>,
    clock: &[u8],
) -> Versions {
    let written = StoredVersion {
        clock: Bytes::new(),
        value: write.value,
        operation: write.operation.bits(),
    };
    let kept = kept.map(|version| (dot_of(version), version));
    object(kept.chain([(dot, &written)]).collect(), clock)
}

/// The same versions with a new shared clock, which must contain their dots.
pub(crate) fn under(clock: &[u8], versions: &Versions) -> Versions {
    let dotted = versions.iter().map(|version| (dot_of(version), version));
    object(dotted.collect(), clock)
}

/// Whether a clock covers a version.
pub(crate) fn covers(clock: &[u8], version: &StoredVersion) -> bool {
    dot_set::contains(dots(clock), dot_of(version))
        || dated_set::remembers(clock, OperationId::from_bits(version.operation))
}

/// Handles a retry of a write that was already applied. The stored versions stay unchanged and are sent again, in case a replica missed
/// them. `None` if the write is not recognized as a retry.
pub(crate) fn repeated(
    stored: &Versions,
    write: &NewWrite<'_>,
    memory: RetryMemory,
) -> Option<StampedWrite> {
    let is_it = |version: &&StoredVersion| is_same(version, write.operation.bits(), &write.value);
    let own = stored.iter().find(is_it);
    let is_known = own.is_some() || dated_set::remembers(clock_of(stored), write.operation);
    if !write.may_repeat || !is_known {
        return None;
    }
    let context = own.map_or_else(
        || write.context.to_vec(),
        |own| dated_set::with(write.context, dot_of(own), None),
    );
    let context = dated_set::remember(&context, write.operation, write.now.wall, memory);
    Some(StampedWrite {
        held: stored.clone(),
        sent: stored.clone(),
        context: context.into(),
    })
}

/// Whether an object holds the version of an operation, or remembers that the operation was applied.
pub(crate) fn has_applied(versions: &Versions, operation: OperationId) -> bool {
    let clock = clock_of(versions);
    is_written_by(versions, operation)
        || dated_set::remembers(clock, operation)
        || dated_set::remembers(clock, record_of_update(operation))
}

/// The context, with a record that this update was applied.
pub(crate) fn remember_update(
    context: &[u8],
    update: OperationId,
    wall: Timestamp,
    memory: RetryMemory,
) -> Bytes {
    dated_set::remember(context, record_of_update(update), wall, memory).into()
}

/// The id under which a clock remembers an update. It differs from the update's own id, so that the record [covers] no version.
///
/// Every copy of a put writes the same value, so a replica may drop one if it remembers another. Two copies of an update may have read
/// different versions. Dropping one result would also drop the updates that only it includes.
fn record_of_update(update: OperationId) -> OperationId {
    OperationId::new(update.issuer(), update.sequence() | UPDATE_RECORD_BIT)
}

/// The context to return for a write with this dot. It covers the write and the versions that its client had read.
pub(crate) fn context_with(
    dot: Dot,
    write: &NewWrite<'_>,
    date: Option<Timestamp>,
    memory: RetryMemory,
) -> Bytes {
    let context = dated_set::with(write.context, dot, date);
    Bytes::from(match write.may_repeat {
        true => dated_set::remember(&context, write.operation, write.now.wall, memory),
        false => context,
    })
}

/// Joins the objects of two replicas.
pub(crate) fn sync(a: &Versions, b: &Versions, memory: RetryMemory) -> Versions {
    if a == b || b.is_empty() {
        return a.clone();
    }
    if a.is_empty() {
        return b.clone();
    }
    let (left, right) = (clock_of(a), clock_of(b));
    let clock = dated_set::join(left, right, memory);
    let mut kept: Vec<(Dot, &StoredVersion)> = Vec::with_capacity(a.len() + b.len());
    for version in a {
        let dot = dot_of(version);
        match same(version, b) {
            Some(other) => kept.push(min_by_key((dot, version), (dot_of(other), other), rank)),
            None if planted!("sibling-lost-in-join") && !kept.is_empty() => {}
            None if !covers(right, version) => kept.push((dot, version)),
            None => {}
        }
    }
    let is_back = planted!("resurrecting-delete") && a.iter().all(|held| held.value.is_none());
    for version in b {
        if (is_back || !covers(left, version)) && same(version, a).is_none() {
            kept.push((dot_of(version), version));
        }
    }
    // A delete without a context that is retried elsewhere may supersede what has superseded it. One tombstone must keep the clock.
    if kept.is_empty() {
        let tombstones = a.iter().chain(b).filter(|version| version.value.is_none());
        kept.extend(tombstones.map(|it| (dot_of(it), it)).min_by_key(rank));
    }
    // Two stamps of one write may both have matched the same version in `b`.
    kept.sort_unstable_by_key(rank);
    kept.dedup_by_key(|(dot, _)| *dot);
    object(kept, &clock)
}

/// Which of two versions that count as the same stays: the lower rank. An operation that was stamped twice keeps its smaller dot.
/// Two writes share a dot if a replica lost the key's clock in between. One of them is lost, but every replica must lose the same.
fn rank<'a>((dot, version): &(Dot, &'a StoredVersion)) -> (Dot, Reverse<(u64, &'a Option<Bytes>)>) {
    (*dot, Reverse((version.operation, &version.value)))
}

/// Finds `version` in `others`, either by its dot or as the same write with a different dot.
fn same<'a>(version: &StoredVersion, others: &'a Versions) -> Option<&'a StoredVersion> {
    match others.binary_search_by_key(&dot_of(version), dot_of) {
        Ok(index) => Some(&others[index]),
        Err(_) => others
            .iter()
            .find(|other| is_same(other, version.operation, &version.value)),
    }
}

/// Whether an operation wrote a version. Reusing an operation id for a different value does not count as a retry.
fn is_same(version: &StoredVersion, operation: u64, value: &Option<Bytes>) -> bool {
    operation != 0 && version.operation == operation && version.value == *value
}

/// The (actor, counter) pairs of a version's clock or of a context.
pub(crate) fn describe(clock: &[u8]) -> Vec<(Actor, u64)> {
    // A version's clock starts with a 12-byte dot. A context has only 16-byte records and possibly an 8-byte footer.
    let is_version = clock.len() % 8 == Dot::LENGTH % 8;
    let skipped = if is_version { Dot::LENGTH } else { 0 };
    dot_set::describe(dots(clock.get(skipped..).unwrap_or_default()))
}

/// A version's dot as a single (actor, counter) pair. The rest of its clock is shared with its siblings.
pub(crate) fn describe_dot(clock: &[u8]) -> Vec<(Actor, u64)> {
    let dot = Dot::from_bytes(clock).into_iter();
    dot.map(|dot| (dot.actor, dot.counter.into())).collect()
}

/// The latest actor in an object's clock that has the same node and life as `of`.
pub(crate) fn last_actor(versions: &Versions, of: Actor) -> Option<Actor> {
    let actors = dot_set::describe(dots(clock_of(versions))).into_iter();
    actors
        .map(|(actor, _)| actor)
        .rfind(|actor| actor.shares_life(of))
}

/// Whether the versions are a well-formed object.
pub(crate) fn is_valid(versions: &Versions) -> bool {
    let clock = clock_of(versions);
    let mut previous = None;
    dated_set::is_valid(clock)
        && versions.iter().all(|version| {
            let Some((dot, rest)) = version.clock.split_at_checked(Dot::LENGTH) else {
                return false;
            };
            let dot = Dot::from_bytes(dot);
            let ascends = previous < Some(dot);
            previous = Some(dot);
            ascends && rest == clock && dot.is_some_and(|dot| dot_set::contains(dots(clock), dot))
        })
}

/// Builds an object from these versions, sorted by dot and sharing `clock`.
fn object(mut versions: Vec<(Dot, &StoredVersion)>, clock: &[u8]) -> Versions {
    versions.sort_unstable_by_key(|(dot, _)| *dot);
    let restamp = |(dot, version): (Dot, &StoredVersion)| {
        if version.clock.get(Dot::LENGTH..) == Some(clock) {
            return version.clone();
        }
        let mut bytes = Vec::with_capacity(Dot::LENGTH + clock.len());
        bytes.extend_from_slice(&dot.to_bytes());
        bytes.extend_from_slice(clock);
        StoredVersion {
            clock: Bytes::from(bytes),
            ..version.clone()
        }
    };
    versions.into_iter().map(restamp).collect()
}

/// The highest bit of an operation's number, which no client counts up to.
const UPDATE_RECORD_BIT: u64 = 1 << 47;

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tidemark_core::id::NodeId;
    use tidemark_core::time::Now;

    /// If this fails, a key loses its clock: its next write gets a dot that other replicas have seen, and they drop it.
    #[test]
    fn deletes_that_have_superseded_each_other_leave_a_tombstone() {
        let memory = RetryMemory::default();
        let delete = |stored: &Versions, node, name: &str| {
            let write = NewWrite {
                context: clock_of(stored),
                value: None,
                operation: name.parse().unwrap(),
                may_repeat: true,
                stamp: WriteActor::Replica(Actor::new(NodeId::node(node), 1, 1)),
                now: Now::at(Timestamp(0), Duration::ZERO),
            };
            let dot = next_dot(clock_of(stored), &write);
            let clock = context_with(dot, &write, None, memory);
            with_written([].iter(), dot, write, &clock)
        };
        let one = delete(&delete(&Versions::new(), 1, "c1.1"), 1, "c2.1");
        let other = delete(&delete(&Versions::new(), 2, "c2.1"), 2, "c1.1");
        let joined = sync(&one, &other, memory);
        assert_eq!((joined.len(), &joined), (1, &sync(&other, &one, memory)));
        assert_eq!(
            mark(&joined),
            join_marks(&mark(&one), &mark(&other)).unwrap()
        );
    }
}
