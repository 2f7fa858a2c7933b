//! Writes drawings as SVG.
//!
//! The SVG backend of `plotters` is not used, because it can write neither dashed lines, nor positions between pixels, nor the width of a
//! text.

use super::colour::PAPER;
use super::sheet::{Drawing, Point, Shape, TextAnchor};
use maud::{Markup, html};
use plotters::style::RGBColor;
use std::fmt::Write as _;

/// The `svg` element of a drawing. A file needs the [`NAMESPACE`], and an HTML page does not.
pub(super) fn svg(sheet: &Drawing, namespace: Option<&str>) -> Markup {
    let (width, height) = sheet.size;
    let [right, bottom] = [width, height].map(|length| fine(f64::from(length)));
    html! {
        svg width=(width) height=(height) viewBox={ "0 0 " (right) " " (bottom) } xmlns=[namespace] font-family="sans-serif" {
            rect width=(right) height=(bottom) fill=(hex(PAPER)) {}
            @for mark in &sheet.marks { "\n" (element(mark)) }
        }
    }
}

fn element(mark: &Shape) -> Markup {
    html! {
        @match mark {
            Shape::Line { points, colour, width, dashes } => {
                @let lengths = dashes.iter().map(|length| fine(*length).to_string());
                @let dashes = lengths.reduce(|before, length| format!("{before} {length}"));
                polyline stroke-dasharray=[dashes] fill="none" stroke=(hex(*colour)) stroke-width=(fine(*width)) points=(listed(points)) {}
            }
            Shape::Area { points, colour, opacity } => {
                polygon opacity=(opacity) fill=(hex(*colour)) points=(listed(points)) {}
            }
            Shape::Bar { corners: [(left, top), (right, bottom)], colour, opacity } => {
                rect x=(fine(*left)) y=(fine(*top)) width=(fine(right - left)) height=(fine(bottom - top))
                    opacity=(opacity) fill=(hex(*colour)) {}
            }
            Shape::Dot { at: (x, y), colour, radius } => {
                circle cx=(fine(*x)) cy=(fine(*y)) r=(fine(*radius)) fill=(hex(*colour)) {}
            }
            Shape::Text { at: (x, y), text, anchor, look } => {
                @let turn = (*anchor == TextAnchor::Upright).then(|| format!("rotate(270 {} {})", fine(*x), fine(*y)));
                // A browser may use a wider font than ours. `textLength` makes it keep to the room that the layout gave the text.
                text x=(fine(*x)) y=(fine(*y)) dy="0.36em" text-anchor=(keyword(*anchor)) transform=[turn]
                    textLength=(fine(look.width(text))) lengthAdjust="spacingAndGlyphs"
                    font-size=(fine(look.em())) font-weight=[look.is_bold.then_some("bold")] fill=(hex(look.colour)) { (text) }
            }
        }
    }
}

fn keyword(anchor: TextAnchor) -> &'static str {
    match anchor {
        TextAnchor::Start => "start",
        TextAnchor::Middle | TextAnchor::Upright => "middle",
        TextAnchor::End => "end",
    }
}

/// Converts a length to the units of the file, which are quarters of a logical pixel. Whole numbers keep the file small.
fn fine(length: f64) -> i32 {
    (4.0 * length).round() as i32
}

fn listed(points: &[Point]) -> String {
    let mut list = String::new();
    for (x, y) in points {
        write!(list, "{},{} ", fine(*x), fine(*y)).expect("a string takes any text");
    }
    list
}

/// A colour in capitals, as the dark theme of the reports' style sheet matches it.
fn hex(RGBColor(red, green, blue): RGBColor) -> String {
    format!("#{red:02X}{green:02X}{blue:02X}")
}

pub(super) const NAMESPACE: &str = "http://www.w3.org/2000/svg";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plot::font::TEXT;

    /// If this fails, a browser with a wide font cuts texts off, or puts them on top of each other.
    #[test]
    fn a_text_states_the_width_that_the_layout_gave_it() {
        let mut sheet = Drawing::new(100);
        sheet.text((0.0, 8.0), "<stale> reads", TextAnchor::Start, TEXT);
        let file = svg(&sheet, Some(NAMESPACE)).into_string();
        let document = roxmltree::Document::parse(&file).unwrap();
        let text = document.root_element().last_element_child().unwrap();
        assert_eq!(text.text(), Some("<stale> reads"));
        let width = fine(TEXT.width("<stale> reads")).to_string();
        assert_eq!(text.attribute("textLength"), Some(width.as_str()));
    }
}
