//! A claim about a run, and how it ended: held, broken, or not judged.

use crate::chances::Chances;
use crate::reason::{NotJudgedReason, ReasonKind};
use serde::{Deserialize, Serialize};

/// A goal, a promise or a limit, with what the run showed about it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Claim {
    /// What is claimed, in words.
    pub statement: String,
    /// Decides which incidents can explain its result.
    pub property: ClaimKind,
    /// How it ended.
    #[serde(flatten)]
    pub status: Status,
}

impl Claim {
    /// A claim with this result.
    pub fn new(statement: impl Into<String>, property: ClaimKind, status: Status) -> Self {
        Self {
            statement: statement.into(),
            property,
            status,
        }
    }
}

/// What kind of thing a claim demands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClaimKind {
    /// Something never happens. One counterexample breaks it, however late anything was.
    Safety,
    /// Something happens in the end, or before a timeout.
    Liveness,
    /// A measured figure stays within a bound.
    Bound,
}

/// How a claim ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "kebab-case")]
pub enum Status {
    /// It was tested, and held. Only [`Status::held`] makes it.
    #[non_exhaustive]
    Held {
        /// What was measured, or else the chances in words.
        evidence: String,
        /// Empty in the results of earlier releases.
        #[serde(default)]
        chances: Chances,
    },
    /// It was tested, and did not hold.
    Broken {
        /// The counterexample, or what was measured.
        evidence: String,
    },
    /// The run does not show whether it holds.
    NotJudged(NotJudgedReason),
}

impl Status {
    /// The status of a claim that was not broken: held if its chances leave no [gap](Chances::gap), and otherwise not judged.
    /// `measured` is empty if there is no figure.
    pub fn held(measured: impl Into<String>, mut chances: Chances) -> Self {
        let measured = measured.into();
        if let Some(mut gap) = chances.gap() {
            gap.cause = seemed("held", &measured, &gap.cause);
            return Self::NotJudged(gap);
        }
        chances.obstacles.clear();
        let evidence = if measured.is_empty() {
            chances.words()
        } else {
            measured
        };
        Self::Held { evidence, chances }
    }

    /// Broken, with this evidence.
    pub fn broken(evidence: impl Into<String>) -> Self {
        let evidence = evidence.into();
        Self::Broken { evidence }
    }

    /// Not judged, because of `cause`; `remedy` would decide it.
    pub fn not_judged(
        reason: ReasonKind,
        cause: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self::NotJudged(NotJudgedReason::new(reason, cause, remedy))
    }
}

/// Keeps a short measurement beside the reason for which it does not count.
pub(crate) fn seemed(result: &str, evidence: &str, cause: &str) -> String {
    const SHORT: usize = 60;
    match evidence.is_empty() || evidence.chars().count() > SHORT || evidence.contains('\n') {
        true => format!("it {result}, but {cause}"),
        false => format!("it {result} ({evidence}), but {cause}"),
    }
}
