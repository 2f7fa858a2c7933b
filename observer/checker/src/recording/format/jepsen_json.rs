//! Jepsen's histories in JSON, as elle-cli reads them: `{"process":0,"type":"invoke","f":"write","value":3}`.
//!
//! The file is a list of such objects, or a sequence of them. Their fields mean what they mean in EDN, and null is nil.
//!
//! Reference: Bronnikov, elle-cli, `histories/`.

use super::entry::{Entries, Entry};
use super::json::{fields, has_separate_entries, is_json, value_of};
use super::numbers::quote_long_numbers;
use super::split::TopLevelForms;
use super::{Format, Options, ParsedHistory, RecordingError};
use std::io::BufRead;

pub(super) const FORMAT: Format = Format {
    name: "jepsen-json",
    about: "Jepsen's maps in JSON, as for elle-cli: {\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":3}",
    model: "register",
    looks_like: |head| is_json(head) && has_separate_entries(head),
    read,
};

fn read(input: &mut dyn BufRead, options: Options) -> Result<ParsedHistory, RecordingError> {
    let mut forms = TopLevelForms::new(input)?;
    let mut entries = Entries::new(options);
    while let Some((line, form)) = forms.next()? {
        let parse = |json| Ok(value_of(json));
        let form = quote_long_numbers(form);
        let at_line = |what| RecordingError::new(line, what);
        let fields = fields(&form).map_err(at_line)?;
        if let Some(entry) = Entry::of(line, fields, NAMES, parse).map_err(at_line)? {
            entries.add(entry).map_err(at_line)?;
        }
    }
    entries.into_history()
}

/// The names of the fields, in the order that [`Entry::of`] expects.
const NAMES: [&str; 6] = ["process", "type", "f", "value", "key", "time"];
