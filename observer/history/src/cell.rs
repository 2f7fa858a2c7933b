//! How values are written to the cells of a table, and parsed again.

use bytes::Bytes;
use serde::Serialize;
use serde::de::IntoDeserializer as _;
use serde::de::value::{Error as WordError, StrDeserializer};
use serde_variant::to_variant_name;
use std::fmt::{Display, Formatter, Result as Formatted};
use std::io::Write as _;
use std::time::Duration;
use tidemark_core::event::{ClockGap, MultiKeyId};
use tidemark_core::id::{Actor, NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_core::time::nanoseconds;

/// A value that can be written as a cell of a CSV row. A long run has hundreds of millions of cells, so `Display` would be too slow.
pub(super) trait Cell {
    /// Appends the cell's text to `row`.
    fn put(&self, row: &mut Vec<u8>);
}

/// The unit value is written as an empty cell of a CSV row.
impl Cell for () {
    fn put(&self, _: &mut Vec<u8>) {}
}

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Cell for $number {
            fn put(&self, row: &mut Vec<u8>) {
                row.extend_from_slice(itoa::Buffer::new().format(*self).as_bytes());
            }
        }
    )*};
}
numbers!(u32, u64, i64);

impl Cell for bool {
    fn put(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(if *self { b"true" } else { b"false" });
    }
}

/// A duration is written in nanoseconds.
impl Cell for Duration {
    fn put(&self, row: &mut Vec<u8>) {
        nanoseconds(*self).put(row);
    }
}

/// A text is put in quotes where RFC 4180 needs them.
impl Cell for str {
    fn put(&self, row: &mut Vec<u8>) {
        if self
            .bytes()
            .any(|byte| matches!(byte, b',' | b'"' | b'\n' | b'\r'))
        {
            put_display(format_args!("\"{}\"", self.replace('"', "\"\"")), row);
        } else {
            row.extend_from_slice(self.as_bytes());
        }
    }
}

impl Cell for Method {
    fn put(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.name().as_bytes());
    }
}

impl Cell for NodeId {
    fn put(&self, row: &mut Vec<u8>) {
        row.push(self.role().letter());
        match u8::try_from(self.number()) {
            Ok(digit @ 0..10) => row.push(b'0' + digit),
            _ => u32::from(self.number()).put(row),
        }
    }
}

impl Cell for OperationId {
    fn put(&self, row: &mut Vec<u8>) {
        if self.is_none() || !self.is_known() {
            return put_display(self, row);
        }
        self.issuer().put(row);
        row.push(b'.');
        self.sequence().put(row);
    }
}

impl Cell for MultiKeyId {
    fn put(&self, row: &mut Vec<u8>) {
        put_display(self, row);
    }
}

/// An entry of a vector clock is written as `actor:counter`.
impl Cell for (Actor, u64) {
    fn put(&self, row: &mut Vec<u8>) {
        let (actor, counter) = self;
        actor.node().put(row);
        // Trailing parts that are 1 are left out.
        let parts = [actor.life(), actor.epoch()];
        let shown = parts.iter().rposition(|part| *part != 1);
        for part in &parts[..shown.map_or(0, |last| last + 1)] {
            row.push(b'~');
            part.put(row);
        }
        row.push(b':');
        counter.put(row);
    }
}

impl Cell for ClockGap {
    fn put(&self, row: &mut Vec<u8>) {
        (self.actor, u64::from(self.first)).put(row);
        row.push(b'-');
        u64::from(self.last).put(row);
    }
}

impl<T: Cell> Cell for Option<T> {
    fn put(&self, row: &mut Vec<u8>) {
        if let Some(value) = self {
            value.put(row);
        }
    }
}

/// The elements of a list are separated by spaces.
impl<T: Cell> Cell for Vec<T> {
    fn put(&self, row: &mut Vec<u8>) {
        for (index, value) in self.iter().enumerate() {
            if index > 0 {
                row.push(b' ');
            }
            value.put(row);
        }
    }
}

