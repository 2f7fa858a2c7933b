//! How requests are served: by the key's replica in the site of the node that was asked, once that replica has caught up far enough.

use super::StreamReplication;
use super::inbox::store;
use super::past::CausalPast;
use super::records::UNSENT;
use crate::context::Context;
use crate::datatype::{self, UpdateWrite};
use crate::refusals::site_behind_session;
use crate::replication::admission;
use crate::replication::answer::{answer, known_here};
use crate::replication::requester::Requester;
use crate::request::{
    Refusal, Reply, Request, RequestKind, StatusCode, SupportedOptions, Update, UpdateResult,
};
use crate::session::foreign;
use crate::storage::DiskFull;
use crate::versioning::{Versions, operations};
use bytes::Bytes;
use tidemark_core::id::{Actor, NodeId, Role};
use tidemark_core::message::{Message, Method};
use tidemark_core::time::nanoseconds;
use tidemark_core::wire::{self, SessionMark, StreamWrite};

/// A request that has not been answered.
pub(super) enum PendingRequest {
    Forwarded(Requester),
    Waiting(Box<LocalRequest>),
}

/// A request at the replica that serves it.
pub(super) struct LocalRequest {
    pub(super) requester: Requester,
    pub(super) request: Request,
    /// The past of its session.
    past: CausalPast,
    /// The timestamp of a write. For a read, the wall time when it arrived.
    time: u64,
}

impl StreamReplication {
    /// Serves a request, keeps it for later, or forwards it.
    pub(super) fn on_request(
        &mut self,
        context: &mut Context<'_>,
        requester: Requester,
        mut request: Request,
    ) -> Result<(), Refusal> {
        admission::check(context, &request, self.open.len())?;
        let takes = SupportedOptions {
            levels: false,
            sessions: self.is_causal(),
            timestamps: true,
        };
        request.options.check(&request.call, takes)?;
        let operation = request.operation;
        match request.call {
            RequestKind::Probe => {
                let known = known_here(context, &request.key, operation)?;
                requester.answer(context, operation, Reply::Got(known));
                return Ok(());
            }
            RequestKind::Scan(_) | RequestKind::Watch(_) => return Err(Refusal::not_forwarded()),
            RequestKind::Changes { .. } => {
                return Err(Refusal::new(StatusCode::FailedPrecondition, NO_LOG));
            }
            RequestKind::Get { .. }
            | RequestKind::Put { .. }
            | RequestKind::Delete { .. }
            | RequestKind::Update { .. } => {}
        }
        let timeout = request.timeout.unwrap_or(self.options.timeout.0);
        let deadline = context.now.elapsed + timeout;
        let replicas = context
            .view
            .preference(&request.key, self.options.replicas());
        let is_near = |node: &NodeId| context.view.sites.are_together(*node, context.id);
        let near = replicas.iter().copied().find(is_near);
        let home = near.ok_or(Refusal::new(
            StatusCode::FailedPrecondition,
            "this site has no replica of the key",
        ))?;
        if home != context.id {
            if let Requester::Peer(..) = requester {
                return Err(Refusal::new(
                    StatusCode::FailedPrecondition,
                    "this node does not hold the key",
                ));
            }
            // The replica gives up first, so that the client learns why.
            request.timeout = Some(timeout - timeout / 10);
            let call = Some(wire::forward::Call::try_from(request)?);
            let request =
                self.open
                    .insert(deadline, operation, PendingRequest::Forwarded(requester));
            context.send(
                home,
                Message::Forward(Box::new(wire::Forward { request, call })),
            );
            return Ok(());
        }
        let job = LocalRequest {
            past: self.open_session(context, &request.options.session)?,
            time: request.options.timestamp.unwrap_or(context.now.wall).0,
            requester,
            request,
        };
        match self.awaited(context, &job) {
            None => self.serve(context, job),
            Some(_) => {
                let number =
                    self.open
                        .insert(deadline, operation, PendingRequest::Waiting(Box::new(job)));
                self.waiting.push(number);
            }
        }
        Ok(())
    }

