//! The story of one operation, message by message. For a stale read, this includes the write that it missed, why the
//! replicas did not have it, and how they got it later.

mod chain;
mod heading;
mod order;
mod sampler;
mod timeline;
mod trace;

pub use sampler::{StaleRead, StaleReadSampler};
#[cfg(test)]
pub(crate) use trace::made;
pub use trace::{StaleReadTrace, StoredPeriod, TraceMessage, scenes};

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind, StoreEvent};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_metrics::cause::{
    Attribution, Cause, ClusterLayout, Evidence, FailureEvidence, FailureReason, RepairMechanism,
};
use tidemark_metrics::chains::{CausalityResult, DependencyTracker};
use tidemark_metrics::judge::{
    ConflictModel, EmptyReadExplanation, Lookahead, Staleness, StalenessJudge, UnjudgedReason,
    Verdict,
};
use tidemark_stats::words::milliseconds;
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
    events: impl FnMut() -> Result<I, E>,
) -> Result<Option<String>, E>
where
    I: Iterator<Item = Result<Event, E>>,
{
    Ok(story_with_causes(
        operation,
        view,
        time_scale,
        &ClusterLayout::default(),
        events,
    )?
    .map(|(story, _)| story))
}

/// Like [`story`], with the reason why each replica lacked a write.
///
/// # Errors
/// Any error of `events`.
pub fn story_with_causes<I, E>(
    operation: OperationId,
    view: ConflictModel,
    time_scale: f64,
    layout: &ClusterLayout,
    mut events: impl FnMut() -> Result<I, E>,
) -> Result<Option<(String, Vec<Cause>)>, E>
where
    I: Iterator<Item = Result<Event, E>>,
{
    let (mut inquiry, mut case) = (
        OperationFinder::new(
            StalenessJudge::new(view),
            Evidence::with_layout(time_scale, layout.clone()),
        ),
        None,
    );
    let (mut first_pass, mut ahead) = (events()?, Lookahead::default());
    let (mut failures, mut failure) = (FailureEvidence::new(time_scale, layout.clone()), None);
    let own = |all: Vec<(OperationId, FailureReason)>| {
        all.into_iter()
            .find_map(|(id, reason)| (id == operation).then_some(reason))
    };
    while let Some(event) = ahead.try_next(&mut inquiry.judge, &mut first_pass)? {
        let verdict = inquiry.observe(&event, case.as_mut_slice());
        failure = failure.or_else(|| own(failures.observe(&event)));
        if let Event::Returned(returned) = &event
            && returned.id == operation
        {
            case = Some(inquiry.open(returned, verdict));
        }
    }
    let Some(mut case) = case else {
        return Ok(None);
    };
    case.subject.failure = failure.or_else(|| own(failures.pending()));
    let mut account = ExplanationBuilder::new(&case.subject);
    for event in events()? {
        account.observe(&event?);
    }
    let causes = case.subject.blames.iter().map(|it| it.1.cause).collect();
    Ok(Some((case.text(&account.end(), &inquiry), causes)))
}

/// An operation that is being explained.
struct ExplainedOperation {
    subject: FoundOperation,
    /// How each replica later got the missed write.
    cures: BTreeMap<NodeId, (Duration, OperationId, RepairMechanism)>,
}

/// What the second pass over the events found out about a case.
struct Explanation {
    lines: Vec<String>,
    revived: BTreeMap<NodeId, (OperationId, NodeId)>,
    /// Each write that the operation returned, and the source of its context.
    siblings: BTreeMap<OperationId, Option<OperationId>>,
}

/// That second pass.
struct ExplanationBuilder<'a> {
    subject: &'a FoundOperation,
    course: TimelineBuilder<'a>,
    siblings: BTreeMap<OperationId, Option<OperationId>>,
}

impl<'a> ExplanationBuilder<'a> {
    fn new(subject: &'a FoundOperation) -> Self {
        Self {
            subject,
            course: TimelineBuilder::new(subject),
            siblings: BTreeMap::new(),
        }
    }

    fn observe(&mut self, event: &Event) {
        if let Event::Returned(write) = event
            && self.subject.operation.versions.contains(&write.id)
        {
            self.siblings.insert(write.id, write.context_from);
        }
        self.course.observe(event);
    }

    fn end(self) -> Explanation {
        let blames = self.subject.blames.iter();
        let collected = blames.filter(|(_, blame)| blame.cause == Cause::Collected);
        let revived = collected.filter_map(|(node, _)| Some((*node, self.course.revived(*node)?)));
        Explanation {
            revived: revived.collect(),
            lines: self.course.in_order().collect(),
            siblings: self.siblings,
        }
    }
}

