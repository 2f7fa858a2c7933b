//! Places the labels of points, and the signs of values in doubt.
//!
//! A text goes where it covers no point and no other text, crosses few lines, and is near its point. A leader line joins the two if the text
//! could be mistaken for another point's.

use super::frame::Frame;
use crate::plot::chart::LabelledPoints;
use crate::plot::colour::MUTED;
use crate::plot::font::{Font, TEXT, height};
use crate::plot::sheet::{Drawing, Point, TextAnchor};
use crate::plot::style::{DOTTED, RADIUS, SOLID};
use plotters::style::RGBColor;
use std::f64::consts::TAU;

/// What the labels of one panel must keep clear of.
pub(super) struct Obstacles {
    /// The inside of the panel.
    bounds: LabelBox,
    points: Vec<Point>,
    strokes: Vec<[Point; 2]>,
    labels: Vec<LabelBox>,
}

/// A text that belongs to the point `at`.
pub(super) struct Label<'a> {
    pub(super) at: Point,
    /// The text of each point that shares the label.
    pub(super) texts: Vec<&'a str>,
    pub(super) colour: RGBColor,
    pub(super) kind: LabelKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LabelKind {
    /// The sign of a doubt, such as "≥".
    Sign,
    Name(LabelledPoints),
}

impl Label<'_> {
    /// True if both labels name points of one series that cover each other. No place or leader line could tell such points apart.
    pub(super) fn can_join(&self, other: &Self) -> bool {
        let distance = (self.at.0 - other.at.0).hypot(self.at.1 - other.at.1);
        let are_names = [self.kind, other.kind] == [LabelKind::Name(LabelledPoints::Every); 2];
        are_names
            && self.colour == other.colour
            && distance < 2.0 * RADIUS
            && other.texts.len() < MAX_JOINED
    }
}

impl Obstacles {
    pub(super) fn new(frame: &Frame<'_>, points: Vec<Point>, strokes: Vec<[Point; 2]>) -> Self {
        let (x, y) = frame.at((0.5, 0.5));
        let bounds = LabelBox {
            x,
            y,
            half_width: frame.size.0 / 2.0,
            half_height: frame.size.1 / 2.0,
        };
        Self {
            bounds,
            points,
            strokes,
            labels: Vec::new(),
        }
    }

    /// Draws a label in the best free place, which then is an obstacle too. Returns false if there is no such place.
    pub(super) fn place(&mut self, sheet: &mut Drawing, label: &Label<'_>) -> bool {
        let lines = TEXT.wrap(&label.texts.join(" / "), self.bounds.half_width.max(90.0));
        let Some(room) = self.best_room(label, &lines) else {
            return false;
        };
        if self.is_unclear(&room, label.at) {
            let leader = [label.at, room.nearest(label.at)];
            // A sign's leader often continues an error bar, and must not pass for a part of it.
            let dashes = if label.kind == LabelKind::Sign {
                DOTTED
            } else {
                SOLID
            };
            sheet.stroke(&leader, MUTED, 0.75, dashes);
            self.strokes.push(leader);
        }
        // A sign may stand on an error bar, whose colour would hide it.
        let look = match label.kind {
            LabelKind::Sign => TEXT,
            LabelKind::Name(_) => Font {
                colour: label.colour,
                ..TEXT
            },
        };
        let top = (room.x, room.y - height(&lines) / 2.0);
        sheet.lines(top, &lines, TextAnchor::Middle, look);
        self.labels.push(room);
        true
    }

    /// Tries places on rings around the label's point, from the inside out.
    fn best_room(&self, label: &Label<'_>, lines: &[String]) -> Option<LabelBox> {
        let half_width = TEXT.widest(lines) / 2.0 + 1.0;
        let half_height = height(lines) / 2.0 - 1.5;
        let mut best = None;
        let mut lowest_cost = f64::INFINITY;
        for distance in DISTANCES {
            // A place costs at least about its distance, so no outer ring can have a better one.
            if lowest_cost < distance {
                break;
            }
            let reach =
                |part: f64, half: f64| part * distance + (2.0 * part).clamp(-1.0, 1.0) * half;
            for step in 0..DIRECTIONS {
                let angle = TAU * f64::from(step) / f64::from(DIRECTIONS);
                let room = LabelBox {
                    x: label.at.0 + reach(angle.cos(), half_width),
                    y: label.at.1 + reach(angle.sin(), half_height),
                    half_width,
                    half_height,
                };
                if let Some(cost) = self.cost(label, &room)
                    && cost < lowest_cost
                {
                    lowest_cost = cost;
                    best = Some(room);
                }
            }
        }
        best
    }

