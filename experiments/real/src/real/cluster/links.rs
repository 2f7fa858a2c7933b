//! The links between the processes of a run: the proxy opens them, and redirects them when a member restarts.

use super::foreign::ForeignServers;
use super::{Cluster, Links};
use crate::real::process::Process;
use anyhow::{Context as _, anyhow};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tidemark_harness::backend::Breakable;
use tidemark_node::server::Protocol;
use tidemark_plan::plan::Fault;
use tidemark_plan::plan::machine::Blow;
use tidemark_proto::event::Event;
use tidemark_proto::id::{NodeId, Role};
use tidemark_proto::wire::{Caller, Link, LoadRequest, OpenRequest, StatusReply, StatusRequest};

impl Cluster {
    pub(crate) fn client_links(&self) -> Links {
        let clients = self.plan.clients();
        let from_client = |(from, _): &(NodeId, NodeId)| clients.contains(from);
        let links = self.links.iter().filter(|(ends, _)| from_client(ends));
        links
            .map(|(ends, address)| (*ends, address.clone()))
            .collect()
    }

    /// The address at which client c1 reaches each member.
    #[doc(hidden)]
    pub fn addresses(&self) -> BTreeMap<NodeId, String> {
        let dialled = self
            .links
            .iter()
            .filter(|((from, _), _)| *from == NodeId::client(1));
        dialled
            .map(|((_, to), address)| (*to, address.clone()))
            .collect()
    }

    #[doc(hidden)]
    pub fn traffic(&self) -> anyhow::Result<StatusReply> {
        let mut control = self.control.clone();
        let status = self.runtime.block_on(control.status(StatusRequest {}));
        Ok(status.context("the proxy does not answer")?.into_inner())
    }

    /// Opens the links to these members, or redirects open ones to the members' new addresses.
    pub(super) fn open(&mut self, addresses: &BTreeMap<NodeId, SocketAddr>) -> anyhow::Result<()> {
        let members = self.plan.members();
        // Where all other servers dial the same address of a server, the proxy finds out which one did.
        let shared = self.foreign.as_ref().and_then(ForeignServers::shared);
        let peers = members.iter().filter(|_| shared.is_none()).copied();
        let senders = peers.chain(self.plan.clients());
        let ends: Vec<(NodeId, NodeId)> = senders
            .flat_map(|from| addresses.keys().map(move |to| (from, *to)))
            .filter(|(from, to)| from != to)
            .collect();
        let is_client = |from: &NodeId| from.role() == Role::Client;
        let links = ends.iter().map(|(from, to)| Link {
            from: from.to_string(),
            to: to.to_string(),
            upstream: addresses[to].to_string(),
            datagram: !is_client(from),
            tcp: self.foreign.is_some(),
            service: String::new(),
            port: match self.port {
                Some(port) if *from == NodeId::client(1) => u32::from(port) + self.place(*to),
                _ => 0,
            },
        });
        let for_all = shared.into_iter().flat_map(|ports| {
            let opened = addresses.iter();
            opened.map(|(to, address)| (to, ports.get(to).unwrap_or(address)))
        });
        let for_all = for_all.map(|(to, upstream)| Link {
            from: "*".to_owned(),
            to: to.to_string(),
            upstream: upstream.to_string(),
            datagram: false,
            tcp: true,
            service: String::new(),
            port: 0,
        });
        let callers = self.pids.iter().map(|(id, pid)| Caller {
            name: id.to_string(),
            pid: *pid,
        });
        let request = OpenRequest {
            links: links.chain(for_all).collect(),
            callers: callers.collect(),
        };
        self.doors.open(addresses);
        let mut control = self.control.clone();
        let reply = self.runtime.block_on(control.open(request));
        let reply = reply.map_err(|status| anyhow!("{}", status.message()))?;
        let mut listeners = reply.into_inner().listeners.into_iter();
        let links = ends.into_iter().zip(listeners.by_ref());
        self.links.extend(links);
        // Without shared addresses, there are no listeners left.
        for (to, listener) in addresses.keys().zip(listeners) {
            let links = members.iter().map(|from| ((*from, *to), listener.clone()));
            self.links.extend(links);
        }
        Ok(())
    }

    /// The address at which client c1 reaches each front end of each member.
    #[doc(hidden)]
    pub fn fronts(&self) -> BTreeMap<Protocol, BTreeMap<NodeId, String>> {
        self.fronts.clone()
    }

    /// Opens the links from client c1 to the front ends of a configured member, or redirects them if they are already open.
    pub(super) fn open_fronts(&mut self, id: NodeId, process: &Process) -> anyhow::Result<()> {
        let members = u32::try_from(self.plan.members().len())?;
        for (block, (protocol, upstream)) in (1..).zip(process.fronts()) {
            let port = |port| u32::from(port) + block * members + self.place(id);
            let link = Link {
                from: NodeId::client(1).to_string(),
                to: id.to_string(),
                upstream: upstream.to_string(),
                datagram: false,
                tcp: true,
                service: protocol.name().to_owned(),
                port: self.port.map_or(0, port),
            };
            let request = OpenRequest {
                links: vec![link],
                callers: Vec::new(),
            };
            let mut control = self.control.clone();
            let reply = self.runtime.block_on(control.open(request));
            let reply = reply.map_err(|status| anyhow!("{}", status.message()))?;
            let listeners = reply.into_inner().listeners.into_iter();
            let front = self.fronts.entry(*protocol).or_default();
            front.extend(listeners.map(|listener| (id, listener)));
        }
        Ok(())
    }

    /// The member's position among all members, from 1.
    fn place(&self, id: NodeId) -> u32 {
        let members = self.plan.members();
        let before = members.iter().take_while(|member| **member != id);
        1 + before.count() as u32
    }

    pub(super) fn load(&mut self) -> anyhow::Result<()> {
        let request = LoadRequest {
            rules_json: serde_json::to_string(&self.plan.spec())?,
            seed: self.plan.seed,
            epoch_ns: self.clock.epoch_ns(),
        };
        let mut control = self.control.clone();
        self.runtime
            .block_on(control.load(request))
            .context("the rules cannot be loaded")?;
        Ok(())
    }
}

impl Breakable for Cluster {
    fn now(&self) -> Duration {
        self.clock.elapsed()
    }

    fn processes(&self) -> Vec<(NodeId, u32, Option<u32>)> {
        self.members().collect()
    }

    fn messages(&self) -> anyhow::Result<(u64, u64, u64)> {
        self.traffic().map(|it| (it.messages, it.lost, it.held))
    }

    fn strike(&mut self, nodes: &[NodeId], blow: Blow) -> anyhow::Result<()> {
        Self::strike(self, nodes, blow)
    }

    fn mend(&mut self, nodes: &[NodeId], blow: Blow) -> anyhow::Result<()> {
        Self::mend(self, nodes, blow)
    }

    fn set_faults(&mut self, faults: Vec<Fault>) -> anyhow::Result<()> {
        self.plan.fault = faults;
        self.load()
    }

    fn note(&mut self, event: Event) {
        Self::note(self, event);
    }
}
