//! For each promise, the share of plans in which it was judged, of those to which it applies.

use super::check_result::CheckResult;
use super::findings::Findings;
use super::guarantee::{Guarantee, StoredPromise};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tidemark_stats::words::{count, counted, percent};
use tidemark_verdict::{Chance, Chances, NotJudgedReason, ReasonKind, Status};

/// The tally of each promise over the plans of a search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct PromiseTallies(BTreeMap<StoredPromise, PromiseTally>);

/// How a promise ended in the plans to which it applies.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct PromiseTally {
    held: u64,
    broken: u64,
    not_judged: BTreeMap<ReasonKind, u64>,
    /// The first violation, with its seed.
    example: Option<String>,
    /// The first obstacle.
    obstacle: Option<NotJudgedReason>,
    #[serde(default, skip_serializing_if = "is_default")]
    kind: Chance,
    /// Of the plans in which it held. Empty in the shards of earlier releases.
    #[serde(default, skip_serializing_if = "is_default")]
    chances: Chances,
}

impl PromiseTallies {
    /// The shares of one plan.
    pub(super) fn of(seed: u64, findings: &Findings) -> Self {
        let tally = |record: &CheckResult| {
            let chances = findings.coverage.of(record.kind);
            let mut tally = PromiseTally {
                kind: record.kind,
                ..PromiseTally::default()
            };
            // Nodes need their chances over all plans together.
            match record.status(Chances::new(chances.count, &chances.unit)) {
                Status::Held { .. } => (tally.held, tally.chances) = (1, chances),
                Status::Broken { evidence } => {
                    (tally.broken, tally.example) = (1, Some(format!("seed {seed}: {evidence}")))
                }
                Status::NotJudged(obstacle) => {
                    tally.not_judged.insert(obstacle.reason, 1);
                    tally.obstacle = Some(obstacle);
                }
            }
            tally
        };
        let all = findings.promises.iter();
        Self(
            all.map(|(promise, record)| (StoredPromise::Known(*promise), tally(record)))
                .collect(),
        )
    }

    /// The evidence of a search: its plans, unless a promise to clients was never judged although it applied to all of them, or to many.
    pub(super) fn chances(&self) -> Chances {
        let plans = self.0.values().map(PromiseTally::plans).max().unwrap_or(0);
        let mut chances = Chances::new(plans, "plans");
        for (promise, tally) in self.0.iter().rev() {
            if tally.kind != Chance::Event
                && tally.plans() >= plans.min(MANY_PLANS)
                && let Status::NotJudged(mut obstacle) = tally.status()
                // A single plan may well leave the conditions of a promise.
                && (plans > 1 || obstacle.reason != ReasonKind::OutsideConditions)
            {
                obstacle.cause = format!("“{}” was not judged: {}", promise.text(), obstacle.cause);
                chances.withdraw(None, obstacle);
            }
        }
        chances
    }

    pub(super) fn add(&mut self, more: &Self) {
        for (promise, more) in &more.0 {
            let tally = self.0.entry(promise.clone()).or_default();
            tally.held += more.held;
            tally.kind = tally.kind.max(more.kind);
            tally.chances.add(&more.chances);
            tally.broken += more.broken;
            for (reason, plans) in &more.not_judged {
                *tally.not_judged.entry(*reason).or_default() += plans;
            }
            tally.example = tally.example.take().or_else(|| more.example.clone());
            tally.obstacle = tally.obstacle.take().or_else(|| more.obstacle.clone());
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&StoredPromise, &PromiseTally)> {
        self.0.iter()
    }

    /// The status of each promise over all plans. If no plan ran, there is a single status that says so.
    pub(super) fn statuses(&self) -> Vec<(StoredPromise, Status)> {
        if self.0.is_empty() {
            let remedy = "try more seeds";
            let status = Status::not_judged(ReasonKind::NoOpportunity, "no plan ran", remedy);
            return vec![(StoredPromise::Known(Guarantee::RunEnds), status)];
        }
        self.iter()
            .map(|(promise, tally)| (promise.clone(), tally.status()))
            .collect()
    }
}

impl PromiseTally {
    pub(super) fn judged(&self) -> u64 {
        self.held + self.broken
    }

    /// The number of plans to which the promise applies.
    pub(super) fn plans(&self) -> u64 {
        self.judged() + self.not_judged.values().sum::<u64>()
    }

    /// The share of them in which it was judged, in per cent.
    pub(super) fn share(&self) -> String {
        percent(self.judged() as f64 / self.plans().max(1) as f64)
    }

    fn status(&self) -> Status {
        let plans = counted(self.plans(), "plans");
        match (&self.example, &self.obstacle) {
            (Some(example), _) => {
                Status::broken(format!("in {} of {plans}; {example}", count(self.broken)))
            }
            (None, Some(obstacle)) if self.held == 0 => Status::NotJudged(obstacle.clone()),
            (None, _) => {
                let counted = Some(self.chances.clone()).filter(|it| it.count > 0);
                Status::held(
                    format!("judged in {} of {plans}", self.share()),
                    counted.unwrap_or_else(|| Chances::new(self.held, "plans")),
                )
            }
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

const MANY_PLANS: u64 = 20;
