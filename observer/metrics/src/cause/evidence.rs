//! What is remembered of writes, messages and machines to explain why a replica lacked a write.

use super::connection::ClosedConnections;
use super::custom::CustomMessages;
use super::fate::MessageFate;
use super::layout::{ClusterLayout, LossesByLink};
use super::log::DisturbedAppends;
use super::relay::RelayPairs;
use super::stream::DisturbedStreams;
use super::write::{Hint, WriteAtNode, WriteTrace};
use super::{Attribution, Cause};
use bytes::Bytes;
use smallvec::SmallVec;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::custom_message::MessageType;
use tidemark_core::event::{Event, FaultSpan, MachineChange, MessageRecord, Operation};
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::Method;
use tidemark_stats::by_operation::{ByOperation, RecentOperations};
use tidemark_stats::lookup::{FastMap, memory};
use tidemark_stats::packed::PackedDuration;

/// The writes of a run with their messages, and the state changes of machines. Needs every event. Forgets a write once every node
/// it was sent to has held it for ten seconds of plan time.
pub struct Evidence {
    pub(super) memory: Duration,
    writes: ByOperation<WriteTrace>,
    sweep_at: usize,
    /// If more writes than this are waiting for a replica, the old ones are forgotten too.
    pub most_writes: usize,
    /// The write that each message belongs to, until the message's fate is known.
    sent: FastMap<MessageId, OperationId>,
    /// When nodes received the `Fetch` of a read.
    asked: RecentOperations<SmallVec<[(NodeId, PackedDuration); 3]>>,
    pub(super) layout: ClusterLayout,
    pub(super) losses: LossesByLink,
    pub(super) replicas: FastMap<Bytes, SmallVec<[NodeId; 3]>>,
    /// Whether a ring has removed a member by itself. From then on, `replicas` can be out of date.
    pub(super) has_removal: bool,
    /// Whether any change of the members or of a log's partitions has begun.
    pub(super) has_moved_keys: bool,
    pub(super) machines: BTreeMap<NodeId, Vec<(Duration, MachineChange)>>,
    collected: FastMap<(NodeId, Bytes), Duration>,
    pub(super) faults: Vec<FaultSpan>,
    streams: DisturbedStreams,
    connections: ClosedConnections,
    /// Whether a node has reported a message. Other stores report none.
    has_node_messages: bool,
    pub(super) appends: DisturbedAppends,
    pub(super) relays: RelayPairs,
    custom: CustomMessages,
}

/// A `Store` message's sender, receiver and number on its lane.
type MessageId = (NodeId, NodeId, u64);

impl Evidence {
    /// Starts empty, for a run whose times were stretched by `time_scale`.
    #[must_use]
    pub fn new(time_scale: f64) -> Self {
        Self::with_layout(time_scale, ClusterLayout::default())
    }

    /// The same for a run whose plan is known.
    #[must_use]
    pub fn with_layout(time_scale: f64, layout: ClusterLayout) -> Self {
        Self {
            layout,
            losses: LossesByLink::default(),
            has_moved_keys: false,
            memory: memory(time_scale),
            writes: ByOperation::default(),
            sweep_at: 0,
            most_writes: usize::MAX,
            sent: FastMap::default(),
            asked: RecentOperations::default(),
            replicas: FastMap::default(),
            has_removal: false,
            machines: BTreeMap::new(),
            collected: FastMap::default(),
            faults: Vec::new(),
            streams: DisturbedStreams::default(),
            connections: ClosedConnections::default(),
            has_node_messages: false,
            appends: DisturbedAppends::default(),
            relays: RelayPairs::default(),
            custom: CustomMessages::default(),
        }
    }

    /// Whether the proxy saw only bytes, so that causes can only be likely.
    #[must_use]
    pub fn is_outside(&self) -> bool {
        !self.streams.is_empty()
    }

