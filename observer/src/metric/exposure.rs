//! Fault exposure: the messages and operations that a fault actually touched. A fault that touched nothing is vacuous.
//!
//! The network reports which rules touched a message, and the message's number k links it to its sender's operation. Machine
//! faults touch no messages; they are measured by the machine changes they caused.

use super::{Metric, MetricDefinition, ObservedEvent, Recorder, RunContext};
use crate::definition::{
    Direction, Exemption, FigureDefinition as Figure, MESSAGES_OF_REQUESTS, NODE_REPORTS, Quantity,
    Subject, TRAFFIC, TimelineExtent,
};
use crate::messages::Message;
use crate::multi_key::WholeOperation;
use crate::scope::Place;
use crate::scoped::Sum;
use crate::value::MaybeMeasured;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event, FaultSpan, FaultType, MessageRecord};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_stats::by_operation::RecentOperations;

#[rustfmt::skip]
pub(super) const DEFINITION: MetricDefinition = MetricDefinition::typed(&[
    Figure::new("messages", "messages", Subject::Cluster, Quantity::Count, Direction::LowerIsBetter, TRAFFIC)
        .per_phase().over_time(TimelineExtent::Run)
        .exempt(&[Exemption::GROWS]),
    // The metric `over_time` computes these two rates.
    Figure::new("messages_per_second", "messages per second", Subject::Cluster, Quantity::PerSecond, Direction::LowerIsBetter, TRAFFIC)
        .per_phase().over_time(TimelineExtent::Run),
    Figure::new("bytes_per_second", "bytes per second", Subject::Cluster, Quantity::PerSecond, Direction::LowerIsBetter, TRAFFIC)
        .per_phase().over_time(TimelineExtent::Run),
    Figure::new("messages_touched", "messages touched by a fault", Subject::Cluster, Quantity::Count, Direction::Neutral, NODE_REPORTS)
        .per_phase().over_time(TimelineExtent::Run),
    Figure::new("operations_touched", "operations touched by a fault", Subject::Requests, Quantity::Count, Direction::Neutral, MESSAGES_OF_REQUESTS)
        .of_operations(),
]);

/// A fault, and what it touched.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultFigures {
    /// The fault's name in the plan.
    pub name: String,
    /// The kind of network rule, machine fault or membership change, such as `partition`.
    pub kind: String,
    /// The nodes or links that it applies to, in words.
    pub about: String,
    /// When the fault began, in seconds since the run's epoch.
    pub from_s: f64,
    /// When the fault ended, in seconds since the run's epoch.
    pub until_s: f64,
    /// The start and the end of each occurrence, if the fault repeats. `from_s` and `until_s` then span the whole series.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub occurrences_s: Vec<(f64, f64)>,
    /// Messages touched by the fault.
    pub messages: MaybeMeasured<u64>,
    /// Operations of the load that had a message touched by the fault.
    pub operations: MaybeMeasured<u64>,
    /// How often the fault changed the state of a machine, for example by crashing it. For a membership change, this is how often a node
    /// adopted a new member list.
    pub machines: u64,
    /// Whether the fault affected no message and no machine, in which case the run says nothing about it.
    pub vacuous: MaybeMeasured<bool>,
}

impl FaultFigures {
    /// Returns the fault's kind as an enum.
    #[must_use]
    pub fn fault_type(&self) -> FaultType {
        FaultType::from_name(&self.kind)
    }

    /// The start and the end, in seconds, of each period in which the fault was active.
    pub fn periods_s(&self) -> impl Iterator<Item = (f64, f64)> {
        let once = self.occurrences_s.is_empty();
        let whole = once.then_some((self.from_s, self.until_s));
        self.occurrences_s.iter().copied().chain(whole)
    }
}

/// Counts the messages, operations and machines that each fault has affected.
#[derive(Default)]
pub(crate) struct FaultExposure {
    /// The faults that have touched each recent operation.
    operations: RecentOperations<TouchedOperation>,
    /// The number of operations that any fault touched.
    touched: Sum,
    /// For each message, whether a fault touched it.
    messages: Sum,
    /// What each fault has affected.
    faults: BTreeMap<FaultId, AffectedCounts>,
    /// For each kind of machine fault and each machine, the faults that have begun and not changed that machine yet.
    awaited: BTreeMap<(FaultType, NodeId), BTreeSet<Occurrence>>,
}

