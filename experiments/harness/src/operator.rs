//! What an operator concludes from the answers of all nodes: how far a membership change is, what blocks it, and which node takes an
//! order. It does no I/O.
//!
//! The operator may reach nodes that cannot reach each other, and each side of such a cut has its own story. The operator follows the side
//! with most members (`sides`). A change that only the other side knows is *stranded*: it counts as blocked by the nodes that know it.

mod sides;

pub use sides::Sides;
pub(crate) use sides::{is_outnumbered, reports_unreachable};

use std::collections::BTreeMap;
use tidemark_core::id::{NodeId, Role};
use tidemark_core::wire::RollReply;
use tidemark_replica::membership_order::{MembershipOrder, OrderAction};
use tidemark_replica::partitioner::MembershipChange;

/// The membership configuration that each node and gateway reports. Processes that did not answer are left out.
pub type Answers = BTreeMap<NodeId, RollReply>;

/// An order, and the node to send it to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutedOrder {
    /// The node that takes the order.
    pub node: NodeId,
    /// The order.
    pub order: MembershipOrder,
}

/// Why no node can take an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RoutingError {
    /// No node answers, apart from those that the order excludes.
    #[error("no node answers that could take the request")]
    NoAnswer,
    /// The registrar does not answer, and the order does not say to go on without it.
    #[error("{0} manages the members, but it is down or does not answer")]
    SilentRegistrar(NodeId),
    /// The registrar is cut off, and the order does not say to go on without it.
    #[error("{0} manages the members, but it is cut off from most of them")]
    CutOffRegistrar(NodeId),
    /// The order excludes all nodes that can reach each other.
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

/// Finds the node to send an order to: the registrar of the nodes that can reach each other or, if the order excludes it, another of them.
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
            // Only a node that knows the change can take it back.
            OrderAction::Cancel => {
                let node = stranded.leader;
                // If that node is being replaced, it takes a member on the other side for the registrar.
                order
                    .without
                    .extend(stranded.reply.registrar.parse::<NodeId>());
                order.without.remove(&node);
                return Ok(RoutedOrder { node, order });
            }
            // For the others, the change has yet to begin.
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

/// A change that cut-off nodes have begun, while the connected nodes know of none.
struct StrandedChange<'a> {
    change: MembershipChange,
    /// The node that leads the change, as far as the cut-off nodes are concerned.
    leader: NodeId,
    /// That node's answer.
    reply: &'a RollReply,
    known_to: Vec<NodeId>,
}

impl<'a> StrandedChange<'a> {
    /// `connected` summarises the answers of the connected nodes.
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

/// Summarises the answers of one side. Any other node counts as silent.
fn side_overview(answers: &Answers) -> Option<RollReply> {
    let (_, reply) = leading_answer(answers)?;
    let mut overview = reply.clone();
    if overview.change.is_empty() {
        return Some(overview);
    }

    // Without a failure detector, nodes need a while to notice silence, and none of them watches the registrar.
    let is_silent = |name: &&String| name.parse().is_ok_and(|node| !answers.contains_key(&node));
    let needed_nodes = reply.awaited.iter().chain([&reply.registrar]);
    // A cut may leave both sides connected: if they are equal, or only the registrar has noticed it. The other side blames this one.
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

/// An answer with the newest configuration. The registrar's own is preferred, because only it knows which nodes it waits for.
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
