//! Explains why a replica that answered a read lacked a write, by following the write's way to that replica.
//!
//! Throughout, `asked` is the time at which the replica looked at its copy of the key for the read.

use super::evidence::Evidence;
use super::fate::MessageFate;
use super::period::Period;
use super::write::{WriteAtNode, WriteTrace};
use super::{Attribution, Cause};
use bytes::Bytes;
use std::cmp::Reverse;
use std::time::Duration;
use tidemark_core::event::{FaultType, MachineChange, Operation};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_stats::packed::PackedDuration;

impl Evidence {
    /// Returns why a read missed the given writes (each with the time it finished), and the replica where that cause was found.
    /// Of several causes, the first in the order of [`Cause::ALL`] counts. Only the 100 newest writes are examined.
    #[must_use]
    pub fn label(
        &self,
        read: &Operation,
        missed: &[(OperationId, Duration)],
    ) -> (Attribution, Option<NodeId>) {
        let newest = newest_of(missed);
        let cause_per_replica = read.answered.iter().filter_map(|node| {
            let cause_per_write = newest.iter().map(|write| self.blame(read, *write, *node));
            Some((cause_per_write.reduce(Attribution::and)?, Some(*node)))
        });
        cause_per_replica
            .min()
            .unwrap_or((Attribution::UNMATCHED, None))
    }

    /// Returns why `node`, which answered `read`, lacked `write`. `finish` is the time at which that write finished.
    #[must_use]
    pub fn blame(
        &self,
        read: &Operation,
        (write, finish): (OperationId, Duration),
        node: NodeId,
    ) -> Attribution {
        let asked = self.asked_at(read, node);
        let write = self.writes.get(write);
        let traced_cause = match write {
            Some(write) => self.cause_from_trace(read, write, finish, node, asked),
            // This write is too old for its messages to be remembered. It had reached every node that it was sent to, so the node must have
            // lost it since.
            None => self
                .lost_again(node, &read.key, finish, asked)
                .or_else(|| self.lost_by_timestamp(read, None, asked)),
        };
        traced_cause.unwrap_or_else(|| self.likely_cause(read, write, finish, node, asked))
    }

    /// When a node looked at its copy for a read. If that is not known, the start of the read.
    fn asked_at(&self, read: &Operation, node: NodeId) -> Duration {
        self.lookup_time(read, node).unwrap_or(read.invoked)
    }

    /// When a node looked at its copy for a read, if a message shows that.
    pub(super) fn lookup_time(&self, read: &Operation, node: NodeId) -> Option<Duration> {
        let mut arrivals = self.asked.get(read.id).into_iter().flatten();
        arrivals
            .rfind(|(to, _)| *to == node)
            .map(|(_, at)| at.time())
    }

    /// Explains why `node` lacked `write` when a read reached it at the time `asked`, using the write's recorded messages and hints. `None`
    /// if they show no cause.
    fn cause_from_trace(
        &self,
        read: &Operation,
        write: &WriteTrace,
        finish: Duration,
        node: NodeId,
        asked: Duration,
    ) -> Option<Attribution> {
        let lost_by_timestamp = || self.lost_by_timestamp(read, Some(write), asked);
        let closed_connection = || {
            let fate =
                self.connections
                    .during(&write.asked, node, Period::new(write.begun, finish))?;
            self.under_way(node, fate, None, asked)
        };

        match write.legs.iter().find(|leg| leg.to == node) {
            // The node had held the write before the read.
            Some(WriteAtNode {
                held: Some(held), ..
            }) if held.time() <= asked => self
                .lost_again(node, &read.key, held.time(), asked)
                .or_else(lost_by_timestamp),

            // The write was sent to the node.
            Some(WriteAtNode {
                fate: Some(fate),
                received,
                expired,
                is_relayed,
                ..
            }) => {
                if *is_relayed && let Some(cause) = self.behind_a_relay(node, write, asked) {
                    return Some(cause);
                }

                // The network records an outcome for a message even if its connection was closed, so look for a closed connection first.
                if received.is_none()
                    && !fate.is_lost()
                    && let Some(cause) = closed_connection()
                {
                    return Some(cause);
                }

                let cause = self.under_way(node, fate, received.map(PackedDuration::time), asked);

                // If a fault held the message up until it expired, that fault is the cause.
                if let Some(expired) = expired.map(PackedDuration::time).filter(|at| *at <= asked)
                    && cause
                        .as_ref()
                        .is_none_or(|found| found.cause == Cause::InFlight)
                {
                    return Some(self.after_expiry(node, read, write, expired, asked));
                }

                // A slow replica is to blame only if the write arrived there before the read began. A write that arrived later would have
                // been missed by a fast replica too.
                let arrived = fate
                    .arrives
                    .map(PackedDuration::time)
                    .filter(|arrived| *arrived <= read.invoked);
                if let Some(arrived) = arrived
                    && cause
                        .as_ref()
                        .is_some_and(|found| found.cause == Cause::InFlight)
                {
                    return self
                        .slow_replica(node, Period::new(arrived, asked))
                        .or(cause);
                }

                // If nothing held the message up, it was handled, but the write lost by its timestamp.
                cause.or_else(lost_by_timestamp)
            }

            // No message is known to have carried the write to the node.
            Some(_) | None => {
                let causes = [
                    self.never_sent(node, read, write, asked),
                    self.behind_a_relay(node, write, asked),
                ];
                causes
                    .into_iter()
                    .flatten()
                    .min()
                    .or_else(closed_connection)
            }
        }
    }

