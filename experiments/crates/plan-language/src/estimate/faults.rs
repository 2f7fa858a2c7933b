//! Counts what the cost of a plan's faults depends on.

use crate::faults::machine::{due_injections, injections};
use crate::faults::members::steps;
use crate::{Fault, Plan};
use tidemark_core::event::FaultSpan;
use tidemark_metrics::observe::MAX_SEPARATE_PHASES;

/// What the faults of a plan add to a run.
pub(crate) struct FaultCounts {
    /// How often any fault strikes.
    pub(crate) occurrences: f64,
    /// How often a node restarts.
    pub(crate) restarts: f64,
    /// Roughly the most phases that the run can have, each with figures of its own.
    pub(crate) phases: f64,
}

impl FaultCounts {
    pub(crate) fn of(plan: &Plan) -> Self {
        let occurrences = faults(plan).len() as f64;
        let mut stops = injections(&plan.with_stand_ins());
        stops.retain(|injection| injection.effect.fault_type().ends_process());
        let named = (plan.fault.iter()).filter(|fault| fault.given_name().is_some());
        let phases = separate_phases(plan.fault.iter())
            .min(MAX_SEPARATE_PHASES as f64 + separate_phases(named))
            .min(1.0 + 2.0 * occurrences);
        Self {
            occurrences,
            restarts: stops.iter().map(|stop| stop.nodes.len() as f64).sum(),
            phases,
        }
    }
}

/// The names of a plan's faults and membership changes, once for each occurrence.
pub fn faults(plan: &Plan) -> Vec<String> {
    let spans = fault_spans(plan).into_iter().map(|span| span.name);
    let steps = steps(&plan.with_stand_ins())
        .into_iter()
        .map(|step| step.name);
    spans.chain(steps).collect()
}

/// Each occurrence of a plan's machine faults and network faults, at the time at which it is due.
pub fn fault_spans(plan: &Plan) -> Vec<FaultSpan> {
    let plan = &*plan.with_stand_ins();
    let injections = due_injections(plan)
        .into_iter()
        .map(|due| due.injection.span);
    let rules = tidemark_network::Network::new(plan.seed, &plan.spec())
        .map(|network| network.fault_spans());
    injections.chain(rules.into_iter().flatten()).collect()
}

/// The phases that these faults make if they share none: two for each fault, and one for each combination of those that repeat.
fn separate_phases<'a>(faults: impl Iterator<Item = &'a Fault>) -> f64 {
    let repeats = |fault: &Fault| match fault.or_stand_in() {
        Fault::Machine(fault) => fault.every.is_some(),
        Fault::Rule(rule) => rule.repetition.is_some(),
        Fault::Members(_) | Fault::ByRole(_) => false,
    };
    let mut phases = 0.0;
    let mut combinations = 1.0;
    for fault in faults {
        phases += 2.0;
        if repeats(fault) {
            combinations *= 2.0;
        }
    }
    phases + combinations
}
