//! Applies many updates to one collection. [`super::apply`] would decode and encode the whole collection for each.

use super::items::OrSet;
use super::stored::{EncodedValue, decoded, encoded};
use super::{UpdateAuthor, list, map, set};
use crate::request::{ListUpdate, MapUpdate, SetUpdate, Update, UpdateOutcome};
use bytes::Bytes;
use std::time::Duration;
use tidemark_core::id::Actor;
use tidemark_core::time::Timestamp;

/// A set, map or list that stays decoded between updates. It gives the same outcomes and the same bytes as [`super::apply`].
pub(crate) struct DecodedCollection {
    /// The type and the expiry. Its body is outdated.
    stored: EncodedValue,
    items: OrSet,
    /// The length of a list, if it is known. Each push returns it, and counting would take longer than the push.
    list_length: Option<usize>,
    author: UpdateAuthor,
}

impl DecodedCollection {
    /// Decodes a key's only value; `None` unless it is a collection for which `update` is meant.
    pub(crate) fn open(
        value: &Bytes,
        update: &Update,
        actor: Actor,
        wall: Timestamp,
    ) -> Option<Self> {
        let stored = EncodedValue::of(value);
        if !is_meant_for(update, stored.kind()) || stored.is_expired(wall) {
            return None;
        }
        Some(Self {
            items: decoded(&stored.body),
            stored,
            list_length: None,
            author: UpdateAuthor { actor, wall },
        })
    }

    /// Applies an update. Returns `None`, and changes nothing, if the update fails or is not meant for this collection.
    pub(crate) fn apply(&mut self, update: &Update) -> Option<UpdateOutcome> {
        if !is_meant_for(update, self.stored.kind()) {
            return None;
        }
        let items = &mut self.items;
        let outcome = match update {
            Update::Set(update) => set::update(items, update, self.author),
            Update::Map(update) => map::update(items, update, self.author).ok()?,
            Update::List(ListUpdate::Push(end, values)) => {
                let length = self
                    .list_length
                    .get_or_insert_with(|| items.groups().count());
                list::push(items, *end, values, self.author);
                *length += values.len();
                UpdateOutcome {
                    applied: !values.is_empty(),
                    number: *length as i64,
                    values: Vec::new(),
                }
            }
            Update::List(update) => {
                self.list_length = None;
                list::update(items, update, self.author).ok()?
            }
            Update::Expire(time) if !items.is_empty() => {
                let now = Duration::from_nanos(self.author.wall.0);
                self.stored.expires = Some(now.saturating_add(*time));
                UpdateOutcome {
                    applied: true,
                    number: 0,
                    values: Vec::new(),
                }
            }
            _ => return None,
        };

        // A collection without elements counts as deleted, so its expiry goes too.
        if outcome.applied && items.is_empty() {
            self.stored.expires = None;
        }
        Some(outcome)
    }

    /// Estimates the work of an update, as the size of a stored collection on which [`super::apply`] would take as long.
    pub(crate) fn work_in_bytes(&self, update: &Update) -> usize {
        if looks_at_every_element(update) {
            self.items.len() * BYTES_PER_VISITED_ELEMENT
        } else {
            self.items.len() / MOVED_ELEMENTS_PER_BYTE
        }
    }

    /// Encodes the collection for storage.
    pub(crate) fn into_bytes(mut self) -> Bytes {
        self.stored.body = encoded(&self.items);
        self.stored.into_bytes()
    }
}

/// True if `type_name` is the type of a collection, and the update changes its elements or sets its expiry.
fn is_meant_for(update: &Update, type_name: &str) -> bool {
    match update {
        Update::Set(_) => type_name == set::ENTRY.name,
        Update::Map(_) => type_name == map::ENTRY.name,
        Update::List(_) => type_name == list::ENTRY.name,
        // An expiry of zero deletes the key.
        Update::Expire(time) if !time.is_zero() => {
            [set::ENTRY.name, map::ENTRY.name, list::ENTRY.name].contains(&type_name)
        }
        _ => false,
    }
}

/// False for the updates that go straight to one element, or need none.
fn looks_at_every_element(update: &Update) -> bool {
    match update {
        Update::Set(SetUpdate::Add(elements) | SetUpdate::Remove(elements))
        | Update::Map(MapUpdate::Remove(elements))
        | Update::List(ListUpdate::Push(_, elements)) => elements.len() != 1,
        Update::Map(MapUpdate::Put(fields)) => fields.len() != 1,
        Update::Map(MapUpdate::PutIfAbsent(..) | MapUpdate::Increment(..)) | Update::Expire(_) => {
            false
        }
        _ => true,
    }
}

/// Copying or comparing one element counts as this many bytes of work.
const BYTES_PER_VISITED_ELEMENT: usize = 4;
/// Adding or removing one element may move all others in memory. Moving this many counts as one byte of work.
const MOVED_ELEMENTS_PER_BYTE: usize = 8;
