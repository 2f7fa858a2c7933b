//! Counts the repairs of a run by mechanism, and keeps the latest ones. A *repair* changes one replica's copy of one key.

use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_core::event::{Event, StoreEvent};
use tidemark_core::id::NodeId;
use tidemark_metrics::cause::RepairMechanism;
use tidemark_report::explain::LastReceived;

/// The repairs of a run so far.
#[derive(Default)]
pub(super) struct RepairLog {
    /// A mechanism that has repaired nothing has no entry.
    pub(super) by_mechanism: BTreeMap<RepairMechanism, Repairs>,
    last_received: LastReceived,
}

/// The repairs by one mechanism.
#[derive(Default)]
pub(super) struct Repairs {
    pub(super) total: u64,
    /// The latest bursts, newest first.
    pub(super) latest: VecDeque<RepairBurst>,
}

/// Repairs that went from one node to another at about the same time, such as those of one exchange of anti-entropy.
pub(super) struct RepairBurst {
    /// When the first of the repairs happened.
    pub(super) at: Duration,
    /// `None` if the coordinator of a read has repaired its own copy, or if the run does not record every message.
    pub(super) sender: Option<NodeId>,
    pub(super) replica: NodeId,
    pub(super) first_key: Bytes,
    /// The number of repairs after that of `first_key`.
    pub(super) more: u64,
}

impl RepairLog {
    /// Applies one event of the history.
    pub(super) fn observe(&mut self, event: &Event) {
        self.last_received.observe(event);
        let Event::Stored(stored) = event else { return };
        // A node that has handed a key over reports its removal under the same method as the node that received the key.
        if stored.versions.is_empty() {
            return;
        }
        match RepairMechanism::of_arrival(stored, true) {
            Some(
                mechanism @ (RepairMechanism::Hint
                | RepairMechanism::ReadRepair
                | RepairMechanism::AntiEntropy
                | RepairMechanism::HandOver),
            ) => {
                let repairs = self.by_mechanism.entry(mechanism).or_default();
                repairs.add(stored, self.last_received.sender(stored));
            }
            Some(
                RepairMechanism::Write | RepairMechanism::LaterWrite | RepairMechanism::Nothing,
            )
            | None => {}
        }
    }
}

impl Repairs {
    fn add(&mut self, stored: &StoreEvent, sender: Option<NodeId>) {
        self.total += 1;
        let same_burst = self.latest.iter_mut().find(|burst| {
            burst.sender == sender && burst.replica == stored.node && stored.at < burst.at + BURST
        });
        if let Some(burst) = same_burst {
            burst.more += 1;
            return;
        }
        self.latest.push_front(RepairBurst {
            at: stored.at,
            sender,
            replica: stored.node,
            first_key: stored.key.clone(),
            more: 0,
        });
        self.latest.truncate(MAX_BURSTS);
    }
}

/// Repairs between the same two nodes share a line if they happen within this time.
const BURST: Duration = Duration::from_secs(1);
const MAX_BURSTS: usize = 3;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_core::id::OperationId;
    use tidemark_core::message::Method;

    /// If this fails, the page takes a write or a removal for a repair, credits the wrong mechanism, or floods its list.
    #[test]
    fn repairs_are_counted_by_mechanism_and_listed_in_bursts() {
        let operation: OperationId = "c1.1".parse().unwrap();
        let mut log = RepairLog::default();
        for (at_ms, method, trigger, versions) in [
            (0, Method::Store, operation, vec![operation]),
            (0, Method::Move, OperationId::NONE, vec![]),
            (0, Method::Handoff, operation, vec![operation]),
            (0, Method::Repair, operation, vec![operation]),
            (0, Method::Repair, OperationId::NONE, vec![operation]),
            (10, Method::AntiEntropy, OperationId::NONE, vec![operation]),
            (
                5_000,
                Method::AntiEntropy,
                OperationId::NONE,
                vec![operation],
            ),
        ] {
            log.observe(&Event::Stored(Box::new(StoreEvent {
                at: Duration::from_millis(at_ms),
                node: NodeId::node(1),
                operation: trigger,
                method,
                key: "x".into(),
                digest: 0,
                versions,
            })));
        }
        let counts = log.by_mechanism.iter().map(|(mechanism, repairs)| {
            let more = Vec::from_iter(repairs.latest.iter().map(|burst| burst.more));
            format!("{}: {} {more:?}", mechanism.words(), repairs.total)
        });
        assert_eq!(
            Vec::from_iter(counts),
            [
                "read repair: 1 [0]",
                "hint: 1 [0]",
                "anti-entropy: 3 [0, 1]"
            ]
        );
    }
}