    /// Explains why `node` lacked a write whose message it had dropped as too old, at the time `expired`.
    fn after_expiry(
        &self,
        node: NodeId,
        read: &Operation,
        write: &WriteTrace,
        expired: Duration,
        asked: Duration,
    ) -> Attribution {
        let ends = Vec::from_iter(write.sender.into_iter().chain([node]));
        let (cause, fault) = match self.wrong_clock(&ends, expired) {
            Some(fault) => (Cause::SkewedClock, Some(fault)),
            None => (
                Cause::Delayed,
                self.slowdown(&[node], Period::new(write.begun, expired)),
            ),
        };
        // Under mere overload no fault is to blame, and the write now depends on its hint.
        let hinted = self
            .never_sent(node, read, write, asked)
            .filter(|_| fault.is_none());
        hinted.unwrap_or(Attribution { cause, fault })
    }

    /// Infers why a node lacked a write if the write's own messages do not show it. A replicated log and another store have no such messages.
    fn likely_cause(
        &self,
        read: &Operation,
        write: Option<&WriteTrace>,
        finish: Duration,
        node: NodeId,
        asked: Duration,
    ) -> Attribution {
        let begun = write.map_or(finish, |write| write.begun);
        if self.appends.has_log() {
            return self.behind_the_log(node, &read.key, begun, asked);
        }

        if let Some(cause) = write.and_then(|write| self.left_out_as_down(node, write, finish)) {
            return cause;
        }

        let lost_during_write = || {
            self.streams
                .lost_during(node, Period::new(begun, finish), asked, &self.faults)
        };
        let disturbed = self
            .streams
            .missing(node, finish, asked)
            .or_else(lost_during_write);
        if let Some(cause) = disturbed.and_then(|fate| self.under_way(node, fate, None, asked)) {
            return cause;
        }

        // If no node reported the write, this one may have had it.
        let is_unreported = write.is_some_and(|write| write.legs.is_empty());
        if is_unreported && let Some(cause) = self.restarted_without(node, finish, asked) {
            return cause;
        }

        // A replica of another store may copy the state of a node that has restarted without the write.
        if !self.has_node_messages
            && let Some(cause) = self.any_restart(finish, asked)
        {
            return cause;
        }
        Attribution::UNMATCHED
    }

    /// Handles a `missed` write that lost by timestamp to the versions that the read returned. Blames a clock skew for that; `None` if no
    /// clock was skewed.
    fn lost_by_timestamp(
        &self,
        read: &Operation,
        missed: Option<&WriteTrace>,
        asked: Duration,
    ) -> Option<Attribution> {
        let returned = read
            .versions
            .iter()
            .filter_map(|version| self.writes.get(*version));
        let stampers: Vec<_> = returned
            .chain(missed)
            .flat_map(WriteTrace::coordinators)
            .collect();
        self.skewed(&stampers, asked)
    }

