//! Goodput and latency of every cell of a sweep about load, below each other. The first axis is shown by colour, the second from
//! left to right, the third in columns.

use super::axis::linear;
use super::font;
use super::sheet::{Anchor, Axis, INK, MUTED, SERIES, SIZE, Sheet, Type};
use plotters::style::RGBColor;
use tidemark_metrics::estimate::Estimate;
use tidemark_stats::words::number;
use tidemark_sweep::sweep::SweepFigures;
use tidemark_sweep::sweep::words::runs;

const ROWS: [Row; 3] = [
    Row {
        metric: "goodput",
        label: "goodput, operations per second",
    },
    Row {
        metric: "latency_get_ok_p99_ms",
        label: "read latency p99, ms",
    },
    Row {
        metric: "latency_put_ok_p99_ms",
        label: "write latency p99, ms",
    },
];

/// Whether the sweep's axes fit the layout, and all figures are there.
pub(super) fn applies(figures: &SweepFigures) -> bool {
    let axes = &figures.facts.axes;
    let has_all = ROWS.iter().all(|row| figures.has(row.metric));
    let (series, columns) = (cases(figures, 0), cases(figures, 2));
    figures.is_about_load()
        && has_all
        && (2..=3).contains(&axes.len())
        && series <= SERIES.len()
        && columns <= COLUMNS
        && has_room_for_names(figures)
}

/// Whether the names of the second axis's cases fit side by side.
fn has_room_for_names(figures: &SweepFigures) -> bool {
    let room = column_width(cases(figures, 2)) / cases(figures, 1) as f64;
    let mut names = figures.facts.axes[1].cases.iter();
    names.all(|name| font::width(name, Type::label(MUTED)) <= room)
}

fn column_width(columns: usize) -> f64 {
    let all = f64::from(SIZE.0) - LEFT - MARGIN;
    (all - GUTTER * (columns - 1) as f64) / columns as f64
}

pub(super) fn size() -> (u32, u32) {
    (
        SIZE.0,
        (TOP + ROWS.len() as f64 * (HEIGHT + GAP) + FOOT) as u32,
    )
}

pub(super) fn draw(sheet: &mut Sheet, figures: &SweepFigures) {
    let facts = &figures.facts;
    sheet.title(&facts.plan);
    legend(sheet, figures);
    let (columns, steps) = (cases(figures, 2), cases(figures, 1));
    let width = column_width(columns);
    let x = Axis {
        from: -0.5,
        until: steps as f64 - 0.5,
        ticks: (0..)
            .map(f64::from)
            .zip(facts.axes[1].cases.iter().cloned())
            .collect(),
        label: "",
    };
    for (place, row) in ROWS.iter().enumerate() {
        let top = TOP + place as f64 * (HEIGHT + GAP);
        let scale = Scale::of(figures, row);
        for column in 0..columns {
            let left = LEFT + column as f64 * (width + GUTTER);
            let mut y = scale.axis();
            if column > 0 {
                y.ticks.iter_mut().for_each(|(_, name)| name.clear());
            }
            let frame = sheet.chart((left, left + width), (top, top + HEIGHT), &x, &y);
            if let (0, Some(axis)) = (place, facts.axes.get(2)) {
                let look = Type::label(INK).bold();
                let name = sheet.clip(&axis.cases[column], look, width);
                let middle = left + width / 2.0;
                sheet.text((middle, top - 34.0), &name, Anchor::Middle, look);
            }
            for (series, colour) in (0..cases(figures, 0)).zip(SERIES) {
                // Side by side, so that none hides another.
                let aside = (series as f64 - (cases(figures, 0) - 1) as f64 / 2.0) * ASIDE;
                let of = |step: usize| {
                    let wanted = [series, step, column];
                    let is_it =
                        |cell: &tidemark_sweep::sweep::Cell| wanted.starts_with(&cell.cases);
                    let cell = facts.cells.iter().position(is_it)?;
                    figures.figure(cell, row.metric)
                };
                let marks = (0..steps).filter_map(|step| {
                    let estimate = of(step)?;
                    let value = estimate.value?;
                    let at = |value: f64| frame.at((step as f64 + aside, scale.at(value)));
                    mark(sheet, colour, estimate, at);
                    Some(at(value))
                });
                let points: Vec<_> = marks.collect();
                sheet.line(&points, colour, 1.5);
            }
        }
        sheet.text(
            (MARGIN, top - 14.0),
            row.label,
            Anchor::Start,
            Type::label(INK),
        );
    }
    let bottom = f64::from(size().1);
    let muted = Type::label(MUTED);
    let caption = format!(
        "From left to right: {}. Bars: 95% intervals over {}.",
        facts.axes[1].name,
        runs(figures, &ROWS.map(|row| row.metric))
    );
    sheet.text((MARGIN, bottom - 20.0), &caption, Anchor::Start, muted);
}

/// The number of cases of an axis; 1 if there is no such axis.
fn cases(figures: &SweepFigures, axis: usize) -> usize {
    let axis = figures.facts.axes.get(axis);
    axis.map_or(1, |axis| axis.cases.len())
}

fn legend(sheet: &mut Sheet, figures: &SweepFigures) {
    let room = (f64::from(SIZE.0) - 2.0 * MARGIN) / LEGEND as f64;
    for (place, (case, colour)) in figures.facts.axes[0].cases.iter().zip(SERIES).enumerate() {
        let left = MARGIN + (place % LEGEND) as f64 * room;
        let top = 54.0 + (place / LEGEND) as f64 * 22.0;
        let look = Type::label(INK);
        let name = sheet.clip(case, look, room - 6.0 * DOT);
        sheet.dot((left + DOT, top), colour, DOT);
        sheet.text((left + 3.0 * DOT, top), &name, Anchor::Start, look);
    }
}

