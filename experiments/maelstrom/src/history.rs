//! The requests of a test with their outcomes, and what a checker finds in them.

use serde_json::Value;
use std::time::Duration;
use tidemark_proto::event::Outcome;
use tidemark_real::programs::message::text;

/// A request of a client. Its place in the history is its id.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    /// The client and the request's `msg_id`: `c3.17`.
    pub(crate) name: String,
    pub(crate) worker: usize,
    /// The place of the node that it was sent to.
    pub(crate) node: usize,
    pub(crate) stage: Stage,
    pub(crate) request: Value,
    pub(crate) start: Moment,
    /// When it was answered or given up.
    pub(crate) end: Moment,
    pub(crate) outcome: Outcome,
    /// The code and text of the error that answered it.
    pub(crate) error: Option<(Option<u64>, String)>,
}

/// A time since the nodes were started. Moments with the same time still have an order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment {
    pub(crate) order: u64,
    pub(crate) at: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// `init`, and what a workload sends before its load.
    Setup,
    Load,
    /// The second request of an operation.
    Sequel,
    /// A read that measures when the nodes converge. Maelstrom sends none, so no other figure counts it.
    Probe,
    Final,
}

/// What is wrong with a history.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Failure {
    pub(crate) sentence: String,
    /// The ids of the few operations that show it.
    pub(crate) operations: Vec<usize>,
    /// A value whose way between the nodes explains it.
    pub(crate) traced: Option<Value>,
}

/// Whether a history is right.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Finding {
    #[default]
    Right,
    Wrong(Failure),
    /// It cannot be told, for this reason.
    Unknown(String),
}

impl Operation {
    /// The type of its request.
    pub(crate) fn kind(&self) -> &str {
        text(&self.request, "type")
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    pub(crate) fn code(&self) -> Option<u64> {
        self.error.as_ref()?.0
    }

    /// Whether it got a result. That a key is missing, or has another value than a `cas` expects, is one.
    pub(crate) fn is_served(&self) -> bool {
        self.is_ok()
            || self.request.get("key").is_some()
                && matches!(
                    (self.kind(), self.code()),
                    ("read", Some(20)) | ("cas", Some(20 | 22))
                )
    }
}

impl Failure {
    pub(crate) fn new(sentence: String, operations: impl IntoIterator<Item = usize>) -> Self {
        let mut operations = Vec::from_iter(operations);
        operations.sort_unstable();
        operations.dedup();
        Self {
            sentence,
            operations,
            traced: None,
        }
    }

    pub(crate) fn tracing(self, value: impl Into<Value>) -> Self {
        Self {
            traced: Some(value.into()),
            ..self
        }
    }
}

impl Finding {
    /// The worse of two findings; the first if they are alike.
    pub(crate) fn or(self, other: Self) -> Self {
        match (self, other) {
            (wrong @ Self::Wrong(_), _) | (_, wrong @ Self::Wrong(_)) => wrong,
            (Self::Right, other) => other,
            (unknown @ Self::Unknown(_), _) => unknown,
        }
    }
}

impl From<Result<(), Failure>> for Finding {
    fn from(result: Result<(), Failure>) -> Self {
        result.map_or_else(Self::Wrong, |()| Self::Right)
    }
}
