//! Clock distance over time, with faults shaded.

use super::chart::{Axis, Chart, DataPoint, Form, Series, coordinates};
use super::over_time;
use super::scale::Scale;
use super::style::Style;
use std::time::Duration;
use tidemark_metrics::measured::{Figures, TimeBin};
use tidemark_stats::rate::FEW;

/// The mean clock distance in each time bin of a run. A read's clock distance is how far its vector clock is behind those of the completed
/// writes of its key. `None` unless there are enough reads, they span several bins, and some read's clock was behind.
pub(super) fn chart(figures: &Figures, table: &str) -> Option<Chart> {
    let sums = sums(&figures.over_time, table);
    let known = figures
        .over_time
        .iter()
        .zip(&sums)
        .filter(|(_, sum)| sum.reads > 0.0);
    let points = known.map(|(bin, sum)| {
        DataPoint::new(
            f64::midpoint(bin.from_s, bin.until_s),
            sum.distance / sum.reads,
        )
    });
    let series = vec![Series::new(Style::of(0), Form::Trend, points)];
    let means = coordinates(&series, |point| point.y);
    let reads: f64 = sums.iter().map(|sum| sum.reads).sum();
    if reads < FEW as f64 || means.len() < 2 || means.iter().all(|mean| mean.value == 0.0) {
        return None;
    }
    let y = Axis::new(
        "events missing from a read's clock, mean",
        "",
        Scale::from_zero(&means, 0.0),
    );
    Some(Chart::new(
        "Clock distance over time",
        vec![over_time::block(figures, y, series)],
    ))
}

/// The reads of one time bin, and the sum of their clock distances.
#[derive(Clone, Default)]
struct BinSum {
    reads: f64,
    distance: f64,
}

/// Adds up the rows of `clock-distance.csv` in the bins that the plot of stale reads uses.
fn sums(bins: &[TimeBin], table: &str) -> Vec<BinSum> {
    let mut sums = vec![BinSum::default(); bins.len()];
    let mut rows = csv::Reader::from_reader(table.as_bytes());
    let rows = rows.deserialize::<(u64, u64, u64, u64)>();
    for (from_ns, reads, distance, _) in rows.map_while(Result::ok) {
        let from_s = (Duration::from_nanos(from_ns) + ROUNDING).as_secs_f64();
        if let Some(sum) = sums.get_mut(bins.partition_point(|bin| bin.until_s <= from_s)) {
            sum.reads += reads as f64;
            sum.distance += distance as f64;
        }
    }
    sums
}

/// A margin that is added to the start time of each row of `clock-distance.csv`. A row that begins exactly on the edge between two time
/// bins then falls in the later bin, even if JSON has rounded that edge.
const ROUNDING: Duration = Duration::from_micros(1);
