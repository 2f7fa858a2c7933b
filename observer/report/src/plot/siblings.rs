//! How many versions reads returned.

use super::chart::{Axis, Block, Chart, DataPoint, Form, Series, coordinates};
use super::scale::Scale;
use super::style::Style;
use tidemark_metrics::measured::{Figures, SiblingCount};
use tidemark_stats::rate::FEW;
use tidemark_stats::words;

/// A bar for each number of versions, with the share of reads that returned that many. `None` unless there are enough reads, and some of
/// them returned siblings.
pub(super) fn chart(figures: &Figures) -> Option<Chart> {
    let rows = rows(&figures.siblings);
    let total: u64 = rows.iter().map(|row| row.reads).sum();
    if total < FEW || !rows.iter().any(|row| row.is_several) {
        return None;
    }
    let share = |row: &Row| row.reads as f64 / total as f64;
    let points = rows.iter().enumerate();
    let points = points.map(|(index, row)| DataPoint::new(100.0 * share(row), index as f64));
    let series = vec![Series::new(Style::of(0), Form::Bars, points)];
    let x = Scale::from_zero(&coordinates(&series, |point| point.x), 0.0);
    let x = Axis::new("share of the successful reads", "%", x);
    let names = rows.iter().map(|row| {
        let reads = words::counted(row.reads, "reads");
        format!("{}: {reads} ({})", row.name(), words::percent(share(row)))
    });
    let y = Axis::of_categories("", names.collect());
    Some(Chart::new("Siblings", vec![Block::new(x, y, series)]))
}

/// One bar of the plot.
struct Row {
    versions: String,
    is_several: bool,
    reads: u64,
}

impl Row {
    /// The number of versions with its noun, such as "5–9 versions".
    fn name(&self) -> String {
        let noun = if self.versions == "1" {
            "version"
        } else {
            "versions"
        };
        format!("{} {noun}", self.versions)
    }
}

/// A row for each number of versions that reads returned. If there are many, higher numbers share rows.
fn rows(counts: &[SiblingCount]) -> Vec<Row> {
    let counts = counts.iter().filter(|count| count.reads > 0);
    let counts: Vec<_> = counts.collect();
    let name = |versions: u64| match counts.len() {
        0..=MAX_ROWS => versions.to_string(),
        _ => range(versions),
    };
    let rows = counts.chunk_by(|left, right| name(left.versions) == name(right.versions));
    let rows = rows.map(|row| Row {
        versions: name(row[0].versions),
        is_several: row[0].versions > 1,
        reads: row.iter().map(|count| count.reads).sum(),
    });
    rows.collect()
}

/// The label of the row that this number of versions shares with others, such as "5–9".
fn range(versions: u64) -> String {
    let after = STARTS.partition_point(|start| *start <= versions);
    let start = after.checked_sub(1).map_or(0, |index| STARTS[index]);
    match STARTS.get(after) {
        None => format!("{}+", words::count(start)),
        Some(next) if start + 1 == *next => start.to_string(),
        Some(next) => format!("{start}–{}", next - 1),
    }
}

/// If reads returned more different numbers of versions than this, higher numbers share rows.
const MAX_ROWS: usize = 10;
/// The lowest number of versions in each row, when rows are shared.
const STARTS: [u64; 12] = [1, 2, 3, 4, 5, 10, 20, 50, 100, 200, 500, 1_000];

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, most reads of keys with many siblings share one row, or few different numbers do not have their own.
    #[test]
    fn higher_numbers_share_rows_only_if_there_are_many() {
        let rows = |versions: &[u64]| {
            let counts = versions.iter().map(|versions| SiblingCount {
                versions: *versions,
                reads: 2,
            });
            let rows = rows(&counts.collect::<Vec<_>>()).into_iter();
            rows.map(|row| (row.versions, row.reads))
                .collect::<Vec<_>>()
        };
        let named = |rows: &[(&str, u64)]| {
            let rows = rows
                .iter()
                .map(|(name, reads)| ((*name).to_owned(), *reads));
            rows.collect::<Vec<_>>()
        };
        assert_eq!(rows(&[1, 7, 40]), named(&[("1", 2), ("7", 2), ("40", 2)]));
        let found = rows(&[0, 1, 2, 4, 5, 6, 9, 10, 19, 20, 100, 3_000]);
        let expected = [
            ("0", 2),
            ("1", 2),
            ("2", 2),
            ("4", 2),
            ("5–9", 6),
            ("10–19", 4),
            ("20–49", 2),
            ("100–199", 2),
            ("1,000+", 2),
        ];
        assert_eq!(found, named(&expected));
    }
}
