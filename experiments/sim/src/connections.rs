//! Links between nodes that behave like TCP: what is lost is sent again, nothing overtakes it, and only a closed connection loses it.
//!
//! Each node has a connection of its own to each other. Only a partition loses acknowledgements, and only then does the window limit the
//! sender. So a cut in one direction stalls the other too.
//!
//! Reference: RFC 6298 §5, for the timer; RFC 8985, for the loss that a later segment reveals; RFC 6928, for the window.

use super::MessageFilter;
use super::event::SimEvent;
use super::world::World;
use prost::Message as _;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_core::event::{Direction, Event};
use tidemark_core::message::Message;
use tidemark_network::rule::Tcp;
use tidemark_network::{Fate, LaneId};
use tidemark_plan::Plan;
use tidemark_replica::input::Input;

pub(super) struct TcpConnections {
    all: BTreeMap<Endpoints, TcpConnection>,
    /// Whether nodes have no failure detector, and so take a closed connection as the sign that a peer is down.
    tells_nodes: bool,
}

/// The sender and the receiver.
pub(super) type Endpoints = (usize, usize);

struct TcpConnection {
    tcp: Tcp,
    /// The lane of its first message, which stands for all of them in the question whether it is cut.
    lane: LaneId,
    /// The lane of its acknowledgements.
    back: LaneId,
    /// How many messages have arrived whose acknowledgements a partition has stopped.
    unacknowledged: u32,
    /// While it is closed: how often its sender has dialled in vain.
    dialled: Option<usize>,
    /// The first message that has not arrived, and all later ones.
    waiting: VecDeque<UnacknowledgedMessage>,
    /// How often the timer has gone off since something got through.
    timeouts: u32,
    /// When to send again or, if it is closed, to dial.
    due: Option<Duration>,
    /// When the last message arrives that the receiver can take.
    last: Duration,
}

struct UnacknowledgedMessage {
    message: Message,
    lane: LaneId,
    k: u64,
    attempts: u32,
    /// When it reaches the receiver's buffer; `None` if it has to be sent again.
    arrival: Option<Duration>,
}

impl TcpConnections {
    pub(super) fn of(plan: &Plan) -> Option<Self> {
        plan.has_tcp_links().then(|| Self {
            all: BTreeMap::new(),
            tells_nodes: plan.membership.kind == "fixed",
        })
    }
}

impl World {
    /// Turns the first try of a message into a loss if its sender waits for acknowledgements that a partition stops.
    pub(super) fn stall_without_acknowledgements(&self, ends: Endpoints, fate: &mut Fate) {
        let connection = self.connections.as_ref().and_then(|it| it.all.get(&ends));
        let silent = connection.filter(|it| it.timeouts > 0 || it.unacknowledged >= WINDOW);
        if let Some(partition) = silent.and_then(|it| self.network.cut_by(self.now, it.back))
            && !fate.copies.is_empty()
        {
            fate.copies.clear();
            fate.touched_by.insert(partition);
        }
    }

    /// Sends a message whose first try has this fate.
    pub(super) fn send_over_tcp(
        &mut self,
        ends: Endpoints,
        (lane, k): (LaneId, u64),
        message: Message,
        fate: &Fate,
    ) {
        let known = self.take_connection(ends);
        let mut connection = known.unwrap_or_else(|| TcpConnection {
            tcp: self.network.tcp(lane).cloned().unwrap_or_default(),
            lane,
            back: {
                let [from, to] = [ends.0, ends.1].map(|end| self.machines[end].id);
                self.network
                    .lane(to, from, ACKNOWLEDGEMENT, Direction::Request)
            },
            unacknowledged: 0,
            dialled: None,
            waiting: VecDeque::new(),
            timeouts: 0,
            due: None,
            last: Duration::ZERO,
        });
        if connection.dialled.is_none() && self.is_broken(ends, lane) {
            // The node is in the middle of an input, and can hear of it only afterwards.
            self.queue.push(self.now, SimEvent::Closing);
        } else if connection.dialled.is_none()
            && connection.waiting.len() < connection.tcp.queue as usize
        {
            // After a timeout, TCP sends nothing new until the old has got through.
            let delay = intact(fate).filter(|_| connection.timeouts == 0);
            let arrival = delay.map(|delay| self.now + delay);
            connection.waiting.push_back(UnacknowledgedMessage {
                message,
                lane,
                k,
                attempts: 0,
                arrival,
            });
            self.deliver(ends, &mut connection);
            let is_deaf = self.network.is_cut(self.now, connection.back);
            connection.unacknowledged += u32::from(is_deaf && delay.is_some());
            if (is_deaf || !connection.waiting.is_empty()) && connection.timeouts == 0 {
                // A later message that is acknowledged reveals the loss within a round trip.
                let acknowledged = delay.filter(|_| !is_deaf);
                let wait = acknowledged.map_or(connection.tcp.retransmit.0, |delay| 2 * delay);
                if connection.due.is_none_or(|due| self.now + wait < due) {
                    self.set_timer(ends, &mut connection, wait);
                }
            }
        }
        self.keep_connection(ends, connection);
    }

    pub(super) fn wake_connection(&mut self, ends: Endpoints) {
        let Some(mut connection) = self.take_connection(ends) else {
            return;
        };
        let mut has_opened = false;
        if connection.due.take_if(|due| *due == self.now).is_some() {
            match connection.dialled {
                None => self.send_again(ends, &mut connection),
                Some(_) => has_opened = self.dial(ends, &mut connection),
            }
        }
        self.keep_connection(ends, connection);
        if has_opened {
            self.notify_node(ends, true);
        }
    }

