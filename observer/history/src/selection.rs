//! Reads a part of a history quickly, by dropping the lines of the other events before they are parsed.

use super::read::{self, EVENTS, EVENTS_TABLE, FATES, OPS, UPKEEP};
use super::row::{Column, RowReader};
use super::{EventReader, FILES, Key};
use bytes::Bytes;
use std::io::{self, BufRead as _, Read, Seek};
use std::rc::Rc;
use tidemark_core::event::Event;
use tidemark_core::id::OperationId;
use tidemark_core::time::nanoseconds;
use tidemark_stats::lookup::FastSet;
use xxhash_rust::xxh3::xxh3_64;

/// The events that the reader of a history needs. It may get others too.
pub enum Selection {
    /// Every event.
    All,
    /// All but the events that say that a message was sent or received, and what its fate was. Those are most of a history.
    WithoutMessages,
    /// The events of a key, of some operations and of their messages, and whatever happened at the instants when a node stored the key.
    /// Also faults, the fates that they touched, changes of machines, milestones, gaps, and the last row of each table.
    About {
        /// The key.
        key: Bytes,
        /// The operations.
        operations: Vec<OperationId>,
    },
}

impl Selection {
    /// Reads these events from the beginning of a history's files, which are given in the order of [`FILES`].
    pub fn read<'a>(
        &self,
        mut files: [impl Read + Seek + 'a; FILES.len()],
    ) -> io::Result<EventReader<'a>> {
        files.iter_mut().try_for_each(Seek::rewind)?;
        let reader = match self {
            Self::All => EventReader::new(files),
            Self::WithoutMessages => {
                let words = Rc::new(Words::of(CLUSTER_EVENTS.iter().chain(&OTHER_EVENTS)));
                let [operations, events, _, faults, upkeep] = files.map(boxed);
                let events = sifted(events, EVENT_COLUMN, &words);
                EventReader::new([operations, events, boxed(io::empty()), faults, upkeep])
            }
            Self::About { key, operations } => {
                let [_, events, ..] = &mut files;
                let words = Rc::new(Words::about(key, operations, &mut *events)?);
                events.rewind()?;
                let [operations, events, fates, faults, upkeep] = files.map(boxed);
                EventReader::new([
                    sifted(operations, OPS_COLUMNS, &words),
                    sifted(events, EVENTS_COLUMNS, &words),
                    sifted(fates, FATES_COLUMNS, &words),
                    faults,
                    sifted(upkeep, UPKEEP_COLUMNS, &words),
                ])
            }
        };
        reader.map_err(io::Error::other)
    }
}

/// The hashes of the texts for which a row is kept. A text in another column than the one it is meant for only keeps a needless row.
#[derive(Clone)]
struct Words(FastSet<u64>);

impl Words {
    fn of(texts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        Self(
            texts
                .into_iter()
                .map(|text| xxh3_64(text.as_ref()))
                .collect(),
        )
    }

    /// The words for [`Selection::About`]. The times and the numbers of messages are looked up in the table `events`.
    fn about(key: &[u8], operations: &[OperationId], events: impl Read) -> io::Result<Self> {
        let mut words = Self::of(operations.iter().map(OperationId::to_string));
        words.add(key);
        words.add(Key(key).hex());
        let events = sifted(boxed(events), SUBJECT_COLUMNS, &Rc::new(words.clone()));
        let mut rows =
            RowReader::new(events, FILES[EVENTS_TABLE], EVENTS).map_err(io::Error::other)?;
        while let Some(mut row) = rows.next().map_err(io::Error::other)? {
            match read::event(EVENTS_TABLE, &mut row) {
                Ok(Event::Stored(stored)) => words.add(nanoseconds(stored.at).to_string()),
                Ok(Event::Sent { operation, k, .. }) if operations.contains(&operation) => {
                    words.add(k.to_string());
                }
                _ => {}
            }
        }
        words.0.extend(Self::of(CLUSTER_EVENTS).0);
        // This is the value of the column `faulty`.
        words.add("true");
        Ok(words)
    }

