//! Finds the separator, the names and the rows of a table.
//!
//! The last row without numbers before the data names the columns. A title may stand above it, and a row of units below it. Fields may
//! be empty, so that columns can differ in length.

use super::super::TableError;
use super::super::numbers::{are_several, is_number};
use super::super::text::lines;
use super::super::unit::{Unit, words};
use csv::StringRecord;
use std::collections::BTreeSet;

pub(crate) struct Sheet<'a> {
    pub(crate) names: Vec<String>,
    pub(crate) separator: u8,
    /// The unit that the title names.
    pub(super) unit: Option<Unit>,
    /// The rows, and how many lines come before them.
    pub(crate) rows: (&'a str, u64),
}

impl<'a> Sheet<'a> {
    /// `None` if the text has no rows.
    pub(crate) fn of(text: &'a str) -> Result<Option<Self>, TableError> {
        let named = |line: &str| {
            let rest = line.trim_matches('"').strip_prefix("sep=")?;
            Some(rest.bytes().next().unwrap_or(b'\t'))
        };
        let mut lines = lines(text).filter(|(_, line)| !is_blank(line)).peekable();
        let given = lines.next_if(|(_, line)| named(line).is_some());
        let given = given.and_then(|(_, line)| named(line));
        let (mut comment, mut unit) = (None, None);
        while let Some((_, line)) = lines.next_if(|(_, line)| is_comment(line)) {
            comment = Some(line.trim_start_matches('#').trim());
        }
        for _ in 0..title_lines(lines.clone()) {
            unit = unit.or(lines.next().and_then(|(_, title)| Unit::of(title).ok()?));
        }
        let Some((line, _)) = lines.peek().copied() else {
            return Ok(None);
        };
        let after = |line: u64| {
            let lines = text.split_inclusive('\n').take(line as usize);
            &text[lines.map(str::len).sum::<usize>()..]
        };
        let whole = |line: u64| after(line - 1).lines().next().unwrap_or_default();
        let rows = lines.clone().map(|(_, line)| line);
        let separator = given.unwrap_or_else(|| separator(whole(line), rows));
        let (mut names, mut before) = (fields(whole(line), separator), line);
        let is_datum = |name: &String| is_number(name) || is_spoilt(name);
        // The rows of a log may also have a time of day, or the same word.
        let below = lines.clone().nth(1).map(|(_, row)| fields(row, separator));
        let is_logged = |name: &String| {
            name.starts_with(|it: char| it.is_ascii_digit()) && name.contains(':')
                || below.as_ref().is_some_and(|row| row.contains(name))
        };
        let has_datum = names.iter().any(is_datum);
        if names
            .iter()
            .all(|name| name.is_empty() || is_datum(name) || has_datum && is_logged(name))
        {
            before -= 1;
            // NumPy and gnuplot write the names as a comment.
            let commented = comment.map(|comment| fields(comment, separator));
            let count = names.len();
            names = match commented.filter(|commented| commented.len() == count) {
                Some(commented) => commented,
                None if names[1..].iter().all(String::is_empty) => vec![String::new(); count],
                None => (1..=count)
                    .map(|number| format!("column {number}"))
                    .collect(),
            };
        } else if let Some((next, _)) = lines.nth(1) {
            let mut units = fields(whole(next), separator);
            let dashes = units
                .iter_mut()
                .filter(|it| ["-", "–", "—"].contains(&it.as_str()));
            dashes.for_each(String::clear);
            if units.len() == names.len() && units.iter().all(|it| it.is_empty() || is_unit(it)) {
                before = next;
                for (name, unit) in names.iter_mut().zip(&units).filter(|it| !it.1.is_empty()) {
                    *name = format!("{name} ({})", words(unit).concat());
                }
            }
        }
        let mut seen = BTreeSet::new();
        if let Some(twice) = names
            .iter()
            .find(|name| !name.is_empty() && !seen.insert(*name))
        {
            return Err(TableError::new(
                line,
                format!("two columns are called {twice:?}"),
            ));
        }
        let rows = (after(before), before);
        Ok(Some(Self {
            names,
            separator,
            unit,
            rows,
        }))
    }

