//! Tests a difference between two sides by relabelling their runs.
//!
//! A few runs often make up most of a figure. The jackknife's interval is then too short: a p99 does not move when one of them is
//! left out, and the other side may have none of them by chance. But if the sides do not differ, each run could as well have been
//! on the other side. So an interval may only exclude 0 if at most 5% of random relabellings differ as much as the sides do.
//!
//! Reference: E. J. G. Pitman, “Significance tests which may be applied to samples from any populations”, Supplement to the
//! Journal of the Royal Statistical Society 4 (1937).

use super::pool::Pool;
use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use tidemark_metrics::estimate::Estimate;

/// The seeds of both sides, as indices into a [`Pool`].
pub(super) struct Sides {
    pub(super) seeds: [Vec<usize>; 2],
    /// Whether the seeds of both sides are the same, in the same order. Runs then only change places with their partners.
    pub(super) are_paired: bool,
}

impl Sides {
    /// The first side has the first `counts[0]` seeds of the pool, the second side the others.
    pub(super) fn new([first, second]: [usize; 2], are_paired: bool) -> Self {
        let seeds = [(0..first).collect(), (first..first + second).collect()];
        Self { seeds, are_paired }
    }

    /// Widens the 95% interval of a difference until it includes 0, if relabelling often makes the difference as large.
    pub(super) fn widen(
        &self,
        ends: (f64, f64),
        pool: &Pool,
        scale: impl Fn(f64) -> f64,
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

    fn relabel(&self, [one, other]: &mut [Vec<usize>; 2], chance: &mut Xoshiro256PlusPlus) {
        if self.are_paired {
            for (one, other) in one.iter_mut().zip(other) {
                if chance.next_u64() >> 63 == 1 {
                    std::mem::swap(one, other);
                }
            }
            return;
        }
        let count = one.len();
        for place in 0..count {
            let left = count - place + other.len();
            match place + (chance.next_u64() % left as u64) as usize {
                drawn if drawn < count => one.swap(place, drawn),
                drawn => std::mem::swap(&mut one[place], &mut other[drawn - count]),
            }
        }
    }

    /// The number of ways to relabel the runs.
    fn relabellings(&self) -> f64 {
        let [one, other] = [&self.seeds[0], &self.seeds[1]].map(|seeds| seeds.len() as f64);
        if self.are_paired {
            return one.exp2();
        }
        let factors = (1..=self.seeds[0].len()).map(|place| (other + place as f64) / place as f64);
        factors.product()
    }
}

/// With fewer relabellings, even the largest possible difference would not be significant: each has a mirror image.
const FEWEST: f64 = 40.0;
const DRAWS: usize = 1_000;

/// A difference whose interval excludes 0 only if relabelling the runs confirms it.
pub(super) fn guarded(
    difference: Estimate,
    sides: &Sides,
    pool: &Pool,
    scale: fn(f64) -> f64,
) -> Estimate {
    let ends = difference.low.zip(difference.high);
    difference.within(ends.map(|ends| sides.widen(ends, pool, scale)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn widened(one: &[f64], other: &[f64], are_paired: bool, ends: (f64, f64)) -> (f64, f64) {
        let sides = Sides::new([one.len(), other.len()], are_paired);
        sides.widen(ends, &Pool::Means([one, other].concat()), |value| value)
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
