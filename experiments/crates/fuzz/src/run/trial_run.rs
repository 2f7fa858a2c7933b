//! Simulates a plan for the checks, and keeps its events and the state of its cluster after the run.

use super::{drill, final_requests};
use crate::PlanMutation;
use std::cell::OnceCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{
    DeliveryOutcome, DetailLevel, Event, Milestone, Operation, OperationKind,
};
use tidemark_core::id::Role;
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::Method;
use tidemark_harness::backend::{Progress, RunContext};
use tidemark_metrics::judge::StalenessJudge;
use tidemark_plan_language::estimate::cost::estimated;
use tidemark_plan_language::{Plan, workload};
use tidemark_replica::invariants::panic_message;
use tidemark_sim::copies::CopyLog;
use tidemark_sim::{ConcurrentStates, EventCount, MessageFilter, Remarks, Simulation};

/// One run of a plan, as the checks see it: the plan, the events, and the state of the cluster afterwards.
pub(crate) struct TrialRun<'a> {
    pub(crate) plan: &'a Plan,
    /// The events of the run. Unless the check is [thorough](is_thorough), most messages that no check looks at are left out.
    pub(crate) events: Vec<Event>,
    /// What the simulator found in the cluster after the run. `None` if only the events are known, as for a run on real processes.
    pub(crate) final_state: Option<FinalState>,
    /// A judge that has seen all `events`. The first check that needs it fills it in for the others.
    pub(crate) final_judge: OnceCell<StalenessJudge>,
}

/// What the simulator shows of a cluster after the end of its run.
#[derive(Default)]
pub(crate) struct FinalState {
    /// The time at which a `bit_rot` fault first damaged stored data; `None` if that never happened.
    pub(crate) first_damage: Option<Duration>,
    /// The states of the workload's data type that replicas held as siblings during the run.
    pub(crate) concurrent_states: ConcurrentStates,
    /// How many of the final requests succeeded. In each, a client reads a key and writes it back.
    pub(crate) successes: u64,
    /// After the run, clients make final requests to show that the store has recovered. If some kept failing, this is the last attempt of
    /// the first such request. `None` if all succeeded.
    pub(crate) failure: Option<Operation>,
    /// The outcome of the [drill](super::drill), a membership change after the run with dead or unreachable nodes; `None` if there was
    /// none. An error describes what the store did wrong.
    pub(crate) drill: Option<Result<(), String>>,
    /// What has happened to every copy of every key, in the run and after it. It is empty for a custom protocol, which may keep writes
    /// anywhere.
    pub(crate) copies: CopyLog,
}

impl<'a> TrialRun<'a> {
    /// A run of which only these events are known.
    pub(crate) fn of(plan: &'a Plan, events: Vec<Event>) -> Self {
        Self {
            plan,
            events,
            final_state: None,
            final_judge: OnceCell::new(),
        }
    }

    /// Simulates a plan to its end, and then examines its cluster. The error says why the run did not reach its end.
    pub(crate) fn run(plan: &'a Plan, mutation: PlanMutation) -> Result<Self, String> {
        let mut trial = Self::of(plan, Vec::new());
        let mut simulation = trial.simulate(mutation, |_| {})?;
        Ok(trial.examined(&mut simulation))
    }

    /// Adds the state of the cluster, whose `simulation` has reached its end.
    pub(crate) fn examined(mut self, simulation: &mut Simulation) -> Self {
        let drill = |simulation: &mut Simulation| {
            drill::run(&self.plan.clone().scaled(), simulation, self.operations())
        };
        self.final_state = Some(self.examine(simulation, drill));
        self
    }

    /// Like [`Self::run`], but `steer` drives the first part of the run, and no drill follows.
    pub(crate) fn run_steered(
        plan: &'a Plan,
        steer: impl FnOnce(&mut Simulation),
    ) -> Result<Self, String> {
        let mut trial = Self::of(plan, Vec::new());
        let mut simulation = trial.simulate(&|_| {}, steer)?;
        trial.final_state = Some(trial.examine(&mut simulation, |_| None));
        Ok(trial)
    }

