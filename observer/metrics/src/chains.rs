//! Follows causal dependencies across keys, and finds reads that show an effect before its cause.
//!
//! A client *learns* a write when the write is acknowledged to it, or when one of its reads returns it. The *past* of a write is all
//! that its client had learned before the write began, and the pasts of the writes that the client had read. A client that reads a write
//! must from then on see that write's past.
//!
//! Each client counts what it learns, and each write lists the counts at which clients learned it. A past is then a vector clock over
//! clients, made from the history alone.
//!
//! A store with siblings misses a write if the answer neither has nor supersedes it. A store that keeps one value misses it only if the
//! answer is in that write's past, or is empty although nothing was deleted. Of two concurrent writes it may keep either, even the one
//! that finished earlier, as it does with skewed clocks.
//!
//! Reference: Lloyd et al., “Don't settle for eventual”, SOSP 2011, §3; Bouajjani et al., “On verifying causal consistency”, POPL 2017
//! (the patterns WriteCORead and WriteCOInitRead).

mod client;

use crate::judge::{ConflictModel, StalenessJudge};
use client::{CausalPast, Client};
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind, Outcome, Purpose};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_stats::by_operation::ByOperation;
use tidemark_stats::lookup::{FastMap, grown};

/// The dependencies of the latest writes.
pub struct DependencyTracker {
    most_writes: usize,
    places: FastMap<NodeId, u32>,
    clients: Vec<Client>,
    writes: ByOperation<WriteDependencies>,
    /// The remembered writes, oldest first.
    order: VecDeque<OperationId>,
    /// Indexed by the judge's number of a key.
    keys: Vec<KeyWrites>,
    /// Writes that began at `now`. Their pasts are open, because their clients may still learn something at the same time.
    starting: Vec<OperationId>,
    now: Duration,
    has_gap: bool,
}

/// Whether a read respects the dependencies of what its client had read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CausalityResult {
    /// It misses no cause.
    Kept,
    /// It misses this cause.
    Misses(OperationId),
    /// The answer depends on operations that are unknown or forgotten.
    Unknown,
}

/// How a client came to depend on a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DependencyChain {
    /// The cause, and the operation by which the first client of the chain learned it: the write itself, or a read.
    pub cause: ChainLink,
    /// When a client first learned the cause.
    pub known_at: Duration,
    /// Each write that depends on the one before, and the read that returned it.
    pub effects: Vec<ChainLink>,
}

/// A write, and an operation by which a client learned it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChainLink {
    /// The write.
    pub write: OperationId,
    /// The index of its key in [`StalenessJudge::keys`].
    pub key: usize,
    /// The write itself, or a read that returned it.
    pub learned_by: OperationId,
}

struct WriteDependencies {
    key: usize,
    begun: Duration,
    /// `None` while it is among the starting writes.
    past: Option<CausalPast>,
    has_failed: bool,
    known_at: Option<Duration>,
    witnesses: SmallVec<[Witness; 2]>,
}

/// A client that learned a write.
#[derive(Clone, Copy)]
struct Witness {
    client: u32,
    /// How many things the client had learned with this one.
    count: u32,
    by: OperationId,
}

#[derive(Default)]
struct KeyWrites {
    /// Its remembered writes, oldest first.
    writes: VecDeque<OperationId>,
    has_delete: bool,
}

impl Default for DependencyTracker {
    fn default() -> Self {
        Self::new(MOST_WRITES)
    }
}

impl DependencyTracker {
    /// Remembers at most this many writes, and fewer if there are many clients.
    #[must_use]
    pub fn new(most_writes: usize) -> Self {
        Self {
            most_writes,
            places: FastMap::default(),
            clients: Vec::new(),
            writes: ByOperation::default(),
            order: VecDeque::new(),
            keys: Vec::new(),
            starting: Vec::new(),
            now: Duration::ZERO,
            has_gap: false,
        }
    }

