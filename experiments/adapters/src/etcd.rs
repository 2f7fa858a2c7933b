//! etcd. Reads are serializable: each server answers with what it holds itself.

mod watch;

use anyhow::anyhow;
use bytes::Bytes;
use prost::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tidemark_node::request::{Code, Refusal};
use tidemark_proto::id::NodeId;
use tidemark_proto::registry::{Entry, parse, resolve, schema};
use tidemark_store::store::scheme::System;
use tidemark_store::store::{Address, NoLogin, Registers, Server, Soon, Store, attach};
use tidemark_store::system::{Build, ForeignStore, ForeignSystem, Listen, Nodes, Seat, SharedPort};
use tokio::sync::OnceCell;
use tokio::time::sleep;
use tonic::Request;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

pub(crate) const SYSTEM: System = System {
    scheme: "etcd",
    port: 2379,
    about: "etcd; reads are serializable",
    has_databases: false,
    one_value: true,
    client: "etcdctl --endpoints 127.0.0.1:{port} get --prefix ''",
    connect: |links| Registers::over(links, |address| Etcd::at(address, true)),
    attach: |addresses, expiry| {
        let dial = move |address| Etcd::new(address, Some(expiry), true);
        Box::pin(attach(addresses, dial))
    },
};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct EtcdOptions {
    /// What a read returns.
    #[serde(default)]
    reads: Reads,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Reads {
    /// What the contacted server holds itself.
    #[default]
    Serializable,
    /// What a majority holds.
    Linearizable,
}

pub(crate) const ENTRY: Entry<Build> = Entry {
    name: "etcd",
    about: "etcd: every server takes reads and writes, and a majority must hold each write",
    promises: &[],
    resolve: resolve::<EtcdOptions>,
    schema: schema::<EtcdOptions>,
    build: |options| {
        Ok(Some(ForeignStore {
            has_primary: false,
            acknowledges_at_once: false,
            can_pause: true,
            gateways: None,
            nodes: Nodes::Servers(Box::new(parse::<EtcdOptions>(options)?)),
        }))
    },
};

impl ForeignSystem for EtcdOptions {
    fn program(&self) -> (Vec<&str>, &str) {
        (vec!["etcd"], "etcd-server")
    }

    fn shared_port(&self, _: bool) -> Option<SharedPort> {
        Some(SharedPort::OfServers)
    }

    fn command(&self, program: &Path, seat: &Seat) -> anyhow::Result<Vec<String>> {
        let own = |port: u16| format!("http://127.0.0.1:{port}");
        let clients = own(seat.port);
        let servers = seat.links.iter();
        let servers: Vec<_> = servers
            .map(|(id, address)| format!("{id}=http://{address}"))
            .collect();
        let advertised = seat
            .links
            .get(&seat.id)
            .map(|address| format!("http://{address}"));
        let settings = [
            ("name", seat.id.to_string()),
            ("data-dir", seat.data.display().to_string()),
            ("listen-client-urls", clients.clone()),
            ("advertise-client-urls", clients),
            ("listen-peer-urls", own(seat.peer_port.unwrap_or_default())),
            (
                "initial-advertise-peer-urls",
                advertised.unwrap_or_default(),
            ),
            ("initial-cluster", servers.join(",")),
        ];
        let words = settings.into_iter();
        let words = words.flat_map(|(name, value)| [format!("--{name}"), value]);
        let program = program.display().to_string();
        Ok(std::iter::once(program).chain(words).collect())
    }

    fn ready(&self, seat: &Seat) -> Soon<anyhow::Result<()>> {
        let server = Etcd::at(&format!("127.0.0.1:{}", seat.port), false);
        Box::pin(async move {
            let server = server?;
            // Until there is a leader, reads of what a majority holds fail.
            while server.read(b"ready").await.is_err() {
                sleep(LOOK_EVERY).await;
            }
            Ok(())
        })
    }

    fn arrivals(&self) -> Option<Listen> {
        Some(watch::listen)
    }

    fn connect(
        &self,
        links: &BTreeMap<(NodeId, NodeId), String>,
    ) -> anyhow::Result<Arc<dyn Store>> {
        let is_local = self.reads == Reads::Serializable;
        Registers::over(links, |address| Etcd::at(address, is_local))
    }
}

struct Etcd {
    address: Address,
    channel: Channel,
    /// When keys expire; `None` for never.
    expiry: Option<Duration>,
    /// Whether reads return what this server holds, rather than what a majority holds.
    is_local: bool,
    token: OnceCell<Option<AsciiMetadataValue>>,
    /// The lease that all written keys have, so that they expire.
    lease: OnceCell<i64>,
}

impl Server for Etcd {
    const MULTIPLEXES: bool = true;

    async fn read(&self, key: &[u8]) -> Result<Option<Bytes>, Refusal> {
        self.find(key, self.is_local).await
    }

    async fn probe(&self, key: &[u8]) -> Result<Option<Bytes>, Refusal> {
        self.find(key, true).await
    }

    async fn write(&self, key: &[u8], value: Bytes) -> Result<(), Refusal> {
        let lease = self.lease.get_or_try_init(|| async {
            let Some(expiry) = self.expiry else {
                return Ok(NO_LEASE);
            };
            let seconds = i64::try_from(expiry.as_secs()).unwrap_or(i64::MAX);
            let grant = Grant { seconds };
            let granted: Lease = self.ask("/etcdserverpb.Lease/LeaseGrant", grant).await?;
            Ok::<_, Refusal>(granted.id)
        });
        let put = Put {
            key: key.to_vec(),
            value,
            lease: *lease.await?,
        };
        let Done {} = self.ask("/etcdserverpb.KV/Put", put).await?;
        Ok(())
    }

    async fn remove(&self, key: &[u8]) -> Result<(), Refusal> {
        let key = key.to_vec();
        let Done {} = self
            .ask("/etcdserverpb.KV/DeleteRange", Delete { key })
            .await?;
        Ok(())
    }

    /// Ends the lease, and with it all keys that have it.
    async fn clean(&self, _: Vec<Bytes>) -> Result<(), Refusal> {
        if let Some(id) = self.lease.get() {
            let revoke = Revoke { id: *id };
            let Done {} = self.ask("/etcdserverpb.Lease/LeaseRevoke", revoke).await?;
        }
        Ok(())
    }
}

impl Etcd {
    async fn find(&self, key: &[u8], serializable: bool) -> Result<Option<Bytes>, Refusal> {
        let range = Range {
            key: key.to_vec(),
            serializable,
        };
        let found: Found = self.ask("/etcdserverpb.KV/Range", range).await?;
        Ok(found.pairs.into_iter().next().map(|pair| pair.value))
    }

    fn new(address: Address, expiry: Option<Duration>, is_local: bool) -> anyhow::Result<Self> {
        let endpoint = Endpoint::from_shared(format!("http://{}", address.place()))?;
        Ok(Self {
            channel: address.channel(endpoint),
            address,
            expiry,
            is_local,
            token: OnceCell::new(),
            lease: OnceCell::new(),
        })
    }

    /// A server of a run.
    fn at(address: &str, is_local: bool) -> anyhow::Result<Self> {
        let address = format!("{}://{address}", SYSTEM.scheme).parse();
        Self::new(
            address.map_err(|error: String| anyhow!(error))?,
            None,
            is_local,
        )
    }

    async fn ask<A>(
        &self,
        path: &'static str,
        message: impl Message + 'static,
    ) -> Result<A, Refusal>
    where
        A: Message + Default + 'static,
    {
        let token = self.token.get_or_try_init(|| self.authenticate()).await?;
        self.send(path, message, token.as_ref()).await
    }

    /// Returns the token for requests; `None` if the address has no password.
    async fn authenticate(&self) -> Result<Option<AsciiMetadataValue>, Refusal> {
        let password = self.address.password(PASSWORD);
        let (Some(name), Some(password)) = (self.address.user(), password) else {
            return Ok(None);
        };
        let name = name.to_owned();
        let login = Login { name, password };
        let attempt = async {
            let token = self
                .send("/etcdserverpb.Auth/Authenticate", login, None)
                .await;
            token.map_err(
                |refusal| match refusal.message.contains("authentication failed") {
                    true => NoLogin::Denied(refusal.message.into_owned()),
                    false => NoLogin::Failed(refusal.message.into_owned()),
                },
            )
        };
        let token: Token = self.address.log_in(PASSWORD, attempt).await?;
        let token = token.token.parse();
        token
            .map(Some)
            .map_err(|_| Refusal::new(Code::FailedPrecondition, "etcd's token is not valid"))
    }

    async fn send<A, M>(
        &self,
        path: &'static str,
        message: M,
        token: Option<&AsciiMetadataValue>,
    ) -> Result<A, Refusal>
    where
        A: Message + Default + 'static,
        M: Message + 'static,
    {
        let mut client = Grpc::new(self.channel.clone());
        // Nothing was sent yet if this fails.
        let ready = client.ready().await;
        ready.map_err(|error| {
            let cause = std::error::Error::source(&error);
            let reason = cause.map_or_else(|| error.to_string(), ToString::to_string);
            Refusal::new(Code::FailedPrecondition, reason)
        })?;
        let mut request = Request::new(message);
        if let Some(token) = token {
            request.metadata_mut().insert("token", token.clone());
        }
        let codec = ProstCodec::<M, A>::default();
        let answer = client.unary(request, PathAndQuery::from_static(path), codec);
        let answer = answer
            .await
            .map_err(|status| tidemark_store::call::refusal(&status))?;
        Ok(answer.into_inner())
    }
}

const PASSWORD: &str = "ETCDCTL_PASSWORD";
const NO_LEASE: i64 = 0;
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The fields of etcd's `RangeRequest` that are used here.
#[derive(Clone, PartialEq, Message)]
struct Range {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bool, tag = "7")]
    serializable: bool,
}

