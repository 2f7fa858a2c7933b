//! Renders the parts of the live view that change during a run.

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

/// One update for the browsers: the HTML of each part by its element id, and the data of the plots.
pub(super) fn update(run: &RunState) -> Value {
    let until = run.until.as_secs();
    let from = until.saturating_sub(SHOWN.as_secs());
    let faults = run
        .narrator
        .faults()
        .filter(|fault| fault.until.as_secs() >= from);
    let faults = faults.map(|fault| json!({ "name": fault.name, "from": fault.from.as_secs_f64(), "until": fault.until.as_secs_f64() }));
    let clock = |time: Duration| format!("{}:{:02}", time.as_secs() / 60, time.as_secs() % 60);
    let end = run.plan.duration.0 + run.plan.settle.0;
    json!({
        "parts": {
            "clock": format!("{} of {}", clock(run.now.min(end)), clock(end)),
            "links": links(run).into_string(),
            "beliefs": beliefs(run).into_string(),
            "faults": in_force(run).into_string(),
            "calls": calls(run).into_string(),
            "reads": reads(run).into_string(),
        },
        "timeline": run.timeline,
        "faults": faults.collect::<Vec<_>>(),
        "from": from,
        "until": until,
    })
}

/// Draws the ring of nodes, without the links between them. Each node's arc shows its share of the keys, if that is known from the plan.
pub(super) fn ring(plan: &Plan) -> Markup {
    let point = |turn: f64| point_on_circle(turn, ARC_RADIUS);
    html! {
        svg.ring viewBox="-150 -150 300 300" role="img" aria-label="The nodes and their links; the tables say the same in words" {
            @for (id, (from, until)) in arcs(plan) {
                @let ((x, y), (to_x, to_y)) = (point(from + ARC_GAP), point((until - ARC_GAP).max(from + ARC_GAP)));
                path.arc d={ (format!("M{x} {y}A{ARC_RADIUS} {ARC_RADIUS} 0 {} 1 {to_x} {to_y}", u8::from(until - from - 2.0 * ARC_GAP > 0.5))) } {
                    title { (id) @if has_shares(plan) { " began as the first replica of " (percent(until - from)) " of the keys" } }
                }
            }
            g #links {}
        }
    }
}

/// Draws the nodes of the ring, and the links between them in the colours of their states.
fn links(run: &RunState) -> Markup {
    let arcs = arcs(&run.plan).into_iter();
    let positions: BTreeMap<_, _> = arcs
        .map(|(id, (from, until))| (id, point_on_circle(from.midpoint(until), NODE_RADIUS)))
        .collect();
    let at = |id| positions.get(id).copied().unwrap_or_default();
    let is_crowded = positions.len() > MAX_DETAILED_MEMBERS;
    let is_shown = |ends: [&NodeId; 2], state| {
        state != LinkState::Healthy
            || !is_crowded && ends.iter().all(|id| positions.contains_key(id))
    };
    let shown = || {
        run.links
            .states
            .iter()
            .filter(|((from, to), state)| is_shown([from, to], **state))
    };
    html! {
        @for (wanted, word) in STATES {
            @for ((from, to), _) in shown().filter(|(_, state)| **state == wanted) {
                @let (x1, y1) = at(from);
                @let (x2, y2) = at(to);
                line class=(word) x1=(x1) y1=(y1) x2=(x2) y2=(y2) {}
            }
        }
        @if shown().any(|((from, to), _)| [from, to].contains(&&NodeId::client(1))) {
            g.node { rect x="-27" y="-11" width="54" height="22" rx="6" {} text { "clients" } }
        }
        @for (id, (x, y)) in &positions {
            g class={ "node " (state(run, *id)) } transform={ "translate(" (x) " " (y) ") scale(" ((MAX_DETAILED_MEMBERS as f64 / positions.len() as f64).min(1.0)) ")" } {
                circle r="19" {}
                text { (id) }
            }
        }
    }
}

