//! Tables with any separator, as spreadsheets and Grafana save them: measurements, or percentiles by row or by column.
//!
//! A first row without numbers names the columns. Fields may be empty, so that columns can differ in length.

use super::super::numbers::is_number;
use super::super::text::lines;
use super::super::unit::{Unit, is_timed, words};
use super::{Format, Found, Layout, TableError, hundredfold, percent};
use csv::StringRecord;
use std::collections::BTreeSet;

pub(super) const FORMAT: Format = Format { layout, column };

pub(super) struct Sheet<'a> {
    names: Vec<String>,
    /// The rows, and how many lines come before them.
    rows: (&'a str, u64),
    separator: u8,
}

fn layout(text: &str) -> Result<Option<Layout>, TableError> {
    let Some(sheet) = Sheet::of(text)? else {
        return Ok(None);
    };
    let (mut are_numbers, mut rows) = (vec![true; sheet.names.len()], 0);
    sheet.each(&mut |_, row| {
        rows += 1;
        for (is_one, cell) in are_numbers
            .iter_mut()
            .zip(row)
            .filter(|_| rows <= LOOKED_AT)
        {
            *is_one &= is_missing(cell) || is_number(cell);
        }
    })?;
    if rows == 1 && sheet.percentiles().count() > 1 {
        let mut layout = Layout::of(sheet.names.iter().cloned().chain([ACROSS.to_owned()]));
        layout.likely.push(sheet.names.len());
        return Ok(Some(layout));
    }
    let is_percents = sheet.percents();
    let columns = sheet
        .names
        .iter()
        .zip(are_numbers)
        .enumerate()
        .filter(|(place, (name, _))| {
            let is_about_percents = is_percents == Some(*place)
                || is_percents.is_some() && (is_count(name) || name.contains("1/(1-"));
            !is_about_percents && (!name.is_empty() || sheet.names.len() == 1)
        });
    let (names, are_numbers): (Vec<&String>, Vec<bool>) = columns.map(|(_, column)| column).unzip();
    if names.is_empty() {
        return Err(TableError::new(1, "no column can hold latencies"));
    }
    let is_moment = |name: &str| {
        words(name)
            .iter()
            .any(|word| MOMENTS.contains(&word.as_str()))
    };
    let numbers: Vec<_> = (0..names.len())
        .filter(|place| are_numbers[*place] && !is_moment(names[*place]))
        .collect();
    let is_named = |place: &usize| {
        is_timed(names[*place]) || Unit::of(names[*place]).is_ok_and(|unit| unit.is_some())
    };
    let likely: Vec<_> = numbers.iter().copied().filter(is_named).collect();
    let is_series = names.len() == 2
        && numbers.len() == 1
        && names[1 - numbers[0]].eq_ignore_ascii_case("time");
    let likely = if likely.is_empty() && is_series {
        numbers
    } else {
        likely
    };
    Ok(Some(Layout {
        likely,
        ..Layout::of(names)
    }))
}

fn column(text: &str, name: &str) -> Result<Found, TableError> {
    let mut found = Found::samples();
    let Some(sheet) = Sheet::of(text)? else {
        return Ok(found);
    };
    found.cells.prefers_comma = sheet.separator == b';';
    let Some(place) = sheet.names.iter().position(|other| other == name) else {
        let units: Vec<_> = sheet
            .percentiles()
            .map(|(place, _)| Unit::of(&sheet.names[place]))
            .collect();
        match &units[..] {
            [Ok(unit), others @ ..] if others.iter().all(|other| *other == Ok(*unit)) => {
                found.unit = *unit
            }
            _ => {
                return Err(TableError::new(
                    1,
                    "the percentiles have different units; give them one",
                ));
            }
        }
        sheet.each(&mut |line, row| {
            sheet
                .percentiles()
                .for_each(|(place, percent)| found.push_percentile(line, percent, &row[place]));
        })?;
        return Ok(found);
    };
    let (percents, counts) = (sheet.percents(), sheet.place("totalcount"));
    let mut labels = Vec::new();
    sheet.each(&mut |line, row| {
        if !is_missing(&row[place]) {
            found.cells.push(line, &row[place]);
            labels.extend(percents.map(|percents| (line, row[percents].to_owned())));
            found.count = counts.and_then(|counts| row[counts].parse().ok());
        }
    })?;
    found.percents = percents.map(|_| percents_of(&labels)).transpose()?;
    let is_whole = found
        .percents
        .iter()
        .flatten()
        .any(|percent| *percent == 100.0);
    found.count = found.count.filter(|_| is_whole);
    Ok(found)
}

/// Reads a column of percentiles. Bare numbers are shares unless one is above 1.
fn percents_of(labels: &[(u64, String)]) -> Result<Vec<f64>, TableError> {
    let bare = |label: &str| label.replace(',', ".").parse::<f64>().ok();
    let are_shares = labels
        .iter()
        .all(|(_, label)| bare(label).is_none_or(|number| number <= 1.0));
    let read = |(line, label): &(u64, String)| {
        let number = bare(label).map(|number| {
            if are_shares {
                hundredfold(number)
            } else {
                number
            }
        });
        let found = number
            .filter(|it| (0.0..=100.0).contains(it))
            .or_else(|| percent(label));
        found.ok_or_else(|| {
            TableError::new(
                *line,
                format!("{label:?} is not a percentile; write one like 99% or p99"),
            )
        })
    };
    labels.iter().map(read).collect()
}

