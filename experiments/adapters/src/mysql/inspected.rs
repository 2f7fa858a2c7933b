//! What a measurement asks `MySQL` and `MariaDB` about themselves and its rights, and how it creates and removes its rows.

use super::COLUMNS;
use super::client::{MySql, NO_SUCH_TABLE, Table, quoted, refusal};
use super::wire::{Connection, Trouble};
use crate::sql::{Row, names, of_first_release, refused};
use anyhow::ensure;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tidemark_node::request::Refusal;
use tidemark_store::store::{
    self, Address, Duty, Facts, Followed, Inspected, Leftover, Looked, Mark, Over, OwnFigure, Role,
    Setup, Source,
};

pub(super) async fn inspect(
    addresses: Vec<Address>,
    setup: Setup,
) -> anyhow::Result<Vec<Arc<dyn Followed>>> {
    let (database, name) = names(&setup, str::to_owned)?;
    let table = Arc::new(Table {
        is_owners: name.is_some(),
        name: name.unwrap_or_else(|| setup.mark.table()),
        mark: setup.mark,
        ..Table::default()
    });
    let dial = |mut address: Address| {
        address.login.database = database.clone().or(address.login.database);
        ensure!(
            address.login.database.is_some(),
            "{address} names no database; write one after the port, like {address}/shop, or use --schema"
        );
        Ok(MySql::new(address, Arc::clone(&table)))
    };
    Ok(vec![store::inspect(addresses, &setup, dial).await?])
}

impl Inspected for MySql {
    const OWN_FIGURE: Option<OwnFigure> = Some(OwnFigure {
        name: "Seconds_Behind_Source, in whole seconds",
        unit: "seconds",
    });
    const PROMOTION_IS_FINAL: bool = false;

    async fn facts(&self, over: Over) -> Result<Facts, Refusal> {
        let mut connection = self.connection(over).await?;
        let facts = self.ask(&mut connection).await;
        self.keep(connection, facts).map_err(refusal)
    }

    fn narrow(&self) {
        self.idle.narrow();
    }

    async fn vet(&self, duty: Duty, key: &[u8]) -> Result<Vec<String>, Refusal> {
        let table = quoted(&self.table.name);
        if self.table.is_owners {
            self.find_columns().await?;
        }
        self.may("SELECT", &format!("SELECT 1 FROM {table} LIMIT 0"))
            .await?;
        if duty == Duty::Reads {
            return Ok(Vec::new());
        }
        let replace = format!("EXPLAIN {}", self.table.replace(key, b""));
        self.may("INSERT and DELETE", &replace).await?;
        let mut notes = Vec::new();
        if !self.table.is_owners {
            // Both fail, since neither table exists, but the server checks the right first.
            self.may(
                "CREATE",
                &format!("CREATE TABLE {table} LIKE {}_", self.table.name),
            )
            .await?;
            self.may("DROP", &format!("DROP TABLE {table}")).await?;
            notes.extend(
                self.tables()
                    .await?
                    .iter()
                    .filter_map(|name| of_first_release(name)),
            );
        }
        if self.is_status_hidden.load(Ordering::Relaxed) {
            notes.push(STATUS_HIDDEN.to_owned());
        }
        Ok(notes)
    }

    fn intent(&self) -> String {
        let database = self.address.login.database.as_deref().unwrap_or_default();
        let Table { name, mark, .. } = &*self.table;
        match self.table.is_owners {
            true => format!(
                "rows of the table {database}.{name} whose keys begin with {mark}, and are deleted at the end"
            ),
            false => format!("the new table {database}.{name}, which is dropped at the end"),
        }
    }

    async fn prepare(&self) -> Result<(), Refusal> {
        if !self.table.is_owners {
            self.rows(&format!("CREATE TABLE {} {COLUMNS}", self.table.name))
                .await?;
        }
        Ok(())
    }

    async fn look(&self, key: &[u8]) -> Result<Looked, Refusal> {
        self.find(key, IDENTITY).await
    }

    async fn clean(&self, _: Vec<Bytes>) -> Result<(), Refusal> {
        self.sweep(self.table.mark).await
    }

    async fn leftovers(&self) -> Result<Vec<Leftover>, Refusal> {
        let [k, v] = self.table.columns();
        let beats = async |table: &str| {
            let select = format!(
                "SELECT {k} AS k, {v} AS v FROM {} WHERE {k} LIKE 'tidemark-%:beat'",
                quoted(table)
            );
            self.rows(&select).await
        };
        if self.table.is_owners {
            let rows = beats(&self.table.name).await?;
            let left = rows.iter().filter_map(|row| {
                let (mark, beat) = (Mark::of(&row.text("k")?)?, row.bytes("v").cloned());
                Some(Leftover { mark, beat })
            });
            return Ok(left.collect());
        }
        let mut left = Vec::new();
        for mark in self
            .tables()
            .await?
            .iter()
            .filter_map(|name| Mark::of(name))
        {
            // Its measurement may have dropped it just now.
            if let Ok(rows) = beats(&mark.table()).await {
                let beat = rows.first().and_then(|row| row.bytes("v").cloned());
                left.push(Leftover { mark, beat });
            }
        }
        Ok(left)
    }

