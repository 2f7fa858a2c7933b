//! The message diagram of a stale read.

use super::diagram::{DiagramEntry, Moment, SequenceDiagram, words};
use crate::explain::{StaleReadTrace, StoredPeriod};
use maud::Markup;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{FaultType, MachineChange, Operation, OperationKind, ProcessEffect};
use tidemark_core::id::NodeId;
use tidemark_stats::words::milliseconds;

/// Draws the messages of a stale read and of the write that it missed, as SVG.
pub(super) fn diagram(trace: &StaleReadTrace) -> Markup {
    let lanes = Lanes::of(trace);
    let arrow = |(from, to), (sent, arrival), (class, words): (_, &str)| DiagramEntry {
        at: (sent, 0),
        lane: lanes.of_participant(from).unwrap_or(0),
        receivers: vec![(lanes.of_participant(to).unwrap_or(0), arrival)],
        class,
        words: words.to_owned(),
    };
    let messages = trace.messages.iter().map(|message| {
        let class = match message.arrived {
            None => "lost",
            Some(_) if message.operation == trace.write.id => "write",
            Some(_) if message.operation == trace.read.id => "read",
            // A repair that brought what the read returned.
            Some(_) => "stale",
        };
        let ends = (
            Participant::Known(message.from),
            Participant::Known(message.to),
        );
        let times = (message.sent, message.arrived);
        (
            message.operation,
            arrow(ends, times, (class, words(message.method))),
        )
    });
    let answer = if trace.read.versions.is_empty() {
        "nothing"
    } else {
        "stale"
    };
    let operations = [
        (&trace.write, writer(trace), ("write", "done")),
        (&trace.read, reader(trace), ("stale", answer)),
    ];
    // The messages of requests made by hand are not recorded.
    let by_hand = operations
        .iter()
        .filter(|(_, client, _)| !client.is_known());
    let requests = by_hand.map(|(operation, client, _)| {
        let ends = (*client, Participant::Known(operation.asked));
        let times = (operation.invoked, Some(operation.invoked));
        let look = match operation.kind {
            OperationKind::Get => ("read", "read"),
            OperationKind::Put => ("write", "write"),
            OperationKind::Delete => ("write", "delete"),
        };
        (operation.id, arrow(ends, times, look))
    });

    // The answers to clients are not among the messages, so they are drawn from the times of the operations.
    let answers = operations.iter().map(|(operation, client, look)| {
        let mut messages = trace
            .messages
            .iter()
            .filter(|message| message.operation == operation.id);
        let answered_at = messages.find_map(|message| message.answered);
        let ends = (Participant::Known(operation.asked), *client);
        let times = (
            answered_at.unwrap_or(operation.returned),
            Some(operation.returned),
        );
        (operation.id, arrow(ends, times, *look))
    });

    // The read began after the write was done, so all its arrows come later.
    let mut arrows: Vec<_> = requests.chain(messages).chain(answers).collect();
    arrows.sort_by_key(|(operation, _)| *operation == trace.read.id);
    let mut rows = RowsOfInstants::default();
    for (operation, arrow) in &mut arrows {
        rows.place(arrow, *operation == trace.read.id);
    }
    let arrows: Vec<_> = arrows.into_iter().map(|(_, arrow)| arrow).collect();
    let note = |at, node, look: (_, &str)| {
        let node = Participant::Known(node);
        DiagramEntry {
            receivers: Vec::new(),
            ..arrow((node, node), (at, None), look)
        }
    };
    let changes = changes(trace, &lanes).into_iter();
    let changes = changes.map(|(at, node, words)| note(at, node, ("lost", words)));
    // Each hint gets a row of its own, below the arrows of its instant, so that no label covers another.
    let hints = trace.hints.iter().enumerate().map(|(index, hint)| {
        let words = format!("hint for {}", hint.replica);
        DiagramEntry {
            at: (hint.period.from, arrows.len() + index),
            ..note(hint.period.from, hint.period.node, ("write", &words))
        }
    });
    let notes: Vec<_> = changes.chain(hints).collect();
    let held = holders(trace).filter(|period| period.from <= trace.read.returned);
    let diagram = SequenceDiagram {
        title: format!(
            "Messages of the write {} and the read {}, which missed it",
            trace.write.id, trace.read.id
        ),
        lanes: lanes
            .0
            .iter()
            .map(|participant| (participant.name(), role(trace, *participant)))
            .collect(),
        is_compact: true,
        bars: held
            .filter_map(|period| {
                let lane = lanes.of_node(period.node)?;
                let from = first_arrival(&arrows, lane, period.from);
                Some((lane, from, period.until.map(|at| from.max((at, 0)))))
            })
            .collect(),
        entries: arrows.into_iter().chain(notes).collect(),
        times: times(trace)
            .into_iter()
            .map(|(at, lines)| ((at, 0), lines))
            .collect(),
        end: Some(trace.read.returned),
    };
    diagram.svg()
}

