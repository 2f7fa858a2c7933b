//! Combines the membership reports of all nodes for an operator's commands: how far a membership change has got, what blocks it, and which
//! node must get an *order* (a request to begin, cancel or continue a change). Normally that is the *registrar*, the member that
//! coordinates membership changes. This module does no I/O.
//!
//! During a network partition, the operator may reach both sides, and their reports may disagree. The operator believes the side with most
//! members (`sides`). A change that only the other side knows of is *stranded*: it counts as blocked by the nodes that know of it.

mod sides;

pub use sides::Sides;
pub(crate) use sides::reports_unreachable;

use std::collections::BTreeMap;
use tidemark_core::id::{NodeId, Role};
use tidemark_core::wire::RollReply;
use tidemark_replica::membership_order::{MembershipOrder, OrderAction};
use tidemark_replica::partitioner::MembershipChange;

/// The membership configuration that each node and gateway reports. Processes that did not answer are left out.
pub type Answers = BTreeMap<NodeId, RollReply>;

/// An operator's request to begin, cancel or continue a membership change, and the node to send it to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutedOrder {
    /// The node to send the request to.
    pub node: NodeId,
    /// The operator's request.
    pub order: MembershipOrder,
}

/// Why an operator's request about a membership change cannot be sent to any node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RoutingError {
    /// No node answers, not counting the nodes that the operator's request excludes from the change.
    #[error("no node answers that could take the request")]
    NoAnswer,
    /// The registrar (the member that coordinates membership changes) does not answer, and the operator has not asked to go on without it.
    #[error("{0} manages the members, but it is down or does not answer")]
    SilentRegistrar(NodeId),
    /// The registrar (the member that coordinates membership changes) cannot reach most members, and the operator has not asked to go on
    /// without it.
    #[error("{0} manages the members, but it is cut off from most of them")]
    CutOffRegistrar(NodeId),
    /// The operator's request excludes every node on the majority side of a network partition, so no node is left to carry it out.
    #[error(
        "the request leaves only nodes that are cut off from most members; go on without those nodes instead"
    )]
    NoMemberLeft,
}

/// Summarises the answers as one: the newest membership configuration of the nodes that can reach each other, with `blocked_by` listing
/// every node that blocks the change in progress. Returns `None` if no node has answered.
#[must_use]
pub fn overview(answers: &Answers) -> Option<RollReply> {
    let sides = Sides::of(answers);
    let mut overview = side_overview(&sides.connected)?;
    if let Some(stranded) = StrandedChange::find(&sides, &overview) {
        overview.change.clone_from(&stranded.reply.change);
        overview.step.clone_from(&stranded.reply.step);
        overview.cancelled.clone_from(&stranded.reply.cancelled);
        overview.blocked_by = stranded.known_to.iter().map(NodeId::to_string).collect();
    }
    Some(overview)
}

/// Finds the node that must get an operator's request. That is the registrar (the member that coordinates membership changes) on the
/// majority side of any network partition. If the request excludes the registrar, it is another node on that side.
///
/// # Errors
/// No suitable node answers.
pub fn route(answers: &Answers, mut order: MembershipOrder) -> Result<RoutedOrder, RoutingError> {
    let sides = Sides::of(answers);
    let overview = side_overview(&sides.connected).ok_or(RoutingError::NoAnswer)?;
    let numbers = answers.values().map(|reply| reply.number);
    order.after = numbers.max().unwrap_or_default();

    if let Some(stranded) = StrandedChange::find(&sides, &overview) {
        match order.action {
            // Only a node that knows of the change can cancel it.
            OrderAction::Cancel => {
                let node = stranded.leader;
                // If the change replaces this node, the node regards a member on the majority side as the registrar. It must not wait for
                // that member.
                order
                    .without
                    .extend(stranded.reply.registrar.parse::<NodeId>());
                order.without.remove(&node);
                return Ok(RoutedOrder { node, order });
            }
            // The majority side has not heard of the change, so it must begin there.
            OrderAction::Proceed => order.action = OrderAction::Begin(stranded.change),
            OrderAction::Begin(_) => {}
        }
    }
    if let Ok(registrar) = overview.registrar.parse::<NodeId>() {
        if sides.connected.contains_key(&registrar) && !order.without.contains(&registrar) {
            let node = registrar;
            return Ok(RoutedOrder { node, order });
        }
        // Cancelling loses no write, so it may bypass a missing registrar without the operator's consent.
        if order.action == OrderAction::Cancel {
            order.without.insert(registrar);
        }
        if !order.excludes(registrar) {
            return Err(if sides.cut_off.contains_key(&registrar) {
                RoutingError::CutOffRegistrar(registrar)
            } else {
                RoutingError::SilentRegistrar(registrar)
            });
        }
    }

    let mut candidates = sides.connected;
    candidates.retain(|node, _| !order.excludes(*node));
    // Members are preferred to spare nodes: `false` sorts first.
    let node = newest_answers(&candidates)
        .map(|(node, _)| node)
        .min_by_key(|node| !overview.members.contains(&node.to_string()));
    match node {
        Some(node) => Ok(RoutedOrder { node, order }),
        None if sides.cut_off.is_empty() => Err(RoutingError::NoAnswer),
        None => Err(RoutingError::NoMemberLeft),
    }
}

