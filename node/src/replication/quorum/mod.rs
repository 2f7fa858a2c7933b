//! Coordinates requests: each in-flight request is a small state machine, and this file dispatches messages and alarms to it.
//!
//! Reference: DeCandia et al., Dynamo, SOSP 2007, §4.5, §5. Each quorum strategy chooses the nodes that a request goes to; the rest is
//! shared.

mod counters;
mod duplicates;
mod flights;
mod header;
mod latencies;
mod quorums;
mod read;
mod route;
mod sequel;
mod update;
mod votes;
mod write;
mod writes;

use crate::context::Context;
use crate::replication::{Replication, admission, answer};
use crate::request::{Call, Code, ReadNeeds, Refusal, Reply, Request, Siblings, Ticket};
use crate::seat::Seat;
use crate::versioning::Versions;
use crate::view::Belief;
use counters::Counters;
use duplicates::Duplicates;
use flights::{Due, Flights};
use header::{Header, Requester};
use latencies::Latencies;
pub use quorums::{FailedWrite, Place, Quorums, ReadSet};
use quorums::{Reading, SpeculateAfter};
use read::{Read, Told};
pub use route::{Route, Routing, Side, Target, Targets};
use sequel::Then;
use std::time::Duration;
use tidemark_proto::id::{NodeId, OperationId, Role};
use tidemark_proto::message::{Message, Method};
use tidemark_proto::wire;
use update::Outcomes;
use write::{Write, Written};

/// The requests that a node has in flight.
pub struct Coordinator {
    quorums: Quorums,
    routing: Routing,
    flights: Flights<Flight>,
    counters: Counters,
    duplicates: Duplicates,
    outcomes: Outcomes,
    latencies: Latencies,
    /// The number of the last operation that this node named.
    named: u64,
}

/// A request in flight.
enum Flight {
    Read(Read),
    Write(Write),
    /// Handed to another coordinator.
    Forwarded(Ticket),
}

impl Coordinator {
    /// Creates a coordinator with no requests in flight.
    #[must_use]
    pub fn new(seat: Seat, quorums: Quorums, routing: Routing) -> Self {
        let share = match quorums.speculate_after {
            SpeculateAfter::Share(share) => share,
            SpeculateAfter::Time(_) => 0.0,
        };
        Self {
            quorums,
            routing,
            flights: Flights::default(),
            counters: Counters::default(),
            duplicates: Duplicates::default(),
            outcomes: Outcomes::default(),
            latencies: Latencies::new(share),
            named: seat.first_number(),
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
            context.refuse(operation, refusal.message.clone());
            requester.answer(context, operation, Reply::Refused(refusal));
        }
    }

    /// Forwards a client's request to its coordinator.
    fn forward(&mut self, context: &mut Context<'_>, ticket: Ticket, request: Request, to: NodeId) {
        let operation = request.operation;
        let timeout = request.timeout.unwrap_or(self.quorums.timeout.0);
        let deadline = context.now.elapsed + timeout;
        let call = admission::check(context, &request, self.flights.len())
            .and_then(|()| request.try_into());
        match call {
            Ok(call) => {
                let flight = Flight::Forwarded(ticket);
                let forward = wire::Forward {
                    request: self.flights.insert(deadline, operation, flight),
                    call: Some(call),
                };
                context.send(to, Message::Forward(Box::new(forward)));
            }
            Err(refusal) => {
                context.refuse(operation, refusal.message.clone());
                context.reply(ticket, Reply::Refused(refusal));
            }
        }
    }

