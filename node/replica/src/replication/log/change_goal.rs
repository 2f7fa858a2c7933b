//! What a membership change demands of the hosts of a partition, and which absent nodes keep the partition from meeting that.

use super::options::LogOptions;
use super::placement::Placement;
use super::raft_log::{hosts, is_host};
use crate::view::ClusterView;
use tidemark_core::id::NodeId;
use tidemark_core::wire::LogShape;

/// The hosts that partitions must have before the change under way can end.
pub(super) struct ChangeGoal<'a> {
    view: &'a ClusterView,
    placement: Placement,
    n: usize,
}

impl<'a> ChangeGoal<'a> {
    pub(super) fn new(view: &'a ClusterView, options: &LogOptions) -> Self {
        Self {
            view,
            placement: Placement::new(options, view.coming()),
            n: options.n,
        }
    }

    /// Whether the change need not wait for a partition any longer.
    pub(super) fn is_met(&self, partition: u64, shape: &LogShape) -> bool {
        let without = self.view.members_config().without();
        if self.may_be_a_majority(without.len()) {
            // A partition that has lost its majority cannot change, and without a leader nobody learns its latest hosts. The others go
            // on moving after the change. So only a node that would leave with its copy is a reason to wait.
            return hosts(shape).all(|host| without.contains(&host) || !self.view.is_leaving(host));
        }
        shape.hosts.len() <= self.n
            && hosts(shape).all(|host| self.view.coming().contains(&host))
            && self.missing_newcomer(partition, shape).is_none()
    }

    /// Those of the `missing` members that a partition waits for.
    pub(super) fn blockers(
        &self,
        partition: u64,
        shape: &LogShape,
        missing: &[NodeId],
    ) -> Vec<NodeId> {
        if self.is_met(partition, shape) {
            return Vec::new();
        }
        let is_absent = |node: &NodeId| missing.contains(node);
        let lost = self.lost_majority(shape, missing);
        if !lost.is_empty() {
            return lost;
        }
        if let Some(newcomer) = self.missing_newcomer(partition, shape).filter(is_absent) {
            return vec![newcomer];
        }
        // A host is removed only after another has been added, so some member that is up must not be a host yet.
        let members = self.view.coming().iter().copied();
        let candidates = members
            .clone()
            .filter(|node| is_host(shape, *node) || !is_absent(node));
        if candidates.count() >= self.n {
            return Vec::new();
        }
        members
            .filter(|node| is_absent(node) && !is_host(shape, *node))
            .collect()
    }

    /// The `missing` members that an operator has yet to give up, if they are enough to stop a partition.
    pub(super) fn undecided(&self, missing: &[NodeId]) -> Vec<NodeId> {
        let without = self.view.members_config().without();
        let mut undecided = missing.to_vec();
        undecided.retain(|node| self.may_be_a_majority(missing.len()) && !without.contains(node));
        undecided
    }

    /// The `missing` hosts of a partition, if the others cannot commit entries now, or once it is down to N hosts.
    pub(super) fn lost_majority(&self, shape: &LogShape, missing: &[NodeId]) -> Vec<NodeId> {
        let gone: Vec<_> = hosts(shape).filter(|host| missing.contains(host)).collect();
        if 2 * gone.len() >= shape.hosts.len().min(self.n) {
            gone
        } else {
            Vec::new()
        }
    }

    /// Whether N hosts have no majority left if this many are gone.
    fn may_be_a_majority(&self, gone: usize) -> bool {
        2 * gone >= self.n
    }

    /// The node that joins, if it should host a partition and does not yet.
    fn missing_newcomer(&self, partition: u64, shape: &LogShape) -> Option<NodeId> {
        let newcomer = self.view.members_config().newcomer()?;
        let mut preferred = self.placement.order(partition).take(self.n);
        let is_wanted =
            preferred.any(|node| node == newcomer) && !self.view.is_dispensable(newcomer);
        (is_wanted && !is_host(shape, newcomer)).then_some(newcomer)
    }
}
