//! Which servers failed operations of a measurement, and their own words for why. The history has only a status.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tidemark_node::request::{Call, Reply, Request};
use tidemark_proto::id::NodeId;
use tidemark_stats::words::counted;
use tidemark_store::store::{Address, Attached, Soon, Store};

/// A store whose refusals are counted.
pub(super) struct Failures {
    pub(super) store: Arc<dyn Attached>,
    /// By server and kind of operation: their number, and the first one's words.
    counts: Arc<Mutex<Counts>>,
}

type Counts = BTreeMap<(NodeId, &'static str), (u64, String)>;

impl Failures {
    pub(super) fn of(store: Arc<dyn Attached>) -> Self {
        let counts = Arc::default();
        Self { store, counts }
    }

    /// One line for each server and kind of operation that failed.
    pub(super) fn lines(&self, servers: &[Address]) -> Vec<String> {
        let counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let lines = counts.iter().map(|((node, kind), (count, why))| {
            let place = servers[usize::from(node.number()) - 1].place();
            // The figures count only the second write of a probe.
            let twice = if *kind == WRITES {
                " (a probe writes twice)"
            } else {
                ""
            };
            format!(
                "{} failed at {place}{twice}, the first with: {why}",
                counted(*count, kind)
            )
        });
        lines.collect()
    }
}

impl Store for Failures {
    fn call(
        &self,
        client: NodeId,
        node: NodeId,
        request: Request,
        k: u64,
        timeout: Duration,
    ) -> Option<Soon<Reply>> {
        let is_read = matches!(request.call, Call::Get { .. });
        let kind = if is_read { "reads" } else { WRITES };
        let reply = self.store.call(client, node, request, k, timeout)?;
        let counts = Arc::clone(&self.counts);
        Some(Box::pin(async move {
            let reply = reply.await;
            if let Reply::Refused(refusal) = &reply {
                let mut counts = counts.lock().unwrap_or_else(PoisonError::into_inner);
                let first = || (0, refusal.message.to_string());
                counts.entry((node, kind)).or_insert_with(first).0 += 1;
            }
            reply
        }))
    }
}

const WRITES: &str = "writes";
