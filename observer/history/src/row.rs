//! Reads the rows of one table, and the cells of a row by column.

use super::{Key, cell};
use bytes::Bytes;
use csv::{ByteRecord, Reader, ReaderBuilder};
use serde::Deserialize;
use std::fmt::Display;
use std::io::{self, Read};
use std::str::FromStr;
use std::time::Duration;
use tidemark_core::id::Actor;
use xxhash_rust::xxh3::xxh3_64;

/// An error in one of a run's tables, with the file and the line on which it was found.
#[derive(Debug, thiserror::Error)]
#[error("{file}:{line}: {what}")]
pub struct HistoryError {
    file: &'static str,
    line: u64,
    what: String,
}

impl HistoryError {
    /// Takes the error apart into its line number and its message.
    pub fn place(self) -> (u64, String) {
        (self.line, self.what)
    }
}

/// Reads the rows of one CSV table. An incomplete last row, which a killed process may leave, is dropped.
pub(super) struct RowReader<'a> {
    file: &'static str,
    columns: &'static [&'static str],
    /// The number of columns in the file's header. It may lack the last columns, and rows that were appended later may have them.
    width: usize,
    reader: Reader<LastByteReader<'a>>,
    /// The current row.
    record: ByteRecord,
    /// The row after the current one. Reading ahead shows whether the current row is the last, which alone can be incomplete.
    ahead: ByteRecord,
    has_row_ahead: bool,
    /// True if the table ended within a row, or before the end of its header.
    truncated: bool,
    keys: KeyCache,
}

impl<'a> RowReader<'a> {
    /// Starts reading the table called `file`. Fails unless its header has these columns, as far as its format goes.
    pub(super) fn new(
        input: Box<dyn Read + 'a>,
        file: &'static str,
        columns: &'static [&'static str],
    ) -> Result<Self, HistoryError> {
        let mut rows = Self {
            file,
            columns,
            width: columns.len(),
            reader: ReaderBuilder::new()
                .has_headers(false)
                .flexible(true)
                .buffer_capacity(BUFFER)
                .from_reader(LastByteReader {
                    input,
                    last: b'\n',
                    line: 0,
                }),
            record: ByteRecord::new(),
            ahead: ByteRecord::new(),
            has_row_ahead: true,
            truncated: false,
            keys: KeyCache::default(),
        };
        rows.read_ahead()?;
        let has_header = rows.advance()?;
        rows.truncated |= !has_header;
        if is_width_of_a_format(file, columns, rows.record.len()) {
            rows.width = rows.record.len();
        }
        let header = rows.record.iter();
        let names = columns[..rows.width].iter();
        let has_expected_columns = if has_header {
            header.eq(names.map(|name| name.as_bytes()))
        } else {
            // A run that was killed may have written only a part of the header.
            header
                .zip(names)
                .all(|(part, name)| name.as_bytes().starts_with(part))
        };
        if !has_expected_columns {
            return Err(HistoryError {
                file,
                line: 1,
                what: format!("its columns are not {}", columns.join(",")),
            });
        }
        Ok(rows)
    }

    pub(super) fn is_truncated(&self) -> bool {
        self.truncated
    }

    /// Fails if the last row was incomplete. To be called after all rows have been read.
    pub(super) fn whole(&self) -> Result<(), HistoryError> {
        if self.truncated {
            Err(self.error("the file ends within this row"))
        } else {
            Ok(())
        }
    }

    /// The next row; `None` at the end. Not to be called again after an error.
    pub(super) fn next(&mut self) -> Result<Option<Row<'_>>, HistoryError> {
        if !self.advance()? {
            return Ok(None);
        }
        Ok(Some(Row {
            file: self.file,
            columns: self.columns,
            width: self.width,
            record: &self.record,
            cells: std::str::from_utf8(self.record.as_slice()).unwrap_or_default(),
            keys: &mut self.keys,
        }))
    }

    /// Makes the row that was read ahead the current one. False if there is none, or if it is an incomplete last row.
    fn advance(&mut self) -> Result<bool, HistoryError> {
        std::mem::swap(&mut self.record, &mut self.ahead);
        if !self.has_row_ahead {
            return Ok(false);
        }
        self.read_ahead()?;
        let is_complete = self.reader.get_ref().last == b'\n'
            && self.record.len() >= self.width
            && is_width_of_a_format(self.file, self.columns, self.record.len());
        if !self.has_row_ahead && !is_complete {
            self.truncated = true;
            return Ok(false);
        }
        Ok(true)
    }

    /// Reads the next row of the file into `ahead`.
    fn read_ahead(&mut self) -> Result<(), HistoryError> {
        let has_row = self.reader.read_byte_record(&mut self.ahead);
        self.has_row_ahead = has_row.map_err(|error| self.error(error))?;
        Ok(())
    }

    /// An error at the line that the reader has reached.
    fn error(&self, what: impl Display) -> HistoryError {
        HistoryError {
            file: self.file,
            line: self.reader.position().line(),
            what: what.to_string(),
        }
    }
}