/// Explains siblings by the context that each write carried.
fn concurrent(siblings: &BTreeMap<OperationId, Option<OperationId>>) -> String {
    let count = siblings.len();
    let mut text = format!("\nIt returned {count} siblings, because no write replaces another:\n");
    for (write, context) in siblings {
        let replaces = match context {
            None => "was written without a context, so it replaces nothing".to_owned(),
            Some(source) if source.is_none() => "had a context of unknown origin".to_owned(),
            Some(source) if source == write => {
                "replaces only what its coordinator had read".to_owned()
            }
            Some(source) => format!("replaces only what {source} had returned"),
        };
        writeln!(text, "  {write} {replaces}").expect("memory takes every write");
    }
    text
}

struct FoundOperation {
    operation: Operation,
    verdict: Option<Verdict>,
    unjudged: Option<UnjudgedReason>,
    failure: Option<FailureReason>,
    /// The newest write that the read missed.
    missed: Option<OperationId>,
    /// A returned write that was not acknowledged, and the first read that returned it. Only where this makes the read stale.
    witnessed: Option<(OperationId, OperationId)>,
    /// What deletes that timed out mean for a read that found nothing.
    excuse: EmptyReadExplanation,
    /// Why each replica that answered did not have that write.
    blames: Vec<(NodeId, Attribution)>,
    /// The cause under which the report counts the read.
    label: Attribution,
    /// If the read shows an effect before its cause: the chain between them, in words.
    chain: Option<String>,
}

/// First pass over the events: judges reads, and keeps the evidence for their causes.
struct OperationFinder {
    judge: StalenessJudge,
    evidence: Evidence,
    chains: DependencyTracker,
    /// The cause that the last event missed.
    cause: Option<OperationId>,
    /// What nodes stored recently. Some of it may have arrived while a read was under way.
    recent: VecDeque<StoreEvent>,
    /// By which messages nodes got what they hold.
    brought_by: BTreeSet<Method>,
}

impl OperationFinder {
    fn new(judge: StalenessJudge, evidence: Evidence) -> Self {
        Self {
            judge,
            evidence,
            chains: DependencyTracker::default(),
            cause: None,
            recent: VecDeque::new(),
            brought_by: BTreeSet::new(),
        }
    }

    /// Whether the store reports no messages, so that causes can only be likely.
    fn is_outside(&self) -> bool {
        // What such a store holds is only known from reads.
        self.evidence.is_outside() || self.brought_by.iter().all(|by| *by == Method::Get)
    }

    /// Takes in an event, and notes what it cures. Returns a verdict if it is an answered read.
    fn observe<'a>(
        &mut self,
        event: &Event,
        cases: impl IntoIterator<Item = &'a mut ExplainedOperation>,
    ) -> Option<Verdict> {
        self.evidence.observe(event);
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
            cases
                .into_iter()
                .for_each(|case| case.cure(stored, &self.judge));
            while self
                .recent
                .pop_front_if(|old| old.at + LONGEST_READ < stored.at)
                .is_some()
            {}
            self.recent.push_back((**stored).clone());
        }
        verdict
    }

    /// Explains the cause that this read has just missed. The rest of the story says why replicas lacked the write `explained`.
    fn chain(&self, read: &Operation, explained: Option<OperationId>) -> Option<String> {
        let cause = self.cause?;
        let Some(chain) = self.chains.chain(read, cause) else {
            return Some(format!(
                "\nIt shows an effect before its cause, {cause}. The chain between them is no longer in memory.\n"
            ));
        };
        let mut text = chain::steps(&chain, read.id, &self.judge);
        for node in read.answered.iter().filter(|_| explained != Some(cause)) {
            let blame = self.evidence.blame(read, (cause, chain.known_at), *node);
            text.push_str(&chain::lacked(*node, cause, &blame));
        }
        Some(text)
    }

    /// Opens the case of the operation that has just returned.
    fn open(&mut self, operation: &Operation, verdict: Option<Verdict>) -> ExplainedOperation {
        let missed = self.judge.missed().iter();
        let missed = missed.max_by_key(|(_, finish)| *finish).copied();
        let nodes = operation.answered.iter();
        let blames =
            nodes.filter_map(|node| Some((*node, self.evidence.blame(operation, missed?, *node))));
        let mut returned = operation.versions.iter();
        let witnessed = returned.find_map(|write| Some((*write, self.judge.witness(*write)?)));
        let subject = FoundOperation {
            witnessed: witnessed
                .filter(|_| missed.is_some() && self.judge.view() == ConflictModel::OneValue),
            excuse: self.judge.last_excuse(),
            unjudged: self.judge.unjudged_reason(),
            blames: blames.collect(),
            chain: self.chain(operation, missed.map(|(write, _)| write)),
            label: self.evidence.label(operation, self.judge.missed()).0,
            operation: operation.clone(),
            failure: None,
            verdict,
            missed: missed.map(|(write, _)| write),
        };
        let cures = BTreeMap::new();
        let mut case = ExplainedOperation { subject, cures };
        for stored in self.recent.iter().filter(|it| it.at >= operation.invoked) {
            case.cure(stored, &self.judge);
        }
        case
    }
}

