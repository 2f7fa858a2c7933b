//! The table of a sweep's summary: its cells as a grid or as groups of rows, each compared with a cell that differs on one axis.
//!
//! A sweep over three or more axes soon has more cells than a screen has lines. Its table then has the cells of the first two axes, and a
//! sentence says what each case of the other axes changes.

use super::answer::{Answer, mark};
use super::reasons;
use crate::latency::failures_beside;
use crate::outline::findings::{ShownValues, badness};
use crate::outline::{KeptRows, Outline};
use crate::table::{Cell, Head, Row, Table};
use crate::terminal::TABLE_WIDTH;
use crate::uncertainty::interval;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::oracle::Verdict;
use tidemark_metrics::sweep::overlay::PREDICT;
use tidemark_metrics::sweep::words::{case_name, label};
use tidemark_metrics::sweep::{Difference, SweepFacts};
use tidemark_stats::words::none;

/// Adds the table of a sweep without choices to its `outline`, with its legend and its main causes.
pub(super) fn add_table(outline: &mut Outline<'_>, answer: Answer<'_>) {
    let facts = &answer.figures.facts;
    let mut values = ShownValues::default();
    let (table, compared_with) = if facts.cells.len() == 1 {
        (of_one_cell(answer, &mut values), "")
    } else if let Some(grid) = grid(answer, &mut values) {
        (
            grid,
            "the first column or, within that column, than the top row",
        )
    } else {
        values = ShownValues::default();
        let table = groups(outline, answer, &mut values);
        let is_grouped = table.rows.iter().any(|row| row.depth > 0);
        (
            table,
            if is_grouped {
                "its group's first row; first rows, than the top row"
            } else {
                "the top row"
            },
        )
    };
    let mut cells = table.rows.iter().flat_map(|row| &row.cells);
    if cells.any(|cell| !cell.mark.is_empty()) {
        outline.legend.push(format!(
            "▲ ▼: significantly higher or lower than {compared_with}"
        ));
    }
    outline.legend.extend(values.legend());
    outline.tables.push(table);
    outline.findings.splice(..0, answer.worst_causes());
}

/// A row for each figure, with its value and its interval.
fn of_one_cell<'a>(answer: Answer<'a>, values: &mut ShownValues<'a>) -> Table {
    let rows = answer.shown.iter().map(|figure| {
        let doubt = answer.figures.doubt(0, figure.name);
        // The interval of a latency leaves out the timeouts.
        let found = (answer.figures.figure(0, figure.name))
            .filter(|_| doubt.is_none_or(|doubt| doubt.with_timeouts.is_none()));
        let range = found.and_then(interval).unwrap_or_else(none);
        Row::named(
            &figure.about(),
            [entry(answer, 0, None, *figure, values), range.into()],
        )
    });
    Table::new(["", "value", "95% interval"], rows)
}

/// The grid of a sweep over two axes. `None` for other sweeps, and if it would not fit the terminal.
fn grid<'a>(answer: Answer<'a>, values: &mut ShownValues<'a>) -> Option<Table> {
    let facts = &answer.figures.facts;
    let [first, second] = &facts.axes[..] else {
        return None;
    };
    let down = usize::from(second.cases.len() > first.cases.len());
    let across = 1 - down;
    let [height, width] = [down, across].map(|axis| facts.axes[axis].cases.len());
    if facts.by_backend || height > answer.verbosity.most_rows(MAX_ROWS) {
        return None;
    }

    let mut table = Table::new([""], []);
    for figure in answer.shown {
        table.heads.extend((0..width).map(|column| Head {
            block: figure.about(),
            name: case_name(&facts.axes[across], column),
            is_text: false,
        }));
    }
    let mut rows = Vec::new();
    for row in 0..height {
        let cell_in = |column| {
            let mut cases = [row; 2];
            cases[across] = column;
            cell_with(facts, &cases)
        };
        let cells: Vec<usize> = (0..width).map(cell_in).collect::<Option<_>>()?;
        let mut entries = Vec::new();
        for figure in answer.shown {
            for (column, cell) in cells.iter().enumerate() {
                let axis = if column == 0 { down } else { across };
                entries.push(entry(answer, *cell, Some(axis), *figure, values));
            }
        }
        table
            .rows
            .push(Row::named(&case_name(&facts.axes[down], row), entries));
        rows.push(cells);
    }
    answer.add_causes(&mut table, &rows);
    (table.fitting_parts(TABLE_WIDTH).len() == 1).then_some(table)
}

