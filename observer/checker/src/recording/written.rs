//! Writes a recording for other tools: `history.edn` for those of Jepsen and Knossos, `history.jsonl` for all others.
//!
//! In EDN, an operation of unknown outcome ends with `:info`, never `:fail`, at the end of the file. Nil is written as
//! `:not-found`, since a read of nil would match anything.

use super::format::NOT_FOUND;
use super::{Call, Recorded, Recording, Value};
use serde::{Serialize, Serializer};
use std::fmt::{Display, Formatter, Result as Formatted};
use std::io::{self, Write};
use tidemark_proto::event::Outcome;

/// Writes a line of EDN for every invocation and every return, in order of time.
pub fn write_edn(recording: &Recording, mut out: impl Write) -> io::Result<()> {
    let operations = &recording.operations;
    let both = |(place, operation): (usize, &Recorded)| {
        [
            (operation.start, place, false),
            (operation.end, place, true),
        ]
    };
    // At equal times, a process returns from one operation before it begins the next.
    let mut steps: Vec<_> = operations.iter().enumerate().flat_map(both).collect();
    steps.sort_unstable();
    let mut last = 0;
    for (time, place, is_end) in steps {
        let operation = &operations[place];
        let Recorded { process, key, .. } = operation;
        let (step, call) = match (is_end, operation.outcome) {
            (false, _) => ("invoke", asked(&operation.call)),
            (_, Outcome::Ok) => ("ok", operation.call.clone()),
            (_, Outcome::Failed) => ("fail", asked(&operation.call)),
            (_, Outcome::Unknown) => ("info", asked(&operation.call)),
        };
        // Operations that never returned come last, with the last known time.
        last = if time == u64::MAX { last } else { time };
        let (function, value) = (call.function(), Edn(&call));
        writeln!(
            out,
            "{{:process {process}, :type :{step}, :f :{function}, :key {key:?}, :value {value}, \
             :time {last}}}"
        )?;
    }
    out.flush()
}

/// Writes a line of JSON for every operation, sorted by start.
pub fn write_jsonl(recording: &Recording, mut out: impl Write) -> io::Result<()> {
    for operation in &recording.operations {
        let row = Row {
            operation: operation.name.as_deref(),
            process: operation.process,
            key: &operation.key,
            f: operation.call.function(),
            value: match &operation.call {
                Call::Read(None) => None,
                Call::Read(Some(value))
                | Call::Write(value)
                | Call::Append(value)
                | Call::Add(value) => Some(Json::One(value)),
                Call::Cas(from, to) => Some(Json::Two(from, to)),
            },
            start_ns: operation.start,
            end_ns: (operation.outcome != Outcome::Unknown).then_some(operation.end),
            outcome: operation.outcome,
        };
        serde_json::to_writer(&mut out, &row)?;
        out.write_all(b"\n")?;
    }
    out.flush()
}

/// A line of `history.jsonl`.
#[derive(Serialize)]
struct Row<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    operation: Option<&'a str>,
    process: u64,
    key: &'a str,
    f: &'a str,
    /// Missing if the result of a read is unknown, and null if there was nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Json<'a>>,
    start_ns: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    end_ns: Option<u64>,
    outcome: Outcome,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Json<'a> {
    One(&'a Value),
    Two(&'a Value, &'a Value),
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Nil => serializer.serialize_unit(),
            Self::Integer(number) => serializer.serialize_i64(*number),
            Self::Text(text) => serializer.serialize_str(text),
            Self::List(values) => serializer.collect_seq(values),
        }
    }
}

/// The call without the result of a read.
fn asked(call: &Call) -> Call {
    match call {
        Call::Read(_) => Call::Read(None),
        call => call.clone(),
    }
}

struct Edn<'a>(&'a Call);

impl Display for Edn<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Formatted {
        match self.0 {
            Call::Read(None) => f.write_str("nil"),
            Call::Read(Some(value))
            | Call::Write(value)
            | Call::Append(value)
            | Call::Add(value) => write_value(value, f),
            Call::Cas(from, to) => {
                f.write_str("[")?;
                write_value(from, f)?;
                f.write_str(" ")?;
                write_value(to, f)?;
                f.write_str("]")
            }
        }
    }
}

fn write_value(value: &Value, f: &mut Formatter<'_>) -> Formatted {
    match value {
        Value::Nil => f.write_str(NOT_FOUND),
        value => value.fmt(f),
    }
}
