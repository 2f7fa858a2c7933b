//! Splits the bytes from a Redis client into commands: arrays of bulk strings, or inline commands as people type them.

use super::frame::Error;
use crate::api::front::hexadecimal;
use bytes::{Buf as _, Bytes, BytesMut};
use std::ops::Range;
use tidemark_replica::datatype::integer;

/// An incremental parser. It keeps its position in an unfinished command, so that a long command is read only once.
pub(super) struct Parser {
    /// Received bytes, beginning with the current command.
    pub(super) input: BytesMut,
    /// The longest command in bytes.
    most: usize,
    /// How many bytes of the current command have been read.
    read: usize,
    /// How many of its words have yet to be read.
    missing: usize,
    words: Vec<Range<usize>>,
    /// Whether a long command has enlarged the buffer. If so, the buffer is freed afterwards.
    has_grown: bool,
}

/// The words of a command. The first is its name.
#[derive(Clone, Copy)]
pub(super) struct CommandArguments<'a> {
    input: &'a [u8],
    words: &'a [Range<usize>],
}

impl Parser {
    pub(super) fn new(most: usize) -> Self {
        Self {
            input: BytesMut::new(),
            most,
            read: 0,
            missing: 0,
            words: Vec::new(),
            has_grown: false,
        }
    }

    /// Returns the next command; `None` if more input is needed. The connection cannot go on after an error.
    pub(super) fn next(&mut self) -> Result<Option<CommandArguments<'_>>, Error> {
        while self.missing == 0 {
            self.input.advance(std::mem::take(&mut self.read));
            self.words.clear();
            if self.input.is_empty() && std::mem::take(&mut self.has_grown) {
                self.input = BytesMut::new();
            }
            self.words.shrink_to(KEPT_WORDS);
            let Some((line, end)) = self.line()? else {
                return Ok(None);
            };
            if let Some(count) = self.input[line.clone()].strip_prefix(b"*") {
                let count = if count == b"-1" {
                    Some(0)
                } else {
                    length(count)
                };
                self.missing = count.ok_or_else(|| broken("invalid multibulk length"))?;
                self.read = end;
                continue;
            }
            self.read = end;
            inline(&mut self.input[line], &mut self.words)?;
            if !self.words.is_empty() {
                break;
            }
        }
        while self.missing > 0 {
            let Some((line, start)) = self.line()? else {
                return Ok(None);
            };
            let digits = self.input[line].strip_prefix(b"$");
            let length = length(digits.ok_or_else(|| broken("expected '$'"))?);
            let end = start.saturating_add(length.ok_or_else(|| broken("invalid bulk length"))?);
            if end > self.most {
                let most = self.most;
                return Err(broken(&format!("the command has more than {most} bytes")));
            }
            self.has_grown |= end > LINE;
            if self.input.len() < end + 2 {
                return Ok(None);
            }
            self.words.push(start..end);
            (self.read, self.missing) = (end + 2, self.missing - 1);
        }
        let (input, words) = (&self.input[..], &self.words[..]);
        Ok(Some(CommandArguments { input, words }))
    }

    /// How many bytes of the input follow the command that was just returned.
    pub(super) fn unread(&self) -> usize {
        self.input.len() - self.read
    }

    /// The memory in bytes that an unfinished command takes.
    pub(super) fn unfinished(&self) -> usize {
        self.input.len() + size_of_val(&self.words[..])
    }

    /// Finds the next line. Returns its text, and where the line after it begins.
    fn line(&self) -> Result<Option<(Range<usize>, usize)>, Error> {
        let rest = &self.input[self.read..];
        match rest.iter().take(LINE).position(|byte| *byte == b'\n') {
            Some(end) => {
                let length = end - usize::from(rest[..end].ends_with(b"\r"));
                Ok(Some((self.read..self.read + length, self.read + end + 1)))
            }
            None if rest.len() >= LINE => Err(broken("too big inline request")),
            None => Ok(None),
        }
    }
}

impl<'a> CommandArguments<'a> {
    pub(super) fn len(self) -> usize {
        self.words.len()
    }

    /// The word at this index; empty if there is none.
    pub(super) fn at(self, index: usize) -> &'a [u8] {
        let word = self.words.get(index);
        word.map_or(&[], |word| &self.input[word.clone()])
    }

    /// A copy of a word. A slice would keep the whole input buffer alive for as long as the value is stored.
    pub(super) fn bytes(self, index: usize) -> Bytes {
        Bytes::copy_from_slice(self.at(index))
    }

    /// Copies of the words from this index on.
    pub(super) fn rest(self, index: usize) -> Vec<Bytes> {
        (index..self.len()).map(|index| self.bytes(index)).collect()
    }

    /// The start of a word, to be quoted in an error.
    pub(super) fn quoted(self, index: usize) -> String {
        let word = self.at(index);
        String::from_utf8_lossy(&word[..word.len().min(QUOTED)]).into_owned()
    }

    pub(super) fn is(self, index: usize, name: &str) -> bool {
        self.at(index).eq_ignore_ascii_case(name.as_bytes())
    }

    pub(super) fn integer(self, index: usize) -> Result<i64, Error> {
        integer(self.at(index)).ok_or(Error::NOT_AN_INTEGER)
    }
}

