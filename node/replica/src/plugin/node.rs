//! What every plugin can do on its node: read clocks, draw random numbers, send messages and set timers.

use super::encoding::{Data, decode, decode_own, encode};
use super::trace;
use super::version::with_writes;
use crate::context::Context;
use crate::identity::NodeIdentity;
use crate::input::Output;
use crate::random;
use bytes::Bytes;
use foldhash::fast::FixedState;
use rand::RngExt as _;
use rand_xoshiro::Xoshiro256PlusPlus;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashSet, VecDeque};
use std::marker::PhantomData;
use std::time::Duration;
use tidemark_core::custom_message::{CustomMessage, MessageType};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::{MaintenanceKind, is_figure_name};
use tidemark_core::message::Message;
use tidemark_core::time::nanoseconds;

/// The node that a strategy runs on, while it handles one input. `M` is the type of its messages.
///
/// A strategy is deterministic if it takes time and chance only from here, and iterates over no `HashMap` or `HashSet`.
pub struct Node<'a, M> {
    pub(super) context: Context<'a>,
    pub(super) runtime: &'a mut PluginRuntime,
    message: PhantomData<fn(M)>,
}

impl<'a, M: Data> Node<'a, M> {
    pub(super) fn new(context: &'a mut Context<'_>, runtime: &'a mut PluginRuntime) -> Self {
        let (context, message) = (context.reborrow(), PhantomData);
        Self {
            context,
            runtime,
            message,
        }
    }

    /// This node.
    pub fn id(&self) -> NodeId {
        self.context.id
    }

    /// How often this node has started, counting this start.
    pub fn incarnation(&self) -> u32 {
        self.context.life
    }

    /// All nodes that hold keys, this one included unless it is a gateway.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.context.view.nodes().to_vec()
    }

    /// The nodes that should hold a key, in the order of its preference list.
    pub fn replicas(&self, key: &[u8]) -> Vec<NodeId> {
        (self.context.view.preference(key, self.context.replicas)).to_vec()
    }

    /// The name of a node's site; empty if the cluster has no sites.
    pub fn site(&self, node: NodeId) -> &str {
        self.context.view.sites.name(node)
    }

    /// Whether the plan's `membership` believes that a node is up. The default, `fixed`, always does.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.context.view.is_up(node)
    }

    /// The time since the run began. It never goes back.
    pub fn now(&self) -> Duration {
        self.context.now.elapsed
    }

    /// This node's wall clock, in nanoseconds since 1970. The fault `clock` makes it wrong.
    pub fn wall_clock(&self) -> u64 {
        self.context.now.wall.0
    }

    /// A random number from 0 up to, but without, 1.
    pub fn random(&mut self) -> f64 {
        self.runtime.chance.random()
    }

    /// Puts items in a random order.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, random::below(&mut self.runtime.chance, last + 1));
        }
    }

    /// Sends a message, which the network may lose, delay, reorder or duplicate. It leaves once everything that this input has stored is
    /// as durable as the plan's `storage` demands. A message to this node itself arrives at once, and costs nothing.
    ///
    /// Its method in histories and rules is `Custom.` and the name of its variant, such as `Custom.Push`.
    #[track_caller]
    pub fn send(&mut self, to: NodeId, message: &M) {
        let name = serde_variant::to_variant_name(message).unwrap_or("Message");
        send_as(self, to, name, message);
    }

    /// Adds a line to the explanation of a broken promise, such as `format_args!("leads term {term}")`. Otherwise it does nothing.
    pub fn note(&self, text: impl std::fmt::Display) {
        trace::note(|| text.to_string());
    }

    /// Adds to the figures `counter.NAME` and `counter.NAME.per_second`. Add 0 at the start, so that they have a value in every run.
    ///
    /// # Panics
    /// Unless the name has 1 to 40 letters, digits and underscores, and is one of at most 32.
    #[track_caller]
    pub fn add_count(&mut self, name: &str, amount: u64) {
        self.add_figure(MaintenanceKind::Counted, name, amount);
    }

    /// Adds a time to the figures `timing.NAME_mean_ms`, `timing.NAME_p99_ms` and so on. Names are as for [`Node::add_count`].
    #[track_caller]
    pub fn add_timing(&mut self, name: &str, time: Duration) {
        self.add_figure(MaintenanceKind::Timed, name, nanoseconds(time));
    }

    #[track_caller]
    fn add_figure(&mut self, kind: MaintenanceKind, name: &str, count: u64) {
        let names = &mut self.runtime.figures;
        let index = names
            .iter()
            .position(|it| it == name)
            .unwrap_or(names.len());
        if index == names.len() {
            assert!(
                is_figure_name(name),
                "a counter or timing cannot be called {name:?}; use 1 to 40 letters, digits and underscores"
            );
            assert!(
                index < MOST_FIGURES,
                "{name:?} is one name too many: a strategy can have {MOST_FIGURES} counters and timings"
            );
            names.push(name.to_owned().into());
        }
        self.context.note_maintenance(kind, self.context.id, |it| {
            (it.peer, it.key, it.count) = (None, names[index].clone(), count)
        });
    }

    /// Has `on_timer` called once with `timer`, after this time but at least 0.1 ms. Timers cannot be cancelled, and do not survive a
    /// crash.
    #[track_caller]
    pub fn set_timer(&mut self, after: Duration, timer: u64) {
        let runtime = &mut *self.runtime;
        assert!(
            runtime.timers.len() < MOST_TIMERS,
            "{} has {MOST_TIMERS} timers, which is the limit; does a timer set more than one?",
            self.context.id
        );
        let due = self
            .context
            .now
            .elapsed
            .saturating_add(after.clamp(SHORTEST_TIMER, LONGEST_TIMER));
        runtime.timers_set += 1;
        runtime
            .timers
            .push(Reverse((due, runtime.timers_set, timer)));
    }
}