    /// Takes in the next event.
    pub fn observe(&mut self, event: &Event) {
        self.has_node_messages |= match event {
            Event::Sent { from, .. } => from.role() != Role::Client,
            event => matches!(event, Event::Received { .. }),
        };
        self.connections.observe(event, &self.faults);
        if let Event::Fate(record) = event {
            self.losses.observe(record);
        }
        match event {
            Event::Invoked(invocation) => {
                self.write(invocation.id).begun = invocation.invoked;
                self.forget(invocation.invoked);
            }
            Event::Placed { key, nodes } => {
                self.replicas
                    .insert(key.clone(), nodes.iter().copied().collect());
            }
            Event::Sent {
                operation,
                from,
                to,
                method: Method::Store,
                k,
                ..
            } => self.send(*operation, (*from, *to, *k)),
            Event::Received {
                at,
                operation,
                to,
                method: Method::Store,
                ..
            } => {
                self.write(*operation)
                    .leg(*to)
                    .received
                    .get_or_insert(PackedDuration::of(*at));
            }
            Event::Received {
                at,
                operation,
                to,
                method: Method::Fetch,
                ..
            } => {
                let asked = self.asked.touch(*at, self.memory, *operation);
                asked.push((*to, PackedDuration::of(*at)));
            }
            Event::Sent {
                operation,
                to,
                method:
                    Method::Get | Method::Put | Method::Delete | Method::Update | Method::Forward,
                ..
            } => {
                if let Some(write) = self.writes.get_mut(*operation) {
                    write.asked.push(*to);
                }
            }
            Event::Sent {
                method: Method::Custom(_),
                ..
            } => self
                .custom
                .send(event, &self.writes, &mut self.asked, self.memory),
            Event::Fate(record) if record.is_closing() => {}
            Event::Fate(record) if record.method == Method::Store.name() => self.pass(record),
            Event::Fate(record) if let Some(it) = MessageType::of_method(&record.method) => self
                .custom
                .pass((record, it), &self.faults, &mut self.writes),
            Event::Fate(record) if DisturbedAppends::carry(record) => {
                let way = MessageFate::of(record, &self.faults);
                self.appends.pass(record, way);
            }
            Event::Fate(record) if record.faulty && DisturbedStreams::carry(record) => {
                let way = MessageFate::of(record, &self.faults);
                self.streams.hold_up(record, way);
            }
            Event::Returned(operation) if self.is_outside() => self.catch_up(operation),
            Event::Stored(stored) => {
                for version in &stored.versions {
                    if let Some(write) = self.writes.get_mut(*version) {
                        write
                            .leg(stored.node)
                            .held
                            .get_or_insert(PackedDuration::of(stored.at));
                    }
                }
            }
            Event::Upkeep(upkeep) => self.upkeep(upkeep),
            Event::Fault(span) => {
                self.has_moved_keys |= span.is_change_of_members();
                let mut known = self.faults.iter_mut();
                match known.find(|known| known.is_same(span)) {
                    Some(known) => known.clone_from(span),
                    None => self.faults.push((**span).clone()),
                }
            }
            Event::Machine { at, node, change } => {
                self.machines.entry(*node).or_default().push((*at, *change));
            }
            Event::Returned(_)
            | Event::Sent { .. }
            | Event::Received { .. }
            | Event::Refused { .. }
            | Event::Fate(_)
            | Event::Milestone { .. }
            | Event::Gap(_) => {}
        }
    }

    /// Returns why a read missed the given writes (each with the time it finished), and the replica where that cause was found.
    /// Of several causes, the first in the order of [`Cause::ALL`] counts. Only the 100 newest writes are examined.
    #[must_use]
    pub fn label(
        &self,
        read: &Operation,
        missed: &[(OperationId, Duration)],
    ) -> (Attribution, Option<NodeId>) {
        let by_age = |(id, finish): &(OperationId, Duration)| (Reverse(*finish), *id);
        let mut newest = missed.to_vec();
        if newest.len() > LOOKED_AT {
            newest.select_nth_unstable_by_key(LOOKED_AT - 1, by_age);
            newest.truncate(LOOKED_AT);
        }
        let causes = read.answered.iter().filter_map(|node| {
            let blames = newest.iter();
            let blames = blames.map(|missed| self.blame(read, *missed, *node));
            Some((blames.reduce(Attribution::and)?, Some(*node)))
        });
        causes.min().unwrap_or((Attribution::UNMATCHED, None))
    }