/// The periods in which nodes held the missed write, as a copy or as a hint.
fn holders(trace: &StaleReadTrace) -> impl Iterator<Item = &StoredPeriod> {
    let hints = trace.hints.iter().map(|hint| &hint.period);
    trace.held.iter().chain(hints)
}

/// Assigns rows to arrows that have the same time. Without latency, a message and its effects all happen in one instant.
#[derive(Default)]
struct RowsOfInstants {
    /// For each participant's lane in the diagram and each instant: the first row below all arrows that arrive there at that instant.
    below_arrivals: BTreeMap<(usize, Duration), usize>,
    /// For each instant: the first row that the read's arrows may use. They are drawn below all other arrows of that instant.
    below_the_write: BTreeMap<Duration, usize>,
}

impl RowsOfInstants {
    /// Moves an arrow below the arrows that may have caused it. Those must have been placed already.
    fn place(&mut self, arrow: &mut DiagramEntry, is_of_read: bool) {
        let (time, _) = arrow.at;
        let mut row = self
            .below_arrivals
            .get(&(arrow.lane, time))
            .copied()
            .unwrap_or(0);
        let below_the_write = self.below_the_write.entry(time).or_default();
        if is_of_read {
            row = row.max(*below_the_write);
        } else {
            *below_the_write = (row + 1).max(*below_the_write);
        }
        arrow.at = (time, row);
        for (lane, arrival) in &arrow.receivers {
            if *arrival == Some(time) {
                let below = self.below_arrivals.entry((*lane, time)).or_default();
                *below = (row + 1).max(*below);
            }
        }
    }
}

/// The row in which the first arrow that arrives at `time` reaches `lane`.
fn first_arrival(arrows: &[DiagramEntry], lane: usize, time: Duration) -> Moment {
    let arriving = arrows
        .iter()
        .filter(|arrow| arrow.receivers.contains(&(lane, Some(time))));
    let rows = arriving.map(|arrow| arrow.at.max((time, 0)));
    rows.min().unwrap_or((time, 0))
}

/// A sender or receiver in the diagram.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Participant {
    Known(NodeId),
    /// The unnamed client of a write that a user sent by hand. The ID of such a write names the node that was asked, not a client.
    Writer,
    /// The unnamed client of a read that a user sent by hand, outside the workload.
    Reader,
}

impl Participant {
    fn is_known(self) -> bool {
        matches!(self, Self::Known(_))
    }

    fn name(self) -> String {
        match self {
            Self::Known(id) => id.to_string(),
            Self::Writer | Self::Reader => "client".to_owned(),
        }
    }
}

/// The client of the missed write.
fn writer(trace: &StaleReadTrace) -> Participant {
    client(&trace.write).unwrap_or(Participant::Writer)
}

/// The client of the stale read.
fn reader(trace: &StaleReadTrace) -> Participant {
    client(&trace.read).unwrap_or(Participant::Reader)
}

/// The client that issued an operation. `None` if a user sent the request by hand, because its ID then names the node that was asked.
fn client(operation: &Operation) -> Option<Participant> {
    let issuer = operation.id.issuer();
    (issuer != operation.asked).then_some(Participant::Known(issuer))
}

/// The participants from left to right: the writer and its coordinator first, and the participants of the read last.
struct Lanes(Vec<Participant>);

impl Lanes {
    /// Gives each participant of the trace one lane.
    fn of(trace: &StaleReadTrace) -> Self {
        let known = Participant::Known;
        let mut lanes = vec![writer(trace), known(trace.write.asked)];
        let last = trace.read.answered.iter().copied().map(known);
        let last: Vec<_> = last
            .chain([known(trace.read.asked), reader(trace)])
            .collect();
        let ends = trace.messages.iter();
        let ends: BTreeSet<_> = ends
            .flat_map(|message| [message.from, message.to])
            .chain(trace.hints.iter().map(|hint| hint.period.node))
            .collect();
        let ends = ends.into_iter().map(known);
        lanes.extend(ends.filter(|participant| !last.contains(participant)));
        lanes.extend(last);
        let mut seen = BTreeSet::new();
        lanes.retain(|participant| seen.insert(*participant));
        Self(lanes)
    }

    fn of_node(&self, node: NodeId) -> Option<usize> {
        self.of_participant(Participant::Known(node))
    }

