//! Whether a sweep has all its runs, what those that it has have tested, and which sweep a command resumes.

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
    /// Marks the sweep as unfinished. Nobody else can resume it until the result is dropped.
    pub fn start(&self) -> anyhow::Result<File> {
        let path = self.path().display();
        let mark = File::create(self.path().join(UNFINISHED)).with_context(|| path.to_string())?;
        anyhow::ensure!(
            !matches!(mark.try_lock(), Err(TryLockError::WouldBlock)),
            "the sweep in {path} is still running"
        );
        Ok(mark)
    }

    /// Notes that all its runs are complete.
    pub fn finish(&self) -> anyhow::Result<()> {
        Ok(fs::remove_file(self.path().join(UNFINISHED))?)
    }

    /// The newest unfinished sweep below `out` that the same program began with the same plan.
    pub fn unfinished(out: &Path, like: &SweepManifest) -> Option<(Self, SweepManifest)> {
        let identity = |it: &SweepManifest| {
            let (facts, origin) = (&it.sweep, &it.manifest);
            let sweep = (
                &facts.plan,
                &facts.cells,
                &facts.oracles,
                facts.seeds.first(),
                it.history,
            );
            serde_json::json!([sweep, origin.plan_toml, origin.version, origin.commit])
        };
        let marked = results(out)
            .ok()?
            .into_iter()
            .filter(|it| it.join(UNFINISHED).exists());
        marked
            .filter_map(|it| Self::open(&it))
            .find(|it| identity(&it.1) == identity(like))
    }

    /// A run that need not be repeated: it is whole, and its plan has not changed.
    pub fn reusable(&self, cell: &Cell, seed: u64) -> Option<RunSummary> {
        let (folder, run) = RunFolder::open(&self.run(&cell.slug, seed)).ok()?;
        let is_same = run.manifest.plan_toml == to_toml(&cell.seeded(seed)).ok()?;
        folder.sample(&run).ok().filter(|_| is_same)
    }

    /// A verdict without claims for each cell. The chances are read only if there will be claims.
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
            let is_cut_short = if is_adaptive {
                self.path().join(UNFINISHED).exists()
            } else {
                runs.len() < sweep.seeds.len()
            };
            runs.extend(is_cut_short.then(|| Verdict::new([Incident::CutShort])));
            Ok(of_cell(&runs))
        });
        cells.collect()
    }
}

const UNFINISHED: &str = "unfinished";
