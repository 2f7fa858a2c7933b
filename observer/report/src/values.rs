//! The figures of a run as text. Tables and sentences take their values from here, so that each value in doubt has its sign.

use tidemark_metrics::definition::{FigureDefinition, STATISTICS, Statistic};
use tidemark_metrics::measured::Figures;
use tidemark_metrics::sweep::doubt::{Doubts, with_sign};
use tidemark_metrics::sweep::words::said_in;
use tidemark_stats::words::{count, none, rate, share};

/// A run's figures with their doubts. Each method takes the name of a figure, and gives a dash if the run has not measured it.
#[derive(Clone, Copy)]
pub(crate) struct RunValues<'a> {
    pub(crate) figures: &'a Figures,
    pub(crate) doubts: &'a Doubts,
}

impl RunValues<'_> {
    /// Puts the sign of the figure's doubt, if it has one, before its `value`.
    pub(crate) fn signed(self, name: &str, value: String) -> String {
        with_sign(self.doubts.get(name), value)
    }

    /// A share with its interval.
    pub(crate) fn rate(self, name: &str) -> String {
        self.signed(name, self.figures.rate(name).map_or_else(none, rate))
    }

    /// A share without its interval.
    pub(crate) fn share(self, name: &str) -> String {
        self.signed(name, self.figures.rate(name).map_or_else(none, share))
    }

    /// A count, or the number of cases behind a share.
    pub(crate) fn count(self, name: &str) -> String {
        let cases = self.figures.rate(name).map(|rate| rate.count);
        let number = self.figures.number(name).map(|number| number as u64);
        self.signed(name, cases.or(number).map_or_else(none, count))
    }

    /// All [`STATISTICS`] of the distribution whose `mean` has this name. `None` if it has no values.
    pub(crate) fn statistics(self, mean: &str) -> Option<[String; STATISTICS.len()]> {
        let figure = FigureDefinition::named(mean)?;
        let of = self.figures.spread(mean)?;
        let numbers = [of.mean, of.p50, of.p90, of.p99, of.p999, of.max];
        let text = |(statistic, number): (Statistic, f64)| {
            let name = figure.with_statistic(statistic).unwrap_or_default();
            self.signed(&name, said_in(figure.unit)(number))
        };
        Some(std::array::from_fn(|index| {
            text((STATISTICS[index], numbers[index]))
        }))
    }

    /// The median and the p99 of a distribution.
    pub(crate) fn median_and_p99(self, mean: &str) -> Option<[String; 2]> {
        let [_, p50, _, p99, ..] = self.statistics(mean)?;
        Some([p50, p99])
    }

    /// The text for a column "p50 / p99".
    pub(crate) fn p50_p99(self, mean: &str) -> String {
        let both = self.median_and_p99(mean);
        both.map_or_else(none, |both| both.join(" / "))
    }

    /// The text for a column "p50 / max".
    pub(crate) fn p50_max(self, mean: &str) -> String {
        let all = self.statistics(mean);
        all.map_or_else(none, |[_, p50, .., max]| format!("{p50} / {max}"))
    }
}
