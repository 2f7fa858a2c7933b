//! Computes every figure of a run from its events, for both `tidemark run` and `tidemark observe`.

mod live;
mod loss_episodes;
pub mod oracles;
mod plain;
mod report;
mod stale_reads;

pub use crate::facts::{GroupFacts, KeyContents, RunFacts};
pub use crate::metric::sides::Side;
pub use crate::phases::{MAX_SEPARATE_PHASES, Window, unnamed_faults};
pub use live::{EventCallback, OnlineObserver};

use crate::appends::AppendedRecords;
use crate::cause::Attribution;
use crate::chains::DependencyTracker;
use crate::coverage::run::RunCoverage;
use crate::definition::OptionalMetric;
use crate::judge::{Lookahead, StalenessJudge};
use crate::measured::Figures;
use crate::messages::{Message, MessageTracker};
use crate::metric::arrivals::ArrivalPairs;
use crate::metric::atomicity::AtomicityScorer;
use crate::metric::availability::Availability;
use crate::metric::causes::CauseCounter;
use crate::metric::convergence::ConvergenceTracker;
use crate::metric::detection::DetectionTracker;
use crate::metric::divergence::DivergenceTracker;
use crate::metric::effect_before_cause::EFFECT_BEFORE_CAUSE;
use crate::metric::exposure::FaultExposure;
use crate::metric::failures::Failures;
use crate::metric::freshness::FreshnessCurve;
use crate::metric::gaps::Gaps;
use crate::metric::lag::Lag;
use crate::metric::latency::Latency;
use crate::metric::legs::OneWayDelays;
use crate::metric::lifecycle::Lifecycle;
use crate::metric::lost_writes::WriteSurvival;
use crate::metric::members::MembershipChanges;
use crate::metric::multi_key::MultiKeyOperations;
use crate::metric::over_time::{Levels, OverTime};
use crate::metric::per_node::PerNode;
use crate::metric::remote_visible::RemoteVisibility;
use crate::metric::repair::RepairTraffic;
use crate::metric::sessions::Sessions;
use crate::metric::siblings::Siblings;
use crate::metric::sides::PartitionSides;
use crate::metric::staleness::Staleness;
use crate::metric::worst_occurrence::Occurrences;
use crate::metric::{Metric as _, ObservedEvent};
use crate::multi_key::{MultiKeyVerdict, PartCollector, WholeOperation};
use crate::phases::Phases;
use crate::replica_contents::ReplicaContents;
use crate::scope::Scopes;
use plain::PlainMetrics;
use report::excluded;
use stale_reads::StaleReads;
use std::io::Read;
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event, Operation};
use tidemark_core::id::OperationId;
use tidemark_history::{ClockFigures, EventReader, FILES, HistoryError, clocks};
use tidemark_stats::lookup::memory;

/// The results of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct RunResults {
    /// Every figure.
    pub figures: Figures,
    /// The names and contents of further files: latencies as `.hgrm`, whole distributions as `.hlog`, and a table of stale reads.
    pub files: Vec<(String, String)>,
}

/// Computes the results of a run from its events, which must be in order of time.
#[must_use]
pub fn observe(facts: &RunFacts, events: impl IntoIterator<Item = Event>) -> RunResults {
    let mut observer = RunObserver::new(facts.clone());
    let mut events = events.into_iter();
    let mut lookahead = Lookahead::default();
    while let Some(event) = lookahead.next(&mut observer.judge, &mut events) {
        observer.observe(&event);
    }
    observer.report()
}

/// Computes the results of a run from files that [`tidemark_history::TableWriter`] wrote, given in the order of [`FILES`].
pub fn observe_files<R: Read>(
    facts: &RunFacts,
    files: [R; FILES.len()],
) -> Result<RunResults, HistoryError> {
    let mut observer = RunObserver::new(facts.clone());
    let mut events = EventReader::new(files)?;
    let mut lookahead = Lookahead::default();
    while let Some(event) = lookahead.try_next(&mut observer.judge, &mut events)? {
        observer.observe(&event);
    }
    let mut observed = observer.report();
    let (unreadable, first) = events.unreadable();
    let first = first.map_or_else(String::new, HistoryError::to_string);
    observed.figures.excluded.extend(excluded(&[
        (
            &format!("unreadable rows, the first of them {first}"),
            unreadable,
        ),
        ("truncated last lines of files", events.truncated()),
        (
            "events that arrived too late to be put in order",
            events.late(),
        ),
    ]));
    Ok(observed)
}

