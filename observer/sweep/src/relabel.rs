//! Tests a difference between two sides by relabelling their runs.
//!
//! A few runs often make up most of a figure. A side that has none of them by chance then gets an interval that is too
//! short. But if the sides do not differ, each run could as well have been
//! on the other side. So an interval may only exclude 0 if at most 5% of random relabellings differ as much as the sides do.
//!
//! Reference: E. J. G. Pitman, “Significance tests which may be applied to samples from any populations”, Supplement to the
//! Journal of the Royal Statistical Society 4 (1937).

use super::pool::SeedContributions;
use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// The seeds of both sides, as indices into a [`SeedContributions`].
pub(super) struct SeedGroups {
    pub(super) seeds: [Vec<usize>; 2],
    /// For each seed that both sides have, its place on each side. Its runs only change places with each other.
    pairs: Vec<[usize; 2]>,
    /// The side and the place of every other seed.
    singles: Vec<(usize, usize)>,
}

impl SeedGroups {
    /// The pool has the seeds of the first side, and then those of the second. Both are in ascending order.
    pub(super) fn new(seeds: [&[u64]; 2]) -> Self {
        let [first, second] = seeds.map(<[u64]>::len);
        let (mut pairs, mut singles) = (Vec::new(), Vec::new());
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
        }
    }

    /// The correlation of the two sides' figures, from the influence of each seed on them. `None` without common seeds.
    pub(super) fn correlation(&self, influence: [&[f64]; 2]) -> Option<f64> {
        let pairs = self.pairs.len() as f64;
        let [one, other] = [0, 1].map(|side| {
            let shared = self.pairs.iter().map(|pair| influence[side][pair[side]]);
            let mean = shared.clone().sum::<f64>() / pairs;
            shared.map(|it| it - mean).collect::<Vec<_>>()
        });
        let dot =
            |one: &[f64], other: &[f64]| one.iter().zip(other).map(|(a, b)| a * b).sum::<f64>();
        let of_pairs = dot(&one, &other) / (dot(&one, &one) * dot(&other, &other)).sqrt();
        let overlap = pairs / ((self.seeds[0].len() * self.seeds[1].len()) as f64).sqrt();
        let correlation = Some(of_pairs * overlap).filter(|it| it.is_finite());
        (pairs > 0.0).then(|| correlation.unwrap_or(0.0))
    }

    /// Widens the 95% interval of a difference until it includes 0, if relabelling often makes the difference as large.
    pub(super) fn widen(
        &self,
        ends: (f64, f64),
        pool: &SeedContributions,
        scale: impl Fn(f64) -> f64,
    ) -> (f64, f64) {
        if self.pairs.is_empty() || self.singles.is_empty() {
            return self.widen_by_test(ends, pool, &scale);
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
            pairs: (0..self.pairs.len()).map(|it| [it, it]).collect(),
            singles: Vec::new(),
        };
        let is_alike =
            (pool.value(&shared.seeds[0]) > pool.value(&shared.seeds[1])) == (ends.0 > 0.0);
        if is_alike
            && shared.relabellings() >= FEWEST
            && shared.widen_by_test(ends, pool, &scale) == ends
        {
            return ends;
        }
        let singles = [0, 1]
            .into_iter()
            .flat_map(|side| (0..self.seeds[side].len()).map(move |it| (side, it)))
            .collect();
        Self {
            seeds: self.seeds.clone(),
            pairs: Vec::new(),
            singles,
        }
        .widen_by_test(ends, pool, &scale)
    }

    fn widen_by_test(
        &self,
        ends: (f64, f64),
        pool: &SeedContributions,
        scale: &dyn Fn(f64) -> f64,
    ) -> (f64, f64) {
        let (low, high) = ends;
        if (low <= 0.0 && high >= 0.0) || self.relabellings() < FEWEST {
            return ends;
        }
        let difference = |[one, other]: &[Vec<usize>; 2]| {
            let difference = scale(pool.value(one)) - scale(pool.value(other));
            if difference.is_nan() {
                f64::INFINITY
            } else {
                difference.abs()
            }
        };
        let found = difference(&self.seeds);
        let mut chance = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut drawn = self.seeds.clone();
        let mut others: Vec<f64> = Vec::with_capacity(DRAWS);
        for _ in 0..DRAWS {
            self.relabel(&mut drawn, &mut chance);
            others.push(difference(&drawn));
        }
        others.sort_unstable_by(f64::total_cmp);
        let most = others[DRAWS - DRAWS / 20];
        // Sums in another order may differ in their last bits.
        if found > most * (1.0 + 1e-9) {
            return ends;
        }
        let most = if most.is_finite() { most } else { found };
        let value = scale(pool.value(&self.seeds[0])) - scale(pool.value(&self.seeds[1]));
        (low.min(value - most), high.max(value + most))
    }

    fn relabel(&self, drawn: &mut [Vec<usize>; 2], chance: &mut Xoshiro256PlusPlus) {
        let mut swap = |one: (usize, usize), other: (usize, usize)| {
            let seed = drawn[one.0][one.1];
            drawn[one.0][one.1] = std::mem::replace(&mut drawn[other.0][other.1], seed);
        };
        for [one, other] in &self.pairs {
            if chance.next_u64() >> 63 == 1 {
                swap((0, *one), (1, *other));
            }
        }
        for (index, single) in self.singles.iter().enumerate() {
            swap(
                *single,
                self.singles[(chance.next_u64() % (index as u64 + 1)) as usize],
            );
        }
    }

    /// The number of ways to relabel the runs.
    fn relabellings(&self) -> f64 {
        let [one, other] = (self.seeds.each_ref()).map(|seeds| seeds.len() - self.pairs.len());
        let factors = (1..=one).map(|index| (other + index) as f64 / index as f64);
        (self.pairs.len() as f64).exp2() * factors.product::<f64>()
    }
}

/// With fewer relabellings, even the largest possible difference would not be significant: each has a mirror image.
const FEWEST: f64 = 40.0;
const DRAWS: usize = 1_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn widened(one: &[f64], other: &[f64], are_paired: bool, ends: (f64, f64)) -> (f64, f64) {
        let first = if are_paired { 0 } else { 100 };
        let seeds = [(0, one), (first, other)]
            .map(|(first, runs)| (first..).take(runs.len()).collect::<Vec<u64>>());
        let pool = SeedContributions::Means {
            is_erratic: false,
            means: [one, other].concat(),
            exposures: Vec::new(),
            domain: tidemark_stats::score::Domain::Positive,
        };
        SeedGroups::new([&seeds[0], &seeds[1]]).widen(ends, &pool, |value| value)
    }

    /// By hand: only the sides themselves and their mirror image differ by 4, so 2 of 70 relabellings.
    #[test]
    fn an_interval_stays_if_few_relabellings_differ_as_much() {
        let (low, high) = ([1.0, 2.0, 3.0, 4.0], [5.0, 6.0, 7.0, 8.0]);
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
        let (one, other) = ([0.0, 0.0, 0.0, 9.0], [0.0; 4]);
        assert_eq!(widened(&one, &other, false, (1.0, 3.5)), (0.0, 4.5));
        // Four pairs have 16 relabellings, which are too few to tell.
        assert_eq!(widened(&one, &other, true, (1.0, 3.5)), (1.0, 3.5));
    }
}
