//! Builds the chart of a view, in the geometry that its options ask for.

use super::panels::panels;
use super::view::{CellPosition, PlotView};
use super::{cdf, words};
use crate::plot::chart::{Axis, Block, Chart, DataPoint, Form, LabelledPoints, PanelShape};
use crate::plot::scale::{Datum, Scale, is_log};
use tidemark_metrics::definition::{FigureDefinition, Unit};
use tidemark_metrics::sweep::over_time::TimePoint;
use tidemark_metrics::sweep::plot::{AxisScale, Geometry, NumericAxis, axis_title};

pub(super) fn chart(view: &PlotView<'_>) -> Chart {
    let options = view.options;
    let mut chart = Chart {
        title: view.title(),
        subject: words::subject(view),
        legend_heading: words::legend_heading(view),
        interval_basis: words::interval_basis(view),
        remarks: words::remarks(view),
        note: options.note.clone(),
        is_grey: options.grey,
        ..Chart::default()
    };
    // If two axes make the panels, the cases of the second one are the columns.
    if let [_, .., last] = view.mapping.panels[..]
        && view.shown_panels().len() == view.panels.len()
    {
        chart.panels_per_group = Some(view.mapping.kept[last].len());
    }
    chart.blocks = match &view.mapping.geometry {
        Geometry::Curves(axis, numbers) => over_numbers(view, *axis, numbers),
        Geometry::Points(axis) => over_categories(view, &axis_title(view.axes(), *axis)),
        Geometry::Dots(_) => over_categories(view, "")
            .into_iter()
            .map(Block::transposed)
            .collect(),
        Geometry::Time => over_time(view),
        Geometry::Cdf(distribution) => vec![cdf::block(view, *distribution)],
        Geometry::TradeOff { along, .. } => {
            chart.panel_shape = PanelShape::Tall;
            if view.is_over_throughput() && view.numbers_along(*along).is_some() {
                chart.labelled_points = LabelledPoints::WhereClear;
            }
            view.x
                .iter()
                .flat_map(|x| trade_off(view, x, *along))
                .collect()
        }
    };
    chart
}

/// Builds a block for each figure. `points_of` gives the points of a series from the index of the figure and the series' cells.
fn blocks(
    view: &PlotView<'_>,
    x: Axis,
    form: Form,
    points_of: impl Fn(usize, &[&CellPosition]) -> Vec<Option<DataPoint>>,
) -> Vec<Block> {
    let options = view.options;
    let x = x.relabelled(options.x_label.as_ref());
    let blocks = view.y.iter().enumerate().map(|(index, figure)| Block {
        x: x.clone(),
        y: figure_axis(view, figure, options.y_scale).relabelled(options.y_label.get(index)),
        panels: panels(view, form, |cells| points_of(index, cells)),
    });
    blocks.collect()
}

/// The figures against a numeric axis of the sweep, as a line with a band for each series.
fn over_numbers(view: &PlotView<'_>, axis: usize, numbers: &NumericAxis) -> Vec<Block> {
    let kept = view.mapping.kept[axis].iter();
    let values = Vec::from_iter(kept.map(|case| numbers.values[*case]));
    let (factor, unit) = shown_in(numbers.unit, &values);
    let values = Vec::from_iter(
        values
            .iter()
            .map(|value| (value * factor * 1e9).round() / 1e9),
    );
    let title = numbers.title(&axis_title(view.axes(), axis));
    let x = Axis::new(&title, unit, Scale::of_cases(&values, view.options.x_scale));
    blocks(view, x, Form::Curve, |figure, cells| {
        let point = |cell: Option<&CellPosition>| {
            let y = view.datum(cell?, &view.y[figure])?;
            Some(DataPoint::new(values[cell?.place], y))
        };
        in_order(view, cells, |place| values[place])
            .map(point)
            .collect()
    })
}

/// The figures against named cases, as points with error bars.
fn over_categories(view: &PlotView<'_>, title: &str) -> Vec<Block> {
    let x = Axis::of_categories(title, view.places.clone());
    blocks(view, x, Form::Points, |figure, cells| {
        let point = |cell: &&CellPosition| {
            let y = view.datum(cell, &view.y[figure])?;
            Some(DataPoint::new(cell.place as f64, y))
        };
        cells.iter().map(point).collect()
    })
}

