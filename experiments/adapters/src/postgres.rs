//! Postgres with streaming replication: n1 is the primary, all other nodes are hot standbys.
//!
//! Reference: <https://www.postgresql.org/docs/current/runtime-config-wal.html#GUC-SYNCHRONOUS-COMMIT>.

mod folder;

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
use tidemark_store::store::scheme::System;
use tidemark_store::store::{
    Address, Idle, NoLogin, Registers, Server, Socket, Soon, Store, attach, own_table,
};
use tidemark_store::system::{
    Build, ForeignStore, ForeignSystem, Nodes, Seat, SharedPort, settings_of,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::sleep;
use tokio_postgres::error::{DbError, Severity, SqlState};
use tokio_postgres::{CancelToken, Client, Config, Error, NoTls, SimpleQueryMessage, Statement};

pub(crate) const SYSTEM: System = System {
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
        Box::pin(attach(addresses, dial))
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

pub(crate) const ENTRY: Entry<Build> = Entry {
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
            while is_primary && server.create("").await.is_err() {
                sleep(LOOK_EVERY).await;
            }
            // The table arrives at a standby once that replicates.
            while !server.is_prepared().await.unwrap_or(false) {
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
        let drop = format!("{BEGIN}; DROP TABLE IF EXISTS {}; COMMIT", self.table);
        let dropped = self.dial().await?.batch_execute(&drop).await;
        dropped.map_err(|error| refusal(&error))
    }

    async fn check(&self, is_first: bool, _: &[u8]) -> Result<(), Refusal> {
        let client = self.dial().await?;
        let is_standby = first(&client, "SELECT pg_is_in_recovery()")
            .await?
            .as_deref()
            == Some("t");
        let reason = match (is_first, is_standby) {
            (true, true) => "it is a standby; list its primary first".to_owned(),
            (false, false) => {
                "it is not a standby, so it receives no writes from a primary".to_owned()
            }
            (false, true) => return Ok(()),
            (true, false) => match first(&client, DECODED).await? {
                Some(slot) => {
                    format!("the logical replication slot {slot:?} {WOULD_GET_THE_TABLE}")
                }
                None => return Ok(()),
            },
        };
        Err(Refusal::new(Code::FailedPrecondition, reason))
    }

    /// A subscriber that gets a row of a table that it lacks stops for good. The table is only committed if no publication has it,
    /// which also covers publications of a schema, and event triggers that add new tables.
    async fn prepare(&self) -> Result<(), Refusal> {
        let client = self.create(BEGIN).await?;
        let published = format!(
            "SELECT pubname FROM pg_publication_tables WHERE tablename = '{}'",
            self.table
        );
        let Some(publication) = first(&client, &published).await? else {
            return first(&client, "COMMIT").await.map(drop);
        };
        first(&client, "ROLLBACK").await?;
        let reason = format!("the publication {publication:?} {WOULD_GET_THE_TABLE}");
        Err(Refusal::new(Code::FailedPrecondition, reason))
    }

    async fn is_prepared(&self) -> Result<bool, Refusal> {
        match self
            .connection()
            .await
            .map(|connection| self.idle.put(connection))
        {
            Ok(()) => Ok(true),
            Err(refusal) if refusal.message == NO_TABLE => Ok(false),
            Err(refusal) => Err(refusal),
        }
    }
}

impl Connection {
    fn is_open(&self) -> bool {
        !self.client.is_closed()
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
        if let Some(password) = address.password(PASSWORD) {
            config.password(password);
        }
        Self {
            address: Arc::new(address.clone()),
            config,
            table,
            idle: Idle::default(),
        }
    }

    /// Creates the table after the statements in `before`, and returns the connection.
    async fn create(&self, before: &str) -> Result<Client, Refusal> {
        let (client, table) = (self.dial().await?, &self.table);
        let create = format!(
            "{before}; CREATE TABLE IF NOT EXISTS {table} (key bytea PRIMARY KEY, value bytea NOT NULL)"
        );
        first(&client, &create).await?;
        Ok(client)
    }

    async fn connection(&self) -> Result<Connection, Refusal> {
        self.idle.get(Connection::is_open, self.open()).await
    }

    async fn open(&self) -> Result<Connection, Refusal> {
        let (client, table) = (self.dial().await?, &self.table);
        let read = format!("SELECT value FROM {table} WHERE key = $1");
        let write = format!(
            "INSERT INTO {table} VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value"
        );
        // Nothing was written yet when this fails.
        let refuse = |error: Error| match error.code() {
            Some(&SqlState::UNDEFINED_TABLE) => Refusal::new(Code::FailedPrecondition, NO_TABLE),
            _ => Refusal::new(Code::FailedPrecondition, said(&error)),
        };
        Ok(Connection {
            read: client.prepare(&read).await.map_err(refuse)?,
            write: client.prepare(&write).await.map_err(refuse)?,
            client,
        })
    }

    async fn dial(&self) -> Result<Client, Refusal> {
        let attempt = async {
            let socket = dial(&self.address).await;
            let socket = socket.map_err(|error| NoLogin::Failed(error.to_string()))?;
            let dialled = self.config.connect_raw(socket, NoTls).await;
            dialled.map_err(|error| {
                // PgBouncer has one code for all its errors.
                let is_denied = error
                    .code()
                    .is_some_and(|code| code.code().starts_with("28"))
                    || said(&error).contains("authentication failed");
                match is_denied {
                    true => NoLogin::Denied(said(&error)),
                    false => NoLogin::Failed(said(&error)),
                }
            })
        };
        let (client, connection) = self.address.log_in(PASSWORD, attempt).await?;
        // It ends with the client. Requests that are under way get its error.
        tokio::spawn(connection);
        Ok(client)
    }
}

/// Executes statements, and returns the first value that they find.
async fn first(client: &Client, statements: &str) -> Result<Option<String>, Refusal> {
    let found = client.simple_query(statements).await;
    let found = found.map_err(|error| refusal(&error))?;
    Ok(found.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
        _ => None,
    }))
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
const PASSWORD: &str = "PGPASSWORD";
/// Begins a transaction that waits neither for a stalled standby nor long for a lock.
const BEGIN: &str = "BEGIN; SET LOCAL synchronous_commit = local; SET LOCAL lock_timeout = '20s'";
/// Finds a slot that decodes every table of the database. Only Postgres's own plugin keeps to publications, and pglogical to its sets.
const DECODED: &str = "SELECT slot_name FROM pg_replication_slots \
    WHERE database = current_database() AND plugin NOT IN ('pgoutput', 'pglogical_output', 'pglogical')";
const WOULD_GET_THE_TABLE: &str = "would include the measurement's table, which can stop its subscribers for good; \
    name another database of this server in each address: a standby replays all databases in one stream, so the lag is the same";
const NO_TABLE: &str = "the measurement's table does not exist there";
const MOST_CONNECTIONS: u32 = 500;
const LOOK_EVERY: Duration = Duration::from_millis(50);
