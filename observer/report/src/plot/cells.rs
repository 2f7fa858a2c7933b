//! The cells of a sweep, one row each, with intervals over seeds: the figures that the plan asks about, or stale reads and read latency.

use super::axis::linear;
use super::sheet::{Anchor, Axis, Frame, INK, MUTED, SERIES, SIZE, Sheet, Type};
use plotters::style::RGBColor;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::figure::{Figure, Unit};
use tidemark_stats::words::number;
use tidemark_sweep::sweep::SweepFigures;
use tidemark_sweep::sweep::words::runs;

pub(super) fn applies(figures: &SweepFigures) -> bool {
    let rows = 1..=MOST_CELLS;
    rows.contains(&figures.facts.cells.len()) && !panels(figures).is_empty()
}

/// The size of the plot, given its width.
pub(super) fn size(figures: &SweepFigures, width: u32) -> (u32, u32) {
    let blocks = panels(figures).len().div_ceil(beside(width)) as f64;
    let all = top(figures) + blocks * (height(&groups(figures)) + BETWEEN) - BETWEEN + BOTTOM;
    (width, all.ceil() as u32)
}

/// The room above the first panel, for the titles and the legend.
fn top(figures: &SweepFigures) -> f64 {
    match (coloured(figures).is_some(), figures.facts.plan.is_empty()) {
        (true, _) => 118.0,
        (false, false) => 82.0,
        (false, true) => 46.0,
    }
}

/// How many panels fit beside each other.
fn beside(width: u32) -> usize {
    if width < SIZE.0 { 1 } else { 2 }
}

/// The figures that the plan asks about, or the default ones, as far as any cell has them.
fn panels(figures: &SweepFigures) -> Vec<Panel<'_>> {
    let asked = figures.facts.asked();
    if asked.is_empty() {
        let panels = DEFAULT.map(|name| Figure::named(name).filter(|_| figures.has(name)));
        let panels: Option<Vec<_>> = panels.into_iter().collect();
        return panels.into_iter().flatten().map(Panel::of).collect();
    }
    let asked = asked.into_iter().filter(|metric| figures.has(metric.name));
    asked.map(Panel::of).collect()
}

pub(super) fn draw(sheet: &mut Sheet, figures: &SweepFigures) {
    let groups = groups(figures);
    let facts = &figures.facts;
    let panels = panels(figures);
    sheet.title(&facts.plan);
    legend(sheet, figures);

    let label = Type::label(INK);
    let beside = beside(sheet.size.0);
    let whole = f64::from(sheet.size.0);
    let widest = groups
        .iter()
        .map(|group| sheet.room(&group.label, label))
        .fold(0.0, f64::max)
        .min(WIDEST * whole);
    let left = MARGIN + widest + GUTTER;
    let columns = panels.len().min(beside) as f64;
    let width = (whole - MARGIN - left - GAP * (columns - 1.0)) / columns;
    let height = height(&groups);
    let first = top(figures);
    let mut tops =
        (0..panels.len().div_ceil(beside)).map(|block| first + block as f64 * (height + BETWEEN));
    for (place, panel) in panels.iter().enumerate() {
        let from = first + (place / beside) as f64 * (height + BETWEEN);
        let left = left + (place % beside) as f64 * (width + GAP);
        let (axis, scale) = panel.axis(figures);
        let name = match scale {
            Scale::Linear => panel.label.clone(),
            Scale::Logarithmic => format!("{} (log scale)", panel.label),
        };
        let frame = sheet.panel((left, left + width), (from, from + height), &axis, height);
        let lines = sheet.lines(&name, label, width);
        for (line, above) in lines.iter().rev().zip([16.0, 16.0 + LINE]) {
            sheet.text((left, from - above), line, Anchor::Start, label);
        }
        let mut top = 0.0;
        for group in &groups {
            for (row, (cell, colour)) in group.cells.iter().enumerate() {
                let at = top + SPACE / 2.0 + ROW * (row as f64 + 0.5);
                if let Some(estimate) = figures.figure(*cell, panel.metric.name) {
                    mark(
                        sheet,
                        &frame,
                        at,
                        *colour,
                        |value| scale.at(value * panel.factor),
                        estimate,
                    );
                }
            }
            top += group.height();
        }
    }
    for mut top in tops.clone() {
        for group in &groups {
            let lines = sheet.lines(&group.label, label, widest);
            let first = top + (group.height() - LINE * (lines.len() - 1) as f64) / 2.0;
            for (line, text) in lines.iter().enumerate() {
                let at = (left - GUTTER, first + LINE * line as f64);
                sheet.text(at, text, Anchor::End, label);
            }
            top += group.height();
        }
    }
    let metrics: Vec<_> = panels.iter().map(|panel| panel.metric.name).collect();
    let caption = format!("Bars: 95% intervals over {}.", runs(figures, &metrics));
    let bottom = tops.next_back().unwrap_or(first) + height;
    sheet.text(
        (MARGIN, bottom + 48.0),
        &caption,
        Anchor::Start,
        Type::label(MUTED),
    );
}

