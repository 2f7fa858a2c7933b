//! A simulated machine: a node's process, what survives a crash of it, and how busy it is.

use bytes::Bytes;
use std::collections::VecDeque;
use std::time::Duration;
use tidemark_core::event::{Direction, Event, MachineChange};
use tidemark_core::id::NodeId;
use tidemark_core::message::Method;
use tidemark_core::time::{Now, Timestamp};
use tidemark_network::Distribution;
use tidemark_network::draw::{LaneSeed, MessageRng};
use tidemark_plan::machine::FaultEffect;
use tidemark_replica::conditions::{MachineConditions, SharedConditions};
use tidemark_replica::config::{Config, ConfigError, simulated_storage};
use tidemark_replica::durability::{BATCH, DiskAction};
use tidemark_replica::input::{Input, Output};
use tidemark_replica::replica::Replica;
use tidemark_replica::storage::{CrashSurvival, FaultyDisk, Storage};
use tidemark_replica::versioning::Versions;

pub(super) struct Machine {
    pub(super) id: NodeId,
    pub(super) life: u32,
    pub(super) alarm: Option<Duration>,
    /// What waits while the node is paused; `None` if it is not.
    pub(super) paused: Option<PausedState>,
    pub(super) first_damage: Option<Duration>,
    pub(super) replica: Option<Replica>,
    conditions: MachineConditions,
    /// The conditions as the disk sees them.
    shared: SharedConditions,
    /// What survived a crash; `None` while the node is up.
    disk: Option<(Box<dyn Storage>, CrashSurvival)>,
    busy_until: Duration,
    /// Inputs taken so far; numbers the draws of service times.
    taken: u64,
    service: LaneSeed,
    /// What the disk is doing. The node waits only for a sync.
    disk_work: DiskAction,
    /// Inputs that came while the node waits for its disk.
    waiting: VecDeque<QueuedInput>,
    /// Commits and syncs begun so far; numbers the draws of their latencies.
    synced: u64,
    sync: LaneSeed,
}

/// An input and, for a message, its sender and method.
pub(super) type QueuedInput = (Input, Option<(NodeId, Method)>);

#[derive(Default)]
pub(super) struct PausedState {
    pub(super) inputs: VecDeque<QueuedInput>,
    /// Whether its disk finished its work meanwhile.
    pub(super) is_disk_done: bool,
}

impl Machine {
    /// The keys on its disk that do not match their checksums; empty while it is down.
    pub(super) fn damaged_copies(&self) -> Vec<(NodeId, Bytes)> {
        let Some(storage) = self.replica.as_ref().map(Replica::storage) else {
            return Vec::new();
        };
        let keys = storage.keys(0..=u64::MAX, None, usize::MAX).into_iter();
        let damaged = keys.filter(|key| storage.load(key).is_err());
        damaged.map(|key| (self.id, key)).collect()
    }

    /// What it has stored of a key; nothing if it is down or the copy is damaged.
    pub(super) fn load(&self, key: &Bytes) -> Versions {
        let stored = self
            .replica
            .as_ref()
            .and_then(|it| it.storage().load(key).ok());
        stored.unwrap_or_default()
    }

    pub(super) fn start(config: &Config, id: NodeId) -> Result<Self, ConfigError> {
        let shared = SharedConditions::default();
        let disk = FaultyDisk::under(simulated_storage(config, id)?, shared.clone());
        Ok(Self {
            id,
            life: 1,
            alarm: None,
            paused: None,
            first_damage: None,
            replica: Some(Replica::new(config, id, 1, disk)?),
            conditions: MachineConditions::default(),
            shared,
            disk: None,
            busy_until: Duration::ZERO,
            taken: 0,
            service: draws(config, id, "service"),
            disk_work: DiskAction::Nothing,
            waiting: VecDeque::new(),
            synced: 0,
            sync: draws(config, id, "sync"),
        })
    }

    pub(super) fn is_up(&self) -> bool {
        self.replica.is_some()
    }

    /// Whether the node waits for its disk. Inputs that come meanwhile go to [`wait`](Self::wait).
    pub(super) fn is_syncing(&self) -> bool {
        self.disk_work == DiskAction::Sync
    }

