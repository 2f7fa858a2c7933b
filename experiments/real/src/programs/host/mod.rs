//! The host of node programs: their processes, the envelope of their messages, lockstep, the services and the journal.
//!
//! It knows neither clients nor faults. Its caller takes each [`HostEvent`], decides what becomes of a message, and [posts](ProgramHost::post) it.

mod node;
mod output;

pub use node::NO_LOCKSTEP;

use super::journal::{self, Journal, ms};
use super::message::{Message, SIMULATOR, clipped, is_client};
use super::mistakes::hints_at_silence;
use super::services::KeyValueServices;
use crate::patience::PatientClock;
use crate::process::MOST_UNREAD;
use crate::program::{Command, ProgramOutput};
use anyhow::ensure;
use node::{LockstepTurn, Node};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_harness::queue::EventQueue;
use tidemark_stats::spread::Distribution;

/// The time that nodes live in.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TimeMode {
    Real,
    Virtual,
}

pub struct HostOptions<'a> {
    pub command: &'a Command,
    pub names: Vec<String>,
    pub time: TimeMode,
    /// For the logs of the nodes, and the journal.
    pub folder: &'a Path,
    pub has_journal: bool,
    /// Whether messages have the field `now` in real time too. Maelstrom's have not, and some nodes refuse unknown fields.
    pub tells_time: bool,
    /// Whether to print what the nodes log.
    pub shows_logs: bool,
    pub init_timeout: Duration,
    pub seed: u64,
}

/// `A` are the caller's alarms.
pub struct ProgramHost<'a, A> {
    options: HostOptions<'a>,
    nodes: Vec<Node>,
    places: BTreeMap<String, usize>,
    /// Real time since the host was made, or since [`Self::begin`].
    clock: Clock,
    /// Until then, time stands still and messages take none.
    has_begun: bool,
    /// Measures how long nodes take to start, and for their turns.
    patience: PatientClock,
    now: Duration,
    queue: EventQueue<DueEvent<A>>,
    /// What is delivered before anything in the queue.
    express: VecDeque<Envelope>,
    /// In virtual time, the node that has not said yet that it is idle.
    turn: Option<LockstepTurn>,
    /// Whether a line of a node comes before the next thing in the queue. They alternate, so that neither starves.
    prefers_line: bool,
    output_sender: SyncSender<ProgramOutput>,
    program_output: Receiver<ProgramOutput>,
    services: KeyValueServices,
    journal: Option<Journal>,
    posted: u64,
    /// The bytes of the messages on their way.
    bytes: usize,
    /// How many more messages may be delivered before virtual time moves on.
    instant_credit: u64,
    /// Whether no node has printed anything, and the user has not heard of that.
    needs_hint: bool,
    /// Whether a node has ended before it had answered `init`.
    pub has_died_at_init: bool,
    /// How much later than planned messages were delivered.
    pub lateness: Distribution,
    /// Whether a node has said that it can run in the simulator.
    pub has_lockstep: bool,
}

pub enum HostEvent<A> {
    /// An alarm of the caller, with the time for which it was set.
    Alarm(Duration, A),
    /// A node or a service sends this to a node or a service.
    Message(OutgoingMessage),
    /// A node or a service sends this to a client.
    Answer(OutgoingMessage),
    /// A message has reached a node that is down.
    Bounce(Envelope),
}

/// A message that is not on its way yet.
pub struct OutgoingMessage {
    /// Who sends it. That is not its `src` if a node forwards a request.
    pub from: String,
    pub message: Message,
    /// As it was printed.
    pub line: String,
    /// If a service answers from an old state: the key's latest value.
    pub latest: Option<Value>,
}

/// A message for a node or a service.
pub struct Envelope {
    id: u64,
    pub src: String,
    pub dest: String,
    pub body: Box<RawValue>,
    /// Whether it comes straight from a client.
    is_request: bool,
}

enum DueEvent<A> {
    Letter(Envelope),
    Wake(usize),
    Alarm(A),
}

impl<'a, A> ProgramHost<'a, A> {
    /// Starts the program of every node.
    pub fn start(options: HostOptions<'a>) -> anyhow::Result<Self> {
        let (output_sender, program_output) = sync_channel(MOST_UNREAD);
        let mut host = Self {
            nodes: options.names.iter().map(|_| Node::default()).collect(),
            places: options.names.iter().cloned().zip(0..).collect(),
            clock: Clock::start(),
            has_begun: false,
            patience: PatientClock::start(),
            now: Duration::ZERO,
            queue: EventQueue::default(),
            express: VecDeque::new(),
            turn: None,
            prefers_line: true,
            output_sender,
            program_output,
            services: KeyValueServices::new(options.seed),
            journal: options
                .has_journal
                .then(|| Journal::create(options.folder))
                .transpose()?,
            posted: 0,
            bytes: 0,
            instant_credit: MOST_AT_ONCE,
            needs_hint: true,
            lateness: Distribution::default(),
            has_lockstep: false,
            has_died_at_init: false,
            options,
        };
        (0..host.nodes.len()).try_for_each(|node| host.boot(node))?;
        Ok(host)
    }

