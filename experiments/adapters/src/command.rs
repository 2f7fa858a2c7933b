//! Any program that serves one of the protocols that Tidemark speaks.

use anyhow::Context as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tidemark_node::request::{Call, ReadNeeds, Reply, Request};
use tidemark_proto::id::{NodeId, OperationId};
use tidemark_proto::registry::{Entry, parse, resolve, schema};
use tidemark_store::store::scheme::dialects;
use tidemark_store::store::{Soon, Store};
use tidemark_store::system::{Build, ForeignStore, ForeignSystem, Nodes, Seat, SharedPort};
use tokio::time::sleep;

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct CommandOptions {
    /// The program of a server with its arguments. `{id}`, `{port}`, `{data}` (a folder), `{primary}` (the address of n1, empty for n1
    /// itself) and `{peers}` (like `n2=127.0.0.1:7002,n3=127.0.0.1:7003`) are replaced by this server's values.
    #[schemars(length(min = 1))]
    command: Vec<String>,
    /// The protocol that clients speak.
    speaks: Protocol,
    /// Whether only n1 takes writes.
    #[serde(default)]
    has_primary: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Protocol {
    /// The protocol of Redis.
    Redis,
    /// The protocol of etcd.
    Etcd,
    /// The protocol of Postgres. The user and the database are `postgres`, and the table `tidemark` must exist.
    Postgres,
    /// The protocol of `MySQL` and `MariaDB`. The user is `root`, without a password, and the table `tidemark.tidemark` must exist, with
    /// the columns `k` and `v`.
    Mysql,
    /// The gRPC service `tidemark.v1.Kv`.
    Grpc,
}

pub(crate) const ENTRY: Entry<Build> = Entry {
    name: "command",
    about: "your own server, if it speaks the protocol of Redis, etcd, Postgres, MySQL or Tidemark",
    promises: &[],
    resolve: resolve::<CommandOptions>,
    schema: schema::<CommandOptions>,
    build: |options| {
        let options = parse::<CommandOptions>(options)?;
        Ok(Some(ForeignStore {
            has_primary: options.has_primary,
            acknowledges_at_once: false,
            can_pause: true,
            gateways: None,
            nodes: Nodes::Servers(Box::new(options)),
        }))
    },
};

impl ForeignSystem for CommandOptions {
    fn program(&self) -> (Vec<&str>, &str) {
        (
            self.command.iter().take(1).map(String::as_str).collect(),
            "",
        )
    }

    fn shared_port(&self, _: bool) -> Option<SharedPort> {
        None
    }

    fn command(&self, program: &Path, seat: &Seat) -> anyhow::Result<Vec<String>> {
        let peers = seat.links.iter();
        let peers: Vec<_> = peers
            .map(|(id, address)| format!("{id}={address}"))
            .collect();
        let own = [
            ("{id}", seat.id.to_string()),
            ("{port}", seat.port.to_string()),
            ("{data}", seat.data.display().to_string()),
            ("{primary}", seat.primary().cloned().unwrap_or_default()),
            ("{peers}", peers.join(",")),
        ];
        let filled = self.command.iter().skip(1).map(|word| {
            let fill = |word: String, (name, value): &(&str, String)| word.replace(name, value);
            own.iter().fold(word.clone(), fill)
        });
        Ok(std::iter::once(program.display().to_string())
            .chain(filled)
            .collect())
    }

    fn ready(&self, seat: &Seat) -> Soon<anyhow::Result<()>> {
        let ends = (NodeId::client(1), NodeId::node(1));
        let address = format!("127.0.0.1:{}", seat.port);
        let store = self.connect(&BTreeMap::from([(ends, address)]));
        Box::pin(async move {
            let store = store?;
            loop {
                let read = Request {
                    operation: OperationId::NONE,
                    key: "ready".into(),
                    timeout: None,
                    may_repeat: false,
                    call: Call::Get {
                        needs: ReadNeeds::default(),
                    },
                };
                let reply = store.call(ends.0, ends.1, read, 0, ANSWERED_WITHIN);
                if let Reply::Got(_) = reply.context("it has no link")?.await {
                    return Ok(());
                }
                sleep(LOOK_EVERY).await;
            }
        })
    }

    fn connect(
        &self,
        links: &BTreeMap<(NodeId, NodeId), String>,
    ) -> anyhow::Result<Arc<dyn Store>> {
        let scheme = match self.speaks {
            Protocol::Redis => "redis",
            Protocol::Etcd => "etcd",
            Protocol::Postgres => "postgres",
            Protocol::Mysql => "mysql",
            Protocol::Grpc => "grpc",
        };
        let mut systems = dialects().iter().map(|dialect| dialect.system);
        let system = systems.find(|system| system.scheme == scheme);
        (system.context("the protocol is not known")?.connect)(links)
    }
}

const ANSWERED_WITHIN: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_millis(50);
