//! Draws sheets as SVG and PNG.

use super::sheet::{Drawing, Font, PAPER, Point, Shape, TextAnchor};
use plotters::backend::{BitMapBackend, SVGBackend};
use plotters::coord::Shift;
use plotters::drawing::IntoDrawingArea as _;
use plotters::element::{Circle, PathElement, Polygon, Rectangle};
use plotters::prelude::{Color as _, DrawingArea, DrawingBackend};
use plotters::style::text_anchor::{HPos, Pos, VPos};
use plotters::style::{FontDesc, FontFamily, FontStyle, FontTransform, TextStyle, register_font};

/// Renders a drawing as SVG. It is drawn larger and then scaled down, because the backend knows only whole pixels.
pub(super) fn svg(sheet: &Drawing) -> String {
    let shown = sheet.size;
    let fine = (shown.0 * SVG_SCALE, shown.1 * SVG_SCALE);
    let mut svg = String::new();
    let area = SVGBackend::with_string(&mut svg, fine).into_drawing_area();
    area.fill(&PAPER).expect(IN_MEMORY);
    Canvas {
        area,
        scale: f64::from(SVG_SCALE),
        cuts_dashes: false,
    }
    .paint(sheet);
    let size = |(width, height)| format!("width=\"{width}\" height=\"{height}\"");
    dashed(&svg.replacen(&size(fine), &size(shown), 1), sheet)
}

/// Adds dash patterns to the lines of a finished SVG. The backend cannot draw dashes, and an element for each dash would make a report far
/// larger.
fn dashed(svg: &str, sheet: &Drawing) -> String {
    let mut lines = sheet.marks().iter().filter_map(|mark| match mark {
        Shape::Line { dashes, .. } => Some(*dashes),
        _ => None,
    });
    let parts = svg.split_inclusive("<polyline ").map(|part| {
        let dashes = lines.next().unwrap_or_default().iter();
        let lengths: Vec<_> = dashes
            .map(|length| (length * f64::from(SVG_SCALE)).to_string())
            .collect();
        if lengths.is_empty() {
            part.to_owned()
        } else {
            format!("{part}stroke-dasharray=\"{}\" ", lengths.join(" "))
        }
    });
    parts.collect()
}

/// Cuts a line into its dashes. `dashes` has the lengths of dashes and gaps in turn.
fn cut(points: &[Point], dashes: &[f64]) -> Vec<Vec<Point>> {
    let mut pieces = vec![points[..1].to_vec()];
    let mut remaining = dashes[0];
    for pair in points.windows(2) {
        let mut from = pair[0];
        let to = pair[1];
        loop {
            let length = (to.0 - from.0).hypot(to.1 - from.1);
            let last = pieces.len() - 1;
            if length <= remaining {
                remaining -= length;
                pieces[last].push(to);
                break;
            }
            let share = remaining / length;
            from = (
                from.0 + share * (to.0 - from.0),
                from.1 + share * (to.1 - from.1),
            );
            pieces[last].push(from);
            pieces.push(vec![from]);
            remaining = dashes[(last + 1) % dashes.len()];
        }
    }

    // Every second piece is a gap.
    pieces.into_iter().step_by(2).collect()
}

/// Renders a drawing as a PNG file.
pub(super) fn png(sheet: &Drawing) -> Vec<u8> {
    let width = sheet.size.0 * PNG_SCALE;
    let height = sheet.size.1 * PNG_SCALE;
    // The paper is white, so its three channels are equal. Starting with it is much quicker than painting it.
    let mut pixels = vec![PAPER.0; (width * height * 3) as usize];
    Canvas {
        area: BitMapBackend::with_buffer(&mut pixels, (width, height)).into_drawing_area(),
        scale: f64::from(PNG_SCALE),
        cuts_dashes: true,
    }
    .paint(sheet);
    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, width, height);
    encoder.set_color(png::ColorType::Rgb);
    let written = encoder
        .write_header()
        .and_then(|mut writer| writer.write_image_data(&pixels));
    written.expect("the buffer has the image's size, and memory takes it");
    file
}

