//! The second estimate of t-visibility, from when writes and reads arrived at replicas.
//!
//! For a write and the first read after it, t* = max(0, min over the replicas i that answered the read of (W_i − w − R_i)):
//! W_i − w is the write's arrival at i after its completion, and R_i the read's arrival at i after its start. A read that
//! starts t* after the completion is fresh, so t-visibility at p is the p-quantile of t*. A write that reached none of these
//! replicas was never visible. Reads that start more than 30 s of the plan's time after the write are not paired with it, nor
//! are reads of a deleted key whose tombstone has been collected.
//!
//! The model knows no repairs, so a write that only a repair delivered has never arrived. Such a write misses a goal only if the repair came
//! too late for it.
//!
//! A gap in a node's events, such as its last moments before it was killed, may hide an arrival. A pair whose result depends on such an
//! arrival is a missing observation. There is no estimate if that concerns many pairs, because the others would not stand for the whole
//! run. A read that comes after the gap and misses the write leaves no doubt: the replica did not have it.
//!
//! Reference: P. Bailis et al., “Probabilistically bounded staleness”, VLDB 2012 (the WARS model).

use super::freshness::{
    AGES_OF_READS, ARRIVAL_TIMES, Arrivals, EDGES, Freshness, FreshnessCurve, PROBABILITIES,
};
use super::unfinished::{RAISE_SETTLE, unfinished_at};
use super::{Metric, MetricDefinition, ObservedEvent, Recorder, RunContext};
use crate::definition::{
    Aggregation, Direction, FRESH_AT, FigureDefinition as Figure, Quantity, Statistic, Subject,
};
use crate::hlog::T_STAR;
use crate::judge::{LocatedWrite, Verdict};
use crate::scope::Place;
use crate::scoped::{Share, Spread};
use crate::value::{MaybeMeasured, Value};
use smallvec::SmallVec;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event, EventGap, Operation, StoreEvent};
use tidemark_core::id::{Actor, NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_core::span::Span;
use tidemark_core::time::nanoseconds;
use tidemark_stats::by_operation::RecentOperations;
use tidemark_stats::interval::wilson;
use tidemark_stats::lookup::{FastMap, lacking};
use tidemark_stats::packed::PackedDuration;
use tidemark_stats::spread;
use tidemark_stats::spread::{MS, quantile, spread};
use tidemark_stats::systematic_sample::SystematicSample;
use tidemark_stats::words::level;
use tidemark_verdict::{MissingObservations, ObservationKind, ReasonKind};

/// The maximum is left out, because no run can show the time from which all reads see a write. So is the mean, which depends on it.
#[rustfmt::skip]
pub(super) const DEFINITION: MetricDefinition = MetricDefinition::typed(&[
    by_reads("visible_by_reads_p50_ms", "t-visibility p50, by reads", Statistic::P50),
    by_arrivals("visible_p50_ms", "t-visibility p50", Statistic::P50),
    by_reads("visible_by_reads_p90_ms", "t-visibility p90, by reads", Statistic::P90),
    by_arrivals("visible_p90_ms", "t-visibility p90", Statistic::P90),
    by_reads("visible_by_reads_p99_ms", "t-visibility p99, by reads", Statistic::P99),
    by_arrivals("visible_p99_ms", "t-visibility p99", Statistic::P99),
    by_reads("visible_by_reads_p999_ms", "t-visibility p99.9, by reads", Statistic::P999),
    by_arrivals("visible_p999_ms", "t-visibility p99.9", Statistic::P999),
]);

/// Defines a t-visibility that is estimated from what reads returned: the time after a write from which a certain share of reads sees it.
const fn by_reads(name: &'static str, label: &'static str, share: Statistic) -> Figure<'static> {
    Figure {
        stem: "visible_by_reads",
        statistic: Some(share),
        // The regression needs many more reads than a bin of time has.
        timeline: None,
        ..Figure::new(
            name,
            label,
            Subject::Visibility,
            Quantity::Milliseconds,
            Direction::LowerIsBetter,
            AGES_OF_READS,
        )
        .of_operations()
    }
    .means("how long until a write is visible to this share of reads")
}

