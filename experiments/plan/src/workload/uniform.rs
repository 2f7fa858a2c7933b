//! All keys are equally popular.

use super::mix::OperationMix;
use super::{Build, check_deletes, check_records, is_zero};
use crate::request::{LengthDistribution, Uniform};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidemark_core::registry::{Entry, Options, parse, resolve, schema};

pub(super) const ENTRY: Entry<Build> = Entry {
    name: "uniform",
    about: "all keys are equally popular",
    promises: &[],
    resolve: resolve::<UniformOptions>,
    schema: schema::<UniformOptions>,
    build: |options: &Options| {
        let UniformOptions {
            keys,
            reads,
            deletes,
            value_bytes,
        } = parse(options)?;
        check_records("keys", keys)?;
        check_deletes(reads, deletes)?;
        let mix = OperationMix::reads_updates_and_deletes(
            keys,
            Box::new(Uniform),
            reads,
            deletes,
            value_bytes,
        );
        Ok(Box::new(mix))
    },
};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct UniformOptions {
    /// Number of keys. With few keys, most reads hit a recently written key.
    keys: u64,
    /// The share of operations that read, 0 to 1; the others write or delete.
    reads: f64,
    /// The share of operations that delete, 0 to 1.
    #[serde(default, skip_serializing_if = "is_zero")]
    deletes: f64,
    /// Length of a value in bytes.
    value_bytes: LengthDistribution,
}
