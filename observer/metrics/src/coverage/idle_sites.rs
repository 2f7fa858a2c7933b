//! The sites whose clients sent too few requests during a fault to test it, although those of other sites may have done so.

use super::load_periods::LoadPeriods;
use crate::definition::{FAULTS, THE_FAULT};
use crate::facts::RunFacts;
use crate::metric::RunContext;
use std::collections::BTreeSet;
use tidemark_core::event::Operation;
use tidemark_core::topology::Locations;
use tidemark_verdict::{Chance, Coverage, MissingObservations, ObservationKind};

/// When the clients of each site sent requests.
#[derive(Default)]
pub(super) struct LoadOfSites {
    sites: Locations,
    /// By the index of the site.
    periods: Vec<LoadPeriods>,
}

impl LoadOfSites {
    pub(super) fn new(facts: &RunFacts) -> Self {
        let sites = facts.compared_sites();
        let periods = (sites.names().iter())
            .map(|_| LoadPeriods::new(facts.is_closed_loop, facts.time_scale));
        Self {
            periods: periods.collect(),
            sites,
        }
    }

    /// Adds a request of the measured load that has returned.
    pub(super) fn add(&mut self, request: &Operation) {
        if let Some(site) = self.sites.index_of(request.id.issuer()) {
            self.periods[site].add(request);
        }
    }

    /// One entry for each site and each fault that its clients have barely met. `coverage` says in which phases the faults were in force.
    pub(super) fn missing(
        &self,
        coverage: &Coverage,
        run: &RunContext<'_>,
    ) -> Vec<MissingObservations> {
        let measured = run.course.started()..run.healed.unwrap_or(run.end);
        let mut all = Vec::new();
        for fault in BTreeSet::from_iter(run.faults.iter().map(|span| &span.name)) {
            let occurrences = Vec::from_iter(run.faults.iter().filter(|span| span.name == *fault));
            let by_fault = [&coverage.other_phases, &coverage.named_phases];
            let others = by_fault.into_iter().filter_map(|phases| phases.get(fault));
            let mut phases = Vec::from_iter(others.flatten().cloned());
            phases.extend([fault, FAULTS, THE_FAULT].map(str::to_owned));

            for (site, load) in self.sites.names().iter().zip(&self.periods) {
                if load.barely_meets(Chance::Request, &occurrences, &measured) {
                    let cause =
                        format!("the clients in {site} met too little of the fault “{fault}”");
                    let remedy = "keep that site's requests coming for a quarter of the fault";
                    let mut missing = MissingObservations::uncounted(
                        ObservationKind::RequestOfSite,
                        cause,
                        remedy,
                    );
                    missing.site = Some(site.clone());
                    all.push(missing.in_phases(phases.clone()));
                }
            }
        }
        all
    }
}
