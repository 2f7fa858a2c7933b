//! Finds why each stale read was stale, and which mechanism later brought the missed write to the replica that is to blame.
//!
//! Of the replicas that answered, the one whose cause comes first in [`Cause::ALL`] is to blame. The *cure* is
//! whatever first gave it the newest missed write, or a newer one. Unexplained reads stay in the total, as a check on the others.

use super::{Metric, MetricDefinition, ObservedEvent, Recorder, RunContext};
use crate::cause::{Attribution, Cause, ClusterLayout, Evidence, RepairMechanism};
use crate::definition::{
    Basis, Direction, Events, Family, FigureDefinition as Figure, Member, OptionalMetric, Quantity,
    STALE_READ, Subject,
};
use crate::judge::{LocatedWrite, StalenessJudge};
use crate::scope::Place;
use crate::scoped::Sum;
use crate::value::{EXAMPLES, MaybeMeasured};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tidemark_core::event::{DetailLevel, Event, Operation, StoreEvent};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::registry::former_name;
use tidemark_history::VariantName;
use tidemark_stats::lookup::FastMap;
use tidemark_verdict::{Chance, ObservationKind};

#[rustfmt::skip]
pub(super) const DEFINITION: MetricDefinition = MetricDefinition::typed(&[
    Figure::new("cause_{}", "stale reads by cause: {}", Subject::Reads, Quantity::Share, Direction::SizeOf(STALE_READ), BASIS).of_operations()
        .for_each(CAUSE),
    Figure::new("cure_{}", "stale reads by cure: {}", Subject::Reads, Quantity::Share, Direction::Neutral, BASIS).of_operations()
        .for_each(CURE),
]);

/// Why reads were stale.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Causes {
    /// Number of stale reads.
    pub reads: u64,
    /// Whether the causes are only likely, because the store reports no messages.
    pub is_likely: bool,
    /// The reads by cause and fault.
    pub rows: Vec<CauseRow>,
}

/// The stale reads of one cause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CauseRow {
    /// Why the blamed replica did not have the missed write.
    pub cause: Cause,
    /// The fault in the plan that is to blame, if there is one.
    pub fault: Option<String>,
    /// Number of reads.
    pub reads: u64,
    /// What later brought the missed write to that replica.
    pub cures: Vec<CureRow>,
    /// The first stale reads with this cause, at most five.
    pub witnesses: Vec<OperationId>,
    /// The newest write that the first example of these stale reads missed. The examples are in `witnesses`.
    pub missed: Option<OperationId>,
}

/// The number of stale reads whose missed write later reached the replica by one mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CureRow {
    /// What brought the missed write.
    pub cure: RepairMechanism,
    /// Number of reads.
    pub reads: u64,
}

impl Causes {
    /// Describes the cause of a stale read in words. If no recorded event explains the read, and causes are only likely, the words are
    /// "without a network fault".
    #[must_use]
    pub fn words(&self, cause: Cause) -> &'static str {
        match cause {
            Cause::Unmatched if self.is_likely => "without a network fault",
            cause => cause.words(),
        }
    }

    /// The first stale read that has the most frequent cause; `None` without stale reads.
    #[must_use]
    pub fn typical_read(&self) -> Option<OperationId> {
        let most_frequent = self.rows.iter().max_by_key(|row| row.reads)?;
        most_frequent.witnesses.first().copied()
    }

    /// Returns the share of stale reads that have this cause; `None` if there were no stale reads.
    #[must_use]
    pub fn share(&self, cause: Cause) -> Option<f64> {
        let rows = self.rows.iter().filter(|row| row.cause == cause);
        let reads: u64 = rows.map(|row| row.reads).sum();
        (self.reads > 0).then(|| reads as f64 / self.reads as f64)
    }

    /// Returns the share of stale reads whose missed write was later brought by this mechanism; `None` if there were no stale reads.
    #[must_use]
    pub fn cured(&self, cure: RepairMechanism) -> Option<f64> {
        let rows = self.rows.iter().flat_map(|row| &row.cures);
        let rows = rows.filter(|row| row.cure == cure);
        let reads: u64 = rows.map(|row| row.reads).sum();
        (self.reads > 0).then(|| reads as f64 / self.reads as f64)
    }
}