    fn add(&mut self, text: impl AsRef<[u8]>) {
        self.0.insert(xxh3_64(text.as_ref()));
    }

    /// Whether a `line` without quotes has one of the words in one of these columns, which are in ascending order.
    fn are_in(&self, line: &[u8], columns: &[Column]) -> bool {
        let mut cells = line.trim_ascii_end().split(|byte| *byte == b',');
        let mut next = 0;
        columns.iter().any(|Column(index)| {
            let cell = cells.nth(index - std::mem::replace(&mut next, index + 1));
            cell.is_some_and(|cell| self.0.contains(&xxh3_64(cell)))
        })
    }
}

/// Passes on a table without the lines that lack all `words` in these `columns`.
struct Sieve<'a> {
    input: Box<dyn Read + 'a>,
    columns: &'static [Column],
    words: Rc<Words>,
    /// Whether the bytes so far end within a quoted cell.
    is_quoted: bool,
}

impl Read for Sieve<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        let block = &mut buffer[..length];
        // Quotes are rare, and only the parser of CSV understands them.
        if self.is_quoted || block.contains(&b'"') {
            self.is_quoted = block.iter().fold(self.is_quoted, |is_quoted, byte| {
                is_quoted ^ (*byte == b'"')
            });
            return Ok(length);
        }

        // The first and the last line of a block are kept, because they may be incomplete. That also keeps the header. The last whole line
        // is kept too, because a killed run may end within the next one.
        let last_break = block.iter().rposition(|byte| *byte == b'\n');
        let mut start = 0;
        let mut kept = 0;
        while start < length {
            let end = start + (&block[start..]).skip_until(b'\n')?;
            let is_at_an_end = start == 0 || last_break.is_none_or(|last| end > last);
            if is_at_an_end || self.words.are_in(&block[start..end], self.columns) {
                block.copy_within(start..end, kept);
                kept += end - start;
            }
            start = end;
        }
        Ok(kept)
    }
}

fn sifted<'a>(
    input: Box<dyn Read + 'a>,
    columns: &'static [Column],
    words: &Rc<Words>,
) -> Box<dyn Read + 'a> {
    Box::new(Sieve {
        input,
        columns,
        words: Rc::clone(words),
        is_quoted: false,
    })
}

fn boxed<'a>(input: impl Read + 'a) -> Box<dyn Read + 'a> {
    Box::new(input)
}

/// The events in `events.csv` that concern the whole cluster.
const CLUSTER_EVENTS: [&str; 3] = ["machine", "milestone", "gap"];
/// The remaining events in `events.csv` that are not about messages.
const OTHER_EVENTS: [&str; 4] = ["invoked", "placed", "stored", "refused"];

const EVENT_COLUMN: &[Column] = &[Column::of(EVENTS, "event")];
const SUBJECT_COLUMNS: &[Column] = &[Column::of(EVENTS, "operation"), Column::of(EVENTS, "key")];
const OPS_COLUMNS: &[Column] = &[Column::of(OPS, "operation"), Column::of(OPS, "key")];
const EVENTS_COLUMNS: &[Column] = &[
    Column::of(EVENTS, "at_ns"),
    Column::of(EVENTS, "event"),
    Column::of(EVENTS, "operation"),
    Column::of(EVENTS, "k"),
    Column::of(EVENTS, "key"),
];
const FATES_COLUMNS: &[Column] = &[Column::of(FATES, "k"), Column::of(FATES, "faulty")];
const UPKEEP_COLUMNS: &[Column] = &[Column::of(UPKEEP, "operation")];

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, the story of a killed run ends too early.
    #[test]
    fn the_last_whole_line_is_kept() {
        let table = "header\nother\nwanted\nother\nlast\ncut sh";
        let words = Rc::new(Words::of(["wanted"]));
        let mut sieve = sifted(boxed(table.as_bytes()), &[Column(0)], &words);
        let mut block = [0; 64];
        let length = sieve.read(&mut block).unwrap();
        assert_eq!(&block[..length], b"header\nwanted\nlast\ncut sh");
    }
}