/// Defines a t-visibility that is estimated from arrivals. A sweep takes it from the t* of all runs together.
const fn by_arrivals(name: &'static str, label: &'static str, share: Statistic) -> Figure<'static> {
    Figure {
        stem: "visible",
        basis: ARRIVAL_TIMES,
        over_seeds: Aggregation::Quantile(T_STAR, share.percentile.expect("it is no mean")),
        ..by_reads(name, label, share).of_operations()
    }
    .means("how long until a write is visible to this share of reads, without the help of repairs")
}

/// Pairs each write with the first read after it, and computes t* from when the two reached the replicas. t* is how long after the
/// write the read would have had to start to be fresh.
#[derive(Default)]
pub(crate) struct ArrivalPairs {
    /// The times after a write, besides 0, for which the probability of a fresh read is reported. The keys are their names, such as `10ms`.
    ages: BTreeMap<String, Span>,
    /// When each read in flight reached which nodes.
    reads: RecentOperations<ArrivalTimes>,
    /// When each recent write reached which replicas.
    writes: RecentOperations<WriteArrivals>,
    /// Pairs whose write has yet to reach a replica that answered the read.
    open: BTreeMap<OperationId, WriteReadPair>,
    /// When repairs brought each recent write to which replicas.
    repairs: RecentOperations<ArrivalTimes>,
    /// The writes of the `open` pairs that no repair has delivered either, by the index of their key in `ReplicaContents`, and by the replica
    /// that is awaited. A write stays here until that replica holds it, even if its pair is closed before.
    undelivered: FastMap<(usize, NodeId), Vec<LocatedWrite>>,
    /// For each write and its first read whose result is final: t*, how long after the write the read would have had to start to be fresh.
    closed: SystematicSample<TStar>,
    /// How many pairs of a write and its first read were left out, because it is unknown when the read reached the replicas.
    unmatched: u64,
    /// For the recent reads among `unmatched`: when each returned, and the nodes that answered it. A gap may turn out to be the reason.
    recent_unmatched: VecDeque<(Duration, SmallVec<[NodeId; 3]>)>,
    /// How many pairs were left out, because a gap in the history may hide the arrival of the write or of the read.
    in_gaps: u64,
    /// When the latest gap in each node's events ended.
    gap_ends: BTreeMap<NodeId, Duration>,
    /// True once any arrival at a replica has been seen.
    knows_arrivals: bool,
    /// True if reads have used custom messages, which a replication strategy defines itself. A message that a read's coordinator receives
    /// may then be an answer instead of the request.
    has_protocol: bool,
    /// True if reads have used the built-in `Fetch` message.
    has_fetches: bool,
}

/// Some nodes, each with the time at which a message reached it.
type ArrivalTimes = SmallVec<[(NodeId, PackedDuration); 3]>;

/// When one write reached which replicas.
#[derive(Default)]
struct WriteArrivals {
    times: ArrivalTimes,
    /// True if no later read may be paired with this write: the write already has its first read, or it must never get one.
    is_paired: bool,
}

/// A write and the first read after it.
struct WriteReadPair {
    /// The place of the read.
    place: Place,
    /// When the write was acknowledged.
    complete: Duration,
    /// When the read returned.
    returned: Duration,
    /// The replicas that the write has yet to reach, and how long the read took to reach each.
    awaited: ArrivalTimes,
    /// How long after the write the read would have had to start to be fresh (t*), given the replicas that the write has reached so far.
    t_star: Option<Duration>,
    /// What t* would be if it counted that one of the `awaited` replicas got the write from a repair, or got a newer one.
    by_repair: Option<Duration>,
}

/// For one write and the first read after it: how long after the write the read would have had to start to be fresh (t*).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TStar {
    /// How many nanoseconds after the write the read would have had to start to be fresh. [`NEVER`] if the write reached none of the
    /// replicas that answered the read.
    ns: u64,
    /// The place of the read.
    place: Place,
}

