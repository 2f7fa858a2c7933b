//! The writes of an atomic request, while the leader works them out. Only the last change of each key keeps its value, because no other
//! request can ever see the earlier ones. Topics are the exception, because they keep every value.

use super::keys::{self, LogPosition};
use crate::context::Context;
use crate::datatype::{GrowingCollection, check_value_length};
use crate::limits::{MAX_ATOMIC_REREAD_BYTES, MAX_ATOMIC_RESULT_BYTES};
use crate::request::{Refusal, Request, RequestKind, StatusCode};
use crate::versioning::{Versions, bytes_of};
use bytes::Bytes;
use prost::Message as _;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::wire::LogWrite;

/// The writes of an entry that is being built.
#[derive(Default)]
pub(super) struct EntryDraft {
    writes: Vec<LogWrite>,
    /// For each key that changes, the place of its last change in `writes`.
    last_changes: BTreeMap<Bytes, usize>,
    /// The collections that stay decoded while elements are added. The last change of such a key gets its value in [`Self::encode`].
    growing: BTreeMap<Bytes, GrowingCollection>,
    /// The encoded size of `writes`.
    bytes: usize,
    read_keys: BTreeSet<Bytes>,
    /// The size of the values that parts have read from a key that an earlier part had read too. It measures the leader's work.
    reread_bytes: usize,
}

impl EntryDraft {
    /// The versions that the writes so far give a key; `None` if they do not change it. Their clock is not known yet. Call
    /// [`Self::encode`] first.
    pub(super) fn versions(&self, key: &Bytes) -> Option<Versions> {
        let write = &self.writes[*self.last_changes.get(key)?];
        Some(vec![keys::version(LogPosition::default(), write)])
    }

    /// Counts a part's read of its key towards the limit on work.
    pub(super) fn count_read(&mut self, key: &Bytes, versions: &Versions) {
        if !self.read_keys.insert(key.clone()) {
            self.reread_bytes += bytes_of(key, versions) as usize;
        }
    }

    /// Adds a write. An earlier change of its key keeps only its result, and its record if the key is a topic.
    pub(super) fn push(&mut self, write: LogWrite) {
        if write.changes
            && let Some(place) = self
                .last_changes
                .insert(write.key.clone(), self.writes.len())
        {
            let replaced = &mut self.writes[place];
            replaced.changes = false;
            if replaced.topic.is_none() {
                self.bytes -= replaced.value.take().map_or(0, |value| value.len());
            }
        }
        self.bytes += write.encoded_len();
        self.writes.push(write);
    }

    /// A shortcut for a part that adds one element to a collection that an earlier part has changed. Returns its write, which must be
    /// pushed next, or `None` for any other part.
    pub(super) fn add_element(
        &mut self,
        context: &Context<'_>,
        part: &Request,
    ) -> Option<LogWrite> {
        let RequestKind::Update { update, .. } = &part.call else {
            return None;
        };
        let previous = &self.writes[*self.last_changes.get(&part.key)?];
        let collection = match self.growing.entry(part.key.clone()) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(slot) => {
                let value = previous.value.as_ref()?;
                let collection =
                    GrowingCollection::open(value, update, keys::actor(), context.now.wall)?;
                self.reread_bytes += value.len();
                slot.insert(collection)
            }
        };
        let outcome = collection.add(update)?;
        self.reread_bytes += collection.length() / MOVED_ELEMENTS_PER_BYTE;
        Some(LogWrite {
            key: part.key.clone(),
            operation: part.operation.bits(),
            changes: true,
            outcome: Some(outcome.into()),
            read: previous.operation,
            ..LogWrite::default()
        })
    }

    /// If the key's collection is decoded, gives its last change the value. Fails if that value is too long.
    pub(super) fn encode(&mut self, context: &Context<'_>, key: &Bytes) -> Result<(), Refusal> {
        if let Some(collection) = self.growing.remove(key) {
            let value = collection.into_bytes();
            check_value_length(&value, context.limits.value_bytes)?;
            self.bytes += value.len();
            self.writes[self.last_changes[key]].value = Some(value);
        }
        Ok(())
    }

    /// Fails if the entry has become too large, or has taken too much work.
    pub(super) fn check_limits(&self) -> Result<(), Refusal> {
        let message = if self.bytes > MAX_ATOMIC_RESULT_BYTES {
            format!(
                "the values that the request reads and writes have more than {MAX_ATOMIC_RESULT_BYTES} bytes; send fewer keys at once"
            )
        } else if self.reread_bytes > MAX_ATOMIC_REREAD_BYTES {
            format!(
                "the request changes large values so often that it would process more than {MAX_ATOMIC_REREAD_BYTES} bytes; change many \
                 elements with one command, or send fewer commands at once"
            )
        } else {
            return Ok(());
        };
        Err(Refusal::new(StatusCode::ResourceExhausted, message))
    }

    /// Returns the complete writes. Fails if they exceed a limit.
    pub(super) fn finish(mut self, context: &Context<'_>) -> Result<Vec<LogWrite>, Refusal> {
        while let Some(key) = self.growing.keys().next().cloned() {
            self.encode(context, &key)?;
        }
        self.check_limits()?;
        Ok(self.writes)
    }
}

/// A new element may move all others in memory. Moving this many counts as much work as reading one byte.
const MOVED_ELEMENTS_PER_BYTE: usize = 2;
