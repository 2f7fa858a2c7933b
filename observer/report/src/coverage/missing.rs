//! The missing observations that the figures of a run reveal by themselves. The metrics have noted those that only events show.

use tidemark_metrics::cause::Cause;
use tidemark_metrics::measured::{FaultFigures, Figures};
use tidemark_metrics::multi_key::ReadAnomaly;
use tidemark_stats::rate::DistributionSummary;
use tidemark_verdict::{MissingObservations, ObservationKind};

pub(super) fn of_figures(figures: &Figures) -> Vec<MissingObservations> {
    let mut all = unconverged_writes(figures);
    all.extend(unfinished_lags(figures));
    all.extend(open_divergences(figures));
    all.extend(unjudged_reads(figures));
    all.extend(unjudged_multi_key_reads(figures));
    all.extend(unscored_keys(figures));
    all.extend(unread_writes(figures));
    all.extend(undetected_crashes(figures));
    all.extend(incomplete_change(figures));
    all.extend(load_without_writes(figures));
    all.extend(fault_within_warmup(figures));
    all.extend(arrivals_in_vain(figures));
    if contradicts_arrivals(figures) {
        all.push(MissingObservations::uncounted(
            ObservationKind::Arrival,
            "the figure assumes that a replica returns a write once it has arrived, and far too many reads were stale for that",
            "set the goal on `stale` or `fresh after`",
        ));
    }
    all
}

/// True if the fault can cause stale reads even without any write during or after it. That holds if the fault destroys or moves data, or if
/// it begins while the initial keys are being written.
pub(super) fn threatens_old_writes(fault: &FaultFigures, figures: &Figures) -> bool {
    let moves_data = (figures.member_changes.iter()).any(|change| change.name == fault.name);
    fault.fault_type().can_destroy_data() || moves_data || fault.from_s < figures.run.from_s
}

/// Lists what a run could not measure because its replicas still differed at the end: the time to converge, and the inconsistency windows
/// that had not ended.
fn unconverged_writes(figures: &Figures) -> Vec<MissingObservations> {
    let Some(convergence) = figures.convergence.known() else {
        return Vec::new();
    };
    if convergence.diverged_at_end == 0 {
        return Vec::new();
    }
    let cause = "the replicas of a run still differed at its end";
    let remedy = LET_REPLICAS_CONVERGE;
    let keys = convergence.diverged_at_end;
    let mut all = vec![
        MissingObservations::uncounted(ObservationKind::ConvergenceAfterLoad, cause, remedy),
        MissingObservations::new(ObservationKind::InconsistencyWindow, keys, cause, remedy),
    ];
    // The keys that a partition divided may have converged, and others diverged later.
    if convergence.after_partition_s.is_none() {
        let kind = ObservationKind::ConvergenceAfterPartition;
        all.push(MissingObservations::uncounted(kind, cause, remedy));
    }
    all
}

/// Lists the writes that had not reached all their replicas at the end.
fn unfinished_lags(figures: &Figures) -> Vec<MissingObservations> {
    // If all replicas are equal, a write that some of them never got was overtaken by a newer one, unless it still waits in a hint.
    let convergence = figures.convergence.known();
    let has_diverged = convergence.is_some_and(|convergence| convergence.diverged_at_end > 0);
    let repairs = figures.repairs.known();
    if !has_diverged && repairs.is_none_or(|repairs| repairs.hints.outstanding == 0) {
        return Vec::new();
    }
    let lags = figures.replication_lag.known().into_iter().flatten();
    let unfinished = lags.filter(|lag| lag.of > lag.ms.count).map(|lag| {
        MissingObservations::new(
            ObservationKind::ReplicationLag(lag.replica),
            lag.of - lag.ms.count,
            "the figure leaves out writes that never arrived",
            LET_REPLICAS_CONVERGE,
        )
        .unfinished()
    });
    unfinished.collect()
}

fn open_divergences(figures: &Figures) -> Vec<MissingObservations> {
    let Some(divergence) = figures.divergence.known() else {
        return Vec::new();
    };
    let mut all = Vec::new();
    for (kind, open) in [
        (ObservationKind::ContentDivergence, divergence.content_open),
        (ObservationKind::OrderDivergence, divergence.order_open),
    ] {
        if open > 0 {
            let cause = "the figure leaves out replicas that still differed at the end";
            all.push(
                MissingObservations::new(kind, open, cause, LET_REPLICAS_CONVERGE).unfinished(),
            );
        }
    }
    all
}

