//! A client's operation, as the history records it.

use super::{Invocation, OperationKind, Outcome, Purpose};
use crate::id::{Actor, NodeId, OperationId, Role};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::hash::{Hash, Hasher};
use std::time::Duration;

/// A client's operation: one row of `ops.csv`.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// The operation's ID. For requests made by hand, the issuer is the node that was asked.
    pub id: OperationId,
    /// Why it was issued.
    pub purpose: Purpose,
    /// The type of operation.
    pub kind: OperationKind,
    /// The key.
    pub key: Bytes,
    /// When the workload wanted it to start. Latency is measured from here.
    pub intended: Duration,
    /// When it started. Staleness is measured from here.
    pub invoked: Duration,
    /// When its answer arrived, or the client gave up.
    pub returned: Duration,
    /// The outcome.
    pub outcome: Outcome,
    /// The name of the gRPC status: `OK`, `DEADLINE_EXCEEDED`, …
    pub status: Cow<'static, str>,
    /// The node that the client asked.
    pub asked: NodeId,
    /// The node that coordinated it; `None` if no answer named one.
    pub coordinator: Option<NodeId>,
    /// The replicas that had answered, in the order of their answers.
    pub answered: Vec<NodeId>,
    /// The writes whose values were returned; more than one means siblings. A read also lists the expired values that it found. An update
    /// lists the writes that it read. So does a delete without a context if its store reports them; it may also list itself.
    pub versions: Vec<OperationId>,
    /// The operation that returned the context it carried; `None` for a read or a blind write. An update names itself.
    /// [`OperationId::NONE`] stands for a context that no recorded operation returned.
    pub context_from: Option<OperationId>,
    /// The returned context in readable form.
    pub clock: Vec<(Actor, u64)>,
    /// The size of the returned context in bytes.
    pub context_bytes: u32,
    /// The size in bytes of the value written, or of all values read.
    pub value_bytes: u32,
    /// How often it was sent: 1 without retries, and 0 if the read before a write failed.
    pub attempts: u32,
    /// What an increment added, or the total that a read of its key returned. `None` if the workload does not count.
    pub count: Option<i64>,
    /// `None` for the operations of a generated load.
    pub manual: Option<Box<ManualCall>>,
}

impl Operation {
    /// The status of an update that was answered but changed nothing, such as a compare-and-set that found a different value.
    pub const NOT_APPLIED: &str = "NOT_APPLIED";
    /// The status of a successful `local` read at a node that is not a replica of the key.
    pub const NOT_A_REPLICA: &str = "NOT_A_REPLICA";

    /// Returns `true` if the store gave a valid answer. An update that did not apply was served, although it failed as a write.
    #[must_use]
    pub fn is_served(&self) -> bool {
        self.outcome == Outcome::Ok || self.status == Self::NOT_APPLIED
    }

    /// Returns `true` for a successful read whose answer says something about the store's consistency.
    #[must_use]
    #[inline]
    pub fn is_replica_read(&self) -> bool {
        (self.kind, self.outcome) == (OperationKind::Get, Outcome::Ok)
            && self.status != Self::NOT_A_REPLICA
    }

    /// The value that it wrote, or those that it read, if they were recorded.
    #[must_use]
    pub fn values(&self) -> &[RecordedValue] {
        self.manual.as_ref().map_or(&[], |call| &call.values)
    }

    /// Returns `true` if its times and its outcome are the node's, and may not be the client's.
    #[must_use]
    #[inline]
    pub fn is_timed_by_node(&self) -> bool {
        match &self.manual {
            Some(call) => call.timed_by == VantagePoint::Node,
            // In results of formats 0 and 1, nodes recorded all operations that are named after them.
            None => self.id.issuer().role() != Role::Client,
        }
    }

    /// Its start.
    #[must_use]
    pub fn invocation(&self) -> Invocation {
        Invocation {
            id: self.id,
            purpose: self.purpose,
            kind: self.kind,
            key: self.key.clone(),
            intended: self.intended,
            invoked: self.invoked,
            context_from: self.context_from,
        }
    }
}

/// Leaves out `manual`, which no simulated operation has: stored runs have a hash of their events, and a replay must match it.
impl Hash for Operation {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.id, self.purpose, self.kind, &self.key).hash(state);
        (self.intended, self.invoked, self.returned).hash(state);
        (self.outcome, &self.status, self.asked, self.coordinator).hash(state);
        (&self.answered, &self.versions, self.context_from).hash(state);
        (&self.clock, self.context_bytes, self.value_bytes).hash(state);
        (self.attempts, self.count).hash(state);
    }
}

/// What else is recorded of a call that no client of the run made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManualCall {
    /// Where its times and its outcome were taken.
    pub timed_by: VantagePoint,
    /// The value that it wrote, or those that it read.
    pub values: Vec<RecordedValue>,
}

/// Where a call was observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VantagePoint {
    /// In the client itself.
    Client,
    /// At the client's end of the fault proxy, so faults of the client's link count.
    Proxy,
    /// In the node that was asked, which cannot know whether the client got the answer.
    Node,
}

/// A value, or its beginning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedValue {
    /// The bytes that were kept.
    pub bytes: Bytes,
    /// Whether the value is longer.
    pub is_cut: bool,
}

impl RecordedValue {
    /// The most bytes of all values of one operation. A batch of events must fit into one message to the observer.
    pub const MOST_BYTES: u32 = 32 << 10;

    /// Copies the first `limit_bytes` of each value. With a limit of 0, the list is empty.
    #[must_use]
    pub fn list(values: &[Bytes], limit_bytes: u32) -> Vec<Self> {
        let most = (limit_bytes as usize).min(Self::MOST_BYTES as usize / values.len().max(1));
        let recorded = |value: &Bytes| Self {
            bytes: Bytes::copy_from_slice(&value[..most.min(value.len())]),
            is_cut: value.len() > most,
        };
        let kept = values.iter().filter(|_| limit_bytes > 0);
        kept.map(recorded).collect()
    }
}
