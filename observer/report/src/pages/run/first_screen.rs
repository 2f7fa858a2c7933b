//! The first screen of the report of a run or a measurement, which must make sense without the rest of the page.
//!
//! The Python package shows everything from `<header>` to the first `</section>` in notebooks, except for `<figure>` and `<small>`.

use super::RunDetails;
use crate::document::{Block, Document};
use crate::findings;
use crate::overview::{Additions, RunOverview};
use crate::pages::figure;
use crate::plot::{LAG_PLOT, Plot, render_overview};
use crate::replicas::MeasuredServers;
use crate::terms::{linked, with_linked_heads};
use maud::{Markup, html};
use tidemark_metrics::measured::Figures;
use tidemark_metrics::oracle;
use tidemark_stats::words::milliseconds;
use tidemark_verdict::Verdict;

/// Renders the top of a run's report: the question, the set-up, any problems, and the main figures beside a plot over time.
pub(super) fn of_run(overview: RunOverview<'_>, details: RunDetails<'_>) -> Markup {
    let figures = overview.figures;
    let plan = &figures.run.plan;
    let facts = findings::facts(figures, overview.manifest);
    let on_page = |markup| Document::from_iter([Block::only_on_page(markup)]);
    let opening = overview.document(Additions {
        // A measurement runs against existing servers, so describe those. The store in its plan is not the one that was measured.
        setup: details.servers.map(load).map(Block::only_on_page),
        problems: on_page(unconfirmed_predictions(figures)),
        before_figures: details
            .servers
            .map(|servers| lag(servers, details.plots))
            .map(on_page)
            .unwrap_or_default(),
        beside_figures: on_page(plot_over_time(figures, details)),
    });
    html! {
        header {
            @if overview.question.is_empty() {
                h1 { (plan) }
                p.muted { (linked(&facts)) }
            } @else {
                h1 { (overview.question) }
                p.muted { (plan) " · " (linked(&facts)) }
            }
        }
        section.verdict {
            (opening)
            p.note.legend {
                "Square brackets hold a " (linked("95% confidence interval")) "."
                small { " A term with a dotted line links to its definition." }
            }
        }
    }
}

/// Renders the top of the report for a read-only measurement of a running store. It shows the question and the answer. The only figure of
/// such a measurement is the replicas' lag.
pub(super) fn of_lag(
    question: &str,
    verdict: &Verdict,
    servers: &MeasuredServers,
    plots: &[Plot],
) -> Markup {
    html! {
        header {
            h1 { (question) }
            p.muted { "measure · read-only: nothing was written to the store" }
        }
        section.verdict {
            (load(servers))
            div.problems { (verdict.opening()) }
            (lag(servers, plots))
        }
    }
}

fn plot_over_time(figures: &Figures, details: RunDetails<'_>) -> Markup {
    let Some(plot) = render_overview(figures, details.counts) else {
        return html! { figure { p.note { "The run had too few operations, or was too short, for a plot over time." } } };
    };
    figure(std::slice::from_ref(&plot), &plot.name, plot.caption())
}

/// Says how many predictions of theory did not hold or could not be decided, with a link to their chapter. They are not part of the
/// verdict, so nothing else at the top of the report mentions them.
fn unconfirmed_predictions(figures: &Figures) -> Markup {
    let predictions = || figures.oracles.iter().filter(|result| !result.oracle.goal);
    let count = |verdict| {
        let matching = predictions().filter(|result| result.verdict == verdict);
        matching.count()
    };
    let outcomes = [
        (oracle::Verdict::Fails, "did not hold"),
        (oracle::Verdict::Unknown, "could not be decided"),
    ];
    html! {
        @for (verdict, outcome) in outcomes {
            @if count(verdict) > 0 {
                p.claim.open {
                    a href="#theory" { "Predictions of theory" } " that " (outcome) ": " (count(verdict)) " of " (predictions().count()) "."
                }
            }
        }
    }
}

/// Renders the versions of a running store's servers, and the load that measuring put on them. This replaces the set-up that the report of
/// a plan shows.
fn load(servers: &MeasuredServers) -> Markup {
    html! {
        dl.setup.single {
            @if !servers.versions().is_empty() { div { dt { "store" } dd { (servers.versions()) } } }
            div { dt { "load" } dd { (servers.load()) } }
        }
    }
}

/// Renders the result of measuring a running store: how long to wait after a write, and the lag of each replica.
fn lag(servers: &MeasuredServers, plots: &[Plot]) -> Markup {
    html! {
        div #replicas {
            @for (place, sentence) in servers.verdict().iter().enumerate() { p.first[place == 0] { (sentence) } }
            @for failure in servers.failures() { p.incident { (failure) } }
            (with_linked_heads(&servers.table()))
            p.note {
                "Lag is the " (servers.meaning()) "."
                @if let Some(name) = &servers.own_figure { " The store's own median is the median of " (name) "." }
            }
            (figure(plots, LAG_PLOT, "The lag of each replica over time."))
            @for remark in servers.remarks() { p.note { (remark) } }
            @if servers.poll_ms.is_none() {
                p.note {
                    "All figures below come from probes. A probe writes a new key, and reads it again at most " (milliseconds(servers.ages_ms)) " later."
                }
            }
        }
    }
}
