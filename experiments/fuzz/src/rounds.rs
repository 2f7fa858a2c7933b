//! Rounds: each has its own broken links, a few operations or none, and maybe a restart. One follows the other without a pause.
//!
//! A mistake in an election or a view change needs two or three particular cuts in a row, each about as long as a failover. Steady load can
//! hide it, because it repairs copies and keeps a node that is behind from being elected.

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

/// Replaces the load and the faults in `table`. The times are the store's [`triggers::startup`] and [`triggers::failover`].
pub(super) fn draw(
    dice: &mut RandomChoices,
    table: &mut Value,
    plan: &Plan,
    (startup, failover): (Duration, Duration),
    assumed: &[Assumption],
) {
    let is_slow = triggers::is_slow(failover);
    let mut rounds = Rounds {
        pace: match is_slow {
            true => failover,
            false => Duration::from_secs_f64(dice.between(0.002, 0.2)),
        },
        keys: dice.one_of(&[1, 1, 2, 4]),
        idle: dice.one_of(&[0.0, 0.3, 0.6]),
        held: dice.one_of(&[0.0, 0.3, 0.8]),
        restarts: dice.one_of(&[0.0, 0.2, 0.6]),
        deletes: dice.one_of(&[0.0, 0.0, 0.2]),
        now: rounded(startup.mul_f64(1.3)),
        faults: Vec::new(),
        steps: Vec::new(),
        dice,
        plan,
        assumed,
    };
    // A probe changes what happens after it, so later ones miss their aim.
    let has_probes = is_slow && rounds.dice.happens(0.6);
    let most = if plan.replication.kind == "python" {
        ROUNDS / 2
    } else {
        ROUNDS
    };
    let count = if has_probes {
        rounds.dice.one_of(&[3, 6, most])
    } else {
        most
    };
    for _ in 0..count {
        let length = rounds.time(if has_probes { 0.5 } else { 0.1 }, 2.5);
        rounds.add_faults(length);
        rounds.add_load(length);
        rounds.now += length;
    }
    if count == most {
        rounds.add_noise();
    }
    if has_probes {
        rounds.add_probes();
    }
    (table["duration"], table["workload"]) =
        (json!(Span(rounds.now)), triggers::script(&rounds.steps));
    table[FAULT] = rounds.faults.into();
    table["client"] = json!({ "count": plan.client.count, "route": "random" });
}

struct Rounds<'a> {
    dice: &'a mut RandomChoices,
    plan: &'a Plan,
    assumed: &'a [Assumption],
    /// About how long the store needs to react to a fault.
    pace: Duration,
    keys: usize,
    /// The shares of the rounds without operations, of those whose links delay messages instead of losing them, and of those with a restart.
    idle: f64,
    held: f64,
    restarts: f64,
    /// The share of the writes that are deletes.
    deletes: f64,
    /// When the next round begins.
    now: Duration,
    faults: Vec<Value>,
    steps: Vec<Value>,
}

