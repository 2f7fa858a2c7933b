//! The main figures that clients see directly: throughput, availability, stale reads, latency, siblings and broken guarantees.

use super::{MainFigure, NONE, Topic};
use crate::causes;
use crate::latency::notable_failures;
use crate::values::RunValues;
use tidemark_core::event::{OperationKind, Outcome};
use tidemark_metrics::definition::FigureName;
use tidemark_metrics::measured::{Figures, PROBABILITIES};
use tidemark_metrics::metric::effect_before_cause::EFFECT_BEFORE_CAUSE;
use tidemark_metrics::sweep::doubt::Doubts;
use tidemark_stats::rate::Rate;
use tidemark_stats::words::{count, counted, level, milliseconds, number, percent, seconds};

/// The row for the throughput. `None` if the run ended before its load began.
pub(super) fn throughput(figures: &Figures, doubts: &Doubts) -> Option<MainFigure> {
    let served = number(figures.number("served_load")?);
    let served = RunValues { figures, doubts }.signed("served_load", served);
    let detail = "operations of the workload succeeded each second";
    Some(MainFigure::new(Topic::Throughput, served, detail))
}

pub(super) fn availability(figures: &Figures) -> MainFigure {
    let mut row = share_row(
        Topic::Availability,
        &figures.share("availability"),
        "operations",
        "succeeded",
    );

    // A store that serves all reads and no writes is not "half available", so a large gap between the two is shown.
    if let (Some(reads), Some(writes)) = (
        figures.share("reads_available").share,
        figures.share("writes_available").share,
    ) && (reads - writes).abs() >= NOTABLE_GAP
    {
        let reads = percent(reads);
        let writes = percent(writes);
        row.details[0] += &format!(": {reads} of reads, {writes} of writes");
    }
    let failures = figures.failures.as_deref().unwrap_or_default();
    row.details.extend(causes::of_failures(failures));
    row
}

/// The row for the share of stale reads. `None` if the load has no reads.
pub(super) fn stale_reads(figures: &Figures) -> Option<MainFigure> {
    let stale = &figures.share("stale");
    if figures.share("reads_available").of == 0 {
        return None;
    }
    if stale.share.is_none() {
        let reason = if figures.unjudged_reads.is_some() {
            "no read could be judged"
        } else {
            "no read succeeded after a write of its key, so none could be stale"
        };
        return Some(MainFigure::new(Topic::StaleReads, "unknown", reason));
    }
    let mut row = share_row(
        Topic::StaleReads,
        stale,
        "reads",
        "missed a completed write",
    );
    if let Some(causes) = figures.causes.known() {
        row.details.extend(causes::of_stale_reads(causes));
    }
    row.details.extend(interval(stale));
    if !figures.loss_episodes.is_empty() && stale.count > 0 {
        let remark = "every read that lacks a lost write counts as stale";
        row.details.push(remark.to_owned());
    }
    Some(row)
}

/// The row for t-staleness: how long the writes that stale reads missed had been complete. `None` without stale reads.
pub(super) fn t_staleness(figures: &Figures, doubts: &Doubts) -> Option<MainFigure> {
    let [p50, p99] = RunValues { figures, doubts }.median_and_p99("t_staleness_mean_ms")?;
    let detail = format!("median age of the write that a stale read missed; {p99} at p99");
    Some(MainFigure::new(Topic::TStaleness, p50, detail))
}

/// The row for t-visibility: the time after a write from which a given share of reads sees it. Uses the highest share that was measured.
pub(super) fn t_visibility(figures: &Figures, doubts: &Doubts) -> Option<MainFigure> {
    // With faults, the time mixes phases that have nothing in common. Without stale reads, it is 0.
    if !figures.faults.is_empty() || figures.share("stale").count == 0 {
        return None;
    }
    let levels = figures.freshness.t_visibility.iter().zip(PROBABILITIES);
    levels.rev().find_map(|(visibility, (_, word))| {
        let ms = *visibility.from_reads_ms.known()?;
        let detail = format!(
            "from the end of a write until {} of reads see it",
            level(visibility.p)
        );
        let name = format!("visible_by_reads_{word}_ms");
        let value = RunValues { figures, doubts }.signed(&name, milliseconds(ms));
        Some(MainFigure::new(Topic::TVisibility, value, detail))
    })
}

/// How long reads kept missing older writes after the last fault. `None` if no read did, or if the run cannot tell.
pub(super) fn time_to_catch_up(figures: &Figures) -> Option<MainFigure> {
    // The repetitions of a fault share one phase, so the last in the list need not be the last in time.
    let last =
        (figures.phases.iter()).max_by(|one, other| one.until_s.total_cmp(&other.until_s))?;
    let follows_a_fault = !last.fault && figures.phases.iter().any(|phase| phase.fault);
    // Reads never catch up with a write that is lost.
    if !follows_a_fault
        || figures.share(&last.figure("stale")).is_thin()
        || !figures.loss_episodes.is_empty()
    {
        return None;
    }
    let caught_up_s = last.caught_up_s?;

    // A few fresh reads at the very end prove nothing.
    if caught_up_s > LATE_IN_PHASE * (last.until_s - last.from_s) {
        let detail =
            "near the end of the load, reads still missed writes from before the last fault ended";
        return Some(MainFigure::new(Topic::CatchUp, "unknown", detail));
    }
    let detail = "from the last fault's end until reads saw all earlier writes";
    Some(MainFigure::new(
        Topic::CatchUp,
        seconds(caught_up_s),
        detail,
    ))
}

