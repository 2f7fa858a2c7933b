//! Servers that are only asked for their replication positions. The application's own writes take the place of heartbeats.

use super::BoxFuture;
use super::limiter::{ASKED_WITHIN, CallKind, ConcurrencyLimiter, ServerUsage};
use super::monitoring::{
    ClusterSurvey, ConnectionChoice, HeartbeatRead, MonitoredCluster, MonitoredServer,
    WritableCluster,
};
use super::position::{PositionReading, ReplicationPosition};
use super::server_status::ServerStatus;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_replica::request::{Refusal, StatusCode};
use tokio::time::sleep;

pub(super) struct ReadOnlyCluster(Arc<PollerShared>);

struct PollerShared {
    all: Vec<(Box<dyn MonitoredServer>, Arc<ConcurrencyLimiter>)>,
    survey: ClusterSurvey,
    poll_every: Duration,
    /// The primary's term at the first poll.
    term: OnceLock<String>,
    state: Mutex<PollerState>,
}

#[derive(Default)]
struct PollerState {
    /// The writes that are followed, by their numbers.
    writes: BTreeMap<u64, ObservedWrite>,
    /// The primary's answer that showed the last of them. `None` after a failed poll.
    last: Option<PositionReading>,
    /// By the number of an address and the identity of a server there.
    cursors: BTreeMap<(usize, Arc<str>), ReplicaCursor>,
}

struct ObservedWrite {
    /// What the primary's position gained with it.
    gain: ReplicationPosition,
    seen: Clock,
}

struct ReplicaCursor {
    /// The last write up to which the server has all.
    applied: Option<u64>,
    /// Its first position, and the time since.
    first: (ReplicationPosition, Clock),
}

impl ReadOnlyCluster {
    pub(super) fn new(
        all: Vec<(Box<dyn MonitoredServer>, Arc<ConcurrencyLimiter>)>,
        survey: ClusterSurvey,
        poll_every: Duration,
    ) -> Self {
        let state = Mutex::default();
        Self(Arc::new(PollerShared {
            all,
            survey,
            poll_every,
            term: OnceLock::new(),
            state,
        }))
    }
}

impl PollerShared {
    /// The primary's position. That of another server in its place says nothing about the writes that were followed.
    async fn poll(self: &Arc<Self>) -> Result<PositionReading, Refusal> {
        let shared = Arc::clone(self);
        let ask = async move {
            let primary = shared.survey.primary();
            let reading = shared.all[0].0.position(primary).await?;
            let why = if reading.identity != primary.identity {
                REPLACED
            } else if *shared.term.get_or_init(|| reading.term.clone()) != reading.term {
                NEW_TERM
            } else {
                return Ok(reading);
            };
            Err(Refusal::new(StatusCode::FailedPrecondition, why))
        };
        Arc::clone(&self.all[0].1)
            .pass(CallKind::Beat, ASKED_WITHIN, ask)
            .await
    }

    fn state(&self) -> MutexGuard<'_, PollerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PollerState {
    /// Follows what the primary has committed since its last write that is followed. Returns `false` if that is nothing.
    ///
    /// It all counts as one write, however many the store has counted. Redis counts each element of a command and Postgres each
    /// subtransaction, so by their counts one large command would outweigh all others.
    fn on_poll(&mut self, number: u64, now: PositionReading) -> bool {
        let before = self.last.get_or_insert_with(|| now.clone());
        let gain = now.position.beyond(&before.position);
        if gain.is_empty() || now.commits.is_some() && now.commits == before.commits {
            return false;
        }
        *before = now;
        while let Some(oldest) = self.writes.first_entry()
            && oldest.get().seen.elapsed() > KEPT_FOR
            && self
                .cursors
                .values()
                .all(|it| it.applied >= Some(*oldest.key()))
        {
            oldest.remove();
        }
        let seen = Clock::start();
        self.writes.insert(number, ObservedWrite { gain, seen });
        true
    }

