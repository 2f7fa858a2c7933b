//! Infers the likely cause of a failure that the operation's own messages do not explain, because they are not recorded, or because it
//! waited for messages that belong to no single operation.
//!
//! Only the faults count that hit the operation's nodes, or the links between them. Those nodes are the one that the client asked, the
//! replicas of the key, and any other that got one of its messages. If the replicas are not known, every node may be one.

use super::attempt::{Attempt, Disturbance};
use super::evidence::{Evidence, PARTITION};
use super::failure::{FailureCause, FailureReason, is_timeout};
use super::layout::link;
use super::machines::Period;
use std::collections::BTreeMap;
use tidemark_core::event::{FaultSpan, Operation, OperationKind};
use tidemark_core::id::{NodeId, Role};
use tidemark_core::message::Method;

/// The last disturbed messages of no known operation, by their link and by whether they were lost.
#[derive(Default)]
pub(super) struct StrayMessages(BTreeMap<(StrayLink, bool), Disturbance>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum StrayLink {
    Between([NodeId; 2]),
    AnyBetweenNodes,
}

impl StrayMessages {
    /// `method` is `None` for a message of another store.
    pub(super) fn add(&mut self, message: Disturbance, method: Option<Method>) {
        if method.is_some_and(is_background_work) {
            return;
        }
        let is_lost = message.fate.is_lost();
        if message.from.role() != Role::Client {
            self.0
                .insert((StrayLink::AnyBetweenNodes, is_lost), message.clone());
        }
        let link = StrayLink::Between(link(message.from, message.to));
        self.0.insert((link, is_lost), message);
    }

    /// The last one on a link among those that were lost, or among those that were only delayed.
    pub(super) fn between(
        &self,
        one: NodeId,
        other: NodeId,
        is_lost: bool,
    ) -> Option<&Disturbance> {
        self.0.get(&(StrayLink::Between(link(one, other)), is_lost))
    }
}

/// Whether no operation waits for a message of this method.
fn is_background_work(method: Method) -> bool {
    matches!(
        method,
        Method::Gossip
            | Method::Repair
            | Method::Sweep
            | Method::Handoff
            | Method::HandoffReply
            | Method::Move
            | Method::MoveReply
            | Method::Bulk
            | Method::BulkReply
            | Method::Collect
            | Method::Members
            | Method::MembersReply
    )
}

/// The part of the cluster that an operation depended on, while it lasted.
pub(super) struct OperationScope<'a> {
    cluster: &'a Evidence,
    asked: NodeId,
    nodes: Vec<NodeId>,
    /// Whether all its messages between nodes went to or from the asked node. Links between other nodes are then of no concern.
    is_coordinated_by_asked: bool,
    /// Whether `nodes` has every node, for lack of better knowledge.
    is_whole_cluster: bool,
    period: Period,
}

impl<'a> OperationScope<'a> {
    pub(super) fn new(
        cluster: &'a Evidence,
        operation: &Operation,
        attempt: &Attempt,
        period: Period,
    ) -> Self {
        let replicas = cluster
            .replicas_of(&operation.key)
            .filter(|_| !attempt.is_scan);
        let is_whole_cluster = replicas.is_none();
        // Only a replica coordinates an update, and the history shows some updates as deletes without a context.
        let may_be_update = match operation.kind {
            OperationKind::Get => false,
            OperationKind::Put => operation.context_from == Some(operation.id),
            OperationKind::Delete => operation.context_from.is_none(),
        };
        let is_coordinated_by_asked = (cluster.layout.quorums)
            .is_some_and(|quorums| quorums.asked_node_coordinates)
            && replicas
                .as_ref()
                .is_some_and(|replicas| !may_be_update || replicas.contains(&operation.asked));
        let mut nodes = match replicas {
            Some(replicas) => sufficient_replicas(cluster, operation, attempt, &replicas, period)
                .unwrap_or(replicas),
            None => cluster.all_nodes(),
        };
        nodes.extend(attempt.receivers.iter().copied().chain([operation.asked]));
        nodes.sort_unstable();
        nodes.dedup();
        Self {
            cluster,
            asked: operation.asked,
            nodes,
            is_coordinated_by_asked,
            is_whole_cluster,
            period,
        }
    }