    /// Serves the requests that need not wait any longer.
    pub(super) fn serve_waiting(&mut self, context: &mut Context<'_>) {
        for number in std::mem::take(&mut self.waiting) {
            let Some(PendingRequest::Waiting(job)) = self.open.peek(number) else {
                continue;
            };
            if self.awaited(context, job).is_some() {
                self.waiting.push(number);
            } else if let Some(PendingRequest::Waiting(job)) = self.open.remove(number) {
                self.serve(context, *job);
            }
        }
    }

    /// The refusal of a request that has waited in vain.
    pub(super) fn overdue(&self, context: &Context<'_>, job: &LocalRequest) -> Refusal {
        let (id, node) = (context.id, self.awaited(context, job).unwrap_or(context.id));
        let message = match self.options.bound() {
            _ if node == id => {
                format!("{id} cannot show the writes of other sites, because its disk is full")
            }
            Some(_) => {
                format!("{id} has not heard from {node} recently enough to keep max_staleness")
            }
            None => site_behind_session(node),
        };
        Refusal::new(StatusCode::DeadlineExceeded, message)
    }

    /// The node for whose writes a request must wait.
    fn awaited(&self, context: &Context<'_>, job: &LocalRequest) -> Option<NodeId> {
        let Some(bound) = self.options.bound() else {
            let missing = self
                .first_missing(&job.past)
                .filter(|_| !planted!("session-not-awaited"));
            let stuck = self.is_stuck.then_some(context.id);
            return missing.map(|(node, _)| self.members[node].id).or(stuck);
        };
        if job.request.method() != Method::Get {
            return None;
        }
        let needed = job.time.saturating_sub(nanoseconds(bound));
        let replicas = context
            .view
            .preference(&job.request.key, self.options.replicas());
        let mut far = self
            .members
            .iter()
            .filter(|it| !it.is_near && replicas.contains(&it.id));
        let late = far.find(|it| it.complete_at < needed && !planted!("bound-ignored"));
        late.map(|it| it.id)
    }

    /// The past in a token. What this site has given out is stable in it, even if this node has not heard so yet.
    fn open_session(
        &mut self,
        context: &mut Context<'_>,
        token: &Bytes,
    ) -> Result<CausalPast, Refusal> {
        let (mut past, mut is_raised) = (CausalPast::default(), false);
        for mark in self.tokens.open(token)? {
            let part =
                CausalPast::read(&mark.clock).filter(|it| it.numbers.len() <= self.members.len());
            let is_of_future = |it: &CausalPast| {
                self.own
                    .is_some_and(|own| it.numbers.get(own) > self.received.get(own))
            };
            let part = part.filter(|it| !is_of_future(it)).ok_or_else(foreign)?;
            if mark.number == self.site {
                let numbers = part.numbers.iter().zip(&self.received);
                for (member, (number, received)) in self.members.iter_mut().zip(numbers) {
                    is_raised |= member.stable < *number.min(received);
                    member.stable = member.stable.max(*number.min(received));
                }
            }
            past.join(&part);
        }
        if is_raised {
            self.stabilize(context);
        }
        Ok(past)
    }

    fn serve(&mut self, context: &mut Context<'_>, mut job: LocalRequest) {
        let (requester, operation) = (job.requester, job.request.operation);
        let reply = match self.execute(context, &mut job) {
            Ok(reply) => reply,
            Err(refusal) => return requester.refuse(context, operation, refusal),
        };
        let token = self.is_causal().then(|| {
            let (name, clock, number) = (Bytes::new(), job.past.clock(), self.site);
            self.tokens.seal(vec![SessionMark {
                name,
                clock,
                number,
            }])
        });
        requester.answer(
            context,
            operation,
            reply.with_session(token.unwrap_or_default()),
        );
    }

    /// Carries out a request, and adds what it reads and writes to its past.
    fn execute(
        &mut self,
        context: &mut Context<'_>,
        job: &mut LocalRequest,
    ) -> Result<Reply, Refusal> {
        let mut listed = Versions::new();
        let mut updated = None;
        match std::mem::replace(&mut job.request.call, RequestKind::Probe) {
            RequestKind::Put { value, .. } => self.write(context, job, Some(value))?,
            RequestKind::Delete { .. } => self.write(context, job, None)?,
            RequestKind::Update { update, .. } => {
                updated = Some(self.update(context, job, &update)?)
            }
            _ => {
                listed = context.load(&job.request.key, job.request.operation)?;
                job.past.join(&planted!(
                    "reads-leave-no-trace",
                    CausalPast::default(),
                    CausalPast::of(&listed)
                ));
                let answer = answer(
                    context,
                    &job.request.key,
                    &listed,
                    Bytes::new(),
                    vec![context.id],
                );
                return Ok(Reply::Got(answer));
            }
        }
        let answer = answer(
            context,
            &job.request.key,
            &listed,
            Bytes::new(),
            vec![context.id],
        );
        Ok(match updated {
            Some(updated) => Reply::Updated(Box::new(UpdateResult { answer, ..updated })),
            None => Reply::Written(answer),
        })
    }

