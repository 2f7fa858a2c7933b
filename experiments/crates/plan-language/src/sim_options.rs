//! The table `sim` of a plan: what only the simulator needs.

use crate::delay::Delay;
use schemars::JsonSchema;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::message::Method;
use tidemark_core::span::Span;
use tidemark_network::Distribution;
use tidemark_network::rule::Tcp;

/// Options for the simulator only.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SimOptions {
    /// Maximum number of events, such as messages and timers, before a run is cut short. Too few: long runs do not finish; too many: a
    /// run without progress blocks the machine. The simulator handles about a million per second.
    #[schemars(range(min = 1))]
    pub happenings: u64,
    /// How long a node takes to process one message. With the default, nodes saturate at about the load at which real ones do.
    pub service: Delay,
    /// Times that replace `service` for some types of message, like `{ Get = "1ms", "Custom.push" = { exponential = "5ms" } }`. The names
    /// are those of `methods` in network rules.
    #[serde(
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "deserialize_service_times"
    )]
    #[schemars(with = "BTreeMap<String, Delay>", extend("x-fuzz" = false))]
    pub service_by_method: BTreeMap<Method, Delay>,
    /// What each key in a message adds to its service time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-fuzz" = false))]
    pub service_per_key: Option<Span>,
    /// How long a node is busy with each 1,000 bytes that it receives or sends. `"8us"` is a gigabit per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-fuzz" = false))]
    pub service_per_kilobyte: Option<Span>,
    /// The speeds of some nodes or gateways, like `{ n1 = 2 }`; the others have 1. A node's service times are divided by its speed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, f64>", extend("x-fuzz" = false))]
    pub speed: BTreeMap<NodeId, f64>,
    /// How long a disk sync takes; by default no time. Messages that arrive meanwhile are handled as one batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_latency: Option<Distribution>,
    /// How long a node takes to start after a crash, a wipe or a power loss; by default no time. It stays down for so long after the fault
    /// has ended. A further crash or wipe meanwhile begins the start again. A pause leaves the node out, and the run says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-fuzz" = false))]
    pub start_time: Option<Span>,
    /// For how long a node that has started again serves only its peers. Its clients find it down meanwhile.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-fuzz" = false))]
    pub start_wait: Option<Span>,
    /// Makes all links between nodes behave like TCP: `true`, or the options of the rule `tcp`. Unlike that rule, it stays if a plan replaces
    /// `network`. Unlike the other keys here, it holds on real processes too. A rule `tcp` under `network` takes its place.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-fuzz" = false))]
    pub tcp: Option<TcpLinks>,
    /// Whether a message's random delay and loss depend on when it is sent, instead of on its sequence number. Removing an operation then
    /// does not change what happens to other messages. However, a run on real processes makes different random choices.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub draw_by_time: bool,
    /// Whether the initial keys go straight into the nodes' storage, without messages. The history and the figures then leave out the
    /// keys that no operation touches, unless a fault can destroy data. Only for quorums and fire-and-forget.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("x-fuzz" = false))]
    pub bulk_load: bool,
    /// Filled in automatically with the settings in the plan of a real store that its model ignores.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-fuzz" = false))]
    pub unhonoured: Vec<String>,
}

/// Whether the links between nodes behave like TCP, and how.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "true, false, or the options of the rule tcp")]
pub enum TcpLinks {
    /// TCP with the default options, or none.
    Switch(bool),
    /// TCP with these options.
    With(Tcp),
}

impl SimOptions {
    /// The service time of a plan that names none. `docs/benchmarks.md` says how it was measured.
    pub const DEFAULT_SERVICE: Delay = Delay::Fixed(Span(Duration::from_micros(50)));

    /// True unless the plan turns off service times, which are the times that a simulated node needs to handle messages.
    #[must_use]
    pub fn has_service_times(&self) -> bool {
        self.service != Delay::Fixed(Span(Duration::ZERO))
            || !self.service_by_method.is_empty()
            || self.service_per_key.is_some()
            || self.service_per_kilobyte.is_some()
    }

    /// True if some service time is above zero, so that the speed of a node matters.
    #[must_use]
    pub fn messages_take_time(&self) -> bool {
        !self.slowest_service(0.999).is_zero()
    }

    /// True if the plan makes some message take longer than messages do by default.
    #[must_use]
    pub fn is_slower_than_default(&self) -> bool {
        self.slowest_service(0.999) > Self::DEFAULT_SERVICE.quantile(0.999)
    }

    /// The `p`-quantile of the service time of the slowest type of message on the slowest node, for one key and one kilobyte.
    #[must_use]
    pub fn slowest_service(&self, p: f64) -> Duration {
        let by_method = self
            .service_by_method
            .values()
            .map(|delay| delay.quantile(p));
        let for_size = [self.service_per_key, self.service_per_kilobyte]
            .into_iter()
            .flatten();
        let time = for_size.map(|time| time.0).fold(
            by_method.fold(self.service.quantile(p), Duration::max),
            Duration::saturating_add,
        );
        let lowest_speed = self.speed.values().copied().fold(1.0, f64::min);
        Span(time).scaled(1.0 / lowest_speed).0
    }
}

impl Default for SimOptions {
    fn default() -> Self {
        Self {
            happenings: 10_000_000_000,
            service: Self::DEFAULT_SERVICE,
            service_by_method: BTreeMap::new(),
            service_per_key: None,
            service_per_kilobyte: None,
            speed: BTreeMap::new(),
            sync_latency: None,
            start_time: None,
            start_wait: None,
            tcp: None,
            draw_by_time: false,
            bulk_load: false,
            unhonoured: Vec::new(),
        }
    }
}

/// Reads the table `service_by_method`.
fn deserialize_service_times<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<Method, Delay>, D::Error> {
    let mut times = BTreeMap::new();
    for (name, time) in with_full_names(Map::deserialize(deserializer)?) {
        let method = name.parse().map_err(|error| {
            D::Error::custom(format!("unknown type of message: {error}, or Custom.NAME"))
        })?;
        let delay = Delay::deserialize(time)
            .map_err(|error| D::Error::custom(format!("the time for {name} is wrong: {error}")))?;
        times.insert(method, delay);
    }
    Ok(times)
}

/// Flattens the nested table `Custom` into keys like `Custom.push`. TOML reads such a key, if it has no quotes, as the key `push` in a
/// table `Custom`.
fn with_full_names(table: Map<String, Value>) -> Map<String, Value> {
    let mut flat = Map::new();
    for (name, value) in table {
        match value {
            Value::Object(custom_times) if name == "Custom" => {
                for (message_type, time) in custom_times {
                    flat.insert(format!("{name}.{message_type}"), time);
                }
            }
            time => {
                flat.insert(name, time);
            }
        }
    }
    flat
}
