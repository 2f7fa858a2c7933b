//! Lays out blocks whose y axes have numbers. Blocks of a single panel stand side by side, and larger ones above each other.

use super::frame::{Frame, TICK, category_names, ticks_up};
use super::spans::{self, SpanNames};
use super::{GAP, MARGIN, Page, balanced, column_width, rows, series};
use crate::plot::chart::{Block, PanelShape};
use crate::plot::colour::MUTED;
use crate::plot::font::{FAINT, LINE, TEXT, height};
use crate::plot::sheet::{Point, TextAnchor};

/// Draws blocks that all have the same number of panels. If the names of their categories do not fit side by side, they become rows.
pub(super) fn draw(page: &mut Page<'_>, blocks: &[Block]) {
    let facets = Facets::new(page, blocks);
    if !blocks.iter().all(|block| facets.fits_categories(block)) {
        let transposed = blocks.iter().cloned().map(Block::transposed);
        return rows::draw(page, &Vec::from_iter(transposed));
    }
    let width = column_width(page.width(), facets.across);
    for (row, side_by_side) in blocks.chunks(facets.across).enumerate() {
        let top = page.top;
        let mut bottom = top;
        for (column, block) in side_by_side.iter().enumerate() {
            let left = MARGIN + column as f64 * (width + GAP);
            page.top = top;
            facets.draw_block(page, block, left);

            // Blocks above each other share their x label.
            let below = blocks.get((row + 1) * facets.across + column);
            if below.is_none_or(|below| below.x.label != block.x.label) {
                let lines = TEXT.wrap(&block.x.label, width - facets.gutter);
                let at = (left + f64::midpoint(facets.gutter, width), page.top + 2.0);
                page.sheet.lines(at, &lines, TextAnchor::Middle, TEXT);
                page.top += 2.0 + height(&lines);
            }
            bottom = bottom.max(page.top);
        }
        page.top = bottom + MARGIN;
    }
}

/// The measures that all blocks share.
struct Facets {
    /// The number of blocks side by side.
    across: usize,
    /// The number of panels side by side in each block.
    columns: usize,
    /// The room to the left of a block's panels, for its y axis.
    gutter: f64,
    /// The width and height of each panel.
    size: Point,
}

impl Facets {
    fn new(page: &Page<'_>, blocks: &[Block]) -> Self {
        let panels = blocks[0].panels.len();
        let narrowest = NARROWEST_BLOCK * if blocks.len() > 4 { 0.8 } else { 1.0 };
        let across = match panels {
            1 => balanced(blocks.len(), (page.width() + GAP) / (narrowest + GAP)),
            _ => 1,
        };
        let width = column_width(page.width(), across);
        let max_columns = (width - USUAL_GUTTER + GAP) / (NARROWEST_PANEL + GAP);
        let columns = match page.chart.panels_per_group {
            Some(group) if group as f64 <= max_columns => {
                group * balanced(panels / group, max_columns / group as f64)
            }
            _ => balanced(panels, max_columns),
        };

        // Make the panels tall enough for the y label, and the gutter wide enough for that label and the ticks.
        let rows = panels.div_ceil(columns) as f64;
        let widest = if blocks.len() > across { 270.0 } else { 450.0 };
        let usual_width = column_width(width - USUAL_GUTTER, columns).min(widest);
        let preferred = match page.chart.panel_shape {
            PanelShape::Wide => LOWEST.max(0.64 * usual_width),
            PanelShape::Tall => LOWEST.max(0.8 * usual_width),
            PanelShape::Strip => STRIP,
        };
        let labels = blocks.iter().map(|block| TEXT.room(&block.y.label));
        let panel_height = preferred
            .max(labels.fold(0.0, f64::max) / 2.5 / rows)
            .round();
        let gutters = blocks.iter().map(|block| {
            let ticks = ticks_up(&block.y.scale, panel_height);
            let ticks = Vec::from_iter(ticks.into_iter().map(|(_, label)| label));
            let label = TEXT.wrap(&block.y.label, rows * panel_height);
            height(&label) + 6.0 + FAINT.widest(&ticks) + TICK + 3.0
        });
        let gutter = gutters.fold(0.0, f64::max);
        let size = (column_width(width - gutter, columns), panel_height);
        Self {
            across,
            columns,
            gutter,
            size,
        }
    }

