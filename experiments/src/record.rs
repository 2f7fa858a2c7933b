//! A run's folder: `results/<plan>/<UTC time>-<seed>/`. Nothing else writes below `results/`.

mod fuzz;
mod growing;
mod ledger;
mod live;
mod logs;
mod promises;
mod recorder;
mod recordings;
mod report;
mod running;
mod shards;
mod showdown;
mod stored;
mod sweep;
mod unversioned;

pub use ledger::{Begun, Ledger, Unwritable};
pub use recorder::Recorder;
pub use shards::{Claim, Shards, ShardsRecord, Work};
pub use showdown::ShowdownFolder;
pub(crate) use stored::results;
pub use stored::{Stored, point_latest};
pub use sweep::{SweepFolder, SweepRecord};

use crate::command::program::program;
use crate::plan::{Plan, to_toml};
use crate::prediction::{PredictionRecord, compare};
use crate::ring::sides;
use crate::run::quoted;
use anyhow::{Context as _, bail, ensure};
use live::Results;
use rustix::process::{Pid, test_kill_process};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf, absolute};
use std::time::SystemTime;
use tidemark_node::server::Protocol;
use tidemark_observer::figures::Figures;
use tidemark_observer::history::{CLOCKS, Correction, FILES};
use tidemark_observer::hlog;
use tidemark_observer::observe::{Observed, RunFacts, observe_files};
use tidemark_observer::oracle::Oracle;
use tidemark_observer::overlay::Times;
use tidemark_observer::report::Manifest;
use tidemark_proto::event::Detail;
use tidemark_proto::id::NodeId;

/// The folder of one run.
#[derive(Clone, Debug)]
pub struct Folder {
    path: PathBuf,
    results: Results,
}

/// The content of `manifest.json`: everything needed to repeat the run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunRecord {
    /// The plan's short name.
    pub name: String,
    /// The back-end that carried it out.
    pub backend: String,
    /// The plan with every default filled in. Times are as written.
    pub plan: Plan,
    /// Whether the history is kept once the figures are computed.
    #[serde(default)]
    pub history: History,
    /// The oracles and goals that apply to the run.
    #[serde(default)]
    pub oracles: Vec<Oracle>,
    /// The run's origin, as the report shows it.
    #[serde(flatten)]
    pub manifest: Manifest,
}

/// What happens to a run's history files once the figures are computed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum History {
    /// They are kept.
    #[default]
    Kept,
    /// They are removed.
    Removed,
}

impl Folder {
    /// Creates the folder of a new run below `out`, and writes its manifest.
    pub fn create(
        out: &Path,
        name: &str,
        backend: &str,
        plan: &Plan,
        oracles: Vec<Oracle>,
        replay: String,
    ) -> anyhow::Result<(Self, RunRecord)> {
        let started_utc = utc_now();
        let path = fresh(&out.join(name), &started_utc, plan.seed)?;
        let manifest = manifest(&path, started_utc, to_toml(plan)?, replay);
        let record = RunRecord {
            name: name.to_owned(),
            backend: backend.to_owned(),
            plan: plan.clone(),
            history: History::Kept,
            oracles,
            manifest,
        };
        Ok((Self::begin(path, &record)?, record))
    }

    fn begin(path: PathBuf, record: &RunRecord) -> anyhow::Result<Self> {
        let folder = Self::at(path);
        folder.write_json("manifest.json", record)?;
        Ok(folder)
    }

    fn at(path: PathBuf) -> Self {
        let results = Results::default();
        Self { path, results }
    }