/// True if the table has this many columns in some format.
fn is_width_of_a_format(file: &str, columns: &[&str], width: usize) -> bool {
    width == columns.len() || crate::migrate::is_former_width(file, columns, width)
}

/// The index of a column, looked up at compile time.
#[derive(Clone, Copy)]
pub(super) struct Column(pub(super) usize);

impl Column {
    /// Finds a column by its name. In a `const` block, an unknown name is a compile error.
    pub(super) const fn of(columns: &[&str], name: &str) -> Self {
        let mut index = 0;
        while index < columns.len() {
            if is_same(columns[index].as_bytes(), name.as_bytes()) {
                return Self(index);
            }
            index += 1;
        }
        panic!("the table has no such column")
    }
}

/// Compares two byte strings, since `==` on slices cannot be used in a `const fn`.
const fn is_same(left: &[u8], right: &[u8]) -> bool {
    let mut index = 0;
    while index < left.len() && index < right.len() {
        if left[index] != right[index] {
            return false;
        }
        index += 1;
    }
    left.len() == right.len()
}

/// One row of a table, whose cells can be parsed by column.
pub(super) struct Row<'a> {
    file: &'static str,
    columns: &'static [&'static str],
    width: usize,
    record: &'a ByteRecord,
    /// The text of all cells, one after the other; empty if it is not UTF-8. Checking that once is much faster than checking each cell.
    cells: &'a str,
    keys: &'a mut KeyCache,
}

impl Row<'_> {
    pub(super) fn line(&self) -> u64 {
        self.record.position().map_or(0, csv::Position::line)
    }

    /// Fails unless the row has a cell for every column.
    pub(super) fn whole(&self) -> Result<(), HistoryError> {
        let cells = self.record.len();
        let columns = self.width;
        if cells >= columns && is_width_of_a_format(self.file, self.columns, cells) {
            Ok(())
        } else {
            Err(self.error(format!(
                "it has {cells} cells, the table has {columns} columns"
            )))
        }
    }

    /// An error about this row.
    pub(super) fn error(&self, what: impl Display) -> HistoryError {
        HistoryError {
            file: self.file,
            line: self.line(),
            what: what.to_string(),
        }
    }

    /// The text of a cell; empty if the row has no such cell.
    #[inline]
    pub(super) fn text(&self, column: Column) -> Result<&str, HistoryError> {
        let range = self.record.range(column.0).unwrap_or_default();
        (self.cells.get(range)).map_or_else(|| self.text_in_damaged_row(column), Ok)
    }

    #[cold]
    fn text_in_damaged_row(&self, column: Column) -> Result<&str, HistoryError> {
        std::str::from_utf8(self.record.get(column.0).unwrap_or_default())
            .map_err(|error| self.error(format_args!("{} is not text: {error}", self.name(column))))
    }

    /// Parses a cell with [`FromStr`].
    pub(super) fn value<T: FromStr<Err: Display>>(
        &self,
        column: Column,
    ) -> Result<T, HistoryError> {
        self.parse(column, self.text(column)?)
    }

    /// Parses a cell with [`FromStr`]; `None` if the cell is empty.
    pub(super) fn optional<T: FromStr<Err: Display>>(
        &self,
        column: Column,
    ) -> Result<Option<T>, HistoryError> {
        match self.text(column)? {
            "" => Ok(None),
            text => self.parse(column, text).map(Some),
        }
    }

    /// Parses a cell that holds values separated by spaces.
    pub(super) fn list<T: FromStr<Err: Display>>(
        &self,
        column: Column,
    ) -> Result<Vec<T>, HistoryError> {
        let words = self.text(column)?.split_ascii_whitespace();
        words.map(|text| self.parse(column, text)).collect()
    }

    /// Parses a cell that holds the name of an enum's variant.
    pub(super) fn word<'b, T: Deserialize<'b>>(
        &'b self,
        column: Column,
    ) -> Result<T, HistoryError> {
        T::deserialize(cell::word(self.text(column)?))
            .map_err(|error| self.error(format_args!("{}: {error}", self.name(column))))
    }

    /// Parses a cell that holds nanoseconds.
    pub(super) fn time(&self, column: Column) -> Result<Duration, HistoryError> {
        self.value(column).map(Duration::from_nanos)
    }

    pub(super) fn hex(&self, column: Column) -> Result<u64, HistoryError> {
        let text = self.text(column)?;
        u64::from_str_radix(text, 16)
            .map_err(|error| self.error(format_args!("{} {text:?}: {error}", self.name(column))))
    }

    /// Parses a cell that holds a key. A key that was read recently shares its memory with the earlier copy.
    pub(super) fn key(&mut self, column: Column) -> Result<Bytes, HistoryError> {
        let cell = self.record.get(column.0).unwrap_or_default();
        if let Some(key) = self.keys.get(cell) {
            return Ok(key);
        }
        let text = self.text(column)?;
        let key =
            Key::parse(text).ok_or_else(|| self.error(format_args!("key {text:?} is not hex")))?;
        self.keys
            .keep(self.record.get(column.0).unwrap_or_default(), &key);
        Ok(key)
    }

    /// Parses a cell that holds a vector clock, such as `n1:3 n2:1`.
    pub(super) fn clock(&self, column: Column) -> Result<Vec<(Actor, u64)>, HistoryError> {
        let words = self.text(column)?.split_ascii_whitespace();
        words
            .map(|text| {
                cell::entry(text).ok_or_else(|| {
                    self.error(format_args!(
                        "clock: {text:?} is not an entry; write it like n1:3"
                    ))
                })
            })
            .collect()
    }

    fn name(&self, column: Column) -> &'static str {
        self.columns[column.0]
    }

    fn parse<T: FromStr<Err: Display>>(
        &self,
        column: Column,
        text: &str,
    ) -> Result<T, HistoryError> {
        text.parse()
            .map_err(|error| self.error(format_args!("{} {text:?}: {error}", self.name(column))))
    }
}

