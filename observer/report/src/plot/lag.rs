//! The lag of each replica of a measurement, by the time of the write.

use super::chart::{Axis, Block, Chart, DataPoint, Form, Series};
use super::colour::COLOURS;
use super::scale::Scale;
use super::style::{DASHED, SMALL_DOT, SOLID, Style};
use crate::replicas::{LagSample, LagSamples, ReplicaSamples};
use tidemark_metrics::sweep::over_time::NamedSpan;

/// A line for each replica, with a marker at its longest lag. The line is dashed where the samples are lower bounds, and gives way to a
/// shade where they are unknown. `None` if no lag is known.
pub(super) fn chart(all: &LagSamples) -> Option<Chart> {
    let top_ms = all
        .replicas
        .iter()
        .filter_map(longest_ms)
        .reduce(f64::max)?
        .max(1.0);
    let (unit_ms, unit) = if top_ms >= 2_000.0 {
        (1e3, "s")
    } else {
        (1.0, "ms")
    };
    let replicas = shown(all);
    let samples = replicas.iter().flat_map(|replica| &replica.samples);
    let end_s = samples.map(|sample| sample.at_s).fold(0.0, f64::max);

    let point = |sample: LagSample| Some(DataPoint::new(sample.at_s, sample.lag?.ms / unit_ms));
    let is_lower_bound = |sample: &LagSample| sample.lag.map(|lag| lag.is_lower_bound);
    let column = |sample: &LagSample| (sample.at_s / end_s * COLUMNS) as u32;
    let mut series = Vec::new();
    let mut unknown = Vec::new();
    for (index, replica) in replicas.iter().enumerate() {
        let style = Style::of(index);
        let worst = LagSample::worst(&replica.samples).and_then(point);
        series.push(Series::new(style, Form::Points, worst).named(&replica.name));
        for stretch in replica
            .samples
            .chunk_by(|left, right| is_lower_bound(left) == is_lower_bound(right))
        {
            let Some(is_lower_bound) = is_lower_bound(&stretch[0]) else {
                unknown.push(NamedSpan {
                    name: format!("lag of {} not known", replica.name),
                    from_s: stretch[0].at_s,
                    until_s: stretch[stretch.len() - 1].at_s,
                    is_fault: false,
                });
                continue;
            };
            // Of the samples in one column, only the worst is drawn. That keeps the file small, and hides no stall.
            let columns = stretch.chunk_by(|left, right| column(left) == column(right));
            let points = columns.filter_map(LagSample::worst).map(point);
            let style = style.with_dashes(if is_lower_bound { DASHED } else { SOLID });
            series.push(Series::new(
                style.with_marker(SMALL_DOT),
                Form::Line,
                points,
            ));
        }
    }

    let mut samples = replicas.iter().flat_map(|replica| &replica.samples);
    let has_lower_bounds = samples.any(|sample| is_lower_bound(sample) == Some(true));
    let title = if all.has_hidden_lag {
        "lag, at least"
    } else {
        "lag"
    };
    let x = Axis::new("time of the write", "s", Scale::linear(0.0, end_s));
    let y = Axis::new(title, unit, Scale::linear(0.0, top_ms / unit_ms));
    let chart = Chart::new(
        "Lag over time",
        vec![Block::new(x, y, series).shaded(unknown)],
    )
    .remark_if(has_lower_bounds, "Dashed: the true lag is longer.")
    .remark_if(
        replicas.len() < all.replicas.len(),
        "Replicas with shorter lags are left out.",
    );
    Some(chart)
}

/// The replicas that are drawn. If there are more than colours, they are those with the longest lags.
fn shown(all: &LagSamples) -> Vec<&ReplicaSamples> {
    let mut replicas: Vec<_> = all.replicas.iter().collect();
    if replicas.len() > COLOURS.len() {
        let longest = |replica| longest_ms(replica).unwrap_or(f64::INFINITY);
        replicas.sort_by(|left, right| longest(right).total_cmp(&longest(left)));
        replicas.truncate(COLOURS.len());
    }
    replicas
}

fn longest_ms(replica: &ReplicaSamples) -> Option<f64> {
    Some(LagSample::worst(&replica.samples)?.lag?.ms)
}

/// The number of columns into which the time is divided. Each is about a pixel wide.
const COLUMNS: f64 = 700.0;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicas::LagTime;

    /// If this fails, one slow write vanishes among many fast ones, or a line runs through a time of which nothing is known.
    #[test]
    fn a_stall_and_a_gap_stay_visible_among_many_samples() {
        let sample = |index: u32| {
            let lag = LagTime {
                ms: if index == 5_001 { 11_800.0 } else { 3.0 },
                is_lower_bound: false,
            };
            let is_known = !(10_000..12_000).contains(&index);
            LagSample::new(f64::from(index) / 200.0, is_known.then_some(lag))
        };
        let all = LagSamples {
            format: LagSamples::FORMAT,
            has_hidden_lag: false,
            replicas: vec![ReplicaSamples {
                name: "db2".to_owned(),
                worst_of: 1,
                samples: (0..20_000).map(sample).collect(),
            }],
        };
        let chart = chart(&all).unwrap();
        let lines = Vec::from_iter(chart.series().filter(|series| series.form == Form::Line));
        let [before_gap, after_gap] = lines[..] else {
            panic!("there are {} lines", lines.len())
        };
        assert!(before_gap.points.len() + after_gap.points.len() <= 700);
        let points = before_gap.points.iter().flatten();
        assert_eq!(points.filter(|point| point.y.value == 11.8).count(), 1);
        assert_eq!(chart.blocks[0].panels[0].spans[0].from_s, 50.0);
    }
}
