//! What a measurement does with a primary and its replicas, and what it needs from an adapter for that.

use super::budget::WriteBudget;
use super::limiter::ServerUsage;
use super::measurement_name::{LeftoverData, MeasurementName};
use super::position::PositionReading;
use super::server_status::{ReportedLag, ServerStatus};
use super::{Address, AttachedStore, BoxFuture, RegisterServer};
use async_trait::async_trait;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_replica::request::{Refusal, StatusCode};

/// A primary and its replicas, which have been checked. Servers are numbered as in the survey.
pub trait MonitoredCluster: Send + Sync {
    fn survey(&self) -> &ClusterSurvey;
    /// Writes the heartbeat with this number to the primary, or gives the number to the application's next writes.
    fn beat(&self, number: u64) -> BoxFuture<Result<(), Refusal>>;
    /// Finds the last of these that a server has.
    fn look(&self, server: usize, clock: Clock) -> BoxFuture<Result<HeartbeatRead, Refusal>>;
    /// Asks a server again. Nothing is written while the primary says that it is a replica.
    fn facts(&self, server: usize) -> BoxFuture<Option<ServerStatus>>;
    fn usage(&self, server: usize) -> ServerUsage;
    /// The same servers, unless the measurement is read-only.
    fn writable(&self) -> Option<Arc<dyn WritableCluster>>;
}

/// A primary and its replicas, if the measurement may write to them.
pub trait WritableCluster: AttachedStore {
    /// Creates what holds the keys, and writes heartbeat 0. Nothing is written before.
    fn prepare(&self) -> BoxFuture<anyhow::Result<()>>;
    /// Why nothing more is written: the store lacks space, memory or a lock, or the budget is spent.
    fn halt(&self) -> Option<String>;
    /// Ends a repetition. Cleans up, but leaves the measurement's own table for the next one.
    fn pause(&self) -> BoxFuture<anyhow::Result<()>>;
    /// Removes what measurements have left that have ended.
    fn sweep(&self) -> BoxFuture<()>;
    /// Says what was removed or left since the last call.
    fn take_notes(&self) -> Vec<String>;
}

/// What a measurement may write, and where.
#[derive(Clone, Debug, Default)]
pub struct WritePermissions {
    /// Names the keys of this repetition.
    pub mark: MeasurementName,
    /// Names the table of all repetitions.
    pub table_mark: MeasurementName,
    /// For a read-only measurement, the pause between two questions for the primary's position.
    pub poll_every: Option<Duration>,
    /// How many writes are planned.
    pub writes: u64,
    pub budget: Arc<WriteBudget>,
    /// Whether to go on in spite of doubts.
    pub is_forced: bool,
    /// When keys expire that are left behind, if the store can do that.
    pub expiry: Duration,
    /// The schema for the measurement's table.
    pub schema: Option<String>,
    /// A table that the owner has made.
    pub table: Option<String>,
    /// The servers that the store has named as down.
    pub down: Vec<String>,
}

/// What the check of a primary and its replicas has found.
pub struct ClusterSurvey {
    /// The primary first.
    pub servers: Vec<SurveyedServer>,
    pub own_figure: Option<ReportedLag>,
    /// Whether only positions are read.
    pub is_read_only: bool,
    /// What is written, in words.
    pub intent: String,
    /// What other measurements have in the store.
    pub leftovers: Vec<LeftoverData>,
    /// The servers of a list or a cluster that are down, and so are not measured.
    pub down: Vec<String>,
    /// What people should know besides.
    pub notes: Vec<String>,
}

impl SurveyedServer {
    /// The name of a server at this address that does not answer.
    pub fn unknown_name(&self) -> String {
        format!("a server behind {}", self.address.place())
    }
}

impl ClusterSurvey {
    /// What the primary said at the check.
    pub fn primary(&self) -> &ServerStatus {
        &self.servers[0].behind[0]
    }

    /// What every server said at the check, the primary first.
    pub fn facts(&self) -> impl Iterator<Item = &ServerStatus> {
        self.servers.iter().flat_map(|server| &server.behind)
    }

    /// Names a server by its place. If a pooler has several servers there, it adds the database, or else the server's number.
    pub fn name(&self, server: usize) -> String {
        let address = &self.servers[server].address;
        let (place, database) = (address.place(), &address.login.database);
        let same = || self.servers.iter().filter(|it| it.address.place() == place);
        let is_unique = same()
            .filter(|it| it.address.login.database == *database)
            .count()
            == 1;
        match database {
            _ if same().count() == 1 => place,
            Some(database) if is_unique => format!("{place}/{database}"),
            _ => format!("{place}#{}", server + 1),
        }
    }
}

