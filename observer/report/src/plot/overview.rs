//! The plot on the first screen of a run's report: stale reads, availability and the load over time, with the faults shaded and named.

use super::chart::{Axis, Block, Chart, DataPoint, Form, PanelShape, Series, coordinates};
use super::over_time;
use super::scale::{Datum, Scale};
use super::style::{DOTTED, SOLID, Style};
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::measured::{Figures, TimeBin};
use tidemark_metrics::timeline::Timeline;
use tidemark_stats::rate::{FEW, Rate};

/// Three strips above each other. `None` if the run has too few operations for a meaningful share, or fewer than two time bins.
pub(super) fn chart(figures: &Figures, counts: &Timeline) -> Option<Chart> {
    let bins = &figures.over_time;
    if bins.len() < 2 || figures.share("availability").is_thin() {
        return None;
    }
    let strip = |series: Vec<Series>, title, unit, scale: fn(&[Datum]) -> Scale| {
        let y = Axis::new(title, unit, scale(&coordinates(&series, |point| point.y)));
        over_time::block(figures, y, series)
    };
    let from_zero = |data: &[Datum]| Scale::from_zero(data, 1.0);
    let mut blocks: Vec<Block> = Vec::new();
    if !figures.share("stale").is_thin() {
        let stale = lines(&percentages(bins, |bin| bin.stale), Style::of(1));
        blocks.push(strip(stale, "stale reads", "%", from_zero));
    }
    let served = lines(&percentages(bins, |bin| bin.availability), Style::of(0));
    blocks.push(strip(served, "availability", "%", Scale::of_percentages));
    blocks.push(strip(
        lines(&load(bins, counts), Style::of(2)),
        "load",
        "ops/s",
        from_zero,
    ));

    // The faults are named only above the first strip.
    for span in blocks[1..]
        .iter_mut()
        .flat_map(|block| &mut block.panels[0].spans)
    {
        span.name.clear();
    }
    let chart = Chart {
        subject: "Stale reads, availability and the load over time. Faults are shaded.".to_owned(),
        panel_shape: PanelShape::Strip,
        ..Chart::new("", blocks)
    };
    let has_thin_steps = chart.series().any(|series| series.style.dashes == DOTTED);
    Some(chart.remark_if(
        has_thin_steps,
        &format!("Dotted: a share of fewer than {FEW} operations."),
    ))
}

/// The value of a figure during one span of time.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Step {
    from_s: f64,
    until_s: f64,
    value: f64,
    /// True if the value is a share that rests on fewer than [`FEW`] operations. Such a step is drawn dotted.
    is_thin: bool,
}

/// Joins steps into stairs, which break off where there is no value.
fn lines(steps: &[Step], style: Style) -> Vec<Series> {
    let is_same_line = |earlier: &Step, later: &Step| {
        earlier.is_thin == later.is_thin && later.from_s - earlier.until_s < 1e-6
    };
    let lines = steps.chunk_by(is_same_line).map(|line| {
        let corners =
            |step: &Step| [step.from_s, step.until_s].map(|at_s| DataPoint::new(at_s, step.value));
        let style = style.with_dashes(if line[0].is_thin { DOTTED } else { SOLID });
        Series::new(style, Form::Line, line.iter().flat_map(corners))
    });
    lines.collect()
}

/// The offered load, which is the rate that the plan names. Where it was not recorded, as in a measurement, this is what was sent.
fn load(bins: &[TimeBin], counts: &Timeline) -> Vec<Step> {
    let offered = offered_load(counts);
    if offered.iter().all(|step| step.value == 0.0) {
        sent_load(bins)
    } else {
        offered
    }
}

/// A share over time, in percent. Neighbouring bins are joined until they have [`FEW`] operations, but never across a bin without any.
fn percentages(bins: &[TimeBin], rate_of: fn(&TimeBin) -> Rate) -> Vec<Step> {
    let mut steps = Vec::new();
    for stretch in bins.split(|bin| rate_of(bin).of == 0) {
        let mut first = 0;
        let mut count = 0;
        let mut of = 0;
        for (place, bin) in stretch.iter().enumerate() {
            count += rate_of(bin).count;
            of += rate_of(bin).of;
            if of >= FEW || place + 1 == stretch.len() {
                steps.push(Step {
                    from_s: stretch[first].from_s,
                    until_s: bin.until_s,
                    value: 100.0 * count as f64 / of as f64,
                    is_thin: of < FEW,
                });
                first = place + 1;
                count = 0;
                of = 0;
            }
        }
    }
    steps
}

