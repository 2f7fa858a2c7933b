//! A plan that was run in the simulator, with what happened.

use super::PlanMutation;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{DeliveryOutcome, Event, Milestone, Operation};
use tidemark_core::id::{NodeId, Role};
use tidemark_core::message::Method;
use tidemark_harness::backend::{Progress, RunContext};
use tidemark_plan::Plan;
use tidemark_plan::cost::estimated;
use tidemark_sim::{EventCount, MessageFilter, Simulation};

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
    /// How often a client could read a key and write it back.
    pub(super) successes: u64,
    /// The last try of the first client that could not.
    pub(super) failure: Option<Operation>,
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
        let run = RunContext {
            plan: changed.scaled(),
            progress: Arc::new(Progress::default()),
        };
        let mut trial = Self::of(plan, Vec::new());
        let ended = trial.simulate(&run);
        match ended {
            Ok(Milestone::Ended) => Ok(trial),
            Ok(other) => Err(format!("it ended as {other:?}")),
            Err(error) => Err(format!("{error:#}")),
        }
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
        let (mut pace, mut events) = (EventCount::default(), Vec::new());
        loop {
            let ended = simulation.advance(&mut pace, &mut events)?;
            self.events.append(&mut events);
            if let Some(ended) = ended {
                if ended == Milestone::Ended {
                    self.aftermath = Some(self.examine(&mut simulation));
                }
                return Ok(ended);
            }
        }
    }

    /// Looks at the disks, then uses every key and every client once more. A session can be stuck on one key, so with sessions each client
    /// uses all of its keys.
    fn examine(&self, simulation: &mut Simulation) -> FinalState {
        let mut aftermath = FinalState {
            damaged: simulation.damaged_copies(),
            first_damage: simulation.first_damage(),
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

/// Far more simulator events than a drawn plan needs. A user's plan may need more.
const MOST_EVENTS: u64 = 2_000_000;
