//! A replicated log for each partition: the part that Raft and Harpoon share. This file routes requests and messages to the node's
//! groups, one for each partition that it hosts.
//!
//! Reference: Ongaro and Ousterhout, In search of an understandable consensus algorithm, USENIX ATC 2014.

mod changes;
mod directory;
mod election;
mod follower;
mod group;
mod journal;
mod keys;
mod leader;
mod options;
mod placement;
mod progress;
mod relay;
mod sense;
mod serve;
mod shape;
mod splits;

pub(super) use group::Election;
pub use options::{Collection, Kind, LogOptions, Mode, Reads};
pub use placement::Placement;

use super::answer::known_here;
use super::{Replication, admission};
use crate::context::Context;
use crate::placed::place;
use crate::request::{Call, Code, Refusal, Reply, Request, Ticket};
use crate::seat::Seat;
use crate::versioning::Versioning;
use crate::view::View;
use directory::Directory;
use group::{Group, Shared};
use journal::{Journal, hosts, is_host};
use progress::Occasion;
use relay::{Relay, Requester};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_proto::id::{NodeId, OperationId};
use tidemark_proto::message::Message;
use tidemark_proto::registry::{OptionError, Promise};
use tidemark_proto::wire::{self, LogBase, LogShape};

/// What every log strategy promises.
pub(super) const PROMISES: &[Promise] = &[
    Promise::Linearizable,
    Promise::OneLog,
    Promise::NoDeposedReads,
    Promise::NoSiblings,
    Promise::Converges,
];

/// A node's part in all logs.
pub(super) struct Log {
    /// By their first key hash.
    groups: BTreeMap<u64, Group>,
    shared: Shared,
    relay: Relay,
    /// The cluster's initial members, until the node has read its storage.
    founders: Option<Vec<NodeId>>,
}

impl Log {
    pub(super) fn new(
        options: LogOptions,
        election: Election,
        seat: Seat,
    ) -> Result<Self, OptionError> {
        options.check()?;
        Ok(Self {
            groups: BTreeMap::new(),
            shared: Shared {
                options,
                election,
                chance: seat.chance("elections"),
                directory: Directory::default(),
                replies: Vec::new(),
            },
            relay: Relay::new(seat.first_number()),
            founders: Some(Vec::new()),
        })
    }

    /// Reads the groups from the storage, when the first input arrives.
    fn begin(&mut self, context: &mut Context<'_>) {
        let Some(founders) = self.founders.take() else {
            return;
        };
        let (now, election) = (context.now.elapsed, self.shared.options.election.0);
        let stored = Journal::load_all(&*context.shelf.storage).into_iter();
        let mut journals: BTreeMap<_, _> = stored.map(|it| (it.start, it)).collect();
        let placement = Placement::new(&self.shared.options, &founders);
        for range in placement.ranges() {
            let (partition, end) = range.into_inner();
            let hosts = placement.order(partition).take(self.shared.options.n);
            let shape = LogShape {
                end,
                hosts: hosts.map(|host| host.bits().into()).collect(),
                ..LogShape::default()
            };
            self.shared.directory.shaped(partition, &shape);
            if is_host(&shape, context.id) {
                let base = LogBase {
                    shape: Some(shape),
                    end,
                    ..LogBase::default()
                };
                let new = || Journal::new(partition, Some(base));
                journals.entry(partition).or_insert_with(new);
            }
        }
        for (partition, journal) in journals {
            let first = journal.shape().and_then(|shape| hosts(shape).next());
            let is_alone = journal.shape().is_some_and(|shape| shape.hosts.len() == 1);
            let mut group = Group::new(journal, context, &mut self.shared);
            if context.life > 1 {
                // An earlier life may have promised a lease.
                group.promise = (
                    None,
                    now + planted!("lease-forgotten", Duration::ZERO, election),
                );
                self.shared.directory.forget_leader(partition);
            }
            // The first host begins at once, which spreads the leaders evenly.
            if first == Some(context.id) && (context.life == 1 || is_alone) {
                group.election_due = now;
            }
            self.groups.insert(partition, group);
        }
    }

