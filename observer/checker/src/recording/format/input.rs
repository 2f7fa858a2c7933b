//! Turns the bytes of a file into plain text: unpacks gzip, decodes UTF-16 and skips a byte order mark.

use flate2::bufread::MultiGzDecoder;
use std::io::{self, BufRead, BufReader, Cursor, Read};

/// The beginning of a file's text, and all of the text.
pub fn open<'a>(input: impl BufRead + 'a) -> io::Result<(String, Input<'a>)> {
    let (mut head, mut rest) = behead(Box::new(input))?;
    if head.starts_with(GZIP) {
        let packed = MultiGzDecoder::new(Cursor::new(head).chain(rest));
        (head, rest) = behead(Box::new(BufReader::new(GzipReader(packed))))?;
    }
    let is_it = |(at, mark, _): &&(usize, &[u8], &str)| {
        head.get(*at..).is_some_and(|head| head.starts_with(mark))
    };
    if let Some((.., what)) = OTHERS.iter().find(is_it) {
        return Err(io::Error::other(*what));
    }
    let unit: Option<fn([u8; 2]) -> u16> = match head[..] {
        [0xff, 0xfe, ..] | [1..=255, 0, 1..=255, 0, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=255, 0, 1..=255, ..] => Some(u16::from_be_bytes),
        _ => None,
    };
    if let Some(unit) = unit {
        (head, rest) = behead(Box::new(BufReader::new(Utf16 {
            input: Box::new(Cursor::new(head).chain(rest)),
            unit,
            text: Cursor::default(),
        })))?;
    }
    if head.starts_with(MARK.as_bytes()) {
        head.drain(..MARK.len());
    }
    // A carriage return at the end of the head may be half of a line break of Windows.
    let inner = &head[..head.len().saturating_sub(1)];
    if inner.contains(&b'\r') && !head.contains(&b'\n') {
        let all = CarriageReturns(Cursor::new(head).chain(rest));
        (head, rest) = behead(Box::new(BufReader::new(all)))?;
    }
    let text = String::from_utf8_lossy(&head).into_owned();
    Ok((text, Box::new(Cursor::new(head).chain(rest))))
}

pub type Input<'a> = Box<dyn BufRead + 'a>;

fn behead(mut input: Input<'_>) -> io::Result<(Vec<u8>, Input<'_>)> {
    let mut head = Vec::new();
    input.by_ref().take(HEAD).read_to_end(&mut head)?;
    Ok((head, input))
}

/// Says that an error comes from unpacking.
struct GzipReader<R>(R);

impl<R: Read> Read for GzipReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| {
            let what = format!("its gzip data is damaged or incomplete: {error}");
            io::Error::new(error.kind(), what)
        })
    }
}

struct Utf16<'a> {
    input: Input<'a>,
    unit: fn([u8; 2]) -> u16,
    text: Cursor<String>,
}

impl Read for Utf16<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.text.fill_buf()?.is_empty() {
            let mut bytes = Vec::new();
            self.input.by_ref().take(HEAD).read_to_end(&mut bytes)?;
            let is_half = |last: &[u8; 2]| (0xd800..0xdc00).contains(&(self.unit)(*last));
            if bytes.last_chunk().is_some_and(is_half) {
                self.input.by_ref().take(2).read_to_end(&mut bytes)?;
            }
            let (units, odd) = bytes.as_chunks();
            let units: Vec<_> = units.iter().copied().map(self.unit).collect();
            let text = String::from_utf16(&units).ok().filter(|_| odd.is_empty());
            let text = text.ok_or_else(|| io::Error::other("its UTF-16 text is damaged"))?;
            self.text = Cursor::new(text);
        }
        self.text.read(buffer)
    }
}

/// Text whose lines end with a carriage return alone.
struct CarriageReturns<R>(R);

impl<R: Read> Read for CarriageReturns<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read(buffer)?;
        for byte in buffer[..read].iter_mut().filter(|byte| **byte == b'\r') {
            *byte = b'\n';
        }
        Ok(read)
    }
}

/// How much of a file is examined to guess its format, in bytes.
const HEAD: u64 = 1 << 16;
pub(super) const MARK: &str = "\u{feff}";
const GZIP: &[u8] = b"\x1f\x8b";

/// Files that are not text: where their mark is, the mark, and what to do.
const OTHERS: [(usize, &[u8], &str); 7] = [
    (0, b"PK\x03\x04", "it is a zip archive; unpack it first"),
    (257, b"ustar\0", "it is a tar archive; unpack it first"),
    (257, b"ustar  \0", "it is a tar archive; unpack it first"),
    (
        0,
        b"\x28\xb5\x2f\xfd",
        "it is packed with zstd; unpack it first",
    ),
    (0, b"\xfd7zXZ", "it is packed with xz; unpack it first"),
    (0, b"BZh", "it is packed with bzip2; unpack it first"),
    (
        0,
        b"JEPSEN\0",
        "it is Jepsen's binary file; name the history.edn beside it",
    ),
];
