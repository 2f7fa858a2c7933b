//! Sorts the cells of a view into the panels and series of a chart.

use super::view::{CellPosition, PlotView};
use crate::plot::chart::{DataPoint, Form, Panel, Series};
use crate::plot::style::Style;

/// Builds the panels of one block. `points_of` gives the points of a series from its cells.
pub(super) fn panels(
    view: &PlotView<'_>,
    form: Form,
    points_of: impl Fn(&[&CellPosition]) -> Vec<Option<DataPoint>>,
) -> Vec<Panel> {
    let panel = |panel: usize| {
        let series = view.series.iter().enumerate().map(|(series, name)| {
            let style = Style::chosen(series, view.options.grey);
            Series::new(style, form, points_of(&view.line(panel, series))).named(name)
        });
        let cells = view.cells.iter().filter(|cell| cell.panel == panel);
        Panel {
            title: view.panels[panel].clone(),
            series: series.collect(),
            spans: cells.flat_map(|cell| cell.spans.clone()).collect(),
        }
    };
    view.shown_panels().into_iter().map(panel).collect()
}
