//! How nodes that are started by hand find each other. A new node asks any member, its *introducer*, for the addresses of all. From
//! then on, nodes exchange their addresses by gossip, and the new one asks the registrar to let it join.
//!
//! Reference: Cassandra's seeds, where a node that is its own seed founds the cluster; dht-node's introducer and `JOINREQ`.

mod book;
mod startup;

pub(crate) use book::AddressBook;
pub use startup::{DiscoveryError, DiscoveryOptions};

use book::{Location, PeersFile, SharedSettings};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::status::status;
use tidemark_core::wire::discovery_client::DiscoveryClient;
use tidemark_core::wire::discovery_server;
use tidemark_core::wire::membership_client::MembershipClient;
use tidemark_core::wire::{ExchangeReply, ExchangeRequest, JoinRequest, RollReply, RollRequest};
use tidemark_replica::partitioner::MembershipChange;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

/// The addresses that one node knows.
pub struct Discovery {
    id: NodeId,
    own: Location,
    settings: SharedSettings,
    book: watch::Sender<AddressBook>,
    /// The nodes that the plan lists, if this node was given all their addresses. While there are no others, it exchanges nothing.
    listed: BTreeSet<NodeId>,
    introducer: Option<SocketAddr>,
    file: Option<PathBuf>,
    /// Why no node can join this cluster.
    obstacle: Option<String>,
}

impl Discovery {
    /// Exchanges addresses with the peers: with all that may lack some, and else with one after another. Ends if another process has
    /// taken this node's name. `warn` is told once if the introducer turns out to belong to another cluster.
    pub async fn gossip(&self, warn: impl FnOnce(DiscoveryError)) -> DiscoveryError {
        let mut warn = Some(warn);
        let mut informed: BTreeMap<SocketAddr, AddressBook> = BTreeMap::new();
        for round in (0..usize::MAX).cycle() {
            let book = self.book.borrow().clone();
            let address = book.0[&self.id].address;
            if address != self.own.address {
                return DiscoveryError::NameTaken(self.id, address);
            }
            let peers = book.0.values().map(|it| it.address).chain(self.introducer);
            let peers: BTreeSet<_> = peers.filter(|it| *it != address).collect();
            let mut calls = JoinSet::new();
            for (index, &peer) in peers.iter().enumerate() {
                let is_due = informed.get(&peer) != Some(&book) || index == round % peers.len();
                if is_due && self.has_unlisted(&book) {
                    let request = ExchangeRequest {
                        addresses: book.to_wire(),
                        cluster: self.settings.origin.id,
                    };
                    informed.remove(&peer);
                    calls.spawn(async move { (peer, exchange(peer, request).await) });
                }
            }
            while let Some(Ok((peer, reply))) = calls.join_next().await {
                // The introducer may have started after this node, which could then not check it.
                if reply.is_err()
                    && Some(peer) == self.introducer
                    && warn.is_some()
                    && let Err(error) = startup::check_introducer(peer, &self.settings.origin).await
                    && let Some(warn) = warn.take()
                {
                    warn(error);
                }
                if let Ok(Ok(theirs)) = reply.map(|it| AddressBook::read(&it.addresses))
                    && self.learn(&theirs).is_ok()
                {
                    informed.insert(peer, theirs);
                }
            }
            sleep(PERIOD).await;
        }
        unreachable!("the rounds repeat")
    }

    /// Asks the registrar to let this node join, until it is a member. Returns the members, or `None` if an operator has cancelled the
    /// join. `waits` is told each new reason for a delay.
    pub async fn join(&self, mut waits: impl FnMut(&str)) -> Option<Vec<String>> {
        let (mut last, mut tries) = (String::new(), 0_u32);
        let mut begun_at = None;
        loop {
            match self.ask_to_join(&mut begun_at).await {
                Ok(members) => return members,
                Err(reason) if tries >= SILENT_TRIES && reason != last => {
                    waits(&reason);
                    last = reason;
                }
                Err(_) => tries = tries.saturating_add(1),
            }
            sleep(PERIOD / 5).await;
        }
    }

    /// Returns what [`Self::join`] does if the join has ended, and else why it has not. `begun_at` keeps the number of a configuration in
    /// which the join was under way.
    async fn ask_to_join(&self, begun_at: &mut Option<u64>) -> Result<Option<Vec<String>>, String> {
        let node = self.id.to_string();
        let nodes: Vec<_> = self.book.borrow().0.keys().copied().collect();
        let mut rolls = Vec::new();
        for node in nodes {
            rolls.extend(self.roll(node).await);
        }
        // This node's own list may be out of date.
        let newest = rolls.into_iter().max_by_key(|roll| roll.number);
        let newest = newest.ok_or("no node answers")?;
        let own = self
            .roll(self.id)
            .await
            .filter(|own| own.number >= newest.number);
        if newest.members.contains(&node) {
            let behind = "it has not heard of the latest change".to_owned();
            return own.map(|own| Some(own.members)).ok_or(behind);
        }
        let own_join = MembershipChange::Join(self.id).to_string();
        if newest.change == own_join {
            begun_at.get_or_insert(newest.number);
        }
        let is_cancelled = |roll: &RollReply| {
            roll.cancelled.contains(&own_join) && begun_at.is_some_and(|at| at <= roll.number)
        };
        if is_cancelled(&newest) {
            return Ok(None);
        }
        let registrar = newest.registrar.parse().map_err(|_| "no member is up")?;
        let advice = self.advice(&newest);
        let silent = || format!("{registrar}, which manages membership, does not answer; {advice}");
        let roll = self.roll(registrar).await.ok_or_else(silent)?;
        if is_cancelled(&roll) {
            return Ok(None);
        }
        if !roll.blocked_by.is_empty() {
            let (change, blockers) = (roll.change, roll.blocked_by.join(", "));
            return Err(format!(
                "the change {change} is blocked by {blockers}; {advice}"
            ));
        }
        if !roll.change.is_empty() {
            return Err(format!("the change {} is under way", roll.change));
        }
        let mut members = self.members_of(registrar).await.map_err(|_| silent())?;
        let without = Vec::new();
        match members.join(JoinRequest { node, without }).await {
            Ok(begun) => {
                *begun_at = Some(begun.get_ref().number);
                Err("its change has begun".to_owned())
            }
            Err(refusal) => Err(format!("{}; {advice}", refusal.message())),
        }
    }

