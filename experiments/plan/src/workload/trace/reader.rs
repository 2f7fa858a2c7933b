//! Reads the rows of a trace as a stream, whether it is plain, or packed with gzip or zstd.

use super::layout::{TraceLayout, TraceRow};
use super::options::TraceOptions;
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use tidemark_checker::recording::format::input;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) struct TraceReader {
    input: input::Input<'static>,
    pub(super) layout: TraceLayout,
    options: TraceOptions,
    line: u64,
    rows: u64,
    pub(super) not_sampled: u64,
    /// How many rows were skipped, and the line and the error of the first.
    pub(super) bad_rows: (u64, Option<String>),
}

impl TraceReader {
    pub(super) fn open(options: &TraceOptions) -> Result<Self, String> {
        let open = || {
            let mut file = BufReader::new(File::open(&options.file)?);
            match file.fill_buf()?.starts_with(b"\x28\xb5\x2f\xfd") {
                true => input::open(BufReader::new(ZstdFrames(file, FrameDecoder::new()))),
                false => input::open(file),
            }
        };
        let (head, input) =
            open().map_err(|error| format!("{} cannot be read: {error}", options.file))?;
        let layout = TraceLayout::of(&head, options)
            .map_err(|reason| format!("{}: {reason}", options.file))?;
        Ok(Self {
            input,
            layout,
            options: options.clone(),
            line: 0,
            rows: 0,
            not_sampled: 0,
            bad_rows: (0, None),
        })
    }

    /// The next row of the sample.
    pub(super) fn next(&mut self) -> Result<Option<TraceRow>, String> {
        while self.options.rows.is_none_or(|most| self.rows < most) {
            self.line += 1;
            let (mut bytes, located) = (Vec::new(), |reason: String| {
                format!("{}:{}: {reason}", self.options.file, self.line)
            });
            match (&mut self.input)
                .take(LONGEST_LINE as u64)
                .read_until(b'\n', &mut bytes)
                .map_err(|error| located(error.to_string()))?
            {
                0 => break,
                LONGEST_LINE => {
                    return Err(located(format!(
                        "the line is longer than {LONGEST_LINE} bytes"
                    )));
                }
                _ => {}
            }
            let line = String::from_utf8(bytes)
                .unwrap_or_else(|latin| latin.as_bytes().iter().copied().map(char::from).collect());
            if self.line <= self.layout.head
                || line
                    .chars()
                    .all(|it| it.is_whitespace() || ",;|".contains(it))
            {
                continue;
            }
            let row = self.layout.row(line.trim_end_matches(['\r', '\n']));
            if row.is_err() && line.starts_with("# ") {
                continue;
            }
            self.rows += 1;
            match row {
                // With a seed of its own, because nodes order keys by this hash.
                Ok(Some(row))
                    if xxh3_64_with_seed(&row.key, 1) as f64
                        <= self.options.sample * u64::MAX as f64 =>
                {
                    return Ok(Some(row));
                }
                Ok(row) => self.not_sampled += u64::from(row.is_some()),
                Err(reason) if self.options.skip_bad_rows => {
                    self.bad_rows.0 += 1;
                    self.bad_rows
                        .1
                        .get_or_insert_with(|| format!("{}: {reason}", self.line));
                }
                Err(reason) => {
                    return Err(located(
                        reason + "; workload.skip_bad_rows = true leaves such rows out",
                    ));
                }
            }
        }
        Ok(None)
    }
}

/// Unpacks one frame after another. The library's own reader stops after the first, and compares no checksum.
struct ZstdFrames(BufReader<File>, FrameDecoder);

impl Read for ZstdFrames {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (Self(file, frame), damaged) = (self, |error| {
            io::Error::other(format!("its zstd data cannot be unpacked: {error}"))
        });
        while frame.can_collect() == 0 {
            if !frame.is_finished() {
                frame
                    .decode_blocks(&mut *file, BlockDecodingStrategy::UptoBlocks(1))
                    .map_err(damaged)?;
            } else if frame
                .get_checksum_from_data()
                .is_some_and(|it| Some(it) != frame.get_calculated_checksum())
            {
                return Err(io::Error::other(
                    "its zstd data does not match its checksum",
                ));
            } else if file.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                frame.reset(&mut *file).map_err(damaged)?;
            }
        }
        frame.read(buffer)
    }
}

const LONGEST_LINE: usize = 1 << 20;
