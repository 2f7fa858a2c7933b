//! The processes of a run and the links between them.

mod commands;
mod fault_log;
mod foreign;
mod links;
mod machines;
mod server_faults;
mod wiring;

use crate::machine::ServerMachine;
use crate::node_addresses::LinkAddresses;
use commands::RunningCommand;
use fault_log::FaultLog;
use foreign::ForeignServers;
use server_faults::FileDamage;
use wiring::NetworkBackend;

use super::child::{ChildRole, NodeStartup, OPEN_EPOCH_NS, ReportingConfig};
use super::client::ClientPrograms;
use super::deploy::{Host, Hosts};
use super::node_addresses::NodeAddresses;
use super::observer::{ObserverProcess, source, unreported};
use super::process::{self, Process};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;
use tidemark_harness::backend::RunContext;
use tidemark_harness::run_dir::RunDir;
use tidemark_plan::{Fault, Plan};
use tidemark_support::scratch::ScratchFolder;

use tidemark_core::clock::Clock;
use tidemark_core::event::{Event, MachineChange, Milestone};
use tidemark_core::id::NodeId;
use tidemark_core::time::nanoseconds;
use tidemark_history::service::Reporter;
use tidemark_replica::conditions::MachineConditions;
use tidemark_server::Protocol;
use tokio::runtime::Handle;

pub struct Cluster {
    plan: Plan,
    /// If set, client c1 dials member i through the proxy at this port + i.
    port: Option<u16>,
    runtime: Handle,
    clock: Clock,
    members: BTreeMap<NodeId, Member>,
    /// What is under each member, if the store is another one.
    machines: BTreeMap<NodeId, ServerMachine>,
    commands: Vec<RunningCommand>,
    /// The node, the fault's place in the plan, and its name.
    commands_to_undo: Vec<(NodeId, usize, String)>,
    damage: Vec<FileDamage>,
    /// The power losses that struck all nodes before any had synced, with their times.
    total_losses: Vec<(String, Duration)>,
    /// When each member was last restarted.
    restarts: BTreeMap<NodeId, Duration>,
    pub(crate) faults: FaultLog,
    /// `None` unless clients are programs.
    clients: Option<Arc<ClientPrograms>>,
    wiring: NetworkBackend,
    observer: ObserverProcess,
    addresses: NodeAddresses,
    links: LinkAddresses,
    /// Where the proxy listens for each front end of each member.
    fronts: BTreeMap<Protocol, BTreeMap<NodeId, String>>,
    /// The process id of each member's last process.
    pids: BTreeMap<NodeId, u32>,
    note: Option<EventSink>,
    /// A folder for each member's data. They outlive the processes and are deleted with the cluster.
    data: ScratchFolder,
    /// The run's folder.
    folder: RunDir,
    /// `None` if the nodes are Tidemark's own.
    foreign: Option<ForeignServers>,
    /// The members that run on other hosts.
    hosts: BTreeMap<NodeId, Arc<Host>>,
}

pub type EventSink = Arc<dyn Fn(Event) + Send + Sync>;

/// Where the nodes of a run are.
#[derive(Clone, Copy)]
pub(super) enum NodeLocation<'a> {
    /// On loopback, or on these hosts. With a `port`, client c1 dials member i at `port` + i.
    BehindProxy {
        port: Option<u16>,
        hosts: Option<&'a Hosts>,
    },
    Namespaces,
}

struct Member {
    life: u32,
    /// `None` while it is down.
    process: Option<Process>,
    /// Where its last process listens.
    address: SocketAddr,
    /// Whether that process has ended by itself.
    has_died: bool,
    is_paused: bool,
    conditions: MachineConditions,
}

