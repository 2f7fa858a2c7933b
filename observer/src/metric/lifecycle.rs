//! What became of each acknowledged write, judging by later reads: stable, stale, lost or never read.
//!
//! A read of the load *misses* a write that was complete when the read began if the answer neither returns nor supersedes it and no
//! delete excuses that. Any other read that began after the write's end *finds* it, as does an earlier read that returns it. A write is
//! *stable* if it was found and never missed, *stale* if it was missed but the last read found it, *lost* if the last read missed it,
//! and *never read* if no read could have found it. *Stable latency* is the time from a write's end to the start of the last read that
//! missed it, *lost latency* to that of the last read that found it; 0 if there was none. Reads of a key are ordered by their return.
//!
//! The *inconsistency window* of a write that some read missed lasts from the write's end until the start of the last such read.
//!
//! An *update* is a write that supersedes something. An acknowledged update is a *lost update* if the last read of its key missed it, and
//! returned another update that neither supersedes it nor is superseded by it. That cannot see an update that a concurrent one has replaced
//! for good, as in a store that keeps one value. No read misses such an update. These are missing observations, so that a goal on lost
//! updates does not pass.
//!
//! Departs from Jepsen, whose set only grows, so that a missing element is lost: here a superseding write stands for the
//! element. Jepsen counts `:stale` elements among the `:stable` ones; here they are separate, so that the four classes add up.
//!
//! Reference: K. Kingsbury, `jepsen.checker/set-full`, Jepsen 0.1.12 (2019). For windows: H. Wada et al., “Data consistency
//! properties and the trade-offs in commercial cloud storages”, CIDR 2011; D. Bermbach, S. Tai, “Eventual consistency: how soon is
//! eventual?”, MW4SOC 2011. For lost updates: H. Berenson et al., “A critique of ANSI SQL isolation levels”, SIGMOD 1995, §4.1 (P4).

use super::lost_increments::LostIncrements;
use super::{MAX_TRACKED, Metric, MetricDefinition, ObservedEvent, Recorder, RunContext};
use crate::definition::{
    Basis, Direction, Events, FigureDefinition as Figure, Flaw, Quantity, STALE_READ, Subject,
};
use crate::judge::{ConflictModel, StalenessJudge};
use crate::scoped::{Share, Spread, Sum};
use crate::value::EXAMPLES;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind, Outcome};
use tidemark_core::id::OperationId;
use tidemark_stats::lookup::{FastMap, grown, lacking};
use tidemark_stats::packed::PackedDuration;
use tidemark_verdict::{Chance, MissingObservations, ObservationKind};

#[rustfmt::skip]
pub(super) const DEFINITION: MetricDefinition = MetricDefinition::typed(&[
    Figure::new("lost_updates", "lost updates", Subject::Anomaly, Quantity::Share, Direction::LowerIsBetter, UPDATES).of_operations(),
    Figure::new("writes_stale", "writes that a read missed", Subject::Anomaly, Quantity::Count, Direction::LowerIsBetter, LATER_READS).of_operations(),
    Figure::new("writes_lost", "writes that the last reads missed", Subject::Anomaly, Quantity::Count, Direction::LowerIsBetter, LAST_READS).of_operations(),
    Figure::new("writes_stable", "writes that no read missed", Subject::Reads, Quantity::Count, Direction::HigherIsBetter, LATER_READS).of_operations(),
    Figure::new("writes_never_read", "writes never read", Subject::Writes, Quantity::Count, Direction::Neutral, ACKNOWLEDGEMENTS).of_operations(),
    Figure::new("stable_latency_mean_ms", "time until a write is stable", Subject::Reads, Quantity::Milliseconds, Direction::LowerIsBetter, WINDOWS).of_operations()
        .mean_of("stable_latency").ruled_by_rare_runs(),
    Figure::new("lost_latency_mean_ms", "time until a write is lost", Subject::Anomaly, Quantity::Milliseconds, Direction::SizeOf(LOST_WRITE), LAST_READS).of_operations()
        .mean_of("lost_latency").ruled_by_rare_runs(),
    Figure::new("inconsistency_window_mean_ms", "inconsistency window", Subject::Reads, Quantity::Milliseconds, Direction::SizeOf(STALE_READ), WINDOWS).of_operations()
        .mean_of("inconsistency_window"),
]);

