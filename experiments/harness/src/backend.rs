//! What all back-ends share: a run, its progress, and faults that people add while it goes on.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::event::Event;
use tidemark_core::id::NodeId;
use tidemark_core::time::nanoseconds;
use tidemark_core::wire::RollReply;
use tidemark_plan::machine::FaultEffect;
use tidemark_plan::{Fault, Plan};

/// Running nodes and their network, to which people can add faults.
pub trait FaultTarget {
    /// The time since the run's epoch.
    fn now(&self) -> Duration;
    /// Every node and gateway with its life, and its process id if it is up.
    fn processes(&self) -> Vec<(NodeId, u32, Option<u32>)>;
    /// How many messages the network has seen and lost, and how many it holds.
    fn messages(&self) -> anyhow::Result<(u64, u64, u64)>;
    fn inject(&mut self, nodes: &[NodeId], effect: FaultEffect) -> anyhow::Result<()>;
    fn recover(&mut self, nodes: &[NodeId], effect: FaultEffect) -> anyhow::Result<()>;
    /// Replaces all network faults with these.
    fn set_faults(&mut self, faults: Vec<Fault>) -> anyhow::Result<()>;
    fn note(&mut self, event: Event);

    /// What each node and gateway that answers knows of members, hints and partitions. Only Tidemark's own nodes answer.
    fn rolls(&self) -> BTreeMap<NodeId, RollReply> {
        BTreeMap::new()
    }

    /// The nodes and gateways that are up.
    fn up(&self) -> Vec<NodeId> {
        let processes = self.processes().into_iter();
        processes
            .filter_map(|(id, _, process)| process.map(|_| id))
            .collect()
    }
}

/// Adds faults to a run in real time. The run calls it; `()` adds none.
pub trait LiveFaultInjector {
    /// The nodes are up, and clients reach them at these addresses.
    fn begin(&mut self, _clock: Clock, _nodes: BTreeMap<NodeId, String>) -> anyhow::Result<()> {
        Ok(())
    }
    /// Called many times a second.
    fn steer(&mut self, _run: &RunContext, _target: &mut dyn FaultTarget) -> anyhow::Result<()> {
        Ok(())
    }
    /// The run is over.
    fn end(&mut self, _target: &mut dyn FaultTarget) -> anyhow::Result<()> {
        Ok(())
    }
}

impl LiveFaultInjector for () {}

/// One run of a plan.
pub struct RunContext {
    /// The plan, with scaled times.
    pub plan: Plan,
    /// How far the run has come, and whether it should stop.
    pub progress: Arc<Progress>,
}

/// How far a run has come, and whether it was asked to stop.
#[derive(Debug, Default)]
pub struct Progress {
    elapsed_ns: AtomicU64,
    operations: AtomicU64,
    stop: Arc<AtomicBool>,
}

impl Progress {
    /// Progress of another run, which stops when this one does.
    #[must_use]
    pub fn another(&self) -> Self {
        Self {
            stop: Arc::clone(&self.stop),
            ..Self::default()
        }
    }

    /// Records how far the run has come.
    pub fn reach(&self, elapsed: Duration) {
        self.elapsed_ns
            .store(nanoseconds(elapsed), Ordering::Relaxed);
    }

    /// Counts an operation that has returned.
    pub fn count_operation(&self) {
        self.operations.fetch_add(1, Ordering::Relaxed);
    }

    /// How far the run has come, and how many operations have returned.
    pub fn read(&self) -> (Duration, u64) {
        let elapsed = Duration::from_nanos(self.elapsed_ns.load(Ordering::Relaxed));
        (elapsed, self.operations.load(Ordering::Relaxed))
    }

    /// Asks the run to stop.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    /// Whether the run was asked to stop.
    pub fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

/// How many runs to carry out at a time: as many as asked for, or one per core, but only one if they run on real processes.
#[must_use]
pub fn jobs(backend: &str, asked: Option<NonZeroUsize>) -> usize {
    match backend {
        "sim" => asked.map_or_else(
            || thread::available_parallelism().map_or(1, usize::from),
            NonZeroUsize::get,
        ),
        _ => 1,
    }
}

/// How many simulated runs of these plans fit into this many bytes of memory at once: at least one, and at most `jobs`.
pub fn fitting_jobs<'a>(
    jobs: usize,
    plans: impl IntoIterator<Item = &'a Plan>,
    free: u64,
) -> usize {
    let largest = plans
        .into_iter()
        .map(tidemark_plan::cost::memory)
        .max()
        .unwrap_or(1);
    jobs.min((free / largest).max(1) as usize)
}

/// The bytes of memory that are available, within the limits of the process's control groups. A machine that does not say may have enough.
#[must_use]
pub fn free_memory() -> u64 {
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
    let (about, groups) = (
        read("/proc/meminfo".as_ref()),
        read("/proc/self/cgroup".as_ref()),
    );
    let kilobytes = about.lines().find_map(|line| {
        line.strip_prefix("MemAvailable:")?
            .trim()
            .strip_suffix(" kB")?
            .parse::<u64>()
            .ok()
    });
    let own = Path::new("/sys/fs/cgroup").join(
        groups
            .lines()
            .find_map(|it| it.strip_prefix("0::/"))
            .unwrap_or_default(),
    );
    let limits = own.ancestors().flat_map(|it| {
        [
            it.join("memory.max"),
            it.join("memory/memory.limit_in_bytes"),
        ]
    });
    limits
        .filter_map(|it| read(&it).trim().parse().ok())
        .chain(kilobytes.map(|it| it.saturating_mul(1024)))
        .min()
        .unwrap_or(u64::MAX)
}
