//! The proxy's control service: opens links, loads and heals the network, and reports its status.

use super::injector::FaultInjector;
use super::link::Link;
use super::shared::{SenderPids, SharedListener};
use super::{FateJournal, Limits};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;
use tidemark_core::id::{NameError, NodeId};
use tidemark_core::routes::Routes;
use tidemark_core::status::status;
use tidemark_core::tap::ClientTap;
use tidemark_core::wire;
use tidemark_core::wire::netfuzz_server::{Netfuzz, NetfuzzServer};
use tidemark_core::wire::{
    HealReply, HealRequest, LoadReply, LoadRequest, OpenReply, OpenRequest, StatusReply,
    StatusRequest, netfuzz_server,
};
use tidemark_network::schedule::Network;
use tidemark_network::spec::NetworkSpec;
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tonic::{Code, Request, Response, Status};

/// Serves the control service on `control`, and every link that it opens, until `shutdown` completes.
pub async fn serve(
    control: TcpListener,
    journal: FateJournal,
    shutdown: impl Future<Output = ()> + Send,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    serve_within(Limits::default(), control, journal, shutdown).await
}

/// Like [`serve`], with these limits.
pub async fn serve_within(
    limits: Limits,
    control: TcpListener,
    journal: FateJournal,
    shutdown: impl Future<Output = ()> + Send,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    serve_tapped(limits, control, journal, None, shutdown).await
}

/// Like [`serve_within`], and shows the calls of clients to `tap`.
pub async fn serve_tapped(
    limits: Limits,
    control: TcpListener,
    journal: FateJournal,
    tap: Option<Arc<dyn ClientTap>>,
    shutdown: impl Future<Output = ()> + Send,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let mut judge = FaultInjector::new(journal, limits)?;
    judge.tap = tap;
    let judge = Arc::new(judge);
    let proxy = Proxy {
        judge: Arc::clone(&judge),
        links: Mutex::default(),
    };
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(wire::DESCRIPTORS)
            .with_service_name(netfuzz_server::SERVICE_NAME)
    };
    let serving = Routes::default()
        .with(reflection().build_v1()?)
        .with(reflection().build_v1alpha()?)
        .with(NetfuzzServer::new(proxy).max_decoding_message_size(limits.message_bytes))
        .serve(control, Box::pin(shutdown));
    tokio::select! {
        served = serving => Ok(served?),
        () = judge.look_after_connections() => Ok(()),
    }
}

/// All links. Dropping it closes them.
struct Proxy {
    judge: Arc<FaultInjector>,
    links: Mutex<Links>,
}

#[derive(Default)]
struct Links {
    open: BTreeMap<LinkKey, (Arc<Link>, SocketAddr)>,
    /// The listeners that all callers of a receiver share.
    shared: BTreeMap<NodeId, (Arc<SharedListener>, SocketAddr)>,
    callers: SenderPids,
    tasks: JoinSet<()>,
}

/// A link's ends and its service.
type LinkKey = ((NodeId, NodeId), String);

#[tonic::async_trait]
impl Netfuzz for Proxy {
    async fn open(&self, request: Request<OpenRequest>) -> Result<Response<OpenReply>, Status> {
        let mut links = self.links.lock().await;
        let mut listeners = Vec::new();
        let request = request.into_inner();
        for caller in request.callers {
            let name = end(&caller.name)?;
            let mut callers = links.callers.lock().unwrap_or_else(PoisonError::into_inner);
            callers.insert(name, caller.pid);
        }
        for asked in request.links {
            if asked.from == ANY {
                listeners.push(self.share(&mut links, &asked).await?.to_string());
                continue;
            }
            let ends = (end(&asked.from)?, end(&asked.to)?);
            let place = (ends, asked.service.clone());
            if !links.open.contains_key(&place) {
                let limit = self.judge.limits.links;
                if links.open.len() >= limit {
                    return Err(Status::resource_exhausted(format!(
                        "{limit} links are open, which is the limit"
                    )));
                }
                let listener = listener(&asked).await?;
                let address = listener.local_addr()?;
                let upstream = asked.upstream.clone();
                let link = Link::new(ends, upstream, asked.tcp, self.judge.clone());
                let link = Arc::new(link.leading_to(&asked.service));
                links.tasks.spawn(link.clone().serve(listener));
                links.open.insert(place.clone(), (link, address));
            }
            let (link, address) = &links.open[&place];
            link.redirect(&asked.upstream);
            if let Some(tap) = link.tap().filter(|_| !link.tcp) {
                tap.on_link(ends);
            }
            link.datagram.store(asked.datagram, Ordering::Relaxed);
            listeners.push(address.to_string());
        }
        Ok(Response::new(OpenReply { listeners }))
    }

