//! A run that broke a promise, and the steps in which it is told.

use crate::explain::named;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind, Outcome};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_history::{Key, VariantName};
use tidemark_stats::words::counted;

/// The sender, the receiver, the method and the number.
type MessageName = (NodeId, NodeId, Method, u64);

/// What is known of the run.
#[derive(Default)]
pub struct RunTrace<'a> {
    /// Events of one instant must be in the order in which they happened.
    pub events: &'a [Event],
    /// The operations that show the violation.
    pub witnesses: BTreeSet<OperationId>,
    /// Whether they do so by themselves. Otherwise the end of the run shows it.
    pub is_contradiction: bool,
    /// What the replicas of their key hold at the end.
    pub final_holdings: BTreeMap<NodeId, Vec<OperationId>>,
    /// When which node noted what, and for which operation.
    pub notes: &'a [(Duration, NodeId, OperationId, String)],
    /// For each note, how many of the events happened before it.
    pub note_positions: &'a [usize],
    /// Whether the notes say what nodes store.
    pub has_store_notes: bool,
    /// What messages held.
    pub contents: &'a [(MessageName, String)],
}

/// Something that a participant did, or that happened to it.
#[derive(Serialize, Deserialize)]
pub(super) struct TraceStep {
    pub(super) at: Duration,
    pub(super) node: NodeId,
    pub(super) kind: StepKind,
    pub(super) words: String,
    pub(super) receivers: Vec<Delivery>,
    pub(super) is_witness: bool,
    /// The operations that it serves or carries.
    #[serde(skip)]
    pub(super) operations: Vec<OperationId>,
    /// How many events of the run happened before it.
    #[serde(skip)]
    pub(super) position: usize,
}

/// In the order that steps have at one position among the events.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum StepKind {
    Fault,
    Request,
    Note,
    Message,
    Answer,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Delivery {
    pub(super) node: NodeId,
    /// `None` if it never arrived.
    pub(super) arrival: Option<Duration>,
    /// Whether a fault held it up.
    pub(super) is_late: bool,
}

impl TraceStep {
    pub(super) fn new(
        at: Duration,
        node: NodeId,
        kind: StepKind,
        operation: OperationId,
        words: String,
    ) -> Self {
        let operations = Vec::from_iter((!operation.is_none()).then_some(operation));
        Self {
            at,
            node,
            kind,
            words,
            receivers: Vec::new(),
            is_witness: false,
            operations,
            position: 0,
        }
    }
}

impl RunTrace<'_> {
    pub(super) fn operations(&self) -> impl DoubleEndedIterator<Item = &Operation> {
        self.events.iter().filter_map(|event| match event {
            Event::Returned(it) => Some(&**it),
            _ => None,
        })
    }

    /// All operations of a short run. Of a longer one the witnesses, or else the last few.
    pub(super) fn shown(&self) -> Vec<&Operation> {
        let mut shown = match self.operations().count() <= SHORT || self.witnesses.is_empty() {
            true => Vec::from_iter(self.operations().rev().take(SHORT)),
            false => Vec::from_iter(
                self.operations()
                    .filter(|it| self.witnesses.contains(&it.id)),
            ),
        };
        shown.sort_by_key(|it| (it.invoked, it.id));
        shown
    }

    /// The part of the run that is told.
    pub(super) fn window(&self) -> (Duration, Duration) {
        let shown = self.shown();
        let first = shown.first().filter(|_| self.operations().count() > SHORT);
        let ends = shown
            .iter()
            .filter(|it| self.is_contradiction && self.witnesses.contains(&it.id));
        let end = ends
            .map(|it| {
                if it.outcome == Outcome::Unknown {
                    it.invoked
                } else {
                    it.returned
                }
            })
            .max();
        (
            first.map_or(Duration::ZERO, |it| it.invoked),
            end.unwrap_or(Duration::MAX),
        )
    }

    /// The faults in that part, each with the messages that it hit.
    pub(super) fn fault_lines(&self) -> Vec<String> {
        let ((from, until), mut spans) = (self.window(), BTreeMap::new());
        let mut hits = BTreeMap::<&str, (u64, BTreeSet<&str>)>::new();
        for event in self.events {
            match event {
                Event::Fault(it) if it.from <= until && from <= it.until => {
                    _ = spans.insert((it.from, &it.name), it)
                }
                Event::Fate(it) if it.faulty && (from..=until).contains(&it.at) => {
                    for name in it.rules.split('+') {
                        let (count, methods) = hits.entry(name).or_default();
                        *count += 1;
                        methods.insert(it.method.trim_start_matches("Custom."));
                    }
                }
                _ => {}
            }
        }
        let lines = spans.into_values().map(|it| {
            let hit = hits.get(&*it.name).map(|(count, methods)| {
                format!(
                    "; it hit {}: {}",
                    counted(*count, "messages"),
                    Vec::from_iter(methods.iter().copied()).join(", ")
                )
            });
            format!(
                "{} to {}, {}: {}{}",
                moment(it.from),
                moment(it.until),
                it.kind,
                it.about,
                hit.unwrap_or_default()
            )
        });
        lines.collect()
    }
}

pub(super) fn request(it: &Operation) -> String {
    format!("{} {} {}", it.id, VariantName(&it.kind), Key(&it.key))
}

pub(super) fn result(it: &Operation) -> String {
    match it.outcome {
        Outcome::Ok if it.kind == OperationKind::Get => format!("returns {}", named(&it.versions)),
        Outcome::Ok => "acknowledged".to_owned(),
        Outcome::Failed => "refused".to_owned(),
        Outcome::Unknown => "no answer".to_owned(),
    }
}

pub(super) fn moment(at: Duration) -> String {
    format!("{:.1} ms", at.as_secs_f64() * 1e3)
}

const SHORT: usize = 20;
