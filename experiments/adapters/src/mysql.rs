//! `MariaDB` and `MySQL` with replication: n1 is the primary, all other nodes are its replicas.
//!
//! Reference: <https://mariadb.com/kb/en/standard-replication/>.

mod wire;

use anyhow::{anyhow, ensure};
use bytes::Bytes;
use rustix::process::geteuid;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tidemark_node::request::{Code, Refusal};
use tidemark_proto::id::NodeId;
use tidemark_proto::registry::{Entry, parse, resolve, schema};
use tidemark_store::store::scheme::System;
use tidemark_store::store::{
    Address, Idle, NoLogin, Registers, Server, Soon, Store, attach, own_table,
};
use tidemark_store::system::{
    Build, ForeignStore, ForeignSystem, Nodes, Seat, SharedPort, run, settings_of,
};
use tokio::time::sleep;
use wire::{Connection, PASSWORD, Trouble};

pub(crate) const SYSTEM: System = System {
    scheme: "mysql",
    port: 3306,
    about: "MySQL and MariaDB with replication",
    has_databases: true,
    one_value: true,
    client: "mysql -h 127.0.0.1 -P {port} -u root",
    connect: |links| Registers::over(links, MySql::at),
    attach: |addresses, _| {
        let table = own_table();
        let dial = move |address: Address| {
            ensure!(
                address.database().is_some(),
                "{address} names no database; write one after the port, like {address}/shop"
            );
            Ok(MySql::new(address, table.clone()))
        };
        Box::pin(attach(addresses, dial))
    },
};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct MySqlOptions {
    /// Settings as in `my.cnf`, like `{ rpl_semi_sync_master_enabled = "ON" }`.
    #[serde(default)]
    config: BTreeMap<String, serde_json::Value>,
}

pub(crate) const ENTRY: Entry<Build> = Entry {
    name: "mysql",
    about: "MariaDB: n1 is the primary, and all other nodes are its replicas",
    promises: &[],
    resolve: resolve::<MySqlOptions>,
    schema: schema::<MySqlOptions>,
    build: |options| {
        let options = parse::<MySqlOptions>(options)?;
        Ok(Some(ForeignStore {
            has_primary: true,
            acknowledges_at_once: !options.config.contains_key("rpl_semi_sync_master_enabled"),
            can_pause: true,
            gateways: None,
            nodes: Nodes::Servers(Box::new(options)),
        }))
    },
};

impl ForeignSystem for MySqlOptions {
    fn program(&self) -> (Vec<&str>, &str) {
        (vec!["mariadbd"], "mariadb-server")
    }

    fn shared_port(&self, _: bool) -> Option<SharedPort> {
        None
    }

    fn command(&self, program: &Path, seat: &Seat) -> anyhow::Result<Vec<String>> {
        let data = format!("--datadir={}", seat.data.display());
        let mut common = vec!["--no-defaults".to_owned(), data, LOG_SIZE.to_owned()];
        if geteuid().is_root() {
            common.push("--user=root".to_owned());
        }
        if !seat.data.join("mysql").exists() {
            let mut install = vec!["mariadb-install-db".to_owned()];
            install.extend(common.clone());
            install.push("--auth-root-authentication-method=normal".to_owned());
            run(&install)?;
        }
        // The server executes it whenever it starts.
        let orders = match seat.primary().and_then(|link| link.rsplit_once(':')) {
            None => format!(
                "CREATE DATABASE IF NOT EXISTS {OWN};\nCREATE TABLE IF NOT EXISTS {OWN}.{OWN} {COLUMNS};\n"
            ),
            Some((host, port)) => format!(
                "STOP SLAVE;\nCHANGE MASTER TO MASTER_HOST='{host}', MASTER_PORT={port}, MASTER_USER='root', MASTER_CONNECT_RETRY=1, MASTER_USE_GTID=slave_pos;\nSTART SLAVE;\n"
            ),
        };
        let file = seat.data.join("orders.sql");
        fs::write(&file, orders)?;
        let mut command = vec![program.display().to_string()];
        command.extend(common);
        command.extend([
            format!("--port={}", seat.port),
            format!("--server-id={}", seat.id.number()),
            format!("--init-file={}", file.display()),
        ]);
        command.extend(
            [
                "--bind-address=127.0.0.1",
                "--socket=socket",
                "--log-bin=log",
            ]
            .map(str::to_owned),
        );
        command.push(format!("--max-connections={MOST_CONNECTIONS}"));
        command.extend(settings_of(&self.config).map(|(name, value)| format!("--{name}={value}")));
        Ok(command)
    }

