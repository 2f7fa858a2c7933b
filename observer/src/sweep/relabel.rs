//! Tests a difference between two sides by relabelling their runs (a permutation test).
//!
//! A few runs often make up most of a figure. A side that happens to have none of them gets an interval that is too short. But if the sides
//! do not differ, each run could as well have been on the other side. So an interval may exclude 0 only if at most 5% of random
//! relabellings differ as much as the real sides do.
//!
//! If the sides share only some seeds, the test is done twice: on the pairs of runs with the same seed, and on all runs unpaired. The
//! interval is then widened only if neither test finds a difference.
//!
//! Reference: E. J. G. Pitman, “Significance tests which may be applied to samples from any populations”, Supplement to the
//! Journal of the Royal Statistical Society 4 (1937).

use super::pool::SeedContributions;
use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use std::cell::OnceCell;

/// The seeds of the two groups of runs (sides) that a permutation test compares, as indices into `pool`.
pub(super) struct SeedGroups<'a> {
    pool: &'a SeedContributions,
    pub(super) seeds: [Vec<usize>; 2],
    /// For each seed that both sides have, its position on each side. A relabelling may swap only these two runs with each other.
    pairs: Vec<[usize; 2]>,
    /// The seeds that only one side has, as (side, position on that side).
    singles: Vec<(usize, usize)>,
    /// The figure of each side in each random relabelling. The tests of a difference and of a ratio share them.
    relabelled: OnceCell<Vec<[f64; 2]>>,
}

impl<'a> SeedGroups<'a> {
    /// Pairs up the runs that have the same seed in the two groups that are compared. Each list of seeds must be in ascending order.
    /// `pool` must list the first group's seeds, and then the second's.
    pub(super) fn new(pool: &'a SeedContributions, seeds: [&[u64]; 2]) -> Self {
        let [first, second] = seeds.map(<[u64]>::len);
        let mut pairs = Vec::new();
        let mut singles = Vec::new();
        for side in [0, 1] {
            for (index, seed) in seeds[side].iter().enumerate() {
                match seeds[1 - side].binary_search(seed) {
                    Ok(partner) if side == 0 => pairs.push([index, partner]),
                    Ok(_) => {}
                    Err(_) => singles.push((side, index)),
                }
            }
        }
        Self {
            seeds: [(0..first).collect(), (first..first + second).collect()],
            pairs,
            singles,
            relabelled: OnceCell::new(),
            pool,
        }
    }

    /// Estimates the correlation between the figures of the two groups of runs that are compared. `influence` says, for each group, how
    /// much each seed affects the group's figure. `None` if the groups have no seed in common.
    pub(super) fn correlation(&self, influence: [&[f64]; 2]) -> Option<f64> {
        let pairs = self.pairs.len() as f64;
        let [first, second] = [0, 1].map(|side| {
            let shared = self.pairs.iter().map(|pair| influence[side][pair[side]]);
            let mean = shared.clone().sum::<f64>() / pairs;
            shared.map(|influence| influence - mean).collect::<Vec<_>>()
        });
        let dot = |first: &[f64], second: &[f64]| {
            first.iter().zip(second).map(|(a, b)| a * b).sum::<f64>()
        };
        let of_pairs = dot(&first, &second) / (dot(&first, &first) * dot(&second, &second)).sqrt();

        // Seeds that only one side has are independent, and so weaken the correlation.
        let overlap = pairs / ((self.seeds[0].len() * self.seeds[1].len()) as f64).sqrt();
        let correlation = Some(of_pairs * overlap).filter(|correlation| correlation.is_finite());
        (pairs > 0.0).then(|| correlation.unwrap_or(0.0))
    }

    /// Checks the 95% interval `ends` of a difference with a permutation test. If random relabellings of the runs often give as large a
    /// difference, returns the interval widened to include 0. `scale` is applied to each side's value before subtracting.
    pub(super) fn widen(&self, ends: (f64, f64), scale: impl Fn(f64) -> f64) -> (f64, f64) {
        if self.pairs.is_empty() || self.singles.is_empty() {
            return self.widen_by_test(ends, &scale);
        }
        // If only one side has further seeds, those could never change sides, and would keep the difference in every relabelling. So
        // either the shared seeds or all runs, taken as unpaired, must show it.
        let shared = Self {
            seeds: [0, 1].map(|side| {
                self.pairs
                    .iter()
                    .map(|pair| self.seeds[side][pair[side]])
                    .collect()
            }),
            pairs: (0..self.pairs.len())
                .map(|position| [position, position])
                .collect(),
            singles: Vec::new(),
            relabelled: OnceCell::new(),
            pool: self.pool,
        };
        let (low, _) = ends;
        let [first, second] = self.values(&shared.seeds);
        let is_alike = (first > second) == (low > 0.0);
        if is_alike
            && shared.relabellings() >= MIN_RELABELLINGS
            && shared.widen_by_test(ends, &scale) == ends
        {
            return ends;
        }
        let singles = [0, 1]
            .into_iter()
            .flat_map(|side| (0..self.seeds[side].len()).map(move |position| (side, position)))
            .collect();
        Self {
            seeds: self.seeds.clone(),
            pairs: Vec::new(),
            singles,
            relabelled: OnceCell::new(),
            pool: self.pool,
        }
        .widen_by_test(ends, &scale)
    }

