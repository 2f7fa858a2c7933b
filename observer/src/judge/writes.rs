//! The writes of one key: when each began and ended, and which others it supersedes.
//!
//! Writes are numbered in the order in which they begin, and a set of writes is a [`Ranges`] of these indices. This file records the
//! writes. The child module `judgement` compares a read's answer with them.

mod absent;
mod age;
mod deletes;
mod doubt;
mod excuses;
mod forgetting;
mod guarantees;
mod judgement;
mod lost;
mod single_value;
mod uncovered;
mod unknown_replacements;

pub(super) use absent::AbsentWrites;
pub(crate) use absent::MissDetails;
pub use age::AnswerAge;
pub use excuses::EmptyReadExplanation;
pub use guarantees::{GuaranteeResult, SessionGuarantees};
use uncovered::UncoveredWrites;

use super::order::{Completion, Moment, PackedMoment, finished_until, precedes};
use super::past::ForgottenWrites;
use super::session::Session;
use super::{ConflictModel, Staleness, WriteIndices};
use deletes::Delete;
use excuses::PendingDeletes;
use smallvec::SmallVec;
use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU8;
use std::time::Duration;
use tidemark_core::event::{Invocation, MultiKeyId, OperationKind, Outcome};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_stats::packed::PackedDuration;
use tidemark_stats::ranges::Ranges;
use unknown_replacements::UnknownContext;

/// The writes of one key, in the order in which they began.
#[derive(Default)]
pub(super) struct KeyWrites {
    view: ConflictModel,
    /// The key's latest writes, which are remembered even if they have been superseded. The first one has the index `past.base`.
    recent: VecDeque<Write>,
    /// Older writes that cannot be forgotten yet, because nothing has superseded them. By index.
    kept: BTreeMap<u32, Box<Write>>,
    /// The index of the next write in `kept` to examine. Those writes are examined one at a time, to see if they can be dropped from
    /// memory.
    next_kept_to_check: u32,
    past: ForgottenWrites,
    /// The writes that acknowledged writes have superseded.
    superseded: Ranges,
    /// The farthest that an acknowledged write has reached forward, in indices, to supersede a write that began after it. That can happen
    /// if the store itself reads the key as part of the write.
    longest_lead: u32,
    /// The remembered writes that were acknowledged, in the order of their acknowledgements.
    complete: VecDeque<Completion>,
    /// The number of acknowledged writes, including forgotten ones.
    acknowledged: u64,
    /// The number of puts and deletes that have begun and not returned.
    open: u32,
    open_deletes: u32,
    /// The number of deletes in flight that are [blind](Delete::is_blind): it is unknown which versions they remove.
    open_blind_deletes: u32,
    /// The latest time at which a write of this key returned, not counting writes that certainly failed.
    last_return: Option<Moment>,
    /// The deletes that may have taken effect, sorted by index.
    deletes: VecDeque<Delete>,
    /// The latest finish of a delete that has returned and may have taken effect. A delete that timed out never finishes.
    last_delete: Option<Moment>,
    /// The deletes that can explain reads that found nothing. `None` until the first delete begins.
    excuses: Option<Box<PendingDeletes>>,
    /// When a delete of this key was first acknowledged.
    first_delete: Option<Moment>,
    /// True if, for at least one delete of this key, it is known which versions that delete removes.
    has_known_delete: bool,
    /// The writes that any delete may have removed.
    deleted: Ranges,
    /// The writes that certainly did not take effect.
    failed: Ranges,
    /// To save memory, a set of superseded writes may include writes below this index that were not really superseded. See
    /// [`KeyWrites::close_gaps`].
    gaps_closed_below: u32,
    /// When the first read of the key returned.
    first_read: Option<Moment>,
    /// When a write of this key first returned with a failure or an unknown outcome.
    first_unacknowledged: Option<Moment>,
    sessions: BTreeMap<NodeId, Box<Session>>,
    /// True if `sessions` stays empty, because the session guarantees are not checked.
    pub(super) ignores_sessions: bool,
    /// The latest write that may have taken effect and whose causal context cannot be traced in the history. It is unknown which versions
    /// such a write supersedes.
    unknown_context: Option<UnknownContext>,
    /// A write that a node has stored, but that was not in the history at that time.
    pub(super) unrecorded: Option<OperationId>,
}

/// What is known, when a write begins, about the versions that it supersedes.
pub(super) enum WriteContext {
    /// The write has no context. A put then supersedes nothing, and a delete supersedes whatever its coordinator finds.
    Absent,
    /// The write is an update, which supersedes whatever its coordinator finds.
    ReadByStore,
    /// The write's context covers exactly these versions.
    Known(WriteIndices),
    /// The write's context covers these versions, and others that cannot be identified. Those are too old to be remembered, or fall into a
    /// gap in the history.
    Forgotten(WriteIndices),
    /// The write's context covers these versions, and perhaps any earlier write. Either the history has no answer for the key that gave the
    /// client this context, or that answer had a version whose write is not in the history.
    Unknown(WriteIndices),
}

