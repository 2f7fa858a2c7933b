//! Compares two sides by combining their intervals and the correlation of the seeds that both have.
//!
//! For d = x − y with intervals [l, u] of x and [m, v] of y, the lower end is d − √(a² + b² − 2rab), with a = x − l and b = v − y, and
//! the upper end likewise. If both intervals are Student's and both sides have the same seeds, this is the paired t-interval. A ratio is
//! a difference of logarithms. Sides without a common seed have more degrees of freedom together than each alone, as in Welch's test.
//!
//! A single run has its own interval, from blocks of time. It only counts if the other side ran with the same seed: a seed also
//! decides where keys are placed, and a single run cannot tell how much that matters.
//!
//! Reference: G. Y. Zou, A. Donner, “Construction of confidence limits about effect measures: a general approach”, Statistics
//! in Medicine 27 (2008), for this method of variance estimates recovery (MOVER).

use super::over_seeds::{PooledRuns, RunsBySeed};
use super::pool::{PoolingMethod, SeedContributions, Statistic};
use super::relabel::SeedGroups;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::figure::{FigureDefinition, Unit};
use tidemark_stats::equivalence::{Equivalence, equivalence, is_within};
use tidemark_stats::jackknife::student;

/// Two sets of cells, of which the second is the baseline.
pub(super) struct Contrast<'a> {
    cells: [Vec<&'a RunsBySeed>; 2],
    /// Whether both sides are the very same runs.
    is_identical: bool,
    /// Whether a single run's own interval may stand in for one over seeds.
    takes_single_runs: bool,
}