/// The one figure that counts reads. Lists of figures have it among the others about reads.
#[rustfmt::skip]
pub(super) const OF_READS: MetricDefinition = MetricDefinition::typed(&[
    Figure::new("duplicates", "writes returned twice by one read", Subject::Anomaly, Quantity::Count, Direction::LowerIsBetter, RETURNED_WRITES).of_operations(),
]);

/// A group of lost writes that may all be due to the same faults. It is used for stores other than Tidemark's own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LossEpisode {
    /// The names of the faults that were in force at a time when the writes may have disappeared.
    pub faults: Vec<String>,
    /// The number of writes that were lost.
    pub writes: u64,
    /// When the first of the lost writes began, in seconds since the run's epoch.
    pub from_s: f64,
    /// When the last of the lost writes began, in seconds since the run's epoch.
    pub until_s: f64,
    /// The first few lost writes, each with its key.
    pub examples: Vec<String>,
}

/// Follows each acknowledged write through the later reads of its key.
#[derive(Default)]
pub(crate) struct Lifecycle {
    /// The reads of each key and its unread writes, indexed by the number that the `StalenessJudge` has given the key.
    keys: Vec<KeyReads>,
    /// One observation of 0 for each acknowledged write, at the time of its acknowledgement.
    writes: Sum,
    /// The acknowledged writes that supersede an earlier write.
    updates: Share,
    overwritten: OverwrittenUpdates,
    duplicates: Sum,
    /// The writes that reads have missed, by the number of their key.
    missed: FastMap<usize, KeyMisses>,
    /// The number of writes in `missed`.
    tracked: usize,
    /// The missed writes for which `missed` had no room.
    left_out: Sum,
}

/// The reads of one key, and the key's acknowledged writes that no read has followed yet.
#[derive(Default)]
struct KeyReads {
    reads: u64,
    /// When the last read of the key began.
    read: Duration,
    /// The latest acknowledged writes that no read has followed yet, each with the time of its acknowledgement.
    unread: Vec<(OperationId, Duration)>,
    /// Further writes that no read has followed yet. They were dropped from `unread` to save memory.
    unread_before: Sum,
}

/// The writes of one key that reads have missed. They lie side by side, because one read may miss thousands.
#[derive(Default)]
struct KeyMisses {
    /// The position of each write in `writes`, counted from 1, by its index among the writes of the key.
    positions: Vec<Option<NonZeroU32>>,
    writes: Vec<MissedWrite>,
}

/// An acknowledged write that at least one read has missed.
pub(crate) struct MissedWrite {
    id: OperationId,
    finish: PackedDuration,
    /// The start of the last read that missed the write.
    absent: PackedDuration,
    /// The position of the last read that missed the write among all reads of the key, counted from 1.
    number: u64,
    /// The start of the last read that found the write before it was missed.
    pub(crate) present: Option<PackedDuration>,
    /// The start of the first read in the latest series of reads that missed the write.
    pub(crate) absent_since: PackedDuration,
    /// True if the write is an update, and the last read that missed it returned a concurrent update in its place.
    is_lost_update: bool,
}

