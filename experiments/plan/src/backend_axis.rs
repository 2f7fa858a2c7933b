//! Plans that several back-ends carry out, or that are predicted as well: the back-end becomes one more axis.

use super::backend_choice::BackendChoice;
use super::backends::PLANNED_FOR;
use super::draft::UnresolvedPlan;
use super::vary::{Cell, Sweep};
use crate::keys::BACKEND;
use tidemark_metrics::oracle::Oracle;
use tidemark_sweep::Axis;
use tidemark_sweep::overlay::PREDICT;
use toml::Value as Toml;

impl UnresolvedPlan {
    /// Combines each cell of the plan, or only the one asked for, with every carrier that runs it.
    pub fn beside(
        &self,
        carriers: &[BackendChoice],
        (only, seed): (Option<&str>, Option<u64>),
    ) -> anyhow::Result<Sweep> {
        let mut measured = carriers.iter().filter(|carrier| !carrier.predicts());
        let is_planned = measured.clone().any(|carrier| carrier.name == PLANNED_FOR);
        let first = measured.next().filter(|_| !is_planned);
        // The prediction is of the simulator's plan, unless only other back-ends carry it out.
        let predicted = first.map_or(PLANNED_FOR, |carrier| carrier.name);
        let parts = carriers.iter().map(|carrier| {
            let backend = if carrier.predicts() {
                predicted
            } else {
                carrier.name
            };
            let is_for = |cell: &str| carrier.is_for(Some(cell));
            Ok((carrier, self.cells(backend, is_for)?))
        });
        let mut parts = parts.collect::<anyhow::Result<Vec<_>>>()?;
        // At least one carrier runs all cells; otherwise the plan was refused.
        let most = parts
            .iter()
            .rev()
            .max_by_key(|(_, sweep)| sweep.cells.len());
        let mut all = most.expect("somebody carries the plan out").1.clone();
        if let Some(only) = only {
            let cell = all.cell(only)?.clone();
            all.name = format!("{}-{}", all.name, cell.slug);
            all.axes.clear();
            all.precision = None;
            all.seeds = vec![seed.unwrap_or(all.plan.seed)];
            all.cells = vec![Cell {
                cases: Vec::new(),
                ..cell
            }];
        }
        let has_any = |sweep: &Sweep| all.cells.iter().any(|cell| sweep.has(cell));
        parts.retain(|(_, sweep)| has_any(sweep));
        let (mut cells, mut oracles) = (Vec::new(), Vec::new());
        for cell in &all.cells {
            for (case, (carrier, sweep)) in parts.iter().enumerate() {
                let Some(own) = sweep.cells.iter().find(|own| own.slug == cell.slug) else {
                    continue;
                };
                let joined = |name: &str, by: &str| match name {
                    "" => carrier.name.to_owned(),
                    name => format!("{name}{by}{}", carrier.name),
                };
                let label = joined(&cell.label, " · ");
                // A prediction is judged by the goals only where nothing is measured.
                let is_measured = parts
                    .iter()
                    .any(|(it, sweep)| !it.predicts() && sweep.has(cell));
                if !carrier.predicts() || !is_measured {
                    let of_cell = |oracle: &&Oracle| {
                        let of = oracle.cell.as_ref();
                        of.is_none_or(|of| *of == cell.label) && (is_measured || oracle.goal)
                    };
                    oracles.extend(all.oracles.iter().filter(of_cell).map(|oracle| Oracle {
                        cell: Some(label.clone()),
                        ..oracle.clone()
                    }));
                }
                cells.push(Cell {
                    cases: cell.cases.iter().copied().chain([case]).collect(),
                    slug: joined(&cell.slug, "-"),
                    label,
                    own: cell.own.clone(),
                    backend: carrier.name.to_owned(),
                    plan: own.plan.clone(),
                });
            }
        }
        let names: Vec<_> = parts.iter().map(|(carrier, _)| carrier.name).collect();
        all.backend = match names.split_last() {
            Some((last, others)) if !others.is_empty() => {
                format!("{} and {last}", others.join(", "))
            }
            _ => names.concat(),
        };
        all.axes.push(Axis {
            name: BACKEND.to_owned(),
            cases: names.iter().map(|name| (*name).to_owned()).collect(),
        });
        if all.report.is_empty() && oracles.is_empty() {
            let figures = if names.contains(&PREDICT) {
                PREDICTED
            } else {
                MEASURED
            };
            all.report = figures.iter().map(|name| (*name).to_owned()).collect();
        }
        all.carriers = Toml::Array(parts.iter().map(|(carrier, _)| carrier.to_toml()).collect());
        (all.cells, all.oracles, all.by_backend) = (cells, oracles, true);
        Ok(all)
    }
}

impl Sweep {
    /// The same cell on another back-end or in the prediction; `None` if the back-end does not vary.
    #[must_use]
    pub fn counterpart(&self, cell: &Cell, backend: &str) -> Option<&Cell> {
        let others = |cell: &Cell| cell.cases.split_last().map(|(_, others)| others.to_vec());
        let mut cells = self.cells.iter().filter(|_| self.by_backend);
        cells.find(|other| other.backend == backend && others(other) == others(cell))
    }

    fn has(&self, cell: &Cell) -> bool {
        self.cells.iter().any(|own| own.slug == cell.slug)
    }
}

/// Figures to compare with a prediction, unless the plan names others.
const PREDICTED: &[&str] = &[
    "fresh_at_0ms",
    "visible_p99_ms",
    "visible_p999_ms",
    "latency_get_ok_p50_ms",
    "latency_get_ok_p99_ms",
    "latency_put_ok_p99_ms",
];
/// Figures to compare between back-ends, unless the plan names others.
const MEASURED: &[&str] = &["fresh_at_0ms", "stale", "availability", "siblings"];
