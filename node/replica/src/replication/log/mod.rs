//! A replicated log for each partition: the part that Raft and Harpoon share. This file routes messages to the node's
//! groups, one for each partition that it hosts.
//!
//! Reference: Ongaro and Ousterhout, In search of an understandable consensus algorithm, USENIX ATC 2014.

mod change_goal;
mod changes;
mod directory;
mod dispatch;
mod election;
mod extent;
mod follower;
mod group;
mod key_order;
mod keys;
mod leader;
mod options;
mod placement;
mod progress;
mod raft_log;
mod recency;
mod relay;
mod restore;
mod scan;
mod serve;
mod shape;
mod splits;
mod validation;

pub(super) use group::ElectionMode;
pub(crate) use key_order::check_storage;
pub use options::{Collection, CollectionKind, CollectionMode, LogOptions, PartitionBy, ReadMode};
pub use placement::Placement;

use super::Replication;
use super::requester::returned;
use crate::context::Context;
use crate::identity::NodeIdentity;
use crate::local_store::scrubber::Scrubber;
use crate::membership_config::ChangePhase;
use crate::request::{CallId, Request};
use crate::session::{TokenCodec, TokenScope};
use crate::versioning::Versioning;
use crate::view::ClusterView;
use change_goal::ChangeGoal;
use directory::PartitionDirectory;
use dispatch::DispatchCondition;
use group::{GroupContext, RaftGroup};
use progress::SendReason;
use raft_log::{RaftLog, hosts, is_host};
use relay::ForwardedRequests;
use scan::RangeScan;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;
use tidemark_core::registry::{OptionError, Promise};
use tidemark_core::wire::{KeyRange, LogBase, LogShape, PartitionHosts};

/// What every log strategy promises.
pub(super) const PROMISES: &[Promise] = &[
    Promise::Linearizable,
    Promise::OneLog,
    Promise::NoDeposedReads,
    Promise::NoSiblings,
    Promise::Converges,
];

/// A node's part in all logs.
pub(super) struct LogReplication {
    /// By their names.
    groups: BTreeMap<u64, RaftGroup>,
    shared: GroupContext,
    relay: ForwardedRequests,
    /// The cluster's initial members, until the node has read its storage.
    founders: Option<Vec<NodeId>>,
    scrubber: Scrubber,
    /// The first input from this time on scrubs a page. Heartbeats bring enough inputs, so it needs no alarm.
    scrub_due: Duration,
}

impl LogReplication {
    pub(super) fn new(
        options: LogOptions,
        election: ElectionMode,
        identity: NodeIdentity,
    ) -> Result<Self, OptionError> {
        options.check()?;
        options.check_follower_reads()?;
        let tokens = TokenCodec::new(identity.seed, TokenScope::Partitions);
        Ok(Self {
            groups: BTreeMap::new(),
            shared: GroupContext {
                options,
                tokens,
                election,
                chance: identity.chance("elections"),
                directory: PartitionDirectory::default(),
                replies: Vec::new(),
                damaged: Vec::new(),
            },
            relay: ForwardedRequests::new(identity.first_number(), tokens),
            founders: Some(Vec::new()),
            scrubber: Scrubber::default(),
            scrub_due: Duration::ZERO,
        })
    }

