//! The simulator: the same nodes, clients and fault model as in a real run, on one queue, in virtual time, from one seed.
//!
//! It opens no socket, reads no clock, and writes no file.
//!
//! Begin with [`simulate`]. The comment at the top of `world.rs` tells how a run proceeds.

mod administrator;
mod after_run;
mod bulk_load;
mod calls;
mod clients;
mod concurrent_states;
mod connections;
pub mod copies;
mod copy_tracking;
mod event;
mod fault;
mod interception;
mod lanes;
mod machine;
mod network;
mod nodes;
mod operator;
mod remarks;
mod roles;
mod service_times;
mod sizes;
mod world;

pub use after_run::ReadAndWrite;
pub use interception::InterceptedMessage;

use anyhow::ensure;
use bytes::Bytes;
use machine::Machine;
use std::time::Duration;
use tidemark_core::event::{Event, Milestone, Operation, OperationKind};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_core::span::Span;
use tidemark_harness::backend::RunContext;
use tidemark_harness::strikes::unused_rules;
use tidemark_plan_language::estimate::cost::{memory, preloaded, size};
use tidemark_plan_language::{Plan, workload};
use tidemark_replica::plugin::PluginTrace;
use tidemark_replica::replica::Replica;
use tidemark_verdict::Incident;
use world::{RemarkCollector, World};

/// Carries out a run in virtual time, and returns the milestone with which it ended. `sink` gets every event that the plan keeps, in
/// order. `count` counts the simulator's steps.
pub fn simulate(
    run: &RunContext,
    count: &mut EventCount,
    sink: &mut dyn FnMut(Event),
) -> anyhow::Result<Milestone> {
    let mut simulation = Simulation::new(run, MessageFilter::All)?;
    let mut events = Vec::new();
    loop {
        let final_milestone = simulation.advance(count, &mut events);
        // The events before an error are handed on too.
        for event in events.drain(..) {
            sink(event);
        }
        if let Some(final_milestone) = final_milestone? {
            return Ok(final_milestone);
        }
    }
}

/// A run in virtual time that the caller advances batch by batch, with [`Simulation::advance`].
pub struct Simulation {
    world: World,
    /// The time at which the plan ends the run.
    end: Span,
}

/// Selects which messages are recorded as events in the history. The plan's level of detail applies as well.
#[derive(Clone, Copy)]
pub enum MessageFilter {
    /// Every message.
    All,
    /// Only some messages get events. Sending and receiving are reported for the methods that `is_reported` accepts. What the network did
    /// with a message is reported if the message is lost, duplicated or corrupted, or takes longer than `late`.
    Few {
        is_reported: fn(Method) -> bool,
        late: Duration,
    },
}

impl Simulation {
    /// Starts the plan's nodes, and schedules its faults. No simulated time passes yet.
    pub fn new(run: &RunContext, message_filter: MessageFilter) -> anyhow::Result<Self> {
        let mut world = World::new(run, message_filter)?;
        world.prepare(&run.plan)?;
        let end = Span(run.plan.duration.0 + run.plan.settle.0);
        Ok(Self { world, end })
    }

    /// Starts to collect the notes of plugins and the contents of their messages. The run must stay on this thread from then on.
    pub fn collect_remarks(&mut self) {
        self.world.remark_collector = Some(RemarkCollector {
            trace: PluginTrace::begin(),
            remarks: Remarks::default(),
        });
    }

    /// Ends the simulation, and returns the plugins' notes and message contents that [`Self::collect_remarks`] has collected. Also returns
    /// any recorded events that a panic kept from reaching the caller.
    #[must_use]
    pub fn into_remarks(self) -> (Remarks, Vec<Event>) {
        let remarks = self
            .world
            .remark_collector
            .map(|collector| collector.remarks);
        (remarks.unwrap_or_default(), self.world.events)
    }

    /// Starts to collect the concurrent states of custom data types, so that their merge function can be checked.
    pub fn collect_states(&mut self) {
        self.world.concurrent_states = Some(Vec::new());
    }

    /// Returns the states collected since [`Self::collect_states`], and stops collecting.
    pub fn take_states(&mut self) -> ConcurrentStates {
        self.world.concurrent_states.take().unwrap_or_default()
    }

    /// The time at which a `bit_rot` fault first damaged a stored copy; `None` if none has.
    #[must_use]
    pub fn first_damage(&self) -> Option<Duration> {
        self.world
            .machines
            .iter()
            .filter_map(|machine| machine.first_damage)
            .min()
    }

