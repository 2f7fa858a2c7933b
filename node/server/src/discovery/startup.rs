//! How a node finds its cluster when it starts: in its data folder, by asking its introducer, or by founding one.

use super::book::{AddressBook, ClusterOrigin, Location, PeersFile, SharedSettings};
use super::{Discovery, PERIOD, exchange};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tidemark_core::id::{NodeId, Role};
use tidemark_core::wire::ExchangeRequest;
use tidemark_replica::config::Config;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tonic::Code;

/// What a node is told about itself and its cluster.
pub struct DiscoveryOptions<'a> {
    /// The node.
    pub id: NodeId,
    /// Its life.
    pub life: u32,
    /// Where it listens.
    pub address: SocketAddr,
    /// The addresses of the plan's other nodes, unless there is an introducer.
    pub peers: &'a BTreeMap<NodeId, SocketAddr>,
    /// The address of any node of the cluster. Its own address founds one.
    pub introducer: Option<SocketAddr>,
    /// Its data folder.
    pub data: Option<&'a Path>,
}

/// Why a node cannot be part of its cluster.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The plan allows no further nodes.
    #[error("{0}; give every node of the plan with --peer")]
    Closed(String),
    /// The introducer does not answer.
    #[error("no node answered at {0} within {s} s; the first node of a cluster gives --join its own address", s = WAITS.as_secs())]
    Silent(SocketAddr),
    /// The introducer refuses.
    #[error("the node at {0} lets no other join: {1}")]
    Refused(SocketAddr, String),
    /// The plan is not the cluster's.
    #[error("{0} is {1} in this node's plan, but {2} in its cluster; give all nodes the same plan")]
    OtherPlan(String, String, String),
    /// Two processes have one name.
    #[error("another process is {0} at {1}; choose another --id")]
    NameTaken(NodeId, SocketAddr),
    /// A process that may have this name still listens.
    #[error(
        "{0} was last seen at {1}, where a process still listens but does not answer; it may be paused, so end or resume it, or choose \
         another --id"
    )]
    NameInDoubt(NodeId, SocketAddr),
    /// The introducer is not of the cluster that the data folder is from.
    #[error(
        "--join is {0}, but the node there is not of the cluster that --data belongs to; to join it, give --data an empty folder, and to \
         return to the folder's cluster, give --join the address of one of its nodes"
    )]
    OtherCluster(SocketAddr),
    /// The node is told to found a cluster, but its data folder is from one that other nodes founded.
    #[error(
        "--join is this node's own address, which founds a cluster, but --data belongs to one that {0} founded; to found a new one, give \
         --data an empty folder, and to return to the folder's cluster, give --join the address of one of its nodes"
    )]
    NotTheFounder(NodeId),
    /// The cluster is at its limit.
    #[error("a cluster has at most {0} nodes")]
    TooMany(usize),
    /// The file of addresses cannot be read or written.
    #[error("{path}: {1}", path = .0.display())]
    File(PathBuf, std::io::Error),
}

impl Discovery {
    /// Finds a node's cluster, and writes its nodes into `config`.
    ///
    /// # Errors
    /// The cluster cannot be found, or this node does not fit into it.
    pub async fn start(
        config: &mut Config,
        options: DiscoveryOptions<'_>,
    ) -> Result<Self, DiscoveryError> {
        let DiscoveryOptions {
            id,
            life,
            address,
            introducer,
            ..
        } = options;
        let obstacle = obstacle(config);
        let file = options.data.map(|data| data.join(PeersFile::NAME));
        let stored = match &file {
            Some(file) => {
                PeersFile::read(file).map_err(|it| DiscoveryError::File(file.clone(), it))?
            }
            None => None,
        };
        let listed = options.peers.keys().copied().chain([id]);
        let listed = listed.filter(|_| introducer.is_none()).collect();
        let knows_cluster = stored.is_some();
        let known = match (introducer, stored, &obstacle) {
            (Some(_), _, Some(obstacle)) => return Err(DiscoveryError::Closed(obstacle.clone())),
            (_, Some(stored), _) => {
                check_plan(config, &stored.settings)?;
                let origin = &stored.settings.origin;
                match introducer {
                    Some(other) if other != address => check_introducer(other, origin).await?,
                    Some(_) => check_founder(id, origin)?,
                    None => {}
                }
                Some((stored.settings.origin, stored.addresses))
            }
            (Some(introducer), None, _) if introducer != address => {
                Some(ask(introducer, config).await?)
            }
            (Some(_), None, _) => {
                (config.nodes, config.gateways) = (vec![id], Vec::new());
                None
            }
            (None, None, _) => None,
        };
        let (mut settings, mut book) = (
            SharedSettings::of(config, introducer),
            AddressBook::default(),
        );
        if let Some(known) = known {
            (settings.origin, book) = known;
            config.nodes.clone_from(&settings.origin.nodes);
            config.gateways.clone_from(&settings.origin.gateways);
        }
        if let Some(old) = book.0.get(&id).filter(|old| old.address != address) {
            let asked = exchange(old.address, ExchangeRequest::default());
            match timeout(SILENCE, asked).await {
                Ok(Ok(reply)) if reply.node == id.to_string() => {
                    return Err(DiscoveryError::NameTaken(id, old.address));
                }
                // The port of a dead process refuses connections at once, whereas that of a paused one accepts them. A node with its own
                // data folder has a right to its name, and another program may have its old port by now.
                Err(_) if !knows_cluster => {
                    return Err(DiscoveryError::NameInDoubt(id, old.address));
                }
                Ok(_) | Err(_) => {}
            }
        }
        let given = options.peers.iter();
        let given = given.map(|(node, &address)| (*node, Location { life: 0, address }));
        book = book.merge(&AddressBook(given.collect()));
        // An earlier start may have had the same life, or a greater one.
        let life = life.max(book.0.get(&id).map_or(0, |old| old.life.saturating_add(1)));
        let own = Location { life, address };
        book.0.insert(id, own);
        let is_spare = |node: &NodeId| node.role() == Role::Node && !config.nodes.contains(node);
        config.spares = book.0.keys().copied().filter(is_spare).collect();
        let discovery = Self {
            id,
            own,
            settings,
            book: watch::Sender::new(book.clone()),
            listed,
            introducer,
            file,
            obstacle,
        };
        discovery.store(&book).map(|()| discovery)
    }
}

