//! Scans, watches and subscriptions in seeded clusters, judged by what the writers were told.

#![expect(
    clippy::unwrap_used,
    reason = "a test: what cannot be unwrapped fails it"
)]

mod cursor;
#[path = "../harness/mod.rs"]
mod harness;
mod scan;
mod watch;

use bytes::Bytes;
use harness::{Cluster, replies};
use std::time::Duration;
use tidemark_node::request::{Call, Reply, Request};
use tidemark_proto::id::{NodeId, OperationId};

fn request(key: &str, call: Call) -> Request {
    Request {
        operation: OperationId::NONE,
        key: Bytes::copy_from_slice(key.as_bytes()),
        timeout: None,
        may_repeat: false,
        call,
    }
}

/// Asks a node, and lets messages and time pass until it replies.
fn ask(cluster: &mut Cluster, node: NodeId, request: Request) -> Reply {
    let (ticket, mut outputs) = cluster.ask(node, request);
    for _ in 0..1_000 {
        outputs.extend(cluster.settle());
        if let Some((_, reply)) = replies(&outputs).into_iter().find(|it| it.0 == ticket) {
            return reply;
        }
        let rung = cluster.wait(Duration::from_millis(10)).into_iter();
        outputs = rung.flat_map(|(_, outputs)| outputs).collect();
    }
    panic!("{node} does not reply");
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}
