//! Postgres with streaming replication: n1 is the primary, all other nodes are hot standbys.
//!
//! Reference: <https://www.postgresql.org/docs/current/runtime-config-wal.html#GUC-SYNCHRONOUS-COMMIT>.

mod folder;

use super::{Build, ForeignStore, ForeignSystem, Nodes, Seat, SharedPort, System, settings_of};
use crate::store::{Address, Idle, Registers, Server, Socket, Soon, Store, own_table};
use anyhow::anyhow;
use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tidemark_node::request::{Code, Refusal};
use tidemark_proto::id::NodeId;
use tidemark_proto::registry::{Entry, parse, resolve, schema};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::sleep;
use tokio_postgres::error::{DbError, Severity};
use tokio_postgres::{CancelToken, Client, Config, Error, NoTls, Statement};

pub(super) const SYSTEM: System = System {
    scheme: "postgres",
    port: 5432,
    about: "Postgres with streaming replication",
    has_databases: true,
    one_value: true,
    client: "psql -h 127.0.0.1 -p {port} -U postgres",
    connect: |links| Registers::over(links, Postgres::at),
    attach: |addresses, _| {
        let table = own_table();
        let dial = move |address| Ok(Postgres::new(&address, table.clone()));
        Box::pin(Registers::attach(addresses, dial))
    },
};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PostgresOptions {
    /// What a write waits for (`synchronous_commit`).
    #[serde(default)]
    commit: Commit,
    /// Settings as in `postgresql.conf`, like `{ wal_receiver_status_interval = "1s" }`.
    #[serde(default)]
    config: BTreeMap<String, serde_json::Value>,
}

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
enum Commit {
    /// Nothing.
    Off,
    /// The primary's disk.
    #[default]
    Local,
    /// The primary's disk, and the memory of every standby.
    RemoteWrite,
    /// The disks of the primary and of every standby.
    On,
    /// Waits until the write is on the primary's disk and readable on every standby.
    RemoteApply,
}

pub(super) const ENTRY: Entry<Build> = Entry {
    name: "postgres",
    about: "Postgres: n1 is the primary, and all other nodes are hot standbys",
    promises: &[],
    resolve: resolve::<PostgresOptions>,
    schema: schema::<PostgresOptions>,
    build: |options| {
        let options = parse::<PostgresOptions>(options)?;
        Ok(Some(ForeignStore {
            has_primary: true,
            acknowledges_at_once: options.commit <= Commit::Local,
            can_pause: false,
            gateways: None,
            nodes: Nodes::Servers(Box::new(options)),
        }))
    },
};

impl ForeignSystem for PostgresOptions {
    fn program(&self) -> (Vec<&str>, &str) {
        (vec!["postgres"], "postgresql")
    }

    fn folders(&self) -> Vec<PathBuf> {
        folder::of_programs()
    }

    fn shared_port(&self, _: bool) -> Option<SharedPort> {
        None
    }

    fn command(&self, program: &Path, seat: &Seat) -> anyhow::Result<Vec<String>> {
        folder::prepare(program, seat)?;
        let commit = match self.commit {
            Commit::Off => "off",
            Commit::Local => "local",
            Commit::RemoteWrite => "remote_write",
            Commit::On => "on",
            Commit::RemoteApply => "remote_apply",
        };
        let mut settings = vec![
            ("port", seat.port.to_string()),
            ("listen_addresses", "127.0.0.1".to_owned()),
            ("unix_socket_directories", String::new()),
            ("max_connections", MOST_CONNECTIONS.to_string()),
            // Standbys begin at the start of the log.
            ("wal_keep_size", "1GB".to_owned()),
            ("synchronous_commit", commit.to_owned()),
        ];
        match seat.primary() {
            Some(primary) => {
                let (host, port) = primary.rsplit_once(':').unwrap_or((primary, ""));
                let name = seat.id;
                let info = format!("host={host} port={port} user={USER} application_name={name}");
                settings.push(("primary_conninfo", info));
            }
            None if self.commit > Commit::Local => {
                let standbys: Vec<_> = seat.links.keys().map(NodeId::to_string).collect();
                let names = format!("FIRST {} ({})", standbys.len(), standbys.join(", "));
                settings.push(("synchronous_standby_names", names));
            }
            None => {}
        }
        settings.extend(settings_of(&self.config));
        let mut command = folder::as_its_user(program);
        command.extend(["-D".to_owned(), seat.data.display().to_string()]);
        let settings = settings.into_iter();
        command.extend(
            settings.flat_map(|(name, value)| ["-c".to_owned(), format!("{name}={value}")]),
        );
        Ok(command)
    }