    /// Lets time begin. Returns the clock if it is real.
    pub fn begin(&mut self) -> Option<Clock> {
        (self.clock, self.has_begun) = (Clock::start(), true);
        (!self.is_virtual()).then_some(self.clock)
    }

    #[must_use]
    pub const fn now(&self) -> Duration {
        self.now
    }

    /// For how much real time this machine has kept Tidemark, or a node that it waited for, from running.
    pub fn stalled(&mut self) -> Duration {
        self.tick();
        self.patience.stalled
    }

    #[must_use]
    pub fn is_virtual(&self) -> bool {
        self.options.time == TimeMode::Virtual
    }

    /// The place of the node with this name.
    #[must_use]
    pub fn place(&self, name: &str) -> Option<usize> {
        self.places.get(name).copied()
    }

    pub fn set_alarm(&mut self, at: Duration, alarm: A) {
        self.queue.push(at.min(LATEST), DueEvent::Alarm(alarm));
    }

    /// Writes a message into the journal, and delivers a copy after each delay, unless it is for a client. Without a delay, it is lost.
    pub fn post(
        &mut self,
        post: &OutgoingMessage,
        delays: &[Duration],
        operation: Option<String>,
    ) -> anyhow::Result<()> {
        let OutgoingMessage { from, message, .. } = post;
        for delay in delays.iter().filter(|_| !is_client(&message.dest)) {
            let letter = self.letter((from, post.src()), &message.dest, message.body.clone());
            self.bytes += letter.bytes();
            match self.has_begun {
                true => self.queue.push(self.now + *delay, DueEvent::Letter(letter)),
                false => self.express.push_back(letter),
            }
        }
        self.posted += 1;
        let entry = journal::Entry {
            sent_ms: ms(self.now),
            arrives_ms: delays.first().map(|delay| ms(self.now + *delay)),
            from: from.into(),
            dest: message.dest.as_str().into(),
            operation,
            latest: post.latest.clone(),
            body: Cow::Borrowed(&message.body),
        };
        self.journal
            .as_mut()
            .map_or(Ok(()), |journal| journal.write(&entry))
    }

    /// Delivers a message to a node before any other, past the network and the journal.
    pub fn express(&mut self, src: &str, node: usize, body: &Value) -> anyhow::Result<()> {
        let letter = self.letter((src, src), &self.options.names[node], to_raw_value(body)?);
        self.bytes += letter.bytes();
        self.express.push_back(letter);
        Ok(())
    }

    /// Goes on for a moment. In virtual time, nothing else happens while a node works on a message.
    pub fn step(&mut self) -> anyhow::Result<Option<HostEvent<A>>> {
        self.tick();
        if self.turn.is_some() {
            self.check_turn()?;
            return self.listen(LOOK_EVERY);
        }
        if let Some(letter) = self.express.pop_front() {
            return self.deliver(letter);
        }
        if !self.has_begun {
            self.check_start()?;
            return self.listen(LOOK_EVERY);
        }
        let due = self.queue.next_due().unwrap_or(LATEST);
        if !self.is_virtual() {
            self.now = self.clock.elapsed();
            self.prefers_line = !self.prefers_line;
            if self.prefers_line || due > self.now {
                return self.listen(due.saturating_sub(self.now).min(LOOK_EVERY));
            }
        } else if due > self.now {
            (self.now, self.instant_credit) = (due, MOST_AT_ONCE);
        }
        match self.queue.pop().map(|(_, pending)| pending) {
            Some(DueEvent::Letter(letter)) => {
                self.lateness.add_time(self.now - due);
                self.deliver(letter)
            }
            // An alarm that was set again comes later.
            Some(DueEvent::Wake(node))
                if self.nodes[node].alarm.take_if(|at| *at <= due).is_some() =>
            {
                self.express(SIMULATOR, node, &json!({ "type": "wake" }))
                    .map(|()| None)
            }
            Some(DueEvent::Alarm(alarm)) => Ok(Some(HostEvent::Alarm(due, alarm))),
            Some(DueEvent::Wake(_)) | None => Ok(None),
        }
    }

