//! The calls of a run's clients to Tidemark's own nodes. They run on the thread that polls them, and on no other.

use super::cluster::Links;
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;
use tidemark_node::request::{Reply, Request, Terms};
use tidemark_proto::http2::{self, Line};
use tidemark_proto::id::NodeId;
use tidemark_proto::wire::forward::Call;
use tidemark_proto::wire::{ChangesReply, GetReply, PutReply, ScanReply, UpdateReply};
use tidemark_store::call::refusal;
use tidemark_store::store::{Soon, Store};
use tonic::Status;
use tonic::codegen::http::HeaderName;
use tonic::codegen::http::uri::{Authority, PathAndQuery};

/// A connection for each link from a client to a node.
pub(super) struct Calls(BTreeMap<(NodeId, NodeId), Link>);

impl Calls {
    /// Connects when a link is first needed.
    pub(super) fn on(links: &Links) -> anyhow::Result<Self> {
        let links = links.iter().map(|(ends, address)| {
            let link = Link {
                name: address.parse()?,
                target: address.as_str().into(),
                line: Arc::new(Line::new(Duration::MAX)),
            };
            Ok((*ends, link))
        });
        links.collect::<anyhow::Result<_>>().map(Self)
    }
}

impl Store for Calls {
    fn call(
        &self,
        client: NodeId,
        node: NodeId,
        request: Request,
        k: u64,
        timeout: Duration,
    ) -> Option<Soon<Reply>> {
        let reply = self.call_on_terms((client, node), (request, Terms::default()), k, timeout)?;
        Some(Box::pin(async { reply.await.0 }))
    }

    fn call_on_terms(
        &self,
        (client, node): (NodeId, NodeId),
        (request, terms): (Request, Terms),
        k: u64,
        timeout: Duration,
    ) -> Option<Soon<(Reply, Bytes)>> {
        let link = self.0.get(&(client, node))?;
        let (path, message, read): (_, _, Read) = match terms.call(request).ok()? {
            Call::Get(get) => ("/tidemark.v1.Kv/Get", framed(&get), |bytes| {
                let mut got = GetReply::decode(bytes)?;
                let token = take(&mut got.session);
                Ok((Reply::Got(got.into()), token))
            }),
            Call::Put(put) => ("/tidemark.v1.Kv/Put", framed(&put), written),
            Call::Delete(delete) => ("/tidemark.v1.Kv/Delete", framed(&delete), written),
            Call::Update(update) => ("/tidemark.v1.Kv/Update", framed(&update), |bytes| {
                let mut updated = UpdateReply::decode(bytes)?;
                let token = take(&mut updated.write.get_or_insert_default().session);
                Ok((Reply::Updated(Box::new(updated.into())), token))
            }),
            Call::Scan(scan) => ("/tidemark.v1.Kv/Scan", framed(&scan), |bytes| {
                Ok((
                    Reply::Scanned(ScanReply::decode(bytes)?.into()),
                    Bytes::new(),
                ))
            }),
            Call::Changes(changes) => ("/tidemark.v1.Kv/Changes", framed(&changes), |bytes| {
                let changes = Box::new(ChangesReply::decode(bytes)?.into());
                Ok((Reply::Changes(changes), Bytes::new()))
            }),
        };
        let mut head = http2::request(link.name.clone(), PathAndQuery::from_static(path));
        if k > 0 {
            head.headers_mut().insert(NUMBER, k.into());
        }
        let answer = Arc::clone(&link.line).call(Arc::clone(&link.target), head, message, timeout);
        Some(Box::pin(async move {
            let unreadable = |error: prost::DecodeError| Status::internal(error.to_string());
            let reply = answer
                .await
                .and_then(|bytes| read(bytes).map_err(unreadable));
            reply.unwrap_or_else(|status| (Reply::Refused(refusal(&status)), Bytes::new()))
        }))
    }
}

struct Link {
    name: Authority,
    /// `host:port`.
    target: Arc<str>,
    line: Arc<Line>,
}

type Read = fn(Bytes) -> Result<(Reply, Bytes), prost::DecodeError>;

fn written(bytes: Bytes) -> Result<(Reply, Bytes), prost::DecodeError> {
    let mut written = PutReply::decode(bytes)?;
    let token = take(&mut written.session);
    Ok((Reply::Written(written.into()), token))
}

fn framed(message: &impl Message) -> Bytes {
    let mut bytes = Vec::new();
    http2::frame(message, &mut bytes);
    bytes.into()
}

const NUMBER: HeaderName = HeaderName::from_static("tidemark-k");
