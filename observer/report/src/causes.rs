//! Why reads were stale or fractured, why operations failed and why writes were lost: the measured causes, counted and in words.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use tidemark_core::id::OperationId;
use tidemark_metrics::catalog::LOST_WRITES;
use tidemark_metrics::cause::{AnomalyCause, Cause, FailureCause, FailureReason};
use tidemark_metrics::definition::{FigureDefinition, FigureName, Subject, Unit};
use tidemark_metrics::measured::{AnomalyCauseRow, Causes, FailureRow};
use tidemark_metrics::multi_key::ReadAnomaly;
use tidemark_metrics::sweep::RunSummary;
use tidemark_stats::words::{count, counted, sentence};

/// How often each cause of one kind of harm was found, the most frequent first.
pub(crate) struct CauseCounts {
    harm: Harm,
    causes: Vec<CauseCount>,
    /// The site and the phase that the counts are limited to, as words that follow a noun. Empty for the whole run.
    scope: String,
}

/// What the observer finds causes for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    StaleReads,
    Failures,
    LostWrites,
}

/// How many reads or operations had one cause.
struct CauseCount {
    /// The cause as a clause that begins with "because", or stands in the place of one.
    clause: String,
    /// The cause in two or three words, for a table.
    brief: &'static str,
    count: u64,
}

impl Harm {
    /// The harm whose causes explain a bad value of `figure`, if any does.
    pub(crate) fn behind(figure: &FigureDefinition<'_>) -> Option<Self> {
        match figure.subject() {
            Subject::Staleness | Subject::Freshness => Some(Self::StaleReads),
            Subject::Availability | Subject::Throughput => Some(Self::Failures),
            Subject::LostWrites => Some(Self::LostWrites),
            _ => None,
        }
    }

    /// The figure whose site and phase say where to count this harm: the first of the `shown` ones that it explains, or else the first.
    pub(crate) fn scope_among<'a>(
        self,
        shown: &[FigureDefinition<'a>],
    ) -> Option<FigureDefinition<'a>> {
        let explained = shown
            .iter()
            .find(|figure| Self::behind(figure) == Some(self));
        explained.or(shown.first()).copied()
    }

    /// Counts the causes in all of these runs, within the site and the phase of `figure` if there is one.
    pub(crate) fn causes(
        self,
        figure: Option<FigureDefinition<'_>>,
        runs: &BTreeMap<u64, RunSummary>,
    ) -> CauseCounts {
        let scope = FigureName::parse(figure.map_or("", |figure| figure.name));
        let of_run = |run: &RunSummary| {
            let events = |figure: &str| events_in(run, &FigureName { figure, ..scope }.to_string());
            match self {
                Self::StaleReads => {
                    let of_cause =
                        |cause: Cause| stale_reads(&run.causes, cause, events(&cause.figure()));
                    Vec::from(Cause::ALL.map(of_cause))
                }
                // Only the table of the whole run has the reasons that nodes gave.
                Self::Failures if scope.site.or(scope.phase).is_none() => Vec::from_iter(
                    run.failures
                        .iter()
                        .map(|row| failures(&row.reason, row.operations)),
                ),
                Self::Failures => Vec::from(FailureCause::ALL.map(|cause| {
                    let mut alike = run.failures.iter().filter(|row| row.reason.cause == cause);
                    let reason = FailureReason {
                        is_likely: alike.any(|row| row.reason.is_likely),
                        ..FailureReason::new(cause, None)
                    };
                    failures(&reason, events(&cause.figure()))
                })),
                Self::LostWrites => lost_writes(events),
            }
        };
        CauseCounts {
            scope: figure
                .map(|figure| figure.scope_in_words())
                .unwrap_or_default(),
            ..CauseCounts::new(self, runs.values().flat_map(of_run))
        }
    }
}

impl CauseCounts {
    /// Adds up the counts of each cause, whichever fault was behind it. The report names the faults.
    fn new(harm: Harm, counts: impl Iterator<Item = CauseCount>) -> Self {
        let mut causes: Vec<CauseCount> = Vec::new();
        for cause in counts.filter(|cause| cause.count > 0) {
            match causes.iter_mut().find(|known| known.clause == cause.clause) {
                Some(known) => known.count += cause.count,
                None => causes.push(cause),
            }
        }
        causes.sort_by_key(|cause| Reverse(cause.count));
        Self {
            harm,
            causes,
            scope: String::new(),
        }
    }