    /// True if each category of the block's x axis fits into three lines, without a break inside a word.
    fn fits_categories(&self, block: &Block) -> bool {
        let names = block.x.scale.categories().unwrap_or_default();
        let mut wrapped = category_names(&block.x.scale, self.size.0)
            .into_iter()
            .zip(names);
        wrapped.all(|(lines, name)| lines.len() <= 3 && lines.join(" ") == *name)
    }

    /// Draws the panels of a block with their titles, and the y label that they share.
    fn draw_block(&self, page: &mut Page<'_>, block: &Block, block_left: f64) {
        let (width, panel_height) = self.size;
        let mut tops = Vec::new();
        for panels in block.panels.chunks(self.columns) {
            // Above each panel stand its title, and then the names of its shaded spans.
            let titles = Vec::from_iter(
                panels
                    .iter()
                    .map(|panel| TEXT.wrap(&panel.title, width - 4.0)),
            );
            let names = Vec::from_iter(
                panels
                    .iter()
                    .map(|panel| SpanNames::new(panel, &block.x.scale, width)),
            );
            let title_height = titles.iter().map(|title| height(title)).fold(0.0, f64::max);
            let names_height = names.iter().map(SpanNames::height).fold(0.0, f64::max);
            let above = page.top + if tops.is_empty() { 2.0 } else { 8.0 };
            let top =
                above + title_height + names_height + if title_height > 0.0 { 6.0 } else { 0.0 };
            tops.push(top);

            for (column, panel) in panels.iter().enumerate() {
                let left = block_left + self.gutter + column as f64 * (width + GAP);
                if title_height > 0.0 {
                    let end = (left + width, above + title_height + 4.0);
                    page.sheet.bar((left, above), end, MUTED, 0.12);
                    let spare = title_height - height(&titles[column]);
                    let at = (left + width / 2.0, above + 2.0 + spare / 2.0);
                    page.sheet
                        .lines(at, &titles[column], TextAnchor::Middle, TEXT);
                }
                let frame = Frame {
                    x: &block.x.scale,
                    y: &block.y.scale,
                    corner: (left, top),
                    size: self.size,
                };
                if column == 0 {
                    for (share, label) in ticks_up(frame.y, panel_height) {
                        let at = (left - TICK - 3.0, frame.at((0.0, share)).1);
                        page.sheet.text(at, &label, TextAnchor::End, FAINT);
                    }
                }
                frame.draw_y_axis(&mut page.sheet);
                page.top = top + panel_height + frame.draw_x_axis(&mut page.sheet);
                spans::shade(page, &frame, &panel.spans);
                names[column].draw(page, frame.corner);
                series::draw(page, &frame, &panel.series);
            }
        }
        let middle = f64::midpoint(tops[0], tops[tops.len() - 1] + panel_height);
        let lines = TEXT.wrap(&block.y.label, tops.len() as f64 * panel_height);
        for (number, line) in lines.iter().enumerate() {
            let x = block_left + LINE * (number as f64 + 0.5);
            page.sheet
                .text((x, middle), line, TextAnchor::Upright, TEXT);
        }
    }
}

const NARROWEST_BLOCK: f64 = 300.0;
const NARROWEST_PANEL: f64 = 140.0;
/// The room that a y axis usually needs. It stands in for the real room while the layout is computed.
const USUAL_GUTTER: f64 = 60.0;
/// The minimum height of a panel that is not a strip.
const LOWEST: f64 = 115.0;
/// The height of a strip.
const STRIP: f64 = 76.0;