/// A hash, as 16 digits in hex.
pub(super) struct Digest(pub(super) u64);

impl Cell for Digest {
    fn put(&self, row: &mut Vec<u8>) {
        let digit = |index: usize| b"0123456789abcdef"[(self.0 >> (60 - 4 * index)) as usize % 16];
        row.extend_from_slice(&std::array::from_fn::<_, 16, _>(digit));
    }
}

/// Appends a value by its `Display`, which is slower than a [`Cell`] and meant for rare cases.
fn put_display(value: impl Display, row: &mut Vec<u8>) {
    write!(row, "{value}").expect("memory takes every write");
}

/// Formats an enum's variant as the name that serde gives it.
pub struct VariantName<'a, T>(pub &'a T);

impl<T: Serialize> Display for VariantName<'_, T> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Formatted {
        self.0.serialize(f)
    }
}

impl<T: Serialize> Cell for VariantName<'_, T> {
    fn put(&self, row: &mut Vec<u8>) {
        let name = to_variant_name(self.0).expect("a word is a variant of an enum");
        row.extend_from_slice(name.as_bytes());
    }
}

/// Formats a key for people: as text if all of it is visible, and otherwise in hex.
pub struct Key<'a>(pub &'a [u8]);

impl Key<'_> {
    /// Reads a key from its cell; `None` if its hex is malformed.
    #[must_use]
    pub fn parse(text: &str) -> Option<Bytes> {
        let Some(digits) = text.strip_prefix(HEX) else {
            return Some(Bytes::copy_from_slice(text.as_bytes()));
        };
        let digit = |byte: u8| {
            char::from(byte)
                .to_digit(16)
                .and_then(|digit| u8::try_from(digit).ok())
        };
        let byte = |pair: &[u8]| match pair {
            [high, low] => Some(digit(*high)? << 4 | digit(*low)?),
            _ => None,
        };
        digits.as_bytes().chunks(2).map(byte).collect()
    }

    /// The key for files that programs read: as it is if it is plain ASCII, and otherwise in hex.
    #[must_use]
    pub fn ascii(&self) -> String {
        if self.is_plain() {
            self.to_string()
        } else {
            self.hex()
        }
    }

    /// The key as a cell of a table. Unlike [`Self::ascii`], this also uses hex if a spreadsheet would take the key for a formula.
    #[must_use]
    pub fn cell(&self) -> String {
        if self.is_formula() {
            self.hex()
        } else {
            self.ascii()
        }
    }

    /// True if a spreadsheet would take the key for a formula. A sign alone, or a plus or minus before digits, is harmless.
    fn is_formula(&self) -> bool {
        match self.0 {
            [b'=' | b'@', _, ..] => true,
            [b'+' | b'-', rest @ ..] => !rest.iter().all(u8::is_ascii_digit),
            _ => false,
        }
    }

    /// The key as `0x` and its bytes in hex.
    pub(super) fn hex(&self) -> String {
        let digits = self.0.iter().flat_map(|byte| [byte >> 4, byte & 15]);
        let digits = digits.filter_map(|digit| char::from_digit(digit.into(), 16));
        HEX.chars().chain(digits).collect()
    }

    /// True if the key can be written as it is: printable ASCII that needs no quotes in CSV, and cannot be mistaken for hex.
    fn is_plain(&self) -> bool {
        let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !matches!(byte, b',' | b'"');
        !self.0.is_empty()
            && !self.0.starts_with(HEX.as_bytes())
            // Some readers of CSV drop spaces at the ends.
            && self.0.trim_ascii().len() == self.0.len()
            && self.0.iter().all(is_plain)
    }
}

impl Display for Key<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Formatted {
        match std::str::from_utf8(self.0) {
            Ok(text) if self.is_plain() || is_readable(text) => f.write_str(text),
            _ => f.write_str(&self.hex()),
        }
    }
}

