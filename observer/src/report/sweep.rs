//! The report of a sweep, as one self-contained HTML page or as Markdown.

use super::oracles::{goals, oracles};
use super::overlay;
use super::table::{Table, table};
use super::words::{none, number};
use super::{Manifest, contents, document, figure, section};
use crate::plot;
use crate::sweep::words::{cell, estimate, facts, said};
use crate::sweep::{Difference, Estimate, SweepFigures, verdict};
use maud::{Markup, html};

/// Renders the report of a sweep as HTML, including its plots.
#[must_use]
pub fn sweep_page(figures: &SweepFigures, manifest: &Manifest) -> String {
    let plan = &figures.facts.plan;
    let plots = plot::render_sweep(figures);
    let chapters = [
        ("Goals", goals(&figures.oracles)),
        ("Theory", oracles(&figures.oracles)),
        (
            "Results",
            html! {
                (figure(&plots, "cells", "The figures that the plan asks about, for every cell, with 95% intervals over seeds."))
                (figure(&plots, "detection", "Time to detect a crash, false positives per minute, and their duration, for every cell."))
                (figure(&plots, "load", "Goodput and the latency of reads and writes, for every cell."))
                (fitting(&cells(figures)))
                p.note { (RESULTS) }
            },
        ),
        (
            "Differences",
            html! {
                @if !figures.differences.is_empty() {
                    (fitting(&differences(figures)))
                    p.note { (DIFFERENCES) }
                }
            },
        ),
        ("Prediction", overlay::prediction(figures)),
        ("Freshness by age of the write", overlay::curves(figures)),
        ("Cost of freshness", prices(figures)),
        ("Reproduce this sweep", section::again(manifest)),
        ("Plan", section::plan(manifest)),
    ];
    let body = html! {
        header {
            h1 { (plan) }
            p.muted { (facts(figures, &manifest.started_utc)) }
        }
        (section::verdict(&figures.facts.question, &verdict(figures)))
        (contents(chapters))
    };
    document(&format!("{plan} · {}", figures.facts.backend), &body)
}

/// The table in parts that fit into the page on a wide screen.
fn fitting(table: &Table) -> Markup {
    html! { @for part in table.parts(COLUMNS) { (part) } }
}

/// Renders the report of a sweep as Markdown that refers to the plots as files.
#[must_use]
pub fn sweep_markdown(figures: &SweepFigures, manifest: &Manifest) -> String {
    let Manifest {
        replay,
        version,
        commit,
        started_utc,
        ..
    } = manifest;
    let facts = &figures.facts;
    let mut text = format!("# {}\n\n", facts.plan);
    if !facts.question.is_empty() {
        text += &format!("{}\n\n", facts.question);
    }
    for sentence in verdict(figures) {
        text += &format!("- {sentence}\n");
    }
    text += &format!("\n```sh\n{replay}\n```\n\n{}", cells(figures).markdown());
    if !figures.differences.is_empty() {
        text += &format!("\n{}\n{DIFFERENCES}\n", differences(figures).markdown());
    }
    text += &overlay::markdown(figures);
    text + &format!("\nMeasured by tidemark {version} ({commit}), starting at {started_utc}.\n")
}

fn cells(figures: &SweepFigures) -> Table {
    let rows = figures.figures.iter().enumerate();
    table(
        heads(figures),
        rows.map(|(place, estimates)| {
            row(
                figures,
                cell(figures, place),
                estimates.iter().map(estimate),
            )
        }),
    )
}

fn differences(figures: &SweepFigures) -> Table {
    let name = |found: &Difference| {
        let among = found
            .among
            .as_ref()
            .map_or_else(String::new, |among| format!(", among {among}"));
        format!("{} against {}{among}", found.case, found.against)
    };
    let comparisons = figures.differences.chunks(figures.facts.metrics().len());
    table(
        heads(figures),
        comparisons.map(|found| row(figures, name(&found[0]), found.iter().map(difference))),
    )
}

fn difference(found: &Difference) -> String {
    let is_equivalent = found.equivalence.is_some_and(|found| found.is_equivalent);
    said(found) + if is_equivalent { ", equivalent" } else { "" }
}

/// Empty unless the cases differ in stale reads and the cost of each is known.
fn prices(figures: &SweepFigures) -> Markup {
    let interval = |estimate: &Estimate| {
        let text = |value: f64| match value < 0.0 {
            true => format!("−{}", number(-value)),
            false => number(value),
        };
        let ends = estimate.low.zip(estimate.high);
        let ends = ends.map(|(low, high)| format!(" [{}, {}]", text(low), text(high)));
        estimate.value.map_or_else(none, text) + &ends.unwrap_or_default()
    };
    let rows = figures.prices.iter().map(|price| {
        [
            format!("{} against {}", price.case, price.against),
            interval(&price.messages),
            interval(&price.bytes),
        ]
    });
    html! {
        @if !figures.prices.is_empty() {
            (table(["", "extra messages per operation to cut stale reads by 1 percentage point", "extra bytes per operation to cut stale reads by 1 percentage point"], rows))
            p.note {
                "The cost of cutting stale reads by one percentage point, in extra messages and bytes per operation. The first case is \
                 the baseline. A negative number means that the fresher case is also cheaper."
            }
        }
    }
}

fn heads(figures: &SweepFigures) -> impl Iterator<Item = String> {
    let metrics = figures.facts.metrics().into_iter();
    let metrics = metrics.filter(|metric| figures.shows(metric));
    std::iter::once(String::new()).chain(metrics.map(|metric| metric.about()))
}

/// A row with a name and one cell for each metric that the sweep shows.
fn row(
    figures: &SweepFigures,
    name: String,
    cells: impl Iterator<Item = String>,
) -> impl Iterator<Item = String> {
    let cells = figures.facts.metrics().into_iter().zip(cells);
    let cells = cells.filter(|(metric, _)| figures.shows(metric));
    std::iter::once(name).chain(cells.map(|(_, cell)| cell))
}

const RESULTS: &str = "Brackets: 95% intervals over seeds (jackknife with Student's t). Shares are means over seeds. Quantiles are taken \
from the histograms of all seeds together. Latency is measured from the scheduled start, for successful operations only. A read is stale \
if it misses an already completed write. t-staleness is the age of that write when the read starts. Fresh at 0: the chance that a read \
issued right after a write sees that write. It is estimated from arrival times at the replicas.";
const DIFFERENCES: &str = "The first case on each axis is the baseline. Runs are paired by seed, which cancels out seed effects. \
 Differences of shares are in percentage points; × is the ratio of two figures. Equivalent: two one-sided tests at \
5% show that \
the shares differ by less than 3 points.";
/// The width of a page, in letters.
const COLUMNS: usize = 130;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample;
    use crate::sweep::made;

    #[test]
    fn it_has_the_plot_every_cell_every_difference_and_the_plan() {
        let page = sweep_page(&made::figures(), &sample::manifest());
        for part in [
            "<svg",
            "clustered · no fault",
            "clustered against spread, among no fault",
            "2.5\u{a0}× [",
            "question = &quot;How stale do reads get",
        ] {
            assert!(page.contains(part), "{part:?} is not in the page");
        }
        assert!(!page.contains("<crashes>"), "names break out of the page");
    }
}