/// Computes the results of a run like [`observe`], but is given one event at a time. It cannot look ahead, so it assumes that a write in
/// flight will be acknowledged. [`OnlineObserver`] waits for the outcome instead.
pub struct RunObserver {
    facts: RunFacts,
    /// Events that are more detailed than this are ignored. Only a run whose plan has `figures = "reported"` ignores any.
    max_detail: DetailLevel,
    /// How long metrics remember what later events may refer to.
    memory: Duration,
    phases: Phases,
    scopes: Scopes,
    judge: StalenessJudge,
    /// Tracks the causal dependencies between writes. `None` if the run computes only the figures in its plan, and none of them needs this.
    chains: Option<DependencyTracker>,
    parts: PartCollector,
    plain: PlainMetrics,
    over_time: OverTime,
    waiting_hints: u64,
    atomicity: Option<AtomicityScorer>,
    availability: Availability,
    staleness: Staleness,
    siblings: Siblings,
    latency: Latency,
    multi_key: MultiKeyOperations,
    freshness: Option<FreshnessCurve>,
    arrivals: Option<ArrivalPairs>,
    legs: OneWayDelays,
    exposure: FaultExposure,
    occurrences: Occurrences,
    coverage: RunCoverage,
    lost_writes: WriteSurvival,
    members: MembershipChanges,
    convergence: ConvergenceTracker,
    repair: RepairTraffic,
    lag: Lag,
    detection: DetectionTracker,
    sides: PartitionSides,
    per_node: PerNode,
    remote_visible: RemoteVisibility,
    divergence: DivergenceTracker,
    lifecycle: Lifecycle,
    gaps: Gaps,
    clocks: Vec<ClockFigures>,
    causes: Option<CauseCounter>,
    failures: Option<Failures>,
    sessions: Option<Sessions>,
    stale_reads: StaleReads,
    holdings: ReplicaContents,
    appended: AppendedRecords,
    messages: MessageTracker,
    events: u64,
    operations: u64,
    /// The number of operations of the load that were due during the warm-up.
    early: u64,
    timed_by_nodes: u64,
    /// The number of local reads at a node that is not a replica of the key.
    off_replica_reads: u64,
    /// The time of the latest event.
    end: Duration,
}

impl RunObserver {
    /// Starts without any events.
    #[must_use]
    pub fn new(facts: RunFacts) -> Self {
        let sites = facts.compared_sites();
        let clocks = clocks::figures(&facts.corrections);
        let time_scale = facts.time_scale;
        let ages = oracles::ages(&facts.oracles);
        let selection = facts.selection.as_ref();
        let runs = |metric| facts.runs(&metric);
        let mut judge = StalenessJudge::new(facts.view);
        if !runs(OptionalMetric::Sessions) {
            judge.ignore_sessions();
        }
        let needs_chains = runs(OptionalMetric::MultiKeyReads)
            || runs(OptionalMetric::Plain(EFFECT_BEFORE_CAUSE.to_owned()));
        Self {
            max_detail: selection.map_or(DetailLevel::All, |_| facts.detail),
            sides: PartitionSides::new(&facts.sides),
            scopes: facts.scopes(),
            per_node: PerNode::default(),
            remote_visible: RemoteVisibility::new(sites),
            atomicity: (runs(OptionalMetric::Atomicity) && facts.object == KeyContents::Register)
                .then(|| AtomicityScorer::new(clocks::error_ms(&clocks))),
            clocks,
            memory: memory(time_scale),
            judge,
            chains: needs_chains.then(DependencyTracker::default),
            parts: PartCollector::default(),
            plain: PlainMetrics::new(facts.detail, selection),
            over_time: OverTime::new(facts.has_scans),
            waiting_hints: 0,
            coverage: RunCoverage::new(&facts),
            causes: runs(OptionalMetric::Causes)
                .then(|| CauseCounter::new(time_scale, facts.layout.clone())),
            failures: runs(OptionalMetric::Failures)
                .then(|| Failures::new(time_scale, facts.layout.clone())),
            arrivals: runs(OptionalMetric::Freshness).then(|| ArrivalPairs::new(ages.clone())),
            freshness: runs(OptionalMetric::Freshness).then(|| FreshnessCurve::new(ages)),
            sessions: runs(OptionalMetric::Sessions).then(Sessions::default),
            appended: AppendedRecords::new(&facts.collections),
            phases: Phases::new(
                facts.given_fault_names.clone(),
                facts.load_start,
                facts.load_end,
            ),
            holdings: ReplicaContents::new(facts.store.is_some_and(|store| store.is_protocol)),
            facts,
            availability: Availability::default(),
            staleness: Staleness::default(),
            siblings: Siblings::default(),
            latency: Latency::default(),
            multi_key: MultiKeyOperations::default(),
            legs: OneWayDelays::default(),
            exposure: FaultExposure::default(),
            occurrences: Occurrences::default(),
            lost_writes: WriteSurvival::default(),
            members: MembershipChanges::default(),
            convergence: ConvergenceTracker::default(),
            repair: RepairTraffic::default(),
            lag: Lag::default(),
            detection: DetectionTracker::default(),
            divergence: DivergenceTracker::default(),
            lifecycle: Lifecycle::default(),
            gaps: Gaps::default(),
            stale_reads: StaleReads::default(),
            messages: MessageTracker::new(memory(time_scale)),
            events: 0,
            operations: 0,
            early: 0,
            timed_by_nodes: 0,
            off_replica_reads: 0,
            end: Duration::ZERO,
        }
    }

