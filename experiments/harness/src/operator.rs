//! What an operator concludes from the answers of all nodes: how far a membership change is, what blocks it, and which node takes an
//! order. It does no I/O.

use std::collections::BTreeMap;
use tidemark_core::id::{NodeId, Role};
use tidemark_core::wire::RollReply;
use tidemark_replica::membership_order::{MembershipOrder, OrderAction};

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
}

/// Summarises the answers as one: the newest membership configuration, with `blocked_by` listing every node that blocks the change in
/// progress. Returns `None` if no node has answered.
#[must_use]
pub fn overview(answers: &Answers) -> Option<RollReply> {
    // The registrar's own answer is preferred, because only it knows which nodes it waits for.
    let registrar =
        newest_answers(answers).find(|(node, reply)| reply.registrar == node.to_string());
    let (_, reply) = registrar.or_else(|| newest_answers(answers).next())?;
    let mut overview = reply.clone();
    if overview.change.is_empty() {
        return Some(overview);
    }

    // Without a failure detector, nodes need a while to notice silence, and none of them watches the registrar.
    let is_silent = |name: &&String| name.parse().is_ok_and(|node| !answers.contains_key(&node));
    let needed_nodes = reply.awaited.iter().chain([&reply.registrar]);
    let reported_blockers = newest_answers(answers).flat_map(|(_, reply)| &reply.blocked_by);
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

/// Finds the node to send an order to: the registrar or, if the order excludes the registrar, another member.
///
/// # Errors
/// No suitable node answers.
pub fn route(answers: &Answers, mut order: MembershipOrder) -> Result<RoutedOrder, RoutingError> {
    let overview = overview(answers).ok_or(RoutingError::NoAnswer)?;
    if let Ok(registrar) = overview.registrar.parse::<NodeId>() {
        if answers.contains_key(&registrar) && !order.without.contains(&registrar) {
            let node = registrar;
            return Ok(RoutedOrder { node, order });
        }
        // Cancelling loses no write, so it may bypass a silent registrar without the operator's consent.
        if order.action == OrderAction::Cancel {
            order.without.insert(registrar);
        }
        if !order.excludes(registrar) {
            return Err(RoutingError::SilentRegistrar(registrar));
        }
    }
    // Members are preferred to spare nodes: `false` sorts first.
    let candidates = newest_answers(answers).map(|(node, _)| node);
    let node = candidates
        .filter(|node| !order.excludes(*node))
        .min_by_key(|node| !overview.members.contains(&node.to_string()))
        .ok_or(RoutingError::NoAnswer)?;
    Ok(RoutedOrder { node, order })
}

/// The answers of the nodes that have the newest configuration. Gateways are left out.
fn newest_answers(answers: &Answers) -> impl Iterator<Item = (NodeId, &RollReply)> {
    let node_answers = answers.iter().filter(|(node, _)| node.role() == Role::Node);
    let number = node_answers.clone().map(|(_, reply)| reply.number).max();
    node_answers
        .filter(move |(_, reply)| Some(reply.number) == number)
        .map(|(node, reply)| (*node, reply))
}
