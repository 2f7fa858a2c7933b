//! One read in flight: asks its read set, replies when enough replicas have answered, and collects late answers for read repair.
//!
//! Reference: DeCandia et al., Dynamo, SOSP 2007, §4.5, §5. Digests, speculation and blocking read repair come from Cassandra; the option
//! not to count not-found answers comes from Riak.

use super::header::Header;
use super::quorums::{Quorums, ReadSet, Reading};
use super::route::{Route, Target};
use super::sequel::{Sequel, Then};
use super::votes::Votes;
use crate::context::Context;
use crate::news::FinishedRead;
use crate::replication::answer::answer;
use crate::request::{Refusal, Reply};
use crate::versioning::{Versions, digest};
use bytes::Bytes;
use std::time::Duration;
use tidemark_proto::id::NodeId;
use tidemark_proto::message::{Message, Method};
use tidemark_proto::wire;

pub(super) struct Read {
    header: Header,
    reading: Reading,
    then: Then,
    began: Duration,
    /// How many targets have been asked. They are asked in order.
    asked: usize,
    /// How many targets were asked at the start.
    asked_at_once: usize,
    /// Whether all targets except the first are asked only for a digest.
    by_digest: bool,
    /// When the read stops waiting for more answers than are required.
    patient_until: Duration,
    /// When to ask one more replica.
    speculates_at: Option<Duration>,
    answers: Vec<Heard>,
    /// Replicas that answered with an error.
    damaged: Vec<NodeId>,
    /// The merged versions that a blocking read repair is writing back.
    repairing: Option<Versions>,
}

/// The coordinator's next step after an answer.
#[derive(Default)]
pub(super) struct Step {
    /// Every replica that was asked has answered.
    pub(super) over: bool,
    /// The write to start now that the read has its quorum.
    pub(super) write: Option<Sequel>,
}

/// A replica's answer.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Told {
    Versions(Versions),
    /// A hash of the versions.
    Digest(u64),
}

struct Heard {
    target: Target,
    told: Told,
}

impl Read {
    pub(super) fn new(
        context: &Context<'_>,
        mut header: Header,
        reading: Reading,
        then: Then,
        quorums: &Quorums,
        speculate_after: Duration,
    ) -> Self {
        let patience = header.patience(context, quorums.preferred_within.0);
        let (now, targets) = (context.now.elapsed, &mut header.targets);
        let asked = match quorums.read_set {
            ReadSet::All => targets.len(),
            ReadSet::Quorum | ReadSet::Digest | ReadSet::Speculative => {
                // Prefer the local replica: reading it costs no message.
                if let Some(here) = targets.iter().position(|target| target.node == context.id) {
                    targets[..=here].rotate_right(1);
                }
                let mut votes = Votes::default();
                let enough = targets.iter().position(|target| {
                    votes.add(target, false);
                    votes.reach(&reading.want)
                });
                enough.map_or(targets.len(), |last| last + 1)
            }
        };
        let speculates = quorums.read_set == ReadSet::Speculative && asked < targets.len();
        let patience = if reading.want == reading.need {
            Duration::ZERO
        } else {
            patience
        };
        Self {
            answers: Vec::with_capacity(asked),
            damaged: Vec::new(),
            header,
            reading,
            then,
            began: now,
            asked,
            asked_at_once: asked,
            by_digest: quorums.read_set == ReadSet::Digest,
            patient_until: now + patience,
            speculates_at: Some(speculate_after)
                .filter(|_| speculates)
                .map(|after| now + after),
            repairing: None,
        }
    }

    /// The times at which the read must be woken.
    pub(super) fn alarms(&self) -> impl Iterator<Item = Duration> + use<> {
        let patience = Some(self.patient_until).filter(|until| *until > self.began);
        patience.into_iter().chain(self.speculates_at)
    }