impl Metric for ArrivalPairs {
    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        if let Event::Stored(stored) = seen.event {
            self.note_repair(stored, seen);
        }
        match seen.event {
            Event::Received {
                at,
                operation,
                to,
                method: Method::Store,
                ..
            } => self.write_arrives(*operation, *to, *at, seen.memory),
            // Other stores do not tell when a message arrives, only when they have stored what it brought.
            Event::Stored(stored)
                if matches!(stored.method, Method::Put | Method::Delete | Method::Store) =>
            {
                self.write_arrives(stored.operation, stored.node, stored.at, seen.memory);
            }
            // With a custom replication protocol, a write counts as arrived once readers can see it.
            Event::Stored(stored)
                if matches!(stored.method, Method::Custom(_)) && !stored.operation.is_none() =>
            {
                self.write_arrives(stored.operation, stored.node, stored.at, seen.memory);
            }
            // The replica no longer has this tombstone, so a read that follows is stale although the tombstone had arrived.
            Event::Stored(stored) if stored.method == Method::Collect => {
                let never_paired = WriteArrivals {
                    times: ArrivalTimes::new(),
                    is_paired: true,
                };
                *self.writes.touch(stored.at, seen.memory, stored.operation) = never_paired;
            }
            Event::Received {
                at,
                operation,
                to,
                method: method @ (Method::Fetch | Method::Get),
                ..
            } => {
                self.has_fetches |= *method == Method::Fetch;
                self.knows_arrivals = true;
                let times = self.reads.touch(*at, seen.memory, *operation);
                times.push((*to, PackedDuration::of(*at)));
            }
            Event::Received {
                at,
                operation,
                to,
                method: Method::Custom(_),
                ..
            } if self.writes.get(*operation).is_none() && !operation.is_none() => {
                self.has_protocol = true;
                let times = self.reads.touch(*at, seen.memory, *operation);
                times.push((*to, PackedDuration::of(*at)));
            }
            Event::Returned(operation) if self.knows_arrivals => {
                let times = self.reads.remove(operation.id).unwrap_or_default();
                if let (Some(Verdict::Judged(judgement)), Some((_, place))) =
                    (seen.verdict, seen.answered_read())
                    // The arrivals of an older write may be forgotten already.
                    && judgement.age <= seen.memory / 2
                {
                    let complete = operation.invoked - judgement.age;
                    self.pair(judgement.newest, complete, operation, &times, place, seen);
                }
            }
            Event::Gap(gap) => self.allow_for_gap(gap),
            _ => {}
        }
    }

    fn missing(&self, run: &RunContext<'_>) -> Vec<MissingObservations> {
        let cause = "a gap in the history, as from a killed node, hides when some writes arrived";
        let remedy = "set the goal on `stale` or `fresh after`, or use --backend sim";
        let missing =
            MissingObservations::new(ObservationKind::Arrival, self.in_gaps, cause, remedy);
        let mut missing = missing.because(ReasonKind::MissingEvents);
        // With too many gaps, the figures come from the few reads of about the right age, which need not have met the faults.
        if self.has_too_many_gaps() {
            missing.count = None;
        }
        let open = || self.open.values().filter(|pair| pair.t_star.is_none());
        let undelivered = open().filter(|pair| pair.by_repair.is_none());
        let mut all = unfinished_at(
            run,
            ObservationKind::OpenArrival,
            undelivered.map(|pair| (pair.place, pair.least_t_star(run.end))),
            "some writes had not reached their replicas at the end",
            RAISE_SETTLE,
        );
        let repaired = unfinished_at(
            run,
            ObservationKind::OpenArrival,
            open().filter_map(|pair| Some((pair.place, pair.by_repair?))),
            "only a repair or a newer write brought some writes to their replicas, and the figure counts those as never visible",
            "set the goal on `visible_by_reads_p99_ms` or `fresh after`, which go by what reads returned",
        );
        all.extend(
            repaired
                .into_iter()
                .map(|missing| missing.because(ReasonKind::NoOpportunity)),
        );
        all.extend((self.in_gaps > 0).then_some(missing));
        all
    }
}

impl ArrivalPairs {
    pub(crate) fn new(ages: BTreeMap<String, Span>) -> Self {
        Self {
            ages,
            ..Self::default()
        }
    }

