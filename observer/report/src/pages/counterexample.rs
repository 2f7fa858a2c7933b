//! How a run broke a promise: the operations that show it, the faults, and what the nodes did. It is stored as `counterexample.json`.

mod messages;
mod selection;
mod trace;

pub use trace::RunTrace;

use super::diagram::{DiagramEntry, SequenceDiagram};
use crate::explain::named;
use maud::{Markup, html};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use tidemark_core::event::Operation;
use tidemark_core::id::{NodeId, Role};
use tidemark_stats::words::counted;
use trace::{StepKind, TraceStep, moment, request, result};

/// The story of how a run broke a promise. The default value, which is empty, stands for a run that kept all promises.
#[derive(Default, Serialize, Deserialize)]
pub struct Counterexample {
    /// The version of the JSON format.
    format: u32,
    /// The promise that was broken.
    pub promise: String,
    /// How the promise was broken, in a sentence.
    pub violation: String,
    /// Titled lists of lines: the operations, the faults, and what the replicas hold at the end.
    parts: Vec<(String, Vec<String>)>,
    steps: Vec<TraceStep>,
    /// How many steps in the time that is shown were left out of `steps`.
    omitted: u64,
}

impl Counterexample {
    /// Selects the operations, faults and steps that explain a run. The caller fills in `promise` and `violation`.
    #[must_use]
    pub fn of(run: &RunTrace<'_>) -> Self {
        let (witnesses, others): (Vec<_>, Vec<_>) = run
            .shown()
            .into_iter()
            .partition(|operation| run.witnesses.contains(&operation.id));
        let lines = |operations: &[&Operation]| {
            Vec::from_iter(operations.iter().map(|operation| operation_line(operation)))
        };
        let holdings = run
            .final_holdings
            .iter()
            .map(|(node, versions)| format!("{node} holds {}", named(versions)));
        let parts = [
            (
                if run.is_contradiction {
                    "operations that contradict each other"
                } else {
                    "writes concerned"
                },
                lines(&witnesses),
            ),
            (
                if witnesses.is_empty() {
                    "operations"
                } else {
                    "other operations"
                },
                lines(&others),
            ),
            ("faults", run.fault_lines()),
            ("at the end", holdings.collect()),
        ];
        let (steps, omitted) = selection::steps(run);
        Self {
            format: 1,
            promise: String::new(),
            violation: String::new(),
            parts: parts
                .into_iter()
                .filter(|(_, lines)| !lines.is_empty())
                .map(|(title, lines)| (title.to_owned(), lines))
                .collect(),
            steps,
            omitted,
        }
    }

    /// Lists the operations, the faults and the final state as text, without the steps.
    #[must_use]
    pub fn summary(&self) -> String {
        let mut text = String::new();
        for (title, lines) in &self.parts {
            text += &format!("{title}\n");
            for line in lines.iter().take(MAX_LINES) {
                text += &format!("  {line}\n");
            }
            if lines.len() > MAX_LINES {
                text += &format!("  and {} more\n", lines.len() - MAX_LINES);
            }
        }
        text
    }

    /// Formats the whole counterexample for a terminal.
    #[must_use]
    pub fn text(&self) -> String {
        format!(
            "broken: {}\n{}\n\n{}\n{}\n{}\n",
            self.promise,
            self.violation,
            self.summary(),
            self.step_lines(),
            self.legend()
        )
    }

    /// The steps as a message diagram and as text, in HTML. Empty without steps.
    pub(super) fn markup(&self) -> Markup {
        html! {
            @if !self.steps.is_empty() {
                (self.diagram().figure())
                p.note { "Time runs downwards, not to scale. ✕: the message never arrived. " (self.legend()) }
                details { summary { "The same steps as text" } pre { (self.step_lines()) } }
            }
        }
    }

    /// The note below the steps: how values are named, and how many steps were left out.
    fn legend(&self) -> String {
        let omitted = (self.omitted > 0)
            .then(|| format!(" Left out: {}.", counted(self.omitted, "other steps")));
        format!(
            "A value has the name of its write; its clock follows the @.{}",
            omitted.unwrap_or_default()
        )
    }

