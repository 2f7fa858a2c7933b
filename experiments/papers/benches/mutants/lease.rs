//! Raft whose leader serves reads locally under a lease, with mistakes that the option `bug` switches on.
//! It assumes that every node's `now()` and timers run within `MAX_DRIFT` of real speed, and that disks keep their data.
//!
//! Reference: Ongaro, Consensus: Bridging Theory and Practice, 2014, §3, §4.2.3 and §6.4.1.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark::strategy::{
    Assumption, Bytes, NodeId, OperationId, Promise, Protocol, ProtocolNode, Request,
    StrategyOptions, Version,
};

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Bug {
    #[default]
    None,
    /// The leader uses the whole grant, with no margin for drift. After tikv/tikv#1127.
    NoDriftMargin,
    /// The lease counts from when a confirmation arrives, and not from when the leader asked.
    LeaseFromReply,
    /// The leader measures its lease on the wall clock. After sofastack/sofa-jraft#26.
    WallClockLease,
    /// A node votes right after a restart, although its last grant may still run.
    GrantForgotten,
    /// A new leader serves reads before it has committed an entry of its term. After adjoint-io/raft#41.
    ReadBeforeNoOp,
    /// The term survives a restart, but the vote does not.
    VoteForgotten,
    /// A follower cuts off its log after every append, also a late one that has no conflict.
    LateAppendTruncates,
}

/// Raft: the leader reads locally under a lease
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Options {
    /// The mistake.
    #[schemars(extend("x-fuzz" = false))]
    bug: Bug,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            bug: crate::default_bug(),
        }
    }
}

impl StrategyOptions for Options {}

/// A term and a write. A leader's first entry has no write. A version's clock is its place in the log.
type Entry = (u64, Option<(Bytes, Version<usize>)>);
/// The last term and the length of a prefix of the log.
type Position = (u64, usize);

/// The messages of Raft. The first field of each is its sender's term.
#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    Campaign(u64, Position),
    Vote(u64),
    /// Entries after a position, how many are committed, and the leader's time.
    Append(u64, Position, Vec<Entry>, usize, Duration),
    /// How many entries match, and the time of the append.
    Accept(u64, usize, Duration),
    /// Refuses an append, and gives the index in the log from which the leader should send again.
    Reject(u64, usize),
}

/// What the leader knows about one follower.
#[derive(Default)]
struct Progress {
    /// How many entries of the log were sent to the follower.
    sent: usize,
    /// How many entries the follower has confirmed.
    matched: usize,
    /// Until when the leader can rely on this follower not to vote for another node.
    lease_end: Duration,
}

#[derive(Default)]
pub(crate) struct Lease {
    bug: Bug,
    term: u64,
    vote: Option<NodeId>,
    log: Vec<Entry>,
    committed: usize,
    /// The place in the log at which each write first took effect.
    applied: BTreeMap<OperationId, usize>,
    leader: Option<NodeId>,
    voters: BTreeSet<NodeId>,
    /// The progress of each follower. The map is empty unless this node leads.
    followers: BTreeMap<NodeId, Progress>,
    /// Until when this node ignores candidates, because a leader may hold a lease.
    grant_end: Duration,
    election_at: Duration,
    /// Requests, with the time of their arrival.
    waiting: Vec<(Request<Lease>, Duration)>,
}

type Node<'a> = ProtocolNode<'a, Lease>;
const MAX_DRIFT: f64 = 0.1;
/// For this long after an append, a follower votes for nobody.
const GRANT: Duration = Duration::from_millis(400);
const TICK: Duration = Duration::from_millis(50);

impl Protocol for Lease {
    type Options = Options;
    type Message = Message;
    type Clock = usize;
    type Token = ();

    fn assumptions(_: &Options) -> Vec<Assumption> {
        vec![Assumption::MaxDrift(MAX_DRIFT)]
    }

    fn promises(_: &Options) -> Vec<Promise> {
        vec![Promise::Linearizable]
    }

    fn start(options: Options, node: &mut Node<'_>) -> Self {
        let mut this = Self {
            bug: options.bug,
            ..Self::default()
        };
        (this.term, this.vote) = node
            .saved("term")
            .pop()
            .map_or((0, None), |(_, term_and_vote)| term_and_vote);
        this.log = node
            .saved("log/")
            .into_iter()
            .map(|(_, entry)| entry)
            .collect();
        if this.bug == Bug::VoteForgotten {
            this.vote = None;
        }
        if this.bug != Bug::GrantForgotten {
            this.grant_end = node.now() + GRANT;
        }
        this.postpone_election(node);
        let phase = TICK.mul_f64(node.random());
        node.set_timer(phase, 0);
        this
    }