    pub(super) fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// Blames a partition between two of the nodes.
    pub(super) fn cut(&self) -> Option<FailureReason> {
        // If it is known neither where the key is nor where the plan puts a cut, that cut may lie between the nodes.
        let anywhere = || {
            let mut faults = self.cluster.faults_during(self.period);
            let is_unplaced = |cut: &&FaultSpan| {
                cut.kind == PARTITION
                    && self
                        .cluster
                        .affects_by_plan(cut, self.asked, self.asked)
                        .is_none()
            };
            let cut = faults.find(is_unplaced).filter(|_| self.is_whole_cluster)?;
            Some(cut.name.clone())
        };
        let senders = if self.is_coordinated_by_asked {
            std::slice::from_ref(&self.asked)
        } else {
            &self.nodes
        };
        let cut = self.cluster.cut_between(senders, &self.nodes, self.period);
        Some(likely(FailureCause::NoQuorum, Some(cut.or_else(anywhere)?)))
    }

    /// Blames what kept at least this many of the nodes down or paused.
    pub(super) fn stopped(&self, least: usize) -> Option<FailureReason> {
        let nodes = self.nodes.iter();
        let mut stopped = nodes.filter_map(|node| self.cluster.stopped(*node, self.period));
        let fault = stopped.nth(least.saturating_sub(1))?.fault;
        Some(likely(FailureCause::NoQuorum, fault))
    }

    /// The last message between two of the nodes that mattered while the operation lasted.
    pub(super) fn stray<'s>(
        &self,
        strays: &'s StrayMessages,
        is_lost: bool,
    ) -> Option<&'s Disturbance> {
        let matters = |message: &&Disturbance| message.matters(self.period);
        if self.is_whole_cluster {
            return strays
                .0
                .get(&(StrayLink::AnyBetweenNodes, is_lost))
                .filter(matters);
        }
        let messages = self
            .links()
            .filter_map(|[one, other]| strays.between(one, other, is_lost));
        messages.filter(matters).max_by_key(|message| message.at)
    }

    /// Whether the history would show it if one of the operation's messages had been lost, or delayed by a fault.
    pub(super) fn hides_no_disturbance(&self, client: NodeId) -> bool {
        let layout = &self.cluster.layout;
        let may_touch_it = |fault: &FaultSpan| {
            // Only machine faults and membership changes have targets, and they touch no messages.
            let mut links = self.links().chain([[client, self.asked]]);
            fault.targets.nodes.is_empty()
                && links.any(|[one, other]| self.cluster.affects(fault, one, other) != Some(false))
        };
        layout.only_faults_lose_requests
            && (layout.records_faulty_messages
                || !self.cluster.faults_during(self.period).any(may_touch_it))
    }

    fn links(&self) -> impl Iterator<Item = [NodeId; 2]> {
        let nodes = self.nodes.iter().enumerate();
        let links = nodes
            .flat_map(|(index, one)| self.nodes[..index].iter().map(move |other| [*one, *other]));
        links.filter(|link| !self.is_coordinated_by_asked || link.contains(&self.asked))
    }
}

/// The replicas in reach of the node that the client asked, if the operation did not depend on the others.
fn sufficient_replicas(
    cluster: &Evidence,
    operation: &Operation,
    attempt: &Attempt,
    replicas: &[NodeId],
    period: Period,
) -> Option<Vec<NodeId>> {
    let quorums = cluster.layout.quorums?;
    let mut in_reach = replicas.to_vec();
    in_reach.retain(|replica| cluster.is_in_reach(operation.asked, *replica, period));

    // A node with a quorum in reach sends something as soon as it handles a request. If it did not, the request was still in its queue.
    // Otherwise, the node may have waited for one particular replica, such as a coordinator.
    let needs_no_particular_one = attempt.has_only_its_request()
        || operation.kind == OperationKind::Get && quorums.any_quorum_serves_reads;
    // A refusal shows that the node believed otherwise.
    (is_timeout(operation)
        && needs_no_particular_one
        && in_reach.len() >= quorums.needed_by(operation)?)
    .then_some(in_reach)
}

pub(super) fn likely(cause: FailureCause, fault: Option<String>) -> FailureReason {
    FailureReason {
        cause,
        fault,
        is_likely: true,
    }
}
