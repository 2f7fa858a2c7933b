//! Removes the beginning of a long plan for a store with a leader.
//!
//! Early faults often matter only because they decide who leads, and when timers fire. No single one can be removed then, but another
//! seed can take the place of all of them.

use super::faults::{period, set_period, time};
use super::{STEPS, Shrinker};
use crate::candidate::CandidatePlan;
use crate::plan_schema::FAULT;
use crate::triggers;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tidemark_core::span::Span;

impl<F: Fn(&CandidatePlan) -> bool> Shrinker<F> {
    pub(super) fn skip_prelude(&mut self) {
        let is_script = self.smallest.0.pointer(STEPS).is_some();
        let is_long = self.faults().len() > KEPT_FAULTS[1];
        let Some(plan) = self.smallest.plan().ok().filter(|_| is_script && is_long) else {
            return;
        };
        let failover = triggers::failover(&plan, triggers::startup(&plan));
        if !triggers::is_slow(failover) {
            return;
        }
        self.drop_late_steps();
        let starts = self.faults().into_iter().filter_map(|it| time(&it["at"]));
        let (starts, start) = (
            BTreeSet::from_iter(starts),
            Duration::from_millis(2 * failover.as_millis() as u64),
        );
        for kept in KEPT_FAULTS {
            let Some(cut) = starts.iter().nth_back(kept - 1).filter(|it| **it > start) else {
                return;
            };
            let mut short = shifted(&self.smallest, *cut, start);
            for seed in 1..=SEEDS {
                short.0["seed"] = seed.into();
                if self.change(|next| next.clone_from(&short)) {
                    return;
                }
            }
        }
    }

    /// Finds the earliest time after which no step is needed.
    fn drop_late_steps(&mut self) {
        let steps = self.smallest.0.pointer(STEPS).and_then(Value::as_array);
        let times = BTreeSet::from_iter(steps.into_iter().flatten().map(|it| time(&it["at"])));
        _ = Vec::from_iter(times).partition_point(|last| {
            !self.change(|next| {
                if let Some(Value::Array(steps)) = next.0.pointer_mut(STEPS) {
                    steps.retain(|it| time(&it["at"]) <= *last);
                }
            })
        });
        self.end_early();
    }
}

/// The plan from `cut` on, which then happens at `start`. Steps shortly before it stay, because they may have written what is lost later.
fn shifted(plan: &CandidatePlan, cut: Duration, start: Duration) -> CandidatePlan {
    let (mut plan, by) = (plan.clone(), cut - start);
    if let Some(Value::Array(steps)) = plan.0.pointer_mut(STEPS) {
        steps.retain(|it| time(&it["at"]) > Some(by));
        for step in steps {
            step["at"] = json!(time(&step["at"]).map(|at| Span(at - by)));
        }
    }
    if let Value::Array(faults) = &mut plan.0[FAULT] {
        faults.retain_mut(|fault| {
            let left = period(fault).filter(|(_, until)| *until > cut);
            left.inspect(|(from, until)| set_period(fault, cut.max(*from) - by, *until - by))
                .is_some()
        });
    }
    plan.0["duration"] = json!(time(&plan.0["duration"]).map(|it| Span(it.saturating_sub(by))));
    plan
}

/// How many of the last beginnings of faults each try keeps.
const KEPT_FAULTS: [usize; 3] = [2, 4, 7];
const SEEDS: u64 = 100;
