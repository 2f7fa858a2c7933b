//! Why operations of the load failed or have an unknown outcome. It counts the same operations as availability.

use super::availability::is_valid;
use super::{Metric, ObservedEvent, RunContext};
use crate::cause::{ClusterLayout, FailureEvidence, FailureReason};
use crate::measured::{EXAMPLES, FailureRow};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::id::OperationId;

pub(crate) struct Failures {
    evidence: FailureEvidence,
    table: FailureTable,
}

#[derive(Clone, Default)]
struct FailureTable {
    /// The measured operations that have failed, and whose reason is not known yet.
    pending: BTreeSet<OperationId>,
    rows: BTreeMap<FailureReason, FailureRow>,
}

impl Failures {
    pub(crate) fn new(time_scale: f64, layout: ClusterLayout) -> Self {
        Self {
            evidence: FailureEvidence::new(time_scale, layout),
            table: FailureTable::default(),
        }
    }
}

impl FailureTable {
    /// Counts explained failures under their reasons. Operations that are not measured are skipped.
    fn add(&mut self, failures: Vec<(OperationId, FailureReason)>) {
        for (operation, reason) in failures {
            if !self.pending.remove(&operation) {
                continue;
            }
            let row = self.rows.entry(reason.clone()).or_insert(FailureRow {
                reason,
                operations: 0,
                examples: Vec::new(),
            });
            row.operations += 1;
            if row.examples.len() < EXAMPLES {
                row.examples.push(operation);
            }
        }
    }
}

impl Metric for Failures {
    type Figures = Vec<FailureRow>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        let failures = self.evidence.observe_of(seen.event, seen.message.operation);
        self.table.add(failures);
        if let Some((operation, _)) = seen.request()
            && !operation.is_served()
            && is_valid(operation)
        {
            self.table.pending.insert(operation.id);
        }
    }

    fn report(&self, _: &RunContext<'_>) -> Vec<FailureRow> {
        let mut table = self.table.clone();
        table.add(self.evidence.pending());
        let mut rows: Vec<_> = table.rows.into_values().collect();
        rows.sort_by_key(|row| Reverse(row.operations));
        rows
    }
}
