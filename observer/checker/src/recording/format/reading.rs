//! A recording with what else its file says, and the choices that a file leaves open.

use super::order;
use crate::recording::{Call, RecordedOperation, Recording, Value};
use std::collections::BTreeMap;
use tidemark_core::event::Outcome;

/// How to read what a file leaves open. `None` lets the file decide.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// What a successful read of nil means.
    pub nil: Option<NilMeaning>,
    /// What a value of two parts means.
    pub pairs: Option<PairMeaning>,
}

/// What a successful read of nil means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NilMeaning {
    /// Its result is unknown, as in Knossos.
    Unknown,
    /// It found nothing.
    NotFound,
}

/// What a value of two parts means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PairMeaning {
    /// A key and its value.
    Keys,
    /// One value.
    Values,
}

/// What was read from a file.
#[derive(Debug)]
pub struct ParsedHistory {
    /// The operations.
    pub recording: Recording,
    /// The same operations, with times that order those whose times in the file are equal. `None` if there are none.
    pub ordered: Option<Recording>,
    /// How often a process began an operation as its last one ended, but the two could not be put in order.
    pub open_ties: u64,
    /// Whether the file has times that could not be used.
    pub has_unused_times: bool,
    /// The fields that no reader knows.
    pub ignored: IgnoredFields,
}

/// The fields that were ignored, and whether results of reads may be in them.
#[derive(Debug, Default)]
pub struct IgnoredFields {
    /// For each, whether only successful reads without a value have it.
    fields: BTreeMap<String, bool>,
    /// The successful reads without a field for their value.
    reads_without_value: u64,
}

/// How the operations of a recording ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutcomeCounts {
    /// Those that succeeded.
    pub ok: u64,
    /// Those that certainly had no effect.
    pub failed: u64,
    /// Those that may have had an effect.
    pub unknown: u64,
    /// The reads that succeeded.
    pub reads: u64,
    /// The reads that succeeded with an unknown result.
    pub not_judged: u64,
}

impl Options {
    /// Fails if an option contradicts the history of a run, in which nothing is left open.
    pub fn fit_a_run(self) -> Result<(), String> {
        if self.nil == Some(NilMeaning::Unknown) {
            return Err("in a run, a read of nil found nothing; leave --nil out".to_owned());
        }
        self.fit_named_keys()
    }

    pub(super) fn fit_named_keys(self) -> Result<(), String> {
        match self.pairs {
            Some(PairMeaning::Keys) => {
                Err("this format has a field for the key; leave --pairs out".to_owned())
            }
            Some(PairMeaning::Values) | None => Ok(()),
        }
    }
}

impl ParsedHistory {
    /// A recording of which nothing else is known.
    #[must_use]
    pub fn of(recording: Recording) -> Self {
        Self {
            recording,
            ordered: None,
            open_ties: 0,
            has_unused_times: false,
            ignored: IgnoredFields::default(),
        }
    }

    /// Orders equal times by the places of each operation's start and end.
    pub(super) fn in_order(recording: Recording, places: &[[u64; 2]]) -> Self {
        let ordered = order::ordered(&recording, places);
        Self {
            ordered,
            ..Self::of(recording)
        }
    }

    /// Lets the reads that found nothing return this value.
    pub fn replace_not_found(&mut self, value: &Value) {
        let recordings = [Some(&mut self.recording), self.ordered.as_mut()];
        for operation in recordings
            .into_iter()
            .flatten()
            .flat_map(|it| &mut it.operations)
        {
            if operation.call == Call::Read(Some(Value::Nil)) {
                operation.call = Call::Read(Some(value.clone()));
            }
        }
    }

    /// Counts the operations.
    #[must_use]
    pub fn counts(&self) -> OutcomeCounts {
        let mut counts = OutcomeCounts::default();
        for RecordedOperation { call, outcome, .. } in &self.recording.operations {
            match outcome {
                Outcome::Failed => counts.failed += 1,
                Outcome::Unknown => counts.unknown += 1,
                Outcome::Ok => {
                    counts.ok += 1;
                    counts.reads += u64::from(matches!(call, Call::Read(_)));
                    counts.not_judged += u64::from(*call == Call::Read(None));
                }
            }
        }
        counts
    }

    /// The functions that were called and never succeeded.
    #[must_use]
    pub fn never_succeeded(&self) -> Vec<&'static str> {
        let mut functions = BTreeMap::<_, bool>::new();
        for RecordedOperation { call, outcome, .. } in &self.recording.operations {
            *functions.entry(call.function()).or_default() |= *outcome == Outcome::Ok;
        }
        functions.retain(|_, has_succeeded| !*has_succeeded);
        functions.into_keys().collect()
    }

    /// Why it would mean nothing to call these operations valid, if so.
    #[must_use]
    pub fn emptiness(&self) -> Option<String> {
        let OutcomeCounts {
            ok,
            reads,
            not_judged,
            ..
        } = self.counts();
        if ok == 0 {
            return Some("no operation succeeded".to_owned());
        }
        let fields = &self.ignored.fields;
        let lacks_values = self.ignored.reads_without_value > 0;
        let is_elsewhere = match not_judged == reads {
            true => reads > 0 && (lacks_values || !fields.is_empty()),
            false => fields.values().any(|only_there| *only_there),
        };
        let have = if not_judged == 1 { "has" } else { "have" };
        (not_judged == ok || is_elsewhere)
            .then(|| format!("{not_judged} of {reads} successful reads {have} no known result"))
    }

    /// The name of the model that has the functions of these operations. `usual` is that of their format.
    #[must_use]
    pub fn model(&self, usual: &str) -> &'static str {
        let any = |is_it: fn(&Call) -> bool| {
            let mut operations = self.recording.operations.iter();
            operations.any(|operation| is_it(&operation.call))
        };
        if any(|call| matches!(call, Call::Cas(..)) || call.refused_value().is_some()) {
            return "cas-register";
        }
        if any(|call| matches!(call, Call::Append(_))) {
            return "kv-append";
        }
        if any(|call| matches!(call, Call::Add(_))) {
            let adds_others =
                any(|call| matches!(call, Call::Add(value) if !matches!(value, Value::Integer(_))));
            let reads_sum =
                any(|call| matches!(call, Call::Read(Some(Value::Integer(_) | Value::Text(_)))));
            let reads_list = any(|call| matches!(call, Call::Read(Some(Value::List(_)))));
            return if reads_list || adds_others && !reads_sum {
                "set"
            } else {
                "counter"
            };
        }
        let is_no_text = |call: &Call| {
            !matches!(
                call,
                Call::Read(None | Some(Value::Text(_))) | Call::Write(Value::Text(_))
            )
        };
        match usual == "kv-append" && !any(is_no_text) {
            true => "kv-append",
            false => "register",
        }
    }
}

impl IgnoredFields {
    /// The names of the fields, sorted. There is a limit to their number.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.fields.keys().map(String::as_str)
    }

    /// The number of successful reads without a field for their value.
    #[must_use]
    pub fn reads_without_value(&self) -> u64 {
        self.reads_without_value
    }

    pub(super) fn add(&mut self, names: Vec<String>) {
        self.note(names, false);
    }

    pub(super) fn add_read_without_value(&mut self, names: Vec<String>) {
        self.reads_without_value += 1;
        self.note(names, true);
    }

    fn note(&mut self, names: Vec<String>, may_be_result: bool) {
        for name in names {
            if self.fields.len() < MOST_FIELDS || self.fields.contains_key(&name) {
                *self.fields.entry(name).or_insert(true) &= may_be_result;
            }
        }
    }
}

const MOST_FIELDS: usize = 64;
