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
use std::path::{Path, PathBuf};
use tidemark_console::limited::{MAX_RESULT_BYTES, read_at_most};
use tidemark_core::event::{DetailLevel, Milestone};
use tidemark_core::file::{self, Durability};
use tidemark_core::id::NodeId;
use tidemark_history::manifest::Manifest;
use tidemark_history::{CLOCKS, Correction, FILES, count_rows};
use tidemark_metrics::oracle::Oracle;
use tidemark_plan_language::Plan;
use tidemark_plan_language::latency_files::stored::{read_manifest, set_aside};
use tidemark_stats::literal;

/// The content of `manifest.json`: everything needed to repeat the run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunManifest {
    /// The plan's short name.
    pub name: String,
    /// The name of the back-end that carried out the run.
    pub backend: String,
    /// The plan with every default filled in. Its times are as the user wrote them, without `time_scale` applied.
    pub plan: Plan,
    /// Whether the history is kept once the figures are computed.
    pub history: HistoryRetention,
    /// The oracles and goals that apply to the run.
    pub oracles: Vec<Oracle>,
    /// The figures that the plan's `report` names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub report: Vec<String>,
    /// The figures to compute besides those of `oracles`, if the run computes only the figures that are asked for. `None` if it computes
    /// all figures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked_figures: Option<Vec<String>>,
    /// True if the program that carried out the run was not a release build.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dev_build: bool,
    /// The run's origin, as the report shows it.
    #[serde(flatten)]
    pub manifest: Manifest,
}

/// What happens to a run's history files once the figures are computed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HistoryRetention {
    /// The history files are kept.
    #[default]
    Kept,
    /// The history files are deleted.
    Removed,
}

/// A folder with the files of a run.
#[derive(Clone, Debug)]
pub struct RunDir {
    path: PathBuf,
}

impl RunDir {
    /// Refers to the run's folder at `path`, without touching the disk.
    pub fn at(path: PathBuf) -> Self {
        Self { path }
    }

    /// Saves remarks on how the run was carried out, for its report. Writes no file if there are none.
    pub fn write_notes(&self, notes: &[String]) -> anyhow::Result<()> {
        if notes.is_empty() {
            return Ok(());
        }
        self.write_json(NOTES, &notes)
    }

    /// The remarks that [`Self::write_notes`] saved; empty if there are none.
    pub fn notes(&self) -> anyhow::Result<Vec<String>> {
        if !self.path.join(NOTES).exists() {
            return Ok(Vec::new());
        }
        self.read_json(NOTES)
    }

    /// The folder's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Saves how long the restarts of another store's servers took. Writes no file if there were none.
    pub fn write_restarts(&self, restarts: Vec<ServerRestart>) -> anyhow::Result<()> {
        if restarts.is_empty() {
            return Ok(());
        }
        let format = RESTARTS_FORMAT;
        self.write_json(RESTARTS, &RestartsFile { format, restarts })
    }

    /// The restarts that [`Self::write_restarts`] saved, in their order.
    pub fn restarts(&self) -> anyhow::Result<Vec<ServerRestart>> {
        let path = self.path.join(RESTARTS);
        if !path.exists() {
            return Ok(Vec::new());
        }
        let RestartsFile { format, restarts } = self.read_json(RESTARTS)?;
        anyhow::ensure!(
            format <= RESTARTS_FORMAT,
            "{} has format {format}, which needs a newer Tidemark",
            path.display()
        );
        Ok(restarts)
    }

    /// The number of operations written so far.
    pub fn operations(&self) -> anyhow::Result<u64> {
        // The first line is the table's header.
        Ok(self.lines(OPERATIONS_TABLE)?.saturating_sub(1))
    }

    /// The corrections that were applied to event times because some processes ran on other machines, with other clocks. Empty if the run
    /// used one machine.
    pub fn corrections(&self) -> anyhow::Result<Vec<Correction>> {
        let path = self.path.join(CLOCKS);
        if !path.exists() {
            return Ok(Vec::new());
        }
        Correction::read(&self.read(CLOCKS)?).with_context(|| path.display().to_string())
    }

    /// Opens the tables of the run's history. Fails if they were cut short. If they were not kept, the error says how to recreate them.
    pub fn history(&self, manifest: &RunManifest) -> anyhow::Result<[File; FILES.len()]> {
        // Even a history that is not kept exists until the figures are computed.
        if manifest.history == HistoryRetention::Removed
            && !self.path.join(OPERATIONS_TABLE).exists()
        {
            let detail = match manifest.plan.events {
                DetailLevel::All => "",
                _ => " --set events=all",
            };
            let path = self.path.display();
            let replay = manifest
                .manifest
                .replay
                .replace(" --set figures=reported", "");
            let figures = if manifest.plan.figures.is_all() {
                ""
            } else {
                " --set figures=all"
            };
            bail!(
                "the history of {path} was not kept; to recreate it, run:\n{replay}{detail}{figures}"
            );
        }
        self.check_history_is_whole()?;
        open_tables(|name| {
            let path = self.path.join(name);
            File::open(&path).with_context(|| path.display().to_string())
        })
    }

