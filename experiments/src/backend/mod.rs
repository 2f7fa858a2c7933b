//! The seam of back-ends, which carry out plans.

pub mod real;
pub mod sim;

use crate::plan::machine::Blow;
use crate::plan::{Fault, Plan};
use crate::record::Folder;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tidemark_proto::clock::Clock;
use tidemark_proto::event::{Event, Milestone};
use tidemark_proto::id::NodeId;
use tidemark_proto::registry::{Entry, Options};
use tidemark_proto::time::nanoseconds;

/// A way of carrying out a plan.
pub trait Backend {
    /// Carries out a run and leaves its history in `folder`, and its results if they were computed on the way.
    fn run(&self, run: &Run, folder: &Folder) -> anyhow::Result<Milestone>;
}

/// Running nodes and their network, to which people can add faults.
pub(crate) trait Breakable {
    /// The time since the run's epoch.
    fn now(&self) -> Duration;
    /// Every node and gateway with its life, and its process id if it is up.
    fn processes(&self) -> Vec<(NodeId, u32, Option<u32>)>;
    /// How many messages the network has seen and lost, and how many it holds.
    fn messages(&self) -> anyhow::Result<(u64, u64, u64)>;
    fn strike(&mut self, nodes: &[NodeId], blow: Blow) -> anyhow::Result<()>;
    fn mend(&mut self, nodes: &[NodeId], blow: Blow) -> anyhow::Result<()>;
    /// Replaces all network faults with these.
    fn set_faults(&mut self, faults: Vec<Fault>) -> anyhow::Result<()>;
    fn note(&mut self, event: Event);

    /// The nodes and gateways that are up.
    fn up(&self) -> Vec<NodeId> {
        let processes = self.processes().into_iter();
        processes
            .filter_map(|(id, _, process)| process.map(|_| id))
            .collect()
    }
}

/// Adds faults to a run in real time. The run calls it; `()` adds none.
pub(crate) trait Steering {
    /// The nodes are up, and clients reach them at these addresses.
    fn begin(&mut self, _clock: Clock, _nodes: BTreeMap<NodeId, String>) -> anyhow::Result<()> {
        Ok(())
    }
    /// Called many times a second.
    fn steer(&mut self, _run: &Run, _target: &mut dyn Breakable) -> anyhow::Result<()> {
        Ok(())
    }
    /// The run is over.
    fn end(&mut self, _target: &mut dyn Breakable) -> anyhow::Result<()> {
        Ok(())
    }
}

impl Steering for () {}

/// One run of a plan.
pub struct Run {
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

/// Builds a back-end from its options.
pub type Build = fn(&Options) -> Box<dyn Backend>;

/// Every back-end.
pub const ENTRIES: &[Entry<Build>] = &[real::ENTRY, sim::ENTRY];

/// The back-end that a plan is loaded for if it is only predicted: like the model, the simulator knows no time but the plan's.
pub const PLANNED_FOR: &str = "sim";