/// How many messages, operations and machines one fault has affected. `machines` counts each time that a machine changed its state, or
/// adopted a new member list.
#[derive(Default)]
struct AffectedCounts {
    messages: u64,
    operations: u64,
    machines: u64,
}

/// The faults that have touched the messages of one operation.
#[derive(Default)]
struct TouchedOperation {
    /// Where the operation belongs, if it is measured and has returned.
    place: Option<Place>,
    faults: Vec<FaultId>,
    /// A multi-key operation consists of one operation per key, but is counted under only one of them. Once it has returned, this field
    /// names that operation in each of the other parts. Otherwise it is `None`.
    counted_as: Option<OperationId>,
}

/// Identifies a fault. All repetitions in a series have the same ID.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct FaultId {
    from: Duration,
    name: String,
}

impl FaultId {
    fn of(span: &FaultSpan) -> Self {
        let (from, _) = span.extent();
        Self {
            from,
            name: span.name.clone(),
        }
    }
}

/// One time that a fault strikes. They sort by their starts.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Occurrence {
    from: Duration,
    fault: FaultId,
}

impl Metric for FaultExposure {
    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        match seen.event {
            Event::Fate(message_record) => self.on_fate(seen, message_record),
            Event::Returned(_) if !seen.phases.faults().all().is_empty() => {
                if let Some((operation, place)) = seen.request() {
                    if let Some(whole) = seen.whole {
                        self.merge_parts(whole, seen.memory);
                    }
                    let known =
                        self.operations
                            .touch(operation.returned, seen.memory, operation.id);
                    known.place = Some(place);
                    self.touched.add(place, !known.faults.is_empty());
                    for fault in &known.faults {
                        self.faults.entry(fault.clone()).or_default().operations += 1;
                    }
                }
            }
            Event::Fault(span) if span.fault_type().row().is_some() => {
                for node in &span.targets.nodes {
                    let awaited = self.awaited.entry((span.fault_type(), *node)).or_default();
                    awaited.insert(Occurrence {
                        from: span.from,
                        fault: FaultId::of(span),
                    });
                }
            }
            // A real process may change only after a short fault is over, so the end of the fault does not matter.
            Event::Machine { node, change, .. } => {
                if let Some(kind) = change.fault_type()
                    && let Some(awaited) = self.awaited.get_mut(&(kind, *node))
                    && let Some(Occurrence { fault, .. }) = awaited.pop_last()
                {
                    self.faults.entry(fault).or_default().machines += 1;
                }
            }
            Event::Upkeep(upkeep) if upkeep.kind == MaintenanceKind::MembersChanged => {
                let in_force = seen.phases.faults().during(upkeep.at..=upkeep.at);
                for span in in_force.of_kind(FaultType::is_membership_change) {
                    self.fault(span).machines += 1;
                }
            }
            _ => {}
        }
    }

    fn report(&self, recorder: &mut Recorder<'_>) {
        let run = recorder.run;
        let all = self.messages.clone().plus(&self.messages.negated());
        for (name, needed, counts) in [
            ("messages", DetailLevel::All, &all),
            ("messages_touched", DetailLevel::Faults, &self.messages),
            ("operations_touched", DetailLevel::All, &self.touched),
        ] {
            match run.lacks(needed) {
                Some(reason) => {
                    for scope in recorder.scopes_of(name) {
                        recorder.missing(&[&scope.name_of(name)], &reason);
                    }
                }
                None => recorder.sum(name, counts, run.operations),
            }
        }
    }
}

impl FaultExposure {
    pub(crate) fn faults(&self, run: &RunContext<'_>) -> Vec<FaultFigures> {
        // A repeated fault has one span for each repetition, but is reported once.
        let mut reported_series = BTreeSet::new();
        let faults = run.faults.iter();
        let faults = faults.filter(|span| {
            span.series.is_none() || reported_series.insert((span.series, &span.name))
        });
        faults.map(|span| self.fault_figures(span, run)).collect()
    }

