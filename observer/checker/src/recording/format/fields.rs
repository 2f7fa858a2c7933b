//! The fields of an operation: those that a format knows, those that it misses, and those that it ignores.

use smallvec::SmallVec;
use std::borrow::Cow;

/// The fields of one operation. `T` is a field's content, as the format has it.
pub(super) struct Fields<'a, T> {
    all: SmallVec<[(Cow<'a, str>, Option<T>); 10]>,
}

impl<'a, T> Fields<'a, T> {
    pub(super) fn new(fields: impl IntoIterator<Item = (Cow<'a, str>, T)>) -> Self {
        let all = fields.into_iter().map(|(name, field)| (name, Some(field)));
        Self { all: all.collect() }
    }

    /// Takes a field out. Fails if it is there twice.
    pub(super) fn take(&mut self, name: &str) -> Result<Option<T>, String> {
        let mut named = self.all.iter_mut().filter(|(found, _)| found == name);
        match (named.next(), named.next()) {
            (Some(_), Some(_)) => Err(format!("it has the field {name} twice")),
            (field, _) => Ok(field.and_then(|(_, field)| field.take())),
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.all.iter().any(|(found, _)| found == name)
    }

    /// Fails unless all these fields are there.
    pub(super) fn need(&self, names: &[&str]) -> Result<(), String> {
        if names.iter().all(|name| self.has(name)) {
            return Ok(());
        }
        let missing: Vec<_> = names.iter().copied().filter(|it| !self.has(it)).collect();
        let found: Vec<_> = self.all.iter().map(|(name, _)| &**name).collect();
        Err(format!(
            "it is not an operation: missing field{} {}; it has {}",
            if missing.len() == 1 { "" } else { "s" },
            missing.join(", "),
            match found[..] {
                [] => "no fields".to_owned(),
                _ => found.join(", "),
            },
        ))
    }

    /// The names of the fields that were not taken, but for those that Jepsen adds and that no checker needs.
    pub(super) fn ignored(self) -> Vec<String> {
        let left = self.all.into_iter().filter(|(name, field)| {
            field.is_some() && !USUAL.contains(&name.trim_start_matches(':'))
        });
        left.map(|(name, _)| name.into_owned()).collect()
    }
}

const USUAL: [&str; 3] = ["index", "error", "exception"];
