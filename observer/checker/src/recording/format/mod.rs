//! The seam of recording formats. Each has a file and an entry in the list, which is all that the command line needs.

mod edn;
mod entry;
mod form;
mod jepsen_log;
mod jsonl;
mod lines;
mod ops_csv;
mod porcupine_kv;

pub(super) use entry::NOT_FOUND;
pub use form::value;

use super::Recording;
use std::fmt::Display;
use std::io::{BufRead, Cursor, Read as _};
use tidemark_history::history::HistoryError;

/// An entry in the list of formats, named after its file.
#[derive(Debug)]
pub struct Format {
    /// The name that `--format` takes.
    pub name: &'static str,
    /// A one-sentence description for tables.
    pub about: &'static str,
    /// The model to check such files against, unless the user names one.
    pub model: &'static str,
    /// Whether a file that begins like this is probably in this format.
    pub looks_like: fn(&str) -> bool,
    read: fn(&mut dyn BufRead) -> Result<Recording, RecordingError>,
}

/// A file that is not a valid recording, and the line that shows it.
#[derive(Debug, thiserror::Error)]
#[error("{line}: {what}")]
pub struct RecordingError {
    /// The line, from 1.
    pub line: u64,
    /// What is wrong there.
    pub what: String,
}

/// Every format, in the order in which they are tried.
pub const FORMATS: [Format; 5] = [
    ops_csv::FORMAT,
    jepsen_log::FORMAT,
    porcupine_kv::FORMAT,
    edn::FORMAT,
    jsonl::FORMAT,
];

/// The names of all formats.
pub fn names() -> impl Iterator<Item = &'static str> {
    FORMATS.iter().map(|format| format.name)
}

/// Reads a recording in this format, or in the one that its beginning looks like. Returns the format as well. Fails if the
/// file looks like no format or has no operations.
pub fn read(
    mut input: impl BufRead,
    format: Option<&'static Format>,
) -> Result<(Recording, &'static Format), RecordingError> {
    let mut head = Vec::new();
    let read = input.by_ref().take(HEAD).read_to_end(&mut head);
    read.map_err(|error| RecordingError::new(1, error))?;
    let format = match format {
        Some(format) => format,
        None => guess(&String::from_utf8_lossy(&head))?,
    };
    let recording = (format.read)(&mut Cursor::new(head).chain(input))?;
    if recording.operations.is_empty() {
        let what = format!("it contains no operations when read as {}", format.name);
        return Err(RecordingError::new(1, what));
    }
    Ok((recording, format))
}

fn guess(head: &str) -> Result<&'static Format, RecordingError> {
    if head.trim().is_empty() {
        return Err(RecordingError::new(1, "the file is empty"));
    }
    let format = FORMATS.iter().find(|format| (format.looks_like)(head));
    format.ok_or_else(|| {
        let names = names().collect::<Vec<_>>().join(", ");
        let what = format!("its format cannot be recognized; name it with --format: {names}");
        RecordingError::new(1, what)
    })
}

impl From<HistoryError> for RecordingError {
    fn from(error: HistoryError) -> Self {
        let (line, what) = error.place();
        Self { line, what }
    }
}

impl RecordingError {
    pub(super) fn new(line: u64, what: impl Display) -> Self {
        let what = what.to_string();
        Self { line, what }
    }
}

/// How much of a file is examined to guess its format, in bytes.
const HEAD: u64 = 1 << 16;
