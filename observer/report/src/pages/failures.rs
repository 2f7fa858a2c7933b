//! The chapter on why operations failed.

use super::tables::wordy;
use crate::causes::failure_reason;
use maud::{Markup, html};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::measured::Figures;
use tidemark_stats::words::{count, none, percent};

/// A table of why operations failed. Empty if every operation succeeded.
pub(super) fn section(figures: &Figures, manifest: &Manifest) -> Markup {
    let rows = figures.failures.as_deref().unwrap_or_default();
    let total: u64 = rows.iter().map(|row| row.operations).sum();
    let cells = rows.iter().map(|row| {
        let examples: Vec<_> = row
            .examples
            .iter()
            .take(2)
            .map(ToString::to_string)
            .collect();
        [
            failure_reason(&row.reason),
            row.reason.fault.clone().unwrap_or_else(none),
            percent(row.operations as f64 / total as f64),
            count(row.operations),
            examples.join(", "),
        ]
    });
    html! {
        @if let Some(example) = rows.first().and_then(|row| row.examples.first()) {
            (wordy(["cause", "fault to blame", "share of failures", "operations", "examples"], cells))
            p.note {
                "If a client retried an operation, the cause is that of its last attempt. A paused node counts as down."
                @if rows.iter().any(|row| row.reason.is_likely) {
                    " “Probably” means that the operation's own messages show no cause, but that a fault affected its nodes at that time."
                }
            }
            p { "This command tells the story of the first example:" }
            pre { code { (manifest.why(*example)) } }
        }
    }
}
