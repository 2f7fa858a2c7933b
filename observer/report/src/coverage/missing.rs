//! What the figures of a run leave out, so that a bound on them may seem to hold.

use tidemark_metrics::figures::Figures;
use tidemark_verdict::Coverage;

pub(super) fn note(figures: &Figures, coverage: &mut Coverage) {
    if let Some(end) = figures
        .convergence
        .known()
        .filter(|it| it.diverged_at_end > 0)
    {
        let (cause, remedy) = (
            "the replicas of a run still differed at its end",
            "raise `settle`, or add the repair `anti-entropy`",
        );
        let stem = if end.after_partition_s.is_some() {
            "converged_after_heal"
        } else {
            "converged_"
        };
        coverage.omit(&[stem], ALL, cause, remedy);
        let share = (end.diverged_at_end, figures.whole.writes_available.count);
        coverage.omit(&["inconsistency_", "stable_"], share, cause, remedy);
        for lag in figures.replication_lag.known().into_iter().flatten() {
            let share = (lag.of.saturating_sub(lag.ms.count), lag.of);
            coverage.omit(
                &[&format!("replication_lag_{}_", lag.replica)],
                share,
                "the figure leaves out writes that never arrived",
                remedy,
            );
        }
    }
    if contradicts_arrivals(figures) {
        let cause = "the figure goes by when writes arrived, and far more reads were stale than that explains";
        coverage.omit(
            &["fresh_at_", "visible_"],
            ALL,
            cause,
            "set the goal on `stale` or `fresh after`",
        );
    }
    if let Some(fault) = figures
        .faults
        .iter()
        .find(|it| it.until_s <= figures.run.from_s)
    {
        let cause = format!(
            "the fault “{}” ended within the warm-up, which the figure leaves out",
            fault.name
        );
        let stems = [
            "availability",
            "reads_available",
            "writes_available",
            "goodput",
            "outage_",
            "failures_",
            "latency_",
        ];
        coverage.omit(&stems, ALL, cause, "begin the fault after `warmup`");
    }
}

/// Whether replicas did not return what they had received. The margins are far beyond chance.
fn contradicts_arrivals(figures: &Figures) -> bool {
    figures.freshness.arrivals.known().is_some_and(|arrivals| {
        let (mut stale, mut expected) = (0, 0.0);
        for bin in &figures.freshness.curve {
            let fresh = arrivals
                .curve
                .iter()
                .rfind(|it| it.0 <= bin.from_ms)
                .map(|it| it.1)
                .or(arrivals.at_zero.share);
            stale += bin.fresh.of - bin.fresh.count;
            expected += bin.fresh.of as f64 * (1.0 - fresh.unwrap_or(0.0));
        }
        stale as f64 > 3.0 * expected + 20.0
    })
}

const ALL: (u64, u64) = (1, 1);
