//! The first of two passes that explain an operation of a finished run. It finds the operation among the events, and judges it.

use super::multi_key::WholeStory;
use super::{ExplainedOperation, OperationFinder, staleness};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, MultiKeyId, Operation};
use tidemark_core::id::OperationId;
use tidemark_metrics::cause::{ClusterLayout, FailureEvidence, FailureReason};
use tidemark_metrics::judge::{ConflictModel, Lookahead, StalenessJudge};
use tidemark_metrics::multi_key::{PartCollector, WholeOperation};

/// The operation that the user has asked to have explained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorySubject {
    /// An operation on one key, or one part of a multi-key operation.
    Operation(OperationId),
    /// A multi-key operation. The explanation follows the messages of the key that has the most to explain.
    MultiKey(MultiKeyId),
}

impl StorySubject {
    /// True if `operation` is the one that the user wants explained, or belongs to the same multi-key operation.
    #[must_use]
    pub fn includes(self, operation: &Operation) -> bool {
        match self {
            Self::Operation(id) => {
                operation.id == id || operation.part_of.is_some_and(|whole| whole.contains(id))
            }
            Self::MultiKey(whole) => operation.part_of == Some(whole),
        }
    }
}

pub(super) struct FirstPass {
    subject: StorySubject,
    pub(super) finder: OperationFinder,
    failures: FailureEvidence,
    /// The operation that the user wants explained, or its parts if it is a multi-key operation.
    found: BTreeMap<OperationId, ExplainedOperation>,
    parts: PartCollector,
    whole: Option<WholeStory>,
}

impl FirstPass {
    pub(super) fn new(
        subject: StorySubject,
        view: ConflictModel,
        time_scale: f64,
        layout: &ClusterLayout,
    ) -> Self {
        Self {
            subject,
            finder: OperationFinder::new(StalenessJudge::new(view), time_scale, layout.clone()),
            failures: FailureEvidence::new(time_scale, layout.clone()),
            found: BTreeMap::new(),
            parts: PartCollector::default(),
            whole: None,
        }
    }

    /// Reads the run's events until it has judged the operation that the user wants explained. Returns the time up to which it has read.
    pub(super) fn read<E>(
        &mut self,
        mut events: impl Iterator<Item = Result<Event, E>>,
    ) -> Result<Duration, E> {
        let mut lookahead = Lookahead::default();
        let mut read_until = Duration::ZERO;
        let mut is_judged = false;
        while let Some(event) = lookahead.try_next(&mut self.finder.judge, &mut events)? {
            if event.at() > read_until {
                // The instant is read to its end, because what made an operation fail may come after it. That a store reports nothing
                // itself is certain only at the end of the run.
                if is_judged && !self.finder.is_black_box() {
                    break;
                }
                read_until = event.at();
            }
            let verdict = self.finder.observe(&event, self.found.values_mut());
            let failures = self.failures.observe(&event, self.finder.messages.latest());
            self.note_failures(failures);
            if let Event::Returned(operation) = &event
                && self.subject.includes(operation)
            {
                self.found
                    .insert(operation.id, self.finder.open(operation, verdict));
                if let Some(whole) = self.parts.add(operation) {
                    self.judge_whole(&whole);
                }
                is_judged = operation.part_of.is_none() || self.whole.is_some();
            }
        }
        self.note_failures(self.failures.pending());
        Ok(read_until)
    }

    /// Takes out the operation whose messages the explanation follows. `None` if the run does not contain it.
    pub(super) fn take_subject(&mut self) -> Option<ExplainedOperation> {
        let id = match (self.subject, &self.whole) {
            (StorySubject::Operation(id), _) => id,
            (StorySubject::MultiKey(_), Some(whole)) => whole.main_part,
            (StorySubject::MultiKey(_), None) => *self.found.keys().next()?,
        };
        self.found.remove(&id)
    }

    /// If `operation` is part of a multi-key operation, returns an overview of all its keys, to print before the explanation of this part.
    /// Otherwise returns an empty text.
    pub(super) fn opening(&self, operation: &Operation) -> String {
        let Some(id) = operation.part_of else {
            return String::new();
        };
        let Some(whole) = &self.whole else {
            return format!(
                "The history lacks some parts of the multi-key operation {id}, so it is not judged as a whole.\n\n"
            );
        };
        let mut text = format!("{}\nThe rest is about one key.", whole.text);
        if operation.id != id.first {
            text += &format!(
                " If nodes send a message for all keys, it is listed under {}.",
                id.first
            );
        }
        text + "\n\n"
    }

    fn judge_whole(&mut self, whole: &WholeOperation) {
        let stale = self
            .found
            .iter()
            .filter(|(_, part)| staleness(part.subject.verdict).is_some());
        let stale = stale.map(|(id, _)| *id).collect();
        let story = WholeStory::of(whole, &stale, &self.finder);
        for witness in &story.witnesses {
            // If the read of this key was stale, its explanation already follows a write that it missed.
            if let Some(part) = self.found.get_mut(&witness.missed_by)
                && part.subject.missed.is_none()
            {
                self.finder.follow_required_write(part, witness.write);
            }
        }
        self.whole = Some(story);
    }

    fn note_failures(&mut self, failures: Vec<(OperationId, FailureReason)>) {
        for (id, reason) in failures {
            if let Some(operation) = self.found.get_mut(&id) {
                operation.subject.failure.get_or_insert(reason);
            }
        }
    }
}
