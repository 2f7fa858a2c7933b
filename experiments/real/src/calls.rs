//! The gRPC calls from a run's clients to Tidemark's own nodes. A call runs entirely on the thread that polls it.

use crate::node_addresses::LinkAddresses;
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::http2::{self, LazyConnection};
use tidemark_core::id::NodeId;
use tidemark_core::wire::forward::Call;
use tidemark_core::wire::forward_reply::Result as WireReply;
use tidemark_core::wire::{ChangesReply, GetReply, PutReply, ScanReply, UpdateReply};
use tidemark_replica::request::{Reply, Request};
use tidemark_store::call::refusal;
use tidemark_store::{BoxFuture, Store};
use tonic::Status;
use tonic::codegen::http::HeaderName;
use tonic::codegen::http::uri::{Authority, PathAndQuery};

/// The clients' connections to Tidemark's own nodes.
pub(super) struct NodeClients {
    /// One link for each pair of a client and a node.
    links: BTreeMap<(NodeId, NodeId), Link>,
}

impl NodeClients {
    /// Prepares a connection for each link. A connection is opened when it is first used.
    pub(super) fn on(links: &LinkAddresses) -> anyhow::Result<Self> {
        let links = links.iter().map(|(ends, address)| {
            let link = Link {
                authority: address.parse()?,
                target: address.as_str().into(),
                connection: Arc::new(LazyConnection::new(Duration::MAX)),
            };
            Ok((*ends, link))
        });
        Ok(Self {
            links: links.collect::<anyhow::Result<_>>()?,
        })
    }
}

impl Store for NodeClients {
    fn call(
        &self,
        client: NodeId,
        node: NodeId,
        request: Request,
        k: u64,
        timeout: Duration,
    ) -> Option<BoxFuture<Reply>> {
        let link = self.links.get(&(client, node))?;
        let (path, message, decode): (_, _, ReplyDecoder) = match Call::try_from(request).ok()? {
            Call::Get(get) => ("/tidemark.v1.Kv/Get", framed(&get), |bytes| {
                GetReply::decode(bytes).map(WireReply::Get)
            }),
            Call::Put(put) => ("/tidemark.v1.Kv/Put", framed(&put), decode_put_reply),
            Call::Delete(delete) => ("/tidemark.v1.Kv/Delete", framed(&delete), decode_put_reply),
            Call::Update(update) => ("/tidemark.v1.Kv/Update", framed(&update), |bytes| {
                UpdateReply::decode(bytes).map(WireReply::Update)
            }),
            Call::Scan(scan) => ("/tidemark.v1.Kv/Scan", framed(&scan), |bytes| {
                ScanReply::decode(bytes).map(WireReply::Scan)
            }),
            Call::Changes(changes) => ("/tidemark.v1.Kv/Changes", framed(&changes), |bytes| {
                ChangesReply::decode(bytes).map(WireReply::Changes)
            }),
        };
        let mut head = http2::request(link.authority.clone(), PathAndQuery::from_static(path));
        // Messages on a lane are numbered from 1, so 0 means that the call has no number.
        if k > 0 {
            head.headers_mut().insert(MESSAGE_NUMBER_HEADER, k.into());
        }
        let answer =
            Arc::clone(&link.connection).call(Arc::clone(&link.target), head, message, timeout);
        Some(Box::pin(async move {
            let unreadable = |error: prost::DecodeError| Status::internal(error.to_string());
            let reply = answer
                .await
                .and_then(|bytes| decode(bytes).map(Reply::from).map_err(unreadable));
            reply.unwrap_or_else(|status| Reply::Refused(refusal(&status)))
        }))
    }
}

/// The connection from one client to one node.
struct Link {
    authority: Authority,
    /// The address to dial, as `host:port`.
    target: Arc<str>,
    connection: Arc<LazyConnection>,
}

type ReplyDecoder = fn(Bytes) -> Result<WireReply, prost::DecodeError>;

/// Decodes the reply to a put or a delete. Both have the same type of reply.
fn decode_put_reply(bytes: Bytes) -> Result<WireReply, prost::DecodeError> {
    PutReply::decode(bytes).map(WireReply::Put)
}

/// Encodes a message with the length prefix that gRPC requires.
fn framed(message: &impl Message) -> Bytes {
    let mut bytes = Vec::new();
    http2::frame(message, &mut bytes);
    bytes.into()
}

/// The header that carries `k`, the number of a message on its lane.
const MESSAGE_NUMBER_HEADER: HeaderName = HeaderName::from_static("tidemark-k");
