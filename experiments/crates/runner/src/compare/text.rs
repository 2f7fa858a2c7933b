//! Gathers what the summary of a comparison shows.

use super::labels::without_strategy_options;
use super::{JudgedComparison, StoredResult, title};
use crate::record::{RunFolder, SweepFolder, setup_of_cell, setup_of_run};
use tidemark_metrics::oracle::RUNNING;
use tidemark_metrics::sweep::shown::ShownFigures;
use tidemark_metrics::sweep::words::{backend_in_words, seeds};
use tidemark_plan_language::backends::is_real;
use tidemark_report::setup::Setup;
use tidemark_report::style::ColourMode;
use tidemark_report::summary::{ComparedCell, ComparedResult, ComparisonOverview, Verbosity};

impl JudgedComparison {
    /// The summary for the terminal.
    #[must_use]
    pub fn text(&self, verbosity: Verbosity, style: ColourMode) -> String {
        let comparison = &self.comparison;
        let first_cell = self.cell_names.first().map_or("", String::as_str);
        let results = self.results.iter().zip(&comparison.labels);
        let results = results.map(|(stored, label)| ComparedResult {
            label: label.clone(),
            runs: format!(
                "{}, {}",
                backend_in_words(&stored.backend),
                seeds(&stored.seeds())
            ),
            folder: stored.folder.display().to_string(),
            setup: stored.setup(first_cell).unwrap_or_default(),
            has_dev_build_times: stored.has_dev_build_times(),
        });
        let differences = without_strategy_options(&comparison.plans);
        let cells = (0..self.cell_names.len()).map(|cell| ComparedCell {
            name: &self.cell_names[cell],
            figures: ShownFigures::new(&comparison.cells[cell], &self.doubts[cell]),
            samples: &self.samples[cell],
        });
        let overview = ComparisonOverview {
            title: &title(&self.results),
            results: &results.collect::<Vec<_>>(),
            differences: &differences,
            strategy_options: comparison.plans.len() - differences.len(),
            is_identical: comparison.is_identical,
            cells: &cells.collect::<Vec<_>>(),
            verdict: &self.verdict,
        };
        overview.outline(verbosity).text(style)
    }
}

impl StoredResult {
    /// The set-up of the cell with this name. `None` if no plan describes it.
    fn setup(&self, cell: &str) -> Option<Setup> {
        if let Some((sweep, record)) = SweepFolder::open(&self.folder) {
            let index = self.index_of(cell);
            let (_, runs) = &self.cells[index];
            let run = SweepFolder::run_path(&record.sweep.cells[index].slug, *runs.keys().next()?);
            let (_, run) = RunFolder::open(&sweep.path().join(run)).ok()?;
            return Some(setup_of_cell(&run.plan, [&run.plan]));
        }
        // The plan of `tidemark measure` describes its test requests, and not the store.
        if self.backend == RUNNING {
            return None;
        }
        let (run, record) = RunFolder::open(&self.folder).ok()?;
        let figures = run.figures().ok()?;
        if figures.run.by_hand {
            return Some(setup_of_run(&record, &figures));
        }
        // A comparison shows its figures without `time_scale`, as a sweep does.
        Some(setup_of_cell(&record.plan, [&record.plan]))
    }

    /// True if a development build measured times of this result on a real clock.
    fn has_dev_build_times(&self) -> bool {
        if let Some((sweep, record)) = SweepFolder::open(&self.folder) {
            return matches!(sweep.has_real_run_of_dev_build(&record.sweep), Ok(true));
        }
        let has_real_clock = is_real(&self.backend) || self.backend == RUNNING;
        has_real_clock && RunFolder::open(&self.folder).is_ok_and(|(_, run)| run.is_dev_build)
    }
}
