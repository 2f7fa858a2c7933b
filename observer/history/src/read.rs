//! Parses events from the rows of the tables.

use super::row::{Column, HistoryError, Row, RowReader};
use super::{COLUMNS, FILES, migrate, values};
use std::borrow::Cow;
use std::io::Read;
use std::time::Duration;
use tidemark_core::event::{
    Event, EventGap, FaultSpan, FaultTargets, Invocation, ManualCall, MessageRecord, Operation,
    StoreEvent,
};
use tidemark_core::maintenance::MaintenanceEvent;
use tidemark_core::message::Method;

type RowParser = fn(&mut Row<'_>) -> Result<Event, HistoryError>;

/// The parser of each table's rows, in the order of [`FILES`].
const PARSERS: [RowParser; FILES.len()] = [
    returned_event,
    general_event,
    message_record,
    fault_span,
    maintenance_event,
];

/// Parses a row of the table with this index in [`FILES`].
pub(super) fn event(table: usize, row: &mut Row<'_>) -> Result<Event, HistoryError> {
    row.whole()?;
    PARSERS[table](row)
}

/// A row's line number and its parsed content. An error concerns only this row, so the next one can still be read.
pub(crate) type ParsedRow<T> = Result<(u64, T), HistoryError>;

/// The index of `ops.csv` in [`FILES`].
const OPS_TABLE: usize = 0;
/// The index of `events.csv` in [`FILES`].
pub(super) const EVENTS_TABLE: usize = 1;

// The columns of each table.
pub(super) const OPS: &[&str] = COLUMNS[OPS_TABLE];
pub(super) const EVENTS: &[&str] = COLUMNS[EVENTS_TABLE];
pub(super) const FATES: &[&str] = COLUMNS[2];
const FAULTS: &[&str] = COLUMNS[3];
pub(super) const UPKEEP: &[&str] = COLUMNS[4];

/// Reads only the operations in `ops.csv`.
pub struct OperationReader<'a>(RowReader<'a>);

impl<'a> OperationReader<'a> {
    /// Starts reading an `ops.csv`. Fails if its header has other columns.
    pub fn new(input: impl Read + 'a) -> Result<Self, HistoryError> {
        RowReader::new(Box::new(input), FILES[OPS_TABLE], OPS).map(Self)
    }

    /// Reads the next operation; `None` at the end. An error in the inner `Result` concerns only one row. After an error in the outer
    /// `Result`, the table cannot be read any further.
    #[expect(clippy::should_implement_trait, reason = "reading can fail")]
    pub fn next(&mut self) -> Result<Option<ParsedRow<Operation>>, HistoryError> {
        let row = self.0.next()?;
        Ok(row.map(|mut row| {
            row.whole()?;
            Ok((row.line(), operation(&mut row)?))
        }))
    }

    /// Fails if the last row was incomplete. To be called after all rows have been read.
    pub fn whole(&self) -> Result<(), HistoryError> {
        self.0.whole()
    }
}

/// Reads only the invocations in `events.csv`.
pub struct InvocationReader<'a> {
    rows: RowReader<'a>,
    lacks_events: bool,
}

impl<'a> InvocationReader<'a> {
    /// Starts reading an `events.csv`. Fails if its header has other columns.
    pub fn new(input: impl Read + 'a) -> Result<Self, HistoryError> {
        Ok(Self {
            rows: RowReader::new(Box::new(input), FILES[EVENTS_TABLE], EVENTS)?,
            lacks_events: false,
        })
    }

    /// The next invocation and its line; `None` at the end or at an incomplete last row.
    #[expect(clippy::should_implement_trait, reason = "reading can fail")]
    pub fn next(&mut self) -> Result<Option<(u64, Invocation)>, HistoryError> {
        while let Some(mut row) = self.rows.next()? {
            row.whole()?;
            // These are most of the rows, and parsing them takes long.
            if SKIPPED_EVENTS.contains(&row.text(const { Column::of(EVENTS, "event") })?) {
                continue;
            }
            let line = row.line();
            match event(EVENTS_TABLE, &mut row)? {
                Event::Invoked(invocation) => return Ok(Some((line, *invocation))),
                Event::Gap(gap) => self.lacks_events |= gap.count > 0,
                _ => {}
            }
        }
        self.lacks_events |= self.rows.is_truncated();
        Ok(None)
    }

    /// Whether events of the run are missing. To be called after all rows have been read.
    pub fn lacks_events(&self) -> bool {
        self.lacks_events
    }
}

/// Parses a row of `ops.csv` as an event.
fn returned_event(row: &mut Row<'_>) -> Result<Event, HistoryError> {
    Ok(Event::Returned(Box::new(operation(row)?)))
}

