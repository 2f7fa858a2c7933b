//! Changes of a partition's shape: hosts come and go one at a time, and large or busy partitions split.
//!
//! A new host first catches up without a vote. A leader that has to go hands the partition to another host, which removes it.
//!
//! Reference: Ongaro, Consensus: bridging theory and practice, 2014, §3.10 (leadership transfer), §4.1, §4.2.1. Departs from the
//! Raft paper, §6: changing one host at a time needs no joint consensus.

use super::extent::Extent;
use super::group::{GroupContext, RaftGroup, Role};
use super::placement::Placement;
use super::progress::FollowerProgress;
use super::raft_log::{hosts, is_host};
use crate::context::Context;
use std::collections::VecDeque;
use std::time::Duration;
use tidemark_core::event::DetailLevel;
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::rank::KeyRank;
use tidemark_core::wire::LogShape;
use tidemark_core::wire::log_entry::Body;

/// The requests that a leader has had in the current period.
pub(super) struct RequestRate {
    since: Duration,
    requests: u32,
    /// The ranks of the latest requests' keys.
    ranks: VecDeque<KeyRank>,
    /// The index at which the keys were last counted.
    counted: u64,
}

impl RequestRate {
    pub(super) fn since(now: Duration) -> Self {
        Self {
            since: now,
            requests: 0,
            ranks: VecDeque::new(),
            counted: 0,
        }
    }

    pub(super) fn add(&mut self, rank: KeyRank) {
        self.requests = self.requests.saturating_add(1);
        if self.ranks.len() == SAMPLE {
            self.ranks.pop_front();
        }
        self.ranks.push_back(rank);
    }
}

impl RaftGroup {
    /// Takes the next step towards the shape that the partition should have. Called with every heartbeat.
    pub(super) fn reshape(&mut self, context: &mut Context<'_>, shared: &mut GroupContext) {
        let wanted = self.recruit(context, shared);
        let (Role::Leader(leader), Some(shape)) = (&mut self.role, self.raft_log.shape()) else {
            return;
        };
        // Without an entry of its own term, a leader could commit a change beside one that it has never seen.
        if self.applied < leader.first.max(shape.index) || leader.successor.is_some() {
            return;
        }
        let (id, now) = (context.id, context.now.elapsed);
        let is_ready = |node: &&NodeId| {
            let follower = leader.followers.get(node);
            let is_live =
                |it: &&FollowerProgress| now <= it.last_contact + shared.options.election.0;
            let close = self.commit.saturating_sub(shared.options.batch.into());
            (follower.filter(is_live)).is_some_and(|it| it.has_reached(close))
        };
        let mut shape = shape.clone();
        let mut ready = wanted.iter().filter(is_ready);
        let newcomer = ready.clone().find(|node| !is_host(&shape, **node));
        let unwanted = || hosts(&shape).filter(|host| !wanted.contains(host));
        let is_crowded = shape.hosts.len() > shared.options.n;
        // A silent host goes first, so that the others keep their majority.
        let others = unwanted().filter(|host| *host != id);
        let outgoing =
            others.min_by_key(|host| leader.followers.get(host).map(|it| it.last_contact));
        if let Some(host) = outgoing.filter(|_| is_crowded) {
            shape.hosts.retain(|it| *it != u32::from(host.bits()));
        } else if !is_host(&shape, id) || is_crowded && !wanted.contains(&id) {
            let successor = ready.find(|node| is_host(&shape, **node));
            leader.successor = successor.map(|node| (*node, now + shared.options.election.0));
            return;
        } else if let Some(node) = newcomer {
            shape.hosts.push(node.bits().into());
        } else if let Some(rank) = self.split_point(context, shared) {
            let mut rest = Extent::of_shape(self.partition(), &shape);
            rest.until = Some(rank);
            (shape.end, shape.keys) = rest.fields();
        } else {
            return;
        }
        (shape.term, shape.index) = (self.raft_log.term(), self.raft_log.last().index + 1);
        // If the disk is full, the next leader tries.
        let _ = self.propose(context, shared, Some(Body::Shape(shape)));
    }

    /// Returns the nodes that should be hosts, and makes followers of them. Silent nodes stay followers, so their return is noticed.
    fn recruit(&mut self, context: &Context<'_>, shared: &GroupContext) -> Vec<NodeId> {
        let (now, options) = (context.now.elapsed, &shared.options);
        let Role::Leader(leader) = &mut self.role else {
            return Vec::new();
        };
        let placement = Placement::new(options, context.view.coming());
        let (mut wanted, mut asked) = (Vec::new(), Vec::new());
        for node in placement.order(self.raft_log.start) {
            if wanted.len() == options.n {
                break;
            }
            let silence = leader.followers.get(&node).map(|it| now - it.last_contact);
            let limit = options.reassign_after.zip(silence);
            // During a membership change, the next member takes the place of an absent one, or a host that leaves could never go.
            let is_hosting = self
                .raft_log
                .shape()
                .is_some_and(|shape| is_host(shape, node));
            let is_passed_over = !is_hosting && context.view.is_dispensable(node);
            if !is_passed_over && limit.is_none_or(|(limit, silence)| silence < limit.0) {
                wanted.push(node);
            }
            asked.push(node);
        }
        asked.extend(self.raft_log.shape().into_iter().flat_map(hosts));
        leader.followers.retain(|node, _| asked.contains(node));
        let next = self.raft_log.last().index + 1;
        for node in asked.into_iter().filter(|node| *node != context.id) {
            let new = || FollowerProgress::new(node, next, now);
            leader.followers.entry(node).or_insert_with(new);
        }
        wanted
    }

