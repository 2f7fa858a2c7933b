//! How many operations of the load each node was sent, how many of them succeeded, and in how many it took part.

use super::availability::is_valid;
use super::{Metric, ObservedEvent, RunContext};
use crate::measured::{NamedValue, NodeRequests};
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::event::Event;
use tidemark_core::id::{NodeId, Role};

#[derive(Default)]
pub(crate) struct PerNode {
    nodes: BTreeMap<NodeId, NodeRequests>,
    served: u64,
}

impl Metric for PerNode {
    type Figures = Vec<NamedValue>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        if let Event::Machine { node, .. } = seen.event
            && node.role() != Role::Client
        {
            // This lists the node even if it is never sent a request.
            self.requests_at(*node);
        }
        // A write is never sent if the read before it fails.
        let Some((operation, _)) = seen
            .request()
            .filter(|(operation, _)| is_valid(operation) && operation.attempts > 0)
        else {
            return;
        };
        let asked = self.requests_at(operation.asked);
        asked.sent += 1;
        if !operation.is_served() {
            return;
        }
        asked.succeeded += 1;
        self.served += 1;
        if let Some(whole) = seen.whole {
            let nodes_of_parts = whole
                .parts
                .iter()
                .flat_map(|part| part.answered.iter().copied().chain(part.coordinator));
            for node in BTreeSet::from_iter(nodes_of_parts) {
                self.requests_at(node).answered += 1;
            }
            return;
        }
        let coordinator = operation
            .coordinator
            .filter(|node| !operation.answered.contains(node));
        for node in operation.answered.iter().copied().chain(coordinator) {
            self.requests_at(node).answered += 1;
        }
    }

    fn report(&self, _: &RunContext<'_>) -> Vec<NamedValue> {
        let nodes = self.nodes.values();
        nodes.flat_map(|node| node.values(self.served)).collect()
    }
}

impl PerNode {
    /// The counts of a node, which are created if necessary.
    fn requests_at(&mut self, node: NodeId) -> &mut NodeRequests {
        self.nodes
            .entry(node)
            .or_insert_with(|| NodeRequests::new(node))
    }
}
