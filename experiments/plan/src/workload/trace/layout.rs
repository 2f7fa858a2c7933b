//! The file formats of traces: which column holds what, and how a row is parsed.

use super::options::TraceOptions;
use crate::samples::{Sheet, Unit, fields, number, split, subject};
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;
use tidemark_core::event::OperationKind;
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_history::Key;

/// One recorded operation.
#[derive(Clone, Debug)]
pub struct TraceRow {
    /// When the operation began, on the trace's own clock.
    pub(super) time_ns: i64,
    pub kind: OperationKind,
    pub key: Bytes,
    /// The size of the value, if the trace gives it.
    pub value_bytes: Option<u64>,
    /// The name of the client, if the trace gives it.
    pub(super) client: Option<String>,
    /// Set if a person issued the operation by hand in a recorded run.
    pub by_hand: Option<ManualRequest>,
    /// True if the recorded operation did more than `kind` says, such as a compare-and-set that is replayed as a put.
    pub(super) is_simplified: bool,
    /// True if the operation wrote an initial key of a recorded run.
    pub(super) is_preload: bool,
}

/// The details of a request that a person issued by hand. For a plan's clients, the plan decides these.
#[derive(Clone, Copy, Debug)]
pub struct ManualRequest {
    pub id: OperationId,
    /// The node that was asked.
    pub node: NodeId,
    /// The operation whose context the request carried.
    pub context_from: Option<OperationId>,
    /// True if the reply had siblings, so that its context covers them.
    pub saw_siblings: bool,
    /// When the request began and ended, on the trace's own clock.
    pub span_ns: [i64; 2],
}

/// How to parse the rows of one trace file.
pub(super) struct TraceLayout {
    pub(super) format: TraceFormat,
    /// The number of lines above the first row.
    pub(super) head: u64,
    separator: u8,
    /// The number of columns.
    width: usize,
    pub(super) columns: TraceColumns,
    /// The nanoseconds in one unit of the time column.
    unit_ns: f64,
    /// The plan's own words for operations, in lower case, each with `get`, `put` or `delete`.
    words: BTreeMap<String, String>,
}

/// The index of each column that every format of trace can have.
#[derive(Clone, Copy)]
pub(super) struct TraceColumns {
    time: usize,
    operation: usize,
    key: usize,
    pub(super) size: Option<usize>,
    client: Option<usize>,
}

/// The indices of the further columns in a run's `ops.csv`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct HistoryColumns {
    id: usize,
    purpose: usize,
    asked_node: usize,
    context_from: usize,
    versions: usize,
    returned_ns: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TraceFormat {
    /// Any table with named columns.
    Table,
    /// One of Twitter's cache traces, which have fixed columns without names.
    ///
    /// Reference: Yang, Yue and Rashmi, A large scale analysis of hundreds of in-memory cache clusters at Twitter, OSDI 2020.
    Twitter,
    /// The `ops.csv` of a Tidemark run.
    History(HistoryColumns),
}

impl TraceLayout {
    /// Detects the layout from `head`, the beginning of a file.
    pub(super) fn of(head: &str, options: &TraceOptions) -> Result<Self, String> {
        let head = head.replace("\r\n", "\n");
        let words = options
            .operations
            .iter()
            .map(|(word, kind)| (word.to_lowercase(), kind.clone()))
            .collect();
        let twitter = Self {
            format: TraceFormat::Twitter,
            head: 0,
            separator: b',',
            width: 7,
            columns: TraceColumns {
                time: 0,
                operation: 5,
                key: 1,
                size: Some(3),
                client: Some(4),
            },
            unit_ns: 1e9,
            words,
        };
        let first = head
            .lines()
            .map(str::trim)
            .find(|line| !line.is_empty() && !line.starts_with('#'))
            .ok_or("it has no rows")?;
        let is_twitter = |cells: Vec<Cow<'_, str>>| {
            TWITTER_NUMERIC_COLUMNS
                .iter()
                .all(|column| cells[*column].parse::<u64>().is_ok())
        };
        if twitter.cells(first).is_ok_and(is_twitter) {
            if !options.columns.is_empty() {
                return Err("it is one of Twitter's traces, whose columns have no names; leave out workload.columns".to_owned());
            }
            return Ok(twitter);
        }

