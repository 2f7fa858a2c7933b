//! Simulates a plan for the checks, and keeps its events and the state of its cluster after the run.

use super::{PlanMutation, drill};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{DeliveryOutcome, DetailLevel, Event, Milestone, Operation};
use tidemark_core::id::{NodeId, Role};
use tidemark_core::message::Method;
use tidemark_harness::backend::{Progress, RunContext};
use tidemark_plan::cost::estimated;
use tidemark_plan::{Plan, workload};
use tidemark_replica::invariants::panic_message;
use tidemark_sim::{ConcurrentStates, EventCount, MessageFilter, Remarks, Simulation};

/// One run of a plan, as the checks see it: the plan, the events, and the state of the cluster afterwards.
pub(super) struct TrialRun<'a> {
    pub(super) plan: &'a Plan,
    /// The events of the run. Unless the trial is [thorough](Self::is_thorough), most messages that no check looks at are left out.
    pub(super) events: Vec<Event>,
    /// What the simulator found in the cluster after the run. `None` if only the events are known, as for a run on real processes.
    pub(super) final_state: Option<FinalState>,
}

/// What the simulator shows of a cluster after the end of its run.
#[derive(Default)]
pub(super) struct FinalState {
    /// The copies that were damaged at the end, each as its node and its key.
    pub(super) damaged: Vec<(NodeId, Bytes)>,
    /// When `bit_rot` first damaged something.
    pub(super) first_damage: Option<Duration>,
    /// The states of the workload's data type that replicas held as siblings during the run.
    pub(super) concurrent_states: ConcurrentStates,
    /// How many of the final requests succeeded. In each, a client reads a key and writes it back.
    pub(super) successes: u64,
    /// The last attempt of the first final request that kept failing; `None` if all succeeded.
    pub(super) failure: Option<Operation>,
    /// The outcome of the [drill](super::drill); `None` if there was no drill. An error describes how the store failed it.
    pub(super) drill: Option<Result<(), String>>,
}

impl<'a> TrialRun<'a> {
    /// A run of which only these events are known.
    pub(super) fn of(plan: &'a Plan, events: Vec<Event>) -> Self {
        Self {
            plan,
            events,
            final_state: None,
        }
    }

    /// Simulates a plan to its end, and then examines its cluster. The error says why the run did not reach its end.
    pub(super) fn run(plan: &'a Plan, mutation: PlanMutation) -> Result<Self, String> {
        let run = run_context(plan, mutation);
        let mut trial = Self::of(plan, Vec::new());
        let ended = trial.simulate(&run);
        match ended {
            Ok(Milestone::Ended) => Ok(trial),
            Ok(milestone) => Err(format!("it ended as {milestone:?}")),
            Err(error) => Err(format!("{error:#}")),
        }
    }

    /// Simulates a plan as far as it goes, and keeps every event, even if a node panics. The cluster is not examined afterwards.
    /// If `remarks` is given, it receives the simulator's notes on the run.
    pub(super) fn trace(
        plan: &'a Plan,
        mutation: PlanMutation,
        remarks: Option<&mut Remarks>,
    ) -> Self {
        let mut trial = Self::of(plan, Vec::new());
        let mut run = run_context(plan, mutation);
        run.plan.events = DetailLevel::All;
        if let Ok(Ok(mut simulation)) = catch_panic(|| Simulation::new(&run, MessageFilter::All)) {
            if remarks.is_some() {
                simulation.collect_remarks();
            }
            // An error or a panic only ends the trace. Reporting it is left to the checks.
            let _ = catch_panic(|| trial.advance(&mut simulation, MAX_TRACED));
            let (collected, remaining_events) = simulation.into_remarks();
            trial.events.extend(remaining_events);
            if let Some(remarks) = remarks {
                *remarks = collected;
            }
        }
        trial
    }

    /// Runs the simulation, and returns how it ended. If it reached its planned end, this also fills in `final_state`.
    fn simulate(&mut self, run: &RunContext) -> anyhow::Result<Milestone> {
        let messages = if self.is_thorough() {
            MessageFilter::All
        } else {
            MessageFilter::Few {
                is_reported: is_followed,
                late: LONG_DELAY,
            }
        };
        let mut simulation = Simulation::new(run, messages)?;
        if workload::data_type(&self.plan.workload).is_some() {
            simulation.collect_states();
        }
        let ended = self.advance(&mut simulation, usize::MAX)?;
        if ended == Milestone::Ended {
            let plan = self.plan.clone().scaled();
            let mut final_state = self.examine(&mut simulation);
            // The drill destroys nodes, so it comes last.
            final_state.drill = drill::run(&plan, &mut simulation, self.operations());
            self.final_state = Some(final_state);
        }
        Ok(ended)
    }

    /// Advances the simulation until it ends, and appends its events. Returns [`Milestone::Aborted`] once there are `max_events` events.
    fn advance(
        &mut self,
        simulation: &mut Simulation,
        max_events: usize,
    ) -> anyhow::Result<Milestone> {
        let mut event_count = EventCount::default();
        let mut events = Vec::new();
        while self.events.len() < max_events {
            let ended = simulation.advance(&mut event_count, &mut events)?;
            self.events.append(&mut events);
            if let Some(ended) = ended {
                return Ok(ended);
            }
        }
        Ok(Milestone::Aborted)
    }

