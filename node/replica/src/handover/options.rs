//! The options of a plan's `[handover]`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tidemark_core::span::{Period, Span};

/// How keys move when members come and go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct HandoverOptions {
    /// Number of keys per batch offered to each new replica. Fewer: more messages; more: longer pauses for clients.
    #[schemars(range(min = 1, max = 10_000))]
    pub batch: u32,
    /// Keys offered per second by a node, at most. Too low: membership changes take longer; too high: client requests slow down.
    #[schemars(range(min = 1))]
    pub rate: u32,
    /// How long to wait for an answer before resending a message. Shorter: needless messages; longer: a lost message
    /// holds the change up.
    pub retry: Period,
    /// How long a node keeps its old keys once a membership change is over. Too short: late reads find nothing; too long: wastes disk
    /// space.
    pub keep: Span,
}

impl Default for HandoverOptions {
    fn default() -> Self {
        Self {
            batch: 100,
            rate: 100_000,
            retry: Period(Duration::from_millis(200)),
            keep: Span(Duration::from_secs(1)),
        }
    }
}
