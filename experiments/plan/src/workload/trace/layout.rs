//! The formats of traces: which column says what, and what a row means.

use super::options::TraceOptions;
use crate::samples::{Sheet, Unit, fields, number, split, subject};
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;
use tidemark_core::event::OperationKind;
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_history::Key;

#[derive(Clone, Debug)]
pub struct TraceRow {
    pub(super) time_ns: i64,
    pub kind: OperationKind,
    pub key: Bytes,
    pub value_bytes: Option<u64>,
    pub(super) client: Option<String>,
    pub by_hand: Option<ManualRequest>,
    pub(super) is_simplified: bool,
    /// Whether it wrote an initial key of a run.
    pub(super) is_preload: bool,
}

/// What a person chose for a request, where a plan decides for its clients.
#[derive(Clone, Copy, Debug)]
pub struct ManualRequest {
    pub id: OperationId,
    pub node: NodeId,
    pub context_from: Option<OperationId>,
    /// Whether it was told of siblings, which its context then covers.
    pub saw_siblings: bool,
    /// When it began and ended in the trace.
    pub span_ns: [i64; 2],
}

pub(super) struct TraceLayout {
    pub(super) format: TraceFormat,
    /// The number of lines above the first row.
    pub(super) head: u64,
    separator: u8,
    width: usize,
    /// The columns of time, operation and key, and those of size and client.
    required: [usize; 3],
    pub(super) optional: [Option<usize>; 2],
    unit_ns: f64,
    words: BTreeMap<String, String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TraceFormat {
    Table,
    /// Reference: Yang, Yue and Rashmi, A large scale analysis of hundreds of in-memory cache clusters at Twitter, OSDI 2020.
    Twitter,
    /// A run's `ops.csv`, with its columns `operation`, `purpose`, `asked`, `context_from`, `versions` and `returned_ns`.
    History([usize; 6]),
}

impl TraceLayout {
    /// Finds the layout from the beginning of a file.
    pub(super) fn of(head: &str, options: &TraceOptions) -> Result<Self, String> {
        let head = head.replace("\r\n", "\n");
        let words = options
            .operations
            .iter()
            .map(|it| (it.0.to_lowercase(), it.1.clone()))
            .collect();
        let twitter = Self {
            format: TraceFormat::Twitter,
            head: 0,
            separator: b',',
            width: 7,
            required: [0, 5, 1],
            optional: [Some(3), Some(4)],
            unit_ns: 1e9,
            words,
        };
        let first = head
            .lines()
            .map(str::trim)
            .find(|it| !it.is_empty() && !it.starts_with('#'))
            .ok_or("it has no rows")?;
        let is_twitter = |cells: Vec<Cow<'_, str>>| {
            [0, 2, 3, 6]
                .iter()
                .all(|it| cells[*it].parse::<u64>().is_ok())
        };
        if twitter.cells(first).is_ok_and(is_twitter) {
            return match options.columns.is_empty() {
                true => Ok(twitter),
                false => Err("it is one of Twitter's traces, whose columns have no names; leave out workload.columns".to_owned()),
            };
        }
        let sheet = Sheet::of(&head)
            .map_err(|error| format!("line {error}"))?
            .ok_or("it has no rows")?;
        let table = Self {
            format: TraceFormat::Table,
            head: sheet.rows.1,
            separator: sheet.separator,
            width: sheet.names.len(),
            ..twitter
        };
        let of_history = [
            "intended_ns",
            "kind",
            "key",
            "operation",
            "purpose",
            "asked",
            "context_from",
            "versions",
            "returned_ns",
        ]
        .map(|it| sheet.place(it));
        if let Some(&[time, kind, key, id, purpose, asked, context, versions, end]) = of_history
            .into_iter()
            .collect::<Option<Vec<_>>>()
            .as_deref()
        {
            let format = TraceFormat::History([id, purpose, asked, context, versions, end]);
            return Ok(Self {
                format,
                required: [time, kind, key],
                optional: [sheet.place("value_bytes"), None],
                unit_ns: 1.0,
                ..table
            });
        }
        let mut places = Vec::new();
        for (role, usual) in COLUMNS {
            let given = options.columns.get(role);
            let find = |name| {
                sheet
                    .names
                    .iter()
                    .position(|it| subject(it).concat() == name)
            };
            let place = given.map_or_else(|| usual.split(' ').find_map(find), |it| sheet.place(it));
            if place.is_none() && (given.is_some() || places.len() < 3) {
                let (name, all) = (given.map_or(role, String::as_str), sheet.names.join(", "));
                return Err(format!(
                    "no column is called {name:?}, only {all:.200}; name it in the first row, or set workload.columns.{role}"
                ));
            }
            places.push(place);
        }
        let required = [0, 1, 2].map(|it| places[it].unwrap_or(0));
        let unit_ns = Unit::of(&sheet.names[required[0]])?.map_or(1e9, |it| it.ns);
        Ok(Self {
            required,
            optional: [places[3], places[4]],
            unit_ns,
            ..table
        })
    }