/// A put or delete of a key.
pub(super) struct Write {
    pub(super) id: OperationId,
    index: u32,
    kind: OperationKind,
    /// This write's position in the multi-key write that it belongs to; `None` for a write of a single key.
    pub(super) part: Option<PartPosition>,
    pub(super) begun: Duration,
    state: WriteState,
    /// The writes that this write supersedes, directly or through others.
    pub(super) ancestors: Ranges,
    /// This write may have superseded any write whose index is below this bound, in addition to those in `ancestors`.
    pub(super) may_supersede_below: u32,
    /// The end of the first read that returned this write.
    seen: Option<PackedMoment>,
    /// The outcome that this write will have. It is set while the write is still in flight, if reading ahead in the history has found its
    /// end.
    foreseen: Option<Outcome>,
    /// True if the client sent the write more than once. That is known only once the write's end has been read from the history.
    is_retried: bool,
    /// True if other writes count as superseding this one, although it was not yet known to have taken effect at that point.
    /// [`KeyWrites::close_gaps`] makes that approximation to save memory.
    is_late: bool,
    /// True if it is no longer remembered which writes this one supersedes, so that `ancestors` is assumed to hold all earlier writes.
    has_assumed_ancestors: bool,
    /// True if this write's context is [unknown](WriteContext::Unknown), or if it found a version whose write is not in the history.
    has_unknown_context: bool,
    /// The return time of the read from which this write's context comes.
    read_at: Option<PackedDuration>,
    /// True if the writer's session had read a version of the key before.
    pub(super) follows_reads: bool,
    /// The versions that the writer's session had read before, but that this write does not supersede.
    pub(super) read_but_not_superseded: Option<Box<ConcurrentWrites>>,
}

/// The position of one key's write within a multi-key write, and the number of keys. Every `Write` has a field for this, so it is kept to
/// two bytes instead of a whole [`MultiKeyId`].
#[derive(Clone, Copy)]
pub(super) struct PartPosition {
    offset: u8,
    keys: NonZeroU8,
}

impl PartPosition {
    fn of(write: &Invocation) -> Option<Self> {
        let whole = write.part_of?;
        let offset = write.id.bits().checked_sub(whole.first.bits())?;
        Some(Self {
            offset: offset.try_into().ok()?,
            keys: NonZeroU8::new(whole.keys.try_into().ok()?)?,
        })
    }

    /// The multi-key write in which `part` has this position.
    pub(super) fn whole(self, part: OperationId) -> MultiKeyId {
        MultiKeyId {
            first: OperationId::from_bits(part.bits() - u64::from(self.offset)),
            keys: self.keys.get().into(),
        }
    }
}

/// The indices of versions that a client had read before it wrote, but that its write does not supersede.
type ConcurrentWrites = SmallVec<[u32; 4]>;

/// What the history so far says about an operation that may be a write of some key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteStatus {
    /// The write has begun, and has not returned.
    Open,
    /// The store acknowledged the write.
    Acknowledged,
    /// The store answered that the write did not take effect.
    Failed,
    /// The write returned without a clear outcome, so it may or may not have taken effect.
    Unknown,
    /// The operation may have been a write of the key, but it is too old to be remembered, or is missing from the history.
    Forgotten,
    /// No such write has been seen.
    Nothing,
}

/// Whether a write is still in flight and, if not, how it ended.
#[derive(Clone, Copy, PartialEq)]
enum WriteState {
    Open,
    /// The write was acknowledged at this time.
    Complete(Duration),
    Failed,
    Unknown,
}

/// The versions in an answer, as indices among the writes of the key.
pub(super) struct AnswerVersions<'a> {
    pub(super) versions: &'a [u32],
    /// True if the answer also had versions whose writes have been dropped from memory.
    pub(super) has_forgotten: bool,
}

impl KeyWrites {
    pub(super) fn new(view: ConflictModel) -> Self {
        Self {
            view,
            ..Self::default()
        }
    }

    /// The number of writes that have begun and not returned.
    pub(super) fn open(&self) -> u64 {
        u64::from(self.open)
    }

