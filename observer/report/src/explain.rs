//! Explains one operation, message by message. This explanation is called its *story*. For a stale read, it includes the write that the
//! read missed, why the replicas did not have it, and how they got it later. For a write, it includes how each replica got it.

mod anomaly;
mod chain;
mod examples;
mod excerpt;
mod first_pass;
mod heading;
mod multi_key;
mod order;
mod reasons;
mod repeats;
mod sampler;
mod spread;
mod timeline;
mod trace;
mod trace_event;
mod wording;

pub(crate) use anomaly::{describe_anomaly, describe_anomaly_cause};
pub use examples::ExampleCollector;
pub use first_pass::StorySubject;
pub(crate) use repeats::EVERY_MESSAGE;
pub use sampler::{StaleRead, StaleReadSampler};
#[cfg(test)]
pub(crate) use trace::made;
pub use trace::{KeptHint, StaleReadTrace, StoredPeriod, TraceMessage, completed_traces};
pub use trace_event::LastReceived;
pub use wording::named;

use excerpt::Excerpt;
use first_pass::FirstPass;
use reasons::{explain_causes, explain_likely_causes, explain_siblings};
use spread::WriteSpread;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind, StoreEvent};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_history::Selection;
use tidemark_metrics::cause::{
    Attribution, Cause, ClusterLayout, Evidence, FailureReason, RepairMechanism,
};
use tidemark_metrics::chains::{CausalityResult, DependencyTracker};
use tidemark_metrics::judge::{
    ConflictModel, EmptyReadExplanation, Lookahead, Staleness, StalenessJudge, UnjudgedReason,
    Verdict,
};
use tidemark_metrics::messages::MessageTracker;
use tidemark_stats::lookup::memory;
use timeline::TimelineBuilder;

/// Tells the story of an operation, or returns `None` if the run does not contain it.
///
/// `events` is called up to twice and must return all events of the run in the order of their times. `time_scale` is the
/// factor by which the run stretched the plan's times.
///
/// # Errors
/// Any error of `events`.
pub fn story<I, E>(
    operation: OperationId,
    view: ConflictModel,
    time_scale: f64,
    mut events: impl FnMut() -> Result<I, E>,
) -> Result<Option<String>, E>
where
    I: Iterator<Item = Result<Event, E>>,
{
    Ok(story_with_causes(
        StorySubject::Operation(operation),
        view,
        time_scale,
        &ClusterLayout::default(),
        |_| events(),
    )?
    .map(|(story, _)| story))
}

/// Like [`story`], but also returns the cause for each replica that answered without the missed write. `events` need only return
/// the events that it is asked for.
///
/// # Errors
/// Any error of `events`.
pub fn story_with_causes<I, E>(
    subject: StorySubject,
    view: ConflictModel,
    time_scale: f64,
    layout: &ClusterLayout,
    mut events: impl FnMut(&Selection) -> Result<I, E>,
) -> Result<Option<(String, Vec<Cause>)>, E>
where
    I: Iterator<Item = Result<Event, E>>,
{
    // The first pass judges the operation. Only then is it known which write it missed, and so which events belong to its story.
    let mut first_pass = FirstPass::new(subject, view, time_scale, layout);
    let read_until = first_pass.read(events(&Selection::All)?)?;
    let Some(mut explained) = first_pass.take_subject() else {
        return Ok(None);
    };

    // The second pass collects those events. They also tell how the key was repaired and overwritten after the first pass had stopped.
    let excerpt = Excerpt::of(&explained.subject, events)?;
    let finder = &mut first_pass.finder;
    let mut later = (excerpt.events.iter()).skip_while(|event| event.at() <= read_until);
    let mut lookahead = Lookahead::default();
    while let Some(event) = lookahead.next(&mut finder.judge, &mut later) {
        finder.observe(event, [&mut explained]);
    }
    let mut explanation = ExplanationBuilder::new(&explained.subject, &first_pass.finder);
    for event in &excerpt.events {
        explanation.observe(event);
    }
    explanation.timeline.advance_to(excerpt.until);
    let causes = explained
        .subject
        .attributions
        .iter()
        .map(|(_, attribution)| attribution.cause)
        .collect();
    Ok(Some((
        first_pass.opening(&explained.subject.operation)
            + &explained.text(&explanation.finish(), &first_pass.finder),
        causes,
    )))
}

