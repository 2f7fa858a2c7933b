//! Runs a plan on programs that exchange messages as lines of JSON, as the nodes of Maelstrom do.
//!
//! There is no proxy: every message passes the fault model here. In real time, any node of Maelstrom runs unchanged. In virtual time,
//! a node says when it has worked off a message and when it wants to be woken, so that the same seed gives the same run.
//!
//! Reference: <https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md>.

mod dialect;
mod fault;
mod introduction;
pub mod journal;
mod look;
pub mod message;
pub mod mistakes;
mod node;
mod post;
mod printed;
mod scrutiny;
pub mod services;

pub use crate::real::process::MOST_UNREAD;
pub use crate::real::program::{Command, Heard, Program};
pub use introduction::introduce;
pub use node::{IDLE_WITHIN, NO_LOCKSTEP, not_idle};

use anyhow::{Context as _, bail};
use dialect::Dialect;
use journal::Journal;
use look::Looks;
use message::SIMULATOR;
use mistakes::Suspicions;
use node::Node;
use post::OpenCall;
use scrutiny::Scrutiny;
use serde_json::{Value, json};
use services::Services;
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;
use tidemark_harness::backend::{Breakable as _, Progress, Run, Steering};
use tidemark_harness::client::{Clients, Want};
use tidemark_harness::queue::Queue;
use tidemark_harness::run_dir::RunDir;
use tidemark_harness::run_dir::recorder::Recorder;
use tidemark_netfuzz::{LaneId, Network};
use tidemark_node::request::Reply;
use tidemark_plan::plan::Plan;
use tidemark_plan::plan::machine::{Blow, Strike, strikes};
use tidemark_proto::clock::Clock;
use tidemark_proto::event::{Event, FaultSpan, MachineChange, Milestone};
use tidemark_proto::id::NodeId;
use tidemark_proto::span::Span;
use tidemark_store::system::{Nodes, build};
use tidemark_support::exit::{Class, Classed as _};
use tidemark_support::scratch::Scratch;

/// The time that nodes live in.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Time {
    Real,
    Virtual,
}

/// The command that starts a node, if the plan runs such programs.
pub fn command_of(plan: &Plan) -> anyhow::Result<Option<Vec<String>>> {
    let store = build(&plan.system)?;
    Ok(store.and_then(|store| match store.nodes {
        Nodes::Programs(command) => Some(command),
        Nodes::Servers(_) => None,
    }))
}

#[doc(hidden)]
pub fn run(
    run: &Run,
    folder: &RunDir,
    command: &[String],
    time: Time,
    steering: &mut dyn Steering,
) -> anyhow::Result<Milestone> {
    run_or_test(run, folder, (command, time), None, steering)
}

/// Does what [`run`] does, but keeps a [`Journal`], and stops at the first mistake of a node.
pub fn test(
    run: &Run,
    folder: &RunDir,
    (command, time): (&[String], Time),
    init_timeout: Duration,
) -> anyhow::Result<Milestone> {
    run_or_test(run, folder, (command, time), Some(init_timeout), &mut ())
}

/// `test` is the time that nodes have for `init`, if the run is a test.
fn run_or_test(
    run: &Run,
    folder: &RunDir,
    (command, time): (&[String], Time),
    test: Option<Duration>,
    steering: &mut dyn Steering,
) -> anyhow::Result<Milestone> {
    let command = Command::find(command)?;
    let mut recorder = Recorder::create(folder)?;
    if time == Time::Real {
        recorder.flush_often();
    }
    let mut note = |event: Event| {
        if event.detail() <= run.plan.events {
            recorder.write(&event);
        }
    };
    let data = Scratch::new()?;
    let journal = test.map(|_| Journal::create(folder.path())).transpose()?;
    let scrutiny = journal.map(|journal| Scrutiny {
        journal,
        suspicions: Suspicions::default(),
    });
    let ended = World::start(
        run,
        (command, time),
        test.unwrap_or(INIT_TIMEOUT),
        &data,
        &mut note,
    )
    .and_then(|world| World { scrutiny, ..world }.go(run, steering));
    let ended = ended.class(Class::Process);
    for node in run.plan.nodes() {
        folder.keep_log(&data.path().join(log_of(node)))?;
    }
    recorder.close()?;
    ended
}

