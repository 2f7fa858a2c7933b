//! Compares two sides by combining their intervals and the correlation of the seeds that both have.
//!
//! For d = x − y with intervals [l, u] of x and [m, v] of y, the lower end is d − √(a² + b² − 2rab), with a = x − l and b = v − y, and
//! the upper end likewise. If both intervals are Student's and both sides have the same seeds, this is the paired t-interval. A ratio is
//! a difference of logarithms. Sides without a common seed have more degrees of freedom together than each alone, as in Welch's test.
//!
//! A single run has its own interval, from blocks of time. It only counts if the other side ran with the same seed: a seed also
//! decides where keys are placed, and a single run cannot tell how much that matters. Nor does it count if chance
//! decided large episodes of either run, such as bursts of loss.
//!
//! Reference: G. Y. Zou, A. Donner, “Construction of confidence limits about effect measures: a general approach”, Statistics
//! in Medicine 27 (2008), for this method of variance estimates recovery (MOVER).

use super::over_seeds::{PooledRuns, RunsBySeed};
use super::pool::{PoolingMethod, SeedContributions, Statistic};
use super::relabel::SeedGroups;
use crate::definition::{FigureDefinition, Unit};
use crate::estimate::Estimate;
use tidemark_stats::equivalence::{Equivalence, equivalence, is_within};
use tidemark_stats::jackknife::{Replicates, student};

/// A comparison between two sides, each a set of cells. The second side is the baseline.
pub(super) struct Contrast<'a> {
    cells: [Vec<&'a RunsBySeed>; 2],
    /// Whether both sides are the very same runs.
    is_identical: bool,
    /// True if a comparison of just one run with one other run may use each run's own confidence interval. With a single seed, the spread
    /// between seeds gives no interval.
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

    /// Compares a figure between the tested cells and the baseline cells. Returns the difference, whether the values are equivalent (for a
    /// share only), and the ratio.
    pub(super) fn of(
        &self,
        figure: &FigureDefinition<'_>,
    ) -> (Estimate, Option<Equivalence>, Option<Estimate>) {
        let all_runs = self.cells.iter().flatten().flat_map(|cell| cell.values());
        let method = PoolingMethod::of(figure, all_runs);
        let groups = (self.cells.each_ref()).map(|cells| PooledRuns::new(figure, method, cells));
        let runs: Vec<_> = groups.iter().flat_map(PooledRuns::runs).collect();
        let pool = SeedContributions::new(figure, method, &runs);
        let sides = SeedGroups::new(&pool, [&groups[0].seeds, &groups[1].seeds]);
        // The side with fewer seeds limits what can be said.
        let smaller = &groups[usize::from(groups[1].seeds.len() < groups[0].seeds.len())];
        let [Some(mut case), Some(mut baseline)] =
            [0, 1].map(|side| pool.statistic(&sides.seeds[side]))
        else {
            return (smaller.estimate(figure, None, None), None, None);
        };
        let is_paired = groups[0].seeds == groups[1].seeds;
        let mut link = match sides.correlation([&case.influence, &baseline.influence]) {
            Some(correlation) => ErrorCorrelation::Correlation(correlation),
            None => ErrorCorrelation::Independence(
                groups
                    .each_ref()
                    .map(|group| group.seeds.len().saturating_sub(1)),
            ),
        };

        // With one run on each side, the seeds give no interval, so use the runs' own.
        if let ([[first], [second]], true) = (&runs[..], is_paired && self.takes_single_runs)
            && !(first.has_random_episodes || second.has_random_episodes)
        {
            (case.sampling, baseline.sampling) = (first.interval(figure), second.interval(figure));
            link = UNCORRELATED;
        }

        // Sides that are the same in every seed differ by exactly 0.
        let is_same = self.is_identical
            || is_paired && runs.len() > 2 && pool.has_equal_distributions(&sides.seeds);
        let compare = |scale: fn(f64) -> f64| {
            let value = scale(case.value) - scale(baseline.value);
            let ends = if is_same {
                Some((value, value))
            } else {
                combined([&case, &baseline], link, scale)
            };
            let ends = ends.map(|ends| sides.widen(ends, scale));
            smaller.estimate(figure, Some(value), ends)
        };
        let difference = compare(|value| value);
        let has_ratio = case.value > 0.0 && baseline.value > 0.0;
        let ratio = has_ratio.then(|| compare(|value| value.max(0.0).ln()).exp());
        let ends = difference.low.zip(difference.high);
        let equivalence = match ends {
            Some(ends) if figure.unit == Unit::Share => {
                let shares = ComparedShares {
                    sides: [&case, &baseline],
                    is_paired,
                    is_same,
                };
                let replicates = [0, 1].map(|side| pool.replicates(&sides.seeds[side]));
                Some(shares.equivalence(ends, &replicates))
            }
            _ => None,
        };
        (difference, equivalence, ratio)
    }
}

/// The two values of a share, such as the share of stale reads, that are tested for equivalence.
struct ComparedShares<'a> {
    /// The two shares: first that of the case that is tested, and then that of the baseline that it is compared with.
    sides: [&'a Statistic; 2],
    /// True if both sides have the same seeds.
    is_paired: bool,
    /// True if both sides have the same results in every seed.
    is_same: bool,
}

