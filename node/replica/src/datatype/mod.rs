//! The seam for data types. A data type defines how a value changes and how concurrent values merge. All functions here are pure.
//!
//! A value's type and expiry are part of its bytes, so storage, versioning and repair treat it like any other value. Concurrent updates
//! become siblings, which are merged on read. A value without a header is *plain*: a put wrote it, and it never merges.

mod applied;
mod counter;
mod custom;
mod elements;
mod items;
mod list;
mod map;
mod mismatch;
mod register;
mod set;
mod stored;

pub use applied::{UpdateEffect, UpdateWrite, apply};
pub use custom::{ApplyCommand, Author, CommandEffect, CustomType, RandomBelow};
pub(crate) use custom::{CUSTOM_TAG, check_without_log};
pub use mismatch::TypeMismatch;

use crate::versioning::Versions;
use bytes::Bytes;
use std::borrow::Cow;
use std::time::Duration;
use stored::EncodedValue;
use tidemark_core::id::{Actor, OperationId};
use tidemark_core::time::Timestamp;
use tidemark_core::wire::{self, StoredVersion};

/// A data type.
pub struct DataType {
    /// Its name, which is also the name of its file.
    pub name: &'static str,
    /// One sentence that says how it merges.
    pub about: &'static str,
    /// Identifies the type in stored values. Below 128; 0 stands for plain values.
    pub(crate) tag: u8,
    /// Joins two encoded states. Commutative, associative, idempotent. `None` if the type needs a log.
    pub(crate) merge: Option<fn(&Bytes, &Bytes) -> Bytes>,
    /// Decodes a state into the value that a client sees; `None` for an empty collection.
    pub(crate) value: fn(&Bytes) -> Option<Value>,
}

/// A value as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A plain value, a register, or a counter in decimal digits.
    String(Bytes),
    /// The members, sorted.
    Set(Vec<Bytes>),
    /// The fields and their values, sorted by field.
    Map(Vec<(Bytes, Bytes)>),
    /// The elements from front to back.
    List(Vec<Bytes>),
}

/// What a key holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypedValue {
    /// The value.
    pub value: Value,
    /// When it expires, if ever. A time after the year 2554 appears as the largest timestamp.
    pub expires: Option<Timestamp>,
    /// The name of its data type, or [`PLAIN`].
    pub kind: &'static str,
}

/// What a key holds, with an expiry that may be too far away for a [`Timestamp`].
#[non_exhaustive]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiringValue {
    /// What the key holds.
    pub held: TypedValue,
    /// When it expires, since 1970.
    pub expires: Option<Duration>,
}

impl ExpiringValue {
    /// When it expires, in milliseconds since 1970.
    pub fn expires_unix_ms(&self) -> Option<u64> {
        self.expires.map(stored::milliseconds)
    }

    /// The time from `wall` until it expires; `None` if it never does.
    pub fn remaining(&self, wall: Timestamp) -> Option<Duration> {
        Some(self.expires?.saturating_sub(Duration::from_nanos(wall.0)))
    }
}

/// The actor that makes an update, and its wall clock. An actor must see its own earlier updates of a key.
#[derive(Clone, Copy)]
struct UpdateAuthor {
    actor: Actor,
    wall: Timestamp,
}

/// Decodes the siblings of a key at the time `wall`. Siblings of one data type are merged, and plain ones keep their order. The result is
/// empty if the key is absent.
pub fn read<'a>(values: impl IntoIterator<Item = &'a Bytes>, wall: Timestamp) -> Vec<TypedValue> {
    let merged = stored::merged(values, wall);
    merged.iter().filter_map(EncodedValue::held).collect()
}

/// Like [`read`], but with exact expiries.
pub fn read_dated<'a>(
    values: impl IntoIterator<Item = &'a Bytes>,
    wall: Timestamp,
) -> Vec<ExpiringValue> {
    let merged = stored::merged(values, wall);
    merged.iter().filter_map(EncodedValue::dated).collect()
}

/// The versions that a read returns at the time `wall`: all but expired values and empty collections.
#[must_use]
pub fn visible(versions: &Versions, wall: Timestamp) -> Cow<'_, Versions> {
    let values = || versions.iter().filter_map(|it| it.value.as_ref());
    if !values().any(|value| is_encoded(value)) {
        return Cow::Borrowed(versions);
    }
    let held = read(values(), wall);
    // Keep an empty sibling if others of its type are visible, because it records which of their elements were removed.
    let is_visible = |version: &&StoredVersion| {
        version
            .value
            .as_ref()
            .map(EncodedValue::of)
            .is_none_or(|stored| {
                !stored.is_expired(wall) && held.iter().any(|held| held.kind == stored.kind())
            })
    };
    Cow::Owned(versions.iter().filter(is_visible).cloned().collect())
}

/// The writes whose versions [`visible`] leaves out. The history needs them to tell an expired value from a stale read.
#[must_use]
pub fn lapsed(versions: &Versions, wall: Timestamp) -> Vec<OperationId> {
    let Cow::Owned(visible) = visible(versions, wall) else {
        return Vec::new();
    };
    let hidden = versions.iter().filter(|version| !visible.contains(version));
    hidden
        .map(|it| OperationId::from_bits(it.operation))
        .collect()
}

/// The value that a feed reports for a write. A collection without elements is absent, so the write that emptied it counts as a delete.
pub(crate) fn reported_value(stored: Option<&Bytes>) -> Option<Bytes> {
    let is_present =
        |value: &&Bytes| !is_encoded(value) || EncodedValue::of(value).held().is_some();
    stored.filter(is_present).cloned()
}

/// The states among these versions that belong to data types from other crates.
#[must_use]
pub fn custom_states(versions: &Versions) -> Vec<Bytes> {
    let values = versions.iter().filter_map(|it| it.value.as_ref());
    let states = values.map(EncodedValue::of).filter(EncodedValue::is_custom);
    states.map(|it| it.body).collect()
}

/// Whether a stored value has a data type or an expiry. If not, its bytes are the value itself.
#[must_use]
pub fn is_encoded(value: &[u8]) -> bool {
    value.starts_with(stored::MAGIC)
}

/// The bytes to put for a plain value, so that [`read`] returns it unchanged even if it looks encoded.
#[must_use]
pub fn plain(value: Bytes) -> Bytes {
    EncodedValue::plain(value, None).into_bytes()
}

/// Parses a decimal integer as strictly as Redis does: no spaces, plus sign or leading zeros.
#[must_use]
pub fn integer(text: &[u8]) -> Option<i64> {
    let number: i64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == text).then_some(number)
}

impl From<TypedValue> for wire::Held {
    fn from(held: TypedValue) -> Self {
        let mut message = Self {
            kind: held.kind.to_owned(),
            expires_unix_ms: held.expires.map(|time| time.0 / 1_000_000),
            ..Self::default()
        };
        match held.value {
            Value::String(value) => message.value = value,
            Value::Set(elements) | Value::List(elements) => message.elements = elements,
            Value::Map(fields) => {
                let field = |(name, value)| wire::MapField { name, value };
                message.fields = fields.into_iter().map(field).collect();
            }
        }
        message
    }
}

impl From<ExpiringValue> for wire::Held {
    fn from(dated: ExpiringValue) -> Self {
        Self {
            expires_unix_ms: dated.expires_unix_ms(),
            ..dated.held.into()
        }
    }
}

/// Every built-in data type.
pub const ENTRIES: &[DataType] = &[
    register::ENTRY,
    counter::ENTRY,
    set::ENTRY,
    map::ENTRY,
    list::ENTRY,
];

/// The kind of a value that has no data type.
pub const PLAIN: &str = "plain";
