//! Asks for membership changes as an administrator does (Dynamo §4.8.1): one at a time, in order. It does no I/O: the back-ends
//! send its questions and hand it the answers.
//!
//! No network rule affects its messages. It repeats a request, to the same node or another, until the change has begun, so that a
//! change is not lost because a node is down or another change is under way.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use tidemark_core::event::{FaultSpan, FaultTargets};
use tidemark_core::id::NodeId;
use tidemark_core::wire::RollReply;
use tidemark_plan::Plan;
use tidemark_plan::members::{ScheduledChange, steps};
use tidemark_replica::partitioner::MembershipChange;

/// A question to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembershipRequest {
    /// The number that identifies its answer.
    pub number: u64,
    /// The node to ask.
    pub node: NodeId,
    /// The change to begin; `None` to ask which nodes are members.
    pub change: Option<MembershipChange>,
}

/// The membership changes to ask for, and how far they are.
pub struct MembershipAdmin {
    nodes: Vec<NodeId>,
    waiting: VecDeque<ScheduledChange>,
    current: Option<ActiveChange>,
    /// The greatest configuration number seen; answers with a smaller one are ignored.
    members_version: u64,
    /// The greatest number that it had seen when the previous change ended.
    ended_at_version: u64,
    /// The nodes that did not answer when they were last asked for the members.
    silent: BTreeSet<NodeId>,
    /// How many answers in a row had a smaller configuration number.
    behind: usize,
    /// The index in `nodes` of the node to ask next.
    place: usize,
    asked: u64,
    /// How long to wait for an answer.
    retry: Duration,
    /// Changes that have begun or ended and were not reported yet.
    news: Vec<FaultSpan>,
}

struct ActiveChange {
    step: ScheduledChange,
    since: Duration,
    /// How many times the administrator has asked for the members.
    looks: u32,
    /// When to ask again.
    due: Duration,
    /// The question that awaits an answer.
    open: Option<MembershipRequest>,
    /// Why the last question failed.
    refused: String,
}

impl MembershipAdmin {
    /// The administrator for a plan's membership changes.
    #[must_use]
    pub fn of(plan: &Plan) -> Self {
        let nodes = [plan.nodes(), plan.spares()].concat();
        Self::new(nodes, plan.handover.retry.0, steps(plan))
    }

    /// An administrator that asks `nodes` for the changes in `steps`, and waits up to `retry` for each answer.
    #[must_use]
    pub fn new(nodes: Vec<NodeId>, retry: Duration, steps: Vec<ScheduledChange>) -> Self {
        Self {
            nodes,
            waiting: steps.into(),
            current: None,
            members_version: 0,
            ended_at_version: 0,
            silent: BTreeSet::new(),
            behind: 0,
            place: 0,
            asked: 0,
            retry,
            news: Vec::new(),
        }
    }

    /// Adds a change to ask for.
    pub fn want(&mut self, step: ScheduledChange) {
        self.waiting.push_back(step);
    }

    /// When to call [`act`](Self::act) next; `None` if there is nothing left to do.
    #[must_use]
    pub fn next_due(&self) -> Option<Duration> {
        match &self.current {
            Some(current) => Some(current.due),
            None => self.waiting.front().map(|step| step.at),
        }
    }

    /// Does what is due by `now`; returns the question to send, if there is one.
    pub fn act(&mut self, now: Duration) -> Option<MembershipRequest> {
        if self.current.is_none() && self.waiting.front().is_some_and(|step| step.at <= now) {
            self.current = self.waiting.pop_front().map(|step| ActiveChange {
                step,
                since: now,
                looks: 0,
                due: now,
                open: None,
                refused: String::new(),
            });
            let begun = self.current.as_ref();
            let begun = begun.map(|current| span(&current.step, (now, FaultSpan::OPEN), None));
            self.news.extend(begun);
        }
        let current = self.current.as_mut().filter(|current| current.due <= now)?;
        if let Some(unanswered) = current.open {
            // The last question was not answered: try another node.
            self.silent.insert(unanswered.node);
            self.place += 1;
            self.behind = 0;
        }
        current.looks += 1;
        let node = self.nodes[self.place % self.nodes.len()];
        Some(self.ask(now, node, None))
    }

    /// Returns the changes that have begun or ended since the last call.
    pub fn news(&mut self) -> Vec<FaultSpan> {
        std::mem::take(&mut self.news)
    }

