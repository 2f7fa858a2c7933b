//! Renders the part of the live view about repair: the keys that differ, the hints that wait, and the repairs of each mechanism.

use super::repairs::RepairBurst;
use super::state::{Condition, RunState};
use maud::{Markup, html};
use std::time::Duration;
use tidemark_core::event::DetailLevel;
use tidemark_core::id::NodeId;
use tidemark_history::Key;
use tidemark_metrics::cause::RepairMechanism;
use tidemark_stats::words::{count, counted};
use tidemark_store_interface::system::OWN;

/// The whole part, with its heading. It is empty for other stores, which do not report their repairs.
pub(super) fn section(run: &RunState) -> Markup {
    if run.plan.system.kind != OWN {
        return html! {};
    }
    let is_planned = |kind: &str| run.plan.repair.iter().any(|repair| repair.kind == kind);
    let is_shown = |column: &&Column| {
        is_planned(column.strategy) || run.repairs.by_mechanism.contains_key(&column.mechanism)
    };
    html! {
        h2 { "Repair" }
        @if run.plan.events < DetailLevel::Arrivals {
            p.note { "This run does not record what the replicas store. To see repairs, add " code { "--set events=all" } "." }
        } @else {
            div.repair {
                section { (differing_keys(run)) }
                @if is_planned(HINTS.strategy) { section { (hints(run)) } }
                @for column in COLUMNS.iter().filter(is_shown) { section { (repairs(run, column)) } }
            }
        }
    }
}

/// How the page presents one mechanism of repair.
struct Column {
    mechanism: RepairMechanism,
    /// The `kind` of the repair strategy that turns the mechanism on.
    strategy: &'static str,
    heading: &'static str,
    /// What the mechanism does. The page shows this until the first repair.
    about: &'static str,
}

fn differing_keys(run: &RunState) -> Markup {
    let differing = run.divergence.differing();
    let keys = counted(run.divergence.key_count() as u64, "keys");
    let named = differing.iter().take(MAX_NAMED_KEYS);
    let named = Vec::from_iter(named.map(|key| key_name(key)));
    let is_any_down =
        (run.plan.members().iter()).any(|node| run.condition(*node) == Condition::Down);
    html! {
        h3 { "Keys that differ" }
        p.total.down[!differing.is_empty()] { (count(differing.len() as u64)) " of " (keys) }
        p { (named.join(", ")) @if differing.len() > named.len() { ", …" } }
        @if run.divergence.is_partial { p.note.down { "Only the first " (keys) " are compared." } }
        @if is_any_down {
            p.muted { "A node that is down counts with what it last reported." }
        } @else if differing.is_empty() {
            p.muted { "A key differs until every replica has its latest writes." }
        }
    }
}

fn hints(run: &RunState) -> Markup {
    let keepers = &run.hints.by_keeper;
    let total: u64 = keepers.values().map(|hints| hints.total).sum();
    html! {
        h3 { "Hints waiting" }
        p.total.slow[total > 0] { (counted(total, "hints")) }
        ul { @for (keeper, hints) in keepers.iter().take(MAX_NAMED_KEEPERS) { li {
            // Whether the hints of a node that is down have survived is known only when it restarts.
            @if run.condition(*keeper) == Condition::Down {
                (keeper) " had " (counted(hints.total, "hints")) " when it went down"
            } @else {
                (keeper) " keeps " (counted(hints.total, "hints"))
                @if let Some(replicas) = hints.replicas() { " for " (names(replicas)) }
            }
        } } }
        @if keepers.len() > MAX_NAMED_KEEPERS { p { "and " (counted((keepers.len() - MAX_NAMED_KEEPERS) as u64, "nodes")) " more" } }
        @if keepers.is_empty() { p.muted { "A node keeps a write as a hint while its replica is out of reach." } }
    }
}

fn repairs(run: &RunState, column: &Column) -> Markup {
    let repairs = run.repairs.by_mechanism.get(&column.mechanism);
    html! {
        h3 { (column.heading) }
        p.total { (counted(repairs.map_or(0, |repairs| repairs.total), "repairs")) }
        @if let Some(repairs) = repairs {
            ul { @for burst in &repairs.latest { li.fresh[run.until < burst.at + HIGHLIGHTED] { (describe_burst(burst)) } } }
        } @else {
            p.muted { (column.about) }
        }
    }
}

/// Describes a burst of repairs, as in "41 s, n1 → n3: cart and 4 more".
fn describe_burst(burst: &RepairBurst) -> Markup {
    html! {
        span.muted { (burst.at.as_secs()) " s, " }
        @if let Some(sender) = burst.sender { (sender) " → " } @else { "to " }
        (burst.replica) ": " (key_name(&burst.first_key))
        @if burst.more > 0 { " and " (count(burst.more)) " more" }
    }
}

/// The names of some nodes, separated by commas.
pub(super) fn names(nodes: impl IntoIterator<Item = NodeId>) -> String {
    Vec::from_iter(nodes.into_iter().map(|node| node.to_string())).join(", ")
}

/// A key in readable form, shortened to fit a column.
pub(super) fn key_name(key: &[u8]) -> String {
    let name = Key(key).to_string();
    match name.char_indices().nth(MAX_KEY_CHARS) {
        Some((end, _)) => format!("{}…", &name[..end]),
        None => name,
    }
}

const HINTS: Column = Column {
    mechanism: RepairMechanism::Hint,
    strategy: "hint",
    heading: "Hinted handoff",
    about: "A node delivers its hints when the replica is back.",
};
const COLUMNS: [Column; 4] = [
    HINTS,
    Column {
        mechanism: RepairMechanism::ReadRepair,
        strategy: "read",
        heading: "Read repair",
        about: "A read updates the stale replicas that it has asked.",
    },
    Column {
        mechanism: RepairMechanism::AntiEntropy,
        strategy: "anti-entropy",
        heading: "Anti-entropy",
        about: "Two replicas compare their Merkle trees, and exchange the keys that differ.",
    },
    Column {
        mechanism: RepairMechanism::HandOver,
        strategy: "pull",
        heading: "Hand-over",
        about: "A node receives the keys that it should hold from another node.",
    },
];
const MAX_NAMED_KEYS: usize = 8;
const MAX_NAMED_KEEPERS: usize = 5;
const MAX_KEY_CHARS: usize = 16;
/// How long a new repair stands out on the page.
const HIGHLIGHTED: Duration = Duration::from_secs(3);
