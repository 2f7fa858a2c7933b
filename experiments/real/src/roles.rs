//! Finds out which node leads, and turns a fault that names a role into one that names nodes.

use anyhow::{Context as _, bail};
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{FaultSpan, FaultTargets};
use tidemark_core::id::NodeId;
use tidemark_core::time::nanoseconds;
use tidemark_network::{Network, RuleSpec};
use tidemark_plan::machine::{Injection, injections_of};
use tidemark_plan::request::below;
use tidemark_plan::roles::{RoleFault, RoleHolders};
use tidemark_plan::{Fault, Plan};
use tidemark_replica::random;
use tidemark_store::Store;
use tokio::task::JoinSet;

/// One occurrence of a fault by role, at its planned time.
#[derive(Clone)]
pub(crate) struct RoleOccurrence {
    /// The fault's place in the plan.
    pub(crate) place: usize,
    pub(crate) span: FaultSpan,
    /// Why the last answers have named no node for it.
    pub(crate) obstacle: Option<String>,
    fault: RoleFault,
    /// `None` for a rule.
    injection: Option<Injection>,
}

/// The same, once its nodes are known.
pub(crate) enum BoundFault {
    Machine(Injection),
    Rule(Box<RuleSpec>, FaultSpan),
}

impl RoleOccurrence {
    /// All occurrences in a plan whose times are scaled.
    pub(crate) fn all(plan: &Plan) -> anyhow::Result<Vec<Self>> {
        let mut all = Vec::new();
        for (place, fault) in plan.role_faults() {
            let occurrence = |span, injection| Self {
                place,
                span,
                obstacle: None,
                fault: fault.clone(),
                injection,
            };
            match fault.stand_in() {
                Fault::Machine(machine) => {
                    let injections = injections_of(plan, [(place, &**machine)].into_iter());
                    all.extend(
                        injections
                            .into_iter()
                            .map(|it| occurrence(it.span.clone(), Some(it))),
                    );
                }
                Fault::Rule(rule) => all.push(occurrence(span_of(plan, rule)?, None)),
                Fault::Members(_) | Fault::ByRole(_) => {
                    bail!("“{}” cannot name a role", fault.name())
                }
            }
        }
        Ok(all)
    }

    /// Chooses among the nodes that have said whether they lead; otherwise says why that is not possible.
    pub(crate) fn holders(
        &self,
        seed: u64,
        answers: &[(NodeId, bool)],
    ) -> Result<RoleHolders, String> {
        let those =
            |leads| Vec::from_iter(answers.iter().filter(|it| it.1 == leads).map(|it| it.0));
        let (leader, followers) = match those(true)[..] {
            [leader] => (leader, those(false)),
            [] => return Err("no node said that it leads".to_owned()),
            [one, other, ..] => return Err(format!("both {one} and {other} said that they lead")),
        };
        let purpose = format!(
            "follower {} {}",
            self.span.name,
            nanoseconds(self.span.from)
        );
        let drawn = below(
            followers.len().max(1) as u64,
            &mut random::stream(seed, &purpose, NodeId::client(1)),
        );
        match followers.get(drawn as usize) {
            Some(follower) => Ok(RoleHolders {
                leader,
                follower: *follower,
            }),
            None if self.fault.roles()[1] => Err("no follower answered".to_owned()),
            None => Ok(RoleHolders {
                leader,
                follower: leader,
            }),
        }
    }

    /// Says who has the roles that the fault names, like `n2 as the leader`.
    pub(crate) fn whom(&self, holders: RoleHolders) -> String {
        let all = [
            (holders.leader, "the leader"),
            (holders.follower, "a follower"),
        ];
        let named = all
            .into_iter()
            .zip(self.fault.roles())
            .filter(|(_, is_named)| *is_named);
        Vec::from_iter(named.map(|((id, role), _)| format!("{id} as {role}"))).join(" and ")
    }

    /// The fault on these nodes. It begins `now`, and lasts as long as planned, but not beyond the load.
    pub(crate) fn bind(
        &self,
        plan: &Plan,
        holders: RoleHolders,
        now: Duration,
    ) -> anyhow::Result<BoundFault> {
        let until = (now + (self.span.until - self.span.from)).min(plan.duration.0);
        match (self.fault.bound(holders)?, self.injection.clone()) {
            (Fault::Machine(fault), Some(mut injection)) => {
                let mut nodes = fault.kind.targets().named().to_vec();
                nodes.sort();
                nodes.dedup();
                let names = Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ");
                let about = format!(
                    "{names}{}, {}",
                    injection.effect.about(),
                    self.whom(holders)
                );
                injection.span = FaultSpan {
                    from: now,
                    until,
                    about,
                    targets: FaultTargets::of(&nodes),
                    ..injection.span
                };
                Ok(BoundFault::Machine(Injection { nodes, ..injection }))
            }
            (Fault::Rule(mut rule), None) => {
                let period = rule.period.as_mut().context("the fault has no time")?;
                (period.from, period.until) =
                    (now.div_f64(plan.time_scale), until.div_f64(plan.time_scale));
                let span = span_of(plan, &rule)?;
                Ok(BoundFault::Rule(rule, span))
            }
            _ => bail!("“{}” has changed its kind", self.span.name),
        }
    }
}

/// Asks these nodes whether they lead. Returns the answers, without the nodes that gave none in time.
pub(crate) async fn ask_nodes(store: Arc<dyn Store>, nodes: Vec<NodeId>) -> Vec<(NodeId, bool)> {
    let mut asked = JoinSet::new();
    for node in nodes {
        if let Some(answer) = store.leads(node, ANSWERED_WITHIN) {
            asked.spawn(async move { Some((node, answer.await.ok()?)) });
        }
    }
    let mut answers = Vec::from_iter(asked.join_all().await.into_iter().flatten());
    answers.sort();
    answers
}

fn span_of(plan: &Plan, rule: &RuleSpec) -> anyhow::Result<FaultSpan> {
    let mut spec = plan.spec();
    spec.fault = vec![rule.clone()];
    Network::new(plan.seed, &spec)?
        .fault_spans()
        .pop()
        .context("the fault has no time")
}

const ANSWERED_WITHIN: Duration = Duration::from_secs(1);
