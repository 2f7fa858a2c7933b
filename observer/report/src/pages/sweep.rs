//! The report of a sweep, as one self-contained HTML page or as Markdown.

use super::oracles::oracles;
use super::{choices, contents, document_with, figure, overlay, section, sweep_opening};
use crate::plot::{Plot, ReportSection};
use crate::preface::PlanSummary;
use crate::sweep_opening::all_cells;
use crate::table::{Table, table};
use maud::{Markup, PreEscaped, html};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::estimate::Estimate;
use tidemark_stats::literal::markdown;
use tidemark_stats::words::{none, number};
use tidemark_sweep::choice::ChoiceTable;
use tidemark_sweep::words::said;
use tidemark_sweep::{Difference, SweepFigures};

/// Renders the report of a sweep as HTML, including its plots.
#[must_use]
pub fn sweep_page(
    figures: &SweepFigures,
    manifest: &Manifest,
    preface: &PlanSummary,
    plots: &[Plot],
) -> String {
    let choices = ChoiceTable::of(figures);
    let shown = |plot: &Plot| figure(plots, &plot.name, plot.caption());

    // The first plot is shown at the top of the page, and the others in their chapters.
    let later = |chapter| {
        let of_chapter = plots
            .iter()
            .skip(1)
            .filter(|plot| plot.chapter() == chapter);
        html! { @for plot in of_chapter { (shown(plot)) } }
    };
    let (leading, others) = columns(figures);
    let results = html! {
        (later(ReportSection::Results))
        (fitting(&all_cells(figures, &leading)))
        p.note { (INTERVALS) (meanings(&leading)) }
    };
    let effects = effects(figures, &leading);
    let effects = html! {
        @for (title, table) in &effects { h3 { (title) } (fitting(table)) }
        @if !effects.is_empty() { p.note { (EFFECTS) } }
    };
    let further = html! {
        @if !others.is_empty() {
            (fitting(&all_cells(figures, &others)))
            p.note { (meanings(&others)) " " (ALL_FIGURES) }
        }
    };

    let chapters = [
        (
            FIRST_CHAPTER,
            choices.as_ref().map(choices::results).unwrap_or_default(),
        ),
        ("Claims", preface.verdict.markup()),
        ("Theory", oracles(&figures.oracles)),
        ("Results", results),
        ("Effects", effects),
        ("Prediction", overlay::prediction(figures)),
        ("Freshness by age of the write", overlay::curves(figures)),
        ("Distributions", later(ReportSection::Distributions)),
        ("Other figures", further),
        ("Cost of freshness", prices(figures)),
        ("Reproduce this sweep", section::again(manifest)),
        ("Plan", section::plan(manifest)),
    ];
    let facts = &figures.facts;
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
        (sweep_opening::markup(figures, preface))
        @if let Some(first) = plots.first() { div.tall[choices.is_some()] { (shown(first)) } }
        (contents(chapters, Some(FIRST_CHAPTER)))
    };
    let head = html! { style { (PreEscaped(STYLE)) } };
    document_with(&format!("{} · {}", facts.plan, facts.backend), &head, &body)
}