impl Rounds<'_> {
    fn add_faults(&mut self, length: Duration) {
        let ([own, others], is_partial) = (self.sides(), self.dice.happens(0.2));
        let pairs = own.iter().flat_map(|one| {
            others
                .iter()
                .flat_map(move |other| [(one, other), (other, one)])
        });
        let links = pairs.filter(|_| !is_partial || self.dice.happens(0.4));
        let links = Vec::from_iter(links.map(|(from, to)| format!("{from} -> {to}")));
        if !links.is_empty() {
            let mut rule = json!({ "for": Span(length), "links": links });
            match self.dice.happens(self.held) {
                true => rule["latency"] = json!({ "constant": Span(self.time(0.1, 4.0)) }),
                false => rule["loss"] = 1.into(),
            }
            self.add_fault(self.now, rule);
            if self
                .assumed
                .iter()
                .any(|it| matches!(it, Assumption::MaxDrift(_)))
            {
                for (nodes, drift) in [(own, -1), (others, 1)] {
                    self.add_fault(self.now, json!({ "for": Span(length), "clock": { "node": nodes, "steady_drift": drift } }));
                }
            }
        }
        if self.dice.happens(self.restarts) {
            let (node, at) = (self.node(), self.moment(length / 2));
            self.add_fault(
                at,
                json!({ "crash": node, "restart_after": Span(QUICK_RESTART.min(length / 4)) }),
            );
        }
    }

    fn add_load(&mut self, length: Duration) {
        if self.dice.happens(self.idle) && !self.steps.is_empty() {
            return;
        }
        for _ in 1..self.dice.up_to(4) {
            let (node, at, key) = (self.node(), self.moment(length), self.dice.up_to(self.keys));
            let kind = if self.dice.happens(self.deletes) {
                "delete"
            } else {
                "put"
            };
            self.add_step(at, key, json!({ "do": kind, "node": node }));
        }
        for node in self.plan.nodes() {
            let (times, key) = (self.dice.one_of(&[0, 1, 2, 6]), self.dice.up_to(self.keys));
            if let Some(every) = length.checked_div(times).map(rounded) {
                let at = self.now + rounded(self.dice.within(every));
                self.add_step(
                    at,
                    key,
                    json!({ "do": "get", "node": node, "times": times, "every": Span(every) }),
                );
            }
        }
    }

    /// Disturbs single messages during all rounds. Duplicates come first, so that the other rules treat each copy by itself.
    fn add_noise(&mut self) {
        let (noise, loss, delay) = (
            self.dice.up_to(6),
            self.dice.one_of(&[0.1, 0.25]),
            Span(self.time(0.2, 2.0)),
        );
        let rules = [
            (noise == 6, json!({ "duplicate": 0.3 })),
            (
                noise >= 3,
                json!({ "probability": 0.3, "latency": { "exponential": delay } }),
            ),
            (noise == 5, json!({ "loss": loss })),
        ];
        for (_, mut rule) in rules.into_iter().filter(|it| it.0) {
            (rule["links"], rule["for"]) = ("peers".into(), json!(Span(self.now)));
            self.add_fault(Duration::ZERO, rule);
        }
    }

    /// Writes wherever a rare message is sent or received, which often belongs to a change of leader. Then reads at every node as soon as a
    /// write is acknowledged.
    fn add_probes(&mut self) {
        let sent = self
            .trial()
            .into_iter()
            .filter(|it| matches!(it.0, Trigger::Send(_)));
        let mut kinds = Vec::from_iter(sent.map(|it| it.1));
        kinds.sort_by_key(Vec::len);
        let rare = kinds.get(self.dice.up_to(2) - 1).into_iter().flatten();
        for Moment { at, node, peer } in rare.take(ROUNDS) {
            let node = self.dice.one_of(&[node, peer, peer]);
            self.add_step(*at + SOON, 1, json!({ "do": "put", "node": node }));
        }
        let acknowledged = self.trial().remove(&Trigger::Acknowledgement);
        for Moment { at, .. } in acknowledged.into_iter().flatten() {
            for node in self.plan.nodes() {
                self.add_step(at + SOON, 1, json!({ "do": "get", "node": node }));
            }
        }
    }

    /// The events after which a step still fits into the run.
    fn trial(&self) -> TriggerTimes {
        let mut times = triggers::find(
            &triggers::with_script(self.plan, &self.steps, self.now),
            &self.faults,
        );
        times
            .values_mut()
            .for_each(|all| all.retain(|it| it.at + SOON < self.now));
        times
    }

    /// The two ends of the links that break: a minority and the rest, two nodes, or none.
    fn sides(&mut self) -> [Vec<NodeId>; 2] {
        let (mut own, mut others) = (vec![self.node()], self.plan.nodes());
        let most = others.len() / 2;
        others.retain(|it| *it != own[0]);
        match self.dice.up_to(10) {
            _ if others.is_empty() => {}
            1 => others.clear(),
            2 | 3 => others = vec![self.dice.one_of(&others)],
            4 | 5 => {}
            _ => own.extend((1..most).map(|_| others.remove(self.dice.up_to(others.len()) - 1))),
        }
        [own, others]
    }

    /// Each fault has a name, so that its random draws stay the same when others are removed.
    fn add_fault(&mut self, at: Duration, mut fault: Value) {
        (fault["name"], fault["at"]) = (
            format!("fault {}", self.faults.len() + 1).into(),
            json!(Span(at)),
        );
        let mut table = json!({ FAULT: [fault] });
        self.assumed
            .iter()
            .for_each(|it| assumptions::impose(*it, &mut table));
        self.faults.extend(table[FAULT].get(0).cloned());
    }

    fn add_step(&mut self, at: Duration, key: usize, mut step: Value) {
        (step["at"], step["key"]) = (json!(Span(at)), format!("k{key}").into());
        step["client"] = json!(self.dice.one_of(&self.plan.clients()));
        self.steps.push(step);
    }

    /// A moment in the first `length` of the round, often its beginning.
    fn moment(&mut self, length: Duration) -> Duration {
        match self.dice.happens(0.3) {
            true => self.now,
            false => self.now + rounded(self.dice.within(length)),
        }
    }

    fn node(&mut self) -> NodeId {
        self.dice.one_of(&self.plan.nodes())
    }

    /// A time between these multiples of the pace.
    fn time(&mut self, from: f64, to: f64) -> Duration {
        rounded(self.pace.mul_f64(self.dice.between(from, to)))
    }
}

const ROUNDS: usize = 20;
const SOON: Duration = Duration::from_micros(1);