    /// Returns why a node that answered a read lacked a write, given with the time it finished.
    #[must_use]
    pub fn blame(
        &self,
        read: &Operation,
        (write, finish): (OperationId, Duration),
        node: NodeId,
    ) -> Attribution {
        let mut asked = self.asked.get(read.id).into_iter().flatten();
        let asked = asked.rfind(|(to, _)| *to == node);
        let asked = asked.map_or(read.invoked, |(_, at)| at.time());
        let write = self.writes.get(write);
        let likely = || {
            if self.appends.exist() {
                return self.behind_the_log(
                    node,
                    &read.key,
                    write.map_or(finish, |it| it.begun),
                    asked,
                );
            }
            let during = (write.map_or(finish, |it| it.begun), finish);
            let lost = || self.streams.lost_during(node, during, asked, &self.faults);
            let missing = self.streams.missing(node, finish, asked).or_else(lost);
            let blame = missing.and_then(|way| self.under_way(node, way, None, asked));
            // If no node reported the write, this one may have had it.
            let is_unreported = write.is_some_and(|write| write.legs.is_empty());
            let died = self.restarted_without(node, finish, asked);
            let blame = blame.or(died.filter(|_| is_unreported));
            // A replica of another store may copy the state of a node that has restarted without the write.
            let copied = || {
                self.any_restart(finish, asked)
                    .filter(|_| !self.has_node_messages)
            };
            blame.or_else(copied).unwrap_or(Attribution::UNMATCHED)
        };
        let skewed = || {
            let returned = read
                .versions
                .iter()
                .filter_map(|version| self.writes.get(*version));
            let stampers = returned.chain(write).flat_map(WriteTrace::coordinators);
            self.skewed(&stampers.collect::<Vec<_>>(), asked)
        };
        let Some(write) = write else {
            // A forgotten write had reached every node it was sent to.
            let gone = self.gone(node, &read.key, finish, asked);
            return gone.or_else(skewed).unwrap_or_else(likely);
        };
        let leg = write.legs.iter().find(|leg| leg.to == node);
        let closed = || {
            let during = (write.begun, finish);
            let way = self.connections.during(&write.asked, node, during)?;
            self.under_way(node, way, None, asked)
        };
        let blame = match leg {
            Some(WriteAtNode {
                held: Some(held), ..
            }) if held.time() <= asked => self
                .gone(node, &read.key, held.time(), asked)
                .or_else(skewed),
            Some(WriteAtNode {
                way: Some(way),
                received,
                is_relayed,
                ..
            }) => {
                let first_hop = is_relayed.then(|| self.behind_a_relay(node, write, asked));
                let last_hop =
                    || self.under_way(node, way, received.map(PackedDuration::time), asked);
                // The network has a fate for the message even if no connection took it.
                let unsent = || closed().filter(|_| received.is_none() && !way.is_lost());
                // If nothing held the message up, it was handled, but the write lost by its timestamp.
                first_hop
                    .flatten()
                    .or_else(unsent)
                    .or_else(last_hop)
                    .or_else(skewed)
            }
            Some(_) | None => {
                let own = self.never_sent(node, read, write, asked);
                own.into_iter()
                    .chain(self.behind_a_relay(node, write, asked))
                    .min()
                    .or_else(closed)
            }
        };
        blame.unwrap_or_else(likely)
    }

    /// Forgets what the nodes that answered have caught up with.
    fn catch_up(&mut self, read: &Operation) {
        let begun = read.versions.iter();
        let begun = begun.filter_map(|version| Some(self.writes.get(*version)?.begun));
        if let Some(newest) = begun.max() {
            let nodes = read.answered.iter();
            nodes.for_each(|node| self.streams.catch_up(*node, newest));
        }
    }

    /// Why a node that once held the write no longer does.
    fn gone(
        &self,
        node: NodeId,
        key: &Bytes,
        held: Duration,
        asked: Duration,
    ) -> Option<Attribution> {
        let died = self.restarted_without(node, held, asked);
        if died.is_some() {
            return died;
        }
        let collected = self.collected.get(&(node, key.clone()));
        let is_collected = collected.is_some_and(|at| held < *at && *at <= asked);
        is_collected.then_some(Attribution {
            cause: Cause::Collected,
            fault: None,
        })
    }

