//! Stores that keep one value per key: what their clients have in common.

use super::{Address, Attached, Soon, Store, prefix};
use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tidemark_node::request::{Answer, AnsweredVersion, Call, Code, Refusal, Reply, Request};
use tidemark_proto::id::{NodeId, OperationId, Role};
use tokio::sync::RwLock;
use tokio::time::timeout;

/// A server of such a store.
pub(crate) trait Server: Send + Sync + 'static {
    /// Reads a value as clients do.
    fn read(&self, key: &[u8]) -> impl Future<Output = Result<Option<Bytes>, Refusal>> + Send;
    /// Reads the value that this server holds itself.
    fn probe(&self, key: &[u8]) -> impl Future<Output = Result<Option<Bytes>, Refusal>> + Send {
        self.read(key)
    }
    /// Writes a value.
    fn write(&self, key: &[u8], value: Bytes) -> impl Future<Output = Result<(), Refusal>> + Send;
    /// Removes a key.
    fn remove(&self, key: &[u8]) -> impl Future<Output = Result<(), Refusal>> + Send;
    /// Removes all keys that were written.
    fn clean(&self, keys: Vec<Bytes>) -> impl Future<Output = Result<(), Refusal>> + Send;
    /// Refuses if measuring would say nothing, because the server has the wrong role: the first one takes the writes, and all
    /// others receive them from it.
    fn check(&self, _is_first: bool) -> impl Future<Output = Result<(), Refusal>> + Send {
        std::future::ready(Ok(()))
    }
}

/// Connections to such servers.
pub(crate) struct Registers<S> {
    /// For each client in turn, one for each node; or one for each node that all clients share.
    servers: Vec<Arc<S>>,
    nodes: usize,
    /// In a store that others use too, keys get a prefix, so that they cannot be theirs.
    prefix: Option<String>,
    written: Arc<Mutex<BTreeSet<Bytes>>>,
    /// Calls in progress hold read locks. Cleaning waits for them, or a late write would bring its key back.
    calls: Arc<RwLock<()>>,
}

impl<S: Server> Registers<S> {
    /// Connects clients to the servers of a run, over the links between them in their order. Other links are ignored.
    pub(crate) fn over(
        links: &BTreeMap<(NodeId, NodeId), String>,
        dial: impl Fn(&str) -> anyhow::Result<S>,
    ) -> anyhow::Result<Arc<dyn Store>> {
        let is_used =
            |ends: &(NodeId, NodeId)| (ends.0.role(), ends.1.role()) == (Role::Client, Role::Node);
        let links = links.iter().filter(|(ends, _)| is_used(ends));
        let nodes: BTreeSet<_> = links.clone().map(|((_, node), _)| *node).collect();
        let servers = links.map(|(_, address)| Ok(Arc::new(dial(address)?)));
        Ok(Arc::new(Self {
            servers: servers.collect::<anyhow::Result<_>>()?,
            nodes: nodes.len(),
            prefix: None,
            written: Arc::default(),
            calls: Arc::default(),
        }))
    }

    /// Connects to the servers at these addresses. Checks that the first one takes writes, and that all others can be read.
    pub(crate) async fn attach(
        addresses: Vec<Address>,
        dial: impl Fn(Address) -> anyhow::Result<S>,
    ) -> anyhow::Result<Arc<dyn Attached>> {
        let places: Vec<_> = addresses.iter().map(Address::place).collect();
        let servers = addresses.into_iter().map(|it| Ok(Arc::new(dial(it)?)));
        let this = Self {
            nodes: places.len(),
            servers: servers.collect::<anyhow::Result<_>>()?,
            prefix: Some(prefix()),
            written: Arc::default(),
            calls: Arc::default(),
        };
        for (number, server) in this.servers.iter().enumerate() {
            let key = this.own(b"test");
            let tried = async {
                server.check(number == 0).await?;
                match number {
                    0 => server.write(&key, Bytes::from_static(b"test")).await,
                    _ => server.read(&key).await.map(drop),
                }
            };
            let tried = timeout(TRIED_WITHIN, tried).await;
            let verb = if number == 0 {
                "written to"
            } else {
                "read from"
            };
            let place = &places[number];
            let cannot = || format!("{place} cannot be {verb}");
            let late = |_| Err(Refusal::new(Code::DeadlineExceeded, "no answer in time"));
            if let Err(refusal) = tried.unwrap_or_else(late) {
                // What cannot be removed expires.
                let _ = this.clean().await;
                return Err(anyhow!("{}", refusal.message)).with_context(cannot);
            }
        }
        Ok(Arc::new(this))
    }

