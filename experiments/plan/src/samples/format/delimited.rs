//! Tables with any separator, as spreadsheets and Grafana save them: measurements, or percentiles by row or by column.

use super::super::counts::{Counts, is_cdf};
use super::super::numbers::is_number;
use super::super::unit::{Unit, is_timed, words};
use super::sheet::{LOOKED_AT, Sheet};
use super::{ColumnLayout, FileFormat, RawColumn, TableError, hundredfold, percent};

pub(super) const FORMAT: FileFormat = FileFormat { layout, column };

fn layout(text: &str) -> Result<Option<ColumnLayout>, TableError> {
    let Some(sheet) = Sheet::of(text)? else {
        return Ok(None);
    };
    // Most cells decide, so that a spoilt one is refused with its line, and no other column is read in its place.
    let (mut leads, mut rows) = (vec![0; sheet.names.len()], 0);
    sheet.each(&mut |_, row| {
        rows += 1;
        let cells = leads.iter_mut().zip(row);
        for (lead, cell) in cells.filter(|(_, cell)| rows <= LOOKED_AT && !is_missing(cell)) {
            *lead += if is_number(cell) { 1 } else { -1 };
        }
    })?;
    let are_numbers = leads.into_iter().map(|lead| lead >= 0);
    if rows == 1 && sheet.percentiles().count() > 1 {
        let mut layout = ColumnLayout::of(sheet.names.iter().cloned().chain([ACROSS.to_owned()]));
        layout.likely.push(sheet.names.len());
        return Ok(Some(layout));
    }
    let is_percents = sheet.percents();
    let columns = sheet
        .names
        .iter()
        .zip(are_numbers)
        .enumerate()
        .filter(|(index, (name, _))| {
            let is_about_percents = is_percents == Some(*index)
                || is_percents.is_some()
                    && (is_count(name) || words(name) == ["1", "1", "percentile"]);
            !is_about_percents
                && (!name.is_empty() || *index == 0 && sheet.names.iter().all(String::is_empty))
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
        .filter(|index| are_numbers[*index] && !is_moment(names[*index]))
        .collect();
    let is_named = |index: &usize| {
        is_timed(names[*index])
            || is_percents.is_some() && words(names[*index]) == ["value"]
            || Unit::of(names[*index]).is_ok_and(|unit| unit.is_some())
    };
    let total = sheet.total_of_hey().map(|index| &sheet.names[index]);
    let is_likely =
        |index: &usize| total.map_or_else(|| is_named(index), |total| names[*index] == total);
    let likely: Vec<_> = numbers.iter().copied().filter(is_likely).collect();
    let is_series = names.len() == 2
        && numbers.len() == 1
        && names[1 - numbers[0]].eq_ignore_ascii_case("time");
    let likely = if likely.is_empty() && is_series {
        numbers
    } else {
        likely
    };
    Ok(Some(ColumnLayout {
        likely,
        ..ColumnLayout::of(names)
    }))
}

fn column(text: &str, name: &str) -> Result<RawColumn, TableError> {
    let mut found = RawColumn::samples();
    let Some(sheet) = Sheet::of(text)? else {
        return Ok(found);
    };
    found.cells.prefers_comma = sheet.separator == b';';
    let Some(index) = sheet.names.iter().position(|other| other == name) else {
        let units: Vec<_> = sheet
            .percentiles()
            .map(|(index, _)| Unit::of(&sheet.names[index]))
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
                .for_each(|(index, percent)| found.push_percentile(line, percent, &row[index]));
        })?;
        return Ok(found);
    };
    let unit = sheet.unit.or(sheet.total_of_hey().map(|_| Unit::SECONDS));
    found.unit = unit.filter(|_| Unit::of(name) == Ok(None));
    let (percents, counts) = (sheet.percents(), sheet.place("totalcount"));
    let mut labels = Vec::new();
    found.counts = Counts::beside(&sheet.names, index).filter(|_| percents.is_none());
    sheet.each(&mut |line, row| {
        if !is_missing(&row[index]) {
            found.cells.push(line, &row[index]);
            if let Some(counts) = &mut found.counts {
                counts.cells.push(line, &row[counts.place]);
            }
            labels.extend(percents.map(|percents| (line, row[percents].to_owned())));
            found.count = counts.and_then(|counts| whole(&row[counts]));
        }
    })?;
    found.doubts.extend(found.cells.doubt()?);
    found.percents = percents.map(|_| percents_of(&labels)).transpose()?;
    let is_whole = found
        .percents
        .iter()
        .flatten()
        .any(|percent| *percent == 100.0);
    found.count = found.count.filter(|_| is_whole);
    found.is_whole_cdf = is_whole && percents.is_some_and(|it| is_cdf(&sheet.names[it]));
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

impl Sheet<'_> {
    /// The column that says which percentile a row is.
    fn percents(&self) -> Option<usize> {
        let is_one = |name: &String| {
            let first = words(name).into_iter().next().unwrap_or_default();
            PERCENTS.contains(&first.as_str()) || name == "%"
        };
        // Counts say the same more exactly.
        let cdf = || {
            self.names
                .iter()
                .position(|name| is_cdf(name))
                .filter(|_| self.place("count").is_none())
        };
        let named = self.names.iter().position(is_one);
        cdf().or(named)
    }

    /// The column with the time of a whole request, if hey or oha wrote the table. Their times are in seconds.
    fn total_of_hey(&self) -> Option<usize> {
        self.place("DNS+dialup").or(self.place("Response-delay"))?;
        self.place("response-time")
            .or(self.place("request-duration"))
    }

    /// The columns that are each one percentile, like `p99 (ms)`.
    fn percentiles(&self) -> impl Iterator<Item = (usize, f64)> {
        let named = |name: &String| name.split([' ', '_']).find_map(percent);
        self.names
            .iter()
            .enumerate()
            .filter_map(move |(index, name)| Some((index, named(name)?)))
    }
}

/// A count, as a spreadsheet may write it: `1000.0`, `1,000` or `1.000`.
fn whole(cell: &str) -> Option<u64> {
    let mut groups: Vec<_> = cell
        .split(|letter: char| !letter.is_ascii_digit())
        .collect();
    if let [_, .., last] = groups[..]
        && last.len() != 3
    {
        groups.pop();
    }
    groups.concat().parse().ok()
}

fn is_missing(cell: &str) -> bool {
    ["", "null", "undefined"].contains(&cell)
}

fn is_count(name: &str) -> bool {
    name.to_lowercase().ends_with("count")
}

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
