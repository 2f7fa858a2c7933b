//! Coordinates requests: each in-flight request is a small state machine, and this file dispatches messages and alarms to it.
//!
//! Reference: DeCandia et al., Dynamo, SOSP 2007, §4.5, §5. Each quorum strategy chooses the nodes that a request goes to; the rest is
//! shared.

mod after_read;
mod counters;
mod failover;
mod latencies;
mod levels;
mod options;
mod quorums;
mod read;
mod relay;
mod request_state;
mod route;
mod session;
mod start;
mod update;
mod votes;
mod write;
mod writes;

use crate::context::Context;
use crate::identity::NodeIdentity;
use crate::level::Level;
use crate::replication::duplicates::DuplicateFilter;
use crate::replication::outcomes::UpdateResultCache;
use crate::replication::pending_requests::{ExpiredTimer, PendingRequests};
use crate::replication::quorum::read::response::ReadResponse;
use crate::replication::requester::{Requester, returned, unanswered};
use crate::replication::{Replication, admission};
use crate::request::{CallId, Refusal, Reply, Request};
use crate::selection::Selection;
use crate::session::{TokenCodec, TokenScope};
use crate::view::PeerStatus;
use after_read::AfterRead;
use counters::VersionCounters;
use failover::{CoordinatorSearch, Failover};
use latencies::LatencyWindow;
pub use options::QuorumOptions;
use quorums::ReadQuorum;
pub use quorums::{CoordinatorPolicy, FailedWrite, MissedWrite, Quorums, ReadSet, SpeculateAfter};
use read::PendingRead;
use relay::RelaySelector;
use request_state::RequestState;
pub use route::{MigrationSide, Route, RoutingFn, Target, Targets};
use session::SessionPolicy;
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;
use tidemark_core::wire;
use write::{Outages, PendingWrite};

/// The requests that a node has in flight.
pub struct Coordinator {
    options: QuorumOptions,
    routing: RoutingFn,
    selection: Option<Box<dyn Selection>>,
    sessions: Option<SessionPolicy>,
    outages: Outages,
    failover: Failover,
    relays: Option<RelaySelector>,
    flights: PendingRequests<PendingRequest>,
    counters: VersionCounters,
    duplicates: DuplicateFilter,
    outcomes: UpdateResultCache,
    /// Whether the record of an update is not on this node's disk yet.
    has_unsynced_update: bool,
    latencies: LatencyWindow,
    /// The number of the last operation that this node named.
    named: u64,
}

/// A request in flight.
enum PendingRequest {
    Read(PendingRead),
    Write(PendingWrite),
    Search(Box<CoordinatorSearch>),
    /// Handed to another coordinator.
    Forwarded(CallId),
}

impl Coordinator {
    /// Creates a coordinator with no requests in flight.
    #[must_use]
    pub fn new(identity: NodeIdentity, quorums: Quorums, routing: RoutingFn) -> Self {
        Self::with(identity, quorums.into(), routing)
    }

    pub(super) fn with(identity: NodeIdentity, options: QuorumOptions, routing: RoutingFn) -> Self {
        let share = match options.quorums.speculate_after {
            SpeculateAfter::Share(share) => share,
            SpeculateAfter::Time(_) => 0.0,
        };
        Self {
            sessions: options.quorums.session.map(|behind| SessionPolicy {
                tokens: TokenCodec::new(identity.seed, TokenScope::Keys),
                behind,
                most: options.session_keys(),
            }),
            outages: Outages::default(),
            failover: Failover::default(),
            relays: options
                .quorums
                .relay_writes
                .then(|| RelaySelector::new(identity)),
            options,
            routing,
            selection: None,
            flights: PendingRequests::default(),
            counters: VersionCounters::default(),
            duplicates: DuplicateFilter::default(),
            outcomes: UpdateResultCache::default(),
            has_unsynced_update: false,
            latencies: LatencyWindow::new(share),
            named: identity.first_number(),
        }
    }

    /// Coordinates a request, or refuses it.
    fn begin(
        &mut self,
        context: &mut Context<'_>,
        requester: Requester,
        request: Request,
        route: Route,
    ) {
        let operation = request.operation;
        let begun = admission::check(context, &request, self.flights.len())
            .and_then(|()| self.start(context, requester, request, route));
        if let Err(refusal) = begun {
            requester.refuse(context, operation, refusal);
        }
    }

    /// Forwards a client's request to its coordinator.
    fn forward(
        &mut self,
        context: &mut Context<'_>,
        call_id: CallId,
        request: Request,
        to: NodeId,
    ) {
        let operation = request.operation;
        let timeout = request.timeout.unwrap_or(self.options.quorums.timeout.0);
        let deadline = context.now.elapsed + timeout;
        let call = admission::check(context, &request, self.flights.len())
            .and_then(|()| wire::forward::Call::try_from(request));
        match call {
            Ok(call) => {
                let flight = PendingRequest::Forwarded(call_id);
                let forward = wire::Forward {
                    request: self.flights.insert(deadline, operation, flight),
                    call: Some(call),
                };
                context.send(to, Message::Forward(Box::new(forward)));
            }
            Err(refusal) => Requester::Client(call_id).refuse(context, operation, refusal),
        }
    }

