//! Finds the first *gap* in the life of an acknowledged write: a time at which no copy [covers](super) it.
//!
//! The end of a run would not show most gaps, because a later write covers the lost one again.

use crate::check::promises_made::strategy_promises;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::id::{OperationId, Role};
use tidemark_core::registry::Promise;
use tidemark_plan_language::Plan;
use tidemark_replica::properties::Properties;
use tidemark_replica::replica::Replica;
use tidemark_replica::versioning::{Versions, operations};
use tidemark_sim::copies::{AcknowledgedWrite, CopyChange, CopyLocation, KeyHistory};

/// Finds gaps in the history of one key.
pub(super) struct GapFinder<'a> {
    /// A node of the plan, which merges copies.
    replica: &'a Replica,
    history: &'a KeyHistory,
    /// False if the versioning has no clocks, so that only real time orders the writes.
    pub(super) has_clocks: bool,
    acknowledged: BTreeMap<OperationId, &'a AcknowledgedWrite>,
    /// True if every acknowledged put must be stored, as in a log or with siblings. Elsewhere, it may lose to what its coordinator holds.
    stores_every_put: bool,
    /// For each write, the first stored versions that include it, or else those that its coordinator sent.
    first_versions: BTreeMap<OperationId, &'a Versions>,
    /// The indexes of the changes after which a copy covers less than before, in ascending order.
    setbacks: Vec<usize>,
}

/// A time at which no copy covers a write.
pub(super) struct CopyGap<'a> {
    /// The copies that covered the write before, in the order in which they stopped.
    pub(super) former_copies: Vec<FormerCopy<'a>>,
}

/// A copy that covered a write for some time.
pub(super) struct FormerCopy<'a> {
    /// When the copy began to cover the write.
    pub(super) since: Duration,
    /// The copy's last versions that covered it.
    pub(super) versions: &'a Versions,
    /// The change after which the copy no longer did.
    pub(super) end: &'a CopyChange,
}

/// A copy that still covers a write.
struct CoveringCopy<'a> {
    since: Duration,
    versions: &'a Versions,
}

impl<'a> GapFinder<'a> {
    /// The `repeated` writes may have reached the store twice.
    pub(super) fn new(
        plan: &Plan,
        properties: &Properties,
        replica: &'a Replica,
        history: &'a KeyHistory,
        repeated: &BTreeSet<OperationId>,
    ) -> Self {
        let stores_every_put = plan.log().is_some()
            || strategy_promises(&plan.config(), true).contains(&Promise::KeepsConcurrent);
        let mut finder = Self {
            replica,
            history,
            has_clocks: plan.quorums().is_none() || !properties.last_arrival_wins,
            acknowledged: history
                .acknowledged
                .iter()
                .map(|write| (write.id, write))
                .collect(),
            stores_every_put,
            first_versions: BTreeMap::new(),
            setbacks: Vec::new(),
        };
        // A write gets several timestamps if each replica stamps it, or if it is repeated. The acknowledged attempt may have lost by an
        // earlier one, so a copy that comes after the acknowledgement does not show which writes had beaten it.
        let has_several_stamps =
            |write| properties.stamps_at_replicas || !stores_every_put && repeated.contains(&write);
        let stored = history
            .changes
            .iter()
            .map(|change| (Some(change.at), &change.versions));
        let sent = history.sent.values().map(|versions| (None, versions));
        for (stored_at, versions) in stored.chain(sent) {
            for write in operations(versions) {
                let acknowledged = finder.acknowledged.get(&write);
                let is_late = acknowledged
                    .is_some_and(|write| stored_at.is_none_or(|at| at > write.returned));
                if !(has_several_stamps(write) && is_late) {
                    finder.first_versions.entry(write).or_insert(versions);
                }
            }
        }
        let mut copies = BTreeMap::new();
        for (index, change) in history.changes.iter().enumerate() {
            if let Some(before) = copies.insert(change.location, &change.versions)
                && !operations(before)
                    .into_iter()
                    .all(|write| finder.covers_version(&change.versions, write, before))
            {
                finder.setbacks.push(index);
            }
        }
        finder
    }