    /// Handles a response from a replica or another coordinator. Late and duplicate responses are ignored.
    fn answered(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        let operation = message.operation();
        match message {
            Message::FetchReply(reply) if !context.accepts(&reply.versions, operation) => {}
            Message::FetchReply(reply) => {
                let Some(Flight::Read(read)) = self.flights.find(reply.request, operation) else {
                    return;
                };
                if self.quorums.read_set == ReadSet::Speculative
                    && let Some(latency) = read.latency(from, context.now.elapsed)
                {
                    self.latencies.add(latency);
                }
                let number = reply.request;
                let step = read.heard(context, number, from, told(reply));
                self.advance(context, number, step);
            }
            Message::StoreReply(reply) => match self.flights.find(reply.request, operation) {
                Some(Flight::Write(write)) => {
                    let held = match reply.refusal {
                        None => Ok(reply.durable),
                        Some(refusal) => Err(refusal.into()),
                    };
                    let is_over = write.heard(context, from, held);
                    self.end(context, reply.request, is_over);
                }
                Some(Flight::Read(read)) if reply.refusal.is_none() => {
                    let step = read.repaired(context, from);
                    self.advance(context, reply.request, step);
                }
                Some(_) | None => {}
            },
            Message::ForwardReply(reply) => {
                let Some(Flight::Forwarded(ticket)) = self.flights.find(reply.request, operation)
                else {
                    return;
                };
                let ticket = *ticket;
                self.flights.remove(reply.request);
                let nothing = || {
                    Reply::Refused(Refusal::new(
                        Code::Unavailable,
                        "the coordinator's reply is empty",
                    ))
                };
                context.reply(ticket, reply.result.map_or_else(nothing, Reply::from));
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

    fn start(
        &mut self,
        context: &mut Context<'_>,
        requester: Requester,
        request: Request,
        route: Route,
    ) -> Result<(), Refusal> {
        let (n, quorums) = (route.replicas.len(), &self.quorums);
        let timeout = request.timeout.unwrap_or(quorums.timeout.0);
        let header = Header {
            operation: request.operation,
            may_repeat: request.may_repeat,
            key: request.key,
            replicas: route.replicas,
            targets: route.targets,
            roll: context.view.roll().number,
            deadline: context.now.elapsed + timeout,
            requester: Some(requester),
        };
        match request.call {
            Call::Probe => {
                let reply = Reply::Got(answer::known_here(context, &header.key, header.operation)?);
                requester.answer(context, header.operation, reply);
            }
            Call::Get { needs } => {
                let reading = quorums.reading(&needs, n)?;
                header.check_reach(reading.need)?;
                self.read(context, header, reading, Then::Reply);
            }
            Call::Put {
                value,
                context: seen,
                needs,
                siblings,
                checksum: _,
            } => {
                let writing = quorums.writing(&needs, n)?;
                header.check_reach(writing.need)?;
                let seen = admission::opened(context, &header.key, &seen)?;
                let written = Written {
                    value: Some(value),
                    seen: &seen,
                    read: Versions::new(),
                };
                self.write(context, header, writing, written, siblings)?;
            }
            Call::Delete {
                context: seen,
                read_quorum,
                needs,
            } => {
                let writing = quorums.writing(&needs, n)?;
                header.check_reach(writing.need)?;
                if let Some(seen) = seen {
                    let tombstone = Written {
                        value: None,
                        seen: &admission::opened(context, &header.key, &seen)?,
                        read: Versions::new(),
                    };
                    self.write(context, header, writing, tombstone, Siblings::Omitted)?;
                } else {
                    let needs = ReadNeeds {
                        quorum: read_quorum,
                        ..ReadNeeds::default()
                    };
                    let reading = quorums.reading(&needs, n)?;
                    header.check_reach(reading.need)?;
                    self.read(context, header, reading, Then::Write(writing, None));
                }
            }
            Call::Update { update, needs } => {
                let writing = quorums.writing(&needs, n)?;
                let reading = quorums.reading(&ReadNeeds::default(), n)?;
                header.check_reach(writing.need)?;
                header.check_reach(reading.need)?;
                let then = Then::Write(writing, Some(Box::new(update)));
                self.read(context, header, reading, then);
            }
            Call::Scan(_) | Call::Watch(_) => return Err(Refusal::not_forwarded()),
            Call::Changes { .. } => {
                return Err(Refusal::new(Code::FailedPrecondition, admission::NO_LOG));
            }
        }
        Ok(())
    }

    fn read(&mut self, context: &mut Context<'_>, header: Header, reading: Reading, then: Then) {
        let (operation, deadline) = (header.operation, header.deadline);
        let speculate_after = match self.quorums.speculate_after {
            SpeculateAfter::Share(_) => {
                let half = header.patience(context, Duration::MAX);
                self.latencies
                    .quantile()
                    .map_or(half, |usual| usual.min(half))
            }
            SpeculateAfter::Time(time) => time.0,
        };
        let read = Read::new(
            context,
            header,
            reading,
            then,
            &self.quorums,
            speculate_after,
        );
        let alarms = read.alarms();
        let number = self.flights.insert(deadline, operation, Flight::Read(read));
        let Some(Flight::Read(read)) = self.flights.find(number, operation) else {
            return;
        };
        let step = read.ask(context, number);
        self.advance(context, number, step);
        self.flights.wake(number, alarms);
    }

    /// Carries out the step that a read returned.
    fn advance(&mut self, context: &mut Context<'_>, number: u64, step: read::Step) {
        if step.over {
            self.flights.remove(number);
        }
        let Some(sequel) = step.write else {
            return;
        };
        let (operation, requester) = (sequel.header.operation, sequel.header.requester);
        if let Err(refusal) = self.follow_up(context, sequel)
            && let Some(requester) = requester
        {
            requester.answer(context, operation, Reply::Refused(refusal));
        }
    }
}

impl Replication for Coordinator {
    fn replicas(&self) -> usize {
        self.quorums.n
    }

    fn request(&mut self, context: &mut Context<'_>, ticket: Ticket, mut request: Request) {
        self.name(context, &mut request);
        let route = (self.routing)(context.view, &request.key, self.quorums.n);
        let place = match request.call {
            Call::Probe | Call::Changes { .. } | Call::Scan(_) | Call::Watch(_) => Place::Any,
            // Only a replica is sure to see its own earlier updates.
            Call::Update { .. }
                if self.quorums.coordinator == Place::Any
                    && route.replicas.contains(&context.id) =>
            {
                Place::Any
            }
            Call::Update { .. } => Place::First,
            Call::Get { .. } | Call::Put { .. } | Call::Delete { .. } => self.quorums.coordinator,
        };
        let coordinator = match place {
            Place::Any => Some(context.id),
            Place::First if request.method() == Method::Update => route.first_up(context.view),
            Place::First => route.targets.first().map(|target| target.node),
            Place::Gateway if context.id.role() == Role::Gateway => Some(context.id),
            Place::Gateway => route.gateway(context.view),
        };
        match coordinator {
            Some(node) if node == context.id => {
                self.begin(context, Requester::Client(ticket), request, route);
            }
            Some(node) => self.forward(context, ticket, request, node),
            None => {
                let message = match place {
                    Place::Any | Place::First => "no eligible coordinator is up",
                    Place::Gateway => "no node may coordinate: the cluster has no gateway",
                };
                let refusal = Refusal::new(Code::FailedPrecondition, message);
                context.reply(ticket, Reply::Refused(refusal));
            }
        }
    }

    fn message(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        let operation = message.operation();
        let Message::Forward(forward) = message else {
            return self.answered(context, from, message);
        };
        match forward.call.map(Request::try_from) {
            Some(Ok(mut request)) => {
                let is_write = request.method().may_store();
                if is_write && !self.duplicates.is_new((from, forward.request, operation)) {
                    return;
                }
                self.name(context, &mut request);
                let route = (self.routing)(context.view, &request.key, self.quorums.n);
                let requester = Requester::Peer(from, forward.request);
                self.begin(context, requester, request, route);
            }
            Some(Err(refusal)) => context.refuse(operation, refusal.message),
            None => context.refuse(operation, "a forwarded request is empty"),
        }
    }

    fn believed(&mut self, context: &mut Context<'_>, node: NodeId, belief: Belief) {
        if !self.quorums.retarget || belief != Belief::Down {
            return;
        }
        let (routing, n) = (self.routing, self.quorums.n);
        for number in self.flights.numbers() {
            match self.flights.get(number) {
                Some(Flight::Read(read)) if read.misses(node) => {
                    let route = routing(context.view, read.key(), n);
                    read.replace(context, number, node, &route);
                }
                Some(Flight::Write(write)) if write.misses(node) => {
                    let route = routing(context.view, write.key(), n);
                    write.replace(context, number, node, &route);
                }
                Some(_) | None => {}
            }
        }
    }

    fn timeout(&mut self, context: &mut Context<'_>) {
        while let Some(due) = self.flights.pop_due(context.now.elapsed) {
            match due {
                Due::Alarm(number) => match self.flights.get(number) {
                    Some(Flight::Read(read)) => {
                        let step = read.wake(context, number);
                        self.advance(context, number, step);
                    }
                    Some(Flight::Write(write)) => write.conclude(context),
                    Some(Flight::Forwarded(_)) | None => {}
                },
                Due::Deadline(Flight::Read(read)) => read.overdue(context),
                Due::Deadline(Flight::Write(write)) => self.give_up(context, write),
                Due::Deadline(Flight::Forwarded(ticket)) => {
                    let refusal = Refusal::new(
                        Code::DeadlineExceeded,
                        "the coordinator that the request was forwarded to did not answer in time",
                    );
                    context.reply(ticket, Reply::Refused(refusal));
                }
            }
        }
    }

    fn next_timeout(&self) -> Option<Duration> {
        self.flights.next_alarm()
    }

    fn in_flight(&self) -> usize {
        self.flights.len()
    }

    fn may_leave_behind(&self) -> usize {
        let Quorums { n, r, w, .. } = self.quorums;
        // If quorums need not overlap, there is no guarantee to preserve.
        if r + w > n { r.min(w) - 1 } else { usize::MAX }
    }

    fn oldest_write(&self) -> Option<u64> {
        let roll = |flight: &Flight| match flight {
            Flight::Write(write) => Some(write.roll()),
            Flight::Read(_) | Flight::Forwarded(_) => None,
        };
        self.flights.iter().filter_map(roll).min()
    }
}

/// Extracts a replica's versions, digest or refusal from its reply.
fn told(reply: wire::FetchReply) -> Result<Told, Refusal> {
    match (reply.refusal, reply.digest) {
        (Some(refusal), _) => Err(refusal.into()),
        (None, Some(digest)) => Ok(Told::Digest(digest)),
        (None, None) => Ok(Told::Versions(reply.versions)),
    }
}

/// The request number for messages whose responses are ignored.
const NOBODY_WAITS: u64 = 0;
