//! A few figures of every cell of a sweep as shaded numbers, for sweeps about failure detectors, whose curves would hide each
//! other. The first axis is shown in rows, the second in columns, the third in panels.

use super::chart::{Axis, Block, Chart, DataPoint, Form, Panel, Series};
use super::style::Style;
use tidemark_metrics::sweep::SweepFigures;
use tidemark_metrics::sweep::doubt::with_sign;
use tidemark_metrics::sweep::shown::ShownFigures;
use tidemark_metrics::sweep::words::runs;
use tidemark_stats::words::{none, number};

/// One figure that the plot shows, as a block of numbers.
struct MetricPanel {
    metric: &'static str,
    label: &'static str,
    /// The factor that converts from the metric's unit to the label's.
    factor: f64,
}

const BLOCKS: [MetricPanel; 3] = [
    MetricPanel {
        metric: "time_to_detect_p50_ms",
        label: "time until a node detects a crash, median (s)",
        factor: 1e-3,
    },
    MetricPanel {
        metric: "false_positives_per_minute",
        label: "false positives per minute",
        factor: 1.0,
    },
    MetricPanel {
        metric: "false_positive_p50_ms",
        label: "duration of a false positive, median (s)",
        factor: 1e-3,
    },
];

/// True if the sweep is about failure detectors and has all figures of this plot, and its axes fit the layout.
pub(super) fn applies(figures: &SweepFigures) -> bool {
    let has_all = BLOCKS.iter().all(|block| figures.has(block.metric));
    let axes = figures.facts.axes.len();
    let columns = cases(figures, 1).len() * cases(figures, 2).len();
    figures.is_about_detectors() && has_all && (2..=3).contains(&axes) && columns <= MAX_COLUMNS
}

/// A grid for each figure. A grid shows the figure's value in each cell of the sweep, and shades the cell according to that value.
pub(super) fn chart(figures: &ShownFigures<'_>) -> Chart {
    let runs = runs(figures, &BLOCKS.map(|block| block.metric));
    let blocks = BLOCKS.iter().map(|block| grid(figures, block));
    Chart {
        subject: "Time to detect a crash, false positives per minute, and their duration, for every cell.".to_owned(),
        remarks: vec![format!("Columns: {}. Measured with {runs}. The report's tables have the intervals.", figures.facts.axes[1].name)],
        ..Chart::new(&figures.facts.plan, blocks.collect())
    }
}

fn grid(figures: &ShownFigures<'_>, block: &MetricPanel) -> Block {
    let cells = &figures.facts.cells;
    let values = (0..cells.len()).filter_map(|cell| value(figures, cell, block));
    let largest = values.fold(1e-9, f64::max);
    let titles = cases(figures, 2).iter().cloned();
    let mut panels = Vec::from_iter(titles.map(|title| Panel {
        title,
        ..Panel::default()
    }));
    for (index, cell) in cells.iter().enumerate() {
        let value = value(figures, index, block);
        let text = with_sign(
            figures.doubt(index, block.metric),
            value.map_or_else(none, number),
        );
        let point = DataPoint::new(cell.cases[1] as f64, cell.cases[0] as f64).labelled(text);
        // With the square root, small values can be told from 0.
        let opacity = 0.05 + 0.45 * (value.unwrap_or_default() / largest).sqrt();
        let panel = &mut panels[cell.cases.get(2).copied().unwrap_or_default()];
        panel
            .series
            .push(Series::new(Style::of(0), Form::Tile { opacity }, [point]));
    }
    Block {
        x: Axis::of_categories(block.label, cases(figures, 1).to_vec()),
        y: Axis::of_categories("", cases(figures, 0).to_vec()),
        panels,
    }
}

/// The value of the figure that the panel `block` shows, for one cell of the sweep. It is in the unit that the panel's label names.
fn value(figures: &SweepFigures, cell: usize, block: &MetricPanel) -> Option<f64> {
    Some(figures.figure(cell, block.metric)?.value? * block.factor)
}

/// The names of the cases of an axis, or a single empty name if the sweep has no such axis.
fn cases(figures: &SweepFigures, axis: usize) -> &[String] {
    const NONE: &[String] = &[String::new()];
    let axis = figures.facts.axes.get(axis);
    axis.map_or(NONE, |axis| &axis.cases)
}

const MAX_COLUMNS: usize = 12;

#[cfg(test)]
mod tests {
    use crate::testing::render_sweep;
    use std::collections::BTreeMap;
    use tidemark_metrics::sweep::{RunSummary, SweepFigures};
    use tidemark_test_support::sweeps;

    #[test]
    fn every_cell_has_a_number_for_every_figure_and_only_a_sweep_about_detectors_gets_the_grid() {
        let cell = |false_positives| {
            let values = [("false_positives_per_minute", false_positives)];
            let times: [(&str, &[u64]); 2] =
                [("time_to_detect", &[6_000]), ("false_positive", &[300])];
            BTreeMap::from([(1, RunSummary::made(&values, &times))])
        };
        let cells = [1.0, 2.5, 3.0, 4.0].map(cell).to_vec();
        let drawn = |figures: &SweepFigures| {
            let plots = render_sweep(figures).into_iter();
            let mut plots = plots.filter(|plot| plot.name == "detection");
            plots.next().map(|plot| plot.svg())
        };
        let sweep = |axis: &str, report: &[&str]| {
            let mut facts = sweeps::facts();
            facts.axes[0].name = axis.to_owned();
            facts.report = report.iter().map(|name| (*name).to_owned()).collect();
            SweepFigures::new(facts, &cells)
        };
        assert_eq!(drawn(&sweep("trouble", &[])), None);
        assert_eq!(drawn(&sweep("membership.kind", &["stale"])), None);
        assert!(drawn(&sweep("trouble", &["false_positives_per_minute"])).is_some());
        let svg = drawn(&sweep("membership.kind", &[])).expect("all figures are there");
        assert_eq!(svg.matches("fill=\"#0072B2\"").count(), 3 * 4);
        assert!(svg.contains(">2.5<"), "{svg}");
        assert_eq!(drawn(&sweeps::figures()), None);
    }
}
