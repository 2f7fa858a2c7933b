//! The parts of the live view that change.

use super::links::LinkState;
use super::watcher::RunState;
use maud::{Markup, html};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::f64::consts::TAU;
use std::time::Duration;
use tidemark_core::event::{FaultSpan, MachineChange};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_history::{Key, Values, VariantName};
use tidemark_plan::Plan;
use tidemark_replica::config::partitioner;
use tidemark_stats::words::{milliseconds, percent};
use tidemark_store::system::OWN;
use tidemark_support::name::short;

/// What browsers are sent: the HTML of each part by its id, and the data of the plots.
pub(super) fn update(seen: &RunState) -> Value {
    let until = seen.until.as_secs();
    let from = until.saturating_sub(SHOWN.as_secs());
    let faults = seen
        .narrator
        .faults()
        .filter(|fault| fault.until.as_secs() >= from);
    let faults = faults.map(|it| json!({ "name": it.name, "from": it.from.as_secs_f64(), "until": it.until.as_secs_f64() }));
    let clock = |time: Duration| format!("{}:{:02}", time.as_secs() / 60, time.as_secs() % 60);
    let end = seen.plan.duration.0 + seen.plan.settle.0;
    json!({
        "parts": {
            "clock": format!("{} of {}", clock(seen.now.min(end)), clock(end)),
            "links": links(seen).into_string(),
            "beliefs": beliefs(seen).into_string(),
            "faults": in_force(seen).into_string(),
            "calls": calls(seen).into_string(),
            "reads": reads(seen).into_string(),
        },
        "timeline": seen.timeline,
        "faults": faults.collect::<Vec<_>>(),
        "from": from,
        "until": until,
    })
}

/// The ring, without its links. Each node's arc is its share of the keys, if the plan tells that.
pub(super) fn ring(plan: &Plan) -> Markup {
    let point = |turn: f64| place(turn, ARCS);
    html! {
        svg.ring viewBox="-150 -150 300 300" role="img" aria-label="The nodes and their links; the tables say the same in words" {
            @for (id, (from, until)) in arcs(plan) {
                @let ((x, y), (to_x, to_y)) = (point(from + GAP), point((until - GAP).max(from + GAP)));
                path.arc d={ (format!("M{x} {y}A{ARCS} {ARCS} 0 {} 1 {to_x} {to_y}", u8::from(until - from - 2.0 * GAP > 0.5))) } {
                    title { (id) @if has_shares(plan) { " began as the first replica of " (percent(until - from)) " of the keys" } }
                }
            }
            g #links {}
        }
    }
}

fn links(seen: &RunState) -> Markup {
    let arcs = arcs(&seen.plan).into_iter();
    let places: BTreeMap<_, _> = arcs
        .map(|(id, (from, until))| (id, place(from.midpoint(until), NODES)))
        .collect();
    let at = |id| places.get(id).copied().unwrap_or_default();
    let is_crowded = places.len() > CROWD;
    let is_shown = |ends: [&NodeId; 2], state| {
        state != LinkState::Healthy || !is_crowded && ends.iter().all(|id| places.contains_key(id))
    };
    let shown = || {
        seen.links
            .states
            .iter()
            .filter(|((one, other), state)| is_shown([one, other], **state))
    };
    html! {
        @for (wanted, word) in STATES {
            @for ((one, other), _) in shown().filter(|(_, state)| **state == wanted) {
                line class=(word) x1=(at(one).0) y1=(at(one).1) x2=(at(other).0) y2=(at(other).1) {}
            }
        }
        @if shown().any(|((one, other), _)| [one, other].contains(&&NodeId::client(1))) {
            g.node { rect x="-27" y="-11" width="54" height="22" rx="6" {} text { "clients" } }
        }
        @for (id, (x, y)) in &places {
            g class={ "node " (state(seen, *id)) } transform={ "translate(" (x) " " (y) ") scale(" ((CROWD as f64 / places.len() as f64).min(1.0)) ")" } {
                circle r="19" {}
                text { (id) }
            }
        }
    }
}

/// Each node's state, and what it believes of the others.
fn beliefs(seen: &RunState) -> Markup {
    let members = seen.plan.members();
    let has_beliefs = !seen.beliefs.is_empty();
    let others = if has_beliefs && members.len() <= CROWD {
        &members[..]
    } else {
        &[]
    };
    html! {
        div.scroll { table {
            thead { tr { th { "node" } th { "is" } @for other in others { th { "sees " (other) } } } }
            tbody { @for id in &members { tr {
                th { (id) }
                td class=(state(seen, *id)) { (state(seen, *id)) }
                @for other in others {
                    @match seen.beliefs.get(&(*id, *other)) {
                        Some(MaintenanceKind::BelievesUp) => td.muted { "up" },
                        Some(MaintenanceKind::Suspects) => td.paused { "suspect" },
                        Some(_) => td.down { "down" },
                        None => td.muted { "–" },
                    }
                }
            } } }
        } }
        @if !has_beliefs { p.note { "These nodes do not report their beliefs about each other." } }
    }
}

