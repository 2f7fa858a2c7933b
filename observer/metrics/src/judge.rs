//! Judges every read when it returns: which writes were complete before it started, but are missing from its answer?
//!
//! There are two views of an answer. *Single-value*: a write is newer than another if it started after the other had finished. A
//! read is stale if some complete write is newer than every version it returned. *Multi-value*: a write supersedes its causal
//! ancestors. A read is stale if some complete write is neither returned nor an ancestor of what was returned. A write's ancestors
//! are the versions in the answer that its context came from, and their ancestors. Ancestry never comes from the store's clocks.
//!
//! The store decides which view counts ([`ConflictModel`]). If it keeps one value per key, one of two concurrent writes rightly replaces
//! the other, so only the single-value view is fair.
//!
//! A write that was not acknowledged is never *complete*: no read must return it, and it is never lost. But once a read has returned
//! it, it has taken effect. In the single-value view it has therefore finished when the first such read ends, and later writes are newer.
//! [`StalenessJudge::observe`] alone applies this only to writes that have returned; [`observe`](crate::observe::observe) looks ahead for the
//! outcomes of those in flight.
//!
//! A write that reads the key at the store, which is an update or a delete without a context, supersedes the versions that its reply lists.
//!
//! Doubt about timing counts in the store's favour. A write that finishes exactly when a read starts is concurrent with it, unless the
//! same client issued the write first. A read that found nothing may have met any delete that could have taken effect. Such a delete
//! excuses the writes that it may have removed, unless the read returns a version that one of them superseded. A delete without a context
//! may have removed everything that began before it returned or, if it timed out, before a node stored it, unless its reply says
//! otherwise. A delete itself is missed only if one of its ancestors is returned. In the single-value view, a delete that timed out is an
//! excuse only once.
//!
//! If the history lacks what the verdict depends on, the read is not judged. [`UnjudgedReason`] lists the cases.
//!
//! *Horizon*: only a limited number of recent operations is remembered. Of older writes that an acknowledged write has superseded
//! or a delete has deleted, only a count is left. It is exact for every read that supersedes all such writes of its key, or none.
//! Questions about forgotten operations are answered in the store's favour and counted: as reads that are at least as stale as
//! stated ([`Judgement::is_at_least`]), or in [`StalenessJudge::forgotten`].

mod answers;
mod behind;
mod contexts;
mod gaps;
mod guarantees;
mod known;
mod lookahead;
mod missing;
mod order;
mod past;
mod session;
mod unjudged;
mod verdict;
mod writes;

pub(crate) use behind::VersionLag;
pub use guarantees::{GuaranteeResult, SessionGuarantees};
pub use known::WriteStatus;
pub use lookahead::Lookahead;
pub(crate) use order::{Moment, precedes};
pub use unjudged::UnjudgedReason;
pub use verdict::{Judgement, LostWrite, Staleness, Verdict};
pub use writes::EmptyReadExplanation;

use answers::{RecentAnswers, ReturnedVersions};
use bytes::Bytes;
use smallvec::SmallVec;
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind, Outcome};
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_stats::lookup::FastMap;
use tidemark_stats::packed::PackedDuration;
use writes::{AnswerVersions, KeyWrites, Write};

/// What the store does with concurrent writes, which decides what a read must return.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConflictModel {
    /// It keeps all of them: reads are judged in the multi-value view.
    #[default]
    Siblings,
    /// It keeps one of them: reads are judged in the single-value view.
    OneValue,
}

/// Judges reads by the writes seen so far, within the horizon.
pub struct StalenessJudge {
    view: ConflictModel,
    keys: Vec<(Bytes, KeyWrites)>,
    places: FastMap<Bytes, u32>,
    answers: RecentAnswers,
    guarantees: SessionGuarantees,
    missed: Vec<(OperationId, Duration)>,
    lacked: Vec<OperationId>,
    /// Why the last read was not judged.
    unjudged: Option<UnjudgedReason>,
    is_unmatched: bool,
    excuse: EmptyReadExplanation,
    forgotten: u64,
    is_by_hand: bool,
    /// Whether a gap may hold a delete, which may also affect keys not seen yet.
    has_gap: bool,
    has_unknown_delete: bool,
    /// For each client that names its own operations: the highest number of a write that a node stored, but that was not recorded.
    last_unrecorded: FastMap<NodeId, u64>,
}