/// Asks the introducer for its cluster, and checks that `config` fits it. The introducer may be starting too.
async fn ask(
    introducer: SocketAddr,
    config: &Config,
) -> Result<(ClusterOrigin, AddressBook), DiscoveryError> {
    let refused = |reason| DiscoveryError::Refused(introducer, reason);
    let asking = async {
        loop {
            match exchange(introducer, ExchangeRequest::default()).await {
                Ok(reply) => return Ok(reply),
                Err(status) if status.code() == Code::FailedPrecondition => {
                    return Err(refused(status.message().to_owned()));
                }
                Err(status) if status.code() == Code::Unimplemented => {
                    return Err(refused(
                        "it is no node, or one of an older version".to_owned(),
                    ));
                }
                Err(_) => sleep(PERIOD / 5).await,
            }
        }
    };
    let reply = timeout(WAITS, asking).await;
    let reply = reply.map_err(|_| DiscoveryError::Silent(introducer))??;
    let theirs = serde_json::from_str(&reply.settings).map_err(|it| refused(it.to_string()))?;
    check_plan(config, &theirs)?;
    let addresses = AddressBook::read(&reply.addresses).map_err(refused)?;
    Ok((theirs.origin, addresses))
}

/// Refuses an introducer that answers for another cluster than the stored one. It need not answer, because the peers are known.
pub(super) async fn check_introducer(
    introducer: SocketAddr,
    origin: &ClusterOrigin,
) -> Result<(), DiscoveryError> {
    let is_other = match exchange(introducer, ExchangeRequest::default()).await {
        Ok(reply) => serde_json::from_str::<SharedSettings>(&reply.settings)
            .is_ok_and(|theirs| theirs.origin.id != origin.id),
        // Every node of this node's cluster answers an empty request.
        Err(status) => matches!(
            status.code(),
            Code::FailedPrecondition | Code::Unimplemented
        ),
    };
    if is_other {
        return Err(DiscoveryError::OtherCluster(introducer));
    }
    Ok(())
}

/// Refuses to found a cluster with a data folder from a cluster that this node only joined.
fn check_founder(id: NodeId, origin: &ClusterOrigin) -> Result<(), DiscoveryError> {
    match origin.nodes.first() {
        Some(founder) if !origin.nodes.contains(&id) => {
            Err(DiscoveryError::NotTheFounder(*founder))
        }
        Some(_) | None => Ok(()),
    }
}

/// Refuses a configuration that differs from the cluster's.
fn check_plan(config: &Config, cluster: &SharedSettings) -> Result<(), DiscoveryError> {
    let differences = SharedSettings::of(config, None).differences(cluster);
    let Some((key, here, there)) = differences.into_iter().next() else {
        return Ok(());
    };
    let [here, there] = [here, there].map(|it| match it.is_null() {
        true => "not set".to_owned(),
        false => it.to_string(),
    });
    Err(DiscoveryError::OtherPlan(key, here, there))
}

/// Why a configuration has no place for a node that it does not list.
fn obstacle(config: &Config) -> Option<String> {
    let replication = &config.replication;
    if replication.is_protocol() || replication.stream().is_some() {
        return Some(format!("the members of {} are fixed", replication.kind));
    }
    let is_by_site = replication.options.get("n").is_some_and(|n| n.is_object());
    is_by_site.then(|| "the plan places replicas by site, and a new node has none".to_owned())
}

/// How long a node waits for its introducer.
const WAITS: Duration = Duration::from_secs(15);
/// After how long a port counts as silent. It is shorter than the timeout of a call, which would look like any other error.
const SILENCE: Duration = Duration::from_millis(1_500);