    /// A line for each step, and one more for each message that arrives late.
    fn step_lines(&self) -> String {
        let mut lines = Vec::new();
        for TraceStep {
            at,
            node,
            receivers,
            words,
            ..
        } in &self.steps
        {
            let mut names = Vec::new();
            for delivery in receivers {
                let mark = match delivery.arrival {
                    None => " (lost)",
                    Some(arrival) if delivery.is_late => {
                        lines.push((
                            arrival,
                            false,
                            format!(
                                "{} gets what {node} sent at {}: {}",
                                delivery.node,
                                moment(*at),
                                cut(words, 50)
                            ),
                        ));
                        " (late)"
                    }
                    Some(_) => "",
                };
                names.push(format!("{}{mark}", delivery.node));
            }
            let arrow = if names.is_empty() {
                String::new()
            } else {
                format!(" → {}:", names.join(", "))
            };
            lines.push((*at, true, format!("{node}{arrow} {}", cut(words, 240))));
        }
        // At equal times, a late arrival comes before the steps.
        lines.sort_by_key(|(at, is_step, _)| (*at, *is_step));
        lines
            .iter()
            .map(|(at, _, line)| format!("{:>11}  {line}\n", moment(*at)))
            .collect()
    }

    /// Lays the steps out as a message diagram, with the clients' lanes on the left.
    fn diagram(&self) -> SequenceDiagram {
        let ends = self
            .steps
            .iter()
            .flat_map(|step| step.receivers.iter().map(|to| to.node).chain([step.node]));
        let lanes = BTreeSet::from_iter(ends.map(|id| (id.role() != Role::Client, id)));
        let lane = |id: NodeId| lanes.iter().take_while(|(_, other)| *other != id).count();
        let entries = self
            .steps
            .iter()
            .zip(1..)
            .map(|(step, order)| DiagramEntry {
                at: (step.at, order),
                lane: lane(step.node),
                receivers: step
                    .receivers
                    .iter()
                    .map(|to| (lane(to.node), to.arrival))
                    .collect(),
                class: match step.kind {
                    _ if step.is_witness => "stale",
                    StepKind::Fault => "lost",
                    StepKind::Note => "write",
                    StepKind::Request | StepKind::Message | StepKind::Answer => "read",
                },
                words: cut(&step.words, 64),
            });
        let mut diagram = SequenceDiagram {
            title: "The messages that break the promise".to_owned(),
            lanes: lanes
                .iter()
                .map(|(_, id)| (id.to_string(), &[][..]))
                .collect(),
            entries: entries.collect(),
            end: self.steps.last().map(|step| step.at),
            ..SequenceDiagram::default()
        };
        diagram.label_times(moment);
        diagram
    }
}

/// Describes an operation in one line: its request, the node that was asked, its times and its result.
fn operation_line(operation: &Operation) -> String {
    let attempts =
        (operation.attempts > 1).then(|| format!(", after {} attempts", operation.attempts));
    format!(
        "{} at {}, {} to {}: {}{}",
        request(operation),
        operation.asked,
        moment(operation.invoked),
        moment(operation.returned),
        result(operation),
        attempts.unwrap_or_default()
    )
}

/// Shortens a text to `max_chars` characters, and adds "…" if anything was cut off.
fn cut(text: &str, max_chars: usize) -> String {
    let more = text.chars().nth(max_chars).map(|_| '…');
    text.chars().take(max_chars).chain(more).collect()
}

/// How many lines of each list the summary shows.
const MAX_LINES: usize = 12;

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tidemark_core::event::Event;
    use tidemark_core::id::OperationId;
    use tidemark_core::message::Method;

    /// If this fails, a counterexample shows what a node did before the message that made it do so.
    #[test]
    fn steps_of_one_instant_are_told_from_cause_to_effect() {
        let at = Duration::from_millis(100);
        let [n1, n2] = [1, 2].map(NodeId::node);
        let operation = OperationId::NONE;
        let exchange = |from, to, method| {
            [
                Event::Sent {
                    at,
                    operation,
                    from,
                    to,
                    method,
                    k: 1,
                },
                Event::Received {
                    at,
                    operation,
                    from,
                    to,
                    method,
                },
            ]
        };
        let events = [
            exchange(n2, n1, Method::Forward),
            exchange(n1, n2, Method::ForwardReply),
        ]
        .concat();
        let note = |node, text: &str| (at, node, operation, text.to_owned());
        let counterexample = Counterexample::of(&RunTrace {
            events: &events,
            notes: &[
                note(n2, "is no leader"),
                note(n1, "stores"),
                note(n2, "is done"),
            ],
            note_positions: &[0, 1, 3],
            ..RunTrace::default()
        });
        let lines = counterexample.step_lines();
        let steps = lines.lines().filter_map(|line| line.split_once("ms  "));
        assert_eq!(
            steps.map(|(_, step)| step).collect::<Vec<_>>(),
            [
                "n2 is no leader",
                "n2 → n1: forward",
                "n1 stores",
                "n1 → n2: done",
                "n2 is done"
            ]
        );
    }
}