impl Default for StalenessJudge {
    fn default() -> Self {
        Self::new(ConflictModel::default())
    }
}

impl StalenessJudge {
    /// Judges reads in this view, and remembers [`HORIZON`] operations.
    #[must_use]
    pub fn new(view: ConflictModel) -> Self {
        Self::with_horizon(view, HORIZON)
    }

    /// Judges reads in this view, and remembers this many operations.
    #[must_use]
    pub fn with_horizon(view: ConflictModel, operations: usize) -> Self {
        Self {
            view,
            keys: Vec::new(),
            places: FastMap::default(),
            answers: RecentAnswers::new(operations),
            guarantees: SessionGuarantees::default(),
            missed: Vec::new(),
            lacked: Vec::new(),
            unjudged: None,
            is_unmatched: false,
            excuse: EmptyReadExplanation::Needless,
            forgotten: 0,
            is_by_hand: false,
            has_gap: false,
            has_unknown_delete: false,
            last_unrecorded: FastMap::default(),
        }
    }

    /// Takes in an event. Returns a verdict if it is an answered read of the load.
    pub fn observe(&mut self, event: &Event) -> Option<Verdict> {
        self.guarantees = SessionGuarantees::default();
        self.missed.clear();
        self.lacked.clear();
        self.unjudged = None;
        match event {
            Event::Invoked(invocation) => {
                self.begin_write(invocation);
                None
            }
            Event::Returned(operation) if operation.kind == OperationKind::Get => {
                self.read(operation)
            }
            Event::Returned(operation) => {
                self.end_write(operation);
                None
            }
            Event::Gap(gap) => {
                self.doubt(gap);
                None
            }
            Event::Stored(stored) => {
                if self.has_unknown_delete
                    && let Some(answer) = self.answers.get(stored.operation)
                    && answer.is_write
                {
                    (self.keys[answer.place as usize].1).delete_late(answer.versions[0]);
                }
                self.note_if_unrecorded(stored);
                None
            }
            Event::Placed { .. }
            | Event::Sent { .. }
            | Event::Received { .. }
            | Event::Refused { .. }
            | Event::Upkeep(_)
            | Event::Fate(_)
            | Event::Fault(_)
            | Event::Machine { .. }
            | Event::Milestone { .. } => None,
        }
    }

    pub fn view(&self) -> ConflictModel {
        self.view
    }

    /// What the last event says about session guarantees. Empty unless it is an answered read of the load.
    #[must_use]
    pub fn guarantees(&self) -> SessionGuarantees {
        self.guarantees
    }

    /// The writes that the last event missed, and when each was complete. Empty unless it is a stale read of the load.
    #[must_use]
    pub fn missed(&self) -> &[(OperationId, Duration)] {
        &self.missed
    }

    /// What deletes that timed out meant for the last answered read of the load.
    pub fn last_excuse(&self) -> EmptyReadExplanation {
        match self.view {
            ConflictModel::Siblings => EmptyReadExplanation::Needless,
            ConflictModel::OneValue => self.excuse,
        }
    }

    /// The writes that the last read neither returned nor superseded, complete or not, oldest first. `None` if it returned an unknown one.
    pub(crate) fn lacked(&self) -> Option<&[OperationId]> {
        (!self.is_unmatched).then_some(&self.lacked)
    }

    /// Whether one write of a key supersedes another, according to the contexts that clients used. For an update, whether it may have.
    #[must_use]
    pub fn supersedes(&self, newer: OperationId, older: OperationId) -> bool {
        let both = [newer, older].map(|id| self.answers.get(id).filter(|answer| answer.is_write));
        let [Some(newer), Some(older)] = both else {
            return false;
        };
        let writes = &self.keys[newer.place as usize].1;
        let (own, other) = (newer.versions[0], older.versions[0]);
        let covers = |write: &Write| write.ancestors.contains(other) || other < write.doubt;
        newer.place == older.place && own != other && writes.get(own).is_some_and(covers)
    }

