//! Draws the series of a panel in layers: intervals, lines and bars, labels, and markers.

use super::frame::Frame;
use super::labels::{Label, LabelKind, Obstacles};
use super::{Page, intervals};
use crate::plot::chart::{DataPoint, Form, LabelledPoints, Series};
use crate::plot::colour::INK;
use crate::plot::font::TEXT;
use crate::plot::sheet::{Drawing, Point, Shape, TextAnchor};

pub(super) fn draw(page: &mut Page<'_>, frame: &Frame<'_>, all: &[Series]) {
    let mut placed =
        Vec::from_iter((0..all.len()).map(|index| PlacedSeries::new(frame, all, index)));
    let first_mark = page.sheet.marks.len();
    for one in &placed {
        intervals::draw(page, &one.frame, one.series, |index| one.is_marked(index));
    }
    for one in &placed {
        one.draw_lines_and_bars(&mut page.sheet);
    }

    let labels = labels(&placed, page.chart.labelled_points);
    if !labels.is_empty() {
        let points = placed.iter().flat_map(PlacedSeries::markers);
        let points = points.chain(labels.iter().map(|label| label.at));
        let strokes = page.sheet.marks[first_mark..].iter().flat_map(strokes);
        let mut obstacles = Obstacles::new(frame, points.collect(), strokes.collect());
        for label in &labels {
            let is_optional = label.kind == LabelKind::Name(LabelledPoints::WhereClear);
            if !obstacles.place(&mut page.sheet, label) && !is_optional {
                page.drawn.unlabelled += label.texts.len() as u64;
            }
        }
    }

    // A filled marker fits into a hollow one, so both show where two series are equal.
    placed.sort_by_key(|one| !one.series.style.is_hollow);
    for one in &placed {
        for at in one.markers() {
            one.series.style.marker(&mut page.sheet, at);
        }
    }
}

/// The height that these series need in each row of a dot plot.
pub(super) fn room_in_row(all: &[Series]) -> f64 {
    let count = count_dodged(all);
    count * (30.0 / count).clamp(7.0, 10.0)
}

/// A series in its panel.
struct PlacedSeries<'a> {
    series: &'a Series,
    /// The panel's frame. Series that share a category have their frames shifted apart, so that their bars do not overlap.
    frame: Frame<'a>,
    /// The distance between the series of one category, in pixels.
    spacing: f64,
    /// Only every `marker_step`th point has a marker, starting at `first_marker`.
    marker_step: usize,
    first_marker: usize,
}

impl<'a> PlacedSeries<'a> {
    fn new(frame: &Frame<'a>, all: &'a [Series], index: usize) -> Self {
        let series = &all[index];
        let (slot_width, slot_height) = slot(frame);
        let slot = if frame.has_rows() {
            slot_height
        } else {
            slot_width
        };
        let widest = if series.form == Form::Bars || frame.has_rows() {
            28.0
        } else {
            14.0
        };
        let spacing = (0.8 * slot / count_dodged(all)).min(widest);
        let aside = (count_dodged(&all[..index]) - (count_dodged(all) - 1.0) / 2.0) * spacing;
        let mut frame = *frame;
        if is_dodged(series) && frame.has_rows() {
            frame.corner.1 += aside;
        } else if is_dodged(series) && (frame.x.categories().is_some() || series.form == Form::Bars)
        {
            frame.corner.0 += aside;
        }

        // The markers of trends are staggered, so that equal series do not hide each other.
        let marker_step = match series.form {
            Form::Trend => series.points.len().div_ceil(TREND_MARKERS).max(1),
            _ => 1,
        };
        let first_marker = index * marker_step / all.len();
        Self {
            series,
            frame,
            spacing,
            marker_step,
            first_marker,
        }
    }

    /// True if the point with this index has a marker. A point without neighbours has no line, so it always gets one.
    fn is_marked(&self, index: usize) -> bool {
        let is_gap = |index: usize| self.series.points.get(index).is_none_or(Option::is_none);
        let is_alone = is_gap(index.wrapping_sub(1)) && is_gap(index + 1);
        match self.series.form {
            Form::Points | Form::Path | Form::Curve => true,
            Form::Trend => is_alone || index % self.marker_step == self.first_marker,
            Form::Line => is_alone,
            Form::Stairs | Form::Bars | Form::Tile { .. } => false,
        }
    }

    fn markers(&self) -> impl Iterator<Item = Point> {
        let points = self.series.points.iter().enumerate();
        let marked = points.filter(|(index, _)| self.is_marked(*index));
        marked.filter_map(|(_, point)| Some(self.frame.point(point.as_ref()?)))
    }

