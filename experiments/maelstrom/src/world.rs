//! Runs a test: starts the nodes, and carries messages between them, the services and the clients, in real or in virtual time.

mod printed;

use crate::clients::{Alarm, Clients, Want};
use crate::history::Operation;
use crate::network::{Network, Partition};
use crate::settings::Settings;
use crate::storm::{ADVICE, Storm};
use crate::workload::Entry;
use anyhow::{anyhow, ensure};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;
use tidemark_harness::backend::Progress;
use tidemark_harness::queue::Queue;
use tidemark_proto::clock::Clock;
use tidemark_proto::id::NodeId;
use tidemark_proto::span::Span;
use tidemark_real::programs::journal::{self, Journal, ms};
use tidemark_real::programs::message::{Message, SIMULATOR, clipped, text};
use tidemark_real::programs::mistakes::{hints_at_silence, silent, silent_at_init};
use tidemark_real::programs::services::Services;
use tidemark_real::programs::{
    Command, Heard, IDLE_WITHIN, MOST_UNREAD, NO_LOCKSTEP, Program, Time, not_idle,
};
use tidemark_report::report::exchange::clock;
use tidemark_stats::spread::Distribution;
use tidemark_support::exit::{Class, Classed as _};
use tidemark_support::terminal::escaped;

pub(crate) struct World<'a> {
    settings: &'a Settings,
    /// `None` in virtual time.
    clock: Option<Clock>,
    now: Duration,
    queue: Queue<Happening>,
    nodes: Vec<Node>,
    places: BTreeMap<&'a str, usize>,
    heard: Receiver<Heard>,
    services: Services,
    network: Network,
    clients: Clients<'a>,
    journal: Journal,
    traffic: Traffic,
    storm: Storm,
    /// Whether a node has said that it can run in the simulator.
    pub(crate) has_lockstep: bool,
    /// Whether no node has printed anything, and the user has not heard of that.
    needs_hint: bool,
    is_over: bool,
}

/// What a test leaves behind.
pub(crate) struct Ended<'a> {
    pub(crate) clients: Clients<'a>,
    pub(crate) partitions: Vec<Partition>,
    pub(crate) traffic: Traffic,
}

#[derive(Default)]
pub(crate) struct Traffic {
    /// The number of all messages.
    all: u64,
    /// The number of those whose `src` and `dest` are no clients.
    pub(crate) between_servers: u64,
    /// The bytes of the messages on their way.
    bytes: usize,
    /// How much later than planned messages were delivered.
    pub(crate) lateness: Distribution,
    /// The first of each kind of message that is allowed, but probably a mistake.
    pub(crate) notes: BTreeMap<&'static str, String>,
}

struct Node {
    program: Program,
    /// Whether it has worked off all messages.
    is_idle: bool,
    /// Whether it has sent a request to itself.
    asks_itself: bool,
    /// When it wants to be woken.
    alarm: Option<Duration>,
}

enum Happening {
    Deliver(Letter),
    Wake(usize),
    Clients(Alarm),
}

/// A message for a node or a service.
struct Letter {
    id: u64,
    src: String,
    dest: String,
    body: Box<RawValue>,
}