    /// Like [`Self::run`], but does not examine the cluster afterwards. The events are the same.
    pub(crate) fn run_unexamined(plan: &'a Plan, mutation: PlanMutation) -> Result<Self, String> {
        let mut trial = Self::of(plan, Vec::new());
        trial.simulate(mutation, |_| {})?;
        Ok(trial)
    }

    /// Simulates a plan as far as it goes, and keeps every event, even if a node panics. The cluster is not examined afterwards.
    /// If `remarks` is given, it receives the simulator's notes on the run.
    pub(crate) fn trace(
        plan: &'a Plan,
        mutation: PlanMutation,
        remarks: Option<&mut Remarks>,
    ) -> Self {
        Self::trace_until(plan, mutation, remarks, MessageFilter::All, |_| false)
    }

    /// Like [`Self::trace`], but to find out when things happen: it leaves out the network's records of most messages, and stops soon after
    /// the first event for which `is_awaited` is true.
    pub(crate) fn probe(plan: &'a Plan, is_awaited: fn(&Event) -> bool) -> Self {
        let messages = MessageFilter::Few {
            is_reported: |_| true,
            late: Duration::MAX,
        };
        Self::trace_until(plan, &|_| {}, None, messages, is_awaited)
    }

    /// Simulates a plan and keeps its events, even if a node panics. It stops soon after an event for which `is_awaited` is true.
    /// [`Self::trace`] and [`Self::probe`] both use it.
    fn trace_until(
        plan: &'a Plan,
        mutation: PlanMutation,
        remarks: Option<&mut Remarks>,
        messages: MessageFilter,
        is_awaited: fn(&Event) -> bool,
    ) -> Self {
        let mut trial = Self::of(plan, Vec::new());
        let mut run = run_context(plan, mutation);
        run.plan.events = DetailLevel::All;
        if let Ok(Ok(mut simulation)) = catch_panic(|| Simulation::new(&run, messages)) {
            if remarks.is_some() {
                simulation.collect_remarks();
            }
            // An error or a panic only ends the trace. Reporting it is left to the checks.
            let _ =
                catch_panic(|| trial.advance(&mut simulation, MAX_TRACED, |_| true, is_awaited));
            let (collected, remaining_events) = simulation.into_remarks();
            trial.events.extend(remaining_events);
            if let Some(remarks) = remarks {
                *remarks = collected;
            }
        }
        trial
    }

    /// Simulates the plan to its end, appends its events, and returns the simulation. The error says why the run did not reach its end.
    /// `steer` gets the simulation before any time has passed.
    fn simulate(
        &mut self,
        mutation: PlanMutation,
        steer: impl FnOnce(&mut Simulation),
    ) -> Result<Simulation, String> {
        let messages = if is_thorough(self.plan) {
            MessageFilter::All
        } else {
            MessageFilter::Few {
                is_reported: is_followed,
                late: LONG_DELAY,
            }
        };
        let run = run_context(self.plan, mutation);
        let mut simulation =
            Simulation::new(&run, messages).map_err(|error| format!("{error:#}"))?;
        collect_for_checks(self.plan, &mut simulation);
        steer(&mut simulation);
        let is_kept = if is_thorough(self.plan) {
            |_: &Event| true
        } else {
            // The simulator has selected the network's records.
            |event: &Event| matches!(event, Event::Fate(_)) || is_checked(event)
        };
        match self.advance(&mut simulation, usize::MAX, is_kept, |_| false) {
            Ok(Milestone::Ended) => Ok(simulation),
            Ok(milestone) => Err(format!("it ended as {milestone:?}")),
            Err(error) => Err(format!("{error:#}")),
        }
    }

