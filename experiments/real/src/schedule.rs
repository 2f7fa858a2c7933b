//! What a run does when: its faults and its milestones.

use crate::cluster::Cluster;
use crate::roles::{BoundFault, RoleOccurrence, ask_nodes};
use anyhow::Context as _;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{Event, FaultSpan, Milestone};
use tidemark_core::id::{NodeId, Role};
use tidemark_network::Network;
use tidemark_plan::machine::{FaultEffect, Injection, injections};
use tidemark_plan::{Fault, Plan};
use tidemark_stats::words::seconds;
use tidemark_store::Store;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

pub(crate) struct Schedule<'a> {
    plan: &'a Plan,
    /// Of those at the same time, milestones come last. The others keep their order.
    steps: BTreeMap<(Duration, bool, usize), Step>,
    added: usize,
    /// Asks nodes for their roles.
    store: Option<Arc<dyn Store>>,
    runtime: Handle,
}

enum Step {
    Begin(FaultSpan),
    Strike(Injection),
    Mend(Injection),
    /// Asks which node leads.
    Ask(Box<RoleOccurrence>),
    /// Looks whether the nodes have answered.
    Await(Box<RoleOccurrence>, JoinHandle<Vec<(NodeId, bool)>>),
    Milestone(Milestone),
}

impl<'a> Schedule<'a> {
    pub(crate) fn new(plan: &'a Plan, runtime: &Handle) -> anyhow::Result<Self> {
        let mut schedule = Self {
            plan,
            steps: BTreeMap::new(),
            added: 0,
            store: None,
            runtime: runtime.clone(),
        };
        for span in Network::new(plan.seed, &plan.spec())
            .context("the network")?
            .fault_spans()
        {
            schedule.add(span.from, Step::Begin(span));
        }
        for mut injection in injections(plan) {
            // Clients look after their own clocks.
            injection.nodes.retain(|id| id.role() != Role::Client);
            schedule.add_injection(injection);
        }
        for occurrence in RoleOccurrence::all(plan)? {
            schedule.add(occurrence.span.from, Step::Ask(Box::new(occurrence)));
        }
        schedule.add(plan.warmup.0, Step::Milestone(Milestone::Started));
        schedule.add(plan.duration.0, Step::Milestone(Milestone::Healed));
        Ok(schedule)
    }

    /// Ends the run once it has had all its time to settle. Slow restarts can make `healed` later than planned.
    pub(crate) fn settle_from(&mut self, healed: Duration) {
        self.add(
            healed + self.plan.settle.0,
            Step::Milestone(Milestone::Ended),
        );
    }

    /// When the next step is due.
    pub(crate) fn next_due(&self) -> Option<Duration> {
        self.steps.first_key_value().map(|((at, ..), _)| *at)
    }

    /// Takes the next step. If it is a milestone, it only returns that.
    pub(crate) fn step(&mut self, cluster: &mut Cluster) -> anyhow::Result<Option<Milestone>> {
        let (now, last) = (cluster.clock().elapsed(), self.plan.duration.0);
        match self.steps.pop_first().context("the run has ended")?.1 {
            Step::Begin(span) => cluster.note(Event::Fault(Box::new(span))),
            Step::Strike(injection) => {
                let struck = cluster.strike(&injection);
                let now = cluster.clock().elapsed();
                cluster.note(struck_fault(injection.span, injection.effect, now));
                struck?;
            }
            Step::Mend(injection) => cluster.mend(&injection)?,
            Step::Ask(occurrence) => {
                let store = self.store.take().map_or_else(|| cluster.store(), Ok)?;
                let answers = self
                    .runtime
                    .spawn(ask_nodes(Arc::clone(&store), cluster.running()));
                self.store = Some(store);
                self.add(now.min(last), Step::Await(occurrence, answers));
            }
            Step::Await(occurrence, answers) if answers.is_finished() && now < last => {
                let answers = self.runtime.block_on(answers)?;
                self.strike_by_role(cluster, occurrence, &answers)?;
            }
            Step::Await(mut occurrence, _) if now >= last => {
                let why = (occurrence.obstacle.take())
                    .unwrap_or_else(|| "the load ended before a leader was found".to_owned());
                missed(cluster, &occurrence, why);
            }
            waiting @ Step::Await(..) => self.add((now + LOOK_EVERY).min(last), waiting),
            Step::Milestone(milestone) => return Ok(Some(milestone)),
        }
        Ok(None)
    }

