//! The axis of time and the shaded spans that all plots of a run over time share.

use super::chart::{Axis, Block, Series};
use super::scale::Scale;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::sweep::over_time::NamedSpan;

/// A panel over the measured time of a run, with its faults and named phases shaded.
pub(super) fn block(figures: &Figures, y: Axis, series: Vec<Series>) -> Block {
    let run = &figures.run;
    let until_s = figures
        .over_time
        .last()
        .map_or(run.until_s, |bin| bin.until_s);
    let x = Axis::new(
        "time since the run began",
        "s",
        Scale::linear(run.from_s, until_s),
    );
    Block::new(x, y, series).shaded(NamedSpan::of_run(figures, 1.0))
}
