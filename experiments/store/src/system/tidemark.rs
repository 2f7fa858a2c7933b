//! Tidemark's own nodes, and any other program that serves the gRPC service `Kv`.

use super::Build;
use crate::call::call;
use crate::store::scheme::System;
use crate::store::{Address, Attached, Soon, Store, prefix};
use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tidemark_node::request::{Call, ReadNeeds, Reply, Request, WriteNeeds};
use tidemark_proto::id::{NodeId, OperationId};
use tidemark_proto::registry::{Entry, resolve, schema};
use tidemark_proto::wire::feed_client::FeedClient;
use tidemark_proto::wire::forward::Call as WireCall;
use tidemark_proto::wire::kv_client::KvClient;
use tokio::task::JoinSet;
use tonic::transport::{Channel, Endpoint};

#[doc(hidden)]
pub const SYSTEM: System = System {
    scheme: "grpc",
    port: 7001,
    about: "Tidemark's own nodes, and any server that implements tidemark.v1.Kv",
    has_databases: false,
    one_value: false,
    client: "grpcurl -plaintext 127.0.0.1:{port} list",
    connect: |links| Ok(Arc::new(Links::to(links)?)),
    attach: |addresses, _| Box::pin(Nodes::attach(addresses)),
};

/// Tidemark's own nodes have no options here: a plan's other tables describe them.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NoOptions {}

#[doc(hidden)]
pub const ENTRY: Entry<Build> = Entry {
    name: "tidemark",
    about: "Tidemark's own nodes, as the other tables of the plan describe them",
    promises: &[],
    resolve: resolve::<NoOptions>,
    schema: schema::<NoOptions>,
    build: |_| Ok(None),
};

/// The links between the clients and the nodes of a run.
pub struct Links(BTreeMap<(NodeId, NodeId), KvClient<Channel>>);

impl Links {
    /// Connects when a link is first needed. The map has the address to dial for each link.
    #[doc(hidden)]
    pub fn to(addresses: &BTreeMap<(NodeId, NodeId), String>) -> anyhow::Result<Self> {
        let links = addresses.iter();
        let links = links.map(|(ends, address)| Ok((*ends, kv(address)?)));
        links.collect::<anyhow::Result<_>>().map(Self)
    }
}

impl Store for Links {
    fn call(
        &self,
        client: NodeId,
        node: NodeId,
        request: Request,
        k: u64,
        timeout: Duration,
    ) -> Option<Soon<Reply>> {
        let link = self.0.get(&(client, node))?.clone();
        send(link, request, (k > 0).then_some(k), timeout)
    }
}

/// Nodes that were running before. Keys get a prefix, so that they cannot be those of others.
struct Nodes {
    nodes: Vec<KvClient<Channel>>,
    prefix: String,
    written: Mutex<BTreeSet<Bytes>>,
}

impl Nodes {
    async fn attach(addresses: Vec<Address>) -> anyhow::Result<Arc<dyn Attached>> {
        let nodes = addresses.iter().map(|address| {
            let endpoint = endpoint(&address.place())?;
            Ok(client(address.channel(endpoint)))
        });
        let this = Self {
            nodes: nodes.collect::<anyhow::Result<_>>()?,
            prefix: prefix(),
            written: Mutex::default(),
        };
        for (number, address) in (1..).zip(&addresses) {
            let needs = ReadNeeds::default();
            let request = asking(Bytes::from_static(b"test"), Call::Get { needs });
            let reply = this.call(NodeId::client(1), NodeId::node(number), request, 1, TRIED);
            let reply = reply.context("the read cannot be sent")?.await;
            if let Reply::Refused(refusal) = reply {
                let refusal = anyhow!("{}", refusal.message);
                return Err(refusal.context(format!("{} cannot be read from", address.place())));
            }
        }
        Ok(Arc::new(this))
    }
}

impl Store for Nodes {
    fn call(
        &self,
        _: NodeId,
        node: NodeId,
        mut request: Request,
        _: u64,
        timeout: Duration,
    ) -> Option<Soon<Reply>> {
        let place = usize::from(node.number()).checked_sub(1)?;
        let node = self.nodes.get(place)?.clone();
        request.key = [self.prefix.as_bytes(), &request.key].concat().into();
        // The cluster's own quorums are measured.
        if let Call::Put { needs, .. } | Call::Delete { needs, .. } = &mut request.call {
            *needs = WriteNeeds::default();
            let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
            written.insert(request.key.clone());
        }
        send(node, request, None, timeout)
    }
}

impl Attached for Nodes {
    fn clean(&self) -> Soon<anyhow::Result<()>> {
        let written = &mut *self.written.lock().unwrap_or_else(PoisonError::into_inner);
        let (first, written) = (self.nodes[0].clone(), std::mem::take(written));
        Box::pin(async move {
            let written: Vec<_> = written.into_iter().collect();
            for keys in written.chunks(KEYS_AT_ONCE) {
                let mut deletes = JoinSet::new();
                for key in keys {
                    let delete = Call::Delete {
                        context: None,
                        read_quorum: None,
                        needs: WriteNeeds::default(),
                    };
                    let reply = send(first.clone(), asking(key.clone(), delete), None, TRIED);
                    deletes.spawn(reply.context("the delete cannot be sent")?);
                }
                for reply in deletes.join_all().await {
                    if let Reply::Refused(refusal) = reply {
                        return Err(anyhow!("{}", refusal.message));
                    }
                }
            }
            Ok(())
        })
    }
}

fn asking(key: Bytes, call: Call) -> Request {
    Request {
        operation: OperationId::NONE,
        key,
        timeout: None,
        may_repeat: false,
        call,
    }
}

fn send(
    node: KvClient<Channel>,
    request: Request,
    k: Option<u64>,
    timeout: Duration,
) -> Option<Soon<Reply>> {
    let asked = WireCall::try_from(request).ok()?;
    Some(Box::pin(call(node, asked, k, timeout)))
}

/// A client of a node, which connects when it is first needed.
pub fn kv(address: &str) -> anyhow::Result<KvClient<Channel>> {
    Ok(client(endpoint(address)?.connect_lazy()))
}

/// Like [`kv`], for watches and subscriptions.
pub fn feed(address: &str) -> anyhow::Result<FeedClient<Channel>> {
    Ok(FeedClient::new(endpoint(address)?.connect_lazy()).max_decoding_message_size(ANSWER_BYTES))
}

fn endpoint(address: &str) -> anyhow::Result<Endpoint> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    let endpoint = endpoint.initial_stream_window_size(WINDOW);
    Ok(endpoint.initial_connection_window_size(WINDOW))
}

fn client(channel: Channel) -> KvClient<Channel> {
    KvClient::new(channel).max_decoding_message_size(ANSWER_BYTES)
}

/// Enough for all siblings of a key.
const ANSWER_BYTES: usize = 1 << 30;
const KEYS_AT_ONCE: usize = 64;
const TRIED: Duration = Duration::from_secs(5);
const WINDOW: u32 = 4 << 20;
