//! Reads and writes the rows of a table with a key and a value.

use super::wire::{Connection, QueryError};
use super::{OWN, SYSTEM};
use crate::sql::{Row, hex};
use async_trait::async_trait;
use bytes::Bytes;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use tidemark_replica::request::{Refusal, StatusCode};
use tidemark_store::{
    Address, ConnectionChoice, ConnectionPool, Credentials, IdentifiedValue, LoginError,
    MeasurementName, RegisterServer, element_range,
};

pub(super) struct MySqlClient {
    pub(super) address: Address,
    pub(super) table: Arc<SharedTable>,
    pub(super) idle: ConnectionPool<Connection>,
    /// Whether the user may not ask for the status of replication.
    pub(super) is_status_hidden: AtomicBool,
}

/// The table that all servers of a run or a measurement use. It is in the database of the connection, because some filters of
/// replication judge a new table by that database, and its rows by their own.
#[derive(Default)]
pub(super) struct SharedTable {
    /// In `MariaDB`, the primary's `gtid_binlog_state` at the last poll.
    pub(super) logged: Mutex<String>,
    pub(super) name: String,
    /// The names of the key and the value, if the owner has made the table.
    pub(super) columns: OnceLock<[String; 2]>,
    pub(super) is_owners: bool,
    /// Is in the name of the measurement's own table, or in its keys in the owner's.
    pub(super) mark: MeasurementName,
}

#[async_trait]
impl RegisterServer for MySqlClient {
    async fn read(&self, key: &[u8]) -> Result<Option<Bytes>, Refusal> {
        Ok(self.find(key, "''").await?.1)
    }

    async fn write(&self, key: &[u8], value: Bytes) -> Result<(), Refusal> {
        self.rows(&self.table.replace(key, &value)).await.map(drop)
    }

    async fn remove(&self, key: &[u8]) -> Result<(), Refusal> {
        let (table, [k, _]) = (quoted(&self.table.name), self.table.columns());
        let delete = format!("DELETE FROM {table} WHERE {k} = X'{}'", hex(key));
        self.rows(&delete).await.map(drop)
    }

    async fn compare_and_set(
        &self,
        key: &[u8],
        expected: Option<Bytes>,
        value: Bytes,
    ) -> Result<bool, Refusal> {
        let (table, [k, v]) = (quoted(&self.table.name), self.table.columns());
        let (key, value) = (hex(key), hex(&value));
        let change = match expected.as_deref().map(hex) {
            Some(old) => format!(
                "UPDATE {table} SET {v} = X'{value}' WHERE {k} = X'{key}' AND {v} = X'{old}'"
            ),
            None => format!("INSERT IGNORE INTO {table} ({k}, {v}) VALUES (X'{key}', X'{value}')"),
        };
        let mut connection = self.connection(ConnectionChoice::Any).await?;
        if let Err(error) = connection.rows(&change).await {
            return self.keep(connection, Err(error)).map_err(refusal);
        }
        let count = connection.rows("SELECT ROW_COUNT() AS changed").await;
        let unsure = |error: QueryError| Refusal::new(StatusCode::Unavailable, error.to_string());
        let count = self.keep(connection, count).map_err(unsure)?;
        Ok(count.iter().any(|row| row.is("changed", "1")))
    }

    async fn members(&self, set: &[u8]) -> Result<Vec<Bytes>, Refusal> {
        let (table, [k, v]) = (quoted(&self.table.name), self.table.columns());
        let [first, end] = element_range(set).map(|key| hex(&key));
        let select =
            format!("SELECT {v} AS value FROM {table} WHERE {k} >= X'{first}' AND {k} < X'{end}'");
        let rows = self.rows(&select).await?;
        Ok(rows
            .iter()
            .filter_map(|row| row.bytes("value").cloned())
            .collect())
    }

    async fn leads(&self) -> Result<bool, Refusal> {
        let rows = self.rows("SELECT @@server_id AS id").await?;
        Ok(rows.iter().any(|row| row.is("id", "1")))
    }
}

impl MySqlClient {
    pub(super) fn new(address: Address, table: Arc<SharedTable>) -> Self {
        Self {
            address,
            table,
            idle: ConnectionPool::default(),
            is_status_hidden: AtomicBool::new(false),
        }
    }

    /// A server of a run.
    pub(super) fn at(place: &str) -> anyhow::Result<Self> {
        let login = Credentials {
            database: Some(OWN.to_owned()),
            ..Credentials::default()
        };
        let table = SharedTable {
            name: OWN.to_owned(),
            ..SharedTable::default()
        };
        let address = Address::of_run(&SYSTEM, place, login)?;
        Ok(Self::new(address, Arc::new(table)))
    }