impl Cluster {
    /// Starts every process, opens every link, and sets the run's epoch slightly in the future.
    pub(super) fn start(
        run: &RunContext,
        folder: &RunDir,
        place: NodeLocation<'_>,
        runtime: &Handle,
    ) -> anyhow::Result<Self> {
        let plan = &run.plan;
        let _reserved = match place {
            NodeLocation::BehindProxy {
                port: Some(port), ..
            } => links::reserve_ports(plan, port)?,
            NodeLocation::BehindProxy { .. } | NodeLocation::Namespaces => Vec::new(),
        };
        let foreign = ForeignServers::of(plan, place)?;
        let observer = ObserverProcess::spawn()?;
        let observer = ObserverProcess::start(observer, folder.path().canonicalize()?)?;
        let (wiring, port, hosts) = match place {
            NodeLocation::BehindProxy { port, hosts } => (
                NetworkBackend::proxy(plan, observer.address())?,
                port,
                hosts,
            ),
            NodeLocation::Namespaces => (NetworkBackend::namespaces(plan)?, None, None),
        };
        let mut cluster = Self {
            plan: plan.clone(),
            port,
            runtime: runtime.clone(),
            clock: Clock::start(),
            members: BTreeMap::new(),
            machines: BTreeMap::new(),
            commands: Vec::new(),
            commands_to_undo: Vec::new(),
            damage: Vec::new(),
            total_losses: Vec::new(),
            restarts: BTreeMap::new(),
            faults: FaultLog::default(),
            clients: None,
            wiring,
            observer,
            addresses: NodeAddresses::default(),
            links: LinkAddresses::new(),
            fronts: BTreeMap::new(),
            pids: BTreeMap::new(),
            note: None,
            data: ScratchFolder::new()?,
            folder: folder.clone(),
            foreign,
            hosts: hosts.map(|hosts| hosts.of.clone()).unwrap_or_default(),
        };
        let Err(error) = cluster.start_members(run) else {
            return Ok(cluster);
        };
        let error = cluster.wiring.root_cause(error);
        // The error of the start matters more than one of copying.
        match cluster.keep_logs() {
            Ok(true) => Err(error.context(format!(
                "the run did not start; {} has the logs",
                folder.path().display()
            ))),
            Ok(false) | Err(_) => Err(error),
        }
    }

    fn start_members(&mut self, run: &RunContext) -> anyhow::Result<()> {
        let plan = &run.plan;
        let mut processes = BTreeMap::new();
        for id in plan.members() {
            processes.insert(id, self.start_node(id)?);
        }
        let mut addresses = BTreeMap::new();
        for (id, process) in &mut processes {
            addresses.insert(*id, self.address_of(*id, process)?);
            self.pids.insert(*id, process.id());
        }
        self.open(&addresses)?;
        self.start_foreign(&mut processes, &addresses, &run.progress)?;
        self.ready_machines(&processes)?;
        // A protocol may take long to start, so the epoch is chosen afterwards.
        let starts_early =
            plan.replication.is_protocol() && self.foreign.is_none() && self.hosts.is_empty();
        if starts_early {
            self.clock = Clock::since(OPEN_EPOCH_NS);
            for (id, process) in &mut processes {
                process.send_orders(&self.orders(*id, 1, MachineConditions::default()))?;
            }
            processes
                .values_mut()
                .try_for_each(|it| it.await_ready(STARTED_WITHIN))?;
        }
        // The nodes get their orders before the epoch; each order takes a few milliseconds.
        let ahead = START_AHEAD + ORDER_TIME * u32::try_from(processes.len())?;
        self.clock = Clock::since(Clock::start().epoch_ns() + nanoseconds(ahead));
        self.load()?;
        for (id, mut process) in processes {
            if self.foreign.is_none() {
                match starts_early {
                    true => process.send_epoch(self.clock.epoch_ns())?,
                    false => process.order(&self.orders(id, 1, MachineConditions::default()))?,
                }
                self.open_fronts(id, &process)?;
            }
            self.members.insert(
                id,
                Member {
                    life: 1,
                    process: Some(process),
                    address: addresses[&id],
                    has_died: false,
                    is_paused: false,
                    conditions: MachineConditions::default(),
                },
            );
        }
        Ok(())
    }