    /// Advances the simulation until it ends, and appends the events for which `is_kept` is true. Returns [`Milestone::Aborted`] once there
    /// are `max_events` events, or one for which `is_awaited` is true.
    fn advance(
        &mut self,
        simulation: &mut Simulation,
        max_events: usize,
        is_kept: fn(&Event) -> bool,
        is_awaited: fn(&Event) -> bool,
    ) -> anyhow::Result<Milestone> {
        let mut event_count = EventCount::default();
        let mut events = Vec::new();
        let mut has_awaited_event = false;
        while self.events.len() < max_events && !has_awaited_event {
            let ended = simulation.advance(&mut event_count, &mut events)?;
            has_awaited_event = events.iter().any(is_awaited);
            self.events.extend(events.drain(..).filter(is_kept));
            if let Some(ended) = ended {
                return Ok(ended);
            }
        }
        Ok(Milestone::Aborted)
    }

    /// Examines the cluster after the run: inspects the disks, makes the [final requests](final_requests), and runs the `drill`.
    fn examine(
        &self,
        simulation: &mut Simulation,
        drill: impl FnOnce(&mut Simulation) -> Option<Result<(), String>>,
    ) -> FinalState {
        let damaged = simulation.damaged_copies();
        let first_damage = simulation.first_damage();
        let concurrent_states = simulation.take_states();
        let requests = final_requests::choose(self.plan, self.operations(), &damaged);
        let outcome = final_requests::make(self.plan, simulation, &requests);
        // The drill destroys nodes, so it comes last.
        let drill = drill(simulation);
        FinalState {
            copies: simulation.take_copies(),
            first_damage,
            concurrent_states,
            successes: outcome.successes,
            failure: outcome.failure,
            drill,
        }
    }

    /// The operations of the run, in the order in which they ended.
    pub(crate) fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.events.iter().filter_map(|event| match event {
            Event::Returned(operation) => Some(&**operation),
            _ => None,
        })
    }

    /// The gets among [`Self::operations`].
    pub(crate) fn reads(&self) -> impl Iterator<Item = &Operation> {
        self.operations()
            .filter(|operation| operation.kind == OperationKind::Get)
    }

    /// The puts and deletes among [`Self::operations`].
    pub(crate) fn writes(&self) -> impl Iterator<Item = &Operation> {
        self.operations()
            .filter(|operation| operation.kind != OperationKind::Get)
    }

    /// What the nodes reported about their background work, such as repairs and elections, in the order of the history.
    pub(crate) fn maintenance(&self) -> impl Iterator<Item = &MaintenanceEvent> {
        self.events.iter().filter_map(|event| match event {
            Event::Upkeep(upkeep) => Some(&**upkeep),
            _ => None,
        })
    }

    /// The events of one `kind` among [`Self::maintenance`].
    pub(crate) fn maintenance_of(
        &self,
        kind: MaintenanceKind,
    ) -> impl Iterator<Item = &MaintenanceEvent> {
        self.maintenance().filter(move |event| event.kind == kind)
    }
}

/// True for one seed in [`THOROUGH_EVERY`]. Such a run records every message, and is run twice to check that the simulator is
/// deterministic.
pub(crate) fn is_thorough(plan: &Plan) -> bool {
    plan.seed.is_multiple_of(THOROUGH_EVERY)
}

/// Runs `work` with the nodes' invariant checks turned on. If it panics, the error is the panic's message.
pub(crate) fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    tidemark_replica::invariants::check();
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| panic_message(&*panic).to_owned())
}

/// Makes a simulation of `plan` collect what the checks need besides events.
pub(crate) fn collect_for_checks(plan: &Plan, simulation: &mut Simulation) {
    if workload::data_type(&plan.workload).is_some() {
        simulation.collect_states();
    }
    if !plan.replication.is_protocol() {
        simulation.collect_copies();
    }
}

/// Prepares a plan for the simulator. It applies `mutation`, a change with which tests plant bugs. It then limits the number of events so
/// that an endless run is noticed, and scales the plan's times.
fn run_context(plan: &Plan, mutation: PlanMutation) -> RunContext {
    let mut changed = plan.clone();
    mutation(&mut changed);
    changed.sim.happenings = changed.sim.happenings.min(ample_events(plan));
    RunContext {
        plan: changed.scaled(),
        progress: Arc::new(Progress::default()),
    }
}

