//! Draws random plans, runs them in the simulator, and checks that the store keeps its promises.
//!
//! It starts no process, and writes no report.
//!
//! Begin with [`fuzz`], then `findings.rs`.

mod agreement;
mod allowed_words;
mod applicable_promises;
mod assumptions;
mod candidate;
mod causality;
mod changes;
mod check_context;
mod check_result;
mod client_checks;
mod consistency_levels;
mod convergence;
pub mod corpus;
mod counterexample;
mod damage;
mod draw;
mod drill;
mod exclusions;
mod faults;
mod features;
mod findings;
pub mod folder;
mod guarantee;
mod healing;
mod hints;
mod history;
mod levels;
mod logs;
mod merge_laws;
mod network;
mod options;
mod placement;
mod plan_schema;
mod plugins;
mod promise_tallies;
mod quiescence;
mod random;
mod ranges;
mod recovery;
mod replay;
mod replica_checks;
mod rounds;
mod scope;
pub mod search;
mod shrink;
mod storm;
mod tombstones;
mod trial_run;
mod triggers;
mod write_order;

pub use corpus::Corpus;
pub use counterexample::{clearest, explain, explain_history};
pub use guarantee::{Guarantee, MergeLaw};
pub use replay::{claims, pending_claims};
pub use scope::{SearchScope, fault_kinds, is_python_protocol};
pub use search::{FailingSeed, FuzzOptions, fuzz};

use candidate::CandidatePlan;
use draw::{BasePlan, draw};
use shrink::shrink;
use std::collections::BTreeMap;
use tidemark_plan::Plan;
use trial_run::TrialRun;

/// Changes a plan right before it runs, when its promises are already known. Tests plant bugs with it.
pub type PlanMutation = &'static (dyn Fn(&mut Plan) + Sync);

/// The promise that membership changes complete, or can be ended if a node never returns. It is in words, as in [`broken`].
#[must_use]
pub fn changes_complete() -> &'static str {
    Guarantee::ChangesComplete.text()
}

/// Runs a plan, and returns the promises that it breaks, each with an example.
#[must_use]
pub fn broken(plan: &Plan, plant: PlanMutation) -> BTreeMap<&'static str, String> {
    let findings = findings::find(plan, plant, findings::DeterminismCheck::Sample);
    findings::by_sentence(findings.broken())
}

/// A varied plan that was drawn from a seed. For some seeds, a search makes a storm of it.
#[derive(Clone, Debug)]
pub struct RandomPlan {
    candidate: CandidatePlan,
    /// The plan, with every default filled in.
    pub plan: Plan,
}

impl RandomPlan {
    /// Draws a plan, or only the faults of a given one. Returns `None` if the seed gives no valid plan.
    #[must_use]
    pub fn new(seed: u64, base: Option<&Plan>) -> Option<Self> {
        let base = base.map(|plan| BasePlan::new(plan).expect("a plan can be written to a file"));
        let (candidate, plan) = draw(seed, base.as_ref()).ok()?;
        Some(Self { candidate, plan })
    }

    /// Draws a plan with a log strategy. Returns `None` if the seed gives no valid plan.
    #[must_use]
    pub fn with_log(seed: u64) -> Option<Self> {
        let (candidate, plan) = draw(seed, Some(&BasePlan::Log)).ok()?;
        Some(Self { candidate, plan })
    }

    /// Draws a plan with one of the consistency levels. Returns `None` if the seed gives no valid plan.
    #[must_use]
    pub fn with_level(seed: u64) -> Option<Self> {
        let (candidate, plan) = draw(seed, Some(&BasePlan::Level)).ok()?;
        Some(Self { candidate, plan })
    }

    /// Makes the plan as small as possible, as long as it breaks this promise.
    #[must_use]
    pub fn smallest(&self, promise: &str) -> Self {
        let promise = Guarantee::from_text(promise);
        let breaks = |candidate: &CandidatePlan| {
            let (Some(promise), Ok(plan)) = (promise, candidate.plan()) else {
                return false;
            };
            findings::violation(&plan, &|_| {}, promise).is_some()
        };
        let candidate = shrink(&self.candidate, breaks);
        let plan = candidate.plan().expect("only valid plans break promises");
        Self { candidate, plan }
    }

    /// How many operations the clients issue.
    #[must_use]
    pub fn operations(&self) -> usize {
        let trial = TrialRun::run(&self.plan, &|_| {});
        trial.map_or(0, |trial| trial.operations().count())
    }

    /// The plan as a file.
    #[must_use]
    pub fn text(&self) -> String {
        self.candidate.text()
    }
}
