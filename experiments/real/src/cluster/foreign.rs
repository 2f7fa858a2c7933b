//! Servers of a store that is not Tidemark's own, in the place of its nodes.

use super::commands::check_programs;
use super::wiring::NetworkBackend;
use super::{Cluster, NodeLocation};
use crate::calls::NodeClients;
use crate::child::ChildRole;
use crate::client::ClientPrograms;
use crate::intact::{IntactValues, may_damage_values};
use crate::machine::{ServerMachine, check_host};
use crate::namespaces::{self, Namespace};
use crate::patience::patiently;
use crate::process::{Process, ProcessEnvironment};
use crate::program::last_words;
use anyhow::{Context as _, anyhow, bail};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{fs, io};
use tidemark_core::id::{NodeId, Role};
use tidemark_core::span::Span;
use tidemark_harness::backend::Progress;
use tidemark_plan::Plan;
use tidemark_stats::words::counted;
use tidemark_store::Store;
use tidemark_store::system::{
    ForeignNodes, ForeignSystem, Hosting, ServerSlot, SharedPort, build, installed,
    installed_by_script,
};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tokio::net::TcpSocket;
use tokio::net::TcpStream;
use tokio::time::sleep;

pub(super) struct ForeignServers {
    system: Box<dyn ForeignSystem>,
    program: PathBuf,
    pub(super) hosting: Hosting,
    /// Where each server listens for the others, if all of them dial the same address. It is empty if clients use that address too.
    shared: Option<BTreeMap<NodeId, SocketAddr>>,
}

impl ForeignServers {
    /// `None` if the plan runs Tidemark's own nodes. Fails if the store's program is not installed.
    pub(super) fn of(plan: &Plan, place: NodeLocation<'_>) -> anyhow::Result<Option<Self>> {
        let store = build(&plan.system)?;
        let Some(ForeignNodes::Servers(system)) = store.map(|store| store.nodes) else {
            return Ok(None);
        };
        let (names, package) = system.program();
        let program = installed(&names, system.folders());
        let missing = || {
            let names = names.join(" or ");
            let kind = &plan.system.kind;
            match package {
                "" if system.folders().contains(&installed_by_script(kind)) => {
                    anyhow!(
                        "{names} is not installed; put it on the PATH, or run this in Tidemark's repository: experiments/install-store {kind}"
                    )
                }
                "" => anyhow!("there is no program {names}"),
                package => anyhow!(
                    "{names} is not installed; on Debian and Ubuntu: apt-get install {package}"
                ),
            }
        };
        let program = program.ok_or_else(missing).class(ErrorClass::Process)?;
        check_programs(plan)?;
        check_host(plan)?;
        let shared = system.shared_port(plan.cluster.gateways > 0);
        let shared = shared
            .filter(|_| !matches!(place, NodeLocation::Namespaces))
            .map(|port| {
                let members = plan.members().into_iter();
                let members = members.filter(|_| port == SharedPort::OfServers);
                members
                    .map(|id| Ok((id, free_port()?)))
                    .collect::<io::Result<_>>()
            });
        Ok(Some(Self {
            hosting: system.hosting(),
            system,
            program,
            shared: shared.transpose()?,
        }))
    }

    pub(super) fn shared(&self) -> Option<&BTreeMap<NodeId, SocketAddr>> {
        self.shared.as_ref()
    }

    fn orders(&self, slot: &ServerSlot, machine: &ServerMachine) -> anyhow::Result<ChildRole> {
        fs::create_dir_all(&slot.data)?;
        let command = machine.launch(self.system.command(&self.program, slot)?)?;
        let (program, arguments) = command.split_first().context("the command is empty")?;
        Ok(ChildRole::Program {
            program: program.into(),
            arguments: arguments.to_vec(),
            log: slot.data.with_extension("log"),
            speaks: false,
        })
    }
}

