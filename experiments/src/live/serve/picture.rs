//! Draws the cluster: the members inside their ring, the other nodes below it, the links between them, and a legend.

use super::layout::{
    Disc, HALF_WIDTH, Layout, MemberPlace, NODE_RADIUS, Point, RING_RADIUS, ROWS_TOP, font_size,
};
use super::links::LinkState;
use super::membership::{Doubt, NodeMembership};
use super::repair_view::{key_name, names};
use super::shares::{KeyShare, Ring};
use super::state::{Condition, RunState};
use maud::{Markup, html};
use std::collections::BTreeMap;
use tidemark_core::id::NodeId;
use tidemark_stats::words::{counted, percent};

/// The picture of the cluster as it is now, with the legend of its nodes.
pub(super) fn cluster(run: &RunState) -> Markup {
    let doubt = run.membership.doubt(run.until);
    // If the members are uncertain, so are their shares of the keys. Drawing the shares would make them look exact.
    let ring = run.shares.ring.as_ref().filter(|_| doubt.is_none());
    let key = run.chosen_key.as_deref();
    let replicas_of = |(ring, key): (&Ring, _)| {
        ring.partitioner
            .preference(key, run.plan.replicas())
            .to_vec()
    };
    let replicas = ring.zip(key).map(replicas_of).unwrap_or_default();
    let nodes = run.plan.members();
    let has_node = |condition| nodes.iter().any(|id| run.condition(*id) == condition);
    html! {
        (drawing(run, ring, &replicas))
        // The key's name stands below the picture, where it can cover no node.
        @if let Some(key) = key.filter(|_| !replicas.is_empty()) {
            p.walk {
                span.symbol.dot {} "Key: " b { (key_name(key)) } br;
                span.symbol.replica {} "Its replicas: " b { (names(replicas.iter().copied())) }
            }
        }
        p.legend { "Links:" @for state in LINK_STATES {
            @let look = look_of_link(state);
            " " span class=(look.class) { (look.word) }
        } }
        @for id in nodes.iter().filter(|id| run.membership.standing(**id).is_watched()) {
            // A node that is cut off believes all others down, which is of less interest.
            @let believers = run.believed_down_by(*id);
            @if 2 * believers >= nodes.len() as u64 { p.walk.down { (id) " is believed down by " (counted(believers, "nodes")) "." } }
        }
        @if let Some(doubt) = doubt {
            p.note.down { (explain_doubt(doubt)) " To see the members, run " code { "tidemark cluster status" } "." }
        }
        (node_legend(run))
        p.legend {
            @if let Some(ring) = ring {
                "An arc is the share of keys whose first replica is that member."
                @if ring.is_walkable { " A clockwise walk from a key meets its replicas." }
            } @else { "The members' shares of the keys are not known, so the ring has no arcs." }
            @if has_node(Condition::Down) { " A crossed-out node is down." }
            @if has_node(Condition::Paused) { " A node with a yellow outline is paused." }
            @if has_node(Condition::Leader) { " A node with a thick outline is a leader: it decides the order of writes." }
        }
    }
}

/// How the state of a node or a link is shown: its CSS class, and its label on the page.
struct Look {
    class: &'static str,
    word: &'static str,
}

/// Draws the ring. `replicas` are those of the chosen key.
fn drawing(run: &RunState, ring: Option<&Ring>, replicas: &[NodeId]) -> Markup {
    // Without shares, the members are evenly spaced.
    let mut by_name = run.membership.members().nodes().to_vec();
    by_name.sort();
    let share = 1.0 / by_name.len() as f64;
    let even: Vec<_> = (by_name.iter())
        .map(|&node| KeyShare { node, share })
        .collect();
    let members = ring.map_or(&even, |ring| &ring.shares);
    let mut outsiders = run.plan.members();
    outsiders.retain(|node| !by_name.contains(node));

    let sizes: Vec<_> = members.iter().map(|member| member.share).collect();
    let layout = Layout::new(&sizes, outsiders.len());
    let member_places = || members.iter().zip(&layout.members);
    let discs: BTreeMap<_, _> = member_places()
        .map(|(member, place)| (member.node, place.disc))
        .chain(outsiders.into_iter().zip(layout.outsiders.iter().copied()))
        .collect();
    let place_of = |id: Option<&NodeId>| {
        Some(
            member_places()
                .find(|(member, _)| Some(&member.node) == id)?
                .1,
        )
    };
    let needs_room = discs.values().any(|disc| disc.scale < MIN_LEGIBLE_SCALE);
    let view_box = format!(
        "-{HALF_WIDTH} -{HALF_WIDTH} {} {}",
        2.0 * HALF_WIDTH,
        rounded(HALF_WIDTH + layout.bottom)
    );
    html! {
        svg.ring.large[needs_room] viewBox=(view_box) role="img" aria-label="The nodes and their links; the legend and the tables say the same in words" {
            @if ring.is_some() {
                @for (member, place) in member_places() { (arc(member, place)) }
            } @else {
                circle.outline r=(RING_RADIUS) {}
            }
            (links(run, &discs))
            @if !layout.outsiders.is_empty() {
                text.caption y=(ROWS_TOP - CAPTION_RISE) { "Not members" }
            }
            @for (id, disc) in &discs { g.replica[replicas.contains(id)] { (node(run, *id, *disc)) } }
            @if let Some((first, last)) = place_of(replicas.first()).zip(place_of(replicas.last())) {
                (key_mark(first, ring.is_some_and(|ring| ring.is_walkable).then_some(last)))
            }
        }
    }
}

