//! Shades faults and phases, and names them above their panel.

use super::Page;
use super::frame::Frame;
use crate::plot::chart::Panel;
use crate::plot::colour::{FAULT, MUTED};
use crate::plot::font::{FAINT, LINE};
use crate::plot::scale::Scale;
use crate::plot::sheet::{Point, TextAnchor};
use plotters::style::RGBColor;
use tidemark_metrics::sweep::over_time::NamedSpan;

/// Shades spans of the x axis, or of the rows if the panel has rows. Each moment is shaded once, however many faults are active then.
pub(super) fn shade(page: &mut Page<'_>, frame: &Frame<'_>, spans: &[NamedSpan]) {
    let (width, height) = frame.size;
    let (scale, length) = if frame.has_rows() {
        (frame.y, height)
    } else {
        (frame.x, width)
    };
    for (is_fault, opacity) in [(false, 0.07), (true, 0.18)] {
        let colour = colour(page, is_fault);
        let of_kind = spans.iter().filter(|span| span.is_fault == is_fault);
        for (from, until) in extents(of_kind, scale, length) {
            let corners = [(from / length, 0.0), (until / length, 1.0)];
            let [start, end] = corners.map(|(along, across)| {
                frame.at(if frame.has_rows() {
                    (across, along)
                } else {
                    (along, across)
                })
            });
            page.sheet.bar(start, end, colour, opacity);
        }
    }
}

/// The names of a panel's spans, in a few rows above it. Below each name, a line marks every occurrence.
#[derive(Default)]
pub(super) struct SpanNames<'a> {
    /// The rows, from the panel upwards.
    rows: Vec<Vec<SpanName>>,
    unnamed: Vec<&'a str>,
}

/// Positions are in pixels from the left edge of the panel.
struct SpanName {
    text: String,
    is_fault: bool,
    middle: f64,
    occurrences: Vec<(f64, f64)>,
    /// The left and the right end of the text and the lines together.
    extent: (f64, f64),
}

impl<'a> SpanNames<'a> {
    /// Puts each name into the lowest row that has room for it. The panel is `width` pixels wide.
    pub(super) fn new(panel: &'a Panel, scale: &Scale, width: f64) -> Self {
        let mut spans = Vec::from_iter(panel.spans.iter().filter(|span| !span.name.is_empty()));
        spans.sort_by_key(|span| (span.is_fault, &span.name));
        let namesakes = spans
            .chunk_by(|left, right| (left.is_fault, &left.name) == (right.is_fault, &right.name));
        let mut namesakes = Vec::from_iter(namesakes);
        // Faults come first, in the order of their starts.
        namesakes.sort_by(|left, right| {
            right[0]
                .is_fault
                .cmp(&left[0].is_fault)
                .then(left[0].from_s.total_cmp(&right[0].from_s))
        });

        let mut names = Self::default();
        for spans in namesakes {
            let Some(name) = SpanName::new(spans, scale, width) else {
                continue;
            };
            let has_room = |row: &Vec<SpanName>| row.iter().all(|other| name.is_clear_of(other));
            match names.rows.iter().position(has_room) {
                Some(row) => names.rows[row].push(name),
                None if names.rows.len() < MAX_ROWS => names.rows.push(vec![name]),
                None => names.unnamed.push(&spans[0].name),
            }
        }
        names
    }

    pub(super) fn height(&self) -> f64 {
        ROW * self.rows.len() as f64
    }

    /// Draws the names above the panel whose upper left corner is given.
    pub(super) fn draw(&self, page: &mut Page<'_>, (left, top): Point) {
        page.drawn
            .unnamed
            .extend(self.unnamed.iter().map(ToString::to_string));
        for (row, names) in self.rows.iter().enumerate() {
            let y = top - 1.0 - ROW * row as f64;
            for name in names {
                let at = (left + name.middle, y - 1.0 - LINE / 2.0);
                page.sheet.text(at, &name.text, TextAnchor::Middle, FAINT);
                let colour = colour(page, name.is_fault);
                for (from, until) in &name.occurrences {
                    page.sheet
                        .line(&[(left + from, y), (left + until, y)], colour, 2.0);
                }
            }
        }
    }
}

impl SpanName {
    /// Centres the name that these spans share above them. `None` if they all lie outside the panel.
    fn new(spans: &[&NamedSpan], scale: &Scale, width: f64) -> Option<Self> {
        let occurrences = extents(spans.iter().copied(), scale, width);
        let (from, _) = *occurrences.first()?;
        let (_, until) = *occurrences.last()?;
        let text = FAINT.clip(&spans[0].name, width);
        let half = FAINT.room(&text) / 2.0;
        let middle = f64::midpoint(from, until).max(half).min(width - half);
        Some(Self {
            text,
            is_fault: spans[0].is_fault,
            middle,
            occurrences,
            extent: (from.min(middle - half), until.max(middle + half)),
        })
    }

    fn is_clear_of(&self, other: &Self) -> bool {
        self.extent.1 + SPACE <= other.extent.0 || other.extent.1 + SPACE <= self.extent.0
    }
}

/// The parts of an axis of `length` pixels that these spans cover, in order, as distances from its start.
fn extents<'a>(
    spans: impl Iterator<Item = &'a NamedSpan>,
    scale: &Scale,
    length: f64,
) -> Vec<(f64, f64)> {
    let pixels = spans.map(|span| {
        (
            scale.share(span.from_s) * length,
            scale.share(span.until_s) * length,
        )
    });
    let mut pixels = Vec::from_iter(pixels.filter(|(from, until)| *from < length && *until >= 0.0));
    pixels.sort_by(|(left, _), (right, _)| left.total_cmp(right));
    let mut joined: Vec<(f64, f64)> = Vec::new();
    for (from, until) in pixels {
        // A fault that takes no time is still wide enough to see.
        let from = from.max(0.0);
        let until = until.max(from + 1.0).min(length);
        match joined.last_mut() {
            Some((_, end)) if from <= *end => *end = end.max(until),
            _ => joined.push((from, until)),
        }
    }
    joined
}

fn colour(page: &Page<'_>, is_fault: bool) -> RGBColor {
    if is_fault && !page.chart.is_grey {
        FAULT
    } else {
        MUTED
    }
}

/// The height of a row of names.
const ROW: f64 = LINE + 3.0;
const MAX_ROWS: usize = 3;
/// The smallest gap between two names in a row.
const SPACE: f64 = 4.0;
