//! The figures that a strategy adds: `counter.NAME`, `counter.NAME.per_second`, and `timing.NAME_p99_ms` with its family.

use super::extended::STATISTICS;
use super::{Aggregation, ComparisonStyle, FigureDefinition, Unit, asked};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use tidemark_core::maintenance::is_figure_name;

/// True if this is the name of a counter or timing that a strategy reports.
#[must_use]
pub fn is_own(name: &str) -> bool {
    name.starts_with(COUNTER) || name.starts_with(TIMING)
}

/// Defines the figure for a strategy's counter or timing from its name; `None` if the name is malformed.
pub(super) fn named(name: &str) -> Option<FigureDefinition<'_>> {
    let figure = |strategy_name: &str, word: &str, unit| {
        is_figure_name(strategy_name).then(|| FigureDefinition {
            name,
            compared: ComparisonStyle::Level,
            ..asked(
                "",
                interned(format!("{} {word}", strategy_name.replace('_', " ")).trim_end()),
                unit,
            )
        })
    };
    if let Some(strategy_name) = name.strip_prefix(COUNTER) {
        return match strategy_name.strip_suffix(PER_SECOND) {
            Some(strategy_name) => figure(strategy_name, "per second", Unit::PerSecond),
            None => figure(strategy_name, "", Unit::Count),
        };
    }
    let (tag, statistic) = name.strip_suffix("_ms")?.rsplit_once('_')?;
    let (_, word, percentile) = STATISTICS
        .into_iter()
        .find(|(name, ..)| *name == statistic)?;
    let figure = figure(tag.strip_prefix(TIMING)?, word, Unit::Milliseconds)?;
    let over_seeds = percentile.map_or(Aggregation::Mean, |quantile| {
        Aggregation::Quantile(interned(tag), quantile)
    });
    Some(FigureDefinition {
        over_seeds,
        percentile,
        ..figure
    })
}

/// Returns a copy of `text` that lives as long as the program, as labels and tags must. Equal texts share one copy.
fn interned(text: &str) -> &'static str {
    static TEXTS: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
    let text = texts
        .get(text)
        .copied()
        .unwrap_or_else(|| text.to_owned().leak());
    texts.insert(text);
    text
}

/// The prefix of the figures for a strategy's counters.
pub const COUNTER: &str = "counter.";
/// The prefix of the figures for a strategy's timings.
pub(crate) const TIMING: &str = "timing.";
/// The suffix that turns the total of a counter into a rate.
pub(crate) const PER_SECOND: &str = ".per_second";