/// An operation that is being explained.
struct ExplainedOperation {
    subject: FoundOperation,
    /// For each replica that got the missed write later: when, in which version, and by which repair mechanism.
    repairs: BTreeMap<NodeId, (Duration, OperationId, RepairMechanism)>,
}

/// What the second pass over the events found out about an operation.
struct Explanation {
    /// The timeline of the operation, one step on each line.
    lines: Vec<String>,
    /// Sentences about the messages that the timeline leaves out.
    remarks: Vec<String>,
    /// For each replica that had garbage-collected the missed write: the old version that came back, and the node that sent it.
    revived: BTreeMap<NodeId, (OperationId, NodeId)>,
    /// For each write that the operation returned: the operation from which that write got its causal context, or `None` for a blind write.
    siblings: BTreeMap<OperationId, Option<OperationId>>,
    /// For a write: when and how each node got it, in words. Otherwise empty.
    spread: String,
}

/// Builds the `Explanation` of one operation during the second pass over the run's events.
struct ExplanationBuilder<'a> {
    subject: &'a FoundOperation,
    timeline: TimelineBuilder<'a>,
    siblings: BTreeMap<OperationId, Option<OperationId>>,
}

impl<'a> ExplanationBuilder<'a> {
    fn new(subject: &'a FoundOperation, finder: &'a OperationFinder) -> Self {
        // Other stores do not report every way in which a replica gets a write, so a list of arrivals would mislead.
        let is_followed = subject.operation.kind != OperationKind::Get && !finder.is_black_box();
        let spread = is_followed.then(|| WriteSpread::new(&subject.operation, &finder.judge));
        Self {
            subject,
            timeline: TimelineBuilder::new(subject, spread),
            siblings: BTreeMap::new(),
        }
    }

    /// Processes the next event of the run.
    fn observe(&mut self, event: &Event) {
        if let Event::Returned(write) = event
            && self.subject.operation.versions.contains(&write.id)
        {
            self.siblings.insert(write.id, write.context_from);
        }
        self.timeline.observe(event);
    }

    /// Builds the explanation once all events have been observed.
    fn finish(self) -> Explanation {
        let attributions = self.subject.attributions.iter();
        let collected = attributions.filter(|(_, blame)| blame.cause == Cause::Collected);
        let revived =
            collected.filter_map(|(node, _)| Some((*node, self.timeline.revived(*node)?)));
        let revived = revived.collect();
        let repeats = self.timeline.repeats();
        Explanation {
            revived,
            spread: self.timeline.spread(),
            lines: self.timeline.in_order(&repeats.lines).collect(),
            remarks: repeats.remarks,
            siblings: self.siblings,
        }
    }
}

/// An operation, with all that the first pass over the events found out about it.
struct FoundOperation {
    operation: Operation,
    verdict: Option<Verdict>,
    /// Why the read could not be judged, if it could not.
    unjudged: Option<UnjudgedReason>,
    /// Why the operation did not succeed, if it did not.
    failure: Option<FailureReason>,
    /// The newest write that the read missed.
    missed: Option<OperationId>,
    /// A write that this stale read returned although the write was never acknowledged, and the first read that returned that write. That
    /// first read shows that the write had taken effect. Set only if the store keeps one value per key.
    witnessed: Option<(OperationId, OperationId)>,
    /// Whether a delete that timed out can explain why this read found nothing.
    excuse: EmptyReadExplanation,
    /// For each replica that answered the read: why it lacked the missed write.
    attributions: Vec<(NodeId, Attribution)>,
    /// The replicas whose cause lies at the node that was to relay the write to them, each with that relay.
    relays: BTreeMap<NodeId, NodeId>,
    /// The one cause under which the report counts this stale read, chosen among those of the replicas that answered.
    label: Attribution,
    /// If the read shows an effect before its cause: the chain between them, in words.
    chain: Option<String>,
}

impl FoundOperation {
    /// True if `operation` is this one, or the write that it missed.
    fn is_about(&self, operation: OperationId) -> bool {
        operation == self.operation.id || Some(operation) == self.missed
    }
}

/// First pass over the events: judges reads, and keeps the evidence for their causes.
struct OperationFinder {
    judge: StalenessJudge,
    messages: MessageTracker,
    evidence: Evidence,
    chains: DependencyTracker,
    /// Set if the last event was a read that saw an effect before its cause: the write that is the cause.
    cause: Option<OperationId>,
    /// What nodes stored recently. Some of it may have arrived while a read was under way.
    recent: VecDeque<StoreEvent>,
    /// The types of all messages that have made a node store something, such as writes and repairs.
    brought_by: BTreeSet<Method>,
}