    /// The number of the last write up to which a server has all.
    fn applied(
        &mut self,
        server: usize,
        reading: &PositionReading,
    ) -> Result<Option<u64>, Refusal> {
        let cursor = self.cursors.entry((server, Arc::clone(&reading.identity)));
        let cursor = cursor.or_insert_with(|| ReplicaCursor {
            applied: None,
            first: (reading.position.clone(), Clock::start()),
        });
        let awaited = self
            .writes
            .range(cursor.applied.map_or(0, |last| last + 1)..);
        for (number, write) in awaited.take_while(|(_, it)| reading.position.contains(&it.gain)) {
            let (first, read) = &cursor.first;
            if first.contains(&write.gain) && read.elapsed() > write.seen.elapsed() + MOST_AHEAD {
                return Err(Refusal::new(StatusCode::FailedPrecondition, AHEAD));
            }
            cursor.applied = Some(*number);
        }
        Ok(cursor.applied)
    }
}

impl MonitoredCluster for ReadOnlyCluster {
    fn survey(&self) -> &ClusterSurvey {
        &self.0.survey
    }

    /// Goes on from the last call, so that no write is left out. Call it again at once, or the next writes are seen late.
    fn beat(&self, number: u64) -> BoxFuture<Result<(), Refusal>> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move {
            loop {
                sleep(shared.poll_every).await;
                let now = shared
                    .poll()
                    .await
                    .inspect_err(|_| shared.state().last = None)?;
                if shared.state().on_poll(number, now) {
                    return Ok(());
                }
            }
        })
    }

    fn look(&self, server: usize, clock: Clock) -> BoxFuture<Result<HeartbeatRead, Refusal>> {
        let (shared, gate) = (Arc::clone(&self.0), Arc::clone(&self.0.all[server].1));
        Box::pin(gate.pass(CallKind::Look, ASKED_WITHIN, async move {
            let began = clock.elapsed();
            let reading = shared.all[server]
                .0
                .position(shared.survey.primary())
                .await?;
            let number = shared.state().applied(server, &reading)?;
            Ok(HeartbeatRead {
                identity: reading.identity,
                number,
                began,
                answered: Some(clock.elapsed()),
            })
        }))
    }

    fn facts(&self, server: usize) -> BoxFuture<Option<ServerStatus>> {
        let (shared, gate) = (Arc::clone(&self.0), Arc::clone(&self.0.all[server].1));
        let ask = async move { shared.all[server].0.facts(ConnectionChoice::Any).await };
        Box::pin(async { gate.pass(CallKind::Ask, ASKED_WITHIN, ask).await.ok() })
    }

    fn usage(&self, server: usize) -> ServerUsage {
        self.0.all[server].1.usage()
    }

    fn writable(&self) -> Option<Arc<dyn WritableCluster>> {
        None
    }
}

/// A replica can apply a write a moment before its primary shows it.
const MOST_AHEAD: Duration = Duration::from_secs(1);
const AHEAD: &str = "its position is ahead of the first server's, so it does not follow that one";
/// A write that all known servers have is kept this long, for a server that answers for the first time.
const KEPT_FOR: Duration = Duration::from_secs(60);
const NEW_TERM: &str =
    "its role has changed or an election was held, so another server may have been the primary";
const REPLACED: &str = "the primary has restarted, or another server answers in its place";

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(last: u64, commits: Option<u64>) -> PositionReading {
        PositionReading {
            position: ReplicationPosition::at("", last),
            commits,
            ..PositionReading::default()
        }
    }

    /// If this fails, the later writes of a burst are left out, or a checkpoint counts as a write.
    #[test]
    fn every_commit_is_followed() {
        let mut state = PollerState::default();
        let polls = [
            (100, 5, false),
            (110, 6, true),
            (210, 16, true),
            (300, 16, false),
            (310, 0, true),
        ];
        for (number, (last, commits, is_followed)) in (0..).zip(polls) {
            assert_eq!(
                state.on_poll(number, reading(last, Some(commits))),
                is_followed
            );
        }
        assert_eq!(state.applied(1, &reading(209, None)).unwrap(), Some(1));
    }

    /// If this fails, a replica that applies transactions out of order seems to have those that it has left out.
    #[test]
    fn a_write_counts_only_with_all_before_it() {
        let of = |numbers: &[u64]| {
            ReplicationPosition::from_iter(numbers.iter().map(|it| (String::new(), *it..it + 1)))
        };
        let mut state = PollerState::default();
        for last in 0..=3 {
            state.on_poll(last, reading(last, None));
        }
        for (has, last) in [(&[][..], None), (&[1, 3], Some(1)), (&[1, 2, 3], Some(3))] {
            let reading = PositionReading {
                position: of(has),
                ..PositionReading::default()
            };
            assert_eq!(state.applied(1, &reading).unwrap(), last);
        }
    }
}
