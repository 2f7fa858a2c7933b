//! Limits how many bytes a link carries per second. Messages queue up, and those that find the queue full are lost.
//! On a TCP link, the sender waits instead.

use super::{Build, BuildResult, LinkState, Rule, RuleContext};
use crate::draw::MessageRng;
use crate::fate::Fate;
use crate::packet::Packet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tidemark_core::registry::{Entry, OptionError, Options, parse, resolve, schema};

#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Throttle {
    /// Bytes per second in each direction, above 0. Short form: `throttle = 125_000`, which is a megabit per second.
    rate: f64,
    /// The queue's capacity in bytes. Too few: bursts are lost; too many: messages arrive late, like in an oversized router queue.
    /// It has no effect on a TCP link, where the sender waits instead.
    #[serde(default = "default_queue_bytes")]
    queue: u64,
}

/// Returns the default capacity of the queue in bytes.
fn default_queue_bytes() -> u64 {
    64 << 10
}

impl Throttle {
    /// Returns how long the link takes to send this many bytes.
    fn time_to_send(&self, bytes: u64) -> Duration {
        Duration::from_nanos((1e9 * bytes as f64 / self.rate) as u64)
    }
}

impl Rule for Throttle {
    fn about(&self) -> String {
        format!(
            "at most {} bytes/s, with a queue of {} bytes",
            self.rate, self.queue
        )
    }

    fn effect_on_messages(&self) -> Option<String> {
        Some(format!(
            "are limited to {} bytes a second, with a queue of {} bytes",
            self.rate, self.queue
        ))
    }

    fn counts_bytes(&self) -> bool {
        true
    }

    fn rate(&self) -> Option<f64> {
        Some(self.rate)
    }

    fn apply(
        &self,
        packet: &Packet,
        rng: &mut MessageRng,
        link_state: &mut LinkState,
        fate: &mut Fate,
    ) -> bool {
        // The queue is measured in time: it is full if its messages take longer to send than `queue` bytes do.
        let backlog = link_state.free_at.saturating_sub(packet.at);
        let is_full = backlog > self.time_to_send(self.queue);
        if is_full && !fate.copies.is_empty() {
            fate.copies.clear();
            return true;
        }
        // A message that fits into the queue waits just as it would on a TCP connection.
        self.apply_to_tcp(packet, rng, link_state, fate)
    }

    fn apply_to_tcp(
        &self,
        packet: &Packet,
        _rng: &mut MessageRng,
        link_state: &mut LinkState,
        fate: &mut Fate,
    ) -> bool {
        if fate.copies.is_empty() {
            return false;
        }
        let backlog = link_state.free_at.saturating_sub(packet.at);
        let max_delay = Duration::from_nanos(u64::MAX);
        let delay = backlog
            .saturating_add(self.time_to_send(packet.size as u64))
            .min(max_delay);
        link_state.free_at = packet.at.saturating_add(delay);
        for copy in &mut fate.copies {
            copy.delay = copy.delay.saturating_add(delay);
        }
        true
    }
}

fn build(options: &Options, context: RuleContext<'_>) -> BuildResult {
    let unscaled: Throttle = parse(options)?;
    if !(unscaled.rate > 0.0 && unscaled.rate.is_finite()) {
        let reason = format!("rate is {}, but must be above 0", unscaled.rate);
        return Err(OptionError::of("rate", reason));
    }
    Ok(Box::new(Throttle {
        // If time is stretched, bytes take longer to send.
        rate: unscaled.rate / context.spec.time_scale,
        ..unscaled
    }))
}

pub(super) const ENTRY: Entry<Build> = Entry {
    name: "throttle",
    about: "limits the bytes per second of each link and direction; messages queue up, and are lost if the queue is full",
    promises: &[],
    resolve: resolve::<Throttle>,
    schema: schema::<Throttle>,
    build: Build {
        shorthand: Some("rate"),
        not_for_tcp: None,
        rule: build,
    },
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::draw::LaneSeed;
    use tidemark_core::event::Direction;
    use tidemark_core::id::NodeId;

    /// If this fails, a slow link is faster or slower than the plan says, or its queue has another length.
    #[test]
    fn messages_wait_for_earlier_ones_until_the_queue_is_full() {
        let from = NodeId::node(1);
        let to = NodeId::node(2);
        let direction = Direction::Request;
        let lane = LaneSeed::new(1, "slow", from, to, "Store", direction);
        let rule = Throttle {
            rate: 1000.0,
            queue: 250,
        };
        let mut link_state = LinkState::default();
        // 100 bytes take 100 ms. After three messages at once, 300 bytes wait, which is more than 250.
        for (at, expected) in [
            (0, Some(100)),
            (0, Some(200)),
            (0, Some(300)),
            (0, None),
            (60, Some(340)),
            (1000, Some(100)),
        ] {
            let at = Duration::from_millis(at);
            let packet = Packet {
                from,
                to,
                direction,
                k: 1,
                size: 100,
                at,
            };
            let mut fate = Fate::delivered();
            rule.apply(
                &packet,
                &mut MessageRng::new(lane, 1),
                &mut link_state,
                &mut fate,
            );
            let delay = fate.copies.first().map(|copy| copy.delay);
            assert_eq!(delay, expected.map(Duration::from_millis), "{at:?}");
        }
    }
}
