//! A run's folder: `results/<plan>/<UTC time>-<seed>/`.

pub mod analysis;
mod cluster;
mod completeness;
mod deaths;
mod examples;
mod history_writer;
pub mod lean;
mod newest;
mod notes;
mod plots;
mod preface;
mod promises;
mod recordings;
pub mod replay;
mod report;
mod run_manifest;
mod sample;
mod setup;
mod shards;
mod showdown;
pub mod simulated;
mod stored;
pub mod sweep;
mod sweep_promises;
mod verdict;

pub use cluster::{ClusterLock, ClusterRecord};
pub use newest::choose_result;
pub use setup::{setup_of_cell, setup_of_run};
pub use shards::{ShardLock, ShardedWork, ShardsFolder, ShardsManifest};
pub use showdown::ShowdownFolder;
pub use stored::results;
pub use stored::{ResultFolder, point_latest};
pub use sweep::{SweepFolder, SweepManifest, sweep_plots};
pub use verdict::begin_verdict;

use crate::migrate::{self, FORMAT};
use anyhow::{Context as _, anyhow, bail, ensure};
use serde::de::DeserializeOwned;
use std::borrow::Borrow;
use std::fs::File;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};
use tidemark_console::bundle;
use tidemark_console::limited::{MAX_RESULT_BYTES, read_at_most};
use tidemark_console::program::{program, quoted};
use tidemark_harness::run_dir::{HistoryRetention, RunDir, RunManifest};
use tidemark_history::FILES;
use tidemark_history::manifest::Manifest;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::oracle::Oracle;
use tidemark_metrics::sweep::overlay::{OperationLatencies, PREDICT};
use tidemark_metrics::{hlog, json};
use tidemark_plan_language::latency_files::stored::shortened;
use tidemark_plan_language::{Plan, folder_name, is_built_in, to_toml};

/// The folder of one run.
#[derive(Clone, Debug)]
pub struct RunFolder(RunDir);

impl Borrow<RunDir> for RunFolder {
    fn borrow(&self) -> &RunDir {
        self
    }
}

impl Deref for RunFolder {
    type Target = RunDir;

    fn deref(&self) -> &RunDir {
        &self.0
    }
}

impl RunFolder {
    /// Creates the folder of a new run below `out`, and writes its manifest.
    pub fn create(
        out: &Path,
        name: &str,
        backend: &str,
        plan: &Plan,
        oracles: Vec<Oracle>,
        replay: String,
    ) -> anyhow::Result<(Self, RunManifest)> {
        let started_utc = utc_now();
        let name = folder_name(name);
        let path = fresh(&out.join(&name), &started_utc, plan.seed)?;
        let manifest = manifest(&path, started_utc, to_toml(&plan.with_names())?, replay);
        let record = RunManifest {
            name,
            backend: backend.to_owned(),
            plan: plan.clone(),
            history: HistoryRetention::Kept,
            oracles,
            report: Vec::new(),
            asked_figures: None,
            is_dev_build: bundle::is_dev_build(),
            manifest,
        };
        Ok((Self::begin(path, &record)?, record))
    }

    /// Writes the manifest into the new folder `path`, and lists the claims that the run will be judged by.
    fn begin(path: PathBuf, record: &RunManifest) -> anyhow::Result<Self> {
        let folder = Self::at(path);
        folder.write_manifest(record)?;
        if record.backend != PREDICT {
            folder.list_claims(&record.oracles, Some(&record.plan))?;
        }
        Ok(folder)
    }

    fn at(path: PathBuf) -> Self {
        Self(RunDir::at(path))
    }

    /// Opens the folder of an existing run, and reads its manifest.
    pub fn open(path: &Path) -> anyhow::Result<(Self, RunManifest)> {
        let folder = Self::at(path.to_owned());
        let mut record = folder
            .read_manifest()
            .map_err(|error| why_no_run(path, error))?;
        let format = record.manifest.format;
        ensure!(
            format <= FORMAT,
            "{} has files of format {format}, but this version reads formats up to {FORMAT}; use \
             a newer version",
            path.display()
        );
        record.manifest.folder = path.display().to_string();
        Ok((folder, record))
    }

    /// Like [`RunDir::read_json`], but first upgrades the file to today's format.
    pub fn read_json<T: DeserializeOwned>(&self, name: &str) -> anyhow::Result<T> {
        let mut content = self.0.read_json(name)?;
        migrate::upgrade(self.path(), name, &mut content)?;
        serde_json::from_value(content)
            .with_context(|| self.path().join(name).display().to_string())
    }

    /// Reads a file as it is. Fails if it exceeds the size limit for results.
    fn read_text(&self, name: &str) -> anyhow::Result<String> {
        let path = self.path().join(name);
        let read = || anyhow::Ok(String::from_utf8(read_at_most(&path, MAX_RESULT_BYTES)?)?);
        read().with_context(|| path.display().to_string())
    }

