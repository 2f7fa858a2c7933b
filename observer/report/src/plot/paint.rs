//! Draws sheets as SVG and PNG.

use super::sheet::{Anchor, Mark, PAPER, Sheet, Type};
use plotters::backend::{BitMapBackend, SVGBackend};
use plotters::coord::Shift;
use plotters::drawing::IntoDrawingArea as _;
use plotters::element::{Circle, DashedPathElement, PathElement, Polygon, Rectangle};
use plotters::prelude::{Color as _, DrawingArea, DrawingBackend};
use plotters::style::text_anchor::{HPos, Pos, VPos};
use plotters::style::{FontDesc, FontFamily, FontStyle, TextStyle, register_font};

/// Draws larger than shown, because the backend knows only whole pixels.
pub(super) fn svg(sheet: &Sheet) -> String {
    let shown = sheet.size;
    let fine = (shown.0 * FINE, shown.1 * FINE);
    let mut svg = String::new();
    Canvas {
        area: SVGBackend::with_string(&mut svg, fine).into_drawing_area(),
        scale: f64::from(FINE),
    }
    .paint(sheet);
    let size = |(width, height)| format!("width=\"{width}\" height=\"{height}\"");
    svg.replacen(&size(fine), &size(shown), 1)
}

pub(super) fn png(sheet: &Sheet) -> Vec<u8> {
    let (width, height) = (sheet.size.0 * SHARP, sheet.size.1 * SHARP);
    let mut pixels = vec![0; (width * height * 3) as usize];
    Canvas {
        area: BitMapBackend::with_buffer(&mut pixels, (width, height)).into_drawing_area(),
        scale: f64::from(SHARP),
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
}

impl<DB: DrawingBackend> Canvas<DB> {
    fn paint(&self, sheet: &Sheet) {
        // Fails only for bytes that are not a font, which drawing would report.
        let _ = register_font(FONT, FontStyle::Normal, notosans::REGULAR_TTF);
        let _ = register_font(FONT, FontStyle::Bold, notosans::BOLD_TTF);
        self.area.fill(&PAPER).expect(IN_MEMORY);
        sheet.marks().iter().for_each(|mark| self.mark(mark));
    }

    fn mark(&self, mark: &Mark) {
        match mark {
            Mark::Line {
                points,
                colour,
                width,
                is_dashed,
            } => {
                let stroke = colour.stroke_width(self.length(*width));
                let points = self.pixels(points);
                if *is_dashed {
                    let (dash, gap) = (self.length(DASH.0), self.length(DASH.1));
                    self.put(&DashedPathElement::new(points, dash, gap, stroke));
                } else {
                    self.put(&PathElement::new(points, stroke));
                }
            }
            Mark::Area {
                points,
                colour,
                opacity,
            } => {
                let filled = colour.mix(*opacity).filled();
                self.put(&Polygon::new(self.pixels(points), filled));
            }
            Mark::Bar {
                corners,
                colour,
                opacity,
            } => {
                let corners = corners.map(|corner| self.pixel(corner));
                self.put(&Rectangle::new(corners, colour.mix(*opacity).filled()));
            }
            Mark::Dot { at, colour, radius } => {
                let (at, radius) = (self.pixel(*at), self.length(*radius));
                self.put(&Circle::new(at, radius, colour.filled()));
            }
            Mark::Text {
                at,
                text,
                anchor,
                look,
            } => {
                let across = match anchor {
                    Anchor::Start => HPos::Left,
                    Anchor::Middle => HPos::Center,
                    Anchor::End => HPos::Right,
                };
                let style = self.style(*look).pos(Pos::new(across, VPos::Center));
                // The backends centre lower-case letters, so capitals and digits would stand too high.
                let at = self.pixel((at.0, at.1 + 1.5));
                self.area.draw_text(text, &style, at).expect(IN_MEMORY);
            }
        }
    }

    fn style(&self, look: Type) -> TextStyle<'static> {
        let style = if look.is_bold {
            FontStyle::Bold
        } else {
            FontStyle::Normal
        };
        FontDesc::new(FontFamily::SansSerif, look.size * self.scale, style).color(&look.colour)
    }

    fn length(&self, length: f64) -> u32 {
        (length * self.scale).round() as u32
    }

    fn pixels(&self, points: &[(f64, f64)]) -> Vec<(i32, i32)> {
        points.iter().map(|point| self.pixel(*point)).collect()
    }

    fn pixel(&self, (x, y): (f64, f64)) -> (i32, i32) {
        let at = |length: f64| (length * self.scale).round() as i32;
        (at(x), at(y))
    }

    fn put<'b, E>(&self, element: &'b E)
    where
        &'b E: plotters::element::PointCollection<'b, (i32, i32)>,
        E: plotters::element::Drawable<DB>,
    {
        self.area.draw(element).expect(IN_MEMORY);
    }
}

pub(super) const DASH: (f64, f64) = (7.0, 5.0);
const FINE: u32 = 4;
const SHARP: u32 = 2;
/// The family name of the embedded font. Browsers choose their own font for it.
const FONT: &str = "sans-serif";
const IN_MEMORY: &str = "a drawing in memory does not fail";