impl<'a> Contrast<'a> {
    pub(super) fn new(cells: [Vec<&'a RunsBySeed>; 2], takes_single_runs: bool) -> Self {
        Self {
            is_identical: cells[0] == cells[1],
            cells,
            takes_single_runs,
        }
    }

    /// The difference in a figure, whether it matters, and the ratio.
    pub(super) fn of(
        &self,
        figure: &FigureDefinition<'_>,
    ) -> (Estimate, Option<Equivalence>, Option<Estimate>) {
        let all = self.cells.iter().flatten().flat_map(|cell| cell.values());
        let method = PoolingMethod::of(figure, all);
        let groups = (self.cells.each_ref()).map(|cells| PooledRuns::new(figure, method, cells));
        let runs: Vec<_> = groups.iter().flat_map(PooledRuns::runs).collect();
        let pool = SeedContributions::new(figure, method, &runs);
        let sides = SeedGroups::new([&groups[0].seeds, &groups[1].seeds]);
        // The side with fewer seeds limits what can be said.
        let smaller = &groups[usize::from(groups[1].seeds.len() < groups[0].seeds.len())];
        let [Some(mut one), Some(mut other)] = [0, 1].map(|it| pool.statistic(&sides.seeds[it]))
        else {
            return (smaller.estimate(figure, None, None), None, None);
        };
        let is_paired = groups[0].seeds == groups[1].seeds;
        let mut link = match sides.correlation([&one.influence, &other.influence]) {
            Some(correlation) => ErrorCorrelation::Correlation(correlation),
            None => ErrorCorrelation::Independence(
                groups.each_ref().map(|it| it.seeds.len().saturating_sub(1)),
            ),
        };
        if let ([[first], [second]], true) = (&runs[..], is_paired && self.takes_single_runs) {
            (one.sampling, other.sampling) = (first.interval(figure), second.interval(figure));
            link = UNCORRELATED;
        }
        let is_same = self.is_identical
            || is_paired && runs.len() > 2 && pool.has_equal_distributions(&sides.seeds);
        let compare = |scale: fn(f64) -> f64| {
            let value = scale(one.value) - scale(other.value);
            let ends = match is_same {
                true => Some((value, value)),
                false => combined([&one, &other], link, scale),
            };
            let ends = ends.map(|ends| sides.widen(ends, &pool, scale));
            smaller.estimate(figure, Some(value), ends)
        };
        let difference = compare(|value| value);
        let has_ratio = one.value > 0.0 && other.value > 0.0;
        let ratio = has_ratio.then(|| compare(|value| value.max(0.0).ln()).exp());
        let ends = difference.low.zip(difference.high);
        let equivalence = ends
            .filter(|_| figure.unit == Unit::Share)
            .map(|(low, high)| {
                let (difference, margin) =
                    (one.value - other.value, margin(one.value, other.value));
                let [first, second] = [0, 1].map(|side| pool.replicates(&sides.seeds[side]));
                let paired = equivalence(&first.with(&second, |one, other| one - other), margin);
                // Without pairs, the 95% interval stands in for the 90% interval, which is stricter.
                let (least, most) = paired
                    .filter(|_| is_paired)
                    .map_or((low, high), |it| (it.low, it.high));
                let (below, above) =
                    reach([&one, &other], |it| Some(it.unseen), UNCORRELATED, |it| it)
                        .unwrap_or_default();
                let (least, most) = match is_same {
                    true => (low, high),
                    false => (least.min(difference - below), most.max(difference + above)),
                };
                Equivalence {
                    margin,
                    difference,
                    low: least,
                    high: most,
                    is_equivalent: is_same || margin == 0.0 || is_within((least, most), margin),
                    is_different: low > 0.0 || high < 0.0,
                }
            });
        (difference, equivalence, ratio)
    }
}

/// How the errors of two sides are related.
#[derive(Clone, Copy)]
enum ErrorCorrelation {
    Correlation(f64),
    /// The sides have no seed in common, and these degrees of freedom.
    Independence([usize; 2]),
}

impl ErrorCorrelation {
    /// The margin of a difference whose sides have these margins.
    fn joint(self, a: f64, b: f64) -> f64 {
        match self {
            Self::Correlation(r) => (a * a + b * b - 2.0 * r * a * b).max(0.0).sqrt(),
            Self::Independence([one, other]) => {
                let [x, y] = [(a, one), (b, other)].map(|it| (it.0 / student(it.1)).powi(2));
                let freedom = (x + y).powi(2) / (x * x / one as f64 + y * y / other as f64);
                student((freedom + 1e-9) as usize) * (x + y).sqrt()
            }
        }
    }
}

const UNCORRELATED: ErrorCorrelation = ErrorCorrelation::Correlation(0.0);

/// The interval of a difference on this scale. Events that the seeds missed do not cancel out, however alike the seeds are.
fn combined(
    sides: [&Statistic; 2],
    link: ErrorCorrelation,
    scale: fn(f64) -> f64,
) -> Option<(f64, f64)> {
    let sampling = reach(sides, |side| side.sampling, link, scale)?;
    let unseen = reach(sides, |side| Some(side.unseen), UNCORRELATED, scale)?;
    let value = scale(sides[0].value) - scale(sides[1].value);
    Some((
        value - sampling.0.max(unseen.0),
        value + sampling.1.max(unseen.1),
    ))
}

/// How far the interval of a difference reaches below and above it.
fn reach(
    sides: [&Statistic; 2],
    interval: fn(&Statistic) -> Option<(f64, f64)>,
    link: ErrorCorrelation,
    scale: fn(f64) -> f64,
) -> Option<(f64, f64)> {
    let [one, other] = sides.map(|side| {
        let ((low, high), value) = (interval(side)?, scale(side.value));
        Some((value - scale(low), scale(high) - value))
    });
    let (one, other) = one.zip(other)?;
    let joint = |a: f64, b: f64| match a.is_finite() && b.is_finite() {
        true => link.joint(a, b),
        false => f64::INFINITY,
    };
    Some((joint(one.0, other.1), joint(one.1, other.0)))
}

/// The largest difference at which two shares are equivalent. It shrinks near 0% and 100%, where 3 points can be a large factor.
fn margin(one: f64, other: f64) -> f64 {
    let mean = f64::midpoint(one, other);
    (super::RELATIVE_MARGIN * mean.min(1.0 - mean)).clamp(0.0, super::MARGIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RunSummary, sweeps};
    use rand_xoshiro::Xoshiro256PlusPlus;
    use rand_xoshiro::rand_core::{Rng, SeedableRng};
    use std::collections::BTreeMap;

    fn runs(name: &str, first: u64, values: &[f64]) -> RunsBySeed {
        let run = |(seed, value): (u64, &f64)| (seed, RunSummary::made(&[(name, *value)], &[]));
        (first..).zip(values).map(run).collect()
    }

    fn compared(
        name: &str,
        one: &RunsBySeed,
        other: &RunsBySeed,
    ) -> (Estimate, Option<Equivalence>, Option<Estimate>) {
        let figure = FigureDefinition::named(name).expect("it is a figure");
        Contrast::new([vec![one], vec![other]], true).of(&figure)
    }

    fn check(estimate: &Estimate, expected: [f64; 3]) {
        let found = [estimate.value, estimate.low, estimate.high].map(|end| end.expect("known"));
        for (found, expected) in found.into_iter().zip(expected) {
            assert!((found - expected).abs() < 1e-4, "{estimate:?}");
        }
    }

    /// This figure has Student's interval.
    const SIGNED: &str = "side_1_excess";

    #[test]
    fn common_seeds_give_the_paired_interval_and_others_an_independent_one() {
        let one = runs(SIGNED, 1, &[0.06, 0.10, 0.14]);
        // By hand: 0.06 ± 4.3027 · 0.02 / √3.
        let paired = compared(SIGNED, &one, &runs(SIGNED, 1, &[0.02, 0.04, 0.06]));
        check(&paired.0, [0.06, 0.01032, 0.10968]);
        // By hand: Welch's degrees of freedom are 2.94, rounded down to 2: 0.06 ± 4.3027 · √(0.04² + 0.02²) / √3.
        let apart = compared(SIGNED, &one, &runs(SIGNED, 7, &[0.02, 0.04, 0.06]));
        check(&apart.0, [0.06, -0.05109, 0.17109]);
        // Equal variances have 4: 0.06 ± 2.7764 · √(2 · 0.04²) / √3.
        let apart = compared(SIGNED, &one, &runs(SIGNED, 7, &[0.0, 0.04, 0.08]));
        check(&apart.0, [0.06, -0.03068, 0.15068]);
    }

    /// If this fails, a difference is not that of the two figures in the table.
    #[test]
    fn seeds_that_one_side_lacks_still_count_for_the_other() {
        let one = runs("stale", 1, &[0.1, 0.1, 0.4]);
        let (difference, _, ratio) = compared("stale", &one, &runs("stale", 1, &[0.1, 0.1]));
        assert!((difference.value.unwrap() - 0.1).abs() < 1e-9);
        assert!((ratio.unwrap().value.unwrap() - 2.0).abs() < 1e-9);
        assert_eq!(difference.seeds, 2);
    }

    #[test]
    fn single_runs_bring_their_own_intervals() {
        let run = |value, interval| {
            let sample = RunSummary::made(&[("stale", value)], &[]);
            BTreeMap::from([(1, sample.within(&[("stale", interval)]))])
        };
        let (one, other) = (run(0.10, (0.07, 0.14)), run(0.02, (0.0, 0.05)));
        // By hand: 0.08 − √(0.03² + 0.03²) and 0.08 + √(0.04² + 0.02²).
        let (difference, _, ratio) = compared("stale", &one, &other);
        check(&difference, [0.08, 0.03757, 0.12472]);
        // The other share may be 0, so the ratio has no upper end.
        let ratio = ratio.unwrap();
        assert_eq!((ratio.high, difference.seeds), (Some(f64::INFINITY), 1));
        // ln 5 − √(ln(0.1 / 0.07)² + ln(0.05 / 0.02)²) = 0.6268.
        assert!((ratio.low.unwrap().ln() - 0.6268).abs() < 1e-3, "{ratio:?}");
        // Another seed would place keys differently.
        let later = BTreeMap::from([(2, other[&1].clone())]);
        let (difference, ..) = compared("stale", &one, &later);
        assert_eq!((difference.low, difference.high), (None, None));
    }

    /// If this fails, one burst in one seed passes for a precise ratio, or a gate cannot pass the very same runs.
    #[test]
    fn a_few_events_say_little_unless_the_runs_are_the_same() {
        let one = runs("stale", 1, &[0.0, 0.0, 0.0, 0.0, 0.0004]);
        let other = runs("stale", 1, &[0.0, 0.0, 0.0, 0.0, 0.0001]);
        let ratio = compared("stale", &one, &other).2.unwrap();
        assert!(
            ratio.low < Some(0.5) && ratio.high > Some(30.0),
            "{ratio:?}"
        );
        check(&compared("stale", &one, &one.clone()).2.unwrap(), [1.0; 3]);
    }

    /// If this fails, rare events are called equivalent although one case has many times as many.
    #[test]
    fn the_margin_is_a_fifth_of_a_rare_share() {
        for (shares, expected, is_equivalent) in [
            ([0.001, 0.015], 0.0016, false),
            ([0.0095, 0.0105], 0.002, true),
            ([0.001, 0.001_01], 0.000_201, false),
            ([0.49, 0.51], 0.03, true),
            ([0.999, 0.985], 0.0016, false),
            ([0.0, 0.0], 0.0, true),
        ] {
            let [first, case] = shares.map(sweeps::steady);
            for first in [first, runs("stale", 7, &[shares[0]; 3])] {
                let found = compared("stale", &case, &first).1.unwrap();
                assert!((found.margin - expected).abs() < 1e-9, "{found:?}");
                assert_eq!(found.is_equivalent, is_equivalent, "{shares:?}");
            }
        }
    }

    /// One run in 20 has stale reads that are seconds old, so that many sides of 40 runs have none of them.
    #[test]
    fn rare_events_on_one_side_are_chance() {
        let mut chance = Xoshiro256PlusPlus::seed_from_u64(3);
        let mut side = |first: u64| {
            let runs = (first..first + 40).map(|seed| {
                let is_rare = chance.next_u64() % 20 == 0;
                let times = if is_rare { [4_000; 60] } else { [2; 60] };
                (seed, RunSummary::made(&[], &[("t_staleness", &times)]))
            });
            runs.collect::<BTreeMap<_, _>>()
        };
        let differs = |_: &u32| {
            let (difference, ..) = compared("t_staleness_p99_ms", &side(1), &side(41));
            let ends = difference.low.zip(difference.high);
            ends.is_some_and(|(low, high)| low > 0.0 || high < 0.0)
        };
        let found = (0..PAIRS).filter(differs).count();
        // 5%, and three standard errors.
        assert!(found <= 21, "{found} of {PAIRS}");
    }

    const PAIRS: u32 = 200;

    /// If this fails, further seeds on one side hide a difference, or make one up.
    #[test]
    fn a_side_with_further_seeds_is_tested_with_all_of_them() {
        let (figure, mut chance) = (
            FigureDefinition::named("stale").expect("it is one"),
            Xoshiro256PlusPlus::seed_from_u64(1),
        );
        let mut found = |shift: f64, tries| {
            let mut skewed = || -0.01 * (chance.next_u64() as f64 / u64::MAX as f64).ln();
            let is_found = |_: &u32| {
                let of_seeds = Vec::from_iter((0..40).map(|_| skewed() / 2.0));
                let mut cell = |seeds, shift| {
                    (0..seeds)
                        .zip(&of_seeds)
                        .map(|(seed, own)| {
                            (
                                seed,
                                RunSummary::made(&[("stale", shift + own + skewed())], &[]),
                            )
                        })
                        .collect()
                };
                let (many, few) = (cell(40, shift), cell(10, 0.0));
                let difference = Contrast::new([vec![&many], vec![&few]], false)
                    .of(&figure)
                    .0;
                difference.low > Some(0.0) || difference.high < Some(0.0)
            };
            (0..tries).filter(is_found).count()
        };
        let (alarms, hits) = (found(0.0, 500), found(0.015, 40));
        assert!(alarms <= 25 && hits >= 30, "{alarms} of 500, {hits} of 40");
    }
}
