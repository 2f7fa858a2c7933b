//! The section on why reads were stale and how the replicas caught up.

use super::stale_diagram::diagram;
use super::tables::wordy;
use crate::causes::stale_read_cause;
use crate::explain::StaleReadTrace;
use maud::{Markup, html};
use tidemark_history::Key;
use tidemark_history::manifest::Manifest;
use tidemark_metrics::cause::Cause;
use tidemark_metrics::measured::{CauseRow, Causes, Figures, MaybeMeasured};
use tidemark_stats::words::{count, milliseconds, none, percent};

/// The section on the causes of stale reads: a table, and a diagram for each common cause. Empty if no read was stale.
pub(super) fn section(figures: &Figures, traces: &[StaleReadTrace], manifest: &Manifest) -> Markup {
    html! {
        @if figures.share("stale").count > 0 {
            @match &figures.causes {
                MaybeMeasured::Known(causes) => (table_of_causes(causes)),
                MaybeMeasured::Missing(reason) => p.muted { "Not known: " (reason) "." },
            }
            @if !traces.is_empty() {
                p { "Each diagram shows one stale read with a common cause, and the newest write that it missed." }
                p.note { (HOW_TO_READ) " The command below a diagram tells the whole story of the read." }
                div.scenes {
                    @for trace in traces { figure { (captioned(trace)) pre { code { (manifest.why(trace.read.id)) } } } }
                }
            }
        }
    }
}

/// The diagram of one stale read, with all that is needed to read it.
pub(super) fn lone_diagram(trace: &StaleReadTrace) -> Markup {
    html! { div.scenes { figure { (captioned(trace)) } p.note { (HOW_TO_READ) } } }
}

/// The table of causes, with a note on how they were found.
fn table_of_causes(causes: &Causes) -> Markup {
    let cures = (!causes.is_likely).then_some("repaired by");
    let heads = ["cause", "fault to blame", "share of stale reads", "reads"].into_iter();
    let heads = heads.chain(cures).chain(["examples"]);
    let mut most_frequent_first: Vec<_> = causes.rows.iter().collect();
    most_frequent_first.sort_by_key(|row| std::cmp::Reverse(row.reads));
    let rows = most_frequent_first.iter().map(|row| cells(row, causes));
    html! {
        (wordy(heads, rows))
        p.note {
            @if causes.is_likely {
                "This store does not report its messages, so the causes are inferred. A fault is blamed if it kept writes from reaching the \
                 replica, or if it restarted any node shortly before or after the write."
            } @else {
                "“The replica” is the one that answered the read. Each missed write counts once, under the first cause that applies."
            }
        }
    }
}

/// The table cells for one cause of stale reads.
fn cells(row: &CauseRow, causes: &Causes) -> Vec<String> {
    let share = |reads: u64, of: u64| percent(reads as f64 / of.max(1) as f64);
    let cures = row.cures.iter();
    let cures =
        cures.map(|cure| format!("{} ({})", cure.cure.words(), share(cure.reads, row.reads)));
    let cures = cures.collect::<Vec<_>>().join(", ");
    let witnesses = row.witnesses.iter().map(ToString::to_string);
    let cells = [
        reason(row.cause, causes),
        row.fault.clone().unwrap_or_else(none),
        share(row.reads, causes.reads),
        count(row.reads),
    ];
    let cures = (!causes.is_likely).then_some(cures);
    let examples = witnesses.take(2).collect::<Vec<_>>().join(", ");
    cells.into_iter().chain(cures).chain([examples]).collect()
}

/// Says why reads with this cause were stale, such as "because the replica was down when the write was sent".
fn reason(cause: Cause, causes: &Causes) -> String {
    match cause {
        Cause::Unmatched if causes.is_likely => "not known; no network fault was active".to_owned(),
        _ if causes.is_likely => format!("probably because {}", stale_read_cause(cause)),
        _ => format!("because {}", stale_read_cause(cause)),
    }
}

/// The message diagram of one stale read, below its caption.
fn captioned(trace: &StaleReadTrace) -> Markup {
    let StaleReadTrace {
        blame, read, write, ..
    } = trace;
    let age = read.invoked.saturating_sub(write.returned);
    let nodes = read.answered.iter().map(ToString::to_string);
    html! {
        figcaption {
            strong { "Stale because " (stale_read_cause(blame.cause)) }
            @if let Some(fault) = &blame.fault { " (“" (fault) "”)" }
            ". The read " (read.id) " got the key " (Key(&read.key)) " from " (nodes.collect::<Vec<_>>().join(", ")) ". It missed the write "
            (write.id) ", which had completed " (milliseconds(age.as_secs_f64() * 1e3)) " earlier."
        }
        (diagram(trace))
    }
}

const HOW_TO_READ: &str = "Each vertical line is a client or a node, and each arrow a message. Time runs downwards, in ms since the write \
    began, and is not to scale. A line is thick and blue while its node holds the write, or a hint with it. ✕ marks a lost message.";
