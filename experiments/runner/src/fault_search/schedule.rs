//! Draws a schedule of faults for another store from a seed.

use rand_xoshiro::Xoshiro256PlusPlus;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tidemark_core::id::NodeId;
use tidemark_plan::machine::{FaultKind, injections, injections_of};
use tidemark_plan::request::below;
use tidemark_plan::{Fault, Plan};
use tidemark_replica::random;

/// A kind of fault that a search can draw.
pub struct FaultFamily {
    /// Its key in a plan.
    pub name: &'static str,
    /// Whether every replicated store must bear it, so that it is drawn unless the user names others.
    pub is_usual: bool,
    /// The keys of one or more faults that happen together, without their times.
    draw: fn(&mut Dice<'_>) -> Vec<Value>,
}

/// Every kind, in the order in which they are listed.
pub const FAMILIES: &[FaultFamily] = &[
    family("crash", true, |dice| {
        vec![json!({ "crash": dice.any_nodes() })]
    }),
    family("pause", true, |dice| {
        vec![json!({ "pause": dice.one_node() })]
    }),
    family("partition", true, |dice| {
        let mut partition = json!({ "isolate": dice.one_node() });
        if dice.below(2) == 0 {
            partition["connections"] = "close".into();
        }
        vec![json!({ "partition": partition })]
    }),
    family("power_loss", true, |dice| {
        vec![json!({ "power_loss": dice.any_nodes() })]
    }),
    family("latency", false, |dice| {
        let (links, by) = (
            format!("* -> {}", dice.one_node()),
            dice.one_of(&["20ms", "100ms", "500ms"]),
        );
        vec![json!({ "links": [links], "latency": { "constant": by } })]
    }),
    family("loss", false, |dice| {
        vec![json!({ "links": "peers", "loss": dice.one_of(&[0.05, 0.2, 0.5]) })]
    }),
    family("clock", false, |dice| {
        let (node, by) = (dice.one_node(), dice.one_of(&["200ms", "5s", "2m"]));
        vec![match dice.below(3) {
            0 => json!({ "clock": { "node": node, "offset": by } }),
            1 => json!({ "clock": { "node": node, "offset": format!("-{by}") } }),
            _ => json!({ "clock": { "node": node, "strobe": { "by": by, "every": "20ms" } } }),
        }]
    }),
    family("slow_sync", false, |dice| {
        vec![
            json!({ "slow_sync": { "node": dice.one_node(), "by": dice.one_of(&["50ms", "500ms"]) } }),
        ]
    }),
    family("disk_full", false, |dice| {
        vec![json!({ "disk_full": dice.any_nodes() })]
    }),
    // Only on the last node, so that the others keep a whole copy.
    family("bit_rot", false, |dice| {
        let node = NodeId::node(dice.plan.cluster.nodes);
        vec![json!({ "crash": node }), json!({ "bit_rot": node })]
    }),
    family("wipe", false, |dice| {
        vec![json!({ "wipe": NodeId::node(dice.plan.cluster.nodes) })]
    }),
    family("command", false, |dice| {
        let tables = dice
            .plan
            .fault
            .iter()
            .filter_map(|it| serde_json::to_value(it).ok());
        let commands = Vec::from_iter(tables.filter_map(|it| it.get("command").cloned()));
        let command = commands.get(dice.below(commands.len().max(1) as u64) as usize);
        Vec::from_iter(command.map(|command| json!({ "command": command })))
    }),
];

/// What a schedule is drawn from.
pub(super) struct ScheduleSource<'a> {
    pub(super) plan: &'a Plan,
    pub(super) backend: &'a str,
    /// Whether the store can say which node leads.
    pub(super) has_roles: bool,
}

struct Dice<'a> {
    plan: &'a Plan,
    has_roles: bool,
    chance: Xoshiro256PlusPlus,
}

