//! The processes of a run and the links between them.

mod foreign;
mod links;

use foreign::{ForeignServers, start_node};

use super::child::{NodeStart, Reporting, Start};
use super::deploy::{Host, Hosts};
use super::doors::Doors;
use super::observer::{Observer, source, unreported};
use super::process::{self, Process};
use anyhow::{Context as _, bail};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;
use tidemark_harness::backend::Run;
use tidemark_harness::run_dir::RunDir;
use tidemark_plan::plan::Plan;
use tidemark_plan::plan::machine::Blow;
use tidemark_support::scratch::Scratch;

use tidemark_history::service::Reporter;
use tidemark_node::conditions::Conditions;
use tidemark_node::server::Protocol;
use tidemark_proto::clock::Clock;
use tidemark_proto::event::{Event, MachineChange, Milestone};
use tidemark_proto::id::NodeId;
use tidemark_proto::time::nanoseconds;
use tidemark_proto::wire::HealRequest;
use tidemark_proto::wire::netfuzz_client::NetfuzzClient;
use tokio::runtime::Handle;
use tonic::transport::{Channel, Endpoint};

/// The address to dial for each directed link.
pub(crate) type Links = BTreeMap<(NodeId, NodeId), String>;

#[doc(hidden)]
pub struct Cluster {
    plan: Plan,
    /// If set, client c1 dials member i through the proxy at this port + i.
    port: Option<u16>,
    runtime: Handle,
    clock: Clock,
    members: BTreeMap<NodeId, Member>,
    netfuzz: Process,
    control: NetfuzzClient<Channel>,
    observer: Observer,
    doors: Doors,
    links: Links,
    /// Where the proxy listens for each front end of each member.
    fronts: BTreeMap<Protocol, BTreeMap<NodeId, String>>,
    /// The process id of each member's last process.
    pids: BTreeMap<NodeId, u32>,
    note: Option<Note>,
    /// A folder for each member's data. They outlive the processes and are deleted with the cluster.
    data: Scratch,
    /// `None` if the nodes are Tidemark's own.
    foreign: Option<ForeignServers>,
    /// The members that run on other hosts.
    hosts: BTreeMap<NodeId, Arc<Host>>,
}

#[doc(hidden)]
pub type Note = Arc<dyn Fn(Event) + Send + Sync>;

struct Member {
    life: u32,
    /// `None` while it is down.
    process: Option<Process>,
    is_paused: bool,
    conditions: Conditions,
}

impl Cluster {
    /// Starts every process, opens every link, and sets the run's epoch slightly in the future.
    pub(super) fn start(
        run: &Run,
        folder: &RunDir,
        (port, hosts): (Option<u16>, Option<&Hosts>),
        runtime: &Handle,
    ) -> anyhow::Result<Self> {
        let plan = &run.plan;
        let foreign = ForeignServers::of(plan)?;
        let hosts = hosts.map(|hosts| hosts.of.clone()).unwrap_or_default();
        let observer = Observer::spawn()?;
        let mut netfuzz = Process::start("netfuzz", "netfuzz", None)?;
        let mut processes = BTreeMap::new();
        for id in plan.members() {
            processes.insert(id, start_node(id, foreign.as_ref(), hosts.get(&id))?);
        }
        let observer = Observer::start(observer, folder.path().canonicalize()?)?;
        let control = netfuzz.address()?;
        netfuzz.order(&Start::Netfuzz(Reporting {
            observer: observer.address(),
            source: "netfuzz".to_owned(),
            detail: plan.events,
        }))?;
        let mut addresses = BTreeMap::new();
        for (id, process) in &mut processes {
            addresses.insert(*id, process.address()?);
        }
        let channel = Endpoint::from_shared(format!("http://{control}"))?.connect_lazy();
        let mut cluster = Self {
            plan: plan.clone(),
            port,
            runtime: runtime.clone(),
            clock: Clock::start(),
            members: BTreeMap::new(),
            netfuzz,
            control: NetfuzzClient::new(channel),
            observer,
            doors: Doors::default(),
            links: Links::new(),
            fronts: BTreeMap::new(),
            pids: (processes.iter().map(|(id, process)| (*id, process.id()))).collect(),
            note: None,
            data: Scratch::new()?,
            foreign,
            hosts,
        };
        cluster.open(&addresses)?;
        cluster.start_foreign(&mut processes, &addresses)?;
        // The nodes get their orders before the epoch; each order takes a few milliseconds.
        let ahead = START_AHEAD + ORDER_TIME * u32::try_from(processes.len())?;
        cluster.clock =
            Clock::since(cluster.clock.epoch_ns() + nanoseconds(cluster.clock.elapsed() + ahead));
        cluster.load()?;
        for (id, mut process) in processes {
            if cluster.foreign.is_none() {
                process.order(&cluster.orders(id, 1, Conditions::default()))?;
                cluster.open_fronts(id, &process)?;
            }
            cluster.members.insert(
                id,
                Member {
                    life: 1,
                    process: Some(process),
                    is_paused: false,
                    conditions: Conditions::default(),
                },
            );
        }
        Ok(cluster)
    }

