//! Finds the definition of a figure by its name, and lists all figures.

use crate::catalog::{Catalog, DistributionFigures};
use crate::definition::{FigureDefinition, FigureName, Visibility};
use crate::metric::ReportSection;
use std::sync::LazyLock;

impl<'a> FigureDefinition<'a> {
    /// Finds a figure by name: any row of a run's `summary.csv`, or `fresh_at_` or `fresh_after_` followed by an age such as `50ms`. The
    /// name may have a scope, as in `stale in eu-west-1 during partition-1`.
    #[must_use]
    pub fn named(name: &'a str) -> Option<Self> {
        let FigureName {
            figure,
            site,
            phase,
        } = FigureName::parse(name);
        let mut figure = CATALOG.find(figure)?;
        if site.is_some() && !figure.has_sites || phase.is_some() && !figure.has_phases {
            return None;
        }
        if site.or(phase).is_some() {
            figure.shown = Visibility::IfAsked;
        }
        Some(Self {
            name,
            site,
            phase,
            ..figure
        })
    }
}

impl FigureDefinition<'static> {
    /// The figures that every sweep computes.
    pub fn all() -> impl DoubleEndedIterator<Item = &'static Self> {
        CATALOG.of_sweeps.iter()
    }

    /// The figures that every sweep computes ([`FigureDefinition::all`]), followed by the other figures that a run can have. Those whose
    /// name has the placeholder `N`, such as `side_N_available`, are left out.
    pub fn known() -> impl DoubleEndedIterator<Item = &'static Self> {
        let is_listed = |figure: &&Self| figure.numbering.is_none() && !is_in_every_sweep(figure);
        let mut others = Vec::from_iter(CATALOG.by_name.values().filter(is_listed));
        others.sort_unstable_by_key(|figure| figure.name);
        Self::all().chain(others)
    }
}

/// The stand-alone figures that a sweep computes only on request. A stand-alone figure is not a statistic of a distribution, such as a
/// percentile. An `N` in a name stands for a number.
pub fn singles() -> impl Iterator<Item = &'static FigureDefinition<'static>> {
    let singles = CATALOG.singles.iter();
    singles.filter(|figure| !is_in_every_sweep(figure))
}

/// The figures that belong to a part of a run's report. A distribution is represented by its mean.
pub fn in_section(
    section: ReportSection,
) -> impl Iterator<Item = &'static FigureDefinition<'static>> {
    let figures = CATALOG.with_sections.iter();
    figures.filter_map(move |(figure, own)| (*own == section).then_some(figure))
}

/// Every distribution that a run can report.
#[must_use]
pub fn distributions() -> &'static [DistributionFigures] {
    &CATALOG.distributions
}

fn is_in_every_sweep(figure: &FigureDefinition<'_>) -> bool {
    FigureDefinition::all().any(|other| other.name == figure.name)
}

static CATALOG: LazyLock<Catalog> = LazyLock::new(Catalog::new);

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a goal on the size of a flaw can never be met by a run without that flaw.
    #[test]
    fn every_flaw_is_indicated_by_a_figure() {
        let mut indicators = FigureDefinition::known()
            .filter_map(FigureDefinition::flaw_indicator)
            .peekable();
        assert!(indicators.peek().is_some());
        for indicator in indicators {
            let figure = FigureDefinition::named(&indicator.figure);
            assert!(figure.is_some(), "{indicator:?}");
        }
    }

    /// If this fails, the name of a site, a fault or a counter changes how goals on a figure are judged.
    #[test]
    fn the_words_of_users_decide_nothing() {
        let properties = |name| {
            let figure = FigureDefinition::named(name).unwrap();
            let kind = (figure.is_total(), figure.counts_bytes(), figure.subject);
            (kind, figure.direction, figure.basis)
        };
        for (plain, misleading) in [
            ("stale", "stale in availability-zone during lost_mean"),
            ("messages", "messages during bytes_per_second"),
            ("counter.votes", "counter.lost_bytes_per_available_mean"),
            ("timing.vote_p99_ms", "timing.stale_failed_p99_ms"),
        ] {
            assert_eq!(properties(plain), properties(misleading));
        }
    }
}
