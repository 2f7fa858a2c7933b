//! Fault chains: a calm cluster gets a few faults and writes, each aimed at what those before it caused. Then every node is read.
//!
//! A storm's load can hide a mistake: it repairs copies, and keeps a node that is behind from being elected. As in PCT, a chain changes
//! a run at only a few points.
//!
//! Reference: Burckhardt et al., A Randomized Scheduler with Probabilistic Guarantees of Finding Bugs, ASPLOS 2010.

use super::assumptions;
use super::plan_schema::FAULT;
use super::random::{RandomChoices, rounded};
use super::triggers::{self, Moment, QUICK_RESTART, Trigger, TriggerTimes};
use serde_json::{Value, json};
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::span::Span;
use tidemark_plan::Plan;
use tidemark_replica::declaration::Assumption;

/// Replaces the load and the faults in `table`. `startup` is how long the store takes to serve its first write.
pub(super) fn draw(
    dice: &mut RandomChoices,
    table: &mut Value,
    plan: &Plan,
    startup: Duration,
    assumed: &[Assumption],
) {
    let pace = rounded(if triggers::is_slow(startup) {
        startup
    } else {
        Duration::from_secs_f64(dice.between(0.02, 1.0))
    });
    let now = if dice.happens(0.2) {
        Duration::ZERO
    } else {
        rounded(startup.mul_f64(1.3))
    };
    let mut chain = FaultChain {
        dice,
        plan,
        assumed,
        pace,
        now,
        faults: Vec::new(),
        steps: Vec::new(),
    };
    let first = chain.dice.one_of(&plan.nodes());
    chain.add_step(now, "put", first);
    if chain.dice.happens(0.5) {
        chain.now += pace / 4;
        let node = chain.dice.one_of(&plan.nodes());
        chain.add_write(Moment {
            at: chain.now,
            node,
            peer: node,
        });
    }
    for _ in 0..chain.dice.up_to(4) {
        if let Some(moment) = chain.next_moment(2) {
            for _ in 0..chain.dice.up_to(2) {
                chain.strike(moment);
            }
        }
    }
    // The rarest messages of a slow store belong to a change of its leader, which may be at either end.
    if triggers::is_slow(startup)
        && let Some(Moment { at, node, peer }) = chain.next_moment(8)
    {
        for node in [node, peer] {
            chain.add_write(Moment {
                at,
                node,
                peer: node,
            });
        }
    } else if let Some(moment) = chain.next_moment(4) {
        chain.add_write(moment);
    }
    chain.add_reads();
    (table["duration"], table["workload"], table[FAULT]) =
        (json!(chain.end()), chain.workload(), chain.faults().into());
    table["client"] = json!({ "count": plan.client.count, "route": "random" });
}

struct FaultChain<'a> {
    dice: &'a mut RandomChoices,
    plan: &'a Plan,
    assumed: &'a [Assumption],
    /// About how long the store needs to react to a fault.
    pace: Duration,
    /// Nothing changes before this time, so that earlier faults keep their aim.
    now: Duration,
    faults: Vec<(Duration, Value)>,
    steps: Vec<Value>,
}

