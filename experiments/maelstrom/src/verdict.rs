//! Judges a test that has ended, and finds the evidence for a failure.

use crate::availability;
use crate::evidence::Evidence;
use crate::figures::Figures;
use crate::goal::{Goal, Judged};
use crate::history::{Failure, Finding, Operation};
use crate::network::Partition;
use crate::settings::Settings;
use crate::staleness::Staleness;
use crate::world::{Ended, Traffic};
use serde::Serialize;
use std::path::Path;
use std::time::Duration;
use tidemark_real::programs::journal::Journal;
use tidemark_stats::spread::MS;
use tidemark_stats::words::{milliseconds, number};

/// From the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Grade {
    Pass,
    Unknown,
    Fail,
}

#[derive(Serialize)]
pub(crate) struct Verdict {
    /// Of the answers and the goals together.
    #[serde(rename = "verdict")]
    pub(crate) grade: Grade,
    /// Why the answers are wrong.
    pub(crate) failure: Option<Evidence>,
    /// Why they were not judged.
    pub(crate) doubt: Option<String>,
    pub(crate) goals: Vec<Judged>,
    /// `None` if the test stopped at a wrong answer.
    pub(crate) figures: Option<Figures>,
    pub(crate) notes: Vec<String>,
    /// Whether nodes that are right but slow could have got it too.
    #[serde(skip)]
    pub(crate) may_be_slow: bool,
}

impl Grade {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Unknown => "not judged",
            Self::Fail => "FAIL",
        }
    }
}

impl Verdict {
    pub(crate) fn of(
        ended: &Ended<'_>,
        settings: &Settings,
        goals: &[Goal],
        folder: &Path,
    ) -> anyhow::Result<Self> {
        let Ended {
            clients,
            partitions,
            traffic,
        } = ended;
        let (history, workload) = (&clients.history, &clients.workload);
        let mut verdict = Self {
            grade: Grade::Pass,
            failure: None,
            doubt: None,
            goals: Vec::new(),
            figures: None,
            notes: Vec::new(),
            may_be_slow: false,
        };
        let finding = clients.failure.clone().map_or_else(
            || {
                let required = settings.availability.or(workload.availability());
                let served = availability::judge(history, partitions, required);
                let staleness = workload
                    .sightings(history)
                    .map(|it| Staleness::of(&it, history, partitions));
                let load = (clients.load.0, clients.may_probe.then_some(clients.load.1));
                let figures = Figures::new(history, load, traffic.between_servers, staleness);
                verdict.goals = goals.iter().map(|goal| goal.judge(&figures)).collect();
                verdict.notes = [
                    workload.notes(),
                    notes(&figures, traffic, settings, clients.may_probe),
                ]
                .concat();
                verdict.figures = Some(figures);
                // A wrong answer says more than a missing one, and too few answers explain any other doubt.
                match workload.judge(history) {
                    wrong @ Finding::Wrong(_) => {
                        verdict.may_be_slow = workload.has_final_steps();
                        wrong
                    }
                    other => {
                        verdict.may_be_slow = served != Finding::Right || other != Finding::Right;
                        served.or(other)
                    }
                }
            },
            Finding::Wrong,
        );
        if Journal::is_cut_short(folder) {
            verdict.notes.push("The later messages between nodes are missing in messages.jsonl, because it is full.".to_owned());
        }
        match finding {
            Finding::Right => {}
            Finding::Unknown(doubt) => {
                (verdict.grade, verdict.doubt) = (Grade::Unknown, Some(doubt))
            }
            Finding::Wrong(failure) => {
                (verdict.grade, verdict.failure) = (
                    Grade::Fail,
                    Some(evidence(failure, history, partitions, folder)?),
                )
            }
        }
        verdict.grade = verdict
            .goals
            .iter()
            .map(Judged::grade)
            .fold(verdict.grade, Grade::max);
        Ok(verdict)
    }
}

impl Judged {
    pub(crate) const fn grade(&self) -> Grade {
        match self.met {
            Some(true) => Grade::Pass,
            Some(false) => Grade::Fail,
            None => Grade::Unknown,
        }
    }
}

fn evidence(
    failure: Failure,
    history: &[Operation],
    partitions: &[Partition],
    folder: &Path,
) -> anyhow::Result<Evidence> {
    let names: Vec<_> = failure
        .operations
        .iter()
        .map(|id| history[*id].name.clone())
        .collect();
    let mut evidence = Evidence::gather(folder, failure.sentence, &names, failure.traced.as_ref())?;
    let (from, until) = evidence.span;
    let meanwhile = || partitions.iter().filter(|it| it.overlaps(from, until));
    let mut behind: Vec<_> = meanwhile()
        .filter(|it| evidence.losses().any(|at| it.overlaps(at, at)))
        .collect();
    if behind.is_empty() {
        behind = meanwhile().collect();
    }
    // A partition that has ended may have left the nodes with different states.
    behind.extend(
        partitions
            .iter()
            .rfind(|it| it.from <= from)
            .filter(|_| behind.is_empty()),
    );
    let at = |time: Duration| format!("{:.2} s", time.as_secs_f64());
    let told = behind.iter().take(MOST_FAULTS).map(|it| match it.until {
        until if until > history.last().map_or(Duration::ZERO, |last| last.end.at) => {
            format!("From {} on, {}.", at(it.from), it.about)
        }
        until => format!("From {} to {}, {}.", at(it.from), at(until), it.about),
    });
    let told: Vec<_> = told.collect();
    evidence.faults.extend(
        told.is_empty()
            .then(|| "The network had lost no message.".to_owned()),
    );
    evidence.faults.extend(told);
    Ok(evidence)
}

fn notes(
    figures: &Figures,
    traffic: &Traffic,
    settings: &Settings,
    was_probed: bool,
) -> Vec<String> {
    let mut notes: Vec<_> = traffic.notes.values().cloned().collect();
    if let Some(Staleness { stride, .. }) = figures.staleness {
        if stride > 1 {
            notes.push(format!(
                "The figures of staleness rest on one read in {stride}."
            ));
        }
        if settings.probes && !was_probed {
            notes.push("The time to converge was not measured: more reads would change what seq-kv and lww-kv return.".to_owned());
        }
    }
    let expected = settings.rate * settings.time_limit.as_secs_f64();
    if let Some(rate) = figures
        .rate
        .filter(|rate| *rate < BEHIND * settings.rate && expected >= MANY)
    {
        notes.push(format!("The clients reached {} of {} operations per second, because each waits for its answer. Raise --concurrency for more.", number(rate), number(settings.rate)));
    }
    let late = traffic.lateness.quantile(0.99, MS);
    if late > LATE_MS.max(settings.latency.as_secs_f64() * 1e3 / 5.0) {
        notes.push(format!(
            "This machine did not keep up: 1% of the messages came {} or more too late.",
            milliseconds(late)
        ));
    }
    notes
}

const MOST_FAULTS: usize = 3;
/// Below this share of the rate, and with this many operations, chance does not explain it.
const BEHIND: f64 = 0.8;
const MANY: f64 = 100.0;
const LATE_MS: f64 = 20.0;
