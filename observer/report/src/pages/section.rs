//! The bodies of most chapters of a run's report. `run/chapters.rs` gives them their titles and their order.

use super::tables::{distributions, marked, table, wordy};
use super::{figure, plain};
use crate::findings;
use crate::plot::Plot;
use crate::terms::linked;
use crate::values::RunValues;
use maud::{Markup, html};
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::event::Outcome;
use tidemark_history::manifest::Manifest;
use tidemark_metrics::definition::{FigureDefinition, FigureName};
use tidemark_metrics::measured::{
    Arrivals, Figures, LatencyCurve, MaybeMeasured, PROBABILITIES, PhaseFigures, ZERO_AGE_MS,
};
use tidemark_metrics::metric::ReportSection;
use tidemark_metrics::sweep::doubt::Doubts;
use tidemark_stats::rate::{FEW, OneWayDelay};
use tidemark_stats::words::{
    self, count, kind, level, milliseconds, none, percent, rate, seconds, sentence,
};

/// The section on stale reads: a table by phase, and a plot over time.
pub(super) fn staleness(values: RunValues<'_>, plots: &[Plot]) -> Markup {
    let figures = values.figures;
    let row = |phase: &PhaseFigures| {
        let stale = figures.share(&phase.figure("stale"));
        let cells = [
            phase.label(),
            values.rate(&phase.figure("stale")),
            count(stale.of),
            values.p50_p99(&phase.figure("t_staleness_mean_ms")),
            values.p50_max(&phase.figure("k_staleness_mean")),
            values.share(&phase.figure("siblings")),
            values.share(&phase.figure("stale_single_value")),
            values.count(&phase.figure("concurrent_reads")),
            count(stale.effective.round() as u64),
        ];
        (phase.fault, cells)
    };
    html! {
        (marked(
            [
                "phase", "stale reads", "reads that could be stale", "t-staleness p50 / p99", "missed writes p50 / max", "reads with siblings",
                "stale by the single-value check", "reads during a write", "effective sample size",
            ],
            figures.spans().map(row),
        ))
        p.note {
            "A read is stale if its answer lacks a write that had completed before the read started. In the highlighted phases, a fault \
             was active. Stale reads come in clusters, and the confidence intervals in the table and in the plot allow for that."
            @if values.doubts.contains_key("t_staleness_max_ms") && figures.phases.last().is_some_and(|phase| phase.fault) {
                " A fault's row describes a fault of just this length, so it has no sign where a longer run would show more."
            }
        }
        (figure(plots, "staleness", "The share of stale reads over time. Faults are shaded; the band is the 95% interval."))
        details {
            summary { "How far the reads were behind" }
            (plain::table(values, ReportSection::Freshness))
        }
    }
}

/// The section on availability, by phase.
pub(super) fn service(values: RunValues<'_>, plots: &[Plot]) -> Markup {
    let figures = values.figures;
    let row = |phase: &PhaseFigures| {
        let served = figures.share(&phase.figure("availability"));
        let unknown = figures.count(&phase.figure("unknown_outcomes"));
        let cells = [
            phase.label(),
            values.rate(&phase.figure("availability")),
            count(served.of),
            count((served.of - served.count).saturating_sub(unknown)),
            count(unknown),
            span(phase.from_s, phase.until_s),
            values.count(&phase.figure("operations_touched")),
            values.count(&phase.figure("messages_touched")),
        ];
        (phase.fault, cells)
    };
    html! {
        (marked(
            ["phase", "availability", "operations", "failed", "outcome unknown", "time in the run", "operations hit by a fault", "messages hit by a fault"],
            figures.spans().map(row),
        ))
        p.note { "In the highlighted phases, a fault was active. Times count from the start of the run, as in the plan." }
        (figure(plots, "availability", "The share of reads and writes that succeeded, by phase."))
        (plain::table(values, ReportSection::Service))
    }
}

