//! The index of all figures, which are the named numbers in a run's results, such as the share of stale reads.
//!
//! It defines none of them: it collects their definitions from the [metrics](crate::metric).

mod sweeps;

pub use crate::hlog::T_STAR;
pub use crate::metric::latency::{READ_LATENCY, WRITE_LATENCY};
pub use crate::metric::lost_writes::LOST_WRITES;
pub use crate::metric::over_time::GOODPUT;

use crate::definition::{
    Aggregation, ComparisonStyle, FigureDefinition, STATISTICS, Statistic, members_of_families,
};
use crate::metric::over_time::strategy;
use crate::metric::{DEFINITIONS, ReportSection, freshness};
use tidemark_stats::lookup::FastMap;

/// A distribution of which a run reports the mean, four percentiles and the maximum.
#[derive(Clone, Copy, Debug)]
pub struct DistributionFigures {
    /// The part of the definition that all statistics of the distribution share. Its `stem` is also the tag in `histograms.hlog`.
    common: FigureDefinition<'static>,
}

impl DistributionFigures {
    /// The name of the figure for one statistic of this distribution, such as `t_staleness_p99_ms` for `p99`.
    #[must_use]
    pub fn name(&self, statistic: &str) -> String {
        self.common.name_of(statistic)
    }

    #[must_use]
    pub fn label(&self) -> &'static str {
        self.common.label
    }

    /// The distribution's tag in `histograms.hlog`.
    #[must_use]
    pub fn tag(&self) -> &'static str {
        self.common.stem
    }

    /// Defines the figure for one statistic of this distribution.
    fn figure(&self, statistic: Statistic) -> FigureDefinition<'static> {
        let common = self.common;
        let word = statistic.label;
        let label = match common.label.split_once(", ") {
            Some((label, detail)) => format!("{label} {word}, {detail}"),
            None => format!("{} {word}", common.label),
        };

        let over_seeds = match statistic.percentile {
            Some(percentile) => Aggregation::Quantile(common.stem, percentile),
            None => Aggregation::Mean,
        };
        FigureDefinition {
            name: self.name(statistic.name).leak(),
            label: label.leak(),
            over_seeds,
            statistic: Some(statistic),
            ..common
        }
    }
}

/// The definitions of all figures that have a fixed name. Names and labels that are built at run time are leaked to get `'static` strings,
/// which is harmless because the catalog is built only once.
#[derive(Default)]
pub(crate) struct Catalog {
    /// The figures that stand alone, and were not generated as the statistics of a distribution. In the order of their definitions.
    pub(crate) singles: Vec<FigureDefinition<'static>>,
    pub(crate) distributions: Vec<DistributionFigures>,
    pub(crate) by_name: FastMap<&'static str, FigureDefinition<'static>>,
    /// The figures as their metrics define them, each with the part of a run's report that it belongs to.
    pub(crate) with_sections: Vec<(FigureDefinition<'static>, ReportSection)>,
    /// The figures that every sweep computes, in the order of its tables.
    pub(crate) of_sweeps: Vec<FigureDefinition<'static>>,
}

impl Catalog {
    pub(crate) fn new() -> Self {
        let mut catalog = Self::default();
        let mut plain = Vec::new();
        for metric in DEFINITIONS {
            for figure in members_of_families(metric.figures) {
                catalog.add(figure);
                catalog.with_sections.push((figure, metric.section));
                plain.extend(metric.is_plain().then_some(figure));
            }
        }

        for column in sweeps::COLUMNS {
            let figure = catalog.find(column.name).expect("the figure is defined");
            catalog.add_to_sweeps(column.show(figure));
        }
        for figure in plain {
            catalog.add_to_sweeps(FigureDefinition {
                compared: ComparisonStyle::Difference,
                ..figure
            });
        }
        catalog
    }

    /// Adds a figure. For the mean of a distribution, this also adds the percentiles and the maximum.
    fn add(&mut self, figure: FigureDefinition<'static>) {
        if figure.statistic != Some(Statistic::MEAN) {
            self.singles.push(figure);
            return self.index(figure);
        }
        let distribution = DistributionFigures { common: figure };
        self.distributions.push(distribution);
        for statistic in STATISTICS {
            self.index(distribution.figure(statistic));
        }
    }

    fn index(&mut self, figure: FigureDefinition<'static>) {
        let earlier = self.by_name.insert(figure.name, figure);
        assert!(earlier.is_none(), "{} is defined twice", figure.name);
    }

    fn add_to_sweeps(&mut self, figure: FigureDefinition<'static>) {
        self.of_sweeps.push(figure);
        self.by_name.insert(figure.name, figure);
    }

    /// Finds a figure by its name. The name must not be limited to a phase or a site.
    pub(crate) fn find<'a>(&self, name: &'a str) -> Option<FigureDefinition<'a>> {
        let listed = self.by_name.get(name).copied();
        listed
            .or_else(|| strategy::named(name))
            .or_else(|| freshness::with_age(name))
            .or_else(|| self.find_numbered(name))
    }

    /// Finds a figure like `side_3_available`, which is defined once, with an `N` in place of the number.
    fn find_numbered<'a>(&self, name: &'a str) -> Option<FigureDefinition<'a>> {
        let number: u16 = name.split('_').find_map(|word| word.parse().ok())?;
        let pattern = name.replacen(&format!("_{number}_"), "_N_", 1);
        let figure = self.by_name.get(pattern.as_str())?;
        let mut figure = FigureDefinition {
            name,
            number: Some(number),
            ..*figure
        };
        if let Aggregation::Quantile(_, percentile) = figure.over_seeds {
            figure.over_seeds =
                Aggregation::Quantile(strategy::interned(&figure.tag()), percentile);
        }
        Some(figure)
    }
}