impl ScheduleSource<'_> {
    /// The faults of a seed, in order of time, and their families. They are of one to three families, so that these meet more often. Empty if the plan
    /// can take none of them.
    pub(super) fn draw(
        &self,
        seed: u64,
        families: &[&FaultFamily],
    ) -> (Vec<Fault>, BTreeSet<&'static str>) {
        let mut dice = Dice {
            plan: self.plan,
            has_roles: self.has_roles,
            chance: random::stream(seed, "fault schedule", NodeId::client(1)),
        };
        let families = Vec::from_iter((0..=dice.below(3)).map(|_| dice.one_of(families)));
        // The store has some writes to lose before the first fault, and takes some after the last.
        let [warmup, duration] =
            [self.plan.warmup, self.plan.duration].map(|it| it.0.as_millis() as u64);
        let margin = (duration - warmup) / 10;
        let (first, last) = (warmup + margin, duration - margin);
        let wanted = 1 + dice.below(((last - first) / MS_PER_FAULT).clamp(1, MOST_FAULTS));
        let (mut faults, mut drawn) = (Vec::new(), 0);
        let mut used = BTreeSet::new();
        for _ in 0..MOST_DRAWS {
            let length = 1 + (last - first) / 50 + dice.below(1 + (last - first) / 3);
            let at = first + dice.below((last - first).saturating_sub(length).max(1));
            let family = dice.one_of(&families);
            let tables = (family.draw)(&mut dice).into_iter().zip(faults.len() + 1..);
            let more = tables
                .filter_map(|(table, number)| Some((at, timed(table, number, [at, length])?)));
            let mut with_more = [faults.clone(), more.collect()].concat();
            with_more.sort_by_key(|(at, _)| *at);
            let plan = Plan {
                fault: with_more.iter().map(|(_, fault)| fault.clone()).collect(),
                ..self.plan.clone()
            };
            if with_more.len() > faults.len()
                && !may_collide(&plan)
                && plan
                    .resolve()
                    .is_ok_and(|plan| plan.check_backend(self.backend).is_ok())
            {
                (faults, drawn) = (with_more, drawn + 1);
                used.insert(family.name);
            }
            if drawn == wanted {
                break;
            }
        }
        (faults.into_iter().map(|(_, fault)| fault).collect(), used)
    }
}

impl Dice<'_> {
    fn below(&mut self, end: u64) -> u64 {
        below(end, &mut self.chance)
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    fn one_node(&mut self) -> String {
        match self.has_roles && self.below(2) == 0 {
            true => "the leader".to_owned(),
            false => self.one_of(&self.plan.nodes()).to_string(),
        }
    }

    /// One node, a majority, or all.
    fn any_nodes(&mut self) -> Value {
        let mut nodes = self.plan.nodes();
        let kept = match self.below(3) {
            0 => return self.one_node().into(),
            1 => nodes.len() / 2 + 1,
            _ => nodes.len(),
        };
        while nodes.len() > kept {
            nodes.remove(self.below(nodes.len() as u64) as usize);
        }
        json!(nodes)
    }
}

/// Whether a machine fault on the leader overlaps with another that it would have to give way to, if that one's node leads.
fn may_collide(plan: &Plan) -> bool {
    let by_role = plan
        .role_faults()
        .flat_map(|(place, fault)| match fault.stand_in() {
            Fault::Machine(fault) => injections_of(plan, [(place, &**fault)].into_iter()),
            Fault::Members(_) | Fault::Rule(_) | Fault::ByRole(_) => Vec::new(),
        });
    let by_role = Vec::from_iter(by_role);
    let all = [injections(plan), by_role.clone()].concat();
    by_role.iter().any(|one| {
        let meanwhile = all
            .iter()
            .filter(|other| other.span.from < one.span.until && one.span.from < other.span.until);
        meanwhile
            .filter(|other| one.effect.collides_with(other.effect))
            .count()
            > 1
    })
}

fn timed(mut table: Value, number: usize, [at, length]: [u64; 2]) -> Option<Fault> {
    let kind = table.as_object()?.keys().next_back()?.clone();
    let end = if FaultKind::is_killing(&kind) {
        "restart_after"
    } else {
        "for"
    };
    table["name"] = format!("{kind} {number}").into();
    table["at"] = format!("{at}ms").into();
    table[end] = format!("{length}ms").into();
    serde_json::from_value(table).ok()
}

const fn family(
    name: &'static str,
    is_usual: bool,
    draw: fn(&mut Dice<'_>) -> Vec<Value>,
) -> FaultFamily {
    FaultFamily {
        name,
        is_usual,
        draw,
    }
}

const MS_PER_FAULT: u64 = 1_000;
const MOST_FAULTS: u64 = 12;
const MOST_DRAWS: usize = 100;