fn length(digits: &[u8]) -> Option<usize> {
    let append = |number: usize, digit: &u8| {
        let digit = char::from(*digit).to_digit(10)?;
        number.checked_mul(10)?.checked_add(digit as usize)
    };
    digits
        .iter()
        .try_fold(0, append)
        .filter(|_| !digits.is_empty())
}

/// Splits a typed line at blanks. Quotes and escapes are removed in place.
fn inline(line: &mut [u8], words: &mut Vec<Range<usize>>) -> Result<(), Error> {
    let unbalanced = || broken("unbalanced quotes in request");
    let mut read = 0;
    while read < line.len() {
        if line[read].is_ascii_whitespace() {
            read += 1;
            continue;
        }
        let (start, mut end, mut quote) = (read, read, None);
        loop {
            let (byte, length) = match (quote, &line[read..]) {
                (None, []) => break,
                (None, [blank, ..]) if blank.is_ascii_whitespace() => break,
                (None, [opening @ (b'"' | b'\''), ..]) => {
                    (quote, read) = (Some(*opening), read + 1);
                    continue;
                }
                (Some(_), []) => return Err(unbalanced()),
                (Some(quote), [closing, rest @ ..]) if quote == *closing => {
                    if rest.first().is_some_and(|next| !next.is_ascii_whitespace()) {
                        return Err(unbalanced());
                    }
                    read += 1;
                    break;
                }
                (Some(b'"'), [b'\\', letter, rest @ ..]) => escaped(*letter, rest),
                (Some(b'\''), [b'\\', b'\'', ..]) => (b'\'', 2),
                (_, [byte, ..]) => (*byte, 1),
            };
            line[end] = byte;
            (end, read) = (end + 1, read + length);
        }
        words.push(start..end);
    }
    Ok(())
}

/// The byte that a backslash and `letter` stand for, and the length of the whole escape.
fn escaped(letter: u8, rest: &[u8]) -> (u8, usize) {
    match (letter, hexadecimal(rest)) {
        (b'x', Some(byte)) => (byte, 4),
        (b'n', _) => (b'\n', 2),
        (b'r', _) => (b'\r', 2),
        (b't', _) => (b'\t', 2),
        (b'b', _) => (0x08, 2),
        (b'a', _) => (0x07, 2),
        _ => (letter, 2),
    }
}

fn broken(reason: &str) -> Error {
    format!("ERR Protocol error: {reason}").into()
}

/// The longest line in bytes, as in Redis.
const LINE: usize = 64 << 10;
/// How many bytes of a word an error quotes, as in Redis.
const QUOTED: usize = 128;
/// Room for this many words is kept between commands.
const KEPT_WORDS: usize = 64;

#[cfg(test)]
mod tests {
    use super::super::frame::{Frame, Version};
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// Feeds the input in pieces. Returns the commands, and whether the input was refused.
    fn parse(input: &[u8], piece: usize, most: usize) -> (Vec<Vec<Bytes>>, bool) {
        let (mut parser, mut commands) = (Parser::new(most), Vec::new());
        for piece in input.chunks(piece) {
            parser.input.extend_from_slice(piece);
            loop {
                match parser.next() {
                    Ok(Some(words)) => commands.push(words.rest(0)),
                    Ok(None) => break,
                    Err(_) => return (commands, true),
                }
            }
        }
        (commands, false)
    }

    proptest! {
        /// If this fails, a command depends on how TCP splits it, or on whether it was typed.
        #[test]
        fn commands_arrive_as_they_were_sent(
            sent in vec((vec(vec(any::<u8>(), 0..9), 1..5), any::<bool>()), 1..5),
            piece in 1_usize..40,
        ) {
            let (mut input, mut commands) = (BytesMut::new(), Vec::new());
            for (words, is_typed) in sent {
                let words: Vec<Bytes> = words.into_iter().map(Bytes::from).collect();
                if is_typed {
                    let quoted = words.iter().map(|word| format!("\"{}\" ", word.escape_ascii()));
                    input.extend_from_slice((quoted.collect::<String>() + "\n\r\n").as_bytes());
                } else {
                    Frame::list(words.clone()).write(Version::Two, &mut input);
                }
                commands.push(words);
            }
            prop_assert_eq!(parse(&input, piece, 1_000), (commands, false));
        }

        /// If this fails, a client can crash its node with nonsense.
        #[test]
        fn nonsense_is_read_the_same_in_any_pieces(
            input in r#"([*$]-?[0-9]{1,2}\r\n|[*$]9223372036854775807\r\n|[ax"'\\ \r\n]){0,30}"#,
            piece in 1_usize..9,
        ) {
            prop_assert_eq!(parse(input.as_bytes(), piece, 60), parse(input.as_bytes(), 9_999, 60));
        }
    }

    /// If this fails, a client can make its node buffer without limit.
    #[test]
    fn endless_commands_are_refused() {
        let words = "*99999999\r\n".to_owned() + &"$0\r\n\r\n".repeat(200);
        for endless in [words, "*1\r\n$1001\r\n".to_owned(), "a".repeat(LINE)] {
            assert_eq!(parse(endless.as_bytes(), 4_096, 1_000), (Vec::new(), true));
        }
    }
}
