//! The outline that the summaries of runs, sweeps and comparisons share, and the one piece of code that prints it.
//!
//! A summary is built from the user's question. It shows the figures that were asked for, and why they came out as they did. Anything
//! else appears only if it is an incident, a loss of data or a broken promise. The report and `--verbose` have the rest.

pub(crate) mod findings;

use crate::document::{Block, Document, Tone};
use crate::style::{BOLD, COLUMNS, ColourMode, DIM, hanging};
use crate::table::Table;
use crate::terminal::{first_incidents, joined, painted_claims, wrapped};
use std::collections::BTreeSet;
use tidemark_stats::words::counted;
use tidemark_verdict::{Conclusion, Verdict};

/// The parts of a summary, in the order in which they are printed.
#[derive(Default)]
pub struct Outline<'a> {
    /// The plan's question, or else its name.
    pub question: String,
    /// The back-end and the seeds, such as "simulated, seed 7".
    pub runs: String,
    /// The store, what the user has changed, and the faults.
    pub setup: Vec<String>,
    /// What made the runs differ from their plan.
    pub incidents: Vec<String>,
    /// The figures that were asked for.
    pub tables: Vec<Table>,
    /// What the marks in the tables mean, and which rows they leave out.
    pub legend: Vec<String>,
    /// The main causes, lost data, and anomalies that no correct store shows.
    pub findings: Vec<String>,
    /// Reasons to doubt a value that is shown.
    pub cautions: Vec<String>,
    /// Further tables that the plan asks for, such as the predictions of theory, and whatever `--verbose` adds.
    pub(crate) appendix: Document<'a>,
    /// The report, and commands that explain more.
    pub next_steps: Vec<NextStep>,
    /// How each goal, promise or limit ended, the worst last.
    pub verdict: Vec<Conclusion>,
}

/// A path or a command for the user to copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextStep {
    /// What it is or does, in one word, such as `report` or `explain`.
    pub label: &'static str,
    /// The path or the command.
    pub text: String,
}

/// How much a summary shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verbosity {
    /// What was asked for.
    Brief,
    /// Also the whole set-up, every row, the other main figures, all notes, and the evidence for each claim.
    Whole,
}

impl Outline<'_> {
    /// Starts an outline with the incidents and the conclusions of a verdict.
    pub(crate) fn of_verdict(verdict: &Verdict) -> Self {
        Self {
            incidents: first_incidents(verdict),
            verdict: verdict.conclusions(),
            ..Self::default()
        }
    }

    /// Adds lines that are already laid out for the terminal, after the tables.
    pub fn append_text(&mut self, text: &str) {
        self.appendix
            .add(Block::Command(text.trim_matches('\n').to_owned()));
    }

    /// Formats the summary for a terminal, with a line break after each line.
    #[must_use]
    pub fn text(&self, style: ColourMode) -> String {
        let mut head = self.title(style);
        head.extend(self.setup.iter().flat_map(|line| hanging(line, 0)));
        let mut incidents = Document::default();
        incidents.say(Tone::Problem, &self.incidents);

        // These lines are never wrapped, so that they can be copied.
        let steps = self.next_steps.iter();
        let steps = steps.map(|NextStep { label, text }| format!("{label:7} {text}"));
        let verdict = self
            .verdict
            .iter()
            .flat_map(|ended| ended.lines(COLUMNS - 2));
        joined([
            head,
            incidents.lines(style),
            self.answer().lines(style),
            self.appendix.lines(style),
            steps.collect(),
            painted_claims(verdict.collect(), style),
        ])
    }

    /// The tables, and what is said about them. The report of a sweep opens with them too.
    pub(crate) fn answer(&self) -> Document<'static> {
        let mut document = Document::from_iter(self.tables.iter().cloned().map(Block::Table));
        document.add(Block::TableRemarks(self.legend.clone()));

        // A goal that was missed has its own cause beside it.
        let details = Vec::from_iter(self.verdict.iter().flat_map(|ended| &ended.details));
        let is_in_verdict = |finding: &String| {
            // The finding may begin with the name of its cell.
            let finding = finding.to_lowercase();
            details.iter().any(|detail| {
                finding == detail.to_lowercase()
                    || finding.ends_with(&format!("”, {}", detail.to_lowercase()))
            })
        };
        document.say(
            Tone::Plain,
            self.findings
                .iter()
                .filter(|finding| !is_in_verdict(finding)),
        );
        document.say(Tone::Problem, &self.cautions);
        document
    }

    /// The question, with the back-end and the seeds at the right edge.
    fn title(&self, style: ColourMode) -> Vec<String> {
        let question = wrapped(&self.question, MAX_QUESTION_LINES);
        let mut lines = Vec::from_iter(question.iter().map(|line| style.paint(BOLD, line)));
        let width = |text: &String| text.chars().count();
        let gap = COLUMNS.saturating_sub(question.last().map_or(0, width) + width(&self.runs));
        match lines.last_mut() {
            Some(last) if gap >= 2 => *last += &(" ".repeat(gap) + &style.paint(DIM, &self.runs)),
            Some(_) | None => lines.extend(hanging(&self.runs, 0)),
        }
        lines
    }
}

