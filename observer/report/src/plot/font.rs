//! The fonts of plots, and how much room a text needs in them.

use super::colour::{INK, MUTED};
use ab_glyph::{Font as _, FontRef};
use plotters::style::RGBColor;
use std::sync::LazyLock;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Font {
    /// The size as `plotters` counts it, in logical pixels.
    pub(super) size: f64,
    pub(super) colour: RGBColor,
    pub(super) is_bold: bool,
}

impl Font {
    /// The built-in regular or bold typeface.
    pub(super) fn face(self) -> &'static FontRef<'static> {
        if self.is_bold { &BOLD } else { &REGULAR }
    }

    /// The size as SVG and PDF count it: the length of an em.
    pub(super) fn em(self) -> f64 {
        self.size / 1.24
    }

    /// The factor from the coordinates of the typeface's outlines to logical pixels.
    pub(super) fn pixels_per_unit(self) -> f64 {
        let units = self.face().units_per_em();
        self.em() / f64::from(units.expect("the built-in typeface states its units"))
    }

    /// True if the built-in typeface has no glyph for this letter.
    pub(super) fn lacks(self, letter: char) -> bool {
        // Glyph 0 is the box that a font shows for a letter that it lacks.
        self.face().glyph_id(letter).0 == 0
    }

    /// The width of a text in logical pixels. A letter that the typeface lacks counts as an em, the width of a Chinese character.
    pub(super) fn width(self, text: &str) -> f64 {
        let face = self.face();
        let scale = self.pixels_per_unit();
        let advance = |letter| match face.glyph_id(letter) {
            glyph if glyph.0 == 0 => self.em(),
            glyph => scale * f64::from(face.h_advance_unscaled(glyph)),
        };
        text.chars().map(advance).sum()
    }

    /// The width to reserve for a text, which includes a little space around it.
    pub(super) fn room(self, text: &str) -> f64 {
        1.05 * self.width(text)
    }

    /// The width to reserve for the widest of these lines.
    pub(super) fn widest(self, lines: &[String]) -> f64 {
        lines.iter().map(|line| self.room(line)).fold(0.0, f64::max)
    }

    /// Shortens a text that is wider than `room`.
    pub(super) fn clip(self, text: &str, room: f64) -> String {
        if self.room(text) <= room {
            return text.to_owned();
        }
        let ends = text.char_indices().rev();
        let mut cuts = ends.map(|(end, _)| format!("{}…", &text[..end]));
        cuts.find(|cut| self.room(cut) <= room).unwrap_or_default()
    }

    /// Breaks a text into lines no wider than `room`, between words if it can.
    pub(super) fn wrap(self, text: &str, room: f64) -> Vec<String> {
        let fits = |text: &str| self.room(text) <= room + 1e-6;
        let mut lines: Vec<String> = Vec::new();
        // "W = 1" stays on one line if it can.
        let text = text
            .replace(" = ", "\u{a0}=\u{a0}")
            .replace(" · ", "\u{a0}· ");
        let words = text.split_ascii_whitespace();
        let words = words.map(|word| word.replace('\u{a0}', " "));
        let words = words.flat_map(|word| {
            if fits(&word) {
                vec![word]
            } else {
                word.split(' ').map(str::to_owned).collect()
            }
        });
        for word in words {
            match lines.last_mut() {
                Some(last) if fits(&format!("{last} {word}")) => *last += &format!(" {word}"),
                _ if fits(&word) => lines.push(word),
                // A word that is too long for a line of its own is broken between letters.
                _ => {
                    let mut line = String::new();
                    for letter in word.chars() {
                        if !line.is_empty() && !fits(&format!("{line}{letter}")) {
                            lines.push(std::mem::take(&mut line));
                        }
                        line.push(letter);
                    }
                    lines.push(line);
                }
            }
        }
        lines
    }
}

/// The height of these lines of text.
pub(super) fn height(lines: &[String]) -> f64 {
    LINE * lines.len() as f64
}

fn read(font: &'static [u8]) -> FontRef<'static> {
    FontRef::try_from_slice(font).expect("the font that is built in can be read")
}

/// The font of ordinary text, which is 7.3 pt in a PDF.
pub(super) const TEXT: Font = Font {
    size: 15.0,
    colour: INK,
    is_bold: false,
};
pub(super) const FAINT: Font = Font {
    colour: MUTED,
    ..TEXT
};
pub(super) const TITLE: Font = Font {
    size: 16.0,
    colour: INK,
    is_bold: true,
};
/// The distance from one line of text to the next.
pub(super) const LINE: f64 = 16.0;
static REGULAR: LazyLock<FontRef<'static>> = LazyLock::new(|| read(notosans::REGULAR_TTF));
static BOLD: LazyLock<FontRef<'static>> = LazyLock::new(|| read(notosans::BOLD_TTF));

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, the layout reserves the wrong room for every text, and browsers stretch each text to fill it.
    #[test]
    fn a_digit_of_noto_sans_is_as_wide_as_its_design_says() {
        assert!((TEXT.width("0") / TEXT.em() - 0.572).abs() < 0.001);
    }
}