    fn ready(&self, seat: &Seat) -> Soon<anyhow::Result<()>> {
        let server = Postgres::at(&format!("127.0.0.1:{}", seat.port));
        let is_primary = seat.primary().is_none();
        Box::pin(async move {
            let server = server?;
            // The table arrives at a standby once that replicates.
            while server.prepare(is_primary).await.is_err() {
                sleep(LOOK_EVERY).await;
            }
            Ok(())
        })
    }

    fn connect(
        &self,
        links: &BTreeMap<(NodeId, NodeId), String>,
    ) -> anyhow::Result<Arc<dyn Store>> {
        Registers::over(links, Postgres::at)
    }
}

struct Postgres {
    address: Arc<Address>,
    config: Config,
    table: String,
    idle: Idle<Connection>,
}

struct Connection {
    client: Client,
    read: Statement,
    write: Statement,
}

impl Server for Postgres {
    async fn read(&self, key: &[u8]) -> Result<Option<Bytes>, Refusal> {
        let connection = self.connection().await?;
        let rows = connection.client.query(&connection.read, &[&key]).await;
        let rows = rows.map_err(|error| refusal(&error))?;
        self.idle.put(connection);
        let value = rows.first().map(|row| row.get::<_, &[u8]>(0));
        Ok(value.map(Bytes::copy_from_slice))
    }

    async fn write(&self, key: &[u8], value: Bytes) -> Result<(), Refusal> {
        let connection = self.connection().await?;
        // Otherwise the server would go on waiting for a standby that is cut off, long after the client has given up.
        let token = connection.client.cancel_token();
        let mut waiting = Waiting(Some((token, Arc::clone(&self.address))));
        let (client, value) = (&connection.client, &value[..]);
        let written = client.execute(&connection.write, &[&key, &value]).await;
        waiting.0 = None;
        written.map_err(|error| refusal(&error))?;
        self.idle.put(connection);
        Ok(())
    }

    async fn remove(&self, key: &[u8]) -> Result<(), Refusal> {
        let connection = self.connection().await?;
        let delete = format!("DELETE FROM {} WHERE key = $1", self.table);
        let deleted = connection.client.execute(&delete, &[&key]).await;
        deleted.map_err(|error| refusal(&error))?;
        self.idle.put(connection);
        Ok(())
    }

    async fn clean(&self, _: Vec<Bytes>) -> Result<(), Refusal> {
        let client = self.dial().await?;
        let drop = format!("DROP TABLE IF EXISTS {}", self.table);
        client
            .batch_execute(&drop)
            .await
            .map_err(|error| refusal(&error))
    }

    async fn check(&self, is_first: bool) -> Result<(), Refusal> {
        let client = self.dial().await?;
        let standby = client.query_one("SELECT pg_is_in_recovery()", &[]).await;
        let is_standby: bool = standby.map_err(|error| refusal(&error))?.get(0);
        let reason = match (is_first, is_standby) {
            (true, true) => "it is a standby; list its primary first",
            (false, false) => "it is not a standby, so it receives no writes from a primary",
            (true, false) => return self.prepare(true).await,
            (false, true) => {
                while self.prepare(false).await.is_err() {
                    sleep(LOOK_EVERY).await;
                }
                return Ok(());
            }
        };
        Err(Refusal::new(Code::FailedPrecondition, reason.to_owned()))
    }
}

impl Postgres {
    /// A server of a run.
    fn at(address: &str) -> anyhow::Result<Self> {
        let address = format!("{}://{USER}@{address}", SYSTEM.scheme).parse();
        let address = address.map_err(|error: String| anyhow!(error))?;
        Ok(Self::new(&address, "tidemark".to_owned()))
    }

