//! Follows writes from a primary to each replica, and asks all servers about themselves once a second. The writes are heartbeats, or
//! in a read-only measurement the application's own.

use super::lag_tracker::{Heartbeat, ReplicaLagTracker, SILENT_FOR, WaitLimit, pause};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_report::replicas::{
    FEWEST_WRITES, Failure, MeasuredServers, ProblemKind, Replica, ReplicaProblem, ReportedLag,
    Server,
};
use tidemark_stats::words::counted;
use tidemark_store::{CallCounts, HeartbeatRead, MonitoredCluster, Role, ServerStatus};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use xxhash_rust::xxh3::xxh3_64;

/// Follows writes until it is dropped.
pub(super) struct LagFollower {
    shared: Arc<FollowerState>,
    _tasks: JoinSet<()>,
    /// The writes and the reads per second at each server, while probes were made.
    rates: Vec<(f64, f64)>,
}

struct FollowerState {
    store: Arc<dyn MonitoredCluster>,
    clock: Clock,
    /// Only the writes of this time count in the result. Later ones keep interim figures current.
    measured: Range<Duration>,
    beats: watch::Sender<Vec<Heartbeat>>,
    /// When the primary last answered.
    last_answer: Mutex<Duration>,
    /// For each address that is read, its number in the survey and the servers behind it.
    addresses: Vec<(usize, Mutex<Vec<ReplicaLagTracker>>)>,
    /// How far the primary had come when it was last asked.
    position: Mutex<Option<f64>>,
    /// Whether the primary has lost its role at any time.
    is_demoted: AtomicBool,
}

impl LagFollower {
    /// Heartbeats go on after the measured time, because they tell other measurements that this one is running.
    pub(super) fn start(
        store: Arc<dyn MonitoredCluster>,
        clock: Clock,
        (measured, rate): (Range<Duration>, f64),
        runtime: &Handle,
    ) -> Self {
        let servers = &store.survey().servers;
        let all = || servers.iter().flat_map(|server| &server.behind);
        let trail = |facts: &ServerStatus| {
            let mut trail = ReplicaLagTracker::new(facts.clone(), &[]);
            trail.is_stranger = facts.follows_none(all());
            trail
        };
        // A server that is alone is read itself.
        let read = servers
            .iter()
            .enumerate()
            .skip(usize::from(servers.len() > 1));
        let addresses = read.map(|(number, server)| {
            (
                number,
                Mutex::new(server.behind.iter().map(trail).collect()),
            )
        });
        let shared = Arc::new(FollowerState {
            addresses: addresses.collect(),
            store: Arc::clone(&store),
            clock,
            measured,
            beats: watch::Sender::default(),
            last_answer: Mutex::default(),
            position: Mutex::default(),
            is_demoted: AtomicBool::new(false),
        });
        let mut tasks = JoinSet::new();
        let period = Duration::from_secs_f64(1.0 / rate.clamp(1.0, BEATS_PER_SECOND));
        tasks.spawn_on(Arc::clone(&shared).beat(period), runtime);
        for index in 0..shared.addresses.len() {
            tasks.spawn_on(Arc::clone(&shared).read(index), runtime);
        }
        for server in 0..servers.len() {
            tasks.spawn_on(Arc::clone(&shared).ask(server), runtime);
        }
        Self {
            shared,
            _tasks: tasks,
            rates: vec![(0.0, 0.0); servers.len()],
        }
    }

    /// Notes that the probes have ended, after this time.
    pub(super) fn note_load(&mut self, length: Duration) {
        let store = &self.shared.store;
        let rate = |calls: CallCounts| calls.count as f64 / length.as_secs_f64().max(1.0);
        let usages = (0..store.survey().servers.len()).map(|server| store.usage(server));
        self.rates = usages.map(|it| (rate(it.writes), rate(it.reads))).collect();
    }

    /// The address of a replica that is still worth waiting for.
    pub(super) fn awaited(&self, patience: WaitLimit) -> Option<String> {
        let (all, now) = (self.shared.beats.borrow(), self.shared.clock.elapsed());
        let beats = &all[..all.partition_point(|beat| beat.made < self.shared.measured.end)];
        let is_awaited = |trail: &ReplicaLagTracker| {
            trail.awaited(beats).is_some() && trail.trouble(beats, now, patience).is_none()
        };
        let mut addresses = self.shared.addresses.iter();
        let (server, _) = addresses.find(|(_, trails)| locked(trails).iter().any(is_awaited))?;
        Some(self.shared.store.survey().name(*server))
    }

