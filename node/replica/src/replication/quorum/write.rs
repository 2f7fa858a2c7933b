//! One write in flight: stamps it, sends it to all its targets, and replies when enough have acknowledged.
//!
//! Reference: DeCandia et al., Dynamo, SOSP 2007, §4.5, §4.6.

mod missed_writes;

pub(super) use missed_writes::Outages;

use super::counters::VersionCounters;
use super::levels::SiteShortfall;
use super::quorums::WriteQuorum;
use super::relay::RelayAssignments;
use super::request_state::RequestState;
use super::route::Route;
use super::votes::ResponseCounts;
use crate::context::Context;
use crate::replication::answer::answer;
use crate::request::{self, Answer, Refusal, Reply, ReturnSiblings, StatusCode};
use crate::versioning::{NewWrite as Stamped, StampedWrite, Versions, WriteActor};
use bytes::Bytes;
use smallvec::SmallVec;
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::{Message, Method};
use tidemark_core::wire;

pub(super) struct PendingWrite {
    header: RequestState,
    writing: WriteQuorum,
    /// The versions sent to the other targets.
    sent: Versions,
    /// A context that covers the write.
    covered: Bytes,
    /// The prepared reply, without the list of nodes that acknowledged. Empty once it has been sent.
    reply: Answer,
    /// The rest of the reply, if the write belongs to an update.
    updated: Option<Box<request::UpdateResult>>,
    acknowledged: SmallVec<[NodeId; 5]>,
    /// Targets that refused the write.
    unable: SmallVec<[NodeId; 5]>,
    /// The latest of their refusals.
    refusal: Option<Refusal>,
    /// Whether a target was replaced. It may have stored the write, whatever the others say.
    has_former_target: bool,
    votes: ResponseCounts,
    /// When the write stops waiting for more acknowledgements than are required.
    patient_until: Duration,
    method: Method,
    began: Duration,
}

/// What the reply to a write holds.
pub(super) enum ReplyContent {
    /// The answer to a put, or to a delete with a context.
    Write(ReturnSiblings),
    /// The answer to a delete without a context, with the operations that its tombstone [covers](Answer::covered_writes).
    Delete(Vec<OperationId>),
    /// The result of an update.
    Update(Box<request::UpdateResult>),
}

/// The contents of a write before it is stamped.
pub(super) struct UnstampedWrite<'a> {
    pub(super) value: Option<Bytes>,
    /// The context that the write supersedes.
    pub(super) seen: &'a [u8],
    /// The versions that were read first.
    pub(super) read: Versions,
}

