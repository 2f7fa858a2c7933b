//! How a group serves requests. The leader works out a write's effect when it appends the entry, and replies once that is applied.
//!
//! Reference: Ongaro and Ousterhout, Raft, USENIX ATC 2014, §8. Departs from it: clients have no sessions. A partition remembers
//! the IDs of its latest operations instead.

use super::group::{GroupContext, RaftGroup, Role};
use super::keys::{self, LogPosition};
use super::options::{CollectionKind, ReadMode};
use super::relay::Requester;
use super::scan::{RangeScan, routing_key};
use crate::context::Context;
use crate::datatype::{self, UpdateWrite};
use crate::replication::answer::answer;
use crate::request::{
    Condition, ConditionalPut, Expiry, ListEnd, ListUpdate, Refusal, Reply, Request, RequestKind,
    StatusCode, Update, UpdateResult,
};
use crate::session::CatchUpPolicy;
use crate::versioning::Versions;
use bytes::Bytes;
use smallvec::SmallVec;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_core::id::{Actor, NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_core::wire::log_entry::Body;
use tidemark_core::wire::{self, LogWrite};

/// The requests that wait at a leader.
#[derive(Default)]
pub(super) struct LeaderQueue {
    /// By the index of their entry.
    writes: BTreeMap<u64, SmallVec<[Requester; 1]>>,
    reads: VecDeque<PendingRead>,
    /// Polls that have nothing to return yet, and when each returns anyway.
    polls: Vec<(Requester, Request, Duration)>,
}

struct PendingRead {
    requester: Requester,
    request: Request,
    /// The index that must be applied.
    index: u64,
    /// Most hosts must repeat this stamp or a later one.
    stamp: u64,
    deadline: Duration,
}

impl LeaderQueue {
    pub(super) fn reads(&self) -> usize {
        self.reads.len()
    }

    /// Whether a read has arrived since the round of messages with this stamp.
    pub(super) fn needs_round(&self, stamp: u64) -> bool {
        self.reads.back().is_some_and(|read| read.stamp > stamp)
    }
}

impl RaftGroup {
    /// Whether this node may serve a request without asking another. Its session has seen the index `floor`.
    pub(super) fn serves(
        &self,
        context: &Context<'_>,
        shared: &GroupContext,
        request: &Request,
        floor: u64,
    ) -> bool {
        match request.call {
            RequestKind::Changes { .. } => self.is_leader(),
            _ if !self.raft_log.has(routing_key(request)) => false,
            _ if shared.options.reads_of(request) == Some(ReadMode::Any) => {
                let asks =
                    !self.has_reached(floor) && shared.options.session == Some(CatchUpPolicy::Ask);
                let is_enough = self.is_leader() || !asks && self.is_within_bound(context, shared);
                self.is_voter(context.id) && is_enough
            }
            _ => self.is_leader(),
        }
    }

    /// Serves a request. One that cannot be taken now is dropped, and its requester sends it again.
    pub(super) fn serve(
        &mut self,
        context: &mut Context<'_>,
        shared: &mut GroupContext,
        requester: Requester,
        request: Request,
        floor: u64,
    ) {
        let (now, most) = (context.now.elapsed, context.limits.requests as usize);
        let mut reads = match request.call {
            RequestKind::Changes { after: None, .. } => Some(ReadMode::ReadIndex),
            _ => shared.options.reads_of(&request),
        };
        if reads == Some(ReadMode::Any) {
            match shared.options.session.filter(|_| !self.has_reached(floor)) {
                None if self.is_within_bound(context, shared) => {
                    return self.reply_to_read(context, shared, requester, &request);
                }
                None | Some(CatchUpPolicy::Ask) => reads = Some(ReadMode::ReadIndex),
                Some(CatchUpPolicy::Wait) => {
                    return self.park(context, shared, requester, request, floor);
                }
                Some(CatchUpPolicy::Fail) => {
                    let message = format!("{} is behind the session", context.id);
                    let reply =
                        Reply::Refused(Refusal::new(StatusCode::FailedPrecondition, message));
                    return shared.replies.push((requester, reply, Bytes::new()));
                }
            }
        }
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        let waiting = &mut leader.waiting;
        let uncommitted = (self.raft_log.last().index - self.commit) as usize;
        if leader.successor.is_some() || uncommitted + waiting.reads() + waiting.polls.len() > most
        {
            return;
        }
        if let RequestKind::Changes { after: Some(_), .. } = request.call {
            let timeout = request.timeout.unwrap_or(shared.options.timeout.0);
            let due = now + (timeout / 2).min(shared.options.election.0 / 4);
            waiting.polls.retain(|(other, ..)| *other != requester);
            return waiting.polls.push((requester, request, due));
        }
        leader.load.add(self.raft_log.rank(routing_key(&request)));
        match reads {
            Some(reads) => self.read(context, shared, requester, request, reads),
            None => self.write(context, shared, requester, request),
        }
    }

    fn read(
        &mut self,
        context: &mut Context<'_>,
        shared: &mut GroupContext,
        requester: Requester,
        request: Request,
        reads: ReadMode,
    ) {
        let now = context.now.elapsed;
        let logged = (reads == ReadMode::Leader).then(|| self.unsent_entry(context, shared));
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        // Until its first entry is committed, a leader does not know how far its predecessors got.
        let first = planted!("read-before-first-commit", 0, leader.first);
        let has_lease =
            reads == ReadMode::Lease && leader.has_lease(&self.raft_log, now, &shared.options);
        let (index, stamp) = match logged {
            Some(index) => (index.expect("a leader with a full disk steps down"), 0),
            None if has_lease || planted!("read-without-quorum") => (self.commit.max(first), 0),
            None => (self.commit.max(first), leader.stamp + 1),
        };
        leader.waiting.reads.push_back(PendingRead {
            deadline: now + request.timeout.unwrap_or(shared.options.timeout.0),
            requester,
            request,
            index,
            stamp,
        });
    }

    /// The index of an entry that has not left the leader yet, which is a new one if need be. Its commit proves that this node still
    /// led after the read arrived. Reads share it, so that neither they nor their resent copies can flood the log.
    fn unsent_entry(
        &mut self,
        context: &mut Context<'_>,
        shared: &mut GroupContext,
    ) -> Option<u64> {
        let Role::Leader(leader) = &self.role else {
            return None;
        };
        let unsent = (leader.sent.max(self.commit) + 1).max(leader.first);
        match unsent <= self.raft_log.last().index {
            true => Some(unsent),
            false => self.propose(context, shared, None).ok(),
        }
    }

    fn write(
        &mut self,
        context: &mut Context<'_>,
        shared: &mut GroupContext,
        requester: Requester,
        request: Request,
    ) {
        let key = request.key.clone();
        let known = self.raft_log.index_of(request.operation.bits());
        let index = match known.filter(|_| !planted!("retry-applied-again")) {
            Some(index) => index,
            None => {
                let write = Body::Write(self.effect(context, shared, request));
                let Ok(index) = self.propose(context, shared, Some(write)) else {
                    return;
                };
                index
            }
        };
        let reply = match self.raft_log.write_at(index) {
            Some((_, write)) if write.key != key => {
                let operation = requester.operation;
                let message = format!("{operation} has already written another key; use a new ID");
                Reply::Refused(Refusal::new(StatusCode::InvalidArgument, message))
            }
            Some(_) if index > self.applied && shared.options.waits_for(&key) => {
                if let Role::Leader(leader) = &mut self.role {
                    let waiting = leader.waiting.writes.entry(index).or_default();
                    waiting.retain(|other| *other != requester);
                    waiting.push(requester);
                }
                return;
            }
            Some((_, write)) => written(context, requester, write),
            None if requester.method == Method::Update
                || shared.options.kind(&key) != CollectionKind::Kv =>
            {
                Reply::Refused(Refusal::new(StatusCode::Unavailable, FORGOTTEN))
            }
            None => written(context, requester, &LogWrite::default()),
        };
        // A write that is compacted has the index 0.
        let token = self.token(shared, &key, index.max(self.raft_log.base_index()));
        shared.replies.push((requester, reply, token));
    }

    /// Works out what a write does after all entries in the log. A refusal is logged too, so that a copy of the request gets the same.
    fn effect(
        &self,
        context: &mut Context<'_>,
        shared: &mut GroupContext,
        request: Request,
    ) -> LogWrite {
        let mut write = LogWrite {
            key: request.key,
            operation: request.operation.bits(),
            ..LogWrite::default()
        };
        let kind = shared.options.kind(&write.key);
        let name = || String::from_utf8_lossy(&write.key).into_owned();
        let done = match (request.call, kind) {
            (RequestKind::Put { value, .. }, CollectionKind::Kv) => {
                (write.changes, write.value) = (true, Some(value));
                Ok(())
            }
            (RequestKind::Put { value, .. }, CollectionKind::Log) => {
                let push = Update::List(ListUpdate::Push(ListEnd::Back, vec![value]));
                self.update(context, &push, &mut write)
            }
            (RequestKind::Put { value, .. }, CollectionKind::Object) => {
                let exists = format!("the object {:?} exists; delete it first", name());
                let create = Update::Put(ConditionalPut {
                    value,
                    condition: Condition::Absent,
                    expiry: Expiry::Never,
                });
                let done = self.update(context, &create, &mut write);
                let refusal = Refusal::new(StatusCode::FailedPrecondition, exists);
                done.and(write.changes.then_some(()).ok_or(refusal))
            }
            (RequestKind::Update { update, .. }, _)
                if kind == CollectionKind::Kv || update.deletes() =>
            {
                self.update(context, &update, &mut write)
            }
            (RequestKind::Update { .. }, _) => {
                let message = format!(
                    "{:?} is in a collection that allows only get, put and delete",
                    name()
                );
                Err(Refusal::new(StatusCode::FailedPrecondition, message))
            }
            (call, _) => {
                write.changes = matches!(call, RequestKind::Delete { .. });
                Ok(())
            }
        };
        if let Err(refusal) = done {
            if refusal.code == StatusCode::DataLoss {
                shared.damaged.push(write.key.clone());
            }
            (write.code, write.refusal) = (refusal.code as u32, refusal.message.into_owned());
        }
        write
    }

    fn update(
        &self,
        context: &mut Context<'_>,
        update: &Update,
        write: &mut LogWrite,
    ) -> Result<(), Refusal> {
        let held = self.latest(context, &write.key, OperationId::from_bits(write.operation))?;
        // The log orders all updates, so one actor is enough.
        let by = Actor::new(NodeId::node(1), 1, 0);
        let applied = datatype::apply(update, &held, by, context.now.wall)?;
        let applied = applied.within(context.limits.value_bytes)?;
        (write.changes, write.value) = match applied.write {
            UpdateWrite::Keep => (false, None),
            UpdateWrite::Value(value) => (true, Some(value)),
            UpdateWrite::Delete => (true, applied.emptied),
        };
        write.outcome = Some(applied.outcome.into());
        write.read = held.first().map_or(0, |version| version.operation);
        Ok(())
    }

    /// What a key will hold once the whole log is applied.
    fn latest(
        &self,
        context: &mut Context<'_>,
        key: &Bytes,
        operation: OperationId,
    ) -> Result<Versions, Refusal> {
        let unapplied = (self.applied + 1..=self.raft_log.last().index).rev();
        let mut writes = unapplied.filter_map(|index| self.raft_log.write_at(index));
        match writes.find(|(_, write)| write.changes && write.key == key) {
            Some((position, write)) => Ok(vec![keys::version(position, write)]),
            None => keys::load(context, key, operation),
        }
    }

    /// Replies to the writes of the entry that was just applied.
    pub(super) fn has_applied(&mut self, context: &mut Context<'_>, shared: &mut GroupContext) {
        self.report_shape(context);
        if let Role::Leader(leader) = &mut self.role
            && let Some(requesters) = leader.waiting.writes.remove(&self.applied)
            && let Some((_, write)) = self.raft_log.write_at(self.applied)
        {
            let token = self.token(shared, &write.key, self.applied);
            let reply = |requester| (requester, written(context, requester, write), token.clone());
            shared.replies.extend(requesters.into_iter().map(reply));
        }
    }

    /// Replies to the reads and polls that need not wait any longer.
    pub(super) fn reply_to_reads(&mut self, context: &mut Context<'_>, shared: &mut GroupContext) {
        let (now, applied) = (context.now.elapsed, self.applied);
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        if leader.waiting.reads.is_empty() && leader.waiting.polls.is_empty() {
            return;
        }
        let confirmed = leader.confirmed(&self.raft_log);
        let is_ready = |read: &PendingRead| read.index <= applied && read.stamp <= confirmed;
        let is_over = |read: &mut PendingRead| is_ready(read) || read.deadline <= now;
        let reads = std::iter::from_fn(|| leader.waiting.reads.pop_front_if(is_over));
        let reads = reads.filter(is_ready).map(|it| (it.requester, it.request));
        let polls = leader.waiting.polls.extract_if(.., |(_, request, due)| {
            let has_news =
                matches!(request.call, RequestKind::Changes { after, .. } if after < Some(applied));
            has_news || *due <= now
        });
        let polls = polls.map(|(requester, request, _)| (requester, request));
        let ready: SmallVec<[_; 1]> = reads.chain(polls).collect();
        for (requester, request) in ready {
            self.reply_to_read(context, shared, requester, &request);
        }
    }

    fn reply_to_read(
        &self,
        context: &mut Context<'_>,
        shared: &mut GroupContext,
        requester: Requester,
        request: &Request,
    ) {
        if let Some(scan) = RangeScan::of(request) {
            // If its first key has split off meanwhile, the requester asks again.
            if let Some(extent) = self.raft_log.kept().filter(|it| it.has(scan.first)) {
                let page = scan.page(context, &mut shared.damaged, &extent);
                let reply = page.map_or_else(Reply::Refused, Reply::Scanned);
                shared.replies.push((requester, reply, Bytes::new()));
            }
            return;
        }
        let (key, mut seen) = (&request.key, self.applied);
        let reply = match request.call {
            RequestKind::Changes { after, limit, .. } => {
                let changes = self.changes(shared, key, after, limit);
                changes.map(|changes| Reply::Changes(Box::new(changes)))
            }
            // The key has split off meanwhile.
            _ if !self.covers(key) => return,
            _ => keys::load(context, key, request.operation).map(|held| {
                // A snapshot or an earlier life may have stored more than is applied.
                seen = held.iter().map(LogPosition::index_of).fold(seen, u64::max);
                Reply::Got(answer(context, key, &held, Bytes::new(), vec![context.id]))
            }),
        };
        if reply
            .as_ref()
            .is_err_and(|it| it.code == StatusCode::DataLoss)
        {
            shared.damaged.push(key.clone());
        }
        let reply = reply.unwrap_or_else(Reply::Refused);
        let token = self.token(shared, key, seen);
        shared.replies.push((requester, reply, token));
    }
}

/// The reply to a logged write.
fn written(context: &Context<'_>, requester: Requester, write: &LogWrite) -> Reply {
    if !write.refusal.is_empty() {
        let (code, message) = (write.code, write.refusal.clone());
        return Reply::Refused(wire::Refusal { code, message }.into());
    }
    let (none, here) = (Versions::new(), vec![context.id]);
    let answer = answer(context, &write.key, &none, Bytes::new(), here);
    if requester.method != Method::Update {
        return Reply::Written(answer);
    }
    let read = Some(OperationId::from_bits(write.read)).filter(|read| !read.is_none());
    Reply::Updated(Box::new(UpdateResult {
        outcome: write.outcome.clone().unwrap_or_default().into(),
        read: read.into_iter().collect(),
        answer,
    }))
}

const FORGOTTEN: &str =
    "the operation was carried out earlier, and compaction has removed its result; raise `keep`";