    async fn sweep(&self, mark: Mark) -> Result<(), Refusal> {
        let (table, [k, _]) = (quoted(&self.table.name), self.table.columns());
        let remove = match self.table.is_owners {
            // With `sql_safe_updates`, a server refuses it without a limit.
            true => format!(
                "DELETE FROM {table} WHERE {k} LIKE '{}%' ORDER BY {k} LIMIT {}",
                mark.prefix(),
                u32::MAX
            ),
            false => format!("DROP TABLE IF EXISTS {}", mark.table()),
        };
        self.rows(&remove).await.map(drop)
    }
}

impl MySql {
    async fn ask(&self, connection: &mut Connection) -> Result<Facts, Trouble> {
        let select = format!("SELECT {IDENTITY} AS identity, @@max_user_connections AS most");
        let mut about = connection.rows(&select).await?.pop().unwrap_or_default();
        for show in [VARIABLES, STATUS] {
            let rows = connection.rows(show).await?.into_iter();
            (about.0).extend(
                rows.filter_map(|row| {
                    Some((row.text("Variable_name")?, row.bytes("Value")?.clone()))
                }),
            );
        }
        let version = about.text("version").unwrap_or_default();
        let is_maria = version.contains("MariaDB");
        let channels = self.channels(connection, is_maria).await?;
        let cluster = [
            "wsrep_cluster_state_uuid",
            "group_replication_group_name",
            "aurora_version",
        ];
        let cluster = cluster.into_iter().find_map(|name| about.text(name));
        let number = |name| about.number::<u64>(name);
        let free = number("max_connections").zip(number("Threads_connected"));
        let free = free.map(|(most, used)| most.saturating_sub(used));
        let mut free_for_user = number("most").filter(|most| *most > 0);
        if let Some(free) = &mut free_for_user {
            let open = connection
                .rows(OWN_CONNECTIONS)
                .await?
                .pop()
                .unwrap_or_default();
            *free = free.saturating_sub(open.number("n").unwrap_or(1));
        }
        let place = about.text("hostname").zip(about.text("port"));
        let mut facts = Facts {
            identity: about.text("identity").unwrap_or_default().into(),
            name: place.map(|(host, port)| format!("{host}:{port}")),
            version: format!(
                "{} {}",
                if is_maria { "MariaDB" } else { "MySQL" },
                version.split('-').next().unwrap_or_default()
            ),
            read_only: (about.is("read_only", "ON") || about.is("innodb_read_only", "ON"))
                .then(|| "it is read-only, as replicas are; list the primary first".to_owned()),
            ids: about.text("server_id").into_iter().collect(),
            free_connections: free.into_iter().chain(free_for_user).min(),
            database: self.address.login.database.clone(),
            ..Facts::default()
        };
        match channels {
            Some(channels) if !channels.is_empty() => follow(&mut facts, &channels),
            _ if cluster.is_some() => {}
            Some(_) => facts.role = Role::Primary,
            // MariaDB tells this much to everybody.
            None if about.is("Slave_running", "ON") => facts.role = Role::Replica,
            None if about.is("Slaves_running", "0") => {
                facts.stopped = Some("it is no replica, or its replication is stopped".to_owned());
            }
            None if about.text("Slaves_running").is_some() => facts.role = Role::Detached,
            None => {}
        }
        Ok(facts)
    }

    /// A row for each source that the server is set to follow; `None` if the user may not ask.
    async fn channels(
        &self,
        connection: &mut Connection,
        is_maria: bool,
    ) -> Result<Option<Vec<Row>>, Trouble> {
        let first = if is_maria {
            "SHOW ALL SLAVES STATUS"
        } else {
            "SHOW REPLICA STATUS"
        };
        for show in [first, "SHOW SLAVE STATUS"] {
            if self.is_status_hidden.load(Ordering::Relaxed) {
                break;
            }
            match connection.rows(show).await {
                Err(Trouble::Refused { code: SYNTAX, .. }) => {}
                Err(Trouble::Refused { code: NO_RIGHT, .. }) => break,
                rows => return rows.map(Some),
            }
        }
        self.is_status_hidden.store(true, Ordering::Relaxed);
        Ok(None)
    }

    /// Refuses if a statement that changes nothing fails for another reason than a missing table.
    async fn may(&self, right: &str, statement: &str) -> Result<(), Refusal> {
        match self.execute(statement).await? {
            Ok(_)
            | Err(Trouble::Refused {
                code: NO_SUCH_TABLE | UNKNOWN_TABLE,
                ..
            }) => Ok(()),
            Err(Trouble::Refused {
                code: NO_RIGHT_TO_TABLE,
                message,
            }) => refused(match self.table.is_owners {
                true => format!("{message}; grant {right}"),
                false => format!(
                    "{message}; grant {right}, or name a table that the owner has made with --table"
                ),
            }),
            Err(trouble) => Err(refusal(trouble)),
        }
    }