struct World<'a> {
    plan: &'a Plan,
    progress: &'a Progress,
    note: &'a mut dyn FnMut(Event),
    /// `None` in virtual time.
    clock: Option<Clock>,
    now: Duration,
    queue: Queue<Happening>,
    network: Network,
    /// The number of messages on each lane.
    sent: BTreeMap<LaneId, u64>,
    /// How many of them were lost.
    lost: u64,
    command: Command,
    data: &'a Scratch,
    nodes: BTreeMap<NodeId, Node>,
    hear: SyncSender<Heard>,
    heard: Receiver<Heard>,
    clients: Clients,
    clients_alarm: Option<Duration>,
    dialect: Dialect,
    /// Requests of clients that were not answered yet, by their numbers.
    calls: BTreeMap<u64, OpenCall>,
    looks: Looks,
    services: Services,
    /// Whether a node has ever said that it is idle.
    has_lockstep: bool,
    init_timeout: Duration,
    /// `None` unless the run is a test.
    scrutiny: Option<Scrutiny>,
}

enum Happening {
    /// A message reaches a node.
    Deliver(Delivery),
    /// An answer reaches a client.
    Answer {
        attempt: u64,
        reply: Box<Reply>,
    },
    Wake(NodeId),
    /// The clients' alarm goes off.
    Clients,
    Begin(Box<FaultSpan>),
    Strike(Vec<NodeId>, Blow),
    Mend(Vec<NodeId>, Blow),
    /// The nodes are asked again what they hold.
    Look,
    Milestone(Milestone),
}

#[derive(Clone)]
struct Delivery {
    from: String,
    to: NodeId,
    body: Value,
}

impl<'a> World<'a> {
    /// Starts every node, and waits until all of them are ready.
    fn start(
        run: &'a Run,
        (command, time): (Command, Time),
        init_timeout: Duration,
        data: &'a Scratch,
        note: &'a mut dyn FnMut(Event),
    ) -> anyhow::Result<Self> {
        let plan = &run.plan;
        let (hear, heard) = sync_channel(MOST_UNREAD);
        let mut world = Self {
            progress: &run.progress,
            note,
            clock: (time == Time::Real).then(Clock::start),
            now: Duration::ZERO,
            queue: Queue::default(),
            network: Network::new(plan.seed, &plan.spec())?,
            sent: BTreeMap::new(),
            lost: 0,
            command,
            data,
            nodes: plan
                .nodes()
                .into_iter()
                .map(|id| (id, Node::default()))
                .collect(),
            hear,
            heard,
            clients: Clients::new(plan)?,
            clients_alarm: None,
            dialect: Dialect::default(),
            calls: BTreeMap::new(),
            looks: Looks::default(),
            services: Services::new(plan.seed),
            has_lockstep: false,
            init_timeout,
            scrutiny: None,
            plan,
        };
        for id in plan.nodes() {
            world.boot(id)?;
        }
        world.wait_until_ready(init_timeout)?;
        world.clock = world.clock.map(|_| Clock::start());
        for node in plan.nodes() {
            world.change(node, MachineChange::Started);
        }
        world.plan_ahead();
        Ok(world)
    }

    fn plan_ahead(&mut self) {
        let mut push = |at, happening| self.queue.push(at, happening);
        for span in self.network.spans() {
            push(span.from, Happening::Begin(Box::new(span)));
        }
        for Strike { nodes, blow, span } in strikes(self.plan) {
            let (from, until) = (span.from, span.until);
            push(from, Happening::Begin(Box::new(span)));
            push(from, Happening::Strike(nodes.clone(), blow));
            push(until, Happening::Mend(nodes, blow));
        }
        let healed = self.plan.duration.0;
        for (at, milestone) in [
            (self.plan.warmup.0, Milestone::Started),
            (healed, Milestone::Healed),
            (healed + self.plan.settle.0, Milestone::Ended),
        ] {
            push(at, Happening::Milestone(milestone));
        }
        self.arm_clients();
    }

    fn go(mut self, run: &Run, steering: &mut dyn Steering) -> anyhow::Result<Milestone> {
        if let Some(clock) = self.clock {
            steering.begin(clock, BTreeMap::new())?;
        }
        let ended = self.carry_out(run, steering);
        let ended = steering.end(&mut self).and(ended);
        let mut wants = Vec::new();
        self.clients.abandon(self.now, &mut wants);
        let notes = wants.into_iter().filter_map(|want| match want {
            Want::Note(event) => Some(event),
            Want::Send { .. } => None,
        });
        notes.for_each(&mut *self.note);
        (self.note)(Event::Milestone {
            at: self.now,
            milestone: *ended.as_ref().unwrap_or(&Milestone::Aborted),
        });
        let kept = self.scrutiny.map_or(Ok(()), |it| it.journal.close());
        ended.and_then(|ended| kept.map(|()| ended))
    }

