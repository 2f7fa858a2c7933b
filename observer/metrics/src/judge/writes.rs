//! The writes of one key, and what an answer misses of them.

mod deletes;
mod doubt;
mod excuses;
mod forgetting;
mod lost;
mod single_value;
mod uncovered;
mod unknown_replacements;

pub use excuses::EmptyReadExplanation;
pub(super) use uncovered::UncoveredWrites;

use super::guarantees::{CompletedRead, SessionGuarantees};
use super::missing::{both, staleness};
use super::order::{Moment, finished_until, precedes};
use super::past::{ForgottenWrites, MissedWrites, UncoveredPast};
use super::session::Session;
use super::{ConflictModel, Judgement, Staleness, WriteIndices, WriteStatus};
use deletes::Delete;
use excuses::PendingDeletes;
use smallvec::SmallVec;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_core::event::{Invocation, Operation, OperationKind, Outcome};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_stats::packed::PackedDuration;
use tidemark_stats::ranges::Ranges;
use unknown_replacements::UnknownContext;

/// The writes of one key, in the order in which they began.
#[derive(Default)]
pub(super) struct KeyWrites {
    view: ConflictModel,
    /// All writes from `past.base` on.
    recent: VecDeque<Write>,
    /// Older writes that nothing has superseded.
    kept: BTreeMap<u32, Box<Write>>,
    /// The kept write to check next.
    doubted: u32,
    past: ForgottenWrites,
    /// Everything that acknowledged writes have superseded.
    superseded: Ranges,
    /// The most places by which an acknowledged write stands before one of its ancestors. A write that reads the key at the store can
    /// supersede one that began after it.
    longest_lead: u32,
    /// The finish and the index of each remembered acknowledged write, sorted by finish.
    complete: VecDeque<(Duration, u32)>,
    acknowledged: u64,
    open: u32,
    open_deletes: u32,
    /// The number of open deletes that are [blind](Delete::is_blind).
    open_blind_deletes: u32,
    /// The last return of a write that may have taken effect.
    last_return: Option<Moment>,
    /// The deletes that may have taken effect, sorted by index.
    deletes: VecDeque<Delete>,
    /// The last finish of such a delete that has returned.
    last_delete: Option<Moment>,
    /// `None` until a delete begins.
    excuses: Option<Box<PendingDeletes>>,
    /// The finish of the first acknowledged delete.
    first_delete: Option<Moment>,
    /// Whether it is known of any delete what it removes.
    has_known_delete: bool,
    /// Everything that deletes may have deleted.
    deleted: Ranges,
    failed: Ranges,
    /// Ancestries may include writes below this index that are not true ancestors; see [`KeyWrites::close_gaps`].
    closed: u32,
    /// The first return of a read.
    first_read: Option<Moment>,
    /// The first return of a write that was not acknowledged.
    first_unacknowledged: Option<Moment>,
    sessions: BTreeMap<NodeId, Box<Session>>,
    /// The latest write with a context of unknown origin that may have taken effect.
    unknown_context: Option<UnknownContext>,
    /// A write that a node has stored, but that was not in the history then.
    pub(super) unrecorded: Option<OperationId>,
}

/// What is known, when a write begins, about the versions that it supersedes.
pub(super) enum WriteContext {
    /// It has no context. A put supersedes nothing, and a delete whatever its coordinator finds.
    Absent,
    /// It is an update, which supersedes whatever its coordinator finds.
    ReadByStore,
    /// Its context covers these versions.
    Known(WriteIndices),
    /// Its context covers these versions, and further ones that are beyond the horizon or in a gap.
    Forgotten(WriteIndices),
    /// Its context covers these versions, and perhaps any earlier write: it comes from no recorded answer for its key, or from one with
    /// a version whose write is not in the history.
    Unknown(WriteIndices),
}