    fn new(address: &Address, table: String) -> Self {
        let mut config = Config::new();
        config.user(address.user().unwrap_or(USER));
        config.dbname(address.database().unwrap_or(USER));
        if let Some(password) = address.password("PGPASSWORD") {
            config.password(password);
        }
        Self {
            address: Arc::new(address.clone()),
            config,
            table,
            idle: Idle::default(),
        }
    }

    /// Creates the table at the primary; fails if it is missing at a standby.
    async fn prepare(&self, is_primary: bool) -> Result<(), Refusal> {
        let (client, table) = (self.dial().await?, &self.table);
        let prepare = match is_primary {
            true => format!(
                "CREATE TABLE IF NOT EXISTS {table} (key bytea PRIMARY KEY, value bytea NOT NULL)"
            ),
            false => format!("SELECT FROM {table} LIMIT 0"),
        };
        client
            .batch_execute(&prepare)
            .await
            .map_err(|error| refusal(&error))
    }

    async fn connection(&self) -> Result<Connection, Refusal> {
        let is_open = |connection: &Connection| !connection.client.is_closed();
        self.idle.get(is_open, self.open()).await
    }

    async fn open(&self) -> Result<Connection, Refusal> {
        let (client, table) = (self.dial().await?, &self.table);
        let read = format!("SELECT value FROM {table} WHERE key = $1");
        let write = format!(
            "INSERT INTO {table} VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value"
        );
        // Nothing was written yet when this fails.
        let refuse = |error: Error| Refusal::new(Code::FailedPrecondition, said(&error));
        Ok(Connection {
            read: client.prepare(&read).await.map_err(refuse)?,
            write: client.prepare(&write).await.map_err(refuse)?,
            client,
        })
    }

    async fn dial(&self) -> Result<Client, Refusal> {
        let refuse = |error: String| Refusal::new(Code::FailedPrecondition, error);
        let socket = dial(&self.address).await;
        let socket = socket.map_err(|error| refuse(error.to_string()))?;
        let dialled = self.config.connect_raw(socket, NoTls).await;
        let (client, connection) = dialled.map_err(|error| refuse(said(&error)))?;
        // It ends with the client. Requests that are under way get its error.
        tokio::spawn(connection);
        Ok(client)
    }
}

/// Connects. If the connection is to be encrypted, the server must agree first.
///
/// Reference: <https://www.postgresql.org/docs/current/protocol-flow.html#PROTOCOL-FLOW-SSL>.
async fn dial(address: &Address) -> io::Result<Socket> {
    let mut socket = address.dial_plainly().await?;
    if address.tls().is_some() {
        socket.write_all(&ENCRYPT).await?;
        if socket.read_u8().await? != b'S' {
            return Err(io::Error::other("the server does not offer TLS"));
        }
    }
    address.encrypt(socket).await
}

/// A write that waits for an answer. Dropping it cancels the write.
struct Waiting(Option<(CancelToken, Arc<Address>)>);

impl Drop for Waiting {
    fn drop(&mut self) {
        if let Some((token, address)) = self.0.take() {
            tokio::spawn(async move {
                if let Ok(socket) = dial(&address).await {
                    // Without it, the server only waits for longer.
                    let _ = token.cancel_query_raw(socket, NoTls).await;
                }
            });
        }
    }
}

/// An ordinary error undoes the statement. If the connection ends, for example because the server shuts down, the outcome is unknown.
fn refusal(error: &Error) -> Refusal {
    let severity = error.as_db_error().and_then(DbError::parsed_severity);
    let code = match severity {
        Some(Severity::Error) => Code::FailedPrecondition,
        _ => Code::Unavailable,
    };
    Refusal::new(code, said(error))
}

fn said(error: &Error) -> String {
    match error.as_db_error() {
        Some(error) => error.message().to_owned(),
        None => error.to_string(),
    }
}

/// The message that asks the server to encrypt the connection: its length and a code.
const ENCRYPT: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
/// The user and the database that every installation has.
const USER: &str = "postgres";
const MOST_CONNECTIONS: u32 = 500;
const LOOK_EVERY: Duration = Duration::from_millis(50);