    fn draw_lines_and_bars(&self, sheet: &mut Drawing) {
        let Series {
            style,
            form,
            points,
            ..
        } = self.series;
        for stretch in points.split(Option::is_none) {
            let points = stretch.iter().flatten();
            let pixels = points.clone().map(|point| self.frame.point(point));
            match form {
                Form::Points => {}
                Form::Path | Form::Curve | Form::Trend | Form::Line => {
                    style.line(sheet, &Vec::from_iter(pixels))
                }
                Form::Stairs => style.line(sheet, &staircase(&self.frame, pixels)),
                Form::Bars => points.for_each(|point| self.draw_bar(sheet, point)),
                Form::Tile { opacity } => {
                    points.for_each(|point| self.draw_tile(sheet, point, *opacity))
                }
            }
        }
    }

    fn draw_bar(&self, sheet: &mut Drawing, point: &DataPoint) {
        let (x, y) = self.frame.point(point);
        let (zero_x, zero_y) = self.frame.pixel(0.0, 0.0);
        let colour = self.series.style.colour;
        let half = self.spacing / 2.0;
        if self.frame.has_rows() {
            sheet.bar((zero_x, y - half), (x, y + half), colour, 1.0);
        } else {
            sheet.bar((x - half, y), (x + half, zero_y), colour, 1.0);
        }
    }

    fn draw_tile(&self, sheet: &mut Drawing, point: &DataPoint, opacity: f64) {
        let (x, y) = self.frame.point(point);
        let (width, height) = slot(&self.frame);
        let [from, to] =
            [-0.5, 0.5].map(|side| (x + side * (width - 2.0), y + side * (height - 2.0)));
        sheet.bar(from, to, self.series.style.colour, opacity);
        sheet.text(
            (x, y),
            &TEXT.clip(&point.label, width),
            TextAnchor::Middle,
            TEXT,
        );
    }
}

/// The signs of the values in doubt, and then the labels of the points. Signs come first, so that they get the nearest places.
fn labels<'a>(placed: &[PlacedSeries<'a>], labelled_points: LabelledPoints) -> Vec<Label<'a>> {
    let mut labels: Vec<Label<'a>> = Vec::new();
    for one in placed
        .iter()
        .filter(|one| !matches!(one.series.form, Form::Tile { .. }))
    {
        let colour = if placed.len() == 1 {
            INK
        } else {
            one.series.style.colour
        };
        for point in one.series.points.iter().flatten() {
            let sign = point.y.bias.or(point.x.bias).map_or("", |bias| bias.sign());
            for (text, kind) in [
                (sign, LabelKind::Sign),
                (&point.label, LabelKind::Name(labelled_points)),
            ] {
                if !text.is_empty() {
                    let at = one.frame.point(point);
                    let label = Label {
                        at,
                        texts: vec![text],
                        colour,
                        kind,
                    };
                    match labels.iter_mut().find(|other| label.can_join(other)) {
                        Some(other) => other.texts.push(text),
                        None => labels.push(label),
                    }
                }
            }
        }
    }
    labels.sort_by_key(|label| label.kind != LabelKind::Sign);
    labels
}

/// The straight parts of a line, which a label should not cross. Empty for any other shape.
fn strokes(shape: &Shape) -> Vec<[Point; 2]> {
    let Shape::Line { points, .. } = shape else {
        return Vec::new();
    };
    points.windows(2).map(|pair| [pair[0], pair[1]]).collect()
}

/// True if the series moves aside for others in the same category.
fn is_dodged(series: &Series) -> bool {
    matches!(series.form, Form::Points | Form::Bars)
}

fn count_dodged(all: &[Series]) -> f64 {
    all.iter().filter(|series| is_dodged(series)).count() as f64
}

/// The width and the height of one category, in pixels.
fn slot(frame: &Frame<'_>) -> Point {
    let width = (frame.x.share(1.0) - frame.x.share(0.0)) * frame.size.0;
    let height = (frame.y.share(1.0) - frame.y.share(0.0)) * frame.size.1;
    (width, height)
}

/// The corners of rising stairs through these pixels. Steps that are too small to see are joined by straight lines.
fn staircase(frame: &Frame<'_>, steps: impl Iterator<Item = Point>) -> Vec<Point> {
    let mut steps = steps.peekable();
    let mut line = Vec::from_iter(steps.next());
    let mut level = line.first().map_or(0.0, |(_, y)| *y);
    while let Some((x, y)) = steps.next() {
        let (last_x, last_y) = line[line.len() - 1];
        let is_step = level - y >= FINEST;
        if is_step {
            line.push((x, level));
        }
        if is_step || steps.peek().is_none() || (x - last_x).hypot(y - last_y) >= 2.0 * FINEST {
            line.push((x, y));
        }
        level = y;
    }
    line.dedup();

    // Values that are too small for the axis all land on its left edge. The line enters the panel at the last of them.
    let on_edge = line.partition_point(|(x, _)| *x <= frame.corner.0);
    line.split_off(on_edge.saturating_sub(1))
}

/// The number of markers on a trend. More would hide the line.
const TREND_MARKERS: usize = 5;
/// The smallest rise that is drawn as a stair, in logical pixels.
const FINEST: f64 = 1.5;