    /// Explains why a node that had a write at the time `held` no longer had it when a read reached it at the time `asked`: the node
    /// crashed, or removed the tombstone. `None` if neither happened.
    fn lost_again(
        &self,
        node: NodeId,
        key: &Bytes,
        held: Duration,
        asked: Duration,
    ) -> Option<Attribution> {
        if let Some(cause) = self.restarted_without(node, held, asked) {
            return Some(cause);
        }
        let collected_at = self.collected.get(&(node, key.clone()));
        let is_collected = collected_at.is_some_and(|at| held < *at && *at <= asked);
        is_collected.then_some(Attribution {
            cause: Cause::Collected,
            fault: None,
        })
    }

    /// Explains why a node had not handled a message when a read reached it at the time `asked`. `None` if the node had handled the
    /// message. `fate` is what the network did with the message, and `received` is when the node began to handle it, if it ever did.
    pub(super) fn under_way(
        &self,
        node: NodeId,
        fate: &MessageFate,
        received: Option<Duration>,
        asked: Duration,
    ) -> Option<Attribution> {
        let fault = fate.fault.map(|index| &self.faults.all()[index as usize]);
        let blame_network = |cause| Attribution {
            cause,
            fault: fault.map(|fault| fault.name.clone()),
        };

        let Some(arrives) = fate.arrives.map(PackedDuration::time) else {
            let is_cut = fault.is_some_and(|fault| fault.fault_type() == FaultType::Partition);
            return Some(blame_network(if is_cut {
                Cause::Cut
            } else {
                Cause::Dropped
            }));
        };
        if arrives > asked {
            return Some(blame_network(if fate.is_faulty {
                Cause::Delayed
            } else {
                Cause::InFlight
            }));
        }

        // The message arrived in time, so the cause lies at the node.
        match self.state(node, arrives) {
            Some((at, change)) if change.is_death() => {
                Some(self.machine(Cause::Down, node, at, change))
            }
            Some((at, MachineChange::Paused)) => {
                Some(self.machine(Cause::Paused, node, at, MachineChange::Paused))
            }
            _ if received.is_none_or(|received| received > asked) => Some(Attribution {
                cause: Cause::InFlight,
                fault: None,
            }),
            _ => None,
        }
    }
}

/// The [`MAX_EXAMINED_WRITES`] writes that finished last, in any order.
fn newest_of(writes: &[(OperationId, Duration)]) -> Vec<(OperationId, Duration)> {
    let Some(spare) = writes.len().checked_sub(MAX_EXAMINED_WRITES) else {
        return writes.to_vec();
    };
    // The list is nearly sorted, one way or the other. So one of its ends gives a time that rules out nearly all other writes.
    let ends = [&writes[..MAX_EXAMINED_WRITES], &writes[spare..]];
    let earliest = ends.map(|end| end.iter().map(|(_, finish)| *finish).min());
    let bound = earliest.into_iter().flatten().max().unwrap_or_default();
    let candidates = writes.iter().filter(|(_, finish)| *finish >= bound);
    let mut newest = Vec::from_iter(candidates.copied());
    newest.select_nth_unstable_by_key(MAX_EXAMINED_WRITES - 1, |(id, finish)| {
        (Reverse(*finish), *id)
    });
    newest.truncate(MAX_EXAMINED_WRITES);
    newest
}

/// Of the writes that a read missed, only this many of the newest are examined.
const MAX_EXAMINED_WRITES: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        /// If this fails, the cause of a very stale read is sought among other writes than the newest.
        #[test]
        fn the_examined_writes_are_the_newest(finishes in vec(0_u64..200, 0..300)) {
            let writes = finishes.into_iter().zip(1..);
            let mut writes = Vec::from_iter(writes.map(|(ms, id)| (OperationId::from_bits(id), Duration::from_millis(ms))));
            let mut newest = newest_of(&writes);
            for list in [&mut writes, &mut newest] {
                list.sort_by_key(|(id, finish)| (Reverse(*finish), *id));
            }
            writes.truncate(MAX_EXAMINED_WRITES);
            prop_assert_eq!(newest, writes);
        }
    }
}