/// Cells that differ only in their case of the first axis.
struct Group {
    label: String,
    cells: Vec<(usize, RGBColor)>,
}

impl Group {
    fn height(&self) -> f64 {
        self.cells.len() as f64 * ROW + SPACE
    }
}

/// Groups cells by all cases but the one that determines the colour. Without colours, each label is a group.
fn groups(figures: &SweepFigures) -> Vec<Group> {
    let facts = &figures.facts;
    let mut groups: Vec<Group> = Vec::new();
    for (number, cell) in facts.cells.iter().enumerate() {
        let (colour, label) = match coloured(figures) {
            None => (SERIES[0], cell.label.clone()),
            Some(coloured) => {
                let cases = facts.axes.iter().zip(&cell.cases).enumerate();
                let others = cases.filter(|(place, _)| *place != coloured);
                let others: Vec<_> = others
                    .map(|(_, (axis, case))| axis.cases[*case].as_str())
                    .collect();
                (SERIES[cell.cases[coloured]], others.join(" · "))
            }
        };
        match groups.iter_mut().find(|group| group.label == label) {
            Some(group) => group.cells.push((number, colour)),
            None => groups.push(Group {
                label,
                cells: vec![(number, colour)],
            }),
        }
    }
    groups
}

/// The place of the axis whose cases get colours: that of the back-ends if they are compared, and otherwise the first.
fn coloured(figures: &SweepFigures) -> Option<usize> {
    let facts = &figures.facts;
    let last = facts.axes.len().checked_sub(1).filter(|last| *last > 0)?;
    let place = if facts.by_backend { last } else { 0 };
    (facts.axes[place].cases.len() <= SERIES.len()).then_some(place)
}

fn height(groups: &[Group]) -> f64 {
    groups.iter().map(Group::height).sum()
}

fn legend(sheet: &mut Sheet, figures: &SweepFigures) {
    let cases = coloured(figures).map(|place| &figures.facts.axes[place]);
    let Some(axis) = cases else {
        return;
    };
    let whole = f64::from(sheet.size.0);
    let muted = Type::label(MUTED);
    let name = sheet.clip(&axis.name, muted, WIDEST * whole);
    sheet.text((MARGIN, LEGEND), &name, Anchor::Start, muted);
    let first = MARGIN + sheet.room(&name, muted) + GUTTER;
    let (mut left, mut top) = (first, LEGEND);
    for (case, colour) in axis.cases.iter().zip(SERIES) {
        let look = Type::label(INK);
        let name = sheet.clip(case, look, WIDEST * whole);
        let room = sheet.room(&name, look) + 3.0 * DOT;
        if left > first && left + room > whole {
            (left, top) = (first, top + ROW);
        }
        sheet.dot((left + DOT, top), colour, DOT);
        sheet.text((left + 3.0 * DOT, top), &name, Anchor::Start, look);
        left += room + GUTTER;
    }
}

fn mark(
    sheet: &mut Sheet,
    frame: &Frame,
    row: f64,
    colour: RGBColor,
    at: impl Fn(f64) -> f64,
    estimate: &Estimate,
) {
    let place = |value: f64| frame.at((at(value), row));
    if let (Some(low), Some(high)) = (estimate.low, estimate.high) {
        let ends = [place(low), place(high)];
        sheet.line(&ends, colour, 2.0);
        for (x, y) in ends {
            sheet.line(&[(x, y - CAP), (x, y + CAP)], colour, 2.0);
        }
    }
    if let Some(value) = estimate.value {
        sheet.dot(place(value), colour, DOT);
    }
}

