//! Histories of Jepsen and Knossos in EDN.
//!
//! An operation is a map, `{:process 0, :type :invoke, :f :write, :value 3}`, or a tuple of the same fields, `[0 :invoke
//! :write 3]`. It may be tagged. The file is a sequence of operations, or one vector or list of them, and may have
//! comments.
//!
//! - `:type` is `:invoke`, then `:ok` (it took effect), `:fail` (it did not) or `:info` (it may have, at any time since it began).
//! - `:key` names the object. Otherwise `:value` may be a pair that begins with it, as in Jepsen's independent keys: `[x 3]`, or
//!   `[x [1 2]]` for a cas.
//! - A `:value` of nil means that the result of a read is unknown. A read that found nothing has `:not-found`.
//! - `:time` is in nanoseconds. Unless all operations have it, only their order counts.
//!
//! Operations whose `:process` is a keyword (`:nemesis`) are ignored, and so are other fields.
//!
//! Reference: Kingsbury, Jepsen, `jepsen.history`; Knossos, `knossos.op`.

use super::entry::{Dialect, Entry, Pairs, Step, name};
use super::form::{Forms, value_of};
use super::lines::Lines;
use super::{Format, RecordingError};
use crate::recording::{Recording, Value};
use clojure_reader::edn::Edn;
use std::io::BufRead;

pub(super) const FORMAT: Format = Format {
    name: "edn",
    about: "maps or tuples of Jepsen and Knossos: {:process 0, :type :invoke, :f :write, :value 3}",
    model: "register",
    looks_like: |head| {
        let head = head.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        head.starts_with(['[', '(', '#', ';']) || head.starts_with('{') && head.contains(":process")
    },
    read,
};

pub(super) fn read(input: &mut dyn BufRead) -> Result<Recording, RecordingError> {
    let text = Lines::new(input).rest()?;
    let mut forms = Forms::new(&text);
    let mut pairs = Pairs::new(Dialect::Edn);
    while let Some((line, form)) = forms.next()? {
        if let Some(entry) = entry(line, &form)? {
            pairs.add(entry)?;
        }
    }
    pairs.recording()
}

/// Parses an operation; `None` if its process is a keyword.
fn entry(line: u64, form: &Edn<'_>) -> Result<Option<Entry>, RecordingError> {
    let error = |what: String| Err(RecordingError::new(line, what));
    let fields = match form {
        Edn::Tagged(_, form) => return entry(line, form),
        Edn::Map(map) => FIELDS.map(|name| map.get(&Edn::Key(name.into()))),
        Edn::Vector(tuple) | Edn::List(tuple) if (3..=5).contains(&tuple.len()) => {
            let at = |place| tuple.get(place);
            [at(0), at(1), at(2), at(3), None, at(4)]
        }
        other => {
            return error(format!(
                "{other} is not an operation; write a map or a tuple"
            ));
        }
    };
    let [process, step, function, value, key, time] = fields;
    let process = match process {
        Some(Edn::Int(process)) if *process >= 0 => process.unsigned_abs(),
        Some(Edn::Key(_)) => return Ok(None),
        Some(other) => return error(format!(":process {other} must be an integer of at least 0")),
        None => return error("it has no :process".to_owned()),
    };
    let word = |name: &str, form: Option<&Edn<'_>>| match form {
        Some(Edn::Key(word) | Edn::Str(word) | Edn::Symbol(word)) => Ok(word.as_ref().to_owned()),
        Some(other) => Err(RecordingError::new(
            line,
            format!("{name} {other} must be a keyword, a symbol or a string"),
        )),
        None => Err(RecordingError::new(line, format!("it has no {name}"))),
    };
    let step = word(":type", step)?;
    let Some(step) = Step::of(&step) else {
        return error(format!(
            ":type is {step:?}; choose one of :invoke, :ok, :fail, :info"
        ));
    };
    let time = match time {
        None | Some(Edn::Nil) => None,
        Some(Edn::Int(time)) if *time >= 0 => Some(time.unsigned_abs()),
        Some(other) => return error(format!(":time {other} is not a number of nanoseconds")),
    };
    Ok(Some(Entry {
        line,
        process,
        step,
        function: word(":f", function)?,
        key: key.map(|key| name(&value_of(key))),
        value: value.map_or(Value::Nil, value_of),
        time,
    }))
}

/// The fields of an operation's map. A tuple has them in the same order, without the key.
const FIELDS: [&str; 6] = ["process", "type", "f", "value", "key", "time"];
