//! Shortcuts for this crate's tests, which render reports and summaries from figures alone.

use crate::explain::StaleReadTrace;
use crate::overview::RunOverview;
use crate::setup::Setup;
use crate::style::ColourMode;
use crate::sweep::{PlanSummary, SweepOverview};
use crate::timeline::Timeline;
use crate::{claims, pages, plot, summary};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::sweep::SweepFigures;
use tidemark_metrics::sweep::doubt::Doubts;

pub(crate) fn page(
    figures: &Figures,
    question: &str,
    traces: &[StaleReadTrace],
    manifest: &Manifest,
) -> String {
    let doubts = crate::doubts::of_figures(figures, "");
    page_with_doubts(figures, question, traces, manifest, &doubts)
}

pub(crate) fn page_with_doubts(
    figures: &Figures,
    question: &str,
    traces: &[StaleReadTrace],
    manifest: &Manifest,
    doubts: &Doubts,
) -> String {
    let overview = RunOverview {
        question,
        setup: &Setup::of_figures(figures),
        figures,
        doubts,
        verdict: &claims::of_figures(figures),
        notes: &[],
        manifest,
    };
    let details = pages::RunDetails {
        traces,
        timeline: &Timeline::default(),
        counts: &Default::default(),
        plots: &plot::render(figures),
        counterexample: &Default::default(),
        servers: None,
    };
    pages::page(overview, details)
}

pub(crate) fn sweep_page(figures: &SweepFigures, manifest: &Manifest) -> String {
    with_overview(figures, manifest, pages::sweep_page)
}

pub(crate) fn sweep_markdown(figures: &SweepFigures, manifest: &Manifest) -> String {
    with_overview(figures, manifest, pages::sweep_markdown)
}

fn with_overview(
    figures: &SweepFigures,
    manifest: &Manifest,
    render: fn(SweepOverview<'_>, &[plot::Plot]) -> String,
) -> String {
    let overview = SweepOverview {
        figures,
        samples: &Vec::new(),
        preface: &plan_summary(figures),
        manifest,
    };
    render(overview, &render_sweep(figures))
}

pub(crate) fn text(
    figures: &Figures,
    question: &str,
    manifest: &Manifest,
    style: ColourMode,
) -> String {
    let overview = RunOverview {
        question,
        setup: &Setup::of_figures(figures),
        figures,
        doubts: &crate::doubts::of_figures(figures, ""),
        verdict: &claims::of_figures(figures),
        notes: &[],
        manifest,
    };
    let asked = summary::RunQuestion {
        report: &[],
        histograms: "",
        has_report: true,
        verbosity: summary::Verbosity::Brief,
    };
    overview.outline(asked).text(style)
}

/// Has only the verdict on the sweep's goals and checks.
pub(crate) fn plan_summary(figures: &SweepFigures) -> PlanSummary {
    PlanSummary {
        verdict: claims::of_sweep(&mut figures.clone(), Vec::new(), &[], &[]),
        ..PlanSummary::default()
    }
}

pub(crate) fn render_sweep(figures: &SweepFigures) -> Vec<plot::Plot> {
    plot::render_report(figures, &Vec::new(), &[])
}