impl Cluster {
    /// How clients reach the nodes.
    pub(crate) fn store(&self) -> anyhow::Result<Arc<dyn Store>> {
        let store = match (&self.clients, &self.foreign) {
            (Some(clients), _) => Arc::clone(clients) as _,
            (None, Some(foreign)) => foreign.system.connect(&self.links)?,
            (None, None) => return Ok(Arc::new(NodeClients::on(&self.client_links())?)),
        };
        Ok(match may_damage_values(&self.plan) {
            true => Arc::new(IntactValues(store)),
            false => store,
        })
    }

    /// These words with the values of a server in place of their placeholders.
    pub(super) fn filled(&self, id: NodeId, words: &[String]) -> anyhow::Result<Vec<String>> {
        let foreign = self
            .foreign
            .as_ref()
            .context("the nodes are Tidemark's own")?;
        let (template, slot) = (
            foreign.system.template(),
            self.slot(id, self.members[&id].address)?,
        );
        Ok(words
            .iter()
            .map(|word| template.fill(word, &slot))
            .collect())
    }

    /// The running servers that were restarted, each with that time and the time by which it must answer.
    pub(crate) fn restarted(&self) -> Vec<(NodeId, Duration, Duration)> {
        let times = |id| {
            let (at, hosting) = (*self.restarts.get(&id)?, &self.foreign.as_ref()?.hosting);
            // Other faults may hold it up until the load ends.
            Some((id, at, at.max(self.plan.duration.0) + hosting.ready_within))
        };
        self.running().into_iter().filter_map(times).collect()
    }

    pub(crate) fn has_client_programs(&self) -> bool {
        self.clients.is_some()
    }

    /// Copies what foreign servers and client programs have printed into the run's folder. Returns whether they printed anything.
    pub(crate) fn keep_logs(&self) -> anyhow::Result<bool> {
        let logs: Vec<_> = self
            .plan
            .spec()
            .participants
            .iter()
            .flat_map(|id| [self.log(*id), self.command_log(*id)])
            .collect();
        logs.iter().try_for_each(|log| self.folder.keep_log(log))?;
        Ok(logs
            .iter()
            .any(|log| fs::metadata(log).is_ok_and(|log| log.len() > 0)))
    }

    /// Where a foreign server or a client program prints while the run goes on.
    pub(super) fn log(&self, id: NodeId) -> PathBuf {
        self.data.of(id).with_extension("log")
    }

    /// Fails if a client program has died, hangs, or has answered nonsense.
    pub(crate) fn check_clients(&self) -> anyhow::Result<()> {
        self.clients
            .as_ref()
            .map_or(Ok(()), |clients| clients.check())
    }

    /// What the report must say of how the run was carried out.
    pub(crate) fn notes(&self) -> Vec<String> {
        let traffic = self.foreign.as_ref().and_then(|_| self.traffic().ok());
        let unrecognized = traffic.map(|it| it.unrecognized).filter(|count| *count > 0);
        let unrecognized = unrecognized.map(|count| {
            format!(
                "{} to servers passed without faults, because the proxy could not tell which server had dialled. The back-end namespaces has no such gap.",
                counted(count, "connections")
            )
        });
        self.faults
            .notes()
            .chain(unrecognized)
            .chain(self.clients.iter().flat_map(|it| it.notes()))
            .collect()
    }

    /// Starts the process of a node. The process releases its port before it becomes a foreign server, so the port must be one that Linux
    /// will not assign to another cluster in the meantime.
    pub(super) fn start_node(&self, id: NodeId) -> anyhow::Result<Process> {
        let name = id.to_string();
        match (self.hosts.get(&id), self.namespace(id)) {
            (Some(host), _) => Process::start_on(host, &name),
            (None, namespace @ Some(_)) => Process::start_in(
                &ProcessEnvironment {
                    namespace,
                    variables: Vec::new(),
                },
                &name,
            ),
            (None, None) => Process::start(
                "node",
                &name,
                self.foreign.as_ref().map(|_| free_port()).transpose()?,
            ),
        }
    }

