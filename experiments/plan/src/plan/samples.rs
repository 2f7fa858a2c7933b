//! Reads measured latencies from CSV files, for predictions and for `samples` in plans: one measurement per row, in milliseconds.
//!
//! A first row without numbers names the columns. Fields may be empty, so that columns can differ in length.

use serde_json::{Map, Value, json};
use std::io::Read;
use std::path::Path as FilePath;
use std::time::Duration;
use thiserror::Error;
use tidemark_proto::span::Span;
use tidemark_support::diagnostic::error::PlanError;
use tidemark_support::diagnostic::path::Path;
use tidemark_support::diagnostic::source;

/// The columns of a file. Only the columns that are asked for must hold latencies.
#[derive(Debug)]
pub struct Table {
    /// The names of the columns; a single empty one if the file has no names.
    pub names: Vec<String>,
    rows: Vec<csv::StringRecord>,
}

/// An error in a file, with its line.
#[derive(Debug, Error)]
#[error("{line}: {reason}")]
pub struct TableError {
    /// The line, from 1.
    pub line: u64,
    /// The error, in words.
    pub reason: String,
}

impl Table {
    /// Reads a CSV file. Several columns must have names.
    pub fn read(file: impl Read) -> Result<Self, TableError> {
        let mut reader = csv::ReaderBuilder::new()
            .trim(csv::Trim::All)
            .has_headers(false)
            .from_reader(file);
        let rows: Result<Vec<_>, _> = reader.records().collect();
        let mut rows = rows.map_err(|error| wrong(&error))?;
        let refuse = |reason: String| Err(TableError { line: 1, reason });
        let Some(first) = rows.first() else {
            return refuse("the file is empty".to_owned());
        };
        let names: Vec<String> = if first.iter().any(|field| field.parse::<f64>().is_err()) {
            rows.remove(0).iter().map(str::to_owned).collect()
        } else if first.len() == 1 {
            vec![String::new()]
        } else {
            return refuse(format!("the {} columns have no names", first.len()));
        };
        let mut seen = names.iter().enumerate();
        if let Some((_, twice)) = seen.find(|(place, name)| names[..*place].contains(name)) {
            return refuse(format!("two columns are called {twice:?}"));
        }
        Ok(Self { names, rows })
    }

    /// The latencies of a column, in milliseconds. There must be one at least.
    pub fn column(&self, place: usize) -> Result<Vec<f64>, TableError> {
        let name = match self.names[place].as_str() {
            "" => "the latency",
            name => name,
        };
        if let Some(unit) = other_unit(name) {
            let reason = format!(
                "the column {name} is in {unit}, but must be in milliseconds; convert and rename it"
            );
            return Err(TableError { line: 1, reason });
        }
        let mut column = Vec::new();
        for row in &self.rows {
            match (&row[place], row[place].parse::<f64>()) {
                ("", _) => {}
                (_, Ok(ms)) if (0.0..=LONGEST_MS).contains(&ms) => column.push(ms),
                (text, _) => {
                    let reason = format!(
                        "{name} is {text:?}, but must be milliseconds from 0 to {LONGEST_MS}"
                    );
                    let line = row.position().map_or(1, csv::Position::line);
                    return Err(TableError { line, reason });
                }
            }
        }
        if column.is_empty() {
            let reason = format!("{name} is missing: no row has one");
            return Err(TableError { line: 1, reason });
        }
        Ok(column)
    }
}

/// The unit at the end of a column's name, like `rtt_seconds` or `rtt (us)`, unless it is milliseconds.
fn other_unit(name: &str) -> Option<&str> {
    let mut words = name.split(|c: char| !c.is_alphanumeric());
    let last = words.rfind(|word| !word.is_empty())?;
    let is_other = OTHER_UNITS.contains(&last.to_lowercase().as_str());
    // On its own, `s` is a part of the round trip.
    (is_other && name != "s").then_some(last)
}

