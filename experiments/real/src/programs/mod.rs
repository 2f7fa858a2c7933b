//! Runs a plan on programs that exchange messages as lines of JSON, as the nodes of Maelstrom do.
//!
//! There is no proxy: every message passes the fault model here. In real time, any node of Maelstrom runs unchanged. In virtual time,
//! a node says when it has worked off a message and when it wants to be woken, so that the same seed gives the same run.
//!
//! Reference: <https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md>.

mod encoding;
mod fault;
mod final_reads;
mod handshake;
pub mod host;
pub mod journal;
pub mod message;
pub mod mistakes;
mod network;
pub mod services;
mod wrong_answers;

pub use crate::log::stack_trace;
pub use crate::program::Command;
pub use handshake::introduce;
pub use host::{NO_LOCKSTEP, TimeMode};
pub use wrong_answers::WrongAnswer;

use crate::schedule::struck_fault;
use anyhow::{anyhow, bail};
use encoding::KeyValueEncoding;
use final_reads::FinalReadState;
use host::{HostOptions, ProgramHost};
use mistakes::MalformedReplies;
use network::OpenCall;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;
use tidemark_core::event::{Event, FaultSpan, MachineChange, Milestone};
use tidemark_core::id::NodeId;
use tidemark_core::span::Span;
use tidemark_harness::backend::{FaultTarget as _, LiveFaultInjector, Progress, RunContext};
use tidemark_harness::client::{ClientAction, Clients};
use tidemark_harness::run_dir::RunDir;
use tidemark_harness::run_dir::recorder::HistoryRecorder;
use tidemark_network::{LaneId, Network};
use tidemark_plan::Plan;
use tidemark_plan::machine::{FaultEffect, Injection, injections};
use tidemark_replica::request::Reply;
use tidemark_store::system::{ForeignNodes, build};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::scratch::ScratchFolder;

/// The command that starts a node, if the plan runs such programs.
pub fn command_of(plan: &Plan) -> anyhow::Result<Option<Vec<String>>> {
    let store = build(&plan.system)?;
    Ok(store.and_then(|store| match store.nodes {
        ForeignNodes::Programs(command) => Some(command),
        ForeignNodes::Servers(_) => None,
    }))
}

pub fn run(
    run: &RunContext,
    folder: &RunDir,
    command: &[String],
    time: TimeMode,
    steering: &mut dyn LiveFaultInjector,
) -> anyhow::Result<Milestone> {
    run_or_test(run, folder, (command, time), None, steering)
}

/// Does what [`run`] does, but keeps a journal, and stops at the first mistake of a node, which may be a [`WrongAnswer`].
pub fn test(
    run: &RunContext,
    folder: &RunDir,
    (command, time): (&[String], TimeMode),
    init_timeout: Duration,
) -> anyhow::Result<Milestone> {
    run_or_test(run, folder, (command, time), Some(init_timeout), &mut ())
}

/// `test` is the time that nodes have for `init`, if the run is a test.
fn run_or_test(
    run: &RunContext,
    folder: &RunDir,
    (command, time): (&[String], TimeMode),
    test: Option<Duration>,
    steering: &mut dyn LiveFaultInjector,
) -> anyhow::Result<Milestone> {
    let command = Command::find(command)?;
    let mut recorder = HistoryRecorder::create(folder)?;
    if time == TimeMode::Real {
        recorder.flush_often();
    }
    let mut note = |event: Event| {
        if event.detail() <= run.plan.events {
            recorder.write(&event);
        }
    };
    let data = ScratchFolder::new()?;
    let options = HostOptions {
        command: &command,
        names: run.plan.nodes().iter().map(NodeId::to_string).collect(),
        time,
        folder: folder.path(),
        has_journal: test.is_some(),
        tells_time: true,
        shows_logs: false,
        init_timeout: test.unwrap_or(INIT_TIMEOUT),
        seed: run.plan.seed,
    };
    let ended =
        World::start(run, options, &data, &mut note).and_then(|world| world.go(run, steering));
    for log in run
        .plan
        .nodes()
        .iter()
        .map(|node| folder.path().join(format!("{node}.log")))
    {
        if log.metadata().is_ok_and(|it| it.len() == 0) {
            fs::remove_file(log)?;
        }
    }
    recorder.close()?;
    match ended {
        Err(error) if error.is::<WrongAnswer>() => Err(error),
        ended => ended.class(ErrorClass::Process),
    }
}