    fn strike_by_role(
        &mut self,
        cluster: &mut Cluster,
        mut occurrence: Box<RoleOccurrence>,
        answers: &[(NodeId, bool)],
    ) -> anyhow::Result<()> {
        let (now, name) = (cluster.clock().elapsed(), occurrence.span.name.clone());
        let holders = match occurrence.holders(self.plan.seed, answers) {
            Ok(holders) if now < self.plan.duration.0 => holders,
            Err(why)
                if now + ASK_EVERY
                    < (occurrence.span.from + ELECTED_WITHIN).min(self.plan.duration.0) =>
            {
                occurrence.obstacle = Some(why);
                self.add(now + ASK_EVERY, Step::Ask(occurrence));
                return Ok(());
            }
            holders => {
                let why = holders
                    .err()
                    .unwrap_or_else(|| "the load had ended".to_owned());
                missed(cluster, &occurrence, why);
                return Ok(());
            }
        };
        let bound = occurrence.bind(self.plan, holders, now)?;
        if let BoundFault::Machine(injection) = &bound
            && let Some(why) = self.collision(injection)
        {
            missed(cluster, &occurrence, why);
            return Ok(());
        }
        let struck = format!(
            "struck {} at {}",
            occurrence.whom(holders),
            seconds(now.as_secs_f64())
        );
        cluster.faults.tell(&name, struck);
        cluster.faults.found_role(&name, Ok(()));
        match bound {
            BoundFault::Machine(injection) => self.add_injection(injection),
            BoundFault::Rule(rule, span) => {
                cluster.note(Event::Fault(Box::new(span)));
                cluster.bind_rule(occurrence.place, Fault::Rule(rule))?;
            }
        }
        Ok(())
    }

    /// Says which other fault has one of the same nodes meanwhile. The end of either would end both.
    fn collision(&self, new: &Injection) -> Option<String> {
        self.steps.values().find_map(|step| {
            let Step::Mend(other) = step else {
                return None;
            };
            let is_meanwhile = other.span.from < new.span.until && new.span.from < other.span.until;
            let node = new.nodes.iter().find(|id| other.nodes.contains(id))?;
            (is_meanwhile && new.effect.collides_with(other.effect))
                .then(|| format!("“{}” has {node} at the same time", other.span.name))
        })
    }

    fn add_injection(&mut self, injection: Injection) {
        let FaultSpan { from, until, .. } = injection.span;
        self.add(from, Step::Strike(injection.clone()));
        self.add(until, Step::Mend(injection));
    }

    fn add(&mut self, at: Duration, step: Step) {
        self.added += 1;
        let is_milestone = matches!(step, Step::Milestone(_));
        self.steps.insert((at, is_milestone, self.added), step);
    }
}

/// The event of a fault that has just struck. Killing a process or damaging files can take longer than the fault was to last.
pub(crate) fn struck_fault(mut span: FaultSpan, effect: FaultEffect, now: Duration) -> Event {
    if let FaultEffect::Crash | FaultEffect::PowerLoss | FaultEffect::Wipe | FaultEffect::Rot(_) =
        effect
    {
        span.until = span.until.max(now);
    }
    Event::Fault(Box::new(span))
}

fn missed(cluster: &mut Cluster, occurrence: &RoleOccurrence, why: String) {
    let FaultSpan { name, from, .. } = &occurrence.span;
    cluster.faults.tell(
        name,
        format!(
            "was left out at {}, because {why}",
            seconds(from.as_secs_f64())
        ),
    );
    cluster.faults.found_role(name, Err(why));
}

const LOOK_EVERY: Duration = Duration::from_millis(2);
const ASK_EVERY: Duration = Duration::from_millis(100);
/// How long a fault waits for exactly one node to lead.
const ELECTED_WITHIN: Duration = Duration::from_secs(15);
