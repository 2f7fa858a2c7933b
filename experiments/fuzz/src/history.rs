//! What the writer of each version had read: rebuilt from a run's events, never from the store's clocks.

use bytes::Bytes;
use foldhash::fast::FixedState;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;
use tidemark_core::event::{Event, Invocation, Operation, OperationKind, Outcome};
use tidemark_core::id::OperationId;
use tidemark_core::span::Span;

/// What the writer of each version had read.
#[derive(Default)]
pub(super) struct Ancestry {
    places: HashMap<OperationId, usize, FixedState>,
    writes: Vec<WriteRecord>,
    /// The writes that delete, by index.
    deletes: Vec<usize>,
    /// The writes that the answer to each operation covers.
    answers: BTreeMap<OperationId, CausalPast>,
}

/// How long a key remembers a write that its client may send again, and how many such writes.
#[derive(Clone, Copy, Deserialize)]
pub(super) struct RetryMemory {
    within: Span,
    most: usize,
}

struct WriteRecord {
    /// Its index among the writes of its key.
    number: usize,
    past: CausalPast,
    key: Bytes,
    invoked: Duration,
    /// When its answer came, or a node last stored one of several attempts; `Duration::MAX` if its outcome is unknown.
    ended: Duration,
    /// Whether its client sent it more than once.
    is_repeated: bool,
}

/// The writes of one key that have reached a replica.
#[derive(Default)]
pub(super) struct ArrivedWrites {
    pub(super) writes: BTreeSet<OperationId>,
    numbers: WriteSet,
}

/// The writes that a context surely covers, and those that it may cover: an answer does not say which tombstones its read found.
#[derive(Clone, Default)]
struct CausalPast {
    surely: WriteSet,
    perhaps: WriteSet,
}

/// A set of writes of one key, by their numbers.
#[derive(Clone, Default)]
struct WriteSet(Vec<u64>);

impl Ancestry {
    pub(super) fn of(events: &[Event]) -> Self {
        let mut ancestry = Self::default();
        let mut counts: BTreeMap<&Bytes, usize> = BTreeMap::new();
        for event in events {
            match event {
                Event::Invoked(write) => {
                    let index = ancestry.writes.len();
                    ancestry.places.insert(write.id, index);
                    if write.kind == OperationKind::Delete {
                        ancestry.deletes.push(index);
                    }
                    let count = counts.entry(&write.key).or_default();
                    *count += 1;
                    ancestry.writes.push(WriteRecord {
                        number: *count - 1,
                        past: CausalPast::default(),
                        key: write.key.clone(),
                        invoked: write.invoked,
                        ended: Duration::MAX,
                        is_repeated: false,
                    });
                }
                Event::Returned(operation) => {
                    if let Some(index) = ancestry.places.get(&operation.id) {
                        let write = &mut ancestry.writes[*index];
                        write.is_repeated = operation.attempts > 1;
                        if operation.outcome != Outcome::Unknown {
                            write.ended = operation.returned;
                        }
                    }
                }
                Event::Stored(stored) => {
                    if let Some(index) = ancestry.places.get(&stored.operation)
                        && ancestry.writes[*index].is_repeated
                    {
                        let ended = &mut ancestry.writes[*index].ended;
                        *ended = stored.at.max(*ended);
                    }
                }
                _ => {}
            }
        }
        for event in events {
            match event {
                Event::Invoked(write) => ancestry.invoke(write),
                Event::Returned(operation) if operation.outcome == Outcome::Ok => {
                    ancestry.answer(operation);
                }
                _ => {}
            }
        }
        ancestry
    }

    /// When a write began; `None` if there is no such write.
    pub(super) fn begun(&self, write: OperationId) -> Option<Duration> {
        let index = self.places.get(&write)?;
        Some(self.writes[*index].invoked)
    }

    /// Whether the writer of `newer` had certainly read `older`.
    pub(super) fn had_read(&self, newer: OperationId, older: OperationId) -> bool {
        let places = (self.places.get(&newer), self.places.get(&older));
        let (Some(newer), Some(older)) = places else {
            return false;
        };
        self.writes[*newer]
            .past
            .surely
            .contains(self.writes[*older].number)
    }

    /// Whether a copy of a write that arrives at this time may be applied again: the write was sent more than once, and its key may have
    /// forgotten it.
    pub(super) fn may_be_forgotten(
        &self,
        write: OperationId,
        at: Duration,
        memory: RetryMemory,
    ) -> bool {
        let Some(index) = self.places.get(&write) else {
            return false;
        };
        let write = &self.writes[*index];
        let is_before = |other: &&WriteRecord| other.key == write.key && other.invoked <= at;
        let is_old = at.saturating_sub(write.invoked) > memory.within.0;
        write.is_repeated && (is_old || self.writes.iter().filter(is_before).count() > memory.most)
    }