/// Counts stale reads by their cause, and by the mechanism that later brought the missed write.
#[derive(Default)]
pub(crate) struct CauseCounter {
    evidence: Evidence,
    /// One observation of 0 for each stale read.
    reads: Sum,
    by_cause: BTreeMap<Cause, Sum>,
    by_cure: BTreeMap<RepairMechanism, Sum>,
    rows: BTreeMap<Attribution, CauseCounts>,
    /// The writes that stale reads have missed at a replica, and that have not arrived there yet. They are indexed by the replica and the
    /// key's number.
    lacking: FastMap<(NodeId, Option<usize>), MissingWrites>,
    /// The last stale read, and why it was stale.
    last: Option<(OperationId, Attribution)>,
}

/// The writes of a key that a replica lacks.
type MissingWrites = BTreeMap<OperationId, MissingWrite>;

struct MissingWrite {
    write: LocatedWrite,
    /// How many reads missed the write, by their causes and places.
    reads: BTreeMap<(Attribution, Place), u64>,
}

/// The stale reads that have one cause and fault.
#[derive(Default)]
struct CauseCounts {
    reads: u64,
    /// For each repair mechanism: how many of these reads missed a write that the mechanism later brought to the replica.
    cured: BTreeMap<RepairMechanism, u64>,
    /// The first few stale reads with this cause and fault, as examples.
    witnesses: Vec<OperationId>,
    /// The newest write that was missed by the first stale read with this cause and fault.
    missed: Option<OperationId>,
}

impl CauseCounter {
    pub(crate) fn new(time_scale: f64, layout: ClusterLayout) -> Self {
        Self {
            evidence: Evidence::with_layout(time_scale, layout),
            ..Self::default()
        }
    }

    pub(crate) fn result(&self, run: &RunContext<'_>) -> MaybeMeasured<Causes> {
        let lacks = run.lacks(DetailLevel::All);
        let is_likely = lacks.is_some() && run.lacks(DetailLevel::Faults).is_none();
        let is_found = (self.rows.keys()).any(|blame| blame.cause != Cause::Unmatched);
        let is_outside = self.is_outside() || run.holdings.inventory().is_some();

        // Without every event, likely causes are still reported for another store, provided that any was found.
        let has_likely_causes = is_likely && is_outside && is_found;
        if let Some(reason) = lacks
            && !has_likely_causes
        {
            return MaybeMeasured::Missing(reason);
        }
        let row = |(blame, row): (&Attribution, &CauseCounts)| {
            let cured: u64 = row.cured.values().sum();
            let never_cured = (RepairMechanism::Nothing, row.reads - cured);
            let cures = row.cured.iter().map(|(cure, reads)| (*cure, *reads));
            let cures = cures.chain([never_cured]);
            // Without messages, it is not known what brought a write.
            let cures = cures.filter(|(_, reads)| *reads > 0 && !is_likely);
            CauseRow {
                cause: blame.cause,
                fault: blame.fault.clone(),
                reads: row.reads,
                cures: cures.map(|(cure, reads)| CureRow { cure, reads }).collect(),
                witnesses: row.witnesses.clone(),
                missed: row.missed,
            }
        };
        MaybeMeasured::Known(Causes {
            reads: self.reads.whole().observations,
            is_likely,
            rows: self.rows.iter().map(row).collect(),
        })
    }

    pub(crate) fn evidence(&self) -> &Evidence {
        &self.evidence
    }

    /// True if the store is not Tidemark's own and reports no messages, so that causes can only be likely.
    pub(crate) fn is_outside(&self) -> bool {
        self.evidence.is_outside()
    }

    /// The most recent stale read, and why it was stale.
    pub(crate) fn last(&self) -> Option<&(OperationId, Attribution)> {
        self.last.as_ref()
    }

    /// Returns the cause of a stale read and the newest write that it missed, if the read is the first with that cause and fault. `None`
    /// otherwise, and unless `read` is the most recent stale read.
    pub(crate) fn first_example(&self, read: OperationId) -> Option<(&Attribution, OperationId)> {
        let (_, blame) = self.last().filter(|(last, _)| *last == read)?;
        let row = self.rows.get(blame).filter(|row| row.reads == 1)?;
        Some((blame, row.missed?))
    }
}

