//! Compares predictions with measurements in a sweep over back-ends.

use crate::document::{Block, Document, Tone, embedded};
use crate::plot::{OVERLAY_TABLE, render_overlay};
use crate::table::{Table, table};
use maud::html;
use std::collections::BTreeSet;
use tidemark_metrics::sweep::SweepFigures;
use tidemark_metrics::sweep::overlay::errors::{error, points};
use tidemark_metrics::sweep::overlay::{
    BrokenAssumption, MeanError, OverlayRow, PredictionOverlay, groups, means,
};
use tidemark_stats::words::{bare, count, milliseconds, none, number, percent};

/// The chapter that compares predictions with measurements. Empty without a prediction.
pub(super) fn chapter(figures: &SweepFigures) -> Document<'static> {
    let mut document = tables(figures);
    if !document.is_empty() {
        document.say(Tone::Note, [MEANINGS]);
    }
    document
}

/// A table of predicted and measured values for each group of cells. Empty without a prediction.
pub(super) fn tables(figures: &SweepFigures) -> Document<'static> {
    let seed = match figures.facts.seeds[..] {
        [first, _, ..] => format!(" with seed {first}"),
        _ => String::new(),
    };
    let mut document = Document::default();
    for (group, cells) in groups(&figures.overlays) {
        let table = rows(&cells);
        if is_predicted(figures) && !table.rows.is_empty() {
            let name = name(figures, group);
            document.add(Block::Heading(format!(
                "{name}, predicted / measured{seed}"
            )));
            document.add(Block::Table(table));
        }
    }
    document
}

/// Plots freshness by age for each cell, with a curve for each back-end. These plots have no files, so only a page shows them.
pub(super) fn curves(figures: &SweepFigures) -> Document<'static> {
    let markup = html! {
        @for cell in &figures.overlays {
            @if !cell.cell.is_empty() { h3 { (cell.cell) } }
            @for plot in render_overlay(cell).iter().filter(|plot| plot.name == "freshness") {
                (embedded(plot, &format!("The share of fresh reads by age {}", cell.cell)))
                p.note.files { a href=(OVERLAY_TABLE) { "numbers" } }
            }
        }
    };
    let substitute = Document::default();
    Document::from_iter([Block::Html { markup, substitute }])
}

/// The table of how far the prediction is from what each back-end measured. `None` without a prediction.
pub(super) fn errors(figures: &SweepFigures) -> Option<Table> {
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
    heads.extend(has_several.then_some("worst cell"));
    (!rows.is_empty()).then(|| table(heads, rows))
}

/// A sentence for each assumption of the model that the plan breaks. Each can explain why a prediction is off.
pub(super) fn broken_assumptions(figures: &SweepFigures) -> Vec<String> {
    let sentence = |BrokenAssumption { supposed, by }: &BrokenAssumption| {
        format!("The model assumes that {supposed}, but {by}.")
    };
    broken(&figures.overlays)
        .into_iter()
        .map(sentence)
        .collect()
}

/// True if any cell of the sweep has a prediction.
fn is_predicted(figures: &SweepFigures) -> bool {
    let mut cells = figures.overlays.iter();
    cells.any(|cell| cell.predicted().is_some())
}

/// The assumptions of the model that any of these cells break, without duplicates.
fn broken(overlays: &[PredictionOverlay]) -> BTreeSet<&BrokenAssumption> {
    let predicted = overlays.iter().filter_map(PredictionOverlay::predicted);
    predicted.flat_map(|source| &source.broken).collect()
}

/// The group's name, or the plan's name if there is only one group.
fn name<'a>(figures: &'a SweepFigures, group: &'a str) -> &'a str {
    if group.is_empty() {
        &figures.facts.plan
    } else {
        group
    }
}

/// The table of predicted and measured values, with a row for each cell and back-end.
fn rows(overlays: &[&PredictionOverlay]) -> Table {
    let measured = overlays.iter().flat_map(|cell| {
        let measured = cell.measured();
        measured.map(|source| cells(cell, &OverlayRow::new(cell, source)))
    });
    table(HEADS, measured)
}

