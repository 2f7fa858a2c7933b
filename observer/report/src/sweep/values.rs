//! The values in a table of a sweep's cells, with the signs and remarks that keep them from misleading.

use super::reasons;
use crate::latency::failures_beside;
use crate::table::Cell;
use crate::{doubts, latency};
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::sweep::doubt::with_sign;
use tidemark_metrics::sweep::shown::ShownFigures;

/// The place in a table that holds `text`, the value of `figure` in one cell of the sweep. The table has the `shown` figures.
pub(crate) fn cell(
    figures: &ShownFigures<'_>,
    cell: usize,
    figure: &FigureDefinition<'_>,
    shown: &[FigureDefinition<'_>],
    text: String,
) -> Cell {
    Cell {
        remark: failures_beside(figures, cell, figure, shown),
        quiet_link: Some(reasons::link(cell)),
        ..Cell::from(with_sign(figures.doubt(cell, figure.name), text))
    }
}

/// The sentences that explain the signs and remarks in a table of these cells and the `shown` figures.
pub(crate) fn legend(
    figures: &ShownFigures<'_>,
    cells: impl IntoIterator<Item = usize>,
    shown: &[FigureDefinition<'_>],
) -> Vec<String> {
    let cells = Vec::from_iter(cells);
    let marked = shown.iter().flat_map(|figure| {
        let doubts = cells
            .iter()
            .filter_map(|cell| figures.doubt(*cell, figure.name));
        doubts.map(move |doubt| (figure, doubt))
    });
    [
        doubts::legend(marked),
        latency::legend(figures, &cells, shown),
    ]
    .concat()
}
