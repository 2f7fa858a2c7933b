//! The meaning of every update: what it writes and what it returns, given the versions of its key.

use super::custom::{Author, CustomType};
use super::items::OrSet;
use super::mismatch::{TypeMismatch, number};
use super::stored::{EncodedValue, decoded, encoded};
use super::{DataType, UpdateAuthor, Value, counter, list, map, register, set, stored};
use crate::request::{
    Condition, ConditionalPut, Expiry, Refusal, StatusCode, Update, UpdateOutcome,
};
use crate::versioning::Versions;
use bytes::Bytes;
use std::time::Duration;
use tidemark_core::id::Actor;
use tidemark_core::time::Timestamp;

/// The effect of an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateEffect {
    /// The write that replaces all versions that the update read.
    pub write: UpdateWrite,
    /// The result for the client.
    pub outcome: UpdateOutcome,
    /// The state of a collection that the update emptied. Store it instead of a tombstone. Among siblings, it remembers which elements
    /// were removed. A read also names its writer, which shows that finding nothing is not stale.
    pub emptied: Option<Bytes>,
}

/// What an update writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpdateWrite {
    /// Nothing, because the update did not apply.
    Keep,
    /// This stored value.
    Value(Bytes),
    /// A tombstone.
    Delete,
}

impl UpdateEffect {
    /// Refuses the update if the stored value would have more than `value_bytes` bytes.
    pub fn within(self, value_bytes: u32) -> Result<Self, Refusal> {
        match &self.write {
            UpdateWrite::Value(value) if value.len() > value_bytes as usize => {
                let length = value.len();
                let message =
                    format!("the value would have {length} bytes; the limit is {value_bytes}");
                Err(Refusal::new(StatusCode::InvalidArgument, message))
            }
            UpdateWrite::Value(_) | UpdateWrite::Keep | UpdateWrite::Delete => Ok(self),
        }
    }

    fn of(write: UpdateWrite, number: i64) -> Self {
        let outcome = UpdateOutcome {
            applied: write != UpdateWrite::Keep,
            number,
            values: Vec::new(),
        };
        Self {
            write,
            outcome,
            emptied: None,
        }
    }

    fn returning(mut self, values: Vec<Bytes>) -> Self {
        self.outcome.values = values;
        self
    }
}

/// Applies an update to the versions of a key. `held` must include the earlier updates that `by` made to the key.
///
/// Siblings of one data type are merged first. If several siblings remain, the update is applied to the one of its own type, or else to the
/// last.
///
/// # Errors
/// The update does not fit the value; see [`TypeMismatch`].
pub fn apply(
    update: &Update,
    held: &Versions,
    by: Actor,
    wall: Timestamp,
) -> Result<UpdateEffect, Refusal> {
    let key = KeyState::new(held, UpdateAuthor { actor: by, wall });
    let by = key.by;
    Ok(match update {
        Update::Put(assign) => key.assign(assign),
        Update::Swap(assign) => key.assign(assign).returning(key.strings()?),
        Update::Take => key.delete().returning(key.strings()?),
        Update::Delete | Update::Expire(Duration::ZERO) => key.delete(),
        Update::Append(suffix) => {
            key.check_readable()?;
            let value = [&key.strings()?.pop().unwrap_or_default()[..], suffix].concat();
            let length = value.len() as i64;
            let stored = EncodedValue::plain(value.into(), key.expires());
            UpdateEffect::of(UpdateWrite::Value(stored.into_bytes()), length)
        }
        Update::Expire(time) => {
            key.check_readable()?;
            key.expire(Some(key.after(*time)))
        }
        Update::Persist if key.expires().is_none() => UpdateEffect::of(UpdateWrite::Keep, 0),
        Update::Persist => key.expire(None),
        Update::Register(value) => {
            key.strings()?;
            let mut stored = key.state(&register::ENTRY);
            stored.body = register::written(&stored.body, value.clone(), by);
            UpdateEffect::of(UpdateWrite::Value(stored.into_bytes()), 0)
        }
        Update::Increment(amount) => key.increment(*amount)?,
        Update::Set(update) => key.collection(&set::ENTRY, |it| Ok(set::update(it, update, by)))?,
        Update::Map(update) => key.collection(&map::ENTRY, |it| map::update(it, update, by))?,
        Update::List(update) => key.collection(&list::ENTRY, |it| list::update(it, update, by))?,
        Update::Command { name, arguments } => key.command(name, arguments)?,
    })
}

/// The state of a key before an update.
struct KeyState {
    /// The siblings that a client sees, with their values.
    live: Vec<(EncodedValue, Value)>,
    /// Collections without elements.
    empty: Vec<EncodedValue>,
    by: UpdateAuthor,
}

impl KeyState {
    fn new(held: &Versions, by: UpdateAuthor) -> Self {
        let (mut live, mut empty) = (Vec::new(), Vec::new());
        for stored in stored::merged(held.iter().filter_map(|it| it.value.as_ref()), by.wall) {
            match stored.held() {
                Some(held) => live.push((stored, held.value)),
                None => empty.push(stored),
            }
        }
        Self { live, empty, by }
    }

    fn assign(&self, assign: &ConditionalPut) -> UpdateEffect {
        let holds = match &assign.condition {
            Condition::Always => true,
            Condition::Absent => self.live.is_empty(),
            Condition::Present => !self.live.is_empty(),
            Condition::Equals(expected) => self.texts().any(|text| text == expected),
        };
        if !holds {
            return UpdateEffect::of(UpdateWrite::Keep, 0);
        }
        let expires = match assign.expiry {
            Expiry::Never => None,
            Expiry::Keep => self.expires(),
            Expiry::After(time) => Some(self.after(time)),
        };
        let stored = EncodedValue::plain(assign.value.clone(), expires);
        UpdateEffect::of(UpdateWrite::Value(stored.into_bytes()), 0)
    }

