//! P(fresh | age): how likely a read is fresh, by the age of the newest complete write.

use super::chart::{Axis, Block, Chart, DataPoint, Form, Series, coordinates};
use super::scale::{Datum, Scale};
use super::style::Style;
use tidemark_metrics::measured::{Figures, ZERO_AGE_MS};

/// The share of fresh reads in a run, and the share that follows from when writes arrived at the replicas. `None` without several ages, of
/// which at least one has enough reads.
pub(super) fn of_run(figures: &Figures) -> Option<Chart> {
    let freshness = &figures.freshness;
    // With few reads of an age, the curve would follow single reads.
    let bins = freshness.curve.iter().filter(|bin| !bin.fresh.is_thin());
    let oldest = bins.clone().map(|bin| bin.mean_ms).reduce(f64::max);
    let oldest = oldest
        .filter(|_| freshness.curve.len() > 1)?
        .max(10.0 * ZERO_AGE_MS);
    let reads = bins.map(|bin| {
        let fresh = Datum::percent(bin.fresh.share?, (bin.fresh.low, bin.fresh.high));
        Some(at_age(bin.mean_ms, fresh))
    });
    let mut series = vec![Series::new(Style::of(0), Form::Curve, reads).named("from reads")];

    let arrivals = freshness
        .arrivals
        .known()
        .into_iter()
        .flat_map(|arrivals| &arrivals.curve);
    let arrivals = arrivals.filter(|(ms, _)| *ms <= oldest);
    let arrivals = Vec::from_iter(arrivals.map(|(ms, share)| at_age(*ms, 100.0 * share)));
    let has_arrivals = !arrivals.is_empty();
    series.extend(
        has_arrivals
            .then(|| Series::new(Style::of(1), Form::Line, arrivals).named("from arrivals")),
    );
    let arrivals = "The dashed line is estimated from when writes reached the replicas, and not from what reads returned.";
    Some(chart(block(series)).remark_if(has_arrivals, arrivals))
}

/// The share of reads of a set or a counter that had a write. `curve` has pairs of (age in ms, share).
pub(super) fn of_curve(curve: &[(f64, f64)]) -> Chart {
    let points = curve.iter().map(|(ms, share)| at_age(*ms, 100.0 * share));
    let mut block = block(vec![Series::new(Style::of(0), Form::Curve, points)]);
    block.x = Axis::new("time since the write was acknowledged", "ms", block.x.scale);
    block.y = Axis::new("reads that had the write", "%", block.y.scale);
    chart(block)
}

/// The chart of one panel by age.
pub(super) fn chart(block: Block) -> Chart {
    let mut chart = Chart::new("Freshness by age of the write", Vec::new());
    chart.remarks.extend(remark_on_ages(&block));
    chart.blocks.push(block);
    chart
}

/// A panel for series of percentages by age.
pub(super) fn block(series: Vec<Series>) -> Block {
    let x = Scale::log_of(&coordinates(&series, |point| point.x));
    let y = Scale::of_percentages(&coordinates(&series, |point| point.y));
    let x = Axis::new("age of the newest complete write", "ms", x);
    Block::new(x, Axis::new("fresh reads", "%", y), series)
}

/// A point at some age. All ages up to [`ZERO_AGE_MS`] count as that age, because the axis is logarithmic.
pub(super) fn at_age(ms: f64, percent: impl Into<Datum>) -> DataPoint {
    DataPoint::new(ms.max(ZERO_AGE_MS), percent)
}

/// The sentence that tells a reader what [`at_age`] does. `None` if no point of the panel is so young.
pub(super) fn remark_on_ages(block: &Block) -> Option<String> {
    let ages = coordinates(&block.panels[0].series, |point| point.x);
    let applies = ages.iter().any(|age| age.value <= ZERO_AGE_MS);
    applies.then(|| format!("Ages below {ZERO_AGE_MS} ms are drawn at {ZERO_AGE_MS} ms."))
}