    /// The index of a participant's lane, if it has one.
    fn of_participant(&self, participant: Participant) -> Option<usize> {
        self.0.iter().position(|other| *other == participant)
    }
}

/// The label below a participant's name, such as "replica", in up to two lines.
fn role(trace: &StaleReadTrace, participant: Participant) -> &'static [&'static str] {
    let coordinates = |operation: &Operation| {
        let coordinator = operation.coordinator.unwrap_or(operation.asked);
        participant == Participant::Known(coordinator)
    };
    match (participant == writer(trace), participant == reader(trace)) {
        (true, true) => return &["writes, reads"],
        (true, false) => return &["writes"],
        (false, true) => return &["reads"],
        (false, false) => {}
    }
    match (coordinates(&trace.write), coordinates(&trace.read)) {
        (true, true) => &["coordinates", "both"],
        (true, false) => &["coordinates", "the write"],
        (false, true) => &["coordinates", "the read"],
        (false, false) => &["replica"],
    }
}

/// The machine faults to mark in the diagram: those during the trace, and those still in force when the write began.
fn changes(trace: &StaleReadTrace, lanes: &Lanes) -> Vec<(Duration, NodeId, &'static str)> {
    let begin = trace.write.invoked;
    let mut before = BTreeMap::new();
    let mut shown = Vec::new();
    let changes = trace.changes.iter();
    for (at, node, change) in changes.filter(|(_, node, _)| lanes.of_node(*node).is_some()) {
        let words = match change {
            change if change.is_death() => "down",
            MachineChange::Restarted | MachineChange::RestartedEmpty => "restarted",
            MachineChange::Paused => "paused",
            MachineChange::Resumed => "resumed",
            change
                if change.fault_type().map(FaultType::process) == Some(ProcessEffect::Slowed) =>
            {
                "slow"
            }
            MachineChange::ClockSkewed => "wrong clock",
            MachineChange::ClockMended => "right clock",
            _ => continue,
        };
        if *at >= begin {
            shown.push((*at, *node, words));
        } else if matches!(words, "down" | "paused" | "wrong clock") {
            before.insert(*node, words);
        } else {
            before.remove(node);
        }
    }
    let before = before.into_iter();
    shown.extend(before.map(|(node, words)| (begin, node, words)));
    shown
}

