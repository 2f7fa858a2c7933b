//! The figures of a showdown: several systems under the same faults, and verdicts on what their authors claimed.

pub(crate) mod chapters;
mod grid;

use crate::doubts;
use crate::table::Table;
use serde::Serialize;
use std::collections::BTreeMap;
use tidemark_metrics::definition::{FigureDefinition, Unit};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::oracle::Verdict;
use tidemark_metrics::sweep::RunSummary;
use tidemark_metrics::sweep::doubt::{Doubt, with_sign};
use tidemark_metrics::sweep::words::{bounds, seeds, value};
use tidemark_stats::words::{count, counted};

/// The results of running several systems under the same faults, and the verdicts on what their authors claimed.
#[derive(Clone, Debug)]
pub struct Showdown {
    /// The cluster, load and network that all systems share, in words.
    pub conditions: String,
    /// The seeds that every cell ran with.
    pub seeds: Vec<u64>,
    /// The columns of the matrix.
    pub faults: Vec<FaultColumn>,
    /// The rows of the matrix.
    pub systems: Vec<SystemRow>,
    /// Notes for readers, such as which systems were left out.
    pub notes: Vec<String>,
    /// What the systems' authors claimed.
    pub claims: Vec<Claim>,
    /// How long the whole comparison of the systems took, in words.
    pub took: String,
}

/// For each preset, by the name of its row: how it differs from the real system that it imitates.
pub type PresetDifferences = BTreeMap<&'static str, Vec<String>>;

/// A fault that all systems are tested under: one column of the matrix.
#[derive(Clone, Debug)]
pub struct FaultColumn {
    /// The fault's name on the command line and in the terminal.
    pub name: &'static str,
    /// The fault's name in reports.
    pub label: &'static str,
    /// A description of what the fault does, and when.
    pub about: String,
}

/// One system with its results under every fault: one row of the matrix.
#[derive(Clone, Debug)]
pub struct SystemRow {
    /// The system's name.
    pub name: &'static str,
    /// How the system replicates, in a few words.
    pub about: &'static str,
    /// The back-end that ran the system.
    pub backend: String,
    /// The path of the report that compares this system's results under the different faults. It is relative to the folder of the whole
    /// comparison.
    pub report: String,
    /// A cell for each fault; `None` if the system does not support that fault.
    pub cells: Vec<Option<Cell>>,
}

/// The results of one system under one fault.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The cell's figures, in the order of [`FIGURES`].
    pub figures: [CountedEstimate; FIGURES.len()],
    /// For each seed, the path of its run's report. It is relative to the folder of the whole comparison.
    pub reports: BTreeMap<u64, String>,
    /// The command that repeats the cell's runs.
    pub replay: String,
}

/// A figure that is estimated from the runs of all seeds, together with the counts that it is based on.
#[derive(Clone, Debug)]
pub struct CountedEstimate {
    /// The value, its interval and the number of observations.
    pub estimate: Estimate,
    /// The numerator of a share, such as the number of stale reads; `None` for other figures.
    pub hits: Option<u64>,
    doubt: Option<Doubt>,
}

/// What the authors of a system claimed, and what runs say about it.
#[derive(Clone, Debug)]
pub struct Claim {
    /// The claim, as a sentence.
    pub text: String,
    /// Whether the claim held in the runs of Tidemark's model of the system.
    pub verdict: Verdict,
    /// The reason for the verdict, in a few sentences.
    pub reason: String,
    /// The figures behind the verdict.
    pub table: Table,
    /// The run that best supports the verdict, if there is one.
    pub witness: Option<WitnessRun>,
}

/// A run that shows why a claim held or failed.
#[derive(Clone, Debug)]
pub struct WitnessRun {
    /// The run's cell and seed, in words.
    pub name: String,
    /// The path of the run's report, relative to the showdown's folder.
    pub report: String,
    /// The command that repeats the run.
    pub replay: String,
}

/// A row of `matrix.csv`: one figure of one system under one fault.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[expect(missing_docs, reason = "the fields are named for what they hold")]
pub struct MatrixRow<'a> {
    pub system: &'a str,
    pub backend: &'a str,
    pub fault: &'a str,
    pub possible: bool,
    pub metric: &'a str,
    pub value: Option<f64>,
    pub low: Option<f64>,
    pub high: Option<f64>,
    pub hits: Option<u64>,
    pub count: Option<u64>,
    pub seeds: Option<u64>,
}

impl Showdown {
    /// One row for each system, fault and figure.
    #[must_use]
    pub fn rows(&self) -> Vec<MatrixRow<'_>> {
        let mut rows = Vec::new();
        for system in &self.systems {
            for (fault, cell) in self.faults.iter().zip(&system.cells) {
                rows.extend(FIGURES.iter().enumerate().map(|(index, (metric, _))| {
                    let figure = cell.as_ref().map(|cell| &cell.figures[index]);
                    let estimate = figure.map(|figure| &figure.estimate);
                    MatrixRow {
                        system: system.name,
                        backend: &system.backend,
                        fault: fault.name,
                        possible: cell.is_some(),
                        metric,
                        value: estimate.and_then(|estimate| estimate.value),
                        low: estimate.and_then(|estimate| estimate.low),
                        high: estimate.and_then(|estimate| estimate.high),
                        hits: figure.and_then(|figure| figure.hits),
                        count: estimate.map(|estimate| estimate.count),
                        seeds: estimate.map(|estimate| estimate.seeds),
                    }
                }));
            }
        }
        rows
    }

    /// Sums up the comparison in one line: the numbers of systems and conditions, the seeds, the number of runs, the duration and the start
    /// time.
    pub(crate) fn facts(&self, started_utc: &str) -> String {
        let cells = self.systems.iter().flat_map(|system| &system.cells);
        let runs: usize = cells.flatten().map(|cell| cell.reports.len()).sum();
        format!(
            "{} × {} · {} · {} · took {} · {started_utc}",
            counted(self.systems.len() as u64, "systems"),
            counted(self.faults.len() as u64, "conditions"),
            seeds(&self.seeds),
            counted(runs as u64, "runs"),
            self.took
        )
    }
}