    /// The first rank of the half that should split off, if the partition is too large or too busy.
    fn split_point(&mut self, context: &Context<'_>, shared: &GroupContext) -> Option<KeyRank> {
        let (now, options) = (context.now.elapsed, &shared.options);
        let Role::Leader(leader) = &mut self.role else {
            return None;
        };
        let period = now - leader.load.since;
        if period < 2 * options.election.0 {
            return None;
        }
        let load = std::mem::replace(&mut leader.load, RequestRate::since(now));
        leader.load.counted = self.applied;
        if shared.directory.all().len() >= options.max_partitions as usize {
            return None;
        }
        let rate = f64::from(load.requests) / period.as_secs_f64();
        let mut ranks: Vec<KeyRank> = load.ranks.into();
        if !options
            .split_rate
            .is_some_and(|most| rate > f64::from(most))
        {
            let most = options.split_keys.filter(|_| load.counted < self.applied)? as usize;
            let held = self.raft_log.held()?;
            let keys = held.keys(&*context.local_store.storage, None, 2 * most + 1);
            ranks = match held.first {
                _ if keys.len() <= most => return None,
                KeyRank::Hash(first) if keys.len() > 2 * most => {
                    [first, first.midpoint(held.fields().0)]
                        .map(KeyRank::Hash)
                        .into()
                }
                // A range of keys has no middle. If it is far too large, it keeps `most` keys, and the rest splits again.
                _ => keys.iter().map(|key| held.first.of_key(key)).collect(),
            };
        }
        let kept = self.raft_log.kept()?;
        ranks.retain(|rank| kept.has_rank(rank));
        ranks.sort_unstable();
        // A single hot key cannot be split. Two keys with the same hash cannot both name a partition.
        let (lowest, upper) = (ranks.first()?, &ranks[ranks.len() / 2..]);
        let is_unused = |rank: &KeyRank| {
            matches!(rank, KeyRank::Hash(_)) || shared.directory.of(rank.partition()).is_none()
        };
        upper
            .iter()
            .find(|rank| *rank > lowest && is_unused(rank))
            .cloned()
    }

    /// Tells the history where the keys are, after the leader has applied a new shape or the first entry of its term.
    pub(super) fn report_shape(&mut self, context: &mut Context<'_>) {
        let (Role::Leader(leader), Some(held)) = (&mut self.role, self.raft_log.held()) else {
            return;
        };
        let shape = self.raft_log.shapes_from(self.applied).first();
        let is_new =
            |it: &&LogShape| it.index > 0 && [it.index, leader.first].contains(&self.applied);
        let Some(shape) = shape.filter(is_new) else {
            return;
        };
        leader.announcement_due = Duration::ZERO;
        let hosts: Vec<_> = hosts(shape).collect();
        if context.detail >= DetailLevel::Arrivals {
            for key in held.keys(&*context.local_store.storage, None, usize::MAX) {
                context.place(&key, &hosts);
            }
        }
        if shape.index == self.applied {
            self.note(
                context,
                MaintenanceKind::Reshaped,
                context.id,
                hosts.len() as u64,
            );
        }
    }

    /// Gives up the copy if a committed shape excludes this node, and is later than all in the log that include it. Returns `true`
    /// if the node is no host any more.
    pub(super) fn discard_if_removed(
        &mut self,
        context: &mut Context<'_>,
        shared: &GroupContext,
    ) -> bool {
        let id = context.id;
        let known = shared.directory.of(self.partition());
        let (Some(known), Some(held)) = (known, self.raft_log.held()) else {
            return true;
        };
        let mut shapes = self.raft_log.shapes_from(0).iter();
        let hosted = shapes.rfind(|shape| is_host(shape, id));
        if is_host(&known.shape, id) || hosted.is_some_and(|it| it.index >= known.shape.index) {
            return false;
        }
        // A node that is catching up keeps what it has through a few elections.
        let (_, promised) = self.promise;
        if context.now.elapsed < promised + ELECTIONS * shared.options.election.0 {
            return true;
        }
        let storage = &mut *context.local_store.storage;
        if self.raft_log.discard(storage, known.shape.clone()).is_ok() {
            (self.commit, self.applied) = (0, 0);
            (self.receiving, self.leftovers) = (None, Some((held, None)));
        }
        true
    }
}

/// For how many election timeouts a node that is no host keeps its copy without a leader.
const ELECTIONS: u32 = 5;
/// How many requests decide where a busy partition splits.
const SAMPLE: usize = 64;