    /// The nodes that run, and are not paused.
    pub(crate) fn running(&self) -> Vec<NodeId> {
        let is_running = |id: &NodeId| {
            self.members
                .get(id)
                .is_some_and(|it| it.process.is_some() && !it.is_paused)
        };
        self.plan.nodes().into_iter().filter(is_running).collect()
    }

    /// Puts a rule in the place of the plan's fault that has named a role.
    pub(crate) fn bind_rule(&mut self, place: usize, rule: Fault) -> anyhow::Result<()> {
        self.plan.fault[place] = rule;
        self.load()
    }

    #[doc(hidden)]
    pub fn clock(&self) -> Clock {
        self.clock
    }

    pub(super) fn observer(&self) -> SocketAddr {
        self.observer.address()
    }

    /// Sends events to `note` from now on, beginning with the start of every machine.
    pub(super) fn note_with(&mut self, note: EventSink) {
        self.wiring.report_to(self.plan.events, &note);
        self.note = Some(note);
        for id in self.plan.members() {
            self.note_machine(id, MachineChange::Started);
        }
    }

    #[doc(hidden)]
    pub fn wait_until(&self, at: Duration) {
        while let Some(left) = at
            .checked_sub(self.clock.elapsed())
            .filter(|left| !left.is_zero())
        {
            process::wait(left.max(SHORTEST_WAIT));
        }
    }

    /// Whether it runs a store that is not Tidemark's own.
    #[doc(hidden)]
    pub fn is_foreign(&self) -> bool {
        self.foreign.is_some()
    }

    pub(super) fn noted(&self) -> EventSink {
        self.note.clone().unwrap_or_else(|| Arc::new(|_| {}))
    }

    #[doc(hidden)]
    pub fn note(&self, event: Event) {
        if let Some(note) = &self.note {
            note(event);
        }
    }

    #[doc(hidden)]
    pub fn reach(&self, milestone: Milestone) {
        let at = self.clock.elapsed();
        self.note(Event::Milestone { at, milestone });
    }

    pub(crate) fn node_addresses(&self) -> NodeAddresses {
        self.addresses.clone()
    }

    /// Every node and gateway with its life, and its process id if it is up.
    #[doc(hidden)]
    pub fn members(&self) -> impl Iterator<Item = (NodeId, u32, Option<u32>)> {
        (self.members.iter()).map(|(id, member)| {
            let process = member.process.as_ref();
            (*id, member.life, process.map(Process::id))
        })
    }

    /// Finds processes that have died: notes and returns dead nodes, restarts the observer, and fails if the network or a client is gone.
    #[doc(hidden)]
    pub fn look_after(&mut self) -> anyhow::Result<Vec<(NodeId, ExitStatus)>> {
        let dead = self.note_deaths();
        self.check_commands();
        self.wiring.check()?;
        self.check_clients()?;
        if let Some(gap) = self.observer.keep_up(self.clock)? {
            self.note(Event::Gap(Box::new(gap)));
        }
        Ok(dead)
    }

    /// How a run ended, given that its network may have died since the last [`look_after`](Self::look_after).
    pub(super) fn outcome(
        &mut self,
        ended: anyhow::Result<Milestone>,
    ) -> anyhow::Result<Milestone> {
        match ended {
            Ok(Milestone::Interrupted) => ended,
            Ok(_) => self.wiring.check().and(ended),
            Err(error) => Err(self.wiring.root_cause(error)),
        }
    }

    /// Notes and returns the nodes that have died by themselves since the last call, and saves their last lines.
    pub(super) fn note_deaths(&mut self) -> Vec<(NodeId, ExitStatus)> {
        let members = self.members.iter_mut();
        let dead: Vec<_> = members
            .filter_map(|(id, member)| Some((*id, member.process.as_mut()?.ended()?)))
            .collect();
        for (id, _) in &dead {
            if let Some(member) = self.members.get_mut(id) {
                (member.process, member.has_died) = (None, true);
            }
            self.addresses.close(*id);
            self.note_machine(*id, MachineChange::Died);
            if self.foreign.is_some() {
                // If the disk is full, the history cannot be written either, which ends the run.
                let _ = self.folder.keep_last_lines(&id.to_string(), &self.log(*id));
            }
        }
        dead
    }