/// True if a reader sees every character of the text, and cannot mistake it for hex.
fn is_readable(text: &str) -> bool {
    // Rust escapes what is not printable, such as a change of the writing direction. It also escapes these three, which are visible.
    let others = text.replace(['\\', '"', '\''], "");
    let is_printable = others.escape_debug().eq(others.chars());
    is_printable && !text.is_empty() && text.trim() == text && !text.starts_with(HEX)
}

impl Cell for Key<'_> {
    fn put(&self, row: &mut Vec<u8>) {
        if self.is_plain() && !self.is_formula() {
            row.extend_from_slice(self.0);
        } else {
            row.extend_from_slice(self.hex().as_bytes());
        }
    }
}

/// Parses an entry of a vector clock, such as `n1:3`.
pub(super) fn entry(text: &str) -> Option<(Actor, u64)> {
    let (actor, counter) = text.split_once(':')?;
    Some((actor.parse().ok()?, counter.parse().ok()?))
}

/// A deserializer that reads a cell as the name of an enum's variant.
pub(super) fn word(text: &str) -> StrDeserializer<'_, WordError> {
    text.into_deserializer()
}

/// The prefix of a key in hex.
const HEX: &str = "0x";

#[cfg(test)]
mod tests {
    use super::*;

    fn text(cell: &(impl Cell + ?Sized)) -> String {
        let mut row = Vec::new();
        cell.put(&mut row);
        String::from_utf8(row).unwrap()
    }

    proptest::proptest! {
        /// If this fails, files name something differently than reports and commands do.
        #[test]
        fn cells_read_as_names_do(node: u16, number in 0_u16..20, bits: u64, life in 1_u32..3, epoch in 1_u32..3) {
            for node in [NodeId::from_bits(node), NodeId::client(number)] {
                let operation = OperationId::new(node, bits);
                let actor = Actor::new(node, life, epoch);
                assert_eq!(text(&node), node.to_string());
                assert_eq!(text(&operation), operation.to_string());
                assert_eq!(text(&(actor, bits)), format!("{actor}:{bits}"));
            }
            assert_eq!(text(&Digest(bits >> number)), format!("{:016x}", bits >> number));
        }

        #[test]
        fn text_is_quoted_as_the_csv_crate_does(cell in "[a ,\"\r\n#']{0,5}") {
            let mut csv = csv::Writer::from_writer(Vec::new());
            csv.write_record([cell.as_str(), ""]).unwrap();
            assert_eq!((text(cell.as_str()) + ",\n").into_bytes(), csv.into_inner().unwrap());
        }
    }

    #[test]
    fn a_key_is_text_where_that_is_plain() {
        let check = |bytes: &'static [u8], text: &str| {
            assert_eq!(Key(bytes).cell(), text);
            assert_eq!(self::text(&Key(bytes)), text);
            assert_eq!(Key::parse(text).as_deref(), Some(bytes), "{text}");
        };
        check(b"user:17", "user:17");
        check(b"", "0x");
        check(b"0x41", "0x30783431");
        check(b"a b", "a b");
        check(b"=1+1", "0x3d312b31");
        check(b"-1+A1", "0x2d312b4131");
        check(b"-17", "-17");
        check(b"'=1", "'=1");
        assert_eq!(Key(b"=1+1").to_string(), "=1+1");
        check(b" a", "0x2061");
        check(b"a,b", "0x612c62");
        check(b"\xff\n", "0xff0a");
        assert_eq!(Key::parse("0x4"), None);
        assert_eq!(Key::parse("0x+4"), None);
    }

    /// If this fails, people see hex for a key that they have typed, two keys look alike, or the format of the files has changed.
    #[test]
    fn people_see_a_key_as_text_if_all_of_it_is_visible() {
        for key in ["café", "Größe, \"XL\"", "購物車", "हिंदी"] {
            assert_eq!(Key(key.as_bytes()).to_string(), key);
            assert!(Key(key.as_bytes()).cell().starts_with(HEX), "{key}");
        }
        for key in ["", "é ", "é\n", "a\u{200b}b", "\u{202e}é", "0xé"] {
            let key = Key(key.as_bytes());
            assert_eq!(key.to_string(), key.hex());
        }
    }
}