struct World<'a> {
    plan: &'a Plan,
    progress: &'a Progress,
    note: &'a mut dyn FnMut(Event),
    host: ProgramHost<'a, ScheduledEvent>,
    /// The nodes, in the order of the host.
    nodes: Vec<NodeId>,
    network: Network,
    /// The number of messages on each lane.
    sent: BTreeMap<LaneId, u64>,
    /// How many of them were lost.
    lost: u64,
    data: &'a ScratchFolder,
    clients: Clients,
    clients_alarm: Option<Duration>,
    dialect: KeyValueEncoding,
    /// Requests of clients that were not answered yet, by their numbers.
    calls: BTreeMap<u64, OpenCall>,
    looks: FinalReadState,
    /// `None` unless the run is a test.
    suspicions: Option<MalformedReplies>,
}

enum ScheduledEvent {
    /// An answer reaches a client.
    Answer {
        attempt: u64,
        reply: Box<Reply>,
    },
    /// The clients' alarm goes off.
    Clients,
    Begin(Box<FaultSpan>),
    Inject(Vec<NodeId>, FaultEffect, Box<FaultSpan>),
    Recover(Vec<NodeId>, FaultEffect),
    /// The nodes are asked again what they hold.
    Look,
    Milestone(Milestone),
}

impl<'a> World<'a> {
    /// Starts every node, and waits until all of them are ready.
    fn start(
        run: &'a RunContext,
        options: HostOptions<'a>,
        data: &'a ScratchFolder,
        note: &'a mut dyn FnMut(Event),
    ) -> anyhow::Result<Self> {
        let plan = &run.plan;
        let mut world = Self {
            progress: &run.progress,
            note,
            suspicions: options.has_journal.then(MalformedReplies::default),
            network: Network::new(plan.seed, &plan.spec())?,
            host: ProgramHost::start(options)?,
            nodes: plan.nodes(),
            sent: BTreeMap::new(),
            lost: 0,
            data,
            clients: Clients::new(plan)?,
            clients_alarm: None,
            dialect: KeyValueEncoding::default(),
            calls: BTreeMap::new(),
            looks: FinalReadState::default(),
            plan,
        };
        let places = 0..world.nodes.len();
        places
            .clone()
            .try_for_each(|index| world.introduce(index))?;
        // A node may need a service or its peers before it answers.
        while !places.clone().all(|index| world.host.is_ready(index)) {
            if run.progress.is_stopped() {
                return Err(anyhow!("interrupted")).class(ErrorClass::Interrupted);
            }
            world.step()?;
        }
        for node in plan.nodes() {
            world.change(node, MachineChange::Started);
        }
        world.plan_ahead();
        Ok(world)
    }

    /// Sends `init` to a node that was just started.
    fn introduce(&mut self, index: usize) -> anyhow::Result<()> {
        let seed = self.host.is_virtual().then_some(self.plan.seed);
        self.host.express(
            RUNNER,
            index,
            &init(self.nodes[index], &self.nodes, self.data, seed)?,
        )
    }

    fn plan_ahead(&mut self) {
        let mut push = |at, event| self.host.set_alarm(at, event);
        for span in self.network.fault_spans() {
            push(span.from, ScheduledEvent::Begin(Box::new(span)));
        }
        for Injection {
            nodes,
            effect,
            span,
        } in injections(self.plan)
        {
            let (from, until) = (span.from, span.until);
            push(
                from,
                ScheduledEvent::Inject(nodes.clone(), effect, Box::new(span)),
            );
            push(until, ScheduledEvent::Recover(nodes, effect));
        }
        let healed = self.plan.duration.0;
        for (at, milestone) in [
            (self.plan.warmup.0, Milestone::Started),
            (healed, Milestone::Healed),
            (healed + self.plan.settle.0, Milestone::Ended),
        ] {
            push(at, ScheduledEvent::Milestone(milestone));
        }
        self.arm_clients();
    }

    fn go(
        mut self,
        run: &RunContext,
        steering: &mut dyn LiveFaultInjector,
    ) -> anyhow::Result<Milestone> {
        if let Some(clock) = self.host.begin() {
            steering.begin(clock, BTreeMap::new())?;
        }
        let ended = self.execute(run, steering);
        let ended = steering.end(&mut self).and(ended);
        let mut actions = Vec::new();
        self.clients.abandon(self.host.now(), &mut actions);
        let notes = actions.into_iter().filter_map(|action| match action {
            ClientAction::Note(event) => Some(event),
            ClientAction::Send { .. } => None,
        });
        notes.for_each(&mut *self.note);
        (self.note)(Event::Milestone {
            at: self.host.now(),
            milestone: *ended.as_ref().unwrap_or(&Milestone::Aborted),
        });
        let kept = self.host.end();
        ended.and_then(|ended| kept.map(|()| ended))
    }

