//! Lays out panels with two axes. Each figure has a block of panels that share its y axis, and all panels share the x axis.

use super::page::{FAINT, GAP, LINE, MARGIN, Page, TEXT, TICK, balanced, height};
use super::scale::{Scale, Tick};
use crate::plot::sheet::{GRID, MUTED, Point, TextAnchor};
use crate::plot::sweep::view::PlotView;
use crate::plot::sweep::words;
use tidemark_sweep::plot::AxisScale;

/// An axis of the plot.
pub(super) struct PlotAxis {
    pub(super) scale: Scale,
    pub(super) label: String,
}

/// The sizes of all blocks and panels.
pub(super) struct Facets<'a> {
    x: &'a PlotAxis,
    y: &'a [PlotAxis],
    /// The blocks side by side, and the panels side by side in each.
    across: usize,
    columns: usize,
    /// The room to the left of a block's panels, for its y axis.
    gutter: f64,
    size: Point,
}

/// A panel that is ready for its data.
pub(super) struct Panel<'a> {
    /// The index of its figure, and its own index among that figure's panels.
    pub(super) figure: usize,
    pub(super) number: usize,
    pub(super) x: &'a Scale,
    pub(super) y: &'a Scale,
    pub(super) corner: Point,
    pub(super) size: Point,
}

impl<'a> Facets<'a> {
    /// `aspect` is the height that a panel should have, as a share of its width.
    pub(super) fn new(page: &Page<'_>, x: &'a PlotAxis, y: &'a [PlotAxis], aspect: f64) -> Self {
        let panels = page.view.panels.len();
        let narrowest = NARROWEST_BLOCK * if y.len() > 4 { 0.8 } else { 1.0 };
        let across = match panels {
            1 => balanced(y.len(), (page.width() + GAP) / (narrowest + GAP)),
            _ => 1,
        };
        let block = share_of(page.width(), across);
        let most = (block - USUAL_GUTTER + GAP) / (NARROWEST_PANEL + GAP);
        // If two axes make the panels, the cases of the second one are the columns.
        let columns = match page.view.mapping.panels[..] {
            [_, .., last] if page.view.mapping.kept[last].len() as f64 <= most => {
                let cases = page.view.mapping.kept[last].len();
                cases * balanced(panels / cases, most / cases as f64)
            }
            _ => balanced(panels, most),
        };
        let rows = panels.div_ceil(columns) as f64;
        let tallest = if y.len() > across { 0.3 } else { 0.5 } * aspect * TALLEST;
        let labels = y.iter().map(|y| page.sheet.room(&y.label, TEXT));
        let tall = (aspect * share_of(block - USUAL_GUTTER, columns)).clamp(LOWEST, tallest);
        let tall = tall.max(labels.fold(0.0, f64::max) / 2.5 / rows).round();
        let gutter = y.iter().map(|y| {
            let ticks: Vec<_> = ticks_up(&y.scale, tall)
                .into_iter()
                .map(|it| it.1)
                .collect();
            let label = page.wrap(&y.label, TEXT, rows * tall);
            height(&label) + 6.0 + page.widest(&ticks, FAINT) + TICK + 3.0
        });
        let gutter = gutter.fold(0.0, f64::max);
        Self {
            x,
            y,
            across,
            columns,
            gutter,
            size: (share_of(block - gutter, columns), tall),
        }
    }

    /// The names of the categories along the x axis, in lines; `None` if they do not fit side by side.
    pub(super) fn categories(&self, page: &Page<'_>) -> Option<Vec<Vec<String>>> {
        let names = self.x.scale.categories().unwrap_or_default();
        let room = self.size.0 / names.len() as f64 - 4.0;
        let each = names.iter().map(|name| {
            let lines = page.wrap(name, FAINT, room);
            (lines.len() <= 3 && lines.join(" ") == *name).then_some(lines)
        });
        each.collect()
    }

    /// Draws the axes of all panels, and has `draw` fill each.
    pub(super) fn draw(&self, page: &mut Page<'_>, draw: impl Fn(&mut Page<'_>, &Panel<'_>)) {
        let block = share_of(page.width(), self.across);
        let figures: Vec<_> = (0..self.y.len()).collect();
        for row in figures.chunks(self.across) {
            let top = page.top + if row[0] > 0 { 10.0 } else { 0.0 };
            let mut bottom = top;
            for (column, figure) in row.iter().enumerate() {
                let left = MARGIN + column as f64 * (block + GAP);
                page.top = top;
                self.block(page, *figure, left, &draw);
                if figure + self.across >= self.y.len() {
                    let lines = page.wrap(&self.x.label, TEXT, block - self.gutter);
                    let middle = left + f64::midpoint(self.gutter, block);
                    page.lines((middle, page.top + 2.0), &lines, TextAnchor::Middle, TEXT);
                    page.top += 2.0 + height(&lines);
                }
                bottom = bottom.max(page.top);
            }
            page.top = bottom;
        }
    }

