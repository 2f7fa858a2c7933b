//! The position of a server of `MySQL` or `MariaDB` in the primary's transactions: by GTIDs, or without them by the place in its binary log.
//!
//! Reference: <https://dev.mysql.com/doc/refman/8.4/en/replication-gtids-concepts.html>; <https://mariadb.com/kb/en/gtid/>.

use super::client::{IDENTITY, MySqlClient, refusal};
use super::replication::field;
use super::wire::{Connection, QueryError};
use crate::sql::refused;
use std::sync::PoisonError;
use tidemark_replica::request::Refusal;
use tidemark_store::{
    ConnectionChoice, MonitoredServer as _, PositionReading, ReplicationPosition, Role,
    ServerStatus, SurveyWarning,
};

impl MySqlClient {
    pub(super) async fn transactions(
        &self,
        primary: &ServerStatus,
    ) -> Result<PositionReading, Refusal> {
        let mut connection = self.connection(ConnectionChoice::Any).await?;
        let reading = self.read_position(&mut connection, primary).await;
        let reading = self.keep(connection, reading).map_err(refusal)?;
        reading.map_or_else(|| refused(NO_POSITION), Ok)
    }

    /// Refuses a server whose position does not follow the writes.
    pub(super) async fn vet_position(
        &self,
        is_primary: bool,
    ) -> Result<Vec<SurveyWarning>, Refusal> {
        let facts = self.facts(ConnectionChoice::Any).await?;
        if !is_primary {
            return match is_maria(&facts) && facts.role == Role::Peer {
                true => refused(
                    "the members of a Galera cluster do not share GTIDs; leave out --read-only",
                ),
                false if is_maria(&facts) && facts.sources.len() > 1 => {
                    let row = self.rows("SELECT @@gtid_slave_pos AS applied").await?.pop();
                    let applied = row.and_then(|it| it.text("applied")).unwrap_or_default();
                    let is_shared = applied.split(',').count() < facts.sources.len();
                    Ok(Vec::from_iter(
                        is_shared.then(|| SurveyWarning::Doubt(SHARED_DOMAIN.to_owned())),
                    ))
                }
                false => Ok(Vec::new()),
            };
        }
        let logs = self.rows("SELECT @@log_bin AS logs").await?;
        if !logs.iter().any(|it| it.is("logs", "1")) {
            return refused("it has no binary log, and so no position");
        }
        let mode = self
            .rows("SHOW GLOBAL VARIABLES LIKE 'group_replication_single_primary_mode'")
            .await?;
        let is_one_of_several = facts.role == Role::Peer
            && mode.iter().any(|it| it.is("Value", "OFF"))
            || facts.role == Role::Replica && !facts.has_gtids;
        let doubt = is_one_of_several.then(|| SurveyWarning::Doubt(SEVERAL_PRIMARIES.to_owned()));
        let note = (!facts.has_gtids).then(|| SurveyWarning::Note(NO_GTIDS.to_owned()));
        Ok(doubt.into_iter().chain(note).collect())
    }

    /// `None` if the server tells no position. The primary decides which kind counts, since a replica may assign GTIDs of its own.
    async fn read_position(
        &self,
        connection: &mut Connection,
        primary: &ServerStatus,
    ) -> Result<Option<PositionReading>, QueryError> {
        let columns = match is_maria(primary) {
            true => {
                "CONCAT('-', @@server_id, '-') AS own, @@gtid_binlog_state AS gtids, @@gtid_binlog_pos AS newest, @@gtid_slave_pos AS applied"
            }
            false => "@@server_uuid AS own, @@global.gtid_executed AS gtids",
        };
        let select = format!("SELECT {IDENTITY} AS identity, @@read_only AS term, {columns}");
        let row = connection.rows(&select).await?.pop().unwrap_or_default();
        let text = |column| row.text(column).unwrap_or_default();
        let is_primary = text("identity") == *primary.identity;
        let mut gtids = text("gtids");
        // Of two servers that follow each other, each is the primary only of its own writes.
        if is_primary && primary.role == Role::Replica {
            gtids = gtids
                .split_inclusive(',')
                .filter(|it| it.contains(&text("own")))
                .collect();
        }
        let mut commits = None;
        let position = if is_maria(primary) {
            let mut logged = self
                .table
                .logged
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            Some(if is_primary {
                *logged = text("gtids");
                commits = Some(sequence_numbers(&text("newest"), "").count());
                sequence_numbers(&gtids, "")
            } else {
                sequence_numbers(&text("applied"), &logged)
            })
        } else if primary.has_gtids {
            let executed = gtid_set(&gtids);
            commits = Some(executed.count());
            Some(executed)
        } else if is_primary {
            let status = match connection.rows("SHOW BINARY LOG STATUS").await {
                Err(QueryError::Refused { .. }) => connection.rows("SHOW MASTER STATUS").await,
                rows => rows,
            };
            let status = status.or_else(|it| {
                if let QueryError::Refused { .. } = it {
                    Ok(Vec::new())
                } else {
                    Err(it)
                }
            })?;
            status
                .first()
                .and_then(|it| log_place(&it.text("File")?, it.number("Position")?))
        } else {
            let channels = self.channels(connection, false).await?.unwrap_or_default();
            let own = channels.iter().find(|it| {
                field(it, "Master_Server_Id").is_some_and(|id| primary.ids.contains(&id))
            });
            own.and_then(|it| {
                log_place(
                    &field(it, "Relay_Master_Log_File")?,
                    field(it, "Exec_Master_Log_Pos")?.parse().ok()?,
                )
            })
        };
        Ok(position.map(|position| PositionReading {
            identity: text("identity").into(),
            position,
            commits,
            term: text("term"),
        }))
    }
}