    /// Applies an update to this site's copy. Of two updates in different sites, only the later one stays.
    fn update(
        &mut self,
        context: &mut Context<'_>,
        job: &mut LocalRequest,
        update: &Update,
    ) -> Result<UpdateResult, Refusal> {
        datatype::check_without_log(update, false)?;
        let operation = job.request.operation;
        let held = context.load(&job.request.key, operation)?;
        job.past.join(&CausalPast::of(&held));
        if let Some(updated) = self.outcomes.get(operation) {
            return Ok(updated);
        }
        // A value replaces the whole of the last one, so one actor is enough.
        let by = Actor::new(NodeId::node(1), 1, 0);
        let applied = datatype::apply(update, &held, by, context.now.wall)?;
        let applied = applied.within(context.limits.value_bytes)?;
        match applied.write {
            UpdateWrite::Keep => {}
            UpdateWrite::Value(value) => self.write(context, job, Some(value))?,
            UpdateWrite::Delete => self.write(context, job, applied.emptied)?,
        }
        let updated = UpdateResult {
            outcome: applied.outcome,
            read: operations(&held),
            ..UpdateResult::default()
        };
        self.outcomes.remember(context, operation, &updated);
        Ok(updated)
    }

    /// Stores a write here, and queues it for the key's replicas in the other sites.
    fn write(
        &mut self,
        context: &mut Context<'_>,
        job: &mut LocalRequest,
        value: Option<Bytes>,
    ) -> Result<(), Refusal> {
        let (key, operation) = (&job.request.key, job.request.operation);
        let replicas = context.view.preference(key, self.options.replicas());
        let is_far_replica = |node: &usize| {
            let member = &self.members[*node];
            !member.is_near && replicas.contains(&member.id)
        };
        let far: Vec<usize> = (0..self.members.len()).filter(is_far_replica).collect();
        let most = self.options.backlog as usize;
        let mut behind = far.iter().map(|node| &self.members[*node]);
        if let Some(member) = behind.find(|it| it.outbox.writes.len() >= most) {
            let message = format!(
                "{} has not acknowledged {most} writes, which is the limit; raise backlog",
                member.id
            );
            return Err(Refusal::new(StatusCode::ResourceExhausted, message));
        }
        let own = self.own.expect("a replica is a member");
        let number = self.received[own] + 1;
        let mut past = job.past.clone();
        past.time = planted!(
            "stamp-ignores-causes",
            job.time,
            job.time.max(past.time.saturating_add(1))
        );
        if self.is_causal() {
            past.include(own, number);
        }
        let by = if value.is_some() {
            Method::Put
        } else {
            Method::Delete
        };
        let write = StreamWrite {
            number,
            key: key.clone(),
            clock: past.clock(),
            value,
            operation: operation.bits(),
        };
        self.received[own] = number;
        let kept = self.keep_received(context).and_then(|()| {
            for node in far.iter().filter(|_| !planted!("unsent-write-not-durable")) {
                UNSENT.keep(&mut *context.local_store.storage, *node, &write)?;
            }
            store(context, &write, by)
        });
        if let Err(DiskFull) = kept {
            self.received[own] = number - 1;
            for node in far {
                UNSENT.remove(&mut *context.local_store.storage, node, number);
            }
            let message = format!("the disk of {} is full", context.id);
            return Err(Refusal::new(StatusCode::ResourceExhausted, message));
        }
        for node in far {
            self.members[node].outbox.writes.push_back(write.clone());
        }
        // A run's clients report where their own keys are.
        if operation.issuer().role() != Role::Client {
            context.place(key, &replicas);
        }
        job.past = past;
        Ok(())
    }
}

const NO_LOG: &str = "there is no log of changes; choose the replication kind raft or harpoon";