    /// The first gap in the life of a write; `None` if there is none.
    pub(super) fn first_gap(&self, write: &AcknowledgedWrite) -> Option<CopyGap<'a>> {
        if write.may_change_nothing && !self.first_versions.contains_key(&write.id) {
            return None;
        }
        let changes = &self.history.changes;
        let start = changes.partition_point(|change| change.at < write.invoked);
        let mut covering = self.covering_copies(&changes[..start], write.id);
        let mut former_copies = Vec::new();
        for (index, change) in changes.iter().enumerate().skip(start) {
            // Only a setback can open a gap.
            if !covering.is_empty() && self.setbacks.last() < Some(&index) {
                return None;
            }
            let CopyChange {
                at,
                location,
                versions,
                ..
            } = change;
            let still_covers =
                covering.contains_key(location) && self.setbacks.binary_search(&index).is_err();
            if still_covers || self.covers(versions, write.id) {
                if covering.is_empty() && !self.was_under_way(index, write) {
                    break;
                }
                let since = covering.get(location).map_or(*at, |copy| copy.since);
                covering.insert(*location, CoveringCopy { since, versions });
            } else if let Some(CoveringCopy { since, versions }) = covering.remove(location) {
                former_copies.push(FormerCopy {
                    since,
                    versions,
                    end: change,
                });
            }
        }
        covering.is_empty().then_some(CopyGap { former_copies })
    }

    /// The first stored versions that have replaced the write, and do not consist of clients' writes that were never acknowledged.
    pub(super) fn first_successor(&self, write: &AcknowledgedWrite) -> Option<&'a Versions> {
        let later = self
            .history
            .changes
            .iter()
            .filter(|change| change.at >= write.invoked);
        let mut states = later.map(|change| &change.versions);
        let has_failed = |other: OperationId| {
            other.issuer().role() == Role::Client && !self.acknowledged.contains_key(&other)
        };
        states.find(|versions| {
            !holds(versions, write.id)
                && self.covers(versions, write.id)
                && !operations(versions).into_iter().all(has_failed)
        })
    }

    /// The copies that cover a write after these changes. With timestamps, a copy can do so before the write has begun.
    fn covering_copies(
        &self,
        changes: &'a [CopyChange],
        write: OperationId,
    ) -> BTreeMap<CopyLocation, CoveringCopy<'a>> {
        let mut covering = BTreeMap::new();
        for location in self.history.copies.keys() {
            if let Some(CopyChange { at, versions, .. }) =
                changes.iter().rfind(|change| change.location == *location)
                && self.covers(versions, write)
            {
                covering.insert(
                    *location,
                    CoveringCopy {
                        since: *at,
                        versions,
                    },
                );
            }
        }
        covering
    }

    /// True if the change with this index shows that the write was never lost, but only in a message or in a log entry. That is so if the
    /// change comes before the acknowledgement, or brings the write itself, or brings versions that were stored before.
    fn was_under_way(&self, index: usize, write: &AcknowledgedWrite) -> bool {
        let (earlier, later) = self.history.changes.split_at(index);
        let CopyChange { at, versions, .. } = &later[0];
        *at <= write.returned
            || holds(versions, write.id)
            || earlier.iter().any(|change| change.versions == *versions)
    }

    fn covers(&self, copy: &Versions, write: OperationId) -> bool {
        match self.first_versions.get(&write) {
            Some(with_write) => self.covers_version(copy, write, with_write),
            None => !copy.is_empty() && !self.stores_every_put,
        }
    }

    /// True if `copy` holds the write, or if merging it into the versions `with_write` removes the write from them.
    fn covers_version(&self, copy: &Versions, write: OperationId, with_write: &Versions) -> bool {
        // The marker that a log stores for a damaged key wins every merge, but no write has made it.
        if copy
            .iter()
            .all(|version| version.operation == OperationId::NONE.bits() && version.value.is_none())
        {
            return false;
        }
        if !self.has_clocks {
            return !operations(copy)
                .into_iter()
                .all(|held| self.precedes(held, write));
        }
        holds(copy, write) || !holds(&self.replica.merged(with_write, copy), write)
    }

    /// True if the write `first` was acknowledged before `second` began.
    fn precedes(&self, first: OperationId, second: OperationId) -> bool {
        let writes = self
            .acknowledged
            .get(&first)
            .zip(self.acknowledged.get(&second));
        writes.is_some_and(|(first, second)| first.returned < second.invoked)
    }
}

fn holds(versions: &Versions, write: OperationId) -> bool {
    versions
        .iter()
        .any(|version| version.operation == write.bits())
}
