//! The first pass over a trace, before anything runs: it finds bad rows, counts, and lists the keys.

use super::layout::TraceFormat;
use super::options::{TraceOptions, TraceSummary};
use super::reader::TraceReader;
use crate::request::MOST_RECORDS;
use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::{Arc, Mutex, PoisonError};
use tidemark_core::event::OperationKind;

pub struct TraceScan {
    pub(super) summary: TraceSummary,
    /// Every key, with its earliest row.
    pub keys: BTreeMap<Bytes, FirstUse>,
}

#[derive(Clone, Copy)]
pub struct FirstUse {
    time_ns: i64,
    /// Whether the key must have existed before the trace began.
    pub is_initial: bool,
    pub value_bytes: Option<u64>,
}

/// The cells and seeds of a sweep share one pass, as long as the file stays the same.
pub(super) fn scan(options: &TraceOptions) -> Result<Arc<TraceScan>, String> {
    static SCANS: Mutex<BTreeMap<String, Arc<TraceScan>>> = Mutex::new(BTreeMap::new());
    let about = std::fs::metadata(&options.file)
        .map_err(|error| format!("{} cannot be read: {error}", options.file))?;
    if !about.is_file() {
        return Err(format!(
            "{} is not a plain file, and a trace is read more than once",
            options.file
        ));
    }
    let name = format!(
        "{:?}",
        (
            TraceOptions {
                found: None,
                speed: 1.0,
                ..options.clone()
            },
            about.len(),
            about.modified().ok()
        )
    );
    let mut scans = SCANS.lock().unwrap_or_else(PoisonError::into_inner);
    if !scans.contains_key(&name) {
        scans.insert(name.clone(), Arc::new(read(options)?));
    }
    let now = &scans[&name].summary;
    match &options.found {
        Some(then) if then.file == now.file && then.sha256 != now.sha256 => Err(format!(
            "{} has changed: its SHA-256 was {}; to replay it as it is now, run the plan's own file",
            then.file, then.sha256
        )),
        _ => Ok(Arc::clone(&scans[&name])),
    }
}

fn read(options: &TraceOptions) -> Result<TraceScan, String> {
    let (mut reader, mut keys, file) =
        (TraceReader::open(options)?, BTreeMap::new(), &options.file);
    let mut found = TraceSummary {
        file: file.clone(),
        first_ns: i64::MAX,
        last_ns: i64::MIN,
        is_history: matches!(reader.layout.format, TraceFormat::History(_)),
        is_spread: options
            .spread
            .unwrap_or(reader.layout.format == TraceFormat::Twitter),
        ..TraceSummary::default()
    };
    while let Some(row) = reader.next()? {
        let (time_ns, value_bytes) = (row.time_ns, row.value_bytes);
        // A read of no bytes found nothing.
        let is_initial = row.is_preload
            || !found.is_history && row.kind != OperationKind::Put && value_bytes != Some(0);
        found.longest_key = found.longest_key.max(row.key.len() as u64);
        let this = FirstUse {
            time_ns,
            is_initial,
            value_bytes,
        };
        let first = keys.entry(row.key).or_insert(this);
        if time_ns < first.time_ns {
            *first = this;
        }
        if keys.len() as u64 > MOST_RECORDS {
            return Err(format!(
                "{file} has more than {MOST_RECORDS} keys; set workload.sample or workload.rows"
            ));
        }
        found.longest_value = found.longest_value.max(
            value_bytes
                .filter(|_| is_initial || row.kind == OperationKind::Put)
                .unwrap_or(0),
        );
        *match row.kind {
            _ if row.is_preload => continue,
            OperationKind::Get => &mut found.gets,
            OperationKind::Put => &mut found.puts,
            OperationKind::Delete => &mut found.deletes,
        } += 1;
        found.simplified += u64::from(row.is_simplified);
        found.is_spread &= time_ns % SECOND_NS == 0;
        (found.first_ns, found.last_ns) = (found.first_ns.min(time_ns), found.last_ns.max(time_ns));
        found.disorder_ns = found.disorder_ns.max(found.last_ns - time_ns);
    }
    (found.not_sampled, found.bad_rows, found.first_bad_row) = (
        reader.not_sampled,
        reader.bad_rows.0,
        reader.bad_rows.1.unwrap_or_default(),
    );
    if found.operations() == 0 {
        return Err(format!(
            "{file} has no operation to replay: {} rows are bad, and {} outside the sample",
            found.bad_rows, found.not_sampled
        ));
    }
    if options.spread == Some(true) && !found.is_spread {
        return Err(format!(
            "{file} has times that are no whole seconds; leave out workload.spread"
        ));
    }
    (found.keys, found.initial_keys) = (
        keys.len() as u64,
        keys.values().filter(|it| it.is_initial).count() as u64,
    );
    found.bytes =
        reader.layout.optional[0].map(|_| keys.values().filter_map(|it| it.value_bytes).sum());
    found.sha256 = sha256(file).map_err(|error| format!("{file} cannot be read: {error}"))?;
    Ok(TraceScan {
        summary: found,
        keys,
    })
}

fn sha256(file: &str) -> std::io::Result<String> {
    let (mut file, mut hash, mut buffer) =
        (std::fs::File::open(file)?, Sha256::new(), vec![0; 1 << 16]);
    while let read @ 1.. = file.read(&mut buffer)? {
        hash.update(&buffer[..read]);
    }
    Ok(Vec::from_iter(hash.finalize().iter().map(|it| format!("{it:02x}"))).concat())
}

pub(super) const SECOND_NS: i64 = 1_000_000_000;