    /// Takes the answer to a question; returns the next question, if there is one.
    pub fn answered(
        &mut self,
        now: Duration,
        number: u64,
        answer: Result<RollReply, String>,
    ) -> Option<MembershipRequest> {
        let members_version = self.members_version;
        let open =
            |current: &&mut ActiveChange| current.open.is_some_and(|ask| ask.number == number);
        let current = self.current.as_mut().filter(open)?;
        let change = current.step.change;
        let question = current.open.take()?;
        let asked = question.change;
        if answer.is_ok() {
            self.silent.remove(&question.node);
        } else if asked.is_none() {
            self.silent.insert(question.node);
        }
        current.due = now + self.retry / LOOKS_A_RETRY;
        let reply = match answer {
            Ok(reply) if reply.number >= members_version => {
                self.behind = 0;
                reply
            }
            Ok(_) => {
                self.place += 1;
                self.behind += 1;
                if self.behind >= ROUNDS * self.nodes.len() {
                    // Every node answers, but none knows the configuration any more: their storage is gone.
                    (self.members_version, self.behind) = (0, 0);
                }
                return None;
            }
            Err(reason) => {
                self.behind = 0;
                current.refused = reason;
                self.place += usize::from(asked.is_none());
                self.give_up(now);
                return None;
            }
        };
        self.members_version = reply.number;
        if asked.is_some() {
            current.refused.clear();
        }
        // An earlier attempt at the same change may have been cancelled too.
        if reply.cancelled.contains(&change.to_string()) && reply.number > self.ended_at_version {
            self.end(now, Some("cancelled"));
            return None;
        }
        if !reply.change.is_empty() {
            // This change is under way, or another one that comes first.
            self.give_up(now);
            return None;
        }
        if is_done(change, &reply.members) {
            self.end(now, None);
            return None;
        }
        let mut registrar = reply.registrar.parse().ok();
        // Without a failure detector, a dead registrar stays in office. Any other node can begin its replacement.
        if let MembershipChange::Replace { old, .. } = change
            && registrar == Some(old)
            && self.silent.contains(&old)
            && reply.members.contains(&question.node.to_string())
        {
            registrar = Some(question.node);
        }
        let known = registrar.and_then(|id| self.nodes.iter().position(|node| *node == id));
        let Some(index) = known else {
            self.place += 1;
            return None;
        };
        self.place = index;
        let node = self.nodes[index];
        Some(self.ask(now, node, Some(change)))
    }

    /// Ends the run: reports every change that was due by `now` and is not done.
    pub fn abandon(&mut self, now: Duration) {
        self.end(now, Some("still under way when the run ended"));
        let wanted = std::mem::take(&mut self.waiting).into_iter();
        let wanted = wanted.filter(|step| step.at <= now);
        self.news.extend(wanted.map(|step| {
            let why = Some("not begun when the run ended");
            span(&step, (step.at, now), why)
        }));
    }

    fn ask(
        &mut self,
        now: Duration,
        node: NodeId,
        change: Option<MembershipChange>,
    ) -> MembershipRequest {
        self.asked += 1;
        let ask = MembershipRequest {
            number: self.asked,
            node,
            change,
        };
        if let Some(current) = &mut self.current {
            current.open = Some(ask);
            current.due = now + self.retry;
        }
        ask
    }

    fn give_up(&mut self, now: Duration) {
        let is_hopeless = |current: &ActiveChange| current.looks >= MOST_LOOKS;
        if self.current.as_ref().is_some_and(is_hopeless) {
            self.end(now, Some("given up"));
        }
    }

    /// Ends the current change, if there is one. `failed` says why it did not succeed.
    fn end(&mut self, now: Duration, failed: Option<&str>) {
        let Some(ActiveChange {
            step,
            since,
            refused,
            ..
        }) = self.current.take()
        else {
            return;
        };
        self.ended_at_version = self.members_version;
        let why = failed.map(|what| match &refused[..] {
            "" => what.to_owned(),
            reason => format!("{what}: {reason}"),
        });
        let over = span(&step, (since, now), why.as_deref());
        self.news.push(over);
    }
}

fn span(
    step: &ScheduledChange,
    (from, until): (Duration, Duration),
    failure: Option<&str>,
) -> FaultSpan {
    let (kind, nodes) = match step.change {
        MembershipChange::Join(node) => ("join", vec![node]),
        MembershipChange::Leave(node) => ("leave", vec![node]),
        MembershipChange::Replace { old, new } => ("replace", vec![old, new]),
    };
    let words = nodes
        .iter()
        .map(NodeId::to_string)
        .chain(failure.map(str::to_owned));
    FaultSpan {
        name: step.name.clone(),
        kind: kind.to_owned(),
        from,
        until,
        about: Vec::from_iter(words).join(", "),
        series: None,
        targets: FaultTargets {
            nodes,
            has_failed: failure.is_some(),
        },
    }
}

fn is_done(change: MembershipChange, members: &[String]) -> bool {
    let is_member = |node: NodeId| members.contains(&node.to_string());
    match change {
        MembershipChange::Join(node) => is_member(node),
        MembershipChange::Leave(node) => !is_member(node),
        MembershipChange::Replace { old, new } => is_member(new) && !is_member(old),
    }
}

/// How often it checks on a change within one `retry`; the end of a change is known no more precisely.
const LOOKS_A_RETRY: u32 = 20;
/// After this many smaller configuration numbers per node, the greatest one counts as forgotten.
const ROUNDS: usize = 100;
/// How often it checks on one change before it gives up: about ten minutes with the default `retry` of 200 ms.
const MOST_LOOKS: u32 = 60_000;
