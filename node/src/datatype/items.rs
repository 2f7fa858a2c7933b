//! Named items that can be added and removed concurrently: the state that sets, maps and lists share.
//!
//! Every item has its own dot, and a version vector covers all dots ever seen. If a state covers a dot but lacks its item, the item was
//! removed, so removals need no tombstones.
//!
//! Reference: Bieniusa et al., An optimized conflict-free replicated set, 2012, §4. Departs from it: dots count nanoseconds of a hybrid
//! clock. They therefore order concurrent writes, and an actor does not reuse them after the key was deleted.

use super::Author;
use super::stored::{decoded, encoded};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Items {
    /// The highest stamp of each actor.
    #[prost(btree_map = "fixed64, fixed64", tag = "1")]
    clock: BTreeMap<u64, u64>,
    /// Sorted. Items with the same name are concurrent, and the latest comes last.
    #[prost(message, repeated, tag = "2")]
    items: Vec<Item>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub(super) struct Item {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) name: Bytes,
    #[prost(fixed64, tag = "2")]
    stamp: u64,
    #[prost(fixed64, tag = "3")]
    pub(super) actor: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) value: Bytes,
    /// Replaces the value if the item is the sum of its actor's increments.
    #[prost(sint64, optional, tag = "5")]
    pub(super) amount: Option<i64>,
}

impl Items {
    /// Joins two encoded states.
    pub(super) fn join(a: &Bytes, b: &Bytes) -> Bytes {
        let (a, b): (Self, Self) = (decoded(a), decoded(b));
        let kept = a.items.iter().filter(|item| !b.has_removed(item));
        let more = b.items.iter().filter(|item| !a.has_removed(item));
        let mut items: Vec<_> = kept.chain(more).cloned().collect();
        items.sort();
        items.dedup();
        let mut clock = a.clock;
        for (actor, stamp) in b.clock {
            let highest = clock.entry(actor).or_default();
            *highest = stamp.max(*highest);
        }
        encoded(&Self { clock, items })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The items of each name, in the order of the names.
    pub(super) fn groups(&self) -> impl Iterator<Item = &[Item]> {
        self.items.chunk_by(|a, b| a.name == b.name)
    }

    /// The latest item of each name, in the order of the names.
    pub(super) fn latest(&self) -> impl Iterator<Item = &Item> {
        self.groups().filter_map(<[Item]>::last)
    }

    pub(super) fn named(&self, name: &[u8]) -> &[Item] {
        &self.items[self.range(name)]
    }

    /// Replaces the items of a name. Returns whether the name is new.
    pub(super) fn put(&mut self, name: &Bytes, value: &Bytes, by: Author) -> bool {
        let is_new = !self.remove(name);
        self.insert(name, value, None, by);
        is_new
    }

    /// Replaces the actor's own sum under a name.
    pub(super) fn put_amount(&mut self, name: &Bytes, amount: i64, by: Author) {
        let actor = by.actor.bits();
        self.retain(|item| item.name != name || item.actor != actor || item.amount.is_none());
        self.insert(name, &Bytes::new(), Some(amount), by);
    }

    /// Removes the items of a name. Returns whether there were any.
    pub(super) fn remove(&mut self, name: &[u8]) -> bool {
        self.items.drain(self.range(name)).count() > 0
    }

    pub(super) fn retain(&mut self, keeps: impl FnMut(&Item) -> bool) {
        self.items.retain(keeps);
    }

    /// The stamp of the next item.
    pub(super) fn next_stamp(&self, by: Author) -> u64 {
        let highest = self.clock.values().max().copied().unwrap_or_default();
        by.wall.0.max(highest.saturating_add(1))
    }

    fn insert(&mut self, name: &Bytes, value: &Bytes, amount: Option<i64>, by: Author) {
        let (actor, stamp) = (by.actor.bits(), self.next_stamp(by));
        self.clock.insert(actor, stamp);
        let item = Item {
            name: name.clone(),
            stamp,
            actor,
            value: value.clone(),
            amount,
        };
        self.items.insert(self.range(name).end, item);
    }

    fn range(&self, name: &[u8]) -> Range<usize> {
        let start = self.items.partition_point(|item| item.name[..] < *name);
        let same = self.items[start..].iter().take_while(|it| it.name == name);
        start..start + same.count()
    }

    fn has_removed(&self, item: &Item) -> bool {
        let highest = self.clock.get(&item.actor);
        highest.is_some_and(|stamp| item.stamp <= *stamp) && self.items.binary_search(item).is_err()
    }
}
