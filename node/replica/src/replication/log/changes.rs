//! Reads a partition's changes from its log, for subscribers.

use super::extent::Extent;
use super::group::{GroupContext, RaftGroup};
use super::placement::Placement;
use crate::datatype::reported_value;
use crate::request::{Change, ChangePage, Refusal, StatusCode};
use bytes::Bytes;
use std::collections::BTreeSet;
use tidemark_core::id::OperationId;

impl RaftGroup {
    /// Up to `limit` applied changes after an index, of keys with a prefix. They end early where the partition splits.
    pub(super) fn changes(
        &self,
        shared: &GroupContext,
        prefix: &Bytes,
        after: Option<u64>,
        limit: u32,
    ) -> Result<ChangePage, Refusal> {
        let (partition, base) = (self.partition(), self.raft_log.base_index());
        let Some(after) = after else {
            return Ok(self.beginning_now(shared));
        };
        if after < base {
            let message = format!(
                "the position in partition {partition:016x} is {after}, but its log now begins after {base}; subscribe from now, or \
                 raise `keep`"
            );
            return Err(Refusal::new(StatusCode::FailedPrecondition, message));
        }
        let initial = Placement::new(&shared.options, &[]).ranges();
        let mut found = ChangePage {
            through: self.applied.max(after),
            partitions: initial.map(|range| *range.start()).collect(),
            ..ChangePage::default()
        };
        let shapes = self.raft_log.shapes_from(after).windows(2);
        let extent = |shape| Extent::of_shape(partition, shape);
        let mut splits = shapes
            .filter_map(|pair| Some((pair[1].index, extent(&pair[0]).beyond(&extent(&pair[1]))?)));
        if let Some((index, child)) = splits.next().filter(|(index, _)| *index <= self.applied) {
            (found.through, found.split) = (index, Some(child.first.partition()));
        }
        let limit = match limit {
            0 => MOST_CHANGES,
            _ => MOST_CHANGES.min(limit as usize),
        };
        let mut bytes = 0;
        for index in (after..found.through).map(|before| before + 1) {
            if found.changes.len() == limit || bytes > MOST_BYTES {
                (found.through, found.split) = (index - 1, None);
                break;
            }
            if let Some((_, write)) = self.raft_log.write_at(index)
                && write.changes
                && write.key.starts_with(prefix)
            {
                bytes += write.key.len() + write.value.as_ref().map_or(0, Bytes::len);
                found.changes.push(Change {
                    index,
                    key: write.key.clone(),
                    value: reported_value(write.value.as_ref()),
                    operation: OperationId::from_bits(write.operation),
                });
            }
        }
        Ok(found)
    }

    /// The directory may lack a partition, but each partition knows the one after it.
    fn beginning_now(&self, shared: &GroupContext) -> ChangePage {
        let shape = self.raft_log.shapes_from(self.applied).first();
        let next = shape.and_then(|shape| Extent::of_shape(self.partition(), shape).until);
        let next = next.map(|first| first.partition());
        let known = shared.directory.all().map(|(partition, _)| partition);
        let partitions: BTreeSet<u64> = known.chain(next).collect();
        ChangePage {
            through: self.applied,
            partitions: partitions.into_iter().collect(),
            ..ChangePage::default()
        }
    }
}

/// The limits of one reply.
const MOST_CHANGES: usize = 10_000;
const MOST_BYTES: usize = 1 << 20;