    /// Why a node that was sent the write lacks it; `None` if it had handled the message.
    pub(super) fn under_way(
        &self,
        node: NodeId,
        way: &MessageFate,
        received: Option<Duration>,
        asked: Duration,
    ) -> Option<Attribution> {
        let fault = || {
            way.fault
                .map(|fault| self.faults[fault as usize].name.clone())
        };
        let is_cut = way
            .fault
            .is_some_and(|fault| self.faults[fault as usize].kind == PARTITION);
        let Some(arrives) = way.arrives.map(PackedDuration::time) else {
            let cause = if is_cut { Cause::Cut } else { Cause::Dropped };
            return Some(Attribution {
                cause,
                fault: fault(),
            });
        };
        if arrives > asked {
            let cause = match way.is_faulty {
                true => Cause::Delayed,
                false => Cause::InFlight,
            };
            return Some(Attribution {
                cause,
                fault: fault(),
            });
        }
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

    fn write(&mut self, id: OperationId) -> &mut WriteTrace {
        self.writes.get_or_insert_with(id, WriteTrace::default)
    }

    fn send(&mut self, operation: OperationId, number: MessageId) {
        self.sent.insert(number, operation);
        let (from, to, _) = number;
        let write = self
            .writes
            .get_or_insert_with(operation, WriteTrace::default);
        write.sender.get_or_insert(from);
        write.leg(to).is_relayed = self.relays.learn(write, from, to);
    }

    fn pass(&mut self, record: &MessageRecord) {
        let number = (record.from, record.to, record.k);
        let way = MessageFate::of(record, &self.faults);
        // A restarted node counts its messages from 1 again, so a number is valid only until its fate is known.
        if let Some(operation) = self.sent.remove(&number) {
            self.write(operation).leg(number.1).way = Some(way);
        }
    }

    fn upkeep(&mut self, upkeep: &MaintenanceEvent) {
        let MaintenanceEvent {
            at,
            node,
            kind,
            peer,
            operation,
            key,
            ..
        } = upkeep;
        match (kind, peer) {
            (MaintenanceKind::HintKept | MaintenanceKind::HintDropped, Some(of)) => {
                let dropped = (*kind == MaintenanceKind::HintDropped).then_some(*at);
                self.write(*operation).hints.push(Hint {
                    of: *of,
                    kept: *at,
                    dropped,
                });
            }
            (MaintenanceKind::HintExpired, Some(of)) => {
                let hints = &mut self.write(*operation).hints;
                for hint in hints.iter_mut().filter(|hint| hint.of == *of) {
                    hint.dropped = Some(*at);
                }
            }
            (MaintenanceKind::HintDelivered, Some(of)) => {
                if let Some(write) = self.writes.get_mut(*operation) {
                    write.hints.retain(|hint| hint.of != *of);
                }
            }
            (MaintenanceKind::RemovalBegan, _) => {
                self.has_removal = true;
                self.has_moved_keys = true;
            }
            (MaintenanceKind::Reshaped | MaintenanceKind::MembersChanged, _) => {
                self.has_moved_keys = true
            }
            (MaintenanceKind::Collected, _) => {
                self.collected.insert((*node, key.clone()), *at);
            }
            _ => {}
        }
    }

    fn forget(&mut self, now: Duration) {
        if self.writes.count() < self.sweep_at.max(LEAST_SWEEP) {
            return;
        }
        let is_old = |at: Duration| at + self.memory / EVERYWHERE < now;
        self.writes.retain(|write| {
            let is_everywhere = write
                .legs
                .iter()
                .all(|leg| leg.held.map(PackedDuration::time).is_some_and(is_old));
            !(is_old(write.begun) && is_everywhere && write.hints.is_empty())
        });
        if self.writes.count() > self.most_writes {
            self.writes.retain(|write| !is_old(write.begun));
        }
        self.sweep_at = 2 * self.writes.count();
    }
}

pub(super) const PARTITION: &str = "partition";
/// A write that reached every node is remembered for this part of the run's memory: a sixth.
const EVERYWHERE: u32 = 6;
const LEAST_SWEEP: usize = 1 << 16;
const LOOKED_AT: usize = 100;