    /// True if some write that has been dropped from memory was not yet complete when this read began. The summary that is kept of the
    /// dropped writes then says nothing about the read.
    pub(super) fn forgot_writes_during(&self, read: Moment) -> bool {
        !self.past.is_before(read)
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// The write with this index; `None` if it has been dropped from memory.
    #[inline]
    pub(super) fn get(&self, index: u32) -> Option<&Write> {
        match index.checked_sub(self.past.base) {
            Some(offset) => self.recent.get(offset as usize),
            None => self.kept.get(&index).map(|write| &**write),
        }
    }

    fn get_mut(&mut self, index: u32) -> Option<&mut Write> {
        match index.checked_sub(self.past.base) {
            Some(offset) => self.recent.get_mut(offset as usize),
            None => self.kept.get_mut(&index).map(|write| &mut **write),
        }
    }

    /// The session that issued an operation.
    pub(super) fn session(&self, operation: OperationId) -> Option<&Session> {
        self.sessions
            .get(&operation.issuer())
            .map(|session| &**session)
    }

    /// Records the start of a write, and returns its index.
    pub(super) fn begin(&mut self, invocation: &Invocation, context: &WriteContext) -> u32 {
        let index = self.next_index();
        let is_delete = invocation.kind == OperationKind::Delete;
        let may_supersede_below = match context {
            WriteContext::Absent => 0,
            WriteContext::ReadByStore => doubt::UNBOUNDED,
            WriteContext::Known(versions) | WriteContext::Forgotten(versions) => {
                self.possibly_superseded_below(versions)
            }
            WriteContext::Unknown(_) => index,
        };
        let mut ancestors = match context {
            WriteContext::Absent | WriteContext::ReadByStore => Ranges::default(),
            WriteContext::Known(versions) | WriteContext::Unknown(versions) => {
                self.with_ancestors(versions)
            }
            // Doubt counts in the store's favour. The ancestors of a delete make reads stale, so it gets only the certain ones. Those of
            // a put excuse reads, so it gets all that are possible.
            WriteContext::Forgotten(versions) if is_delete => doubt::without_ancestors(versions),
            WriteContext::Forgotten(_) => Ranges::below(index),
        };
        self.close_gaps(&mut ancestors, index);

        if is_delete {
            // What a blind delete may have removed is only bounded when it returns.
            let is_blind = !matches!(context, WriteContext::Known(_));
            let mut may_remove = ancestors.clone();
            if !is_blind {
                may_remove.extend(&Ranges::below(may_supersede_below));
            }
            self.begin_delete(Delete {
                index,
                is_blind,
                may_be_late: false,
                may_remove,
            });
        }

        // To check writes-follow-reads later, note what the writer had read by now.
        let start = Moment::new(invocation.invoked, invocation.id);
        let session = self.session(invocation.id);
        let follows_reads = session.is_some_and(|session| session.has_read_before(start));
        let not_superseded: ConcurrentWrites = match session {
            Some(session) => session
                .versions_read_outside(&ancestors, start)
                .map(|version| version.index)
                .collect(),
            None => ConcurrentWrites::new(),
        };

        self.open += 1;
        self.recent.push_back(Write {
            id: invocation.id,
            index,
            kind: invocation.kind,
            part: PartPosition::of(invocation),
            begun: invocation.invoked,
            state: WriteState::Open,
            ancestors,
            may_supersede_below,
            seen: None,
            foreseen: None,
            is_retried: false,
            read_at: None,
            is_late: false,
            has_assumed_ancestors: !is_delete && matches!(context, WriteContext::Forgotten(_)),
            has_unknown_context: matches!(context, WriteContext::Unknown(_)),
            follows_reads,
            read_but_not_superseded: (!not_superseded.is_empty()).then(|| Box::new(not_superseded)),
        });
        index
    }

    /// Records the outcome of a write. Does nothing if the write has already returned, or has been dropped from memory.
    pub(super) fn end(&mut self, index: u32, returned: Duration, outcome: Outcome) {
        let Some(write) = self.get_mut(index) else {
            return;
        };
        if write.state != WriteState::Open {
            return;
        }
        let id = write.id;
        let kind = write.kind;
        let has_unknown_context = write.has_unknown_context;
        write.state = match outcome {
            Outcome::Ok => WriteState::Complete(returned),
            Outcome::Failed => WriteState::Failed,
            Outcome::Unknown => WriteState::Unknown,
        };
        self.open -= 1;

        let end = Moment::new(returned, id);
        match outcome {
            Outcome::Ok => self.acknowledge(index, end),
            Outcome::Failed => self.failed.add(index),
            Outcome::Unknown => {}
        }
        if outcome != Outcome::Ok {
            self.first_unacknowledged.get_or_insert(end);
        }
        if outcome != Outcome::Failed {
            self.last_return = self.last_return.max(Some(end));
            if has_unknown_context {
                self.unknown_context = self.unknown_context.max(Some(UnknownContext { index, id }));
            }
        }
        if kind == OperationKind::Delete {
            self.end_delete(index, outcome);
        }
    }

    /// Records that a write is complete, so that every later read must return or supersede it.
    fn acknowledge(&mut self, index: u32, end: Moment) {
        let superseded = match self.view {
            ConflictModel::Siblings => self.get(index).map(|write| write.ancestors.clone()),
            // A read that misses an earlier write misses this one as well.
            ConflictModel::OneValue => Some(Ranges::below(index)),
        };
        let superseded = superseded.unwrap_or_default();
        self.longest_lead = self
            .longest_lead
            .max(superseded.end().saturating_sub(index));
        self.superseded.extend(&superseded);

        let position = self.complete_until(end.at);
        self.complete
            .insert(position, Completion { at: end.at, index });
        self.acknowledged += 1;
        if self.ignores_sessions {
            return;
        }
        self.sessions
            .entry(end.operation.issuer())
            .or_default()
            .record_acknowledgement(end);
    }

    /// Records that a read, which ended at `end`, returned these versions.
    pub(super) fn record_read(&mut self, end: Moment, answer: &AnswerVersions<'_>) {
        self.past.was_returned |= answer.has_forgotten;
        self.first_read.get_or_insert(end);
        for index in answer.versions {
            self.mark_seen(*index, end);
        }
        if self.ignores_sessions {
            return;
        }
        let covered = self.possibly_covered(answer.versions);
        let session = self.sessions.entry(end.operation.issuer()).or_default();
        session.record_read(end, answer.versions, &covered);
    }

    /// Whether the write `first` had finished before `second` began; `None` if either has been dropped from memory.
    pub(super) fn precedes(&self, first: u32, second: u32) -> Option<bool> {
        let first = self.get(first)?;
        let second = self.get(second)?;
        Some(precedes(first.end(), second.start()))
    }

    /// The number of remembered writes that were acknowledged at or before `time`.
    fn complete_until(&self, time: Duration) -> usize {
        finished_until(&self.complete, time)
    }

    /// The index that the next write of the key will get.
    fn next_index(&self) -> u32 {
        let recent = u32::try_from(self.recent.len()).expect("fewer than 2^32 writes of a key");
        self.past.base + recent
    }
}

impl Write {
    /// When the write began.
    #[inline]
    pub(super) fn start(&self) -> Moment {
        Moment::new(self.begun, self.id)
    }

