//! Whether a sweep has all its runs, what its complete runs have tested, and which sweep a command resumes.

use super::verdict::of_cell;
use super::{RunFolder, SweepFolder, SweepManifest, results};
use anyhow::Context as _;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use tidemark_metrics::sweep::RunSummary;
use tidemark_plan_language::figures::precision;
use tidemark_plan_language::source::files::without_names;
use tidemark_plan_language::{Cell, to_toml};
use tidemark_verdict::{Incident, Verdict};

impl SweepFolder {
    /// Creates the file that marks the sweep as unfinished, and locks it. No other process can resume the sweep until the returned file is
    /// dropped.
    pub fn start(&self) -> anyhow::Result<File> {
        let path = self.path().display();
        let unfinished = self.path().join(UNFINISHED);
        let mark_path = mark_in(self.path()).unwrap_or_else(|| unfinished.clone());
        let mark = File::create(&mark_path).with_context(|| path.to_string())?;
        anyhow::ensure!(
            !matches!(mark.try_lock(), Err(TryLockError::WouldBlock)),
            "the sweep in {path} is still running"
        );
        fs::rename(mark_path, unfinished).with_context(|| path.to_string())?;
        Ok(mark)
    }

    /// Records that all runs are complete. The sweep can still be resumed until its tables, plots and reports are written.
    pub fn finish(&self) -> anyhow::Result<()> {
        // Renaming keeps the lock, and needs no space on a full disk.
        let path = self.path();
        fs::rename(path.join(UNFINISHED), path.join(UNREPORTED))
            .with_context(|| path.display().to_string())
    }

    /// Records that the tables, plots and reports are written. A sweep that lacks runs stays unfinished.
    pub(super) fn mark_reported(&self) -> anyhow::Result<()> {
        RunFolder::at(self.path().to_owned()).remove_files([UNREPORTED])
    }

    /// True if the sweep lacks runs, or its report.
    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        mark_in(self.path()).is_some()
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
            serde_json::json!([
                sweep,
                without_names(&origin.plan_toml),
                origin.version,
                origin.commit
            ])
        };
        Self::all_unfinished(out).find(|(_, record)| identity(record) == identity(like))
    }

    /// Finds the newest unfinished sweep below `out` whose plan has the same name as that of `like`. Returns the name of a file that has
    /// changed since that sweep began, if there is one.
    #[must_use]
    pub fn changed_file(out: &Path, like: &SweepManifest) -> Option<String> {
        let (_, begun) =
            Self::all_unfinished(out).find(|(_, record)| record.sweep.plan == like.sweep.plan)?;
        let file = like.files.as_ref()?.differing_file(begun.files.as_ref()?)?;
        Some(file.to_owned())
    }

    /// The unfinished sweeps below `out`, the newest first.
    fn all_unfinished(out: &Path) -> impl Iterator<Item = (Self, SweepManifest)> {
        let paths = results(out).unwrap_or_default().into_iter();
        paths
            .filter(|path| mark_in(path).is_some())
            .filter_map(|path| Self::open(&path))
    }

    /// The summary of the run of `cell` with `seed`, if that run need not be repeated: it is complete, and its plan has not changed.
    pub fn reusable(&self, cell: &Cell, seed: u64) -> Option<RunSummary> {
        let (folder, run) = RunFolder::open(&self.run(&cell.slug, seed)).ok()?;
        let plan_toml = to_toml(&cell.seeded(seed).with_names()).ok()?;
        if without_names(&run.manifest.plan_toml) != without_names(&plan_toml)
            || folder.awaits_promises(&run)
        {
            return None;
        }
        folder.sample(&run).ok()
    }

    /// Creates a verdict for each cell, in which no goal is judged yet. The verdict lists the unplanned events (incidents) of the cell's
    /// runs. If `has_claims` is true, it also counts the events that could have broken a goal, such as reads that could have been stale.
    pub(crate) fn blank_verdicts(
        &self,
        record: &SweepManifest,
        has_claims: bool,
    ) -> anyhow::Result<Vec<Verdict>> {
        let sweep = &record.sweep;
        let is_adaptive = precision::stored(&record.manifest.plan_toml, sweep).is_some();
        let cells = sweep.cells.iter().map(|cell| {
            let mut runs = Vec::new();
            for (_, path) in self.complete_runs(sweep, &cell.slug) {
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

/// The file that marks the sweep in `folder` as one that can be resumed.
fn mark_in(folder: &Path) -> Option<PathBuf> {
    let marks = [UNFINISHED, UNREPORTED].map(|name| folder.join(name));
    marks.into_iter().find(|mark| mark.exists())
}

/// Marks a sweep that lacks runs.
const UNFINISHED: &str = "unfinished";
/// Marks a sweep that has all its runs, but may lack tables, plots or reports.
const UNREPORTED: &str = "unreported";