    async fn load(&self, request: Request<LoadRequest>) -> Result<Response<LoadReply>, Status> {
        let request = request.into_inner();
        let refuse = |error: &dyn Display| status(Code::InvalidArgument, error.to_string());
        let spec: NetworkSpec =
            serde_json::from_str(&request.rules_json).map_err(|error| refuse(&error))?;
        let network = Network::new(request.seed, &spec).map_err(|error| refuse(&error))?;
        self.judge
            .load(network, Duration::from_nanos(request.epoch_ns));
        if let Some(tap) = &self.judge.tap {
            tap.on_epoch(request.epoch_ns);
        }
        Ok(Response::new(LoadReply {}))
    }

    async fn heal(&self, _: Request<HealRequest>) -> Result<Response<HealReply>, Status> {
        self.judge.heal();
        Ok(Response::new(HealReply {}))
    }

    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<StatusReply>, Status> {
        Ok(Response::new(StatusReply {
            messages: self.judge.messages.load(Ordering::Relaxed),
            lost: self.judge.lost.load(Ordering::Relaxed),
            held: self.judge.held.load(Ordering::Relaxed),
            in_force: self.judge.in_force(),
            unrecognized: self.judge.unrecognized.load(Ordering::Relaxed),
        }))
    }
}

impl Proxy {
    /// Opens a listener for every caller of a receiver, or redirects the one that is open. Returns its address.
    async fn share(&self, links: &mut Links, asked: &wire::Link) -> Result<SocketAddr, Status> {
        let to = end(&asked.to)?;
        if !asked.tcp {
            let message = format!(
                "the link {ANY} -> {to} has a wildcard sender, which works only with TCP; for gRPC, open one link for each sender"
            );
            return Err(status(Code::InvalidArgument, message));
        }
        if let Some((shared, address)) = links.shared.get(&to) {
            shared.redirect(&asked.upstream);
            return Ok(*address);
        }
        let listener = listener(asked).await?;
        let address = listener.local_addr()?;
        let (target, callers) = (asked.upstream.clone(), links.callers.clone());
        let shared = Arc::new(SharedListener::new(to, target, callers, self.judge.clone()));
        links.tasks.spawn(shared.clone().serve(listener));
        links.shared.insert(to, (shared, address));
        Ok(address)
    }
}

async fn listener(link: &wire::Link) -> Result<TcpListener, Status> {
    let wire::Link { from, to, port, .. } = link;
    let refuse = |error: &dyn Display| {
        let message = format!("the link {from} -> {to} cannot listen on 127.0.0.1:{port}: {error}");
        status(Code::AlreadyExists, message)
    };
    let port = u16::try_from(*port).map_err(|error| refuse(&error))?;
    let bound = TcpListener::bind(("127.0.0.1", port)).await;
    bound.map_err(|error| refuse(&error))
}

fn end(name: &str) -> Result<NodeId, Status> {
    name.parse()
        .map_err(|error: NameError| status(Code::InvalidArgument, error.to_string()))
}

/// Stands for every caller, as the sender of a link.
const ANY: &str = "*";
