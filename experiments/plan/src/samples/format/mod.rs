//! The seam of formats in which tools write latencies.

mod delimited;
mod hgrm;
mod k6;
mod listed;
mod nodetool;
mod ping;
mod prometheus;
pub(super) mod sheet;

use super::TableError;
use super::counts::Counts;
use super::numbers::Cells;
use super::unit::Unit;

pub(super) struct FileFormat {
    /// The columns of a text; `None` if it has another format.
    pub(super) layout: fn(&str) -> Result<Option<ColumnLayout>, TableError>,
    /// The column of one of those names.
    pub(super) column: fn(&str, &str) -> Result<RawColumn, TableError>,
}

pub(super) struct ColumnLayout {
    pub(super) names: Vec<String>,
    /// The places of the columns that seem to hold latencies.
    pub(super) likely: Vec<usize>,
}

/// A column as the file has it.
pub(super) struct RawColumn {
    pub(super) cells: Cells,
    /// If the cells are percentiles: the percent of each, from 0 to 100.
    pub(super) percents: Option<Vec<f64>>,
    /// Whether the percents cover all latencies, so that no tail needs to be estimated.
    pub(super) is_whole_cdf: bool,
    /// How many values the percentiles are of.
    pub(super) count: Option<u64>,
    /// The unit, if the format says it rather than the column's name.
    pub(super) unit: Option<Unit>,
    /// Whether milliseconds are too unlikely to be assumed.
    pub(super) needs_unit: bool,
    /// The column that may say how often each cell occurred.
    pub(super) counts: Option<Counts>,
    /// Why the cells may have been misread.
    pub(super) doubts: Vec<String>,
}

impl ColumnLayout {
    fn of(names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let names = names.into_iter().map(Into::into).collect();
        Self {
            names,
            likely: Vec::new(),
        }
    }
}

impl RawColumn {
    fn samples() -> Self {
        Self {
            cells: Cells::new(),
            percents: None,
            is_whole_cdf: false,
            count: None,
            unit: None,
            needs_unit: false,
            counts: None,
            doubts: Vec::new(),
        }
    }

    fn percentiles() -> Self {
        Self {
            percents: Some(Vec::new()),
            ..Self::samples()
        }
    }

    fn push_percentile(&mut self, line: u64, percent: f64, time: &str) {
        self.percents.get_or_insert_default().push(percent);
        self.cells.push(line, time);
    }
}

/// The percent that a label like `99%`, `p99.9` or `Max` names. A bare number is none.
fn percent(label: &str) -> Option<f64> {
    let label = label.trim().to_lowercase().replace(',', ".");
    let number = match label.as_str() {
        "min" => "0",
        "median" => "50",
        "max" => "100",
        // Some releases of hey print `99%%`.
        label if label.ends_with('%') => label.trim_end_matches('%'),
        label => label.strip_prefix('p')?,
    };
    number
        .trim()
        .parse()
        .ok()
        .filter(|percent| (0.0..=100.0).contains(percent))
}

/// A share as a percent. 0.999 times 100 would not be exactly 99.9.
fn hundredfold(share: f64) -> f64 {
    format!("{share}e2").parse().unwrap_or(f64::NAN)
}

/// Every format. The first one that takes a text reads it.
pub(super) const FORMATS: [FileFormat; 7] = [
    k6::FORMAT,
    prometheus::FORMAT,
    hgrm::FORMAT,
    nodetool::FORMAT,
    ping::FORMAT,
    listed::FORMAT,
    delimited::FORMAT,
];