/// A row for each cell. Cells that differ only on the table's last axis form a group. Adds to `outline` what the table leaves out.
fn groups<'a>(
    outline: &mut Outline<'_>,
    answer: Answer<'a>,
    values: &mut ShownValues<'a>,
) -> Table {
    let facts = &answer.figures.facts;
    let mut cells = Vec::from_iter(0..facts.cells.len());
    let mut axes = facts.axes.len();
    if axes > 2 && cells.len() > answer.verbosity.most_rows(MAX_ROWS) && !facts.by_backend {
        axes = 2;
        let worst = Vec::from_iter(
            answer
                .shown
                .iter()
                .filter_map(|figure| worst_beyond(answer, axes, figure)),
        );
        cells.retain(|cell| further_cases(facts, *cell, axes).is_empty() || worst.contains(cell));
        outline.findings.extend(contributions(answer, axes));
    }
    let ranks = Vec::from_iter(cells.iter().map(|cell| ranks_of(answer, *cell)));
    let kept = KeptRows::of(
        &ranks,
        answer.verbosity.most_rows(MAX_ROWS + answer.shown.len()),
    );
    outline.legend.extend(kept.remark());
    let cells = kept.among(cells);

    let last = axes.saturating_sub(1);
    let names = |cell: usize, axes: std::ops::Range<usize>| {
        let names = axes.map(|axis| case_name(&facts.axes[axis], facts.cells[cell].cases[axis]));
        Vec::from_iter(names).join(" · ")
    };
    let heads = answer.shown.iter().map(FigureDefinition::about);
    let mut table = Table::new([String::new()].into_iter().chain(heads), []);
    for group in cells.chunk_by(|one, other| names(*one, 0..last) == names(*other, 0..last)) {
        let mut rows = Vec::new();
        for (place, cell) in group.iter().enumerate() {
            let own = names(*cell, last..axes);
            let name = match further_cases(facts, *cell, axes).as_str() {
                "" => own,
                further if place > 0 && names(group[place - 1], last..axes) == own => {
                    format!("  with {further}")
                }
                further => format!("{own}, with {further}"),
            };
            let axis = facts.cells[*cell].cases.iter().rposition(|case| *case > 0);
            let entries =
                (answer.shown.iter()).map(|figure| entry(answer, *cell, axis, *figure, values));
            rows.push(Row::named(&name, entries));
        }
        table.add_group(&names(group[0], 0..last), rows);
    }
    answer.add_causes(
        &mut table,
        &Vec::from_iter(cells.iter().map(|cell| vec![*cell])),
    );
    table
}

/// One value of the table, with the mark of its goals before it. It is compared with the cell that has the first case of `axis`.
fn entry<'a>(
    answer: Answer<'a>,
    cell: usize,
    axis: Option<usize>,
    figure: FigureDefinition<'a>,
    values: &mut ShownValues<'a>,
) -> Cell {
    let figures = answer.figures;
    let goals = figures
        .goals_of(cell)
        .filter(|goal| goal.oracle.metric == figure.name);
    // Ratios of times near 0 say nothing, so a prediction is judged by its errors and not by significance.
    let is_significant = |found: &&Difference| {
        found.is_detected() && found.case != PREDICT && found.against != PREDICT
    };
    let change = axis.and_then(|axis| figures.difference(cell, axis, figure.name));
    Cell {
        mark: change.filter(is_significant).map_or("", Difference::arrow),
        remark: failures_beside(figures, cell, &figure, answer.shown),
        quiet_link: Some(reasons::link(cell)),
        ..Cell::from(
            mark(goals.map(|goal| goal.verdict)).to_owned() + &answer.text(cell, figure, values),
        )
    }
}

