//! The report of a sweep, as one self-contained HTML page or as Markdown.

use super::{causes, contents, document_with, section};
use crate::document::{Block, Chapter, Document, Tone};
use crate::plot::Plot;
use crate::sweep::{SweepOverview, chapters};
use maud::{PreEscaped, Render as _, html};
use tidemark_metrics::sweep::choice::ChoiceTable;
use tidemark_metrics::sweep::shown::ShownFigures;
use tidemark_stats::literal::markdown;

/// Renders the report of a sweep as HTML. The first plot is shown at the top of the page, and the others in their chapters.
#[must_use]
pub fn sweep_page(sweep: SweepOverview<'_>, plots: &[Plot]) -> String {
    let figures = &ShownFigures::new(sweep.figures, &sweep.preface.doubts);
    let manifest = sweep.manifest;
    let facts = &figures.facts;
    let chapters = chapters::all(
        figures,
        sweep,
        plots.get(1..).unwrap_or_default(),
        causes::lone_diagram,
    );
    let first_title = chapters.first().map(|chapter| chapter.title);
    let bodies = chapters
        .iter()
        .map(|chapter| (chapter.title, chapter.body.render()));
    let body = html! {
        header {
            @if facts.question.is_empty() {
                h1 { (facts.plan) }
                p.muted { (manifest.started_utc) }
            } @else {
                h1 { (facts.question) }
                p.muted { (facts.plan) " · " (manifest.started_utc) }
            }
        }
        // Notebooks show a report up to the end of its first section.
        section.verdict.sweep {
            (sweep.opening(figures))
            p.note { small { "Each value in a table of cells links to the causes in its cell." } }
        }
        @if let Some(first) = plots.first() {
            div.tall[ChoiceTable::of(figures).is_some()] { (Block::Plot(first)) }
        }
        (contents(bodies.chain([("Plan", section::plan(manifest))]), first_title))
    };
    let head = html! { style { (PreEscaped(STYLE)) } };
    document_with(&format!("{} · {}", facts.plan, facts.backend), &head, &body)
}

/// Renders the report of a sweep as Markdown that refers to the plots as files.
#[must_use]
pub fn sweep_markdown(sweep: SweepOverview<'_>, plots: &[Plot]) -> String {
    let figures = &ShownFigures::new(sweep.figures, &sweep.preface.doubts);
    let manifest = sweep.manifest;
    let facts = &figures.facts;
    let mut opening = Document::default();
    opening.say(Tone::Plain, [&manifest.started_utc]);
    opening.say(Tone::Answer, [&facts.question]);
    opening.append(sweep.opening(figures));
    opening.append(plots.iter().take(1).map(Block::Plot).collect());

    let chapters = chapters::all(
        figures,
        sweep,
        plots.get(1..).unwrap_or_default(),
        |_| html! {},
    );
    let chapters = String::from_iter(chapters.iter().map(Chapter::markdown));
    format!(
        "# {}\n{}{chapters}",
        markdown(&facts.plan),
        opening.markdown()
    )
}

const STYLE: &str = concat!(include_str!("first_screen.css"), include_str!("sweep.css"));

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::PlanSummary;
    use crate::testing::sweep_page;
    use tidemark_test_support::figures as sample;
    use tidemark_test_support::sweeps;

    #[test]
    fn it_has_the_plot_every_cell_every_difference_and_the_plan() {
        let page = sweep_page(&sweeps::figures(), &sample::manifest());
        for part in [
            "<svg",
            "clustered · no fault",
            "clustered, with no fault",
            "2.5\u{a0}× [",
            "question = &quot;How stale do reads get",
        ] {
            assert!(page.contains(part), "{part:?} is not in the page");
        }
        assert!(!page.contains("<crashes>"), "names break out of the page");
    }

    /// If this fails, a report opens with a wall of ratios, or hides that an effect depends on the condition.
    #[test]
    fn it_opens_with_what_was_run_the_answer_and_the_plot() {
        let figures = sweeps::stale([0.002, 0.01, 0.03, 0.02]);
        let preface = PlanSummary {
            setups: vec![crate::setup::Setup {
                store: vec!["5 nodes, N = 3".to_owned()],
                ..Default::default()
            }],
            ..PlanSummary::default()
        };
        let plots = crate::testing::render_sweep(&figures);
        let overview = SweepOverview {
            figures: &figures,
            samples: &Vec::new(),
            preface: &preface,
            manifest: &sample::manifest(),
        };
        let text = sweep_markdown(overview, &plots);
        let text = text.replace('\u{a0}', " ");
        let parts = [
            "What differs?",
            "5 nodes, N = 3",
            "simulated, 3 seeds in each of 4 cells",
            "3% ▲",
            "![",
            "| clustered, with no fault | 15 × [",
            "| clustered, with \\<crashes> | 2 × [",
        ];
        let places = parts.map(|part| text.find(part));
        assert!(
            places[0].is_some() && places.is_sorted(),
            "{places:?} in\n{text}"
        );
        let page = sweep_page(&figures, &sample::manifest());
        let places =
            ["▲", "</section>", "<svg", "<nav", "Instead of"].map(|part| page.find(part).unwrap());
        assert!(places.is_sorted(), "{places:?}");
    }
}
