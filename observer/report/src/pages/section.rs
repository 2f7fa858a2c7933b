//! The sections of a run's report, in reading order.

use super::{figure, plain};
use crate::findings;
use crate::plot::Plot;
use crate::table::{marked, table, wordy};
use maud::{Markup, html};
use tidemark_core::event::Outcome;
use tidemark_history::manifest::Manifest;
use tidemark_metrics::figures::{
    Figures, HintCounts, LatencyRow, MaybeMeasured, PhaseFigures, RepairPath, WHOLE, ZERO_AGE_MS,
};
use tidemark_metrics::metric::ReportSection;
use tidemark_stats::rate::{DistributionSummary, FEW};
use tidemark_stats::words::{
    count, kind, level, milliseconds, none, number, percent, rate, seconds, sentence, share,
    spread, spread_ms,
};

/// The plan's question, and what the run or sweep says about it.
pub(super) fn verdict(question: &str, opening: &Markup, sentences: &[String]) -> Markup {
    html! {
        section.verdict {
            @if !question.is_empty() { p.question { (question) } }
            (opening)
            @for (place, sentence) in sentences.iter().enumerate() {
                p.first[place == 0] { (sentence) }
            }
        }
    }
}

/// The section on stale reads: a table by phase, and a plot over time.
pub(super) fn staleness(figures: &Figures, plots: &[Plot]) -> Markup {
    let row = |phase: &PhaseFigures| {
        let cells = [
            phase.name.clone(),
            rate(&phase.stale),
            count(phase.reads),
            spread_ms(phase.t_staleness_ms.as_ref()),
            spread(phase.k_staleness.as_ref()),
            share(&phase.siblings),
            share(&phase.stale_single_value),
            count(phase.concurrent),
            count(phase.stale.effective.round() as u64),
        ];
        (phase.fault, cells)
    };
    html! {
        (marked(
            ["phase", "stale", "reads", "staleness p50 / p99", "missed writes p50 / max", "siblings", "stale (single-value check)", "concurrent", "effective reads"],
            figures.spans().map(row),
        ))
        (figure(plots, "staleness", "The share of stale reads over time. Faults are shaded; the band is the 95% interval."))
        p.note {
            "A read is stale if its answer lacks a write that had completed before the read started. Reads of keys that have not \
             been written yet are excluded. Staleness: time from the completion of the first missed write to the start of the read. \
             Siblings: reads that returned several versions. Single-value check: a read passes if at least one of its siblings is recent \
             enough. Concurrent: reads that overlapped a write of their key. Brackets: 95% intervals. Stale reads come in clusters, so "
            i { "effective reads" } " is the effective sample size: the number of independent reads that would give equally precise \
             results. The intervals in the plot also allow for this clustering."
        }
        details {
            summary { "how far reads were behind" }
            (plain::table(figures, ReportSection::Freshness))
        }
    }
}

/// The section on availability, by phase.
pub(super) fn service(figures: &Figures, plots: &[Plot]) -> Markup {
    let row = |phase: &PhaseFigures| {
        let cells = [
            phase.name.clone(),
            rate(&phase.availability),
            count(phase.operations),
            count(phase.failed),
            count(phase.unknown),
            span(phase.from_s, phase.until_s),
            counted(&phase.operations_touched),
            counted(&phase.messages_touched),
        ];
        (phase.fault, cells)
    };
    html! {
        (marked(
            ["phase", "available", "operations", "failed", "unknown", "when", "operations hit", "messages hit"],
            figures.spans().map(row),
        ))
        p.note {
            "Available: the share of operations that succeeded. Unknown: the client got no answer, so the operation may have taken \
             effect. When: time since the start of the run, as in the plan. Hit: a network fault delayed, changed or lost a message."
        }
        (figure(plots, "availability", "The share of reads and writes that succeeded, by phase."))
        (plain::table(figures, ReportSection::Service))
    }
}

