//! One operation per line, as JSON: `{"process":0,"key":"x","f":"write","value":3,"start_ns":0,"end_ns":10,"outcome":"ok"}`.
//!
//! `outcome` is ok, failed or unknown; if unknown, `end_ns` may be missing. A read without `value` has an unknown result,
//! and one with null found nothing. The value of a cas is `[from, to]`. `operation` is an optional, unique name. Other
//! fields are named and ignored. The operations may also be in a list, and may take several lines each.

use super::call::{Function, TRANSACTION, name, only_step};
use super::entry::returns_too_early_message;
use super::fields::Fields;
use super::json::{fields, has_separate_entries, is_json, value_of};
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
    looks_like: |head| is_json(head) && !has_separate_entries(head),
    read,
};

/// Parses a history with one JSON object for each operation.
fn read(input: &mut dyn BufRead, options: Options) -> Result<ParsedHistory, RecordingError> {
    options
        .check_for_named_keys()
        .map_err(|what| RecordingError::new(1, what))?;
    let mut forms = TopLevelForms::new(input)?;
    let mut operations = Vec::new();
    let mut line_of_name = BTreeMap::new();
    let mut ignored = IgnoredFields::default();
    let mut keys = KeyLines::default();
    while let Some((line, form)) = forms.next()? {
        let operation = parse_operation(line, &quote_long_numbers(form), &mut ignored, &mut keys);
        let mut operation = operation.map_err(|what| RecordingError::new(line, what))?;
        if let Some(name) = &operation.name
            && let Some(earlier_line) = line_of_name.insert(name.clone(), line)
        {
            let what = format!("operation {name:?} is already on line {earlier_line}");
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

/// Parses one operation. Notes its unused fields in `ignored`, and in `keys` whether it has a key.
fn parse_operation(
    line: u64,
    form: &str,
    ignored: &mut IgnoredFields,
    keys: &mut KeyLines,
) -> Result<RecordedOperation, String> {
    let mut fields = fields(form)?;
    fields.require(&["process", "f", "start_ns", "outcome"])?;
    let function_name: String = take_typed(&mut fields, "f")?;
    let mut key = fields
        .take("key")?
        .filter(|key| !key.is_null())
        .map(|key| name(&value_of(key)));
    let mut value = fields.take("value")?.map(value_of);
    let function = if function_name == TRANSACTION {
        let (function, step_key, step_value) = only_step(value.unwrap_or(Value::Nil))?;
        key = Some(step_key);
        value = Some(step_value);
        function
    } else {
        Function::of(&function_name)?
    };
    if function.needs_value() {
        fields.require(&["value"])?;
    }
    let start = take_typed(&mut fields, "start_ns")?;
    let outcome = take_typed(&mut fields, "outcome")?;
    let process = take_typed(&mut fields, "process")?;
    let name: Option<String> = take_typed(&mut fields, "operation")?;
    let end = match (outcome, take_typed(&mut fields, "end_ns")?) {
        (Outcome::Unknown, _) => u64::MAX,
        (_, Some(end)) if end < start => return Err(returns_too_early_message(start, end)),
        (_, Some(end)) => end,
        (_, None) => {
            let other_fields = fields.ignored();
            return Err(match other_fields[..] {
                [] => "it has no end_ns; set its outcome to unknown".to_owned(),
                _ => format!("it has no end_ns, but {}", other_fields.join(", ")),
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

/// Takes a field out and deserializes it. A missing field is read as null.
fn take_typed<T: DeserializeOwned>(fields: &mut Fields<'_, Json>, name: &str) -> Result<T, String> {
    let field = serde_json::from_value(fields.take(name)?.unwrap_or_default());
    field.map_err(|error| format!("it is not an operation: {error}, in the field {name}"))
}