    /// Records the figures of freshness, and returns its curves. They come from the arrivals as far as possible, and else from the `reads`.
    pub(crate) fn record(&self, reads: &FreshnessCurve, recorder: &mut Recorder<'_>) -> Freshness {
        let lacks = self.lacks(recorder.run);
        let mut freshness = reads.record(recorder, lacks.is_none());
        let Some(reason) = lacks else {
            self.estimate(&mut freshness, recorder);
            return freshness;
        };
        for estimate in &mut freshness.t_visibility {
            estimate.from_arrivals_ms = MaybeMeasured::Missing(reason.clone());
        }
        freshness.arrivals = MaybeMeasured::Missing(reason);
        freshness
    }

    /// Why the pairs allow no estimate; `None` if they do.
    fn lacks(&self, run: &RunContext<'_>) -> Option<String> {
        if let Some(reason) = run.lacks(DetailLevel::Arrivals) {
            return Some(reason);
        }
        if self.has_too_many_gaps() {
            return Some(
                "gaps in the history, as from killed nodes, hide too many arrivals".to_owned(),
            );
        }
        let reason =
            "this estimate needs both reads and a record of when writes reached the replicas";
        self.pairs()
            .all(|pair| pair.ns == NEVER)
            .then(|| reason.to_owned())
    }

    /// Records the figures that follow from the pairs, and enters the estimate in `freshness`.
    fn estimate(&self, freshness: &mut Freshness, recorder: &mut Recorder<'_>) {
        let mut pairs: Vec<TStar> = self.pairs().collect();
        let fresh_at = |age: Span| {
            let mut fresh = Share::default();
            for pair in &pairs {
                fresh.add(pair.place, pair.ns <= nanoseconds(age.0));
            }
            fresh
        };
        let at_zero = recorder.share("fresh_at_0ms", &fresh_at(Span::default()));
        for (name, age) in &self.ages {
            recorder.share(&format!("{FRESH_AT}{name}"), &fresh_at(*age));
        }
        pairs.sort_unstable();
        self.record_t_visibility(&pairs, recorder);

        let sorted_ns: Vec<u64> = pairs.iter().map(|pair| pair.ns).collect();
        let finite = &sorted_ns[..sorted_ns.partition_point(|t| *t < NEVER)];
        let share =
            |edge: u64| sorted_ns.partition_point(|t| *t <= edge) as f64 / sorted_ns.len() as f64;
        let edges_reached = EDGES.partition_point(|edge| finite.last() > Some(edge));
        freshness.arrivals = MaybeMeasured::Known(Arrivals {
            pairs: sorted_ns.len() as u64,
            never: (sorted_ns.len() - finite.len()) as u64,
            unmatched: self.unmatched + self.in_gaps,
            at_zero,
            t_star_ms: spread(finite, MS).expect("some write has arrived"),
            quantiles_ms: (0..=PARTS)
                .map(|part| quantile(&sorted_ns, f64::from(part) / f64::from(PARTS)))
                .take_while(|t| *t < NEVER)
                .map(|t| t as f64 / MS)
                .collect(),
            curve: (EDGES.iter().take(edges_reached + 1))
                .map(|edge| (*edge as f64 / MS, share(*edge)))
                .collect(),
        });
        for estimate in &mut freshness.t_visibility {
            (
                estimate.from_arrivals_ms,
                estimate.from_arrivals_interval_ms,
            ) = t_visibility(&sorted_ns, estimate.p, at_zero.effective);
        }
    }