    /// Ends the nodes and the proxy, after they have sent their last events to the observer if it still takes any.
    pub(super) fn stop_members(&mut self) {
        if self.observer.has_failed() {
            self.members.clear();
            return self.wiring.stop(Duration::ZERO, || {});
        }
        let note = self.note.take();
        for id in self.plan.members() {
            self.resume(id);
        }
        let mut processes: Vec<&mut Process> = self
            .members
            .values_mut()
            .filter_map(|member| member.process.as_mut())
            .collect();
        processes
            .iter_mut()
            .for_each(|process| process.ask_to_end());
        if self.foreign.is_some() {
            let servers = processes.iter();
            servers.for_each(|process| process.signal(Signal::TERM));
        }
        // If the observer cannot be kept up, `stop_observer` reports it.
        let mut keep_up = || {
            if let (Ok(Some(gap)), Some(note)) = (self.observer.keep_up(self.clock), &note) {
                note(Event::Gap(Box::new(gap)));
            }
        };
        // Foreign servers have no events to deliver, and etcd's leader would wait for seconds for a successor.
        let within = match self.foreign {
            Some(_) => FOREIGN_ENDED_WITHIN,
            None => ENDED_WITHIN,
        };
        for process in processes {
            process.wait_for_end_and_meanwhile(within, &mut keep_up);
        }
        self.wiring.stop(ENDED_WITHIN, &mut keep_up);
    }

    /// Waits until the observer has all events of the runner and its clients; returns how many did not arrive.
    pub(super) fn close(&mut self, reporter: Reporter) -> u64 {
        self.observer.take_last(reporter, self.clock, &self.runtime)
    }

    pub(super) fn stop_observer(&mut self) -> anyhow::Result<()> {
        self.observer.stop(ENDED_WITHIN)
    }

    #[doc(hidden)]
    pub fn data(&self, id: NodeId) -> PathBuf {
        self.data.of(id)
    }

    /// Whether a node has anything on disk. With storage in memory it has not.
    #[doc(hidden)]
    pub fn has_data(&self, id: NodeId) -> bool {
        (self.hosts.get(&id)).map_or_else(|| self.data.has_data(id), |host| host.has_data(id))
    }

    fn orders(&self, id: NodeId, life: u32, conditions: MachineConditions) -> ChildRole {
        let links = self.links.iter().filter(|((from, _), _)| *from == id);
        ChildRole::Node(Box::new(NodeStartup {
            config: self.plan.config(),
            front: self.plan.front.clone(),
            id,
            life,
            reserved_operations: tidemark_server::ProxyRecorder::RESERVED,
            links: links
                .map(|((_, to), address)| (*to, address.clone()))
                .collect(),
            epoch_ns: self.clock.epoch_ns(),
            conditions,
            reporting: Some(ReportingConfig {
                observer: self.observer.address(),
                source: source(id, life),
                detail: self.plan.events,
            }),
            data: Some(self.data(id)),
        }))
    }

    fn note_machine(&self, node: NodeId, change: MachineChange) {
        let at = self.clock.elapsed();
        self.note(Event::Machine { at, node, change });
        if change.is_death() && self.foreign.is_none() {
            self.note(unreported(node, self.members[&node].life, at));
        }
    }
}

/// The clock shows 0 until the epoch, so a wait for a moment just after it checks again at this interval.
const SHORTEST_WAIT: Duration = Duration::from_millis(1);
const START_AHEAD: Duration = Duration::from_millis(200);
const STARTED_WITHIN: Duration = Duration::from_secs(60);
const ORDER_TIME: Duration = Duration::from_millis(20);
const ENDED_WITHIN: Duration = Duration::from_secs(10);
const FOREIGN_ENDED_WITHIN: Duration = Duration::from_secs(2);
