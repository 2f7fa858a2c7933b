//! A run's events as tables in files, and the service that collects them from processes.
//!
//! It judges nothing, and knows no metric.
//!
//! Begin with [`TableWriter`] and [`EventReader`].
//!
//! # The files of a run's history
//!
//! Five CSV files hold a run's events. All times are in nanoseconds since the run's epoch. Lists are separated by spaces, and an
//! empty cell means that there is no value. Participants are written `n3`, `g1` or `c12`, as in a plan, and operations `c3.17`,
//! or `-` for none. A key is written as it is if it is printable ASCII without quotes, commas and spaces at its ends, and does
//! not begin with `0x` or like a spreadsheet's formula; otherwise as `0x` and its bytes in hex.
//!
//! **`ops.csv`**: one row per client operation that returned. `operation` · `purpose` (load, preload, read-first, reconcile) · `kind`
//! (get, put, delete) · `key` · `intended_ns`, when the workload wanted it to start · `invoked_ns`, when it started · `returned_ns` ·
//! `outcome` (ok, failed, unknown) · `status` of gRPC · `asked`, the node that the client asked · `coordinator` · `answered`, the
//! replicas in the order of their answers · `versions` that a read returned, that a put was told of, or that an update or a delete without a
//! context found · `context_from`, the operation whose context it carried, or `-` for a context of unknown origin · `clock` that came back, as `actor:counter` · `context_bytes` · `value_bytes` · `attempts` · `count`,
//! which is 1 for an increment, and the total for a read of its key · `timed_by` (client, proxy, node) and the
//! [`values`](Values) of a call that no client of the run made · `part_of`, the read or write of several keys that the row belongs to,
//! such as `c3.17-20` · `clock_gaps`, the events below the counters of `clock` that the context does not cover, as `actor:first-last`.
//!
//! **`events.csv`**: everything that the other files do not hold. The `event` at `at_ns` decides what the other columns mean:
//!
//! | event | operation | node | to | method | k | key | versions | digest | word | intended_ns | context_from |
//! |---|---|---|---|---|---|---|---|---|---|---|---|
//! | invoked | the write that began | | | its kind | | its key | its `part_of` | | its purpose | as in `ops.csv` | as in `ops.csv` |
//! | placed (at 0) | | preference list | | | | the key | | | | | |
//! | stored | that caused the change | replica | | that brought the change | | the key | now held | of all it holds, hex | | | |
//! | sent | that it serves | sender | receiver | of the message | its number | | | | | | |
//! | received | that it serves | sender | receiver | of the message | | | | | | | |
//! | refused | that was refused | that refused it | | | | | | | reason | | |
//! | machine | | that changed | | | | | | | change | | |
//! | milestone | | | | | | | | | milestone | | |
//! | gap (ends at `at_ns`) | | | | | events missing | | | | source | its start | |
//!
//! **`fates.csv`**: what the network did with each message. `at_ns` · `from` · `to` · `method` · `direction` (request, response)
//! · `k`, the message's number on its lane · `size_bytes` · `verdict` (delivered, lost, duplicated, answered, reset) ·
//! `intended_ns`, the delay that the rules asked for · `achieved_ns`, the actual delay · `rules` that touched it, joined by `+` ·
//! `faulty`, whether one of them belongs to a fault.
//!
//! **`faults.csv`**: `name` · `kind` · `from_ns` · `until_ns` · `about`, what it affects · `series_from_ns` and
//! `series_until_ns`, when a recurring fault first begins and last ends · `nodes` of a machine fault or a membership change · `failed`,
//! whether such a change ended without being complete.
//!
//! **`upkeep.csv`**: what nodes did for the cluster. `at_ns` · `node` · `chore` (believes-up, suspects, hint-kept, swept, …; see
//! [`tidemark_core::maintenance::MaintenanceKind`]) · `peer`, `operation` and `key` that it is about, if any · `count`, of what the
//! maintenance task says · `bytes` moved.
//!
//! **`clocks.jsonl`** exists only if a source read another clock than the observer's. It has a line whenever a correction of
//! times begins, is replaced, or is used for another source. See [`Correction`].
//!
//! A write in `events.csv` that is not in `ops.csv` was in flight when the run ended, so its outcome is unknown. A process that
//! is killed may leave an incomplete last line, which is dropped and counted.

mod cell;
pub mod clocks;
pub mod fingerprint;
pub mod manifest;
pub mod migrate;
mod order;
mod placements;
mod read;
mod row;
mod selection;
#[cfg(feature = "service")]
pub mod service;
mod tail;
mod values;
mod write;

pub use cell::{Key, VariantName};
pub use clocks::{CLOCKS, ClockFigures, Correction};
pub use order::EventReader;
pub use order::{EVENTS_RANK, RANKS, rank};
pub use placements::PlacedKeys;
pub use read::{InvocationReader, OperationReader};
pub use row::HistoryError;
pub use selection::Selection;
pub use tail::{HistoryTail, count_rows};
pub use values::Values;
pub use write::TableWriter;

/// The files of a run's history, in the order that [`TableWriter`] and [`EventReader`] expect.
pub const FILES: [&str; 5] = [
    "ops.csv",
    "events.csv",
    "fates.csv",
    "faults.csv",
    "upkeep.csv",
];

/// The names of each table's columns, in the order of [`FILES`].
const COLUMNS: [&[&str]; FILES.len()] = [
    &[
        "operation",
        "purpose",
        "kind",
        "key",
        "intended_ns",
        "invoked_ns",
        "returned_ns",
        "outcome",
        "status",
        "asked",
        "coordinator",
        "answered",
        "versions",
        "context_from",
        "clock",
        "context_bytes",
        "value_bytes",
        "attempts",
        "count",
        "timed_by",
        "values",
        "part_of",
        "clock_gaps",
    ],
    &[
        "at_ns",
        "event",
        "operation",
        "node",
        "to",
        "method",
        "k",
        "key",
        "versions",
        "digest",
        "word",
        "intended_ns",
        "context_from",
    ],
    &[
        "at_ns",
        "from",
        "to",
        "method",
        "direction",
        "k",
        "size_bytes",
        "verdict",
        "intended_ns",
        "achieved_ns",
        "rules",
        "faulty",
    ],
    &[
        "name",
        "kind",
        "from_ns",
        "until_ns",
        "about",
        "series_from_ns",
        "series_until_ns",
        "nodes",
        "failed",
    ],
    &[
        "at_ns",
        "node",
        "chore",
        "peer",
        "operation",
        "key",
        "count",
        "bytes",
    ],
];