    /// Records the t-visibility of the sorted `pairs`, and the distribution of their t*, in each scope.
    fn record_t_visibility(&self, pairs: &[TStar], recorder: &mut Recorder<'_>) {
        const MEDIAN: &str = "visible_p50_ms";
        // A lean run that ignores messages has seen only some of the arrivals.
        let has_all =
            (recorder.run.selection).is_none_or(|chosen| chosen.detail() == DetailLevel::All);
        let mut times = Spread::default();
        for pair in pairs.iter().filter(|_| has_all) {
            times.add(pair.place, pair.ns.min(spread::NEVER));
        }
        recorder.histograms_over_time(T_STAR, MEDIAN, &times);
        for scope in recorder.scopes_of(MEDIAN) {
            recorder.histogram(T_STAR, scope, times.within(scope));
            let own = pairs.iter().filter(|pair| scope.contains(pair.place));
            let sorted_ns = Vec::from_iter(own.map(|pair| pair.ns));
            let effective = match recorder.recorded(&scope.name_of("fresh_at_0ms")) {
                Some(Value::Share { rate, .. }) if !sorted_ns.is_empty() => rate.effective,
                _ => continue,
            };
            for (p, word) in PROBABILITIES {
                let (ms, interval) = t_visibility(&sorted_ns, p, effective);
                let value = Value::Number {
                    value: ms.known().copied(),
                    count: sorted_ns.len() as u64,
                    interval,
                    examples: Vec::new(),
                };
                recorder.value(scope.name_of(&format!("visible_{word}_ms")), value);
            }
        }
    }

    /// For each write and its first read, how long after the write the read would have had to start to be fresh. If there were too many
    /// pairs to keep, this yields only every n-th.
    fn pairs(&self) -> impl Iterator<Item = TStar> {
        let open = self.open.values().step_by(self.closed.step());
        self.closed
            .kept()
            .iter()
            .copied()
            .chain(open.map(WriteReadPair::t_star))
    }

    /// True if gaps in the history affect so many pairs that the others do not stand for the whole run.
    fn has_too_many_gaps(&self) -> bool {
        let kept = (self.pairs().count() * self.closed.step()) as u64;
        self.in_gaps as f64 > MAX_SHARE_IN_GAPS * (kept + self.in_gaps) as f64
    }

    /// Records that a write reached a replica. The write may already be paired with the first read after it. That pair moves from `open` to
    /// `closed` once no later arrival can change its result.
    fn write_arrives(&mut self, write: OperationId, node: NodeId, at: Duration, memory: Duration) {
        self.knows_arrivals = true;
        if let Some(pair) = self.open.get_mut(&write) {
            pair.arrive(node, at);
            if pair.is_closed() {
                let t_star = pair.t_star();
                self.open.remove(&write);
                self.closed.add(t_star);
            }
            return;
        }
        let times = &mut self.writes.touch(at, memory, write).times;
        if !times.iter().any(|(known, _)| *known == node) {
            times.push((node, PackedDuration::of(at)));
        }
    }

    /// Notes the writes that a replica has got without their own message: from a repair, or by way of a newer write.
    fn note_repair(&mut self, stored: &StoreEvent, seen: &ObservedEvent<'_>) {
        for write in lacking(&stored.versions, seen.holdings.before()) {
            if write != stored.operation || stored.method == Method::Handoff {
                let times = self.repairs.touch(stored.at, seen.memory, write);
                times.push((stored.node, PackedDuration::of(stored.at)));
            }
        }

        let Some((key, _)) = seen.holdings.current() else {
            return;
        };
        let Some(writes) = self.undelivered.get_mut(&(key, stored.node)) else {
            return;
        };
        for version in seen.holdings.held(stored.node) {
            let version = seen.judge.locate_version(*version);
            for write in writes.extract_if(.., |write| version.brings(write)) {
                let pair = self.open.get_mut(&write.id);
                if let Some(pair) = pair.filter(|pair| pair.by_repair.is_none()) {
                    pair.note_holders(write.id, |_| stored.at, seen);
                }
            }
        }
        if writes.is_empty() {
            self.undelivered.remove(&(key, stored.node));
        }
    }

    /// Takes note of a gap, if it is in a node's events. A gap is reported at its end, so reads that returned during it are already paired.
    /// Such a pair is left out if it still waits for the write's arrival at that node.
    fn allow_for_gap(&mut self, gap: &EventGap) {
        let Ok(node) = gap.source.parse().map(Actor::node) else {
            return;
        };
        self.gap_ends.insert(node, gap.until);
        let in_doubt = self.open.extract_if(.., |_, pair| {
            pair.returned >= gap.from && pair.awaited.iter().any(|(awaited, _)| *awaited == node)
        });
        self.in_gaps += in_doubt.count() as u64;

        let recent = self.recent_unmatched.len();
        self.recent_unmatched
            .retain(|(returned, answered)| *returned < gap.from || !answered.contains(&node));
        let explained = (recent - self.recent_unmatched.len()) as u64;
        self.unmatched -= explained;
        self.in_gaps += explained;
    }