impl Metric for CauseCounter {
    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        self.evidence.observe(seen.event, seen.message);
        if let Event::Stored(stored) = seen.event
            && !self.lacking.is_empty()
        {
            self.cure(seen.judge, stored);
        }
        if let Some((read, place)) = seen.answered_read()
            && !seen.judge.missed().is_empty()
        {
            self.label(read, place, seen);
        }
    }

    fn report(&self, recorder: &mut Recorder<'_>) {
        let MaybeMeasured::Known(causes) = self.result(recorder.run) else {
            return;
        };
        let share_of = |marks: Option<&Sum>| marks.into_iter().fold(self.reads.clone(), Sum::plus);
        for cause in Cause::ALL {
            recorder.sum(
                &cause.figure(),
                &share_of(self.by_cause.get(&cause)),
                &self.reads,
            );
        }
        let cured = self.by_cure.values().fold(self.reads.clone(), Sum::plus);
        for cure in RepairMechanism::ALL {
            let name = format!("cure_{}", snake_case(&cure));
            match cure {
                // Without messages, it is not known what brought a write.
                _ if causes.is_likely => recorder.number(&name, None, causes.reads),
                RepairMechanism::Nothing => recorder.sum(&name, &cured.negated(), &self.reads),
                _ => recorder.sum(&name, &share_of(self.by_cure.get(&cure)), &self.reads),
            }
        }
    }
}

impl CauseCounter {
    /// Finds and counts the cause of a stale read, and starts to wait for the newest missed write at the replica to blame.
    fn label(&mut self, read: &Operation, place: Place, seen: &ObservedEvent<'_>) {
        let missed = seen.judge.missed();
        self.reads.add(place, false);
        let (blame, node) = self.evidence.label(read, missed);
        self.by_cause.entry(blame.cause).or_default().mark(place, 1);
        self.last = Some((read.id, blame.clone()));
        let newest = seen.judge.newest_missed().map(|(write, _)| write);
        let row = self.rows.entry(blame.clone()).or_default();
        row.reads += 1;
        row.missed = row.missed.or(newest);
        if row.witnesses.len() < EXAMPLES {
            row.witnesses.push(read.id);
        }
        if let (Some(node), Some(write)) = (node, newest) {
            let lacking = self.lacking.entry((node, seen.key)).or_default();
            if lacking.len() == MAX_AWAITED {
                // The oldest write is the least likely to arrive.
                lacking.pop_first();
            }
            // Cures have no intervals, so reads need not be told apart by their blocks.
            let reads = (blame, Place { block: 0, ..place });
            let missing = lacking.entry(write).or_insert_with(|| MissingWrite {
                write: seen.judge.locate_write(write),
                reads: BTreeMap::new(),
            });
            *missing.reads.entry(reads).or_default() += 1;
        }
    }

    /// Checks whether a replica has just stored a write that reads had missed there, and credits the mechanism that brought it.
    fn cure(&mut self, judge: &StalenessJudge, stored: &StoreEvent) {
        let copy = (stored.node, judge.number(&stored.key));
        let Some(lacking) = self.lacking.get_mut(&copy) else {
            return;
        };
        for version in &stored.versions {
            let located = judge.locate_version(*version);
            // A replica that only lists what it already holds has not been repaired.
            let brings = |write: &LocatedWrite| {
                located.brings(write)
                    && RepairMechanism::of_arrival(stored, write.id == *version).is_some()
            };
            for (write, missing) in lacking.extract_if(.., |_, missing| brings(&missing.write)) {
                let Some(cure) = RepairMechanism::of_arrival(stored, write == *version) else {
                    continue;
                };
                for ((blame, place), reads) in missing.reads {
                    self.by_cure.entry(cure).or_default().mark(place, reads);
                    if let Some(row) = self.rows.get_mut(&blame) {
                        *row.cured.entry(cure).or_default() += reads;
                    }
                }
            }
        }
        if lacking.is_empty() {
            self.lacking.remove(&copy);
        }
    }
}

/// The name that a cause or a cure has in `metrics.json`, spelt as in the name of a figure.
fn snake_case(variant: &impl Serialize) -> String {
    VariantName(variant).to_string().replace('-', "_")
}

/// The maximum number of missed writes that are awaited for one key at one replica.
const MAX_AWAITED: usize = 1 << 10;

const CAUSE: Family =
    Family(|| Vec::from(Cause::ALL.map(|cause| Member::new(snake_case(&cause), cause.words()))));
/// Plans may name a figure by its label, and the label of anti-entropy is `sweep`.
const CURE: Family = Family(|| {
    Vec::from(RepairMechanism::ALL.map(|cure| {
        let words = former_name(cure.words()).unwrap_or(cure.words());
        Member::new(snake_case(&cure), words)
    }))
});

const BASIS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events {
        least: DetailLevel::All,
        exact: DetailLevel::All,
        metric: Some(OptionalMetric::Causes),
        is_from_nodes: true,
    },
    missing: &[ObservationKind::ReadFreshness],
};
