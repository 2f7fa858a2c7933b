//! Redis, and what speaks its protocol (RESP2): Valkey, `KeyDB`, Dragonfly.
//!
//! Reference: <https://redis.io/docs/latest/develop/reference/protocol-spec/>.

mod monitor;
mod sentinel;

use anyhow::anyhow;
use bytes::Bytes;
use schemars::JsonSchema;
use sentinel::Guided;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tidemark_node::request::{Code, Refusal};
use tidemark_proto::id::{NodeId, Role};
use tidemark_proto::registry::{Entry, parse, resolve, schema};
use tidemark_proto::span::Span;
use tidemark_store::store::scheme::System;
use tidemark_store::store::{
    Address, Idle, NoLogin, Registers, Server, Socket, Soon, Store, attach, is_silent,
};
use tidemark_store::system::{
    Build, ForeignStore, ForeignSystem, Listen, Nodes, Seat, SharedPort, settings_of,
};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::sleep;

pub(crate) const SYSTEM: System = System {
    scheme: "redis",
    port: 6379,
    about: "Redis, Valkey and others with the same protocol",
    has_databases: false,
    one_value: true,
    client: "redis-cli -p {port}",
    connect: |links| Registers::over(links, |address| Redis::at(address, 0)),
    attach: |addresses, expiry| {
        Box::pin(attach(addresses, move |address| {
            Ok(Redis {
                address,
                expiry: Some(expiry),
                wait: 0,
                idle: Idle::default(),
            })
        }))
    },
};

/// A primary, n1, and its replicas.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct RedisOptions {
    /// How many replicas a write waits for (`WAIT`). If too few replicas answer in time, the write's outcome is unknown.
    #[serde(default)]
    wait: u16,
    /// Settings as in `redis.conf`, like `{ min-replicas-to-write = 1 }`.
    #[serde(default)]
    config: BTreeMap<String, Value>,
    /// How long the primary can be silent before the sentinels (the gateways) replace it. Too short: they replace a
    /// primary that is only slow; too long: writes fail for longer.
    #[serde(default = "default_down_after")]
    down_after: Span,
}

pub(crate) const ENTRY: Entry<Build> = Entry {
    name: "redis",
    about: "Redis or Valkey: n1 is the primary, all other nodes are its replicas, and gateways are sentinels",
    promises: &[],
    resolve: resolve::<RedisOptions>,
    schema: schema::<RedisOptions>,
    build: |options| {
        let options = parse::<RedisOptions>(options)?;
        Ok(Some(ForeignStore {
            has_primary: true,
            acknowledges_at_once: options.wait == 0,
            can_pause: true,
            gateways: Some("sentinels"),
            nodes: Nodes::Servers(Box::new(options)),
        }))
    },
};

impl ForeignSystem for RedisOptions {
    fn program(&self) -> (Vec<&str>, &str) {
        (vec!["redis-server", "valkey-server"], "redis-server")
    }

    fn shared_port(&self, has_gateways: bool) -> Option<SharedPort> {
        // Sentinels tell everybody the same address of a server.
        has_gateways.then_some(SharedPort::OfClients)
    }

    fn command(&self, program: &Path, seat: &Seat) -> anyhow::Result<Vec<String>> {
        let program = program.display().to_string();
        if seat.id.role() == Role::Gateway {
            let file = sentinel::configure(seat, self.down_after.0)?;
            return Ok(vec![program, file, "--sentinel".to_owned()]);
        }
        let (port, data) = (seat.port.to_string(), seat.data.display().to_string());
        let mut settings = vec![
            ("port", port),
            ("bind", "127.0.0.1".to_owned()),
            ("dir", data),
            ("save", String::new()),
            ("repl-diskless-sync-delay", "0".to_owned()),
        ];
        if let Some((_, port)) = seat.primary().and_then(|link| link.rsplit_once(':')) {
            settings.push(("replicaof", format!("127.0.0.1 {port}")));
        }
        let own = seat.links.get(&seat.id);
        if let Some((host, port)) = own.and_then(|link| link.rsplit_once(':')) {
            settings.push(("replica-announce-ip", host.to_owned()));
            settings.push(("replica-announce-port", port.to_owned()));
        }
        settings.extend(settings_of(&self.config));
        let words = settings.iter().flat_map(|(name, value)| {
            // A setting with several values takes several words.
            let values = value.split(' ').map(str::to_owned);
            std::iter::once(format!("--{name}")).chain(values)
        });
        Ok(std::iter::once(program).chain(words).collect())
    }

