//! The diagram of the messages of node programs.

use super::diagram::{DiagramEntry, SequenceDiagram};
use maud::Markup;
use std::time::Duration;

/// A message between two participants, drawn as an arrow.
pub struct MessageArrow {
    pub from: String,
    pub to: String,
    pub at: Duration,
    /// When the message arrived. `None` if it was lost.
    pub arrives: Option<Duration>,
    /// The label of the arrow.
    pub words: String,
    /// True if the message is a client's request or the answer to one.
    pub is_of_client: bool,
}

/// Something that happened to a participant, as (time, participant, description).
pub type EventMarker = (Duration, String, String);

/// Draws a message diagram with a lane for each name in `lanes`. Messages and marks of other participants are left out.
#[must_use]
pub fn diagram(lanes: &[&str], messages: &[MessageArrow], marks: &[EventMarker]) -> Markup {
    let lane = |name: &str| lanes.iter().position(|lane| *lane == name);
    let arrows = messages.iter().zip(1..).filter_map(|(message, order)| {
        Some(DiagramEntry {
            at: (message.at, order),
            lane: lane(&message.from)?,
            receivers: vec![(lane(&message.to)?, message.arrives)],
            class: match message.arrives {
                None => "lost",
                Some(_) if message.is_of_client => "write",
                Some(_) => "read",
            },
            words: message.words.clone(),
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
        lanes: lanes
            .iter()
            .map(|name| ((*name).to_owned(), &[][..]))
            .collect(),
        entries: arrows.chain(notes).collect(),
        ..SequenceDiagram::default()
    };
    diagram.label_times(clock);
    diagram.figure_with_whole_labels()
}

/// Formats a time of a test in seconds, with enough digits to tell the order of messages.
#[must_use]
pub fn clock(at: Duration) -> String {
    format!("{:.4} s", at.as_secs_f64())
}
