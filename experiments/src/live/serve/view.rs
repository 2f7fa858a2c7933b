//! Renders the words and tables of the live view that change during a run.

use super::repair_view::key_name;
use super::state::RunState;
use super::{picture, repair_view};
use maud::{Markup, html};
use serde_json::{Value, json};
use std::time::Duration;
use tidemark_core::event::{FaultSpan, OperationKind, RecordedValue};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_history::{Key, Values, VariantName};
use tidemark_runner::name::short;
use tidemark_stats::words::{counted, milliseconds};

/// One update for the browsers: the HTML of each part by its element id, and the data of the plots.
pub(super) fn update(run: &RunState) -> Value {
    let until = run.ended.unwrap_or(run.until).as_secs();
    let from = until.saturating_sub(SHOWN.as_secs());
    let faults = run
        .narrator
        .faults()
        .filter(|fault| fault.until.as_secs() >= from);
    let faults = faults.map(|fault| json!({ "name": fault.name, "from": fault.from.as_secs_f64(), "until": fault.until.as_secs_f64() }));
    json!({
        "parts": {
            "clock": clock(run),
            "cluster": picture::cluster(run).into_string(),
            "beliefs": beliefs(run).into_string(),
            "faults": in_force(run).into_string(),
            "repair": repair_view::section(run).into_string(),
            "calls": calls(run).into_string(),
            "reads": reads(run).into_string(),
        },
        "timeline": run.timeline,
        "faults": faults.collect::<Vec<_>>(),
        "from": from,
        "until": until,
    })
}

/// Says how long the run has lasted.
fn clock(run: &RunState) -> String {
    if let Some(ended) = run.ended {
        return format!("Ended after {}; writing the report.", length(ended));
    }
    let end = run.plan.duration.0 + run.plan.settle.0;
    let elapsed = length(run.now.min(end));
    format!(
        "Running for {elapsed}; ends by itself after {}.",
        length(end)
    )
}

/// A table of each node's true state, and of what it believes about the other nodes.
fn beliefs(run: &RunState) -> Markup {
    let nodes = run.plan.members();
    let has_beliefs = !run.beliefs.is_empty();
    // Nodes stop checking on a node that has left, so their last beliefs about it mean nothing.
    let is_watched = |id: &NodeId| has_beliefs && run.membership.standing(*id).is_watched();
    let mut columns: Vec<_> = nodes.iter().copied().filter(is_watched).collect();
    let is_summarised = columns.len() > MAX_BELIEF_COLUMNS;
    if is_summarised {
        columns.clear();
    }
    html! {
        div.scroll { table {
            thead {
                tr {
                    th rowspan="2" { "node" }
                    th rowspan="2" { "true state" }
                    @if is_summarised { th rowspan="2" { "believed down by" } }
                    @if !columns.is_empty() { th.group colspan=(columns.len()) { "what the node believes about" } }
                }
                tr { @for other in &columns { th { (other) } } }
            }
            tbody { @for id in &nodes { tr {
                @let condition = run.condition(*id).word();
                th { (id) }
                td class=(condition) { (condition) }
                @if is_summarised { td { @if is_watched(id) { (counted(run.believed_down_by(*id), "nodes")) } } }
                @for other in &columns {
                    @match run.beliefs.get(&(*id, *other)) {
                        Some(MaintenanceKind::BelievesUp) => td.muted { "up" },
                        Some(MaintenanceKind::Suspects) => td.paused { "maybe down" },
                        Some(_) => td.down { "down" },
                        None => td {},
                    }
                }
            } } }
        } }
        @if !has_beliefs { p.note { "These nodes do not report whether they believe each other to be up." } }
    }
}

/// The list of the faults that are in force. Membership changes are recorded like faults, but the picture of the cluster shows those.
fn in_force(run: &RunState) -> Markup {
    let is_in_force = |fault: &&FaultSpan| run.until < fault.until && !fault.is_membership_change();
    let faults: Vec<_> = run.narrator.faults().filter(is_in_force).collect();
    html! {
        @for fault in &faults { li title={ (fault.kind) " " (fault.about) } {
            b { (fault.name) } " (began at " (fault.from.as_secs()) " s)"
            // A network fault may have a name like "partition-1", which does not say what it affects.
            @if fault.targets.nodes.is_empty() { span.muted { ": " (fault.about) } }
        } }
        @if faults.is_empty() { li.muted { "No fault is active." } }
    }
}

