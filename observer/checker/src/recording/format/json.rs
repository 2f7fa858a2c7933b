//! Parses an object of JSON into fields, and converts these to values.

use super::fields::Fields;
use crate::recording::Value;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value as Json;
use std::borrow::Cow;
use std::fmt::{Formatter, Result as Formatted};

/// Whether a file begins with an object, or with a list of objects.
pub(super) fn is_json(head: &str) -> bool {
    let head = head.trim_start();
    let item = head.strip_prefix('[').unwrap_or(head).trim_start();
    let inside = item.strip_prefix('{');
    inside.is_some_and(|inside| inside.trim_start().starts_with('"'))
}

/// True if a JSON file that begins with `head` has separate objects for invocations and returns, as Jepsen writes them.
pub(super) fn has_separate_entries(head: &str) -> bool {
    let head = head.to_ascii_lowercase().replace(['_', '-', ' '], "");
    let has = |word: &str| head.contains(word);
    (has("\"type\"") || has("\"invoke\"")) && !has("\"startns\"")
}

/// Parses a JSON object into its fields.
pub(super) fn fields(text: &str) -> Result<Fields<'_, Json>, String> {
    match serde_json::from_str(text) {
        Ok(Object(fields)) => Ok(fields),
        Err(error) => {
            // Drop the error's position, which counts from the beginning of the object and not of the file.
            let error = error.to_string();
            let what = error
                .rsplit_once(" at line ")
                .map_or(&*error, |(message, _)| message);
            Err(format!("it is not an operation in JSON: {what}"))
        }
    }
}

/// Converts JSON to a value. Booleans, objects and numbers that are not integers become their text.
pub(super) fn value_of(json: Json) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::String(text) => Value::Text(text.into()),
        Json::Number(number) => match number.as_i64().or_else(|| exact_integer(number.as_f64()?)) {
            Some(number) => Value::Integer(number),
            None => Value::Text(number.to_string().into()),
        },
        Json::Array(values) => Value::List(values.into_iter().map(value_of).collect()),
        mut other @ (Json::Bool(_) | Json::Object(_)) => {
            // Equal objects must give equal texts, whatever the order of their fields.
            other.sort_all_objects();
            Value::Text(other.to_string().into())
        }
    }
}

/// The integer that a float stands for, since JSON makes no difference between 3.0 and 3. `None` from 2^53 on, where digits may have been
/// lost.
fn exact_integer(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < (1_u64 << 53) as f64).then_some(number as i64)
}

/// The fields of a JSON object. Unlike a map, it keeps duplicate fields, so that they can be refused.
struct Object<'a>(Fields<'a, Json>);

/// A field's name, which is borrowed from the input unless it has escapes.
#[derive(serde::Deserialize)]
struct FieldName<'a>(#[serde(borrow)] Cow<'a, str>);

struct ObjectVisitor;

impl<'a> Deserialize<'a> for Object<'a> {
    fn deserialize<D: Deserializer<'a>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_map(ObjectVisitor)
    }
}

impl<'a> Visitor<'a> for ObjectVisitor {
    type Value = Object<'a>;

    fn expecting(&self, f: &mut Formatter<'_>) -> Formatted {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(self, mut map: M) -> Result<Object<'a>, M::Error> {
        let mut fields = Fields::new([]);
        while let Some((FieldName(name), field)) = map.next_entry()? {
            fields.add(name, field);
        }
        Ok(Object(fields))
    }
}