fn unjudged_reads(figures: &Figures) -> Option<MissingObservations> {
    let reads = figures.unjudged_reads.as_ref()?;
    let mut cause = format!("reads such as {} could not be judged", reads.first);
    let mut remedy = "let only recorded clients write, and keep the values as they were written";
    if 2 * reads.after_blind_deletes > reads.count {
        cause += ", because it is unknown what a delete without a context removed if it was sent more than once";
        remedy = GIVE_DELETES_A_CONTEXT;
    }
    Some(MissingObservations::new(
        ObservationKind::ReadFreshness,
        reads.count,
        cause,
        remedy,
    ))
}

fn unjudged_multi_key_reads(figures: &Figures) -> Vec<MissingObservations> {
    let Some(multi_key) = &figures.multi_key else {
        return Vec::new();
    };
    let mut all = Vec::new();
    for details in &multi_key.anomalies {
        let kind = match details.anomaly {
            ReadAnomaly::Fractured => ObservationKind::ReadAtomicity,
            ReadAnomaly::NonSnapshot => ObservationKind::CausalSnapshot,
        };
        let unjudged = details.unjudged + multi_key.incomplete;
        if unjudged > 0 {
            let cause = "some multi-key reads could not be judged";
            let remedy =
                "let only recorded clients write, or use more seeds in place of a long run";
            all.push(MissingObservations::new(kind, unjudged, cause, remedy));
        }
    }
    all
}

/// Lists the keys and the reads that the figures about linearizability leave out.
fn unscored_keys(figures: &Figures) -> Vec<MissingObservations> {
    let Some(atomicity) = figures.atomicity.known() else {
        return Vec::new();
    };
    // A stale read breaks linearizability, unless the proof needs the order of two operations that touch.
    let seems_linearizable =
        atomicity.linearizable == atomicity.keys && atomicity.with_siblings == 0;
    let unexplained_stale_reads = if seems_linearizable {
        figures.whole.stale.count
    } else {
        0
    };
    let mut all = Vec::new();
    for (keys, cause, remedy) in [
        (
            unexplained_stale_reads,
            "reads were stale, but the figure takes two operations for concurrent if one begins at the instant at which the other ends",
            "set the goal on `stale`, or give the clients' links a latency",
        ),
        (
            atomicity.with_siblings,
            "the figure leaves out the keys of which a read returned siblings",
            "set the goal on `stale`, or use a versioning that keeps one value",
        ),
        (
            atomicity.unexplained + atomicity.late,
            "the figure leaves out reads that returned a value which no remembered write explains",
            "set the goal on `stale`",
        ),
    ] {
        if keys > 0 {
            all.extend([
                MissingObservations::new(ObservationKind::KeyLinearizability, keys, cause, remedy),
                MissingObservations::uncounted(
                    ObservationKind::ValueLinearizability,
                    cause,
                    remedy,
                ),
            ]);
        }
    }
    all
}

/// Counts the writes that no later read looked for, as missing observations. If such a write was lost, figures that rely on the last reads
/// of the load cannot show it.
fn unread_writes(figures: &Figures) -> Option<MissingObservations> {
    let missing = |count, cause, remedy| {
        (count > 0)
            .then(|| MissingObservations::new(ObservationKind::LastRead, count, cause, remedy))
    };
    match figures.lost_writes.known() {
        Some(at_end) => missing(
            at_end.lost.count.saturating_sub(figures.lifecycle.lost),
            "writes were gone at the end, and no later read looked for them",
            "set the goal on `lost_writes`",
        ),
        None => missing(
            figures.lifecycle.never_read,
            "the last writes of some keys were never read, so they may be gone",
            "set events = \"arrivals\", so that every key is checked at the end",
        ),
    }
}

fn undetected_crashes(figures: &Figures) -> Vec<MissingObservations> {
    let Some(detection) = figures.detection.known() else {
        return Vec::new();
    };
    let without = |times: &Option<DistributionSummary>| {
        detection
            .crashes
            .saturating_sub(times.as_ref().map_or(0, |times| times.count))
    };
    let counts = [
        (
            ObservationKind::CrashDetection,
            detection.detected.of - detection.detected.count,
            "a node never detected",
        ),
        (
            ObservationKind::FirstCrashDetection,
            without(&detection.first_ms),
            "no node detected",
        ),
        (
            ObservationKind::FailedProbe,
            without(&detection.first_failed_probe_ms),
            "no probe met",
        ),
    ];
    let remedy = "keep the crashed nodes down for longer than the goal's limit";
    let lacking = counts.into_iter().filter(|(_, count, _)| *count > 0);
    Vec::from_iter(lacking.map(|(kind, count, fate)| {
        MissingObservations::new(
            kind,
            count,
            format!("the figure leaves out crashes that {fate}"),
            remedy,
        )
    }))
}

