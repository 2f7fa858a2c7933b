//! The state of machines at a given time, and the faults to blame for it.

use super::evidence::Evidence;
use super::{Attribution, Cause};
use std::time::Duration;
use tidemark_core::event::MachineChange;
use tidemark_core::id::NodeId;

/// The beginning and the end of a span of time, both included.
pub(super) type Period = (Duration, Duration);

impl Evidence {
    /// Blames a crash of the node's machine between `held` and `asked`.
    pub(super) fn restarted_without(
        &self,
        node: NodeId,
        held: Duration,
        asked: Duration,
    ) -> Option<Attribution> {
        let mut changes = self.machines.get(&node)?.iter();
        let is_between = |at: Duration| held < at && at <= asked;
        let (at, change) = changes.find(|(at, change)| is_between(*at) && change.is_death())?;
        Some(self.machine(Cause::RestartedWithout, node, *at, *change))
    }

    /// Blames the first crash of any machine that restarted after a write, or just before it, and by `asked`.
    pub(super) fn any_restart(&self, written: Duration, asked: Duration) -> Option<Attribution> {
        use MachineChange::{Restarted, RestartedEmpty};
        let crashes = self.machines.iter().filter_map(|(node, changes)| {
            let restart = changes.iter().position(|(at, change)| {
                matches!(change, Restarted | RestartedEmpty)
                    && written < *at + RECONNECTED_WITHIN
                    && *at <= asked
            })?;
            let (at, change) = changes[..restart]
                .iter()
                .rfind(|(_, change)| change.is_death())?;
            Some((*at, *node, *change))
        });
        let (at, node, change) = crashes.min()?;
        Some(self.machine(Cause::RestartedWithout, node, at, change))
    }

    /// Blames the last clock that was skewed by `asked`, preferably of the nodes that gave the competing writes their timestamps. A
    /// hybrid clock also takes over the skew of others.
    pub(super) fn skewed(&self, stampers: &[NodeId], asked: Duration) -> Option<Attribution> {
        let skews = self.machines.iter().flat_map(|(node, changes)| {
            let skews = changes
                .iter()
                .filter(|(at, change)| *change == MachineChange::ClockSkewed && *at <= asked);
            skews.map(|(at, _)| (*node, *at))
        });
        let (node, at) = skews.max_by_key(|(node, at)| (stampers.contains(node), *at))?;
        Some(self.machine(Cause::SkewedClock, node, at, MachineChange::ClockSkewed))
    }

    /// The last change at or before `at` that left the machine up, down or paused.
    pub(super) fn state(&self, node: NodeId, at: Duration) -> Option<(Duration, MachineChange)> {
        let changes = self.machines.get(&node)?.iter();
        let mut states = changes.filter(|(_, change)| is_state(*change));
        states.rfind(|(since, _)| *since <= at).copied()
    }

    /// Blames what kept a machine down or paused at some time in a period.
    pub(super) fn stopped(&self, node: NodeId, (from, until): Period) -> Option<Attribution> {
        let changes = self.machines.get(&node)?.iter().rev().copied();
        let within = changes
            .take_while(|(at, _)| *at > from)
            .filter(|(at, _)| *at <= until);
        let mut states = self.state(node, from).into_iter().chain(within);
        let (at, change) =
            states.find(|(_, change)| change.is_death() || *change == MachineChange::Paused)?;
        Some(self.machine(Cause::Down, node, at, change))
    }

    /// Blames a machine change, and the fault that caused it if there is one.
    pub(super) fn machine(
        &self,
        cause: Cause,
        node: NodeId,
        at: Duration,
        change: MachineChange,
    ) -> Attribution {
        let mut faults = self.faults.iter().filter(|fault| {
            Some(fault.kind.as_str()) == change.fault() && fault.from <= at && at <= fault.until
        });
        let fault = faults
            .clone()
            .find(|it| it.concerns(node))
            .or_else(|| faults.find(|fault| fault.targets.nodes.is_empty()));
        Attribution {
            cause,
            fault: fault.map(|fault| fault.name.clone()),
        }
    }
}

/// Whether a change sets the machine up, down or paused.
fn is_state(change: MachineChange) -> bool {
    use MachineChange::{Paused, Restarted, RestartedEmpty, Resumed, Started};
    change.is_death()
        || matches!(
            change,
            Started | Restarted | RestartedEmpty | Paused | Resumed
        )
}

/// How long replicas may take to follow a node again that has restarted. Those of Redis dial once a second.
const RECONNECTED_WITHIN: Duration = Duration::from_secs(2);