/// A table of the latest calls; empty if there are none.
fn calls(run: &RunState) -> Markup {
    html! {
        @if let Some((latest, _)) = run.calls.front() {
            h2 { @if latest.manual.is_some() { "Your latest reads and writes" } @else { "The latest reads that found siblings" } }
            div.scroll { table {
                thead { tr { @for head in ["operation", "sent to", "request", "value", "based on", "latency", "result"] { th { (head) } } } }
                tbody { @for (call, is_stale) in &run.calls { tr {
                    th { (short(call.id)) }
                    td { (call.asked) }
                    td title=(Key(&call.key)) { (VariantName(&call.kind)) " " (key_name(&call.key)) }
                    td.values title=(Values(call.values()).quoted()) {
                        @if call.kind == OperationKind::Get && call.versions.len() > 1 { b.paused { (call.versions.len()) " siblings" } " " }
                        @if call.manual.is_some() { (abridged(call.values())) }
                    }
                    td { @if let Some(read) = call.context_from.filter(|source| *source != call.id) { (short(read)) } }
                    td title=[call.is_timed_by_node().then_some("measured at the node")] {
                        (milliseconds(call.returned.saturating_sub(call.invoked).as_secs_f64() * 1e3))
                    }
                    td.down[!call.is_served()].slow[*is_stale] { @if *is_stale { "stale" } @else { (call.status) } }
                } } }
            } }
        }
    }
}

/// The starts of an operation's first few values, which fit into a row of the table.
fn abridged(values: &[RecordedValue]) -> String {
    let listed = &values[..values.len().min(MAX_LISTED_VALUES)];
    let starts = listed.iter().map(|value| {
        let max_chars = MAX_VALUE_CHARS / listed.len();
        let text = value
            .bytes
            .utf8_chunks()
            .next()
            .map_or("", |chunk| chunk.valid());
        let end = text.char_indices().nth(max_chars).map(|(end, _)| end);
        // A value that is not text has no characters to count.
        let end = end.unwrap_or(text.len().max(max_chars).min(value.bytes.len()));
        RecordedValue {
            bytes: value.bytes.slice(..end),
            is_cut: value.is_cut || end < value.bytes.len(),
        }
    });
    let rest = if listed.len() < values.len() {
        ", …"
    } else {
        ""
    };
    Values(&Vec::from_iter(starts)).quoted() + rest
}

/// The list of the latest stale reads, each as a button that shows its explanation.
fn reads(run: &RunState) -> Markup {
    html! {
        @for read in run.narrator.stale_reads().take(MAX_LISTED_READS) {
            li { button value=(short(read.operation)) {
                b { (short(read.operation)) } " read " (read.key) " through " (read.asked) ", and missed a write that was " (milliseconds(read.behind.as_secs_f64() * 1e3)) " old"
                span.muted { "at " (read.at.as_secs()) " s; cause: " (read.blame.cause.words()) }
            } }
        }
    }
}

/// A length of time in whole seconds, such as "1 h 5 s". Units of which there are none are left out.
fn length(time: Duration) -> String {
    let seconds = time.as_secs();
    let units = [
        (seconds / 3600, "h"),
        (seconds / 60 % 60, "min"),
        (seconds % 60, "s"),
    ];
    let parts = units.into_iter().filter(|(amount, _)| *amount > 0);
    let parts: Vec<_> = parts
        .map(|(amount, unit)| format!("{amount} {unit}"))
        .collect();
    if parts.is_empty() {
        return "0 s".to_owned();
    }
    parts.join(" ")
}

/// How far back in time the plots reach.
pub(super) const SHOWN: Duration = Duration::from_secs(60);
/// With more nodes than this, the table of beliefs has one column of counts instead of a column for each node.
const MAX_BELIEF_COLUMNS: usize = 12;
const MAX_LISTED_READS: usize = 5;
const MAX_LISTED_VALUES: usize = 4;
/// How many characters of its values an operation shows. Its siblings share them.
const MAX_VALUE_CHARS: usize = 24;

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, the page misstates how long the cluster has run.
    #[test]
    fn lengths_of_time_have_their_units() {
        let lengths = [0, 12, 120, 3603].map(Duration::from_secs).map(length);
        assert_eq!(lengths, ["0 s", "12 s", "2 min", "1 h 3 s"]);
    }

    /// If this fails, long or many siblings fill the screen, or a value is cut within a character.
    #[test]
    fn values_are_abridged() {
        let shown = |values: &[&'static [u8]]| {
            let values = Vec::from_iter(values.iter().map(|value| bytes::Bytes::from(*value)));
            abridged(&RecordedValue::list(&values, 256))
        };
        assert_eq!(shown(&[b"apples", b"pears"]), "“apples”, “pears”");
        assert_eq!(
            shown(&["crème brûlée".as_bytes(); 5]),
            "“crème ”…, ".repeat(4) + "…"
        );
        assert_eq!(shown(&[&[0xff; 99]]), format!("“{}”…", "\\xff".repeat(24)));
    }
}