    /// Where the node that this process is, or will become, takes clients.
    pub(super) fn address_of(
        &self,
        id: NodeId,
        process: &mut Process,
    ) -> anyhow::Result<SocketAddr> {
        let listening = process.address()?;
        let port = self
            .foreign
            .as_ref()
            .and_then(|it| it.hosting.port)
            .filter(|_| self.namespace(id).is_some());
        Ok(port.map_or(listening, |port| (namespaces::address(id), port).into()))
    }

    /// Starts foreign servers and their client programs, and waits until all take part. Does nothing if the nodes are Tidemark's own.
    pub(super) fn start_foreign(
        &mut self,
        processes: &mut BTreeMap<NodeId, Process>,
        addresses: &BTreeMap<NodeId, SocketAddr>,
        progress: &Progress,
    ) -> anyhow::Result<()> {
        let Some(foreign) = &self.foreign else {
            return Ok(());
        };
        for id in self.plan.members() {
            let data = self.data.path().canonicalize()?.join(id.to_string());
            self.machines
                .insert(id, ServerMachine::new(&self.plan, &data)?);
        }
        if let Some(client) = &foreign.hosting.client {
            let clients = self
                .plan
                .clients()
                .into_iter()
                .map(|id| (id, self.namespace(id)));
            let clients = ClientPrograms::spawn(
                (client, &self.plan),
                clients,
                &self.links,
                &self.data.path().canonicalize()?,
            )?;
            self.runtime.block_on(clients.begin())?;
            self.clients = Some(Arc::new(clients));
        }
        let mut waiting = StartingCluster {
            cluster: self,
            processes,
            progress,
            within: foreign.hosting.ready_within,
        };
        // Gateways may only know the nodes that they find when they start.
        for role in [Role::Node, Role::Gateway] {
            let due = || addresses.iter().filter(|(id, _)| id.role() == role);
            for (id, address) in due() {
                let process = waiting.processes.get_mut(id).context("it has no process")?;
                process.order(&self.program(*id, *address)?)?;
            }
            for (id, address) in due() {
                let why = || {
                    let listening = self.namespace(*id).map(|namespace| namespace.listening());
                    let instead = match listening.unwrap_or_default() {
                        all if all.is_empty() || all.contains(address) => String::new(),
                        all => format!(" (it listens at {all:?})"),
                    };
                    let hint = if self.plan.system.kind == "command" {
                        "; it must listen at {host}:{port}"
                    } else {
                        ""
                    };
                    format!(
                        "the server of {id} did not become ready at {address}{instead}{hint}; {}",
                        self.last_words(*id)
                    )
                };
                waiting.wait(self.ready(foreign, *id, *address), why)?;
            }
        }
        match &self.clients {
            Some(clients) => waiting.wait(clients.set_up(), || clients.awaited()),
            None => Ok(()),
        }
    }

    /// Returns when a server takes part or, if a client program is to find that out, when it listens.
    async fn ready(
        &self,
        foreign: &ForeignServers,
        id: NodeId,
        address: SocketAddr,
    ) -> anyhow::Result<()> {
        if self.clients.is_none() {
            let commands = self.addresses.of(id).context("it is down")?;
            return foreign.system.ready(&self.slot(id, commands)?).await;
        }
        loop {
            let connected = match self.namespace(id) {
                Some(namespace) => namespace.dial(address).await,
                None => TcpStream::connect(address).await,
            };
            if connected.is_ok() {
                return Ok(());
            }
            sleep(LOOK_EVERY).await;
        }
    }

    pub(super) fn namespace(&self, id: NodeId) -> Option<Arc<Namespace>> {
        match &self.wiring {
            NetworkBackend::Namespaces(namespaces) => Some(namespaces.of(id)),
            NetworkBackend::Proxy(..) => None,
        }
    }