/// Like [`Node::send`], for a plugin whose types of messages are known only when it runs.
#[track_caller]
pub fn send_as<M: Data>(node: &mut Node<'_, M>, to: NodeId, name: &str, message: &M) {
    let Some(message_type) = MessageType::named(name) else {
        panic!(
            "a message cannot have the type {name:?}: {}",
            MessageType::RULE
        );
    };
    let (payload, writes) = with_writes(|| encode(message));
    trace::on_send(message_type, &payload, message);
    if !std::mem::replace(&mut node.runtime.is_decodable[message_type.index()], true) {
        // Receivers ignore what they cannot decode, so only the sender can say why.
        decode_own::<M>(&payload);
    }
    node.runtime
        .post(&node.context, to, message_type, payload, writes);
}

/// The type of the message that is being handled; `None` for another input.
pub fn received_type<M>(node: &Node<'_, M>) -> Option<&'static str> {
    node.runtime.cause.message_type.map(MessageType::name)
}

/// What a plugin needs between inputs.
pub(super) struct PluginRuntime {
    /// Its number among the node's strategies.
    pub(super) number: u32,
    chance: Xoshiro256PlusPlus,
    /// When each is due, the order in which they were set, and the plugin's number for it.
    timers: BinaryHeap<Reverse<(Duration, u64, u64)>>,
    timers_set: u64,
    /// Messages and replies that wait for the end of the input.
    pub(super) outbox: Vec<Output>,
    /// Messages to this node itself.
    loopback: VecDeque<(MessageType, CustomMessage)>,
    pub(super) cause: InputCause,
    is_decodable: [bool; 256],
    /// The writes that a batch has carried to each node. Gossip repeats them, and the history needs them only once. Never iterated.
    carried: HashSet<(NodeId, OperationId), FixedState>,
    /// When the current window of the flood limit ends, and how many messages were sent in it.
    window: (Duration, u32),
    /// The names of its counters and timings.
    figures: Vec<Bytes>,
}

/// What the current input is about.
#[derive(Clone, Copy, Default)]
pub(super) struct InputCause {
    pub(super) operation: OperationId,
    pub(super) is_read: bool,
    pub(super) message_type: Option<MessageType>,
}

impl PluginRuntime {
    pub(super) fn new(identity: NodeIdentity, seam: &str, number: u32) -> Self {
        Self {
            number,
            chance: identity.chance(seam),
            timers: BinaryHeap::new(),
            timers_set: 0,
            outbox: Vec::new(),
            loopback: VecDeque::new(),
            cause: InputCause::default(),
            is_decodable: [false; 256],
            carried: HashSet::default(),
            window: (Duration::ZERO, 0),
            figures: Vec::new(),
        }
    }

    pub(super) fn next_timer(&self) -> Option<Duration> {
        self.timers.peek().map(|Reverse((due, ..))| *due)
    }

    /// Takes the earliest timer that is due, and makes it the current input.
    pub(super) fn due_timer(&mut self, now: Duration) -> Option<u64> {
        self.next_timer().filter(|due| *due <= now)?;
        self.cause = InputCause::default();
        self.timers.pop().map(|Reverse((.., timer))| timer)
    }

    /// Decodes a message, and makes it the current input. If it cannot be decoded, that is recorded.
    pub(super) fn open<M: Data>(
        &mut self,
        context: &mut Context<'_>,
        message_type: MessageType,
        custom: &CustomMessage,
    ) -> Option<M> {
        self.cause = InputCause {
            operation: OperationId::from_bits(custom.operation),
            is_read: custom.is_read,
            message_type: Some(message_type),
        };
        let message = decode(&custom.payload);
        if message.is_none() {
            let reason = format!("a {} message cannot be decoded", message_type.method());
            context.refuse(self.cause.operation, reason);
        }
        message
    }

    /// Takes the next message that the plugin has sent to its own node.
    pub(super) fn next_loopback<M: Data>(&mut self, context: &mut Context<'_>) -> Option<M> {
        let (message_type, custom) = self.loopback.pop_front()?;
        self.open(context, message_type, &custom)
    }

    /// Ends an input.
    pub(super) fn flush(&mut self, context: &mut Context<'_>) {
        for output in self.outbox.drain(..) {
            match output {
                Output::Reply(call_id, reply) => context.reply(call_id, reply),
                other => context.outputs.push(other),
            }
        }
    }

    #[track_caller]
    fn post(
        &mut self,
        context: &Context<'_>,
        to: NodeId,
        message_type: MessageType,
        payload: Bytes,
        mut writes: Vec<OperationId>,
    ) {
        let (id, now, view) = (context.id, context.now.elapsed, &*context.view);
        assert!(
            view.known().contains(&to) || view.gateways().contains(&to),
            "{id} sends a message to {to}, which is not a node of the cluster"
        );
        if now >= self.window.0 {
            self.window = (now + FLOOD_WINDOW, 0);
        }
        self.window.1 += 1;
        let most = context.limits.queue.max(LEAST_FLOOD);
        // A storm of messages would otherwise fill the simulator's memory.
        assert!(
            self.window.1 <= most,
            "{id} has sent {most} messages within {FLOOD_WINDOW:?}, the last of type {}; does it pass on a message that it has seen before, \
             or answer an answer? If that many are meant, raise limits.queue",
            message_type.name()
        );
        let InputCause {
            operation, is_read, ..
        } = self.cause;
        // It serves its cause, unless that is no read, and it carries only other writes.
        let first = writes
            .first()
            .filter(|_| !is_read && !writes.contains(&operation));
        let operation = first.copied().unwrap_or(operation);
        if is_read || to == id || writes == [operation] {
            writes.clear();
        }
        if self.carried.len() > MOST_CARRIED {
            self.carried.clear();
        }
        writes.retain(|write| self.carried.insert((to, *write)) && *write != operation);
        let custom = CustomMessage {
            strategy: self.number,
            operation: operation.bits(),
            is_read,
            payload,
            further_writes: writes.into_iter().map(OperationId::bits).collect(),
        };
        if to == id {
            self.loopback.push_back((message_type, custom));
        } else {
            self.outbox
                .push(Output::Send(to, Message::Custom(message_type, custom)));
        }
    }
}

/// A timer that is set again and again must let time pass.
const SHORTEST_TIMER: Duration = Duration::from_micros(100);
/// Longer than any run, but short enough for arithmetic.
const LONGEST_TIMER: Duration = Duration::from_secs(1 << 32);
const MOST_FIGURES: usize = 32;
const MOST_CARRIED: usize = 1 << 16;
const MOST_TIMERS: usize = 1 << 22;
const FLOOD_WINDOW: Duration = Duration::from_millis(100);
const LEAST_FLOOD: u32 = 1 << 16;