    pub(super) fn wait(&mut self, taken: QueuedInput) {
        self.waiting.push_back(taken);
    }

    /// How long an input that comes now has to wait.
    fn backlog(&self, now: Duration) -> Duration {
        self.busy_until.saturating_sub(now)
    }

    pub(super) fn on_connection_change(&mut self, peer: NodeId, is_open: bool) {
        if let Some(replica) = &mut self.replica {
            replica.on_connection(peer, is_open);
        }
    }

    pub(super) fn observe_queue_delay(&mut self, now: Duration) {
        let waited = self.backlog(now);
        if let Some(replica) = &mut self.replica {
            replica.on_queue_delay(now, waited);
        }
    }

    /// Returns `false` if the node refuses an input that comes now, and adds the refusal to `out`. A node that is down refuses
    /// nothing.
    pub(super) fn admit(&mut self, now: Duration, input: &Input, out: &mut Vec<Output>) -> bool {
        let waited = self.backlog(now);
        let admit = |replica: &mut Replica| replica.admit(now, waited, input, out);
        self.replica.as_mut().is_none_or(admit)
    }

    /// Has the node take an input; `out` gets what may leave now. Returns `false` if the node is down.
    #[inline(always)]
    pub(super) fn handle(
        &mut self,
        now: Duration,
        input: Input,
        sync_latency: Option<&Distribution>,
        out: &mut Vec<Output>,
    ) -> bool {
        let Some(replica) = &mut self.replica else {
            return false;
        };
        let told = self.conditions.skew.apply(Now::at(EPOCH, now));
        replica.apply(told, input, out);
        let takes_time = sync_latency.is_some() || !self.conditions.slow_sync.is_zero();
        match replica.due(now) {
            DiskAction::Nothing => {}
            DiskAction::WriteBehind | DiskAction::Sync if takes_time => replica.hold_back(out),
            DiskAction::WriteBehind | DiskAction::Commit | DiskAction::Sync => {
                replica.end_batch(now, out).expect(NEVER_FAILS);
            }
        }
        true
    }

    /// Has the node take an input, and returns all outputs, even those that should wait for the disk. Empty if the node is down.
    pub(super) fn apply_at_once(&mut self, now: Duration, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        if let Some(replica) = &mut self.replica {
            let told = self.conditions.skew.apply(Now::at(EPOCH, now));
            replica.apply(told, input, &mut outputs);
        }
        outputs
    }

    /// Ends a batch of inputs. Returns when the disk will be done, if that gave it work.
    pub(super) fn end_batch(
        &mut self,
        now: Duration,
        sync_latency: Option<&Distribution>,
    ) -> Option<Duration> {
        let due = self.replica.as_ref()?.due(now);
        if due == DiskAction::Nothing || due == self.disk_work {
            return None;
        }
        self.disk_work = due;
        self.synced += 1;
        let latency = sync_latency
            .map(|latency| latency.sample(&mut MessageRng::new(self.sync, self.synced)))
            .unwrap_or_default();
        let time = latency + self.conditions.slow_sync;
        if due == DiskAction::Sync {
            self.busy_until = self.busy_until.max(now) + time;
        }
        Some(now + time)
    }

    /// Ends the disk's work; `out` gets the outputs that waited for it. Returns the next batch of waiting inputs.
    pub(super) fn end_disk_work(
        &mut self,
        now: Duration,
        out: &mut Vec<Output>,
    ) -> Vec<QueuedInput> {
        if let Some(replica) = &mut self.replica {
            replica.end_batch(now, out).expect(NEVER_FAILS);
        }
        self.disk_work = DiskAction::Nothing;
        let next = self.waiting.len().min(BATCH);
        let mut batch: Vec<_> = self.waiting.drain(..next).collect();
        batch.sort_by_key(|(input, _)| input.may_store());
        batch
    }

    pub(super) fn next_timeout(&self) -> Option<Duration> {
        self.replica.as_ref().and_then(Replica::next_timeout)
    }