    /// The command with which an operator gets this node past a member that is gone for good.
    fn advice(&self, roll: &RollReply) -> String {
        let (id, address) = (self.id, self.own.address);
        if roll.change.is_empty() {
            format!(
                "to join without a member, run `tidemark cluster join {id} --without NODE --address {address}`"
            )
        } else {
            format!("`tidemark cluster status --address {address}` shows the ways out")
        }
    }

    async fn roll(&self, node: NodeId) -> Option<RollReply> {
        let reply = self.members_of(node).await.ok()?.roll(RollRequest {}).await;
        reply.ok().map(Response::into_inner)
    }

    async fn members_of(&self, node: NodeId) -> Result<MembershipClient<Channel>, Status> {
        let location = self.book.borrow().0.get(&node).copied();
        let location = location.ok_or_else(|| Status::not_found("its address is unknown"))?;
        connect(location.address).await.map(MembershipClient::new)
    }

    pub(crate) fn addresses(&self) -> watch::Receiver<AddressBook> {
        self.book.subscribe()
    }

    fn has_unlisted(&self, book: &AddressBook) -> bool {
        book.0.keys().any(|node| !self.listed.contains(node))
    }

    /// Adds addresses. They are stored before they are used, since a node cannot start with a member that it does not know.
    fn learn(&self, theirs: &AddressBook) -> Result<(), DiscoveryError> {
        let mut stored = Ok(());
        self.book.send_if_modified(|book| {
            let both = book.clone().merge(theirs);
            let is_new = both != *book;
            if is_new {
                stored = self.store(&both).map(|()| *book = both);
            }
            is_new && stored.is_ok()
        });
        stored
    }

    fn store(&self, book: &AddressBook) -> Result<(), DiscoveryError> {
        if book.0.len() > MOST_NODES {
            return Err(DiscoveryError::TooMany(MOST_NODES));
        }
        let Some(file) = self.file.as_ref().filter(|_| self.has_unlisted(book)) else {
            return Ok(());
        };
        let written = PeersFile::write(file, &self.settings, book);
        written.map_err(|error| DiscoveryError::File(file.clone(), error))
    }
}

/// Answers the exchanges of peers. `None` on a node whose addresses its parent process keeps.
pub(crate) struct DiscoveryService(pub(crate) Option<Arc<Discovery>>);

#[tonic::async_trait]
impl discovery_server::Discovery for DiscoveryService {
    async fn exchange(
        &self,
        request: Request<ExchangeRequest>,
    ) -> Result<Response<ExchangeReply>, Status> {
        let refuse = |reason: &str| status(Code::FailedPrecondition, reason.to_owned());
        let (node, request) = (
            self.0.as_ref().ok_or_else(|| refuse(SUPERVISED))?,
            request.get_ref(),
        );
        if let Some(obstacle) = &node.obstacle {
            return Err(refuse(obstacle));
        }
        if !request.addresses.is_empty() && request.cluster != node.settings.origin.id {
            return Err(refuse("the sender belongs to another cluster"));
        }
        let theirs = AddressBook::read(&request.addresses);
        let theirs = theirs.map_err(|reason| status(Code::InvalidArgument, reason))?;
        let learned = node.learn(&theirs);
        learned.map_err(|error| status(Code::ResourceExhausted, error.to_string()))?;
        Ok(Response::new(ExchangeReply {
            addresses: node.book.borrow().to_wire(),
            node: node.id.to_string(),
            settings: node.settings.to_json(),
        }))
    }
}

async fn exchange(peer: SocketAddr, request: ExchangeRequest) -> Result<ExchangeReply, Status> {
    let reply = DiscoveryClient::new(connect(peer).await?)
        .exchange(request)
        .await;
    reply.map(Response::into_inner)
}

async fn connect(peer: SocketAddr) -> Result<Channel, Status> {
    let endpoint = Endpoint::from_shared(format!("http://{peer}")).expect("it is an address");
    let endpoint = endpoint.connect_timeout(PATIENCE).timeout(PATIENCE);
    let channel = endpoint.connect().await;
    channel.map_err(|_| Status::unavailable("nothing listens there"))
}

/// The time between two rounds of gossip.
const PERIOD: Duration = Duration::from_millis(500);
/// How long a peer may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);
/// How often a node asks to join before it says why it waits.
const SILENT_TRIES: u32 = 30;
/// With their addresses, this many nodes fit into one request.
const MOST_NODES: usize = 256;
const SUPERVISED: &str = "it was not started with `tidemark node`; to add a node to a cluster of `cluster up`, use `tidemark cluster join`";
