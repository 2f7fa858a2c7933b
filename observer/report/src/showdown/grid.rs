//! The matrix of systems and faults as a grid of shaded cells, for the HTML report of a showdown.

use super::{Cell, CountedEstimate, FIGURES, NOT_POSSIBLE, Showdown};
use maud::{Markup, html};
use tidemark_stats::words::{SPACE, none, number};

/// A grid with the main figures of each cell.
pub(super) fn overview(showdown: &Showdown) -> Markup {
    html! { (grid(showdown, figures)) p.note { (LEGEND) } }
}

/// A grid with links to the reports of each cell's runs.
pub(super) fn runs(showdown: &Showdown) -> Markup {
    let links = |cell: &Cell| html! { td { @for (seed, report) in &cell.reports { a href=(report) { (seed) } " " } } };
    html! { details { summary { "the report of every run, by seed" } (grid(showdown, links)) } }
}

/// A table with a row for each system and a column for each fault. `draw` renders each cell whose system supports that fault.
fn grid(showdown: &Showdown, draw: fn(&Cell) -> Markup) -> Markup {
    html! {
        div.scroll {
            table.grid {
                thead { tr {
                    th scope="col" {}
                    @for fault in &showdown.faults { th scope="col" title=(fault.about) { (fault.label) } }
                } }
                tbody {
                    @for system in &showdown.systems {
                        tr {
                            th scope="row" {
                                a href=(system.report) { (system.name) }
                                span.backend { (system.place()) }
                                small { (system.about) }
                            }
                            @for cell in &system.cells {
                                @match cell {
                                    Some(cell) => (draw(cell)),
                                    None => td.impossible { (NOT_POSSIBLE) },
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// A cell of the overview matrix in HTML: availability, latencies and anomalies, with all figures in its tooltip.
fn figures(cell: &Cell) -> Markup {
    let available = &cell.figures[0];
    let tooltip = FIGURES.iter().zip(&cell.figures);
    let tooltip = tooltip.map(|((_, short), figure)| format!("{short} {}", figure.in_full()));
    html! {
        td.(shade(available)) {
            a href=(cell.first_report()) title=(tooltip.collect::<Vec<_>>().join("\n")) {
                b { (available.value()) }
                small { (latencies(cell)) }
                @for (short, figure) in anomalies(cell) {
                    span.tag.(short) { (short) " " (figure.value()) }
                }
            }
        }
    }
}

/// The shares of stale reads, lost writes and siblings in a cell, with their short names. Shares of 0 are left out.
fn anomalies(cell: &Cell) -> impl Iterator<Item = (&'static str, &CountedEstimate)> {
    let shares = FIGURES.iter().zip(&cell.figures).skip(1);
    let shares = shares.filter(|(_, figure)| figure.hits.is_some());
    shares
        .filter(|(_, figure)| figure.estimate.value != Some(0.0))
        .map(|((_, short), figure)| (*short, figure))
}

/// Formats the p99 latencies of a cell as "read / write ms".
fn latencies(cell: &Cell) -> String {
    let [.., read, write] = &cell.figures;
    let [read, write] = [read, write].map(|p99| {
        p99.signed(p99.width_mark().to_owned() + &p99.estimate.value.map_or_else(none, number))
    });
    format!("{read}{SPACE}/{SPACE}{write}{SPACE}ms")
}

/// The CSS class that shades a cell by the share of its operations that failed.
fn shade(available: &CountedEstimate) -> String {
    let failed = available.estimate.value.map_or(0.0, |share| 1.0 - share);
    let steps = SHADES.iter().filter(|step| failed > **step);
    format!("shade{}", steps.count())
}

const LEGEND: &str = "A cell shows availability, then the p99 latency of reads / writes. Stale reads, lost writes and siblings appear \
    only where there were any. Each cell links to the report of its first run, and each name to a comparison of that system's cells.";
/// A cell's shade gets one step darker for each of these shares that its failures exceed.
const SHADES: [f64; 4] = [0.0, 0.01, 0.05, 0.2];