fn wrong(error: &csv::Error) -> TableError {
    let line = error.position().map_or(1, csv::Position::line);
    let reason = match error.kind() {
        csv::ErrorKind::UnequalLengths {
            expected_len, len, ..
        } => format!("there are {len} fields, but {expected_len} columns"),
        csv::ErrorKind::Utf8 { .. } => "it is not UTF-8".to_owned(),
        _ => error.to_string(),
    };
    TableError { line, reason }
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
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                let path = path.key(key);
                match value {
                    Value::Object(from) if key == SAMPLES && from.contains_key(FILE) => {
                        match read_file(from) {
                            Ok(samples) => *value = samples,
                            Err(reason) => errors.push(PlanError::new(path, reason)),
                        }
                    }
                    _ => read_files(value, &path, errors),
                }
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                read_files(item, &path.index(index), errors);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn read_file(from: &Map<String, Value>) -> Result<Value, String> {
    let unknown = from
        .keys()
        .find(|key| ![FILE, COLUMN].contains(&key.as_str()));
    if let Some(key) = unknown {
        return Err(format!("unknown key {key}; choose {FILE} or {COLUMN}"));
    }
    let Some(file) = from[FILE].as_str() else {
        return Err(format!("{FILE} is {}, but must be text", from[FILE]));
    };
    let bytes = source::read(FilePath::new(file));
    let bytes = bytes.map_err(|error| format!("{file} cannot be read: {error}"))?;
    let located = |error: TableError| format!("{file}:{error}");
    let table = Table::read(&bytes[..]).map_err(located)?;
    let place = match (from.get(COLUMN), &table.names[..]) {
        (None, [_]) => Some(0),
        (None, _) => None,
        (Some(column), names) => names.iter().position(|name| column == name),
    };
    let Some(place) = place else {
        let names = table.names.join(", ");
        return Err(match from.get(COLUMN) {
            None => format!("{COLUMN} is missing; {file} has {names}"),
            Some(column) => format!("{COLUMN} is {column}, but {file} has {names}"),
        });
    };
    let samples = table.column(place).map_err(located)?;
    let span = |ms: &f64| Span(Duration::from_nanos((ms * 1e6).round() as u64)).to_string();
    Ok(json!(samples.iter().map(span).collect::<Vec<_>>()))
}

/// About a month. Longer latencies must be in the wrong unit.
#[doc(hidden)]
pub const LONGEST_MS: f64 = 2.6e9;
const OTHER_UNITS: [&str; 14] = [
    "ns",
    "nanos",
    "nanoseconds",
    "us",
    "µs",
    "usec",
    "micros",
    "microseconds",
    "s",
    "sec",
    "secs",
    "second",
    "seconds",
    "minutes",
];
const SAMPLES: &str = "samples";
const FILE: &str = "file";
const COLUMN: &str = "column";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_found_by_their_names() {
        let table = Table::read("s, a,at\n4,2,noon\n5,,\n".as_bytes()).unwrap();
        assert_eq!(table.names, ["s", "a", "at"]);
        assert_eq!(table.column(0).unwrap(), [4.0, 5.0]);
        assert_eq!(table.column(1).unwrap(), [2.0]);
        let table = Table::read("1.5\n2\n".as_bytes()).unwrap();
        assert_eq!(table.names, [""]);
        assert_eq!(table.column(0).unwrap(), [1.5, 2.0]);
    }

    /// If this fails, an error does not say what is wrong with a file, or where.
    #[test]
    fn what_has_no_latencies_is_refused_with_its_line() {
        for (text, said) in [
            ("", "1: the file is empty"),
            ("1,2\n", "1: the 2 columns have no names"),
            ("w,a,w\n", "1: two columns are called \"w\""),
            ("w\n", "1: w is missing"),
            ("w\n1\nx\n", "3: w is \"x\""),
            ("w\n-3\n", "2: w is \"-3\""),
            ("w\nNaN\n", "2: w is \"NaN\""),
            ("1\ninf\n", "2: the latency is \"inf\""),
            (
                "rtt_seconds\n0.001\n",
                "1: the column rtt_seconds is in seconds",
            ),
            ("RTT (us)\n900\n", "1: the column RTT (us) is in us"),
            ("w,a\n\n1,2\n1\n", "4: there are 1 fields, but 2 columns"),
        ] {
            let table = Table::read(text.as_bytes());
            let error = table.and_then(|table| table.column(0)).expect_err(text);
            assert!(error.to_string().starts_with(said), "{text:?}: {error}");
        }
        let error = Table::read(&b"w\n1\n\xff\n"[..]).expect_err("no text");
        assert_eq!(error.to_string(), "3: it is not UTF-8");
    }
}