/// A membership change that the minority side of a network partition has begun, while the majority side knows of no change.
struct StrandedChange<'a> {
    change: MembershipChange,
    /// The node that leads the change, as far as the cut-off nodes are concerned.
    leader: NodeId,
    /// The membership report of `leader`, the node that leads the change on the minority side of the partition.
    reply: &'a RollReply,
    known_to: Vec<NodeId>,
}

impl<'a> StrandedChange<'a> {
    /// Finds a membership change that only the nodes on the minority side of a network partition know of. `connected` summarises the
    /// answers of all other nodes.
    fn find(sides: &'a Sides, connected: &RollReply) -> Option<Self> {
        let (leader, reply) = leading_answer(&sides.cut_off)?;
        let is_stranded = connected.change.is_empty()
            && reply.number > connected.number
            && !reply.cancelled.contains(&reply.change);
        if !is_stranded {
            return None;
        }
        let informed = newest_answers(&sides.cut_off).map(|(node, _)| node);
        Some(Self {
            change: reply.change.parse().ok()?,
            leader,
            reply,
            known_to: informed
                .filter(|node| connected.members.contains(&node.to_string()))
                .collect(),
        })
    }
}

/// Summarises the answers from one side of a network partition. A node that is not in `answers` counts as not answering.
fn side_overview(answers: &Answers) -> Option<RollReply> {
    let (_, reply) = leading_answer(answers)?;
    let mut overview = reply.clone();
    if overview.change.is_empty() {
        return Some(overview);
    }

    // Without a failure detector, nodes need a while to notice silence, and none of them watches the registrar.
    let is_silent = |name: &&String| name.parse().is_ok_and(|node| !answers.contains_key(&node));
    let needed_nodes = reply.awaited.iter().chain([&reply.registrar]);
    // Both sides of a partition may count as connected: if they have the same size, or only the registrar has noticed the partition. The
    // other side would report this side as the blocker, so its reports are ignored.
    let reported_blockers = newest_answers(answers)
        .filter(|(node, other)| {
            other.registrar == reply.registrar && !reports_unreachable(reply, *node)
        })
        .flat_map(|(_, other)| &other.blocked_by);
    overview.blocked_by = reported_blockers
        .chain(needed_nodes.filter(is_silent))
        .cloned()
        .collect();
    overview
        .blocked_by
        .sort_by_key(|name| name.parse::<NodeId>().ok());
    overview.blocked_by.dedup();
    Some(overview)
}

/// Picks an answer with the newest membership configuration. It prefers that of the registrar, which coordinates the change, because only
/// the registrar knows which nodes the change waits for.
fn leading_answer(answers: &Answers) -> Option<(NodeId, &RollReply)> {
    let registrar =
        newest_answers(answers).find(|(node, reply)| reply.registrar == node.to_string());
    registrar.or_else(|| newest_answers(answers).next())
}

/// The answers of the nodes that have the newest configuration. Gateways are left out.
fn newest_answers(answers: &Answers) -> impl Iterator<Item = (NodeId, &RollReply)> {
    let node_answers = answers.iter().filter(|(node, _)| node.role() == Role::Node);
    let number = node_answers.clone().map(|(_, reply)| reply.number).max();
    node_answers
        .filter(move |(_, reply)| Some(reply.number) == number)
        .map(|(node, reply)| (*node, reply))
}
