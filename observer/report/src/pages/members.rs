//! The report section on membership changes.

use crate::table::table;
use maud::{Markup, html};
use tidemark_metrics::figures::{Figures, MaybeMeasured};
use tidemark_stats::rate::Rate;
use tidemark_stats::words::{count, none, number, percent, seconds, share};

/// A table with a row for each membership change. Empty without changes.
pub(super) fn section(figures: &Figures) -> Markup {
    let rows = figures.member_changes.iter().map(|change| {
        let over = change.over_ideal().map_or_else(none, number);
        [
            change.name.clone(),
            format!("{} {}", change.kind, change.about),
            moved(&change.moved),
            percent(change.ideal),
            over,
            seconds(change.took_s()),
            seconds(change.from_s),
            count(change.members),
            count(change.sent_keys),
            count(change.sent_bytes),
        ]
    });
    html! {
        @if !figures.member_changes.is_empty() {
            (table(
                ["change", "nodes", "moved", "ideal", "moved / ideal", "took", "requested at", "members before", "keys sent", "bytes sent"],
                rows,
            ))
            p.note {
                "Moved: the share of key copies that moved to a different node. Ideal: the share that has to move if keys are spread \
                 evenly. Sent: what nodes handed over. This excludes client writes during the change. A key may be sent more than once."
            }
        }
    }
}

/// Formats the share of key copies that moved, or a dash if it was not measured.
fn moved(copies: &MaybeMeasured<Rate>) -> String {
    copies.known().map_or_else(none, share)
}
