//! A plan that was run in the simulator, with what happened.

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

pub(super) struct TrialRun<'a> {
    pub(super) plan: &'a Plan,
    /// All events if the trial is [thorough](Self::is_thorough), otherwise only those that checks look at.
    pub(super) events: Vec<Event>,
    /// `None` if there is only a history.
    pub(super) aftermath: Option<FinalState>,
}

/// What the simulator shows of a cluster after the end of its run.
#[derive(Default)]
pub(super) struct FinalState {
    /// The copies that were damaged at the end.
    pub(super) damaged: Vec<(NodeId, Bytes)>,
    /// When `bit_rot` first damaged something.
    pub(super) first_damage: Option<Duration>,
    /// The states of the workload's data type that replicas held as siblings during the run.
    pub(super) concurrent_states: ConcurrentStates,
    /// How often a client could read a key and write it back.
    pub(super) successes: u64,
    /// The last try of the first client that could not.
    pub(super) failure: Option<Operation>,
    /// How the store did in the [drill](super::drill), if there was one.
    pub(super) drill: Option<Result<(), String>>,
}

impl<'a> TrialRun<'a> {
    /// A run of which only these events are known.
    pub(super) fn of(plan: &'a Plan, events: Vec<Event>) -> Self {
        let aftermath = None;
        Self {
            plan,
            events,
            aftermath,
        }
    }

    /// Runs a plan. Returns why if the run does not reach its end.
    pub(super) fn run(plan: &'a Plan, plant: PlanMutation) -> Result<Self, String> {
        let run = context(plan, plant);
        let mut trial = Self::of(plan, Vec::new());
        let ended = trial.simulate(&run);
        match ended {
            Ok(Milestone::Ended) => Ok(trial),
            Ok(other) => Err(format!("it ended as {other:?}")),
            Err(error) => Err(format!("{error:#}")),
        }
    }

    /// Runs a plan as far as it goes, also up to a panic, and keeps every event. It collects remarks if it gets a place for them.
    pub(super) fn trace(
        plan: &'a Plan,
        plant: PlanMutation,
        remarks: Option<&mut Remarks>,
    ) -> Self {
        let (mut trial, mut run) = (Self::of(plan, Vec::new()), context(plan, plant));
        run.plan.events = DetailLevel::All;
        if let Ok(Ok(mut simulation)) = caught(|| Simulation::new(&run, MessageFilter::All)) {
            if remarks.is_some() {
                simulation.collect_remarks();
            }
            // The checks report why a run does not end.
            _ = caught(|| trial.advance(&mut simulation, MOST_TRACED));
            let (collected, rest) = simulation.into_remarks();
            trial.events.extend(rest);
            if let Some(remarks) = remarks {
                *remarks = collected;
            }
        }
        trial
    }

    fn simulate(&mut self, run: &RunContext) -> anyhow::Result<Milestone> {
        let messages = match self.is_thorough() {
            true => MessageFilter::All,
            false => MessageFilter::Few {
                is_reported: is_followed,
                late: LONG,
            },
        };
        let mut simulation = Simulation::new(run, messages)?;
        if workload::data_type(&self.plan.workload).is_some() {
            simulation.collect_states();
        }
        let ended = self.advance(&mut simulation, usize::MAX)?;
        if ended == Milestone::Ended {
            let plan = self.plan.clone().scaled();
            let mut aftermath = self.examine(&mut simulation);
            // The drill destroys nodes, so it comes last.
            aftermath.drill = drill::run(&plan, &mut simulation, self.operations());
            self.aftermath = Some(aftermath);
        }
        Ok(ended)
    }

    fn advance(&mut self, simulation: &mut Simulation, most: usize) -> anyhow::Result<Milestone> {
        let (mut pace, mut events) = (EventCount::default(), Vec::new());
        while self.events.len() < most {
            let ended = simulation.advance(&mut pace, &mut events)?;
            self.events.append(&mut events);
            if let Some(ended) = ended {
                return Ok(ended);
            }
        }
        Ok(Milestone::Aborted)
    }