    /// Asks the read set. If this node is in it, it answers immediately.
    pub(super) fn ask(&mut self, context: &mut Context<'_>, number: u64) -> Step {
        let mut here = false;
        for place in 0..self.asked {
            if self.header.targets[place].node == context.id {
                here = true;
            } else {
                self.fetch(context, number, place);
            }
        }
        if here {
            let known = context.known(&self.header.key, self.header.operation);
            return self.heard(context, number, context.id, known.map(Told::Versions));
        }
        Step::default()
    }

    /// The response time of `from`, if it was asked at the start and this is its first answer.
    pub(super) fn latency(&self, from: NodeId, now: Duration) -> Option<Duration> {
        let at_once = &self.header.targets[..self.asked_at_once];
        let is_one = at_once.iter().any(|target| target.node == from);
        (is_one && !self.has_heard(from)).then(|| now - self.began)
    }

    /// Handles a replica's answer. Ignores duplicates, and digests that arrive after the read has switched to full data.
    pub(super) fn heard(
        &mut self,
        context: &mut Context<'_>,
        number: u64,
        from: NodeId,
        told: Result<Told, Refusal>,
    ) -> Step {
        let is_of_use = self.by_digest || !told.as_ref().is_ok_and(Told::is_digest);
        let place = self.header.place_of(from);
        let Some(place) = place.filter(|place| *place < self.asked && is_of_use) else {
            return Step::default();
        };
        if self.has_heard(from) {
            return Step::default();
        }
        let target = self.header.targets[place];
        match told {
            Ok(told) => self.answers.push(Heard { target, told }),
            Err(refusal) => self.do_without(context, number, from, refusal),
        }
        self.go_on(context, number)
    }

    /// Handles a replica's error: asks another replica, or refuses the request if too few are left for a quorum.
    fn do_without(
        &mut self,
        context: &mut Context<'_>,
        number: u64,
        from: NodeId,
        refusal: Refusal,
    ) {
        self.damaged.push(from);
        let need = self.reading.need;
        if !self.header.reach_without(&self.damaged).reach(&need) {
            let heard = self.votes(true);
            self.header
                .refuse_unable(context, refusal, heard, need, "answered");
        }
        self.ask_one_more(context, number);
    }

    /// Handles a stale replica's acknowledgement of a blocking read repair.
    pub(super) fn repaired(&mut self, context: &mut Context<'_>, from: NodeId) -> Step {
        let Some(merged) = self.repairing.clone() else {
            return Step::default();
        };
        let replica = |heard: &&mut Heard| heard.target.node == from;
        if let Some(heard) = self.answers.iter_mut().find(replica) {
            heard.told = Told::Versions(merged);
        }
        self.go_on(context, 0)
    }

    /// Handles an alarm.
    pub(super) fn wake(&mut self, context: &mut Context<'_>, number: u64) -> Step {
        if self
            .speculates_at
            .is_some_and(|at| at <= context.now.elapsed)
        {
            self.speculates_at = None;
            self.ask_one_more(context, number);
        }
        self.go_on(context, number)
    }

    pub(super) fn key(&self) -> &Bytes {
        &self.header.key
    }

    /// Whether the read is still waiting for `node`.
    pub(super) fn misses(&self, node: NodeId) -> bool {
        let asked = &self.header.targets[..self.asked];
        self.header.requester.is_some()
            && asked.iter().any(|target| target.node == node)
            && !self.has_heard(node)
    }

    /// `down` failed: asks its replacement, if there is one.
    pub(super) fn replace(
        &mut self,
        context: &mut Context<'_>,
        number: u64,
        down: NodeId,
        route: &Route,
    ) {
        if let Some(place) = self.header.replace(down, route) {
            self.fetch(context, number, place);
        }
    }

    /// Ends the read at its deadline.
    pub(super) fn overdue(mut self, context: &mut Context<'_>) {
        let (heard, verb) = match &self.repairing {
            Some(merged) => (self.holders(merged), "had the value that was read"),
            None => (self.votes(true), "answered"),
        };
        self.header
            .refuse_overdue(context, heard, self.reading.need, verb);
        self.finish(context);
    }