    pub(super) fn is_primary_silent(&self) -> bool {
        *locked(&self.shared.last_answer) + SILENT_FOR < self.shared.clock.elapsed()
    }

    /// Adds the primary and its replicas to `servers`, by the writes of the measured time.
    pub(super) fn report(&self, patience: WaitLimit, servers: &mut MeasuredServers) {
        self.report_until(self.shared.measured.end, patience, servers);
    }

    /// Like [`Self::report`], by all writes that have had the time `grace` to arrive. Once the measured time is over, all of its
    /// writes count too.
    pub(super) fn report_interim(
        &self,
        grace: Duration,
        patience: WaitLimit,
        servers: &mut MeasuredServers,
    ) {
        let (now, end) = (self.shared.clock.elapsed(), self.shared.measured.end);
        let at_least = if now > end + LONGEST_REST {
            end
        } else {
            Duration::ZERO
        };
        self.report_until(now.saturating_sub(grace).max(at_least), patience, servers);
    }

    fn report_until(&self, until: Duration, patience: WaitLimit, servers: &mut MeasuredServers) {
        let FollowerState {
            store,
            clock,
            addresses,
            ..
        } = &*self.shared;
        let (survey, beats, now) = (
            store.survey(),
            self.shared.beats_before(until),
            clock.elapsed(),
        );
        let replicas = &mut servers.replicas;
        for (number, trails) in addresses {
            let trails = locked(trails).clone();
            let names: Vec<_> = trails
                .iter()
                .map(|trail| trail.facts.name.clone())
                .collect();
            for (place, mut trail) in (1..).zip(trails) {
                let mut server = self.server(
                    *number,
                    &trail.facts,
                    (store.usage(*number).reads, self.rates[*number].1),
                );
                let is_unique =
                    |name: &String| names.iter().flatten().filter(|it| *it == name).count() == 1;
                if names.len() > 1 {
                    let is_primary = trail.facts.identity == survey.servers[0].behind[0].identity;
                    let name = is_primary.then(|| "the primary".to_owned());
                    let name = name.or(trail.facts.name.clone().filter(is_unique));
                    server.name += &format!(" ({})", name.unwrap_or(format!("server {place}")));
                }
                trail.own.sort_by(f64::total_cmp);
                let own = trail.own.get(trail.own.len() / 2).zip(survey.own_figure);
                let own = own.map(|(value, figure)| ReportedLag {
                    value: *value,
                    unit: figure.unit.to_owned(),
                });
                let trouble = trail.trouble(&beats, now, patience);
                let trouble = trouble.or_else(|| trail.outage().filter(|_| survey.is_read_only));
                let (lag, unjudged) = trail.end(&beats);
                replicas.push(Replica {
                    server,
                    lag,
                    unjudged,
                    own,
                    trouble,
                });
            }
        }
        replicas.extend(
            survey
                .down
                .iter()
                .map(|place| Replica::unreachable(place, "is down, and was not measured")),
        );
        let primary = self.server(
            0,
            &survey.servers[0].behind[0],
            (store.usage(0).writes, self.rates[0].0),
        );
        if survey.is_read_only {
            servers
                .primary_troubles
                .extend(self.trouble_of(&primary, beats.len() as u64));
        }
        servers.primaries.push(primary);
    }

    /// Why the application's writes, of which this many were followed, do not tell the lag.
    fn trouble_of(&self, primary: &Server, followed: u64) -> Option<ReplicaProblem> {
        let (kind, words) = match followed {
            _ if self.shared.is_demoted.load(Ordering::Relaxed) => (
                ProblemKind::FailedOver,
                "has stopped being the primary".to_owned(),
            ),
            _ if primary.failed > 0 => (
                ProblemKind::Unreachable,
                format!(
                    "did not tell its position {}, so writes may have gone elsewhere",
                    counted(primary.failed, "times")
                ),
            ),
            0..FEWEST_WRITES => (
                ProblemKind::Idle,
                format!(
                    "wrote too little to tell the lag: {} could be followed, and it takes {FEWEST_WRITES}",
                    counted(followed, "writes")
                ),
            ),
            _ => return None,
        };
        Some(ReplicaProblem {
            kind,
            words: format!("{} {words}", primary.name),
        })
    }

