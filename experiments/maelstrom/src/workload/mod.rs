//! The workloads: what clients ask for, and what makes the answers right. A workload is one file and one line of [`ENTRIES`].

mod broadcast;
mod counter;
mod echo;
mod g_counter;
mod g_set;
mod kafka;
mod keys;
mod lin_kv;
mod pn_counter;
mod set;
mod txn_rw_register;
mod unique_ids;

use crate::history::{CheckResult, Operation, TestPhase, Violation};
use crate::settings::{Rng, Settings};
use crate::staleness::ReadObservations;
use serde_json::Value;
use serde_json::value::RawValue;
use std::cell::Cell;
use std::time::Duration;
use tidemark_verdict::ReasonKind;

pub struct WorkloadEntry {
    pub name: &'static str,
    /// What the nodes must do to pass.
    pub about: &'static str,
    pub(crate) build: fn(&Settings) -> Box<dyn Workload>,
}

pub const ENTRIES: &[WorkloadEntry] = &[
    echo::ENTRY,
    unique_ids::ENTRY,
    broadcast::ENTRY,
    g_set::ENTRY,
    g_counter::ENTRY,
    pn_counter::ENTRY,
    lin_kv::ENTRY,
    kafka::ENTRY,
    txn_rw_register::ENTRY,
];

/// Finds a workload by its name.
pub fn named(name: &str) -> Result<&'static WorkloadEntry, String> {
    ENTRIES
        .iter()
        .find(|entry| entry.name == name)
        .ok_or_else(|| {
            let names: Vec<_> = ENTRIES.iter().map(|entry| entry.name).collect();
            format!(
                "the workload {name:?} is not offered; choose from: {}",
                names.join(", ")
            )
        })
}

/// Requests are bodies without `msg_id`, and have their fields in Maelstrom's order.
pub(crate) trait Workload {
    /// What a worker does next during the load.
    fn step(&mut self, worker: usize, random: &mut Rng) -> ClientStep;

    /// Takes an answer of the right type. Returns a request that must follow at once, or fails if the answer cannot be right.
    fn on_reply(
        &mut self,
        history: &[Operation],
        answer: &NodeReply<'_>,
    ) -> Result<Option<Value>, Violation>;

    /// Judges the whole history, for what no single answer shows.
    fn judge(&self, _history: &[Operation]) -> CheckResult {
        CheckResult::Right
    }

    /// Why the answers could not have shown a mistake, however many they are.
    fn gap(&self, _history: &[Operation]) -> Option<&'static str> {
        None
    }

    /// What the verdict does not say.
    fn notes(&self) -> Vec<String> {
        Vec::new()
    }

    /// The name and the text of a file for other tools.
    fn file(&self, _history: &[Operation]) -> Option<(&'static str, String)> {
        None
    }

    /// Which reads had which writes, if the workload knows that.
    fn sightings(&self, _history: &[Operation]) -> Option<ReadObservations<'_>> {
        None
    }

    /// What each node gets before the load.
    fn setup(&self) -> Option<Value> {
        None
    }

    fn has_final_steps(&self) -> bool {
        false
    }

    /// A read after the load, unless the worker has seen every write.
    fn probe(&self, _worker: usize) -> Option<Value> {
        None
    }

    /// What a worker does next at the end; `None` once it is done.
    fn final_step(&mut self, _worker: usize) -> Option<ClientStep> {
        None
    }

    /// Whether a worker keeps its client after this request, whose outcome is unknown.
    fn keeps_client(&self, _operation: &Operation) -> bool {
        true
    }

    /// A worker has closed its client.
    fn forget(&mut self, _worker: usize) {}

    /// How long a client waits for an answer.
    fn timeout(&self) -> Duration {
        TIMEOUT
    }

    /// How long nodes may take to answer their first request of a type.
    fn patience(&self) -> Duration {
        self.timeout()
    }

    /// The share of requests that must be served, unless the user names one.
    fn availability(&self) -> Option<f64> {
        None
    }
}

pub(crate) enum ClientStep {
    Send(Value),
    /// The worker closes its client, and opens another for its next request.
    Reconnect,
}

pub(crate) struct NodeReply<'a> {
    /// The id of its request.
    pub(crate) id: usize,
    pub(crate) body: &'a Value,
    /// The body as the node printed it.
    pub(crate) raw: &'a RawValue,
    /// The field that the workload has read. No answer has more than one.
    pub(crate) result: Cell<&'static str>,
}

