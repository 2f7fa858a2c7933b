//! What a measurement does with a primary and its replicas, and what it needs from an adapter for that.

use super::facts::{Facts, OwnFigure};
use super::gate::Usage;
use super::mark::{Leftover, Mark};
use super::{Address, Attached, Server, Soon};
use bytes::Bytes;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tidemark_node::request::Refusal;
use tidemark_proto::clock::Clock;

/// A primary and its replicas, which have been checked. Servers are numbered as in the survey.
pub trait Followed: Attached {
    fn survey(&self) -> &Survey;
    /// Creates what holds the keys, and writes heartbeat 0. Nothing is written before.
    fn prepare(&self) -> Soon<anyhow::Result<()>>;
    /// Writes the heartbeat with this number to the primary.
    fn beat(&self, number: u64) -> Soon<Result<(), Refusal>>;
    /// Reads the heartbeat from a server.
    fn look(&self, server: usize, clock: Clock) -> Soon<Result<Sight, Refusal>>;
    /// Asks a server again. Nothing is written while the primary says that it is a replica.
    fn facts(&self, server: usize) -> Soon<Option<Facts>>;
    fn usage(&self, server: usize) -> Usage;
    /// Removes what measurements have left that have ended, and says what it did.
    fn sweep(&self) -> Soon<Vec<String>>;
}

/// What a measurement may write, and where.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    pub mark: Mark,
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
pub struct Survey {
    /// The primary first.
    pub servers: Vec<Surveyed>,
    pub own_figure: Option<OwnFigure>,
    /// What is written, in words.
    pub intent: String,
    /// What other measurements have in the store.
    pub leftovers: Vec<Leftover>,
    /// The servers of a list or a cluster that are down, and so are not measured.
    pub down: Vec<String>,
    /// What people should know besides.
    pub notes: Vec<String>,
}

impl Survey {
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

pub struct Surveyed {
    pub address: Address,
    /// The servers that answered at this address.
    pub behind: Vec<Facts>,
    /// The most connections to hold.
    pub connections: usize,
}

/// What a read of the heartbeat has found.
pub struct Sight {
    /// The server that answered.
    pub identity: Arc<str>,
    /// `None` if no heartbeat has arrived yet.
    pub number: Option<u64>,
    /// When the read began.
    pub began: Duration,
}

/// Which connection to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Over {
    /// A new one, which may lead to another server. It is kept.
    New,
    Any,
}

/// What a server is for in a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// It takes the writes, and this many subscribers are measured.
    Writes {
        subscribers: usize,
    },
    Reads,
}

/// A server that can be measured while others use it.
pub trait Inspected: Server {
    const OWN_FIGURE: Option<OwnFigure> = None;
    /// Whether a replica that was promoted never goes on with the log of its old primary. Only then can it be cleaned apart.
    const PROMOTION_IS_FINAL: bool = true;

    /// Whether every server takes writes, so that another can clean up if the first one is gone.
    const IS_SYMMETRIC: bool = false;

    /// Logs in if necessary, and asks the server about itself.
    fn facts(&self, over: Over) -> impl Future<Output = Result<Facts, Refusal>> + Send;
    /// Closes all idle connections but one.
    fn narrow(&self);
    /// Refuses if the server cannot do its duty, or if that would harm the store. Writes nothing. Returns notes for people.
    fn vet(
        &self,
        duty: Duty,
        key: &[u8],
    ) -> impl Future<Output = Result<Vec<String>, Refusal>> + Send;
    /// What a measurement writes, in words.
    fn intent(&self) -> String;
    /// Creates what holds the keys.
    fn prepare(&self) -> impl Future<Output = Result<(), Refusal>> + Send {
        ready(Ok(()))
    }
    /// Reads a value, and tells which server answered.
    fn look(&self, key: &[u8]) -> impl Future<Output = Result<Looked, Refusal>> + Send;
    /// Removes what this measurement wrote, which is these keys.
    fn clean(&self, keys: Vec<Bytes>) -> impl Future<Output = Result<(), Refusal>> + Send;
    /// Finds the measurements that have something at this server.
    fn leftovers(&self) -> impl Future<Output = Result<Vec<Leftover>, Refusal>> + Send {
        ready(Ok(Vec::new()))
    }
    /// Whether removing what a measurement wrote would hold up somebody who uses this server.
    fn is_in_use(&self, _: Mark) -> impl Future<Output = bool> + Send {
        ready(false)
    }
    /// Removes what a measurement wrote, without knowing its keys.
    fn sweep(&self, _: Mark) -> impl Future<Output = Result<(), Refusal>> + Send {
        ready(Ok(()))
    }
}

/// The [identity](Facts::identity) of a server, and the value that it holds.
pub type Looked = (Arc<str>, Option<Bytes>);