/// Parses a row of `ops.csv`.
fn operation(row: &mut Row<'_>) -> Result<Operation, HistoryError> {
    Ok(Operation {
        id: row.value(const { Column::of(OPS, "operation") })?,
        purpose: row.word(const { Column::of(OPS, "purpose") })?,
        kind: row.word(const { Column::of(OPS, "kind") })?,
        key: row.key(const { Column::of(OPS, "key") })?,
        intended: row.time(const { Column::of(OPS, "intended_ns") })?,
        invoked: row.time(const { Column::of(OPS, "invoked_ns") })?,
        returned: row.time(const { Column::of(OPS, "returned_ns") })?,
        outcome: row.word(const { Column::of(OPS, "outcome") })?,
        status: status(row.text(const { Column::of(OPS, "status") })?),
        asked: row.value(const { Column::of(OPS, "asked") })?,
        coordinator: row.optional(const { Column::of(OPS, "coordinator") })?,
        answered: row.list(const { Column::of(OPS, "answered") })?,
        versions: row.list(const { Column::of(OPS, "versions") })?,
        context_from: row.optional(const { Column::of(OPS, "context_from") })?,
        clock: row.clock(const { Column::of(OPS, "clock") })?,
        clock_gaps: row.list(const { Column::of(OPS, "clock_gaps") })?,
        context_bytes: row.value(const { Column::of(OPS, "context_bytes") })?,
        value_bytes: row.value(const { Column::of(OPS, "value_bytes") })?,
        attempts: row.value(const { Column::of(OPS, "attempts") })?,
        count: row.optional(const { Column::of(OPS, "count") })?,
        manual: manual_call(row)?,
        part_of: row.optional(const { Column::of(OPS, "part_of") })?,
    })
}

/// Parses the details of a call that no client of the run made; `None` for an ordinary operation.
fn manual_call(row: &Row<'_>) -> Result<Option<Box<ManualCall>>, HistoryError> {
    let timed_by = const { Column::of(OPS, "timed_by") };
    if row.text(timed_by)?.is_empty() {
        return Ok(None);
    }
    Ok(Some(Box::new(ManualCall {
        timed_by: row.word(timed_by)?,
        values: values::parse(row.text(const { Column::of(OPS, "values") })?),
    })))
}

/// Parses a row of `fates.csv`.
fn message_record(row: &mut Row<'_>) -> Result<Event, HistoryError> {
    Ok(Event::Fate(Box::new(MessageRecord {
        at: row.time(const { Column::of(FATES, "at_ns") })?,
        from: row.value(const { Column::of(FATES, "from") })?,
        to: row.value(const { Column::of(FATES, "to") })?,
        method: method_name(row.text(const { Column::of(FATES, "method") })?),
        direction: row.word(const { Column::of(FATES, "direction") })?,
        k: row.value(const { Column::of(FATES, "k") })?,
        size: row.value(const { Column::of(FATES, "size_bytes") })?,
        verdict: row.word(const { Column::of(FATES, "verdict") })?,
        intended: row.time(const { Column::of(FATES, "intended_ns") })?,
        achieved: row
            .optional(const { Column::of(FATES, "achieved_ns") })?
            .map(Duration::from_nanos),
        rules: row
            .text(const { Column::of(FATES, "rules") })?
            .to_owned()
            .into(),
        faulty: row.value(const { Column::of(FATES, "faulty") })?,
    })))
}

/// Parses a row of `faults.csv`.
fn fault_span(row: &mut Row<'_>) -> Result<Event, HistoryError> {
    let kind = row.text(const { Column::of(FAULTS, "kind") })?;
    let about = row.text(const { Column::of(FAULTS, "about") })?;
    Ok(Event::Fault(Box::new(FaultSpan {
        targets: match row.optional(const { Column::of(FAULTS, "failed") })? {
            Some(has_failed) => FaultTargets {
                nodes: row.list(const { Column::of(FAULTS, "nodes") })?,
                has_failed,
            },
            None => migrate::fault_targets(kind, about),
        },
        name: row.text(const { Column::of(FAULTS, "name") })?.to_owned(),
        kind: kind.to_owned(),
        from: row.time(const { Column::of(FAULTS, "from_ns") })?,
        until: row.time(const { Column::of(FAULTS, "until_ns") })?,
        about: about.to_owned(),
        series: match row
            .optional(const { Column::of(FAULTS, "series_from_ns") })?
            .map(Duration::from_nanos)
        {
            Some(from) => Some((
                from,
                row.time(const { Column::of(FAULTS, "series_until_ns") })?,
            )),
            None => None,
        },
    })))
}

/// Parses a row of `upkeep.csv`.
fn maintenance_event(row: &mut Row<'_>) -> Result<Event, HistoryError> {
    Ok(Event::Upkeep(Box::new(MaintenanceEvent {
        at: row.time(const { Column::of(UPKEEP, "at_ns") })?,
        node: row.value(const { Column::of(UPKEEP, "node") })?,
        kind: row.word(const { Column::of(UPKEEP, "chore") })?,
        peer: row.optional(const { Column::of(UPKEEP, "peer") })?,
        operation: row.value(const { Column::of(UPKEEP, "operation") })?,
        key: row.key(const { Column::of(UPKEEP, "key") })?,
        count: row.value(const { Column::of(UPKEEP, "count") })?,
        bytes: row.value(const { Column::of(UPKEEP, "bytes") })?,
    })))
}

