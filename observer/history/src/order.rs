//! Reads the events of a run's files in order of time.

use super::migrate::MessageNumbers;
use super::placements::PlacedKeys;
use super::row::{HistoryError, RowReader};
use super::{COLUMNS, FILES, read};
use std::collections::BTreeMap;
use std::io::Read;
use std::time::Duration;
use std::vec;
use tidemark_core::event::{Event, EventGap};

/// The events of a run's files, in order of time. A row that cannot be read becomes a gap in its file.
///
/// Sources report in batches, so the lines of a file are only nearly sorted. An event waits until every file has been read ten
/// seconds past it. If it comes even later than that, it is returned at once and counted. `faults.csv` is short and is read
/// first, because a fault may be written only when it ends, however long it lasted.
#[derive(Default)]
pub struct EventReader<'a> {
    tables: Vec<TableCursor<'a>>,
    /// The events that have been read but may still be preceded by others, by their second and their [`rank`]. Each list is nearly sorted,
    /// which makes it cheap to sort them together.
    waiting: BTreeMap<(u64, u8), Vec<BufferedEvent>>,
    placed_keys: PlacedKeys,
    message_numbers: MessageNumbers,
    /// Events that place a key on new replicas. They have no time of their own, and wait to take that of the next row of their table.
    undated: Vec<BufferedEvent>,
    /// The sorted events that can be returned.
    ready: vec::IntoIter<BufferedEvent>,
    /// More events become ready to be returned once every file has been read up to this time.
    read_until: Duration,
    /// The latest time of any event returned so far.
    latest_returned: Duration,
    late: u64,
    truncated: u64,
    unreadable: u64,
    first_unreadable: Option<HistoryError>,
}

impl<'a> EventReader<'a> {
    /// Reads files that [`TableWriter`](super::TableWriter) wrote, given in the order of [`FILES`].
    pub fn new(files: [impl Read + 'a; FILES.len()]) -> Result<Self, HistoryError> {
        let tables = files.into_iter().enumerate().map(|(index, file)| {
            Ok(TableCursor {
                index,
                rows: RowReader::new(Box::new(file), FILES[index], COLUMNS[index])?,
                reached: Duration::ZERO,
            })
        });
        Ok(Self {
            tables: tables.collect::<Result<_, _>>()?,
            read_until: WINDOW + STEP,
            ..Self::default()
        })
    }

    /// The number of incomplete last lines, in files that have been read to the end.
    pub fn truncated(&self) -> u64 {
        self.truncated
    }

    /// The number of rows so far that could not be read, and the first error.
    pub fn unreadable(&self) -> (u64, Option<&HistoryError>) {
        (self.unreadable, self.first_unreadable.as_ref())
    }

    /// The number of events so far that came too late to be sorted.
    pub fn late(&self) -> u64 {
        self.late
    }

    /// Reads one row of the table that is furthest behind, or closes that table at its end.
    fn read(&mut self, furthest_behind: usize) -> Result<(), HistoryError> {
        let table = &mut self.tables[furthest_behind];
        let Some(mut row) = table.rows.next()? else {
            self.truncated += u64::from(table.rows.is_truncated());
            let ended = self.tables.remove(furthest_behind);
            if ended.index == EVENTS {
                self.date_placements(ended.reached);
            }
            return Ok(());
        };
        let line = row.line();
        let event = read::event(table.index, &mut row);
        let event = event.unwrap_or_else(|error| {
            self.unreadable += 1;
            self.first_unreadable.get_or_insert(error);
            Event::Gap(Box::new(EventGap {
                source: FILES[table.index].to_owned(),
                from: table.reached,
                until: table.reached,
                count: 1,
            }))
        });
        let at = event.at();
        if table.index != FAULTS {
            table.reached = table.reached.max(at);
        }
        let has_begun = table.reached > Duration::ZERO;
        let dates_placements = table.index == EVENTS && !matches!(event, Event::Placed { .. });
        let buffered = BufferedEvent {
            order: SortKey {
                at,
                rank: rank(&event),
                line,
            },
            event,
        };
        if self.placed_keys.is_repeated(&buffered.event) && has_begun {
            self.undated.push(buffered);
            return Ok(());
        }
        if dates_placements {
            self.date_placements(at);
        }
        self.hold_back(buffered);
        Ok(())
    }

    fn hold_back(&mut self, buffered: BufferedEvent) {
        let SortKey { at, rank, .. } = buffered.order;
        let list = self.waiting.entry((at.as_secs(), rank)).or_default();
        list.push(buffered);
    }

    /// Gives the time `at` to the waiting events that place a key on new replicas. They have no time of their own, and need one to be
    /// sorted among the other events.
    fn date_placements(&mut self, at: Duration) {
        for mut placement in std::mem::take(&mut self.undated) {
            placement.order.at = at;
            self.hold_back(placement);
        }
    }

    /// Moves the events that are more than [`WINDOW`] older than `reached` to `ready`. `None` means that all files have ended, and moves
    /// all.
    fn make_ready(&mut self, reached: Option<Duration>) {
        let cutoff = reached.map_or(Duration::MAX, |reached| reached.saturating_sub(WINDOW));
        let mut ready = Vec::new();
        self.waiting.retain(|(second, _), list| {
            if *second <= cutoff.as_secs() {
                ready.extend(list.extract_if(.., |waiting| waiting.order.at < cutoff));
            }
            !list.is_empty()
        });
        ready.sort_by_key(|waiting| waiting.order);
        self.ready = ready.into_iter();
    }
}

impl Iterator for EventReader<'_> {
    type Item = Result<Event, HistoryError>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.ready.as_slice().is_empty() {
            let tables = self.tables.iter().enumerate();
            match tables.min_by_key(|(_, table)| table.reached) {
                Some((index, behind)) if behind.reached < self.read_until => {
                    if let Err(error) = self.read(index) {
                        return Some(Err(error));
                    }
                }
                Some((_, behind)) => {
                    let reached = behind.reached;
                    self.read_until = reached.saturating_add(STEP);
                    self.make_ready(Some(reached));
                }
                None if self.waiting.is_empty() => return None,
                None => self.make_ready(None),
            }
        }
        let BufferedEvent { order, mut event } = self.ready.next()?;
        self.message_numbers.complete(&mut event);

