//! One operation per line, as JSON: `{"process":0,"key":"x","f":"write","value":3,"start_ns":0,"end_ns":10,"outcome":"ok"}`.
//!
//! `outcome` is ok, failed or unknown; if unknown, `end_ns` may be missing. A read without `value` has an unknown result,
//! and one with null found nothing. The value of a cas is `[from, to]`. `operation` is an optional, unique name. Other
//! fields are named and ignored. The operations may also be in a list, and may take several lines each.

use super::call::{Function, TRANSACTION, name, only_step};
use super::entry::too_early;
use super::fields::Fields;
use super::json::{fields, has_steps, is_json, value_of};
use super::keys::KeyLines;
use super::numbers::quote_long_numbers;
use super::order::by_process;
use super::split::TopLevelForms;
use super::{Format, IgnoredFields, NilMeaning, Options, ParsedHistory, RecordingError};
use crate::recording::{Call, RecordedOperation, Recording, TimeBase, Value};
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::io::BufRead;
use tidemark_core::event::Outcome;

pub(super) const FORMAT: Format = Format {
    name: "jsonl",
    about: "one operation per line: \
        {\"process\":0,\"key\":\"x\",\"f\":\"write\",\"value\":3,\"start_ns\":0,\"end_ns\":10,\"outcome\":\"ok\"}",
    model: "register",
    looks_like: |head| is_json(head) && !has_steps(head),
    read,
};

fn read(input: &mut dyn BufRead, options: Options) -> Result<ParsedHistory, RecordingError> {
    options
        .fit_named_keys()
        .map_err(|what| RecordingError::new(1, what))?;
    let mut forms = TopLevelForms::new(input)?;
    let mut operations = Vec::new();
    let mut names = BTreeMap::new();
    let (mut ignored, mut keys) = (IgnoredFields::default(), KeyLines::default());
    while let Some((line, form)) = forms.next()? {
        let operation = recorded(line, &quote_long_numbers(form), &mut ignored, &mut keys);
        let mut operation = operation.map_err(|what| RecordingError::new(line, what))?;
        if let Some(name) = &operation.name
            && let Some(before) = names.insert(name.clone(), line)
        {
            let what = format!("operation {name:?} is already on line {before}");
            return Err(RecordingError::new(line, what));
        }
        if options.nil == Some(NilMeaning::Unknown)
            && operation.call == Call::Read(Some(Value::Nil))
        {
            operation.call = Call::Read(None);
        }
        operations.push(operation);
    }
    keys.check()?;
    operations.sort_by_key(|operation| operation.start);
    let (places, open_ties) = by_process(&operations);
    let times = TimeBase::Nanoseconds;
    Ok(ParsedHistory {
        open_ties,
        ignored,
        ..ParsedHistory::in_order(Recording { operations, times }, &places)
    })
}

fn recorded(
    line: u64,
    form: &str,
    ignored: &mut IgnoredFields,
    keys: &mut KeyLines,
) -> Result<RecordedOperation, String> {
    let mut fields = fields(form)?;
    fields.need(&["process", "f", "start_ns", "outcome"])?;
    let called: String = typed(&mut fields, "f")?;
    let mut key = fields
        .take("key")?
        .filter(|key| !key.is_null())
        .map(|key| name(&value_of(key)));
    let mut value = fields.take("value")?.map(value_of);
    let function = match called == TRANSACTION {
        true => {
            let (function, its_key, its_value) = only_step(value.unwrap_or(Value::Nil))?;
            (key, value) = (Some(its_key), Some(its_value));
            function
        }
        false => Function::of(&called)?,
    };
    if function.needs_value() {
        fields.need(&["value"])?;
    }
    let (start, outcome) = (
        typed(&mut fields, "start_ns")?,
        typed(&mut fields, "outcome")?,
    );
    let process = typed(&mut fields, "process")?;
    let name: Option<String> = typed(&mut fields, "operation")?;
    let end = match (outcome, typed(&mut fields, "end_ns")?) {
        (Outcome::Unknown, _) => u64::MAX,
        (_, Some(end)) if end < start => return Err(too_early(start, end)),
        (_, Some(end)) => end,
        (_, None) => {
            let found = fields.ignored();
            return Err(match found[..] {
                [] => "it has no end_ns; set its outcome to unknown".to_owned(),
                _ => format!("it has no end_ns, but {}", found.join(", ")),
            });
        }
    };
    keys.add(line, key.is_some());
    let operation = RecordedOperation {
        line,
        name: name.map(Into::into),
        process,
        key: key.unwrap_or_default(),
        call: function.call(value)?,
        start,
        end,
        outcome,
    };
    match (&operation.call, outcome) {
        (Call::Read(None), Outcome::Ok) => ignored.add_read_without_value(fields.ignored()),
        _ => ignored.add(fields.ignored()),
    }
    Ok(operation)
}

/// Takes a field out. A missing one is null.
fn typed<T: DeserializeOwned>(fields: &mut Fields<'_, Json>, name: &str) -> Result<T, String> {
    let field = serde_json::from_value(fields.take(name)?.unwrap_or_default());
    field.map_err(|error| format!("it is not an operation: {error}, in the field {name}"))
}
