//! The operations that got no answer in time. Latency figures leave them out, although they were the slowest of all.
//!
//! Other failures say nothing about latency: a refusal is an answer, and counts against availability.

use super::scope::{RunParts, Scope};
use crate::cause::is_timeout;
use crate::metric::RunContext;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Operation, OperationKind, OperationStatus, Purpose};
use tidemark_verdict::{MissingObservations, MissingValue, ObservationKind};

/// Counts the operations of the load that timed out. They are grouped so that the operations of a group are missing from the same
/// latency figures.
#[derive(Default)]
pub(super) struct Timeouts {
    groups: BTreeMap<TimeoutGroup, TimeoutCount>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct TimeoutGroup {
    kind: OperationKind,
    is_multi_key: bool,
    /// For reads that were to be followed by a write: the part of the run in which they gave up. The write was never sent, so its latency
    /// is missing too, and it might have begun as late as that.
    write_scope: Option<Scope>,
    /// True if the operations were still waiting for an answer when the run ended, and false if they reached their own timeout.
    is_cut_off: bool,
    scope: Scope,
    /// The base-2 logarithm of how many milliseconds the client waited, rounded down. Timed-out operations are grouped by it, because each
    /// group reports only its shortest wait. One short wait could otherwise stand for many long ones.
    magnitude: Option<u32>,
}

struct TimeoutCount {
    operations: u64,
    shortest_wait: Duration,
}

impl Timeouts {
    /// Counts a request of the measured load if it has timed out.
    pub(super) fn add(&mut self, operation: &Operation, parts: RunParts<'_>) {
        if operation.is_served() || !is_timeout(operation) {
            return;
        }
        let wait = operation.returned.saturating_sub(operation.intended);
        let Some(scope) = Scope::of(operation.id.issuer(), operation.invoked, parts) else {
            return;
        };
        let group = TimeoutGroup {
            kind: operation.kind,
            is_multi_key: operation.part_of.is_some(),
            write_scope: Scope::of(operation.id.issuer(), operation.returned, parts)
                .filter(|_| operation.purpose == Purpose::ReadFirst),
            is_cut_off: operation.status_code() == OperationStatus::Cancelled,
            scope,
            magnitude: wait.as_millis().checked_ilog2(),
        };
        let count = self.groups.entry(group).or_insert(TimeoutCount {
            operations: 0,
            shortest_wait: wait,
        });
        count.operations += 1;
        count.shortest_wait = count.shortest_wait.min(wait);
    }

    /// Reports the operations that timed out, and so are missing from the latency figures. There is one entry for each group of similar
    /// operations. Each missing latency is at least as long as its client waited.
    pub(super) fn missing(
        &self,
        parts: RunParts<'_>,
        run: &RunContext<'_>,
    ) -> Vec<MissingObservations> {
        let mut all = Vec::new();
        for (group, count) in &self.groups {
            let (kind, nouns) = match group.kind {
                OperationKind::Get if group.is_multi_key => {
                    (ObservationKind::MultiKeyReadLatency, "reads")
                }
                OperationKind::Put if group.is_multi_key => {
                    (ObservationKind::MultiKeyWriteLatency, "writes")
                }
                OperationKind::Get => (ObservationKind::ReadLatency, "reads"),
                OperationKind::Put => (ObservationKind::WriteLatency, "writes"),
                OperationKind::Delete => (ObservationKind::DeleteLatency, "deletes"),
            };
            let (fate, remedy) = if group.is_cut_off {
                ("were still open at the end", LONGER_SETTLE)
            } else {
                ("timed out", LONGER_TIMEOUT)
            };
            let wait = MissingValue::AtLeast(count.shortest_wait);
            let entry = |kind, operations: &str, value| {
                let cause = format!("{operations} {fate}");
                let mut missing = MissingObservations::new(kind, count.operations, cause, remedy)
                    .with_value(value);
                if group.is_cut_off {
                    missing = missing.unfinished();
                }
                group.scope.limit(missing, parts, run)
            };
            let scopes = [&group.scope].into_iter().chain(&group.write_scope);
            let phases_with_write =
                Vec::from_iter(scopes.flat_map(|scope| scope.phase_names(parts, run)));
            all.push(entry(
                kind,
                &format!("the figure leaves out the {nouns} that"),
                wait,
            ));
            if group.write_scope.is_some() {
                let kind = if group.is_multi_key {
                    ObservationKind::MultiKeyWriteLatency
                } else {
                    ObservationKind::WriteLatency
                };
                let writes = entry(
                    kind,
                    "the figure leaves out the writes whose first reads",
                    wait,
                );
                all.push(writes.in_phases(phases_with_write.clone()));
                // The history does not say whether the write would have been a delete.
                let deletes = entry(
                    ObservationKind::DeleteLatency,
                    "the figure leaves out any deletes whose first reads",
                    MissingValue::Unknown,
                );
                all.push(deletes.in_phases(phases_with_write.clone()));
            }
            if group.is_cut_off {
                let open = entry(
                    ObservationKind::OpenOperation,
                    "some operations",
                    MissingValue::Unknown,
                );
                all.push(open.in_phases(phases_with_write));
            }
        }
        all
    }
}

const LONGER_SETTLE: &str = "make `settle` longer than `client.timeout`";
const LONGER_TIMEOUT: &str = "set the goal on a lower percentile, or make `client.timeout` and the store's own timeout longer than the goal's limit";