impl Metric for Lifecycle {
    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        let Some(key) = seen.key else {
            return;
        };
        self.overwritten.increments.observe(seen);
        if let Event::Returned(write) = seen.event
            && write.kind != OperationKind::Get
            && write.outcome == Outcome::Ok
        {
            let place = seen.place_of(Some(write.id.issuer()), write.returned);
            self.writes.add(place, false);
            self.overwritten.add(write, key, seen.judge);
            if seen.judge.is_update(write.id) {
                self.updates.add(place, false);
            }
            grown(&mut self.keys, key).add((write.id, write.returned), seen);
        }
        if let Event::Returned(read) = seen.event
            && read.is_replica_read()
            && (seen.place.is_some() || seen.is_closing_read)
        {
            self.read(seen, read, key);
        }
    }

    fn report(&self, recorder: &mut Recorder<'_>) {
        let run = recorder.run;
        let [mut stale, mut lost, mut never_read] = [(); 3].map(|()| Sum::default());
        let [mut stable_latency, mut lost_latency, mut windows] =
            [(); 3].map(|()| Spread::default());
        let mut updates = self.updates.clone();
        let mut lost_examples = Vec::new();
        let mut missed = Vec::from_iter(self.missed());
        missed.sort_unstable_by_key(|(write, _)| write.id);
        for (write, is_lost) in missed {
            let (id, finish) = (write.id, write.finish.time());
            let place = run.place_of(id, finish);
            let window = write.absent.time().saturating_sub(finish);
            windows.add_time(place, window);
            if !is_lost {
                stale.mark(place, 1);
                stable_latency.add_time(place, window);
                continue;
            }
            lost.mark(place, 1);
            let present = write.present.map_or(Duration::ZERO, PackedDuration::time);
            lost_latency.add_time(place, present.saturating_sub(finish));
            if lost_examples.len() < EXAMPLES {
                lost_examples.push(id.to_string());
            }
            if write.is_lost_update {
                updates.mark(place);
                updates.add_example(id);
            }
        }
        for key in &self.keys {
            never_read = never_read.plus(&key.unread_before);
            for (id, finish) in &key.unread {
                never_read.mark(run.place_of(*id, *finish), 1);
            }
        }
        let others = [&stale, &lost, &never_read, &self.left_out].into_iter();
        let stable = others.fold(self.writes.clone(), Sum::plus).negated();
        stable_latency.add_zeros(&stable);

        recorder.sum("writes_stable", &stable, &self.writes);
        recorder.sum("writes_stale", &stale, &self.writes);
        recorder.sum("writes_lost", &lost, &self.writes);
        recorder.add_examples("writes_lost", lost_examples);
        recorder.sum("writes_never_read", &never_read, &self.writes);
        recorder.sum("duplicates", &self.duplicates, &self.writes);
        recorder.spread("stable_latency_mean_ms", &stable_latency);
        recorder.spread("lost_latency_mean_ms", &lost_latency);
        recorder.spread("inconsistency_window_mean_ms", &windows);
        recorder.share("lost_updates", &updates);
    }

    fn missing(&self, _: &RunContext<'_>) -> Vec<MissingObservations> {
        let counted = self
            .lost()
            .filter(|(_, write)| write.is_lost_update)
            .count();
        Vec::from_iter(self.overwritten.beyond(counted as u64))
    }

    fn left_out(&self) -> u64 {
        self.left_out.whole().sum
    }
}

impl KeyReads {
    /// Adds an acknowledged write to `unread`, the writes that no read has followed yet. If that list is full, its older half is dropped
    /// and only counted. That is enough, because the next read finds those writes, or writes that superseded them.
    fn add(&mut self, write: (OperationId, Duration), seen: &ObservedEvent<'_>) {
        if self.unread.len() == MAX_UNREAD {
            for (id, finish) in self.unread.drain(..MAX_UNREAD / 2) {
                self.unread_before
                    .mark(seen.place_of(Some(id.issuer()), finish), 1);
            }
        }
        self.unread.push(write);
    }

    /// Removes a write from `unread`, and returns whether it was there.
    fn take_unread(&mut self, write: OperationId) -> bool {
        let before = self.unread.len();
        self.unread.retain(|(id, _)| *id != write);
        self.unread.len() < before
    }
}

impl Lifecycle {
    /// The writes that the last read of their key missed, in any order.
    pub(crate) fn lost(&self) -> impl Iterator<Item = (OperationId, &MissedWrite)> {
        let missed = self.missed();
        missed.filter_map(|(write, is_lost)| is_lost.then_some((write.id, write)))
    }

    /// The writes that any read missed, in any order, each with whether the last read of its key did.
    fn missed(&self) -> impl Iterator<Item = (&MissedWrite, bool)> {
        self.missed.iter().flat_map(|(key, misses)| {
            let reads = self.keys[*key].reads;
            (misses.writes.iter()).map(move |write| (write, write.number == reads))
        })
    }

    /// Updates the writes of the key with number `index` according to which of them a read found or missed.
    fn read(&mut self, seen: &ObservedEvent<'_>, read: &Operation, index: usize) {
        let versions = &read.versions;
        if lacking(versions, &[]).len() < versions.len() {
            self.duplicates
                .add(seen.place_of(Some(read.id.issuer()), read.intended), true);
        }
        let key = grown(&mut self.keys, index);
        key.reads += 1;
        key.unread_before = Sum::default();
        if !seen.judge.missed().is_empty() {
            self.note_missed(seen, read, index);
        }

        let key = &mut self.keys[index];
        // A write is also no longer unread once a read begins after it or returns it.
        key.unread
            .retain(|(id, finish)| *finish >= read.invoked && !versions.contains(id));

        // An empty vector would keep its buffer, and a run may have very many keys.
        if key.unread.is_empty() {
            key.unread = Vec::new();
        }
        key.read = read.invoked;
    }