        // A placement has no time of its own, so it is never counted as late.
        let is_timeless = matches!(event, Event::Placed { .. });
        self.late += u64::from(order.at < self.latest_returned && !is_timeless);
        self.latest_returned = self.latest_returned.max(order.at);
        Some(Ok(event))
    }
}

/// One of the files, and how far it has been read.
struct TableCursor<'a> {
    /// The file's index in [`FILES`].
    index: usize,
    rows: RowReader<'a>,
    /// The latest time read from the file. It stays 0 for `faults.csv`, so that this file is read first.
    reached: Duration,
}

/// An event that waits to be returned in order.
struct BufferedEvent {
    order: SortKey,
    event: Event,
}

/// Events sort by these fields, in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    at: Duration,
    rank: u8,
    line: u64,
}

/// The tie-breaker for events that have the same time; a lower rank comes first. The order is: faults, the returns of operations,
/// the events that have no rank of their own (such as invocations and what nodes observed), the fates of messages, and maintenance.
/// Returns come early because other operations may begin after them.
#[inline]
pub fn rank(event: &Event) -> u8 {
    match event {
        Event::Fault(_) => 0,
        Event::Returned(_) => 1,
        Event::Invoked(_)
        | Event::Placed { .. }
        | Event::Stored(_)
        | Event::Sent { .. }
        | Event::Received { .. }
        | Event::Refused { .. }
        | Event::Machine { .. }
        | Event::Milestone { .. }
        | Event::Gap(_) => EVENTS_RANK,
        Event::Fate(_) => 3,
        Event::Upkeep(_) => 4,
    }
}

/// How many [`rank`]s there are.
pub const RANKS: usize = 5;
/// The [`rank`] of the events in `events.csv`.
pub const EVENTS_RANK: u8 = 2;
/// The index of `events.csv` in [`FILES`].
const EVENTS: usize = 1;
/// The index of `faults.csv` in [`FILES`].
const FAULTS: usize = 3;
/// An event is held back until every file has been read this far beyond its time, in case an earlier event is still to come.
const WINDOW: Duration = Duration::from_secs(10);
/// How much further in time every file is read before the next events are released.
const STEP: Duration = Duration::from_secs(1);