impl<'a> World<'a> {
    /// Starts the nodes. Their logs and the journal go into `folder`.
    pub(crate) fn start(
        (workload, settings): (&Entry, &'a Settings),
        command: &Command,
        time: Time,
        folder: &Path,
    ) -> anyhow::Result<Self> {
        let (hear, heard) = sync_channel(MOST_UNREAD);
        let start = |(place, name): (usize, &String)| {
            let log = folder.join(format!("{name}.log"));
            let program = Program::start(command, (id_of(place), 1), log, hear.clone())?;
            anyhow::Ok(Node {
                program,
                is_idle: true,
                asks_itself: false,
                alarm: None,
            })
        };
        let nodes = settings.nodes.iter().enumerate().map(start);
        let nodes = nodes.collect::<Result<_, _>>()?;
        let more = match time {
            Time::Real => Value::Null,
            Time::Virtual => json!({ "lockstep": true, "seed": settings.seed }),
        };
        Ok(Self {
            settings,
            clock: (time == Time::Real).then(Clock::start),
            now: Duration::ZERO,
            queue: Queue::default(),
            nodes,
            places: settings.nodes.iter().map(String::as_str).zip(0..).collect(),
            heard,
            services: Services::new(settings.seed),
            network: Network::new(settings),
            clients: Clients::new(settings, (workload.build)(settings), Duration::ZERO, &more),
            journal: Journal::create(folder)?,
            traffic: Traffic::default(),
            storm: Storm::default(),
            has_lockstep: false,
            needs_hint: true,
            is_over: false,
        })
    }

    /// Goes on for a moment. Returns `false` once the test is over.
    pub(crate) fn step(&mut self, progress: &Progress) -> anyhow::Result<bool> {
        if progress.is_stopped() {
            return Err(anyhow!("interrupted")).class(Class::Interrupted);
        }
        self.satisfy()?;
        let due = self.queue.next_due().unwrap_or(Duration::MAX);
        match self.clock {
            _ if self.is_over || self.clients.failure.is_some() => return Ok(false),
            Some(clock) => {
                let left = due.saturating_sub(clock.elapsed());
                let heard = self.heard.recv_timeout(left.min(LOOK_EVERY));
                self.now = clock.elapsed();
                self.needs_hint = self.needs_hint
                    && heard.is_err()
                    && !hints_at_silence(self.now, self.settings.init_timeout);
                if let Ok(heard) = heard {
                    self.take(heard)?;
                }
            }
            None => self.now = due,
        }
        self.clients.suspicions.judge(self.now)?;
        if self.queue.next_due().is_some_and(|due| due <= self.now)
            && self.clients.failure.is_none()
            && let Some((due, happening)) = self.queue.pop()
        {
            match happening {
                Happening::Deliver(letter) => self.deliver(due, letter)?,
                Happening::Wake(node) => {
                    // An alarm that was set again comes later.
                    if self.nodes[node]
                        .alarm
                        .take_if(|alarm| *alarm <= due)
                        .is_some()
                    {
                        self.hand(
                            node,
                            0,
                            SIMULATOR,
                            &to_raw_value(&json!({ "type": "wake" }))?,
                        )?;
                    }
                }
                Happening::Clients(alarm) => self.clients.ring(self.now, due, alarm),
            }
        }
        Ok(true)
    }

    /// Ends the nodes, and closes the journal.
    pub(crate) fn end(self) -> anyhow::Result<Ended<'a>> {
        self.journal.close()?;
        Ok(Ended {
            clients: self.clients,
            partitions: self.network.partitions,
            traffic: self.traffic,
        })
    }

    fn satisfy(&mut self) -> anyhow::Result<()> {
        for want in std::mem::take(&mut self.clients.wants) {
            match want {
                Want::Send { client, operation } => {
                    let Operation {
                        name,
                        node,
                        request,
                        ..
                    } = &self.clients.history[operation];
                    let message = Message {
                        src: None,
                        dest: self.settings.nodes[*node].clone(),
                        body: to_raw_value(request)?,
                    };
                    self.post(&format!("c{client}"), message, Some(name.clone()))?;
                }
                Want::Alarm(at, alarm) => {
                    self.queue.push(at.min(LATEST), Happening::Clients(alarm))
                }
                Want::Begin => self.network.begin(self.now, self.settings),
                Want::Heal => self.network.heal(self.now),
                Want::Silence(operation) => return Err(self.silence(operation)),
                Want::End => self.is_over = true,
            }
        }
        Ok(())
    }

    /// Sends a message to a node or a service.
    fn post(
        &mut self,
        from: &str,
        message: Message,
        operation: Option<String>,
    ) -> anyhow::Result<()> {
        let src = message.src.as_deref().unwrap_or(from);
        let is_of_client = self.clients.find(src).is_some();
        let ends = self
            .places
            .get(src)
            .zip(self.places.get(message.dest.as_str()));
        let delay = match ends {
            Some((src, dest)) if self.network.is_cut(self.now, *src, *dest) => None,
            _ if is_of_client => Some(Duration::ZERO),
            _ => Some(self.network.delay()),
        };
        let delay = delay.map(|delay| self.clock.map_or(delay.max(HOP), |_| delay));
        self.keep(from, &message, delay, operation)?;
        let id = self.traffic.all;
        self.traffic.all += 1;
        self.traffic.between_servers += u64::from(!is_of_client);
        if let Some(delay) = delay {
            let letter = Letter {
                id,
                src: src.to_owned(),
                dest: message.dest,
                body: message.body,
            };
            self.traffic.bytes += letter.bytes();
            self.queue
                .push(self.now + delay, Happening::Deliver(letter));
        }
        Ok(())
    }

    fn keep(
        &mut self,
        from: &str,
        message: &Message,
        delay: Option<Duration>,
        operation: Option<String>,
    ) -> anyhow::Result<()> {
        if self.settings.shows_messages {
            let (body, fate) = (
                escaped(message.body.get()),
                if delay.is_some() { "" } else { " (lost)" },
            );
            eprintln!(
                "{} {from} → {}: {body}{fate}",
                clock(self.now),
                message.dest
            );
        }
        self.journal.write(&journal::Entry {
            sent_ms: ms(self.now),
            arrives_ms: delay.map(|delay| ms(self.now + delay)),
            from: from.into(),
            dest: message.dest.as_str().into(),
            operation,
            body: Cow::Borrowed(&message.body),
        })
    }

