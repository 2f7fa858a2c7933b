//! A ring that heals itself: the registrar removes members that have been down for `remove_after`, and lets them join again when they
//! return and have handed over what they hold.
//!
//! Before it begins a change, it *polls*: it announces the configuration again, and waits until all members that are up have confirmed
//! it, which must be a majority. So the smaller side of a partition changes nothing, and a member that answers is not removed. One that
//! never answers counts as down, whatever the failure detector says. Otherwise, one broken link would stop all healing.
//!
//! Reference: dht-node's stabilisation, which moves keys when SWIM declares a node dead. Departs from it: there, every node changes its
//! own ring at once. The delay is that of Ceph's `mon_osd_down_out_interval`.

use super::RETRIES_A_REMINDER;
use super::coordinator::{self, ChangeCoordinator};
use crate::context::Context;
use crate::membership_config::MembershipConfig;
use crate::notification::Notification;
use crate::partitioner::MembershipChange;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;

/// A node's record of the members that are down.
pub(super) struct HealingState {
    remove_after: Duration,
    retry: Duration,
    /// When each member that is believed to be down counts as dead.
    deadlines: BTreeMap<NodeId, Duration>,
    /// Since when each node has been asked without an answer.
    silent: BTreeMap<NodeId, Duration>,
    /// When the current poll began.
    poll: Option<Duration>,
    due: Option<Duration>,
}

impl HealingState {
    pub(super) fn new(remove_after: Duration, retry: Duration) -> Self {
        Self {
            remove_after,
            retry,
            deadlines: BTreeMap::new(),
            silent: BTreeMap::new(),
            poll: None,
            due: None,
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Duration> {
        self.due
    }

    /// Follows a change of the members or of a belief.
    pub(super) fn watch(&mut self, context: &Context<'_>) {
        let (view, now) = (&context.view, context.now.elapsed);
        let deadline = |node| self.deadlines.get(node).copied();
        let down = view.nodes().iter().filter(|node| !view.is_up(**node));
        let later = now.saturating_add(self.remove_after);
        self.deadlines = down
            .map(|node| (*node, deadline(node).unwrap_or(later)))
            .collect();
        self.due = Some(now);
    }

    /// Called when a node answers the announcement of a configuration.
    pub(super) fn on_answer(&mut self, context: &mut Context<'_>, node: NodeId) {
        self.silent.remove(&node);
        if context.view.unreachable.remove(&node) {
            self.on_reachable(context, node);
        }
    }

    /// Hints, among others, wait for this news.
    fn on_reachable(&mut self, context: &mut Context<'_>, node: NodeId) {
        let belief = context.view.belief(node);
        context.news.push_back(Notification::Believed(node, belief));
        self.watch(context);
    }

    fn find_unreachable(&mut self, context: &mut Context<'_>, registrar: &ChangeCoordinator) {
        let now = context.now.elapsed;
        let since = |node| (node, self.silent.get(&node).copied().unwrap_or(now));
        self.silent = registrar
            .unconfirmed(context)
            .into_iter()
            .map(since)
            .collect();
        let patience = self.remove_after.max(self.retry * RETRIES_A_REMINDER);
        let overdue = self.silent.iter().filter(|(_, at)| now - **at >= patience);
        let unreachable = overdue.map(|(node, _)| *node).collect();
        if context.view.unreachable != unreachable {
            for node in std::mem::replace(&mut context.view.unreachable, unreachable) {
                if !context.view.unreachable.contains(&node) {
                    self.on_reachable(context, node);
                }
            }
            self.watch(context);
        }
    }

    /// Finds out which members are dead. Returns the configuration that announces a removal or a return, once a poll allows it.
    pub(super) fn propose(
        &mut self,
        context: &mut Context<'_>,
        registrar: &mut ChangeCoordinator,
    ) -> Option<MembershipConfig> {
        self.find_unreachable(context, registrar);
        let now = context.now.elapsed;
        let dead = self.deadlines.iter().filter(|(_, at)| **at <= now);
        context.view.dead = dead.map(|(node, _)| *node).collect();
        let is_idle = context.view.members_config().under_way.is_none();
        // Old answers prove nothing.
        let longest = self.retry * RETRIES_A_REMINDER;
        self.poll = self.poll.filter(|began| is_idle && now < *began + longest);
        let may_begin =
            is_idle && coordinator::is_registrar(context) && coordinator::may_go_on(context);
        let mut next = may_begin.then(|| wanted(context, registrar)).flatten();
        if self.poll.is_none() && (next.is_some() || may_begin && is_doubtful(context, registrar)) {
            self.poll = Some(now);
            registrar.restart(context, true);
        }
        // A member that is only thought to be dead gets this long to answer.
        let is_over = self.poll.is_some_and(|began| began + self.retry <= now);
        next = next.filter(|_| is_over && registrar.have_taken(context, false));
        let poll = self.poll.into_iter();
        let alarms = poll.flat_map(|began| [began + self.retry, began + longest]);
        let alarms = alarms.chain(self.deadlines.values().copied());
        self.due = alarms.filter(|at| *at > now).min();
        self.poll = self.poll.filter(|_| next.is_none());
        next
    }
}

/// Records the change that the current configuration announces.
pub(super) fn note_change(context: &mut Context<'_>) {
    let members_config = context.view.members_config();
    let number = members_config.number;
    let (kind, node) = match members_config.under_way.map(|it| it.change) {
        Some(MembershipChange::Leave(node)) => (MaintenanceKind::RemovalBegan, node),
        Some(MembershipChange::Join(node)) => (MaintenanceKind::RejoinBegan, node),
        Some(MembershipChange::Replace { .. }) | None => return,
    };
    context.note_maintenance(kind, node, |upkeep| upkeep.count = number);
}

/// The configuration that announces the most urgent change: the removal of a dead member that has not answered, or else a return.
fn wanted(context: &Context<'_>, registrar: &ChangeCoordinator) -> Option<MembershipConfig> {
    let view = &context.view;
    let silent = (view.dead.iter()).filter(|node| registrar.progress(**node).is_none());
    let removal = silent.copied().find_map(|node| {
        let mut next = coordinator::announcement(context, MembershipChange::Leave(node)).ok()?;
        next.roster.evict(node);
        Some(next)
    });
    // A node cannot hand over its keys to a dead member that is needed to make up N.
    let is_ready = |moved| moved || !view.dead.is_empty();
    let evicted = view.members_config().roster.evicted().iter();
    let mut back = evicted.filter(|node| registrar.progress(**node).is_some_and(is_ready));
    let join =
        |node: &NodeId| coordinator::announcement(context, MembershipChange::Join(*node)).ok();
    removal.or_else(|| back.find_map(join))
}

/// Whether a dead member has confirmed the configuration, which may have been before it died.
fn is_doubtful(context: &Context<'_>, registrar: &ChangeCoordinator) -> bool {
    let mut dead = context.view.dead.iter();
    dead.any(|node| registrar.progress(*node).is_some())
}