    /// Replies if there are enough answers, and returns the next step.
    fn go_on(&mut self, context: &mut Context<'_>, number: u64) -> Step {
        let mut write = None;
        if self.header.requester.is_some() && self.is_enough(context.now.elapsed) {
            if self.differs_by_digest() {
                self.ask_again(context, number);
            } else if let Some(merged) = self.settle(context, number) {
                write = self.reply(context, &merged);
            }
        }
        let over = self.header.requester.is_none()
            && (planted!("late-answers-ignored") || self.have_all_answered());
        if over {
            self.finish(context);
        }
        Step { over, write }
    }

    fn is_enough(&self, now: Duration) -> bool {
        let Reading {
            need,
            want,
            not_found_ok,
            basic_quorum,
        } = self.reading;
        if !self.answers.iter().any(|heard| !heard.told.is_digest()) {
            return false;
        }
        if self.have_all_answered() {
            return self.votes(true).reach(&need);
        }
        let goal = if now < self.patient_until { want } else { need };
        let found = self.votes(not_found_ok);
        let not_found = self.answers.len() - found.all;
        let most_lack_it = basic_quorum && not_found > self.header.replicas.len() / 2;
        // Departs from Riak, whose basic quorum may be smaller than R.
        found.reach(&goal) || most_lack_it && self.votes(true).reach(&need)
    }

    /// Counts the answers. Not-found answers count only if `not_found_counts` is set.
    fn votes(&self, not_found_counts: bool) -> Votes {
        let mut votes = Votes::default();
        for heard in &self.answers {
            if not_found_counts || heard.told.is_found() {
                votes.add(&heard.target, false);
            }
        }
        votes
    }

    /// Counts the replicas that hold exactly `merged`. Digests count too, because they have already been compared.
    fn holders(&self, merged: &Versions) -> Votes {
        let mut votes = Votes::default();
        for heard in &self.answers {
            let holds = match &heard.told {
                Told::Versions(versions) => versions == merged,
                Told::Digest(_) => true,
            };
            if holds {
                votes.add(&heard.target, false);
            }
        }
        votes
    }

    fn has_heard(&self, node: NodeId) -> bool {
        let mut told = self.answers.iter().map(|heard| heard.target.node);
        told.any(|other| other == node) || self.damaged.contains(&node)
    }

    fn have_all_answered(&self) -> bool {
        self.answers.len() + self.damaged.len() == self.asked
    }

    fn ask_one_more(&mut self, context: &mut Context<'_>, number: u64) {
        if self.header.requester.is_some() && self.asked < self.header.targets.len() {
            self.asked += 1;
            self.fetch(context, number, self.asked - 1);
        }
    }

    /// Whether any digest disagrees with the full answer.
    fn differs_by_digest(&self) -> bool {
        let full = self.answers.iter().find_map(|heard| heard.told.versions());
        let hashes = self.answers.iter().filter_map(|heard| match heard.told {
            Told::Digest(hash) => Some(hash),
            Told::Versions(_) => None,
        });
        let mut hashes = hashes.peekable();
        hashes.peek().is_some() && {
            let held = full.map(digest);
            hashes.any(|hash| Some(hash) != held)
        }
    }

    /// Requests full data from the replicas that were asked for a digest.
    fn ask_again(&mut self, context: &mut Context<'_>, number: u64) {
        self.by_digest = false;
        self.answers.retain(|heard| !heard.told.is_digest());
        for place in 1..self.asked {
            if !self.has_heard(self.header.targets[place].node) {
                self.fetch(context, number, place);
            }
        }
    }

