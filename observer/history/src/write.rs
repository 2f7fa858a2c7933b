//! Writes events to the tables of a run.

use super::cell::{Cell as _, Digest, Key, VariantName};
use super::{COLUMNS, FILES, Values};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use tidemark_core::event::{Event, FaultSpan, MessageRecord, Operation};
use tidemark_core::maintenance::MaintenanceEvent;

/// Writes every event to its table.
pub struct TableWriter<W: Write> {
    tables: [BufWriter<W>; FILES.len()],
    row: Vec<u8>,
}

impl TableWriter<File> {
    /// The same as [`TableWriter::write`].
    pub fn append(&mut self, event: &Event) -> io::Result<()> {
        self.write(event)
    }
}

impl<W: Write> TableWriter<W> {
    /// Starts tables in empty files, given in the order of [`FILES`](super::FILES).
    pub fn new(files: [W; FILES.len()]) -> io::Result<Self> {
        let mut resumed = Self::resume(files);
        for (table, columns) in resumed.tables.iter_mut().zip(COLUMNS) {
            writeln!(table, "{}", columns.join(","))?;
        }
        Ok(resumed)
    }

    /// Continues tables in files that already have rows.
    #[must_use]
    pub fn resume(files: [W; FILES.len()]) -> Self {
        Self {
            tables: files.map(|file| BufWriter::with_capacity(BUFFER, file)),
            row: Vec::new(),
        }
    }

    /// The files, in the order of [`FILES`](super::FILES).
    pub fn writers(&self) -> impl Iterator<Item = &W> {
        self.tables.iter().map(BufWriter::get_ref)
    }

    /// Adds an event. It reaches its file with the next [`TableWriter::flush`] at the latest.
    pub fn write(&mut self, event: &Event) -> io::Result<()> {
        self.row.clear();
        let table = format(event, &mut self.row);
        self.tables[table as usize].write_all(&self.row)
    }

    /// Writes everything that is buffered to the files.
    pub fn flush(&mut self) -> io::Result<()> {
        self.tables.iter_mut().try_for_each(Write::flush)
    }
}

/// In the order of [`FILES`].
enum Table {
    Operations,
    Events,
    Fates,
    Faults,
    Upkeep,
}

/// Writes cells as a row, in the order of the table's columns. `()` is an empty cell.
macro_rules! row {
    ($row:ident, $table:ident: $first:expr $(, $cell:expr)*) => {{
        $first.put($row);
        $(
            $row.push(b',');
            $cell.put($row);
        )*
        $row.push(b'\n');
        Table::$table
    }};
}

/// Writes the row of an event, and returns the table that it belongs to.
#[rustfmt::skip]
fn format(event: &Event, row: &mut Vec<u8>) -> Table {
    let at = event.at();
    match event {
        Event::Returned(returned) => operation(returned, row),
        Event::Fate(fate) => message_record(fate, row),
        Event::Fault(fault) => span(fault, row),
        Event::Upkeep(done) => upkeep(done, row),
        Event::Invoked(it) => row!(row, Events:
            at, "invoked", it.id, (), (), VariantName(&it.kind), (), Key(&it.key), (), (), VariantName(&it.purpose), it.intended, it.context_from),
        Event::Placed { key, nodes } => row!(row, Events:
            at, "placed", (), nodes, (), (), (), Key(key), (), (), (), (), ()),
        Event::Stored(it) => row!(row, Events:
            at, "stored", it.operation, it.node, (), it.method, (), Key(&it.key), it.versions, Digest(it.digest), (), (), ()),
        Event::Sent { operation, from, to, method, k, .. } => row!(row, Events:
            at, "sent", operation, from, to, method, k, (), (), (), (), (), ()),
        Event::Received { operation, from, to, method, .. } => row!(row, Events:
            at, "received", operation, from, to, method, (), (), (), (), (), (), ()),
        Event::Refused { node, operation, reason, .. } => row!(row, Events:
            at, "refused", operation, node, (), (), (), (), (), (), reason, (), ()),
        Event::Machine { node, change, .. } => row!(row, Events:
            at, "machine", (), node, (), (), (), (), (), (), VariantName(change), (), ()),
        Event::Milestone { milestone, .. } => row!(row, Events:
            at, "milestone", (), (), (), (), (), (), (), (), VariantName(milestone), (), ()),
        Event::Gap(it) => row!(row, Events:
            at, "gap", (), (), (), (), it.count, (), (), (), it.source, it.from, ()),
    }
}

fn operation(it: &Operation, row: &mut Vec<u8>) -> Table {
    row!(row, Operations:
        it.id, VariantName(&it.purpose), VariantName(&it.kind), Key(&it.key), it.intended, it.invoked, it.returned, VariantName(&it.outcome),
        it.status, it.asked, it.coordinator, it.answered, it.versions, it.context_from, it.clock, it.context_bytes,
        it.value_bytes, it.attempts, it.count, it.manual.as_ref().map(|call| VariantName(&call.timed_by)), Values(it.values()))
}

fn message_record(it: &MessageRecord, row: &mut Vec<u8>) -> Table {
    row!(row, Fates:
        it.at, it.from, it.to, it.method, VariantName(&it.direction), it.k, it.size, VariantName(&it.verdict), it.intended, it.achieved,
        it.rules, it.faulty)
}

fn span(it: &FaultSpan, row: &mut Vec<u8>) -> Table {
    let (first, last) = it.series.unzip();
    row!(row, Faults: it.name, it.kind, it.from, it.until, it.about, first, last, it.targets.nodes, it.targets.has_failed)
}

fn upkeep(it: &MaintenanceEvent, row: &mut Vec<u8>) -> Table {
    row!(row, Upkeep: it.at, it.node, VariantName(&it.kind), it.peer, it.operation, Key(&it.key), it.count, it.bytes)
}

/// How much of a table is written at a time, in bytes.
const BUFFER: usize = 1 << 16;