    /// Reports what one fault affected, and whether it was vacuous because it affected nothing.
    fn fault_figures(&self, span: &FaultSpan, run: &RunContext<'_>) -> FaultFigures {
        let nothing = AffectedCounts::default();
        let affected = self.faults.get(&FaultId::of(span)).unwrap_or(&nothing);
        let messages = run.if_recorded(DetailLevel::Faults, || affected.messages);
        let vacuous = if span.fault_type() == FaultType::Command {
            // The effect of a command cannot be observed here. The runner says if one has failed.
            MaybeMeasured::Known(false)
        } else if span.fault_type().row().is_some() || span.is_membership_change() {
            MaybeMeasured::Known(affected.machines == 0)
        } else {
            messages.map(|count| *count == 0)
        };

        let log = run.course.faults();
        let namesakes = log.named(&span.name).iter().map(|index| &log.all()[*index]);
        let occurrences =
            namesakes.filter(|other| span.series.is_some() && other.series == span.series);
        let moves = occurrences.clone().any(|other| other.about != span.about);
        let (from, until) = span.extent();
        FaultFigures {
            name: span.name.clone(),
            kind: span.kind.clone(),
            about: span.about.clone() + if moves { ", then others" } else { "" },
            from_s: from.as_secs_f64(),
            until_s: until.as_secs_f64(),
            occurrences_s: occurrences
                .map(|other| (other.from.as_secs_f64(), other.until.as_secs_f64()))
                .collect(),
            messages,
            operations: run.if_recorded(DetailLevel::All, || affected.operations),
            machines: affected.machines,
            vacuous,
        }
    }
    /// Counts a message, and attributes it to every fault that touched it.
    fn on_fate(&mut self, seen: &ObservedEvent<'_>, message_record: &MessageRecord) {
        // A fault after the end of the load has no phase, and must not count against the last one.
        if seen.phases.place(message_record.at).is_some() && !seen.phases.is_idle(message_record.at)
        {
            self.messages.add(
                seen.place_of(None, message_record.at),
                message_record.faulty,
            );
        }
        if !message_record.faulty {
            return;
        }
        let faults = seen.phases.faults();
        // Rules that were added during the run may share a name.
        let mut rules = SmallVec::<[&str; 4]>::from_iter(message_record.rules.split('+'));
        rules.sort_unstable();
        rules.dedup();
        for index in rules
            .iter()
            .filter_map(|rule| faults.occurrence(rule, message_record.at))
        {
            let span = &faults.all()[index];
            self.fault(span).messages += 1;
            if let Some(operation) = seen.message.and_then(Message::operation) {
                self.touch(operation, span, message_record.at, seen.memory);
            }
        }
    }

    /// Records that a fault touched a message of an operation. The operation is counted here if it has returned, and otherwise when it
    /// returns.
    fn touch(&mut self, id: OperationId, span: &FaultSpan, at: Duration, memory: Duration) {
        let known = self.operations.touch(at, memory, id);
        if let Some(whole) = known.counted_as {
            return self.touch(whole, span, at, memory);
        }
        let fault = FaultId::of(span);
        if !known.faults.contains(&fault) {
            if let Some(place) = known.place {
                self.touched.mark(place, known.faults.is_empty().into());
                self.faults.entry(fault.clone()).or_default().operations += 1;
            }
            known.faults.push(fault);
        }
    }

    /// Attributes the faults that touched any key of a multi-key operation to one of its per-key operations, so that each fault counts
    /// once.
    fn merge_parts(&mut self, whole: &WholeOperation, memory: Duration) {
        let summary = &whole.summary;
        let mut faults = BTreeSet::new();
        for part in &whole.parts {
            let known = self.operations.touch(part.returned, memory, part.id);
            faults.extend(known.faults.drain(..));
            known.counted_as = (part.id != summary.id).then_some(summary.id);
        }
        let known = self.operations.touch(summary.returned, memory, summary.id);
        known.faults.extend(faults);
    }

    /// Returns the counts of what a fault has affected. `span` is one period in which the fault was in force.
    fn fault(&mut self, span: &FaultSpan) -> &mut AffectedCounts {
        self.faults.entry(FaultId::of(span)).or_default()
    }
}
