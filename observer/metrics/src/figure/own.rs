//! The figures that a strategy adds: `counter.NAME`, `counter.NAME.per_second`, and `timing.NAME_p99_ms` with its family.

use super::extended::STATISTICS;
use super::{Aggregation, ComparisonStyle, FigureDefinition, Unit, asked};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use tidemark_core::maintenance::is_figure_name;

#[must_use]
pub fn is_own(name: &str) -> bool {
    name.starts_with(COUNTER) || name.starts_with(TIMING)
}

pub(super) fn named(name: &str) -> Option<FigureDefinition<'_>> {
    let figure = |own: &str, word: &str, unit| {
        is_figure_name(own).then(|| FigureDefinition {
            name,
            compared: ComparisonStyle::Level,
            ..asked(
                "",
                interned(format!("{} {word}", own.replace('_', " ")).trim_end()),
                unit,
            )
        })
    };
    if let Some(own) = name.strip_prefix(COUNTER) {
        return match own.strip_suffix(PER_SECOND) {
            Some(own) => figure(own, "per second", Unit::PerSecond),
            None => figure(own, "", Unit::Count),
        };
    }
    let (tag, statistic) = name.strip_suffix("_ms")?.rsplit_once('_')?;
    let (_, word, percentile) = STATISTICS.into_iter().find(|it| it.0 == statistic)?;
    let figure = figure(tag.strip_prefix(TIMING)?, word, Unit::Milliseconds)?;
    let over_seeds = percentile.map_or(Aggregation::Mean, |it| {
        Aggregation::Quantile(interned(tag), it)
    });
    Some(FigureDefinition {
        over_seeds,
        percentile,
        ..figure
    })
}

/// Labels and tags live as long as the program.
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

pub const COUNTER: &str = "counter.";
pub(crate) const TIMING: &str = "timing.";
pub(crate) const PER_SECOND: &str = ".per_second";
