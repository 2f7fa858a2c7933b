//! The causal history of writes: which versions the writer of each version had read.
//!
//! It is rebuilt from the events of a run, never from the store's own clocks, so that it can check those clocks.

use super::message_faults::reaches_coordinator_across_restart;
use bytes::Bytes;
use foldhash::fast::FixedState;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;
use tidemark_core::event::{Event, Invocation, Operation, OperationKind, Outcome};
use tidemark_core::id::OperationId;
use tidemark_core::message::Method;
use tidemark_replica::properties::RetryMemory;

/// For each write of a run, the earlier writes that its writer had read, and that it may therefore supersede.
#[derive(Default)]
pub(crate) struct Ancestry {
    /// The index of each write in `writes`.
    index_of: HashMap<OperationId, usize, FixedState>,
    /// All writes, in the order in which they began.
    writes: Vec<WriteRecord>,
    keys: HashMap<Bytes, KeyWrites, FixedState>,
    /// The writes that the context in the answer to a successful operation covers. It has only the operations whose context a write has
    /// used, and those of several keys.
    answers: BTreeMap<OperationId, CausalPast>,
}

/// The writes of one key.
#[derive(Default)]
struct KeyWrites {
    /// When each write began, by its [number](WriteRecord::number).
    starts: Vec<Duration>,
    /// The indexes of the deletes in [`Ancestry::writes`], in ascending order.
    deletes: Vec<usize>,
    /// While pasts are computed: the deletes that have theirs, and all that they may supersede.
    deleted: WriteSet,
    /// How many of the `deletes` are in `deleted`.
    deletes_with_past: usize,
}

/// What the history says about one write.
struct WriteRecord {
    /// The position of the write among the writes of its key. A [`WriteSet`] uses this number as the index of the write's bit.
    number: usize,
    /// The writes that the context of this write covers.
    past: CausalPast,
    key: Bytes,
    invoked: Duration,
    /// When the write's answer came or, if that is later, when a node last stored one of its retries.
    /// `Duration::MAX` if its outcome is unknown.
    ended: Duration,
    /// True if the client sent the write more than once, or if it is a delete that its coordinator carried out again after a restart.
    is_repeated: bool,
}

/// The writes of one key that have reached a replica.
#[derive(Default)]
pub(crate) struct ArrivedWrites {
    pub(crate) writes: BTreeSet<OperationId>,
    /// The writes that have reached the replica, as a bit set for fast comparisons.
    numbers: WriteSet,
}

/// The writes that a context covers. There is a lower and an upper bound, because an answer does not say which tombstones its read found.
#[derive(Clone, Default)]
struct CausalPast {
    /// The writes that the context certainly covers.
    surely: WriteSet,
    /// The writes that a causal context may cover. This upper bound includes the writes that it certainly covers (`surely`).
    perhaps: WriteSet,
}

/// A set of writes of one key, as a bit set over their [numbers](WriteRecord::number).
#[derive(Clone, Default)]
struct WriteSet(Vec<u64>);

impl Ancestry {
    /// Rebuilds the ancestry of all writes from the events of a run.
    pub(crate) fn of(events: &[Event]) -> Self {
        // The past of a write can include writes that begin after it, so all writes are listed first.
        let mut ancestry = Self::list_writes(events);
        let contexts = events.iter().filter_map(|event| match event {
            Event::Invoked(write) => write.context_from,
            _ => None,
        });
        let used_contexts: HashSet<_, FixedState> = contexts.collect();
        for event in events {
            match event {
                Event::Invoked(write) => ancestry.compute_past(write),
                Event::Returned(operation)
                    if operation.outcome == Outcome::Ok
                        && (operation.part_of.is_some()
                            || used_contexts.contains(&operation.id)) =>
                {
                    ancestry.compute_answer(operation)
                }
                _ => {}
            }
        }
        ancestry
    }

