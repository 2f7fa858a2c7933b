//! What the terminal summary of a sweep and the first screen of its report have in common: the set-up, the warnings and the table.

pub(crate) mod legend;
pub(crate) mod setup;
pub(crate) mod table;

use crate::preface::PlanSummary;
use crate::table::{Table, table};
use tidemark_metrics::catalog::multi_key;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::oracle;
use tidemark_stats::words::{count, none};
use tidemark_sweep::choice::ChoiceTable;
use tidemark_sweep::overlay::errors::{error, points};
use tidemark_sweep::overlay::{MeanError, means};
use tidemark_sweep::words::{cell, spread, value};
use tidemark_sweep::{SweepFigures, gaps, goal_tally, parity};

/// Sentences on what the figures lack, which a reader must see before the table.
pub(crate) fn warnings(figures: &SweepFigures) -> Vec<String> {
    let mut warnings = gaps(figures);
    // Cells that were run separately have the intervals of their own runs.
    if figures.runs.iter().max() == Some(&1) && !figures.facts.independent {
        warnings.push(ONE_SEED.to_owned());
    }
    warnings
}

/// Sentences on the sweep as a whole, which follow its table.
pub(crate) fn conclusions(figures: &SweepFigures, preface: &PlanSummary) -> Vec<String> {
    let mut sentences = Vec::new();
    if ChoiceTable::of(figures).is_none() {
        sentences.extend(goal_tally(figures));
    }

    if figures.has(multi_key::AVAILABILITY) {
        sentences.push(multi_key::HOW_KEYS_COUNT.to_owned());
    }

    // If the back-ends are not shown to be equivalent, the claim about them already has this sentence.
    if let Some((result, sentence)) = parity(figures)
        && (result == oracle::Verdict::Holds || preface.verdict.claims().is_empty())
    {
        sentences.push(format!("Back-ends: {sentence}."));
    }
    sentences
}

/// The table with a row for every cell, and a column for each of the `shown` figures with its interval.
pub(crate) fn all_cells(figures: &SweepFigures, shown: &[FigureDefinition<'_>]) -> Table {
    let rows = (0..figures.facts.cells.len()).map(|index| {
        let texts = shown.iter().map(move |figure| {
            let Some(found) = figures.figure(index, figure.name) else {
                return none();
            };
            // A share of lost writes means little without the number of writes.
            let base = match figure.name {
                "lost_writes" if found.value.is_some() => format!(" of {}", count(found.count)),
                _ => String::new(),
            };
            value(found) + &base + &spread(found)
        });
        std::iter::once(cell(figures, index)).chain(texts)
    });
    let heads = shown.iter().map(FigureDefinition::about);
    table(std::iter::once(String::new()).chain(heads), rows)
}

/// The table of how far the prediction is from what each back-end measured. `None` without a prediction.
pub(crate) fn prediction_errors(figures: &SweepFigures) -> Option<Table> {
    let has_several = figures.overlays.len() > 1;
    let mut rows = Vec::new();
    for errors in means(&figures.overlays) {
        let mut add = |what: &str, mean: Option<&MeanError>, format: fn(f64) -> String| {
            if let Some(mean) = mean {
                let name = format!("{what}, against {}", errors.source);
                let mut row = vec![name, format(mean.error), format(mean.by_chance)];
                row.extend(has_several.then(|| format(mean.worst.error)));
                rows.push(row);
            }
        };
        add("share of fresh reads", errors.visible.as_ref(), points);
        add("read latency", errors.reads.as_ref(), error);
        add("write latency", errors.writes.as_ref(), error);
    }
    let mut heads = vec!["error of the prediction", "mean", "by chance alone"];
    heads.extend(has_several.then_some("worst configuration"));
    (!rows.is_empty()).then(|| table(heads, rows))
}

const ONE_SEED: &str =
    "One seed cannot tell a difference from chance. Add --seeds 10 or --precision 10%.";
