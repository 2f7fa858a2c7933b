//! Splits a text in EDN into forms, each with its line, and converts plain ones to values.
//!
//! Reference: Hickey, extensible data notation (`edn-format`).

use super::RecordingError;
use crate::recording::Value;
use clojure_reader::edn::{self, Edn};
use clojure_reader::error::{Code, Error};

/// The forms at the top of a text, or those inside the one vector or list that it consists of.
pub(super) struct Forms<'e> {
    text: &'e str,
    line: u64,
    /// The delimiter that closes this vector or list, and the line where it begins.
    around: Option<(char, u64)>,
    is_over: bool,
}

impl<'e> Forms<'e> {
    pub(super) fn new(text: &'e str) -> Self {
        let mut forms = Self {
            text,
            line: 1,
            around: None,
            is_over: false,
        };
        forms.skip();
        let end = match forms.text.chars().next() {
            Some('[') => ']',
            Some('(') => ')',
            _ => return forms,
        };
        // A vector may hold operations, or be a single one. A single one begins with a process number, not with another collection.
        let mut inside = Self {
            around: Some((end, forms.line)),
            ..forms
        };
        inside.advance(1);
        inside.skip();
        if inside.text.starts_with(['{', '[', '(', '#', end]) {
            return inside;
        }
        forms
    }

    /// The next form and the line where it begins; `None` at the end.
    pub(super) fn next(&mut self) -> Result<Option<(u64, Edn<'e>)>, RecordingError> {
        self.skip();
        let first = self.text.chars().next();
        match (first, self.around) {
            (None, None) => return Ok(None),
            (None, Some((end, line))) if !self.is_over => {
                let what =
                    format!("the file ends before the {end:?} that closes the form on line {line}");
                return Err(RecordingError::new(self.line, what));
            }
            (None, Some(_)) => return Ok(None),
            (Some(_), Some(_)) if self.is_over => {
                let what = "there is extra text after the last operation";
                return Err(RecordingError::new(self.line, what));
            }
            (Some(found), Some((end, _))) if found == end => {
                self.is_over = true;
                self.advance(1);
                return self.next();
            }
            (Some(_), _) => {}
        }
        let line = self.line;
        let (form, rest) = edn::read(self.text).map_err(|error| self.error(line, &error))?;
        if is_too_deep(&form) {
            return Err(RecordingError::new(line, TOO_DEEP));
        }
        self.advance(self.text.len() - rest.len());
        Ok(Some((line, form)))
    }

    /// Skips whitespace, commas, comments and forms that `#_` discards.
    fn skip(&mut self) {
        loop {
            let blank = |c: char| c.is_whitespace() || c == ',';
            let rest = self.text.trim_start_matches(blank);
            self.advance(self.text.len() - rest.len());
            if self.text.starts_with(';') {
                let end = self.text.find('\n').unwrap_or(self.text.len());
                self.advance(end);
            } else if let Some(Ok((_, rest))) = self.text.strip_prefix("#_").map(edn::read) {
                self.advance(self.text.len() - rest.len());
            } else {
                return;
            }
        }
    }

    fn advance(&mut self, bytes: usize) {
        let (before, rest) = self.text.split_at(bytes);
        self.line += before.bytes().filter(|byte| *byte == b'\n').count() as u64;
        self.text = rest;
    }

    fn error(&self, line: u64, error: &Error) -> RecordingError {
        let at = match error.code {
            Code::UnexpectedEOF => line,
            _ => line + error.line.map_or(0, |line| line as u64).saturating_sub(1),
        };
        let what = match error.code {
            Code::UnexpectedEOF => {
                format!("the file ends within the form that begins on line {line}")
            }
            Code::UnmatchedDelimiter(found) => format!("{found:?} has no matching opening bracket"),
            Code::HashMapDuplicateKey => "a map has a key twice".to_owned(),
            Code::SetDuplicateKey => "a set has a value twice".to_owned(),
            ref code => format!("it is not EDN: {code:?}"),
        };
        RecordingError::new(at, what)
    }
}

/// Converts a form to a value. A form that has no counterpart becomes its text: `:a` is `":a"`.
pub(super) fn value_of(form: &Edn<'_>) -> Value {
    match form {
        Edn::Nil => Value::Nil,
        Edn::Int(number) => Value::Integer(*number),
        Edn::Str(text) => Value::Text(text.as_ref().into()),
        Edn::Vector(forms) | Edn::List(forms) => Value::List(forms.iter().map(value_of).collect()),
        Edn::Set(forms) => Value::List(forms.iter().map(value_of).collect()),
        Edn::Tagged(_, form) => value_of(form),
        other => Value::Text(other.to_string().into()),
    }
}

fn is_too_deep(form: &Edn<'_>) -> bool {
    let mut open = vec![(form, 0)];
    while let Some((form, depth)) = open.pop() {
        if depth > DEPTH {
            return true;
        }
        let inside = depth + 1;
        match form {
            Edn::Vector(forms) | Edn::List(forms) => {
                open.extend(forms.iter().map(|form| (form, inside)));
            }
            Edn::Set(forms) => open.extend(forms.iter().map(|form| (form, inside))),
            Edn::Map(forms) => {
                let both = forms.iter().flat_map(|(key, value)| [key, value]);
                open.extend(both.map(|form| (form, inside)));
            }
            Edn::Tagged(_, form) => open.push((form, inside)),
            _ => {}
        }
    }
    false
}

/// Parses a single value in EDN. Fails if the text has more than one value, or is nested too deeply.
pub fn value(text: &str) -> Result<Value, RecordingError> {
    match first_value(text)? {
        (value, rest) if rest.trim().is_empty() => Ok(value),
        _ => Err(RecordingError::new(
            1,
            format!("{text:?} is more than one value"),
        )),
    }
}

/// Parses the first value of a text in EDN, and returns what follows it.
pub(super) fn first_value(text: &str) -> Result<(Value, &str), RecordingError> {
    let error = |what: String| Err(RecordingError::new(1, what));
    match edn::read(text) {
        Ok((form, _)) if is_too_deep(&form) => error(TOO_DEEP.to_owned()),
        Ok((form, rest)) => Ok((value_of(&form), rest)),
        Err(_) => error(format!(
            "{text:?} is not a value; write it like 3, \"text\" or nil"
        )),
    }
}

/// The deepest nesting allowed. One line could hold millions of levels.
const DEPTH: usize = 128;
const TOO_DEEP: &str = "values are nested more than 128 deep";