/// Parses a row of `events.csv`, whose `event` column decides what the other columns mean.
fn general_event(row: &mut Row<'_>) -> Result<Event, HistoryError> {
    let at = row.time(const { Column::of(EVENTS, "at_ns") })?;
    Ok(match row.text(const { Column::of(EVENTS, "event") })? {
        "invoked" => Event::Invoked(Box::new(Invocation {
            id: row.value(const { Column::of(EVENTS, "operation") })?,
            purpose: row.word(const { Column::of(EVENTS, "word") })?,
            kind: row.word(const { Column::of(EVENTS, "method") })?,
            key: row.key(const { Column::of(EVENTS, "key") })?,
            intended: row.time(const { Column::of(EVENTS, "intended_ns") })?,
            invoked: at,
            context_from: row.optional(const { Column::of(EVENTS, "context_from") })?,
            part_of: row.optional(const { Column::of(EVENTS, "versions") })?,
        })),
        "placed" => Event::Placed {
            key: row.key(const { Column::of(EVENTS, "key") })?,
            nodes: row.list(const { Column::of(EVENTS, "node") })?,
        },
        "stored" => Event::Stored(Box::new(StoreEvent {
            at,
            node: row.value(const { Column::of(EVENTS, "node") })?,
            operation: row.value(const { Column::of(EVENTS, "operation") })?,
            method: row.value(const { Column::of(EVENTS, "method") })?,
            key: row.key(const { Column::of(EVENTS, "key") })?,
            digest: row.hex(const { Column::of(EVENTS, "digest") })?,
            versions: row.list(const { Column::of(EVENTS, "versions") })?,
        })),
        "sent" => Event::Sent {
            at,
            operation: row.value(const { Column::of(EVENTS, "operation") })?,
            from: row.value(const { Column::of(EVENTS, "node") })?,
            to: row.value(const { Column::of(EVENTS, "to") })?,
            method: row.value(const { Column::of(EVENTS, "method") })?,
            k: row.value(const { Column::of(EVENTS, "k") })?,
        },
        "received" => Event::Received {
            at,
            operation: row.value(const { Column::of(EVENTS, "operation") })?,
            from: row.value(const { Column::of(EVENTS, "node") })?,
            to: row.value(const { Column::of(EVENTS, "to") })?,
            method: row.value(const { Column::of(EVENTS, "method") })?,
            k: row
                .optional(const { Column::of(EVENTS, "k") })?
                .unwrap_or(0),
        },
        "refused" => Event::Refused {
            at,
            node: row.value(const { Column::of(EVENTS, "node") })?,
            operation: row.value(const { Column::of(EVENTS, "operation") })?,
            reason: row
                .text(const { Column::of(EVENTS, "word") })?
                .to_owned()
                .into(),
        },
        "machine" => Event::Machine {
            at,
            node: row.value(const { Column::of(EVENTS, "node") })?,
            change: row.word(const { Column::of(EVENTS, "word") })?,
        },
        "milestone" => Event::Milestone {
            at,
            milestone: row.word(const { Column::of(EVENTS, "word") })?,
        },
        "gap" => Event::Gap(Box::new(EventGap {
            source: row.text(const { Column::of(EVENTS, "word") })?.to_owned(),
            from: row.time(const { Column::of(EVENTS, "intended_ns") })?,
            until: at,
            count: row.value(const { Column::of(EVENTS, "k") })?,
        })),
        other => {
            return Err(row.error(format_args!(
                "there is no event {other:?}; choose one of: invoked, placed, stored, sent, \
                 received, refused, machine, milestone, gap"
            )));
        }
    })
}

/// The events in `events.csv` that are neither invocations nor gaps.
const SKIPPED_EVENTS: [&str; 7] = [
    "placed",
    "stored",
    "sent",
    "received",
    "refused",
    "machine",
    "milestone",
];

/// Converts the name of a method. Tidemark's own methods are borrowed, which avoids an allocation for every message.
fn method_name(text: &str) -> Cow<'static, str> {
    match text.parse::<Method>() {
        Ok(method) => Cow::Borrowed(method.name()),
        Err(_) => Cow::Owned(text.to_owned()),
    }
}

/// Converts a gRPC status. Common ones are borrowed, which avoids an allocation for every operation.
fn status(text: &str) -> Cow<'static, str> {
    let known = COMMON_STATUSES.iter().find(|status| **status == text);
    known.map_or_else(
        || Cow::Owned(text.to_owned()),
        |status| Cow::Borrowed(*status),
    )
}

const COMMON_STATUSES: [&str; 5] = [
    "OK",
    "DEADLINE_EXCEEDED",
    "UNAVAILABLE",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
];
