//! Finds a reachable replica to coordinate an update, for a node that does not coordinate it itself.
//!
//! A replica that does not answer an update may still have applied it, so the update cannot go to a second one. The node therefore asks
//! for a digest first, which changes nothing, and forwards the update once: to the first replica that answers. It asks in the order of the
//! preference list, so that the updates of a key meet at one coordinator while that is reachable.

use super::{Coordinator, PendingRequest};
use crate::context::Context;
use crate::partitioner::PreferenceList;
use crate::replication::admission;
use crate::replication::requester::Requester;
use crate::request::{CallId, Request};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;
use tidemark_core::wire;

/// What a node remembers of its searches for a coordinator.
#[derive(Default)]
pub(super) struct Failover {
    /// Nodes that let a search wait, and have not answered since. They are still asked, but no search waits for them.
    pub(super) silent: BTreeSet<NodeId>,
    /// The coordinators of recent updates. A duplicate must go to the same one, because no other would recognize it.
    chosen: BTreeMap<OperationId, NodeId>,
    /// The keys of `chosen`, oldest first.
    order: VecDeque<OperationId>,
}

/// An update that has no coordinator yet.
pub(super) struct CoordinatorSearch {
    pub(super) call_id: CallId,
    request: Request,
    candidates: PreferenceList,
    /// How many of the candidates were asked.
    asked: usize,
    /// How long to wait for one candidate.
    patience: Duration,
    deadline: Duration,
}

impl Coordinator {
    pub(super) fn search(
        &mut self,
        context: &mut Context<'_>,
        call_id: CallId,
        request: Request,
        candidates: PreferenceList,
    ) {
        let operation = request.operation;
        if let Err(refusal) = admission::check(context, &request, self.flights.len()) {
            return Requester::Client(call_id).refuse(context, operation, refusal);
        }
        let timeout = request.timeout.unwrap_or(self.options.quorums.timeout.0);
        let deadline = context.now.elapsed + timeout;
        let search = PendingRequest::Search(Box::new(CoordinatorSearch {
            call_id,
            request,
            // At least half of the time is left for the update.
            patience: timeout / (2 * candidates.len() as u32),
            candidates,
            asked: 0,
            deadline,
        }));
        let number = self.flights.insert(deadline, operation, search);
        self.ask_next_candidate(context, number);
    }

    pub(super) fn ask_next_candidate(&mut self, context: &mut Context<'_>, number: u64) {
        let Some(PendingRequest::Search(search)) = self.flights.get(number) else {
            return;
        };
        let silent = &mut self.failover.silent;
        silent.extend(search.candidates[..search.asked].last());
        while let Some(&node) = search.candidates.get(search.asked) {
            search.asked += 1;
            if node == context.id {
                return self.end_search(context, number, node);
            }
            let fetch = wire::Fetch {
                request: number,
                key: search.request.key.clone(),
                operation: search.request.operation.bits(),
                digest: true,
                roll: context.view.members_config().number,
            };
            context.send(node, Message::Fetch(fetch));
            if !silent.contains(&node) {
                let alarm = context.now.elapsed + search.patience;
                return self.flights.wake(number, [alarm]);
            }
        }
    }

    pub(super) fn end_search(&mut self, context: &mut Context<'_>, number: u64, found: NodeId) {
        let Some(PendingRequest::Search(search)) = self.flights.remove(number) else {
            return;
        };
        let mut request = search.request;
        let left = search.deadline.saturating_sub(context.now.elapsed);
        request.timeout = Some(left.max(SHORTEST_TIMEOUT));
        let node = self.failover.choose(context, request.operation, found);
        if node != context.id {
            return self.forward(context, search.call_id, request, node);
        }
        let route = (self.routing)(context.view, &request.key, self.options.quorums.n);
        self.begin(context, Requester::Client(search.call_id), request, route);
    }
}

impl Failover {
    /// Returns `found`, unless an earlier copy of the request went to another node.
    fn choose(&mut self, context: &Context<'_>, operation: OperationId, found: NodeId) -> NodeId {
        // A request that this node has named has no duplicates.
        if operation.issuer() == context.id {
            return found;
        }
        let node = *self.chosen.entry(operation).or_insert_with(|| {
            self.order.push_back(operation);
            found
        });
        if self.order.len() * ENTRY_BYTES > context.limits.outcome_bytes as usize
            && let Some(oldest) = self.order.pop_front()
        {
            self.chosen.remove(&oldest);
        }
        node
    }
}

const ENTRY_BYTES: usize = size_of::<(OperationId, OperationId, NodeId)>();
/// Messages carry a timeout in whole milliseconds.
const SHORTEST_TIMEOUT: Duration = Duration::from_millis(1);