/// The operations per second that the workload asked for. Empty if `counts` does not have them.
fn offered_load(counts: &Timeline) -> Vec<Step> {
    let figure = FigureDefinition::named("offered_load").expect("the offered load is a figure");
    let steps = (0..counts.bins()).filter_map(|bin| {
        let (from_s, until_s) = counts.span(&figure, bin)?;
        let (value, _) = counts.value(&figure, bin)?;
        Some(Step {
            from_s,
            until_s,
            value,
            is_thin: false,
        })
    });
    let steps: Vec<_> = steps.collect();

    // Operations arrive at random, so in short bins a steady load would look as if it changed.
    let joined = steps.chunks(steps.len().div_ceil(MAX_LOAD_STEPS).max(1));
    let mean = |parts: &[Step]| {
        let length_s = |step: &Step| step.until_s - step.from_s;
        let operations: f64 = parts.iter().map(|step| step.value * length_s(step)).sum();
        Step {
            until_s: parts[parts.len() - 1].until_s,
            value: operations / parts.iter().map(length_s).sum::<f64>(),
            ..parts[0]
        }
    };
    joined.map(mean).collect()
}

/// The operations per second that clients sent in each time bin. A read that a client sends before a write counts as an operation of its
/// own.
fn sent_load(bins: &[TimeBin]) -> Vec<Step> {
    // The last bin may be so short that one operation more or less would change its rate manifold.
    let full_s = bins.first().map_or(0.0, |bin| bin.until_s - bin.from_s);
    let is_long = |bin: &&TimeBin| bin.until_s - bin.from_s > full_s / 5.0;
    let steps = bins.iter().filter(is_long).map(|bin| Step {
        from_s: bin.from_s,
        until_s: bin.until_s,
        value: bin.operations as f64 / (bin.until_s - bin.from_s),
        is_thin: false,
    });
    steps.collect()
}

/// The plot's normal width, beside the report's main figures. `NARROW_WIDTH` is its width on a phone.
pub(super) const WIDTH: u32 = 480;
pub(super) const NARROW_WIDTH: u32 = 380;
const MAX_LOAD_STEPS: usize = 40;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_test_support::figures::{figures, rate};

    /// If this fails, the plot hides a spike of load, or shows another rate than the plan names.
    #[test]
    fn the_load_is_the_offered_one_and_follows_its_changes() {
        let per_bin = [50, 50, 400, 50].map(|operations| [operations, operations]);
        let counts = Timeline {
            format: 1,
            step_s: 0.5,
            until_s: 2.0,
            ended_s: 2.0,
            sums: [("offered_load".to_owned(), per_bin.to_vec())].into(),
            ..Timeline::default()
        };
        let bins = figures().over_time;
        let rates = Vec::from_iter(load(&bins, &counts).iter().map(|step| step.value));
        assert_eq!(rates, [100.0, 100.0, 800.0, 100.0]);

        let sent = load(&bins, &Timeline::default());
        assert_eq!(sent[0].value.round(), 2_000.0);
    }

    /// If this fails, a time without reads looks like one without stale reads, or a handful of reads like a firm share.
    #[test]
    fn thin_bins_are_joined_and_empty_ones_leave_a_gap() {
        let mut bins = figures().over_time[..4].to_vec();
        let rates = [rate(0, 20), rate(10, 20), rate(0, 0), rate(1, 2)];
        for (bin, stale) in bins.iter_mut().zip(rates) {
            bin.stale = stale;
        }
        let step = |first: usize, last: usize, value, is_thin| Step {
            from_s: bins[first].from_s,
            until_s: bins[last].until_s,
            value,
            is_thin,
        };
        assert_eq!(
            percentages(&bins, |bin| bin.stale),
            [step(0, 1, 25.0, false), step(3, 3, 50.0, true)]
        );
    }
}
