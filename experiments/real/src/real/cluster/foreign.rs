//! Servers of a store that is not Tidemark's own, in the place of its nodes.

use super::super::child::Start;
use super::super::process::Process;
use super::Cluster;
use crate::real::calls::Calls;
use crate::real::deploy::Host;
use anyhow::{Context as _, anyhow};
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{fs, io};
use tidemark_plan::plan::Plan;
use tidemark_proto::id::{NodeId, Role};
use tidemark_store::store::Store;
use tidemark_store::system::{ForeignSystem, Nodes, Seat, SharedPort, build, installed};
use tidemark_support::exit::{Class, Classed as _};
use tokio::time::timeout;

pub(super) struct ForeignServers {
    system: Box<dyn ForeignSystem>,
    program: PathBuf,
    /// Where each server listens for the others, if all of them dial the same address. It is empty if clients use that address too.
    shared: Option<BTreeMap<NodeId, SocketAddr>>,
}

impl ForeignServers {
    /// `None` if the plan runs Tidemark's own nodes. Fails if the store's program is not installed.
    pub(super) fn of(plan: &Plan) -> anyhow::Result<Option<Self>> {
        let store = build(&plan.system)?;
        let Some(Nodes::Servers(system)) = store.map(|store| store.nodes) else {
            return Ok(None);
        };
        let (names, package) = system.program();
        let program = installed(&names, system.folders());
        let missing = || {
            let names = names.join(" or ");
            match package {
                "" => anyhow!("there is no program {names}"),
                package => anyhow!(
                    "{names} is not installed; on Debian and Ubuntu: apt-get install {package}"
                ),
            }
        };
        let program = program.ok_or_else(missing).class(Class::Process)?;
        let shared = system.shared_port(plan.cluster.gateways > 0);
        let shared = shared.map(|port| {
            let members = plan.members().into_iter();
            let members = members.filter(|_| port == SharedPort::OfServers);
            members
                .map(|id| Ok((id, free_port()?)))
                .collect::<io::Result<_>>()
        });
        Ok(Some(Self {
            system,
            program,
            shared: shared.transpose()?,
        }))
    }

    pub(super) fn shared(&self) -> Option<&BTreeMap<NodeId, SocketAddr>> {
        self.shared.as_ref()
    }

    fn orders(&self, seat: &Seat) -> anyhow::Result<Start> {
        fs::create_dir_all(&seat.data)?;
        let command = self.system.command(&self.program, seat)?;
        let (program, arguments) = command.split_first().context("the command is empty")?;
        Ok(Start::Program {
            program: program.into(),
            arguments: arguments.to_vec(),
            log: seat.data.with_extension("log"),
            speaks: false,
        })
    }
}

impl Cluster {
    /// How clients reach the nodes.
    pub(crate) fn store(&self) -> anyhow::Result<Arc<dyn Store>> {
        match &self.foreign {
            None => Ok(Arc::new(Calls::on(&self.client_links())?)),
            Some(foreign) => foreign.system.connect(&self.links),
        }
    }

    /// Starts foreign servers, and waits until all of them take part. Does nothing if the nodes are Tidemark's own.
    pub(super) fn start_foreign(
        &self,
        processes: &mut BTreeMap<NodeId, Process>,
        addresses: &BTreeMap<NodeId, SocketAddr>,
    ) -> anyhow::Result<()> {
        let Some(foreign) = &self.foreign else {
            return Ok(());
        };
        // Gateways may only know the nodes that they find when they start.
        for role in [Role::Node, Role::Gateway] {
            let is_due = |id: &NodeId| id.role() == role;
            for (id, process) in processes.iter_mut().filter(|(id, _)| is_due(id)) {
                process.order(&self.program(*id, addresses[id])?)?;
            }
            let due = addresses.iter().filter(|(id, _)| is_due(id));
            self.wait_for(foreign, due)?;
        }
        Ok(())
    }

    /// Waits until these servers take part.
    fn wait_for<'a>(
        &self,
        foreign: &ForeignServers,
        servers: impl Iterator<Item = (&'a NodeId, &'a SocketAddr)>,
    ) -> anyhow::Result<()> {
        for (id, address) in servers {
            let seat = self.seat(*id, *address)?;
            let ready = async { timeout(READY_WITHIN, foreign.system.ready(&seat)).await };
            let log = || {
                let log = fs::read_to_string(seat.data.with_extension("log")).unwrap_or_default();
                let last = log.lines().last().unwrap_or("nothing").to_owned();
                format!("the server of {id} did not become ready; it last printed: {last}")
            };
            let ready = self.runtime.block_on(ready).with_context(log);
            ready.class(Class::Process)?.class(Class::Process)?;
        }
        Ok(())
    }

    /// The orders for a foreign server.
    pub(super) fn program(&self, id: NodeId, address: SocketAddr) -> anyhow::Result<Start> {
        let foreign = self
            .foreign
            .as_ref()
            .context("the nodes are Tidemark's own")?;
        foreign.orders(&self.seat(id, address)?)
    }

    fn seat(&self, id: NodeId, address: SocketAddr) -> anyhow::Result<Seat> {
        let links = self.links.iter().filter(|((from, _), _)| *from == id);
        let shared = self.foreign.as_ref().and_then(ForeignServers::shared);
        let shared = shared.and_then(|shared| shared.get(&id));
        Ok(Seat {
            id,
            port: address.port(),
            peer_port: shared.map(SocketAddr::port),
            data: self.data.path().canonicalize()?.join(id.to_string()),
            links: links
                .map(|((_, to), address)| (*to, address.clone()))
                .collect(),
        })
    }
}

/// Starts the process of a node. The process releases its port before it becomes a foreign server, so the port must be one that Linux will
/// not assign to another cluster in the meantime.
pub(super) fn start_node(
    id: NodeId,
    foreign: Option<&ForeignServers>,
    host: Option<&Arc<Host>>,
) -> anyhow::Result<Process> {
    if let Some(host) = host {
        return Process::start_on(host, &id.to_string());
    }
    let listen = foreign.map(|_| free_port()).transpose()?;
    Process::start("node", &id.to_string(), listen)
}

/// A port that was free a moment ago. Linux assigns only higher ports by default, so no connection takes it before its server starts.
fn free_port() -> io::Result<SocketAddr> {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    // Runs that start at the same time try different ports.
    let first = std::process::id().wrapping_mul(61);
    let candidates = [(); 8].map(|()| {
        let offset = first.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed)) % 19_997;
        SocketAddr::from(([127, 0, 0, 1], 12_000 + offset as u16))
    });
    TcpListener::bind(&candidates[..])?.local_addr()
}

const READY_WITHIN: Duration = Duration::from_secs(20);
