//! The sections on what reads found: session guarantees, the fate of writes, and differences between replicas.

use super::plain;
use super::tables::{distributions, table, wordy};
use crate::terms::linked;
use crate::values::RunValues;
use maud::{Markup, html};
use tidemark_metrics::measured::Guarantee;
use tidemark_metrics::metric::ReportSection;
use tidemark_stats::words::{count, milliseconds};

/// The table of violated session guarantees. Empty if no read could have violated one.
pub(super) fn guarantees(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let was_testable = |guarantee: &&Guarantee| figures.observations(&guarantee.broken()) > 0;
    let testable = figures.guarantees.iter().filter(was_testable);
    let rows: Vec<_> = testable.map(|checked| guarantee(values, checked)).collect();
    html! {
        @if !rows.is_empty() {
            (wordy([
                "guarantee", "share of reads that broke it", "reads that broke it", "how long the client had known the write, p50 / p99",
                "missed writes p50 / max", "sessions affected", "worst session", "examples",
            ], rows))
            @if figures.run.by_hand {
                p {
                    "Manual operations have no client ID, so all those sent to the same node count as one session. Writing a value on one node \
                     and then reading an older one on another does not count as a violation here."
                }
            }
            p.note {
                (linked(
                    "Each key is checked by itself, and only the reads that could have broken a guarantee count. With read your writes, a client \
                     sees what it wrote before. With monotonic reads, it never sees older data than it has already read. With monotonic writes, \
                     anyone who sees a client's write also sees that client's earlier writes. With writes follow reads, anyone who sees a write \
                     also sees what its client had read. The single-value check is a more lenient test of the same guarantee."
                ))
            }
        }
    }
}

/// The table row of one session guarantee.
fn guarantee(values: RunValues<'_>, guarantee: &Guarantee) -> [String; 8] {
    let figures = values.figures;
    let name = &guarantee.name;
    let broken = guarantee.broken();
    let cases = |name| {
        format!(
            "{} of {}",
            values.count(name),
            count(figures.observations(name))
        )
    };
    let sessions = format!("{name}_sessions_broken");
    let worst = guarantee.worst.first();
    let words = guarantee
        .name
        .replace("_single_value", " (single-value check)");
    [
        words.replace('_', " "),
        values.rate(&broken),
        cases(&broken),
        values.p50_p99(&format!("{name}_t_mean_ms")),
        values.p50_max(&format!("{name}_k_mean")),
        cases(&sessions),
        worst.map_or_else(String::new, |worst| {
            format!("{}: {} of {} reads", worst.session, worst.broken, worst.of)
        }),
        list(figures.examples(&broken)),
    ]
}

/// The section on write stability: whether and when acknowledged writes were returned by all later reads.
pub(super) fn lifecycle(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let writes = figures.observations("writes_stable");
    let vanished = figures.examples("writes_lost");
    let latencies = distributions(
        values,
        [
            (
                "until no read missed a write any more",
                "stable_latency_mean_ms",
            ),
            (
                "until a write that vanished was last seen",
                "lost_latency_mean_ms",
            ),
            ("inconsistency window", "inconsistency_window_mean_ms"),
        ],
    );
    let fates = [
        (
            "every read returned the write",
            values.count("writes_stable"),
        ),
        (
            "some reads missed it, but the last one did not",
            values.count("writes_stale"),
        ),
        (
            "the last read of its key missed it",
            values.count("writes_lost"),
        ),
        (
            "its key was not read again",
            values.count("writes_never_read"),
        ),
        ("all writes", count(writes)),
    ];

    html! {
        @if writes > 0 {
            (table(["what later reads showed", "acknowledged writes"], fates.map(|(fate, number)| [fate.to_owned(), number])))
            p {
                @if let Some(lost) = figures.rate("lost_updates").filter(|lost| lost.count > 0) {
                    " " (values.count("lost_updates")) " of " (count(lost.of)) " updates were lost to a concurrent update: "
                    (list(figures.examples("lost_updates"))) "."
                }
                @if figures.count("duplicates") > 0 { " " (count(figures.count("duplicates"))) " reads returned the same write as two siblings." }
            }
            @if !vanished.is_empty() { p.muted { "Examples of writes missing from the last read: " (list(vanished)) "." } }
            @if !latencies.0.is_empty() {
                (latencies)
                p.note {
                    "The times count from the moment at which a write completed. The inconsistency window is also the time until no read missed \
                     a write any more, but it covers only the writes that at least one read missed."
                    @if figures.count("writes_lost") > 0 { " A write has vanished if the last read of its key missed it. Other replicas may still hold it." }
                }
            }
        }
    }
}

