//! Every number that the report, the plots and the terminal show for a run. Written to `metrics.json`.

mod atomicity;
mod causes;
mod convergence;
mod freshness;
mod gaps;
mod members;
mod multi_key;
mod nodes;
mod selection;
mod sessions;
mod store;
mod summary_row;
mod value;
mod writes;

pub use atomicity::Atomicity;
pub use causes::{CauseRow, Causes, CureRow, FailureRow};
pub use convergence::ReplicaComparison;
pub use convergence::{
    Convergence, HintCounts, LostWrites, OtherHintEnds, RepairPath, Repairs, ReplicationLag,
};
pub use freshness::{Arrivals, Freshness, TVisibility, ZERO_AGE_MS};
pub use gaps::GapFigures;
pub use members::MemberChange;
pub use multi_key::{AnomalyCauseRow, AnomalyFigures, MultiKeyFigures};
pub use nodes::NodeRequests;
pub use selection::{FigureSelection, LEFT_OUT};
pub use sessions::{GuaranteeFigures, SessionShare};
pub use store::StoreTraits;
pub use summary_row::{IntervalKind, SummaryRow};
pub use value::{EXAMPLES, NamedValue, Value};
pub use writes::{Divergence, LossEpisode, WriteLifecycle};

use crate::oracle::OracleResult;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::NonZero;
use tidemark_core::event::{DetailLevel, FaultSpan, FaultType, Milestone, OperationKind, Outcome};
use tidemark_history::ClockFigures;
use tidemark_stats::rate::{DistributionSummary, OneWayDelay, Rate};
use tidemark_stats::words::after_fault;
use tidemark_verdict::{Coverage, Incident};

/// All figures of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Figures {
    /// The plan, the seed and the course of the run.
    pub run: RunFigures,
    /// The kind of store that was tested. `None` in the figures of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreTraits>,
    /// The figures that the run computed, if its plan asked for only some of them. `None` if the run computed all figures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selection: Option<FigureSelection>,
    /// The faults, in order of their start.
    pub faults: Vec<FaultFigures>,
    /// The whole measured time, as one phase named [`WHOLE`].
    pub whole: PhaseFigures,
    /// The measured time, split wherever a fault began or ended.
    pub phases: Vec<PhaseFigures>,
    /// The phases that others interrupt, as happens with repeating faults, each with its total length in seconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub interrupted_phases: BTreeMap<String, f64>,
    /// The spans of time that the plan has named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<PhaseFigures>,
    /// For each phase: the load, the traffic, the mean numbers of diverged keys and waiting hints, and the strategies' counters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rates: Vec<RateFigure>,
    /// The measured time in bins of equal length.
    pub over_time: Vec<TimeBin>,
    /// The probability that a read is fresh, by the time since the last write, and the t-visibility that follows from it.
    pub freshness: Freshness,
    /// Latency from the intended start, by kind, outcome and phase.
    pub latency: Vec<LatencyRow>,
    /// The number of reads that returned each number of versions, in ascending order of versions.
    pub siblings: Vec<SiblingCount>,
    /// The figures that are a single share, mean or distribution, each with its name.
    pub values: Vec<NamedValue>,
    /// How many reads broke each session guarantee. Empty, and left out of `metrics.json`, if they were not checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guarantees: Vec<GuaranteeFigures>,
    /// What became of acknowledged writes, judging by later reads.
    #[serde(default)]
    pub lifecycle: WriteLifecycle,
    /// Why reads were stale, and what brought the missing writes to the replica.
    #[serde(default = "not_computed")]
    pub causes: MaybeMeasured<Causes>,
    /// Why operations did not succeed, the most frequent reason first. `None` in the figures of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failures: Option<Vec<FailureRow>>,
    /// How many operations were timed only by the node that was asked, and not at the client. `None` if there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timed_by_nodes: Option<NonZero<u64>>,
    /// The reads that were not judged, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unjudged_reads: Option<UnjudgedReads>,
    /// The figures of operations that read or write several keys. `None` if the run had no such operations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub multi_key: Option<MultiKeyFigures>,
    /// How far keys were from linearizable.
    #[serde(default = "not_computed")]
    pub atomicity: MaybeMeasured<Atomicity>,
    /// For how long replicas differed.
    #[serde(default = "not_computed")]
    pub divergence: MaybeMeasured<Divergence>,
    /// One-way delays between nodes, for the four legs of the WARS model: write, acknowledgement, read and response.
    pub legs: MaybeMeasured<Vec<OneWayDelay>>,
    /// Acknowledged writes that no replica holds any more.
    pub lost_writes: MaybeMeasured<LostWrites>,
    /// For a store other than Tidemark's own: the lost writes, grouped by the faults around them, the largest group first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub loss_episodes: Vec<LossEpisode>,
    /// True if no later write can hide a lost one, because every write adds to a set or is a compare-and-set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shows_every_loss: bool,
    /// Membership changes, in chronological order.
    pub member_changes: Vec<MemberChange>,
    /// How long replicas took to converge after everything was healed.
    pub convergence: MaybeMeasured<Convergence>,
    /// What repair did, and what it cost.
    pub repairs: MaybeMeasured<Repairs>,
    /// The numbers of hints that were merged, passed on or lost. `repairs` counts those that were delivered, expired or are outstanding.
    #[serde(default, skip_serializing_if = "OtherHintEnds::is_empty")]
    pub other_hint_ends: OtherHintEnds,
    /// Repair messages sent while all replicas were equal and no operations were issued; 0 if all is well.
    pub repairs_at_idle: MaybeMeasured<u64>,
    /// Time from a write's completion until its first, second, … replica held it.
    pub replication_lag: MaybeMeasured<Vec<ReplicationLag>>,
    /// How well crashes were detected.
    pub detection: MaybeMeasured<Detection>,
    /// Availability on each side of the partitions that split nodes into groups.
    #[serde(default)]
    pub sides: Vec<SideFigures>,
    /// The values that theory predicts, beside the measured ones.
    #[serde(default)]
    pub oracles: Vec<OracleResult>,
    /// Events that are missing from the history.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<GapFigures>,
    /// The clocks, other than the observer's own, that supplied event times, and how those times were corrected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clocks: Vec<ClockFigures>,
    /// How thoroughly the run tested the store: how many chances each checked property had to fail, and whether every fault had its effect.
    /// `None` in the figures of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
    /// Problems with the service as a whole: the initial keys could not be written, or the store did not recover.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub service_incidents: Vec<Incident>,
    /// What the figures above leave out.
    pub excluded: Vec<ExcludedCount>,
}