pub(super) struct Write {
    pub(super) id: OperationId,
    kind: OperationKind,
    pub(super) begun: Duration,
    state: WriteState,
    pub(super) ancestors: Ranges,
    /// It may also have superseded every write with a lower index than this.
    pub(super) doubt: u32,
    /// The first return of a read that found it.
    seen: Option<(PackedDuration, OperationId)>,
    /// The outcome that it will have, if it is open and that is known.
    foreseen: Option<Outcome>,
    /// Whether it became an ancestor of other writes before it was known to have taken effect.
    is_late: bool,
    /// Whether `ancestors` has all earlier writes only because the true ones are forgotten.
    has_assumed_ancestors: bool,
    /// Whether its context is [unknown](WriteContext::Unknown), or it found a version whose write is not in the history.
    has_unknown_context: bool,
    /// When the read behind its context returned.
    read_at: Option<PackedDuration>,
    /// Whether its session had read a version of the key before.
    pub(super) follows_reads: bool,
    /// The versions read before that are not among its ancestors.
    pub(super) read_apart: Option<Box<ConcurrentWrites>>,
}

type ConcurrentWrites = SmallVec<[u32; 4]>;

#[derive(Clone, Copy, PartialEq)]
enum WriteState {
    Open,
    Complete(Duration),
    Failed,
    Unknown,
}

/// The versions in an answer.
pub(super) struct AnswerVersions<'a> {
    pub(super) versions: &'a [u32],
    /// Whether the answer also had versions that are forgotten.
    pub(super) has_forgotten: bool,
}

impl KeyWrites {
    pub(super) fn new(view: ConflictModel) -> Self {
        Self {
            view,
            ..Self::default()
        }
    }

    pub(super) fn open(&self) -> u64 {
        u64::from(self.open)
    }

    /// Whether a read took so long that some writes complete before it may be forgotten.
    pub(super) fn has_outlived(&self, read: Moment) -> bool {
        !self.past.is_before(read)
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    pub(super) fn get(&self, index: u32) -> Option<&Write> {
        match index.checked_sub(self.past.base) {
            Some(place) => self.recent.get(place as usize),
            None => self.kept.get(&index).map(|write| &**write),
        }
    }

    fn get_mut(&mut self, index: u32) -> Option<&mut Write> {
        match index.checked_sub(self.past.base) {
            Some(place) => self.recent.get_mut(place as usize),
            None => self.kept.get_mut(&index).map(|write| &mut **write),
        }
    }

    /// The session that issued an operation.
    pub(super) fn session(&self, of: OperationId) -> Option<&Session> {
        self.sessions.get(&of.issuer()).map(|session| &**session)
    }

    /// Adds a write, and returns its index.
    pub(super) fn begin(&mut self, invocation: &Invocation, context: &WriteContext) -> u32 {
        let index = self.next_index();
        let is_delete = invocation.kind == OperationKind::Delete;
        let doubt = match context {
            WriteContext::Absent => 0,
            WriteContext::ReadByStore => doubt::OPEN,
            WriteContext::Known(versions) | WriteContext::Forgotten(versions) => {
                self.doubt(versions)
            }
            WriteContext::Unknown(_) => index,
        };
        let mut ancestors = match context {
            WriteContext::Absent | WriteContext::ReadByStore => Ranges::default(),
            WriteContext::Known(versions) | WriteContext::Unknown(versions) => {
                self.ancestors(versions)
            }
            // Doubt counts in the store's favour. The ancestors of a delete make reads stale, so it gets only the certain ones. Those of
            // a put excuse reads, so it gets all that are possible.
            WriteContext::Forgotten(versions) if is_delete => doubt::only(versions),
            WriteContext::Forgotten(_) => Ranges::below(index),
        };
        self.close_gaps(&mut ancestors, index);
        if is_delete {
            let is_blind = !matches!(context, WriteContext::Known(_));
            let mut deletes = ancestors.clone();
            if !is_blind {
                deletes.extend(&Ranges::below(doubt));
            }
            self.begin_delete(Delete {
                index,
                is_blind,
                may_be_late: false,
                deletes,
            });
        }
        let begun = (invocation.invoked, invocation.id);
        let session = self.session(invocation.id);
        let follows_reads = session.is_some_and(|own| own.found_before(begun).next().is_some());
        let found = session
            .into_iter()
            .flat_map(|own| own.found_outside(&ancestors, begun));
        let apart: ConcurrentWrites = found.map(|(index, _)| index).collect();
        self.open += 1;
        self.recent.push_back(Write {
            id: invocation.id,
            kind: invocation.kind,
            begun: invocation.invoked,
            state: WriteState::Open,
            ancestors,
            doubt,
            seen: None,
            foreseen: None,
            read_at: None,
            is_late: false,
            has_assumed_ancestors: !is_delete && matches!(context, WriteContext::Forgotten(_)),
            has_unknown_context: matches!(context, WriteContext::Unknown(_)),
            follows_reads,
            read_apart: (!apart.is_empty()).then(|| Box::new(apart)),
        });
        index
    }

    pub(super) fn end(&mut self, index: u32, returned: Duration, outcome: Outcome) {
        let Some(write) = self.get_mut(index) else {
            return;
        };
        if write.state != WriteState::Open {
            return;
        }
        let (id, kind) = (write.id, write.kind);
        let has_unknown_context = write.has_unknown_context;
        write.state = match outcome {
            Outcome::Ok => WriteState::Complete(returned),
            Outcome::Failed => WriteState::Failed,
            Outcome::Unknown => WriteState::Unknown,
        };
        self.open -= 1;
        match outcome {
            Outcome::Ok => self.acknowledge(index, (returned, id)),
            Outcome::Failed => self.failed.add(index),
            Outcome::Unknown => {}
        }
        if outcome != Outcome::Ok {
            self.first_unacknowledged.get_or_insert((returned, id));
        }
        if outcome != Outcome::Failed {
            self.last_return = self.last_return.max(Some((returned, id)));
            if has_unknown_context {
                self.unknown_context = self.unknown_context.max(Some(UnknownContext { index, id }));
            }
        }
        if kind == OperationKind::Delete {
            self.end_delete(index, outcome);
        }
    }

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
        let place = self.complete_until(end.0);
        self.complete.insert(place, (end.0, index));
        self.acknowledged += 1;
        let wrote = &mut self.sessions.entry(end.1.issuer()).or_default().wrote;
        *wrote = Some(wrote.map_or(end, |first| first.min(end)));
    }