    /// The result of the read; `None` if it cannot be returned yet. With blocking read repair, stale replicas are updated first, and a
    /// quorum must hold the result.
    fn settle(&mut self, context: &mut Context<'_>, number: u64) -> Option<Versions> {
        let merged = match self.repairing.take() {
            Some(merged) => merged,
            None => {
                let merged = self.merged(context);
                if context.blocks_reads {
                    self.bring_up(context, number, &merged);
                }
                merged
            }
        };
        if !context.blocks_reads || self.holders(&merged).reach(&self.reading.need) {
            return Some(merged);
        }
        self.repairing = Some(merged);
        None
    }

    /// Sends the merged versions to the stale replicas.
    fn bring_up(&mut self, context: &mut Context<'_>, number: u64, merged: &Versions) {
        let Header { operation, key, .. } = &self.header;
        for heard in &mut self.answers {
            let node = heard.target.node;
            match &heard.told {
                Told::Versions(versions) if versions != merged => {}
                Told::Versions(_) | Told::Digest(_) => continue,
            }
            match heard.target.stands_for {
                None if node == context.id => {
                    let held = context.hold(key, merged, *operation, Method::Repair);
                    if held.is_ok() {
                        heard.told = Told::Versions(merged.clone());
                    }
                }
                None => {
                    let repair = wire::Repair {
                        key: key.clone(),
                        versions: merged.clone(),
                        operation: operation.bits(),
                        request: number,
                    };
                    context.send(node, Message::Repair(repair));
                }
                Some(replica) => {
                    let store = wire::Store {
                        request: number,
                        key: key.clone(),
                        versions: merged.clone(),
                        operation: operation.bits(),
                        hint_for: Some(replica.bits().into()),
                        durable: false,
                        roll: self.header.roll,
                    };
                    context.send(node, Message::Store(store));
                }
            }
        }
    }

    fn merged(&self, context: &mut Context<'_>) -> Versions {
        let mut answers = self
            .answers
            .iter()
            .filter_map(|heard| heard.told.versions());
        context.shelf.versioning.merge(&mut answers)
    }

    fn reply(&mut self, context: &mut Context<'_>, merged: &Versions) -> Option<Sequel> {
        match &mut self.then {
            Then::Reply => {
                let covered = context.shelf.versioning.resolve(merged);
                let requester = self.header.requester.take()?;
                let answered = self.answers.iter().map(|heard| heard.target.node).collect();
                let answer = answer(context, &self.header.key, merged, covered, answered);
                requester.answer(context, self.header.operation, Reply::Got(answer));
                None
            }
            Then::Write(writing, update) => {
                let header = self.header.clone();
                self.header.requester = None;
                Some(Sequel {
                    header,
                    writing: *writing,
                    update: update.take(),
                    read: merged.clone(),
                })
            }
        }
    }

    fn fetch(&self, context: &mut Context<'_>, number: u64, place: usize) {
        let fetch = wire::Fetch {
            request: number,
            key: self.header.key.clone(),
            operation: self.header.operation.bits(),
            digest: self.by_digest && place > 0,
            roll: self.header.roll,
        };
        context.send(self.header.targets[place].node, Message::Fetch(fetch));
    }

    fn finish(&mut self, context: &mut Context<'_>) {
        let answers = self.answers.drain(..);
        let answers = answers.filter_map(|Heard { target, told }| match told {
            Told::Versions(versions) => Some((target.node, versions)),
            Told::Digest(_) => None,
        });
        let answers = answers.collect();
        context.finish_read(FinishedRead {
            operation: self.header.operation,
            key: self.header.key.clone(),
            answers,
            damaged: std::mem::take(&mut self.damaged),
        });
    }
}

impl Told {
    fn is_digest(&self) -> bool {
        matches!(self, Self::Digest(_))
    }

    fn versions(&self) -> Option<&Versions> {
        match self {
            Self::Versions(versions) => Some(versions),
            Self::Digest(_) => None,
        }
    }

    fn is_found(&self) -> bool {
        match self {
            Self::Versions(versions) => !versions.is_empty(),
            Self::Digest(hash) => *hash != digest(&Versions::new()),
        }
    }
}