    fn server(
        &self,
        number: usize,
        facts: &ServerStatus,
        (calls, per_second): (CallCounts, f64),
    ) -> Server {
        let address = self.shared.store.survey().name(number);
        let errors = calls.errors.into_iter();
        let mut errors: Vec<_> = errors
            .map(|(message, count)| Failure { message, count })
            .collect();
        errors.sort_by_key(|error| std::cmp::Reverse(error.count));
        Server {
            name: address.clone(),
            address,
            version: facts.version.clone(),
            connections: self.shared.store.usage(number).connections,
            operations: calls.count,
            per_second,
            failed: calls.failed,
            errors,
        }
    }
}

impl FollowerState {
    fn beats_before(&self, until: Duration) -> Vec<Heartbeat> {
        let beats = self.beats.borrow();
        beats[..beats.partition_point(|beat| beat.made < until)].to_vec()
    }

    /// Each heartbeat waits for the one before. Their times vary, so that they meet a periodic flush in every phase.
    async fn beat(self: Arc<Self>, period: Duration) {
        let is_read_only = self.store.survey().is_read_only;
        for number in 1_u64.. {
            if !is_read_only {
                let share = xxh3_64(&number.to_le_bytes()) as f64 / u64::MAX as f64;
                sleep(period.mul_f64(0.5 + share)).await;
            }
            let begun = self.clock.elapsed();
            if self.store.beat(number).await.is_err() {
                if is_read_only {
                    sleep(AFTER_FAILURE).await;
                }
                continue;
            }
            let acknowledged = self.clock.elapsed();
            // The application may write long after the wait for that began.
            let made = if is_read_only { acknowledged } else { begun };
            *locked(&self.last_answer) = acknowledged;
            if made >= self.measured.start {
                self.beats.send_modify(|beats| {
                    beats.push(Heartbeat {
                        number,
                        made,
                        acknowledged,
                    })
                });
            }
        }
    }

    /// Reads the heartbeat at an address as long as a server there has not shown one.
    async fn read(self: Arc<Self>, index: usize) {
        let ((server, trails), mut beats) = (&self.addresses[index], self.beats.subscribe());
        let mut next_read = Duration::ZERO;
        loop {
            let is_answered = self.round(*server, trails, &mut next_read).await;
            let pause = {
                let (beats, trails) = (beats.borrow_and_update(), locked(trails));
                let awaited = trails.iter().filter_map(|trail| trail.awaited(&beats));
                let youngest = awaited.map(|beat| beat.acknowledged).max();
                youngest.map(|at| pause(self.clock.elapsed().saturating_sub(at)))
            };
            match pause {
                _ if !is_answered => sleep(AFTER_FAILURE).await,
                Some(Duration::ZERO) => {}
                pause => drop(timeout(pause.unwrap_or(LONGEST_REST), beats.changed()).await),
            }
        }
    }

    /// Reads until every server behind an address has answered that has a heartbeat to show. Returns `false` if none has.
    /// `next_read` is the earliest time for a read.
    async fn round(
        &self,
        server: usize,
        trails: &Mutex<Vec<ReplicaLagTracker>>,
        next_read: &mut Duration,
    ) -> bool {
        let (begun, mut is_answered) = (self.clock.elapsed(), false);
        let tries = if locked(trails).len() > 1 {
            READS_A_ROUND
        } else {
            1
        };
        for left in (0..tries).rev() {
            if let Some(early) = next_read.checked_sub(self.clock.elapsed()) {
                sleep(early).await;
            }
            if self.store.survey().is_read_only {
                *next_read = self.clock.elapsed() + Duration::from_secs(1) / POSITIONS_PER_SECOND;
            }
            let sight = self.store.look(server, self.clock).await;
            let (beats, mut trails) = (self.beats.borrow(), locked(trails));
            if let Ok(sight) = &sight {
                on_read(&mut trails, &beats, sight);
                is_answered = true;
            }
            let is_missed = |trail: &&mut ReplicaLagTracker| {
                !trail.has_answered_since(begun)
                    && (trail
                        .awaited(&beats)
                        .is_some_and(|beat| beat.made < self.measured.end)
                        || !is_answered)
            };
            let mut missed = trails.iter_mut().filter(is_missed).peekable();
            if missed.peek().is_none() {
                break;
            } else if left == 0 {
                missed.for_each(ReplicaLagTracker::failed);
            }
        }
        is_answered
    }

