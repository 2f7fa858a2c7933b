//! Lays out blocks whose y axis has categories, as a dot plot: the names of the rows on the left, and beside them as many panels as fit,
//! repeated downwards.

use super::frame::Frame;
use super::{GAP, MARGIN, Page, balanced, column_width, series, spans};
use crate::plot::chart::{Block, Panel};
use crate::plot::colour::MUTED;
use crate::plot::font::{FAINT, LINE, TEXT, height};
use crate::plot::sheet::TextAnchor;

/// Draws blocks that all have the same rows, and the same number of panels.
pub(super) fn draw(page: &mut Page<'_>, blocks: &[Block]) {
    let panels = blocks
        .iter()
        .flat_map(|block| block.panels.iter().map(move |panel| (block, panel)));
    let panels = Vec::from_iter(panels);
    // A block of several panels starts a new row of panels.
    let group = match blocks[0].panels.len() {
        1 => panels.len(),
        count => count,
    };
    let rows = Rows::new(page, &blocks[0]);
    let narrowest = NARROWEST * if group > 8 { 0.8 } else { 1.0 };
    let columns = balanced(
        group,
        (page.width() - rows.gutter + GAP) / (narrowest + GAP),
    );
    let width = column_width(page.width() - rows.gutter, columns);
    for side_by_side in panels.chunks(group).flat_map(|group| group.chunks(columns)) {
        rows.draw(page, side_by_side, width);
    }
}

/// The rows of a dot plot.
struct Rows {
    /// The name of each row, wrapped into lines.
    names: Vec<Vec<String>>,
    heading: Vec<String>,
    /// The room to the left of the panels.
    gutter: f64,
    row_height: f64,
}

impl Rows {
    fn new(page: &Page<'_>, block: &Block) -> Self {
        let room = (0.3 * page.width()).max(0.45 * page.width().min(380.0));
        let names = block.y.scale.categories().unwrap_or_default().iter();
        let names = Vec::from_iter(names.map(|name| TEXT.wrap(name, room)));
        let heading = FAINT.wrap(&block.y.label, room);
        let widths = names.iter().map(|name| TEXT.widest(name));
        let gutter = widths.fold(FAINT.widest(&heading), f64::max) + SPACE;
        let of_names = names.iter().map(|name| height(name));
        let of_series = block
            .panels
            .iter()
            .map(|panel| series::room_in_row(&panel.series));
        let row_height = of_names.chain(of_series).fold(LINE, f64::max) + 6.0;
        Self {
            names,
            heading,
            gutter,
            row_height,
        }
    }

    /// Draws the names of the rows, and beside them these panels, each `width` wide. A panel's title includes the label of its x axis.
    fn draw(&self, page: &mut Page<'_>, panels: &[(&Block, &Panel)], width: f64) {
        let titles = panels.iter().map(|(block, panel)| {
            let texts = [&panel.title, &block.x.label];
            texts.map(|text| TEXT.wrap(text, width)).concat()
        });
        let titles = Vec::from_iter(titles);
        let heights = titles.iter().map(|title| height(title));
        let above = page.top + heights.fold(height(&self.heading), f64::max);
        let top = above + 3.0;
        let row_top = |row: usize| top + row as f64 * self.row_height;

        let right = MARGIN + self.gutter - SPACE;
        let at = (right, above - height(&self.heading));
        page.sheet.lines(at, &self.heading, TextAnchor::End, FAINT);
        for (row, name) in self.names.iter().enumerate() {
            let at = (right, row_top(row) + (self.row_height - height(name)) / 2.0);
            page.sheet.lines(at, name, TextAnchor::End, TEXT);
        }
        for (column, ((block, panel), title)) in panels.iter().zip(&titles).enumerate() {
            let left = MARGIN + self.gutter + column as f64 * (width + GAP);
            page.sheet.lines(
                (left, above - height(title)),
                title,
                TextAnchor::Start,
                TEXT,
            );
            // Every second row is shaded.
            for row in (0..self.names.len()).step_by(2) {
                let end = (left + width, row_top(row + 1));
                page.sheet.bar((left, row_top(row)), end, MUTED, 0.07);
            }
            let bottom = row_top(self.names.len());
            let frame = Frame {
                x: &block.x.scale,
                y: &block.y.scale,
                corner: (left, top),
                size: (width, bottom - top),
            };
            page.top = bottom + frame.draw_x_axis(&mut page.sheet) + MARGIN;
            spans::shade(page, &frame, &panel.spans);
            series::draw(page, &frame, &panel.series);
        }
    }
}

/// The minimum width of a panel, unless there are very many.
const NARROWEST: f64 = 160.0;
/// The space between the names and the first panel.
const SPACE: f64 = 12.0;