    fn deliver(&mut self, due: Duration, letter: Letter) -> anyhow::Result<()> {
        self.traffic.lateness.add_time(self.now - due);
        self.traffic.bytes -= letter.bytes();
        let Letter {
            id,
            src,
            dest,
            body,
        } = letter;
        if let Some(&node) = self.places.get(dest.as_str()) {
            let unread = |node: &Node| node.program.unread();
            let waiting = match unread(&self.nodes[node]) {
                0 => self.traffic.bytes,
                _ => self.traffic.bytes + self.nodes.iter().map(unread).sum::<usize>(),
            };
            ensure!(
                waiting < MOST_BYTES,
                "the nodes send more messages than they read; one from {src} to {dest} is {}\n{ADVICE}",
                clipped(body.get())
            );
            return self.hand(node, id, &src, &body);
        }
        let request = serde_json::from_str(body.get()).unwrap_or_default();
        let Some(answer) = self.services.answer(&dest, &src, &request) else {
            return Ok(());
        };
        let answer = Message {
            src: None,
            body: to_raw_value(&answer)?,
            dest: src,
        };
        match self.clients.find(&answer.dest) {
            // A node has forwarded the request of a client.
            Some(client) => {
                let answered =
                    self.clients
                        .hear(self.now, (&dest, client), (&answer, answer.body.get()))?;
                let operation = answered.map(|it| self.clients.history[it].name.clone());
                self.keep(&dest, &answer, Some(Duration::ZERO), operation)
            }
            None => self.post(&dest, answer, None),
        }
    }

    /// Passes a message to a node. In virtual time, nothing else happens until the node is idle again.
    fn hand(&mut self, node: usize, id: u64, src: &str, body: &RawValue) -> anyhow::Result<()> {
        let dest = &self.settings.nodes[node];
        let now = match self.clock {
            Some(_) => String::new(),
            None => format!(r#""now":{},"#, json!(self.now.as_secs_f64())),
        };
        let line = format!(r#"{{"id":{id},"src":"{src}","dest":"{dest}",{now}"body":{body}}}"#);
        self.nodes[node].program.tell(line);
        self.nodes[node].is_idle = self.clock.is_some();
        let is_init = self.clients.history[node].end == self.clients.history[node].start;
        let begun = Clock::start();
        while !self.nodes[node].is_idle {
            let is_starting = is_init && !self.clients.history[node].is_ok();
            let within = if is_init {
                self.settings.init_timeout
            } else {
                IDLE_WITHIN
            };
            let left = within.checked_sub(begun.elapsed());
            match left.and_then(|left| self.heard.recv_timeout(left).ok()) {
                Some(heard) => self.take(heard)?,
                None if is_starting => return Err(self.silence(node)),
                None if !self.has_lockstep => return Err(anyhow!(NO_LOCKSTEP)),
                None => {
                    let body = serde_json::from_str(body.get()).unwrap_or_default();
                    return Err(not_idle(
                        dest,
                        Some(text(&body, "type")),
                        &self.nodes[node].program,
                    ));
                }
            }
        }
        Ok(())
    }

    /// The error for a node that does not answer requests like this one.
    fn silence(&mut self, operation: usize) -> anyhow::Error {
        let operation = &self.clients.history[operation];
        let (name, kind) = (&self.settings.nodes[operation.node], operation.kind());
        let program = (
            id_of(operation.node),
            &mut self.nodes[operation.node].program,
        );
        if kind == "init" {
            return silent_at_init(name, self.settings.init_timeout, program, &self.heard);
        }
        let what = format!(
            "any {kind:?} within {}",
            Span(self.clients.workload.timeout())
        );
        let advice = format!(
            "Expected \"{kind}_ok\" in reply to {}\nDoes the program handle this type, and flush its output?",
            clipped(&operation.request.to_string())
        );
        silent(name, (kind, &what), &advice, program, &self.heard)
    }
}

impl Letter {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.src.len() + self.dest.len() + self.body.get().len()
    }
}

/// What the node at a place is called where nodes have numbers, which begin at 1.
const fn id_of(place: usize) -> NodeId {
    NodeId::node(place as u16 + 1)
}

/// The least time that a message takes in virtual time. Without it, no two operations would overlap.
const HOP: Duration = Duration::from_micros(200);
/// Later than any test ends.
const LATEST: Duration = Duration::from_secs(1 << 30);
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// The limit for the messages that are on their way or wait for a node.
const MOST_BYTES: usize = 1 << 30;