struct Panel<'a> {
    metric: Figure<'a>,
    label: String,
    /// Converts from the metric's unit to the label's.
    factor: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scale {
    Linear,
    Logarithmic,
}

impl Scale {
    fn at(self, value: f64) -> f64 {
        match self {
            Self::Linear => value,
            Self::Logarithmic => value.max(f64::MIN_POSITIVE).log10(),
        }
    }
}

impl<'a> Panel<'a> {
    fn of(metric: Figure<'a>) -> Self {
        let (unit, factor) = match metric.unit {
            Unit::Share => (", %", 100.0),
            Unit::Points => (", percentage points", 100.0),
            Unit::Milliseconds => (", ms", 1.0),
            Unit::Seconds => (", s", 1.0),
            Unit::PerSecond => (", a second", 1.0),
            // The names of these figures say what they count.
            Unit::PerMinute | Unit::Count => ("", 1.0),
        };
        Self {
            label: metric.about() + unit,
            metric,
            factor,
        }
    }

    fn figures<'b>(&'b self, figures: &'b SweepFigures) -> impl Iterator<Item = &'b Estimate> {
        let cells = 0..figures.facts.cells.len();
        cells
            .filter_map(|cell| figures.figure(cell, self.metric.name))
            .filter(|estimate| estimate.value.is_some())
    }

    /// Logarithmic if the figures differ by orders of magnitude, otherwise from 0.
    fn axis(&self, figures: &SweepFigures) -> (Axis, Scale) {
        let ends = self
            .figures(figures)
            .flat_map(|estimate| [estimate.low, estimate.value, estimate.high]);
        let ends = ends.flatten().map(|end| end * self.factor);
        let (least, most) = ends.fold((f64::INFINITY, 0.0_f64), |(least, most), end| {
            (least.min(end), most.max(end))
        });
        if least <= 0.0 || most / least < ORDERS {
            let axis = linear(least.min(0.0) * 1.05, most * 1.05, 5.0, "");
            return (axis, Scale::Linear);
        }
        let powers = (least.log10().floor() as i32)..=(most.log10().ceil() as i32);
        let steps: Vec<f64> = powers
            .flat_map(|power| [1.0, 2.0, 5.0].map(|step| step * 10_f64.powi(power)))
            .collect();
        let from = steps
            .iter()
            .copied()
            .filter(|step| *step < least)
            .fold(least, |_, step| step);
        let until = steps
            .iter()
            .copied()
            .find(|step| *step >= most)
            .unwrap_or(most);
        let ticks = steps
            .into_iter()
            .filter(|step| (from..=until).contains(step));
        let mut ticks: Vec<_> = ticks.map(|step| (step.log10(), number(step))).collect();
        let letters: usize = ticks.iter().map(|(_, label)| label.len()).sum();
        let is_power = |(at, _): &(f64, String)| (at - at.round()).abs() < 0.1;
        let (from, mut until) = (from.log10(), until.log10());
        if letters > MOST_LETTERS && ticks.iter().filter(|tick| is_power(tick)).count() > 1 {
            ticks.retain(is_power);
            // The last label is long, and would reach beyond the sheet.
            until += 0.04 * (until - from);
        }
        let axis = Axis {
            from,
            until,
            ticks,
            label: "",
        };
        (axis, Scale::Logarithmic)
    }
}

const DEFAULT: [&str; 2] = ["stale", "latency_get_ok_p99_ms"];
/// The room between rows of panels, for the numbers on the upper axis and the title of the lower panel.
const BETWEEN: f64 = 66.0;
/// Figures that differ by this factor get a logarithmic axis.
const ORDERS: f64 = 8.0;
/// If the labels of a logarithmic axis have more letters, they overlap, so only powers of ten get one.
const MOST_LETTERS: usize = 22;
#[doc(hidden)]
pub const MOST_CELLS: usize = 64;
const MARGIN: f64 = 16.0;
const GUTTER: f64 = 16.0;
const GAP: f64 = 40.0;
const BOTTOM: f64 = 68.0;
const ROW: f64 = 20.0;
/// From one line of a text to the next.
const LINE: f64 = 17.0;
const SPACE: f64 = 14.0;
/// The most that a label takes of the width.
const WIDEST: f64 = 0.3;
const LEGEND: f64 = 50.0;
const DOT: f64 = 4.0;
const CAP: f64 = 5.0;