    fn on_request(&mut self, node: &mut Node<'_>, request: Request<Self>) {
        if let Some(leader) = self.leader.filter(|leader| *leader != node.id()) {
            return node.forward(request, leader);
        }
        if self.leader.is_some() && !request.is_read() {
            let write = (request.key.clone(), request.version(self.log.len() + 1));
            self.push(node, (self.term, Some(write)));
            self.replicate(node);
        }
        self.waiting.push((request, self.lease_time(node)));
        self.serve(node);
    }

    fn on_message(&mut self, node: &mut Node<'_>, from: NodeId, message: Message) {
        let term = match message {
            Message::Campaign(..) if node.now() < self.grant_end => return,
            Message::Campaign(term, _) | Message::Vote(term) | Message::Append(term, ..) => term,
            Message::Accept(term, ..) | Message::Reject(term, _) => term,
        };
        if term > self.term {
            self.enter_term(node, term, None);
        }
        match message {
            Message::Append(..) if term < self.term => {
                node.send(from, &Message::Reject(self.term, self.log.len()));
            }
            _ if term < self.term => {}
            Message::Campaign(_, last) => {
                if self.vote.is_none() && last >= position(&self.log) {
                    self.enter_term(node, term, Some(from));
                    self.postpone_election(node);
                    node.send(from, &Message::Vote(term));
                }
            }
            Message::Vote(_) => self.count_vote(node, from),
            Message::Append(_, after, entries, committed, time) => {
                self.followers.clear();
                self.grant_end = node.now() + GRANT;
                self.postpone_election(node);
                self.follow(node, from);
                let answer = match self.append(node, after, entries) {
                    Ok(matched) => {
                        self.commit(node, committed.min(matched));
                        Message::Accept(term, matched, time)
                    }
                    Err(length) => Message::Reject(term, length),
                };
                node.send(from, &answer);
            }
            Message::Accept(_, matched, time) => {
                // The lease must end before the grant does, even if the leader's clock is slow and the follower's is fast.
                let lease = GRANT.mul_f64((1.0 - MAX_DRIFT) / (1.0 + MAX_DRIFT));
                let end = match self.bug {
                    Bug::NoDriftMargin => time + GRANT,
                    Bug::LeaseFromReply => node.now() + lease,
                    _ => time + lease,
                };
                if let Some(progress) = self.followers.get_mut(&from) {
                    progress.matched = progress.matched.max(matched);
                    progress.lease_end = progress.lease_end.max(end);
                }
                self.serve(node);
            }
            Message::Reject(_, length) => {
                if let Some(progress) = self.followers.get_mut(&from) {
                    progress.sent = progress.sent.min(length);
                }
            }
        }
    }

    fn on_timer(&mut self, node: &mut Node<'_>, _: u64) {
        node.set_timer(TICK, 0);
        let id = node.id();
        let time = self.lease_time(node);
        self.waiting
            .retain(|(_, arrival)| *arrival + GRANT * 10 > time);
        if self.leader == Some(id) {
            self.replicate(node);
        } else if node.now() >= self.election_at {
            self.enter_term(node, self.term + 1, Some(id));
            self.postpone_election(node);
            self.voters.insert(id);
            for to in node.nodes().into_iter().filter(|peer| *peer != id) {
                node.send(to, &Message::Campaign(self.term, position(&self.log)));
            }
        }
    }
}

impl Lease {
    /// The current time on the clock by which the leader measures its lease.
    fn lease_time(&self, node: &Node<'_>) -> Duration {
        match self.bug {
            Bug::WallClockLease => Duration::from_nanos(node.wall_clock()),
            _ => node.now(),
        }
    }

    fn postpone_election(&mut self, node: &mut Node<'_>) {
        self.election_at = node.now() + GRANT.mul_f64(1.0 + node.random());
    }

    /// Saves the term and this node's vote in it, and forgets the leader.
    fn enter_term(&mut self, node: &mut Node<'_>, term: u64, vote: Option<NodeId>) {
        self.term = term;
        self.vote = vote;
        self.leader = None;
        node.save("term", &(term, vote));
        self.voters.clear();
        self.followers.clear();
    }