    /// When the write was acknowledged. For a write without an acknowledgement, the time is `Duration::MAX`.
    #[inline]
    pub(super) fn finish(&self) -> Moment {
        let at = match self.state {
            WriteState::Complete(finish) => finish,
            WriteState::Open | WriteState::Failed | WriteState::Unknown => Duration::MAX,
        };
        Moment::new(at, self.id)
    }

    /// True if the write was acknowledged.
    #[inline]
    fn is_complete(&self) -> bool {
        matches!(self.state, WriteState::Complete(_))
    }

    /// True if the write is known to supersede another write.
    #[inline]
    pub(super) fn has_ancestors(&self) -> bool {
        self.ancestors.len() > 0
    }

    /// True if the write supersedes the one with this index, or may have done so.
    #[inline]
    pub(super) fn may_supersede(&self, index: u32) -> bool {
        index < self.may_supersede_below || self.ancestors.contains(index)
    }

    /// When the first read that returned this write ended.
    fn seen_at(&self) -> Option<Duration> {
        self.seen.map(|read| read.unpacked().at)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.state == WriteState::Failed
    }

    pub(super) fn status(&self) -> WriteStatus {
        match self.state {
            WriteState::Open => WriteStatus::Open,
            WriteState::Complete(_) => WriteStatus::Acknowledged,
            WriteState::Failed => WriteStatus::Failed,
            WriteState::Unknown => WriteStatus::Unknown,
        }
    }
}

/// The staleness of a read that began at `begun` and missed the writes that had these `finishes`. `None` if it missed none.
fn staleness(begun: Duration, finishes: impl Iterator<Item = Moment>) -> Option<Staleness> {
    let (k, first) = finishes.fold((0, Duration::MAX), |(count, first), finish| {
        (count + 1, first.min(finish.at))
    });
    (k > 0).then(|| Staleness {
        t: begun - first,
        k,
    })
}

/// Combines the staleness from two separate sets of missed writes: the longer time counts, and the numbers of writes add up.
fn combined(first: Option<Staleness>, second: Option<Staleness>) -> Option<Staleness> {
    match (first, second) {
        (Some(first), Some(second)) => Some(Staleness {
            t: first.t.max(second.t),
            k: first.k + second.k,
        }),
        (first, second) => first.or(second),
    }
}
