//! Draws sheets as PDF, for papers. Letters are outlines, so that no font has to be embedded or found.

use super::font::{Font, TEXT};
use super::sheet::{Drawing, Shape, TextAnchor};
use ab_glyph::{Font as _, GlyphId, OutlineCurve, Point};
use pdf_writer::types::LineJoinStyle;
use pdf_writer::{Content, Finish as _, Name, Pdf, Rect, Ref};
use plotters::style::RGBColor;
use std::collections::BTreeMap;

/// Renders a drawing as a PDF of one page, of the size that the drawing has on paper.
pub(super) fn pdf(sheet: &Drawing) -> Vec<u8> {
    let (width, height) = sheet.size;
    let size = (width as f32, height as f32);
    let mut page = Page {
        height: size.1,
        content: Content::new(),
        letters: BTreeMap::new(),
        opacities: BTreeMap::new(),
    };
    let scale = sheet.scale as f32;
    page.content.transform([scale, 0.0, 0.0, scale, 0.0, 0.0]);
    page.content.set_line_join(LineJoinStyle::RoundJoin);
    for mark in &sheet.marks {
        page.mark(mark);
    }
    page.finish((size.0 * scale, size.1 * scale))
}

/// A page being written. PDF's coordinates begin at the lower left corner.
struct Page {
    height: f32,
    content: Content,
    /// The PDF object of each glyph in use, by (is bold, glyph ID).
    letters: BTreeMap<(bool, u16), Ref>,
    /// The PDF object of each opacity in use, by the opacity in thousandths.
    opacities: BTreeMap<u16, Ref>,
}

impl Page {
    /// Appends the PDF operators that draw one shape.
    fn mark(&mut self, mark: &Shape) {
        match mark {
            Shape::Line {
                points,
                colour,
                width,
                dashes,
            } => {
                let [r, g, b] = rgb_fractions(*colour);
                self.content.set_stroke_rgb(r, g, b);
                self.content.set_line_width(*width as f32);
                let dashes = dashes.iter().map(|length| *length as f32);
                self.content.set_dash_pattern(dashes, 0.0);
                self.path(points);
                self.content.stroke();
            }
            Shape::Area {
                points,
                colour,
                opacity,
            } => self.fill(points, *colour, *opacity),
            Shape::Bar {
                corners: [from, to],
                colour,
                opacity,
            } => {
                let corners = [*from, (to.0, from.1), *to, (from.0, to.1)];
                self.fill(&corners, *colour, *opacity);
            }
            Shape::Dot { at, colour, radius } => {
                let turn = |step: u32| std::f64::consts::TAU * f64::from(step) / f64::from(CORNERS);
                let corners = (0..CORNERS).map(turn);
                let corners =
                    corners.map(|angle| (at.0 + radius * angle.cos(), at.1 + radius * angle.sin()));
                self.fill(&corners.collect::<Vec<_>>(), *colour, 1.0);
            }
            Shape::Text {
                at,
                text,
                anchor,
                look,
            } => self.text(*at, text, *anchor, *look),
        }
    }

    /// Appends a path through these points, flipping y to PDF's direction.
    fn path(&mut self, points: &[(f64, f64)]) {
        for (index, (x, y)) in points.iter().enumerate() {
            let x = *x as f32;
            let y = self.height - *y as f32;
            if index == 0 {
                self.content.move_to(x, y);
            } else {
                self.content.line_to(x, y);
            }
        }
    }

    /// Fills the polygon with these corners.
    fn fill(&mut self, points: &[(f64, f64)], colour: RGBColor, opacity: f64) {
        let [r, g, b] = rgb_fractions(colour);
        let opacity = (opacity * 1_000.0).round() as u16;
        let next_object = self.next_object();
        self.opacities.entry(opacity).or_insert(next_object);
        self.content.save_state();
        self.content
            .set_parameters(Name(&resource_name(b'O', opacity)));
        self.content.set_fill_rgb(r, g, b);
        self.path(points);
        self.content.fill_nonzero();
        self.content.restore_state();
    }

    /// Draws a text as outlines, at the size that browsers give it in the SVG.
    fn text(&mut self, (x, y): (f64, f64), text: &str, anchor: TextAnchor, look: Font) {
        let font = look.face();
        let scale = look.pixels_per_unit() as f32;
        let letters: Vec<_> = text.chars().map(|letter| font.glyph_id(letter)).collect();
        let advance = |letter: &GlyphId| font.h_advance_unscaled(*letter) * scale;
        let width: f32 = letters.iter().map(advance).sum();
        // The text's direction is given by the cosine and the sine of its angle.
        let (mut left, cos, sin) = match anchor {
            TextAnchor::Start => (0.0, 1.0, 0.0),
            TextAnchor::Middle => (-width / 2.0, 1.0, 0.0),
            TextAnchor::End => (-width, 1.0, 0.0),
            TextAnchor::Upright => (-width / 2.0, 0.0, 1.0),
        };
        // The baseline is half a capital's height below the middle.
        let base = -0.357 * look.em() as f32;
        let [r, g, b] = rgb_fractions(look.colour);
        self.content.set_fill_rgb(r, g, b);
        self.content.save_state();
        self.content
            .transform([cos, sin, -sin, cos, x as f32, self.height - y as f32]);
        for letter in letters {
            let next_object = self.next_object();
            self.letters
                .entry((look.is_bold, letter.0))
                .or_insert(next_object);
            self.content.save_state();
            self.content.transform([scale, 0.0, 0.0, scale, left, base]);
            self.content
                .x_object(Name(&resource_name(font_prefix(look.is_bold), letter.0)));
            self.content.restore_state();
            left += advance(&letter);
        }
        self.content.restore_state();
    }