    /// Lists the writes of a run with their times. Their causal pasts are left empty, to be computed later.
    fn list_writes(events: &[Event]) -> Self {
        let mut ancestry = Self::default();
        for event in events {
            match event {
                Event::Invoked(write) => {
                    let index = ancestry.writes.len();
                    ancestry.index_of.insert(write.id, index);
                    let key = ancestry.keys.entry(write.key.clone()).or_default();
                    if write.kind == OperationKind::Delete {
                        key.deletes.push(index);
                    }
                    key.starts.push(write.invoked);
                    ancestry.writes.push(WriteRecord {
                        number: key.starts.len() - 1,
                        past: CausalPast::default(),
                        key: write.key.clone(),
                        invoked: write.invoked,
                        ended: Duration::MAX,
                        is_repeated: false,
                    });
                }
                Event::Returned(operation) => {
                    if let Some(index) = ancestry.index_of.get(&operation.id) {
                        let write = &mut ancestry.writes[*index];
                        write.is_repeated = operation.attempts > 1;
                        if operation.outcome != Outcome::Unknown {
                            write.ended = operation.returned;
                        }
                    }
                }
                Event::Stored(stored) => {
                    let Some(index) = ancestry.index_of.get(&stored.operation) else {
                        continue;
                    };
                    let write = &mut ancestry.writes[*index];
                    write.is_repeated |= stored.method == Method::Delete
                        && stored.at > write.ended
                        && reaches_coordinator_across_restart(events, stored.operation);
                    // Another copy of a repeated write can still be stored after the client has its answer.
                    if write.is_repeated {
                        write.ended = stored.at.max(write.ended);
                    }
                }
                _ => {}
            }
        }
        ancestry
    }

    /// When a write began; `None` if there is no such write.
    pub(crate) fn begun(&self, write: OperationId) -> Option<Duration> {
        Some(self.record(write)?.invoked)
    }

    /// What is known about a write; `None` if the history does not have its beginning.
    fn record(&self, write: OperationId) -> Option<&WriteRecord> {
        Some(&self.writes[*self.index_of.get(&write)?])
    }

    /// True if the writer of `newer` had certainly read `older`.
    pub(crate) fn had_read(&self, newer: OperationId, older: OperationId) -> bool {
        let writes = self.record(newer).zip(self.record(older));
        writes.is_some_and(|(newer, older)| newer.past.surely.contains(older.number))
    }

    /// True if a successful part of a read of several keys may have returned `write`, or may have found a version that supersedes it. Also
    /// true if the read or the write is unknown.
    pub(crate) fn may_cover(&self, read: OperationId, write: OperationId) -> bool {
        let known = self.answers.get(&read).zip(self.record(write));
        known.is_none_or(|(answer, write)| answer.perhaps.contains(write.number))
    }

    /// True if the store may apply a retry of `write` a second time. That requires that the client sent the write more than once, and that
    /// the store may have forgotten the write by the time `at`, when the retry arrives.
    pub(crate) fn may_be_forgotten(
        &self,
        write: OperationId,
        at: Duration,
        memory: RetryMemory,
    ) -> bool {
        let Some(write) = self.record(write) else {
            return false;
        };
        let is_old = at.saturating_sub(write.invoked) > memory.within.0;
        write.is_repeated && (is_old || self.keys[&write.key].begun_by(at) > memory.most as usize)
    }

    /// True if a write is a delete without a context that its client sent more than once. Each attempt then supersedes whatever its
    /// coordinator finds.
    pub(crate) fn is_repeated_delete(&self, write: OperationId) -> bool {
        self.index_of.get(&write).is_some_and(|index| {
            let write = &self.writes[*index];
            let is_delete = self.keys[&write.key].deletes.binary_search(index).is_ok();
            is_delete && write.is_repeated_without_context()
        })
    }