    /// Ends the nodes, and closes the journal.
    pub fn end(&mut self) -> anyhow::Result<()> {
        (0..self.nodes.len()).for_each(|node| self.kill(node));
        self.journal.take().map_or(Ok(()), Journal::close)
    }

    fn tick(&mut self) {
        self.patience.tick(|| {
            let working = self.turn.as_ref().map(|turn| &self.nodes[turn.node]);
            let awaited = working.or_else(|| self.nodes.iter().find(|it| !it.is_ready))?;
            Some(awaited.program.as_ref()?.id())
        });
    }

    fn listen(&mut self, within: Duration) -> anyhow::Result<Option<HostEvent<A>>> {
        let program_output = self.program_output.recv_timeout(within).ok();
        if self.has_begun && !self.is_virtual() {
            self.now = self.clock.elapsed();
        }
        self.needs_hint = self.needs_hint
            && program_output.is_none()
            && !hints_at_silence(self.patience.elapsed(), self.options.init_timeout);
        program_output.map_or(Ok(None), |program_output| self.on_output(program_output))
    }

    fn deliver(&mut self, letter: Envelope) -> anyhow::Result<Option<HostEvent<A>>> {
        self.bytes -= letter.bytes();
        self.instant_credit = match letter.is_request {
            true => self.instant_credit + PER_REQUEST,
            false => self
                .instant_credit
                .saturating_sub(u64::from(self.is_virtual())),
        };
        let node = self.place(&letter.dest);
        let unread = match node.map(|node| self.nodes[node].unread()) {
            Some(1..) => self.nodes.iter().map(Node::unread).sum(),
            Some(0) | None => 0,
        };
        let example = || {
            format!(
                "one from {} to {} is {}\n{STORM}",
                letter.src,
                letter.dest,
                clipped(letter.body.get())
            )
        };
        ensure!(
            self.bytes + unread < MOST_BYTES,
            "the nodes send more messages than they read; {}",
            example()
        );
        ensure!(
            self.instant_credit > 0,
            "the nodes send messages without end, while no time passes; {}",
            example()
        );
        if let Some(node) = node {
            return Ok(self.deliver_to_node(node, letter).map(HostEvent::Bounce));
        }
        let request = serde_json::from_str(letter.body.get()).unwrap_or_default();
        let Some(answer) = self.services.answer(&letter.dest, &letter.src, &request) else {
            return Ok(None);
        };
        let latest = self
            .services
            .latest_if_stale(&letter.dest, &request, &answer);
        let post = OutgoingMessage::new(&letter.dest, &letter.src, &answer)?;
        Ok(Some(HostEvent::of(OutgoingMessage { latest, ..post })))
    }

    fn letter(&self, (from, src): (&str, &str), dest: &str, body: Box<RawValue>) -> Envelope {
        Envelope {
            id: self.posted,
            is_request: is_client(from),
            src: src.to_owned(),
            dest: dest.to_owned(),
            body,
        }
    }
}

impl<A> HostEvent<A> {
    fn of(post: OutgoingMessage) -> Self {
        match is_client(&post.message.dest) {
            true => Self::Answer(post),
            false => Self::Message(post),
        }
    }
}

impl OutgoingMessage {
    pub fn new(from: &str, dest: &str, body: &Value) -> anyhow::Result<Self> {
        let message = Message {
            src: None,
            dest: dest.to_owned(),
            body: to_raw_value(body)?,
        };
        Ok(Self {
            from: from.to_owned(),
            line: message.body.get().to_owned(),
            message,
            latest: None,
        })
    }

    /// Who the receiver is to answer.
    #[must_use]
    pub fn src(&self) -> &str {
        self.message.src.as_deref().unwrap_or(&self.from)
    }
}

impl Envelope {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.src.len() + self.dest.len() + self.body.get().len()
    }
}

/// What to ask the author of nodes that send too much.
pub const STORM: &str =
    "Does a node pass on a message that it has seen before, or answer an answer?";
/// The least time between a message and the alarm that a node sets in reply.
pub const HOP: Duration = Duration::from_micros(200);
/// Later than any run ends.
const LATEST: Duration = Duration::from_secs(1 << 30);
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// The limit for the messages that are on their way or wait for a node.
const MOST_BYTES: usize = 1 << 30;
/// The limit for the messages of one instant in virtual time, and what each request of a client adds to it.
const MOST_AT_ONCE: u64 = 100_000;
const PER_REQUEST: u64 = 1_000;
