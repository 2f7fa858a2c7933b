//! Finds the nodes on the minority side of a network partition. Such a node is *cut off*: the operator can reach it, but it cannot reach
//! most of the members that the operator can.

use super::Answers;
use tidemark_core::id::NodeId;
use tidemark_core::wire::RollReply;
use tidemark_replica::{majority, planted};

/// The nodes' membership reports, split by the side of a network partition that they come from.
pub struct Sides {
    /// The answers from the majority side, which the operator believes. Without a partition, these are all answers.
    pub connected: Answers,
    /// The answers of the nodes that cannot reach most members.
    pub cut_off: Answers,
}

impl Sides {
    /// Splits the nodes' answers into those from the majority side of a network partition and those from nodes that are cut off. If no
    /// member can reach at least half of the members, there is no majority side, and all nodes count as connected.
    #[must_use]
    pub fn of(answers: &Answers) -> Self {
        let mut members = Vec::from_iter(answers.keys().copied());
        members.retain(|node| answers[node].members.contains(&node.to_string()));
        let is_cut_off = |node: NodeId| {
            // A link is broken if either end says so: a node that cannot send may still hear the others.
            majority::is_cut_off(&members, |member| {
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

/// True if the sender of `reply` believes `node` to be down, or has long waited for its answer.
pub(crate) fn reports_unreachable(reply: &RollReply, node: NodeId) -> bool {
    let mut names = reply.down.iter().chain(&reply.silent);
    names.any(|name| name.parse() == Ok(node))
}