/// The section on linearizability. Empty if every key had siblings, or no key was used.
pub(super) fn atomicity(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let keys = figures.observations("keys_two_atomic");
    let keys_that_are = |share| {
        let keys = figures.number(share).unwrap_or_default() * figures.observations(share) as f64;
        values.signed(share, count(keys.round() as u64))
    };
    let positive = figures.share("gamma_positive");
    let [with_siblings, unexplained, k_at_least, at_least, late] = [
        "keys_with_siblings",
        "keys_with_unexplained_values",
        "keys_whose_k_may_be_higher",
        "values_whose_gamma_may_be_higher",
        "reads_of_forgotten_values",
    ]
    .map(|detail| figures.count(detail));
    html! {
        @if keys + unexplained > 0 {
            p {
                (linked("Keys that were linearizable")) ": " (keys_that_are("keys_linearizable")) " of " (count(keys + unexplained + with_siblings)) "."
                @if with_siblings > 0 {
                    " " (linked("Keys that cannot be judged, because they had siblings")) ": " (count(with_siblings)) "."
                }
                " Keys for which every read returned one of the two latest values: " (keys_that_are("keys_two_atomic")) " of " (count(keys)) "."
            }
            (distributions(values, [
                ("Γ, of the values with Γ above 0", "gamma_mean_ms"), ("Δ, of each key", "delta_mean_ms"), ("k, of each key", "k_atomicity_mean"),
            ]))
            p.note {
                "The table has three measures of how far keys were from linearizable. Γ (gamma) is how far the operations on a written value \
                 must be stretched in time to make them linearizable. It is above 0 for "
                (values.rate("gamma_positive")) @if !positive.is_thin() { " of " (count(positive.of)) } " values"
                @if let Some(worst) = figures.examples("gamma_positive").first() { ", and highest for the value " (worst) }
                ". Δ (delta) is how much earlier the reads of a key would have to start to make the key linearizable. A key's k says that \
                 every read returned one of its k latest values, so k is 1 for a linearizable key."
                @if figures.run.clock_error_ms > 0.0 {
                    " Γ and Δ up to " (milliseconds(figures.run.clock_error_ms)) " count as 0, because clients' clocks differ by that much."
                }
                @if unexplained > 0 {
                    " " (count(unexplained)) " keys are not in the table, because a read returned a value that no known write explains."
                }
                @if k_at_least > 0 { " k may be higher for " (count(k_at_least)) " keys." }
                @if at_least > 0 {
                    " Γ may be higher for " (count(at_least)) " values, because the checker stopped tracking them too early."
                }
                @if late > 0 { " " (count(late)) " reads are left out, because they returned values that the checker no longer tracked." }
            }
        }
    }
}

/// The section on how often and how long replicas differed from each other.
pub(super) fn divergence(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let [content_open, order_open] =
        ["content_divergence_open", "order_divergence_open"].map(|name| figures.count(name));
    let windows = distributions(
        values,
        [
            (
                "time for which two replicas each lacked a write that the other had",
                "content_divergence_mean_ms",
            ),
            (
                "time for which two replicas had writes in opposite orders",
                "order_divergence_mean_ms",
            ),
        ],
    );
    html! {
        (plain::table(values, ReportSection::Divergence))
        @if let Some(reason) = figures.missing("content_divergence_open") { p.muted { "Not known: " (reason) "." } }
        @if content_open + order_open > 0 {
            p {
                "At the end, " (count(content_open)) " pairs of replicas still differed: each lacked a write that the other had. "
                (count(order_open)) " pairs had applied writes in opposite orders."
            }
        }
        (windows)
    }
}

fn list(witnesses: &[String]) -> String {
    witnesses.join(", ")
}