fn mark(sheet: &mut Sheet, colour: RGBColor, estimate: &Estimate, at: impl Fn(f64) -> (f64, f64)) {
    if let (Some(low), Some(high)) = (estimate.low, estimate.high) {
        sheet.line(&[at(low), at(high)], colour, 1.0);
    }
    if let Some(value) = estimate.value {
        sheet.dot(at(value), colour, DOT);
    }
}

struct Row {
    metric: &'static str,
    label: &'static str,
}

/// The scale of a row's axis: logarithmic if its values differ by orders of magnitude, with 0 below all others.
enum Scale {
    Linear {
        most: f64,
    },
    Logarithmic {
        floor: i32,
        has_zero: bool,
        most: f64,
    },
}

impl Scale {
    fn of(figures: &SweepFigures, row: &Row) -> Self {
        let cells = 0..figures.facts.cells.len();
        let values = cells.filter_map(|cell| figures.figure(cell, row.metric)?.value);
        let values: Vec<f64> = values.collect();
        let most = values.iter().copied().fold(0.0, f64::max);
        let positive = values.iter().copied().filter(|value| *value > 0.0);
        let least = positive.fold(most, f64::min);
        if most <= least * ORDERS {
            return Self::Linear { most: most * 1.1 };
        }
        let has_zero = values.contains(&0.0);
        let floor = least.log10().floor() as i32 - i32::from(has_zero);
        Self::Logarithmic {
            floor,
            has_zero,
            most: most * 1.5,
        }
    }

    fn at(&self, value: f64) -> f64 {
        match self {
            Self::Linear { .. } => value,
            Self::Logarithmic { floor, .. } => value.log10().max(f64::from(*floor)),
        }
    }

    fn axis(&self) -> Axis {
        match self {
            Self::Linear { most } => linear(0.0, *most, 4.0, ""),
            Self::Logarithmic {
                floor,
                has_zero,
                most,
            } => {
                let until = most.log10();
                let ticks = (*floor..=until.floor() as i32).map(|power| {
                    let value = if *has_zero && power == *floor {
                        0.0
                    } else {
                        10_f64.powi(power)
                    };
                    (f64::from(power), number(value))
                });
                Axis {
                    from: f64::from(*floor),
                    until,
                    ticks: ticks.collect(),
                    label: "",
                }
            }
        }
    }
}

/// Figures that differ by this factor get a logarithmic axis.
const ORDERS: f64 = 8.0;
const COLUMNS: usize = 4;
const LEGEND: usize = 3;
const TOP: f64 = 148.0;
const HEIGHT: f64 = 150.0;
const GAP: f64 = 62.0;
const FOOT: f64 = 16.0;
const LEFT: f64 = 66.0;
const MARGIN: f64 = 16.0;
const GUTTER: f64 = 24.0;
const ASIDE: f64 = 0.07;
const DOT: f64 = 3.5;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plot::render_sweep;
    use std::collections::BTreeMap;
    use tidemark_sweep::sweep::{Sample, made};

    fn figures(goodput: [f64; 4]) -> SweepFigures {
        let cell = |goodput| {
            let values = [("goodput", goodput)];
            let times: [(&str, &[u64]); 2] = [("latency_get_ok", &[60]), ("latency_put_ok", &[30])];
            BTreeMap::from([(1, Sample::made(&values, &times))])
        };
        SweepFigures::new(made::facts(), &goodput.map(cell).to_vec())
    }

    #[test]
    fn every_cell_has_a_dot_in_every_row_and_none_is_drawn_where_goodput_hardly_differs() {
        let plots = render_sweep(&figures([100.0, 200.0, 300.0, 400.0]));
        let plot = plots.iter().find(|plot| plot.name == "load");
        let circles = plot.map(|plot| plot.svg().matches("<circle").count());
        // The legend has two more dots.
        assert_eq!(circles, Some(2 + 3 * 4));
        assert!(!applies(&figures([300.0, 301.0, 302.0, 303.0])));
    }

    /// If this fails, a report opens with names that overlap, or with goodput although it is about a prediction.
    #[test]
    fn it_is_left_out_if_names_do_not_fit_or_the_sweep_has_a_prediction() {
        let mut long = figures([100.0, 200.0, 300.0, 400.0]);
        let mut predicted = long.clone();
        long.facts.axes[1].cases[0] = "a long name ".repeat(10);
        predicted.overlays = tidemark_sweep::overlay::made::overlays();
        assert!(!applies(&long) && !applies(&predicted));
    }

    #[test]
    fn zero_stands_below_what_differs_by_orders() {
        let check = |rates, ticks: &[&str]| {
            let axis = Scale::of(&figures(rates), &ROWS[0]).axis();
            let names: Vec<_> = axis.ticks.iter().map(|(_, name)| name.as_str()).collect();
            assert_eq!(names, ticks, "{rates:?}");
        };
        check([0.0, 2.0, 30.0, 70.0], &["0", "1", "10", "100"]);
        check([2.0, 2.0, 30.0, 70.0], &["1", "10", "100"]);
        check([0.0, 2.0, 3.0, 4.0], &["0", "2", "4"]);
        check([0.0; 4], &["0.0", "0.5", "1.0"]);
    }
}
