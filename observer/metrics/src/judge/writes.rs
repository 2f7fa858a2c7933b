//! The writes of one key, and what an answer misses of them.

mod deletes;
mod doubt;
mod excuses;
mod forgetting;
mod lost;
mod single_value;

pub use excuses::EmptyReadExplanation;

use super::guarantees::{CompletedRead, SessionGuarantees};
use super::missing::{both, staleness};
use super::order::{Moment, finished_until, precedes};
use super::past::{ForgottenWrites, MissedWrites, UncoveredPast};
use super::session::Session;
use super::{ConflictModel, Judgement, Staleness, WriteStatus};
use deletes::Delete;
use excuses::PendingDeletes;
use smallvec::SmallVec;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_core::event::{Invocation, Operation, OperationKind, Outcome};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_stats::packed::PackedDuration;
use tidemark_stats::ranges::Ranges;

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
    /// The finish and the index of each remembered acknowledged write, sorted by finish.
    complete: VecDeque<(Duration, u32)>,
    acknowledged: u64,
    open: u32,
    open_deletes: u32,
    /// The number of open deletes without a context.
    open_blind_deletes: u32,
    /// The last return of a write that may have taken effect.
    last_return: Option<Moment>,
    /// The deletes that may have taken effect, sorted by index.
    deletes: VecDeque<Delete>,
    /// The last finish of such a delete that has returned.
    last_delete: Option<Moment>,
    /// `None` until a delete begins.
    excuses: Option<Box<PendingDeletes>>,
    has_delete_with_context: bool,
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
    /// Whether its context came from a read that found nothing, and so may cover tombstones.
    found_nothing: bool,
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

/// What some versions neither are nor supersede, and no delete excuses.
pub(super) struct UncoveredWrites<'a> {
    pub(super) covered: Ranges,
    /// The remembered writes among them.
    pub(super) writes: Vec<(u32, &'a Write)>,
    /// Whether none, all or some of the forgotten writes are among them.
    past: UncoveredPast,
}

impl Write {
    pub(super) fn is_blind_delete(&self) -> bool {
        self.kind == OperationKind::Delete && self.ancestors.end() == 0 && !self.found_nothing
    }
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

    /// Adds a write whose context covers these versions, and returns its index.
    pub(super) fn begin(
        &mut self,
        invocation: &Invocation,
        returned_versions: &AnswerVersions<'_>,
    ) -> u32 {
        let index = self.next_index();
        let is_update = invocation.context_from == Some(invocation.id);
        let doubt = if is_update {
            doubt::OPEN
        } else {
            self.doubt(returned_versions.versions)
        };
        let is_blind =
            invocation.context_from.is_none() || returned_versions.has_forgotten || doubt > 0;
        let mut ancestors = match returned_versions.has_forgotten {
            // Doubt counts in the store's favour: a put supersedes everything, and a delete counts as one without a context.
            true if invocation.kind == OperationKind::Delete => Ranges::default(),
            true => Ranges::below(index),
            false => self.ancestors(returned_versions.versions),
        };
        self.close_gaps(&mut ancestors, index);
        if invocation.kind == OperationKind::Delete {
            self.begin_delete(Delete {
                index,
                is_blind,
                may_be_late: false,
                deletes: ancestors.clone(),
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
            found_nothing: !is_blind && returned_versions.versions.is_empty(),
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
        self.superseded.extend(&superseded.unwrap_or_default());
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
        let uncovered = self.uncovered(returned_versions);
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
            resurrected: self.resurrected(read, returned),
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

    fn uncovered(&self, returned_versions: &AnswerVersions<'_>) -> UncoveredWrites<'_> {
        let mut covered = self.covered(returned_versions.versions);
        if returned_versions.has_forgotten {
            covered.extend(&Ranges::below(self.past.base));
        }
        covered.extend(&self.deleted);
        // An open delete without a context may delete anything. A store that keeps one value is not judged by ancestry.
        if self.open_blind_deletes > 0 || self.view == ConflictModel::OneValue {
            covered.extend(&Ranges::below(self.next_index()));
        }
        let kept = self
            .kept
            .iter()
            .filter(|(index, _)| !covered.contains(**index));
        let kept = kept.map(|(index, write)| (*index, &**write));
        let gaps = covered.gaps(self.past.base, self.next_index());
        let recent = gaps.filter_map(|index| Some((index, self.get(index)?)));
        UncoveredWrites {
            writes: kept.chain(recent).collect(),
            past: self.past.gap(&covered, self.kept.keys().copied()),
            covered,
        }
    }

    /// The acknowledged writes among those that these versions [lack](Self::lacked).
    pub(super) fn missed<'a>(
        &'a self,
        uncovered: &'a UncoveredWrites<'a>,
        versions: &'a [u32],
    ) -> impl Iterator<Item = &'a Write> {
        let lacked = self.lacked(uncovered, versions);
        lacked.filter(|write| matches!(write.state, WriteState::Complete(_)))
    }

    /// The writes among `uncovered`. A delete counts only if it deleted one of these versions.
    fn lacked<'a>(
        &'a self,
        uncovered: &'a UncoveredWrites<'a>,
        versions: &'a [u32],
    ) -> impl Iterator<Item = &'a Write> {
        let is_back = |delete: &Write| {
            let live = versions
                .iter()
                .filter(|version| !self.failed.contains(**version));
            live.copied()
                .any(|version| delete.ancestors.contains(version))
        };
        let writes = uncovered.writes.iter().map(|(_, write)| *write);
        writes.filter(move |write| write.kind != OperationKind::Delete || is_back(write))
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
