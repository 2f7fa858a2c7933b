//! The figures that combine several metrics: freshness, divergence, phases, time bins, and what was left out.

use super::RunObserver;
use crate::measured::{
    Divergence, ExcludedCount, Freshness, LEFT_OUT, MaybeMeasured, PhaseFigures, RunFigures,
    TVisibility, TimeBin,
};
use crate::metric::availability::{AvailabilityByPhase, AvailabilityResult};
use crate::metric::exposure::PhaseExposure;
use crate::metric::freshness::PROBABILITIES;
use crate::metric::staleness::{StaleReads, StaleShares};
use crate::metric::{Metric as _, RunContext};
use crate::phases::Phase;
use crate::tally::{BLOCK, BlockCounts, Tally, deflated};
use std::time::Duration;
use tidemark_core::event::DetailLevel;
use tidemark_history::clocks;
use tidemark_stats::rate::Rate;
use tidemark_stats::spread::MS;

impl RunObserver {
    pub(super) fn run_figures(&self, whole: &Phase) -> RunFigures {
        RunFigures {
            plan: self.facts.plan.clone(),
            backend: self.facts.backend.clone(),
            seed: self.facts.seed,
            detail: self.facts.detail,
            ended: self.phases.milestone(),
            from_s: whole.from.as_secs_f64(),
            until_s: whole.until.as_secs_f64(),
            ended_s: self.end.as_secs_f64(),
            clock_error_ms: clocks::error_ms(&self.clocks),
            operations: self.operations,
            unfinished: self.judge.unfinished(),
            events: self.events,
            by_hand: self.judge.is_by_hand(),
        }
    }

    /// Builds the figures on how soon reads see a write. It combines two estimates: one from which reads were stale, and one from when
    /// writes and reads arrived at the replicas.
    pub(super) fn freshness_figures(&self, run: &RunContext<'_>) -> Freshness {
        let (Some(curve), Some((arrivals, from_arrivals))) =
            (self.freshness.report(run), self.arrivals.report(run))
        else {
            return left_out_freshness();
        };
        let estimates = curve.t_visibility_ms.into_iter().zip(from_arrivals);
        Freshness {
            curve: curve.bins,
            at_zero: curve.at_zero,
            fresh_at: curve.at,
            fresh_after: curve.after,
            t_visibility: (PROBABILITIES.into_iter().zip(estimates))
                .map(
                    |(p, (from_reads_ms, (from_arrivals_ms, interval)))| TVisibility {
                        p,
                        from_reads_ms,
                        from_arrivals_ms,
                        from_arrivals_interval_ms: interval,
                    },
                )
                .collect(),
            arrivals,
        }
    }

    pub(super) fn divergence_figures(&self, run: &RunContext<'_>) -> MaybeMeasured<Divergence> {
        if let Some(reason) = run.lacks(DetailLevel::Arrivals) {
            return MaybeMeasured::Missing(reason);
        }
        let windows = self.divergence.report(run);
        MaybeMeasured::Known(Divergence {
            content_ms: windows.content.spread(MS),
            content_open: windows.content_open,
            order_ms: windows.order.spread(MS),
            order_open: windows.order_open,
        })
    }
}

/// The placeholder for a figure that was not computed, because the run computes only the figures that its plan asks for.
pub(super) fn left_out<T>() -> MaybeMeasured<T> {
    MaybeMeasured::Missing(LEFT_OUT.to_owned())
}

/// Placeholders for the figures on how soon reads see a write. They are used if the run skipped these because its plan does not ask for
/// them.
fn left_out_freshness() -> Freshness {
    Freshness {
        curve: Vec::new(),
        at_zero: deflated((0, 0), 1.0),
        fresh_at: Default::default(),
        fresh_after: Default::default(),
        t_visibility: Vec::from(PROBABILITIES.map(|p| TVisibility {
            p,
            from_reads_ms: left_out(),
            from_arrivals_ms: left_out(),
            from_arrivals_interval_ms: None,
        })),
        arrivals: left_out(),
    }
}

/// Converts pairs of a description and a count into figures, leaving out those with a count of 0.
pub(super) fn excluded(counts: &[(&str, u64)]) -> Vec<ExcludedCount> {
    let counts = counts.iter().filter(|(_, count)| *count > 0);
    let excluded = counts.map(|(what, count)| ExcludedCount {
        what: (*what).to_owned(),
        count: *count,
    });
    excluded.collect()
}

/// Combines what several metrics report about one phase.
pub(super) fn phase(
    span: &Phase,
    served: &AvailabilityResult,
    stale: &StaleReads,
    siblings: Rate,
    touches: &PhaseExposure,
) -> PhaseFigures {
    let [ok, failed, unknown] = served.outcomes;
    PhaseFigures {
        name: span.name.clone(),
        from_s: span.from.as_secs_f64(),
        until_s: span.until.as_secs_f64(),
        fault: span.fault,
        operations: ok + failed + unknown,
        ok,
        failed,
        unknown,
        availability: served.availability,
        reads_available: served.reads,
        writes_available: served.writes,
        reads: stale.stale.of,
        stale: stale.stale,
        stale_single_value: stale.single_value,
        concurrent: stale.concurrent,
        t_staleness_ms: stale.t_ms,
        k_staleness: stale.k,
        caught_up_s: stale
            .behind
            .filter(|_| !span.is_interrupted())
            .map(|last| last.saturating_sub(span.from).as_secs_f64()),
        siblings,
        messages: touches.messages.clone(),
        messages_touched: touches.messages_touched.clone(),
        operations_touched: touches.operations_touched.clone(),
    }
}

/// Divides the measured time into equal bins, and computes availability and stale reads for each. A bin lasts half a second, or a sixtieth
/// of the time if that is longer. Its length is rounded up to a multiple of `BLOCK` (250 ms).
pub(super) fn over_time(
    whole: &Phase,
    served: &AvailabilityByPhase,
    stale: &StaleShares,
) -> Vec<TimeBin> {
    let length = whole.until - whole.from;
    let blocks = |time: Duration| {
        u32::try_from(time.as_nanos().div_ceil(BLOCK.as_nanos())).unwrap_or(u32::MAX)
    };
    let width = blocks(length / 60).max(2);
    let bin = |first: u32| {
        let rate = |parts: &[BlockCounts], design_effect| {
            let sums = parts
                .iter()
                .map(|part| part.sum(first..first.saturating_add(width)));
            let total = sums.fold(Tally::default(), Tally::plus);
            deflated(total.pair(), design_effect)
        };
        let availability = rate(&served.over_time, served.design_effect);
        TimeBin {
            from_s: (whole.from + BLOCK * first).as_secs_f64(),
            until_s: (whole.from + BLOCK * (first + width))
                .min(whole.until)
                .as_secs_f64(),
            operations: availability.of,
            availability,
            stale: rate(&stale.over_time, stale.design_effect),
        }
    };
    (0..blocks(length))
        .step_by(width as usize)
        .map(bin)
        .collect()
}