    #[doc(hidden)]
    pub fn clock(&self) -> Clock {
        self.clock
    }

    pub(super) fn observer(&self) -> SocketAddr {
        self.observer.address()
    }

    /// Sends events to `note` from now on, beginning with the start of every machine.
    pub(super) fn note_with(&mut self, note: Note) {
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

    pub(super) fn noted(&self) -> Note {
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

    pub(crate) fn doors(&self) -> Doors {
        self.doors.clone()
    }

    /// Every node and gateway with its life, and its process id if it is up.
    #[doc(hidden)]
    pub fn members(&self) -> impl Iterator<Item = (NodeId, u32, Option<u32>)> {
        (self.members.iter()).map(|(id, member)| {
            let process = member.process.as_ref();
            (*id, member.life, process.map(Process::id))
        })
    }

    /// Finds processes that have died: notes and returns dead nodes, restarts the observer, and fails if the proxy is gone.
    #[doc(hidden)]
    pub fn look_after(&mut self) -> anyhow::Result<Vec<(NodeId, ExitStatus)>> {
        let members = self.members.iter_mut();
        let dead: Vec<_> = members
            .filter_map(|(id, member)| Some((*id, member.process.as_mut()?.ended()?)))
            .collect();
        for (id, _) in &dead {
            if let Some(member) = self.members.get_mut(id) {
                member.process = None;
            }
            self.doors.close(*id);
            self.note_machine(*id, MachineChange::Died);
        }
        if let Some(status) = self.netfuzz.ended() {
            bail!("netfuzz died: {status}");
        }
        if let Some(gap) = self.observer.keep_up(self.clock)? {
            self.note(Event::Gap(Box::new(gap)));
        }
        Ok(dead)
    }

    /// Applies a machine fault; signals every node before it waits for any.
    pub(crate) fn strike(&mut self, nodes: &[NodeId], blow: Blow) -> anyhow::Result<()> {
        let signal = match blow {
            Blow::Crash | Blow::Wipe => Signal::KILL,
            Blow::Pause => Signal::STOP,
            Blow::PowerLoss => bail!("a process cannot lose power; crash it, or wipe it"),
            Blow::Rot(_) | Blow::Skew(_) | Blow::SlowSync(_) | Blow::FillDisk => {
                return self.change(nodes, |conditions| blow.worsen(conditions));
            }
        };
        let mut killed = Vec::new();
        for id in nodes {
            let member = self.member(*id)?;
            let Some(process) = &mut member.process else {
                continue;
            };
            process.signal(signal);
            if blow == Blow::Pause {
                member.is_paused = true;
            } else {
                killed.extend(member.process.take());
                self.doors.close(*id);
            }
            self.note_machine(*id, blow.change());
        }
        killed.iter_mut().for_each(Process::kill);
        for id in nodes.iter().filter(|_| blow == Blow::Wipe) {
            match self.hosts.get(id) {
                Some(host) => host.wipe(*id)?,
                None => self.data.wipe(*id)?,
            }
        }
        Ok(())
    }

    /// Undoes a machine fault on the nodes where it is still in force.
    #[doc(hidden)]
    pub fn mend(&mut self, nodes: &[NodeId], blow: Blow) -> anyhow::Result<()> {
        match blow {
            Blow::Crash | Blow::PowerLoss | Blow::Wipe => self.restart(nodes),
            Blow::Pause => {
                nodes.iter().for_each(|id| self.resume(*id));
                Ok(())
            }
            Blow::Rot(_) | Blow::Skew(_) | Blow::SlowSync(_) | Blow::FillDisk => {
                self.change(nodes, |conditions| blow.mend(conditions))
            }
        }
    }

    fn change(
        &mut self,
        nodes: &[NodeId],
        change: impl Fn(&mut Conditions) -> Option<MachineChange>,
    ) -> anyhow::Result<()> {
        for id in nodes {
            let member = self.member(*id)?;
            let before = member.conditions;
            let changed = change(&mut member.conditions);
            if member.conditions == before {
                continue;
            }
            // A node that is down, or has just died, gets the conditions when it restarts.
            if let Some(process) = &mut member.process
                && process.change(member.conditions).is_ok()
            {
                member.conditions.rot = None;
            }
            if let Some(change) = changed {
                self.note_machine(*id, change);
            }
        }
        Ok(())
    }

    fn resume(&mut self, id: NodeId) {
        let Some(member) = self.members.get_mut(&id) else {
            return;
        };
        if !std::mem::take(&mut member.is_paused) {
            return;
        }
        if let Some(process) = &member.process {
            process.signal(Signal::CONT);
            self.note_machine(id, MachineChange::Resumed);
        }
    }

    /// Restarts those of the nodes that are down, each in a new life.
    fn restart(&mut self, nodes: &[NodeId]) -> anyhow::Result<()> {
        let mut started = Vec::new();
        for id in nodes {
            if self.member(*id)?.process.is_none() {
                started.push((
                    *id,
                    start_node(*id, self.foreign.as_ref(), self.hosts.get(id))?,
                ));
            }
        }
        for (id, mut process) in started {
            let address = process.address()?;
            let member = self.member(id)?;
            member.life += 1;
            member.is_paused = false;
            let (life, conditions) = (member.life, member.conditions);
            member.conditions.rot = None;
            let is_kept = self.has_data(id);
            // Taken before the order, so that the restart precedes the events in which the node lists what it holds.
            let at = self.clock.elapsed();
            self.pids.insert(id, process.id());
            let opened = BTreeMap::from([(id, address)]);
            if self.foreign.is_some() {
                // It dials others as soon as it starts, and the proxy must know it then.
                self.open(&opened)?;
                process.order(&self.program(id, address)?)?;
            } else {
                process.order(&self.orders(id, life, conditions))?;
                self.open(&opened)?;
                self.open_fronts(id, &process)?;
            }
            self.member(id)?.process = Some(process);
            let change = if is_kept {
                MachineChange::Restarted
            } else {
                MachineChange::RestartedEmpty
            };
            self.note(Event::Machine {
                at,
                node: id,
                change,
            });
        }
        Ok(())
    }

    fn member(&mut self, id: NodeId) -> anyhow::Result<&mut Member> {
        let member = self.members.get_mut(&id);
        member.with_context(|| format!("there is no {id}"))
    }

    /// Ends every fault of the network and of machines, and restarts nodes that are down.
    #[doc(hidden)]
    pub fn heal(&mut self) -> anyhow::Result<()> {
        let mut control = self.control.clone();
        self.runtime.block_on(control.heal(HealRequest {}))?;
        let members = self.plan.members();
        members.iter().for_each(|id| self.resume(*id));
        self.change(&members, |conditions| {
            *conditions = Conditions {
                rot: conditions.rot,
                ..Conditions::default()
            };
            None
        })?;
        self.restart(&members)
    }

    /// Ends the nodes and the proxy, after they have sent their last events to the observer if it still takes any.
    pub(super) fn stop_members(&mut self) {
        if self.observer.has_failed() {
            self.members.clear();
            return self.netfuzz.kill();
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
        (self.netfuzz).wait_for_end_and_meanwhile(ENDED_WITHIN, &mut keep_up);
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

    fn orders(&self, id: NodeId, life: u32, conditions: Conditions) -> Start {
        let links = self.links.iter().filter(|((from, _), _)| *from == id);
        Start::Node(Box::new(NodeStart {
            config: self.plan.config(),
            front: self.plan.front.clone(),
            id,
            life,
            links: links
                .map(|((_, to), address)| (*to, address.clone()))
                .collect(),
            epoch_ns: self.clock.epoch_ns(),
            conditions,
            reporting: Some(Reporting {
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
const ORDER_TIME: Duration = Duration::from_millis(20);
const ENDED_WITHIN: Duration = Duration::from_secs(10);
const FOREIGN_ENDED_WITHIN: Duration = Duration::from_secs(2);
