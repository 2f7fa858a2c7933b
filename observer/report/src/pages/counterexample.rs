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

/// Empty if all promises were kept.
#[derive(Default, Serialize, Deserialize)]
pub struct Counterexample {
    format: u32,
    pub promise: String,
    /// How it is broken, in a sentence.
    pub violation: String,
    /// Lists of lines, each with its title.
    parts: Vec<(String, Vec<String>)>,
    steps: Vec<TraceStep>,
    /// How many steps in that time are left out.
    omitted: u64,
}

impl Counterexample {
    #[must_use]
    pub fn of(run: &RunTrace<'_>) -> Self {
        let (witnesses, others): (Vec<_>, Vec<_>) = run
            .shown()
            .into_iter()
            .partition(|it| run.witnesses.contains(&it.id));
        let lines = |all: &[&Operation]| Vec::from_iter(all.iter().map(|it| operation_line(it)));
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
                .filter(|it| !it.1.is_empty())
                .map(|(title, lines)| (title.to_owned(), lines))
                .collect(),
            steps,
            omitted,
        }
    }

    /// The operations and the faults.
    #[must_use]
    pub fn summary(&self) -> String {
        let mut text = String::new();
        for (title, lines) in &self.parts {
            text += &format!("{title}\n");
            text.extend(lines.iter().take(MOST_LINES).map(|it| format!("  {it}\n")));
            text.extend(
                lines
                    .get(MOST_LINES)
                    .map(|_| format!("  and {} more\n", lines.len() - MOST_LINES)),
            );
        }
        text
    }

    /// All of it, for a terminal.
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

    pub(super) fn markup(&self) -> Markup {
        html! {
            @if !self.steps.is_empty() {
                (self.diagram().figure())
                p.note { "Time runs downwards, not to scale. ✕: the message never arrived. " (self.legend()) }
                details { summary { "The same steps as text" } pre { (self.step_lines()) } }
            }
        }
    }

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
            for it in receivers {
                let mark = match it.arrival {
                    None => " (lost)",
                    Some(arrival) if it.is_late => {
                        lines.push((
                            arrival,
                            false,
                            format!(
                                "{} gets what {node} sent at {}: {}",
                                it.node,
                                moment(*at),
                                cut(words, 50)
                            ),
                        ));
                        " (late)"
                    }
                    Some(_) => "",
                };
                names.push(format!("{}{mark}", it.node));
            }
            let arrow = if names.is_empty() {
                String::new()
            } else {
                format!(" → {}:", names.join(", "))
            };
            lines.push((*at, true, format!("{node}{arrow} {}", cut(words, 240))));
        }
        lines.sort_by_key(|it| (it.0, it.1));
        lines
            .iter()
            .map(|(at, _, line)| format!("{:>11}  {line}\n", moment(*at)))
            .collect()
    }

    fn diagram(&self) -> SequenceDiagram {
        let ends = self
            .steps
            .iter()
            .flat_map(|it| it.receivers.iter().map(|to| to.node).chain([it.node]));
        let lanes = BTreeSet::from_iter(ends.map(|id| (id.role() != Role::Client, id)));
        let lane = |id: NodeId| lanes.iter().take_while(|it| it.1 != id).count();
        let entries = self.steps.iter().zip(1..).map(|(it, order)| DiagramEntry {
            at: (it.at, order),
            lane: lane(it.node),
            receivers: it
                .receivers
                .iter()
                .map(|to| (lane(to.node), to.arrival))
                .collect(),
            class: match it.kind {
                _ if it.is_witness => "stale",
                StepKind::Fault => "lost",
                StepKind::Note => "write",
                StepKind::Request | StepKind::Message | StepKind::Answer => "read",
            },
            words: cut(&it.words, 64),
        });
        let mut diagram = SequenceDiagram {
            title: "The messages that break the promise".to_owned(),
            lanes: lanes.iter().map(|it| (it.1.to_string(), &[][..])).collect(),
            entries: entries.collect(),
            end: self.steps.last().map(|it| it.at),
            ..SequenceDiagram::default()
        };
        diagram.label_times(moment);
        diagram
    }
}

fn operation_line(it: &Operation) -> String {
    let attempts = (it.attempts > 1).then(|| format!(", after {} attempts", it.attempts));
    format!(
        "{} at {}, {} to {}: {}{}",
        request(it),
        it.asked,
        moment(it.invoked),
        moment(it.returned),
        result(it),
        attempts.unwrap_or_default()
    )
}

fn cut(text: &str, most: usize) -> String {
    let more = text.chars().nth(most).map(|_| '…');
    text.chars().take(most).chain(more).collect()
}

const MOST_LINES: usize = 12;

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
        let found = Counterexample::of(&RunTrace {
            events: &events,
            notes: &[
                note(n2, "is no leader"),
                note(n1, "stores"),
                note(n2, "is done"),
            ],
            note_positions: &[0, 1, 3],
            ..RunTrace::default()
        });
        let lines = found.step_lines();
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
