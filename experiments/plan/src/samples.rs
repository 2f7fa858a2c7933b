//! Reads measured latencies from files, for predictions and for `samples` in plans. `format/` has the formats.

mod column;
mod counts;
mod format;
mod numbers;
mod table;
mod text;
mod unit;

pub(crate) use format::sheet::{Sheet, fields};
pub(crate) use numbers::{number, split};
pub use table::LatencyTable;
pub use {column::LatencyColumn, table::subject, unit::Unit};

use serde_json::{Map, Value, json};
use std::fmt::Display;
use std::fs::File;
use std::path::Path as FilePath;
use thiserror::Error;
use tidemark_support::diagnostic::error::PlanError;
use tidemark_support::diagnostic::path::Path;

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
        // It may quote a line of any length.
        if reason.len() > 2 * QUOTED {
            let ends =
                [QUOTED, reason.len() - QUOTED].map(|index| reason.floor_char_boundary(index));
            reason.replace_range(ends[0]..ends[1], " … ");
        }
        Self { line, reason }
    }
}

/// Makes the paths of a plan's sample files relative to the plan.
pub fn place_files(plan: &FilePath, table: &mut toml::Table) {
    for (key, value) in table.iter_mut() {
        match value {
            toml::Value::Table(samples) if key == SAMPLES => {
                if let Some(toml::Value::String(file)) = samples.get_mut(FILE) {
                    *file = plan.with_file_name(&*file).to_string_lossy().into_owned();
                }
            }
            toml::Value::Table(table) => place_files(plan, table),
            toml::Value::Array(items) => {
                let tables = items.iter_mut().filter_map(toml::Value::as_table_mut);
                tables.for_each(|table| place_files(plan, table));
            }
            _ => {}
        }
    }
}

/// Replaces each `samples = { file = … }` with the latencies in the file, so that the plan no longer needs it.
pub fn read_files(value: &mut Value, path: &Path, errors: &mut Vec<PlanError>) {
    each_file(value, path, &mut |path, from| {
        let law = read_file(from).and_then(|(file, column)| law(file, &column));
        law.map_err(|reason| errors.push(PlanError::new(path, reason)))
            .ok()
    });
}

/// The files that a plan's `samples` name and that can be read, each with its column.
#[must_use]
pub fn columns(mut value: Value) -> Vec<(String, LatencyColumn)> {
    let (mut columns, mut seen) = (Vec::new(), Vec::new());
    each_file(&mut value, &Path::default(), &mut |_, from| {
        if !seen.contains(from) {
            seen.push(from.clone());
            columns.extend(read_file(from).map(|(file, column)| (file.to_owned(), column)));
        }
        None
    });
    columns
}

/// The columns of a file, for a message that asks for one.
#[must_use]
pub fn listed(table: &LatencyTable) -> String {
    match &table.names[..] {
        [only] if only.is_empty() => "1 (its only column)".to_owned(),
        names if names == ["column 1", "column 2"] => "column 1, column 2 (if it is one column with decimal commas, add a first row that names it)".to_owned(),
        names => names.join(", "),
    }
}

type Options = Map<String, Value>;

/// Calls `read` with every table that names a file. What it returns takes the place of `samples`.
fn each_file(
    value: &mut Value,
    path: &Path,
    read: &mut dyn FnMut(Path, &Options) -> Option<Options>,
) {
    match value {
        Value::Object(fields) => {
            let from = fields.get(SAMPLES).and_then(Value::as_object);
            let from = from.filter(|from| from.contains_key(FILE));
            if let Some(law) = from.and_then(|from| read(path.key(SAMPLES), from)) {
                fields.shift_remove(SAMPLES);
                return fields.extend(law);
            }
            for (key, value) in fields {
                each_file(value, &path.key(key), read);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                each_file(item, &path.index(index), read);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn read_file(from: &Options) -> Result<(&str, LatencyColumn), String> {
    if let Some(key) = from
        .keys()
        .find(|key| ![FILE, COLUMN, UNIT].contains(&key.as_str()))
    {
        return Err(format!(
            "unknown key {key}; choose {FILE}, {COLUMN} or {UNIT}"
        ));
    }
    let Some(file) = from[FILE].as_str() else {
        return Err(format!("{FILE} is {}, but must be text", from[FILE]));
    };
    let unit = from.get(UNIT).map(|unit| {
        let named = unit.as_str().and_then(Unit::named);
        named.ok_or_else(|| format!("{UNIT} is {unit}; choose ns, us, ms or s"))
    });
    let opened = File::open(file).map_err(|error| format!("{file} cannot be read: {error}"))?;
    let located = |error: TableError| format!("{file}:{error}");
    let table = LatencyTable::open(opened).map_err(located)?;
    let index = match from.get(COLUMN) {
        None => table.evident(),
        Some(Value::Number(number)) => table.place(&number.to_string()),
        Some(column) => column.as_str().and_then(|name| table.place(name)),
    };
    let Some(index) = index else {
        let names = listed(&table);
        return Err(match from.get(COLUMN) {
            None => format!("{COLUMN} is missing; {file} has {names}"),
            Some(column) => format!("{COLUMN} is {column}, but {file} has {names}"),
        });
    };
    Ok((
        file,
        table.latencies(index, unit.transpose()?).map_err(located)?,
    ))
}

/// The distribution of a column, as a plan writes it.
fn law(file: &str, column: &LatencyColumn) -> Result<Options, String> {
    let law = match column.samples() {
        Ok(samples) if samples.len() > MOST_IN_A_PLAN => {
            let count = samples.len();
            return Err(format!(
                "{file} has {count} values, but a plan takes at most {MOST_IN_A_PLAN}; keep a random part of them"
            ));
        }
        Ok(samples) => {
            json!({ SAMPLES: samples.iter().copied().map(column::span).collect::<Vec<_>>() })
        }
        Err(distribution) => json!(distribution),
    };
    serde_json::from_value(law).map_err(|error| error.to_string())
}

/// About a month. Longer latencies must be in the wrong unit.
pub const LONGEST_MS: f64 = 2.6e9;
/// Every run keeps them in its manifest.
const MOST_IN_A_PLAN: usize = 1_000_000;
const SAMPLES: &str = "samples";
const FILE: &str = "file";
const COLUMN: &str = "column";
const UNIT: &str = "unit";

#[cfg(test)]
mod tests;
/// How many bytes of each end of a long message are kept.
const QUOTED: usize = 300;
