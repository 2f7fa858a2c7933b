//! The table of oracles in the reports of runs and sweeps.

use crate::table::marked;
use maud::{Markup, html};
use tidemark_metrics::oracle::{OracleResult, Verdict, WITHOUT_CAUSE};
use tidemark_sweep::words;

/// Lists the oracles and marks those that do not hold. Empty without oracles.
pub(super) fn oracles(checked: &[OracleResult]) -> Markup {
    let note = "A predicted value holds if it lies in the 95% interval. A predicted bound holds if the whole interval satisfies it. By chance, one interval in \
                twenty misses a correct value.";
    let chosen = checked.iter().filter(|result| !result.oracle.goal);
    let row = |result: &OracleResult| {
        let cell = result.oracle.cell.clone().unwrap_or_default();
        let ablated = result.oracle.ablated.then_some(WITHOUT_CAUSE);
        let cells = [
            format!("{cell} {}", ablated.unwrap_or_default())
                .trim()
                .to_owned(),
            words::expected(&result.oracle),
            words::estimate(&result.measured),
            words::verdict_of(result),
        ];
        (result.verdict != Verdict::Holds, cells)
    };
    let rows: Vec<_> = chosen.map(row).collect();
    // Leave out the first column if no oracle names a cell, as in a run or a sweep with one cell.
    let first = usize::from(rows.iter().all(|(_, cells)| cells[0].is_empty()));
    let heads = ["", "predicted by theory", "measured", "result"]
        .into_iter()
        .skip(first);
    let cells =
        |(is_marked, cells): (bool, [String; 4])| (is_marked, cells.into_iter().skip(first));
    html! {
        @if !rows.is_empty() {
            div.oracles {
                (marked(heads, rows.into_iter().map(cells)))
                p.note { (note) }
            }
        }
    }
}