    /// Takes in an event that the judge has just seen. `key` is the judge's number for the key of an operation. Returns a finding for an
    /// answered read of the load.
    pub fn observe(
        &mut self,
        event: &Event,
        key: Option<usize>,
        judge: &StalenessJudge,
    ) -> Option<CausalityResult> {
        self.has_gap |= matches!(event, Event::Gap(_));
        let key = key?;
        if event.at() > self.now {
            self.now = event.at();
            while let Some(write) = self.starting.pop() {
                self.settle(write);
            }
        }
        match event {
            Event::Invoked(write) if write.kind != OperationKind::Get => {
                self.begin(write.id, write.kind, key, write.invoked);
            }
            Event::Returned(write) if write.kind != OperationKind::Get => self.end(write, key),
            Event::Returned(read) if read.outcome == Outcome::Ok => {
                let finding = (read.purpose.is_measured() && read.is_replica_read())
                    .then(|| self.judge(read, key, judge));
                for write in &read.versions {
                    self.learn(*write, read);
                }
                return finding;
            }
            _ => {}
        }
        None
    }

    /// The chain from a cause to the client of the read that has just missed it. `None` if part of it is forgotten.
    #[must_use]
    pub fn chain(&self, read: &Operation, cause: OperationId) -> Option<DependencyChain> {
        let missed = self.writes.get(cause)?;
        let mut past = self.past_of(read.id, read.invoked)?;
        let mut effects = Vec::new();
        let link = |write, of: &WriteDependencies, witness: Witness| ChainLink {
            write,
            key: of.key,
            learned_by: witness.by,
        };
        // Each step goes back in time, so no write comes twice.
        for _ in 0..self.order.len() {
            let steps = self.order.iter().filter_map(|id| {
                let write = self.writes.get(*id)?;
                let mut reads = write.witnesses.iter().filter(|witness| witness.by != *id);
                let witness = reads.find(|witness| past.is_own(witness.client, witness.count))?;
                let before = write.past.as_ref().filter(|before| missed.is_in(before))?;
                let mut learned = missed.witnesses.iter();
                let direct = learned.find(|it| before.is_own(it.client, it.count));
                Some((link(*id, write, *witness), before, direct, witness.count))
            });
            let (effect, before, direct, _) =
                steps.min_by_key(|(_, _, direct, count)| (direct.is_none(), *count))?;
            effects.insert(0, effect);
            if let Some(witness) = direct {
                return Some(DependencyChain {
                    cause: link(cause, missed, *witness),
                    known_at: missed.known_at?,
                    effects,
                });
            }
            past = before.clone();
        }
        None
    }

    fn begin(&mut self, id: OperationId, kind: OperationKind, key: usize, begun: Duration) {
        if self.writes.get(id).is_some() {
            return;
        }
        let most = self
            .most_writes
            .min(MOST_ENTRIES / self.clients.len().max(1));
        while self.order.len() >= most
            && let Some(oldest) = self.order.pop_front()
            && let Some(write) = self.writes.remove(oldest)
        {
            self.keys[write.key].writes.pop_front();
        }
        self.writes.get_or_insert_with(id, || WriteDependencies {
            key,
            begun,
            past: None,
            has_failed: false,
            known_at: None,
            witnesses: SmallVec::new(),
        });
        self.order.push_back(id);
        self.starting.push(id);
        let key = grown(&mut self.keys, key);
        key.writes.push_back(id);
        key.has_delete |= kind == OperationKind::Delete;
    }

    fn end(&mut self, operation: &Operation, key: usize) {
        self.begin(operation.id, operation.kind, key, operation.invoked);
        match operation.outcome {
            // Initial values are written outside of any session.
            Outcome::Ok if operation.purpose != Purpose::Preload => {
                self.learn(operation.id, operation);
            }
            Outcome::Failed => {
                if let Some(write) = self.writes.get_mut(operation.id) {
                    write.has_failed = true;
                }
            }
            Outcome::Ok | Outcome::Unknown => {}
        }
    }

    /// Fixes the past of a write.
    fn settle(&mut self, id: OperationId) {
        let Some(write) = self.writes.get(id).filter(|write| write.past.is_none()) else {
            return;
        };
        let past = self.past_of(id, write.begun).unwrap_or_default();
        if let Some(write) = self.writes.get_mut(id) {
            write.past = Some(past);
        }
    }