/// Renders the report of a sweep as Markdown that refers to the plots as files.
#[must_use]
pub fn sweep_markdown(
    figures: &SweepFigures,
    manifest: &Manifest,
    preface: &PlanSummary,
    plots: &[Plot],
) -> String {
    let facts = &figures.facts;
    let mut text = format!("# {}\n\n", markdown(&facts.plan));
    text += &format!("{}\n", markdown(&manifest.started_utc));
    text += &sweep_opening::markdown(figures, preface);
    let image = |plot: &Plot| {
        format!(
            "\n![{}](plots/{}.svg)\n",
            markdown(plot.caption()),
            plot.name
        )
    };
    text.extend(plots.first().map(image));
    text.extend(ChoiceTable::of(figures).as_ref().map(choices::markdown));
    text += &claims_markdown(preface);
    let (leading, others) = columns(figures);
    let results = all_cells(figures, &leading).literal_markdown();
    text += &format!(
        "\n## Results\n\n{results}\n{INTERVALS}{} {ALL_FIGURES}\n",
        markdown(&meanings(&leading))
    );
    let later = plots.iter().skip(1);
    text.extend(
        later
            .filter(|plot| plot.chapter() != ReportSection::Prediction)
            .map(image),
    );
    let effects = effects(figures, &leading);
    if !effects.is_empty() {
        text += &format!("\n## Effects\n\n{EFFECTS}\n");
    }
    for (title, table) in effects {
        text += &format!("\n### {}\n\n{}", markdown(&title), table.literal_markdown());
    }
    if !others.is_empty() {
        text += &format!(
            "\n## Other figures\n\n{}",
            all_cells(figures, &others).literal_markdown()
        );
    }
    text += &overlay::markdown(figures);
    let Manifest {
        replay,
        version,
        commit,
        ..
    } = manifest;
    text + &format!(
        "\n## Reproduce this sweep\n\n```sh\n{replay}\n```\n\nMeasured by tidemark {version} ({commit}).\n"
    )
}

/// The section on the claims that decide the verdict, as Markdown. Empty if there are none.
fn claims_markdown(preface: &PlanSummary) -> String {
    let mut text = String::new();
    let claims = preface
        .verdict
        .claims()
        .iter()
        .filter(|claim| claim.decides);
    for (index, entry) in claims.enumerate() {
        let heading = if index == 0 { "\n## Claims\n\n" } else { "" };
        let line = format!("{}. {}", entry.heading(), entry.detail().replace('\n', " "));
        text += &format!("{heading}- {}\n", markdown(line.trim_end()));
    }
    text
}

/// Returns the figures that the sweep is about, and then the other figures that its report shows.
fn columns(figures: &SweepFigures) -> (Vec<FigureDefinition<'_>>, Vec<FigureDefinition<'_>>) {
    let leading = figures.leading();
    let mut others = figures.facts.metrics();
    others.retain(|figure| figures.shows(figure) && !leading.contains(figure));
    (leading, others)
}