    /// Whether this is a delete that was sent more than once, and took a new context each time.
    pub(super) fn is_repeated_delete(&self, write: OperationId) -> bool {
        let place = self
            .places
            .get(&write)
            .filter(|index| self.deletes.binary_search(index).is_ok());
        place.is_some_and(|index| {
            self.writes[*index].is_repeated && self.writes[*index].past.surely.is_empty()
        })
    }

    /// Notes that these writes have reached a replica.
    pub(super) fn reach<'a>(
        &self,
        reached: &mut ArrivedWrites,
        writes: impl IntoIterator<Item = &'a OperationId>,
    ) {
        for write in writes {
            reached.writes.insert(*write);
            if let Some(index) = self.places.get(write) {
                reached.numbers.insert(self.writes[*index].number);
            }
        }
    }

    /// The first write that reached a replica, and is neither held any more nor covered by what is held.
    pub(super) fn unexcused(
        &self,
        reached: &ArrivedWrites,
        held: &[OperationId],
    ) -> Option<OperationId> {
        let written = |write: &OperationId| Some(&self.writes[*self.places.get(write)?]);
        let mut excused = WriteSet::default();
        for held in held.iter().filter_map(written) {
            excused.insert(held.number);
            excused.join(&held.past.perhaps);
        }
        if excused.covers(&reached.numbers) {
            return None;
        }
        // A delete that is retried elsewhere takes a new context there, so it may supersede what has superseded it. Neither is held then.
        let all = || reached.writes.iter().filter_map(written);
        let deletes = self.deletes.iter().map(|index| &self.writes[*index]);
        for delete in deletes.filter(|it| it.is_repeated && it.past.surely.is_empty()) {
            let is_mutual = |other: &WriteRecord| {
                other.past.perhaps.contains(delete.number)
                    && delete.past.perhaps.contains(other.number)
            };
            if all().any(|other| other.key == delete.key && is_mutual(other)) {
                excused.insert(delete.number);
                excused.join(&delete.past.perhaps);
            }
        }
        let mut writes = reached.writes.iter().copied();
        writes.find(|write| written(write).is_some_and(|it| !excused.contains(it.number)))
    }

    fn invoke(&mut self, write: &Invocation) {
        let index = self.places[&write.id];
        let seen = write.context_from.and_then(|from| self.answers.get(&from));
        let mut past = seen.cloned().unwrap_or_default();
        // An update, or a delete without a context, supersedes the versions that its coordinator finds.
        let is_update = write.context_from == Some(write.id);
        if is_update || write.kind == OperationKind::Delete && past.surely.is_empty() {
            let until = self.writes[index].ended;
            let key = &self.writes[index].key;
            for (other, written) in self.writes.iter().enumerate() {
                if other != index && written.key == *key && written.invoked <= until {
                    past.perhaps.insert(written.number);
                }
            }
        }
        self.writes[index].past = past;
    }

    fn answer(&mut self, operation: &Operation) {
        let mut covered = CausalPast::default();
        let own = [operation.id];
        let versions = match operation.kind {
            OperationKind::Get => &operation.versions[..],
            OperationKind::Put | OperationKind::Delete => &own,
        };
        for index in versions.iter().filter_map(|write| self.places.get(write)) {
            covered.add_write(self.writes[*index].number, &self.writes[*index].past);
        }
        if operation.kind == OperationKind::Get {
            for index in &self.deletes {
                let written = &self.writes[*index];
                if written.key == operation.key && written.invoked <= operation.returned {
                    covered.perhaps.insert(written.number);
                    covered.perhaps.join(&written.past.perhaps);
                }
            }
        }
        self.answers.insert(operation.id, covered);
    }
}

impl CausalPast {
    fn add_write(&mut self, index: usize, past: &Self) {
        for (own, other) in [
            (&mut self.surely, &past.surely),
            (&mut self.perhaps, &past.perhaps),
        ] {
            own.insert(index);
            own.join(other);
        }
    }
}

impl WriteSet {
    fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    fn contains(&self, index: usize) -> bool {
        let word = self.0.get(index / 64);
        word.is_some_and(|word| word & (1 << (index % 64)) != 0)
    }

    fn covers(&self, other: &Self) -> bool {
        let own = self.0.iter().chain(std::iter::repeat(&0));
        other
            .0
            .iter()
            .zip(own)
            .all(|(other, own)| other & !own == 0)
    }

    fn insert(&mut self, index: usize) {
        if self.0.len() <= index / 64 {
            self.0.resize(index / 64 + 1, 0);
        }
        self.0[index / 64] |= 1 << (index % 64);
    }

    fn join(&mut self, other: &Self) {
        if self.0.len() < other.0.len() {
            self.0.resize(other.0.len(), 0);
        }
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            *own |= other;
        }
    }
}