impl FaultChain<'_> {
    /// One of the next few events of a kind: the rarest kind of so many draws.
    fn next_moment(&mut self, draws: usize) -> Option<Moment> {
        let later = self
            .trial()
            .into_values()
            .map(|all| Vec::from_iter(all.into_iter().filter(|it| it.at > self.now)));
        let kinds = Vec::from_iter(later.filter(|it| !it.is_empty()));
        let drawn = (0..draws).filter_map(|_| kinds.get(self.dice.up_to(kinds.len().max(1)) - 1));
        let moments = drawn.min_by_key(|it| it.len())?;
        let moment = self.dice.one_of(&moments[..moments.len().min(3)]);
        self.now = moment.at;
        Some(moment)
    }

    fn strike(&mut self, moment @ Moment { at, node, peer }: Moment) {
        let (soon, one) = (
            at + Duration::from_micros(1),
            self.dice.one_of(&[node, peer]),
        );
        let others = Vec::from_iter(self.plan.nodes().into_iter().filter(|it| *it != one));
        let length = Span(rounded(self.pace.mul_f64(self.dice.between(0.2, 2.0))));
        match self.dice.up_to(9) {
            1 | 2 if !others.is_empty() => {
                self.add_fault(soon, json!({ "partition": { "groups": [[one], others] } }));
                if self.faults.iter().all(|it| it.1.get("clock").is_none())
                    && (self.dice.happens(0.5)
                        || self
                            .assumed
                            .iter()
                            .any(|it| matches!(it, Assumption::MaxDrift(_))))
                {
                    self.add_fault(
                        soon,
                        json!({ "clock": { "node": one, "steady_drift": -0.3 } }),
                    );
                    self.add_fault(
                        soon,
                        json!({ "clock": { "node": others, "steady_drift": 0.3 } }),
                    );
                }
            }
            3 if node != peer => {
                self.add_fault(at, json!({ "partition": { "groups": [[node], [peer]] } }))
            }
            // This message is late, and the next ones overtake it.
            4 if node != peer => {
                let links = self.dice.one_of(&[
                    format!("{node} -> {peer}"),
                    format!("n* -> {peer}"),
                    format!("{node} -> n*"),
                ]);
                self.add_fault(
                    at,
                    json!({ "links": [links], "latency": { "constant": length }, "for": "500us" }),
                );
            }
            5 | 6 => self.add_fault(
                soon,
                json!({ "crash": one, "restart_after": Span(QUICK_RESTART) }),
            ),
            7 => self.add_fault(soon, json!({ "pause": one, "for": length })),
            // A broadcast reaches one other node, or none.
            8 if others.len() > 1 => {
                let links = Vec::from_iter(
                    others
                        .iter()
                        .filter(|to| **to != node)
                        .map(|to| format!("{node} -> {to}")),
                );
                self.add_fault(at, json!({ "links": links, "loss": 1, "for": length }));
            }
            _ => self.add_write(moment),
        }
    }

    fn add_write(&mut self, Moment { at, node, peer }: Moment) {
        let (kind, node) = (
            self.dice.one_of(&["put", "put", "delete"]),
            self.dice.one_of(&[node, peer]),
        );
        self.add_step(at + Duration::from_micros(2), kind, node);
    }

    /// Reads at every node after the last writes are acknowledged, and a few times until the end.
    fn add_reads(&mut self) {
        let acknowledged = self
            .trial()
            .remove(&Trigger::Acknowledgement)
            .unwrap_or_default();
        let acknowledged = acknowledged
            .iter()
            .map(|it| it.at + Duration::from_micros(1))
            .filter(|at| *at > self.now);
        let times =
            Vec::from_iter(acknowledged.chain((1..8).map(|it| self.now + self.pace * it / 4)));
        for at in times {
            for node in self.plan.nodes() {
                self.add_step(at, "get", node);
            }
        }
    }

    fn add_step(&mut self, at: Duration, kind: &str, node: NodeId) {
        let client = self.dice.one_of(&self.plan.clients());
        self.steps.extend(
            (at < self.end().0)
                .then(|| json!({ "at": Span(at), "client": client, "do": kind, "node": node })),
        );
    }

    fn add_fault(&mut self, at: Duration, mut fault: Value) {
        (fault["name"], fault["at"]) = (
            format!("fault {}", self.faults.len() + 1).into(),
            json!(Span(at)),
        );
        let mut table = json!({ FAULT: [fault] });
        self.assumed
            .iter()
            .for_each(|it| assumptions::impose(*it, &mut table));
        self.faults
            .extend(table[FAULT].get(0).map(|it| (at, it.clone())));
    }

    /// A fault without a length lasts until the end.
    fn faults(&self) -> Vec<Value> {
        let mut all = self.faults.clone();
        for (at, fault) in all
            .iter_mut()
            .filter(|it| it.1.get("for").or(it.1.get("restart_after")).is_none())
        {
            fault["for"] = json!(Span(self.end().0 - *at));
        }
        all.into_iter().map(|it| it.1).collect()
    }

    fn end(&self) -> Span {
        Span(self.now + self.pace * 2)
    }

    fn workload(&self) -> Value {
        json!({ "kind": "script", "keys": 1, "value_bytes": 1, "step": self.steps })
    }

    fn trial(&self) -> TriggerTimes {
        let workload = serde_json::from_value(self.workload()).expect("it has a kind");
        let mut plan = Plan {
            workload,
            duration: self.end(),
            ..self.plan.clone()
        };
        (plan.client.retries, plan.client.timeout) = (0, Span(Duration::from_secs(1)));
        triggers::find(&plan, &self.faults())
    }
}