fn state(seen: &RunState, id: NodeId) -> &'static str {
    match seen.stopped.get(&id) {
        Some(MachineChange::Paused) => "paused",
        Some(_) => "down",
        None if seen.leaders.values().any(|leader| *leader == id) => "leader",
        None => "up",
    }
}

fn in_force(seen: &RunState) -> Markup {
    let is_in_force = |fault: &&FaultSpan| seen.until < fault.until;
    let faults: Vec<_> = seen.narrator.faults().filter(is_in_force).collect();
    html! {
        @for fault in &faults { li title={ (fault.kind) " " (fault.about) } { b { (fault.name) } " (began at " (fault.from.as_secs()) " s)" } }
        @if faults.is_empty() { li.muted { "No fault is active." } }
    }
}

/// Empty until a call is made by hand.
fn calls(seen: &RunState) -> Markup {
    html! {
        @if !seen.calls.is_empty() {
            h2 { "Your last calls" }
            div.scroll { table {
                thead { tr { @for head in ["operation", "node", "call", "value", "context of", "latency", "result"] { th { (head) } } } }
                tbody { @for (call, is_stale) in &seen.calls { tr {
                    @let values = Values(call.values()).quoted();
                    th { (short(call.id)) }
                    td { (call.asked) }
                    td { (VariantName(&call.kind)) " " (Key(&call.key)) }
                    td title=(values) { (values) }
                    td { @if let Some(read) = call.context_from.filter(|source| *source != call.id) { (short(read)) } }
                    td {
                        (milliseconds(call.returned.saturating_sub(call.invoked).as_secs_f64() * 1e3))
                        @if call.is_timed_by_node() { " at the node" }
                    }
                    td.down[!call.is_served()].slow[*is_stale] { @if *is_stale { "stale" } @else { (call.status) } }
                } } }
            } }
        }
    }
}

fn reads(seen: &RunState) -> Markup {
    html! {
        @for read in seen.narrator.stale_reads().take(LISTED) {
            li { button value=(short(read.operation)) {
                b { (short(read.operation)) } " read " (read.key) " at " (read.asked) ", " (milliseconds(read.behind.as_secs_f64() * 1e3)) " behind"
                span.muted { (read.at.as_secs()) " s · " (read.blame.cause.words()) }
            } }
        }
    }
}

/// Where each member's arc begins and ends, in turns.
fn arcs(plan: &Plan) -> Vec<(NodeId, (f64, f64))> {
    let mut keys: BTreeMap<_, _> = plan.members().into_iter().map(|id| (id, 1.0)).collect();
    if let Some(partitioner) = partitioner(&plan.config())
        .ok()
        .filter(|_| has_shares(plan))
    {
        for key in 0..SAMPLE {
            for first in partitioner.preference(format!("key{key}").as_bytes(), 1) {
                *keys.entry(first).or_default() += 1.0;
            }
        }
    }
    let all: f64 = keys.values().sum();
    // The first node is at the top.
    let start = -keys.values().next().unwrap_or(&0.0) / all / 2.0;
    let arcs = keys.into_iter().scan(start, |from, (id, keys)| {
        let until = *from + keys / all;
        Some((id, (std::mem::replace(from, until), until)))
    });
    arcs.collect()
}

/// Whether the partitioner places the keys, on all members and for the whole run.
pub(super) fn has_shares(plan: &Plan) -> bool {
    plan.system.kind == OWN
        && plan.quorums().is_some()
        && !plan.replication.options["n"].is_object()
        && plan.members() == plan.nodes()
        && plan.spares().is_empty()
}

fn place(turn: f64, radius: f64) -> (f64, f64) {
    let round = |value: f64| (value * radius * 10.0).round() / 10.0;
    (round((turn * TAU).sin()), round(-(turn * TAU).cos()))
}

/// The time that the plots show.
pub(super) const SHOWN: Duration = Duration::from_secs(60);
pub(super) const STATES: [(LinkState, &str); 4] = [
    (LinkState::Healthy, "healthy"),
    (LinkState::Slow, "slow"),
    (LinkState::Lossy, "lossy"),
    (LinkState::Cut, "cut"),
];
const ARCS: f64 = 142.0;
const NODES: f64 = 112.0;
const GAP: f64 = 0.004;
/// With more members, healthy links and beliefs are left out.
const CROWD: usize = 12;
const SAMPLE: u32 = 2_000;
const LISTED: usize = 5;
