//! After the load, every key is read from every node: that shows which writes were lost, and when the nodes have become equal.
//! These reads do not pass the network.

use super::{Delivery, Happening, RUNNER, World};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_harness::census::Census;
use tidemark_harness::client::writer_of;
use tidemark_node::request::Reply;
use tidemark_proto::event::Milestone;
use tidemark_proto::id::{NodeId, OperationId};
use tidemark_proto::registry::Options;

#[derive(Default)]
pub(super) struct Looks {
    census: Census,
    /// Reads without an answer, by their numbers.
    open: BTreeMap<u64, (Bytes, NodeId)>,
    count: u64,
    /// When to give up the last reads; `None` before the end of the run.
    until: Option<Duration>,
}

impl Looks {
    pub(super) fn has_begun(&self) -> bool {
        self.count > 0
    }
}

impl World<'_> {
    /// Asks once, if there are few enough keys.
    pub(super) fn look_first(&mut self) -> anyhow::Result<()> {
        self.looks.count = FIRST;
        match self.dialect.keys().len() {
            0..=MOST_KEYS => self.look(),
            _ => Ok(()),
        }
    }

    /// Asks again until all nodes hold the same, or at the end of the run, until all of them have answered.
    pub(super) fn look_again(&mut self) -> anyhow::Result<Option<Milestone>> {
        let has_all = self.looks.open.is_empty();
        let is_over = match self.looks.until {
            Some(until) => has_all || self.now >= until,
            None => {
                has_all && self.looks.census.is_equal() || self.dialect.keys().len() > MOST_KEYS
            }
        };
        if !is_over {
            self.look()?;
            // In virtual time, nodes that can answer by themselves have done so now.
            let soon = match (self.looks.until, self.looks.open.is_empty()) {
                (Some(_), true) => Duration::ZERO,
                _ => LOOK_EVERY,
            };
            self.queue.push(self.now + soon, Happening::Look);
            return Ok(None);
        }
        if self.looks.until.is_none() {
            return Ok(None);
        }
        for (key, node) in std::mem::take(&mut self.looks.open).into_values() {
            self.find(key, node, Some(OperationId::NONE));
        }
        Ok(Some(Milestone::Ended))
    }

    /// Asks one last time.
    pub(super) fn look_last(&mut self) -> anyhow::Result<()> {
        self.looks.until = Some(self.now + ANSWERED_WITHIN);
        self.look()?;
        self.queue.push(self.now, Happening::Look);
        Ok(())
    }

    /// Reads every key from every node. Reads without an answer are given up.
    fn look(&mut self) -> anyhow::Result<()> {
        self.looks.open.clear();
        let nodes: Vec<_> = self.nodes.keys().copied().collect();
        for key in self.dialect.keys().to_vec() {
            for node in &nodes {
                self.looks.count += 1;
                let id = self.looks.count;
                self.looks.open.insert(id, (key.clone(), *node));
                let body = self.dialect.read(id, &key);
                self.hand(Delivery {
                    from: RUNNER.to_owned(),
                    to: *node,
                    body,
                })?;
            }
        }
        Ok(())
    }

    /// Takes the answer to such a read. After an error, it is asked again later.
    pub(super) fn found(&mut self, node: NodeId, body: &Options) {
        let id = body.get("in_reply_to").and_then(|id| id.as_u64());
        let Reply::Got(answer) = self.dialect.reply(node, body) else {
            return;
        };
        if let Some((key, node)) = id.and_then(|id| self.looks.open.remove(&id)) {
            let write = answer.versions.first();
            let write = write.and_then(|version| writer_of(&version.value));
            self.find(key, node, write);
        }
    }

    fn find(&mut self, key: Bytes, node: NodeId, write: Option<OperationId>) {
        if let Some(event) = self.looks.census.find(self.now, key, node, write) {
            (self.note)(event);
        }
    }
}

/// Requests of clients have smaller numbers. All are below 2^53, the largest that every language reads exactly.
const FIRST: u64 = 1 << 52;
/// More keys than this are read only at the end.
const MOST_KEYS: usize = 1_000;
const LOOK_EVERY: Duration = Duration::from_millis(250);
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);
