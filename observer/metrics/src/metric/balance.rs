//! How evenly requests and keys are spread: the mean over all nodes, divided by the largest value.
//!
//! Reference: DeCandia et al., Dynamo, SOSP 2007, §6.2 (load balancing efficiency).

use super::{Definition, EventClass, Metric, ObservedEvent, ReportSection, RunContext};
use crate::figure::{FigureDefinition, Unit};
use crate::figures::Value;
use tidemark_core::event::{DetailLevel, Event};
use tidemark_core::id::{NodeId, Role};
use tidemark_core::message::Method;
use tidemark_stats::lookup::grown;

pub(super) const OF_LOAD: Definition = Definition {
    section: ReportSection::Cost,
    figures: &[FigureDefinition::plain("load_balance", "load balance", Unit::Count).means(
        "the operations that an average node handled as coordinator or replica, divided by those of the busiest node; 1 is even",
    )],
    needs: DetailLevel::Arrivals,
    wants: &[EventClass::Operations, EventClass::Received],
    start: || Box::new(LoadBalance::default()),
};

pub(super) const OF_KEYS: Definition = Definition {
    section: ReportSection::Cost,
    figures: &[FigureDefinition::plain("key_balance", "key balance", Unit::Count)
        .means("the keys that an average node holds at the end, divided by those of the fullest node; 1 is even")],
    needs: DetailLevel::Arrivals,
    wants: &[],
    start: || Box::new(KeyBalance),
};

/// By the number of the node.
#[derive(Default)]
struct NodeCounts(Vec<u64>);

impl NodeCounts {
    fn add(&mut self, node: NodeId) {
        *grown(&mut self.0, node.number().into()) += u64::from(node.role() == Role::Node);
    }

    /// An idle node counts, unless it is a spare or has left.
    fn report(&self, run: &RunContext<'_>) -> Vec<Value> {
        let changes = || {
            run.faults
                .iter()
                .filter(|it| it.is_change_of_members() && !it.targets.has_failed)
        };
        let is_member = |node| {
            node <= run.nodes && changes().all(|it| !it.targets.nodes.contains(&NodeId::node(node)))
        };
        let all = 1..=run.nodes.max(self.0.len() as u16);
        let nodes = all
            .filter(|node| self.0.get(usize::from(*node)) > Some(&0) || is_member(*node))
            .count();
        vec![Value::Mean {
            sum: self.0.iter().sum(),
            of: nodes as u64 * self.0.iter().max().unwrap_or(&0),
        }]
    }
}

#[derive(Default)]
struct LoadBalance {
    /// By the requests of quorums, which also count if their answers come too late.
    requested: NodeCounts,
    has_requests: bool,
    /// By the nodes that answers name, for other kinds of replication.
    named: NodeCounts,
}

impl Metric for LoadBalance {
    type Figures = Vec<Value>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        if let Event::Received {
            at,
            to,
            method: Method::Store | Method::Fetch,
            ..
        } = seen.event
            && seen.phases.place(*at).is_some()
        {
            self.requested.add(*to);
            self.has_requests = true;
        } else if let Some((operation, _)) = seen.load().filter(|it| it.0.is_served()) {
            let coordinator = operation.coordinator.unwrap_or(operation.asked);
            self.requested.add(coordinator);
            let replicas = operation.answered.iter().filter(|it| **it != coordinator);
            replicas
                .chain([&coordinator])
                .for_each(|it| self.named.add(*it));
        }
    }

    fn report(&self, run: &RunContext<'_>) -> Vec<Value> {
        if self.has_requests {
            &self.requested
        } else {
            &self.named
        }
        .report(run)
    }
}

struct KeyBalance;

impl Metric for KeyBalance {
    type Figures = Vec<Value>;

    fn observe(&mut self, _: &ObservedEvent<'_>) {}

    fn report(&self, run: &RunContext<'_>) -> Vec<Value> {
        let mut counts = NodeCounts::default();
        run.holdings
            .keys()
            .iter()
            .filter(|_| !run.has_hidden_keys)
            .flat_map(|key| key.holders())
            .for_each(|node| counts.add(node));
        counts.report(run)
    }
}
