//! Decides whether a read was stale: whether its answer misses a write that was complete before the read began.
//!
//! # How a read is judged
//!
//! 1. **Record the writes.** When a put or delete begins, it gets the next *index* among the writes of its key. Its *ancestors* are the
//!    versions in the answer that its context came from, and their ancestors. An update, or a delete without a context, reads the key at
//!    the store, so its ancestors are the versions that its reply lists. Ancestry never comes from the store's clocks, which are under
//!    test. See `contexts.rs`.
//! 2. **Look up the answer.** A version is named after the write that made it, so the versions that a read returns become indices of
//!    writes. See `StalenessJudge::resolve_versions`.
//! 3. **Find the newest write that was complete when the read began.** A write is *complete* once it is acknowledged. If there is none, the
//!    read cannot be stale, and the verdict is [`Verdict::NothingWritten`].
//! 4. **Find the complete writes that the answer misses.** There are two *views* of this, and [`ConflictModel`] says which one counts.
//!    - *Multi-value*, for a store with siblings: a write is missed if it is neither returned nor an ancestor of a returned version. See
//!      `writes/uncovered.rs`.
//!    - *Single-value*, for a store that keeps one value: a write is missed if it began after every returned version had finished. Such a
//!      store rightly replaces one of two concurrent writes with the other. See `writes/single_value.rs`.
//! 5. **Measure the staleness.** The read is stale if it misses any write. [`Staleness`] says how many it misses, and how long the first of
//!    them had been complete. Steps 3 to 5 are in `writes/judgement.rs`.
//! 6. **Withdraw the verdict if the history lacks what it depends on.** [`UnjudgedReason`] lists the cases.
//! 7. **Remember the read**, because a later write may carry its context, and the session guarantees depend on what a client has seen.
//!
//! # Doubt counts in the store's favour
//!
//! *Timing.* A write that finishes exactly when a read begins is concurrent with the read, unless the same client issued the write first.
//!
//! *Unacknowledged writes.* They are never complete: no read must return one, and none is ever lost. But once a read has returned such a
//! write, it has taken effect. In the single-value view it has therefore finished when the first such read ends, and later writes are
//! newer. [`StalenessJudge::observe`] alone applies this only to writes that have returned; [`observe`](crate::observe::observe) looks
//! ahead for the outcomes of writes in flight.
//!
//! *Deletes.* A read that found nothing may have met any delete that could have taken effect. Such a delete excuses the writes that it may
//! have removed, unless the read returns a version that one of those writes superseded. A delete without a context may have removed every
//! write that began before it returned or, if it timed out, before a node stored it, unless its reply says otherwise. A delete itself is
//! missed only if one of its ancestors is returned. In the single-value view, a delete that timed out is an excuse only once.
//!
//! *The horizon.* Only a limited number of recent operations is remembered. Of older writes that an acknowledged write has superseded or a
//! delete has removed, only a count is left. That count is exact for every read that supersedes all such writes of its key, or none. Other
//! questions about forgotten operations are answered in the store's favour and counted: as reads that are at least as stale as stated
//! ([`Judgement::is_at_least`]), or in [`StalenessJudge::forgotten`].

mod answers;
mod behind;
mod contexts;
mod gaps;
mod located;
mod lookahead;
mod order;
mod past;
mod queries;
mod session;
mod unjudged;
mod verdict;
mod writes;

pub(crate) use behind::VersionsWithAncestors;
pub(crate) use located::LocatedWrite;
pub use lookahead::Lookahead;
pub(crate) use order::{Moment, precedes};
pub use unjudged::UnjudgedReason;
pub use verdict::{Judgement, LostWrite, Staleness, Verdict};
pub(crate) use writes::MissDetails;
pub use writes::{
    AnswerAge, EmptyReadExplanation, GuaranteeResult, SessionGuarantees, WriteStatus,
};

use answers::{RecentAnswers, ReturnedVersions};
use bytes::Bytes;
use smallvec::SmallVec;
use tidemark_core::event::{Event, Operation, OperationKind, Outcome, StoreEvent};
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_core::message::Method;
use tidemark_stats::lookup::FastMap;
use tidemark_stats::packed::PackedDuration;
use writes::{AbsentWrites, AnswerVersions, KeyWrites};

/// What the store does with concurrent writes, which decides what a read must return.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConflictModel {
    /// The store keeps all concurrent writes as siblings. A read misses a write unless it returns that write or a version that supersedes
    /// it.
    #[default]
    Siblings,
    /// The store keeps only one of several concurrent writes. A read misses a write if that write began after every returned version had
    /// finished.
    OneValue,
}

/// Follows the operations of a run, and decides for each read whether it was stale.
pub struct StalenessJudge {
    view: ConflictModel,
    /// The keys in order of first use. A key's position here is its *key number*.
    keys: Vec<KeyHistory>,
    key_numbers: FastMap<Bytes, u32>,
    answers: RecentAnswers,
    /// True if the session guarantees are not checked.
    ignores_sessions: bool,