/// The figures over the time of the runs.
fn over_time(view: &PlotView<'_>) -> Vec<Block> {
    let middle = |point: &TimePoint| f64::midpoint(point.from_s, point.until_s);
    let points = view
        .cells
        .iter()
        .flat_map(|cell| cell.over_time.iter().flatten());
    let first = points.clone().map(|point| point.from_s).reduce(f64::min);
    let last = points
        .clone()
        .map(|point| point.until_s)
        .fold(0.0, f64::max);
    let scale = match Scale::log(&Vec::from_iter(points.map(middle))) {
        Some(log) if is_log(view.options.x_scale, false) => log,
        _ => Scale::linear(first.unwrap_or(0.0), last),
    };
    blocks(
        view,
        Axis::new("time", "s", scale),
        Form::Trend,
        |figure, cells| {
            let point = |point: &TimePoint| {
                let y = Datum::of(&point.estimate, &view.y[figure], view.options)?;
                Some(DataPoint::new(middle(point), y))
            };
            cells
                .iter()
                .flat_map(|cell| &cell.over_time[figure])
                .map(point)
                .collect()
        },
    )
}

/// The figures against the figure `x`, with a point for each cell. `along` is the index of the varied setting whose values label the
/// points. If those are numbers, a line joins the points in their order.
fn trade_off(view: &PlotView<'_>, x: &FigureDefinition<'_>, along: Option<usize>) -> Vec<Block> {
    let numbers = view.numbers_along(along);
    let case = |place: usize| along.map_or(0, |axis| view.mapping.kept[axis][place]);
    let rank = |place| {
        numbers
            .as_ref()
            .map_or(0.0, |numbers| numbers.values[case(place)])
    };
    let name = |place: usize| match &numbers {
        Some(numbers) if numbers.unit != Unit::Count || view.is_over_throughput() => {
            numbers.text(case(place))
        }
        _ => view.places[place].clone(),
    };
    let form = if numbers.is_some() || view.is_grouped {
        Form::Path
    } else {
        Form::Points
    };
    blocks(
        view,
        figure_axis(view, x, view.options.x_scale),
        form,
        |figure, cells| {
            let point = |cell: Option<&CellPosition>| {
                let y = view.datum(cell?, &view.y[figure])?;
                Some(DataPoint::new(view.datum(cell?, x)?, y).labelled(name(cell?.place)))
            };
            in_order(view, cells, rank).map(point).collect()
        },
    )
}

/// The cells of a series, sorted by the `rank` of their places. A place without a cell is a gap, unless it belongs to another group.
fn in_order<'a>(
    view: &PlotView<'_>,
    cells: &[&'a CellPosition],
    rank: impl Fn(usize) -> f64,
) -> impl Iterator<Item = Option<&'a CellPosition>> {
    let mut places = Vec::from_iter(0..view.places.len());
    places.sort_by(|left, right| rank(*left).total_cmp(&rank(*right)));
    let cell_at = |place| cells.iter().find(|cell| cell.place == place).copied();
    places
        .into_iter()
        .map(cell_at)
        .filter(|cell| cell.is_some() || !view.is_grouped)
}

/// Builds the axis of one figure. `spacing` is the user's choice, if any.
fn figure_axis(
    view: &PlotView<'_>,
    figure: &FigureDefinition<'_>,
    spacing: Option<AxisScale>,
) -> Axis {
    // Papers draw latency against throughput on linear axes from 0, where saturation shows as a sharp bend.
    let shows_saturation =
        view.is_over_throughput() && matches!(figure.unit, Unit::Milliseconds | Unit::PerSecond);
    // Over time, a figure often rests near 0, where a logarithm would enlarge its noise.
    let prefers_linear = shows_saturation || view.is_over_time();
    let spacing = spacing.or(prefers_linear.then_some(AxisScale::Linear));
    let mut scale = Scale::of_figure(&view.data(figure), figure.unit, spacing);
    if shows_saturation {
        scale = scale.widened();
    }
    if words::is_called_throughput(view, figure) {
        Axis::new("throughput", "operations/s", scale)
    } else {
        Axis::of_figure(figure, scale)
    }
}

/// The factor and the name of the unit in which these values are easiest to read.
fn shown_in(unit: Unit, values: &[f64]) -> (f64, &'static str) {
    let sizes = || {
        values
            .iter()
            .map(|value| value.abs())
            .filter(|value| *value > 0.0)
    };
    match unit {
        Unit::Share => (100.0, "%"),
        Unit::Milliseconds if sizes().all(|ms| ms >= 500.0) => (1e-3, "s"),
        Unit::Milliseconds if sizes().any(|ms| ms > 10_000.0) => (1e-3, "s"),
        Unit::Milliseconds => (1.0, "ms"),
        _ => (1.0, ""),
    }
}