    /// Processes the next event. First updates the shared state, which decides whether a read was stale, and then every metric that needs
    /// it.
    pub fn observe(&mut self, event: &Event) {
        if self.max_detail < DetailLevel::All && event.detail() > self.max_detail {
            return;
        }
        self.events += 1;
        if !matches!(event, Event::Fault(_)) {
            self.end = self.end.max(event.at());
        }

        // Most events are about messages, and few metrics need them, so they take a shorter path.
        if let Event::Sent { .. } | Event::Received { .. } | Event::Fate(_) = event {
            return self.observe_message(event);
        }

        // The shared state comes first, because the metrics read it.
        self.messages.observe(event);
        self.phases.observe(event);
        let verdict = self.judge.observe(event);
        self.holdings.observe(event, &self.judge);
        self.appended.observe(event, &self.holdings);

        let mut place = None;
        let mut key = None;
        let mut whole = None;
        let mut is_closing_read = false;
        match event {
            Event::Invoked(write) => key = self.judge.number(&write.key),
            Event::Returned(operation) => {
                key = self.judge.number(&operation.key);
                whole = self.parts.add(operation);
                self.operations += 1;
                self.timed_by_nodes += u64::from(operation.is_timed_by_node());
                self.off_replica_reads += u64::from(operation.status == Operation::NOT_A_REPLICA);
                is_closing_read = self.facts.is_closing_read(operation);
                if operation.purpose.is_measured() && !is_closing_read {
                    let due = self.phases.due(operation);
                    let client = Some(operation.id.issuer());
                    place = self
                        .phases
                        .place(due)
                        .map(|_| self.scopes.place(&self.phases, client, due));
                    self.early += u64::from(place.is_none());
                }
            }
            _ => {}
        }
        let chains = self.chains.as_mut();
        let causality = chains.and_then(|chains| chains.observe(event, key, &self.judge));
        let measured_whole = whole.as_deref().filter(|_| place.is_some());
        let multi_key_verdict = measured_whole.and_then(|whole| self.judge_whole(whole));
        let seen = ObservedEvent {
            event,
            phases: &self.phases,
            scopes: &self.scopes,
            memory: self.memory,
            place,
            is_closing_read,
            key,
            message: None,
            verdict: verdict.as_ref(),
            causality,
            could_miss_cause: causality.is_some()
                && place.is_some()
                && self.could_miss_cause(event, key),
            whole: measured_whole,
            multi_key_verdict: multi_key_verdict.as_ref(),
            judge: &self.judge,
            holdings: &self.holdings,
        };

        // These metrics follow events of many kinds.
        self.plain.observe(&seen);
        self.arrivals.observe(&seen);
        self.coverage.observe(&seen);
        self.occurrences.observe(&seen);
        self.convergence.observe(&seen);
        self.repair.observe(&seen);
        // Without every event, causes can only be likely, and only for other stores.
        if self.facts.detail >= DetailLevel::Faults {
            self.causes.observe(&seen);
        }
        if self.facts.detail >= DetailLevel::Arrivals {
            self.remote_visible.observe(&seen);
        }
        if let Event::Upkeep(_) | Event::Machine { .. } = event {
            self.waiting_hints = self.repair.hints.totals().outstanding;
        }
        let levels = Levels {
            diverged_keys: self.convergence.diverged_keys(),
            waiting_hints: self.waiting_hints,
        };
        self.over_time.set_levels(&seen, self.end, levels);

        match event {
            Event::Stored(_) => {
                self.lag.observe(&seen);
                self.members.observe(&seen);
                self.divergence.observe(&seen);
            }
            Event::Invoked(_) => {
                self.atomicity.observe(&seen);
                self.failures.observe(&seen);
            }
            Event::Returned(_) => {
                // Which operations a fault touched is known only from the sending of their messages.
                if self.facts.detail == DetailLevel::All {
                    self.exposure.observe(&seen);
                }
                self.lag.observe(&seen);
                self.over_time.observe(&seen);
                self.atomicity.observe(&seen);
                self.availability.observe(&seen);
                self.staleness.observe(&seen);
                self.siblings.observe(&seen);
                self.latency.observe(&seen);
                self.multi_key.observe(&seen);
                self.failures.observe(&seen);
                self.freshness.observe(&seen);
                self.lost_writes.observe(&seen);
                self.sides.observe(&seen);
                self.per_node.observe(&seen);
                self.lifecycle.observe(&seen);
                self.sessions.observe(&seen);
                self.stale_reads.observe(&seen);
                if let Some(causes) = &self.causes
                    && self.facts.detail == DetailLevel::All
                {
                    self.multi_key.count_causes(&seen, causes.evidence());
                }
                self.explain_stale_read();
            }
            Event::Placed { .. }
            | Event::Refused { .. }
            | Event::Upkeep(_)
            | Event::Fault(_)
            | Event::Machine { .. }
            | Event::Milestone { .. }
            | Event::Gap(_) => {
                self.exposure.observe(&seen);
                self.lag.observe(&seen);
                self.members.observe(&seen);
                self.divergence.observe(&seen);
                self.over_time.observe(&seen);
                self.failures.observe(&seen);
                self.detection.observe(&seen);
                self.sides.observe(&seen);
                self.per_node.observe(&seen);
                self.gaps.observe(&seen);
            }
            // These have taken the shorter path above.
            Event::Sent { .. } | Event::Received { .. } | Event::Fate(_) => {}
        }
    }