    /// The session guarantees that the last event kept or broke, if it was a read.
    guarantees: SessionGuarantees,
    /// What the answer lacked, if the last event was a read.
    absent: AbsentWrites,
    /// Why the last read was not judged.
    unjudged: Option<UnjudgedReason>,
    /// True if the last read returned a version whose write is not in the history.
    read_unknown_version: bool,
    /// If the last read found nothing: whether it counts as fresh only because a delete that timed out may have taken effect.
    excuse: EmptyReadExplanation,

    /// How often the staleness check needed an operation that was too old to be remembered.
    forgotten: u64,
    /// True if some operations came from a user's own client, and not from the workload's clients.
    is_by_hand: bool,
    /// True if events are missing from the history, and a delete of any key may be among them. This also applies to keys that are first
    /// seen later.
    has_gap: bool,
    /// True if an attempt of some delete without a context got no answer, and may still take effect.
    has_unanswered_delete: bool,
    /// A user's own client can choose its operation IDs, and the history then lacks its writes. For each such client, this is the highest
    /// sequence number among those writes that a node has stored.
    last_unrecorded: FastMap<NodeId, u64>,
}

/// A key, and the writes to it that the run's events have shown so far.
struct KeyHistory {
    name: Bytes,
    writes: KeyWrites,
}

impl Default for StalenessJudge {
    fn default() -> Self {
        Self::new(ConflictModel::default())
    }
}

impl StalenessJudge {
    /// Creates a checker of stale reads. `view` says how the store treats concurrent writes. The checker remembers the last [`HORIZON`]
    /// operations.
    #[must_use]
    pub fn new(view: ConflictModel) -> Self {
        Self::with_horizon(view, HORIZON)
    }

    /// Creates a checker of stale reads that remembers only this many recent `operations`. `view` says how the store treats concurrent
    /// writes.
    #[must_use]
    pub fn with_horizon(view: ConflictModel, operations: usize) -> Self {
        Self {
            view,
            keys: Vec::new(),
            key_numbers: FastMap::default(),
            answers: RecentAnswers::new(operations),
            ignores_sessions: false,
            guarantees: SessionGuarantees::default(),
            absent: AbsentWrites::default(),
            unjudged: None,
            read_unknown_version: false,
            excuse: EmptyReadExplanation::Needless,
            forgotten: 0,
            is_by_hand: false,
            has_gap: false,
            has_unanswered_delete: false,
            last_unrecorded: FastMap::default(),
        }
    }

    /// Turns off the checks of session guarantees. Call this before the first event.
    pub(crate) fn ignore_sessions(&mut self) {
        self.ignores_sessions = true;
    }

    /// True if some delete without a context got no answer. What it removed is then only known from the events of the replicas.
    pub(crate) fn has_unanswered_delete(&self) -> bool {
        self.has_unanswered_delete
    }