    /// The main causes in a few words each.
    pub(crate) fn briefs(&self) -> impl Iterator<Item = &'static str> {
        self.main().map(|cause| cause.brief)
    }

    /// A sentence like "1,373 of 1,385 stale reads happened because …". `None` if no cause was found.
    pub(crate) fn sentence(&self) -> Option<String> {
        self.statement().map(|statement| sentence(&statement))
    }

    /// Like [`Self::sentence`], in lower case and without a full stop.
    pub(crate) fn statement(&self) -> Option<String> {
        let mut main = self.main();
        let first = main.next()?;
        let of_all = |nouns| match self.total() {
            1 => counted(1, nouns),
            total if total == first.count => format!("all {}", counted(total, nouns)),
            total => format!("{} of {}", count(first.count), counted(total, nouns)),
        };
        let (cases, verb) = match self.harm {
            Harm::StaleReads => (of_all("stale reads"), "happened"),
            Harm::Failures => (counted(first.count, "operations"), "failed"),
            Harm::LostWrites => (of_all("lost writes"), "vanished"),
        };
        let second = main.map(|second| format!(", and {} {}", count(second.count), second.clause));
        Some(format!(
            "{cases}{} {verb} {}{}",
            self.scope,
            first.clause,
            String::from_iter(second)
        ))
    }

    /// The most frequent cause, and the next one if it is common too.
    fn main(&self) -> impl Iterator<Item = &CauseCount> {
        let total = self.total() as f64;
        let second = self.causes.get(1);
        let common = second.filter(|cause| cause.count as f64 >= COMMON * total);
        self.causes.first().into_iter().chain(common)
    }

    fn total(&self) -> u64 {
        self.causes.iter().map(|cause| cause.count).sum()
    }

    /// A line for each of the most frequent causes, and one for all the others.
    fn lines(mut self) -> Vec<String> {
        if self.causes.len() > MAX_LINES {
            let others = self.causes.split_off(MAX_LINES - 1);
            self.causes.push(CauseCount {
                clause: "for other reasons, which the report lists".to_owned(),
                brief: "",
                count: others.iter().map(|other| other.count).sum(),
            });
        }
        let verb = if self.harm == Harm::Failures {
            " failed"
        } else {
            ""
        };
        let line = |cause: &CauseCount| format!("{}{verb} {}", count(cause.count), cause.clause);
        self.causes.iter().map(line).collect()
    }
}

/// Lines like "129 because the write was still on its way to the replica", the most frequent cause first.
pub(crate) fn of_stale_reads(causes: &Causes) -> Vec<String> {
    let counts = (causes.rows.iter()).map(|row| stale_reads(causes, row.cause, row.reads));
    CauseCounts::new(Harm::StaleReads, counts).lines()
}

/// Lines like "383 failed because too few replicas could be reached", the most frequent cause first.
pub(crate) fn of_failures(rows: &[FailureRow]) -> Vec<String> {
    let counts = rows.iter().map(|row| failures(&row.reason, row.operations));
    CauseCounts::new(Harm::Failures, counts).lines()
}

/// Like [`of_stale_reads`], for reads that were fractured or were not a causal snapshot.
pub(crate) fn of_anomalies(rows: &[AnomalyCauseRow]) -> Vec<String> {
    let counts = rows.iter().map(|row| CauseCount {
        clause: format!("because {}", anomaly_cause(row.example.cause)),
        brief: "",
        count: row.reads,
    });
    CauseCounts::new(Harm::StaleReads, counts).lines()
}