impl<'a> Sheet<'a> {
    /// Finds the separator and the names; `None` if there are no rows.
    pub(super) fn of(text: &'a str) -> Result<Option<Self>, TableError> {
        let named = |line: &str| {
            line.trim_matches('"')
                .strip_prefix("sep=")
                .map(|rest| rest.bytes().next().unwrap_or(b'\t'))
        };
        let mut lines = lines(text).peekable();
        let given = lines
            .next_if(|(_, line)| named(line).is_some())
            .and_then(|(_, line)| named(line));
        let mut comment = None;
        while let Some((_, line)) = lines
            .next_if(|(_, line)| line.starts_with('#') && !line[1..].starts_with([',', ';', '\t']))
        {
            comment = Some(line.trim_start_matches('#').trim());
        }
        let Some((line, _)) = lines.peek().copied() else {
            return Ok(None);
        };
        let starts = |line: u64| {
            text.split_inclusive('\n')
                .take(line as usize)
                .map(str::len)
                .sum::<usize>()
        };
        let first = text[starts(line - 1)..starts(line)].trim_end_matches('\n');
        let separator = given.unwrap_or_else(|| separator(first, lines.map(|(_, line)| line)));
        let mut names = fields(first, separator);
        let mut before = line;
        if names.iter().all(|name| name.is_empty() || is_number(name)) {
            before -= 1;
            // NumPy and gnuplot write the names as a comment.
            let commented = comment.map(|comment| fields(comment, separator));
            names = match commented.filter(|commented| commented.len() == names.len()) {
                Some(commented) => commented,
                None if names.len() == 1 => vec![String::new()],
                None => {
                    return Err(TableError::new(
                        line,
                        format!(
                            "the {} columns have no names; add a first row that names them, or the one column if it has decimal commas",
                            names.len()
                        ),
                    ));
                }
            };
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
        Ok(Some(Self {
            names,
            rows: (&text[starts(before)..], before),
            separator,
        }))
    }

    pub(super) fn place(&self, name: &str) -> Option<usize> {
        self.names
            .iter()
            .position(|other| other.eq_ignore_ascii_case(name))
    }

    /// Calls `take` with the line and the fields of every row.
    pub(super) fn each(&self, take: &mut dyn FnMut(u64, &StringRecord)) -> Result<(), TableError> {
        let (rows, before) = self.rows;
        let (mut reader, mut row) = (reader(rows, self.separator), StringRecord::new());
        loop {
            let read = reader.read_record(&mut row);
            // The reader is behind the row by now, whatever blank lines came before it.
            let line = before + reader.position().line().max(2) - 1;
            if !read.map_err(|error| TableError::new(line, error))? {
                return Ok(());
            }
            if self.separator == b' ' {
                row = row.iter().filter(|field| !field.is_empty()).collect();
            }
            if row.iter().all(str::is_empty)
                || row[0].starts_with('#') && row.len() != self.names.len()
                || self.names.len() == 1 && row[0].starts_with('#')
            {
                continue;
            }
            if row.len() != self.names.len() {
                return Err(TableError::new(
                    line,
                    format!(
                        "there are {} fields, but {} columns",
                        row.len(),
                        self.names.len()
                    ),
                ));
            }
            take(line, &row);
        }
    }

    /// The column that says which percentile a row is.
    fn percents(&self) -> Option<usize> {
        let is_one = |name: &String| {
            let first = words(name).into_iter().next().unwrap_or_default();
            PERCENTS.contains(&first.as_str()) || name == "%"
        };
        self.names.iter().position(is_one)
    }

    /// The columns that are each one percentile, like `p99 (ms)`.
    fn percentiles(&self) -> impl Iterator<Item = (usize, f64)> {
        let named = |name: &String| name.split([' ', '_']).find_map(percent);
        self.names
            .iter()
            .enumerate()
            .filter_map(move |(place, name)| Some((place, named(name)?)))
    }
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
        None => {
            let count = fields(first, b' ').len();
            let is_row = |line: &str| {
                line.split_whitespace().count() == count
                    && line
                        .split_whitespace()
                        .all(|word| Unit::named(word).is_none())
            };
            let is_spaced = count > 1
                && !is_number(first)
                && lines
                    .skip(1)
                    .all(|line| line.starts_with('#') || is_row(line));
            if is_spaced { b' ' } else { NONE }
        }
    }
}

fn fields(line: &str, separator: u8) -> Vec<String> {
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

fn is_missing(cell: &str) -> bool {
    ["", "null", "undefined"].contains(&cell)
}

fn is_count(name: &str) -> bool {
    words(name).last().is_some_and(|word| word == "count")
}

/// No text has this byte.
const NONE: u8 = 0;
/// How many rows decide what a table looks like.
const LOOKED_AT: usize = 1_000;
/// The name for a single row of percentiles.
const ACROSS: &str = "the row";
const PERCENTS: [&str; 6] = [
    "percentile",
    "percentiles",
    "quantile",
    "percentage",
    "percent",
    "pct",
];
/// Words in the names of columns that say when something happened.
const MOMENTS: [&str; 10] = [
    "timestamp",
    "stamp",
    "ts",
    "at",
    "date",
    "epoch",
    "start",
    "end",
    "unix",
    "offset",
];
