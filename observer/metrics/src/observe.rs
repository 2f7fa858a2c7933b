//! Computes every figure of a run from its events, for both `tidemark run` and `tidemark observe`.

mod facts;
mod live;
mod loss_episodes;
mod objects;
pub mod oracles;
mod parts;
mod stale_reads;
mod windows;

pub use crate::metric::sides::Side;
pub use crate::phases::Window;
pub use facts::RunFacts;
pub use live::OnlineObserver;
pub use live::ReturnCallback;

use crate::coverage::run::RunCoverage;
use crate::figures::{Figures, MaybeMeasured, WHOLE};
use crate::judge::{Lookahead, StalenessJudge};
use crate::messages::{InFlightMessages, Message};
use crate::metric::arrivals::Arrivals;
use crate::metric::atomicity::Atomicity;
use crate::metric::availability::Availability;
use crate::metric::causes::Causes;
use crate::metric::convergence::Convergence;
use crate::metric::detection::Detection;
use crate::metric::divergence::Divergence as Windows;
use crate::metric::exposure::FaultExposure;
use crate::metric::failures::Failures;
use crate::metric::gaps::Gaps;
use crate::metric::lag::Lag;
use crate::metric::latency::Latency;
use crate::metric::legs::OneWayDelays;
use crate::metric::lifecycle::Lifecycle;
use crate::metric::lost_writes::LostWrites;
use crate::metric::members::MembershipChanges;
use crate::metric::over_time::OverTime;
use crate::metric::per_node::PerNode;
use crate::metric::per_site::PerSite;
use crate::metric::remote_visible::RemoteVisibility;
use crate::metric::repair::RepairTraffic;
use crate::metric::sessions::Sessions;
use crate::metric::siblings::Siblings;
use crate::metric::sides::PartitionSides;
use crate::metric::staleness::Staleness;
use crate::metric::{Metric, ObservedEvent, PlainMetrics, RunContext, freshness};
use crate::phases::{Phase, Phases};
use crate::replica_contents::ReplicaContents;
use crate::site::Sites;
use crate::{hlog, timeline};
use parts::{excluded, over_time, phase};
use stale_reads::StaleReads;
use std::io::Read;
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event, Operation};
use tidemark_history::{ClockFigures, EventReader, FILES, HistoryError, clocks};
use tidemark_stats::lookup::memory;
use windows::WindowObservers;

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
    let mut observation = RunObserver::new(facts.clone());
    let (mut events, mut ahead) = (events.into_iter(), Lookahead::default());
    while let Some(event) = ahead.next(&mut observation.judge, &mut events) {
        observation.observe(&event);
    }
    observation.report()
}

