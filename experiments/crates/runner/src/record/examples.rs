//! One run of each cell of a sweep, with a typical stale read of that cell.

use super::replay::Replay;
use super::{RunFolder, SweepFolder};
use crate::name::shortened;
use serde::Deserialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::DetailLevel;
use tidemark_harness::run_dir::HistoryRetention;
use tidemark_metrics::measured::Causes;
use tidemark_metrics::sweep::{RunSummary, RunsByCell, SweepFacts};
use tidemark_plan_language::backends::SIM;
use tidemark_report::explain::{StaleReadTrace, completed_traces};
use tidemark_report::sweep::{ExampleRun, typical_stale_read};

impl SweepFolder {
    /// Chooses the run of `cell` that has a typical stale read, or else the first of its `runs`. `None` if it has no runs.
    pub(super) fn example(
        &self,
        sweep: &SweepFacts,
        cell: &str,
        runs: &BTreeMap<u64, RunSummary>,
    ) -> anyhow::Result<Option<ExampleRun>> {
        let typical = typical_stale_read(&sweep.asked_with_goals(), runs);
        let first = runs.keys().next().map(|seed| (*seed, None));
        let Some((seed, read)) = typical.or(first) else {
            return Ok(None);
        };
        let (_, run) = RunFolder::open(&self.run(cell, seed))?;
        // Only a simulated run can be repeated exactly. Any other must run again to get a history.
        let can_explain = run.backend == SIM.0 || run.history == HistoryRetention::Kept;
        let why = typical.filter(|_| can_explain).map(|_| match read {
            Some(read) => shortened(&run.manifest.why(read)),
            None => run.manifest.command_on_folder("why"),
        });
        Ok(Some(ExampleRun {
            seed,
            replay: run.manifest.replay,
            has_stale_reads: typical.is_some(),
            why,
            read,
            trace: None,
        }))
    }

    /// Traces the typical stale read of each cell. Of many cells, only those with the most stale reads get a trace.
    pub(super) fn add_traces(
        &self,
        sweep: &SweepFacts,
        samples: &RunsByCell,
        examples: &mut [Option<ExampleRun>],
    ) {
        let cells = sweep.cells.iter().zip(samples).zip(examples);
        let mut cells = Vec::from_iter(cells);
        cells.sort_by_cached_key(|((_, runs), _)| {
            Reverse(runs.values().map(|run| run.causes.reads).sum::<u64>())
        });
        for ((cell, runs), example) in cells.into_iter().take(MAX_TRACES) {
            let Some(example) = example.as_mut().filter(|example| example.why.is_some()) else {
                continue;
            };
            let mut causes = runs[&example.seed].causes.clone();
            (causes.rows).retain(|row| row.witnesses.first() == example.read.as_ref());
            let folder = RunFolder::at(self.run(&cell.slug, example.seed));
            // If the run cannot be repeated here, the report has no diagram, and the command `why` tells the reason.
            example.trace = folder.trace(&causes).unwrap_or_default();
        }
    }
}

impl RunFolder {
    /// Traces the first stale read of these `causes`. A simulated run is simulated again, up to that read.
    fn trace(&self, causes: &Causes) -> anyhow::Result<Option<StaleReadTrace>> {
        if causes.is_likely {
            return Ok(None);
        }
        let (_, run) = Self::open(self.path())?;
        let is_simulated = run.backend == SIM.0;
        let events = || {
            if !is_simulated {
                return self.events(&run);
            }
            let mut plan = run.plan.clone();
            plan.check_consent()?;
            plan.find_trace(self.path())?;
            plan.events = DetailLevel::All;
            Replay::trusted(&plan).events()
        };
        let Some(trace) = completed_traces(causes, Vec::new(), events)?.pop() else {
            return Ok(None);
        };
        Ok((!is_simulated || self.has_recorded(&trace)?).then_some(trace))
    }

    /// True if the run recorded this stale read at the same times, to the nanosecond. A changed program would have simulated other times.
    fn has_recorded(&self, trace: &StaleReadTrace) -> anyhow::Result<bool> {
        #[derive(Deserialize)]
        struct StaleRead {
            operation: String,
            invoked_ns: u64,
            t_staleness_ns: u64,
            k_staleness: u64,
        }

        let read = trace.read.id.to_string();
        let age = trace.read.invoked.saturating_sub(trace.write.returned);
        for row in csv::Reader::from_path(self.path().join("stale.csv"))?.deserialize() {
            let row: StaleRead = row?;
            if row.operation == read {
                // The staleness is the age of the oldest missed write, and the trace has the newest.
                let staleness = Duration::from_nanos(row.t_staleness_ns);
                let has_same_age = staleness == age || row.k_staleness > 1 && staleness > age;
                return Ok(
                    has_same_age && Duration::from_nanos(row.invoked_ns) == trace.read.invoked
                );
            }
        }
        Ok(false)
    }
}

/// How many cells get a trace. Each costs a part of a run.
const MAX_TRACES: usize = 32;
