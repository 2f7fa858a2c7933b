//! The plot of a sweep of choices: latency against staleness under the first condition, and below it a panel for each other figure, with a
//! row for each choice and a marker for each condition.

use super::chart::{Axis, Block, Chart, DataPoint, Form, Series, coordinates};
use super::scale::{Datum, Scale};
use super::style::Style;
use crate::doubts::legend;
use tidemark_metrics::definition::{FigureDefinition, Subject};
use tidemark_metrics::sweep::choice::{ChoiceTable, Condition};
use tidemark_metrics::sweep::plot::PlotOptions;
use tidemark_metrics::sweep::words::runs;

/// The chart of a sweep's alternatives. Of the `options`, it follows the title and `grey`. `None` without figures, or with too many
/// alternatives or conditions to stay legible.
pub(super) fn chart(choices: &ChoiceTable<'_>, options: &PlotOptions) -> Option<Chart> {
    let figures = choices.columns();
    let is_legible = choices.conditions.len() <= MAX_CONDITIONS && choices.names.len() <= MAX_ROWS;
    if !is_legible || figures.is_empty() {
        return None;
    }

    // Up to two latencies are drawn against the first figure of staleness. They then need no panel of their own.
    let first = &choices.conditions[0];
    let is_known =
        |figure: &&FigureDefinition<'_>| data(choices, first, figure).any(|datum| datum.is_some());
    let known = || figures.iter().filter(is_known);
    let staleness =
        known().find(|figure| matches!(figure.subject(), Subject::Staleness | Subject::Visibility));
    let latencies = known()
        .filter(|figure| figure.subject() == Subject::Latency)
        .take(2);
    let pairs = Vec::from_iter(latencies.filter_map(|y| Some([staleness?, y])));
    let others = Vec::from_iter(
        figures
            .iter()
            .filter(|figure| pairs.iter().all(|[_, y]| y != figure)),
    );
    let scatters = pairs.iter().map(|pair| scatter(choices, *pair, options));
    let mut blocks =
        Vec::from_iter(scatters.chain(others.iter().map(|figure| rows(choices, figure, options))));
    // Letters let a text refer to the panels.
    for (block, letter) in blocks.iter_mut().zip(('a'..='z').cycle()) {
        let title = if block.has_rows() {
            &mut block.x.label
        } else {
            &mut block.panels[0].title
        };
        title.insert_str(0, &format!("({letter}) "));
    }

    let facts = &choices.figures.facts;
    let runs = runs(
        choices.figures,
        &Vec::from_iter(figures.iter().map(|figure| figure.name)),
    );
    let chart = Chart {
        subject: "The figures of each choice under each condition.".to_owned(),
        interval_basis: Some(format!("over {runs}")),
        remarks: doubts(choices, &pairs, &others),
        ..Chart::new(options.title.as_ref().unwrap_or(&facts.plan), blocks)
    };
    let has_gaps = chart
        .series()
        .any(|series| series.points.iter().any(Option::is_none));
    let chart = chart.remark_if(
        facts.seeds.len() == 1,
        &format!("Only {runs}, so there are no intervals."),
    );
    Some(chart.remark_if(
        has_gaps,
        "A missing marker means that there was nothing to measure.",
    ))
}

/// One figure against another, with a named point for each choice under the first condition.
fn scatter(
    choices: &ChoiceTable<'_>,
    [x, y]: [&FigureDefinition<'_>; 2],
    options: &PlotOptions,
) -> Block {
    let first = &choices.conditions[0];
    let pairs = data(choices, first, x).zip(data(choices, first, y));
    let points = pairs
        .zip(choices.names)
        .map(|((x, y), name)| Some(DataPoint::new(x?, y?).labelled(name.clone())));
    let series = vec![Series::new(
        Style::chosen(0, options.grey),
        Form::Points,
        points,
    )];
    let title = match first.label().as_str() {
        "" => y.about(),
        condition => format!("{} ({condition})", y.about()),
    };
    let x = axis(x, &coordinates(&series, |point| point.x));
    let y = axis(y, &coordinates(&series, |point| point.y));
    let mut block = Block::new(x, y, series);
    block.panels[0].title = title;
    block
}

/// One figure, with a row for each choice and a series for each condition.
fn rows(choices: &ChoiceTable<'_>, figure: &FigureDefinition<'_>, options: &PlotOptions) -> Block {
    let series = choices
        .conditions
        .iter()
        .enumerate()
        .map(|(index, condition)| {
            let rows = data(choices, condition, figure).enumerate();
            let points = rows.map(|(row, datum)| Some(DataPoint::new(datum?, row as f64)));
            Series::new(Style::chosen(index, options.grey), Form::Points, points)
                .named(&condition.label())
        });
    let series = Vec::from_iter(series);
    let x = axis(figure, &coordinates(&series, |point| point.x));
    Block::new(x, Axis::of_categories("", choices.names.to_vec()), series)
}

/// The value of a figure for each choice under one condition.
fn data(
    choices: &ChoiceTable<'_>,
    condition: &Condition<'_>,
    figure: &FigureDefinition<'_>,
) -> impl Iterator<Item = Option<Datum>> {
    (0..choices.names.len()).map(move |choice| {
        let estimate = choices.estimate(choice, condition, figure.name)?;
        let doubt = choices.doubt(choice, condition, figure.name);
        Some(Datum {
            bias: doubt.map(|doubt| doubt.bias),
            ..Datum::of(estimate, figure, &PlotOptions::default())?
        })
    })
}

fn axis(figure: &FigureDefinition<'_>, data: &[Datum]) -> Axis {
    Axis::of_figure(figure, Scale::of_figure(data, figure.unit, None))
}

/// Explains the signs of the values in doubt.
fn doubts(
    choices: &ChoiceTable<'_>,
    pairs: &[[&FigureDefinition<'_>; 2]],
    others: &[&FigureDefinition<'_>],
) -> Vec<String> {
    // The scatter plots show only the first condition.
    let scattered = pairs.iter().map(|[_, y]| (*y, &choices.conditions[..1]));
    let in_rows = others
        .iter()
        .map(|figure| (*figure, &choices.conditions[..]));
    let mut marked = Vec::new();
    for (figure, conditions) in scattered.chain(in_rows) {
        for condition in conditions {
            let doubts = (0..choices.names.len())
                .filter_map(|choice| choices.doubt(choice, condition, figure.name));
            marked.extend(doubts.map(|doubt| (figure, doubt)));
        }
    }
    legend(marked)
}

/// The width of the plot, in logical pixels.
pub(super) const WIDTH: u32 = 900;
const MAX_CONDITIONS: usize = 8;
const MAX_ROWS: usize = 24;
