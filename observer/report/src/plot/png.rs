//! Paints drawings as PNG, with `plotters`.

use super::colour::PAPER;
use super::sheet::{Drawing, Point, Shape, TextAnchor};
use plotters::backend::{BitMapBackend, DrawingBackend as _};
use plotters::style::text_anchor::{HPos, Pos, VPos};
use plotters::style::{Color as _, FontDesc, FontFamily, FontStyle, FontTransform, register_font};

/// Renders a drawing as a PNG file.
pub(super) fn png(sheet: &Drawing) -> Vec<u8> {
    // Fails only for bytes that are not a font, which painting would report.
    let _ = register_font(FONT, FontStyle::Normal, notosans::REGULAR_TTF);
    let _ = register_font(FONT, FontStyle::Bold, notosans::BOLD_TTF);

    let width = sheet.size.0 * SCALE;
    let height = sheet.size.1 * SCALE;
    // The paper is white, so its three channels are equal. Starting with it is much quicker than painting it.
    let mut pixels = vec![PAPER.0; (width * height * 3) as usize];
    let mut canvas = BitMapBackend::with_buffer(&mut pixels, (width, height));
    for mark in &sheet.marks {
        paint(&mut canvas, mark);
    }
    drop(canvas);

    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, width, height);
    encoder.set_color(png::ColorType::Rgb);
    let written = encoder
        .write_header()
        .and_then(|mut writer| writer.write_image_data(&pixels));
    written.expect("the buffer has the image's size, and memory takes it");
    file
}

fn paint(canvas: &mut BitMapBackend<'_>, mark: &Shape) {
    let painted = match mark {
        Shape::Line {
            points,
            colour,
            width,
            dashes,
        } => {
            let stroke = colour.stroke_width(length(*width));
            let mut pieces = cut(points, dashes).into_iter();
            pieces.try_for_each(|piece| canvas.draw_path(piece.iter().map(pixel), &stroke))
        }
        Shape::Area {
            points,
            colour,
            opacity,
        } => canvas.fill_polygon(points.iter().map(pixel), &colour.mix(*opacity)),
        Shape::Bar {
            corners: [from, to],
            colour,
            opacity,
        } => canvas.draw_rect(pixel(from), pixel(to), &colour.mix(*opacity), true),
        Shape::Dot { at, colour, radius } => {
            canvas.draw_circle(pixel(at), length(*radius), colour, true)
        }
        Shape::Text {
            at: (x, y),
            text,
            anchor,
            look,
        } => {
            let weight = if look.is_bold {
                FontStyle::Bold
            } else {
                FontStyle::Normal
            };
            let font = FontDesc::new(FontFamily::SansSerif, look.size * f64::from(SCALE), weight);
            // The backend centres lower-case letters, so capitals and digits would stand too high.
            let lowered = (*x, y + 1.5);
            let (across, turn, at) = match anchor {
                TextAnchor::Start => (HPos::Left, FontTransform::None, lowered),
                TextAnchor::Middle => (HPos::Center, FontTransform::None, lowered),
                TextAnchor::End => (HPos::Right, FontTransform::None, lowered),
                TextAnchor::Upright => (HPos::Center, FontTransform::Rotate270, (x + 1.5, *y)),
            };
            let style = font.transform(turn).color(&look.colour);
            canvas.draw_text(text, &style.pos(Pos::new(across, VPos::Center)), pixel(&at))
        }
    };
    painted.expect("painting in memory does not fail");
}

/// Cuts a line into its dashes. `dashes` has the lengths of dashes and gaps in turn, and is empty for a solid line.
fn cut(points: &[Point], dashes: &[f64]) -> Vec<Vec<Point>> {
    if dashes.is_empty() {
        return vec![points.to_vec()];
    }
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

/// Converts a length from logical to physical pixels.
fn length(length: f64) -> u32 {
    (length * f64::from(SCALE)).round() as u32
}

/// Converts a point from logical to physical pixels.
fn pixel((x, y): &Point) -> (i32, i32) {
    (length(*x) as i32, length(*y) as i32)
}

/// Physical pixels per logical pixel.
const SCALE: u32 = 2;
/// The family name under which `plotters` looks for the built-in font.
const FONT: &str = "sans-serif";