    fn count_vote(&mut self, node: &mut Node<'_>, from: NodeId) {
        let id = node.id();
        let nodes = node.nodes();
        // Only a candidate has its own vote. A restart ends a candidacy.
        if self.voters.contains(&id)
            && self.voters.insert(from)
            && self.voters.len() > nodes.len() / 2
        {
            for peer in nodes.into_iter().filter(|peer| *peer != id) {
                self.followers.entry(peer).or_default().sent = self.log.len();
            }
            // A heartbeat announces the leader. Its first entry goes out with the next append.
            self.replicate(node);
            self.push(node, (self.term, None));
            self.follow(node, id);
        }
    }

    /// Accepts `leader`, which may be this node, and handles the waiting requests again.
    fn follow(&mut self, node: &mut Node<'_>, leader: NodeId) {
        self.leader = Some(leader);
        self.voters.clear();
        for (request, _) in std::mem::take(&mut self.waiting) {
            self.on_request(node, request);
        }
    }

    fn push(&mut self, node: &mut Node<'_>, entry: Entry) {
        node.save(&format!("log/{:010}", self.log.len()), &entry);
        self.log.push(entry);
    }

    /// Sends each follower the entries that it has not been sent. An append without entries is a heartbeat.
    fn replicate(&mut self, node: &mut Node<'_>) {
        let term = self.term;
        let time = self.lease_time(node);
        for (to, progress) in &mut self.followers {
            let (old, new) = self.log.split_at(progress.sent);
            let append = Message::Append(term, position(old), new.to_vec(), self.committed, time);
            node.send(*to, &append);
            progress.sent = self.log.len();
        }
    }

    /// Appends the leader's entries after a position. Returns how many entries of the log now match the leader's. If the log lacks that
    /// position, the error is the index from which the leader should send.
    fn append(
        &mut self,
        node: &mut Node<'_>,
        after: Position,
        new: Vec<Entry>,
    ) -> Result<usize, usize> {
        let (expected_term, prefix_length) = after;
        let (term, start) = position(self.log.get(..prefix_length).ok_or(self.log.len())?);
        if term != expected_term {
            return Err(self
                .log
                .partition_point(|(entry_term, _)| *entry_term < term));
        }
        let pairs = self.log[start..].iter().zip(&new);
        let known = pairs
            .take_while(|((our_term, _), (their_term, _))| our_term == their_term)
            .count();
        let matched = start + new.len();
        if known < new.len() || self.bug == Bug::LateAppendTruncates {
            while self.log.len() > start + known {
                self.log.pop();
                node.forget(&format!("log/{:010}", self.log.len()));
            }
            self.committed = self.committed.min(self.log.len());
        }
        for entry in new.into_iter().skip(known) {
            self.push(node, entry);
        }
        Ok(matched)
    }

    /// Applies the first `length` entries of the log, except those that are already committed.
    fn commit(&mut self, node: &mut Node<'_>, length: usize) {
        let entries = self.log.iter().take(length).skip(self.committed);
        for (key, version) in entries.filter_map(|(_, write)| write.as_ref()) {
            // A retry is in the log twice, and a restart applies the log again.
            let first = *self.applied.entry(version.write).or_insert(version.clock);
            if first == version.clock && node.load(key).iter().all(|stored| stored.clock < first) {
                node.store(key, std::slice::from_ref(version));
            }
        }
        self.committed = self.committed.max(length);
    }

    /// The greatest value that enough followers have reached to make a majority with the leader.
    fn at_majority<T: Copy + Ord + Default>(&self, value: fn(&Progress) -> T) -> T {
        let mut values: Vec<_> = self.followers.values().map(value).collect();
        values.sort_unstable();
        values.get(values.len() / 2).copied().unwrap_or_default()
    }

    /// Commits what a majority has, and replies to committed writes and to reads that arrived before the lease ends.
    fn serve(&mut self, node: &mut Node<'_>) {
        let matched = self
            .at_majority(|progress| progress.matched)
            .min(self.log.len());
        // Raft commits by counting replicas only up to an entry of the leader's own term.
        let (matched_term, _) = position(&self.log[..matched]);
        let is_current = matched_term == self.term;
        if is_current {
            self.commit(node, matched);
        }
        let may_read = is_current || self.bug == Bug::ReadBeforeNoOp;
        let lease_end = self.at_majority(|progress| progress.lease_end);
        self.waiting.retain(|(request, arrival)| {
            let versions = match self.applied.get(&request.id) {
                _ if request.is_read() && may_read && *arrival < lease_end => {
                    node.load(&request.key)
                }
                Some(clock) => vec![request.version(*clock)],
                None => return true,
            };
            node.reply(request, &versions);
            false
        });
    }
}

/// The position at the end of `log`.
fn position(log: &[Entry]) -> Position {
    (log.last().map_or(0, |(term, _)| *term), log.len())
}