    /// Adds `writes` to the set of writes that have reached a replica.
    pub(crate) fn add_arrivals<'a>(
        &self,
        reached: &mut ArrivedWrites,
        writes: impl IntoIterator<Item = &'a OperationId>,
    ) {
        for write in writes {
            reached.writes.insert(*write);
            if let Some(index) = self.index_of.get(write) {
                reached.numbers.insert(self.writes[*index].number);
            }
        }
    }

    /// Finds the first write that a replica has dropped wrongly: the write had reached the replica, is not among the replica's `versions`
    /// any more, and none of these versions may have superseded it.
    pub(crate) fn wrongly_dropped(
        &self,
        reached: &ArrivedWrites,
        versions: &[OperationId],
    ) -> Option<OperationId> {
        let record_of = |write: &OperationId| self.record(*write);
        let mut accounted_for = WriteSet::default();
        for version in versions.iter().filter_map(record_of) {
            accounted_for.insert(version.number);
            accounted_for.join(&version.past.perhaps);
        }
        if accounted_for.covers(&reached.numbers) {
            return None;
        }
        // A delete that is retried on another node takes a new context there, so it may supersede a write that has superseded it.
        // The replica then holds neither of the two.
        let key = &reached.writes.iter().find_map(record_of)?.key;
        let deletes = (self.keys[key].deletes.iter()).map(|index| &self.writes[*index]);
        for delete in deletes.filter(|delete| delete.is_repeated_without_context()) {
            let supersede_each_other = |write: &WriteRecord| {
                write.past.perhaps.contains(delete.number)
                    && delete.past.perhaps.contains(write.number)
            };
            if reached
                .writes
                .iter()
                .filter_map(record_of)
                .any(supersede_each_other)
            {
                accounted_for.insert(delete.number);
                accounted_for.join(&delete.past.perhaps);
            }
        }
        let mut writes = reached.writes.iter().copied();
        writes.find(|write| {
            record_of(write).is_some_and(|record| !accounted_for.contains(record.number))
        })
    }

    /// Computes and stores the causal past of a write: the writes that its context covers. The client took that context from the answer
    /// to an earlier operation.
    fn compute_past(&mut self, write: &Invocation) {
        let index = self.index_of[&write.id];
        let context = write.context_from.and_then(|from| self.answers.get(&from));
        let mut past = context.cloned().unwrap_or_default();
        let record = &mut self.writes[index];
        let key = self.keys.get_mut(&write.key).expect("all keys are listed");
        // An update, or a delete without a context, supersedes the versions that its coordinator finds.
        let is_update = write.context_from == Some(write.id);
        if is_update || write.kind == OperationKind::Delete && past.surely.is_empty() {
            let mut begun = WriteSet::below(key.begun_by(record.ended));
            begun.remove(record.number);
            past.perhaps.join(&begun);
        }
        if write.kind == OperationKind::Delete {
            key.deleted.insert(record.number);
            key.deleted.join(&past.perhaps);
            key.deletes_with_past += 1;
        }
        record.past = past;
    }

    /// Computes which writes the context in the answer to a successful operation covers. For a read, these are the versions that it
    /// returned, and for a write the write itself, each with its past.
    fn compute_answer(&mut self, operation: &Operation) {
        let mut covered = CausalPast::default();
        let own_write = [operation.id];
        let versions = match operation.kind {
            OperationKind::Get => &operation.versions[..],
            OperationKind::Put | OperationKind::Delete => &own_write,
        };
        for index in versions.iter().filter_map(|write| self.index_of.get(write)) {
            covered.add_write(self.writes[*index].number, &self.writes[*index].past);
        }
        // A read does not list the tombstones that it found, so it may cover any delete of its key that began before it returned.
        if operation.kind == OperationKind::Get
            && let Some(key) = self.keys.get(&operation.key)
        {
            covered.perhaps.join(&key.deleted);
            let later = key.deletes[key.deletes_with_past..].iter();
            let later = later.map(|index| &self.writes[*index]);
            for delete in later.take_while(|delete| delete.invoked <= operation.returned) {
                covered.perhaps.insert(delete.number);
            }
        }
        self.answers.insert(operation.id, covered);
    }
}

impl KeyWrites {
    /// The number of writes that began at or before `at`.
    fn begun_by(&self, at: Duration) -> usize {
        self.starts.partition_point(|start| *start <= at)
    }
}

impl WriteRecord {
    /// True if the write is repeated, and its context is not known to cover any write.
    fn is_repeated_without_context(&self) -> bool {
        self.is_repeated && self.past.surely.is_empty()
    }
}

impl CausalPast {
    /// Adds a write, given by its number, together with that write's own past.
    fn add_write(&mut self, number: usize, past: &Self) {
        self.surely.insert(number);
        self.surely.join(&past.surely);
        self.perhaps.insert(number);
        self.perhaps.join(&past.perhaps);
    }
}

impl WriteSet {
    /// The writes whose numbers are below `end`.
    fn below(end: usize) -> Self {
        let mut words = vec![u64::MAX; end / 64];
        words.push((1 << (end % 64)) - 1);
        Self(words)
    }

    fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    fn contains(&self, index: usize) -> bool {
        let word = self.0.get(index / 64);
        word.is_some_and(|word| word & (1 << (index % 64)) != 0)
    }

    /// True if every write in `other` is also in this set.
    fn covers(&self, other: &Self) -> bool {
        let own_words = self.0.iter().chain(std::iter::repeat(&0));
        other
            .0
            .iter()
            .zip(own_words)
            .all(|(other_word, own_word)| other_word & !own_word == 0)
    }

    fn insert(&mut self, index: usize) {
        if self.0.len() <= index / 64 {
            self.0.resize(index / 64 + 1, 0);
        }
        self.0[index / 64] |= 1 << (index % 64);
    }

    fn remove(&mut self, index: usize) {
        if let Some(word) = self.0.get_mut(index / 64) {
            *word &= !(1 << (index % 64));
        }
    }

    /// Adds all writes of `other` to this set.
    fn join(&mut self, other: &Self) {
        if self.0.len() < other.0.len() {
            self.0.resize(other.0.len(), 0);
        }
        for (own_word, other_word) in self.0.iter_mut().zip(&other.0) {
            *own_word |= other_word;
        }
    }
}
