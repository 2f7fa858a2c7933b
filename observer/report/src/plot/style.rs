//! The look of a series. Series differ in marker and dashes as well as in colour, so that a plot can be read in greyscale.

use super::colour::{COLOURS, INK, MUTED, PAPER};
use super::sheet::{Drawing, Point};
use plotters::style::RGBColor;
use std::f64::consts::TAU;

/// How one series is drawn: its colour, its dash pattern and its marker.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Style {
    pub(super) colour: RGBColor,
    /// The lengths of dashes and gaps in turn; empty for a solid line.
    pub(super) dashes: &'static [f64],
    shape: MarkerShape,
    pub(super) is_hollow: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum MarkerShape {
    /// A circle, with its radius relative to the usual one.
    Circle(f64),
    /// A black cross, which stays visible on top of other markers.
    Cross,
    /// A regular polygon: the number of corners, the clockwise rotation as a fraction of a turn, and the radius relative to a circle
    /// marker's.
    Polygon(u32, f64, f64),
}

impl Style {
    /// The style of the series with this index. After six series the shapes repeat, with other dashes and filling.
    pub(super) fn of(series: usize) -> Self {
        let round = series / SHAPES.len();
        let index = series % SHAPES.len();
        Self {
            colour: COLOURS[index],
            dashes: DASHES[(index + round) % DASHES.len()],
            shape: SHAPES[index],
            is_hollow: (index + round) % 2 == 1,
        }
    }

    /// Like [`Style::of`], but without colours if the user asks for grey.
    pub(super) fn chosen(series: usize, is_grey: bool) -> Self {
        let mut style = Self::of(series);
        if is_grey {
            style.colour = [INK, MUTED][series / 2 % 2];
        }
        style
    }

    pub(super) fn with_dashes(self, dashes: &'static [f64]) -> Self {
        Self { dashes, ..self }
    }

    /// The same style with this marker, filled.
    pub(super) fn with_marker(mut self, shape: MarkerShape) -> Self {
        self.shape = shape;
        self.is_hollow = false;
        self
    }

    pub(super) fn line(&self, sheet: &mut Drawing, points: &[Point]) {
        if points.len() > 1 {
            sheet.stroke(points, self.colour, 1.75, self.dashes);
        }
    }

    /// Draws the series' marker. A hollow one is a filled shape with a smaller white one on top.
    pub(super) fn marker(&self, sheet: &mut Drawing, at: Point) {
        let mut fill = |colour, inset: f64| match self.shape {
            MarkerShape::Circle(size) => sheet.dot(at, colour, RADIUS * size - inset),
            MarkerShape::Cross => {
                let (x, y) = at;
                for rise in [RADIUS, -RADIUS] {
                    sheet.line(&[(x - RADIUS, y - rise), (x + RADIUS, y + rise)], INK, 1.25);
                }
            }
            MarkerShape::Polygon(corners, turn, size) => {
                let step = TAU / f64::from(corners);
                let radius = RADIUS * size - inset / (step / 2.0).cos();
                let corner = |number| {
                    let angle = turn * TAU + step * f64::from(number);
                    (at.0 + radius * angle.sin(), at.1 - radius * angle.cos())
                };
                sheet.area(&(0..corners).map(corner).collect::<Vec<_>>(), colour, 1.0);
            }
        };
        fill(self.colour, if self.is_hollow { -1.0 } else { 0.0 });
        if self.is_hollow {
            fill(PAPER, 0.3);
        }
    }

    /// Draws an arrowhead whose tip is at `tip`, pointing away from `from`.
    pub(super) fn arrow(&self, sheet: &mut Drawing, from: Point, tip: Point) {
        let (from_x, from_y) = from;
        let (tip_x, tip_y) = tip;
        let dx = tip_x - from_x;
        let dy = tip_y - from_y;
        let unit_x = dx / dx.hypot(dy);
        let unit_y = dy / dx.hypot(dy);
        let barb = |side: f64| {
            (
                tip_x - 5.5 * unit_x + side * unit_y,
                tip_y - 5.5 * unit_y - side * unit_x,
            )
        };
        sheet.line(&[barb(-3.5), tip, barb(3.5)], self.colour, 1.25);
    }
}

pub(super) const RADIUS: f64 = 3.4;
/// The marker of a series with very many points.
pub(super) const SMALL_DOT: MarkerShape = MarkerShape::Circle(0.6);
const SHAPES: [MarkerShape; 6] = [
    MarkerShape::Circle(1.0),
    MarkerShape::Polygon(4, 0.125, 1.25),
    MarkerShape::Polygon(3, 0.0, 1.4),
    MarkerShape::Polygon(4, 0.0, 1.3),
    MarkerShape::Polygon(3, 0.5, 1.4),
    MarkerShape::Polygon(3, 0.25, 1.4),
];
pub(super) const SOLID: &[f64] = &[];
pub(super) const DASHED: &[f64] = &[7.0, 4.0];
pub(super) const DOTTED: &[f64] = &[2.0, 3.0];
const DASHES: [&[f64]; 6] = [
    SOLID,
    DASHED,
    DOTTED,
    &[8.0, 3.0, 2.0, 3.0],
    &[13.0, 4.0],
    &[6.0, 2.5, 2.0, 2.5, 2.0, 2.5],
];