    fn last_words(&self, id: NodeId) -> String {
        let has_faketime = self.machines.get(&id).is_some_and(|it| it.clock.is_some());
        let hint = has_faketime.then_some("for the plan's wrong clock it has libfaketime, with which some programs fail or hang; ");
        hint.unwrap_or_default().to_owned() + &last_words(&self.log(id))
    }

    /// The orders for a foreign server.
    pub(super) fn program(&self, id: NodeId, address: SocketAddr) -> anyhow::Result<ChildRole> {
        let foreign = self
            .foreign
            .as_ref()
            .context("the nodes are Tidemark's own")?;
        foreign.orders(&self.slot(id, address)?, &self.machines[&id])
    }

    fn slot(&self, id: NodeId, address: SocketAddr) -> anyhow::Result<ServerSlot> {
        let links = self.links.iter().filter(|((from, _), _)| *from == id);
        let shared = self.foreign.as_ref().and_then(ForeignServers::shared);
        let shared = shared
            .and_then(|shared| shared.get(&id))
            .map(SocketAddr::port);
        let own = self.foreign.as_ref().and_then(|it| it.hosting.peer_port);
        Ok(ServerSlot {
            id,
            port: address.port(),
            peer_port: shared.or(own),
            data: self.data.path().canonicalize()?.join(id.to_string()),
            links: links
                .map(|((_, to), address)| (*to, address.clone()))
                .collect(),
        })
    }
}

/// A cluster whose servers are starting.
struct StartingCluster<'a> {
    cluster: &'a Cluster,
    processes: &'a mut BTreeMap<NodeId, Process>,
    progress: &'a Progress,
    within: Duration,
}

impl StartingCluster<'_> {
    /// Waits for a step of the start. Fails if a server ends, if the run is stopped, or if it takes too long, which `why` explains.
    fn wait(
        &mut self,
        step: impl Future<Output = anyhow::Result<()>>,
        why: impl Fn() -> String,
    ) -> anyhow::Result<()> {
        let (cluster, within) = (self.cluster, self.within);
        let watch = async {
            while !self.progress.is_stopped() {
                for (id, process) in &mut *self.processes {
                    if let Some(status) = process.ended() {
                        let hint = match (status.success(), cluster.namespace(*id)) {
                            (false, _) => "",
                            (true, Some(_)) => "; it must stay in the foreground",
                            (true, None) => {
                                "; it must stay in the foreground, and what it has left in the background may still run"
                            }
                        };
                        bail!(
                            "the server of {id} ended before it was ready ({status}){hint}; {}",
                            cluster.last_words(*id)
                        );
                    }
                }
                sleep(LOOK_EVERY).await;
            }
            Err(anyhow!("interrupted while the servers were starting"))
                .class(ErrorClass::Interrupted)
        };
        let waited = cluster.runtime.block_on(async {
            tokio::select! {
                done = patiently(within, step) => done.unwrap_or_else(|| bail!("after {}, {}", Span(within), why())),
                failed = watch => failed,
            }
        });
        waited.class(ErrorClass::Process)
    }
}

/// A port that was free a moment ago. Linux assigns only higher ports by default, so no connection takes it before its server starts.
fn free_port() -> io::Result<SocketAddr> {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    // Runs that start at the same time try different ports.
    let first = std::process::id().wrapping_mul(61);
    // Without `SO_REUSEADDR`, it cannot bind a port that is reserved for `--port`.
    let socket = TcpSocket::new_v4()?;
    let mut candidates = (0..1_000).map(|_| {
        let offset = first.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed)) % 19_997;
        SocketAddr::from(([127, 0, 0, 1], 12_000 + offset as u16))
    });
    let free = candidates.find(|address| socket.bind(*address).is_ok());
    free.ok_or_else(|| io::ErrorKind::AddrInUse.into())
}

const LOOK_EVERY: Duration = Duration::from_millis(50);
