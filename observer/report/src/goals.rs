//! Judges one goal by the runs of its cell, which is one configuration run with several seeds.
//!
//! A goal is met only if all of these hold, which are checked in this order:
//!
//! 1. Some value of its figure could miss it.
//! 2. The figure is within the bound: by its confidence interval, or on [other grounds](tidemark_metrics::sweep::goal).
//! 3. The observations that the figure lacks could not break the goal.
//! 4. The runs had events that could have broken it, at every node and under every fault.
//!
//! Otherwise it is missed if the figure or the missing observations show that, and nothing that was still under way at the end could undo
//! it. Else it is not judged, with a remedy.

mod chances;
mod direction;
mod judged;
mod missing;
mod remedy;

pub use chances::chances_of;
pub(crate) use direction::Effect;
pub(crate) use judged::judged_value;
pub use missing::MissingEvidence;
pub(crate) use remedy::longer_measurement;
pub use remedy::{DataSource, more_seeds};

use crate::uncertainty::{bare_measurement, indecision, measurement};
use std::collections::BTreeMap;
use tidemark_core::event::DetailLevel;
use tidemark_metrics::definition::{FAULTS, FigureDefinition, Subject, Unit};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::oracle::{Oracle, OracleResult, Verdict};
use tidemark_metrics::sweep::RunSummary;
use tidemark_metrics::sweep::goal::{PassWithoutInterval, pass_without_interval};
use tidemark_metrics::sweep::words::value;
use tidemark_stats::words::{counted, seconds};
use tidemark_verdict::{Chances, Coverage, NotJudgedReason, ReasonKind, Status};

/// The runs that a goal is judged by: a single one, or those of a cell.
#[derive(Clone, Copy)]
pub struct GoalRuns<'a> {
    /// The summary of each run, by seed. Empty if only the estimates of figures are known.
    pub runs: &'a BTreeMap<u64, RunSummary>,
    /// How the user could get more data: from more seeds, a longer measurement or more operations.
    pub source: DataSource,
}

/// Judges a goal: held, broken or not judged. If the goal's figure has no value, but one can be computed from the histograms of the
/// runs, that value is stored in `checked`.
pub fn status(checked: &mut OracleResult, coverage: &Coverage, data: GoalRuns) -> Status {
    let goal = &checked.oracle;
    let Some(figure) = FigureDefinition::named(&goal.metric) else {
        return no_value(None);
    };
    // A single run has no percentile for several phases together.
    if checked.measured.value.is_none() && figure.percentile().is_some() && data.runs.len() == 1 {
        checked.measured = tidemark_metrics::sweep::estimate(&figure, data.runs);
    }
    let measured = &checked.measured;
    if let Some(reason) = cannot_be_missed(goal, &figure, measured, data) {
        return Status::NotJudged(reason);
    }

    // Without the runs, only the verdict that was reached with them is known.
    let by_interval = if data.runs.is_empty() {
        checked.verdict
    } else {
        goal.judge(measured)
    };
    let missing = MissingEvidence::of(figure, measured, coverage, data.runs);
    if by_interval == Verdict::Fails {
        return match missing.hope(goal) {
            Some(reason) => Status::NotJudged(reason),
            None => Status::broken(measurement(measured)),
        };
    }
    // A strict goal is already missed at its limit.
    let highest_allowed = |limit: f64| {
        if goal.strict {
            limit.next_down()
        } else {
            limit
        }
    };
    let missing = missing.beyond(goal.at_most.map(highest_allowed));
    if let Some(evidence) = missing.breach(goal) {
        return Status::broken(evidence);
    }

    let mut chances = chances_of(&figure, measured.count, coverage);
    let evidence = match pass_without_interval(goal, measured, data.runs) {
        _ if by_interval == Verdict::Holds => describe_pass(goal, &figure, measured, &chances),
        Some(PassWithoutInterval::Flawless(absence)) => absence.to_owned(),
        Some(PassWithoutInterval::AllWithinLimit) => format!(
            "{}, and none of {} exceeded the limit",
            bare_measurement(measured),
            counted(measured.count, "observations")
        ),
        Some(_) => format!(
            "{}, and every run stayed below half the limit",
            bare_measurement(measured)
        ),
        None if measured.value.is_none() => {
            let reason = covered_fault(&figure, coverage, data).or_else(|| missing.main_reason());
            return reason.map_or_else(|| no_value(Some(figure)), Status::NotJudged);
        }
        None => {
            // More data is no remedy if the missing observations could break the goal however precise its figure is.
            let doubt = missing.lasting_doubt(goal, data.source);
            let reason =
                doubt.unwrap_or_else(|| too_uncertain(goal, figure, measured, coverage, data));
            return Status::NotJudged(reason);
        }
    };

    if let Some(reason) = missing.doubt(goal, data.source) {
        chances.withdraw(None, reason);
    }
    Status::held(evidence + &other_phases(&figure, coverage), chances)
}

/// The setting with which a plan asks for this level of detail, such as `events = "arrivals"`.
#[must_use]
pub(crate) fn events_setting(level: DetailLevel) -> String {
    format!("events = \"{level:?}\"").to_lowercase()
}