fn incomplete_change(figures: &Figures) -> Option<MissingObservations> {
    let change = figures
        .member_changes
        .iter()
        .find(|change| !change.is_complete)?;
    let cause = format!("the change “{}” did not complete", change.name);
    let remedy = "raise `settle` or `handover.rate` until it does";
    Some(MissingObservations::uncounted(
        ObservationKind::MembershipChange,
        cause,
        remedy,
    ))
}

/// Marks freshness and convergence as untested if no write was acknowledged during the load. Every replica then has the initial keys, so no
/// read can be stale and nothing can diverge. The exception is a fault that takes those keys away again.
fn load_without_writes(figures: &Figures) -> Vec<MissingObservations> {
    let whole = &figures.whole;
    let is_tested = whole.writes_available.count > 0
        || (figures.faults.iter()).any(|fault| threatens_old_writes(fault, figures));
    // If a read was stale, then the run did test freshness.
    if is_tested || whole.stale.count > 0 || whole.stale.of == 0 {
        return Vec::new();
    }
    let kinds = [
        ObservationKind::ReadFreshness,
        ObservationKind::CausalSnapshot,
        ObservationKind::ConvergenceAfterLoad,
        ObservationKind::ConvergenceAfterPartition,
    ];
    let cause = "no write was acknowledged during the load, so no replica had anything to miss";
    let remedy = "let clients write during the load";
    Vec::from(kinds.map(|kind| MissingObservations::uncounted(kind, cause, remedy)))
}

fn fault_within_warmup(figures: &Figures) -> Option<MissingObservations> {
    let mut faults = figures.faults.iter();
    let fault = faults.find(|fault| fault.until_s <= figures.run.from_s)?;
    let cause = format!(
        "the fault “{}” ended within the warm-up, which the figure leaves out",
        fault.name
    );
    let remedy = "begin the fault after the plan's `warmup`";
    let missing = MissingObservations::uncounted(ObservationKind::Request, cause, remedy);
    Some(missing.in_phases(Vec::new()))
}

/// Counts the stale reads that the arrival times cannot show, because the replica had received the write and did not keep it.
fn arrivals_in_vain(figures: &Figures) -> Option<MissingObservations> {
    let rows = figures.causes.known()?.rows.iter();
    let not_kept =
        rows.filter(|row| matches!(row.cause, Cause::RestartedWithout | Cause::SkewedClock));
    let reads: u64 = not_kept.map(|row| row.reads).sum();
    (reads > 0).then(|| {
        MissingObservations::new(
            ObservationKind::Arrival,
            reads,
            "the figure counts a write as visible once it has arrived, and replicas lost writes in a restart or to a skewed clock",
            "set the goal on `stale` or `fresh after`",
        )
    })
}

/// True if far more reads were stale than the arrivals of writes at replicas predict, which means that replicas did not return what
/// they had received. The threshold is far beyond what chance would cause.
fn contradicts_arrivals(figures: &Figures) -> bool {
    let Some(arrivals) = figures.freshness.arrivals.known() else {
        return false;
    };
    let mut stale = 0;
    let mut expected = 0.0;
    for bin in &figures.freshness.curve {
        let step = (arrivals.curve.iter()).rfind(|(age_ms, _)| *age_ms <= bin.from_ms);
        let fresh = step.map(|(_, share)| *share).or(arrivals.at_zero.share);
        stale += bin.fresh.of - bin.fresh.count;
        expected += bin.fresh.of as f64 * (1.0 - fresh.unwrap_or(0.0));
    }
    stale as f64 > 3.0 * expected + 20.0
}

const GIVE_DELETES_A_CONTEXT: &str =
    "set client.retries = 0, or give deletes a context with client.update = \"read-first\"";
const LET_REPLICAS_CONVERGE: &str =
    "raise `settle`, the quiet time after the load, or add the background repair `anti-entropy`";
