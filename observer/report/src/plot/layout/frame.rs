//! The place of one panel on the sheet, and its axes with their ticks and grid.

use crate::plot::chart::DataPoint;
use crate::plot::colour::{GRID, MUTED, PAPER};
use crate::plot::font::{FAINT, LINE, height};
use crate::plot::scale::{Scale, Tick};
use crate::plot::sheet::{Drawing, Point, TextAnchor};

/// Maps the values of a panel to pixels.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    pub(super) x: &'a Scale,
    pub(super) y: &'a Scale,
    /// The upper left corner.
    pub(super) corner: Point,
    /// The width and the height.
    pub(super) size: Point,
}

impl Frame<'_> {
    /// Converts fractions of the two axes (0 to 1) to a pixel, clamped to the panel. Numbers rise upwards, and rows are counted downwards.
    pub(super) fn at(&self, (x, y): Point) -> Point {
        let (left, top) = self.corner;
        let (width, height) = self.size;
        let down = if self.has_rows() { y } else { 1.0 - y };
        (
            left + x.clamp(0.0, 1.0) * width,
            top + down.clamp(0.0, 1.0) * height,
        )
    }

    /// Converts a pair of values to a pixel.
    pub(super) fn pixel(&self, x: f64, y: f64) -> Point {
        self.at((self.x.share(x), self.y.share(y)))
    }

    pub(super) fn point(&self, point: &DataPoint) -> Point {
        self.pixel(point.x.value, point.y.value)
    }

    pub(super) fn has_rows(&self) -> bool {
        self.y.categories().is_some()
    }

    /// Draws the x axis with its ticks and grid lines, and returns the height that it takes below the panel.
    pub(super) fn draw_x_axis(&self, sheet: &mut Drawing) -> f64 {
        let (left, top) = self.corner;
        let width = self.size.0;
        let bottom = top + self.size.1;
        let names = category_names(self.x, width);
        for (index, name) in names.iter().enumerate() {
            let (x, _) = self.pixel(index as f64, 0.0);
            sheet.line(&[(x, bottom), (x, bottom + TICK)], MUTED, 1.0);
            sheet.lines((x, bottom + TICK), name, TextAnchor::Middle, FAINT);
        }
        if names.is_empty() {
            for tick in ticks_across(self.x, width) {
                let (share, label) = &tick;
                let x = left + share * width;
                sheet.line(&[(x, top), (x, bottom)], GRID, 0.75);
                sheet.line(&[(x, bottom), (x, bottom + TICK)], MUTED, 1.0);
                let (from, until) = label_extent(&tick, width);
                let at = (
                    left + f64::midpoint(from, until),
                    bottom + TICK + LINE / 2.0,
                );
                sheet.text(at, label, TextAnchor::Middle, FAINT);
            }
        }
        sheet.line(&[(left, bottom), (left + width, bottom)], MUTED, 1.0);
        if let Some(share) = self.x.gap() {
            axis_break(sheet, (left + share * width, bottom), (1.0, 0.0));
        }
        TICK + names.iter().map(|name| height(name)).fold(LINE, f64::max)
    }

    /// Draws a y axis of numbers with its ticks and grid lines.
    pub(super) fn draw_y_axis(&self, sheet: &mut Drawing) {
        for (share, _) in ticks_up(self.y, self.size.1) {
            let (left, y) = self.at((0.0, share));
            sheet.line(&[(left, y), self.at((1.0, share))], GRID, 0.75);
            sheet.line(&[(left - TICK, y), (left, y)], MUTED, 1.0);
        }
        sheet.line(&[self.corner, self.at((0.0, 0.0))], MUTED, 1.0);
        if let Some(share) = self.y.gap() {
            axis_break(sheet, self.at((0.0, share)), (0.0, -1.0));
        }
    }
}

/// The names of the categories on a horizontal axis that is `length` pixels long, each wrapped into lines. Empty for an axis of numbers.
pub(super) fn category_names(scale: &Scale, length: f64) -> Vec<Vec<String>> {
    let names = scale.categories().unwrap_or_default();
    let room = length / names.len() as f64 - 4.0;
    names.iter().map(|name| FAINT.wrap(name, room)).collect()
}

/// Chooses the ticks of a vertical axis that is `length` pixels long.
pub(super) fn ticks_up(scale: &Scale, length: f64) -> Vec<Tick> {
    scale.ticks(6.0 + length / 16.0, |ticks| {
        let gaps = ticks
            .windows(2)
            .map(|pair| (pair[1].0 - pair[0].0) * length - 10.0);
        gaps.fold(f64::INFINITY, f64::min)
    })
}

/// Chooses the ticks of a horizontal axis that is `length` pixels long, so that their labels do not overlap.
fn ticks_across(scale: &Scale, length: f64) -> Vec<Tick> {
    scale.ticks(18.0 + length / 25.0, |ticks| {
        let extents = Vec::from_iter(ticks.iter().map(|tick| label_extent(tick, length)));
        let gaps = extents.windows(2).map(|pair| pair[1].0 - pair[0].1);
        gaps.fold(f64::INFINITY, f64::min)
    })
}

/// The left and right end of a tick's label. Near the ends of the axis the label moves inwards, to stay clear of the next panel.
fn label_extent((share, label): &Tick, length: f64) -> (f64, f64) {
    let room = FAINT.room(label);
    let left = (share * length - room / 2.0).min(length + OVERHANG - room);
    (left.max(-OVERHANG), left.max(-OVERHANG) + room)
}

/// Draws the two slashes that mark a break in an axis at (`x`, `y`). The last argument is the direction of the axis, as a unit vector.
fn axis_break(sheet: &mut Drawing, (x, y): Point, (along_x, along_y): Point) {
    let at = |ahead: f64, aside: f64| {
        (
            x + ahead * along_x + aside * along_y,
            y + ahead * along_y - aside * along_x,
        )
    };
    let gap = [at(-2.0, -1.5), at(2.0, -1.5), at(2.0, 1.5), at(-2.0, 1.5)];
    sheet.area(&gap, PAPER, 1.0);
    for ahead in [-2.0, 2.0] {
        let slash = [at(ahead - 1.5, -4.0), at(ahead + 1.5, 4.0)];
        sheet.line(&slash, MUTED, 1.0);
    }
}

/// The length of a tick mark.
pub(super) const TICK: f64 = 4.0;
/// How far the label of a tick may reach beyond its axis.
const OVERHANG: f64 = 7.0;
