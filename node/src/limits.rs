//! Limits on the tables and queues of a node.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidemark_proto::connection::ConnectionLimits;

/// What a client can make a node hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Maximum number of requests that a node coordinates at once; further requests are refused. Too few: refusals under load; too many:
    /// more memory is used, and latency grows.
    #[schemars(range(min = 1))]
    pub requests: u32,
    /// A key's length in bytes.
    #[schemars(range(min = 1))]
    pub key_bytes: u32,
    /// A value's length in bytes.
    #[schemars(range(min = 1))]
    pub value_bytes: u32,
    /// Maximum number of siblings per key; a put that would exceed it is refused. Too low: blind writes are soon refused; too high:
    /// responses get very large.
    #[schemars(range(min = 1))]
    pub siblings: u32,
    /// Logs a warning for each put once a key has more than this many versions. Too few: meaningless warnings; too many: no warning before
    /// puts are refused.
    #[schemars(range(min = 1))]
    pub warn_siblings: u32,
    /// How many version counters a coordinator remembers for keys that it does not store. Beyond that, it forgets them and
    /// continues as a new actor. Too few: clocks accumulate actors; too many: more memory is used.
    #[schemars(range(min = 1))]
    pub counters: u32,
    /// Memory in bytes for the results of recent updates, by which a coordinator recognizes duplicated requests. Too little: a late
    /// duplicate is applied twice.
    #[schemars(range(min = 1))]
    pub outcome_bytes: u32,
    /// Maximum length of a node's input queue and of each peer link's queue; further messages are dropped and logged.
    #[schemars(range(min = 1))]
    pub queue: u32,
    /// How much memory a node uses for the connections of clients and peers.
    pub connections: ConnectionLimits,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            requests: 10_000,
            key_bytes: 1_024,
            value_bytes: 1 << 20,
            siblings: 1_000,
            warn_siblings: 1_000,
            counters: 1_000_000,
            outcome_bytes: 4 << 20,
            queue: 65_536,
            connections: ConnectionLimits::default(),
        }
    }
}
