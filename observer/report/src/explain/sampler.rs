//! Tells the stories of the latest stale reads while a run goes on, in bounded memory.

use super::{ExplainedOperation, Explanation, ExplanationBuilder, OperationFinder, staleness};
use std::collections::VecDeque;
use std::time::Duration;
use tidemark_core::event::{Event, FaultSpan};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_history::Key;
use tidemark_metrics::cause::{Attribution, Evidence};
use tidemark_metrics::chains::DependencyTracker;
use tidemark_metrics::judge::{ConflictModel, Lookahead, StalenessJudge, Verdict};

/// Judges every read, and follows a sample of the stale ones.
pub struct StaleReadSampler {
    inquiry: OperationFinder,
    /// The latest events. A story lacks the messages of a write that is older.
    recent: VecDeque<Event>,
    faults: VecDeque<FaultSpan>,
    /// Oldest first. A case gets its account once its messages have arrived, and before they are forgotten.
    cases: VecDeque<(ExplainedOperation, Option<Explanation>)>,
}

/// A stale read that has a story.
#[derive(Clone, Debug, PartialEq)]
pub struct StaleRead {
    /// The read.
    pub operation: OperationId,
    /// When it began.
    pub at: Duration,
    /// Its key, in readable form.
    pub key: String,
    /// The node that the client asked.
    pub asked: NodeId,
    /// How long the first write that it missed had been complete.
    pub behind: Duration,
    /// Why it was stale.
    pub blame: Attribution,
}

impl StaleReadSampler {
    /// Creates an empty narrator. The run stretches its times by `time_scale`.
    #[must_use]
    pub fn new(view: ConflictModel, time_scale: f64) -> Self {
        let mut inquiry = OperationFinder::new(
            StalenessJudge::with_horizon(view, HORIZON),
            Evidence::new(time_scale),
        );
        inquiry.evidence.most_writes = HORIZON;
        inquiry.chains = DependencyTracker::new(HORIZON);
        Self {
            inquiry,
            recent: VecDeque::new(),
            faults: VecDeque::new(),
            cases: VecDeque::new(),
        }
    }

    /// The next event of `ahead` that can be judged.
    pub fn ready(&mut self, ahead: &mut Lookahead) -> Option<Event> {
        ahead.pop(&mut self.inquiry.judge)
    }

    /// Takes in the next event. Returns a verdict if it is an answered read.
    pub fn observe(&mut self, event: &Event) -> Option<Verdict> {
        let cases = self.cases.iter_mut().map(|(case, _)| case);
        let verdict = self.inquiry.observe(event, cases);
        match event {
            Event::Fault(span) => {
                self.faults.retain(|other| !other.is_same(span));
                push(&mut self.faults, (**span).clone(), MOST_FAULTS);
            }
            _ => push(&mut self.recent, event.clone(), MOST_EVENTS),
        }
        let Event::Returned(operation) = event else {
            return verdict;
        };
        let is_after = |case: &ExplainedOperation, time| {
            operation.returned >= case.subject.operation.returned + time
        };
        for index in 0..self.cases.len() {
            if let (case, None) = &self.cases[index]
                && is_after(case, SETTLED_AFTER)
            {
                self.cases[index].1 = Some(self.account(case));
            }
        }
        if staleness(verdict).is_some()
            && self
                .cases
                .back()
                .is_none_or(|(last, _)| is_after(last, LEAST_APART))
        {
            let case = self.inquiry.open(operation, verdict);
            push(&mut self.cases, (case, None), MOST_CASES);
        }
        verdict
    }

    /// The latest faults, with their ends as far as they are known.
    pub fn faults(&self) -> impl Iterator<Item = &FaultSpan> {
        self.faults.iter()
    }

    /// The stale reads that have a story, newest first.
    pub fn stale_reads(&self) -> impl Iterator<Item = StaleRead> {
        self.cases
            .iter()
            .rev()
            .map(|(ExplainedOperation { subject, .. }, _)| StaleRead {
                operation: subject.operation.id,
                at: subject.operation.invoked,
                key: Key(&subject.operation.key).to_string(),
                asked: subject.operation.asked,
                behind: staleness(subject.verdict).map_or(Duration::ZERO, |it| it.t),
                blame: subject.label.clone(),
            })
    }

    /// The story of one of these reads, as far as it is known.
    #[must_use]
    pub fn story(&self, read: OperationId) -> Option<String> {
        let mut cases = self.cases.iter();
        let (case, account) = cases.find(|(case, _)| case.subject.operation.id == read)?;
        Some(match account {
            Some(account) => case.text(account, &self.inquiry),
            None => case.text(&self.account(case), &self.inquiry),
        })
    }

    fn account(&self, case: &ExplainedOperation) -> Explanation {
        let mut account = ExplanationBuilder::new(&case.subject);
        for span in &self.faults {
            account.observe(&Event::Fault(Box::new(span.clone())));
        }
        self.recent.iter().for_each(|event| account.observe(event));
        account.end()
    }
}

fn push<T>(latest: &mut VecDeque<T>, item: T, most: usize) {
    if latest.len() == most {
        latest.pop_front();
    }
    latest.push_back(item);
}

/// How many operations are remembered for judging reads.
const HORIZON: usize = 20_000;
const MOST_EVENTS: usize = 1 << 17;
const MOST_FAULTS: usize = 256;
const MOST_CASES: usize = 120;
const LEAST_APART: Duration = Duration::from_secs(1);
const SETTLED_AFTER: Duration = Duration::from_secs(3);
