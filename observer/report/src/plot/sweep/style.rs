//! The look of a series. Series differ in marker and dashes as well as in colour, so that a plot can be read in greyscale.

use crate::plot::sheet::{Drawing, INK, MUTED, PAPER, Point, SERIES};
use plotters::style::RGBColor;
use std::f64::consts::TAU;

/// How one series is drawn: its colour, its dash pattern and its marker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Style {
    pub(super) colour: RGBColor,
    dashes: &'static [f64],
    shape: MarkerShape,
    pub(super) is_hollow: bool,
}

#[derive(Clone, Copy, Debug)]
enum MarkerShape {
    Circle,
    /// A regular polygon: the number of corners, the clockwise rotation as a fraction of a turn, and the radius relative to a circle
    /// marker's.
    Polygon(u32, f64, f64),
}

impl Style {
    /// The style of the series with this index. After six series the shapes repeat, with other dashes and filling.
    pub(super) fn of(series: usize, is_grey: bool) -> Self {
        let round = series / SHAPES.len();
        let index = series % SHAPES.len();
        Self {
            colour: if is_grey {
                [INK, MUTED][series / 2 % 2]
            } else {
                SERIES[index]
            },
            dashes: DASHES[(index + round) % DASHES.len()],
            shape: SHAPES[index],
            is_hollow: (index + round) % 2 == 1,
        }
    }

    pub(super) fn line(&self, sheet: &mut Drawing, points: &[Point]) {
        if points.len() > 1 {
            sheet.stroke(points, self.colour, 1.75, self.dashes);
        }
    }

    /// Draws the series' marker. A hollow one is a filled shape with a smaller white one on top.
    pub(super) fn marker(&self, sheet: &mut Drawing, at: Point) {
        let mut fill = |colour, inset: f64| match self.shape {
            MarkerShape::Circle => sheet.dot(at, colour, RADIUS - inset),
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
const SHAPES: [MarkerShape; 6] = [
    MarkerShape::Circle,
    MarkerShape::Polygon(4, 0.125, 1.25),
    MarkerShape::Polygon(3, 0.0, 1.4),
    MarkerShape::Polygon(4, 0.0, 1.3),
    MarkerShape::Polygon(3, 0.5, 1.4),
    MarkerShape::Polygon(3, 0.25, 1.4),
];
const DASHES: [&[f64]; 6] = [
    &[],
    &[7.0, 4.0],
    &[2.0, 3.0],
    &[8.0, 3.0, 2.0, 3.0],
    &[13.0, 4.0],
    &[6.0, 2.5, 2.0, 2.5, 2.0, 2.5],
];
