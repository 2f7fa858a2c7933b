//! The drill: a membership change with nodes that never come back.
//!
//! A plan's faults all end, so no run shows whether a change could wait for ever. The drill therefore follows the run. It writes some
//! keys, begins one more change, and destroys one or two nodes before or during it. Then it acts as an operator who knows only what the status says:
//!
//! 1. If the change need not wait for the dead node, the operator does nothing, and the change must complete.
//! 2. Otherwise the status must name dead nodes only. The operator cancels the change, or goes on without them, and it must end.
//! 3. The operator replaces or removes every dead member, which must complete.
//! 4. The acknowledged writes that surviving replicas held must be on their keys' replicas again.

mod scenario;
mod writes;

use super::random::RandomChoices;
use bytes::Bytes;
use scenario::{Death, Scenario, possible_changes};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::Operation;
use tidemark_core::id::NodeId;
use tidemark_core::wire::RollReply;
use tidemark_harness::operator::overview;
use tidemark_plan::Plan;
use tidemark_plan::members::steps;
use tidemark_replica::membership_config::ChangePhase;
use tidemark_replica::membership_order::{MembershipOrder, OrderAction};
use tidemark_replica::partitioner::{MemberList, MembershipChange};
use tidemark_sim::Simulation;
use writes::TrackedWrites;

/// Runs the drill after a run that had these operations. The error says how the store failed it. `None` if the plan has no membership
/// change of its own, or its cluster is not fit for another.
pub(super) fn run<'a>(
    plan: &Plan,
    simulation: &mut Simulation,
    operations: impl Iterator<Item = &'a Operation>,
) -> Option<Result<(), String>> {
    let planned = steps(plan);
    // A ring that heals itself has no operator.
    let heals = plan.membership.remove_after().is_some();
    if planned.is_empty() || heals || plan.members().len() > MOST_NODES {
        return None;
    }
    let mut roster = MemberList::of(plan.nodes());
    roster.extend(planned.iter().map(|step| step.change));
    let is_at_rest = |roll: &RollReply| {
        roll.change.is_empty() && roll.down.is_empty() && roll.members == names(roster.nodes())
    };
    let all_at_rest = |simulation: &mut Simulation| {
        let answers = simulation.answers();
        answers.len() == plan.members().len() && answers.values().all(is_at_rest)
    };
    if !all_at_rest(simulation) {
        return None;
    }

    let mut dice = RandomChoices::of(plan.seed, "drill");
    let scenario = Scenario::draw(plan, &roster, &mut dice)?;
    let deaf = dice.one_of(roster.nodes());
    let written = write_again(plan, simulation, deaf, operations);
    // A failure detector may have suspected the deaf node.
    let comes_to_rest = (0..LOOKS).any(|_| {
        simulation.wait(pause_of(plan));
        all_at_rest(simulation)
    });
    if !comes_to_rest {
        return None;
    }
    let writes = TrackedWrites::of(plan, simulation, &roster, &scenario.victims, &written);
    let mut drill = Drill {
        plan,
        simulation,
        dice,
        roster,
        writes,
        dead: BTreeSet::new(),
        has_overridden: false,
    };
    let result = drill.play(&scenario);
    Some(result.map_err(|failure| format!("after the run, {scenario}: {failure}")))
}

/// Writes some keys of the run once more, and returns these operations. The member `deaf` misses half of them, because a change must
/// also keep a write that is on no more replicas than its quorum.
fn write_again<'a>(
    plan: &Plan,
    simulation: &mut Simulation,
    deaf: NodeId,
    history: impl Iterator<Item = &'a Operation>,
) -> Vec<Operation> {
    let clients: BTreeMap<_, _> = history
        .map(|operation| (&operation.key, operation.id.issuer()))
        .collect();
    let uses: Vec<_> = clients.into_iter().take(MOST_KEYS).collect();
    let write = |simulation: &mut Simulation, uses: &[(&Bytes, NodeId)]| {
        let mut operations = Vec::new();
        for &(key, client) in uses {
            operations.extend(simulation.read_and_write(client, key.clone()));
        }
        // The last write is still on its way to the replicas that its quorum did not need.
        simulation.wait(pause_of(plan));
        operations
    };
    let (everywhere, missed) = uses.split_at(uses.len().div_ceil(2));
    let mut operations = write(simulation, everywhere);
    operations.extend(simulation.while_deaf(deaf, |simulation| write(simulation, missed)));
    operations
}

