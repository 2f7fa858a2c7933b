//! Interns the names of rules, which the record of every message repeats.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// Interns a rule's name for as long as the process runs, so that the records of messages can borrow it instead of copying it.
/// Only the first [`MAX_INTERNED`] names are interned, because a proxy may be given any number of them. Later names are returned as they are.
pub(super) fn interned(name: String) -> Cow<'static, str> {
    static NAMES: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if !names.contains(name.as_str()) && names.len() < MAX_INTERNED {
        names.insert(name.clone().leak());
    }
    match names.get(name.as_str()) {
        Some(interned_name) => Cow::Borrowed(*interned_name),
        None => Cow::Owned(name),
    }
}

/// The limit on the number of interned names, whose memory is never freed.
const MAX_INTERNED: usize = 1 << 10;
