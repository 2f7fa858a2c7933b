//! The values, marks and causes that the tables of a sweep's summary share.

use super::SweepOverview;
use crate::causes::Harm;
use crate::outline::Verbosity;
use crate::outline::findings::ShownValues;
use crate::table::Table;
use crate::terminal::TABLE_WIDTH;
use crate::uncertainty::value_of_runs;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::oracle::Verdict;
use tidemark_metrics::sweep::shown::ShownFigures;
use tidemark_metrics::sweep::words::{denominator, label};
use tidemark_stats::words::none;

/// What the tables of a sweep's summary are made from.
#[derive(Clone, Copy)]
pub(super) struct Answer<'a> {
    pub(super) sweep: SweepOverview<'a>,
    pub(super) figures: &'a ShownFigures<'a>,
    /// The figures that were asked for, or else a few main ones.
    pub(super) shown: &'a [FigureDefinition<'a>],
    pub(super) verbosity: Verbosity,
}

impl<'a> Answer<'a> {
    /// The text of a figure in a cell, as a goal on it would be judged.
    pub(super) fn text(
        self,
        cell: usize,
        figure: FigureDefinition<'a>,
        values: &mut ShownValues<'a>,
    ) -> String {
        let found = self.figures.figure(cell, figure.name);
        let text = found.map_or_else(none, |found| value_of_runs(found) + &denominator(found));
        values.show(figure, self.figures.doubt(cell, figure.name), text)
    }

    /// Adds a column with the main causes of stale reads, and one with those of failures. `rows` has the cells of each row.
    pub(super) fn add_causes(self, table: &mut Table, rows: &[Vec<usize>]) {
        let parts = |table: &Table| table.fitting_parts(TABLE_WIDTH).len();
        let [first_only, all] =
            [1, usize::MAX].map(|most| self.with_causes(table.clone(), rows, most));
        // A second cause is not worth a second table.
        *table = if parts(&all) > parts(&first_only) {
            first_only
        } else {
            all
        };
    }

    /// Returns the table with the columns of [`Self::add_causes`], in which each cell has at most `most` causes.
    fn with_causes(self, mut table: Table, rows: &[Vec<usize>], most: usize) -> Table {
        for (harm, head) in [
            (Harm::StaleReads, "why reads were stale"),
            (Harm::Failures, "why operations failed"),
        ] {
            let of_row = |cells: &Vec<usize>| {
                let mut briefs = Vec::new();
                let cells = cells.iter().map(|cell| self.sweep.cell(*cell));
                for cell in cells.filter(|cell| cell.needs_causes(harm, self.shown)) {
                    let causes = harm.causes(harm.scope_among(self.shown), cell.runs);
                    let new = Vec::from_iter(
                        causes
                            .briefs()
                            .take(most)
                            .filter(|brief| !briefs.contains(brief)),
                    );
                    briefs.extend(new);
                }
                briefs.join(", ")
            };
            table.add_column(head, rows.iter().map(of_row).collect());
        }
        table
    }

    /// Sentences on the causes in the cell with most stale reads, and in the one with most failures.
    pub(super) fn worst_causes(self) -> impl Iterator<Item = String> {
        let sentence = move |harm| {
            self.sweep
                .cell(self.worst_for(harm)?)
                .causes(harm, self.shown)
        };
        [Harm::StaleReads, Harm::Failures]
            .into_iter()
            .filter_map(sentence)
    }

    /// The cell that suffered most from a harm; `None` if the harm has no bearing on what is shown.
    pub(super) fn worst_for(self, harm: Harm) -> Option<usize> {
        let figure = if harm == Harm::Failures {
            "availability"
        } else {
            "stale"
        };
        let explained =
            (self.shown.iter().copied()).find(|shown| Harm::behind(shown) == Some(harm));
        let cell = self
            .figures
            .worst_cell(&explained.or(FigureDefinition::named(figure))?)?;
        let runs = self.sweep.cell(cell);
        runs.needs_causes(harm, self.shown).then_some(cell)
    }

    /// A sentence for each figure that no run has. The verdict explains the figure of a goal.
    pub(super) fn gaps(self) -> Vec<String> {
        let has_goal = |name| {
            let mut oracles = self.figures.facts.oracles.iter();
            oracles.any(|oracle| oracle.goal && oracle.metric == name)
        };
        let missing = (self.shown.iter())
            .filter(|figure| !self.figures.has(figure.name) && !has_goal(figure.name));
        Vec::from_iter(missing.map(|figure| format!("No run has a value for {}.", label(figure))))
    }
}

/// The mark of the worst of these verdicts, with a space after it. Empty without any.
pub(super) fn mark(verdicts: impl Iterator<Item = Verdict>) -> &'static str {
    match verdicts.max_by_key(tidemark_stats::inequality::severity) {
        Some(Verdict::Holds) => "✓ ",
        Some(Verdict::Fails) => "✗ ",
        Some(Verdict::Unknown) => "? ",
        None => "",
    }
}
