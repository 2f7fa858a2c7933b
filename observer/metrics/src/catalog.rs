//! The definitions of the figures, which are the named numbers in a run's results, such as the share of stale reads.
//!
//! Each figure is defined once. A [plain metric](crate::metric::DEFINITIONS), which is one that needs no code outside its own file, defines
//! its figures in that file, and that is where most new figures belong. The figures of all other metrics are defined in this folder, in the
//! file for their topic.

pub(crate) mod cluster;
pub(crate) mod freshness;
pub mod multi_key;
pub(crate) mod replicas;
pub(crate) mod requests;
pub(crate) mod strategy;
mod sweeps;
pub(crate) mod writes;

use crate::definition::{
    Aggregation, ComparisonStyle, FigureDefinition, STATISTICS, Statistic, Unit,
};
use std::collections::BTreeMap;

/// A distribution of which a run reports the mean, four percentiles and the maximum.
#[derive(Clone, Copy, Debug)]
pub struct DistributionFigures {
    /// The part of the definition that all statistics of the distribution share. Its `stem` is also the tag in `histograms.hlog`.
    common: FigureDefinition<'static>,
    /// True if every run keeps the histogram, so that a sweep can take percentiles of all runs together.
    pub has_histogram: bool,
    /// True if runs store a histogram from which this distribution can be plotted. Unlike `has_histogram`, this does not mean that a sweep
    /// can take percentiles of all runs together.
    pub can_be_plotted: bool,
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

        // Pooling a percentile over seeds needs the histograms. The maximum does not.
        let can_be_pooled = self.has_histogram || statistic == Statistic::MAX;
        let (over_seeds, meaning) = match statistic.percentile {
            None => (Aggregation::Mean, common.meaning),
            Some(percentile) if can_be_pooled => (
                Aggregation::Quantile(common.stem, percentile),
                common.meaning,
            ),
            Some(_) => (
                Aggregation::Mean,
                "each run's percentile, averaged over seeds",
            ),
        };
        FigureDefinition {
            name: self.name(statistic.name).leak(),
            label: label.leak(),
            meaning,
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
    pub(crate) by_name: BTreeMap<&'static str, FigureDefinition<'static>>,
    /// The figures that every sweep computes, in the order of its tables.
    pub(crate) of_sweeps: Vec<FigureDefinition<'static>>,
}

impl Catalog {
    /// Builds the catalog from the figures that its submodules define, followed by `plain`: the figures of the metrics that report only
    /// simple shares, means or distributions.
    pub(crate) fn new(plain: impl Iterator<Item = &'static FigureDefinition<'static>>) -> Self {
        let mut catalog = Self::default();
        requests::define(&mut catalog);
        multi_key::define(&mut catalog);
        freshness::define(&mut catalog);
        writes::define(&mut catalog);
        replicas::define(&mut catalog);
        cluster::define(&mut catalog);

        for column in sweeps::COLUMNS {
            let figure = catalog.find(column.name).expect("the figure is defined");
            catalog.add_to_sweeps(column.show(figure));
        }
        for figure in plain {
            match figure.statistic {
                Some(_) => catalog.add_statistics(DistributionFigures {
                    common: *figure,
                    has_histogram: false,
                    can_be_plotted: figure.unit == Unit::Milliseconds,
                }),
                None => catalog.add(*figure),
            }
            catalog.add_to_sweeps(FigureDefinition {
                compared: ComparisonStyle::Difference,
                ..*figure
            });
        }
        catalog
    }

    fn add(&mut self, figure: FigureDefinition<'static>) {
        self.singles.push(figure);
        self.index(figure);
    }

    /// Adds figures for the mean, the percentiles and the maximum of a distribution. Runs do not store its histogram.
    fn add_distribution(&mut self, common: FigureDefinition<'static>) {
        self.add_statistics(DistributionFigures {
            common,
            has_histogram: false,
            can_be_plotted: false,
        });
    }

    /// Adds figures for the mean, the percentiles and the maximum of a distribution. Runs also store its histogram.
    fn add_histogram(&mut self, common: FigureDefinition<'static>) {
        self.add_statistics(DistributionFigures {
            common,
            has_histogram: true,
            can_be_plotted: true,
        });
    }

    fn add_statistics(&mut self, distribution: DistributionFigures) {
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
        Some(FigureDefinition {
            name,
            number: Some(number),
            ..*figure
        })
    }
}

/// The name of the figure for successful operations per second. Earlier releases also counted the read before a write as an operation.
pub const GOODPUT: &str = "goodput";
/// The name of the share of acknowledged writes that the store has lost.
pub const LOST_WRITES: &str = "lost_writes";
/// The name of the distribution of t*: how long after a write has completed a read must start in order to see it.
pub const T_STAR: &str = "t_star";
/// The distribution of the latencies of successful reads.
pub const READ_LATENCY: &str = "latency_get_ok";
/// The distribution of the latencies of successful writes.
pub const WRITE_LATENCY: &str = "latency_put_ok";
