//! What a check found out about one promise, and the claim that follows from it.

use super::guarantee::Guarantee;
use bytes::Bytes;
use std::collections::BTreeMap;
use tidemark_core::id::OperationId;
use tidemark_stats::words::counted;
use tidemark_verdict::{Chance, Chances, NotJudgedReason, ReasonKind, Status};

/// The result of every promise that applies to a run.
pub(super) type CheckResults = BTreeMap<Guarantee, CheckResult>;

/// How often a promise could have been broken, and how it was broken first.
#[derive(Clone, Default)]
pub(super) struct CheckResult {
    pub(super) chances: u64,
    /// What the run must have had for these to count.
    pub(super) kind: Chance,
    pub(super) broken: Option<String>,
    /// The key whose replicas show the violation at the end, and the write that they lack if that is known.
    pub(super) subject: Option<(Bytes, Option<OperationId>)>,
    /// Why the promise is not judged, unless it is broken.
    pub(super) obstacle: Option<NotJudgedReason>,
    /// How the check differs from one of the whole run as it was planned.
    pub(super) caveat: Option<String>,
}

impl CheckResult {
    pub(super) fn broken(example: String) -> Self {
        Self {
            broken: Some(example),
            ..Self::held()
        }
    }

    /// A promise that could have been broken once, and was not.
    pub(super) fn held() -> Self {
        Self {
            chances: 1,
            ..Self::default()
        }
    }

    pub(super) fn not_judged(obstacle: NotJudgedReason) -> Self {
        Self {
            obstacle: Some(obstacle),
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, broken: impl FnOnce() -> Option<String>) {
        self.chances += 1;
        if self.broken.is_none() {
            self.broken = broken();
        }
    }

    /// Withdraws a violation if `explanation` finds an obstacle. Without a violation, the promise has held in spite of any obstacle.
    pub(super) fn unless(mut self, explanation: impl FnOnce() -> Option<NotJudgedReason>) -> Self {
        if self.broken.is_some()
            && let Some(obstacle) = explanation()
        {
            (self.broken, self.obstacle) = (None, Some(obstacle));
        }
        self
    }

    /// Says why the run had no chance to break the promise, if it had none.
    pub(super) fn needing(mut self, cause: &str, remedy: &str) -> Self {
        if self.chances == 0 && self.obstacle.is_none() {
            self.obstacle = Some(NotJudgedReason::new(
                ReasonKind::NoOpportunity,
                cause,
                remedy,
            ));
        }
        self
    }

    pub(super) fn status(&self, chances: Chances) -> Status {
        if let Some(example) = &self.broken {
            return Status::broken(example);
        }
        if let Some(obstacle) = &self.obstacle {
            return Status::NotJudged(obstacle.clone());
        }
        if self.chances == 0 {
            let cause = "no operation in the run could have broken it";
            let remedy = "add reads and writes of the same keys, or raise `duration`";
            return Status::not_judged(ReasonKind::NoOpportunity, cause, remedy);
        }
        let checks = counted(self.chances, "checks");
        match &self.caveat {
            Some(caveat) => Status::held(format!("{checks}, {caveat}"), chances),
            None => Status::held(checks, chances),
        }
    }
}

/// An obstacle that a longer run would not remove.
pub(super) fn outside(cause: impl Into<String>, remedy: impl Into<String>) -> NotJudgedReason {
    NotJudgedReason::new(ReasonKind::OutsideConditions, cause, remedy)
}

/// An obstacle that a longer quiet phase may remove.
pub(super) fn unsettled(cause: impl Into<String>) -> NotJudgedReason {
    NotJudgedReason::new(ReasonKind::NotSettled, cause, "raise `settle`")
}
