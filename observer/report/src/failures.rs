//! Says why operations did not succeed, for a run and for a sweep.

use std::cmp::Reverse;
use tidemark_metrics::cause::{FailureCause, FailureReason};
use tidemark_metrics::figure::FigureDefinition;
use tidemark_metrics::figures::Figures;
use tidemark_stats::rate::FEW;
use tidemark_stats::words::{count, counted, percent};
use tidemark_sweep::RunsByCell;

/// A sentence on why operations failed in all runs of a sweep. `None` if every operation succeeded.
#[must_use]
pub fn of_sweep(samples: &RunsByCell) -> Option<String> {
    let total = |name: &str| {
        let figure = FigureDefinition::named(name).expect("every cause has a figure");
        let runs = samples.iter().flat_map(|cell| cell.values());
        runs.filter_map(|run| run.value(&figure).0).sum::<f64>() as u64
    };
    let causes = FailureCause::ALL.map(|cause| (total(&cause.figure()), cause.words().to_owned()));
    let causes = sentence(causes.into(), " in all runs")?;
    Some(match total(FailureReason::LIKELY) {
        0 => causes,
        likely => format!(
            "{causes} For {} of them, the cause is only a likely one.",
            count(likely)
        ),
    })
}

/// A warning that some operations were timed by nodes, not by clients, and so may have failed unnoticed. `None` if there were none.
pub(crate) fn timed_by_nodes(figures: &Figures) -> Option<String> {
    let operations = counted(figures.timed_by_nodes?.get(), "operations");
    Some(format!(
        "For {operations}, the time and the outcome are the node's: the client may have waited longer, or got no answer."
    ))
}

/// Names the most frequent causes of failures, given as (number of operations, cause). `scope` is text such as " in all runs".
pub(crate) fn sentence(mut causes: Vec<(u64, String)>, scope: &str) -> Option<String> {
    causes.retain(|(operations, _)| *operations > 0);
    causes.sort_by_key(|(operations, _)| Reverse(*operations));
    let total: u64 = causes.iter().map(|(operations, _)| operations).sum();
    if causes.len() > MAX_NAMED_CAUSES {
        let others = causes
            .drain(MAX_NAMED_CAUSES..)
            .map(|(operations, _)| operations)
            .sum();
        causes.push((others, "others".to_owned()));
    }

    // With few failures, percentages would suggest a precision that is not there.
    let part = |(operations, cause): &(u64, String)| match total {
        _ if causes.len() == 1 => cause.clone(),
        0..FEW => format!("{operations} × {cause}"),
        _ => format!("{} {cause}", percent(*operations as f64 / total as f64)),
    };
    let parts: Vec<_> = causes.iter().map(part).collect();
    (total > 0).then(|| {
        format!(
            "Why {} failed{scope}: {}.",
            counted(total, "operations"),
            parts.join(", ")
        )
    })
}

/// How many causes a sentence names.
pub(crate) const MAX_NAMED_CAUSES: usize = 3;