    fn ready(&self, seat: &Seat) -> Soon<anyhow::Result<()>> {
        let server = MySql::at(&format!("127.0.0.1:{}", seat.port));
        Box::pin(async move {
            let server = server?;
            // The table arrives once the server replicates.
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
        Registers::over(links, MySql::at)
    }
}

struct MySql {
    address: Address,
    table: String,
    idle: Idle<Connection>,
}

impl Server for MySql {
    async fn read(&self, key: &[u8]) -> Result<Option<Bytes>, Refusal> {
        let (table, key) = (&self.table, Hex(key));
        self.ask(&format!("SELECT v FROM {table} WHERE k = {key}"))
            .await
    }

    async fn write(&self, key: &[u8], value: Bytes) -> Result<(), Refusal> {
        let (table, key, value) = (&self.table, Hex(key), Hex(&value));
        let write = format!("REPLACE INTO {table} VALUES ({key}, {value})");
        self.ask(&write).await.map(drop)
    }

    async fn remove(&self, key: &[u8]) -> Result<(), Refusal> {
        let (table, key) = (&self.table, Hex(key));
        let delete = format!("DELETE FROM {table} WHERE k = {key}");
        self.ask(&delete).await.map(drop)
    }

    async fn clean(&self, _: Vec<Bytes>) -> Result<(), Refusal> {
        let drop_table = format!("DROP TABLE IF EXISTS {}", self.table);
        self.ask(&drop_table).await.map(drop)
    }

    async fn check(&self, is_first: bool, _: &[u8]) -> Result<(), Refusal> {
        self.ask("SELECT 1").await?;
        // A user without the right to ask may still measure.
        if is_first && let Ok(Some(_)) = self.ask("SHOW REPLICA STATUS").await {
            let reason = "it is a replica; list its primary first";
            return Err(Refusal::new(Code::FailedPrecondition, reason));
        }
        Ok(())
    }

    async fn prepare(&self) -> Result<(), Refusal> {
        let create = format!("CREATE TABLE {} {COLUMNS}", self.table);
        self.ask(&create).await.map(drop)
    }

    async fn is_prepared(&self) -> Result<bool, Refusal> {
        let select = format!("SELECT k FROM {} LIMIT 0", self.table);
        match self.execute(&select).await? {
            Ok(_) => Ok(true),
            Err(Trouble::Refused {
                code: NO_SUCH_TABLE,
                ..
            }) => Ok(false),
            Err(trouble) => Err(refusal(&trouble)),
        }
    }
}

impl MySql {
    /// A server of a run.
    fn at(address: &str) -> anyhow::Result<Self> {
        let address = format!("{}://{address}/{OWN}", SYSTEM.scheme).parse();
        let address = address.map_err(|error: String| anyhow!(error))?;
        Ok(Self::new(address, OWN.to_owned()))
    }

    fn new(address: Address, table: String) -> Self {
        Self {
            address,
            table,
            idle: Idle::default(),
        }
    }

    /// Executes a statement, and returns the first value that it finds. If it is given up, its connection is closed.
    async fn ask(&self, statement: &str) -> Result<Option<Bytes>, Refusal> {
        self.execute(statement)
            .await?
            .map_err(|trouble| refusal(&trouble))
    }

    /// The outer error says that there is no connection.
    async fn execute(&self, statement: &str) -> Result<Result<Option<Bytes>, Trouble>, Refusal> {
        let dial = self.address.log_in(PASSWORD, self.dial());
        let mut connection = self.idle.get(Connection::is_open, dial).await?;
        let answer = connection.ask(statement).await;
        if !matches!(answer, Err(Trouble::Broken(_))) {
            self.idle.put(connection);
        }
        Ok(answer)
    }

    async fn dial(&self) -> Result<Connection, NoLogin> {
        let dialled = async {
            let mut connection = Connection::dial(&self.address).await?;
            // An open transaction would read one snapshot for ever, and its lock would hold up the replica's applier.
            connection.ask("SET autocommit = 1").await?;
            Ok(connection)
        };
        dialled.await.map_err(|trouble| match trouble {
            Trouble::Refused { code, .. } if DENIALS.contains(&code) => {
                NoLogin::Denied(trouble.to_string())
            }
            trouble => NoLogin::Failed(trouble.to_string()),
        })
    }
}

fn refusal(trouble: &Trouble) -> Refusal {
    let code = match trouble {
        Trouble::Refused { .. } | Trouble::Unsupported(_) => Code::FailedPrecondition,
        Trouble::Broken(_) => Code::Unavailable,
    };
    Refusal::new(code, trouble.to_string())
}

/// Bytes as a literal, whatever they are.
struct Hex<'a>(&'a [u8]);

impl std::fmt::Display for Hex<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("X'")?;
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))?;
        f.write_char('\'')
    }
}

/// The database and the table of a server that a plan starts.
const OWN: &str = "tidemark";
const COLUMNS: &str = "(k VARBINARY(255) PRIMARY KEY, v LONGBLOB NOT NULL)";
/// Error codes of MySQL and MariaDB.
const NO_SUCH_TABLE: u16 = 1146;
/// Access denied (twice), host blocked, password expired, and account locked or blocked (twice in each of the two).
const DENIALS: [u16; 8] = [1045, 1698, 1129, 1862, 3118, 3955, 4150, 4151];
/// Enough for a run. By default, every server takes 100 MB.
const LOG_SIZE: &str = "--innodb-log-file-size=16M";
const MOST_CONNECTIONS: u32 = 500;
const LOOK_EVERY: Duration = Duration::from_millis(50);
