//! What became of each acknowledged write, judging by later reads: stable, stale, lost or never read.
//!
//! A read of the load *misses* a write that was complete when the read began if the answer neither returns nor supersedes it and no
//! delete excuses that. Any other read that began after the write's end *finds* it, as does an earlier read that returns it. A write is
//! *stable* if it was found and never missed, *stale* if it was missed but the last read found it, *lost* if the last read missed it,
//! and *never read* if no read could have found it. *Stable latency* is the time from a write's end to the start of the last read that
//! missed it, *lost latency* to that of the last read that found it; 0 if there was none. Reads of a key are ordered by their return.
//!
//! Departs from Jepsen, whose set only grows, so that a missing element is lost: here a superseding write stands for the
//! element. Jepsen counts `:stale` elements among the `:stable` ones; here they are separate, so that the four classes add up.
//!
//! Reference: K. Kingsbury, `jepsen.checker/set-full`, Jepsen 0.1.12 (2019).

use super::lost_updates::OverwrittenUpdates;
use super::{MAX_TRACKED, Metric, ObservedEvent, RunContext};
use crate::measured::WriteLifecycle as Figures;
use crate::tally::BlockCounts;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind, Outcome};
use tidemark_core::id::OperationId;
use tidemark_stats::lookup::{grown, lacking};
use tidemark_stats::spread::{Distribution, MS};
use tidemark_verdict::MissingObservations;

/// Follows each acknowledged write through the later reads of its key.
#[derive(Default)]
pub(crate) struct Lifecycle {
    /// The reads of each key and its unread writes, indexed by the number that the `StalenessJudge` has given the key.
    keys: Vec<KeyReads>,
    writes: u64,
    /// The number of acknowledged writes that supersede an earlier write. They are counted per 250 ms of the run, by the time at which they
    /// returned.
    pub(super) updates: BlockCounts,
    overwritten: OverwrittenUpdates,
    duplicates: u64,
    missed: BTreeMap<OperationId, MissedWrite>,
    left_out: u64,
}

/// The reads of one key, and the key's acknowledged writes that no read has followed yet.
#[derive(Default)]
struct KeyReads {
    reads: u64,
    /// When the last read of the key began.
    read: Duration,
    /// The latest acknowledged writes that no read has followed yet, each with the time of its acknowledgement.
    unread: Vec<(OperationId, Duration)>,
    /// The number of further writes that no read has followed yet. They were dropped from `unread` to save memory.
    unread_before: u64,
}

/// An acknowledged write that at least one read has missed.
pub(crate) struct MissedWrite {
    key: usize,
    pub(super) finish: Duration,
    /// The start of the last read that missed the write.
    pub(super) absent: Duration,
    /// The position of the last read that missed the write among all reads of the key, counted from 1.
    number: u64,
    /// The start of the last read that found the write before it was missed.
    pub(crate) present: Option<Duration>,
    /// The start of the first read in the latest series of reads that missed the write.
    pub(crate) absent_since: Duration,
    /// True if the write is an update, and the last read that missed it returned a concurrent update in its place.
    pub(super) is_lost_update: bool,
}

impl Metric for Lifecycle {
    type Figures = Figures;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        let Some(key) = seen.key else {
            return;
        };
        self.overwritten.increments.observe(seen);
        if let Event::Returned(write) = seen.event
            && write.kind != OperationKind::Get
            && write.outcome == Outcome::Ok
        {
            self.writes += 1;
            self.overwritten.add(write, key, seen.judge);
            if seen.judge.is_update(write.id) {
                self.updates.add(seen.phases.block(write.returned), false);
            }
            grown(&mut self.keys, key).add((write.id, write.returned));
        }
        if let Event::Returned(read) = seen.event
            && read.is_replica_read()
            && (seen.place.is_some() || seen.is_closing_read)
        {
            self.read(seen, read, key);
        }
    }

    fn report(&self, run: &RunContext<'_>) -> Figures {
        let mut stable_latency = Distribution::default();
        let mut lost_latency = Distribution::default();
        let mut lost = Vec::new();
        for (id, write) in &self.missed {
            if self.is_lost(write) {
                let present = write.present.unwrap_or_default();
                lost_latency.add_time(present.saturating_sub(write.finish));
                lost.push(*id);
            } else {
                stable_latency.add_time(write.absent.saturating_sub(write.finish));
            }
        }
        let missed = self.missed.len() as u64;
        let unread = |key: &KeyReads| key.unread_before + key.unread.len() as u64;
        let never_read = self.keys.iter().map(unread).sum();
        let known = missed + never_read + self.left_out;
        let stable = self.writes.saturating_sub(known);
        stable_latency.add_many(0, stable);
        let (lost_updates, lost_update_witnesses) = super::lost_updates::lost_updates(self, run);
        Figures {
            writes: self.writes,
            stable,
            stale: missed - lost.len() as u64,
            lost: lost.len() as u64,
            never_read,
            stable_latency_ms: stable_latency.spread(MS),
            lost_latency_ms: lost_latency.spread(MS),
            duplicates: self.duplicates,
            witnesses: example_names(lost),
            window_ms: super::window::windows(self).spread(MS),
            lost_updates,
            lost_update_witnesses,
        }
    }

    fn missing(&self, _: &RunContext<'_>) -> Vec<MissingObservations> {
        let is_counted = |write: &&MissedWrite| write.is_lost_update && self.is_lost(write);
        let counted = self.missed.values().filter(is_counted).count();
        Vec::from_iter(self.overwritten.beyond(counted as u64))
    }

    fn left_out(&self) -> u64 {
        self.left_out
    }
}

