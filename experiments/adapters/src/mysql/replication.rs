//! What a server of `MySQL` or `MariaDB` says of itself and its replication.

use super::client::{IDENTITY, MySqlClient};
use super::wire::{Connection, QueryError};
use crate::sql::Row;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tidemark_store::{ReplicationChannel, Role, ServerStatus, UpstreamServer};

impl MySqlClient {
    pub(super) async fn ask(
        &self,
        connection: &mut Connection,
    ) -> Result<ServerStatus, QueryError> {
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
        let mut facts = ServerStatus {
            identity: about.text("identity").unwrap_or_default().into(),
            name: place.map(|(host, port)| format!("{host}:{port}")),
            version: format!(
                "{} {}",
                if is_maria { "MariaDB" } else { "MySQL" },
                version.split('-').next().unwrap_or_default()
            ),
            read_only: (about.is("read_only", "ON") || about.is("innodb_read_only", "ON"))
                .then(|| "it is read-only, as replicas are; list the primary first".to_owned()),
            has_gtids: is_maria || about.is("gtid_mode", "ON"),
            ids: about.text("server_id").into_iter().collect(),
            free_connections: free.into_iter().chain(free_for_user).min(),
            database: self.address.login.database.clone(),
            ..ServerStatus::default()
        };
        match channels {
            Some(channels) if !channels.is_empty() => follow(&mut facts, &channels),
            _ if cluster.is_some() => facts.role = Role::Peer,
            Some(_) => facts.role = Role::Primary,
            // MariaDB tells this much to everybody.
            None if about.is("Slave_running", "ON") => facts.role = Role::Replica,
            None if about.text("Slaves_running").is_some_and(|it| it != "0") => {
                facts.role = Role::Detached
            }
            None if has_only_own_writes(connection, is_maria).await? => facts.role = Role::Primary,
            None if about.is("Slaves_running", "0") => {
                facts.stopped = Some("it is no replica, or its replication is stopped".to_owned());
            }
            None => {}
        }
        Ok(facts)
    }

    /// A row for each source that the server is set to follow; `None` if the user may not ask.
    pub(super) async fn channels(
        &self,
        connection: &mut Connection,
        is_maria: bool,
    ) -> Result<Option<Vec<Row>>, QueryError> {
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
                Err(QueryError::Refused { code: SYNTAX, .. }) => {}
                Err(QueryError::Refused { code: NO_RIGHT, .. }) => break,
                rows => return rows.map(Some),
            }
        }
        self.is_status_hidden.store(true, Ordering::Relaxed);
        Ok(None)
    }
}

/// A column of the status by the name that `MariaDB` has. `MySQL` has renamed them.
pub(super) fn field(channel: &Row, name: &str) -> Option<String> {
    let renamed = name.replace("Master", "Source").replace("Slave", "Replica");
    channel.text(name).or_else(|| channel.text(&renamed))
}

/// Adds what the status of replication says. A primary often keeps the channel that it had before a switchover.
fn follow(facts: &mut ServerStatus, channels: &[Row]) {
    let is_trying =
        |it: &Row| runs(it, "SQL") || field(it, "Slave_IO_Running").as_deref() != Some("No");
    if channels.iter().any(|channel| runs(channel, "IO")) {
        facts.role = Role::Replica;
    } else if channels.iter().any(is_trying) {
        facts.role = Role::Detached;
    }
    let source = |row| {
        Some(UpstreamServer {
            id: field(row, "Master_Server_Id").filter(|id| id != "0")?,
            words: format!(
                "{}:{}",
                field(row, "Master_Host")?,
                field(row, "Master_Port")?
            ),
            channel: Some(channel(row)),
        })
    };
    facts.sources = channels.iter().filter_map(source).collect();
    // Until it is known which source is measured, the slowest channel that runs stands for all.
    let states = channels.iter().map(channel);
    facts.set(
        states
            .max_by_key(|it| (it.stopped.is_none(), it.lag))
            .unwrap_or_default(),
    );
    facts.database.take_if(|_| {
        channels
            .iter()
            .any(|it| it.text("Replicate_Rewrite_DB").is_some())
    });
}

fn channel(row: &Row) -> ReplicationChannel {
    let seconds = |name| field(row, name)?.parse().ok().map(Duration::from_secs);
    let threads = [
        ("SQL", "its applier is stopped"),
        ("IO", "it is not connected to its primary"),
    ];
    let stopped = threads.into_iter().find(|(thread, _)| !runs(row, thread));
    ReplicationChannel {
        stopped: stopped.map(|(thread, why)| {
            let error = row.text(&format!("Last_{thread}_Error"));
            error.map_or(why.to_owned(), |error| format!("{why}: {error}"))
        }),
        delay: seconds("SQL_Delay").unwrap_or_default(),
        position: Some(field(row, "Exec_Master_Log_Pos").unwrap_or_default()),
        lag: seconds("Seconds_Behind_Master"),
    }
}

fn runs(channel: &Row, thread: &str) -> bool {
    field(channel, &format!("Slave_{thread}_Running")).as_deref() == Some("Yes")
}

/// Whether its GTIDs show that it has never applied a write of another server. Any user may ask that.
async fn has_only_own_writes(
    connection: &mut Connection,
    is_maria: bool,
) -> Result<bool, QueryError> {
    let condition = match is_maria {
        true => "@@gtid_slave_pos = '' AND @@gtid_binlog_pos <> ''",
        false => {
            "@@global.gtid_mode = 'ON' AND @@global.gtid_executed LIKE CONCAT(@@server_uuid, ':%') AND @@global.gtid_executed NOT LIKE '%,%'"
        }
    };
    match connection.rows(&format!("SELECT {condition} AS own")).await {
        Err(QueryError::Refused { .. }) => Ok(false),
        rows => Ok(rows?.iter().any(|row| row.is("own", "1"))),
    }
}

const VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'server_id', 'hostname', 'port', 'read_only', \
    'gtid_mode', 'innodb_read_only', 'max_connections', 'group_replication_group_name', 'aurora_version')";
const STATUS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Threads_connected', 'Slave_running', 'Slaves_running', 'wsrep_cluster_state_uuid')";
const OWN_CONNECTIONS: &str = "SELECT COUNT(*) AS n FROM information_schema.PROCESSLIST WHERE USER = SUBSTRING_INDEX(USER(), '@', 1)";
/// Error codes of MySQL and MariaDB.
const SYNTAX: u16 = 1064;
const NO_RIGHT: u16 = 1227;