    /// The column of a name, whatever its letter case and the signs between its words.
    pub(crate) fn place(&self, name: &str) -> Option<usize> {
        self.names
            .iter()
            .position(|other| words(other).concat() == words(name).concat())
    }

    /// Calls `take` with the line and the fields of every row.
    pub(super) fn each(&self, take: &mut dyn FnMut(u64, &StringRecord)) -> Result<(), TableError> {
        let (rows, before) = self.rows;
        let (mut reader, mut row) = (reader(rows, self.separator), StringRecord::new());
        loop {
            let start = reader.position().clone();
            let read = reader.read_record(&mut row);
            // The reader is behind the row by now, whatever blank lines came before it.
            let line = before + reader.position().line().max(2) - 1;
            if !read.map_err(|error| TableError::new(line, error))? {
                return Ok(());
            }
            if let Some(cell) = row.iter().find(|cell| cell.contains('\n')) {
                let text = &rows[start.byte() as usize..reader.position().byte() as usize];
                if !quotes_are_closed(text, self.separator) || self.has_rows(cell) {
                    let blank = text.len() - text.trim_start_matches('\n').len();
                    let reason = "a quote opens here and is not closed, so the rows below it would be lost; close or remove it";
                    return Err(TableError::new(
                        before + start.line() + blank as u64,
                        reason,
                    ));
                }
            }
            if self.separator == b' ' {
                row = row.iter().filter(|field| !field.is_empty()).collect();
            }
            let (has, needs) = (row.len(), self.names.len());
            let Some(first) = row.iter().find(|field| !field.is_empty()) else {
                continue;
            };
            let is_remark = is_comment(first) && (has != needs || needs == 1);
            if is_remark || SUMS.iter().any(|sum| first.eq_ignore_ascii_case(sum)) && needs > 1 {
                continue;
            }
            if has != needs {
                return Err(TableError::new(
                    line,
                    format!("there are {has} fields, but {needs} columns"),
                ));
            }
            take(line, &row);
        }
    }

    /// Whether a cell of several lines has swallowed rows, because a second stray quote seems to close it.
    fn has_rows(&self, cell: &str) -> bool {
        cell.lines().skip(1).any(|line| {
            let fields = fields(line, self.separator);
            fields.len() == self.names.len() && fields.iter().any(|field| is_number(field))
        })
    }
}

/// Whether every quoted field of a row ends with its closing quote (RFC 4180 §2).
fn quotes_are_closed(row: &str, separator: u8) -> bool {
    let separator = char::from(separator);
    let mut rest = row.trim_start_matches('\n');
    loop {
        if let Some(mut inside) = rest.strip_prefix('"') {
            rest = loop {
                match inside.split_once('"') {
                    Some((_, after)) if after.starts_with('"') => inside = &after[1..],
                    Some((_, after)) => break after,
                    None => return false,
                }
            };
            if !rest
                .split(separator)
                .next()
                .unwrap_or_default()
                .trim()
                .is_empty()
            {
                return false;
            }
        }
        match rest.split_once(separator) {
            Some((_, next)) => rest = next,
            None => return true,
        }
    }
}

/// How many lines stand above the names: those before a blank line, or those with fewer fields than the names have.
fn title_lines<'a>(lines: impl Iterator<Item = (u64, &'a str)>) -> usize {
    let filled = |line: &str| {
        let separator = separator(line, std::iter::empty());
        let mut fields = fields(line, if separator == b' ' { NONE } else { separator });
        fields.retain(|field| !field.is_empty());
        let is_text = |field: &String| !is_number(field) && !is_spoilt(field) && !is_unit(field);
        fields.iter().all(is_text).then_some(fields.len())
    };
    let heads = lines
        .take(MOST_ABOVE)
        .map_while(|(line, text)| Some((line, filled(text)?)));
    let heads: Vec<_> = heads.collect();
    let is_title = |pair: &[(u64, usize)]| pair[0].1 < pair[1].1 || pair[0].0 + 1 < pair[1].0;
    heads
        .windows(2)
        .rposition(is_title)
        .map_or(0, |last| last + 1)
}