/// Draws a key as a dot in the arc of its `first` replica. With its `last` replica, it also draws an arrow that goes clockwise to that one.
fn key_mark(first: &MemberPlace, last: Option<&MemberPlace>) -> Markup {
    let from = first
        .arc
        .start
        .midpoint(first.arc.start.midpoint(first.arc.end));
    let on_ring = |angle| coordinates(Point::on_circle(angle, RING_RADIUS));
    let curve_to = |angle| format!("A{RING_RADIUS} {RING_RADIUS} 0 0 1 {}", on_ring(angle));
    html! {
        g.key {
            @if let Some(last) = last {
                @let until = from + (last.arc.start.midpoint(last.arc.end) - from).rem_euclid(1.0);
                path.way d={ "M" (on_ring(from)) (curve_to(from.midpoint(until))) (curve_to(until)) } {}
                path d="M-9,-8L7,0L-9,8Z" transform=(format!("translate({}) rotate({:.0})", on_ring(until), 360.0 * until)) {}
            }
            circle r="7" transform={ "translate(" (on_ring(from)) ")" } {}
        }
    }
}

/// Draws the arc of the ring that shows a member's share of the keys, and a line from the member's node to that arc.
fn arc(member: &KeyShare, place: &MemberPlace) -> Markup {
    // The space between arcs must not swallow a short arc.
    let gap = ARC_GAP.min(member.share / 4.0);
    let from = place.arc.start + gap;
    let until = place.arc.end - gap;
    let on_ring = |angle| coordinates(Point::on_circle(angle, RING_RADIUS));
    // The arc is drawn in two halves. Neither exceeds 180°, so SVG's large-arc flag is never needed.
    let curve_to = |angle| format!("A{RING_RADIUS} {RING_RADIUS} 0 0 1 {}", on_ring(angle));
    let pointer: Vec<_> = place.pointer().into_iter().map(coordinates).collect();
    html! {
        g {
            title { (member.node) " is the first replica of about " (percent(member.share)) " of the keys" }
            path.arc data-node=(member.node) d={ "M" (on_ring(from)) (curve_to(from.midpoint(until))) (curve_to(until)) } {}
            polyline.pointer points=(pointer.join(" ")) {}
        }
    }
}

/// Draws the links in the colours of their states, the worst on top. The clients appear in the centre if one of their links is faulty.
fn links(run: &RunState, discs: &BTreeMap<NodeId, Disc>) -> Markup {
    let is_crowded = run.membership.members().nodes().len() > MAX_MEMBERS_WITH_HEALTHY_LINKS;
    let is_member = |id: &NodeId| run.membership.members().nodes().contains(id);
    let mut shown: Vec<_> = run.links.states.iter().collect();
    shown.retain(|((from, to), state)| {
        **state != LinkState::Healthy || !is_crowded && is_member(from) && is_member(to)
    });
    shown.sort_by_key(|(_, state)| **state);
    let has_clients =
        (shown.iter()).any(|((from, to), _)| [from, to].contains(&&NodeId::client(1)));
    let centre = |id: &NodeId| discs.get(id).map(|disc| disc.centre).unwrap_or_default();
    html! {
        @for ((from, to), state) in shown {
            @let start = centre(from);
            @let end = centre(to);
            line class=(look_of_link(*state).class) x1=(rounded(start.x)) y1=(rounded(start.y)) x2=(rounded(end.x)) y2=(rounded(end.y)) {}
        }
        @if has_clients {
            g.node { rect x="-30" y="-11" width="60" height="22" rx="6" {} text font-size="13" { "clients" } }
        }
    }
}