/// The margin labels for the start and the end of the write and the read. Labels that have the same time share an entry.
fn times(trace: &StaleReadTrace) -> BTreeMap<Duration, Vec<String>> {
    let StaleReadTrace { write, read, .. } = trace;
    let moments = [
        (write.invoked, "write begins"),
        (write.returned, "write done"),
        (read.invoked, "read begins"),
        (read.returned, "read done"),
    ];
    let ms = |time: Duration| milliseconds(time.as_secs_f64() * 1e3);
    let mut times = BTreeMap::<_, Vec<String>>::new();
    let mut previous_at = Duration::ZERO;
    let mut previous_label = String::new();
    for (at, words) in moments {
        let lines = times.entry(at).or_default();
        if lines.is_empty() {
            let time = ms(at.saturating_sub(write.invoked));
            // Two rounded times can look equal. Then show the difference instead.
            lines.push(if time == previous_label {
                format!("+{}", ms(at.saturating_sub(previous_at)))
            } else {
                time.clone()
            });
            previous_at = at;
            previous_label = time;
        }
        lines.push(words.to_owned());
    }
    times
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::made::trace;
    use tidemark_core::id::OperationId;
    use tidemark_core::message::Method;

    #[test]
    fn it_has_a_lane_for_each_participant_and_an_arrow_for_each_message() {
        let trace = trace();
        let texts = |class| all(&trace, class, |node| node.text());
        assert_eq!(texts("name"), ["c1", "n1", "n3", "n2", "c2"]);
        assert_eq!(
            texts("role"),
            [
                "writes",
                "coordinates",
                "the write",
                "replica",
                "coordinates",
                "the read",
                "reads"
            ]
        );
        assert_eq!(texts("write"), ["write", "store", "done"]);
        assert_eq!(texts("lost"), ["store"]);
        assert_eq!(texts("read"), ["read"]);
        assert_eq!(texts("stale"), ["nothing"]);
    }

    /// If this fails, a reader cannot see where a stale value came from.
    #[test]
    fn a_repair_that_brought_the_stale_value_is_drawn_in_its_colour() {
        let mut trace = trace();
        let mut repair = trace.messages[0].clone();
        (repair.from, repair.to) = (NodeId::node(3), NodeId::node(2));
        (repair.operation, repair.method) = (OperationId::NONE, Method::Repair);
        trace.messages.push(repair);
        let texts = all(&trace, "stale", |node| node.text());
        assert_eq!(texts, ["repair", "nothing"]);
    }

    /// If this fails, a reader cannot see that a node did not answer because it was down.
    #[test]
    fn machines_that_were_down_are_marked() {
        let mut trace = trace();
        let at = Duration::ZERO;
        let n3 = NodeId::node(3);
        trace.changes = vec![
            (at, n3, MachineChange::Started),
            (at, n3, MachineChange::Crashed),
        ];
        assert!(diagram(&trace).into_string().contains(">down<"));
        trace.changes.push((at, n3, MachineChange::Restarted));
        assert!(!diagram(&trace).into_string().contains(">down<"));
    }

    /// If this fails, a reader cannot see which node was asked by hand, or when.
    #[test]
    fn a_read_made_by_hand_has_a_client_and_times_that_differ() {
        let mut trace = trace();
        let begin = trace.write.invoked;
        let id = OperationId::new(trace.read.asked, 7);
        for message in &mut trace.messages {
            if message.operation == trace.read.id {
                message.operation = id;
            }
        }
        trace.read.id = id;
        trace.read.invoked = begin + Duration::from_micros(1_058_100);
        trace.read.returned = begin + Duration::from_micros(1_058_400);
        let texts = |class| all(&trace, class, |node| node.text());
        assert_eq!(texts("name").last().map(String::as_str), Some("client"));
        assert_eq!(texts("stale"), ["nothing"]);
        let times = times(&trace).into_values().flatten().collect::<Vec<_>>();
        let times = times.join(" ").replace(['\u{202f}', '\u{a0}'], " ");
        let expected = "0 ms write begins 5 ms write done 1,058 ms read begins +0.3 ms read done";
        assert_eq!(times, expected);
    }

    /// If this fails, a replica seems to hold a write that it lost in a crash.
    #[test]
    fn a_thick_lane_ends_when_its_replica_loses_the_write() {
        let mut trace = trace();
        let end = |trace: &StaleReadTrace, class| all(trace, class, |node| node.attribute("y2"));
        assert_eq!(end(&trace, "held")[0], end(&trace, "lane")[0]);
        trace.held[0].until = Some(trace.write.returned);
        assert_ne!(end(&trace, "held")[0], end(&trace, "lane")[0]);
    }

    /// If this fails, the write seems to be nowhere while it waits as a hint.
    #[test]
    fn a_hint_is_drawn_on_a_thick_lane_of_its_keeper() {
        let mut trace = trace();
        let period = StoredPeriod {
            node: NodeId::node(4),
            ..trace.held.remove(0)
        };
        let replica = NodeId::node(2);
        trace
            .hints
            .push(crate::explain::KeptHint { replica, period });
        let names = all(&trace, "name", |node| node.text());
        let keeper = names.iter().position(|name| name == "n4").expect("a lane");
        let places = |class| all(&trace, class, |node| node.attribute("x1"));
        assert_eq!(places("held"), [places("lane")[keeper].clone()]);
        assert!(diagram(&trace).into_string().contains(">hint for n2<"));
    }

    /// If this fails, a message without latency is drawn in the same row as its effects.
    #[test]
    fn within_one_instant_a_cause_is_drawn_above_its_effect() {
        let mut trace = trace();
        let now = trace.write.invoked;
        for operation in [&mut trace.write, &mut trace.read] {
            (operation.invoked, operation.returned) = (now, now);
        }
        for message in &mut trace.messages {
            message.sent = now;
            message.arrived = message.arrived.map(|_| now);
        }
        let heights =
            ["write", "read", "stale"].map(|class| all(&trace, class, |node| node.attribute("y")));
        let heights: Vec<f64> = heights
            .concat()
            .iter()
            .map(|y| y.parse().expect("a number"))
            .collect();
        // The write, its store, its answer, the read and its answer. The answer does not wait for the store.
        let [write, store, done, read, answer] = heights[..] else {
            panic!("{heights:?}");
        };
        assert!(
            write < store && store <= done && done < read && read < answer,
            "{heights:?}"
        );
    }

    /// Draws the diagram, and applies `get` to each SVG element of the given class.
    fn all(
        trace: &StaleReadTrace,
        class: &str,
        get: impl for<'a> Fn(&'a roxmltree::Node<'a, 'a>) -> Option<&'a str>,
    ) -> Vec<String> {
        let svg = diagram(trace).into_string();
        let document = roxmltree::Document::parse(&svg).expect("it is well-formed");
        let nodes = document.descendants();
        let nodes = nodes.filter(|node| node.attribute("class") == Some(class));
        nodes
            .filter_map(|node| get(&node).map(str::to_owned))
            .collect()
    }
}