/// The number of simulator events after which a run of `plan` counts as endless.
pub(crate) fn ample_events(plan: &Plan) -> u64 {
    // The estimate cannot know how often the timers of a plugin are due, so plugins get a higher floor.
    let mut strategies = plan
        .repair
        .iter()
        .chain(&plan.selection)
        .chain([&plan.replication]);
    let has_plugin = strategies.any(|strategy| strategy.declaration().is_some());
    let floor = MAX_EVENTS * if has_plugin { 25 } else { 1 };
    floor.max((10.0 * estimated(plan)) as u64)
}

/// True if some check looks at this event.
/// Most events of a run are about gossip, comparisons of hashes or normal deliveries, which no check needs.
pub(crate) fn is_checked(event: &Event) -> bool {
    match event {
        Event::Fate(message) => {
            matches!(
                message.verdict,
                DeliveryOutcome::Lost | DeliveryOutcome::Duplicated
            ) || message.from.role() == Role::Client
                || message.intended > LONG_DELAY
        }
        // The checks follow only the other end of these messages.
        Event::Sent {
            method: Method::Store | Method::FetchReply,
            ..
        }
        | Event::Received {
            method: Method::Fetch,
            ..
        } => false,
        Event::Sent { method, .. } | Event::Received { method, .. } => is_followed(*method),
        _ => true,
    }
}

/// True if the checks follow messages with this method. They ignore clients' reads and writes, acknowledgements, log replication,
/// gossip, anti-entropy and the messages of plugins.
fn is_followed(method: Method) -> bool {
    let is_of_log = matches!(
        method,
        Method::Append | Method::AppendReply | Method::Leader
    );
    !is_of_log
        && !matches!(method, Method::Get | Method::Put | Method::StoreReply)
        && !matches!(
            method,
            Method::Gossip | Method::AntiEntropy | Method::Custom(_)
        )
}

/// A message that is delayed by more than this is always recorded for the checks. The checks need no shorter delays: they expect the
/// cluster to have settled only by the middle of the quiet minute after the load, and a short delay is over long before that.
pub(crate) const LONG_DELAY: Duration = Duration::from_secs(1);

/// One plan in this many is checked thoroughly: its run records every message, and is repeated to check determinism.
const THOROUGH_EVERY: u64 = 16;

/// The largest number of events in a trace. They take about 300 MB.
const MAX_TRACED: usize = 3_000_000;

/// The number of simulator events after which a run counts as endless, unless its plan is estimated to need more.
/// Drawn plans need far fewer.
const MAX_EVENTS: u64 = 2_000_000;

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// If this fails, faults are aimed at other moments than those of the full run, or a probe goes on after it has its answer.
    #[test]
    fn a_probe_is_the_start_of_the_trace_without_fates() {
        let plan = Plan::simulated(json!({
            "question": "When do things happen?", "seed": 1, "duration": "3s",
            "cluster": { "nodes": 3 },
            "replication": { "kind": "strict", "n": 3, "r": 2, "w": 2 },
            "workload": { "kind": "uniform", "keys": 3, "reads": 0.5, "value_bytes": 1 },
            "client": { "count": 1, "rate": 100.0 },
            "network": [{ "links": "peers", "loss": 0.1 }],
        }));
        let plan = plan.unwrap();
        let without_fates = |trial: TrialRun<'_>| {
            let mut events = trial.events;
            events.retain(|event| !matches!(event, Event::Fate(_)));
            events
        };
        let trace = without_fates(TrialRun::trace(&plan, &|_| {}, None));
        assert_eq!(without_fates(TrialRun::probe(&plan, |_| false)), trace);

        let is_return = |event: &Event| matches!(event, Event::Returned(_));
        let start = without_fates(TrialRun::probe(&plan, is_return));
        assert!(start.iter().any(is_return));
        assert!(trace.starts_with(&start) && start.len() < trace.len());
    }
}
