//! The message diagram of a stale read.

use super::diagram::{DiagramEntry, Moment, SequenceDiagram, words};
use crate::explain::StaleReadTrace;
use maud::Markup;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{MachineChange, Operation, OperationKind};
use tidemark_core::id::NodeId;
use tidemark_stats::words::milliseconds;

pub(super) fn diagram(scene: &StaleReadTrace) -> Markup {
    let lanes = Lanes::of(scene);
    let arrow = |(from, to), (sent, arrival), (class, words): (_, &str)| DiagramEntry {
        at: (sent, 0),
        lane: lanes.of_participant(from).unwrap_or(0),
        receivers: vec![(lanes.of_participant(to).unwrap_or(0), arrival)],
        class,
        words: words.to_owned(),
    };
    let messages = scene.messages.iter().map(|letter| {
        let class = match letter.arrived {
            None => "lost",
            Some(_) if letter.operation == scene.write.id => "write",
            Some(_) if letter.operation == scene.read.id => "read",
            // A repair that brought what the read returned.
            Some(_) => "stale",
        };
        let ends = (
            Participant::Known(letter.from),
            Participant::Known(letter.to),
        );
        let times = (letter.sent, letter.arrived);
        (
            letter.operation,
            arrow(ends, times, (class, words(letter.method))),
        )
    });
    let found = match scene.read.versions.is_empty() {
        true => "nothing",
        false => "stale",
    };
    let operations = [
        (&scene.write, writer(scene), ("write", "done")),
        (&scene.read, reader(scene), ("stale", found)),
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
    let answers = operations.iter().map(|(operation, client, look)| {
        let mut own = scene.messages.iter();
        let own =
            own.find_map(|letter| letter.answered.filter(|_| letter.operation == operation.id));
        let ends = (Participant::Known(operation.asked), *client);
        let times = (own.unwrap_or(operation.returned), Some(operation.returned));
        (operation.id, arrow(ends, times, *look))
    });

    // The read began after the write was done, so all its arrows come later.
    let mut arrows: Vec<_> = requests.chain(messages).chain(answers).collect();
    arrows.sort_by_key(|(operation, _)| *operation == scene.read.id);
    let mut rows = RowsOfInstants::default();
    for (operation, arrow) in &mut arrows {
        rows.place(arrow, *operation == scene.read.id);
    }
    let arrows: Vec<_> = arrows.into_iter().map(|(_, arrow)| arrow).collect();
    let notes = changes(scene, &lanes).into_iter().map(|(at, node, words)| {
        let node = Participant::Known(node);
        DiagramEntry {
            receivers: Vec::new(),
            ..arrow((node, node), (at, None), ("lost", words))
        }
    });
    let held = scene
        .held
        .iter()
        .filter(|it| it.from <= scene.read.returned);
    let diagram = SequenceDiagram {
        title: format!(
            "Messages of the write {} and the read {}, which missed it",
            scene.write.id, scene.read.id
        ),
        lanes: lanes
            .0
            .iter()
            .map(|it| (it.name(), role(scene, *it)))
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
        times: times(scene)
            .into_iter()
            .map(|(at, lines)| ((at, 0), lines))
            .collect(),
        end: Some(scene.read.returned),
    };
    diagram.svg()
}

/// Gives the arrows of one instant their rows. Without latency, a message and its effects have the same time.
#[derive(Default)]
struct RowsOfInstants {
    /// By lane and time: the row below all that has arrived there.
    below_arrivals: BTreeMap<(usize, Duration), usize>,
    /// By time: the row below all arrows that came before the read.
    below_the_write: BTreeMap<Duration, usize>,
}

impl RowsOfInstants {
    /// Puts an arrow below those that may have caused it, which must have been placed before.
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

/// The row in which the first arrow of this time reaches a lane.
fn first_arrival(arrows: &[DiagramEntry], lane: usize, time: Duration) -> Moment {
    let arriving = arrows
        .iter()
        .filter(|arrow| arrow.receivers.contains(&(lane, Some(time))));
    let rows = arriving.map(|arrow| arrow.at.max((time, 0)));
    rows.min().unwrap_or((time, 0))
}

/// Who sends or receives a message of the scene.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Participant {
    Known(NodeId),
    /// The client of a write made by hand. Such operations are named after the node that was asked.
    Writer,
    /// The client of a read made by hand.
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

fn writer(scene: &StaleReadTrace) -> Participant {
    client(&scene.write).unwrap_or(Participant::Writer)
}

fn reader(scene: &StaleReadTrace) -> Participant {
    client(&scene.read).unwrap_or(Participant::Reader)
}

/// `None` if the request was made by hand.
fn client(operation: &Operation) -> Option<Participant> {
    let issuer = operation.id.issuer();
    (issuer != operation.asked).then_some(Participant::Known(issuer))
}

/// The participants from left to right: the writer and its coordinator first, those of the read last.
struct Lanes(Vec<Participant>);

impl Lanes {
    fn of(scene: &StaleReadTrace) -> Self {
        let known = Participant::Known;
        let mut lanes = vec![writer(scene), known(scene.write.asked)];
        let last = scene.read.answered.iter().copied().map(known);
        let last: Vec<_> = last
            .chain([known(scene.read.asked), reader(scene)])
            .collect();
        let ends = scene.messages.iter();
        let ends: BTreeSet<_> = ends.flat_map(|letter| [letter.from, letter.to]).collect();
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

    fn of_participant(&self, participant: Participant) -> Option<usize> {
        self.0.iter().position(|other| *other == participant)
    }
}

/// What a participant does, in up to two lines.
fn role(scene: &StaleReadTrace, participant: Participant) -> &'static [&'static str] {
    let coordinates = |operation: &Operation| {
        let coordinator = operation.coordinator.unwrap_or(operation.asked);
        participant == Participant::Known(coordinator)
    };
    match (participant == writer(scene), participant == reader(scene)) {
        (true, true) => return &["writes, reads"],
        (true, false) => return &["writes"],
        (false, true) => return &["reads"],
        (false, false) => {}
    }
    match (coordinates(&scene.write), coordinates(&scene.read)) {
        (true, true) => &["coordinates", "both"],
        (true, false) => &["coordinates", "the write"],
        (false, true) => &["coordinates", "the read"],
        (false, false) => &["replica"],
    }
}

/// Changes of the participants' machines during the scene, and what was wrong with them when it began.
fn changes(scene: &StaleReadTrace, lanes: &Lanes) -> Vec<(Duration, NodeId, &'static str)> {
    let begin = scene.write.invoked;
    let mut before = BTreeMap::new();
    let mut shown = Vec::new();
    let changes = scene.changes.iter();
    for (at, node, change) in changes.filter(|(_, node, _)| lanes.of_node(*node).is_some()) {
        let words = match change {
            change if change.is_death() => "down",
            MachineChange::Restarted | MachineChange::RestartedEmpty => "restarted",
            MachineChange::Paused => "paused",
            MachineChange::Resumed => "resumed",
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

/// The words beside the begin and end of both operations. Operations can begin and end at the same time.
fn times(scene: &StaleReadTrace) -> BTreeMap<Duration, Vec<String>> {
    let StaleReadTrace { write, read, .. } = scene;
    let moments = [
        (write.invoked, "write begins"),
        (write.returned, "write done"),
        (read.invoked, "read begins"),
        (read.returned, "read done"),
    ];
    let ms = |time: Duration| milliseconds(time.as_secs_f64() * 1e3);
    let mut times = BTreeMap::<_, Vec<String>>::new();
    let mut last = (Duration::ZERO, String::new());
    for (at, words) in moments {
        let lines = times.entry(at).or_default();
        if lines.is_empty() {
            let time = ms(at.saturating_sub(write.invoked));
            // Rounded, two times can look equal.
            lines.push(match time == last.1 {
                true => format!("+{}", ms(at.saturating_sub(last.0))),
                false => time.clone(),
            });
            last = (at, time);
        }
        lines.push(words.to_owned());
    }
    times
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::made::scene;
    use tidemark_core::id::OperationId;
    use tidemark_core::message::Method;

    #[test]
    fn it_has_a_lane_for_each_participant_and_an_arrow_for_each_message() {
        let scene = scene();
        let texts = |class| all(&scene, class, |node| node.text());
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
        let mut scene = scene();
        let mut repair = scene.messages[0].clone();
        (repair.from, repair.to) = (NodeId::node(3), NodeId::node(2));
        (repair.operation, repair.method) = (OperationId::NONE, Method::Repair);
        scene.messages.push(repair);
        let texts = all(&scene, "stale", |node| node.text());
        assert_eq!(texts, ["repair", "nothing"]);
    }

    /// If this fails, a reader cannot see that a node did not answer because it was down.
    #[test]
    fn machines_that_were_down_are_marked() {
        let mut scene = scene();
        let at = Duration::ZERO;
        let n3 = NodeId::node(3);
        scene.changes = vec![
            (at, n3, MachineChange::Started),
            (at, n3, MachineChange::Crashed),
        ];
        assert!(diagram(&scene).into_string().contains(">down<"));
        scene.changes.push((at, n3, MachineChange::Restarted));
        assert!(!diagram(&scene).into_string().contains(">down<"));
    }

    /// If this fails, a reader cannot see which node was asked by hand, or when.
    #[test]
    fn a_read_made_by_hand_has_a_client_and_times_that_differ() {
        let mut scene = scene();
        let begin = scene.write.invoked;
        let id = OperationId::new(scene.read.asked, 7);
        let own = scene.messages.iter_mut();
        let own = own.filter(|letter| letter.operation == scene.read.id);
        own.for_each(|letter| letter.operation = id);
        scene.read.id = id;
        scene.read.invoked = begin + Duration::from_micros(1_058_100);
        scene.read.returned = begin + Duration::from_micros(1_058_400);
        let texts = |class| all(&scene, class, |node| node.text());
        assert_eq!(texts("name").last().map(String::as_str), Some("client"));
        assert_eq!(texts("stale"), ["nothing"]);
        let times = times(&scene).into_values().flatten().collect::<Vec<_>>();
        let times = times.join(" ").replace(['\u{202f}', '\u{a0}'], " ");
        let expected = "0 ms write begins 5 ms write done 1,058 ms read begins +0.3 ms read done";
        assert_eq!(times, expected);
    }

    /// If this fails, a replica seems to hold a write that it lost in a crash.
    #[test]
    fn a_thick_lane_ends_when_its_replica_loses_the_write() {
        let mut scene = scene();
        let end = |scene: &StaleReadTrace, class| all(scene, class, |node| node.attribute("y2"));
        assert_eq!(end(&scene, "held")[0], end(&scene, "lane")[0]);
        scene.held[0].until = Some(scene.write.returned);
        assert_ne!(end(&scene, "held")[0], end(&scene, "lane")[0]);
    }

    /// If this fails, a message without latency is drawn in the same row as its effects.
    #[test]
    fn within_one_instant_a_cause_is_drawn_above_its_effect() {
        let mut scene = scene();
        let now = scene.write.invoked;
        for operation in [&mut scene.write, &mut scene.read] {
            (operation.invoked, operation.returned) = (now, now);
        }
        for message in &mut scene.messages {
            message.sent = now;
            message.arrived = message.arrived.map(|_| now);
        }
        let heights =
            ["write", "read", "stale"].map(|class| all(&scene, class, |node| node.attribute("y")));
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

    /// What `get` finds in the elements of a class.
    fn all(
        scene: &StaleReadTrace,
        class: &str,
        get: impl for<'a> Fn(&'a roxmltree::Node<'a, 'a>) -> Option<&'a str>,
    ) -> Vec<String> {
        let svg = diagram(scene).into_string();
        let document = roxmltree::Document::parse(&svg).expect("it is well-formed");
        let nodes = document.descendants();
        let nodes = nodes.filter(|node| node.attribute("class") == Some(class));
        nodes
            .filter_map(|node| get(&node).map(str::to_owned))
            .collect()
    }
}
