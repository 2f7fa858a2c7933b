//! A claim about a run, and how it ended: held, broken, or not judged.

use crate::chances::Chances;
use crate::reason::{NotJudgedReason, ReasonKind};
use serde::{Deserialize, Serialize};

/// A goal, a promise or a limit, with what the run showed about it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Claim {
    /// What is claimed, in words.
    pub statement: String,
    /// The kind of the claim, such as safety or liveness. The kind decides which unplanned events in a run can explain the claim's result.
    pub property: ClaimKind,
    /// Whether the claim held, was broken, or was not judged.
    #[serde(flatten)]
    pub status: Status,
    /// The statement for people, if `statement` is in a notation that they may misread.
    #[serde(skip)]
    paraphrase: Option<String>,
    /// What a summary says of the claim's figure. Empty if the claim is about no figure.
    #[serde(skip)]
    pub judged: JudgedValue,
}

/// The value of a claim's figure as it was judged, and what explains that value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JudgedValue {
    /// The value in a few characters. `None` if it alone does not show why the claim ended as it did.
    pub text: Option<String>,
    /// How far the value is beyond its limit, in the figure's unit. It tells which of several cells is the worst.
    pub excess: f64,
    /// Sentences on the main causes of the value.
    pub causes: Vec<String>,
}

impl Claim {
    /// A claim with this result.
    pub fn new(statement: impl Into<String>, property: ClaimKind, status: Status) -> Self {
        Self {
            statement: statement.into(),
            property,
            status,
            paraphrase: None,
            judged: JudgedValue::default(),
        }
    }

    /// Returns this claim with other words for people. Files and JSON keep the statement.
    #[must_use]
    pub fn paraphrased(self, words: String) -> Self {
        Self {
            paraphrase: Some(words),
            ..self
        }
    }

    /// The claim in the words that are shown to people: the paraphrase if there is one, and otherwise the statement.
    pub(crate) fn words(&self) -> &str {
        self.paraphrase.as_deref().unwrap_or(&self.statement)
    }
}

/// What kind of thing a claim demands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClaimKind {
    /// Something bad never happens. One counterexample breaks such a claim, and no delay can excuse it.
    Safety,
    /// Something good happens eventually, or before a timeout.
    Liveness,
    /// A measured figure stays within a bound.
    Bound,
}

/// How a claim ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "kebab-case")]
pub enum Status {
    /// The claim was tested, and held. Only [`Status::held`] creates this variant.
    Held {
        /// What was measured or, for a claim without a figure, how many events tested it.
        evidence: String,
        /// Counts the events in the run that could have broken the claim, such as reads that could have been stale. Empty if not recorded.
        chances: Chances,
    },
    /// The claim was tested, and did not hold.
    Broken {
        /// The counterexample, or what was measured.
        evidence: String,
    },
    /// The run does not show whether the claim holds.
    NotJudged(NotJudgedReason),
}

impl Status {
    /// Returns the status of a claim that the run did not break. `chances` counts the events that could have broken it. The claim has held
    /// if they tested it enough, and is otherwise not judged. `measured` describes the measured figure, and is empty if there is none.
    pub fn held(measured: impl Into<String>, mut chances: Chances) -> Self {
        let measured = measured.into();
        if let Some(mut gap) = chances.gap() {
            gap.cause = seemed(Appearance::Pass, &measured, &gap.cause);
            return Self::NotJudged(gap);
        }
        chances.obstacles.clear();
        chances.barely_met.clear();
        let evidence = if measured.is_empty() {
            chances.words()
        } else {
            measured
        };
        Self::Held { evidence, chances }
    }

    /// The status of a claim that was broken. `evidence` is the counterexample or the measurement.
    pub fn broken(evidence: impl Into<String>) -> Self {
        let evidence = evidence.into();
        Self::Broken { evidence }
    }

    /// The status of a claim that could not be judged. `cause` says why, and `remedy` what would allow a judgement.
    pub fn not_judged(
        reason: ReasonKind,
        cause: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self::NotJudged(NotJudgedReason::new(reason, cause, remedy))
    }
}

/// Whether a claim seemed to pass or to fail, before its status was changed to "not judged".
#[derive(Clone, Copy)]
pub(crate) enum Appearance {
    Pass,
    Failure,
}

/// Builds the text for a claim that seemed to pass or fail, but cannot be judged, as in "no violation was seen, but …". `cause` completes
/// that sentence. The text quotes `evidence` only if it is one line of moderate length.
pub(crate) fn seemed(appearance: Appearance, evidence: &str, cause: &str) -> String {
    const MAX_EVIDENCE_CHARS: usize = 140;
    let evidence = evidence.trim_end_matches('.');
    let is_quoted =
        (1..=MAX_EVIDENCE_CHARS).contains(&evidence.chars().count()) && !evidence.contains('\n');
    match appearance {
        Appearance::Pass if is_quoted => {
            format!("{evidence}. That would count as a pass, but {cause}")
        }
        Appearance::Failure if is_quoted => {
            format!("{evidence}. That would count as a failure, but {cause}")
        }
        Appearance::Pass => format!("no violation was seen, but {cause}"),
        Appearance::Failure => format!("a violation was seen, but {cause}"),
    }
}
