//! The diagram of the messages of node programs.

use super::diagram::{DiagramEntry, SequenceDiagram};
use maud::Markup;
use std::time::Duration;

/// A message.
pub struct MessageArrow {
    pub from: String,
    pub to: String,
    pub at: Duration,
    /// `None` if it was lost.
    pub arrives: Option<Duration>,
    pub words: String,
    /// Whether it is a client's request or the answer to one.
    pub is_of_client: bool,
}

/// Something that happened to a participant: when, to which one, and what.
pub type EventMarker = (Duration, String, String);

/// Draws messages between these lanes. Marks on other participants are left out.
#[must_use]
pub fn diagram(lanes: &[&str], messages: &[MessageArrow], marks: &[EventMarker]) -> Markup {
    let lane = |name: &str| lanes.iter().position(|it| *it == name);
    let arrows = messages.iter().zip(1..).filter_map(|(it, order)| {
        Some(DiagramEntry {
            at: (it.at, order),
            lane: lane(&it.from)?,
            receivers: vec![(lane(&it.to)?, it.arrives)],
            class: match it.arrives {
                None => "lost",
                Some(_) if it.is_of_client => "write",
                Some(_) => "read",
            },
            words: it.words.clone(),
        })
    });
    let notes = marks.iter().filter_map(|(at, name, words)| {
        Some(DiagramEntry {
            at: (*at, 0),
            lane: lane(name)?,
            receivers: Vec::new(),
            class: "stale",
            words: words.clone(),
        })
    });
    let mut diagram = SequenceDiagram {
        title: "The messages that show the failure".to_owned(),
        lanes: lanes.iter().map(|it| ((*it).to_owned(), &[][..])).collect(),
        entries: arrows.chain(notes).collect(),
        ..SequenceDiagram::default()
    };
    diagram.label_times(clock);
    diagram.figure()
}

/// A moment of a test, exact enough to tell the order of messages.
#[must_use]
pub fn clock(at: Duration) -> String {
    format!("{:.4} s", at.as_secs_f64())
}
