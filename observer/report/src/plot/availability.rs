//! Availability of reads and writes by phase.

use super::chart::{Axis, Block, Chart, DataPoint, Form, Series, coordinates};
use super::scale::{Datum, Scale};
use super::style::Style;
use tidemark_metrics::measured::{Figures, PhaseFigures};
use tidemark_metrics::sweep::over_time::NamedSpan;
use tidemark_stats::words;

/// A row for each phase, with a point for reads and one for writes. `None` if the run has too few operations.
pub(super) fn chart(figures: &Figures) -> Option<Chart> {
    let phases = || figures.phases.iter().take(MAX_PHASES).enumerate();
    let series = KINDS.iter().enumerate().map(|(index, (name, figure))| {
        let points = phases().map(|(row, phase)| {
            let rate = figures.share(&phase.figure(figure));
            let x = Datum::percent(rate.share?, (rate.low, rate.high));
            Some(DataPoint::new(x, row as f64))
        });
        Series::new(Style::of(index), Form::Points, points).named(name)
    });
    let series = Vec::from_iter(series);
    let shares = coordinates(&series, |point| point.x);
    if shares.is_empty() || figures.share("availability").is_thin() {
        return None;
    }

    let faults = phases()
        .filter(|(_, phase)| phase.fault)
        .map(|(row, _)| NamedSpan {
            name: String::new(),
            from_s: row as f64 - 0.5,
            until_s: row as f64 + 0.5,
            is_fault: true,
        });
    let x = Axis::new(
        "operations that succeeded",
        "%",
        Scale::of_percentages(&shares),
    );
    let y = Axis::of_categories(
        "",
        phases()
            .map(|(_, phase)| row_name(figures, phase))
            .collect(),
    );
    let title = match figures.phases.len() {
        all if all > MAX_PHASES => format!("Availability, first {MAX_PHASES} of {all} phases"),
        _ => "Availability by phase".to_owned(),
    };
    Some(Chart {
        remarks: vec!["An operation counts in the phase in which it started.".to_owned()],
        ..Chart::new(
            &title,
            vec![Block::new(x, y, series).shaded(faults.collect())],
        )
    })
}

/// Names a phase with its values, which the report's table has only for reads and writes together.
fn row_name(figures: &Figures, phase: &PhaseFigures) -> String {
    let values = KINDS.iter().filter_map(|(name, figure)| {
        let rate = figures.share(&phase.figure(figure));
        rate.share
            .map(|_| format!("{name}\u{a0}{}", words::share(&rate)))
    });
    match Vec::from_iter(values).join(",\u{a0}").as_str() {
        "" => phase.label(),
        values => format!("{}: {values}", phase.label()),
    }
}

/// The name of each series, and its figure.
const KINDS: [(&str, &str); 2] = [("reads", "reads_available"), ("writes", "writes_available")];
const MAX_PHASES: usize = 8;
