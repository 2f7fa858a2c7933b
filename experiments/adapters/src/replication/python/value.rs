//! A Python value. It is JSON on the way to and from the interpreter, and has a compact binary form in messages and on disk.

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};
use tidemark_core::id::OperationId;
use tidemark_replica::plugin::Version;

/// A value of a Python protocol. In the binary form, its type takes one byte.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(super) enum PythonValue {
    None,
    False,
    True,
    Natural(u64),
    Negative(i64),
    Float(f64),
    Text(String),
    Bytes(Bytes),
    List(Vec<Self>),
    Tuple(Vec<Self>),
    Set(Vec<Self>),
    FrozenSet(Vec<Self>),
    /// Alternating keys and values.
    Dict(Vec<Self>),
    Version(Box<Version<Self>>),
}

impl PythonValue {
    /// Parses the JSON made by `pack` in `lockstep.py`. A type that JSON lacks is an object whose only key names the type.
    pub(super) fn from_json(value: Value) -> Option<Self> {
        Some(match value {
            Value::Null => Self::None,
            Value::Bool(false) => Self::False,
            Value::Bool(true) => Self::True,
            Value::Number(number) => number
                .as_u64()
                .map(Self::Natural)
                .or(number.as_i64().map(Self::Negative))?,
            Value::String(text) => Self::Text(text),
            Value::Array(_) => Self::List(Self::all(value)?),
            Value::Object(object) => {
                let (name, inner) = object.into_iter().next()?;
                match &*name {
                    "float" => Self::Float(inner.as_str()?.parse().ok()?),
                    "bytes" => Self::Bytes(bytes(&inner)?),
                    "tuple" => Self::Tuple(Self::all(inner)?),
                    "set" => Self::Set(Self::all(inner)?),
                    "frozenset" => Self::FrozenSet(Self::all(inner)?),
                    "dict" => Self::Dict(Self::all(inner)?),
                    "version" => {
                        let [value, write, clock] = items(inner)?.try_into().ok()?;
                        let write = OperationId::from_bits(write.as_u64()?);
                        Self::Version(Box::new(Version::new(
                            bytes(&value),
                            write,
                            Self::from_json(clock)?,
                        )))
                    }
                    _ => return None,
                }
            }
        })
    }

    /// Parses a JSON list of packed values; `None` if it is malformed.
    pub(super) fn all(list: Value) -> Option<Vec<Self>> {
        items(list)?.into_iter().map(Self::from_json).collect()
    }

    /// Parses a JSON list of packed versions; `None` if it holds anything else.
    pub(super) fn versions(list: Value) -> Option<Vec<Version<Self>>> {
        let version = |value| match value {
            Self::Version(version) => Some(*version),
            _ => None,
        };
        Self::all(list)?.into_iter().map(version).collect()
    }

    pub(super) fn to_json(&self) -> Value {
        match self {
            Self::None => Value::Null,
            Self::False => false.into(),
            Self::True => true.into(),
            Self::Natural(number) => (*number).into(),
            Self::Negative(number) => (*number).into(),
            Self::Float(number) => tagged("float", format!("{number:?}").into()),
            Self::Text(text) => text.clone().into(),
            Self::Bytes(bytes) => tagged("bytes", latin1(bytes).into()),
            Self::List(items) => list(items),
            Self::Tuple(items) => tagged("tuple", list(items)),
            Self::Set(items) => tagged("set", list(items)),
            Self::FrozenSet(items) => tagged("frozenset", list(items)),
            Self::Dict(items) => tagged("dict", list(items)),
            Self::Version(stored) => version(stored),
        }
    }
}

/// In human-readable formats, as in explanations, values appear without the names of their types.
impl Serialize for PythonValue {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self {
            _ if !out.is_human_readable() => Self::serialize(self, out),
            Self::None | Self::False | Self::True => Self::serialize(self, out),
            Self::Natural(number) => number.serialize(out),
            Self::Negative(number) => number.serialize(out),
            Self::Float(number) => number.serialize(out),
            Self::Text(text) => text.serialize(out),
            Self::Bytes(bytes) => latin1(bytes).serialize(out),
            Self::List(items) | Self::Tuple(items) | Self::Set(items) | Self::FrozenSet(items) => {
                items.serialize(out)
            }
            Self::Dict(items) => {
                out.collect_map(items.chunks_exact(2).map(|pair| (&pair[0], &pair[1])))
            }
            Self::Version(version) => version.serialize(out),
        }
    }
}

impl<'de> Deserialize<'de> for PythonValue {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        Self::deserialize(input)
    }
}

pub(super) fn list(items: &[PythonValue]) -> Value {
    items.iter().map(PythonValue::to_json).collect()
}

/// Converts a version to the JSON that Python unpacks.
pub(super) fn version(version: &Version<PythonValue>) -> Value {
    tagged(
        "version",
        json!([
            version.value.as_deref().map(latin1),
            version.write.bits(),
            version.clock.to_json()
        ]),
    )
}

/// Encodes bytes as text with one character for each byte, so that JSON can carry them.
pub(super) fn latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// Decodes text made by [`latin1`] back into bytes.
pub(super) fn bytes(text: &Value) -> Option<Bytes> {
    text.as_str()?
        .chars()
        .map(|letter| u8::try_from(letter).ok())
        .collect()
}

pub(super) fn items(list: Value) -> Option<Vec<Value>> {
    match list {
        Value::Array(items) => Some(items),
        _ => None,
    }
}

fn tagged(name: &str, value: Value) -> Value {
    Value::Object([(name.to_owned(), value)].into_iter().collect())
}