    /// Handles a response from a replica or another coordinator. Late and duplicate responses are ignored.
    fn on_response(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        let operation = message.operation();
        self.outages.end(from);
        self.failover.silent.remove(&from);
        match message {
            Message::FetchReply(reply) if !context.accepts(&reply.versions, operation) => {}
            Message::FetchReply(reply) => {
                let read = match self.flights.find(reply.request, operation) {
                    Some(PendingRequest::Read(read)) => read,
                    Some(PendingRequest::Search(_)) => {
                        return self.end_search(context, reply.request, from);
                    }
                    Some(_) | None => return,
                };
                if self.options.speculates()
                    && let Some(latency) = read.latency(from, context.now.elapsed)
                {
                    self.latencies.add(latency);
                }
                let number = reply.request;
                let step = read.on_response(context, number, from, read_response(reply));
                self.advance(context, number, step);
            }
            Message::StoreReply(reply) => match self.flights.find(reply.request, operation) {
                Some(PendingRequest::Write(write)) => {
                    let held = match reply.refusal {
                        None => Ok(reply.durable),
                        Some(refusal) => Err(refusal.into()),
                    };
                    let is_over = write.on_response(context, from, held);
                    self.end(context, reply.request, is_over);
                }
                Some(PendingRequest::Read(read)) if reply.refusal.is_none() => {
                    let step = read.repaired(context, from);
                    self.advance(context, reply.request, step);
                }
                Some(_) | None => {}
            },
            Message::ForwardReply(reply) => {
                let Some(PendingRequest::Forwarded(call_id)) =
                    self.flights.find(reply.request, operation)
                else {
                    return;
                };
                let call_id = *call_id;
                self.flights.remove(reply.request);
                context.reply(call_id, returned(reply.result));
            }
            other => context.ignore(&other),
        }
    }

    /// Assigns an operation id if the client sent none. The id is needed to match responses to the request.
    fn name(&mut self, context: &Context<'_>, request: &mut Request) {
        if request.operation.is_none() {
            self.named += 1;
            request.operation = OperationId::new(context.id, self.named);
        }
    }

    fn read(
        &mut self,
        context: &mut Context<'_>,
        mut header: RequestState,
        reading: ReadQuorum,
        then: AfterRead,
    ) {
        if let Some(selection) = &mut self.selection {
            header.rank_targets(context, &mut **selection);
        }
        let (operation, deadline) = (header.operation, header.deadline);
        let speculate_after = match self.options.quorums.speculate_after {
            SpeculateAfter::Share(_) => {
                let half = header.patience(context, Duration::MAX);
                self.latencies
                    .quantile()
                    .map_or(half, |usual| usual.min(half))
            }
            SpeculateAfter::Time(time) => time.0,
        };
        let read = PendingRead::new(
            context,
            header,
            reading,
            then,
            &self.options,
            speculate_after,
        );
        let alarms = read.alarms();
        let number = self
            .flights
            .insert(deadline, operation, PendingRequest::Read(read));
        let Some(PendingRequest::Read(read)) = self.flights.find(number, operation) else {
            return;
        };
        let step = read.ask(context, number);
        self.advance(context, number, step);
        self.flights.wake(number, alarms);
    }

    /// Carries out the step that a read returned.
    fn advance(&mut self, context: &mut Context<'_>, number: u64, step: read::ReadProgress) {
        if step.over {
            self.flights.remove(number);
        }
        self.flights.wake(number, step.alarm);
        let Some(dependent) = step.write else {
            return;
        };
        let (operation, requester) = (dependent.header.operation, dependent.header.requester);
        if let Err(refusal) = self.follow_up(context, dependent)
            && let Some(requester) = requester
        {
            requester.answer(context, operation, Reply::Refused(refusal));
        }
    }
}

impl Replication for Coordinator {
    fn replicas(&self) -> usize {
        self.options.quorums.n
    }

    fn selection(&mut self) -> Option<&mut Option<Box<dyn Selection>>> {
        Some(&mut self.selection)
    }

    fn request(&mut self, context: &mut Context<'_>, call_id: CallId, mut request: Request) {
        self.name(context, &mut request);
        let route = (self.routing)(context.view, &request.key, self.options.quorums.n);
        match self.coordinator(context, &request, request.options.level, &route) {
            Ok(node) if node == context.id => {
                self.begin(context, Requester::Client(call_id), request, route);
            }
            Ok(node) => match self.candidates(context, &request, &route) {
                Some(candidates) => self.search(context, call_id, request, candidates),
                None => self.forward(context, call_id, request, node),
            },
            Err(refusal) => context.reply(call_id, Reply::Refused(refusal)),
        }
    }