/// The separator of a table with this first line. [`NONE`] if it has one column.
fn separator<'a>(first: &str, lines: impl Iterator<Item = &'a str>) -> u8 {
    let mut lines = lines.take(LOOKED_AT);
    let found = b"\t;|,"
        .iter()
        .copied()
        .find(|separator| fields(first, *separator).len() > 1);
    match found {
        // `0,05` is one number, and so is `1,5` above `2`.
        Some(b',')
            if is_number(first)
                && lines.any(|line| {
                    !line.contains(',')
                        || line.split(',').nth(1).is_some_and(|rest| {
                            rest.len() > 1 && rest.starts_with('0') && !rest.contains('.')
                        })
                        || line.ends_with('s')
                }) =>
        {
            NONE
        }
        Some(separator) => separator,
        None if is_number(first) => {
            match first.contains(' ') && (are_several(first) || lines.any(are_several)) {
                true => b' ',
                false => NONE,
            }
        }
        None => {
            let count = fields(first, b' ').len();
            let is_row = |line: &str| {
                line.split_whitespace().count() == count
                    && line
                        .split_whitespace()
                        .all(|word| Unit::named(word).is_none())
            };
            let is_spaced = count > 1
                && lines
                    .skip(1)
                    .all(|line| line.starts_with('#') || is_row(line));
            if is_spaced { b' ' } else { NONE }
        }
    }
}

pub(crate) fn fields(line: &str, separator: u8) -> Vec<String> {
    let row = reader(line, separator)
        .into_records()
        .next()
        .and_then(Result::ok)
        .unwrap_or_default();
    let fields = row
        .iter()
        .filter(|field| separator != b' ' || !field.is_empty());
    fields.map(str::to_owned).collect()
}

fn reader(text: &str, separator: u8) -> csv::Reader<&[u8]> {
    let mut builder = csv::ReaderBuilder::new();
    builder
        .trim(csv::Trim::All)
        .has_headers(false)
        .flexible(true);
    builder.delimiter(separator).from_reader(text.as_bytes())
}

fn is_blank(line: &str) -> bool {
    line.chars()
        .all(|letter| ",;|\"".contains(letter) || letter.is_whitespace())
}

/// A column may be called `#`, and a spreadsheet's errors begin with it.
fn is_comment(line: &str) -> bool {
    let rest = line.strip_prefix('#');
    rest.is_some_and(|rest| !rest.starts_with([',', ';', '\t'])) && !is_spoilt(line)
}

fn is_unit(field: &str) -> bool {
    matches!(&words(field)[..], [word] if Unit::named(word).is_some())
}

/// Whether a field stands where a number should, and so is no name.
fn is_spoilt(field: &str) -> bool {
    let is_error = field.starts_with('#') && !field.contains(' ') && field.ends_with(['!', '?']);
    let is_fraction = |word: &str| {
        word.contains(['.', '．']) && word.chars().all(|it| it.is_numeric() || ".．".contains(it))
    };
    is_error
        || field.parse::<f64>().is_ok()
        || ["n/a", "#n/a", "na", "null"].contains(&field.to_lowercase().as_str())
        || field.split(' ').next_back().is_some_and(is_fraction)
}

/// No text has this byte.
const NONE: u8 = 0;
/// How many rows decide what a table looks like.
pub(super) const LOOKED_AT: usize = 1_000;
const MOST_ABOVE: usize = 10;
/// What a spreadsheet's row that sums up the others begins with.
const SUMS: [&str; 6] = ["total", "total:", "grand total", "sum", "average", "mean"];