    /// Reads the groups from the storage, when the first input arrives.
    fn begin(&mut self, context: &mut Context<'_>) {
        let Some(founders) = self.founders.take() else {
            return;
        };
        let (now, election) = (context.now.elapsed, self.shared.options.election.0);
        let by = self.shared.options.partition_by;
        let stored = RaftLog::load_all(&*context.local_store.storage, by).into_iter();
        let mut journals: BTreeMap<_, _> = stored.map(|it| (it.start, it)).collect();
        let placement = Placement::new(&self.shared.options, &founders);
        for range in placement.ranges() {
            let (partition, end) = range.into_inner();
            let (end, keys) = match by {
                PartitionBy::Hash => (end, None),
                PartitionBy::Range => (0, Some(KeyRange::default())),
            };
            let hosts = placement.order(partition).take(self.shared.options.n);
            let shape = LogShape {
                end,
                keys: keys.clone(),
                hosts: hosts.map(|host| host.bits().into()).collect(),
                ..LogShape::default()
            };
            self.shared.directory.shaped(partition, &shape);
            if is_host(&shape, context.id) {
                let base = LogBase {
                    shape: Some(shape),
                    end,
                    keys,
                    ..LogBase::default()
                };
                let new = || RaftLog::new(partition, by, Some(base));
                journals.entry(partition).or_insert_with(new);
            }
        }
        for (partition, raft_log) in journals {
            let first = raft_log.shape().and_then(|shape| hosts(shape).next());
            let is_alone = raft_log.shape().is_some_and(|shape| shape.hosts.len() == 1);
            let mut group = RaftGroup::new(raft_log, context, &mut self.shared);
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

    fn on_message(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        let by = self.shared.options.partition_by;
        let Some(partition) = validation::partition(context, by, &message) else {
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
            if let Some(leader) = told.leader.map(raft_log::node) {
                shared.led(partition, (told.term, leader), context.now.elapsed);
            }
            return;
        }
        let new = || RaftGroup::new(RaftLog::new(partition, by, None), context, shared);
        let group = self.groups.entry(partition).or_insert_with(new);
        match message {
            Message::Append(append) => group.append(context, shared, from, append),
            Message::Snapshot(page) => group.snapshot(context, shared, from, *page),
            Message::AppendReply(reply) => group.on_follower_reply(context, shared, from, &reply),
            Message::Vote(vote) => group.vote(context, shared, from, &vote),
            Message::VoteReply(reply) => group.on_vote_reply(context, shared, from, &reply),
            other => context.ignore(&other),
        }
        self.advance(context, partition, BatchState::Open);
    }

    /// Does everything that an input has made possible in a group: commits, applies, replies and sends.
    fn advance(&mut self, context: &mut Context<'_>, partition: u64, batch: BatchState) {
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
        group.catch_up(context, shared);
        group.reply_to_reads(context, shared);
        group.compact(context, shared, awaited);
        match batch {
            BatchState::Open => group.send_news(context, shared),
            BatchState::Over => group.send(context, shared, SendReason::News),
        }
        group.hand_over(context, shared);
        if crate::invariants::are_checked() {
            group.assert_invariants();
        }
    }
}

impl Replication for LogReplication {
    fn start(&mut self, founders: &[NodeId]) {
        self.founders = Some(founders.to_vec());
    }

    fn replicas(&self) -> usize {
        self.shared.options.n
    }

    fn versioning(&self) -> Option<Box<dyn Versioning>> {
        Some(Box::new(keys::LogVersioning))
    }

    fn partitions(&self) -> Vec<PartitionHosts> {
        let known = self.shared.directory.all();
        let partitions = known.map(|(start, it)| PartitionHosts {
            start,
            hosts: hosts(&it.shape).map(|host| host.to_string()).collect(),
            term: it.shape.term,
            index: it.shape.index,
            first_key: (it.shape.keys.as_ref()).map(|it| String::from_utf8_lossy(&it.first).into()),
        });
        partitions.collect()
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

    fn has_moved(&self, view: &ClusterView) -> Option<bool> {
        let goal = ChangeGoal::new(view, &self.shared.options);
        let mut partitions = self.shared.directory.all();
        let has_moved = partitions.all(|(partition, known)| goal.is_met(partition, &known.shape));
        Some(has_moved && self.founders.is_none())
    }

    fn blockers(&self, view: &ClusterView, missing: &[NodeId]) -> Vec<NodeId> {
        let step = view.members_config().under_way.map(|pending| pending.step);
        if step != Some(ChangePhase::Moving) {
            return Vec::new();
        }
        let goal = ChangeGoal::new(view, &self.shared.options);
        let mut blockers = goal.undecided(missing);
        for (partition, known) in self.shared.directory.all() {
            blockers.extend(goal.blockers(partition, &known.shape, missing));
            // A host may have died just after it was added. Only the other hosts then know of it, from an entry that never commits.
            let latest = self
                .groups
                .get(&partition)
                .and_then(|group| group.raft_log.shape());
            if let Some(latest) = latest.filter(|_| !goal.is_met(partition, &known.shape)) {
                blockers.extend(goal.lost_majority(latest, missing));
            }
        }
        blockers
    }

    fn request(&mut self, context: &mut Context<'_>, call_id: CallId, request: Request) {
        self.begin(context);
        self.on_request(context, call_id, request);
        self.finish(context);
    }

    fn message(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        self.begin(context);
        let operation = message.operation();
        match message {
            Message::Forward(forward) => self.forwarded(context, from, *forward),
            Message::ForwardReply(reply) if reply.result.is_none() => {
                context.refuse(operation, "the leader's reply is empty");
            }
            Message::ForwardReply(reply) => {
                (self.relay).close(context, (reply.request, operation), returned(reply.result));
            }
            Message::Fetch(fetch) => self.on_fetch(context, from, fetch),
            Message::Repair(repair) => self.on_repair(context, repair),
            other => self.on_message(context, from, other),
        }
        self.finish(context);
    }

    fn serves_scan(&self, request: &Request) -> bool {
        self.shared.options.partition_by == PartitionBy::Range && RangeScan::of(request).is_some()
    }

    fn repairs_keys(&self) -> bool {
        true
    }

    fn waits_for_disk(&self) -> bool {
        false
    }

    fn synced(&mut self) {
        self.groups.values_mut().for_each(RaftGroup::synced);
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
            self.advance(context, partition, BatchState::Over);
        }
        let retry = self.retry();
        while let Some(number) = self.relay.next_due(context, retry) {
            self.dispatch(context, number, DispatchCondition::Always);
        }
        self.finish(context);
    }

    fn next_timeout(&self) -> Option<Duration> {
        let groups = self.groups.values().filter_map(RaftGroup::next_timeout);
        let start = self.founders.as_ref().map(|_| Duration::ZERO);
        groups.chain(start).chain(self.relay.next_timeout()).min()
    }
}

/// Whether more inputs may follow at once.
#[derive(Clone, Copy)]
enum BatchState {
    Open,
    Over,
}

/// Twice as many as any options allow.
const MOST_PARTITIONS: usize = 2_048;