    /// Opens the folder of an existing run, and reads its manifest.
    pub fn open(path: &Path) -> anyhow::Result<(Self, RunRecord)> {
        let folder = Self::at(path.to_owned());
        if let Some((sweep, _)) = SweepFolder::open(path) {
            let runs = sweep.path().join("runs");
            bail!(
                "{} is a sweep; name one of its runs, which are in {}",
                path.display(),
                runs.display()
            );
        }
        let mut record: RunRecord = folder
            .read_json("manifest.json")
            .with_context(|| format!("{} is not the folder of a run", path.display()))?;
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

    /// The folder's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The number of operations written so far.
    pub fn operations(&self) -> anyhow::Result<u64> {
        let path = self.path.join(FILES[0]);
        let mut file = File::open(&path).with_context(|| path.display().to_string())?;
        let mut lines = 0u64;
        let mut buffer = vec![0; 1 << 16];
        loop {
            match file.read(&mut buffer)? {
                0 => return Ok(lines.saturating_sub(1)),
                read => {
                    lines += buffer[..read].iter().filter(|byte| **byte == b'\n').count() as u64
                }
            }
        }
    }

    /// The figures, as last computed.
    pub fn figures(&self) -> anyhow::Result<Figures> {
        let path = self.path.display().to_string();
        let advice = || {
            let (program, folder) = (program(), quoted(&path));
            format!(
                "{path} has no figures computed by this version; to compute them, run {program} observe {folder}"
            )
        };
        self.read_json("metrics.json").with_context(advice)
    }

    /// The histogram log, as last computed.
    pub fn histograms(&self) -> anyhow::Result<String> {
        self.read(hlog::FILE)
    }

    /// How long each operation took. The run's times were stretched by `scale`.
    pub(crate) fn times(&self, figures: &Figures, scale: f64) -> anyhow::Result<Times> {
        let path = self.path.join(FILES[0]);
        let name = || path.display().to_string();
        let table = File::open(&path).with_context(name)?;
        Times::of(figures, table, scale).with_context(name)
    }

    /// Computes every figure, and writes the tables, the plots and the report.
    pub fn analyse(
        &self,
        record: &RunRecord,
    ) -> anyhow::Result<(Figures, Option<PredictionRecord>)> {
        let figures = self.compute(record)?;
        self.write_report(record, &figures)?;
        let prediction = compare(&record.plan, &figures)?;
        if let Some(prediction) = &prediction {
            self.write_json("prediction.json", prediction)?;
        }
        Ok((figures, prediction))
    }

    /// Computes every figure from the history, but writes nothing.
    pub(crate) fn observe(&self, record: &RunRecord) -> anyhow::Result<Observed> {
        Ok(observe_files(&self.facts(record)?, self.history(record)?)?)
    }

    fn facts(&self, record: &RunRecord) -> anyhow::Result<RunFacts> {
        Ok(RunFacts {
            plan: record.name.clone(),
            backend: record.backend.clone(),
            seed: record.plan.seed,
            time_scale: record.plan.time_scale,
            detail: record.plan.events,
            view: record.plan.view(),
            corrections: self.corrections()?,
            sides: sides(&record.plan)?,
            oracles: record.oracles.clone(),
        })
    }

    /// Computes every figure from the history, unless that was done during the run, and writes the tables.
    fn compute(&self, record: &RunRecord) -> anyhow::Result<Figures> {
        let Observed { figures, files } = match self.results.take() {
            Some(observed) => observed,
            None => self.observe(record)?,
        };
        if record.history == History::Kept {
            self.write_recordings(record)?;
        }
        self.write_json("metrics.json", &figures)?;
        self.write_csv("summary.csv", tidemark_observer::rows::rows(&figures))?;
        for (name, text) in files {
            self.write(&name, text)?;
        }
        Ok(figures)
    }

    /// Removes the run's history, and notes that in the manifest.
    pub fn remove_history(&self, record: &RunRecord) -> anyhow::Result<()> {
        let record = RunRecord {
            history: History::Removed,
            ..record.clone()
        };
        self.write_json("manifest.json", &record)?;
        for name in FILES {
            let path = self.path.join(name);
            fs::remove_file(&path).with_context(|| path.display().to_string())?;
        }
        self.remove_recordings()?;
        Ok(())
    }

    /// How the times of processes with other clocks were corrected; empty if all of them ran on one machine.
    fn corrections(&self) -> anyhow::Result<Vec<Correction>> {
        let path = self.path.join(CLOCKS);
        match path.exists() {
            true => {
                Correction::read(&self.read(CLOCKS)?).with_context(|| path.display().to_string())
            }
            false => Ok(Vec::new()),
        }
    }

    pub(crate) fn history(&self, record: &RunRecord) -> anyhow::Result<[File; FILES.len()]> {
        // A sweep removes it only after the figures are computed.
        if record.history == History::Removed && !self.path.join(FILES[0]).exists() {
            let detail = match record.plan.events {
                Detail::All => "",
                _ => " --set events=all",
            };
            let (path, replay) = (self.path.display(), &record.manifest.replay);
            bail!("the history of {path} was not kept; to recreate it, run:\n{replay}{detail}");
        }
        every(|name| {
            let path = self.path.join(name);
            File::open(&path).with_context(|| path.display().to_string())
        })
    }

    fn write_csv<R: Serialize>(
        &self,
        name: &str,
        rows: impl IntoIterator<Item = R>,
    ) -> anyhow::Result<()> {
        let mut csv = csv::Writer::from_writer(Vec::new());
        for row in rows {
            csv.serialize(row)?;
        }
        let text = csv.into_inner();
        self.write(
            name,
            text.map_err(|error| anyhow::anyhow!("{name}: {error}"))?,
        )
    }

    fn write_json(&self, name: &str, value: &impl Serialize) -> anyhow::Result<()> {
        self.write(name, serde_json::to_string_pretty(value)? + "\n")
    }

    fn read_json<T: DeserializeOwned>(&self, name: &str) -> anyhow::Result<T> {
        let text = self.read(name)?;
        from_json(&text).with_context(|| self.path.join(name).display().to_string())
    }

    fn read(&self, name: &str) -> anyhow::Result<String> {
        let path = self.path.join(name);
        fs::read_to_string(&path).with_context(|| path.display().to_string())
    }

    fn write(&self, name: &str, text: impl AsRef<[u8]>) -> anyhow::Result<()> {
        let path = self.path.join(name);
        fs::write(&path, text).with_context(|| path.display().to_string())
    }
}

/// The content of `cluster.json` while a cluster is up for work by hand.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRecord {
    /// The process that keeps it up.
    pub pid: u32,
    /// The address of its control service.
    pub control: SocketAddr,
    /// The run's folder.
    pub folder: PathBuf,
    /// The plan's short name.
    pub plan: String,
    /// The address of each node and gateway for clients.
    pub nodes: BTreeMap<NodeId, String>,
    /// The addresses of their front ends.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fronts: BTreeMap<Protocol, BTreeMap<NodeId, String>>,
    /// The run's epoch on `CLOCK_MONOTONIC`, in nanoseconds.
    pub epoch_ns: u64,
}