impl ComparedShares<'_> {
    /// Tests whether the shares are equivalent, given the 95% interval of their difference and the jackknife replicates of each side.
    fn equivalence(
        &self,
        (low, high): (f64, f64),
        [first, second]: &[Replicates; 2],
    ) -> Equivalence {
        let [case, baseline] = self.sides;
        let difference = case.value - baseline.value;
        let margin = margin(case.value, baseline.value);

        // Without pairs, the 95% interval stands in for the 90% interval, which is stricter.
        let paired = equivalence(
            &first.with(second, |case, baseline| case - baseline),
            margin,
        );
        let (test_low, test_high) = match paired {
            Some(paired) if self.is_paired => (paired.low, paired.high),
            _ => (low, high),
        };

        // Leave room for events that the seeds may have missed.
        let (below, above) = reach(
            self.sides,
            |side| Some(side.unseen),
            UNCORRELATED,
            |value| value,
        )
        .unwrap_or_default();
        let (test_low, test_high) = if self.is_same {
            (low, high)
        } else {
            (
                test_low.min(difference - below),
                test_high.max(difference + above),
            )
        };
        Equivalence {
            margin,
            difference,
            low: test_low,
            high: test_high,
            is_equivalent: self.is_same
                || margin == 0.0
                || is_within((test_low, test_high), margin),
            is_different: low > 0.0 || high < 0.0,
        }
    }
}

/// How the sampling errors of two compared groups of runs (the *sides*) are related.
#[derive(Clone, Copy)]
enum ErrorCorrelation {
    /// The sides share seeds, and their errors have this correlation coefficient.
    Correlation(f64),
    /// The sides have no seed in common. The numbers are the degrees of freedom of each side.
    Independence([usize; 2]),
}

impl ErrorCorrelation {
    /// The half-width of a difference's interval, from the half-widths `a` and `b` of the two sides.
    fn joint(self, a: f64, b: f64) -> f64 {
        match self {
            Self::Correlation(r) => (a * a + b * b - 2.0 * r * a * b).max(0.0).sqrt(),
            Self::Independence([freedom_a, freedom_b]) => {
                let [x, y] = [(a, freedom_a), (b, freedom_b)]
                    .map(|(margin, freedom)| (margin / student(freedom)).powi(2));

                // The Welch–Satterthwaite degrees of freedom.
                let freedom =
                    (x + y).powi(2) / (x * x / freedom_a as f64 + y * y / freedom_b as f64);
                student((freedom + 1e-9) as usize) * (x + y).sqrt()
            }
        }
    }
}

const UNCORRELATED: ErrorCorrelation = ErrorCorrelation::Correlation(0.0);

/// The 95% interval of the difference between two compared statistics, after applying `scale` to each (the logarithm for a ratio).
///
/// The interval allows for rare events that the seeds happened to miss. That uncertainty does not cancel out between the two statistics,
/// however strongly their seeds are correlated.
fn combined(
    sides: [&Statistic; 2],
    link: ErrorCorrelation,
    scale: fn(f64) -> f64,
) -> Option<(f64, f64)> {
    let (sampling_below, sampling_above) = reach(sides, |side| side.sampling, link, scale)?;
    let (unseen_below, unseen_above) = reach(sides, |side| Some(side.unseen), UNCORRELATED, scale)?;
    let value = scale(sides[0].value) - scale(sides[1].value);
    Some((
        value - sampling_below.max(unseen_below),
        value + sampling_above.max(unseen_above),
    ))
}

/// Returns how far the confidence interval of the difference between two statistics extends below and above that difference. `interval`
/// returns each statistic's own interval.
fn reach(
    sides: [&Statistic; 2],
    interval: fn(&Statistic) -> Option<(f64, f64)>,
    link: ErrorCorrelation,
    scale: fn(f64) -> f64,
) -> Option<(f64, f64)> {
    let [case, baseline] = sides.map(|side| {
        let (low, high) = interval(side)?;
        let value = scale(side.value);
        Some((value - scale(low), scale(high) - value))
    });
    let (case_below, case_above) = case?;
    let (baseline_below, baseline_above) = baseline?;
    let joint = |a: f64, b: f64| {
        if a.is_finite() && b.is_finite() {
            link.joint(a, b)
        } else {
            f64::INFINITY
        }
    };
    // The difference is lowest where the case is low and the baseline is high.
    Some((
        joint(case_below, baseline_above),
        joint(case_above, baseline_below),
    ))
}

/// The largest difference at which two shares are equivalent. It shrinks near 0% and 100%, where the usual margin of 3 percentage
/// points can be a large factor.
fn margin(one: f64, other: f64) -> f64 {
    let mean = f64::midpoint(one, other);
    (super::RELATIVE_MARGIN * mean.min(1.0 - mean)).clamp(0.0, super::MARGIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::RunSummary;
    use crate::sweeps;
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
        let one = run(0.10, (0.07, 0.14));
        let other = run(0.02, (0.0, 0.05));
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
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(3);
        let mut side = |first: u64| {
            let runs = (first..first + 40).map(|seed| {
                let is_rare = rng.next_u64() % 20 == 0;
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
        let figure = FigureDefinition::named("stale").expect("it is one");
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut found = |shift: f64, tries| {
            let mut skewed = || -0.01 * (rng.next_u64() as f64 / u64::MAX as f64).ln();
            let is_found = |_: &u32| {
                let of_seeds = Vec::from_iter((0..40).map(|_| skewed() / 2.0));
                let mut cell = |seeds, shift| {
                    (0..seeds)
                        .zip(&of_seeds)
                        .map(|(seed, seed_effect)| {
                            (
                                seed,
                                RunSummary::made(&[("stale", shift + seed_effect + skewed())], &[]),
                            )
                        })
                        .collect()
                };
                let many = cell(40, shift);
                let few = cell(10, 0.0);
                let difference = Contrast::new([vec![&many], vec![&few]], false)
                    .of(&figure)
                    .0;
                difference.low > Some(0.0) || difference.high < Some(0.0)
            };
            (0..tries).filter(is_found).count()
        };
        let alarms = found(0.0, 500);
        let hits = found(0.015, 40);
        assert!(alarms <= 25 && hits >= 30, "{alarms} of 500, {hits} of 40");
    }
}