    /// Looks at the disks, then uses every key and every client once more. A session can be stuck on one key, so with sessions each client
    /// uses all of its keys.
    fn examine(&self, simulation: &mut Simulation) -> FinalState {
        let mut aftermath = FinalState {
            damaged: simulation.damaged_copies(),
            first_damage: simulation.first_damage(),
            concurrent_states: simulation.take_states(),
            ..FinalState::default()
        };
        let has_sessions = self.plan.replication.has_sessions();
        let (mut clients, mut keys, mut pairs) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let uses = self.operations().map(|it| (it.id.issuer(), &it.key));
        let mut uses: Vec<_> = uses
            .filter(|(client, key)| {
                let is_new = clients.insert(*client) | keys.insert(*key);
                is_new | (has_sessions && pairs.insert((*client, *key)))
            })
            .collect();
        let damaged: BTreeSet<_> = aftermath.damaged.iter().map(|(_, key)| key).collect();
        uses.sort_by_key(|(_, key)| !damaged.contains(key));
        for (client, key) in uses.into_iter().take(MOST_FINAL_REQUESTS) {
            for _ in 0..MOST_TRIES {
                // The workload may add operations of its own after the read and the write.
                let operations = simulation.read_and_write(client, key.clone());
                aftermath.failure = operations
                    .into_iter()
                    .find(|it| it.key == key && !it.is_served());
                if aftermath.failure.is_none() {
                    break;
                }
                simulation.wait(self.plan.settle.0 / 20);
            }
            if aftermath.failure.is_some() {
                break;
            }
            aftermath.successes += 1;
        }
        aftermath
    }

    /// The operations of the run, in the order in which they ended.
    pub(super) fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.events.iter().filter_map(|event| match event {
            Event::Returned(operation) => Some(&**operation),
            _ => None,
        })
    }

    /// Whether checks that take long are made. The seed decides.
    pub(super) fn is_thorough(&self) -> bool {
        self.plan.seed.is_multiple_of(THOROUGH)
    }
}

/// Checks the invariants of nodes, and returns the message of a panic as an error.
pub(super) fn caught<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    tidemark_replica::invariants::check();
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| panic_message(&*panic).to_owned())
}

/// The plan as the simulator gets it, with a limit on its events.
fn context(plan: &Plan, plant: PlanMutation) -> RunContext {
    let mut changed = plan.clone();
    plant(&mut changed);
    let most = &mut changed.sim.happenings;
    let enough = (10.0 * estimated(plan)) as u64;
    // Nothing tells how often the timers of a plugin are due.
    let is_plugin = plan
        .repair
        .iter()
        .chain(&plan.selection)
        .chain([&plan.replication])
        .any(|it| it.declaration().is_some());
    let least = MOST_EVENTS * if is_plugin { 25 } else { 1 };
    *most = least.max(enough).min(*most);
    RunContext {
        plan: changed.scaled(),
        progress: Arc::new(Progress::default()),
    }
}

/// Whether a check looks at an event. Most messages arrive, and most are only gossip or comparisons of hashes.
pub(super) fn is_checked(event: &Event) -> bool {
    match event {
        Event::Fate(message_record) => {
            matches!(
                message_record.verdict,
                DeliveryOutcome::Lost | DeliveryOutcome::Duplicated
            ) || message_record.from.role() == Role::Client
                || message_record.intended > LONG
        }
        Event::Sent { method, .. } | Event::Received { method, .. } => is_followed(*method),
        _ => true,
    }
}

fn is_followed(method: Method) -> bool {
    let is_of_log = matches!(
        method,
        Method::Append | Method::AppendReply | Method::Leader
    );
    !is_of_log && !matches!(method, Method::Gossip | Method::Sweep | Method::Custom(_))
}

/// A shorter delay ends long before the middle of a quiet phase of a minute.
const LONG: Duration = Duration::from_secs(1);

/// How many keys are used after the run, and how often each is tried.
const MOST_FINAL_REQUESTS: usize = 2_000;
const MOST_TRIES: usize = 10;

/// One plan in this many is checked thoroughly.
const THOROUGH: u64 = 16;

/// About 300 MB of events.
const MOST_TRACED: usize = 3_000_000;

/// Far more simulator events than a drawn plan needs. A user's plan may need more.
const MOST_EVENTS: u64 = 2_000_000;