    /// Closes the connections that a crash or a cut has broken.
    pub(super) fn close_broken(&mut self) {
        let all = self
            .connections
            .iter()
            .flat_map(|it| it.all.keys().copied());
        for ends in all.collect::<Vec<_>>() {
            // A node that restarts dials at once.
            let Some(mut connection) = self
                .take_connection(ends)
                .filter(|_| self.machines[ends.0].is_up())
            else {
                continue;
            };
            let closes = connection.dialled.is_none() && self.is_broken(ends, connection.lane);
            if closes {
                connection.waiting.clear();
                (
                    connection.dialled,
                    connection.timeouts,
                    connection.unacknowledged,
                ) = (Some(0), 0, 0);
                let wait = connection.tcp.redial[0].0;
                self.set_timer(ends, &mut connection, wait);
                self.note_reset(connection.lane);
            }
            self.keep_connection(ends, connection);
            if closes {
                self.notify_node(ends, false);
            }
        }
    }

    /// A node that is told may send nothing more, and then this is the only trace of the cut.
    fn note_reset(&mut self, lane: LaneId) {
        if matches!(self.messages, MessageFilter::All)
            && let Some(reset) = self.network.reset(self.now, lane)
        {
            self.note(Event::Fate(Box::new(reset)));
        }
    }

    fn send_again(&mut self, ends: Endpoints, connection: &mut TcpConnection) {
        if self.network.is_cut(self.now, connection.back) {
            connection.timeouts += 1;
            return self.back_off(ends, connection);
        }
        connection.unacknowledged = 0;
        let mut sent = self.now;
        for waiting in connection
            .waiting
            .iter_mut()
            .filter(|it| it.arrival.is_none())
        {
            waiting.attempts += 1;
            let counted = self.network.counts_bytes(waiting.lane);
            let size = if counted {
                waiting.message.seal().encoded_len()
            } else {
                0
            };
            let fate = (self.network).fate_again(
                self.now,
                waiting.lane,
                (waiting.k, waiting.attempts),
                size,
            );
            let Some(delay) = intact(&fate) else { break };
            waiting.arrival = Some(sent + delay);
            // The others follow once the first is acknowledged.
            if sent == self.now {
                sent += 2 * delay;
            }
        }
        let before = connection.waiting.len();
        self.deliver(ends, connection);
        connection.timeouts = if connection.waiting.len() < before || before == 0 {
            0
        } else {
            connection.timeouts + 1
        };
        if !connection.waiting.is_empty() {
            self.back_off(ends, connection);
        }
    }

    fn back_off(&mut self, ends: Endpoints, connection: &mut TcpConnection) {
        let first = connection.tcp.retransmit.0;
        let wait = first.saturating_mul(2_u32.saturating_pow(connection.timeouts));
        self.set_timer(ends, connection, wait.min(LONGEST_WAIT.max(first)));
    }

    /// Returns `true` if the connection is open again.
    fn dial(&mut self, ends: Endpoints, connection: &mut TcpConnection) -> bool {
        let is_cut = |lane| self.network.is_cut(self.now, lane);
        let fails =
            is_cut(connection.lane) || is_cut(connection.back) || !self.machines[ends.1].is_up();
        connection.dialled = connection
            .dialled
            .map(|dialled| dialled + 1)
            .filter(|_| fails);
        if let Some(dialled) = connection.dialled {
            let waits = &connection.tcp.redial;
            let wait = waits[dialled.min(waits.len() - 1)].0;
            self.set_timer(ends, connection, wait);
        }
        !fails
    }

    /// Hands the receiver all messages before the first that is missing.
    fn deliver(&mut self, (from, to): Endpoints, connection: &mut TcpConnection) {
        while let Some(UnacknowledgedMessage {
            message, arrival, ..
        }) = connection.waiting.pop_front_if(|it| it.arrival.is_some())
        {
            connection.last = connection
                .last
                .max(arrival.unwrap_or_default())
                .max(self.now);
            let from = self.machines[from].id;
            self.queue
                .push(connection.last, SimEvent::Arrive { from, to, message });
        }
    }

    fn is_broken(&self, (_, to): Endpoints, lane: LaneId) -> bool {
        !self.machines[to].is_up() || self.network.is_closed(self.now, lane)
    }

    fn notify_node(&mut self, (from, to): Endpoints, is_open: bool) {
        if self.connections.as_ref().is_some_and(|it| it.tells_nodes) {
            let peer = self.machines[to].id;
            self.machines[from].on_connection_change(peer, is_open);
            self.enqueue_input(from, Input::Timeout, None);
        }
    }

    fn set_timer(&mut self, (from, to): Endpoints, connection: &mut TcpConnection, wait: Duration) {
        let due = self.now.saturating_add(wait);
        connection.due = Some(due);
        self.queue.push(due, SimEvent::Connection { from, to });
    }

    fn take_connection(&mut self, ends: Endpoints) -> Option<TcpConnection> {
        self.connections.as_mut()?.all.remove(&ends)
    }

    fn keep_connection(&mut self, ends: Endpoints, connection: TcpConnection) {
        if let Some(connections) = &mut self.connections {
            connections.all.insert(ends, connection);
        }
    }
}

/// The delay of the first copy that arrives undamaged. TCP drops all others.
fn intact(fate: &Fate) -> Option<Duration> {
    let copies = fate.copies.iter().filter(|copy| copy.corruption.is_none());
    copies.map(|copy| copy.delay).min()
}

/// `TCP_RTO_MAX` of Linux.
const LONGEST_WAIT: Duration = Duration::from_secs(120);
/// How many messages TCP sends before the first is acknowledged.
const WINDOW: u32 = 10;
/// The method of acknowledgements. No message has it, so rules for certain methods spare them.
const ACKNOWLEDGEMENT: &str = "tcp";