    /// Whether a replica that holds `version` no longer lacks `write`: it is that write or supersedes it. A write that began after
    /// `write` was complete only counts if the store keeps one value, or if it deletes whatever there is; otherwise it is a sibling.
    #[must_use]
    pub fn brings(&self, version: OperationId, write: OperationId) -> bool {
        let is_enough = || self.view == ConflictModel::OneValue || self.deletes_all(version);
        version == write
            || self.supersedes(version, write)
            || is_enough() && self.precedes(write, version) == Some(true)
    }

    /// Whether the operation is a delete that may have removed whatever its coordinator found.
    fn deletes_all(&self, id: OperationId) -> bool {
        let answer = self.answers.get(id).filter(|answer| answer.is_write);
        answer.is_some_and(|answer| {
            let writes = &self.keys[answer.place as usize].1;
            writes.is_blind_delete(answer.versions[0])
        })
    }

    /// Whether the operation is a write that supersedes others.
    #[must_use]
    pub fn is_update(&self, id: OperationId) -> bool {
        let answer = self.answers.get(id).filter(|answer| answer.is_write);
        let write = answer.and_then(|answer| {
            let writes = &self.keys[answer.place as usize].1;
            writes.get(answer.versions[0])
        });
        write.is_some_and(|write| write.ancestors.end() > 0)
    }

