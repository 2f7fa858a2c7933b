//! Finds the lost or delayed messages that kept a write from a follower. One message carries many writes, and a follower also needs every
//! earlier entry. Any message that it missed since a write began may therefore explain why it lacks that write.

use super::evidence::Evidence;
use super::fate::MessageFate;
use super::{Attribution, Cause};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_core::event::{MachineChange, MessageRecord};
use tidemark_core::id::NodeId;
use tidemark_core::message::Method;

/// The latest messages to each follower that were lost or touched by a fault, and when they entered the network.
#[derive(Default)]
pub(super) struct DisturbedAppends(BTreeMap<NodeId, VecDeque<(Duration, MessageFate)>>);

impl DisturbedAppends {
    /// Whether this is a message from a leader to a follower.
    pub(super) fn carry(message_record: &MessageRecord) -> bool {
        [Method::Append, Method::Snapshot]
            .iter()
            .any(|it| message_record.method == it.name())
    }

    /// Whether the run has a log.
    pub(super) fn exist(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn pass(&mut self, message_record: &MessageRecord, way: MessageFate) {
        let held_up = self.0.entry(message_record.to).or_default();
        if message_record.faulty || way.is_lost() {
            if held_up.len() == MOST {
                held_up.pop_front();
            }
            held_up.push_back((message_record.at, way));
        }
    }

    /// The first message that was sent to `node` since `begun` and had not arrived by `at`.
    pub(super) fn missing(
        &self,
        node: NodeId,
        begun: Duration,
        at: Duration,
    ) -> Option<&MessageFate> {
        let held_up = self.0.get(&node)?;
        let since = held_up.range(held_up.partition_point(|(entered, _)| *entered < begun)..);
        let mut ways = since
            .take_while(|(entered, _)| *entered <= at)
            .map(|(_, way)| way);
        ways.find(|way| way.is_missing(at))
    }
}

impl Evidence {
    /// Why a host of a replicated log had not applied a write.
    pub(super) fn behind_the_log(
        &self,
        node: NodeId,
        key: &[u8],
        begun: Duration,
        asked: Duration,
    ) -> Attribution {
        let missing = self.appends.missing(node, begun, asked);
        let blame = missing.and_then(|way| self.under_way(node, way, None, asked));
        let changes = self.machines.get(&node).into_iter().flatten();
        let mut since = changes.filter(|(at, _)| (begun..=asked).contains(at));
        let stopped = since.find_map(|(at, change)| match change {
            MachineChange::Paused => Some(self.machine(Cause::Paused, node, *at, *change)),
            _ => change
                .is_death()
                .then(|| self.machine(Cause::Down, node, *at, *change)),
        });
        // A node in a minority may still get every message of its own leader.
        let cut = self.cut_between(&[node], &self.possible_replicas_of(key), (begun, begun));
        let cut = cut.map(|fault| (Cause::Cut, Some(fault)));
        let is_long = asked > begun + self.memory / LONG;
        let (cause, fault) = cut.filter(|_| is_long).unwrap_or((Cause::InFlight, None));
        blame.or(stopped).unwrap_or(Attribution { cause, fault })
    }
}

/// A write no longer counts as in flight after `memory / LONG`, which is half a second.
const LONG: u32 = 120;
const MOST: usize = 1 << 16;