/// The seed of one of these `runs` that had a stale read with the main cause of the `shown` figures, and that read. If the runs did not look
/// for causes, it is the first with a stale read, and the read is not known.
#[must_use]
pub fn typical_stale_read(
    shown: &[FigureDefinition<'_>],
    runs: &BTreeMap<u64, RunSummary>,
) -> Option<(u64, Option<OperationId>)> {
    let scope = Harm::StaleReads.scope_among(shown);
    let scope = FigureName::parse(scope.map_or("", |figure| figure.name));
    let reads_in = |run: &RunSummary, figure: &str| {
        events_in(run, &FigureName { figure, ..scope }.to_string())
    };
    let reads_with = |cause: &Cause| -> u64 {
        runs.values()
            .map(|run| reads_in(run, &cause.figure()))
            .sum()
    };
    let main_cause = Cause::ALL.into_iter().max_by_key(reads_with)?;
    let example = runs.iter().find_map(|(seed, run)| {
        let mut rows = run.causes.rows.iter();
        let row = rows.find(|row| row.cause == main_cause)?;
        Some((*seed, row.witnesses.first().copied()))
    });
    let mut with_stale_reads = runs.iter().filter(|(_, run)| reads_in(run, "stale") > 0);
    example.or_else(|| with_stale_reads.next().map(|(seed, _)| (*seed, None)))
}

/// The number of events behind a run's share or count with this `name`; 0 if the run lacks that figure.
pub(crate) fn events_in(run: &RunSummary, name: &str) -> u64 {
    let events = FigureDefinition::named(name).and_then(|figure| {
        let (value, observations) = run.value(&figure);
        let base = if figure.unit == Unit::Share {
            observations
        } else {
            1
        };
        Some((value? * base as f64).round() as u64)
    });
    events.unwrap_or(0)
}

fn stale_reads(causes: &Causes, cause: Cause, count: u64) -> CauseCount {
    let clause = match cause {
        // Another store reports no messages, so most of its stale reads have no visible cause.
        Cause::Unmatched if causes.is_likely => "while no network fault was in force".to_owned(),
        _ if causes.is_likely => format!("probably because {}", stale_read_cause(cause)),
        _ => format!("because {}", stale_read_cause(cause)),
    };
    let brief = match cause {
        Cause::Dropped => "message lost",
        Cause::InFlight => "write in flight",
        Cause::Fallback => "stand-in answered",
        Cause::Unmatched if !causes.is_likely => "unknown",
        _ => causes.words(cause),
    };
    CauseCount {
        clause,
        brief,
        count,
    }
}

fn failures(reason: &FailureReason, count: u64) -> CauseCount {
    CauseCount {
        clause: failure_reason(reason),
        brief: reason.cause.words(),
        count,
    }
}

/// The ways in which writes were lost; empty if none is known. `events` gives the number of writes behind a figure.
fn lost_writes(events: impl Fn(&str) -> u64) -> Vec<CauseCount> {
    let with_storage = events("lost_with_storage");
    let overwritten = events("overwritten_unseen");
    let others = events(LOST_WRITES).saturating_sub(with_storage + overwritten);
    let cause = |clause: &str, brief, count| CauseCount {
        clause: clause.to_owned(),
        brief,
        count,
    };
    if with_storage + overwritten == 0 {
        return Vec::new();
    }
    vec![
        cause(
            "because a node's storage did not keep them through a fault",
            "gone from storage",
            with_storage,
        ),
        cause(
            "because a client overwrote them without having seen them",
            "overwritten unseen",
            overwritten,
        ),
        cause("in a way that the history does not show", "unknown", others),
    ]
}

/// Why operations failed, as a clause that begins with "because" or "probably because".
pub(crate) fn failure_reason(reason: &FailureReason) -> String {
    match reason {
        _ if let Some(refusal) = &reason.refusal => {
            let probably = if reason.is_likely { "probably " } else { "" };
            format!("{probably}because a node refused: “{refusal}”")
        }
        _ if reason.is_at_relay => format!("because {NO_RELAY}"),
        _ if reason.is_likely => format!("probably because {}", failure_cause(reason.cause)),
        _ => format!("because {}", failure_cause(reason.cause)),
    }
}

/// A cause as a clause that can follow "because". "The replica" is the one that answered the read.
pub(crate) const fn stale_read_cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Cut => "a partition kept the write from the replica",
        Cause::Down => "the replica was down when the write was sent",
        Cause::Paused => "the replica was paused when the write arrived",
        Cause::RestartedWithout => "the replica had restarted without the write",
        Cause::SkewedClock => "a wrong clock made the write look too old",
        Cause::Dropped => "the network lost the write on its way to the replica",
        Cause::Delayed => "a fault delayed the write on its way to the replica",
        Cause::HintDropped => "the hint that held the write was dropped or expired",
        Cause::HintPending => "the hint that held the write was not yet delivered",
        Cause::Fallback => "a stand-in for a replica answered, and lacked the write",
        Cause::Collected => "the tombstone of a delete had been removed",
        Cause::Several => "several causes came together",
        Cause::InFlight => "the write was still on its way to the replica",
        Cause::Unmatched => "of something that the history does not show",
    }
}

/// A cause as a clause that can follow "because".
const fn failure_cause(cause: FailureCause) -> &'static str {
    match cause {
        FailureCause::NodeDown => "the node that the client asked was down",
        FailureCause::NodeCutOff => "the client was cut off from its node",
        FailureCause::NoCoordinator => "the coordinator or leader was down or cut off",
        FailureCause::NoQuorum => "too few replicas could be reached",
        FailureCause::MessageLost => "the network lost a message",
        FailureCause::MessageExpired => "a wrong clock made a message look expired",
        FailureCause::CallRejected => "a fault reset or rejected the call",
        FailureCause::Refused => "the node refused the request",
        FailureCause::TooSlow => "the answer came too late",
        FailureCause::Several => "several causes came together",
        FailureCause::Unexplained => "of something that the history does not show",
    }
}

/// A cause as a clause that can follow "because". "The write" is the one that the read lacked.
pub(crate) const fn anomaly_cause(cause: AnomalyCause) -> &'static str {
    match cause {
        AnomalyCause::Replica(cause) => stale_read_cause(cause),
        AnomalyCause::PartFailed => "the write had failed or timed out for that key",
        AnomalyCause::WriteUnderWay => "the key was read while the write was still under way",
        AnomalyCause::ConcurrentWrites => "the keys showed concurrent writes in different orders",
    }
}

/// Says why no read of a run could have had this anomaly.
pub(crate) const fn no_chance_of(anomaly: ReadAnomaly) -> &'static str {
    match anomaly {
        ReadAnomaly::Fractured => "no read returned a write that also wrote another of its keys",
        ReadAnomaly::NonSnapshot => "no multi-key read returned a write that depends on another",
    }
}

/// Why a write failed whose relay was down or cut off, as a clause that can follow "because".
const NO_RELAY: &str = "the relay in another site was down or cut off";
/// How many lines the causes of one figure may take.
const MAX_LINES: usize = 3;
/// A second cause is named if at least this share of the cases has it.
const COMMON: f64 = 0.25;