    /// Reads a value, and an expression that tells the server. A table that has not arrived yet has no values.
    pub(super) async fn find(
        &self,
        key: &[u8],
        identity: &str,
    ) -> Result<IdentifiedValue, Refusal> {
        let (table, [k, v]) = (quoted(&self.table.name), self.table.columns());
        let select = format!("SELECT {identity} AS identity");
        let both = format!(
            "{select}, (SELECT {v} FROM {table} WHERE {k} = X'{}') AS value",
            hex(key)
        );
        let mut connection = self.connection(ConnectionChoice::Any).await?;
        let rows = match connection.rows(&both).await {
            Err(QueryError::Refused {
                code: NO_SUCH_TABLE,
                ..
            }) => connection.rows(&select).await,
            rows => rows,
        };
        let rows = self.keep(connection, rows).map_err(refusal)?;
        let row = rows.into_iter().next().unwrap_or_default();
        let identity = row.text("identity").unwrap_or_default();
        Ok((identity.into(), row.bytes("value").cloned()))
    }

    /// Executes a statement. If it is given up, its connection is closed.
    pub(super) async fn rows(&self, statement: &str) -> Result<Vec<Row>, Refusal> {
        self.execute(statement).await?.map_err(refusal)
    }

    /// The outer error says that there is no connection.
    pub(super) async fn execute(
        &self,
        statement: &str,
    ) -> Result<Result<Vec<Row>, QueryError>, Refusal> {
        let mut connection = self.connection(ConnectionChoice::Any).await?;
        let rows = connection.rows(statement).await;
        Ok(self.keep(connection, rows))
    }

    /// Keeps a connection unless it is broken.
    pub(super) fn keep<T>(
        &self,
        connection: Connection,
        result: Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        if !matches!(result, Err(QueryError::Broken(_))) {
            self.idle.put(connection);
        }
        result
    }

    pub(super) async fn connection(&self, over: ConnectionChoice) -> Result<Connection, Refusal> {
        let dial = self.address.log_in(|password| self.dial(password));
        match over {
            ConnectionChoice::New => dial.await,
            ConnectionChoice::Any => self.idle.get(Connection::is_open, dial).await,
        }
    }

    async fn dial(&self, password: Option<String>) -> Result<Connection, LoginError> {
        let dialled = async {
            let mut connection =
                Connection::dial(&self.address, &password.unwrap_or_default()).await?;
            // An open transaction would read one snapshot for ever, and its lock would hold up the replica's applier.
            connection.rows("SET autocommit = 1").await?;
            Ok(connection)
        };
        dialled.await.map_err(|trouble| match trouble {
            QueryError::Refused { code, .. } if DENIALS.contains(&code) => {
                LoginError::Denied(trouble.to_string())
            }
            trouble => LoginError::Failed(trouble.to_string()),
        })
    }
}

impl SharedTable {
    pub(super) fn columns(&self) -> [String; 2] {
        match self.columns.get() {
            Some([key, value]) => [quoted(key), quoted(value)],
            None => ["k", "v"].map(str::to_owned),
        }
    }

    pub(super) fn replace(&self, key: &[u8], value: &[u8]) -> String {
        let (table, [k, v]) = (quoted(&self.name), self.columns());
        format!(
            "REPLACE INTO {table} ({k}, {v}) VALUES (X'{}', X'{}')",
            hex(key),
            hex(value)
        )
    }
}

pub(super) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// After most errors, such as that of a server that shuts down or of a pooler, a write may have happened.
pub(super) fn refusal(trouble: QueryError) -> Refusal {
    let code = match &trouble {
        QueryError::Refused { code, .. } if SHORTAGES.contains(code) => {
            StatusCode::ResourceExhausted
        }
        QueryError::Refused { code, .. } if NOT_DONE.contains(code) => {
            StatusCode::FailedPrecondition
        }
        QueryError::Unsupported(_) => StatusCode::FailedPrecondition,
        QueryError::Refused { .. } | QueryError::Broken(_) => StatusCode::Unavailable,
    };
    Refusal::new(code, trouble.to_string())
}

pub(super) const IDENTITY: &str = "CONCAT(@@server_id, ' ', @@hostname, ' ', @@port)";
/// Error codes of MySQL and MariaDB.
pub(super) const NO_SUCH_TABLE: u16 = 1146;
/// Access denied (twice), host blocked, password expired, and account locked or blocked (twice in each of the two).
const DENIALS: [u16; 8] = [1045, 1698, 1129, 1862, 3118, 3955, 4150, 4151];
/// No right (twice), no table, too long a value, and read-only (three times).
const NOT_DONE: [u16; 7] = [1044, 1142, NO_SUCH_TABLE, 1406, 1290, 1792, 1836];
/// A full disk or table, a full cache of the binary log, no memory (three times), a lock timeout, a full lock table, and a deadlock.
const SHORTAGES: [u16; 9] = [1021, 1114, 1197, 1037, 1038, 1041, 1205, 1206, 1213];