    /// Fails if the tables have fewer rows than the stored figures were computed from. Each row is one event, and tables only grow.
    pub fn check_history_is_whole(&self) -> anyhow::Result<()> {
        // A run that is going on, or was killed, has no figures yet.
        let Ok(StoredFigures { run }) = self.read_json(FIGURES) else {
            return Ok(());
        };
        let mut rows = 0;
        let mut has_headers = true;
        for name in FILES {
            let lines = self.lines(name)?;
            has_headers &= lines > 0;
            rows += lines.saturating_sub(1);
        }
        let found = if rows < run.events {
            format!("its tables have {rows} of {} rows", run.events)
        } else if !has_headers && run.ended == Some(Milestone::Ended) {
            "a table lacks its header".to_owned()
        } else {
            return Ok(());
        };
        bail!(
            "the history of {} was cut short: {found}; copy it again, or delete its {FIGURES} to analyse what is left",
            self.path.display()
        )
    }

    /// The number of complete lines in a table of the history, including its header.
    fn lines(&self, name: &str) -> anyhow::Result<u64> {
        let path = self.path.join(name);
        let lines = File::open(&path).and_then(count_rows);
        lines.with_context(|| path.display().to_string())
    }

    /// Writes rows to a CSV file in the folder. Cells are escaped, so that a spreadsheet does not take them for formulas.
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
        // Only serializing turns a row into cells, so the cells are read back to be escaped.
        self.write(name, with_escaped_cells(&plain)?)
    }

    /// Writes a value to a file in the folder, as indented JSON.
    pub fn write_json(&self, name: &str, value: &impl Serialize) -> anyhow::Result<()> {
        let mut text = serde_json::to_string_pretty(value)? + "\n";
        if name == MANIFEST {
            text = set_aside(&text, &self.path)?;
        }
        self.write(name, text)
    }

    /// Reads a JSON file of the folder. Fails if the file exceeds the size limit for results.
    pub fn read_json<T: DeserializeOwned>(&self, name: &str) -> anyhow::Result<T> {
        let path = self.path.join(name);
        let bytes = match name {
            MANIFEST => read_manifest(&path),
            _ => read_at_most(&path, MAX_RESULT_BYTES),
        };
        let bytes = bytes.with_context(|| path.display().to_string())?;
        serde_json::from_slice(&bytes).with_context(|| path.display().to_string())
    }

    /// Reads a text file of the folder.
    pub fn read(&self, name: &str) -> anyhow::Result<String> {
        let path = self.path.join(name);
        fs::read_to_string(&path).with_context(|| path.display().to_string())
    }

    /// Creates or replaces a file in the folder. If that fails or is interrupted, the earlier file stays whole.
    pub fn write(&self, name: &str, text: impl AsRef<[u8]>) -> anyhow::Result<()> {
        let path = self.path.join(name);
        Ok(file::replace(&path, text.as_ref(), Durability::Unsynced)?)
    }
}

/// A restart of a server of another store.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ServerRestart {
    pub node: NodeId,
    /// When the server's process began.
    pub at_s: f64,
    /// The time from then until it accepted a connection; `None` if it was killed, or the run ended, before that.
    pub took_s: Option<f64>,
}

/// The contents of `restarts.json`.
#[derive(Serialize, Deserialize)]
struct RestartsFile {
    format: u32,
    restarts: Vec<ServerRestart>,
}

/// The part of `metrics.json` that says how long the history was. Every release has written it.
#[derive(Deserialize)]
struct StoredFigures {
    run: StoredCourse,
}

#[derive(Deserialize)]
struct StoredCourse {
    events: u64,
    ended: Option<Milestone>,
}

/// Rewrites a table so that no spreadsheet takes a cell for a formula.
fn with_escaped_cells(table: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut rows = csv::ReaderBuilder::new()
        .has_headers(false)
        .from_reader(table);
    let mut escaped = csv::Writer::from_writer(Vec::with_capacity(table.len()));
    let mut row = csv::StringRecord::new();
    while rows.read_record(&mut row)? {
        if row
            .iter()
            .any(|text| literal::cell(text).len() != text.len())
        {
            row = row.iter().map(literal::cell).collect();
        }
        escaped.write_byte_record(row.as_byte_record())?;
    }
    escaped
        .into_inner()
        .map_err(|error| anyhow::anyhow!("{error}"))
}

/// Calls `open` with the file name of each table of a history, and returns the results in that order.
fn open_tables<T>(
    open: impl FnMut(&&str) -> anyhow::Result<T>,
) -> anyhow::Result<[T; FILES.len()]> {
    let files = FILES.iter().map(open).collect::<anyhow::Result<Vec<_>>>()?;
    let files = files.try_into().ok();
    Ok(files.expect("as many files as there are names"))
}

/// The file that lists the problems of a run that its history does not show, such as a fault that had no effect.
pub const INCIDENTS: &str = "incidents.json";
/// The file that lists the servers that did not answer after a restart, each with the time of that restart in seconds.
pub const HANGS: &str = "hangs.json";
const FIGURES: &str = "metrics.json";
const MANIFEST: &str = "manifest.json";
const NOTES: &str = "notes.json";
const RESTARTS: &str = "restarts.json";
const RESTARTS_FORMAT: u32 = 1;
/// The table of the history that has one row for each operation.
const OPERATIONS_TABLE: &str = FILES[0];