/// Stamps a write. A replica continues from its stored clock; any other coordinator uses its own counter.
pub(super) fn stamp(
    context: &mut Context<'_>,
    counters: &mut VersionCounters,
    header: &RequestState,
    written: UnstampedWrite<'_>,
) -> Result<StampedWrite, Refusal> {
    let UnstampedWrite { value, seen, read } = written;
    let is_replica = header.replicas.contains(&context.id);
    let (held, stamp) = if is_replica {
        let held = context.load(&header.key, header.operation)?;
        let actor = context
            .local_store
            .versioning
            .actor(&held, counters.replica(context));
        let actor = actor.unwrap_or_else(|| counters.new_actor(context));
        (held, WriteActor::Replica(actor))
    } else {
        let (actor, counter) = counters.next(context, &header.key);
        (Versions::new(), WriteActor::Outside(actor, counter))
    };
    if !context.local_store.versioning.admits(seen, &held) {
        return Err(stale(context, header, seen, &held));
    }
    // The read of a retried delete may show that other replicas already applied it, even if this node has not.
    let held = match header.may_repeat && !read.is_empty() {
        true => context.local_store.versioning.sync(&held, &read),
        false => held,
    };
    let mut now = context.now;
    now.wall = header.timestamp.unwrap_or(now.wall);
    let session = (header.session.as_ref()).filter(|_| !planted!("session-write-goes-alone"));
    if let Some(session) = session {
        let versioning = &context.local_store.versioning;
        // A retry must get the same time as the first attempt. It has the same token, but its read may find later writes.
        now.wall = match header.timestamp {
            Some(_) if !planted!("retry-stamped-after-its-read") => {
                versioning.time_after_mark(session.mark(&header.key), now.wall)
            }
            Some(_) | None => versioning.time_after(&read, now.wall),
        };
    }
    let write = Stamped {
        context: seen,
        value,
        operation: header.operation,
        may_repeat: header.may_repeat,
        stamp,
        now,
    };
    // A tombstone does not hide the siblings beside it, so a delete must remove those that it covers.
    let mut updated = if write.value.is_none() {
        context.local_store.versioning.supersede(&held, write)
    } else {
        context.local_store.versioning.update(&held, write)
    };
    invariant!(
        context
            .local_store
            .versioning
            .accepts_versions(&updated.sent),
        "peers accept the clocks of a new write"
    );
    if session.is_some() {
        updated.held = context.local_store.versioning.sync(&updated.held, &read);
        updated.sent = context.local_store.versioning.sync(&updated.sent, &read);
    }
    let (siblings, limits) = (updated.held.len(), context.limits);
    if siblings > limits.siblings as usize && siblings > held.len() {
        let most = limits.siblings;
        let message = format!(
            "the key has {most} siblings, which is the limit; read them and write them back as one"
        );
        return Err(Refusal::new(StatusCode::ResourceExhausted, message));
    }
    if siblings > limits.warn_siblings as usize {
        let warning = format!(
            "warning: the write succeeded, but the key has {siblings} siblings, and \
             limits.warn_siblings is {}",
            limits.warn_siblings
        );
        context.refuse(header.operation, warning);
    }
    Ok(updated)
}

/// The refusal for a write whose context does not cover this node's versions.
fn stale(context: &Context<'_>, header: &RequestState, seen: &[u8], held: &Versions) -> Refusal {
    let text = |clock: &[u8]| {
        let pairs = context.local_store.versioning.describe(clock).into_iter();
        let pairs: Vec<_> = pairs
            .map(|(actor, count)| format!("{actor}:{count}"))
            .collect();
        format!("{{{}}}", pairs.join(" "))
    };
    let (key, held) = (
        header.key.escape_ascii(),
        context.local_store.versioning.resolve(held),
    );
    let message = format!(
        "the context is stale: it covers {}, but \"{key}\" is at {}; read the key again and write \
         with the new context",
        text(seen),
        text(&held)
    );
    Refusal::new(StatusCode::FailedPrecondition, message)
}

impl PendingWrite {
    /// Prepares a stamped write. Also returns the versions that this node must store if it is a replica.
    pub(super) fn new(
        context: &Context<'_>,
        header: RequestState,
        writing: WriteQuorum,
        stamped: StampedWrite,
        replying: ReplyContent,
    ) -> (Self, Versions) {
        let mut reply = if let ReplyContent::Write(ReturnSiblings::Returned) = replying {
            let covered = context.local_store.versioning.resolve(&stamped.held);
            answer(context, &header.key, &stamped.held, covered, Vec::new())
        } else {
            let covered = stamped.context.clone();
            answer(context, &header.key, &Versions::new(), covered, Vec::new())
        };
        let mut updated = None;
        match replying {
            ReplyContent::Write(_) => {}
            ReplyContent::Delete(operations) => reply.covered_writes = operations,
            ReplyContent::Update(result) => updated = Some(result),
        }
        let is_delete = stamped
            .sent
            .iter()
            .any(|version| version.value.is_none() && version.operation == header.operation.bits());
        let method = if is_delete {
            Method::Delete
        } else {
            Method::Put
        };
        let write = Self {
            header,
            writing,
            sent: stamped.sent,
            covered: stamped.context,
            reply,
            updated,
            acknowledged: SmallVec::new(),
            unable: SmallVec::new(),
            refusal: None,
            has_former_target: false,
            votes: ResponseCounts::default(),
            patient_until: Duration::ZERO,
            method,
            began: context.now.elapsed,
        };
        (write, stamped.held)
    }

