//! Draws confidence intervals as error bars and bands. Wherever an axis cuts an interval off, it ends in an arrow.

use super::Page;
use super::frame::Frame;
use crate::plot::chart::{DataPoint, Form, Series};
use crate::plot::scale::{Datum, Scale};
use crate::plot::sheet::Point;
use crate::plot::style::Style;

/// Draws the intervals of a series. `is_marked` says if the point with some index has a marker.
pub(super) fn draw(
    page: &mut Page<'_>,
    frame: &Frame<'_>,
    series: &Series,
    is_marked: impl Fn(usize) -> bool,
) {
    let style = series.style;
    if !matches!(series.form, Form::Curve | Form::Trend) {
        for point in series.points.iter().flatten() {
            Interval::of_x(frame, point, style).draw_bar(page);
            Interval::of_y(frame, point, style).draw_bar(page);
        }
        return;
    }

    // A band around open intervals would fill the panel up to its edge, so it is interrupted there.
    for (index, point) in series.points.iter().enumerate() {
        if let Some(point) = point.as_ref().filter(|point| point.y.is_open()) {
            let interval = Interval::of_y(frame, point, style);
            if series.form == Form::Curve {
                interval.draw_bar(page);
            } else if is_marked(index) {
                interval.draw_open_ends(page);
            }
        }
    }
    let has_band = |point: &DataPoint| point.y.interval.is_some() && !point.y.is_open();
    for stretch in series
        .points
        .split(|point| !point.as_ref().is_some_and(has_band))
    {
        let stretch = Vec::from_iter(stretch.iter().flatten());
        if let [alone] = stretch[..] {
            Interval::of_y(frame, alone, style).draw_bar(page);
        } else if !stretch.is_empty() {
            page.drawn.has_bands = true;
            page.sheet.area(&band(frame, &stretch), style.colour, BAND);
            for point in stretch {
                Interval::of_y(frame, point, style).draw_cut_ends(page);
            }
        }
    }
}

/// The interval of a point along one axis.
struct Interval<'a> {
    datum: Datum,
    scale: &'a Scale,
    /// The pixels at which the line through the point, along this axis, enters and leaves the panel.
    edges: [Point; 2],
    style: Style,
}

impl<'a> Interval<'a> {
    fn of_x(frame: &Frame<'a>, point: &DataPoint, style: Style) -> Self {
        let y = frame.y.share(point.y.value);
        let edges = [0.0, 1.0].map(|x| frame.at((x, y)));
        Self {
            datum: point.x,
            scale: frame.x,
            edges,
            style,
        }
    }

    fn of_y(frame: &Frame<'a>, point: &DataPoint, style: Style) -> Self {
        let x = frame.x.share(point.x.value);
        let edges = [0.0, 1.0].map(|y| frame.at((x, y)));
        Self {
            datum: point.y,
            scale: frame.y,
            edges,
            style,
        }
    }

    /// Draws the interval as an error bar. Each end is a cap, unless it is open or cut off.
    fn draw_bar(&self, page: &mut Page<'_>) {
        let Some((low, high)) = self.datum.interval else {
            return;
        };
        page.drawn.has_bars = true;
        let colour = self.style.colour;

        // On an open side, the bar stops at the value, and a short arrow continues it.
        let ends = [low, high].map(|end| {
            self.at(if end.is_finite() {
                end
            } else {
                self.datum.value
            })
        });
        page.sheet.line(&ends, colour, WIDTH);
        let (along_x, along_y) = self.direction();
        for end in self
            .ends()
            .filter(|end| low < high && end.is_finite() && !self.scale.cuts_off(*end))
        {
            let (x, y) = self.at(end);
            let cap = [-CAP, CAP].map(|aside| (x + aside * along_y, y + aside * along_x));
            page.sheet.line(&cap, colour, WIDTH);
        }
        self.draw_open_ends(page);
        self.draw_cut_ends(page);
    }

