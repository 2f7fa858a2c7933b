//! The report section on membership changes.

use super::tables::table;
use maud::{Markup, html};
use tidemark_metrics::measured::{Figures, MaybeMeasured};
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
                ["change", "nodes", "copies moved", "ideal share", "moved ÷ ideal", "duration", "requested at", "members before", "keys sent", "bytes sent"],
                rows,
            ))
            p.note {
                "“Copies moved” is the share of all copies of keys that are now on a different node. The ideal share is the least that must \
                 move if keys are spread evenly. The keys and bytes sent are those that nodes handed over, without the clients' writes \
                 during the change. A key may be sent more than once."
            }
        }
    }
}

/// Formats the share of key copies that moved, or a dash if it was not measured.
fn moved(copies: &MaybeMeasured<Rate>) -> String {
    copies.known().map_or_else(none, share)
}
