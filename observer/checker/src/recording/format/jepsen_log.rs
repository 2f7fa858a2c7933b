//! The log that Jepsen prints while it runs: `INFO  jepsen.util - 0 :invoke :cas [1 2]`, with tabs or spaces between the
//! fields.
//!
//! Objects start as nil, so a read of nil returned the initial value. `:fail :read :timed-out` is a read whose result is unknown;
//! any other `:fail` did not take effect. An operation that ends with `:info`, or not at all, may have taken effect at any
//! time after its call. Lines that are not about a process's operation are ignored; if one is but cannot be parsed, that is
//! an error.
//!
//! Reference: Kingsbury, Jepsen, `jepsen.util/log-op`; the logs of etcd in Porcupine's `test_data/jepsen/`.

use super::entry::{Dialect, Entry, Pairs, Step};
use super::form::first_value;
use super::lines::{Line, Lines};
use super::{Format, RecordingError};
use crate::recording::Recording;
use std::io::BufRead;
use tidemark_proto::event::Outcome;

pub(super) const FORMAT: Format = Format {
    name: "jepsen-log",
    about: "lines that Jepsen logs: INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]",
    model: "cas-register",
    looks_like: |head| head.lines().any(|line| rest(line).is_some()),
    read,
};

fn read(input: &mut dyn BufRead) -> Result<Recording, RecordingError> {
    let mut lines = Lines::new(input);
    let mut pairs = Pairs::new(Dialect::Log);
    while let Some(line) = lines.next()? {
        if let Some(entry) = entry(&line)? {
            pairs.add(entry)?;
        }
    }
    pairs.recording()
}

/// Parses a line; `None` if it is not about a process's operation.
fn entry(line: &Line<'_>) -> Result<Option<Entry>, RecordingError> {
    let error = |what: String| Err(RecordingError::new(line.number, what));
    let Some(rest) = rest(line.text) else {
        let is_cut = !line.is_whole && !line.text.is_empty() && MARK.starts_with(line.text);
        return if is_cut {
            error(CUT.to_owned())
        } else {
            Ok(None)
        };
    };
    let mut fields = rest;
    let [process, step, function] = [(); 3].map(|()| word(&mut fields));
    if fields.trim().is_empty() && !line.is_whole {
        return error(CUT.to_owned());
    }
    let (process, step) = match (process.parse(), step.strip_prefix(':').and_then(Step::of)) {
        (Ok(number), Some(step)) => (number, step),
        // The nemesis, or not an operation.
        (Err(_), step) if step.is_none() || process.starts_with(':') => return Ok(None),
        (Err(_), _) => {
            return error(format!(
                "process {process:?} must be an integer of at least 0"
            ));
        }
        (Ok(_), None) => {
            return error(format!(
                "process {process} is followed by {step:?}, not by one of :invoke, :ok, :fail, \
                 :info"
            ));
        }
    };
    let Some(function) = function.strip_prefix(':') else {
        return error(format!(
            "{function:?} is not a function; write it like :read"
        ));
    };
    let (value, after) = match first_value(fields) {
        Ok(read) => read,
        Err(_) if !line.is_whole => return error(CUT.to_owned()),
        Err(RecordingError { what, .. }) => return error(what),
    };
    // After the value, Jepsen may say what went wrong.
    let may_have_reason = matches!(step, Step::Returned(Outcome::Failed | Outcome::Unknown));
    if !may_have_reason && !after.starts_with('\t') && !after.trim().is_empty() {
        return error(format!("{:?} is more than one value", fields.trim()));
    }
    Ok(Some(Entry {
        line: line.number,
        process,
        step,
        function: function.to_owned(),
        key: None,
        value,
        time: None,
    }))
}

fn word<'a>(text: &mut &'a str) -> &'a str {
    let start = text.trim_start();
    let end = start.find(char::is_whitespace).unwrap_or(start.len());
    let (word, rest) = start.split_at(end);
    *text = rest;
    word
}

/// The part of a line after the logger's name.
fn rest(line: &str) -> Option<&str> {
    let (before, rest) = line.split_once(LOGGER)?;
    let rest = rest.trim_start().strip_prefix('-')?;
    before.trim_start().starts_with("INFO").then_some(rest)
}

const MARK: &str = "INFO  jepsen.util - ";
const LOGGER: &str = "jepsen.util";
const CUT: &str = "the file ends within this line";
