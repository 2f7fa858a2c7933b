//! Lines for a terminal of 100 columns: titles, sentences, tables and the parts of a verdict.

use crate::style::{BOLD, COLUMNS, ColourMode, YELLOW, clipped, tamed};
use crate::table::Table;
use crate::wrapping;
use tidemark_stats::words::SPACE;
use tidemark_verdict::{ClaimEntry, ClaimLine, LineRole, Outcome, Verdict};

/// Formats the first few *incidents*, which are things that made a run differ from its plan. Each comes with its remedy. Also says how
/// many more the report lists.
#[must_use]
pub fn incidents(verdict: &Verdict, style: ColourMode) -> Vec<String> {
    warnings(&first_incidents(verdict), style)
}

/// The sentences of [`incidents`].
pub(crate) fn first_incidents(verdict: &Verdict) -> Vec<String> {
    let mut sentences = verdict.incidents_with_remedies();
    if sentences.len() > INCIDENTS {
        let rest = sentences.split_off(INCIDENTS - 1).len();
        sentences.push(format!("The report lists {rest} more such problems."));
    }
    sentences
}

/// Formats the goals, promises and limits that were broken or could not be checked.
#[must_use]
pub fn open_claims(verdict: &Verdict, style: ColourMode) -> String {
    claims(verdict, |claim| claim.outcome() != Outcome::Held, style)
}

/// Formats the goals, promises and limits that held.
#[must_use]
pub fn held_claims(verdict: &Verdict, style: ColourMode) -> String {
    claims(verdict, |claim| claim.outcome() == Outcome::Held, style)
}

/// Formats the results of the goals, promises and limits that `is_shown` accepts. Each block of results has a heading, and an empty line
/// before it.
#[must_use]
pub fn claims(
    verdict: &Verdict,
    is_shown: impl Fn(&ClaimEntry) -> bool,
    style: ColourMode,
) -> String {
    ended(&painted_claims(
        verdict.layout(is_shown, COLUMNS - 2),
        style,
    ))
}

/// Colours the lines of claims. The marks ✓, ✗ and ? begin their lines, so that they stand out from the indented tables, and so that scripts
/// can find them.
pub(crate) fn painted_claims(lines: Vec<ClaimLine>, style: ColourMode) -> Vec<String> {
    let painted = |ClaimLine { role, text }| match role {
        LineRole::Heading => style.paint(BOLD, &text),
        LineRole::Result(Outcome::Held) | LineRole::Gap | LineRole::Detail => text,
        LineRole::Result(_) => style.paint(YELLOW, &text),
    };
    lines.into_iter().map(painted).collect()
}

/// Wraps sentences that a reader must not overlook, and marks them by colour.
pub(crate) fn warnings(sentences: &[String], style: ColourMode) -> Vec<String> {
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
pub(crate) fn joined(blocks: impl IntoIterator<Item = Vec<String>>) -> String {
    let blocks = blocks.into_iter().filter(|block| !block.is_empty());
    ended(&blocks.collect::<Vec<_>>().join(&String::new()))
}

/// The lines of a formatted text as a block, without the empty line that it may begin with.
pub(crate) fn block(text: &str) -> Vec<String> {
    let lines = text.trim_start_matches('\n').lines();
    lines.map(str::to_owned).collect()
}

/// Ends each line with a line break, and replaces no-break spaces.
pub(crate) fn ended(lines: &[String]) -> String {
    let text: String = lines
        .iter()
        .flat_map(|line| [line.trim_end(), "\n"])
        .collect();
    text.replace(SPACE, " ")
}

/// Formats a title as one bold line. If it is too long, parts are dropped from its end; parts are separated by " · ".
pub(crate) fn heading(title: &str, style: ColourMode) -> String {
    let mut title = title;
    while title.chars().count() > COLUMNS
        && let Some((start, _)) = title.rsplit_once(" · ")
    {
        title = start;
    }
    style.paint(BOLD, &clipped(&tamed(title), COLUMNS))
}

/// Breaks a text into lines that fit the terminal, and cuts it off after `most` lines.
pub(crate) fn wrapped(text: &str, most: usize) -> Vec<String> {
    let mut lines = wrapping::wrapped(&tamed(text), COLUMNS);
    if lines.len() > most {
        lines.truncate(most);
        let last = clipped(&lines[most - 1], COLUMNS - 1);
        lines[most - 1] = format!("{}…", last.trim_end_matches('…'));
    }
    lines
}

/// The lines of a table, indented by two spaces like the summary's description of the experiment.
pub(crate) fn indented(table: &Table, style: ColourMode) -> Vec<String> {
    let lines = table.fitted(TABLE_WIDTH, style).into_iter();
    lines.map(|line| format!("  {line}")).collect()
}

/// The width of an indented table.
pub(crate) const TABLE_WIDTH: usize = COLUMNS - 2;
const INCIDENTS: usize = 3;