    fn delete(&self) -> UpdateEffect {
        match self.live.is_empty() {
            true => UpdateEffect::of(UpdateWrite::Keep, 0),
            false => UpdateEffect::of(UpdateWrite::Delete, 0),
        }
    }

    fn expire(&self, expires: Option<Duration>) -> UpdateEffect {
        let write = self.live.last().map_or(UpdateWrite::Keep, |(stored, _)| {
            let mut stored = stored.clone();
            stored.expires = expires;
            UpdateWrite::Value(stored.into_bytes())
        });
        UpdateEffect::of(write, 0)
    }

    fn increment(&self, amount: i64) -> Result<UpdateEffect, Refusal> {
        let mut stored = self.state(&counter::ENTRY);
        if !self.holds(&counter::ENTRY)
            && let Some(text) = self.strings()?.pop()
        {
            stored.body = counter::starting_at(number(&text)?);
        }
        let total;
        (stored.body, total) = counter::incremented(&stored.body, amount, self.by)?;
        Ok(UpdateEffect::of(
            UpdateWrite::Value(stored.into_bytes()),
            total,
        ))
    }

    fn collection(
        &self,
        datatype: &'static DataType,
        change: impl FnOnce(&mut OrSet) -> Result<UpdateOutcome, Refusal>,
    ) -> Result<UpdateEffect, Refusal> {
        if !self.holds(datatype) {
            self.refuse_any(datatype.name)?;
        }
        let mut stored = self.state(datatype);
        let mut items: OrSet = decoded(&stored.body);
        let outcome = change(&mut items)?;
        stored.body = encoded(&items);
        let (write, emptied) = if !outcome.applied {
            (UpdateWrite::Keep, None)
        } else if items.is_empty() {
            stored.expires = None;
            (UpdateWrite::Delete, Some(stored.into_bytes()))
        } else {
            (UpdateWrite::Value(stored.into_bytes()), None)
        };
        Ok(UpdateEffect {
            write,
            outcome,
            emptied,
        })
    }

    fn command(&self, name: &str, arguments: &[Bytes]) -> Result<UpdateEffect, Refusal> {
        let (custom, command) = CustomType::of_command(name)?;
        let kind = custom.entry.name;
        self.check_readable()?;
        if !self.holds(&custom.entry) {
            self.refuse_any(kind)?;
        }
        let mut stored = self.state(&custom.entry);
        let author = Author::new(self.by.actor.bits(), self.by.wall.0);
        let effect = (custom.apply)(&stored.body, command, arguments, author)
            .map_err(|it| Refusal::new(it.code, format!("{name:.64}: {}", it.message)))?;
        let write = effect.state.map_or(UpdateWrite::Keep, |state| {
            stored.body = state;
            UpdateWrite::Value(stored.into_bytes())
        });
        Ok(UpdateEffect::of(write, 0).returning(effect.reply))
    }

    /// Refuses to rewrite a state of an unknown type, which its own program could then no longer decode.
    fn check_readable(&self) -> Result<(), Refusal> {
        if self.live.iter().any(|it| it.0.is_unreadable()) {
            let reason = "the key holds a state that no data type of this program can decode; delete it, or use the program that wrote it";
            return Err(Refusal::new(StatusCode::FailedPrecondition, reason));
        }
        Ok(())
    }

    /// The sibling of this type, or else an empty state that inherits the key's expiry.
    fn state(&self, datatype: &'static DataType) -> EncodedValue {
        let mut all = self.live.iter().map(|it| &it.0).chain(&self.empty);
        let found = all.find(|stored| stored.kind() == datatype.name);
        found.cloned().unwrap_or_else(|| EncodedValue {
            datatype: Some(datatype),
            expires: self.expires(),
            body: Bytes::new(),
        })
    }

    fn holds(&self, datatype: &DataType) -> bool {
        self.live.iter().any(|it| it.0.kind() == datatype.name)
    }

    /// The siblings that are strings. Fails if the key holds only collections.
    fn strings(&self) -> Result<Vec<Bytes>, Refusal> {
        let strings: Vec<Bytes> = self.texts().cloned().collect();
        if strings.is_empty() {
            self.refuse_any("string")?;
        }
        Ok(strings)
    }

    fn texts(&self) -> impl Iterator<Item = &Bytes> {
        // A type from another crate may show a string, but only its own commands can change it.
        let built_in = self.live.iter().filter(|it| !it.0.is_custom());
        built_in.filter_map(|(_, value)| match value {
            Value::String(text) => Some(text),
            Value::Set(_) | Value::Map(_) | Value::List(_) => None,
        })
    }

    /// Fails if the key holds any value. Call it only when the key has no value of the `wanted` type.
    fn refuse_any(&self, wanted: &str) -> Result<(), Refusal> {
        self.live.last().map_or(Ok(()), |(stored, _)| {
            let kind = stored.datatype.map_or("string", |datatype| datatype.name);
            let detail = format!("the key holds a {kind}, but this update needs a {wanted}");
            Err(TypeMismatch::WrongType.refusal(&detail))
        })
    }

    fn expires(&self) -> Option<Duration> {
        self.live.last().and_then(|(stored, _)| stored.expires)
    }

    fn after(&self, time: Duration) -> Duration {
        Duration::from_nanos(self.by.wall.0).saturating_add(time)
    }
}