impl OperationFinder {
    fn new(judge: StalenessJudge, time_scale: f64, layout: ClusterLayout) -> Self {
        Self {
            judge,
            messages: MessageTracker::new(memory(time_scale)),
            evidence: Evidence::with_layout(time_scale, layout),
            chains: DependencyTracker::default(),
            cause: None,
            recent: VecDeque::new(),
            brought_by: BTreeSet::new(),
        }
    }

    /// True if the store under test reports no messages of its own, so that causes can only be inferred.
    fn is_black_box(&self) -> bool {
        // The contents of such a store are known only from the reads of its clients.
        self.evidence.is_outside() || self.brought_by.iter().all(|by| *by == Method::Get)
    }

    /// Processes an event. If the event repairs a replica, records that in `cases`, the operations that are being explained. If the event
    /// is an answered read, returns whether the read was stale.
    fn observe<'a>(
        &mut self,
        event: &Event,
        cases: impl IntoIterator<Item = &'a mut ExplainedOperation>,
    ) -> Option<Verdict> {
        self.evidence.observe(event, self.messages.observe(event));
        let verdict = self.judge.observe(event);
        let key = match event {
            Event::Invoked(write) => self.judge.number(&write.key),
            Event::Returned(operation) => self.judge.number(&operation.key),
            _ => None,
        };
        self.cause = match self.chains.observe(event, key, &self.judge) {
            Some(CausalityResult::Misses(cause)) => Some(cause),
            Some(CausalityResult::Kept | CausalityResult::Unknown) | None => None,
        };
        if let Event::Stored(stored) = event {
            self.brought_by.insert(stored.method);
            for case in cases {
                case.record_repair(stored, &self.judge);
            }

            // Forget what is too old to have been stored during a read that is still running.
            while self
                .recent
                .pop_front_if(|old| old.at + LONGEST_READ < stored.at)
                .is_some()
            {}
            self.recent.push_back((**stored).clone());
        }
        verdict
    }

    /// If `read` has just seen an effect before its cause, describes the chain of operations between the two.
    ///
    /// The text also says why each replica lacked the cause. That part is left out if the cause is `explained`, the missed write that the
    /// rest of the explanation already covers.
    fn chain(&self, read: &Operation, explained: Option<OperationId>) -> Option<String> {
        let cause = self.cause?;
        let Some(chain) = self.chains.chain(read, cause) else {
            return Some(format!(
                "\nIt shows an effect before its cause, {cause}. The chain between them is no longer in memory.\n"
            ));
        };
        let mut text = "\nIt shows an effect before its cause:\n".to_owned();
        text += &chain::numbered_steps(&chain, read.id, "then", &self.judge);
        if explained != Some(cause) {
            for node in &read.answered {
                let blame = self.evidence.blame(read, (cause, chain.known_at), *node);
                let why = wording::describe_blame(&blame);
                text += &format!("{node} answered without the cause, {cause}: {why}\n");
            }
        }
        Some(text)
    }

    /// Collects the findings about the operation that has just returned. Must be called before the next event is observed.
    fn open(&mut self, operation: &Operation, verdict: Option<Verdict>) -> ExplainedOperation {
        let missed = self.judge.newest_missed();
        let nodes = operation.answered.iter();
        let attributions =
            nodes.filter_map(|node| Some((*node, self.evidence.blame(operation, missed?, *node))));
        let attributions = Vec::from_iter(attributions);
        let relays = attributions.iter().filter_map(|(node, cause)| {
            let (write, _) = missed?;
            Some((
                *node,
                self.evidence
                    .relay_at_fault(operation, write, *node, cause)?,
            ))
        });
        let mut returned = operation.versions.iter();
        let witnessed = returned.find_map(|write| Some((*write, self.judge.witness(*write)?)));
        let witness_matters = missed.is_some() && self.judge.view() == ConflictModel::OneValue;
        let subject = FoundOperation {
            witnessed: if witness_matters { witnessed } else { None },
            excuse: self.judge.last_excuse(),
            unjudged: self.judge.unjudged_reason(),
            relays: relays.collect(),
            attributions,
            chain: self.chain(operation, missed.map(|(write, _)| write)),
            label: self.evidence.label(operation, self.judge.missed()).0,
            operation: operation.clone(),
            failure: None,
            verdict,
            missed: missed.map(|(write, _)| write),
        };
        let repairs = BTreeMap::new();
        let mut case = ExplainedOperation { subject, repairs };
        self.record_early_repairs(&mut case);
        case
    }

    /// Makes the explanation of a read trace why the read lacked `write`, although the read was not stale. The read is one key of a
    /// multi-key read. It should have returned `write` because of what the multi-key read returned for another key.
    fn follow_required_write(&self, case: &mut ExplainedOperation, write: OperationId) {
        let read = &case.subject.operation;
        let blame = |node: &NodeId| {
            (
                *node,
                self.evidence.blame(read, (write, read.returned), *node),
            )
        };
        // Leave out replicas for which the write's messages show no cause. The overview of the multi-key read has already given a better
        // one.
        let known = read
            .answered
            .iter()
            .map(blame)
            .filter(|(_, blame)| blame.cause != Cause::Unmatched);
        case.subject.attributions = known.collect();
        case.subject.missed = Some(write);
        self.record_early_repairs(case);
    }

    /// Records the repairs that happened while the read that is being explained (`case`) was in progress. A replica may have got the missed
    /// write after it answered, but before the read returned.
    fn record_early_repairs(&self, case: &mut ExplainedOperation) {
        let invoked = case.subject.operation.invoked;
        for stored in self.recent.iter().filter(|stored| stored.at >= invoked) {
            case.record_repair(stored, &self.judge);
        }
    }
}

