//! The figures of a measurement in the format of `OpenMetrics`, which Prometheus and others read.
//!
//! Reference: <https://prometheus.io/docs/specs/om/open_metrics_spec/>.

use std::fmt::Write as _;
use tidemark_metrics::figures::{Figures, WHOLE};
use tidemark_proto::event::Outcome;

/// What to publish if the store could not be measured.
pub(super) fn down() -> String {
    up(0) + END
}

/// Returns the figures as metrics. The store was up if any operation succeeded.
pub(super) fn text(figures: &Figures) -> String {
    let mut latency = figures.latency.iter();
    let mut text = up(latency.any(|row| row.outcome == Outcome::Ok).into());
    let mut gauge = |name: &str, about: &str, values: Vec<(String, f64)>| {
        // Only a summary may have the label `quantile`.
        let kind = if name == LATENCY { "summary" } else { "gauge" };
        writeln!(text, "# TYPE tidemark_{name} {kind}").expect("memory takes every write");
        writeln!(text, "# HELP tidemark_{name} {about}").expect("memory takes every write");
        for (labels, value) in values {
            writeln!(text, "tidemark_{name}{labels} {value}").expect("memory takes every write");
        }
    };
    let whole = &figures.whole;
    let stale = whole.stale.share.map(|share| (String::new(), share));
    gauge(
        "stale_ratio",
        "Share of reads that missed a write.",
        stale.into_iter().collect(),
    );
    let failed = [
        ("get", &whole.reads_available),
        ("put", &whole.writes_available),
    ]
    .into_iter();
    let failed = failed.filter_map(|(kind, available)| {
        Some((format!("{{operation=\"{kind}\"}}"), 1.0 - available.share?))
    });
    gauge(
        "failed_ratio",
        "Share of operations that failed. The other metrics cover only those that succeeded.",
        failed.collect(),
    );
    let fresh = figures.freshness.fresh_at.iter();
    let fresh = fresh.filter_map(|(age, fresh)| {
        let share = fresh.share.filter(|_| !fresh.is_thin())?;
        Some((format!("{{age=\"{age}\"}}"), share))
    });
    gauge(
        "fresh_ratio",
        "Share of reads that return the newest write, by the write's age.",
        fresh.collect(),
    );
    let visible = figures.freshness.t_visibility.iter();
    let visible = visible.filter_map(|level| {
        let ms = level.from_reads_ms.known()?;
        Some((format!("{{share=\"{}\"}}", level.p), ms / 1e3))
    });
    gauge(
        "visible_seconds",
        "How long a write takes to become visible to a given percentage of reads.",
        visible.collect(),
    );
    let latency = figures.latency.iter();
    let latency = latency.filter(|row| row.phase == WHOLE && row.outcome == Outcome::Ok);
    let latency = latency.flat_map(|row| {
        let kind = format!("{:?}", row.kind).to_lowercase();
        [("0.5", row.ms.p50), ("0.99", row.ms.p99)].map(|(quantile, ms)| {
            let labels = format!("{{operation=\"{kind}\",quantile=\"{quantile}\"}}");
            (labels, ms / 1e3)
        })
    });
    gauge(
        LATENCY,
        "Latency of successful operations.",
        latency.collect(),
    );
    text + END
}

fn up(value: u8) -> String {
    format!(
        "# TYPE tidemark_up gauge\n# HELP tidemark_up Whether any operation of the last measurement succeeded.\ntidemark_up {value}\n"
    )
}

const LATENCY: &str = "latency_seconds";
const END: &str = "# EOF\n";