impl SystemRow {
    /// How the system ran: "simulated" or "real processes".
    pub(crate) fn place(&self) -> &'static str {
        if self.is_simulated() {
            "simulated"
        } else {
            "real processes"
        }
    }

    fn is_simulated(&self) -> bool {
        self.backend == "sim"
    }
}

impl Cell {
    /// The path of the report of the cell's first run.
    fn first_report(&self) -> &str {
        self.reports.values().next().map_or("", String::as_str)
    }
}

impl CountedEstimate {
    /// Pairs an estimate with its numerator, summed over `runs`, if the figure is a share.
    #[must_use]
    pub fn new(estimate: Estimate, runs: &BTreeMap<u64, RunSummary>) -> Self {
        let share =
            FigureDefinition::named(&estimate.metric).filter(|figure| figure.unit == Unit::Share);
        let hits = share.map(|figure| {
            let values = runs.values().map(|run| run.value(&figure));
            values
                .map(|(share, of)| (share.unwrap_or(0.0) * of as f64).round() as u64)
                .sum()
        });
        let doubt = doubts::of_cell(std::slice::from_ref(&estimate), runs).remove(&estimate.metric);
        Self {
            estimate,
            hits,
            doubt,
        }
    }

    /// Formats the counts that the figure is based on: "12 of 4,480" for a share, or "of 4,480" for a percentile of 4,480 observations.
    #[must_use]
    pub fn counts(&self) -> String {
        let of = count(self.estimate.count);
        match self.hits {
            Some(hits) => format!("{} of {of}", count(hits)),
            None => format!("of {of}"),
        }
    }

    pub(crate) fn value(&self) -> String {
        self.signed(value(&self.estimate))
    }

    /// The value as a table shows it, without its interval.
    fn brief(&self) -> String {
        self.signed(self.width_mark().to_owned() + &value(&self.estimate))
    }

    fn signed(&self, value: String) -> String {
        with_sign(self.doubt.as_ref(), value)
    }

    /// What goes before a latency in the matrix: a tilde if its interval is too wide to compare it with others, and otherwise nothing.
    fn width_mark(&self) -> &'static str {
        let ends = self.estimate.low.zip(self.estimate.high);
        let is_wide = ends.is_some_and(|(low, high)| high > MAX_INTERVAL_RATIO * low);
        if is_wide && self.hits.is_none() {
            "~"
        } else {
            ""
        }
    }

    /// The value, its interval unless all seeds agree, and the counts.
    fn in_full(&self) -> String {
        let is_point = self.estimate.low == self.estimate.high;
        let interval = if is_point {
            String::new()
        } else {
            bounds(&self.estimate)
        };
        format!("{}{interval}, {}", self.value(), self.counts())
    }

    /// True if the figure is a share and its event happened at least once.
    pub(crate) fn is_seen(&self) -> bool {
        self.hits.is_some_and(|hits| hits > 0)
    }
}

impl Claim {
    /// The verdict in words. They name the model, because no claim is tested on the code that its authors wrote.
    pub(crate) fn outcome(&self) -> &'static str {
        match self.verdict {
            Verdict::Holds => "held in the model",
            Verdict::Fails => "failed in the model",
            Verdict::Unknown => "inconclusive",
        }
    }
}

/// The figures that every cell has, as (name in `summary.csv`, short name).
pub const FIGURES: [(&str, &str); 6] = [
    ("availability", "available"),
    ("stale", "stale"),
    ("lost_writes", "lost"),
    ("siblings", "siblings"),
    ("latency_get_ok_p99_ms", "read p99"),
    ("latency_put_ok_p99_ms", "write p99"),
];
pub(crate) const QUESTION: &str = "What does each system do to its clients under the same faults?";
const NOT_POSSIBLE: &str = "not possible";
/// The matrix marks a latency if the upper end of its interval is more than this many times the lower end.
const MAX_INTERVAL_RATIO: f64 = 4.0;

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a percentile without an upper bound gives its number of observations twice.
    #[test]
    fn an_open_interval_is_followed_by_one_count() {
        let estimate = Estimate {
            metric: "latency_put_ok_p99_ms".to_owned(),
            value: Some(4.0),
            low: Some(3.5),
            high: Some(f64::INFINITY),
            seeds: 5,
            runs: 5,
            count: 1089,
        };
        let figure = CountedEstimate::new(estimate, &BTreeMap::new());
        assert_eq!(figure.in_full(), "4\u{a0}ms [3.5, ∞], of 1,089");
    }

    /// If this fails, the matrix shows a p99 that a few stalls decided as if it were exact, or casts doubt on a rare share.
    #[test]
    fn only_a_latency_with_a_wide_interval_is_marked() {
        let mark = |metric: &str, low: f64, high: f64| {
            let estimate = Estimate {
                metric: metric.to_owned(),
                value: Some(f64::midpoint(low, high)),
                low: Some(low),
                high: Some(high),
                seeds: 5,
                runs: 5,
                count: 2230,
            };
            CountedEstimate::new(estimate, &BTreeMap::new()).width_mark()
        };
        assert_eq!(mark("latency_put_ok_p99_ms", 14.6, 272.0), "~");
        assert_eq!(mark("latency_put_ok_p99_ms", 36.5, 75.9), "");
        assert_eq!(mark("stale", 0.0006, 0.0071), "");
    }
}