/// The section on how long writes take to become visible to reads (t-visibility).
pub(super) fn freshness(values: RunValues<'_>, plots: &[Plot]) -> Markup {
    let figures = values.figures;
    let selection = figures.selection.as_ref();
    if selection.is_some_and(|selection| !selection.includes("fresh_by_reads_at_0ms")) {
        return html! {};
    }
    let freshness = &figures.freshness;
    let arrivals = freshness.arrivals.known();
    let time = |name: &str, ms: &MaybeMeasured<f64>| {
        describe(&ms.map(|ms| values.signed(name, milliseconds(*ms))))
    };
    let by_arrivals = |arrivals: &Arrivals| values.signed("fresh_at_0ms", rate(&arrivals.at_zero));
    let zero = [
        "reads that see a write at once".to_owned(),
        values.signed("fresh_by_reads_at_0ms", rate(&freshness.at_zero)),
        describe(&freshness.arrivals.map(by_arrivals)),
    ];
    let levels = freshness.t_visibility.iter().zip(PROBABILITIES);
    let rows = levels.map(|(visibility, (_, word))| {
        [
            format!("wait until {} of reads see it", level(visibility.p)),
            time(
                &format!("visible_by_reads_{word}_ms"),
                &visibility.from_reads_ms,
            ),
            time(&format!("visible_{word}_ms"), &visibility.from_arrivals_ms),
        ]
    });
    html! {
        (figure(plots, "freshness", "The share of fresh reads by the age of the newest complete write."))
        (wordy(["", "estimate from reads", "estimate from arrivals"], [zero].into_iter().chain(rows)))
        p.note {
            "“At once” covers the reads that start within " (milliseconds(ZERO_AGE_MS)) " after a write completes. The waits are called "
            (linked("t-visibility")) "."
            @if let Some(arrivals) = arrivals {
                " The estimate from arrivals follows " (count(arrivals.pairs)) " writes to the replicas that answered the next read. "
                (count(arrivals.never)) " of these writes reached none of those replicas, or only through a later repair."
                @if arrivals.unmatched > 0 { " " (count(arrivals.unmatched)) " more writes are left out, because it is not known when they or the next read reached the replicas." }
            }
        }
    }
}

/// The section on latency, for the whole run and by phase.
pub(super) fn latency(values: RunValues<'_>, plots: &[Plot]) -> Markup {
    let figures = values.figures;
    let kinds = || figures.latency.iter();
    let of_whole_run = kinds().map(|kind| (latency_label(kind), kind.mean()));
    let of_phases = kinds().flat_map(|kind| {
        let phases = figures.phases.iter().chain(&figures.windows);
        phases.map(move |phase| {
            let label = format!("{} · {}", latency_label(kind), phase.label());
            (label, phase.figure(&kind.mean()))
        })
    });
    let of_phases = distributions(values, of_phases);
    html! {
        (figure(plots, "latency", "Latency percentiles. On the axis, 90, 99 and 99.9% are equally far apart."))
        (distributions(values, of_whole_run))
        @if !of_phases.0.is_empty() {
            details {
                summary { "Latency in each phase" }
                (of_phases)
            }
        }
        p.note { "Latency counts from the moment at which an operation was due, so it includes any wait behind slow operations." }
    }
}

/// The section on siblings and clocks.
pub(super) fn versions(values: RunValues<'_>, plots: &[Plot]) -> Markup {
    let figures = values.figures;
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
        (plain::table(values, ReportSection::Versions))
    }
}

/// The section on the end of the run: whether the replicas converged, and whether writes were lost.
pub(super) fn aftermath(figures: &Figures) -> Markup {
    let [examples, overwritten] =
        ["lost_writes", "overwritten_unseen"].map(|name| figures.examples(name).join(", "));
    let diverged = figures.count("keys_diverged_at_heal");
    html! {
        p {
            @match figures.missing("keys_diverged_at_heal") {
                None => (sentence(&findings::convergence(figures))),
                Some(reason) => @match findings::last_reads(figures) {
                    Some(found) => { (sentence(&found)) " The time to converge is not known: " (reason) "." }
                    None => { "Convergence is not known: " (reason) "." }
                },
            }
            " "
            @match figures.missing("lost_writes") {
                None => (findings::lost(figures)),
                Some(reason) => { "Lost writes are not known: " (reason) "." }
            }
        }
        @if diverged > 0 {
            p.muted { "When the load ended, the replicas of " (count(diverged)) " of " (count(figures.observations("keys_diverged_at_heal"))) " keys differed." }
        }
        @if !examples.is_empty() { p.muted { "Examples of lost writes: " (examples) "." } }
        @if !overwritten.is_empty() { p.muted { "Examples of writes overwritten by a client that had not seen them: " (overwritten) "." } }
    }
}