    /// Records that the client of an operation has learned a write.
    fn learn(&mut self, id: OperationId, by: &Operation) {
        if !self.starting.is_empty() {
            self.settle(id);
        }
        let Some(write) = self.writes.get_mut(id) else {
            return;
        };
        let next = self.clients.len() as u32;
        let client = *self.places.entry(by.id.issuer()).or_insert(next);
        let is_read = by.id != id;
        let is_same = |witness: &Witness| witness.client == client && witness.by != id;
        if is_read && write.witnesses.iter().any(is_same) {
            return;
        }
        let most = MOST_ENTRIES / self.places.len().pow(2);
        let count = grown(&mut self.clients, client as usize).learn(
            (by.returned, by.id),
            write.past.as_ref().filter(|_| is_read),
            most.clamp(FEWEST_STEPS, MOST_STEPS),
        );
        write.known_at.get_or_insert(by.returned);
        write.witnesses.push(Witness {
            client,
            count,
            by: by.id,
        });
    }

    /// What the client of an operation had learned when that began. `None` if that is forgotten.
    fn past_of(&self, id: OperationId, begun: Duration) -> Option<CausalPast> {
        match self.places.get(&id.issuer()) {
            Some(index) => self.clients[*index as usize].before((begun, id), *index),
            None => Some(CausalPast::default()),
        }
    }

    fn judge(&self, read: &Operation, key: usize, judge: &StalenessJudge) -> CausalityResult {
        let Some(key) = self.keys.get(key) else {
            return CausalityResult::Kept;
        };
        match judge.view() {
            ConflictModel::Siblings => match judge.lacked() {
                Some(lacked) => self.first_missed(read, lacked.iter().rev(), |_| true),
                None => CausalityResult::Unknown,
            },
            ConflictModel::OneValue
                if read.versions.is_empty() && (key.has_delete || self.has_gap) =>
            {
                CausalityResult::Kept
            }
            ConflictModel::OneValue => {
                let answer = read.versions.iter().map(|id| self.writes.get(*id));
                let Some(answer) = answer.collect::<Option<SmallVec<[_; 2]>>>() else {
                    return match key.writes.is_empty() {
                        true => CausalityResult::Kept,
                        false => CausalityResult::Unknown,
                    };
                };
                let later = key.writes.iter().rev();
                let later = later.take_while(|id| !read.versions.contains(id));
                self.first_missed(read, later, |write| {
                    let past = write.past.as_ref();
                    past.is_some_and(|past| answer.iter().all(|old| old.is_in(past)))
                })
            }
        }
    }

    /// Looks for a write that the read depends on and misses.
    fn first_missed<'a>(
        &self,
        read: &Operation,
        writes: impl Iterator<Item = &'a OperationId>,
        is_missed: impl Fn(&WriteDependencies) -> bool,
    ) -> CausalityResult {
        let mut writes = writes.peekable();
        if writes.peek().is_none() {
            return CausalityResult::Kept;
        }
        let Some(past) = self.past_of(read.id, read.invoked) else {
            return CausalityResult::Unknown;
        };
        // Missing what the client has only written or read itself breaks a session guarantee, which has its own figure.
        let causes = past.of_reads();
        let is_broken = |id: &&OperationId| {
            let write = self.writes.get(**id).filter(|write| !write.has_failed);
            write.is_some_and(|write| write.is_in(&causes) && is_missed(write))
        };
        match writes.by_ref().take(MOST_COMPARED).find(is_broken) {
            Some(cause) => CausalityResult::Misses(*cause),
            None if writes.next().is_some() => CausalityResult::Unknown,
            None => CausalityResult::Kept,
        }
    }
}

impl WriteDependencies {
    fn is_in(&self, past: &CausalPast) -> bool {
        let mut witnesses = self.witnesses.iter();
        witnesses.any(|witness| past.has(witness.client, witness.count))
    }
}

const MOST_WRITES: usize = 1 << 17;
/// The most entries in the vector clocks of all writes, and in those of all clients.
const MOST_ENTRIES: usize = 1 << 23;
/// How many steps of a client are remembered. An operation is judged only if its client learned fewer things while it ran.
const FEWEST_STEPS: usize = 8;
const MOST_STEPS: usize = 1 << 10;
/// The most writes of its key that a read is compared with, newest first.
const MOST_COMPARED: usize = 1 << 10;
