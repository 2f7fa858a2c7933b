//! The operations that got no answer in time. Latency figures leave them out, although they were the slowest of all.
//!
//! Other failures say nothing about latency: a refusal is an answer, and counts against availability.

use crate::cause::is_timeout;
use crate::definition::{FAULTS, THE_FAULT};
use crate::metric::{ObservedEvent, RunContext};
use crate::phases::Window;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{OperationKind, OperationStatus};
use tidemark_verdict::{MissingObservations, MissingValue, ObservationKind};

/// Counts the operations of the load that timed out. They are grouped so that the operations of a group are missing from the same
/// latency figures.
#[derive(Default)]
pub(super) struct Timeouts {
    windows: Vec<Window>,
    groups: BTreeMap<TimeoutGroup, TimeoutCount>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct TimeoutGroup {
    kind: OperationKind,
    is_multi_key: bool,
    /// True if the run ended before the operation's own timeout.
    is_cut_off: bool,
    /// The index of the phase in which the operation began.
    phase: usize,
    /// The indices of the windows in which the operation began. A window is a span of time that the plan has named.
    windows: Vec<usize>,
    /// The site of the operation's client.
    site: Option<String>,
    /// The base-2 logarithm of how many milliseconds the client waited, rounded down. A group reports only its shortest wait, so this
    /// keeps one short wait from standing for many long ones.
    magnitude: Option<u32>,
}

struct TimeoutCount {
    operations: u64,
    shortest_wait: Duration,
}

impl Timeouts {
    pub(super) fn new(windows: &[Window]) -> Self {
        Self {
            windows: windows.to_vec(),
            groups: BTreeMap::new(),
        }
    }

    pub(super) fn observe(&mut self, seen: &ObservedEvent<'_>) {
        let Some((operation, place)) = seen.request() else {
            return;
        };
        if operation.is_served() || !is_timeout(operation) {
            return;
        }
        let wait = operation.returned.saturating_sub(operation.intended);
        let windows = (0..self.windows.len())
            .filter(|index| self.windows[*index].span.contains(&operation.invoked));
        let site = seen.sites.of(operation.id.issuer());
        let group = TimeoutGroup {
            kind: operation.kind,
            is_multi_key: operation.part_of.is_some(),
            is_cut_off: operation.status_code() == OperationStatus::Cancelled,
            phase: place.phase,
            windows: windows.collect(),
            site: site.map(|index| seen.sites.names()[index].clone()),
            magnitude: wait.as_millis().checked_ilog2(),
        };
        let count = self.groups.entry(group).or_insert(TimeoutCount {
            operations: 0,
            shortest_wait: wait,
        });
        count.operations += 1;
        count.shortest_wait = count.shortest_wait.min(wait);
    }

    /// Reports the latencies that the figures lack, with one entry for each group. Each latency is at least as long as its client
    /// waited.
    pub(super) fn missing(&self, run: &RunContext<'_>) -> Vec<MissingObservations> {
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
            let cause = format!("the figure leaves out the {nouns} that {fate}");
            let mut missing = MissingObservations::new(kind, count.operations, cause, remedy)
                .with_value(MissingValue::AtLeast(count.shortest_wait))
                .in_phases(self.phase_names(group, run));
            missing.site.clone_from(&group.site);
            all.push(missing);
        }
        all
    }

    /// The names of the phases and windows that contain this group, as they can follow `during` in the name of a figure.
    fn phase_names(&self, group: &TimeoutGroup, run: &RunContext<'_>) -> Vec<String> {
        let mut names = Vec::new();
        if let Some(phase) = run.phases.get(group.phase) {
            names.push(phase.name.clone());
            for alias in [FAULTS, THE_FAULT] {
                // A fault of the plan may have that very name, and then the name means only its own phase.
                let is_taken = run.phases.iter().any(|other| other.name == alias);
                if phase.fault && !is_taken {
                    names.push(alias.to_owned());
                }
            }
        }
        for index in &group.windows {
            names.push(self.windows[*index].name.clone());
        }
        names
    }
}

const LONGER_SETTLE: &str = "make `settle` longer than `client.timeout`";
const LONGER_TIMEOUT: &str = "set the goal on a lower percentile, or make `client.timeout` and the store's own timeout longer than the goal's limit";
