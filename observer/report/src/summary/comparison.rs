//! The outline of a comparison: in what the results differ, and how their figures have changed.

use crate::causes::Harm;
use crate::document::{Block, Tone};
use crate::findings::DEV_BUILD_WARNING;
use crate::latency::failures_beside;
use crate::outline::findings::{CellRuns, ShownValues, of_damage};
use crate::outline::{KeptRows, NextStep, Outline, Verbosity};
use crate::setup::Setup;
use crate::table::{Cell, Row, Table};
use crate::uncertainty::{Change, INTERVAL, value_of_runs};
use std::collections::BTreeMap;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::sweep::shown::ShownFigures;
use tidemark_metrics::sweep::words::denominator;
use tidemark_metrics::sweep::{Difference, RunsByCell};
use tidemark_stats::words::{counted, none};
use tidemark_verdict::Verdict;

/// Everything that the summary of a comparison shows.
#[derive(Clone, Copy)]
pub struct ComparisonOverview<'a> {
    /// The names of the plans.
    pub title: &'a str,
    /// The results. Each is compared with the first.
    pub results: &'a [ComparedResult],
    /// The plan keys that differ, with each result's value.
    pub differences: &'a BTreeMap<String, Vec<Option<String>>>,
    /// The number of further differing plan keys that are not in `differences`, because they are options of a strategy that only some of
    /// the plans use.
    pub strategy_options: usize,
    /// True if all runs have exactly the same figures.
    pub is_identical: bool,
    /// The cells that all results have. A single run counts as one cell.
    pub cells: &'a [ComparedCell<'a>],
    /// The unplanned events in the results' runs, and whether each limit on a figure's change (`--fail-on`) was kept.
    pub verdict: &'a Verdict,
}

/// One of the compared results.
#[derive(Clone, Debug, Default)]
pub struct ComparedResult {
    /// The short name of this result in the tables.
    pub label: String,
    /// The back-end and the seeds of this result, in words.
    pub runs: String,
    /// The folder that holds this result's files.
    pub folder: String,
    /// The set-up of the first cell that all results have.
    pub setup: Setup,
    /// True if this result's times were measured on a real clock by a development build of Tidemark.
    pub has_dev_build_times: bool,
}

/// One cell that all results have.
pub struct ComparedCell<'a> {
    /// The cell's name. Empty if the results have only one.
    pub name: &'a str,
    /// The cell's figures in the form of a sweep, in which each result takes the place of a cell.
    pub figures: ShownFigures<'a>,
    /// The cell's runs in each result.
    pub samples: &'a RunsByCell,
}

/// One row of the table: a figure of one cell in one result, beside that of the first result.
#[derive(Clone, Copy)]
struct ComparedFigure<'a> {
    figure: FigureDefinition<'a>,
    cell: &'a ComparedCell<'a>,
    result: usize,
}

impl<'a> ComparisonOverview<'a> {
    /// The summary of the comparison.
    #[must_use]
    pub fn outline(self, verbosity: Verbosity) -> Outline<'a> {
        let first = &self.results[0];
        let mut outline = Outline::of_verdict(self.verdict);
        outline.question = format!("{} · compared with “{}”", self.title, first.label);
        let mut runs = Vec::from_iter(self.results.iter().map(|result| result.runs.as_str()));
        runs.dedup();
        outline.runs = runs.join(" → ");
        let setups = Vec::from_iter(self.results.iter().map(|result| &result.setup));
        outline.setup = Setup::shared(&setups).brief(&self.changed_keys());

        let shown = self.shown_figures();
        let all = self.rows(&shown);
        let ranks = all.iter().map(|row| {
            let of_figure = |figure| row.badness().filter(|_| row.figure == figure);
            shown.iter().copied().map(of_figure).collect()
        });
        let kept = KeptRows::of(&Vec::from_iter(ranks), verbosity.most_rows(MAX_ROWS));
        outline.legend.extend(kept.remark());
        let rows = kept.among(all);
        self.add_table(&mut outline, &rows, &shown);
        self.add_findings(&mut outline, &rows, &shown);

