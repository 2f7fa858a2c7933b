//! The report section and the summary sentences on membership changes.

use crate::table::table;
use maud::{Markup, html};
use tidemark_metrics::figures::{Figures, MaybeMeasured, MemberChange};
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

/// Sentences that sum up the membership changes: reads that missed a value, how long the changes took, and how much data moved.
pub(super) fn verdict(figures: &Figures) -> Vec<String> {
    let changes = &figures.member_changes;
    let longest = changes.iter().map(MemberChange::took_s).fold(0.0, f64::max);
    let incomplete = changes.iter().filter(|change| !change.is_complete).count();
    let subject = match changes.len() {
        0 => return Vec::new(),
        1 => "One membership change".to_owned(),
        number => format!("{number} membership changes"),
    };
    let ended = match incomplete {
        0 => format!("took at most {}", seconds(longest)),
        incomplete => format!("were requested; {incomplete} did not complete"),
    };
    let share = |change: &MemberChange| change.moved.known()?.share;
    let moved: Option<f64> = changes.iter().map(share).sum();
    let ideal: f64 = changes.iter().map(|change| change.ideal).sum();
    let moved = moved.map_or_else(String::new, |moved| {
        let over = number(moved / ideal);
        format!(" and moved {over} times as many copies as ideally needed")
    });
    let missed = figures.rate("false_not_found").map(|missed| {
        let found = match missed.count {
            0 => "None".to_owned(),
            missed => count(missed),
        };
        let of = count(missed.of);
        format!("{found} of {of} reads found no value although the key had one.")
    });
    let changes = format!("{subject} {ended}{moved}.");
    missed.into_iter().chain([changes]).collect()
}

/// Formats the share of key copies that moved, or a dash if it was not measured.
fn moved(copies: &MaybeMeasured<Rate>) -> String {
    copies.known().map_or_else(none, share)
}