/// The keys read last, so that a repeated key is not stored again.
struct KeyCache {
    /// Pairs of a cell's text and the key parsed from it, indexed by a hash of the text.
    slots: Vec<(Bytes, Bytes)>,
}

impl Default for KeyCache {
    fn default() -> Self {
        Self {
            slots: vec![(Bytes::new(), Bytes::new()); CACHED_KEYS],
        }
    }
}

impl KeyCache {
    /// The index in `slots` at which a cell with this text is cached.
    fn place(&self, cell: &[u8]) -> usize {
        xxh3_64(cell) as usize % self.slots.len()
    }

    /// The key that this cell was parsed to, if it is cached. An empty cell never matches, because it marks an unused slot.
    fn get(&self, cell: &[u8]) -> Option<Bytes> {
        let (cached_cell, key) = &self.slots[self.place(cell)];
        (cached_cell == cell && !cell.is_empty()).then(|| key.clone())
    }

    /// Caches a cell and its key, in place of whatever had the same slot.
    fn keep(&mut self, cell: &[u8], key: &Bytes) {
        let index = self.place(cell);
        let cached_cell = if cell == key {
            key.clone()
        } else {
            Bytes::copy_from_slice(cell)
        };
        self.slots[index] = (cached_cell, key.clone());
    }
}

/// Passes a file through and remembers its last byte, which shows whether the last line is complete. Fails if a line is too long.
struct LastByteReader<'a> {
    input: Box<dyn Read + 'a>,
    last: u8,
    /// The length of the current line so far, in bytes.
    line: usize,
}

impl Read for LastByteReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        if let Some(last) = buffer[..count].last() {
            self.last = *last;
        }
        let bytes_after_line_break = buffer[..count].iter().rev().position(|byte| *byte == b'\n');
        self.line = bytes_after_line_break.unwrap_or(self.line + count);
        if self.line > MAX_LINE_BYTES {
            let mib = MAX_LINE_BYTES >> 20;
            return Err(io::Error::other(format!(
                "the line is longer than {mib} MiB, the limit for a row"
            )));
        }
        Ok(count)
    }
}

/// How much of a file is read at a time, in bytes.
const BUFFER: usize = 1 << 18;
const MAX_LINE_BYTES: usize = 64 << 20;
const CACHED_KEYS: usize = 1 << 12;
