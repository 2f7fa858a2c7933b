//! The sheet that plots are drawn on, in logical pixels. It keeps its marks in order, so that every file format shows the same.

use super::font::{Font, LINE};
use plotters::style::RGBColor;

/// A plot as a list of shapes, independent of the file format. Variables of this type are called `sheet`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Drawing {
    pub(super) size: (u32, u32),
    /// Typographic points per logical pixel, when printed.
    pub(super) scale: f64,
    pub(super) marks: Vec<Shape>,
}

/// One element of a drawing, in logical pixels.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Shape {
    Line {
        points: Vec<Point>,
        colour: RGBColor,
        width: f64,
        /// The lengths of dashes and gaps in turn; empty for a solid line.
        dashes: &'static [f64],
    },
    Area {
        points: Vec<Point>,
        colour: RGBColor,
        opacity: f64,
    },
    Bar {
        /// The upper left and the lower right corner.
        corners: [Point; 2],
        colour: RGBColor,
        opacity: f64,
    },
    Dot {
        at: Point,
        colour: RGBColor,
        radius: f64,
    },
    /// A text whose vertical middle is at `at`.
    Text {
        at: Point,
        text: String,
        anchor: TextAnchor,
        look: Font,
    },
}

/// A position (x, y) in logical pixels from the upper left corner.
pub(super) type Point = (f64, f64);

/// Which part of a text is placed at its x position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TextAnchor {
    Start,
    Middle,
    End,
    /// The middle of a text that reads from the bottom to the top.
    Upright,
}

impl Drawing {
    /// An empty drawing of this width. The layout sets its height.
    pub(super) const fn new(width: u32) -> Self {
        Self {
            size: (width, 0),
            scale: SCALE,
            marks: Vec::new(),
        }
    }

    /// An empty drawing that prints exactly `width_mm` wide, with texts of the usual size.
    pub(super) fn printed(width_mm: f64) -> Self {
        let points = width_mm * 72.0 / 25.4;
        let width = (points / SCALE).floor();
        Self {
            scale: points / width,
            ..Self::new(width as u32)
        }
    }

    pub(super) fn line(&mut self, points: &[Point], colour: RGBColor, width: f64) {
        self.stroke(points, colour, width, &[]);
    }

    /// Draws a line through `points`. `dashes` has the lengths of dashes and gaps in turn, and is empty for a solid line.
    pub(super) fn stroke(
        &mut self,
        points: &[Point],
        colour: RGBColor,
        width: f64,
        dashes: &'static [f64],
    ) {
        self.marks.push(Shape::Line {
            points: points.to_vec(),
            colour,
            width,
            dashes,
        });
    }

    /// Fills the polygon with these corners.
    pub(super) fn area(&mut self, points: &[Point], colour: RGBColor, opacity: f64) {
        self.marks.push(Shape::Area {
            points: points.to_vec(),
            colour,
            opacity,
        });
    }

    /// Fills the rectangle between two opposite corners.
    pub(super) fn bar(&mut self, from: Point, to: Point, colour: RGBColor, opacity: f64) {
        let upper_left = (from.0.min(to.0), from.1.min(to.1));
        let lower_right = (from.0.max(to.0), from.1.max(to.1));
        self.marks.push(Shape::Bar {
            corners: [upper_left, lower_right],
            colour,
            opacity,
        });
    }

    pub(super) fn dot(&mut self, at: Point, colour: RGBColor, radius: f64) {
        self.marks.push(Shape::Dot { at, colour, radius });
    }

    /// Draws a text, with spaces for the characters that cannot be drawn. Most of those would make an SVG file invalid.
    pub(super) fn text(&mut self, at: Point, text: &str, anchor: TextAnchor, look: Font) {
        let is_undrawable =
            |letter: char| letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}');
        self.marks.push(Shape::Text {
            at,
            text: text.replace(is_undrawable, " "),
            anchor,
            look,
        });
    }

    /// Draws lines of text downwards from `top`.
    pub(super) fn lines(
        &mut self,
        (x, top): Point,
        lines: &[String],
        anchor: TextAnchor,
        look: Font,
    ) {
        for (number, line) in lines.iter().enumerate() {
            self.text((x, top + LINE * (number as f64 + 0.5)), line, anchor, look);
        }
    }
}

/// Typographic points per logical pixel. At this scale, most plots are as wide as the text of a paper.
const SCALE: f64 = 0.6;