    /// A replica that gets a row of a table that it lacks stops, so each one is asked.
    async fn find_columns(&self) -> Result<(), Refusal> {
        let name = &self.table.name;
        let mut columns = match self
            .execute(&format!("SHOW COLUMNS FROM {}", quoted(name)))
            .await?
        {
            Err(Trouble::Refused {
                code: NO_SUCH_TABLE,
                ..
            }) => {
                return refused(format!(
                    "it has no table {name}; its owner makes it at the primary with CREATE TABLE {name} {COLUMNS}"
                ));
            }
            columns => columns.map_err(refusal)?,
        };
        columns.sort_by_key(|column| !column.is("Key", "PRI"));
        let fits = |column: &Row| {
            let kind = column.text("Type").unwrap_or_default();
            let length = kind
                .split(['(', ')'])
                .nth(1)
                .and_then(|it| it.parse::<u32>().ok());
            let kinds = ["varbinary", "varchar", "blob", "text"];
            kinds.iter().any(|fit| kind.contains(fit)) && length.is_none_or(|length| length >= 100)
        };
        match &columns[..] {
            [key, value]
                if key.is("Key", "PRI") && !value.is("Key", "PRI") && columns.iter().all(fits) =>
            {
                let names = [key, value].map(|column| column.text("Field").unwrap_or_default());
                self.table.columns.get_or_init(|| names);
                Ok(())
            }
            _ => refused(format!(
                "the table {name} is not for measurements; it must have only two columns, each for 100 letters or bytes, like {COLUMNS}"
            )),
        }
    }

    async fn tables(&self) -> Result<Vec<String>, Refusal> {
        let rows = self.rows("SHOW TABLES LIKE 'tidemark%'").await?;
        let name = |row: &Row| row.text(&row.0.first()?.0);
        Ok(rows.iter().filter_map(name).collect())
    }
}

/// Adds what the status of replication says. A primary often keeps the channel that it had before a switchover.
fn follow(facts: &mut Facts, channels: &[Row]) {
    // MySQL has renamed the columns, and MariaDB has not.
    let get = |channel: &Row, name: &str| {
        let renamed = name.replace("Master", "Source").replace("Slave", "Replica");
        channel.text(name).or_else(|| channel.text(&renamed))
    };
    let runs = |channel: &Row, thread: &str| {
        get(channel, &format!("Slave_{thread}_Running")).as_deref() == Some("Yes")
    };
    let seconds = |name| {
        channels
            .iter()
            .filter_map(|it| get(it, name)?.parse().ok())
            .max()
            .map(Duration::from_secs)
    };
    if channels.iter().any(|channel| runs(channel, "IO")) {
        facts.role = Role::Replica;
    } else if channels
        .iter()
        .any(|it| runs(it, "SQL") || get(it, "Slave_IO_Running").as_deref() != Some("No"))
    {
        facts.role = Role::Detached;
    }
    let source = |channel| {
        Some(Source {
            id: get(channel, "Master_Server_Id").filter(|id| id != "0")?,
            words: format!(
                "{}:{}",
                get(channel, "Master_Host")?,
                get(channel, "Master_Port")?
            ),
        })
    };
    facts.sources = channels.iter().filter_map(source).collect();
    facts.delay = seconds("SQL_Delay").unwrap_or_default();
    facts.lag = seconds("Seconds_Behind_Master");
    facts.position = Some(
        channels
            .iter()
            .filter_map(|it| get(it, "Exec_Master_Log_Pos"))
            .collect(),
    );
    facts.database.take_if(|_| {
        channels
            .iter()
            .any(|it| it.text("Replicate_Rewrite_DB").is_some())
    });
    let stopped = |channel: &Row| {
        let threads = [
            ("SQL", "its applier is stopped"),
            ("IO", "it is not connected to its primary"),
        ];
        let (thread, why) = threads
            .into_iter()
            .find(|(thread, _)| !runs(channel, thread))?;
        let error = channel.text(&format!("Last_{thread}_Error"));
        Some(error.map_or(why.to_owned(), |error| format!("{why}: {error}")))
    };
    let all: Option<Vec<_>> = channels.iter().map(stopped).collect();
    facts.stopped = all.and_then(|all| all.into_iter().next());
}

const IDENTITY: &str = "CONCAT(@@server_id, ' ', @@hostname, ' ', @@port)";
const VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'server_id', 'hostname', 'port', 'read_only', \
    'innodb_read_only', 'max_connections', 'group_replication_group_name', 'aurora_version')";
const STATUS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Threads_connected', 'Slave_running', 'Slaves_running', 'wsrep_cluster_state_uuid')";
const OWN_CONNECTIONS: &str = "SELECT COUNT(*) AS n FROM information_schema.PROCESSLIST WHERE USER = SUBSTRING_INDEX(USER(), '@', 1)";
const STATUS_HIDDEN: &str = "The user may not ask for the status of replication, so the servers' roles were checked only in part. \
    Grant REPLICATION CLIENT (in MariaDB, SLAVE MONITOR) for that, and for the store's own figure.";
/// Error codes of MySQL and MariaDB.
const UNKNOWN_TABLE: u16 = 1051;
const SYNTAX: u16 = 1064;
const NO_RIGHT_TO_TABLE: u16 = 1142;
const NO_RIGHT: u16 = 1227;
