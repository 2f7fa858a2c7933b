//! Forwarded requests, which the network may deliver twice.
//!
//! A coordinator must not carry out one copy of a write and refuse the other, for example because of what the first one wrote. If
//! the refusal arrived first, the client would be told that the write did not happen. So a second copy is dropped, unless the first
//! was a put that this node has stored. Then it can make up for lost messages, and is never answered with a refusal.

use super::Coordinator;
use super::header::Requester;
use crate::context::Context;
use crate::request::{Call, Request};
use foldhash::fast::FixedState;
use std::collections::{HashMap, VecDeque};
use tidemark_proto::id::{NodeId, OperationId};

/// The latest forwarded writes.
#[derive(Default)]
pub(super) struct Duplicates {
    /// Whether each is a put that this node has stored. Never iterated.
    known: HashMap<Forwarded, bool, FixedState>,
    /// Oldest first.
    order: VecDeque<Forwarded>,
}

/// The node that forwarded a request, its number for it, and the operation. A client's retry gets a new number.
type Forwarded = (NodeId, u64, OperationId);

impl Coordinator {
    /// Coordinates a request that another node has forwarded under this number.
    pub(super) fn forwarded(
        &mut self,
        context: &mut Context<'_>,
        from: NodeId,
        number: u64,
        mut request: Request,
    ) {
        self.name(context, &mut request);
        let route = (self.routing)(context.view, &request.key, self.quorums.n);
        let (requester, copy) = (
            Requester::Peer(from, number),
            (from, number, request.operation),
        );
        let is_write = request.method().may_store();
        let stores =
            matches!(request.call, Call::Put { .. }) && route.replicas.contains(&context.id);
        match self.duplicates.known.get(&copy) {
            None => {
                let has_begun = self.begin(context, requester, request, route);
                if is_write {
                    self.duplicates.remember(copy, stores && has_begun);
                }
            }
            Some(true) if stores => drop(self.start(context, requester, request, route)),
            Some(_) => {}
        }
    }
}

impl Duplicates {
    fn remember(&mut self, request: Forwarded, is_stored: bool) {
        self.known.insert(request, is_stored);
        self.order.push_back(request);
        if self.order.len() > MOST_KEPT
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
    }
}

/// A copy that is overtaken by this many other forwarded writes counts as a new request.
const MOST_KEPT: usize = 1 << 15;