    /// True if one of the replicas that the pair waits for has had a gap in its events since `write_start`.
    fn may_miss_arrival(&self, pair: &WriteReadPair, write_start: Duration) -> bool {
        let awaited = pair.awaited.iter();
        let mut gap_ends = awaited.filter_map(|(node, _)| self.gap_ends.get(node));
        gap_ends.any(|gap_end| write_start <= *gap_end)
    }

    /// Pairs a write with `read`, to compute how long after the write the read would have had to start to be fresh. Does nothing if the
    /// write is already paired with an earlier read. `reached` says when the read arrived at which nodes.
    fn pair(
        &mut self,
        write: OperationId,
        complete: Duration,
        read: &Operation,
        reached: &ArrivalTimes,
        place: Place,
        seen: &ObservedEvent<'_>,
    ) {
        let WriteArrivals {
            times: arrived,
            is_paired,
        } = self.writes.touch(read.returned, seen.memory, write);
        if std::mem::replace(is_paired, true) {
            return;
        }
        let delay_to = |node: &NodeId| {
            // With a custom protocol, the messages that a read's coordinator receives are the answers, not the request.
            let is_coordinator = read.coordinator == Some(*node);
            let receives_only_answers = is_coordinator && self.has_protocol && !self.has_fetches;
            let delay = match reached.iter().find(|(to, _)| to == node) {
                Some((_, at)) if !receives_only_answers => at.time().saturating_sub(read.invoked),
                _ if is_coordinator => delay_to_own_replica(read),
                _ => return None,
            };
            Some((*node, PackedDuration::of(delay)))
        };
        let awaited: Option<ArrivalTimes> = read.answered.iter().map(delay_to).collect();
        let Some(awaited) = awaited.filter(|awaited| !awaited.is_empty()) else {
            // An answer can outlive the node that sent it.
            let mut gap_ends = read
                .answered
                .iter()
                .filter_map(|node| self.gap_ends.get(node));
            if gap_ends.any(|gap_end| read.invoked <= *gap_end) {
                self.in_gaps += 1;
                return;
            }
            self.unmatched += 1;
            let recent = &mut self.recent_unmatched;
            while recent
                .pop_front_if(|(returned, _)| *returned + LONGEST_GAP < read.returned)
                .is_some()
            {}
            recent.push_back((read.returned, read.answered.iter().copied().collect()));
            return;
        };
        let mut pair = WriteReadPair {
            place,
            complete,
            returned: read.returned,
            awaited,
            t_star: None,
            by_repair: None,
        };
        for (node, at) in arrived {
            pair.arrive(*node, at.time());
        }
        let write_start = seen.judge.start_of_write(write).unwrap_or(complete);
        let is_missed = || {
            seen.judge
                .missed()
                .iter()
                .any(|(missed, _)| *missed == write)
        };
        if pair.is_closed() {
            self.closed.add(pair.t_star());
        } else if self.may_miss_arrival(&pair, write_start) && !is_missed() {
            self.in_gaps += 1;
        } else {
            let repairs = self.repairs.get(write).map_or(&[][..], |times| times);
            let held_since = |node| {
                let repair = repairs.iter().find(|(repaired, _)| *repaired == node);
                repair.map_or(read.returned, |(_, at)| at.time())
            };
            pair.note_holders(write, held_since, seen);
            if let (None, Some((key, _))) = (pair.by_repair, seen.holdings.current()) {
                let write = seen.judge.locate_write(write);
                for (node, _) in &pair.awaited {
                    self.undelivered
                        .entry((key, *node))
                        .or_default()
                        .push(write);
                }
            }
            self.open.insert(write, pair);
        }
    }
}