/// The definitions of these figures as text. Each sentence starts with a space, so that it can follow other text.
fn meanings(figures: &[FigureDefinition<'_>]) -> String {
    let explained: Vec<_> = figures
        .iter()
        .filter(|figure| !figure.meaning.is_empty())
        .collect();
    let alike = explained.chunk_by(|left, right| left.meaning == right.meaning);
    let sentences = alike.map(|alike| {
        let names: Vec<_> = alike.iter().map(|figure| figure.about()).collect();
        format!(" “{}”: {}.", names.join("”, “"), alike[0].meaning)
    });
    sentences.collect()
}

/// Renders a table, split by columns into parts that each fit the page on a wide screen.
fn fitting(table: &Table) -> Markup {
    html! { @for part in table.parts(COLUMNS) { (part) } }
}

/// For each axis, a title and a table of what its cases change under each condition.
fn effects(figures: &SweepFigures, columns: &[FigureDefinition<'_>]) -> Vec<(String, Table)> {
    let axes = &figures.facts.axes;

    // A comparison has one difference for each figure of a cell, of which earlier releases stored fewer. With several axes,
    // show only those made under one condition.
    let comparisons = figures
        .differences
        .chunks(figures.figures.first().map_or(1, Vec::len).max(1));
    let comparisons =
        comparisons.filter(|comparison| comparison[0].among.is_some() || axes.len() == 1);
    let comparisons: Vec<_> = comparisons.collect();
    let row = |comparison: &&[Difference]| {
        let name = match &comparison[0].among {
            Some(among) => format!("{}, with {among}", comparison[0].case),
            None => comparison[0].case.clone(),
        };
        let effects = columns.iter().map(|figure| {
            let comparison = comparison
                .iter()
                .find(|effect| effect.difference.metric == figure.name);
            comparison.map_or_else(none, |effect| {
                if effect.is_equivalent() {
                    said(effect) + ", equivalent"
                } else {
                    said(effect)
                }
            })
        });
        [name].into_iter().chain(effects).collect::<Vec<_>>()
    };
    let by_axis = comparisons.chunk_by(|left, right| left[0].axis == right[0].axis);
    let tables = by_axis.map(|rows| {
        let title = format!("Instead of “{}”", rows[0][0].against);
        (title, table(heads(columns), rows.iter().map(row)))
    });
    tables.collect()
}

/// The table of what fewer stale reads cost in messages and bytes. Empty unless cases differ in stale reads and their costs are known.
fn prices(figures: &SweepFigures) -> Markup {
    let interval = |estimate: &Estimate| {
        let text = |value: f64| {
            if value < 0.0 {
                format!("−{}", number(-value))
            } else {
                number(value)
            }
        };
        let ends = estimate.low.zip(estimate.high);
        let ends = ends.map(|(low, high)| format!(" [{}, {}]", text(low), text(high)));
        estimate.value.map_or_else(none, text) + &ends.unwrap_or_default()
    };
    let rows = figures.prices.iter().map(|price| {
        let stale = figures.differences.iter().find(|effect| {
            (&effect.axis, &effect.case, &effect.among) == (&price.axis, &price.case, &None)
                && effect.difference.metric == "stale"
        });
        [
            if stale.is_some_and(|effect| effect.difference.value > Some(0.0)) {
                format!("{} against {}", price.against, price.case)
            } else {
                format!("{} against {}", price.case, price.against)
            },
            interval(&price.messages),
            interval(&price.bytes),
        ]
    });
    html! {
        @if !figures.prices.is_empty() {
            (table(["", "extra messages per operation to cut stale reads by 1 percentage point", "extra bytes per operation to cut stale reads by 1 percentage point"], rows))
            p.note {
                "The cost of cutting stale reads by one percentage point, in extra messages and bytes per operation. Each row names \
                 the fresher case first. A negative number means that the fresher case is also cheaper."
                @if figures.facts.axes.len() > 1 { " It is the mean over the cells of the other axes, in which it may differ." }
            }
        }
    }
}

/// The column headers of a table of figures. The first, above the row names, is empty.
fn heads(columns: &[FigureDefinition<'_>]) -> impl Iterator<Item = String> {
    [String::new()]
        .into_iter()
        .chain(columns.iter().map(FigureDefinition::about))
}

/// All chapters start folded, from this one on.
const FIRST_CHAPTER: &str = "Choices";
const STYLE: &str = concat!(include_str!("first_screen.css"), include_str!("sweep.css"));
const INTERVALS: &str = "Brackets hold 95% intervals over seeds. “∞] of 50” means that 50 values are too few to bound the figure.";
const ALL_FIGURES: &str = "summary.csv has every figure of every cell.";
const EFFECTS: &str = "Each row compares two cells that differ in one case. × is the ratio of their figures, and points are percentage \
points. If a 95% interval includes 1 × or 0, chance can explain the difference. Of equal figures, up to one in twenty seems to differ. \
Equivalent: two shares differ by less than 3 points, and by less than a fifth of their distance from 0% or 100%.";
/// The width of the page, in characters.
const COLUMNS: usize = 130;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plot;
    use crate::testing::sweep_page;
    use tidemark_testing::figures as sample;
    use tidemark_testing::sweeps;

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
                store: "5 nodes, N = 3".to_owned(),
                ..Default::default()
            }],
            ..PlanSummary::default()
        };
        let plots = plot::render_sweep(&figures);
        let text = sweep_markdown(&figures, &sample::manifest(), &preface, &plots);
        let text = text.replace('\u{a0}', " ");
        let parts = [
            "What differs?",
            "5 nodes, N = 3",
            "4 configurations × 3 seeds, simulated",
            "\n| clustered | 3% ▲ |\n",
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
