//! The rows of all phases with a fault, taken together.

use crate::figure::{FAULTS, FigureDefinition, Unit};
use crate::figures::{PhaseFigures, SummaryRow};
use std::collections::BTreeMap;
use tidemark_stats::interval::wilson;

/// Rows for the phase [`FAULTS`], from those of a run's phases. Percentiles of several phases have no value: they need histograms.
#[must_use]
pub fn during_faults(rows: &[SummaryRow], phases: &[PhaseFigures]) -> Vec<SummaryRow> {
    if phases.iter().any(|phase| phase.name == FAULTS) {
        return Vec::new();
    }
    let mut by_metric: BTreeMap<&str, Vec<(&SummaryRow, f64)>> = BTreeMap::new();
    for phase in phases.iter().filter(|phase| phase.fault) {
        for row in rows.iter().filter(|row| row.phase == phase.name) {
            let parts = by_metric.entry(&row.metric).or_default();
            parts.push((row, phase.until_s - phase.from_s));
        }
    }
    let rows = by_metric.values().map(|parts| SummaryRow {
        phase: FAULTS.to_owned(),
        ..combined(parts)
    });
    rows.collect()
}

/// `parts` has the row of each phase, with the phase's length.
fn combined(parts: &[(&SummaryRow, f64)]) -> SummaryRow {
    let first = parts[0].0;
    let Some(figure) = FigureDefinition::named(&first.metric).filter(|_| parts.len() > 1) else {
        return first.clone();
    };
    let values = || parts.iter().filter_map(|(row, _)| row.value);
    let mean = |weight: fn(&(&SummaryRow, f64)) -> f64| {
        let known = parts
            .iter()
            .filter_map(|it| Some((it.0.value?, weight(it))));
        let sums = known.fold((0.0, 0.0), |sum, it| (sum.0 + it.0 * it.1, sum.1 + it.1));
        (sums.1 > 0.0).then(|| sums.0 / sums.1)
    };
    let value = match figure.percentile() {
        Some(1.0) => values().reduce(f64::max),
        Some(_) => None,
        None if crate::timeline::OF_CLUSTER.contains(&figure.name) => mean(|(_, length)| *length),
        None if figure.is_total() => values().reduce(|sum, value| sum + value),
        None if figure.unit == Unit::PerSecond => mean(|(_, length)| *length),
        None => mean(|(row, _)| row.count as f64),
    };
    // Weights that differ from those of the effective sample sizes make the mean less precise (Kish).
    let count: u64 = parts.iter().map(|(row, _)| row.count).sum();
    let spread = |(row, _): &(&SummaryRow, f64)| Some((row.count as f64).powi(2) / row.effective?);
    let spread = parts.iter().filter_map(spread).reduce(|sum, it| sum + it);
    let effective = spread.map(|spread| (count as f64).powi(2) / spread);
    let interval = value.zip(effective).map(|(share, of)| wilson(share, of));
    let (low, high) = interval.unzip();
    SummaryRow {
        value,
        low,
        high,
        count,
        effective,
        interval: None,
        ..first.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::rows;
    use crate::sample;

    /// If this fails, “during faults” counts quiet phases, or gives a short phase the weight of a long one.
    #[test]
    fn phases_with_faults_are_added_up() {
        let mut figures = sample::figures();
        let found = |figures: &crate::figures::Figures, metric: &str| {
            let rows = during_faults(&rows(figures), &figures.phases);
            rows.into_iter().find(|row| row.metric == metric).unwrap()
        };
        assert_eq!(found(&figures, "stale").value, Some(712.0 / 5_968.0));
        assert_eq!(found(&figures, "t_staleness_p50_ms").value, Some(190.0));
        figures.phases[2].fault = true;
        let ok = (figures.phases[1].ok + figures.phases[2].ok) as f64;
        for (metric, expected) in [
            ("stale", (712.0 + 96.0) / (5_968.0 + 7_955.0)),
            ("goodput", ok / 14.0),
            ("messages", 7.0 * (11_940.0 + 15_993.0)),
            ("t_staleness_max_ms", 5_610.0),
        ] {
            let value = found(&figures, metric).value.unwrap();
            assert!((value / expected - 1.0).abs() < 1e-9, "{metric}: {value}");
        }
        assert_eq!(found(&figures, "t_staleness_p50_ms").value, None);
    }
}