impl Figures {
    /// The phases, the spans that the plan has named, and the whole measured time.
    pub fn spans(&self) -> impl Iterator<Item = &PhaseFigures> + Clone {
        self.phases.iter().chain(&self.windows).chain([&self.whole])
    }

    /// For how many seconds a phase lasted.
    pub(crate) fn length_s(&self, phase: &PhaseFigures) -> f64 {
        let interrupted = self.interrupted_phases.get(&phase.name).copied();
        interrupted.unwrap_or(phase.until_s - phase.from_s)
    }
}

/// The value of a figure that is missing from the stored results of an earlier release.
fn not_computed<T>() -> MaybeMeasured<T> {
    MaybeMeasured::Missing("it was not computed when the run was observed".to_owned())
}

/// A figure, or the reason why there is none.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MaybeMeasured<T> {
    /// The figure.
    Known(T),
    /// Why the figure could not be computed.
    Missing(String),
}

impl PhaseFigures {
    /// A readable label of the phase, for tables and plots. A plan's goals and the result files use the field `name` instead.
    #[doc(hidden)]
    pub fn label(&self) -> String {
        let after = after_fault(&self.name).filter(|_| !self.fault);
        after.unwrap_or_else(|| self.name.clone())
    }
}

impl<T> MaybeMeasured<T> {
    /// Returns the figure, if there is one.
    pub fn known(&self) -> Option<&T> {
        match self {
            Self::Known(value) => Some(value),
            Self::Missing(_) => None,
        }
    }

    /// Returns the reason, if the figure is missing.
    pub fn missing(&self) -> Option<&str> {
        match self {
            Self::Known(_) => None,
            Self::Missing(reason) => Some(reason),
        }
    }

    /// Applies `f` to the figure, or keeps the reason.
    pub fn map<U>(&self, f: impl FnOnce(&T) -> U) -> MaybeMeasured<U> {
        match self {
            Self::Known(value) => MaybeMeasured::Known(f(value)),
            Self::Missing(reason) => MaybeMeasured::Missing(reason.clone()),
        }
    }
}