    pub(super) fn read(&mut self, read: Moment, returned_versions: &AnswerVersions<'_>) {
        let returned = returned_versions.versions;
        self.past.is_asked_for |= returned_versions.has_forgotten;
        self.first_read.get_or_insert(read);
        for index in returned {
            self.see(*index, read);
        }
        let covered = self.covered(returned);
        let session = self.sessions.entry(read.1.issuer()).or_default();
        session.read(read, returned, &covered);
    }

    /// Judges a read that returned these versions, unless no write was complete when it began. Adds the writes it missed to `missing`,
    /// and to `lacked` all that it lacks in the multi-value view, even if they were not complete.
    pub(super) fn judge(
        &self,
        read: &Operation,
        returned_versions: &AnswerVersions<'_>,
        (excuse, deletes_ended): (EmptyReadExplanation, &[Moment]),
        missing: &mut Vec<(OperationId, Duration)>,
        lacked: &mut Vec<OperationId>,
    ) -> (Option<Judgement>, SessionGuarantees) {
        let (begun, read) = (read.invoked, (read.invoked, read.id));
        let answer = self.single_value_answer(returned_versions);
        let uncovered = self.uncovered_by_read(returned_versions);
        lacked.extend(
            self.lacked(&uncovered, returned_versions.versions)
                .map(|write| write.id),
        );
        let reading = CompletedRead {
            writes: self,
            begun: read,
            returned: returned_versions.versions,
            uncovered: &uncovered,
            answer: &answer,
        };
        let guarantees = reading.guarantees(self.view);
        let is_settled = self.past.is_before(read);
        let forgotten = self.past.last.filter(|_| is_settled);
        let remembered = self.complete_before(read).next().map(Write::finish);
        let Some((finished, newest)) = remembered.max(forgotten) else {
            return (None, guarantees);
        };
        let returned = returned_versions.versions;
        let before = |other: &Moment| precedes(*other, read);
        let ended = match excuse {
            EmptyReadExplanation::UsedUp => deletes_ended,
            EmptyReadExplanation::Needless
            | EmptyReadExplanation::Granted
            | EmptyReadExplanation::Forgotten => &answer,
        };
        let newer: SmallVec<[&Write; 4]> = self.newer(read, ended).collect();
        let missed = self.missed(&uncovered, returned);
        let missed = missed.filter(|write| precedes(write.finish(), read));
        let missed: SmallVec<[&Write; 4]> = missed.collect();
        // If everything in the answer is older than the last forgotten write, the read may have missed forgotten ones, too.
        let is_older =
            |last: Duration| !answer.is_empty() && answer.iter().all(|(at, _)| *at <= last);
        let last = self.past.last.map(|(at, _)| at);
        let is_old = last
            .max(self.past.unfinished.map(PackedDuration::time))
            .is_some_and(is_older);
        let past = |is_missed: bool, past: MissedWrites| {
            let first = past.first.filter(|_| is_missed && is_settled);
            first.map(|first| Staleness {
                t: begun.saturating_sub(first),
                k: past.count,
            })
        };
        let is_all = uncovered.past == UncoveredPast::Everything;
        let single_value = both(
            staleness(begun, newer.iter().copied()),
            past(answer.is_empty(), self.past.complete),
        );
        let multi_value = both(
            staleness(begun, missed.iter().copied()),
            past(is_all, self.past.lasting),
        );
        let resurrected = self.resurrected(read, returned, &newer);
        let (staleness, absent) = match self.view {
            ConflictModel::Siblings => (multi_value, missed),
            ConflictModel::OneValue => (single_value, newer),
        };
        missing.extend(absent.iter().map(|write| (write.id, write.finish().0)));
        let judgement = Judgement {
            newest,
            age: begun - finished,
            concurrent: self.open > 0 || self.last_return.is_some_and(|last| !precedes(last, read)),
            staleness,
            single_value,
            multi_value,
            resurrected,
            gone: self.first_read.filter(before).map(|_| match self.view {
                ConflictModel::Siblings => {
                    let seen = uncovered.writes.iter().map(|(_, write)| write.seen_at());
                    let seen = seen.chain([self.past.seen.filter(|_| is_all)]);
                    seen.flatten().any(|seen| seen < begun)
                }
                ConflictModel::OneValue => {
                    let seen = self.begun_after(&answer).map(Write::seen_at);
                    let seen = seen.chain([self.past.seen.filter(|_| answer.is_empty())]);
                    seen.flatten().any(|seen| seen < begun)
                }
            }),
            unacknowledged: self.first_unacknowledged.filter(before).map(|_| {
                let mut states = returned.iter().filter_map(|index| self.get(*index));
                states.any(|write| matches!(write.state, WriteState::Failed | WriteState::Unknown))
            }),
            is_at_least: returned_versions.has_forgotten
                || self.past.is_asked_for
                || uncovered.past == UncoveredPast::Part
                || is_old
                || self.may_have_forgotten_deletion(returned)
                || excuse == EmptyReadExplanation::Forgotten
                || !is_settled,
        };
        (Some(judgement), guarantees)
    }