    fn message(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        let operation = message.operation();
        let Message::Forward(forward) = message else {
            return self.on_response(context, from, message);
        };
        match Request::forwarded(forward.call) {
            Ok(mut request) => {
                let is_write = request.method().may_store();
                if is_write && !self.duplicates.is_new((from, forward.request, operation)) {
                    return;
                }
                self.name(context, &mut request);
                let route = (self.routing)(context.view, &request.key, self.options.quorums.n);
                let requester = Requester::Peer(from, forward.request);
                self.begin(context, requester, request, route);
            }
            Err(refusal) => context.refuse(operation, refusal.message),
        }
    }

    fn believed(&mut self, context: &mut Context<'_>, node: NodeId, belief: PeerStatus) {
        if belief == PeerStatus::Up {
            self.outages.end(node);
        }
        if !self.options.quorums.retarget || belief != PeerStatus::Down {
            return;
        }
        let (routing, n) = (self.routing, self.options.quorums.n);
        for number in self.flights.numbers() {
            match self.flights.get(number) {
                Some(PendingRequest::Read(read)) if read.misses(node) => {
                    let route = routing(context.view, read.key(), n);
                    read.replace(context, number, node, &route);
                }
                Some(PendingRequest::Write(write)) if write.misses(node) => {
                    let route = routing(context.view, write.key(), n);
                    write.replace(context, number, node, &route);
                }
                Some(_) | None => {}
            }
        }
    }

    fn timeout(&mut self, context: &mut Context<'_>) {
        if let Some(selection) = &mut self.selection {
            selection.timeout(context);
        }
        while let Some(due) = self.flights.pop_due(context.now.elapsed) {
            match due {
                ExpiredTimer::Alarm(number) => match self.flights.get(number) {
                    Some(PendingRequest::Read(read)) => {
                        let step = read.wake(context, number);
                        self.advance(context, number, step);
                    }
                    Some(PendingRequest::Write(write)) => write.conclude(context),
                    Some(PendingRequest::Search(_)) => self.ask_next_candidate(context, number),
                    Some(PendingRequest::Forwarded(_)) | None => {}
                },
                ExpiredTimer::Deadline(PendingRequest::Read(read)) => read.overdue(context),
                ExpiredTimer::Deadline(PendingRequest::Write(write)) => {
                    self.give_up(context, write)
                }
                ExpiredTimer::Deadline(PendingRequest::Search(search)) => {
                    context.reply(search.call_id, unanswered())
                }
                ExpiredTimer::Deadline(PendingRequest::Forwarded(call_id)) => {
                    context.reply(call_id, unanswered())
                }
            }
        }
    }

    fn next_timeout(&self) -> Option<Duration> {
        let own = self.flights.next_alarm();
        match self.selection.as_ref().and_then(|it| it.next_timeout()) {
            Some(due) => Some(own.map_or(due, |own| own.min(due))),
            None => own,
        }
    }

    /// If another replica got an update before this node's disk did, a crash could erase the only record that this node is sure to read.
    /// A late copy would then be applied again.
    fn messages_wait_for_disk(&self) -> bool {
        self.has_unsynced_update
    }

    fn synced(&mut self) {
        self.has_unsynced_update = false;
    }

    fn in_flight(&self) -> usize {
        self.flights.len()
    }

    fn may_leave_behind(&self) -> usize {
        let Quorums { n, r, w, .. } = self.options.quorums;
        // The nodes that are left behind may all be in one site.
        if matches!(self.options.w, Some(Level::LocalQuorum | Level::EachQuorum)) {
            return 0;
        }
        // A node that is left behind drops its old keys without handing them over, so no write may rest on such nodes alone.
        let quorum = if r + w > n { r.min(w) } else { w };
        quorum.checked_sub(1).unwrap_or(usize::MAX)
    }

    fn oldest_write(&self) -> Option<u64> {
        let members_version = |flight: &PendingRequest| match flight {
            PendingRequest::Write(write) => Some(write.members_version()),
            PendingRequest::Read(_) | PendingRequest::Search(_) | PendingRequest::Forwarded(_) => {
                None
            }
        };
        self.flights.iter().filter_map(members_version).min()
    }
}

/// Extracts a replica's versions, digest or refusal from its reply.
fn read_response(reply: wire::FetchReply) -> Result<ReadResponse, Refusal> {
    match (reply.refusal, reply.digest) {
        (Some(refusal), _) => Err(refusal.into()),
        (None, Some(digest)) => Ok(ReadResponse::Digest(digest)),
        (None, None) => Ok(ReadResponse::Versions(reply.versions)),
    }
}

/// The request number for messages whose responses are ignored.
const NOBODY_WAITS: u64 = 0;