    /// The time between two attempts to reach a partition.
    fn retry(&self) -> Duration {
        self.shared.options.election.0 / 2
    }

    /// The partition of a request.
    fn partition_of(&self, request: &Request) -> u64 {
        match request.call {
            Call::Changes { partition, .. } => partition,
            _ => self.shared.directory.find(place(&request.key)).0,
        }
    }

    /// The node that a request should go to next; `None` if it should wait for an election.
    fn destination(&self, id: NodeId, request: &Request, retries: usize) -> Option<NodeId> {
        let partition = self.partition_of(request);
        let group = self.groups.get(&partition);
        if group.is_some_and(|group| group.serves(id, &self.shared, request)) {
            return Some(id);
        }
        let (_, known) = self.shared.directory.find(partition);
        let leader = known.leader.filter(|leader| *leader != id);
        if group.is_some_and(|group| group.is_voter(id)) && is_host(&known.shape, id) {
            return leader;
        }
        // Every other attempt goes to another host, which serves it or says who does.
        let mut others = hosts(&known.shape).filter(|host| *host != id).cycle();
        let other = others.nth(retries / 2 % known.shape.hosts.len().max(1));
        leader.filter(|_| retries.is_multiple_of(2)).or(other)
    }

    /// Sends an open request to its destination.
    fn dispatch(&mut self, context: &mut Context<'_>, number: u64, when: When) {
        let Some(open) = self.relay.find(number) else {
            return;
        };
        let (request, retries, sent_to) = (open.request.clone(), open.retries, open.sent_to);
        let retries = if when == When::Always { retries } else { 0 };
        let Some(to) = self.destination(context.id, &request, retries) else {
            return;
        };
        if when == When::Moved && sent_to == Some(to) && to != context.id {
            return;
        }
        let operation = request.operation;
        if to == context.id {
            self.relay.find(number).expect("it is open").sent_to = Some(to);
            return self.serve(context, to, number, request);
        }
        match request.try_into() {
            Ok(call) => {
                self.relay.find(number).expect("it is open").sent_to = Some(to);
                let forward = wire::Forward {
                    request: number,
                    call: Some(call),
                };
                context.send(to, Message::Forward(Box::new(forward)));
            }
            Err(refusal) => {
                let reply = Reply::Refused(refusal);
                self.relay.close(context, (number, operation), reply);
            }
        }
    }

    /// Serves a request that a node has taken, or tells that node what this one knows of the partition.
    fn serve(&mut self, context: &mut Context<'_>, node: NodeId, number: u64, request: Request) {
        let partition = self.partition_of(&request);
        let requester = Requester {
            node,
            number,
            operation: request.operation,
            method: request.method(),
        };
        match self.groups.get_mut(&partition) {
            Some(group) if group.serves(context.id, &self.shared, &request) => {
                group.serve(context, &mut self.shared, requester, request);
                self.advance(context, partition, Batch::Open);
            }
            Some(_) | None => {
                let (partition, known) = self.shared.directory.find(partition);
                context.send(node, known.message(partition));
            }
        }
    }

    fn forwarded(&mut self, context: &mut Context<'_>, from: NodeId, forward: wire::Forward) {
        let empty = || Refusal::new(Code::InvalidArgument, "a forwarded request is empty");
        let request = forward.call.ok_or_else(empty).and_then(Request::try_from);
        match request.and_then(|request| admit(context, &request, 0).map(|()| request)) {
            Ok(request) => self.serve(context, from, forward.request, request),
            Err(refusal) => context.refuse(OperationId::NONE, refusal.message),
        }
    }