    /// Simulates until a few hundred events are recorded, and replaces the content of `events` with them. Returns the final milestone once
    /// the run is over.
    ///
    /// Batches let the nodes and the consumer of the events each work for a while with their own code and data in the processor's caches.
    pub fn advance(
        &mut self,
        count: &mut EventCount,
        events: &mut Vec<Event>,
    ) -> anyhow::Result<Option<Milestone>> {
        let final_milestone = self.world.run_batch(count);
        self.world.drop_events_of_untouched_keys();
        events.clear();
        std::mem::swap(events, &mut self.world.events);
        if let Some(collector) = &mut self.world.remark_collector {
            collector.remarks.earlier_events += events.len();
        }
        let limit = self.world.options.happenings;
        ensure!(
            count.happenings < limit,
            "the run reached {} of {} before hitting the limit of {limit} simulator events; to go further, raise \
             sim.happenings",
            Span(self.world.now),
            self.end
        );
        Ok(final_milestone)
    }

    /// The ways in which the run has differed from its plan, as far as its events do not show them.
    #[must_use]
    pub fn incidents(&self) -> Vec<Incident> {
        let mut incidents = Vec::from_iter(self.world.clients.incident());
        if let Some(service_times) = &self.world.service_times {
            for method in service_times.unused_methods() {
                let method = method.name().to_owned();
                incidents.push(Incident::UnusedServiceTime { method });
            }
        }
        let network = &self.world.network;
        incidents.extend(unused_rules(network, &network.unused_rules()));
        incidents.extend(self.world.strikes().incidents());
        incidents
    }

    /// The stored copies that do not match their checksums, whether or not their nodes have noticed.
    #[must_use]
    pub fn damaged_copies(&self) -> Vec<(NodeId, Bytes)> {
        let machines = self.world.machines.iter();
        machines.flat_map(Machine::damaged_copies).collect()
    }

    /// True until every membership change of the plan has ended.
    #[must_use]
    pub fn has_pending_membership_changes(&self) -> bool {
        self.world.administrator.next_due().is_some()
    }

    /// The time since the start of the run.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.world.now
    }

    /// Lowers the plan's limit of simulator events, which also ends each step after the run.
    pub fn limit_events(&mut self, limit: u64) {
        self.world.options.happenings = self.world.options.happenings.min(limit);
    }

    /// After the end of the run, lets time pass.
    pub fn wait(&mut self, time: Duration) {
        self.world.wait(time);
    }

    /// After the end of the run, handles the next `count` simulator events. Unlike [`Self::wait`], this can stop between events of the
    /// same time.
    pub fn handle_events(&mut self, count: usize) {
        self.world.handle_events(count);
    }

    /// After the end of the run, begins all `requests` at once. Returns their operations in the order in which they ended.
    pub fn read_and_write(&mut self, requests: &[ReadAndWrite]) -> Vec<Operation> {
        self.world.read_and_write(requests, OperationKind::Put)
    }

    /// Like [`Self::read_and_write`], but each client deletes what it has read.
    pub fn read_and_delete(&mut self, requests: &[ReadAndWrite]) -> Vec<Operation> {
        self.world.read_and_write(requests, OperationKind::Delete)
    }

    /// The number of the membership configuration on each node and gateway that is up. This is much cheaper than [`Self::answers`].
    #[must_use]
    pub fn config_numbers(&self) -> Vec<u64> {
        let machines = self.world.machines.iter();
        let replicas = machines.filter_map(|machine| machine.replica.as_ref());
        replicas.map(Replica::config_number).collect()
    }
}

/// Pairs of a key and at least two states of it that one replica has held at the same time, as siblings.
pub type ConcurrentStates = Vec<(Bytes, Vec<Bytes>)>;

/// Details from plugins that help to explain a run, and that its events do not contain.
#[derive(Default)]
pub struct Remarks {
    /// The notes that plugins wrote, each as time, node, operation and text.
    pub notes: Vec<(Duration, NodeId, OperationId, String)>,
    /// For each entry of `notes`, how many events of the history came before it.
    pub note_positions: Vec<usize>,
    /// The indices in `notes`, in rising order, of the notes which say that a protocol saved or removed state of its own, rather than a
    /// key.
    pub saves: Vec<usize>,
    /// How many events the simulation has already returned to its caller, in earlier batches.
    earlier_events: usize,
    /// A description of each plugin message. A message is identified by its sender, its receiver, its method, and its sequence number among
    /// the messages that share those three.
    pub contents: Vec<((NodeId, NodeId, Method, u64), String)>,
}

/// Counts the steps of a simulation, to measure its speed and to enforce the plan's limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventCount {
    /// The number of simulator events handled: arrivals of messages, alarms, and steps of the plan.
    pub happenings: u64,
}

/// Fails if the run clearly does not fit into the free memory. Otherwise the system might kill other programs to make room.
pub fn check_memory(plan: &Plan) -> anyhow::Result<()> {
    let free = tidemark_harness::backend::free_memory();
    let values = preloaded(&*workload::of(&plan.workload)?);
    let estimate = memory(plan);
    // The size of the values is certain, but the estimate is rough.
    ensure!(
        values.max(estimate / 2) < free,
        "the run needs about {} of memory, but {} are free; choose fewer keys or nodes, or shorter values",
        size(values.max(estimate)),
        size(free)
    );
    Ok(())
}