        let sheet = Sheet::of(&head)
            .map_err(|error| format!("line {error}"))?
            .ok_or("it has no rows")?;
        let table = Self {
            format: TraceFormat::Table,
            head: sheet.header_lines,
            separator: sheet.separator,
            width: sheet.names.len(),
            ..twitter
        };
        if let Some((columns, history)) = history_columns(&sheet) {
            return Ok(Self {
                format: TraceFormat::History(history),
                columns,
                unit_ns: 1.0,
                ..table
            });
        }
        let columns = table_columns(&sheet, options)?;
        // Times are in seconds, unless the column's name has a unit.
        let unit_ns = Unit::of(&sheet.names[columns.time])?.map_or(1e9, |unit| unit.ns);
        Ok(Self {
            columns,
            unit_ns,
            ..table
        })
    }

    /// Parses one line. Returns `None` for an operation that the replaying clients add by themselves, such as the read before a write.
    pub(super) fn row(&self, line: &str) -> Result<Option<TraceRow>, String> {
        let cells = self.cells(line)?;
        let optional_cell =
            |column: Option<usize>| Some(&*cells[column?]).filter(|cell| !cell.is_empty());
        let time = &*cells[self.columns.time];
        let key = &*cells[self.columns.key];
        let (kind, is_simplified) = self.operation(&cells[self.columns.operation])?;
        let Some(time_ns) = self.time(time) else {
            return Err(format!(
                "the time “{time:.40}” cannot be read; write seconds with a decimal point, or a date in UTC, or name the column like time_ms"
            ));
        };
        let mut row = TraceRow {
            time_ns,
            kind,
            key: Bytes::copy_from_slice(key.as_bytes()),
            value_bytes: optional_cell(self.columns.size)
                .map(|size| self.size(size))
                .transpose()?,
            client: optional_cell(self.columns.client).map(str::to_owned),
            by_hand: None,
            is_simplified,
            is_preload: false,
        };
        if let TraceFormat::History(columns) = self.format {
            match &*cells[columns.purpose] {
                "load" => {}
                "preload" => row.is_preload = true,
                "read-first" | "reconcile" => return Ok(None),
                _ => return Err(unreadable("purpose")),
            }
            columns.complete_row(&mut row, &cells, key)?;
        }
        if row.key.is_empty() {
            Err("the key is empty".to_owned())
        } else {
            Ok(Some(row))
        }
    }

    /// The kind of operation that a word means, and whether that kind simplifies it (see [`TraceRow::is_simplified`]).
    fn operation(&self, word: &str) -> Result<(OperationKind, bool), String> {
        let lower = word.to_lowercase();
        let translated = self.words.get(&lower).unwrap_or(&lower);
        for (kind, is_simplified, words) in WORDS {
            if words.split(' ').any(|known| known == translated) {
                return Ok((kind, is_simplified));
            }
        }
        Err(format!(
            "the operation “{word:.40}” is unknown; name it as get, put or delete in workload.operations"
        ))
    }

    /// Parses a size in bytes, which may have separators of thousands, or a trailing `.0`.
    fn size(&self, size: &str) -> Result<u64, String> {
        // A size is whole, so a mark before three digits separates thousands, unless it must be a decimal mark.
        let groups = Vec::from_iter(size.split([',', '.', ' ', '\u{a0}', '\u{202f}']));
        let is_fraction = size.starts_with('0')
            || size.ends_with(".000")
            || self.separator == b',' && size.contains('.');
        let is_grouped = groups[1..].iter().all(|group| group.len() == 3) && !is_fraction;
        let digits = if is_grouped {
            groups.concat()
        } else {
            size.trim_end_matches(".0").to_owned()
        };
        digits
            .parse::<u32>()
            .map(u64::from)
            .map_err(|_| format!("the size “{size:.40}” is no number of bytes"))
    }

    /// Splits a line into its cells. Fails unless there is one for each column.
    fn cells<'a>(&self, line: &'a str) -> Result<Vec<Cow<'a, str>>, String> {
        let mut cells = Vec::with_capacity(self.width);
        if self.format == TraceFormat::Twitter {
            // Nothing is quoted, and the key in the second column may have commas, so the later columns are split off from the right.
            let (time, rest) = line.split_once(',').unwrap_or((line, ""));
            cells.extend(
                rest.rsplitn(6, ',')
                    .chain([time])
                    .map(|cell| cell.trim().into()),
            );
            cells.reverse();
        } else if line.matches('"').count() % 2 == 1 {
            return Err("a quote is not closed".to_owned());
        } else if line.contains('"') || self.separator == b' ' {
            cells.extend(fields(line, self.separator).into_iter().map(Cow::Owned));
        } else {
            cells.extend(
                line.split(char::from(self.separator))
                    .map(|cell| cell.trim().into()),
            );
        }
        if cells.len() != self.width {
            return Err(format!(
                "there are {} fields, but {} columns",
                cells.len(),
                self.width
            ));
        }
        Ok(cells)
    }

    /// Parses a time into nanoseconds: a number with or without a unit, or a date in UTC. `None` if it is invalid, ambiguous or out of
    /// range.
    fn time(&self, text: &str) -> Option<i64> {
        let (digits, word) = split(text);
        // In a file with commas, "1,500" may be thousands or a fraction.
        if self.separator == b','
            && !digits.contains('.')
            && digits
                .rsplit_once(',')
                .is_some_and(|(_, last_group)| last_group.len() == 3)
        {
            return None;
        }
        let unit = if word.is_empty() {
            Some(self.unit_ns)
        } else {
            Unit::named(word).map(|unit| unit.ns)
        };
        let decimal_mark = if digits.contains(',') && !digits.contains('.') {
            ','
        } else {
            '.'
        };
        let ns = match unit.zip(number(digits.trim(), decimal_mark)) {
            // A float has too few digits for nanoseconds since 1970.
            Some((unit, _)) if let Ok(whole) = digits.parse::<i64>() => {
                whole.saturating_mul(unit as i64)
            }
            Some((unit, value)) => (value * unit).round() as i64,
            None => humantime::parse_rfc3339_weak(text)
                .ok()?
                .duration_since(UNIX_EPOCH)
                .ok()?
                .as_nanos()
                .try_into()
                .ok()?,
        };
        // This bound lets the difference of any two times fit into an `i64`.
        (ns.unsigned_abs() < 1 << 62).then_some(ns)
    }
}