/// Formats one row of the table that compares predictions with measurements.
fn cells(cell: &PredictionOverlay, row: &OverlayRow) -> [String; HEADS.len()] {
    let pair = |predicted: Option<f64>, measured: Option<f64>, format: fn(f64) -> String| {
        let text = [predicted, measured].map(|value| value.map_or_else(none, format));
        text.join(" / ")
    };
    let bounds = |low: Option<f64>, high: Option<f64>, format: fn(f64) -> String| {
        let text = low
            .zip(high)
            .map(|(low, high)| [low, high].map(format).join(", "));
        text.map_or_else(String::new, |ends| format!(" [{ends}]"))
    };
    let with_noise_floor =
        |error: Option<f64>, by_chance: Option<f64>, format: fn(f64) -> String| {
            let text = error.zip(by_chance).map(|(error, by_chance)| {
                let by_chance = number(by_chance * 100.0);
                format!("{} ({by_chance})", format(error))
            });
            text.unwrap_or_else(none)
        };
    [
        format!("{} · {}", cell.case, row.source)
            .trim_start_matches(" · ")
            .to_owned(),
        pair(row.fresh_at_0_predicted, row.fresh_at_0, percent)
            + &bounds(row.fresh_at_0_low, row.fresh_at_0_high, bare),
        pair(
            row.visible_p999_ms_predicted,
            row.visible_p999_ms,
            milliseconds,
        ) + &bounds(
            row.visible_p999_ms_low,
            row.visible_p999_ms_high,
            milliseconds,
        ),
        with_noise_floor(row.visible_error, row.visible_by_chance, points),
        with_noise_floor(row.read_error, row.read_by_chance, error),
        with_noise_floor(row.write_error, row.write_by_chance, error),
        count(row.pairs),
        count(row.reads),
        count(row.writes),
    ]
}

const HEADS: [&str; 9] = [
    "",
    "fresh at 0",
    "99.9% visible",
    "visibility error",
    "read error",
    "write error",
    "pairs",
    "reads",
    "writes",
];
const MEANINGS: &str = "The columns “fresh at 0” and “99.9% visible” show predicted / measured, with the 95% interval of the \
measurement. Errors show how far off the prediction is. Parentheses give the error expected by chance. An error is significant (p < \
0.05) if it is more than twice the value in parentheses. The visibility error is the root mean square gap between the two freshness \
curves, sampled at 20 points. Latency errors are root mean square errors over p1 to p99 and p99.9. They are shown as a share of the \
predicted range (p99.9 − p1).";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{sweep_markdown, sweep_page};
    use maud::Render as _;
    use tidemark_test_support::figures::manifest;
    use tidemark_test_support::overlays;
    use tidemark_test_support::sweeps::figures;

    fn predicted() -> SweepFigures {
        SweepFigures {
            overlays: overlays::overlays(),
            ..figures()
        }
    }

    #[test]
    fn every_cell_has_a_row_and_every_further_group_a_plot() {
        let figures = predicted();
        let page = sweep_page(&figures, &manifest());
        assert!(
            !page.contains("<b>") && !page.contains("<cut>"),
            "names break out of the page"
        );
        let markdown = sweep_markdown(&figures, &manifest());
        assert!(markdown.contains("(plots/two-b.svg)"), "{markdown}");
        let markdown = tables(&figures).markdown();
        for (part, times) in [("R = 1", 2), ("R = 2", 1), ("points (", 3)] {
            assert_eq!(markdown.matches(part).count(), times, "{part}: {markdown}");
        }
        assert!(markdown.contains(r"two \<b>"));
        let assumptions = broken_assumptions(&figures).concat();
        assert!(
            assumptions.contains("nothing fails, but fault: n3 is <cut> off"),
            "{assumptions}"
        );
    }

    #[test]
    fn the_report_opens_with_the_prediction() {
        let text = sweep_markdown(&predicted(), &manifest());
        let first = text.lines().find(|line| line.starts_with("![")).unwrap();
        assert!(first.contains("lines are predicted"), "{first}");
        assert_eq!(text.matches(first).count(), 1);
    }

    #[test]
    fn without_a_prediction_there_are_curves_alone() {
        let mut figures = predicted();
        for cell in &mut figures.overlays {
            cell.sources.retain(|source| !source.is_predicted());
        }
        assert!(chapter(&figures).is_empty());
        assert_eq!(crate::plot::render_predicted(&figures), []);
        let page = curves(&figures).render().into_string();
        assert_eq!(page.matches("<svg").count(), 3);
    }
}
