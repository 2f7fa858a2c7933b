//! The chapters of a sweep's report, which follow its opening.

use super::{SweepOverview, legend, prediction, reasons, values};
use crate::document::{Block, Chapter, Document, Tone};
use crate::explain::StaleReadTrace;
use crate::plot::{Plot, ReportSection};
use crate::table::{Row, Table, table};
use crate::theory;
use maud::{Markup, html};
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::sweep::shown::ShownFigures;
use tidemark_metrics::sweep::words::{cell, denominator, said, spread, value};
use tidemark_metrics::sweep::{Difference, SweepFigures};
use tidemark_stats::words::{none, number};

/// Builds all chapters of a sweep's report, and puts each of `plots` into the chapter where it belongs. `draw` draws a stale read.
pub(crate) fn all<'a>(
    figures: &ShownFigures<'_>,
    sweep: SweepOverview<'a>,
    plots: &'a [Plot],
    draw: fn(&StaleReadTrace) -> Markup,
) -> Vec<Chapter<'a>> {
    let with_plots = |section, body| {
        let own = plots.iter().filter(|plot| plot.chapter() == section);
        let mut document = Document::from_iter(own.map(Block::Plot));
        document.append(body);
        document
    };
    let mut main = figures
        .choices()
        .map_or_else(|| figures.leading(), |choices| choices.columns());
    for figure in figures.facts.asked_with_goals() {
        if !main.contains(&figure) && figures.has(figure.name) {
            main.push(figure);
        }
    }
    let mut results = all_cells(figures, &main);
    let plot = sweep.manifest.command_on_folder("plot") + " --out figure.pdf";
    results.add(Block::only_on_page(html! {
        p.note { a href="summary.csv" { "summary.csv" } " has all numbers. To draw a plot for a paper, run " code { (plot) } "." }
    }));
    let mut others = figures.facts.metrics();
    others.retain(|figure| figures.shows(figure) && !main.contains(figure));
    let mut other_figures = all_cells(figures, &others);
    other_figures.say(Tone::Note, [ALL_FIGURES]);

    vec![
        Chapter::new(
            "Claims",
            Document::from_iter([Block::Claims(&sweep.preface.verdict)]),
        ),
        Chapter::new(
            "Theory",
            theory::chapter(&figures.oracles, &|oracle| sweep.doubt_of(oracle)),
        ),
        Chapter::new("Results", with_plots(ReportSection::Results, results)),
        Chapter::new("Causes", reasons::chapter(sweep, draw)),
        Chapter::new("Effects", effects(figures, &main)),
        Chapter::new(
            "Prediction",
            with_plots(ReportSection::Prediction, prediction::chapter(figures)),
        ),
        Chapter::new("Freshness by age of the write", prediction::curves(figures)),
        Chapter::new(
            "Distributions",
            with_plots(ReportSection::Distributions, Document::default()),
        ),
        Chapter::new("Other figures", other_figures),
        Chapter::new("Cost of freshness", prices(figures)),
        Chapter::of_replay("Reproduce this sweep", sweep.manifest),
    ]
}

/// A table with a row for every cell, and a column for each of the `shown` figures with its interval. Empty without figures.
pub(crate) fn all_cells(
    figures: &ShownFigures<'_>,
    shown: &[FigureDefinition<'_>],
) -> Document<'static> {
    if shown.is_empty() {
        return Document::default();
    }
    let rows = (0..figures.facts.cells.len()).map(|index| {
        let values = shown.iter().map(|figure| {
            let text = figures
                .figure(index, figure.name)
                .map_or_else(none, with_interval);
            values::cell(figures, index, figure, shown, text)
        });
        Row::named(&cell(figures, index), values)
    });
    let mut document = Document::from_iter([Block::Table(Table::new(heads(shown), rows))]);
    let mut notes = legend::of_intervals(figures, shown);
    notes.extend(values::legend(figures, 0..figures.runs.len(), shown));
    document.say(Tone::Note, [notes.join(" "), legend::of_meanings(shown)]);
    document
}

fn with_interval(found: &Estimate) -> String {
    value(found) + &denominator(found) + &spread(found)
}

/// For each setting that the sweep varies, a table of how its values change the figures, for each combination of the other settings.
fn effects(figures: &SweepFigures, columns: &[FigureDefinition<'_>]) -> Document<'static> {
    let axes = &figures.facts.axes;

    // A comparison has one difference for each figure of a cell. With several axes, show only those made under one condition.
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
    let mut document = Document::default();
    for rows in comparisons.chunk_by(|left, right| left[0].axis == right[0].axis) {
        document.add(Block::Heading(format!(
            "Instead of “{}”",
            rows[0][0].against
        )));
        document.add(Block::Table(table(heads(columns), rows.iter().map(row))));
    }
    if !document.is_empty() {
        document.say(Tone::Note, [EFFECTS]);
    }
    document
}

/// The table of what fewer stale reads cost in messages and bytes. Empty unless cases differ in stale reads and their costs are known.
fn prices(figures: &SweepFigures) -> Document<'static> {
    if figures.prices.is_empty() {
        return Document::default();
    }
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
    let heads = [
        "",
        "extra messages per operation",
        "extra bytes per operation",
    ];
    let mut document = Document::from_iter([Block::Table(table(heads, rows))]);
    document.say(Tone::Note, [PRICES]);
    if figures.facts.axes.len() > 1 {
        document.say(
            Tone::Note,
            ["It is the mean over the cells of the other axes, in which it may differ."],
        );
    }
    document
}

/// The column headers of a table of figures. The first, above the row names, is empty.
fn heads(columns: &[FigureDefinition<'_>]) -> impl Iterator<Item = String> {
    [String::new()]
        .into_iter()
        .chain(columns.iter().map(FigureDefinition::about))
}

const ALL_FIGURES: &str = "summary.csv has every figure of every cell.";
const EFFECTS: &str = "Each row compares two cells that differ in one case. × is the ratio of their figures, and points are percentage \
points. If a 95% interval includes 1 × or 0, chance can explain the difference. Of equal figures, up to one in twenty seems to differ. \
Equivalent: two shares differ by less than 3 points, and by less than a fifth of their distance from 0% or 100%. A dash means \
that a value is missing, or so much in doubt that the difference could be reversed.";
const PRICES: &str = "The cost of cutting stale reads by one percentage point. Each row names the fresher case first. A negative number \
    means that the fresher case is also cheaper.";
