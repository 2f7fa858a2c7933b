//! What a server says of itself and its replication, and whether servers that say so can be measured together.

use super::budget::StorageLimit;
use std::sync::Arc;
use std::time::Duration;

/// What a server says of itself. What it does not tell, perhaps for lack of rights, has its default.
#[derive(Clone, Debug, Default)]
pub struct ServerStatus {
    /// Tells apart the servers behind one address. It may change with a restart.
    pub identity: Arc<str>,
    /// What it calls itself.
    pub name: Option<String>,
    /// Its program and version.
    pub version: String,
    pub role: Role,
    /// Whether it orders the writes of its peers.
    pub is_leader: bool,
    /// Whether its writes get global transaction ids, in a store where they are optional.
    pub has_gtids: bool,
    /// The database that is measured, if a replica must have the same one.
    pub database: Option<String>,
    /// Why it takes no writes.
    pub read_only: Option<String>,
    /// What a primary and all its replicas have in common, and no other server has.
    pub lineage: Option<String>,
    /// What its replicas know it by.
    pub ids: Vec<String>,
    /// The servers that it gets writes from.
    pub sources: Vec<UpstreamServer>,
    /// Why it applies no writes.
    pub stopped: Option<String>,
    /// For how long it is set to hold back each write.
    pub delay: Duration,
    /// Changes whenever it applies a write.
    pub position: Option<String>,
    /// Its own figure for its lag, if that is a time.
    pub lag: Option<Duration>,
    /// How many more connections it would take from this user.
    pub free_connections: Option<u64>,
    /// How full it is, if it has a limit.
    pub space: Option<StorageLimit>,
    /// What a key must begin with, after the name of the measurement, to be stored at this server.
    pub key_tag: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    Primary,
    Replica,
    /// It tries to follow a server that it does not reach. It is a replica, or a primary that nobody has stopped after a failover.
    Detached,
    /// It takes writes of its own, and gets those of some tables from another server.
    Subscriber,
    /// It is one of servers that all take writes, or a client program decides where they go.
    Peer,
    /// It does not tell, or it is set up as a replica and stopped, as a primary may be after a switchover.
    #[default]
    Unknown,
}

/// A server that another one gets writes from.
#[derive(Clone, Debug)]
pub struct UpstreamServer {
    /// One of its [`ServerStatus::ids`].
    pub id: String,
    /// How to name it to people.
    pub words: String,
    /// The state of replication from this server, if there can be several sources.
    pub channel: Option<ReplicationChannel>,
}

/// The fields of [`ServerStatus`] with the same names, for one source.
#[derive(Clone, Debug, Default)]
pub struct ReplicationChannel {
    pub stopped: Option<String>,
    pub delay: Duration,
    pub position: Option<String>,
    pub lag: Option<Duration>,
}

/// A store's own figure for the lag of a replica.
#[derive(Clone, Copy, Debug)]
pub struct ReportedLag {
    /// Where people find it.
    pub name: &'static str,
    /// `seconds` for [`ServerStatus::lag`], or else what the numbers in [`ServerStatus::position`] count.
    pub unit: &'static str,
}

impl ServerStatus {
    pub(super) fn follows(&self, other: &Self) -> bool {
        let mut sources = self.sources.iter();
        sources.any(|source| other.ids.contains(&source.id))
    }

    /// Takes on the state of one channel.
    pub fn set(&mut self, channel: ReplicationChannel) {
        ReplicationChannel {
            stopped: self.stopped,
            delay: self.delay,
            position: self.position,
            lag: self.lag,
        } = channel;
    }

    /// Of several sources, keeps the state of the first that is among these servers.
    pub fn focus<'a>(&mut self, mut listed: impl Iterator<Item = &'a Self>) {
        let from = |other: &Self| {
            self.sources
                .iter()
                .find(|it| other.ids.contains(&it.id))?
                .channel
                .clone()
        };
        if let Some(channel) = listed.find_map(from) {
            self.set(channel);
        }
    }

    /// Whether it is a primary or a replica that cannot be told from others behind the same address.
    pub fn is_anonymous(&self) -> bool {
        self.identity.is_empty() && self.role != Role::Peer
    }

    /// Whether it has lost the role of the primary that it had `before`.
    pub fn is_demoted(&self, before: &Self) -> bool {
        self.read_only.is_some() && before.read_only.is_none()
            || matches!(self.role, Role::Replica | Role::Detached) && self.role != before.role
    }

    /// Why this server cannot stand for the primary of `others`.
    pub(super) fn unfit_to_lead(&self, others: &[&Self]) -> Option<String> {
        let is_mutual = |other: &&Self| self.follows(other) && other.follows(self);
        if self.role == Role::Replica && !others.iter().any(is_mutual) {
            return Some("it is a replica; list its primary first".to_owned());
        }
        let is_followed = others.iter().any(|other| other.follows(self));
        let follows_another = others.iter().any(|other| !other.sources.is_empty());
        let is_stopped_replica =
            self.role == Role::Unknown && self.stopped.is_some() && self.position.is_some();
        (!is_followed && (self.role == Role::Detached || is_stopped_replica && follows_another))
            .then(|| "it is set up as a replica, and no listed server is known to follow it; list the primary first".to_owned())
    }

    /// Why it is not sure that this server is a primary. A write to a replica can stop its replication for good.
    pub(super) fn doubt_of_role(&self) -> Option<&'static str> {
        match self.role {
            Role::Primary | Role::Subscriber | Role::Peer => None,
            Role::Replica => Some(
                "it is also a replica of a listed server, and may be the passive one of the two",
            ),
            Role::Unknown if self.position.is_none() => {
                Some("it does not tell this user whether it is a primary")
            }
            Role::Detached | Role::Unknown => {
                Some("it is set up as a replica, and may be one whose link is down")
            }
        }
    }

    /// Why reads from this server would say nothing about writes to the primary.
    pub(super) fn unfit_to_read(&self, primary: &Self) -> Option<String> {
        if self.role == Role::Primary {
            let why = "it is a primary, not a replica; list only replicas after the first server";
            return Some(why.to_owned());
        }
        // A replica that is not connected may not know its primary yet.
        let is_foreign = self.role != Role::Subscriber
            && (self.stopped.is_none() || self.sources.is_empty())
            && (self.lineage.as_ref().zip(primary.lineage.as_ref()))
                .is_some_and(|(own, other)| own != other);
        is_foreign.then(|| self.foreign())
    }

    /// Says so if reads from this server would go to another database than the writes.
    pub(super) fn other_database(&self, primary: &Self) -> Option<String> {
        let (own, other) = self.database.as_ref().zip(primary.database.as_ref())?;
        (own != other && self.role != Role::Subscriber).then(|| {
            format!("its address names the database {own}, but the primary's names {other}")
        })
    }

    /// Whether it gets its writes from none of these servers. They may still reach it through one that is not listed.
    pub fn follows_none<'a>(&self, mut listed: impl Iterator<Item = &'a Self>) -> bool {
        !self.sources.is_empty() && !listed.any(|other| self.follows(other))
    }

    /// Says that it belongs to another primary.
    pub fn foreign(&self) -> String {
        let sources: Vec<_> = self.sources.iter().map(|it| it.words.as_str()).collect();
        match sources.is_empty() {
            true => "it is no replica of this primary: it belongs to another cluster".to_owned(),
            false => format!(
                "it is no replica of this primary: it follows {}",
                sources.join(" and ")
            ),
        }
    }
}