    async fn ask(self: Arc<Self>, server: usize) {
        let number = |facts: &ServerStatus| facts.position.as_ref()?.parse::<f64>().ok();
        let unit = self.store.survey().own_figure.map(|figure| figure.unit);
        loop {
            sleep(ASK_EVERY).await;
            // A position can only be compared with one of the same moment.
            if server > 0 && unit.is_some_and(|unit| unit != "seconds") {
                *locked(&self.position) = self.store.facts(0).await.as_ref().and_then(number);
            }
            let primary = *locked(&self.position);
            let Some(mut facts) = self.store.facts(server).await else {
                continue;
            };
            let survey = self.store.survey();
            facts.focus(survey.facts());
            if server == 0 {
                *locked(&self.last_answer) = self.clock.elapsed();
            }
            let is_deposed = survey.is_read_only && survey.primary().is_leader && !facts.is_leader;
            if server == 0 && (is_deposed || facts.is_demoted(survey.primary())) {
                self.is_demoted.store(true, Ordering::Relaxed);
                for (_, trails) in &self.addresses {
                    locked(trails)
                        .iter_mut()
                        .for_each(|trail| trail.has_failed_over = true);
                }
            }
            let Some((_, trails)) = self.addresses.iter().find(|(number, _)| *number == server)
            else {
                continue;
            };
            let mut trails = locked(trails);
            let Some(trail) = trails
                .iter_mut()
                .find(|it| it.facts.identity == facts.identity)
            else {
                continue;
            };
            if facts.role == Role::Primary
                && (trail.facts.role != Role::Primary || trail.facts.stopped.is_some())
            {
                facts.stopped = Some("it has become a primary".to_owned());
            }
            let own = match unit {
                Some("seconds") => facts.lag.map(|lag| lag.as_secs_f64()),
                _ => primary
                    .zip(number(&facts))
                    .map(|(primary, own)| (primary - own).max(0.0)),
            };
            facts.name = trail.facts.name.take().or(facts.name);
            trail.on_status(facts, own, self.clock.elapsed());
        }
    }
}

/// Gives a sight to the server that it is of.
fn on_read(trails: &mut Vec<ReplicaLagTracker>, beats: &[Heartbeat], sight: &HeartbeatRead) {
    if trails
        .iter()
        .all(|trail| trail.facts.identity != sight.identity)
    {
        let identity = Arc::clone(&sight.identity);
        let is_full = trails.len() >= MOST_BEHIND;
        match &mut trails[..] {
            // It has restarted, or another has taken its place.
            [only] if only.has_failed() => only.facts.identity = identity,
            _ if is_full => return,
            _ => trails.push(ReplicaLagTracker::new(
                ServerStatus {
                    identity,
                    ..ServerStatus::default()
                },
                beats,
            )),
        }
    }
    let own = trails
        .iter_mut()
        .filter(|trail| trail.facts.identity == sight.identity);
    own.for_each(|trail| trail.on_read(beats, sight.number, sight.began, sight.answered));
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) const BEATS_PER_SECOND: f64 = 10.0;
/// How often the address of a replica is asked for its position, at most.
pub(super) const POSITIONS_PER_SECOND: u32 = 500;
/// Behind a balancer, the connections take turns. This many reads use each of them.
const READS_A_ROUND: usize = 12;
const AFTER_FAILURE: Duration = Duration::from_millis(100);
const LONGEST_REST: Duration = Duration::from_secs(1);
const ASK_EVERY: Duration = Duration::from_millis(970);
/// The most servers that are told apart behind one address.
const MOST_BEHIND: usize = 32;