/// Detects a goal that tests nothing, because every possible value of its figure would meet it. Returns the explanation for the user;
/// `None` for any other goal.
fn cannot_be_missed(
    goal: &Oracle,
    figure: &FigureDefinition<'_>,
    measured: &Estimate,
    data: GoalRuns,
) -> Option<NotJudgedReason> {
    let untested = |cause: String, remedy: &str| {
        Some(NotJudgedReason::new(
            ReasonKind::NoOpportunity,
            cause,
            remedy,
        ))
    };
    let (lowest, highest) = figure.unit.bounds();
    if goal
        .at_least
        .is_some_and(|bound| bound > lowest || goal.strict)
    {
        return None;
    }
    let Some(limit) = goal.at_most.filter(|bound| *bound < highest || goal.strict) else {
        let remedy = if goal.at_most.is_some() && figure.unit == Unit::Share {
            "set a lower limit; a share of 1 means 100%, so write 0.01 for 1%"
        } else {
            "set a bound that the figure can miss"
        };
        return untested(
            "no value of the figure could miss this goal".to_owned(),
            remedy,
        );
    };

    // A replica that never catches up meets such a limit too, just because the run ends.
    let longest_s = data
        .runs
        .values()
        .map(RunSummary::length_s)
        .fold(0.0, f64::max);
    let is_age = figure.subject() == Subject::Staleness && figure.unit == Unit::Milliseconds;
    if is_age && measured.value.is_some() && longest_s > 0.0 && limit >= 1e3 * longest_s {
        let cause = format!(
            "the load lasted only {}, too briefly for a read to be that stale",
            seconds(longest_s)
        );
        return untested(
            cause,
            "set a lower limit, or make `duration` longer than the limit",
        );
    }
    None
}

/// Describes the measurement that shows that a goal is met. The goal may be met by the figure's confidence interval or by its value.
fn describe_pass(
    goal: &Oracle,
    figure: &FigureDefinition<'_>,
    measured: &Estimate,
    chances: &Chances,
) -> String {
    // No run can prove "never" or "always", so such a goal claims no more than was seen.
    let exact = || format!("the measured value is exactly {}", value(measured));
    match figure.unit {
        // The verdict already shows how many operations tested the goal, so do not repeat that number.
        Unit::Share if goal.forbids_exceptions() && measured.count == chances.count => exact(),
        Unit::Share if goal.forbids_exceptions() => {
            format!("{} in {}", exact(), counted(measured.count, "observations"))
        }
        Unit::Count if goal.at_most == Some(0.0) => exact(),
        _ => measurement(measured),
    }
}

/// Returns text that names the phases of a fault that `figure` leaves out; empty if there are none. A figure can be limited to the phase
/// that has a fault's name. A reader may then assume that it covers the whole fault, although the fault was also in force in other phases.
fn other_phases(figure: &FigureDefinition<'_>, coverage: &Coverage) -> String {
    let phases = figure
        .phase()
        .and_then(|fault| coverage.other_phases.get(fault));
    let phases = phases.into_iter().flatten().take(MAX_NAMED_PHASES);
    phases
        .map(|phase| format!("; that leaves out the phase “{phase}”"))
        .collect()
}

/// Explains that a figure has no value because it is limited to a fault that was only ever in force together with others.
fn covered_fault(
    figure: &FigureDefinition<'_>,
    coverage: &Coverage,
    data: GoalRuns,
) -> Option<NotJudgedReason> {
    let fault = figure.phase()?;
    let shared_phase = coverage.other_phases.get(fault)?.first()?;
    let mut phases = data.runs.values().flat_map(RunSummary::phases);
    phases.all(|phase| phase != fault).then(|| {
        NotJudgedReason::new(
            ReasonKind::NoOpportunity,
            format!("“{fault}” was never the only fault in force"),
            format!("write `during {FAULTS}` or `during {shared_phase}`"),
        )
    })
}

fn no_value(figure: Option<FigureDefinition<'_>>) -> Status {
    let events = match figure.map(|figure| figure.detail()) {
        Some(DetailLevel::None) | None => String::new(),
        Some(level) => format!(", and at least {}", events_setting(level)),
    };
    let remedy =
        format!("check that the plan has the operations and the phase that it needs{events}");
    Status::not_judged(ReasonKind::NoOpportunity, "the figure has no value", remedy)
}

fn too_uncertain(
    goal: &Oracle,
    figure: FigureDefinition<'_>,
    measured: &Estimate,
    coverage: &Coverage,
    data: GoalRuns,
) -> NotJudgedReason {
    let cause = if goal.is_thin(measured) {
        let observations = counted(measured.count, "observations");
        format!("there are only {observations}, which are too few for this figure")
    } else {
        indecision(measured)
    };
    let remedy = data.source.remedy(goal, measured, None, data.runs);
    let mut reason = NotJudgedReason::new(ReasonKind::TooUncertain, cause, remedy);

    // If the runs also left something untested, such as a fault without any effect, more data alone would not help. Say that too.
    if let Some(gap) = chances_of(&figure, measured.count, coverage).gap() {
        reason.cause = format!("{}; also, {}", reason.cause, gap.cause);
        reason.remedy = format!("{}; then {}", gap.remedy, reason.remedy);
    }
    reason
}

const MAX_NAMED_PHASES: usize = 3;
