//! Reads measured latencies from files, for predictions and for `samples` in plans. `format/` has the formats.

mod column;
mod counts;
mod format;
mod numbers;
mod omissions;
pub(crate) mod row;
pub mod stored;
mod table;
mod text;
mod unit;

pub(crate) use numbers::{is_number, number, split};
pub use table::LatencyTable;
pub(crate) use unit::words;
pub use {column::LatencyColumn, table::subject, unit::Unit};

use crate::file_version::FileVersion;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::sync::{Arc, Mutex, PoisonError};
use thiserror::Error;
use tidemark_console::diagnostic::error::PlanError;
use tidemark_console::diagnostic::path::Path;
use tidemark_network::Distribution;
use tidemark_network::distribution::DistributionSpec;

/// An error in a file, with its line.
#[derive(Debug, Error)]
#[error("{line}: {reason}")]
pub struct TableError {
    /// The line, from 1.
    pub line: u64,
    /// The error, in words.
    pub reason: String,
}

impl TableError {
    fn new(line: u64, reason: impl Display) -> Self {
        let mut reason = reason.to_string();
        // The reason may quote a line of any length, so the middle of a long one is cut out.
        if reason.len() > 2 * KEPT_MESSAGE_BYTES {
            let cut_from = reason.floor_char_boundary(KEPT_MESSAGE_BYTES);
            let cut_until = reason.floor_char_boundary(reason.len() - KEPT_MESSAGE_BYTES);
            reason.replace_range(cut_from..cut_until, " … ");
        }
        Self { line, reason }
    }
}

/// Replaces each `samples = { file = … }` with the latencies in the file, so that the plan no longer needs it.
pub fn read_files(value: &mut Value, path: &Path, errors: &mut Vec<PlanError>) {
    for_each_file(value, path, &mut |path, file_options| {
        let distribution =
            read_file(file_options).and_then(|(file, column)| distribution_options(file, &column));
        match distribution {
            Ok(distribution) => Some(distribution),
            Err(reason) => {
                errors.push(PlanError::new(path, reason));
                None
            }
        }
    });
}

/// Reads each latency file that a plan's `samples` name, and returns its path with the chosen column. Unreadable files are left out.
#[must_use]
pub fn columns(mut value: Value) -> Vec<(String, Arc<LatencyColumn>)> {
    let mut columns = Vec::new();
    let mut seen = Vec::new();
    for_each_file(&mut value, &Path::default(), &mut |_, file_options| {
        if !seen.contains(file_options) {
            seen.push(file_options.clone());
            columns.extend(read_file(file_options).map(|(file, column)| (file.to_owned(), column)));
        }
        None
    });
    columns
}

/// Lists the columns of a file, for an error message that asks the user to choose one.
#[must_use]
pub fn listed(table: &LatencyTable) -> String {
    match &table.names[..] {
        [only] if only.is_empty() => "1 (its only column)".to_owned(),
        names if names == ["column 1", "column 2"] => "column 1, column 2 (if it is one column with decimal commas, add a first row that names it)".to_owned(),
        names => names.join(", "),
    }
}

type Options = Map<String, Value>;