/// The section on how long writes take to become visible to reads (t-visibility).
pub(super) fn freshness(figures: &Figures, plots: &[Plot]) -> Markup {
    let freshness = &figures.freshness;
    let arrivals = freshness.arrivals.known();
    let known = |ms: &MaybeMeasured<f64>| describe(&ms.map(|ms| milliseconds(*ms)));
    let zero = [
        "at once".to_owned(),
        rate(&freshness.at_zero),
        describe(&freshness.arrivals.map(|arrivals| rate(&arrivals.at_zero))),
    ];
    let rows = freshness.t_visibility.iter().map(|visibility| {
        [
            format!("{} after", level(visibility.p)),
            known(&visibility.from_reads_ms),
            known(&visibility.from_arrivals_ms),
        ]
    });
    html! {
        (figure(plots, "freshness", "The share of fresh reads by the age of the newest complete write."))
        (wordy(["fresh reads", "from reads", "from arrivals"], [zero].into_iter().chain(rows)))
        p.note {
            "The first row covers reads that start within "
            (milliseconds(ZERO_AGE_MS)) " after a write completes. The other rows show how long it takes until 90%, 99% … of reads see a \
            write (t-visibility). There are two estimates: “from reads” uses what reads returned, and “from arrivals” uses the time each \
            write reached the replicas. The latter considers only the replicas that answered the next read."
            @if let Some(arrivals) = arrivals {
                " Of " (count(arrivals.pairs)) " such writes, " (count(arrivals.never)) " reached none of these replicas directly. Later repairs do not count."
                @if arrivals.unmatched > 0 { " " (count(arrivals.unmatched)) " more could not be matched to a read." }
            }
        }
    }
}

/// The section on latency, for the whole run and by phase.
pub(super) fn latency(figures: &Figures, plots: &[Plot]) -> Markup {
    let rows = |of_whole_run: bool| {
        figures
            .latency
            .iter()
            .filter(move |row| (row.phase == WHOLE) == of_whole_run)
    };
    html! {
        (figure(plots, "latency", "Latency percentiles. On the axis, 90, 99 and 99.9% are equally far apart."))
        (table(TIMES, rows(true).map(|row| latency_row(row, ""))))
        @if rows(false).next().is_some() {
            details {
                summary { "by phase" }
                (table(TIMES, rows(false).map(|row| latency_row(row, &format!(" · {}", row.phase)))))
            }
        }
        p.note { "Latency counts from when the workload wanted the operation to start, so it includes waiting behind \
        slow operations." }
    }
}

/// The section on siblings and clocks.
pub(super) fn versions(figures: &Figures, plots: &[Plot]) -> Markup {
    let count_reads = |with_siblings: bool| {
        let counts = figures.siblings.iter();
        let counts = counts.filter(|count| (count.versions > 1) == with_siblings);
        counts.map(|count| count.reads).sum::<u64>()
    };
    let single_version_reads = count_reads(false);
    html! {
        @if count_reads(true) == 0 && single_version_reads > 0 {
            p { "No siblings: each of " (count(single_version_reads)) " reads returned a single version." }
        }
        (figure(plots, "siblings", "How many versions reads returned."))
        (figure(plots, "clock-distance", "The mean clock distance of reads over time. Faults are shaded."))
        (plain::table(figures, ReportSection::Versions))
    }
}

/// The section on the end of the run: whether the replicas converged, and whether writes were lost.
pub(super) fn aftermath(figures: &Figures) -> Markup {
    let convergence = figures.convergence.map(findings::convergence);
    let lost = figures
        .lost_writes
        .map(|writes| findings::lost(writes, figures));
    let known = figures.lost_writes.known();
    let [examples, overwritten] = known.map_or_else(Default::default, |lost| {
        [&lost.examples, &lost.overwritten_examples].map(|writes| writes.join(", "))
    });
    html! {
        p {
            @match &convergence {
                MaybeMeasured::Known(text) => (sentence(text)),
                MaybeMeasured::Missing(reason) => @match findings::last_reads(figures) {
                    Some(found) => { (sentence(&found)) " The time to converge is not known: " (reason) "." }
                    None => { "Convergence is not known: " (reason) "." }
                },
            }
            " "
            @match &lost {
                MaybeMeasured::Known(text) => (text),
                MaybeMeasured::Missing(reason) => { "Lost writes are not known: " (reason) "." }
            }
        }
        @if let Some(known) = figures.convergence.known().filter(|known| known.diverged_at_heal > 0) {
            p.muted { "When the load ended, the replicas of " (count(known.diverged_at_heal)) " of " (count(known.keys)) " keys differed." }
        }
        @if !examples.is_empty() { p.muted { "Examples of lost writes: " (examples) "." } }
        @if !overwritten.is_empty() { p.muted { "Examples of writes overwritten by a client that had not seen them: " (overwritten) "." } }
    }
}