    /// `None` for an operation that clients add by themselves, such as the read before a write.
    pub(super) fn row(&self, line: &str) -> Result<Option<TraceRow>, String> {
        let cells = self.cells(line)?;
        let [time, word, key] = self.required.map(|it| &*cells[it]);
        let [size, client] = self
            .optional
            .map(|it| Some(&*cells[it?]).filter(|it| !it.is_empty()));
        let lower = word.to_lowercase();
        let meant = self.words.get(&lower).unwrap_or(&lower);
        let Some((kind, is_simplified, _)) = WORDS
            .into_iter()
            .find(|it| it.2.split(' ').any(|known| known == meant))
        else {
            return Err(format!(
                "the operation “{word:.40}” is unknown; name it as get, put or delete in workload.operations"
            ));
        };
        let bytes = |size: &str| {
            // A size is whole, so a mark before three digits separates thousands, unless it must be a decimal mark.
            let groups = Vec::from_iter(size.split([',', '.', ' ', '\u{a0}', '\u{202f}']));
            let is_fraction = size.starts_with('0')
                || size.ends_with(".000")
                || self.separator == b',' && size.contains('.');
            let is_grouped = groups[1..].iter().all(|it| it.len() == 3) && !is_fraction;
            let digits = if is_grouped {
                groups.concat()
            } else {
                size.trim_end_matches(".0").to_owned()
            };
            digits
                .parse::<u32>()
                .map(u64::from)
                .map_err(|_| format!("the size “{size:.40}” is no number of bytes"))
        };
        let mut row = TraceRow {
            time_ns: self.time(time).ok_or_else(|| format!("the time “{time:.40}” cannot be read; write seconds with a decimal point, or a date in UTC, or name the column like time_ms"))?,
            kind,
            key: Bytes::copy_from_slice(key.as_bytes()),
            value_bytes: size.map(bytes).transpose()?,
            client: client.map(str::to_owned),
            by_hand: None,
            is_simplified,
            is_preload: false,
        };
        if let TraceFormat::History(columns) = self.format {
            let [id, purpose, asked, context, versions, end] = columns.map(|it| &*cells[it]);
            let unreadable = |name| format!("its {name} cannot be read");
            match purpose {
                "load" | "preload" => row.is_preload = purpose == "preload",
                "read-first" | "reconcile" => return Ok(None),
                _ => return Err(unreadable("purpose")),
            }
            let (id, context_from): (OperationId, _) = (
                id.parse().map_err(|_| unreadable("operation"))?,
                context.parse().ok(),
            );
            let node = asked.parse().map_err(|_| unreadable("asked node"))?;
            row.key = Key::parse(key).ok_or_else(|| unreadable("key"))?;
            (row.client, row.is_simplified) = (
                Some(id.issuer().number().to_string()),
                context_from == Some(id),
            );
            row.by_hand = (id.issuer().role() != Role::Client).then_some(ManualRequest {
                id,
                node,
                context_from,
                saw_siblings: !versions.is_empty(),
                span_ns: [row.time_ns, end.parse().unwrap_or(0)],
            });
            // A write that was never sent has no size.
            row.value_bytes.take_if(|it| *it == 0);
        }
        if row.key.is_empty() {
            Err("the key is empty".to_owned())
        } else {
            Ok(Some(row))
        }
    }

    fn cells<'a>(&self, line: &'a str) -> Result<Vec<Cow<'a, str>>, String> {
        let mut cells = Vec::with_capacity(self.width);
        if self.format == TraceFormat::Twitter {
            // Nothing is quoted, and a key may have commas.
            let (time, rest) = line.split_once(',').unwrap_or((line, ""));
            cells.extend(
                rest.rsplitn(6, ',')
                    .chain([time])
                    .map(|it| it.trim().into()),
            );
            cells.reverse();
        } else if line.matches('"').count() % 2 == 1 {
            return Err("a quote is not closed".to_owned());
        } else if line.contains('"') || self.separator == b' ' {
            cells.extend(fields(line, self.separator).into_iter().map(Cow::Owned));
        } else {
            cells.extend(
                line.split(char::from(self.separator))
                    .map(|it| it.trim().into()),
            );
        }
        match cells.len() {
            has if has == self.width => Ok(cells),
            has => Err(format!(
                "there are {has} fields, but {} columns",
                self.width
            )),
        }
    }

    fn time(&self, text: &str) -> Option<i64> {
        let (digits, word) = split(text);
        // In a file with commas, "1,500" may be thousands or a fraction.
        if self.separator == b','
            && !digits.contains('.')
            && digits.rsplit_once(',').is_some_and(|it| it.1.len() == 3)
        {
            return None;
        }
        let unit = if word.is_empty() {
            Some(self.unit_ns)
        } else {
            Unit::named(word).map(|it| it.ns)
        };
        let ns = match unit.zip(number(
            digits.trim(),
            if digits.contains(',') && !digits.contains('.') {
                ','
            } else {
                '.'
            },
        )) {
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
        (ns.unsigned_abs() < 1 << 62).then_some(ns)
    }
}

/// What a column can hold, and its usual names.
pub(super) const COLUMNS: [(&str, &str); 5] = [
    ("time", "time timestamp ts at"),
    ("operation", "operation op command cmd kind method type"),
    ("key", "key anonymizedkey object objectid objid"),
    ("size", "valuesize valuebytes size sizebytes bytes"),
    ("client", "client clientid"),
];

/// The words for each kind, and whether they mean more than that kind does.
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
