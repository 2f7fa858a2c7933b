//! Why operations of the load failed or have an unknown outcome. It counts the same operations as availability.

use super::availability::is_valid;
use super::{Metric, ObservedEvent, RunContext};
use crate::cause::{FailureEvidence, FailureReason};
use crate::figures::{EXAMPLES, FailureRow};
use std::cmp::Reverse;
use std::collections::BTreeMap;

pub(crate) struct Failures {
    evidence: FailureEvidence,
    rows: BTreeMap<FailureReason, FailureRow>,
}

impl Failures {
    pub(crate) fn new(time_scale: f64) -> Self {
        Self {
            evidence: FailureEvidence::new(time_scale),
            rows: BTreeMap::new(),
        }
    }
}

impl Metric for Failures {
    type Figures = Vec<FailureRow>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        if let Some(reason) = self.evidence.observe_of(seen.event, seen.message.operation)
            && let Some((operation, _)) = seen.load().filter(|(it, _)| is_valid(it))
        {
            let row = self.rows.entry(reason.clone()).or_insert(FailureRow {
                reason,
                operations: 0,
                examples: Vec::new(),
            });
            row.operations += 1;
            if row.examples.len() < EXAMPLES {
                row.examples.push(operation.id);
            }
        }
    }

    fn report(&self, _: &RunContext<'_>) -> Vec<FailureRow> {
        let mut rows: Vec<_> = self.rows.values().cloned().collect();
        rows.sort_by_key(|row| Reverse(row.operations));
        rows
    }
}
