//! A lane: one direction of one method on one link, with the rules that can affect it.

use crate::draw::LaneSeed;
use crate::packet::travel;
use crate::rule::DrawScope;
use crate::schedule::scheduled_rule::ScheduledRule;
use smallvec::SmallVec;
use std::borrow::Cow;
use tidemark_core::event::Direction;
use tidemark_core::id::NodeId;
use tidemark_core::message::Method;

/// The requests, or the responses, of one RPC method from one caller to one callee. Rules treat each such lane separately.
pub(super) struct Lane {
    /// The participant that makes the calls. On a lane of responses, it is the receiver.
    pub(super) from: NodeId,
    /// The participant that is called. On a lane of responses, it is the sender.
    pub(super) to: NodeId,
    pub(super) direction: Direction,
    pub(super) method: Cow<'static, str>,
    /// The rules that can affect the lane at some time, in the order of the plan.
    pub(super) rules: SmallVec<[LaneRule; 2]>,
    /// True if a rule on this lane, such as a throttle, needs to know the size of each message.
    pub(super) counts_bytes: bool,
}

/// A network rule that can affect a lane (the requests or the responses of one method on one link).
pub(super) struct LaneRule {
    /// The rule's index among all rules of the network.
    pub(super) rule_index: usize,
    /// The seed of the rule's random numbers on this lane.
    pub(super) seed: LaneSeed,
}

/// The requests or the responses on the link from the caller `from` to the callee `to`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LinkDirection {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) direction: Direction,
}

impl Lane {
    /// Creates a lane, and finds the rules of the network that can affect it.
    pub(super) fn new(
        link: LinkDirection,
        method: &str,
        network_rules: &[ScheduledRule],
        run_seed: u64,
    ) -> Self {
        let LinkDirection {
            from,
            to,
            direction,
        } = link;
        let (sender, receiver) = travel(from, to, direction);
        let mut rules = SmallVec::new();
        let mut counts_bytes = false;
        for (rule_index, scheduled) in network_rules.iter().enumerate() {
            let can_affect_lane = scheduled.selector.concerns(from, to, method, direction)
                && scheduled.rule.concerns(sender, receiver)
                && (direction == Direction::Request || scheduled.rule.spares_responses().is_none());
            if can_affect_lane {
                let seed = lane_seed(run_seed, scheduled, link, method);
                rules.push(LaneRule { rule_index, seed });
                counts_bytes = counts_bytes || scheduled.rule.counts_bytes();
            }
        }

        // Every record of a message clones the name. For Tidemark's own methods, that needs no allocation.
        let method = match method.parse::<Method>() {
            Ok(known) => Cow::Borrowed(known.name()),
            Err(_) => Cow::Owned(method.to_owned()),
        };
        Self {
            from,
            to,
            direction,
            method,
            rules,
            counts_bytes,
        }
    }

    /// Returns the indices of the rules that can affect this lane, in the order of the plan.
    pub(super) fn rule_indices(&self) -> impl Iterator<Item = usize> {
        self.rules.iter().map(|rule| rule.rule_index)
    }
}

/// Derives the seed from which a rule draws its random numbers for one method and direction of a link.
fn lane_seed(
    run_seed: u64,
    scheduled: &ScheduledRule,
    link: LinkDirection,
    method: &str,
) -> LaneSeed {
    let LinkDirection {
        from,
        to,
        direction,
    } = link;
    let name = &scheduled.name;
    match scheduled.rule.covers() {
        DrawScope::Messages => LaneSeed::new(run_seed, name, from, to, method, direction),
        // Both halves of a round trip use the seed of the request's lane.
        DrawScope::RoundTrips => match method.parse().ok().and_then(Method::answers) {
            // A reply between nodes is a method of its own, and travels on the opposite link.
            Some(request) => {
                LaneSeed::new(run_seed, name, to, from, request.name(), Direction::Request)
            }
            None => LaneSeed::new(run_seed, name, from, to, method, Direction::Request),
        },
    }
}