/// The section on repair: what each mechanism repaired and cost, and the replication lag.
pub(super) fn repairs(figures: &Figures) -> Markup {
    let at_idle = figures
        .repairs_at_idle
        .map(|count_at_idle| count(*count_at_idle));
    let lags = figures
        .replication_lag
        .known()
        .map_or(&[][..], Vec::as_slice);
    let lag_rows = lags.iter().map(|lag| {
        let reached = format!("{} of {}", count(lag.ms.count), count(lag.of));
        let [_, _, mean, p50, p90, p99, _, max] = spread_row(String::new(), &lag.ms);
        [count(lag.replica), reached, mean, p50, p90, p99, max]
    });
    html! {
        @if let Some(repairs) = figures.repairs.known() {
            (table(["repair", "repaired", "messages", "bytes"], repairs.paths.iter().map(path_row)))
            p.note {
                "Repaired: how often the repair changed what a replica held. Anti-entropy compared " (count(repairs.compared)) " keys one by \
                 one. Repair messages while all replicas were equal and no client was active: " (describe(&at_idle)) "."
            }
            @if repairs.hints != HintCounts::default() { p { (sentence(&findings::hints(&repairs.hints, figures))) } }
        }
        @if !lags.is_empty() {
            (table(["replica", "writes held", "mean", "p50", "p90", "p99", "max"], lag_rows))
            p.note { "Replication lag: how long a completed write took to reach one replica, two replicas, and so on." }
        }
    }
}

/// The table row of one repair mechanism: how often it repaired a replica, and its messages and bytes.
fn path_row(path: &RepairPath) -> [String; 4] {
    let name = path.name.clone();
    [
        name,
        count(path.mended),
        counted(&path.messages),
        counted(&path.bytes),
    ]
}

/// The section on the availability of each side of a partition. Empty unless a partition splits the nodes into groups.
pub(super) fn sides(figures: &Figures) -> Markup {
    let rows = figures.sides.iter().map(|side| {
        [
            format!("{} · {}", side.fault, side.nodes),
            rate(&side.available),
            side.expected.map_or_else(none, percent),
            rate(&side.undetected),
            rate(&side.detected),
            count(side.available.of),
        ]
    });
    html! {
        @if !figures.sides.is_empty() {
            (table(["side", "available", "expected", "before detection", "after detection", "operations"], rows))
            p.note {
                "Each row covers the operations of one side during the partition: those of its clients if the partition cuts clients off too, \
                 and otherwise those sent to its nodes. Expected: the share of requests whose key has \
                 enough replicas on this side. After detection: requests made after the contacted node had marked all nodes across the partition as down."
            }
            @if let Some(after) = figures.convergence.known().and_then(|known| known.after_partition_s) {
                p { "All keys whose replicas differed when the partition ended had converged " (seconds(after)) " later." }
            }
        }
    }
}

/// The section on how fast crashes were detected. Empty unless a failure detector is running.
pub(super) fn detection(figures: &Figures) -> Markup {
    let rows = figures.detection.known().map(|known| {
        let spreads = [
            ("first node detects a crash", &known.first_ms),
            ("each node detects a crash", &known.each_ms),
            ("last node detects a crash", &known.all_ms),
            (
                "first probe of a crashed node fails",
                &known.first_failed_probe_ms,
            ),
            ("duration of a false positive", &known.false_positive_ms),
        ];
        spreads.map(|(name, spread)| {
            spread
                .as_ref()
                .map(|spread| spread_row(name.to_owned(), spread))
        })
    });
    html! {
        @if let Some(rows) = rows {
            (table(TIMES, rows.into_iter().flatten()))
            p.note {
                "Times are measured from the crash. Nodes that already believed the crashed node to be down are left out. A \
                 running node counts as up even if it is cut off, so believing it to be down is a false positive."
            }
        }
    }
}

