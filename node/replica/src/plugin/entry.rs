//! The options of a plugin: how they are checked, and how its declaration joins them.

use crate::declaration::{Assumption, Declaration, DeclaredPromise, ReplicaPlacement};
use schemars::{JsonSchema, Schema};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tidemark_core::registry::{self, OptionError, Options as Table, parse};

/// The options of a strategy: a struct with `#[derive(Serialize, Deserialize, JsonSchema)]`.
///
/// Its doc comment describes the strategy in `tidemark list`, and those of its fields appear in `plan show` and in errors.
/// `#[serde(default)]` makes fields optional. `#[schemars(range(min = 1))]` sets bounds, which plans and the fuzzer keep to.
/// The fuzzer leaves a field with `#[schemars(extend("x-fuzz" = false))]` at its default.
pub trait Options: Serialize + DeserializeOwned + JsonSchema + Send + Sync + 'static {
    /// Refuses values that do not fit together. If the reason begins like `r is 4, but n is 3`, the plan's error points at that option.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }
}

/// Parses the options, without the declaration.
pub fn own_options<O: Options>(table: &Table) -> Result<O, OptionError> {
    let mut own = table.clone();
    own.shift_remove(Declaration::KEY);
    parse(&own)
}

type ProtocolNeeds = (ReplicaPlacement, Vec<Assumption>);

/// Fills in the defaults, and declares anew what follows from the options.
pub(super) fn resolve<O: Options>(
    table: &Table,
    promises: fn(&O) -> Vec<DeclaredPromise>,
    of_protocol: fn(&O) -> Option<ProtocolNeeds>,
) -> Result<Table, OptionError> {
    let options: O = own_options(table)?;
    (options.check()).map_err(|reason| OptionError::of_text(".", reason))?;
    let Ok(Value::Object(mut resolved)) = serde_json::to_value(&options) else {
        return Err(OptionError::new("the strategy's options are not a struct"));
    };
    let (placement, assumptions) = of_protocol(&options).unzip();
    let declaration = Declaration {
        promises: promises(&options),
        placement,
        assumptions: assumptions.unwrap_or_default(),
        ..Declaration::default()
    };
    declaration.check().map_err(OptionError::new)?;
    declaration.write_to(&mut resolved);
    Ok(resolved)
}

/// The schema of the options. It admits a declaration, because stored plans have one.
#[must_use]
pub fn schema_with_declaration<O: Options>() -> Schema {
    let mut schema = registry::schema::<O>();
    let about = "What the strategy says about itself. Tidemark fills this in, and ignores a value that a plan gives.";
    let keys = schema.ensure_object().entry("properties");
    keys.or_insert(json!({}))[Declaration::KEY] =
        json!({ "type": "object", "description": about, "x-fuzz": false });
    schema
}