    /// The message that the latest event is about, if any.
    #[must_use]
    pub fn latest_message(&self) -> Option<&Message> {
        self.messages.latest()
    }

    /// True if `read` has just returned, and has a row in `stale.csv`.
    #[must_use]
    pub fn lists_as_stale(&self, read: OperationId) -> bool {
        self.stale_reads.ends_with(read)
    }

    /// Returns the cause of a stale read that has just returned, and the newest write that it missed. Returns `None` unless `read` is the
    /// first stale read with that cause and that fault.
    #[must_use]
    pub fn first_example(&self, read: OperationId) -> Option<(&Attribution, OperationId)> {
        self.causes.as_ref()?.first_example(read)
    }

    /// True if the figures may differ from those of a full run. With `figures = "reported"`, a run may ignore what replicas store. That
    /// matters if a delete got no answer, if a write of the initial keys failed, or if reads missed old writes until the load ended.
    fn misses_stored_events(&self) -> bool {
        let selection = self.facts.selection.as_ref();
        let ignores_them = self.facts.detail < DetailLevel::Arrivals
            && selection.is_some_and(|selection| selection.detail() < DetailLevel::Arrivals);
        let may_grow_staler = || {
            let last = self.phases.all(self.end).pop();
            last.is_some_and(|last| self.stale_reads.late_reads(&last).any(|(_, is_old)| is_old))
        };
        ignores_them
            && (self.judge.has_unanswered_delete()
                || self.coverage.has_failed_initial_write()
                || may_grow_staler())
    }

    /// Checks a read of several keys for anomalies. `None` if the run computes only the figures in its plan, and none needs this check.
    fn judge_whole(&self, read: &WholeOperation) -> Option<MultiKeyVerdict> {
        if !self.facts.runs(&OptionalMetric::MultiKeyReads) {
            return None;
        }
        MultiKeyVerdict::of(read, &self.judge, self.chains.as_ref()?)
    }

    /// True if the event is a read that could miss a causal dependency: its client has already seen an effect of some write to the key.
    /// `key` is the key's number.
    fn could_miss_cause(&self, event: &Event, key: Option<usize>) -> bool {
        match (event, key, &self.chains) {
            (Event::Returned(read), Some(key), Some(chains)) => chains.knows_cause_in(read, key),
            _ => false,
        }
    }

    /// Adds the cause of the latest stale read to its row in `stale.csv`, if the cause is known.
    fn explain_stale_read(&mut self) {
        if let Some(causes) = &self.causes
            && (self.facts.detail >= DetailLevel::All || causes.is_outside())
            && let Some(last) = causes.last()
        {
            self.stale_reads.explain(last);
        }
    }

    /// Passes an event about a message (sent, received, or handled by the network) to the few metrics that need it.
    fn observe_message(&mut self, event: &Event) {
        let seen = ObservedEvent {
            event,
            phases: &self.phases,
            scopes: &self.scopes,
            memory: self.memory,
            place: None,
            is_closing_read: false,
            key: None,
            message: self.messages.observe(event),
            verdict: None,
            causality: None,
            could_miss_cause: false,
            whole: None,
            multi_key_verdict: None,
            judge: &self.judge,
            holdings: &self.holdings,
        };
        self.plain.observe(&seen);
        if let Event::Fate(_) = event {
            self.over_time.observe(&seen);
            self.exposure.observe(&seen);
        }
        if let Event::Received { .. } = event {
            self.legs.observe(&seen);
            self.arrivals.observe(&seen);
        } else {
            self.repair.observe(&seen);
        }
        self.failures.observe(&seen);
        if self.facts.detail >= DetailLevel::Faults {
            self.causes.observe(&seen);
        }
    }
}
