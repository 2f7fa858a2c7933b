//! One table of options that is read into two structs. A public struct cannot gain fields, so further options get a struct beside it.

use crate::registry::{OptionError, Options, parse};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::borrow::Cow;

/// The options of `base`, and `more`.
#[derive(Clone, Debug, Serialize)]
pub struct Extended<A, B> {
    #[serde(flatten)]
    pub base: A,
    #[serde(flatten)]
    pub more: B,
}

/// Further options.
pub trait More: DeserializeOwned {
    /// Their names.
    const KEYS: &[&str];
}

impl<A: DeserializeOwned, B: More> Extended<A, B> {
    /// Parses a table. The error names the option.
    pub fn parse(options: &Options) -> Result<Self, OptionError> {
        let (more, base) =
            (options.clone().into_iter()).partition(|(key, _)| B::KEYS.contains(&key.as_str()));
        Ok(Self {
            base: parse(&base)?,
            more: parse(&more)?,
        })
    }
}

impl<A: DeserializeOwned + Serialize, B: More + Serialize> Extended<A, B> {
    /// Fills in the defaults of a table.
    pub fn resolve(options: &Options) -> Result<Options, OptionError> {
        match serde_json::to_value(Self::parse(options)?) {
            Ok(Value::Object(resolved)) => Ok(resolved),
            Ok(_) | Err(_) => Err(OptionError::new("options must be a table")),
        }
    }
}

impl<'de, A: DeserializeOwned, B: More> Deserialize<'de> for Extended<A, B> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let parsed = Self::parse(&Options::deserialize(deserializer)?);
        parsed.map_err(|error| D::Error::custom(error.told()))
    }
}

impl<A: JsonSchema, B: JsonSchema> JsonSchema for Extended<A, B> {
    fn schema_name() -> Cow<'static, str> {
        A::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let (mut base, mut more) = (A::json_schema(generator), B::json_schema(generator));
        if let Some(Value::Object(keys)) = base.get_mut("properties")
            && let Some(Value::Object(further)) = more.remove("properties")
        {
            keys.extend(further);
        }
        if let Some(Value::Array(further)) = more.remove("required") {
            let required = base
                .ensure_object()
                .entry("required")
                .or_insert(Value::Array(Vec::new()));
            required
                .as_array_mut()
                .into_iter()
                .for_each(|keys| keys.extend(further.clone()));
        }
        base
    }
}