    fn hear(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        let Some(partition) = sense::partition(context, &message) else {
            let reason = format!("unexpected {} message from {from}", message.method());
            return context.refuse(message.operation(), reason);
        };
        let shared = &mut self.shared;
        let is_known =
            shared.directory.of(partition).is_some() || self.groups.contains_key(&partition);
        if !is_known && shared.directory.all().len().max(self.groups.len()) >= MOST_PARTITIONS {
            let reason =
                format!("{from} names a new partition, but {MOST_PARTITIONS} is the limit");
            return context.refuse(OperationId::NONE, reason);
        }
        if let Message::Leader(told) = message {
            shared
                .directory
                .shaped(partition, &told.shape.unwrap_or_default());
            if let Some(leader) = told.leader.map(journal::node) {
                shared.led(partition, (told.term, leader), context.now.elapsed);
            }
            return;
        }
        let new = || Group::new(Journal::new(partition, None), context, shared);
        let group = self.groups.entry(partition).or_insert_with(new);
        match message {
            Message::Append(append) => group.append(context, shared, from, append),
            Message::Snapshot(page) => group.snapshot(context, shared, from, *page),
            Message::AppendReply(reply) => group.hear_follower(context, shared, from, &reply),
            Message::Vote(vote) => group.vote(context, shared, from, &vote),
            Message::VoteReply(reply) => group.hear_vote(context, shared, from, &reply),
            other => context.ignore(&other),
        }
        self.advance(context, partition, Batch::Open);
    }

    /// Does everything that an input has made possible in a group: commits, applies, replies and sends.
    fn advance(&mut self, context: &mut Context<'_>, partition: u64, batch: Batch) {
        loop {
            let group = self.groups.get_mut(&partition).expect("it had the input");
            group.advance_commit();
            let Ok(Some(split)) = group.apply(context, &mut self.shared) else {
                break;
            };
            if self.split(context, partition, split).is_none() {
                break;
            }
        }
        let awaited = self.awaited_split(partition);
        let (group, shared) = (self.groups.get_mut(&partition), &mut self.shared);
        let group = group.expect("it had the input");
        // The disk is full. The next input tries again, and another host should lead meanwhile.
        if group.applied < group.commit && group.is_leader() {
            group.step_down(context, shared);
        }
        group.reply_to_reads(context, shared);
        group.compact(context, shared, awaited);
        match batch {
            Batch::Open => group.send_news(context, shared),
            Batch::Over => group.send(context, shared, Occasion::News),
        }
        group.hand_over(context, shared);
        group.assert_invariants();
    }

    /// Ends an input: sends requests whose partition has moved, and delivers the replies.
    fn finish(&mut self, context: &mut Context<'_>) {
        while std::mem::take(&mut self.shared.directory.has_changed) {
            self.deliver(context);
            for number in self.relay.numbers() {
                self.dispatch(context, number, When::Moved);
            }
        }
        self.deliver(context);
    }

    fn deliver(&mut self, context: &mut Context<'_>) {
        for (requester, reply) in self.shared.replies.drain(..) {
            if requester.node == context.id {
                let request = (requester.number, requester.operation);
                self.relay.close(context, request, reply);
                continue;
            }
            let reply = wire::ForwardReply {
                request: requester.number,
                operation: requester.operation.bits(),
                result: Some(reply.into()),
            };
            context.send(requester.node, Message::ForwardReply(Box::new(reply)));
        }
    }
}

impl Replication for Log {
    fn start(&mut self, founders: &[NodeId]) {
        self.founders = Some(founders.to_vec());
    }

    fn replicas(&self) -> usize {
        self.shared.options.n
    }

    fn versioning(&self) -> Option<Box<dyn Versioning>> {
        Some(Box::new(keys::ByPosition))
    }

    fn in_flight(&self) -> usize {
        self.relay.len()
    }

    fn oldest_write(&self) -> Option<u64> {
        None
    }

    fn may_leave_behind(&self) -> usize {
        (self.shared.options.n - 1) / 2
    }