/// Calls `read` with every `samples = { file = … }` within `value`. If `read` returns keys, they replace `samples`.
fn for_each_file(
    value: &mut Value,
    path: &Path,
    read: &mut dyn FnMut(Path, &Options) -> Option<Options>,
) {
    match value {
        Value::Object(fields) => {
            let file_options = fields.get(SAMPLES).and_then(Value::as_object);
            let file_options = file_options.filter(|file_options| file_options.contains_key(FILE));
            if let Some(distribution) =
                file_options.and_then(|file_options| read(path.key(SAMPLES), file_options))
            {
                fields.shift_remove(SAMPLES);
                return fields.extend(distribution);
            }
            for (key, value) in fields {
                for_each_file(value, &path.key(key), read);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                for_each_file(item, &path.index(index), read);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Reads the latencies that a table like `{ file = …, column = …, unit = … }` selects. Returns the file's path with them.
///
/// The result is cached for as long as the file stays the same, so the cells of a sweep and its description share one reading.
fn read_file(file_options: &Options) -> Result<(&str, Arc<LatencyColumn>), String> {
    static COLUMNS: Mutex<BTreeMap<(FileVersion, String), Arc<LatencyColumn>>> =
        Mutex::new(BTreeMap::new());
    if let Some(key) = file_options
        .keys()
        .find(|key| ![FILE, COLUMN, UNIT].contains(&key.as_str()))
    {
        return Err(format!(
            "unknown key {key}; choose {FILE}, {COLUMN} or {UNIT}"
        ));
    }
    let Some(file) = file_options[FILE].as_str() else {
        return Err(format!(
            "{FILE} is {}, but must be text",
            file_options[FILE]
        ));
    };
    let cache_key =
        FileVersion::of(file.as_ref()).map(|version| (version, json!(file_options).to_string()));
    let mut columns = COLUMNS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = cache_key.as_ref().and_then(|key| columns.get(key)) {
        return Ok((file, Arc::clone(known)));
    }
    let column = Arc::new(read_column(file, file_options)?);
    columns.extend(cache_key.map(|key| (key, Arc::clone(&column))));
    Ok((file, column))
}

/// Reads the column of `file` that `file_options` select.
fn read_column(file: &str, file_options: &Options) -> Result<LatencyColumn, String> {
    let unit = file_options.get(UNIT).map(|unit| {
        let named = unit.as_str().and_then(Unit::named);
        named.ok_or_else(|| format!("{UNIT} is {unit}; choose ns, us, ms or s"))
    });
    let opened = File::open(file).map_err(|error| format!("{file} cannot be read: {error}"))?;
    let located = |error: TableError| format!("{file}:{error}");
    let table = LatencyTable::open(opened).map_err(located)?;
    let index = match file_options.get(COLUMN) {
        None => table.evident(),
        Some(Value::Number(number)) => table.place(&number.to_string()),
        Some(column) => column.as_str().and_then(|name| table.place(name)),
    };
    let Some(index) = index else {
        let names = listed(&table);
        return Err(match file_options.get(COLUMN) {
            None => format!("{COLUMN} is missing; {file} has {names}"),
            Some(column) => format!("{COLUMN} is {column}, but {file} has {names}"),
        });
    };
    table.latencies(index, unit.transpose()?).map_err(located)
}

/// The keys that describe a column's latencies in a plan: `samples` with every value, or `percentiles`.
fn distribution_options(file: &str, column: &LatencyColumn) -> Result<Options, String> {
    let distribution = match column.samples() {
        Ok(samples) if samples.len() > MAX_SAMPLES_IN_PLAN => {
            let count = samples.len();
            return Err(format!(
                "{file} has {count} values, but a plan takes at most {MAX_SAMPLES_IN_PLAN}; keep a random part of them"
            ));
        }
        Ok(samples) => {
            let samples =
                DistributionSpec::Samples(samples.iter().copied().map(column::span).collect());
            json!(Distribution::try_from(samples).map_err(|error| error.to_string())?)
        }
        Err(distribution) => json!(distribution),
    };
    serde_json::from_value(distribution).map_err(|error| error.to_string())
}

/// The longest accepted latency, about a month. Anything longer must be in the wrong unit.
pub const LONGEST_MS: f64 = 2.6e9;
/// The limit on the latency samples in a plan, because every run holds them in memory.
const MAX_SAMPLES_IN_PLAN: usize = 1_000_000;
const SAMPLES: &str = "samples";
const FILE: &str = "file";
const COLUMN: &str = "column";
const UNIT: &str = "unit";
/// How many bytes are kept at each end of a long error message.
const KEPT_MESSAGE_BYTES: usize = 300;

#[cfg(test)]
mod tests;
