//! Explains why a replica lacked a write that was never sent to it.

use super::evidence::Evidence;
use super::period::Period;
use super::write::WriteTrace;
use super::{Attribution, Cause};
use std::time::Duration;
use tidemark_core::event::{MachineChange, Operation};
use tidemark_core::id::NodeId;

impl Evidence {
    /// Why the coordinator did not send a write to `node`: the node was down or paused, a hint was kept for it instead, or it is only a
    /// fallback for the key.
    pub(super) fn never_sent(
        &self,
        node: NodeId,
        read: &Operation,
        write: &WriteTrace,
        asked: Duration,
    ) -> Option<Attribution> {
        let state = self.state(node, write.begun);
        if let Some((at, change)) = state.filter(|(_, change)| change.is_death()) {
            return Some(self.machine(Cause::Down, node, at, change));
        }
        let mut coordinators: Vec<_> = write.coordinators().collect();
        let when_written = Period::instant(write.begun);
        let mut hints = write.hints.iter();
        if let Some(hint) = hints.find(|hint| hint.target == node && hint.kept <= asked) {
            let is_dropped = hint.dropped.is_some_and(|dropped| dropped <= asked);
            let cause = if is_dropped {
                Cause::HintDropped
            } else {
                Cause::HintPending
            };
            return Some(Attribution {
                cause,
                fault: self.fault_that_hid(&[node], &coordinators, when_written),
            });
        }

        // Once the ring has removed a member, the recorded replicas may be out of date.
        if !self.has_removal
            && let Some(replicas) = self.replicas.get(&read.key)
            && !replicas.contains(&node)
        {
            // The fallback was asked because a replica was out of reach during the read. The write may be older than that fault.
            let reader = read.coordinator.unwrap_or(read.asked);
            let fault = self.fault_that_hid(replicas, &[reader], Period::new(read.invoked, asked));
            coordinators.push(reader);
            return Some(Attribution {
                cause: Cause::Fallback,
                fault: fault.or_else(|| self.cut_between(&coordinators, replicas, when_written)),
            });
        }
        let (at, change) = state.filter(|(_, change)| *change == MachineChange::Paused)?;
        Some(self.machine(Cause::Paused, node, at, change))
    }

    /// Explains a write that left `node` out, without a hint, because the coordinator believed it to be down. The cause is what had led to
    /// that belief, and may have been over by the time of the write. `finish` is the time at which the write finished.
    pub(super) fn left_out_as_down(
        &self,
        node: NodeId,
        write: &WriteTrace,
        finish: Duration,
    ) -> Option<Attribution> {
        let mut legs = write.legs.iter();
        if legs.any(|leg| leg.to == node && leg.fate.is_some()) {
            return None;
        }
        let while_written = Period::new(write.begun, finish);
        let mut coordinators = write.coordinators();
        coordinators
            .find_map(|coordinator| self.why_believed_down(node, coordinator, while_written))
    }

    /// The name of a fault that kept one of the `coordinators` from using one of the `replicas` at some time in the period. The fault had
    /// cut the replica off or stopped it, or the coordinator had not yet noticed that such a fault was over.
    fn fault_that_hid(
        &self,
        replicas: &[NodeId],
        coordinators: &[NodeId],
        period: Period,
    ) -> Option<String> {
        let stopped = |replica: &NodeId| self.stopped(*replica, period)?.fault;
        let believed_down = |replica: &NodeId| {
            let mut coordinators = coordinators.iter();
            coordinators
                .find_map(|believer| self.why_believed_down(*replica, *believer, period)?.fault)
        };
        self.cut_between(coordinators, replicas, period)
            .or_else(|| replicas.iter().find_map(stopped))
            .or_else(|| replicas.iter().find_map(believed_down))
    }

    /// What had led `believer` to take `node` for down, if it did so at some time in the period.
    fn why_believed_down(
        &self,
        node: NodeId,
        believer: NodeId,
        period: Period,
    ) -> Option<Attribution> {
        let since = self.beliefs.since(believer, node, period)?;
        match self.state(node, since) {
            Some((at, change)) if change.is_death() => {
                Some(self.machine(Cause::Down, node, at, change))
            }
            Some((at, change @ MachineChange::Paused)) => {
                Some(self.machine(Cause::Paused, node, at, change))
            }
            _ => {
                let fault = self.cut_between(&[believer], &[node], Period::instant(since))?;
                Some(Attribution {
                    cause: Cause::Cut,
                    fault: Some(fault),
                })
            }
        }
    }
}