/// The plan, the seed and the course of the run. Times are seconds since the run's epoch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunFigures {
    /// The name of the plan that was run.
    pub plan: String,
    /// `real` or `sim`.
    pub backend: String,
    /// The seed.
    pub seed: u64,
    /// How much detail of the run's events was kept.
    pub detail: DetailLevel,
    /// The last milestone that the run reached. If the run was interrupted, it is `Started`, `Healed` or `None`.
    pub ended: Option<Milestone>,
    /// When measured time began.
    pub from_s: f64,
    /// When measured time ended: everything was healed, or the run broke off.
    pub until_s: f64,
    /// Time of the last event.
    pub ended_s: f64,
    /// The most by which two clients' clocks can differ, in milliseconds. Ages are no more precise than this.
    pub clock_error_ms: f64,
    /// Operations that returned, whatever their purpose.
    pub operations: u64,
    /// Writes that began and never returned; their outcome is unknown.
    pub unfinished: u64,
    /// Number of events of all kinds.
    pub events: u64,
    /// True if operations were sent by hand. Such operations belong to no client, but to the node that was asked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_hand: bool,
}

/// A fault, and what it touched.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultFigures {
    /// The fault's name in the plan.
    pub name: String,
    /// The kind of network rule, machine fault or membership change, such as `partition`.
    pub kind: String,
    /// The nodes or links that it applies to, in words.
    pub about: String,
    /// When the fault began, in seconds since the run's epoch.
    pub from_s: f64,
    /// When the fault ended, in seconds since the run's epoch.
    pub until_s: f64,
    /// Messages touched by the fault.
    pub messages: MaybeMeasured<u64>,
    /// Operations of the load that had a message touched by the fault.
    pub operations: MaybeMeasured<u64>,
    /// How often the fault changed the state of a machine, for example by crashing it. For a membership change, this is how often a node
    /// adopted a new member list.
    pub machines: u64,
    /// Whether the fault affected no message and no machine, in which case the run says nothing about it.
    pub vacuous: MaybeMeasured<bool>,
}

impl FaultFigures {
    /// Returns the fault's kind as an enum.
    #[doc(hidden)]
    #[must_use]
    pub fn fault_type(&self) -> FaultType {
        FaultType::from_name(&self.kind)
    }
}

impl FaultFigures {
    /// True if the fault is a partition that closes connections.
    #[must_use]
    pub fn closes_connections(&self) -> bool {
        self.about.contains(FaultSpan::CLOSES)
    }
}

/// A span of the measured time, and what clients saw in it. An operation belongs to the phase in which it started.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PhaseFigures {
    /// Names of the faults in force, joined by ` + `; `quiet` before the first fault, `between faults` between the repetitions of one,
    /// and `after <fault>` once none is left.
    pub name: String,
    /// When the phase began, in seconds since the run's epoch.
    pub from_s: f64,
    /// When the phase ended, in seconds since the run's epoch.
    pub until_s: f64,
    /// Whether a fault was in force.
    pub fault: bool,
    /// Operations of the load.
    pub operations: u64,
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that failed: they did not take effect.
    pub failed: u64,
    /// Operations whose outcome is unknown: they may have taken effect.
    pub unknown: u64,
    /// Successful operations among all operations.
    pub availability: Rate,
    /// Successful reads among all reads.
    pub reads_available: Rate,
    /// Successful writes among all writes.
    pub writes_available: Rate,
    /// Reads that could have been stale: a write of their key was complete when they started.
    pub reads: u64,
    /// The share of stale reads among the reads that could have been stale, judged by the rule that fits the store. This is the headline
    /// figure.
    pub stale: Rate,
    /// The share of stale reads if writes are ordered only by real time, as in a store with one value per key.
    pub stale_single_value: Rate,
    /// The number of judged reads that overlapped a write of their key, so that either answer is correct.
    pub concurrent: u64,
    /// t-staleness: how long the oldest write that a stale read missed had been complete.
    pub t_staleness_ms: Option<DistributionSummary>,
    /// k-staleness: how many complete writes a stale read missed.
    pub k_staleness: Option<DistributionSummary>,
    /// How long reads in this phase kept missing writes of earlier phases. This is the time in seconds from the start of the phase to the
    /// start of the last such read.
    #[serde(default)]
    pub caught_up_s: Option<f64>,
    /// Reads that returned more than one version, among all successful reads.
    pub siblings: Rate,
    /// Messages handed to the network.
    pub messages: MaybeMeasured<u64>,
    /// Messages touched by a fault.
    pub messages_touched: MaybeMeasured<u64>,
    /// Operations that had a message touched by a fault.
    pub operations_touched: MaybeMeasured<u64>,
}

