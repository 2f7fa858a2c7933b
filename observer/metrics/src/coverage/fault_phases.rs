//! In which phases of a run each fault was in force.

use crate::metric::RunContext;
use crate::phases::Window;
use std::collections::{BTreeMap, BTreeSet};

/// The names of some phases, by the name of a fault.
pub(super) type PhasesByFault = BTreeMap<String, BTreeSet<String>>;

/// For each fault, the names of the phases in which it was in force, except for a phase that has the fault's own name.
pub(super) fn other_phases(run: &RunContext<'_>) -> PhasesByFault {
    let mut by_fault = PhasesByFault::new();
    for phase in run.phases {
        for fault in run.course.kind(phase.from).faults() {
            if *fault != phase.name {
                let phases = by_fault.entry((*fault).to_owned()).or_default();
                phases.insert(phase.name.clone());
            }
        }
    }
    by_fault
}

/// For each fault, the names of the plan's own phases during which it was in force.
pub(super) fn named_phases(windows: &[Window], run: &RunContext<'_>) -> PhasesByFault {
    let mut by_fault = PhasesByFault::new();
    for window in windows {
        for fault in run.faults {
            if fault.from.max(window.span.start) < fault.until.min(window.span.end) {
                let phases = by_fault.entry(fault.name.clone()).or_default();
                phases.insert(window.name.clone());
            }
        }
    }
    by_fault
}
