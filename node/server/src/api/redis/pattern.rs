//! The patterns of KEYS, SCAN and CONFIG GET, and the arguments that all scans share.

use super::frame::Error;
use super::parser::CommandArguments;
use bytes::Bytes;

/// The arguments `cursor [MATCH pattern] [COUNT count]` of `SCAN`, `HSCAN` and `SSCAN`.
pub(super) struct ScanArguments {
    pub(super) cursor: u64,
    pub(super) count: Option<u32>,
    pub(super) pattern: Bytes,
}

impl ScanArguments {
    /// Parses the words from `cursor_index` on.
    pub(super) fn parse(words: CommandArguments<'_>, cursor_index: usize) -> Result<Self, Error> {
        let cursor = str::from_utf8(words.at(cursor_index))
            .ok()
            .and_then(|cursor| cursor.parse().ok());
        let mut arguments = Self {
            cursor: cursor.ok_or(Error::of("ERR invalid cursor"))?,
            count: None,
            pattern: Bytes::from_static(b"*"),
        };
        for index in (cursor_index + 1..words.len()).step_by(2) {
            let has_value = index + 1 < words.len();
            if has_value && words.is(index, "match") {
                arguments.pattern = words.bytes(index + 1);
            } else if has_value && words.is(index, "count") && words.integer(index + 1)? > 0 {
                arguments.count =
                    Some(u32::try_from(words.integer(index + 1)?).unwrap_or(u32::MAX));
            } else if has_value && words.is(index, "type") && words.is(0, "scan") {
                return Err(Error::missing_option(&words.quoted(index)));
            } else {
                return Err(Error::SYNTAX);
            }
        }
        Ok(arguments)
    }
}

/// True if a glob pattern with `*`, `?`, `[a-z]`, `[^a]` and `\` matches the whole text.
pub(super) fn matches<'a>(mut pattern: &'a [u8], mut text: &'a [u8]) -> bool {
    // Only the last star backtracks, so that no pattern takes exponential time.
    let mut backtrack: Option<Backtrack<'_>> = None;
    while let Some((byte, rest)) = text.split_first() {
        if let [b'*', after_star @ ..] = pattern {
            // The star first matches nothing.
            pattern = after_star;
            backtrack = Some(Backtrack {
                pattern,
                text: rest,
            });
        } else if let Some(after_element) = match_one(pattern, *byte) {
            pattern = after_element;
            text = rest;
        } else if let Some(retry) = backtrack {
            // After a mismatch, the last star takes one more byte.
            pattern = retry.pattern;
            text = retry.text;
            backtrack = text.get(1..).map(|text| Backtrack { pattern, text });
        } else {
            return false;
        }
    }
    pattern.iter().all(|byte| *byte == b'*')
}

/// Where matching resumes after a mismatch: the pattern after the last star, and the text that is left if the star takes one more byte.
#[derive(Clone, Copy)]
struct Backtrack<'a> {
    pattern: &'a [u8],
    text: &'a [u8],
}

/// The rest of the pattern, if its first element matches the byte.
fn match_one(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_match, rest) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (is_inside, rest) = match_class(class, byte);
            (!is_inside, rest)
        }
        [b'[', class @ ..] => match_class(class, byte),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte, rest),
    };
    is_match.then_some(rest)
}

/// Matches a byte against a class like `a-z]`, given without its `[`. Returns whether the byte is in it, and the pattern after the class.
fn match_class(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_inside = false;
    loop {
        let (first, last, rest) = match class {
            [] => return (is_inside, class),
            [b']', rest @ ..] => return (is_inside, rest),
            [b'\\', literal, rest @ ..] => (literal, literal, rest),
            [first, b'-', last, rest @ ..] => (first.min(last), first.max(last), rest),
            [literal, rest @ ..] => (literal, literal, rest),
        };
        is_inside |= (*first..=*last).contains(&byte);
        class = rest;
    }
}