    fn ready(&self, seat: &Seat) -> Soon<anyhow::Result<()>> {
        let is_replica = seat.primary().is_some();
        let seat = seat.clone();
        let server = Redis::at(&format!("127.0.0.1:{}", seat.port), 0);
        Box::pin(async move {
            let server = server?;
            if seat.id.role() == Role::Gateway {
                while !sentinel::is_ready(&server, &seat).await {
                    sleep(LOOK_EVERY).await;
                }
                return Ok(());
            }
            loop {
                // It refuses connections until it has started.
                if let Ok(Answer::Value(Some(about))) = server.ask(&[b"INFO", b"replication"]).await
                {
                    let about = String::from_utf8_lossy(&about);
                    if !is_replica || about.contains("master_link_status:up") {
                        return Ok(());
                    }
                }
                sleep(LOOK_EVERY).await;
            }
        })
    }

    fn arrivals(&self) -> Option<Listen> {
        Some(monitor::listen)
    }

    fn connect(
        &self,
        links: &BTreeMap<(NodeId, NodeId), String>,
    ) -> anyhow::Result<Arc<dyn Store>> {
        if links.keys().any(|(_, to)| to.role() == Role::Gateway) {
            return Guided::over(links, self.wait);
        }
        Registers::over(links, |address| Redis::at(address, self.wait))
    }
}

fn default_down_after() -> Span {
    Span(Duration::from_secs(2))
}

struct Redis {
    address: Address,
    /// When a key expires after its last write; `None` for never.
    expiry: Option<Duration>,
    /// How many replicas a write waits for.
    wait: u16,
    idle: Idle<Connection>,
}

struct Connection(BufReader<Socket>);

#[derive(Debug, PartialEq)]
enum Answer {
    Simple,
    Number(i64),
    Error(String),
    Value(Option<Bytes>),
}

impl Server for Redis {
    async fn read(&self, key: &[u8]) -> Result<Option<Bytes>, Refusal> {
        match self.ask(&[b"GET", key]).await? {
            Answer::Value(value) => Ok(value),
            Answer::Simple | Answer::Number(_) | Answer::Error(_) => Ok(None),
        }
    }

    async fn write(&self, key: &[u8], value: Bytes) -> Result<(), Refusal> {
        let expiry = self.expiry.map(|expiry| expiry.as_millis().to_string());
        let mut words = vec![b"SET", key, &value];
        words.extend(expiry.iter().flat_map(|expiry| [b"PX", expiry.as_bytes()]));
        let mut connection = self.connection().await?;
        self.told(connection.ask(&words).await)?;
        if self.wait > 0 {
            // The client's timeout ends it. The primary has the write, whatever comes of this.
            let wait = self.wait.to_string();
            let waited = connection.ask(&[b"WAIT", wait.as_bytes(), b"0"]).await;
            let unsure = |refusal: Refusal| Refusal::new(Code::Unavailable, refusal.message);
            self.told(waited).map_err(unsure)?;
        }
        self.idle.put(connection);
        Ok(())
    }

    async fn remove(&self, key: &[u8]) -> Result<(), Refusal> {
        self.ask(&[b"DEL", key]).await.map(drop)
    }

    async fn check(&self, is_first: bool, key: &[u8]) -> Result<(), Refusal> {
        // A user without the right to ask may still measure.
        let Ok(Answer::Value(Some(about))) = self.ask(&[b"INFO", b"replication"]).await else {
            return self.read(key).await.map(drop);
        };
        let about = String::from_utf8_lossy(&about);
        let has = |line: &str| about.lines().any(|other| other == line);
        let reason = if is_first && has("role:slave") {
            "it is a replica; list its primary first"
        } else if !is_first && has("role:master") {
            "it is a primary; list only replicas after the first server"
        } else if !is_first && has("master_link_status:down") {
            "it is not connected to its primary, or is still copying its data; wait until it has caught up"
        } else {
            return self.read(key).await.map(drop);
        };
        Err(Refusal::new(Code::FailedPrecondition, reason.to_owned()))
    }

    async fn clean(&self, keys: Vec<Bytes>) -> Result<(), Refusal> {
        for keys in keys.chunks(KEYS_AT_ONCE) {
            let mut words = vec![b"DEL".as_slice()];
            words.extend(keys.iter().map(|key| &key[..]));
            self.ask(&words).await?;
        }
        Ok(())
    }
}

