//! How far a prediction is from the measurements, in words.

use crate::overlay::{MeanError, MeanErrors, PredictionOverlay, means};
use tidemark_stats::words::{SPACE, number};

/// Says how far the prediction is from each back-end's measurement, one sentence per back-end. Empty without a prediction.
pub fn errors(overlays: &[PredictionOverlay]) -> Vec<String> {
    let clause = |what: &str, mean: &Option<MeanError>, format: fn(f64) -> String| {
        let mean = mean.as_ref()?;
        let [error, by_chance, worst] = [mean.error, mean.by_chance, mean.worst.error].map(format);
        let worst = match mean.cells {
            1 => String::new(),
            _ => format!("; worst cell: {worst}"),
        };
        Some(format!(
            "{error} in {what} (chance alone: {by_chance}{worst})"
        ))
    };
    let line = |means: &MeanErrors| {
        let parts = [
            clause("t-visibility", &means.visible, points),
            clause("read latency", &means.reads, error),
            clause("write latency", &means.writes, error),
        ];
        let parts: Vec<_> = parts.into_iter().flatten().collect();
        let begin = match overlays.len() {
            1 => "The",
            _ => "On average, the",
        };
        let begin = format!("{begin} prediction differs from {} by", means.source);
        (!parts.is_empty()).then(|| format!("{begin} {}.", parts.join(", ")))
    };
    means(overlays).iter().filter_map(line).collect()
}

/// Formats a difference between two shares in percentage points.
pub fn points(difference: f64) -> String {
    format!("{}{SPACE}points", number(difference * 100.0))
}

/// Formats a relative error as a percentage.
pub fn error(error: f64) -> String {
    format!("{}%", number(error * 100.0))
}
