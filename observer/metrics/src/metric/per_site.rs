//! Availability, stale reads and latency for the clients of each site, over the whole run and in each phase.
//!
//! An operation belongs to the site of its client, whichever node it asked.

use super::{Metric, ObservedEvent, PerPhase, RunContext};
use crate::definition::{DURING, IN};
use crate::judge::Verdict;
use crate::measured::{MaybeMeasured, NamedValue, Value};
use crate::tally::{BlockCounts, shares};
use tidemark_core::event::{OperationKind, Outcome};
use tidemark_core::topology::Locations;
use tidemark_stats::spread::{Distribution, MS};

/// The names of the figures that are computed for each site, without the suffix that names the site. For each latency distribution, only
/// its mean is listed, which stands for the whole distribution.
pub const VALUES: [&str; 4] = [
    "availability",
    "stale",
    "latency_get_ok_mean_ms",
    "latency_put_ok_mean_ms",
];

#[derive(Default)]
pub(crate) struct PerSite {
    sites: Locations,
    counts: Vec<Counts>,
}

#[derive(Clone, Default)]
struct Counts {
    served: PerPhase<BlockCounts>,
    stale: PerPhase<BlockCounts>,
    gets: PerPhase<Distribution>,
    puts: PerPhase<Distribution>,
}

impl PerSite {
    pub(crate) fn new(sites: Locations) -> Self {
        let counts = vec![Counts::default(); sites.names().len()];
        Self { sites, counts }
    }
}

impl Metric for PerSite {
    type Figures = Vec<NamedValue>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        let Some((operation, place)) = seen.load() else {
            return;
        };
        let Some(site) = self.sites.index_of(operation.id.issuer()) else {
            return;
        };
        let counts = &mut self.counts[site];
        if let Some(Verdict::Judged(judgement)) = seen.verdict {
            (counts.stale.at(place.phase)).add(place.block, judgement.staleness.is_some());
        }
        let Some((operation, _)) = seen.request() else {
            return;
        };
        if super::availability::is_valid(operation) {
            (counts.served.at(place.phase)).add(place.block, operation.is_served());
        }
        let latencies = match (operation.kind, operation.outcome) {
            (OperationKind::Get, Outcome::Ok) => &mut counts.gets,
            (OperationKind::Put, Outcome::Ok) => &mut counts.puts,
            (OperationKind::Delete, _) | (_, Outcome::Failed | Outcome::Unknown) => return,
        };
        let latency = operation.returned.saturating_sub(operation.intended);
        latencies.at(place.phase).add_time(latency);
    }

    fn report(&self, run: &RunContext<'_>) -> Vec<NamedValue> {
        let mut values = Vec::new();
        for (site, counts) in self.sites.names().iter().zip(&self.counts) {
            let of_shares = |tallies: &PerPhase<BlockCounts>, name: &str| -> Vec<Value> {
                let shares = shares(&tallies.all(run), run.seed, &format!("{name}{IN}{site}"));
                let whole_and_phases = [shares.whole].into_iter().chain(shares.parts);
                whole_and_phases.map(Value::from).collect()
            };
            let of_times = |times: &PerPhase<Distribution>| -> Vec<Value> {
                let whole = Distribution::merged(times.values());
                let whole_and_phases = [&whole].into_iter().chain(times.values());
                whole_and_phases
                    .map(|times| Value::Spread(times.spread(MS)))
                    .collect()
            };
            let site_values = [
                of_shares(&counts.served, VALUES[0]),
                of_shares(&counts.stale, VALUES[1]),
                of_times(&counts.gets),
                of_times(&counts.puts),
            ];
            for (name, site_values) in VALUES.into_iter().zip(site_values) {
                let phases = run.phases.iter();
                let phases = phases.map(|phase| format!("{DURING}{}", phase.name));
                let parts = [String::new()].into_iter().chain(phases).zip(site_values);
                values.extend(parts.map(|(phase, value)| NamedValue {
                    name: format!("{name}{IN}{site}{phase}"),
                    value: MaybeMeasured::Known(value),
                }));
            }
        }
        values
    }
}