    fn block(
        &self,
        page: &mut Page<'_>,
        figure: usize,
        left: f64,
        draw: &impl Fn(&mut Page<'_>, &Panel<'_>),
    ) {
        let (view, (wide, tall)) = (page.view, self.size);
        let mut span: Option<(f64, f64)> = None;
        for (row, titles) in view.panels.chunks(self.columns).enumerate() {
            let titles = titles.iter().map(|it| page.wrap(it, TEXT, wide - 4.0));
            let titles: Vec<_> = titles.collect();
            let strip = titles.iter().map(|it| height(it)).fold(0.0, f64::max);
            let above = page.top + if row > 0 { 8.0 } else { 2.0 };
            let names = if view.cells.iter().all(|it| it.spans.is_empty()) {
                0.0
            } else {
                LINE
            };
            let top = above + strip + names + if strip > 0.0 { 6.0 } else { 0.0 };
            for (column, title) in titles.iter().enumerate() {
                let left = left + self.gutter + column as f64 * (wide + GAP);
                if strip > 0.0 {
                    let end = (left + wide, above + strip + 4.0);
                    page.sheet.bar((left, above), end, MUTED, 0.12);
                    let at = (
                        left + wide / 2.0,
                        above + 2.0 + (strip - height(title)) / 2.0,
                    );
                    page.lines(at, title, TextAnchor::Middle, TEXT);
                }
                let panel = Panel {
                    figure,
                    number: row * self.columns + column,
                    x: &self.x.scale,
                    y: &self.y[figure].scale,
                    corner: (left, top),
                    size: self.size,
                };
                page.top = top + tall + self.axes(page, &panel, column == 0);
                draw(page, &panel);
            }
            span = Some((span.map_or(top, |(first, _)| first), top + tall));
        }
        let (top, bottom) = span.unwrap_or_default();
        let rows = view.panels.len().div_ceil(self.columns) as f64;
        let lines = page.wrap(&self.y[figure].label, TEXT, rows * tall);
        for (number, line) in lines.iter().enumerate() {
            let x = left + LINE * (number as f64 + 0.5);
            page.sheet
                .upright((x, f64::midpoint(top, bottom)), line, TEXT);
        }
    }

    /// Draws the grid and the axes of a panel, and returns the height of the labels below it.
    fn axes(&self, page: &mut Page<'_>, panel: &Panel<'_>, has_labels: bool) -> f64 {
        let ((left, top), (right, bottom)) = (panel.corner, panel.at((1.0, 0.0)));
        for (share, label) in ticks_up(panel.y, panel.size.1) {
            let y = panel.at((0.0, share)).1;
            page.sheet.line(&[(left, y), (right, y)], GRID, 0.75);
            page.sheet.line(&[(left - TICK, y), (left, y)], MUTED, 1.0);
            if has_labels {
                let at = (left - TICK - 3.0, y);
                page.sheet.text(at, &label, TextAnchor::End, FAINT);
            }
        }
        let names = self.categories(page).unwrap_or_default();
        for (index, name) in names.iter().enumerate() {
            let x = panel.at((panel.x.share(index as f64), 0.0)).0;
            page.sheet
                .line(&[(x, bottom), (x, bottom + TICK)], MUTED, 1.0);
            page.lines((x, bottom + TICK), name, TextAnchor::Middle, FAINT);
        }
        if names.is_empty() {
            for (share, _) in page.ticks_across(panel.x, panel.size.0) {
                let line = [panel.at((share, 0.0)), panel.at((share, 1.0))];
                page.sheet.line(&line, GRID, 0.75);
            }
            page.axis_across(panel.x, (left, right), bottom);
        } else {
            page.sheet
                .line(&[(left, bottom), (right, bottom)], MUTED, 1.0);
        }
        page.sheet.line(&[(left, top), (left, bottom)], MUTED, 1.0);
        if let Some(share) = panel.y.gap() {
            page.axis_break(panel.at((0.0, share)), (0.0, -1.0));
        }
        TICK + names.iter().map(|it| height(it)).fold(LINE, f64::max)
    }
}

impl Panel<'_> {
    /// The point at these shares of the two axes, or the nearest one in the panel.
    pub(super) fn at(&self, (x, y): Point) -> Point {
        (
            self.corner.0 + x.clamp(0.0, 1.0) * self.size.0,
            self.corner.1 + (1.0 - y.clamp(0.0, 1.0)) * self.size.1,
        )
    }

    /// The point for these values.
    pub(super) fn point(&self, x: f64, y: f64) -> Point {
        self.at((self.x.share(x), self.y.share(y)))
    }
}

/// The width of each of `parts` that share `width`, with gaps between them.
pub(super) fn share_of(width: f64, parts: usize) -> f64 {
    (width + GAP) / parts as f64 - GAP
}

fn ticks_up(scale: &Scale, length: f64) -> Vec<Tick> {
    scale.ticks(6.0 + length / 16.0, |ticks| {
        let gaps = ticks
            .windows(2)
            .map(|it| (it[1].0 - it[0].0) * length - 10.0);
        gaps.fold(f64::INFINITY, f64::min)
    })
}

const NARROWEST_BLOCK: f64 = 300.0;
const NARROWEST_PANEL: f64 = 140.0;
const USUAL_GUTTER: f64 = 60.0;
const LOWEST: f64 = 115.0;
/// The height of a panel is at most a part of this, however wide it is.
const TALLEST: f64 = 900.0;

/// The axis of each figure of a plot.
pub(crate) fn figures(view: &PlotView<'_>) -> Vec<PlotAxis> {
    // Over time, a figure often rests near 0, where a logarithm would enlarge its noise.
    let spacing = view
        .options
        .y_scale
        .or(view.is_over_time().then_some(AxisScale::Linear));
    let each = view.y.iter().enumerate().map(|(index, figure)| {
        let scale = Scale::of_figure(&view.data(figure), figure.unit, spacing);
        let label = view.options.y_label.get(index).cloned();
        PlotAxis {
            label: label.unwrap_or_else(|| words::figure_label(figure, &scale)),
            scale,
        }
    });
    each.collect()
}
