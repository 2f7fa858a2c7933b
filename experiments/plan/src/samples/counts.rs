//! A column that says how often each latency occurred, as in a histogram.

use super::TableError;
use super::numbers::Cells;
use super::unit::words;

pub(super) struct Counts {
    pub(super) name: String,
    pub(super) place: usize,
    /// One for each latency.
    pub(super) cells: Cells,
    sign: CountEvidence,
    /// Whether the latencies are named like the bounds of cumulative buckets: `le_ms`.
    has_bounds: bool,
}

/// How clearly a name says that its column counts latencies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CountEvidence {
    /// Like `count`.
    Clear,
    /// Like `requests`, which counts latencies only in a histogram.
    Likely,
    /// Like `cumulative count`, which includes the shorter latencies.
    Cumulative,
    /// Like `retry_count`, which usually means something else.
    Faint,
    /// Any other name. Only its numbers can suggest a distribution.
    Absent,
}

/// What a column of counts turned out to be.
pub(super) enum CountColumn {
    /// The latencies, each as often as it occurred, and the sum of the counts if all are whole numbers.
    Used(Vec<f64>, Option<u64>, CountKind),
    /// It may count latencies, but was not taken to.
    Doubtful,
    Unrelated,
}

/// Whether a count includes those of the shorter latencies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CountKind {
    Plain,
    Cumulative,
    /// The counts are read as plain ones, but look cumulative.
    Unclear,
}

impl Counts {
    /// The column that is most likely to count the latencies in another one.
    pub(super) fn beside(names: &[String], latencies: usize) -> Option<Self> {
        let others = names
            .iter()
            .enumerate()
            .filter(|(index, _)| *index != latencies);
        let (sign, _, index) = others
            .map(|(index, name)| {
                let sign = sign(name);
                (
                    sign,
                    sign == CountEvidence::Absent && index < latencies,
                    index,
                )
            })
            .min()?;
        Some(Self {
            name: names[index].clone(),
            place: index,
            cells: Cells::new(),
            sign,
            has_bounds: words(&names[latencies]).iter().any(|word| word == "le"),
        })
    }

    /// Applies the counts to their latencies.
    pub(super) fn apply(&self, times: &[f64]) -> Result<CountColumn, TableError> {
        let is_histogram = times.len() > 1
            && (times.is_sorted_by(|a, b| a < b) || times.is_sorted_by(|a, b| a > b));
        let counts = match (self.sign, self.cells.amounts(&self.name)) {
            (CountEvidence::Clear, counts) => counts?,
            (CountEvidence::Likely | CountEvidence::Cumulative, Ok(counts)) if is_histogram => {
                counts
            }
            (CountEvidence::Likely, Ok(counts)) if !are_row_numbers(&counts) => {
                return Ok(CountColumn::Doubtful);
            }
            (CountEvidence::Faint, Ok(_)) if is_histogram => return Ok(CountColumn::Doubtful),
            (CountEvidence::Cumulative, _) => return Ok(CountColumn::Doubtful),
            (CountEvidence::Absent, Ok(counts))
                if is_histogram && (self.has_bounds || are_shares(&counts)) =>
            {
                return Ok(CountColumn::Doubtful);
            }
            (CountEvidence::Likely | CountEvidence::Faint | CountEvidence::Absent, _) => {
                return Ok(CountColumn::Unrelated);
            }
        };
        if are_row_numbers(&counts) {
            return Ok(CountColumn::Doubtful);
        }
        let mut rows: Vec<_> = times.iter().copied().zip(counts).collect();
        rows.sort_by(|one, other| one.0.total_cmp(&other.0));
        let rises = is_histogram && rows.is_sorted_by_key(|row| row.1);
        let kind = match self.sign {
            CountEvidence::Cumulative if !rises => return Ok(CountColumn::Doubtful),
            CountEvidence::Cumulative => CountKind::Cumulative,
            _ if rises && self.has_bounds => CountKind::Cumulative,
            _ if rises && rows[0].1 < rows[rows.len() - 1].1
                || self.has_bounds && !is_histogram =>
            {
                CountKind::Unclear
            }
            _ => CountKind::Plain,
        };
        if kind == CountKind::Cumulative {
            for index in (1..rows.len()).rev() {
                rows[index].1 -= rows[index - 1].1;
            }
        }
        let sum: f64 = rows.iter().map(|row| row.1).sum();
        if sum == 0.0 || sum.is_infinite() {
            return Err(TableError::new(
                1,
                format!("{} adds up to {sum}, so no latency can be drawn", self.name),
            ));
        }
        let total = rows
            .iter()
            .all(|(_, count)| count.fract() == 0.0)
            .then_some(sum as u64);
        let kept = total.unwrap_or(MOST_KEPT).min(MOST_KEPT) as f64;
        let (mut samples, mut so_far) = (Vec::new(), 0.0);
        for (time, count) in rows {
            so_far += count;
            samples.resize((so_far / sum * kept).round() as usize, time);
        }
        Ok(CountColumn::Used(samples, total, kind))
    }
}

