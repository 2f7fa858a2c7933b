//! The seam between the fault proxy, which sees what clients see, and the store's code, which understands their calls.

use crate::event::Direction;
use crate::id::{NodeId, OperationId};
use bytes::Bytes;
use std::sync::Arc;
use tonic::Code;

/// Records the calls on the links from clients.
pub trait ClientTap: Send + Sync {
    /// The run's times count from `epoch_ns` on CLOCK_MONOTONIC.
    fn on_epoch(&self, epoch_ns: u64);

    /// The gRPC link from a client to a node was opened, or was directed to a new process.
    fn on_link(&self, ends: (NodeId, NodeId));

    /// A request of the service `Kv` has arrived, as message `k` of its lane. `None` if it is not recorded here.
    fn on_call(
        self: Arc<Self>,
        ends: (NodeId, NodeId),
        method: &str,
        k: u64,
        request: &[u8],
    ) -> Option<Box<dyn CallTap>>;

    /// A client has connected to a node's service on a TCP link. `None` if its calls are not recorded here.
    fn on_connection(
        self: Arc<Self>,
        node: NodeId,
        service: &str,
    ) -> Option<Box<dyn ConnectionTap>>;
}

/// Records one gRPC call.
pub trait CallTap: Send {
    /// Its id, which the node gets in [`OPERATION_HEADER`].
    fn operation(&self) -> OperationId;

    /// The client gets this reply, or ends with this status.
    fn end(self: Box<Self>, result: Result<Bytes, Code>);
}

/// Records the calls of one TCP connection. Those that are open when it is dropped have failed.
pub trait ConnectionTap: Send {
    /// Returns what is forwarded in place of bytes that have arrived.
    fn rewrite(&mut self, direction: Direction, bytes: &[u8]) -> Vec<u8>;

    /// The client has been sent this many more bytes.
    fn on_delivery(&mut self, bytes: usize);

    /// The client has closed its direction, or has seen the other one end.
    fn on_close(&mut self, direction: Direction);
}

/// The header in which the proxy tells a node the id of a call that it records.
pub const OPERATION_HEADER: &str = "tidemark-operation";
