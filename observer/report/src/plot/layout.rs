//! Lays a [`Chart`] out on a sheet, from the top down: title, legend, panels and note.
//!
//! The layout keeps these laws:
//!
//! - No text covers another or leaves the sheet. Texts wrap, and the note counts the labels that have no room.
//! - An interval that an axis cuts off ends in an arrow.
//! - The sign of a doubt is nearest to its own point, or a line joins the two.
//! - Every occurrence of a fault is shaded, and the time between occurrences is not.

mod facets;
mod frame;
mod intervals;
mod labels;
mod legend;
mod rows;
mod series;
mod spans;

use super::chart::Chart;
use super::font::{FAINT, LINE, TITLE, height};
use super::sheet::{Drawing, TextAnchor};
use std::collections::BTreeSet;
use tidemark_stats::words::counted;

/// A chart on a sheet.
pub(super) struct Layout {
    pub(super) sheet: Drawing,
    /// Says what is plotted, and what the marks mean.
    pub(super) caption: String,
}

/// Draws a chart on an empty sheet, whose height is set to fit.
pub(super) fn lay_out(chart: &Chart, sheet: Drawing) -> Layout {
    let mut page = Page {
        sheet,
        chart,
        top: MARGIN,
        drawn: DrawnMarks::default(),
    };
    let title = TITLE.wrap(&chart.title, page.width());
    for line in &title {
        let at = (MARGIN, page.top + LINE / 2.0);
        page.sheet.text(at, line, TextAnchor::Start, TITLE);
        page.top += TITLE_LINE;
    }
    legend::draw(&mut page, title.last().map(|line| TITLE.room(line) + GAP));

    for blocks in chart
        .blocks
        .chunk_by(|left, right| left.has_rows() == right.has_rows())
    {
        if blocks[0].has_rows() {
            rows::draw(&mut page, blocks);
        } else {
            facets::draw(&mut page, blocks);
        }
    }

    // The note is written last, because it explains only the marks that were needed.
    let mut sentences = page.drawn.explanations(chart);
    sentences.extend_from_slice(&chart.remarks);
    let explanation = sentences.join(" ");
    let note = FAINT.wrap(chart.note.as_ref().unwrap_or(&explanation), page.width());
    page.sheet
        .lines((MARGIN, page.top), &note, TextAnchor::Start, FAINT);
    page.sheet.size.1 =
        (page.top + height(&note) + if note.is_empty() { 0.0 } else { MARGIN }).ceil() as u32;
    Layout {
        sheet: page.sheet,
        caption: format!("{} {explanation}", chart.subject).trim().to_owned(),
    }
}

/// A chart while it is being drawn.
struct Page<'a> {
    sheet: Drawing,
    chart: &'a Chart,
    /// The y position at which the next part begins.
    top: f64,
    drawn: DrawnMarks,
}

/// What the panels contain that the note must explain.
#[derive(Default)]
struct DrawnMarks {
    has_bands: bool,
    has_bars: bool,
    has_cut_ends: bool,
    has_open_ends: bool,
    /// The number of labels and signs that had no room.
    unlabelled: u64,
    /// The names of the shaded spans that had no room.
    unnamed: BTreeSet<String>,
}

impl Page<'_> {
    /// The width between the margins.
    fn width(&self) -> f64 {
        f64::from(self.sheet.size.0) - 2.0 * MARGIN
    }
}

impl DrawnMarks {
    fn explanations(&self, chart: &Chart) -> Vec<String> {
        let marks = match (self.has_bands, self.has_bars) {
            (true, true) => Some("Bands and bars"),
            (true, false) => Some("Bands"),
            (false, true) => Some("Bars"),
            (false, false) => None,
        };
        let intervals = marks.map(|marks| match &chart.interval_basis {
            Some(basis) => format!("{marks}: 95% intervals {basis}."),
            None => format!("{marks}: 95% intervals."),
        });
        let cut = "Arrows at the edge: the interval ends beyond the axis.";
        let open = "Short arrows: too few observations to bound the interval.";
        let points = counted(self.unlabelled, "points");
        let spans = counted(self.unnamed.len() as u64, "shaded spans");
        let sentences = [
            intervals,
            self.has_cut_ends.then(|| cut.to_owned()),
            self.has_open_ends.then(|| open.to_owned()),
            (self.unlabelled > 0).then(|| format!("There is no room for the label of {points}.")),
            (!self.unnamed.is_empty())
                .then(|| format!("There is no room for the name of {spans}.")),
        ];
        sentences.into_iter().flatten().collect()
    }
}

/// The number of columns for `count` items if at most `max_columns` fit side by side: as few rows as possible, filled evenly.
fn balanced(count: usize, max_columns: f64) -> usize {
    let rows = count.div_ceil((max_columns as usize).max(1));
    count.div_ceil(rows.max(1)).max(1)
}

/// The width of each of `parts` equal columns that fill `width`, with gaps between them.
fn column_width(width: f64, parts: usize) -> f64 {
    (width + GAP) / parts as f64 - GAP
}

/// The space around the plot, and below each row of blocks.
const MARGIN: f64 = 8.0;
/// The gap between two panels that stand side by side.
const GAP: f64 = 20.0;
/// The height of a line of the title.
const TITLE_LINE: f64 = LINE + 6.0;

#[cfg(test)]
pub(super) mod tests;
