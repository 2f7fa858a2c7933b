//! The section on why reads were stale and how the replicas caught up.

use super::stale_diagram::diagram;
use crate::explain::StaleReadTrace;
use crate::table::wordy;
use maud::{Markup, html};
use tidemark_history::Key;
use tidemark_history::manifest::Manifest;
use tidemark_metrics::figures::{CauseRow, Causes, Figures, MaybeMeasured};
use tidemark_stats::words::{count, milliseconds, percent};

/// The section on the causes of stale reads: a table, and a diagram for each common cause. Empty if no read was stale.
pub(super) fn section(figures: &Figures, scenes: &[StaleReadTrace], manifest: &Manifest) -> Markup {
    html! {
        @if figures.whole.stale.count > 0 {
            @match &figures.causes {
                MaybeMeasured::Known(causes) => (table_of_causes(causes)),
                MaybeMeasured::Missing(reason) => p.muted { "Not known: " (reason) "." },
            }
            @if !scenes.is_empty() {
                p { "One example per common cause. Each shows a stale read and the newest write it missed:" }
                div.scenes { @for scene in scenes { (story(scene, manifest)) } }
                p.note {
                    "Time runs downwards, in ms since the write began; the axis is not to scale. A thick blue lane means that \
                     the replica holds the write. ✕: the message was lost."
                }
            }
        }
    }
}

/// The table of causes, with a note on how they were found.
fn table_of_causes(causes: &Causes) -> Markup {
    let cures = (!causes.is_likely).then_some("repaired by");
    let heads = ["cause", "share", "reads", "fault"].into_iter();
    let heads = heads.chain(cures).chain(["examples"]);
    let rows = causes.rows.iter().map(|row| cells(row, causes));
    html! {
        (wordy(heads, rows))
        p.note {
            @if causes.is_likely {
                "Likely cause: a fault that kept writes from reaching the replica, or a restart of any node shortly before or after the write. It is inferred, \
                 because the store does not report causes."
            } @else {
                "Cause: why the replicas serving the read were out of date. Each missed write counts once, under the first cause that \
                 applies. Repaired by: how they caught up."
            }
        }
    }
}

/// The table cells for one cause of stale reads.
fn cells(row: &CauseRow, causes: &Causes) -> Vec<String> {
    let share = |reads: u64, of: u64| percent(reads as f64 / of.max(1) as f64);
    let cures = row.cures.iter();
    let cures = cures.map(|cure| format!("{} {}", cure.cure.words(), share(cure.reads, row.reads)));
    let cures = cures.collect::<Vec<_>>().join(", ");
    let witnesses = row.witnesses.iter().map(ToString::to_string);
    let cells = [
        causes.words(row.cause).to_owned(),
        share(row.reads, causes.reads),
        count(row.reads),
        row.fault.clone().unwrap_or_default(),
    ];
    let cures = (!causes.is_likely).then_some(cures);
    let examples = witnesses.take(2).collect::<Vec<_>>().join(" ");
    cells.into_iter().chain(cures).chain([examples]).collect()
}

/// The message diagram of one stale read, with a caption and the command that explains the read.
fn story(scene: &StaleReadTrace, manifest: &Manifest) -> Markup {
    let StaleReadTrace {
        blame, read, write, ..
    } = scene;
    let age = read.invoked.saturating_sub(write.returned);
    let nodes = read.answered.iter().map(ToString::to_string);
    html! {
        figure {
            figcaption {
                strong { (blame.cause.words()) }
                @if let Some(fault) = &blame.fault { " (“" (fault) "”)" }
                ": " (read.id) " read " (Key(&read.key)) " from " (nodes.collect::<Vec<_>>().join(", ")) " and missed " (write.id)
                ", which had completed " (milliseconds(age.as_secs_f64() * 1e3)) " before."
            }
            (diagram(scene))
            pre { code { (manifest.why(read.id)) } }
        }
    }
}
