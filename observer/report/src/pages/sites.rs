//! The figures of each site, and how long writes took to become visible in other sites.

use super::tables::table;
use crate::values::RunValues;
use maud::{Markup, html};
use tidemark_metrics::definition::{DURING, IN};
use tidemark_metrics::measured::Figures;
use tidemark_metrics::metric::remote_visible::{NEVER_VISIBLE, SPREAD, is_never};
use tidemark_stats::words::{count, milliseconds, none};

/// The section with the figures of each site. Empty unless the run has several sites.
pub(super) fn section(values: RunValues<'_>) -> Markup {
    let figures = values.figures;
    let sites = names(figures);
    let faults = figures.phases.iter().filter(|phase| phase.fault);
    html! {
        @if !sites.is_empty() {
            (of_phase(values, &sites, None))
            @for phase in faults.take(MAX_PHASES) {
                h4 { "During “" (phase.name) "”" }
                (of_phase(values, &sites, Some(&phase.name)))
            }
            p.note { "An operation belongs to the site and the group of its client, whichever node it asked. The last two columns are the latencies of the reads and the writes that succeeded." }
            @if let Some(sentence) = remote(values) {
                p { (sentence) }
                p.note {
                    "The time counts from a write's acknowledgement until the first replica in another site holds that write or a newer one. \
                     A write counts once for each other site that has a replica of its key."
                }
            }
        }
    }
}

/// The names of the run's sites and groups; empty unless it has any. A group within a site is left out.
pub(crate) fn names(figures: &Figures) -> Vec<&str> {
    let names = figures.clients.iter().map(String::as_str);
    names.filter(|name| !name.contains(IN)).collect()
}

/// A table with a row for each site, over the given phase or, if `phase` is `None`, over the whole run.
fn of_phase(values: RunValues<'_>, sites: &[&str], phase: Option<&str>) -> Markup {
    let phase = phase.map_or_else(String::new, |phase| format!("{DURING}{phase}"));
    let rows = sites.iter().map(|site| {
        let [served, stale, gets, puts] = VALUES.map(|name| format!("{name}{IN}{site}{phase}"));
        let reads = values.figures.rate(&stale);
        [
            (*site).to_owned(),
            values.share(&served),
            reads.map_or_else(none, |stale| count(stale.of)),
            values.rate(&stale),
            values.p50_p99(&gets),
            values.p50_p99(&puts),
        ]
    });
    table(HEADS, rows)
}

/// Says how long writes took to become visible in other sites; `None` if that is not known.
pub(crate) fn remote(values: RunValues<'_>) -> Option<String> {
    let figures = values.figures;
    let spread = figures.spread(SPREAD)?;
    let [p50, p99] = [("p50", spread.p50), ("p99", spread.p99)].map(|(statistic, ms)| {
        if is_never(ms) {
            "never".to_owned()
        } else {
            values.signed(&format!("remote_visible_{statistic}_ms"), milliseconds(ms))
        }
    });
    let never = figures.rate(NEVER_VISIBLE).filter(|never| never.count > 0);
    let never = never.map_or_else(String::new, |never| {
        format!(
            " Never visible: {} of {}.",
            count(never.count),
            count(never.of)
        )
    });
    Some(format!(
        "Time until a write is visible in another site: p50 {p50}, p99 {p99}.{never}"
    ))
}

const VALUES: [&str; 4] = [
    "availability",
    "stale",
    "latency_get_ok_mean_ms",
    "latency_put_ok_mean_ms",
];
const HEADS: [&str; 6] = [
    "clients in",
    "availability",
    "reads",
    "stale reads",
    "read p50 / p99",
    "write p50 / p99",
];
/// How many phases get a table of their own. `summary.csv` has all phases.
const MAX_PHASES: usize = 6;
