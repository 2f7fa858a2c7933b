//! Counts the hints that each node keeps, and for which replicas.

use std::collections::BTreeMap;
use tidemark_core::event::{Event, MachineChange};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};

/// The hints in the cluster, as the nodes have last reported them.
#[derive(Default)]
pub(super) struct KeptHints {
    /// A node without hints has no entry.
    pub(super) by_keeper: BTreeMap<NodeId, HintCounts>,
}

/// The hints that one node keeps.
#[derive(Default)]
pub(super) struct HintCounts {
    pub(super) total: u64,
    /// The hints whose replica is known. A restarted node reports only its total, so these may be fewer.
    by_replica: BTreeMap<NodeId, u64>,
}

impl KeptHints {
    /// Applies one event of the history.
    pub(super) fn observe(&mut self, event: &Event) {
        match event {
            Event::Upkeep(upkeep) => self.count(upkeep),
            Event::Machine {
                node,
                change: MachineChange::Wiped | MachineChange::RestartedEmpty,
                ..
            } => {
                self.by_keeper.remove(node);
            }
            _ => {}
        }
    }

    /// Applies an event about a hint. Each such event says how many hints its node keeps afterwards.
    fn count(&mut self, upkeep: &MaintenanceEvent) {
        let total = upkeep.count;
        let total_before = (self.by_keeper.get(&upkeep.node)).map_or(0, |hints| hints.total);
        let change = match upkeep.kind {
            // A write that joins an earlier hint for the same key and replica leaves the total as it is.
            MaintenanceKind::HintKept => i64::from(total > total_before),
            MaintenanceKind::HintDelivered
            | MaintenanceKind::HintExpired
            | MaintenanceKind::HintPassedOn => -1,
            MaintenanceKind::HintsRestored => 0,
            _ => return,
        };
        if total == 0 {
            self.by_keeper.remove(&upkeep.node);
            return;
        }
        let hints = self.by_keeper.entry(upkeep.node).or_default();
        hints.total = total;
        if total_before.checked_add_signed(change) != Some(total) {
            // Hints have come or gone without an event, as in a power loss, and it is unknown for which replicas.
            hints.by_replica.clear();
        } else if let Some(replica) = upkeep.peer {
            let count = hints.by_replica.entry(replica).or_default();
            *count = count.saturating_add_signed(change);
            hints.by_replica.retain(|_, count| *count > 0);
        }
    }
}

impl HintCounts {
    /// The replicas that the hints are for. `None` if the replica of some hint is unknown.
    pub(super) fn replicas(&self) -> Option<impl Iterator<Item = NodeId>> {
        let is_complete = self.by_replica.values().sum::<u64>() == self.total;
        is_complete.then(|| self.by_replica.keys().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use MaintenanceKind::{AntiEntropyCompared, HintDelivered, HintKept, HintsRestored};
    use std::time::Duration;
    use tidemark_core::id::OperationId;

    /// If this fails, the page counts a merged hint twice, keeps a delivered one, or guesses for whom the hints are after a restart.
    #[test]
    fn the_counts_follow_what_the_node_reports() {
        let keeper = NodeId::node(1);
        let mut hints = KeptHints::default();
        for (kind, replica, count, expected) in [
            (HintKept, 2, 1, "1: n2=1"),
            (HintKept, 2, 1, "1: n2=1"),
            (HintKept, 3, 2, "2: n2=1 n3=1"),
            (AntiEntropyCompared, 3, 9, "2: n2=1 n3=1"),
            (HintsRestored, 1, 2, "2: n2=1 n3=1"),
            (HintDelivered, 2, 1, "1: n3=1"),
            (HintKept, 2, 2, "2: n2=1 n3=1"),
            (HintsRestored, 1, 1, "1: "),
            (HintDelivered, 3, 0, ""),
        ] {
            hints.observe(&Event::Upkeep(Box::new(MaintenanceEvent {
                at: Duration::ZERO,
                node: keeper,
                kind,
                peer: Some(NodeId::node(replica)),
                operation: OperationId::NONE,
                key: "x".into(),
                count,
                bytes: 0,
            })));
            let shown = hints.by_keeper.get(&keeper).map(|kept| {
                let parts = kept.replicas().into_iter().flatten();
                let parts =
                    Vec::from_iter(parts.map(|node| format!("{node}={}", kept.by_replica[&node])));
                format!("{}: {}", kept.total, parts.join(" "))
            });
            assert_eq!(shown.unwrap_or_default(), expected, "{kind:?}");
        }
    }
}