impl<'a> NodeReply<'a> {
    /// Reads a field. `what` says what it must be.
    fn field<T>(
        &self,
        name: &'static str,
        what: &str,
        read: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<T, Violation> {
        self.result.set(name);
        let wrong = || self.wrong(format!("Expected the field {name:?} with {what}."));
        self.body.get(name).and_then(read).ok_or_else(wrong)
    }

    fn wrong(&self, sentence: String) -> Violation {
        Violation::new(sentence, [self.id])
    }
}

/// The items of a list. Go writes an empty one as null.
fn items(list: &Value) -> Option<&[Value]> {
    match list {
        Value::Null => Some(&[]),
        list => list.as_array().map(Vec::as_slice),
    }
}

/// The end of a sentence about a value that no client has sent, for the case that it is a number in another form.
fn meant(value: &Value, was_sent: impl Fn(u64) -> bool) -> String {
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
    let number = number
        .filter(|it| *it >= 0.0 && it.fract() == 0.0)
        .map(|it| it as u64);
    let number = number.filter(|number| was_sent(*number));
    number.map_or_else(
        || ".".to_owned(),
        |number| format!("; it was written as {number}."),
    )
}

/// Names a node that has served no final read.
fn unread(history: &[Operation], nodes: &[String]) -> CheckResult {
    let finals = |node: usize| {
        history
            .iter()
            .filter(move |it| it.stage == TestPhase::Final && it.node == node)
    };
    let Some(node) = (0..nodes.len()).find(|node| !finals(*node).any(Operation::is_ok)) else {
        return CheckResult::Right;
    };
    let (reason, why, remedy) = match finals(node).next() {
        Some(_) => (
            ReasonKind::FailedOperations,
            "served no final read",
            "make it serve reads after the load",
        ),
        None => (
            ReasonKind::NoOpportunity,
            "has no client",
            "raise --concurrency to the number of nodes",
        ),
    };
    CheckResult::unknown(
        reason,
        format!("{} {why}, so it is not known what it has", nodes[node]),
        remedy,
    )
}

const TIMEOUT: Duration = Duration::from_secs(5);

/// Histories for the tests of checkers.
#[cfg(test)]
mod script {
    use super::*;
    use crate::history::ElapsedTime;
    use tidemark_core::event::Outcome;

    /// A request to a node, with its start and end in milliseconds. Its answer is a body, the code of an error, or null for a timeout.
    pub(super) type Line = (usize, (u64, u64), Value, Value);

    /// Requests from 1,000 ms on are final.
    pub(super) fn play(
        workload: &mut dyn Workload,
        lines: Vec<Line>,
    ) -> (Vec<Operation>, CheckResult) {
        let moment = |ms: u64| ElapsedTime {
            order: ms,
            at: Duration::from_millis(ms),
        };
        let operation = |(node, (start, end), request, answer): &Line| Operation {
            name: format!("c{node}.{start}"),
            worker: *node,
            node: *node,
            stage: if *start < 1_000 {
                TestPhase::Load
            } else {
                TestPhase::Final
            },
            request: request.clone(),
            start: moment(*start),
            end: moment(*end),
            outcome: match answer {
                Value::Null => Outcome::Unknown,
                Value::Number(_) => Outcome::Failed,
                _ => Outcome::Ok,
            },
            error: answer.as_u64().map(|code| (Some(code), String::new())),
        };
        let history: Vec<_> = lines.iter().map(operation).collect();
        let mut answered: Vec<_> = (0..lines.len()).filter(|id| history[*id].is_ok()).collect();
        answered.sort_by_key(|id| history[*id].end);
        for id in answered {
            let (body, raw) = (
                &lines[id].3,
                &serde_json::value::to_raw_value(&lines[id].3).unwrap(),
            );
            let begun = history.partition_point(|it| it.start < history[id].end);
            if let Err(failure) = workload.on_reply(
                &history[..begun],
                &NodeReply {
                    id,
                    body,
                    raw,
                    result: Cell::default(),
                },
            ) {
                return (history, CheckResult::Wrong(failure));
            }
        }
        // Most scripts read only the nodes that matter.
        let finding = match workload.judge(&history) {
            CheckResult::Unknown(doubt) if doubt.reason == ReasonKind::NoOpportunity => {
                CheckResult::Right
            }
            finding => finding,
        };
        (history, finding)
    }

    /// The operations of a failure whose sentence has these words.
    pub(super) fn shown(finding: &CheckResult, words: &str) -> Vec<usize> {
        match finding {
            CheckResult::Wrong(failure) if failure.sentence.contains(words) => {
                failure.operations.clone()
            }
            other => panic!("no failure with {words:?}: {other:?}"),
        }
    }
}