    /// Checks the confidence interval `ends` of a difference with a permutation test. Returns the interval unchanged if the difference is
    /// significant or cannot be tested. Otherwise widens it to include 0.
    fn widen_by_test(&self, ends: (f64, f64), scale: &dyn Fn(f64) -> f64) -> (f64, f64) {
        let (low, high) = ends;
        if (low <= 0.0 && high >= 0.0) || self.relabellings() < MIN_RELABELLINGS {
            return ends;
        }
        let difference = |[first, second]: [f64; 2]| {
            let difference = scale(first) - scale(second);
            if difference.is_nan() {
                f64::INFINITY
            } else {
                difference.abs()
            }
        };
        let [first, second] = self.values(&self.seeds);
        let observed = difference([first, second]);
        let mut relabelled = Vec::from_iter(self.relabelled().iter().copied().map(difference));
        relabelled.sort_unstable_by(f64::total_cmp);
        let threshold = relabelled[DRAWS - DRAWS / 20];
        // Sums in another order may differ in their last bits.
        if observed > threshold * (1.0 + 1e-9) {
            return ends;
        }
        let threshold = if threshold.is_finite() {
            threshold
        } else {
            observed
        };
        let value = scale(first) - scale(second);
        (low.min(value - threshold), high.max(value + threshold))
    }

    /// The figure of each of two sides.
    fn values(&self, sides: &[Vec<usize>; 2]) -> [f64; 2] {
        sides.each_ref().map(|seeds| self.pool.value(seeds))
    }

    fn relabelled(&self) -> &[[f64; 2]] {
        self.relabelled.get_or_init(|| {
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
            let mut drawn = self.seeds.clone();
            let draw = || {
                self.relabel(&mut drawn, &mut rng);
                self.values(&drawn)
            };
            std::iter::repeat_with(draw).take(DRAWS).collect()
        })
    }

    /// Randomly reassigns the runs in `drawn` to the two sides: swaps each pair with probability ½, and shuffles the unpaired runs.
    fn relabel(&self, drawn: &mut [Vec<usize>; 2], rng: &mut Xoshiro256PlusPlus) {
        let mut swap = |(side, position): (usize, usize),
                        (other_side, other_position): (usize, usize)| {
            let seed = drawn[side][position];
            drawn[side][position] = std::mem::replace(&mut drawn[other_side][other_position], seed);
        };
        for [first, second] in &self.pairs {
            if rng.next_u64() >> 63 == 1 {
                swap((0, *first), (1, *second));
            }
        }
        for (index, single) in self.singles.iter().enumerate() {
            swap(
                *single,
                self.singles[(rng.next_u64() % (index as u64 + 1)) as usize],
            );
        }
    }

    /// The number of different ways in which the permutation test can reassign the runs to the two sides.
    fn relabellings(&self) -> f64 {
        let [first, second] = (self.seeds.each_ref()).map(|seeds| seeds.len() - self.pairs.len());
        let factors = (1..=first).map(|index| (second + index) as f64 / index as f64);
        (self.pairs.len() as f64).exp2() * factors.product::<f64>()
    }
}

/// The fewest possible relabellings at which the test can work. With fewer, even the largest difference is not significant at 5%, because
/// its mirror image is just as large.
const MIN_RELABELLINGS: f64 = 40.0;
/// The number of random relabellings in one test.
const DRAWS: usize = 1_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn widened(one: &[f64], other: &[f64], are_paired: bool, ends: (f64, f64)) -> (f64, f64) {
        let first = if are_paired { 0 } else { 100 };
        let seeds = [(0, one), (first, other)]
            .map(|(first, runs)| (first..).take(runs.len()).collect::<Vec<u64>>());
        let pool = SeedContributions::Means {
            has_rare_runs: false,
            means: [one, other].concat(),
            exposures: Vec::new(),
            domain: tidemark_stats::score::Domain::Positive,
        };
        SeedGroups::new(&pool, [&seeds[0], &seeds[1]]).widen(ends, |value| value)
    }

    /// By hand: only the sides themselves and their mirror image differ by 4, so 2 of 70 relabellings.
    #[test]
    fn an_interval_stays_if_few_relabellings_differ_as_much() {
        let low = [1.0, 2.0, 3.0, 4.0];
        let high = [5.0, 6.0, 7.0, 8.0];
        assert_eq!(widened(&high, &low, false, (3.0, 5.0)), (3.0, 5.0));
        let pairs = [[1.0; 6], [2.0; 6]];
        assert_eq!(
            widened(&pairs[0], &pairs[1], true, (-1.0, -1.0)),
            (-1.0, -1.0)
        );
    }

    /// By hand: the one run that differs is on either side of any relabelling, so all of them differ by 9 / 4.
    #[test]
    fn an_interval_includes_0_if_many_relabellings_differ_as_much() {
        let one = [0.0, 0.0, 0.0, 9.0];
        let other = [0.0; 4];
        assert_eq!(widened(&one, &other, false, (1.0, 3.5)), (0.0, 4.5));
        // Four pairs have 16 relabellings, which are too few to tell.
        assert_eq!(widened(&one, &other, true, (1.0, 3.5)), (1.0, 3.5));
    }
}