/// A table of each node's state, and of what it believes about each other node.
fn beliefs(run: &RunState) -> Markup {
    let members = run.plan.members();
    let has_beliefs = !run.beliefs.is_empty();
    let others = if has_beliefs && members.len() <= MAX_DETAILED_MEMBERS {
        &members[..]
    } else {
        &[]
    };
    html! {
        div.scroll { table {
            thead { tr { th { "node" } th { "is" } @for other in others { th { "sees " (other) } } } }
            tbody { @for id in &members { tr {
                th { (id) }
                td class=(state(run, *id)) { (state(run, *id)) }
                @for other in others {
                    @match run.beliefs.get(&(*id, *other)) {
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

/// The word for a node's state, which is also its CSS class.
fn state(run: &RunState, id: NodeId) -> &'static str {
    match run.stopped.get(&id) {
        Some(MachineChange::Paused) => "paused",
        Some(_) => "down",
        None if run.leaders.values().any(|leader| *leader == id) => "leader",
        None => "up",
    }
}

/// The list of the faults that are in force.
fn in_force(run: &RunState) -> Markup {
    let is_in_force = |fault: &&FaultSpan| run.until < fault.until;
    let faults: Vec<_> = run.narrator.faults().filter(is_in_force).collect();
    html! {
        @for fault in &faults { li title={ (fault.kind) " " (fault.about) } { b { (fault.name) } " (began at " (fault.from.as_secs()) " s)" } }
        @if faults.is_empty() { li.muted { "No fault is active." } }
    }
}

/// A table of the latest calls that were made by hand; empty if there are none.
fn calls(run: &RunState) -> Markup {
    html! {
        @if !run.calls.is_empty() {
            h2 { "Your last calls" }
            div.scroll { table {
                thead { tr { @for head in ["operation", "node", "call", "value", "context of", "latency", "result"] { th { (head) } } } }
                tbody { @for (call, is_stale) in &run.calls { tr {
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

/// The list of the latest stale reads, each as a button that shows its explanation.
fn reads(run: &RunState) -> Markup {
    html! {
        @for read in run.narrator.stale_reads().take(MAX_LISTED_READS) {
            li { button value=(short(read.operation)) {
                b { (short(read.operation)) } " read " (read.key) " at " (read.asked) ", " (milliseconds(read.behind.as_secs_f64() * 1e3)) " behind"
                span.muted { (read.at.as_secs()) " s · " (read.blame.cause.words()) }
            } }
        }
    }
}

/// Where each member's arc begins and ends, in fractions of a full turn. Arcs are proportional to the share of keys if that is known, and
/// equal otherwise.
fn arcs(plan: &Plan) -> Vec<(NodeId, (f64, f64))> {
    let mut keys: BTreeMap<_, _> = plan.members().into_iter().map(|id| (id, 1.0)).collect();
    if let Ok(partitioner) = partitioner(&plan.config())
        && has_shares(plan)
    {
        for key in 0..SAMPLED_KEYS {
            for first in partitioner.preference(format!("key{key}").as_bytes(), 1) {
                *keys.entry(first).or_default() += 1.0;
            }
        }
    }
    let total: f64 = keys.values().sum();
    // The first node is at the top.
    let start = -keys.values().next().unwrap_or(&0.0) / total / 2.0;
    let mut from = start;
    let mut arcs = Vec::new();
    for (id, key_count) in keys {
        let until = from + key_count / total;
        arcs.push((id, (from, until)));
        from = until;
    }
    arcs
}

/// True if each node's share of the keys can be computed from the plan. That needs Tidemark's own nodes with quorums, no replica counts
/// per site, and neither gateways nor spare nodes.
pub(super) fn has_shares(plan: &Plan) -> bool {
    plan.system.kind == OWN
        && plan.quorums().is_some()
        && !plan.replication.options["n"].is_object()
        && plan.members() == plan.nodes()
        && plan.spares().is_empty()
}

/// The SVG coordinates of the point that lies `turn` of a full turn clockwise from the top.
fn point_on_circle(turn: f64, radius: f64) -> (f64, f64) {
    let round = |value: f64| (value * radius * 10.0).round() / 10.0;
    (round((turn * TAU).sin()), round(-(turn * TAU).cos()))
}

/// How far back in time the plots reach.
pub(super) const SHOWN: Duration = Duration::from_secs(60);
/// Each link state with its word in the legend, which is also its CSS class.
pub(super) const STATES: [(LinkState, &str); 4] = [
    (LinkState::Healthy, "healthy"),
    (LinkState::Slow, "slow"),
    (LinkState::Lossy, "lossy"),
    (LinkState::Cut, "cut"),
];
const ARC_RADIUS: f64 = 142.0;
const NODE_RADIUS: f64 = 112.0;
/// The space at each end of an arc, as a fraction of a full turn.
const ARC_GAP: f64 = 0.004;
/// With more members than this, healthy links and beliefs are left out.
const MAX_DETAILED_MEMBERS: usize = 12;
/// The number of keys that are placed to estimate each node's share.
const SAMPLED_KEYS: u32 = 2_000;
const MAX_LISTED_READS: usize = 5;