/// The section on repair: what each mechanism repaired and cost, and the replication lag.
pub(super) fn repairs(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let at_idle = figures
        .missing("repairs_at_idle")
        .map_or_else(|| values.count("repairs_at_idle"), str::to_owned);
    let lag_rows = (1..).map_while(|replica| {
        let lag = format!("replication_lag_{replica}_mean_ms");
        let [mean, p50, p90, p99, _, max] = values.statistics(&lag)?;
        let reached = format!(
            "{} of {}",
            count(figures.observations(&lag)),
            count(figures.count("replicated_writes"))
        );
        let replicas = words::counted(replica, "replicas");
        Some([replicas, reached, mean, p50, p90, p99, max])
    });
    html! {
        @if figures.number("hints_kept").is_some() {
            (table(["mechanism", "copies brought up to date", "messages sent", "bytes sent"], path_rows(values)))
            p.note {
                (linked("Keys that anti-entropy compared one by one")) ": " (count(figures.count("sweep_keys_compared"))) ". Repair messages that were sent while all \
                 replicas were equal and no client was active, which should be none: " (at_idle) "."
            }
            @if figures.count("hints_kept") + figures.count("hints_dropped") > 0 { p { (sentence(&findings::hints(figures))) } }
        }
        @if figures.replication_lags().next().is_some() {
            (table(["time to reach", "writes that got so far", "mean", "p50", "p90", "p99", "max"], lag_rows))
            p.note { "The times count from the moment at which a write completed. They are 0 for the replicas that already held the write by then." }
        }
    }
}

/// A table row for each repair mechanism: how often it repaired a replica, and its messages and bytes.
fn path_rows(values: RunValues<'_>) -> [[String; 4]; 4] {
    let paths = [
        ("read", "read repair"),
        ("hint", "hinted handoff"),
        ("sweep", "anti-entropy"),
        ("pull", "a starting node pulls its keys"),
    ];
    paths.map(|(name, label)| {
        let [mended, messages, bytes] = ["mended", "messages", "bytes"]
            .map(|what| values.count(&format!("{name}_repair_{what}")));
        [label.to_owned(), mended, messages, bytes]
    })
}

/// The section on the availability of each side of a partition. Empty unless a partition splits the nodes into groups.
pub(super) fn sides(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let rows = figures.sides.iter().zip(1..).map(|(side, number)| {
        let available = |when: &str, share| {
            values.signed(&format!("side_{number}{when}_available"), rate(share))
        };
        [
            format!("{} · {}", side.fault, side.nodes),
            available("", &side.available),
            side.expected.map_or_else(none, percent),
            available("_undetected", &side.undetected),
            available("_detected", &side.detected),
            count(side.available.of),
        ]
    });
    html! {
        @if !figures.sides.is_empty() {
            (table(["partition · nodes on this side", "availability", "expected availability", "before the split was noticed", "after it was noticed", "operations"], rows))
            p.note {
                "Each row covers the operations that were sent to the nodes of one side. If the partition cuts off clients too, it covers the \
                 operations of that side's clients. The expected availability is the share of requests whose key has enough replicas on \
                 this side. A node has noticed the split once it believes all nodes on the other sides to be down."
            }
            @if let Some(after) = figures.number("converged_after_partition_s") {
                p { "All keys whose replicas differed when the partition ended had converged " (values.signed("converged_after_partition_s", seconds(after))) " later." }
            }
        }
    }
}