/// Returns how many milliseconds after a write a read is fresh with probability `p`, which is the `p`-quantile of `sorted_ns`. Also returns
/// the 95% interval, if that has an upper end. `effective` is the effective sample size: the number of independent values that would be as
/// informative as these.
fn t_visibility(
    sorted_ns: &[u64],
    p: f64,
    effective: f64,
) -> (MaybeMeasured<f64>, Option<(f64, f64)>) {
    let t = quantile(sorted_ns, p);
    if t == NEVER {
        return (
            MaybeMeasured::Missing(format!("never {} arrived", level(p))),
            None,
        );
    }
    if (sorted_ns.len() as f64) * (1.0 - p) < 1.0 {
        let reason = format!("not enough data: {} writes", sorted_ns.len());
        return (MaybeMeasured::Missing(reason), None);
    }

    // The interval of the share of pairs below t. Pairs are taken to be as correlated as those with t* = 0.
    let (low_share, high_share) = wilson(p, effective);
    let low = quantile(sorted_ns, low_share);
    let high = quantile(sorted_ns, high_share);
    let interval = (high < NEVER).then(|| (low as f64 / MS, high as f64 / MS));
    (MaybeMeasured::Known(t as f64 / MS), interval)
}

/// Estimates how long a read took to reach its coordinator's own replica, which no message shows: half of the read's
/// latency if no other replica answered, otherwise 0.
fn delay_to_own_replica(read: &Operation) -> Duration {
    match read.answered[..] {
        [_] => read.returned.saturating_sub(read.invoked) / 2,
        _ => Duration::ZERO,
    }
}

impl WriteReadPair {
    /// Records that the write reached `node` at this time. If that node answered the read, this may lower `t_star`: how long after the
    /// write the read would have had to start to be fresh.
    fn arrive(&mut self, node: NodeId, at: Duration) {
        let Some(index) = self
            .awaited
            .iter()
            .position(|(awaited, _)| *awaited == node)
        else {
            return;
        };
        let (_, leg) = self.awaited.swap_remove(index);
        let bound = at.saturating_sub(self.complete + leg.time());
        self.t_star = Some(self.t_star.map_or(bound, |least| least.min(bound)));
    }

    /// Sets `by_repair` if an awaited replica now holds the write or a newer one. `since` says from when a replica has done so.
    fn note_holders(
        &mut self,
        write: OperationId,
        since: impl Fn(NodeId) -> Duration,
        seen: &ObservedEvent<'_>,
    ) {
        let holders = self.awaited.iter().filter(|(node, _)| {
            let mut versions = seen.holdings.held(*node).iter();
            versions.any(|version| seen.judge.brings(*version, write))
        });
        let times =
            holders.map(|(node, leg)| since(*node).saturating_sub(self.complete + leg.time()));
        self.by_repair = times.min();
    }

    /// True if the result is final: no further arrival of the write at a replica could let an earlier read be fresh.
    fn is_closed(&self) -> bool {
        self.awaited.is_empty() || self.t_star == Some(Duration::ZERO)
    }

    /// The lowest t* that an arrival after `now` could still give.
    fn least_t_star(&self, now: Duration) -> Duration {
        let longest_leg = self.awaited.iter().map(|(_, leg)| leg.time()).max();
        now.saturating_sub(self.complete + longest_leg.unwrap_or_default())
    }

    fn t_star(&self) -> TStar {
        TStar {
            ns: self.t_star.map_or(NEVER, nanoseconds),
            place: self.place,
        }
    }
}

/// The largest share of pairs that gaps in the history may affect. Leaving them out can change a share of fresh reads by at most this much.
const MAX_SHARE_IN_GAPS: f64 = 0.05;
/// For how long a read is remembered in case a gap covers it. A node reports its events ten times a second.
const LONGEST_GAP: Duration = Duration::from_secs(2);
/// Stands for an infinite wait until a read is fresh. It is used if the write reached none of the replicas that answered the read.
const NEVER: u64 = u64::MAX;
/// The quantiles of t* (the time until a read sees a write) are reported in this many equal steps: at 0, 1/1000, …, 1.
pub const PARTS: u32 = 1000;