    /// Draws a short arrow from the value towards each side on which the interval has no bound.
    fn draw_open_ends(&self, page: &mut Page<'_>) {
        for end in self.ends().filter(|end| end.is_infinite()) {
            let start = self.at(self.datum.value);
            let tip = self.moved(start, OPEN_END.copysign(end));
            page.drawn.has_open_ends = true;
            page.sheet.line(&[start, tip], self.style.colour, WIDTH);
            self.style.arrow(&mut page.sheet, start, tip);
        }
    }

    /// Draws an arrow wherever the axis cuts the interval off.
    fn draw_cut_ends(&self, page: &mut Page<'_>) {
        for end in self
            .ends()
            .filter(|end| end.is_finite() && self.scale.cuts_off(*end))
        {
            let tip = self.at(end);
            let behind = self.moved(tip, (self.datum.value - end).signum());
            page.drawn.has_cut_ends = true;
            self.style.arrow(&mut page.sheet, behind, tip);
        }
    }

    fn ends(&self) -> impl Iterator<Item = f64> {
        self.datum.interval.into_iter().flat_map(<[f64; 2]>::from)
    }

    /// The pixel of a value, clamped to the panel.
    fn at(&self, value: f64) -> Point {
        let [(from_x, from_y), (to_x, to_y)] = self.edges;
        let share = self.scale.share(value).clamp(0.0, 1.0);
        (
            from_x + share * (to_x - from_x),
            from_y + share * (to_y - from_y),
        )
    }

    /// The direction in which values rise, as a unit vector.
    fn direction(&self) -> Point {
        let [(from_x, _), (to_x, _)] = self.edges;
        if from_x < to_x {
            (1.0, 0.0)
        } else {
            (0.0, -1.0)
        }
    }

    /// Moves a pixel by `distance` in the direction in which values rise.
    fn moved(&self, (x, y): Point, distance: f64) -> Point {
        let (along_x, along_y) = self.direction();
        (x + distance * along_x, y + distance * along_y)
    }
}

/// The outline, in pixels, of the band that joins the intervals of consecutive points.
fn band(frame: &Frame<'_>, stretch: &[&DataPoint]) -> Vec<Point> {
    let ends = stretch.iter().filter_map(|point| {
        let (low, high) = point.y.interval?;
        let x = frame.x.share(point.x.value);
        Some(((x, frame.y.share(low)), (x, frame.y.share(high))))
    });
    let (lower, mut upper): (Vec<_>, Vec<_>) = ends.unzip();
    upper.reverse();
    let outline = [clipped(&lower), clipped(&upper)].concat();
    outline.into_iter().map(|point| frame.at(point)).collect()
}

/// Takes the upper or lower edge of a confidence band, and adds a point wherever the edge crosses the panel's top or bottom. Coordinates
/// are fractions of the panel's size. The new point lies at least halfway from its neighbour inside the panel to its neighbour outside.
fn clipped(side: &[Point]) -> Vec<Point> {
    let is_inside = |point: &Point| (0.0..=1.0).contains(&point.1);
    let mut points = side[..1].to_vec();
    for pair in side.windows(2) {
        let inside = pair.iter().find(|point| is_inside(point));
        if let Some((from, to)) = inside.zip(pair.iter().find(|point| !is_inside(point))) {
            let edge = to.1.clamp(0.0, 1.0);
            let share = ((edge - from.1) / (to.1 - from.1)).max(0.5);
            points.push((from.0 + share * (to.0 - from.0), edge));
        }
        points.push(pair[1]);
    }
    points
}

/// The opacity of a band.
const BAND: f64 = 0.16;
/// The width of an error bar's line.
const WIDTH: f64 = 1.25;
/// The length of the arrow on the open side of an interval.
const OPEN_END: f64 = 13.0;
/// Half the length of the cap at the end of an error bar.
const CAP: f64 = 3.0;
