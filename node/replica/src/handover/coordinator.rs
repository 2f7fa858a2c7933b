//! The registrar: the first member that is believed to be up. It begins changes, one at a time, and advances to the next step when
//! the others have confirmed the current one.
//!
//! It does not wait for nodes that are believed to be down, as long as they are fewer than a quorum. If such a node returns with a
//! configuration that is more than one step behind, its peers refuse its requests and send it their configuration. Two nodes that both act as
//! registrar take the same steps. The operator must not ask them to begin two changes at once, as in Dynamo §4.8.1.
//!
//! If more nodes are down, or a node stops answering and no failure detector says so, the change is *blocked*. The registrar then names
//! those nodes, and waits until they return or an operator overrides the change.
//!
//! A ring that heals itself needs a majority of its members. It goes on without a quorum or more, if one of them is dead. If it waited
//! for the others too, it would never heal while nodes keep dying.

use super::{ChangeRefusal, HandoverOptions, send_progress};
use crate::context::Context;
use crate::membership_config::MembershipConfig;
use crate::partitioner::MembershipChange;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::wire;

/// The registrar's record of the other nodes' progress. Other nodes use it only to announce a configuration.
pub(super) struct ChangeCoordinator {
    /// The latest report of each node that has confirmed the current step.
    taken: BTreeMap<NodeId, ProgressReport>,
    /// When this node began to ask for these reports.
    asking_since: Duration,
    /// When to resend the configuration to nodes that have not confirmed it; `None` if there is nothing to send.
    due: Option<Duration>,
    /// Whether a node that leaves is awaited even if it is believed to be down.
    awaits_leaver: bool,
}

/// What a node has said about the current step.
struct ProgressReport {
    at: Duration,
    /// Whether it has handed over all its keys.
    moved: bool,
    /// A node that does not take the keys that it offers.
    blocked_by: Option<NodeId>,
}

impl ChangeCoordinator {
    pub(super) fn new(awaits_leaver: bool) -> Self {
        Self {
            taken: BTreeMap::new(),
            asking_since: Duration::ZERO,
            due: None,
            awaits_leaver,
        }
    }

    /// Clears the confirmations for a new step. The configuration is then announced by the node that took the step first, by the registrar,
    /// and by any node that has restarted.
    pub(super) fn restart(&mut self, context: &Context<'_>, took_it_first: bool) {
        self.taken.clear();
        self.asking_since = context.now.elapsed;
        let must_announce =
            took_it_first || context.view.members_config().number > 0 && is_registrar(context);
        self.due = must_announce.then_some(context.now.elapsed);
    }

    /// Continues the previous registrar's work if a change of belief has made this node the registrar.
    pub(super) fn take_over(&mut self, context: &Context<'_>) {
        if self.due.is_none() && context.view.members_config().number > 0 && is_registrar(context) {
            self.due = Some(context.now.elapsed);
            self.asking_since = context.now.elapsed;
        }
    }

    /// Sends the configuration to the nodes that have not confirmed it, at the next alarm.
    pub(super) fn announce(&mut self) {
        self.due = Some(Duration::ZERO);
    }

    /// Whether a node has handed over all its keys; `None` if it has not confirmed the configuration.
    pub(super) fn progress(&self, node: NodeId) -> Option<bool> {
        self.taken.get(&node).map(|report| report.moved)
    }

    /// The members and gateways that are sent the configuration again and again, because they have not confirmed it.
    pub(super) fn unconfirmed(&self, context: &Context<'_>) -> Vec<NodeId> {
        let all = context.view.nodes().iter().chain(context.view.gateways());
        let is_asking = self.due.is_some() && is_registrar(context);
        all.filter(|node| is_asking && **node != context.id && !self.taken.contains_key(node))
            .copied()
            .collect()
    }

    /// Records a node's progress.
    pub(super) fn on_progress(
        &mut self,
        context: &Context<'_>,
        from: NodeId,
        reply: &wire::MembersReply,
    ) {
        if reply.number == context.view.members_config().number {
            let mut members = context.view.nodes().iter().copied();
            let is_named = |node: &NodeId| reply.blocked_by == Some(node.bits().into());
            let report = ProgressReport {
                at: context.now.elapsed,
                moved: reply.moved,
                blocked_by: reply.blocked_by.and_then(|_| members.find(is_named)),
            };
            self.taken.insert(from, report);
        }
    }