    /// Returns the key with the prefix, if there is one, and then remembers to remove it.
    fn own(&self, key: &[u8]) -> Bytes {
        let Some(prefix) = &self.prefix else {
            return Bytes::copy_from_slice(key);
        };
        let key = Bytes::from([prefix.as_bytes(), key].concat());
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        written.insert(key.clone());
        key
    }
}

impl<S: Server> Store for Registers<S> {
    fn call(
        &self,
        client: NodeId,
        node: NodeId,
        request: Request,
        _: u64,
        within: Duration,
    ) -> Option<Soon<Reply>> {
        let [client, place] = [client, node].map(|id| usize::from(id.number()) - 1);
        if place >= self.nodes {
            return None;
        }
        let place = (client * self.nodes + place) % self.servers.len();
        let server = Arc::clone(&self.servers[place]);
        let in_progress = Arc::clone(&self.calls).try_read_owned().ok()?;
        let key = self.own(&request.key);
        let work = async move {
            let _in_progress = in_progress;
            match request.call {
                Call::Get { .. } => server.read(&key).await.map(|value| found(node, value)),
                Call::Probe => server.probe(&key).await.map(|value| found(node, value)),
                Call::Put { value, .. } => server.write(&key, value).await.map(|()| written(node)),
                Call::Delete { .. } => server.remove(&key).await.map(|()| written(node)),
                Call::Update { .. } | Call::Changes { .. } | Call::Scan(_) | Call::Watch(_) => {
                    let message = "this store takes only gets, puts and deletes";
                    Err(Refusal::new(Code::FailedPrecondition, message))
                }
            }
        };
        Some(Box::pin(async move {
            let done = timeout(within, work).await;
            let late = |_| Err(Refusal::new(Code::DeadlineExceeded, "no answer in time"));
            done.unwrap_or_else(late).unwrap_or_else(Reply::Refused)
        }))
    }
}

impl<S: Server> Attached for Registers<S> {
    fn clean(&self) -> Soon<anyhow::Result<()>> {
        let (first, written) = (Arc::clone(&self.servers[0]), Arc::clone(&self.written));
        let calls = Arc::clone(&self.calls);
        Box::pin(async move {
            let _none_in_progress = calls.write().await;
            let keys = std::mem::take(&mut *written.lock().unwrap_or_else(PoisonError::into_inner));
            let cleaned = timeout(CLEANED_WITHIN, first.clean(keys.into_iter().collect())).await;
            let cleaned = cleaned.context("no answer in time")?;
            cleaned.map_err(|refusal| anyhow!("{}", refusal.message))
        })
    }
}

/// The reply to a read that found this value.
pub(crate) fn found(node: NodeId, value: Option<Bytes>) -> Reply {
    let version = |value| AnsweredVersion {
        value,
        operation: OperationId::NONE,
        clock: Vec::new(),
    };
    Reply::Got(answer(node, value.map(version).into_iter().collect()))
}

/// The reply to a write.
pub(crate) fn written(node: NodeId) -> Reply {
    Reply::Written(answer(node, Vec::new()))
}

fn answer(node: NodeId, versions: Vec<AnsweredVersion>) -> Answer {
    Answer {
        versions,
        lapsed: Vec::new(),
        answered: vec![node],
        coordinator: Some(node),
        ..Answer::default()
    }
}

const TRIED_WITHIN: Duration = Duration::from_secs(5);
const CLEANED_WITHIN: Duration = Duration::from_secs(30);