impl KeyReads {
    /// Adds an acknowledged write to `unread`, the writes that no read has followed yet. If that list is full, its older half is dropped
    /// and only counted. That is enough, because the next read finds those writes, or writes that superseded them.
    fn add(&mut self, write: (OperationId, Duration)) {
        if self.unread.len() == MAX_UNREAD {
            self.unread.drain(..MAX_UNREAD / 2);
            self.unread_before += (MAX_UNREAD / 2) as u64;
        }
        self.unread.push(write);
    }
}

impl Lifecycle {
    /// The writes that at least one read has missed.
    pub(super) fn missed(&self) -> impl Iterator<Item = (OperationId, &MissedWrite)> {
        self.missed.iter().map(|(id, write)| (*id, write))
    }

    /// The record of a write if it is lost, which means that the last read of its key missed it.
    pub(crate) fn lost(&self, id: OperationId) -> Option<&MissedWrite> {
        self.missed.get(&id).filter(|write| self.is_lost(write))
    }

    /// True if the last read of the write's key missed it.
    pub(super) fn is_lost(&self, write: &MissedWrite) -> bool {
        write.number == self.keys[write.key].reads
    }

    /// Updates the writes of the key with number `index` according to which of them a read found or missed.
    fn read(&mut self, seen: &ObservedEvent<'_>, read: &Operation, index: usize) {
        let versions = &read.versions;
        self.duplicates += u64::from(lacking(versions, &[]).len() < versions.len());
        let key = grown(&mut self.keys, index);
        key.reads += 1;
        key.unread_before = 0;
        let missed = seen.judge.missed();
        let previous_read = key.read;
        let missing: BTreeSet<OperationId> = missed.iter().map(|(id, _)| *id).collect();

        // A write is no longer unread once a read begins after it, returns it or misses it. If this read misses it, no read has found it.
        let mut never_found = BTreeSet::new();
        key.unread.retain(|(id, finish)| {
            let is_missed = missing.contains(id);
            if is_missed {
                never_found.insert(*id);
            }
            *finish >= read.invoked && !versions.contains(id) && !is_missed
        });

        // Start or continue the record of every write that this read missed.
        for (id, finish) in missed {
            if self.missed.len() == MAX_TRACKED && !self.missed.contains_key(id) {
                self.left_out += 1;
                continue;
            }
            let last_found = (!never_found.contains(id)).then_some(previous_read);
            let is_lost_update = seen.judge.is_update(*id)
                && (versions.iter()).any(|other| {
                    seen.judge.is_update(*other) && !seen.judge.supersedes(*id, *other)
                });
            let write = self.missed.entry(*id).or_insert(MissedWrite {
                key: index,
                finish: *finish,
                absent: read.invoked,
                number: key.reads,
                present: last_found,
                absent_since: read.invoked,
                is_lost_update,
            });
            if write.number + 1 < key.reads {
                // The previous read did not miss the write, so it has disappeared again.
                write.present = Some(previous_read);
                write.absent_since = read.invoked;
            }
            write.absent = read.invoked.max(write.absent);
            write.number = key.reads;
            write.is_lost_update = is_lost_update;
        }

        // An empty vector would keep its buffer, and a run may have very many keys.
        if key.unread.is_empty() {
            key.unread = Vec::new();
        }
        key.read = read.invoked;
    }
}

/// The names of the first few writes, as examples for the report.
pub(super) fn example_names(writes: Vec<OperationId>) -> Vec<String> {
    let first = writes.iter().take(MAX_WITNESSES);
    first.map(OperationId::to_string).collect()
}

const MAX_WITNESSES: usize = 5;
/// The maximum number of unread writes that are listed for one key.
const MAX_UNREAD: usize = 1 << 10;
