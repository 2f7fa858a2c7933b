//! Chooses the figures that the sentences and tables of a sweep are about.

use super::{Difference, SweepFigures};
use crate::catalog::LOST_WRITES;
use crate::definition::{FigureDefinition, Subject};
use crate::metric::multi_key::{FRACTURED, NON_SNAPSHOT};

impl SweepFigures {
    /// The figures that a report leads with, the most important first: those that the plan asks about, or else a default selection. Figures
    /// that no cell has are left out.
    pub fn leading(&self) -> Vec<FigureDefinition<'_>> {
        let mut figures = self.facts.asked();
        if figures.is_empty() {
            let has_losses = (0..self.runs.len())
                .filter_map(|cell| self.figure(cell, LOST_WRITES)?.value)
                .any(|share| share > 0.0);
            let varies = |name| self.detected(name).any(Difference::is_large);
            let is_cost = |name: &&str| {
                FigureDefinition::named(name)
                    .is_some_and(|figure| figure.subject() == Subject::Cost)
            };
            let (costs, mut names): (Vec<_>, Vec<_>) = self.facts.topics().partition(is_cost);
            if DETECTION.into_iter().any(varies) {
                names.extend(DETECTION);
            }
            if has_losses {
                names.insert(0, LOST_WRITES);
            }
            if self.is_about_load() {
                names.push("goodput");
            }
            // Only runs with reads of several keys have values for these.
            names.extend([FRACTURED, NON_SNAPSHOT]);
            // Stale reads come before the costs, and the other usual figures after them.
            names.push(USUAL[0]);
            names.extend(costs);
            names.extend(USUAL);

            for name in names {
                if let Some(figure) = FigureDefinition::named(name)
                    && !figures.contains(&figure)
                {
                    figures.push(figure);
                }
            }
        }
        figures.retain(|figure| self.has(figure.name));
        figures
    }

    /// True if the sweep is about failure detectors: its plan asks about their figures or, if it asks about none, varies the detector or
    /// how soon it notices a crash.
    pub fn is_about_detectors(&self) -> bool {
        let [time_to_detect, _] = DETECTION;
        let asked = self.facts.asked();
        if !asked.is_empty() {
            return asked.iter().any(|figure| DETECTION.contains(&figure.name));
        }
        self.facts.topics().any(|name| name == time_to_detect)
            || self.detected(time_to_detect).any(Difference::is_large)
    }

    /// The differences in `metric` that are statistically significant.
    pub(super) fn detected<'a>(&'a self, metric: &'a str) -> impl Iterator<Item = &'a Difference> {
        self.differences
            .iter()
            .filter(move |effect| effect.difference.metric == metric && effect.is_detected())
    }
}

/// What a plan with closed-loop clients reports if it names no figures.
pub const CLOSED_LOOP_REPORT: [&str; 5] = [
    "served_load",
    "latency_get_ok_mean_ms",
    "stale",
    "latency_put_ok_mean_ms",
    "availability",
];
const DETECTION: [&str; 2] = ["time_to_detect_p50_ms", "false_positives_per_minute"];
const USUAL: [&str; 4] = [
    "stale",
    "availability",
    "latency_get_ok_p99_ms",
    "t_staleness_p99_ms",
];
