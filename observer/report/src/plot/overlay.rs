//! Plots of predictions beside measurements.

use super::chart::{Block, Chart, DataPoint, Form, PanelShape, Series};
use super::freshness::{self, at_age};
use super::latency;
use super::scale::Datum;
use super::style::{MarkerShape, SMALL_DOT, SOLID, Style};
use std::collections::BTreeSet;
use tidemark_metrics::sweep::overlay::{Latencies, OverlaySeries, PredictionOverlay};
use tidemark_stats::predict::Quorums;

/// Freshness by age in one cell, with a curve for each back-end and for the prediction. `None` if no curve has two points.
pub(super) fn of_cell(cell: &PredictionOverlay) -> Option<Chart> {
    let series = cell.sources.iter().enumerate().map(|(index, source)| {
        let form = if source.is_predicted() {
            Form::Line
        } else {
            Form::Curve
        };
        let points = source.curve.iter().map(|point| {
            let mut fresh = Datum::percent(point.fresh, (point.low, point.high));
            fresh.interval.take_if(|_| source.is_predicted());
            at_age(point.age_ms, fresh)
        });
        Series::new(Style::of(index), form, points).named(&source.name)
    });
    let has_curve = cell.sources.iter().any(|source| source.curve.len() > 1);
    has_curve.then(|| freshness::chart(freshness::block(series.collect())))
}

/// Freshness by age, read latency and write latency in a group of cells. Lines are predicted, and dots and crosses are measured.
pub(super) fn of_group(title: &str, cells: &[&PredictionOverlay]) -> Chart {
    let is_stale = |cell: &&PredictionOverlay| {
        let mut curves = cell.sources.iter().flat_map(|source| &source.curve);
        curves.any(|point| point.fresh < 1.0)
    };
    let stale = Vec::from_iter(cells.iter().copied().filter(is_stale));
    let reads = latencies(
        cells,
        |quorums| format!("R = {}", quorums.r),
        |source| &source.reads,
    );
    let writes = latencies(
        cells,
        |quorums| format!("W = {}", quorums.w),
        |source| &source.writes,
    );
    let mut blocks = Vec::from_iter((!stale.is_empty()).then(|| fresh_reads(&stale)));
    let mut remarks = Vec::from_iter(blocks.iter().filter_map(freshness::remark_on_ages));
    blocks.push(latency::block("read latency", reads));
    blocks.push(latency::block("write latency", writes));

    remarks.push("Lines: predicted.".to_owned());
    for (marks, ranks) in [("Dots", 0..1), ("Black crosses", 1..usize::MAX)] {
        let sources = cells
            .iter()
            .flat_map(|cell| cell.measured().take(ranks.end).skip(ranks.start));
        let names = Vec::from_iter(BTreeSet::from_iter(
            sources.map(|source| source.name.as_str()),
        ));
        remarks.extend((!names.is_empty()).then(|| format!("{marks}: {}.", names.join(", "))));
    }
    let chart = Chart {
        subject: format!(
            "P(fresh) by age, and latency of reads and writes: lines are predicted, and markers are measured. The cells are those of {title}."
        ),
        remarks,
        panel_shape: PanelShape::Tall,
        ..Chart::new(title, blocks)
    };
    chart.remark_if(
        stale.len() < cells.len(),
        "Cells whose reads are always fresh have no curve of fresh reads.",
    )
}

/// The panel of freshness by age, with a colour for each cell.
fn fresh_reads(cells: &[&PredictionOverlay]) -> Block {
    let sources = cells.iter().flat_map(|cell| cell.measured());
    let ages = sources
        .flat_map(|source| &source.quantiles)
        .map(|quantile| quantile.age_ms);
    let oldest = 1.5 * ages.fold(1.0, f64::max);
    let mut series = Vec::new();
    for (index, cell) in cells.iter().enumerate() {
        let curve = cell
            .predicted()
            .into_iter()
            .flat_map(|source| &source.curve);
        let curve = curve.filter(|point| point.age_ms <= oldest);
        series.push(predicted(
            index,
            &cell.case,
            curve.map(|point| at_age(point.age_ms, 100.0 * point.fresh)),
        ));
        for (rank, source) in cell.measured().enumerate() {
            let points = source.quantiles.iter().map(|quantile| {
                at_age(
                    quantile.age_ms,
                    Datum::percent(quantile.measured, (quantile.low, quantile.high)),
                )
            });
            series.push(measured(index, rank, points));
        }
    }
    freshness::block(series)
}

/// The series of the latencies that `times` selects. Cells with the same R (or W) have the same read (or write) latencies, so cells whose
/// quorums get the same name from `name_of` share one colour and one predicted line.
fn latencies(
    cells: &[&PredictionOverlay],
    name_of: fn(Quorums) -> String,
    times: fn(&OverlaySeries) -> &Latencies,
) -> Vec<Series> {
    let points = |source| latency::points(&times(source).points, HIGHEST_SHARE);
    let mut names = Vec::new();
    let mut series = Vec::new();
    for cell in cells {
        let quorums = cell.predicted().and_then(|source| source.quorums);
        let name = quorums.map_or_else(|| cell.case.clone(), name_of);
        let index = names
            .iter()
            .position(|known| *known == name)
            .unwrap_or(names.len());
        if index == names.len() {
            series.extend(
                cell.predicted()
                    .map(|source| predicted(index, &name, points(source))),
            );
            names.push(name);
        }
        let sources = cell.measured().enumerate();
        series.extend(sources.map(|(rank, source)| measured(index, rank, points(source))));
    }
    series
}

/// A predicted line. Its name stands beside it, because a colour means something else in each panel.
fn predicted(colour: usize, name: &str, points: impl Iterator<Item = DataPoint>) -> Series {
    let mut points = Vec::from_iter(points);
    if let Some(first) = points.first_mut() {
        name.clone_into(&mut first.label);
    }
    Series::new(Style::of(colour).with_dashes(SOLID), Form::Line, points)
}

/// Measured points: dots for the first back-end, whose `rank` is 0, and crosses for the others.
fn measured(colour: usize, rank: usize, points: impl Iterator<Item = DataPoint>) -> Series {
    let marker = if rank == 0 {
        SMALL_DOT
    } else {
        MarkerShape::Cross
    };
    Series::new(Style::of(colour).with_marker(marker), Form::Points, points)
}

/// The width of the plot of a group, in logical pixels.
pub(super) const GROUP_WIDTH: u32 = 1_200;
/// The highest percentile that is shown, 99.9%, with a margin for rounding.
const HIGHEST_SHARE: f64 = 0.999 + 1e-9;
