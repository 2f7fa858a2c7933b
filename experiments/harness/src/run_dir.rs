//! The files of a run while it goes on: its manifest, its history and its logs.

pub(crate) mod append_file;
pub mod durable_history;
pub mod logs;
pub mod recorder;
pub(crate) mod running;

use anyhow::{Context as _, bail};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use tidemark_core::event::DetailLevel;
use tidemark_history::manifest::Manifest;
use tidemark_history::{CLOCKS, Correction, FILES};
use tidemark_metrics::oracle::Oracle;
use tidemark_plan::Plan;
use tidemark_stats::literal;
use tidemark_support::limited::{OF_RESULTS, read_at_most};

/// The content of `manifest.json`: everything needed to repeat the run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunManifest {
    /// The plan's short name.
    pub name: String,
    /// The back-end that carried it out.
    pub backend: String,
    /// The plan with every default filled in. Times are as written.
    pub plan: Plan,
    /// Whether the history is kept once the figures are computed.
    #[serde(default)]
    pub history: HistoryRetention,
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
pub enum HistoryRetention {
    /// They are kept.
    #[default]
    Kept,
    /// They are removed.
    Removed,
}

/// A folder with the files of a run.
#[derive(Clone, Debug)]
pub struct RunDir {
    path: PathBuf,
}

#[doc(hidden)]
impl RunDir {
    pub fn at(path: PathBuf) -> Self {
        Self { path }
    }

    /// Keeps sentences about how the run was carried out, for its report.
    pub fn write_notes(&self, notes: &[String]) -> anyhow::Result<()> {
        match notes {
            [] => Ok(()),
            _ => self.write_json(NOTES, &notes),
        }
    }

    /// What [`Self::write_notes`] has kept.
    pub fn notes(&self) -> anyhow::Result<Vec<String>> {
        match self.path.join(NOTES).exists() {
            true => self.read_json(NOTES),
            false => Ok(Vec::new()),
        }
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

    /// How the times of processes with other clocks were corrected; empty if all of them ran on one machine.
    pub fn corrections(&self) -> anyhow::Result<Vec<Correction>> {
        let path = self.path.join(CLOCKS);
        match path.exists() {
            true => {
                Correction::read(&self.read(CLOCKS)?).with_context(|| path.display().to_string())
            }
            false => Ok(Vec::new()),
        }
    }

    pub fn history(&self, record: &RunManifest) -> anyhow::Result<[File; FILES.len()]> {
        // A sweep removes it only after the figures are computed.
        if record.history == HistoryRetention::Removed && !self.path.join(FILES[0]).exists() {
            let detail = match record.plan.events {
                DetailLevel::All => "",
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

    pub fn write_csv<R: Serialize>(
        &self,
        name: &str,
        rows: impl IntoIterator<Item = R>,
    ) -> anyhow::Result<()> {
        let mut csv = csv::Writer::from_writer(Vec::new());
        for row in rows {
            csv.serialize(row)?;
        }
        let plain = csv
            .into_inner()
            .map_err(|error| anyhow::anyhow!("{name}: {error}"))?;
        let mut rows = csv::ReaderBuilder::new()
            .has_headers(false)
            .from_reader(&plain[..]);
        let mut csv = csv::Writer::from_writer(Vec::new());
        for row in rows.records() {
            csv.write_record(row?.iter().map(|text| literal::cell(text).into_owned()))?;
        }
        csv.flush()?;
        self.write(name, csv.get_ref())
    }

    pub fn write_json(&self, name: &str, value: &impl Serialize) -> anyhow::Result<()> {
        self.write(name, serde_json::to_string_pretty(value)? + "\n")
    }

    pub fn read_json<T: DeserializeOwned>(&self, name: &str) -> anyhow::Result<T> {
        let path = self.path.join(name);
        let bytes = read_at_most(&path, OF_RESULTS).with_context(|| path.display().to_string())?;
        serde_json::from_slice(&bytes).with_context(|| path.display().to_string())
    }

    pub fn read(&self, name: &str) -> anyhow::Result<String> {
        let path = self.path.join(name);
        fs::read_to_string(&path).with_context(|| path.display().to_string())
    }

    pub fn write(&self, name: &str, text: impl AsRef<[u8]>) -> anyhow::Result<()> {
        let path = self.path.join(name);
        fs::write(&path, text).with_context(|| path.display().to_string())
    }
}

fn every<T>(open: impl FnMut(&&str) -> anyhow::Result<T>) -> anyhow::Result<[T; FILES.len()]> {
    let files = FILES.iter().map(open).collect::<anyhow::Result<Vec<_>>>()?;
    let files = files.try_into().ok();
    Ok(files.expect("as many files as there are names"))
}

/// The file with the incidents that only the runner can know of.
pub const INCIDENTS: &str = "incidents.json";
/// The file with the servers that did not answer after a restart, each with the second of that restart.
pub const HANGS: &str = "hangs.json";
const NOTES: &str = "notes.json";
