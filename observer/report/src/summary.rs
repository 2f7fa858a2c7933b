//! Summaries for the terminal. Each shows what was run, then whatever is wrong or was not judged, then a small table, in at most 100
//! columns. This file has the parts that they share.

mod choices;
mod comparison;
mod grouped;
mod matrix;
mod measured;
mod oracles;
mod run;
mod showdown;

pub use comparison::{ComparedResult, ComparisonOverview, compared, comparison};
pub use matrix::matrix;
pub use matrix::{Verbosity, sweep};
pub use measured::{MeasurementOverview, measured};
pub use oracles::oracles;
pub use oracles::{claims, held_claims, open_claims, theory};
pub use run::{RunState, text};
pub use showdown::showdown;

use crate::style::{BOLD, COLUMNS, ColourMode, YELLOW, clipped};
use tidemark_stats::words::SPACE;
use tidemark_verdict::Verdict;

/// The first incidents of a verdict, each with its remedy, and how many more its report has.
#[must_use]
pub fn incidents(verdict: &Verdict, style: ColourMode) -> Vec<String> {
    let mut sentences = verdict.incidents_with_remedies();
    if sentences.len() > INCIDENTS {
        let rest = sentences.split_off(INCIDENTS - 1).len();
        sentences.push(format!("The report lists {rest} more such problems."));
    }
    warnings(&sentences, style)
}

/// Wraps sentences that a reader must not overlook, and marks them by colour.
fn warnings(sentences: &[String], style: ColourMode) -> Vec<String> {
    let lines = sentences
        .iter()
        .flat_map(|sentence| wrapped(sentence, usize::MAX));
    lines.map(|line| style.paint(YELLOW, &line)).collect()
}

/// Formats notes on how a run was carried out, after an empty line. Empty without notes.
#[must_use]
pub fn notes(notes: &[String]) -> String {
    let lines = notes.iter().flat_map(|note| wrapped(note, usize::MAX));
    let gap = notes.first().map(|_| String::new());
    ended(&gap.into_iter().chain(lines).collect::<Vec<_>>())
}

/// Joins the blocks of a summary, with an empty line between them. Empty blocks are left out.
fn joined(blocks: impl IntoIterator<Item = Vec<String>>) -> String {
    let blocks = blocks.into_iter().filter(|block| !block.is_empty());
    ended(&blocks.collect::<Vec<_>>().join(&String::new()))
}

/// The lines of a formatted text as a block, without the empty line that it may begin with.
fn block(text: &str) -> Vec<String> {
    let lines = text.trim_start_matches('\n').lines();
    lines.map(str::to_owned).collect()
}

/// Ends each line with a line break, and replaces no-break spaces.
fn ended(lines: &[String]) -> String {
    let text: String = lines
        .iter()
        .flat_map(|line| [line.trim_end(), "\n"])
        .collect();
    text.replace(SPACE, " ")
}

/// The title, the question that the plan asks, and an empty line.
fn head(title: &str, question: &str, style: ColourMode) -> Vec<String> {
    let question = (!question.is_empty()).then(|| clipped(question, COLUMNS));
    let title = std::iter::once(heading(title, style));
    title.chain(question).chain([String::new()]).collect()
}

/// Formats a title as one bold line. If it is too long, parts are dropped from its end; parts are separated by " · ".
fn heading(title: &str, style: ColourMode) -> String {
    let mut title = title;
    while title.chars().count() > COLUMNS
        && let Some((start, _)) = title.rsplit_once(" · ")
    {
        title = start;
    }
    style.paint(BOLD, &clipped(title, COLUMNS))
}

/// Breaks a text at spaces into lines that fit the terminal, and cuts it off after `most` lines.
fn wrapped(text: &str, most: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= COLUMNS => {
                line.push(' ');
                line.push_str(word);
            }
            Some(_) | None => lines.push(clipped(word, COLUMNS)),
        }
    }
    if lines.len() > most {
        lines.truncate(most);
        let last = clipped(&lines[most - 1], COLUMNS - 1);
        lines[most - 1] = format!("{}…", last.trim_end_matches('…'));
    }
    lines
}

const INCIDENTS: usize = 3;