/// The table of the run's faults, and what each of them hit.
pub(super) fn faults(figures: &Figures) -> Markup {
    let rows = figures.faults.iter().map(|fault| {
        // What a machine fault does to messages and operations is not counted.
        let hit = |number: &MaybeMeasured<u64>| match fault.machines {
            0 => counted(number),
            _ => none(),
        };
        [
            fault.name.clone(),
            fault.kind.clone(),
            fault.about.clone(),
            span(fault.from_s, fault.until_s),
            hit(&fault.messages),
            hit(&fault.operations),
            count(fault.machines),
        ]
    });
    html! {
        @if figures.faults.is_empty() {
            p { "The plan has no faults." }
        } @else {
            (wordy(["fault", "kind", "affects", "when", "messages hit", "operations hit", "machine changes"], rows))
        }
    }
}

/// The section on one-way message delays: the W, A, R and S legs of quorum operations.
pub(super) fn legs(figures: &Figures) -> Markup {
    html! {
        @match &figures.legs {
            MaybeMeasured::Known(legs) => {
                (table(TIMES, legs.iter().map(|leg| spread_row(format!("{} · {}", leg.name, leg.method), &leg.ms))))
                p.note { "One-way delays between nodes. W: write to a replica; A: its acknowledgement; R: read from a \
                replica; S: its answer." }
            }
            MaybeMeasured::Missing(reason) => p.muted { "Not known: " (reason) "." },
        }
    }
}

/// The section on limitations: what the figures leave out, and how precise they are.
pub(super) fn limits(figures: &Figures) -> Markup {
    let run = &figures.run;
    html! {
        ul {
            @for excluded in figures.excluded.iter().filter(|excluded| excluded.count > 0) {
                li { "Left out: " (excluded.what) " (" (count(excluded.count)) ")." }
            }
            @if run.unfinished > 0 {
                li { (count(run.unfinished)) " writes never got a reply. Their outcome is unknown, so reads that lack them do not count as stale." }
            }
            @if let Some(reason) = figures.whole.operations_touched.missing() {
                li { "Cannot tell which messages the faults affected: " (reason) "." }
            }
            @if run.clock_error_ms > 0.0 {
                li { "The clocks of two clients differ by up to " (milliseconds(run.clock_error_ms)) ", so ages are no more precise than that." }
            }
            li { "With fewer than " (FEW) " observations, counts are shown instead of percentages." }
        }
        p.muted { "The history has " (count(run.events)) " events and " (count(run.operations)) " operations, including preload." }
    }
}

/// The command that reproduces the run or sweep, and the version that ran it.
pub(super) fn again(manifest: &Manifest) -> Markup {
    html! {
        pre { code { (manifest.replay) } }
        p.muted {
            "tidemark " (manifest.version)
            @if !manifest.commit.is_empty() { ", commit " (manifest.commit) }
            ". All files are in " code { (manifest.folder) } "."
        }
    }
}

pub(super) fn plan(manifest: &Manifest) -> Markup {
    html! { pre { code { (manifest.plan_toml) } } }
}

/// Formats a span of the run's time.
fn span(from_s: f64, until_s: f64) -> String {
    format!("{}–{}", number(from_s), seconds(until_s))
}

/// The table row of one kind of operation and outcome. `phase` is appended to its name.
fn latency_row(row: &LatencyRow, phase: &str) -> [String; 8] {
    spread_row(
        format!("{} {}{phase}", kind(row.kind), outcome(row.outcome)),
        &row.ms,
    )
}

/// A table row that summarizes a distribution of milliseconds, with the columns of [`TIMES`].
pub(super) fn spread_row(name: String, ms: &DistributionSummary) -> [String; 8] {
    let [mean, p50, p90, p99, p999, max] =
        [ms.mean, ms.p50, ms.p90, ms.p99, ms.p999, ms.max].map(milliseconds);
    [name, count(ms.count), mean, p50, p90, p99, p999, max]
}

/// The columns of [`spread_row`].
pub(super) const TIMES: [&str; 8] = ["", "count", "mean", "p50", "p90", "p99", "p99.9", "max"];

fn outcome(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "ok",
        Outcome::Failed => "failed",
        Outcome::Unknown => "unknown",
    }
}

/// Formats a count, or a dash if it was not measured.
fn counted(number: &MaybeMeasured<u64>) -> String {
    number.known().map_or_else(none, |number| count(*number))
}

/// The text of a figure, or the reason why it is missing.
fn describe(figure: &MaybeMeasured<String>) -> String {
    match figure {
        MaybeMeasured::Known(text) | MaybeMeasured::Missing(text) => text.clone(),
    }
}