    /// The figures, as last computed.
    pub fn figures(&self) -> anyhow::Result<Figures> {
        let path = self.path().display().to_string();
        let advice = || {
            let program = program();
            let folder = quoted(&path);
            format!(
                "{path} has no figures computed by this version; to compute them, run {program} observe {folder}"
            )
        };
        let figures = self.read_text(FIGURES).and_then(|text| {
            // The upgrade takes longer than reading the file, and a sweep has thousands of these files.
            if migrate::may_have_earlier_figures(&text) {
                return self.read_json(FIGURES);
            }
            json::figures(&text).with_context(|| self.path().join(FIGURES).display().to_string())
        });
        figures.with_context(advice)
    }

    /// The histogram log, as last computed.
    pub fn histograms(&self) -> anyhow::Result<String> {
        self.read(hlog::FILE)
    }

    /// Reads the latency of each operation from the history. `scale` is the factor by which the run's times were stretched.
    pub(crate) fn times(
        &self,
        figures: &Figures,
        scale: f64,
    ) -> anyhow::Result<OperationLatencies> {
        let path = self.path().join(FILES[0]);
        let name = || path.display().to_string();
        let table = File::open(&path).with_context(name)?;
        OperationLatencies::of_run(figures, table, scale).with_context(name)
    }

    /// Removes the named files from the folder. Files that do not exist are skipped.
    fn remove_files(&self, names: impl IntoIterator<Item = &'static str>) -> anyhow::Result<()> {
        let paths = names.into_iter().map(|name| self.path().join(name));
        for path in paths.filter(|path| path.exists()) {
            fs::remove_file(&path).with_context(|| path.display().to_string())?;
        }
        Ok(())
    }

    /// Removes the run's history, and notes that in the manifest.
    pub fn remove_history(&self, record: &RunManifest) -> anyhow::Result<()> {
        let record = RunManifest {
            history: HistoryRetention::Removed,
            ..record.clone()
        };
        self.write_manifest(&record)?;
        self.remove_files(Self::history_files())
    }
}

/// Says what `path` is, given the `error` from reading a run's manifest there.
fn why_no_run(path: &Path, error: anyhow::Error) -> anyhow::Error {
    let shown = path.display();
    if SweepFolder::open(path).is_some() {
        let runs = path.join("runs");
        return anyhow!(
            "{shown} is a sweep; name one of its runs, which are in {}",
            runs.display()
        );
    }
    let is_file = path.extension().is_some_and(|end| end == "toml") && !path.is_dir();
    if is_file || !path.exists() && is_built_in(&path.to_string_lossy()) {
        let name = if is_file {
            path.file_stem().unwrap_or_default()
        } else {
            path.as_os_str()
        };
        return anyhow!(
            "{shown} is a plan, and not the folder of a run; run it, and then name its results: results/{} or results/latest",
            name.display()
        );
    }
    if !path.exists() {
        return anyhow!(
            "{shown} is not the folder of a run: it does not exist; `{} results list` shows the results so far",
            program()
        );
    }
    error.context(format!("{shown} is not the folder of a run"))
}

fn manifest(path: &Path, started_utc: String, plan_toml: String, replay: String) -> Manifest {
    Manifest {
        format: FORMAT,
        plan_toml,
        changes: Vec::new(),
        replay,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: bundle::commit().to_owned(),
        started_utc,
        folder: path.display().to_string(),
    }
}

/// The manifest as a report shows it, which names the file of a plan's many latencies instead of repeating them.
fn shown(manifest: &Manifest) -> Manifest {
    Manifest {
        plan_toml: shortened(&manifest.plan_toml),
        ..manifest.clone()
    }
}

/// Creates a folder below `parent` for results that are not a run of a plan. Like a run's folder, it is named after the time and the
/// seed.
pub fn fresh_folder(parent: &Path, seed: u64) -> anyhow::Result<PathBuf> {
    fresh(parent, &utc_now(), seed)
}

/// Creates the folder `<UTC time>-<seed>` below `parent`. If another run started in the same second, the name gets a number.
fn fresh(parent: &Path, started_utc: &str, seed: u64) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(parent).with_context(|| parent.display().to_string())?;
    let stem = format!("{}-{seed}", started_utc.replace(':', "-"));
    for number in 1..=MAX_RUNS_PER_SECOND {
        let path = match number {
            1 => parent.join(&stem),
            _ => parent.join(format!("{stem}.{number}")),
        };
        match fs::create_dir(&path) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error).with_context(|| path.display().to_string()),
        }
    }
    bail!(
        "{} already has {MAX_RUNS_PER_SECOND} runs that started in the same second",
        parent.display()
    )
}

#[expect(
    clippy::disallowed_methods,
    reason = "a folder is named after the time of its making"
)]
fn utc_now() -> String {
    humantime::format_rfc3339_seconds(SystemTime::now()).to_string()
}

/// The file with all figures of a run or a sweep.
const FIGURES: &str = "metrics.json";
const MAX_RUNS_PER_SECOND: u32 = 1_000;
