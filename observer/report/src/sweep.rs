//! What the summary and the report of a sweep say.

mod answer;
pub(crate) mod chapters;
mod choices;
mod legend;
mod matrix;
mod outline;
mod prediction;
mod reasons;
mod setup;
mod values;

pub use crate::causes::typical_stale_read;

use crate::explain::StaleReadTrace;
use crate::outline::NextStep;
use crate::outline::findings::CellRuns;
use crate::setup::Setup;
use std::collections::BTreeMap;
use tidemark_core::id::OperationId;
use tidemark_history::manifest::Manifest;
use tidemark_metrics::oracle::Oracle;
use tidemark_metrics::sweep::doubt::{Doubt, Doubts};
use tidemark_metrics::sweep::{RunSummary, RunsByCell, SweepFigures};
use tidemark_verdict::Verdict;

/// A sweep's question, its set-up and its answer.
#[derive(Clone, Copy)]
pub struct SweepOverview<'a> {
    /// What was measured.
    pub figures: &'a SweepFigures,
    /// The runs of each cell. Empty if they are not known.
    pub samples: &'a RunsByCell,
    /// What the plans and the runs' folders add to the figures.
    pub preface: &'a PlanSummary,
    /// Where the sweep's files are, and how to repeat it.
    pub manifest: &'a Manifest,
}

/// The parts of a sweep's report that come from its plans and not from its figures.
#[derive(Clone, Debug, Default)]
pub struct PlanSummary {
    /// A description of each cell's settings, such as its nodes and quorums, in the order of the cells. The description is empty for a cell
    /// without a measured run. The whole list is empty if no plans are known.
    pub setups: Vec<Setup>,
    /// Reasons to doubt the figures.
    pub warnings: Vec<String>,
    /// Sentences about what the figures depend on, or lack.
    pub notes: Vec<String>,
    /// Sentences on whether the cells reached the precision that the plan asks for. `None` if it asks for none, so that all cells have the
    /// same seeds.
    pub precision: Option<Vec<String>>,
    /// Whether the sweep met its goals and checks, and which unplanned events occurred in its runs.
    pub verdict: Verdict,
    /// For each cell, the figures that may be much worse than measured. Empty if the runs are not known.
    pub doubts: Vec<Doubts>,
    /// For each cell, one of its runs. `None` for a cell without runs.
    pub examples: Vec<Option<ExampleRun>>,
}

/// One run of a cell. If the cell had stale reads, this run had one with their main cause.
#[derive(Clone, Debug)]
pub struct ExampleRun {
    pub seed: u64,
    /// The command that repeats the run.
    pub replay: String,
    pub has_stale_reads: bool,
    /// The command that explains the stale read. `None` if there is none, or if the run's events are gone.
    pub why: Option<String>,
    /// The stale read, if the run looked for causes.
    pub read: Option<OperationId>,
    /// The messages of that read, if they have been traced.
    pub trace: Option<StaleReadTrace>,
}

impl ExampleRun {
    /// The command that leads to the stale read. `None` if there is no such read.
    fn next_step(&self) -> Option<NextStep> {
        self.has_stale_reads.then(|| match &self.why {
            Some(why) => NextStep::new("explain", why),
            None => NextStep::new("replay", &self.replay),
        })
    }
}

impl<'a> SweepOverview<'a> {
    /// The doubt about the value that an oracle is compared with.
    fn doubt_of(self, oracle: &Oracle) -> Option<&'a Doubt> {
        let mut cells = self.figures.facts.cells.iter();
        let is_meant = |label: &String| oracle.cell.as_ref().is_none_or(|meant| meant == label);
        let cell = cells.position(|cell| is_meant(&cell.label))?;
        self.cell(cell).doubts.get(&oracle.metric)
    }

    /// The runs of the cell with this index.
    fn cell(self, cell: usize) -> CellRuns<'a> {
        static NO_RUNS: BTreeMap<u64, RunSummary> = BTreeMap::new();
        static NO_DOUBTS: Doubts = Doubts::new();
        let cells = &self.figures.facts.cells;
        CellRuns {
            label: if cells.len() > 1 {
                &cells[cell].label
            } else {
                ""
            },
            runs: self.samples.get(cell).unwrap_or(&NO_RUNS),
            doubts: self.preface.doubts.get(cell).unwrap_or(&NO_DOUBTS),
        }
    }
}
