//! The summary of a showdown for the terminal: what was run, the matrix, and the verdict on each claim.

use super::{ended, head, warnings, wrapped};
use crate::showdown::{BACKENDS, FIGURES, MEANINGS, NOT_POSSIBLE, QUESTION, Showdown, SystemRow};
use crate::style::{BOLD, COLUMNS, ColourMode, DIM};
use crate::table::{Table, marked};
use tidemark_history::manifest::Manifest;

/// Returns the summary, with a line break after each line.
#[must_use]
pub fn showdown(showdown: &Showdown, manifest: &Manifest, style: ColourMode) -> String {
    let title = format!("showdown · {}", showdown.facts(&manifest.started_utc));
    let mut lines = head(&title, QUESTION, style);
    lines.extend(wrapped(&showdown.conditions, usize::MAX));
    lines.push(String::new());
    for note in &showdown.notes {
        lines.extend(warnings(std::slice::from_ref(note), style));
        lines.push(String::new());
    }
    for part in matrix(showdown).parts(COLUMNS) {
        lines.extend(part.lines(COLUMNS, style));
        lines.push(String::new());
    }
    let faults = showdown.faults.iter();
    let faults = faults.map(|fault| format!("{}: {}", fault.name, fault.about));
    let meanings = MEANINGS.map(|(word, meaning)| format!("{word}: {meaning}"));
    let notes = [BACKENDS.to_owned()];
    let notes = notes.into_iter().chain(faults).chain(meanings);
    let notes = notes.flat_map(|note| wrapped(&note, usize::MAX));
    lines.extend(notes.map(|line| style.paint(DIM, &line)));
    for claim in &showdown.claims {
        lines.push(String::new());
        let verdict = wrapped(&format!("{}: {}", claim.word(), claim.text), usize::MAX);
        lines.extend(verdict.iter().map(|line| style.paint(BOLD, line)));
        lines.extend(wrapped(&claim.reason, usize::MAX));
        let witness = claim.witness.iter();
        lines.extend(witness.map(|run| format!("run     {}/{}", manifest.folder, run.report)));
    }
    lines.extend([
        String::new(),
        format!(
            "report  {}/report.html, with counts, intervals and the limits of each preset",
            manifest.folder
        ),
        format!("replay  {}", manifest.replay),
    ]);
    ended(&lines)
}

fn matrix(showdown: &Showdown) -> Table {
    let heads = showdown.faults.iter().map(|fault| fault.name);
    let rows = showdown.systems.iter().flat_map(lines);
    marked(std::iter::once("").chain(heads), rows)
}

/// A line with the system's name, and one for each figure. Stores without siblings get no line for them.
fn lines(system: &SystemRow) -> Vec<(bool, Vec<String>)> {
    let remarks = system.cells.iter().map(|cell| match cell {
        Some(_) => String::new(),
        None => NOT_POSSIBLE.to_owned(),
    });
    let name = format!("{} ({})", system.name, system.backend);
    let mut lines = vec![(true, std::iter::once(name).chain(remarks).collect())];
    for (index, (_, short)) in FIGURES.iter().enumerate() {
        let cells = system.cells.iter();
        let figures = cells.map(|cell| cell.as_ref().map(|cell| &cell.figures[index]));
        if *short == "siblings" && !figures.clone().flatten().any(|figure| figure.is_seen()) {
            continue;
        }
        let values = figures.map(|figure| figure.map(|figure| figure.value()).unwrap_or_default());
        let name = std::iter::once(format!("  {short}"));
        lines.push((false, name.chain(values).collect()));
    }
    lines
}