    /// The keys of all operations, in order of first use.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.keys.iter().map(|(key, _)| key)
    }

    /// The index of a key in [`StalenessJudge::keys`].
    pub fn number(&self, key: &Bytes) -> Option<usize> {
        self.places.get(key).map(|index| *index as usize)
    }

    /// Whether this operation may have existed, but is beyond the horizon or in a gap.
    pub(crate) fn is_forgotten(&self, id: OperationId) -> bool {
        self.answers.is_forgotten(id) || self.answers.may_be_missing(id)
    }

    /// Whether nodes issued some of the operations, as they do for people who ask them by hand.
    #[must_use]
    pub fn is_by_hand(&self) -> bool {
        self.is_by_hand
    }

    /// The number of writes that began and have not returned.
    #[must_use]
    pub fn unfinished(&self) -> u64 {
        self.keys.iter().map(|(_, writes)| writes.open()).sum()
    }

    /// The number of acknowledged writes.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        let keys = self.keys.iter();
        keys.map(|(_, writes)| writes.acknowledged()).sum()
    }

    /// How often something beyond the horizon was needed: a write's context, the operation that a return belongs to, or the
    /// writes before a very long read.
    #[must_use]
    pub fn forgotten(&self) -> u64 {
        self.forgotten
    }

    /// Returns the acknowledged writes of a key that are not in `held` and that neither `held` nor a delete has superseded, and
    /// the number of further ones beyond the horizon. Returns none if `held` contains an unknown write, or if
    /// a write of the key is missing from the history.
    #[must_use]
    pub fn lost(&self, key: &Bytes, held: &[OperationId]) -> (Vec<LostWrite>, u64) {
        let Some(index) = self.places.get(key).copied() else {
            return (Vec::new(), 0);
        };
        let held = self.versions(index, held);
        if held.has_unmatched || self.unrecorded_write(index).is_some() {
            return (Vec::new(), 0);
        }
        self.keys[index as usize].1.lost(&held.answer_versions())
    }

    /// Whether one write of a key had finished before another began. `None` if one of them is beyond the horizon.
    #[must_use]
    pub fn precedes(&self, first: OperationId, second: OperationId) -> Option<bool> {
        let both = [first, second];
        let [first, second] = both.map(|id| self.answers.get(id));
        let Some((first, second)) = first.zip(second) else {
            let is_forgotten = both.iter().any(|id| self.answers.is_forgotten(*id));
            return (!is_forgotten).then_some(false);
        };
        if first.place != second.place || !first.is_write || !second.is_write {
            return Some(false);
        }
        let writes = &self.keys[first.place as usize].1;
        writes.precedes(first.versions[0], second.versions[0])
    }

    fn read(&mut self, operation: &Operation) -> Option<Verdict> {
        if operation.outcome != Outcome::Ok {
            return None;
        }
        let place = self.place(&operation.key);
        let versions = self.versions(place, &operation.versions);
        self.is_unmatched = versions.has_unmatched;
        let needs_verdict = operation.purpose.is_measured() && operation.is_replica_read();
        let verdict = needs_verdict.then(|| self.judge_read(place, operation, &versions));
        if versions.has_unmatched {
            self.guarantees = SessionGuarantees::default();
            self.missed.clear();
        }

        let writes = &mut self.keys[place as usize].1;
        writes.read(
            (operation.returned, operation.id),
            &versions.answer_versions(),
        );
        // A read that returns an unrecorded write shows that it was no delete, and the usual rule for unknown versions takes over.
        (writes.unrecorded).take_if(|write| operation.versions.contains(write));
        let answer = ReturnedVersions {
            place,
            is_write: false,
            read_at: Some(PackedDuration::of(operation.returned)),
            has_forgotten: versions.has_forgotten,
            has_unmatched: versions.has_unmatched,
            versions: versions.indices,
        };
        self.remember(operation.id, answer);
        verdict
    }

    fn judge_read(&mut self, place: u32, read: &Operation, versions: &ResolvedVersions) -> Verdict {
        let returned = versions.answer_versions();
        let writes = &mut self.keys[place as usize].1;
        let (excuse, ended) = writes.spend(read, &returned);
        let (missed, lacked) = (&mut self.missed, &mut self.lacked);
        let (judgement, guarantees) =
            writes.judge(read, &returned, (excuse, &ended), missed, lacked);
        self.excuse = excuse;
        self.guarantees = guarantees;
        let Some(judgement) = judgement else {
            self.forgotten += u64::from(writes.has_outlived((read.invoked, read.id)));
            return Verdict::NothingWritten;
        };
        self.unjudged = self.why_not_judged(place, read, versions, &judgement);
        if self.unjudged.is_none() {
            return Verdict::Judged(judgement);
        }
        self.guarantees = SessionGuarantees::default();
        self.missed.clear();
        self.excuse = EmptyReadExplanation::Needless;
        Verdict::Unmatched
    }

    fn remember(&mut self, id: OperationId, answer: ReturnedVersions) {
        self.is_by_hand |= id.issuer().role() != Role::Client;
        let Some(oldest) = self.answers.insert(id, answer) else {
            return;
        };
        match self.answers.get(oldest) {
            Some(answer) if answer.is_write => {
                for forgotten in self.keys[answer.place as usize].1.retire() {
                    self.answers.forget(forgotten);
                }
            }
            Some(_) | None => self.answers.forget(oldest),
        }
    }

    fn place(&mut self, key: &Bytes) -> u32 {
        if let Some(index) = self.places.get(key) {
            return *index;
        }
        let index = u32::try_from(self.keys.len()).expect("fewer than 2^32 keys");
        let mut writes = KeyWrites::new(self.view);
        if self.has_gap {
            writes.excuse();
        }
        self.keys.push((key.clone(), writes));
        self.places.insert(key.clone(), index);
        index
    }

    fn versions(&self, index: u32, ids: &[OperationId]) -> ResolvedVersions {
        let mut versions = ResolvedVersions::default();
        for id in ids {
            match self.answers.get(*id) {
                Some(answer) if answer.place == index && answer.is_write => {
                    versions.indices.push(answer.versions[0]);
                    // What this write supersedes is uncertain, so what the answer supersedes is too.
                    versions.has_forgotten |= answer.has_forgotten;
                }
                None if self.answers.is_forgotten(*id) => versions.has_forgotten = true,
                Some(_) | None => versions.has_unmatched = true,
            }
        }
        versions
    }
}

#[derive(Default)]
struct ResolvedVersions {
    indices: WriteIndices,
    has_forgotten: bool,
    has_unmatched: bool,
}

impl ResolvedVersions {
    fn answer_versions(&self) -> AnswerVersions<'_> {
        AnswerVersions {
            versions: &self.indices,
            has_forgotten: self.has_forgotten,
        }
    }
}

/// Writes of one key, as indices in its [`KeyWrites`].
type WriteIndices = SmallVec<[u32; 2]>;

/// The number of operations remembered by default: far more than lie between a read and the write that carries its context.
pub const HORIZON: usize = 1_000_000;
