//! The fields of an operation: those that a format knows, those that it misses, and those that it ignores.

use std::borrow::Cow;

/// The named fields of one operation. `T` is the type of a field's content in the format, such as unparsed EDN or a JSON value.
pub(super) struct Fields<'a, T> {
    /// Each field's name and content. The content is `None` once it was taken.
    entries: Vec<(Cow<'a, str>, Option<T>)>,
}

impl<'a, T> Fields<'a, T> {
    pub(super) fn new(fields: impl IntoIterator<Item = (Cow<'a, str>, T)>) -> Self {
        let mut all = Self {
            entries: Vec::with_capacity(USUAL_COUNT),
        };
        for (name, field) in fields {
            all.add(name, field);
        }
        all
    }

    pub(super) fn add(&mut self, name: Cow<'a, str>, field: T) {
        self.entries.push((name, Some(field)));
    }

    /// Takes the content of a field out; `None` if the field is missing. A field with exactly this name is preferred to one that is
    /// spelled differently. Fails if the field occurs twice.
    pub(super) fn take(&mut self, name: &str) -> Result<Option<T>, String> {
        let index = match self.only(name, |field_name| field_name == name)? {
            None => self.only(name, |field_name| is_same_name(field_name, name))?,
            exact => exact,
        };
        Ok(index.and_then(|index| self.entries[index].1.take()))
    }

    /// The index of the field whose name `is_match` accepts. Fails if there are two.
    fn only(&self, name: &str, is_match: impl Fn(&str) -> bool) -> Result<Option<usize>, String> {
        let mut indices = (0..self.entries.len()).filter(|index| is_match(&self.entries[*index].0));
        match (indices.next(), indices.next()) {
            (Some(_), Some(_)) => Err(format!("it has the field {name} twice")),
            (index, _) => Ok(index),
        }
    }

    /// True if the operation has this field, in any spelling.
    pub(super) fn has(&self, name: &str) -> bool {
        let mut entries = self.entries.iter();
        entries.clone().any(|(field_name, _)| field_name == name)
            || entries.any(|(field_name, _)| is_same_name(field_name, name))
    }

    /// Fails unless the operation has all these fields. The error lists the missing fields and the present ones.
    pub(super) fn require(&self, names: &[&str]) -> Result<(), String> {
        if names.iter().all(|name| self.has(name)) {
            return Ok(());
        }
        let missing: Vec<_> = names
            .iter()
            .copied()
            .filter(|name| !self.has(name))
            .collect();
        let present: Vec<_> = self.entries.iter().map(|(name, _)| &**name).collect();
        Err(format!(
            "it is not an operation: missing field{} {}; it has {}",
            if missing.len() == 1 { "" } else { "s" },
            missing.join(", "),
            match present[..] {
                [] => "no fields".to_owned(),
                _ => present.join(", "),
            },
        ))
    }

    /// The names of the fields that were not taken, except for the extras that Jepsen always adds.
    pub(super) fn ignored(self) -> Vec<String> {
        let left = self.entries.iter().filter(|(name, field)| {
            field.is_some() && !JEPSEN_EXTRAS.iter().any(|usual| is_same_name(name, usual))
        });
        left.map(|(name, _)| name.to_string()).collect()
    }
}

/// True if two field names differ at most in letter case, separators and quotes, like `start_ns` and `StartNs`.
fn is_same_name(first: &str, second: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        let letters = name
            .bytes()
            .filter(|byte| !matches!(byte, b'_' | b'-' | b':' | b' ' | b'"'));
        letters.map(|byte| byte.to_ascii_lowercase())
    }
    letters(first).eq(letters(second))
}

/// Few operations have more fields than this.
const USUAL_COUNT: usize = 8;
/// Fields that Jepsen adds and no checker needs. They are not reported as ignored.
const JEPSEN_EXTRAS: [&str; 3] = ["index", "error", "exception"];
