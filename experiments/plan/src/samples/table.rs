//! A file of latencies as named columns, whatever its format.

use super::column::LatencyColumn;
use super::format::{ColumnLayout, FORMATS};
use super::unit::{Unit, words};
use super::{TableError, text};
use std::fs::File;
use std::io::Read;

/// The columns of a file. Only the columns that are asked for must hold latencies.
#[derive(Debug)]
pub struct LatencyTable {
    /// The names of the columns; `column 1` and so on if the file has none, or an empty one for its only column.
    pub names: Vec<String>,
    text: String,
    format: usize,
    likely: Vec<usize>,
}

impl LatencyTable {
    /// Reads a file in any of the formats.
    pub fn read(file: impl Read) -> Result<Self, TableError> {
        let text = text::read(file)?;
        for (format, entry) in FORMATS.iter().enumerate() {
            if let Some(ColumnLayout { names, likely }) = (entry.layout)(&text)? {
                return Ok(Self {
                    names,
                    text,
                    format,
                    likely,
                });
            }
        }
        Err(TableError::new(1, "the file is empty"))
    }

    /// Like [`Self::read`], but refuses a file that is too long before reading it.
    #[doc(hidden)]
    pub fn open(file: File) -> Result<Self, TableError> {
        match file
            .metadata()
            .is_ok_and(|about| about.len() > text::MOST_BYTES)
        {
            true => Err(text::too_long()),
            false => Self::read(file),
        }
    }

    /// The latencies of a column, in milliseconds. There must be one at least.
    pub fn column(&self, index: usize) -> Result<Vec<f64>, TableError> {
        let column = self.latencies(index, None)?;
        let samples = column.samples().map(<[f64]>::to_vec);
        samples.map_err(|_| TableError::new(1, "the file has percentiles, not measurements"))
    }

    /// The measurements or percentiles of a column. `unit` is the unit that the user has named.
    #[doc(hidden)]
    pub fn latencies(&self, index: usize, unit: Option<Unit>) -> Result<LatencyColumn, TableError> {
        let found = (FORMATS[self.format].column)(&self.text, &self.names[index])?;
        LatencyColumn::of(&self.names[index], found, unit)
    }

    /// The column of a name. Unless one has exactly this name, letter case and units do not count. Columns without names
    /// have numbers, from 1.
    #[doc(hidden)]
    #[must_use]
    pub fn place(&self, name: &str) -> Option<usize> {
        let exact = self.names.iter().position(|other| other == name);
        let only = |form: fn(&str) -> Vec<String>| {
            let places = 0..self.names.len();
            let mut alike = places.filter(|index| form(&self.names[*index]) == form(name));
            alike.next().filter(|_| alike.next().is_none())
        };
        let has_unit = Unit::of(name) != Ok(None);
        let numbered = format!("column {name}");
        exact
            .or_else(|| self.names.iter().position(|other| *other == numbered))
            .or_else(|| (self.names == [""] && name == "1").then_some(0))
            .or_else(|| only(words))
            .or_else(|| only(subject).filter(|_| !has_unit && !subject(name).is_empty()))
    }

    /// The column that holds the latencies, if only one can.
    #[doc(hidden)]
    #[must_use]
    pub fn evident(&self) -> Option<usize> {
        match (&self.names[..], &self.likely[..]) {
            ([_], _) => Some(0),
            (_, [only]) => Some(*only),
            _ => None,
        }
    }
}

/// What a name says besides its unit: `Read Latency (us)` says `read`.
pub fn subject(name: &str) -> Vec<String> {
    let mut words = words(name);
    let mut place = 0;
    words.retain(|word| {
        place += 1;
        place == 1 || Unit::named(word).is_none() && word != "latency"
    });
    words
}
