//! Which writes each node was last found to hold of each key, for stores that report nothing themselves.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, StoreEvent};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use xxhash_rust::xxh3::xxh3_64;

#[derive(Default)]
pub struct FinalReads(BTreeMap<(Bytes, NodeId), Vec<OperationId>>);

impl FinalReads {
    /// Takes the result of a read: the writes that the node holds, or [`OperationId::NONE`] if it is not known what it has.
    /// Returns an event if that has changed.
    pub fn find(
        &mut self,
        at: Duration,
        key: Bytes,
        node: NodeId,
        writes: impl IntoIterator<Item = OperationId>,
    ) -> Option<Event> {
        let mut versions = Vec::from_iter(writes);
        versions.sort();
        if self
            .0
            .insert((key.clone(), node), versions.clone())
            .as_ref()
            == Some(&versions)
        {
            return None;
        }
        let bytes: Vec<_> = versions
            .iter()
            .flat_map(|it| it.bits().to_be_bytes())
            .collect();
        Some(Event::Stored(Box::new(StoreEvent {
            at,
            node,
            operation: OperationId::NONE,
            method: Method::Get,
            key,
            digest: if bytes.is_empty() { 0 } else { xxh3_64(&bytes) },
            versions,
        })))
    }

    /// The writes that any node was last found to hold.
    pub fn writes(&self) -> impl Iterator<Item = &OperationId> {
        self.0.values().flatten()
    }

    /// Whether all nodes were last found to hold the same.
    pub fn is_equal(&self) -> bool {
        let mut neighbours = self.0.iter().zip(self.0.iter().skip(1));
        neighbours.all(|(((key, _), write), ((next, _), other))| key != next || write == other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_equal_once_each_key_has_the_same_write_everywhere() {
        let mut census = FinalReads::default();
        let [n1, n2] = [1, 2].map(NodeId::node);
        let [one, two] = [1, 2].map(|number| Some(OperationId::new(NodeId::client(1), number)));
        let mut find = |key: &'static str, node, write| {
            let event = census.find(Duration::ZERO, key.into(), node, write);
            (event.is_some(), census.is_equal())
        };
        assert_eq!(find("x", n1, one), (true, true));
        assert_eq!(find("x", n2, None), (true, false));
        assert_eq!(find("y", n1, two), (true, false));
        assert_eq!(find("y", n2, two), (true, false));
        assert_eq!(find("x", n2, one), (true, true));
        assert_eq!(find("x", n2, one), (false, true));
    }
}