    /// Takes on one more input; returns when the node will have worked it off.
    pub(super) fn busy_for(&mut self, now: Duration, service: &Distribution) -> Duration {
        self.taken += 1;
        let time = service.sample(&mut MessageRng::new(self.service, self.taken));
        self.busy_until = self.busy_until.max(now) + time;
        self.busy_until
    }

    /// Applies a fault. Returns what changed, or `None` if the machine was down already.
    pub(super) fn inject(
        &mut self,
        effect: FaultEffect,
        now: Duration,
        config: &Config,
    ) -> Option<MachineChange> {
        match effect {
            FaultEffect::Crash | FaultEffect::PowerLoss | FaultEffect::Wipe => {
                let replica = self.replica.take()?;
                self.disk = Some(match effect {
                    FaultEffect::PowerLoss => replica.power_loss(),
                    FaultEffect::Wipe => {
                        let empty = simulated_storage(config, self.id);
                        let empty = empty.expect("the configuration was accepted at the start");
                        (
                            FaultyDisk::under(empty, self.shared.clone()),
                            CrashSurvival::Nothing,
                        )
                    }
                    _ => replica.crash(),
                });
                (self.alarm, self.paused, self.busy_until) = (None, None, now);
                self.disk_work = DiskAction::Nothing;
                self.waiting.clear();
            }
            FaultEffect::Pause => {
                self.replica.as_ref()?;
                self.paused.get_or_insert_default();
            }
            FaultEffect::Rot(seed) => {
                let disk: &mut dyn Storage = match (&mut self.replica, &mut self.disk) {
                    (Some(replica), _) => replica.disk(),
                    (None, Some((disk, _))) => &mut **disk,
                    (None, None) => return None,
                };
                disk.rot(seed, self.id);
                self.first_damage = self.first_damage.or_else(|| {
                    let keys = disk.keys(0..=u64::MAX, None, usize::MAX);
                    keys.iter()
                        .any(|key| disk.load(key).is_err())
                        .then_some(now)
                });
            }
            FaultEffect::Command(_) => {}
            FaultEffect::Skew(_) | FaultEffect::SlowSync(_) | FaultEffect::FillDisk => {
                let change = effect.worsen(&mut self.conditions);
                self.shared.set(self.conditions);
                return change;
            }
        }
        effect.change()
    }

    /// Undoes a fault of the clock, the syncs or the disk; returns what changed.
    pub(super) fn recover(&mut self, effect: FaultEffect) -> Option<MachineChange> {
        let change = effect.recover(&mut self.conditions);
        self.shared.set(self.conditions);
        change
    }

    /// Sets how fast the clock of the node's timers runs, as the machine's conditions say. Returns `false` if nothing changes.
    pub(super) fn set_clock(&mut self, now: Duration) -> bool {
        let drift = self.conditions.skew.steady_drift();
        let replica = self.replica.as_mut();
        replica.is_some_and(|replica| replica.set_drift(now, drift))
    }

    /// One event for each key that the node holds.
    pub(super) fn inventory(&self, now: Duration) -> Vec<Event> {
        let replica = self.replica.iter();
        replica.flat_map(|replica| replica.inventory(now)).collect()
    }

    /// Restarts the process on what survived the crash. Returns whether its data did, or `None` if the node was up.
    pub(super) fn restart(&mut self, config: &Config) -> Option<MachineChange> {
        let (disk, kept) = self.disk.take()?;
        self.life += 1;
        let replica = Replica::new(config, self.id, self.life, disk);
        self.replica = Some(replica.expect("the configuration was accepted at the start"));
        Some(match kept {
            CrashSurvival::Everything => MachineChange::Restarted,
            CrashSurvival::Nothing => MachineChange::RestartedEmpty,
        })
    }
}

fn draws(config: &Config, id: NodeId, part: &str) -> LaneSeed {
    LaneSeed::new(config.seed, part, id, id, part, Direction::Request)
}

const NEVER_FAILS: &str = "a simulated engine cannot fail";
/// The time on every wall clock at the start of a simulated run: 2026-01-01 UTC.
pub(super) const EPOCH: Timestamp = Timestamp(1_767_225_600_000_000_000);