fn is_maria(facts: &ServerStatus) -> bool {
    facts.version.starts_with("MariaDB")
}

/// Reads `MySQL`'s `uuid:1-5:7:tag:1-2,uuid:3`.
fn gtid_set(text: &str) -> ReplicationPosition {
    let mut ranges = Vec::new();
    for (uuid, parts) in text.split(',').filter_map(|it| it.trim().split_once(':')) {
        let mut tag = "";
        for part in parts.split(':') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            match (first.parse::<u64>(), last.parse::<u64>()) {
                (Ok(first), Ok(last)) => {
                    ranges.push((format!("{uuid}:{tag}"), first..last.saturating_add(1)))
                }
                _ => tag = part,
            }
        }
    }
    ranges.into_iter().collect()
}

/// Reads `MariaDB`'s `domain-server-number,…`. Most servers share the domain 0, so only the server tells their numbers apart.
///
/// A replica names only its last GTID in each domain. If the primary has `logged` that server's writes, the GTID also covers the earlier
/// ones of the other servers in that log.
fn sequence_numbers(text: &str, logged: &str) -> ReplicationPosition {
    let read = |gtid: &str| {
        let numbers: Result<Vec<u64>, _> = gtid.trim().split('-').map(str::parse).collect();
        <[u64; 3]>::try_from(numbers.ok()?).ok()
    };
    let logged: Vec<_> = logged.split(',').filter_map(read).collect();
    let mut ranges = Vec::new();
    for [domain, server, last] in text.split(',').filter_map(read) {
        let up_to = |server, last: u64| (format!("{domain}-{server}"), 0..last.saturating_add(1));
        ranges.push(up_to(server, last));
        if let Some([.., known]) = logged.iter().find(|it| it[..2] == [domain, server]) {
            let others = logged
                .iter()
                .filter(|it| it[0] == domain && it[1] != server);
            ranges.extend(others.map(|it| up_to(it[1], last.min(*known))));
        }
    }
    ranges.into_iter().collect()
}

/// A file like `binlog.000007` and an offset in it, which stays far below 2^40.
fn log_place(file: &str, offset: u64) -> Option<ReplicationPosition> {
    let number: u64 = file.rsplit_once('.')?.1.parse().ok()?;
    Some(ReplicationPosition::at(
        "binary log",
        number.checked_mul(1 << 40)?.checked_add(offset)?,
    ))
}

const NO_POSITION: &str = "without GTIDs, only the primary and its direct replicas tell a position, and only to a user with REPLICATION CLIENT";
const SHARED_DOMAIN: &str = "its sources seem to share a gtid_domain_id, so the writes of one hide the position of another, and the lag would be too high";
const SEVERAL_PRIMARIES: &str =
    "it is one of several primaries, and the writes of the others would seem to have no lag";
const NO_GTIDS: &str = "gtid_mode is not ON, so positions are places in the binary log. A replica with several workers moves its place only \
    every replica_checkpoint_period (300 ms), and its lag may be too high by that much.";

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a gap or a tag is overlooked, or the numbers of two servers are compared.
    #[test]
    fn gtids_are_read_as_the_servers_print_them() {
        let of = |parts: &[(&str, std::ops::Range<u64>)]| {
            ReplicationPosition::from_iter(
                parts
                    .iter()
                    .map(|(name, range)| ((*name).to_owned(), range.clone())),
            )
        };
        assert_eq!(
            gtid_set("a-b:1-5:7:nightly:1-2,\nc:3"),
            of(&[
                ("a-b:", 1..6),
                ("a-b:", 7..8),
                ("a-b:nightly", 1..3),
                ("c:", 3..4)
            ])
        );
        assert_eq!(
            sequence_numbers("0-1-100,1-2-5", ""),
            of(&[("0-1", 0..101), ("1-2", 0..6)])
        );
        let logged = "0-1-100,0-7-90,1-2-5";
        assert_eq!(
            sequence_numbers("0-1-95", logged),
            of(&[("0-1", 0..96), ("0-7", 0..96)])
        );
        assert_eq!(
            sequence_numbers("0-7-500", logged),
            of(&[("0-1", 0..91), ("0-7", 0..501)])
        );
        assert_eq!(sequence_numbers("0-9-500", logged), of(&[("0-9", 0..501)]));
        assert_eq!([gtid_set(""), sequence_numbers("", "")], [of(&[]), of(&[])]);
    }
}