    /// How hard it would be to read the label in this room, in pixels of distance. `None` if the label cannot go there.
    fn cost(&self, label: &Label<'_>, room: &LabelBox) -> Option<f64> {
        let covers_point = |point: &Point| room.distance(*point) < RADIUS + 2.0;
        if !self.bounds.contains(room)
            || self.points.iter().any(covers_point)
            || self.labels.iter().any(|other| room.overlaps(other))
        {
            return None;
        }
        let (x, y) = label.at;
        let distance = room.distance(label.at);
        let is_unclear = self.is_unclear(room, label.at);
        let leader = [label.at, room.nearest(label.at)];
        let crossed_lines = self.strokes.iter().filter(|line| room.is_crossed(line));
        let crossed_labels = self.labels.iter().filter(|other| other.is_crossed(&leader));
        let crossings = (crossed_lines.count() + crossed_labels.count()) as f64;

        // A very short leader line can hardly be seen.
        let doubt = if is_unclear && distance < NEAR {
            30.0
        } else {
            0.0
        };
        // Of places that are otherwise equal, a sign takes one before its point, and a name one after it.
        let before = if room.x < x { 0.5 } else { 0.0 };
        let rise = (room.y - y).abs();
        let cost = distance + doubt + 0.1 * rise;
        match label.kind {
            // A sign is small enough to be read on a line. Above or below its point, it could pass for that of the next row.
            LabelKind::Sign => Some(cost + 1.5 * rise + 8.0 * crossings - before),
            LabelKind::Name(LabelledPoints::Every) => {
                let misleading = if is_unclear && self.hides(leader) {
                    150.0
                } else {
                    0.0
                };
                Some(cost + 50.0 * crossings + misleading + before)
            }
            LabelKind::Name(LabelledPoints::WhereClear) => {
                (!is_unclear && crossings == 0.0).then(|| (room.x - x).hypot(room.y - y))
            }
        }
    }

    /// True if a leader line could not be followed, because it runs along another line, or through another point.
    fn hides(&self, leader: [Point; 2]) -> bool {
        let [(from_x, from_y), (to_x, to_y)] = leader;
        let around = |(x, y): Point| LabelBox {
            x,
            y,
            half_width: RADIUS,
            half_height: RADIUS,
        };
        let [middle, end] = [0.5, 1.0].map(|share| {
            around((
                from_x + share * (to_x - from_x),
                from_y + share * (to_y - from_y),
            ))
        });
        let mut others = self
            .points
            .iter()
            .map(|point| around(*point))
            .filter(|marker| marker.distance(leader[0]) > 0.0);
        others.any(|marker| marker.is_crossed(&leader))
            || self
                .strokes
                .iter()
                .any(|line| middle.is_crossed(line) && end.is_crossed(line))
    }

    /// True if the room is far from the point `at`, or about as near to another point.
    fn is_unclear(&self, room: &LabelBox, at: Point) -> bool {
        let distance = room.distance(at);
        let mut others = self.points.iter().filter(|other| **other != at);
        distance > NEAR || others.any(|other| room.distance(*other) < distance + 4.0)
    }
}

/// The rectangle that a label or a panel covers.
#[derive(Clone, Copy)]
struct LabelBox {
    /// The x coordinate of the rectangle's centre.
    x: f64,
    y: f64,
    half_width: f64,
    half_height: f64,
}

impl LabelBox {
    fn overlaps(&self, other: &Self) -> bool {
        (self.x - other.x).abs() < self.half_width + other.half_width
            && (self.y - other.y).abs() < self.half_height + other.half_height
    }

    fn contains(&self, other: &Self) -> bool {
        (self.x - other.x).abs() <= self.half_width - other.half_width
            && (self.y - other.y).abs() <= self.half_height - other.half_height
    }

    /// The point of the rectangle that is nearest to the given one.
    fn nearest(&self, (x, y): Point) -> Point {
        (
            x.clamp(self.x - self.half_width, self.x + self.half_width),
            y.clamp(self.y - self.half_height, self.y + self.half_height),
        )
    }

    /// The distance from a point to the rectangle, or 0 if the point is inside.
    fn distance(&self, (x, y): Point) -> f64 {
        let (nearest_x, nearest_y) = self.nearest((x, y));
        (nearest_x - x).hypot(nearest_y - y)
    }

    /// True if the line segment between two points passes through the rectangle.
    fn is_crossed(&self, [(from_x, from_y), (to_x, to_y)]: &[Point; 2]) -> bool {
        let dx = to_x - from_x;
        let dy = to_y - from_y;
        let bounds = Self {
            x: from_x + dx / 2.0,
            y: from_y + dy / 2.0,
            half_width: dx.abs() / 2.0,
            half_height: dy.abs() / 2.0,
        };
        // The distance of the centre from the line, times the segment's length.
        let aside = (self.x - from_x) * dy - (self.y - from_y) * dx;
        self.overlaps(&bounds)
            && aside.abs() <= self.half_width * dy.abs() + self.half_height * dx.abs()
    }
}

/// The distances from its point at which a label is tried, each in [`DIRECTIONS`] directions.
const DISTANCES: [f64; 7] = [7.0, 10.0, 18.0, 28.0, 42.0, 60.0, 85.0];
const DIRECTIONS: u32 = 16;
/// A label that is farther from its point than this gets a leader line.
const NEAR: f64 = 13.0;
/// The most points that share one label.
const MAX_JOINED: usize = 3;
