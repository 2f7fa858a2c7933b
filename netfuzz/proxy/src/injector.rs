//! Asks the network for the fate of every message, delays the message accordingly, and reports what happened to it.

use super::body::{DelayedMessage, Outbox};
use super::message::Message;
use super::{FateJournal, Limits};
use crate::timer::{self, DelayQueue};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tidemark_core::connection::{Connections, LOOK};
use tidemark_core::event::{DeliveryOutcome, DetailLevel, Direction, Event, MessageRecord};
use tidemark_core::id::NodeId;
use tidemark_core::socket::raise_file_limit;
use tidemark_core::tap::ClientTap;
use tidemark_network::fate::Fate;
use tidemark_network::schedule::{LaneId, Network, PayloadKind};
use tidemark_network::spec::NetworkSpec;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, oneshot};

/// The state that all links share.
pub(super) struct FaultInjector {
    state: Mutex<InjectorState>,
    agenda: DelayQueue<TimerEvent>,
    journal: FateJournal,
    /// What records the calls of clients, if anything does.
    pub(super) tap: Option<Arc<dyn ClientTap>>,
    pub(super) limits: Limits,
    pub(super) connections: Arc<Connections>,
    pub(super) messages: AtomicU64,
    pub(super) lost: AtomicU64,
    pub(super) held: AtomicU64,
    /// Connections from processes that are none of the callers.
    pub(super) unrecognized: AtomicU64,
    loaded: Notify,
}

struct InjectorState {
    network: Network,
    /// Distinguishes the lanes of this network from those of earlier ones.
    generation: u64,
    /// The run's epoch on CLOCK_MONOTONIC.
    epoch: Duration,
}

impl FaultInjector {
    /// Creates a judge that lets everything pass until a network is loaded. Panics outside a tokio runtime.
    pub(super) fn new(journal: FateJournal, limits: Limits) -> std::io::Result<Self> {
        raise_file_limit();
        let network = Network::new(0, &NetworkSpec::perfect(Vec::new()));
        Ok(Self {
            state: Mutex::new(InjectorState {
                network: network.expect("no rules, no mistakes"),
                generation: 0,
                epoch: timer::now(),
            }),
            agenda: DelayQueue::start(release)?,
            journal,
            tap: None,
            limits,
            connections: Connections::new(limits.connections),
            messages: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            held: AtomicU64::new(0),
            unrecognized: AtomicU64::new(0),
            loaded: Notify::new(),
        })
    }

    /// Closes stalled connections. Never ends.
    pub(super) async fn look_after_connections(&self) {
        loop {
            tokio::time::sleep(LOOK).await;
            self.connections.look();
        }
    }

    pub(super) fn load(&self, network: Network, epoch: Duration) {
        let mut state = self.state();
        let generation = state.generation + 1;
        *state = InjectorState {
            network,
            generation,
            epoch,
        };
        self.loaded.notify_waiters();
    }

    pub(super) fn heal(&self) {
        let mut state = self.state();
        let at = timer::now().saturating_sub(state.epoch);
        state.network.heal(at);
    }

    pub(super) fn in_force(&self) -> Vec<String> {
        let state = self.state();
        let names = state
            .network
            .in_force(timer::now().saturating_sub(state.epoch));
        names.into_iter().map(str::to_owned).collect()
    }

    /// Decides the fate of message `k` of a lane. The ticket reports it.
    pub(super) fn judge(
        self: &Arc<Self>,
        lane: &mut Lane,
        k: u64,
        message: &Message,
    ) -> (Fate, FateReporter) {
        let carried = |method: Option<&str>| PayloadKind::Message {
            request: method.map_or(0, |method| message.request(method)),
        };
        self.decide(lane, k, message.frame.size(), message.arrival, carried)
    }