    fn execute(
        &mut self,
        run: &RunContext,
        steering: &mut dyn LiveFaultInjector,
    ) -> anyhow::Result<Milestone> {
        for _ in 0..self.plan.sim.happenings {
            if self.progress.is_stopped() {
                return Ok(Milestone::Interrupted);
            }
            steering.steer(run, self)?;
            if let Some(end) = self.step()? {
                return Ok(end);
            }
        }
        bail!(
            "the run reached {} before hitting the limit of {} events; to go further, raise sim.happenings",
            Span(self.host.now()),
            self.plan.sim.happenings
        )
    }

    /// Goes on for a moment; returns the last milestone if the run is over.
    fn step(&mut self) -> anyhow::Result<Option<Milestone>> {
        let event = self.host.step()?;
        self.progress.reach(self.host.now());
        self.suspicions
            .as_ref()
            .map_or(Ok(()), |it| it.judge(self.host.now()))?;
        match event {
            Some(host::HostEvent::Alarm(_, due_event)) => return self.on_plan_event(due_event),
            Some(host::HostEvent::Message(post)) => self.send(&post)?,
            Some(host::HostEvent::Answer(post)) => self.reply(&post)?,
            Some(host::HostEvent::Bounce(letter)) => self.bounce(&letter),
            None => {}
        }
        Ok(None)
    }

    fn on_plan_event(&mut self, event: ScheduledEvent) -> anyhow::Result<Option<Milestone>> {
        match event {
            ScheduledEvent::Answer { attempt, reply } => {
                let mut actions = Vec::new();
                self.clients
                    .answered(self.host.now(), attempt, *reply, &mut actions);
                self.apply_actions(actions)?;
            }
            ScheduledEvent::Clients => {
                if self
                    .clients_alarm
                    .is_some_and(|alarm| alarm <= self.host.now())
                {
                    self.clients_alarm = None;
                    let mut actions = Vec::new();
                    self.clients.act(self.host.now(), &mut actions);
                    self.apply_actions(actions)?;
                }
            }
            ScheduledEvent::Begin(span) => (self.note)(Event::Fault(span)),
            ScheduledEvent::Inject(nodes, effect, span) => {
                (self.note)(struck_fault(*span, effect, self.host.now()));
                self.inject(&nodes, effect)?;
            }
            ScheduledEvent::Recover(nodes, effect) => self.recover(&nodes, effect)?,
            ScheduledEvent::Look => return self.look_again(),
            ScheduledEvent::Milestone(milestone) => self.reach(milestone)?,
        }
        Ok(None)
    }

    fn apply_actions(&mut self, actions: Vec<ClientAction>) -> anyhow::Result<()> {
        for action in actions {
            match action {
                ClientAction::Note(event) => {
                    if matches!(event, Event::Returned(_)) {
                        self.progress.count_operation();
                    }
                    (self.note)(event);
                }
                ClientAction::Send {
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
            self.host.set_alarm(due, ScheduledEvent::Clients);
        }
    }

    fn reach(&mut self, milestone: Milestone) -> anyhow::Result<()> {
        let is_early = self.host.now()
            < self.plan.duration.0 + FIRST_ANSWER_WITHIN.min(self.plan.settle.0 / 2);
        match milestone {
            Milestone::Healed
                if !self.looks.has_begun() || self.looks.awaits_first() && is_early =>
            {
                // What the nodes hold when the faults end is known only if they are asked before.
                if !self.looks.has_begun() {
                    self.look_first()?;
                }
                let soon = self.host.now() + ANSWERED_WITHIN;
                self.host
                    .set_alarm(soon, ScheduledEvent::Milestone(milestone));
                return Ok(());
            }
            Milestone::Healed => {
                self.network.heal(self.host.now());
                self.host.set_alarm(self.host.now(), ScheduledEvent::Look);
            }
            Milestone::Ended => return self.look_last(),
            Milestone::Started | Milestone::Interrupted | Milestone::Aborted => {}
        }
        let at = self.host.now();
        (self.note)(Event::Milestone { at, milestone });
        Ok(())
    }

    fn change(&mut self, node: NodeId, change: MachineChange) {
        let at = self.host.now();
        (self.note)(Event::Machine { at, node, change });
    }
}

/// The body of `init`. It makes the node's folder. With a seed, the simulator keeps the time.
fn init(
    id: NodeId,
    all: &[NodeId],
    data: &ScratchFolder,
    seed: Option<u64>,
) -> anyhow::Result<Value> {
    let folder = data.of(id);
    fs::create_dir_all(&folder)?;
    let mut init =
        json!({ "type": "init", "msg_id": INIT, "node_id": id, "node_ids": all, "folder": folder });
    if let Some(seed) = seed {
        (init["lockstep"], init["seed"]) = (true.into(), seed.into());
    }
    Ok(init)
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
