//! The legend, which has an entry for each series with a name.

use super::{MARGIN, Page, TITLE_LINE, balanced};
use crate::plot::chart::{Form, Series};
use crate::plot::font::{FAINT, LINE, TEXT, height};
use crate::plot::sheet::TextAnchor;

/// Draws the legend to the right of the title if it fits there, and otherwise below it. `beside` is the width of the title's last line.
pub(super) fn draw(page: &mut Page<'_>, beside: Option<f64>) {
    // The same series may appear in every panel.
    let mut named: Vec<&Series> = Vec::new();
    for series in page.chart.series().filter(|series| !series.name.is_empty()) {
        let is_same = |known: &&Series| known.name == series.name && known.style == series.style;
        if !named.iter().any(is_same) {
            named.push(series);
        }
    }
    if named.is_empty() {
        return;
    }
    let width = page.width();
    let entries = Vec::from_iter(named.into_iter().map(|series| Entry::new(series, width)));
    let heading = FAINT.wrap(&page.chart.legend_heading, width);
    let indent = FAINT.widest(&heading) + if heading.is_empty() { 0.0 } else { 8.0 };
    let in_a_row = indent + entries.iter().map(Entry::room).sum::<f64>() - SPACE;
    if in_a_row <= width {
        let mut left = MARGIN + (width - in_a_row) / 2.0;
        if beside.is_some_and(|title| title + in_a_row <= width) {
            left = MARGIN + width - in_a_row;
            page.top -= TITLE_LINE;
        }
        page.sheet
            .lines((left, page.top), &heading, TextAnchor::Start, FAINT);
        left += indent;
        for entry in &entries {
            entry.draw(page, left);
            left += entry.room();
        }
        page.top += entries.iter().map(Entry::height).fold(LINE, f64::max) + 8.0;
        return;
    }

    // The entries do not fit in one row, so arrange them in columns.
    page.sheet
        .lines((MARGIN, page.top), &heading, TextAnchor::Start, FAINT);
    page.top += height(&heading);
    let room = entries.iter().map(Entry::room).fold(0.0, f64::max);
    for row in entries.chunks(balanced(entries.len(), (width + SPACE) / room)) {
        for (column, entry) in row.iter().enumerate() {
            entry.draw(page, MARGIN + column as f64 * room);
        }
        page.top += row.iter().map(Entry::height).fold(LINE, f64::max) + 2.0;
    }
    page.top += 6.0;
}

/// A sample of a series' style, followed by its name.
struct Entry<'a> {
    series: &'a Series,
    sample_width: f64,
    lines: Vec<String>,
}

impl<'a> Entry<'a> {
    fn new(series: &'a Series, max_width: f64) -> Self {
        let sample_width = if series.form.has_line() { 42.0 } else { 12.0 };
        let lines = TEXT.wrap(&series.name, max_width - sample_width - 6.0);
        Self {
            series,
            sample_width,
            lines,
        }
    }

    /// The entry's width, with the space that follows it.
    fn room(&self) -> f64 {
        self.sample_width + 6.0 + TEXT.widest(&self.lines) + SPACE
    }

    fn height(&self) -> f64 {
        height(&self.lines)
    }

    fn draw(&self, page: &mut Page<'_>, left: f64) {
        let Series { style, form, .. } = *self.series;
        let sheet = &mut page.sheet;
        let right = left + self.sample_width;
        let y = page.top + LINE / 2.0;
        if form.has_line() {
            style.line(sheet, &[(left, y), (right, y)]);
        }
        if form == Form::Bars {
            sheet.bar((left, y - 5.0), (right, y + 5.0), style.colour, 1.0);
        } else if form != Form::Line {
            style.marker(sheet, (f64::midpoint(left, right), y));
        }
        sheet.lines(
            (right + 6.0, page.top),
            &self.lines,
            TextAnchor::Start,
            TEXT,
        );
    }
}

/// The gap between two entries.
const SPACE: f64 = 14.0;