impl ExplainedOperation {
    fn cure(&mut self, stored: &StoreEvent, judge: &StalenessJudge) {
        let Some(missed) = self.subject.missed else {
            return;
        };
        let is_ill = (self.subject.blames.iter()).any(|(node, _)| *node == stored.node);
        if !is_ill || self.cures.contains_key(&stored.node) {
            return;
        }
        let mut versions = stored.versions.iter();
        let cured = versions.find(|version| judge.brings(**version, missed));
        if let Some(version) = cured
            && let Some(cure) = RepairMechanism::of_arrival(stored, *version == missed)
        {
            self.cures.insert(stored.node, (stored.at, *version, cure));
        }
    }

    fn text(&self, account: &Explanation, inquiry: &OperationFinder) -> String {
        let mut text = heading::heading(&self.subject);
        text.push('\n');
        for line in &account.lines {
            writeln!(text, "  {line}").expect("memory takes every write");
        }
        text.push_str(&match inquiry.is_outside() {
            true => likely(&self.subject),
            false => reasons(&self.subject, &self.cures, &account.revived),
        });
        text.extend(self.subject.chain.as_deref());
        // The versions of a write are those that it replaced or was told of.
        if account.siblings.len() > 1 && self.subject.operation.kind == OperationKind::Get {
            text.push_str(&concurrent(&account.siblings));
        }
        text
    }
}

/// Says why each replica probably did not have the missed write.
fn likely(subject: &FoundOperation) -> String {
    let Some(missed) = subject.missed else {
        return String::new();
    };
    let blames = subject.blames.iter();
    let lines = blames.map(|(node, Attribution { cause, fault })| {
        let fault = fault
            .as_ref()
            .map_or_else(String::new, |fault| format!(" ({fault})"));
        let cause = match cause {
            Cause::Unmatched => "no network fault was delaying that write".to_owned(),
            cause => format!("likely cause: {}{fault}", cause.words()),
        };
        format!("\n{node} answered without {missed}; {cause}\n")
    });
    lines.collect()
}

/// Explains why each replica did not have the missed write, and how it got that later, or how a deleted value came back.
fn reasons(
    subject: &FoundOperation,
    cures: &BTreeMap<NodeId, (Duration, OperationId, RepairMechanism)>,
    revived: &BTreeMap<NodeId, (OperationId, NodeId)>,
) -> String {
    let mut text = String::new();
    let Some(missed) = subject.missed else {
        return text;
    };
    for (node, Attribution { cause, fault }) in &subject.blames {
        let fault = fault
            .as_ref()
            .map_or_else(String::new, |fault| format!(" ({fault})"));
        let cure = match cures.get(node) {
            None if *cause == Cause::Unmatched => "; nor when it got the write".to_owned(),
            None if *cause == Cause::Collected => {
                revived.get(node).map_or_else(String::new, |(old, from)| {
                    format!("; {old} came back from {from}, which had never received {missed}")
                })
            }
            None => "; it has not received the write since".to_owned(),
            Some((at, version, cure)) => format!(
                "; at {:.6} s it got {} ({})",
                at.as_secs_f64(),
                version,
                cure.words()
            ),
        };
        let cause = match cause {
            Cause::Unmatched => "the recorded events do not show why",
            cause => cause.words(),
        };
        write!(
            text,
            "\n{node} answered without {missed}: {cause}{fault}{cure}"
        )
        .expect("memory takes every write");
    }
    text.push('\n');
    if subject.label.cause == Cause::Several {
        text.push_str("This read also missed other writes, with different causes. The report counts it under “several causes”.\n");
    }
    text
}

fn staleness(verdict: Option<Verdict>) -> Option<Staleness> {
    match verdict {
        Some(Verdict::Judged(judgement)) => judgement.staleness,
        Some(Verdict::NothingWritten | Verdict::Unmatched) | None => None,
    }
}

fn found(read: &Operation) -> String {
    let nodes: Vec<String> = read.answered.iter().map(ToString::to_string).collect();
    let versions = named(&read.versions);
    format!("returned {versions}, from {}", nodes.join(" "))
}

/// Names versions after the operations that wrote them.
pub fn named(versions: &[OperationId]) -> String {
    let names: Vec<String> = versions.iter().map(ToString::to_string).collect();
    match &names[..] {
        [] => "nothing".to_owned(),
        names => names.join(" "),
    }
}

fn ms(time: Duration) -> String {
    milliseconds(time.as_secs_f64() * 1e3)
}

const LONGEST_READ: Duration = Duration::from_secs(10);