/// One figure of one phase that comes from counting: a rate, a mean over time, or a total.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RateFigure {
    pub metric: String,
    pub phase: String,
    pub value: Option<f64>,
    /// The number of operations that the workload offered in the figure's phase.
    pub count: u64,
}

/// One bin of the measured time.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct TimeBin {
    /// When the bin began, in seconds since the run's epoch.
    pub from_s: f64,
    /// When the bin ended, in seconds since the run's epoch.
    pub until_s: f64,
    /// The number of measured operations that started in the bin.
    pub operations: u64,
    /// The share of the bin's operations that succeeded.
    pub availability: Rate,
    /// Stale reads among the reads that could have been stale.
    pub stale: Rate,
}

/// The latencies of one kind of operation with one outcome in one phase.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LatencyRow {
    /// The kind.
    pub kind: OperationKind,
    /// The outcome.
    pub outcome: Outcome,
    /// The phase's name, or [`WHOLE`].
    pub phase: String,
    /// Latency from the intended start, in milliseconds.
    pub ms: DistributionSummary,
    /// The full latency distribution, as pairs (share of operations, ms). It is empty unless the row covers the whole run.
    pub percentiles: Vec<(f64, f64)>,
}

/// How many successful reads returned this many versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are named for what they hold")]
pub struct SiblingCount {
    pub versions: u64,
    pub reads: u64,
}

/// How soon crashes were detected, and how often a running node was believed to be down.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Detection {
    /// Crashes of nodes that at least one other node monitored.
    pub crashes: u64,
    /// The share of crashes that were detected before the crashed node restarted or the run ended. A crash counts once for each node that
    /// monitored the crashed one.
    pub detected: Rate,
    /// Time from a crash until the first node detected it.
    pub first_ms: Option<DistributionSummary>,
    /// Time from a crash until each monitoring node detected it.
    pub each_ms: Option<DistributionSummary>,
    /// Time from a crash until the last monitoring node detected it.
    pub all_ms: Option<DistributionSummary>,
    /// Time from a crash until the first probe of the crashed node failed; `None` without probes.
    pub first_failed_probe_ms: Option<DistributionSummary>,
    /// The mean time from a crash to the first failed probe, with each time rounded down to whole seconds. With a probe period of 1 s, this
    /// counts full periods.
    #[serde(default)]
    pub first_failed_probe_whole_s: Option<f64>,
    /// False positives in the measured time: how often a node began to believe that a running node was down.
    pub false_positives: u64,
    /// False positives per minute.
    pub false_positives_per_minute: Option<f64>,
    /// How long each false positive lasted, if it ended.
    pub false_positive_ms: Option<DistributionSummary>,
    /// False suspicions per minute: how often a running node was suspected.
    pub false_suspicions_per_minute: Option<f64>,
    /// Failed probes of running nodes, per minute.
    pub false_probes_per_minute: Option<f64>,
}

/// Availability for clients that asked the nodes on one side of a partition while it lasted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SideFigures {
    /// The partition's name in the plan.
    pub fault: String,
    /// The nodes on this side, separated by commas.
    pub nodes: String,
    /// The availability that theory predicts from where keys are placed: the share of requests whose keys have enough replicas on this
    /// side.
    pub expected: Option<f64>,
    /// Successful operations among all operations.
    pub available: Rate,
    /// Availability before the partition was detected: while the node that a client asked did not yet believe that all nodes across the
    /// partition were down.
    pub undetected: Rate,
    /// Availability after the partition was detected: while the node that a client asked believed that all nodes across the partition were
    /// down.
    pub detected: Rate,
}

/// Reads that count neither as stale nor as fresh, because the history lacks what their verdict depends on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnjudgedReads {
    /// The number of reads that were not judged.
    pub count: u64,
    /// The ID of the first read that was not judged.
    pub first: String,
    /// How many of the reads were not judged because it is unknown what a delete without a context removed.
    #[serde(default)]
    pub after_blind_deletes: u64,
}

/// A kind of operation, key or event that the figures leave out, and how often it occurred.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExcludedCount {
    /// A phrase that names what the figures leave out. It is printed directly after `count`.
    pub what: String,
    /// How many operations, keys or events of this kind the figures leave out.
    pub count: u64,
}

/// Name of the phase that covers the whole measured time.
pub const WHOLE: &str = "whole";