/// Draws a node with its name. A node that is not a member gets a label below it, such as "spare" or "joining".
fn node(run: &RunState, id: NodeId, disc: Disc) -> Markup {
    let standing = run.membership.standing(id);
    let look = look_of_standing(standing);
    let name = id.to_string();
    html! {
        g transform=(format!("translate({}) scale({:.3})", coordinates(disc.centre), disc.scale)) {
            g class={ "node " (run.condition(id).word()) " " (look.class) } {
                circle r=(NODE_RADIUS) {}
                text font-size=(rounded(font_size(&name))) { (name) }
            }
            @if !standing.is_member() { text.caption y=(NODE_RADIUS + WORD_DROP) { (look.word) } }
        }
    }
}

/// Lists the nodes grouped by membership state (member, joining, spare and so on), each group with its symbol and its meaning.
fn node_legend(run: &RunState) -> Markup {
    let mut groups: BTreeMap<NodeMembership, Vec<NodeId>> = BTreeMap::new();
    for id in run.plan.members() {
        let standing = run.membership.standing(id);
        groups.entry(standing).or_default().push(id);
    }
    html! {
        dl.standings {
            @for (standing, nodes) in &groups {
                @let look = look_of_standing(*standing);
                dt { span class={ "symbol " (look.class) } {} (look.word) }
                dd class=(look.class) { b { (names(nodes.iter().copied())) } " " span.muted { "(" (explain_standing(*standing)) ")" } }
            }
        }
    }
}

fn look_of_standing(standing: NodeMembership) -> Look {
    let (class, word) = match standing {
        NodeMembership::Member => ("member", "member"),
        NodeMembership::Leaving => ("leaving", "leaving"),
        NodeMembership::BeingRemoved => ("being-removed", "being removed"),
        NodeMembership::Joining => ("joining", "joining"),
        NodeMembership::Spare => ("spare", "spare"),
        NodeMembership::Left => ("left", "has left"),
        NodeMembership::Removed => ("removed", "removed"),
        NodeMembership::Gateway => ("gateway", "gateway"),
    };
    Look { class, word }
}

fn explain_standing(standing: NodeMembership) -> &'static str {
    match standing {
        NodeMembership::Member => "storing the keys",
        NodeMembership::Leaving => "still a member, until its keys have moved",
        NodeMembership::BeingRemoved => "believed dead; its keys are moving away",
        NodeMembership::Joining => "not a member until it has its keys",
        NodeMembership::Spare => "no keys; can join later",
        NodeMembership::Left => "others have taken over the keys",
        NodeMembership::Removed => "believed dead; will join again on return",
        NodeMembership::Gateway => "no keys; passing requests on",
    }
}

fn explain_doubt(doubt: Doubt) -> &'static str {
    match doubt {
        Doubt::RemovalsNotRecorded => {
            "The members shown may be wrong: this run records too few events to show the removal of dead members."
        }
        Doubt::UnrecordedChange => {
            "The members shown may be wrong: the nodes have made a change that the run did not record."
        }
        Doubt::Forgotten => {
            "The members shown may be wrong: every node that knew of a change of members has lost its data."
        }
    }
}

fn look_of_link(state: LinkState) -> Look {
    let (class, word) = match state {
        LinkState::Healthy => ("healthy", "healthy"),
        LinkState::Slow => ("slow", "slow"),
        LinkState::Lossy => ("lossy", "loses messages"),
        LinkState::Cut => ("cut", "cut"),
    };
    Look { class, word }
}

fn coordinates(point: Point) -> String {
    format!("{},{}", rounded(point.x), rounded(point.y))
}

/// Rounds a length to what a screen can show, which keeps the updates short.
fn rounded(length: f64) -> f64 {
    (length * 10.0).round() / 10.0
}

const LINK_STATES: [LinkState; 4] = [
    LinkState::Healthy,
    LinkState::Slow,
    LinkState::Lossy,
    LinkState::Cut,
];
/// The blank space at each end of a member's arc, as a fraction of the full circle.
const ARC_GAP: f64 = 0.004;
/// Healthy links are drawn only for up to this many members. In a larger cluster they would hide the faulty links.
const MAX_MEMBERS_WITH_HEALTHY_LINKS: usize = 12;
/// If nodes are drawn smaller than this, the page gives the picture more room.
const MIN_LEGIBLE_SCALE: f64 = 0.7;
/// How far the baseline of the caption is above the rows of nodes that are not members.
const CAPTION_RISE: f64 = 6.0;
/// How far the baseline of a label such as "spare" is below its node's circle.
const WORD_DROP: f64 = 14.0;