/// How bad a cell is in each figure, and whether it misses a goal.
fn ranks_of(answer: Answer<'_>, cell: usize) -> Vec<Option<f64>> {
    let figures = answer.figures;
    let of_figure = |figure: &FigureDefinition<'_>| {
        let value = figures.figure(cell, figure.name)?.value?;
        Some(badness(figure, figures.doubt(cell, figure.name), value))
    };
    let open_goals = figures
        .goals_of(cell)
        .filter(|goal| goal.verdict != Verdict::Holds);
    let mut ranks = Vec::from_iter(answer.shown.iter().map(of_figure));
    ranks.extend(
        answer
            .figures
            .facts
            .oracles
            .iter()
            .any(|oracle| oracle.goal)
            .then_some(Some(open_goals.count() as f64)),
    );
    ranks
}

/// The worst cell for a figure, if a case beyond the first `axes` makes it so: by a significant difference, or in a goal.
fn worst_beyond(answer: Answer<'_>, axes: usize, figure: &FigureDefinition<'_>) -> Option<usize> {
    let figures = answer.figures;
    let cell = figures.worst_cell(figure)?;
    let differs = |axis| {
        figures
            .difference(cell, axis, figure.name)
            .is_some_and(|found| found.is_detected() || found.difference.low.is_none())
    };
    let misses_goal = figures
        .goals_of(cell)
        .any(|goal| goal.verdict != Verdict::Holds);
    (misses_goal || (axes..figures.facts.axes.len()).any(differs)).then_some(cell)
}

/// For each case beyond the first `axes`, a sentence on where it changes the first figure most.
fn contributions(answer: Answer<'_>, axes: usize) -> Vec<String> {
    let figures = answer.figures;
    let facts = &figures.facts;
    let Some(figure) = answer.shown.first() else {
        return Vec::new();
    };
    let mut sentences = Vec::new();
    for axis in axes..facts.axes.len() {
        for case in 1..facts.axes[axis].cases.len() {
            let cells =
                (0..facts.cells.len()).filter(|cell| facts.cells[*cell].cases[axis] == case);
            let changes =
                cells.filter_map(|cell| Some((cell, figures.difference(cell, axis, figure.name)?)));
            // A single seed gives no interval, and then the summary warns of chance.
            let real =
                changes.filter(|(_, found)| found.is_detected() || found.difference.low.is_none());
            let largest =
                real.max_by(|(_, one), (_, other)| one.factor().total_cmp(&other.factor()));
            let effect = largest.and_then(|(cell, found)| {
                let mut cases = facts.cells[cell].cases.clone();
                cases[axis] = 0;
                let [before, after] = [cell_with(facts, &cases)?, cell]
                    .map(|cell| answer.text(cell, *figure, &mut ShownValues::default()));
                Some(format!(
                    "changes {} most in “{}”: from {before} to {after}",
                    label(figure),
                    found.among.as_ref()?
                ))
            });
            let effect = effect
                .unwrap_or_else(|| format!("makes no significant difference to {}", label(figure)));
            sentences.push(format!(
                "“{}” {effect}.",
                case_name(&facts.axes[axis], case)
            ));
        }
    }
    sentences
}

/// The names of a cell's cases beyond the first `axes`, except those that are the first of their axis.
fn further_cases(facts: &SweepFacts, cell: usize, axes: usize) -> String {
    let cases = facts.axes.iter().zip(&facts.cells[cell].cases).skip(axes);
    let changed = cases.filter(|(_, case)| **case > 0);
    Vec::from_iter(changed.map(|(axis, case)| case_name(axis, *case))).join(" · ")
}

fn cell_with(facts: &SweepFacts, cases: &[usize]) -> Option<usize> {
    facts.cells.iter().position(|cell| cell.cases == cases)
}

const MAX_ROWS: usize = 16;