/// A drawing area with `scale` physical pixels per logical pixel.
struct Canvas<DB: DrawingBackend> {
    area: DrawingArea<DB, Shift>,
    scale: f64,
    /// True if dashed lines must be drawn dash by dash. For SVG, `dashed` adds the patterns afterwards.
    cuts_dashes: bool,
}

impl<DB: DrawingBackend> Canvas<DB> {
    /// Draws all shapes of a drawing in order.
    fn paint(&self, sheet: &Drawing) {
        // Fails only for bytes that are not a font, which drawing would report.
        let _ = register_font(FONT, FontStyle::Normal, notosans::REGULAR_TTF);
        let _ = register_font(FONT, FontStyle::Bold, notosans::BOLD_TTF);
        for mark in sheet.marks() {
            self.mark(mark);
        }
    }

    /// Draws one shape with the backend.
    fn mark(&self, mark: &Shape) {
        match mark {
            Shape::Line {
                points,
                colour,
                width,
                dashes,
            } => {
                let stroke = colour.stroke_width(self.length(*width));
                if self.cuts_dashes && !dashes.is_empty() && !points.is_empty() {
                    for dash in cut(points, dashes) {
                        self.put(&PathElement::new(self.pixels(&dash), stroke));
                    }
                } else {
                    self.put(&PathElement::new(self.pixels(points), stroke));
                }
            }
            Shape::Area {
                points,
                colour,
                opacity,
            } => {
                let filled = colour.mix(*opacity).filled();
                self.put(&Polygon::new(self.pixels(points), filled));
            }
            Shape::Bar {
                corners,
                colour,
                opacity,
            } => {
                let corners = corners.map(|corner| self.pixel(corner));
                self.put(&Rectangle::new(corners, colour.mix(*opacity).filled()));
            }
            Shape::Dot { at, colour, radius } => {
                let at = self.pixel(*at);
                let radius = self.length(*radius);
                self.put(&Circle::new(at, radius, colour.filled()));
            }
            Shape::Text {
                at,
                text,
                anchor,
                look,
            } => {
                let across = match anchor {
                    TextAnchor::Start => HPos::Left,
                    TextAnchor::Middle => HPos::Center,
                    TextAnchor::End => HPos::Right,
                };
                let style = self.style(*look).pos(Pos::new(across, VPos::Center));
                // The backends centre lower-case letters, so capitals and digits would stand too high.
                let at = self.pixel((at.0, at.1 + 1.5));
                self.area.draw_text(text, &style, at).expect(IN_MEMORY);
            }
            Shape::Upright { at, text, look } => {
                let style = self.style(*look).transform(FontTransform::Rotate270);
                let style = style.pos(Pos::new(HPos::Center, VPos::Center));
                let at = self.pixel((at.0 + 1.5, at.1));
                self.area.draw_text(text, &style, at).expect(IN_MEMORY);
            }
        }
    }

    fn style(&self, look: Font) -> TextStyle<'static> {
        let style = if look.is_bold {
            FontStyle::Bold
        } else {
            FontStyle::Normal
        };
        FontDesc::new(FontFamily::SansSerif, look.size * self.scale, style).color(&look.colour)
    }

    /// Converts a length from logical to physical pixels.
    fn length(&self, length: f64) -> u32 {
        (length * self.scale).round() as u32
    }

    fn pixels(&self, points: &[(f64, f64)]) -> Vec<(i32, i32)> {
        points.iter().map(|point| self.pixel(*point)).collect()
    }

    /// Converts a point from logical to physical pixels.
    fn pixel(&self, (x, y): (f64, f64)) -> (i32, i32) {
        let at = |length: f64| (length * self.scale).round() as i32;
        (at(x), at(y))
    }

    /// Draws one element of the `plotters` crate.
    fn put<'b, E>(&self, element: &'b E)
    where
        &'b E: plotters::element::PointCollection<'b, (i32, i32)>,
        E: plotters::element::Drawable<DB>,
    {
        self.area.draw(element).expect(IN_MEMORY);
    }
}

/// Physical pixels per logical pixel, in SVG and in PNG.
const SVG_SCALE: u32 = 4;
const PNG_SCALE: u32 = 2;
/// The family name of the embedded font. Browsers choose their own font for it.
const FONT: &str = "sans-serif";
const IN_MEMORY: &str = "a drawing in memory does not fail";
