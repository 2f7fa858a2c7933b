//! The table `sim` of a plan: what only the simulator needs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidemark_network::Distribution;

/// Options for the simulator only.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SimOptions {
    /// Maximum number of events, such as messages and timers, before a run is cut short. Too few: long runs do not finish; too many: a
    /// run without progress blocks the machine. The simulator handles about a million per second.
    #[schemars(range(min = 1))]
    pub happenings: u64,
    /// How long a node takes to process one message; zero by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<Distribution>,
    /// How long a disk sync takes; by default no time. Messages that arrive meanwhile are handled as one batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_latency: Option<Distribution>,
    /// Whether the random fate of a message depends on when it is sent, instead of its number. Removing an operation then leaves the
    /// fates of the others as they are, but real processes decide differently.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub draw_by_time: bool,
    /// Whether the initial keys go straight into the nodes' storage, without messages. The history and the figures then leave out the
    /// keys that no operation touches. Only for quorums and fire-and-forget.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("x-fuzz" = false))]
    pub bulk_load: bool,
}

impl Default for SimOptions {
    fn default() -> Self {
        Self {
            happenings: 10_000_000_000,
            service: None,
            sync_latency: None,
            draw_by_time: false,
            bulk_load: false,
        }
    }
}