/// A row for each kind of operation, with the latency of the operations that succeeded.
pub(super) fn latencies(figures: &Figures, doubts: &Doubts) -> impl Iterator<Item = MainFigure> {
    let rows = figures.latency.iter();
    let successful = rows.filter(|row| row.outcome == Outcome::Ok);
    successful.filter_map(|row| {
        let (topic, available) = match row.kind {
            OperationKind::Get => (Topic::ReadLatency, figures.share("reads_available")),
            OperationKind::Put => (Topic::WriteLatency, figures.share("writes_available")),
            OperationKind::Delete => (Topic::DeleteLatency, figures.share("writes_available")),
        };
        let stem = row.stem();
        let mut figure = latency_row(topic, &row.mean(), RunValues { figures, doubts })?;
        // A few failures matter too if they put a value in doubt, here or in the table of phases.
        let p99 = format!("{stem}_p99_ms");
        let is_in_doubt = doubts
            .keys()
            .any(|name| FigureName::parse(name).figure == p99);
        let failed = available.share.map(|succeeded| 1.0 - succeeded);
        let failed = failed.filter(|failed| is_in_doubt && *failed > 0.0);
        if let Some(failed) = failed.or(notable_failures(available.share)) {
            figure.details[0] += &format!("; without the {} that failed", percent(failed));
        }
        Some(figure)
    })
}

/// The row with the median and the p99 of the latency whose `mean` has this name. `None` if it has no values.
pub(super) fn latency_row(topic: Topic, mean: &str, values: RunValues<'_>) -> Option<MainFigure> {
    let [p50, p99] = values.median_and_p99(mean)?;
    Some(MainFigure::new(
        topic,
        p50,
        format!("at the median; {p99} at p99"),
    ))
}

/// The row for reads that returned siblings. `None` if no read did.
pub(super) fn siblings(figures: &Figures) -> Option<MainFigure> {
    let siblings = &figures.share("siblings");
    let what = "returned several concurrent versions";
    (siblings.count > 0).then(|| share_row(Topic::Siblings, siblings, "reads", what))
}

/// A row for each session guarantee that some read broke.
pub(super) fn broken_guarantees(figures: &Figures) -> impl Iterator<Item = MainFigure> {
    let guarantees = figures.guarantees.iter();
    let broken = guarantees.filter(|guarantee| figures.share(&guarantee.broken()).count > 0);
    broken.filter_map(|guarantee| {
        let (topic, what) = match guarantee.name.as_str() {
            "read_your_writes" => (Topic::ReadYourWrites, "missed their client's own write"),
            "monotonic_reads" => (
                Topic::MonotonicReads,
                "missed what their client had read before",
            ),
            "monotonic_writes" => (
                Topic::MonotonicWrites,
                "saw a write, but not the writer's earlier ones",
            ),
            "writes_follow_reads" => (
                Topic::WritesFollowReads,
                "saw a write, but not what the writer had read",
            ),
            // The same guarantees, judged as if the store kept one value per key, are only in the report.
            _ => return None,
        };
        Some(violation_row(
            topic,
            &figures.share(&guarantee.broken()),
            what,
        ))
    })
}

/// The row for reads that showed an effect before its cause. `None` if no read did.
pub(super) fn effects_before_causes(figures: &Figures) -> Option<MainFigure> {
    let reads = figures.rate(EFFECT_BEFORE_CAUSE)?;
    let what = "showed an effect before its cause";
    (reads.count > 0).then(|| violation_row(Topic::Causality, reads, what))
}

/// A row for a guarantee that these reads broke. `what` says what they did.
fn violation_row(topic: Topic, reads: &Rate, what: &str) -> MainFigure {
    let detail = format!(
        "{} of {} {what}",
        count(reads.count),
        counted(reads.of, "reads")
    );
    MainFigure::new(topic, "violated", detail)
}

/// A row like "4.1%  129 of 3,123 reads missed a completed write", where `nouns` is "reads" and `what` is the rest of the sentence.
pub(super) fn share_row(topic: Topic, rate: &Rate, nouns: &str, what: &str) -> MainFigure {
    let base = format!("of {} {what}", counted(rate.of, nouns));
    match rate.share {
        // "Availability: none" would read as if nothing had been measured.
        Some(_) if rate.count == 0 && !rate.is_thin() && topic != Topic::Availability => {
            MainFigure::new(topic, NONE, base)
        }
        Some(share) if !rate.is_thin() => {
            let detail = format!("{} {base}", count(rate.count));
            MainFigure::new(topic, percent(share), detail)
        }
        // With only a few observations, a percentage would suggest a precision that is not there.
        Some(_) | None => {
            let value = format!("{} of {}", count(rate.count), count(rate.of));
            MainFigure::new(topic, value, format!("{nouns} {what}"))
        }
    }
}

/// The line with the confidence interval of a share. `None` if there are too few observations.
pub(super) fn interval(share: &Rate) -> Option<String> {
    let low = percent(share.low);
    let high = percent(share.high);
    (!share.is_thin()).then(|| format!("95% confidence interval of the share: {low} to {high}"))
}

/// The time to catch up is shown only if stale reads ended within the first 80% of the last phase. A few fresh reads at the end prove
/// nothing.
const LATE_IN_PHASE: f64 = 0.8;
/// The availabilities of reads and of writes are shown apart if they differ by this much.
const NOTABLE_GAP: f64 = 0.05;