    fn carry_out(&mut self, run: &Run, steering: &mut dyn Steering) -> anyhow::Result<Milestone> {
        for _ in 0..self.plan.sim.happenings {
            if self.progress.is_stopped() {
                return Ok(Milestone::Interrupted);
            }
            steering.steer(run, self)?;
            let due = self.queue.next_due().context("nothing is left to do")?;
            match self.clock {
                Some(clock) => {
                    let left = due.saturating_sub(clock.elapsed());
                    let heard = self.heard.recv_timeout(left.min(LOOK_EVERY));
                    self.now = clock.elapsed();
                    if let Ok(heard) = heard {
                        self.take(heard)?;
                    }
                }
                None => self.now = due,
            }
            self.progress.reach(self.now);
            if let Some(scrutiny) = &self.scrutiny {
                scrutiny.suspicions.judge(self.now)?;
            }
            if due <= self.now
                && let Some((_, happening)) = self.queue.pop()
                && let Some(end) = self.happen(happening)?
            {
                return Ok(end);
            }
        }
        bail!(
            "the run reached {} before hitting the limit of {} events; to go further, raise sim.happenings",
            Span(self.now),
            self.plan.sim.happenings
        )
    }

    /// Carries out a happening; returns the last milestone if the run is over.
    fn happen(&mut self, happening: Happening) -> anyhow::Result<Option<Milestone>> {
        match happening {
            Happening::Deliver(delivery) => self.hand(delivery)?,
            Happening::Answer { attempt, reply } => {
                let mut wants = Vec::new();
                self.clients.answered(self.now, attempt, *reply, &mut wants);
                self.satisfy(wants)?;
            }
            Happening::Wake(id) => {
                let node = self.nodes.get_mut(&id).context("it is a node")?;
                // An alarm that was set again comes later.
                if node.alarm.is_some_and(|alarm| alarm <= self.now) {
                    node.alarm = None;
                    self.hand(Delivery {
                        from: SIMULATOR.to_owned(),
                        to: id,
                        body: json!({ "type": "wake" }),
                    })?;
                }
            }
            Happening::Clients => {
                if self.clients_alarm.is_some_and(|alarm| alarm <= self.now) {
                    self.clients_alarm = None;
                    let mut wants = Vec::new();
                    self.clients.act(self.now, &mut wants);
                    self.satisfy(wants)?;
                }
            }
            Happening::Begin(span) => (self.note)(Event::Fault(span)),
            Happening::Strike(nodes, blow) => self.strike(&nodes, blow)?,
            Happening::Mend(nodes, blow) => self.mend(&nodes, blow)?,
            Happening::Look => return self.look_again(),
            Happening::Milestone(milestone) => self.reach(milestone)?,
        }
        Ok(None)
    }

    fn satisfy(&mut self, wants: Vec<Want>) -> anyhow::Result<()> {
        for want in wants {
            match want {
                Want::Note(event) => {
                    if matches!(event, Event::Returned(_)) {
                        self.progress.count_operation();
                    }
                    (self.note)(event);
                }
                Want::Send {
                    attempt,
                    client,
                    node,
                    request,
                } => self.request(attempt, client, node, &request)?,
            }
        }
        self.arm_clients();
        Ok(())
    }

    fn arm_clients(&mut self) {
        if let Some(due) = self.clients.next_due()
            && self.clients_alarm.is_none_or(|alarm| due < alarm)
        {
            self.clients_alarm = Some(due);
            self.queue.push(due, Happening::Clients);
        }
    }

    fn reach(&mut self, milestone: Milestone) -> anyhow::Result<()> {
        let is_early =
            self.now < self.plan.duration.0 + FIRST_ANSWER_WITHIN.min(self.plan.settle.0 / 2);
        match milestone {
            Milestone::Healed
                if !self.looks.has_begun() || self.looks.awaits_first() && is_early =>
            {
                // What the nodes hold when the faults end is known only if they are asked before.
                if !self.looks.has_begun() {
                    self.look_first()?;
                }
                let soon = self.now + ANSWERED_WITHIN;
                self.queue.push(soon, Happening::Milestone(milestone));
                return Ok(());
            }
            Milestone::Healed => {
                self.network.heal(self.now);
                self.queue.push(self.now, Happening::Look);
            }
            Milestone::Ended => return self.look_last(),
            Milestone::Started | Milestone::Interrupted | Milestone::Aborted => {}
        }
        let at = self.now;
        (self.note)(Event::Milestone { at, milestone });
        Ok(())
    }

    fn change(&mut self, node: NodeId, change: MachineChange) {
        let at = self.now;
        (self.note)(Event::Machine { at, node, change });
    }
}

/// The file with what a node prints on standard error.
fn log_of(node: NodeId) -> String {
    format!("{node}.log")
}

/// Who sends what does not come from a client or a node.
const RUNNER: &str = "c0";
const INIT: u64 = 1;
/// How long a node may take to answer `init`, as in Maelstrom.
pub const INIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the end of the faults waits for any node to say what it holds.
const FIRST_ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How long it waits at a time.
const ANSWERED_WITHIN: Duration = Duration::from_millis(50);
const LOOK_EVERY: Duration = Duration::from_millis(50);