/// Latencies in the proportions of a cumulative distribution in percent; `None` if that falls anywhere.
pub(super) fn samples_of_cdf(times: &[f64], percents: &[f64]) -> Option<Vec<f64>> {
    let mut rows: Vec<_> = times.iter().zip(percents).collect();
    rows.sort_by(|one, other| one.0.total_cmp(other.0).then(one.1.total_cmp(other.1)));
    let mut samples = Vec::new();
    for (time, percent) in &rows {
        samples.resize(
            (**percent / 100.0 * MOST_KEPT as f64).round() as usize,
            **time,
        );
    }
    rows.is_sorted_by_key(|row| row.1).then_some(samples)
}

/// Whether a name says that its column has the share of latencies up to each row: `cdf`, `cumulative %`.
pub(super) fn is_cdf(name: &str) -> bool {
    let has = |list: &[&str]| words(name).iter().any(|word| list.contains(&word.as_str()));
    has(&["cdf", "ecdf"]) || has(&CUMULATIVE) && (has(&SHARES) || name.contains('%'))
}

fn sign(name: &str) -> CountEvidence {
    let mut words = words(name);
    let is_cumulative = words.iter().any(|word| CUMULATIVE.contains(&word.as_str()));
    words.retain(|word| word != "of" && !CUMULATIVE.contains(&word.as_str()));
    let is_among = |list: &[&str], word: &String| {
        list.contains(&word.as_str()) || list.contains(&word.trim_end_matches('s'))
    };
    let has_count = words.iter().any(|word| is_among(&COUNTS, word));
    let is_plain = !words.is_empty()
        && words
            .iter()
            .all(|word| is_among(&COUNTS, word) || is_among(&COUNTED, word));
    match (has_count, is_plain) {
        (_, true) if is_cumulative => CountEvidence::Cumulative,
        (true, true) if !words.iter().any(|word| word == "total") => CountEvidence::Clear,
        (false, true) => CountEvidence::Likely,
        (false, false) if !is_cumulative => CountEvidence::Absent,
        _ => CountEvidence::Faint,
    }
}

/// Whether numbers look like the shares or the percents of a distribution, cumulative or not.
fn are_shares(numbers: &[f64]) -> bool {
    let (most, sum) = (
        numbers.iter().copied().fold(0.0, f64::max),
        numbers.iter().sum(),
    );
    let is_all = |percent: f64| (99.0..=100.5).contains(&percent);
    numbers.len() > 2
        && most > 0.0
        && !are_row_numbers(numbers)
        && (most <= 1.0 || is_all(most) || is_all(sum))
}

/// Whether counts go up by 1 from 0 or 1.
fn are_row_numbers(counts: &[f64]) -> bool {
    counts.len() > 2 && counts[0] <= 1.0 && counts.windows(2).all(|pair| pair[1] == pair[0] + 1.0)
}

const CUMULATIVE: [&str; 5] = ["cumulative", "cumulated", "cumul", "cum", "cumsum"];
const SHARES: [&str; 7] = [
    "share",
    "fraction",
    "probability",
    "prob",
    "percent",
    "percentage",
    "pct",
];
const COUNTS: [&str; 7] = [
    "count",
    "cnt",
    "frequency",
    "frequencies",
    "freq",
    "occurrence",
    "weight",
];
const COUNTED: [&str; 15] = [
    "n",
    "num",
    "number",
    "total",
    "request",
    "sample",
    "observation",
    "operation",
    "op",
    "call",
    "hit",
    "bucket",
    "bin",
    "share",
    "probability",
];
/// More values than this are thinned in proportion, which changes no share by more than 0.001%.
const MOST_KEPT: u64 = 100_000;
