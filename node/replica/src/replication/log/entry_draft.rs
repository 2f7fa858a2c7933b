//! The writes of an atomic request, while the leader works them out. Only the last change of each key keeps its value, because no other
//! request can ever see the earlier ones. Topics are the exception, because they keep every value.

use super::keys::{self, LogPosition};
use crate::context::Context;
use crate::datatype::{DecodedCollection, check_value_length};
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
    /// The collections that stay decoded between their updates. The last change of such a key gets its value in [`Self::encode`].
    decoded: BTreeMap<Bytes, DecodedCollection>,
    /// The encoded size of `writes`.
    bytes: usize,
    read_keys: BTreeSet<Bytes>,
    /// What the last read has found, for each key that was read more than once. Keeping every read could fill the memory.
    reread_versions: BTreeMap<Bytes, Versions>,
    /// The size of the values that parts have read from a key that an earlier part had read too. It measures the leader's work.
    reread_bytes: usize,
}

impl EntryDraft {
    /// The versions that the writes so far give a key; `None` if they do not change it. Their clock is not known yet, and their value
    /// may be missing until [`Self::encode`] is called.
    pub(super) fn versions(&self, key: &Bytes) -> Option<Versions> {
        let write = &self.writes[*self.last_changes.get(key)?];
        Some(vec![keys::version(LogPosition::default(), write)])
    }

    /// Counts a part's read of its key towards the limit on work. Keeps what a repeated read found, for
    /// [`Self::update_collection`].
    pub(super) fn count_read(&mut self, key: &Bytes, versions: &Versions) {
        if !self.read_keys.insert(key.clone()) {
            self.reread_bytes += bytes_of(key, versions) as usize;
            self.reread_versions.insert(key.clone(), versions.clone());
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

    /// A shortcut for a part that updates a collection which earlier parts have used. Returns its write, which must be pushed next, or
    /// `None` for any other part.
    pub(super) fn update_collection(
        &mut self,
        context: &Context<'_>,
        part: &Request,
    ) -> Option<LogWrite> {
        let RequestKind::Update { update, .. } = &part.call else {
            return None;
        };
        let versions = self
            .versions(&part.key)
            .or_else(|| self.reread_versions.get(&part.key).cloned())?;
        let [latest] = versions.as_slice() else {
            return None;
        };
        let collection = match self.decoded.entry(part.key.clone()) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(slot) => {
                let value = latest.value.as_ref()?;
                let collection =
                    DecodedCollection::open(value, update, keys::actor(), context.now.wall)?;
                self.reread_bytes += value.len();
                slot.insert(collection)
            }
        };
        let outcome = collection.apply(update)?;
        self.reread_bytes += collection.work_in_bytes(update);
        Some(LogWrite {
            key: part.key.clone(),
            operation: part.operation.bits(),
            changes: outcome.applied,
            outcome: Some(outcome.into()),
            read: latest.operation,
            ..LogWrite::default()
        })
    }

    /// Ends the shortcut for a key. If the shortcut made the key's last change, gives that change its value. Fails if it is too long.
    pub(super) fn encode(&mut self, context: &Context<'_>, key: &Bytes) -> Result<(), Refusal> {
        if let Some(collection) = self.decoded.remove(key)
            && let Some(&place) = self.last_changes.get(key)
            && self.writes[place].value.is_none()
        {
            let value = collection.into_bytes();
            check_value_length(&value, context.limits.value_bytes)?;
            self.bytes += value.len();
            self.writes[place].value = Some(value);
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
        while let Some(key) = self.decoded.keys().next().cloned() {
            self.encode(context, &key)?;
        }
        self.check_limits()?;
        Ok(self.writes)
    }
}
