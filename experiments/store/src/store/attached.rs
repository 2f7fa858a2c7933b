//! Servers that others use too. A measurement checks all of them before it writes, holds few connections, and removes what it wrote.

use super::register::{Server, late, serve};
use super::{Address, Attached, Soon, Store, prefix};
use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tidemark_node::request::{Code, Refusal, Reply, Request};
use tidemark_proto::id::NodeId;
use tokio::sync::{RwLock, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Connects to the servers at these addresses. Checks that the first one takes writes, and that all others can be read.
pub async fn attach<S: Server>(
    addresses: Vec<Address>,
    dial: impl Fn(Address) -> anyhow::Result<S>,
) -> anyhow::Result<Arc<dyn Attached>> {
    let shared = |address: Address| {
        let most = match S::MULTIPLEXES {
            true => Semaphore::MAX_PERMITS,
            false => address.connections().get().into(),
        };
        Ok(Shared {
            connections: Arc::new(Semaphore::new(most)),
            server: Arc::new(dial(address.clone())?),
            address,
        })
    };
    let servers = Servers {
        all: addresses
            .into_iter()
            .map(shared)
            .collect::<anyhow::Result<_>>()?,
        prefix: prefix(),
        written: Arc::default(),
        calls: Arc::default(),
        ended: CancellationToken::new(),
    };
    let key = servers.own(b"test");
    for (number, shared) in servers.all.iter().enumerate() {
        let checked = tried(shared.server.check(number == 0, &key), late()).await;
        checked.with_context(|| servers.cannot(number))?;
    }
    if let Err(error) = servers.prepare(&key).await {
        // The first error says more. What cannot be removed expires, except for a table.
        let _ = servers.clean().await;
        return Err(error);
    }
    Ok(Arc::new(servers))
}

struct Servers<S> {
    all: Vec<Shared<S>>,
    /// Keys get a prefix, so that they cannot be those of others.
    prefix: String,
    written: Arc<Mutex<BTreeSet<Bytes>>>,
    /// Calls in progress hold read locks. Cleaning waits for them, or a late write would bring its key back.
    calls: Arc<RwLock<()>>,
    /// Gives up the calls that are still unanswered when the measurement is over.
    ended: CancellationToken,
}

struct Shared<S> {
    address: Address,
    server: Arc<S>,
    /// A call holds a permit until the server has answered, even after its timeout. A stalled server may keep a closed connection's
    /// seat, so replacing that connection would take more and more of them.
    connections: Arc<Semaphore>,
}

impl<S: Server> Servers<S> {
    /// Makes the first write, and waits until the other servers can be read.
    async fn prepare(&self, key: &[u8]) -> anyhow::Result<()> {
        let first = &self.all[0].server;
        let write = async {
            first.prepare().await?;
            first.write(key, Bytes::from_static(b"test")).await
        };
        tried(write, late()).await.with_context(|| self.cannot(0))?;
        for (number, Shared { server, .. }) in self.all.iter().enumerate().skip(1) {
            let arrives = async {
                while !server.is_prepared().await? {
                    sleep(LOOK_EVERY).await;
                }
                server.read(key).await.map(drop)
            };
            let missing = Refusal::new(Code::DeadlineExceeded, NOT_REPLICATED);
            tried(arrives, missing)
                .await
                .with_context(|| self.cannot(number))?;
        }
        Ok(())
    }

    fn cannot(&self, number: usize) -> String {
        let verb = if number == 0 {
            "written to"
        } else {
            "read from"
        };
        format!("{} cannot be {verb}", self.all[number].address.place())
    }

    /// Returns the key with the prefix, and remembers to remove it.
    fn own(&self, key: &[u8]) -> Bytes {
        let key = Bytes::from([self.prefix.as_bytes(), key].concat());
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        written.insert(key.clone());
        key
    }
}

impl<S: Server> Store for Servers<S> {
    fn call(
        &self,
        _: NodeId,
        node: NodeId,
        request: Request,
        _: u64,
        within: Duration,
    ) -> Option<Soon<Reply>> {
        let shared = self.all.get(usize::from(node.number()).checked_sub(1)?)?;
        let (server, connections) = (Arc::clone(&shared.server), Arc::clone(&shared.connections));
        let in_progress = Arc::clone(&self.calls).try_read_owned().ok()?;
        let (key, most) = (self.own(&request.key), shared.address.connections());
        let work = self.ended.clone().run_until_cancelled_owned(async move {
            let _in_progress = in_progress;
            let Ok(_permit) = timeout(within / 2, connections.acquire()).await else {
                let busy = format!(
                    "all {most} connections were busy; if the server was not stalled, lower --rate or raise --connections"
                );
                return Reply::Refused(Refusal::new(Code::ResourceExhausted, busy));
            };
            serve(&*server, node, &key, request.call).await
        });
        Some(Box::pin(async move {
            match timeout(within, tokio::spawn(work)).await {
                Ok(Ok(Some(reply))) => reply,
                Ok(Ok(None) | Err(_)) | Err(_) => Reply::Refused(late()),
            }
        }))
    }
}

impl<S: Server> Attached for Servers<S> {
    fn clean(&self) -> Soon<anyhow::Result<()>> {
        let (first, written) = (Arc::clone(&self.all[0].server), Arc::clone(&self.written));
        let (calls, ended) = (Arc::clone(&self.calls), self.ended.clone());
        Box::pin(async move {
            if timeout(TRIED_WITHIN, calls.write()).await.is_err() {
                ended.cancel();
            }
            let _none_in_progress = calls.write().await;
            let keys = std::mem::take(&mut *written.lock().unwrap_or_else(PoisonError::into_inner));
            let cleaned = timeout(CLEANED_WITHIN, first.clean(keys.into_iter().collect())).await;
            cleaned.unwrap_or_else(|_| Err(late())).map_err(said)
        })
    }
}

/// Runs a step before the measurement. `overdue` is the error if it takes too long.
async fn tried(
    step: impl Future<Output = Result<(), Refusal>>,
    overdue: Refusal,
) -> anyhow::Result<()> {
    timeout(TRIED_WITHIN, step)
        .await
        .unwrap_or(Err(overdue))
        .map_err(said)
}

fn said(refusal: Refusal) -> anyhow::Error {
    anyhow!("{}", refusal.message)
}

const NOT_REPLICATED: &str = "the first write did not arrive within 5 s; its replication is stopped or far behind, or it follows another primary";
const TRIED_WITHIN: Duration = Duration::from_secs(5);
const CLEANED_WITHIN: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(50);