impl ClusterRecord {
    /// Reads which cluster is up with its results in `out`.
    pub fn read(out: &Path) -> anyhow::Result<Self> {
        let path = out.join(CLUSTER);
        let none = || {
            let folder = absolute(out).unwrap_or_else(|_| out.to_owned());
            format!(
                "no cluster is up with its results in {}; start one with `{} cluster up quickstart`, or name the results folder of a \
                 running one with --out",
                folder.display(),
                program()
            )
        };
        let Ok(text) = fs::read_to_string(&path) else {
            bail!(none());
        };
        ensure!(!text.is_empty(), "{}, or wait until it has started", none());
        let record: Self = from_json(&text).with_context(|| path.display().to_string())?;
        let lives = i32::try_from(record.pid).ok().and_then(Pid::from_raw);
        ensure!(
            lives.is_some_and(|pid| test_kill_process(pid).is_ok()),
            none()
        );
        Ok(record)
    }
}

/// The right to keep a cluster up with its results in a folder. Dropping it removes `cluster.json`.
pub struct ClusterClaim {
    path: PathBuf,
    file: File,
}

impl ClusterClaim {
    /// Claims the folder, unless a living process has done so.
    pub fn take(out: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(out).with_context(|| out.display().to_string())?;
        let path = out.join(CLUSTER);
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false);
        let file = options
            .open(&path)
            .with_context(|| path.display().to_string())?;
        // The process that keeps a cluster up holds this lock, and loses it even if killed.
        if file.try_lock().is_err() {
            let who = ClusterRecord::read(out)?;
            bail!(
                "a cluster of {} is already up, with its results in {}, run by process {}; \
                 end it with `{} cluster down`, or give another folder with --out",
                who.plan,
                out.display(),
                who.pid,
                program()
            );
        }
        file.set_len(0)?;
        Ok(Self { path, file })
    }

    /// Writes where the cluster is.
    pub fn say(&self, record: &ClusterRecord) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(record)? + "\n";
        (&self.file)
            .write_all(text.as_bytes())
            .with_context(|| self.path.display().to_string())
    }
}

impl Drop for ClusterClaim {
    fn drop(&mut self) {
        // The lock ends with the process, so a leftover file does no harm.
        let _ = fs::remove_file(&self.path);
    }
}

fn every<T>(open: impl FnMut(&&str) -> anyhow::Result<T>) -> anyhow::Result<[T; FILES.len()]> {
    let files = FILES.iter().map(open).collect::<anyhow::Result<Vec<_>>>()?;
    let files = files.try_into().ok();
    Ok(files.expect("as many files as there are names"))
}

/// Parses JSON by way of a tree, because a parser for each type takes long to compile.
pub(crate) fn from_json<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_value(serde_json::from_str(text)?)
}

fn manifest(path: &Path, started_utc: String, plan_toml: String, replay: String) -> Manifest {
    Manifest {
        format: FORMAT,
        plan_toml,
        replay,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: env!("TIDEMARK_COMMIT").to_owned(),
        started_utc,
        folder: path.display().to_string(),
    }
}

/// Creates a new folder. If another run started in the same second, the name gets a number.
fn fresh(parent: &Path, started_utc: &str, seed: u64) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(parent).with_context(|| parent.display().to_string())?;
    let stem = format!("{}-{seed}", started_utc.replace(':', "-"));
    for number in 1..=MOST_PER_SECOND {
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
        "{} already has {MOST_PER_SECOND} runs that started in the same second",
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

/// The version of the file formats. It rises when programs that read the old files would fail on the new ones.
const FORMAT: u32 = 1;
const CLUSTER: &str = "cluster.json";
const MOST_PER_SECOND: u32 = 1_000;