    /// Starts waiting for the preferred quorum, if it is larger than the required one. Returns when the wait ends.
    pub(super) fn be_patient(&mut self, context: &Context<'_>, time: Duration) -> Option<Duration> {
        if self.writing.want == self.writing.need {
            return None;
        }
        self.patient_until = context.now.elapsed + self.header.patience(context, time);
        Some(self.patient_until)
    }

    /// Sends the write to every target; if this node is one, it acknowledges immediately. Returns whether all targets have responded.
    ///
    /// # Errors
    /// This node is a replica and cannot store the write. Nothing is sent, because the node's next write would reuse the dot.
    pub(super) fn send(
        &mut self,
        context: &mut Context<'_>,
        number: u64,
        held: Versions,
        relayed: &RelayAssignments,
    ) -> Result<bool, Refusal> {
        let (here, begun) = (self.header.index_of(context.id), context.outputs.len());
        let held = here.map(|index| self.hold(context, index, held));
        if let Some(Err(refusal)) = &held
            && self.header.replicas.contains(&context.id)
        {
            return Err(refusal.clone());
        }
        // Move the messages to other targets ahead of the outputs of the local write.
        let noted = context.outputs.len() - begun;
        for index in (0..self.header.targets.len()).filter(|index| Some(*index) != here) {
            if !relayed.contains_key(&self.header.targets[index].node) {
                self.store(context, number, index, relayed);
            }
        }
        context.outputs[begun..].rotate_left(noted);
        if let Some(held) = held {
            return Ok(self.on_response(context, context.id, held));
        }
        self.conclude(context);
        Ok(false)
    }

    /// Handles a target's response; `Ok(true)` is a durable acknowledgement. Returns whether all targets have responded.
    pub(super) fn on_response(
        &mut self,
        context: &mut Context<'_>,
        from: NodeId,
        held: Result<bool, Refusal>,
    ) -> bool {
        if let Some(index) = self.header.index_of(from)
            && !self.has_response_from(from)
        {
            match held {
                Ok(durable) => {
                    self.acknowledged.push(from);
                    self.header
                        .count(&mut self.votes, &self.header.targets[index], durable);
                }
                Err(refusal) => {
                    self.unable.push(from);
                    self.refusal = Some(refusal);
                }
            }
            invariant!(
                self.acknowledged.len() + self.unable.len() <= self.header.targets.len(),
                "each target of a write counts once"
            );
            self.conclude(context);
            self.give_up(context);
        }
        self.have_all_answered()
    }

    /// Refuses the request once the quorum is out of reach and it is known whether any target stored the write.
    fn give_up(&mut self, context: &mut Context<'_>) {
        let Some(refusal) = &self.refusal else {
            return;
        };
        let need = self.writing.need;
        let is_nowhere = self.unable.len() == self.header.targets.len();
        let is_able = |node| !self.unable.contains(&node);
        let lack = self.writing.lack(context, &self.header, is_able);
        let code = match self.acknowledged.len() {
            _ if lack.is_none() && self.header.reach_without(&self.unable).reach(&need) => return,
            0 if !is_nowhere => return,
            0 if !self.has_former_target => refusal.code,
            _ => StatusCode::Unavailable,
        };
        let refusal = Refusal::new(code, refusal.message.clone());
        self.header
            .refuse_unable(context, refusal, self.votes, need, "acknowledged");
    }

    fn has_response_from(&self, node: NodeId) -> bool {
        self.acknowledged.contains(&node) || self.unable.contains(&node)
    }

    fn have_all_answered(&self) -> bool {
        self.acknowledged.len() + self.unable.len() == self.header.targets.len()
    }