impl Redis {
    /// A server of a run.
    fn at(address: &str, wait: u16) -> anyhow::Result<Self> {
        let address = format!("{}://{address}", SYSTEM.scheme).parse();
        Ok(Self {
            address: address.map_err(|error: String| anyhow!(error))?,
            expiry: None,
            wait,
            idle: Idle::default(),
        })
    }

    /// Sends a command. If it is given up, its connection is closed.
    async fn ask(&self, words: &[&[u8]]) -> Result<Answer, Refusal> {
        let mut connection = self.connection().await?;
        let answer = self.told(connection.ask(words).await)?;
        self.idle.put(connection);
        Ok(answer)
    }

    async fn connection(&self) -> Result<Connection, Refusal> {
        let dial = self.address.log_in(PASSWORD, self.dial());
        self.idle.get(Connection::is_open, dial).await
    }

    /// After a broken connection, it is unknown whether the command was carried out.
    fn told(&self, answer: io::Result<Answer>) -> Result<Answer, Refusal> {
        match answer {
            Ok(Answer::Error(message)) => Err(Refusal::new(Code::FailedPrecondition, message)),
            Ok(answer) => Ok(answer),
            Err(error) => {
                let place = self.address.place();
                Err(Refusal::new(Code::Unavailable, format!("{place}: {error}")))
            }
        }
    }

    async fn dial(&self) -> Result<Connection, NoLogin> {
        let refuse = |error: &dyn std::fmt::Display| NoLogin::Failed(error.to_string());
        let socket = self.address.dial().await;
        let socket = socket.map_err(|error| refuse(&error))?;
        let mut connection = Connection(BufReader::new(socket));
        if let Some(password) = self.address.password(PASSWORD) {
            let mut words = vec![b"AUTH".as_slice()];
            words.extend(self.address.user().map(str::as_bytes));
            words.push(password.as_bytes());
            let answer = connection.ask(&words).await;
            if let Answer::Error(message) = answer.map_err(|error| refuse(&error))? {
                // A server that does not know the command repeats its arguments.
                if message.contains("unknown command") {
                    return Err(refuse(&"the server does not know the command AUTH"));
                }
                // The second is how Redis said it before version 6.
                let is_denied =
                    message.starts_with("WRONGPASS") || message.contains("invalid password");
                return Err(if is_denied {
                    NoLogin::Denied(message)
                } else {
                    NoLogin::Failed(message)
                });
            }
        }
        Ok(connection)
    }
}

impl Connection {
    /// Whether an idle connection can still be used.
    fn is_open(&self) -> bool {
        is_silent(self.0.get_ref())
    }

    async fn ask(&mut self, words: &[&[u8]]) -> io::Result<Answer> {
        let mut command = format!("*{}\r\n", words.len()).into_bytes();
        for word in words {
            command.extend(format!("${}\r\n", word.len()).into_bytes());
            command.extend_from_slice(word);
            command.extend(b"\r\n");
        }
        self.0.get_mut().write_all(&command).await?;
        self.0.get_mut().flush().await?;
        self.answer().await
    }

    async fn answer(&mut self) -> io::Result<Answer> {
        let mut line = String::new();
        (&mut self.0)
            .take(LONGEST_LINE)
            .read_line(&mut line)
            .await?;
        let odd = || io::Error::new(io::ErrorKind::InvalidData, "this is not the Redis protocol");
        let text = line.strip_suffix("\r\n").ok_or_else(odd)?;
        let (kind, rest) = text.split_at_checked(1).ok_or_else(odd)?;
        match kind {
            "+" => Ok(Answer::Simple),
            ":" => rest.parse().map(Answer::Number).map_err(|_| odd()),
            "-" => Ok(Answer::Error(rest.to_owned())),
            "$" if rest == "-1" => Ok(Answer::Value(None)),
            "$" => {
                let length: usize = rest.parse().map_err(|_| odd())?;
                if length > LONGEST_VALUE {
                    return Err(odd());
                }
                let mut value = vec![0; length + 2];
                self.0.read_exact(&mut value).await?;
                value.truncate(length);
                Ok(Answer::Value(Some(value.into())))
            }
            _ => Err(odd()),
        }
    }
}

const PASSWORD: &str = "REDISCLI_AUTH";
const KEYS_AT_ONCE: usize = 1_000;
const LOOK_EVERY: Duration = Duration::from_millis(20);
const LONGEST_LINE: u64 = 1 << 16;
const LONGEST_VALUE: usize = 512 << 20;