    /// Starts or continues the record of every write that a read of the key with number `index` has missed. Such a write is no longer
    /// unread.
    fn note_missed(&mut self, seen: &ObservedEvent<'_>, read: &Operation, index: usize) {
        let key = &mut self.keys[index];
        let KeyMisses { positions, writes } = self.missed.entry(index).or_default();
        let start = PackedDuration::of(read.invoked);
        let previous_start = PackedDuration::of(key.read);
        let missed = seen.judge.missed().iter();
        for ((id, finish), details) in missed.zip(seen.judge.miss_details()) {
            let position = grown(positions, details.index as usize);
            let Some(position) = position else {
                let was_never_found = key.take_unread(*id);
                if self.tracked == MAX_TRACKED {
                    let place = seen.place_of(Some(id.issuer()), *finish);
                    self.left_out.mark(place, 1);
                    continue;
                }
                writes.push(MissedWrite {
                    id: *id,
                    finish: PackedDuration::of(*finish),
                    absent: start,
                    number: key.reads,
                    present: (!was_never_found).then_some(previous_start),
                    absent_since: start,
                    is_lost_update: details.is_displaced_update,
                });
                *position = NonZeroU32::new(writes.len() as u32);
                self.tracked += 1;
                continue;
            };

            let write = &mut writes[position.get() as usize - 1];
            if write.number + 1 < key.reads {
                // The previous read did not miss the write, so it has disappeared again.
                write.present = Some(previous_start);
                write.absent_since = start;
            }
            write.absent = start.max(write.absent);
            write.number = key.reads;
            write.is_lost_update = details.is_displaced_update;
        }
    }
}

/// Counts the updates that have no lasting effect, whether or not a read misses them.
#[derive(Default)]
struct OverwrittenUpdates {
    /// The update of each key that was acknowledged last, by the key's number.
    latest: Vec<Option<OperationId>>,
    /// The pairs of concurrent updates in a store that keeps only one of them.
    pairs: u64,
    /// The totals of counters show exactly how many increments were lost, in any store.
    increments: LostIncrements,
}

impl OverwrittenUpdates {
    /// Compares an acknowledged write with the update before it.
    fn add(&mut self, write: &Operation, key: usize, judge: &StalenessJudge) {
        let is_increment = write.count.is_some();
        if is_increment || judge.view() != ConflictModel::OneValue || !judge.is_update(write.id) {
            return;
        }
        if let Some(earlier) = grown(&mut self.latest, key).replace(write.id) {
            let is_known = judge.start_of_write(earlier).is_some();
            let are_ordered =
                judge.supersedes(write.id, earlier) || judge.supersedes(earlier, write.id);
            self.pairs += u64::from(is_known && !are_ordered);
        }
    }

    /// The overwritten updates, less the `counted` ones that the figure has.
    fn beyond(&self, counted: u64) -> Option<MissingObservations> {
        let cause = "the figure sees only the updates that the last read of their key missed, but concurrent updates replaced each other before";
        let remedy = "set the goal on `lost_increments`, with the workload `increments`";
        let count = (self.pairs + self.increments.count()).saturating_sub(counted);
        (count > 0)
            .then(|| MissingObservations::new(ObservationKind::LostUpdate, count, cause, remedy))
    }
}

/// The maximum number of unread writes that are listed for one key.
const MAX_UNREAD: usize = 1 << 10;

const LOST_WRITE: Flaw = Flaw {
    indicator: "writes_lost",
    flawless_value: 0.0,
    absence: "no write was lost",
};

/// The events and observations needed for figures about whether the last read of each key found the acknowledged writes. A later write can
/// hide a loss from that read.
const LAST_READS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[
        ObservationKind::ReadFreshness,
        ObservationKind::LastRead,
        ObservationKind::WriteSurvival,
    ],
};
/// The events and observations needed for figures about whether any later read missed a write.
const LATER_READS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[ObservationKind::ReadFreshness],
};
const UPDATES: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[ObservationKind::ReadFreshness, ObservationKind::LostUpdate],
};
/// The events and observations needed for figures about inconsistency windows: for how long reads kept missing a write.
const WINDOWS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[
        ObservationKind::ReadFreshness,
        ObservationKind::InconsistencyWindow,
    ],
};
const ACKNOWLEDGEMENTS: &Basis = &Basis {
    evidence: Chance::AcknowledgedWrite,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[],
};
const RETURNED_WRITES: &Basis = &Basis {
    evidence: Chance::ReturnedValue,
    events: Events::OPERATIONS_AND_ARRIVALS,
    missing: &[],
};
