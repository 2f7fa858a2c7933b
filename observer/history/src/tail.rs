//! Reads the events of files that are still being written.

use super::row::RowReader;
use super::{COLUMNS, FILES, rank, read};
use std::fs::File;
use std::io::{self, Read as _};
use std::time::Duration;
use tidemark_core::event::Event;

/// Takes the bytes of a run's files as they grow, and returns their events in order of time. It skips rows that cannot be read.
#[derive(Default)]
pub struct HistoryTail {
    tables: [TableBuffer; FILES.len()],
    waiting: Vec<Event>,
}

/// The unparsed part of one growing file.
#[derive(Default)]
struct TableBuffer {
    /// The first line; empty until it is complete.
    header: Vec<u8>,
    /// The last row, if it is still incomplete.
    rest: Vec<u8>,
    /// The latest time of an event in the file so far.
    reached: Duration,
}

impl HistoryTail {
    /// Adds the next bytes of the file with this index in [`FILES`].
    pub fn push(&mut self, file: usize, bytes: &[u8]) {
        let table = &mut self.tables[file];
        table.rest.extend_from_slice(bytes);
        if table.header.is_empty() {
            let end = row_ends(&table.rest).next().unwrap_or(0);
            table.header = table.rest.drain(..end).collect();
        }

        // A reader expects a table with its header, so put that before the new complete rows.
        let end = row_ends(&table.rest).last().unwrap_or(0);
        let text = table.header.as_slice().chain(&table.rest[..end]);
        if let Ok(mut rows) = RowReader::new(Box::new(text), FILES[file], COLUMNS[file]) {
            while let Ok(Some(mut row)) = rows.next() {
                if let Ok(event) = read::event(file, &mut row) {
                    table.reached = table.reached.max(event.at());
                    self.waiting.push(event);
                }
            }
        }
        table.rest.drain(..end);
    }

    /// The time of the latest event that has been read from one file. `file` is the file's index in [`FILES`].
    #[must_use]
    pub fn reached(&self, file: usize) -> Duration {
        self.tables[file].reached
    }

    /// Removes and returns the events up to a time.
    pub fn drain_until(&mut self, until: Duration) -> Vec<Event> {
        self.waiting.sort_by_key(|event| (event.at(), rank(event)));
        let later = self.waiting.partition_point(|event| event.at() <= until);
        self.waiting.drain(..later).collect()
    }
}

/// The number of complete rows in a table, including its header. A line break inside quotes does not end a row.
pub fn count_rows(mut table: File) -> io::Result<u64> {
    let mut buffer = vec![0; 1 << 16];
    let mut is_quoted = false;
    let mut rows = 0;
    while let length @ 1.. = table.read(&mut buffer)? {
        // Quotes are rare. Without them, the processor can compare many bytes at once.
        let block = &buffer[..length];
        if !is_quoted && !block.contains(&b'"') {
            // A count that fits into a byte keeps the comparisons side by side.
            let count = |part: &[u8]| {
                part.iter().fold(0_u8, |count, byte| {
                    count.wrapping_add(u8::from(*byte == b'\n'))
                })
            };
            rows += block.chunks(128).map(count).map(u64::from).sum::<u64>();
            continue;
        }
        for byte in block {
            is_quoted ^= *byte == b'"';
            rows += u64::from(*byte == b'\n' && !is_quoted);
        }
    }
    Ok(rows)
}

/// The offset just after each complete CSV row in `bytes`. A line break inside quotes does not end a row.
fn row_ends(bytes: &[u8]) -> impl Iterator<Item = usize> {
    let mut is_quoted = false;
    (1..).zip(bytes).filter_map(move |(end, byte)| {
        is_quoted ^= *byte == b'"';
        (*byte == b'\n' && !is_quoted).then_some(end)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TableWriter;
    use proptest::prelude::*;
    use tidemark_core::id::{NodeId, OperationId};

    proptest! {
        /// If this fails, the live view loses or garbles a row that was read while it was being written.
        #[test]
        fn events_do_not_depend_on_where_reads_end(reasons in proptest::collection::vec("[a\",\n]{1,5}", 1..9), piece in 1..200_usize) {
            let refused = |(at, reason): (u64, String)| Event::Refused {
                at: Duration::from_millis(at),
                node: NodeId::node(1),
                operation: OperationId::NONE,
                reason: reason.into(),
            };
            let events: Vec<_> = (0..).zip(reasons).map(refused).collect();
            let mut tables = TableWriter::new(FILES.map(|_| Vec::new())).unwrap();
            for event in events.iter().rev() {
                tables.write(event).unwrap();
            }
            tables.flush().unwrap();
            let mut tail = HistoryTail::default();
            for (file, bytes) in tables.writers().enumerate() {
                for chunk in bytes.chunks(piece) {
                    tail.push(file, chunk);
                }
            }
            prop_assert_eq!(tail.drain_until(Duration::ZERO), &events[..1]);
            prop_assert_eq!(tail.drain_until(Duration::MAX), &events[1..]);
        }
    }
}