impl NextStep {
    /// A step that is a command.
    pub fn new(label: &'static str, text: impl Into<String>) -> Self {
        let text = text.into();
        Self { label, text }
    }

    /// The path of the report in a result's `folder`. The Python package finds a result by this line.
    pub(crate) fn report(folder: &str) -> Self {
        Self::new("report", format!("{folder}/report.html"))
    }
}

impl Verbosity {
    /// `Whole` if the user has given `--verbose`, and otherwise `Brief`.
    #[must_use]
    pub const fn of_flag(is_verbose: bool) -> Self {
        if is_verbose { Self::Whole } else { Self::Brief }
    }

    /// The number of rows that a table may have, if a brief one may have `brief`.
    pub(crate) const fn most_rows(self, brief: usize) -> usize {
        match self {
            Self::Brief => brief,
            Self::Whole => usize::MAX,
        }
    }
}

/// The rows that a table keeps, and how many it leaves out.
pub(crate) struct KeptRows {
    rows: BTreeSet<usize>,
    left_out: usize,
}

impl KeptRows {
    /// Chooses about `most` rows by how bad they are. `badness` has a list for each row, with a number for each of its values.
    ///
    /// The first row stays, because the others are compared with it. Then each column in turn keeps its worst row, its second worst and so
    /// on, until the table is full. The worst row of every column stays in any case.
    pub(crate) fn of(badness: &[Vec<Option<f64>>], most: usize) -> Self {
        let columns = badness.first().map_or(0, Vec::len);
        let worst_first = |column: usize| {
            let mut rows = Vec::from_iter(0..badness.len());
            let of = |row: &usize| badness[*row][column].unwrap_or(f64::NEG_INFINITY);
            rows.sort_by(|one, other| of(other).total_cmp(&of(one)));
            rows
        };
        let rankings = Vec::from_iter((0..columns).map(worst_first));
        let mut rows = BTreeSet::from_iter((0..badness.len()).take(1));
        for rank in 0..badness.len() {
            for ranking in &rankings {
                if rank == 0 || rows.len() < most {
                    rows.insert(ranking[rank]);
                }
            }
        }
        let left_out = badness.len() - rows.len();
        Self { rows, left_out }
    }

    /// The items at the places of the kept rows.
    pub(crate) fn among<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let numbered = items.into_iter().enumerate();
        let kept = numbered.filter(|(row, _)| self.rows.contains(row));
        kept.map(|(_, item)| item).collect()
    }

    /// Says how many rows were left out; `None` if none was.
    pub(crate) fn remark(&self) -> Option<String> {
        let rows = counted(self.left_out as u64, "more rows");
        (self.left_out > 0)
            .then(|| format!("These rows include the worst; --verbose shows {rows}."))
    }
}

const MAX_QUESTION_LINES: usize = 3;

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a table is cut by position, so that its only bad row can vanish.
    #[test]
    fn a_table_keeps_its_first_row_and_the_worst_of_each_column() {
        let mut badness = vec![vec![Some(0.0), None]; 50];
        badness[40][0] = Some(2.0);
        badness[30][0] = Some(1.0);
        badness[49][1] = Some(-1.0);
        assert_eq!(KeptRows::of(&badness, 1).among(0..50), [0, 40, 49]);
        assert_eq!(KeptRows::of(&badness, 4).among(0..50), [0, 30, 40, 49]);
        assert_eq!(KeptRows::of(&badness, 50).remark(), None);
    }
}