    /// Inspects the disks after the run, and then makes the final requests, which show whether the store has recovered from its faults.
    fn examine(&self, simulation: &mut Simulation) -> FinalState {
        let mut final_state = FinalState {
            damaged: simulation.damaged_copies(),
            first_damage: simulation.first_damage(),
            concurrent_states: simulation.take_states(),
            ..FinalState::default()
        };
        // Damaged keys go first, so that the limit on requests does not leave them out.
        let damaged_keys: BTreeSet<_> = final_state.damaged.iter().map(|(_, key)| key).collect();
        let mut requests = self.final_requests();
        requests.sort_by_key(|(_, key)| !damaged_keys.contains(key));
        for (client, key) in requests.into_iter().take(MAX_FINAL_REQUESTS) {
            final_state.failure = self.persistent_failure(simulation, client, key);
            if final_state.failure.is_some() {
                break;
            }
            final_state.successes += 1;
        }
        final_state
    }

    /// Chooses the client and the key of each final request, so that every client and every key of the run occurs at least once.
    /// A session can be stuck on a single key, so with sessions each client gets all the keys that it has used.
    fn final_requests(&self) -> Vec<(NodeId, &Bytes)> {
        let has_sessions = self.plan.replication.has_sessions();
        let mut clients = BTreeSet::new();
        let mut keys = BTreeSet::new();
        let mut pairs = BTreeSet::new();
        let mut requests = Vec::new();
        for operation in self.operations() {
            let client = operation.id.issuer();
            let key = &operation.key;
            let is_new_client = clients.insert(client);
            let is_new_key = keys.insert(key);
            let is_new_in_session = has_sessions && pairs.insert((client, key));
            if is_new_client || is_new_key || is_new_in_session {
                requests.push((client, key));
            }
        }
        requests
    }

    /// Has a client read a key and write it back, with up to [`MAX_TRIES`] attempts.
    /// If all fail, returns the failed operation of the last one.
    fn persistent_failure(
        &self,
        simulation: &mut Simulation,
        client: NodeId,
        key: &Bytes,
    ) -> Option<Operation> {
        let mut failure = None;
        for _ in 0..MAX_TRIES {
            // The workload may add operations on other keys after the read and the write.
            let mut operations = simulation.read_and_write(client, key.clone()).into_iter();
            failure = operations.find(|operation| operation.key == key && !operation.is_served());
            if failure.is_none() {
                break;
            }
            simulation.wait(self.plan.settle.0 / 20);
        }
        failure
    }

    /// The operations of the run, in the order in which they ended.
    pub(super) fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.events.iter().filter_map(|event| match event {
            Event::Returned(operation) => Some(&**operation),
            _ => None,
        })
    }

    /// True for one seed in [`THOROUGH_EVERY`].
    /// Such a trial records every message, and is run twice to check that the simulator is deterministic.
    pub(super) fn is_thorough(&self) -> bool {
        self.plan.seed.is_multiple_of(THOROUGH_EVERY)
    }
}

/// Runs `work` with the nodes' invariant checks turned on. If it panics, the error is the panic's message.
pub(super) fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    tidemark_replica::invariants::check();
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| panic_message(&*panic).to_owned())
}

/// Prepares a plan for the simulator: applies the mutation, limits the number of events so that an endless run is noticed, and scales the
/// times.
fn run_context(plan: &Plan, mutation: PlanMutation) -> RunContext {
    let mut changed = plan.clone();
    mutation(&mut changed);
    // The estimate cannot know how often the timers of a plugin are due, so plugins get a higher floor.
    let mut strategies = plan
        .repair
        .iter()
        .chain(&plan.selection)
        .chain([&plan.replication]);
    let has_plugin = strategies.any(|strategy| strategy.declaration().is_some());
    let floor = MAX_EVENTS * if has_plugin { 25 } else { 1 };
    let ample_events = floor.max((10.0 * estimated(plan)) as u64);
    changed.sim.happenings = changed.sim.happenings.min(ample_events);
    RunContext {
        plan: changed.scaled(),
        progress: Arc::new(Progress::default()),
    }
}

/// True if some check looks at this event.
/// Most events of a run are about gossip, comparisons of hashes or normal deliveries, which no check needs.
pub(super) fn is_checked(event: &Event) -> bool {
    match event {
        Event::Fate(message) => {
            matches!(
                message.verdict,
                DeliveryOutcome::Lost | DeliveryOutcome::Duplicated
            ) || message.from.role() == Role::Client
                || message.intended > LONG_DELAY
        }
        Event::Sent { method, .. } | Event::Received { method, .. } => is_followed(*method),
        _ => true,
    }
}

/// True if the checks follow messages with this method. They ignore log replication, gossip, anti-entropy and the messages of plugins.
fn is_followed(method: Method) -> bool {
    let is_of_log = matches!(
        method,
        Method::Append | Method::AppendReply | Method::Leader
    );
    !is_of_log && !matches!(method, Method::Gossip | Method::Sweep | Method::Custom(_))
}

/// The checks are told of every message that is delayed by more than this.
/// A shorter delay ends long before the middle of a one-minute quiet phase.
const LONG_DELAY: Duration = Duration::from_secs(1);

/// The largest number of requests that are made after a run to see whether the store has recovered.
const MAX_FINAL_REQUESTS: usize = 2_000;
/// How often a request after the run is tried before it counts as failed.
const MAX_TRIES: usize = 10;

/// One plan in this many is checked thoroughly.
const THOROUGH_EVERY: u64 = 16;

/// The largest number of events in a trace. They take about 300 MB.
const MAX_TRACED: usize = 3_000_000;

/// The number of simulator events after which a run counts as endless, unless its plan is estimated to need more.
/// Drawn plans need far fewer.
const MAX_EVENTS: u64 = 2_000_000;
