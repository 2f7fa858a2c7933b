//! The simulator: nodes, clients and network on one queue, in virtual time.
//!
//! It opens no socket, reads no clock, and writes no file.
//!
//! Begin with [`simulate`].
//!
//! The simulator: the same nodes, clients and fault model on one queue, in virtual time, from one seed.

mod after_run;
mod bulk_load;
mod calls;
mod concurrent_states;
mod connections;
mod event;
mod fault;
mod lanes;
mod machine;
mod network;
mod operator;
mod remarks;
mod world;

use anyhow::ensure;
use bytes::Bytes;
use machine::Machine;
use std::time::Duration;
use tidemark_core::event::{Event, Milestone, Operation};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_core::span::Span;
use tidemark_harness::backend::RunContext;
use tidemark_plan::cost::{preloaded, size};
use tidemark_plan::{Plan, workload};
use tidemark_replica::plugin::PluginTrace;
use world::World;

/// Carries out a run in virtual time. `sink` gets every event that the plan keeps, in order.
pub fn simulate(
    run: &RunContext,
    pace: &mut EventCount,
    sink: &mut dyn FnMut(Event),
) -> anyhow::Result<Milestone> {
    let mut simulation = Simulation::new(run, MessageFilter::All)?;
    let mut events = Vec::new();
    loop {
        let ended = simulation.advance(pace, &mut events);
        events.drain(..).for_each(&mut *sink);
        if let Some(ended) = ended? {
            return Ok(ended);
        }
    }
}

/// A run in virtual time that goes on when it is told to.
pub struct Simulation {
    world: World,
    end: Span,
}

/// Which messages are reported, of those that the plan keeps.
#[derive(Clone, Copy)]
pub enum MessageFilter {
    All,
    /// The sending and receiving of some methods, and the fates of messages that are lost, duplicated or corrupted, or take longer than `late`.
    Few {
        is_reported: fn(Method) -> bool,
        late: Duration,
    },
}

impl Simulation {
    pub fn new(run: &RunContext, messages: MessageFilter) -> anyhow::Result<Self> {
        let mut world = World::new(run, messages)?;
        world.prepare(&run.plan)?;
        let end = Span(run.plan.duration.0 + run.plan.settle.0);
        Ok(Self { world, end })
    }

    /// From now on, collects what plugins say and send. The run must stay on this thread.
    pub fn collect_remarks(&mut self) {
        self.world.remarks = Some((PluginTrace::begin(), Remarks::default()));
    }

    /// Returns those remarks, and the events that a panic has kept from being handed on.
    #[must_use]
    pub fn into_remarks(self) -> (Remarks, Vec<Event>) {
        (
            self.world.remarks.map(|it| it.1).unwrap_or_default(),
            self.world.events,
        )
    }

    /// From now on, collects the concurrent states of data types from other crates.
    pub fn collect_states(&mut self) {
        self.world.concurrent_states = Some(Vec::new());
    }

    /// Returns those states, and ends their collection.
    pub fn take_states(&mut self) -> ConcurrentStates {
        self.world.concurrent_states.take().unwrap_or_default()
    }

    /// When `bit_rot` first damaged something on a disk.
    #[must_use]
    pub fn first_damage(&self) -> Option<Duration> {
        self.world
            .machines
            .iter()
            .filter_map(|it| it.first_damage)
            .min()
    }

    /// Replaces `events` by the next few hundred. Returns the last milestone once the run is over.
    ///
    /// Nodes and whatever takes the events then each work for a while with their own code and data in the processor's caches.
    pub fn advance(
        &mut self,
        pace: &mut EventCount,
        events: &mut Vec<Event>,
    ) -> anyhow::Result<Option<Milestone>> {
        let ended = self.world.run_batch(pace);
        self.world.drop_untouched();
        events.clear();
        std::mem::swap(events, &mut self.world.events);
        if let Some((_, remarks)) = &mut self.world.remarks {
            remarks.earlier_events += events.len();
        }
        let most = self.world.options.happenings;
        ensure!(
            pace.happenings < most,
            "the run reached {} of {} before hitting the limit of {most} simulator events; to go further, raise \
             sim.happenings",
            Span(self.world.now),
            self.end
        );
        Ok(ended)
    }

    /// The stored copies that do not match their checksums, whether or not their nodes have noticed.
    #[must_use]
    pub fn damaged_copies(&self) -> Vec<(NodeId, Bytes)> {
        let machines = self.world.machines.iter();
        machines.flat_map(Machine::damaged_copies).collect()
    }

    /// The time since the start of the run.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.world.now
    }

    /// After the end of the run, lets time pass.
    pub fn wait(&mut self, time: Duration) {
        self.world.wait(time);
    }

    /// After the end of the run, lets a few events happen. Unlike [`Self::wait`], this can stop between events of the same time.
    pub fn take_events(&mut self, count: usize) {
        self.world.take_events(count);
    }

    /// After the end of the run, has a client read a key and write it back. Returns its operations in the order in which they ended.
    pub fn read_and_write(&mut self, client: NodeId, key: Bytes) -> Vec<Operation> {
        self.world.read_and_write(client, key)
    }
}

/// Keys, each with at least two states that a replica has held together.
pub type ConcurrentStates = Vec<(Bytes, Vec<Bytes>)>;

/// What the events of a run do not hold.
#[derive(Default)]
pub struct Remarks {
    /// When which node noted what, and for which operation.
    pub notes: Vec<(Duration, NodeId, OperationId, String)>,
    /// For each note, how many events happened before it.
    pub note_positions: Vec<usize>,
    /// How many events the simulation has handed on.
    earlier_events: usize,
    /// What messages held, by sender, receiver, method and number.
    pub contents: Vec<((NodeId, NodeId, Method, u64), String)>,
}

/// How much a simulation has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventCount {
    /// Messages that arrived, alarms, and steps of the plan.
    pub happenings: u64,
}

/// Refuses values that do not fit into memory, before the system kills other programs to make room.
pub fn check_memory(plan: &Plan) -> anyhow::Result<()> {
    let free = tidemark_harness::backend::free_memory();
    let needed = preloaded(&*workload::of(&plan.workload)?);
    ensure!(
        needed < free,
        "the workload's values take {} of memory, but {} are free; choose fewer keys, or shorter \
         values",
        size(needed),
        size(free)
    );
    Ok(())
}
