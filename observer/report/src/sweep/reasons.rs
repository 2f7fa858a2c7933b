//! The chapter of a sweep's report that leads from each cell to its reason.

use super::SweepOverview;
use crate::causes::Harm;
use crate::document::{Block, Document, Tone};
use crate::explain::StaleReadTrace;
use maud::{Markup, html};

/// For each cell: the main causes of its stale reads, failures and lost writes, one stale read as `draw` shows it, and the commands that
/// explain that read and repeat its run.
pub(super) fn chapter(
    sweep: SweepOverview<'_>,
    draw: fn(&StaleReadTrace) -> Markup,
) -> Document<'static> {
    let mut document = Document::default();
    for index in 0..sweep.figures.facts.cells.len() {
        let cell = sweep.cell(index);
        document.add(Block::only_on_page(
            html! { div.anchor id=(anchor(index)) {} },
        ));
        if !cell.label.is_empty() {
            document.add(Block::Heading(cell.label.to_owned()));
        }
        let harms = [Harm::StaleReads, Harm::Failures, Harm::LostWrites].into_iter();
        let causes = harms.filter_map(|harm| harm.causes(None, cell.runs).sentence());
        document.add(Block::List(causes.collect()));
        let Some(Some(example)) = sweep.preface.examples.get(index) else {
            continue;
        };
        if let Some(trace) = &example.trace {
            document.add(Block::only_on_page(draw(trace)));
        }
        let seed = example.seed;
        let purpose = match example.why {
            Some(_) => {
                format!("To explain a typical stale read, and to repeat its run (seed {seed}):")
            }
            None => format!("To repeat the run with seed {seed}:"),
        };
        document.say(Tone::Plain, [purpose]);
        let commands = example.why.iter().chain([&example.replay]);
        document.add(Block::Command(Vec::from_iter(commands.cloned()).join("\n")));
    }
    document
}

/// The link from a value in a table to the part of this chapter on its cell.
pub(super) fn link(cell: usize) -> String {
    format!("#{}", anchor(cell))
}

fn anchor(cell: usize) -> String {
    format!("cell-{}", cell + 1)
}