/// The section on how fast crashes were detected. Empty unless a failure detector is running.
pub(super) fn detection(values: RunValues<'_>) -> Markup {
    let times = [
        (
            "until the first node notices a crash",
            "time_to_detect_first_mean_ms",
        ),
        (
            "until a node notices it, over all nodes",
            "time_to_detect_mean_ms",
        ),
        (
            "until the last node notices it",
            "time_to_detect_all_mean_ms",
        ),
        (
            "until a ping of the crashed node first fails",
            "time_to_failed_probe_mean_ms",
        ),
        ("length of a false alarm", "false_positive_mean_ms"),
    ];
    let times = distributions(values, times);
    html! {
        @if !times.0.is_empty() {
            (times)
            p.note {
                "Times are measured from the crash. Nodes that already believed the crashed node to be down are left out. A \
                 running node counts as up even if it is cut off, so believing it to be down is a false alarm."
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
            (wordy(["fault", "kind", "affects", "time in the run", "messages hit by the fault", "operations hit by the fault", "changes to nodes"], rows))
            p.note {
                "A change to a node is a crash, a restart, a pause or the like, or a node's switch to a new list of members. For a fault that \
                 changes nodes, the messages and operations that it hit are not counted."
            }
        }
    }
}

/// The section on one-way message delays: the W, A, R and S legs of quorum operations.
pub(super) fn legs(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    html! {
        @match &figures.legs {
            MaybeMeasured::Known(legs) => {
                (distributions(values, legs.iter().map(|leg| (leg_name(leg), format!("leg_{}_mean_ms", leg.name.to_lowercase())))))
                p.note { "Each time is one way, from one node to another. In brackets are the letter that predictions use for the delay, and the name of the message." }
            }
            MaybeMeasured::Missing(reason) => p.muted { "Not known: " (reason) "." },
        }
    }
}

/// Names a one-way delay, such as "write to a replica (W, Store)".
fn leg_name(leg: &OneWayDelay) -> String {
    let words = match leg.name.as_str() {
        "W" => "write to a replica",
        "A" => "acknowledgement of a write",
        "R" => "read request to a replica",
        "S" => "answer to a read",
        _ => "message",
    };
    format!("{words} ({}, {})", leg.name, leg.method)
}

/// The section on limitations: what the figures leave out, and how precise they are.
pub(super) fn limits(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let run = &figures.run;
    html! {
        ul {
            @for (cause, labels) in doubted_figures(values.doubts) {
                li { "In doubt: " (Vec::from_iter(labels).join("; ")) ". " (sentence(cause)) }
            }
            @for excluded in figures.excluded.iter().filter(|excluded| excluded.count > 0) {
                li { "Left out: " (excluded.what) " (" (count(excluded.count)) ")." }
            }
            @if run.unfinished > 0 {
                li { (count(run.unfinished)) " writes never got a reply. Their outcome is unknown, so reads that lack them do not count as stale." }
            }
            @if let Some(reason) = figures.missing("operations_touched") {
                li { "Cannot tell which messages the faults affected: " (reason) "." }
            }
            @if run.clock_error_ms > 0.0 {
                li { "The clocks of two clients differ by up to " (milliseconds(run.clock_error_ms)) ", so the ages of writes are no more precise than that." }
            }
            li { "With fewer than " (FEW) " observations, counts are shown instead of percentages." }
        }
        p.muted { "The history has " (count(run.events)) " events and " (count(run.operations)) " operations, including the writes that created the keys before the load began." }
    }
}

/// The labels of the figures in doubt, by the cause of that doubt. A distribution is named once, without its statistics.
fn doubted_figures(doubts: &Doubts) -> BTreeMap<&str, BTreeSet<String>> {
    let mut by_cause = BTreeMap::<&str, BTreeSet<String>>::new();
    for (name, doubt) in doubts {
        let Some(figure) = FigureDefinition::named(FigureName::parse(name).figure) else {
            continue;
        };
        let label = figure.about();
        let statistic = figure.statistic().map_or("", |statistic| statistic.label);
        let label = label.trim_end_matches(statistic).trim_end().to_owned();
        by_cause.entry(&doubt.cause).or_default().insert(label);
    }
    by_cause
}

/// The command that reproduces the run, and the version that ran it.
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
    format!("{} to {}", seconds(from_s), seconds(until_s))
}

/// Names a kind of operation and its outcome, such as "reads that failed".
fn latency_label(of: &LatencyCurve) -> String {
    format!("{} {}", kind(of.kind), outcome(of.outcome))
}

fn outcome(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "that succeeded",
        Outcome::Failed => "that failed",
        Outcome::Unknown => "with an unknown outcome",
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