    /// Whether one write had finished before another began; `None` if either is forgotten.
    pub(super) fn precedes(&self, first: u32, second: u32) -> Option<bool> {
        let [first, second] = [self.get(first)?, self.get(second)?];
        Some(precedes(first.end(), (second.begun, second.id)))
    }

    fn complete_until(&self, time: Duration) -> usize {
        finished_until(&self.complete, time)
    }

    fn next_index(&self) -> u32 {
        let recent = u32::try_from(self.recent.len()).expect("fewer than 2^32 writes of a key");
        self.past.base + recent
    }
}

impl Write {
    /// When it was complete, and its id. A write that was not acknowledged never is.
    pub(super) fn finish(&self) -> Moment {
        match self.state {
            WriteState::Complete(finish) => (finish, self.id),
            WriteState::Open | WriteState::Failed | WriteState::Unknown => (Duration::MAX, self.id),
        }
    }

    fn seen_at(&self) -> Option<Duration> {
        self.seen.map(|(at, _)| at.time())
    }

    pub(super) fn has_failed(&self) -> bool {
        self.state == WriteState::Failed
    }

    pub(super) fn known(&self) -> WriteStatus {
        match self.state {
            WriteState::Open => WriteStatus::Open,
            WriteState::Complete(_) => WriteStatus::Acknowledged,
            WriteState::Failed => WriteStatus::Failed,
            WriteState::Unknown => WriteStatus::Unknown,
        }
    }
}