/// The fields of etcd's `RangeResponse` that are used here.
#[derive(Clone, PartialEq, Message)]
struct Found {
    #[prost(message, repeated, tag = "2")]
    pairs: Vec<Pair>,
}

/// The fields of etcd's `KeyValue` that are used here.
#[derive(Clone, PartialEq, Message)]
struct Pair {
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

/// The fields of etcd's `PutRequest` that are used here.
#[derive(Clone, PartialEq, Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
    #[prost(int64, tag = "3")]
    lease: i64,
}

/// The fields of etcd's `DeleteRangeRequest` that are used here.
#[derive(Clone, PartialEq, Message)]
struct Delete {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

/// The fields of etcd's `LeaseGrantRequest` that are used here.
#[derive(Clone, PartialEq, Message)]
struct Grant {
    #[prost(int64, tag = "1")]
    seconds: i64,
}

/// The fields of etcd's `LeaseGrantResponse` that are used here.
#[derive(Clone, PartialEq, Message)]
struct Lease {
    #[prost(int64, tag = "2")]
    id: i64,
}

/// etcd's `LeaseRevokeRequest`.
#[derive(Clone, PartialEq, Message)]
struct Revoke {
    #[prost(int64, tag = "1")]
    id: i64,
}

/// etcd's `AuthenticateRequest`.
#[derive(Clone, PartialEq, Message)]
struct Login {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    password: String,
}

/// The fields of etcd's `AuthenticateResponse` that are used here.
#[derive(Clone, PartialEq, Message)]
struct Token {
    #[prost(string, tag = "2")]
    token: String,
}

/// A response without any fields that are used here.
#[derive(Clone, PartialEq, Message)]
struct Done {}
