//! The font of all plots, with the widths of its letters.

use super::Plot;
use super::sheet::{Font, Shape};
use ab_glyph::{Font as _, FontRef, ScaleFont as _};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// A warning that names the letters of these plots that PDF and PNG cannot show. `None` if the font has them all.
#[must_use]
pub fn missing_letters(plots: &[Plot]) -> Option<String> {
    let sheets = plots
        .iter()
        .flat_map(|plot| plot.paper.iter().chain([&plot.sheet]));
    let mut missing = BTreeSet::new();
    for sheet in sheets {
        for mark in sheet.marks() {
            if let Shape::Text { text, look, .. } | Shape::Upright { text, look, .. } = mark {
                // Glyph 0 is the box that a font shows for a letter that it lacks.
                missing.extend(
                    text.chars().filter(|letter| {
                        !letter.is_control() && face(*look).glyph_id(*letter).0 == 0
                    }),
                );
            }
        }
    }
    let letters: String = missing.into_iter().collect();
    (!letters.is_empty()).then(|| format!(
        "the font of plots lacks the letters {letters:?}, so PDF and PNG show boxes instead; use SVG, which a browser draws with its own \
         fonts and can print as PDF"
    ))
}

/// The built-in regular or bold typeface.
pub(super) fn face(look: Font) -> &'static FontRef<'static> {
    if look.is_bold { &BOLD } else { &REGULAR }
}

/// The width of a text in logical pixels.
pub(super) fn width(text: &str, look: Font) -> f64 {
    let font = face(look).as_scaled(look.size as f32);
    let letters = text.chars().map(|letter| font.glyph_id(letter));
    let width: f32 = letters.map(|letter| font.h_advance(letter)).sum();
    f64::from(width)
}

static REGULAR: LazyLock<FontRef<'static>> = LazyLock::new(|| read(notosans::REGULAR_TTF));
static BOLD: LazyLock<FontRef<'static>> = LazyLock::new(|| read(notosans::BOLD_TTF));

fn read(font: &'static [u8]) -> FontRef<'static> {
    FontRef::try_from_slice(font).expect("the font that is built in can be read")
}
