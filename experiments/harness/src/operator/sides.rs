//! Finds the nodes that are *cut off*: they answer the operator, but most of the members that answer too are out of their reach.

use super::Answers;
use tidemark_core::id::NodeId;
use tidemark_core::wire::RollReply;
use tidemark_replica::planted;

/// The answers of all nodes, divided by the side of a cut that they come from.
pub struct Sides {
    /// The answers of the nodes that the operator follows. Without a cut, these are all answers.
    pub connected: Answers,
    /// The answers of the other nodes.
    pub cut_off: Answers,
}

impl Sides {
    /// Divides the answers. If every member is cut off, no side is better than another, and all count as connected.
    #[must_use]
    pub fn of(answers: &Answers) -> Self {
        let mut members = Vec::from_iter(answers.keys().copied());
        members.retain(|node| answers[node].members.contains(&node.to_string()));
        let is_cut_off = |node: NodeId| {
            // A link is broken if either end says so: a node that cannot send may still hear the others.
            is_outnumbered(&members, |member| {
                reports_unreachable(&answers[&node], member)
                    || reports_unreachable(&answers[&member], node)
            })
        };
        let has_largest_side = members.iter().any(|member| !is_cut_off(*member))
            && !planted::is_on("operator-ignores-cuts");
        let (cut_off, connected) = answers
            .clone()
            .into_iter()
            .partition(|(node, _)| has_largest_side && is_cut_off(*node));
        Self { connected, cut_off }
    }
}

/// True if more than half of the `members` that answer the operator are out of a node's reach.
pub(crate) fn is_outnumbered(members: &[NodeId], is_out_of_reach: impl Fn(NodeId) -> bool) -> bool {
    let out_of_reach = members.iter().filter(|member| is_out_of_reach(**member));
    2 * out_of_reach.count() > members.len()
}

/// True if the sender of `reply` believes `node` to be down, or has long waited for its answer.
pub(crate) fn reports_unreachable(reply: &RollReply, node: NodeId) -> bool {
    let mut names = reply.down.iter().chain(&reply.silent);
    names.any(|name| name.parse() == Ok(node))
}
