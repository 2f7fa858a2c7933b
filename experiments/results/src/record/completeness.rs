//! Whether a sweep has all its runs, what its complete runs have tested, and which sweep a command resumes.

use super::verdict::of_cell;
use super::{RunFolder, SweepFolder, SweepManifest, results};
use anyhow::Context as _;
use std::fs::{self, File, TryLockError};
use std::path::Path;
use tidemark_metrics::hlog;
use tidemark_plan::{Cell, precision, to_toml};
use tidemark_sweep::RunSummary;
use tidemark_verdict::{Incident, Verdict};

impl SweepFolder {
    /// Marks the sweep as unfinished, and locks the mark. No other process can resume the sweep until the returned file is dropped.
    pub fn start(&self) -> anyhow::Result<File> {
        let path = self.path().display();
        let mark = File::create(self.path().join(UNFINISHED)).with_context(|| path.to_string())?;
        anyhow::ensure!(
            !matches!(mark.try_lock(), Err(TryLockError::WouldBlock)),
            "the sweep in {path} is still running"
        );
        Ok(mark)
    }

    /// Removes the mark of an unfinished sweep. Call it once all runs are complete.
    pub fn finish(&self) -> anyhow::Result<()> {
        Ok(fs::remove_file(self.path().join(UNFINISHED))?)
    }

    /// The newest unfinished sweep below `out` that the same program began with the same plan.
    pub fn unfinished(out: &Path, like: &SweepManifest) -> Option<(Self, SweepManifest)> {
        let identity = |record: &SweepManifest| {
            let facts = &record.sweep;
            let origin = &record.manifest;
            let sweep = (
                &facts.plan,
                &facts.cells,
                &facts.oracles,
                facts.seeds.first(),
                record.history,
            );
            serde_json::json!([sweep, origin.plan_toml, origin.version, origin.commit])
        };
        let marked = results(out)
            .ok()?
            .into_iter()
            .filter(|path| path.join(UNFINISHED).exists());
        marked
            .filter_map(|path| Self::open(&path))
            .find(|(_, record)| identity(record) == identity(like))
    }

    /// The summary of the run of `cell` with `seed`, if that run need not be repeated: it is complete, and its plan has not changed.
    pub fn reusable(&self, cell: &Cell, seed: u64) -> Option<RunSummary> {
        let (folder, run) = RunFolder::open(&self.run(&cell.slug, seed)).ok()?;
        let is_same = run.manifest.plan_toml == to_toml(&cell.seeded(seed)).ok()?;
        if !is_same {
            return None;
        }
        folder.sample(&run).ok()
    }

    /// For each cell, a verdict with the incidents of its runs and no claims yet. Only if `has_claims` is true does it also have the
    /// coverage of the runs: how many opportunities there were for a claim to break.
    pub(crate) fn blank_verdicts(
        &self,
        record: &SweepManifest,
        has_claims: bool,
    ) -> anyhow::Result<Vec<Verdict>> {
        let sweep = &record.sweep;
        let is_adaptive = precision::stored(&record.manifest.plan_toml, sweep).is_some();
        let cells = sweep.cells.iter().map(|cell| {
            let mut runs = Vec::new();
            let paths = sweep.seeds.iter().map(|seed| self.run(&cell.slug, *seed));
            for path in paths.filter(|path| path.join(hlog::FILE).exists()) {
                runs.push(if has_claims {
                    let (folder, run) = RunFolder::open(&path)?;
                    folder.blank_verdict(&run)?
                } else {
                    Verdict::new(RunFolder::at(path).incidents()?)
                });
            }
            // A sweep that adds seeds until it reaches a precision gives its cells different numbers of runs, so counting them says
            // nothing.
            let is_cut_short = if is_adaptive {
                self.path().join(UNFINISHED).exists()
            } else {
                runs.len() < sweep.seeds.len()
            };
            if is_cut_short {
                runs.push(Verdict::new([Incident::CutShort]));
            }
            Ok(of_cell(&runs))
        });
        cells.collect()
    }
}

const UNFINISHED: &str = "unfinished";