    /// Sends the configuration to nodes that have not confirmed it or are still moving keys.
    pub(super) fn timeout(&mut self, context: &mut Context<'_>, options: &HandoverOptions) {
        if self.due.is_none_or(|due| due > context.now.elapsed) {
            return;
        }
        let behind: Vec<_> = participants(context)
            .into_iter()
            .filter(|node| self.progress(*node) != Some(true))
            .collect();
        let is_over = context.view.members_config().under_way.is_none();
        self.due = (!behind.is_empty() || !is_over).then(|| context.now.elapsed + options.retry.0);
        for node in behind {
            send_progress(context, node);
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Duration> {
        self.due
    }

    /// Whether the change can advance to its next step.
    pub(super) fn is_ready(&self, context: &Context<'_>, is_moved: bool) -> bool {
        let under_way = context.view.members_config().under_way;
        let must_move = under_way.is_some_and(|it| it.step.moves_data());
        let is_known = self.due.is_some() && under_way.is_some();
        is_known
            && leaver(context) != Some(context.id)
            && (is_moved || !must_move)
            && may_go_on(context)
            && self.have_taken(context, must_move)
    }

    /// Whether all awaited nodes have confirmed the current step and, if `must_move`, moved all their keys.
    pub(super) fn have_taken(&self, context: &Context<'_>, must_move: bool) -> bool {
        awaited(context, self.awaits_leaver).all(|node| self.has_taken(node, must_move))
    }

    fn has_taken(&self, node: NodeId, must_move: bool) -> bool {
        self.progress(node).is_some_and(|moved| moved || !must_move)
    }

    /// The nodes that the next step is still waiting for.
    pub(super) fn lacks(&self, context: &Context<'_>) -> Vec<NodeId> {
        let Some(under_way) = context
            .view
            .members_config()
            .under_way
            .filter(|_| self.due.is_some())
        else {
            return Vec::new();
        };
        self.lacking(context, under_way.step.moves_data())
    }

    /// The awaited nodes that have not confirmed the configuration or, if `must_move`, not moved all their keys.
    pub(super) fn lacking(&self, context: &Context<'_>, must_move: bool) -> Vec<NodeId> {
        awaited(context, self.awaits_leaver)
            .filter(|node| !self.has_taken(*node, must_move))
            .collect()
    }

    /// Whether this node has asked another for its progress again and again, and had no answer for `patience`.
    pub(super) fn is_silent(
        &self,
        context: &Context<'_>,
        node: NodeId,
        patience: Duration,
    ) -> bool {
        let is_asked =
            self.due.is_some() && node != context.id && self.progress(node) != Some(true);
        let heard_at = self
            .taken
            .get(&node)
            .map_or(self.asking_since, |report| report.at);
        is_asked && heard_at + patience <= context.now.elapsed
    }

    /// The nodes that keep the change from its next step because they are down, or have not answered for `patience`.
    pub(super) fn blockers(&self, context: &Context<'_>, patience: Duration) -> BTreeSet<NodeId> {
        let mut blockers = BTreeSet::new();
        if context.view.members_config().under_way.is_none() {
            return blockers;
        }
        if first(context).is_none() {
            blockers.extend(left_behind(context));
        } else if self.due.is_some() && !may_go_on(context) {
            blockers.extend(indispensable(context));
        }
        for node in self.lacks(context) {
            let report = self.taken.get(&node);
            let is_missing = !context.view.is_up(node) || self.is_silent(context, node, patience);
            if is_missing || planted!("status-blames-the-living") {
                blockers.insert(node);
            } else {
                // A node that answers is not at fault, but it may be waiting for another.
                blockers.extend(report.and_then(|report| report.blocked_by));
            }
        }
        blockers
    }
}

/// Validates `change` and returns the configuration that announces it.
pub(super) fn announcement(
    context: &Context<'_>,
    change: MembershipChange,
) -> Result<MembershipConfig, ChangeRefusal> {
    let members_config = context.view.members_config();
    if let Some(under_way) = members_config.under_way {
        return Err(ChangeRefusal::UnderWay(under_way.change));
    }
    let members = members_config.roster.nodes();
    let listed = list(members);
    let refuse = |reason: String| Err(ChangeRefusal::Senseless(reason));
    let (comes, goes) = match change {
        MembershipChange::Join(node) => (Some(node), None),
        MembershipChange::Leave(node) => (None, Some(node)),
        MembershipChange::Replace { old, new } => (Some(new), Some(old)),
    };
    if let Some(node) = comes.filter(|node| members.contains(node)) {
        return refuse(format!(
            "{node} is already a member; the members are {listed}"
        ));
    }
    if let Some(node) = comes.filter(|node| !context.view.known().contains(node)) {
        let known = list(context.view.known());
        return refuse(format!("there is no node {node}; the nodes are {known}"));
    }
    if let Some(node) = goes.filter(|node| !members.contains(node)) {
        return refuse(format!("{node} is not a member; the members are {listed}"));
    }
    let least = context.replicas;
    if comes.is_none() && members.len() <= least {
        let count = members.len();
        return refuse(format!(
            "each key needs {least} replicas, and there are {count} members: none can leave until \
             another joins"
        ));
    }
    let next = members_config.begin(change);
    match context.view.lists(&next.coming()) {
        Ok(_) => Ok(next),
        Err(error) => refuse(format!("the partitioner cannot make this change: {error}")),
    }
}

/// Like `n1, n2`.
pub(super) fn list<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    let names: Vec<_> = nodes.into_iter().map(NodeId::to_string).collect();
    names.join(", ")
}

pub(super) fn is_registrar(context: &Context<'_>) -> bool {
    first(context) == Some(context.id)
}

/// The member that this node believes to be the registrar.
pub(super) fn first(context: &Context<'_>) -> Option<NodeId> {
    let members_config = context.view.members_config();
    let up = |node: &&NodeId| **node == context.id || context.view.is_up(**node);
    let nodes = members_config.roster.nodes();
    nodes
        .iter()
        .filter(up)
        .filter(|node| !members_config.without().contains(node))
        .find(|node| !is_gone(context, **node) && Some(**node) != leaver(context))
        .copied()
}

/// The node that is in the last step of its leave. Another member ends the change, because this one may be switched off before it has
/// told the others.
fn leaver(context: &Context<'_>) -> Option<NodeId> {
    let members_config = context.view.members_config();
    let is_leave = matches!(members_config.under_way?.change, MembershipChange::Leave(_));
    members_config.departing().filter(|_| is_leave)
}

/// Whether a node counts as gone for good because it is being replaced. A sole member is exempt while it is up, because no other
/// member could complete the change.
fn is_gone(context: &Context<'_>, node: NodeId) -> bool {
    let members_config = context.view.members_config();
    let change = members_config.under_way.map(|it| it.change);
    let is_replaced = matches!(change, Some(MembershipChange::Replace { old, .. }) if old == node);
    is_replaced && (members_config.roster.nodes().len() > 1 || context.view.is_absent(node))
}

/// The members that are skipped because they are absent. A node that is being replaced does not count.
fn left_behind(context: &Context<'_>) -> Vec<NodeId> {
    let members = context.view.nodes().iter().copied();
    let others = members.filter(|node| *node != context.id);
    others
        .filter(|node| context.view.is_absent(*node) && !is_gone(context, *node))
        .collect()
}

/// The absent members that must return, or be given up by an operator, if the change may not go on.
fn indispensable(context: &Context<'_>) -> Vec<NodeId> {
    let config = context.view.members_config();
    let mut behind = left_behind(context);
    let is_one_too_many = behind.len() == context.may_leave_behind.saturating_add(1);
    behind.retain(|node| !config.without().contains(node));
    // The node that joins is needed in any case. If its return is enough, the others block nothing.
    match config.newcomer() {
        Some(newcomer) if is_one_too_many && behind.contains(&newcomer) => vec![newcomer],
        Some(_) | None => behind,
    }
}

/// Whether a change may take a step without the members that are absent.
pub(super) fn may_go_on(context: &Context<'_>) -> bool {
    let (behind, view) = (left_behind(context), &context.view);
    let without = view.members_config().without();
    if !without.is_empty() && behind.iter().all(|node| without.contains(node)) {
        return true;
    }
    let may_skip = behind.len() <= context.may_leave_behind || !view.dead.is_empty();
    may_skip && (!view.heals || view.has_majority())
}

/// Records the members without which the next step is not safe.
pub(super) fn note_skipped(context: &mut Context<'_>, coordinator: &ChangeCoordinator) {
    let mut skipped = left_behind(context);
    if skipped.len() <= context.may_leave_behind {
        skipped.retain(|node| coordinator.awaits_leaver && Some(*node) == leaver(context));
    }
    for node in skipped {
        context.note_maintenance(MaintenanceKind::PeerSkipped, node, |_| {});
    }
}

/// All other nodes and gateways, members or not.
fn participants(context: &Context<'_>) -> Vec<NodeId> {
    let mut all: Vec<NodeId> = context.view.known().to_vec();
    all.extend(context.view.gateways());
    all.retain(|node| *node != context.id);
    all
}

/// The nodes that must confirm before the next step. This excludes nodes believed to be down, which get the configuration when they return,
/// a node that is being replaced, and those that an operator has said to go on without.
fn awaited(context: &Context<'_>, awaits_leaver: bool) -> impl Iterator<Item = NodeId> {
    let needed = leaver(context).filter(|node| awaits_leaver && !context.view.dead.contains(node));
    let members = context.view.nodes();
    participants(context)
        .into_iter()
        .filter(|node| members.contains(node) || context.view.gateways().contains(node))
        .filter(|node| !context.view.members_config().without().contains(node))
        .filter(move |node| {
            Some(*node) == needed || context.view.is_up(*node) && !is_gone(context, *node)
        })
}