    /// The next free PDF object number. Each glyph and each opacity that the page uses takes one number.
    fn next_object(&self) -> Ref {
        let used = self.letters.len() + self.opacities.len();
        Ref::new(FIRST_OBJECT + i32::try_from(used).expect("a plot has few letters"))
    }

    /// Writes the PDF file, with the page and the letters and opacities that it uses.
    fn finish(self, (width, height): (f32, f32)) -> Vec<u8> {
        let mut pdf = Pdf::new();
        let [catalog, pages, page, content] = [1, 2, 3, 4].map(Ref::new);
        pdf.catalog(catalog).pages(pages);
        pdf.pages(pages).kids([page]).count(1);
        let mut written = pdf.page(page);
        written.parent(pages).contents(content);
        written.media_box(Rect::new(0.0, 0.0, width, height));
        let mut resources = written.resources();
        let mut objects = resources.x_objects();
        for ((is_bold, letter), object) in &self.letters {
            objects.pair(Name(&resource_name(font_prefix(*is_bold), *letter)), object);
        }
        objects.finish();
        let mut states = resources.ext_g_states();
        for (opacity, object) in &self.opacities {
            states.pair(Name(&resource_name(b'O', *opacity)), object);
        }
        states.finish();
        resources.finish();
        written.finish();
        for (opacity, object) in &self.opacities {
            let share = f32::from(*opacity) / 1_000.0;
            pdf.ext_graphics(*object).non_stroking_alpha(share);
        }
        for ((is_bold, letter), object) in &self.letters {
            let look = Font {
                is_bold: *is_bold,
                ..TEXT
            };
            let (outline, bounds) = outline(look, GlyphId(*letter));
            pdf.form_xobject(*object, &outline).bbox(bounds);
        }
        pdf.stream(content, &self.content.finish());
        pdf.finish()
    }
}

/// Outlines a letter in the font's own units. A letter without an outline, such as a space, draws nothing.
fn outline(look: Font, letter: GlyphId) -> (Vec<u8>, Rect) {
    let mut content = Content::new();
    let Some(outline) = look.face().outline(letter) else {
        return (Vec::new(), Rect::new(0.0, 0.0, 1.0, 1.0));
    };
    let mut pen = None;
    for curve in &outline.curves {
        let (from, to) = match curve {
            OutlineCurve::Line(from, to) => (from, to),
            OutlineCurve::Quad(from, _, to) | OutlineCurve::Cubic(from, _, _, to) => (from, to),
        };
        if pen != Some(*from) {
            content.move_to(from.x, from.y);
        }
        pen = Some(*to);

        // PDF has only cubic curves. A quadratic one becomes cubic with control points two thirds of the way to its own.
        let third = |end: &Point, control: &Point| {
            let part = |end: f32, control: f32| end + (control - end) * 2.0 / 3.0;
            (part(end.x, control.x), part(end.y, control.y))
        };
        let (first, second) = match curve {
            OutlineCurve::Line(..) => {
                content.line_to(to.x, to.y);
                continue;
            }
            OutlineCurve::Quad(_, control, _) => (third(from, control), third(to, control)),
            OutlineCurve::Cubic(_, first, second, _) => ((first.x, first.y), (second.x, second.y)),
        };
        content.cubic_to(first.0, first.1, second.0, second.1, to.x, to.y);
    }
    content.fill_nonzero();
    let min = outline.bounds.min;
    let max = outline.bounds.max;
    let [left, right] = [min.x.min(max.x), min.x.max(max.x)];
    let [bottom, top] = [min.y.min(max.y), min.y.max(max.y)];
    let bounds = Rect::new(left, bottom, right, top);
    (content.finish().into_vec(), bounds)
}

/// The first letter of a glyph's resource name: B for bold, R for regular.
fn font_prefix(is_bold: bool) -> u8 {
    if is_bold { b'B' } else { b'R' }
}

/// The name by which the page refers to a letter or an opacity, such as `B42` or `O180`.
fn resource_name(prefix: u8, number: u16) -> Vec<u8> {
    let mut name = vec![prefix];
    name.extend(number.to_string().bytes());
    name
}

/// The red, green and blue of a colour, each from 0 to 1.
fn rgb_fractions(RGBColor(r, g, b): RGBColor) -> [f32; 3] {
    [r, g, b].map(|part| f32::from(part) / 255.0)
}

/// The first object number for letters and opacities.
const FIRST_OBJECT: i32 = 5;
/// A dot is drawn as a polygon with this many corners.
const CORNERS: u32 = 24;