/// The time between two looks at the status. Each wait of the drill may last two quiet phases.
fn pause_of(plan: &Plan) -> Duration {
    plan.settle.0 * 2 / LOOKS
}

struct Drill<'a> {
    plan: &'a Plan,
    simulation: &'a mut Simulation,
    dice: RandomChoices,
    /// The members, without the change that is under way.
    roster: MemberList,
    writes: TrackedWrites,
    dead: BTreeSet<NodeId>,
    /// Whether the operator has cancelled a change, or gone on without a member.
    has_overridden: bool,
}

/// What the operator does about a change that dead nodes block.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Response {
    /// Nothing, because the change need not wait for them.
    Wait,
    Cancel,
    /// Goes on without them, and cancels the change if that is not enough.
    ProceedOrCancel,
    /// Goes on without them, which must be enough.
    Proceed,
}

impl Drill<'_> {
    fn play(&mut self, scenario: &Scenario) -> Result<(), String> {
        let change = scenario.change;
        let may_complete_alone = scenario.may_complete_alone(self.plan, &self.roster);
        if let Death::During(step) = scenario.death {
            self.begin(change)?;
            self.advance_to(step, &scenario.victims);
        }
        for victim in &scenario.victims {
            self.writes.note_death(self.simulation, *victim);
            self.destroy(*victim);
        }
        let completes_alone = may_complete_alone && self.detects_deaths();
        if scenario.death == Death::Before {
            self.begin(change)?;
        }

        let response = if completes_alone {
            Response::Wait
        } else {
            (self.dice).one_of(&[
                Response::Cancel,
                Response::ProceedOrCancel,
                Response::ProceedOrCancel,
            ])
        };
        self.finish(change, response)?;
        if !self.has_overridden {
            self.writes.forget_those_that_died();
        }
        if completes_alone {
            self.writes
                .check_quorums(self.plan, self.simulation, &self.roster)?;
        }
        // A node that has left must be safe to erase.
        if let MembershipChange::Leave(node) = change
            && !self.roster.nodes().contains(&node)
        {
            self.destroy(node);
        }

        self.remove_dead_members()?;
        self.check_writes()
    }

    fn destroy(&mut self, node: NodeId) {
        self.simulation.destroy(node);
        self.dead.insert(node);
    }

    /// Lets the change run until a step has begun, and for a few events more. A survivor must know of it, or it dies with its registrar.
    fn advance_to(&mut self, step: ChangePhase, victims: &BTreeSet<NodeId>) {
        let announced = overview(&self.simulation.answers())
            .unwrap_or_default()
            .number;
        for _ in 0..MOST_EVENTS {
            let mut answers = self.simulation.answers();
            answers.retain(|node, _| !victims.contains(node) && self.roster.nodes().contains(node));
            let roll = overview(&answers).unwrap_or_default();
            if roll.number >= announced && (roll.change.is_empty() || roll.step == step.name()) {
                break;
            }
            self.simulation.take_events(1);
        }
        self.simulation.take_events(self.dice.up_to(12) - 1);
    }

    /// Waits for the failure detector. Returns whether all members come to believe that the dead ones are down.
    fn detects_deaths(&mut self) -> bool {
        for _ in 0..LOOKS / 2 {
            let mut answers = self.simulation.answers();
            answers.retain(|node, _| self.roster.nodes().contains(node));
            let dead = names(&self.dead);
            let knows = |roll: &RollReply| {
                let mut members = roll.members.iter().filter(|member| dead.contains(member));
                members.all(|member| roll.down.contains(member))
            };
            if answers.values().all(knows) {
                return true;
            }
            self.pause();
        }
        false
    }

    /// Begins a change. If it is refused for a while, the operator says to go on without the dead members.
    fn begin(&mut self, change: MembershipChange) -> Result<(), String> {
        let mut refusal = String::new();
        for look in 0..LOOKS {
            let mut without = self.dead_members();
            without.retain(|_| look >= LOOKS / 20);
            self.has_overridden |= !without.is_empty();
            let order = MembershipOrder::new(OrderAction::Begin(change), without);
            match self.simulation.order(order) {
                Ok(_) => return Ok(()),
                Err(reason) => refusal = reason,
            }
            self.pause();
        }
        Err(format!("{change} cannot begin: {refusal}"))
    }

    /// Follows the status until all nodes that are up know that the change has ended.
    fn finish(&mut self, change: MembershipChange, response: Response) -> Result<(), String> {
        let (mut roll, mut is_cancelled) = (RollReply::default(), false);
        for _ in 0..LOOKS {
            let answers = self.simulation.answers();
            roll = overview(&answers).unwrap_or_default();
            if roll.change.is_empty() && answers.values().all(|other| other.number == roll.number) {
                if !is_cancelled {
                    self.roster.extend([change]);
                }
                let expected = names(self.roster.nodes());
                if roll.members != expected {
                    let members = roll.members.join(", ");
                    return Err(format!(
                        "the members after {change} are {members}, not {}",
                        expected.join(", ")
                    ));
                }
                return Ok(());
            }
            if let Some(order) = self.way_out(&roll, response) {
                let is_cancel = order.action == OrderAction::Cancel;
                let is_taken = self.simulation.order(order).is_ok();
                self.has_overridden |= is_taken;
                is_cancelled |= is_taken && is_cancel;
            }
            self.pause();
        }
        let status = match &roll.blocked_by[..] {
            [] => "the status names no node that blocks it".to_owned(),
            nodes => format!("the status says that it is blocked by {}", nodes.join(", ")),
        };
        let stuck = if response == Response::Wait {
            "waits although it need not"
        } else {
            "never ends"
        };
        Err(format!(
            "{change} {stuck}; its step is {:?}, and {status}",
            roll.step
        ))
    }

    /// The order that the operator gives on reading a status. No operator gives up a node that is known to be alive.
    fn way_out(&self, roll: &RollReply, response: Response) -> Option<MembershipOrder> {
        let dead = names(&self.dead);
        if roll.blocked_by.is_empty() || !roll.blocked_by.iter().all(|node| dead.contains(node)) {
            return None;
        }
        let is_undecided = |node: &NodeId| {
            let name = node.to_string();
            roll.blocked_by.contains(&name) && !roll.without.contains(&name)
        };
        let undecided: Vec<_> = self.dead.iter().copied().filter(is_undecided).collect();
        let is_cancelling = roll.cancelled.contains(&roll.change);
        let cancel = MembershipOrder::new(OrderAction::Cancel, []);
        match response {
            Response::Wait => None,
            Response::Cancel if !is_cancelling => Some(cancel),
            Response::ProceedOrCancel if undecided.is_empty() && !is_cancelling => Some(cancel),
            Response::Cancel | Response::ProceedOrCancel | Response::Proceed => (!undecided
                .is_empty())
            .then(|| MembershipOrder::new(OrderAction::Proceed, undecided)),
        }
    }

    /// Replaces or removes the dead members, as far as there are spares or members enough.
    fn remove_dead_members(&mut self) -> Result<(), String> {
        for node in self.dead_members() {
            let mut removals = possible_changes(self.plan, &self.roster);
            removals.retain(|change| match *change {
                MembershipChange::Leave(old) => old == node,
                MembershipChange::Replace { old, new } => old == node && !self.dead.contains(&new),
                MembershipChange::Join(_) => false,
            });
            if !removals.is_empty() {
                let removal = self.dice.one_of(&removals);
                self.begin(removal)?;
                self.finish(removal, Response::Proceed)?;
            }
        }
        Ok(())
    }

    /// Waits until the writes are where they belong. Strays are handed over some time after a change.
    fn check_writes(&mut self) -> Result<(), String> {
        // A dead holder holds back the strays, so until it is gone, any node may have a write.
        let roster = self.dead_members().is_empty().then(|| self.roster.clone());
        for _ in 0..LOOKS {
            if self
                .writes
                .check_kept(self.plan, self.simulation, roster.as_ref())
                .is_ok()
            {
                break;
            }
            self.pause();
        }
        self.writes
            .check_kept(self.plan, self.simulation, roster.as_ref())
    }

    fn dead_members(&self) -> Vec<NodeId> {
        let members = self.roster.nodes().iter().copied();
        members.filter(|node| self.dead.contains(node)).collect()
    }

    fn pause(&mut self) {
        self.simulation.wait(pause_of(self.plan));
    }
}

fn names<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> Vec<String> {
    nodes.into_iter().map(NodeId::to_string).collect()
}

/// How often the operator looks at the status before it gives up.
const LOOKS: u32 = 200;
/// How many events a change gets to reach the step in which nodes die.
const MOST_EVENTS: usize = 5_000;
/// How many keys are written and followed.
const MOST_KEYS: usize = 24;
/// Every look asks every node, which is too slow in a larger cluster.
const MOST_NODES: usize = 40;
