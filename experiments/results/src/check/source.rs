//! Finds and reads the history that a path stands for: a file, standard input, a run, or a test of Jepsen or Maelstrom.

use crate::record::RunFolder;
use anyhow::{Context as _, bail};
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use tidemark_checker::recording::format::{self, Format, Options, ParsedHistory};
use tidemark_harness::run_dir::RunManifest;

pub(super) struct HistorySource {
    /// What was read, as it is shown.
    pub(super) path: PathBuf,
    pub(super) reading: ParsedHistory,
    pub(super) format: &'static Format,
    pub(super) run: Option<(RunFolder, RunManifest)>,
}

pub(super) fn read(
    path: &Path,
    format: Option<&str>,
    options: Options,
) -> anyhow::Result<HistorySource> {
    let format = format.map(named).transpose()?;
    let text = |input: &mut dyn BufRead, path: PathBuf| {
        let read = format::read_with(input, format, options);
        let (reading, format) = read.map_err(|error| at(&path, error.line, error.what))?;
        Ok(HistorySource {
            path,
            reading,
            format,
            run: None,
        })
    };
    if path == Path::new("-") {
        return text(&mut io::stdin().lock(), "standard input".into());
    }
    let latest = path.join("latest");
    let folder = if latest.is_dir() && !is_run(path) && history(path).is_none() {
        &latest
    } else {
        path
    };
    let path = match path.is_dir() {
        true if is_run(folder) => return run(folder, format, options),
        true => history(folder).with_context(|| no_history(folder))?,
        false => path.to_owned(),
    };
    let file = File::open(&path).with_context(|| path.display().to_string())?;
    text(&mut BufReader::new(file), path)
}

fn is_run(folder: &Path) -> bool {
    let has = |name| folder.join(name).exists();
    has("ops.csv") || has("manifest.json") && !has("jepsen.log")
}

/// A run's folder also shows which operations were in flight when the run ended.
fn run(
    path: &Path,
    format: Option<&'static Format>,
    options: Options,
) -> anyhow::Result<HistorySource> {
    let of_runs = named("ops-csv")?;
    if let Some(format) = format.filter(|format| format.name != of_runs.name) {
        bail!(
            "--format is {}, but {} is the folder of a run; leave --format out, or choose {}",
            format.name,
            path.display(),
            of_runs.name
        );
    }
    options.fit_a_run().map_err(anyhow::Error::msg)?;
    let (folder, record) = RunFolder::open(path)?;
    Ok(HistorySource {
        path: path.to_owned(),
        reading: ParsedHistory::of(folder.run_operations(&record)?.recording_with_refusals()),
        format: of_runs,
        run: Some((folder, record)),
    })
}

/// The file of a test's folder that tells most.
fn history(folder: &Path) -> Option<PathBuf> {
    let names = HISTORIES
        .iter()
        .flat_map(|name| [(*name).to_owned(), format!("{name}.gz")]);
    let mut paths = names.map(|name| folder.join(name));
    paths.find(|path| path.metadata().is_ok_and(|file| file.len() > 0))
}

fn no_history(folder: &Path) -> String {
    let inside = fs::read_dir(folder).into_iter().flatten().flatten();
    let last = inside
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
        .max();
    let hint = last.map(|last| format!("; name a folder within it, such as {}", last.display()));
    format!(
        "{} is not the folder of a run or a test: it has none of manifest.json, {}{}",
        folder.display(),
        HISTORIES.join(", "),
        hint.unwrap_or_default()
    )
}

fn named(name: &str) -> anyhow::Result<&'static Format> {
    let Some(format) = format::ENTRIES.iter().find(|format| format.name == name) else {
        let names = format::names().collect::<Vec<_>>().join(", ");
        bail!("there is no format {name:?}; choose one of: {names}");
    };
    Ok(format)
}

pub(super) fn at(path: &Path, line: u64, what: impl Display) -> anyhow::Error {
    anyhow::anyhow!("{}:{line}: {what}", path.display())
}

/// A test that was stopped has only its log.
const HISTORIES: [&str; 5] = [
    "history.edn",
    "history.json",
    "history.jsonl",
    "history.txt",
    "jepsen.log",
];