        for result in self.results {
            let warning = result.has_dev_build_times.then_some(DEV_BUILD_WARNING);
            outline
                .cautions
                .extend(warning.map(|warning| format!("“{}”: {warning}", result.label)));
            let label = if result.folder.ends_with(&result.label) {
                String::new()
            } else {
                format!("  ({})", result.label)
            };
            outline
                .next_steps
                .push(NextStep::new("result", format!("{}{label}", result.folder)));
            if verbosity == Verbosity::Whole {
                outline.appendix.say(Tone::Answer, [&result.label]);
                outline.appendix.add(Block::Setup(result.setup.rows()));
            }
        }
        if verbosity == Verbosity::Whole {
            outline.appendix.add(Block::Claims(self.verdict));
        }
        outline
    }

    /// The figures that the plan or the user has named, or else the usual ones.
    fn shown_figures(self) -> Vec<FigureDefinition<'a>> {
        let mut shown = Vec::new();
        for cell in self.cells {
            for figure in cell
                .figures
                .facts
                .asked()
                .into_iter()
                .chain(cell.figures.leading())
            {
                if !shown.contains(&figure) {
                    shown.push(figure);
                }
            }
        }
        shown
    }

    fn rows(self, shown: &[FigureDefinition<'a>]) -> Vec<ComparedFigure<'a>> {
        let mut rows = Vec::new();
        for figure in shown.iter().copied() {
            for cell in self.cells {
                rows.extend((1..self.results.len()).map(|result| ComparedFigure {
                    figure,
                    cell,
                    result,
                }));
            }
        }
        rows
    }

    /// Adds a table with these `rows`. If there are several cells or more than two results, each figure has a group of rows.
    fn add_table(
        self,
        outline: &mut Outline<'_>,
        rows: &[ComparedFigure<'a>],
        shown: &[FigureDefinition<'_>],
    ) {
        let second = match self.results {
            [_, second] => &second.label,
            _ => "value",
        };
        let mut values = ShownValues::default();
        let mut table = Table::new(["", &self.results[0].label, second, "change", INTERVAL], []);
        for group in rows.chunk_by(|one, other| one.figure == other.figure) {
            let figure = group[0].figure.about();
            let mut row = |name: &str, row: &ComparedFigure<'a>| {
                Row::named(name, row.entries(shown, &mut values))
            };
            if self.name_of(&group[0]).is_empty() {
                table.rows.push(row(&figure, &group[0]));
            } else {
                table.add_group(
                    &figure,
                    group.iter().map(|one| row(&self.name_of(one), one)),
                );
            }
        }
        let mut cells = table.rows.iter().flat_map(|row| &row.cells);
        if cells.any(|cell| !cell.mark.is_empty()) {
            outline
                .legend
                .push("▲ ▼: a significant rise or fall".to_owned());
        }
        outline.legend.extend(values.legend());
        outline.tables.push(table);
    }

    fn add_findings(
        self,
        outline: &mut Outline<'_>,
        rows: &[ComparedFigure<'a>],
        shown: &[FigureDefinition<'_>],
    ) {
        let mut labels = Vec::new();
        for cell in self.cells {
            for (result, ComparedResult { label, .. }) in self.results.iter().enumerate() {
                let label = if cell.name.is_empty() {
                    label.clone()
                } else {
                    format!("{label} · {}", cell.name)
                };
                labels.push((label, cell, result));
            }
        }
        let runs = Vec::from_iter(labels.iter().map(|(label, cell, result)| CellRuns {
            label,
            runs: &cell.samples[*result],
            doubts: cell.figures.doubts_of(*result),
        }));
        if self.is_identical {
            outline
                .findings
                .push("All figures are exactly the same.".to_owned());
        }

        // Explain the worse side of each harm's largest significant change.
        for harm in [Harm::StaleReads, Harm::Failures] {
            let related = rows
                .iter()
                .filter(|row| Harm::behind(&row.figure) == Some(harm));
            let changed = related.filter_map(|row| {
                Some((row, row.difference().filter(|found| found.is_detected())?))
            });
            let Some((row, _)) =
                changed.max_by(|(_, one), (_, other)| one.factor().total_cmp(&other.factor()))
            else {
                continue;
            };
            let worse = if row.badness() > Some(0.0) {
                row.result
            } else {
                0
            };
            let place = labels
                .iter()
                .position(|(_, cell, result)| cell.name == row.cell.name && *result == worse);
            outline
                .findings
                .extend(place.and_then(|place| runs[place].causes(harm, shown)));
        }
        outline.findings.extend(of_damage(&runs));

        let has_single_runs =
            |row: &ComparedFigure<'_>| row.cell.figures.runs.iter().any(|runs| *runs <= 1);
        let is_untested = |row: &ComparedFigure<'_>| {
            row.difference()
                .is_some_and(|found| Change::of(found).interval().is_none())
        };
        if !self.is_identical
            && rows
                .iter()
                .any(|row| has_single_runs(row) && is_untested(row))
        {
            outline.cautions.push(ONE_SEED.to_owned());
        }
    }

    /// What tells a row from the others of its figure: its cell, and its result if there are more than two.
    fn name_of(self, row: &ComparedFigure<'_>) -> String {
        let result = (self.results.len() > 2).then_some(self.results[row.result].label.as_str());
        let names = [row.cell.name].into_iter().chain(result);
        Vec::from_iter(names.filter(|name| !name.is_empty())).join(" · ")
    }

    /// A line for each key in which the plans differ, with its value in every plan.
    fn changed_keys(self) -> Vec<String> {
        let line = |(key, values): (&String, &Vec<Option<String>>)| {
            let values = values
                .iter()
                .map(|value| value.as_deref().unwrap_or("not set"));
            format!("{key}: {}", Vec::from_iter(values).join(" → "))
        };
        let mut lines = Vec::from_iter(self.differences.iter().map(line));
        if self.strategy_options > 0 {
            let options = counted(self.strategy_options as u64, "options");
            lines.push(format!(
                "and {options} that only one `kind` has; --json lists them"
            ));
        }
        if lines.is_empty() {
            return vec!["the plans are the same".to_owned()];
        }
        vec![format!("changed: {}", lines.join("; "))]
    }
}

impl<'a> ComparedFigure<'a> {
    /// How the figure differs from that of the first result. `None` if either has no value, or a doubt could reverse it.
    fn difference(self) -> Option<&'a Difference> {
        self.cell
            .figures
            .difference(self.result, 0, self.figure.name)
    }

    /// How much worse the figure has become, as a factor above 1. It is negative for an improvement.
    fn badness(self) -> Option<f64> {
        let found = self.difference()?;
        Some(self.figure.badness(found.difference.value?).signum() * found.factor())
    }

    /// The two values, the change with its mark, and the interval of that change.
    fn entries(self, shown: &[FigureDefinition<'_>], values: &mut ShownValues<'a>) -> [Cell; 4] {
        let figures = &self.cell.figures;
        let name = self.figure.name;
        let [before, after] = [0, self.result].map(|result| {
            let found = figures.figure(result, name);
            let text = found.map_or_else(none, |found| value_of_runs(found) + &denominator(found));
            Cell {
                remark: failures_beside(figures, result, &self.figure, shown),
                ..Cell::from(values.show(self.figure, figures.doubt(result, name), text))
            }
        });
        let Some(found) = self.difference() else {
            let value_in = |result| figures.figure(result, name)?.value;
            let reason = match value_in(0).and(value_in(self.result)) {
                Some(_) => "a value is in doubt",
                None => "a result has no value",
            };
            return [before, after, none().into(), reason.to_owned().into()];
        };
        let change = Change::of(found);
        let size = Cell {
            mark: if found.is_detected() {
                found.arrow()
            } else {
                ""
            },
            ..Cell::from(change.size())
        };
        let interval = change.interval().unwrap_or_else(|| "not tested".to_owned());
        [before, after, size, interval.into()]
    }
}

const MAX_ROWS: usize = 12;
const ONE_SEED: &str = "With one seed, a change that is not tested may be chance. To test it, run each plan with --seeds 10.";