pub struct SurveyedServer {
    pub address: Address,
    /// The servers that answered at this address.
    pub behind: Vec<ServerStatus>,
    /// The most connections to hold.
    pub connections: usize,
    /// How long a further connection may take.
    pub(super) another_within: Duration,
}

/// What a read of the heartbeat has found.
pub struct HeartbeatRead {
    /// The server that answered.
    pub identity: Arc<str>,
    /// `None` if no heartbeat has arrived yet.
    pub number: Option<u64>,
    /// When the read began.
    pub began: Duration,
    /// When the answer arrived, if the server may have made it at any time until then. That holds for a position, which a frozen server
    /// reports only after it has caught up. It is `None` for a read of the heartbeat, which shows what a reader gets who begins then.
    pub answered: Option<Duration>,
}

/// Which connection to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionChoice {
    /// A new one, which may lead to another server. It is kept.
    New,
    Any,
}

/// What a server is for in a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MeasurementRole {
    /// It takes the writes, and this many subscribers are measured.
    Writes {
        subscribers: usize,
    },
    Reads,
    /// It is only asked for its position.
    Position {
        is_primary: bool,
    },
}

/// What the check of a server has found, short of a certain reason to refuse.
#[derive(Clone, Debug)]
pub enum SurveyWarning {
    /// A sentence for people.
    Note(String),
    /// Why the measurement may do harm. It is refused unless it is forced.
    Doubt(String),
}

/// A server that can be measured while others use it.
#[async_trait]
pub trait MonitoredServer: RegisterServer {
    fn own_figure(&self) -> Option<ReportedLag> {
        None
    }
    /// Whether a replica that was promoted never goes on with the log of its old primary. Only then can it be cleaned apart.
    fn promotion_is_final(&self) -> bool {
        true
    }
    /// Whether every server takes writes, so that another can clean up if the first one is gone.
    fn is_symmetric(&self) -> bool {
        false
    }
    /// Logs in if necessary, and asks the server about itself.
    async fn facts(&self, over: ConnectionChoice) -> Result<ServerStatus, Refusal>;
    /// Asks how far the server has come in the writes of this primary, which may be the server itself.
    async fn position(&self, _primary: &ServerStatus) -> Result<PositionReading, Refusal> {
        let why = "this store tells no replication position; leave out --read-only";
        Err(Refusal::new(StatusCode::FailedPrecondition, why))
    }
    /// Closes all idle connections but this many.
    fn narrow(&self, kept: usize);
    /// Refuses if the server cannot do its duty, or if that would harm the store. Writes nothing.
    async fn vet(&self, duty: MeasurementRole, key: &[u8]) -> Result<Vec<SurveyWarning>, Refusal>;
    /// What a measurement writes, in words.
    fn intent(&self) -> String;
    /// The mark in the name of the measurement's own table, if it has one.
    fn own_table(&self) -> Option<MeasurementName> {
        None
    }
    /// Whether a write has failed for lack of space, memory or a lock.
    fn is_shortage(&self, refusal: &Refusal) -> bool {
        refusal.code == StatusCode::ResourceExhausted
    }
    /// Creates what holds the keys, unless an earlier repetition has.
    async fn prepare(&self) -> Result<(), Refusal> {
        Ok(())
    }
    /// Reads a value, and tells which server answered.
    async fn look(&self, key: &[u8]) -> Result<IdentifiedValue, Refusal>;
    /// Removes what this measurement wrote, which is these keys.
    async fn clean(&self, keys: Vec<Bytes>) -> Result<(), Refusal>;
    /// Finds the measurements that have something at this server.
    async fn leftovers(&self) -> Result<Vec<LeftoverData>, Refusal> {
        Ok(Vec::new())
    }
    /// What dropping the table of a measurement could break at any of the servers behind this address, such as “a backup”.
    async fn harm_of_drop(&self, _: MeasurementName, _servers: usize) -> Option<&'static str> {
        None
    }
    /// Removes what a measurement wrote, without knowing its keys.
    async fn sweep(&self, _: MeasurementName) -> Result<(), Refusal> {
        Ok(())
    }
}

/// The [harm of a drop](MonitoredServer::harm_of_drop) if a server behind a balancer could not be checked.
pub const UNCHECKED_SERVER: &str = "a backup on a server that did not answer";

/// The [identity](ServerStatus::identity) of a server, and the value that it holds.
pub type IdentifiedValue = (Arc<str>, Option<Bytes>);
