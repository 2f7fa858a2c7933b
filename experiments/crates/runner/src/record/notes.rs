//! Sentences for a report about what its figures depend on. They follow from the plans alone.

use super::RunFolder;
use crate::ring::{unequal_zones, uneven_ring};
use std::collections::BTreeSet;
use tidemark_harness::run_dir::RunManifest;
use tidemark_plan_language::Plan;
use tidemark_plan_language::advice;

impl RunFolder {
    /// The notes for a run's report: those that its back-end left, advice on its settings, and a warning if its ring is uneven.
    pub fn all_notes(&self, record: &RunManifest) -> anyhow::Result<Vec<String>> {
        let mut notes = self.notes()?;
        notes.extend(advice::report_notes(&record.plan));
        notes.extend(
            unequal_zones(&record.plan)
                .or_else(|| uneven_ring([&record.plan], &[record.plan.seed])),
        );
        Ok(notes)
    }
}

/// Signs that a sweep whose cells have these `plans` does not do what its user intends.
pub(super) fn warnings_of_sweep(plans: &[Plan], seeds: &[u64]) -> Vec<String> {
    let mut warnings = Vec::from_iter(BTreeSet::from_iter(plans.iter().flat_map(advice::warnings)));
    warnings.extend(
        plans
            .iter()
            .find_map(|plan| advice::warning_of_other_seeds(plan, seeds)),
    );
    warnings
}

/// The notes for the report of a sweep whose cells have these `plans`.
pub(super) fn of_sweep(plans: &[Plan], seeds: &[u64]) -> Vec<String> {
    let uneven = (plans.iter().find_map(unequal_zones)).or_else(|| uneven_ring(plans, seeds));
    let mut notes = Vec::from_iter(uneven);
    notes.extend(BTreeSet::from_iter(
        plans.iter().flat_map(advice::report_notes),
    ));
    notes
}