    /// Does the same for `size` bytes. `carried` says what they are, and is given the lane's method if a rule needs the number of their
    /// request.
    pub(super) fn decide(
        self: &Arc<Self>,
        lane: &mut Lane,
        k: u64,
        size: usize,
        arrival: Duration,
        carried: impl FnOnce(Option<&str>) -> PayloadKind,
    ) -> (Fate, FateReporter) {
        let mut state = self.state();
        let id = state.place(lane);
        let InjectorState { network, epoch, .. } = &mut *state;
        let at = arrival.saturating_sub(*epoch);
        let carried = carried(network.has_round_trips(id).then_some(&lane.method));
        let fate = network.decide(at, id, k, size, carried);
        let kept = self.journal.keep == DetailLevel::All
            || self.journal.keep >= DetailLevel::Faults && network.is_faulty(fate.touched_by);
        let message_record = kept.then(|| Box::new(network.passage(at, id, k, size, &fate, None)));
        drop(state);
        self.messages.fetch_add(1, Ordering::Relaxed);
        self.held.fetch_add(1, Ordering::Relaxed);
        if fate.verdict() == DeliveryOutcome::Lost {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
        let call_id = FateReporter {
            judge: self.clone(),
            arrival,
            message_record,
        };
        (fate, call_id)
    }

    /// Whether a partition stops everything on a lane at a time on CLOCK_MONOTONIC.
    pub(super) fn is_cut(&self, lane: &mut Lane, at: Duration) -> bool {
        let mut state = self.state();
        let id = state.place(lane);
        let at = at.saturating_sub(state.epoch);
        state.network.is_cut(at, id)
    }

    /// Returns once a cut closes the connections of a lane.
    pub(super) async fn closed(&self, mut lane: Lane) {
        loop {
            let loaded = self.loaded.notified();
            let left = {
                let mut state = self.state();
                let (id, at) = (
                    state.place(&mut lane),
                    timer::now().saturating_sub(state.epoch),
                );
                state.network.closed_from(at, id).map(|from| from - at)
            };
            match left {
                None => loaded.await,
                Some(Duration::ZERO) => return,
                Some(left) => _ = tokio::time::timeout(left, loaded).await,
            }
        }
    }

    /// Whether a lane refuses every new connection now, and how long that stays so at least, unless another network is loaded.
    pub(super) fn refusal(&self, lane: &mut Lane) -> (bool, Duration) {
        let mut state = self.state();
        let (id, at) = (state.place(lane), timer::now().saturating_sub(state.epoch));
        let periods = || state.network.refusals(id);
        let bounds = periods().flat_map(|period| [period.from, period.until]);
        let next = bounds.filter(|bound| *bound > at).min();
        (
            periods().any(|period| period.contains(at)),
            next.map_or(Duration::MAX, |next| next - at),
        )
    }

    /// Completes when another network is loaded.
    pub(super) fn next_load(&self) -> Notified<'_> {
        self.loaded.notified()
    }

    /// The [pace](Network::pace) of a lane at a time on CLOCK_MONOTONIC.
    pub(super) fn pace(
        &self,
        lane: &mut Lane,
        at: Duration,
    ) -> Option<tidemark_network::schedule::Pace> {
        let mut state = self.state();
        let id = state.place(lane);
        state.network.pace(at.saturating_sub(state.epoch), id)
    }

    /// Waits until `delay` after `since`, a time on CLOCK_MONOTONIC.
    pub(super) async fn delay(&self, since: Duration, delay: Duration) {
        if delay.is_zero() {
            return;
        }
        let (sender, due) = oneshot::channel();
        self.agenda
            .schedule(since.saturating_add(delay), TimerEvent::Wake(sender));
        // The agenda always answers, because it outlives this future.
        let _ = due.await;
    }

    /// Releases an announced message at `deadline`, a time on CLOCK_MONOTONIC.
    pub(super) fn hold(&self, deadline: Duration, outbox: Arc<Outbox>, held: DelayedMessage) {
        self.agenda
            .schedule(deadline, TimerEvent::Release(outbox, held));
    }

    fn state(&self) -> MutexGuard<'_, InjectorState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl InjectorState {
    /// Finds a lane in the network that is loaded now.
    fn place(&mut self, lane: &mut Lane) -> LaneId {
        let id = match lane.known {
            Some((known, id)) if known == self.generation => id,
            _ => {
                let method = &lane.method;
                (self.network).lane(lane.from, lane.to, method, lane.direction)
            }
        };
        lane.known = Some((self.generation, id));
        id
    }
}

/// A lane that stays valid when another network is loaded.
pub(super) struct Lane {
    from: NodeId,
    to: NodeId,
    method: Arc<str>,
    direction: Direction,
    known: Option<(u64, LaneId)>,
}

impl Lane {
    pub(super) fn new(from: NodeId, to: NodeId, method: Arc<str>, direction: Direction) -> Self {
        Self {
            from,
            to,
            method,
            direction,
            known: None,
        }
    }
}

/// Reports a message's fate when it is dropped.
pub(super) struct FateReporter {
    judge: Arc<FaultInjector>,
    arrival: Duration,
    message_record: Option<Box<MessageRecord>>,
}

impl FateReporter {
    /// Reports the fate now, although the message may be held back for longer.
    pub(super) fn report(&mut self) {
        if let Some(message_record) = self.message_record.take() {
            (self.judge.journal.note)(Event::Fate(message_record));
        }
    }

    /// Notes that the message was forwarded at this time on CLOCK_MONOTONIC.
    pub(super) fn delivered(mut self, at: Duration) {
        if let Some(message_record) = &mut self.message_record {
            message_record.achieved = Some(at.saturating_sub(self.arrival));
        }
    }
}

impl Drop for FateReporter {
    fn drop(&mut self) {
        self.judge.held.fetch_sub(1, Ordering::Relaxed);
        self.report();
    }
}

enum TimerEvent {
    Wake(oneshot::Sender<()>),
    Release(Arc<Outbox>, DelayedMessage),
}

fn release(due: TimerEvent) {
    match due {
        // The task that waited may be gone.
        TimerEvent::Wake(sender) => drop(sender.send(())),
        TimerEvent::Release(outbox, held) => {
            if let Some(reader) = outbox.release(held) {
                reader.wake();
            }
        }
    }
}