    /// Replies if enough targets have acknowledged.
    pub(super) fn conclude(&mut self, context: &mut Context<'_>) {
        let WriteQuorum { need, want, .. } = self.writing;
        let waits = context.now.elapsed < self.patient_until && !self.have_all_answered();
        let goal = if waits { want } else { need };
        if self.header.requester.is_some() && self.votes.reach(&goal) && self.is_done(context) {
            let mut reply = std::mem::take(&mut self.reply);
            reply.answered = self.acknowledged.to_vec();
            let reply = match self.updated.take() {
                Some(mut updated) => {
                    updated.answer = reply;
                    Reply::Updated(updated)
                }
                None => Reply::Written(reply),
            };
            let seen = planted!("session-forgets-writes", &Versions::new(), &self.sent);
            self.header.reply(context, reply, seen);
        }
    }

    /// The configuration number under which the write started.
    pub(super) fn members_version(&self) -> u64 {
        self.header.members_version
    }

    pub(super) fn key(&self) -> &Bytes {
        &self.header.key
    }

    /// Whether the write is still waiting for `node`.
    pub(super) fn misses(&self, node: NodeId) -> bool {
        self.header.index_of(node).is_some() && !self.has_response_from(node)
    }

    /// `down` failed: sends the write to its replacement, if there is one.
    pub(super) fn replace(
        &mut self,
        context: &mut Context<'_>,
        number: u64,
        down: NodeId,
        route: &Route,
    ) {
        if let Some(index) = self.header.replace(down, route) {
            self.has_former_target = true;
            self.store(context, number, index, &RelayAssignments::new());
        }
    }

    /// Whether the write has reached its required quorum.
    pub(super) fn is_done(&self, context: &Context<'_>) -> bool {
        self.votes.reach(&self.writing.need) && self.lack(context).is_none()
    }

    /// The first site in which too few targets have acknowledged.
    fn lack<'a>(&self, context: &'a Context<'_>) -> Option<SiteShortfall<'a>> {
        let has_acknowledged = |node| self.acknowledged.contains(&node);
        self.writing.lack(context, &self.header, has_acknowledged)
    }

    /// Refuses the request because too few targets acknowledged in time.
    pub(super) fn refuse_overdue(&mut self, context: &mut Context<'_>) {
        if let Some(message) = self
            .lack(context)
            .map(|lack| lack.describe("acknowledged in time"))
        {
            return (self.header)
                .refuse(context, Refusal::new(StatusCode::DeadlineExceeded, message));
        }
        let (heard, need) = (self.votes, self.writing.need);
        self.header
            .refuse_overdue(context, heard, need, "acknowledged");
    }

    /// Stores the write locally. Returns whether it is durable.
    fn hold(
        &self,
        context: &mut Context<'_>,
        index: usize,
        held: Versions,
    ) -> Result<bool, Refusal> {
        let RequestState {
            operation,
            key,
            replicas,
            ..
        } = &self.header;
        match self.header.targets[index].stands_for {
            Some(replica) => context.stand_in(replica, key, &self.sent, *operation)?,
            None if replicas.contains(&context.id) => {
                context.replace(key, held, *operation, self.method)?;
            }
            // This node is receiving the key in a hand-over. Merge, because the write was stamped without the versions already here.
            None => context.hold(key, &self.sent, *operation, self.method)?,
        }
        for replica in self.header.shared_by(context.id) {
            // The write is stored already. A further hint over the limit is reported and dropped.
            let _ = context.stand_in(replica, key, &self.sent, *operation);
        }
        Ok(context.is_durable())
    }

    fn store(
        &self,
        context: &mut Context<'_>,
        number: u64,
        index: usize,
        relayed: &RelayAssignments,
    ) {
        let target = self.header.targets[index];
        let behind = relayed.iter().filter(|(_, relay)| **relay == target.node);
        let store = wire::Store {
            request: number,
            key: self.header.key.clone(),
            versions: self.sent.clone(),
            operation: self.header.operation.bits(),
            hint_for: target.stands_for.map(|replica| replica.bits().into()),
            durable: self.writing.need.durable > 0,
            roll: self.header.members_version,
            also_for: (self.header.shared_by(target.node))
                .map(|replica| replica.bits().into())
                .collect(),
            relay_to: behind.map(|(node, _)| node.bits().into()).collect(),
            reply_to: None,
        };
        context.send(target.node, Message::Store(store));
    }
}
