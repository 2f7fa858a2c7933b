//! What the report and the summary of a sweep say beside its figures.

use crate::claims;
use tidemark_history::manifest::Manifest;
use tidemark_sweep::SweepFigures;
use tidemark_sweep::words::{adaptive_facts, facts};
use tidemark_verdict::Verdict;

/// What only the plans of a sweep can tell.
#[derive(Clone, Debug, Default)]
pub struct PlanSummary {
    /// The store and its load, in one line; empty if they are not known.
    pub setup: String,
    /// The network and the faults, with their amounts.
    pub conditions: Vec<String>,
    /// Sentences about what the figures depend on, or lack.
    pub notes: Vec<String>,
    /// Whether each cell has as many seeds as the plan's precision needs.
    pub is_adaptive: bool,
    /// The incidents of its runs, and its claims.
    pub verdict: Verdict,
}

impl PlanSummary {
    /// What follows from the figures alone.
    pub fn of(figures: &SweepFigures) -> Self {
        let verdict = claims::of_sweep(&mut figures.clone(), Vec::new(), &[], &[]);
        Self {
            verdict,
            ..Self::default()
        }
    }

    /// The back-end, the cells, the seeds and the time.
    pub(crate) fn facts(&self, figures: &SweepFigures, manifest: &Manifest) -> String {
        match self.is_adaptive {
            true => adaptive_facts(figures, &manifest.started_utc),
            false => facts(figures, &manifest.started_utc),
        }
    }
}
