//! The fuzzer: draws random plans, runs them in the simulator, and checks that the store keeps its promises.
//!
//! It starts no process, and writes no report. A search ([`search::search`]) takes each seed through these steps:
//!
//! 1. **Draw** (`draw/`). `scope.rs` turns the seed into a plan. `draw.rs` draws the cluster, the load and a few faults. For some seeds,
//!    `storm.rs` or `rounds.rs` then replaces the faults by a dense schedule, and `variations.rs` adds a rare feature.
//! 2. **Run** (`run/`). `trial_run.rs` simulates the plan: first the load with its faults, then a *quiet phase* without either.
//! 3. **Check** (`check/`). `findings.rs` checks every promise that the plan makes, as its row in `check.rs` says.
//!    A promise holds, is broken, or is not judged. An *obstacle* is the reason for not judging it, such as a fault that it does not cover.
//! 4. **Shrink** (`shrink/`). `shrink.rs` makes a plan that breaks a promise as small as it can, and `counterexample.rs` explains it.
//! 5. **Count** (`search/`). `corpus.rs` records what the plans have covered, so that a later search can continue.
//!
//! A seed must always give the same plan. The order of the calls to the random generator is therefore part of the behaviour.

mod check;
mod draw;
mod plan_schema;
mod random;
mod run;
pub mod search;
mod shrink;

pub use check::evidence::RunEvidence;
pub use check::promise_row::{Row, clearest};
pub use check::promises_made::declared;
pub use check::replay::{CheckedPromise, claims_of_history, claims_of_simulation, pending_claims};
pub use check::row;
pub use draw::key_variety::promises_across_keys;
pub use draw::scope::{SearchScope, fault_kinds, is_python_protocol};
pub use search::corpus::Corpus;
pub use search::{FailingSeed, FuzzOptions};
pub use shrink::counterexample::{explain, explain_history};

use check::check_context::check_promises;
use check::findings;
use draw::candidate::{CandidatePlan, ValidPlan};
use draw::{BasePlan, draw};
use run::trial_run::{TrialRun, catch_panic};
use shrink::shrink;
use std::collections::BTreeMap;
use tidemark_core::registry::Promise;
use tidemark_plan_language::Plan;
use tidemark_sim::Simulation;

/// A function that changes a plan just before it runs.
/// Tests use it to plant bugs: the checks still expect the promises of the unchanged plan.
pub type PlanMutation = &'static (dyn Fn(&mut Plan) + Sync);

/// Simulates a plan, and returns the promises that the run breaks, each with an example of its violation.
#[must_use]
pub fn broken(plan: &Plan, mutation: PlanMutation) -> BTreeMap<Promise, String> {
    findings::run_and_check(plan, mutation, findings::DeterminismCheck::Sample).broken()
}

/// Like [`broken`], for a test that aims its own faults: `steer` drives the first part of the simulation. The plan runs only once, so it
/// must give the cluster enough time to settle.
pub fn broken_when_steered(
    plan: &Plan,
    steer: impl FnOnce(&mut Simulation),
) -> BTreeMap<Promise, String> {
    match catch_panic(|| TrialRun::run_steered(plan, steer)) {
        Ok(Ok(trial)) => {
            let results = check_promises(&trial).into_iter();
            results
                .filter_map(|(promise, result)| Some((promise, result.broken?)))
                .collect()
        }
        Ok(Err(reason)) => [(Promise::RunEnds, reason)].into(),
        Err(panic) => [(Promise::NoPanic, panic)].into(),
    }
}

/// A random plan that was drawn from a seed. The fuzzer starts from the same plan for that seed, but for some seeds it then replaces the
/// faults by a denser schedule.
#[derive(Clone, Debug)]
pub struct RandomPlan {
    candidate: CandidatePlan,
    /// The plan, with every default filled in.
    pub plan: Plan,
}

impl RandomPlan {
    /// Draws a whole plan or, if there is a `base` plan, only new faults for it. Returns `None` if the seed gives no valid plan.
    #[must_use]
    pub fn new(seed: u64, base: Option<&Plan>) -> Option<Self> {
        let base = base.map(|plan| BasePlan::new(plan).expect("a plan can be written to a file"));
        let ValidPlan { candidate, plan } = draw(seed, base.as_ref()).ok()?;
        Some(Self { candidate, plan })
    }

    /// Draws a plan with a log strategy. Returns `None` if the seed gives no valid plan.
    #[must_use]
    pub fn with_log(seed: u64) -> Option<Self> {
        let ValidPlan { candidate, plan } = draw(seed, Some(&BasePlan::Log)).ok()?;
        Some(Self { candidate, plan })
    }

    /// Draws a plan with one of the consistency levels. Returns `None` if the seed gives no valid plan.
    #[must_use]
    pub fn with_level(seed: u64) -> Option<Self> {
        let ValidPlan { candidate, plan } = draw(seed, Some(&BasePlan::Level)).ok()?;
        Some(Self { candidate, plan })
    }

    /// Returns the smallest variant of this plan that was found to still break `promise`.
    #[must_use]
    pub fn smallest(&self, promise: Promise) -> Self {
        let breaks = |candidate: &CandidatePlan| {
            let plan = candidate.plan();
            plan.is_ok_and(|plan| findings::violation(&plan, &|_| {}, promise).is_some())
        };
        let candidate = shrink(&self.candidate, breaks);
        let plan = candidate.plan().expect("only valid plans break promises");
        Self { candidate, plan }
    }

    /// Simulates the plan, and counts the operations of its clients. Returns 0 if the run does not reach its end.
    #[must_use]
    pub fn operations(&self) -> usize {
        let trial = TrialRun::run_unexamined(&self.plan, &|_| {});
        trial.map_or(0, |trial| trial.operations().count())
    }

    /// The plan as the text of a TOML file.
    #[must_use]
    pub fn text(&self) -> String {
        self.candidate.text()
    }
}
