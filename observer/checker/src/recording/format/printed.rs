//! An entry as Jepsen prints it, in its log and in `history.txt`: `0 :invoke :cas [1 2]`, with tabs or spaces between the fields.
//!
//! Reference: Kingsbury, Jepsen, `jepsen.util/op->str` and `prn-op`.

use super::entry::{Entry, EntryKind, is_non_client};
use super::form::first_value;
use super::lines::Line;
use super::reading::NilMeaning;
use super::split::form_end;
use tidemark_core::event::Outcome;

/// What a line of Jepsen's printed output contains.
pub(super) enum LineKind {
    /// A client's entry.
    Entry {
        entry: Entry,
        /// True if an error message follows the value.
        has_error: bool,
    },
    /// An entry of the nemesis, or of another process that is not a client.
    Nemesis,
    /// The line is not an entry.
    Other,
}

/// Parses the part of `line` that may hold an entry, given as `fields`. `nil` says what a read of nil means in this format. Fails if the
/// line begins like an entry but is malformed or truncated.
pub(super) fn parse(
    line: &Line<'_>,
    mut fields: &str,
    nil: NilMeaning,
) -> Result<LineKind, String> {
    let process = take_word(&mut fields);
    let step = take_word(&mut fields);
    let function = take_word(&mut fields);
    let kind = step.strip_prefix(':').and_then(EntryKind::of);
    let (process, step) = match (process.parse(), kind) {
        (Err(_), Some(_)) if is_non_client(process, function.trim_start_matches(':')) => {
            return Ok(LineKind::Nemesis);
        }
        (Err(_), None) => return Ok(LineKind::Other),
        (Err(_), Some(_)) => {
            return Err(format!(
                "process {process:?} must be an integer of at least 0"
            ));
        }
        (Ok(_), _) if fields.trim().is_empty() && !line.is_terminated => {
            return Err(TRUNCATED_LINE.to_owned());
        }
        (Ok(number), Some(step)) => (number, step),
        (Ok(_), None) => {
            return Err(format!(
                "process {process} is followed by {step:?}, not by one of :invoke, :ok, :fail, :info"
            ));
        }
    };
    let Some(function) = function.strip_prefix(':') else {
        return Err(format!(
            "{function:?} is not a function; write it like :read"
        ));
    };
    if !line.is_terminated && form_end(fields) == Ok(None) {
        return Err(TRUNCATED_LINE.to_owned());
    }
    let (value, after) = first_value(fields)?;
    // After the value, Jepsen may say what went wrong.
    let has_error = !after.trim().is_empty();
    let has_failed = matches!(
        step,
        EntryKind::Returned(Outcome::Failed | Outcome::Unknown)
    );
    if has_error && !has_failed && !after.starts_with('\t') {
        return Err(format!("{:?} is more than one value", fields.trim()));
    }
    let entry = Entry {
        line: line.number,
        process,
        step,
        function: function.into(),
        key: None,
        value: Some(value),
        time: None,
        nil,
        ignored: Vec::new(),
    };
    Ok(LineKind::Entry { entry, has_error })
}

/// True if a text begins like an entry: any word followed by a type such as `:invoke`, or a number followed by any keyword.
pub(super) fn is_entry(mut text: &str) -> bool {
    let process = take_word(&mut text);
    let step = take_word(&mut text);
    let step = step.strip_prefix(':');
    step.is_some_and(|step| EntryKind::of(step).is_some() || process.parse::<u64>().is_ok())
}

/// Removes the first word from `text` and returns it.
fn take_word<'a>(text: &mut &'a str) -> &'a str {
    let start = text.trim_start();
    let end = start.find(char::is_whitespace).unwrap_or(start.len());
    let (word, rest) = start.split_at(end);
    *text = rest;
    word
}

/// The error message for a last line that is incomplete.
pub(super) const TRUNCATED_LINE: &str = "the file ends within this line";