impl HistoryColumns {
    /// Fills in the parts of `row` that only a run's `ops.csv` has. `key` is the text of the row's key.
    fn complete_row(
        &self,
        row: &mut TraceRow,
        cells: &[Cow<'_, str>],
        key: &str,
    ) -> Result<(), String> {
        let id: OperationId = cells[self.id]
            .parse()
            .map_err(|_| unreadable("operation"))?;
        let context_from = cells[self.context_from].parse().ok();
        let node = cells[self.asked_node]
            .parse()
            .map_err(|_| unreadable("asked node"))?;
        row.key = Key::parse(key).ok_or_else(|| unreadable("key"))?;
        row.client = Some(id.issuer().number().to_string());
        row.is_simplified = context_from == Some(id);
        if id.issuer().role() != Role::Client {
            row.by_hand = Some(ManualRequest {
                id,
                node,
                context_from,
                saw_siblings: !cells[self.versions].is_empty(),
                span_ns: [row.time_ns, cells[self.returned_ns].parse().unwrap_or(0)],
            });
        }
        // A write that was never sent has no size.
        if row.value_bytes == Some(0) {
            row.value_bytes = None;
        }
        Ok(())
    }
}

/// The error for a cell of `ops.csv` that cannot be parsed.
fn unreadable(name: &str) -> String {
    format!("its {name} cannot be read")
}

/// Finds the columns of a run's `ops.csv`; `None` if the table lacks any of them.
fn history_columns(sheet: &Sheet<'_>) -> Option<(TraceColumns, HistoryColumns)> {
    let columns = TraceColumns {
        time: sheet.place("intended_ns")?,
        operation: sheet.place("kind")?,
        key: sheet.place("key")?,
        size: sheet.place("value_bytes"),
        client: None,
    };
    let history = HistoryColumns {
        id: sheet.place("operation")?,
        purpose: sheet.place("purpose")?,
        asked_node: sheet.place("asked")?,
        context_from: sheet.place("context_from")?,
        versions: sheet.place("versions")?,
        returned_ns: sheet.place("returned_ns")?,
    };
    Some((columns, history))
}

/// Finds the columns of a plain table, by the names in `workload.columns` or else by their usual names.
fn table_columns(sheet: &Sheet<'_>, options: &TraceOptions) -> Result<TraceColumns, String> {
    let missing = |role: &str| {
        let name = options.columns.get(role).map_or(role, String::as_str);
        let names = sheet.names.join(", ");
        format!(
            "no column is called {name:?}, only {names:.200}; name it in the first row, or set workload.columns.{role}"
        )
    };
    let find_usual = |usual: &str| {
        sheet
            .names
            .iter()
            .position(|name| subject(name).concat() == usual)
    };
    // A column that the plan names must exist, even if it is optional.
    let optional = |(role, usual_names): (&str, &str)| match options.columns.get(role) {
        Some(name) => sheet.place(name).map(Some).ok_or_else(|| missing(role)),
        None => Ok(usual_names.split(' ').find_map(find_usual)),
    };
    let required =
        |(role, usual_names)| optional((role, usual_names))?.ok_or_else(|| missing(role));
    let [time, operation, key, size, client] = COLUMNS;
    Ok(TraceColumns {
        time: required(time)?,
        operation: required(operation)?,
        key: required(key)?,
        size: optional(size)?,
        client: optional(client)?,
    })
}

/// The columns of a Twitter trace that are always whole numbers: the time, the key's size, the value's size and the TTL.
const TWITTER_NUMERIC_COLUMNS: [usize; 4] = [0, 2, 3, 6];

/// Each role that a column can have, with the usual names of such a column, separated by spaces.
pub(super) const COLUMNS: [(&str, &str); 5] = [
    ("time", "time timestamp ts at"),
    ("operation", "operation op command cmd kind method type"),
    ("key", "key anonymizedkey object objectid objid"),
    ("size", "valuesize valuebytes size sizebytes bytes"),
    ("client", "client clientid"),
];

/// The words that traces use for operations. Each entry has the kind of operation to replay, true if the recorded operation did
/// more than that kind does, and the words, separated by spaces.
const WORDS: [(OperationKind, bool, &str); 4] = [
    (OperationKind::Get, false, "get gets read r"),
    (OperationKind::Put, false, "put set write w update insert"),
    (OperationKind::Delete, false, "delete del remove"),
    (
        OperationKind::Put,
        true,
        "add replace cas append prepend incr decr",
    ),
];
