//! The plan's `[[phase]]` tables, and its `time_step`.

use crate::Plan;
use crate::errors::{at, of_option};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidemark_core::span::Span;
use tidemark_metrics::figure::{FAULTS, THE_FAULT};
use tidemark_metrics::figures::WHOLE;
use tidemark_metrics::observe::Window;
use tidemark_metrics::timeline::MOST_BINS;
use tidemark_network::selector::check_name;
use tidemark_support::diagnostic::error::PlanError;

/// A span of time with a name. It may overlap faults and other such spans.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NamedPhase {
    /// Its name in figures and plots.
    pub name: String,
    /// When it begins.
    at: Span,
    /// How long it lasts; by default until the end of `duration`.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    length: Option<Span>,
}

impl Plan {
    /// The named phases of a plan that is not scaled, in the time of its run.
    #[must_use]
    pub fn windows(&self) -> Vec<Window> {
        let window = |it: &NamedPhase| {
            let [from, until] =
                [it.at.max(self.warmup), it.until(self)].map(|at| at.scaled(self.time_scale).0);
            Window {
                name: it.name.clone(),
                span: from..until,
            }
        };
        self.phase.iter().map(window).collect()
    }
}

impl NamedPhase {
    fn until(&self, plan: &Plan) -> Span {
        self.length
            .map_or(plan.duration, |it| Span(self.at.0 + it.0))
    }
}

/// `faults` gives the names of the plan's faults.
pub(super) fn check(plan: &Plan, faults: fn(&Plan) -> Vec<String>) -> Option<PlanError> {
    let least = Span(plan.duration.0 / MOST_BINS as u32);
    if let Some(step) = plan
        .time_step
        .filter(|it| *it < least || it.0 + plan.warmup.0 > plan.duration.0)
    {
        return Some(PlanError::new(
            at("time_step"),
            format!(
                "time_step is {step}, but a run has at least one and at most {MOST_BINS} points; choose from {least} to the length of the load"
            ),
        ));
    }
    if plan.phase.len() > MOST_PHASES {
        return Some(PlanError::new(
            at("phase"),
            format!(
                "phase has {} tables, but at most {MOST_PHASES} are allowed",
                plan.phase.len()
            ),
        ));
    }
    plan.phase.iter().enumerate().find_map(|(index, phase)| {
        let (path, name, until, faults) = (at("phase").index(index), &phase.name, phase.until(plan), faults(plan));
        if let Err(error) = check_name(name) {
            return Some(of_option(&path, &error));
        }
        let stem = name.trim_start_matches("after ").split(['(', '+']).next().unwrap_or_default().trim_end();
        let is_taken = ["", WHOLE, "quiet", FAULTS, THE_FAULT].contains(&&**name)
            || faults.iter().any(|it| it == name || it == stem)
            || plan.phase[..index].iter().any(|it| it.name == *name);
        if is_taken {
            return Some(PlanError::new(path.key("name"), format!("{path}.name is {name:?}, which already means a fault or a phase; choose another name")));
        }
        let reason = format!("{path} lasts from {} to {until}, but the load from {} to {}", phase.at, plan.warmup, plan.duration);
        (until > plan.duration || until <= phase.at.max(plan.warmup)).then(|| PlanError::new(path, reason).also(at("duration")))
    })
}

const MOST_PHASES: usize = 32;