impl ExplainedOperation {
    /// Records the repair if `stored` is the first event that gives the missed write to a replica that answered without it.
    fn record_repair(&mut self, stored: &StoreEvent, judge: &StalenessJudge) {
        let Some(missed) = self.subject.missed else {
            return;
        };
        let lacked_write = (self.subject.attributions.iter()).any(|(node, _)| *node == stored.node);
        if !lacked_write || self.repairs.contains_key(&stored.node) {
            return;
        }
        let mut versions = stored.versions.iter();
        let brought = versions.find(|version| judge.brings(**version, missed));
        if let Some(version) = brought
            && let Some(mechanism) = RepairMechanism::of_arrival(stored, *version == missed)
        {
            self.repairs
                .insert(stored.node, (stored.at, *version, mechanism));
        }
    }

    /// Formats the whole story: the heading, the timeline, and the reasons.
    fn text(&self, explanation: &Explanation, finder: &OperationFinder) -> String {
        let heading = heading::heading(&self.subject);
        let reasons = self.reasons(explanation, finder);
        let mut timeline = "\n".to_owned();
        timeline.extend(explanation.lines.iter().map(|line| format!("  {line}\n")));
        if !explanation.remarks.is_empty() {
            timeline += &format!("\n{}\n", explanation.remarks.join("\n"));
        }
        // A timeline that fills the screen, or repeats itself, would bury the reasons.
        if explanation.lines.len() > SCREEN_LINES || !explanation.remarks.is_empty() {
            format!("{heading}{reasons}{timeline}")
        } else {
            format!("{heading}{timeline}{reasons}")
        }
    }

    /// Explains the operation's result: why replicas lacked a write, and why a read returned siblings.
    fn reasons(&self, explanation: &Explanation, finder: &OperationFinder) -> String {
        let mut text = if finder.is_black_box() {
            explain_likely_causes(&self.subject)
        } else {
            explain_causes(&self.subject, &self.repairs, &explanation.revived)
        };
        text.push_str(&explanation.spread);
        if let Some(chain) = &self.subject.chain {
            text.push_str(chain);
        }
        // Only for a read are several versions siblings. For a write, they are the versions that it replaced or was told of.
        if explanation.siblings.len() > 1 && self.subject.operation.kind == OperationKind::Get {
            text.push_str(&explain_siblings(&explanation.siblings));
        }
        text
    }
}

/// How stale a read was. `None` if it was fresh or could not be judged.
fn staleness(verdict: Option<Verdict>) -> Option<Staleness> {
    match verdict {
        Some(Verdict::Judged(judgement)) => judgement.staleness,
        Some(Verdict::NothingWritten | Verdict::Unmatched) | None => None,
    }
}

/// About how many lines a terminal shows at once.
const SCREEN_LINES: usize = 40;
/// How long store events are remembered, so that repairs during a read of up to this length are noticed.
const LONGEST_READ: Duration = Duration::from_secs(10);