    /// Processes the next event of the run. Returns a verdict if the event is a successful read by the measured workload.
    pub fn observe(&mut self, event: &Event) -> Option<Verdict> {
        self.guarantees = SessionGuarantees::default();
        self.absent.clear_missed();
        self.absent.lacked.clear();
        self.unjudged = None;
        match event {
            Event::Invoked(invocation) => {
                self.begin_write(invocation);
                None
            }
            Event::Returned(operation) if operation.kind == OperationKind::Get => {
                self.end_read(operation)
            }
            Event::Returned(operation) => {
                self.end_write(operation);
                None
            }
            Event::Gap(gap) => {
                self.allow_for_gap(gap);
                None
            }
            Event::Stored(stored) => {
                self.note_if_late_delete(stored);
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

    /// Judges a read that has returned, and then records it. Returns `None` if the read failed or is not measured.
    fn end_read(&mut self, read: &Operation) -> Option<Verdict> {
        if read.outcome != Outcome::Ok {
            return None;
        }
        let key = self.number_or_insert(&read.key);
        let versions = self.resolve_versions(key, &read.versions);
        self.read_unknown_version = versions.has_unmatched;

        let needs_verdict = read.purpose.is_measured() && read.is_replica_read();
        let verdict = needs_verdict.then(|| self.judge_read(key, read, &versions));

        // The unknown write may have superseded anything, so the read cannot be said to have missed a write.
        if versions.has_unmatched {
            self.guarantees = SessionGuarantees::default();
            self.absent.clear_missed();
        }

        self.record_read(key, read, versions);
        verdict
    }

    /// Compares a read's answer with the writes of its key, and withdraws the result if the history is too incomplete to trust it.
    fn judge_read(&mut self, key: u32, read: &Operation, versions: &ResolvedVersions) -> Verdict {
        let answer = versions.answer_versions();
        let writes = &mut self.keys[key as usize].writes;

        // This comes first because it changes the key's state: a delete that timed out can explain only one empty answer.
        let excuse = writes.excuse_empty_read(read, &answer);
        let findings = writes.judge(read, &answer, &excuse, &mut self.absent);
        self.excuse = excuse.explanation;
        self.guarantees = findings.guarantees;

        let Some(judgement) = findings.judgement else {
            // If the read took very long, writes that were complete before it may have been forgotten in the meantime.
            self.forgotten += u64::from(writes.forgot_writes_during(Moment::start_of(read)));
            return Verdict::NothingWritten;
        };

        self.unjudged = self.why_not_judged(key, read, versions, &judgement);
        if self.unjudged.is_none() {
            return Verdict::Judged(judgement);
        }

        // The other findings rest on the same incomplete history as the verdict.
        self.guarantees = SessionGuarantees::default();
        self.absent.clear_missed();
        self.excuse = EmptyReadExplanation::Needless;
        Verdict::Unmatched
    }

    /// Records which versions a read returned, for the session guarantees and for later writes that carry the read's context.
    fn record_read(&mut self, key: u32, read: &Operation, versions: ResolvedVersions) {
        let writes = &mut self.keys[key as usize].writes;
        writes.record_read(Moment::end_of(read), &versions.answer_versions());

        // A read that returns an unrecorded write shows that it was no delete, and the usual rule for unknown versions takes over.
        writes
            .unrecorded
            .take_if(|write| read.versions.contains(write));

        let answer = ReturnedVersions {
            key,
            is_write: false,
            read_at: Some(PackedDuration::of(read.returned)),
            has_forgotten: versions.has_forgotten,
            has_unmatched: versions.has_unmatched,
            versions: versions.indices,
        };
        self.remember(read.id, answer);
    }

    /// Handles a delete that a node stores after its client has given up on it. Such a late delete may remove newer writes too, so this
    /// extends the set of writes that it may have removed.
    fn note_if_late_delete(&mut self, stored: &StoreEvent) {
        // The flag saves a lookup for every stored write in the many runs without such a delete.
        // The collection of a tombstone is reported under its delete, and removes nothing else.
        if self.has_unanswered_delete
            && stored.method != Method::Collect
            && let Some(write) = self.answers.get_write(stored.operation)
        {
            self.keys[write.key as usize]
                .writes
                .apply_late_delete(write.own_index());
        }
    }

    /// Stores the answer of an operation. If the limit on remembered operations is then exceeded, forgets the oldest one. An old write,
    /// however, is kept for as long as reads can still return it.
    fn remember(&mut self, id: OperationId, answer: ReturnedVersions) {
        self.is_by_hand |= id.issuer().role() != Role::Client;
        let Some(oldest) = self.answers.insert(id, answer) else {
            return;
        };
        match self.answers.get_write(oldest) {
            // Reads can return a write of any age until something supersedes it, so its key decides when it can be forgotten.
            Some(write) => {
                for forgotten in self.keys[write.key as usize].writes.retire_oldest() {
                    self.answers.forget(forgotten);
                }
            }
            None => self.answers.forget(oldest),
        }
    }

    /// Returns the number of a key, and adds the key if it is new.
    fn number_or_insert(&mut self, key: &Bytes) -> u32 {
        if let Some(number) = self.key_numbers.get(key) {
            return *number;
        }
        let number = u32::try_from(self.keys.len()).expect("fewer than 2^32 keys");
        let mut writes = KeyWrites::new(self.view);
        writes.ignores_sessions = self.ignores_sessions;
        if self.has_gap {
            writes.allow_for_unrecorded_delete();
        }
        self.keys.push(KeyHistory {
            name: key.clone(),
            writes,
        });
        self.key_numbers.insert(key.clone(), number);
        number
    }

    /// The writes of the key with this number.
    fn writes_of(&self, key: u32) -> &KeyWrites {
        &self.keys[key as usize].writes
    }

    /// Looks up the writes that made these versions of a key, and notes if any of them is forgotten or unknown.
    fn resolve_versions(&self, key: u32, ids: &[OperationId]) -> ResolvedVersions {
        let mut versions = ResolvedVersions::default();
        for id in ids {
            match self.answers.get(*id) {
                Some(answer) if answer.key == key && answer.is_write => {
                    versions.indices.push(answer.own_index());
                    // If it is uncertain what this write supersedes, the same goes for the whole answer.
                    versions.has_forgotten |= answer.has_forgotten;
                }
                None if self.answers.is_forgotten(*id) => versions.has_forgotten = true,
                Some(_) | None => versions.has_unmatched = true,
            }
        }
        versions
    }
}

/// The versions that an operation returned, matched to the recorded writes that created them.
#[derive(Default)]
struct ResolvedVersions {
    /// The writes that created the returned versions, as indices among the key's writes.
    indices: WriteIndices,
    /// True if it is uncertain what the returned versions supersede. Either a version's write is too old to be remembered, or the operation
    /// that supplied this write's context is.
    has_forgotten: bool,
    /// True if a version matches no write of the key in the history.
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

/// How many recent operations the staleness check remembers by default. A write is matched to the read that supplied its context, and far
/// fewer operations than this happen between the two.
pub const HORIZON: usize = 1_000_000;
