//! Stale reads over time, with faults shaded.

use super::chart::{Axis, Chart, DataPoint, Form, Series, coordinates};
use super::over_time;
use super::scale::{Datum, Scale};
use super::style::Style;
use tidemark_metrics::measured::{Figures, TimeBin};
use tidemark_stats::interval::wilson;

/// The share of stale reads in each time bin, with its 95% interval. `None` unless the run has enough reads, in at least two bins.
pub(super) fn chart(figures: &Figures) -> Option<Chart> {
    let bins = figures.over_time.iter();
    let known = Vec::from_iter(bins.filter(|bin| bin.stale.share.is_some()));
    if figures.share("stale").is_thin() || known.len() < 2 {
        return None;
    }
    let design_effect = clustering(&known);
    let points = known.iter().map(|bin| {
        let interval = wilson(share(bin), bin.stale.of as f64 / design_effect);
        DataPoint::new(
            f64::midpoint(bin.from_s, bin.until_s),
            Datum::percent(share(bin), interval),
        )
    });
    let series = vec![Series::new(Style::of(0), Form::Trend, points)];
    let y = Scale::from_zero(&coordinates(&series, |point| point.y), 1.0);
    let block = over_time::block(figures, Axis::new("stale reads", "%", y), series);
    Some(Chart::new("Stale reads over time", vec![block]))
}

fn share(bin: &TimeBin) -> f64 {
    bin.stale.share.unwrap_or_default()
}

/// Estimates the design effect: how many reads count as one independent read. Reads at the same moment tend to be stale together.
///
/// The estimate uses the differences between neighbouring time bins, so that a real rise and fall over the run is not taken for chance. It
/// takes their median, which ignores the jumps where a fault begins or ends.
///
/// Reference: J. von Neumann et al., Annals of Mathematical Statistics 12 (1941), for the mean square successive difference.
fn clustering(bins: &[&TimeBin]) -> f64 {
    let ratios = bins.windows(2).filter_map(|pair| {
        let [first_share, second_share] = [pair[0], pair[1]].map(share);
        let [first_reads, second_reads] = [pair[0], pair[1]].map(|bin| bin.stale.of as f64);
        let pooled = (first_share * first_reads + second_share * second_reads)
            / (first_reads + second_reads);
        // The variance that the difference of the two shares would have if all reads were independent.
        let variance = pooled * (1.0 - pooled) * (1.0 / first_reads + 1.0 / second_reads);
        (variance > 0.0).then(|| (first_share - second_share).powi(2) / variance)
    });
    let mut ratios: Vec<f64> = ratios.collect();
    ratios.sort_unstable_by(f64::total_cmp);
    let median = ratios.get(ratios.len() / 2).copied().unwrap_or_default();
    (median / CHI_SQUARED_MEDIAN).max(1.0)
}

/// The median of the squares of a standard normal variable.
const CHI_SQUARED_MEDIAN: f64 = 0.455;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_metrics::tally::deflated;

    /// If this fails, the band is as wide as if reads clustered where they do not, or as narrow as if they did not where they do.
    #[test]
    fn clustered_reads_count_for_less_and_a_jump_does_not_matter() {
        let worth = |stale: &[u64]| {
            let bins = stale.iter().map(|count| TimeBin {
                from_s: 0.0,
                until_s: 0.5,
                operations: 200,
                availability: deflated((200, 200), 1.0),
                stale: deflated((*count, 200), 1.0),
            });
            let bins: Vec<_> = bins.collect();
            clustering(&bins.iter().collect::<Vec<_>>())
        };
        assert_eq!(worth(&[0, 0, 0, 0]), 1.0);
        assert_eq!(worth(&[0, 0, 100, 104, 99, 103, 98, 0, 0]), 1.0);
        assert!(worth(&[100, 150, 80, 140, 60, 120]) > 10.0);
    }
}