    fn has_moved(&self, view: &View) -> Option<bool> {
        let (roll, options) = (view.roll(), &self.shared.options);
        let members = roll.coming();
        let placement = Placement::new(options, members.nodes());
        let is_new = |node: &NodeId| !roll.roster.nodes().contains(node);
        let has_moved = self.shared.directory.all().all(|(partition, known)| {
            let mut newcomers = placement.order(partition).take(options.n).filter(is_new);
            known.shape.hosts.len() <= options.n
                && hosts(&known.shape).all(|host| members.nodes().contains(&host))
                && newcomers.all(|node| is_host(&known.shape, node))
        });
        Some(has_moved && self.founders.is_none())
    }

    fn request(&mut self, context: &mut Context<'_>, ticket: Ticket, request: Request) {
        self.begin(context);
        let (key, operation) = (&request.key, request.operation);
        if request.call == Call::Probe {
            let known = known_here(context, key, operation);
            return context.reply(ticket, known.map_or_else(Reply::Refused, Reply::Got));
        }
        if let Err(refusal) = admit(context, &request, self.relay.len()) {
            context.refuse(operation, refusal.message.clone());
            return context.reply(ticket, Reply::Refused(refusal));
        }
        let timeout = request.timeout.unwrap_or(self.shared.options.timeout.0);
        let number = (self.relay).open(context, (ticket, request), timeout, self.retry());
        self.dispatch(context, number, When::Always);
        self.finish(context);
    }

    fn message(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        self.begin(context);
        let operation = message.operation();
        match message {
            Message::Forward(forward) => self.forwarded(context, from, *forward),
            Message::ForwardReply(reply) => match reply.result {
                Some(result) => {
                    (self.relay).close(context, (reply.request, operation), result.into())
                }
                None => context.refuse(operation, "the leader's reply is empty"),
            },
            other => self.hear(context, from, other),
        }
        self.finish(context);
    }

    fn waits_for_disk(&self) -> bool {
        false
    }

    fn synced(&mut self) {
        self.groups.values_mut().for_each(Group::synced);
    }

    fn timeout(&mut self, context: &mut Context<'_>) {
        self.begin(context);
        let now = context.now.elapsed;
        let due = self.groups.iter();
        let due = due.filter(|(_, group)| group.next_timeout().is_some_and(|due| due <= now));
        for partition in due.map(|(start, _)| *start).collect::<Vec<_>>() {
            self.remove_leftovers(context, partition);
            let group = self.groups.get_mut(&partition).expect("it is due");
            group.timeout(context, &mut self.shared);
            self.advance(context, partition, Batch::Over);
        }
        let retry = self.retry();
        while let Some(number) = self.relay.next_due(context, retry) {
            self.dispatch(context, number, When::Always);
        }
        self.finish(context);
    }

    fn next_timeout(&self) -> Option<Duration> {
        let groups = self.groups.values().filter_map(Group::next_timeout);
        let start = self.founders.as_ref().map(|_| Duration::ZERO);
        groups.chain(start).chain(self.relay.next_timeout()).min()
    }
}

/// When an open request is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum When {
    Always,
    /// Only if it has a new destination.
    Moved,
}

/// Whether more inputs may follow at once.
#[derive(Clone, Copy)]
enum Batch {
    Open,
    Over,
}

/// Checks that a request is valid, that a log can serve it, and that there is room for it.
fn admit(context: &Context<'_>, request: &Request, in_flight: usize) -> Result<(), Refusal> {
    match request.call {
        Call::Get { .. } | Call::Put { .. } | Call::Delete { .. } | Call::Update { .. } => {}
        Call::Changes { .. } => {}
        _ => {
            let message = "a log serves only gets, puts, deletes, updates and polls";
            return Err(Refusal::new(Code::InvalidArgument, message));
        }
    }
    admission::check(context, request, in_flight)
}

/// Twice as many as any options allow.
const MOST_PARTITIONS: usize = 2_048;
