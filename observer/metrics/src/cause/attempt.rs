//! The messages of an operation's last attempt, from the client to the replicas and back.

use super::failure::FailureCause;
use super::fate::MessageFate;
use super::machines::Period;
use smallvec::SmallVec;
use std::time::Duration;
use tidemark_core::event::DeliveryOutcome;
use tidemark_core::id::{NodeId, Role};
use tidemark_core::message::Method;

#[derive(Default)]
pub(super) struct Attempt {
    /// When the client sent it, if that is known.
    pub(super) sent: Option<Duration>,
    /// Whether it is a scan, which needs more nodes than the replicas of its key.
    pub(super) is_scan: bool,
    /// The nodes that were sent a request, and have sent no reply.
    pub(super) awaited: SmallVec<[(NodeId, Hop); 4]>,
    /// The node that has asked replicas, if one has.
    pub(super) coordinator: Option<NodeId>,
    /// Every node that was sent one of its messages.
    pub(super) receivers: SmallVec<[NodeId; 8]>,
    /// The messages between nodes that their receivers have not begun to handle.
    pub(super) unhandled: SmallVec<[Transit; 3]>,
    /// The longest time from sending one of the other messages to handling it.
    pub(super) longest_wait: Duration,
    pub(super) disturbances: Vec<Disturbance>,
}

/// A step of a request, and of its reply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Hop {
    FromClient,
    ToCoordinator,
    ToReplica,
}

/// A message that was sent.
#[derive(Clone, Copy)]
pub(super) struct Transit {
    pub(super) sent: Duration,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

/// A message that did not arrive, or that a fault touched.
#[derive(Clone)]
pub(super) struct Disturbance {
    pub(super) at: Duration,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) hop: Hop,
    pub(super) verdict: DeliveryOutcome,
    pub(super) fate: MessageFate,
}

impl Attempt {
    pub(super) fn on_sent(&mut self, message: Transit, method: Method) {
        // Nodes do not report when they handle a client's request, but they send their first message then.
        if let Some(sent) = self.sent.filter(|_| self.has_only_its_request()) {
            self.longest_wait = message.sent.saturating_sub(sent);
        }
        if !self.receivers.contains(&message.to) {
            self.receivers.push(message.to);
        }
        let Some(hop) = Hop::of(message.from, method) else {
            return;
        };
        if is_reply(method) {
            self.awaited
                .retain(|awaited| *awaited != (message.from, hop));
        } else {
            match hop {
                Hop::FromClient => {
                    self.sent = Some(message.sent);
                    self.is_scan = method == Method::Scan;
                }
                Hop::ToCoordinator => {
                    // Replicas that were asked before only served to find a coordinator.
                    self.awaited.clear();
                    self.unhandled.clear();
                    self.disturbances
                        .retain(|earlier| earlier.hop != Hop::ToReplica);
                    self.coordinator = None;
                    self.awaited.push((message.to, hop));
                }
                Hop::ToReplica => {
                    self.coordinator.get_or_insert(message.from);
                    self.awaited.push((message.to, hop));
                }
            }
        }
        if hop != Hop::FromClient {
            self.unhandled.push(message);
        }
    }

    /// Whether the client's request is known to be its only message.
    pub(super) fn has_only_its_request(&self) -> bool {
        self.sent.is_some() && self.receivers.len() == 1
    }

    pub(super) fn on_handled(&mut self, at: Duration, from: NodeId, to: NodeId) {
        let mut unhandled = self.unhandled.iter();
        if let Some(index) = unhandled.position(|message| message.from == from && message.to == to)
        {
            let message = self.unhandled.remove(index);
            self.longest_wait = self.longest_wait.max(at.saturating_sub(message.sent));
        }
    }

    /// The messages that a fault or the network had kept from arriving by this time.
    pub(super) fn missing(&self, at: Duration) -> impl Iterator<Item = &Disturbance> {
        self.disturbances
            .iter()
            .filter(move |message| message.fate.is_missing(at))
    }
}

impl Disturbance {
    /// Whether it was lost in the period, or delayed for so long that four such messages would fill it: two round trips.
    pub(super) fn matters(&self, (from, until): Period) -> bool {
        self.at >= from
            && self
                .fate
                .is_missing(self.at + until.saturating_sub(from) / 4)
    }
}

impl Hop {
    /// `None` for a message that is no step of one operation.
    pub(super) fn of(from: NodeId, method: Method) -> Option<Self> {
        match method {
            _ if from.role() == Role::Client => Some(Self::FromClient),
            Method::Forward | Method::ForwardReply => Some(Self::ToCoordinator),
            Method::Store | Method::StoreReply | Method::Fetch | Method::FetchReply => {
                Some(Self::ToReplica)
            }
            _ => None,
        }
    }

    pub(super) fn out_of_reach(self) -> FailureCause {
        match self {
            Self::FromClient => FailureCause::NodeCutOff,
            Self::ToCoordinator => FailureCause::NoCoordinator,
            Self::ToReplica => FailureCause::NoQuorum,
        }
    }
}

pub(super) fn is_reply(method: Method) -> bool {
    matches!(
        method,
        Method::ForwardReply | Method::StoreReply | Method::FetchReply
    )
}