/// Computes the results of a run from files that [`tidemark_history::TableWriter`] wrote, given in the order of [`FILES`].
pub fn observe_files<R: Read>(
    facts: &RunFacts,
    files: [R; FILES.len()],
) -> Result<RunResults, HistoryError> {
    let mut observation = RunObserver::new(facts.clone());
    let (mut events, mut ahead) = (EventReader::new(files)?, Lookahead::default());
    while let Some(event) = ahead.try_next(&mut observation.judge, &mut events)? {
        observation.observe(&event);
    }
    let mut observed = observation.report();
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

/// A run as seen so far: does what [`observe`] does, one event at a time. It cannot look ahead, so it assumes that a write in flight
/// will be acknowledged. [`OnlineObserver`] waits for the outcome.
pub struct RunObserver {
    facts: RunFacts,
    memory: Duration,
    phases: Phases,
    sites: Sites,
    judge: StalenessJudge,
    plain: PlainMetrics,
    over_time: OverTime,
    windows: WindowObservers,
    waiting_hints: u64,
    atomicity: Atomicity,
    availability: Availability,
    staleness: Staleness,
    siblings: Siblings,
    freshness: freshness::Freshness,
    arrivals: Arrivals,
    latency: Latency,
    legs: OneWayDelays,
    exposure: FaultExposure,
    coverage: RunCoverage,
    lost_writes: LostWrites,
    members: MembershipChanges,
    convergence: Convergence,
    repair: RepairTraffic,
    lag: Lag,
    detection: Detection,
    sides: PartitionSides,
    per_node: PerNode,
    per_site: PerSite,
    remote_visible: RemoteVisibility,
    divergence: Windows,
    lifecycle: Lifecycle,
    gaps: Gaps,
    clocks: Vec<ClockFigures>,
    causes: Causes,
    failures: Failures,
    sessions: Sessions,
    stale_reads: StaleReads,
    holdings: ReplicaContents,
    messages: InFlightMessages,
    events: u64,
    operations: u64,
    /// Operations of the load that began before the measured time.
    early: u64,
    timed_by_nodes: u64,
    off_replica_reads: u64,
    end: Duration,
}

impl RunObserver {
    /// Starts without any events.
    #[must_use]
    pub fn new(facts: RunFacts) -> Self {
        let sites = &facts.sites;
        let clocks = clocks::figures(&facts.corrections);
        let time_scale = facts.time_scale;
        let ages = oracles::ages(&facts.oracles);
        Self {
            sides: PartitionSides::new(&facts.sides),
            sites: Sites::new(sites),
            per_node: PerNode::default(),
            per_site: PerSite::new(Sites::new(sites)),
            remote_visible: RemoteVisibility::new(Sites::new(sites)),
            atomicity: Atomicity::new(clocks::error_ms(&clocks)),
            clocks,
            memory: memory(time_scale),
            judge: StalenessJudge::new(facts.view),
            plain: PlainMetrics::new(facts.detail),
            over_time: OverTime::new(facts.time_step, time_scale, &facts.windows),
            windows: WindowObservers::new(&facts.windows),
            waiting_hints: 0,
            coverage: RunCoverage::new(facts.store, &facts.windows),
            causes: Causes::new(time_scale, facts.layout.clone()),
            failures: Failures::new(time_scale, facts.layout.clone()),
            facts,
            phases: Phases::default(),
            availability: Availability::default(),
            staleness: Staleness::default(),
            siblings: Siblings::default(),
            freshness: freshness::Freshness::new(ages.clone()),
            arrivals: Arrivals::new(ages),
            latency: Latency::default(),
            legs: OneWayDelays::default(),
            exposure: FaultExposure::default(),
            lost_writes: LostWrites::default(),
            members: MembershipChanges::default(),
            convergence: Convergence::default(),
            repair: RepairTraffic::default(),
            lag: Lag::default(),
            detection: Detection::default(),
            divergence: Windows::default(),
            lifecycle: Lifecycle::default(),
            gaps: Gaps::default(),
            sessions: Sessions::default(),
            stale_reads: StaleReads::default(),
            holdings: ReplicaContents::default(),
            messages: InFlightMessages::default(),
            events: 0,
            operations: 0,
            early: 0,
            timed_by_nodes: 0,
            off_replica_reads: 0,
            end: Duration::ZERO,
        }
    }

    /// Takes in the next event.
    pub fn observe(&mut self, event: &Event) {
        self.events += 1;
        if !matches!(event, Event::Fault(_)) {
            self.end = self.end.max(event.at());
        }
        let message = self.messages.observe(event, self.memory);
        if let Event::Sent { .. } | Event::Received { .. } | Event::Fate(_) = event {
            return self.observe_message(event, message);
        }
        self.phases.observe(event);
        let verdict = self.judge.observe(event);
        self.holdings.observe(event, &self.judge);
        let (mut place, mut key) = (None, None);
        match event {
            Event::Invoked(write) => key = self.judge.number(&write.key),
            Event::Returned(operation) => {
                key = self.judge.number(&operation.key);
                self.operations += 1;
                self.timed_by_nodes += u64::from(operation.is_timed_by_node());
                self.off_replica_reads += u64::from(operation.status == Operation::NOT_A_REPLICA);
                if operation.purpose.is_measured() {
                    place = self.phases.place(operation.invoked);
                    self.early += u64::from(place.is_none());
                }
            }
            _ => {}
        }
        let seen = ObservedEvent {
            event,
            phases: &self.phases,
            sites: &self.sites,
            memory: self.memory,
            place,
            key,
            message,
            verdict: verdict.as_ref(),
            judge: &self.judge,
            holdings: &self.holdings,
        };
        self.plain.observe(&seen);
        self.arrivals.observe(&seen);
        self.exposure.observe(&seen);
        self.repair.observe(&seen);
        // Without every event, causes can only be likely, and only for other stores.
        if self.facts.detail >= DetailLevel::Faults {
            self.causes.observe(&seen);
        }
        self.lag.observe(&seen);
        self.coverage.observe(&seen);
        if self.facts.detail >= DetailLevel::Arrivals {
            self.remote_visible.observe(&seen);
        }
        self.members.observe(&seen);
        self.convergence.observe(&seen);
        self.divergence.observe(&seen);
        if let Event::Upkeep(_) | Event::Machine { .. } = event {
            self.waiting_hints = self.repair.hints.totals().0.outstanding;
        }
        let levels = [self.convergence.diverged_keys(), self.waiting_hints];
        self.over_time.set_levels(&seen, self.end, levels);
        if matches!(event, Event::Stored(_)) {
            return;
        }
        self.over_time.observe(&seen);
        self.windows.observe(&seen);
        self.atomicity.observe(&seen);
        self.availability.observe(&seen);
        self.failures.observe(&seen);
        self.staleness.observe(&seen);
        self.siblings.observe(&seen);
        self.freshness.observe(&seen);
        self.latency.observe(&seen);
        self.lost_writes.observe(&seen);
        self.detection.observe(&seen);
        self.sides.observe(&seen);
        self.per_node.observe(&seen);
        self.per_site.observe(&seen);
        self.lifecycle.observe(&seen);
        self.gaps.observe(&seen);
        self.sessions.observe(&seen);
        self.stale_reads.observe(&seen);
        let has_causes = self.facts.detail >= DetailLevel::All || self.causes.is_outside();
        if let Some(last) = self.causes.last().filter(|_| has_causes) {
            self.stale_reads.explain(last);
        }
    }

    /// The results so far.
    #[must_use]
    pub fn report(&self) -> RunResults {
        let phases = self.phases.all(self.end);
        let run = RunContext {
            seed: self.facts.seed,
            nodes: self.facts.nodes,
            has_hidden_keys: self.facts.has_hidden_keys,
            detail: self.facts.detail,
            phases: &phases,
            course: &self.phases,
            faults: self.phases.spans(),
            healed: self.phases.healed(),
            end: self.end,
            judge: &self.judge,
            holdings: &self.holdings,
        };
        let served = self.availability.report(&run);
        let stale = self.staleness.report(&run);
        let siblings = self.siblings.report(&run);
        let exposed = self.exposure.report(&run);
        let convergence = self.convergence.report(&run);
        let equal_after = convergence.known().and_then(|known| known.after_heal_s);
        let whole = Phase {
            name: WHOLE.to_owned(),
            from: self.phases.started(),
            until: phases.last().map_or(self.end, |last| last.until),
            fault: false,
        };
        let parts = phases.iter().zip(&served.phases).zip(&stale.phases);
        let parts = parts.zip(&siblings.several.parts).zip(&exposed.phases);
        let (episodes, lost) = loss_episodes::of(&self.lifecycle, &run).unzip();
        let (coverage, service_incidents) = self.coverage.report(&run);
        let mut figures = Figures {
            store: self.facts.store,
            coverage: Some(coverage),
            service_incidents,
            windows: Vec::new(),
            rates: self.over_time.rates(&run),
            run: self.run_figures(&whole),
            faults: exposed.faults,
            whole: phase(
                &whole,
                &served.whole,
                &stale.whole,
                siblings.several.whole,
                &exposed.whole,
            ),
            phases: parts
                .map(|((((span, served), stale), several), exposed)| {
                    phase(span, served, stale, *several, exposed)
                })
                .collect(),
            over_time: over_time(&whole, &served, &stale),
            freshness: self.freshness_figures(&run),
            latency: self.latency.report(&run),
            siblings: siblings.counts,
            values: self.plain.report(&run),
            guarantees: self.sessions.report(&run),
            lifecycle: self.lifecycle.report(&run),
            causes: self.causes.report(&run),
            failures: Some(self.failures.report(&run)),
            timed_by_nodes: self.timed_by_nodes.try_into().ok(),
            unjudged_reads: stale.unjudged.clone(),
            atomicity: MaybeMeasured::Known(self.atomicity.report(&run)),
            divergence: self.divergence_figures(&run),
            legs: self.legs.report(&run),
            lost_writes: self.lost_writes.report(&run),
            shows_every_loss: false,
            loss_episodes: episodes.unwrap_or_default(),
            sides: self.sides.report(&run),
            oracles: Vec::new(),
            member_changes: self.members.report(&run),
            convergence,
            repairs: self.repair.report(&run),
            other_hint_ends: self.repair.hints.totals().1,
            repairs_at_idle: self.repair.at_idle(&run, equal_after),
            replication_lag: self.lag.report(&run),
            detection: self.detection.report(&run),
            gaps: self.gaps.report(&run),
            clocks: self.clocks.clone(),
            excluded: excluded(&[
                (
                    "reads of keys that had no complete write yet",
                    stale.nothing_written,
                ),
                ("reads of values whose writes are unknown", stale.unmatched),
                (
                    "reads that were not judged, because it is unknown what a write replaced",
                    stale.unjudged.as_ref().map_or(0, |reads| reads.count) - stale.unmatched,
                ),
                (
                    "local reads at a node that is not a replica of the key",
                    self.off_replica_reads,
                ),
                ("operations during the warm-up", self.early),
                ("writes whose outcome is missing", self.judge.unfinished()),
                (
                    "keys not checked for lost writes, because a node holds a value of unknown origin",
                    self.judge.strange_keys(|key| self.holdings.versions(key)),
                ),
                (
                    "keys not fully checked for lost writes, because it is unknown what a write replaced",
                    (self.judge).keys_with_unknown_replacements(|key| self.holdings.versions(key)),
                ),
                (
                    "reads that may be staler than reported, because older operations are no \
                     longer in memory",
                    stale.at_least,
                ),
                (
                    "empty reads that count as fresh, because a delete that timed out may have happened",
                    stale.excused,
                ),
                (
                    "contexts and responses skipped because their operations are too old to track",
                    self.judge.forgotten(),
                ),
                (
                    "writes left out of the analysis: it tracks at most a million missed or unknown writes",
                    self.lifecycle.left_out()
                        + self.plain.left_out()
                        + self.remote_visible.left_out(),
                ),
            ]),
        };
        figures.values.extend(self.remote_visible.report(&run));
        figures.values.extend(self.per_site.report(&run));
        figures.values.extend(self.per_node.report(&run));
        figures.values.extend(self.convergence.last_reads(&run));
        figures.excluded.extend(excluded(&self.plain.excluded()));
        figures.values.extend(self.over_time.timing_values(&run));
        let of_windows = self.windows.report(&run, &mut figures);
        figures.oracles = oracles::check_run(&self.facts.oracles, &figures);
        let mut files = self.latency.hgrm();
        let mut distributions = self.latency.distributions(&run);
        distributions.extend(self.staleness.distributions(&run));
        distributions.push(("t_star".to_owned(), self.arrivals.t_star()));
        distributions.extend(self.detection.distributions());
        distributions.extend(self.remote_visible.distribution());
        distributions.extend(
            of_windows
                .into_iter()
                .chain(self.over_time.distributions(&run)),
        );
        let bins = serde_json::to_string(&self.over_time.timeline(&run));
        files.push((timeline::FILE.to_owned(), bins.expect("its keys are text")));
        let log = hlog::write(whole.from, whole.until - whole.from, &distributions);
        files.push((hlog::FILE.to_owned(), log));
        files.push((stale_reads::FILE.to_owned(), self.stale_reads.report(&run)));
        files.extend(lost.map(|table| (loss_episodes::FILE.to_owned(), table)));
        files.extend(self.plain.files(&run));
        RunResults { figures, files }
    }
}

impl RunObserver {
    /// Shows an event about a message to the metrics that look at such events.
    fn observe_message(&mut self, event: &Event, message: Message) {
        let seen = ObservedEvent {
            event,
            phases: &self.phases,
            sites: &self.sites,
            memory: self.memory,
            place: None,
            key: None,
            message,
            verdict: None,
            judge: &self.judge,
            holdings: &self.holdings,
        };
        self.plain.observe(&seen);
        if let Event::Fate(_) = event {
            self.over_time.observe(&seen);
            self.exposure.observe(&seen);
        } else {
            self.legs.observe(&seen);
        }
        if let Event::Received { .. } = event {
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
