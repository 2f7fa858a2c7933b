//! The value of a goal's figure as it was judged, with its main causes.

use super::{GoalRuns, MissingEvidence};
use crate::causes::Harm;
use crate::uncertainty::value_of_runs;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::oracle::OracleResult;
use tidemark_metrics::sweep::doubt::LatencyWithTimeouts;
use tidemark_metrics::sweep::words::denominator;
use tidemark_verdict::{Coverage, JudgedValue, Status};

/// What a summary says of a goal that ended with this `status`.
pub(crate) fn judged_value(
    checked: &OracleResult,
    status: &Status,
    coverage: &Coverage,
    data: GoalRuns,
) -> JudgedValue {
    let OracleResult {
        oracle: goal,
        measured,
        ..
    } = checked;
    let Some(figure) = FigureDefinition::named(&goal.metric) else {
        return JudgedValue::default();
    };
    let with_timeouts = MissingEvidence::of(figure, measured, coverage, data.runs).with_timeouts();
    let (value, text) = match with_timeouts {
        Some(latency @ LatencyWithTimeouts::Timeout) => (Some(f64::INFINITY), latency.to_string()),
        Some(latency @ LatencyWithTimeouts::Milliseconds(ms)) => (Some(ms), latency.to_string()),
        None => (
            measured.value,
            value_of_runs(measured) + &denominator(measured),
        ),
    };

    // Observations that the figure lacks can break a goal that its value keeps. Only the whole evidence explains that.
    let is_broken = matches!(status, Status::Broken { .. });
    let explains_result =
        |value: &f64| !is_broken || goal.bounds().any(|bound| !bound.holds(*value));
    let has_timed_out = with_timeouts == Some(LatencyWithTimeouts::Timeout);
    let harm = if has_timed_out {
        Some(Harm::Failures)
    } else {
        Harm::behind(&figure)
    };
    let causes = harm.map(|harm| harm.causes(Some(figure), data.runs));
    JudgedValue {
        text: value.filter(explains_result).map(|_| text),
        excess: if has_timed_out {
            f64::INFINITY
        } else {
            checked.excess()
        },
        causes: Vec::from_iter(causes.and_then(|causes| causes.sentence())),
    }
}
